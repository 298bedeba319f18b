//! The agents of 0.10.0 hold nothing back. Until their pods have restarted, the webhook refuses what they would apply.

use serde_json::Value;

use crate::base::{Finding, Reason};
use crate::cluster::{Cluster, values_at};
use crate::manifest::{InjectionRefusal, settings_text, settings_value};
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

    /// A key that 0.10.0 does not have, and that only the second ConfigMap uses.
    pub(crate) fn added_key([before, now]: [&Value; 2]) -> Option<&'static str> {
        let has = |config_map: &Value, path: &str, key: &str| {
            // Most settings need not be parsed again.
            settings_text(config_map).is_some_and(|text| text.contains(key))
                && settings_value(config_map)
                    .is_some_and(|settings| !values_at(&settings, &format!("{path}{key}")).is_empty())
        };
        let keys = [("", "approvals"), ("clients.allow[].", "createTopics"), ("clients.allow[].", "deleteGroups")];
        keys.into_iter().find(|(path, key)| has(now, path, key) && !has(before, path, key)).map(|(_, key)| key)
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
                "{problem}, and pod {pod} still has an agent of kraftlet 0.10.0, which does not wait for an approval. \
                 Restart all pods with the new agent first, and then make this change"
            );
            return Err(InjectionRefusal::new(warning.reason, message));
        }
        Ok(())
    }
}
