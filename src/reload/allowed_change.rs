//! Predicts whether a running Kafka accepts a new leaf through the Admin API, before anything is installed.
//!
//! Kafka's response is always OK; the decision follows later, and only Kafka's log shows it.
//! SslFactory.validateReconfiguration rejects a leaf with another subject or with fewer names. On the inter-broker
//! listener, a handshake between the old store and the new one must succeed in both directions. Kafka reads
//! `ssl.allow.*` (KIP-978) only when it starts.

use std::collections::BTreeSet;
use std::time::SystemTime;

use crate::base::{Reason, ReportedError};
use crate::certificates::CertificateBundle;
use crate::pki;
use crate::pki::Certificate;
use crate::reload::listener::{ListenerPurpose, NodeListener};
use crate::reload::node_properties::NodeProperties;

/// Why Kafka would keep `old` instead of `new` on these listeners; empty if it would accept `new`. The listeners must
/// take leaf and trust anchors from one store and reload through the Admin API.
///
/// Validity dates are checked by preflight. A leaf that is not valid at `now` is verified for a time at which it is.
pub fn change_refusals<'a>(
    properties: &NodeProperties,
    listeners: impl IntoIterator<Item = &'a NodeListener>,
    old: &CertificateBundle,
    new: &CertificateBundle,
    now: SystemTime,
) -> Vec<ReportedError> {
    let mut refusals = Vec::new();
    let (old_subject, new_subject) = (old.leaf().subject(), new.leaf().subject());
    let names = |bundle: &CertificateBundle| -> BTreeSet<String> { bundle.leaf().host_names().into_iter().collect() };
    // Additional names are allowed.
    let missing: Vec<String> = names(old).difference(&names(new)).cloned().collect();
    let is_trusted = |pair: &CertificateBundle, anchors: &[Certificate]| {
        pki::verify_chain(pair.leaf(), pair.intermediates(), anchors, pair.valid_time(now), None).is_ok()
    };
    for listener in listeners {
        let mut refuse = |reason, cause: String| {
            let message = format!("listener {}: Kafka would keep the old certificate: {cause}", listener.name);
            refusals.push(ReportedError::new(reason, message));
        };
        // As ConfigDef parses a boolean.
        let is_true = |value: &str| value.eq_ignore_ascii_case("true");
        let allowed = |key| properties.listener_value(&listener.name, key).is_some_and(is_true);
        // KAFKA-14770: the names are compared as text, so another encoding is no change.
        if !old_subject.eq_ignore_ascii_case(new_subject) && !allowed("ssl.allow.dn.changes") {
            let change = format!("the subject would change from {old_subject:?} to {new_subject:?}");
            refuse(Reason::LeafSubjectChanged, format!("{change}, and ssl.allow.dn.changes is not true"));
        }
        if !missing.is_empty() && !allowed("ssl.allow.san.changes") {
            let missing = missing.join(", ");
            refuse(
                Reason::LeafNamesMissing,
                format!("the new certificate lacks {missing}, and ssl.allow.san.changes is not true"),
            );
        }
        // SslFactory.SslEngineValidator, which runs for the inter-broker listener only.
        if listener.purpose != ListenerPurpose::Brokers {
            continue;
        }
        if !is_trusted(new, old.anchors()) {
            let leaf = new.leaf().fingerprint().short();
            let cause = format!("the installed trust anchors do not verify the new certificate {leaf}");
            refuse(Reason::NewLeafNotTrusted, format!("{cause}: install trust anchors with both CAs first"));
        }
        if !is_trusted(old, new.anchors()) {
            // The old leaf must be replaced before its CA is removed from the trust anchors.
            let leaf = old.leaf().fingerprint().short();
            let cause = format!("the new trust anchors do not verify certificate {leaf}, which is in use");
            refuse(Reason::CurrentLeafNotTrusted, cause);
        }
    }
    refusals
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;
    use crate::pki::testing::TestCertificate;
    use crate::reload::listener;

    fn bundle(
        ca: &TestCertificate,
        trusted: &[&TestCertificate],
        common_name: &str,
        hosts: &[&str],
    ) -> CertificateBundle {
        let leaf = ca.sign(testing::leaf_params(common_name, hosts));
        let anchors = trusted.iter().map(|ca| ca.certificate.clone());
        CertificateBundle::new(leaf.private_key(), leaf.certificate.clone(), Vec::new(), anchors)
    }

    fn check(more: &str, old: &CertificateBundle, new: &CertificateBundle, want: &[&str]) {
        let lines = format!(
            "listeners=INTERNAL://a:1,EXTERNAL://a:2\nlistener.security.protocol.map=INTERNAL:SSL,EXTERNAL:SSL\n\
             inter.broker.listener.name=INTERNAL\n{more}"
        );
        let properties = NodeProperties::parse(lines.as_bytes()).unwrap();
        let listeners = listener::listeners(&properties).unwrap();
        let masked = |message: String| {
            message
                .replace(&old.leaf().fingerprint().short(), "<old>")
                .replace(&new.leaf().fingerprint().short(), "<new>")
        };
        let found: Vec<String> = change_refusals(&properties, &listeners, old, new, testing::now())
            .iter()
            .map(|refusal| masked(format!("{}: {refusal}", refusal.reason().name())))
            .collect();
        assert_eq!(found, want, "{more}");
    }

    #[test]
    fn another_subject_is_refused_unless_allowed() {
        let ca = testing::root("ca");
        let (old, new) = (bundle(&ca, &[&ca], "node", &["a"]), bundle(&ca, &[&ca], "other", &["a"]));
        let refusal = |listener| {
            format!(
                "LeafSubjectChanged: listener {listener}: Kafka would keep the old certificate: the subject would \
                 change from \"CN=node\" to \"CN=other\", and ssl.allow.dn.changes is not true"
            )
        };
        check("", &old, &new, &[&refusal("INTERNAL"), &refusal("EXTERNAL")]);
        check("listener.name.internal.ssl.allow.dn.changes=true", &old, &new, &[&refusal("EXTERNAL")]);
        check("ssl.allow.dn.changes=TRUE", &old, &new, &[]);
        check("", &old, &bundle(&ca, &[&ca], "Node", &["a"]), &[]);
    }

    #[test]
    fn fewer_names_are_refused_and_more_are_accepted() {
        let ca = testing::root("ca");
        let [few, many] = [&["a"][..], &["a", "b", "10.0.0.1"]].map(|hosts| bundle(&ca, &[&ca], "node", hosts));
        let refusal = |listener| {
            format!(
                "LeafNamesMissing: listener {listener}: Kafka would keep the old certificate: the new certificate \
                 lacks 10.0.0.1, b, and ssl.allow.san.changes is not true"
            )
        };
        check("", &few, &many, &[]);
        check("", &many, &few, &[&refusal("INTERNAL"), &refusal("EXTERNAL")]);
        check("ssl.allow.san.changes=true", &many, &few, &[]);
    }

    #[test]
    fn inter_broker_leaves_must_verify_each_other() {
        let (old_ca, new_ca) = (testing::root("old"), testing::root("new"));
        let of = |ca, trusted: &[&TestCertificate]| bundle(ca, trusted, "node", &["a"]);
        let ahead = "NewLeafNotTrusted: listener INTERNAL: Kafka would keep the old certificate: the installed trust \
            anchors do not verify the new certificate <new>: install trust anchors with both CAs first";
        let drops = "CurrentLeafNotTrusted: listener INTERNAL: Kafka would keep the old certificate: the new trust \
            anchors do not verify certificate <old>, which is in use";
        let old = of(&old_ca, &[&old_ca]);
        let both = of(&old_ca, &[&old_ca, &new_ca]);
        check("", &old, &of(&new_ca, &[&new_ca]), &[ahead, drops]);
        check("", &old, &of(&new_ca, &[&old_ca, &new_ca]), &[ahead]);
        check("", &both, &of(&new_ca, &[&new_ca]), &[drops]);
        check("", &old, &both, &[]);
        check("", &both, &of(&new_ca, &[&old_ca, &new_ca]), &[]);
        check("", &of(&new_ca, &[&old_ca, &new_ca]), &of(&new_ca, &[&new_ca]), &[]);
    }

    #[test]
    fn expired_old_leaf_does_not_cause_a_refusal() {
        let ca = testing::root("ca");
        let mut params = testing::leaf_params("node", &["a"]);
        params.not_before = (testing::now() - testing::days(3)).into();
        params.not_after = (testing::now() - testing::days(2)).into();
        let leaf = ca.sign(params);
        let anchors = [ca.certificate.clone()];
        let old = CertificateBundle::new(leaf.private_key(), leaf.certificate.clone(), Vec::new(), anchors);
        check("", &old, &bundle(&ca, &[&ca], "node", &["a"]), &[]);
    }
}
