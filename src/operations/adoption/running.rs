//! A running cluster as it was observed: its StatefulSets, and the process, properties and disks of each pod.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use zeroize::Zeroizing;

use crate::base::{Reason, ReportedError};
use crate::certificates::ReadFile;
use crate::kafka;
use crate::kafka::{KafkaVersion, MetaProperties};
use crate::kubernetes::{PodMetadata, list, object_name, text};
use crate::manifest::KafkaContainer;
use crate::reload::{AttachedNode, NodeProperties};

/// It has no `Debug`, because the objects may contain passwords.
pub struct RunningCluster {
    /// The name that the cluster gets in its settings.
    pub name: String,
    pub namespace: String,
    pub stateful_sets: Vec<RunningStatefulSet>,
    /// The Secrets in [`RunningStatefulSet::secret_names`] by name, if a node has TLS.
    pub secrets: BTreeMap<String, Value>,
    /// The release of Kafka, if the user has named it.
    pub kafka_version: Option<KafkaVersion>,
}

pub struct RunningStatefulSet {
    pub object: Value,
    /// Its headless Service; `None` if that does not exist.
    pub service: Option<Value>,
    /// In the order of their ordinals.
    pub nodes: Vec<RunningNode>,
}

pub struct RunningNode {
    pub(crate) facts: PodMetadata,
    /// The name of the pod's headless Service.
    pub(crate) service: String,
    pub(crate) files: AttachedNode,
    /// Each log directory with its `meta.properties`.
    pub(crate) disks: Vec<(String, Result<MetaProperties, ReportedError>)>,
    pub(crate) kafka_version: Option<KafkaVersion>,
    pub(crate) has_jaas_file: bool,
    /// The folder whose `libs` has Kafka's jars.
    pub(crate) kafka_folder: Option<String>,
    /// The names of the system properties, agents and heap sizes of the JVM that Kafka's own scripts do not set.
    pub(crate) own_jvm_options: Vec<String>,
    pub(crate) jmx_port: Option<u16>,
}

/// The JVM of a Kafka node. Its arguments may contain passwords.
pub struct KafkaProcess {
    working_folder: PathBuf,
    jvm_arguments: Vec<Zeroizing<String>>,
    properties_file: PathBuf,
    /// The lines that `--override` adds to the properties.
    overrides: Zeroizing<String>,
}

/// `kafka-run-class.sh` sets these two from the variable `JMX_PORT`.
pub(crate) const JMX_PORT_OPTION: &str = "-Dcom.sun.management.jmxremote.port";
pub(crate) const RMI_PORT_OPTION: &str = "-Dcom.sun.management.jmxremote.rmi.port";

/// The beginnings of the system properties that `kafka-run-class.sh` sets, and of one that is an obstacle of its own.
const SCRIPT_OPTIONS: [&str; 4] =
    ["-Dkafka.logs.dir", "-Dlog4j", "-Djava.awt.headless", "-Djava.security.auth.login.config"];

/// What Kafka's scripts set without any variable, in the usual spellings. Another value is not theirs.
const SCRIPT_DEFAULTS: [&str; 8] = [
    "-Dcom.sun.management.jmxremote",
    "-Dcom.sun.management.jmxremote=true",
    "-Dcom.sun.management.jmxremote.authenticate=false",
    "-Dcom.sun.management.jmxremote.ssl=false",
    "-Xms1G",
    "-Xms1024m",
    "-Xmx1G",
    "-Xmx1024m",
];

/// The beginnings of system properties, agents, and sizes of the heap.
const COMPARED_OPTIONS: [&str; 6] = ["-D", "-javaagent:", "-agent", "-Xms", "-Xmx", "-XX:MaxRAMPercentage"];

/// A JSON pointer into a pod or a machine.
const ZONE_LABEL: &str = "/metadata/labels/topology.kubernetes.io~1zone";

impl KafkaProcess {
    pub const MAIN_CLASS: &str = "kafka.Kafka";

    /// Parses the working folder and the arguments of the process, each followed by a NUL byte.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let mut words =
            bytes.split(|byte| *byte == 0).map(|word| Zeroizing::new(String::from_utf8_lossy(word).into_owned()));
        let working_folder = PathBuf::from(words.next()?.as_str());
        let jvm_arguments = words.by_ref().take_while(|word| word.as_str() != Self::MAIN_CLASS).collect();
        let properties_file = PathBuf::from(words.next().filter(|word| !word.is_empty())?.as_str());
        let mut overrides = Zeroizing::new(String::new());
        for word in words {
            // Kafka.getPropsFromArgs accepts `--override key=value` and `--override=key=value`.
            if let Some((key, value)) = word.trim_start_matches("--override=").split_once('=') {
                overrides.push_str(&format!("\n{}", kafka::render_property(key, value)));
            }
        }
        Some(Self { working_folder, jvm_arguments, properties_file, overrides })
    }

    /// The release in the name of the clients' jar, which `kafka-run-class.sh` puts on the class path.
    fn kafka_version(&self) -> Option<KafkaVersion> {
        let mut files = self.jvm_arguments.iter().flat_map(|word| word.split([':', '/']));
        files.find_map(|file| file.strip_prefix("kafka-clients-")?.strip_suffix(".jar")?.parse().ok())
    }

    fn kafka_folder(&self) -> Option<String> {
        let mut paths = self.jvm_arguments.iter().flat_map(|word| word.split(':')).filter(|path| path.starts_with('/'));
        let (folder, _) =
            paths.find_map(|path| path.split_once("/libs/kafka-clients-").or(path.split_once("/libs/*")))?;
        Some(folder.trim_end_matches("/bin/..").to_owned())
    }

    fn jmx_port(&self) -> Option<u16> {
        self.jvm_arguments
            .iter()
            .rev()
            .find_map(|word| word.strip_prefix(JMX_PORT_OPTION)?.strip_prefix('=')?.parse().ok())
    }

    /// Without their values, which may be passwords.
    fn own_options(&self) -> Vec<String> {
        let options = self.jvm_arguments.iter().filter(|word| {
            COMPARED_OPTIONS.iter().any(|start| word.starts_with(start)) && !SCRIPT_DEFAULTS.contains(&word.as_str())
        });
        let names = options.filter_map(|option| option.split('=').next());
        names.filter(|name| !SCRIPT_OPTIONS.iter().any(|start| name.starts_with(start))).map(str::to_owned).collect()
    }
}

impl RunningNode {
    /// `read` reads the files of Kafka's container in `pod`.
    pub fn new(pod: &Value, process: &KafkaProcess, read: &mut ReadFile<'_>) -> Result<Self, ReportedError> {
        let mut read = |path: &Path| read(&process.working_folder.join(path));
        let path = &process.properties_file;
        let mut bytes = read(path).map_err(|error| error.at(path))?;
        bytes.extend_from_slice(process.overrides.as_bytes());
        let files = AttachedNode::new(path, &bytes, None, &mut read)?;
        let mut dirs = log_dirs(&files.properties);
        dirs.extend(files.properties.value("metadata.log.dir").filter(|dir| !dirs.contains(dir)));
        let disk = |dir: &str| {
            let path = Path::new(dir).join("meta.properties");
            let bytes = read(&path).map_err(|error| error.at(&path));
            (dir.to_owned(), bytes.and_then(|bytes| MetaProperties::decode(&bytes)))
        };
        let disks = dirs.into_iter().map(disk).collect();
        let field = |pointer: &str| pod.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
        let name = object_name(pod).parse().map_err(|error| ReportedError::new(Reason::PodMetadataInvalid, error))?;
        let facts = PodMetadata {
            name,
            namespace: field("/metadata/namespace"),
            ip: field("/status/podIP").and_then(|ip| ip.parse().ok()),
            host_ip: field("/status/hostIP").and_then(|ip| ip.parse().ok()),
            node_name: field("/spec/nodeName"),
            zone: field(ZONE_LABEL),
        };
        let of_image = || {
            let (major, minor) = KafkaContainer::find(pod).ok()?.image_release()?;
            format!("{major}.{minor}").parse().ok()
        };
        let is_jaas_file = |word: &Zeroizing<String>| word.starts_with("-Djava.security.auth.login.config=");
        Ok(Self {
            facts,
            service: field("/spec/subdomain").unwrap_or_default(),
            files,
            disks,
            kafka_version: process.kafka_version().or_else(of_image),
            has_jaas_file: process.jvm_arguments.iter().any(is_jaas_file),
            kafka_folder: process.kafka_folder(),
            own_jvm_options: process.own_options(),
            jmx_port: process.jmx_port(),
        })
    }

    /// The machine whose zone is needed, because it may be the rack. Before Kubernetes 1.35, pods have no zone label.
    pub fn machine_without_zone(&self) -> Option<&str> {
        let needs_zone = self.facts.zone.is_none() && self.properties().value("broker.rack").is_some();
        self.facts.node_name.as_deref().filter(|_| needs_zone)
    }

    /// Takes the zone from the labels of the pod's machine.
    pub fn set_zone(&mut self, machine: &Value) {
        self.facts.zone = machine.pointer(ZONE_LABEL).and_then(Value::as_str).map(str::to_owned);
    }

    pub fn has_tls(&self) -> bool {
        !self.files.certificates.is_empty()
    }

    pub(crate) fn properties(&self) -> &NodeProperties {
        &self.files.properties
    }

    pub(crate) fn node_id(&self) -> i64 {
        self.files.node.node_id.get().into()
    }
}

impl RunningStatefulSet {
    /// The names of the Secrets in the volumes of its pods.
    pub fn secret_names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for volume in list(self.object.pointer("/spec/template/spec"), "volumes") {
            names.extend(volume.get("secret").and_then(|secret| text(secret, "secretName")));
            let sources = list(volume.get("projected"), "sources").iter();
            names.extend(sources.filter_map(|source| text(source.get("secret")?, "name")));
        }
        names
    }
}

/// `log.dirs`, else `log.dir`, else Kafka's default (ServerLogConfigs).
pub(crate) fn log_dirs(properties: &NodeProperties) -> Vec<&str> {
    let lists = ["log.dirs", "log.dir"].map(|key| properties.list(key));
    lists.into_iter().find(|list| !list.is_empty()).unwrap_or_else(|| vec!["/tmp/kafka-logs"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_name_the_file_the_overrides_and_the_release() {
        let parse = |line: &str| KafkaProcess::parse(format!("/proc/1/cwd {line} ").replace(' ', "\0").as_bytes());
        let class_path = "/libs/kafka-clients-7.9.0-ccs.jar:/libs/kafka-clients-4.1.2.jar";
        let process =
            parse(&format!("java -cp {class_path} kafka.Kafka a.properties --override a=b=c --override=d=")).unwrap();
        assert_eq!(process.properties_file, Path::new("a.properties"));
        assert_eq!(process.overrides.as_str(), "\na=b=c\nd=");
        assert_eq!(process.kafka_version(), "4.1.2".parse().ok());
        assert!(parse("java kafka.Kafka").is_none() && parse("java Other a.properties").is_none());
        assert!(KafkaProcess::parse(b"").is_none());
    }
}
