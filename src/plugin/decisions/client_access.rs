//! How a client with a certificate reaches a cluster: the listener, its addresses, and what the client still needs.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::base::{Reason, ReportedError};
use crate::cluster::{
    Authorizer, ClientAuth, Cluster, ConfiguredSource, Issuer, Listener, TemplateError, bootstrap_address,
    broker_lines, demoted_principals, host_port, super_users,
};
use crate::on_call::date;
use crate::pki::Certificate;
use crate::state::has_signers_subject;
use crate::workloads::ClusterPod;
use crate::{kubernetes, pki};

/// The first listener that takes certificates from clients.
pub(crate) fn certificate_listener(cluster: &Cluster) -> Result<&Listener, ReportedError> {
    let for_clients = || cluster.listeners.iter().filter(|one| one.is_for_clients());
    for_clients().find(|one| one.client_auth != ClientAuth::None).ok_or_else(|| {
        let describe =
            |one: &Listener| format!("{} ({}, clientAuth: {})", one.name, one.security_protocol, one.client_auth);
        let found = Vec::from_iter(for_clients().map(describe)).join(", ");
        let name = &cluster.name;
        let want = "add a listener with TLS and clientAuth: required";
        let message = format!("cluster {name} has these listeners for clients: {found:?}; {want}");
        ReportedError::new(Reason::ClientCertificatesIgnored, message)
    })
}

/// The bootstrap address, or else the addresses of the brokers. The pods are needed for variables such as `{hostIp}`, which the settings cannot know.
pub(crate) fn bootstrap_servers(
    pods: &[ClusterPod],
    namespace: &str,
    cluster: &Cluster,
    listener: &Listener,
) -> Result<Vec<String>, TemplateError> {
    if let Some(address) = bootstrap_address(cluster, listener, namespace) {
        return Ok(vec![address]);
    }
    let brokers = pods.iter().filter_map(|pod| {
        let (environment, _) = pod.environment(namespace);
        let facts = kubernetes::parse_pod_metadata(&environment, "", &BTreeMap::new()).ok()?;
        // A pod that the settings do not have will be removed.
        cluster.node(&facts).ok().filter(|node| node.pool.roles.is_broker())
    });
    brokers.map(|node| cluster.address(&node, listener).map(|(host, port)| host_port(&host, port))).collect()
}

/// The first lines of the configuration of each client.
pub(crate) fn connection_lines(listener: &Listener, servers: &[String]) -> String {
    format!("bootstrap.servers={}\nsecurity.protocol={}\n", servers.join(","), listener.security_protocol)
}

/// The configuration of librdkafka, for a client that runs in the folder with the files of its Secret. Before 2.0,
/// librdkafka does not verify the names of brokers by default.
pub(crate) fn librdkafka_config(listener: &Listener, servers: &[String]) -> String {
    connection_lines(listener, servers)
        + "ssl.ca.location=ca.crt\nssl.certificate.location=tls.crt\nssl.key.location=tls.key\n\
           ssl.endpoint.identification.algorithm=https\n"
}

/// The issuer of the listener's certificate, if that is from cert-manager.
pub(crate) fn cert_manager_issuer<'a>(cluster: &'a Cluster, listener: &Listener) -> Option<&'a Issuer> {
    let source = &cluster.certificates.get(listener.certificate.as_ref()?)?.source;
    if let ConfiguredSource::CertManager(issuer) = source { Some(issuer) } else { None }
}

/// A client whose certificate cert-manager issues and renews.
pub(crate) struct CertManagerClient<'a> {
    pub name: &'a str,
    pub namespace: &'a str,
    /// The name of its Certificate, Secret and ConfigMap.
    pub object_name: &'a str,
    pub lifetime: Duration,
    pub issuer: &'a Issuer,
}

impl CertManagerClient<'_> {
    /// The Certificate, and a ConfigMap with the configuration for the files of its Secret. Java reads key and chain
    /// from one file, and the key only as PKCS #8 (KIP-651).
    pub(crate) fn objects(&self, listener: &Listener, servers: &[String]) -> [Value; 2] {
        let metadata = json!({"name": self.object_name, "namespace": self.namespace});
        let Issuer { name, kind, group } = self.issuer;
        let spec = json!({
            "secretName": self.object_name,
            "commonName": self.name,
            "duration": format!("{}s", self.lifetime.as_secs()),
            "usages": ["digital signature", "client auth"],
            "privateKey": {"algorithm": "ECDSA", "encoding": "PKCS8"},
            "additionalOutputFormats": [{"type": "CombinedPEM"}],
            "issuerRef": {"name": name, "kind": kind, "group": group},
        });
        let java = connection_lines(listener, servers)
            + "ssl.keystore.type=PEM\nssl.keystore.location=tls-combined.pem\n\
               ssl.truststore.type=PEM\nssl.truststore.location=ca.crt\n";
        let data = json!({"client.properties": java, "librdkafka.conf": librdkafka_config(listener, servers)});
        [
            json!({"apiVersion": "cert-manager.io/v1", "kind": "Certificate", "metadata": metadata, "spec": spec}),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}),
        ]
    }
}

const CHANGED_CA: &str = "When the nodes change to a CA with a new key, the client fails until it has new files: \
    docs/certificates.md#clients-with-files-of-their-own";

/// The lifetime of a Certificate, and a note on the end of its CA. cert-manager lets a leaf outlive its CA.
pub(crate) fn lifetime_below_ca(wanted: Duration, ca_end: Option<SystemTime>, now: SystemTime) -> (Duration, String) {
    let Some(end) = ca_end else { return (wanted, format!("\nNo node reports when the CA expires. {CHANGED_CA}")) };
    let remaining = end.duration_since(now).unwrap_or_default();

    // cert-manager accepts no shorter lifetime than an hour.
    let hours = remaining.as_secs() / 3600;
    let lifetime = if hours == 0 { wanted } else { wanted.min(Duration::from_hours(hours)) };

    let note = format!(
        "\nThe CA expires at {}; by default, cert-manager replaces it after two thirds of its lifetime. {CHANGED_CA}",
        date(end)
    );
    (lifetime, note)
}

/// Until when the files of a Secret work. `chain` begins with the leaf.
pub(crate) fn validity_note(chain: &[Certificate], trusted: &[Certificate]) -> String {
    let Some((leaf, sent)) = chain.split_first() else { return String::new() };
    let cas = pki::issuers_above(leaf, sent, trusted);
    let end = cas.iter().map(|ca| ca.not_after()).fold(leaf.not_after(), SystemTime::min);

    // The signer announces its own next CA long before, and a root outlasts the change of an issuer.
    let may_end_early = matches!(cas[..], [issuer] if !has_signers_subject(issuer));
    let limit = if may_end_early { format!(" {CHANGED_CA}.") } else { String::new() };
    format!("The certificate expires at {}.{limit}", date(end))
}

/// The client's principal, and what it still needs.
pub(crate) fn access_note(cluster: &Cluster, listener: &Listener, name: &str) -> String {
    let principal = format!("User:CN={name}");
    if listener.security_protocol.has_sasl() {
        let needs = "also needs SASL credentials, which determine the principal";
        return format!("Listener {} {needs}: add sasl.mechanism and sasl.jaas.config.", listener.name);
    }
    if !listener.allows_super_users && super_users(cluster).contains(&principal) {
        return format!("Listener {} has no super users: the principal is User:unprivileged:CN={name}.", listener.name);
    }
    if demoted_principals(cluster, listener, &broker_lines(cluster)).contains(&principal) {
        return format!(
            "Listener {} trusts additional CAs: the principal is User:unprivileged:CN={name}.",
            listener.name
        );
    }
    if cluster.authorizer == Authorizer::None || super_users(cluster).contains(&principal) {
        return format!("The principal {principal} is allowed to do everything.");
    }
    if cluster.rights.entries.keys().any(|right| right.principal == principal) {
        return format!("The principal {principal} has the permissions of its entry in clients.allow.");
    }
    format!(
        "The principal {principal} needs ACLs. For example, for a topic named orders, add to clients.allow in the \
         settings:\n  - {{principal: \"{principal}\", produce: [orders], consume: [orders], groups: [{name}]}}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::cluster;
    use crate::pki::testing;
    use crate::pki::testing::{days, now};

    fn cluster(listener: &str, more: &str) -> Cluster {
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
             kafkaVersion: 4.4.0\npools:\n- {{statefulSet: events, roles: [broker, controller], replicas: 2}}\n\
             listeners:\n- {{name: CONTROLLER, port: 9093, for: [controllers]}}\n\
             - {{name: INTERNAL, port: 9091, for: [brokers]}}\n\
             - {{name: CLIENT, port: 9092, for: [clients]{listener}}}\n{more}"
        );
        cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap()
    }

    #[test]
    fn note_shows_what_the_principal_still_needs() {
        let check = |listener: &str, more: &str, want: &str| {
            let cluster = cluster(listener, more);
            let note = access_note(&cluster, certificate_listener(&cluster).unwrap(), "shop");
            assert!(note.starts_with(want), "{note}");
        };
        check(
            "",
            "",
            "The principal User:CN=shop needs ACLs. For example, for a topic named orders, add to clients.allow",
        );
        let entry = "clients: {allow: [{principal: 'User:CN=shop', produce: [orders]}]}\n";
        check("", entry, "The principal User:CN=shop has the permissions of its entry");
        check("", "superUsers: ['User:CN=shop']\n", "The principal User:CN=shop is allowed to do everything.");
        check("", "authorizer: none\n", "The principal User:CN=shop is allowed to do everything.");
        let sasl = ", securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512], clientAuth: required";
        check(sasl, "", "Listener CLIENT also needs SASL credentials, ");
    }

    #[test]
    fn listener_has_to_take_certificates() {
        for (listener, found) in [
            (", securityProtocol: PLAINTEXT", "CLIENT (PLAINTEXT, clientAuth: none)"),
            (", clientAuth: none", "CLIENT (SSL, clientAuth: none)"),
        ] {
            let error = certificate_listener(&cluster(listener, "")).unwrap_err();
            let want = "add a listener with TLS and clientAuth: required";
            let want = format!("cluster events has these listeners for clients: {found:?}; {want}");
            assert_eq!((error.reason().name(), error.to_string()), ("ClientCertificatesIgnored", want));
        }
    }

    #[test]
    fn certificate_does_not_outlive_its_ca() {
        let (lifetime, note) = lifetime_below_ca(days(365), Some(now() + days(90)), now());
        assert_eq!(lifetime, days(90));
        assert!(note.contains(&date(now() + days(90))), "{note}");
        assert_eq!(lifetime_below_ca(days(365), Some(now() + days(3650)), now()).0, days(365));
    }

    #[test]
    fn only_files_without_a_root_get_a_warning() {
        let root = testing::root("root");
        let issuer = root.sign(testing::ca_params("issuer"));
        let chain = [issuer.sign(testing::leaf_params("shop", &[])).certificate];
        let trusted = [issuer.certificate, root.certificate];
        assert!(validity_note(&chain, &trusted[..1]).contains(CHANGED_CA));
        assert!(!validity_note(&chain, &trusted).contains(CHANGED_CA));
    }
}
