//! Finds SASL/PLAIN users whose password is the reference of a config provider, or a placeholder.
//!
//! Kafka keeps a reference that it cannot resolve (`ConfigTransformer`). Its text, which is no secret, is then the password.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::base::{Finding, Reason};
use crate::cluster::listener::Listener;
use crate::cluster::listener_settings::SaslMechanism;
use crate::cluster::model::Cluster;
use crate::cluster::plain_handler::{JAAS_KEY, PLAIN_HANDLER, VALIDATOR_KEY, has_plain_nodes};
use crate::cluster::property_check::property_warning;
use crate::cluster::property_keys::references_in;

/// An option `user_NAME` of a JAAS line.
pub struct ReferencedPassword<'a> {
    pub user: &'a str,
    /// The password, without its quotes.
    pub text: &'a str,
    /// The provider of each reference, with its `path:key`.
    pub references: Vec<(&'a str, &'a str)>,
    /// The whole option in the line.
    pub span: Range<usize>,
}

/// How a text begins and ends that a tool for templates or secrets should have replaced: Argo CD's plug-in for Vault,
/// SOPS, Helm, shells and GitHub, Azure DevOps, Bank-Vaults, vals and 1Password.
const PLACEHOLDERS: [(&str, &str); 8] =
    [("<", ">"), ("ENC[", "]"), ("{{", "}}"), ("${", "}"), ("#{", "}#"), ("vault:", ""), ("ref+", ""), ("op://", "")];

/// A warning for each property with such a user.
pub(super) fn password_reference_findings(properties: &BTreeMap<&str, &str>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (key, value) in properties {
        if !referenced_passwords(key, value).is_empty() {
            let is_checked = properties.get(key.replace(JAAS_KEY, VALIDATOR_KEY).as_str()) == Some(&PLAIN_HANDLER);
            let effect =
                if is_checked { "that user cannot log in" } else { "anyone can log in with that text as the password" };
            let message = format!(
                "{key} has a reference or a placeholder as a user's password; if nothing replaces it, {effect}; take \
                 the whole JAAS configuration from a Secret: docs/how-to/sasl.md#plain"
            );
            findings.push(property_warning(Reason::PasswordIsReference, &message));
        }
    }
    findings
}

/// A warning for each user whose password is a placeholder.
pub fn placeholder_findings(properties: &BTreeMap<&str, &str>, has_unseen_providers: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (key, line) in properties {
        for password in referenced_passwords(key, line) {
            if is_placeholder(password.text, |name| has_unseen_providers || has_provider(properties, name)) {
                findings.push(placeholder_finding(key, password.user));
            }
        }
    }
    findings
}

/// The same for the users that only the nodes of other roles would keep. Their config providers are unknown here.
pub fn placeholders_of_other_roles(cluster: &Cluster, own: &BTreeMap<&str, &str>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for line in cluster.properties.all_lines().iter().filter(|line| !own.contains_key(line.key.as_str())) {
        for password in referenced_passwords(&line.key, &line.value) {
            if is_placeholder(password.text, |_| true)
                && is_login_of_cluster(cluster, &line.key, &line.value, &password)
            {
                findings.push(placeholder_finding(&line.key, password.user));
            }
        }
    }
    findings
}

pub fn placeholder_finding(key: &str, user: &str) -> Finding {
    let message = format!(
        "{key}: the password of User:{user} is a placeholder, so anyone can log in with the placeholder as the \
         password: set a real password, or add its config provider to the properties"
    );
    property_warning(Reason::PasswordIsPlaceholder, &message)
}

/// Whether the whole password is a text that should have been replaced. `PlainHandler.java` has the same forms.
pub fn is_placeholder(password: &str, has_provider: impl Fn(&str) -> bool) -> bool {
    if references_in(password).any(|(provider, _)| has_provider(provider)) {
        return false;
    }
    let has_form = |(start, end): &(&str, &str)| password.strip_prefix(start).is_some_and(|rest| rest.ends_with(end));
    // `jq -r` prints `null` for a missing field.
    password == "null" || PLACEHOLDERS.iter().any(has_form) || is_pod_variable(password) || is_shell_variable(password)
}

/// Kafka does not trim the names in the list (AbstractConfig.instantiateConfigProviders).
pub fn has_provider(properties: &BTreeMap<&str, &str>, name: &str) -> bool {
    let is_listed =
        properties.get("config.providers").is_some_and(|list| list.trim().split(',').any(|one| one == name));
    is_listed && properties.contains_key(format!("config.providers.{name}.class").as_str())
}

/// Whether nodes or agents may log in with this `password` of the JAAS `line` with this `key`.
pub fn is_login_of_cluster(cluster: &Cluster, key: &str, line: &str, password: &ReferencedPassword<'_>) -> bool {
    let mut logins = cluster.agent.sasl.iter();
    let is_of_agent = logins.any(|login| login.mechanism == SaslMechanism::Plain && login.username == password.user);
    (is_of_agent && listener_between_nodes(cluster, key).is_some()) || is_login_of_nodes(cluster, key, line, password)
}

/// The same for the nodes alone. If a line does not show their user, each super user may be theirs.
pub fn is_login_of_nodes(cluster: &Cluster, key: &str, line: &str, password: &ReferencedPassword<'_>) -> bool {
    let Some(listener) = listener_between_nodes(cluster, key).filter(|one| has_plain_nodes(one)) else { return false };
    let is_super_user = cluster.super_users.contains(&format!("User:{}", password.user));
    let mut lines = [line].into_iter().chain(cluster.login_of_brokers(listener));
    lines.any(|line| logs_in_with(line, password).unwrap_or(is_super_user))
}

/// If a name is a reference, the password decides: an unresolved text admits only a node that sends the same text.
fn logs_in_with(line: &str, password: &ReferencedPassword<'_>) -> Option<bool> {
    let options = jaas_options(line);
    let option = |wanted: &str| options.iter().rfind(|(name, ..)| *name == wanted).map(|(_, text, _)| *text);
    let user = option("username")?;
    if user.contains("${") || password.user.contains("${") {
        return Some(user == password.user || option("password")? == password.text);
    }
    Some(user == password.user)
}

fn listener_between_nodes<'a>(cluster: &'a Cluster, jaas_key: &str) -> Option<&'a Listener> {
    let mut listeners = cluster.listeners.iter().filter(|one| one.is_between_nodes());
    listeners.find(|listener| listener.mechanism_key(SaslMechanism::Plain, JAAS_KEY) == jaas_key)
}

pub fn referenced_passwords<'a>(key: &str, line: &'a str) -> Vec<ReferencedPassword<'a>> {
    let mut passwords = Vec::new();
    if !key.ends_with("sasl.jaas.config") {
        return passwords;
    }

    for (name, text, span) in jaas_options(line) {
        let references = Vec::from_iter(references_in(text));
        if let Some(user) = name.strip_prefix("user_")
            && (!references.is_empty() || is_placeholder(text, |_| false))
        {
            passwords.push(ReferencedPassword { user, text, references, span });
        }
    }
    passwords
}

/// The name, the value and the place of each option. This does not use `JaasEntry`, because a line with unquoted references
/// is valid only after Kafka has resolved them.
fn jaas_options(line: &str) -> Vec<(&str, &str, Range<usize>)> {
    let mut options = Vec::new();
    let mut rest = line;
    while let Some(found) = rest.find(['=', '"', '\'']) {
        let (before, from_found) = rest.split_at(found);
        let (name, start, after_name) = if from_found.starts_with('=') {
            let name = before.trim_end().rsplit(char::is_whitespace).next().unwrap_or_default();
            (name, line.len() - rest.len() + before.trim_end().len() - name.len(), from_found)
        } else {
            let (name, after_name) = split_value(from_found);
            (name, line.len() - from_found.len(), after_name)
        };
        rest = after_name;
        let Some(after) = rest.trim_start().strip_prefix('=') else { continue };

        let (value, following) = split_value(after.trim_start());
        rest = following;
        options.push((name.trim_matches(['"', '\'']), value.trim_matches(['"', '\'']), start..line.len() - rest.len()));
    }
    options
}

/// The kubelet keeps `$(NAME)` if no earlier variable has that name.
fn is_pod_variable(password: &str) -> bool {
    let Some(name) = password.strip_prefix("$(").and_then(|rest| rest.strip_suffix(')')) else { return false };
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c))
}

/// With a lower-case letter, it is more likely a real password.
fn is_shell_variable(password: &str) -> bool {
    let Some(name) = password.strip_prefix('$') else { return false };
    let is_letter = |c: char| c.is_ascii_uppercase() || c == '_';
    name.starts_with(is_letter) && name.chars().all(|c| is_letter(c) || c.is_ascii_digit())
}

/// The value with which `text` begins, including its quotes, and the text after it.
fn split_value(text: &str) -> (&str, &str) {
    let mut characters = text.char_indices();
    let Some((_, quote @ ('"' | '\''))) = characters.next() else {
        return text.split_at(text.find([' ', '\t', '\n', ';']).unwrap_or(text.len()));
    };

    while let Some((index, character)) = characters.next() {
        if character == quote {
            return text.split_at(index + 1);
        }
        if character == '\\' {
            characters.next();
        }
    }
    (text, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(options: &str, want: &[&str]) {
        let line = format!("a.B required {options};");
        let found = referenced_passwords("plain.sasl.jaas.config", &line);
        assert_eq!(Vec::from_iter(found.into_iter().map(|one| &line[one.span])), want, "{line}");
    }

    #[test]
    fn placeholders_are_those_of_the_jar() {
        for row in include_str!("../../tests/fixtures/passwords.txt").lines().skip(1) {
            let (verdict, text) = row.split_once(' ').unwrap();
            assert_eq!(is_placeholder(text, |_| false), verdict == "placeholder", "{row}");
        }
    }

    #[test]
    fn reference_with_a_provider_is_no_placeholder() {
        for password in ["", "${dir:/a:b}", "${dir:/a:b}c${dir:/a:d}", "<${dir:/a:b}>"] {
            assert!(!is_placeholder(password, |name| name == "dir"), "{password}");
        }
    }

    #[test]
    fn only_users_with_a_reference_are_found() {
        check(r#""user_a b"="$(A)" 'user_CN=c'='$(B)'"#, &[r#""user_a b"="$(A)""#, "'user_CN=c'='$(B)'"]);
        check(r#"user_a="x" user_b="${dir:/a:b}""#, &[r#"user_b="${dir:/a:b}""#]);
        check("password=${f:/a:p}\n\t'user_ü@b' = 'x${env:B}'", &["'user_ü@b' = 'x${env:B}'"]);
        check(r#"user_${env:U}="${env:P}"user_b=${env:B}"#, &[r#"user_${env:U}="${env:P}""#, "user_b=${env:B}"]);
        check(r#"password="\" user_a=${env:A}" user_b="a${x}""#, &[]);
        check(r#"user_a="${A}" user_b='$(B)' user_c="$c""#, &[r#"user_a="${A}""#, "user_b='$(B)'"]);
        check(r#"user_a=null user_b="<no value>" user_c="<c""#, &["user_a=null", r#"user_b="<no value>""#]);
        check("${dir:/a:users}", &[]);
    }
}
