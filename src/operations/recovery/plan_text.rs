//! The plan of a recovery as text, for the person who confirms it.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use crate::base::reporting::{BoundedText, rfc3339};
use crate::operations::recovery::messages::{MetadataCopy, NodePhase};
use crate::operations::recovery::plan::{RecoveryNode, RecoveryPlan, RecoverySettings, names_of, pod_names};

/// The pod, its roles, its state and its copy.
pub fn describe_node(node: &RecoveryNode) -> [String; 4] {
    let state = match node.phase() {
        None => "unknown",
        Some(NodePhase::InitFailed | NodePhase::Waiting { .. }) => "waits in init",
        Some(NodePhase::Running) => "started",
        Some(NodePhase::ControllerOnly) => "controller only",
    };
    let copy = match node.report.as_ref().map(|report| &report.disk.copy) {
        Ok(MetadataCopy::Empty) => "empty".to_owned(),
        Ok(MetadataCopy::Intact(copy)) if node.is_outdated() => format!("{}; outdated", copy.position),
        Ok(MetadataCopy::Intact(copy)) => copy.position.to_string(),
        Ok(MetadataCopy::Damaged { position, defect }) => format!("{position}; damaged: {defect}"),
        Ok(MetadataCopy::Unreadable(cause)) | Err(cause) => format!("cannot be read: {cause}"),
    };
    [node.pod.clone(), node.roles.short_name().to_owned(), state.to_owned(), BoundedText::new(copy).to_string()]
}

/// The seed, what can be lost, and the steps.
pub fn render_plan(plan: &RecoveryPlan, nodes: &[RecoveryNode], settings: &RecoverySettings) -> String {
    let seed = &plan.seed;
    let source = names_of(nodes, &BTreeSet::from([seed.source]));
    let written_at = rfc3339(UNIX_EPOCH + Duration::from_millis(plan.written_at_ms.try_into().unwrap_or_default()));
    let mut lines = vec![
        format!("Seed: the metadata log of {source} ({}). It is intact, and no other log is longer.", seed.position),
        String::new(),
        "What can be lost:".to_owned(),
        format!("- changes to topics, configs, users and ACLs after {written_at:.0}, where the seed ends"),
    ];
    let empty_brokers = names_of(nodes, &seed.empty_brokers);
    if !empty_brokers.is_empty() {
        lines.push(format!("- records that were only on the lost disks of {empty_brokers}"));
    }
    let named = names_of(nodes, &settings.without);
    if !named.is_empty() {
        lines.push(format!("- metadata and records that were only on {named}, even if these nodes return"));
    }
    let stopped = pod_names(nodes.iter().filter(|node| !node.keeps_running()));
    let controllers = names_of(nodes, &seed.controllers);
    lines.extend([
        String::new(),
        "Steps:".to_owned(),
        format!("1. Delete the pods {stopped}. Their new pods wait in init. Other brokers keep running."),
        format!("2. Copy the seed to {controllers}, and continue it in a new epoch. Old logs are moved aside."),
        format!("3. Start {controllers}, and wait for a leader."),
        "4. Start the brokers that have data. For each partition without a leader, elect the longest replica."
            .to_owned(),
        "5. Start the other nodes, and wait until the controllers have joined.".to_owned(),
    ]);
    lines.join("\n")
}

/// The same for a quorum with a leader. The disks of `pods` are empty, outdated or given up.
pub(crate) fn render_elections(pods: &str) -> String {
    format!(
        "The quorum has a leader, and stays as it is. The replicas on {pods} count as lost.\n\n\
         What can be lost:\n\
         - records that no running broker has, in the affected partitions that have no leader\n\n\
         Steps:\n\
         1. Wait for the other brokers. If a broker cannot start, name it with --without.\n\
         2. For each of these partitions, elect the replica with the newest leader epoch, and then the longest log.\n\
         3. Delete the pods that are waiting in init. Their new pods copy the missing data."
    )
}

/// What comes before any other advice about empty disks. `pods` are separated by spaces, and `flags` are for kubectl.
pub(crate) fn mount_advice(pods: &str, flags: &str) -> String {
    format!(
        "an empty directory may be a volume that is not mounted. First check the mounts and restart with: kubectl delete \
         pod{flags} {pods}"
    )
}

/// That advice for the nodes whose `init` has found an empty directory.
pub(super) fn advise_on_mounts(nodes: &[RecoveryNode], flags: &str) -> Option<String> {
    let is_empty = |node: &&RecoveryNode| {
        node.copy() == Some(&MetadataCopy::Empty) || (node.roles.is_broker() && node.remaining_partitions().is_some())
    };
    let pods = Vec::from_iter(nodes.iter().filter(is_empty).map(|node| node.pod.as_str()));
    (!pods.is_empty()).then(|| mount_advice(&pods.join(" "), flags))
}
