//! What all other modules build on: errors, findings and reasons, text and YAML, files, and the network.
//!
//! It has nothing about certificates or Kafka. Each of its folders has its own exports.

mod error_chain;
mod named_enum;
mod reasons;
mod has_reason;
mod finding;
mod reported_error;
mod lock;
mod release;
mod clock;
mod text_file;
pub mod yaml;
pub mod reporting;
pub mod disk;
pub mod network;

pub use clock::{ClockStep, SteadyTime, parse_time, steady_now, system_time};
pub use error_chain::error_chain;
pub use finding::{Finding, Severity};
pub use has_reason::{ErrorClass, HasReason};
pub use lock::lock;
pub use named_enum::NamedEnum;
pub(crate) use named_enum::named_enum;
pub use reasons::Reason;
pub use release::compare_with_own_release;
pub use reported_error::{ReportedError, check_size};
pub use text_file::{EncodingError, decode_text};
