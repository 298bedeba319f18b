//! Finds the clients of a cluster that has no ACL at all, as after an upgrade without the values for `clients.allow`.

use std::collections::BTreeSet;

use crate::base::Reason;
use crate::clients::ObservedClient;
use crate::cluster::{Cluster, needs_acls};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::Snapshot;

/// A new cluster has no ACL either, so a listener with TLS counts only after a client has connected.
pub(crate) fn check_lockout(
    settings: &Cluster,
    snapshots: &[&Snapshot],
    clients: &[ObservedClient],
) -> Option<DoctorFinding> {
    let mut reports = snapshots.iter().filter_map(|snapshot| snapshot.rights.as_ref());
    if !needs_acls(settings) || !reports.any(|rights| rights.in_force && rights.has_no_acls) {
        return None;
    }

    // A super user that is no subject may be the principal of any client, by its login or by a mapping rule.
    let of_agent = settings.agent.sasl.as_ref().map(|login| format!("User:{}", login.username));
    if settings.super_users.iter().any(|user| !user.contains('=') && Some(user) != of_agent.as_ref()) {
        return None;
    }

    let mut denied = BTreeSet::new();
    for listener in settings.listeners.iter().filter(|listener| listener.is_for_clients()) {
        let anybody = format!("the clients of {}", listener.name);
        for client in clients.iter().filter(|client| !client.is_node && client.listener.as_str() == listener.name) {
            denied.insert(client.certificate.as_ref().map_or(anybody.clone(), |one| format!("User:{}", one.subject)));
        }
        if listener.certificate.is_none() {
            denied.insert(anybody);
        }
    }
    denied.retain(|principal| !settings.super_users.contains(principal));
    if denied.is_empty() {
        return None;
    }

    let cause = "Kafka has no ACL for the host *, and denies clients without an ACL; add entries for these clients \
        to clients.allow";
    let found = CheckedObject::new(DoctorArea::Kafka, "ACLs").warning(Reason::RightsNotInForce, cause);
    Some(found.with_evidence_lines(denied).with_next(NextCommand::Clients))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::testing::{certificate, client};
    use crate::cluster::parse_settings;
    use crate::health::RightsSnapshot;
    use crate::health::testing::full_snapshot;

    #[test]
    fn only_clients_that_kafka_denies_are_reported() {
        let shop = [client(&certificate("CN=shop", "1a"), 0)];
        for (more, has_no_acls, clients, want) in [
            ("", true, &shop[..], true),
            ("superUsers: ['User:CN=admin']", true, &shop, true),
            ("", true, &[], false),
            ("", false, &shop, false),
            ("superUsers: ['User:CN=shop']", true, &shop, false),
            ("properties: {all: {allow.everyone.if.no.acl.found: true}}", true, &shop, false),
        ] {
            let text = format!(
                "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nkafkaVersion: 4.4.0\n{more}\n\
                 pools: [{{statefulSet: events, roles: [broker, controller], replicas: 3}}]\n\
                 certificates: {{node: {{source: {{signer: {{}}}}}}}}"
            );
            let settings = parse_settings("cluster.yaml", text.as_bytes()).unwrap();
            let revision = settings.rights.revision();
            let mut snapshot = full_snapshot();
            snapshot.rights = Some(RightsSnapshot {
                revision,
                in_force: true,
                taken_over: None,
                has_no_acls,
                denies_by_default: true,
            });
            assert_eq!(check_lockout(&settings, &[&snapshot], clients).is_some(), want, "{more} {has_no_acls}");
        }
    }
}
