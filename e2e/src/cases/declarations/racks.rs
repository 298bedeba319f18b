//! Four brokers in three racks: the placement of the first topics, a changed replication factor, and a writer that is not
//! among the first brokers.

use std::collections::BTreeSet;

use anyhow::Result;
use kraftlet::kafka::TopicReference;

use crate::api_stand_in::ApiStandIn;
use crate::cases::declarations::declaring_cluster::DeclaringCluster;
use crate::cases::drain::throttle;
use crate::cluster::settings::SmallLayout;
use crate::harness::case::CaseContext;
use crate::wait;
use crate::workload::{TOPIC, Workload};

const COMBINED_POOL: &str = "- {statefulSet: demo, roles: [broker, controller], replicas: 1}\n";

/// The tens of a node id are its rack.
const POOLS: &str = "\
- {statefulSet: demo, roles: [broker, controller], replicas: 1, rack: a, nodeIds: {first: 10, last: 19}}
- {statefulSet: east, roles: [broker], replicas: 2, rack: b, nodeIds: {first: 20, last: 29}}
- {statefulSet: west, roles: [broker], replicas: 1, rack: c, nodeIds: {first: 30, last: 39}}
";

const LAST_POD: &str = "west-0";

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let declaring = &mut DeclaringCluster::new(context, "4.4.0", SmallLayout::Combined(1), "")?;
    declaring.cluster.edit_settings(|text| text.replace(COMBINED_POOL, POOLS) + &throttle(1_000_000))?;
    declaring.cluster.add_pods(["east-0", "east-1", LAST_POD].map(str::to_owned).into());

    first_topics_span_all_racks(declaring)?;
    factor_changes_under_load(declaring)?;
    single_replica_needs_a_lower_minimum_first(declaring)?;
    later_broker_removes_a_user(declaring)
}

fn entries(factor: usize) -> String {
    format!(
        "{{name: orders, partitions: 12, replicationFactor: 3}}, {{name: {TOPIC}, partitions: 3, replicationFactor: {factor}}}"
    )
}

fn first_topics_span_all_racks(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.write_topics(&entries(2))?;
    declaring.cluster.init_all()?;
    for pod in ["demo-0", "east-0", "east-1"] {
        declaring.cluster.start_sidecar(pod)?;
        declaring.cluster.start_kafka(pod)?;
    }
    let api = ApiStandIn::start(&declaring.cluster)?;
    declaring.context.eventually("status shows that the topics wait for the third rack", || {
        let status = api.plugin("status")?.output();
        wait::holds(status.contains("These brokers are not serving yet: 30"), || status)
    })?;

    declaring.cluster.start_sidecar(LAST_POD)?;
    declaring.cluster.start_kafka(LAST_POD)?;
    declaring.cluster.wait_for_all_brokers()?;
    declaring.expect_report("topics", |report| report["applied"] == 3)?;
    expect_racks(declaring, "orders", 3)
}

fn factor_changes_under_load(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    let context = declaring.context;
    let api = ApiStandIn::start(&declaring.cluster)?;
    let command = format!("rebalance --topic {TOPIC}");
    let load = Workload::start(&declaring.cluster, &declaring.cluster.client()?.properties, 100)?;

    let differences = declaring.commit(&entries(3), 1)?;
    declaring.expect_difference(&differences, &command)?;
    api.plugin(&format!("{command} --dry-run"))?.require_success("the dry run")?;
    expect_racks(declaring, TOPIC, 2)?;

    // The command cannot reach all four agents in this time.
    let interrupted = api.plugin(&format!("{command} --timeout 3s"))?;
    context.verify_observed("the change has only begun", interrupted.code() == 1, interrupted.output())?;
    for pod in declaring.cluster.pods() {
        declaring.cluster.node_mut(&pod)?.sidecar.kill()?;
        declaring.cluster.start_sidecar(&pod)?;
    }
    declaring.expect_report("topics", |report| report["applied"].is_number())?;
    api.plugin(&command)?.require_success(&command)?;
    expect_racks(declaring, TOPIC, 3)?;

    let differences = declaring.commit(&entries(2), 1)?;
    declaring.expect_difference(&differences, &format!("{command} --confirm"))?;
    let refused = api.plugin(&command)?;
    context.verify_observed("a lower factor needs --confirm", refused.code() == 2, refused.output())?;
    expect_racks(declaring, TOPIC, 3)?;
    api.plugin(&format!("{command} --confirm"))?.require_success(&command)?;
    expect_racks(declaring, TOPIC, 2)?;
    expect_racks(declaring, "orders", 3)?;

    context.verify_that("no write has failed, and no record is lost", load.stop()?.0.verify())?;
    context.eventually("no throttle remains", || {
        let keys = declaring.cluster.client()?.call(&["dynamic", "30"])?.concat();
        wait::holds(!keys.iter().any(|key| key.contains("throttled")), || keys.join(", "))
    })
}

fn single_replica_needs_a_lower_minimum_first(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    let api = ApiStandIn::start(&declaring.cluster)?;
    declaring.commit("{name: single, replicationFactor: 1}", 1)?;
    declaring.commit("{name: single, replicationFactor: 3}", 0)?;
    let refused = api.plugin("rebalance --topic single")?;
    let has_advice = refused.code() == 2 && refused.output().contains("Declare min.insync.replicas: 1");
    declaring.context.verify_observed("a copy that would stop the writes is refused", has_advice, refused.output())?;

    declaring.commit("{name: single, replicationFactor: 3, config: {min.insync.replicas: 1}}", 0)?;
    api.plugin("rebalance --topic single")?.require_success("the rebalance")?;
    declaring.commit("{name: single, replicationFactor: 3}", 1)?;
    expect_racks(declaring, "single", 3)
}

/// The first three of seven brokers never start.
fn later_broker_removes_a_user(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.change_secret(&[("shop", "s1"), ("leaver", "l1")], 2)?;
    let down = "- {statefulSet: down, roles: [broker], replicas: 3, nodeIds: {first: 0, last: 9}}\n";
    declaring.cluster.edit_settings(|text| text.replace(POOLS, &format!("{down}{POOLS}")))?;

    // The agents take the brokers and the topics from the same file.
    declaring.commit(&format!("{}, {{name: later}}", entries(2)), 3)?;
    declaring.change_secret(&[("shop", "s1")], 1)?;
    declaring.verify_logins(&[("shop", "s1", true), ("leaver", "l1", false)])
}

/// Each partition has this number of replicas, all in different racks.
fn expect_racks(declaring: &DeclaringCluster<'_>, topic: &str, count: usize) -> Result<()> {
    declaring.context.eventually(&format!("each partition of {topic} is in {count} racks"), || {
        let mut partitions = Vec::new();
        let name = [TopicReference::Name(topic)];
        declaring.query(async |kafka| kafka.read_topics(&name, |_, topic| partitions = topic.partitions).await)?;
        let is_spread = partitions.iter().all(|partition| {
            let racks = BTreeSet::from_iter(partition.replicas.iter().map(|id| id.to_string().chars().next()));
            partition.replicas.len() == count && racks.len() == count
        });
        wait::holds(is_spread && !partitions.is_empty(), || format!("{partitions:?}"))
    })
}
