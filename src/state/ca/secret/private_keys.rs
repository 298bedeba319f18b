//! Every operation that stores, moves or drops a private key of a CA.
//!
//! | operation | drops | when |
//! |---|---|---|
//! | [`CaSecret::set_signing_ca`] | the signing key | an imported CA has passed its trial, and needs no stages |
//! | [`CaSecret::set_next_ca`], [`CaSecret::without_next_ca`] | the next key, which has never signed | it is damaged, or another CA is imported |
//! | [`CaSecret::with_next_ca_signing`] | in a copy, the signing key | stage 1 ends, and the next CA has passed its trial again |
//! | [`CaSecret::without_old_cas`], [`CaSecret::without_cas_ended_by`] | old keys | their leaves have expired, or `rotate-ca` ends stage 3 |
//! | [`CaSecret::into_copy`] | the next and the old keys | a user's CA follows one that the signer has created |
//! | [`CaSecret::retain_keys`] | a user's keys, from the signer's memory | the user has deleted them |
//! | [`CaSecret::without_keys`] | all keys of a copy | a person has ordered a new CA |
//! | [`CaSecret::with_content_of`] | all keys of a copy | it is damaged or outdated, and is rebuilt |
//! | [`CaSecret::without_ca`], [`CaSecret::with_ca_of`], [`CaSecret::with_all_of`], [`CaSecret::with_first_ca`] | all keys | there are none, or they have been stored again |
//! | [`CaSecret::take_embedded_ca`] | the key in `former.key` | it gets a Secret of its own |

use std::time::SystemTime;

use zeroize::Zeroizing;

use crate::base::{HasReason, Reason, ReportedError};
use crate::pki;
use crate::pki::{Certificate, CertificateAuthority, Fingerprint, PrivateKey};
use crate::state::ca::secret::certificates::CaList;
use crate::state::ca::secret::format::{CREATED_FOR, FORMAT};
use crate::state::ca::secret::object::{CaSecret, SecretBytes};
use crate::state::ca::secret::records::{
    ALLOWED_NAMES, CaTime, EARLIER_CLUSTER_IDS, INPUT, INPUT_REFUSED, RESTORE, REVISION, ROTATE, TENANT,
};
use crate::state::ca::stages::CaReplacementState;

const SIGNING_KEY: &str = "tls.key";
const NEXT_KEY: &str = "next.key";
const OLD_KEYS: &str = "old.key";

/// The annotations that leave and return with a CA that is set aside.
const ANNOTATIONS_OF_CA: [&str; 11] = [
    ALLOWED_NAMES,
    CREATED_FOR,
    FORMAT,
    CaTime::LeavesUntil.annotation(),
    CaTime::NextTrustedSince.annotation(),
    CaTime::OldUntil.annotation(),
    REVISION,
    ROTATE,
    TENANT,
    INPUT,
    INPUT_REFUSED,
];

/// These only read.
impl CaSecret {
    pub(crate) fn signing_ca(&self) -> Result<CertificateAuthority, ReportedError> {
        let name = &self.metadata.name;
        let missing = |key| ReportedError::new(Reason::CaSecretIncomplete, format!("Secret {name} has no {key}"));
        let key = self.parse_value(SIGNING_KEY, "private key", PrivateKey::from_pem)?;
        let key = key.ok_or_else(|| missing(SIGNING_KEY))?;
        let chain = self.certificates(CaList::Signing)?;
        let certificate = chain.into_iter().next().ok_or_else(|| missing(CaList::Signing.key()))?;

        CertificateAuthority::new(certificate, key).map_err(|error| {
            ReportedError::new(error.reason(), format!("Secret {name} does not contain a usable CA"))
                .with_source(&error)
        })
    }

    /// The certificate of the next CA. `None` if it could not sign, because its key is missing or belongs to another
    /// certificate: then another CA is created in its place.
    pub(crate) fn next_certificate(&self) -> Option<Certificate> {
        let certificate = self.certificates(CaList::Next).ok()?.into_iter().next()?;
        let key = PrivateKey::from_pem(self.data.get(NEXT_KEY)?.expose()).ok()?;
        CertificateAuthority::new(certificate.clone(), key).is_ok().then_some(certificate)
    }

    pub(crate) fn has_signing_key(&self) -> bool {
        self.data.contains_key(SIGNING_KEY)
    }

    pub(crate) fn has_next_key(&self) -> bool {
        self.data.contains_key(NEXT_KEY)
    }

    pub(crate) fn digest_of_name_and_keys(&self) -> Fingerprint {
        let mut parts = vec![self.metadata.name.as_bytes()];
        parts.extend([SIGNING_KEY, NEXT_KEY, OLD_KEYS].iter().filter_map(|key| Some(self.data.get(*key)?.expose())));
        Fingerprint::of(&Zeroizing::new(parts.concat()))
    }
}

/// Imports, and the stages of a rotation.
impl CaSecret {
    /// `chain` begins with the certificate of the key.
    pub(crate) fn set_signing_ca(&mut self, key: &PrivateKey, chain: &[Certificate]) {
        self.put_certificates(CaList::Signing, chain);
        self.put(SIGNING_KEY, std::mem::take(&mut *pki::keystore_pem(key, [])));
    }

    /// If there is a next CA already, its wait continues for this one.
    pub(crate) fn set_next_ca(&mut self, key: &PrivateKey, chain: &[Certificate]) {
        self.put_certificates(CaList::Next, chain);
        self.put(NEXT_KEY, std::mem::take(&mut *pki::keystore_pem(key, [])));
    }

    pub(crate) fn without_next_ca(mut self) -> Self {
        self.data.remove(CaList::Next.key());
        self.data.remove(NEXT_KEY);
        self.remove_annotations(&[CaTime::NextTrustedSince.annotation()]);
        self
    }

    /// Lets the next CA sign. The current one stays trusted until its last leaf has expired. It keeps its key, unless a
    /// user has replaced it.
    pub(crate) fn with_next_ca_signing(mut self, state: &CaReplacementState, now: SystemTime) -> Self {
        let mut old_until = state.old_until;
        if self.is_copy() {
            old_until = self.time(CaTime::OldUntil, None);
        } else {
            for (from, to) in [(CaList::Signing.key(), CaList::Old.key()), (SIGNING_KEY, OLD_KEYS)] {
                let current = self.data.remove(from).unwrap_or_default();
                let earlier = self.data.remove(to).unwrap_or_default();
                self.put(to, [current.expose(), earlier.expose()].concat());
            }
        }

        for (from, to) in [(CaList::Next.key(), CaList::Signing.key()), (NEXT_KEY, SIGNING_KEY)] {
            if let Some(value) = self.data.remove(from) {
                self.data.insert(to.to_owned(), value);
            }
        }

        let ended = [CaTime::NextTrustedSince, CaTime::LeavesUntil, CaTime::ClientsUntil];
        self.remove_annotations(&ended.map(CaTime::annotation));
        self.remove_annotations(&[ROTATE]);
        self.with_time(CaTime::OldUntil, state.leaves_until.max(old_until).unwrap_or(now))
    }

    pub(crate) fn without_old_cas(mut self) -> Self {
        if self.is_copy() {
            let anchors = self.certificates(CaList::InputAnchors).unwrap_or_default();
            let roots = self.certificates(CaList::InputRoots).unwrap_or_default();
            self.set_trust(&anchors, &roots);
            self.set_old_chains(&[], &[]);
        }

        self.data.remove(CaList::Old.key());
        self.data.remove(OLD_KEYS);
        self.remove_annotations(&[CaTime::OldUntil.annotation()]);
        self
    }

    /// Removes the old CAs that have expired. All old CAs share one end, which is never reached if rotations follow each
    /// other faster than leaves expire.
    pub(crate) fn without_cas_ended_by(mut self, at: SystemTime) -> Self {
        let old = self.certificates(CaList::Old).unwrap_or_default();
        let (ended, kept): (Vec<_>, Vec<_>) = old.iter().partition(|ca| ca.not_after() < at);
        if ended.is_empty() {
            return self;
        }

        self.put(CaList::Old.key(), String::from_iter(kept.into_iter().map(pki::certificate_pem)));
        if let Some(keys) = self.data.get_mut(OLD_KEYS)
            && let Ok(text) = str::from_utf8(keys.expose())
        {
            let mut blocks = Vec::from_iter(text.split_inclusive("-----END PRIVATE KEY-----\n"));
            blocks.retain(|pem| {
                !PrivateKey::from_pem(pem.as_bytes()).is_ok_and(|key| ended.iter().any(|ca| key.matches(ca)))
            });
            *keys = SecretBytes::new(blocks.concat());
        }
        self
    }

    /// Converts the Secret of a CA that the signer has created. That CA still signs, and all its `anchors` stay trusted.
    pub(crate) fn into_copy(self, anchors: &[Certificate]) -> Self {
        let mut copy = self.without_next_ca().with_unknown_clients();
        copy.data.retain(|key, _| ![CaList::Old.key(), OLD_KEYS, EARLIER_CLUSTER_IDS].contains(&key.as_str()));
        copy.remove_annotations(&[CREATED_FOR, ROTATE, TENANT]);
        copy.put_certificates(CaList::Anchors, anchors);
        copy.put_certificates(CaList::InputAnchors, anchors);
        copy
    }
}

/// Withdrawals, restores, and changes of the tenant.
impl CaSecret {
    /// Decides about the signing key and the next key by their certificates. A key without a readable one stays.
    pub(crate) fn retain_keys(&mut self, is_kept: impl Fn(&Certificate) -> bool) {
        for (list, key) in [(CaList::Signing, SIGNING_KEY), (CaList::Next, NEXT_KEY)] {
            if self.certificates(list).unwrap_or_default().first().is_some_and(|ca| !is_kept(ca)) {
                self.data.remove(key);
            }
        }
    }

    pub(crate) fn without_keys(mut self) -> Self {
        self.data.retain(|name, _| !name.ends_with(".key"));
        self
    }

    /// Replaces the data by a CA that the signer has created.
    pub(crate) fn with_first_ca(mut self, ca: &CertificateAuthority) -> Self {
        self.data.clear();
        self.annotate(CREATED_FOR, self.metadata.name.clone());
        self.set_signing_ca(ca.key(), std::slice::from_ref(ca.certificate()));
        self.in_current_format()
    }

    /// Takes over the data and kraftlet's annotations. Those of other tools would let these claim the Secret.
    pub(crate) fn with_content_of(mut self, source: &Self) -> Self {
        self.data.clone_from(&source.data);
        self.metadata.annotations.clone_from(&source.metadata.annotations);
        self.metadata.annotations.retain(|name, _| name.starts_with("kraftlet.dev/"));
        self.in_current_format()
    }

    /// Nothing of the CA remains, not even the names that it was allowed.
    pub(crate) fn without_ca(mut self) -> Self {
        self.data.clear();
        self.remove_annotations(&ANNOTATIONS_OF_CA);
        self.remove_annotations(&[RESTORE]);
        self
    }

    /// Replaces the CA by that of `source`.
    pub(crate) fn with_ca_of(self, source: &Self) -> Self {
        let mut secret = self.without_ca();
        secret.data.clone_from(&source.data);
        for name in ANNOTATIONS_OF_CA {
            secret.set_annotation(name, source.annotation(name));
        }
        secret
    }

    /// The same, and adds all other labels and annotations of `source`.
    pub(crate) fn with_all_of(self, source: &Self) -> Self {
        let mut secret = self.with_ca_of(source);
        secret.metadata.labels.extend(source.metadata.labels.clone());
        secret.metadata.annotations.extend(source.metadata.annotations.clone());
        secret
    }

    /// Takes out the CA in `former.key`, which a backup may have beside the one that signs. It has no tenant.
    pub(crate) fn take_embedded_ca(&mut self) -> Option<Self> {
        let mut embedded = Self::empty(&self.metadata.namespace, &self.metadata.name);
        embedded.put(SIGNING_KEY, self.data.remove("former.key")?.expose());
        embedded.put(CaList::Signing.key(), self.data.remove("former.crt").unwrap_or_default().expose());
        Some(embedded)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::pki::testing;
    use crate::state::ca::steps::with_next_ca;
    use crate::state::testing::ca;
    use crate::state::{new_ca_secret, parse_ca_secret};

    fn replacement_state(secret: &CaSecret) -> CaReplacementState {
        parse_ca_secret(secret).unwrap().replacement_state.unwrap()
    }

    fn subjects(secret: &CaSecret) -> Vec<String> {
        parse_ca_secret(secret).unwrap().anchors.iter().map(|one| one.subject().to_owned()).collect()
    }

    #[test]
    fn every_stage_is_stored_in_the_secret() {
        let now = testing::now();
        let later = now + Duration::from_secs(1000);
        let first = new_ca_secret("kraftlet-system", "prod.events", &ca(1));
        assert_eq!(subjects(&first), ["CN=CA 1"]);
        let both = with_next_ca(first.with_time(CaTime::LeavesUntil, later), &ca(2));
        let state = parse_ca_secret(&both).unwrap().replacement_state.unwrap();
        assert_eq!((state.leaves_until, state.next.unwrap().trusted_since), (Some(later), None));
        let both = both.with_time(CaTime::NextTrustedSince, now);
        let state = parse_ca_secret(&both).unwrap().replacement_state.unwrap();
        assert_eq!(state.next.unwrap().trusted_since, Some(now));
        assert_eq!(subjects(&both), ["CN=CA 1", "CN=CA 2"]);
        let mut both = both;
        both.metadata.annotations.insert(ALLOWED_NAMES.to_owned(), ".example.com".to_owned());
        let first_key = both.data["tls.key"].clone();
        // As the API server returns it.
        let text = serde_json::to_string(&both.with_next_ca_signing(&state, now)).unwrap();
        let new: CaSecret = serde_json::from_str(&text).unwrap();
        assert_eq!(subjects(&new), ["CN=CA 2", "CN=CA 1"]);
        let state = parse_ca_secret(&new).unwrap().replacement_state.unwrap();
        assert_eq!((state.leaves_until, state.next, state.old_until), (None, None, Some(later)));
        assert_eq!(new.data["old.key"], first_key);
        let last = new.without_old_cas();
        assert!(last.data.keys().eq(["tls.crt", "tls.key"]));
        assert_eq!(subjects(&last), ["CN=CA 2"]);
        assert_eq!(parse_ca_secret(&last).unwrap().replacement_state.unwrap().old_until, None);
        assert_eq!(parse_ca_secret(&last).unwrap().allowed_names, ".example.com");
    }

    #[test]
    fn a_changed_annotation_does_not_block_the_ca() {
        let first = with_next_ca(new_ca_secret("s", "prod.events", &ca(1)), &ca(2));
        let state = replacement_state(&first);
        let mut secret = with_next_ca(first.with_next_ca_signing(&state, testing::now()), &ca(3));
        for annotation in [CaTime::LeavesUntil, CaTime::NextTrustedSince, CaTime::OldUntil].map(CaTime::annotation) {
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
