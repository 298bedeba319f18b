//! When `rotate-ca` has ended, the agents use only the new CA: on their connections, and on their own ports.

use anyhow::{Result, anyhow};
use serde_json::Value;

use crate::cases::kubernetes::rotation_benchmark::{ROTATE_CA, restart_signer};
use crate::kubernetes::chart::DEDICATED;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::output_of;

pub(super) fn combined(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[&kafka.values_for_application()])?;
    run(kafka)
}

pub(super) fn dedicated(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.brokers = "events-broker";
    kafka.install_chart(&[DEDICATED, &kafka.values_for_application()])?;
    run(kafka)
}

/// A round with a fault hides no later one.
fn run(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.start_load("load")?;
    let addresses = kafka.pods.iter().map(|pod| kafka.field("pod", pod, "{.status.podIP}"));
    let mut addresses = addresses.collect::<Result<Vec<_>>>()?;

    let mut faults = Vec::new();
    for round in 1..=kafka.context.testbed.size(2, 5) {
        faults.extend(rotate(kafka, &addresses)?.iter().map(|fault| format!("rotation {round}: {fault}")));
        // Another pod gets the first request.
        addresses.rotate_left(1);
    }

    kafka.end_load(true)?;
    let claim =
        "after each rotation the first verdicts are safe, the quorum has kept its state, and no node renews again";
    kafka.context.verify_observed(claim, faults.is_empty(), faults.join("\n"))
}

/// Returns what was wrong after the rotation.
fn rotate(kafka: &KafkaPods<'_>, addresses: &[String]) -> Result<Vec<String>> {
    kafka.expect_healthy()?;
    expect_safe(kafka, addresses)?;
    let before = statuses(kafka)?;

    kafka.expect_plugin_succeeds(&ROTATE_CA)?;
    let mut faults = refusals(kafka, addresses)?;

    // Each verdict queries all peers, so an agent has then seen any port with a leaf of the old CA.
    expect_safe(kafka, addresses)?;
    restart_signer(kafka)?;
    for ((pod, before), after) in kafka.pods.iter().zip(before).zip(statuses(kafka)?) {
        let renewals = renewals(&after) - renewals(&before);
        if renewals != 1 {
            faults.push(format!("{pod} has renewed {renewals} times"));
        }
        if after["quorum"]["since"] != before["quorum"]["since"] {
            faults.push(format!("{pod} has changed the quorum from {} to {}", before["quorum"], after["quorum"]));
        }
    }
    kafka.context.note(format_args!("faults of this rotation: {faults:#?}"));
    Ok(faults)
}

fn expect_safe(kafka: &KafkaPods<'_>, addresses: &[String]) -> Result<()> {
    kafka.context.eventually("each pod may stop", || {
        refusals(kafka, addresses)?.pop().map_or(Ok(()), |refusal| Err(anyhow!(refusal)))
    })
}

/// Requests the verdict of one agent after the other, and waits for each as long as the webhook does.
fn refusals(kafka: &KafkaPods<'_>, addresses: &[String]) -> Result<Vec<String>> {
    let mut refusals = Vec::new();
    for address in addresses {
        let mut curl = kafka.cluster.node.machine.host.command("curl");
        curl.args(["-sS", "--max-time", "10", &format!("http://{address}:9640/v1/safe-to-stop?wait=5s")]);
        let verdict: Value = serde_json::from_str(&output_of(&mut curl)?)?;
        if verdict["safe"] != true {
            refusals.push(format!("{address} may not stop: {}", verdict["message"]));
        }
    }
    Ok(refusals)
}

fn statuses(kafka: &KafkaPods<'_>) -> Result<Vec<Value>> {
    kafka.pods.iter().map(|pod| kafka.status(pod)).collect()
}

fn renewals(status: &Value) -> u64 {
    status["certificates"][0]["renewalsByReason"]["LeafRenewed"].as_u64().unwrap_or_default()
}
