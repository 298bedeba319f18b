//! Changes after which nodes may not trust or authorize each other.

use crate::base::{Finding, Reason};
use crate::cluster::access_rules::{LISTENER_FOR_OTHER_CAS, broker_lines, super_user_certificates};
use crate::cluster::certificate::CertificateConfig;
use crate::cluster::change::update::{NodeConnection, SettingsUpdate, changed_keys, needs_care, needs_stages};
use crate::cluster::derived_properties::super_users;
use crate::cluster::listener_settings::ClientAuth;
use crate::cluster::model::Cluster;
use crate::cluster::principal_mapping::demoted_principals;
use crate::cluster::settings::Authorizer;

pub(super) fn issuers(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = update.obstacles(|NodeConnection { client, server, used, served }| {
        issuer_finding(client.certificate(used)?, server.certificate(served?)?)
    });
    let of_agents = update.obstacles(|NodeConnection { client, server, .. }| {
        issuer_finding(client.agent_certificate()?, server.agent_certificate()?)
    });
    for finding in of_agents {
        if !findings.contains(&finding) {
            findings.push(finding);
        }
    }
    findings
}

/// The CAs themselves are unknown here. Both can be in the files of `trust`, or in a mounted `ca.crt`.
fn issuer_finding(one: &CertificateConfig, other: &CertificateConfig) -> Option<Finding> {
    if one.has_issuer_of(other) {
        return None;
    }
    let key = if one.name == other.name {
        format!("certificates.{}.source", one.name)
    } else {
        "listeners[].certificate".to_owned()
    };
    if [one, other].iter().all(|side| side.is_from_files() || !side.trust_anchor_files.is_empty()) {
        return Some(needs_care(&format!(
            "{key}: every running pod must already trust the new CA, and every new pod must trust the old CA: put \
             both CAs in `trust` or in ca.crt"
        )));
    }
    let problem = format!("{key}: old and new nodes would reject each other, unless both sources have the same CA");
    let stages = "1. mount the old and the new CA, list both in `trust` of the certificates, accept SuperUsersFromOtherCa, \
                  and give both to the clients; 2. make this change; 3. remove them from `trust`";
    Some(needs_stages(&problem, stages))
}

pub(super) fn trust(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let warnings = before.certificates.iter().filter_map(|(name, old)| {
        let kept = &now.certificates.get(name)?.trust_anchor_files;
        let file = old.trust_anchor_files.iter().find(|file| !kept.contains(file))?.display();
        Some(needs_care(&format!(
            "certificates.{name}.trust: make sure that no running node and no client still depends on {file}"
        )))
    });
    warnings.chain(added_node_trust(before, now)).collect()
}

/// Only the paths are known here, so a file with the nodes' own issuer is refused too.
fn added_node_trust(before: &Cluster, now: &Cluster) -> Vec<Finding> {
    let known = Vec::from_iter(super_user_certificates(before).into_iter().flat_map(|one| &one.trust_anchor_files));
    let mut refusals = Vec::new();
    for certificate in super_user_certificates(now) {
        for file in certificate.trust_anchor_files.iter().filter(|file| !known.contains(file)) {
            let message = format!(
                "certificates.{}.trust: each CA in {} could issue a certificate for the nodes' super user. Unless \
                 that CA issues the nodes' certificates, use {LISTENER_FOR_OTHER_CAS}",
                certificate.name,
                file.display()
            );
            refusals.push(Finding::refusal(Reason::SuperUsersFromOtherCa, message));
        }
    }
    refusals
}

pub(super) fn principals(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let SettingsUpdate { before, now, .. } = update;
    let mut findings = update.obstacles(|connection| {
        let principal = denied_principal(connection)?;
        let problem = format!(
            "{}: some nodes would authenticate as {principal}, which the other nodes deny",
            principal_keys(connection)?
        );
        let stages = "1. add the old and the new principal of the nodes to superUsers; 2. make this change; 3. remove \
                      a principal from superUsers only when no node uses it";
        Some(needs_stages(&problem, stages))
    });
    match (before.authorizer, now.authorizer) {
        (Authorizer::None, Authorizer::Standard) => findings.push(needs_care(
            "authorizer: restarted brokers deny all clients without ACLs; until their ACLs exist, list the clients in \
             superUsers",
        )),
        (Authorizer::Standard, Authorizer::None) => {
            findings.push(needs_care("authorizer: every client may then do everything, regardless of the ACLs"));
        }
        (Authorizer::Standard, Authorizer::Standard) => {
            if uses_logins(now) && before.super_users.iter().any(|user| !now.super_users.contains(user)) {
                findings.push(needs_care("superUsers: keep the users with which the nodes authenticate to each other"));
            }
        }
        (Authorizer::None, Authorizer::None) => {}
    }
    findings
}

/// With SASL, the principal is in a JAAS line, which may be in a Secret.
fn denied_principal(NodeConnection { client, server, used, served }: NodeConnection<'_>) -> Option<String> {
    let served = served.filter(|served| served.security_protocol == used.security_protocol)?;
    let certificate = if served.client_auth == ClientAuth::None { None } else { client.certificate(used) };
    let principal = certificate.map_or_else(|| "User:ANONYMOUS".to_owned(), CertificateConfig::principal);
    let is_demoted = demoted_principals(server, served, &broker_lines(server)).contains(&principal);
    (!used.security_protocol.has_sasl() && (is_demoted || denies(server, &principal))).then_some(principal)
}

fn principal_keys(NodeConnection { client, server, used, served }: NodeConnection<'_>) -> Option<String> {
    let served = served?;
    let own = client.certificate(used).map(CertificateConfig::principal);
    let of_server = server.certificate(served).map(CertificateConfig::principal);
    let common_name = format!("certificates.{}.commonName", used.certificate.as_deref().unwrap_or_default());
    let keys = changed_keys(&[
        (&common_name, own != of_server),
        ("listeners[].certificate", used.certificate != served.certificate),
        ("listeners[].clientAuth", used.client_auth != served.client_auth),
        ("authorizer", client.authorizer != server.authorizer),
        ("superUsers", client.super_users != server.super_users),
        ("properties", allows_everyone(client) != allows_everyone(server)),
    ]);
    Some(keys.unwrap_or_else(|| "listeners".to_owned()))
}

/// An agent that cannot query the other nodes permits no stop.
pub(super) fn agent_login(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let SettingsUpdate { before, now, .. } = update;
    let mut findings = update.obstacles(|NodeConnection { client, server, served, .. }| {
        let login = client.agent.sasl.as_ref()?;
        let served = served.filter(|served| served.security_protocol.has_sasl())?;
        if served.sasl_mechanisms.contains(&login.mechanism) && !denies(server, &format!("User:{}", login.username)) {
            return None;
        }
        let problem = format!("agent.sasl: some nodes would not accept {} with {}", login.username, login.mechanism);
        let stages = "1. add the new user to superUsers, and its mechanism to saslMechanisms; 2. change agent.sasl; \
                      3. remove the old ones";
        Some(needs_stages(&problem, stages))
    });
    if uses_logins(now) && (before.agent.sasl != now.agent.sasl || !uses_logins(before)) {
        findings.push(needs_care(
            "agent.sasl: the rolling restart stalls unless the agents have SASL credentials that both old and new \
             nodes accept",
        ));
    }
    findings
}

fn uses_logins(cluster: &Cluster) -> bool {
    cluster.listeners.iter().any(|listener| listener.is_between_nodes() && listener.security_protocol.has_sasl())
}

fn denies(cluster: &Cluster, principal: &str) -> bool {
    let is_super_user = super_users(cluster).iter().any(|user| user == principal);
    cluster.authorizer == Authorizer::Standard && !is_super_user && !allows_everyone(cluster)
}

fn allows_everyone(cluster: &Cluster) -> bool {
    cluster.pools.iter().all(|pool| {
        let value = cluster.properties.value(pool.roles, "allow.everyone.if.no.acl.found");
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    })
}
