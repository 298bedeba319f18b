//! The status table and the orders, which `kraftlet` and `kubectl kraftlet` both have.

mod table;
mod quorum_table;
mod agents;
mod wait;
mod orders;
mod agent_status;
mod status;

pub use agent_status::{MAX_CONCURRENT, fetch_status};
pub use agents::SelectedAgent;
pub(crate) use orders::wait_until_done;
pub use orders::{
    ForgetOldTrustArgs, OldTrustArgs, RenewArgs, forget_old_trust, parse_timeout, print_line, progress_bar, renew,
    send, send_to_each,
};
pub use status::{AgentResponse, StatusArgs, StatusView, exit_for, fetch_statuses, run};
pub use table::{Cell, date, render_table, section, span};
pub(crate) use wait::CommandWait;
