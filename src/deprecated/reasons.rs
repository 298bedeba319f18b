//! The former names of the reasons that the alert rules of 3f19185 and its JSON have in their comparisons.
//!
//! They appear only in deprecated metrics and below deprecated keys. The reasons of a stalled CA rotation are not
//! listed: the old rules exclude their former names from one alert, and would miss them in the other.

use crate::base::Reason;

/// Each former name with its reason.
pub const REASONS: [(&str, Reason); 6] = [
    ("Renewed", Reason::LeafRenewed),
    ("Verified", Reason::LeafVerified),
    ("TwoLeaders", Reason::LeaderDuplicate),
    ("ControllerSilent", Reason::ControllerNotFetching),
    ("NotAVoter", Reason::ControllerNotVoter),
    ("LostIdentity", Reason::ControllerDirectoryIdMismatch),
];

/// Returns `name` if it is not listed.
pub(crate) fn old_name(name: &str) -> &str {
    REASONS.iter().find(|(_, reason)| reason.name() == name).map_or(name, |(old, _)| old)
}

/// Returns `name` if it is not listed.
pub(crate) fn current_name(name: &str) -> &str {
    REASONS.iter().find(|(old, _)| *old == name).map_or(name, |(_, reason)| reason.name())
}
