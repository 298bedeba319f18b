//! Kills `kraftlet init` at every system call that changes the disk, and runs it again. The result must be the same as
//! that of one complete run.
//!
//! strace kills the process when it enters a system call for the n-th time. It counts each system call separately, so each
//! has its own series of runs. The state after a change is the same as before the next one, so all states are tested.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use kraftlet::kafka::MetaProperties;
use kraftlet::node::{ACCEPTED_SETTINGS_FILE, AcceptedSettings};
use kraftlet::{kafka, pki};
use kraftlet_e2e::cluster::files::walk;
use kraftlet_e2e::testbed::programs::target_folder;

/// The system calls that change files, grouped by effect. `fsync` makes no difference for a killed process. With `?`,
/// strace accepts a name that this processor does not have.
const CALLS: [&[&str]; 5] = [
    &["?mkdir", "mkdirat"],
    &["openat"],
    &["write"],
    &["?chmod", "fchmod", "fchmodat"],
    &["?rename", "?renameat", "renameat2"],
];

/// More calls than a run of init makes.
const MAX_CALLS: usize = 2_000;

/// The files of one node in a temporary folder: settings, CA, disks and run folder.
struct TestNodeFolder {
    folder: tempfile::TempDir,
}

impl TestNodeFolder {
    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// In `settings`, `@` stands for the folder.
    fn new(settings: &str) -> Self {
        let node = Self { folder: tempfile::tempdir().unwrap() };
        let folder = node.folder.path().display().to_string();
        fs::write(node.path("cluster.yaml"), settings.replace('@', &folder)).unwrap();
        fs::write(node.path("engine.jar"), b"PK\x03\x04 and so on").unwrap();
        node
    }

    /// Runs init, which strace kills at the system call with this name and number. Returns whether init has succeeded.
    fn init(&self, killed_at: Option<(&str, usize)>) -> bool {
        let binary = target_folder().join("debug/kraftlet");
        assert!(binary.exists(), "{} does not exist; want `cargo build` first", binary.display());
        let mut command = Command::new(if killed_at.is_some() { Path::new("strace") } else { &binary });
        if let Some((call, number)) = killed_at {
            command.args(["-f", "-qq", "-o", "/dev/null", "-e", &format!("trace={call}")]);
            command.args(["-e", &format!("inject={call}:signal=SIGKILL:when={number}")]).arg(&binary);
        }
        command.args(["init", "--settings"]).arg(self.path("cluster.yaml"));
        command.env("KRAFTLET_ENGINE_JAR", self.path("engine.jar")).env("POD_NAME", "kafka-0");
        // With cargo's search path, the dynamic linker tries to open many files that do not exist.
        command.env_remove("LD_LIBRARY_PATH");
        let output = command.output().expect("strace is not installed; e2e/test.sh --gate installs it");
        let succeeded = output.status.success();
        assert!(succeeded || killed_at.is_some(), "{}", String::from_utf8_lossy(&output.stderr));
        succeeded
    }

    /// The mode and the content of each file, without times and random values.
    fn content(&self) -> BTreeMap<PathBuf, (u32, Vec<u8>)> {
        let root = self.folder.path();
        let files = walk(&[self.path("node")]).unwrap().into_iter().map(|(path, metadata)| {
            let content = if metadata.is_dir() { Vec::new() } else { normalised_content(&path, root) };
            (path.strip_prefix(root).unwrap().to_owned(), (metadata.permissions().mode() & 0o7777, content))
        });
        files.collect()
    }
}

fn normalised_content(path: &Path, root: &Path) -> Vec<u8> {
    let bytes = fs::read(path).unwrap();
    let name = path.file_name().unwrap().to_str().unwrap();
    if name == "meta.properties" {
        let mut meta = MetaProperties::decode(&bytes).unwrap();
        assert!(meta.directory_id.take().is_some());
        format!("{meta:?}").into_bytes()
    } else if name.ends_with(".checkpoint") {
        format!("{:?}", kafka::decode_checkpoint(&bytes).unwrap()).into_bytes()
    } else if name.starts_with("keystore") {
        // The key is different in each run, but must always match its leaf.
        let (key, chain) = pki::read_keystore_pem(&bytes).unwrap();
        assert!(key.matches(&chain[0]));
        chain[0].subject().as_bytes().to_vec()
    } else if name == "kraftlet-disks.json" {
        // The time and the ids are different in each run, but the ids must always be those of the directories.
        let mut note: serde_json::Value = serde_json::from_slice(&bytes).unwrap();
        assert!(note["formattedAsNewAt"].take().is_string());
        for dir in note["logDirs"].as_array_mut().unwrap() {
            let meta = fs::read_to_string(Path::new(dir["path"].as_str().unwrap()).join("meta.properties")).unwrap();
            assert!(meta.contains(dir["directoryId"].take().as_str().unwrap()));
        }
        note.to_string().replace(&root.display().to_string(), "@").into_bytes()
    } else if name == ACCEPTED_SETTINGS_FILE {
        // Its hash is different in each folder, but must always match the properties beside it.
        let properties = fs::read(path.with_file_name("server.properties")).unwrap();
        let accepted = AcceptedSettings::decode(&bytes, &properties).unwrap();
        accepted.settings.replace(&root.display().to_string(), "@").into_bytes()
    } else {
        String::from_utf8(bytes).unwrap().replace(&root.display().to_string(), "@").into_bytes()
    }
}

fn settings(kafka_version: &str, quorum: &str) -> String {
    format!(
        "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: kafka\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
         kafkaVersion: {kafka_version}\n{quorum}pools:\n\
         - {{statefulSet: kafka, roles: [broker, controller], replicas: 1}}\n\
         host: kafka-0.localhost\nrunFolder: \"@/node/run\"\n\
         storage:\n  logDirs: [\"@/node/a\", \"@/node/b\"]\n  metadataLogDir: \"@/node/metadata\"\n\
         properties: {{all: {{some.password: secret}}}}\n\
         certificates: {{node: {{source: {{localCa: {{folder: \"@/ca\"}}}}}}}}\n"
    )
}

fn check(settings: &str) {
    let complete = TestNodeFolder::new(settings);
    complete.init(None);
    let want = complete.content();
    let completes = |call: &str, number: usize| {
        let node = TestNodeFolder::new(settings);
        // All runs use the same CA, so that the truststores are equal.
        fs::create_dir(node.path("ca")).unwrap();
        for name in ["ca/ca.key", "ca/ca.crt"] {
            fs::copy(complete.path(name), node.path(name)).unwrap();
        }
        let completed = node.init(Some((call, number)));
        node.init(None);
        assert_eq!(node.content(), want, "killed at {call} number {number}");
        completed
    };
    let kills_at =
        |call: &&str| (1..=MAX_CALLS).position(|number| completes(call, number)).expect("init never completes");
    let kills: [usize; 5] = CALLS.map(|group| group.iter().map(kills_at).sum());
    let is_enough = kills.iter().all(|count| *count >= 5) && kills.iter().sum::<usize>() >= 100;
    assert!(is_enough, "killed at {kills:?} calls of {CALLS:?}; want at least 5 in each group, and 100 in all");
}

#[test]
fn static_4_4_node_recovers_from_a_kill_at_every_call() {
    check(&settings("4.4.0", ""));
}

#[test]
fn dynamic_3_9_node_recovers_from_a_kill_at_every_call() {
    check(&settings(
        "3.9.2",
        "quorum: {type: dynamic, initialControllers: [{nodeId: 0, directoryId: JEXY6aqzQY-32P5TStzaFg}]}\n",
    ));
}
