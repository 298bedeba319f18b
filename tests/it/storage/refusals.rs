//! Tests every refusal with its whole message, and that nothing is written.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use kraftlet::base::HasReason;
use kraftlet::cluster::ProcessRoles;
use kraftlet::kafka::{BatchKind, MetadataRecord, RecordBatch, encode_bootstrap_checkpoint, encode_first_snapshot};
use kraftlet::storage::{
    ClusterFormation, DesiredStorage, DirectoryAccess, DirectoryType, InitialVoters, LogDirOutcome, LogDirState,
    ObservedStorage, QuorumQueryError, QuorumQueryResponse, StorageRefusal, WriteAccess, needs_quorum_query,
    plan_storage,
};

use crate::storage::{
    TestDirectoryIds, format_disk, id, leader_response, make_plan, node, now, observe_disk, reasons, records,
    standalone, tree, voter, voters, wanted, write_file,
};

const SNAPSHOT: &str = "data-0/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint";

/// Prepares a disk and settings, and compares reasons and messages. `<root>` replaces the directory.
fn check(prepare: impl FnOnce(&Path, &mut DesiredStorage), want: &[(&str, &str)]) {
    check_of("4.3.1", prepare, want);
}

fn check_of(version: &str, prepare: impl FnOnce(&Path, &mut DesiredStorage), want: &[(&str, &str)]) {
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), version);
    prepare(root.path(), &mut wanted);
    let before = tree(root.path());
    compare(make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap_err(), root.path(), want);
    assert_eq!(tree(root.path()), before);
}

fn compare(refusals: Vec<StorageRefusal>, root: &Path, want: &[(&str, &str)]) {
    let mut got = vec![];
    for refusal in &refusals {
        let mut message = refusal.to_string();
        let mut source = std::error::Error::source(refusal);
        while let Some(error) = source {
            message = format!("{message}: {error}");
            source = error.source();
        }
        got.push((refusal.reason().to_string(), message.replace(root.to_str().unwrap(), "<root>")));
    }
    let want: Vec<_> = want.iter().map(|(reason, text)| (reason.to_string(), text.to_string())).collect();
    assert_eq!(got, want);
}

fn meta(root: &Path, dir: &str, text: &str) {
    write_file(root.join(dir).join("meta.properties"), text.as_bytes());
}

const MATCHING_META_PROPERTIES: &str = "version=1\ncluster.id=WoNHcZcVRoKp7mPTt0CfJQ\nnode.id=1\n";

#[test]
fn log_dir_with_another_identity_is_refused() {
    check(
        |root, _| meta(root, "data-1", "version=1\ncluster.id=WoNHcZcVRoKp7mPTt0CfJQ\nnode.id=2\n"),
        &[("LogDirNodeIdMismatch", "log directory <root>/data-1 belongs to node.id 2, expected 1")],
    );
    check(
        |root, _| meta(root, "data-0", "version=1\ncluster.id=other\nnode.id=7\n"),
        &[
            (
                "LogDirClusterIdMismatch",
                "log directory <root>/data-0 belongs to cluster.id other, expected WoNHcZcVRoKp7mPTt0CfJQ",
            ),
            ("LogDirNodeIdMismatch", "log directory <root>/data-0 belongs to node.id 7, expected 1"),
        ],
    );
    check(
        |root, _| meta(root, "data-1", &format!("{MATCHING_META_PROPERTIES}directory.id=AAAAAAAAAAAAAAAAAAAAAQ\n")),
        &[(
            "DirectoryIdReserved",
            "log directory <root>/data-1 has directory.id AAAAAAAAAAAAAAAAAAAAAQ, which Kafka reserves; restore the \
             previous directory.id from a backup, or replace the disk",
        )],
    );
    check(
        |root, wanted| {
            format_disk(wanted);
            fs::copy(root.join("data-0/meta.properties"), root.join("data-1/meta.properties")).unwrap();
        },
        &[(
            "DirectoryIdDuplicate",
            "log directories <root>/data-0 and <root>/data-1 have the same directory.id AQEBAQEBAQEBAQEBAQEBAQ, so one \
             of them is a copy; find out which, and remove it from storage.logDirs",
        )],
    );
}

#[test]
fn example_cluster_id_is_refused_only_for_a_new_cluster() {
    const EXAMPLE: &str = "MkU3OEVBNTcwNTJENDM2Qk";
    check(
        |_, wanted| wanted.cluster_id = EXAMPLE.parse().unwrap(),
        &[(
            "ClusterIdNotUnique",
            "neither `formed: true` in the settings nor a formatted log directory shows that the cluster exists, and a \
             new cluster cannot have this id: cluster id MkU3OEVBNTcwNTJENDM2Qk is the example from Confluent's \
             cp-all-in-one, so other clusters use it too: generate your own id",
        )],
    );
    for (id, note) in [(EXAMPLE, Some("ClusterIdNotUnique")), ("my cluster", None), ("-EXY6aqzQY", None)] {
        for (roles, cluster, on_disk, want) in [
            (ProcessRoles::Combined, ClusterFormation::NeverFormed, false, false),
            (ProcessRoles::Combined, ClusterFormation::NeverFormed, true, true),
            (ProcessRoles::Combined, ClusterFormation::Formed, true, true),
            (ProcessRoles::Broker, ClusterFormation::Formed, false, true),
            (ProcessRoles::Broker, ClusterFormation::NeverFormed, false, false),
        ] {
            let root = tempfile::tempdir().unwrap();
            let mut wanted = wanted(root.path(), "4.3.1");
            (wanted.cluster_id, wanted.roles) = (id.parse().unwrap(), roles);
            if on_disk {
                wanted.formation = ClusterFormation::FormedAndLossAccepted;
                format_disk(&wanted);
                write_file(root.path().join("data-0/__cluster_metadata-0/00000000000000000000.log"), b"x");
                write_file(root.path().join("data-0/__cluster_metadata-0/quorum-state"), b"{}");
            }
            wanted.formation = cluster;
            let case = format!("{id} {roles:?} {cluster:?} {on_disk}");
            match make_plan(&wanted, &[], &mut TestDirectoryIds(9)) {
                Ok(plan) => {
                    let notes: Vec<_> = plan.notes.iter().map(|note| note.reason.name()).collect();
                    assert_eq!((want, notes), (true, note.into_iter().collect()), "{case}");
                }
                Err(refusals) => assert!(!want && refusals.len() == 1, "{case}: {refusals:?}"),
            }
        }
    }
}

#[test]
fn broker_from_zookeeper_is_kept_only_after_its_migration() {
    let version_0 = "version=0\nbroker.id=1\ncluster.id=WoNHcZcVRoKp7mPTt0CfJQ\n";
    let not_migrated = "log directory <root>/data-1 is from a broker with ZooKeeper (meta.properties has version 0), \
                        and <root>/data-0 has no __cluster_metadata-0; migrate the broker to KRaft first";
    check(|root, _| meta(root, "data-1", version_0), &[("MetaPropertiesFromZooKeeper", not_migrated)]);

    let migrate = |root: &Path, wanted: &mut DesiredStorage, text: &str| {
        wanted.roles = ProcessRoles::Broker;
        meta(root, "data-0", version_0);
        meta(root, "data-1", text);
        write_file(root.join("data-0/__cluster_metadata-0/00000000000000000000.log"), b"records");
    };
    check(
        |root, wanted| migrate(root, wanted, &version_0.replace("broker.id=1", "broker.id=2")),
        &[("LogDirNodeIdMismatch", "log directory <root>/data-1 belongs to node.id 2, expected 1")],
    );
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.4.0");
    migrate(root.path(), &mut wanted, version_0);
    let plan = make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap();
    let outcomes: Vec<LogDirOutcome> = plan.directories.iter().map(|dir| dir.outcome).collect();
    assert_eq!(outcomes, [LogDirOutcome::Kept { directory_id: None }; 2]);
    assert!(plan.steps.is_empty());
}

#[test]
fn unreadable_meta_properties_is_refused() {
    for (text, reason, want) in [
        ("", "MetaPropertiesInvalid", "meta.properties has no version"),
        ("#\n#Sun Nov 22 10:31:03 UTC 2026\nnode.i", "MetaPropertiesInvalid", "meta.properties has no version"),
        ("version=1\nnode.id=1\n", "MetaPropertiesInvalid", "meta.properties has no cluster.id"),
        ("version=1\ncluster.id=a\n", "MetaPropertiesInvalid", "meta.properties has no node.id"),
        ("version=0\nbroker.id=1\n", "MetaPropertiesInvalid", "meta.properties has no cluster.id"),
        (
            "version=2\n",
            "MetaPropertiesFromNewerKafka",
            "meta.properties has version 2 (from a newer Kafka), expected version 1",
        ),
    ] {
        let want = format!("the identity of log directory <root>/data-1 is unknown: {want}");
        check(|root, _| meta(root, "data-1", text), &[(reason, &want)]);
    }
    let file = |path: &str, what: &str| format!("<root>/{path} {what}");
    check(
        |root, _| write_file(root.join("data-1/meta.properties"), &vec![b'#'; (1 << 20) + 1]),
        &[("StorageFileTooLarge", &file("data-1/meta.properties", "has 1048577 bytes, expected at most 1048576"))],
    );
    check(
        |root, _| {
            fs::create_dir(root.join("data-1")).unwrap();
            let mode = nix::sys::stat::Mode::S_IRWXU;
            nix::unistd::mkfifo(&root.join("data-1/meta.properties"), mode).unwrap();
        },
        &[("StorageFileNotRegular", &file("data-1/meta.properties", "is not a regular file"))],
    );
    check(
        |root, wanted| {
            format_disk(wanted);
            fs::rename(root.join("data-1/meta.properties"), root.join("elsewhere")).unwrap();
            symlink("../elsewhere", root.join("data-1/meta.properties")).unwrap();
        },
        &[(
            "StorageFileIsLink",
            &file(
                "data-1/meta.properties",
                "is a symbolic link to ../elsewhere; replace the link with the file itself",
            ),
        )],
    );
}

#[test]
fn log_dir_that_is_not_a_separate_directory_is_refused() {
    check(
        |root, _| write_file(root.join("data-1"), b""),
        &[(
            "LogDirNotADirectory",
            "log directory <root>/data-1: <root>/data-1 is a file, expected a directory; move the file away, or \
             correct the path in the settings",
        )],
    );
    check(
        |root, wanted| {
            write_file(root.join("data-1"), b"");
            wanted.log_dirs[1] = root.join("data-1/kafka");
        },
        &[(
            "LogDirNotADirectory",
            "log directory <root>/data-1/kafka: <root>/data-1 is a file, expected a directory; move the file away, or \
             correct the path in the settings",
        )],
    );
    check(
        |root, _| symlink("not-mounted", root.join("data-1")).unwrap(),
        &[("LogDirLinkBroken", "log directory <root>/data-1 is a symbolic link to not-mounted, which does not exist")],
    );
    check(
        |root, _| {
            fs::create_dir(root.join("data-0")).unwrap();
            symlink("data-0", root.join("data-1")).unwrap();
        },
        &[(
            "LogDirDuplicate",
            "log directories <root>/data-0 and <root>/data-1 are the same directory; Kafka compares paths as \
             text and would use it twice",
        )],
    );
    // Two spellings of a path. Kafka takes them as different, Rust as equal.
    check(
        |root, wanted| wanted.metadata_log_dir = root.join("data-1/"),
        &[(
            "LogDirDuplicate",
            "log directories <root>/data-1/ and <root>/data-1 are the same directory; Kafka compares paths as \
             text and would use it twice",
        )],
    );
    check(
        |root, wanted| wanted.log_dirs[1] = root.join("data-0/more"),
        &[(
            "LogDirNested",
            "log directory <root>/data-0/more is inside log directory <root>/data-0, which may contain only partition \
             directories; move the inner directory elsewhere, and correct the settings",
        )],
    );
}

#[test]
fn foreign_entries_are_refused_for_brokers_only() {
    let volume_root = |root: &Path| fs::create_dir_all(root.join("data-1/lost+found")).unwrap();
    check(
        |root, _| volume_root(root),
        &[(
            "LogDirIsVolumeRoot",
            "log directory <root>/data-1 holds lost+found, so it is the root of a file system, but a broker allows \
             only partition directories there; for a new cluster, use a subdirectory such as <root>/data-1/kafka; for \
             a cluster with data, add an init container that runs rmdir on lost+found",
        )],
    );
    // It is found after any number of other entries.
    check(
        |root, _| {
            volume_root(root);
            for name in ["a", "b", "c", "d", "e", "f"] {
                fs::create_dir(root.join("data-1").join(name)).unwrap();
            }
        },
        &[
            (
                "LogDirIsVolumeRoot",
                "log directory <root>/data-1 holds lost+found, so it is the root of a file system, but a broker allows \
                 only partition directories there; for a new cluster, use a subdirectory such as <root>/data-1/kafka; \
                 for a cluster with data, add an init container that runs rmdir on lost+found",
            ),
            (
                "LogDirContentUnexpected",
                "log directory <root>/data-1 holds a, b, c, d, e and 1 more, but a broker allows only partition \
                 directories (<topic>-<n>) there; move the other folders elsewhere",
            ),
        ],
    );
    check(
        |root, _| {
            fs::create_dir_all(root.join("data-0/metadata")).unwrap();
            fs::create_dir_all(root.join("data-0/remote-log-index-cache")).unwrap();
            write_file(root.join("data-0/a-file-is-no-obstacle"), b"");
        },
        &[(
            "LogDirContentUnexpected",
            "log directory <root>/data-0 holds metadata, but a broker allows only partition directories (<topic>-<n>) \
             there; move the other folders elsewhere",
        )],
    );
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.3.1");
    wanted.roles = ProcessRoles::Controller;
    volume_root(root.path());
    assert_eq!(format_disk(&wanted).directories.len(), 2);
}

#[test]
fn data_without_meta_properties_is_refused() {
    check(
        |root, _| fs::create_dir_all(root.join("data-1/orders-0")).unwrap(),
        &[(
            "MetaPropertiesMissing",
            "log directory <root>/data-1 has topic partitions (orders-0) but no meta.properties; restore that \
             file, do not format the disk",
        )],
    );
    check(
        |root, _| write_file(root.join("data-0/__cluster_metadata-0/quorum-state"), b"{}"),
        &[(
            "MetaPropertiesMissing",
            "log directory <root>/data-0 has a metadata log (quorum-state) but no meta.properties; restore that \
             file, do not format the disk",
        )],
    );
    check(
        |root, wanted| {
            format_disk(wanted);
            write_file(root.join("data-1/__cluster_metadata-0/00000000000000000000.log"), b"x");
        },
        &[(
            "MetadataLogMisplaced",
            "log directory <root>/data-1 holds the metadata log __cluster_metadata-0, but storage.metadataLogDir \
             is <root>/data-0; correct the setting",
        )],
    );
}

#[test]
fn unusable_checkpoints_are_refused() {
    check(
        |root, wanted| {
            format_disk(wanted);
            let path = root.join("data-0/bootstrap.checkpoint");
            let bytes = fs::read(&path).unwrap();
            write_file(path, &bytes[..bytes.len() - 1]);
        },
        &[(
            "CheckpointTruncated",
            "<root>/data-0/bootstrap.checkpoint cannot be used: the checkpoint is cut off at byte 410: it does not \
             end in a snapshot footer",
        )],
    );
    check(
        |root, wanted| {
            format_disk(wanted);
            fs::rename(root.join("data-0/bootstrap.checkpoint"), root.join("away")).unwrap();
        },
        &[(
            "BootstrapRecordsMissing",
            "<root>/data-0 is formatted, but has neither metadata records nor bootstrap.checkpoint",
        )],
    );
    check(
        |root, wanted| {
            format_disk(wanted);
            write_file(root.join(SNAPSHOT), &encode_first_snapshot(Some(0), None, &records("4.3.1"), 0));
        },
        &[(
            "LogDirFromNewerKafka",
            "<root>/data-0 was formatted by Kafka 4.4 or newer, whose layout Kafka 4.3.1 cannot read; use Kafka 4.4 or \
             newer",
        )],
    );
    check(
        |root, wanted| {
            format_disk(wanted);
            symlink("/etc/passwd", root.join("data-0/__cluster_metadata-0")).unwrap();
        },
        &[(
            "StorageFileIsLink",
            "<root>/data-0/__cluster_metadata-0 is a symbolic link to /etc/passwd; replace the link with the file \
             itself",
        )],
    );
    check(
        |root, _| {
            symlink("/etc/passwd", {
                fs::create_dir(root.join("data-0")).unwrap();
                root.join("data-0/meta.properties.tmp")
            })
            .unwrap()
        },
        &[(
            "TemporaryFileBlocked",
            "<root>/data-0/meta.properties.tmp is a symbolic link; remove it, because kraftlet needs this path for a \
             temporary file",
        )],
    );
}

#[test]
fn kafka_4_4_reads_both_layouts() {
    for version in ["4.3.1", "4.4.0"] {
        let root = tempfile::tempdir().unwrap();
        let mut wanted = wanted(root.path(), version);
        format_disk(&wanted);
        wanted.kafka_version = "4.4.0".parse().unwrap();
        assert!(make_plan(&wanted, &[], &mut TestDirectoryIds(9)).unwrap().steps.is_empty(), "{version}");
    }
    // A bootstrap.checkpoint beside a 4.4 layout does not make it readable for 4.3.
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.4.0");
    wanted.bootstrap_records = records("4.3.1");
    format_disk(&wanted);
    write_file(
        root.path().join("data-0/bootstrap.checkpoint"),
        &encode_bootstrap_checkpoint(&wanted.bootstrap_records, 0),
    );
    wanted.kafka_version = "4.3.1".parse().unwrap();
    assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(9))), ["LogDirFromNewerKafka"]);
}

#[test]
fn metadata_version_too_new_for_the_release_is_refused() {
    check(
        |root, wanted| {
            format_disk(wanted);
            write_file(root.join(SNAPSHOT), &encode_first_snapshot(Some(0), None, &records("4.4.0"), 0));
        },
        &[(
            "MetadataVersionTooNew",
            "log directory <root>/data-0 has metadata.version 4.4-IV2, but Kafka 4.3.1 reads 4.3-IV0 at most; set \
             `kafkaVersion` and the image back to the newer release",
        )],
    );
    const FIRST: &str = "00000000000000000000.log";
    const SECOND: &str = "00000000000000000600.log";
    let snapshot = |version| encode_first_snapshot(None, None, &records(version), 0);
    let batch = |base_offset, version| {
        let records = records(version).iter().map(MetadataRecord::encode).collect();
        RecordBatch { base_offset, kind: BatchKind::Data, timestamp_ms: 0, records }.encode()
    };
    // The newest snapshot ends at offset 500.
    for (snapshot, segments, want) in [
        (snapshot("4.4.0"), vec![(FIRST, batch(4, "4.3.1"))], true),
        (snapshot("4.3.1"), vec![(FIRST, [batch(4, "4.1.2"), batch(500, "4.4.0"), b"half".to_vec()].concat())], true),
        (snapshot("4.3.1"), vec![(FIRST, batch(4, "4.3.1")), (SECOND, batch(600, "4.4.0"))], true),
        (snapshot("4.3.1"), vec![(FIRST, batch(4, "4.4.0")), (SECOND, batch(600, "4.3.1"))], false),
        // The version was lowered again.
        (snapshot("4.4.0"), vec![(FIRST, [batch(500, "4.4.0"), batch(510, "4.3.1")].concat())], false),
        (b"damaged".to_vec(), vec![(FIRST, b"damaged".to_vec())], false),
    ] {
        let root = tempfile::tempdir().unwrap();
        let wanted = wanted(root.path(), "4.3.1");
        format_disk(&wanted);
        let partition = root.path().join("data-0/__cluster_metadata-0");
        write_file(partition.join("00000000000000000500-0000000003.checkpoint"), &snapshot);
        for (name, bytes) in &segments {
            write_file(partition.join(name), bytes);
        }
        let reasons = reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(9)));
        assert_eq!(reasons == ["MetadataVersionTooNew"], want, "{reasons:?} {segments:?}");
        assert!(want || reasons.is_empty(), "{reasons:?}");
    }
}

#[test]
fn initial_voters_must_match_the_settings_until_first_start() {
    let other = Some(InitialVoters::Voters(vec![voter(1, 111), voter(2, 102), voter(3, 103)]));
    let id_of = |number| id(number).to_string();
    let list = |own| format!("1@{},2@{},3@{}", id_of(own), id_of(102), id_of(103));
    let differs = format!(
        "log directory <root>/data-0 has directory.id {}, expected {}, the id of initial voter 1 in the settings",
        id_of(111),
        id_of(101)
    );
    let voters_differ =
        format!("<root>/{SNAPSHOT} contains the voters {}, expected {} as in the settings", list(111), list(101));
    check(
        |_, wanted| {
            wanted.initial_voters = other.clone();
            format_disk(wanted);
            wanted.initial_voters = voters();
        },
        &[("VoterDirectoryIdMismatch", &differs), ("InitialVotersMismatch", &voters_differ)],
    );
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.3.1");
    wanted.initial_voters = other;
    format_disk(&wanted);
    write_file(root.path().join("data-0/__cluster_metadata-0/00000000000000000000.log"), b"x");
    wanted.initial_voters = voters();
    // After the first start, the log has the voters. There is a note about that, and one about the missing quorum
    // state.
    let notes = make_plan(&wanted, &[], &mut TestDirectoryIds(9)).unwrap().notes;
    let notes: Vec<_> = notes.iter().map(|note| note.reason.name()).collect();
    assert_eq!(notes, ["QuorumStateFileMissing", "VoterDirectoryIdMismatch"]);
}

/// The observation of two empty directories, with changes to the second one.
fn refusals_with_access(
    change: impl Fn(&mut ObservedStorage, fn(&mut ObservedStorage) -> &mut DirectoryAccess),
) -> (tempfile::TempDir, Vec<StorageRefusal>) {
    let root = tempfile::tempdir().unwrap();
    let wanted = wanted(root.path(), "4.3.1");
    fs::create_dir(root.path().join("data-0")).unwrap();
    fs::create_dir(root.path().join("data-1")).unwrap();
    let mut found = observe_disk(&wanted);
    change(&mut found, |found| match &mut found.dirs[1].state {
        LogDirState::Present(contents) => &mut contents.access,
        other => panic!("{other:?}"),
    });
    let refusals = plan_storage(&found, &wanted, &[], || TestDirectoryIds(0).fresh(), now()).unwrap_err();
    (root, refusals)
}

#[test]
fn unwritable_log_dir_is_refused_with_owner_and_mode() {
    let (root, refusals) = refusals_with_access(|found, access| access(found).write = WriteAccess::ReadOnly);
    let want = "log directory <root>/data-1 is not formatted and <root>/data-1 is on a read-only file system";
    compare(refusals, root.path(), &[("DiskReadOnly", want)]);
    let (root, refusals) = refusals_with_access(|found, access| {
        (found.process.uid, found.process.gid) = (1000, 1001);
        let access = access(found);
        (access.write, access.uid, access.gid, access.mode) = (WriteAccess::Denied, 0, 0, 0o755);
    });
    let want = "log directory <root>/data-1 is not formatted and <root>/data-1 belongs to 0:0 with mode 0755; make it \
                writable for this process, which runs as 1000:1001";
    compare(refusals, root.path(), &[("LogDirNotWritable", want)]);
    let (root, refusals) = refusals_with_access(|found, access| {
        access(found).free_bytes = 8191;
        access(found).device += 1;
        access(found).free_files = Some(1);
    });
    assert!(refusals.iter().all(StorageRefusal::is_retryable));
    let no_room = "log directory <root>/data-1 is not formatted and its file system has";
    compare(
        refusals,
        root.path(),
        &[
            ("DiskFull", &format!("{no_room} 8191 bytes free, expected at least 8192")),
            ("DiskFull", &format!("{no_room} 1 files free, expected at least 2")),
        ],
    );
}

#[test]
fn root_is_refused_if_kafka_runs_as_another_user() {
    let root = tempfile::tempdir().unwrap();
    let wanted = wanted(root.path(), "4.3.1");
    let mut found = observe_disk(&wanted);
    found.process.uid = 0;
    for dir in &mut found.dirs {
        if let LogDirState::Missing { access, .. } = &mut dir.state {
            access.uid = if dir.path.ends_with("data-1") { 1000 } else { 0 };
        }
    }
    let refusals = plan_storage(&found, &wanted, &[], || TestDirectoryIds(0).fresh(), now()).unwrap_err();
    let want = "log directory <root>/data-1 is not formatted and <root> belongs to uid 1000, but this process is \
                root, and Kafka could not use what root writes there; run this process as uid 1000";
    compare(refusals, root.path(), &[("LogDirOwnerMismatch", want)]);
}

#[test]
fn failing_disk_is_skipped_unless_it_has_the_metadata_log() {
    let root = tempfile::tempdir().unwrap();
    let wanted = wanted(root.path(), "4.3.1");
    format_disk(&wanted);
    let error = "Input/output error (os error 5)".to_owned();
    let broken = |index: usize| {
        let mut found = observe_disk(&wanted);
        found.dirs[index].state = LogDirState::Failing(error.clone());
        plan_storage(&found, &wanted, &[], || TestDirectoryIds(0).fresh(), now())
    };
    let plan = broken(1).unwrap();
    assert!(plan.steps.is_empty());
    assert_eq!(plan.directories[1].outcome, LogDirOutcome::Skipped);
    let note = plan.notes[0].to_string().replace(root.path().to_str().unwrap(), "<root>");
    let want =
        "log directory <root>/data-1 is skipped, and Kafka continues without it: Input/output error (os error 5)";
    assert_eq!((note.as_str(), plan.notes[0].reason.name()), (want, "LogDirFailing"));
    assert_eq!(reasons(broken(0)), ["LogDirUnreadable"]);
}

#[test]
fn all_refusals_are_reported_together() {
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.3.1");
    wanted.formation = ClusterFormation::Formed;
    meta(root.path(), "data-1", "version=1\ncluster.id=other\nnode.id=2\n");
    let refusals = make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap_err();
    let all: Vec<_> = refusals.iter().map(|one| one.reason().name()).collect();
    assert_eq!(all, ["LogDirClusterIdMismatch", "LogDirNodeIdMismatch", "EmptyDiskLeaderMissing"]);
    let is_retryable: Vec<_> = refusals.iter().map(StorageRefusal::is_retryable).collect();
    assert_eq!(is_retryable, [false, false, true]);
}

/// Whether the quorum must be queried, the reasons, and the outcome for the metadata log directory.
fn plan_for_empty_disk(
    wanted: &DesiredStorage,
    answers: &[QuorumQueryResponse],
) -> (bool, Vec<&'static str>, Option<DirectoryType>) {
    let needs_query = needs_quorum_query(&observe_disk(wanted), wanted);
    match make_plan(wanted, answers, &mut TestDirectoryIds(0)) {
        Err(refusals) => (needs_query, refusals.iter().map(|one| one.reason().name()).collect(), None),
        Ok(plan) => match plan.directories[0].outcome {
            LogDirOutcome::ToFormat { directory_type: kind, .. } => {
                (needs_query, plan.notes.iter().map(|note| note.reason.name()).collect(), Some(kind))
            }
            LogDirOutcome::Kept { .. } | LogDirOutcome::Skipped => (needs_query, vec![], None),
        },
    }
}

#[test]
fn empty_metadata_disk_is_formatted_only_without_data_loss() {
    let silent = || {
        vec![QuorumQueryResponse {
            node_id: node(2),
            result: Err(QuorumQueryError::NotRunning("connection refused".to_owned())),
            first: None,
        }]
    };
    let healthy = || vec![leader_response(Some(100), &[(1, 90, 9_000), (2, 101, 0), (3, 100, 400)])];
    let behind = || vec![leader_response(Some(100), &[(1, 100, 9_000), (2, 101, 0), (3, 99, 400)])];
    let unknown = || Some(InitialVoters::Unknown);
    use ClusterFormation::*;
    for (roles, initial_voters, cluster, answers, want) in [
        (ProcessRoles::Combined, None, NeverFormed, vec![], (true, vec![], Some(DirectoryType::Metadata))),
        (ProcessRoles::Combined, None, NeverFormed, silent(), (true, vec![], Some(DirectoryType::Metadata))),
        // The settings are outdated. The response of a leader takes precedence.
        (ProcessRoles::Combined, None, NeverFormed, behind(), (true, vec!["EmptyDiskVotersBehind"], None)),
        (ProcessRoles::Combined, None, Formed, silent(), (true, vec!["EmptyDiskLeaderMissing"], None)),
        (ProcessRoles::Combined, None, Formed, behind(), (true, vec!["EmptyDiskVotersBehind"], None)),
        (
            ProcessRoles::Combined,
            None,
            Formed,
            healthy(),
            (true, vec!["EmptyDiskVerified"], Some(DirectoryType::Metadata)),
        ),
        (
            ProcessRoles::Controller,
            None,
            FormedAndLossAccepted,
            vec![],
            (false, vec!["EmptyDiskLossAccepted"], Some(DirectoryType::Metadata)),
        ),
        (ProcessRoles::Broker, None, Formed, vec![], (false, vec![], Some(DirectoryType::Metadata))),
        (ProcessRoles::Broker, voters(), NeverFormed, vec![], (false, vec![], Some(DirectoryType::DynamicMetadata))),
        (ProcessRoles::Broker, voters(), Formed, vec![], (false, vec![], Some(DirectoryType::Metadata))),
        (
            ProcessRoles::Combined,
            voters(),
            NeverFormed,
            silent(),
            (true, vec![], Some(DirectoryType::DynamicMetadataVoter)),
        ),
        (
            ProcessRoles::Combined,
            voters(),
            NeverFormed,
            behind(),
            (true, vec!["ControllerIsObserver"], Some(DirectoryType::Metadata)),
        ),
        (
            ProcessRoles::Combined,
            voters(),
            Formed,
            vec![],
            (false, vec!["ControllerIsObserver"], Some(DirectoryType::Metadata)),
        ),
        (
            ProcessRoles::Combined,
            standalone(),
            NeverFormed,
            vec![],
            (true, vec![], Some(DirectoryType::DynamicMetadataVoter)),
        ),
        (
            ProcessRoles::Combined,
            standalone(),
            Formed,
            vec![],
            (false, vec!["ControllerIsObserver"], Some(DirectoryType::Metadata)),
        ),
        (ProcessRoles::Combined, unknown(), NeverFormed, vec![], (false, vec![], Some(DirectoryType::Metadata))),
        (
            ProcessRoles::Combined,
            unknown(),
            Formed,
            vec![],
            (false, vec!["ControllerIsObserver"], Some(DirectoryType::Metadata)),
        ),
        (
            ProcessRoles::Combined,
            voters(),
            FormedAndLossAccepted,
            vec![],
            (true, vec!["EmptyDiskLossAccepted"], Some(DirectoryType::DynamicMetadataVoter)),
        ),
        (
            ProcessRoles::Combined,
            voters(),
            FormedAndLossAccepted,
            behind(),
            (true, vec!["ControllerIsObserver"], Some(DirectoryType::Metadata)),
        ),
        (
            ProcessRoles::Combined,
            standalone(),
            FormedAndLossAccepted,
            vec![],
            (true, vec!["EmptyDiskLossAccepted"], Some(DirectoryType::DynamicMetadataVoter)),
        ),
    ] {
        let root = tempfile::tempdir().unwrap();
        let mut wanted = wanted(root.path(), "4.3.1");
        (wanted.roles, wanted.initial_voters, wanted.formation) = (roles, initial_voters, cluster);
        let case = format!("{:?} {:?} {answers:?}", wanted.roles, wanted.initial_voters);
        assert_eq!(plan_for_empty_disk(&wanted, &answers), want, "{case}");
    }
}

#[test]
fn lost_metadata_disk_is_detected_by_another_log_dir() {
    let root = tempfile::tempdir().unwrap();
    let wanted = wanted(root.path(), "4.3.1");
    format_disk(&wanted);
    fs::rename(root.path().join("data-0"), root.path().join("lost")).unwrap();
    let want = "metadata log directory <root>/data-0 of node.id 1 holds no metadata log: <root>/data-1 of the same \
                node has been in use, so the cluster has formed, but no leader has confirmed that the other voters \
                hold all its records (controller 2: connection refused; controller 3: not the leader)";
    let answers = [(2, "connection refused"), (3, "not the leader")];
    let answers = answers.map(|(from, why)| QuorumQueryResponse {
        node_id: node(from),
        result: Err(QuorumQueryError::MayBeRunning(why.to_owned())),
        first: None,
    });
    let refusals = make_plan(&wanted, &answers, &mut TestDirectoryIds(9)).unwrap_err();
    compare(refusals, root.path(), &[("EmptyDiskLeaderMissing", want)]);
}

#[test]
fn deleted_metadata_log_counts_as_a_lost_disk() {
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.3.1");
    format_disk(&wanted);
    // Formatted and never started. The only question is whether the other nodes have started.
    assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(9))), Vec::<&str>::new());
    assert!(needs_quorum_query(&observe_disk(&wanted), &wanted));
    fs::create_dir(root.path().join("data-0/orders-0")).unwrap();
    assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(9))), ["EmptyDiskLeaderMissing"]);
    let healthy = [leader_response(Some(100), &[(1, 100, 9_000), (2, 101, 0), (3, 100, 400)])];
    assert!(make_plan(&wanted, &healthy, &mut TestDirectoryIds(9)).unwrap().steps.is_empty());
    let segment = root.path().join("data-0/__cluster_metadata-0/00000000000000000000.log");
    write_file(&segment, b"");
    wanted.formation = ClusterFormation::Formed;
    assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(9))), ["EmptyDiskLeaderMissing"]);
    write_file(&segment, b"records");
    assert!(!needs_quorum_query(&observe_disk(&wanted), &wanted));
    assert!(make_plan(&wanted, &[], &mut TestDirectoryIds(9)).unwrap().steps.is_empty());
}

#[test]
fn log_directory_of_another_chart_is_named() {
    for folder in ["volume", "volume/kafka-log0", "volume/kafka/data"] {
        let root = tempfile::tempdir().unwrap();
        let wanted = wanted(&root.path().join("volume"), "4.4.0");
        let other = root.path().join(folder);
        write_file(other.join("meta.properties"), b"version=1");

        let notes = format_disk(&wanted).notes;

        let want = format!("{} is a formatted log directory that the settings do not name", other.display());
        assert_eq!(notes.iter().filter(|note| note.message.starts_with(&want)).count(), 1, "{notes:?}");
        assert!(observe_disk(&wanted).unused_dirs.is_empty());

        fs::remove_file(wanted.log_dirs[1].join("meta.properties")).unwrap();
        assert_eq!(Vec::from_iter(observe_disk(&wanted).unused_dirs.into_iter().map(|dir| dir.path)), [other]);
    }
}
