//! The values in which an agent reports its state to people and to other agents.

mod text;
mod shell;
mod private_names;
// These two are used by their names, in `#[serde(with = "…")]`.
pub mod json_format;
pub mod open_enum;
mod condition;

pub use condition::HealthCondition;
pub use private_names::{named, without_names};
pub use shell::ShellQuoted;
pub use text::{BoundedText, ReasonText, pluralize, quoted, rfc3339};
