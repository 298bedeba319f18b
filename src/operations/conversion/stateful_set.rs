//! The changes to the pods of a StatefulSet, and what they lose.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};

use crate::cluster::ImageProfile;
use crate::kubernetes::{
    CLUSTER_ANNOTATION, CONTAINER_ANNOTATION, IMAGE_PROFILE_ANNOTATION, INJECT_ANNOTATION, list, text,
};
use crate::operations::adoption::REPLACED_FIELDS;
use crate::operations::conversion::changes::{Concern, ManifestChanges, new_object, set_field};
use crate::operations::conversion::disks::{PodDisks, path_of};
use crate::operations::conversion::file_objects::{CONFIG_MAP, MissingSource, SECRET, variable_source};
use crate::operations::conversion::former_pool::FormerPool;
use crate::operations::conversion::properties::is_replaced;
use crate::operations::conversion::statements::is_kafka_key;
use crate::operations::conversion::{script_steps, start_command};
use crate::workloads::KAFKA_CONTAINER;
use crate::{cluster, kafka};

/// The beginnings of the variables from which Bitnami's entry point makes logins and keystores.
const BITNAMI_LOGINS: [&str; 8] = [
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS",
    "KAFKA_TLS_",
];

const PROPERTIES_VOLUME: &str = "former-properties";

/// `storage` has the log directories of the settings, and `settings_name` is their ConfigMap.
pub(super) fn convert(
    changes: &mut ManifestChanges,
    pool: &FormerPool<'_>,
    storage: &PodDisks<'_>,
    settings_name: &str,
) {
    let mut container = pool.container.clone();
    let mut removed = Vec::new();
    for field in REPLACED_FIELDS {
        let former = container.as_object_mut().and_then(|fields| fields.remove(field));
        removed.extend(former.map(|_| field.to_owned()));
    }

    start_command::add(changes, pool, &mut container);
    remove_formatters(changes, pool);

    let variables = remove_variables(changes, pool, &mut container);
    if !variables.is_empty() {
        removed.push(format!("the variables {}", variables.join(", ")));
    }
    if !removed.is_empty() {
        changes.note(pool.set, format!("removed {}", removed.join(", ")));
    }

    let mut mounts = list(Some(pool.container), "volumeMounts").to_vec();
    replace_files(changes, pool, &mut mounts);
    mount_disks(changes, pool, storage, &mut mounts);
    set_field(&mut container, &["volumeMounts"], json!(mounts));

    let mut containers = list(pool.pod.get("spec"), "containers").to_vec();
    containers.splice(pool.container_index..=pool.container_index, [container]);
    changes.set(pool.set, &["spec", "template", "spec", "containers"], json!(containers));

    annotate(changes, pool, settings_name);
    warn_of_losses(changes, pool);
    if has_command(pool) {
        name_lost_steps(changes, pool);
    }
}

/// The properties of files and scripts that go into a Secret, or else those that go into the settings.
pub(super) fn carried_properties<'p>(pool: &'p FormerPool<'_>, is_secret: bool) -> BTreeMap<&'p str, &'p str> {
    let lines = pool.properties.carried.iter().filter_map(|line| Some((line, line.value.as_deref()?)));
    let needs_secret = |key: &str, value: &str| cluster::is_secret(key) && !value.contains("${");
    let wanted = lines.filter(|(line, value)| is_secret == (line.is_secret || needs_secret(&line.name, value)));
    wanted.map(|(line, value)| (line.name.as_str(), value)).collect()
}

/// Such a container would give the disks the former cluster id.
fn remove_formatters(changes: &mut ManifestChanges, pool: &FormerPool<'_>) {
    let mut kept = Vec::new();
    for (container, scripts) in list(pool.pod.get("spec"), "initContainers").iter().zip(&pool.config.init_scripts) {
        let name = text(container, "name").unwrap_or_default();
        let fate = if scripts.formats_storage {
            "is removed, because it formats the disks; if it has other steps, add them back"
        } else {
            kept.push(container);
            if script_steps::is_harmless(scripts) {
                continue;
            }
            "is kept; remove it if it formats the disks or uses a former listener"
        };
        changes.warn(Concern::Start, pool.set, format!("the init container {name} {fate}"));
    }
    changes.set(pool.set, &["spec", "template", "spec", "initContainers"], json!(kept));
}

/// Returns the names of the removed variables. An object in `envFrom` is copied, because the former pods read it.
fn remove_variables<'p>(
    changes: &mut ManifestChanges,
    pool: &'p FormerPool<'_>,
    container: &mut Value,
) -> Vec<&'p str> {
    let is_login = |name: &str| {
        pool.profile == ImageProfile::Bitnami && BITNAMI_LOGINS.iter().any(|start| name.starts_with(start))
    };
    let has_other_prefix = |name: &str| name.starts_with("KAFKA_CFG_") && pool.profile != ImageProfile::Bitnami;
    // The new Kafka would take a variable that only served a script for a property.
    let is_helper = |name: &str, key: &str| {
        let is_in_property =
            pool.properties.carried.iter().flat_map(|one| &one.value).any(|value| value.contains(name));
        pool.config.scripts.referenced.contains(name)
            && !is_in_property
            && (!is_kafka_key(key) || has_other_prefix(name))
    };
    let is_removed = |name: &str| {
        let is_obsolete =
            |key: String| is_replaced(&key) || is_helper(name, &key) || pool.properties.dead_variables.contains(name);
        cluster::variable_key(name, pool.profile).is_some_and(is_obsolete) || is_login(name)
    };
    let mut env = list(Some(pool.container), "env").to_vec();
    env.retain(|variable| !text(variable, "name").is_some_and(is_removed));

    let mut env_from = list(Some(pool.container), "envFrom").to_vec();
    for source in &mut env_from {
        let Some((kind, name)) = variable_source(source) else { continue };
        let Some(original) = pool.objects.find(kind, name) else { continue };
        let prefix = text(source, "prefix").unwrap_or_default();
        let copy_name = format!("{name}-kraftlet-env");
        let mut copy = new_object(kind, &copy_name, pool.set);
        let mut is_changed = false;
        for field in ["data", "stringData"] {
            let Some(Value::Object(mut entries)) = original.get(field).cloned() else { continue };
            let count = entries.len();
            entries.retain(|key, _| !is_removed(&format!("{prefix}{key}")));
            is_changed |= entries.len() < count;
            set_field(&mut copy, &[field], Value::Object(entries));
        }
        if is_changed {
            changes.note(original, format!("it is left unchanged, and the pods read its copy {copy_name}"));
            changes.add(copy);
            set_field(source, &[if kind == SECRET { "secretRef" } else { "configMapRef" }, "name"], json!(copy_name));
        }
    }

    let removed =
        Vec::from_iter(pool.config.scripts.variables.keys().map(String::as_str).filter(|name| is_removed(name)));
    let kept_text = json!(env).to_string();
    for name in removed.iter().filter(|name| kept_text.contains(&format!("$({name})"))) {
        changes.warn(
            Concern::Start,
            pool.set,
            format!("a variable refers to $({name}), which is removed; change the value that refers to it"),
        );
    }
    set_field(container, &["env"], json!(env));
    set_field(container, &["envFrom"], json!(env_from));
    removed
}

/// Removes the mounts of the former files with properties. The lines of a Secret go into a new Secret.
fn replace_files(changes: &mut ManifestChanges, pool: &FormerPool<'_>, mounts: &mut Vec<Value>) {
    let mounted = pool.objects.mounted_files(pool.pod, pool.container);
    for file in &pool.config.files {
        mounts.retain(|mount| {
            let folder = path_of(mount);
            let inside = Vec::from_iter(mounted.iter().map(|one| &one.path).filter(|path| path.starts_with(folder)));
            let has_only_file = inside == [file] && (folder == file || Some(folder) == file.parent());
            // An init container writes its copy of the file there.
            let is_copy = inside.is_empty() && folder.ends_with("server.properties");
            !has_only_file && !is_copy
        });
    }

    let mut origins = Vec::from_iter(pool.config.files.iter().map(|file| file.display().to_string()));
    origins.extend(has_command(pool).then(|| "its command".to_owned()));
    let origins = if origins.is_empty() { "its pods".to_owned() } else { origins.join(" and ") };
    if !pool.config.files.is_empty() || (has_command(pool) && !carried_properties(pool, false).is_empty()) {
        changes.note(pool.set, format!("the properties of {origins} are moved to the settings"));
    }
    let secret_lines = carried_properties(pool, true);
    if secret_lines.is_empty() {
        return;
    }
    let name = format!("{}-kraftlet-properties", pool.name());
    let text: String = secret_lines.iter().map(|(key, value)| kafka::render_property(key, value) + "\n").collect();
    let mut secret = new_object(SECRET, &name, pool.set);
    set_field(&mut secret, &["stringData", "all.properties"], json!(text));
    changes.add(secret);

    let mut volumes = list(pool.pod.get("spec"), "volumes").to_vec();
    volumes.push(json!({"name": PROPERTIES_VOLUME, "secret": {"secretName": name}}));
    changes.set(pool.set, &["spec", "template", "spec", "volumes"], json!(volumes));
    mounts
        .push(json!({"name": PROPERTIES_VOLUME, "mountPath": cluster::default_properties_folder(), "readOnly": true}));
    changes.note(pool.set, format!("the secret properties of {origins} are moved to the new Secret {name}"));
}

/// The settings have the same directories for all pools. A pool that lacks a disk at one of them mounts another one there.
fn mount_disks(changes: &mut ManifestChanges, pool: &FormerPool<'_>, storage: &PodDisks<'_>, mounts: &mut Vec<Value>) {
    let used = Vec::from_iter(storage.dirs().filter_map(|dir| pool.disks.disk_of(dir)));
    let mut unused = Vec::from_iter(pool.disks.dirs().filter_map(|dir| pool.disks.disk_of(dir)));
    let first = unused.first().copied();
    unused.retain(|disk| !used.contains(disk));
    unused.dedup();

    let lacking = storage.dirs().filter(|dir| pool.disks.disk_of(dir).is_none());
    let mut places = Vec::from_iter(lacking.filter_map(|dir| storage.disk_of(dir)).map(path_of));
    places.dedup();
    for (index, place) in places.iter().enumerate() {
        let Some(mut mount) = unused.get(index).copied().or(first).cloned() else { continue };
        // Two directories of Kafka must not be the same folder of one disk.
        if index >= unused.len() {
            set_field(&mut mount, &["subPath"], json!(format!("kraftlet-{index}")));
        }
        set_field(&mut mount, &["mountPath"], json!(place));
        let name = text(&mount, "name").unwrap_or_default();
        changes.note(pool.set, format!("its disk {name} is also mounted at {}", place.display()));
        mounts.push(mount);
    }

    for disk in unused.iter().skip(places.len()) {
        let (name, path) = (text(disk, "name").unwrap_or_default(), path_of(disk).display());
        let cause = "because all pools use the log directories and the metadata.log.dir of the first pool with brokers";
        changes.warn(Concern::Records, pool.set, format!("its disk {name} at {path} stays unused, {cause}"));
    }
    let is_uncertain = pool.properties.doubtful_critical.keys().any(|key| key.starts_with("log.dir"));
    if is_uncertain || pool.disks.log_dirs.first() != storage.log_dirs.first() {
        let risk = "so init may not notice if the disks have data";
        changes.warn(Concern::Records, pool.set, format!("its former log directory is not carried over, {risk}"));
    }
}

fn annotate(changes: &mut ManifestChanges, pool: &FormerPool<'_>, settings_name: &str) {
    let mut annotations = vec![(INJECT_ANNOTATION, "true".to_owned()), (CLUSTER_ANNOTATION, settings_name.to_owned())];
    let name = text(pool.container, "name").unwrap_or_default();
    if name != KAFKA_CONTAINER {
        annotations.push((CONTAINER_ANNOTATION, name.to_owned()));
    }
    if text(pool.container, "image").and_then(ImageProfile::of_image) != Some(pool.profile) {
        annotations.push((IMAGE_PROFILE_ANNOTATION, pool.profile.to_string()));
    }

    let added = Vec::from_iter(annotations.iter().map(|(key, value)| format!("{key}={value}")));
    changes.note(pool.set, format!("added the annotations {}", added.join(", ")));
    for (key, value) in annotations {
        changes.set(pool.set, &["spec", "template", "metadata", "annotations", key], json!(value));
    }
}

fn has_command(pool: &FormerPool<'_>) -> bool {
    ["command", "args"].iter().any(|field| pool.container.get(field).is_some())
}

fn name_lost_steps(changes: &mut ManifestChanges, pool: &FormerPool<'_>) {
    let scripts = &pool.config.scripts;
    let options = scripts.variables.values().filter(|one| one.name.ends_with("_OPTS"));
    let values = Vec::from_iter(pool.properties.applied().chain(options).filter_map(|one| one.value.as_deref()));
    let exports = script_steps::other_exports(scripts, |text| values.iter().any(|value| value.contains(text)));

    let lost = Vec::from_iter(script_steps::other_programs(scripts).into_iter().chain(exports)).join(", ");
    if lost.is_empty() {
        changes.note(pool.set, "kraftlet replaces its start script");
    } else {
        let message =
            format!("its start script is removed, and nothing replaces these programs, exports and files: {lost}");
        changes.warn(Concern::Start, pool.set, message);
    }
}

fn warn_of_losses(changes: &mut ManifestChanges, pool: &FormerPool<'_>) {
    let (config, properties) = (&pool.config, &pool.properties);
    let mut warn = |concern, message: String| changes.warn(concern, pool.set, message);
    if !properties.unread.is_empty() {
        let keys = properties.unread.join(", ");
        warn(Concern::Records, format!("not carried over from a script or template: {keys}; set them again"));
    }
    if !properties.doubtful.is_empty() {
        let keys = properties.doubtful.join(", ");
        warn(
            Concern::Records,
            format!("check {keys}: a script or file may have set different values in the former cluster"),
        );
    }
    for (key, values) in &properties.doubtful_critical {
        let doubt = "a script or file may have set a different value in the former cluster";
        warn(Concern::Records, format!("check {key}: {doubt}; the new cluster gets {values}"));
    }
    if !properties.dead_keys.is_empty() {
        let keys = Vec::from_iter(properties.dead_keys.iter().map(String::as_str)).join(", ");
        warn(
            Concern::Records,
            format!(
                "left out, because a property with a smaller unit overrides them or nodes with these roles do not \
                 read them: {keys}"
            ),
        );
    }
    for file in &config.guessed_files {
        let file = file.display();
        warn(
            Concern::Records,
            format!("the properties of {file} are applied, but Kafka may never have read that file"),
        );
    }
    for dir in properties.log_dirs.iter().flat_map(|list| list.split(',')).map(str::trim) {
        if pool.disks.disk_of(Path::new(dir)).is_none() {
            let problem = "is not on a persistent disk, or a volume declared by the image hides the disk";
            warn(Concern::Records, format!("its log directory {dir} {problem}; the new nodes do not use it"));
        }
    }
    for MissingSource { kind, name, paths } in pool.objects.missing_sources(pool.pod, pool.container) {
        if paths.is_empty() {
            warn(
                Concern::Start,
                format!(
                    "{kind} {name} is not in the file; init will refuse any of its variables that set ids or listeners"
                ),
            );
        } else if kind == CONFIG_MAP {
            warn(
                Concern::Records,
                format!("{kind} {name} is not in the file; unless you add it, any properties in it are lost"),
            );
        }
    }
    if config.scripts.variables.contains_key("KAFKA_JMX_PORT") && !config.scripts.variables.contains_key("JMX_PORT") {
        warn(Concern::Other, "Kafka's JMX port will be closed; to keep it open, set the variable JMX_PORT".to_owned());
    }

    let names = Vec::from_iter(config.listeners().into_keys());
    let listeners = if names.is_empty() { "listeners".to_owned() } else { format!("listeners ({})", names.join(", ")) };
    let keys = config.statements.iter().map(|one| one.property.name.as_str());
    let is_tls_option = |key: &&str| {
        key.starts_with("ssl.") && kafka::is_key_of_any_release(key) && cluster::key_rejection(key).is_none()
    };
    let options =
        String::from_iter(BTreeSet::from_iter(keys.filter(is_tls_option)).into_iter().flat_map(|key| [", ", key]));
    let super_users =
        if config.has("super.users") { "; super.users is also lost, so use the setting superUsers" } else { "" };
    let advice = "clients need a certificate and an entry in the setting clients.allow";
    warn(
        Concern::Clients,
        format!("its {listeners} are lost, with their SASL credentials{options} and keystores{super_users}; {advice}"),
    );
}
