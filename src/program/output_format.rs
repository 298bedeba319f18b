//! The output format of all commands that print tables, JSON or YAML.

use anstyle::{AnsiColor, Style};
use clap::ValueEnum;
use serde_json::Value as Json;

use crate::base::yaml;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable tables
    Table,
    /// Machine-readable JSON
    Json,
    /// YAML with the same fields as the JSON
    Yaml,
}

/// The styles of tables. The output stream removes them if it is not a terminal.
pub const BOLD: Style = Style::new().bold();
pub const RED: Style = AnsiColor::Red.on_default();
pub const YELLOW: Style = AnsiColor::Yellow.on_default();
pub const GREEN: Style = AnsiColor::Green.on_default();

impl OutputFormat {
    pub fn render(self, table: impl FnOnce() -> String, json: impl FnOnce() -> Json) -> String {
        match self {
            Self::Table => table(),
            Self::Json => json_text(&json()),
            Self::Yaml => yaml::render_documents(&[json()]),
        }
    }
}

/// `serde_json` escapes the control characters below U+0020. A terminal also interprets those from U+007F to U+009F,
/// and a value may come from settings of another user.
fn json_text(json: &Json) -> String {
    let escape = |char| match char {
        '\u{7f}'..='\u{9f}' => format!("\\u{:04x}", u32::from(char)),
        _ => char.to_string(),
    };
    format!("{json:#}\n").chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn yaml_has_the_values_of_json() {
        let json: Json = serde_json::from_slice(include_bytes!("../../tests/fixtures/status.json")).unwrap();
        let text = OutputFormat::Yaml.render(String::new, || json.clone());
        assert_eq!(serde_saphyr::from_str::<Json>(&text).unwrap(), json);
    }

    #[test]
    fn json_has_no_control_characters() {
        let json = json!("a\u{1b}[2Jb\u{9b}2Jc\u{7f}é\n");
        let text = OutputFormat::Json.render(String::new, || json.clone());
        assert_eq!(text, "\"a\\u001b[2Jb\\u009b2Jc\\u007fé\\n\"\n");
        assert_eq!(serde_json::from_str::<Json>(&text).unwrap(), json);
    }
}
