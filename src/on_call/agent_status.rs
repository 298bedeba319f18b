//! Reads the status of an agent for a person, who must not be misled by a compromised agent.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent_api;
use crate::agent_api::{AgentError, AgentTarget};
use crate::base::reporting::BoundedText;
use crate::health::Snapshot;

/// Each query has a connection, and some machines allow only few file descriptors.
pub const MAX_CONCURRENT: usize = 64;

/// More certificates, channels, conditions and voters than any node has. A longer response would fill a terminal, and
/// hide the other nodes.
pub(crate) const MAX_ENTRIES: usize = 500;

/// Reads the status of an agent for a person. `pod` is the name by which the agent was selected.
pub async fn fetch_status(pod: &str, target: &AgentTarget, timeout: Duration) -> Result<Snapshot, AgentError> {
    check_status(agent_api::fetch_status(target, Instant::now() + timeout).await?, pod, target)
}

/// A compromised agent could respond with the name of another pod, so that name is replaced by `pod`. With `--address`,
/// `pod` is only the address, and the agent's own name is kept.
pub(crate) fn check_status(mut snapshot: Snapshot, pod: &str, target: &AgentTarget) -> Result<Snapshot, AgentError> {
    let voters = snapshot.quorum.as_ref().map_or(0, |quorum| quorum.voters.len());
    let entries = snapshot.certificates.len() + snapshot.channels.len() + snapshot.conditions.len() + voters;
    let address = target.to_string();
    if entries > MAX_ENTRIES {
        let what = BoundedText::new(format_args!("it lists {entries} certificates, channels, conditions and voters"));
        return Err(AgentError::NotAnAgent { address, what });
    }
    if pod != address {
        snapshot.node.pod = BoundedText::new(pod);
    }
    Ok(snapshot)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::health::testing::full_snapshot;

    #[test]
    fn agent_cannot_pass_as_another_pod() {
        let target = AgentTarget::Direct("10.0.0.1:9640".to_owned());
        for (pod, want) in [("demo-1", "demo-1"), ("10.0.0.1:9640", "demo-0")] {
            assert_eq!(check_status(full_snapshot(), pod, &target).unwrap().node.pod.as_str(), want);
        }
    }

    #[test]
    fn status_with_endless_lists_is_refused() {
        let mut snapshot = full_snapshot();
        let channel = snapshot.channels.first().unwrap().clone();
        snapshot.channels.resize(MAX_ENTRIES + 1, channel);
        let error = check_status(snapshot, "demo-0", &AgentTarget::Direct("a:1".to_owned())).unwrap_err();
        assert_eq!(error.reason().name(), "AgentResponseInvalid");
    }
}
