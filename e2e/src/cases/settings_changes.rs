//! Compares the rules for changed settings with Kafka: a refused change stops a rolling restart, and its stages work.

use std::fs;

use anyhow::Result;
use kraftlet::base::Reason;
use kraftlet::cluster::{SettingsUpdate, parse_settings};

use crate::cluster::TestCluster;
use crate::cluster::settings::{SmallLayout, dynamic_quorum_settings, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::wait;

/// Texts in the settings, each with its replacement. `@` stands for the folder of the case.
type SettingsEdits<'a> = &'a [(&'a str, &'a str)];

struct ChangingCluster<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
}

const SETTINGS: &str = "listeners:
- {name: CLIENT, port: 9092, for: [clients]}
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
superUsers: []
agent: {port: 9640}
certificates: {node: {source: {localCa: {folder: '@/ca'}}, commonName: old, trust: []}}
";

const OLD_CONTROLLER: &str = "- {name: CONTROLLER, port: 9093, for: [controllers]}\n";
const NEW_LISTENERS: &str =
    "- {name: QUORUM, port: 9193, for: [controllers]}\n- {name: REPLICATION, port: 9191, for: [clients]}\nsuperUsers";
const BOTH_USERS: &str = "superUsers: ['User:CN=old', 'User:CN=new']";
const BOTH_CAS: &str = "trust: ['@/ca/ca.crt', '@/other/ca/ca.crt']";
const OTHER_NAME: (&str, &str) = ("commonName: old", "commonName: new");
const OTHER_CA: (&str, &str) = ("folder: '@/ca'", "folder: '@/other/ca'");

const TOPIC: &str = "before";
const RECORDS: u32 = 100;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/settings-changes/one-node", 2, one_node),
        TestCase::standalone(CaseTag::Kafka, "kafka/settings-changes/stages", 4, stages),
        TestCase::standalone(CaseTag::Kafka, "kafka/settings-changes/refused", 4, refused),
    ]
}

/// A node without peers needs no stages, although the metadata log has its former listener.
fn one_node(context: &CaseContext<'_>) -> Result<()> {
    let mut changing = ChangingCluster::start(context, 1)?;
    let listeners = [("CONTROLLER, port: 9093", "QUORUM, port: 9193"), ("INTERNAL, port: 9091", "OWN, port: 9191")];
    changing.edit(&[listeners, [OTHER_NAME, OTHER_CA]].concat(), true)?;
    changing.replace_pod("demo-0")?;
    changing.cluster.wait_for_all_brokers()?;
    changing.edit(&[("replicas: 1", "replicas: 2")], true)?;
    changing.cluster.add_pods(vec!["demo-1".to_owned()]);
    changing.cluster.start_pod("demo-1")?;
    context.verify_that("a new node reads that log, and joins", changing.cluster.wait_for_all_brokers())?;
    changing.verify_records()
}

/// Both listeners between the nodes, their subject and their CA change side by side. So does the port of the agents.
fn stages(context: &CaseContext<'_>) -> Result<()> {
    let mut changing = ChangingCluster::start(context, 3)?;
    changing.roll(&[("superUsers: []", BOTH_USERS), ("superUsers", NEW_LISTENERS), ("trust: []", BOTH_CAS)])?;
    changing.roll(&[
        (OLD_CONTROLLER, ""),
        ("superUsers", &format!("{OLD_CONTROLLER}superUsers")),
        ("9091, for: [brokers]", "9091, for: [clients]"),
        ("9191, for: [clients]", "9191, for: [brokers]"),
        OTHER_NAME,
        OTHER_CA,
    ])?;
    changing.roll(&[
        (OLD_CONTROLLER, ""),
        ("- {name: INTERNAL, port: 9091, for: [clients]}\n", ""),
        (BOTH_USERS, "superUsers: []"),
        (BOTH_CAS, "trust: []"),
        ("port: 9640", "port: 9650"),
    ])?;
    changing.verify_records()
}

fn refused(context: &CaseContext<'_>) -> Result<()> {
    let mut changing = ChangingCluster::start(context, 3)?;
    let original = fs::read_to_string(changing.cluster.settings_file())?;
    for (edit, error) in [
        (("port: 9091", "port: 9191"), None),
        (("port: 9093", "port: 9193"), None),
        (OTHER_NAME, Some("ClusterAuthorizationException")),
        (OTHER_CA, Some("SSL handshake failed")),
    ] {
        changing.edit(&[edit], false)?;
        let logged = changing.cluster.node("demo-2")?.kafka.log_lines();
        changing.replace_pod("demo-2")?;
        let cluster = &mut changing.cluster;
        if let Some(error) = error {
            let kafka = &mut cluster.node_mut("demo-2")?.kafka;
            context.eventually(&format!("the new node logs {error}"), || kafka.check_logged(logged, &[error]))?;
            // Its controlled shutdown would wait for the controllers.
            kafka.kill_if_started();
        } else {
            context.verify_that("Kafka itself follows the port", cluster.client()?.wait_in_sync(TOPIC))?;
            let agent = cluster.node("demo-1")?.agent()?;
            context.eventually("the next node may not stop, because its agent calls the old port", || {
                agent.check_response_contains("/v1/safe-to-stop", &edit.0.replace("port: ", ":"))
            })?;
        }
        cluster.edit_settings(|_| original.clone())?;
    }
    changing.replace_pod("demo-2")?;
    changing.expect_may_stop("demo-1")?;
    changing.verify_records()
}

impl<'a> ChangingCluster<'a> {
    fn start(context: &'a CaseContext<'a>, nodes: u32) -> Result<Self> {
        let settings = dynamic_quorum_settings(context, 0..nodes)? + SETTINGS;
        let mut cluster = small_cluster(context, "4.4.0", SmallLayout::Combined(nodes), &settings)?;
        cluster.create_other_cluster("other")?;
        cluster.bring_up()?;
        cluster.start_sidecars()?;
        cluster.set_formed()?;
        cluster.client()?.round_trip(TOPIC, RECORDS)?;
        Ok(Self { context, cluster })
    }

    fn edit(&self, edits: SettingsEdits<'_>, is_admitted: bool) -> Result<()> {
        let folder = self.cluster.folder.display().to_string();
        let before = parse_settings("before", &fs::read(self.cluster.settings_file())?)?;
        for (old, new) in edits {
            self.cluster.edit_settings(|text| text.replace(&old.replace('@', &folder), &new.replace('@', &folder)))?;
        }
        let now = parse_settings("now", &fs::read(self.cluster.settings_file())?)?;
        let findings = SettingsUpdate {
            before: &before,
            now: &now,
            namespace: "default",
            is_of_chart: false,
            variables: &[].into(),
            time: std::time::SystemTime::now(),
        }
        .findings();
        let claim = format!("the rules {} {edits:?}", if is_admitted { "admit" } else { "refuse" });
        // The stages accept the files that they add to `trust`.
        let is_refused = findings.iter().any(|one| one.is_refusal() && one.reason != Reason::SuperUsersFromOtherCa);
        self.context.verify_observed(&claim, is_refused != is_admitted, format_args!("{findings:?}"))
    }

    /// Replaces each pod when its agent permits it, as the webhook does.
    fn roll(&mut self, edits: SettingsEdits<'_>) -> Result<()> {
        self.edit(edits, true)?;
        for pod in self.cluster.pods().iter().rev() {
            self.expect_may_stop(pod)?;
            self.replace_pod(pod)?;
            self.cluster.wait_for_all_brokers()?;
            self.cluster.client()?.wait_in_sync(TOPIC)?;
        }
        self.context.verify_that("all three nodes vote", self.cluster.client()?.wait_caught_up(&[0, 1, 2]))
    }

    fn expect_may_stop(&self, pod: &str) -> Result<()> {
        let agent = self.cluster.node(pod)?.agent()?;
        self.context.eventually(&format!("{pod} may stop"), || {
            let response = agent.get("/v1/safe-to-stop")?;
            wait::holds(response.status == 200, || response.body)
        })
    }

    /// A new pod has an empty run folder, and so gets a new certificate.
    fn replace_pod(&mut self, pod: &str) -> Result<()> {
        let node = self.cluster.node_mut(pod)?;
        if node.kafka.pid().is_ok() {
            node.kafka.stop()?;
        }
        node.sidecar.stop()?;
        fs::remove_dir_all(node.run_folder())?;
        self.cluster.start_pod(pod)
    }

    fn verify_records(&self) -> Result<()> {
        let client = self.cluster.client()?;
        self.context.verify_that("the old records are there", client.consume(TOPIC, RECORDS))?;
        self.context.verify_that("a new topic works", client.round_trip("after", RECORDS)).map(drop)
    }
}
