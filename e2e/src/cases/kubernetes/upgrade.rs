//! Upgrades from the earlier releases, whose webhook, signer and agents are built from their commits. The clients write
//! with `acks=all` during all steps, and trust only the first CA.

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Context, Result, ensure};
use regex::Regex;
use serde_json::{Value, json};

use crate::cases::kubernetes::disruptions::expect_guard;
use crate::cases::kubernetes::effective_state::EffectiveState;
use crate::cases::kubernetes::own_ca::{ROTATE_TO_OWN_CA, store_new_ca};
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::cases::kubernetes::repairs::lose_two_disks;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;
use crate::kubernetes::production::APPLICATION;
use crate::kubernetes::volumes::create_volumes;
use crate::kubernetes::{SYSTEM_NAMESPACE, images};
use crate::testbed::earlier_release::EarlierRelease;
use crate::wait;

/// The image of an earlier release, in the registry of the upgrade guide.
const OLD_IMAGE: &str = "registry.example.com/kraftlet:earlier";

const GUIDE: &str = "how-to/upgrade-kraftlet.md";
const OLDER_GUIDE: &str = "reference/older-releases.md";
const UPGRADE_OF_SERVERS: &str = "how-to/upgrade-kraftlet.md#2. Upgrade webhook and signer";
const UPGRADE_OF_AGENTS: &str = "how-to/upgrade-kraftlet.md#Restart the pods";

/// No client has them. The first is revoked before the upgrade, and the second beside the old agents.
const REVOKED_SERIALS: [&str; 2] = ["1111222233334444", "5555666677778888"];

const CA_NAMESPACE: &str = "kraftlet-ca";

pub(super) fn from_4d037e3(kafka: &mut KafkaPods<'_>) -> Result<()> {
    upgrade_and_roll_back(kafka, "4d037e32", &format!("{GUIDE}#Back to 0.8.0"))
}

pub(super) fn from_16c9e17(kafka: &mut KafkaPods<'_>) -> Result<()> {
    upgrade_and_roll_back(kafka, "16c9e17", &format!("{OLDER_GUIDE}#Back to 0.7.0"))
}

pub(super) fn from_ece09e2(kafka: &mut KafkaPods<'_>) -> Result<()> {
    upgrade_and_roll_back(kafka, "ece09e2", &format!("{OLDER_GUIDE}#Back to 0.6.0"))
}

/// Follows the guide and its rollback, in a cluster with ACLs and with dynamic configs of the old agents and of a person.
fn upgrade_and_roll_back(kafka: &KafkaPods<'_>, commit: &str, rollback_section: &str) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    let ca = start_with_revocation(kafka, &reader, commit)?;
    let state = use_live_properties(kafka, &reader, json!({}))?;

    upgrade_without_restart(kafka, &reader)?;
    expect_renewals(kafka, &ca, "the new signer and the old agents")?;
    revoke_beside_old_agents(kafka)?;

    reader.follow(UPGRADE_OF_AGENTS)?;
    state.expect_unchanged(kafka, "the upgrade")?;
    expect_renewals(kafka, &ca, "the new signer and the new agents")?;
    expect_revoked(kafka, "the new agents")?;
    refuse_bad_properties(&reader)?;

    let ca = begin_second_own_ca(kafka)?;
    reader.follow(rollback_section)?;
    finish_rollback(kafka, &reader, &ca, &state)
}

/// The same with a thread pool, which the agents of this release change without a restart.
pub(super) fn from_bc5418f(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    let ca = start_with_revocation(kafka, &reader, "bc5418f")?;
    let state = use_live_properties(kafka, &reader, json!({"num.io.threads": 12}))?;
    state.check_has(&["num.io.threads=12"])?;

    reader.follow(UPGRADE_OF_SERVERS)?;
    expect_renewals(kafka, &ca, "the new signer and the old agents")?;
    revoke_beside_old_agents(kafka)?;

    // The thread pool in the values makes the new chart restart the pods.
    upgrade_chart_with_file(&reader)?;
    expect_new_agents(kafka, concat!("registry.example.com/kraftlet:", env!("CARGO_PKG_VERSION")))?;
    kafka.context.eventually("the new agents withdraw the values of the old ones", || {
        let configs = kafka.run_tool("events-0", "configs", "--describe --entity-type brokers")?;
        wait::holds(
            !configs.contains("threads") && !configs.contains("retention") && !configs.contains("message"),
            || configs,
        )
    })?;
    state.expect_unchanged(kafka, "the upgrade")?;
    expect_renewals(kafka, &ca, "the new signer and the new agents")?;
    expect_revoked(kafka, "the new agents")?;
    refuse_bad_properties(&reader)?;

    let ca = begin_second_own_ca(kafka)?;
    reader.follow(&format!("{OLDER_GUIDE}#Back to 0.5.0"))?;
    commit_with_old_chart(&reader, &json!({"properties": {"all": {"num.io.threads": 10}}}))?;
    expect_status(kafka, "num.io.threads")?;
    commit_with_old_chart(&reader, &json!({"properties": {"all": {"num.io.threads": 12}}}))?;

    finish_rollback(kafka, &reader, &ca, &state)
}

fn start_with_revocation(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, commit: &str) -> Result<ObservedCa> {
    let release = provide_release(kafka, reader, commit)?;
    start_old_charts(kafka, reader)?;
    reader.run(&format!("{} --kubernetes revoke --serial {}\n", release.kraftlet.display(), REVOKED_SERIALS[0]), "")?;
    ObservedCa::read(kafka, CA_NAMESPACE)
}

fn upgrade_without_restart(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let template = || kafka.field("statefulset", "events", "{.metadata.uid} {.spec.template}");
    let old_template = template()?;
    reader.follow(UPGRADE_OF_SERVERS)?;
    expect_guard(kafka, "true")?;
    upgrade_chart_with_file(reader)?;
    kafka.context.verify("the new chart restarts no pod", template()? == old_template)
}

fn finish_rollback(
    kafka: &KafkaPods<'_>,
    reader: &PageReader<'_>,
    ca: &ObservedCa,
    state: &EffectiveState,
) -> Result<()> {
    reader.follow_text(&start_of_earlier_release()?)?;
    expect_renewals(kafka, ca, "the old signer and the old agents")?;
    expect_revoked(kafka, "the old agents after the rollback")?;
    expect_status(kafka, "while it runs, in force")?;
    state.expect_unchanged(kafka, "the rollback")?;

    let acknowledged = kafka.end_load(true)?;
    kafka.context.report(&format!("{acknowledged} records, none lost\n"));
    Ok(())
}

/// The old agents apply a retention and `lines`, and replace one of the two values that a person has set for the cluster.
fn use_live_properties(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, mut lines: Value) -> Result<EffectiveState> {
    let by_hand = "log.segment.bytes=500000000,message.max.bytes=2000000";
    kafka.run_tool("events-0", "configs", &format!("--alter --broker-defaults --add-config {by_hand}"))?;

    lines["log.retention.hours"] = json!(720);
    lines["message.max.bytes"] = json!(3_000_000);
    let load = json!({"namespace": kafka.namespace, "serviceAccount": APPLICATION});
    let shop = json!({"principal": "User:CN=shop", "produce": ["orders"]});
    commit_with_old_chart(reader, &json!({"properties": {"all": lines}, "clients": {"allow": [load, shop]}}))?;
    expect_status(kafka, "while it runs, in force")?;
    expect_status(kafka, "1 right, in force")?;

    let state = EffectiveState::read(kafka)?;
    state.check_has(&["load retention.ms=2592000000", "segment.bytes=500000000", "=User:CN=shop"])?;
    Ok(state)
}

fn commit_with_old_chart(reader: &PageReader<'_>, settings: &Value) -> Result<()> {
    fs::write(reader.folder.join("commit.json"), json!({"settings": settings}).to_string())?;
    reader.run("helm upgrade events old/manifests/kafka --reuse-values -f commit.json\n", "")
}

fn upgrade_chart_with_file(reader: &PageReader<'_>) -> Result<()> {
    reader.run("helm get values events -o yaml > values.yaml\n", "")?;
    reader.follow(&format!("{GUIDE}#Upgrade the chart"))
}

fn refuse_bad_properties(reader: &PageReader<'_>) -> Result<()> {
    for (edit, want) in [
        ("s/retention.hours/retention.days/", "RetentionDropped"),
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
    ObservedCa::read(kafka, CA_NAMESPACE)
}

/// Follows the guide and its way back. Each release revokes a certificate, which the other one must refuse too.
pub(super) fn from_8ab23fb(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    let ca = start_with_revocation(kafka, &reader, "8ab23fb")?;

    upgrade_without_restart(kafka, &reader)?;
    expect_renewals(kafka, &ca, "the new signer and the old agents")?;
    commit_retention(kafka, 100, "cannot apply all of them")?;
    revoke_beside_old_agents(kafka)?;

    reader.follow(UPGRADE_OF_AGENTS)?;
    commit_retention(kafka, 200, "while it runs, in force")?;
    expect_renewals(kafka, &ca, "the new signer and the new agents")?;
    expect_revoked(kafka, "the new agents")?;

    let ca = begin_second_own_ca(kafka)?;
    reader.follow(&format!("{OLDER_GUIDE}#Back to 0.4.0"))?;
    reader.follow_text(&start_of_earlier_release()?)?;
    expect_renewals(kafka, &ca, "the old signer and the old agents")?;
    expect_revoked(kafka, "the old agents after the rollback")?;
    let configs = kafka.run_tool("events-0", "configs", "--describe --entity-type brokers")?;
    kafka.context.verify_observed(
        "no value of the new agents hides the file",
        !configs.contains("log.retention"),
        &configs,
    )?;

    let acknowledged = kafka.end_load(true)?;
    kafka.context.report(&format!("{acknowledged} records, none lost\n"));
    Ok(())
}

fn commit_retention(kafka: &KafkaPods<'_>, hours: u32, want: &str) -> Result<()> {
    kafka
        .upgrade_chart(&[&json!({"settings": {"properties": {"all": {"log.retention.hours": hours}}}}).to_string()])?;
    expect_status(kafka, want)
}

fn expect_status(kafka: &KafkaPods<'_>, want: &str) -> Result<()> {
    kafka.context.eventually(&format!("the status has {want:?}"), || {
        let status = kafka.run_plugin(&["status"])?.stdout;
        wait::holds(status.contains(want), || status)
    })
}

/// This release has a chart for Kafka too. Of the values of both charts, only kraftlet's image changes.
pub(super) fn from_06d0c1a(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    provide_release(kafka, &reader, "06d0c1a")?;
    start_old_charts(kafka, &reader)?;
    let ca = ObservedCa::read(kafka, CA_NAMESPACE)?;
    let stateful_set = kafka.field("statefulset", "events", "{.metadata.uid}")?;

    // With the first flag, the defaults are those of the old charts. With the second one, they are the new ones.
    for flag in ["--reuse-values", "--reset-then-reuse-values"] {
        let image = images::KRAFTLET_IMAGE;
        let upgrades = format!(
            "helm upgrade kraftlet manifests/chart -n {SYSTEM_NAMESPACE} {flag} --set image={image} --wait\n\
             helm upgrade events manifests/kafka {flag}\n\
             kubectl rollout status statefulset events --timeout=10m\n"
        );
        let first_pod = kafka.uid("events-0")?;
        reader.run(&upgrades, "")?;
        kafka
            .context
            .verify(&format!("the upgrades with {flag} restart no pod"), kafka.uid("events-0")? == first_pod)?;
    }
    let is_same = kafka.field("statefulset", "events", "{.metadata.uid}")? == stateful_set;
    kafka.context.verify("the StatefulSet was not replaced", is_same)?;
    expect_renewals(kafka, &ca, "the new signer and the old agents")?;
    restart_with_new_agents(kafka)?;
    expect_renewals(kafka, &ca, "the new signer and the new agents")?;
    return_to_old_charts(kafka, &reader)?;
    expect_renewals(kafka, &ca, "the old signer and the old agents")?;
    let acknowledged = kafka.end_load(true)?;
    kafka.context.report(&format!("{acknowledged} records, none lost\n"));

    uninstall(kafka, &reader)
}

/// Uses a right and a value that 0.3.0 does not know, and then follows the way back.
fn return_to_old_charts(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let load = json!({"namespace": kafka.namespace, "serviceAccount": APPLICATION});
    let mut shop = json!({"namespace": kafka.namespace, "serviceAccount": "shop", "produce": ["orders"]});
    let allow = |entries: Value| {
        let values = format!("--set stopped=false --set-json 'settings.clients.allow={entries}'");
        reader.run(&format!("helm upgrade events manifests/kafka --reuse-values {values}\n"), "")
    };
    let expect_acls = |claim: &str, has_record: bool| {
        kafka.context.eventually(claim, || {
            let acls = kafka.run_tool("events-0", "acls", "--list")?;
            let may_write = acls.contains(".shop, host=*, operation=WRITE");
            wait::holds(may_write && acls.contains("kraftlet-rights-v1") == has_record, || acls)
        })
    };
    allow(json!([load, shop]))?;
    expect_acls("the new agents grant the right", true)?;
    shop["keepAcls"] = json!(true);
    allow(json!([load, shop]))?;
    expect_acls("the new agents give its ACLs back", false)?;
    allow(json!([load]))?;

    let steps = read_page(&format!("{OLDER_GUIDE}#Back to 0.3.0"))?;
    let (save, apply) = steps.split_once("Delete from that file").context("the guide does not edit the values")?;
    reader.follow_text(save)?;
    reader.run("! helm upgrade events old/manifests/kafka -f events-values.yaml\n", "stopped")?;
    reader.run("sed -i /^stopped:/d events-values.yaml\n", "")?;
    reader.follow_text(apply)?;
    reader.follow_text(&start_of_earlier_release()?)?;
    expect_acls("the application keeps its ACLs with the earlier release", false)
}

/// The guide shows the image of one earlier release. The reader's plugin stays the new one.
fn start_of_earlier_release() -> Result<String> {
    let steps = read_page(&format!("{GUIDE}#Start the earlier release"))?;
    Ok(Regex::new(r"registry\.example\.com/kraftlet:\S+")?.replace_all(&steps, OLD_IMAGE).into_owned())
}

fn uninstall(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.follow("install.md#Uninstall")?;
    reader.run("kubectl get secrets -n kraftlet-ca\n", &format!("{}.events", kafka.namespace))
}

pub(super) fn from_f922f7e(kafka: &mut KafkaPods<'_>) -> Result<()> {
    upgrade_with_helm(kafka, "f922f7e")
}

pub(super) fn from_5609f74(kafka: &mut KafkaPods<'_>) -> Result<()> {
    upgrade_with_helm(kafka, "5609f74")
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

/// Follows the upgrade guide and its rollback. Then removes webhook and signer, and installs them again.
fn upgrade_with_helm(kafka: &KafkaPods<'_>, commit: &str) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    let release = provide_release(kafka, &reader, commit)?;
    // Besides the image, `signer` is the only value of all releases. The upgrade must keep what the user has set.
    let values = format!("--set image={OLD_IMAGE} --set signer=true");
    let install = format!("helm install kraftlet old/manifests/chart -n {SYSTEM_NAMESPACE} {values}");
    reader.run(&format!("kubectl apply -f old/manifests/namespaces.yaml\n{install} --wait\n"), "")?;
    let example = start_cluster(kafka, &release)?;
    // 0.1.0 has neither revocations nor recoveries.
    let has_state = commit == "f922f7e";
    if has_state {
        recover_and_revoke(kafka, &reader, &release, example)?;
    }
    kafka.start_clients_of_signer()?;
    let ca = ObservedCa::read(kafka, CA_NAMESPACE)?;

    reader.follow(UPGRADE_OF_SERVERS)?;
    reader.run(&format!("helm get values kraftlet -n {SYSTEM_NAMESPACE}\n"), "signer: true")?;
    expect_renewals(kafka, &ca, "the new signer and the old agents")?;
    if has_state {
        revoke_beside_old_agents(kafka)?;
    }
    reader.follow(UPGRADE_OF_AGENTS)?;
    expect_renewals(kafka, &ca, "the new signer and the new agents")?;
    if has_state {
        prepare_rollback(kafka, &reader)?;
    }
    reader.follow_text(&start_of_earlier_release()?)?;
    expect_renewals(kafka, &ca, "the old signer and the old agents")?;
    if has_state {
        expect_revoked(kafka, "the old agents after the rollback")?;
    }

    uninstall(kafka, &reader)?;
    kafka.cluster.install(kafka.context)?;
    expect_renewals(kafka, &ca, "the signer of a new installation and the old agents")?;
    kafka.stop_clients()
}

/// Makes the old release write the record of a recovery, and a list of revocations.
fn recover_and_revoke(
    kafka: &KafkaPods<'_>,
    reader: &PageReader<'_>,
    release: &EarlierRelease,
    mut example: OwnManifests,
) -> Result<()> {
    let plugin = |arguments: &str, want: &str| {
        reader.run(&format!("{} --kubernetes {arguments}\n", release.kraftlet.display()), want)
    };

    example.settings["formed"] = json!(true);
    kafka.apply(&example.render_settings())?;
    lose_two_disks(kafka)?;
    kafka.apply(&example.render())?;

    // The plugin of 0.2.0 cannot read a disk's report while the kubelet starts `init` again.
    kafka.context.eventually("the old plugin plans a recovery", || plugin("recover-quorum", "Seed: "))?;
    kafka
        .context
        .eventually("it recovers the quorum", || plugin("recover-quorum --confirm", "all nodes have joined"))?;
    kafka.expect_healthy()?;
    plugin(&format!("revoke --serial {}", REVOKED_SERIALS[0]), "")
}

fn revoke_beside_old_agents(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("the webhook has copied the revocation to the state", || {
        let state = kafka.field("configmap", "kraftlet-state", "{.data}")?;
        wait::holds(state.contains(REVOKED_SERIALS[0]), || state)
    })?;
    kafka.expect_plugin_succeeds(&["revoke", "--serial", REVOKED_SERIALS[1]])?;
    expect_revoked(kafka, "the old agents")
}

/// A tool replaces the settings, so that only the state has the list and the record. A node that took part in the recovery
/// does not start without that record.
fn prepare_rollback(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let read_copy = || kafka.field("configmap", "events", r"{.data.recovery\.json}");
    let record = read_copy()?;
    kafka.context.verify_observed(
        "the settings have the old release's record",
        record.contains("complete"),
        &record,
    )?;
    let patch = r#"{"data": {"revoked-certificates.json": null, "recovery.json": null}}"#;
    kafka.kubectl(&["patch", "configmap", "events", "-p", patch])?;
    kafka.expect_plugin_succeeds(&["restart", "events-1"])?;
    expect_revoked(kafka, "the new agents")?;
    reader.follow(&format!("{OLDER_GUIDE}#Back to 0.2.0"))?;
    let copy = read_copy()?;
    let is_same = serde_json::from_str::<Value>(&copy)? == serde_json::from_str::<Value>(&record)?;
    kafka.context.verify_observed("the settings have the same record again", is_same, copy)
}

fn expect_revoked(kafka: &KafkaPods<'_>, agents: &str) -> Result<()> {
    kafka.context.eventually(&format!("{agents} refuse both certificates"), || {
        let listed = kafka.expect_plugin_succeeds(&["revoke", "--list"])?.stdout;
        let is_in_force = |serial| listed.lines().any(|line| line.contains(serial) && line.trim_end().ends_with("3/3"));
        wait::holds(REVOKED_SERIALS.into_iter().all(is_in_force), || listed.clone())
    })
}

/// The signer of this release kept its Secrets in its own namespace, in their first format.
pub(super) fn from_3f19185(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    let release = provide_release(kafka, &reader, "3f19185")?;
    let install = format!(
        "kubectl kustomize old/manifests/install | sed 's| kraftlet:0.1.0| {OLD_IMAGE}|' | kubectl apply -f -\n\
         kubectl rollout status deployment -n {SYSTEM_NAMESPACE} --timeout=5m\n"
    );
    reader.run(&install, "")?;
    start_cluster(kafka, &release)?;
    kafka.start_clients_of_signer()?;
    let ca = ObservedCa::read(kafka, SYSTEM_NAMESPACE)?;

    kafka.cluster.install(kafka.context)?;
    expect_renewals(kafka, &ca, "the new signer and the old agents")?;
    restart_with_new_agents(kafka)?;
    expect_renewals(kafka, &ca, "the new signer and the new agents")?;
    kafka.stop_clients()
}

fn restart_with_new_agents(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.expect_plugin_succeeds(&["restart"])?;
    expect_new_agents(kafka, images::KRAFTLET_IMAGE)
}

fn expect_new_agents(kafka: &KafkaPods<'_>, new_image: &str) -> Result<()> {
    let path = "-o=jsonpath={.items[*].spec.initContainers[*].image}";
    let images = kafka.kubectl(&["get", "pods", "-l", "app=events", path])?;
    let is_upgraded = images.split(' ').all(|image| image == new_image);
    kafka.context.verify_observed("every pod has the new agent", is_upgraded, &images)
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

/// Starts the release's own example, and returns its manifests.
fn start_cluster(kafka: &KafkaPods<'_>, release: &EarlierRelease) -> Result<OwnManifests> {
    create_volumes(kafka)?;
    let folder = release.source.join("manifests/examples/combined");
    let example = kafka.cluster.kubectl(&["kustomize", &folder.display().to_string()])?;
    let mut example = OwnManifests::parse(&example, "events")?;
    example.allow_anonymous_clients()?;
    // The webhook may still be registering its CA.
    kafka.context.eventually("the example is admitted", || kafka.apply(&example.render()))?;
    kafka.expect_healthy()?;
    Ok(example)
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
    let ca = ObservedCa::read(kafka, CA_NAMESPACE)?;
    kafka.context.verify_observed(&format!("{releases} have the first CA"), ca == *first, format_args!("{ca:?}"))
}

/// The certificates of the cluster's CA and of the signer's own CA, wherever they are stored.
#[derive(Debug, PartialEq, Eq)]
struct ObservedCa {
    in_secret: String,
    published: String,
    serving: String,
}

impl ObservedCa {
    /// `namespace` is that of the Secrets.
    fn read(kafka: &KafkaPods<'_>, namespace: &str) -> Result<Self> {
        let secret = format!("{}.events", kafka.namespace);
        let ca = Self {
            in_secret: kafka.cluster.field(namespace, "secret", &secret, r"{.data.tls\.crt}")?,
            published: kafka.field("configmap", "kraftlet-trust", r"{.data.events\.crt}")?,
            serving: kafka.cluster.field(namespace, "secret", "kraftlet-serving", r"{.data.tls\.crt}")?,
        };
        ensure!([&ca.in_secret, &ca.published, &ca.serving].iter().all(|text| !text.is_empty()), "{ca:?}");
        Ok(ca)
    }
}
