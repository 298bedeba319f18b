//! The client of the Kubernetes API server.
//!
//! Objects are deserialized into small types that have only the fields in use. The complete types of Kubernetes would
//! double the size of the binary, and small types fit objects of older and newer Kubernetes releases.

pub mod pod;
pub mod annotations;
pub mod error;
pub mod object_meta;
pub mod resource;
pub mod fair_share;
pub mod list_items;
pub mod response;
pub mod io;
pub mod fields;
pub mod container_exit;
