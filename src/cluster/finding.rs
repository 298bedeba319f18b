//! The findings in a settings file, each with its position.

use std::fmt;

use crate::base::yaml::{TextPosition, YamlNode, YamlValue};
use crate::base::{ErrorClass, HasReason, Reason};
use crate::cluster::property_keys::is_secret;
use crate::cluster::typography;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingsFinding {
    pub position: TextPosition,
    /// What was found and what is wanted.
    pub message: String,
}

/// All findings in one settings file. Prints each with its line, its column and, unless that may have
/// a password, the text of the line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct SettingsError {
    file: String,
    text: String,
    /// At least one, sorted by position.
    pub findings: Vec<SettingsFinding>,
}

/// The findings in one entry of a list or map, each with the key of its value and a message.
#[derive(Debug, Default)]
pub struct EntryFindings(pub Vec<(&'static str, String)>);

/// The checks stop after this many findings, so that hostile settings cannot fill the memory. A hundred, and one more
/// that shows that there are others.
pub(crate) const MAX_FINDINGS: usize = 101;

/// Further findings are only counted: a file with fifty mistakes is most likely not a settings file.
const MAX_SHOWN: usize = 20;

/// Longer messages are truncated: they quote the settings, where a name may be as long as the file. The longest
/// message without a quotation, a list of all keys of the settings, has about 400 bytes.
const MAX_MESSAGE_BYTES: usize = 1000;

/// Longer lines are truncated, so that a file without line breaks does not fill a terminal.
const MAX_SNIPPET_CHARACTERS: usize = 100;

impl SettingsFinding {
    pub fn new(position: TextPosition, message: impl AsRef<str>) -> Self {
        Self { position, message: truncated_message(message.as_ref()) }
    }
}

impl EntryFindings {
    pub fn add(&mut self, key: &'static str, message: impl Into<String>) {
        self.0.push((key, message.into()));
    }

    /// The value, or `None` after its error has been added.
    pub fn check<T>(&mut self, key: &'static str, result: Result<T, impl fmt::Display>) -> Option<T> {
        result.map_err(|error| self.add(key, error.to_string())).ok()
    }
}

impl SettingsError {
    /// Sorts the findings by position and removes duplicates. It adds causes that a reader of the line would not see.
    pub fn new(file: &str, text: &str, mut findings: Vec<SettingsFinding>) -> Self {
        findings.sort_by(|a, b| (a.position, &a.message).cmp(&(b.position, &b.message)));
        findings.dedup();
        let lines: Vec<&str> = text.lines().take(findings.last().map_or(0, |last| last.position.line)).collect();
        for finding in findings.iter_mut().take(MAX_SHOWN) {
            // The parser may notice a malformed key only in the next line.
            let line = finding.position.line;
            let cause_in = |number: usize| Some((number, hidden_cause(lines.get(number.checked_sub(1)?)?)?));
            let in_previous = || cause_in(line.checked_sub(1)?).filter(|_| finding.message.starts_with("not YAML"));
            if let Some((number, cause)) = cause_in(line).or_else(in_previous) {
                finding.message.push_str(&format!("; line {number} has {cause}"));
            }
        }
        Self { file: file.to_owned(), text: text.to_owned(), findings }
    }

    /// The first findings with their positions, without the text of their lines.
    pub fn without_snippets(&self) -> String {
        let shown = self.findings.iter().take(MAX_SHOWN).map(|SettingsFinding { position, message }| {
            format!("{}:{}:{}: {message}", self.file, position.line, position.column)
        });
        shown.collect::<Vec<_>>().join("\n")
    }

    /// The same with the keys in place of the positions, for a file that a chart has written and no person has seen.
    pub fn with_keys(&self, root: &YamlNode) -> String {
        let shown = self.findings.iter().take(MAX_SHOWN).map(|SettingsFinding { position, message }| {
            let name = entry_at(root, *position).map_or_default(|name| format!(" ({name})"));
            format!("settings{}: {message}", truncated_message(&(path_to(root, *position) + &name)))
        });
        shown.collect::<Vec<_>>().join("\n")
    }
}

impl HasReason for SettingsError {
    fn reason(&self) -> Reason {
        Reason::SettingsInvalid
    }

    fn class(&self) -> ErrorClass {
        ErrorClass::BadInput
    }
}

impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, finding) in self.findings.iter().take(MAX_SHOWN).enumerate() {
            let separator = if index > 0 { "\n" } else { "" };
            let TextPosition { line, column } = finding.position;
            write!(f, "{separator}{}:{line}:{column}: {}", self.file, finding.message)?;
            let source = self.text.lines().nth(line - 1).unwrap_or_default();
            if column <= MAX_SNIPPET_CHARACTERS && !source.trim().is_empty() && !may_have_secret(&self.text, line) {
                let shown: String = source.chars().take(MAX_SNIPPET_CHARACTERS).collect();
                let shown = shown.replace(char::is_control, " ");
                write!(f, "\n{line:>5} | {shown}\n      | {:>column$}", "^")?;
            }
        }
        if self.findings.len() > MAX_SHOWN {
            write!(f, "\n{}: {} more like these", self.file, self.findings.len() - MAX_SHOWN)?;
        }
        f.write_str(if self.findings.len() >= MAX_FINDINGS { "; the check stopped there" } else { "" })
    }
}

/// Such as `.listeners[1].port`. A mapping and its first key have the same position, so that key is not named.
fn path_to(node: &YamlNode, position: TextPosition) -> String {
    if position <= node.position {
        return String::new();
    }
    let step = match &node.kind {
        YamlValue::Scalar { .. } => None,
        YamlValue::Sequence(items) => {
            let item = items.iter().enumerate().rfind(|(_, item)| item.position <= position);
            item.map(|(index, item)| (format!("[{index}]"), item))
        }
        YamlValue::Mapping(entries) => {
            let entry = entries.iter().rfind(|entry| entry.position <= position);
            entry.map(|entry| (format!(".{}", entry.key), &entry.value))
        }
    };
    step.map(|(name, child)| name + &path_to(child, position)).unwrap_or_default()
}

/// The topic, the client or the approval whose entry has this position. The chart joins these lists from several files, so
/// an index alone fits none of them.
fn entry_at(node: &YamlNode, position: TextPosition) -> Option<String> {
    let YamlValue::Mapping(entries) = &node.kind else { return None };
    let entry = entries.iter().rfind(|entry| entry.position <= position)?;
    let items = match (entry.key.as_str(), &entry.value.kind) {
        ("clients", _) => return entry_at(&entry.value, position),
        ("topics" | "allow" | "approvals", YamlValue::Sequence(items)) => items,
        _ => return None,
    };
    let item = items.iter().rfind(|item| item.position <= position)?.value();
    ["name", "principal", "serviceAccount", "resource"]
        .iter()
        .find_map(|key| Some(format!("{key} {}", item.get(key)?.as_str()?)))
}

/// Whether this line may have a password: it is in `properties`, or it or a line above it in the tree names a secret.
/// The output of `init` is a log, which more people read than the settings.
fn may_have_secret(text: &str, number: usize) -> bool {
    let lines = Vec::from_iter(text.lines().take(number));
    let mut below = usize::MAX;
    for line in lines.iter().rev().filter(|line| !line.trim().is_empty()) {
        let indentation = line.len() - line.trim_start().len();
        if indentation >= below || (below < usize::MAX && line.trim_start().starts_with('#')) {
            continue;
        }
        below = indentation;
        let mut words = line.split(|one: char| !one.is_alphanumeric() && one != '.');
        if words.any(|word| word == "properties" || (word.contains('.') && is_secret(word)) || word == "password") {
            return true;
        }
    }
    false
}

fn hidden_cause(line: &str) -> Option<String> {
    if line.trim_start_matches(' ').starts_with('\t') {
        return Some("a tab in its indentation, where YAML only allows spaces".to_owned());
    }
    let value = line.split_once(": {").map(|(_, value)| value);
    let variable = value.and_then(|value| value.split_once('}')).map(|(variable, _)| variable);
    if variable.is_some_and(|variable| !variable.is_empty() && !variable.contains([':', ' '])) {
        return Some("a value that begins with {, which needs quotes".to_owned());
    }
    typography::stray_character(line.split(" #").next()?)
}

/// Truncates a message that may contain a long quotation, and replaces control characters, which could move the cursor
/// of a terminal.
pub(crate) fn truncated_message(message: &str) -> String {
    let mut message = message.replace(char::is_control, " ");
    if message.len() > MAX_MESSAGE_BYTES {
        message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        message.push('…');
        message.shrink_to_fit();
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_are_shown_with_their_lines() {
        let text = "name: kafka\nreplcas: 3\n";
        let findings = vec![
            SettingsFinding::new(TextPosition::new(2, 1), "unknown key `replcas`; did you mean `replicas`?"),
            SettingsFinding::new(TextPosition::new(1, 7), "too short"),
            SettingsFinding::new(TextPosition::new(1, 7), "too short"),
        ];
        assert_eq!(
            SettingsError::new("cluster.yaml", text, findings).to_string(),
            "cluster.yaml:1:7: too short\n    1 | name: kafka\n      |       ^\n\
             cluster.yaml:2:1: unknown key `replcas`; did you mean `replicas`?\n    2 | replcas: 3\n      | ^"
        );
    }

    #[test]
    fn only_the_first_findings_are_printed() {
        let findings = (1..=100).map(|line| SettingsFinding::new(TextPosition::new(line, 1), "no")).collect();
        let shown = SettingsError::new("f", "", findings).to_string();
        assert!(shown.ends_with("f:20:1: no\nf: 80 more like these"), "{shown}");
    }
}
