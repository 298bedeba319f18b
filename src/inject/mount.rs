//! The volumes of Kafka's container that the agent needs too: disks, mounted certificates, files with passwords.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::Path;
use std::ptr;

use serde_json::{Value, json};

use crate::base::reporting::quoted;
use crate::base::{HasReason, Reason};
use crate::cluster::{Cluster, ConfiguredSource, ImageProfile, Pool, QuorumVoters};
use crate::kubernetes::text;
use crate::manifest::{InjectionRefusal, KafkaContainer};

#[derive(Debug)]
pub(crate) struct AgentMounts {
    /// Kafka's disks. `init` writes to them, the sidecar only reads.
    disks: Vec<Value>,
    /// Except for this disk of a broker, on which it notes a changed retention.
    noted_disk: Option<Value>,
    files: Vec<Value>,
}

/// A path in the settings.
enum NeededPath {
    /// `advice` says what the path is, and what to mount there.
    Required {
        path: String,
        advice: &'static str,
    },
    Optional(String),
    /// The node starts even if the agent cannot use the mount.
    IfUsable(String),
}

impl NeededPath {
    fn required(path: impl Display, advice: &'static str) -> Self {
        Self::Required { path: path.to_string(), advice }
    }

    fn path(&self) -> &str {
        match self {
            Self::Required { path, .. } | Self::Optional(path) | Self::IfUsable(path) => path,
        }
    }
}

impl AgentMounts {
    /// The mounts of Kafka's container with the files and folders in the settings.
    pub(crate) fn of(kafka: &KafkaContainer<'_>, pool: &Pool, cluster: &Cluster) -> Result<Self, InjectionRefusal> {
        let mut mounts = Vec::new();
        add_mounts(&mut mounts, kafka, &log_dirs(pool, cluster))?;
        // A file may be on a disk, and a container cannot have two mounts of the same path.
        let disk_count = mounts.len();
        add_mounts(&mut mounts, kafka, &settings_files(cluster))?;
        let mut disks: Vec<Value> = mounts.into_iter().map(plain).collect();
        let files = disks.split_off(disk_count);

        let noted_folder = cluster.templates.metadata_folder().filter(|_| pool.roles.is_broker());
        let noted_path = noted_folder.map(|folder| NeededPath::Optional(folder.to_string()));
        let noted_disk = innermost_mounts(kafka, noted_path.as_slice()).pop().flatten().map(plain);
        Ok(Self { disks, noted_disk, files })
    }

    /// Checks for disks that are deleted with the pod: refused for a voter in a formed cluster, a warning for others.
    pub(crate) fn check_disks(
        &self,
        kafka: &mut KafkaContainer<'_>,
        pool: &Pool,
        cluster: &Cluster,
    ) -> Result<(), InjectionRefusal> {
        let is_formed_voter =
            cluster.is_formed() == Ok(true) && cluster.quorum == QuorumVoters::Static && pool.roles.is_controller();
        for volume in self.disks.iter().filter_map(|mount| text(mount, "name")) {
            let Some(kind) = kafka.ephemeral_volume_kind(volume) else { continue };
            let logs = format!("container {} keeps Kafka's logs on the volume {volume}", kafka.name);
            let message = format!("{logs}, an {kind}, so they are deleted with the pod");
            if is_formed_voter {
                kafka.refuse_unless_accepted(Reason::DiskEphemeral, message)?;
            } else {
                kafka.patch.warnings.push(message);
            }
        }
        Ok(())
    }

    pub(crate) fn for_init(&self) -> impl Iterator<Item = Value> {
        self.disks.iter().cloned().chain(self.files.iter().map(read_only))
    }

    pub(crate) fn for_sidecar(&self) -> impl Iterator<Item = Value> {
        let mounts = self.disks.iter().chain(&self.files);
        mounts.map(|mount| if self.noted_disk.as_ref() == Some(mount) { mount.clone() } else { read_only(mount) })
    }
}

/// Checks for a disk that is mounted above a `VOLUME` of the image. containerd mounts an empty folder there, unless the
/// container has a mount with exactly that path. Then `init` formats the disk, and Kafka does not see it.
///
/// CRI-O does not do this by default. So only the template of a new cluster is refused, and never a pod.
pub(crate) fn check_image_volumes(
    kafka: &mut KafkaContainer<'_>,
    pool: &Pool,
    cluster: &Cluster,
) -> Result<(), InjectionRefusal> {
    let volumes = kafka.known_profile().map_or(&[][..], ImageProfile::declared_volumes);
    let log_dirs = log_dirs(pool, cluster);
    let hidden = log_dirs.iter().zip(innermost_mounts(kafka, &log_dirs)).find_map(|(log_dir, mount)| {
        let disk = text(mount?, "mountPath")?;
        let hides =
            |volume: &&&str| Path::new(log_dir.path()).starts_with(volume) && !Path::new(disk).starts_with(volume);
        Some((disk, volumes.iter().find(hides)?))
    });
    let Some((disk, volume)) = hidden else { return Ok(()) };
    let problem = format!("the image's VOLUME {volume} hides the disk at {} from Kafka", quoted(disk));
    let want = format!("mount the disk at {volume}, with a subPath if it has data");
    let message = format!("container {}: with containerd, {problem}; {want}", kafka.name);

    let has_owner = kafka.patch.pod.pointer("/metadata/ownerReferences").is_some();
    if cluster.is_formed() == Ok(true) || has_owner {
        kafka.patch.warnings.push(message);
        return Ok(());
    }
    kafka.refuse_unless_accepted(Reason::DiskHiddenByImage, message)
}

/// Makes the mounts that contain another one as writable as they are in Kafka's container. The runtime creates the
/// inner mount point, and cannot start the container if the outer mount is read-only.
pub(crate) fn with_writable_outer_mounts(mut mounts: Vec<Value>, kafka: &KafkaContainer<'_>) -> Vec<Value> {
    let folder = |mount: &Value| with_slash(text(mount, "mountPath").unwrap_or_default());
    let folders: BTreeSet<String> = mounts.iter().map(folder).collect();
    let writable = kafka.list("volumeMounts").iter().filter(|mount| mount.get("readOnly") != Some(&Value::Bool(true)));
    let writable: BTreeSet<String> = writable.map(folder).collect();
    for mount in &mut mounts {
        let outer = folder(mount);
        // In a sorted list, everything in a mount comes directly after it.
        let next = folders.range::<String, _>(&outer..).nth(1);
        if next.is_some_and(|next| next.starts_with(&outer))
            && writable.contains(&outer)
            && let Some(fields) = mount.as_object_mut()
        {
            fields.remove("readOnly");
        }
    }
    mounts
}

fn log_dirs(pool: &Pool, cluster: &Cluster) -> Vec<NeededPath> {
    let what = "a log directory in the settings; mount a persistent volume there, or change storage.logDirs";
    let folders = cluster.templates.log_dirs_of(pool.roles).iter().chain(&cluster.templates.metadata_log_dir);
    let mut paths = Vec::from_iter(folders.map(|folder| NeededPath::required(folder, what)));

    // `init` inspects the other disks of a dedicated controller, if it has them.
    if !pool.roles.is_broker() {
        paths.extend(cluster.templates.log_dirs.iter().map(|folder| NeededPath::Optional(folder.to_string())));
    }
    paths
}

/// Refuses a properties file of an attached Kafka that the sidecar cannot read, because it is in no mount.
pub(crate) fn check_attached_file(kafka: &mut KafkaContainer<'_>, path: &str) -> Result<(), InjectionRefusal> {
    let what = "the file in kraftlet.dev/server-properties; put the file in a volume, so that the sidecar can read it";
    add_mounts(&mut Vec::new(), kafka, &[NeededPath::required(path, what)])
        .or_else(|refusal| kafka.refuse_unless_accepted(refusal.reason(), refusal.to_string()))
}

/// The files and folders in the settings that have to be mounted in Kafka's container.
fn settings_files(cluster: &Cluster) -> Vec<NeededPath> {
    let a_file = "a file in the settings; mount the volume that contains it";
    let mut files = Vec::new();
    for certificate in cluster.certificates.values() {
        if let ConfiguredSource::Mounted(folder) = &certificate.source {
            let what = "the folder of a certificate in the settings; mount the volume that contains it";
            files.push(NeededPath::required(folder, what));
        }
        let of_certificate = certificate.trust_anchor_files.iter().chain(&certificate.store_password_file);
        files.extend(of_certificate.map(|file| NeededPath::required(file.display(), a_file)));
        files.extend(certificate.crl_files.iter().map(|file| NeededPath::required(file.display(), a_file)));
    }
    let login = cluster.agent.sasl.iter().map(|login| &login.password_file);
    let users = cluster.scram_users.iter().map(|user| &user.password_file);
    files.extend(login.chain(users).map(|file| NeededPath::required(file, a_file)));
    files.push(NeededPath::Optional(cluster.properties_folder.clone()));
    // The setting may be stored before the template has the mount.
    files.extend(cluster.templates.scram_users_folder.iter().map(|folder| NeededPath::IfUsable(folder.to_string())));
    files
}

/// Adds the mounts of Kafka's container that contain these paths, each once.
fn add_mounts<'a>(
    mounts: &mut Vec<&'a Value>,
    kafka: &KafkaContainer<'a>,
    paths: &[NeededPath],
) -> Result<(), InjectionRefusal> {
    let mut added: BTreeSet<*const Value> = mounts.iter().map(|mount| ptr::from_ref(*mount)).collect();
    for (needed, mount) in paths.iter().zip(innermost_mounts(kafka, paths)) {
        let path = needed.path();
        let Some(mount) = mount else {
            let NeededPath::Required { advice, .. } = needed else { continue };
            let message = format!("container {} has no mount for {path}, {advice}", kafka.name);
            return Err(InjectionRefusal::new(Reason::MountMissing, message));
        };
        if mount.get("subPathExpr").is_some() {
            if matches!(needed, NeededPath::IfUsable(_)) {
                continue;
            }
            let problem = format!("the mount of {path} has a `subPathExpr`, which cannot be used in another container");
            return Err(InjectionRefusal::new(
                Reason::MountUnsupported,
                format!("container {}: {problem}", kafka.name),
            ));
        }
        if added.insert(ptr::from_ref(mount)) {
            mounts.push(mount);
        }
    }
    Ok(())
}

/// The innermost mount that contains each path. In a path with placeholders, the part before the first brace counts.
///
/// The settings may have some thousand files, and the container hundreds of mounts. To compare each with each would
/// block the webhook. In a sorted list, everything in a mount comes directly after it.
fn innermost_mounts<'a>(kafka: &KafkaContainer<'a>, paths: &[NeededPath]) -> Vec<Option<&'a Value>> {
    let mounts = kafka.list("volumeMounts").iter();
    let mounts = mounts.map(|mount| (with_slash(text(mount, "mountPath").unwrap_or_default()), Some(mount), 0));
    // A path with `..` may lead out of its mount, for example to a token that only the agent has.
    let files =
        paths.iter().map(NeededPath::path).enumerate().filter(|(_, path)| !path.split('/').any(|part| part == ".."));
    let files = files.map(|(index, path)| (with_slash(path.split('{').next().unwrap_or_default()), None, index));
    let mut sorted: Vec<(String, Option<&'a Value>, usize)> = mounts.chain(files).collect();
    // This sort keeps a mount before a file with the same path.
    sorted.sort_by(|(one, ..), (other, ..)| one.cmp(other));
    let mut innermost = vec![None; paths.len()];
    // The mounts that contain the current path, from the outermost to the innermost.
    let mut outer: Vec<(&str, &'a Value)> = Vec::new();
    for (path, mount, index) in &sorted {
        while outer.last().is_some_and(|(folder, _)| !path.starts_with(*folder)) {
            outer.pop();
        }
        if let Some(mount) = *mount {
            outer.push((path.as_str(), mount));
        } else if let Some(found) = innermost.get_mut(*index) {
            *found = outer.last().map(|(_, mount)| *mount);
        }
    }
    innermost
}

fn with_slash(path: &str) -> String {
    format!("{}/", path.strip_suffix('/').unwrap_or(path))
}

/// The same mount for a container that only reads.
#[expect(clippy::indexing_slicing, reason = "the indexed values are objects that are made here")]
pub(crate) fn read_only(mount: &Value) -> Value {
    let mut mount = plain(mount);
    mount["readOnly"] = json!(true);
    mount
}

/// The fields that every mount of the same path needs.
fn plain(mount: &Value) -> Value {
    let field = |key: &str| Some((key.to_owned(), mount.get(key)?.clone()));
    Value::Object(["name", "mountPath", "subPath"].into_iter().filter_map(field).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;
    use std::{iter, thread};

    use super::*;
    use crate::base::HasReason;
    use crate::cluster;

    const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
        clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
        pools: [{statefulSet: events, roles: [broker, controller], replicas: 3}]\n\
        certificates: {node: {source: {secret: {name: tls}}, trust: [FILE]}}\n";

    /// The mounts of `init` if the settings name `file` and Kafka's container has a volume at `folder`.
    fn mount_paths(folder: &str, file: &str) -> Result<Vec<String>, &'static str> {
        let cluster = cluster::parse_settings("f", SETTINGS.replace("FILE", file).as_bytes()).unwrap();
        let mounts = json!([{"name": "data", "mountPath": "/var/lib/kafka/data"}, {"name": "ca", "mountPath": folder}]);
        let pod = json!({"spec": {"containers": [{"name": "kafka", "volumeMounts": mounts}]}});
        let mounts = AgentMounts::of(&KafkaContainer::find(&pod).unwrap(), &cluster.pools[0], &cluster);
        let mounts = mounts.map_err(|refusal| refusal.reason().name())?;
        Ok(mounts.for_init().filter_map(|mount| text(&mount, "mountPath").map(str::to_owned)).collect())
    }

    #[test]
    fn each_mount_with_a_file_is_added_once() {
        let check = |folder: &str, file: &str, want: Result<&[&str], &'static str>| {
            let want = want.map(|paths| paths.iter().map(|path| (*path).to_owned()).collect::<Vec<_>>());
            assert_eq!(mount_paths(folder, file), want, "{file}");
        };
        check("/etc/ca/", "/etc/ca/ca.crt", Ok(&["/var/lib/kafka/data", "/etc/ca/"]));
        check("/etc/ca", "/var/lib/kafka/data/ca.crt", Ok(&["/var/lib/kafka/data"]));
        let inner = "/var/lib/kafka/data/ca";
        check(inner, "/var/lib/kafka/data/ca/ca.crt", Ok(&["/var/lib/kafka/data", inner]));
        check(inner, "/var/lib/kafka/data/ca-1.crt", Ok(&["/var/lib/kafka/data"]));
        check("/etc/ca/ca.crt", "/etc/ca/ca.crt", Ok(&["/var/lib/kafka/data", "/etc/ca/ca.crt"]));
        check("/etc/ca", "/etc/cas/ca.crt", Err("MountMissing"));
        check("/etc/ca", "/etc/ca/../../run/kraftlet/tls/node/keystore.pem", Err("MountMissing"));
        check(&"/".repeat(1_000_000), "/etc/ca/ca.crt", Err("MountMissing"));
    }

    #[test]
    fn files_are_not_compared_with_each_mount() {
        let files = (0..64).map(|number| format!("/{number}/ca.crt")).collect::<Vec<_>>().join(", ");
        let more: String = (1..64).map(|number| format!(", c{number}: {{trust: [{files}]}}")).collect();
        let settings = SETTINGS.replace("FILE]}", &format!("{files}]}}{more}"));
        let cluster = cluster::parse_settings("f", settings.as_bytes()).unwrap();
        let folders = iter::once(String::new()).chain((0..50_000).map(|number| number.to_string()));
        let mounts: Value = folders.map(|name| json!({"mountPath": format!("/{name}")})).collect();
        let pod = json!({"spec": {"containers": [{"name": "kafka", "volumeMounts": mounts}]}});
        let (sender, mount_count) = mpsc::channel();
        thread::spawn(move || {
            let mounts = AgentMounts::of(&KafkaContainer::find(&pod).unwrap(), &cluster.pools[0], &cluster).unwrap();
            sender.send(mounts.for_init().count())
        });
        // Two hundred million comparisons would take minutes.
        assert_eq!(mount_count.recv_timeout(Duration::from_secs(20)), Ok(65));
    }
}
