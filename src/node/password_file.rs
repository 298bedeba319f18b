//! Reads passwords from files, and warns of characters that are a part of them by mistake.
//!
//! Such characters are kept. A cluster may have stored a SCRAM credential with them, and every other program that
//! reads the same Secret gets them too. Only the encodings that Kafka cannot use are converted.
//!
//! This file does I/O.

use std::path::Path;

use zeroize::Zeroizing;

use crate::base::{Finding, Reason, decode_text};
use crate::cluster;
use crate::cluster::property_warning;
use crate::pki::StorePassword;
use crate::program::{CommandError, Exit};

/// Reads a password from a file, without trailing line breaks.
pub fn read_password(path: &Path) -> Result<Zeroizing<String>, CommandError> {
    let bytes = cluster::read_file(path).map_err(CommandError::invalid_input)?;
    parse_password(&bytes).map_err(|message| {
        CommandError::new(Exit::Usage, Reason::PasswordInvalid, format!("{}: {message}", path.display()))
    })
}

/// kraftlet writes both the stores and Kafka's copy of their password, so a byte order mark can be dropped here.
pub(crate) fn read_store_password(path: &Path) -> Result<StorePassword, CommandError> {
    let password = Zeroizing::new(read_password(path)?.trim_start_matches('\u{feff}').to_owned());
    StorePassword::new(password).map_err(|error| CommandError::invalid_input(error.context(path.display())))
}

/// `None` also if the file is unusable, which [`read_password`] reports.
pub fn password_warning(path: &Path) -> Option<Finding> {
    let defect = unintended_part(&read_password(path).ok()?)?;
    let message = format!("{}: the password has {defect}, which counts as part of the password", path.display());
    Some(property_warning(Reason::TextSuspicious, &message))
}

pub(crate) fn parse_password(bytes: &[u8]) -> Result<Zeroizing<String>, String> {
    let text = Zeroizing::new(decode_text(bytes).map_err(|error| error.to_string())?.into_owned());
    let text = text.trim_end_matches(['\r', '\n']);
    if text.is_empty() {
        return Err("the password is empty".to_owned());
    }
    let mark = if bytes.starts_with("\u{feff}".as_bytes()) { "\u{feff}" } else { "" };
    Ok(Zeroizing::new([mark, text].concat()))
}

pub(crate) fn unintended_part(password: &str) -> Option<String> {
    let is_quoted = |quote| password.starts_with(quote) && password.ends_with(quote);
    let defect = if password.contains(['\r', '\n']) {
        "a line break"
    } else if password.trim_ascii() != password {
        "a leading or trailing space or tab"
    } else if is_quoted('"') || is_quoted('\'') {
        "a pair of quotes around it"
    } else {
        return cluster::stray_character(password);
    };
    Some(defect.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_passwords_are_clean_or_have_a_warning() {
        let check = |bytes: &[u8], want: &str, want_warning: Option<&str>| {
            let password = parse_password(bytes).unwrap();
            assert_eq!((password.as_str(), unintended_part(&password).as_deref()), (want, want_warning));
        };
        check(b"a b\r\n", "a b", None);
        check(b"\xff\xfea\0b\0\r\0\n\0", "ab", None);
        check(b"\xef\xbb\xbfab\n", "\u{feff}ab", Some("a byte order mark (U+FEFF)"));
        check(b"ab \r\n", "ab ", Some("a leading or trailing space or tab"));
        check(b"\"ab\"\r\n", "\"ab\"", Some("a pair of quotes around it"));
        check(b"ab\ncd", "ab\ncd", Some("a line break"));
        assert_eq!(parse_password(b"\xef\xbb\xbf\r\n").unwrap_err(), "the password is empty");
        assert!(parse_password(b"caf\xe9").unwrap_err().contains("an invalid byte at line 1, column 4"));
        assert!(parse_password(b"a\0b\0").unwrap_err().contains("UTF-16 without a byte order mark"));
    }
}
