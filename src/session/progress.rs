//! Waits for the steps of a long command, and shows what each one waits for.
//!
//! This file does I/O.

use std::time::Duration;

use indicatif::ProgressBar;
use tokio::time::sleep;

use crate::base::{Reason, error_chain};
use crate::kubernetes::ApiError;
use crate::on_call::{CommandWait, print_line, progress_bar, span};
use crate::program::{CommandError, Exit};
use crate::session::cluster_session::CommandAccess;

pub(crate) struct CommandProgress {
    pub bar: ProgressBar,
    pub wait: CommandWait,
    /// The beginning of a message about an error of the API server, such as `cannot restart the pods of events`.
    operation: String,
    /// For each step.
    pub timeout: Duration,
    timeout_reason: Reason,
}

/// Why the check of a step did not succeed.
pub(crate) enum StepError {
    /// What the step waits for. The check is repeated.
    NotYet(String),
    /// The check is repeated if the error is transient.
    Api(ApiError),
    /// The command ends.
    Failed(CommandError),
}

impl From<String> for StepError {
    fn from(cause: String) -> Self {
        Self::NotYet(cause)
    }
}

impl From<ApiError> for StepError {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

/// Short enough for a person who watches, and little load for the API server.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl CommandProgress {
    pub(crate) fn new(operation: String, timeout: Duration, timeout_reason: Reason) -> Self {
        let bar = progress_bar(0);
        Self { wait: CommandWait::new(&bar), bar, operation, timeout, timeout_reason }
    }

    pub(crate) fn print(&self, line: &str) {
        print_line(&self.bar, line);
    }

    /// Shows what a command waits for. Without a terminal, a line is printed if that differs from `last`.
    pub(crate) fn show_wait(&self, elapsed: &str, cause: String, last: &mut String) {
        self.wait.set_cause(cause.clone());
        if self.bar.is_hidden() && cause != *last {
            self.print(&format!("{elapsed:>4}  waiting: {cause}"));
        }
        *last = cause;
    }

    /// Runs one step, for at most the timeout. `state` names the step until it has set a cause.
    pub(crate) async fn limit<T>(
        &self,
        state: &str,
        step: impl Future<Output = Result<T, CommandError>>,
    ) -> Result<T, CommandError> {
        let first_cause = format!("{state}: the API server or an agent has not responded yet");
        self.wait.limit(self.timeout, &first_cause, step).await.map_err(|cause| {
            let message = format!("timeout after {}: {cause}", span(self.timeout));
            CommandError::new(Exit::Retryable, self.timeout_reason, message)
        })?
    }

    /// A step that repeats `check` until it succeeds. `state` and the error describe what the step waits for. They are
    /// shown on the bar and after a timeout. Without a terminal, a line is printed whenever they change.
    pub(crate) async fn retry_until<T>(
        &self,
        state: &str,
        check: impl AsyncFn() -> Result<T, StepError>,
    ) -> Result<T, CommandError> {
        self.limit(state, self.retry_within_step(state, check)).await
    }

    /// The same as a part of a step, which has the limit.
    pub(crate) async fn retry_within_step<T>(
        &self,
        state: &str,
        check: impl AsyncFn() -> Result<T, StepError>,
    ) -> Result<T, CommandError> {
        let mut printed = String::new();
        loop {
            let cause = match check().await {
                Ok(done) => return Ok(done),
                Err(StepError::Failed(failure)) => return Err(failure),
                Err(StepError::NotYet(cause)) => cause,
                Err(StepError::Api(error)) => match self.api_failure(&error) {
                    failure if failure.exit() == Exit::Retryable => error_chain(&error),
                    failure => return Err(failure),
                },
            };
            self.wait.set_cause(format!("{state}: {cause}"));
            if self.bar.is_hidden() && printed != cause {
                self.print(&format!("{state}: {cause}"));
                printed.clone_from(&cause);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Ends a wait that cannot succeed any more. `found` describes the value that has replaced that of the command.
    pub(crate) fn change_undone(&self, found: &str) -> StepError {
        let message = format!(
            "{}: {found}; a deployment tool or an autoscaler has reverted the change. Make the change in git, or pause \
             that tool and run the command again: docs/deploy-from-git.md#steps-by-hand",
            self.operation
        );
        StepError::Failed(CommandError::new(Exit::ActionRequired, Reason::CommandFailed, message))
    }

    pub(crate) fn api_failure(&self, error: &ApiError) -> CommandError {
        CommandAccess::Change.api_failure(&self.operation, error)
    }
}

impl Drop for CommandProgress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
