//! The names of topics and principals in messages. Other pods get an agent's messages without them.
//!
//! Messages are joined, and pass through other agents as plain text. So the form of a name marks it:
//!
//! | message | without names |
//! |---|---|
//! | `2 partitions (orders-0, orders-1)`, from [`named`] | `2 partitions` |
//! | `User:billing`, `--topic orders`, `topic/orders` | `User:NAME`, `--topic NAME`, `topic/NAME` |

use std::fmt;

const NOUNS: [&str; 6] = ["partition", "partitions", "topic", "topics", "principal", "principals"];
const PREFIXES: [&str; 5] = ["User:", "--topic ", "--user ", "acl/", "topic/"];

/// A quotation mark ends a string of JSON, and an ellipsis a truncated text.
const ENDS_OF_LIST: [char; 4] = [')', '…', '"', '\n'];
const ENDS_OF_WORD: [char; 4] = [' ', '<', '"', '\n'];

/// `what (names)`. `what` must end with `partition`, `topic` or `principal`, or their plurals.
pub fn named(what: &str, names: impl fmt::Display) -> String {
    debug_assert!(NOUNS.iter().any(|noun| what.ends_with(noun)), "{what}");
    let names = names.to_string().replace('(', "[").replace(')', "]").replace('"', "'").replace('\n', " ");
    format!("{what} ({names})")
}

/// Takes plain text, JSON or HTML, and keeps its structure.
pub fn without_names(text: &str) -> String {
    let mut text = text.to_owned();
    for noun in NOUNS {
        text = replace_names(&text, &format!("{noun} ("), &ENDS_OF_LIST, noun);
    }
    for prefix in PREFIXES {
        text = replace_names(&text, prefix, &ENDS_OF_WORD, &format!("{prefix}NAME"));
    }
    text
}

/// Replaces each `start`, together with the text up to one of `ends`.
fn replace_names(text: &str, start: &str, ends: &[char], replacement: &str) -> String {
    let mut parts = text.split(start);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let mut is_escaped = false;
        let rest = part.trim_start_matches(|char: char| {
            let is_end = !is_escaped && ends.contains(&char);
            is_escaped = !is_escaped && char == '\\';
            !is_end
        });
        let rest = rest.trim_start_matches('…');
        replaced += replacement;
        replaced += rest.strip_prefix(')').unwrap_or(rest);
    }
    replaced
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::base::reporting::BoundedText;

    #[test]
    fn names_are_removed_and_counts_stay() {
        let check = |text: &str, want: &str| assert_eq!(without_names(text), want);
        check("5 partitions (a-0, a-1, b-0, …): at risk; 1 topic (a) too", "5 partitions: at risk; 1 topic too");
        check(
            "does not copy a partition (a-0) from broker 1 (lag 7)",
            "does not copy a partition from broker 1 (lag 7)",
        );
        check("tool --topic a --add-config", "tool --topic NAME --add-config");
        check("<p>User:agent</p> needs", "<p>User:NAME</p> needs");
        check(&named("other principals", r#"User:CN=A (b) c,O="d\,e";Group:f"#), "other principals");
        check("voter 1 (events-1) lags", "voter 1 (events-1) lags");
        let truncated = BoundedText::new(named("a topic", "a".repeat(BoundedText::MAX_CHARS)));
        check(&format!("<p>{truncated}</p>"), "<p>a topic</p>");
    }

    proptest! {
        #[test]
        fn json_keeps_its_structure(message in r#"(topic \(|User:|--topic |[a "\\)…\n]){0,12}"#) {
            let document = json!({"message": message, "safe": true}).to_string();
            let public: Value = serde_json::from_str(&without_names(&document)).unwrap();
            prop_assert_eq!(&public["safe"], &json!(true));
        }
    }
}
