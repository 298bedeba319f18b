//! Whether the volumes of Kafka's container can keep each node's log directories, and bring it changed files.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::base::Reason;
use crate::base::reporting::quoted;
use crate::cluster::{Cluster, ConfiguredSource, Pool, Template};
use crate::inject::fixed_mounts::fixed_mounts;
use crate::kubernetes::{ACCEPT_ANNOTATION, annotation_lists, is_dns_name, list, object_name, text};
use crate::manifest::{InjectionRefusal, KafkaContainer};

/// The kubelet always mounts these read-only.
const READ_ONLY_SOURCES: [&str; 5] = ["configMap", "secret", "projected", "downwardAPI", "image"];

/// The kubelet and the Secrets Store CSI driver update these by replacing files, which a `subPath` does not follow.
const UPDATED_SOURCES: [&str; 4] = ["secret", "configMap", "projected", "csi"];

/// The first warning of each kind for each volume with a log directory. `set` is the StatefulSet of the pod.
pub(crate) fn warnings(set: &Value, kafka: &KafkaContainer<'_>, pool: &Pool, cluster: &Cluster) -> Vec<String> {
    let templates = &cluster.templates;
    let mut warnings = Vec::new();
    // By the name of the volume: a mount, and whether all pods have the same directory in it.
    let mut disks: BTreeMap<&str, (&Value, bool)> = BTreeMap::new();
    for log_dir in templates.log_dirs_of(pool.roles).iter().chain(&templates.metadata_log_dir) {
        let Some(mount) = mount_of(kafka, &log_dir.to_string()) else { continue };
        let (_, is_same_dir) = disks.entry(text(mount, "name").unwrap_or_default()).or_insert((mount, false));
        *is_same_dir |= !differs_between_pods(log_dir);
        // Only the log manager of a broker rejects other folders, and it does not read the metadata directory.
        if pool.roles.is_broker() && templates.log_dirs.contains(log_dir) {
            warnings.extend(root_warning(set, kafka, mount, log_dir));
        }
    }
    let has_several_pods = set.pointer("/spec/replicas").and_then(Value::as_u64).unwrap_or(1) > 1;
    for (name, (mount, is_same_dir)) in disks {
        let problem = match (claim_template(set, name), volume(kafka, name)) {
            _ if is_read_only(mount) => Some("is mounted with readOnly, so Kafka cannot write to it".to_owned()),
            (Some(_), Some(volume)) if names_other_claim(volume, name) => Some(
                "names a PVC that is not used, because an entry of volumeClaimTemplates has the same name".to_owned(),
            ),
            (Some(template), _) => claim_template_problem(template),
            (None, Some(volume)) => volume_problem(volume, has_several_pods && is_same_dir),
            (None, None) => {
                Some("is neither in volumes nor in volumeClaimTemplates, so no pod can be created".to_owned())
            }
        };
        warnings.extend(problem.map(|problem| format!("the volume {} with Kafka's logs {problem}", quoted(name))));
    }
    warnings
}

/// A warning for each file that the agent must follow, on a mount that keeps the content from the start of the pod.
pub(crate) fn fixed_file_warnings(kafka: &KafkaContainer<'_>, cluster: &Cluster) -> Vec<String> {
    let fixed = fixed_mounts(kafka);
    let mut warnings = Vec::new();
    for certificate in cluster.certificates.values() {
        let mut files = Vec::from_iter(certificate.crl_files.iter().chain(&certificate.trust_anchor_files).cloned());
        if let ConfiguredSource::Mounted(folder) = &certificate.source {
            files.push(Path::new(&folder.to_string()).join("tls.crt"));
        }
        for file in files.iter().filter(|file| fixed.iter().any(|mount| file.starts_with(mount))) {
            warnings.push(format!(
                "{} never changes in a running pod, because its mount has a subPath or is a copy; mount the whole \
                 Secret or ConfigMap as a folder",
                file.display()
            ));
        }
    }
    warnings
}

/// Refuses a `subPath` for `scramUsersFolder` that the `stored` StatefulSet lacks. That is null if there is none.
pub(crate) fn check_new_mounts(set: &Value, stored: &Value, cluster: &Cluster) -> Result<(), InjectionRefusal> {
    let reason = Reason::MountUnsupported;
    let template = set.pointer("/spec/template").unwrap_or(&Value::Null);
    let known = sub_path_problems(stored, cluster);
    match sub_path_problems(set, cluster).iter().find(|problem| !known.contains(problem)) {
        Some(problem) if !annotation_lists(template, ACCEPT_ANNOTATION, reason.name()) => {
            let accept =
                format!("To keep the mount, give the pod template the annotation {ACCEPT_ANNOTATION}: {reason}");
            Err(InjectionRefusal::new(reason, format!("{problem}. {accept}")))
        }
        Some(_) | None => Ok(()),
    }
}

/// Why the users of a Secret, or their changes, do not reach the agents.
pub(crate) fn users_folder_warnings(set: &Value, cluster: &Cluster) -> Vec<String> {
    let Some((kafka, folder)) = broker_with_users_folder(set, cluster) else { return Vec::new() };
    let mut warnings = sub_path_problems(set, cluster);
    let Some(mount) = mount_of(&kafka, &folder) else {
        warnings.push(format!("no volume is mounted at scramUsersFolder {folder}: mount the users' Secret there"));
        return warnings;
    };

    let volume = volume(&kafka, text(mount, "name").unwrap_or_default()).unwrap_or(&Value::Null);
    let projected = list(volume.get("projected"), "sources").iter().map(|source| source.pointer("/secret/name"));
    let names = projected.chain([volume.pointer("/secret/secretName")]).flatten().filter_map(Value::as_str);
    for name in names.filter(|name| !is_dns_name(name)).map(quoted) {
        warnings.push(format!(
            "scramUsersFolder: no Secret can have the name {name}: specify a Secret in the pods' namespace"
        ));
    }
    warnings
}

/// For the mount that contains the folder, and for those of single files in it.
fn sub_path_problems(set: &Value, cluster: &Cluster) -> Vec<String> {
    let Some((kafka, folder)) = broker_with_users_folder(set, cluster) else { return Vec::new() };
    let outer = mount_of(&kafka, &folder);
    let mut problems = Vec::new();
    for mount in kafka.list("volumeMounts") {
        let path = text(mount, "mountPath").unwrap_or_default();
        if (outer == Some(mount) || Path::new(path).starts_with(&folder)) && hides_changes(&kafka, mount) {
            problems.push(format!(
                "the mount at {} has a subPath or subPathExpr, so changed passwords and removed users do not reach \
                 Kafka: mount a whole volume at scramUsersFolder {folder}",
                quoted(path)
            ));
        }
    }
    problems
}

/// The agent gets no mount with a `subPathExpr`.
fn hides_changes(kafka: &KafkaContainer<'_>, mount: &Value) -> bool {
    let has = |key| text(mount, key).is_some_and(|value| !value.is_empty());
    let volume = volume(kafka, text(mount, "name").unwrap_or_default()).unwrap_or(&Value::Null);
    has("subPathExpr") || (has("subPath") && UPDATED_SOURCES.iter().any(|kind| volume.get(kind).is_some()))
}

/// Only the agents of brokers read the folder.
fn broker_with_users_folder<'a>(set: &'a Value, cluster: &Cluster) -> Option<(KafkaContainer<'a>, String)> {
    let folder = cluster.templates.scram_users_folder.as_ref()?.to_string();
    let kafka = KafkaContainer::find(set.pointer("/spec/template")?).ok()?;
    cluster.pool(object_name(set))?.roles.is_broker().then_some((kafka, folder))
}

/// The innermost mount that contains a path.
fn mount_of<'a>(kafka: &KafkaContainer<'a>, path: &str) -> Option<&'a Value> {
    let mounts = kafka.list("volumeMounts").iter().filter_map(|mount| Some((text(mount, "mountPath")?, mount)));
    let outer = mounts.filter(|(folder, _)| Path::new(path).starts_with(folder));
    outer.max_by_key(|(folder, _)| folder.len()).map(|(_, mount)| mount)
}

pub(crate) fn volume<'a>(kafka: &KafkaContainer<'a>, name: &str) -> Option<&'a Value> {
    list(kafka.patch.pod.get("spec"), "volumes").iter().find(|volume| text(volume, "name") == Some(name))
}

/// It takes precedence over a volume with the same name.
fn claim_template<'a>(set: &'a Value, name: &str) -> Option<&'a Value> {
    list(set.get("spec"), "volumeClaimTemplates").iter().find(|template| object_name(template) == name)
}

/// Many manifests repeat a claim template as a volume, with the template's name for the claim.
fn names_other_claim(volume: &Value, template: &str) -> bool {
    let claim = volume.pointer("/persistentVolumeClaim/claimName").and_then(Value::as_str);
    claim.is_some_and(|claim| !claim.starts_with(template))
}

fn root_warning(set: &Value, kafka: &KafkaContainer<'_>, mount: &Value, log_dir: &Template) -> Option<String> {
    let log_dir = log_dir.to_string();
    let name = text(mount, "name")?;
    let has_sub_path = text(mount, "subPath").is_some_and(|path| !path.is_empty());
    let is_root = Path::new(&log_dir) == Path::new(text(mount, "mountPath")?) && !has_sub_path;
    let is_folder = |volume: &Value| volume.get("emptyDir").or(volume.get("hostPath")).is_some();
    let is_file_system = claim_template(set, name).is_some() || !volume(kafka, name).is_some_and(is_folder);
    let problem = format!("the log directory {log_dir} is the root of the volume {}", quoted(name));
    let want = "for a new disk, use a folder inside the mount";
    (is_root && is_file_system).then(|| format!("{problem}, and init refuses it if it contains lost+found; {want}"))
}

fn claim_template_problem(template: &Value) -> Option<String> {
    let spec = template.get("spec")?;
    if text(spec, "volumeMode") == Some("Block") {
        return Some("has the volumeMode Block, so it cannot be mounted; set volumeMode: Filesystem".to_owned());
    }
    let is_read_only = list(Some(spec), "accessModes") == ["ReadOnlyMany"];
    is_read_only.then(|| "has the access mode ReadOnlyMany, so Kafka cannot write to it; use ReadWriteOnce".to_owned())
}

/// `is_shared` is whether several pods would use the same directory if they had the same volume.
fn volume_problem(volume: &Value, is_shared: bool) -> Option<String> {
    let (kind, source) = volume.as_object()?.iter().find(|(_, source)| source.is_object())?;
    let want = "use volumeClaimTemplates";
    match kind.as_str() {
        kind if READ_ONLY_SOURCES.contains(&kind) || is_read_only(source) => {
            Some(format!("is a read-only {kind} volume, so Kafka cannot write to it"))
        }
        "hostPath" => Some(format!(
            "is a hostPath: a pod that moves to another machine loses its data, and fsGroup does not make it \
             writable; {want}"
        )),
        "persistentVolumeClaim" | "nfs" if is_shared => Some(format!(
            "is a single {kind} that is shared by all pods, but each node needs its own directory; {want}"
        )),
        _ => None,
    }
}

fn is_read_only(mount_or_source: &Value) -> bool {
    mount_or_source.get("readOnly") == Some(&Value::Bool(true))
}

fn differs_between_pods(log_dir: &Template) -> bool {
    let text = log_dir.to_string();
    let expressions = text.split_once('{').map_or("", |(_, rest)| rest);
    ["pod", "ordinal", "nodeId"].iter().any(|variable| expressions.contains(variable))
}
