//! The life of declared topics. Only an approved shorter retention may delete the old record.

use std::collections::BTreeSet;

use anyhow::Result;
use kraftlet::base::reporting::without_names;
use kraftlet::kafka;
use kraftlet::kafka::ConfigResource;

use crate::api_stand_in::ApiStandIn;
use crate::cases::declarations::declaring_cluster::{DAY, DeclaringCluster, MONTH, YEAR};
use crate::cases::doctor::expect_reasons;
use crate::wait;

const RETENTION: &str = "retention.ms";

pub(super) fn run(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    new_topics_beside_bad_entries(declaring)?;
    keys_are_those_of_kafka(declaring)?;
    existing_topic_keeps_its_record(declaring)?;
    changes_by_hand_stay(declaring)?;
    returning_topic_is_new(declaring)?;
    recreated_topic_gets_its_entry(declaring)?;
    undeclared_topic_is_listed_until_it_is_deleted(declaring)
}

fn orders(retention: &str) -> String {
    format!("{{name: orders, partitions: 2, config: {{{RETENTION}: {retention}}}}}")
}

fn new_topics_beside_bad_entries(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    let spelt = "cleanup.policy: 'compact, delete', min.cleanable.dirty.ratio: '0.50', preallocate: 'FALSE'";
    let bad = "{name: 'a b'}, {name: wide, replicationFactor: 9}, {name: huge, partitions: 10000, config: {segment.ms: 1000000}}, {name: typo, config: {retention: 1}}";
    let differences = declaring.commit(&format!("{{name: prices, partitions: 3, config: {{{spelt}}}}}, {bad}"), 1)?;
    declaring.verify_partitions("prices", 3)?;
    declaring.verify_config("prices", "cleanup.policy", "compact,delete")?;
    for want in ["a b: the name is invalid", "wide: ", "huge: ", "no config 'retention'"] {
        declaring.expect_difference(&differences, want)?;
    }

    verify_no_names(declaring, &differences, &["a b", "wide", "huge", "typo"])?;

    // Kafka rejects the first lag. It must not be recorded, or it would count as changed by hand.
    declaring.set_by_hand("prices", "max.compaction.lag.ms", "1000")?;
    let policy = "cleanup.policy: 'compact, delete'";
    let with_limits = |local| {
        format!(
            "{{name: prices, partitions: 5, config: {{{policy}, retention.bytes: -1, compression.type: zstd, min.compaction.lag.ms: {local}}}}}"
        )
    };
    let revision = declaring.write_topics(&with_limits(2000))?;
    declaring.expect_report("topics", |report| report["revision"] == revision && report["applied"] == 1)?;
    declaring.verify_partitions("prices", 5)?;
    declaring.verify_config("prices", "compression.type", "")?;
    declaring.commit(&with_limits(500), 1)?;
    declaring.verify_config("prices", "compression.type", "zstd")?;
    declaring.verify_config("prices", "preallocate", "")?;

    let differences = declaring.commit("{name: prices, partitions: 4, replicationFactor: 2}", 0)?;
    declaring.expect_difference(&differences, "it has 5 partitions")?;
    declaring.expect_difference(&differences, "its replication factor is 1, not 2").map(drop)
}

/// The server treats each response to another pod in this way.
pub(super) fn verify_no_names(declaring: &DeclaringCluster<'_>, differences: &str, names: &[&str]) -> Result<()> {
    let public = without_names(differences);
    declaring.context.verify_observed(
        "other pods see no name",
        !names.iter().any(|name| public.contains(name)),
        &public,
    )
}

fn keys_are_those_of_kafka(declaring: &DeclaringCluster<'_>) -> Result<()> {
    let mut described = BTreeSet::new();
    let prices = [ConfigResource::Topic("prices")];
    declaring.query(async |kafka| {
        kafka.read_configs(&prices, &[], |_, values| described.extend(values.into_keys())).await
    })?;
    let known = BTreeSet::from_iter(
        kafka::topic_keys(declaring.cluster.release.version.parse()?).map(|key| key.name.to_owned()),
    );
    let differences = Vec::from_iter(known.symmetric_difference(&described));
    declaring.context.verify_observed(
        "kraftlet knows the keys of topics",
        differences.is_empty(),
        format!("{differences:?}"),
    )
}

fn existing_topic_keeps_its_record(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.create_with_old_record("orders")?;
    let differences = declaring.commit(&orders(DAY), 0)?;
    declaring.expect_difference(&differences, "retention.ms from 20d to 1d deletes records")?;
    verify_no_names(declaring, &differences, &["orders"])?;
    declaring.verify_partitions("orders", 2)?;
    verify_reports(declaring)?;

    declaring.commit(&orders(YEAR), 1)?;
    let differences = declaring.commit("{name: orders}", 0)?;
    declaring.expect_difference(&differences, "retention.ms from 365d to 20d deletes records")?;

    // A key or an entry returns with a shorter value.
    declaring.commit(&orders(DAY), 0)?;
    declaring.commit(&orders(YEAR), 1)?;
    declaring.commit("", 0)?;
    declaring.commit(&orders(DAY), 0)?;
    declaring.verify_config("orders", RETENTION, YEAR)?;
    declaring.commit(&orders(YEAR), 1)?;

    // An approved cut, an extension, and a rollback to the commit with that approval.
    declaring.commit_approved(&orders(MONTH))?;
    declaring.commit(&orders(YEAR), 1)?;
    // The use of the approval must survive the replay of the metadata log.
    declaring.cluster.restart_all()?;
    declaring.verify_partitions("orders", 2)?;
    declaring.commit(&orders(MONTH), 0)?;
    declaring.verify_config("orders", RETENTION, YEAR)?;
    declaring.commit_approved(&orders(MONTH))?;
    declaring.verify_config("orders", RETENTION, MONTH)?;
    declaring.verify_record("orders", true)
}

fn verify_reports(declaring: &DeclaringCluster<'_>) -> Result<()> {
    let DeclaringCluster { context, cluster, .. } = declaring;
    let findings = expect_reasons(context, cluster, &["DeclarationNotApplied"], &["HealthCheckFailed"])?;
    context.note(&findings);
    let api = ApiStandIn::start(cluster)?;
    let findings = api.plugin("doctor")?.output();
    context.verify_observed(
        "doctor has the approval",
        findings.contains(r#"to: {retention.ms: "86400000"}"#),
        &findings,
    )?;
    let status = api.plugin("status")?.output();
    context.note(&status);
    context.verify("status counts the topics", status.contains("topics: 1 of 2 applied"))
}

fn changes_by_hand_stay(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.set_by_hand("orders", RETENTION, "1000000000")?;
    let differences = declaring.commit(&orders(MONTH), 0)?;
    declaring.verify_config("orders", RETENTION, "1000000000")?;
    declaring.run_cure(&differences, "retention.ms stays 1000000000")?;
    declaring.commit(&orders(MONTH), 1)?;

    declaring.set_by_hand("orders", RETENTION, "-1")?;
    declaring.commit(&orders(DAY), 0)?;
    declaring.commit(&orders(MONTH), 0)?;
    declaring.verify_config("orders", RETENTION, "-1")?;
    declaring.verify_record("orders", true)?;

    declaring.commit_approved(&orders(DAY))?;
    declaring.verify_record("orders", false)
}

fn returning_topic_is_new(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.commit(&orders(YEAR), 1)?;
    declaring.commit("", 0)?;
    declaring.cluster.client()?.call(&["delete", "orders"])?;
    declaring.create_with_old_record("orders")?;
    declaring.commit(&orders(YEAR), 1)?;
    declaring.verify_config("orders", RETENTION, YEAR)?;

    declaring.cluster.client()?.call(&["delete", "orders"])?;
    declaring.commit(&orders(YEAR), 1)?;
    declaring.verify_partitions("orders", 2)
}

/// The agent's next round is a minute away, so the client is faster.
fn recreated_topic_gets_its_entry(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    let table = |partitions| format!("{{name: table, partitions: {partitions}, config: {{cleanup.policy: compact}}}}");
    let recreate = |declaring: &mut DeclaringCluster<'_>| {
        declaring.cluster.client()?.call(&["delete", "table"])?;
        declaring.create_with_old_record("table")
    };
    declaring.commit(&table(2), 1)?;
    recreate(declaring)?;
    declaring.commit(&table(2), 1)?;
    declaring.verify_config("table", "cleanup.policy", "compact")?;
    declaring.verify_partitions("table", 2)?;

    recreate(declaring)?;
    let differences = declaring.commit(&table(1), 0)?;
    declaring.expect_difference(&differences, "cleanup.policy from delete to compact").map(drop)
}

fn undeclared_topic_is_listed_until_it_is_deleted(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    let has_record = |declaring: &DeclaringCluster<'_>| -> Result<bool> {
        let names = declaring.query(async |kafka| kafka.client_metrics_names().await)?;
        Ok(names.iter().any(|name| name == "kraftlet-v1-prices"))
    };
    declaring.commit("", 0)?;
    let output = ApiStandIn::start(&declaring.cluster)?.plugin("doctor")?.output();
    let note = output.lines().find(|line| line.contains("the settings do not declare")).unwrap_or_default();
    let is_listed = output.contains("prices") && !note.is_empty() && !note.contains("marker");
    declaring.context.verify_observed("doctor lists the topics that are not declared", is_listed, &output)?;
    declaring.context.verify("the record of a topic that exists stays", has_record(declaring)?)?;

    declaring.cluster.client()?.call(&["delete", "prices"])?;
    declaring.commit("", 0)?;
    declaring
        .context
        .eventually("the record of the deleted topic is gone", || wait::holds(!has_record(declaring)?, String::new))
}
