//! `kubectl kraftlet clients` and `revoke` with three real nodes under load, and a stand-in for the API server.
//!
//! A revoked client keeps trying with Java and librdkafka, on open connections, in resumed sessions and on sockets that
//! Kafka had accepted before. Another client has the same subject and the same CA, and must see no error.

mod clients;

use std::fs;
use std::path::PathBuf;
use std::time::{Instant, SystemTime};

use anyhow::{Context, Result};
use jiff::Timestamp;
use kraftlet::clients::PresentedCertificate;
use serde_json::{Value, json};

use crate::api_stand_in::{ApiStandIn, USER};
use crate::cases::revocation::clients::{ClientPki, KcatPair, TOPIC};
use crate::cluster::TestCluster;
use crate::cluster::files::{files_with, replace_file};
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster_under_load::RECORDS_PER_SECOND;
use crate::connection_client::ConnectionClient;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::apt;
use crate::openssl::{LeafValidity, TWENTY_DAYS};
use crate::process::resident_kb;
use crate::workload::{Workload, WorkloadEventKind};
use crate::{wait, workload};

struct RevocationTest<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    api: ApiStandIn,
    clients: ClientPki,
    java: ConnectionClient,
}

const FIRST: &str = "demo-0";
const RESTARTED: &str = "demo-2";

const SETTINGS: &str = "    trust: [\"@/pki/clients.crt\"]\n    crls: [\"@/pki/clients.crl\"]\n\
    superUsers: [\"User:CN=shop\", \"User:CN=load\", \"User:CN=demo-node\"]\n";

/// The early socket has the SSL context from before the change, and so resumes its session.
const ALL_REFUSED: &str = "open:refused early:refused,resumed later:refused";

/// Long enough for three handshakes on a busy machine. The other steps use the time until its end.
const BRIEF_LIFETIME_S: u32 = 60;

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |release: &'static str| {
        TestCase::standalone(CaseTag::Kafka, format!("kafka/revocation/{release}"), 5, move |context| {
            run(context, release)
        })
    };
    let short = TestCase::standalone(CaseTag::Kafka, "kafka/revocation/one-client", 4, one_client);
    [case("3.9.2"), case("4.4.0"), short].map(|case| case.needs_programs(&[apt::KCAT])).into()
}

/// Only the revocation of a serial number, without the load.
fn one_client(context: &CaseContext<'_>) -> Result<()> {
    let test = RevocationTest::start(context, "4.4.0")?;
    let [thief, innocent] = test.start_kcats()?;
    test.expect_served(&thief)?;
    test.revoke_client(&thief, &innocent)?;
    test.expect_nothing_stored_or_fetched(&thief, &innocent)
}

/// The manual quotes the times and the memory that it reports with the release binary.
fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let mut test = RevocationTest::start(context, release)?;
    let address = test.address(FIRST)?;
    let properties = test.clients.properties("load");
    fs::write(&properties, format!("{}bootstrap.servers={address}\n", fs::read_to_string(&properties)?))?;
    let workload = Workload::start(&test.cluster, &properties, RECORDS_PER_SECOND)?;
    let [thief, innocent] = test.start_kcats()?;
    test.expect_served(&thief)?;
    test.clients.issue("brief", "brief", LeafValidity::Seconds(BRIEF_LIFETIME_S))?;
    test.call("hold", "brief", FIRST)?;
    test.revoke_client(&thief, &innocent)?;
    test.revoke_with_crl()?;
    test.expect_expired_not_resumed()?;
    let errors = innocent.errors()?;
    context.verify_observed(
        "librdkafka with the same subject has seen no error",
        errors.is_empty(),
        format!("{errors:?}"),
    )?;
    test.revoke_node()?;
    let faults = [WorkloadEventKind::Interrupted, WorkloadEventKind::Refused, WorkloadEventKind::Failed];
    let events = workload.events()?;
    let fault = events.iter().find(|event| faults.contains(&event.kind));
    context.verify_observed("the other Java clients have seen no error", fault.is_none(), format!("{fault:?}"))?;
    test.revoke_while_node_is_down()?;
    test.expect_nothing_stored_or_fetched(&thief, &innocent)?;
    drop(thief);
    test.undo()?;
    context.verify_that("no request of the load failed, and no record was lost", workload.stop()?.0.verify())
}

impl<'a> RevocationTest<'a> {
    fn start(context: &'a CaseContext<'a>, release: &str) -> Result<Self> {
        let mut cluster = small_cluster(context, release, SmallLayout::Combined(3), LOCAL_CA)?;
        let clients = ClientPki::new(&cluster)?;
        for (name, common_name) in
            [("load", "load"), ("stolen", "shop"), ("innocent", "shop"), ("listed", "listed"), ("late", "late")]
        {
            clients.issue(name, common_name, TWENTY_DAYS)?;
        }
        clients.write_crl(std::iter::empty())?;
        // `init` refuses the CA of the clients as long as the disks are empty.
        cluster.init_all()?;
        cluster.edit_settings(|text| text + &SETTINGS.replace('@', &context.folder.display().to_string()))?;
        cluster.init_all()?;
        cluster.start_sidecars()?;
        cluster.start_all()?;
        let java = ConnectionClient::start(&cluster.release, &cluster.folder.join("connections.log"), "")?;
        cluster.wait_for_all_brokers()?;
        Ok(Self { context, api: ApiStandIn::start(&cluster)?, cluster, clients, java })
    }

    /// Creates the topic, and returns the clients with the stolen certificate and those with the same subject.
    fn start_kcats(&self) -> Result<[KcatPair; 2]> {
        self.call(&format!("create {TOPIC} 3"), "innocent", FIRST)?;
        let address = self.address(FIRST)?;
        Ok([self.clients.start_kcat("stolen", &address)?, self.clients.start_kcat("innocent", &address)?])
    }

    /// The negative control: before a revocation, everything that is later refused is served.
    fn expect_served(&self, thief: &KcatPair) -> Result<()> {
        self.call("hold", "stolen", FIRST)?;
        self.expect("use", "stolen", FIRST, "open:served early:served,resumed later:served,resumed")?;
        self.call("label stolen-before", "stolen", FIRST)?;
        self.call(&format!("stream {TOPIC}"), "stolen", FIRST)?;
        thief.send("stolen-before-kcat")?;
        self.context.eventually("Java and librdkafka produce and consume with the stolen certificate", || {
            let seen = self.call("seen", "stolen", FIRST)?;
            let has_all = ["acks-0", "acks-1", "kcat"].iter().all(|one| seen.contains(&format!("stolen-before-{one}")));
            wait::holds(has_all && thief.has_received("stolen-before-acks-1")?, || seen)
        })?;
        let stored = files_with(&self.topic_folders()?, "stolen-before")?;
        self.context.verify("its records are found in the log segments", !stored.is_empty())
    }

    fn revoke_client(&self, thief: &KcatPair, innocent: &KcatPair) -> Result<()> {
        let serial = self.clients.serial("stolen")?;
        let printed_serial = serial.to_lowercase();
        let wanted = ["User:CN=shop", "CN=clients", "TLSv1.3", "CLIENT", printed_serial.trim_start_matches('0')];
        // The engine reports a new client with a delay.
        let listed = wait::until("clients lists the stolen certificate", || self.plugin("clients", 0, &wanted))?;
        self.context.verify_observed("it lists no node", !listed.contains("demo-node"), listed)?;
        for pod in self.cluster.pods() {
            self.call("hold", "stolen", &pod)?;
        }
        let started_at = Instant::now();
        let output = self.plugin(&format!("revoke --serial {serial}"), 0, &["applied on 3 of 3 nodes"])?;
        self.context
            .report(&format!("revoke was confirmed after {:.2} s:\n{output}", started_at.elapsed().as_secs_f64()));
        self.context.verify_observed("each node has ended connections", !output.contains(" 0 connections"), output)?;
        self.call("label stolen-after", "stolen", FIRST)?;
        thief.send("stolen-after-kcat")?;
        innocent.send("innocent-after")?;
        for pod in self.cluster.pods() {
            self.expect("use", "stolen", &pod, ALL_REFUSED)?;
            self.expect("connect", "innocent", &pod, "served")?;
        }
        self.context.eventually("Java gets an authentication error, and librdkafka an alert", || {
            let (seen, errors) = (self.call("seen", "stolen", FIRST)?, thief.errors()?);
            let has_alert = errors.iter().any(|line| line.contains("alert"));
            wait::holds(has_alert && seen.contains("consumer:SslAuthenticationException"), || {
                format!("{seen} {errors:?}")
            })
        })?;
        self.context.eventually("clients and doctor name the refused client", || {
            let output = self.api.plugin("clients")?.stdout + &self.api.plugin("doctor --output json")?.stdout;
            let wanted = ["Revoked: ", "User:CN=shop from 127.0.0.1 at CLIENT: the client's certificate is revoked"];
            wait::holds(wanted.iter().all(|text| output.contains(text)), || output)
        })?;
        let events = json!(self.api.events()).to_string();
        self.context.verify_observed(
            "an Event has the user",
            events.contains(&format!("{USER} has revoked serial")),
            events,
        )?;
        let node = self.cluster.node(FIRST)?;
        self.context
            .verify_that("so has the agent's log", node.sidecar.check_logged(0, &[USER, "CertificateRevoked"]))?;
        let agent = node.agent()?;
        self.context.eventually("the metrics count the certificate", || {
            agent.check_response_contains("/metrics", "kraftlet_revoked_certificates 1")
        })?;
        let public = agent.metrics()? + &agent.get("/v1/status")?.body + &agent.get("/")?.body;
        self.context.verify("the port for all pods shows no client's name", !public.contains("CN=shop"))
    }

    fn revoke_with_crl(&self) -> Result<()> {
        self.call("hold", "listed", FIRST)?;
        let report = self.cluster.node(FIRST)?.run_folder().join("engine/revoked.json");
        let before = fs::read_to_string(&report)?;
        let others =
            (1..10_000_u128).map(|number| format!("{:032X}", (1_u128 << 126) + number * 0x9e37_79b9_7f4a_7c15));
        self.clients.write_crl(others.chain([self.clients.serial("listed")?]))?;
        let started_at = Instant::now();
        self.context.eventually("the engine has loaded the CRL", || {
            wait::holds(fs::read_to_string(&report)? != before, || before.clone())
        })?;
        self.context.report(&format!(
            "a CRL with 10,000 serials was in force after {:.2} s\n",
            started_at.elapsed().as_secs_f64()
        ));
        self.expect("use", "listed", FIRST, ALL_REFUSED)?;
        let crl = fs::read(self.clients.crl_file())?;
        replace_file(&self.clients.crl_file(), &crl[..crl.len() / 2])?;
        let agent = self.cluster.node(FIRST)?.agent()?;
        self.context.eventually("a damaged CRL is reported", || {
            agent.check_response_contains("/metrics", "kraftlet_conditions{reason=\"CrlInvalid\"}")
        })?;
        self.expect("connect", "listed", FIRST, "refused")?;
        Ok(replace_file(&self.clients.crl_file(), crl)?)
    }

    fn expect_expired_not_resumed(&self) -> Result<()> {
        let not_after = self.certificate("brief")?.not_after;
        self.context.eventually("the brief certificate has expired", || {
            wait::holds(SystemTime::now() > not_after, || format!("it ends at {not_after:?}"))
        })?;
        self.expect("use", "brief", FIRST, "open:served early:refused,resumed later:refused")
    }

    fn revoke_node(&self) -> Result<()> {
        let keystore = self.cluster.node("demo-1")?.store_folder().join("keystore.pem");
        self.clients.write_properties("node", fs::read_to_string(&keystore)?)?;
        self.expect("connect", "node", FIRST, "served")?;
        self.plugin("revoke --principal User:CN=demo-node", 2, &["RevocationRefused"])?;
        self.plugin("revoke --pod demo-1", 0, &["demo-1: LeafRenewed", "applied on 3 of 3 nodes"])?;
        self.expect("connect", "node", FIRST, "refused")?;
        self.wait_until_complete()
    }

    /// The new pod has an empty run folder, and its Kafka starts without an agent.
    fn revoke_while_node_is_down(&mut self) -> Result<()> {
        self.expect("connect", "late", RESTARTED, "served")?;
        self.cluster.node_mut(RESTARTED)?.kafka.stop()?;
        self.measure_memory()?;
        self.cluster.node_mut(RESTARTED)?.sidecar.stop()?;
        let command = format!("revoke --file {}", self.clients.pki.certificate("late").display());
        self.plugin(&command, 1, &["applied on 2 of 3 nodes", "demo-2 has not confirmed"])?;
        self.api.update_mounts()?;
        fs::remove_dir_all(self.cluster.node(RESTARTED)?.run_folder())?;
        self.cluster.init(RESTARTED)?;
        self.cluster.start_kafka(RESTARTED)?;
        self.wait_until_complete()?;
        for (name, want) in [("late", "refused"), ("stolen", "refused"), ("listed", "refused"), ("innocent", "served")]
        {
            self.expect("connect", name, RESTARTED, want)?;
        }
        self.cluster.start_sidecar(RESTARTED)?;
        self.context.eventually("all nodes confirm the list", || {
            self.api.plugin("revoke --list")?.require_success("revoke --list").map(drop)
        })?;
        self.plugin("revoke --list", 0, &["3 revoked certificates, and 10000 in CRLs", "3/3"]).map(drop)
    }

    /// The agent's memory depends on the engine's report, and not on the connections themselves. Kafka is stopped, and a
    /// full report with 10,000 connections stands in for its own.
    fn measure_memory(&self) -> Result<()> {
        let node = self.cluster.node(RESTARTED)?;
        let now = json!(Timestamp::now().to_string());
        let certificate = self.certificate("late")?;
        let client = |number: u32| {
            let mut certificate = json!(certificate);
            certificate["subject"] = json!(format!("CN=application-{number}.namespace"));
            json!({
                "listener": "client", "tlsVersion": "TLSv1.3", "anchors": [certificate["issuerId"]],
                "certificate": certificate, "connections": if number < 1000 { 4 } else { 3 },
                "firstSeenAt": now, "lastHandshakeAt": now, "lastSeenAt": now,
                "addresses": [{"address": "10.100.200.250", "lastHandshakeAt": now}],
            })
        };
        let report = json!({
            "at": now, "observingSince": now, "omittedConnections": 0, "failures": [], "failureTotals": [],
            "clients": Value::from_iter((0..3000).map(client)),
        });
        self.context.eventually("the agent passes on 3,000 clients", || {
            replace_file(&node.run_folder().join("engine/clients.json"), report.to_string())?;
            node.agent()?
                .check_response_contains("/metrics", "kraftlet_client_connections{listener=\"CLIENT\"} 10000")?;
            wait::holds(self.api.plugin("clients")?.stdout.contains("CN=application-2999."), String::new)
        })?;
        let megabytes = resident_kb(node.sidecar.pid()?, "RssAnon")? * 1024.0 / 1e6;
        self.context.report(&format!("the sidecar has {megabytes:.1} MB with 10,000 serials and 10,000 connections\n"));
        self.context.verify_observed("that is less than 16 MB", megabytes < 16.0, megabytes)
    }

    fn expect_nothing_stored_or_fetched(&self, thief: &KcatPair, innocent: &KcatPair) -> Result<()> {
        self.context.eventually("librdkafka with the same subject has produced and consumed", || {
            wait::holds(innocent.has_received("innocent-after")?, String::new)
        })?;
        let stored = files_with(&self.topic_folders()?, "stolen-after")?;
        self.context.verify_observed(
            "no later record of the revoked client is stored",
            stored.is_empty(),
            format!("{stored:?}"),
        )?;
        let seen = self.call("seen", "stolen", FIRST)?;
        let has_fetched = seen.contains("innocent-after") || thief.has_received("innocent-after")?;
        self.context.verify_observed("it has fetched no later record", !has_fetched, seen)
    }

    /// The mounted list still has the revocation, which must not come back.
    fn undo(&self) -> Result<()> {
        self.plugin("revoke --principal CN=late --undo", 0, &["accepted again on 3 of 3 nodes"])?;
        self.cluster.pods().iter().try_for_each(|pod| self.expect("connect", "late", pod, "served"))
    }

    fn wait_until_complete(&self) -> Result<()> {
        self.cluster.wait_for_all_brokers()?;
        let client = self.cluster.client()?;
        client.wait_caught_up(&self.cluster.voter_ids()?)?;
        client.wait_in_sync(workload::TOPIC).map(drop)
    }

    fn plugin(&self, arguments: &str, code: i32, wanted: &[&str]) -> Result<String> {
        let finished = self.api.plugin(arguments)?;
        let output = finished.output();
        let holds = finished.code() == code && wanted.iter().all(|text| output.contains(text));
        self.context.note(&output);
        let claim = format!("{arguments} ends with {code} and prints {wanted:?}");
        self.context.verify_observed(&claim, holds, finished.code()).map(|()| output)
    }

    fn expect(&self, command: &str, client: &str, pod: &str, want: &str) -> Result<()> {
        let found = self.call(command, client, pod)?;
        // Whether the last session is resumed depends on when the engine has replaced its context.
        let is_wanted = found == want || (want.ends_with("refused") && found == format!("{want},resumed"));
        self.context.verify_observed(&format!("{command} of {client} at {pod}: {want}"), is_wanted, found)
    }

    fn call(&self, command: &str, client: &str, pod: &str) -> Result<String> {
        self.java.call(command, &self.clients.properties(client), &self.address(pod)?)
    }

    fn address(&self, pod: &str) -> Result<String> {
        self.cluster.node(pod)?.listener_at(9092)
    }

    fn certificate(&self, name: &str) -> Result<PresentedCertificate> {
        let chain = kraftlet::pki::parse_pem(&fs::read(self.clients.pki.certificate(name))?)?;
        Ok(PresentedCertificate::of(chain.first().context("the file has no certificate")?))
    }

    fn topic_folders(&self) -> Result<Vec<PathBuf>> {
        let folders =
            Vec::from_iter(self.cluster.nodes.values().map(|node| node.data_folder().join(format!("{TOPIC}-0"))));
        anyhow::ensure!(folders.iter().all(|folder| folder.is_dir()), "a node has no replica of {TOPIC}");
        Ok(folders)
    }
}
