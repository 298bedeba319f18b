//! Simulates years of renewals, CA rotations, changes of voters, recoveries and replacements, without a clock or a network.
//!
//! Seeds are fixed and printed; `KRAFTLET_SEED=<number>` adds one. `KRAFTLET_SIMULATION=full` runs all seeds and every
//! fleet at its full size. That needs an optimised build: `e2e/test.sh --only simulations`.

mod fleet;
mod ca_rotation;
mod recovery;
mod replacement;
mod membership;
mod live_properties;
mod retention;
mod declarations;
mod unattended;

/// SplitMix64: the same numbers for the same seed, on any machine.
#[derive(Debug, Clone)]
pub(crate) struct SeededRandom(u64);

impl SeededRandom {
    pub(crate) fn new(seed: u64, stream: u64) -> Self {
        let mut dice = Self(seed ^ stream.wrapping_mul(0xd6e8_feb8_6659_fd93));
        dice.next();
        dice
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ bits >> 31
    }

    /// From `low` to `high` - 1.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.next() % (high - low)
    }

    /// True `share` times in a thousand.
    pub(crate) fn happens_per_mille(&mut self, share: u64) -> bool {
        self.next() % 1000 < share
    }
}

/// The seeds to run. Each is printed, so that a failure can be repeated.
pub(crate) fn seeds() -> Vec<u64> {
    let own = std::env::var("KRAFTLET_SEED").ok().map(|seed| seed.parse().expect("KRAFTLET_SEED is a number"));
    let fixed: &[u64] = if is_full_size() { &[4_400, 1, 20_025] } else { &[4_400] };
    let seeds: Vec<u64> = fixed.iter().copied().chain(own).collect();
    println!("seeds {seeds:?}");
    seeds
}

/// Whether `KRAFTLET_SIMULATION` is `full`.
pub(crate) fn is_full_size() -> bool {
    std::env::var("KRAFTLET_SIMULATION").is_ok_and(|size| size == "full")
}
