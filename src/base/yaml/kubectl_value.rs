//! The value that kubectl reads from one YAML document (`YAMLToJSON` in sigs.k8s.io/yaml).
//!
//! Aliases are expanded and merge keys are applied. Of two equal keys the last one counts.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use serde_saphyr::granit_parser::{ErrorKind, Event, Parser, ScalarStyle, StrInput, Tag};

use crate::base::yaml::tree::{MANIFEST_DEPTH, TextPosition};
use crate::base::yaml::{scalar, tree};

/// A document as kubectl reads it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct KubectlValue {
    /// Null if the document is empty.
    pub value: Value,
    /// About parts of the text that kubectl drops without a message.
    pub warnings: Vec<String>,
    /// The position in the file of the first literal block with each text.
    pub literal_blocks: BTreeMap<String, TextPosition>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    #[error("line {line}: not YAML: {cause}")]
    Syntax { line: usize, cause: String },
    #[error("line {line}: nested deeper than {MANIFEST_DEPTH} levels")]
    TooDeep { line: usize },
    #[error("line {line}: the anchors and aliases of the file expand to more than {} MiB", MAX_COPIED_BYTES >> 20)]
    AliasesTooLarge { line: usize },
}

/// What anchors and aliases may copy in one file. That is enough for some thousand copies of a pod template.
pub(crate) const MAX_COPIED_BYTES: usize = 32 * 1024 * 1024;

/// Further duplicate keys of a document are not reported.
const MAX_WARNINGS: usize = 10;

/// Reads a document that follows `lines_before` lines of its file. Copies are subtracted from `copy_budget`.
pub(crate) fn read(text: &str, lines_before: usize, copy_budget: &mut usize) -> Result<KubectlValue, ManifestError> {
    let mut reader = ValueReader {
        parser: tree::manifest_parser(text),
        lines_before,
        position: TextPosition::START,
        anchors: BTreeMap::new(),
        copy_budget,
        result: KubectlValue::default(),
    };
    let value = match reader.next()? {
        Event::StreamEnd { .. } => return Ok(reader.result),
        event => reader.value(event, 0)?,
    };
    if !matches!(reader.next(), Ok(Event::StreamEnd { .. })) {
        let line = reader.position.line;
        reader.warn(format!("line {line}: kubectl ignores the text from here to the next `---`: add `---` before it"));
    }
    Ok(KubectlValue { value, ..reader.result })
}

struct ValueReader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    lines_before: usize,
    /// That of the last event, in the file.
    position: TextPosition,
    /// By the number that the parser gives to each anchor.
    anchors: BTreeMap<usize, Value>,
    copy_budget: &'a mut usize,
    result: KubectlValue,
}

impl<'a> ValueReader<'a> {
    fn value(&mut self, event: Event<'a>, depth: usize) -> Result<Value, ManifestError> {
        let line = self.position.line;
        if depth > MANIFEST_DEPTH {
            return Err(ManifestError::TooDeep { line });
        }
        let anchor = event.anchor_id();
        let value = match event {
            Event::Scalar { value: text, style, tag, .. } => self.scalar(&text, style, tag.as_deref()),
            Event::SequenceStart { .. } => self.sequence(depth)?,
            Event::MappingStart { .. } => self.mapping(depth)?,
            Event::Alias { anchor_id: anchor, .. } => {
                let Some(value) = self.anchors.get(&anchor) else {
                    return Err(self.syntax_error("an alias is inside its own anchor"));
                };
                charge_copy(value, depth, line, self.copy_budget)?;
                value.clone()
            }
            _ => return Err(self.syntax_error("a value is missing")),
        };
        if let Some(anchor) = anchor {
            charge_copy(&value, depth, line, self.copy_budget)?;
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn scalar(&mut self, text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Value {
        if let ScalarStyle::Literal { .. } = style {
            // The position of the event is that of the first line that is not empty.
            let empty_lines = text.len() - text.trim_start_matches('\n').len();
            let start = TextPosition::new(self.position.line.saturating_sub(empty_lines), self.position.column);
            self.result.literal_blocks.entry(text.to_owned()).or_insert(start);
        }
        let name = tag.map(|tag| tag.suffix_in_namespace("tag:yaml.org,2002:").unwrap_or_default());
        scalar::resolve(text, matches!(style, ScalarStyle::Plain { .. }), name.as_deref())
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, ManifestError> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd { .. } => return Ok(Value::Array(items)),
                event => items.push(self.value(event, depth + 1)?),
            }
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, ManifestError> {
        let mut entries = Map::new();
        let mut written_keys = BTreeSet::new();
        loop {
            let event = self.next()?;
            if let Event::MappingEnd { .. } = event {
                return Ok(Value::Object(entries));
            }
            let line = self.position.line;
            let is_merge = matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. })));
            let key = match self.value(event, depth + 1)? {
                Value::String(key) => key,
                key @ (Value::Bool(_) | Value::Number(_)) => key.to_string(),
                _ => return Err(self.syntax_error("a key is empty, a list or a mapping")),
            };
            let event = self.next()?;
            let value = self.value(event, depth + 1)?;
            if is_merge {
                self.merge(&mut entries, value)?;
                continue;
            }
            if !written_keys.insert(key.clone()) {
                self.warn(format!("line {line}: the key {key:?} is repeated; only its last value counts"));
            }
            entries.insert(key, value);
        }
    }

    /// Unlike in the specification of merge keys, merged entries also replace those that are written before `<<`.
    fn merge(&self, entries: &mut Map<String, Value>, merged: Value) -> Result<(), ManifestError> {
        let sources = match merged {
            Value::Array(sources) => sources,
            source => vec![source],
        };
        for source in sources.into_iter().rev() {
            let Value::Object(source) = source else {
                return Err(self.syntax_error("the value of `<<` is neither a mapping nor a list of mappings"));
            };
            entries.extend(source);
        }
        Ok(())
    }

    /// The next event of a value, or the end of the text.
    fn next(&mut self) -> Result<Event<'a>, ManifestError> {
        while let Some(result) = self.parser.next_event() {
            let marker = result.as_ref().map_or_else(|error| *error.marker(), |(_, span)| span.start);
            self.position = TextPosition::new(self.lines_before + marker.line(), marker.col() + 1);
            match result {
                Ok((Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. }, _)) => {}
                Ok((event, _)) => return Ok(event),
                Err(error) if matches!(error.kind(), ErrorKind::RecursionLimitExceeded) => {
                    return Err(ManifestError::TooDeep { line: self.position.line });
                }
                Err(error) => return Err(self.syntax_error(error.info())),
            }
        }
        Ok(Event::stream_end())
    }

    fn warn(&mut self, warning: String) {
        if self.result.warnings.len() < MAX_WARNINGS {
            self.result.warnings.push(warning);
        }
    }

    fn syntax_error(&self, cause: impl Into<String>) -> ManifestError {
        ManifestError::Syntax { line: self.position.line, cause: cause.into() }
    }
}

/// Subtracts the memory for a copy of `value` at this depth from the budget.
fn charge_copy(value: &Value, depth: usize, line: usize, budget: &mut usize) -> Result<(), ManifestError> {
    if depth > MANIFEST_DEPTH {
        return Err(ManifestError::TooDeep { line });
    }
    let text_bytes = match value {
        Value::String(text) => text.len(),
        Value::Object(entries) => entries.keys().map(|key| size_of::<String>() + key.len()).sum(),
        _ => 0,
    };
    *budget = budget.saturating_sub(size_of::<Value>() + text_bytes);
    if *budget == 0 {
        return Err(ManifestError::AliasesTooLarge { line });
    }
    let items = value.as_array().into_iter().flatten();
    let mut children = items.chain(value.as_object().into_iter().flat_map(Map::values));
    children.try_for_each(|child| charge_copy(child, depth + 1, line, budget))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read_alone(text: &str) -> Result<KubectlValue, String> {
        read(text, 0, &mut { MAX_COPIED_BYTES }).map_err(|error| error.to_string())
    }

    /// The values are those that kubectl 1.34 prints.
    #[test]
    fn values_are_those_of_kubectl() {
        let check = |text: &str, want: Value| {
            let read = read_alone(&format!("a: &a {{x: 1, z: 1}}\nb: &b {{x: 2, w: 2}}\nv: {text}\n")).unwrap();
            assert_eq!(read.value["v"], want, "{text}");
        };
        check("*a", json!({"x": 1, "z": 1}));
        check("{<<: *a, x: 0}", json!({"x": 0, "z": 1}));
        check("{x: 0, <<: *a}", json!({"x": 1, "z": 1}));
        check("{<<: [*a, *b]}", json!({"w": 2, "x": 1, "z": 1}));
        check("{<<: *a, <<: *b}", json!({"w": 2, "x": 2, "z": 1}));
        check("{'<<': 1}", json!({"<<": 1}));
        check("[&a 1, *a, {*a : 2}]", json!([1, 1, {"1": 2}]));
        check("{yes: 1, 0440: 2, 1.50: 3, 'no': 4}", json!({"true": 1, "288": 2, "1.5": 3, "no": 4}));
        check("[!!str 1, !own 1, ! 1, !!binary aGk=, !!set {a}]", json!(["1", "1", "1", "hi", {"a": null}]));
        check(&format!("\n{}- 1", "# A comment.\n".repeat(200)), json!([1]));
    }

    #[test]
    fn text_that_kubectl_drops_is_a_warning() {
        let check = |text: &str, value: Value, warnings: &[&str]| {
            let read = read_alone(text).unwrap();
            assert_eq!(read.value, value);
            assert_eq!(read.warnings, warnings);
        };
        let repeated = "line 2: the key \"a\" is repeated; only its last value counts";
        check("a: {b: 1}\na: {c: 2}\n", json!({"a": {"c": 2}}), &[repeated]);
        let ignored = "line 3: kubectl ignores the text from here to the next `---`: add `---` before it";
        check("a: 1\n...\nb: 2\n", json!({"a": 1}), &[ignored]);
        check("a: 1\n...\n# The end.\n", json!({"a": 1}), &[]);
        check("<<: {a: 1}\na: 2\n", json!({"a": 2}), &[]);
    }

    #[test]
    fn invalid_and_excessive_documents_are_errors() {
        let check = |text: &str, want: &str| assert!(read_alone(text).unwrap_err().ends_with(want), "{want}");
        check("a: &a [*a]", "line 1: not YAML: an alias is inside its own anchor");
        check("<<: 1", "neither a mapping nor a list of mappings");
        check(&"[".repeat(100_000), "line 1: nested deeper than 128 levels");
        check(&"- ".repeat(200), "line 1: nested deeper than 128 levels");
        let levels = |count: usize, width: usize| {
            let level = |at: usize| format!("- &a{at} [{}]\n", format!("*a{}, ", at - 1).repeat(width));
            format!("- &a0 x\n{}", (1..count).map(level).collect::<String>())
        };
        check(&levels(200, 1), "nested deeper than 128 levels");
        check(&levels(30, 9), "the anchors and aliases of the file expand to more than 32 MiB");
    }
}
