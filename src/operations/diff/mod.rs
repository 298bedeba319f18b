//! What the change from one file of manifests to another does to Kafka. It needs no cluster.

mod versions;
mod report;
mod review;
mod held_changes;
mod topics;
mod permissions;
mod pools;
mod markdown;
mod comparison;

pub use comparison::compare;
pub use report::DiffReport;
pub use versions::ManifestFile;
