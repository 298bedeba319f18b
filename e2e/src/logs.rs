//! The ends of the logs in a folder, for the error of a failed case.

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cluster::files::walk;
use crate::process::tail;

const TAIL_LINES: usize = 15;

const MAX_COLUMNS: usize = 300;

/// The last lines of every log below a folder. INFO and DEBUG lines of Kafka are left out.
pub fn log_tails(folder: &Path) -> String {
    let mut text = String::new();
    for log in logs_below(folder) {
        let content = fs::read(&log).unwrap_or_default();
        let content = String::from_utf8_lossy(&content);
        let lines: Vec<&str> = content.lines().filter(|line| !is_noise(line)).collect();
        let _ = writeln!(text, "--- {}", log.strip_prefix(folder).unwrap_or(&log).display());
        for line in tail(&lines.join("\n"), TAIL_LINES).lines() {
            let _ = writeln!(text, "{}", line.chars().take(MAX_COLUMNS).collect::<String>());
        }
    }
    text
}

/// Whether a line of Kafka's log is INFO or DEBUG, or belongs to a stack trace or to the list of all properties.
fn is_noise(line: &str) -> bool {
    let level = line.chars().take(60).collect::<String>();
    (line.starts_with('[') && (level.contains("] INFO ") || level.contains("] DEBUG ")))
        || line.starts_with(char::is_whitespace)
}

/// The data of Kafka has files that end in .log too. They are left out.
fn logs_below(folder: &Path) -> Vec<PathBuf> {
    let mut logs: Vec<PathBuf> = walk(&[folder.to_owned()]).unwrap_or_default().into_keys().collect();
    logs.retain(|path| {
        let is_data = path.strip_prefix(folder).is_ok_and(|path| path.iter().any(|part| part == "data"));
        path.extension().is_some_and(|extension| extension == "log") && !is_data
    });
    logs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_tails_have_warnings_and_no_data() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("data")).unwrap();
        fs::write(folder.path().join("data/0.log"), "record").unwrap();
        let log = "[2026-01-01 00:00:00,000] INFO started (kafka)\n[2026-01-01 00:00:01,000] ERROR no quorum (kafka)\n";
        fs::write(folder.path().join("demo-0.log"), log).unwrap();
        assert_eq!(log_tails(folder.path()), "--- demo-0.log\n[2026-01-01 00:00:01,000] ERROR no quorum (kafka)\n");
    }
}
