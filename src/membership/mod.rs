//! The members of a cluster follow the settings: which changes make the voters of a dynamic quorum match them, and how
//! brokers and controllers are removed, and how a new broker gets its share of the replicas.

mod voter_change;
mod removed_controllers;
mod pool_size;
mod disk_space;
mod portion;
mod broker_removal;
mod drain_progress;
mod rebalance;
mod preferred_leaders;
mod throttled_replicas;

pub use broker_removal::{DrainPlan, DrainPlanner, StoppedBrokers};
pub use disk_space::DiskSpace;
pub use drain_progress::DrainProgress;
pub use pool_size::{PoolSize, REQUEST_LIFETIME, ScaleDownPolicy, ScaleDownRequest};
pub use preferred_leaders::PreferredElections;
pub use rebalance::RebalancePlanner;
pub use removed_controllers::{RELEASED_HOST, fetching_controllers, find_removed_controllers, is_released};
pub use throttled_replicas::{is_throttle_marked, plan_throttle};
pub use voter_change::{VoterChange, VoterPlan, VoterPlanner, WantedController};
