//! The checks of `kraftlet doctor`. Each module evaluates a part of the observation and returns findings.

pub mod finding;
pub mod fault_stage;
pub mod report;
pub mod next_command;
pub mod properties;
pub mod stores;
pub mod unfinished;
pub mod engine;
pub mod disk;
pub mod clock;
pub mod listeners;
pub mod quorum;
pub mod expired_ca;
pub mod recovery;
pub mod agents;
pub mod changed_node;
pub mod formation;
pub mod kafka_log;
pub mod containers;
pub mod pods;
pub mod installation;
