//! The checks of `kraftlet doctor`. Each module evaluates a part of the observation and returns findings.

pub(super) mod properties;
pub(super) mod stores;
pub(super) mod engine;
pub(super) mod kafka_log;
pub(super) mod logged_errors;
pub(super) mod denials;
pub(super) mod disk;
pub(super) mod clock;
pub(super) mod listeners;
pub(super) mod quorum;
pub(super) mod ca_rotation;
pub(super) mod log_recovery;
pub(super) mod restart_advice;
pub(super) mod agents;
pub(super) mod changed_node;
pub(super) mod formation;
pub(super) mod containers;
pub(super) mod events;
pub(super) mod pods;
pub(super) mod leftovers;
pub(super) mod stateful_sets;
pub(super) mod machines;
pub(super) mod settings;
pub(super) mod comparison;
pub(super) mod single_failure;
pub(super) mod installation;
