//! Three combined nodes become five and three again while clients produce and consume. The webhook refuses to remove
//! pods too early.

use std::time::Instant;

use anyhow::Result;

use crate::cluster::settings::dynamic_quorum_settings;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::{KafkaVolumes, document, with_anonymous_clients, with_setting};
use crate::wait;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let quorum = dynamic_quorum_settings(kafka.context, 0..3)?.trim_end().replace('\n', "\n    ");
    let example = with_anonymous_clients(&with_setting(&kafka.example("combined", KafkaVolumes::EmptyDir)?, &quorum));
    kafka.apply(&example)?;
    kafka.expect_healthy()?;
    let refused = kafka.run_plugin(&["scale", "--replicas", "5"])?;
    let is_refused = refused.code() == 2 && refused.output().contains("want formed: true");
    kafka.context.verify_observed("controllers are not added with formed: false", is_refused, refused.output())?;
    let settings = document(&example, "ConfigMap")?.replace("formed: false", "formed: true");
    kafka.apply(&settings)?;
    kafka.start_clients_of_signer()?;

    scale(kafka, 5, &["--rebalance"])?;
    for pod in ["events-3", "events-4"] {
        kafka.context.eventually(&format!("{pod} has replicas"), || {
            let blockers = kafka.status_at(pod, "/stop/removalBlockers")?.to_string();
            wait::holds(blockers.contains("ReplicasNotMoved"), || blockers)
        })?;
    }
    expect_refused(kafka, "its pool in the settings has 5")?;
    // The votes are removed two minutes after this change.
    kafka.apply(&settings)?;
    expect_refused(kafka, "controller 3 is a voter")?;
    scale(kafka, 3, &[])?;
    kafka.expect_no_restarts(true)?;
    kafka.stop_clients()
}

fn scale(kafka: &mut KafkaPods<'_>, replicas: usize, flags: &[&str]) -> Result<()> {
    let (started_at, count) = (Instant::now(), replicas.to_string());
    kafka.expect_plugin_succeeds(&[&["scale", "--replicas", &count, "--timeout", "10m"], flags].concat())?;
    kafka.context.report(&format!("scaled to {replicas} nodes in {} s\n", started_at.elapsed().as_secs()));
    kafka.pods = (0..replicas).map(|ordinal| format!("events-{ordinal}")).collect();
    kafka.expect_healthy()?;
    let voters = kafka.status_at("events-0", "/quorum/voters")?;
    let has_all = voters.as_array().is_some_and(|voters| voters.len() == replicas);
    kafka.context.verify_observed(&format!("the quorum has {replicas} voters"), has_all, voters)
}

/// With the subresource `scale`, which autoscalers write too, and with the StatefulSet itself. The dry run lets the
/// wait repeat a request, because the webhook keeps settings for a second.
fn expect_refused(kafka: &KafkaPods<'_>, message: &str) -> Result<()> {
    let patch =
        ["patch", "statefulset", "events", "--dry-run=server", "--type=merge", r#"-p={"spec": {"replicas": 3}}"#];
    for flags in [&["--subresource=scale"][..], &[]] {
        kafka.context.eventually(&format!("three replicas are refused with {message:?} {flags:?}"), || {
            let finished = kafka.kubectl_with(&[&patch, flags].concat(), "")?;
            wait::holds(!finished.status.success() && finished.output().contains(message), || finished.output())
        })?;
    }
    Ok(())
}
