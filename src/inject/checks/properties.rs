//! Properties that a pod takes from ConfigMaps or from its command, beside those of its settings and variables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::cluster;
use crate::cluster::{Cluster, INIT_WILL_REFUSE, Pool, PropertyLine, ServerProperties};
use crate::inject::checks::{config_map, volumes};
use crate::inject::variables::lines_of_env;
use crate::kubernetes::{list, text};
use crate::manifest::KafkaContainer;

/// Finds a ConfigMap of the pod's namespace by its name.
pub(crate) type ConfigMapLookup<'a> = &'a dyn Fn(&str) -> Option<&'a Value>;

/// The lines, or the findings that keep `init` from reading them.
type LinesResult = Result<Vec<PropertyLine>, Vec<String>>;

/// The API server shortens the warnings of a response if they have more than 4096 characters together.
const MAX_WARNINGS: usize = 10;

/// A warning for each `--override` of a key that kraftlet sets. The command may be a script for a shell.
pub(crate) fn override_warnings(kafka: &KafkaContainer<'_>) -> Vec<String> {
    let arguments = kafka.list("command").iter().chain(kafka.list("args")).filter_map(Value::as_str);
    let command = arguments.collect::<Vec<_>>().join(" ");
    let keys = command.split("--override").skip(1).filter_map(|rest| {
        let assignment = rest.trim_start_matches(|c: char| c.is_whitespace() || "=\\\"'".contains(c));
        Some(assignment.split_whitespace().next()?.split_once('=')?.0)
    });
    let warning = |problem| format!("container {}: --override in its command: {problem}", kafka.name);
    keys.filter_map(cluster::key_rejection).take(MAX_WARNINGS).map(warning).collect()
}

/// A warning for each file name, key and value that `init` will refuse in the ConfigMaps that Kafka's container
/// mounts at `propertiesFolder`, or names in `envFrom`.
pub(crate) fn config_map_warnings(
    kafka: &KafkaContainer<'_>,
    pool: &Pool,
    cluster: &Cluster,
    config_maps: ConfigMapLookup<'_>,
) -> Vec<String> {
    let mut problems = Vec::new();
    let mut lines = Vec::new();
    for result in [of_files(kafka, cluster, config_maps), of_env_from(kafka, cluster, config_maps)] {
        match result {
            Ok(more) => lines.extend(more),
            Err(findings) => problems.extend(findings),
        }
    }
    // The container's own variables take precedence. The plan has refused invalid ones.
    let variables = lines_of_env(kafka.list("env"), kafka.profile(), cluster);
    let mut in_use = ServerProperties::of_roles(lines, pool.roles).lines;
    in_use.retain(|line| variables.iter().all(|variable| variable.key != line.key));

    problems.extend(cluster::rejected_properties(&in_use, cluster.kafka_version, false));
    problems.iter().map(|problem| format!("{INIT_WILL_REFUSE}{problem}")).take(MAX_WARNINGS).collect()
}

/// The valid lines of a pod's files, of its `envFrom` and of its variables.
pub(crate) fn pod_lines(
    kafka: &KafkaContainer<'_>,
    cluster: &Cluster,
    config_maps: ConfigMapLookup<'_>,
) -> Vec<PropertyLine> {
    let variables = lines_of_env(kafka.list("env"), kafka.profile(), cluster);
    let mut from_maps = of_env_from(kafka, cluster, config_maps).unwrap_or_default();
    from_maps.retain(|line| variables.iter().all(|variable| variable.origin != line.origin));
    [of_files(kafka, cluster, config_maps).unwrap_or_default(), from_maps, variables].concat()
}

fn of_files(kafka: &KafkaContainer<'_>, cluster: &Cluster, config_maps: ConfigMapLookup<'_>) -> LinesResult {
    let folder = Path::new(&cluster.properties_folder);
    let mut files: BTreeMap<PathBuf, &str> = BTreeMap::new();
    for mount in kafka.list("volumeMounts") {
        let mount_path = Path::new(text(mount, "mountPath").unwrap_or_default());
        if !folder.starts_with(mount_path) && mount_path.parent() != Some(folder) {
            continue;
        }
        let volume = text(mount, "name").and_then(|name| volumes::volume(kafka, name));
        let sub_path = text(mount, "subPath").unwrap_or_default();
        for source in volume.into_iter().flat_map(config_map::sources_of) {
            let Some(config_map) = text(source, "name").and_then(config_maps) else { continue };
            for (name, content) in files_in(source, config_map) {
                let path = Path::new(name).strip_prefix(sub_path).map(|name| mount_path.join(name));
                let is_read = |path: &PathBuf| path.parent() == Some(folder) && !name.starts_with('.');
                files.extend(path.ok().filter(is_read).map(|path| (path, content)));
            }
        }
    }
    cluster::properties_from_files(files.iter().map(|(path, text)| (path.as_path(), text.as_bytes())))
}

/// The name and the text of each file that a volume with this source has.
fn files_in<'a>(source: &'a Value, config_map: &'a Value) -> Vec<(&'a str, &'a str)> {
    let items = list(Some(source), "items");
    if items.is_empty() {
        return data(config_map).collect();
    }
    let file = |item| Some((text(item, "path")?, text(config_map.get("data")?, text(item, "key")?)?));
    items.iter().filter_map(file).collect()
}

fn of_env_from(kafka: &KafkaContainer<'_>, cluster: &Cluster, config_maps: ConfigMapLookup<'_>) -> LinesResult {
    let mut environment = BTreeMap::new();
    for source in kafka.list("envFrom") {
        let config_map = source.pointer("/configMapRef/name").and_then(Value::as_str).and_then(config_maps);
        let prefix = text(source, "prefix").unwrap_or_default();
        let variables = config_map.into_iter().flat_map(data);
        environment.extend(variables.map(|(name, value)| (format!("{prefix}{name}"), value.to_owned())));
    }
    cluster::properties_from_variables(&environment, kafka.profile(), cluster)
}

fn data(config_map: &Value) -> impl Iterator<Item = (&str, &str)> {
    let entries = config_map.get("data").and_then(Value::as_object).into_iter().flatten();
    entries.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
}
