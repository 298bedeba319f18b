//! The commands for a whole cluster that need no agent, and so work without pods: `stop`, `start`, `enlarge`, `remove`.

mod named_cluster;
mod stop;
mod disk_sizes;
mod recreation;
mod enlarge;
mod claim_owners;
mod leftovers;
mod remove;

pub(crate) use enlarge::{KubectlEnlargeArgs, enlarge};
pub(crate) use remove::{KubectlRemoveArgs, remove};
pub(crate) use stop::{KubectlStartArgs, KubectlStopArgs, start, stop};
