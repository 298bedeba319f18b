//! How often a healthy broker may stop at the first request, and how long that request takes.

#[path = "../../../tests/it/support/stand_in_node.rs"]
mod stand_in_node;

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use serde_json::json;

use self::stand_in_node::{AgentTraffic, StandInNode};
use crate::agent::AgentClient;
use crate::bench::{BenchmarkFigure, percentile};
use crate::cases::full_listener::expect_verdict;
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::harness::case::{CaseContext, TestCase};
use crate::machine::Prerequisite;
use crate::machine::cgroups::{CgroupMounts, CpuResources};
use crate::process::output_of;
use crate::saturating_producers::{ProducerMode, SaturatingProducers};
use crate::supervisor::run_name;
use crate::workload::Workload;
use crate::{bench, wait};

struct VerdictBenchmark<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    figures: Vec<BenchmarkFigure>,
}

struct TimedVerdict {
    refusal: Option<String>,
    seconds: f64,
}

/// The webhook's request.
const REQUEST: &str = "/v1/safe-to-stop?wait=5s";

/// The resources of the injected sidecar.
const BURSTABLE: CpuResources = CpuResources { request_millis: 10, limit_millis: None };
const GUARANTEED: CpuResources = CpuResources { request_millis: 250, limit_millis: Some(250) };

/// An agent keeps a result for this time, and at most twice the duration of its check longer.
const RESULT_LIFETIME: Duration = Duration::from_millis(3200);

const LATENESS: Duration = Duration::from_secs(2);

/// The goals, less a margin for chance.
const MIN_SAFE_PERCENT: f64 = 90.0;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/verdicts", run).needs([Prerequisite::Root, Prerequisite::Cgroups])]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut benchmark = VerdictBenchmark::start(context)?;
    let cluster = &benchmark.cluster;
    let broker = cluster.first_broker()?;
    let properties = broker.run_folder().join("client.properties");
    let classes = SaturatingProducers::compile(&context.testbed.cache, cluster)?;
    let producers = SaturatingProducers::start(cluster, broker, &classes, 50, Ok)?;
    benchmark.measure("idle", BURSTABLE, 100.0, ask_all_nodes)?;

    let workload = Workload::start(&benchmark.cluster, &properties, 500)?;
    benchmark.measure("500 records a second", BURSTABLE, 100.0, ask_all_nodes)?;
    workload.stop()?;

    let before = producers.counters()?;
    producers.set_mode(ProducerMode::AcksAll)?;
    benchmark.measure("saturated, Guaranteed", GUARANTEED, 95.0, ask_all_nodes)?;
    benchmark.measure("saturated", BURSTABLE, 95.0, ask_all_nodes)?;
    context.report(&format!("a saturated write took {} ms\n", producers.counters()?.latency_ms_since(&before)?));
    producers.set_mode(ProducerMode::Paused)?;

    let _stand_ins = add_stand_ins(&benchmark.cluster)?;
    benchmark.measure("100 nodes, one agent 2 s late", GUARANTEED, 100.0, ask_beside_late_agent)?;
    bench::report(context, &benchmark.figures)
}

impl<'a> VerdictBenchmark<'a> {
    /// The requests of the three Kafkas add up to the machine's cores, so a sidecar gets no more than its own request.
    fn start(context: &'a CaseContext<'a>) -> Result<Self> {
        let testbed = context.testbed;
        let spec = ClusterSpec::new("4.4.0", NodeLayout::Combined);
        let mut cluster = TestCluster::of_binary(testbed, &context.folder, &spec, testbed.release_binary()?)?;
        cluster.edit_settings(|text| text.replace("last: 253}", "last: 2}"))?;
        cluster.bring_up()?;

        let request_millis = 1000 * thread::available_parallelism()?.get() / cluster.nodes.len();
        for node in cluster.nodes.values() {
            limit_cpu(context, node.kafka.pid()?, CpuResources { request_millis, limit_millis: None })?;
        }
        Ok(Self { context, cluster, figures: Vec::new() })
    }

    fn measure(
        &mut self,
        name: &str,
        cpu: CpuResources,
        goal_percent: f64,
        ask: fn(&TestCluster, usize) -> Result<Vec<TimedVerdict>>,
    ) -> Result<()> {
        self.restart_sidecars(cpu)?;
        let verdicts = ask(&self.cluster, self.context.testbed.size(8, 34))?;
        verdicts.iter().flat_map(|verdict| &verdict.refusal).for_each(|body| self.context.note(body));

        let safe = verdicts.iter().filter(|verdict| verdict.refusal.is_none()).count();
        let seconds = Vec::from_iter(verdicts.iter().map(|verdict| verdict.seconds));
        self.context.report(&format!(
            "{name}: {safe} of {} safe; median {:.2} s, longest {:.2} s\n",
            verdicts.len(),
            percentile(&seconds, 50),
            percentile(&seconds, 100),
        ));

        let percent = 100.0 * safe as f64 / verdicts.len() as f64;
        self.figures.push(BenchmarkFigure::at_least(
            format!("{name}, % safe"),
            percent,
            goal_percent,
            MIN_SAFE_PERCENT,
        ));
        Ok(())
    }

    fn restart_sidecars(&mut self, cpu: CpuResources) -> Result<()> {
        for pod in self.cluster.pods() {
            self.cluster.node_mut(&pod)?.sidecar.kill_if_started();
            self.cluster.start_sidecar(&pod)?;
            limit_cpu(self.context, self.cluster.node(&pod)?.sidecar.pid()?, GUARANTEED)?;
        }
        for node in self.cluster.nodes.values() {
            expect_verdict(self.context, node, 200, "")?;
        }

        // An agent with a small request might never get through the step above.
        for node in self.cluster.nodes.values() {
            limit_cpu(self.context, node.sidecar.pid()?, cpu)?;
        }
        wait::pause(2 * RESULT_LIFETIME);
        Ok(())
    }
}

fn limit_cpu(context: &CaseContext<'_>, pid: u32, cpu: CpuResources) -> Result<()> {
    CgroupMounts::of_machine().limit_cpu(&format!("{}-{pid}", run_name(&context.testbed.run_folder)), pid, cpu)
}

/// The nodes are asked at the same time, as in a drain of several machines.
fn ask_all_nodes(cluster: &TestCluster, rounds: usize) -> Result<Vec<TimedVerdict>> {
    thread::scope(|scope| {
        let mut callers = Vec::new();
        for node in cluster.nodes.values() {
            let agent = node.agent()?;
            callers.push(scope.spawn(move || Vec::from_iter((0..rounds).map(|_| first_verdict(&agent)))));
        }

        let mut verdicts = Vec::new();
        for caller in callers {
            verdicts.extend(caller.join().map_err(|_| anyhow!("a caller has panicked"))?);
        }
        verdicts.into_iter().collect()
    })
}

/// The late agent is that of a real node, because the stop needs no stand-in.
fn ask_beside_late_agent(cluster: &TestCluster, rounds: usize) -> Result<Vec<TimedVerdict>> {
    let late = &cluster.node("demo-1")?.sidecar;
    let mut verdicts = Vec::new();
    for _ in 0..rounds {
        let agent = cluster.node("demo-0")?.agent()?;
        late.suspend()?;
        let caller = thread::spawn(move || first_verdict(&agent));
        wait::pause(LATENESS);
        late.resume()?;
        verdicts.push(caller.join().map_err(|_| anyhow!("the caller has panicked"))??);
    }
    Ok(verdicts)
}

/// Returns when the agent has dropped the result, so that the next request is a first one too.
fn first_verdict(agent: &AgentClient) -> Result<TimedVerdict> {
    let began = Instant::now();
    let response = agent.get(REQUEST)?;
    let seconds = began.elapsed().as_secs_f64();

    // The agent keeps checking until a caller has got the result.
    if response.body.contains("PeerNotQueried") {
        wait::until("the check has ended", || {
            let body = agent.get(REQUEST)?.body;
            wait::holds(!body.contains("PeerNotQueried"), || body)
        })?;
    }
    wait::pause(RESULT_LIFETIME + 2 * began.elapsed());
    Ok(TimedVerdict { refusal: (response.status != 200).then_some(response.body), seconds })
}

/// Adds 97 brokers without partitions to the settings. A verdict queries the listener and the agent of each.
fn add_stand_ins(cluster: &TestCluster) -> Result<Vec<StandInNode>> {
    let pool = "{statefulSet: more, roles: [broker], replicas: 97, nodeIds: {first: 3, last: 99}}";
    cluster.edit_settings(|text| text.replace("last: 2}\n", &format!("last: 2}}\n- {pool}\n")))?;
    let pods = Vec::from_iter((0..97).map(|ordinal| format!("more-{ordinal}")));
    for pod in &pods {
        output_of(cluster.kraftlet_command(pod).args(["init", "--settings"]).arg(cluster.settings_file()))?;
    }

    let mut stand_ins = Vec::new();
    for (node_id, pod) in (3..).zip(pods) {
        let run_folder = cluster.folder.join("pods").join(pod).join("run");
        let status = json!({"stop": null, "node": {"nodeId": node_id}});
        stand_ins.push(StandInNode::start(&run_folder, status.to_string(), &AgentTraffic::default()));
    }
    Ok(stand_ins)
}
