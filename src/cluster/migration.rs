//! Reads `renewAtPercent`, which stored settings may still have. As an unknown key, it would stop a running cluster.
//!
//! It is the percentage of a certificate's lifetime that has passed at the renewal. The current key has the rest.

use crate::base::yaml::{YamlEntry, YamlNode, YamlValue};
use crate::cluster::finding::SettingsFinding;

const STORED_KEY: &str = "renewAtPercent";
const CURRENT_KEY: &str = "renewBeforePercentage";

/// Puts the current key into `root`, which is the tree of `text` and keeps its positions. Returns the text with that key.
pub(crate) fn migrate(text: &str, root: &mut YamlNode) -> Result<String, SettingsFinding> {
    let mut migrated = String::new();
    let mut copied = 0;
    let certificates = entries(root).find(|entry| entry.key == "certificates");
    for certificate in certificates.into_iter().flat_map(|entry| entries(&mut entry.value)) {
        let has_current_key = certificate.value.child(CURRENT_KEY).is_some();
        let Some(entry) = entries(&mut certificate.value).find(|entry| entry.key == STORED_KEY) else { continue };
        if has_current_key {
            let message = format!("`{STORED_KEY}` and `{CURRENT_KEY}` are both set: keep only `{CURRENT_KEY}`");
            return Err(SettingsFinding::new(entry.position, message));
        }
        // No release has accepted another value, so the key then stays an unknown one.
        let YamlValue::Scalar { text: percent, plain: true } = &mut entry.value.kind else { continue };
        let Ok(elapsed @ 10..=90) = percent.parse::<u8>() else { continue };
        *percent = (100 - elapsed).to_string();
        entry.key = CURRENT_KEY.to_owned();

        // Quotes around the key and the white space after it are kept.
        let key = text.get(entry.start..entry.value.bytes.start).unwrap_or_default();
        migrated.push_str(text.get(copied..entry.start).unwrap_or_default());
        migrated.push_str(&key.replacen(STORED_KEY, CURRENT_KEY, 1));
        migrated.push_str(percent);
        copied = entry.value.bytes.end;
    }
    migrated.push_str(text.get(copied..).unwrap_or_default());
    Ok(migrated)
}

fn entries(node: &mut YamlNode) -> impl Iterator<Item = &mut YamlEntry> {
    if let YamlValue::Mapping(entries) = &mut node.kind { entries.iter_mut() } else { [].iter_mut() }
}
