//! Approvals on real Kafka, without a webhook. Records that are dated ten days back show what each broker keeps.

use std::fs;

use anyhow::{Context, Result};
use kraftlet::kafka::{AclPermission, ConnectionError, KafkaConnection, TopicReference};

use crate::cases::live_properties::read_config;
use crate::cluster::TestCluster;
use crate::cluster::node::TestNode;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::wait;

/// A controller, the pool `broker` with two brokers, and later the pool `small` with one.
struct Pools<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    /// For new names.
    counter: u32,
}

const RETENTION: &str = "log.retention.ms";
const DAY: &str = "86400000";
const MONTH: &str = "2592000000";
const BROKERS: [&str; 2] = ["broker-0", "broker-1"];

/// By default, Kafka checks the retention after 30 s, and then every five minutes.
const FAST: &str = "log.retention.check.interval.ms: 500, log.initial.task.delay.ms: 15000";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/approvals/pools", 4, pools),
        TestCase::standalone(CaseTag::Kafka, "kafka/approvals/one-node", 1, one_node),
    ]
}

/// The approval at the end of a message.
pub(crate) fn printed_approval(message: &str) -> Result<&str> {
    let entry = message
        .find("{resource: ")
        .map(|start| &message[start..])
        .with_context(|| format!("no approval in {message}"))?;
    let end = entry.find("expires: ").and_then(|start| Some(start + entry[start..].find('}')?));
    Ok(&entry[..=end.context("the approval is cut off")?])
}

/// Replaces `approvals` in the settings.
pub(crate) fn set_approvals(cluster: &TestCluster, entries: &str) -> Result<()> {
    cluster.edit_settings(|text| {
        let others = Vec::from_iter(text.lines().filter(|line| !line.starts_with("approvals: "))).join("\n");
        format!("approvals: [{entries}]\n{others}\n")
    })
}

/// Waits for a condition with this text, and returns its message.
pub(crate) fn expect_message(context: &CaseContext<'_>, node: &TestNode, want: &str) -> Result<String> {
    let message = context.eventually(&format!("{} reports {want:?}", node.pod), || {
        let messages = messages(node)?;
        messages.iter().find(|message| message.contains(want)).cloned().with_context(|| messages.join("\n"))
    })?;
    context.note(&message);
    Ok(message)
}

/// Those of the conditions that raise the alerts about changes that are not applied.
pub(crate) fn messages(node: &TestNode) -> Result<Vec<String>> {
    let status = node.agent()?.status()?;
    let conditions = status["conditions"].as_array().into_iter().flatten();
    let held =
        conditions.filter(|one| one["reason"] == "PropertyNotApplied" || one["reason"] == "DeclarationNotApplied");
    Ok(held.filter_map(|one| one["message"].as_str()).map(str::to_owned).collect())
}

fn pools(context: &CaseContext<'_>) -> Result<()> {
    let cluster = small_cluster(context, "4.4.0", SmallLayout::Dedicated(1), LOCAL_CA)?;
    cluster.edit_settings(|text| {
        text.replace("replicas: 1, nodeIds: {first: 10}", "replicas: 2, nodeIds: {first: 10, last: 19}")
    })?;
    let mut pools = Pools { context, cluster, counter: 0 };
    pools.cluster.add_pods(vec!["broker-1".to_owned()]);
    pools.commit(24)?;
    pools.cluster.bring_up()?;
    pools.cluster.start_sidecars()?;
    pools.cluster.set_formed()?;

    pools.broker_that_missed_an_extension_keeps_the_records()?;
    pools.replaced_disk_gets_the_held_value()?;
    pools.broker_that_was_down_follows_an_approval_once()?;
    pools.new_pool_differs_only_with_an_approval()
}

impl Pools<'_> {
    fn broker_that_missed_an_extension_keeps_the_records(&mut self) -> Result<()> {
        self.cluster.stop_pod("broker-1")?;
        self.commit(720)?;
        self.expect_applied("broker-0", MONTH)?;
        self.commit(24)?;
        self.expect_held("broker-0", MONTH)?;

        self.start("broker-1")?;
        self.expect_held("broker-1", MONTH)?;
        self.verify_keeps(11, true)
    }

    /// The value by hand for the whole cluster is not taken for the retention of the pool.
    fn replaced_disk_gets_the_held_value(&mut self) -> Result<()> {
        let by_hand = "kafka configs --alter --entity-type brokers --entity-default";
        self.cluster.stop_pod("broker-0")?;
        self.start("broker-0")?;
        run_tools(self.context, &self.cluster, &format!("{by_hand} --add-config {RETENTION}=-1"))?;

        self.cluster.stop_pod("broker-1")?;
        fs::remove_dir_all(self.cluster.node("broker-1")?.data_folder())?;
        let accepted = kraftlet::cluster::AcceptedLoss::instruction("broker-1", std::time::SystemTime::now());
        let entry = accepted.split('`').nth(1).context("no entry")?;
        self.cluster
            .edit_settings(|text| text.replace("storage:\n", &format!("storage:\n  formatEmptyDiskOf: [{entry}]\n")))?;
        self.start("broker-1")?;
        let file = fs::read_to_string(self.cluster.node("broker-1")?.properties_file())?;
        self.context.verify_observed(
            "init writes the pool's retention",
            file.contains("\nlog.retention.hours=720\n") && !file.contains(RETENTION),
            &file,
        )?;

        run_tools(self.context, &self.cluster, &format!("{by_hand} --delete-config {RETENTION}"))?;
        BROKERS.iter().try_for_each(|pod| self.expect_held(pod, MONTH).map(drop))
    }

    fn broker_that_was_down_follows_an_approval_once(&mut self) -> Result<()> {
        let message = self.expect_held("broker-0", MONTH)?;
        let approval = printed_approval(&message)?;
        self.cluster.stop_pod("broker-1")?;
        set_approvals(&self.cluster, approval)?;
        self.expect_applied("broker-0", DAY)?;

        let (unexpired, _) = approval.split_once("expires: ").context("no date")?;
        set_approvals(&self.cluster, &format!("{unexpired}expires: 2020-01-01}}"))?;
        self.start("broker-1")?;
        self.expect_applied("broker-1", DAY)?;
        self.verify_keeps(11, false)?;

        // An extension, and a rollback to the commit with the approval.
        self.commit(720)?;
        BROKERS.iter().try_for_each(|pod| self.expect_applied(pod, MONTH))?;
        set_approvals(&self.cluster, approval)?;
        self.commit(24)?;
        for pod in BROKERS {
            let message = self.expect_held(pod, MONTH)?;
            self.context.verify("the used approval is not printed again", printed_approval(&message)? != approval)?;
        }
        self.verify_keeps(10, true)?;
        self.commit(720)
    }

    /// A variable gives the new pool a retention of one day.
    fn new_pool_differs_only_with_an_approval(&mut self) -> Result<()> {
        let pool = "- {statefulSet: small, roles: [broker], replicas: 1, nodeIds: {first: 20}}\nhost:";
        self.cluster.edit_settings(|text| text.replacen("host:", pool, 1))?;
        self.cluster.add_pods(vec!["small-0".to_owned()]);
        self.start("small-0")?;
        let message = self.expect_held("small-0", MONTH)?;
        self.verify_keeps(20, true)?;
        set_approvals(&self.cluster, printed_approval(&message)?)?;
        self.expect_applied("small-0", DAY)?;

        set_approvals(&self.cluster, "")?;
        let pods = self.cluster.pods();
        for pod in &pods {
            self.cluster.node_mut(pod)?.sidecar.kill()?;
            self.cluster.node_mut(pod)?.kafka.kill()?;
        }
        pods.iter().try_for_each(|pod| self.launch(pod))?;
        self.context.note("after a full stop and start, each pool has its own retention");
        self.expect_applied("small-0", DAY)?;
        BROKERS.iter().try_for_each(|pod| self.expect_applied(pod, MONTH))
    }

    fn commit(&self, hours: u32) -> Result<()> {
        self.context.note(format_args!("commit {hours} hours"));
        self.cluster.set_properties(&format!("all: {{{FAST}, log.retention.hours: {hours}}}"))
    }

    fn launch(&mut self, pod: &str) -> Result<()> {
        let variable = (pod == "small-0").then_some(("KAFKA_LOG_RETENTION_MS", DAY));
        let settings = self.cluster.settings_file();
        wait::until(&format!("init of {pod} succeeds"), || {
            self.cluster.try_init(pod, &settings, variable.as_slice())?.require_success("init")
        })?;

        let mut sidecar = self.cluster.kraftlet_command(pod);
        self.cluster
            .node_mut(pod)?
            .sidecar
            .start(sidecar.args(["sidecar", "--settings"]).arg(settings).envs(variable))?;
        self.cluster.start_kafka(pod)
    }

    fn start(&mut self, pod: &str) -> Result<()> {
        self.launch(pod)?;
        self.cluster.wait_for_brokers(self.cluster.pods().len() - 1)
    }

    fn expect_applied(&self, pod: &str, want: &str) -> Result<()> {
        let node = self.cluster.node(pod)?;
        self.context.eventually(&format!("{pod} has {want} ms, and holds nothing back"), || {
            let report = node.agent()?.status()?["properties"].take();
            let found = (retention_of(node)?, messages(node)?);
            wait::holds(report["inForce"] == true && found.0 == want && found.1.is_empty(), || format!("{found:?}"))
        })
    }

    fn expect_held(&self, pod: &str, want: &str) -> Result<String> {
        let node = self.cluster.node(pod)?;
        let message = expect_message(self.context, node, "log.retention.ms from 30d to 1d deletes records")?;
        self.context
            .eventually(&format!("{pod} keeps {want} ms"), || wait::holds(retention_of(node)? == want, String::new))?;
        Ok(message)
    }

    /// Writes an old record to this broker, and waits until Kafka has checked the retention there twice.
    fn verify_keeps(&mut self, broker: u32, is_kept: bool) -> Result<()> {
        self.counter += 1;
        let [topic, first, second] = ["old", "expired-a", "expired-b"].map(|name| format!("{name}-{}", self.counter));
        let create = format!("kafka topics --create --replica-assignment {broker} --topic");
        let expired = "--config retention.ms=1000";
        run_tools(
            self.context,
            &self.cluster,
            &format!("{create} {topic}\n{create} {first} {expired}\n{create} {second} {expired}"),
        )?;

        self.cluster.client()?.call(&["backdate", &topic])?;
        for witness in [&first, &second] {
            self.cluster.client()?.call(&["backdate", witness])?;
            wait::until("Kafka deletes an expired record", || {
                wait::holds(!has_record(&self.cluster, witness)?, String::new)
            })?;
        }
        self.context.verify(
            &format!("broker {broker} keeps an old record: {is_kept}"),
            has_record(&self.cluster, &topic)? == is_kept,
        )
    }
}

fn one_node(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", SmallLayout::Combined(1), LOCAL_CA)?;
    let base = fs::read_to_string(cluster.settings_file())?;
    let settings = |hours: u32, more: &str| {
        format!(
            "{base}{more}\nproperties: {{all: {{{FAST}, allow.everyone.if.no.acl.found: true, log.retention.hours: {hours}}}}}\n"
        )
    };
    cluster.edit_settings(|_| settings(720, ""))?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;

    let commit = |hours: u32, more: &str| cluster.edit_settings(|_| settings(hours, more));
    cut_waits_for_a_pinned_topic(context, &cluster, &commit)?;
    compacted_topic_gets_partitions(context, &cluster, &commit)?;
    let used_approval = last_acl_keeps_its_topic_closed(context, &cluster, &commit)?;

    cluster.restart_all()?;
    cluster.edit_settings(|_| settings(24, &used_approval))?;
    expect_message(context, cluster.node("demo-0")?, "acl/topic/pay")?;
    expect_principals(context, &cluster, &["kraftlet:closed"])
}

type Commit<'a> = &'a dyn Fn(u32, &str) -> Result<()>;

/// The pin of `late` waits for its own approval, because its entry also changes the policy. Kafka rejects the entry of `bad`.
fn cut_waits_for_a_pinned_topic(context: &CaseContext<'_>, cluster: &TestCluster, commit: Commit<'_>) -> Result<()> {
    let node = cluster.node("demo-0")?;
    for topic in ["pinned", "late", "bad", "other"] {
        cluster.client()?.call(&["backdate", topic])?;
    }
    commit(24, "")?;
    let message = expect_message(context, node, "pool/demo")?;
    let approval = printed_approval(&message)?;

    let pin = |topic: &str, more: &str| format!("{{name: {topic}, config: {{retention.ms: {MONTH}, {more}}}}}");
    let bad = pin("bad", "min.compaction.lag.ms: 2, max.compaction.lag.ms: 1");
    let entries =
        |late: &str| format!("topics: [{}, {}, {bad}]\napprovals: [{approval}]", pin("pinned", ""), pin("late", late));
    commit(24, &entries("cleanup.policy: 'compact,delete'"))?;
    expect_message(context, node, "is held back until the declared retention is applied to 1 topic (late)")?;
    context.verify("the cut has waited", has_record(cluster, "other")?)?;

    commit(24, &entries(""))?;
    for topic in ["other", "bad"] {
        context
            .eventually("the cut deletes an old record", || wait::holds(!has_record(cluster, topic)?, String::new))?;
    }
    context
        .verify("the pinned topics have lost nothing", has_record(cluster, "pinned")? && has_record(cluster, "late")?)
}

fn compacted_topic_gets_partitions(context: &CaseContext<'_>, cluster: &TestCluster, commit: Commit<'_>) -> Result<()> {
    let entries = |count: usize| {
        let entry = |name| format!("{{name: {name}, partitions: {count}, config: {{cleanup.policy: compact}}}}");
        format!("topics: [{}, {}, {{name: seconds, config: {{retention.ms: 604800}}}}]", entry("table"), entry("empty"))
    };
    let expect = |topic: &str, want: usize| {
        context.eventually(&format!("{topic} has {want} partitions"), || {
            let mut found = 0;
            let name = [TopicReference::Name(topic)];
            query(cluster, async |kafka| kafka.read_topics(&name, |_, topic| found = topic.partitions.len()).await)?;
            wait::holds(found == want, || found.to_string())
        })
    };
    let node = cluster.node("demo-0")?;
    commit(24, &entries(1))?;
    expect("table", 1)?;
    expect_message(context, node, "looks like seconds")?;
    expect("seconds", 0)?;
    cluster.client()?.call(&["backdate", "table"])?;

    commit(24, &entries(3))?;
    let message = expect_message(context, node, "topic/table")?;
    expect("empty", 3)?;
    expect("table", 1)?;
    set_approvals(cluster, printed_approval(&message)?)?;
    expect("table", 3)
}

/// Kafka admits every client to a topic without ACLs.
/// Returns the approval that it has used.
fn last_acl_keeps_its_topic_closed(
    context: &CaseContext<'_>,
    cluster: &TestCluster,
    commit: Commit<'_>,
) -> Result<String> {
    let node = cluster.node("demo-0")?;
    let right = "clients: {allow: [{principal: 'User:CN=shop', consume: [pay]}]}";
    commit(24, right)?;
    expect_principals(context, cluster, &["User:CN=shop"])?;
    commit(24, "")?;
    let message = expect_message(context, node, "acl/topic/pay")?;
    expect_principals(context, cluster, &["kraftlet:closed"])?;

    let approved = format!("approvals: [{}]", printed_approval(&message)?);
    commit(24, &approved)?;
    expect_principals(context, cluster, &[])?;

    commit(24, right)?;
    expect_principals(context, cluster, &["User:CN=shop"])?;
    commit(24, &approved)?;
    expect_message(context, node, "acl/topic/pay")?;
    expect_principals(context, cluster, &["kraftlet:closed"])?;
    commit(24, right)?;
    expect_principals(context, cluster, &["User:CN=shop"])?;
    Ok(approved)
}

fn expect_principals(context: &CaseContext<'_>, cluster: &TestCluster, want: &[&str]) -> Result<()> {
    context.eventually(&format!("the topic has ACLs for {want:?}"), || {
        let mut found = Vec::new();
        let mut add = |principal: &str| found.push(principal.to_owned());
        query(cluster, async |kafka| {
            kafka
                .read_acls(None, AclPermission::Allow, |acl| {
                    if acl.resource.name == "pay" {
                        add(acl.principal)
                    }
                })
                .await
        })?;
        found.dedup();
        wait::holds(found == want, || format!("{found:?}"))
    })
}

fn retention_of(node: &TestNode) -> Result<String> {
    let hours = || anyhow::Ok(read_config(node, "log.retention.hours")?.value.unwrap_or_default().parse::<i64>()?);
    read_config(node, RETENTION)?.value.map_or_else(|| Ok((hours()? * 3_600_000).to_string()), Ok)
}

fn has_record(cluster: &TestCluster, topic: &str) -> Result<bool> {
    Ok(cluster.client()?.call(&["count", topic])?.concat().concat().parse::<u32>()? > 0)
}

fn query<T>(
    cluster: &TestCluster,
    requests: impl AsyncFnOnce(&mut KafkaConnection) -> Result<T, ConnectionError>,
) -> Result<T> {
    let node = cluster.first_broker()?;
    KraftletClient::read(&node.store_folder())?.query(&node.listener_at(9091)?, requests)
}
