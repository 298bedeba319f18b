//! The lines of the demo that begin with a time: its own steps, and what its clients observe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use kraftlet_e2e::cluster_under_load::ClusterUnderLoad;
use kraftlet_e2e::wait;
use kraftlet_e2e::workload::{WorkloadEvent, WorkloadEventKind, read_events};

/// Prints the events of the clients: new leaves, new leaders, interrupted connections and failures.
pub(crate) struct EventPrinter {
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// The events that were printed already.
#[derive(Default)]
struct PrintedState {
    /// The pod names by address and by node id.
    pods: BTreeMap<String, String>,
    /// The pods whose first leaf is known.
    leaves: BTreeSet<String>,
    /// The partitions whose first leader is known.
    partitions: BTreeSet<String>,
    unreachable_pods: BTreeSet<String>,
    is_leaderless: bool,
}

/// The interval at which new events are read.
const PRINT_INTERVAL: Duration = Duration::from_millis(300);

pub(crate) fn print_event(text: &str) {
    print_at(Timestamp::now(), text);
}

impl EventPrinter {
    pub(crate) fn start(loaded: &ClusterUnderLoad) -> Result<Self> {
        let mut printed = PrintedState::default();
        for (pod, node) in &loaded.cluster.nodes {
            printed.pods.insert(node.host()?, pod.clone());
            printed.pods.insert(node.id()?.to_string(), pod.clone());
        }
        // The table of the nodes shows the result of the events so far.
        let earlier = loaded.workload.events()?;
        earlier.iter().for_each(|event| drop(printed.text_for(event)));
        let mut position = earlier.len();
        let file = loaded.workload.event_file.clone();
        let stopped = Arc::new(AtomicBool::new(false));
        let is_stopped = Arc::clone(&stopped);
        let thread = thread::spawn(move || {
            while !is_stopped.load(Ordering::Relaxed) {
                // The main thread reads the same file, and ends the demo with the error.
                let Ok(events) = read_events(&file) else { return };
                for event in events.iter().skip(position) {
                    if let Some(text) = printed.text_for(event) {
                        print_at(event.at, &text);
                    }
                }
                position = events.len();
                wait::pause(PRINT_INTERVAL);
            }
        });
        Ok(Self { stopped, thread: Some(thread) })
    }
}

impl Drop for EventPrinter {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl PrintedState {
    /// The text for an event; `None` if it is not news.
    fn text_for(&mut self, event: &WorkloadEvent) -> Option<String> {
        let subject = event.subject.rsplit_once(':').map_or(event.subject.as_str(), |(host, _)| host);
        let pod = self.pods.get(subject).cloned().unwrap_or_else(|| subject.to_owned());
        match event.kind {
            WorkloadEventKind::Leaf => {
                self.unreachable_pods.remove(&pod);
                let (leaf, not_after) = event.detail.split_once('\t')?;
                // The first leaf of each pod is in the table.
                let is_first = self.leaves.insert(pod.clone());
                (!is_first).then(|| format!("{pod} presents a new leaf, {leaf:.8}, valid until {not_after}"))
            }
            WorkloadEventKind::Leader => {
                self.is_leaderless = false;
                Some(format!("{pod} is the quorum leader, {}", event.detail))
            }
            WorkloadEventKind::PartitionLeader => {
                let is_first = self.partitions.insert(event.detail.clone());
                (!is_first).then(|| format!("{pod} is the new leader of {}", event.detail))
            }
            WorkloadEventKind::Slow => None,
            WorkloadEventKind::Leaderless => {
                let is_news = !std::mem::replace(&mut self.is_leaderless, true);
                is_news.then(|| "no quorum leader responds".to_owned())
            }
            WorkloadEventKind::Interrupted => {
                self.unreachable_pods.insert(pod.clone()).then(|| format!("{pod} is unreachable"))
            }
            WorkloadEventKind::Refused | WorkloadEventKind::Failed => Some(format!("FAILED: {pod}: {}", event.detail)),
        }
    }
}

fn print_at(at: Timestamp, text: &str) {
    anstream::println!("{}  {text}", at.strftime("%H:%M:%S"));
}

#[cfg(test)]
mod tests {
    use kraftlet_e2e::workload::parse_events;

    use super::*;

    /// `events` are lines of the clients without their times.
    fn check(events: &[&str], want: &[&str]) {
        let pods = [("1", "demo-1"), ("2", "demo-2"), ("127.0.0.2", "demo-1")];
        let pods = pods.map(|(key, pod)| (key.to_owned(), pod.to_owned())).into();
        let mut printed = PrintedState { pods, ..PrintedState::default() };
        let file: String = events.iter().map(|event| format!("2026-01-01T00:00:00Z\t{event}\n")).collect();
        let texts: Vec<String> = parse_events(&file).unwrap().iter().filter_map(|one| printed.text_for(one)).collect();
        assert_eq!(texts, want);
    }

    #[test]
    fn only_failures_are_printed_as_failures() {
        check(&["partition-leader\t1\tpartition 0", "partition-leader\t2\tpartition 1"], &[]);
        check(
            &["partition-leader\t1\tpartition 0", "partition-leader\t2\tpartition 0"],
            &["demo-2 is the new leader of partition 0"],
        );
        check(&["interrupted\t127.0.0.2:9092\tEOFException"; 2], &["demo-1 is unreachable"]);
        check(&["refused\t127.0.0.2:9092\tunknown_ca"], &["FAILED: demo-1: unknown_ca"]);
        check(&["failed\trecord 0/7\tTimeoutException"], &["FAILED: record 0/7: TimeoutException"]);
    }
}
