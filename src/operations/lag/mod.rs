//! Consumer lag as metrics. The agent of each broker reads the groups that its broker coordinates.

mod tally;
mod reader;
mod agent;

pub(crate) use agent::run as run_loop;
