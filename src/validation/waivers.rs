//! The cases in which a refused change of the settings is admitted with a warning.
//!
//! [`Waiver::reasons`] is the whole table. No other refusal of [`crate::validation::review_change`] can be waived, and
//! neither can settings that are invalid by themselves.
//!
//! If the old settings are invalid, there is nothing to compare, and no such refusal arises.
//!
//! Other checks skip their refusal if `kraftlet.dev/accept` lists its reason, and give no warning. For settings, these are the
//! loss of a stored record (`src/webhook/settings_changes.rs`) and a second cluster of a release
//! (`src/webhook/chart_settings.rs`). The checks of StatefulSets and Services are in the other files of this module.

use crate::base::{Finding, Reason};
use crate::kubernetes::ACCEPT_ANNOTATION;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Waiver {
    /// The new ConfigMap lists the reason in `kraftlet.dev/accept`.
    Annotation,
    /// Only the new ConfigMap lists it. An annotation that was left behind must not admit the next property without
    /// effect, the next CA, or anonymous super users.
    NewAnnotation,
    /// The old ConfigMap lists it. The revert of an accepted commit also removes its annotation.
    FormerAnnotation,
    /// The chart's StatefulSets still have the revisions and the replicas of the new settings: the last commit has stored
    /// its settings, and reached no StatefulSet.
    Revert,
    /// The same after an edit by hand. That keeps the revisions, so only the replicas can be compared.
    RevertOfReplicas,
    /// All running pods were started with the new settings. Only for the chart's settings, and a key that may need stages.
    RunningPods,
    /// The record of the cluster says that it has not formed. A missing record may have been lost, and waives nothing. No
    /// record is read if both settings have a `clusterId`.
    NotFormed,
}

impl Waiver {
    /// The refusals that it turns into warnings.
    #[rustfmt::skip]
    pub(super) fn reasons(self) -> &'static [Reason] {
        use Reason::{
            ChangeNeedsStages, LogDirsChanged, NodeIdsChanged, NodeNotDrained, OtherClientsAffected, PropertiesInvalid,
            PropertiesUnused, QuorumTypeChanged, SuperUsersFromOtherCa, VotersChanged,
        };
        match self {
            // The settings do not show all that can make these safe. A property file of the pods may replace an invalid line.
            Self::Annotation       => &[ChangeNeedsStages, LogDirsChanged, OtherClientsAffected, PropertiesInvalid, QuorumTypeChanged],
            Self::NewAnnotation    => &[PropertiesUnused, SuperUsersFromOtherCa],
            Self::FormerAnnotation => &[ChangeNeedsStages],
            Self::Revert           => &[ChangeNeedsStages, LogDirsChanged, OtherClientsAffected, NodeIdsChanged, NodeNotDrained, SuperUsersFromOtherCa, VotersChanged],
            Self::RevertOfReplicas => &[VotersChanged],
            Self::RunningPods      => &[ChangeNeedsStages],
            Self::NotFormed        => &[ChangeNeedsStages, LogDirsChanged, OtherClientsAffected, SuperUsersFromOtherCa],
        }
    }

    pub(super) fn covers(self, finding: &Finding) -> bool {
        finding.is_refusal() && self.reasons().contains(&finding.reason)
    }

    /// Turns the refusals that it covers into warnings.
    pub(super) fn apply(self, findings: &mut [Finding]) {
        for finding in findings.iter_mut().filter(|finding| self.covers(finding)) {
            *finding = self.warning(finding);
        }
    }

    /// A warning with the first sentence of the refusal.
    pub(super) fn warning(self, refusal: &Finding) -> Finding {
        let problem = refusal.message.split(". ").next().unwrap_or_default();
        let cause = match self {
            Self::Annotation | Self::NewAnnotation | Self::FormerAnnotation => &format!("by {ACCEPT_ANNOTATION}"),
            Self::Revert | Self::RevertOfReplicas => {
                "as a revert; this concerns only pods that have restarted since the change"
            }
            Self::RunningPods => "because the running pods have these settings",
            Self::NotFormed => "because the cluster has not formed",
        };
        Finding::warning(refusal.reason, format!("admitted {cause}: {problem}"))
    }
}
