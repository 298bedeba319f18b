//! The error of a command: an exit code, and messages for the user.

use std::fmt;

use crate::base::{ErrorClass, Finding, HasReason, Reason, ReportedError, error_chain};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// A retry may succeed: 1.
    Retryable,
    /// A person must change something: 2.
    ActionRequired,
    /// `status` and `doctor` found a problem: 1.
    NotHealthy,
    /// `status` and `doctor` could not check everything: 2.
    Undetermined,
    /// Wrong usage or wrong settings: 64 (EX_USAGE of sysexits.h).
    Usage,
}

/// The error with which a command ends. Nothing has been written, unless a message mentions it.
#[derive(Debug)]
pub struct CommandError {
    exit: Exit,
    messages: Vec<(String, Reason)>,
    /// Lines after the errors: warnings, or what to try.
    notes: Vec<String>,
}

/// The output of a command that has run to its end.
#[derive(Debug, Default)]
pub struct CommandOutput {
    pub text: String,
    /// Why the exit code is not 0, for example because `status` found a problem.
    pub exit_error: Option<CommandError>,
}

impl From<String> for CommandOutput {
    fn from(text: String) -> Self {
        Self { text, exit_error: None }
    }
}

impl Exit {
    pub fn code(self) -> u8 {
        match self {
            Self::Retryable | Self::NotHealthy => 1,
            Self::ActionRequired | Self::Undetermined => 2,
            Self::Usage => 64,
        }
    }
}

impl CommandError {
    pub fn new(exit: Exit, reason: Reason, message: impl fmt::Display) -> Self {
        Self { exit, messages: vec![(message.to_string(), reason)], notes: Vec::new() }
    }

    /// An error with several messages and their reasons; `None` if there are none.
    pub fn from_messages(exit: Exit, messages: Vec<(String, Reason)>) -> Option<Self> {
        (!messages.is_empty()).then_some(Self { exit, messages, notes: Vec::new() })
    }

    /// An error whose message is `error` with its sources, joined by `": "`.
    pub fn from_error(exit: Exit, reason: Reason, error: &dyn std::error::Error) -> Self {
        Self::new(exit, reason, error_chain(error))
    }

    /// An invalid input: wrong usage or a wrong setting.
    pub fn invalid_input(error: ReportedError) -> Self {
        Self::from_error(Exit::Usage, error.reason(), &error)
    }

    /// Joins two errors. The higher exit code applies: a retry does not solve what a person must change.
    pub fn combine(mut self, other: Self) -> Self {
        if other.exit.code() > self.exit.code() {
            self.exit = other.exit;
        }
        self.messages.extend(other.messages);
        self.with_notes(other.notes)
    }

    pub fn with_advice(self, advice: &str) -> Self {
        self.with_notes(vec![format!("try: {advice}")])
    }

    pub fn with_notes(mut self, notes: Vec<String>) -> Self {
        self.notes.extend(notes);
        self
    }

    pub fn reason(&self) -> Reason {
        self.messages.first().map_or(Reason::CommandFailed, |(_, reason)| *reason)
    }

    pub fn reasons(&self) -> impl Iterator<Item = Reason> {
        self.messages.iter().map(|(_, reason)| *reason)
    }

    pub fn messages(&self) -> &[(String, Reason)] {
        &self.messages
    }

    pub fn message(&self) -> String {
        self.messages.iter().map(|(message, _)| message.as_str()).collect::<Vec<_>>().join("; ")
    }

    pub fn exit(&self) -> Exit {
        self.exit
    }
}

impl<E: HasReason> From<E> for CommandError {
    fn from(error: E) -> Self {
        let exit = match error.class() {
            ErrorClass::Retry => Exit::Retryable,
            ErrorClass::NeedsPerson => Exit::ActionRequired,
            ErrorClass::BadInput => Exit::Usage,
        };
        Self::from_error(exit, error.reason(), &error)
    }
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let errors = self.messages.iter().map(|(message, reason)| Finding::refusal(*reason, message).line());
        let text = errors.chain(self.notes.iter().cloned()).collect::<Vec<_>>().join("\n");
        // A message may quote a certificate or a file, so control characters are removed, except for line ends.
        f.write_str(&text.replace(|char: char| char.is_control() && char != '\n', " "))
    }
}

/// If both have failed, the error has the messages of both. A person can then correct everything in one edit.
pub fn both<A, B>(first: Result<A, CommandError>, second: Result<B, CommandError>) -> Result<(A, B), CommandError> {
    match (first, second) {
        (Err(first), Err(second)) => Err(first.combine(second)),
        (first, second) => Ok((first?, second?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_code_shows_whether_a_retry_may_help() {
        let [lasting, passing] =
            [ReportedError::new(Reason::FileEmpty, "a"), ReportedError::retryable(Reason::FileMissing, "b")];
        let errors = [lasting, passing.clone()].map(CommandError::from);
        assert_eq!(errors.map(|error| error.exit()), [Exit::ActionRequired, Exit::Retryable]);
        assert_eq!(CommandError::invalid_input(passing).exit(), Exit::Usage);
    }

    #[test]
    fn joined_errors_keep_all_messages_and_the_higher_code() {
        let failure = CommandError::new(Exit::Retryable, Reason::EmptyDiskLeaderMissing, "no leader answers").combine(
            CommandError::new(Exit::ActionRequired, Reason::LogDirClusterIdMismatch, "/data is of another cluster"),
        );
        assert_eq!(failure.exit().code(), 2);
        assert_eq!(
            failure.to_string(),
            "error: no leader answers [EmptyDiskLeaderMissing]\nerror: /data is of another cluster [LogDirClusterIdMismatch]"
        );
    }
}
