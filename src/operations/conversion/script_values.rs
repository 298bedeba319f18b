//! The variables whose values a script certainly sees: the literal ones of its container that it does not change.
//!
//! Whatever a script assigns or computes is unknown, also the default in `${NAME:-default}`.

use std::collections::BTreeMap;

use crate::kafka;
use crate::operations::conversion::file_objects::NamedValue;
use crate::operations::conversion::shell::ShellCommand;

pub(super) struct ScriptValues(BTreeMap<String, String>);

impl ScriptValues {
    pub(super) fn new(variables: &BTreeMap<String, NamedValue>) -> Self {
        let public = variables.values().filter_map(|one| Some((one.name.clone(), one.public_value()?.to_owned())));
        Self(public.filter(|(_, value)| is_literal(value) && !value.is_empty()).collect())
    }

    /// `NAME=1`, `read NAME`, `NAME+=0` and many other forms change a variable. Each has a word that begins with its name.
    pub(super) fn forget_changed(&mut self, command: &ShellCommand) {
        let program = command.program();
        for word in command.words.iter().filter(|word| program != "echo" && (program != "export" || word.contains('=')))
        {
            self.0.remove(split_name(word).0);
        }
    }

    pub(super) fn is_known(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Replaces the references to the known variables.
    pub(super) fn expand(&self, text: &str) -> String {
        let mut expanded = text.split('$').next().unwrap_or_default().to_owned();
        for part in text.split('$').skip(1) {
            // Many references to a long value would multiply its length.
            let known = self.resolve(part).filter(|_| expanded.len() < kafka::MAX_PROPERTIES_BYTES);
            expanded.extend(known.unwrap_or(["$", part]));
        }
        expanded
    }

    /// The value of the reference after a dollar sign, and the rest of the text.
    fn resolve<'t>(&'t self, text: &'t str) -> Option<[&'t str; 2]> {
        let (name, after) = split_name(text.strip_prefix(['{', '(']).unwrap_or(text));
        let rest = match text.chars().next()? {
            '{' if after.starts_with(":-") => after.split_once('}')?.1,
            '{' => after.strip_prefix('}')?,
            '(' => after.strip_prefix(')')?,
            _ => after,
        };
        Some([self.0.get(name)?, rest])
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
