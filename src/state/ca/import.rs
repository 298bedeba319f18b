//! How the signer's copy follows a user's Secret.
//!
//! | the input has | the copy |
//! |---|---|
//! | a CA that nodes and clients trust already, and trust for the one that signs | takes both at once: nothing is locked out |
//! | any other CA | takes it as the next CA, which goes through the stages |
//! | a CA that fails its trial, or an anchor that was retired | stays as it is |
//!
//! The first row covers a renewal with the same key, a new CA below a trusted root, and an overlap that a user makes.
//! It does not cover the same key below another root, because clients have only the root, or with another key identifier.

use std::collections::BTreeSet;
use std::time::SystemTime;

use crate::base::{Reason, ReportedError};
use crate::pki;
use crate::pki::{Certificate, Fingerprint};
use crate::state::ca::issuing_ca::{IssuingCa, old_roots, parse_ca_secret};
use crate::state::ca::node_names::NodeNames;
use crate::state::ca::owner::CaOwner;
use crate::state::ca::secret::{CaList, CaSecret, CaTime, RESTORE};
use crate::state::ca::status::PublishedCaStatus;
use crate::state::ca::trial::{needs_real_names, try_ca, try_stored_next, try_successor};
use crate::state::ca::truststore::{clients_trust, final_truststore};

/// Ten years of cert-manager's default.
const MAX_RETIRED: usize = 64;

/// The copy of a CA that has no predecessor.
pub fn first_copy(namespace: &str, owner: &CaOwner, input: &IssuingCa) -> CaSecret {
    let mut copy = CaSecret::empty(namespace, &owner.copy_name()).in_current_format();
    copy.set_input_name(&owner.to_string());
    copy.set_allowed_names(&input.allowed_names);
    copy.set_signing_ca(input.ca.key(), &chain(input));
    copy.set_input_trust(&input.anchors, &input.roots);
    copy.set_trust(&input.anchors, &input.roots);
    copy
}

/// For the first copy of a CA that may have signed before.
pub(crate) fn with_unknown_leaves(copy: CaSecret, input: &IssuingCa, now: SystemTime) -> CaSecret {
    let leaves_until = input.ca.certificate().not_after().min(now + PublishedCaStatus::MIN_LEAF_LIMIT);
    copy.with_time(CaTime::LeavesUntil, leaves_until)
}

/// The signer's Secret after it has taken over the input; `None` if it has done so before.
pub fn import_ca(
    owner: &CaOwner,
    stored: &CaSecret,
    input: &IssuingCa,
    now: SystemTime,
) -> Result<Option<CaSecret>, ReportedError> {
    let present = parse_ca_secret(stored)?;
    if has_imported(stored, input)? {
        return try_stored_next(owner, stored, &present, now).map(|()| None);
    }

    let mut copy = if stored.is_copy() { stored.clone() } else { stored.clone().into_copy(&present.anchors) };
    update_retired(&mut copy, &present, input)?;
    // A CA that signs with a defect may stay. Otherwise its owner could neither revert a change nor remove an anchor.
    let names = NodeNames::recorded_in(stored).or_usual(owner);
    let stays = chain(input) == chain(&present) && input.is_anchored_in(&input.anchors);
    if !stays || try_ca(&present, &names, now).is_ok() {
        try_successor(input, &present, &names, now)?;
    }

    let signing = present.ca.certificate();
    let has_next = copy.next_certificate().is_some();
    copy.set_key_kept(input.ca.key().matches(signing) && (input.ca.certificate() != signing || has_next));

    let is_trusted = if has_next {
        signing.is_same_ca(input.ca.certificate()) && input.is_anchored_in(&present.anchors)
    } else {
        input.is_anchored_in(&copy.certificates(CaList::InputAnchors)?)
    };
    let suits_nodes = is_trusted && present.is_anchored_in(&input.anchors) && !changes_key_identifier(&present, input);

    let is_trusted_by_clients = clients_trust(stored, &present, input, now);
    let truststore = final_truststore(input, &names, now);
    let suits_clients = is_trusted_by_clients && pki::finds_anchor(signing, &present.intermediates, &truststore);

    if suits_nodes && suits_clients {
        if !stays && needs_real_names(input, &present, stored) {
            let message =
                "it has name constraints, and no node has sent its names yet: run kubectl kraftlet renew --all";
            return Err(ReportedError::new(Reason::CaInputRefused, message));
        }
        return signing_at_once(copy, &present, input, &truststore).map(Some);
    }

    // Clients with files of their own have relied on the root.
    if !present.roots.is_empty() && !is_trusted_by_clients {
        copy = copy.with_unknown_clients();
    }
    Ok(Some(signing_next(copy, &present, input, now)))
}

/// The certificates that earlier inputs have had.
pub(crate) fn retired_cas(copy: &CaSecret) -> BTreeSet<Fingerprint> {
    copy.retired().filter_map(|line| line.split_once(' ')?.1.parse().ok()).collect()
}

/// For a Secret that takes the place of `former` ones without stages: it retires the user's CAs that it drops from
/// them or from the `published` ones, and those that were retired there.
pub(crate) fn inherit_retired(secret: &mut CaSecret, former: &[&CaSecret], published: &[Certificate]) {
    let mut inherited = Vec::from_iter(published.iter().map(retired_line));
    for former in former {
        inherited.extend(users_cas(former).iter().map(retired_line));
        inherited.extend(former.retired().map(str::to_owned));
    }
    let kept = users_cas(secret);
    inherited.retain(|line| kept.iter().all(|ca| !line.starts_with(&key_digest(ca))));

    let retired = secret.retired().map(str::to_owned).chain(inherited).collect();
    put_retired(secret, retired);
}

/// The trust anchors of a copy, and the CA that signs.
fn users_cas(secret: &CaSecret) -> Vec<Certificate> {
    if !secret.is_copy() {
        return Vec::new();
    }
    let mut cas = secret.certificates(CaList::Anchors).unwrap_or_default();
    cas.extend(secret.certificates(CaList::Signing).unwrap_or_default().into_iter().next());
    cas
}

fn has_imported(stored: &CaSecret, input: &IssuingCa) -> Result<bool, ReportedError> {
    let latest = if stored.next_certificate().is_some() { CaList::Next } else { CaList::Signing };
    Ok(stored.certificates(latest)? == chain(input)
        && stored.certificates(CaList::InputAnchors)? == input.anchors
        && stored.certificates(CaList::InputRoots)? == input.roots)
}

/// Java finds the trust anchor of a leaf by its key identifier, so an anchor of the same key does not serve for another one.
fn changes_key_identifier(present: &IssuingCa, input: &IssuingCa) -> bool {
    let ca = input.ca.certificate();
    let of_same_key = Vec::from_iter(present.anchors.iter().filter(|anchor| anchor.is_same_ca(ca)));
    !of_same_key.is_empty() && of_same_key.iter().all(|anchor| anchor.key_identifier() != ca.key_identifier())
}

/// An anchor that the user has removed goes at once. Those of an earlier rotation stay until its end, unless the
/// input has renewed them below a root of its `truststore`.
fn signing_at_once(
    copy: CaSecret,
    present: &IssuingCa,
    input: &IssuingCa,
    truststore: &[Certificate],
) -> Result<CaSecret, ReportedError> {
    let replaced = copy.certificates(CaList::InputAnchors)?;
    let is_renewed = |anchor: &Certificate| {
        input.anchors.iter().any(|kept| kept.is_same_ca(anchor) && kept.key_identifier() == anchor.key_identifier())
            && pki::finds_anchor(anchor, &present.roots, truststore)
    };
    let mut old = present.anchors.clone();
    old.retain(|anchor| !replaced.contains(anchor) && !is_renewed(anchor));
    let old_roots = union(&pki::with_roots(&old, &present.roots).split_off(old.len()), &old_roots(&copy));

    let mut copy = copy.without_next_ca();
    copy.set_signing_ca(input.ca.key(), &chain(input));
    copy.set_input_trust(&input.anchors, &input.roots);
    copy.set_trust(&union(&input.anchors, &old), &union(&input.roots, &old_roots));
    Ok(copy.with_revision_after(present.revision))
}

fn signing_next(mut copy: CaSecret, present: &IssuingCa, input: &IssuingCa, now: SystemTime) -> CaSecret {
    let superseded = copy.next_certificate().filter(|next| next != present.ca.certificate());
    let is_published = input.anchors.iter().all(|anchor| present.anchors.contains(anchor))
        && input.roots.iter().all(|root| present.roots.contains(root) || present.anchors.contains(root));
    if !is_published {
        copy = copy.without_next_ca();
    }

    // All earlier CAs share one end. If rotations follow each other faster than leaves expire, it is never reached.
    let mut anchors = present.anchors.clone();
    anchors.retain(|anchor| now <= anchor.not_after() || present.is_anchored_in(std::slice::from_ref(anchor)));
    anchors.retain(|anchor| Some(anchor) != superseded.as_ref());

    copy.set_next_ca(input.ca.key(), &chain(input));
    copy.set_input_trust(&input.anchors, &input.roots);
    copy.set_trust(&union(&anchors, &input.anchors), &union(&present.roots, &input.roots));
    copy.set_revision(present.revision);
    copy
}

/// Refuses an anchor that an earlier input has dropped, and notes those that this one drops. A CA that still signs may
/// return, so that a change can be reverted in its first stage.
fn update_retired(copy: &mut CaSecret, present: &IssuingCa, input: &IssuingCa) -> Result<(), ReportedError> {
    let noted = copy.take_retired();
    let is_retired = |anchor: &&Certificate| {
        // Retired issuers may be below a root that only clients have had so far.
        let is_root = !noted.is_empty() && present.roots.iter().any(|root| root.is_same_ca(anchor));
        is_root || noted.contains(&key_digest(anchor)) && !present.is_anchored_in(std::slice::from_ref(anchor))
    };
    let returning = Vec::from_iter(input.anchors.iter().filter(is_retired));
    let confirmation = Vec::from_iter(returning.iter().map(|anchor| key_digest(anchor))).join(",");
    if copy.take_restore_order().as_ref() != Some(&confirmation) && !returning.is_empty() {
        let subjects = Vec::from_iter(returning.iter().map(|anchor| anchor.subject())).join(" and ");
        let message = format!(
            "the nodes would trust {subjects}, and with it a retired key. To accept all its certificates again, \
             including leaked ones, run `kubectl annotate secret {} -n {} --overwrite {RESTORE}={confirmation}`",
            copy.metadata.name, copy.metadata.namespace
        );
        return Err(ReportedError::new(Reason::CaInputRefused, message));
    }

    let replaced = union(&copy.certificates(CaList::InputAnchors)?, std::slice::from_ref(present.ca.certificate()));
    let mut retired = Vec::from_iter(replaced.iter().map(retired_line));
    retired.extend(noted.lines().map(str::to_owned));
    retired.retain(|line| {
        input.anchors.iter().chain([input.ca.certificate()]).all(|kept| !line.starts_with(&key_digest(kept)))
    });
    put_retired(copy, retired);
    Ok(())
}

fn put_retired(copy: &mut CaSecret, mut lines: Vec<String>) {
    let mut seen = BTreeSet::new();
    lines.retain(|line| seen.insert(line.clone()));
    lines.truncate(MAX_RETIRED);
    if !lines.is_empty() {
        copy.set_retired(&lines);
    }
}

fn retired_line(ca: &Certificate) -> String {
    format!("{} {}", key_digest(ca), ca.fingerprint())
}

fn key_digest(ca: &Certificate) -> String {
    Fingerprint::of(ca.public_key()).stored_prefix()
}

fn chain(input: &IssuingCa) -> Vec<Certificate> {
    union(std::slice::from_ref(input.ca.certificate()), &input.intermediates)
}

fn union(first: &[Certificate], second: &[Certificate]) -> Vec<Certificate> {
    first.iter().chain(second.iter().filter(|ca| !first.contains(ca))).cloned().collect()
}
