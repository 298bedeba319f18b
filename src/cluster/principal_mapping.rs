//! The rules that kraftlet puts before the users' `ssl.principal.mapping.rules` (KIP-371).
//!
//! `super.users` applies to all listeners, and only the principal of a subject can differ between them. Kafka takes the
//! first rule that matches (SslPrincipalMapper). So the users' rules still apply to all other subjects.

use std::collections::BTreeSet;

use crate::cluster::certificate::CertificateConfig;
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::{ClientAuth, SecurityProtocol};
use crate::cluster::model::{Cluster, ClusterNode};
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::settings::Authorizer;

pub const RULES_KEY: &str = "ssl.principal.mapping.rules";

pub const BUILDER_KEY: &str = "principal.builder.class";

pub(crate) const DEFAULT_BUILDER: &str = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";

/// The listener at which the brokers' own clients for tiered storage connect.
pub(super) const LISTENER_KEY: &str = "remote.log.metadata.manager.listener.name";

/// The rules of each listener that needs any. `user_lines` have increasing precedence.
pub(super) fn mapping_lines(
    cluster: &Cluster,
    node: &ClusterNode,
    super_users: &[String],
    user_lines: &[PropertyLine],
) -> Vec<PropertyLine> {
    if cluster.authorizer == Authorizer::None {
        return Vec::new();
    }
    let names: Vec<&str> = super_users.iter().filter_map(|principal| principal.strip_prefix("User:")).collect();
    let mut lines = Vec::new();
    // With SASL, Kafka takes the principal from the login.
    for listener in cluster.listeners_of(node).filter(|listener| listener.security_protocol == SecurityProtocol::Ssl) {
        let user_rules = listener_value(user_lines, listener, RULES_KEY);
        let demoted = demoted_principals(cluster, listener, user_lines);
        let mut rules: Vec<String> = if !listener.allows_super_users {
            names.iter().map(|name| demoting_rule(name, user_rules.is_some())).collect()
        } else if !demoted.is_empty() {
            let names = demoted.iter().filter_map(|principal| principal.strip_prefix("User:"));
            names.map(|name| node_demoting_rule(name, user_rules.is_some())).collect()
        } else if listener.is_between_nodes() && user_rules.is_some() {
            names
                .iter()
                .filter(|name| is_node_subject(cluster, listener, name))
                .map(|name| keeping_rule(name))
                .collect()
        } else {
            continue;
        };
        rules.push(user_rules.unwrap_or("DEFAULT").to_owned());
        lines.push(PropertyLine::new(listener.property_key(RULES_KEY), rules.join(","), PropertyOrigin::Derived));
    }
    lines
}

/// The principals of the nodes, if the listener is for clients alone and may trust a further CA, which could issue them.
/// Those that `superUsers` names stay super users. A principal builder of the user may apply the rules, or ignore them.
pub fn demoted_principals(cluster: &Cluster, listener: &Listener, lines: &[PropertyLine]) -> Vec<String> {
    let Some(certificate) = cluster.certificate(listener) else { return Vec::new() };
    let between_nodes = cluster.listeners.iter().filter(|one| one.is_between_nodes());
    let of_nodes = Vec::from_iter(between_nodes.filter_map(|one| cluster.certificate(one)));

    // In the nodes' certificate, `trust` may replace a root that another certificate of the same source keeps.
    let has_same_anchors = |one: &&CertificateConfig| {
        one.has_issuer_of(certificate) && (one.trust_anchor_files.is_empty() || one.is_from_signer())
    };
    let may_trust_further_ca = !certificate.trust_anchor_files.is_empty() || !of_nodes.iter().any(has_same_anchors);
    let is_for_storage =
        listener_value(lines, listener, LISTENER_KEY).is_some_and(|name| name.eq_ignore_ascii_case(&listener.name));
    let applies_rules = cluster.authorizer != Authorizer::None
        && listener.security_protocol == SecurityProtocol::Ssl
        && listener.client_auth != ClientAuth::None;
    if listener.is_between_nodes() || is_for_storage || !may_trust_further_ca || !applies_rules {
        return Vec::new();
    }

    let principals = BTreeSet::from_iter(of_nodes.into_iter().map(CertificateConfig::principal));
    principals.into_iter().filter(|principal| !cluster.super_users.contains(principal)).collect()
}

/// A message for each listener without super users whose rules a class of the user could ignore.
pub(super) fn mapping_violations(cluster: &Cluster, node: &ClusterNode, lines: &[PropertyLine]) -> Vec<String> {
    let listeners = cluster.listeners_of(node).filter(|listener| !listener.allows_super_users);
    let with_builder = listeners.filter(|listener| has_own_builder(lines, listener));
    let want = format!("remove {BUILDER_KEY} from this listener, because only Kafka's own class applies {RULES_KEY}");
    with_builder.map(|listener| format!("listener {} has allowSuperUsers: false; {want}", listener.name)).collect()
}

pub fn has_own_builder(lines: &[PropertyLine], listener: &Listener) -> bool {
    listener_value(lines, listener, BUILDER_KEY).is_some_and(|class| class != DEFAULT_BUILDER)
}

/// Whether rules may give a subject another principal on this listener.
pub fn has_rules(lines: &[PropertyLine], listener: &Listener) -> bool {
    listener.security_protocol == SecurityProtocol::Ssl && listener_value(lines, listener, RULES_KEY).is_some()
}

/// Whether a subject has the common name of the listener's certificate. A mounted one may have further attributes.
pub fn is_node_subject(cluster: &Cluster, listener: &Listener, subject: &str) -> bool {
    let Some(certificate) = cluster.certificate(listener) else { return false };
    subject.split(',').any(|attribute| attribute.strip_prefix("CN=") == Some(&certificate.common_name))
}

/// Whether SslPrincipalMapper can split the rules. It skips a malformed line, and the patterns are not checked.
pub(crate) fn is_well_formed(rules: &str) -> bool {
    if rules.contains(['\n', '\r']) {
        return true;
    }
    let mut rest = rules.trim_start_matches([',', ' ', '\t']);
    while !rest.is_empty() {
        let after_rule = rest.strip_prefix("DEFAULT").or_else(|| {
            let after = after_slash(after_slash(rest.strip_prefix("RULE:")?)?)?;
            Some(after.strip_prefix(['L', 'U']).unwrap_or(after))
        });
        match after_rule.map(str::trim_start) {
            Some(after) if after.is_empty() || after.starts_with(',') => {
                rest = after.trim_start_matches([',', ' ', '\t'])
            }
            Some(_) | None => return false,
        }
    }
    true
}

/// The text after the first slash that is not escaped.
fn after_slash(text: &str) -> Option<&str> {
    let mut characters = text.chars();
    loop {
        match characters.next()? {
            '/' => return Some(characters.as_str()),
            '\\' => drop(characters.next()),
            _ => {}
        }
    }
}

/// The listener's own value, or else the general one. Of several lines, the last counts.
pub fn listener_value<'a>(lines: &'a [PropertyLine], listener: &Listener, key: &str) -> Option<&'a str> {
    let value = |key: &str| lines.iter().rfind(|line| line.key == key).map(|line| line.value.trim());
    value(&listener.property_key(key)).or_else(|| value(key))
}

fn keeping_rule(subject: &str) -> String {
    format!("RULE:^({})$/$1/", escaped(subject))
}

/// Rules of users can cut a name out of any subject that contains it, and change its case. Without them, only the name
/// itself is a super user.
fn demoting_rule(name: &str, has_user_rules: bool) -> String {
    let name = escaped(name);
    let pattern = if has_user_rules { format!("(?isu)^(.*{name}.*)$") } else { format!("^({name})$") };
    format!("RULE:{pattern}/unprivileged:$1/")
}

/// The user has not asked for this rule, so it spares a client whose name only begins like that of the nodes.
fn node_demoting_rule(name: &str, has_user_rules: bool) -> String {
    if !has_user_rules {
        return demoting_rule(name, false);
    }
    format!(r"RULE:(?isu)^(.*{}(?![\w-]).*)$/unprivileged:$1/", escaped(name))
}

/// A pattern that matches this text. A slash would end the pattern of a rule.
fn escaped(text: &str) -> String {
    let mut pattern = String::new();
    for character in text.chars() {
        if r"\/.^$*+?()[]{}|".contains(character) {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_matched_as_plain_text() {
        assert_eq!(keeping_rule(r"CN=a.b,O=A\, B/C (x)"), r"RULE:^(CN=a\.b,O=A\\, B\/C \(x\))$/$1/");
    }

    #[test]
    fn rules_of_users_widen_the_demotion() {
        assert_eq!(demoting_rule("admin", false), "RULE:^(admin)$/unprivileged:$1/");
        assert_eq!(demoting_rule("admin", true), "RULE:(?isu)^(.*admin.*)$/unprivileged:$1/");
    }
}
