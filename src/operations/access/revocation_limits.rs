//! Notes for the output of `revoke`: certificates that stay valid, and applications that can get a new one.

use std::collections::BTreeSet;

use crate::cluster::Cluster;
use crate::operations::access::selection::RevocationTarget;
use crate::state::RevocationList;

/// One sentence for each limit. `settings` is `None` if they cannot be read.
pub(crate) fn limits(target: &RevocationTarget, changes: &RevocationList, settings: Option<&Cluster>) -> Vec<String> {
    let has_group = changes.entries().any(|entry| entry.group.is_some());
    let mut limits = Vec::new();
    match target {
        RevocationTarget::Subject(subject) => {
            if changes.entries().all(|entry| entry.group.is_some()) {
                limits
                    .push(format!("no node has seen User:{subject}; check the spelling with kubectl kraftlet clients"));
            }
            if !has_group || settings.is_none_or(trusts_other_cas) {
                limits.push(OTHER_CAS.to_owned());
            }
        }
        RevocationTarget::Application(pod) if !has_group || pod.unstamped_serials().next().is_some() => {
            limits.push(format!(
                "{} may have certificates that no node has seen, because their serial numbers do not identify the \
                 pod; use --principal to revoke all certificates that the signer has issued",
                pod.pod
            ));
        }
        RevocationTarget::Node(_) if !has_group => limits.push(OTHER_CAS.to_owned()),
        RevocationTarget::Application(_)
        | RevocationTarget::Node(_)
        | RevocationTarget::Serials(_)
        | RevocationTarget::Certificate(_) => {}
    }
    let policy = settings.and_then(|settings| settings.clients.as_ref());
    let subjects = changes.entries().filter_map(|entry| entry.subject.as_ref()?.as_str().strip_prefix("CN="));
    for name in BTreeSet::from_iter(subjects.filter(|name| policy.is_some_and(|policy| policy.has_name(name)))) {
        limits.push(format!(
            "clients.allow still permits User:CN={name}, so a new pod or a renewal gets a new certificate. After a \
             leak, replace the application's pods now; to lock the application out, remove it from clients.allow and \
             run this command again"
        ));
    }
    limits
}

const OTHER_CAS: &str = "certificates from CAs other than the signer's are revoked only if a node reports them; \
    revoke the others with --serial or --file, or in a CRL";

fn trusts_other_cas(settings: &Cluster) -> bool {
    let mut used = settings.listeners.iter().filter_map(|listener| settings.certificate(listener));
    used.any(|certificate| !certificate.is_from_signer() || !certificate.trust_anchor_files.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::reporting::BoundedText;
    use crate::cluster::parse_settings;
    use crate::state::testing::{revocation, subject_group};

    fn settings(more: &str, clients: &str) -> Cluster {
        let text = format!(
            "{{apiVersion: kraftlet.dev/v1, kind: KafkaCluster, name: events, kafkaVersion: 4.4.0, \
             clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw, pools: [{{statefulSet: kafka, roles: [broker, controller], replicas: 1}}], \
             certificates: {{node: {{source: {{signer: {{}}}}{more}}}}}{clients}}}"
        );
        parse_settings("cluster.yaml", text.as_bytes()).unwrap()
    }

    #[test]
    fn each_limit_is_named() {
        let allow = ", clients: {allow: [{namespace: apps, serviceAccount: web, commonName: shop}]}";
        let seen = vec![revocation("1", 0), subject_group(0)];
        for (entries, settings, want) in [
            (seen.clone(), Some(settings("", "")), None),
            (seen.clone(), Some(settings(", trust: [/trust/partners.crt]", "")), Some("certificates from CAs other")),
            (seen.clone(), None, Some("certificates from CAs other")),
            (vec![revocation("1", 0)], Some(settings("", "")), Some("certificates from CAs other")),
            (vec![subject_group(0)], Some(settings("", "")), Some("no node has seen User:CN=shop")),
            (seen, Some(settings("", allow)), Some("clients.allow still permits User:CN=shop")),
        ] {
            let target = RevocationTarget::Subject(BoundedText::new("CN=shop"));
            let found = limits(&target, &entries.into(), settings.as_ref());
            assert_eq!(found.len(), usize::from(want.is_some()), "{found:?}");
            assert!(found.iter().zip(want).all(|(found, want)| found.starts_with(want)), "{found:?}");
        }
    }
}
