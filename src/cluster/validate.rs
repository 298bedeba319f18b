//! Validates settings and builds the cluster from them, or reports all findings at once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;

use crate::base::yaml::YamlNode;
use crate::cluster::accepted_loss::AcceptedLoss;
use crate::cluster::certificate::CertificateConfig;
use crate::cluster::client_policy::ClientPolicy;
use crate::cluster::client_rights::ClientRights;
use crate::cluster::client_settings::ClientFinding;
use crate::cluster::declared_topics::DeclaredTopics;
use crate::cluster::finding::{EntryFindings, MAX_FINDINGS, SettingsFinding};
use crate::cluster::listener::Listener;
use crate::cluster::model::{Cluster, QuorumVoters, RecordNotRead, Templates};
use crate::cluster::pool::{MAX_REPLICAS, Pool, end_before_next_pool};
use crate::cluster::property_keys;
use crate::cluster::settings::{Authorizer, ClusterSettings, MembershipMode, QuorumKind};
use crate::cluster::template::Template;
use crate::kafka::{ClusterId, DirectoryId, KafkaVersion, MetadataVersion, NodeId};
use crate::kubernetes::is_dns_name;

const DEFAULT_LISTENERS_HINT: &str = ". `listeners` replaces the defaults, so also list {name: CONTROLLER, port: 9093, \
    for: [controllers]} and {name: INTERNAL, port: 9091, for: [brokers]}";

/// The cluster, or the findings, up to [`MAX_FINDINGS`]. `schema_check` has already limited the length of each list,
/// so entries may be compared with each other here. `root` is the tree of the same settings.
pub(crate) fn validate(settings: ClusterSettings, root: &YamlNode) -> Result<Cluster, Vec<SettingsFinding>> {
    let mut validator = SettingsValidator { settings: &settings, root, findings: Vec::new() };
    let cluster_id = validator.cluster_id();
    let versions = validator.versions();
    let pools = validator.pools();
    let host = validator.parse::<Template>(&["host"], &settings.host);
    let listeners = validator.listeners(host.as_ref());
    let quorum = validator.quorum(&pools, versions.map(|(kafka, _)| kafka));
    let templates = validator.templates(host);
    validator.check_names();
    let certificates = validator.certificates();
    let clients = validator.clients(&listeners, &certificates);
    let rights = validator.rights().unwrap_or_default();
    validator.check_agent();
    validator.check_scram_users(versions.map(|(_, metadata)| metadata));
    validator.check_properties();
    let findings = validator.findings;
    match (versions, templates) {
        (Some((kafka_version, metadata_version)), Some(templates)) if findings.is_empty() => Ok(Cluster {
            has_own_id: cluster_id.is_some(),
            cluster_id,
            identity: None,
            kafka_version,
            metadata_version,
            has_chosen_metadata_version: (settings.metadata_version.as_ref())
                .is_some_and(|text| !kafka_version.may_have_metadata_version(text)),
            quorum,
            pools,
            listeners,
            certificates,
            clients,
            rights: rights.into(),
            topics: DeclaredTopics::new(settings.topics, kafka_version).into(),
            approvals: settings.approvals.into(),
            templates,
            name: settings.name,
            namespace: settings.namespace,
            cluster_domain: settings.cluster_domain,
            bootstrap_service: settings.bootstrap_service,
            formed: if settings.formed { Ok(true) } else { Err(RecordNotRead) },
            membership: settings.membership,
            authorizer: settings.authorizer,
            super_users: settings.super_users,
            scram_users: settings.scram_users,
            properties: settings.properties,
            properties_folder: settings.properties_folder,
            strict_properties: settings.strict_properties,
            reload: settings.reload,
            agent: settings.agent,
            consumer_lag_metrics: settings.consumer_lag_metrics,
            format_empty_disk_of: settings.storage.format_empty_disk_of.iter().flat_map(|text| text.parse()).collect(),
        }),
        _ => Err(findings),
    }
}

struct SettingsValidator<'a> {
    settings: &'a ClusterSettings,
    root: &'a YamlNode,
    findings: Vec<SettingsFinding>,
}

impl SettingsValidator<'_> {
    /// `path` has the keys and indexes from the root of the settings.
    fn add_finding(&mut self, path: &[&str], message: impl AsRef<str>) {
        if self.findings.len() < MAX_FINDINGS {
            let finding = SettingsFinding::new(self.root.position_of(path), message);
            // An entry with a duplicate name is compared with each of the others, but reported once.
            if self.findings.last() != Some(&finding) {
                self.findings.push(finding);
            }
        }
    }

    fn parse<T: FromStr<Err: Display>>(&mut self, path: &[&str], text: &str) -> Option<T> {
        text.parse().map_err(|error: T::Err| self.add_finding(path, error.to_string())).ok()
    }

    /// The validated entry of a list or map, or `None` after its findings have been added.
    fn entry<T>(&mut self, list: &str, name: &str, entry: Result<T, EntryFindings>) -> Option<T> {
        for (key, message) in entry.as_ref().err().into_iter().flat_map(|findings| &findings.0) {
            self.add_finding(&[list, name, key], message);
        }
        entry.ok()
    }

    fn cluster_id(&mut self) -> Option<ClusterId> {
        let settings = self.settings;
        if let Some(text) = &settings.cluster_id {
            return self.parse(&["clusterId"], text);
        }
        // An empty value is most likely a variable that was not replaced.
        if self.root.child("clusterId").is_some() {
            self.add_finding(&["clusterId"], "`clusterId` is empty, expected a string");
            return None;
        }
        let want = "needs `clusterId`; without a `clusterId`, kraftlet records this value in its own state";
        if settings.formed {
            self.add_finding(&["formed"], format!("`formed` {want}"));
        }
        if !settings.quorum.initial_controllers.is_empty() {
            self.add_finding(&["quorum", "initialControllers"], format!("`initialControllers` {want}"));
        }
        None
    }

    fn versions(&mut self) -> Option<(KafkaVersion, MetadataVersion)> {
        let kafka: KafkaVersion = self.parse(&["kafkaVersion"], &self.settings.kafka_version)?;
        let metadata = match &self.settings.metadata_version {
            Some(text) if !kafka.may_have_metadata_version(text) => self.parse(&["metadataVersion"], text)?,
            Some(_) | None => kafka.default_metadata_version(),
        };
        let check = kafka.check_metadata_version(metadata);
        check.map_err(|error| self.add_finding(&["metadataVersion"], error)).ok()?;
        Some((kafka, metadata))
    }

    fn pools(&mut self) -> Vec<Pool> {
        let service = self.settings.service.as_ref().unwrap_or(&self.settings.name);
        let mut pools: Vec<Pool> = Vec::new();
        let mut replicas = 0;
        for (index, settings) in self.settings.pools.iter().enumerate() {
            let index = index.to_string();
            let settings = end_before_next_pool(settings, &self.settings.pools);
            let Some(pool) = self.entry("pools", &index, Pool::new(&settings, service)) else { continue };
            let is_manual = self.settings.membership.brokers == MembershipMode::Manual;
            let mut add = |key, message: String| self.add_finding(&["pools", &index, key], message);
            if pool.has_optional_brokers() && is_manual {
                add("maxReplicas", "no agent would drain these brokers; set membership.brokers: auto".to_owned());
            }
            // Only the agents of the pods to remove learn of a scale-down, so two pools would drain into each other.
            if pool.has_optional_brokers() && pools.iter().any(Pool::has_optional_brokers) {
                add("maxReplicas", "another pool has maxReplicas too: set it in only one pool".to_owned());
            }
            replicas += pool.limits.end();
            if replicas > MAX_REPLICAS {
                add(
                    "replicas",
                    format!("the pools have {replicas} replicas, expected at most {MAX_REPLICAS} in total"),
                );
                break;
            }
            for other in &pools {
                let (a, b) = (&other.stateful_set, &pool.stateful_set);
                if a == b {
                    add("statefulSet", format!("two pools are called {a}"));
                } else if other.overlaps(&pool) {
                    let both = format!("{a} ({}) and {b} ({})", other.node_id_range(), pool.node_id_range());
                    add("nodeIds", format!("node ids of pools {both} overlap: change `first` or `last` in `nodeIds`"));
                }
            }
            pools.push(pool);
        }
        if pools.len() == self.settings.pools.len() {
            if !pools.iter().any(|pool| pool.roles.is_controller()) {
                self.add_finding(&["pools"], "no pool has the role controller: add one");
            }
            if !pools.iter().any(|pool| pool.roles.is_broker()) {
                self.add_finding(&["pools"], "no pool has the role broker: add one");
            }
        }
        pools
    }

    fn listeners(&mut self, host: Option<&Template>) -> Vec<Listener> {
        let mut listeners: Vec<Listener> = Vec::new();
        for (index, settings) in self.settings.listeners.iter().enumerate() {
            let index = index.to_string();
            let Some(listener) = self.entry("listeners", &index, Listener::new(settings, host)) else { continue };
            let has_authorizer = self.settings.authorizer != Authorizer::None;
            let mut add = |key, message: String| self.add_finding(&["listeners", &index, key], message);
            if !listener.allows_super_users && !has_authorizer {
                add(
                    "allowSuperUsers",
                    "without an authorizer, every client may do everything; set authorizer: standard".to_owned(),
                );
            }
            for other in &listeners {
                let (a, b) = (&other.name, &listener.name);
                if a == b {
                    add("name", format!("two listeners are called {a}"));
                } else if other.port == listener.port {
                    add("port", format!("listeners {a} and {b} both have port {}", other.port));
                }
            }
            listeners.push(listener);
        }
        if listeners.len() == self.settings.listeners.len() {
            let has_controllers = listeners.iter().any(Listener::is_for_controllers);
            if !has_controllers {
                self.add_finding(&["listeners"], "no listener is for controllers: add one");
            }
            let found = listeners.iter().filter(|one| one.is_for_brokers()).count();
            if found != 1 {
                let hint = if found == 0 && !has_controllers { DEFAULT_LISTENERS_HINT } else { "" };
                self.add_finding(
                    &["listeners"],
                    format!("{found} listeners are for brokers, expected exactly one{hint}"),
                );
            }
        }
        listeners
    }

    fn quorum(&mut self, pools: &[Pool], kafka: Option<KafkaVersion>) -> QuorumVoters {
        let initial = &self.settings.quorum.initial_controllers;
        if self.settings.quorum.kind == QuorumKind::Static {
            if !initial.is_empty() {
                let message = "a static quorum has no initial controllers; its voters are the pools' controllers, so \
                               remove `initialControllers`";
                self.add_finding(&["quorum", "initialControllers"], message);
            }
            return QuorumVoters::Static;
        }
        if let Some(kafka) = kafka.filter(|kafka| !kafka.is_at_least(3, 9)) {
            self.add_finding(
                &["quorum", "type"],
                format!("Kafka {kafka} has no dynamic quorum: use Kafka 3.9 or newer"),
            );
        }
        let controllers = pools.iter().filter(|pool| pool.roles.is_controller()).flat_map(Pool::nodes);
        let controllers: Vec<NodeId> = controllers.map(|(_, node_id)| node_id).collect();
        let mut voters = BTreeMap::new();
        let mut directories = BTreeSet::new();
        for (index, one) in initial.iter().enumerate() {
            let index = index.to_string();
            let node_id_path = ["quorum", "initialControllers", &index, "nodeId"];
            let directory_path = ["quorum", "initialControllers", &index, "directoryId"];
            let Some(&node_id) = controllers.iter().find(|id| u32::try_from(id.get()) == Ok(one.node_id)) else {
                // Once the cluster has formed the list has no use, and may name controllers that were removed.
                if !self.settings.formed {
                    let want = "if the cluster has run, set `formed: true`";
                    let message = format!("no controller of any pool has node id {}; {want}", one.node_id);
                    self.add_finding(&node_id_path, message);
                }
                continue;
            };
            let Some(directory) = self.parse::<DirectoryId>(&directory_path, &one.directory_id) else { continue };
            if !directories.insert(&one.directory_id) {
                self.add_finding(&directory_path, format!("two controllers have directory id {}", one.directory_id));
            }
            if voters.insert(node_id, directory).is_some() {
                self.add_finding(&node_id_path, format!("node id {node_id} is listed twice"));
            }
        }
        // After the quorum has formed, a new controller is an observer until it is added as a voter.
        if initial.is_empty() && controllers.len() > 1 && !self.settings.formed && self.settings.cluster_id.is_some() {
            let message = format!(
                "{} controllers form a dynamic quorum: set `initialControllers` with a directory id for each \
                 (`kraftlet new-cluster --quorum dynamic` prints them), or, if the cluster has run, set `formed: \
                 true` together with its `clusterId`",
                controllers.len()
            );
            self.add_finding(&["quorum"], message);
        }
        QuorumVoters::Dynamic(voters)
    }

    fn templates(&mut self, host: Option<Template>) -> Option<Templates> {
        let settings = self.settings;
        let storage = &settings.storage;
        let bind_host = self.parse(&["bindHost"], &settings.bind_host);
        let run_folder = self.path_template(&["runFolder"], &settings.run_folder);
        let scram_users_folder =
            settings.scram_users_folder.as_ref().and_then(|text| self.path_template(&["scramUsersFolder"], text));
        let path = ["storage", "metadataLogDir"];
        let metadata_log_dir = storage.metadata_log_dir.as_ref().and_then(|text| self.path_template(&path, text));
        if storage.log_dirs.is_empty() {
            self.add_finding(&["storage", "logDirs"], "no log directory is set, expected at least one");
        }
        let mut log_dirs = Vec::new();
        for (index, text) in storage.log_dirs.iter().enumerate() {
            let index = index.to_string();
            let path = ["storage", "logDirs", &index];
            if storage.log_dirs.iter().filter(|other| *other == text).count() > 1 {
                self.add_finding(&path, format!("log directory {text} is listed twice"));
            }
            log_dirs.extend(self.path_template(&path, text));
        }
        Some(Templates {
            host: host?,
            bind_host: bind_host?,
            log_dirs,
            metadata_log_dir,
            run_folder: run_folder?,
            scram_users_folder,
        })
    }

    /// A path in Kafka's configuration. It must be absolute, and must not contain a comma, which separates the
    /// entries of `log.dirs`, or a colon, which ends a reference to a file config provider.
    fn path_template(&mut self, path: &[&str], text: &str) -> Option<Template> {
        let mut outside_braces = text.split('{').flat_map(|part| part.rsplit('}').next());
        let has_separator = outside_braces.any(|part| part.contains([',', ':']) || part.contains(char::is_control));
        if !text.starts_with('/') || text.trim() != text || has_separator {
            self.add_finding(
                path,
                format!("invalid path {text:?}, expected an absolute path without ',', ':' or line breaks"),
            );
            return None;
        }
        self.parse(path, text)
    }

    fn check_names(&mut self) {
        let settings = self.settings;
        let named = [
            ("name", Some(&settings.name)),
            ("namespace", settings.namespace.as_ref()),
            ("service", settings.service.as_ref()),
            ("bootstrapService", settings.bootstrap_service.as_ref()),
            ("clusterDomain", Some(&settings.cluster_domain)),
        ];
        for (key, name) in named {
            if let Some(name) = name.filter(|name| !is_dns_name(name)) {
                let message = format!("{name:?} is not a DNS name, expected lower-case letters, digits, '-' and '.'");
                self.add_finding(&[key], message);
            }
        }
        for (index, pod) in settings.storage.format_empty_disk_of.iter().enumerate() {
            self.parse::<AcceptedLoss>(&["storage", "formatEmptyDiskOf", &index.to_string()], pod);
        }
        for (index, principal) in settings.super_users.iter().enumerate() {
            // StandardAuthorizer splits super.users at ';', because a distinguished name contains commas.
            if !principal.contains(':') || principal.contains(';') {
                let message =
                    format!("invalid principal {principal:?}, expected <type>:<name> without ';', as in User:CN=admin");
                self.add_finding(&["superUsers", &index.to_string()], message);
            }
        }
    }

    fn certificates(&mut self) -> BTreeMap<String, CertificateConfig> {
        let settings = self.settings;
        for (index, listener) in settings.listeners.iter().enumerate() {
            let name = &listener.certificate;
            if name != "node" && !settings.certificates.contains_key(name) {
                let message = format!("no certificate is called {name:?}, expected a name from `certificates`");
                self.add_finding(&["listeners", &index.to_string(), "certificate"], message);
            }
        }
        let mut all = settings.certificates.clone();
        all.entry("node".to_owned()).or_default();
        let validated = all.into_iter().filter_map(|(name, one)| {
            let certificate = CertificateConfig::new(&name, &one, &settings.name);
            self.entry("certificates", &name, certificate).map(|certificate| (name, certificate))
        });
        validated.collect()
    }

    fn clients(
        &mut self,
        listeners: &[Listener],
        certificates: &BTreeMap<String, CertificateConfig>,
    ) -> Option<ClientPolicy> {
        let policy =
            ClientPolicy::new(self.settings.clients.as_ref()?, listeners, certificates, &self.settings.super_users);
        policy.map_err(|findings| self.add_client_findings(findings)).ok()?
    }

    fn rights(&mut self) -> Option<ClientRights> {
        ClientRights::new(self.settings.clients.as_ref()?).map_err(|findings| self.add_client_findings(findings)).ok()
    }

    fn add_client_findings(&mut self, findings: Vec<ClientFinding>) {
        for (keys, message) in findings {
            let path: Vec<&str> = ["clients"].into_iter().chain(keys.iter().map(String::as_str)).collect();
            self.add_finding(&path, message);
        }
    }

    fn check_agent(&mut self) {
        let Some(sasl) = &self.settings.agent.sasl else { return };
        if sasl.mechanism.login_mechanism().is_none() {
            let want = "expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
            let message = format!("the agent cannot log in with {}, {want}", sasl.mechanism);
            self.add_finding(&["agent", "sasl", "mechanism"], message);
        }
        let principal = format!("User:{}", sasl.username);
        if sasl.username.is_empty() {
            self.add_finding(&["agent", "sasl", "username"], "the agent's SASL credentials have no user name");
        } else if self.settings.authorizer == Authorizer::Standard && !self.settings.super_users.contains(&principal) {
            // Kafka omits topics without DESCRIBE, without an error. A broker would seem to have no replicas.
            let message =
                format!("superUsers does not have {principal:?}: add it, because the agent must see every topic");
            self.add_finding(&["agent", "sasl", "username"], message);
        }
    }

    fn check_scram_users(&mut self, metadata: Option<MetadataVersion>) {
        let mut users = BTreeSet::new();
        for (index, user) in self.settings.scram_users.iter().enumerate() {
            let index = index.to_string();
            let mut add = |key, message: String| self.add_finding(&["scramUsers", &index, key], message);
            if !user.mechanism.is_scram() {
                add("mechanism", format!("{} is not SCRAM, expected SCRAM-SHA-256 or SCRAM-SHA-512", user.mechanism));
            }
            // ScramMechanism.minIterations and maxIterations.
            if !(4096..=16384).contains(&user.iterations) {
                add("iterations", format!("iterations is {}, expected 4096 to 16384", user.iterations));
            }
            if user.name.is_empty() {
                add("name", "the user has no name".to_owned());
            }
            if !users.insert((&user.name, user.mechanism.to_string())) {
                add("name", format!("user {:?} is listed twice with {}", user.name, user.mechanism));
            }
        }
        let has_users = !self.settings.scram_users.is_empty();
        if let Some(version) = metadata.filter(|version| has_users && !version.supports_scram()) {
            let message = format!("metadata version {version} does not support SCRAM users: use 3.5 or newer");
            self.add_finding(&["scramUsers"], message);
        }
    }

    fn check_properties(&mut self) {
        for (name, properties) in self.settings.properties.by_name() {
            for key in properties.keys() {
                if let Some(message) = property_keys::key_rejection(key) {
                    self.add_finding(&["properties", name, key], message);
                }
            }
        }
    }
}
