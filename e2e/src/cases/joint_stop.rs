//! Calls the preStop hooks of all nodes at once. Then it stops one Kafka after the other, as kubelets of different speeds
//! would, so that the last combined node has no quorum for its controlled shutdown.

use std::collections::BTreeMap;
use std::thread;

use anyhow::{Context, Result, anyhow};

use crate::agent_poller::AgentPoller;
use crate::agent_poller::PodSelection::All;
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout, ReloadFlag};
use crate::harness::case::{CaseContext, CaseTag, TestCase};

/// Kafka's `LogManager` writes it after it has closed all logs.
pub(crate) const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";

pub(crate) const JOINT_STOP_LINE: &str = "is shutting down together with all other nodes";

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |spec: ClusterSpec| {
        TestCase::standalone(CaseTag::Kafka, format!("kafka/joint-stop/{spec}"), spec.nodes() + 1, move |context| {
            run(context, &spec)
        })
    };
    vec![
        case(ClusterSpec::new("4.4.0", NodeLayout::Combined)),
        case(ClusterSpec::new("3.9.2", NodeLayout::Combined)),
        case(ClusterSpec::new("4.4.0", NodeLayout::Dedicated).replicas(2).reload(ReloadFlag::AdminApi)),
    ]
}

fn run(context: &CaseContext<'_>, spec: &ClusterSpec) -> Result<()> {
    let mut cluster = TestCluster::from_spec(context.testbed, &context.folder, spec)?;
    // By default, an agent whose peers respond too slowly gives up its wait after 10 s.
    cluster.edit_settings(|text| format!("agent: {{terminationGracePeriodSeconds: 300}}\n{text}"))?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    AgentPoller::start(&cluster)?.expect(context, 1, &[(All, "readyz", "200"), (All, "quorum", "Healthy")])?;
    let brokers = cluster.brokers()?;
    let mut controllers = cluster.pods();
    controllers.retain(|pod| !brokers.contains(pod));
    let mut hooks = BTreeMap::new();
    for pod in cluster.pods() {
        let agent = cluster.node(&pod)?.agent()?;
        hooks.insert(pod, thread::spawn(move || agent.prestop()));
    }
    for pod in brokers.iter().chain(&controllers) {
        hooks.remove(pod).context("no hook")?.join().map_err(|_| anyhow!("the thread of {pod} has panicked"))??;
        let node = cluster.node_mut(pod)?;
        // The deadline of this call ends before Kafka's own wait for a controller.
        node.kafka.stop()?;
        context.verify_that(
            &format!("{pod} knows that all nodes stop"),
            node.sidecar.check_logged(0, &[JOINT_STOP_LINE]),
        )?;
        if brokers.contains(pod) {
            context
                .verify(&format!("{pod} has ended cleanly"), node.data_folder().join(CLEAN_SHUTDOWN_FILE).exists())?;
            context.verify(
                "no dedicated controller may stop yet",
                controllers.iter().all(|pod| !hooks[pod].is_finished()),
            )?;
        }
        node.sidecar.stop()?;
    }
    // Kafka 4 writes no line of this logger after SIGTERM.
    if controllers.is_empty() && spec.release.starts_with("3.") {
        let last = cluster.node(brokers.last().context("no broker")?)?;
        let logged = last.kafka.check_logged(0, &["exception waiting for controlled shutdown"]);
        context.verify_that("the engine has ended the wait of the last node", logged)?;
    }
    cluster.bring_up()
}
