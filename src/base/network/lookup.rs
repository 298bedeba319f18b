//! Looks up names. If DNS is slower than a caller can wait, its last answer stands in.
//!
//! Kafka waits for slow answers and caches them, so it works with a DNS that would fail each query of the agent.
//!
//! This file does I/O.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::base::lock::lock;

#[derive(Default)]
struct KnownName {
    /// Held until the resolver returns, so that repeated queries for one name do not crowd out the others.
    turn: Arc<tokio::sync::Mutex<()>>,
    last_answer: Mutex<Option<(Vec<SocketAddr>, Instant)>>,
}

/// A lookup blocks one of the few threads that also fetch certificates, until the resolver returns, even if its
/// caller has timed out. Each runtime has its own blocking threads and runs on a single thread.
const MAX_LOOKUPS: usize = 2;

/// The JVM keeps an answer as long (`networkaddress.cache.ttl`).
const MAX_ANSWER_AGE: Duration = Duration::from_secs(30);

/// Most queries have a second, for the handshake and the response too.
const PATIENCE: Duration = Duration::from_millis(250);

thread_local! {
    static LOOKUPS: Arc<Semaphore> = Arc::new(Semaphore::new(MAX_LOOKUPS));
    static NAMES: RefCell<BTreeMap<String, Arc<KnownName>>> = RefCell::default();
}

pub(super) async fn look_up(host: String, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }

    let name = KnownName::of(&host);
    let mut addresses = name.answer(async move { Ok(tokio::net::lookup_host((host, 0)).await?.collect()) }).await?;
    addresses.iter_mut().for_each(|address| address.set_port(port));
    Ok(addresses)
}

impl KnownName {
    fn of(host: &str) -> Arc<Self> {
        NAMES.with_borrow_mut(|names| {
            if !names.contains_key(host) {
                names.retain(|_, name| Arc::strong_count(name) > 1 || name.recent_answer().is_some());
            }
            Arc::clone(names.entry(host.to_owned()).or_default())
        })
    }

    async fn answer(
        self: Arc<Self>,
        resolver: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let mut fresh = pin!(Arc::clone(&self).ask(resolver));
        loop {
            if let Ok(result) = timeout(PATIENCE, &mut fresh).await {
                return result;
            }
            if let Some(addresses) = self.recent_answer() {
                return Ok(addresses);
            }
        }
    }

    /// The result is kept also if the caller has given up. An error ends the last answer.
    async fn ask(
        self: Arc<Self>,
        resolver: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let lookups = LOOKUPS.with(Arc::clone);
        let task = tokio::spawn(async move {
            let _permit = lookups.acquire().await.map_err(io::Error::other)?;
            let result = resolver.await;
            *lock(&self.last_answer) = result.as_ref().ok().map(|addresses| (addresses.clone(), Instant::now()));
            drop(turn);
            result
        });
        task.await.map_err(io::Error::other)?
    }

    fn recent_answer(&self) -> Option<Vec<SocketAddr>> {
        let (addresses, answered_at) = lock(&self.last_answer).clone()?;
        (answered_at.elapsed() < MAX_ANSWER_AGE).then_some(addresses)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep_until;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn late_answer_stands_in_until_it_is_old_or_withdrawn() {
        let name = Arc::new(KnownName::default());
        let begun = Instant::now();
        let at = move |second| begun + Duration::from_secs(second);

        // The second of the query and of its answer, the last byte of that answer, and what the caller gets.
        for (asked, answered, answer, want) in [
            (0, 5, Some(1), None),
            (6, 11, Some(2), Some(1)),
            (12, 12, Some(3), Some(3)),
            (13, 18, None, Some(3)),
            (19, 24, Some(4), None),
            (55, 60, Some(5), None),
        ] {
            let addresses = |byte| vec![SocketAddr::from(([127, 0, 0, byte], 0))];
            let resolver = async move {
                sleep_until(at(answered)).await;
                answer.map(addresses).ok_or_else(|| io::Error::other("no such name"))
            };

            sleep_until(at(asked)).await;
            let found = timeout(Duration::from_secs(1), Arc::clone(&name).answer(resolver)).await;
            assert_eq!(found.ok().and_then(Result::ok), want.map(addresses), "at {asked} s");
        }
    }
}
