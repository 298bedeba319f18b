//! Lets a controller start whose snapshot has lost SCRAM logins (KAFKA-20774).
//!
//! Kafka exits at each start if the log deletes a login that the snapshot lacks (`ScramControlManager.replay`). So the
//! snapshot gets those logins, without a password. Kafka then replays their deletion, and has the same state as its peers.
//!
//! This file does I/O.

use std::mem;
use std::path::Path;

use crate::base::disk;
use crate::base::disk::{DiskStep, SymlinkHandling};
use crate::kafka::{METADATA_PARTITION, MetadataRecord, ScramCredential, extend_snapshot};
use crate::storage::layout::SNAPSHOT_MODE;
use crate::storage::metadata_reader::read_dangling_deletions;

/// The snapshot must fit into the memory of `init`. This is enough for some 200,000 partitions.
const MAX_SNAPSHOT_BYTES: u64 = 24 << 20;

/// Kafka's default.
const ITERATIONS: i32 = 4096;

/// `None` if the snapshot needs no repair, or cannot get one.
pub fn plan_snapshot_repair(metadata_log_dir: &Path) -> Option<DiskStep> {
    let (path, logins) = read_dangling_deletions(&metadata_log_dir.join(METADATA_PARTITION))?;
    let mut snapshot = disk::read(&path, SymlinkHandling::Refuse, MAX_SNAPSHOT_BYTES).ok()?;
    let credentials =
        logins.iter().map(|(user, mechanism)| ScramCredential::without_password(*mechanism, user, ITERATIONS));
    let records = Vec::from_iter(credentials.map(MetadataRecord::UserScramCredential));
    let repaired = extend_snapshot(mem::take(&mut snapshot), &records)?;
    Some(DiskStep::replace(path, repaired, SNAPSHOT_MODE))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::kafka::{BatchKind, RecordBatch, ScramMechanism, decode_checkpoint, encode_first_snapshot};

    fn set(user: &str) -> MetadataRecord {
        MetadataRecord::UserScramCredential(ScramCredential::without_password(ScramMechanism::Sha512, user, ITERATIONS))
    }

    fn delete(user: u8) -> MetadataRecord {
        MetadataRecord::Other { api_key: 22, version: 0, body: vec![2, user, 2, 0] }
    }

    #[test]
    fn snapshot_gets_only_the_logins_that_would_crash_kafka() {
        let root = tempfile::tempdir().unwrap();
        let partition = root.path().join(METADATA_PARTITION);
        fs::create_dir(&partition).unwrap();
        let batch = |base_offset, records: &[MetadataRecord]| {
            let records = records.iter().map(MetadataRecord::encode).collect();
            RecordBatch { base_offset, kind: BatchKind::Data, timestamp_ms: 0, records }.encode()
        };
        let after_snapshot = [delete(b'a'), delete(b'b'), set("b"), set("c"), delete(b'c')];
        let log = [batch(0, &[delete(b'd')]), batch(1, &after_snapshot)].concat();
        fs::write(partition.join("00000000000000000000.log"), log).unwrap();
        let path = partition.join("00000000000000000001-0000000001.checkpoint");
        let snapshot = encode_first_snapshot(None, None, &[set("a")], 0);

        fs::write(&path, &snapshot[..snapshot.len() - 1]).unwrap();
        assert_eq!(plan_snapshot_repair(root.path()), None);

        fs::write(&path, snapshot).unwrap();
        disk::apply(&plan_snapshot_repair(root.path())).unwrap();
        assert_eq!(decode_checkpoint(&fs::read(&path).unwrap()).unwrap().records, [set("a"), set("b")]);
        assert_eq!(plan_snapshot_repair(root.path()), None);
    }
}
