//! What the entries of `clients.allow` may do in Kafka.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::client_settings::{AllowedClient, ClientFinding, ClientSettings};
use crate::pki::{Fingerprint, MAX_COMMON_NAME};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientRights {
    pub entries: BTreeMap<ClientRight, RightEntry>,
    /// Whether the principal of some right is taken from the subject of a certificate.
    pub has_derived_principals: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RightEntry {
    /// Whether any entry with this right has `keepAcls`.
    pub keeps_acls: bool,
}

/// Its JSON is stored in Kafka (`src/operations/access/rights_plan.rs`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientRight {
    pub principal: String,
    pub kind: RightKind,
    /// A name, a prefix followed by `*`, or `*` alone.
    pub pattern: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RightKind {
    Produce,
    Consume,
    Group,
    TransactionalId,
    Manage,
    /// Its pattern is always `*`.
    Observe,
    /// `Produce` without the permission to create the topic.
    Write,
    DeleteGroup,
}

/// The limit of a topic's name (`Topic.MAX_NAME_LENGTH`). Each right has a copy of its principal, so that has it too.
const MAX_NAME_BYTES: usize = 249;

impl ClientRights {
    pub(crate) fn new(settings: &ClientSettings) -> Result<Self, Vec<ClientFinding>> {
        let mut rights = Self::default();
        let mut findings = Vec::new();
        for (index, entry) in settings.allow.iter().enumerate() {
            if let Err((key, message)) = rights.add_entry(entry) {
                findings.push((vec!["allow".to_owned(), index.to_string(), key.to_owned()], message));
            }
        }
        if findings.is_empty() { Ok(rights) } else { Err(findings) }
    }

    /// The same for all settings with the same rights.
    pub fn revision(&self) -> Fingerprint {
        let texts = self.entries.iter().map(|(right, entry)| right.json() + if entry.keeps_acls { "kept" } else { "" });
        Fingerprint::of(String::from_iter(texts).as_bytes())
    }

    /// The error has a key of the entry, and a message.
    fn add_entry(&mut self, entry: &AllowedClient) -> Result<(), (&'static str, String)> {
        if let Some(principal) = &entry.principal {
            check_principal(principal).map_err(|message| ("principal", message))?;
        }
        let principal = entry
            .principal
            .clone()
            .or_else(|| Some(format!("User:CN={:.MAX_COMMON_NAME$}", entry.fixed_common_name()?)));

        let observed = Vec::from_iter(entry.observe.then(|| "*".to_owned()));
        let deleted = if entry.delete_groups { entry.groups.clone() } else { Vec::new() };
        let lists = [
            ("produce", if entry.create_topics { RightKind::Produce } else { RightKind::Write }, &entry.produce),
            ("consume", RightKind::Consume, &entry.consume),
            ("groups", RightKind::Group, &entry.groups),
            ("groups", RightKind::DeleteGroup, &deleted),
            ("transactionalIds", RightKind::TransactionalId, &entry.transactional_ids),
            ("manage", RightKind::Manage, &entry.manage),
            ("observe", RightKind::Observe, &observed),
        ];
        for (key, kind, patterns) in lists {
            for pattern in patterns {
                check_pattern(kind, pattern).map_err(|message| (key, message))?;
                let Some(principal) = principal.clone() else {
                    let want = "name one namespace and serviceAccount, or set a commonName that all its service \
                                accounts share";
                    return Err((key, format!("the entry has no single principal for its permissions: {want}")));
                };
                let right = ClientRight { principal, kind, pattern: pattern.clone() };
                self.entries.entry(right).or_insert(RightEntry { keeps_acls: false }).keeps_acls |= entry.keep_acls;
                self.has_derived_principals |= entry.principal.is_none();
            }
        }
        Ok(())
    }
}

impl RightKind {
    pub(crate) fn is_of_topics(self) -> bool {
        matches!(self, Self::Produce | Self::Write | Self::Consume | Self::Manage | Self::Observe)
    }
}

impl ClientRight {
    pub fn json(&self) -> String {
        // All keys are strings, so this cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Kafka compares the type exactly, so an ACL for `user:shop` would match no client.
fn check_principal(principal: &str) -> Result<(), String> {
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    if name != "*" && name.ends_with('*') {
        return Err(format!(
            "principal {principal:?} ends with *, but Kafka supports no prefixes for principals: use the full name"
        ));
    }
    let is_misspelt = kind != "User" && kind.eq_ignore_ascii_case("User");
    if is_plain(kind) && is_plain(name) && !kind.contains('=') && !is_misspelt && principal.len() <= MAX_NAME_BYTES {
        return Ok(());
    }
    Err(format!(
        "invalid principal {principal:?}, expected a name such as User:billing or User:CN=shop, of at most 249 bytes"
    ))
}

fn check_pattern(kind: RightKind, pattern: &str) -> Result<(), String> {
    let name = pattern.strip_suffix('*').unwrap_or(pattern);
    if !is_plain(pattern) || name.contains('*') || name.len() > MAX_NAME_BYTES {
        return Err(format!(
            "invalid name {pattern:?}, expected a name of at most 249 bytes, a prefix followed by *, or \"*\""
        ));
    }
    if kind.is_of_topics() && !name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_')) {
        return Err(format!(
            "invalid topic {pattern:?}, expected letters, digits, '-', '.' and '_', and one topic in each item"
        ));
    }
    Ok(())
}

fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.trim() == text && !text.contains(char::is_control)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::cluster;
    use crate::cluster::Cluster;

    fn parse(entry: &str, more: &str) -> Result<Cluster, String> {
        let text = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
             kafkaVersion: 4.4.0\npools: [{{statefulSet: events, roles: [broker, controller], replicas: 3}}]\n\
             certificates: {{node: {{source: {{signer: {{}}}}}}}}\n\
             clients: {{allow: [{{{entry}}}]}}\n{more}"
        );
        cluster::parse_settings("cluster.yaml", text.as_bytes()).map_err(|error| error.without_snippets())
    }

    #[test]
    fn entry_has_one_principal_and_valid_names() {
        for (entry, want) in [
            ("namespace: a, serviceAccount: b, produce: [t]", Ok("User:CN=a.b")),
            ("namespace: a, serviceAccount: '*', commonName: c, consume: ['*']", Ok("User:CN=c")),
            ("namespace: a, serviceAccount: b, principal: 'User:b', groups: ['my group*']", Ok("User:b")),
            ("principal: 'User:*', consume: [t]", Ok("User:*")),
            ("namespace: a, serviceAccount: '*', produce: [t]", Err("no single principal")),
            ("namespace: a, principal: 'User:b'", Err("incomplete")),
            ("principal: 'User:b', lifetime: 1d", Err("gets no certificate")),
            ("principal: 'CN=b'", Err("such as User:billing")),
            ("principal: 'user:b'", Err("such as User:billing")),
            ("principal: 'User:CN=a.*'", Err("no prefixes")),
            ("principal: 'User:b', produce: ['a,b']", Err("one topic in each item")),
            ("principal: 'User:b', groups: ['*a']", Err("a prefix followed by *")),
            ("principal: 'User:b', transactionalIds: ['']", Err("a prefix followed by *")),
        ] {
            match want {
                Ok(principal) => {
                    assert_eq!(parse(entry, "").unwrap().rights.entries.keys().next().unwrap().principal, principal);
                }
                Err(part) => assert!(parse(entry, "").unwrap_err().contains(part), "{entry}"),
            }
        }
    }

    #[test]
    fn rights_without_effect_get_a_warning() {
        let rules = "properties: {all: {ssl.principal.mapping.rules: 'RULE:^CN=(.*)$/$1/'}}";
        for (key, more, want) in
            [("", "", 0), ("", "authorizer: none", 1), ("", rules, 1), ("principal: 'User:a.b'", rules, 0)]
        {
            let settings = parse(&format!("namespace: a, serviceAccount: b, produce: [t], {key}"), more).unwrap();
            let unseen = cluster::UnseenInputs::Nothing;
            let warnings = cluster::pool_warnings(&settings, &settings.pools[0], "kafka", Vec::new(), unseen);
            assert_eq!(warnings.concat().matches("RightsNotInForce").count(), want, "{key} {more}");
        }
    }

    #[test]
    fn lifetime_of_an_entry_replaces_the_default() {
        let entries = "namespace: a, serviceAccount: '*', lifetime: 30d}, {namespace: a, serviceAccount: b";
        let policy = parse(entries, "").unwrap().clients.unwrap();
        assert_eq!(["b", "c"].map(|account| policy.lifetime("a", account)), [24, 720].map(Duration::from_hours));
        assert_eq!(["a.c", "x.c"].map(|name| policy.has_name(name)), [true, false]);
    }
}
