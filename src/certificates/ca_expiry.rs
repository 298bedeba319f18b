//! Reports the end of a CA that a leaf depends on, with the advice for its source.
//!
//! A renewal does not help then: a leaf ends with its CA, or is rejected after it. Other trust anchors are not reported.
//! They only verify the certificates of others, and Java ignores the dates of a trust anchor.

use std::time::SystemTime;

use crate::base::Reason;
use crate::base::reporting::HealthCondition;
use crate::certificates::bundle::CertificateBundle;
use crate::cluster::{CertificateConfig, ConfiguredSource};
use crate::pki;
use crate::pki::Certificate;

/// Where a person replaces the CA of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaLocation {
    Signer,
    OtherPodSigner,
    CertManager,
    LocalFolder,
    /// Another program, or a person, writes the files with the leaf.
    Files,
}

/// The condition of a node with this bundle. `client_roots` are the CAs above its trust anchors, which clients with
/// OpenSSL verify too.
pub fn ca_expiry(
    bundle: &CertificateBundle,
    client_roots: &[Certificate],
    location: CaLocation,
    now: SystemTime,
) -> Option<HealthCondition> {
    // This holds for years, and saves the verification of signatures.
    if bundle.intermediates().iter().chain(bundle.anchors()).chain(client_roots).all(|ca| !is_ending(ca, now)) {
        return None;
    }
    let trusted = [bundle.anchors(), client_roots].concat();
    let mut cas = pki::issuers_above(bundle.leaf(), bundle.intermediates(), &trusted);
    if cas.len() > 1 {
        // Public CAs have kept an expired cross-certificate at the end of their chains. Clients trust that CA itself.
        cas.pop_if(|last| last.not_after() < now && !last.is_self_issued() && !trusted.contains(last));
    }
    if location == CaLocation::Signer {
        cas.retain(|ca| ca.not_after() < now || !has_successor(ca, bundle.anchors()));

        // Clients with only the root rely on the certificate that is sent, also after its CA has got a newer one.
        let is_intermediate = |sent: &Certificate| trusted.iter().any(|ca| !ca.is_self_issued() && ca.is_same_ca(sent));
        let outlived = bundle.intermediates().iter().filter(|sent| sent.not_after() < bundle.leaf().not_after());
        cas.extend(outlived.filter(|sent| is_intermediate(sent)));
    }
    first_ca_expiry(cas, location, now)
}

/// The condition about the first of these CAs that ends, if it is time to report it.
pub fn first_ca_expiry(cas: Vec<&Certificate>, location: CaLocation, now: SystemTime) -> Option<HealthCondition> {
    let ca = cas.into_iter().filter(|ca| is_ending(ca, now)).min_by_key(|ca| ca.not_after())?;
    let (reason, verb) =
        if ca.not_after() < now { (Reason::CaExpired, "expired") } else { (Reason::CertificateExpiresSoon, "expires") };
    let subject = ca.subject();
    let message =
        format!("the CA {subject:.200} {verb} at {}; {}", pki::timestamp(ca.not_after()), location.advice(ca));
    Some(HealthCondition::new(reason, &message, now, ca.not_after()))
}

/// What the subjects of all CAs have in common that the signer creates for one cluster. `None` for any other CA.
pub fn signer_ca_stem(subject: &str) -> Option<&str> {
    let (stem, _) = subject.rsplit_once(' ')?;
    stem.starts_with("CN=kraftlet CA ").then_some(stem)
}

fn is_ending(ca: &Certificate, now: SystemTime) -> bool {
    pki::expiry_warning_at(ca) <= now
}

/// Whether the signer is replacing this CA. The node then gets a leaf of the next one with a regular renewal.
fn has_successor(ca: &Certificate, anchors: &[Certificate]) -> bool {
    let Some(stem) = signer_ca_stem(ca.subject()) else { return false };
    anchors.iter().any(|next| signer_ca_stem(next.subject()) == Some(stem) && !is_ending(next, ca.not_after()))
}

impl CaLocation {
    pub fn of(certificate: &CertificateConfig) -> Self {
        match certificate.source {
            ConfiguredSource::PodCertificate(_) if !certificate.is_from_signer() => Self::OtherPodSigner,
            ConfiguredSource::PodCertificate(_) | ConfiguredSource::Signer(_) => Self::Signer,
            ConfiguredSource::CertManager(_) => Self::CertManager,
            ConfiguredSource::LocalCa(_) => Self::LocalFolder,
            ConfiguredSource::Mounted(_) | ConfiguredSource::Secret(_) => Self::Files,
        }
    }

    fn advice(self, ca: &Certificate) -> String {
        let step = match self {
            Self::Signer if signer_ca_stem(ca.subject()).is_some() => "find out why the signer has not replaced it",
            Self::Signer => "put a new CA into the signer's Secret",
            Self::OtherPodSigner => "configure a new CA in the signer that issues the pod certificates",
            Self::CertManager => "configure a new CA in the cert-manager issuer",
            Self::LocalFolder => "put a new CA into the folder of localCa",
            Self::Files => "replace the files with a certificate from a new CA",
        };
        format!("{step}: docs/how-to/own-ca.md#replace-a-ca-that-expires")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};

    use super::*;
    use crate::pki::testing;
    use crate::pki::testing::{TestCertificate, certificates};

    fn day(number: u64) -> SystemTime {
        testing::now() + testing::days(number)
    }

    fn params(name: &str, days: u64) -> CertificateParams {
        let mut params = testing::ca_params(name);
        params.not_before = day(0).into();
        params.not_after = day(days).into();
        params
    }

    fn root(name: &str, days: u64) -> TestCertificate {
        TestCertificate::self_signed(params(name, days), &PKCS_ECDSA_P256_SHA256)
    }

    fn key_of(ca: &TestCertificate) -> KeyPair {
        KeyPair::from_pem(&ca.key_pair.serialize_pem()).unwrap()
    }

    fn bundle(issuer: &TestCertificate, sent: &[&TestCertificate], anchors: &[&TestCertificate]) -> CertificateBundle {
        let leaf = issuer.sign(testing::leaf_params("node", &["a"]));
        CertificateBundle::new(leaf.private_key(), leaf.certificate, certificates(sent), certificates(anchors))
    }

    fn deadline(bundle: &CertificateBundle, now: SystemTime) -> Option<SystemTime> {
        ca_expiry(bundle, &[], CaLocation::Signer, now).map(|condition| condition.deadline)
    }

    #[test]
    fn notice_is_30_days_or_in_proportion() {
        for (lifetime, notice) in [(3650, 30), (365, 30), (73, 6)] {
            let ca = root("ca", lifetime);
            let bundle = bundle(&ca, &[], &[&ca]);
            assert_eq!(deadline(&bundle, day(lifetime - notice) - Duration::from_secs(1)), None);
            assert_eq!(deadline(&bundle, day(lifetime - notice)), Some(day(lifetime)));
        }
    }

    #[test]
    fn short_intermediate_does_not_hide_its_root() {
        let root = root("root", 400);
        let mut short = params("issuer", 380);
        short.not_before = day(373).into();
        let issuer = root.sign(short);
        assert_eq!(deadline(&bundle(&issuer, &[&issuer], &[&root]), day(374)), Some(day(400)));
    }

    #[test]
    fn root_in_the_chain_is_reported_after_its_end() {
        let root = root("root", 400);
        let issuer = root.sign(params("issuer", 3650));
        let bundle = bundle(&issuer, &[&issuer, &root], &[&issuer]);
        assert_eq!([deadline(&bundle, day(399)), deadline(&bundle, day(401))], [Some(day(400)); 2]);
    }

    #[test]
    fn anchor_that_the_leaf_does_not_need_is_silent() {
        let ca = root("ca", 3650);
        let bundle = bundle(&ca, &[], &[&root("old", 400), &root("ca", 400), &ca]);
        assert_eq!([deadline(&bundle, day(399)), deadline(&bundle, day(401))], [None, None]);
    }

    #[test]
    fn only_the_same_key_extends_a_ca() {
        let ca = root("ca", 400);
        let extended = ca.sign_key(params("ca", 3650), key_of(&ca));
        assert_eq!(deadline(&bundle(&ca, &[], &[&ca, &extended]), day(399)), None);
        assert_eq!(deadline(&bundle(&ca, &[], &[&ca, &root("ca", 3650)]), day(399)), Some(day(400)));
    }

    #[test]
    fn replaced_middle_ca_is_reported_while_it_is_sent() {
        let root = root("root", 3650);
        let middle = root.sign(params("middle", 73));
        let renewed = root.sign_key(params("middle", 800), key_of(&middle));
        let issuer = middle.sign(params("issuer", 800));
        for (sent, want) in [(&middle, Some(day(73))), (&renewed, None)] {
            let bundle = bundle(&issuer, &[&issuer, sent], &[&issuer]);
            let found = ca_expiry(&bundle, &certificates(&[&renewed, &root]), CaLocation::Signer, day(70));
            assert_eq!(found.map(|condition| condition.deadline), want);
        }
    }

    #[test]
    fn cross_certificate_of_a_trusted_root_is_silent() {
        let ca = root("ca", 3650);
        let old = root("old", 400);
        let cross = old.sign_key(params("ca", 400), key_of(&ca));
        assert_eq!(deadline(&bundle(&ca, &[&cross], &[&old, &ca]), day(399)), None);
        assert_eq!(deadline(&bundle(&ca, &[&cross], &[&old]), day(399)), Some(day(400)));
    }

    #[test]
    fn ca_that_the_signer_is_replacing_is_silent() {
        let ca = root("kraftlet CA a.b 1", 400);
        assert_eq!(deadline(&bundle(&ca, &[], &[&ca, &root("kraftlet CA a.b 2", 800)]), day(399)), None);
        assert_eq!(deadline(&bundle(&ca, &[], &[&ca, &root("kraftlet CA a.c 2", 800)]), day(399)), Some(day(400)));
    }
}
