//! Checks the settings tree against the published schema, and reports all differences at once.
//!
//! serde stops at the first error, but a user wants to see all of them. So the tree is checked against the JSON
//! schema of the settings types first, and only a valid tree is passed to serde. Only the keywords that these types
//! produce are supported; a test fails if a new type adds another.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde_json::Value as Json;

use crate::base::yaml::{TextPosition, YamlEntry, YamlNode, YamlValue};
use crate::cluster::finding::{MAX_FINDINGS, SettingsFinding};

/// The places where `node` differs from `schema`, a JSON schema made by schemars, up to [`MAX_FINDINGS`].
///
/// The entries of a list or map that is too long are not checked. So later checks may compare each entry with each.
pub(crate) fn check(node: &YamlNode, schema: &Json) -> Vec<SettingsFinding> {
    SchemaCheck::run(node, schema).findings
}

/// By their positions, the keys that [`check`] reports as unknown, each with the absent key that it resembles.
pub(crate) type UnknownKeys = BTreeMap<TextPosition, Option<String>>;

pub(crate) fn unknown_keys(node: &YamlNode, schema: &Json) -> UnknownKeys {
    SchemaCheck::run(node, schema).unknown_keys
}

struct SchemaCheck<'a> {
    root: &'a Json,
    findings: Vec<SettingsFinding>,
    unknown_keys: UnknownKeys,
}

impl<'a> SchemaCheck<'a> {
    fn run(node: &YamlNode, schema: &'a Json) -> Self {
        let mut walk = Self { root: schema, findings: Vec::new(), unknown_keys: UnknownKeys::new() };
        walk.check_value(node, schema, node.position, "");
        walk
    }

    /// `path` is the name of the value in messages, and `position` that of its key.
    fn check_value(&mut self, node: &YamlNode, schema: &'a Json, position: TextPosition, path: &str) {
        if self.findings.len() >= MAX_FINDINGS || (is_null(node) && allows(schema, "null")) {
            return;
        }
        let schema = self.resolve(schema);
        if let Some((count, max)) = length_over_limit(node, schema) {
            let message = format!("{} has {count} entries, expected at most {max}", display_name(path));
            return self.add_finding(position, message);
        }
        match &node.kind {
            YamlValue::Mapping(entries) if allows(schema, "object") => {
                self.check_mapping(entries, schema, position, path);
            }
            YamlValue::Sequence(items) if allows(schema, "array") => {
                let Some(item_schema) = schema.get("items") else { return };
                for (index, item) in items.iter().enumerate() {
                    self.check_value(item, item_schema, item.position, &format!("{path}[{index}]"));
                }
            }
            YamlValue::Scalar { text, plain } if !is_null(node) && scalar_fits(text, *plain, schema) => {}
            _ => {
                let found = describe_value(node);
                let wanted = describe_expected_value(schema);
                let example = self.example(node, schema).map(|text| format!(", such as {text}")).unwrap_or_default();
                self.add_finding(
                    node.position,
                    format!("{} is {found}, expected {wanted}{example}", display_name(path)),
                );
            }
        }
    }

    /// The mapping that a single word may stand for: the word is one of its keys, or a choice of one.
    fn example(&self, node: &YamlNode, schema: &'a Json) -> Option<String> {
        let YamlValue::Scalar { text, .. } = &node.kind else { return None };
        schema.get("properties")?.as_object()?.iter().find_map(|(key, field)| {
            let field = self.resolve(field);
            if key == text && allows(field, "object") {
                let content = if field.get("required").is_some() { "…" } else { "" };
                return Some(format!("{{{key}: {{{content}}}}}"));
            }
            enum_values(field)?.contains(&text.as_str()).then(|| format!("{{{key}: {text}}}"))
        })
    }

    fn check_mapping(&mut self, entries: &[YamlEntry], schema: &'a Json, position: TextPosition, path: &str) {
        let properties = schema.get("properties").and_then(Json::as_object);
        let additional = schema.get("additionalProperties").filter(|additional| additional.is_object());
        let mut keys = BTreeSet::new();
        for YamlEntry { position, key, value, .. } in entries {
            if self.findings.len() >= MAX_FINDINGS {
                return;
            }
            if !keys.insert(key.as_str()) {
                self.add_finding(*position, format!("duplicate key `{key}`"));
            } else if is_null(value) && path.ends_with(".config") && !key.contains('.') {
                // In braces, a comma ends a value.
                let advice = "If it belongs to the value before it, quote that value, as in \"compact,delete\"";
                self.add_finding(*position, format!("`{path}` has the key `{key}` without a value. {advice}"));
            } else if let Some(schema) = properties.and_then(|known| known.get(key)).or(additional) {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                self.check_value(value, schema, *position, &path);
            } else {
                let known = Vec::from_iter(properties.into_iter().flatten().map(|(key, _)| key.as_str()));
                let near = nearest_name(key, &known);
                let absent = near.filter(|near| entries.iter().all(|entry| entry.key != *near));
                self.unknown_keys.insert(*position, absent.map(str::to_owned));
                let hint = match near {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => format!("valid keys are: {}", known.join(", ")),
                };
                self.add_finding(*position, format!("unknown key `{key}`; {hint}"));
            }
        }
        let required = schema.get("required").and_then(Json::as_array).into_iter().flatten();
        for key in required.filter_map(Json::as_str).filter(|key| !keys.contains(key)) {
            let within = if path.is_empty() { String::new() } else { format!(" in {}", display_name(path)) };
            self.add_finding(position, format!("`{key}` is missing{within}"));
        }
    }

    fn resolve(&self, schema: &'a Json) -> &'a Json {
        let nullable = || schema.get("anyOf")?.as_array()?.iter().find(|option| option.get("$ref").is_some());
        let reference = schema.get("$ref").or_else(|| nullable()?.get("$ref")).and_then(Json::as_str);
        reference.and_then(|path| self.root.pointer(path.strip_prefix('#')?)).unwrap_or(schema)
    }

    fn add_finding(&mut self, position: TextPosition, message: String) {
        if self.findings.len() < MAX_FINDINGS {
            self.findings.push(SettingsFinding::new(position, message));
        }
    }
}

/// The length of a list or map that is too long, and the limit.
fn length_over_limit(node: &YamlNode, schema: &Json) -> Option<(usize, usize)> {
    let (count, keyword) = match &node.kind {
        YamlValue::Scalar { .. } => return None,
        YamlValue::Sequence(items) => (items.len(), "maxItems"),
        YamlValue::Mapping(entries) => (entries.len(), "maxProperties"),
    };
    let max = usize::try_from(schema.get(keyword)?.as_u64()?).ok()?;
    (count > max).then_some((count, max))
}

/// Null in the core schema of YAML 1.2.
fn is_null(node: &YamlNode) -> bool {
    matches!(node.kind, YamlValue::Scalar { .. }) && node.value().is_null()
}

/// Whether the schema allows a value of type `kind`. An `anyOf` is an optional value of another settings type.
fn allows(schema: &Json, kind: &str) -> bool {
    let is_kind = |one: &Json| one == kind;
    let mut options = schema.get("anyOf").and_then(Json::as_array).into_iter().flatten();
    schema.get("type").is_some_and(|one| is_kind(one) || one.as_array().is_some_and(|all| all.iter().any(is_kind)))
        || options.any(|option| allows(option, kind))
}

/// The values of an enum, which schemars writes as `oneOf` with `const`, or as `enum`.
fn enum_values(schema: &Json) -> Option<Vec<&str>> {
    if let Some(listed) = schema.get("enum").and_then(Json::as_array) {
        return Some(listed.iter().filter_map(Json::as_str).collect());
    }
    let options = schema.get("oneOf")?.as_array()?;
    Some(options.iter().filter_map(|option| option.get("const")?.as_str()).collect())
}

/// Whether the schema allows a scalar that is not null.
fn scalar_fits(text: &str, plain: bool, schema: &Json) -> bool {
    if let Some(values) = enum_values(schema) {
        return values.contains(&text);
    }
    let is_in_bounds = || text.parse::<i128>().is_ok_and(|number| bounds(schema).contains(&number));
    allows(schema, "string")
        || (allows(schema, "integer") && plain && is_in_bounds())
        || (allows(schema, "boolean")
            && plain
            && matches!(text, "true" | "True" | "TRUE" | "false" | "False" | "FALSE"))
}

fn display_name(path: &str) -> String {
    if path.is_empty() { "the settings".to_owned() } else { format!("`{path}`") }
}

fn describe_value(node: &YamlNode) -> String {
    match &node.kind {
        _ if is_null(node) => "empty".to_owned(),
        YamlValue::Scalar { text, .. } => format!("{:?}", text.chars().take(60).collect::<String>()),
        YamlValue::Sequence(_) => "a list".to_owned(),
        YamlValue::Mapping(_) => "a mapping".to_owned(),
    }
}

fn describe_expected_value(schema: &Json) -> String {
    if let Some(values) = enum_values(schema) {
        return values.join(" or ");
    }
    let kinds = [("object", "a mapping"), ("array", "a list"), ("boolean", "true or false"), ("string", "a string")];
    match kinds.into_iter().find(|(kind, _)| allows(schema, kind)) {
        Some((_, text)) => text.to_owned(),
        None => format!("a whole number from {} to {}", bounds(schema).start(), bounds(schema).end()),
    }
}

/// The integers that a schema allows. For `uint32` and the like schemars writes no maximum.
fn bounds(schema: &Json) -> RangeInclusive<i128> {
    let bound = |key: &str| schema.get(key).and_then(Json::as_i64).map(i128::from);
    let (min, max): (i128, i128) = match schema.get("format").and_then(Json::as_str) {
        Some("uint8") => (0, u8::MAX.into()),
        Some("uint16") => (0, u16::MAX.into()),
        Some("int32") => (i32::MIN.into(), i32::MAX.into()),
        _ => (0, u32::MAX.into()),
    };
    bound("minimum").unwrap_or(min)..=bound("maximum").unwrap_or(max)
}

/// The known key that differs in at most two characters, for "did you mean".
pub fn nearest_name<'k>(key: &str, known: &[&'k str]) -> Option<&'k str> {
    // A key may be as long as the file.
    let key = key.chars().take(64).collect::<String>().to_lowercase();
    let distance = |known: &str| strsim::levenshtein(&key, &known.to_lowercase());
    let (distance, near) = known.iter().map(|one| (distance(one), *one)).min()?;
    (distance <= 2).then_some(near)
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::cluster::settings::ClusterSettings;
    use crate::cluster::settings_tree::parse_settings_tree;

    fn findings(yaml: &str) -> Vec<String> {
        let schema = serde_json::to_value(schemars::schema_for!(ClusterSettings)).unwrap();
        let found = check(&parse_settings_tree(yaml.as_bytes()).unwrap(), &schema);
        found.iter().map(|p| format!("{}:{} {}", p.position.line, p.position.column, p.message)).collect()
    }

    const GOOD: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: kafka\nclusterId: x\n\
                        kafkaVersion: 4.4\npools:\n- {statefulSet: kafka, roles: [broker], replicas: 3}\n";

    #[test]
    fn valid_settings_have_no_findings() {
        assert_eq!(findings(GOOD), Vec::<String>::new());
        assert_eq!(
            findings(&format!("{GOOD}formed: true\nservice:\nagent: {{sasl: null}}\nproperties: {{all: {{a: 3}}}}\n")),
            Vec::<String>::new()
        );
    }

    #[test]
    fn all_findings_are_reported_at_once() {
        let yaml = "apiVersion: kraftlet.dev/v2\nkind: KafkaCluster\nname: [a]\nkafkaVersion: 4.4\n\
                    formed: yes\nrepliacs: 3\nPools: 1\npools:\n- statefulSet: kafka\n  roles: [broker, voter]\n  replicas: -1\n  replicas: 2\n\
                    listeners:\n- {name: A, port: 70000, for: clients}\n";
        assert_eq!(
            findings(yaml),
            [
                r#"1:13 `apiVersion` is "kraftlet.dev/v2", expected kraftlet.dev/v1"#,
                "3:7 `name` is a list, expected a string",
                r#"5:9 `formed` is "yes", expected true or false"#,
                "6:1 unknown key `repliacs`; valid keys are: agent, apiVersion, approvals, authorizer, bindHost, \
                 bootstrapService, certificates, clients, clusterDomain, clusterId, consumerLagMetrics, formed, host, \
                 kafkaVersion, kind, listeners, membership, metadataVersion, name, namespace, pools, properties, \
                 propertiesFolder, quorum, reload, runFolder, scramUsers, scramUsersFolder, service, storage, \
                 strictProperties, superUsers, topics",
                "7:1 unknown key `Pools`; did you mean `pools`?",
                r#"10:19 `pools[0].roles[1]` is "voter", expected broker or controller"#,
                r#"11:13 `pools[0].replicas` is "-1", expected a whole number from 0 to 4294967295"#,
                "12:3 duplicate key `replicas`",
                r#"14:19 `listeners[0].port` is "70000", expected a whole number from 0 to 65535"#,
                r#"14:31 `listeners[0].for` is "clients", expected a list"#,
            ]
        );
    }
}
