//! Jitter that is derived from names, and so is the same after each restart.
//!
//! Nodes have to renew at different times, and each has to keep its time after a restart. SHA-256 is used and not
//! the hasher of the standard library: that one may change with a Rust release, and a fleet that is half upgraded
//! would then follow two schedules.

use aws_lc_rs::digest;

/// 64 pseudo-random bits, derived only from names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeJitter(u64);

impl NodeJitter {
    /// Derives the bits from these strings. Their order and boundaries matter.
    pub fn from_names(names: &[&str]) -> Self {
        let mut context = digest::Context::new(&digest::SHA256);
        for name in names {
            context.update(&(name.len() as u64).to_be_bytes());
            context.update(name.as_bytes());
        }
        Self(context.finish().as_ref().iter().take(8).fold(0, |bits, byte| bits << 8 | u64::from(*byte)))
    }

    /// Another value for each `salt`, such as a number of failures or a period, by the mixing step of SplitMix64.
    pub fn with_salt(self, salt: u64) -> Self {
        let mut bits = self.0 ^ salt.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        Self(bits ^ bits >> 31)
    }

    /// A uniformly distributed number from 0 to `limit` - 1; 0 if `limit` is 0.
    pub fn below(self, limit: u64) -> u64 {
        u64::try_from((u128::from(self.0) * u128::from(limit)) >> 64).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_of_a_name_never_changes() {
        // sha256 over 00…05 kafka 00…07 kafka-0.
        assert_eq!(NodeJitter::from_names(&["kafka", "kafka-0"]), NodeJitter(0xf666_ac8b_de69_f5a4));
        assert_ne!(NodeJitter::from_names(&["ab", "c"]), NodeJitter::from_names(&["a", "bc"]));
    }

    #[test]
    fn numbers_below_a_limit_are_uniform() {
        let mut counts = [0; 8];
        for number in 0..8000 {
            let bucket = NodeJitter::from_names(&["kafka-0"]).with_salt(number).below(8);
            counts[usize::try_from(bucket).unwrap()] += 1;
        }
        assert!(counts.iter().all(|count| (900..1100).contains(count)), "{counts:?}");
        assert_eq!(NodeJitter::from_names(&[]).below(0), 0);
    }
}
