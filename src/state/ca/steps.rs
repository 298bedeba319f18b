//! What each step of a rotation changes in the Secret.

use std::time::SystemTime;

use crate::pki;
use crate::pki::{CertificateAuthority, PrivateKey};
use crate::state::ca::object::{CaSecret, SecretBytes};
use crate::state::ca::secret::{
    CLIENTS_UNTIL, INPUT_ANCHORS, INPUT_ROOTS, LEAVES_UNTIL, NEXT_TRUSTED_SINCE, OLD_UNTIL, ROTATE, certificates,
    is_copy, parse_ca_secret, put_ca, put_certificates, time_annotation, with_revision_after, with_time,
};
use crate::state::ca::stages::{CaReplacementState, CaReplacementStep};

/// The Secret after a step of a rotation.
pub fn after_step<E>(
    secret: CaSecret,
    state: &CaReplacementState,
    step: CaReplacementStep,
    new_ca: impl FnOnce() -> Result<CertificateAuthority, E>,
    now: SystemTime,
) -> Result<CaSecret, E> {
    let revision = parse_ca_secret(&secret).map(|issuer| issuer.revision).unwrap_or_default();
    Ok(match step {
        CaReplacementStep::CreateNext => with_next_ca(secret, &new_ca()?),
        CaReplacementStep::Publish => with_time(secret, NEXT_TRUSTED_SINCE, now),
        CaReplacementStep::SignWithNext => {
            // Two readings of the clock must agree that a CA has expired.
            let secret = without_cas_ended_by(secret, now.min(state.signing.not_before));
            with_revision_after(with_next_ca_signing(secret, state, now), revision)
        }
        CaReplacementStep::RemoveOld => with_revision_after(without_old_cas(secret), revision),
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

/// Lets the next CA sign. The current one stays trusted until its last leaf has expired. It keeps its key, unless a
/// user has replaced it.
pub(crate) fn with_next_ca_signing(mut secret: CaSecret, state: &CaReplacementState, now: SystemTime) -> CaSecret {
    let mut old_until = state.old_until;
    if is_copy(&secret) {
        old_until = time_annotation(&secret, OLD_UNTIL, None);
    } else {
        for (from, to) in [("tls.crt", "old.crt"), ("tls.key", "old.key")] {
            let current = secret.data.remove(from).unwrap_or_default();
            let earlier = secret.data.remove(to).unwrap_or_default();
            secret.data.insert(to.to_owned(), SecretBytes::new([current.expose(), earlier.expose()].concat()));
        }
    }

    for (from, to) in [("next.crt", "tls.crt"), ("next.key", "tls.key")] {
        if let Some(value) = secret.data.remove(from) {
            secret.data.insert(to.to_owned(), value);
        }
    }
    for annotation in [NEXT_TRUSTED_SINCE, LEAVES_UNTIL, CLIENTS_UNTIL, ROTATE] {
        secret.metadata.annotations.remove(annotation);
    }
    with_time(secret, OLD_UNTIL, state.leaves_until.max(old_until).unwrap_or(now))
}

pub(crate) fn without_old_cas(mut secret: CaSecret) -> CaSecret {
    if is_copy(&secret) {
        for (from, to) in [(INPUT_ANCHORS, "ca.crt"), (INPUT_ROOTS, "client-roots.crt")] {
            let wanted = certificates(&secret, from).unwrap_or_default();
            put_certificates(&mut secret, to, &wanted);
        }
    }
    secret.data.remove("old.crt");
    secret.data.remove("old.key");
    secret.metadata.annotations.remove(OLD_UNTIL);
    secret
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::pki::testing;
    use crate::state::ca::secret::{ALLOWED_NAMES, new_ca_secret};
    use crate::state::testing::ca;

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
