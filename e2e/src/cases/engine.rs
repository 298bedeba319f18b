//! kraftlet's SslEngineFactory in real Kafka. Every TLS channel must load new stores and report them, and other
//! functions of Kafka must not change.
//!
//! The cluster has one broker and one controller, because the raft client of a broker is the channel that Kafka itself
//! never reloads.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::cluster::settings::SmallLayout::Dedicated;
use crate::cluster::settings::{MOUNTED_CERTIFICATE, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::process::output_of;
use crate::tls::ClientIdentity;
use crate::{tls, wait};

const CONTROLLER: &str = "demo-0";
const BROKER: &str = "broker-0";
const BROKER_ID: u32 = 10;

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |release: &'static str| {
        TestCase::standalone(CaseTag::Kafka, format!("kafka/engine/{release}"), 3, move |context| run(context, release))
    };
    vec![case("3.9.2"), case("4.4.0"), case("4.3.1")]
}

fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let cluster = small_cluster(context, release, Dedicated(1), MOUNTED_CERTIFICATE)?;
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::RsaPkcs1)?;
    pki.root("first")?;
    pki.root("next")?;
    let mut test = EngineTest { context, cluster, pki, serial: 0 };
    test.install("first", &["first"])?;
    test.cluster.start_all()?;
    test.cluster.wait_for_all_brokers()?;
    test.expect_channels_reported()?;
    test.expect_stores_loaded("the first leaves")?;
    test.install("first", &["first"])?;
    test.expect_stores_loaded("new leaves")?;
    test.expect_rejected()?;
    test.install("first", &["first", "next"])?;
    test.expect_stores_loaded("trust in both CAs")?;
    test.install("next", &["first", "next"])?;
    test.expect_stores_loaded("leaves of the next CA")?;
    test.install("next", &["next"])?;
    test.expect_stores_loaded("trust in the next CA only")?;
    // The broker's raft client can reconnect to the controller only if it has loaded the new stores while it was
    // running.
    test.cluster.node_mut(CONTROLLER)?.kafka.stop()?;
    test.cluster.start_kafka(CONTROLLER)?;
    test.cluster.wait_for_all_brokers()?;
    test.cluster.client()?.round_trip("engine", 100)?;
    test.expect_alter_configs_works()?;
    test.expect_storage_tool_works()?;
    // The broker stops first, because its controlled shutdown needs the controller.
    test.cluster.node_mut(BROKER)?.kafka.stop()?;
    let report = fs::read_to_string(test.report(BROKER)?)?;
    let is_empty = report.contains("\"lines\":0}");
    context.verify_observed("the report of a stopped broker has no engines", is_empty, report)
}

struct EngineTest<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    pki: OpensslPki,
    serial: u32,
}

impl EngineTest<'_> {
    /// Creates a leaf for each node, and installs it and the CAs `trust` with init.
    fn install(&mut self, ca: &str, trust: &[&str]) -> Result<()> {
        self.serial += 1;
        for (pod, id) in [(BROKER, BROKER_ID), (CONTROLLER, 0)] {
            let (name, address) =
                (format!("{pod}-{}", self.serial), format!("IP:{}", self.cluster.addresses.of_node(id)));
            self.pki.leaf(ca, &name, "demo-node", &address, TWENTY_DAYS)?;
            self.pki.mount(&name, &self.cluster.folder.join("mounted").join(pod), &[ca], trust)?;
            self.cluster.with_hidden_lock(pod, |cluster| cluster.init(pod).map(drop))?;
        }
        Ok(())
    }

    fn keystore(&self, pod: &str) -> Result<PathBuf> {
        Ok(self.cluster.node(pod)?.store_folder().join("keystore.pem"))
    }

    fn report(&self, pod: &str) -> Result<PathBuf> {
        Ok(self.cluster.node(pod)?.run_folder().join("engine/status.jsonl"))
    }

    /// The engines in the report, one on each line after the header.
    fn engines(&self, pod: &str) -> Result<Vec<Value>> {
        let text = fs::read_to_string(self.report(pod)?)?;
        Ok(text.lines().skip(1).map(serde_json::from_str).collect::<Result<_, _>>()?)
    }

    fn installed_leaf(&self, pod: &str) -> Result<String> {
        tls::fingerprint_of_file(&self.keystore(pod)?)
    }

    /// The digest of the sorted fingerprints of all trust anchors, as the engine reports it.
    fn installed_trust(&self, pod: &str) -> Result<String> {
        let mut anchors = tls::fingerprints_of_file(&self.cluster.node(pod)?.store_folder().join("truststore.pem"))?;
        anchors.sort();
        anchors.dedup();
        Ok(tls::sha256_of(anchors.concat().as_bytes()))
    }

    /// A client with the latest leaf of the broker.
    fn identity(&self) -> ClientIdentity {
        self.pki.identity(&format!("{BROKER}-{}", self.serial))
    }

    /// Checks that all listeners of a node present a leaf. The engines check their files during the handshakes.
    fn check_presented_leaf(&self, pod: &str, leaf: &str) -> Result<()> {
        self.cluster.node(pod)?.check_presented_leaf(&self.identity(), leaf)
    }

    fn expect_channels_reported(&self) -> Result<()> {
        let channels: [(&str, &str, &[&str]); 4] = [
            (BROKER, "client", &["server"]),
            (BROKER, "internal", &["both"]),
            (BROKER, "controller", &["client"]),
            (CONTROLLER, "controller", &["server", "both"]),
        ];
        for (pod, listener, sides) in channels {
            let engines = self.engines(pod)?;
            let is_side = |engine: &Value| engine["side"].as_str().is_some_and(|side| sides.contains(&side));
            let found = engines.iter().any(|engine| engine["listener"] == listener && is_side(engine));
            let claim = format!("an engine of {pod} reports the listener {listener} with one of the sides {sides:?}");
            self.context.verify_observed(&claim, found, format_args!("{engines:?}"))?;
        }
        Ok(())
    }

    /// Waits until all channels of all nodes have loaded the installed stores. One handshake with one listener must be
    /// enough for all engines of a node.
    fn expect_stores_loaded(&self, stores: &str) -> Result<()> {
        for pod in [BROKER, CONTROLLER] {
            let (leaf, trust) = (self.installed_leaf(pod)?, self.installed_trust(pod)?);
            let listeners = self.cluster.node(pod)?.listeners()?;
            let first = listeners.first().context("the node has no listener")?;
            let _ = tls::presented_fingerprint(first, Some(&self.identity()));
            self.context.eventually(
                &format!("{stores}: all engines of {pod} have loaded the installed stores"),
                || {
                    let engines = self.engines(pod)?;
                    let is_loaded = |one: &Value| {
                        one["leaf"] == leaf.as_str() && one["trust"] == trust.as_str() && one["error"].is_null()
                    };
                    let loaded = !engines.is_empty() && engines.iter().all(is_loaded);
                    wait::holds(loaded, || format!("{engines:?}; want {leaf} {trust}"))
                },
            )?;
            let claim = format!("{stores}: all listeners of {pod} present the installed leaf");
            self.context.eventually(&claim, || self.check_presented_leaf(pod, &leaf))?;
        }
        Ok(())
    }

    /// Installs an incomplete keystore, and one whose key does not match its leaf.
    fn expect_rejected(&self) -> Result<()> {
        let keystore = fs::read_to_string(self.keystore(BROKER)?)?;
        let other = fs::read_to_string(self.keystore(CONTROLLER)?)?;
        let end = "-----END PRIVATE KEY-----\n";
        let (key, _) = other.split_once(end).context("the keystore has no key")?;
        let (_, chain) = keystore.split_once(end).context("the keystore has no key")?;
        let incomplete = keystore.chars().take(700).collect();
        self.expect_unchanged("an incomplete keystore", incomplete, "")?;
        self.expect_unchanged(
            "a key that does not match the leaf",
            format!("{key}{end}{chain}"),
            "does not belong to its leaf",
        )
    }

    /// Writes an invalid keystore for the broker. Expects that the broker still presents the previous leaf, and that
    /// the engines report an error that contains this text.
    fn expect_unchanged(&self, fault: &str, content: String, error: &str) -> Result<()> {
        let (store, leaf) = (self.keystore(BROKER)?, self.installed_leaf(BROKER)?);
        let valid = fs::read(&store)?;
        replace_file(&store, content)?;
        let claim = format!("{fault}: the broker presents the previous leaf");
        self.context.verify_that(&claim, self.check_presented_leaf(BROKER, &leaf))?;
        self.context.eventually(&format!("{fault}: all engines of the broker report an error"), || {
            // An engine checks its files when a client connects.
            let _ = self.check_presented_leaf(BROKER, &leaf);
            let engines = self.engines(BROKER)?;
            let has_error =
                |one: &Value| one["error"].as_str().is_some_and(|text| !text.is_empty() && text.contains(error));
            wait::holds(!engines.is_empty() && engines.iter().all(has_error), || format!("{engines:?}"))
        })?;
        self.context.verify_that(&claim, self.check_presented_leaf(BROKER, &leaf))?;
        replace_file(&store, valid)?;
        self.expect_stores_loaded(&format!("the valid stores after {fault}"))
    }

    /// Changes `ssl.keystore.location` with the Admin API. As without the engine, Kafka must load the new file, and a
    /// request with the present value must change nothing.
    fn expect_alter_configs_works(&mut self) -> Result<()> {
        let key = "listener.name.client.ssl.keystore.location";
        let other = self.context.folder.join("other.pem");
        let leaf = self.installed_leaf(BROKER)?;
        let broker_id = BROKER_ID.to_string();
        let alter =
            |value: &[&str]| self.cluster.client()?.call(&[&["alter", broker_id.as_str(), key][..], value].concat());
        alter(&[])?;
        let unchanged = self.check_presented_leaf(BROKER, &leaf);
        self.context.verify_that("a request with the present value changes nothing", unchanged)?;
        let address = format!("IP:{}", self.cluster.addresses.of_node(BROKER_ID));
        self.pki.leaf("next", "other", "demo-node", &address, TWENTY_DAYS)?;
        fs::write(&other, self.pki.pkcs8(&self.pki.key("other"))? + &self.pki.certificates(&["other", "next"])?)?;
        alter(&[&other.display().to_string()])?;
        let (client, want) = (self.cluster.node(BROKER)?.listener_at(9092)?, self.pki.fingerprint("other")?);
        let identity = self.pki.identity("other");
        self.context.eventually("the client listener presents the leaf of the other keystore", || {
            tls::check_presented(&client, Some(&identity), &want)
        })?;
        alter(&[])?;
        let claim = "all listeners present the installed leaf after the configuration is deleted";
        self.context.eventually(claim, || self.check_presented_leaf(BROKER, &leaf))?;
        self.install("next", &["next"])?;
        self.expect_stores_loaded("new leaves after the requests")
    }

    /// `kafka-storage` must accept the `server.properties` although kraftlet's jar is not in its class path.
    fn expect_storage_tool_works(&self) -> Result<()> {
        let node = self.cluster.node(BROKER)?;
        let meta = fs::read_to_string(node.data_folder().join("meta.properties"))?;
        let id = meta.lines().find_map(|line| line.strip_prefix("cluster.id="));
        let id = id.context("meta.properties has no cluster.id")?;
        let mut command = self.cluster.release.program("kafka.tools.StorageTool");
        command.args(["format", "--ignore-formatted", "--cluster-id", id, "--config"]).arg(node.properties_file());
        output_of(&mut command).context("kafka-storage fails without kraftlet's jar").map(drop)
    }
}
