//! Parses `.properties` files exactly like `java.util.Properties`, and renders lines for them.
//!
//! Kafka reads its settings and `meta.properties` with `Properties.load(InputStream)`: ISO-8859-1, `\uXXXX`,
//! continuation lines. With a less exact parser, kraftlet and Kafka could read different values from the same file.

use std::fmt::Write;
use std::iter::Peekable;

use crate::base::{Reason, ReportedError};

/// Far above any real configuration file. The limit keeps a mounted file from filling the memory.
pub(crate) const MAX_BYTES: usize = 1024 * 1024;

/// Returns all pairs in the order of the file. Kafka uses the last value of a key, but a message may mention all.
///
/// Half a surrogate pair (`\ud83d` without its `\ude00`) is a `char` in Java but not a Unicode character. It becomes
/// U+FFFD. Kafka cannot store it either: all its encodings are UTF-8.
pub fn parse_properties(bytes: &[u8]) -> Result<Vec<(String, String)>, ReportedError> {
    if bytes.len() > MAX_BYTES {
        let message = format!("the file has {} bytes, expected at most {MAX_BYTES}", bytes.len());
        return Err(ReportedError::new(Reason::PropertiesTooLarge, message));
    }
    let mut rest = (0..).zip(bytes.iter().copied()).peekable();
    let mut pairs = Vec::new();
    while let Some(line) = next_line(&mut rest) {
        let (key, value) = split(&line);
        let unescaped = |text| unescape(text).map_err(|at| malformed_escape(bytes, at));
        pairs.push((unescaped(key)?, unescaped(value)?));
    }
    Ok(pairs)
}

/// Renders one line, without a line end, that [`parse_properties`] and Java read as exactly this pair.
///
/// Characters outside printable ASCII become `\uXXXX`, so that the file is the same in ISO-8859-1 and UTF-8.
pub fn render_property(key: &str, value: &str) -> String {
    let mut line = String::with_capacity(key.len() + value.len() + 1);
    for character in key.chars() {
        if matches!(character, '=' | ':' | '#' | '!' | ' ') {
            line.push('\\');
        }
        push_escaped(&mut line, character);
    }
    line.push('=');
    if value.starts_with(' ') {
        line.push('\\');
    }
    for character in value.chars() {
        push_escaped(&mut line, character);
    }
    line
}

fn push_escaped(line: &mut String, character: char) {
    match character {
        '\\' => line.push_str("\\\\"),
        '\n' => line.push_str("\\n"),
        '\r' => line.push_str("\\r"),
        '\t' => line.push_str("\\t"),
        '\x0c' => line.push_str("\\f"),
        ' '..='~' => line.push(character),
        _ => {
            for unit in character.encode_utf16(&mut [0; 2]) {
                // Writing to a String cannot fail.
                let _ = write!(line, "\\u{unit:04x}");
            }
        }
    }
}

/// A byte of the file, after its offset.
type ByteAtOffset = (u32, u8);

/// The next line that contains a pair, with its continuation lines joined, as in `Properties.LineReader`.
fn next_line(bytes: &mut Peekable<impl Iterator<Item = ByteAtOffset>>) -> Option<Vec<ByteAtOffset>> {
    let ends_line = |byte: u8| matches!(byte, b'\n' | b'\r');
    let mut joined: Vec<ByteAtOffset> = Vec::new();
    let mut at_line_start = true;
    let mut continued = false;
    let mut odd_backslashes = false;
    while let Some((at, byte)) = bytes.next() {
        if at_line_start {
            if is_blank(byte) || (ends_line(byte) && !continued) {
                continue;
            }
            at_line_start = false;
            continued = false;
            // A comment may begin as long as the logical line is empty, even after a single backslash.
            if joined.is_empty() && matches!(byte, b'#' | b'!') {
                bytes.find(|(_, byte)| ends_line(*byte));
                at_line_start = true;
                continue;
            }
        }
        if !ends_line(byte) {
            joined.push((at, byte));
            odd_backslashes = byte == b'\\' && !odd_backslashes;
        } else if odd_backslashes {
            joined.pop();
            odd_backslashes = false;
            if bytes.peek().is_none() {
                // At the end of the file the line counts, even if it was only the backslash.
                return Some(joined);
            }
            if byte == b'\r' {
                bytes.next_if(|(_, next)| *next == b'\n');
            }
            at_line_start = true;
            continued = true;
        } else if joined.is_empty() {
            at_line_start = true;
        } else {
            return Some(joined);
        }
    }
    let ends_in_backslash = odd_backslashes && joined.pop().is_some();
    (ends_in_backslash || !joined.is_empty()).then_some(joined)
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\x0c')
}

/// Splits a logical line at its first unescaped separator into key and value.
fn split(line: &[ByteAtOffset]) -> (&[ByteAtOffset], &[ByteAtOffset]) {
    let mut escaped = false;
    let key_end = line.iter().position(|&(_, byte)| {
        let separates = !escaped && (is_blank(byte) || matches!(byte, b'=' | b':'));
        escaped = byte == b'\\' && !escaped;
        separates
    });
    let (key, rest) = line.split_at(key_end.unwrap_or(line.len()));
    // Blanks, then at most one `=` or `:`, then blanks.
    let mut separated = false;
    let value_start = rest.iter().position(|&(_, byte)| {
        let separates = !separated && matches!(byte, b'=' | b':');
        separated |= separates;
        !separates && !is_blank(byte)
    });
    (key, rest.split_at(value_start.unwrap_or(rest.len())).1)
}

/// The error is the offset of a malformed escape.
fn unescape(text: &[ByteAtOffset]) -> Result<String, u32> {
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut bytes = text.iter().copied();
    while let Some((_, byte)) = bytes.next() {
        let unit = match byte {
            b'\\' => match bytes.next() {
                Some((at, b'u')) => hexadecimal(&mut bytes).ok_or(at)?,
                Some((_, b't')) => u16::from(b'\t'),
                Some((_, b'n')) => u16::from(b'\n'),
                Some((_, b'r')) => u16::from(b'\r'),
                Some((_, b'f')) => 0x0c,
                Some((_, other)) => u16::from(other),
                None => continue,
            },
            _ => u16::from(byte),
        };
        units.push(unit);
    }
    Ok(String::from_utf16_lossy(&units))
}

fn hexadecimal(bytes: &mut impl Iterator<Item = ByteAtOffset>) -> Option<u16> {
    let mut value = 0;
    for _ in 0..4 {
        value = value * 16 + char::from(bytes.next()?.1).to_digit(16)?;
    }
    u16::try_from(value).ok()
}

fn malformed_escape(bytes: &[u8], at: u32) -> ReportedError {
    let before = String::from_utf8_lossy(bytes.split_at(at as usize).0).replace("\r\n", "\n");
    let line = before.matches(['\n', '\r']).count() + 1;
    let message = format!("line {line}: \\u is not followed by four hexadecimal digits: write \\\\ for a backslash");
    ReportedError::new(Reason::PropertiesInvalid, message)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::HasReason;

    #[test]
    fn files_are_parsed_like_in_java() {
        type Pairs = &'static [(&'static str, &'static str)];
        let cases: &[(&[u8], Pairs)] = &[
            (b"", &[]),
            (b"a=b", &[("a", "b")]),
            (b"a=b # c\n", &[("a", "b # c")]),
            (b"# x\n  ! y\r\n\ta:b\n", &[("a", "b")]),
            (b"a b", &[("a", "b")]),
            (b"a   =  b  ", &[("a", "b  ")]),
            (b"a==b", &[("a", "=b")]),
            (b"a = = b", &[("a", "= b")]),
            (b"a : = b", &[("a", "= b")]),
            (b"=v", &[("", "v")]),
            (b"key\nkey=", &[("key", ""), ("key", "")]),
            (b"a=1\rb=2\r\nc=3\n\n\nd=4", &[("a", "1"), ("b", "2"), ("c", "3"), ("d", "4")]),
            (b"a=b\\\n   c", &[("a", "bc")]),
            (b"a=b\\\r\n\tc\r\nd=e", &[("a", "bc"), ("d", "e")]),
            (b"a=b\\\n\nc=d", &[("a", "b"), ("c", "d")]),
            (b"a=b\\\\\nc=d", &[("a", "b\\"), ("c", "d")]),
            (b"a\\\n#=b", &[("a#", "b")]),
            (b"\\\n#=b\nc=d", &[("c", "d")]),
            (b"a\\=b=c", &[("a=b", "c")]),
            (b"a\\ b:c", &[("a b", "c")]),
            (b"a=C:\\dir\\new", &[("a", "C:dir\new")]),
            (b"a=\\t\\n\\r\\f\\u00e9\\u00E9", &[("a", "\t\n\r\x0c\u{e9}\u{e9}")]),
            (b"a=\\ud83d\\ude00", &[("a", "\u{1f600}")]),
            (b"a=\\ud83dx", &[("a", "\u{fffd}x")]),
            ("a=é".as_bytes(), &[("a", "Ã©")]),
            (b"a=\xe9", &[("a", "é")]),
            (b"a=b\\", &[("a", "b")]),
            (b"\\", &[("", "")]),
            (b"\\\n", &[("", "")]),
            (b"\\\r", &[("", "")]),
            (b"\\\r\n", &[]),
            (b"\\\n ", &[]),
        ];
        for (bytes, want) in cases {
            let want: Vec<_> = want.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
            assert_eq!(parse_properties(bytes).unwrap(), want, "{:?}", String::from_utf8_lossy(bytes));
        }
    }

    #[test]
    fn malformed_escape_is_reported_with_its_line() {
        for (text, want) in [
            ("a=\\u12", 1),
            ("a=b\r\n# c\r\n\r\nd=\\u12g4", 4),
            ("a=b\\\n  \\u\n", 2),
            ("a\\u00=39", 1),
            ("a=\\u+123", 1),
        ] {
            let error = parse_properties(text.as_bytes()).unwrap_err().to_string();
            assert!(error.starts_with(&format!("line {want}: \\u is not followed by four")), "{text}: {error}");
        }
    }

    #[test]
    fn oversized_file_is_refused() {
        assert_eq!(parse_properties(&vec![b'\n'; MAX_BYTES]), Ok(vec![]));
        assert_eq!(parse_properties(&vec![b'\n'; MAX_BYTES + 1]).unwrap_err().reason().name(), "PropertiesTooLarge");
    }

    #[test]
    fn rendered_lines_are_printable_ascii() {
        for (key, value, want) in [
            ("log.dirs", "/data/0", "log.dirs=/data/0"),
            ("a b", " c d ", "a\\ b=\\ c d "),
            ("#a", "#!=:", "\\#a=#!=:"),
            ("a", "é\u{1f600}\u{7f}\0", "a=\\u00e9\\ud83d\\ude00\\u007f\\u0000"),
            ("a", "C:\\new\nline\\", "a=C:\\\\new\\nline\\\\"),
        ] {
            assert_eq!(render_property(key, value), want);
        }
    }

    proptest! {
        #[test]
        fn rendered_lines_are_parsed(pairs in prop::collection::vec((any::<String>(), any::<String>()), 0..8)) {
            let text: String = pairs.iter().map(|(key, value)| render_property(key, value) + "\n").collect();
            prop_assert_eq!(parse_properties(text.as_bytes()), Ok(pairs));
        }

        #[test]
        fn parsing_never_panics(
            bytes in prop::collection::vec(prop::sample::select(&b"a=: \t\\u0f\r\n#!\xe9"[..]), 0..60),
        ) {
            let _ = parse_properties(&bytes);
        }
    }
}
