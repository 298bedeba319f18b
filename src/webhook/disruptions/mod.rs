//! Refuses the eviction of a Kafka pod, and its deletion in a rolling update, while its cluster needs it.

pub mod request;
pub mod objects;
pub mod admitted_stops;
pub mod decision;
pub mod io;
