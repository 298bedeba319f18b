//! What is a warning for a node that has run, and a refusal when its disks are formatted.

use std::collections::BTreeMap;

use crate::base::{Finding, Reason};
use crate::certificates;
use crate::certificates::{CertificateBundle, subject_or_fingerprint};
use crate::cluster::{
    Authorizer, LISTENER_FOR_OTHER_CAS, QuorumVoters, placeholders_of_other_roles, super_user_certificates,
};
use crate::node::certificates::CheckedCertificate;
use crate::node::inputs::NodeInputs;
use crate::program::{CommandError, Exit};
use crate::storage::{LogDirOutcome, PlannedLogDir, StoragePlan};

/// Refuses to format for a release whose layout is unknown or that cannot run the quorum, and to create a cluster in which
/// anybody can log in as the nodes' user, or that ignores a key for its records.
pub fn check_first_start(inputs: &NodeInputs, plan: &StoragePlan) -> Result<(), CommandError> {
    let cluster = &inputs.cluster;
    let mut refusals = Vec::new();
    let version = cluster.kafka_version.or_older(inputs.image_release);
    if let Some(dir) = plan.directories.iter().find(|dir| is_new(dir))
        && !version.is_known()
        && !cluster.has_chosen_metadata_version
    {
        let known = version.nearest_known();
        let message = format!(
            "log directory {} is not formatted, and the layout of Kafka {version} is unknown; upgrade kraftlet, or set \
             `metadataVersion: \"{known}\"` in the settings to format it as Kafka {known} does",
            dir.path.display()
        );
        refusals.push((message, Reason::KafkaNewerThanKraftlet));
    }
    // KIP-853.
    if plan.directories.iter().any(is_new) && cluster.quorum != QuorumVoters::Static && !version.is_at_least(3, 9) {
        let message = format!(
            "the settings have a dynamic quorum, which the image's Kafka {version} cannot run, so nothing is \
             formatted; use an image of Kafka 3.9 or newer"
        );
        refusals.push((message, Reason::SettingsInvalid));
    }
    if is_new_cluster(inputs, plan) {
        let placeholders = inputs.warnings.iter().filter(|warning| warning.reason == Reason::PasswordIsPlaceholder);
        refusals.extend(placeholders.map(refusal_of_new_cluster));

        // With the lines of other roles: once the controllers have formed the cluster, its brokers are no longer refused.
        let of_others = placeholders_of_other_roles(cluster, &inputs.server_properties.values());
        refusals.extend(of_others.iter().map(refusal_of_new_cluster));
        for dead in inputs.dead_lines() {
            refusals
                .push((format!("{}; a new cluster does not start with it", dead.message), Reason::PropertiesUnused));
        }
    }
    CommandError::from_messages(Exit::Usage, refusals).map_or(Ok(()), Err)
}

/// Refuses to create a cluster whose nodes trust a CA above their issuer, unless the settings name it in `trust`, or a CA
/// in `trust` that is unrelated to their issuer.
pub fn check_first_trust(
    inputs: &NodeInputs,
    plan: &StoragePlan,
    checked: &[CheckedCertificate],
) -> Result<(), CommandError> {
    if inputs.cluster.authorizer == Authorizer::None || !is_new_cluster(inputs, plan) {
        return Ok(());
    }

    let unnamed = Vec::from_iter(checked.iter().map(|one| (one.name.as_str(), without_named_anchors(one))));
    let bundles = BTreeMap::from_iter(unnamed.iter().map(|(name, bundle)| (*name, bundle)));
    let warnings = certificates::node_trust_warnings(&inputs.cluster, &inputs.server_properties.lines, &bundles);

    let roots = warnings.iter().filter(|warning| warning.reason == Reason::TrustAnchorAboveIssuer);
    let unrelated = unrelated_anchors(inputs, checked);
    let refusals = roots.chain(&unrelated).map(refusal_of_new_cluster);
    CommandError::from_messages(Exit::Usage, refusals.collect()).map_or(Ok(()), Err)
}

fn unrelated_anchors(NodeInputs { cluster, node, .. }: &NodeInputs, checked: &[CheckedCertificate]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for config in super_user_certificates(cluster).into_iter().filter(|one| cluster.certificates_of(node).contains(one))
    {
        let unrelated = match checked.iter().find(|one| one.name == config.name) {
            Some(one) => certificates::unrelated_anchor(&one.bundle, &one.named_anchors).map(subject_or_fingerprint),
            // Its local CA does not exist yet.
            None => config.trust_anchor_files.first().map(|file| file.display().to_string()),
        };
        let Some(unrelated) = unrelated else { continue };
        let message = format!(
            "certificates.{}.trust: {unrelated} is unrelated to the nodes' issuer, and could issue a certificate for \
             their super user; add {LISTENER_FOR_OTHER_CAS}",
            config.name
        );
        findings.push(Finding::warning(Reason::SuperUsersFromOtherCa, message));
    }
    findings
}

/// The issuer stays, because the chain may not have it.
fn without_named_anchors(CheckedCertificate { bundle, named_anchors, .. }: &CheckedCertificate) -> CertificateBundle {
    let anchors = bundle.anchors().iter();
    bundle.with_anchors(anchors.filter(|ca| !named_anchors.contains(ca) || bundle.leaf().names_as_issuer(ca)).cloned())
}

fn is_new_cluster(inputs: &NodeInputs, plan: &StoragePlan) -> bool {
    // The brokers of a new cluster also find a leader, so only a controller can conclude that the cluster has run.
    let may_be_new = plan.is_new_cluster || !inputs.node.pool.roles.is_controller() || inputs.is_loss_accepted();
    may_be_new && !inputs.is_formed() && plan.directories.iter().all(is_new)
}

fn is_new(dir: &PlannedLogDir) -> bool {
    matches!(dir.outcome, LogDirOutcome::ToFormat { .. })
}

fn refusal_of_new_cluster(warning: &Finding) -> (String, Reason) {
    (
        format!("{}; if the cluster has run before, set `formed: true` to start it anyway", warning.message),
        warning.reason,
    )
}
