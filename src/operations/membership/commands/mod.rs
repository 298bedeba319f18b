//! The commands `upgrade`, `rebalance`, `scale` and `drain` of `kubectl kraftlet`.

pub(super) mod upgrade;
pub(super) mod rebalance;
pub(super) mod scale;
pub(super) mod drain;
