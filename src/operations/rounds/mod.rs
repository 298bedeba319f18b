//! The rounds in which one agent writes for the whole cluster: its properties, its topics and its SCRAM users.
//!
//! The writer is the serving broker with the lowest node id. ACLs have a writer and a vote of their own, so that one stale
//! mount delays no withdrawal (`src/operations/access/agent/rights_loop.rs`).

mod vote;
mod driver;

pub(crate) use driver::{CHECK_INTERVAL, RoundEnd, RoundReport, Rounds, open};
pub use vote::ClusterVote;
pub(crate) use vote::{Ballot, majority_vote};
