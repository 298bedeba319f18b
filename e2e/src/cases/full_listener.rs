//! Leaked connections fill the listener for clients. Its broker stays in sync, and serves no new client.

use std::net::TcpStream;

use anyhow::Result;

use crate::cases::effective_config::{expect_condition, expect_no_condition, set_dynamic};
use crate::cluster::TestCluster;
use crate::cluster::node::TestNode;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::wait;

const MAX_CONNECTIONS: usize = 10;

const REASON: &str = "ListenerNotResponding";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/full-listener", 3, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster =
        TestCluster::from_spec(context.testbed, &context.folder, &ClusterSpec::new("4.4.0", NodeLayout::Combined))?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    cluster.client()?.round_trip("orders", 3)?;
    let full = cluster.node("demo-0")?;
    let other = cluster.node("demo-2")?;
    expect_verdict(context, other, 200, "")?;

    let connections = fill(full)?;
    expect_condition(context, full, REASON)?;
    expect_verdict(context, other, 503, "is not accepting new connections")?;
    expect_verdict(context, full, 200, "")?;

    let further = fill(other)?;
    expect_condition(context, other, REASON)?;
    expect_verdict(context, other, 200, "")?;

    drop((connections, further));
    expect_no_condition(context, full, REASON)?;
    expect_verdict(context, cluster.node("demo-1")?, 200, "")
}

fn fill(node: &TestNode) -> Result<Vec<TcpStream>> {
    set_dynamic(node, 9091, "listener.name.client.max.connections", &MAX_CONNECTIONS.to_string())?;
    let mut address = node.agent()?.read_address()?;
    address.set_port(9092);
    (0..2 * MAX_CONNECTIONS).map(|_| Ok(TcpStream::connect(address)?)).collect()
}

pub(crate) fn expect_verdict(context: &CaseContext<'_>, node: &TestNode, status: u16, cause: &str) -> Result<()> {
    context.eventually(&format!("the stop check of {} gives {status}", node.pod), || {
        let response = node.agent()?.get("/v1/safe-to-stop")?;
        wait::holds(response.status == status && response.body.contains(cause), || response.body)
    })
}
