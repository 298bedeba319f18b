//! Finds a broker whose advertised address leads nowhere, from the connections that other brokers' agents have tried.
//!
//! A pod may not reach any load balancer, or only not its own. So an address fails only beside one of the same listener that
//! works, and no agent tries its own.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorReport, NextCommand};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DialedAddress {
    pub listener: String,
    pub pod: String,
    pub error: Option<BoundedText>,
}

/// `dialed` has only brokers that serve.
pub(super) fn evaluate_addresses(dialed: &[DialedAddress], report: &mut DoctorReport) {
    for listener in BTreeSet::from_iter(dialed.iter().map(|one| &one.listener)) {
        let attempts = || dialed.iter().filter(|one| one.listener == *listener);
        let reached = BTreeSet::from_iter(attempts().filter(|one| one.error.is_none()).map(|one| &one.pod));
        if reached.is_empty() {
            report.add_unchecked(format_args!(
                "the advertised addresses of listener {listener}: the brokers reach none of them"
            ));
            continue;
        }

        let mut failed = BTreeMap::from_iter(attempts().filter_map(|one| Some((&one.pod, one.error.as_ref()?))));
        failed.retain(|pod, _| !reached.contains(pod));
        report.add_check(failed.into_iter().map(|(pod, error)| {
            let cause = "its advertised address is unreachable, unlike those of other brokers; check its Service, DNS record or route";
            let object = CheckedObject::of_pod(DoctorArea::Network, pod, format_args!("listener {listener}"));
            object.critical(Reason::ListenerUnreachable, cause).with_evidence(error).with_next(NextCommand::Explain)
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_fails_only_beside_one_that_works() {
        for (attempts, want_pods, want_unchecked) in [
            ([("a", true), ("b", true), ("b", false)], &[][..], 0),
            ([("a", true), ("b", false), ("b", false)], &["b"], 0),
            ([("a", false), ("b", false), ("b", false)], &[], 1),
        ] {
            let dialed = attempts.map(|(pod, is_reached)| DialedAddress {
                listener: "EXTERNAL".to_owned(),
                pod: pod.to_owned(),
                error: (!is_reached).then(|| BoundedText::new("timed out")),
            });
            let mut report = DoctorReport::default();
            evaluate_addresses(&dialed, &mut report);
            assert_eq!(Vec::from_iter(report.all.iter().filter_map(|finding| finding.pod())), want_pods);
            assert_eq!(report.unchecked.len(), want_unchecked);
        }
    }
}
