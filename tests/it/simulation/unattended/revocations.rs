//! Twelve years in which a client is revoked every two weeks. No node has seen it, so only a group covers it.

use std::time::Duration;

use kraftlet::base::reporting::BoundedText;
use kraftlet::clients::PresentedCertificate;
use kraftlet::operations::access::{ClusterAccess, RevocationTarget};
use kraftlet::signer;
use kraftlet::state::PublishedCaStatus;

use super::source::SimulatedSource;
use super::{DAY, DEFAULT_SIGNER, SeededRandom, TWELVE_YEARS, YEAR, day};

#[derive(Debug, Default)]
pub(super) struct RevocationOutcome {
    pub max_entries: usize,
    /// The revoked certificates that the list did not have until their last moment.
    pub readmitted: usize,
}

/// `limit` gets the limit of the leaves that the signer publishes, and returns the one that `revoke` uses.
pub(super) fn simulate_revocations(seed: u64, limit: fn(Option<Duration>) -> Option<Duration>) -> RevocationOutcome {
    let mut random = SeededRandom::new(seed, 1);
    let mut source = SimulatedSource::new(DEFAULT_SIGNER, "prod", "events");
    let mut access = ClusterAccess::default();
    let mut outcome = RevocationOutcome::default();
    let mut clients = Vec::new();
    let mut revoked: Vec<PresentedCertificate> = Vec::new();
    let user = BoundedText::new("admin");
    for today in (0..TWELVE_YEARS).step_by(14) {
        let now = day(today);
        let ended = revoked.extract_if(.., |client| client.not_after < now);
        outcome.readmitted += ended.filter(|client| !access.stored.revokes(client, client.not_after)).count();
        source.maintain(now);
        // The signer's flag is lowered after three years, while longer certificates are still valid.
        let max_days = if today < 3 * YEAR { 2 * YEAR } else { YEAR };
        clients.push(PresentedCertificate::of(
            source.issue(&format!("client-{today}"), max_days, now).unwrap().bundle.leaf(),
        ));
        if clients.len() < 10 {
            continue;
        }
        let client = clients.swap_remove(usize::try_from(random.between(0, 10)).unwrap());
        let leaves_end_within_days = signer::leaves_end_within_days(&source.issuer, DAY * max_days, now);
        let published = PublishedCaStatus { leaves_end_within_days, ..Default::default() };
        access.set_signer_cas(&source.issuer.anchors, limit(published.leaves_end_within()));
        let target = RevocationTarget::Subject(client.subject.clone());
        let changes = access.select(&target, &user, now).unwrap();
        access.stored.merge(&changes, now).unwrap();
        if random.happens_per_mille(250) {
            let changes = access.select_undo(&target, &user, now).unwrap();
            access.stored.merge(&changes, now).unwrap();
        } else if now < client.not_after {
            revoked.push(client);
        }
        outcome.max_entries = outcome.max_entries.max(access.stored.entries().count());
    }
    outcome
}
