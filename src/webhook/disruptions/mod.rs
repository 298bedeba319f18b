//! Refuses the eviction of a Kafka pod, and its deletion in a rolling update, while its cluster needs it.

pub(super) mod request;
pub(super) mod event_times;
pub(super) mod admitted_stops;
pub(super) mod verdict;
pub(super) mod decision;
pub(super) mod checks;
