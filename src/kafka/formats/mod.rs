//! The files that Kafka reads and writes: properties, `meta.properties`, and the checkpoints with their records.

pub mod config_names;
pub mod properties;
pub mod meta_properties;
pub mod record_batch;
pub mod metadata_records;
pub mod features;
pub mod checkpoint;
