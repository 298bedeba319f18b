//! The upgrade from the last release, whose webhook, signer and agents are built from its commit. The clients write
//! with `acks=all` during all steps.

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Result, ensure};
use regex::Regex;
use serde_json::{Value, json};

use crate::cases::kubernetes::disruptions::expect_guard;
use crate::cases::kubernetes::effective_state::EffectiveState;
use crate::cases::kubernetes::own_ca::{ROTATE_TO_OWN_CA, store_new_ca};
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::APPLICATION;
use crate::kubernetes::volumes::create_volumes;
use crate::kubernetes::{SYSTEM_NAMESPACE, images};
use crate::testbed::earlier_release::EarlierRelease;
use crate::wait;

/// The image of an earlier release, in the registry of the upgrade guide.
const OLD_IMAGE: &str = "registry.example.com/kraftlet:earlier";

const GUIDE: &str = "how-to/upgrade-kraftlet.md";

/// No client has them. The first is revoked before the upgrade, and the second beside the old agents.
const REVOKED_SERIALS: [&str; 2] = ["1111222233334444", "5555666677778888"];

const CA_NAMESPACE: &str = "kraftlet-ca";

/// Follows the guide and its rollback, in a cluster with ACLs and with dynamic configs of the old agents and of a person.
pub(super) fn from_228caae(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    let ca = start_with_revocation(kafka, &reader, "228caaeb")?;
    let state = use_live_properties(kafka, &reader)?;

    reader.follow(&format!("{GUIDE}#2. Upgrade webhook and signer"))?;
    expect_guard(kafka, "true")?;
    expect_renewals(kafka, &ca, "the new signer and the old agents")?;

    upgrade_one_agent(kafka)?;
    expect_renewals(kafka, &ca, "the new signer and agents of both releases")?;
    revoke_beside_old_agents(kafka)?;
    let cut = r"helm upgrade events old/manifests/kafka --reuse-values --set 'settings.properties.all.log\.retention\.hours=24'";
    reader.run(&format!("! {cut}\n"), "still has an agent of kraftlet 0.10.0")?;
    // `helm get values` would return those of the refused revision.
    reader.run("helm upgrade events old/manifests/kafka --reuse-values\n", "")?;

    upgrade_chart(&reader)?;
    reader.follow(&format!("{GUIDE}#Restart the pods"))?;
    state.expect_unchanged(kafka, "the upgrade")?;
    expect_renewals(kafka, &ca, "the new signer and the new agents")?;
    expect_revoked(kafka, "the new agents")?;
    refuse_bad_properties(&reader)?;

    let ca = begin_second_own_ca(kafka)?;
    let template = || kafka.field("statefulset", "events", "{.metadata.uid} {.spec.template}");
    let new_template = template()?;
    reader.follow(&format!("{GUIDE}#Back to 0.10.0"))?;
    kafka.context.verify("a change between the two charts restarts no pod", template()? == new_template)?;

    reader.follow_text(&start_of_earlier_release()?)?;
    expect_renewals(kafka, &ca, "the old signer and the old agents")?;
    expect_revoked(kafka, "the old agents after the rollback")?;
    expect_status(kafka, "at runtime, in force")?;
    state.expect_unchanged(kafka, "the rollback")?;

    let acknowledged = kafka.end_load(true)?;
    kafka.context.report(&format!("{acknowledged} records, none lost\n"));

    reader.follow("install.md#Remove webhook and signer")?;
    reader.run("kubectl get secrets -n kraftlet-ca\n", &format!("{}.events", kafka.namespace))
}

fn upgrade_one_agent(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.expect_plugin_succeeds(&["restart", "events-0"])?;

    let path = "-o=jsonpath={.items[*].spec.initContainers[-1].image}";
    let images = kafka.kubectl(&["get", "pods", "-l", "app=events", path])?;
    let want = [concat!("registry.example.com/kraftlet:", env!("CARGO_PKG_VERSION")), OLD_IMAGE, OLD_IMAGE];
    kafka.context.verify_observed("agents of both releases run", images.split_whitespace().eq(want), &images)
}

fn upgrade_chart(reader: &PageReader<'_>) -> Result<()> {
    reader.run("helm get values events -o yaml > values.yaml\n", "")?;
    reader.follow(&format!("{GUIDE}#Upgrade the chart"))
}

fn start_with_revocation(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, commit: &str) -> Result<ObservedCa> {
    let release = provide_release(kafka, reader, commit)?;
    start_old_charts(kafka, reader)?;
    reader.run(&format!("{} --kubernetes revoke --serial {}\n", release.kraftlet.display(), REVOKED_SERIALS[0]), "")?;
    ObservedCa::read(kafka)
}

/// The old agents apply a retention, and replace one of the two values that a person has set for the cluster.
fn use_live_properties(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<EffectiveState> {
    let by_hand = "log.segment.bytes=500000000,message.max.bytes=2000000";
    kafka.run_tool("events-0", "configs", &format!("--alter --broker-defaults --add-config {by_hand}"))?;

    let lines = json!({"log.retention.hours": 720, "message.max.bytes": 3_000_000});
    let load = json!({"namespace": kafka.namespace, "serviceAccount": APPLICATION});
    let shop = json!({"principal": "User:CN=shop", "produce": ["orders"]});
    commit_with_old_chart(reader, &json!({"properties": {"all": lines}, "clients": {"allow": [load, shop]}}))?;
    expect_status(kafka, "at runtime, in force")?;
    expect_status(kafka, "1 permission, in force")?;

    let state = EffectiveState::read(kafka)?;
    state.check_has(&["load retention.ms=2592000000", "segment.bytes=500000000", "=User:CN=shop"])?;
    Ok(state)
}

fn commit_with_old_chart(reader: &PageReader<'_>, settings: &Value) -> Result<()> {
    fs::write(reader.folder.join("commit.json"), json!({"settings": settings}).to_string())?;
    reader.run("helm upgrade events old/manifests/kafka --reuse-values -f commit.json\n", "")
}

fn refuse_bad_properties(reader: &PageReader<'_>) -> Result<()> {
    for (edit, want) in [
        ("s/retention.hours/retention.days/", "PropertiesUnused"),
        ("s/max.bytes: .*/max.bytes: 10MB/", "PropertiesInvalid"),
    ] {
        reader.run(&format!("! sed '{edit}' values.yaml | helm upgrade events manifests/kafka -f -\n"), want)?;
    }
    Ok(())
}

/// So that the rollback comes in the first stage of a change of the CA.
fn begin_second_own_ca(kafka: &KafkaPods<'_>) -> Result<ObservedCa> {
    store_new_ca(kafka)?;
    kafka.expect_plugin_succeeds(&ROTATE_TO_OWN_CA)?;
    store_new_ca(kafka)?;
    kafka.expect_plugin_succeeds(&["rotate-ca", "--dry-run"])?;
    kafka.renew_all()?;
    ObservedCa::read(kafka)
}

fn expect_status(kafka: &KafkaPods<'_>, want: &str) -> Result<()> {
    kafka.context.eventually(&format!("the status has {want:?}"), || {
        let status = kafka.run_plugin(&["status"])?.stdout;
        wait::holds(status.contains(want), || status)
    })
}

/// The guide shows the image of one earlier release. The reader's plugin stays the new one.
fn start_of_earlier_release() -> Result<String> {
    let steps = read_page(&format!("{GUIDE}#Start the earlier release"))?;
    Ok(Regex::new(r"registry\.example\.com/kraftlet:\S+")?.replace_all(&steps, OLD_IMAGE).into_owned())
}

/// Installs both charts of that release, and starts an application.
fn start_old_charts(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    create_volumes(kafka)?;
    let values = json!({
        "image": {"repository": "localhost/apache/kafka", "pullPolicy": "Never"},
        "settings": {"clients": {"allow": [{"namespace": kafka.namespace, "serviceAccount": APPLICATION}]}},
    });
    fs::write(reader.folder.join("values.json"), values.to_string())?;
    let commands = format!(
        "kubectl apply -f old/manifests/namespaces.yaml\n\
         helm install kraftlet old/manifests/chart -n {SYSTEM_NAMESPACE} --set image={OLD_IMAGE},migrateCas=false --wait\n\
         helm install events old/manifests/kafka -f old/manifests/kafka/examples/laptop.yaml -f values.json\n"
    );
    reader.run(&commands, "")?;
    kafka.expect_healthy()?;

    kafka.start_load("load")
}

fn revoke_beside_old_agents(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.expect_plugin_succeeds(&["revoke", "--serial", REVOKED_SERIALS[1]])?;
    expect_revoked(kafka, "agents of both releases")
}

fn expect_revoked(kafka: &KafkaPods<'_>, agents: &str) -> Result<()> {
    kafka.context.eventually(&format!("{agents} refuse both certificates"), || {
        let listed = kafka.expect_plugin_succeeds(&["revoke", "--list"])?.stdout;
        let is_in_force = |serial| listed.lines().any(|line| line.contains(serial) && line.trim_end().ends_with("3/3"));
        wait::holds(REVOKED_SERIALS.into_iter().all(is_in_force), || listed.clone())
    })
}

/// The reader gets the release's image, and its files in the folder `old`.
fn provide_release(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, commit: &str) -> Result<EarlierRelease> {
    let context = kafka.context;
    let release = EarlierRelease::build(&context.testbed.cache, commit, &context.folder.join("build.log"))?;
    let image = images::of_dev_binary(context, OLD_IMAGE, &release.kraftlet, &release.engine_jar)?;
    kafka.cluster.node.import_image(&image)?;
    symlink(&release.source, reader.folder.join("old"))?;
    Ok(release)
}

/// Renews every leaf, and verifies that the CA is unchanged. `releases` is the subject of the claims.
fn expect_renewals(kafka: &KafkaPods<'_>, first: &ObservedCa, releases: &str) -> Result<()> {
    let before = kafka.presented_leaves()?;
    // A new signer must become the leader first.
    kafka.context.eventually(&format!("{releases} renew all leaves"), || {
        kafka.expect_plugin_succeeds(&["renew", "--all"])?;
        let after = kafka.presented_leaves()?;
        ensure!(after.iter().all(|leaf| !before.contains(leaf)), "before {before:?}, after {after:?}");
        Ok(())
    })?;
    kafka.expect_healthy()?;
    let ca = ObservedCa::read(kafka)?;
    kafka.context.verify_observed(&format!("{releases} have the first CA"), ca == *first, format_args!("{ca:?}"))
}

/// The certificates of the cluster's CA and of the signer's own CA.
#[derive(Debug, PartialEq, Eq)]
struct ObservedCa {
    in_secret: String,
    published: String,
    serving: String,
}

impl ObservedCa {
    fn read(kafka: &KafkaPods<'_>) -> Result<Self> {
        let secret = format!("{}.events", kafka.namespace);
        let ca = Self {
            in_secret: kafka.cluster.field(CA_NAMESPACE, "secret", &secret, r"{.data.tls\.crt}")?,
            published: kafka.field("configmap", "kraftlet-trust", r"{.data.events\.crt}")?,
            serving: kafka.cluster.field(CA_NAMESPACE, "secret", "kraftlet-serving", r"{.data.tls\.crt}")?,
        };
        ensure!([&ca.in_secret, &ca.published, &ca.serving].iter().all(|text| !text.is_empty()), "{ca:?}");
        Ok(ca)
    }
}
