//! The settings as a YAML tree in which each value has its position.
//!
//! The settings are parsed twice: here, to report all findings at once with their positions, and then by serde into
//! the types of `settings`. Values keep their text, so `kafkaVersion: 4.10` stays "4.10".
//!
//! Anchors, aliases and tags are rejected. Settings do not need them, and without aliases a small file cannot expand
//! into a large one. The size of the text, the depth, the number of values and the length of each are limited as
//! well. The parser reads at most 1024 characters ahead for the end of a key (granit-parser, `ParserOptions`).

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput};

use crate::cluster::finding::{SettingsFinding, SettingsPosition};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingsNode {
    /// The position of its first character.
    pub position: SettingsPosition,
    pub value: SettingsValue,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingsValue {
    Scalar {
        /// The text without quotes and escapes.
        text: String,
        /// Whether it is written without quotes, so that it may also be a number, a boolean or null.
        plain: bool,
    },
    Sequence(Vec<SettingsNode>),
    /// In the order of the file.
    Mapping(Vec<SettingsEntry>),
}

/// The position of a key, the key and its value.
pub type SettingsEntry = (SettingsPosition, String, SettingsNode);

/// Settings have up to 10 KiB. The webhook and the signer parse those of all clusters with at least 64 MiB of memory each.
const MAX_BYTES: usize = 256 * 1024;

/// For scalars, sequences, mappings and comments. Four maps with a thousand properties each reach half of the limit.
const MAX_VALUES: usize = 16_384;

/// For one scalar. The longest useful one has a few PEM certificates, and it may be copied for each listener.
const MAX_TEXT_BYTES: usize = 32 * 1024;

/// Deeper than any settings file. Limits the recursion of the parser.
const MAX_DEPTH: usize = 32;

/// The tree of `bytes`, or the first syntax error.
pub fn parse(bytes: &[u8]) -> Result<SettingsNode, SettingsFinding> {
    let top = SettingsPosition::START;
    if bytes.len() > MAX_BYTES {
        let message = format!("the settings are {} bytes; want at most {MAX_BYTES}", bytes.len());
        return Err(SettingsFinding::new(top, message));
    }
    let text = std::str::from_utf8(bytes).map_err(|error| not_utf8(bytes, error.valid_up_to()))?;
    let mut reader = SettingsTreeReader { parser: Parser::new_from_str(text), position: top, value_count: 0 };
    let mut root = None;
    loop {
        match reader.next()? {
            Event::StreamStart | Event::DocumentStart(..) | Event::DocumentEnd => {}
            Event::StreamEnd => break,
            _ if root.is_some() => {
                return Err(SettingsFinding::new(reader.position, "a second YAML document begins here; want one"));
            }
            event => root = Some(reader.node(event, 0)?),
        }
    }
    root.ok_or_else(|| SettingsFinding::new(top, "the settings are empty; want a mapping with `apiVersion`, `kind`, …"))
}

impl SettingsNode {
    /// The position of `path`, for example `["pools", "1", "replicas"]`, or of its nearest ancestor in the file.
    pub fn position_of(&self, path: &[impl AsRef<str>]) -> SettingsPosition {
        let mut found = (self.position, self);
        for segment in path {
            let Some(child) = found.1.child(segment.as_ref()) else { break };
            found = child;
        }
        found.0
    }

    fn child(&self, segment: &str) -> Option<(SettingsPosition, &SettingsNode)> {
        match &self.value {
            SettingsValue::Scalar { .. } => None,
            SettingsValue::Sequence(items) => {
                items.get(segment.parse::<usize>().ok()?).map(|item| (item.position, item))
            }
            SettingsValue::Mapping(entries) => {
                entries.iter().find(|(_, key, _)| key == segment).map(|(position, _, value)| (*position, value))
            }
        }
    }
}

struct SettingsTreeReader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    position: SettingsPosition,
    value_count: usize,
}

impl<'a> SettingsTreeReader<'a> {
    fn node(&mut self, event: Event<'a>, depth: usize) -> Result<SettingsNode, SettingsFinding> {
        let position = self.position;
        let refuse = |message: String| Err(SettingsFinding::new(position, message));
        let unsupported = |what: &str| refuse(format!("{what} are not supported in settings"));
        if depth > MAX_DEPTH {
            return refuse(format!("nested deeper than {MAX_DEPTH} levels"));
        }
        let value = match event {
            Event::Scalar(text, _, 0, None) if text.len() > MAX_TEXT_BYTES => {
                return refuse(format!("a value of {} bytes; want at most {MAX_TEXT_BYTES}", text.len()));
            }
            Event::Scalar(text, style, 0, None) => {
                SettingsValue::Scalar { text: text.into_owned(), plain: style == ScalarStyle::Plain }
            }
            Event::SequenceStart(_, 0, None) => SettingsValue::Sequence(self.sequence(depth)?),
            Event::MappingStart(_, 0, None) => SettingsValue::Mapping(self.mapping(depth)?),
            Event::Scalar(_, _, 0, _) | Event::SequenceStart(_, 0, _) | Event::MappingStart(_, 0, _) => {
                return unsupported("tags");
            }
            Event::Scalar(..) | Event::SequenceStart(..) | Event::MappingStart(..) => return unsupported("anchors"),
            Event::Alias(_) | Event::UnresolvedAlias(_) | Event::Anchor(..) => return unsupported("aliases"),
            _ => return refuse("want a value here".to_owned()),
        };
        Ok(SettingsNode { position, value })
    }

    fn sequence(&mut self, depth: usize) -> Result<Vec<SettingsNode>, SettingsFinding> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd => return Ok(items),
                event => items.push(self.node(event, depth + 1)?),
            }
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Vec<SettingsEntry>, SettingsFinding> {
        let mut entries = Vec::new();
        loop {
            let key = match self.next()? {
                Event::MappingEnd => return Ok(entries),
                event => self.node(event, depth + 1)?,
            };
            let SettingsValue::Scalar { text, .. } = key.value else {
                return Err(SettingsFinding::new(key.position, "want a string as the key, not a list or a mapping"));
            };
            let event = self.next()?;
            entries.push((key.position, text, self.node(event, depth + 1)?));
        }
    }

    /// The next event that is not a comment. Sets `self.position` to its position.
    fn next(&mut self) -> Result<Event<'a>, SettingsFinding> {
        loop {
            let (event, span) = match self.parser.next_event() {
                Some(Ok(event)) => event,
                Some(Err(error)) => {
                    let position = SettingsPosition::new(error.marker().line(), error.marker().col() + 1);
                    return Err(SettingsFinding::new(position, format!("not YAML: {}", error.info())));
                }
                None => return Ok(Event::StreamEnd),
            };
            self.position = SettingsPosition::new(span.start.line(), span.start.col() + 1);
            let is_comment = matches!(event, Event::Comment(..));
            // Comments take time to parse, too.
            if is_comment || matches!(event, Event::Scalar(..) | Event::SequenceStart(..) | Event::MappingStart(..)) {
                self.value_count += 1;
            }
            if self.value_count > MAX_VALUES {
                let message = format!("more than {MAX_VALUES} keys, values and comments; want fewer");
                return Err(SettingsFinding::new(self.position, message));
            }
            if !is_comment {
                return Ok(event);
            }
        }
    }
}

fn not_utf8(bytes: &[u8], valid_up_to: usize) -> SettingsFinding {
    let (before, rest) = bytes.split_at(valid_up_to);
    let lines: Vec<&[u8]> = before.split(|byte| *byte == b'\n').collect();
    let position = SettingsPosition::new(lines.len(), lines.last().map_or(0, |line| line.len()) + 1);
    let byte = rest.first().copied().unwrap_or_default();
    SettingsFinding::new(position, format!("byte 0x{byte:02x} is not UTF-8; want the settings in UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(bytes: &[u8]) -> String {
        let finding = parse(bytes).unwrap_err();
        format!("{}:{} {}", finding.position.line, finding.position.column, finding.message)
    }

    #[test]
    fn a_value_keeps_its_text_and_its_position() {
        let root = parse(b"kafkaVersion: 4.10\npools:\n- replicas: \"3\"\n").unwrap();
        let path = |text: &str| text.split('.').map(str::to_owned).collect::<Vec<_>>();
        let (_, version) = root.child("kafkaVersion").unwrap();
        assert_eq!(version.value, SettingsValue::Scalar { text: "4.10".into(), plain: true });
        assert_eq!(root.position_of(&path("pools.0.replicas")), SettingsPosition::new(3, 3));
        assert_eq!(root.position_of(&path("pools.0.roles")), SettingsPosition::new(3, 3), "its nearest ancestor");
        assert_eq!(root.position_of(&path("listeners")), SettingsPosition::new(1, 1));
    }

    #[test]
    fn syntax_errors_are_reported_with_their_position() {
        assert_eq!(finding(b""), "1:1 the settings are empty; want a mapping with `apiVersion`, `kind`, …");
        assert_eq!(finding(b"a: 1\nb: \xff"), "2:4 byte 0xff is not UTF-8; want the settings in UTF-8");
        assert_eq!(finding(b"a: &x 1\nb: *x"), "1:7 anchors are not supported in settings");
        assert_eq!(finding(b"a: !!str 1"), "1:10 tags are not supported in settings");
        assert_eq!(finding(b"a: 1\n---\nb: 2"), "3:1 a second YAML document begins here; want one");
        assert!(finding("- ".repeat(100).as_bytes()).contains("nested deeper than 32 levels"));
        assert!(finding(&vec![b'a'; 5_000_000]).contains("the settings are 5000000 bytes; want at most 262144"));
        assert!(finding(&b"- 1\n".repeat(60_000)).ends_with(" more than 16384 keys, values and comments; want fewer"));
        assert!(finding(&b"#\n".repeat(60_000)).ends_with(" more than 16384 keys, values and comments; want fewer"));
        let long = [&b"a: "[..], &[b'x'; 40_000]].concat();
        assert_eq!(finding(&long), "1:4 a value of 40000 bytes; want at most 32768");
        assert!(finding(b"a: [1").starts_with("1:4 not YAML: unclosed bracket"), "{}", finding(b"a: [1"));
    }

    #[test]
    fn an_alias_bomb_is_rejected_at_its_first_anchor() {
        let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x]\n");
        for level in 1..30 {
            let below = format!("*a{}, ", level - 1).repeat(9);
            bomb.push_str(&format!("a{level}: &a{level} [{below}]\n"));
        }
        assert_eq!(finding(bomb.as_bytes()), "1:9 anchors are not supported in settings");
    }
}
