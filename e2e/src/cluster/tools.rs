//! Runs Kafka's tools through the script that `init` writes. The tools are real; their scripts in `bin` are stand-ins.

use std::process::Command;

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::process::output_of;
use crate::testbed::context::CaseContext;
use crate::testbed::programs::write_script;

const TOOLS_PACKAGE: &str = "org.apache.kafka.tools";

/// Each tool with its class, and with the package that has it in Kafka 3.9.
const TOOLS: [(&str, &str, &str); 11] = [
    ("acls", "AclCommand", "kafka.admin"),
    ("cluster", "ClusterTool", TOOLS_PACKAGE),
    ("configs", "ConfigCommand", "kafka.admin"),
    ("console-consumer", "consumer.ConsoleConsumer", TOOLS_PACKAGE),
    ("console-producer", "ConsoleProducer", "kafka.tools"),
    ("consumer-groups", "consumer.group.ConsumerGroupCommand", TOOLS_PACKAGE),
    ("features", "FeatureCommand", TOOLS_PACKAGE),
    ("leader-election", "LeaderElectionCommand", TOOLS_PACKAGE),
    ("metadata-quorum", "MetadataQuorumCommand", TOOLS_PACKAGE),
    ("reassign-partitions", "reassign.ReassignPartitionsCommand", TOOLS_PACKAGE),
    ("topics", "TopicCommand", TOOLS_PACKAGE),
];

/// Runs commands of bash, in which `kafka` is the script of the first broker, and returns their standard output. The
/// variables are those of a Kafka with which no tool could start.
pub fn run_tools(context: &CaseContext<'_>, cluster: &TestCluster, commands: &str) -> Result<String> {
    let bin = context.folder.join("bin");
    for (name, class, former_package) in TOOLS {
        let package = if cluster.release.version.starts_with("3.") { former_package } else { TOOLS_PACKAGE };
        let java = cluster.release.tool(&context.testbed.cache, &format!("{package}.{class}"))?;
        let words = Vec::from_iter(java.get_args().map(|word| format!("'{}'", word.display()))).join(" ");
        let script = bin.join(format!("kafka-{name}.sh"));
        write_script(&script, &format!("exec java $KAFKA_HEAP_OPTS $KAFKA_OPTS {words} \"$@\""))?;
    }
    let path = format!("{}:{}", bin.display(), cluster.first_broker()?.run_folder().display());
    let mut shell = Command::new("bash");
    shell.env("KAFKA_HEAP_OPTS", "-Xms64g").env("KAFKA_OPTS", "-javaagent:/opt/jmx-agent.jar=9404 -Dsome=value");
    output_of(shell.args(["-ec", &format!("PATH='{path}':$PATH\n{commands}")]))
}
