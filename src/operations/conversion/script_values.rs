//! The variables of a script that have one value, whichever of its lines run.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka;
use crate::operations::conversion::file_objects::NamedValue;
use crate::operations::conversion::shell::ShellCommand;

pub(super) struct ScriptValues {
    /// Each text that the container or a script gives a variable. `None` stands for one that is secret or computed.
    texts: BTreeMap<String, BTreeSet<Option<String>>>,
    /// The container's variables that are not empty.
    of_container: BTreeSet<String>,
    /// Whether no variable can come from a place that the manifests do not show.
    is_complete: bool,
    known: BTreeMap<String, String>,
}

/// How many variables may lie between a reference and its value. Scripts rarely have more than two.
const MAX_DEPTH: usize = 5;

/// These commands can set any variable.
const LOADERS: [&str; 3] = [".", "source", "eval"];

impl ScriptValues {
    pub(super) fn new(variables: &BTreeMap<String, NamedValue>, is_complete: bool) -> Self {
        let filled = variables.values().filter(|one| one.value.as_deref() != Some(""));
        let texts = filled.map(|one| (one.name.clone(), BTreeSet::from([one.public_value().map(str::to_owned)])));
        let texts = BTreeMap::from_iter(texts);
        Self { of_container: texts.keys().cloned().collect(), texts, is_complete, known: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, commands: &[ShellCommand]) {
        self.is_complete &=
            !commands.iter().flat_map(|one| one.words.first()).any(|word| LOADERS.contains(&word.as_str()));
        commands.iter().for_each(|command| self.add_texts(command));
        self.known.clear();
        for _ in 0..MAX_DEPTH {
            self.known = self.texts.keys().filter_map(|name| Some((name.clone(), self.only_value(name)?))).collect();
        }
    }

    /// Replaces the references to variables that have one public, literal value.
    pub(super) fn expand(&self, text: &str) -> String {
        let mut expanded = text.split('$').next().unwrap_or_default().to_owned();
        for part in text.split('$').skip(1) {
            // Variables that refer to each other can multiply their length.
            let known = self.resolve(part).filter(|_| expanded.len() < kafka::MAX_PROPERTIES_BYTES);
            expanded.extend(known.unwrap_or(["$", part]));
        }
        expanded
    }

    fn add_texts(&mut self, command: &ShellCommand) {
        let assigned = Vec::from_iter(command.assignments());
        for &(name, value) in &assigned {
            // `NAME=${NAME:-default}` changes only an empty variable.
            let default = value.strip_prefix(&format!("${{{name}:-")).and_then(|rest| rest.strip_suffix('}'));
            if default.is_none() || !self.of_container.contains(name) {
                let is_known = !command.is_secret && (default.is_none() || self.is_complete);
                let text = is_known.then(|| default.unwrap_or(value).to_owned());
                self.texts.entry(name.to_owned()).or_default().insert(text);
            }
        }

        // `read NAME`, `NAME+=0`, `${NAME:=1}` and many other forms change a variable.
        let only_prints = ["echo", "export"].contains(&command.program());
        for word in &command.words {
            if !only_prints && word.split_once('=').is_none_or(|pair| !assigned.contains(&pair)) {
                let name = split_name(word.trim_start_matches("${")).0;
                if !word.starts_with('$') || word.contains(":=") {
                    self.texts.entry(name.to_owned()).or_default().insert(None);
                }
            }
        }
    }

    fn only_value(&self, name: &str) -> Option<String> {
        let mut values = self.texts.get(name)?.iter().map(|text| Some(self.expand(text.as_ref()?)));
        let first = values.next()??;
        let is_only = values.all(|other| other.as_ref() == Some(&first));
        (is_only && is_literal(&first) && !first.is_empty()).then_some(first)
    }

    /// The value of the reference after a dollar sign, and the rest of the text.
    fn resolve<'t>(&'t self, text: &'t str) -> Option<[&'t str; 2]> {
        let (name, after) = split_name(text.strip_prefix(['{', '(']).unwrap_or(text));
        let value = self.known.get(name).map(String::as_str);
        match text.chars().next()? {
            '{' if after.starts_with(":-") => {
                let (default, rest) = after.strip_prefix(":-")?.split_once('}')?;
                let is_of_shell = name == "HOSTNAME" || name.starts_with(|char: char| char.is_ascii_digit());
                let is_empty = self.is_complete && !is_of_shell && !self.texts.contains_key(name);
                // If only a script sets the variable, that line may not run.
                let value = value.filter(|value| self.of_container.contains(name) || *value == default);
                Some([if is_empty { default } else { value? }, rest])
            }
            '{' => Some([value?, after.strip_prefix('}')?]),
            '(' => Some([value?, after.strip_prefix(')')?]),
            _ => Some([value?, after]),
        }
    }
}

/// Whether no shell, template or kubelet replaces a part of the value.
pub(super) fn is_literal(value: &str) -> bool {
    !value.contains(['$', '`']) && !value.contains("{{")
}

/// The names after the dollar signs.
pub(super) fn references(text: &str) -> impl Iterator<Item = &str> {
    text.split('$').skip(1).map(|part| split_name(part.trim_start_matches(['{', '('])).0)
}

pub(super) fn is_in_variable(char: char) -> bool {
    char.is_ascii_alphanumeric() || char == '_'
}

fn split_name(text: &str) -> (&str, &str) {
    text.split_at(text.find(|char| !is_in_variable(char)).unwrap_or(text.len()))
}
