//! Faults that end one real node or keep it from starting. `kubectl kraftlet doctor` reads such a log from the API
//! server; here its classifier gets the file. `kraftlet doctor` runs beside the node, also as in an attached sidecar.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use kraftlet::base::Reason;
use kraftlet::doctor;
use serde_json::Value;

use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::run_command;

const POD: &str = "demo-0";

/// Enough for the jars and the controller, but not for the selectors of the broker.
const FILE_DESCRIPTORS: &str = "85";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/why-ended", 2, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(1), LOCAL_CA)?;
    cluster.init_all()?;
    broken_files(context, &mut cluster)?;
    missing_resources(context, &mut cluster)?;
    denied_principal(context, &mut cluster)?;
    attached_sidecar(context, &mut cluster)
}

fn kafka_command(cluster: &TestCluster) -> Result<Command> {
    let node = cluster.node(POD)?;
    Ok(cluster.release.server(node.engine_class_path().as_deref(), &node.properties_file(), &node.folder))
}

/// Runs Kafka until it ends, and checks the error that is found in its log.
fn expect_end(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    mut command: Command,
    reason: Reason,
    root_cause: &str,
) -> Result<()> {
    let kafka = &mut cluster.node_mut(POD)?.kafka;
    fs::write(&kafka.log, "")?;
    kafka.start(&mut command)?;
    kafka.wait()?;
    let error = doctor::last_error(&fs::read_to_string(&kafka.log)?).context("Kafka has logged no error")?;
    let has_root_cause = error.lines.last().is_some_and(|line| line.as_str().contains(root_cause));
    let holds = error.is_fatal && error.reason == reason && has_root_cause;
    context.verify_observed(&format!("the log shows {reason} with {root_cause:?}"), holds, format_args!("{error:?}"))
}

fn broken_files(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let node = cluster.node(POD)?;
    let keystore = node.store_folder().join("keystore.pem");
    let segment = node.data_folder().join("__cluster_metadata-0/00000000000000000000.log");
    let without_engine = cluster.release.server(None, &node.properties_file(), &node.folder);
    expect_end(context, cluster, without_engine, Reason::KafkaClassNotFound, "FileSslEngineFactory")?;

    let moved = keystore.with_extension("moved");
    fs::rename(&keystore, &moved)?;
    expect_end(context, cluster, kafka_command(cluster)?, Reason::KafkaStoreUnreadable, "keystore.pem")?;
    fs::rename(&moved, &keystore)?;

    // Permissions would not stop a Kafka that runs as root.
    fs::create_dir(&segment)?;
    expect_end(context, cluster, kafka_command(cluster)?, Reason::KafkaDiskFailed, "Is a directory")?;
    fs::remove_dir(&segment)?;

    let mut invalid = kafka_command(cluster)?;
    invalid.args(["--override", "num.io.threads=many"]);
    expect_end(context, cluster, invalid, Reason::KafkaConfigurationInvalid, "num.io.threads")
}

fn missing_resources(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let listener = TcpListener::bind(cluster.node(POD)?.listener_at(9093)?)?;
    expect_end(context, cluster, kafka_command(cluster)?, Reason::KafkaPortInUse, "Address already in use")?;
    drop(listener);

    // The log cleaner alone needs 128 MB. This variable takes precedence over the command line.
    let mut small_heap = kafka_command(cluster)?;
    small_heap.env("_JAVA_OPTIONS", "-Xmx96m");
    expect_end(context, cluster, small_heap, Reason::KafkaOutOfMemory, "Java heap space")?;

    let java = kafka_command(cluster)?;
    let mut limited = Command::new("sh");
    limited
        .args(["-c", "ulimit -n \"$0\" && exec \"$@\"", FILE_DESCRIPTORS])
        .arg(java.get_program())
        .args(java.get_args());
    expect_end(context, cluster, limited, Reason::KafkaOutOfFileDescriptors, "Too many open files")
}

/// Kafka runs with `super.users` that lack its own principal, so its broker cannot register.
fn denied_principal(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let file = cluster.node(POD)?.properties_file();
    let before = fs::read_to_string(&file)?;
    replace_file(&file, format!("{before}super.users=User:other\n"))?;
    cluster.start_sidecar(POD)?;
    cluster.start_kafka(POD)?;
    context.eventually("the log shows that the controller denies the node", || {
        doctor::own_denied_request(&fs::read_to_string(&cluster.node(POD)?.kafka.log)?).context("it has no such line")
    })?;
    let denial = "User:CN=demo-node, or the name that Kafka maps it to, needs the ACL Describe on the cluster";
    context.eventually("the first finding of doctor has the principal and the ACL", || {
        let mut doctor = cluster.kraftlet_command(POD);
        let printed =
            run_command(doctor.args(["doctor", "--output", "json", "--settings"]).arg(cluster.settings_file()))?;
        let report: Value = serde_json::from_str(&printed.stdout)?;
        let first = report.pointer("/findings/0").context("there is no finding")?;
        let has_next = first["next"].as_str().is_some_and(|next| next.starts_with("kraftlet explain"));
        ensure!(
            first["reason"] == "NodePrincipalDenied" && first.to_string().contains(denial) && has_next,
            "{report:#}"
        );
        Ok(())
    })?;
    context.eventually("the agent reports them too", || {
        cluster.node(POD)?.agent()?.check_response_contains("/v1/status", denial)
    })?;
    let node = cluster.node_mut(POD)?;
    node.kafka.kill()?;
    node.sidecar.stop()?;
    Ok(replace_file(&file, before)?)
}

fn attached_sidecar(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let node = cluster.node(POD)?;
    let (properties, host) = (node.properties_file(), node.host()?);
    let in_sidecar = |cluster: &TestCluster, subcommand: &str| {
        let mut command = cluster.kraftlet_command(POD);
        command.env("KRAFTLET_ATTACH", &properties).env("KRAFTLET_BIND", &host).arg(subcommand);
        command
    };
    let mut sidecar = in_sidecar(cluster, "sidecar");
    cluster.node_mut(POD)?.sidecar.start(&mut sidecar)?;
    cluster.start_kafka(POD)?;
    for subcommand in ["status", "doctor"] {
        let printed = context.eventually(&format!("{subcommand} exits with 0 in an attached sidecar"), || {
            run_command(&mut in_sidecar(cluster, subcommand))?.require_success(subcommand)
        })?;
        context.note(printed.stdout);
    }
    Ok(())
}
