//! A machine, which Kubernetes calls a node.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::kubernetes::annotations::ZONE_LABEL;

/// A `Node`, of which nothing else is kept in memory.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct MachineObject {
    metadata: MachineMetadata,
    spec: MachineSpec,
    status: MachineStatus,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MachinePower {
    /// Its kubelet reports which containers run.
    On,
    /// It is not ready. It may be off, or cut off with running pods.
    Unknown,
    /// Its Node is deleted, or is not ready and out of service. Kubernetes accepts these two proofs (KEP-2268).
    Off,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MachineMetadata {
    name: String,
    labels: BTreeMap<String, String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MachineSpec {
    taints: Vec<MachineTaint>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MachineTaint {
    key: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MachineStatus {
    conditions: Vec<MachineCondition>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct MachineCondition {
    r#type: String,
    status: String,
    last_transition_time: Option<String>,
    message: Option<String>,
}

pub const OUT_OF_SERVICE_TAINT: &str = "node.kubernetes.io/out-of-service";

impl MachineObject {
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    pub fn label(&self, name: &str) -> Option<&str> {
        self.metadata.labels.get(name).map(String::as_str)
    }

    pub fn zone(&self) -> Option<String> {
        self.label(ZONE_LABEL).filter(|zone| !zone.is_empty()).map(str::to_owned)
    }

    pub fn is_ready(&self) -> bool {
        self.readiness().is_some_and(|condition| condition.status == "True")
    }

    /// A machine that is ready runs, also with the taint.
    pub fn power(&self) -> MachinePower {
        if self.is_ready() {
            MachinePower::On
        } else if self.spec.taints.iter().any(|taint| taint.key == OUT_OF_SERVICE_TAINT) {
            MachinePower::Off
        } else {
            MachinePower::Unknown
        }
    }

    /// `None` if it is ready, or has not reported yet.
    pub fn not_ready_cause(&self) -> Option<String> {
        let condition = self.readiness().filter(|condition| condition.status != "True")?;
        let since = condition.last_transition_time.as_ref().map(|time| format!(" since {time}")).unwrap_or_default();
        let message = condition.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
        Some(format!("the machine is not ready{since}{message}"))
    }

    fn readiness(&self) -> Option<&MachineCondition> {
        self.status.conditions.iter().find(|condition| condition.r#type == "Ready")
    }
}
