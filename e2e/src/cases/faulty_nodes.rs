//! Nodes are killed or suspended, or are rejected by their peers. The agents of all nodes must report
//! the right state, and the probes of the other nodes must not fail.
//!
//! A voter counts as silent after controller.quorum.fetch.timeout.ms (2 s), a broker as fenced after
//! broker.session.timeout.ms (18 s here).

use std::fs;

use anyhow::{Context, Result, anyhow, ensure};

use crate::agent_poller::PodSelection::{All, Faulty, NotFaulty, Observers, Pod, Voters};
use crate::agent_poller::{AgentExpectation, AgentPoller};
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout, QuorumType};
use crate::harness::case::{CaseContext, CaseTag, TestCase};

/// How long the agents must report the expected values, in seconds.
const HOLD_S: u64 = 3;

/// The topics of the scenarios start with this text. They have three replicas and min.insync.replicas=2.
const TOPIC_PREFIX: &str = "kept";

type FaultScenario = fn(&mut FaultyNodesTest<'_>) -> Result<()>;

/// One case for each scenario. Those with the same spec share a cluster. The scenario that removes a disk comes last,
/// because it changes files of the cluster.
pub(crate) fn cases() -> Vec<TestCase> {
    let combined = ClusterSpec::new("4.4.0", NodeLayout::Combined);
    let dedicated = ClusterSpec::new("3.9.2", NodeLayout::Dedicated).quorum(QuorumType::Dynamic);
    let scenarios: [(&ClusterSpec, &str, FaultScenario); 9] = [
        (&dedicated, "controller-frozen", controller_suspended),
        (&dedicated, "majority-killed", majority_killed),
        (&dedicated, "broker-frozen", broker_suspended),
        (&dedicated, "brokers-killed", brokers_killed),
        (&dedicated, "controller-untrusted", controller_untrusted),
        (&combined, "follower-killed", follower_killed),
        (&combined, "majority-killed", majority_killed),
        (&combined, "controller-frozen", controller_suspended),
        (&combined, "slow-start", slow_start),
    ];
    let mut cases = Vec::new();
    for spec in [&dedicated, &combined] {
        let (name, own_spec) = (format!("kafka/sick-nodes/young-cluster/{spec}"), spec.clone());
        let case = TestCase::standalone(CaseTag::Kafka, name, spec.nodes() + 1, move |context| {
            starting_cluster(context, &own_spec)
        });
        cases.push(case);
    }
    for (spec, name, scenario) in scenarios {
        let (case_name, own_spec) = (format!("kafka/sick-nodes/{name}/{spec}"), spec.clone());
        let case = TestCase::shared(case_name, spec.clone(), move |context, cluster| {
            let mut test = FaultyNodesTest::start(context, cluster, &own_spec, name)?;
            let from = test.agents.position();
            scenario(&mut test)?;
            test.agents.verify_others_unaffected(from)
        });
        cases.push(case);
    }
    cases
}

/// At first only the agents run. They must be alive, and must report neither a ready node nor a formed quorum. Then
/// Kafka is started.
fn starting_cluster(context: &CaseContext<'_>, spec: &ClusterSpec) -> Result<()> {
    let mut cluster = TestCluster::from_spec(context.testbed, &context.folder, spec)?;
    cluster.init_all()?;
    cluster.start_sidecars()?;
    let mut agents = AgentPoller::start(&cluster)?;
    agents.set_faulty(&cluster.pods());
    let starting =
        [(All, "livez", "200"), (All, "readyz", "503 .*"), (All, "startupz", "503 .*"), (All, "quorum", "Forming")];
    agents.expect(context, HOLD_S, &starting)?;
    cluster.start_all()?;
    cluster.wait_for_all_brokers()?;
    expect_voters_known_at_start(context, &cluster)?;
    agents.expect(context, HOLD_S, &HEALTHY)?;
    agents.verify_others_unaffected(0)
}

/// Each node must read the voters from its disk or its settings before it fetches a record. Otherwise a broker can
/// forget them, and is fenced after the next change of the leader (see `initial_voters` in
/// `kraftlet::storage::metadata_dir`).
fn expect_voters_known_at_start(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let voters: Vec<String> = cluster.voter_ids()?.iter().map(|id| format!("{id}=VoterNode")).collect();
    let texts: Vec<&str> = ["Starting voters are"].into_iter().chain(voters.iter().map(String::as_str)).collect();
    for node in cluster.nodes.values() {
        let claim = format!("Kafka in {} starts with the voters {voters:?}", node.pod);
        context.verify_that(&claim, node.kafka.check_logged(0, &texts))?;
    }
    Ok(())
}

/// What all agents of a healthy cluster with three voters report.
const HEALTHY: [AgentExpectation<'_>; 7] = [
    (All, "livez", "200"),
    (All, "readyz", "200"),
    (All, "startupz", "200"),
    (All, "safe-to-stop", "200"),
    (All, "quorum", "Healthy"),
    (All, "spare", "1"),
    (All, "conditions", "none"),
];

struct FaultyNodesTest<'a> {
    context: &'a CaseContext<'a>,
    spec: &'a ClusterSpec,
    cluster: &'a mut TestCluster,
    agents: AgentPoller,
}

impl<'a> FaultyNodesTest<'a> {
    /// Waits until the cluster is healthy, and creates a topic for this scenario. The replicas of the previous topic
    /// may still be out of sync.
    fn start(
        context: &'a CaseContext<'a>,
        cluster: &'a mut TestCluster,
        spec: &'a ClusterSpec,
        scenario: &str,
    ) -> Result<Self> {
        let agents = AgentPoller::start(cluster)?;
        let test = Self { context, spec, cluster, agents };
        test.expect_health()?;
        test.cluster.client()?.round_trip(&format!("{TOPIC_PREFIX}-{scenario}"), 100)?;
        Ok(test)
    }

    /// All agents must be alive, all nodes but the faulty ones must be ready, and these expectations must be met.
    fn expect(&self, expectations: &[AgentExpectation<'_>]) -> Result<()> {
        self.expect_for(HOLD_S, expectations)
    }

    fn expect_for(&self, hold_s: u64, expectations: &[AgentExpectation<'_>]) -> Result<()> {
        let probes = [(All, "livez", "200"), (Faulty, "readyz", "503 .*"), (NotFaulty, "readyz", "200")];
        self.agents.expect(self.context, hold_s, &[&probes[..], expectations].concat())
    }

    fn expect_health(&self) -> Result<()> {
        self.agents.expect(self.context, HOLD_S, &HEALTHY)
    }

    /// One of three voters is faulty. Its own agent must report `status`, and the other agents that no other voter may
    /// stop.
    fn expect_one_voter_faulty(&self, status: &str) -> Result<()> {
        self.expect(&[
            (Faulty, "controller", status),
            (All, "quorum", "Degraded"),
            (All, "spare", "0"),
            (Voters, "safe-to-stop", "503 .*QuorumMajorityAtRisk.*"),
            (Observers, "safe-to-stop", "200"),
        ])
    }

    fn leader(&self) -> Result<String> {
        self.cluster.pod_of(self.agents.leader_id()?)
    }

    fn followers(&self) -> Result<[String; 2]> {
        let leader = self.leader()?;
        let mut controllers = self.cluster.controllers()?;
        controllers.retain(|pod| *pod != leader);
        <[String; 2]>::try_from(controllers).map_err(|found| anyhow!("the followers are {found:?}; want two"))
    }

    fn broker(&self, index: usize) -> Result<String> {
        self.cluster.brokers()?.into_iter().nth(index).with_context(|| format!("there is no broker {index}"))
    }

    fn kill(&mut self, pod: &str) -> Result<()> {
        self.context.note(format_args!("killing Kafka in {pod}"));
        self.cluster.node_mut(pod)?.kafka.kill()
    }

    fn suspend(&self, pod: &str) -> Result<()> {
        self.context.note(format_args!("suspending Kafka in {pod}"));
        self.cluster.node(pod)?.kafka.suspend()
    }

    fn stop_pod(&mut self, pod: &str) -> Result<()> {
        self.agents.allow_outage(pod);
        self.cluster.stop_pod(pod)
    }
}

fn follower_killed(test: &mut FaultyNodesTest<'_>) -> Result<()> {
    let [pod, _] = test.followers()?;
    test.agents.set_faulty([&pod]);
    test.kill(&pod)?;
    test.expect_one_voter_faulty("Silent")?;
    if test.spec.layout == NodeLayout::Combined {
        // One replica of each partition is lost too. It leaves the ISR when the session of the broker ends, and the
        // agents read the partitions every ten seconds.
        test.expect(&[(NotFaulty, "safe-to-stop", "503 .*QuorumMajorityAtRisk.*PartitionsAtMinIsr.*")])?;
        for other in test.cluster.pods().iter().filter(|other| **other != pod) {
            let named = test.cluster.node(other)?.agent()?.check_response_contains("/v1/safe-to-stop", TOPIC_PREFIX);
            test.context.verify_that(&format!("the agent of {other} names the topic {TOPIC_PREFIX}"), named)?;
        }
    }
    test.cluster.start_kafka(&pod)?;
    test.expect_health()
}

/// Without a quorum, brokers and combined nodes must stay ready. They must not stop, because no other broker could take
/// over their partitions. A dedicated controller is not ready without a quorum.
fn majority_killed(test: &mut FaultyNodesTest<'_>) -> Result<()> {
    let leader = test.leader()?;
    let [other, last] = test.followers()?;
    test.agents.set_faulty([&leader, &other]);
    test.kill(&leader)?;
    test.kill(&other)?;
    if test.spec.layout == NodeLayout::Dedicated {
        test.agents.faulty.insert(last);
    }
    test.expect(&[
        (All, "quorum", "MajorityLost"),
        (All, "spare", "null"),
        (NotFaulty, "safe-to-stop", "503 .*LeaderElectionUnavailable.*"),
    ])?;
    test.cluster.start_kafka(&leader)?;
    test.cluster.start_kafka(&other)?;
    test.expect_health()
}

/// The leader accepts connections and does not respond, so the other voters must elect a new leader.
fn controller_suspended(test: &mut FaultyNodesTest<'_>) -> Result<()> {
    let leader = test.leader()?;
    test.agents.set_faulty([&leader]);
    test.suspend(&leader)?;
    test.expect_one_voter_faulty("Silent|Wedged")?;
    test.cluster.node(&leader)?.kafka.resume()?;
    test.expect_health()
}

/// The other brokers must stay ready and must not stop. The controllers may stop, because the quorum has all its
/// voters.
fn broker_suspended(test: &mut FaultyNodesTest<'_>) -> Result<()> {
    let pod = test.broker(1)?;
    test.agents.set_faulty([&pod]);
    test.suspend(&pod)?;
    test.expect(&[
        (Faulty, "broker", "Frozen|Fenced"),
        (All, "quorum", "Healthy"),
        (All, "spare", "1"),
        (Pod(test.broker(0)?), "safe-to-stop", "503 .*"),
        (Pod(test.broker(2)?), "safe-to-stop", "503 .*"),
        (Voters, "safe-to-stop", "200"),
    ])?;
    test.cluster.node(&pod)?.kafka.resume()?;
    test.expect_health()
}

/// Two of three replicas are lost, and the controllers remove them from the ISR. The remaining broker must report that
/// no record can be produced, and must stay ready. This needs dedicated controllers, because only a quorum can change
/// the ISR.
fn brokers_killed(test: &mut FaultyNodesTest<'_>) -> Result<()> {
    let (remaining, killed) = (test.broker(0)?, [test.broker(1)?, test.broker(2)?]);
    test.agents.set_faulty(&killed);
    killed.iter().try_for_each(|pod| test.kill(pod))?;
    test.expect(&[
        (All, "quorum", "Healthy"),
        (All, "spare", "1"),
        (Pod(remaining.clone()), "conditions", ".*PartitionsUnderMinIsr.*"),
        (Pod(remaining.clone()), "safe-to-stop", "503 .*"),
    ])?;
    let status = test.cluster.node(&remaining)?.agent()?.get("/v1/status")?.body;
    let message = "fewer replicas are in sync than min.insync.replicas";
    let named = status.lines().any(|line| line.contains(TOPIC_PREFIX) && line.contains(message));
    let claim = format!("{remaining} reports \"{message}\" for the topic {TOPIC_PREFIX}");
    test.context.verify_observed(&claim, named, status)?;
    killed.iter().try_for_each(|pod| test.cluster.start_kafka(pod))?;
    test.expect_health()
}

/// The pod of a controller restarts with keystore and truststore of another CA, as with a wrong Secret. Its old stores
/// are deleted, because in Kubernetes they are in an emptyDir.
fn controller_untrusted(test: &mut FaultyNodesTest<'_>) -> Result<()> {
    let [pod, _] = test.followers()?;
    test.agents.set_faulty([&pod]);
    let settings = fs::read_to_string(test.cluster.settings_file())?;
    let folder = test.cluster.folder.clone();
    let own = format!("folder: \"{}/ca\"", folder.display());
    ensure!(settings.contains(&own), "the settings do not contain {own}");
    let foreign = folder.join("foreign.yaml");
    fs::write(&foreign, settings.replace(&own, &format!("folder: \"{}/foreign-ca\"", folder.display())))?;
    let stores = test.cluster.node(&pod)?.run_folder().join("tls");

    test.stop_pod(&pod)?;
    fs::remove_dir_all(&stores)?;
    let lines = test.cluster.node(&pod)?.kafka.log_lines();
    test.cluster.try_init(&pod, &foreign, &[])?.require_success(&format!("kraftlet init of {pod}"))?;
    test.cluster.start_sidecar_with(&pod, &foreign)?;
    test.cluster.start_kafka(&pod)?;
    let node = test.cluster.node(&pod)?;
    test.context.eventually(&format!("Kafka in {pod} logs that its peers reject it"), || {
        let rejected = node.kafka.check_logged(lines, &["authentication error"]);
        rejected.or_else(|_| node.kafka.check_logged(lines, &["Failed authentication"]))
    })?;
    // Longer than an election may take, because the agents do not report a worse state during an election.
    let expectations = [
        (Faulty, "quorum", "Unknown"),
        (Faulty, "conditions", ".*QuorumUnknown.*"),
        (NotFaulty, "quorum", "Degraded"),
        (NotFaulty, "spare", "0"),
    ];
    test.expect_for(3 * HOLD_S, &expectations)?;
    test.stop_pod(&pod)?;
    fs::remove_dir_all(&stores)?;
    test.cluster.start_pod(&pod)?;
    test.expect_health()
}

/// After a kill, a broker recovers its log segments before it serves clients. Kafka is suspended during the recovery,
/// so that it takes as long as with a slow disk or a large log.
fn slow_start(test: &mut FaultyNodesTest<'_>) -> Result<()> {
    let [pod, _] = test.followers()?;
    let id = test.cluster.node(&pod)?.id()?.to_string();
    test.cluster.client()?.call(&["fill", "large", &id, "200", "100", "10"])?;
    test.agents.set_faulty([&pod]);
    test.kill(&pod)?;
    test.expect_for(1, &[(Faulty, "startupz", "503 MetadataNotApplied"), (Faulty, "recovery", "null")])?;
    let lines = test.cluster.node(&pod)?.kafka.log_lines();
    test.cluster.start_kafka(&pod)?;
    let node = test.cluster.node(&pod)?;
    test.context.eventually(&format!("Kafka in {pod} recovers its log segments"), || {
        node.kafka.check_logged(lines, &["partition=large-", "Recovering unflushed segment"])
    })?;
    test.suspend(&pod)?;
    test.expect(&[
        (Faulty, "startupz", "503 LogRecoveryRunning,MetadataNotApplied"),
        (Faulty, "recovery", "[1-9][0-9]*"),
    ])?;
    test.cluster.node(&pod)?.kafka.resume()?;
    test.expect_health()?;
    let recovery = test.agents.last(&pod, "recovery");
    test.context.verify("the agent no longer reports a recovery", recovery.as_deref() == Some("null"))?;
    // Its partitions have one replica, so the next scenario would remove their only disk.
    test.cluster.client()?.call(&["delete", "large"]).map(drop)
}
