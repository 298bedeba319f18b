//! What a run can do to a cluster: faults, work, and the steps that begin and end them.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use crate::faults::impairment::Impairment;

/// The nodes of a cluster while no work changes their number.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Topology {
    pub nodes: Vec<TopologyNode>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TopologyNode {
    /// Faults and events name a node by its pod.
    pub pod: String,
    pub id: i32,
    pub is_controller: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Starts work in the background. It is repeated until it succeeds.
    Begin(Work),
    Strike(Fault),
    Mend(Fault),
    Pause(Duration),
    /// Records what `kubectl kraftlet doctor` reports first.
    Diagnose,
    /// Mends all faults, and waits until the work has ended and the cluster is healthy.
    Heal,
}

/// Each fault lasts until it is mended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Fault {
    /// SIGKILL. The kubelet may start the container again before the fault is mended.
    Kill {
        pod: String,
        container: Container,
    },
    /// SIGSTOP.
    Freeze {
        pod: String,
        container: Container,
    },
    /// Packets between the pod and these peers are dropped.
    Partition {
        pod: String,
        peers: Vec<String>,
        direction: Direction,
    },
    /// For all nodes and clients, the name of the pod resolves to the address of another pod.
    WrongDns {
        pod: String,
        resolves_to: String,
    },
    /// The wall clock of Kafka and of the agent.
    ClockStep {
        pod: String,
        seconds: i32,
    },
    FullDisk {
        pod: String,
    },
    /// The pod ends, and returns with an empty disk.
    LostDisk {
        pod: String,
    },
    /// Kafka and the agent end at once, and their address does not respond. They return with their disk.
    LostMachine {
        pod: String,
    },
    Impaired {
        pod: String,
        by: Impairment,
    },
    WebhookDown,
    SignerDown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Container {
    Kafka,
    Agent,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Direction {
    Both,
    /// The pod cannot connect to the peers.
    Outbound,
    /// The peers cannot connect to the pod.
    Inbound,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Work {
    /// Asks for the stop of a pod until it is permitted, and replaces the pod.
    Stop(String),
    Renewal,
    CaRotation,
    /// Revokes a new client certificate, which the client keeps trying.
    Revocation,
    /// Adds a node and removes it again.
    Scaling,
    RollingRestart,
    /// Drains the machine of a pod, and uncordons it.
    Drain(String),
    /// Destroys the disks of a majority of dedicated controllers, and recovers the quorum.
    Recovery,
}

impl Topology {
    pub fn id_of(&self, pod: &str) -> Option<i32> {
        self.nodes.iter().find(|node| node.pod == pod).map(|node| node.id)
    }

    pub fn pod_of(&self, id: i32) -> Option<&str> {
        self.nodes.iter().find(|node| node.id == id).map(|node| node.pod.as_str())
    }

    /// All pods but this one.
    pub fn peers_of(&self, pod: &str) -> Vec<String> {
        self.nodes.iter().map(|node| node.pod.clone()).filter(|peer| peer != pod).collect()
    }
}

impl Fault {
    /// The faulty pod, or `webhook` or `signer`.
    pub fn part(&self) -> &str {
        match self {
            Self::Kill { pod, .. }
            | Self::Freeze { pod, .. }
            | Self::Partition { pod, .. }
            | Self::WrongDns { pod, .. }
            | Self::ClockStep { pod, .. }
            | Self::Impaired { pod, .. }
            | Self::FullDisk { pod }
            | Self::LostDisk { pod }
            | Self::LostMachine { pod } => pod,
            Self::WebhookDown => "webhook",
            Self::SignerDown => "signer",
        }
    }

    pub fn impairment_of(&self, name: &str) -> Option<Impairment> {
        match self {
            Self::Impaired { pod, by } if pod == name => Some(*by),
            _ => None,
        }
    }

    pub fn loses_records(&self) -> bool {
        matches!(
            self,
            Self::LostDisk { .. }
                | Self::Impaired { by: Impairment::PowerLoss { .. } | Impairment::OldSnapshot { .. }, .. }
        )
    }

    /// The pairs of client and server between which no connection works.
    pub fn broken_links(&self) -> Vec<(&str, &str)> {
        let Self::Partition { pod, peers, direction } = self else { return Vec::new() };
        let mut links = Vec::new();
        for peer in peers {
            if *direction != Direction::Inbound {
                links.push((pod.as_str(), peer.as_str()));
            }
            if *direction != Direction::Outbound {
                links.push((peer.as_str(), pod.as_str()));
            }
        }
        links
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill { pod, container } => write!(f, "{container:?} of {pod} is killed"),
            Self::Freeze { pod, container } => write!(f, "{container:?} of {pod} is frozen"),
            Self::Partition { pod, peers, direction } => {
                let peers = peers.join(", ");
                match direction {
                    Direction::Both => write!(f, "{pod} is cut off from {peers}"),
                    Direction::Outbound => write!(f, "{pod} cannot connect to {peers}"),
                    Direction::Inbound => write!(f, "{peers} cannot connect to {pod}"),
                }
            }
            Self::WrongDns { pod, resolves_to } => write!(f, "the name of {pod} resolves to {resolves_to}"),
            Self::ClockStep { pod, seconds } => write!(f, "the clock of {pod} is off by {seconds:+} s"),
            Self::FullDisk { pod } => write!(f, "the disk of {pod} is full"),
            Self::LostDisk { pod } => write!(f, "the disk of {pod} is lost"),
            Self::LostMachine { pod } => write!(f, "the machine of {pod} is off"),
            Self::Impaired { pod, by } => write!(f, "{pod} {by}"),
            Self::WebhookDown | Self::SignerDown => write!(f, "the {} is down", self.part()),
        }
    }
}
