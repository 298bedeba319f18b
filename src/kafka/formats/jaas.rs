//! Parses a value of `sasl.jaas.config` as Kafka does (JaasConfig, which uses `java.io.StreamTokenizer`).
//!
//! The value has passwords, and in a malformed one any word may be a part of them. So errors quote nothing.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use zeroize::Zeroizing;

/// A login module and its options.
pub struct JaasEntry {
    pub module: String,
    options: BTreeMap<String, Zeroizing<String>>,
}

/// Options are counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JaasError {
    #[error("the JAAS configuration does not begin with the class of a login module")]
    ModuleMissing,
    #[error("the JAAS configuration has no flag after its login module, expected `required`")]
    FlagMissing,
    #[error("option {0} of the JAAS configuration is malformed, expected name=\"value\", with straight double quotes")]
    OptionMalformed(usize),
    #[error("the JAAS configuration does not end with ';'")]
    SemicolonMissing,
    #[error("the JAAS configuration continues after its ';', expected one login module")]
    TextAfterEntry,
    /// As in a JAAS file, or in the variable of a config provider.
    #[error(
        "the JAAS configuration has a brace outside of quotes, expected only the login module, its flag and its options"
    )]
    UnquotedBrace,
}

#[derive(PartialEq, Eq)]
enum JaasToken {
    /// A word, or the content of quotes.
    Text(Zeroizing<String>),
    Number,
    Symbol(char),
}

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

impl JaasEntry {
    pub fn parse(text: &str) -> Result<Self, JaasError> {
        let mut characters = text.chars().peekable();
        let tokens: Vec<JaasToken> = std::iter::from_fn(|| next_token(&mut characters)).collect();
        if tokens.contains(&JaasToken::Symbol('{')) {
            return Err(JaasError::UnquotedBrace);
        }
        let [JaasToken::Text(module), rest @ ..] = tokens.as_slice() else { return Err(JaasError::ModuleMissing) };
        let mut rest = match rest {
            [JaasToken::Text(flag), rest @ ..] if FLAGS.contains(&flag.to_lowercase().as_str()) => rest,
            _ => return Err(JaasError::FlagMissing),
        };
        let mut options = BTreeMap::new();
        loop {
            match rest {
                [] => return Err(JaasError::SemicolonMissing),
                [JaasToken::Symbol(';')] => return Ok(Self { module: module.to_string(), options }),
                [JaasToken::Symbol(';'), ..] => return Err(JaasError::TextAfterEntry),
                [name, JaasToken::Symbol('='), JaasToken::Text(value), after @ ..] => {
                    if let JaasToken::Text(name) = name {
                        options.insert(name.to_string(), value.clone());
                    }
                    rest = after;
                }
                _ => return Err(JaasError::OptionMalformed(options.len() + 1)),
            }
        }
    }

    pub fn has_options(&self) -> bool {
        !self.options.is_empty()
    }

    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(|value| value.as_str())
    }
}

fn next_token(characters: &mut Peekable<Chars<'_>>) -> Option<JaasToken> {
    let is_in_number = |character: &char| character.is_ascii_digit() || *character == '.';
    let is_letter =
        |character: &char| character.is_ascii_alphabetic() || matches!(character, '_' | '$' | '-' | '\u{a0}'..);
    loop {
        match characters.next()? {
            ..=' ' => {}
            '/' => skip_comment(characters),
            quote @ ('"' | '\'') => return Some(JaasToken::Text(quoted_text(characters, quote))),
            '0'..='9' | '.' | '-' => {
                while characters.next_if(is_in_number).is_some() {}
                return Some(JaasToken::Number);
            }
            first if is_letter(&first) => {
                let rest = std::iter::from_fn(|| characters.next_if(|next| is_letter(next) || is_in_number(next)));
                return Some(JaasToken::Text(Zeroizing::new(std::iter::once(first).chain(rest).collect())));
            }
            other => return Some(JaasToken::Symbol(other)),
        }
    }
}

/// A single slash also begins a comment, which ends with the line.
fn skip_comment(characters: &mut Peekable<Chars<'_>>) {
    if characters.next_if_eq(&'*').is_none() {
        characters.find(|character| matches!(character, '\n' | '\r'));
        return;
    }
    while characters.any(|character| character == '*') && characters.next_if_eq(&'/').is_none() {}
}

/// The end of the line also ends the text. An escape such as `\n` is read as its letter.
fn quoted_text(characters: &mut Peekable<Chars<'_>>, quote: char) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::new());
    while let Some(character) = characters.next().filter(|next| ![quote, '\n', '\r'].contains(next)) {
        text.extend(if character == '\\' { characters.next() } else { Some(character) });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_parsed_like_in_kafka() {
        for (text, want) in [
            ("a.B required;", Ok(None)),
            ("a.B REQUIRED\n\tp = \"x \\\"y\\\"; z\" ; // c", Ok(Some("x \"y\"; z"))),
            ("a.B /* c **/ optional u=a p='${f:x}';", Ok(Some("${f:x}"))),
            ("a.B required p=x-1.y;", Ok(Some("x-1.y"))),
            ("a.B required p=\u{201c}x\u{201d};", Ok(Some("\u{201c}x\u{201d}"))),
            ("", Err(JaasError::ModuleMissing)),
            ("a.B p=\"x\";", Err(JaasError::FlagMissing)),
            ("\"a.B required;\"", Err(JaasError::FlagMissing)),
            ("a.B required p=\"x\"", Err(JaasError::SemicolonMissing)),
            ("a.B required p=\"x;", Err(JaasError::SemicolonMissing)),
            ("a.B required p=x/y;", Err(JaasError::SemicolonMissing)),
            ("a.B required u=a p=123;", Err(JaasError::OptionMalformed(2))),
            ("a.B required user_a@b=\"x\";", Err(JaasError::OptionMalformed(1))),
            ("a.B required u=\"a\", p=\"x\";", Err(JaasError::OptionMalformed(2))),
            ("a.B required; a.C required;", Err(JaasError::TextAfterEntry)),
            ("KafkaServer { a.B required; };", Err(JaasError::UnquotedBrace)),
        ] {
            let found = JaasEntry::parse(text).map(|entry| entry.option("p").map(str::to_owned));
            assert_eq!(found, want.map(|value: Option<&str>| value.map(str::to_owned)), "{text}");
        }
    }
}
