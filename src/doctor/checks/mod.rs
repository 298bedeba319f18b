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
pub mod agents;
pub mod formation;
pub mod pods;
pub mod installation;
