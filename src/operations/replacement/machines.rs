//! From which machines a volume can be used, from Nodes and PersistentVolumes.

use serde::Deserialize;

use crate::kubernetes::{MachineObject, MachinePower};

/// A `PersistentVolume`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct VolumeObject {
    spec: VolumeSpec,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DiskPlace {
    /// The claim has no volume yet.
    Unbound,
    /// A machine that runs can use the volume.
    Reachable,
    /// No machine that runs can use it, and this one may still use it.
    OnUnknownMachine(String),
    /// It is a part of this machine, which is off.
    OnLostMachine(String),
    /// No machine can use it, but it may be intact, such as a network volume in a zone without machines.
    WithoutMachine,
    /// The claim had a volume, which was deleted.
    VolumeDeleted,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeSpec {
    node_affinity: VolumeAffinity,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct VolumeAffinity {
    required: MachineSelector,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct MachineSelector {
    node_selector_terms: Vec<SelectorTerm>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SelectorTerm {
    match_expressions: Vec<SelectorRequirement>,
    match_fields: Vec<SelectorRequirement>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct SelectorRequirement {
    key: String,
    operator: String,
    values: Vec<String>,
}

/// The only field of a Node that a selector can have.
const NAME_FIELD: &str = "metadata.name";

/// The last parts of the keys that name one machine, as in `kubernetes.io/hostname`, `topology.topolvm.io/node`,
/// `openebs.io/nodename` and `openebs.io/nodeid`. A volume with another key never counts as lost.
const MACHINE_KEYS: [&str; 5] = [NAME_FIELD, "hostname", "node", "nodename", "nodeid"];

impl VolumeObject {
    /// `machines` are all Nodes.
    pub(super) fn place(&self, machines: &[MachineObject]) -> DiskPlace {
        let terms = &self.spec.node_affinity.required.node_selector_terms;
        let is_selected = |machine| terms.iter().any(|term| term.selects(machine));
        let with_power = |power| machines.iter().find(|machine| machine.power() == power && is_selected(machine));
        if terms.is_empty() || with_power(MachinePower::On).is_some() {
            return DiskPlace::Reachable;
        }
        if let Some(machine) = with_power(MachinePower::Unknown) {
            return DiskPlace::OnUnknownMachine(machine.name().to_owned());
        }
        let names: Option<Vec<String>> = terms.iter().map(SelectorTerm::machine_names).collect();
        names.map_or(DiskPlace::WithoutMachine, |names| DiskPlace::OnLostMachine(names.join(", ")))
    }
}

impl SelectorTerm {
    /// Only the operator `In` excludes a machine here. To select too many can only keep a volume.
    fn selects(&self, machine: &MachineObject) -> bool {
        self.requirements().all(|SelectorRequirement { key, values, .. }| {
            let value = if key == NAME_FIELD { Some(machine.name()) } else { machine.label(key) };
            values.iter().any(|listed| Some(listed.as_str()) == value)
        })
    }

    /// `None` if the term does not name machines, but for example a zone.
    fn machine_names(&self) -> Option<String> {
        let names_machine = |key: &str| key.rsplit('/').next().is_some_and(|last| MACHINE_KEYS.contains(&last));
        let requirement = self.requirements().find(|requirement| names_machine(&requirement.key))?;
        Some(requirement.values.join(", "))
    }

    fn requirements(&self) -> impl Iterator<Item = &SelectorRequirement> {
        self.match_expressions.iter().chain(&self.match_fields).filter(|requirement| requirement.operator == "In")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::kubernetes::OUT_OF_SERVICE_TAINT;

    const HOSTNAME: &str = "kubernetes.io/hostname";
    const ZONE: &str = "topology.kubernetes.io/zone";

    fn machine(name: &str, zone: &str, ready: &str, taint: &str) -> MachineObject {
        let machine = json!({
            "metadata": {"name": format!("{name}.internal"), "labels": {HOSTNAME: name, ZONE: zone}},
            "spec": {"taints": [{"key": taint, "effect": "NoExecute"}]},
            "status": {"conditions": [{"type": "DiskPressure", "status": "True"}, {"type": "Ready", "status": ready}]},
        });
        serde_json::from_value(machine).unwrap()
    }

    #[test]
    fn machine_that_is_not_ready_is_not_known_to_be_off() {
        for (ready, taint, want) in [
            ("True", "other", MachinePower::On),
            ("True", OUT_OF_SERVICE_TAINT, MachinePower::On),
            ("Unknown", "node.kubernetes.io/unreachable", MachinePower::Unknown),
            ("False", "node.kubernetes.io/not-ready", MachinePower::Unknown),
            ("Unknown", OUT_OF_SERVICE_TAINT, MachinePower::Off),
        ] {
            assert_eq!(machine("m", "a", ready, taint).power(), want, "{ready} {taint}");
        }
    }

    #[test]
    fn only_a_volume_inside_a_machine_is_lost_with_it() {
        let machines = [
            machine("on", "a", "True", "other"),
            machine("off", "a", "Unknown", OUT_OF_SERVICE_TAINT),
            machine("cut", "b", "Unknown", "other"),
            machine("last", "c", "Unknown", OUT_OF_SERVICE_TAINT),
        ];
        let check = |terms: Value, want: DiskPlace| {
            let volume = json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}});
            assert_eq!(serde_json::from_value::<VolumeObject>(volume).unwrap().place(&machines), want, "{terms}");
        };
        let term =
            |key, values: &[&str]| json!({"matchExpressions": [{"key": key, "operator": "In", "values": values}]});
        let field = |name| json!({"matchFields": [{"key": NAME_FIELD, "operator": "In", "values": [name]}]});
        let lost = |name: &str| DiskPlace::OnLostMachine(name.to_owned());
        check(json!([]), DiskPlace::Reachable);
        check(json!([term(HOSTNAME, &["on"])]), DiskPlace::Reachable);
        check(json!([term(HOSTNAME, &["off"])]), lost("off"));
        check(json!([term(HOSTNAME, &["deleted"])]), lost("deleted"));
        check(json!([term(HOSTNAME, &["cut"])]), DiskPlace::OnUnknownMachine("cut.internal".to_owned()));
        check(json!([term(HOSTNAME, &["off", "on"])]), DiskPlace::Reachable);
        check(json!([term(HOSTNAME, &["off"]), term(HOSTNAME, &["on"])]), DiskPlace::Reachable);
        check(json!([term(HOSTNAME, &["off"]), term(ZONE, &["c"])]), DiskPlace::WithoutMachine);
        check(json!([term("topology.topolvm.io/node", &["deleted"])]), lost("deleted"));
        check(json!([field("off.internal")]), lost("off.internal"));
        check(json!([field("on.internal")]), DiskPlace::Reachable);
        check(json!([term(ZONE, &["a"])]), DiskPlace::Reachable);
        check(json!([term(ZONE, &["c"])]), DiskPlace::WithoutMachine);
        let not_in = json!({"matchExpressions": [{"key": HOSTNAME, "operator": "NotIn", "values": ["off"]}]});
        check(json!([not_in]), DiskPlace::Reachable);
    }
}
