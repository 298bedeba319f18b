//! A YAML document as a tree, with the position of each value in the text.

use std::ops::Range;

use serde_json::{Number, Value};
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput, StructureStyle};

#[derive(Debug, Clone, PartialEq)]
pub struct YamlNode {
    /// The range of the value; for a collection in flow style with its brackets or braces.
    pub bytes: Range<usize>,
    /// Whether it is a collection in brackets or braces, not by indentation.
    pub is_flow: bool,
    pub kind: YamlValue,
}

#[derive(Debug, Clone, PartialEq)]
pub enum YamlValue {
    /// A string, a number, a boolean or null.
    Scalar(Value),
    Sequence(Vec<YamlNode>),
    /// The position of each key, the key and the value, in the order of the file.
    Mapping(Vec<(usize, String, YamlNode)>),
}

/// A document that cannot be edited.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum YamlError {
    /// It is not YAML, or it has a feature that is rare in manifests.
    #[error("line {line}: {what}")]
    Unreadable { line: usize, what: String },
    /// After the change, the text would be read as another value.
    #[error("this document cannot be edited in its present form; want it as kubectl prints it")]
    NotEditable,
}

/// Deeper than any manifest; limits the recursion.
const MAX_DEPTH: usize = 64;

/// The documents of a file, each as unchanged text. It begins with the line that separates it from the one before.
pub fn documents(text: &str) -> Vec<&str> {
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

/// The tree of a document; `None` if it contains only comments.
pub fn parse(text: &str) -> Result<Option<YamlNode>, YamlError> {
    let mut reader = YamlReader { text, parser: Parser::new_from_str(text), line: 1 };
    let mut root = None;
    loop {
        let (event, bytes) = reader.next()?;
        match event {
            Event::StreamStart | Event::DocumentStart(..) | Event::DocumentEnd => {}
            Event::StreamEnd => return Ok(root),
            _ if root.is_some() => return Err(reader.unsupported("a second document")),
            event => root = Some(reader.node(event, bytes, 0)?),
        }
    }
}

impl YamlNode {
    pub fn value(&self) -> Value {
        match &self.kind {
            YamlValue::Scalar(value) => value.clone(),
            YamlValue::Sequence(items) => Value::Array(items.iter().map(Self::value).collect()),
            YamlValue::Mapping(entries) => entries.iter().map(|(_, key, node)| (key.clone(), node.value())).collect(),
        }
    }

    /// The value under a key or at an index.
    pub fn child(&self, part: &str) -> Option<&Self> {
        match &self.kind {
            YamlValue::Scalar(_) => None,
            YamlValue::Sequence(items) => part.parse::<usize>().ok().and_then(|index| items.get(index)),
            YamlValue::Mapping(entries) => entries.iter().find(|(_, key, _)| key == part).map(|(_, _, node)| node),
        }
    }
}

struct YamlReader<'a> {
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    line: usize,
}

impl<'a> YamlReader<'a> {
    fn node(&mut self, event: Event<'a>, mut bytes: Range<usize>, depth: usize) -> Result<YamlNode, YamlError> {
        if depth > MAX_DEPTH {
            return Err(self.unsupported("nested deeper than 64 levels"));
        }
        match event {
            Event::Scalar(text, style, 0, None) => {
                let value =
                    if style == ScalarStyle::Plain { plain_scalar(&text) } else { Value::String(text.into_owned()) };
                if matches!(style, ScalarStyle::Literal | ScalarStyle::Folded) {
                    // The range also contains the indentation of the next line, which is not part of the text.
                    let text = self.text.get(bytes.clone()).unwrap_or_default();
                    bytes.end = bytes.start + text.trim_end_matches(' ').len();
                }
                Ok(YamlNode { bytes, is_flow: false, kind: YamlValue::Scalar(value) })
            }
            Event::SequenceStart(style, 0, None) => self.sequence(style == StructureStyle::Flow, bytes, depth),
            Event::MappingStart(style, 0, None) => self.mapping(style == StructureStyle::Flow, bytes, depth),
            Event::Scalar(_, _, 0, _) | Event::SequenceStart(_, 0, _) | Event::MappingStart(_, 0, _) => {
                Err(self.unsupported("tags are not read"))
            }
            Event::Scalar(..) | Event::SequenceStart(..) | Event::MappingStart(..) => {
                Err(self.unsupported("anchors are not followed; write the value out"))
            }
            _ => Err(self.unsupported("aliases are not followed; write the value out")),
        }
    }

    fn sequence(&mut self, is_flow: bool, begin: Range<usize>, depth: usize) -> Result<YamlNode, YamlError> {
        let mut items: Vec<YamlNode> = Vec::new();
        loop {
            let (event, bytes) = self.next()?;
            if let Event::SequenceEnd = event {
                let end = if is_flow { bytes.end } else { items.last().map_or(begin.end, |node| node.bytes.end) };
                return Ok(YamlNode { bytes: begin.start..end, is_flow, kind: YamlValue::Sequence(items) });
            }
            items.push(self.node(event, bytes, depth + 1)?);
        }
    }

    fn mapping(&mut self, is_flow: bool, begin: Range<usize>, depth: usize) -> Result<YamlNode, YamlError> {
        let mut entries: Vec<(usize, String, YamlNode)> = Vec::new();
        loop {
            let (event, bytes) = self.next()?;
            if let Event::MappingEnd = event {
                let last = entries.last().map_or(begin.end, |(_, _, node)| node.bytes.end);
                let end = if is_flow { bytes.end } else { last };
                return Ok(YamlNode { bytes: begin.start..end, is_flow, kind: YamlValue::Mapping(entries) });
            }
            let key = self.node(event, bytes, depth + 1)?;
            let name = match key.kind {
                YamlValue::Scalar(Value::String(name)) => name,
                // `1: a` and `true: b`: in JSON, all keys are strings.
                YamlValue::Scalar(other) => other.to_string(),
                YamlValue::Sequence(_) | YamlValue::Mapping(_) => {
                    return Err(self.unsupported("want a word as the key, not a list or a mapping"));
                }
            };
            let (event, bytes) = self.next()?;
            let mut node = self.node(event, bytes, depth + 1)?;
            if node.bytes.is_empty() {
                // An empty value has its position after the colon of its key.
                let colon_at = self.text.get(key.bytes.end..).and_then(|rest| rest.find(':'));
                let at = colon_at.map_or(key.bytes.end, |colon| key.bytes.end + colon + 1);
                node.bytes = at..at;
            }
            // The range of a block scalar does not include its header, `|` or `>`.
            let between = self.text.get(key.bytes.end..node.bytes.start).unwrap_or_default();
            let header = between.trim_start_matches(|c: char| c == ':' || c.is_whitespace());
            if header.starts_with(['|', '>']) {
                node.bytes.start -= header.len();
            }
            entries.push((key.bytes.start, name, node));
        }
    }

    /// The next event that is not a comment, and its range.
    fn next(&mut self) -> Result<(Event<'a>, Range<usize>), YamlError> {
        loop {
            match self.parser.next_event() {
                Some(Ok((Event::Comment(..), _))) => {}
                Some(Ok((event, span))) => {
                    self.line = span.start.line();
                    return Ok((event, span.byte_range().unwrap_or_default()));
                }
                Some(Err(error)) => {
                    let what = format!("not YAML: {}", error.info());
                    return Err(YamlError::Unreadable { line: error.marker().line(), what });
                }
                None => return Ok((Event::StreamEnd, 0..0)),
            }
        }
    }

    fn unsupported(&self, what: &str) -> YamlError {
        YamlError::Unreadable { line: self.line, what: what.to_owned() }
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
            assert_eq!(documents(text), want);
            assert_eq!(documents(text).concat(), text);
        };
        check("", &[]);
        check("a: 1\n", &["a: 1\n"]);
        check("---\na: 1\n---\nb: |\n  ---\n--- # c\nc: 1", &["---\na: 1\n", "---\nb: |\n  ---\n", "--- # c\nc: 1"]);
        check("a: 1\n---x: 2\n", &["a: 1\n---x: 2\n"]);
    }
}
