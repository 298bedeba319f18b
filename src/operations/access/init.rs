//! Gives the mounted revocations to the engine before Kafka starts.
//!
//! This file does I/O.

use std::path::Path;
use std::time::SystemTime;

use crate::base::disk::DiskStep;
use crate::base::reporting::pluralize;
use crate::base::{Finding, HasReason, Reason, error_chain};
use crate::cluster;
use crate::node::NodeInputs;
use crate::operations::access::node_files::{
    InstalledBundles, RevocationFiles, node_certificates, read_saved_revocations, revocation_steps,
};
use crate::operations::access::node_revocations::NodeRevocations;
use crate::operations::access::revocation_report::NodeCertificate;
use crate::program::{CommandError, Exit};

/// The part of `init`: its steps, and lines for its log. It is an error if Kafka would start without a source.
pub fn plan_revocations(
    inputs: &NodeInputs,
    settings: &Path,
    bundles: &InstalledBundles,
) -> Result<(Vec<DiskStep>, Vec<String>), CommandError> {
    plan_from_files(inputs, &RevocationFiles::new(settings, &inputs.cluster, &inputs.node), bundles)
}

/// The refusals of [`plan_revocations`] that need no certificate. A CRL is verified with the trust anchors.
pub fn check_revocation_lists(inputs: &NodeInputs, settings: &Path) -> Result<(), CommandError> {
    let mut files = RevocationFiles::new(settings, &inputs.cluster, &inputs.node);
    files.crls.clear();
    plan_from_files(inputs, &files, &InstalledBundles::new()).map(drop)
}

fn plan_from_files(
    inputs: &NodeInputs,
    files: &RevocationFiles,
    bundles: &InstalledBundles,
) -> Result<(Vec<DiskStep>, Vec<String>), CommandError> {
    if !cluster::is_engine_configured(&inputs.server_properties.lines) {
        let unused =
            Finding::warning(Reason::EngineNotUsed, "the setting `crls` has no effect without `reload: engine`");
        return Ok((Vec::new(), Vec::from_iter((!files.crls.is_empty()).then(|| unused.line()))));
    }
    let mut lines = Vec::new();
    let mut revocations = read_saved_revocations(&inputs.run_folder).unwrap_or_else(|error| {
        lines.push(Finding::warning(error.reason(), error_chain(&error)).line());
        NodeRevocations::default()
    });
    let now = SystemTime::now();
    let problems = revocations.update(files.read(bundles), now).problems;
    let refusals = problems.iter().filter(|problem| problem.is_refusal());
    let refusals = refusals.map(|problem| (problem.message.clone(), problem.reason)).collect();
    CommandError::from_messages(Exit::ActionRequired, refusals).map_or(Ok(()), Err)?;
    lines.extend(problems.iter().map(Finding::line));
    let for_engine = revocations.engine_list(&NodeCertificate::all_in_chains(&node_certificates(bundles)), now);
    if for_engine.certificate_count() > 0 {
        lines.push(format!("Kafka rejects {}", pluralize(for_engine.certificate_count(), "revoked certificate")));
    }
    Ok((revocation_steps(&inputs.run_folder, &revocations, for_engine.render()).into(), lines))
}
