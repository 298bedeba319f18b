//! Names the node that differs from its peers, if no check has found the cause of a symptom.
//!
//! A trait is anything with a name and a value: a field of the pod's manifest, a setting, or a property of the machine.
//! There is no list of the traits that matter. A node differs in a trait if most of its peers
//! agree on another value. So what every pod has of its own, such as its host name, is never a difference.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use serde_json::Value;

use crate::base::Reason;
use crate::diagnosis::{
    CheckedObject, DoctorArea, DoctorFinding, DoctorReport, DoctorSeverity, FaultStage, FindingRank, NextCommand,
};
use crate::doctor::checks::comparison::join_pods;
use crate::doctor::checks::pods;
use crate::health::Snapshot;
use crate::kubernetes::{list, text};
use crate::workloads::ClusterPod;

/// What is known about a node. A part that could not be read is `None`, and is not compared.
#[derive(Debug)]
pub struct NodeDetails<'a> {
    pub pod: &'a ClusterPod,
    pub manifest: Option<&'a Value>,
    pub snapshot: Option<&'a Snapshot>,
    pub machine: Option<&'a Value>,
}

/// Where traits come from, ordered from the most likely cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TraitSource {
    Manifest,
    Settings,
    Machine,
}

/// The values by their names.
type Traits = BTreeMap<String, String>;

struct ComparedNode<'a> {
    details: &'a NodeDetails<'a>,
    traits: BTreeMap<TraitSource, Traits>,
}

/// With a single peer, it is unknown which of the two differs.
const MIN_AGREEING_PEERS: usize = 2;

/// Kubernetes gives each pod a volume for its token, whose name ends with random letters.
const TOKEN_VOLUME: &str = "kube-api-access-";

/// Whether the first finding shows that something is wrong, and not why.
pub fn lacks_cause(report: &DoctorReport) -> bool {
    let is_symptom = |first: &DoctorFinding| FindingRank::of(first) == FindingRank::Symptom;
    report.findings().first().is_some_and(|first| first.severity != DoctorSeverity::Unknown && is_symptom(first))
}

/// Adds the finding about the node that differs, or adds its differences to the finding about its pod.
pub fn add_differences(nodes: &[NodeDetails<'_>], report: &mut DoctorReport, now: SystemTime) {
    let Some(first) = report.findings().into_iter().next() else { return };
    let Some((pod, lines)) = most_different(nodes, &report.all) else { return };
    // In a rolling update, pods differ on purpose. And the finding of a pod that does not run has its cause.
    let is_changing = |pod: &ClusterPod| pods::is_new(pod, now) || pod.metadata.deletion_timestamp.is_some();
    let is_running = pod.kafka_container().is_some_and(|kafka| pod.is_running(kafka));
    if !is_running || nodes.iter().any(|node| is_changing(node.pod)) {
        let is_of_pod = |one: &&mut DoctorFinding| one.reason == Reason::PodNotReady && one.pod() == Some(pod.name());
        if let Some(not_ready) = report.all.iter_mut().find(is_of_pod) {
            *not_ready = not_ready.clone().with_evidence_lines(lines);
        }
        return;
    }
    let Some((difference, others)) = lines.split_first() else { return };
    let cause = format!("no check has found the cause, but this node differs from its peers: {difference}");
    let node = CheckedObject::of_pod(DoctorArea::Kafka, pod.name(), "node");
    let found = node.finding(first.severity, Reason::NodeDiffers, cause).with_evidence_lines(others);
    report.add_check([found.with_next(NextCommand::Describe)]);
}

/// The pod with the most differences, and a line for each. If only one node has symptoms of its own, no other is taken.
fn most_different<'a>(nodes: &'a [NodeDetails<'a>], known: &[DoctorFinding]) -> Option<(&'a ClusterPod, Vec<String>)> {
    let is_own_symptom = |finding: &&DoctorFinding| {
        FindingRank::of(finding) == FindingRank::Symptom && FaultStage::of_finding(finding) != Some(FaultStage::Cluster)
    };
    let suspects: BTreeSet<&str> = known.iter().filter(is_own_symptom).filter_map(DoctorFinding::pod).collect();
    let compared: Vec<ComparedNode<'_>> = nodes.iter().map(ComparedNode::new).collect();
    let mut candidates = Vec::new();
    for node in compared.iter().filter(|node| suspects.len() != 1 || suspects.contains(node.name())) {
        let is_suspect = suspects.contains(node.name());
        let lines = node.differences(&compared);
        if !lines.is_empty() {
            candidates.push((is_suspect, node.details.pod, lines));
        }
    }
    let (_, pod, lines) = candidates.into_iter().max_by_key(|(is_suspect, _, lines)| (*is_suspect, lines.len()))?;
    Some((pod, lines))
}

impl<'a> ComparedNode<'a> {
    fn new(details: &'a NodeDetails<'a>) -> Self {
        let sources = [
            (TraitSource::Manifest, details.manifest.map(manifest_traits)),
            (TraitSource::Settings, details.snapshot.map(settings_traits)),
            (TraitSource::Machine, details.machine.map(machine_traits)),
        ];
        Self { details, traits: sources.into_iter().filter_map(|(source, traits)| Some((source, traits?))).collect() }
    }

    fn name(&self) -> &str {
        self.details.pod.name()
    }

    /// A line for each trait in which this node differs from its peers.
    fn differences(&self, all: &[Self]) -> Vec<String> {
        let mut lines = Vec::new();
        for (source, own) in &self.traits {
            let peers = self.peers(all, *source);
            let of_peers = peers.iter().flat_map(|(_, traits)| traits.keys());
            for name in BTreeSet::from_iter(own.keys().chain(of_peers)) {
                let usual = usual_value(name, &peers).filter(|(usual, _)| *usual != own.get(name));
                lines.extend(usual.map(|(usual, pods)| describe(name, own.get(name), usual, &join_pods(pods))));
            }
        }
        lines
    }

    /// The other pods of its StatefulSet, each with its traits from `source`, if these are known.
    fn peers<'b>(&self, all: &'b [Self], source: TraitSource) -> Vec<(&'b str, &'b Traits)> {
        let owner = self.details.pod.metadata.controlling_owner();
        let is_peer = |one: &&Self| one.name() != self.name() && one.details.pod.metadata.controlling_owner() == owner;
        all.iter().filter(is_peer).filter_map(|peer| Some((peer.name(), peer.traits.get(&source)?))).collect()
    }
}

/// The value that most peers have, with their names. The value is `None` if they do not have the trait.
fn usual_value<'a>(name: &str, peers: &[(&'a str, &'a Traits)]) -> Option<(Option<&'a String>, Vec<&'a str>)> {
    let mut by_value: BTreeMap<Option<&String>, Vec<&str>> = BTreeMap::new();
    for (pod, traits) in peers {
        by_value.entry(traits.get(name)).or_default().push(pod);
    }
    by_value.into_iter().find(|(_, pods)| pods.len() >= MIN_AGREEING_PEERS && 2 * pods.len() > peers.len())
}

fn describe(name: &str, own: Option<&String>, usual: Option<&String>, peers: &str) -> String {
    // Variables and arguments may have passwords.
    let is_hidden = [".env[", ".args", ".command"].iter().any(|part| name.contains(part));
    let show = |value: Option<&String>| match value {
        None => "unset".to_owned(),
        Some(_) if is_hidden => "set".to_owned(),
        Some(value) => value.clone(),
    };
    if is_hidden && own.is_some() && usual.is_some() {
        return format!("{name} differs from its value in {peers}");
    }
    format!("{name} is {}; in {peers} it is {}", show(own), show(usual))
}

fn manifest_traits(pod: &Value) -> Traits {
    let mut traits = Traits::new();
    flatten("spec", pod.get("spec").unwrap_or_default(), &mut traits);
    // One tag can stand for different images on different machines.
    for container in list(pod.get("status"), "containerStatuses") {
        let name = format!("the image id of container {}", text(container, "name").unwrap_or_default());
        traits.extend(text(container, "imageID").filter(|id| !id.is_empty()).map(|id| (name, id.to_owned())));
    }
    traits.retain(|name, _| !name.contains(TOKEN_VOLUME));
    traits
}

fn settings_traits(snapshot: &Snapshot) -> Traits {
    let mut traits = Traits::from([("the release of the agent".to_owned(), snapshot.agent.version.to_string())]);
    for key in snapshot.changed_keys.iter().flatten() {
        traits.insert(format!("a pending change to {key}"), "set".to_owned());
    }
    for key in &snapshot.overridden_keys {
        traits.insert(format!("a dynamic config for {key}"), "set".to_owned());
    }
    for certificate in &snapshot.certificates {
        for anchor in &certificate.trust.anchors {
            traits.insert(format!("{} for certificate {}", anchor.subject, certificate.name), "trusted".to_owned());
        }
    }
    traits
}

fn machine_traits(machine: &Value) -> Traits {
    let mut traits = Traits::new();
    flatten("the machine's nodeInfo", machine.pointer("/status/nodeInfo").unwrap_or_default(), &mut traits);
    for condition in list(machine.get("status"), "conditions") {
        let name = format!("the machine's condition {}", text(condition, "type").unwrap_or_default());
        traits.extend(text(condition, "status").map(|status| (name, status.to_owned())));
    }
    traits
}

/// Adds the values in `value` by their paths. The items of a list are matched by their names, if they have any.
fn flatten(path: &str, value: &Value, traits: &mut Traits) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            // The name of an item is in the path already.
            for (key, field) in fields.iter().filter(|(key, _)| *key != "name" || !path.ends_with(']')) {
                flatten(&format!("{path}.{key}"), field, traits);
            }
        }
        Value::Array(items) if items.iter().all(|item| text(item, "name").is_some()) => {
            for item in items {
                flatten(&format!("{path}[{}]", text(item, "name").unwrap_or_default()), item, traits);
            }
        }
        Value::String(text) => drop(traits.insert(path.to_owned(), text.clone())),
        other => drop(traits.insert(path.to_owned(), other.to_string())),
    }
}
