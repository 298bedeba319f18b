//! The specification of a node's certificate: names, key algorithm and lifetime.

use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

use crate::base::{HasReason, Reason, ReportedError};
use crate::cluster::{CertificateConfig, Cluster, ClusterNode};
use crate::pki::{Certificate, Host, KeyAlgorithm, MAX_COMMON_NAME, MAX_LIFETIME, MIN_LIFETIME};
use crate::{cluster, pki};

/// The certificate to fetch. A source that cannot issue (`mounted`) uses only the additional trust anchors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeafSpec {
    common_name: String,
    hosts: Vec<Host>,
    /// The names of Services, which a CA of kraftlet adds if it may.
    optional_hosts: Vec<Host>,
    key_algorithm: KeyAlgorithm,
    lifetime: Duration,
    /// For a certificate with only external names: the same with the names that all other certificates have.
    with_internal_names: Option<Box<LeafSpec>>,
    /// The trust anchors in addition to those of the source.
    pub further_anchors: Vec<Certificate>,
    uses_truststore: bool,
    is_between_nodes: bool,
}

impl LeafSpec {
    /// The specification according to the settings. Agent and signer both derive it.
    pub fn for_node(
        cluster: &Cluster,
        node: &ClusterNode,
        certificate: &CertificateConfig,
    ) -> Result<Self, ReportedError> {
        let hosts = cluster::certificate_names(cluster, node, certificate)
            .map_err(|error| ReportedError::new(error.reason(), error))?;
        let mut usual = Self::new(&certificate.common_name, hosts, certificate.key_algorithm, certificate.lifetime)?;
        usual.uses_truststore = cluster.uses_truststore(&certificate.name);
        let mut between_nodes = cluster.listeners.iter().filter(|listener| listener.is_between_nodes());
        usual.is_between_nodes = between_nodes.any(|one| one.certificate.as_ref() == Some(&certificate.name));
        for host in cluster::service_names(cluster, node, certificate) {
            if !usual.hosts.contains(&host) && !usual.optional_hosts.contains(&host) {
                usual.optional_hosts.push(host);
            }
        }
        let Some(external) = cluster::external_names(cluster, node, certificate) else { return Ok(usual) };
        let mut spec = Self::new(&usual.common_name, external, usual.key_algorithm, usual.lifetime)?;
        let mut names = spec.hosts.iter().map(Host::to_string);
        spec.common_name = names.find(|name| name.len() <= MAX_COMMON_NAME).unwrap_or_default();
        spec.uses_truststore = usual.uses_truststore;
        spec.with_internal_names = Some(Box::new(usual));
        Ok(spec)
    }

    /// `hosts` are the names and addresses that peers connect to, in the order for the certificate.
    pub fn new(
        common_name: &str,
        hosts: impl IntoIterator<Item = Host>,
        key_algorithm: KeyAlgorithm,
        lifetime: Duration,
    ) -> Result<Self, ReportedError> {
        let length = common_name.chars().count();
        if !(1..=MAX_COMMON_NAME).contains(&length) {
            let (start, most) = (common_name.chars().take(80).collect::<String>(), MAX_COMMON_NAME);
            let message = format!("common name {start:?} has {length} characters, expected 1 to {most}");
            return Err(ReportedError::new(Reason::CommonNameLengthOutOfRange, message));
        }
        if !(MIN_LIFETIME..=MAX_LIFETIME).contains(&lifetime) {
            // Too short to be renewed in time, or longer than the lifetime of a CA of kraftlet.
            let [found, least, most] = [lifetime, MIN_LIFETIME, MAX_LIFETIME].map(|time| time.as_secs());
            let message = format!("the certificate lifetime is {found} s, expected {least} s to {most} s");
            return Err(ReportedError::new(Reason::CertificateLifetimeOutOfRange, message));
        }
        let mut known = BTreeSet::new();
        let hosts: Vec<Host> = hosts.into_iter().filter(|host| known.insert(host.clone())).collect();
        if hosts.is_empty() {
            // Peers reject a leaf without host names.
            let message = "the certificate has no host names, expected at least one advertised name";
            return Err(ReportedError::new(Reason::CertificateHostsMissing, message));
        }
        let common_name = common_name.to_owned();
        Ok(Self {
            common_name,
            hosts,
            optional_hosts: Vec::new(),
            key_algorithm,
            lifetime,
            with_internal_names: None,
            further_anchors: Vec::new(),
            uses_truststore: true,
            is_between_nodes: false,
        })
    }

    /// Adds the CAs in this PEM text to the trust anchors of the source.
    pub fn with_further_anchors(mut self, pem: &[u8]) -> Result<Self, ReportedError> {
        let anchors =
            pki::parse_public_pem(pem).map_err(|error| error.context("the additional trust anchors cannot be read"))?;
        self.further_anchors.extend(anchors);
        Ok(self)
    }

    /// What to request if the issuer refuses a certificate with only external names. The policies of issuers and
    /// approvers may require the nodes' common name.
    pub(crate) fn with_internal_names(&self) -> Option<Self> {
        let usual = self.with_internal_names.as_deref()?.clone();
        Some(Self { further_anchors: self.further_anchors.clone(), ..usual })
    }

    /// The subject of the certificate is `CN=` and this name. It is empty if every external name is too long for it.
    pub fn common_name(&self) -> &str {
        &self.common_name
    }

    /// The subject alternative names, without duplicates.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    pub fn optional_hosts(&self) -> &[Host] {
        &self.optional_hosts
    }

    /// The names of a leaf below these CAs. One name outside their constraints would make the whole leaf invalid, so
    /// such CAs get no optional ones.
    pub fn hosts_below<'a>(
        &self,
        mut cas: impl Iterator<Item = &'a Certificate>,
        is_permitted: impl Fn(&Host) -> bool,
    ) -> Vec<Host> {
        let mut hosts = self.hosts.clone();
        if !cas.any(Certificate::has_name_constraints) {
            hosts.extend(self.optional_hosts.iter().filter(|host| is_permitted(host)).cloned());
        }
        hosts
    }

    pub fn key_algorithm(&self) -> KeyAlgorithm {
        self.key_algorithm
    }

    pub fn lifetime(&self) -> Duration {
        self.lifetime
    }

    /// The trust anchors for a source that provides no CA, such as ACME; `None` if the settings must name one.
    ///
    /// Kafka does not start with an empty truststore. One that verifies nobody gets the issuer of the leaf.
    pub(crate) fn anchors_without_ca(&self, chain: &[Certificate]) -> Option<Vec<Certificate>> {
        if !self.further_anchors.is_empty() {
            return Some(Vec::new());
        }
        let leaf = chain.iter().find(|certificate| !certificate.is_ca())?;
        let issuer = chain.iter().find(|certificate| certificate.is_ca() && leaf.names_as_issuer(certificate))?;
        (!self.uses_truststore).then(|| vec![issuer.clone()])
    }

    /// If `trust` has the nodes' issuer or a former one below the same root, their issuer takes the place of the source's
    /// CAs above it.
    /// Some issuers of cert-manager always name their root, below which other CAs could issue a node.
    pub(crate) fn without_roots(&self, chain: &[Certificate], mut of_source: Vec<Certificate>) -> Vec<Certificate> {
        let Some(leaf) = chain.iter().find(|certificate| !certificate.is_ca()) else { return of_source };
        if !self.is_between_nodes {
            return of_source;
        }

        // A renewed issuer may have another key than the one in `trust`.
        let known = [self.further_anchors.as_slice(), chain, &of_source].concat();
        let mut intermediates = known.iter().filter(|ca| ca.is_ca() && !ca.is_self_issued());
        let Some(issuer) = intermediates.find(|ca| pki::is_anchored(leaf, &[], slice::from_ref(ca))) else {
            return of_source;
        };

        let issuer_and_roots = pki::with_roots(slice::from_ref(issuer), &known);
        let is_below =
            |ca: &Certificate| issuer_and_roots.iter().any(|root| root != issuer && ca.names_as_issuer(root));
        if self.further_anchors.iter().any(|ca| leaf.names_as_issuer(ca) || (!ca.is_self_issued() && is_below(ca))) {
            of_source.retain(|anchor| !issuer_and_roots.contains(anchor));
            of_source.push(issuer.clone());
        }
        of_source
    }

    pub fn all_anchors(&self, mut of_source: Vec<Certificate>) -> Vec<Certificate> {
        of_source.extend_from_slice(&self.further_anchors);
        of_source
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    fn hosts(names: &[&str]) -> Vec<Host> {
        names.iter().map(|name| name.parse().unwrap()).collect()
    }

    #[test]
    fn duplicate_hosts_are_removed() {
        let spec = LeafSpec::new(
            "demo-node",
            hosts(&["Kafka-0.kafka", "10.0.0.1", "kafka-0.kafka", "10.0.0.1"]),
            KeyAlgorithm::default(),
            DAY,
        )
        .unwrap();
        assert_eq!(spec.common_name(), "demo-node");
        assert_eq!(spec.hosts(), hosts(&["kafka-0.kafka", "10.0.0.1"]));
    }

    #[test]
    fn impossible_specification_is_refused() {
        let check = |common_name: &str, names: &[&str], lifetime, reason, message: &str| {
            let error = LeafSpec::new(common_name, hosts(names), KeyAlgorithm::default(), lifetime).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string().as_str()), (reason, message));
        };
        check("", &["a"], DAY, "CommonNameLengthOutOfRange", "common name \"\" has 0 characters, expected 1 to 64");
        check(
            "a",
            &[],
            DAY,
            "CertificateHostsMissing",
            "the certificate has no host names, expected at least one advertised name",
        );
        check(
            "a",
            &["a"],
            DAY * 3651,
            "CertificateLifetimeOutOfRange",
            "the certificate lifetime is 315446400 s, expected 60 s to 315360000 s",
        );
    }
}
