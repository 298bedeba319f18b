//! `server.properties`: the properties that users add, merged with the derived ones. Passwords have their own file.

use std::collections::BTreeMap;
use std::path::Path;

use crate::base::{Reason, ReportedError, decode_text};
use crate::cluster::config_values::is_same_value;
use crate::cluster::dynamic_configs::{in_smallest_unit, keys_in_all_units, smallest_unit_key};
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_keys;
use crate::cluster::property_line::{GROUPS, PropertyLine, PropertyOrigin, applies};
use crate::cluster::settings::PropertiesByRole;
use crate::kafka;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerProperties {
    /// The lines of server.properties, sorted by key, without passwords.
    pub lines: Vec<PropertyLine>,
    /// The lines of [`SECRETS_FILE`], sorted by key.
    pub secrets: Vec<PropertyLine>,
    /// The lines that a later one with the same key has replaced, without passwords.
    pub replaced: Vec<PropertyLine>,
    /// The lines in the sections and files of other roles, without passwords.
    pub of_other_roles: Vec<PropertyLine>,
}

/// The name of the file with the passwords. It is in the run folder.
pub const SECRETS_FILE: &str = "secrets.properties";

/// The name of Kafka's config provider for that file. It is not `file`, which users may use themselves.
const PROVIDER: &str = "kraftlet";

impl ServerProperties {
    /// Merges only the lines of a user, which have increasing precedence.
    pub fn of_user(lines: Vec<PropertyLine>) -> Self {
        merge_properties(Path::new(""), Vec::new(), lines)
    }

    /// The same for the lines of all roles, in any order of their origins.
    pub(crate) fn of_roles(mut lines: Vec<PropertyLine>, roles: ProcessRoles) -> Self {
        lines.sort_by(|one, other| one.origin.cmp(&other.origin));
        let own = lines.extract_if(.., |line| line.is_for(roles)).collect();
        Self::of_user(own).with_other_roles(lines)
    }

    pub fn with_other_roles(self, mut lines: Vec<PropertyLine>) -> Self {
        lines.retain(|line| !property_keys::is_secret(&line.key));
        Self { of_other_roles: lines, ..self }
    }

    /// The value of each key, with the passwords instead of the references to them.
    pub fn values(&self) -> BTreeMap<&str, &str> {
        self.lines.iter().chain(&self.secrets).map(|line| (line.key.as_str(), line.value.as_str())).collect()
    }

    /// The line from which Kafka takes the value of this key. Of the units of a duration, the smallest one wins.
    pub(crate) fn line_in_use(&self, key: &str) -> Option<&PropertyLine> {
        let keys = keys_in_all_units(smallest_unit_key(key));
        keys.iter().find_map(|key| self.lines.get(self.lines.binary_search_by(|line| line.key.cmp(key)).ok()?))
    }

    /// Whether the line in use was added or changed since `before`. It was not if the removal of another one has uncovered it.
    pub(crate) fn uses_new_line(&self, key: &str, before: &Self) -> bool {
        let Some(used) = self.line_in_use(key) else { return false };
        let count = |properties: &Self| {
            let all = properties.lines.iter().chain(&properties.replaced);
            all.filter(|line| line.key == used.key && line.value == used.value).count()
        };
        count(self) > count(before)
    }

    /// A message for each line of the settings that has no effect, because a variable, a file or another unit has another
    /// value. The line of a role is meant to replace one for all.
    pub fn hidden_lines(&self) -> Vec<String> {
        let mut messages = Vec::new();
        for line in self.replaced.iter().chain(&self.lines) {
            let PropertyOrigin::Settings(group) = line.origin else { continue };
            let Some(used) = self.line_in_use(&line.key) else { continue };
            let is_of_role = used.key == line.key && matches!(used.origin, PropertyOrigin::Settings(_));
            let is_same =
                is_same_value(&in_smallest_unit(&line.key, &line.value), &in_smallest_unit(&used.key, &used.value));
            if !is_same && !is_of_role {
                messages
                    .push(format!("properties.{group}: {} is overridden by {} ({})", line.key, used.key, used.origin));
            }
        }
        messages
    }
}

impl PropertiesByRole {
    /// Those of all roles.
    pub(crate) fn all_lines(&self) -> Vec<PropertyLine> {
        let mut lines = Vec::new();
        for (name, properties) in self.by_name() {
            lines.extend(
                properties.iter().map(|(key, value)| PropertyLine::new(key, value, PropertyOrigin::Settings(name))),
            );
        }
        lines
    }

    /// The value that a node with these roles gets.
    pub(crate) fn value(&self, roles: ProcessRoles, key: &str) -> Option<&String> {
        let groups = self.by_name().into_iter().filter(|(group, _)| applies(group, key, roles));
        groups.rev().find_map(|(_, properties)| properties.get(key))
    }
}

/// The properties in the settings for a node with these roles: first `all`, then those of the role.
pub fn properties_from_settings(properties: &PropertiesByRole, roles: ProcessRoles) -> Vec<PropertyLine> {
    properties.all_lines().into_iter().filter(|line| line.is_for(roles)).collect()
}

/// The properties in `all.properties` and in the files of all roles, or the findings in any file. `files` are sorted by name.
pub fn properties_from_files<'a>(
    files: impl IntoIterator<Item = (&'a Path, &'a [u8])>,
) -> Result<Vec<PropertyLine>, Vec<String>> {
    let mut lines = Vec::new();
    let mut findings = Vec::new();
    for (path, bytes) in files {
        let file = path.display().to_string();
        let stem = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_suffix(".properties"));
        if !stem.is_some_and(|stem| GROUPS.contains(&stem)) {
            let want = "invalid file name, expected all.properties, broker.properties, controller.properties or \
                        combined.properties";
            findings.push(format!("{file}: {want}"));
            continue;
        }
        let pairs = parse_file(bytes).unwrap_or_else(|error| {
            findings.push(format!("{file}: {error}"));
            Vec::new()
        });
        for (key, value) in pairs {
            findings.extend(property_keys::key_rejection(&key).map(|message| format!("{file}: {message}")));
            lines.push(PropertyLine::new(key, value, PropertyOrigin::File(file.clone())));
        }
    }
    if findings.is_empty() { Ok(lines) } else { Err(findings) }
}

/// Kafka reads ISO-8859-1, in which all bytes are valid. So only a file with the byte order mark of UTF-16 is decoded,
/// and read as the same file in UTF-8. The decoder also has the error for a NUL.
fn parse_file(bytes: &[u8]) -> Result<Vec<(String, String)>, ReportedError> {
    if matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) || bytes.contains(&0) {
        let text = decode_text(bytes).map_err(|error| ReportedError::new(Reason::PropertiesInvalid, error))?;
        return kafka::parse_properties(text.as_bytes());
    }
    kafka::parse_properties(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes))
}

/// Merges the lines. A later line overrides an earlier one with the same key, but derived lines cannot be overridden.
/// Keys that users may not set have been rejected before.
pub fn merge_properties(
    run_folder: &Path,
    derived: Vec<PropertyLine>,
    overrides: Vec<PropertyLine>,
) -> ServerProperties {
    let is_derived = |line: &PropertyLine| line.origin == PropertyOrigin::Derived;
    let (derived, defaults): (Vec<_>, Vec<_>) = derived.into_iter().partition(is_derived);
    let mut by_key = BTreeMap::new();
    let mut replaced = Vec::new();
    for line in defaults.into_iter().chain(overrides).chain(derived) {
        replaced.extend(by_key.insert(line.key.clone(), line));
    }
    replaced.retain(|line| !property_keys::is_secret(&line.key));

    let secrets = take_secrets(&mut by_key, run_folder);
    ServerProperties { lines: by_key.into_values().collect(), secrets, replaced, of_other_roles: Vec::new() }
}

/// Replaces each plain-text password by a reference to [`SECRETS_FILE`] (KIP-297, KIP-421), whose lines it returns.
fn take_secrets(lines: &mut BTreeMap<String, PropertyLine>, run_folder: &Path) -> Vec<PropertyLine> {
    let file = run_folder.join(SECRETS_FILE).display().to_string();
    let providers = Vec::from_iter(lines.keys().filter_map(|key| property_keys::provider_of(key)).map(str::to_owned));
    let mut secrets = Vec::new();
    for line in lines.values_mut() {
        if property_keys::may_have_password(&line.key, &line.value) && !may_have_reference(&line.value, &providers) {
            secrets.push(line.clone());
            line.value = format!("${{{PROVIDER}:{file}:{}}}", line.key);
        }
    }
    if !secrets.is_empty() {
        let of_user = lines.get("config.providers").filter(|line| !line.value.is_empty());
        let all = of_user.map_or(PROVIDER.to_owned(), |line| format!("{},{PROVIDER}", line.value));
        let class = "org.apache.kafka.common.config.provider.FileConfigProvider".to_owned();
        for (key, value) in [
            ("config.providers".to_owned(), all),
            (format!("config.providers.{PROVIDER}.class"), class),
            // KIP-993, since 3.8: other properties cannot use this provider to read other files.
            (format!("config.providers.{PROVIDER}.param.allowed.paths"), file),
        ] {
            lines.insert(key.clone(), PropertyLine::new(key, value, PropertyOrigin::Derived));
        }
    }
    secrets
}

/// Whether a config provider of the user may resolve the value or a part of it, as in `…
/// password="${file:/etc/credentials:password}";`. Such a value is not moved: Kafka resolves references once, and
/// would use a reference in [`SECRETS_FILE`] as the password itself (ConfigTransformer).
///
/// Beside the `declared` providers, Kafka's command may declare others with `--override`, and `init` does not see it. But
/// such a name has no `=` (CommandLineUtils.parseKeyValueArgs), unlike the text between two passwords of a JAAS line.
fn may_have_reference(value: &str, declared: &[String]) -> bool {
    property_keys::providers_in(value).any(|name| !name.contains('=') || declared.iter().any(|one| one == name))
}

/// The text of a properties file: a comment, then the lines. It has no date, so equal inputs give equal bytes.
pub fn render_properties(comment: &str, lines: &[PropertyLine]) -> String {
    // Appended to one text, because the caller wipes only the result, which may contain passwords.
    lines.iter().fold(format!("# {comment}\n"), |text, line| text + &line.render() + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(derived: Vec<PropertyLine>, overrides: Vec<PropertyLine>) -> ServerProperties {
        merge_properties(Path::new("/run/kraftlet"), derived, overrides)
    }

    #[test]
    fn later_lines_override_all_but_derived_ones() {
        let file = || PropertyOrigin::File("f".to_owned());
        let result = merged(
            vec![
                PropertyLine::new("a", "default", PropertyOrigin::Default),
                PropertyLine::new("node.id", "1", PropertyOrigin::Derived),
            ],
            vec![
                PropertyLine::new("a", "settings", PropertyOrigin::Settings("all")),
                PropertyLine::new("a", "file", file()),
                PropertyLine::new("node.id", "2", file()),
            ],
        );
        assert_eq!(render_properties("c", &result.lines), "# c\na=file\nnode.id=1\n");
    }

    #[test]
    fn passwords_are_read_by_a_config_provider() {
        let jaas = "org.x.PlainLoginModule required username=\"a\" password=\"hunter2\";";
        let result = merged(
            vec![PropertyLine::new(
                "scram.sasl.jaas.config",
                "org.x.ScramLoginModule required;",
                PropertyOrigin::Default,
            )],
            vec![
                PropertyLine::new("plain.sasl.jaas.config", jaas, PropertyOrigin::Environment("KAFKA_X".to_owned())),
                PropertyLine::new("own.password", "${vault:db:password}", PropertyOrigin::Settings("all")),
                PropertyLine::new(
                    "b.sasl.jaas.config",
                    "X required password=\"${vault:db:b}\";",
                    PropertyOrigin::Settings("all"),
                ),
                PropertyLine::new("config.providers", "vault", PropertyOrigin::Settings("all")),
            ],
        );
        assert_eq!(
            render_properties("c", &result.lines),
            "# c\n\
             b.sasl.jaas.config=X required password=\"${vault:db:b}\";\n\
             config.providers=vault,kraftlet\n\
             config.providers.kraftlet.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
             config.providers.kraftlet.param.allowed.paths=/run/kraftlet/secrets.properties\n\
             own.password=${vault:db:password}\n\
             plain.sasl.jaas.config=${kraftlet:/run/kraftlet/secrets.properties:plain.sasl.jaas.config}\n\
             scram.sasl.jaas.config=org.x.ScramLoginModule required;\n"
        );
        assert_eq!(result.secrets.len(), 1);
        assert_eq!(result.secrets[0].value, jaas);
        assert!(!format!("{result:?}").contains("hunter2"));
    }

    #[test]
    fn a_reserved_key_is_reported_with_its_file() {
        let files: [(&Path, &[u8]); 3] = [
            (Path::new("/p/all.properties"), b"a=1\nlisteners=X\n"),
            (Path::new("/p/brokr.properties"), b""),
            (Path::new("/p/controller.properties"), b"a=\\u00"),
        ];
        let findings = properties_from_files(files).unwrap_err();
        assert_eq!(findings.len(), 3, "{findings:?}");
        assert_eq!(
            findings[0],
            "/p/all.properties: `listeners` cannot be set here; its value comes from `listeners` in the settings"
        );
    }

    #[test]
    fn the_file_of_the_role_overrides_the_file_for_all() {
        let files: [(&Path, &[u8]); 3] = [
            (Path::new("/p/all.properties"), b"a=1"),
            (Path::new("/p/broker.properties"), b"a=2"),
            (Path::new("/p/combined.properties"), b"a=3"),
        ];
        let properties = ServerProperties::of_roles(properties_from_files(files).unwrap(), ProcessRoles::Combined);
        let parts = [properties.lines, properties.replaced, properties.of_other_roles];
        assert_eq!(parts.map(|lines| String::from_iter(lines.iter().map(PropertyLine::render))), ["a=3", "a=1", "a=2"]);
    }
}
