//! The two loops in the agent of a broker.

mod rounds;
pub(super) mod topic_loop;
pub(super) mod user_loop;
