//! Why kraftlet does not format or use the storage of this node, and notes about a storage that it uses.

use crate::base::ReportedError;

/// A reason that prevents the start of Kafka. If there is one, nothing has been written.
pub type StorageRefusal = ReportedError;

/// A fact that does not prevent the start of Kafka, but that users should know.
pub type StorageFinding = ReportedError;
