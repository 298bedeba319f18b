//! The recovery of a quorum: copies of the metadata log on a disk, the refusals, and `kraftlet init` afterwards.

mod copies;
mod refusals;
mod given_up;
pub(crate) mod init;
pub(crate) mod outdated;

use std::fs;
use std::ops::Range;
use std::path::Path;

use kraftlet::kafka::encode_recovery_batches;

/// Batches of equal size with one record each.
fn batches(epoch: i32, offsets: Range<i64>) -> Vec<u8> {
    offsets.flat_map(|offset| encode_recovery_batches(offset, epoch, None, 1000 + offset)).collect()
}

fn write_segment(folder: &Path, base_offset: i64, bytes: &[u8]) {
    fs::create_dir_all(folder).unwrap();
    fs::write(folder.join(format!("{base_offset:020}.log")), bytes).unwrap();
}
