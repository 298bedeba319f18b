//! Polls the agents of a cluster and compares their responses with expected ones.
//!
//! Each agent is polled four times a second and each change is recorded, to find even a probe that fails for a
//! moment.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use anyhow::{Context, Error, Result, ensure};
use regex::Regex;
use serde_json::Value;

use crate::cluster::TestCluster;
use crate::http_client::{AgentHttpResponse, BlockingHttpClient};
use crate::testbed::context::CaseContext;
use crate::wait;

const PROBES: [&str; 3] = ["livez", "readyz", "startupz"];

/// Name and JSON pointer of each value that is read from the status.
const FIELDS: [(&str, &str); 6] = [
    ("quorum", "/quorum/state"),
    ("leader", "/quorum/leader"),
    ("spare", "/quorum/spareVoters"),
    ("controller", "/controller/status"),
    ("broker", "/broker/status"),
    ("recovery", "/startup/recovery/allPartitions"),
];

/// An agent can be slow when several clusters share two cores. The benchmarks measure its response time.
const TIMEOUT: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Recorded instead of a response if the connection is refused, which means that no agent runs.
pub const UNREACHABLE: &str = "-";

/// A response that differs from the previous one.
#[derive(Debug, Clone)]
struct AgentObservation {
    at_s: f64,
    pod: String,
    name: &'static str,
    value: String,
}

/// All observations, and the number of polls of each agent.
#[derive(Debug, Default)]
struct ObservationLog {
    observations: Vec<AgentObservation>,
    poll_counts: BTreeMap<String, u64>,
}

/// Polls all agents of a cluster until it is dropped.
#[derive(Debug)]
pub struct AgentPoller {
    log: Arc<Mutex<ObservationLog>>,
    stopped: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    pods: Vec<String>,
    controllers: BTreeSet<String>,
    /// The pods whose Kafka the case has made faulty.
    pub faulty: BTreeSet<String>,
    /// A pod that may still be starting. Its `readyz` may change from one reason to another, but not begin to fail.
    pub starting: Option<String>,
    /// How many times each agent may refuse connections, because the case restarts it.
    allowed_outages: BTreeMap<String, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PodSelection {
    All,
    Faulty,
    /// All pods that are not faulty.
    NotFaulty,
    /// The controllers that are not faulty.
    Voters,
    /// The pods without a controller that are not faulty.
    Observers,
    Pod(String),
}

/// The pods, the name of the value, and a regular expression that must match the whole value.
pub type AgentExpectation<'a> = (PodSelection, &'a str, &'a str);

impl AgentPoller {
    /// Starts polling. The pods of the cluster must be initialised.
    pub fn start(cluster: &TestCluster) -> Result<Self> {
        let log = Arc::new(Mutex::new(ObservationLog::default()));
        let stopped = Arc::new(AtomicBool::new(false));
        let (started_at, mut threads) = (Instant::now(), Vec::new());
        for (pod, node) in &cluster.nodes {
            let address = node.agent()?.read_address()?;
            let (log, stopped, pod) = (Arc::clone(&log), Arc::clone(&stopped), pod.clone());
            threads.push(thread::spawn(move || poll_agent(&log, &stopped, &pod, address, started_at)));
        }
        // An agent may be polled before it listens.
        let allowed_outages = cluster.pods().into_iter().map(|pod| (pod, 1)).collect();
        let controllers = cluster.controllers()?.into_iter().collect();
        let (pods, faulty) = (cluster.pods(), BTreeSet::new());
        Ok(Self { log, stopped, threads, pods, controllers, faulty, starting: None, allowed_outages })
    }

    pub fn set_faulty<'a>(&mut self, pods: impl IntoIterator<Item = &'a String>) {
        self.faulty = pods.into_iter().cloned().collect();
    }

    /// Allows one more period in which this agent refuses connections.
    pub fn allow_outage(&mut self, pod: &str) {
        *self.allowed_outages.entry(pod.to_owned()).or_default() += 1;
    }

    /// The number of observations so far, to check only later ones.
    pub fn position(&self) -> usize {
        self.log().observations.len()
    }

    pub fn last(&self, pod: &str, name: &str) -> Option<String> {
        let log = self.log();
        let mut found = log.observations.iter().rev();
        found.find(|one| one.pod == pod && one.name == name).map(|one| one.value.clone())
    }

    /// The node id of the quorum leader, as the first pod that is not faulty reports it.
    pub fn leader_id(&self) -> Result<u32> {
        let pod = self.pods.iter().find(|pod| !self.faulty.contains(*pod)).context("all pods are faulty")?;
        let id = self.last(pod, "leader").unwrap_or_default();
        id.parse().with_context(|| format!("{pod} reports the leader id {id:?}"))
    }

    /// Waits until all expectations have been met for `hold_s` seconds without interruption.
    ///
    /// An interruption is no failure. On a busy machine, a real quorum can be without its leader or a follower for a
    /// moment, and the agents must report that. [`Self::verify_others_unaffected`] verifies the probes that must never
    /// fail.
    pub fn expect(&self, context: &CaseContext<'_>, hold_s: u64, expectations: &[AgentExpectation<'_>]) -> Result<()> {
        let expected = self.expand(expectations)?;
        let started_at = Instant::now();
        let condition = format!("the agents respond as expected for {hold_s} s");
        let mut noted = String::new();
        let found = wait::poll(wait::DEADLINE, &condition, || {
            let differences = self.differences(&expected, 0);
            if !differences.is_empty() {
                if started_at.elapsed() > wait::LONG_WAIT && differences != noted {
                    context.note(format_args!("still waiting:\n{differences}"));
                    noted.clone_from(&differences);
                }
                return Ok(Err(Error::msg(differences)));
            }
            let from = self.position();
            self.wait_for_polls(4 * hold_s)?;
            let differences = self.differences(&expected, from);
            if !differences.is_empty() {
                context.note(format_args!("expectations met for less than {hold_s} s:\n{differences}"));
            }
            Ok(wait::holds(differences.is_empty(), || differences))
        });
        found.with_context(|| self.recent())?;
        let seconds = started_at.elapsed().as_secs_f64();
        context.note(format_args!("expectations met for {hold_s} s after {seconds:.1} s: {expectations:?}"));
        Ok(())
    }

    /// Verifies that faulty pods did not affect the probes of others. Since observation `from`, no `livez` has
    /// failed, and `readyz` has failed only for faulty pods, or for [`Self::starting`] until it was ready. No agent has
    /// refused connections more often than [`Self::allow_outage`] permits.
    pub fn verify_others_unaffected(&self, from: usize) -> Result<()> {
        let mut mismatches = String::new();
        let mut outages: BTreeMap<&str, usize> = BTreeMap::new();
        let mut starting_is_ready = false;
        let log = self.log();
        for (index, one) in log.observations.iter().enumerate() {
            let failed = one.value != "200" && one.value != UNREACHABLE && index >= from;
            let unexpected = match one.name {
                "livez" if one.value == UNREACHABLE => {
                    let count = outages.entry(one.pod.as_str()).or_default();
                    *count += 1;
                    *count > self.allowed_outages.get(&one.pod).copied().unwrap_or_default()
                }
                "livez" => failed,
                "readyz" if self.starting.as_ref() == Some(&one.pod) => {
                    let was_ready = mem::replace(&mut starting_is_ready, one.value == "200");
                    failed && was_ready
                }
                "readyz" => failed && !self.faulty.contains(&one.pod),
                _ => false,
            };
            if unexpected {
                let _ = writeln!(mismatches, "{}", one.text());
            }
        }
        ensure!(mismatches.is_empty(), "probes failed that should have succeeded:\n{mismatches}");
        Ok(())
    }

    /// The regular expression for each pod and name.
    fn expand<'a>(&self, expectations: &[AgentExpectation<'a>]) -> Result<BTreeMap<(String, &'a str), Regex>> {
        let mut expected = BTreeMap::new();
        for (selection, name, pattern) in expectations {
            let pattern = Regex::new(&format!("^(?:{pattern})$"))?;
            for pod in self.pods.iter().filter(|pod| self.selects(selection, pod)) {
                expected.insert((pod.clone(), *name), pattern.clone());
            }
        }
        Ok(expected)
    }

    fn selects(&self, selection: &PodSelection, pod: &String) -> bool {
        let (faulty, controller) = (self.faulty.contains(pod), self.controllers.contains(pod));
        match selection {
            PodSelection::All => true,
            PodSelection::Faulty => faulty,
            PodSelection::NotFaulty => !faulty,
            PodSelection::Voters => !faulty && controller,
            PodSelection::Observers => !faulty && !controller,
            PodSelection::Pod(one) => one == pod,
        }
    }

    /// What does not match: all observations since `from`, or the latest of each agent if `from` is 0.
    fn differences(&self, expected: &BTreeMap<(String, &str), Regex>, from: usize) -> String {
        let log = self.log();
        let mut mismatches = String::new();
        if from > 0 {
            for one in log.observations.get(from..).unwrap_or_default() {
                if let Some(want) = expected.get(&(one.pod.clone(), one.name)).filter(|want| !want.is_match(&one.value))
                {
                    let _ = writeln!(mismatches, "{}; want {want}", one.text());
                }
            }
            return mismatches;
        }
        for ((pod, name), want) in expected {
            let mut found = log.observations.iter().rev();
            let last = found.find(|one| one.pod == *pod && one.name == *name).map_or("no value", |one| &one.value);
            if !want.is_match(last) {
                let _ = writeln!(mismatches, "{pod} {name}: {last}; want {want}");
            }
        }
        mismatches
    }

    fn wait_for_polls(&self, polls: u64) -> Result<()> {
        let before = self.log().poll_counts.clone();
        wait::until("every agent is polled several times", || {
            let log = self.log();
            let was_polled = |pod: &String| {
                let count = |counts: &BTreeMap<String, u64>| counts.get(pod).copied().unwrap_or_default();
                count(&log.poll_counts) >= count(&before) + polls
            };
            wait::holds(self.pods.iter().all(was_polled), || format!("{:?}", log.poll_counts))
        })
    }

    fn recent(&self) -> String {
        let log = self.log();
        let last = log.observations.iter().rev().take(40).map(AgentObservation::text);
        let mut last: Vec<String> = last.collect();
        last.reverse();
        format!("the latest changes:\n{}", last.join("\n"))
    }

    fn log(&self) -> std::sync::MutexGuard<'_, ObservationLog> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for AgentPoller {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl AgentObservation {
    fn text(&self) -> String {
        let Self { at_s, pod, name, value } = self;
        format!("{at_s:7.1} s  {pod} {name}: {value}")
    }
}

fn poll_agent(log: &Mutex<ObservationLog>, stopped: &AtomicBool, pod: &str, address: SocketAddr, started_at: Instant) {
    let mut agent = BlockingHttpClient::new(address, TIMEOUT);
    let mut last: BTreeMap<&str, String> = BTreeMap::new();
    while !stopped.load(Ordering::Relaxed) {
        let values = read_values(&mut agent);
        let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
        for (name, value) in values {
            if last.get(name) != Some(&value) {
                let at_s = started_at.elapsed().as_secs_f64();
                log.observations.push(AgentObservation { at_s, pod: pod.to_owned(), name, value: value.clone() });
                last.insert(name, value);
            }
        }
        *log.poll_counts.entry(pod.to_owned()).or_default() += 1;
        drop(log);
        wait::pause(POLL_INTERVAL);
    }
}

fn read_values(agent: &mut BlockingHttpClient) -> Vec<(&'static str, String)> {
    let mut all: Vec<_> = PROBES.map(|probe| (probe, describe_response(agent.get(&format!("/{probe}"))))).into();
    all.push(("safe-to-stop", describe_response(agent.get("/v1/safe-to-stop"))));
    let status = agent.get("/v1/status").ok().and_then(|response| serde_json::from_str(&response.body).ok());
    let status: Value = status.unwrap_or_default();
    for (name, pointer) in FIELDS {
        let value = status.pointer(pointer).unwrap_or(&Value::Null);
        all.push((name, value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
    }
    let conditions = reasons_of(status.pointer("/conditions"));
    all.push(("conditions", if conditions.is_empty() { "none".to_owned() } else { conditions.join(",") }));
    all
}

/// The HTTP status and the reasons, or [`UNREACHABLE`] if the connection is refused.
fn describe_response(response: io::Result<AgentHttpResponse>) -> String {
    match response {
        Ok(response) => format!("{} {}", response.status, reasons_in(&response.body)).trim_end().to_owned(),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => UNREACHABLE.to_owned(),
        Err(error) => format!("no response: {error}"),
    }
}

/// A probe responds with a line `check: Reason: message` for each failed check, `safe-to-stop` with JSON.
fn reasons_in(body: &str) -> String {
    let Some(json) = serde_json::from_str::<Value>(body).ok() else {
        let reasons: Vec<&str> = body.lines().filter_map(|line| line.split(": ").nth(1)).collect();
        return reasons.join(",");
    };
    let reasons = reasons_of(json.pointer("/stop/blockers"));
    if !reasons.is_empty() {
        return reasons.join(",");
    }
    // Before the first observation, or long after the last one, the message starts with the reason.
    let message = json.pointer("/message").and_then(Value::as_str).unwrap_or_default();
    message.split_once(": ").map(|(reason, _)| reason.to_owned()).unwrap_or_default()
}

fn reasons_of(list: Option<&Value>) -> Vec<String> {
    let all = list.and_then(Value::as_array).into_iter().flatten();
    all.filter_map(|one| one.pointer("/reason")).filter_map(Value::as_str).map(str::to_owned).collect()
}
