//! Runs steps on one combined node, and judges each by Kafka's next check of the retention.

use std::fs;

use anyhow::{Context, Result};
use kraftlet::base::yaml;
use kraftlet::cluster::{Approval, ServerProperties, broker_lines, broker_retention, live_revision, parse_settings};
use kraftlet::kafka::ConfigResource;
use serde_json::json;

use crate::cases::approvals::{messages, printed_approval, set_approvals};
use crate::cases::live_properties::read_config;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::snapshots::write_until_snapshots;
use crate::harness::case::CaseContext;
use crate::kraftlet_client::KraftletClient;
use crate::wait;

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// Writes the record that must stay, to a new topic.
    Produce,
    ExpectDeleted,
    /// The lines of `properties.all`. Each commit also has a new message size, which shows when the agent has acted.
    Commit(&'static str),
    /// A commit of these lines, followed by one with the approval that the agent prints.
    Approve(&'static str),
    /// The same for values that need a restart.
    ApproveForRestart(&'static str),
    /// Returns to the settings of the pod's start.
    Revert,
    /// The content of `all.properties`.
    File(&'static str),
    /// A `log.retention.ms` for the cluster.
    ByHand(&'static str),
    /// With these lines.
    NewPod(&'static str, PodKind),
    /// As on a disk of an earlier release, `init` then knows no former retention.
    LoseNote,
    AgentRestarts,
    /// The agent returns only after Kafka has checked the retention.
    KafkaRestartsAlone,
    /// Of the metadata log.
    Snapshot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PodKind {
    Usual,
    WithVariable,
    WithOverride,
}

pub(super) struct Trial<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    settings_at_start: String,
    /// The one with the record.
    topic: Option<String>,
    /// For new names and values.
    counter: u32,
}

const POD: &str = "demo-0";

/// By default, Kafka checks after 30 s and then every five minutes.
/// A starting broker has the dynamic configs of its last snapshot until it has opened all partitions
/// (`BrokerMetadataPublisher`). The first check must come after that, also on a busy machine.
const FAST: &str = "log.initial.task.delay.ms: 10000, log.retention.check.interval.ms: 500";

pub(crate) const RETENTION_NOTE: &str = "kraftlet-retention.json";

impl<'a> Trial<'a> {
    /// No pod runs before the first [`Step::NewPod`].
    pub(super) fn new(context: &'a CaseContext<'a>, release: &str) -> Result<Self> {
        let cluster = small_cluster(context, release, SmallLayout::Combined(1), LOCAL_CA)?;
        fs::create_dir(cluster.folder.join("properties"))?;
        Ok(Self { context, cluster, settings_at_start: String::new(), topic: None, counter: 0 })
    }

    pub(super) fn keeps_record(&mut self, steps: &[Step]) -> Result<bool> {
        self.topic = None;
        for step in steps {
            self.context.note(format_args!("{step:?}"));
            self.execute(*step)?;
            if self.topic.is_some() {
                self.wait_for_retention_check()?;
            }
        }
        self.has_record(self.topic())
    }

    fn execute(&mut self, step: Step) -> Result<()> {
        match step {
            Step::Produce => {
                self.topic = Some(format!("old-{}", self.next_number()));
                self.cluster.client()?.call(&["backdate", self.topic()]).map(drop)
            }
            Step::ExpectDeleted => {
                self.context.verify("the cut has deleted the record", !self.has_record(self.topic())?)
            }
            Step::Commit(lines) => {
                let size = self.write_settings(lines)?;
                self.wait_for_agent(Some(size))
            }
            Step::Approve(lines) => {
                self.approve(lines)?;
                self.wait_for_agent(None)
            }
            Step::ApproveForRestart(lines) => {
                self.approve(lines)?;
                let node = self.cluster.node(POD)?;
                wait::until("the agent has used the approval", || wait::holds(messages(node)?.is_empty(), String::new))
            }
            Step::Revert => {
                self.cluster.edit_settings(|_| self.settings_at_start.clone())?;
                self.wait_for_agent(None)
            }
            Step::File(text) => Ok(fs::write(self.cluster.folder.join("properties/all.properties"), text)?),
            Step::ByHand(value) => self.alter(ConfigResource::Cluster, "log.retention.ms", value),
            Step::NewPod(lines, kind) => {
                if !self.settings_at_start.is_empty() {
                    self.cluster.stop_pod(POD)?;
                }
                self.start_pod(lines, kind)
            }
            Step::LoseNote => {
                let note = self.cluster.node(POD)?.data_folder().join(RETENTION_NOTE);
                if note.exists() {
                    fs::remove_file(note)?;
                }
                Ok(())
            }
            Step::AgentRestarts => {
                self.cluster.node_mut(POD)?.sidecar.kill()?;
                self.cluster.start_sidecar(POD)
            }
            Step::KafkaRestartsAlone => {
                self.cluster.stop_pod(POD)?;
                self.cluster.start_kafka(POD)?;
                self.cluster.wait_for_all_brokers()?;
                self.wait_for_retention_check()?;
                self.cluster.start_sidecar(POD)
            }
            Step::Snapshot => write_until_snapshots(&self.cluster),
        }
    }

    /// The message of an earlier commit may still be there, with another approval.
    fn approve(&mut self, lines: &str) -> Result<()> {
        self.write_settings(lines)?;
        let settings = parse_settings("", &fs::read(self.cluster.settings_file())?)?;
        let wanted = broker_retention(&ServerProperties::of_user(broker_lines(&settings)));
        let node = self.cluster.node(POD)?;
        let approval = wait::until("the agent prints the approval", || {
            let text = printed_approval(&messages(node)?.concat())?.to_owned();
            let approval: Approval = serde_json::from_value(yaml::parse(&text)?.context("it is empty")?.value())?;
            let is_current = node.agent()?.status()?["properties"]["revision"] == json!(live_revision(&settings))
                && approval.to.iter().all(|(key, value)| wanted.get(key) == Some(value));
            wait::holds(is_current, || text.clone()).map(|()| text)
        })?;
        self.context.note(&approval);
        set_approvals(&self.cluster, &approval)?;

        // An earlier approval with only some of the new keys passes the check above, until the agent replaces its message.
        let mut committed = approval;
        wait::until("the agent asks for no other approval", || {
            let all = messages(node)?.concat();
            let Ok(printed) = printed_approval(&all) else { return Ok(()) };
            if printed != committed {
                printed.clone_into(&mut committed);
                set_approvals(&self.cluster, printed)?;
            }
            wait::holds(false, || all.clone())
        })
    }

    fn start_pod(&mut self, lines: &str, kind: PodKind) -> Result<()> {
        let size = self.write_settings(lines)?;
        let settings = self.cluster.settings_file();
        self.settings_at_start = fs::read_to_string(&settings)?;

        let variable = (kind == PodKind::WithVariable).then_some(("KAFKA_LOG_RETENTION_HOURS", "720"));
        self.cluster.try_init(POD, &settings, variable.as_slice())?.require_success("init")?;

        let mut sidecar = self.cluster.kraftlet_command(POD);
        self.cluster
            .node_mut(POD)?
            .sidecar
            .start(sidecar.args(["sidecar", "--settings"]).arg(settings).envs(variable))?;
        let arguments: &[&str] =
            if kind == PodKind::WithOverride { &["--override", "log.retention.hours=-1"] } else { &[] };
        self.cluster.start_kafka_with(POD, arguments)?;
        self.cluster.wait_for_all_brokers()?;
        self.wait_for_agent(Some(size))
    }

    /// Returns the message size.
    fn write_settings(&mut self, lines: &str) -> Result<String> {
        let size = (2_000_000 + self.next_number()).to_string();
        self.cluster.set_properties(&format!("all: {{{FAST}, message.max.bytes: {size}, {lines}}}"))?;
        Ok(size)
    }

    /// The agent has acted when it has nothing left to do, or when Kafka has the message `size` of the same commit.
    fn wait_for_agent(&self, size: Option<String>) -> Result<()> {
        let revision = json!(live_revision(&parse_settings("", &fs::read(self.cluster.settings_file())?)?));
        let node = self.cluster.node(POD)?;
        wait::until("the agent has acted on its settings", || {
            let report = node.agent()?.status()?["properties"].take();
            wait::holds(report["revision"] == revision, || report.to_string())?;
            let has_acted =
                report["inForce"] == true || (size.is_some() && read_config(node, "message.max.bytes")?.value == size);
            wait::holds(has_acted, || report.to_string())
        })
    }

    /// A check that deletes a record may not have reached the other topics yet. But it has ended before the next one.
    fn wait_for_retention_check(&mut self) -> Result<()> {
        for _ in 0..2 {
            let topic = format!("expired-{}", self.next_number());
            self.cluster.client()?.call(&["backdate", &topic, "1000"])?;
            wait::until("Kafka deletes an expired record", || wait::holds(!self.has_record(&topic)?, String::new))?;
        }
        Ok(())
    }

    fn alter(&self, resource: ConfigResource<'_>, key: &str, value: &str) -> Result<()> {
        let node = self.cluster.node(POD)?;
        let client = KraftletClient::read(&node.store_folder())?;
        client.query(&node.listener_at(9091)?, async |kafka| kafka.alter_config(resource, key, Some(value)).await)
    }

    fn has_record(&self, topic: &str) -> Result<bool> {
        Ok(self.cluster.client()?.call(&["count", topic])?.concat().concat().parse::<u32>()? > 0)
    }

    fn topic(&self) -> &str {
        self.topic.as_deref().unwrap_or_default()
    }

    fn next_number(&mut self) -> u32 {
        self.counter += 1;
        self.counter
    }
}
