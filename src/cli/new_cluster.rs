//! `kraftlet new-cluster`: prints settings or manifests for a new cluster.
//!
//! This file does I/O.

use std::fmt::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::builder::ArgPredicate;
use clap::{Args, ValueEnum};

use crate::base::{HasReason, Reason, ReportedError, Severity};
use crate::cli::cluster_manifests::{NodeSize, NodeSizes, PodPermission};
use crate::cli::{cluster_manifests, inject};
use crate::cluster::{Cluster, ImageProfile, PoolEntry, ProcessRoles};
use crate::kafka::ClusterId;
use crate::kubernetes::{positive_number, quantity_bytes};
use crate::operations::conversion::{Conversion, ConversionOptions};
use crate::program::{CommandError, Exit, print_note};
use crate::{cluster, kafka};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet new-cluster --name events --memory 8Gi --storage 100Gi -o all | kubectl apply -f -
  kraftlet new-cluster --from kafka.yaml > kafka-tls.yaml               # your own StatefulSet
  kraftlet new-cluster --source cert-manager --listeners mtls,scram -o all > kafka.yaml
  kraftlet new-cluster > cluster.yaml
  kraftlet new-cluster --name events --mode dedicated --quorum dynamic > cluster.yaml
  kraftlet new-cluster --local /tmp/kafka --replicas 1 > cluster.yaml   # everything on this machine
  kraftlet new-cluster --local /tmp/kafka --lifetime 2m > cluster.yaml  # to watch renewals")]
pub(crate) struct NewClusterArgs {
    /// Convert existing Kafka manifests without kraftlet into a new cluster with TLS; use - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = FLAGS_OF_NEW_MANIFESTS)]
    from: Option<PathBuf>,
    /// With --from, the roles of a StatefulSet whose manifests do not show them, for example kafka=broker,controller
    #[arg(long, value_name = "STATEFULSET=ROLES", requires = "from", value_parser = parse_roles)]
    roles: Vec<(String, ProcessRoles)>,
    /// With --from, the base image of an unrecognized Kafka image: apache, confluent or bitnami
    #[arg(long, value_name = "PROFILE", requires = "from")]
    image_profile: Option<ImageProfile>,
    /// The name of the cluster and its StatefulSet. With --mode dedicated, the StatefulSet names end in -broker and
    /// -controller. With --from, this names only the cluster, and defaults to the name of the brokers' StatefulSet
    #[arg(long, default_value = "kafka", default_value_if("from", ArgPredicate::IsPresent, None))]
    name: Option<String>,
    /// The cluster's Kafka release. With --from, this defaults to the release in the image's tag
    #[arg(long, default_value = "4.4.0", default_value_if("from", ArgPredicate::IsPresent, None))]
    kafka_version: Option<String>,
    /// The number of brokers, or of combined nodes
    #[arg(long, default_value_t = 3)]
    replicas: u32,
    /// The number of controllers with --mode dedicated
    #[arg(long, default_value_t = DEFAULT_CONTROLLERS)]
    controllers: u32,
    /// Whether each node is both broker and controller (combined), or controllers have their own nodes (dedicated)
    #[arg(long, value_enum, default_value_t = NewClusterMode::Combined)]
    mode: NewClusterMode,
    /// Whether the set of voters is fixed in the settings (static) or can change at run time (dynamic, Kafka 3.9)
    #[arg(long, value_enum, default_value_t = NewClusterQuorum::Static)]
    quorum: NewClusterQuorum,
    /// Run all nodes on this machine, with their disks, their certificates and a local CA in this folder
    #[arg(long, value_name = "FOLDER")]
    local: Option<PathBuf>,
    /// The lifetime of the nodes' certificates, for example 2m; the default is 30d, and 1d for pod certificates
    #[arg(long)]
    lifetime: Option<String>,
    /// How Kafka loads a new certificate while it runs
    #[arg(long, value_enum, default_value_t = NewClusterReload::Engine)]
    reload: NewClusterReload,
    /// The source of the nodes' certificates. The default is the signer when printing manifests, and a mounted folder
    /// when printing settings
    #[arg(long, value_enum, conflicts_with = "local")]
    source: Option<NewClusterSource>,
    /// The listeners for clients, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_value = "mtls")]
    listeners: Vec<NewClusterListener>,
    /// What to print
    #[arg(short, long, value_enum, default_value_t = NewClusterOutput::Settings, conflicts_with = "local")]
    output: NewClusterOutput,
    /// The size of each node's disk, with --output statefulset or all
    #[arg(long, default_value = DEFAULT_STORAGE, value_name = "QUANTITY", value_parser = parse_bytes)]
    storage: String,
    /// The size of each dedicated controller's disk, if it differs from --storage
    #[arg(long, value_name = "QUANTITY", value_parser = parse_bytes)]
    controller_storage: Option<String>,
    /// The memory of each broker or combined node. Half is used for the heap. Dedicated controllers get at most 2Gi
    #[arg(long, default_value = DEFAULT_MEMORY, value_name = "QUANTITY", value_parser = parse_memory)]
    memory: String,
    /// The CPU request of each node
    #[arg(long, default_value = DEFAULT_CPU, value_name = "QUANTITY", value_parser = parse_cpu)]
    cpu: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NewClusterOutput {
    /// The cluster.yaml file, which is not a Kubernetes object
    Settings,
    /// The ConfigMap that contains cluster.yaml
    Configmap,
    /// The StatefulSets, their headless Service and PodDisruptionBudgets, and the permissions of their pods
    Statefulset,
    /// The ConfigMap, the StatefulSets and their related objects
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NewClusterSource {
    /// kraftlet's signer
    Signer,
    /// kraftlet's signer, through the kubelet (Kubernetes 1.37)
    PodCertificate,
    /// Your cert-manager Issuer with the same name as the cluster
    CertManager,
    /// Your Secret NAME-node-tls, with one certificate for all nodes
    Secret,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NewClusterListener {
    /// Port 9092, for clients with a certificate
    Mtls,
    /// Port 9095, for clients with a password (SCRAM-SHA-512 over TLS)
    Scram,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NewClusterMode {
    Combined,
    Dedicated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NewClusterQuorum {
    Static,
    Dynamic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NewClusterReload {
    /// Through kraftlet's SslEngineFactory in Kafka, on every TLS channel
    Engine,
    /// Through the Admin API, without kraftlet's class in Kafka; the raft client needs a restart
    AdminApi,
}

/// What the beginning of the settings needs, from the flags or from a file.
struct ClusterOutline<'a> {
    name: &'a str,
    kafka_version: &'a str,
    /// The node ids of the controllers, if the quorum is dynamic.
    dynamic_voters: Option<Vec<u32>>,
    /// The lines from `pools` on.
    pools: &'a str,
}

/// The file of `--from` has all this.
const FLAGS_OF_NEW_MANIFESTS: [&str; 10] =
    ["replicas", "controllers", "mode", "local", "source", "output", "storage", "controller_storage", "memory", "cpu"];

/// The smallest quorum that survives the failure of a voter.
const DEFAULT_CONTROLLERS: u32 = 3;

const DEFAULT_STORAGE: &str = "10Gi";
const DEFAULT_MEMORY: &str = "4Gi";
const DEFAULT_CPU: &str = "500m";

/// The first node id of dedicated controllers. It leaves room for 1000 brokers. KubeDB uses the same number.
const FIRST_CONTROLLER_ID: u32 = 1000;

/// With `--local`, the last number of a node's IP address is its node id plus one, at most 254.
const MAX_LOCAL_NODE_ID: u32 = 253;

/// The first node id of dedicated controllers with `--local`. It leaves room for 100 brokers.
const FIRST_LOCAL_CONTROLLER_ID: u32 = 100;

/// A controller holds only metadata, and needs little page cache.
const CONTROLLER_MEMORY: &str = "2Gi";

/// With less, half of it is too small for the heap of a broker, whose log cleaner alone takes 128 MiB.
const MIN_MEMORY: &str = "512Mi";

/// Returns the text to print.
pub(crate) fn run(args: &NewClusterArgs) -> Result<String, CommandError> {
    if let Some(file) = &args.from {
        return convert(args, file);
    }
    let source = args.source.or((args.output != NewClusterOutput::Settings).then_some(NewClusterSource::Signer));
    args.check_flags_have_effect(source)?;

    let outline = ClusterOutline {
        name: args.name(),
        kafka_version: args.kafka_version.as_deref().unwrap_or_default(),
        dynamic_voters: (args.quorum == NewClusterQuorum::Dynamic).then(|| args.controller_ids().collect()),
        pools: &args.pools(),
    };
    let (text, cluster) = settings(args, &outline, source)?;
    if let Some(warning) = cluster.kafka_version.newer_release_warning() {
        print_note(Severity::Warning.label(warning));
    }
    for warning in cluster::design_warnings(&cluster) {
        print_note(warning.line());
    }
    if matches!(args.output, NewClusterOutput::Statefulset | NewClusterOutput::All) {
        cluster_manifests::check_names(&cluster)
            .map_err(|message| CommandError::new(Exit::Usage, Reason::SettingsInvalid, message))?;
    }
    let config_map = cluster_manifests::config_map(&cluster.name, None, &text);
    let permission = match source {
        Some(NewClusterSource::Secret) => PodPermission::Secret(secret_name(args.name())),
        Some(NewClusterSource::CertManager) => PodPermission::CertificateRequests,
        Some(NewClusterSource::Signer | NewClusterSource::PodCertificate) | None => PodPermission::None,
    };
    let workloads = cluster_manifests::workloads(&cluster, &args.sizes(), &permission);
    Ok(match args.output {
        NewClusterOutput::Settings => text,
        NewClusterOutput::Configmap => config_map,
        NewClusterOutput::Statefulset => workloads,
        NewClusterOutput::All => config_map + &workloads,
    })
}

/// Returns the manifests of the file with kraftlet. What has changed goes to standard error.
fn convert(args: &NewClusterArgs, file: &Path) -> Result<String, CommandError> {
    let kafka_version = args.kafka_version.as_deref().map(str::parse).transpose();
    let options = ConversionOptions {
        name: args.name.as_deref(),
        kafka_version: kafka_version.map_err(CommandError::invalid_input)?,
        image_profile: args.image_profile,
        roles: &args.roles,
        client_ports: args.listeners.iter().map(|listener| listener.port()).collect(),
    };
    let conversion = Conversion::plan(&inject::read(file)?, &options)?;

    let is_dynamic = conversion.has_dynamic_quorum || args.quorum == NewClusterQuorum::Dynamic;
    let outline = ClusterOutline {
        name: &conversion.name,
        kafka_version: &conversion.kafka_version.to_string(),
        dynamic_voters: is_dynamic.then(|| conversion.controller_ids.clone()),
        pools: &conversion.settings,
    };
    // Invalid settings may be only a consequence of an earlier cause.
    let with_cause = |error| conversion.refusal.clone().map_or(error, CommandError::from);
    let (text, _) = settings(args, &outline, Some(NewClusterSource::Signer)).map_err(with_cause)?;

    let config_map = cluster_manifests::config_map(&conversion.settings_name, conversion.namespace.as_deref(), &text);
    let (manifests, notes) = conversion.finish(config_map)?;
    // The notes have names from the file.
    notes.iter().for_each(|note| print_note(note.replace(char::is_control, " ")));
    Ok(manifests)
}

/// The text of the settings with new ids, and the cluster that results from parsing it.
fn settings(
    args: &NewClusterArgs,
    outline: &ClusterOutline<'_>,
    source: Option<NewClusterSource>,
) -> Result<(String, Cluster), CommandError> {
    let ClusterOutline { name, kafka_version, dynamic_voters, pools } = outline;
    let no_random = |error: ReportedError| CommandError::from_error(Exit::Retryable, error.reason(), &error);
    let cluster_id = kafka::random_cluster_id().map_err(no_random)?;
    let mut text = format!(
        "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: {name}\nclusterId: {cluster_id}\n\
         kafkaVersion: {kafka_version}\n\
         formed: false # without kraftlet's webhook, set to true once the cluster runs\n"
    );
    if let Some(voters) = dynamic_voters {
        text.push_str("quorum:\n  type: dynamic\n  initialControllers: # used only when the cluster is formed\n");
        for node_id in voters {
            let directory_id = kafka::random_directory_id().map_err(no_random)?;
            let _ = writeln!(text, "  - {{nodeId: {node_id}, directoryId: {directory_id}}}");
        }
    }
    text.push_str(pools);
    text.push_str(&args.listeners());
    if args.reload == NewClusterReload::AdminApi {
        text.push_str("reload: adminApi\n");
    }
    if let Some(folder) = &args.local {
        let folder = std::path::absolute(folder)
            .map_err(|error| CommandError::from_error(Exit::Usage, Reason::FolderInvalid, &error))?;
        // Removes a trailing slash: Kafka would treat the path with it as another directory.
        let folder: PathBuf = folder.components().collect();
        text.push_str(&args.on_this_machine(&folder.display().to_string(), &loopback_range(&cluster_id)));
    }
    text.extend(source.map(|source| source.certificates(name, args.lifetime.as_deref())));

    let cluster = cluster::parse_settings("<new cluster>", text.as_bytes()).map_err(|problems| {
        // The user has to change the input of a conversion, and never sees these lines.
        let tree = cluster::parse_settings_tree(text.as_bytes()).ok().filter(|_| args.from.is_some());
        let with_keys = |tree| format!("the manifests lead to invalid settings: {}", problems.with_keys(&tree));
        CommandError::new(Exit::Usage, problems.reason(), tree.map_or_else(|| problems.to_string(), with_keys))
    })?;
    Ok((text, cluster))
}

impl NewClusterListener {
    fn port(self) -> u16 {
        match self {
            Self::Mtls => 9092,
            Self::Scram => 9095,
        }
    }
}

impl NewClusterSource {
    fn certificates(self, name: &str, lifetime: Option<&str>) -> String {
        let (source, default) = match self {
            Self::Signer => ("signer: {}".to_owned(), "    lifetime: 30d\n"),
            Self::PodCertificate => ("podCertificate: {}".to_owned(), "    lifetime: 1d # 1h to 90d\n"),
            Self::CertManager => (format!("certManager:\n        issuer: {{name: {name}}}"), "    lifetime: 30d\n"),
            Self::Secret => (format!("secret: {{name: {}}}", secret_name(name)), ""),
        };
        let lifetime = lifetime.map_or_else(|| default.to_owned(), lifetime_line);
        format!("certificates:\n  node:\n    source:\n      {source}\n{lifetime}")
    }
}

impl NewClusterArgs {
    /// Without `--from`, the flag has a default.
    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    fn controller_ids(&self) -> Range<u32> {
        let first = self.first_controller();
        match self.mode {
            NewClusterMode::Combined => 0..self.replicas,
            NewClusterMode::Dedicated => first..first.saturating_add(self.controllers),
        }
    }

    fn check_flags_have_effect(&self, source: Option<NewClusterSource>) -> Result<(), CommandError> {
        if self.controllers != DEFAULT_CONTROLLERS && self.mode == NewClusterMode::Combined {
            let message = "--controllers has no effect if each node is a controller: add --mode dedicated";
            return Err(CommandError::new(Exit::Usage, Reason::SettingsInvalid, message));
        }
        if self.controller_storage.is_some() && self.mode == NewClusterMode::Combined {
            let message = "--controller-storage has no effect if each node is a broker: add --mode dedicated";
            return Err(CommandError::new(Exit::Usage, Reason::SettingsInvalid, message));
        }
        let is_issued = self.local.is_some() || source.is_some_and(|source| source != NewClusterSource::Secret);
        if self.lifetime.is_some() && !is_issued {
            let message = match source {
                Some(_) => "--lifetime has no effect on the certificate in your Secret: choose a different --source",
                None => {
                    "--lifetime has no effect, because these settings take certificates from a mounted folder; add -o \
                     all or --source signer for kraftlet's signer, or --local"
                }
            };
            return Err(CommandError::new(Exit::Usage, Reason::SettingsInvalid, message));
        }
        let size_flags = [
            ("--storage", self.storage != DEFAULT_STORAGE),
            ("--controller-storage", self.controller_storage.is_some()),
            ("--memory", self.memory != DEFAULT_MEMORY),
            ("--cpu", self.cpu != DEFAULT_CPU),
        ];
        for (flag, is_given) in size_flags {
            if is_given && matches!(self.output, NewClusterOutput::Settings | NewClusterOutput::Configmap) {
                print_note(
                    Severity::Warning
                        .label(format_args!("{flag} has no effect, because no StatefulSet is printed; add -o all")),
                );
            }
        }
        Ok(())
    }

    fn sizes(&self) -> NodeSizes<'_> {
        let broker = NodeSize { cpu: &self.cpu, memory: &self.memory, storage: &self.storage };
        let memory = if quantity_bytes(&self.memory) < quantity_bytes(CONTROLLER_MEMORY) {
            &self.memory
        } else {
            CONTROLLER_MEMORY
        };
        let storage = self.controller_storage.as_ref().unwrap_or(&self.storage);
        NodeSizes { broker, controller: NodeSize { memory, storage, ..broker } }
    }

    fn first_controller(&self) -> u32 {
        if self.local.is_some() { FIRST_LOCAL_CONTROLLER_ID } else { FIRST_CONTROLLER_ID }
    }

    fn pools(&self) -> String {
        let pool = |suffix: &str, roles, replicas: u32, first: u32, last: u32| PoolEntry {
            first_node_id: first.into(),
            last_node_id: self.local.as_ref().map(|_| last.into()),
            ..PoolEntry::new(&format!("{}{suffix}", self.name()), roles, replicas)
        };
        let first = self.first_controller();
        cluster::render_pools(match self.mode {
            NewClusterMode::Combined => vec![pool("", ProcessRoles::Combined, self.replicas, 0, MAX_LOCAL_NODE_ID)],
            NewClusterMode::Dedicated => vec![
                pool("-controller", ProcessRoles::Controller, self.controllers, first, MAX_LOCAL_NODE_ID),
                pool("-broker", ProcessRoles::Broker, self.replicas, 0, first - 1),
            ],
        })
    }

    /// Empty for the default listeners.
    fn listeners(&self) -> String {
        if self.listeners == [NewClusterListener::Mtls] {
            return String::new();
        }
        let for_clients = self.listeners.iter().map(|listener| match listener {
            NewClusterListener::Mtls => "- {name: CLIENT, port: 9092, for: [clients]}\n",
            NewClusterListener::Scram => {
                "- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}\n"
            }
        });
        let for_nodes = "listeners:\n- {name: CONTROLLER, port: 9093, for: [controllers]}\n\
                         - {name: INTERNAL, port: 9091, for: [brokers]}\n";
        std::iter::once(for_nodes).chain(for_clients).collect()
    }

    fn on_this_machine(&self, folder: &str, range: &str) -> String {
        let lifetime = self.lifetime.as_deref().map(lifetime_line).unwrap_or_default();
        let path = |inside: &str| quoted(&format!("{folder}/{inside}"));
        format!(
            "# All nodes run on this machine, each with its own loopback address.\n\
             host: \"{range}.{{nodeId+1}}\"\nbindHost: \"{range}.{{nodeId+1}}\"\n\
             runFolder: {0}\nstorage:\n  logDirs:\n  - {1}\npropertiesFolder: {2}\n\
             certificates:\n  node:\n    source:\n      localCa:\n        folder: {3}\n{lifetime}",
            path("pods/{pod}/run"),
            path("pods/{pod}/data"),
            path("properties"),
            path("ca"),
        )
    }
}

fn parse_roles(text: &str) -> Result<(String, ProcessRoles), &'static str> {
    let parsed = text.split_once('=').and_then(|(name, list)| Some((name.to_owned(), ProcessRoles::of_list(list)?)));
    parsed.ok_or("expected NAME=broker,controller, NAME=broker or NAME=controller")
}

/// A small number is most likely a size without its unit.
fn parse_bytes(text: &str) -> Result<String, &'static str> {
    let size = quantity_bytes(text).filter(|bytes| *bytes >= 1e6);
    size.map(|_| text.to_owned()).ok_or("expected a size such as 512Mi, 8Gi or 1Ti")
}

fn parse_memory(text: &str) -> Result<String, String> {
    let text = parse_bytes(text)?;
    if quantity_bytes(&text) < quantity_bytes(MIN_MEMORY) {
        return Err(format!("expected at least {MIN_MEMORY}"));
    }
    Ok(text)
}

fn parse_cpu(text: &str) -> Result<String, &'static str> {
    let number = positive_number(text.strip_suffix('m').unwrap_or(text));
    number.map(|_| text.to_owned()).ok_or("expected a number of cores such as 2, 0.5 or 500m")
}

fn lifetime_line(lifetime: &str) -> String {
    format!("    lifetime: {}\n", quoted(lifetime))
}

fn secret_name(cluster: &str) -> String {
    format!("{cluster}-node-tls")
}

/// The first three numbers of the nodes' IP addresses. They are derived from the random cluster id, so two clusters
/// on one machine rarely conflict. No number is 0 or 255, so 127.0, where other programs listen, is not used.
fn loopback_range(cluster_id: &ClusterId) -> String {
    let number = cluster_id.as_str().bytes().fold(0_u32, |number, byte| (number * 31 + u32::from(byte)) % (254 * 254));
    format!("127.{}.{}", 1 + number / 254, 1 + number % 254)
}

/// A YAML string in double quotes, which have the same syntax as in JSON.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
