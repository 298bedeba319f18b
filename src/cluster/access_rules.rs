//! Warnings about settings that give clients less or more access than it seems.
//!
//! In all functions, `user_lines` have increasing precedence.

use std::collections::BTreeSet;

use crate::base::reporting::named;
use crate::base::{Finding, Reason};
use crate::cluster::certificate::CertificateConfig;
use crate::cluster::client_rights::ClientRight;
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::ClientAuth;
use crate::cluster::model::Cluster;
use crate::cluster::principal_mapping;
use crate::cluster::property_check::property_warning;
use crate::cluster::property_keys::{AUTHORIZER_KEY, STANDARD_AUTHORIZER};
use crate::cluster::property_line::PropertyLine;
use crate::cluster::server_properties::properties_from_settings;
use crate::cluster::settings::Authorizer;

pub(crate) const ALLOW_EVERYONE_KEY: &str = "allow.everyone.if.no.acl.found";

pub(crate) const ANONYMOUS: &str = "User:ANONYMOUS";

/// What both refusals of a further CA in the nodes' `trust` advise.
pub const LISTENER_FOR_OTHER_CAS: &str =
    "a separate listener for the clients of that CA, like COMPANY in docs/how-to/other-clients.md#clients-of-other-cas";

/// The certificates of which each trust anchor can issue the nodes' super user.
pub fn super_user_certificates(cluster: &Cluster) -> Vec<&CertificateConfig> {
    if cluster.authorizer == Authorizer::None {
        return Vec::new();
    }
    let listeners = cluster.listeners.iter().filter(|one| one.is_between_nodes() && one.takes_super_users_by_subject());
    let used = Vec::from_iter(listeners.filter_map(|listener| cluster.certificate(listener)));
    cluster.certificates.values().filter(|certificate| used.contains(certificate)).collect()
}

pub(crate) fn access_warnings(cluster: &Cluster, user_lines: &[PropertyLine]) -> Vec<Finding> {
    let ineffective = ineffective_right(cluster, user_lines).or_else(|| foreign_principal(cluster, user_lines));
    let mut warnings = Vec::from_iter(ineffective.map(|cause| property_warning(Reason::RightsNotInForce, &cause)));

    if is_open_without_acls(cluster, user_lines) && !cluster.rights.entries.is_empty() {
        let message = format!(
            "with {ALLOW_EVERYONE_KEY}, an ACL locks all other clients out of its topic or group, and removing the \
             ACL opens it to everyone: add an entry for each client, then remove this property"
        );
        warnings.push(property_warning(Reason::OtherClientsAffected, &message));
    }

    for listener in listeners_of_anonymous_super_users(cluster) {
        warnings.push(property_warning(Reason::OtherClientsAffected, &describe_anonymous(listener)));
    }
    warnings
}

/// Why Kafka would not apply some right to its clients.
pub fn ineffective_right(cluster: &Cluster, user_lines: &[PropertyLine]) -> Option<String> {
    if cluster.authorizer == Authorizer::None && !cluster.rights.entries.is_empty() {
        let message = "the permissions in clients.allow have no effect, and every client may do everything: remove \
                       `authorizer: none`";
        return Some(message.to_owned());
    }

    if let Some(policy) = &cluster.clients
        && cluster.rights.has_derived_principals
        && maps_subjects(&policy.listener, user_lines)
    {
        return Some(format!(
            "listener {} may map User:CN=<name> to another principal: set `principal` in each entry of clients.allow \
             that has permissions",
            policy.listener.name
        ));
    }

    let has_only_subjects = has_only_subjects(cluster, user_lines);
    cluster.rights.entries.keys().find_map(|right| {
        let of_principal = if has_only_subjects { unmatched_subject(right) } else { None };
        let problem = of_principal.or_else(|| unmatched_pattern(right))?;
        Some(format!("clients.allow: the entry for the {} {problem}", named("principal", &right.principal)))
    })
}

/// The lines that the settings give to brokers.
pub fn broker_lines(cluster: &Cluster) -> Vec<PropertyLine> {
    let pools = cluster.pools.iter().filter(|pool| pool.roles.is_broker());
    let roles = BTreeSet::from_iter(pools.map(|pool| pool.roles));
    roles.into_iter().flat_map(|roles| properties_from_settings(&cluster.properties, roles)).collect()
}

pub(crate) fn is_open_without_acls(cluster: &Cluster, user_lines: &[PropertyLine]) -> bool {
    let line = user_lines.iter().rfind(|line| line.key == ALLOW_EVERYONE_KEY);
    let may_be_true = |line: &PropertyLine| line.value.trim().eq_ignore_ascii_case("true") || line.value.contains("${");
    cluster.authorizer != Authorizer::None && line.is_some_and(may_be_true)
}

pub(crate) fn listeners_of_anonymous_super_users(cluster: &Cluster) -> impl Iterator<Item = &Listener> {
    let is_super_user =
        cluster.authorizer != Authorizer::None && cluster.super_users.iter().any(|user| user == ANONYMOUS);
    cluster.listeners.iter().filter(move |listener| {
        let is_open = !listener.security_protocol.has_sasl() && listener.client_auth != ClientAuth::Required;
        is_super_user && listener.is_for_clients() && is_open
    })
}

pub(crate) fn describe_anonymous(listener: &Listener) -> String {
    format!(
        "superUsers has {ANONYMOUS}, so any client of listener {} may do everything; set clientAuth: required, or a \
         securityProtocol with SASL, on all listeners for clients",
        listener.name
    )
}

pub(crate) fn has_own_authorizer(user_lines: &[PropertyLine]) -> bool {
    user_lines.iter().any(|line| line.key == AUTHORIZER_KEY && line.value != STANDARD_AUTHORIZER)
}

/// The warning about an entry whose ACLs are not for the certificate that its pods get.
fn foreign_principal(cluster: &Cluster, user_lines: &[PropertyLine]) -> Option<String> {
    let policy = cluster.clients.as_ref()?;
    if maps_subjects(&policy.listener, user_lines) || has_own_authorizer(user_lines) {
        return None;
    }
    let (subject, principal) = policy.foreign_principal()?;
    Some(format!(
        "an entry of clients.allow gives its pods a certificate for {subject}, but grants its ACLs to {principal}: \
         use commonName instead of principal, or add a second entry with only the principal"
    ))
}

fn maps_subjects(listener: &Listener, user_lines: &[PropertyLine]) -> bool {
    principal_mapping::has_rules(user_lines, listener) || principal_mapping::has_own_builder(user_lines, listener)
}

/// Whether each client is anonymous, or has the subject of its certificate as its name.
fn has_only_subjects(cluster: &Cluster, user_lines: &[PropertyLine]) -> bool {
    let mut of_brokers = cluster.listeners.iter().filter(|listener| !listener.is_for_controllers());
    !has_own_authorizer(user_lines)
        && of_brokers.all(|listener| !listener.security_protocol.has_sasl() && !maps_subjects(listener, user_lines))
}

/// Kafka compares the subject as `X500Principal.getName` writes it (RFC 2253).
fn unmatched_subject(right: &ClientRight) -> Option<&'static str> {
    let name = right.principal.strip_prefix("User:").unwrap_or_default();
    if name == "*" || right.principal == ANONYMOUS {
        return None;
    }
    let has_attribute =
        name.split_once('=').is_some_and(|(kind, _)| !kind.contains(|c: char| c.is_lowercase() || c == ' '));
    let has_blank = name.replace("\\,", "").contains(", ");
    (!has_attribute || has_blank).then_some(
        "has a principal that no listener gives to a client, expected a subject such as User:CN=shop or \
         User:CN=shop,O=example",
    )
}

fn unmatched_pattern(right: &ClientRight) -> Option<&'static str> {
    if right.pattern == ".*" || right.pattern.starts_with('^') || right.pattern.ends_with(".+") {
        return Some(
            "has a regular expression, which Kafka takes literally: use a name, a prefix followed by *, or \"*\"",
        );
    }
    right
        .pattern
        .contains(',')
        .then_some("has a name with a comma, which Kafka takes as one name: put each name in a separate item")
}
