//! The commits at which Argo CD's order matters. Within a wave, it prunes before it applies, and applies the other
//! objects after one was refused.

use anyhow::Result;
use serde_json::{Value, json};

use crate::cases::kubernetes::from_git::delivery::Delivery;
use crate::kubernetes::production::CLIENT_PROPERTIES;
use crate::process::output_of;

/// With a name, the pool would have another StatefulSet, and the present one would be pruned.
pub(super) fn rename_pool(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    refuse_and_revert(delivery, "a renamed pool", |values| {
        values["pools"] = json!([{"name": "main", "roles": ["broker", "controller"]}]);
    })
}

/// The list lacks the port that the clients use. The chart cannot know its mistake: two listeners have one port.
pub(super) fn replace_listeners(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    refuse_and_revert(delivery, "a refused list of listeners", |values| {
        values["settings"]["listeners"] = json!([
            {"name": "CONTROLLER", "port": 9093, "for": ["controllers"]},
            {"name": "INTERNAL", "port": 9094, "for": ["brokers"]},
            {"name": "PARTNERS", "port": 9094, "for": ["clients"]},
        ]);
    })
}

pub(super) fn delete_application(delivery: &Delivery<'_, '_>) -> Result<()> {
    let kafka = &*delivery.kafka;
    let before = claims_and_ca(delivery)?;
    // Nodes that all stop may wait for each other until the end of their grace period.
    kafka.context.note(output_of(delivery.git.argo(kafka)?.args(["-delete", "-timeout=6m"]))?);
    let remaining = kafka.kubectl(&["get", "statefulsets,pods,services", "-l", "app=events", "-o=name"])?;
    kafka.context.verify_observed("the cluster is deleted with its Application", remaining.is_empty(), &remaining)?;
    let after = claims_and_ca(delivery)?;
    let is_kept = after == before && after.contains("data-events-0");
    kafka.context.verify_observed("its claims, its state and its CA remain", is_kept, &after)
}

fn refuse_and_revert(delivery: &mut Delivery<'_, '_>, name: &str, change: impl FnOnce(&mut Value)) -> Result<()> {
    let start = delivery.begin()?;
    let good = delivery.git.values.clone();
    change(&mut delivery.git.values);
    delivery.expect_refused(r#""settings.kraftlet.dev" denied the request"#)?;
    delivery.finish(name, &start, &[])?;
    expect_new_client_served(delivery)?;
    delivery.git.values = good;
    delivery.apply()?;
    delivery.finish(&format!("{name} and its revert"), &start, &[])
}

/// The connections of the running clients would survive a closed port. This one passes the bootstrap Service and the
/// NetworkPolicy anew.
fn expect_new_client_served(delivery: &Delivery<'_, '_>) -> Result<()> {
    let kafka = &*delivery.kafka;
    let server = format!("--bootstrap-server=events-bootstrap.{}.svc.cluster.local:9092", kafka.namespace);
    let tool = "CLASSPATH=/run/kraftlet-client/ssl-engine.jar /opt/kafka/bin/kafka-get-offsets.sh";
    let script = format!("{tool} {server} --command-config={CLIENT_PROPERTIES} --topic=load");
    let offsets = kafka.in_application(&["/bin/bash", "-c", &script])?;
    kafka.context.verify_observed("a new client is served", offsets.contains("load:0:"), &offsets)
}

fn claims_and_ca(delivery: &Delivery<'_, '_>) -> Result<String> {
    let kafka = &*delivery.kafka;
    let columns = "-o=custom-columns=NAME:.metadata.name,UID:.metadata.uid,DELETED:.metadata.deletionTimestamp";
    let secret = format!("{}.events", kafka.namespace);
    let tables = [
        kafka.kubectl(&["get", "pvc", columns])?,
        kafka.kubectl(&["get", "configmaps", "kraftlet-state", "kraftlet-trust", columns])?,
        kafka.cluster.kubectl(&["-n", "kraftlet-ca", "get", "secret", &secret, columns])?,
    ];
    Ok(tables.join("\n"))
}
