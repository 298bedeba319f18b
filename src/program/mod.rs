//! What the commands share: errors with exit codes, the inputs of a node, the log, and an HTTPS server.
//!
//! This file does I/O.

mod command_error;
mod log;
mod crash;
mod https_server;
mod output_format;
mod events;

pub use command_error::{CommandError, CommandOutput, Exit, both};
pub use crash::print_backtraces;
pub use events::event::{EventReporter, InvolvedObject, NewEvent, whole_time};
pub use events::writer::{MAX_QUEUED_EVENTS, write_event, write_events};
pub use https_server::{
    ServingCertificate, listen_https, response, serve_https, service_names, termination_signal, text_response,
};
pub use log::{LogFormat, LogLevelArgs, LoggedReasons, install_log, set_log_level};
pub use output_format::{BOLD, GREEN, OutputFormat, RED, YELLOW};

use std::fmt::Display;
use std::io::Write;
use std::sync::Arc;

use tokio::runtime::Builder;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::base::Reason;

/// Prints a line on standard error. Unlike `eprintln!`, it does not panic if that is a closed pipe.
pub fn print_note(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Runs the async part of a command on one thread. `exit` is the exit code if that is impossible.
pub fn block_on<T>(exit: Exit, work: impl Future<Output = T>) -> Result<T, CommandError> {
    run(&mut Builder::new_current_thread(), exit, work)
}

/// The same for the webhook and the signer, which have little memory. They have few threads for DNS lookups, because
/// each thread has its own stack and malloc arena.
pub fn block_on_server<T>(work: impl Future<Output = T>) -> Result<T, CommandError> {
    run(Builder::new_current_thread().max_blocking_threads(2), Exit::Retryable, work)
}

fn run<T>(runtime: &mut Builder, exit: Exit, work: impl Future<Output = T>) -> Result<T, CommandError> {
    let failed =
        |error| CommandError::new(exit, Reason::RuntimeFailed, format!("cannot start the event loop: {error}"));
    let runtime = runtime.enable_all().build().map_err(failed)?;
    let result = runtime.block_on(work);
    // A DNS lookup runs on a thread that cannot be interrupted, so do not wait for it.
    runtime.shutdown_background();
    Ok(result)
}

/// Runs the tasks concurrently, at most `limit` at a time. The results have the order of the tasks.
pub async fn run_concurrently<T, F>(limit: usize, tasks: impl IntoIterator<Item = F>) -> Vec<T>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let permits = Arc::new(Semaphore::new(limit));
    let mut running = JoinSet::new();
    for (index, task) in tasks.into_iter().enumerate() {
        let permits = Arc::clone(&permits);
        running.spawn(async move {
            // The semaphore is never closed, so this never fails.
            let _permit = permits.acquire_owned().await;
            (index, task.await)
        });
    }
    let mut results = running.join_all().await;
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::thread;

    use tokio::task::spawn_blocking;

    use super::*;

    #[test]
    fn a_server_has_at_most_two_blocking_threads() {
        let lookups = (0..64).map(|_| spawn_blocking(|| thread::current().id()));
        let threads = block_on_server(run_concurrently(64, lookups)).unwrap();
        let threads: HashSet<_> = threads.into_iter().map(Result::unwrap).collect();
        assert!(threads.len() <= 2, "{threads:?}");
    }
}
