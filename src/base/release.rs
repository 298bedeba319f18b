//! The order of kraftlet's releases.

use std::cmp::Ordering;

/// How a version of kraftlet compares with that of this binary; `None` if it has no number.
pub fn compare_with_own_release(version: &str) -> Option<Ordering> {
    let other = numbers(version);
    (!other.is_empty()).then(|| other.cmp(&numbers(env!("CARGO_PKG_VERSION"))))
}

fn numbers(version: &str) -> Vec<u64> {
    version.split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect()
}
