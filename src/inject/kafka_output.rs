//! Where Kafka writes besides its disks: its log, the log of its garbage collector, and temporary files.
//!
//! The folders for these files belong to the image's user. With another user or a read-only root file system, the JVM
//! cannot open a log of the garbage collector that the user has turned on, and does not start.

use std::path::Path;

use serde_json::{Value, json};

use crate::cluster;
use crate::cluster::{ImageProfile, LEVEL_VARIABLES};
use crate::inject::pod_user::PodUser;
use crate::inject::volume_lists::EVICTABLE_VOLUMES;
use crate::inject::{server_options, volume_lists};
use crate::kubernetes::{has_named, list, text};
use crate::manifest::KafkaContainer;

pub(crate) const LOG_VOLUME: &str = "kraftlet-logs";
pub(crate) const TMP_VOLUME: &str = "kraftlet-tmp";

/// The folder of all log files (kafka-run-class.sh).
const LOG_DIR: &str = "LOG_DIR";

/// Gives Kafka writable folders and makes it log to the console, except for what the pod configures itself.
pub(crate) fn add(kafka: &mut KafkaContainer<'_>, user: PodUser, run_folder: &str, needs_allowed_urls: bool) {
    let mut volumes = Vec::new();
    let is_read_only = kafka.container.pointer("/securityContext/readOnlyRootFilesystem") == Some(&Value::Bool(true));
    // The libraries for zstd and snappy unpack their native code there when the first such batch arrives.
    if is_read_only && !is_mounted(kafka, "/tmp") {
        add_empty_dir(kafka, TMP_VOLUME, "/tmp");
        volumes.push(TMP_VOLUME);
    }
    volumes.extend(add_log(kafka, user, is_read_only));
    volume_lists::add(&mut kafka.patch, EVICTABLE_VOLUMES, &volumes);

    let profile = kafka.known_profile();
    let logs_to_console = profile.is_some_and(|profile| needs_console_log(kafka, profile));
    let has_console_log = server_options::add(kafka, run_folder, logs_to_console, needs_allowed_urls);
    let levels = LEVEL_VARIABLES.into_iter().find(|name| has_named(kafka.list("env"), name));
    if !has_console_log && let Some(variable) = levels {
        kafka.patch.warnings.push(format!(
            "container {}: {variable} has no effect, because Kafka uses a different log4j configuration; set the levels there",
            kafka.name
        ));
        let options = cluster::console_log_options(run_folder);
        kafka.patch.warnings.push(format!("or set KAFKA_LOG4J_OPTS to include {options}"));
    }

    if let Some(profile) = profile
        && logs_to_console
        && has_empty_config_folder(kafka, profile)
        && !kafka.list("envFrom").is_empty()
    {
        let problem = format!("the emptyDir at {} hides the log4j configuration", profile.config_folder());
        kafka
            .patch
            .warnings
            .push(format!("container {}: {problem}, so Kafka has no log; remove that mount", kafka.name));
    }
}

fn needs_console_log(kafka: &KafkaContainer<'_>, profile: ImageProfile) -> bool {
    if selects_log4j(kafka, profile) {
        return false;
    }
    let has_own_log = has_log_folder(kafka, profile) || is_mounted(kafka, profile.config_folder());
    !has_own_log || has_empty_config_folder(kafka, profile)
}

/// Such an `emptyDir` is for the image's entry point, which does not run. So only an init container could fill it.
fn has_empty_config_folder(kafka: &KafkaContainer<'_>, profile: ImageProfile) -> bool {
    let init_containers = list(kafka.patch.pod.get("spec"), "initContainers");
    let is_at_folder =
        |mount: &&Value| text(mount, "mountPath").map(Path::new) == Some(profile.config_folder().as_ref());
    let mount = kafka.list("volumeMounts").iter().find(is_at_folder);
    let Some(volume) = mount.and_then(|mount| text(mount, "name")) else { return false };

    let is_filled = init_containers.iter().any(|container| has_named(list(Some(container), "volumeMounts"), volume));
    kafka.ephemeral_volume_kind(volume).is_some() && !is_filled
}

/// Returns the name of the volume, if it adds one.
fn add_log(kafka: &mut KafkaContainer<'_>, user: PodUser, is_read_only: bool) -> Option<&'static str> {
    let profile = kafka.known_profile()?;
    let folder = profile.log_folder();
    if has_log_folder(kafka, profile) {
        return None;
    }
    // Admission does not see the names of these variables, and those of `env` would replace them.
    let may_have_own_variables = !kafka.list("envFrom").is_empty();
    let needs_volume = !may_have_own_variables || is_read_only || !user.is(profile.user_id());
    if needs_volume {
        add_empty_dir(kafka, LOG_VOLUME, folder);
        kafka.patch.push(&kafka.pointer, "env", json!({"name": LOG_DIR, "value": folder}));
    }
    needs_volume.then_some(LOG_VOLUME)
}

/// Whether [`add`] has added this mount to Kafka's container.
pub(crate) fn is_injected_mount(mount: &Value) -> bool {
    matches!(text(mount, "name"), Some(LOG_VOLUME | TMP_VOLUME))
}

/// Whether [`add`] has added this variable to Kafka's container.
pub(crate) fn is_injected_variable(kafka: &KafkaContainer<'_>, variable: &Value, run_folder: &str) -> bool {
    if text(variable, "name") == Some(LOG_DIR) {
        let mount = kafka.list("volumeMounts").iter().find(|mount| text(mount, "name") == Some(LOG_VOLUME));
        return mount.is_some_and(|mount| text(mount, "mountPath") == text(variable, "value"));
    }
    server_options::is_injected_variable(kafka, variable, run_folder)
}

fn has_log_folder(kafka: &KafkaContainer<'_>, profile: ImageProfile) -> bool {
    has_named(kafka.list("env"), LOG_DIR) || is_mounted(kafka, profile.log_folder())
}

/// Whether the container selects a configuration of log4j, or mounts one that Kafka may read.
fn selects_log4j(kafka: &KafkaContainer<'_>, profile: ImageProfile) -> bool {
    let variables = kafka.list("env");
    let values = variables.iter().filter_map(|variable| text(variable, "value"));
    let command = kafka.list("command").iter().chain(kafka.list("args")).filter_map(Value::as_str);
    let selects = |text: &str| ["log4j.configuration", "log4j2.configuration"].iter().any(|key| text.contains(key));
    let mut mount_paths = kafka.list("volumeMounts").iter().filter_map(|mount| text(mount, "mountPath"));
    // The entry point, which does not run, would copy these files, or render Confluent's template.
    let is_for_entry_point = |path: &str| {
        let is_copied = profile.mounted_config_folder().is_some_and(|folder| Path::new(path).starts_with(folder));
        is_copied || path.starts_with("/etc/confluent/docker/")
    };
    has_named(variables, "KAFKA_LOG4J_OPTS")
        || values.chain(command).any(selects)
        || mount_paths.any(|path| path.contains("log4j") && !is_for_entry_point(path))
}

fn is_mounted(kafka: &KafkaContainer<'_>, folder: &str) -> bool {
    let mut paths = kafka.list("volumeMounts").iter().filter_map(|mount| text(mount, "mountPath"));
    paths.any(|path| Path::new(folder).starts_with(path))
}

/// The volume has no size limit: the kubelet would evict the pod, and the files were not limited in the image either.
fn add_empty_dir(kafka: &mut KafkaContainer<'_>, volume: &str, folder: &str) {
    if !has_named(list(kafka.patch.pod.get("spec"), "volumes"), volume) {
        kafka.patch.push("/spec", "volumes", json!({"name": volume, "emptyDir": {}}));
    }
    kafka.patch.push(&kafka.pointer, "volumeMounts", json!({"name": volume, "mountPath": folder}));
}
