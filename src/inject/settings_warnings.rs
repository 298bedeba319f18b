//! What `init` would report about the settings, reported when they or their StatefulSet are applied.
//!
//! These are warnings, even if `init` refuses: a file or a Secret of the pod may override a value, and the update of
//! a StatefulSet may be a part of the repair. A change that adds such a refusal is refused
//! (`src/cluster/change/properties.rs`).
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::time::SystemTime;

use serde_json::Value;

use crate::base::Reason;
use crate::cluster;
use crate::cluster::{Approvals, Cluster, Pool, UnseenInputs};
use crate::inject::variables::variable_lines;
use crate::kubernetes::text;
use crate::manifest::KafkaContainer;

/// The API server passes on at most 4096 characters of warnings.
const MAX_WARNINGS: usize = 16;

/// The `namespaceSelector` of the webhook for pods excludes these (manifests/chart/templates/mutating-webhooks.yaml).
const NAMESPACES_WITHOUT_WEBHOOK: [&str; 3] = ["kube-system", "kube-node-lease", "kraftlet-system"];

/// For the settings alone. Pools with the same roles have the same properties.
pub(crate) fn of_settings(cluster: &Cluster, namespace: &str) -> Vec<String> {
    let mut roles = BTreeSet::new();
    let pools = cluster.pools.iter().filter(|pool| roles.insert(pool.roles.short_name()));
    let of_pool = |pool| cluster::pool_warnings(cluster, pool, namespace, Vec::new(), UnseenInputs::Properties);
    let mut known = BTreeSet::new();
    let of_design = design_warnings(cluster).into_iter();
    let warnings = pools.flat_map(of_pool).chain(of_design).chain(external_name_warnings(cluster, namespace));
    let warnings = warnings.chain(client_namespace_warning(cluster));
    warnings.filter(|warning| known.insert(warning.clone())).take(MAX_WARNINGS).collect()
}

/// The choices that are most likely not intended, and the approvals that are ignored today.
pub(crate) fn design_warnings(cluster: &Cluster) -> Vec<String> {
    let of_approvals = Approvals { entries: &cluster.approvals, now: SystemTime::now() }.warnings();
    of_approvals.chain(cluster::design_warnings(cluster)).map(|finding| finding.with_reason()).collect()
}

/// The signer issues a name beyond the pod and its Services only after it was permitted, which cannot be seen here.
fn external_name_warnings(cluster: &Cluster, namespace: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    let Some(pool) = cluster.pools.iter().find(|pool| pool.roles.is_broker()) else { return warnings };
    let Some(node) = cluster.first_node(pool, namespace) else { return warnings };
    let pod = node.pod.to_string();
    let own_namespace = node.namespace.as_deref().unwrap_or(namespace);
    let is_external = |name: &String| {
        let mut services = cluster.bootstrap_service.iter().chain([&pool.service]);
        let is_own = services.any(|service| cluster::owns_name(&pod, own_namespace, service, name, true));
        !is_own && name.parse::<IpAddr>().is_err()
    };

    for certificate in cluster.certificates_of(&node).into_iter().filter(|certificate| certificate.is_from_signer()) {
        let names = cluster::certificate_names(cluster, &node, certificate).unwrap_or_default();
        if let Some(name) = names.iter().map(ToString::to_string).find(is_external) {
            warnings.push(format!(
                "the signer refuses {name}, and new pods stay in Init, unless the value allowedNames of kraftlet's chart \
                 or the annotation kraftlet.dev/allowed-names of Secret {namespace}.{} in kraftlet-ca permits it [{}]",
                cluster.name,
                Reason::NameNotPermitted
            ));
        }
    }
    warnings
}

/// Whether a properties file or `envFrom` may set properties.
pub(crate) fn has_unseen_properties(template: &Value, cluster: &Cluster) -> bool {
    let Ok(kafka) = KafkaContainer::find(template) else { return false };
    let folder = Path::new(&cluster.properties_folder);
    let mut mounts = kafka.list("volumeMounts").iter().filter_map(|mount| text(mount, "mountPath"));
    mounts.any(|path| folder.starts_with(path) || Path::new(path).starts_with(folder))
        || !kafka.list("envFrom").is_empty()
}

/// For the pod template of a pool. Its plan has refused a missing container and invalid variables before.
pub(crate) fn of_template(template: &Value, cluster: &Cluster, pool: &Pool, namespace: Option<&str>) -> Vec<String> {
    let Ok(kafka) = KafkaContainer::find(template) else { return Vec::new() };
    let environment = cluster::entry_point_environment(kafka.list("env"));
    let lines = variable_lines(template, cluster);
    let unseen = if has_unseen_properties(template, cluster) {
        UnseenInputs::Properties
    } else {
        UnseenInputs::beside(&environment)
    };
    let mut warnings = cluster::pool_warnings(cluster, pool, namespace.unwrap_or("default"), lines, unseen);
    warnings.extend(client_namespace_warning(cluster));
    warnings.truncate(MAX_WARNINGS);
    warnings
}

fn client_namespace_warning(cluster: &Cluster) -> Option<String> {
    let namespaces = cluster.clients.as_ref()?.namespaces();
    let skipped = namespaces.into_iter().find(|name| NAMESPACES_WITHOUT_WEBHOOK.contains(name))?;
    Some(format!(
        "clients.allow has the namespace {skipped}, where the webhook adds no sidecar; move the application to another \
         namespace, or generate its manifest with kraftlet inject --signer-ca"
    ))
}
