//! Which faults page. The Java client decides whether a fault is an outage, and the shipped rules must agree.
//!
//! Each fault lasts about a minute. Its last scrapes are then repeated, so that the rules keep their real delays.

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result};
use regex::Regex;

use crate::agent::READ_PORT;
use crate::cases::faults::impairments::impair;
use crate::cases::faults::{follower, kill, wait_until_stoppable};
use crate::faults::driver::Driver;
use crate::faults::impairment::Impairment;
use crate::faults::processes::network::CLIENTS;
use crate::faults::processes::system::ProcessSystem;
use crate::faults::steps::Step::{self, Heal, Mend, Pause, Strike};
use crate::faults::steps::{Direction, Fault};
use crate::faults::write_rules::are_writes_failing;
use crate::harness::case::CaseContext;
use crate::http_client::BlockingHttpClient;
use crate::recorded_metrics::{
    FiredAlerts, RecordedMetrics, TargetResponses, agent_labels, record_metrics, shipped_rules,
};

struct AlertTrials<'a, 'scope, 'run> {
    context: &'a CaseContext<'a>,
    system: &'a ProcessSystem,
    driver: &'a mut Driver<'scope, 'run>,
    /// The faults with another result than expected. One of them hides no later one.
    surprises: Vec<&'static str>,
}

#[derive(Debug, Clone, Copy)]
enum ExpectedAlerts {
    /// Clients fail, and this alert pages.
    NamedPage(&'static str),
    /// Clients fail, and any alert pages.
    Page,
    /// Kafka works around some faults, depending on who leads.
    PageIfClientsFail,
    /// Clients fail, and nothing pages. The monitoring guide lists these faults.
    Unseen,
}

const PODS: [&str; 3] = ["demo-0", "demo-1", "demo-2"];

/// Kafka shrinks an ISR within 45 s, an agent reads it within 15 s, and the repeated scrapes follow.
const FAULT_TIME: Duration = Duration::from_secs(75);

/// For a fault that needs no timeout of Kafka. The client calls 20 s without an acknowledgement an outage.
const SHORT_FAULT_TIME: Duration = Duration::from_secs(40);

const SCRAPE_PAUSE: Duration = Duration::from_secs(3);

/// Longer than the delays of the warnings about nodes.
const PROLONGATION: Duration = Duration::from_mins(30);

const PAGE_WITHIN_S: i64 = 300;

/// The client and the agents need far fewer.
const MAX_CONNECTIONS: usize = 50;

pub(super) fn whole_cluster(
    context: &CaseContext<'_>,
    system: &ProcessSystem,
    driver: &mut Driver<'_, '_>,
) -> Result<()> {
    verify_quiet_start(context, system)?;
    let mut trials = AlertTrials { context, system, driver, surprises: Vec::new() };

    system.set_default(context, &format!("listener.name.client.max.connections={MAX_CONNECTIONS}"))?;
    let connections = fill_listeners(system)?;
    trials.judge(
        "full-listeners",
        [Pause(FAULT_TIME)],
        ExpectedAlerts::NamedPage("KraftletBrokersTakeNoConnections"),
    )?;
    drop(connections);

    let no_broker = ExpectedAlerts::NamedPage("KraftletNoReadyBroker");
    let losses = PODS.map(|pod| Fault::LostMachine { pod: pod.to_owned() });
    let all_off = losses.clone().map(Strike);
    trials.driver.execute([Heal])?;
    trials.judge("all-machines-off", [&all_off[..], &[Pause(SHORT_FAULT_TIME)]].concat(), no_broker)?;

    // A stand-in for a start without DNS: no node finds another one.
    let topology = trials.driver.topology();
    let cut =
        |pod: &str| Fault::Partition { pod: pod.to_owned(), peers: topology.peers_of(pod), direction: Direction::Both };
    let isolated_start = [all_off, PODS.map(cut).map(Strike), losses.map(Mend)].concat();
    trials.driver.execute([Heal])?;
    trials.judge("isolated-start", [isolated_start, vec![Pause(SHORT_FAULT_TIME)]].concat(), no_broker)?;

    let crashes = [Strike(kill("demo-0")), Strike(kill("demo-1")), Pause(SHORT_FAULT_TIME)];
    trials.driver.execute([Heal])?;
    trials.judge("two-crashes", crashes, ExpectedAlerts::Page)?;
    trials.conclude()
}

pub(super) fn one_node(context: &CaseContext<'_>, system: &ProcessSystem, driver: &mut Driver<'_, '_>) -> Result<()> {
    // `doctor` is judged too, and tries only the addresses of brokers that have served for a minute.
    driver.execute([Pause(FAULT_TIME)])?;

    let mut trials = AlertTrials { context, system, driver, surprises: Vec::new() };
    let dead_address = [impair("demo-1", Impairment::DeadClientAddress), Pause(SHORT_FAULT_TIME)];
    trials.judge("dead-address", dead_address, ExpectedAlerts::Unseen)?;

    for (name, by, time) in [
        ("no-new-connections", Impairment::NoNewConnections, FAULT_TIME),
        ("stalled-follower", Impairment::BlockedThreads { name: "ReplicaFetcher" }, FAULT_TIME),
        // The ISR flaps. The repeated scrapes must last longer than the 10 s in which it is complete again.
        ("wrong-mtu", Impairment::SmallMtu { bytes: 1400 }, 2 * FAULT_TIME),
        ("pauses", Impairment::Pauses { seconds: 6 }, SHORT_FAULT_TIME),
    ] {
        // The agents remember the previous fault for a while, and report only one fault of a node.
        trials.driver.execute([Heal])?;
        PODS.iter().try_for_each(|pod| wait_until_stoppable(system, pod))?;

        let sick = follower(trials.driver)?;
        trials.judge(name, [impair(&sick, by), Pause(time)], ExpectedAlerts::PageIfClientsFail)?;
    }
    trials.conclude()
}

impl AlertTrials<'_, '_, '_> {
    /// Takes the steps of a fault, and compares its alerts with the experience of the client.
    fn judge(&mut self, name: &'static str, steps: impl IntoIterator<Item = Step>, want: ExpectedAlerts) -> Result<()> {
        let file = self.context.log_path.with_extension(format!("{name}.jsonl"));
        fs::write(&file, "")?;
        record_metrics(&file, SCRAPE_PAUSE, || scrape(self.system), || self.driver.execute(steps))?;

        let history = self.driver.history();
        let (_, last) = history.observations().last().context("the client has observed nothing")?;
        let clients_fail = are_writes_failing(&history) || last.serving_new_clients.is_empty();

        let mut metrics = RecordedMetrics::read(&file)?;
        metrics.prolong(PROLONGATION)?;
        let fired = metrics.fired_alerts(self.context, &shipped_rules()?)?;
        self.context.report(&format!("{name}: clients fail: {clients_fail}; alerts: {fired:?}\n"));

        let paged = pages(&fired);
        let is_expected = match want {
            ExpectedAlerts::NamedPage(alert) => clients_fail && paged.contains(&alert),
            ExpectedAlerts::Page => clients_fail && !paged.is_empty(),
            ExpectedAlerts::PageIfClientsFail => !clients_fail || !paged.is_empty(),
            ExpectedAlerts::Unseen => clients_fail && paged.is_empty(),
        };
        if !is_expected {
            self.surprises.push(name);
        }
        Ok(())
    }

    fn conclude(self) -> Result<()> {
        self.context.verify_observed("each fault has its alerts", self.surprises.is_empty(), self.surprises.join(", "))
    }
}

/// The critical alerts that have fired in time.
fn pages(fired: &FiredAlerts) -> Vec<&str> {
    let in_time = fired.iter().filter(|(_, seconds)| **seconds <= PAGE_WITHIN_S);
    in_time.filter_map(|(alert, _)| alert.strip_prefix("critical ")).collect()
}

fn scrape(system: &ProcessSystem) -> Result<TargetResponses> {
    let machines = &system.kubelet.machines;
    let of_pod = |pod| {
        let client = BlockingHttpClient::new((machines.address(pod), READ_PORT).into(), SCRAPE_PAUSE);
        let response = client.get_on_new_connection("/metrics").ok().filter(|response| response.status == 200);
        (agent_labels("default", "demo", pod), response.map(|response| response.body))
    };
    machines.enter(CLIENTS, || Ok(PODS.map(of_pod).into()))
}

/// The connections above the limit wait in the backlog, and take each slot that becomes free.
fn fill_listeners(system: &ProcessSystem) -> Result<Vec<TcpStream>> {
    let machines = &system.kubelet.machines;
    let addresses = PODS.map(|pod| (machines.address(pod), 9092)).repeat(MAX_CONNECTIONS + 15);
    machines.enter(CLIENTS, || addresses.iter().map(|address| Ok(TcpStream::connect(address)?)).collect())
}

fn verify_quiet_start(context: &CaseContext<'_>, system: &ProcessSystem) -> Result<()> {
    let fault = Regex::new("ControllerWedged|BrokerFenced|BrokerFrozen|QuorumMajorityLost|QuorumLeaderless")?;
    for pod in PODS {
        let log = fs::read_to_string(system.kubelet.cluster.folder.join(format!("{pod}.sidecar.log")))?;
        let is_quiet = log.contains("QuorumHealthy") && !fault.is_match(&log);
        context.verify_observed(&format!("{pod} has logged no fault at its start"), is_quiet, &log)?;
    }
    Ok(())
}
