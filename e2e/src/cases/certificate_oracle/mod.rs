//! Compares `kraftlet init` with Kafka's `SslFactory` on generated keys, chains, truststores and TLS properties. Where
//! both accept an input, the agent's TLS client also connects to a listener with it.

mod input;
mod variations;
mod files;
mod kafka;
mod comparison;

pub(crate) use comparison::cases;
