//! Checks what a cluster needs to create its pods and to renew their certificates: settings, webhook and signer.
//!
//! A person on call may lack the permissions for them. What cannot be read is noted, and is no finding.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::base::{Reason, error_chain};
use crate::cluster::{CertificateConfig, Cluster, PodLines};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorReport, DoctorSeverity, NextCommand};
use crate::health::Snapshot;
use crate::inject::variable_lines;
use crate::kubernetes::{ApiResource, SETTINGS_KEY};
use crate::plugin::check;
use crate::program::CommandError;
use crate::session::ClusterSession;
use crate::state::{ConfigMapData, PublishedCaStatus};
use crate::workloads::{ClusterPod, StatefulSet};
use crate::{cluster, doctor, state};

/// The valid settings by the names of their ConfigMaps. The pods of a cluster usually name one.
pub(super) type ClusterSettings = BTreeMap<String, Cluster>;

pub(super) async fn check_settings(
    session: &ClusterSession,
    snapshots: &[&Snapshot],
    report: &mut DoctorReport,
) -> ClusterSettings {
    let is_managed = |pod: &&ClusterPod| !pod.metadata.annotations.is_attached();
    let names = session.pods.iter().filter(is_managed).filter_map(|pod| pod.metadata.annotations.cluster.as_deref());
    let names = names.chain(session.sets.iter().filter_map(StatefulSet::config_map));
    let mut valid = ClusterSettings::new();
    for name in BTreeSet::from_iter(names) {
        let text = match session.config_map(name).await {
            Ok(mut config_map) => config_map.data.remove(SETTINGS_KEY),
            Err(error) if error.is_not_found() => None,
            Err(error) => {
                report.add_unchecked(format_args!("the settings: {}", error_chain(&error)));
                continue;
            }
        };
        let settings = doctor::check_settings(name, text.as_deref(), snapshots);
        report.add_check(settings.as_ref().err().map(|finding| DoctorFinding::clone(finding)));
        valid.extend(settings.ok().map(|settings| (name.to_owned(), settings)));
    }
    valid
}

/// An agent sees the files and variables of its own pod. Only the StatefulSets show what all pools have.
pub(super) async fn check_dead_lines(
    session: &ClusterSession,
    settings: &ClusterSettings,
    snapshots: &[&Snapshot],
    report: &mut DoctorReport,
) {
    let Some(cluster) = settings.values().next() else { return };
    let mut pod_lines = PodLines::new();
    for pool in &cluster.pools {
        let path = ApiResource::STATEFUL_SETS.named(session.api.namespace(), &pool.stateful_set);
        // The check of the StatefulSets reports one that cannot be read.
        if let Ok(Some(set)) = async { session.api.find::<Value>(&path?).await }.await {
            let template = set.pointer("/spec/template").unwrap_or(&Value::Null);
            pod_lines.insert(pool.stateful_set.clone(), variable_lines(template, cluster));
        }
    }

    let of_pools = cluster::dead_lines(cluster, &pod_lines).into_iter().map(|dead| dead.message);
    let of_agents = snapshots.iter().filter_map(|snapshot| snapshot.properties.as_ref()?.dead_line.as_ref());
    report.all.extend(doctor::dead_lines(of_pools.chain(of_agents.map(ToString::to_string))));
}

pub(super) async fn check_formed_mark(
    session: &ClusterSession,
    settings: &ClusterSettings,
    snapshots: &[&Snapshot],
    report: &mut DoctorReport,
) {
    let Some(cluster) = settings.values().next() else { return };
    match state::with_stored_identity(&session.api, cluster.clone()).await {
        Ok(cluster) if cluster.is_formed() == Ok(true) || cluster.is_single_node() => {}
        Ok(cluster) => report.all.extend(doctor::check_unmarked_cluster(cluster.has_own_id, snapshots)),
        Err(error) => report.add_unchecked(format_args!("the stored state of the cluster: {}", error_chain(&error))),
    }
}

/// Runs those checks of `kubectl kraftlet check` that concern this cluster.
pub(super) async fn check_services(session: &ClusterSession, settings: &ClusterSettings, report: &mut DoctorReport) {
    let mut services = DoctorReport::default();
    match check::check_services(&session.api, settings.values().any(needs_signer), &mut services).await {
        Ok(()) => {}
        Err(error) if error.is_forbidden() => {
            report.add_unchecked("the webhook and the signer: no permission for kubectl kraftlet check");
        }
        Err(error) => report.add_unchecked(format_args!("the webhook and the signer: {}", error_chain(&error))),
    }
    report.check_count += services.check_count;
    report.unchecked.extend(services.unchecked);
    for finding in services.all {
        if finding.severity == DoctorSeverity::Unknown {
            report.add_unchecked(format_args!("{}: {}", finding.subject, finding.cause));
        } else {
            // Their own commands are for the namespace of the installation.
            report.all.push(finding.with_next(NextCommand::Check));
        }
    }
}

/// Adds what the signer has published about the cluster's CA to the findings about the nodes.
pub(super) fn check_ca(
    cluster: &str,
    published: Result<ConfigMapData, CommandError>,
    settings: &ClusterSettings,
    report: &mut DoctorReport,
) {
    if !settings.values().any(needs_signer) {
        return;
    }
    let status = match published {
        Ok(data) => PublishedCaStatus::read(&data, cluster),
        Err(error) => return report.add_unchecked(format_args!("the signer's CA: {}", error.message())),
    };
    let ca = CheckedObject::new(DoctorArea::Certificates, "CA");
    let mut findings = Vec::new();
    for condition in status.conditions {
        let message = condition.message.as_str();
        if report.all.iter().any(|known| known.cause.as_str().ends_with(message)) {
            continue;
        }
        findings.push(match condition.reason.known() {
            Some(reason @ (Reason::CaExpired | Reason::CaCertificateInvalid)) => {
                ca.critical(reason, message).with_next(NextCommand::Status)
            }
            Some(Reason::CaSetAside) => ca.warning(Reason::CaSetAside, message).with_next(NextCommand::Clients),
            Some(reason @ Reason::CaRotationUnfinished) => {
                // The nodes do not know the date.
                report.all.retain(|known| known.reason != reason);
                ca.warning(reason, message).with_next(NextCommand::RotateCa)
            }
            _ => ca.warning(condition.reason, message).with_next(NextCommand::Status),
        });
    }
    report.add_check(findings);
}

fn needs_signer(settings: &Cluster) -> bool {
    let mut used = settings.listeners.iter().filter_map(|listener| settings.certificate(listener));
    used.any(CertificateConfig::is_from_installed_signer)
}
