//! A cluster whose settings have topics, and whose brokers each have a folder with users.

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Context, Result};
use kraftlet::cluster::parse_settings;
use kraftlet::kafka::{ConfigResource, ConnectionError, KafkaConnection, TopicReference};
use serde_json::{Value, json};

use crate::cases::approvals::{printed_approval, set_approvals};
use crate::cases::effective_config::run_printed_command;
use crate::cases::sasl::login::SaslConnection;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::CaseContext;
use crate::kraftlet_client::KraftletClient;
use crate::wait;

pub(super) struct DeclaringCluster<'a> {
    pub context: &'a CaseContext<'a>,
    pub cluster: TestCluster,
    /// For new names and values.
    counter: u32,
}

pub(super) const MONTH: &str = "2592000000";
pub(super) const YEAR: &str = "31536000000";
pub(super) const DAY: &str = "86400000";

/// The default keeps a record of ten days. Kafka checks that often.
const SETTINGS: &str = r#"listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
- {name: CLIENT, port: 9092, for: [clients]}
- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-256, SCRAM-SHA-512]}
authorizer: none
scramUsersFolder: "@/pods/{pod}/users"
properties:
  all:
    log.retention.hours: 480
    log.retention.check.interval.ms: 500
"#;

impl<'a> DeclaringCluster<'a> {
    pub(super) fn start(context: &'a CaseContext<'a>, release: &str, layout: SmallLayout) -> Result<Self> {
        let mut declaring = Self::new(context, release, layout, "")?;
        declaring.cluster.bring_up()?;
        declaring.cluster.start_sidecars()?;
        Ok(declaring)
    }

    /// Starts no process. `properties` are further lines for `properties.all`.
    pub(super) fn new(
        context: &'a CaseContext<'a>,
        release: &str,
        layout: SmallLayout,
        properties: &str,
    ) -> Result<Self> {
        let delay = if release.starts_with("3.7") { "" } else { "    log.initial.task.delay.ms: 5000\n" };
        let cluster = small_cluster(context, release, layout, &format!("{LOCAL_CA}{SETTINGS}{delay}{properties}"))?;
        Ok(Self { context, cluster, counter: 0 })
    }

    /// Commits these entries beside one that changes each time, and returns the revision.
    pub(super) fn write_topics(&mut self, entries: &str) -> Result<Value> {
        self.context.note(format_args!("commit {entries}"));
        let marker = format!("{{name: marker, config: {{max.message.bytes: {}}}}}", 2_000_000 + self.next_number());
        self.cluster.edit_settings(|text| {
            let others = text.split("\ntopics: ").next().unwrap_or_default();
            format!("{others}\ntopics: [{marker}, {entries}]\n")
        })?;
        Ok(json!(parse_settings("", &fs::read(self.cluster.settings_file())?)?.topics.revision))
    }

    /// Waits until an agent reports `applied` of the entries as applied. Returns its differences.
    pub(super) fn commit(&mut self, entries: &str, applied: usize) -> Result<String> {
        let revision = self.write_topics(entries)?;
        self.expect_report("topics", |report| report["revision"] == revision && report["applied"] == applied + 1)
    }

    /// Commits one entry that is held back, and then the approval that the agent prints.
    pub(super) fn commit_approved(&mut self, entry: &str) -> Result<()> {
        let differences = self.commit(entry, 0)?;
        set_approvals(&self.cluster, printed_approval(&differences)?)?;
        self.commit(entry, 1).map(drop)
    }

    /// Replaces the folders of these pods as the kubelet does, with one more user whose password changes each time.
    pub(super) fn mount(&mut self, pods: &[String], users: &[(&str, &str)]) -> Result<String> {
        let marker = format!("marker-{}", self.next_number());
        for pod in pods {
            let folder = &self.cluster.node(pod)?.folder;
            fs::create_dir(folder.join(&marker))?;
            for (user, password) in users.iter().chain([&("marker", marker.as_str())]) {
                fs::write(folder.join(&marker).join(user), password)?;
            }
            symlink(&marker, folder.join("next-users"))?;
            fs::rename(folder.join("next-users"), folder.join("users"))?;
        }
        Ok(marker)
    }

    /// The same for all brokers, until `applied` of the users are applied. Returns the differences.
    pub(super) fn change_secret(&mut self, users: &[(&str, &str)], applied: usize) -> Result<String> {
        self.context.note(format_args!("the Secret has {users:?}"));
        let marker = self.mount(&self.cluster.brokers()?, users)?;
        self.context
            .eventually("the Secret is applied", || wait::holds(self.logs_in("marker", &marker)?, String::new))?;
        self.expect_report("scramUsersFolder", |report| report["applied"] == applied + 1)
    }

    /// Waits for an agent whose report is wanted, and returns its differences.
    pub(super) fn expect_report(&self, subject: &str, is_wanted: impl Fn(&Value) -> bool) -> Result<String> {
        let differences = self.context.eventually(&format!("an agent has handled {subject}"), || {
            let pods = self.cluster.brokers()?;
            let statuses =
                Vec::from_iter(pods.iter().filter_map(|pod| self.cluster.node(pod).ok()?.agent().ok()?.status().ok()));
            let found = statuses.iter().find(|status| is_wanted(&status["declarations"][subject]));
            let reports =
                || Vec::from_iter(statuses.iter().map(|status| status["declarations"].to_string())).join("\n");
            let conditions = found.with_context(reports)?["conditions"].as_array().into_iter().flatten();
            let own = conditions.filter(|condition| condition["reason"] == "DeclarationNotApplied");
            Ok(Vec::from_iter(own.filter_map(|condition| condition["message"].as_str())).join("\n"))
        })?;
        self.context.note(&differences);
        Ok(differences)
    }

    pub(super) fn expect_difference(&self, differences: &str, want: &str) -> Result<String> {
        let found = differences.lines().find(|line| line.contains(want)).map(str::to_owned);
        self.context.verify_that(&format!("the agent reports {want:?}"), found.context(differences.to_owned()))
    }

    pub(super) fn run_cure(&self, differences: &str, want: &str) -> Result<()> {
        run_printed_command(self.context, &self.cluster, &self.expect_difference(differences, want)?)
    }

    pub(super) fn tools(&self, commands: &str) -> Result<String> {
        run_tools(self.context, &self.cluster, commands)
    }

    pub(super) fn logs_in(&self, user: &str, password: &str) -> Result<bool> {
        SaslConnection::open(self.cluster.first_broker()?, 9095)?.scram(user, password)
    }

    pub(super) fn verify_logins(&self, logins: &[(&str, &str, bool)]) -> Result<()> {
        for (user, password, want) in logins {
            self.context
                .verify(&format!("{user} logs in with {password}: {want}"), self.logs_in(user, password)? == *want)?;
        }
        Ok(())
    }

    /// Its record is dated ten days back.
    pub(super) fn create_with_old_record(&self, topic: &str) -> Result<()> {
        self.cluster.client()?.call(&["backdate", topic]).map(drop)
    }

    /// A check that deletes a record may not have reached the other topics yet. But it has ended before the next one.
    pub(super) fn verify_record(&mut self, topic: &str, is_kept: bool) -> Result<()> {
        for _ in 0..2 {
            let expired = format!("expired-{}", self.next_number());
            self.cluster.client()?.call(&["backdate", &expired, "1000"])?;
            wait::until("Kafka deletes an expired record", || wait::holds(!self.has_record(&expired)?, String::new))?;
        }
        self.context.verify(&format!("{topic} has its old record: {is_kept}"), self.has_record(topic)? == is_kept)
    }

    /// `want` is empty if the topic has no value of its own.
    pub(super) fn verify_config(&self, topic: &str, key: &str, want: &str) -> Result<()> {
        let mut found =
            self.query(async |kafka| kafka.read_own_configs(&[ConfigResource::Topic(topic)], &[key]).await)?;
        let found = found.remove(topic).context("there is no such topic")?.remove(key).unwrap_or_default();
        self.context.verify_observed(&format!("{topic} has {key}={want}"), found == want, found)
    }

    pub(super) fn verify_partitions(&self, topic: &str, want: usize) -> Result<()> {
        let mut found = 0;
        let name = [TopicReference::Name(topic)];
        self.query(async |kafka| kafka.read_topics(&name, |_, topic| found = topic.partitions.len()).await)?;
        self.context.verify_observed(&format!("{topic} has {want} partitions"), found == want, found)
    }

    pub(super) fn set_by_hand(&self, topic: &str, key: &str, value: &str) -> Result<()> {
        self.context.note(format_args!("by hand: {topic} {key}={value}"));
        self.query(async |kafka| kafka.alter_config(ConfigResource::Topic(topic), key, Some(value)).await)
    }

    pub(super) fn query<T>(
        &self,
        requests: impl AsyncFnOnce(&mut KafkaConnection) -> Result<T, ConnectionError>,
    ) -> Result<T> {
        let node = self.cluster.first_broker()?;
        KraftletClient::read(&node.store_folder())?.query(&node.listener_at(9091)?, requests)
    }

    fn has_record(&self, topic: &str) -> Result<bool> {
        Ok(self.cluster.client()?.call(&["count", topic])?.concat().concat().parse::<u32>()? > 0)
    }

    fn next_number(&mut self) -> u32 {
        self.counter += 1;
        self.counter
    }
}
