//! The real Kafka Streams, Connect and MirrorMaker 2, each with only its entry in the guide. One cluster is both sides of
//! the mirror.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use regex::Regex;

use crate::cases::approvals::{expect_message, printed_approval, set_approvals};
use crate::cases::kubernetes::clients::connect_jars;
use crate::cases::rights::expect_in_force;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::manual::first_block;
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::process::{ChildProcess, output_of};
use crate::{repository, wait};

struct Companions<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    jars: PathBuf,
}

const SMALL_TOPICS: &str = "offsets.topic.num.partitions: 1, transaction.state.log.num.partitions: 1";

const MONTH_MS: &str = "2592000000";
const HOUR_MS: &str = "3600000";

const WORKER: &str = "config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset.storage.partitions=1
plugin.discovery=service_load
";

const CONNECT: &str = "group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
listeners=http://127.0.0.1:0
exactly.once.source.support=enabled
";

const MIRROR: &str = "clusters=source,target
source->target.enabled=true
source->target.topics=words,prices
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/companions", 4, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let programs = Companions::start(context)?;
    for account in ["topics", "exporter", "count"] {
        fs::write(context.folder.join(account), programs.properties_of(account, "")?)?;
    }
    context
        .verify_that("a tool creates, changes and deletes topics, and reads none", programs.call("manage", "topics"))?;

    let streams = programs.spawn("streams", &["Companions", "count", "count"])?;
    context.eventually("Streams counts, and purges its repartition topic", || {
        run_tools(context, &programs.cluster, "seq 20 | kafka console-producer --topic words")?;
        programs.call("purged", "exporter")
    })?;
    drop(streams);
    context.verify_that(
        "an observer sees configs and lag, but reads and changes nothing",
        programs.call("observe", "exporter"),
    )?;

    fs::write(context.folder.join("connect"), programs.properties_of("connect", "")? + WORKER + CONNECT)?;
    let worker = programs.spawn("connect", &["org.apache.kafka.connect.cli.ConnectDistributed", "connect"])?;
    context.eventually("a worker of Connect has read its topics, and joined its group", || {
        programs.call("connected", "exporter")
    })?;
    drop(worker);

    programs.commit_retention(MONTH_MS, HOUR_MS)?;
    let held = expect_message(context, programs.cluster.first_broker()?, "deletes records")?;
    set_approvals(&programs.cluster, printed_approval(&held)?)?;
    programs.expect_retention("prices", HOUR_MS)?;

    let sides =
        programs.properties_of("mirror-reader", "source.")? + &programs.properties_of("mirror-writer", "target.")?;
    fs::write(context.folder.join("mirror"), sides + WORKER + MIRROR + &block_of_guide("properties")?)?;
    let _mirror = programs.spawn("mirror", &["org.apache.kafka.connect.mirror.MirrorMaker", "mirror"])?;
    context
        .eventually("MirrorMaker copies records, partitions and configs", || programs.call("mirrored", "exporter"))?;
    programs.commit_retention(HOUR_MS, MONTH_MS)?;
    // The copy keeps the hour if MirrorMaker has copied that value.
    programs.expect_retention("source.prices", MONTH_MS)?;

    for name in ["streams", "connect", "mirror"] {
        let log = fs::read_to_string(context.folder.join(format!("{name}.log")))?;
        context.verify_observed(
            &format!("{name} has logged no denial"),
            !log.contains("AuthorizationException"),
            &log,
        )?;
    }
    Ok(())
}

fn block_of_guide(language: &str) -> Result<String> {
    let guide = fs::read_to_string(repository().join("docs/how-to/topics-and-companions.md"))?;
    guide
        .split("```")
        .find_map(|block| block.strip_prefix(language))
        .map(str::to_owned)
        .context("the guide has no such block")
}

impl<'a> Companions<'a> {
    fn start(context: &'a CaseContext<'a>) -> Result<Self> {
        let jars = compile_with_connect(context, "Companions")?;

        // Without a signer, an entry names the principal of its service account.
        let values = first_block("how-to/connect-and-streams.md", "yaml")?;
        let (_, of_examples) = values.split_once("allow:").context("the guide has no entries")?;
        let of_guide = first_block("how-to/topics-and-companions.md#ACLs for the programs around Kafka", "yaml")?;
        let entries = ("\n".to_owned() + &of_guide + &of_examples.replace("\n    ", "\n")).replace('\n', "\n  ");
        let entries = Regex::new("namespace: kafka, serviceAccount: ([a-z-]+)")?
            .replace_all(&entries, "principal: 'User:CN=kafka.$1'");
        let settings = format!(
            "{LOCAL_CA}properties: {{all: {{{SMALL_TOPICS}, log.retention.ms: {MONTH_MS}}}}}\nclients:\n  allow:{entries}"
        );
        let mut cluster = small_cluster(context, "4.3.1", SmallLayout::Combined(1), &settings)?;
        cluster.bring_up()?;
        cluster.start_sidecars()?;
        expect_in_force(context, &cluster)?;
        Ok(Self { context, cluster, jars })
    }

    /// An approval has its values in quotes, and so stays as it is.
    fn commit_retention(&self, old: &str, new: &str) -> Result<()> {
        self.cluster.edit_settings(|text| text.replace(&format!(".ms: {old}"), &format!(".ms: {new}")))
    }

    fn expect_retention(&self, topic: &str, want: &str) -> Result<()> {
        let broker = self.cluster.first_broker()?;
        let client = KraftletClient::read(&broker.store_folder())?;
        self.context.eventually(&format!("{topic} has the retention {want}"), || {
            let found = client.topic_config(&broker.listener_at(9091)?, topic, "retention.ms")?;
            wait::holds(found == want, || found)
        })
    }

    /// Issues a certificate, and returns the lines of a client that has it.
    fn properties_of(&self, account: &str, prefix: &str) -> Result<String> {
        let folder = &self.context.folder;
        let pki = OpensslPki::new(&folder.join("pki"), KeyFormat::EcPkcs8)?;
        fs::copy(folder.join("ca/ca.crt"), pki.certificate("ca"))?;
        fs::copy(folder.join("ca/ca.key"), pki.key("ca"))?;
        pki.leaf("ca", account, &format!("kafka.{account}"), "", TWENTY_DAYS)?;
        fs::write(
            folder.join(format!("{account}.pem")),
            fs::read_to_string(pki.key(account))? + &pki.certificates(&[account])?,
        )?;

        let address = self.cluster.first_broker()?.listener_at(9092)?;
        let lines = format!(
            "bootstrap.servers={address} security.protocol=SSL ssl.keystore.type=PEM ssl.keystore.location={account}.pem \
             ssl.truststore.type=PEM ssl.truststore.location=ca/ca.crt"
        );
        Ok(lines.split(' ').map(|line| format!("{prefix}{line}\n")).collect())
    }

    fn call(&self, role: &str, account: &str) -> Result<()> {
        output_of(&mut self.java(&["Companions", role, account])).map(drop)
    }

    fn spawn(&self, name: &str, arguments: &[&str]) -> Result<ChildProcess> {
        ChildProcess::start(name, &mut self.java(arguments), &self.context.folder.join(format!("{name}.log")))
    }

    fn java(&self, arguments: &[&str]) -> Command {
        let mut java = java_with_connect(self.context, &self.jars);
        java.args(arguments);
        java
    }
}

/// Compiles a class of `e2e/java/src` into the folder of the case. Returns the class path of Connect.
pub(super) fn compile_with_connect(context: &CaseContext<'_>, class: &str) -> Result<PathBuf> {
    let jars = connect_jars(context)?.join("*");
    let mut javac = Command::new("javac");
    javac.args(["-Xlint:all,-path,-classfile", "-Werror", "-proc:none", "-cp"]).arg(&jars);
    output_of(javac.arg("-d").arg(&context.folder).arg(repository().join(format!("e2e/java/src/{class}.java"))))?;
    Ok(jars)
}

/// A JVM in the folder of the case, with the classes there and with `jars`.
pub(super) fn java_with_connect(context: &CaseContext<'_>, jars: &Path) -> Command {
    let mut java = Command::new("java");
    java.args(["-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=WARN"]);
    java.current_dir(&context.folder).arg("-cp").arg(format!("{}:.", jars.display()));
    java
}
