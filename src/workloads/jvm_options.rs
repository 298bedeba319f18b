//! The options of Kafka's JVM, as a variable of its container has them.

use crate::kubernetes::quantity_bytes;

/// The value after `prefix`. The JVM takes the last one.
pub(crate) fn jvm_option<'a>(options: &'a str, prefix: &str) -> Option<&'a str> {
    options.split_whitespace().rev().find_map(|option| option.strip_prefix(prefix))
}

/// The value of `-Xmx`. The units of the JVM are binary, in either case.
pub(crate) fn heap_bytes(size: &str) -> Option<f64> {
    let suffix = if size.ends_with(char::is_alphabetic) { "i" } else { "" };
    quantity_bytes(&format!("{}{suffix}", size.to_uppercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heap_has_a_binary_unit_or_none() {
        for size in ["4g", "4G", "4096m", "4194304k", "4294967296"] {
            assert_eq!(heap_bytes(size), Some(4_294_967_296.0), "{size}");
        }
        assert_eq!(heap_bytes("4x"), None);
    }
}
