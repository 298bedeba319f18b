//! What the signer reports about a CA: in its metrics, and beside the published trust anchors.
//!
//! The agents report the end of their CAs too. But a stopped cluster has no agents, and a kubelet passes on no roots.

use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::base::reporting::HealthCondition;
use crate::certificates::{CaLocation, first_ca_expiry};
use crate::clients::{PresentedCertificate, SerialNumber};
use crate::pki;
use crate::program::whole_time;
use crate::signer::former_ca::FormerCa;
use crate::state::{CaOwner, CaReplacementSchedule, CaSuccessor, IssuingCa};

const DAY: Duration = Duration::from_hours(24);

/// The holder in the serial number of a CA from 0.4.0 on. With an earlier CA, `kubectl kraftlet client --ca-secret` may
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
    if let Some(state) = issuer.replacement_state
        && let Some(since) = state.next.and_then(|next| next.trusted_since)
    {
        // Only pods verify the signer, and they fetch its next CA by themselves.
        if state.is_requested || *owner == CaOwner::Signer {
            return None;
        }
        let signs_at = schedule.next_signs_at(&state, since);
        if matches!(state.successor, CaSuccessor::Imported { clients_until } if clients_until <= Some(signs_at)) {
            return None;
        }
        let message = format!(
            "the signer has begun to replace the CA, and the next one signs from {}; clients with a copied truststore \
             need both CAs by then: docs/runbooks.md#kraftletcarotationscheduled",
            whole_time(signs_at)
        );
        return Some(HealthCondition::new(Reason::CaRotationUnfinished, &message, since, signs_at));
    }
    let signing = issuer.ca.certificate();
    let trusted = [issuer.anchors.as_slice(), &issuer.roots].concat();
    let mut cas = pki::issuers_above(signing, &issuer.intermediates, &trusted);
    cas.push(signing);
    let since = cas.iter().copied().map(pki::expiry_warning_at).min()?;
    Some(HealthCondition { since, ..first_ca_expiry(cas, CaLocation::Signer, now)? })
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
        "the signer has set aside another CA of this cluster's name{others}; only if the clients trust that one, run: \
         {}; if no cluster needs it again, delete its Secret: docs/how-to/back-up-and-restore.md#cas-that-are-set-aside",
        latest.restore_command(owner)
    );
    let since = latest.set_aside_at().unwrap_or_default();
    Some(HealthCondition::without_deadline(Reason::CaSetAside, &message, since.into()))
}
