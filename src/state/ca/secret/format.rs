//! Whose Secret it is, and its format.
//!
//! The Secret of a CA that the signer has created has the annotation [`CREATED_FOR`]. A user's Secret is never written:
//! the stages of its CAs are in a copy, which has [`CaList::InputAnchors`]. Earlier releases read a copy as a user's Secret.
//!
//! | format | [`CREATED_FOR`] | label of a user's CA |
//! |---|---|---|
//! | 1 | `own` | none |
//! | 2 | the Secret's name | [`COMPONENT`] |
//!
//! The annotation [`FORMAT`] has the number. A Secret without it has one of these two formats.

use crate::base::{Reason, ReportedError};
use crate::state::ca::secret::certificates::CaList;
use crate::state::ca::secret::object::CaSecret;

pub const COMPONENT: &str = "kraftlet.dev/component";
pub const COMPONENT_CA: &str = "signer-ca";

pub(super) const CREATED_FOR: &str = "kraftlet.dev/ca";

/// No CA has a Secret with this name.
const CREATED_IN_FORMAT_1: &str = "own";

pub(super) const FORMAT: &str = "kraftlet.dev/ca-format";
const CURRENT_FORMAT: &str = "2";
const KNOWN_FORMATS: [&str; 2] = ["1", CURRENT_FORMAT];

impl CaSecret {
    /// Whether it is marked as the Secret of a CA that the signer has created.
    pub(crate) fn is_created(&self) -> bool {
        self.annotation(CREATED_FOR).is_some()
    }

    /// Whether it has the stages of a user's CAs.
    pub(crate) fn is_copy(&self) -> bool {
        self.has(CaList::InputAnchors) && !self.is_created()
    }

    /// For reading it as a user's Secret: without empty values, and without the marks of a time when it was the signer's.
    pub(crate) fn to_input(&self) -> Self {
        let mut input = self.clone();
        input.remove_annotations(&[CREATED_FOR]);
        input.data.retain(|key, value| key != CaList::InputAnchors.key() && !value.expose().is_empty());
        input
    }

    pub(crate) fn rename(&mut self, name: String) {
        if self.is_created() {
            self.annotate(CREATED_FOR, &name);
        }
        self.metadata.name = name;
    }

    /// With a copied CA, a certificate for one cluster would be accepted by another.
    pub(crate) fn check_not_copied(&self) -> Result<(), ReportedError> {
        let name = &self.metadata.name;
        if let Some(original) = self.annotation(CREATED_FOR)
            && original != name
            && original != CREATED_IN_FORMAT_1
        {
            let message = format!(
                "Secret {name} is a copy of {original}, which the signer created for another cluster; to use it as your \
                 own CA, remove the annotation {CREATED_FOR}"
            );
            return Err(ReportedError::new(Reason::CaSecretCopied, message));
        }
        Ok(())
    }

    /// Refuses a format of a newer release: its keys and annotations may have another meaning.
    pub(crate) fn check_format(&self) -> Result<(), ReportedError> {
        let Some(format) = self.annotation(FORMAT).filter(|format| !KNOWN_FORMATS.contains(format)) else {
            return Ok(());
        };
        let message = format!(
            "Secret {} has the format \"{format:.16}\" ({FORMAT}), expected at most {CURRENT_FORMAT}: use the kraftlet \
             release that wrote it",
            self.metadata.name
        );
        Err(ReportedError::new(Reason::CaSecretFormatUnsupported, message))
    }

    /// Whether the signer has created the Secret, and has not recorded the current format in it.
    pub(crate) fn has_outdated_format(&self) -> bool {
        self.is_created() && self.annotation(FORMAT) != Some(CURRENT_FORMAT)
    }

    /// Converts a Secret that [`Self::check_format`] has accepted.
    pub(crate) fn in_current_format(mut self) -> Self {
        if self.annotation(CREATED_FOR) == Some(CREATED_IN_FORMAT_1) {
            self.annotate(CREATED_FOR, self.metadata.name.clone());
        }
        self.annotate(FORMAT, CURRENT_FORMAT);
        self.metadata.labels.insert(COMPONENT.to_owned(), COMPONENT_CA.to_owned());
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki;
    use crate::pki::testing;
    use crate::state::testing::ca;
    use crate::state::{CaOrigin, SecretBytes, new_ca_secret, parse_ca_secret};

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
        assert!(!secret.has_outdated_format());
        secret.metadata.annotations = [(CREATED_FOR.to_owned(), "own".to_owned())].into();
        assert_eq!(parse_ca_secret(&secret).unwrap().origin(), CaOrigin::OfOneCluster);
        assert!(secret.has_outdated_format());
        assert_eq!(secret.in_current_format().metadata.annotations, current);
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
