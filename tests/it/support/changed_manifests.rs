//! Changes a manifest as text.

pub(crate) const MANIFEST: &str = include_str!("../../fixtures/inject/combined.yaml");

/// The fixture, with the first occurrence of each text replaced.
pub(crate) fn changed(replacements: &[(&str, &str)]) -> String {
    replacements.iter().fold(MANIFEST.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replacen(old, new, 1)
    })
}
