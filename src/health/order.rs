//! The status of an order that a person has given to the agent.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::base::reporting::open_enum::OpenEnum;
use crate::base::reporting::{BoundedText, ReasonText, json_format, open_enum};
use crate::base::{Reason, named_enum};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OrderStatus {
    pub number: u64,
    #[serde(with = "json_format")]
    pub accepted_at: SystemTime,
    #[serde(with = "open_enum")]
    pub state: OrderState,
    /// The result, or why the order is still running: `LeafRenewed`, `Waiting`.
    pub reason: ReasonText,
    pub message: BoundedText,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OrderState {
    Running,
    /// Done and verified.
    Done,
    /// Not done; the same order may succeed if it is repeated.
    Failed,
    /// Not done; a person must change something before it can succeed.
    Refused,
    /// Only read, from a newer agent. No agent writes it.
    Unknown,
}

/// The state, the reason and the message with which an order ends.
pub type OrderResult = (OrderState, Reason, String);

named_enum!(OrderState: Running, Done, Failed, Refused, Unknown);

impl OpenEnum for OrderState {
    const FALLBACK: Self = Self::Unknown;
}
