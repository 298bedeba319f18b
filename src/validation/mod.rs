//! Validation: whether the webhook admits a change of the settings, of a StatefulSet, or of an object that its nodes need.
//!
//! The rules that compare two versions of the settings are in `src/cluster/change`. This module adds what Kubernetes has
//! stored, and `src/webhook` reads that.

mod claims;
mod companions;
mod scale;
mod variables;
mod former_agents;
mod records;
mod stateful_set;
mod running_revisions;
mod waivers;
mod settings_change;
mod rollback;

pub use companions::{CompanionDeletion, check_followed_settings, followed_settings};
pub(crate) use former_agents::FormerAgents;
pub(crate) use records::VariableChange;
pub use rollback::with_rollback_advice;
pub use running_revisions::RunningRevisions;
pub use scale::{AbsentAgent, ManagedStatefulSet, RemovedPod, ScaleDown};
pub(crate) use settings_change::{KnownObjects, ProposedChange, StoredObjects, review_change};
pub use settings_change::{check_revision, review_in_empty_namespace};
pub(crate) use stateful_set::has_run_without_claims;
pub use stateful_set::{admit_dry_run, plan_managed};
