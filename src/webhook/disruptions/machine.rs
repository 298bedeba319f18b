//! Whether a Kubernetes node is ready. Every other field of it is skipped.

use serde::Deserialize;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodMachine {
    status: MachineStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MachineStatus {
    conditions: Vec<MachineCondition>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MachineCondition {
    r#type: String,
    status: String,
}

impl PodMachine {
    pub(crate) fn is_ready(&self) -> bool {
        self.status.conditions.iter().any(|condition| condition.r#type == "Ready" && condition.status == "True")
    }
}
