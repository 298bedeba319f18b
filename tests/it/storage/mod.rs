//! Observes, plans and formats log directories on a real disk.

mod crash;
mod golden;
mod lost_log;
mod machine;
mod refusals;

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kraftlet::base::{HasReason, disk};
use kraftlet::cluster::ProcessRoles;
use kraftlet::kafka::{
    DirectoryId, InitialVoter, KafkaVersion, MetaProperties, MetadataRecord, NodeId, QuorumInfo, ReplicaState,
    decode_checkpoint, feature_levels,
};
use kraftlet::storage::{
    ClusterFormation, DesiredStorage, InitialVoters, ObservedStorage, QuorumQueryResponse, StoragePlan, StorageRefusal,
    observe, plan_storage,
};

/// Directory ids that are all different, also between runs.
struct TestDirectoryIds(u8);

impl TestDirectoryIds {
    fn fresh(&mut self) -> DirectoryId {
        self.0 += 1;
        id(self.0)
    }
}

fn id(number: u8) -> DirectoryId {
    DirectoryId::from_random([number; 16]).unwrap()
}

fn node(id: i32) -> NodeId {
    NodeId::try_from(id).unwrap()
}

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_795_342_263)
}

fn records(version: &str) -> Vec<MetadataRecord> {
    let version: KafkaVersion = version.parse().unwrap();
    feature_levels(version.default_metadata_version())
}

/// Node 1, combined, in a static quorum, with the metadata log in the first of two log directories.
fn wanted(root: &Path, version: &str) -> DesiredStorage {
    DesiredStorage {
        node_id: node(1),
        cluster_id: "WoNHcZcVRoKp7mPTt0CfJQ".parse().unwrap(),
        roles: ProcessRoles::Combined,
        kafka_version: version.parse().unwrap(),
        image_release: None,
        bootstrap_records: records(version),
        log_dirs: vec![root.join("data-0"), root.join("data-1")],
        metadata_log_dir: root.join("data-0"),
        initial_voters: None,
        has_other_controllers: true,
        formation: ClusterFormation::NeverFormed,
    }
}

fn voter(node_id: i32, directory_id: u8) -> InitialVoter {
    InitialVoter {
        node_id: node(node_id),
        directory_id: id(directory_id).uuid(),
        listener_name: "CONTROLLER".to_owned(),
        host: format!("kafka-{node_id}.kafka"),
        port: 9093,
    }
}

/// Nodes 1 to 3, with directory ids 101 to 103.
fn voters() -> Option<InitialVoters> {
    Some(InitialVoters::Voters(vec![voter(1, 101), voter(2, 102), voter(3, 103)]))
}

fn standalone() -> Option<InitialVoters> {
    let (listener_name, host) = ("CONTROLLER".to_owned(), "kafka-1.kafka".to_owned());
    Some(InitialVoters::Standalone { listener_name, host, port: 9093 })
}

fn observe_disk(wanted: &DesiredStorage) -> ObservedStorage {
    observe(wanted.directories())
}

fn make_plan(
    wanted: &DesiredStorage,
    answers: &[QuorumQueryResponse],
    ids: &mut TestDirectoryIds,
) -> Result<StoragePlan, Vec<StorageRefusal>> {
    plan_storage(&observe_disk(wanted), wanted, answers, || ids.fresh(), now())
}

/// In memory if possible, because the tests call fsync thousands of times.
fn quick_tempdir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

/// Observes, plans and applies. Returns the plan.
fn format_disk(wanted: &DesiredStorage) -> StoragePlan {
    let plan = make_plan(wanted, &[], &mut TestDirectoryIds(0)).unwrap();
    disk::apply(&plan.steps).unwrap();
    plan
}

/// Reasons of the refusals, in order.
fn reasons(result: Result<StoragePlan, Vec<StorageRefusal>>) -> Vec<&'static str> {
    result.map_or_else(|refusals| refusals.iter().map(|one| one.reason().name()).collect(), |_| vec![])
}

fn write_file(path: impl AsRef<Path>, bytes: &[u8]) {
    write_file_with_mode(path, bytes, 0o644);
}

fn write_file_with_mode(path: impl AsRef<Path>, bytes: &[u8], mode: u32) {
    fs::create_dir_all(path.as_ref().parent().unwrap()).unwrap();
    let mut options = fs::OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(mode | 0o200).open(path).unwrap();
    file.write_all(bytes).unwrap();
    file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(mode)).unwrap();
}

/// Everything under a directory: path, mode, and the bytes of files.
fn tree(root: &Path) -> BTreeMap<PathBuf, (u32, Option<Vec<u8>>)> {
    let mut all = BTreeMap::new();
    let mut left = vec![root.to_owned()];
    while let Some(path) = left.pop() {
        let metadata = fs::symlink_metadata(&path).unwrap();
        let bytes = metadata.is_file().then(|| fs::read(&path).unwrap());
        if metadata.is_dir() {
            left.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
        all.insert(path.strip_prefix(root).unwrap().to_owned(), (metadata.mode() & 0o7777, bytes));
    }
    all
}

/// A tree as lines that are the same in each run: a random directory id is replaced by the name of its directory.
fn normalised_tree(root: &Path) -> Vec<String> {
    let tree = tree(root);
    let mut names = vec![];
    for (path, (_, bytes)) in &tree {
        if path.ends_with("meta.properties") {
            let meta = MetaProperties::decode(bytes.as_ref().unwrap()).unwrap();
            names.push((meta.directory_id.unwrap(), format!("<id of {}>", path.parent().unwrap().display())));
        }
    }
    let mut sentences = vec![];
    for (path, (mode, bytes)) in &tree {
        let content = match bytes {
            None => "directory".to_owned(),
            Some(bytes) if path.ends_with("meta.properties") => {
                String::from_utf8(bytes.clone()).unwrap().lines().skip(2).collect::<Vec<_>>().join(" ")
            }
            Some(bytes) => format!("{:?}", decode_checkpoint(bytes)),
        };
        let content = names.iter().fold(content, |content, (id, name)| {
            content.replace(&id.to_string(), name).replace(&format!("{id:?}"), name)
        });
        sentences.push(format!("{} {mode:04o} {content}", path.display()));
    }
    sentences
}

/// The response of leader 2 of three voters: the offsets and last fetches of voters 2 and 3, and its state of this
/// node.
fn leader_response(high_watermark: Option<i64>, others: &[(i32, i64, i64)]) -> QuorumQueryResponse {
    let state = |(node_id, log_end_offset, silent_ms): (i32, i64, i64)| ReplicaState {
        replica_id: node(node_id),
        directory_id: Some(id(100 + u8::try_from(node_id).unwrap()).uuid()),
        log_end_offset: Some(log_end_offset),
        last_fetch_timestamp_ms: Some(1_000_000 - silent_ms),
        last_caught_up_timestamp_ms: Some(1_000_000 - silent_ms),
    };
    let info = QuorumInfo {
        voter_hosts: Vec::new(),
        leader_id: Some(node(2)),
        leader_epoch: 7,
        high_watermark,
        voters: others.iter().copied().map(state).collect(),
        observers: vec![],
    };
    let mut first = info.clone();
    for voter in &mut first.voters {
        voter.last_fetch_timestamp_ms = voter.last_fetch_timestamp_ms.min(Some(1_000_000 - 2_000));
    }
    QuorumQueryResponse { node_id: node(2), result: Ok(info), first: Some(first) }
}
