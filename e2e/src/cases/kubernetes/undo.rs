//! Changes that went wrong are undone in pods, with Helm 3 and with Helm 4.

use std::path::PathBuf;
use std::process::Command;
use std::{fs, thread};

use anyhow::{Context, Result, anyhow};
use serde_json::json;

use crate::cases::kubernetes::from_git::{HELM_4, expect_formed};
use crate::cases::kubernetes::old_records::{FAST_CHECKS, OldRecord};
use crate::cases::kubernetes::page_reader::PageReader;
use crate::cases::kubernetes::pool_retention::approve;
use crate::kubernetes::chart::BUSY_MACHINE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::{CLIENT_PROPERTIES, java_command};
use crate::process::{output_of, run_command};
use crate::{repository, wait};

/// A shell whose `helm` is this program.
pub(super) struct HelmShell<'a> {
    pub kafka: &'a KafkaPods<'a>,
    pub program: PathBuf,
}

const UPGRADE: &str = "helm upgrade events manifests/kafka --reuse-values";
const HOURS: &str = r"settings.properties.all.log\\.retention\\.hours";
const BAD_OPTION: &str = r#"--set-json 'env=[{"name": "KAFKA_OPTS", "value": "-XX:+NoSuchOption"}]'"#;

pub(super) fn with_helm_3(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[BUSY_MACHINE, FAST_CHECKS])?;
    forgotten_acls(kafka)?;
    kafka.upgrade_chart(&[&kafka.values_for_application()])?;
    under_load(&HelmShell { kafka, program: kafka.cluster.node.programs.path("helm") }, "--atomic")
}

pub(super) fn with_helm_4(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[BUSY_MACHINE, FAST_CHECKS, &kafka.values_for_application()])?;
    let folder = HELM_4.find(&kafka.context.testbed.cache).context("Helm 4 is not installed")?;
    let helm = HelmShell { kafka, program: folder.join("bin/helm") };

    // From now on, Helm 4 applies the release on the server, as it does with its own releases.
    helm.run(&format!("{UPGRADE} --server-side=true --force-conflicts"))?;
    under_load(&helm, "--rollback-on-failure")
}

fn under_load(helm: &HelmShell<'_>, flag: &str) -> Result<()> {
    expect_formed(helm.kafka)?;
    helm.kafka.start_load("load")?;
    let record = automatic_rollback(helm, flag)?;
    helm.kafka.end_load(true)?;

    approve(helm.kafka)?;
    record.expect_deleted()
}

/// Revision 2 has the ACLs, and revision 3 loses them.
fn forgotten_acls(kafka: &KafkaPods<'_>) -> Result<()> {
    let entry = json!({"namespace": kafka.namespace, "serviceAccount": "shop", "produce": ["orders"]});
    kafka.upgrade_chart(&[&json!({"settings": {"clients": {"allow": [entry]}}}).to_string()])?;
    kafka.start_pod_with_sidecar("shop", &["/bin/busybox", "sleep", "2147483647"])?;
    let client = java_command("ClusterClient", &[CLIENT_PROPERTIES, "backdate", "orders"]);
    let produce = || kafka.kubectl(&[&["exec", "shop", "-c", "shop", "--"], &client[..]].concat());
    kafka.context.eventually("the application produces", produce)?;

    let reader = PageReader::new(kafka)?;
    reader.run(&format!("{UPGRADE} --set-json 'settings.clients.allow=[]'"), "withdraws the last ACL")?;
    kafka.expect_findings(&["Kafka has no ACL", "User:CN=undo-helm-3.shop"])?;

    reader.follow("deploy-from-git.md#With Helm")?;
    kafka.context.eventually("the application produces again", produce)?;
    kafka.context.verify("doctor misses no ACL", !kafka.run_plugin(&["doctor"])?.output().contains("has no ACL"))?;
    kafka.kubectl(&["delete", "pod", "shop", "--now"]).map(drop)
}

/// One change has a longer retention and a bad option for the JVM.
fn automatic_rollback<'a>(helm: &HelmShell<'a>, flag: &str) -> Result<OldRecord<'a>> {
    let kafka = helm.kafka;
    let pid_file = kafka.context.folder.join("helm.pid");
    let change = format!("{UPGRADE} {flag} --timeout 10m --set {HOURS}=720 {BAD_OPTION}");
    let mut upgrade = helm.command(&format!("echo $$ > {pid_file:?}; exec {change}"));
    let upgrade = thread::spawn(move || run_command(&mut upgrade));

    // Helm rolls back after a signal as it does after its timeout. So the record is written before that on any machine.
    let record = expect_crash(kafka).and_then(|()| OldRecord::write(kafka));
    if !upgrade.is_finished() {
        output_of(Command::new("bash").args(["-c", "kill $0", fs::read_to_string(pid_file)?.trim()]))?;
    }
    let printed = upgrade.join().map_err(|_| anyhow!("the thread of helm has panicked"))??.output();
    kafka.context.note(&printed);
    let record = record?;
    kafka.expect_ready()?;

    // Helm 4 may report the rollback as failed, because it still sees the broken pod.
    let is_admitted = printed.contains("from 30d to 7d deletes records") && !printed.contains("denied the request");
    kafka.context.verify("the webhook admits the rollback with a warning", is_admitted)?;
    helm.run(&format!("{UPGRADE} --wait --set commonAnnotations.after={flag}"))?;
    record.verify_kept()?;
    Ok(record)
}

pub(super) fn expect_crash(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("Kafka of events-2 crashes", || {
        let log = kafka.kubectl(&["logs", "events-2", "-c", "kafka", "--tail=5"])?;
        wait::holds(log.contains("NoSuchOption"), || log)
    })
}

impl HelmShell<'_> {
    fn run(&self, line: &str) -> Result<()> {
        let finished = run_command(&mut self.command(line))?;
        self.kafka.context.verify_observed(&format!("`{line}` succeeds"), finished.status.success(), finished.stderr)
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let node = &self.kafka.cluster.node;
        let mut bash = node.in_network("bash".as_ref());
        bash.env("KUBECONFIG", node.kubeconfig("admin")).env("HELM_NAMESPACE", &self.kafka.namespace);
        bash.current_dir(repository()).args(["-c", &format!("PATH=${{0%/*}}:$PATH; {line}")]).arg(&self.program);
        bash
    }
}
