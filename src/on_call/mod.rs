//! The status table and the orders, which `kraftlet` and `kubectl kraftlet` both have.

pub mod table;
pub mod quorum_table;
pub mod agents;
pub mod orders;
pub mod status;
