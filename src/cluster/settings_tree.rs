//! Reads the settings as a YAML tree of limited size.
//!
//! The settings are parsed twice: here, to report all findings at once with their positions, and then by serde into
//! the types of `settings`.

use std::borrow::Cow;

use crate::base::yaml::{TextPosition, YamlLimits, YamlNode};
use crate::base::{decode_text, yaml};
use crate::cluster::finding::SettingsFinding;

/// Settings have up to 10 KiB. The webhook and the signer parse those of all clusters with at least 64 MiB of memory each.
const MAX_BYTES: usize = 256 * 1024;

/// A thousand applications with one right of each kind have 17,000 values. The longest useful scalar has a few PEM
/// certificates, and it may be copied for each listener.
const LIMITS: YamlLimits = YamlLimits { depth: 32, values: 20_480, scalar_bytes: 32 * 1024 };

/// The tree of `bytes`, or the first syntax error.
pub fn parse_settings_tree(bytes: &[u8]) -> Result<YamlNode, SettingsFinding> {
    parse_text(&decode_settings(bytes)?)
}

pub(crate) fn decode_settings(bytes: &[u8]) -> Result<Cow<'_, str>, SettingsFinding> {
    if bytes.len() > MAX_BYTES {
        let message = format!("the settings are {} bytes, expected at most {MAX_BYTES}", bytes.len());
        return Err(SettingsFinding::new(TextPosition::START, message));
    }
    decode_text(bytes)
        .map_err(|error| SettingsFinding::new(TextPosition::new(error.line, error.column), error.to_string()))
}

pub(crate) fn parse_text(text: &str) -> Result<YamlNode, SettingsFinding> {
    let root = yaml::parse_within(text, LIMITS).map_err(|error| SettingsFinding::new(error.position, error.message))?;
    let message = "the settings are empty, expected a mapping with `apiVersion`, `kind`, …";
    root.ok_or_else(|| SettingsFinding::new(TextPosition::START, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::yaml::YamlValue;

    fn finding(bytes: &[u8]) -> String {
        let finding = parse_settings_tree(bytes).unwrap_err();
        format!("{}:{} {}", finding.position.line, finding.position.column, finding.message)
    }

    #[test]
    fn a_value_keeps_its_text_and_its_position() {
        let root = parse_settings_tree(b"kafkaVersion: 4.10\npools:\n- replicas: \"3\"\n").unwrap();
        let path = |text: &'static str| text.split('.').collect::<Vec<_>>();
        let version = root.child("kafkaVersion").unwrap();
        assert_eq!(version.kind, YamlValue::Scalar { text: "4.10".into(), plain: true });
        assert_eq!(root.position_of(&path("pools.0.replicas")), TextPosition::new(3, 3));
        assert_eq!(root.position_of(&path("pools.0.roles")), TextPosition::new(3, 3), "its nearest ancestor");
        assert_eq!(root.position_of(&path("listeners")), TextPosition::new(1, 1));
    }

    #[test]
    fn syntax_errors_are_reported_with_their_position() {
        assert_eq!(finding(b""), "1:1 the settings are empty, expected a mapping with `apiVersion`, `kind`, …");
        assert_eq!(
            finding(b"a: 1\nb: \xff"),
            "2:4 the text has an invalid byte at line 2, column 4: save the file as UTF-8"
        );
        assert_eq!(finding(b"a: &x 1\nb: *x"), "1:7 anchors and aliases are not supported; write the value out");
        assert_eq!(finding(b"a: !!str 1"), "1:10 tags are not supported");
        assert_eq!(finding(b"a: 1\n---\nb: 2"), "3:1 a second YAML document begins here, expected only one");
        assert!(finding("- ".repeat(100).as_bytes()).contains("nested deeper than 32 levels"));
        assert!(finding(&vec![b'a'; 5_000_000]).contains("the settings are 5000000 bytes, expected at most 262144"));
        assert!(finding(&b"- 1\n".repeat(60_000)).ends_with(" more than 20480 keys, values and comments: remove some"));
        assert!(finding(&b"#\n".repeat(60_000)).ends_with(" more than 20480 keys, values and comments: remove some"));
        let long = [&b"a: "[..], &[b'x'; 40_000]].concat();
        assert_eq!(finding(&long), "1:4 the value has 40000 bytes, expected at most 32768");
        assert!(finding(b"a: [1").starts_with("1:4 not YAML: unclosed bracket"), "{}", finding(b"a: [1"));
    }

    #[test]
    fn an_alias_bomb_is_rejected_at_its_first_anchor() {
        let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x]\n");
        for level in 1..30 {
            let below = format!("*a{}, ", level - 1).repeat(9);
            bomb.push_str(&format!("a{level}: &a{level} [{below}]\n"));
        }
        assert_eq!(finding(bomb.as_bytes()), "1:9 anchors and aliases are not supported; write the value out");
    }
}
