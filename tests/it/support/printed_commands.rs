//! Finds the commands in a message, and splits them as a shell does.

use std::process::Command;

use crate::support::local_cluster::text;

/// The first text in backquotes that contains `part`.
#[track_caller]
pub(crate) fn printed<'a>(message: &'a str, part: &str) -> &'a str {
    let mut quoted = message.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    quoted.find(|one| one.contains(part)).unwrap_or_else(|| panic!("want `{part}` in\n{message}"))
}

/// The arguments of each call of kubectl in a line of shell.
pub(crate) fn kubectl_calls(line: &str) -> Vec<Vec<String>> {
    let script = format!(r#"kubectl() {{ printf '%s\0' "$@"; printf '\1'; }}; {line}"#);
    let output = Command::new("bash").args(["-ec", &script]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", text(&output.stderr));
    let calls = text(&output.stdout);
    calls.split_terminator('\u{1}').map(|call| call.split_terminator('\0').map(str::to_owned).collect()).collect()
}
