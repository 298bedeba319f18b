//! The loops for topics and for users. On a dedicated controller, the second one only looks for lost logins.

mod rounds;
pub(super) mod topic_loop;
mod login_store;
mod loss_check;
pub(super) mod user_loop;
