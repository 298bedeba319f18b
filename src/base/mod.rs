//! What all other rooms build on: errors and reasons, text and YAML, files, and the network.
//!
//! It has nothing about certificates or Kafka. Each of its folders has a face of its own.

pub mod error_chain;
pub mod named_enum;
pub mod reason;
pub mod reported_error;
pub mod lock;
pub mod yaml;
pub mod reporting;
pub mod disk;
pub mod network;
