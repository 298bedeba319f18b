//! A CA as stored in its Secret.
//!
//! | key | content |
//! |---|---|
//! | `tls.crt`, `tls.key` | the CA that signs; if this is a user's intermediate CA, followed by the CAs above it |
//! | `ca.crt` | the trust anchors, if they are not `tls.crt`; only with a user's own CA |
//! | `client-roots.crt` | the CAs above the trust anchors, which only clients get; only with a user's own CA |
//! | `next.crt`, `next.key` | the CA that will replace it |
//! | `old.crt`, `old.key` | earlier CAs, until their last leaf has expired |
//! | `input.crt`, `input-roots.crt` | in a copy of a user's CA: `ca.crt` and `client-roots.crt` after the rotation |
//! | `retired-cas` | in such a copy: digests of the keys that are no longer trusted, the latest first |
//! | `earlier-cluster-ids` | the clusters for which the CA has signed before that of [`TENANT`], the latest first |
//! | `former.crt`, `former.key` | a CA that 0.3.0 has set aside; the signer moves it to a Secret of its own |
//!
//! The Secret of a CA that the signer has created has the annotation [`CA_ANNOTATION`]. A user's Secret is never written:
//! the stages of its CAs are in a copy, which has `input.crt`. Earlier releases read a copy as a user's Secret.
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
use crate::state::ca::stages::{CaReplacementState, CaSuccessor, NextCa, extended_leaves_until};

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
    /// See [`REVISION`].
    pub revision: u64,
    /// The value of [`INPUT_REFUSED`].
    pub input_refusal: Option<String>,
    /// `None` for a user's Secret, which has no stages.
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

/// A number that grows when a CA starts to sign or is removed, so that an old backup has a lower one. It is at least the
/// `not_before` of the oldest trust anchor in seconds, which also orders the Secrets of releases that did not count.
pub(crate) const REVISION: &str = "kraftlet.dev/ca-revision";

/// The revision of a user's CAs until the cluster's first leaf. It is lower than any that a node knows, because a tool
/// may have issued these CAs while the cluster is being restored.
pub(crate) const UNUSED_REVISION: u64 = 0;

/// Why the signer has not imported the present content of the user's Secret.
pub(crate) const INPUT_REFUSED: &str = "kraftlet.dev/input-refused";

/// See [`CaSuccessor::Imported`].
pub(crate) const CLIENTS_UNTIL: &str = "kraftlet.dev/clients-until";

/// Set by `rotate-ca` on a copy: until this time it signs although the user's Secret is deleted.
pub(crate) const COMPLETING_UNTIL: &str = "kraftlet.dev/completing-until";

pub(crate) const INPUT_ANCHORS: &str = "input.crt";
pub(crate) const INPUT_ROOTS: &str = "input-roots.crt";

/// Who gets a leaf.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeafHolder {
    Node,
    /// A pod with the sidecar.
    Application,
    ClientWithFiles,
}

pub fn parse_ca_secret(secret: &CaSecret) -> Result<IssuingCa, ReportedError> {
    let ca = signing_ca(secret)?;
    let certificate = ca.certificate();
    let annotations = &secret.metadata.annotations;
    let is_created = annotations.contains_key(CA_ANNOTATION);

    let mut anchors = vec![certificate.clone()];
    let mut roots = Vec::new();
    let mut intermediates = Vec::new();
    if is_created {
        check_not_copied(secret)?;
        anchors.extend(next_certificate(secret));
        anchors.extend(certificates(secret, "old.crt")?);
    } else {
        let chain = certificates(secret, "tls.crt")?;
        let stated = certificates(secret, "ca.crt")?;
        if !stated.is_empty() {
            anchors = stated;
        }
        let above = Vec::from_iter(chain.iter().skip(1).cloned().chain(certificates(secret, "client-roots.crt")?));
        roots = pki::with_roots(&anchors, &above).split_off(anchors.len());
        // Peers have the root as a trust anchor, so it is not sent in the chain. It may be anywhere in the file.
        if !certificate.is_self_issued() {
            intermediates.extend(chain.into_iter().filter(|ca| !ca.is_self_issued()));
        }
    }

    let has_stages = is_created || is_copy(secret);
    Ok(IssuingCa {
        replacement_state: has_stages.then(|| replacement_state(secret, certificate)).transpose()?,
        revision: revision(secret, &anchors),
        allowed_names: annotations.get(ALLOWED_NAMES).cloned().unwrap_or_default(),
        tenant: annotations.get(TENANT).cloned().unwrap_or_default(),
        input_refusal: annotations.get(INPUT_REFUSED).cloned(),
        ca,
        intermediates,
        anchors,
        roots,
    })
}

fn signing_ca(secret: &CaSecret) -> Result<CertificateAuthority, ReportedError> {
    check_format(secret)?;
    let SecretMetadata { name, labels, .. } = &secret.metadata;
    // The name of a Secret is not enough.
    if labels.get(COMPONENT).is_none_or(|value| value != COMPONENT_CA) {
        let message =
            format!("Secret {name} does not have the label {COMPONENT}: {COMPONENT_CA}, which marks it as a CA");
        return Err(ReportedError::new(Reason::CaSecretNotLabeled, message));
    }
    let missing = |key| ReportedError::new(Reason::CaSecretIncomplete, format!("Secret {name} has no {key}"));
    let key = parse_value(secret, "tls.key", "private key", PrivateKey::from_pem)?.ok_or_else(|| missing("tls.key"))?;
    let certificate = certificates(secret, "tls.crt")?.into_iter().next().ok_or_else(|| missing("tls.crt"))?;
    CertificateAuthority::new(certificate, key).map_err(|error| {
        ReportedError::new(error.reason(), format!("Secret {name} does not contain a usable CA")).with_source(&error)
    })
}

/// With a copied CA, a certificate for one cluster would be accepted by another.
fn check_not_copied(secret: &CaSecret) -> Result<(), ReportedError> {
    let name = &secret.metadata.name;
    if let Some(original) = secret.metadata.annotations.get(CA_ANNOTATION)
        && original != name
        && original != CREATED_IN_FORMAT_1
    {
        let message = format!(
            "Secret {name} is a copy of {original}, which the signer created for another cluster; to use it as your \
             own CA, remove the annotation {CA_ANNOTATION}"
        );
        return Err(ReportedError::new(Reason::CaSecretCopied, message));
    }
    Ok(())
}

fn replacement_state(secret: &CaSecret, signing: &Certificate) -> Result<CaReplacementState, ReportedError> {
    let end = Some(signing.not_after());
    let trusted_since = time_annotation(secret, NEXT_TRUSTED_SINCE, None);
    let old_until = time_annotation(secret, OLD_UNTIL, None);
    let successor = if is_copy(secret) {
        CaSuccessor::Imported { clients_until: time_annotation(secret, CLIENTS_UNTIL, end) }
    } else {
        CaSuccessor::Created
    };

    Ok(CaReplacementState {
        signing: signing.validity(),
        leaves_until: time_annotation(secret, LEAVES_UNTIL, end),
        next: next_certificate(secret).map(|next| NextCa { validity: next.validity(), trusted_since }),
        // If the annotation is missing, they stay until they expire.
        old_until: old_anchors(secret)?.iter().map(Certificate::not_after).max().map(|end| old_until.unwrap_or(end)),
        is_requested: !is_copy(secret) && secret.metadata.annotations.contains_key(ROTATE),
        successor,
    })
}

fn revision(secret: &CaSecret, anchors: &[Certificate]) -> u64 {
    let counted = secret.metadata.annotations.get(REVISION).and_then(|text| text.parse().ok());
    if is_copy(secret) && counted <= Some(UNUSED_REVISION) && !secret.metadata.annotations.contains_key(LEAVES_UNTIL) {
        return UNUSED_REVISION;
    }
    let oldest = anchors.iter().map(Certificate::not_before).min();
    counted.max(oldest.map(revision_at)).unwrap_or_default()
}

pub(crate) fn revision_at(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Marks the Secret as later than all with this revision. An unused copy stays unused.
pub(crate) fn with_revision_after(mut secret: CaSecret, earlier: u64) -> CaSecret {
    if earlier == UNUSED_REVISION && is_copy(&secret) {
        return secret;
    }
    secret.metadata.annotations.insert(REVISION.to_owned(), earlier.saturating_add(1).to_string());
    secret
}

/// Whether it has the stages of a user's CAs.
pub(crate) fn is_copy(secret: &CaSecret) -> bool {
    secret.data.contains_key(INPUT_ANCHORS) && !secret.metadata.annotations.contains_key(CA_ANNOTATION)
}

/// The trust anchors that the last step of a rotation removes. A copy removes none before its next CA signs.
pub(crate) fn old_anchors(secret: &CaSecret) -> Result<Vec<Certificate>, ReportedError> {
    if !is_copy(secret) {
        return certificates(secret, "old.crt");
    }
    if secret.data.contains_key("next.crt") {
        return Ok(Vec::new());
    }

    let wanted = certificates(secret, INPUT_ANCHORS)?;
    let mut old = certificates(secret, "ca.crt")?;
    old.retain(|anchor| !wanted.contains(anchor));
    Ok(old)
}

pub(crate) fn split_allowed_names(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ' ', '\n', '\t']).filter(|entry| !entry.is_empty())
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

pub(crate) fn put_certificates(secret: &mut CaSecret, key: &str, certificates: &[Certificate]) {
    if certificates.is_empty() {
        secret.data.remove(key);
    } else {
        let pem = String::from_iter(certificates.iter().map(pki::certificate_pem));
        secret.data.insert(key.to_owned(), SecretBytes::new(pem));
    }
}

pub(crate) fn put_ca(secret: &mut CaSecret, name: &str, ca: &CertificateAuthority) {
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
pub(crate) fn time_annotation(secret: &CaSecret, annotation: &str, fallback: Option<SystemTime>) -> Option<SystemTime> {
    let text = secret.metadata.annotations.get(annotation)?;
    text.parse::<Timestamp>().map(SystemTime::from).ok().or(fallback)
}

/// The certificate of the next CA. `None` if it could not sign, because its key is missing or belongs to another
/// certificate: then another CA is created in its place.
pub(crate) fn next_certificate(secret: &CaSecret) -> Option<Certificate> {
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
    pub fn origin(&self) -> CaOrigin {
        match self.replacement_state.map(|state| state.successor) {
            Some(CaSuccessor::Created) => CaOrigin::OfOneCluster,
            Some(CaSuccessor::Imported { .. }) | None => CaOrigin::Brought,
        }
    }

    pub(crate) fn is_anchored_in(&self, anchors: &[Certificate]) -> bool {
        pki::is_anchored(self.ca.certificate(), &self.intermediates, anchors)
    }

    /// The annotations to write before a leaf with this lifetime is issued. A lifetime of zero stands for no leaf.
    pub fn unrecorded_ends(
        &self,
        holder: LeafHolder,
        life: Duration,
        now: SystemTime,
    ) -> Vec<(&'static str, SystemTime)> {
        if life.is_zero() {
            return Vec::new();
        }
        let Some(state) = self.replacement_state else { return Vec::new() };
        let end = now.checked_add(life).unwrap_or(now).min(state.signing.not_after);
        let mut recorded = vec![(LEAVES_UNTIL, state.leaves_until)];

        let needs_next_ca = match holder {
            LeafHolder::Node => false,
            LeafHolder::Application => true,
            LeafHolder::ClientWithFiles => self.roots.is_empty(),
        };
        if let CaSuccessor::Imported { clients_until } = state.successor
            && state.next.is_none()
            && needs_next_ca
        {
            recorded.push((CLIENTS_UNTIL, clients_until));
        }

        let extended = |leaves_until| extended_leaves_until(&CaReplacementState { leaves_until, ..state }, end, now);
        recorded.into_iter().filter_map(|(annotation, until)| Some((annotation, extended(until)?))).collect()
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
    use crate::pki::testing;
    use crate::state::testing::ca;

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
}
