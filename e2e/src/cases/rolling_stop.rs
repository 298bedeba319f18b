//! Stops all nodes of a cluster under load one after another, as the kubelet does: it calls the preStop hook
//! (`/v1/prestop`), and stops the containers after the response.

use std::{fs, thread};

use anyhow::{Result, anyhow, bail};
use serde_json::Value;

use crate::agent_poller::AgentPoller;
use crate::agent_poller::PodSelection::All;
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::cluster_under_load::ClusterUnderLoad;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::http_client::AgentHttpResponse;

/// BrokerLifecycleManager logs this text each time that the broker is unfenced.
const UNFENCED: &str = "The broker has been unfenced";

pub(crate) fn cases() -> Vec<TestCase> {
    let spec = ClusterSpec::new("4.4.0", NodeLayout::Combined);
    vec![TestCase::standalone(CaseTag::Kafka, format!("kafka/rolling-stop/{spec}"), spec.nodes() + 2, move |context| {
        run(context, TestCluster::from_spec(context.testbed, &context.folder, &spec)?)
    })]
}

fn run(context: &CaseContext<'_>, cluster: TestCluster) -> Result<()> {
    cluster.edit_settings(|text| format!("properties: {{all: {{auto.leader.rebalance.enable: 'false'}}}}\n{text}"))?;
    let mut loaded = ClusterUnderLoad::start(cluster)?;
    let mut agents = AgentPoller::start(&loaded.cluster)?;
    expect_ready(context, &agents)?;
    for pod in loaded.cluster.pods() {
        context.note(format_args!("stopping the pod {pod}"));
        expect_safe_to_stop(context, &pod, &loaded.cluster.node(&pod)?.agent()?.prestop()?)?;
        replace_pod(context, &mut loaded.cluster, &mut agents, &pod)?;
    }
    elect_leaders(context, &loaded.cluster)?;
    two_simultaneous_stops(context, &mut loaded.cluster, &mut agents)?;
    loaded.stop_workload_allowing_interruptions(context).map(drop)
}

/// The broker that restarted last leads no partition.
fn elect_leaders(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let agent = cluster.node("demo-2")?.agent()?;
    let first = agent.execute_order("/v1/elect-leaders")?;
    context.verify_observed("the last broker has partitions left to lead", first.contains(" left for "), &first)?;
    agent.expect_order_result(context, "/v1/elect-leaders", "leads all partitions")
}

fn expect_ready(context: &CaseContext<'_>, agents: &AgentPoller) -> Result<()> {
    let expectations =
        [(All, "livez", "200"), (All, "readyz", "200"), (All, "quorum", "Healthy"), (All, "safe-to-stop", "200")];
    agents.expect(context, 1, &expectations)
}

fn expect_safe_to_stop(context: &CaseContext<'_>, pod: &str, response: &AgentHttpResponse) -> Result<()> {
    let json: Value = serde_json::from_str(&response.body).unwrap_or_default();
    let claim = format!("the preStop hook of {pod} responds that it is safe to stop");
    context.verify_observed(&claim, json["safe"] == true, &response.body)
}

/// Stops a pod and starts it again. The other pods must stay ready.
fn replace_pod(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    agents: &mut AgentPoller,
    pod: &str,
) -> Result<()> {
    let from = agents.position();
    agents.set_faulty([&pod.to_owned()]);
    agents.allow_outage(pod);
    cluster.stop_pod(pod)?;
    cluster.start_pod(pod)?;
    expect_ready(context, agents)?;
    agents.verify_others_unaffected(from)
}

/// Two pods are deleted at the same time. The one with the lower node id may stop first. The other one must get its
/// response only after the first one has restarted and its broker is unfenced.
fn two_simultaneous_stops(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    agents: &mut AgentPoller,
) -> Result<()> {
    let pods = cluster.pods();
    let [first, .., second] = pods.as_slice() else { bail!("the pods are {pods:?}; want two or more") };
    context.note(format_args!("stopping the pods {second} and {first} at the same time"));
    let clients = [cluster.node(second)?.agent()?, cluster.node(first)?.agent()?];
    let [second_stop, first_stop] = clients.map(|agent| thread::spawn(move || agent.prestop()));
    let response = first_stop.join().map_err(|_| anyhow!("the thread of {first} has panicked"))??;
    expect_safe_to_stop(context, first, &response)?;
    context.verify(&format!("{second} has no response yet"), !second_stop.is_finished())?;
    agents.set_faulty([first]);
    agents.allow_outage(first);
    cluster.stop_pod(first)?;
    context.verify(&format!("{second} has no response while {first} is stopped"), !second_stop.is_finished())?;
    let before = times_unfenced(cluster, first)?;
    cluster.start_pod(first)?;
    let response = second_stop.join().map_err(|_| anyhow!("the thread of {second} has panicked"))??;
    expect_safe_to_stop(context, second, &response)?;
    let unfenced = times_unfenced(cluster, first)? > before;
    context.verify(&format!("the broker of {first} was unfenced before {second} got its response"), unfenced)?;
    // The hook has waited until the broker is unfenced, not until its pod is ready.
    agents.starting = Some(first.clone());
    replace_pod(context, cluster, agents, second)
}

fn times_unfenced(cluster: &TestCluster, pod: &str) -> Result<usize> {
    let log = fs::read(&cluster.node(pod)?.kafka.log)?;
    Ok(String::from_utf8_lossy(&log).matches(UNFENCED).count())
}
