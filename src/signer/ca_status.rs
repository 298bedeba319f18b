//! What the signer reports about a CA: in its metrics, and beside the published trust anchors.
//!
//! The agents report the end of their CAs too. But a stopped cluster has no agents, and a kubelet passes on no roots.

use std::time::{Duration, SystemTime};

use crate::base::reporting::HealthCondition;
use crate::base::{Reason, error_chain, system_time};
use crate::certificates::{CaLocation, first_ca_expiry};
use crate::clients::{PresentedCertificate, SerialNumber};
use crate::program::whole_time;
use crate::signer::former_ca::FormerCa;
use crate::state::{
    CaDefect, CaOwner, CaReplacementSchedule, CaSecret, CaSuccession, CaSuccessor, IssuingCa, NodeNames, PublishedCa,
    TrustFirst,
};
use crate::{pki, state};

const DAY: Duration = Duration::from_hours(24);

/// The usual wait for a user's next CA is a day and a half. After a longer one, its owner takes the old key for unused.
const MAX_SILENT_WAIT: Duration = Duration::from_hours(3 * 24);

/// The holder in the serial number of a new CA. With a stored CA that lacks it, `kubectl kraftlet client --ca-secret` may
/// have signed leaves of any lifetime.
pub const LIMITED_CA: &str = "CA with limited leaves";

/// The next date by which a person has to act. It stays equal while it lasts, so that publishing it writes nothing.
pub fn ca_deadline(
    owner: &CaOwner,
    issuer: &IssuingCa,
    schedule: &CaReplacementSchedule,
    now: SystemTime,
) -> Option<HealthCondition> {
    if let Some(message) = &issuer.input_refusal {
        let signing = issuer.ca.certificate();
        return Some(HealthCondition::new(Reason::CaInputRefused, message, signing.not_before(), signing.not_after()));
    }
    if issuer.replacement_state.and_then(|state| state.next?.trusted_since).is_some() {
        return rotation_condition(owner, issuer, schedule);
    }
    let signing = issuer.ca.certificate();
    let trusted = [issuer.anchors.as_slice(), &issuer.roots].concat();
    let mut cas = pki::issuers_above(signing, &issuer.intermediates, &trusted);
    cas.push(signing);
    let since = cas.iter().copied().map(pki::expiry_warning_at).min()?;
    Some(HealthCondition { since, ..first_ca_expiry(cas, CaLocation::Signer, now)? })
}

/// The first stage of a rotation, if it is too short for a client, or keeps a user's replaced key in use for long.
pub(crate) fn rotation_condition(
    owner: &CaOwner,
    issuer: &IssuingCa,
    schedule: &CaReplacementSchedule,
) -> Option<HealthCondition> {
    let state = issuer.replacement_state?;
    let since = state.next?.trusted_since?;
    // Only pods verify the signer, and they fetch its next CA by themselves.
    if state.is_requested || *owner == CaOwner::Signer {
        return None;
    }

    let signs_at = schedule.next_signs_at(&state, since);
    let covers_clients =
        matches!(state.successor, CaSuccessor::Imported { clients_until } if clients_until <= Some(signs_at));
    if covers_clients && signs_at <= since + MAX_SILENT_WAIT {
        return None;
    }

    let cause = match schedule.trusted_first {
        TrustFirst::Exactly(_) => "as --trust-first requires",
        TrustFirst::AtLeast(_) => "because clients may not trust the new CA yet",
    };
    let message = format!(
        "the signer has begun to replace the CA, and the old key signs until {}, {cause}; clients with a copied \
         truststore need both CAs by then; to finish sooner, run kubectl kraftlet rotate-ca: \
         docs/runbooks.md#kraftletcarotationscheduled",
        whole_time(signs_at)
    );
    Some(HealthCondition::new(Reason::CaRotationUnfinished, &message, since, signs_at))
}

pub(crate) fn succession(
    owner: &CaOwner,
    secret: &CaSecret,
    issuer: &IssuingCa,
    schedule: &CaReplacementSchedule,
    now: SystemTime,
) -> CaSuccession {
    let signs_at =
        issuer.replacement_state.and_then(|state| Some(schedule.next_signs_at(&state, state.next?.trusted_since?)));
    let will_sign = signs_at.is_some() && state::try_stored_next(owner, secret, issuer, now).is_ok();
    CaSuccession {
        signing: PublishedCa::of(issuer.ca.certificate()),
        next: secret.next_certificate().as_ref().map(PublishedCa::of),
        next_signs_at: if will_sign { signs_at } else { None },
    }
}

/// Why the user's CA that signs would not pass its trial today. Its expiry has a condition of its own.
pub(crate) fn failed_trial(
    secret: &CaSecret,
    issuer: &IssuingCa,
    names: &NodeNames,
    now: SystemTime,
) -> Option<(Reason, String)> {
    if !secret.is_copy() || issuer.ca.certificate().not_after() <= now {
        return None;
    }
    let (reason, error) = match state::try_ca(issuer, names, now).err()? {
        CaDefect::ForNodes(error) => (Reason::CaCertificateInvalid, error),
        CaDefect::ForClients(error) => (Reason::ChainNotVerified, error),
    };
    Some((reason, format!("{}; correct your Secret: docs/how-to/own-ca.md#the-trial", error_chain(&error))))
}

/// The limit for all leaves of this CA and of earlier ones. `max_lifetime` is that of new leaves; the Secret has the
/// end of those from a time with other flags. One day is added for the differences between clocks.
pub fn leaves_end_within_days(issuer: &IssuingCa, max_lifetime: Duration, now: SystemTime) -> Option<u32> {
    let state = issuer.replacement_state.filter(|state| state.successor == CaSuccessor::Created)?;
    let mark = Some(SerialNumber::of_pod(LIMITED_CA));
    if issuer.anchors.iter().any(|ca| PresentedCertificate::of(ca).serial.pod() != mark) {
        return None;
    }
    let recorded = state.leaves_until.max(state.old_until).and_then(|until| until.duration_since(now).ok());
    let longest = max_lifetime.max(recorded.unwrap_or_default());
    u32::try_from(longest.as_secs().div_ceil(DAY.as_secs()) + 1).ok()
}

/// `former` has the CA that was set aside last first.
pub(crate) fn set_aside_condition(owner: &CaOwner, former: &[FormerCa]) -> Option<HealthCondition> {
    let latest = former.first()?;
    let others = if former.len() > 1 { format!(" (the last of {})", former.len()) } else { String::new() };
    let message = format!(
        "the signer has set aside another CA with this cluster's name{others}; only if the clients trust that CA, run: \
         {}; if no cluster needs it again, delete its Secret: \
         docs/how-to/back-up-and-restore.md#cas-that-are-set-aside",
        latest.restore_command(owner)
    );
    let since = latest.set_aside_at().unwrap_or_default();
    Some(HealthCondition::without_deadline(Reason::CaSetAside, &message, system_time(since)))
}
