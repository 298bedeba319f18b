//! A user's Secret, from which the signer imports the CAs of a cluster.
//!
//! | the Secret `<namespace>.<cluster>` | the input | the signer's copy |
//! |---|---|---|
//! | is a user's | that Secret | [`CaOwner::copy_name`] |
//! | is the signer's, with a [`CaSecret::input_name`] | the Secret with that name | `<namespace>.<cluster>` |
//!
//! In both cases a release without copies finds a user's CA under the name that it reads.

use crate::base::{Reason, ReportedError};
use crate::kubernetes::is_dns_name;
use crate::pki;
use crate::state::ca::issuing_ca::{IssuingCa, parse_ca_secret};
use crate::state::ca::owner::{CaOwner, has_signers_subject};
use crate::state::ca::secret::{ANCHORS, CaList, CaSecret};

/// Who has written the Secret `<namespace>.<cluster>` last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SecretWriter {
    Signer,
    User,
    /// It has the signer's annotation, and a CA with another subject than the signer's. A patch keeps annotations.
    Unclear,
}

impl SecretWriter {
    pub(crate) fn of(secret: &CaSecret) -> Self {
        if secret.is_created() {
            let chain = secret.certificates(CaList::Signing).unwrap_or_default();
            return if chain.first().is_some_and(has_signers_subject) { Self::Signer } else { Self::Unclear };
        }

        let wanted = secret.certificates(CaList::InputAnchors).unwrap_or_default();
        let is_whole = |copy: IssuingCa| {
            let is_signing_wanted = secret.has(CaList::Next) || copy.is_anchored_in(&wanted);
            is_signing_wanted && wanted.iter().all(|anchor| copy.anchors.contains(anchor))
        };
        let has_input = secret.input_name().is_some();
        if has_input && secret.is_copy() && parse_ca_secret(secret).is_ok_and(is_whole) {
            Self::Signer
        } else {
            Self::User
        }
    }
}

/// A [`CaSecret::input_name`]. The signer would take a name with a dot for that of another cluster.
pub(crate) fn parse_input_name(name: &str) -> Result<String, &'static str> {
    if is_dns_name(name) && CaOwner::from_secret_name(name).is_none() {
        return Ok(name.to_owned());
    }
    Err("expected the name of your own Secret in the CA namespace, without a dot")
}

/// The CA of a user's Secret. Whatever remains in it from a time when it was the signer's is ignored.
pub fn parse_input(owner: &CaOwner, secret: &CaSecret) -> Result<IssuingCa, ReportedError> {
    parse_input_with_choice(owner, secret, false)
}

/// The same for a cluster that may have chosen [`CaSecret::trusts_only_issuer`].
pub(crate) fn parse_input_with_choice(
    owner: &CaOwner,
    secret: &CaSecret,
    trusts_only_issuer: bool,
) -> Result<IssuingCa, ReportedError> {
    let secret = secret.to_input();
    let stated = parse_ca_secret(&secret)?;

    let name = &secret.metadata.name;
    match secret.ordered_anchors() {
        None if *name == owner.to_string() && !trusts_only_issuer => return Ok(stated),
        None | Some("issuer") => {}
        Some(other) => {
            let message =
                format!("Secret {name} has {ANCHORS}: \"{other:.32}\": set the annotation to issuer, or remove it");
            return Err(ReportedError::new(Reason::CaInputRefused, message));
        }
    }

    let anchors = vec![stated.ca.certificate().clone()];
    let above = [secret.certificates(CaList::Signing)?, stated.anchors, secret.certificates(CaList::Roots)?].concat();
    let roots = pki::with_roots(&anchors, &above).split_off(1);
    Ok(IssuingCa { anchors, roots, ..stated })
}
