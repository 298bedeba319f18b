//! The manifests of other platforms.

use std::fs;

pub(crate) fn fixture(name: &str) -> String {
    fs::read_to_string(format!("tests/fixtures/platforms/{name}.yaml")).unwrap()
}
