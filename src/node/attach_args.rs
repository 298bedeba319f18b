//! The arguments of a sidecar that is attached to a Kafka which kraftlet did not configure.
//!
//! This file does I/O.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Args;

use crate::agent_api::AgentListenAddresses;
use crate::cluster::DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS;
use crate::kafka::{KafkaVersion, LoginMechanism};

#[derive(Debug, Args)]
pub struct AttachArgs {
    /// Attach to a Kafka that kraftlet did not configure: the path of its server.properties
    #[arg(long, env = "KRAFTLET_ATTACH", value_name = "FILE")]
    pub attach: Option<PathBuf>,
    /// The release of the attached Kafka. Some methods of reloading certificates depend on it
    #[arg(long, env = "KRAFTLET_KAFKA_VERSION", requires = "attach")]
    pub kafka_version: Option<KafkaVersion>,
    /// A folder where the agent records which certificates Kafka was started with, for use after the agent restarts
    #[arg(long, env = "KRAFTLET_STATE", value_name = "FOLDER", requires = "attach")]
    pub state: Option<PathBuf>,
    /// The files and folders that stay as they were at the start of the pod, separated by colons. A store in one of
    /// them is renewed only by a new pod
    #[arg(long, env = "KRAFTLET_FIXED_MOUNTS", value_name = "PATHS", value_delimiter = ':', requires = "attach")]
    pub fixed_mounts: Vec<PathBuf>,
    /// The address to listen on. Default: all addresses of the pod
    #[arg(long, env = "KRAFTLET_BIND", requires = "attach")]
    pub bind: Option<IpAddr>,
    /// The port for status and metrics
    #[arg(long, env = "KRAFTLET_PORT", default_value_t = 9640, requires = "attach")]
    pub port: u16,
    /// The loopback port for commands to the agent
    #[arg(long, env = "KRAFTLET_ORDERS_PORT", default_value_t = 9641, requires = "attach")]
    pub orders_port: u16,
    /// The terminationGracePeriodSeconds of the pod. The preStop call waits for less than this time
    #[arg(long, env = "KRAFTLET_TERMINATION_GRACE_PERIOD_SECONDS", value_name = "SECONDS", requires = "attach",
        default_value_t = DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS)]
    pub termination_grace_period_seconds: u32,
    /// The SASL mechanism for listeners with SASL: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512
    #[arg(long, env = "KRAFTLET_SASL_MECHANISM", requires_all = ["attach", "sasl_password_file"])]
    pub sasl_mechanism: Option<LoginMechanism>,
    /// The SASL user name. Without it, the agent has no SASL credentials
    #[arg(long, env = "KRAFTLET_SASL_USERNAME", requires = "sasl_mechanism")]
    pub sasl_username: Option<String>,
    /// The file with the SASL password
    #[arg(long, env = "KRAFTLET_SASL_PASSWORD_FILE", value_name = "FILE", requires = "sasl_mechanism")]
    pub sasl_password_file: Option<PathBuf>,
}

impl AttachArgs {
    pub fn listen_addresses(&self) -> AgentListenAddresses {
        let orders = self.bind.filter(IpAddr::is_loopback).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let orders = SocketAddr::new(orders, self.orders_port);
        AgentListenAddresses { read_ip: self.bind, read_port: self.port, orders }
    }
}

/// The pod's name, or the host name outside Kubernetes.
pub fn pod_name() -> String {
    let from_environment = std::env::var("POD_NAME").ok().filter(|name| !name.is_empty());
    from_environment.or_else(|| nix::unistd::gethostname().ok()?.into_string().ok()).unwrap_or_default()
}
