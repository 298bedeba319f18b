//! Histories for the tests of the rules.

use std::time::Duration;

use crate::faults::history::{Entry, Event, History, Observation, QuorumDescription, ReplicaSet, VoterOffset};
use crate::faults::steps::{Container, Fault, Topology, TopologyNode};

/// Combined nodes with the pods `demo-0`, `demo-1` …
pub(super) fn topology(nodes: i32) -> Topology {
    Topology { nodes: (0..nodes).map(|id| TopologyNode { pod: pod(id), id, is_controller: true }).collect() }
}

pub(super) fn pod(id: i32) -> String {
    format!("demo-{id}")
}

pub(super) fn kill(id: i32) -> Fault {
    Fault::Kill { pod: pod(id), container: Container::Kafka }
}

/// All nodes vote. The only partition is on the first three, and has acknowledged record 0.
pub(super) fn observation(nodes: i32, lagging: &[i32]) -> Observation {
    let voter = |id| VoterOffset { id, log_end_offset: if lagging.contains(&id) { 50 } else { 100 } };
    let quorum = QuorumDescription { leader: 0, high_watermark: 100, voters: (0..nodes).map(voter).collect() };
    let in_sync = (0..3).filter(|id| !lagging.contains(id)).collect();
    let partition = ReplicaSet { name: "history-0".to_owned(), members: (0..3).collect(), in_sync, minimum: 2 };
    Observation {
        quorum: Some(quorum),
        partitions: vec![partition],
        acknowledged: vec![0],
        served: Vec::new(),
        serving_new_clients: (0..3).collect(),
    }
}

/// Each event has its time in seconds.
pub(super) fn history(nodes: i32, events: impl IntoIterator<Item = (u64, Event)>) -> History {
    let entry =
        |(seconds, event)| Entry { from: Duration::from_secs(seconds), to: Duration::from_secs(seconds), event };
    let mut entries: Vec<Entry> = events.into_iter().map(entry).collect();
    entries.sort_by_key(|entry| entry.from);
    History { topology: topology(nodes), entries }
}
