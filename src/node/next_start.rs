//! What `init` would refuse in the next pod of a node that runs now.
//!
//! These are the checks of `init` that write nothing and contact no other program. The next pod may have other mounts
//! than this one. So a file that this pod cannot have is never a refusal: a restart would be blocked for ever.
//!
//! This file does I/O.

use std::time::SystemTime;

use crate::base::{Finding, HasReason, Reason, error_chain};
use crate::cluster::{CertificateConfig, Cluster, ConfiguredSource, EXAMPLE_HOST_IP};
use crate::node::certificates::CertificateProvisioner;
use crate::node::desired_storage;
use crate::node::disk_refusals::check_without_peers;
use crate::node::inputs::NodeInputs;
use crate::pki::Host;
use crate::program::CommandError;
use crate::storage;
use crate::storage::ObservedFile;

/// Why a new pod could not install the certificates that are mounted now; empty if it could.
///
/// `present` are the mounted settings, and `started_with` those that this pod was created with.
/// Sources that issue a leaf for each pod are not checked.
pub fn certificate_refusals(present: &NodeInputs, started_with: &Cluster, now: SystemTime) -> Vec<String> {
    let mut refusals = Vec::new();
    for certificate in present.cluster.certificates_of(&present.node) {
        let is_mounted = matches!(certificate.source, ConfiguredSource::Secret(_) | ConfiguredSource::Mounted(_));
        let earlier = started_with.certificates.get(&certificate.name);
        if is_mounted && earlier.is_some_and(|earlier| has_same_files(earlier, certificate)) {
            let messages = check_certificate(present, certificate, now).unwrap_or_else(|message| vec![message]);
            refusals.extend(messages.iter().map(|message| format!("certificate {}: {message}", certificate.name)));
        }
    }
    refusals
}

/// Why `init` would not use the log directories; empty if it would. Also empty if a directory is not formatted, or if
/// the other controllers decide: only `init` itself has the mounts and the responses for that.
///
/// What the next pod may not meet is a warning: the webhook may mark the cluster.
pub fn storage_refusals(present: &NodeInputs) -> Result<Vec<Finding>, CommandError> {
    let wanted = desired_storage::required_storage(present)?;
    let found = desired_storage::observe_storage(&wanted);
    let mut contents = found.dirs.iter().map(|dir| dir.contents());
    let is_formatted = contents.all(|dir| dir.is_some_and(|dir| dir.meta_properties != ObservedFile::Absent));
    if !is_formatted || storage::needs_quorum_query(&found, &wanted) {
        return Ok(Vec::new());
    }
    let Err(error) = check_without_peers(present, &wanted, &found) else { return Ok(Vec::new()) };
    let finding = |(message, reason): &(String, Reason)| match reason {
        Reason::ClusterNotMarkedFormed => Finding::warning(*reason, format!("no new pod would start: {message}")),
        _ => Finding::refusal(*reason, message),
    };
    Ok(error.messages().iter().map(finding).collect())
}

/// Whether the present settings name files of certificates that this pod was not created with.
pub fn needs_other_mounts(present: &NodeInputs, started_with: &Cluster) -> bool {
    present.cluster.certificates_of(&present.node).into_iter().any(|certificate| {
        let earlier = started_with.certificates.get(&certificate.name);
        let has_new_files = earlier.is_none_or(|earlier| !has_same_files(earlier, certificate));
        has_new_files && CertificateProvisioner::new(present, certificate).is_err()
    })
}

fn has_same_files(earlier: &CertificateConfig, present: &CertificateConfig) -> bool {
    earlier.source == present.source
        && present.trust_anchor_files.iter().all(|file| earlier.trust_anchor_files.contains(file))
}

/// The run folder of a new pod is empty, so `init` has no installed leaf or trust anchor to fall back on.
fn check_certificate(
    inputs: &NodeInputs,
    certificate: &CertificateConfig,
    now: SystemTime,
) -> Result<Vec<String>, String> {
    let mut provisioner = CertificateProvisioner::new(inputs, certificate).map_err(|error| error.message())?;
    let bundle = provisioner.fetch(now).map_err(|error| format!("{} [{}]", error_chain(&error), error.reason()))?;

    // A pod that is older than `{hostIp}` has only the example. Any address of the leaf may be that of the next machine.
    let needs_machine = provisioner.remove_required_host(&Host::Address(EXAMPLE_HOST_IP));
    let mut findings = provisioner.preflight(&bundle, now);
    if needs_machine && bundle.leaf().ip_addresses().is_empty() {
        let leaf = bundle.leaf().fingerprint().short();
        let message = format!("certificate {leaf} does not cover host {{hostIp}}; it has no IP address");
        findings.push(Finding::refusal(Reason::HostNotCovered, message));
    }
    Ok(findings.iter().filter(|finding| finding.is_refusal()).map(Finding::with_reason).collect())
}
