//! What `init` has done, for the container's log.

use std::time::Duration;

use crate::base::reporting::rfc3339;
use crate::base::{Finding, Severity};
use crate::init::plan::InitPlan;
use crate::node::{CheckedCertificate, NodeInputs};
use crate::{certificates, cluster, node};

pub(super) fn summary(inputs: &NodeInputs, plan: &InitPlan, duration: Duration) -> Vec<String> {
    let NodeInputs { cluster, node, run_folder, server_properties, .. } = inputs;
    let mut lines = vec![format!(
        "{} is node {} ({}) of cluster {}, Kafka {}",
        node.pod, node.node_id, node.pool.roles, inputs.cluster_id, cluster.kafka_version
    )];

    for checked in &plan.certificates {
        lines.push(certificate_line(checked));
        lines.extend(checked.warnings.iter().map(|warning| Severity::Warning.label(warning)));
    }
    let bundles = plan.certificates.iter().map(|checked| (checked.name.as_str(), &checked.bundle)).collect();
    let of_trust = certificates::node_trust_warnings(cluster, &server_properties.lines, &bundles);
    lines.extend(of_trust.iter().map(Finding::line));
    lines.extend(plan.revocation_notes.iter().cloned());

    lines.extend(plan.storage.directories.iter().map(ToString::to_string));
    lines.extend(inputs.rendered_warnings().iter().map(|warning| Severity::Warning.label(warning)));
    lines.extend(plan.storage.notes.iter().map(Finding::line));
    lines.extend(cluster::ignored_properties(&server_properties.lines, cluster.kafka_version));

    let path = run_folder.join("server.properties");
    let count = server_properties.lines.len();
    lines.push(format!("wrote {} ({count} lines) in {} ms", path.display(), duration.as_millis()));
    let variable = node::kafka_environment(inputs);
    lines.extend(variable.map(|variable| format!("Kafka finds the engine with {variable}, which the injection sets")));
    lines
}

fn certificate_line(checked: &CheckedCertificate) -> String {
    let leaf = checked.bundle.leaf();
    let action = if checked.is_kept { "kept" } else { "installed" };
    let short = leaf.fingerprint().short();
    let end = rfc3339(leaf.not_after());
    format!("certificate {}: {action} certificate {short} for {}, valid until {end:.0}", checked.name, leaf.subject())
}
