//! Finds a broker whose advertised address leads nowhere, from the connections that other brokers' agents have tried.
//!
//! A pod may not reach any load balancer, or only not its own. So an address fails only beside one of the same listener that
//! works, and no agent tries its own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorReport, NextCommand};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DialedAddress {
    pub listener: String,
    pub pod: String,
    /// Where the connection has led, or its error.
    pub result: Result<SocketAddr, BoundedText>,
}

/// `dialed` has only brokers that serve.
pub(super) fn evaluate_addresses(dialed: &[DialedAddress], report: &mut DoctorReport) {
    for listener in BTreeSet::from_iter(dialed.iter().map(|one| &one.listener)) {
        let attempts = || dialed.iter().filter(|one| one.listener == *listener);
        let reached = Vec::from_iter(attempts().filter_map(|one| Some((&one.pod, *one.result.as_ref().ok()?))));
        if let Some(cause) = why_inconclusive(&reached) {
            report.add_unchecked(format_args!("the advertised addresses of listener {listener}: {cause}"));
            continue;
        }

        let mut failed = BTreeMap::from_iter(attempts().filter_map(|one| Some((&one.pod, one.result.as_ref().err()?))));
        failed.retain(|pod, _| reached.iter().all(|(other, _)| other != pod));
        report.add_check(failed.into_iter().map(|(pod, error)| {
            let cause = "this broker's advertised address is unreachable, although the addresses of other brokers are \
                         reachable; check its Service, DNS record or route";
            let object = CheckedObject::of_pod(DoctorArea::Network, pod, format_args!("listener {listener}"));
            object.critical(Reason::ListenerUnreachable, cause).with_evidence(error).with_next(NextCommand::Explain)
        }));
    }
}

/// `reached` has the pod and the far end of each connection.
fn why_inconclusive(reached: &[(&String, SocketAddr)]) -> Option<&'static str> {
    let pods_by_end = BTreeMap::from_iter(reached.iter().map(|(pod, end)| (end, pod)));
    if reached.is_empty() {
        Some("the brokers reach none of them")
    } else if reached.iter().any(|(pod, end)| pods_by_end.get(end) != Some(&pod)) {
        Some("they point to one proxy, whose routes are not tested")
    } else if reached.iter().any(|(_, end)| end.ip() == Ipv4Addr::LOCALHOST || end.ip() == Ipv6Addr::LOCALHOST) {
        Some("they point to the client's own machine")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_fails_only_beside_one_that_works() {
        for (attempts, want_pods, want_unchecked) in [
            ([("a", "10.0.0.1:9094"), ("b", "10.0.0.2:9094"), ("b", "")], &[][..], 0),
            ([("a", "10.0.0.1:9094"), ("a", "10.0.0.1:9094"), ("b", "")], &["b"], 0),
            ([("a", ""), ("b", ""), ("b", "")], &[], 1),
            ([("a", "10.0.0.1:443"), ("b", "10.0.0.1:443"), ("b", "")], &[], 1),
            ([("a", "127.0.0.1:9094"), ("b", ""), ("b", "")], &[], 1),
        ] {
            let dialed = attempts.map(|(pod, end)| DialedAddress {
                listener: "EXTERNAL".to_owned(),
                pod: pod.to_owned(),
                result: end.parse().map_err(BoundedText::new),
            });
            let mut report = DoctorReport::default();
            evaluate_addresses(&dialed, &mut report);
            assert_eq!(Vec::from_iter(report.all.iter().filter_map(|finding| finding.pod())), want_pods);
            assert_eq!(report.unchecked.len(), want_unchecked);
        }
    }
}
