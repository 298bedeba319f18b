//! Keys are stolen, and everything that could bring them back happens: a renewal, deleted and renamed settings, a lost
//! state, new pods. Then the CA is replaced. An application produces and consumes all the time, and must see no error.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Result, anyhow, ensure};
use jiff::Timestamp;
use serde_json::json;

use crate::connection_client::ConnectionClient;
use crate::engine_handshake::pem_properties;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;
use crate::kubernetes::production::{APPLICATION, CLIENT_PROPERTIES, java_command};
use crate::process::{ChildProcess, output_of};
use crate::wait;

/// Connects from the machine, with copies of keystores.
struct Thief<'a> {
    kafka: &'a KafkaPods<'a>,
    client: ConnectionClient,
}

const VICTIM: &str = "web";

const CLIENT_KEYSTORE: &str = "/run/kraftlet-client/keystore.pem";
const NODE_KEYSTORE: &str = "/run/kraftlet/tls/node/keystore.pem";
const MOUNTED_LIST: &str = "/etc/kraftlet/settings/kraftlet-state/revoked-certificates.json";

/// The first leaves of the applications are renewed after 80 s. The later ones outlast the case.
const LIFETIMES: [&str; 2] = ["2m", "6h"];

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let manifests = start(kafka)?;
    let thief = Thief::start(kafka)?;
    revoke_after_renewal(kafka, &thief, &manifests)?;
    expect_mounted(kafka, true)?;
    replace_settings(kafka, &thief, &manifests)?;
    lose_state(kafka)?;
    thief.probe_during(&["restart"], "renewed")?;
    replace_ca(kafka, &thief)?;
    kafka.end_load(true).map(drop)
}

/// Returns the manifests with the long lifetime. The chart could not rename the settings.
fn start(kafka: &KafkaPods<'_>) -> Result<OwnManifests> {
    let accounts = [APPLICATION, VICTIM].map(|name| json!({"namespace": kafka.namespace, "serviceAccount": name}));
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", "")?;
    manifests.settings["clients"] = json!({"lifetime": LIFETIMES[0], "allow": accounts});
    kafka.install_manifests(&manifests)?;
    kafka.start_application(&java_command("LoadClient", &[CLIENT_PROPERTIES, "load", "30", "/tmp/load.tsv"]))?;
    kafka.start_pod_with_sidecar(VICTIM, &["/bin/busybox", "tail", "-f", "/dev/null"])?;

    manifests.settings["clients"]["lifetime"] = json!(LIFETIMES[1]);
    Ok(manifests)
}

/// No node sees the second leaf before the revocation.
fn revoke_after_renewal(kafka: &KafkaPods<'_>, thief: &Thief<'_>, manifests: &OwnManifests) -> Result<()> {
    thief.steal(VICTIM, CLIENT_KEYSTORE, "first")?;
    thief.call("hold", "first", "events-0")?;
    kafka.apply(&manifests.render())?;
    kafka.expect_clients_running()?;
    // A renewal just before that change still has the short lifetime.
    for (pod, name) in [(VICTIM, "renewed"), (APPLICATION, "innocent")] {
        kafka.context.eventually(&format!("{pod} has a certificate that outlasts the case"), || {
            thief.steal(pod, CLIENT_KEYSTORE, name)?;
            output_of(Command::new("openssl").args(["x509", "-checkend", "3600", "-in"]).arg(thief.file(name, "pem")))
        })?;
    }
    let output = kafka.expect_plugin_succeeds(&["revoke", "--pod", VICTIM])?.output();
    let is_told = output.contains("applied on 3 of 3 nodes") && output.contains("clients.allow still permits");
    kafka.context.verify_observed("revoke says that a new pod gets a certificate", is_told, output)?;
    thief.expect("use", "first", "events-0", "open:refused")?;
    thief.expect_everywhere("renewed", "refused")?;
    thief.expect_everywhere("innocent", "served")
}

/// As kustomize does with a hash in the name, and then as a deletion and a new installation do.
fn replace_settings(kafka: &KafkaPods<'_>, thief: &Thief<'_>, manifests: &OwnManifests) -> Result<()> {
    let mut renamed = manifests.clone();
    renamed.settings_name = "events-v2".to_owned();
    for spec in renamed.stateful_set_specs() {
        spec["template"]["metadata"]["annotations"]["kraftlet.dev/cluster"] = json!("events-v2");
    }

    kafka.kubectl(&["delete", "configmap", "events"])?;
    kafka.apply(&renamed.render())?;
    thief.probe_during(&["restart", "events-2"], "renewed")?;
    let used = kafka.field("pod", "events-2", r"{.metadata.annotations.kraftlet\.dev/cluster}")?;
    kafka.context.verify_observed("the new pod has the renamed settings", used == "events-v2", &used)?;
    kafka.apply(&manifests.render())
}

/// Whether the pods have the list of the state.
fn expect_mounted(kafka: &KafkaPods<'_>, want: bool) -> Result<()> {
    // A changed pod makes the kubelet update its mounts at once.
    let annotation = format!("example.com/changed-at={}", Timestamp::now());
    kafka.kubectl(&["annotate", "pods", "--overwrite", "-l", "app=events", &annotation])?;
    kafka.context.eventually(&format!("the pods have the list of the state: {want}"), || {
        for pod in &kafka.pods {
            let id = kafka.field("pod", pod, "{.status.initContainerStatuses[?(@.name==\"kraftlet\")].containerID}")?;
            let file = format!("/proc/{}/root{MOUNTED_LIST}", kafka.cluster.process_of(&id)?);
            ensure!(Path::new(&file).exists() == want, "not yet {pod}");
        }
        Ok(())
    })
}

/// Now only the agents have the list.
fn lose_state(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["delete", "configmap", "kraftlet-state"])?;
    expect_mounted(kafka, false)?;
    kafka.expect_findings(&["RevocationsNotStored", "--restore"])?;

    // Until the cache of DNS has the restarted pod, that is the cause of the refusal.
    let refused = wait::poll(wait::DEADLINE, "the refusal names the way out", || {
        let eviction = kafka.evict("events-0", "?dryRun=All")?;
        ensure!(!eviction.status.success(), "the eviction is admitted");
        Ok(wait::holds(eviction.stderr.contains("revoke --restore"), || eviction.output()))
    });
    kafka.context.verify_that("no pod is evicted", refused)?;

    kafka.expect_plugin_succeeds(&["revoke", "--restore"])?;
    expect_mounted(kafka, true)
}

fn replace_ca(kafka: &KafkaPods<'_>, thief: &Thief<'_>) -> Result<()> {
    kafka.expect_healthy()?;
    thief.steal("events-1", NODE_KEYSTORE, "node")?;
    for pod in &kafka.pods {
        thief.call("hold", "node", pod)?;
    }
    thief.expect("use", "node", "events-0", "open:served")?;
    thief.call("hold", "node", "events-0")?;
    let epoch = kafka.status_at("events-0", "/quorum/epoch")?;
    let started_at = Instant::now();
    let output = kafka.expect_plugin_succeeds(&["rotate-ca", "--lock-out", "all"])?.output();
    for pod in &kafka.pods {
        thief.expect("use", "node", pod, "open:refused")?;
    }
    let seconds = started_at.elapsed().as_secs_f64();
    kafka.context.report(&format!("the last connection of the old CA had ended after {seconds:.1} s\n"));
    kafka.context.verify_observed("rotate-ca leaves no connection open", !output.contains("stay open"), output)?;
    thief.steal(APPLICATION, CLIENT_KEYSTORE, "innocent")?;
    thief.expect_everywhere("innocent", "served")?;
    thief.expect_everywhere("node", "refused")?;
    kafka.expect_healthy()?;
    let later_epoch = kafka.status_at("events-0", "/quorum/epoch")?;
    kafka.context.verify_observed("there was no election", epoch.is_number() && later_epoch == epoch, later_epoch)
}

impl<'a> Thief<'a> {
    fn start(kafka: &'a KafkaPods<'a>) -> Result<Self> {
        let launcher = kafka.cluster.node.in_network("env".as_ref());
        let release = kafka.context.testbed.release("4.4.0")?;
        let client = ConnectionClient::start_with(launcher, &release, &kafka.context.folder.join("thief.log"))?;
        Ok(Self { kafka, client })
    }

    /// Copies a keystore under a name, and the present trust anchors.
    fn steal(&self, pod: &str, path: &str, name: &str) -> Result<()> {
        let container = if self.kafka.pods.iter().any(|node| node == pod) { "kafka" } else { pod };
        let keystore = self.kafka.kubectl(&["exec", pod, "-c", container, "--", "/bin/busybox", "cat", path])?;
        let truststore = self.file("trust", "pem");
        fs::write(&truststore, self.kafka.field("configmap", "kraftlet-trust", r"{.data.events\.crt}")?)?;
        fs::write(self.file(name, "pem"), &keystore)?;
        Ok(fs::write(self.file(name, "properties"), pem_properties(&self.file(name, "pem"), &truststore))?)
    }

    /// Tries a revoked key at every pod, again and again, while a command of the plugin runs.
    fn probe_during(&self, command: &[&str], name: &str) -> Result<()> {
        let log = self.file(&command.concat(), "log");
        let process = ChildProcess::start("kubectl kraftlet", &mut self.kafka.plugin(command), &log)?;
        let mut refusals = 0;
        let status = wait::poll(3 * wait::DEADLINE, "the command has ended", || {
            let addresses = self.kafka.kubectl(&["get", "pods", "-l", "app=events", "-o=jsonpath={..podIP}"])?;
            for address in addresses.split_whitespace() {
                let outcome = self.client.call("probe", &self.file(name, "properties"), &format!("{address}:9092"))?;
                ensure!(!outcome.starts_with("served"), "{address} has served the revoked key");
                refusals += usize::from(outcome == "refused");
            }
            Ok(process.exit_status().ok_or_else(|| anyhow!("it is running")))
        })?;
        let claim = format!("{command:?} succeeds, and the revoked key was refused {refusals} times");
        self.kafka.context.verify_observed(&claim, status.success() && refusals > 0, fs::read_to_string(log)?)?;
        self.expect_everywhere(name, "refused")?;
        self.expect_everywhere("innocent", "served")
    }

    fn expect_everywhere(&self, name: &str, want: &str) -> Result<()> {
        self.kafka.pods.iter().try_for_each(|pod| self.expect("connect", name, pod, want))
    }

    fn expect(&self, command: &str, name: &str, pod: &str, want: &str) -> Result<()> {
        let found = self.call(command, name, pod)?;
        self.kafka.context.verify_observed(
            &format!("{command} with {name} at {pod}: {want}"),
            found.starts_with(want),
            &found,
        )
    }

    fn call(&self, command: &str, name: &str, pod: &str) -> Result<String> {
        let address = format!("{}:9092", self.kafka.field("pod", pod, "{.status.podIP}")?);
        self.client.call(command, &self.file(name, "properties"), &address)
    }

    fn file(&self, name: &str, ending: &str) -> PathBuf {
        self.kafka.context.folder.join(format!("{name}.{ending}"))
    }
}
