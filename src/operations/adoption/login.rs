//! The login of the agents: a user in the nodes' JAAS lines that the listeners between the nodes accept.

use std::collections::BTreeMap;

use serde_json::json;
use zeroize::Zeroizing;

use crate::kafka::LoginMechanism;
use crate::operations::adoption::draft::{AdoptionDraft, SECRET_FOLDER, mapping};
use crate::operations::adoption::listeners::AdoptedListener;

#[derive(PartialEq, Eq)]
struct AcceptedLogin<'a> {
    mechanism: &'a str,
    username: String,
    password: Zeroizing<String>,
}

const PASSWORD_FILE: &str = "agent-password";

/// The setting `agent.sasl`; `None` if the nodes use no SASL with each other, or if no user fits. With an authorizer,
/// the user must be one of the `super_users`.
pub(crate) fn derive(
    draft: &mut AdoptionDraft<'_>,
    listeners: &[AdoptedListener<'_>],
    super_users: Option<&[String]>,
) -> Option<String> {
    let has_sasl = |one: &&AdoptedListener<'_>| one.listener.security_protocol.has_sasl();
    if listeners.iter().any(|one| has_sasl(&one)) && draft.nodes.iter().any(|node| node.has_jaas_file) {
        let want = "move its entries to the properties listener.name.<listener>.<mechanism>.sasl.jaas.config";
        draft.obstacles.push(format!("the JAAS file in java.security.auth.login.config is not read; {want}"));
    }
    let of_nodes: Vec<_> = listeners.iter().filter(has_sasl).filter(|one| one.is_used_by_nodes()).collect();
    let accepted: Vec<Vec<AcceptedLogin<'_>>> = of_nodes.iter().map(|one| accepted_logins(one)).collect();
    let fits = |login: &&AcceptedLogin<'_>| {
        accepted.iter().all(|logins| logins.contains(login))
            && super_users.is_none_or(|users| users.contains(&format!("User:{}", login.username)))
    };
    let Some(AcceptedLogin { mechanism, username, password }) = accepted.first()?.iter().find(fits) else {
        let names: Vec<&str> = of_nodes.iter().map(|one| one.listener.name.as_str()).collect();
        let user = if super_users.is_some() { "super user" } else { "user" };
        draft.obstacles.push(format!(
            "the agents need SASL credentials, but the JAAS configuration has no {user} with the same PLAIN or SCRAM \
             password on {}; add such a user to the running cluster",
            names.join(" and ")
        ));
        return None;
    };
    draft.secret_files.insert(PASSWORD_FILE.to_owned(), Zeroizing::new(password.as_bytes().to_vec()));
    draft.notes.push(format!("the agents log in as {username}, so do not delete that user"));
    let file = format!("{SECRET_FOLDER}/{PASSWORD_FILE}");
    Some(mapping(&[("mechanism", json!(mechanism)), ("username", json!(username)), ("passwordFile", json!(file))]))
}

/// The logins that a listener is known to accept: that of the nodes, then the users of PLAIN.
fn accepted_logins<'a>(adopted: &AdoptedListener<'a>) -> Vec<AcceptedLogin<'a>> {
    let mut logins = Vec::new();
    for (index, mechanism) in adopted.mechanisms().into_iter().enumerate() {
        let key = adopted.listener.name.key(&format!("{}.sasl.jaas.config", mechanism.to_lowercase()));
        let options = jaas_options(adopted.properties.value(&key).unwrap_or_default());
        let own = options.get("username").zip(options.get("password")).filter(|_| index == 0);
        let own = own.map(|(username, password)| (username.as_str(), password));
        let users = options.iter().filter_map(|(key, password)| Some((key.strip_prefix("user_")?, password)));
        for (username, password) in own.into_iter().chain(users.filter(|_| mechanism == "PLAIN")) {
            // Only Kafka can resolve the reference to a config provider.
            if mechanism.parse::<LoginMechanism>().is_ok() && !password.contains("${") {
                logins.push(AcceptedLogin { mechanism, username: username.to_owned(), password: password.clone() });
            }
        }
    }
    logins
}

/// The options `key="value"` or `key=value` of a JAAS line (org.apache.kafka.common.security.JaasConfig).
fn jaas_options(line: &str) -> BTreeMap<String, Zeroizing<String>> {
    let mut options = BTreeMap::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once('=') {
        let key = before.split_whitespace().next_back().unwrap_or_default().trim_matches('"');
        let after = after.trim_start();
        let quote = after.chars().next().filter(|first| matches!(first, '"' | '\''));
        let mut letters = after.chars();
        if quote.is_some() {
            letters.next();
        }
        let mut value = Zeroizing::new(String::with_capacity(after.len()));
        while let Some(letter) = letters.next() {
            if quote.map_or(letter.is_whitespace() || letter == ';', |quote| letter == quote) {
                break;
            }
            value.extend(if letter == '\\' { letters.next() } else { Some(letter) });
        }
        options.insert(key.to_owned(), value);
        rest = letters.as_str();
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_with_and_without_quotes() {
        let check = |line: &str, want: &[(&str, &str)]| {
            let options = jaas_options(line);
            let found: Vec<_> = options.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
            assert_eq!(found, want, "{line}");
        };
        check("a.Module required;", &[]);
        check(
            r#"a.Module required password="a=b; \"c" user_x = 'd' z=e;"#,
            &[("password", "a=b; \"c"), ("user_x", "d"), ("z", "e")],
        );
        check(r#"a.Module required a="open"#, &[("a", "open")]);
    }
}
