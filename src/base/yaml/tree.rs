//! A YAML document as a tree, with the position of each value in the text. Settings are read with it, and manifests
//! are edited with it.
//!
//! In settings, anchors, aliases and tags are rejected: without aliases a small file cannot expand into a large one.
//! The parser reads at most 1024 characters ahead for the end of a key (granit-parser, `ParserOptions`).

use std::ops::Range;

use serde_json::{Number, Value};
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput, StructureStyle, options};

#[derive(Debug, Clone, PartialEq)]
pub struct YamlNode {
    pub position: TextPosition,
    /// The range of the value; for a collection in flow style with its brackets or braces.
    pub bytes: Range<usize>,
    /// Whether it is a collection in brackets or braces, not by indentation.
    pub is_flow: bool,
    pub kind: YamlValue,
}

#[derive(Debug, Clone, PartialEq)]
pub enum YamlValue {
    Scalar {
        /// The text without quotes and escapes, so `4.10` stays "4.10".
        text: String,
        /// Whether it is written without quotes, so that it may also be a number, a boolean or null.
        plain: bool,
    },
    Sequence(Vec<YamlNode>),
    /// In the order of the file.
    Mapping(Vec<YamlEntry>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct YamlEntry {
    /// This position and the next one, in bytes, are those of the key.
    pub position: TextPosition,
    pub start: usize,
    pub key: String,
    pub value: YamlNode,
}

/// Line and column begin at 1; the column counts characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TextPosition {
    pub line: usize,
    pub column: usize,
}

#[derive(Debug, Clone, Copy)]
pub struct YamlLimits {
    /// Limits the recursion.
    pub depth: usize,
    /// Scalars, sequences, mappings and comments.
    pub values: usize,
    pub scalar_bytes: usize,
}

/// The text is not YAML, has a feature that is not supported, or exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {}: {message}", position.line)]
pub struct YamlError {
    pub position: TextPosition,
    pub message: String,
}

/// The limit of serde_json. The deepest manifests, those of CustomResourceDefinitions, have about 40 levels.
pub(crate) const MANIFEST_DEPTH: usize = 128;

impl TextPosition {
    pub const START: Self = Self::new(1, 1);

    pub const fn new(line: usize, column: usize) -> Self {
        Self { line, column }
    }
}

/// The documents of a file, each as unchanged text. It begins with the line that separates it from the one before.
pub fn split_documents(text: &str) -> Vec<&str> {
    let mut documents = Vec::new();
    let mut start = 0;
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        let rest = line.strip_prefix("---");
        if at > start && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace)) {
            documents.extend(text.get(start..at));
            start = at;
        }
        at += line.len();
    }
    documents.extend(text.get(start..).filter(|rest| !rest.is_empty()));
    documents
}

/// The tree of a document that a person has given to a command; `None` if it contains only comments.
pub fn parse(text: &str) -> Result<Option<YamlNode>, YamlError> {
    parse_within(text, YamlLimits { depth: 64, values: usize::MAX, scalar_bytes: usize::MAX })
}

/// The same for a text that is not trusted.
pub fn parse_within(text: &str, limits: YamlLimits) -> Result<Option<YamlNode>, YamlError> {
    let mut reader = YamlReader::new(text, Parser::new_from_str(text), limits);
    let mut root = None;
    loop {
        let (event, bytes) = reader.next()?;
        match event {
            Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {}
            Event::StreamEnd { .. } => return Ok(root),
            _ if root.is_some() => return Err(reader.error("a second YAML document begins here, expected only one")),
            event => root = Some(reader.node(event, bytes, 0)?),
        }
    }
}

/// The tree of a manifest, for its positions only: anchors and tags are skipped, and an alias is an empty scalar.
pub fn parse_layout(text: &str) -> Option<YamlNode> {
    let limits = YamlLimits { depth: MANIFEST_DEPTH, values: usize::MAX, scalar_bytes: usize::MAX };
    let mut reader = YamlReader { is_layout: true, ..YamlReader::new(text, manifest_parser(text), limits) };
    loop {
        match reader.next().ok()? {
            (Event::StreamStart { .. } | Event::DocumentStart { .. }, _) => {}
            (event, bytes) => return reader.node(event, bytes, 0).ok(),
        }
    }
}

/// A parser that reports comments refuses long runs of them, which Helm charts have.
pub(crate) fn manifest_parser(text: &str) -> Parser<'_, StrInput<'_>> {
    Parser::new_from_str_with_options(text, options! { emit_comments: false })
}

impl YamlNode {
    pub fn value(&self) -> Value {
        match &self.kind {
            YamlValue::Scalar { text, plain: true } => plain_scalar(text),
            YamlValue::Scalar { text, plain: false } => Value::String(text.clone()),
            YamlValue::Sequence(items) => Value::Array(items.iter().map(Self::value).collect()),
            YamlValue::Mapping(entries) => entries.iter().map(|one| (one.key.clone(), one.value.value())).collect(),
        }
    }

    /// The value under a key or at an index.
    pub fn child(&self, part: &str) -> Option<&Self> {
        Some(self.child_with_position(part)?.1)
    }

    /// The position of `path`, for example `["pools", "1", "replicas"]`, or of its nearest ancestor in the file.
    pub fn position_of(&self, path: &[&str]) -> TextPosition {
        let mut found = (self.position, self);
        for part in path {
            let Some(child) = found.1.child_with_position(part) else { break };
            found = child;
        }
        found.0
    }

    fn child_with_position(&self, part: &str) -> Option<(TextPosition, &Self)> {
        match &self.kind {
            YamlValue::Scalar { .. } => None,
            YamlValue::Sequence(items) => items.get(part.parse::<usize>().ok()?).map(|item| (item.position, item)),
            YamlValue::Mapping(entries) => {
                entries.iter().find(|one| one.key == part).map(|one| (one.position, &one.value))
            }
        }
    }
}

struct YamlReader<'a> {
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    limits: YamlLimits,
    /// That of the last event.
    position: TextPosition,
    value_count: usize,
    /// Whether it reads for [`parse_layout`].
    is_layout: bool,
}

impl<'a> YamlReader<'a> {
    fn new(text: &'a str, parser: Parser<'a, StrInput<'a>>, limits: YamlLimits) -> Self {
        Self { text, parser, limits, position: TextPosition::START, value_count: 0, is_layout: false }
    }

    fn node(&mut self, event: Event<'a>, mut bytes: Range<usize>, depth: usize) -> Result<YamlNode, YamlError> {
        let (position, YamlLimits { depth: max_depth, scalar_bytes, .. }) = (self.position, self.limits);
        if depth > max_depth {
            return Err(self.error(format!("nested deeper than {max_depth} levels")));
        }
        let is_flow = matches!(
            event,
            Event::SequenceStart { style: StructureStyle::Flow, .. }
                | Event::MappingStart { style: StructureStyle::Flow, .. }
        );
        if !self.is_layout && (event.anchor_id().is_some() || event.is_alias()) {
            return Err(self.error("anchors and aliases are not supported; write the value out"));
        }
        if !self.is_layout && event.tag().is_some() {
            return Err(self.error("tags are not supported"));
        }
        let kind = match event {
            Event::Scalar { value: text, .. } if text.len() > scalar_bytes => {
                return Err(self.error(format!("the value has {} bytes, expected at most {scalar_bytes}", text.len())));
            }
            Event::Scalar { value: text, style, .. } => {
                if matches!(style, ScalarStyle::Literal { .. } | ScalarStyle::Folded { .. }) {
                    // The range also contains the indentation of the next line, which is not part of the text.
                    let text = self.text.get(bytes.clone()).unwrap_or_default();
                    bytes.end = bytes.start + text.trim_end_matches(' ').len();
                }
                YamlValue::Scalar { text: text.into_owned(), plain: matches!(style, ScalarStyle::Plain { .. }) }
            }
            Event::SequenceStart { .. } => self.sequence(is_flow, &mut bytes.end, depth)?,
            Event::MappingStart { .. } => self.mapping(is_flow, &mut bytes.end, depth)?,
            Event::Alias { .. } => YamlValue::Scalar { text: String::new(), plain: true },
            _ => return Err(self.error("not YAML: a value is missing")),
        };
        Ok(YamlNode { position, bytes, is_flow, kind })
    }

    /// Moves `end` to the end of the sequence.
    fn sequence(&mut self, is_flow: bool, end: &mut usize, depth: usize) -> Result<YamlValue, YamlError> {
        let mut items: Vec<YamlNode> = Vec::new();
        loop {
            let (event, bytes) = self.next()?;
            if let Event::SequenceEnd { .. } = event {
                *end = if is_flow { bytes.end } else { items.last().map_or(*end, |node| node.bytes.end) };
                return Ok(YamlValue::Sequence(items));
            }
            items.push(self.node(event, bytes, depth + 1)?);
        }
    }

    fn mapping(&mut self, is_flow: bool, end: &mut usize, depth: usize) -> Result<YamlValue, YamlError> {
        let mut entries: Vec<YamlEntry> = Vec::new();
        loop {
            let (event, bytes) = self.next()?;
            if let Event::MappingEnd { .. } = event {
                *end = if is_flow { bytes.end } else { entries.last().map_or(*end, |one| one.value.bytes.end) };
                return Ok(YamlValue::Mapping(entries));
            }
            let YamlNode { position, bytes: key_bytes, kind, .. } = self.node(event, bytes, depth + 1)?;
            let YamlValue::Scalar { text: key, .. } = kind else {
                return Err(YamlError {
                    position,
                    message: "expected a string as the key, not a list or a mapping".into(),
                });
            };
            let (event, bytes) = self.next()?;
            let mut value = self.node(event, bytes, depth + 1)?;
            if value.bytes.is_empty() {
                // An empty value has its position after the colon of its key.
                let rest = self.text.get(key_bytes.end..).unwrap_or_default().trim_start_matches([' ', '\t']);
                let at = if rest.starts_with(':') { self.text.len() - rest.len() + 1 } else { key_bytes.end };
                value.bytes = at..at;
            }
            // The range of a block scalar does not include its header, `|` or `>`.
            let between = self.text.get(key_bytes.end..value.bytes.start).unwrap_or_default();
            let header = between.trim_start_matches(|c: char| c == ':' || c.is_whitespace());
            if header.starts_with(['|', '>']) {
                value.bytes.start -= header.len();
            }
            entries.push(YamlEntry { position, start: key_bytes.start, key, value });
        }
    }

    /// The next event that is not a comment, and its range.
    fn next(&mut self) -> Result<(Event<'a>, Range<usize>), YamlError> {
        loop {
            let (event, span) = match self.parser.next_event() {
                Some(Ok(event)) => event,
                Some(Err(error)) => {
                    self.position = TextPosition::new(error.marker().line(), error.marker().col() + 1);
                    return Err(self.error(format!("not YAML: {}", error.info())));
                }
                None => return Ok((Event::stream_end(), 0..0)),
            };
            self.position = TextPosition::new(span.start.line(), span.start.col() + 1);
            let is_comment = matches!(event, Event::Comment { .. });
            // Comments take time to parse, too.
            if is_comment
                || matches!(event, Event::Scalar { .. } | Event::SequenceStart { .. } | Event::MappingStart { .. })
            {
                self.value_count += 1;
            }
            if self.value_count > self.limits.values {
                return Err(
                    self.error(format!("more than {} keys, values and comments: remove some", self.limits.values))
                );
            }
            if !is_comment {
                return Ok((event, span.byte_range().unwrap_or_default()));
            }
        }
    }

    fn error(&self, message: impl Into<String>) -> YamlError {
        YamlError { position: self.position, message: message.into() }
    }
}

/// The value of a scalar without quotes (YAML 1.2, core schema).
fn plain_scalar(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" => Value::Bool(true),
        "false" | "False" | "FALSE" => Value::Bool(false),
        _ => number(text).map_or_else(|| Value::String(text.to_owned()), Value::Number),
    }
}

fn number(text: &str) -> Option<Number> {
    if !text.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '-' | '+' | '.')) {
        return None;
    }
    let whole = text.strip_prefix("0o").map(|octal| i64::from_str_radix(octal, 8));
    let whole = whole.or_else(|| text.strip_prefix("0x").map(|hex| i64::from_str_radix(hex, 16)));
    let whole = whole.unwrap_or_else(|| text.parse()).ok();
    whole.map(Number::from).or_else(|| Number::from_f64(text.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_byte_is_lost() {
        let check = |text: &str, want: &[&str]| {
            assert_eq!(split_documents(text), want);
            assert_eq!(split_documents(text).concat(), text);
        };
        check("", &[]);
        check("a: 1\n", &["a: 1\n"]);
        check("---\na: 1\n---\nb: |\n  ---\n--- # c\nc: 1", &["---\na: 1\n", "---\nb: |\n  ---\n", "--- # c\nc: 1"]);
        check("a: 1\n---x: 2\n", &["a: 1\n---x: 2\n"]);
    }
}
