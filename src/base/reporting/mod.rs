//! The values in which an agent reports its state to people and to other agents.

pub mod text;
pub mod json_format;
pub mod open_enum;
pub mod condition;
