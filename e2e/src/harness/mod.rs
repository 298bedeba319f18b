//! Definition, selection, scheduling and reports of the test cases.

pub mod journey;
pub mod case;
pub mod grouping;
pub mod options;
pub mod passed;
pub mod shared;
pub mod report;
pub mod scheduler;
pub mod runner;
