//! The loops for topics and for users. On a dedicated controller, the second one only looks for lost logins.

mod first_placement;
mod topic_survey;
mod topic_round;
pub(super) mod topic_loop;
mod login_store;
mod loss_check;
pub(super) mod user_loop;
