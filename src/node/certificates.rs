//! The certificate part of `init`: fetches certificates, checks them, and plans the steps that install them.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::SystemTime;

use crate::base::disk::DiskStep;
use crate::base::{Finding, HasReason};
use crate::certificates::{
    BundleSource, CaLocation, CertManagerClient, CertificateBundle, CertificateRequirements, InstalledStores,
    LeafAudience, LeafSpec, ListenerTls, LocalCa, MountedFolder, PrincipalAuthorization, RenewalSchedule, SignerClient,
    SourceError,
};
use crate::cluster::{
    AUTHORIZER_KEY, BUILDER_KEY, CertificateConfig, ClientAuth, ConfiguredSource, Listener, PropertyLine, RULES_KEY,
    STANDARD_AUTHORIZER, SecurityProtocol, mounted_folder,
};
use crate::node::inputs::NodeInputs;
use crate::node::store_files::{StoreFiles, stores_folder};
use crate::pki::{Certificate as PkiCertificate, Host, TlsClient};
use crate::program::{CommandError, Exit};
use crate::{certificates, cluster, pki};

/// Fetches one certificate from its source, checks it against the settings, and plans its installation.
pub struct CertificateProvisioner {
    pub name: String,
    pub stores: StoreFiles,
    pub source: Box<dyn BundleSource>,
    pub schedule: RenewalSchedule,
    request: LeafSpec,
    requirements: CertificateRequirements,
}

/// A certificate that has passed all checks.
#[derive(Debug)]
pub struct CheckedCertificate {
    pub name: String,
    pub bundle: CertificateBundle,
    /// The CAs in the files of `trust`.
    pub named_anchors: Vec<PkiCertificate>,
    pub steps: Vec<DiskStep>,
    pub warnings: Vec<String>,
    pub is_kept: bool,
}

pub fn certificate_source(
    inputs: &NodeInputs,
    certificate: &CertificateConfig,
) -> Result<Box<dyn BundleSource>, CommandError> {
    let name = &certificate.name;
    let (mounted, stores) = (mounted_folder(name), stores_folder(inputs, name));
    let render = |template| inputs.cluster.render(template, &inputs.node).map(PathBuf::from);
    Ok(match &certificate.source {
        ConfiguredSource::Mounted(template) => Box::new(MountedFolder::new(render(template)?)),
        ConfiguredSource::Secret(_) => Box::new(MountedFolder::new(mounted)),
        ConfiguredSource::LocalCa(template) => Box::new(LocalCa::new(render(template)?)),
        ConfiguredSource::Signer(address) => {
            let mut signer = SignerClient::in_pod(address, name, &stores);
            signer.needs_existing_ca = inputs.needs_existing_ca;
            signer.ca_revisions.clone_from(&inputs.ca_revisions);
            Box::new(signer)
        }
        ConfiguredSource::PodCertificate(_) => Box::new(MountedFolder::pod_certificate(mounted)),
        ConfiguredSource::CertManager(issuer) => {
            Box::new(CertManagerClient::in_pod(issuer, &inputs.node.pod.to_string(), name, &stores))
        }
    })
}

/// When this node's leaves are due. Every node sorts the nodes in the same order, so each gets its own slot.
pub fn renewal_schedule(inputs: &NodeInputs, certificate: &CertificateConfig) -> RenewalSchedule {
    let NodeInputs { cluster, node, .. } = inputs;
    let mut nodes = cluster.nodes(None);
    nodes.sort_by_key(|one| (!one.pool.roles.is_controller(), one.node_id));
    let rank = nodes.iter().position(|one| one.node_id == node.node_id).unwrap_or(nodes.len());
    let (cluster_id, pod) = (inputs.cluster_id.to_string(), node.pod.to_string());
    RenewalSchedule::new(certificate.renew_point, &cluster_id, &pod, rank, nodes.len())
}

impl CertificateProvisioner {
    /// Prepares everything that follows from the settings. It does not contact the source.
    pub fn new(inputs: &NodeInputs, certificate: &CertificateConfig) -> Result<Self, CommandError> {
        let source = certificate_source(inputs, certificate)?;
        let invalid = CommandError::invalid_input;
        let mut request = LeafSpec::for_node(&inputs.cluster, &inputs.node, certificate).map_err(invalid)?;
        for file in &certificate.trust_anchor_files {
            let pem = cluster::read_file(file).map_err(invalid)?;
            request = request.with_further_anchors(&pem).map_err(invalid)?;
        }
        Ok(Self {
            name: certificate.name.clone(),
            stores: StoreFiles::new(inputs, certificate),
            source,
            request,
            requirements: requirements(inputs, certificate)?,
            schedule: renewal_schedule(inputs, certificate),
        })
    }

    /// Fetches from the source. Nothing is checked or written.
    pub fn fetch(&self, now: SystemTime) -> Result<CertificateBundle, SourceError> {
        self.source.fetch(&self.request, now)
    }

    /// The present trust anchors of the source; `None` if it gives them only with a new leaf.
    pub fn fetch_trust_anchors(&self, now: SystemTime) -> Result<Option<Vec<PkiCertificate>>, SourceError> {
        match self.source.current_anchors(&self.request)? {
            None if !self.source.issues_new_leaves() => Ok(Some(self.fetch(now)?.anchors().to_vec())),
            trusted => Ok(trusted),
        }
    }

    pub fn preflight(&self, bundle: &CertificateBundle, now: SystemTime) -> Vec<Finding> {
        certificates::preflight(bundle, &self.requirements, now)
    }

    /// Returns whether the preflight checks required that host.
    pub(crate) fn remove_required_host(&mut self, host: &Host) -> bool {
        let was_required = self.requirements.hosts.contains(host);
        self.requirements.hosts.retain(|other| other != host);
        was_required
    }

    /// Fetches the certificate or keeps the installed one, and checks it. All refusals are returned at once.
    pub fn fetch_and_check(&self) -> Result<CheckedCertificate, CommandError> {
        let name = &self.name;
        let installed = self.stores.installed();
        let mut warnings = Vec::new();
        let (bundle, is_kept) = match self.choose_bundle(&installed, SystemTime::now()) {
            // The sidecar tries again. Kafka need not wait for a source that is down.
            Err(error) if error.exit() == Exit::Retryable => {
                let cause = error.message();
                warnings.push(format!(
                    "certificate {name}: the installed certificate is kept, because the source failed: {cause}"
                ));
                // Even if it is due for renewal.
                let bundle = certificates::read_installed(&installed, &self.stores.format);
                (bundle.filter(|bundle| self.is_usable(bundle, SystemTime::now())).ok_or(error)?, true)
            }
            chosen => chosen?,
        };
        // Take the time again: fetching may be slow, and a new leaf is not valid before it was issued.
        let mut refusals = Vec::new();
        for finding in self.preflight(&bundle, SystemTime::now()) {
            let message = format!("certificate {name}: {finding}");
            if finding.is_refusal() {
                refusals.push((message, finding.reason));
            } else {
                warnings.push(message);
            }
        }
        CommandError::from_messages(Exit::ActionRequired, refusals).map_or(Ok(()), Err)?;
        let steps = self.stores.install_steps(&bundle, &installed).map_err(CommandError::invalid_input)?;
        let named_anchors = self.request.further_anchors.clone();
        Ok(CheckedCertificate { name: name.clone(), bundle, named_anchors, steps, warnings, is_kept })
    }

    /// The installed leaf, if `init` would keep it. A source that issues leaves is not contacted, so this assumes that
    /// its CA has not changed.
    pub fn kept_leaf(&self, now: SystemTime) -> Option<PkiCertificate> {
        let Self { source, request, requirements, schedule, .. } = self;
        let kind = &self.stores.format;
        let installed = self.stores.installed();
        let current = certificates::read_installed(&installed, kind)?;
        let chosen = if source.issues_new_leaves() {
            let keystore = installed.keystore.as_ref()?.bytes();
            certificates::reusable_bundle(keystore, kind, current.anchors(), request, requirements, schedule, now)?
        } else {
            self.choose_bundle(&installed, now).ok()?.0
        };
        (chosen.leaf() == current.leaf()).then(|| current.leaf().clone())
    }

    fn is_usable(&self, bundle: &CertificateBundle, now: SystemTime) -> bool {
        self.preflight(bundle, now).iter().all(|one| !one.is_refusal())
    }

    /// Returns the installed leaf while it is usable, otherwise a fetched one; and whether the installed one was kept.
    ///
    /// A source that issues a new leaf on each fetch is not used while the installed leaf is usable: a restarted
    /// container keeps its certificate, and running `init` twice has the same result as running it once. During a
    /// CA rotation, `init` only adds trust anchors, and a leaf of the new CA does not replace a working one: only
    /// the sidecar observes which CAs the peers trust. An outdated leaf does not replace a working one either.
    fn choose_bundle(
        &self,
        installed: &InstalledStores,
        now: SystemTime,
    ) -> Result<(CertificateBundle, bool), CommandError> {
        let Self { source, request, requirements, schedule, .. } = self;
        let kind = &self.stores.format;
        let current = certificates::read_installed(installed, kind);
        let anchors = current.iter().flat_map(CertificateBundle::anchors);
        let installed_anchors: Vec<_> = anchors.filter(|anchor| now <= anchor.not_after()).cloned().collect();
        let trusted = source.current_anchors(request)?;
        if let (Some(anchors), Some(keystore)) = (trusted, &installed.keystore) {
            let anchors = [anchors, installed_anchors.clone()].concat();
            let kept =
                certificates::reusable_bundle(keystore.bytes(), kind, &anchors, request, requirements, schedule, now);
            if let Some(bundle) = kept {
                return Ok((bundle, true));
            }
        }
        let fetched = self.fetch(now)?;
        let with_all_anchors = |bundle: &CertificateBundle| {
            bundle.with_anchors(fetched.anchors().iter().chain(&installed_anchors).cloned())
        };
        let is_kept = |current: &CertificateBundle| {
            let [new, old] = [&fetched, current].map(|bundle| bundle.leaf().validity());
            (is_from_new_ca(&fetched, &installed_anchors) || schedule.is_outdated(new, old, now))
                && self.is_usable(current, now)
        };
        match current.as_ref().map(with_all_anchors) {
            Some(current) if is_kept(&current) => Ok((current, true)),
            Some(_) | None => Ok((with_all_anchors(&fetched), false)),
        }
    }
}

/// Whether a peer that trusts only `known` would reject the fetched leaf.
fn is_from_new_ca(fetched: &CertificateBundle, known: &[PkiCertificate]) -> bool {
    let at = fetched.leaf().not_before();
    let issuers = |anchors| certificates::verifying_anchors(fetched.leaf(), fetched.intermediates(), anchors, at);
    issuers(known).is_empty() && !issuers(fetched.anchors()).is_empty()
}

/// The TLS client for the agent's own connections.
pub fn tls_client(bundle: &CertificateBundle) -> Result<TlsClient, CommandError> {
    pki::tls_client(bundle.key(), bundle.chain(), bundle.anchors())
        .map_err(|error| CommandError::from_error(Exit::ActionRequired, error.reason(), &error))
}

fn requirements(inputs: &NodeInputs, certificate: &CertificateConfig) -> Result<CertificateRequirements, CommandError> {
    let NodeInputs { cluster, node, server_properties, .. } = inputs;
    let listeners = cluster.listeners.iter().filter(|one| one.certificate.as_ref() == Some(&certificate.name));
    let peer_listeners: Vec<&Listener> = listeners.clone().filter(|listener| listener.is_between_nodes()).collect();
    let audience = if peer_listeners.is_empty() {
        LeafAudience::Clients
    } else if peer_listeners.iter().all(|listener| listener.client_auth == ClientAuth::None) {
        LeafAudience::PeersWithoutClientAuth
    } else {
        LeafAudience::Peers
    };
    // A broker has no controller listener, but its raft client uses the properties of that listener.
    let is_used = |listener: &&Listener| {
        listener.is_for_controllers() || cluster.listeners_of(node).any(|own| own.name == listener.name)
    };
    let tls_of = |listener: &Listener| {
        ListenerTls::new(listener, |key| cluster::listener_value(&server_properties.lines, listener, key))
    };
    Ok(CertificateRequirements {
        hosts: cluster::advertised_names(cluster, node, certificate)?,
        audience,
        listeners: listeners.filter(is_used).map(tls_of).collect(),
        authorization: authorization(inputs, &peer_listeners),
        ca_location: CaLocation::of(certificate),
    })
}

/// How Kafka authorizes a peer that presents the certificate on one of these listeners.
fn authorization(inputs: &NodeInputs, peer_listeners: &[&Listener]) -> PrincipalAuthorization {
    // With SASL, Kafka takes the principal from the login and not from the leaf (DefaultKafkaPrincipalBuilder).
    let tls_only = || peer_listeners.iter().filter(|listener| listener.security_protocol == SecurityProtocol::Ssl);
    let NodeInputs { cluster, server_properties, .. } = inputs;
    // The authorizer of a plug-in may have other rules than `super.users`.
    let is_standard = |line: &PropertyLine| line.key == AUTHORIZER_KEY && line.value == STANDARD_AUTHORIZER;
    if !server_properties.lines.iter().any(is_standard) || tls_only().next().is_none() {
        return PrincipalAuthorization::NotChecked;
    }
    let key_of_user = |listener: &Listener, key: &str| {
        let is_general = server_properties.lines.iter().any(|line| line.key == key);
        if is_general { key.to_owned() } else { listener.property_key(key) }
    };
    if let Some(listener) = tls_only().find(|listener| cluster::has_own_builder(&server_properties.lines, listener)) {
        return PrincipalAuthorization::MappedBy(key_of_user(listener, BUILDER_KEY));
    }
    let mut super_users: BTreeSet<String> = cluster::super_users(cluster).into_iter().collect();
    let Some(mapped) = tls_only().find(|listener| cluster::has_rules(&server_properties.lines, listener)) else {
        return PrincipalAuthorization::SuperUsers(super_users);
    };
    super_users.retain(|name| cluster::is_node_subject(cluster, mapped, name.trim_start_matches("User:")));
    PrincipalAuthorization::MappedExcept(key_of_user(mapped, RULES_KEY), super_users)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::base::disk;
    use crate::certificates::StoreFormat;
    use crate::pki::{KeyAlgorithm, RenewPoint, testing};

    /// The source is the folder `home`, and the stores are in `home/node`.
    fn provisioner(home: &Path) -> CertificateProvisioner {
        CertificateProvisioner {
            name: "node".to_owned(),
            stores: StoreFiles { folder: home.join("node"), format: StoreFormat::Pem },
            source: Box::new(MountedFolder::new(home)),
            schedule: RenewalSchedule::new(RenewPoint::from_percent(66).unwrap(), "c", "kafka-0", 0, 3),
            request: LeafSpec::new("node", ["a".parse().unwrap()], KeyAlgorithm::default(), testing::days(90)).unwrap(),
            requirements: CertificateRequirements {
                hosts: Vec::new(),
                audience: LeafAudience::Peers,
                listeners: Vec::new(),
                authorization: PrincipalAuthorization::NotChecked,
                ca_location: CaLocation::Files,
            },
        }
    }

    #[test]
    fn link_in_place_of_a_store_is_not_followed() {
        let home = tempfile::tempdir().unwrap();
        let provisioner = provisioner(home.path());
        let folder = DiskStep::CreateDir { path: provisioner.stores.folder.clone(), mode: 0o750 };
        let token = DiskStep::replace(home.path().join("token"), "of the agent", 0o600);
        disk::apply([&folder, &token]).unwrap();
        for name in ["keystore.pem", "last-good-keystore.pem"] {
            std::os::unix::fs::symlink("../token", provisioner.stores.folder.join(name)).unwrap();
        }
        // `crate::certificates::install::copy_step` copies their bytes into files that Kafka can read.
        for found in [provisioner.stores.installed(), provisioner.stores.last_good()] {
            assert_eq!(found, InstalledStores::default());
        }
    }

    #[test]
    fn installed_leaf_is_kept_if_the_source_fails() {
        let home = tempfile::tempdir().unwrap();
        let now = SystemTime::now();
        let valid_now = |mut params: rcgen::CertificateParams| {
            (params.not_before, params.not_after) = ((now - testing::days(1)).into(), (now + testing::days(89)).into());
            params
        };
        let ca = valid_now(testing::ca_params("ca"));
        let ca = testing::TestCertificate::self_signed(ca, &rcgen::PKCS_ECDSA_P256_SHA256);
        let leaf = ca.sign(valid_now(testing::leaf_params("node", &["a"])));
        let provisioner = provisioner(home.path());
        let failure = provisioner.fetch_and_check().unwrap_err();
        assert_eq!((failure.exit(), failure.reason().name()), (Exit::Retryable, "FileMissing"));
        let anchors = [ca.certificate.clone()];
        let bundle = CertificateBundle::new(leaf.private_key(), leaf.certificate, Vec::new(), anchors);
        disk::apply(&provisioner.stores.install_steps(&bundle, &InstalledStores::default()).unwrap()).unwrap();
        let checked = provisioner.fetch_and_check().unwrap();
        assert!(checked.is_kept && checked.bundle.leaf() == bundle.leaf());
        assert!(checked.warnings.iter().any(|one| one.contains("tls.crt is missing")), "{:?}", checked.warnings);
    }

    #[test]
    fn source_decides_whether_a_retry_may_help() {
        let home = tempfile::tempdir().unwrap();
        let provisioner = provisioner(home.path());
        let check = |want| {
            let failure = provisioner.fetch_and_check().unwrap_err();
            assert_eq!((failure.exit(), failure.reason().name()), want);
        };
        check((Exit::Retryable, "FileMissing"));
        disk::apply([&DiskStep::replace(home.path().join("tls.crt"), "no certificate", 0o600)]).unwrap();
        check((Exit::ActionRequired, "CertificateMissing"));
    }

    #[test]
    fn outdated_leaf_of_the_source_is_not_installed() {
        let home = tempfile::tempdir().unwrap();
        let ca = testing::root("ca");
        // A leaf that was issued this number of days ago, for 90 days.
        let issue = |age: u64| {
            let not_before = testing::now() - testing::days(age);
            let mut params = testing::leaf_params("node", &["a"]);
            (params.not_before, params.not_after) = (not_before.into(), (not_before + testing::days(90)).into());
            ca.sign(params)
        };
        let provisioner = provisioner(home.path());
        let installed = issue(10);
        let anchors = [ca.certificate.clone()];
        let bundle = CertificateBundle::new(installed.private_key(), installed.certificate, Vec::new(), anchors);
        disk::apply(&provisioner.stores.install_steps(&bundle, &InstalledStores::default()).unwrap()).unwrap();
        for (age, want) in [(5, false), (20, false), (80, true), (100, true)] {
            let leaf = issue(age);
            let files = [
                ("tls.crt", pki::certificate_pem(&leaf.certificate)),
                ("tls.key", leaf.key_pair.serialize_pem()),
                ("ca.crt", pki::certificate_pem(&ca.certificate)),
            ];
            disk::apply(&files.map(|(name, pem)| DiskStep::replace(home.path().join(name), pem, 0o600))).unwrap();
            let (chosen, is_kept) = provisioner.choose_bundle(&provisioner.stores.installed(), testing::now()).unwrap();
            assert_eq!((is_kept, chosen.leaf() == bundle.leaf()), (want, want), "{age} days");
        }
    }
}
