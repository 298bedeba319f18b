//! Properties that change while real Kafka runs, beside values that a person sets.

use anyhow::{Context, Result};
use kraftlet::kafka::NodeConfig;

use crate::api_stand_in::ApiStandIn;
use crate::cases::approvals::{expect_message, printed_approval, set_approvals};
use crate::cases::doctor::expect_reasons;
use crate::cases::effective_config::{
    expect_condition, expect_no_condition, node_id, run_printed_command, set_dynamic,
};
use crate::cluster::TestCluster;
use crate::cluster::node::TestNode;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, dynamic_quorum_settings, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::wait;

struct LiveCluster<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
}

const RETENTION: &str = "log.retention.ms";

pub(crate) fn cases() -> Vec<TestCase> {
    let mut cases = Vec::new();
    for release in ["3.9.2", "4.4.0"] {
        let name = format!("kafka/live-properties/{release}");
        cases.push(TestCase::standalone(CaseTag::Kafka, format!("{name}-combined"), 3, move |context| {
            combined(context, release)
        }));
        cases.push(TestCase::standalone(CaseTag::Kafka, format!("{name}-dedicated"), 2, move |context| {
            dedicated(context, release)
        }));
    }
    cases
}

fn combined(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let mut live = LiveCluster::start(context, release, SmallLayout::Combined(3), 3)?;
    live.commit("all: {log.retention.hours: 200, min.insync.replicas: 1}")?;
    live.expect_on_brokers(RETENTION, "720000000")?;
    live.expect_on_brokers("min.insync.replicas", "1")?;
    live.expect_status("2 values that Kafka can change at runtime, in force")?;
    expect_reasons(context, &live.cluster, &[], &["RestartPending", "PropertyOverridden", "MinIsrOverridden"])?;

    newer_intent_wins(&live)?;
    min_isr_waits_for_all_brokers(&mut live)
}

fn newer_intent_wins(live: &LiveCluster<'_>) -> Result<()> {
    let by_hand = "kafka configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=5000000";
    run_tools(live.context, &live.cluster, by_hand)?;
    live.expect_on_brokers(RETENTION, "5000000")?;
    let first = live.cluster.first_broker()?;
    run_tools(live.context, &live.cluster, "kafka configs --alter --broker 0 --add-config log.retention.ms=6000000")?;
    expect_condition(live.context, first, "PropertyOverridden")?;

    live.commit("all: {log.retention.hours: 200}")?;
    live.expect_on_brokers("min.insync.replicas", "2")?;
    live.expect(first, RETENTION, "6000000")?;
    live.expect_status("does not use all of them")?;

    live.commit("all: {log.retention.hours: 300}")?;
    live.expect_on_brokers(RETENTION, "1080000000")?;
    expect_no_condition(live.context, first, "PropertyOverridden")
}

fn min_isr_waits_for_all_brokers(live: &mut LiveCluster<'_>) -> Result<()> {
    live.cluster.stop_pod("demo-2")?;
    live.commit("all: {log.retention.hours: 300, min.insync.replicas: 3}")?;
    let first = live.cluster.node("demo-0")?;
    let message = live.context.eventually("the change waits for the stopped broker", || {
        let message = expect_condition(live.context, first, "PropertyNotApplied")?;
        wait::holds(message.contains("broker 2 is not known to be in sync"), String::new).map(|()| message)
    })?;
    live.expect(first, "min.insync.replicas", "2")?;

    run_printed_command(live.context, &live.cluster, &message)?;
    live.expect(first, "min.insync.replicas", "3")?;
    expect_no_condition(live.context, first, "PropertyNotApplied")
}

fn dedicated(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let mut live = LiveCluster::start(context, release, SmallLayout::Dedicated(1), 1)?;
    only_defaults_of_topics_are_live(&live)?;

    // Only the container restarts, so its file still has the first settings.
    live.cluster.node_mut("broker-0")?.kafka.stop()?;
    live.cluster.start_kafka("broker-0")?;
    live.expect_on_brokers(RETENTION, "720000000")?;

    refused_value_holds_back_no_other(&live)?;
    unused_lines_are_named(&live)?;
    removal_waits_for_its_approval(&mut live)?;
    limit_waits_for_its_policy(&live)?;
    only_a_person_shortens_a_value_by_hand(&live)
}

/// With this buffer, every log cleaner would die.
fn only_defaults_of_topics_are_live(live: &LiveCluster<'_>) -> Result<()> {
    live.commit(
        "broker: {log.retention.hours: 200, log.cleaner.min.cleanable.ratio: '0.40', \
         log.cleaner.dedupe.buffer.size: 1073741824}, controller: {num.io.threads: 5}",
    )?;
    live.expect_status("2 values that Kafka can change at runtime, in force")?;
    live.expect_on_brokers("log.cleaner.min.cleanable.ratio", "0.4")?;

    for (pod, key, default) in
        [("broker-0", "log.cleaner.dedupe.buffer.size", "134217728"), ("demo-0", "num.io.threads", "8")]
    {
        let node = live.cluster.node(pod)?;
        live.expect_pending_restart(node, &format!("[{key:?}]"))?;
        live.expect(node, key, default)?;
    }
    Ok(())
}

/// The committed size is below the local one, which a person has set.
fn refused_value_holds_back_no_other(live: &LiveCluster<'_>) -> Result<()> {
    let broker = live.cluster.first_broker()?;
    set_dynamic(broker, 9091, "log.local.retention.bytes", "2000000")?;
    live.commit("broker: {log.retention.bytes: 1000000, log.retention.minutes: 90}")?;
    live.approve("to 1h 30m")?;
    live.expect(broker, RETENTION, "5400000")?;
    let message = expect_message(live.context, broker, "is not changed")?;
    live.context.verify(
        "the condition has the key, Kafka's reason and the remedy",
        message.starts_with("log.retention.bytes")
            && message.contains("must not be more")
            && message.contains("Correct the value"),
    )?;

    live.commit("broker: {log.retention.bytes: 4000000, log.local.retention.bytes: 3000000}")?;
    live.expect(broker, "log.retention.bytes", "4000000")?;
    live.expect(broker, "log.local.retention.bytes", "3000000")?;
    live.cluster.client()?.call(&["alter", "10", "log.local.retention.bytes"]).map(drop)
}

fn unused_lines_are_named(live: &LiveCluster<'_>) -> Result<()> {
    live.commit("all: {log.retention.hours: 720, log.retention.ms: 864000000}")?;
    live.expect_status("log.retention.hours is overridden by log.retention.ms")?;

    live.commit("all: {log.retention.hours: 720}, combined: {message.max.bytes: 2000000}")?;
    live.expect_status("properties.combined: message.max.bytes applies to no broker")
}

fn removal_waits_for_its_approval(live: &mut LiveCluster<'_>) -> Result<()> {
    live.commit("broker: {message.max.bytes: 3000000}")?;
    expect_message(live.context, live.cluster.first_broker()?, "from 30d to 7d deletes records")?;
    live.expect_on_brokers(RETENTION, "2592000000")?;

    live.cluster.stop_pod("broker-0")?;
    live.cluster.start_pod("broker-0")?;
    live.expect_status("does not use all of them")?;
    live.expect_on_brokers("log.retention.hours", "720")?;
    live.approve("from 30d to 7d")?;
    live.expect_on_brokers(RETENTION, "604800000")?;

    live.cluster.stop_pod("broker-0")?;
    live.cluster.start_pod("broker-0")?;
    live.expect_status("in force")?;

    let configs = run_tools(live.context, &live.cluster, "kafka configs --describe --broker 10")?;
    live.context.verify_observed(
        "only the placeholder is left",
        configs.lines().all(|line| !line.contains("DYNAMIC_BROKER_CONFIG") || line.contains("_placeholder.")),
        &configs,
    )
}

fn limit_waits_for_its_policy(live: &LiveCluster<'_>) -> Result<()> {
    let broker = live.cluster.first_broker()?;
    set_dynamic(broker, 9091, "log.cleanup.policy", "delete")?;
    live.commit("broker: {message.max.bytes: 4000000, log.cleanup.policy: compact, log.retention.hours: 1}")?;
    live.expect(broker, "message.max.bytes", "4000000")?;
    live.approve("from delete to compact")?;
    expect_message(live.context, broker, "applying only part of it could delete records")?;
    live.context
        .verify("the old policy does not get the new limit", read_config(broker, RETENTION)?.value.is_none())?;

    run_printed_command(live.context, &live.cluster, &expect_condition(live.context, broker, "PropertyOverridden")?)?;
    live.expect(broker, RETENTION, "3600000")?;
    expect_no_condition(live.context, broker, "PropertyNotApplied")
}

fn only_a_person_shortens_a_value_by_hand(live: &LiveCluster<'_>) -> Result<()> {
    let broker = live.cluster.first_broker()?;
    set_dynamic(broker, 9091, RETENTION, "-1")?;
    live.expect(broker, RETENTION, "-1")?;

    live.commit("broker: {message.max.bytes: 3000000, log.cleanup.policy: compact, log.retention.hours: 720}")?;
    expect_condition(live.context, broker, "PropertyNotApplied")?;
    live.expect(broker, RETENTION, "-1")?;

    run_printed_command(live.context, &live.cluster, &expect_condition(live.context, broker, "PropertyOverridden")?)?;
    live.expect(broker, RETENTION, "2592000000")?;
    live.expect_status("in force")
}

impl<'a> LiveCluster<'a> {
    fn start(context: &'a CaseContext<'a>, release: &str, layout: SmallLayout, voters: u32) -> Result<Self> {
        let quorum = dynamic_quorum_settings(context, 0..voters)?;
        let mut live =
            Self { context, cluster: small_cluster(context, release, layout, &format!("{LOCAL_CA}{quorum}"))? };
        live.commit("all: {log.retention.hours: 100}")?;
        live.cluster.bring_up()?;
        live.cluster.start_sidecars()?;
        live.expect_status("in force")?;
        Ok(live)
    }

    fn commit(&self, properties: &str) -> Result<()> {
        self.context.note(format_args!("commit {properties}"));
        self.cluster.set_properties(properties)
    }

    /// Commits the approval in the first broker's message with this text.
    fn approve(&self, change: &str) -> Result<()> {
        let message = expect_message(self.context, self.cluster.first_broker()?, change)?;
        set_approvals(&self.cluster, printed_approval(&message)?)
    }

    fn expect_on_brokers(&self, key: &str, want: &str) -> Result<()> {
        self.cluster.brokers()?.iter().try_for_each(|pod| self.expect(self.cluster.node(pod)?, key, want))
    }

    fn expect(&self, node: &TestNode, key: &str, want: &str) -> Result<()> {
        self.context.eventually(&format!("{} uses {key}={want}", node.pod), || {
            let found = read_config(node, key)?;
            wait::holds(found.value.as_deref() == Some(want), || format!("{found:?}"))
        })
    }

    fn expect_pending_restart(&self, node: &TestNode, want: &str) -> Result<()> {
        self.context.eventually(&format!("{} needs a restart for {want}", node.pod), || {
            let keys = node.agent()?.status()?["changedKeys"].to_string();
            wait::holds(keys.contains(want), || keys)
        })
    }

    fn expect_status(&self, want: &str) -> Result<()> {
        let api = ApiStandIn::start(&self.cluster)?;
        let output = self.context.eventually(&format!("the status of the properties has {want:?}"), || {
            let output = api.plugin("status")?.output();
            let is_shown = output.lines().any(|line| line.starts_with("properties: ") && line.contains(want));
            wait::holds(is_shown, || output.clone()).map(|()| output)
        })?;
        self.context.note(output);
        Ok(())
    }
}

pub(crate) fn read_config(node: &TestNode, key: &str) -> Result<NodeConfig> {
    let id = node_id(node)?;
    let address = node.listener_at(9091).or_else(|_| node.listener_at(9093))?;
    let client = KraftletClient::read(&node.store_folder())?;
    client.query(&address, async |kafka| kafka.node_configs(id, &[key]).await)?.pop().context("there is no such key")
}
