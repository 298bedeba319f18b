//! Plans the lists of throttled replicas of a topic while a broker is drained or rebalanced (KIP-73).
//!
//! A list has entries `partition:broker`. A partition that is being moved has one for each of its old and new replicas,
//! and a marker: an entry with a broker id that does not exist, derived from the id of the agent's broker. So an agent
//! that restarts finds its own entries, and leaves those of other agents and tools.

use std::collections::BTreeSet;

use crate::kafka::NodeId;

/// The list that replaces `present`; `None` if it needs no change. `moving` has the partitions that are being moved
/// from or to the broker `own_id`, once with each of their replicas.
pub(super) fn plan_throttle(present: &str, own_id: NodeId, moving: &BTreeSet<(i32, NodeId)>) -> Option<String> {
    // `*` throttles all replicas, and Kafka accepts no other entries beside it.
    let entries = parse(present)?;
    let marker = i32::MAX - own_id.get();
    let is_moving = |partition: i32| moving.iter().any(|(one, _)| *one == partition);
    let has_ended = |partition: i32| entries.contains(&(partition, marker)) && !is_moving(partition);
    let kept = entries.iter().copied().filter(|(partition, _)| !has_ended(*partition));
    let added = moving.iter().flat_map(|(partition, broker)| [(*partition, broker.get()), (*partition, marker)]);
    let wanted: BTreeSet<(i32, i32)> = kept.chain(added).collect();
    let texts: Vec<String> = wanted.iter().map(|(partition, broker)| format!("{partition}:{broker}")).collect();
    (wanted != entries).then(|| texts.join(","))
}

/// Whether a list has the marker of any agent.
pub(super) fn is_throttle_marked(list: &str) -> bool {
    parse(list).is_some_and(|entries| entries.iter().any(|(_, broker)| *broker > i32::MAX / 2))
}

fn parse(list: &str) -> Option<BTreeSet<(i32, i32)>> {
    let entry = |text: &str| {
        let (partition, broker) = text.split_once(':')?;
        Some((partition.parse().ok()?, broker.parse().ok()?))
    };
    list.split(',').map(str::trim).filter(|text| !text.is_empty()).map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::node;

    /// Replaces `M4` and `M5` with the markers of brokers 4 and 5.
    fn list(text: &str) -> String {
        text.replace("M4", "2147483643").replace("M5", "2147483642")
    }

    #[test]
    fn only_entries_of_this_drain_change() {
        for (present, moving, want) in [
            ("", &[][..], None),
            ("", &[(0, 4), (0, 1)], Some("0:1,0:4,0:M4")),
            ("0:M4, 0:4, 0:1", &[(0, 4), (0, 1)], None),
            ("0:1,0:4,0:M4", &[(7, 4), (7, 2)], Some("7:2,7:4,7:M4")),
            ("0:1,0:4,0:M4", &[], Some("")),
            // Broker 4 keeps its replica of partition 3, which another agent or another tool moves.
            ("0:4,0:M4,3:4,3:5,3:M5", &[], Some("3:4,3:5,3:M5")),
            ("3:1,3:4", &[], None),
            // Both brokers are drained.
            ("0:4,0:5,0:M5,0:M4", &[(0, 4), (0, 5)], None),
            ("*", &[(0, 4), (0, 1)], None),
        ] {
            let moving = moving.iter().map(|(partition, broker)| (*partition, node(*broker))).collect();
            assert_eq!(plan_throttle(&list(present), node(4), &moving), want.map(list), "{present}");
        }
    }

    #[test]
    fn lists_of_other_tools_are_not_marked() {
        assert_eq!(
            ["", "*", "0:4", "0:4,0:M5"].map(|text| is_throttle_marked(&list(text))),
            [false, false, false, true]
        );
    }
}
