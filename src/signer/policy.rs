//! What the signer may issue: tenants write the settings, and the operator limits them with this policy.
//!
//! Key usages are fixed: [`crate::pki::CertificateAuthority::sign`] writes the same ones into every leaf.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::Reason;
use crate::cluster::owns_name;
use crate::pki::Host;
use crate::signer::configured_certificate::ConfiguredCertificate;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::state::{
    ALLOWED_NAMES, CaOrigin, CaSecret, NodeNames, is_allowed_name, is_permitted_for_users_ca, split_allowed_names,
};

/// What the signer issues to the pods of one cluster. Published for people, beside the cluster's trust anchors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSigningPolicy {
    pub max_leaf_lifetime_seconds: u64,
    pub max_names: usize,
    pub ca: CaOrigin,
    /// The entries of [`ALLOWED_NAMES`] and of `--allowed-name`: names in addition to those of the pod and its Service.
    pub allowed_names: Vec<String>,
}

/// A node has a few listeners, each with one name, and some aliases.
const MAX_NAMES: usize = 64;

impl ClusterSigningPolicy {
    /// The policy for a cluster with a CA of this origin and this value of [`ALLOWED_NAMES`].
    pub fn new(max_leaf_lifetime: Duration, ca: CaOrigin, allowed: &str) -> Self {
        let allowed_names = split_allowed_names(allowed).map(str::to_owned).collect();
        Self { max_leaf_lifetime_seconds: max_leaf_lifetime.as_secs(), max_names: MAX_NAMES, ca, allowed_names }
    }

    /// Whether a pod may have this certificate with this lifetime.
    ///
    /// A CA that the signer has created belongs to one cluster. A user-provided CA may be trusted by other clusters,
    /// through a common root: there the subject may be a super user, and a name without a namespace another Service.
    pub fn check(&self, wanted: &ConfiguredCertificate, lifetime: Duration) -> Result<(), SignerRefusal> {
        let refused = |reason, message: String| Err(SignerRefusal::new(RefusalKind::Misconfigured, reason, message));
        let (found, most) = (lifetime.as_secs(), self.max_leaf_lifetime_seconds);
        if lifetime > Duration::from_secs(most) {
            let want = format!("expected at most {most} s (--max-leaf-lifetime of the signer)");
            return refused(Reason::LifetimeNotPermitted, format!("a lifetime of {found} s is not permitted, {want}"));
        }
        let (hosts, common_name) = (wanted.spec.hosts(), wanted.spec.common_name());
        if hosts.len() > MAX_NAMES {
            let found = hosts.len();
            let message = format!("{found} names in one certificate are not permitted, expected at most {MAX_NAMES}");
            return refused(Reason::NameLimitExceeded, message);
        }
        self.check_subject(common_name)?;
        if let Some(name) = hosts.iter().find(|host| !self.permits(host, wanted)) {
            let message = format!(
                "{name} is not a name of the pod's own Service and namespace (with a user-provided CA: a full name, \
                 with .svc): add it to the value allowedNames of kraftlet's chart, or to the annotation \
                 {ALLOWED_NAMES} of the Secret with the cluster's CA"
            );
            return refused(Reason::NameNotPermitted, message);
        }
        Ok(())
    }

    /// Whether a pod or a client may have this common name.
    pub fn check_subject(&self, common_name: &str) -> Result<(), SignerRefusal> {
        if self.ca == CaOrigin::Brought && !self.allowed_names.iter().any(|entry| entry == common_name) {
            let message = format!(
                "the subject CN={common_name} is not permitted with a user-provided CA: add it to the annotation \
                 {ALLOWED_NAMES} of the CA's Secret"
            );
            return Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::SubjectNotPermitted, message));
        }
        Ok(())
    }

    /// Whether this name may be in the certificate.
    pub fn permits(&self, host: &Host, wanted: &ConfiguredCertificate) -> bool {
        self.is_own_name(host, wanted) || is_allowed_name(&self.allowed_names, host)
    }

    /// The recorded names that a user's CA has to sign. A mistyped one is refused by this policy, and is no fault of the CA.
    pub(crate) fn permitted_node_names(&self, copy: &CaSecret) -> NodeNames {
        NodeNames::recorded_in(copy).filtered(|host| is_permitted_for_users_ca(&self.allowed_names, host))
    }

    fn is_own_name(&self, host: &Host, wanted: &ConfiguredCertificate) -> bool {
        let ConfiguredCertificate { pod, service, bootstrap_service, .. } = wanted;
        let mut services = bootstrap_service.iter().chain([service]);
        match host {
            Host::Name(name) => services.any(|service| {
                let may_be_short = self.ca == CaOrigin::OfOneCluster;
                owns_name(&pod.metadata.name, &pod.metadata.namespace, service, name.as_str(), may_be_short)
            }),
            // After this pod is deleted, its address is given to another pod. That of its machine serves others too.
            Host::Address(address) => {
                let is_of_machine = pod.status.host_ip.parse() == Ok(*address);
                self.ca == CaOrigin::OfOneCluster && (is_of_machine || pod.status.addresses().contains(address))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::HasReason;
    use crate::certificates::LeafSpec;
    use crate::pki::{KeyAlgorithm, RenewPoint};
    use crate::state::CaOwner;
    use crate::workloads::Pod;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    fn checked(service: &str, allowed: &str, names: &[&str], lifetime: Duration) -> Result<(), SignerRefusal> {
        checked_with(CaOrigin::OfOneCluster, service, allowed, names, lifetime)
    }

    fn checked_with(
        ca: CaOrigin,
        service: &str,
        allowed: &str,
        names: &[&str],
        lifetime: Duration,
    ) -> Result<(), SignerRefusal> {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "kafka-0", "namespace": "prod"},
            "status": {"hostIP": "172.16.0.1", "podIP": "10.1.2.3", "podIPs": [{"ip": "10.1.2.3"}, {"ip": "fd00::3"}]},
        }))
        .unwrap();
        let hosts = names.iter().map(|name| name.parse().unwrap());
        let wanted = ConfiguredCertificate {
            name: "node".to_owned(),
            bootstrap_service: None,
            spec: LeafSpec::new("events-node", hosts, KeyAlgorithm::default(), DAY).unwrap(),
            renew_point: RenewPoint::from_percent(50).unwrap(),
            ca: CaOwner::Cluster { namespace: "prod".to_owned(), cluster: "events".to_owned() },
            pod,
            service: service.to_owned(),
        };
        ClusterSigningPolicy::new(90 * DAY, ca, allowed).check(&wanted, lifetime)
    }

    #[test]
    fn names_of_the_pod_and_its_service_are_permitted() {
        let check = |service: &str, name: &str, want: bool| {
            assert_eq!(checked(service, "", &["kafka-0", name], DAY).is_ok(), want, "{service:?} {name}");
        };
        check("events", "kafka-0.events.prod.svc.cluster.local", true);
        check("events", "kafka-0.events.prod.svc.example.internal", true);
        check("events", "kafka-0.events.prod.svc", true);
        check("events", "kafka-0.events.prod", true);
        check("events", "kafka-0.events", true);
        check("events", "events.prod.svc.cluster.local", true);
        check("events", "events", true);
        check("events", "10.1.2.3", true);
        check("events", "fd00::3", true);
        check("events", "10.1.2.4", false);
        check("events", "172.16.0.1", true);
        check("events", "172.16.0.2", false);
        check("events", "kafka-1", false);
        check("events", "kafka-1.events.prod.svc.cluster.local", false);
        check("events", "kafka-0.events.other.svc.cluster.local", false);
        check("events", "kafka-0.events.production.svc.cluster.local", false);
        check("events", "kafka-0.events.prod.example.com", false);
        check("events", "events.other.svc.cluster.local", false);
        check("events", "events-2.prod.svc.cluster.local", false);
        check("events", "other.prod.svc.cluster.local", false);
        check("events", "kafka-0events.prod", false);
        check("events", "kafka.example.com", false);
        check("events", "localhost", false);
        check("events.other", "kafka-0.events.other", false);
        check("", "kafka-0.prod", false);
    }

    #[test]
    fn a_user_provided_ca_signs_no_ambiguous_name() {
        let check = |service: &str, allowed: &str, name: &str, want: &str| {
            let found = checked_with(CaOrigin::Brought, service, allowed, &[name], DAY);
            assert_eq!(found.map_or_else(|refusal| refusal.reason().name(), |()| "Permitted"), want, "{name}");
        };
        let full = "kafka-0.events.prod.svc.cluster.local";
        check("events", "", full, "SubjectNotPermitted");
        check("events", ".events-node", full, "SubjectNotPermitted");
        check("events", "events-node", full, "Permitted");
        check("events", "events-node", "kafka-0.events.prod.svc", "Permitted");
        check("events", "events-node", "events.prod", "NameNotPermitted");
        check("events", "events-node", "10.1.2.3", "NameNotPermitted");
        check("events", "events-node, 10.1.2.3", "10.1.2.3", "Permitted");
        check("events", "events-node", "172.16.0.1", "NameNotPermitted");
        check("events", "events-node, 172.16.0.1", "172.16.0.1", "Permitted");
        // As a short name, this is Service kafka-0 in the namespace `other`.
        check("other", "events-node", "kafka-0.other", "NameNotPermitted");
        check("events", "events-node", "events", "NameNotPermitted");
        check("events", "events-node", "kafka-0", "NameNotPermitted");
    }

    #[test]
    fn additional_names_need_the_annotation() {
        let check = |allowed: &str, name: &str, want: bool| {
            assert_eq!(checked("events", allowed, &[name], DAY).is_ok(), want, "{allowed:?} {name}");
        };
        check("kafka.example.com", "kafka.example.com", true);
        check("a.example.com, Kafka.example.com\n", "kafka.example.com", true);
        check("kafka.example.com", "a.kafka.example.com", false);
        check(".example.com", "b1.kafka.example.com", true);
        check(".example.com", "example.com", false);
        check(".example.com", "badexample.com", false);
        check("192.0.2.7 2001:DB8::1", "2001:db8::1", true);
        check(".2.7", "192.0.2.7", false);
        check(". , * *.example.com", "kafka.example.com", false);
    }

    #[test]
    fn a_refusal_names_what_is_not_permitted() {
        let check = |names: &[&str], lifetime, reason, message: &str| {
            let refusal = checked("events", "", names, lifetime).unwrap_err();
            assert_eq!((refusal.reason().name(), refusal.to_string().as_str()), (reason, message));
        };
        let message = "a lifetime of 315360000 s is not permitted, expected at most 7776000 s (--max-leaf-lifetime of \
            the signer)";
        check(&["kafka-0"], 3650 * DAY, "LifetimeNotPermitted", message);
        assert!(checked("events", "", &["kafka-0"], 90 * DAY + Duration::from_millis(1)).is_err());
        let message = "kafka.other is not a name of the pod's own Service and namespace (with a user-provided CA: a \
            full name, with .svc): add it to the value allowedNames of kraftlet's chart, or to the annotation \
            kraftlet.dev/allowed-names of the Secret with the cluster's CA";
        check(&["kafka-0", "kafka.other"], 90 * DAY, "NameNotPermitted", message);
        let many: Vec<String> = (0..65).map(|number| format!("a{number}")).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        let message = "65 names in one certificate are not permitted, expected at most 64";
        check(&many, DAY, "NameLimitExceeded", message);
    }
}
