//! Limits the callers that wait for a response at the read port, which every pod can reach.

use std::net::IpAddr;
use std::sync::Mutex;

use crate::base::lock;

/// The source address of each waiting caller.
#[derive(Debug, Default)]
pub(crate) struct WaitingCallers(Mutex<Vec<IpAddr>>);

/// The place of one caller, which is free again on drop.
#[derive(Debug)]
pub(crate) struct WaitingCaller<'a> {
    callers: &'a WaitingCallers,
    source: IpAddr,
}

/// A quarter of the port's connections. The rest stays free for probes, metrics and peers.
pub(crate) const MAX_WAITING: usize = 16;

/// So that no single pod can take the place of the webhook.
pub const MAX_WAITING_PER_SOURCE: usize = 2;

impl WaitingCallers {
    /// `None` if a limit is reached.
    pub(crate) fn admit(&self, source: IpAddr) -> Option<WaitingCaller<'_>> {
        let mut sources = lock(&self.0);
        let of_source = sources.iter().filter(|other| **other == source).count();
        if sources.len() >= MAX_WAITING || of_source >= MAX_WAITING_PER_SOURCE {
            return None;
        }
        sources.push(source);
        Some(WaitingCaller { callers: self, source })
    }
}

impl Drop for WaitingCaller<'_> {
    fn drop(&mut self) {
        let mut sources = lock(&self.callers.0);
        if let Some(index) = sources.iter().position(|source| *source == self.source) {
            sources.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_are_limited_for_each_source_and_in_all() {
        let callers = WaitingCallers::default();
        let admit = |host: u8| callers.admit(IpAddr::from([10, 0, 0, host]));
        let of_one_source: Vec<_> = (0..100).filter_map(|_| admit(1)).collect();
        assert_eq!(of_one_source.len(), MAX_WAITING_PER_SOURCE);
        let of_others: Vec<_> = (2..100).filter_map(admit).collect();
        assert_eq!(of_others.len(), MAX_WAITING - MAX_WAITING_PER_SOURCE);
        assert!(admit(200).is_none());
        drop(of_one_source);
        assert!(admit(1).is_some());
    }
}
