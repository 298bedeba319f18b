//! Tries a user's CA: signs a leaf with the names of the nodes, and verifies it as nodes and clients do.
//!
//! A CA that fails never begins to sign. No trial stops a CA that signs already.

use std::time::{Duration, SystemTime};

use crate::base::{Finding, HasReason, Reason, ReportedError, error_chain};
use crate::certificates::{CertificateBundle, LeafAudience, check_trust, unloadable_certificates};
use crate::pki;
use crate::pki::{Certificate, CertificateSerial, Host, LeafRequest, MAX_BACKDATED_BY, MIN_LIFETIME, SignError};
use crate::state::ca::issuing_ca::{IssuingCa, parse_ca_secret, split_allowed_names};
use crate::state::ca::node_names::NodeNames;
use crate::state::ca::owner::CaOwner;
use crate::state::ca::secret::{ANCHORS, CaSecret, UNUSED_REVISION};
use crate::state::ca::stages::{CaReplacementState, CaReplacementStep};

/// Who would refuse the leaves of a CA, and why.
#[derive(Debug)]
pub(crate) enum CaDefect {
    ForNodes(ReportedError),
    ForClients(ReportedError),
}

/// cert-manager does not backdate a certificate, and its clock may be ahead.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

impl From<CaDefect> for ReportedError {
    fn from(defect: CaDefect) -> Self {
        let (CaDefect::ForNodes(error) | CaDefect::ForClients(error)) = defect;
        error
    }
}

/// Corrects the step that is `due` by the clock. A next CA that fails its trial does not sign. A good one does not wait
/// for a CA that cannot sign the `permitted` names, or in a cluster without any leaf.
pub(crate) fn step_after_trial(
    owner: &CaOwner,
    secret: &CaSecret,
    current: &IssuingCa,
    permitted: &NodeNames,
    due: CaReplacementStep,
    now: SystemTime,
) -> CaReplacementStep {
    let Some(state) = current.replacement_state else { return due };
    if !secret.is_copy() || state.next.is_none() || due == CaReplacementStep::Publish {
        return due;
    }
    let awaits_names = stored_next(secret, &state, now).is_ok_and(|next| needs_real_names(&next, current, secret));
    if awaits_names || try_stored_next(owner, secret, current, now).is_err() {
        return CaReplacementStep::Wait;
    }

    // A later CA without recorded leaves may come from a backup that was taken before its first one.
    let is_unused = current.revision == UNUSED_REVISION;
    let cannot_sign = matches!(try_ca(current, permitted, now), Err(CaDefect::ForNodes(_)));
    if is_unused || cannot_sign { CaReplacementStep::SignWithNext } else { due }
}

/// Tries the next CA of a copy, if it has one, with the trust that remains after the rotation.
pub(crate) fn try_stored_next(
    owner: &CaOwner,
    copy: &CaSecret,
    current: &IssuingCa,
    now: SystemTime,
) -> Result<(), ReportedError> {
    let Some(state) = current.replacement_state.filter(|state| state.next.is_some() && copy.is_copy()) else {
        return Ok(());
    };
    let next = stored_next(copy, &state, now)?;
    try_successor(&next, current, &NodeNames::recorded_in(copy).or_usual(owner), now)
}

/// The next CA, as it is after the rotation.
pub(super) fn stored_next(
    copy: &CaSecret,
    state: &CaReplacementState,
    now: SystemTime,
) -> Result<IssuingCa, ReportedError> {
    parse_ca_secret(&copy.clone().with_next_ca_signing(state, now).without_old_cas())
}

/// Whether `next` has passed its name constraints only with a guessed name. No key that is in use is given up for that.
pub(super) fn needs_real_names(next: &IssuingCa, current: &IssuingCa, copy: &CaSecret) -> bool {
    current.revision != UNUSED_REVISION
        && NodeNames::recorded_in(copy).hosts().is_empty()
        && next.known_cas().iter().any(Certificate::has_name_constraints)
}

/// A cluster that runs without a root has no client that needs one, so its next CA may lack the root too.
pub(super) fn try_successor(
    next: &IssuingCa,
    current: &IssuingCa,
    names: &NodeNames,
    now: SystemTime,
) -> Result<(), ReportedError> {
    let has_root = current.anchors.iter().chain(&current.roots).any(Certificate::is_self_issued);
    match try_ca(next, names, now) {
        Err(CaDefect::ForClients(error)) if error.reason() == Reason::ChainIncomplete && !has_root => Ok(()),
        result => Ok(result?),
    }
}

pub(crate) fn try_ca(issuer: &IssuingCa, names: &NodeNames, now: SystemTime) -> Result<(), CaDefect> {
    let now = now + CLOCK_TOLERANCE;
    let subject = issuer.ca.certificate().subject();
    let leaf = leaf_for_nodes(issuer, names, now)
        .map_err(|error| CaDefect::ForNodes(error.context(format!("{subject} cannot sign for the nodes"))))?;

    check_client_names(issuer, now).map_err(CaDefect::ForClients)?;
    pki::verify_to_root(&leaf, &issuer.known_cas(), now)
        .map_err(|error| CaDefect::ForClients(error.context(format!("clients cannot verify {subject} up to its root"))))
}

/// Java takes the common name of a client for a host, and applies the name constraints of each CA below its anchor.
fn check_client_names(issuer: &IssuingCa, now: SystemTime) -> Result<(), ReportedError> {
    if !issuer.intermediates.iter().any(Certificate::has_name_constraints) {
        return Ok(());
    }

    let may_be_client = |name: &&str| !name.starts_with('.') && !name.ends_with("-node");
    for name in split_allowed_names(&issuer.allowed_names).filter(may_be_client) {
        let leaf = sign_leaf(issuer, name, &[], now)?;
        pki::check_java_rules(&leaf, &issuer.intermediates, &issuer.anchors, &[]).map_err(|error| {
            error.context(format!("without the annotation {ANCHORS}: issuer, the nodes refuse the client {name}"))
        })?;
    }
    Ok(())
}

/// A leaf that passes the nodes' check of its chain.
fn leaf_for_nodes(issuer: &IssuingCa, names: &NodeNames, now: SystemTime) -> Result<Certificate, ReportedError> {
    let IssuingCa { ca, intermediates, anchors, .. } = issuer;
    pki::check_ca_dates(ca.certificate(), now)?;
    let leaf = sign_leaf(issuer, "trial node", &names.hosts(), now)?;

    if let Err(error) = pki::verify_chain(&leaf, intermediates, anchors, now, None) {
        if issuer.is_anchored_in(anchors) {
            return Err(ReportedError::new(error.reason(), error));
        }
        let message = "ca.crt contains neither this CA nor a CA above it";
        return Err(ReportedError::new(Reason::CaSecretIncomplete, message).with_source(&error));
    }

    let bundle = CertificateBundle::new(ca.key().clone(), leaf.clone(), intermediates.clone(), anchors.clone());
    let mut findings = unloadable_certificates(&bundle);
    findings.extend(check_trust(&bundle, LeafAudience::Peers, now));
    match findings.into_iter().find(Finding::is_refusal) {
        Some(refusal) => Err(ReportedError::new(refusal.reason, refusal.message)),
        None => Ok(leaf),
    }
}

/// The leaf never leaves this process, so it needs neither a key of its own nor a random serial number.
fn sign_leaf(
    issuer: &IssuingCa,
    common_name: &str,
    hosts: &[Host],
    now: SystemTime,
) -> Result<Certificate, ReportedError> {
    let reported = |error: SignError| ReportedError::new(error.reason(), error_chain(&error));
    let public_key_info = &pki::public_key_info(issuer.ca.key()).map_err(reported)?;
    let request =
        LeafRequest { public_key_info, common_name, hosts, lifetime: MIN_LIFETIME, backdated_by: MAX_BACKDATED_BY };
    issuer.ca.sign(&request, CertificateSerial::from_random([0; 16]), now).map_err(reported)
}
