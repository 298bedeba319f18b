//! Decodes the text of a file that a person has saved.
//!
//! Notepad writes a byte order mark, and `>` in Windows PowerShell writes UTF-16. Line ends are not changed, because
//! each format has its own rules for them.

use std::borrow::Cow;

/// The first character that cannot be a part of a text. Line and column start at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the text has {found} at line {line}, column {column}: save the file as UTF-8")]
pub struct EncodingError {
    found: &'static str,
    pub line: usize,
    pub column: usize,
}

/// The text of a file in UTF-8, or in the encoding of its byte order mark, without that mark.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, _, is_invalid) = encoding_rs::UTF_8.decode(bytes);
    // UTF-32, and UTF-16 without a mark, can decode without an error. A password would then change silently.
    let is_wrong = |character| character == '\0' || (is_invalid && character == char::REPLACEMENT_CHARACTER);
    let Some(at) = text.find(is_wrong) else { return Ok(text) };

    let (before, rest) = text.split_at(at);
    let found =
        if rest.starts_with('\0') { "a NUL (UTF-32, or UTF-16 without a byte order mark)" } else { "an invalid byte" };
    let last_line = before.rsplit('\n').next().unwrap_or_default();
    Err(EncodingError { found, line: before.matches('\n').count() + 1, column: last_line.chars().count() + 1 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let want = "a: \u{e9}\u{1f600}\u{fffd}\r\nb";
        let marked = format!("\u{feff}{want}");
        let files: [Vec<u8>; 4] = [
            want.bytes().collect(),
            marked.bytes().collect(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ];
        for bytes in files {
            assert_eq!(decode_text(&bytes).as_deref(), Ok(want), "{bytes:?}");
        }
        assert_eq!(decode_text(b"").as_deref(), Ok(""));
    }

    #[test]
    fn invalid_text_and_nul_are_refused_with_their_position() {
        let check = |bytes: &[u8], found: &str, position: &str| {
            let message = decode_text(bytes).unwrap_err().to_string();
            let end = format!(" at {position}: save the file as UTF-8");
            assert!(message.contains(found) && message.ends_with(&end), "{message}");
        };
        check(b"a\nb: \xe9\n", "an invalid byte", "line 2, column 4");
        check(b"\xff\xfea\0b", "an invalid byte", "line 1, column 2");
        check(b"\xff\xfe\n\0\x3d\xd8a\0", "an invalid byte", "line 2, column 1");
        check(b"a\0b\0", "a NUL", "line 1, column 2");
        check(b"\0a\0b", "a NUL", "line 1, column 1");
        check(b"\xff\xfe\0\0a\0\0\0", "a NUL", "line 1, column 1");
        check(b"\0\0\xfe\xff\0\0\0a", "a NUL", "line 1, column 1");
    }
}
