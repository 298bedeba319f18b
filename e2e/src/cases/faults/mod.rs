//! Random faults on clusters of processes, the negative controls of the checker, and scripted histories of faults that
//! once made a verdict false. "Random faults" in `e2e/README.md` describes them.

mod impairments;
mod alerts;

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::cluster::spec::{ClusterSpec, NodeLayout, QuorumType};
use crate::faults::checker::Rule;
use crate::faults::driver::{Driver, drive};
use crate::faults::history::Event;
use crate::faults::outages::SILENCE_UNKNOWN_FOR;
use crate::faults::processes::system::ProcessSystem;
use crate::faults::seeds::{RunLength, conclude, for_each_seed, run_seed};
use crate::faults::steps::Step::{Begin, Heal, Mend, Pause, Strike};
use crate::faults::steps::{Container, Direction, Fault, Work};
use crate::faults::system::SystemUnderTest;
use crate::faults::timeline::timeline;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::{Prerequisite, apt};
use crate::process::run_command;
use crate::{tls, wait};

type Script = fn(&CaseContext<'_>, &ProcessSystem, &mut Driver<'_, '_>) -> Result<()>;

const COMBINED: ClusterSpec = ClusterSpec::new("4.4.0", NodeLayout::Combined).quorum(QuorumType::Dynamic);
const DEDICATED: ClusterSpec = ClusterSpec::new("4.4.0", NodeLayout::Dedicated).quorum(QuorumType::Dynamic);

/// A seed selects its cluster by the remainder of a division.
const CLUSTERS: [ClusterSpec; 4] =
    [COMBINED, DEDICATED, COMBINED.quorum(QuorumType::Static).replicas(5), DEDICATED.quorum(QuorumType::Static)];

/// A node is killed during a revocation, and the stop of another one is requested. Then a link breaks during renewals.
const FIXED_SEED: u64 = 15_320;
const FIXED_EPISODES: usize = 2;

/// Long enough for a false verdict to be recorded after the time in which a fault cannot be known.
const EXPOSURE: Duration = SILENCE_UNKNOWN_FOR.saturating_mul(2);

/// An agent and a readiness probe need half a minute at most. No JVM starts meanwhile.
const REACTION_DEADLINE: Duration = Duration::from_secs(100);

pub(crate) fn cases() -> Vec<TestCase> {
    let scripted = |name: &'static str, spec: ClusterSpec, script: Script| {
        let nodes = spec.nodes();
        let body = move |context: &CaseContext<'_>| {
            ProcessSystem::run(context, &spec, |system| {
                conclude(context, system, "script", &drive(context, system, |driver| script(context, system, driver))?)
            })
        };
        case(name, nodes, body)
    };
    vec![
        case("fixed-seed", 3, |context| seed(context, FIXED_SEED, RunLength::Episodes(FIXED_EPISODES))),
        case("processes", 7, |context| {
            let seeds = context.testbed.size(1, 2) * CLUSTERS.len();
            let minutes = context.testbed.size(3, 5);
            for_each_seed(seeds, minutes, |number, length| seed(context, number, length))
        }),
        case("negative-controls", 3, negative_controls),
        scripted("scripted/leader-clock-set-back", DEDICATED, leader_clock_set_back),
        scripted("scripted/stop-after-crash", DEDICATED, stop_after_crash),
        scripted("scripted/unreachable-by-name", COMBINED, unreachable_by_name),
        scripted("scripted/tls-after-clock-step", COMBINED, tls_after_clock_step),
        scripted("scripted/locked-directory", COMBINED, locked_directory),
        scripted("scripted/cut-off-broker", COMBINED, cut_off_broker),
        scripted("scripted/returning-broker", DEDICATED, returning_broker),
        scripted("scripted/vote-of-a-new-disk", COMBINED, vote_of_a_new_disk),
        scripted("impaired/slow-disk", COMBINED.replicas(5), impairments::slow_disk),
        scripted("impaired/slow-brokers", DEDICATED, impairments::slow_brokers),
        scripted("impaired/slow-dns", COMBINED, impairments::slow_dns),
        scripted("impaired/saturated", COMBINED, impairments::saturated),
        scripted("impaired/wrong-mtu", COMBINED, impairments::wrong_mtu),
        scripted("impaired/stalled-follower", COMBINED, impairments::stalled_follower),
        scripted("impaired/stuck-leader", COMBINED, impairments::stuck_leader),
        scripted("impaired/no-new-connections", COMBINED, impairments::no_new_connections),
        scripted("impaired/dead-address", COMBINED, impairments::dead_address),
        scripted("impaired/pauses", COMBINED, impairments::pauses),
        scripted("impaired/rejected-agents", COMBINED, impairments::rejected_agents),
        scripted("impaired/offline-partitions", COMBINED, impairments::offline_partitions),
        scripted("alerts/whole-cluster", COMBINED, alerts::whole_cluster).needs_programs(&[apt::PROMTOOL]),
        scripted("alerts/one-node", COMBINED, alerts::one_node).needs_programs(&[apt::PROMTOOL]),
        scripted("busy-machine", COMBINED, impairments::busy_machine),
    ]
}

fn case(name: &str, nodes: u32, body: impl Fn(&CaseContext<'_>) -> Result<()> + Send + Sync + 'static) -> TestCase {
    // Two more for the client and the plugin.
    let case = TestCase::standalone(CaseTag::Kafka, format!("faults/{name}"), nodes + 2, body);
    case.needs([Prerequisite::Root]).needs_programs(&[apt::IP, apt::NFT, apt::FAKETIME])
}

fn seed(context: &CaseContext<'_>, seed: u64, length: RunLength) -> Result<()> {
    let spec = &CLUSTERS[seed as usize % CLUSTERS.len()];
    ProcessSystem::run(context, spec, |system| run_seed(context, system, seed, length))
}

/// The case itself breaks four rules on real Kafka, and the checker must find each. The rule for memory and descriptors
/// has its control in `checker.rs`.
fn negative_controls(context: &CaseContext<'_>) -> Result<()> {
    ProcessSystem::run(context, &COMBINED, |system| {
        let outcome = drive(context, system, |driver| {
            let certificate = driver.present_new_certificate()?;
            system.recorder().record(Event::Revoked(certificate));
            driver.execute([Strike(kill("demo-0")), Pause(SILENCE_UNKNOWN_FOR)])?;
            driver.wait_for("two nodes acknowledge records", |observed| {
                (observed.quorum.is_some() && !observed.acknowledged.is_empty()).then_some(())
            })?;
            system.recorder().record(Event::Stopped("demo-1".to_owned()));
            driver.execute([Strike(kill("demo-1")), Strike(kill("demo-2"))])?;
            for node in &system.topology().nodes {
                fs::remove_dir_all(system.kubelet.disk(&node.pod)?.join("log/history-0"))?;
            }
            driver.execute([Heal])?;
            driver.read_records()?;
            // The driver does not know this fault, and so does not mend it.
            system.strike(&kill("demo-2"))?;
            driver.time_to_heal = SILENCE_UNKNOWN_FOR;
            Ok(())
        })?;
        context.note(timeline(&outcome.history, &outcome.violations));
        for rule in [Rule::RevokedIsRefused, Rule::StopsAreSafe, Rule::NoRecordLost, Rule::ClusterHeals] {
            let is_found = outcome.violations.iter().any(|violation| violation.rule == rule);
            let observed = format_args!("{:?}, {:?}", outcome.violations, outcome.error);
            context.verify_observed(&format!("the checker finds the violation of {rule:?}"), is_found, observed)?;
        }
        Ok(())
    })
}

/// Kafka then reports fetches in the leader's future. The quorum nearly always still commits, so it needs its remaining voters.
fn leader_clock_set_back(_: &CaseContext<'_>, _: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    let leader = driver.leader()?;
    let follower = follower(driver)?;
    let step = Fault::ClockStep { pod: leader, seconds: -120 };
    driver.execute([Strike(step), Pause(EXPOSURE), Strike(kill(&follower)), Pause(EXPOSURE)])
}

/// Kafka lists a dead broker as in sync until its session has expired.
fn stop_after_crash(_: &CaseContext<'_>, system: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    wait_until_stoppable(system, "demo-broker-1")?;
    let stop = Work::Stop("demo-broker-1".to_owned());
    driver.execute([Strike(kill("demo-broker-0")), Pause(Duration::from_secs(3)), Begin(stop), Pause(EXPOSURE)])
}

/// Such a node keeps fetching, so Kafka lists it as in sync.
fn unreachable_by_name(_: &CaseContext<'_>, system: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    wait_until_stoppable(system, "demo-0")?;
    let fault = Fault::WrongDns { pod: "demo-2".to_owned(), resolves_to: "demo-1".to_owned() };
    driver.execute([Strike(fault), Pause(EXPOSURE), Begin(Work::Stop("demo-0".to_owned())), Pause(EXPOSURE)])
}

/// The step is longer than the deadline of the wait, so the clock cannot catch up meanwhile.
fn tls_after_clock_step(context: &CaseContext<'_>, system: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    let pod = follower(driver)?;
    let leader = driver.leader()?;
    let machines = &system.kubelet.machines;
    let address = format!("{}:9640", machines.address(&pod));
    let handshake = || machines.enter(&leader, || tls::presented_fingerprint(&address, None));
    context.eventually("the agent's port completes a handshake with a peer", handshake)?;
    driver.execute([Strike(Fault::ClockStep { pod: pod.clone(), seconds: -3600 })])?;
    let claim = "it does so after its clock was set back";
    context.verify_that(claim, wait::poll(REACTION_DEADLINE, claim, || Ok(handshake()))).map(drop)
}

/// After a forced deletion, the new pod can start while the Kafka of the old one still runs.
fn locked_directory(context: &CaseContext<'_>, system: &ProcessSystem, _: &mut Driver<'_, '_>) -> Result<()> {
    let cluster = &system.kubelet.cluster;
    // The new pod has another address and another run folder.
    let settings = cluster.folder.join("new-pod.yaml");
    fs::write(&settings, fs::read_to_string(cluster.settings_file())?.replace("{pod}/run", "{pod}/new-run"))?;
    let mut init = cluster.kraftlet_command("demo-0");
    let init =
        run_command(&mut system.kubelet.machines.command("demo-3", init.args(["init", "--settings"]).arg(settings))?)?;
    let is_refused = init.code() == 1 && init.stderr.contains("LogDirLocked");
    context.verify_observed("init refuses a directory that a running Kafka has locked", is_refused, init.output())
}

fn cut_off_broker(context: &CaseContext<'_>, system: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    let pod = follower(driver)?;
    let id = driver.topology().id_of(&pod).context("the pod has no node")?;
    let cut = Fault::Partition { pod: pod.clone(), peers: vec![driver.leader()?], direction: Direction::Outbound };
    driver.execute([Strike(cut)])?;
    driver.wait_for("Kafka has fenced the broker", |observed| {
        let is_removed = observed.partitions.iter().all(|partition| !partition.in_sync.contains(&id));
        (is_removed && !observed.partitions.is_empty()).then_some(())
    })?;
    let claim = "its agent responds, and its pod is the only one that is not ready";
    let observed = wait::poll(REACTION_DEADLINE, claim, || {
        let pods = system.pods_not_ready()?;
        let is_only_one = pods == std::slice::from_ref(&pod) && system.kubelet.passes(&pod, "/livez");
        Ok(wait::holds(is_only_one, || format!("not ready: {pods:?}")))
    });
    context.verify_that(claim, observed)
}

/// The old disk loses its vote before the new one gets it. Meanwhile the quorum has two voters, and needs both.
fn vote_of_a_new_disk(_: &CaseContext<'_>, _: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    let pod = follower(driver)?;
    driver.execute([Strike(Fault::LostDisk { pod })])
}

/// The partitions need the returning broker as soon as it is in sync, which its agent learns later.
fn returning_broker(_: &CaseContext<'_>, system: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    wait_until_stoppable(system, "demo-broker-0")?;
    driver.execute([Strike(kill("demo-broker-0")), Strike(kill("demo-broker-2")), Pause(EXPOSURE)])?;
    driver.execute([Mend(kill("demo-broker-0")), Pause(2 * EXPOSURE)])
}

fn kill(pod: &str) -> Fault {
    Fault::Kill { pod: pod.to_owned(), container: Container::Kafka }
}

fn follower(driver: &Driver<'_, '_>) -> Result<String> {
    let leader = driver.leader()?;
    let mut controllers = driver.topology().nodes.iter().filter(|node| node.is_controller);
    Ok(controllers.find(|node| node.pod != leader).context("there is no follower")?.pod.clone())
}

/// A verdict that is negative for another reason would hide a false one.
fn wait_until_stoppable(system: &ProcessSystem, pod: &str) -> Result<()> {
    wait::until(&format!("{pod} is safe to stop"), || wait::holds(system.permits_stop(pod), || "it is not".to_owned()))
}
