//! Observes a CA rotation: the CA's Secret, what the signer has published, the nodes, and the clients.
//!
//! This file does I/O.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::base::{Reason, ReportedError, error_chain};
use crate::certificates::AnchorFingerprints;
use crate::cluster::{CertificateConfig, Cluster, ConfiguredSource, ReloadSetting};
use crate::health::{AnchorSnapshot, CertificateSnapshot, Snapshot};
use crate::kubernetes::TRUST_CONFIG_MAP;
use crate::on_call::AgentResponse;
use crate::operations::access;
use crate::operations::access::RotationHold;
use crate::operations::rotation::secrets::{CaSecrets, StoredRotation};
use crate::operations::rotation::signer_order::CaGenerations;
use crate::operations::rotation::stage::{NodeStore, RotationObservation};
use crate::pki;
use crate::pki::{Certificate, Fingerprint};
use crate::program::{CommandError, Exit};
use crate::reload::LeafStatus;
use crate::session::{ClusterSession, SettingsConfigMap, StepError};
use crate::state::{CaSecret, IssuingCa, ca_revision_key};
use crate::workloads::ClusterPod;

pub(crate) struct RotationObserver<'a> {
    session: &'a ClusterSession,
    pub secrets: CaSecrets<'a>,
    /// As they were when the command began.
    pub settings: Cluster,
    orders_port: u16,
    quiet_period: Duration,
    /// By pod and certificate: the first leaf that was observed after a change of the CA that has kept the key.
    first_leaves: RefCell<BTreeMap<(String, String), Fingerprint>>,
}

pub(crate) struct ObservedRotation {
    pub observation: RotationObservation,
    pub secret: CaSecret,
    pub issuer: IssuingCa,
    /// Why the signer does not follow the user's Secret.
    pub input_error: Option<ReportedError>,
    /// As the signer has published it.
    pub revision: Option<String>,
    pub pods: Vec<ClusterPod>,
    /// The pods in which a connection outlasts the removal of its CA.
    pub keep_connections: Vec<String>,
}

impl<'a> RotationObserver<'a> {
    /// Refuses a cluster whose certificates are not from the signer.
    pub(crate) async fn new(
        session: &'a ClusterSession,
        orders_port: u16,
        quiet_period: Duration,
    ) -> Result<Self, CommandError> {
        let settings = read_settings(session, &session.pods).await?;
        if !used_certificates(&settings).any(CertificateConfig::is_from_signer) {
            return Err(other_source_refusal(&settings, &session.flags));
        }
        let secrets = CaSecrets::new(session, &settings).await?;
        Ok(Self { session, secrets, settings, orders_port, quiet_period, first_leaves: RefCell::default() })
    }

    /// The Secret is read first. What nodes and clients report afterwards is then at least as new.
    pub(crate) async fn observe(&self) -> Result<ObservedRotation, StepError> {
        let session = self.session;
        let StoredRotation { secret, issuer, input_error } = self.secrets.read().await?;
        let cas =
            CaGenerations::of(&self.secrets.owner, &secret, &issuer).ok_or_else(|| untrusted_ca_refusal(&secret))?;
        let mut data = session.config_map(TRUST_CONFIG_MAP).await?.data;
        let revision = data.remove(&ca_revision_key(&session.cluster));
        let published = data.remove(&format!("{}.crt", session.cluster));
        // Anchors that cannot be read count as not published.
        let published = pki::parse_pem(published.unwrap_or_default().as_bytes()).unwrap_or_default();
        let pods = session.list_pods().await?;
        let settings = read_settings(session, &pods).await.map_err(|error| match error.exit() {
            Exit::Retryable => StepError::NotYet(error.message()),
            Exit::ActionRequired | Exit::NotHealthy | Exit::Undetermined | Exit::Usage => StepError::Failed(error),
        })?;
        let statuses = session.fetch_statuses(&pods).await;
        let (mut stores, unknown_nodes) = observe_nodes(&settings, &pods, &statuses, &cas);
        if cas.old.iter().any(|old| old.is_same_ca(&cas.signing)) {
            stores.iter_mut().for_each(|store| self.require_renewal(store));
        }

        // Only the engine ends connections.
        let keeping = statuses.iter().filter(|(_, status)| status.as_ref().is_ok_and(|one| !has_engine(one)));
        let keep_connections = keeping.map(|(agent, _)| agent.name.clone()).collect();
        let policy = settings.clients.as_ref();
        let mut clients = access::observe_clients(session, &pods, self.orders_port, policy, self.quiet_period).await?;
        clients.seen.note_anonymous_nodes(|name| settings.listener(name).is_some_and(|one| !one.is_for_clients()));
        let listeners = settings
            .listeners
            .iter()
            .filter(|one| settings.certificate(one).is_some_and(CertificateConfig::is_from_signer));
        let observation = RotationObservation {
            signing: cas.signing.fingerprint(),
            next: cas.next.as_ref().map(Certificate::fingerprint),
            old: fingerprints(&cas.old),
            for_clients: fingerprints(cas.all.iter().chain(&issuer.roots)),
            is_published: !cas.has_pending_step && fingerprints(&published) == fingerprints(&cas.all),
            stores,
            unknown_nodes,
            listeners: listeners.map(|listener| listener.name.clone()).collect(),
            clients,
        };
        Ok(ObservedRotation { observation, secret, issuer, input_error, revision, pods, keep_connections })
    }

    /// Below a new root with the same key, no status shows which chain a node sends. Only a renewal makes that certain.
    fn require_renewal(&self, store: &mut NodeStore) {
        let Some(leaf) = store.leaf else { return };
        let place = (store.pod.clone(), store.certificate.clone());
        if *self.first_leaves.borrow_mut().entry(place).or_insert(leaf) == leaf {
            store.leaf_anchor = None;
        }
    }
}

fn observe_nodes(
    settings: &Cluster,
    pods: &[ClusterPod],
    statuses: &[AgentResponse],
    cas: &CaGenerations,
) -> (Vec<NodeStore>, Vec<RotationHold>) {
    let existing: BTreeSet<&str> = pods.iter().map(ClusterPod::name).collect();
    let wanted = settings.pools.iter().flat_map(|pool| pool.pods()).map(|pod| pod.to_string());
    let missing = wanted.filter(|pod| !existing.contains(pod.as_str()));
    let mut unknown: Vec<_> = missing.map(|pod| RotationHold::new(pod, "the pod does not exist")).collect();
    let mut stores = Vec::new();
    for (pod, (_, response)) in pods.iter().zip(statuses) {
        match (response, pod.not_ready_reason()) {
            (Ok(snapshot), _) if snapshot.certificates.is_empty() && settings.agent_certificate().is_some() => {
                unknown.push(RotationHold::new(pod.name(), "its agent reports no certificate"));
            }
            (Ok(snapshot), Some(cause)) if snapshot.channels.iter().all(|one| one.status == LeafStatus::Unknown) => {
                unknown.push(RotationHold::new(pod.name(), format!("Kafka accepts no connections: {cause}")));
            }
            (Ok(snapshot), _) => {
                for certificate in &snapshot.certificates {
                    match node_store(pod.name(), snapshot, certificate, settings, cas) {
                        Some(store) => stores.push(store),
                        None => unknown.extend(earlier_settings_hold(pod.name(), certificate, settings, cas)),
                    }
                }
            }
            (Err(error), _) => unknown.push(RotationHold::new(pod.name(), error_chain(error))),
        }
    }
    (stores, unknown)
}

fn has_engine(snapshot: &Snapshot) -> bool {
    snapshot.agent.reload == Some(ReloadSetting::Engine)
}

async fn read_settings(session: &ClusterSession, pods: &[ClusterPod]) -> Result<Cluster, CommandError> {
    let pod = pods.first().ok_or_else(|| {
        CommandError::new(Exit::Retryable, Reason::PodsMissing, format!("cluster {} has no pod", session.cluster))
    })?;
    if pod.metadata.annotations.is_attached() {
        let message =
            "kraftlet runs in attach mode, and does not manage the CA; rotate it with the tool that writes the stores";
        return Err(CommandError::new(Exit::ActionRequired, Reason::CaNotManaged, message));
    }
    Ok(SettingsConfigMap::read(session, pod).await?.cluster)
}

/// `None` for a certificate of another CA.
fn node_store(
    pod: &str,
    snapshot: &Snapshot,
    certificate: &CertificateSnapshot,
    settings: &Cluster,
    cas: &CaGenerations,
) -> Option<NodeStore> {
    let config = settings.certificates.get(certificate.name.as_str()).filter(|config| config.is_from_signer())?;
    let trust = &certificate.trust;
    let named = fingerprints(&cas.all);
    // The files in `trust` add anchors that stay.
    let is_former = |anchor: &&AnchorSnapshot| {
        let is_from_source = config.trust_anchor_files.is_empty()
            || cas.retired.contains(&anchor.fingerprint)
            || cas.is_sibling(anchor.subject.as_str());
        is_from_source && !named.contains(&anchor.fingerprint)
    };
    let fetches_on_order = matches!(config.source, ConfiguredSource::Signer(_));
    let mut state = trust.stage.to_string();
    if !fetches_on_order {
        state += "; the kubelet renews it on its own schedule, or for a new pod";
    }
    if snapshot.agent.reload == Some(ReloadSetting::AdminApi) {
        state += "; with reload: adminApi, it needs kubectl kraftlet restart";
    }

    let signing = cas.signing.fingerprint();
    let mut leaf_anchor = certificate.installed.as_ref().and_then(|leaf| leaf.anchor);
    let mut needed = trust.needed_anchors.as_ref().map(|needed| AnchorFingerprints::from_iter(needed.iter().copied()));
    // A leaf of the signing CA also verifies under a trusted root, but does not need it.
    if let Some(needed) = needed.as_mut().filter(|needed| needed.contains(&signing)) {
        leaf_anchor = leaf_anchor.map(|anchor| if needed.contains(&anchor) { signing } else { anchor });
        needed.retain(|anchor| *anchor == signing);
    }

    Some(NodeStore {
        pod: pod.to_owned(),
        certificate: config.name.clone(),
        fetches_on_order,
        refreshes_trust: has_engine(snapshot),
        installed: trust.anchors.iter().map(|anchor| anchor.fingerprint).collect(),
        loaded: trust.loaded_anchors.iter().copied().collect(),
        former: trust.anchors.iter().filter(is_former).map(|anchor| anchor.fingerprint).collect(),
        retains_former: trust.stage == Reason::OldCaRetained,
        leaf: certificate.installed.as_ref().map(|leaf| leaf.fingerprint),
        leaf_anchor,
        needed,
        state,
    })
}

/// For a certificate that the present settings do not take from the signer. The running agent may still do so.
fn earlier_settings_hold(
    pod: &str,
    certificate: &CertificateSnapshot,
    settings: &Cluster,
    cas: &CaGenerations,
) -> Option<RotationHold> {
    let name = certificate.name.as_str();
    let anchor = certificate.installed.as_ref().and_then(|leaf| leaf.anchor);
    let is_of_this_ca = cas.all.iter().any(|ca| Some(ca.fingerprint()) == anchor);
    let cause = format!("it runs with outdated settings for certificate {name}; restart it");
    (is_of_this_ca || !settings.certificates.contains_key(name)).then(|| RotationHold::new(pod, cause))
}

fn used_certificates(settings: &Cluster) -> impl Iterator<Item = &CertificateConfig> {
    settings.listeners.iter().filter_map(|listener| settings.certificate(listener))
}

fn fingerprints<'a>(certificates: impl IntoIterator<Item = &'a Certificate>) -> AnchorFingerprints {
    certificates.into_iter().map(Certificate::fingerprint).collect()
}

fn untrusted_ca_refusal(secret: &CaSecret) -> StepError {
    let name = secret.input_name().unwrap_or(&secret.metadata.name);
    let message = format!(
        "ca.crt of Secret {name} contains neither the Secret's CA nor a CA above it in the chain; add one of them to \
         ca.crt"
    );
    StepError::Failed(CommandError::new(Exit::ActionRequired, Reason::CaSecretIncomplete, message))
}

fn other_source_refusal(settings: &Cluster, flags: &str) -> CommandError {
    let message =
        format!("cluster {} has no certificate from the signer, so kraftlet does not own its CA", settings.name);
    let steps: BTreeSet<String> = used_certificates(settings).map(|one| steps_by_hand(one, flags)).collect();
    CommandError::new(Exit::ActionRequired, Reason::CaNotManaged, message).with_notes(steps.into_iter().collect())
}

fn steps_by_hand(certificate: &CertificateConfig, flags: &str) -> String {
    let name = &certificate.name;
    let (anchors, issuer) = match &certificate.source {
        ConfiguredSource::Secret(secret) => {
            (format!("ca.crt of Secret {secret}"), "put a certificate from that CA there".to_owned())
        }
        ConfiguredSource::Mounted(folder) => {
            (format!("{folder}/ca.crt"), "put a certificate from that CA there".to_owned())
        }
        ConfiguredSource::CertManager(issuer) => {
            (format!("certificates.{name}.trust"), format!("change the CA of {} {}", issuer.kind, issuer.name))
        }
        ConfiguredSource::LocalCa(folder) => (format!("certificates.{name}.trust"), format!("put it into {folder}")),
        ConfiguredSource::Signer(signer) | ConfiguredSource::PodCertificate(signer) => {
            ("the ClusterTrustBundle".to_owned(), format!("configure {signer} to issue certificates with it"))
        }
    };
    let is_setting = matches!(certificate.source, ConfiguredSource::CertManager(_) | ConfiguredSource::LocalCa(_));
    let accept = if is_setting { " A new file there needs kraftlet.dev/accept: SuperUsersFromOtherCa." } else { "" };
    format!(
        "For certificate {name}:\n  1. Put both CAs into {anchors}, and into the truststore of each \
         client.{accept}\n  2. For the new CA, {issuer}. Run kubectl kraftlet renew --all{flags}, and renew the \
         clients.\n  3. Remove the old CA from {anchors}. Run kubectl kraftlet forget-old-trust --certificate \
         {name}{flags}."
    )
}
