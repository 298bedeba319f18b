//! A series of commits to the values of the chart, while clients produce and consume. Only what must restart restarts,
//! and no record is lost. Flux and Argo CD run the shipped examples on one machine. Helm, and a stand-in for a Flux
//! Kustomization, have three machines.

mod repository;
mod delivery;
mod rare_changes;
mod git_server;
mod examples;
mod flux;
mod argo_controllers;
mod argo;

pub(super) use argo_controllers::REDIS;
pub(super) use rare_changes::expect_formed;
pub(super) use repository::{DeliveryTool, GitRepository, HELM_4};

use anyhow::Result;
use serde_json::json;

use crate::cases::kubernetes::COMBINED_PODS;
use crate::cases::kubernetes::from_git::delivery::{CommitTarget, Delivery};
use crate::cases::kubernetes::scale::expect_replicas_on;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::CLIENT_PROPERTIES;
use crate::kubernetes::{KAFKA_VERSION, images};
use crate::process::output_of;
use crate::wait;

const FIRST_RELEASE: &str = "4.3.1";

pub(super) fn with_flux(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let delivery = &mut flux::start(kafka)?;
    install(delivery)?;
    examples::check_before_merge(delivery)?;
    flux::undo_step_by_hand(delivery)?;
    examples::change_charts(delivery)?;
    flux::crash_and_revert(delivery)?;
    change_property(delivery)?;
    grow_and_shrink(delivery, &["events-3"], "3:0:1,0:3:2")?;
    end_load(delivery)
}

pub(super) fn with_kustomization(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let delivery = &mut start(kafka, DeliveryTool::Flux, KAFKA_VERSION)?;
    typo_and_revert(delivery)?;
    rare_changes::revert_bad_commits(delivery)?;
    rename_config_map(delivery)?;
    end_load(delivery)?;
    rare_changes::replace_disk(delivery)
}

pub(super) fn with_helm(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let delivery = &mut usual_commits(kafka)?;
    rare_changes::upgrade_after_plugin(delivery)?;
    rename_config_map(delivery)?;
    end_load(delivery)?;
    rare_changes::install_again(delivery)
}

pub(super) fn with_argo(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let delivery = &mut argo::start(kafka)?;
    install(delivery)?;
    examples::check_before_merge(delivery)?;
    argo::crash_and_revert(delivery)?;
    examples::change_charts(delivery)?;
    argo::rename_pool(delivery)?;
    argo::replace_listeners(delivery)?;
    change_property(delivery)?;
    rare_changes::add_and_remove_pool(delivery)?;
    grow_and_shrink(delivery, &["events-3"], "3:0:1,0:3:2")?;
    end_load(delivery)?;
    rare_changes::lose_state(delivery)?;
    argo::stop_by_hand(delivery)?;
    argo::rebuild_in_wrong_order(delivery)
}

fn usual_commits<'a, 'b>(kafka: &'a mut KafkaPods<'b>) -> Result<Delivery<'a, 'b>> {
    kafka.cluster.node.import_image(&images::kafka(kafka.context, FIRST_RELEASE)?)?;
    let mut delivery = start(kafka, DeliveryTool::Helm, FIRST_RELEASE)?;
    add_client(&mut delivery)?;
    typo_and_revert(&mut delivery)?;
    change_property(&mut delivery)?;
    grow_and_shrink(&mut delivery, &["events-3", "events-4"], "3:4:0,4:3:1")?;
    delivery
        .commit("a new release", COMBINED_PODS, |values| values["settings"]["kafkaVersion"] = json!(KAFKA_VERSION))?;
    Ok(delivery)
}

fn start<'a, 'b>(kafka: &'a mut KafkaPods<'b>, tool: DeliveryTool, release: &str) -> Result<Delivery<'a, 'b>> {
    kafka.cluster.start_workers(kafka.context)?;
    let git = GitRepository::new(kafka, tool, release)?;
    let mut delivery = Delivery { kafka, git };
    install(&mut delivery)?;
    Ok(delivery)
}

fn rename_config_map(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    delivery.git.rename_config_map()?;
    delivery.commit("a renamed ConfigMap", COMBINED_PODS, |_| {})
}

fn end_load(delivery: &Delivery<'_, '_, impl CommitTarget>) -> Result<()> {
    let acknowledged = delivery.kafka.end_load(true)?;
    delivery.kafka.context.report(&format!("{acknowledged} records, none lost\n"));
    Ok(())
}

fn install(delivery: &mut Delivery<'_, '_, impl CommitTarget>) -> Result<()> {
    delivery.commit("the installation", &[], |_| {})?;
    let kafka = &*delivery.kafka;
    expect_formed(kafka)?;
    kafka.start_load("load")?;
    let address = format!("events-bootstrap.{}.svc.cluster.local:9092\n", kafka.namespace);
    let properties = kafka.in_application(&["/bin/busybox", "cat", CLIENT_PROPERTIES])?;
    kafka.context.verify_observed("the clients use the bootstrap address", properties.contains(&address), &properties)
}

fn add_client(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    let audit = json!({"namespace": delivery.kafka.namespace, "serviceAccount": "audit"});
    delivery.commit("an allowed client", &[], |values| {
        let allowed = &mut values["settings"]["clients"]["allow"];
        *allowed = json!([allowed[0], audit]);
    })?;
    // The pod is ready only with a certificate.
    delivery.kafka.start_pod_with_sidecar("audit", &["/bin/busybox", "sleep", "2147483647"])
}

/// The schema of the chart cannot know this mistake.
fn typo_and_revert(delivery: &mut Delivery<'_, '_>) -> Result<()> {
    let start = delivery.begin()?;
    let good = delivery.git.values.clone();
    delivery.git.values["settings"]["superUsers"] = json!(["CN=admin"]);
    delivery.expect_refused("expected <type>:<name>")?;
    delivery.git.values = good;
    if delivery.git.tool == DeliveryTool::Helm {
        // The installation and the allowed client are the first two revisions.
        output_of(&mut delivery.git.helm(delivery.kafka, &["rollback", "events", "2"]))?;
    } else {
        delivery.apply()?;
    }
    delivery.finish("a typo and its revert", &start, &[])
}

fn change_property(delivery: &mut Delivery<'_, '_, impl CommitTarget>) -> Result<()> {
    let set = |values: &mut serde_json::Value| {
        values["settings"]["properties"]["all"]["transactional.id.expiration.ms"] = json!(604_800_001)
    };
    delivery.commit("a property", COMBINED_PODS, set)?;
    for pod in COMBINED_PODS {
        let line = delivery
            .kafka
            .in_kafka(pod, "sed -n /^transactional.id.expiration.ms/p /run/kraftlet/server.properties")?;
        delivery.kafka.context.verify_observed(
            &format!("{pod} has the value"),
            line.trim().ends_with("=604800001"),
            &line,
        )?;
    }
    Ok(())
}

/// `assignment` has the replicas of a topic, some of which are on the `added` pods.
fn grow_and_shrink(delivery: &mut Delivery<'_, '_, impl CommitTarget>, added: &[&str], assignment: &str) -> Result<()> {
    let count = COMBINED_PODS.len() + added.len();
    delivery.commit(&format!("{count} nodes"), &[], |values| values["replicas"] = json!(count))?;
    expect_voters(delivery.kafka, count)?;
    delivery.kafka.run_tool(
        "events-0",
        "topics",
        &format!("--create --topic moved --replica-assignment {assignment}"),
    )?;
    expect_replicas_on(delivery.kafka, added)?;

    let start = delivery.begin()?;
    delivery.git.values_mut()["replicas"] = json!(3);
    delivery.expect_refused("StatefulSet events cannot be scaled down yet")?;
    let conditions = |kafka: &KafkaPods<'_>| kafka.field("statefulset", "events", "{.status.conditions[*].type}");
    delivery.kafka.context.eventually("the StatefulSet shows the refusal", || {
        let found = conditions(delivery.kafka)?;
        wait::holds(found == "ScaleDownRefused", || found)
    })?;
    delivery.apply_until_admitted()?;
    delivery.finish("three nodes again", &start, &[])?;
    let kafka = &*delivery.kafka;
    kafka.context.verify("the condition has ended", conditions(kafka)?.is_empty())?;
    expect_voters(kafka, 3)?;
    let lagging = kafka.run_tool("events-0", "topics", "--describe --under-replicated-partitions")?;
    kafka.context.verify_observed("all replicas are on the remaining nodes", lagging.trim().is_empty(), &lagging)
}

pub(super) fn expect_voters(kafka: &KafkaPods<'_>, count: usize) -> Result<()> {
    kafka.context.eventually(&format!("the quorum has {count} voters"), || {
        let voters = kafka.status_at("events-0", "/quorum/voters")?;
        wait::holds(voters.as_array().is_some_and(|voters| voters.len() == count), || voters.to_string())
    })
}
