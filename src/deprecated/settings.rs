//! The former key for the renew point of a certificate.
//!
//! It has the percentage of the lifetime that has passed at the renew point. The current key has the rest.

use serde_json::{Value as Json, json};

use crate::base::yaml::{YamlEntry, YamlError, YamlNode, YamlValue};

pub const OLD_RENEW_KEY: &str = "renewAtPercent";
pub const RENEW_KEY: &str = "renewBeforePercentage";

/// Adds the old key to the JSON schema of the settings.
pub fn add_to_schema(mut schema: Json) -> Json {
    let description = format!("Deprecated: use `{RENEW_KEY}`, which is 100 minus this value.");
    let old = json!({
        "description": description, "deprecated": true, "type": "integer", "minimum": 10, "maximum": 90, "default": 66,
    });
    if let Some(Json::Object(keys)) = schema.pointer_mut("/$defs/CertificateSettings/properties") {
        keys.insert(OLD_RENEW_KEY.to_owned(), old);
    }
    schema
}

/// The settings with the current key in place of the old one. `root` is the tree of `text`, and matches the schema.
pub fn translate_settings(text: &str, root: &YamlNode) -> Result<String, YamlError> {
    let mut translated = String::new();
    let mut copied = 0;
    for certificate in root.child("certificates").map(entries).unwrap_or_default() {
        let Some(old) = entries(&certificate.value).iter().find(|entry| entry.key == OLD_RENEW_KEY) else { continue };
        if certificate.value.child(RENEW_KEY).is_some() {
            let message = format!("`{OLD_RENEW_KEY}` and `{RENEW_KEY}` are both set; want only `{RENEW_KEY}`");
            return Err(YamlError { position: old.position, message });
        }
        let YamlValue::Scalar { text: percent, .. } = &old.value.kind else { continue };
        let Ok(percent) = percent.parse::<u8>() else { continue };
        // Quotes around the key and the white space after it are kept.
        let key = text.get(old.start..old.value.bytes.start).unwrap_or_default();
        translated.push_str(text.get(copied..old.start).unwrap_or_default());
        translated.push_str(&key.replacen(OLD_RENEW_KEY, RENEW_KEY, 1));
        translated.push_str(&100_u8.saturating_sub(percent).to_string());
        copied = old.value.bytes.end;
    }
    translated.push_str(text.get(copied..).unwrap_or_default());
    Ok(translated)
}

fn entries(node: &YamlNode) -> &[YamlEntry] {
    if let YamlValue::Mapping(entries) = &node.kind { entries } else { &[] }
}
