//! A line of a container's log as evidence.

use crate::base::reporting::BoundedText;
use crate::cluster;

/// A line of a log up to the first place where a password or a key may follow. People paste findings into tickets.
pub(crate) fn without_secrets(line: &str) -> BoundedText {
    BoundedText::new(redacted(line))
}

/// The same, but a line that is too long loses its beginning.
pub(crate) fn end_without_secrets(line: &str) -> BoundedText {
    let text = redacted(line);
    match text.chars().count().saturating_sub(BoundedText::MAX_CHARS) {
        0 => BoundedText::new(text),
        surplus => BoundedText::new(format_args!("…{}", String::from_iter(text.chars().skip(surplus + 1)))),
    }
}

fn redacted(line: &str) -> String {
    if let Some((before, rest)) = line.split_once("Invalid value ")
        && let Some((_, after)) = rest.rsplit_once(" for configuration ")
        && let Some(key) = after.split([':', ' ']).next().filter(|key| cluster::is_secret(key))
    {
        return format!("{before}Invalid value <redacted> for configuration {key}");
    }
    let is_secret_value = |position: &usize| {
        let before = line.get(..*position).unwrap_or_default().trim_end();
        let key = before.rsplit([' ', ',', '(']).next().unwrap_or_default();
        // `PlainLoginModule` has the password of each user in `user_<name>`.
        cluster::is_secret(key) || key.starts_with("user_")
    };
    let value = line.match_indices('=').map(|(position, _)| position).find(is_secret_value);
    // `JaasConfig` quotes the word that it cannot parse, which may be a part of a password.
    let quote = if line.contains("JAAS") { line.find(['\'', '"']) } else { None };
    let secret = [value.map(|position| position + 1), quote, line.find("-----BEGIN")].into_iter().flatten().min();
    match secret.and_then(|position| line.get(..position)) {
        Some(harmless) => format!("{harmless}<redacted>"),
        None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_and_control_characters_are_removed() {
        for (line, want) in [
            (
                "Invalid value a b for configuration ssl.key.password: a b is short",
                "Invalid value <redacted> for configuration ssl.key.password",
            ),
            (
                "Invalid value x for configuration num.io.threads: no",
                "Invalid value x for configuration num.io.threads: no",
            ),
            ("required username=\"a\" password=\"b c\";", "required username=\"a\" password=<redacted>"),
            ("required user_ann=\"b\";", "required user_ann=<redacted>"),
            ("sasl.jaas.config = a", "sasl.jaas.config =<redacted>"),
            ("Value not specified for key 'b' in JAAS config", "Value not specified for key <redacted>"),
            ("bad key -----BEGIN PRIVATE KEY----- MIIE", "bad key <redacted>"),
            ("/etc/secrets/a.jks: id=0\u{1b}[2J\u{202e}", "/etc/secrets/a.jks: id=0 [2J"),
        ] {
            assert_eq!(without_secrets(line).as_str(), want);
        }
    }
}
