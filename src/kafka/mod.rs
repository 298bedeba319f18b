//! Kafka's formats and protocol: ids, versions, the files in its log directories, and the requests kraftlet sends.
//!
//! Encoding and decoding match Kafka's own tools to the byte.

pub mod uuid;
pub mod node_id;
pub mod version;
pub mod wire;
pub mod scram;
pub mod formats;
pub mod protocol;

#[cfg(test)]
pub(crate) mod testing;
