//! Applies the topics of the settings, and the SCRAM users of a mounted Secret.
//!
//! The agent of the first broker that serves writes, and only what a majority of the brokers has mounted. A record in
//! Kafka's metadata has each declaration that was handled, so it outlasts pods and disks, and needs no authorizer. An
//! agent writes a value only if its declaration differs from the record. So a change by hand stays, and is reported.
//! One request writes a value together with its record.

mod topic_record;
mod seen_topics;
mod topic_plan;
mod topic_advice;
mod user_record;
mod mounted_users;
mod user_plan;
mod lost_logins;
mod user_advice;
mod progress;
mod agent;

pub(crate) use agent::topic_loop::run as run_topic_loop;
pub(crate) use agent::user_loop::run as run_user_loop;
pub use lost_logins::{PERMANENT_USER, plan_repair, with_stale_logins};
pub use mounted_users::MountedUsers;
pub(crate) use progress::{declarations_progress, handled_topics};
pub use topic_plan::{ObservedTopic, TopicDifference, TopicPlan, plan_topic};
pub use user_plan::{LoginChange, UserDifference, UserPlan, UserPlanner};
pub use user_record::{OWN_ITERATIONS, RecordKey, STALE_ITERATIONS};
