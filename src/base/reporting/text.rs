//! Text that is safe to display: one printable line of bounded length. And the names of reasons.
//!
//! The snapshot contains error messages, certificate subjects and data from peers. They end up in terminals, metrics
//! and other agents. A [`BoundedText`] is safe there, whatever its origin.

use std::convert::Infallible;
use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

use jiff::Timestamp;

use crate::base::{NamedEnum, Reason};

/// One line of printable text, truncated to [`BoundedText::MAX_CHARS`].
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BoundedText(String);

/// A reason in the status of an agent, which may have another release.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReasonText {
    Known(Reason),
    /// An UpperCamelCase name that this release does not have.
    Unknown(Box<str>),
}

impl BoundedText {
    /// Chained error messages have up to about 300 characters; this leaves room for twice as many.
    pub const MAX_CHARS: usize = 600;

    /// Sanitizes the `Display` output of `text`: white space and control characters become single spaces,
    /// bidirectional controls are removed, and a truncated text ends with an ellipsis.
    pub fn new(text: impl fmt::Display) -> Self {
        let mut plain = PrintableText { text: String::new(), chars: 0 };
        // The only possible error is that of `PrintableText` when it is full.
        let _ = fmt::write(&mut plain, format_args!("{text}"));
        Self(plain.text)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// `1 pod`, `3 pods`.
pub fn pluralize(count: usize, what: &str) -> String {
    if count == 1 { format!("1 {what}") } else { format!("{count} {what}s") }
}

/// Formats as RFC 3339, in UTC.
pub fn rfc3339(at: SystemTime) -> Timestamp {
    // A certificate without an expiry date ends with the year 9999 (RFC 5280, 4.1.2.5), after jiff's maximum.
    let last = if at < SystemTime::UNIX_EPOCH { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::try_from(at).unwrap_or(last)
}

/// Collects printable characters up to the limit, so that a long text is never held in memory as a whole.
struct PrintableText {
    text: String,
    chars: usize,
}

impl fmt::Write for PrintableText {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for char in text.chars().filter(|char| !is_bidi_control(*char)) {
            if self.chars == BoundedText::MAX_CHARS {
                self.text.pop();
                self.text.push('…');
                return Err(fmt::Error);
            }
            let is_space = char.is_control() || char.is_whitespace();
            // After a run of spaces, the rest of a text could be in the next line of a terminal, like other output.
            if is_space && self.text.ends_with(' ') {
                continue;
            }
            self.text.push(if is_space { ' ' } else { char });
            self.chars += 1;
        }
        Ok(())
    }
}

/// The bidirectional controls of Unicode (UAX #9). They can make a text look different from its content.
fn is_bidi_control(char: char) -> bool {
    matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// In quotes, like a `String`.
impl fmt::Debug for BoundedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl fmt::Display for BoundedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl FromStr for BoundedText {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self::new(text))
    }
}

impl ReasonText {
    /// The longest reason of kraftlet has 34 characters. Kubernetes allows 128 (events.k8s.io/v1).
    pub const MAX_CHARS: usize = 64;

    pub fn known(&self) -> Option<Reason> {
        if let Self::Known(reason) = self { Some(*reason) } else { None }
    }

    pub fn as_str(&self) -> &str {
        match self {
            Self::Known(reason) => reason.name(),
            Self::Unknown(name) => name,
        }
    }
}

impl From<Reason> for ReasonText {
    fn from(reason: Reason) -> Self {
        Self::Known(reason)
    }
}

impl PartialEq<Reason> for ReasonText {
    fn eq(&self, other: &Reason) -> bool {
        self.known() == Some(*other)
    }
}

impl FromStr for ReasonText {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_word = text.starts_with(|first: char| first.is_ascii_uppercase())
            && text.len() <= Self::MAX_CHARS
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if is_word {
            return Ok(Reason::from_name(text).map_or_else(|| Self::Unknown(text.into()), Self::Known));
        }
        let (found, max) = (BoundedText::new(text), Self::MAX_CHARS);
        Err(format!("{found:?} is not a valid name, expected UpperCamelCase with at most {max} letters and digits"))
    }
}

impl fmt::Display for ReasonText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// A value in quotes, cut to a length that fits into a message.
pub fn quoted(value: &str) -> String {
    format!("{:?}", value.chars().take(200).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_one_printable_line() {
        for (input, want) in [
            ("listener CLIENT: not there", "listener CLIENT: not there"),
            ("CN=Käse 日本 😀", "CN=Käse 日本 😀"),
            ("a\r\nb\tc\u{1b}[31md\u{9b}e\u{2028}f\0", "a b c [31md e f "),
            ("gpj.\u{202e}exe\u{2066}", "gpj.exe"),
        ] {
            assert_eq!(BoundedText::new(input).as_str(), want, "{input:?}");
        }
    }

    #[test]
    fn long_text_ends_with_an_ellipsis() {
        let full = "é".repeat(BoundedText::MAX_CHARS);
        assert_eq!(BoundedText::new(&full).as_str(), full);
        let cut = BoundedText::new(format_args!("{full}{full}"));
        assert_eq!(cut.as_str().chars().count(), BoundedText::MAX_CHARS);
        assert!(cut.as_str().ends_with("é…"));
    }

    #[test]
    fn reason_must_be_upper_camel_case() {
        assert_eq!("LeafRenewed".parse(), Ok(ReasonText::Known(Reason::LeafRenewed)));
        assert_eq!("E2".parse(), Ok(ReasonText::Unknown("E2".into())));
        for text in ["", "renewed", "Re newed", "LeafRenewed\n", "Ré", &"A".repeat(65)] {
            let error = text.parse::<ReasonText>().unwrap_err().to_string();
            assert!(
                error.ends_with("is not a valid name, expected UpperCamelCase with at most 64 letters and digits"),
                "{error}"
            );
        }
    }
}
