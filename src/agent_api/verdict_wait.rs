//! Holds a request for the verdict on a stop until the peers were queried.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::base::{SteadyTime, steady_now};

/// A request for one round of queries of all peers. The reply comes when the snapshot has the result.
#[derive(Debug)]
pub struct PeerCheckRequest {
    pub requested_at: SteadyTime,
    /// Until when the caller waits for further rounds.
    pub deadline: Instant,
    pub reply: oneshot::Sender<RoundOutcome>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoundOutcome {
    Decided,
    /// The stop is refused, but only for lack of responses that may still arrive.
    Undecided,
}

/// A round serves all requests within this time after its start. Any pod can request a verdict, so this also limits what
/// requests cost the other nodes.
pub const MAX_ROUND_AGE: Duration = Duration::from_millis(500);

/// A round takes a second if a peer has failed, and may have to wait for half of another.
const FIRST_ROUND_TIMEOUT: Duration = Duration::from_millis(1800);

/// Requests rounds until one decides, or `wait` is over. Returns whether the snapshot has the result of one of them.
pub(super) async fn check_peers(peer_loop: &mpsc::Sender<PeerCheckRequest>, wait: Duration) -> bool {
    let began = Instant::now();
    let deadline = began + wait;
    let first = timeout_at(deadline.max(began + FIRST_ROUND_TIMEOUT), request_round(peer_loop, deadline)).await;
    let Ok(Some(mut outcome)) = first else { return false };

    let mut asked_at = began;
    while outcome == RoundOutcome::Undecided && Instant::now().max(asked_at + MAX_ROUND_AGE) < deadline {
        sleep_until(asked_at + MAX_ROUND_AGE).await;
        asked_at = Instant::now();
        let Ok(Some(next)) = timeout_at(deadline, request_round(peer_loop, deadline)).await else { break };
        outcome = next;
    }
    true
}

async fn request_round(peer_loop: &mpsc::Sender<PeerCheckRequest>, deadline: Instant) -> Option<RoundOutcome> {
    let (reply, replied) = oneshot::channel();
    peer_loop.send(PeerCheckRequest { requested_at: steady_now(), deadline, reply }).await.ok()?;
    replied.await.ok()
}
