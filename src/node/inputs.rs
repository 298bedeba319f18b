//! The inputs of all commands that concern one node: the settings, the pod, and the resulting properties.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use clap::Args;
use zeroize::Zeroizing;

use crate::base::yaml::YamlNode;
use crate::base::{Finding, HasReason, Reason, Severity, decode_text};
use crate::certificates::CaRevisions;
use crate::cluster::{
    CheckedProperties, Cluster, ClusterIdentity, ClusterNode, DeadLine, HeldChange, ImageProfile, PropertyLine,
    PropertyOrigin, RenderContext, SECRETS_FILE, ServerProperties, StoreType, UnseenInputs,
};
use crate::kafka::{ClusterId, KafkaVersion, SaslLogin};
use crate::kubernetes::{IMAGE_PROFILE_VARIABLE, IMAGE_RELEASE_VARIABLE, OWN_PROVIDERS_VARIABLE, PodMetadata};
use crate::node::allowed_urls::jvm_arguments;
use crate::node::password_file::{password_warning, read_password, read_store_password};
use crate::node::plain_users::omit_users_without_password;
use crate::node::references::resolve_empty_issuers;
use crate::pki::StorePassword;
use crate::program::{CommandError, Exit, print_note};
use crate::state::{RecoveryRecord, StateRecord};
use crate::{cluster, kubernetes, manifest, state};

const DEFAULT_SETTINGS: &str = "/etc/kraftlet/cluster.yaml";

#[derive(Debug, Clone, Args)]
pub struct InputArgs {
    /// The settings file, or manifests with its ConfigMap; - is standard input
    #[arg(long, env = "KRAFTLET_SETTINGS", default_value = DEFAULT_SETTINGS, value_name = "FILE")]
    pub settings: PathBuf,
    /// The folder of the downward API, with the files name, namespace, ip, node and zone. It may be missing
    #[arg(long, env = "KRAFTLET_POD_INFO", default_value = "/etc/podinfo", value_name = "FOLDER")]
    pub pod_info: PathBuf,
    /// The pod's name, instead of POD_NAME
    #[arg(long, value_name = "POD")]
    pub pod_name: Option<String>,
    /// The pod's namespace, instead of POD_NAMESPACE
    #[arg(short, long)]
    pub namespace: Option<String>,
    /// The naming scheme of the KAFKA_* variables in Kafka's image: apache (default), confluent, bitnami or kubedb
    #[arg(long, env = IMAGE_PROFILE_VARIABLE, value_name = "PROFILE")]
    pub image_profile: Option<ImageProfile>,
    /// The Kafka release of the image, if it is older than kafkaVersion in the settings, or newer than the releases
    /// known to kraftlet
    #[arg(long, env = IMAGE_RELEASE_VARIABLE, value_name = "RELEASE")]
    pub image_release: Option<KafkaVersion>,
}

/// The node's configuration, before its disks, certificates or peers are observed.
#[derive(Debug)]
pub struct NodeInputs {
    pub cluster: Cluster,
    pub cluster_id: ClusterId,
    pub facts: PodMetadata,
    pub node: ClusterNode,
    /// The folder where kraftlet writes its files.
    pub run_folder: PathBuf,
    /// The passwords of PKCS12 stores, by certificate name.
    pub store_passwords: BTreeMap<String, StorePassword>,
    /// The agent's login for listeners with SASL, if the settings have one.
    pub login: Option<SaslLogin>,
    /// `server.properties` and its passwords.
    pub server_properties: ServerProperties,
    /// `client.properties` and its passwords.
    pub client_properties: ServerProperties,
    /// The findings in the properties; empty if `init` has written these before.
    pub warnings: Vec<Finding>,
    /// A warning that names environment variables without effect.
    pub ineffective_variables: Option<String>,
    /// The loggers and levels that the variables set; empty if `init` has written these before.
    pub log_levels: Vec<(String, String)>,
    /// The content of the JVM's argument file; empty if `init` has written it before.
    pub jvm_arguments: String,
    /// The release of Kafka's image, if it is older than that of the settings, or newer than kraftlet knows.
    pub image_release: Option<KafkaVersion>,
    /// Whether the cluster has run with its CA, so that the signer must not give it another one.
    pub needs_existing_ca: bool,
    /// `init` begins with those on the disk.
    pub ca_revisions: CaRevisions,
}

/// Reads all inputs and renders the properties. It changes nothing.
pub fn read_inputs(args: &InputArgs) -> Result<NodeInputs, CommandError> {
    read_for_pod(read_cluster(&args.settings)?, args)
}

/// Like [`read_inputs`], and also returns the settings as YAML, without the manifests that they may be in.
pub fn read_with_settings(args: &InputArgs) -> Result<(NodeInputs, YamlNode), CommandError> {
    let text = read_settings_file(&args.settings)?;
    let cluster = parse_settings_or_manifests(&args.settings, &text)?;
    let name = cluster.name.clone();
    let cluster = with_mounted_identity(&args.settings, cluster).map_err(|error| {
        let namespace = read_pod_inputs(args).ok().and_then(|pod| pod.facts.namespace);
        let steps = state::steps_to_start_anew(namespace.as_deref(), &name);
        error.with_notes(vec![Severity::Note.label(format_args!("only if the cluster has never run: {steps}"))])
    })?;
    let inputs = read_for_pod(cluster, args)?;
    let in_manifests = manifest::settings_text_in(&text);
    let settings = cluster::parse_settings_tree(in_manifests.as_deref().unwrap_or(&text).as_bytes())
        .map_err(|finding| CommandError::new(Exit::Usage, Reason::SettingsInvalid, finding.message))?;
    Ok((inputs, settings))
}

/// The inputs of a node whose properties `init` has written. The mounted property files and the variables are not read,
/// because they may have changed since. Nor are the store passwords, if the properties have them.
pub(crate) fn with_written_properties(
    cluster: Cluster,
    facts: PodMetadata,
    server_properties: ServerProperties,
) -> Result<NodeInputs, CommandError> {
    let node = cluster.node(&facts).map_err(CommandError::invalid_input)?;
    let run_folder = PathBuf::from(cluster.render(&cluster.templates.run_folder, &node)?);
    let mut store_passwords = BTreeMap::new();
    for certificate in cluster.certificates_of(&node) {
        let Some(file) = &certificate.store_password_file else { continue };
        let written = written_store_password(&cluster, &certificate.name, &server_properties);
        store_passwords.insert(certificate.name.clone(), written.map_or_else(|| read_store_password(file), Ok)?);
    }
    let context = RenderContext { node: &node, run_folder: &run_folder, store_passwords: &store_passwords };
    let client_lines = cluster::client_lines(&cluster, &context, &server_properties.lines)?;
    Ok(NodeInputs {
        client_properties: cluster::merge_properties(&run_folder, client_lines, Vec::new()),
        warnings: Vec::new(),
        ineffective_variables: None,
        log_levels: Vec::new(),
        jvm_arguments: String::new(),
        image_release: None,
        needs_existing_ca: true,
        ca_revisions: CaRevisions::default(),
        login: login(&cluster)?,
        cluster_id: cluster.required_id().map_err(CommandError::invalid_input)?.clone(),
        facts,
        cluster,
        node,
        run_folder,
        store_passwords,
        server_properties,
    })
}

/// Like [`read_inputs`]. If the settings are in manifests that also have the pod's StatefulSet, its variables and its image
/// apply, as they will in the pod.
pub fn read_with_stateful_set(args: &InputArgs) -> Result<NodeInputs, CommandError> {
    let text = read_settings_file(&args.settings)?;
    let mut cluster = parse_settings_file(&args.settings, &text)?;
    if cluster.cluster_id.is_none() {
        print_note(Severity::Note.label(
            "the settings have no clusterId, so the webhook generates the ids; the ids shown here are examples",
        ));
        let example = cluster::random_identity(&cluster).and_then(|identity| cluster.with_identity(identity));
        cluster = example.map_err(CommandError::invalid_input)?;
    }
    let mut pod = read_pod_inputs(args)?;
    if let Some((variables, profile)) = manifest::kafka_variables(&text, pod.facts.name.stateful_set()) {
        pod.environment.extend(variables);
        pod.image_profile = args.image_profile.unwrap_or(profile);
    }
    node_inputs(cluster, pod, args)
}

/// Reads the other inputs of this pod, which is a node of `cluster`.
fn read_for_pod(cluster: Cluster, args: &InputArgs) -> Result<NodeInputs, CommandError> {
    node_inputs(cluster, read_pod_inputs(args)?, args)
}

/// The same for the pod that replaces this one. If `{hostIp}` is new in the settings, only that pod gets the variable.
pub fn read_for_next_pod(cluster: Cluster, args: &InputArgs) -> Result<NodeInputs, CommandError> {
    let mut pod = read_pod_inputs(args)?;
    pod.facts.host_ip.get_or_insert(cluster::EXAMPLE_HOST_IP);
    node_inputs(cluster, pod, args)
}

fn node_inputs(cluster: Cluster, pod: PodInputs, args: &InputArgs) -> Result<NodeInputs, CommandError> {
    let node = cluster.node(&pod.facts).map_err(CommandError::invalid_input)?;
    let run_folder = PathBuf::from(cluster.render(&cluster.templates.run_folder, &node)?);
    let store_passwords = store_passwords(&cluster)?;
    let login = login(&cluster)?;
    let folder = Path::new(&cluster.properties_folder);
    let CheckedProperties { properties: server_properties, findings: warnings } =
        server_properties(&cluster, &node, &pod, &store_passwords, Some(folder))?;
    let context = RenderContext { node: &node, run_folder: &run_folder, store_passwords: &store_passwords };
    let client_lines = cluster::client_lines(&cluster, &context, &server_properties.lines)?;
    Ok(NodeInputs {
        client_properties: cluster::merge_properties(&run_folder, client_lines, Vec::new()),
        warnings,
        ineffective_variables: cluster::variables_without_effect(&pod.environment, pod.image_profile),
        log_levels: cluster::log_levels(&pod.environment),
        jvm_arguments: jvm_arguments(&server_properties, &pod.environment),
        image_release: args.image_release,
        needs_existing_ca: false,
        ca_revisions: CaRevisions::default(),
        facts: pod.facts,
        cluster_id: cluster.required_id().map_err(CommandError::invalid_input)?.clone(),
        cluster,
        node,
        run_folder,
        store_passwords,
        login,
        server_properties,
    })
}

impl NodeInputs {
    /// The inputs include the mounted record. If they did not, only "formed" would be a safe answer.
    pub fn is_formed(&self) -> bool {
        self.cluster.is_formed().unwrap_or(true)
    }

    /// For a command of kubectl, with a leading space. Empty outside Kubernetes.
    pub fn namespace_flag(&self) -> String {
        self.node.namespace.as_ref().map(|namespace| format!(" -n {namespace}")).unwrap_or_default()
    }

    /// Whether `storage.formatEmptyDiskOf` waives the checks of this node's disks.
    pub fn is_loss_accepted(&self) -> bool {
        self.cluster.accepts_loss_of(&self.node.pod.to_string(), SystemTime::now())
    }

    /// The warnings about variables, properties and password files, for a person. It reads these files again.
    pub fn rendered_warnings(&self) -> Vec<String> {
        let of_users = self.cluster.scram_users.iter().map(|user| &user.password_file);
        let files: BTreeSet<_> =
            of_users.chain(self.cluster.agent.sasl.iter().map(|login| &login.password_file)).collect();
        let of_passwords = files.into_iter().filter_map(|file| password_warning(file.as_ref()));
        let findings = self.warnings.iter().cloned().chain(of_passwords).map(|finding| finding.with_reason());

        // The lines of the settings have warnings of their own.
        let dead =
            self.dead_lines().into_iter().filter(|dead| !matches!(dead.line.origin, PropertyOrigin::Settings(_)));
        let dead = dead.map(|dead| Reason::PropertiesUnused.with_message(&dead.message));
        self.ineffective_variables.iter().cloned().chain(findings).chain(dead).collect()
    }

    pub fn dead_lines(&self) -> Vec<DeadLine> {
        cluster::dead_lines_of_node(&self.cluster, &self.node.pool, &self.server_properties)
    }

    /// The names and lines of the properties files, in the order in which they are written: `server.properties`
    /// refers to the file with the passwords. Files that are not needed have no lines. The broker keeps the old
    /// values of a `held` change.
    pub fn properties_files(&self, held: Option<&HeldChange>) -> [(&'static str, Vec<PropertyLine>); 3] {
        let (server, client) = (&self.server_properties, &self.client_properties);
        [
            (SECRETS_FILE, server.secrets.iter().chain(&client.secrets).cloned().collect()),
            ("client.properties", client.lines.clone()),
            ("server.properties", cluster::with_held_retention(&server.lines, held)),
        ]
    }
}

/// The lines of `server.properties` for a node, and warnings. Users' property files are included only if `folder`
/// is given.
pub fn server_properties(
    cluster: &Cluster,
    node: &ClusterNode,
    pod: &PodInputs,
    store_passwords: &BTreeMap<String, StorePassword>,
    folder: Option<&Path>,
) -> Result<CheckedProperties, CommandError> {
    let run_folder = PathBuf::from(cluster.render(&cluster.templates.run_folder, node)?);
    let context = RenderContext { node, run_folder: &run_folder, store_passwords };
    let unseen = if folder.is_some() { UnseenInputs::beside(&pod.environment) } else { UnseenInputs::Properties };
    let files = folder.map_or(Ok(Vec::new()), cluster::read_folder).map_err(CommandError::invalid_input)?;
    let files = Vec::from_iter(files.iter().map(|(path, bytes)| (path.as_path(), bytes.as_slice())));

    let mut lines = user_lines(cluster, pod, &files)?;
    let of_files = Vec::from_iter(lines.iter().filter(|line| matches!(line.origin, PropertyOrigin::File(_))).cloned());
    let of_other_roles = lines.extract_if(.., |line| !line.is_for(node.pool.roles)).collect();
    let has_unseen_providers = pod.environment.contains_key(OWN_PROVIDERS_VARIABLE);
    let omissions = folder.map(|_| omit_users_without_password(cluster, &mut lines, &pod.environment));
    resolve_empty_issuers(&mut lines, &pod.environment);

    let mut checked = cluster::node_properties(cluster, &context, lines, unseen)?;
    checked.properties = checked.properties.with_other_roles(of_other_roles);
    checked.findings.extend(omissions.into_iter().flatten());
    if folder.is_some() {
        checked.findings.extend(cluster::placeholder_findings(&checked.properties.values(), has_unseen_providers));
    }
    checked.findings.extend(cluster::misplaced_properties(cluster, &of_files));
    let refusals = checked.findings.extract_if(.., |finding| finding.is_refusal());
    let refusals = refusals.map(|finding| (finding.message, finding.reason)).collect();
    let Some(error) = CommandError::from_messages(Exit::Usage, refusals) else { return Ok(checked) };
    // With the warnings, so that one edit can correct all lines. One of them may be the cause.
    let mut notes: Vec<String> = checked.findings.iter().map(Finding::line).collect();
    if !cluster.strict_properties {
        notes.extend(cluster::ignored_properties(&checked.properties.lines, cluster.kafka_version));
    }
    Err(error.with_notes(notes))
}

/// The pod that the command runs in, or that `--pod-name` selects.
#[derive(Debug)]
pub struct PodInputs {
    pub environment: BTreeMap<String, String>,
    pub image_profile: ImageProfile,
    pub facts: PodMetadata,
}

pub fn read_pod_inputs(args: &InputArgs) -> Result<PodInputs, CommandError> {
    let (mut environment, unreadable) = kubernetes::read_environment();
    if let Some(variable) = unreadable.iter().find(|name| name.starts_with("KAFKA_") || name.starts_with("POD_")) {
        return Err(CommandError::new(Exit::Usage, Reason::EnvironmentInvalid, format!("{variable} is not UTF-8")));
    }
    let mut files = kubernetes::read_downward_api(&args.pod_info)
        .map_err(|error| CommandError::from_error(Exit::Usage, Reason::PodMetadataInvalid, &error))?;
    if let Some(name) = &args.pod_name {
        // The downward API describes the pod that the command runs in. The selected pod only has the same namespace.
        // Outside a pod, the variables are from the user, and describe the selected one.
        if environment.contains_key("POD_NAME") || !files.is_empty() {
            let of_this_pod = ["POD_IP", kubernetes::HOST_IP_VARIABLE, "POD_ZONE", "NODE_NAME", "NODE_ZONE"];
            environment.retain(|variable, _| !of_this_pod.contains(&variable.as_str()));
        }
        files.retain(|file, _| file == "namespace");
        environment.insert("POD_NAME".to_owned(), name.clone());
    }
    if let Some(namespace) = &args.namespace {
        files.remove("namespace");
        environment.insert("POD_NAMESPACE".to_owned(), namespace.clone());
    }
    let facts = kubernetes::parse_pod_metadata(&environment, &args.pod_info.display().to_string(), &files)
        .map_err(CommandError::invalid_input)?;
    Ok(PodInputs { environment, image_profile: args.image_profile.unwrap_or(ImageProfile::Apache), facts })
}

/// Reads only the settings file, for commands that need no pod.
pub fn read_cluster(settings: &Path) -> Result<Cluster, CommandError> {
    parse_settings_file(settings, &read_settings_file(settings)?)
}

/// The error has no line of the settings.
pub(super) fn parse_for_status(settings: &Path, text: &str) -> Result<Cluster, String> {
    parse_settings_file(settings, text).map_err(|failure| {
        let problems = cluster::parse_settings(&settings.display().to_string(), text.as_bytes()).err();
        problems.map_or_else(|| failure.message(), |problems| problems.without_snippets())
    })
}

pub(super) fn read_settings_file(path: &Path) -> Result<Zeroizing<String>, CommandError> {
    let bytes = if path == Path::new("-") { cluster::read_standard_input() } else { cluster::read_file(path) };
    let bytes = bytes.map_err(|error| {
        let error = CommandError::invalid_input(error);
        if path == Path::new(DEFAULT_SETTINGS) && !path.exists() {
            return error.with_advice("outside a Kafka pod, use kubectl kraftlet, or name the file with --settings");
        }
        error
    })?;
    let invalid =
        |error| CommandError::new(Exit::Usage, Reason::SettingsInvalid, format!("{}: {error}", path.display()));
    Ok(Zeroizing::new(decode_text(&bytes).map_err(invalid)?.into_owned()))
}

/// The settings, with the mounted record of the cluster.
fn parse_settings_file(path: &Path, text: &str) -> Result<Cluster, CommandError> {
    with_mounted_identity(path, parse_settings_or_manifests(path, text)?)
}

/// A damaged record of a recovery shows nothing here. `init` refuses it later.
fn with_mounted_identity(path: &Path, mut cluster: Cluster) -> Result<Cluster, CommandError> {
    let file = state::identity_file(path);
    if cluster.is_formed().is_err() && file.exists() {
        let identity = cluster::read_file(&file).and_then(|bytes| ClusterIdentity::decode(&bytes));
        cluster = identity.and_then(|identity| cluster.with_identity(identity)).map_err(CommandError::invalid_input)?;
    } else {
        cluster.set_mark_of(None);
    }
    let read = |file: &PathBuf| RecoveryRecord::decode(&cluster::read_file(file)?, cluster.required_id()?);
    if StateRecord::Recovery.files(path).iter().flat_map(read).any(|record| record.epoch().is_some()) {
        cluster.set_formed();
    }
    Ok(cluster)
}

fn parse_settings_or_manifests(path: &Path, text: &str) -> Result<Cluster, CommandError> {
    let file = path.display().to_string();
    cluster::parse_settings(&file, text.as_bytes()).or_else(|problems| {
        match manifest::settings_in(&file, text).as_slice() {
            [] => Err(CommandError::new(Exit::Usage, problems.reason(), problems)),
            [Ok(cluster)] => Ok(Cluster::clone(cluster)),
            [Err(refusal)] => Err(CommandError::new(Exit::Usage, refusal.reason(), refusal)),
            several => {
                let message = format!("{file} has {} ConfigMaps with settings, expected exactly one", several.len());
                Err(CommandError::new(Exit::Usage, Reason::SettingsInvalid, message))
            }
        }
    })
}

fn login(cluster: &Cluster) -> Result<Option<SaslLogin>, CommandError> {
    let Some(sasl) = &cluster.agent.sasl else { return Ok(None) };
    let failure = |reason, message: String| CommandError::new(Exit::Usage, reason, format!("agent.sasl: {message}"));
    let unsupported = || failure(Reason::SettingsInvalid, format!("the agent cannot log in with {}", sasl.mechanism));
    let mechanism = sasl.mechanism.login_mechanism().ok_or_else(unsupported)?;
    let password = read_password(sasl.password_file.as_ref())?;
    let login = SaslLogin::new(mechanism, &sasl.username, password);
    login.map(Some).map_err(|error| failure(error.reason(), error.to_string()))
}

fn store_passwords(cluster: &Cluster) -> Result<BTreeMap<String, StorePassword>, CommandError> {
    let mut passwords = BTreeMap::new();
    for certificate in cluster.certificates.values().filter(|one| one.store_type == StoreType::Pkcs12) {
        if let Some(file) = &certificate.store_password_file {
            passwords.insert(certificate.name.clone(), read_store_password(file)?);
        }
    }
    Ok(passwords)
}

/// The password with which Kafka opens the stores of a certificate.
fn written_store_password(
    cluster: &Cluster,
    certificate: &str,
    properties: &ServerProperties,
) -> Option<StorePassword> {
    let listeners = cluster.listeners.iter().filter(|one| one.certificate.as_deref() == Some(certificate));
    let keys: Vec<String> = listeners.map(|listener| listener.property_key("ssl.keystore.password")).collect();
    let line = properties.secrets.iter().find(|line| keys.contains(&line.key))?;
    StorePassword::new(Zeroizing::new(line.value.clone())).ok()
}

/// The lines that users have added for all roles, with increasing precedence: settings, files, environment.
fn user_lines(cluster: &Cluster, pod: &PodInputs, files: &[(&Path, &[u8])]) -> Result<Vec<PropertyLine>, CommandError> {
    let mut lines = cluster.properties.all_lines();
    let of_files = cluster::properties_from_files(files.iter().copied());
    let mut errors = Vec::new();
    for result in [of_files, cluster::properties_from_variables(&pod.environment, pod.image_profile, cluster)] {
        match result {
            Ok(more) => lines.extend(more),
            Err(problems) => errors.extend(problems),
        }
    }
    let errors = errors.into_iter().map(|message| (message, Reason::PropertiesInvalid)).collect();
    CommandError::from_messages(Exit::Usage, errors).map_or(Ok(lines), Err)
}
