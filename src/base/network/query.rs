//! The query of a URL.

use std::borrow::Cow;

/// The first value of a parameter. It is empty if the query has only the name.
pub fn query_value<'a>(query: Option<&'a str>, name: &str) -> Option<Cow<'a, str>> {
    form_urlencoded::parse(query?.as_bytes()).find_map(|(found, value)| (found == name).then_some(value))
}
