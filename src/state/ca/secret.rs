//! A CA as stored in its Secret.
//!
//! | key | content |
//! |---|---|
//! | `tls.crt`, `tls.key` | the CA that signs; if this is a user's intermediate CA, followed by the CAs above it |
//! | `ca.crt` | the trust anchors, if they are not `tls.crt`; only with a user's own CA |
//! | `client-roots.crt` | the CAs above the trust anchors, which only clients get; only with a user's own CA |
//! | `next.crt`, `next.key` | the CA that will replace it |
//! | `old.crt`, `old.key` | earlier CAs, until their last leaf has expired |
//! | `earlier-cluster-ids` | the clusters for which the CA has signed before that of [`TENANT`], the latest first |
//! | `former.crt`, `former.key` | a CA that 0.3.0 has set aside; the signer moves it to a Secret of its own |
//!
//! Secrets that the signer creates have the annotation [`CA_ANNOTATION`]. All others are CAs that users provide:
//! they are used as they are and never written. To replace such a CA, a user keeps both in `ca.crt` for a while.
//!
//! | format | [`CA_ANNOTATION`] | label of a user's CA |
//! |---|---|---|
//! | 1 | `own` | none |
//! | 2 | the Secret's name | [`COMPONENT`] |
//!
//! The annotation [`FORMAT`] has the number. A Secret without it has one of these two formats. Keys, labels and
//! annotations that are not listed here are kept, so a release can add some without a new format.

use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::base::{HasReason, Reason, ReportedError, reporting};
use crate::pki;
use crate::pki::{Certificate, CertificateAuthority, PrivateKey};
use crate::state::ca::object::{CaSecret, SecretBytes, SecretMetadata};
use crate::state::ca::stages::{CaReplacementState, CaReplacementStep, NextCa};

#[derive(Debug)]
pub struct IssuingCa {
    pub ca: CertificateAuthority,
    /// The certificates that follow a leaf in its chain.
    pub intermediates: Vec<Certificate>,
    pub anchors: Vec<Certificate>,
    /// The CAs above the anchors. Clients with OpenSSL need them, and nodes must not trust them.
    pub roots: Vec<Certificate>,
    /// The value of [`ALLOWED_NAMES`]; empty if the annotation is missing.
    pub allowed_names: String,
    /// The value of [`TENANT`]; empty if the annotation is missing.
    pub tenant: String,
    /// `None` for a user's own CA, which the signer never replaces.
    pub replacement_state: Option<CaReplacementState>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CaOrigin {
    /// The signer has created it for one cluster.
    OfOneCluster,
    /// A user provides it.
    Brought,
}

/// Annotation of a CA's Secret: additional names for its leaves, separated by spaces or commas. An entry with a
/// leading dot (`.kafka.example.com`) permits all names below it.
pub const ALLOWED_NAMES: &str = "kraftlet.dev/allowed-names";

/// On Secrets that the signer created: the Secret's name.
pub(crate) const CA_ANNOTATION: &str = "kraftlet.dev/ca";

/// The value of [`CA_ANNOTATION`] in format 1. No CA has a Secret with this name.
const CREATED_IN_FORMAT_1: &str = "own";

/// The version of the Secret's format.
pub(crate) const FORMAT: &str = "kraftlet.dev/ca-format";

/// The format that the signer writes.
const CURRENT_FORMAT: &str = "2";

const KNOWN_FORMATS: [&str; 2] = ["1", CURRENT_FORMAT];

pub const COMPONENT: &str = "kraftlet.dev/component";

pub const COMPONENT_CA: &str = "signer-ca";

/// No leaf of the current CA expires after this time.
pub const LEAVES_UNTIL: &str = "kraftlet.dev/leaves-until";

/// Set by a person, with any value: start a rotation now. It is removed when the next CA signs.
pub(crate) const ROTATE: &str = "kraftlet.dev/rotate";

/// When the next CA was published.
pub(crate) const NEXT_TRUSTED_SINCE: &str = "kraftlet.dev/next-trusted-since";

/// No leaf of an earlier CA expires after this time.
pub(crate) const OLD_UNTIL: &str = "kraftlet.dev/old-until";

/// The `clusterId` and the uid of the namespace for which the CA signs, with a space between them.
pub(crate) const TENANT: &str = "kraftlet.dev/tenant";

/// It is a key and no annotation, because 0.3.0 would pass an unknown annotation on to the next tenant.
pub(crate) const EARLIER_CLUSTER_IDS: &str = "earlier-cluster-ids";

/// Set by a person: the Secret of a CA that was set aside, and shall sign again. The signer removes it.
pub(crate) const RESTORE: &str = "kraftlet.dev/restore";

pub fn parse_ca_secret(secret: &CaSecret) -> Result<IssuingCa, ReportedError> {
    check_format(secret)?;
    let SecretMetadata { name, labels, annotations, .. } = &secret.metadata;
    // The name of a Secret is not enough.
    if labels.get(COMPONENT).is_none_or(|value| value != COMPONENT_CA) {
        let message =
            format!("Secret {name} does not have the label {COMPONENT}: {COMPONENT_CA}, which marks it as a CA");
        return Err(ReportedError::new(Reason::CaSecretNotLabeled, message));
    }
    let missing = |key| ReportedError::new(Reason::CaSecretIncomplete, format!("Secret {name} has no {key}"));
    let key = parse_value(secret, "tls.key", "private key", PrivateKey::from_pem)?.ok_or_else(|| missing("tls.key"))?;
    let mut chain = certificates(secret, "tls.crt")?.into_iter();
    let certificate = chain.next().ok_or_else(|| missing("tls.crt"))?;
    let ca = CertificateAuthority::new(certificate.clone(), key).map_err(|error| {
        ReportedError::new(error.reason(), format!("Secret {name} does not contain a usable CA")).with_source(&error)
    })?;
    let allowed_names = annotations.get(ALLOWED_NAMES).cloned().unwrap_or_default();
    let tenant = annotations.get(TENANT).cloned().unwrap_or_default();
    let Some(original) = annotations.get(CA_ANNOTATION) else {
        let mut anchors = certificates(secret, "ca.crt")?;
        if anchors.is_empty() {
            anchors.push(certificate.clone());
        }
        let candidates: Vec<Certificate> = chain.clone().chain(certificates(secret, "client-roots.crt")?).collect();
        let roots = pki::with_roots(&anchors, &candidates).split_off(anchors.len());
        let mut intermediates = Vec::new();
        // Peers have the root as a trust anchor, so it is not sent in the chain. It may be anywhere in the file.
        if !certificate.is_self_issued() {
            intermediates.push(certificate);
            intermediates.extend(chain.filter(|above| !above.is_self_issued()));
        }
        return Ok(IssuingCa { ca, intermediates, anchors, roots, allowed_names, tenant, replacement_state: None });
    };
    // With a copied CA, a certificate for one cluster would be accepted by another.
    if original != name && original != CREATED_IN_FORMAT_1 {
        let message = format!(
            "Secret {name} is a copy of {original}, which the signer created for another cluster; to use it as your \
             own CA, remove the annotation {CA_ANNOTATION}"
        );
        return Err(ReportedError::new(Reason::CaSecretCopied, message));
    }
    let next = next_certificate(secret);
    let old = certificates(secret, "old.crt")?;
    let trusted_since = time_annotation(secret, NEXT_TRUSTED_SINCE, None);
    let old_until = time_annotation(secret, OLD_UNTIL, None);
    let state = CaReplacementState {
        signing: certificate.validity(),
        leaves_until: time_annotation(secret, LEAVES_UNTIL, Some(certificate.not_after())),
        next: next.as_ref().map(|next| NextCa { validity: next.validity(), trusted_since }),
        // If the annotation is missing, they stay until they expire.
        old_until: old.iter().map(Certificate::not_after).max().map(|end| old_until.unwrap_or(end)),
        is_requested: annotations.contains_key(ROTATE),
    };
    let anchors = [certificate].into_iter().chain(next).chain(old).collect();
    Ok(IssuingCa {
        ca,
        intermediates: Vec::new(),
        anchors,
        roots: Vec::new(),
        allowed_names,
        tenant,
        replacement_state: Some(state),
    })
}

/// The ids of the clusters for which the CA has signed, the latest first. Empty if no tenant is recorded.
pub(crate) fn cluster_ids(secret: &CaSecret) -> Vec<&str> {
    let tenant = secret.metadata.annotations.get(TENANT).and_then(|tenant| tenant.split_once(' '));
    let Some((latest, _)) = tenant else { return Vec::new() };
    let earlier = secret.data.get(EARLIER_CLUSTER_IDS).and_then(|ids| str::from_utf8(ids.expose()).ok());
    std::iter::once(latest).chain(earlier.unwrap_or_default().lines()).collect()
}

/// Refuses a format of a newer release: its keys and annotations may have another meaning.
pub(crate) fn check_format(secret: &CaSecret) -> Result<(), ReportedError> {
    match secret.metadata.annotations.get(FORMAT) {
        Some(format) if !KNOWN_FORMATS.contains(&format.as_str()) => {
            let name = &secret.metadata.name;
            let message = format!(
                "Secret {name} has the format \"{format:.16}\" ({FORMAT}); want at most {CURRENT_FORMAT}, or the \
                 release of kraftlet that has written it"
            );
            Err(ReportedError::new(Reason::CaSecretFormatUnsupported, message))
        }
        Some(_) | None => Ok(()),
    }
}

/// Whether the signer has created the Secret, and has not recorded the current format in it.
pub(crate) fn has_outdated_format(secret: &CaSecret) -> bool {
    let annotations = &secret.metadata.annotations;
    annotations.contains_key(CA_ANNOTATION) && annotations.get(FORMAT).is_none_or(|format| format != CURRENT_FORMAT)
}

/// Converts a Secret that [`check_format`] has accepted.
pub(crate) fn in_current_format(mut secret: CaSecret) -> CaSecret {
    let SecretMetadata { name, labels, annotations, .. } = &mut secret.metadata;
    if let Some(original) = annotations.get_mut(CA_ANNOTATION)
        && original == CREATED_IN_FORMAT_1
    {
        original.clone_from(name);
    }
    annotations.insert(FORMAT.to_owned(), CURRENT_FORMAT.to_owned());
    labels.insert(COMPONENT.to_owned(), COMPONENT_CA.to_owned());
    secret
}

pub fn new_ca_secret(namespace: &str, name: &str, ca: &CertificateAuthority) -> CaSecret {
    with_first_ca(CaSecret::empty(namespace, name), ca)
}

/// Replaces the data of a Secret by a CA that the signer has created.
pub(crate) fn with_first_ca(mut secret: CaSecret, ca: &CertificateAuthority) -> CaSecret {
    secret.data.clear();
    secret.metadata.annotations.insert(CA_ANNOTATION.to_owned(), secret.metadata.name.clone());
    put_ca(&mut secret, "tls", ca);
    in_current_format(secret)
}

/// The Secret after a step of a rotation.
pub fn after_step<E>(
    secret: CaSecret,
    state: &CaReplacementState,
    step: CaReplacementStep,
    new_ca: impl FnOnce() -> Result<CertificateAuthority, E>,
    now: SystemTime,
) -> Result<CaSecret, E> {
    Ok(match step {
        CaReplacementStep::CreateNext => with_next_ca(secret, &new_ca()?),
        CaReplacementStep::Publish => with_time(secret, NEXT_TRUSTED_SINCE, now),
        CaReplacementStep::SignWithNext => {
            // Two readings of the clock must agree that a CA has expired.
            let secret = without_cas_ended_by(secret, now.min(state.signing.not_before));
            with_next_ca_signing(secret, state, now)
        }
        CaReplacementStep::RemoveOld => without_old_cas(secret),
        CaReplacementStep::Wait => secret,
    })
}

/// All earlier CAs share one end. If rotations follow each other faster than leaves expire, it is never reached.
fn without_cas_ended_by(mut secret: CaSecret, at: SystemTime) -> CaSecret {
    let old = certificates(&secret, "old.crt").unwrap_or_default();
    let (ended, kept): (Vec<_>, Vec<_>) = old.iter().partition(|ca| ca.not_after() < at);
    if ended.is_empty() {
        return secret;
    }
    secret
        .data
        .insert("old.crt".to_owned(), SecretBytes::new(String::from_iter(kept.into_iter().map(pki::certificate_pem))));
    if let Some(keys) = secret.data.get_mut("old.key")
        && let Ok(text) = str::from_utf8(keys.expose())
    {
        let mut blocks = Vec::from_iter(text.split_inclusive("-----END PRIVATE KEY-----\n"));
        blocks.retain(|pem| {
            !PrivateKey::from_pem(pem.as_bytes()).is_ok_and(|key| ended.iter().any(|ca| key.matches(ca)))
        });
        *keys = SecretBytes::new(blocks.concat());
    }
    secret
}

pub(crate) fn with_next_ca(mut secret: CaSecret, ca: &CertificateAuthority) -> CaSecret {
    secret.metadata.annotations.remove(NEXT_TRUSTED_SINCE);
    put_ca(&mut secret, "next", ca);
    secret
}

pub(crate) fn without_next_ca(mut secret: CaSecret) -> CaSecret {
    secret.data.remove("next.crt");
    secret.data.remove("next.key");
    secret.metadata.annotations.remove(NEXT_TRUSTED_SINCE);
    secret
}

/// Lets the next CA sign. The current one stays trusted, and keeps its key, until its last leaf has expired.
pub(crate) fn with_next_ca_signing(mut secret: CaSecret, state: &CaReplacementState, now: SystemTime) -> CaSecret {
    for (from, to) in [("tls.crt", "old.crt"), ("tls.key", "old.key")] {
        let current = secret.data.remove(from).unwrap_or_default();
        let earlier = secret.data.remove(to).unwrap_or_default();
        secret.data.insert(to.to_owned(), SecretBytes::new([current.expose(), earlier.expose()].concat()));
    }
    for (from, to) in [("next.crt", "tls.crt"), ("next.key", "tls.key")] {
        if let Some(value) = secret.data.remove(from) {
            secret.data.insert(to.to_owned(), value);
        }
    }
    secret.metadata.annotations.remove(NEXT_TRUSTED_SINCE);
    secret.metadata.annotations.remove(LEAVES_UNTIL);
    secret.metadata.annotations.remove(ROTATE);
    with_time(secret, OLD_UNTIL, state.leaves_until.max(state.old_until).unwrap_or(now))
}

pub(crate) fn without_old_cas(mut secret: CaSecret) -> CaSecret {
    secret.data.remove("old.crt");
    secret.data.remove("old.key");
    secret.metadata.annotations.remove(OLD_UNTIL);
    secret
}

fn put_ca(secret: &mut CaSecret, name: &str, ca: &CertificateAuthority) {
    secret.data.insert(format!("{name}.crt"), SecretBytes::new(pki::certificate_pem(ca.certificate())));
    let mut key = pki::keystore_pem(ca.key(), []);
    secret.data.insert(format!("{name}.key"), SecretBytes::new(std::mem::take(&mut *key)));
}

/// Records a time in an annotation, rounded up to whole seconds: no leaf expires after it.
pub fn with_time(mut secret: CaSecret, annotation: &str, at: SystemTime) -> CaSecret {
    let at = at.checked_add(Duration::from_millis(999)).unwrap_or(at);
    secret.metadata.annotations.insert(annotation.to_owned(), format!("{:.0}", reporting::rfc3339(at)));
    secret
}

/// `fallback` replaces a value that is not a timestamp. An error would stop the renewals of the whole cluster.
fn time_annotation(secret: &CaSecret, annotation: &str, fallback: Option<SystemTime>) -> Option<SystemTime> {
    let text = secret.metadata.annotations.get(annotation)?;
    text.parse::<Timestamp>().map(SystemTime::from).ok().or(fallback)
}

/// The certificate of the next CA. `None` if it could not sign, because its key is missing or belongs to another
/// certificate: then another CA is created in its place.
fn next_certificate(secret: &CaSecret) -> Option<Certificate> {
    let certificate = certificates(secret, "next.crt").ok()?.into_iter().next()?;
    let key = PrivateKey::from_pem(secret.data.get("next.key")?.expose()).ok()?;
    CertificateAuthority::new(certificate.clone(), key).is_ok().then_some(certificate)
}

pub(crate) fn certificates(secret: &CaSecret, key: &str) -> Result<Vec<Certificate>, ReportedError> {
    Ok(parse_value(secret, key, "certificate", pki::parse_public_pem)?.unwrap_or_default())
}

fn parse_value<T>(
    secret: &CaSecret,
    key: &str,
    what: &str,
    parse: fn(&[u8]) -> Result<T, ReportedError>,
) -> Result<Option<T>, ReportedError> {
    let value = secret.data.get(key).map(|pem| parse(pem.expose())).transpose();
    value.map_err(|error| error.context(format!("{key} of Secret {} is not a usable {what}", secret.metadata.name)))
}

impl IssuingCa {
    /// The signer records stages only for CAs that it has created.
    pub fn origin(&self) -> CaOrigin {
        if self.replacement_state.is_some() { CaOrigin::OfOneCluster } else { CaOrigin::Brought }
    }

    /// The uid of the namespace for which the CA signs, if that is recorded.
    pub(crate) fn namespace_uid(&self) -> Option<&str> {
        self.tenant.split_once(' ').map(|(_, uid)| uid)
    }

    pub fn chain_pem(&self, leaf: &Certificate) -> String {
        std::iter::once(leaf).chain(&self.intermediates).map(pki::certificate_pem).collect()
    }

    pub fn roots_pem(&self) -> String {
        self.roots.iter().map(pki::certificate_pem).collect()
    }

    pub fn anchors_pem(&self) -> String {
        String::from_utf8_lossy(&pki::truststore_pem(&self.anchors)).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki::{CertificateSerial, KeyAlgorithm, generate_key, testing};

    fn ca(number: u8) -> CertificateAuthority {
        let key = generate_key(KeyAlgorithm::default()).unwrap();
        let serial = CertificateSerial::from_random([number; 16]);
        CertificateAuthority::self_signed(&format!("CA {number}"), key, serial, testing::days(90), testing::now())
            .unwrap()
    }

    fn replacement_state(secret: &CaSecret) -> CaReplacementState {
        parse_ca_secret(secret).unwrap().replacement_state.unwrap()
    }

    fn subjects(secret: &CaSecret) -> Vec<String> {
        parse_ca_secret(secret).unwrap().anchors.iter().map(|one| one.subject().to_owned()).collect()
    }

    #[test]
    fn a_copied_ca_is_refused() {
        let mut copy = new_ca_secret("kraftlet-ca", "prod.events", &ca(1));
        copy.metadata.name = "mine.events".to_owned();
        assert_eq!(parse_ca_secret(&copy).unwrap_err().reason().name(), "CaSecretCopied");
        copy.metadata.annotations.clear();
        assert_eq!(parse_ca_secret(&copy).unwrap().origin(), CaOrigin::Brought);
    }

    #[test]
    fn format_1_is_read_and_converted() {
        let mut secret = new_ca_secret("s", "prod.events", &ca(1));
        let current = secret.metadata.annotations.clone();
        assert!(!has_outdated_format(&secret));
        secret.metadata.annotations = [(CA_ANNOTATION.to_owned(), "own".to_owned())].into();
        assert_eq!(parse_ca_secret(&secret).unwrap().origin(), CaOrigin::OfOneCluster);
        assert!(has_outdated_format(&secret));
        assert_eq!(in_current_format(secret).metadata.annotations, current);
    }

    #[test]
    fn an_unknown_format_is_refused() {
        for format in ["3", "10", "two", ""] {
            let mut secret = new_ca_secret("s", "prod.events", &ca(1));
            secret.metadata.annotations.insert(FORMAT.to_owned(), format.to_owned());
            secret.data.clear();
            assert_eq!(parse_ca_secret(&secret).unwrap_err().reason(), Reason::CaSecretFormatUnsupported, "{format}");
        }
    }

    #[test]
    fn every_stage_is_stored_in_the_secret() {
        let now = testing::now();
        let later = now + Duration::from_secs(1000);
        let first = new_ca_secret("kraftlet-system", "prod.events", &ca(1));
        assert_eq!(subjects(&first), ["CN=CA 1"]);
        let both = with_next_ca(with_time(first, LEAVES_UNTIL, later), &ca(2));
        let state = parse_ca_secret(&both).unwrap().replacement_state.unwrap();
        assert_eq!((state.leaves_until, state.next.unwrap().trusted_since), (Some(later), None));
        let both = with_time(both, NEXT_TRUSTED_SINCE, now);
        let state = parse_ca_secret(&both).unwrap().replacement_state.unwrap();
        assert_eq!(state.next.unwrap().trusted_since, Some(now));
        assert_eq!(subjects(&both), ["CN=CA 1", "CN=CA 2"]);
        let mut both = both;
        both.metadata.annotations.insert(ALLOWED_NAMES.to_owned(), ".example.com".to_owned());
        let first_key = both.data["tls.key"].clone();
        // As the API server returns it.
        let text = serde_json::to_string(&with_next_ca_signing(both, &state, now)).unwrap();
        let new: CaSecret = serde_json::from_str(&text).unwrap();
        assert_eq!(subjects(&new), ["CN=CA 2", "CN=CA 1"]);
        let state = parse_ca_secret(&new).unwrap().replacement_state.unwrap();
        assert_eq!((state.leaves_until, state.next, state.old_until), (None, None, Some(later)));
        assert_eq!(new.data["old.key"], first_key);
        let last = without_old_cas(new);
        assert!(last.data.keys().eq(["tls.crt", "tls.key"]));
        assert_eq!(subjects(&last), ["CN=CA 2"]);
        assert_eq!(parse_ca_secret(&last).unwrap().replacement_state.unwrap().old_until, None);
        assert_eq!(parse_ca_secret(&last).unwrap().allowed_names, ".example.com");
    }

    #[test]
    fn a_users_ca_is_read_with_its_chain_and_anchors() {
        let root = testing::root("root");
        let above = root.sign(testing::ca_params("above"));
        let between = above.sign(testing::ca_params("between"));
        let mut secret = CaSecret::empty("s", "prod.events");
        let unmarked = parse_ca_secret(&secret).unwrap_err();
        let want = "Secret prod.events does not have the label kraftlet.dev/component: signer-ca, which marks it \
                    as a CA";
        assert_eq!((unmarked.reason().name(), unmarked.to_string().as_str()), ("CaSecretNotLabeled", want));
        secret.metadata.labels.insert(COMPONENT.to_owned(), COMPONENT_CA.to_owned());
        let mut put = |key: &str, pem: String| secret.data.insert(key.to_owned(), SecretBytes::new(pem));
        let pem = |one: &testing::TestCertificate| pki::certificate_pem(&one.certificate);
        put("tls.crt", pem(&between) + &pem(&root) + &pem(&above));
        put("tls.key", between.key_pair.serialize_pem());
        put("ca.crt", pem(&root));
        let issuer = parse_ca_secret(&secret).unwrap();
        assert_eq!(issuer.intermediates, [between.certificate, above.certificate]);
        assert_eq!(issuer.anchors, std::slice::from_ref(&root.certificate));
        assert_eq!(issuer.replacement_state, None);
    }

    #[test]
    fn an_unusable_secret_is_reported() {
        let check = |change: &dyn Fn(&mut CaSecret), reason, message: &str| {
            let mut secret = new_ca_secret("s", "prod.events", &ca(1));
            change(&mut secret);
            let error = parse_ca_secret(&secret).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string().as_str()), (reason, message));
        };
        let other = new_ca_secret("s", "other", &ca(2));
        check(&|s| drop(s.data.remove("tls.key")), "CaSecretIncomplete", "Secret prod.events has no tls.key");
        check(&|s| drop(s.data.remove("tls.crt")), "CaSecretIncomplete", "Secret prod.events has no tls.crt");
        check(
            &|s| drop(s.data.insert("tls.key".to_owned(), other.data["tls.key"].clone())),
            "CaKeyMismatch",
            "Secret prod.events does not contain a usable CA",
        );
    }

    #[test]
    fn a_changed_annotation_does_not_block_the_ca() {
        let first = with_next_ca(new_ca_secret("s", "prod.events", &ca(1)), &ca(2));
        let state = replacement_state(&first);
        let mut secret = with_next_ca(with_next_ca_signing(first, &state, testing::now()), &ca(3));
        for annotation in [LEAVES_UNTIL, NEXT_TRUSTED_SINCE, OLD_UNTIL] {
            secret.metadata.annotations.insert(annotation.to_owned(), "soon".to_owned());
        }
        let state = replacement_state(&secret);
        let end = Some(ca(1).certificate().not_after());
        assert_eq!((state.leaves_until, state.old_until, state.next.unwrap().trusted_since), (end, end, None));
    }

    #[test]
    fn a_next_ca_that_cannot_sign_is_ignored() {
        let both = with_next_ca(new_ca_secret("s", "prod.events", &ca(1)), &ca(2));
        let check = |key: &str, value: &SecretBytes, want: &[&str]| {
            let mut secret = both.clone();
            secret.data.insert(key.to_owned(), value.clone());
            assert_eq!(subjects(&secret), want, "{key}");
            assert_eq!(replacement_state(&secret).next.is_some(), want.len() == 2, "{key}");
        };
        check("next.key", &both.data["next.key"], &["CN=CA 1", "CN=CA 2"]);
        check("next.key", &both.data["tls.key"], &["CN=CA 1"]);
        check("next.key", &SecretBytes::new(""), &["CN=CA 1"]);
        check("next.crt", &SecretBytes::new("x"), &["CN=CA 1"]);
    }
}
