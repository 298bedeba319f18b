//! The webhook's serving certificate, which the API server verifies with the `caBundle` of the configuration.
//!
//! Each replica creates its own CA in memory, and adds it to the `caBundle` before it serves. So no key is stored, no
//! Secret has to be readable, and the replicas need no coordination.

use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::kubernetes::list;
use crate::pki;
use crate::pki::Certificate;

/// Enough for two CAs of each replica, during a renewal or a rollout, and for some restarts. If more restarts push
/// out the CA of a running replica, that replica adds it again at its next refresh.
const MAX_CAS: usize = 16;

/// Adds `own_ca` to the bundle of every webhook in a configuration. Returns whether anything had to be changed.
pub(crate) fn add_ca(configuration: &mut Value, own_ca: &Certificate, now: SystemTime) -> bool {
    let webhooks = configuration.get_mut("webhooks").and_then(Value::as_array_mut);
    let mut changed = false;
    for webhook in webhooks.into_iter().flatten() {
        let Some(client) = webhook.get_mut("clientConfig").and_then(Value::as_object_mut) else { continue };
        let bundle = client.get("caBundle").and_then(Value::as_str).unwrap_or_default();
        let updated = updated_bundle(bundle, own_ca, now);
        if updated != bundle {
            client.insert("caBundle".to_owned(), json!(updated));
            changed = true;
        }
    }
    changed
}

/// Whether the API server would not trust `own_ca` for some webhook of a configuration.
pub(crate) fn lacks_ca(configuration: &Value, own_ca: &Certificate) -> bool {
    list(Some(configuration), "webhooks").iter().any(|webhook| {
        let bundle = webhook.pointer("/clientConfig/caBundle").and_then(Value::as_str).unwrap_or_default();
        !parse_bundle(bundle).contains(own_ca)
    })
}

fn parse_bundle(bundle: &str) -> Vec<Certificate> {
    pki::parse_pem(&BASE64_STANDARD.decode(bundle).unwrap_or_default()).unwrap_or_default()
}

/// The bundle with `own_ca`, without expired CAs and invalid data. Above the limit, the oldest are dropped.
fn updated_bundle(bundle: &str, own_ca: &Certificate, now: SystemTime) -> String {
    let mut all = parse_bundle(bundle);
    all.retain(|one| one.not_after() > now);
    if all.iter().all(|one| one.fingerprint() != own_ca.fingerprint()) {
        all.push(own_ca.clone());
    }
    all.sort_by_key(|one| std::cmp::Reverse(one.not_after()));
    while all.len() > MAX_CAS {
        let Some(last) = all.iter().rposition(|ca| ca.fingerprint() != own_ca.fingerprint()) else { break };
        all.remove(last);
    }
    BASE64_STANDARD.encode(pki::truststore_pem(&all))
}

/// The certificate that is served, and the next one, whose CA is in the `caBundle`. API servers see it after a moment.
#[derive(Debug)]
pub(crate) struct CertificateRollover<T> {
    pub current: Option<T>,
    pub next: Option<T>,
}

impl<T> CertificateRollover<T> {
    /// Switches to the next certificate. Returns whether there was one.
    pub(crate) fn advance(&mut self) -> bool {
        let is_new = self.next.is_some();
        self.current = self.next.take().or_else(|| self.current.take());
        is_new
    }

    /// Adds a certificate whose CA has just been added to the `caBundle`. The first one is served at once, because no
    /// API server calls before the webhook is ready.
    pub(crate) fn set_next(&mut self, next: T) {
        let slot = if self.current.is_some() { &mut self.next } else { &mut self.current };
        *slot = Some(next);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;
    use crate::pki::{CertificateAuthority, KeyAlgorithm};

    fn authority(begins: SystemTime, hours: u64) -> Certificate {
        let key = pki::generate_key(KeyAlgorithm::EcdsaP256).unwrap();
        let serial = pki::random_serial().unwrap();
        let life = Duration::from_secs(hours * 3600);
        CertificateAuthority::self_signed("kraftlet webhook", key, serial, life, begins).unwrap().certificate().clone()
    }

    #[test]
    fn only_a_missing_ca_counts_as_lacking() {
        let now = SystemTime::now();
        let (own, other) = (authority(now, 2), authority(now, 1));
        let mut configuration = json!({"webhooks": [{"clientConfig": {}}, {"clientConfig": {}}]});
        add_ca(&mut configuration, &other, now);
        assert!(lacks_ca(&configuration, &own));
        add_ca(&mut configuration, &own, now);
        assert!(!lacks_ca(&configuration, &own));
        configuration["webhooks"][1]["clientConfig"] = json!({});
        assert!(lacks_ca(&configuration, &own));
    }

    fn read(configuration: &Value) -> BTreeSet<String> {
        let bundle = configuration["webhooks"][0]["clientConfig"]["caBundle"].as_str().unwrap();
        let all = pki::parse_pem(&BASE64_STANDARD.decode(bundle).unwrap()).unwrap();
        all.iter().map(|one| one.fingerprint().short()).collect()
    }

    #[test]
    fn every_replica_is_added_and_expired_cas_are_dropped() {
        let now = SystemTime::now();
        let mut configuration =
            json!({"webhooks": [{"clientConfig": {"caBundle": "bm9uc2Vuc2U="}}, {"clientConfig": {}}]});
        let (a, b) = (authority(now, 1), authority(now, 2));
        assert!(add_ca(&mut configuration, &a, now));
        assert!(!add_ca(&mut configuration, &a, now), "once is enough");
        assert!(add_ca(&mut configuration, &b, now));
        assert_eq!(read(&configuration), [&a, &b].map(|one| one.fingerprint().short()).into());
        let later = now + Duration::from_secs(90 * 60);
        assert!(add_ca(&mut configuration, &b, later));
        assert_eq!(read(&configuration), [b.fingerprint().short()].into());
    }

    #[test]
    fn bundle_is_limited_and_keeps_the_own_ca() {
        let now = SystemTime::now();
        let mut configuration = json!({"webhooks": [{"clientConfig": {}}]});
        let own_ca = authority(now, 1);
        for hours in 2..22 {
            add_ca(&mut configuration, &authority(now, hours), now);
        }
        assert!(add_ca(&mut configuration, &own_ca, now));
        assert_eq!(read(&configuration).len(), MAX_CAS);
        assert!(read(&configuration).contains(&own_ca.fingerprint().short()));
    }

    #[test]
    fn next_certificate_is_served_after_the_next_switch() {
        let mut certificates = CertificateRollover { current: None, next: None };
        assert!(!certificates.advance());
        certificates.set_next(1);
        assert_eq!(certificates.current, Some(1));
        assert!(!certificates.advance());
        certificates.set_next(2);
        assert_eq!(certificates.current, Some(1));
        assert!(certificates.advance());
        assert_eq!(certificates.current, Some(2));
        assert!(!certificates.advance());
        assert_eq!(certificates.current, Some(2));
    }
}
