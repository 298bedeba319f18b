//! `kraftlet sidecar --attach` with a Kafka that is configured by other means, and with stores that other tools create.
//!
//! There are three combined nodes: one with PEM stores, one with PKCS12 stores and a SASL login, and one with JKS
//! stores. The fourth node is a broker with PEM text
//! in its properties. The sidecar must reload Kafka only if the new stores are valid, and must not write to the folders
//! of the stores.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use regex::Regex;

use crate::agent::READ_PORT;
use crate::cluster::TestCluster;
use crate::cluster::files::{FolderContent, replace_file};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::java_client::KafkaClient;
use crate::openssl::{KeyFormat, LeafValidity, OpensslPki, STORE_PASSWORD};
use crate::process::{run_command, run_with_log};
use crate::wait;

const RELEASE: &str = "4.4.0";
const PODS: [&str; 4] = ["demo-0", "demo-1", "demo-2", "demo-3"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TestStoreType {
    Pem,
    Pkcs12,
    Jks,
    /// PEM text in the properties. Kafka cannot reload it.
    Inline,
}

/// By node id.
const STORE_TYPES: [TestStoreType; 4] =
    [TestStoreType::Pem, TestStoreType::Pkcs12, TestStoreType::Jks, TestStoreType::Inline];

/// The ids of the nodes whose stores Kafka can reload.
const RELOADABLE: [u32; 3] = [0, 1, 2];

/// Six days from now. Such a leaf is so close to its end that kraftlet renews it without waiting for the other nodes.
const EXPIRES_SOON: LeafValidity = LeafValidity::ExpiresIn(6 * 86_400);

/// One case, which tests all faults one after another on the same cluster.
pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/attach", 5, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let pods = PODS.map(str::to_owned).into();
    let cluster = TestCluster::with_pods(context.testbed, &context.folder, RELEASE, pods)?;
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::RsaPkcs1)?;
    let mut test = AttachTest { context, cluster, pki, recorded_folders: Vec::new(), before_fault: Vec::new() };
    test.make_certificates()?;
    test.start_nodes()?;
    for id in RELOADABLE {
        test.expect_leaf_in_use(id, "good-1")?;
    }
    context.eventually("Inline: the status reports that Kafka cannot reload the stores", || {
        test.check_status_contains(3, "InlinePemNotReloadable")
    })?;
    test.record_folders()?;
    test.expect_renewed("good-2")?;
    test.expect_raft_needs_restart()?;
    test.reject_invalid_stores()?;
    test.start_sidecar_with_expired_leaf()?;
    test.start_sidecars_with_other_properties()?;
    for id in [0, 3] {
        // Only for the log. The exit code is 1 if a condition affects the service.
        let status = run_command(test.kraftlet_status(id).arg("--output").arg("text"));
        context.note(status?.output());
    }
    Ok(())
}

struct AttachTest<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    pki: OpensslPki,
    /// The content of the folders to which kraftlet must not write, by node id.
    recorded_folders: Vec<FolderContent>,
    /// For each reloadable node, the length of the sidecar's log and the number of reload requests to Kafka before the
    /// fault.
    before_fault: Vec<(usize, usize)>,
}

impl AttachTest<'_> {
    fn folder(&self, id: u32) -> PathBuf {
        self.context.folder.join(format!("foreign/{:?}", store_type(id)).to_lowercase())
    }

    fn address(&self, id: u32, port: u16) -> String {
        format!("{}:{port}", self.cluster.addresses.of_node(id))
    }

    /// Creates valid leaves for each node, and leaves for which the sidecar must not reload Kafka.
    fn make_certificates(&self) -> Result<()> {
        let pki = &self.pki;
        pki.root("root")?;
        for id in 0..4_u32 {
            let address = format!("IP:{}", self.cluster.addresses.of_node(id));
            let names = format!("{address},DNS:node-{id}");
            let leaves = [
                ("good-1", "node", &names, EXPIRES_SOON),
                ("good-2", "node", &names, EXPIRES_SOON),
                ("good-3", "node", &names, EXPIRES_SOON),
                ("subject", "other", &names, EXPIRES_SOON),
                ("names", "node", &address, EXPIRES_SOON),
                ("expired", "node", &names, LeafValidity::Expired),
            ];
            for (name, subject, names, validity) in leaves {
                let leaf = format!("{id}-{name}");
                pki.leaf("root", &leaf, subject, names, validity)?;
                match store_type(id) {
                    TestStoreType::Pkcs12 => {
                        pki.write_pkcs12(&leaf, STORE_PASSWORD, &pki.file(&format!("{leaf}.p12")))?;
                    }
                    TestStoreType::Jks => pki.write_jks(&leaf, &pki.file(&format!("{leaf}.jks")))?,
                    TestStoreType::Pem | TestStoreType::Inline => {}
                }
            }
        }
        Ok(())
    }

    /// Configures, formats and starts all nodes without kraftlet. The sidecars start before Kafka, so that they read
    /// the stores with which Kafka starts.
    fn start_nodes(&mut self) -> Result<()> {
        let id = self.cluster.programs.random_id()?;
        for (node_id, pod) in (0..).zip(PODS) {
            self.write_properties(node_id)?;
            self.install_leaf(node_id, "good-1")?;
            let mut format = self.cluster.release.program("kafka.tools.StorageTool");
            format.args(["format", "-t", &id, "-c"]).arg(self.folder(node_id).join("server.properties"));
            run_with_log(&mut format, &self.context.folder.join(format!("{pod}.format.log")))?;
        }
        for (node_id, pod) in (0..).zip(PODS) {
            self.start_sidecar(node_id)?;
            self.cluster.start_kafka(pod)?;
        }
        self.cluster.wait_for_brokers_as(&self.client()?, 4)
    }

    fn client(&self) -> Result<KafkaClient<'_>> {
        let keystore = self.context.folder.join("client.pem");
        fs::copy(self.folder(0).join("keystore.pem"), &keystore)?;
        let properties = self.context.folder.join("client.properties");
        let text = format!(
            "bootstrap.servers={}\nsecurity.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location={}\n\
             ssl.truststore.type=PEM\nssl.truststore.location={}\n",
            self.address(0, 9091),
            keystore.display(),
            self.pki.certificate("root").display()
        );
        fs::write(&properties, text)?;
        Ok(KafkaClient { java: self.cluster.java_client()?, properties })
    }

    /// Writes `server.properties` to the folder of the stores, and a symlink to it where the test harness expects the
    /// file.
    fn write_properties(&self, id: u32) -> Result<()> {
        let folder = self.folder(id);
        let node = self.cluster.node(pod_of(id)?)?;
        fs::create_dir_all(&folder)?;
        fs::create_dir_all(node.run_folder())?;
        let listener = |name: &str, port: u16| format!("{name}://{}", self.address(id, port));
        let mut listeners = vec![listener("INTERNAL", 9091), listener("CLIENT", 9092)];
        if store_type(id) == TestStoreType::Pkcs12 {
            listeners.reverse();
        }
        let advertised = listeners.join(",");
        let roles = if store_type(id) == TestStoreType::Inline { "broker" } else { "broker,controller" };
        if store_type(id) != TestStoreType::Inline {
            listeners.push(listener("CONTROLLER", 9093));
        }
        let voters: Vec<String> =
            RELOADABLE.iter().map(|voter| format!("{voter}@{}", self.address(*voter, 9093))).collect();
        let text = format!(
            "node.id={id}\nadvertised.listeners={advertised}\ninter.broker.listener.name=INTERNAL\n\
             controller.listener.names=CONTROLLER\ncontroller.quorum.voters={}\nlog.dirs={}\n\
             offsets.topic.replication.factor=3\nssl.client.auth=required\nprocess.roles={roles}\nlisteners={}\n{}",
            voters.join(","),
            node.data_folder().display(),
            listeners.join(","),
            self.store_properties(id)?
        );
        fs::write(folder.join("server.properties"), text)?;
        Ok(symlink(folder.join("server.properties"), node.properties_file())?)
    }

    fn store_properties(&self, id: u32) -> Result<String> {
        let folder = self.folder(id);
        let stores = |store_type: &str, keystore: &str, truststore: &str| {
            format!(
                "ssl.keystore.type={store_type}\nssl.keystore.location={}\n\
                 ssl.truststore.type={store_type}\nssl.truststore.location={}\n",
                folder.join(keystore).display(),
                folder.join(truststore).display()
            )
        };
        let passwords = format!("ssl.keystore.password={STORE_PASSWORD}\nssl.truststore.password={STORE_PASSWORD}\n");
        let mut protocols = "CONTROLLER:SSL,INTERNAL:SSL,CLIENT:SSL";
        let lines = match store_type(id) {
            TestStoreType::Pem => {
                fs::copy(self.pki.certificate("root"), folder.join("ca.crt"))?;
                stores("PEM", "keystore.pem", "ca.crt")
            }
            TestStoreType::Pkcs12 => {
                protocols = "CONTROLLER:SSL,INTERNAL:SSL,CLIENT:SASL_SSL";
                self.pki.write_truststore("root", "PKCS12", &folder.join("truststore.p12"))?;
                fs::write(self.context.folder.join("password"), "sesame\n")?;
                let login = "listener.name.client.sasl.enabled.mechanisms=PLAIN\n\
                    listener.name.client.plain.sasl.jaas.config=\
                    org.apache.kafka.common.security.plain.PlainLoginModule required user_kraftlet=\"sesame\";\n";
                stores("PKCS12", "keystore.p12", "truststore.p12") + &passwords + login
            }
            TestStoreType::Jks => {
                self.pki.write_truststore("root", "JKS", &folder.join("server.truststore.jks"))?;
                fs::copy(self.pki.certificate("root"), folder.join("ca.crt"))?;
                let key_password = format!("ssl.key.password={STORE_PASSWORD}\n");
                stores("JKS", "server.keystore.jks", "server.truststore.jks") + &passwords + &key_password
            }
            TestStoreType::Inline => {
                let leaf = format!("{id}-good-1");
                // A property is one line, in which `\n` stands for the line breaks of PEM.
                let one_line = |text: String| text.replace('\n', "\\n");
                format!(
                    "ssl.keystore.type=PEM\nssl.truststore.type=PEM\nssl.keystore.key={}\n\
                     ssl.keystore.certificate.chain={}\nssl.truststore.certificates={}\n",
                    one_line(self.pki.pkcs8(&self.pki.key(&leaf))?),
                    one_line(fs::read_to_string(self.pki.certificate(&leaf))?),
                    one_line(fs::read_to_string(self.pki.certificate("root"))?)
                )
            }
        };
        Ok(format!("{lines}listener.security.protocol.map={protocols}\n"))
    }

    /// Replaces the stores of a node with the leaf `name`, each file atomically.
    fn install_leaf(&self, id: u32, name: &str) -> Result<()> {
        let (leaf, folder) = (format!("{id}-{name}"), self.folder(id));
        let copy = |extension: &str, name: &str| {
            replace_file(&folder.join(name), fs::read(self.pki.file(&format!("{leaf}.{extension}")))?)
        };
        match store_type(id) {
            TestStoreType::Pem => {
                let text = self.pki.pkcs8(&self.pki.key(&leaf))? + &self.pki.certificates(&[&leaf])?;
                replace_file(&folder.join("keystore.pem"), text)?;
            }
            TestStoreType::Pkcs12 => copy("p12", "keystore.p12")?,
            TestStoreType::Jks => copy("jks", "server.keystore.jks")?,
            TestStoreType::Inline => {}
        }
        Ok(())
    }

    fn keystore(&self, id: u32) -> PathBuf {
        let name = match store_type(id) {
            TestStoreType::Pem | TestStoreType::Inline => "keystore.pem",
            TestStoreType::Pkcs12 => "keystore.p12",
            TestStoreType::Jks => "server.keystore.jks",
        };
        self.folder(id).join(name)
    }

    fn start_sidecar(&mut self, id: u32) -> Result<()> {
        self.start_sidecar_with(id, &self.folder(id).join("server.properties"))
    }

    fn start_sidecar_with(&mut self, id: u32, properties: &Path) -> Result<()> {
        let mut command = self.cluster.programs.command(&["sidecar", "--attach"]);
        command.arg(properties);
        command.args(["--bind", &self.cluster.addresses.of_node(id), "--kafka-version", RELEASE]);
        if store_type(id) == TestStoreType::Pkcs12 {
            command.args(["--sasl-mechanism", "PLAIN", "--sasl-username", "kraftlet", "--sasl-password-file"]);
            command.arg(self.context.folder.join("password"));
        }
        self.cluster.node_mut(pod_of(id)?)?.sidecar.start(&mut command)
    }

    fn kraftlet_status(&self, id: u32) -> Command {
        self.cluster.programs.command(&["status", "--address", &self.address(id, READ_PORT)])
    }

    /// The JSON output of `kraftlet status` without white space. The exit code is ignored: it is 1 if a condition
    /// affects the service.
    fn status(&self, id: u32) -> Result<String> {
        let finished = run_command(self.kraftlet_status(id).args(["--output", "json"]))?;
        Ok(finished.stdout.split([' ', '\n']).collect())
    }

    fn check_status_contains(&self, id: u32, text: &str) -> Result<()> {
        let status = self.status(id)?;
        wait::holds(status.contains(text), || format!("no {text} in {status}"))
    }

    /// Checks that all listeners of a node present this leaf. Three handshakes are made with each, because each of its
    /// three network threads loads the leaf for itself.
    fn check_presented_leaf(&self, id: u32, name: &str) -> Result<()> {
        let identity = self.pki.identity(&format!("{id}-good-1"));
        let leaf = self.pki.fingerprint(&format!("{id}-{name}"))?;
        let node = self.cluster.node(pod_of(id)?)?;
        (0..3).try_for_each(|_| node.check_presented_leaf(&identity, &leaf))
    }

    /// Checks that this leaf is installed and presented, and that the agent reports no condition about certificates.
    fn check_leaf_in_use(&self, id: u32, name: &str) -> Result<()> {
        let leaf = self.pki.fingerprint(&format!("{id}-{name}"))?;
        let status = self.status(id)?;
        let (_, installed) = status.split_once("\"installed\":{\"anchor\":").with_context(|| status.clone())?;
        ensure!(installed.contains(&format!("\"fingerprint\":\"{leaf}\"")), "not installed: {status}");
        ensure!(status.contains("\"phase\":\"Serving\""), "not serving: {status}");
        let metrics = self.cluster.node(pod_of(id)?)?.agent()?.metrics()?;
        let faults = "(?m)^kraftlet_conditions.*(Expired|Mismatch|SubjectChanged|NotOpened|Empty|Missing|Unknown)";
        let fault = Regex::new(faults)?.find(&metrics).map(|found| found.as_str());
        ensure!(fault.is_none(), "the agent reports the condition {fault:?}");
        self.check_presented_leaf(id, name)
    }

    fn expect_leaf_in_use(&self, id: u32, name: &str) -> Result<()> {
        let claim = format!("{:?}: every listener presents {name}, and the agent reports it", store_type(id));
        self.context.eventually(&claim, || self.check_leaf_in_use(id, name))
    }

    fn record_folders(&mut self) -> Result<()> {
        self.recorded_folders = (0..4).map(|id| FolderContent::read(&[self.folder(id)])).collect::<Result<_>>()?;
        Ok(())
    }

    /// Verifies that the node's folder is unchanged since [`Self::record_folders`].
    fn expect_folder_unchanged(&self, id: u32) -> Result<()> {
        let before = self.recorded_folders.get(id as usize).context("the folder was not recorded")?;
        let changes = FolderContent::read(&[self.folder(id)])?.changes_since(before);
        let claim = "the sidecar has written nothing to the folder of the stores";
        self.context.verify_observed(claim, changes.is_empty(), format_args!("{changes:?}"))
    }

    /// Installs a valid leaf on all reloadable nodes, and expects that they present it.
    fn expect_renewed(&mut self, name: &str) -> Result<()> {
        RELOADABLE.iter().try_for_each(|id| self.install_leaf(*id, name))?;
        self.record_folders()?;
        for id in RELOADABLE {
            self.expect_leaf_in_use(id, name)?;
            let renewed = self.check_status_contains(id, "\"reason\":\"ListenersRenewed\"");
            self.context.verify_that("the status has the reason ListenersRenewed", renewed)?;
            self.expect_folder_unchanged(id)?;
        }
        Ok(())
    }

    fn expect_raft_needs_restart(&self) -> Result<()> {
        for id in RELOADABLE {
            let claim = format!("{:?}: the raft client keeps its leaf until Kafka is restarted", store_type(id));
            self.context.eventually(&claim, || self.check_status_contains(id, "\"status\":\"inUseUntilRestart\""))?;
            let dated = self.check_status_contains(id, "\"restartNeededBy\":\"20");
            self.context.verify_that("the status has the date by which Kafka must be restarted", dated)?;
        }
        Ok(())
    }

    /// The lines in Kafka's log about reload requests. DynamicConfigPublisher writes one for each request, before the
    /// listeners reload.
    fn reload_requests(&self, id: u32) -> Result<Vec<String>> {
        let log = fs::read(&self.cluster.node(pod_of(id)?)?.kafka.log)?;
        let text = format!("[DynamicConfigPublisher broker id={id}] Updating node");
        let log = String::from_utf8_lossy(&log);
        Ok(log.lines().filter(|line| line.contains(&text)).map(str::to_owned).collect())
    }

    fn record_state_before_fault(&mut self) -> Result<()> {
        self.before_fault.clear();
        for id in RELOADABLE {
            let requests = self.reload_requests(id)?.len();
            ensure!(requests > 0, "Kafka of node {id} has reloaded, but its log has no reload request");
            self.before_fault.push((self.cluster.node(pod_of(id)?)?.sidecar.log_lines(), requests));
        }
        Ok(())
    }

    /// Expects that the sidecar reports the reason and does not reload Kafka, which still presents the leaf `good`.
    fn expect_fault(&self, id: u32, reason: &str, fault: &str, good: &str) -> Result<()> {
        let subject = format!("{:?}: {fault}", store_type(id));
        let node = self.cluster.node(pod_of(id)?)?;
        self.context
            .eventually(&format!("{subject}: the status has {reason}"), || self.check_status_contains(id, reason))?;
        let (from, before) = self.before_fault.get(id as usize).copied().context("the state was not recorded")?;
        let claim = format!("{subject}: the log has {reason}");
        self.context.eventually(&claim, || node.sidecar.check_logged(from, &[reason]))?;
        let requests = self.reload_requests(id)?;
        let observed = format!("{before} requests before, now {requests:#?}");
        let claim = "the sidecar has sent no reload request to Kafka";
        self.context.verify_observed(claim, requests.len() == before, observed)?;
        self.context.verify_that("Kafka presents the last valid leaf", self.check_presented_leaf(id, good))?;
        self.expect_folder_unchanged(id)
    }

    fn reject_invalid_stores(&mut self) -> Result<()> {
        let leaves = [
            ("expired", "CertificateExpired", "an expired leaf"),
            ("subject", "LeafSubjectChanged", "a leaf with another subject"),
            ("names", "LeafNamesMissing", "a leaf without one of the names"),
        ];
        for (name, reason, fault) in leaves {
            self.record_state_before_fault()?;
            RELOADABLE.iter().try_for_each(|id| self.install_leaf(*id, name))?;
            self.record_folders()?;
            for id in RELOADABLE {
                self.expect_fault(id, reason, fault, "good-2")?;
            }
        }
        self.reject_mismatched_keys()?;
        self.record_state_before_fault()?;
        for id in RELOADABLE {
            fs::write(self.keystore(id), "")?;
        }
        self.record_folders()?;
        for id in RELOADABLE {
            self.expect_fault(id, "FileEmpty", "an empty keystore", "good-2")?;
        }
        self.expect_renewed("good-3")
    }

    fn reject_mismatched_keys(&mut self) -> Result<()> {
        self.record_state_before_fault()?;
        let other = self.context.folder.join("other.key");
        self.pki.create_key(&other)?;
        replace_file(&self.keystore(0), self.pki.pkcs8(&other)? + &self.pki.certificates(&["0-good-2"])?)?;
        // openssl does not create a PKCS12 store with a key that does not match the leaf. So this store has a wrong
        // password.
        let store = self.context.folder.join("other.p12");
        self.pki.write_pkcs12("1-good-2", "other", &store)?;
        replace_file(&self.keystore(1), fs::read(store)?)?;
        let mut damaged = fs::read(self.pki.file("2-good-2.jks"))?;
        // This byte is in the encrypted key.
        *damaged.get_mut(200).context("the JKS store is too short")? ^= 1;
        replace_file(&self.keystore(2), damaged)?;
        self.record_folders()?;
        self.expect_fault(0, "KeyMismatch", "a key that does not match the leaf", "good-2")?;
        self.expect_fault(1, "StoreNotOpened", "a keystore with another password", "good-2")?;
        self.expect_fault(2, "StoreKeyUnreadable", "a damaged key", "good-2")?;
        self.expect_restored("good-2")
    }

    /// Installs a leaf that was valid before the fault, and expects that all reloadable nodes present it.
    fn expect_restored(&self, name: &str) -> Result<()> {
        RELOADABLE.iter().try_for_each(|id| self.install_leaf(*id, name))?;
        RELOADABLE.iter().try_for_each(|id| self.expect_leaf_in_use(*id, name))
    }

    /// A sidecar that starts after the stores became invalid must not reload Kafka either.
    fn start_sidecar_with_expired_leaf(&mut self) -> Result<()> {
        self.cluster.node_mut("demo-0")?.sidecar.stop()?;
        self.record_state_before_fault()?;
        self.install_leaf(0, "expired")?;
        self.record_folders()?;
        self.start_sidecar(0)?;
        let fault = "a sidecar that starts with an expired leaf in the keystore";
        self.expect_fault(0, "CertificateExpired", fault, "good-3")?;
        self.expect_restored("good-3")
    }

    /// Only the sidecar of the JKS node gets these lines, so its Kafka continues to serve.
    fn start_sidecars_with_other_properties(&mut self) -> Result<()> {
        let original = fs::read_to_string(self.folder(2).join("server.properties"))?;
        let properties = self.context.folder.join("other.properties");
        let plaintext = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:SSL,CLIENT:SSL";
        let broker_plaintext = "listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:PLAINTEXT,CLIENT:SSL";
        for (fault, line, stop_status, stop_text) in [
            ("no usable key", "ssl.key.password=wrong", 503, "the agent has no usable key"),
            ("rejected requests", plaintext, 503, "QuorumNotObservable: the quorum cannot be observed: controller"),
            ("rejected by the broker", broker_plaintext, 503, "QuorumNotObservable: the partitions cannot be observed"),
            ("no fault", "", 200, "\"safe\": true"),
        ] {
            fs::write(&properties, format!("{original}{line}\n"))?;
            self.cluster.node_mut("demo-2")?.sidecar.stop()?;
            self.start_sidecar_with(2, &properties)?;
            let agent = self.cluster.node("demo-2")?.agent()?;
            self.context.eventually(
                &format!("{fault}: the node is ready, and safe-to-stop is {stop_status}"),
                || {
                    let (ready, stop) = (agent.get("/readyz")?, agent.get("/v1/safe-to-stop")?);
                    ensure!(ready.status == 200, "not ready: {}", ready.body);
                    wait::holds(stop.status == stop_status && stop.body.contains(stop_text), || stop.body)
                },
            )?;
        }
        Ok(())
    }
}

fn store_type(id: u32) -> TestStoreType {
    STORE_TYPES.get(id as usize).copied().unwrap_or(TestStoreType::Inline)
}

fn pod_of(id: u32) -> Result<&'static str> {
    PODS.get(id as usize).copied().with_context(|| format!("there is no node {id}"))
}
