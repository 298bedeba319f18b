//! Prevents and repairs the loss of SCRAM logins by KAFKA-20774, which Kafka has from 3.7 to 4.4.
//!
//! A starting node applies the log after its snapshot as one batch, in the order of a `HashMap`. If a deletion leaves a
//! mechanism without users at that point, the node drops all users of that mechanism (`ScramDelta.apply`), and its next
//! snapshot keeps the loss. A controller that starts from that snapshot exits when one of those users is deleted
//! (`ScramControlManager.replay`).
//!
//! Kafka sets a login only from its password, so no agent can copy one. The agent of a damaged node marks the login's
//! record as stale instead, and the writer then sets the password again.

use crate::base::NamedEnum;
use crate::kafka::{ScramLogin, ScramLogins, ScramMechanism};
use crate::operations::declarations::user_record::{
    KEY_PREFIX, OWN_ITERATIONS, PREFIX, STALE_ITERATIONS, recorded_login,
};

/// A user without a password that is never deleted. Its hash falls into the first bucket of each `HashMap` with up to
/// 65,536 buckets, so Kafka applies it before all users that were created after it.
pub const PERMANENT_USER: &str = "kraftlet:v1:keep:adeqw";

/// One that was made by hand counts as missing, because it has a password.
pub(super) fn missing_permanent_logins(logins: &ScramLogins) -> ScramLogins {
    let permanent = ScramMechanism::ALL.iter().map(|mechanism| (PERMANENT_USER.to_owned(), *mechanism));
    permanent.filter(|login| logins.get(login) != Some(&OWN_ITERATIONS)).map(|login| (login, OWN_ITERATIONS)).collect()
}

/// The bookkeeping to write again for a node that has `lost` some of the `expected` logins.
pub fn plan_repair(expected: &ScramLogins, lost: &ScramLogins) -> ScramLogins {
    let needs_writer = |entry: &ScramLogin| match recorded_login(entry) {
        Some(login) => lost.get(&login) == Some(&OWN_ITERATIONS),
        // A key cannot be written again with its old value.
        None => entry.0.starts_with(KEY_PREFIX) && lost.contains_key(entry),
    };

    let mut repair = ScramLogins::new();
    for (entry, iterations) in expected {
        if needs_writer(entry) {
            repair.insert(entry.clone(), STALE_ITERATIONS);
        } else if entry.0.starts_with(PREFIX) && lost.contains_key(entry) {
            repair.insert(entry.clone(), *iterations);
        }
    }
    repair
}

/// Makes each login stale whose record is stale, unless it was set by hand. The writer's own node may lack the login.
pub fn with_stale_logins(mut logins: ScramLogins) -> ScramLogins {
    let stale = logins.iter().filter(|(_, iterations)| **iterations == STALE_ITERATIONS);
    for login in Vec::from_iter(stale.filter_map(|(record, _)| recorded_login(record))) {
        if logins.get(&login).is_none_or(|iterations| *iterations == OWN_ITERATIONS) {
            logins.insert(login, STALE_ITERATIONS);
        }
    }
    logins
}
