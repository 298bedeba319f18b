//! The certificate that the settings describe for a pod.

use crate::base::{HasReason, Reason};
use crate::certificates::LeafSpec;
use crate::cluster::{Cluster, ConfiguredSource};
use crate::kubernetes::PodName;
use crate::pki::{KeyOnlyRequest, RenewPoint};
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::state::CaOwner;
use crate::workloads::Pod;

/// Where a request comes from; this has to match the certificate's source in the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CertificateRequestOrigin<'a> {
    Pod,
    /// From the pod's kubelet, with this signerName.
    Kubelet(&'a str),
}

#[derive(Debug)]
pub struct ConfiguredCertificate {
    /// Its name in the settings.
    pub name: String,
    pub spec: LeafSpec,
    pub renew_point: RenewPoint,
    pub ca: CaOwner,
    pub pod: Pod,
    /// The pod's headless Service.
    pub service: String,
    pub bootstrap_service: Option<String>,
}

pub(crate) fn configured_certificate(
    cluster: &Cluster,
    pod: Pod,
    name: PodName,
    certificate: &str,
    origin: CertificateRequestOrigin<'_>,
) -> Result<ConfiguredCertificate, SignerRefusal> {
    let refused = |reason, message: String| SignerRefusal::new(RefusalKind::Misconfigured, reason, message);
    let shown_name: String = certificate.chars().take(63).collect();
    let unknown =
        || refused(Reason::CertificateUnknown, format!("the settings have no certificate called {shown_name:?}"));
    let found = cluster.certificates.get(certificate).ok_or_else(unknown)?;
    let (is_expected, want) = match origin {
        CertificateRequestOrigin::Pod => (matches!(found.source, ConfiguredSource::Signer(_)), "signer"),
        CertificateRequestOrigin::Kubelet(signer_name) => (
            matches!(&found.source, ConfiguredSource::PodCertificate(name) if name == signer_name),
            "podCertificate with the name of this signer",
        ),
    };
    if !is_expected {
        let message = format!("certificate {shown_name:?} has a different source in the settings, expected {want}");
        return Err(refused(Reason::CertificateSourceMismatch, message));
    }
    let namespace = pod.metadata.namespace.clone();
    let facts = pod.facts_as(name, &namespace);
    // A kubelet may request a certificate before it reports the pod's status, and never repeats a denied request.
    if facts.host_ip.is_none() && cluster.uses_host_ip() {
        let message = "the pod has no status.hostIP yet, which the settings need for {hostIp}";
        return Err(SignerRefusal::new(RefusalKind::Unavailable, Reason::PodAddressUnknown, message));
    }
    let node = cluster.node(&facts).map_err(|error| refused(error.reason(), error.to_string()))?;
    let spec = LeafSpec::for_node(cluster, &node, found).map_err(|error| {
        refused(error.reason(), "the names of the certificate cannot be determined".to_owned()).with_source(error)
    })?;
    let ca = CaOwner::Cluster { namespace, cluster: cluster.name.clone() };
    let (name, renew_point) = (certificate.to_owned(), found.renew_point);
    let bootstrap_service = cluster.bootstrap_service.clone();
    Ok(ConfiguredCertificate { name, spec, renew_point, ca, pod, service: node.pool.service, bootstrap_service })
}

pub(crate) fn check_key_algorithm(wanted: &ConfiguredCertificate, csr: &KeyOnlyRequest) -> Result<(), SignerRefusal> {
    let want = wanted.spec.key_algorithm();
    if *csr.kind() == want.kind() {
        return Ok(());
    }
    let message = format!("the key is {}, but the settings require {want}", csr.kind());
    Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::KeyAlgorithmMismatch, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki::{KeyAlgorithm, generate_key};
    use crate::{cluster, pki};

    const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
        clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
        pools:\n- {statefulSet: kafka, roles: [broker, controller], replicas: 3}\n\
        certificates:\n  node: {source: {signer: {}}, names: ['{podIp}']}\n  web: {source: {podCertificate: {}}}\n";

    fn cluster() -> Cluster {
        cluster::parse_settings("cluster.yaml", SETTINGS.as_bytes()).unwrap()
    }

    fn pod(name: &str, ip: &str) -> (Pod, PodName) {
        let mut pod = Pod::default();
        pod.metadata.name = name.to_owned();
        pod.metadata.namespace = "prod".to_owned();
        pod.status.pod_ip = ip.to_owned();
        (pod, name.parse().unwrap())
    }

    #[test]
    fn names_follow_from_the_settings_and_the_pod() {
        let (pod, name) = pod("kafka-2", "10.1.2.3");
        let found = configured_certificate(&cluster(), pod, name, "node", CertificateRequestOrigin::Pod).unwrap();
        let hosts: Vec<String> = found.spec.hosts().iter().map(ToString::to_string).collect();
        assert_eq!(found.spec.common_name(), "events-node");
        assert_eq!(hosts, ["kafka-2.events.prod.svc.cluster.local", "10.1.2.3"]);
    }

    #[test]
    fn a_request_that_differs_from_the_settings_is_refused() {
        let check = |pod_name: &str, ip: &str, certificate: &str, origin, want: &str| {
            let (pod, name) = pod(pod_name, ip);
            let refusal = configured_certificate(&cluster(), pod, name, certificate, origin).unwrap_err();
            assert_eq!(refusal.reason().name(), want, "{refusal}");
        };
        let kubelet = CertificateRequestOrigin::Kubelet("kraftlet.dev/kafka-node");
        check("kafka-0", "", "node", CertificateRequestOrigin::Pod, "TemplateInvalid");
        check("kafka-3", "10.1.2.3", "node", CertificateRequestOrigin::Pod, "ControllerNotVoter");
        check("kafka-5000", "10.1.2.3", "node", CertificateRequestOrigin::Pod, "OrdinalOutOfRange");
        check("other-0", "10.1.2.3", "node", CertificateRequestOrigin::Pod, "StatefulSetUnknown");
        check("kafka-0", "10.1.2.3", "client", CertificateRequestOrigin::Pod, "CertificateUnknown");
        check("kafka-0", "10.1.2.3", "web", CertificateRequestOrigin::Pod, "CertificateSourceMismatch");
        check("kafka-0", "10.1.2.3", "node", kubelet, "CertificateSourceMismatch");
        check("kafka-0", "", "web", CertificateRequestOrigin::Kubelet("example.com/x"), "CertificateSourceMismatch");
        let (pod, name) = pod("kafka-0", "");
        configured_certificate(&cluster(), pod, name, "web", kubelet).unwrap();
    }

    #[test]
    fn a_key_of_another_kind_is_refused() {
        let (pod, name) = pod("kafka-0", "10.1.2.3");
        let found = configured_certificate(&cluster(), pod, name, "node", CertificateRequestOrigin::Pod).unwrap();
        let check = |algorithm| {
            let key = generate_key(algorithm).unwrap();
            let request = KeyOnlyRequest::from_pem(pki::create_key_only_csr(&key).unwrap().as_bytes()).unwrap();
            check_key_algorithm(&found, &request).map_err(|refusal| refusal.to_string())
        };
        assert_eq!(check(KeyAlgorithm::EcdsaP256), Ok(()));
        let want = "the key is ECDSA on P-384, but the settings require ecdsa-p256";
        assert_eq!(check(KeyAlgorithm::EcdsaP384), Err(want.to_owned()));
    }
}
