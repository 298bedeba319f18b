//! Decides when the sidecar queries the signer, and whether it then needs a new leaf.

use std::time::{Duration, SystemTime};

use crate::base::ReportedError;
use crate::certificates;
use crate::certificates::{
    AnchorFingerprints, CertificateBundle, ClientAccess, MAX_ANCHORS_AGE, NodeJitter, RenewalSchedule,
};
use crate::pki::{RenewPoint, Validity, parse_pem, verify_chain};

#[derive(Debug, Clone, Copy)]
pub(crate) struct ClientSchedule {
    renewals: RenewalSchedule,
    jitter: NodeJitter,
}

/// As for the nodes, the last third of the lifetime is left to correct failures.
const RENEW_AT_PERCENT: u64 = 66;

/// With a clock that is far ahead, each new leaf is due at once. The signer permits a pod one request in this time.
const OVERDUE_INTERVAL: Duration = Duration::from_secs(20);

impl ClientSchedule {
    /// Each pod has its own time, so that the replicas of an application do not all renew at once.
    pub(crate) fn new(pod_uid: &str) -> Result<Self, ReportedError> {
        let renewals = RenewalSchedule::new(RenewPoint::from_percent(RENEW_AT_PERCENT)?, pod_uid, pod_uid, 0, 1);
        Ok(Self { renewals, jitter: NodeJitter::from_names(&[pod_uid]) })
    }

    pub(crate) fn is_due(&self, leaf: Validity, now: SystemTime) -> bool {
        self.renewals.due_at(leaf) <= now
    }

    /// The time until the next query, after so many consecutive failures.
    pub(crate) fn delay(&self, leaf: Option<Validity>, failures: u32, now: SystemTime) -> Duration {
        match leaf {
            Some(leaf) if failures == 0 => {
                let until_due = self.renewals.due_at(leaf).duration_since(now);
                until_due.unwrap_or(OVERDUE_INTERVAL).min(MAX_ANCHORS_AGE)
            }
            _ => {
                let left = leaf.map(|leaf| leaf.remaining(now)).unwrap_or_default();
                certificates::retry_delay(self.jitter, failures, left)
            }
        }
    }
}

/// Whether the signer would issue the leaf with the same name and CA again. `bundle` has its present trust anchors.
pub(crate) fn is_current(bundle: &CertificateBundle, access: &ClientAccess, now: SystemTime) -> bool {
    let leaf = bundle.leaf();
    let issuer = parse_pem(access.issuer_certificate.as_bytes()).unwrap_or_default();
    leaf.subject() == format!("CN={}", access.common_name)
        && leaf.issuer() == access.issuer
        && (issuer.is_empty() || verify_chain(leaf, &[], &issuer, bundle.valid_time(now), None).is_ok())
        && !leaf_anchors(bundle, now).is_empty()
}

pub(crate) fn leaf_anchors(bundle: &CertificateBundle, now: SystemTime) -> AnchorFingerprints {
    certificates::verifying_anchors(bundle.leaf(), bundle.intermediates(), bundle.anchors(), bundle.valid_time(now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::testing::{days, leaf_params, now, root};

    #[test]
    fn signer_is_queried_in_time_but_not_in_a_loop() {
        let schedule = ClientSchedule::new("uid").unwrap();
        let leaf = Validity { not_before: now(), not_after: now() + days(1) };
        let due_at = schedule.renewals.due_at(leaf);
        assert!(now() < due_at && due_at <= now() + Duration::from_hours(16));
        let minute = Duration::from_secs(60);
        assert_eq!(schedule.delay(Some(leaf), 0, due_at - 60 * minute), MAX_ANCHORS_AGE);
        assert_eq!(schedule.delay(Some(leaf), 0, due_at - minute), minute);
        assert_eq!(schedule.delay(Some(leaf), 0, now() + days(2)), OVERDUE_INTERVAL);
        assert!(schedule.delay(Some(leaf), 20, due_at) > 2 * minute);
        // The application waits for its first leaf.
        assert!(schedule.delay(None, 20, now()) <= minute / 2);
    }

    #[test]
    fn leaf_is_replaced_if_its_name_or_ca_has_changed() {
        let ca = root("old");
        let leaf = ca.sign(leaf_params("shop.web", &[]));
        let check = |common_name: &str, issuer: &str, anchor| {
            let bundle = CertificateBundle::new(leaf.private_key(), leaf.certificate.clone(), Vec::new(), [anchor]);
            let access =
                ClientAccess { common_name: common_name.to_owned(), issuer: issuer.to_owned(), ..Default::default() };
            is_current(&bundle, &access, now())
        };
        assert!(check("shop.web", "CN=old", ca.certificate.clone()));
        assert!(!check("shop", "CN=old", ca.certificate.clone()));
        assert!(!check("shop.web", "CN=new", ca.certificate.clone()));
        // Another CA with the same name.
        assert!(!check("shop.web", "CN=old", root("old").certificate));
    }

    #[test]
    fn leaf_is_replaced_if_a_ca_of_the_same_name_signs() {
        let [old, next] = [root("ca"), root("ca")];
        let leaf = old.sign(leaf_params("shop.web", &[]));
        let anchors = [old.certificate, next.certificate];
        let bundle = CertificateBundle::new(leaf.private_key(), leaf.certificate, Vec::new(), anchors.clone());

        let are_current = anchors.map(|signing| {
            let access = ClientAccess {
                common_name: "shop.web".to_owned(),
                issuer: "CN=ca".to_owned(),
                issuer_certificate: crate::pki::certificate_pem(&signing),
                ..Default::default()
            };
            is_current(&bundle, &access, now())
        });
        assert_eq!(are_current, [true, false]);
    }
}
