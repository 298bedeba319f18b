//! Former flags of `kubectl kraftlet`. The help does not list `--pod`: pods are positional arguments.

use clap::Args;

/// For `renew` and `restart`, beside the arguments that select pods.
#[derive(Debug, Args)]
pub struct PodsFlag {
    #[arg(id = "pod_flag", long = "pod", value_name = "POD", hide = true, conflicts_with_all = ["names", "selector"])]
    pub pods: Vec<String>,
}

/// For `explain`. The conflict lets it replace the required argument.
#[derive(Debug, Args)]
pub struct PodFlag {
    #[arg(id = "pod_flag", long = "pod", value_name = "POD", hide = true, conflicts_with = "pod")]
    pub pod: Option<String>,
}

/// For `restart`.
#[derive(Debug, Args)]
pub struct ElectionFlags {
    /// Has no effect: a restart elects no leaders
    #[arg(long = "no-elections")]
    _no_elections: bool,
    /// Has no effect: a restart gives no orders to the agents
    #[arg(long = "orders-port", value_name = "PORT", default_value = "9641")]
    _orders_port: u16,
}
