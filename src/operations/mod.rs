//! The procedures beyond the start and the certificates of a node. No module of the node depends on them.
//!
//! Each folder has all parts of one operation, and the programs have one call for each part:
//!
//! | file or folder | content |
//! |---|---|
//! | `init.rs` | its part in `kraftlet init` |
//! | `agent.rs`, `agent/` | its part in the sidecar |
//! | `doctor.rs` | its checks for `doctor` |
//! | `command.rs`, `commands/` | its commands in `kubectl kraftlet` |
//! | the other files | its decisions, and what these parts share |
//!
//! What other modules read is defined below: the status in [`crate::health`], and the stored records in [`crate::state`].

pub mod adoption;
pub mod conversion;
pub mod diff;
pub mod rounds;
pub mod properties;
pub mod membership;
pub mod replacement;
pub mod outage;
pub mod recovery;
pub mod declarations;
pub mod access;
pub mod lag;
pub mod rotation;
pub mod life;
