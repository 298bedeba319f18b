//! Keys, certificates, chains, and the stores from which Kafka reads them.
//!
//! The input is untrusted (a mounted Secret, a CA's response, a handshake): its length is limited, and no input
//! causes a panic. Key generation, and everything else that needs random numbers or a crypto provider, is in [`io`].
//! Signing and PKCS12 encoding get their nonces and salts inside their crates, and no decision depends on them.

pub mod pem;
pub mod subject;
pub mod validity;
pub mod key_kind;
pub mod certificate;
pub mod private_key;
pub mod hostname;
pub mod chain;
pub mod stores;
pub mod jks;
pub mod sign;
pub mod csr;
pub mod handshake;
pub mod io;
#[cfg(test)]
pub(crate) mod testing;
