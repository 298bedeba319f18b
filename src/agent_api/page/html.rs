//! A writer for HTML that escapes all dynamic text.
//!
//! There are no compiled templates: with askama, the Rust code and the HTML files together had about as many lines as
//! these pages have now, and the build needed six more crates.
//!
//! The page contains certificate subjects, messages of peers and names from files. Markup must be `&'static str`,
//! which none of these can be. Everything else goes through [`Html::text`], which escapes it.

use std::fmt;
use std::time::{Duration, SystemTime};

use crate::base::reporting::rfc3339;

#[derive(Debug, Default)]
pub(crate) struct Html(String);

/// The severity of a value, shown as its colour. The text next to it always has the same information.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DisplayLevel {
    Good,
    /// Unknown or in progress, which is no problem.
    Neutral,
    /// Needs attention during working hours.
    Warn,
    /// Affects the service.
    Bad,
}

/// A status as its colour and its text.
pub type StatusLabel = (DisplayLevel, &'static str);

/// From this number of the larger unit on, the smaller unit is left out.
const PRECISE_BELOW: u64 = 10;

impl Html {
    /// Adds markup without escaping it.
    pub(crate) fn raw(&mut self, markup: &'static str) -> &mut Self {
        self.0.push_str(markup);
        self
    }

    /// Adds text, escaped for use in an element or in an attribute with double quotes.
    pub(crate) fn text(&mut self, text: impl fmt::Display) -> &mut Self {
        for char in text.to_string().chars() {
            match char {
                '&' => self.0.push_str("&amp;"),
                '<' => self.0.push_str("&lt;"),
                '>' => self.0.push_str("&gt;"),
                '"' => self.0.push_str("&quot;"),
                '\'' => self.0.push_str("&#39;"),
                other => self.0.push(other),
            }
        }
        self
    }

    /// Adds a smaller text on its own line.
    pub(crate) fn small(&mut self, text: impl fmt::Display) -> &mut Self {
        self.raw("<small>").text(text).raw("</small>")
    }

    /// Adds a status with a coloured dot.
    pub(crate) fn mark(&mut self, (level, label): StatusLabel) -> &mut Self {
        self.raw("<span class=\"mark ").raw(level.class()).raw("\">").raw(label).raw("</span>")
    }

    /// Adds the time relative to now, such as `5 s ago`. The `<time>` element has the exact date, also as a tooltip.
    pub(crate) fn ago(&mut self, at: SystemTime, now: SystemTime) -> &mut Self {
        self.time(at, relative_time(at, now))
    }

    /// Adds the duration since a time: `for 3 d`.
    pub(crate) fn duration_since(&mut self, since: SystemTime, now: SystemTime) -> &mut Self {
        self.time(since, format_args!("for {}", readable_duration(now.duration_since(since).unwrap_or_default())))
    }

    /// Adds a date with hours and minutes.
    pub(crate) fn date(&mut self, at: SystemTime) -> &mut Self {
        self.time(at, readable(at).get(..16).map(|date| format!("{date}Z")).unwrap_or_default())
    }

    /// Adds a number with thousands separators.
    pub(crate) fn number(&mut self, number: impl fmt::Display) -> &mut Self {
        let digits = number.to_string();
        for (index, digit) in digits.char_indices() {
            if index > 0 && (digits.len() - index).is_multiple_of(3) && digit.is_ascii_digit() {
                self.0.push(',');
            }
            self.0.push(digit);
        }
        self
    }

    /// Adds a value, or `otherwise` if there is none.
    pub(crate) fn optional<T>(
        &mut self,
        value: Option<T>,
        otherwise: &'static str,
        add: impl FnOnce(&mut Self, T) -> &mut Self,
    ) -> &mut Self {
        if let Some(value) = value { add(self, value) } else { self.raw(otherwise) }
    }

    fn time(&mut self, at: SystemTime, shown: impl fmt::Display) -> &mut Self {
        let machine = format_args!("{:.0}", rfc3339(at));
        self.raw("<time datetime=\"").text(machine).raw("\" title=\"").text(readable(at)).raw("\">");
        self.text(shown).raw("</time>")
    }

    /// Adds a bar, filled to `share` thousandths. It is an image, because the page's policy forbids inline styles.
    pub(crate) fn bar(&mut self, level: DisplayLevel, share: u64) -> &mut Self {
        self.raw("<svg class=\"bar ").raw(level.class());
        self.raw("\" viewBox=\"0 0 1000 1\" preserveAspectRatio=none aria-hidden=true><rect height=1 width=\"");
        self.text(share).raw("\"/></svg>")
    }

    /// Adds the number of entries that are not shown, if there are any.
    pub(crate) fn more(&mut self, left_out: usize) -> &mut Self {
        if left_out > 0 {
            self.raw("<p class=note>and ").text(left_out).raw(" more: run kraftlet status to see all</p>");
        }
        self
    }

    pub(crate) fn finish(self) -> String {
        self.0
    }
}

impl DisplayLevel {
    pub fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Neutral => "quiet",
            Self::Warn => "warn",
            Self::Bad => "bad",
        }
    }
}

/// A duration in its one or two largest units: `3 h 20 min`.
pub(crate) fn readable_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let units = [(86_400, "d", 3_600, "h"), (3_600, "h", 60, "min"), (60, "min", 1, "s")];
    for (unit, name, smaller, smaller_name) in units {
        let (count, rest) = (seconds / unit, seconds % unit / smaller);
        if count > 0 {
            let has_rest = count < PRECISE_BELOW && rest > 0;
            return if has_rest { format!("{count} {name} {rest} {smaller_name}") } else { format!("{count} {name}") };
        }
    }
    if seconds == 0 { format!("{} ms", duration.as_millis()) } else { format!("{seconds} s") }
}

/// A time relative to `now`: `3 h 20 min ago`, `in 5 s`, `now`.
fn relative_time(at: SystemTime, now: SystemTime) -> String {
    match at.duration_since(now).map_err(|behind| behind.duration()) {
        Ok(span) | Err(span) if span.as_secs() == 0 => "now".to_owned(),
        Ok(ahead) => format!("in {}", readable_duration(ahead)),
        Err(behind) => format!("{} ago", readable_duration(behind)),
    }
}

/// `2027-01-15 08:02:00 UTC`
fn readable(at: SystemTime) -> String {
    format!("{:.0}", rfc3339(at)).replace('T', " ").replace('Z', " UTC")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::at;

    #[test]
    fn dynamic_text_is_escaped() {
        for (input, want) in [
            ("listener CLIENT", "listener CLIENT"),
            ("<script>alert(1)</script>", "&lt;script&gt;alert(1)&lt;/script&gt;"),
            ("\" onload='x' a=\"", "&quot; onload=&#39;x&#39; a=&quot;"),
            ("&lt; Käse 日本 😀", "&amp;lt; Käse 日本 😀"),
        ] {
            let mut page = Html::default();
            page.raw("<p>").text(input).raw("</p>");
            assert_eq!(page.finish(), format!("<p>{want}</p>"));
        }
    }

    #[test]
    fn time_element_has_the_exact_date() {
        let mut page = Html::default();
        page.ago(at(0), at(90)).date(at(0));
        let begin = r#"<time datetime="2027-01-15T08:00:00Z" title="2027-01-15 08:00:00 UTC">"#;
        assert_eq!(page.finish(), format!("{begin}1 min 30 s ago</time>{begin}2027-01-15 08:00Z</time>"));
    }

    #[test]
    fn duration_has_its_two_largest_units() {
        for (ms, want) in [
            (0, "0 ms"),
            (412, "412 ms"),
            (59_999, "59 s"),
            (60_000, "1 min"),
            (90_000, "1 min 30 s"),
            (600_000 + 5_000, "10 min"),
            (12_000_000, "3 h 20 min"),
            (86_400_000 + 60_000, "1 d"),
            (90_000_000, "1 d 1 h"),
            (31 * 86_400_000 + 3_600_000, "31 d"),
        ] {
            assert_eq!(readable_duration(Duration::from_millis(ms)), want);
        }
    }

    #[test]
    fn relative_time_is_past_or_future() {
        for (seconds, want) in [(95, "5 s ago"), (100, "now"), (105, "in 5 s")] {
            assert_eq!(relative_time(at(seconds), at(100)), want);
        }
    }
}
