//! The options of Kafka's JVM, as a variable of its container has them.

use crate::kubernetes::quantity_bytes;

/// The value after `prefix`. The JVM takes the last one.
pub(crate) fn jvm_option<'a>(options: &'a str, prefix: &str) -> Option<&'a str> {
    options.split_whitespace().rev().find_map(|option| option.strip_prefix(prefix))
}

/// The value of `-Xmx`. The units of the JVM are binary, in either case.
pub(crate) fn heap_bytes(size: &str) -> Option<f64> {
    quantity_bytes(&format!("{}i", size.to_uppercase()))
}
