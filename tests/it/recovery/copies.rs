//! Reads copies with defects, and installs seeds.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use kraftlet::kafka::{METADATA_PARTITION, NodeId, encode_first_snapshot};
use kraftlet::operations::recovery::{MetadataCopy, NodeDisks, read_copy};
use kraftlet::state::RecoveryRecord;

use super::{batches, write_segment};

const CLUSTER_ID: &str = "q0vKzSbHQm6oXGrJv8mYmA";

fn batch_bytes() -> usize {
    batches(1, 0..1).len()
}

fn write_snapshot(folder: &Path, end_offset: i64, epoch: i32, cut_bytes: usize) {
    let bytes = encode_first_snapshot(None, None, &[], 1000);
    fs::write(folder.join(format!("{end_offset:020}-{epoch:010}.checkpoint")), &bytes[..bytes.len() - cut_bytes])
        .unwrap();
}

/// An index with one entry, and zeros after it as while Kafka runs.
fn write_index(folder: &Path, relative_offset: u32, position: usize) {
    let entry = [relative_offset.to_be_bytes(), u32::try_from(position).unwrap().to_be_bytes()].concat();
    fs::write(folder.join("00000000000000000000.index"), [entry, vec![0; 64]].concat()).unwrap();
}

fn with_changed_batch(mut bytes: Vec<u8>, batch: usize, byte: usize) -> Vec<u8> {
    bytes[batch * batch_bytes() + byte] ^= 0x10;
    bytes
}

fn summary(copy: MetadataCopy) -> String {
    match copy {
        MetadataCopy::Empty => "empty".to_owned(),
        MetadataCopy::Intact(copy) => format!("{} in {} files", copy.position, copy.pieces.len()),
        MetadataCopy::Damaged { position, defect } => format!("{position}: {defect}"),
        MetadataCopy::Unreadable(cause) => format!("unreadable: {cause}"),
    }
}

#[test]
fn torn_end_is_dropped_and_other_defects_are_found() {
    let check = |write: &dyn Fn(&Path), want: &str| {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path());
        assert_eq!(summary(read_copy(folder.path())), want);
    };
    let log = |bytes: Vec<u8>| move |folder: &Path| write_segment(folder, 0, &bytes);
    let whole = batches(3, 0..10);
    let damaged = format!("unreadable: 00000000000000000000.log is damaged at byte {}", 4 * batch_bytes());
    let gap = "epoch 3, offset 10: the log has no valid batch at offset 4";
    check(&|_| {}, "empty");
    check(&log(Vec::new()), "empty");
    check(&|folder| write_snapshot(folder, 0, 0, 0), "empty");
    check(&log(whole.clone()), "epoch 3, offset 10 in 1 files");
    check(&log(whole[..whole.len() - 1].to_vec()), "epoch 3, offset 9 in 1 files");
    check(&log([whole.clone(), vec![0; 4096]].concat()), "epoch 3, offset 10 in 1 files");
    check(&log(with_changed_batch(whole.clone(), 9, 70)), "epoch 3, offset 9 in 1 files");
    // In the records, in the length, and in the offset, which no checksum covers.
    check(&log(with_changed_batch(whole.clone(), 4, 70)), &damaged);
    check(&log(with_changed_batch(whole.clone(), 4, 8)), &damaged);
    check(&log(with_changed_batch(whole.clone(), 4, 7)), gap);
    let with_index = |bytes: Vec<u8>, position| {
        move |folder: &Path| {
            write_segment(folder, 0, &bytes);
            write_index(folder, 8, position);
        }
    };
    check(&with_index(with_changed_batch(whole.clone(), 4, 70), 8 * batch_bytes()), gap);
    check(&with_index(whole.clone(), 8 * batch_bytes() + 1), "epoch 3, offset 10 in 1 files");
    check(&with_index(whole.clone(), 1 << 30), "epoch 3, offset 10 in 1 files");
    let two_segments = |first_end| {
        move |folder: &Path| {
            write_segment(folder, 0, &batches(2, 0..first_end));
            write_segment(folder, 6, &batches(3, 6..10));
            write_segment(folder, 10, &[]);
        }
    };
    check(&two_segments(6), "epoch 3, offset 10 in 2 files");
    check(&two_segments(4), gap);
    let with_snapshot = |first, end_offset, epoch, cut_bytes| {
        move |folder: &Path| {
            write_segment(folder, first, &batches(3, first..10));
            write_snapshot(folder, end_offset, epoch, cut_bytes);
        }
    };
    check(&with_snapshot(2, 4, 3, 0), "epoch 3, offset 10 in 2 files");
    check(&with_snapshot(2, 10, 3, 0), "epoch 3, offset 10 in 1 files");
    check(&with_snapshot(2, 8, 4, 0), "epoch 4, offset 8 in 1 files");
    check(&with_snapshot(6, 4, 3, 0), gap);
    check(
        &with_snapshot(2, 4, 3, 1),
        "epoch 3, offset 10: 00000000000000000004-0000000003.checkpoint is damaged at byte 83",
    );
}

fn disks(folder: &Path) -> NodeDisks {
    let (node_id, cluster_id) = (NodeId::try_from(0).unwrap(), CLUSTER_ID.parse().unwrap());
    NodeDisks { node_id, cluster_id, metadata_log_dir: folder.to_owned(), log_dirs: vec![folder.to_owned()] }
}

fn seeding(end_offset: i64) -> RecoveryRecord {
    let plan = serde_json::json!({"epoch": 1_000_003, "source": 1, "position": {"epoch": 3, "endOffset": end_offset},
        "controllers": [0], "emptyBrokers": []});
    let record = serde_json::json!({"formatVersion": 1, "clusterId": CLUSTER_ID, "revision": 2, "givenUp": [],
        "preparing": {"seeding": plan}});
    RecoveryRecord::decode(record.to_string().as_bytes(), &CLUSTER_ID.parse().unwrap()).unwrap()
}

fn transfer(source: &NodeDisks, target: &NodeDisks) {
    target.begin_seed().unwrap();
    for piece in &read_copy(&source.metadata_log_dir.join(METADATA_PARTITION)).intact().unwrap().pieces {
        target
            .write_seed(&piece.seed_file, 0, &source.read_seed(&piece.file, piece.start, piece.length).unwrap())
            .unwrap();
    }
}

#[test]
fn seed_is_checked_and_replaces_no_file() {
    let root = tempfile::tempdir().unwrap();
    let (source, target) = (disks(&root.path().join("source")), disks(&root.path().join("target")));
    let folder = source.metadata_log_dir.join(METADATA_PARTITION);
    write_segment(&folder, 0, &batches(3, 0..10));
    write_snapshot(&folder, 4, 3, 0);
    let copy = target.metadata_log_dir.join(METADATA_PARTITION);

    transfer(&source, &target);
    let error = target.install_seed(&seeding(11), |_| None).unwrap_err();
    assert_eq!(error.to_string(), "the transferred seed does not end at epoch 3, offset 11");
    assert!(!copy.exists());

    for _ in 0..2 {
        transfer(&source, &target);
        target.install_seed(&seeding(10), |_| None).unwrap();
        assert_eq!(summary(target.report().copy), "epoch 1000003, offset 11 in 3 files");
    }
    let moved = copy.with_extension("before_1000003_1-stray");
    assert_eq!(summary(read_copy(&moved)), "epoch 1000003, offset 11 in 3 files");

    // As after a kill between the two renames.
    fs::rename(&copy, copy.with_extension("complete-stray")).unwrap();
    target.finish_installation().unwrap();
    assert_eq!(summary(target.report().copy), "epoch 1000003, offset 11 in 3 files");
}

#[test]
fn only_files_of_the_log_are_read_and_written() {
    let root = tempfile::tempdir().unwrap();
    let disks = disks(root.path());
    disks.begin_seed().unwrap();
    write_segment(&root.path().join(METADATA_PARTITION), 0, &batches(1, 0..1));
    let chunk = disks.read_seed("00000000000000000000.log", 0, 1).unwrap();
    for name in ["../meta.properties", "../0.log", "/0.log", "quorum-state", "0-0/../0.checkpoint"] {
        let want = "the file is neither a segment nor a snapshot";
        assert_eq!(disks.read_seed(name, 0, 1).unwrap_err().to_string(), want);
        assert_eq!(disks.write_seed(name, 0, &chunk).unwrap_err().to_string(), want);
    }
    assert!(disks.read_seed("00000000000000000000.log", 0, u64::MAX).is_err());
}

#[test]
fn partitions_beside_a_lost_copy_report_their_time() {
    let root = tempfile::tempdir().unwrap();
    let disks = disks(root.path());
    fs::create_dir(root.path().join("orders-0")).unwrap();
    fs::write(root.path().join("orders-0/partition.metadata"), "").unwrap();
    assert!(summary(disks.report().copy).ends_with("it has data, but no meta.properties"));
    fs::write(root.path().join("meta.properties"), format!("version=1\nnode.id=1\ncluster.id={CLUSTER_ID}\n")).unwrap();
    assert!(summary(disks.report().copy).ends_with("it belongs to another node or cluster"));
    fs::write(root.path().join("meta.properties"), format!("version=1\nnode.id=0\ncluster.id={CLUSTER_ID}\n")).unwrap();
    let report = disks.report();
    assert!(report.has_data && report.copy == MetadataCopy::Empty && report.partitions_changed_at_ms.is_some());
}

/// The first gigabyte is a hole, which has no valid batch.
#[test]
fn only_the_end_of_a_large_segment_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let segment = fs::File::create(folder.path().join("00000000000000000000.log")).unwrap();
    segment.write_all_at(&batches(3, 9_000_000..9_000_100), 1 << 30).unwrap();
    write_index(folder.path(), 9_000_000, 1 << 30);
    write_snapshot(folder.path(), 9_000_050, 3, 0);
    assert_eq!(summary(read_copy(folder.path())), "epoch 3, offset 9000100 in 2 files");
}
