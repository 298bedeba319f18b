//! The example for Flux under its source-controller and helm-controller. kubectl applies the objects of the example.

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;

use crate::cases::kubernetes::from_git::delivery::Delivery;
use crate::cases::kubernetes::from_git::examples::{
    Controllers, RealDelivery, ServedRepository, apply_example, break_values, install_definitions, read_object,
    start_controller, verify_policy_exists,
};
use crate::cases::kubernetes::undo::expect_crash;
use crate::kubernetes::kafka::KafkaPods;
use crate::machine::kubernetes_programs;
use crate::process::ChildProcess;
use crate::wait;

pub(super) struct Flux {
    processes: Vec<ChildProcess>,
}

const NAMESPACE: &str = "flux-system";

impl Flux {
    fn start(kafka: &KafkaPods<'_>) -> Result<Self> {
        let programs = kubernetes_programs::build("flux")?;
        install_definitions(kafka, &programs.join("crds"))?;
        kafka.cluster.kubectl(&["create", "namespace", NAMESPACE])?;

        let start = |name: &str, arguments: &[&str]| {
            let mut command = kafka.cluster.node.in_network(&programs.join(name));
            start_controller(kafka, name, command.args(["--metrics-addr=0", "--health-addr=0"]).args(arguments))
        };
        let storage = format!("--storage-path={}", kafka.context.folder.join("source-controller").display());
        let source = [&storage, "--storage-addr=127.0.0.1:9090", "--storage-adv-addr=127.0.0.1:9090"];
        Ok(Self { processes: vec![start("source-controller", &source)?, start("helm-controller", &[])?] })
    }
}

impl Controllers for Flux {
    const EXAMPLES: &str = "flux";
    const VALUES_FILE: &str = "manifests/kafka/examples/combined.yaml";

    fn processes(&self) -> &[ChildProcess] {
        &self.processes
    }

    fn refresh(&self, kafka: &KafkaPods<'_>) -> Result<()> {
        let request = format!("reconcile.fluxcd.io/requestedAt={}", fastrand::u64(..));
        kafka.cluster.kubectl(&["-n", NAMESPACE, "annotate", "gitrepositories", "--all", "--overwrite", &request])?;
        Ok(())
    }

    /// The message has the version of the chart, to which Flux appends twelve digits of the commit.
    fn result(&self, kafka: &KafkaPods<'_>, release: &str, commit: &str) -> Result<Result<()>> {
        let ready = ready_condition(&read_release(kafka, release)?)?;
        let message = ready["message"].as_str().unwrap_or_default();
        ensure!(message.contains(&format!("+{commit:.12}")) && ready["status"] != "Unknown", "{ready}");
        Ok(if ready["status"] == "True" { Ok(()) } else { Err(anyhow!("{message}")) })
    }

    /// One after the other, because a release waits half a minute for a dependency that is not ready.
    fn sync_again(&self, kafka: &KafkaPods<'_>, round: &str) -> Result<()> {
        force_upgrade(kafka, "kraftlet", round)?;
        force_upgrade(kafka, "events", round)
    }
}

/// Applies both examples at once.
pub(super) fn start<'a, 'b>(kafka: &'a mut KafkaPods<'b>) -> Result<RealDelivery<'a, 'b, Flux>> {
    let flux = Flux::start(kafka)?;
    let git = ServedRepository::new(kafka, flux)?;
    kafka.cluster.kubectl(&["create", "namespace", &kafka.namespace])?;

    apply_example(kafka, &ServedRepository::<Flux>::example("events")?)?;
    git.install_kraftlet(kafka)?;
    Ok(Delivery { kafka, git })
}

pub(super) fn crash_and_revert(delivery: &mut RealDelivery<'_, '_, Flux>) -> Result<()> {
    let start = delivery.begin()?;
    let good = delivery.git.values.clone();
    break_values(&mut delivery.git.values);
    delivery.expect_refused("Helm upgrade failed")?;
    expect_crash(delivery.kafka)?;

    // Flux reports the revert as failed too if it still sees the crashed pod, until its own next attempt.
    delivery.git.values = good;
    delivery.apply_until_admitted()?;
    delivery.finish("a bad option and its revert", &start, &["events-2"])?;
    verify_policy_exists(delivery.kafka)
}

/// The reason for the guide's advice to suspend the release.
pub(super) fn undo_step_by_hand(delivery: &mut RealDelivery<'_, '_, Flux>) -> Result<()> {
    let plan = delivery.kafka.expect_plugin_succeeds(&["stop", "events"])?.output();
    delivery.kafka.context.verify_observed("stop warns of Flux", plan.contains("is managed by Flux"), &plan)?;

    delivery.kafka.kubectl(&["patch", "poddisruptionbudget", "events", "-p", "spec: {maxUnavailable: 2}"])?;
    delivery.git.server.write("unrelated.txt", "")?;
    delivery.commit("an unrelated commit", &[], |_| {})?;
    let budget = delivery.kafka.field("poddisruptionbudget", "events", "{.spec.maxUnavailable}")?;
    delivery.kafka.context.verify_observed("it undoes an edit by hand", budget == "1", &budget)
}

/// As `flux reconcile helmrelease --force`.
fn force_upgrade(kafka: &KafkaPods<'_>, release: &str, round: &str) -> Result<()> {
    let revision = || Ok::<_, anyhow::Error>(read_release(kafka, release)?["status"]["history"][0]["version"].as_u64());
    let before = revision()?;
    let [requested, forced] = ["requestedAt", "forceAt"].map(|key| format!("reconcile.fluxcd.io/{key}={round}"));
    kafka.cluster.kubectl(&[
        "-n",
        NAMESPACE,
        "annotate",
        "helmrelease",
        release,
        "--overwrite",
        &requested,
        &forced,
    ])?;

    wait::until(&format!("Flux has upgraded {release} again"), || {
        ensure!(revision()? > before, "there is no new revision");
        check_ready(kafka, release)
    })
}

fn check_ready(kafka: &KafkaPods<'_>, release: &str) -> Result<()> {
    let ready = ready_condition(&read_release(kafka, release)?)?;
    wait::holds(ready["status"] == "True", || ready.to_string())
}

fn read_release(kafka: &KafkaPods<'_>, release: &str) -> Result<Value> {
    read_object(kafka, NAMESPACE, "helmrelease", release)
}

/// Fails unless the condition is about the present spec.
fn ready_condition(release: &Value) -> Result<Value> {
    let mut conditions = release["status"]["conditions"].as_array().into_iter().flatten();
    let ready = conditions.find(|one| one["type"] == "Ready").context("the release has no condition Ready")?;
    ensure!(ready["observedGeneration"] == release["metadata"]["generation"], "it is outdated: {ready}");
    Ok(ready.clone())
}
