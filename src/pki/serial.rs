//! The serial numbers of the certificates that kraftlet issues.
//!
//! A leaf of the signer has its pod and its time of issue in its number. So `revoke` can name all certificates of a pod or
//! a subject without a list of them, and without the ones that are issued a moment later. The start of the validity cannot
//! show that, because it is dated back. The SSL engine reads the same layout (`RevokedGroup.java`).
//!
//! | bytes | content |
//! |---|---|
//! | 1 | [`STAMP_MARK`], which is also the version of this layout |
//! | 5 | the beginning of the SHA-256 of `<namespace>/<pod>`, or of the empty text if the leaf is for no pod |
//! | 6 | the milliseconds since 1970 |
//! | 8 | random |

use std::time::{Duration, SystemTime};

use crate::pki::certificate::Fingerprint;

/// A positive serial number of 16 or 20 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertificateSerial {
    /// Zero in a number of 16 bytes.
    high: u32,
    low: u128,
}

const STAMP_MARK: &str = "6b";

const HOLDER_DIGITS: usize = 12;
const TIME_DIGITS: usize = 12;
const STAMPED_DIGITS: usize = 40;

impl CertificateSerial {
    /// Sets two bits of the random bytes, so that the number is positive and always has the same length.
    pub fn from_random(mut bytes: [u8; 16]) -> Self {
        let [first, ..] = &mut bytes;
        *first = *first & 0x7f | 0x40;
        Self { high: 0, low: u128::from_be_bytes(bytes) }
    }

    /// The number for a leaf of the signer. `holder` is `<namespace>/<pod>`, or empty.
    pub fn stamped(self, holder: &str, now: SystemTime) -> Self {
        let holder = u64::from_str_radix(&holder_digits(holder), 16).unwrap_or_default();
        let milliseconds = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() % (1 << 48);
        let random = self.low % (1 << 64);
        Self { high: (holder >> 16) as u32, low: u128::from(holder) << 112 | milliseconds << 64 | random }
    }

    /// 8 hex digits, for unique names.
    pub fn short(&self) -> String {
        self.hex().chars().skip(2).take(8).collect()
    }

    /// All hex digits, in lower case; `openssl x509 -serial` prints them in upper case.
    pub fn hex(&self) -> String {
        self.bytes().iter().map(|byte| format!("{byte:02x}")).collect()
    }

    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.high.to_be_bytes().into_iter().chain(self.low.to_be_bytes()).skip_while(|byte| *byte == 0).collect()
    }
}

/// The hex digits with which the numbers of all leaves of `holder` begin.
pub fn holder_digits(holder: &str) -> String {
    let hash = Fingerprint::of(holder.as_bytes()).to_string();
    STAMP_MARK.chars().chain(hash.chars()).take(HOLDER_DIGITS).collect()
}

/// The digits of the holder and the time in a number of the signer, given in hex.
pub fn read_stamp(hex: &str) -> Option<(&str, SystemTime)> {
    if hex.len() != STAMPED_DIGITS || !hex.starts_with(STAMP_MARK) {
        return None;
    }
    let (holder, rest) = hex.split_at_checked(HOLDER_DIGITS)?;
    let milliseconds = u64::from_str_radix(rest.get(..TIME_DIGITS)?, 16).ok()?;
    Some((holder, SystemTime::UNIX_EPOCH + Duration::from_millis(milliseconds)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Revocations that are stored depend on this layout.
    #[test]
    fn stamp_has_the_pod_and_the_time() {
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(0x01a3_185c_5007);
        let random = CertificateSerial::from_random([0xab; 16]);
        assert_eq!(random.hex(), format!("6b{}", "ab".repeat(15)));
        let hex = random.stamped("", at).hex();
        assert_eq!(hex, "6be3b0c4429801a3185c5007abababababababab");
        assert_eq!(read_stamp(&hex), Some((holder_digits("").as_str(), at)));
        assert_eq!(read_stamp(&random.hex()), None);
        assert_ne!(holder_digits("shop/web-0"), holder_digits("shop/web-1"));
    }
}
