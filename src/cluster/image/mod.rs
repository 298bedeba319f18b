//! Kafka's container images, and the properties that their entry points take from variables.

pub mod profile;
pub mod entry_point;
