//! Why kraftlet does not format or use the storage of this node.

use crate::base::ReportedError;

/// A reason that prevents the start of Kafka. If there is one, nothing has been written.
pub type StorageRefusal = ReportedError;
