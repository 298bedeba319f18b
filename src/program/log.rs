//! The log of the long-running commands, on standard error.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::io::{IsTerminal, Write};
use std::sync::Mutex;

use clap::{Args, ValueEnum};
use tracing::{Level, Metadata};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::base::{Reason, error_chain, lock};
use crate::health::LogLevel;

#[derive(Debug, Args)]
pub struct LogLevelArgs {
    /// The minimum severity of messages to log
    #[arg(long, env = "KRAFTLET_LOG_LEVEL", value_enum, default_value_t = LogLevel::Info)]
    log_level: LogLevel,
}

static LEVEL: Mutex<Level> = Mutex::new(Level::INFO);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Plain text
    Text,
    /// One JSON object per line
    Json,
}

/// The reasons of failures that are retried. Each is logged once until the next success, also if several alternate.
#[derive(Debug, Default)]
pub struct LoggedReasons(BTreeSet<Reason>);

/// Writes each event as one line. Otherwise text from outside, such as a name in a pod, could look like further events.
struct EventWriter<W>(W);

impl LoggedReasons {
    /// Logs an error, unless there was one with this reason since the last success.
    pub fn warn(&mut self, what: &str, reason: Reason, error: &dyn Error) {
        if self.add(reason) {
            tracing::warn!(reason = reason.name(), "{what}: {}", error_chain(error));
        }
    }

    /// Whether to log a failure with this reason.
    pub fn add(&mut self, reason: Reason) -> bool {
        self.0.insert(reason)
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}

/// Writes `tracing` events to standard error from now on. A second call has no effect.
pub fn install_log(format: LogFormat, level: &LogLevelArgs) {
    set_log_level(level.log_level);
    let lines = tracing_subscriber::fmt()
        .with_max_level(Level::DEBUG)
        .with_writer(|| EventWriter(io::stderr()))
        // A line that cannot be written is lost. The subscriber would report that on standard error too, and panic.
        .log_internal_errors(false)
        .with_target(false)
        .with_ansi(io::stderr().is_terminal());
    let _ = match format {
        LogFormat::Text => lines.finish().with(filter_fn(is_logged)).try_init(),
        LogFormat::Json => lines.json().flatten_event(true).finish().with(filter_fn(is_logged)).try_init(),
    };
}

pub fn set_log_level(level: LogLevel) {
    *lock(&LEVEL) = match level {
        LogLevel::Error => Level::ERROR,
        LogLevel::Warn => Level::WARN,
        LogLevel::Info => Level::INFO,
        LogLevel::Debug => Level::DEBUG,
    };
    // `tracing` calls the filter only once for each place in the code.
    tracing::callsite::rebuild_interest_cache();
}

/// Debug messages of other crates are never logged, because they may contain tokens or the content of Secrets.
fn is_logged(event: &Metadata<'_>) -> bool {
    let level = *lock(&LEVEL);
    *event.level() <= if event.target().starts_with("kraftlet") { level } else { level.min(Level::INFO) }
}

impl<W: Write> Write for EventWriter<W> {
    /// `tracing_subscriber` writes a whole event at once, with a line break at its end.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = text.strip_suffix('\n').unwrap_or(&text).replace(['\n', '\r', '\x0b'], "\\n");
        self.0.write_all(format!("{line}\n").as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn text_with_line_breaks_is_logged_in_one_line() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let file = log.reopen().unwrap();
        let writer = move || EventWriter(file.try_clone().unwrap());
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(writer).finish();
        tracing::subscriber::with_default(subscriber, || {
            for name in ["a\r\nINFO b", "c"] {
                tracing::info!(%name, "container {name}");
            }
        });
        let log = fs::read_to_string(log.path()).unwrap();
        let lines: Vec<&str> =
            log.lines().filter_map(|line| line.split_once("container ")).map(|(_, text)| text).collect();
        assert_eq!(lines, ["a\\n\\nINFO b name=a\\n\\nINFO b", "c name=c"]);
    }

    #[test]
    fn level_changes_while_the_program_runs() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let lines = tracing_subscriber::fmt().with_max_level(Level::DEBUG).with_writer(log.reopen().unwrap());
        tracing::subscriber::with_default(lines.finish().with(filter_fn(is_logged)), || {
            for level in [LogLevel::Warn, LogLevel::Debug, LogLevel::Info] {
                set_log_level(level);
                tracing::info!("info at {level}");
                tracing::debug!("debug at {level}");
                tracing::debug!(target: "kube", "library at {level}");
            }
        });
        let log = fs::read_to_string(log.path()).unwrap();
        let messages: Vec<&str> = log.lines().filter_map(|line| line.rsplit("m ").next()).collect();
        assert_eq!(messages, ["info at debug", "debug at debug", "info at info"]);
    }

    #[test]
    fn lasting_failure_is_logged_once() {
        let mut logged = LoggedReasons::default();
        let results =
            [Reason::PeerUnreachable, Reason::PeerNotResponding, Reason::PeerUnreachable, Reason::PeerNotResponding]
                .map(|reason| logged.add(reason));
        assert_eq!(results, [true, true, false, false]);
        logged.clear();
        assert!(logged.add(Reason::PeerUnreachable));
    }
}
