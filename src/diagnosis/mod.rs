//! The findings of `doctor`, and the report that reduces them to their causes.
//!
//! The checks of the mission are in [`crate::doctor`], and the others in the folder of their operation.

mod finding;
mod fault_stage;
mod report;
mod next_command;
mod log_line;

pub(crate) use fault_stage::{FaultStage, FindingRank};
pub(crate) use finding::CheckedObject;
pub use finding::{DoctorArea, DoctorFinding, DoctorSeverity, NextCommand, StopAdvice};
pub(crate) use log_line::{end_without_secrets, without_secrets};
pub use next_command::DoctorLocation;
pub use report::DoctorReport;
