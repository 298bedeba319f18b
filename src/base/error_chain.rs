//! Formats an error with all its sources in one line.

use std::error::Error;

/// The messages of the error and of all its sources, joined by `": "`.
pub fn error_chain(error: &dyn Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", error_chain(source)),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Layer(&'static str, #[source] Option<Box<dyn Error>>);

    #[test]
    fn each_source_is_printed_once() {
        let cause = Layer("the disk is full", Some(Box::new(io::Error::other("28"))));
        assert_eq!(
            error_chain(&Layer("cannot write a", Some(Box::new(cause)))),
            "cannot write a: the disk is full: 28"
        );
        assert_eq!(error_chain(&Layer("alone", None)), "alone");
    }
}
