//! The webhook's review, with the first version as the stored objects of a formed cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use crate::base::HasReason;
use crate::cluster::{Cluster, ClusterIdentity};
use crate::inject::{AdmissionRequest, InjectionConfig};
use crate::manifest::InjectionRefusal;
use crate::operations::diff::report::Refusal;
use crate::operations::diff::versions::{ClusterVersion, Versions};
use crate::validation::{KnownObjects, ProposedChange, VariableChange};
use crate::{inject, validation};

type ReviewResult = Result<Vec<String>, InjectionRefusal>;

/// Stands for the id of a cluster whose settings have none.
const GENERATED_ID: &str = "generated";

/// Parts of the warnings that only repeat the lists of the report.
const LISTED_WARNINGS: [&str; 5] =
    ["[RetentionDropped]", "[ResourceOpenedToAll]", "add to `approvals`", "move its keys", "withdraws the last ACL"];

/// The refusals, and the warnings that the first version does not get too.
pub(super) fn review(versions: Versions<'_>) -> (Vec<Refusal>, Vec<String>) {
    let unchanged = Versions { after: versions.before, ..versions };
    let mut known = BTreeSet::from_iter(review_objects(unchanged, true).into_iter().flatten().flatten());

    let mut refusals = Vec::new();
    let mut warnings = Vec::new();
    for result in review_objects(versions, false) {
        match result {
            Ok(found) => warnings.extend(found.into_iter().filter(|warning| known.insert(warning.clone()))),
            Err(refusal) => refusals.push(Refusal { reason: refusal.reason(), message: refusal.to_string() }),
        }
    }
    warnings.retain(|warning: &String| !LISTED_WARNINGS.iter().any(|part| warning.contains(part)));
    (refusals, warnings)
}

/// Tools send only the objects that change, and the settings first. If these are refused, the others would meet the old ones.
fn review_objects(versions: Versions<'_>, with_unchanged: bool) -> Vec<ReviewResult> {
    let Versions { before, after, .. } = versions;
    let mut results = vec![review_settings(versions)];
    if results.iter().any(Result::is_err) {
        return results;
    }

    for (name, set) in &after.stateful_sets {
        let stored = before.stateful_sets.get(name);
        if with_unchanged || stored != Some(set) {
            results.push(review_stateful_set(versions, &request(versions, "statefulsets", stored, set)));
        }
    }
    for (key, service) in after.others.iter().filter(|(key, _)| key.starts_with("Service/")) {
        let request = request(versions, "services", before.others.get(key), service);
        if validation::followed_settings(&request).is_some() {
            results.push(validation::check_followed_settings(&request, &after.config_map).map(|()| Vec::new()));
        }
    }
    results
}

fn review_settings(versions: Versions<'_>) -> ReviewResult {
    let Versions { before, after, time } = versions;
    let id = before.cluster.cluster_id.clone().or_else(|| after.cluster.cluster_id.clone());
    let stored = KnownObjects {
        stateful_sets: before
            .stateful_sets
            .values()
            .filter_map(|set| serde_json::from_value(set.clone()).ok())
            .collect(),
        identity: id.or_else(|| GENERATED_ID.parse().ok()).map(ClusterIdentity::of_formed_cluster),
    };
    let mut warnings = stored.review(ProposedChange {
        before: &before.cluster,
        now: &after.cluster,
        config_maps: [&before.config_map, &after.config_map],
        namespace: versions.namespace(),
        variables: &before.variables,
        time,
    })?;
    warnings.extend(inject::plan_unrequested(&request(versions, "configmaps", None, &after.config_map)).warnings);
    Ok(warnings)
}

fn review_stateful_set(versions: Versions<'_>, request: &AdmissionRequest) -> ReviewResult {
    let config = InjectionConfig { image: "kraftlet".to_owned(), signer_ca: Some(String::new()) };
    let cluster = formed(versions.after, request, &config);
    let mut warnings = validation::plan_managed(request, Ok(Arc::clone(&cluster)), &config)?.warnings;
    if let Some(change) = VariableChange::of(request, &cluster) {
        warnings.extend(change.check(versions.before.variables.clone())?);
    }
    Ok(warnings)
}

fn formed(version: &ClusterVersion, request: &AdmissionRequest, config: &InjectionConfig) -> Arc<Cluster> {
    let mut marked = Cluster::clone(&version.cluster);
    marked.set_formed();
    if validation::has_run_without_claims(request, &marked, config) {
        Arc::clone(&version.cluster)
    } else {
        Arc::new(marked)
    }
}

fn request(versions: Versions<'_>, resource: &str, stored: Option<&Value>, object: &Value) -> AdmissionRequest {
    let mut request = AdmissionRequest {
        operation: if stored.is_some() { "UPDATE" } else { "CREATE" }.to_owned(),
        namespace: versions.namespace().to_owned(),
        object: object.clone(),
        old_object: stored.cloned().unwrap_or_default(),
        ..AdmissionRequest::default()
    };
    resource.clone_into(&mut request.resource.resource);
    request
}
