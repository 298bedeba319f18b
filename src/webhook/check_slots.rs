//! Limits how many reviews wait for agents at a time. A tenant decides how slowly its pods respond.

use std::sync::Mutex;

use crate::base::lock;

#[derive(Debug)]
pub(crate) struct CheckSlots {
    per_namespace: usize,
    /// The namespace of each check in progress.
    running: Mutex<Vec<String>>,
}

/// Ends a check, also if the API server has closed the connection of its review.
pub(crate) struct RunningCheck<'a>(&'a CheckSlots, &'a str);

/// Each takes one of the webhook's connections.
const MAX_CHECKS: usize = 16;

/// The other slots are kept for namespaces that have no check in progress.
const MAX_FURTHER_CHECKS: usize = MAX_CHECKS / 2;

impl CheckSlots {
    pub(crate) fn new(per_namespace: usize) -> Self {
        Self { per_namespace, running: Mutex::default() }
    }

    /// `None` if too many checks are in progress.
    pub(crate) fn start<'a>(&'a self, namespace: &'a str) -> Option<RunningCheck<'a>> {
        let mut running = lock(&self.running);
        let in_namespace = running.iter().filter(|other| *other == namespace).count();
        let limit = if in_namespace == 0 { MAX_CHECKS } else { MAX_FURTHER_CHECKS };
        if running.len() >= limit || in_namespace >= self.per_namespace {
            return None;
        }
        running.push(namespace.to_owned());
        Some(RunningCheck(self, namespace))
    }
}

impl Drop for RunningCheck<'_> {
    fn drop(&mut self) {
        let mut running = lock(&self.0.running);
        if let Some(index) = running.iter().position(|namespace| namespace == self.1) {
            running.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_leaves_slots_for_the_others() {
        let slots = CheckSlots::new(2);
        let first = slots.start("prod");
        let second = slots.start("prod");
        assert!(first.is_some() && second.is_some());
        assert!(slots.start("prod").is_none() && slots.start("dev").is_some());
        drop(first);
        assert!(slots.start("prod").is_some());
    }

    #[test]
    fn few_namespaces_cannot_take_all_slots() {
        let slots = CheckSlots::new(4);
        let running: Vec<_> =
            ["a", "b", "c", "d"].repeat(4).into_iter().map(|namespace| slots.start(namespace)).collect();
        assert_eq!(running.iter().flatten().count(), MAX_FURTHER_CHECKS);
        assert!(slots.start("prod").is_some());
    }

    #[test]
    fn all_namespaces_share_a_limit() {
        let slots = CheckSlots::new(1);
        let namespaces: Vec<String> = (0..100).map(|number| number.to_string()).collect();
        let running: Vec<_> = namespaces.iter().filter_map(|namespace| slots.start(namespace)).collect();
        assert_eq!(running.len(), MAX_CHECKS);
    }
}
