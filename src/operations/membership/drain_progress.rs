//! How much of a drain is left, and how long that takes at its rate so far.

use std::time::{Duration, Instant};

use crate::base::reporting::pluralize;

#[derive(Debug, Default)]
pub(super) struct DrainProgress {
    /// When the drain began, and the most bytes that were left since.
    start: Option<(Instant, u64)>,
}

impl DrainProgress {
    /// Describes what is left now: `7 replicas with 120 MiB left to move, for about 3 min`.
    pub(super) fn describe(&mut self, replicas: u64, bytes: Option<u64>, now: Instant) -> String {
        let replicas = pluralize(replicas as usize, "replica");
        let Some(bytes) = bytes else { return format!("{replicas} left to move") };
        let time = self.time_left(bytes, now).map(|time| format!(", about {} min remaining", time.as_secs() / 60 + 1));
        format!("{replicas} with {} MiB left to move{}", bytes.div_ceil(1 << 20), time.unwrap_or_default())
    }

    /// `None` until the first move has ended: a replica counts with all its bytes until then.
    fn time_left(&mut self, bytes: u64, now: Instant) -> Option<Duration> {
        let (since, before) = *self.start.get_or_insert((now, bytes));
        self.start = Some((since, before.max(bytes)));
        let moved = before.checked_sub(bytes).filter(|moved| *moved > 0)?;
        Duration::try_from_secs_f64(now.duration_since(since).as_secs_f64() * bytes as f64 / moved as f64).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_left_follows_from_the_rate() {
        let (mut progress, start) = (DrainProgress::default(), Instant::now());
        for (minute, mib, want) in [
            (0, None, "7 replicas left to move"),
            (0, Some(900), "7 replicas with 900 MiB left to move"),
            (1, Some(1000), "7 replicas with 1000 MiB left to move"),
            (2, Some(800), "7 replicas with 800 MiB left to move, about 9 min remaining"),
            (9, Some(1), "7 replicas with 1 MiB left to move, about 1 min remaining"),
        ] {
            let now = start + Duration::from_secs(60 * minute);
            assert_eq!(progress.describe(7, mib.map(|mib: u64| mib << 20), now), want);
        }
    }
}
