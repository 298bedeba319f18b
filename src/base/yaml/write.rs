//! Writes values as YAML in the style of `kubectl`: indented by two spaces, and lists no deeper than their key.

use serde_json::Value;

/// Each object as a document.
pub fn render_documents(objects: &[Value]) -> String {
    let mut out = String::new();
    for object in objects {
        out.push_str("---\n");
        for (key, value) in object.as_object().into_iter().flatten() {
            write_entry(&mut out, 0, key, value);
        }
    }
    out
}

/// `key: value` at this indentation, with the line break.
pub fn write_entry(out: &mut String, indent: usize, key: &str, value: &Value) {
    out.push_str(&" ".repeat(indent));
    out.push_str(&string_scalar(key));
    match value {
        Value::Object(entries) if !entries.is_empty() => {
            out.push_str(":\n");
            for (key, value) in entries {
                write_entry(out, indent + 2, key, value);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            out.push_str(":\n");
            for value in items {
                write_item(out, indent, value);
            }
        }
        Value::String(text) if is_block(text) => {
            out.push_str(": |\n");
            for line in text.lines() {
                out.push_str(&format!("{}{line}\n", " ".repeat(indent + 2)));
            }
        }
        value => out.push_str(&format!(": {}\n", render_inline(value))),
    }
}

/// `- value` at this indentation, with the line break.
pub fn write_item(out: &mut String, indent: usize, value: &Value) {
    let dash_at = out.len() + indent;
    match value {
        Value::Object(entries) if !entries.is_empty() => {
            for (key, value) in entries {
                write_entry(out, indent + 2, key, value);
            }
            // The dash is in the indentation of the first key.
            out.replace_range(dash_at..=dash_at, "-");
        }
        value => out.push_str(&format!("{}- {}\n", " ".repeat(indent), render_inline(value))),
    }
}

/// A value in one line, with collections in flow style.
pub fn render_inline(value: &Value) -> String {
    match value {
        Value::String(text) => string_scalar(text),
        value => render_json(value),
    }
}

/// Whether a text of several lines can be written as a literal block, as PEM can.
fn is_block(text: &str) -> bool {
    let lines = text.strip_suffix('\n').unwrap_or_default();
    let is_printable = |line: &str| line.chars().all(|c| c == ' ' || c.is_ascii_graphic());
    lines.split('\n').all(|line| !line.is_empty() && line.trim_matches(' ') == line && is_printable(line))
}

/// A string without quotes if every YAML parser reads it as this string, otherwise with quotes.
fn string_scalar(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    // YAML 1.1, which kubectl reads, has more words for true and false.
    let reserved = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    let is_reserved = reserved.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_plain && !is_reserved { text.to_owned() } else { render_json(&Value::from(text)) }
}

/// A value as JSON, which is valid YAML except for a few characters: those that YAML does not permit in a string
/// (YAML 1.2, 5.1) or reads as a line break are escaped.
pub fn render_json(value: &Value) -> String {
    let mut out = String::new();
    for c in value.to_string().chars() {
        if matches!(c, '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}'..='\u{ffff}') {
            out.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            out.push(c);
        }
    }
    out
}
