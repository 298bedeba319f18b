//! Decides which failure of a renewal the status shows, and which ones are logged.

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, ReportedError, error_chain};

/// The failures since the last success.
#[derive(Debug, Default)]
pub(super) struct RenewalFailures {
    pub count: u32,
    pub cause: Option<BoundedText>,
    logged: Option<BoundedText>,
}

impl RenewalFailures {
    /// Returns the text for the log, if there is something new to say.
    pub(super) fn add(&mut self, error: &ReportedError) -> Option<BoundedText> {
        self.count = self.count.saturating_add(1);
        // The quick retries before a leaf expires exceed the pod's limit. That must not hide why they are needed.
        if self.logged.is_some() && error.is_caused_by(Reason::RequestLimitExceeded) {
            return None;
        }
        self.cause = Some(describe(error));
        // The first request of most pods comes before the API server has their address.
        let is_usual = self.count == 1 && error.is_retryable();
        if is_usual || self.logged == self.cause {
            return None;
        }
        self.logged.clone_from(&self.cause);
        self.cause.clone()
    }
}

fn describe(error: &ReportedError) -> BoundedText {
    let mut text = error_chain(error);
    if error.reason() == Reason::SignerNotTrusted {
        text += "; if kraftlet was reinstalled after this pod was created, delete the pod";
    }
    BoundedText::new(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rate_limit(seconds: u32) -> ReportedError {
        let cause = ReportedError::new(Reason::RequestLimitExceeded, format!("try again in {seconds} s"));
        ReportedError::retryable(Reason::SignerRequestRejected, "refused").with_cause(cause)
    }

    #[test]
    fn rate_limit_does_not_hide_a_refusal() {
        let refusal = ReportedError::new(Reason::SignerRequestRejected, "not allowed");
        let mut failures = RenewalFailures::default();
        assert_eq!(failures.add(&refusal), Some(BoundedText::new("not allowed")));
        for error in [rate_limit(2), rate_limit(1), refusal] {
            assert_eq!(failures.add(&error), None);
            assert_eq!(failures.cause, Some(BoundedText::new("not allowed")));
        }
    }

    #[test]
    fn lasting_rate_limit_is_logged_once() {
        let mut failures = RenewalFailures::default();
        let is_logged = [3, 2, 1].map(|seconds| failures.add(&rate_limit(seconds)).is_some());
        assert_eq!(is_logged, [false, true, false]);
    }
}
