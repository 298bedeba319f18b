//! The checked nodes and their files: properties, stores, log directories, and the engine's jar.
//!
//! This file does I/O.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::SystemTime;

use crate::base::disk::FileContent;
use crate::base::{Reason, error_chain};
use crate::certificates::{CertificateBundle, InstalledStores, StoreRole};
use crate::cluster::{ClusterNode, Listener, SECRETS_FILE};
use crate::diagnosis::DoctorLocation;
use crate::doctor::checks::properties::{CheckedFile, PropertiesFile};
use crate::doctor::checks::stores::CheckedStores;
use crate::doctor::next_start;
use crate::doctor::next_start::NodeSettings;
use crate::kafka::MetaProperties;
use crate::node::{
    CertificateProvisioner, InputArgs, NodeInputs, QuorumClientConfig, RetentionNote, node_channels, peer_tls_client,
};
use crate::program::{CommandError, Exit};
use crate::quorum::{ControllerEndpoint, NodeConfig};
use crate::reload::{NodeChannels, ReloadMethod};
use crate::storage::{DesiredStorage, LogDirState, MetadataLog, ObservedFile as StorageFile, ObservedStorage};
use crate::{agent_api, certificates, cluster, node};

/// The nodes to check, and all nodes of the cluster.
pub(crate) struct DoctorNodes {
    /// The nodes whose files can be read here; at least one.
    pub local: Vec<NodeSettings>,
    pub all: Vec<ClusterNode>,
    pub location: DoctorLocation,
}

pub(crate) struct NodeFiles<'a> {
    pub inputs: &'a NodeInputs,
    pub pod: String,
    pub properties_files: Vec<PropertiesFile>,
    pub stores: Vec<CheckedStores>,
    pub required_storage: DesiredStorage,
    pub observed_storage: ObservedStorage,
    /// The engine's jar, if the node uses the engine.
    pub engine_jar: Option<(PathBuf, CheckedFile)>,
    pub channels: NodeChannels,
    pub controllers: QuorumClientConfig,
}

impl DoctorNodes {
    /// Reads the settings. Fails if they are invalid and `init` has accepted no others, because then nothing can be
    /// checked.
    pub(crate) fn read(args: &InputArgs, with_all: bool) -> Result<Self, CommandError> {
        let pods: Vec<Option<String>> = if with_all {
            let nodes = node::read_cluster(&args.settings)?.nodes(None);
            nodes.iter().map(|node| Some(node.pod.to_string())).collect()
        } else {
            vec![args.pod_name.clone()]
        };
        let mut location = DoctorLocation::Machine { settings: args.settings.display().to_string() };
        let mut local = Vec::new();
        for pod_name in pods {
            let settings = next_start::read(&InputArgs { pod_name: pod_name.clone(), ..args.clone() })?;
            let inputs = &settings.inputs;
            // Several nodes run on this machine, with all their files, only if each has its own loopback address.
            if agent_api::listen_addresses(&inputs.cluster, &inputs.node)?.read_ip.is_none() {
                if let Some(pod) = pod_name {
                    let message = format!(
                        "the files of {pod} are not on this machine, because it has no loopback address of its own; \
                         run kraftlet doctor in the pod"
                    );
                    return Err(CommandError::new(Exit::Usage, Reason::PodFilesNotLocal, message));
                }
                let (pod, namespace) = (inputs.node.pod.to_string(), inputs.facts.namespace.clone());
                location = DoctorLocation::Pod { pod, namespace };
            }
            local.push(settings);
        }
        let first = local.first().map(|settings| &settings.inputs);
        let all = first.map(|inputs| inputs.cluster.nodes(inputs.facts.namespace.as_deref())).unwrap_or_default();
        Ok(Self { local, all, location })
    }

    pub(crate) fn pod_names(&self) -> Vec<String> {
        self.local.iter().map(|settings| settings.inputs.node.pod.to_string()).collect()
    }
}

impl<'a> NodeFiles<'a> {
    /// Reads the files, without network access.
    pub(crate) fn read(inputs: &'a NodeInputs) -> Result<Self, CommandError> {
        let (properties, channels) = node_channels(inputs)?;
        let mut stores = Vec::new();
        for certificate in inputs.cluster.certificates_of(&inputs.node) {
            stores.push(read_stores(CertificateProvisioner::new(inputs, certificate)?));
        }
        let required_storage = node::required_storage(inputs)?;
        let observed_storage = node::observe_storage(&required_storage);
        let mut controllers = QuorumClientConfig::from_settings(inputs, &properties, &channels)?;
        set_identity(&required_storage, &observed_storage, &mut controllers.node_config);
        let uses_engine = cluster::is_engine_configured(&inputs.server_properties.lines);
        Ok(Self {
            inputs,
            pod: inputs.node.pod.to_string(),
            properties_files: read_properties_files(inputs),
            stores,
            required_storage,
            observed_storage,
            engine_jar: uses_engine.then(|| read_file(cluster::jar_path(&inputs.run_folder))),
            channels,
            controllers,
        })
    }

    pub(crate) fn stores_of(&self, listener: &Listener) -> Option<&CheckedStores> {
        let name = listener.certificate.as_ref()?;
        self.stores.iter().find(|one| one.name == *name)
    }

    /// Empty if the controllers need a certificate and this node has no usable one.
    pub(crate) fn controller_endpoints(&self) -> Vec<ControllerEndpoint> {
        let stores = self.inputs.cluster.controller_listener().and_then(|listener| self.stores_of(listener));
        self.controllers.endpoints(stores.and_then(|stores| stores.client.as_ref()))
    }

    /// The listeners whose channels use the engine, each with its installed certificate.
    pub(crate) fn engine_listeners(&self) -> Vec<(&str, &CertificateBundle)> {
        let mut found: Vec<(&str, &CertificateBundle)> = Vec::new();
        for channel in self.channels.channels.iter().filter(|one| one.leaf_reload == ReloadMethod::Engine) {
            let name = channel.listener.as_str();
            let listener = self.inputs.cluster.listeners.iter().find(|one| one.name == name);
            if let Some(bundle) = listener.and_then(|one| self.stores_of(one)?.bundle.as_ref())
                && found.iter().all(|(known, _)| *known != name)
            {
                found.push((name, bundle));
            }
        }
        found
    }
}

fn read_file(path: PathBuf) -> (PathBuf, CheckedFile) {
    let found = match (std::fs::metadata(&path), cluster::read_file(&path)) {
        (Err(error), _) if error.kind() == io::ErrorKind::NotFound => CheckedFile::Missing,
        (Err(error), _) => CheckedFile::Unreadable(error.to_string()),
        (Ok(_), Err(error)) => CheckedFile::Unreadable(error_chain(&error)),
        (Ok(metadata), Ok(bytes)) => CheckedFile::Present { content: FileContent(bytes), mode: metadata.mode() },
    };
    (path, found)
}

fn read_properties_files(inputs: &NodeInputs) -> Vec<PropertiesFile> {
    let mut files = Vec::new();
    let held = RetentionNote::held_change(inputs);
    for (name, lines) in inputs.properties_files(held.as_ref()).into_iter().rev().filter(|(_, lines)| !lines.is_empty())
    {
        let (path, found) = read_file(inputs.run_folder.join(name));
        let wanted = lines.into_iter().map(|line| (line.key, line.value)).collect();
        files.push(PropertiesFile { path, wanted, found, holds_passwords: name == SECRETS_FILE });
    }
    files
}

fn read_stores(provisioner: CertificateProvisioner) -> CheckedStores {
    let files = [StoreRole::Keystore, StoreRole::Truststore].map(|store| read_file(provisioner.stores.path(store)));
    let [keystore, truststore] = files.each_ref().map(|(_, found)| match found {
        CheckedFile::Present { content, .. } => Some(content.clone()),
        CheckedFile::Missing | CheckedFile::Unreadable(_) => None,
    });
    let installed = InstalledStores { keystore, truststore };
    let bundle = certificates::read_installed(&installed, &provisioner.stores.format);
    let read_anchors = |store: &FileContent| certificates::read_truststore(store.bytes(), &provisioner.stores.format);
    CheckedStores {
        files,
        is_truststore_valid: bundle.is_some() || installed.truststore.as_ref().and_then(read_anchors).is_some(),
        preflight: bundle.iter().flat_map(|one| provisioner.preflight(one, SystemTime::now())).collect(),
        client: bundle.as_ref().and_then(|bundle| peer_tls_client(bundle).ok()),
        bundle,
        schedule: provisioner.schedule,
        name: provisioner.name,
    }
}

/// Adds the directory id, and whether the quorum has ever had a leader: the metadata log has records then.
fn set_identity(wanted: &DesiredStorage, found: &ObservedStorage, config: &mut NodeConfig) {
    for dir in found.dirs.iter().filter(|dir| wanted.is_metadata_log_dir(&dir.path)) {
        let LogDirState::Present(contents) = &dir.state else { continue };
        if let StorageFile::Read(bytes) = &contents.meta_properties {
            config.directory_id = MetaProperties::decode(bytes.bytes()).ok().and_then(|meta| meta.directory_id);
        }
        config.formed |= matches!(contents.metadata_log, MetadataLog::Present { has_records: true, .. });
    }
}
