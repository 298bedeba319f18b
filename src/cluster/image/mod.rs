//! Kafka's container images, and the properties that their entry points take from variables.

pub(super) mod profile;
pub(super) mod entry_point;
