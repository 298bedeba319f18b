//! How many partitions are moved at a time. Kafka's own tool starts all of them at once.
//!
//! A partition has an additional replica until its move ends, and a started move is not cancelled. So only a few large
//! ones are moved at a time. With as few small ones, the pauses between two plans would limit the speed.

use crate::kafka::{NodeId, ReplicaAssignment};
use crate::operations::membership::disk_space::DiskSpace;

/// The moves in progress, and those that start now.
#[derive(Debug, Default)]
pub(crate) struct MovePortion {
    moves: usize,
    bytes: u64,
}

pub(crate) const MAX_MOVES: usize = 200;

/// For partitions of any size.
const MIN_MOVES: usize = 20;

/// Ten seconds of a copy at 1 Gbit/s.
const MAX_BYTES: u64 = 1 << 30;

impl MovePortion {
    pub(crate) fn add(&mut self, bytes: u64) {
        (self.moves, self.bytes) = (self.moves + 1, self.bytes.saturating_add(bytes));
    }

    pub(crate) fn is_full(&self) -> bool {
        self.moves >= if self.bytes < MAX_BYTES { MAX_MOVES } else { MIN_MOVES }
    }
}

/// The first of the moves to `broker` that fit on its disks. The error is a message.
pub(super) fn fitting_moves(
    mut moves: Vec<ReplicaAssignment>,
    broker: NodeId,
    mut space: DiskSpace,
) -> Result<Vec<ReplicaAssignment>, String> {
    let Some(first) = moves.first() else { return Ok(Vec::new()) };
    let shortage = space.describe_shortage(&first.topic, first.partition);
    let mut portion = MovePortion::default();
    // After a failure, the size of a partition may be unknown.
    moves.retain(|one| {
        let bytes = space.size_of(&one.topic, one.partition);
        let fits = !portion.is_full() && space.failure.is_none() && space.fits(broker, bytes);
        if fits {
            space.reserve(broker, bytes);
            portion.add(bytes);
        }
        fits
    });
    if moves.is_empty() { Err(shortage) } else { Ok(moves) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_small_partitions_are_moved_than_large_ones() {
        for (mib, want) in [(0, 200), (10, 103), (5000, 20)] {
            let mut portion = MovePortion::default();
            while !portion.is_full() {
                portion.add(mib << 20);
            }
            assert_eq!(portion.moves, want);
        }
    }
}
