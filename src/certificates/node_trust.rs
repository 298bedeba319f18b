//! Finds trust anchors under which another CA than the nodes' issuer can issue a super user.
//!
//! Kafka accepts every certificate below a trust anchor, and takes the principal from its subject alone. A super user
//! is one on every listener.

use std::collections::BTreeMap;
use std::slice;

use crate::base::{Finding, Reason};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::truststore_check::subject_or_fingerprint;
use crate::cluster::{
    Authorizer, CertificateConfig, Cluster, ConfiguredSource, Listener, PropertyLine, demoted_principals,
    has_own_builder,
};
use crate::pki;
use crate::pki::Certificate;

/// `lines` are the properties of this node, and `bundles` has its certificates by their names.
pub fn node_trust_warnings(
    cluster: &Cluster,
    lines: &[PropertyLine],
    bundles: &BTreeMap<&str, &CertificateBundle>,
) -> Vec<Finding> {
    let between_nodes = cluster.listeners.iter().filter(|listener| listener.is_between_nodes());
    let of_nodes: Vec<&CertificateConfig> =
        between_nodes.filter_map(|listener| cluster.certificate(listener)).collect();
    let node_bundles = of_nodes.iter().filter_map(|certificate| bundles.get(certificate.name.as_str()));
    let node_anchors: Vec<&Certificate> = node_bundles.flat_map(|bundle| bundle.anchors()).collect();
    let mut warnings = Vec::new();
    for listener in cluster.listeners.iter().filter(|listener| listener.takes_super_users_by_subject()) {
        let Some(certificate) = cluster.certificate(listener) else { continue };
        let Some(bundle) = bundles.get(certificate.name.as_str()) else { continue };
        // The installed anchors of two such certificates differ only during a CA rotation.
        let has_trust_of_nodes = of_nodes.iter().any(|of_node| {
            of_node.source == certificate.source && of_node.trust_anchor_files == certificate.trust_anchor_files
        });
        let has_super_users = !cluster.super_users.is_empty()
            || has_own_builder(lines, listener)
            || demoted_principals(cluster, listener, lines).is_empty();
        let warning = if has_trust_of_nodes {
            anchor_warning(certificate, bundle).or_else(|| added_anchor_warning(certificate, bundle))
        } else if cluster.authorizer == Authorizer::Standard && has_super_users {
            let foreign = bundle.anchors().iter().find(|anchor| !node_anchors.contains(anchor));
            foreign.map(|anchor| listener_warning(listener, anchor))
        } else {
            None
        };
        warnings.extend(warning.filter(|warning| !warnings.contains(warning)));
    }
    warnings
}

/// The first CA of `named` that is not the leaf's issuer, above it, or below one of these. Only names are compared, because
/// a renewed CA may have another key.
pub fn unrelated_anchor<'a>(bundle: &CertificateBundle, named: &'a [Certificate]) -> Option<&'a Certificate> {
    let known = [bundle.intermediates(), bundle.anchors()].concat();
    let with_roots = |certificate: &Certificate| pki::with_roots(slice::from_ref(certificate), &known);
    let own = with_roots(bundle.leaf());
    let is_related = |ca: &Certificate| own.iter().any(|one| one.names_as_issuer(ca) || one.issuer() == ca.issuer());
    named.iter().find(|anchor| !with_roots(anchor).iter().any(is_related))
}

fn anchor_warning(certificate: &CertificateConfig, bundle: &CertificateBundle) -> Option<Finding> {
    let anchor = subject_or_fingerprint(anchor_above_issuer(bundle)?);
    let issuer = bundle.leaf().issuer().replace(char::is_control, " ");
    let name = &certificate.name;
    let want = if certificate.is_from_signer() {
        "set the annotation kraftlet.dev/anchors=issuer on your CA's Secret, then run kubectl kraftlet rotate-ca"
            .to_owned()
    } else if matches!(certificate.source, ConfiguredSource::LocalCa(_)) {
        "put only the issuer in ca.crt".to_owned()
    } else {
        format!("put the issuer, and no CA above it, in the files of certificates.{name}.trust")
    };
    let message = format!(
        "certificate {name}: trust anchor {anchor} is above the nodes' issuer {issuer}, so every CA below it can issue \
         node certificates: {want}"
    );
    Some(Finding::warning(Reason::TrustAnchorAboveIssuer, message))
}

/// Without `trust`, another anchor than the issuer is the old or the next CA of a rotation.
fn added_anchor_warning(certificate: &CertificateConfig, bundle: &CertificateBundle) -> Option<Finding> {
    if certificate.trust_anchor_files.is_empty() {
        return None;
    }
    let anchor = bundle.anchors().iter().find(|anchor| !bundle.leaf().names_as_issuer(anchor))?;
    let message = format!(
        "certificate {}: the nodes trust {}, which is not their issuer, so that CA can issue certificates for super \
         users: trust it only during a CA rotation, or on a listener with allowSuperUsers: false",
        certificate.name,
        subject_or_fingerprint(anchor)
    );
    Some(Finding::warning(Reason::SuperUsersFromOtherCa, message))
}

fn listener_warning(listener: &Listener, anchor: &Certificate) -> Finding {
    let message = format!(
        "listener {} trusts {}, which the nodes do not trust, so that CA can issue certificates for super users: set \
         allowSuperUsers: false on the listener",
        listener.name,
        subject_or_fingerprint(anchor)
    );
    Finding::warning(Reason::SuperUsersFromOtherCa, message)
}

/// Follows the issuer names upwards. The CAs may be in the chain or among the anchors.
fn anchor_above_issuer(bundle: &CertificateBundle) -> Option<&Certificate> {
    let all = || bundle.intermediates().iter().chain(bundle.anchors());
    let mut current = bundle.leaf();
    // Each certificate is used at most once.
    for _ in all() {
        current = all().find(|ca| current.names_as_issuer(ca) && !ca.is_self_issued())?;
        if let Some(anchor) = bundle.anchors().iter().find(|anchor| current.names_as_issuer(anchor)) {
            return Some(anchor);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster;
    use crate::pki::testing;
    use crate::pki::testing::TestCertificate;

    fn bundle(chain: &[&TestCertificate], anchors: &[&TestCertificate]) -> CertificateBundle {
        let list = |all: &[&TestCertificate]| Vec::from_iter(all.iter().map(|ca| ca.certificate.clone()));
        CertificateBundle::from_chain(chain[0].private_key(), list(chain), list(anchors)).unwrap()
    }

    #[test]
    fn anchor_above_the_issuer_is_found() {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let issuer = middle.sign(testing::ca_params("issuer"));
        let leaf = issuer.sign(testing::leaf_params("node", &["a"]));
        let check = |chain: &[&TestCertificate], anchors: &[&TestCertificate], want: Option<&str>| {
            assert_eq!(anchor_above_issuer(&bundle(chain, anchors)).map(Certificate::subject), want);
        };
        check(&[&leaf, &issuer, &middle, &root], &[&issuer, &testing::root("next")], None);
        check(&[&root.sign(testing::leaf_params("node", &["a"])), &root], &[&root], None);
        check(&[&leaf, &issuer], &[&middle], Some("CN=middle"));
        check(&[&leaf, &issuer, &middle], &[&issuer, &root], Some("CN=root"));
        check(&[&leaf], &[&issuer, &middle], Some("CN=middle"));
    }

    #[test]
    fn unrelated_anchor_of_the_settings_gets_a_warning() {
        let issuer = testing::root("issuer");
        let leaf = issuer.sign(testing::leaf_params("node", &["a"]));
        let narrow = bundle(&[&leaf], &[&issuer]);
        let wide = bundle(&[&leaf], &[&issuer, &testing::root("company")]);
        for (trust, node, want) in [
            ("[/root.crt]", &wide, &[Reason::SuperUsersFromOtherCa][..]),
            ("[/root.crt]", &narrow, &[]),
            ("[]", &wide, &[]),
        ] {
            let settings = format!(
                "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: a\nkafkaVersion: 4.4.0\n\
                 clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\npools: [{{statefulSet: a, roles: [broker, controller], replicas: 1}}]\n\
                 certificates: {{node: {{trust: {trust}}}}}\n"
            );
            let cluster = cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap();
            let found = node_trust_warnings(&cluster, &[], &BTreeMap::from([("node", node)]));
            assert_eq!(Vec::from_iter(found.iter().map(|finding| finding.reason)), want, "{trust}");
        }
    }

    #[test]
    fn only_listeners_that_give_super_users_get_a_warning() {
        let root = testing::root("root");
        let issuer = root.sign(testing::ca_params("issuer"));
        let leaf = issuer.sign(testing::leaf_params("node", &["a"]));
        let narrow = bundle(&[&leaf, &issuer], &[&issuer]);
        let wide = bundle(&[&leaf, &issuer], &[&issuer, &root]);
        for (node, clients, listener, super_users, want) in [
            (&wide, &wide, "certificate: node", "", &[Reason::TrustAnchorAboveIssuer][..]),
            (&narrow, &wide, "certificate: clients", "'User:CN=admin'", &[Reason::SuperUsersFromOtherCa]),
            (&narrow, &wide, "certificate: clients", "", &[]),
            (&narrow, &narrow, "certificate: clients", "'User:CN=admin'", &[]),
            (&narrow, &wide, "certificate: clients, allowSuperUsers: false", "'User:CN=admin'", &[]),
            (&narrow, &wide, "certificate: clients, clientAuth: none", "'User:CN=admin'", &[]),
        ] {
            let settings = format!(
                "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: a\nkafkaVersion: 4.4.0\n\
                 clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\npools: [{{statefulSet: a, roles: [broker, controller], replicas: 1}}]\n\
                 certificates: {{clients: {{}}}}\nlisteners: [{{name: A, port: 1, for: [controllers]}}, \
                 {{name: B, port: 2, for: [brokers]}}, {{name: C, port: 3, for: [clients], {listener}}}]\n\
                 superUsers: [{super_users}]\n"
            );
            let cluster = cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap();
            let found = node_trust_warnings(&cluster, &[], &BTreeMap::from([("node", node), ("clients", clients)]));
            assert_eq!(Vec::from_iter(found.iter().map(|finding| finding.reason)), want, "{listener}");
        }
    }
}
