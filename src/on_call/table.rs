//! Tables for a terminal, and the format of their values.

use std::fmt::Write;
use std::time::{Duration, SystemTime};

use anstyle::Style;

use crate::agent_api::{DisplayLevel, StatusLabel};
use crate::base::reporting::rfc3339;
use crate::program::{BOLD, GREEN, RED, YELLOW};

pub(crate) const NONE: &str = "-";

/// A longer cell does not widen its column. With one long name, the rows of all other nodes would be unreadable too.
const MAX_COLUMN_CHARS: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    text: String,
    style: Style,
}

impl Cell {
    pub fn plain(text: impl ToString) -> Self {
        Self::styled(text, Style::new())
    }

    /// A cell with a style. The output stream removes styles if it is not a terminal.
    pub fn styled(text: impl ToString, style: Style) -> Self {
        Self { text: text.to_string(), style }
    }

    /// With the colour that the status has on the web page.
    pub fn status(text: impl ToString, (level, _): StatusLabel) -> Self {
        Self::styled(text, style_of(level))
    }

    pub fn optional(text: Option<impl ToString>) -> Self {
        text.map_or_else(|| Self::plain(NONE), Self::plain)
    }
}

/// Renders a header and rows, each column as wide as its widest cell, up to a limit. Without rows the result is empty.
pub fn render_table<const N: usize>(header: [&str; N], rows: &[[Cell; N]]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let header = header.map(|title| Cell::styled(title, BOLD));
    let all = || std::iter::once(&header).chain(rows);
    let mut widths = [0; N];
    for row in all() {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.text.chars().count().min(MAX_COLUMN_CHARS).max(*width);
        }
    }
    let mut text = String::new();
    for row in all() {
        for (index, (Cell { text: value, style }, width)) in row.iter().zip(widths).enumerate() {
            // The last column needs no padding.
            let width = if index + 1 == N { 0 } else { width };
            let gap = if index == 0 { "" } else { "  " };
            let _ = write!(text, "{gap}{style}{value:<width$}{style:#}");
        }
        text.push('\n');
    }
    text
}

/// Appends a section after an empty line. An empty section is omitted.
pub fn section(text: &mut String, section: &str) {
    if !section.is_empty() {
        text.push('\n');
        text.push_str(section);
    }
}

/// RFC 3339 time, in seconds.
pub fn date(at: SystemTime) -> String {
    format!("{:.0}", rfc3339(at))
}

pub(crate) fn style_of(level: DisplayLevel) -> Style {
    match level {
        DisplayLevel::Good => GREEN,
        DisplayLevel::Neutral | DisplayLevel::Warn => YELLOW,
        DisplayLevel::Bad => RED,
    }
}

/// A duration in the largest unit in which it is at least 2: `90s`, `5m`, `36h`.
pub fn span(time: Duration) -> String {
    let seconds = time.as_secs();
    for (unit, suffix) in [(86_400, "d"), (3_600, "h"), (60, "m")] {
        if seconds >= 2 * unit {
            return format!("{}{suffix}", seconds / unit);
        }
    }
    format!("{seconds}s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_regardless_of_style() {
        let bold = Style::new().bold();
        let rows = [
            [Cell::plain("demo-0"), Cell::styled("Käse", bold), Cell::plain("x")],
            [Cell::plain("d"), Cell::plain("served"), Cell::plain("")],
        ];
        let rendered = anstream::adapter::strip_str(&render_table(["NODE", "A", "B"], &rows)).to_string();
        assert_eq!(rendered, "NODE    A       B\ndemo-0  Käse    x\nd       served  \n");
        assert_eq!(render_table(["A"], &[]), "");
    }

    #[test]
    fn one_long_cell_does_not_widen_the_other_rows() {
        let rows = ["x".repeat(600), "a".to_owned()].map(|name| [Cell::plain(name), Cell::plain("b")]);
        let rendered = anstream::adapter::strip_str(&render_table(["NAME", "X"], &rows)).to_string();
        assert_eq!(rendered.lines().last().map(str::len), Some(MAX_COLUMN_CHARS + "  b".len()));
    }
}
