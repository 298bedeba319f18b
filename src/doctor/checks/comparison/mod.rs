//! Compares each node with its peers, to find faults for which there is no check.
//!
//! The nodes of a cluster should be alike. If one differs from the others, it is the likely cause, whatever the
//! difference is. Each file compares one kind of value: `clocks` and `vitals` numbers, `links` a graph, and `traits`
//! everything that is equal or not.

mod clocks;
mod vitals;
mod links;
mod traits;

pub use clocks::compare_clocks;
pub use links::compare_links;
pub use traits::{NodeDetails, add_differences, lacks_cause};
pub use vitals::compare_vitals;

/// The first names, and the number of the others. A cluster may have hundreds of pods.
fn join_pods<'a>(pods: impl IntoIterator<Item = &'a str>) -> String {
    const MAX_NAMES: usize = 4;
    let mut pods: Vec<&str> = pods.into_iter().collect();
    let others = pods.split_off(pods.len().min(MAX_NAMES)).len();
    if others == 0 { pods.join(", ") } else { format!("{} and {others} more", pods.join(", ")) }
}
