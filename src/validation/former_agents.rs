//! The agents of 0.10.0 hold nothing back. Until their pods have restarted, the webhook refuses what they would apply.

use crate::base::{Finding, Reason};
use crate::cluster::{Cluster, RightKind};
use crate::manifest::InjectionRefusal;
use crate::workloads::Pod;

/// One pod with such an agent for each role.
#[derive(Debug, Default)]
pub(crate) struct FormerAgents {
    /// The brokers' agents apply a retention.
    broker: Option<String>,
    /// The agent of the active controller applies the ACLs.
    controller: Option<String>,
}

impl FormerAgents {
    /// Whether the pods are needed to judge this warning.
    pub(crate) fn may_apply(warning: &Finding) -> bool {
        matches!(warning.reason, Reason::RetentionDropped | Reason::ResourceOpenedToAll)
    }

    /// The keys in these settings that 0.10.0 does not have.
    pub(crate) fn unknown_keys(cluster: &Cluster) -> Vec<&'static str> {
        let has_right = |kind| cluster.rights.entries.keys().any(|right| right.kind == kind);
        let keys = [
            ("approvals", !cluster.approvals.is_empty()),
            ("createTopics", has_right(RightKind::Write)),
            ("deleteGroups", has_right(RightKind::DeleteGroup)),
        ];
        keys.into_iter().filter(|(_, is_used)| *is_used).map(|(key, _)| key).collect()
    }

    pub(crate) fn add(&mut self, pod: &Pod, cluster: &Cluster) {
        let Some(pool) = pod.stateful_set().and_then(|owner| cluster.pool(&owner.name)) else { return };
        if !pod.metadata.annotations.injected.starts_with("0.10.") {
            return;
        }
        if pool.roles.is_broker() {
            self.broker = Some(pod.name().to_owned());
        }
        if pool.roles.is_controller() {
            self.controller = Some(pod.name().to_owned());
        }
    }

    /// Such an agent would take the settings for invalid, and apply no further change.
    pub(crate) fn check_key(&self, key: &str) -> Result<(), InjectionRefusal> {
        let Some(pod) = self.broker.as_ref().or(self.controller.as_ref()) else { return Ok(()) };
        let message = format!(
            "pod {pod} still has an agent of kraftlet 0.10.0, which does not accept `{key}`. Restart all pods with the new \
             agent first"
        );
        Err(InjectionRefusal::new(Reason::SettingsInvalid, message))
    }

    pub(crate) fn check(&self, warnings: &[Finding]) -> Result<(), InjectionRefusal> {
        for warning in warnings.iter().filter(|warning| Self::may_apply(warning)) {
            let pod = if warning.reason == Reason::RetentionDropped { &self.broker } else { &self.controller };
            let Some(pod) = pod else { continue };
            let problem = warning.message.split(". ").next().unwrap_or_default();
            let message = format!(
                "{problem}, and pod {pod} still has an agent of kraftlet 0.10.0, which waits for no approval. Restart all \
                 pods with the new agent first, and then make this change"
            );
            return Err(InjectionRefusal::new(warning.reason, message));
        }
        Ok(())
    }
}
