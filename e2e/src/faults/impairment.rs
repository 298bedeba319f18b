//! The faults that have a strength.

use std::fmt;

use fastrand::Rng;
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Impairment {
    SlowFsync {
        millis: u64,
    },
    SlowDns {
        millis: u64,
    },
    /// Producers use all the CPU that the brokers have. It strikes all of them at once.
    Saturated,
    /// Kafka runs for this share of each second.
    ThrottledCpu {
        percent: u64,
    },
    /// Kafka stands still for this time, runs for as long, and so on.
    Pauses {
        seconds: u64,
    },
    FullHeap {
        gc_percent: u64,
    },
    /// The threads with this text in the first 15 characters of their names hang in their next write.
    BlockedThreads {
        name: &'static str,
    },
    /// Larger packets between the pod and its peers are dropped.
    SmallMtu {
        bytes: u64,
    },
    PacketLoss {
        percent: u64,
    },
    /// Between the pod and its peers, only established connections work.
    NoNewConnections,
    /// Packets to the listener for clients are dropped, except those of the pod itself.
    DeadClientAddress,
    /// Connections from the peers are reset.
    RejectedPort {
        port: u16,
    },
    /// The machine is off, and has lost the records of this time. Kafka syncs only its metadata log.
    PowerLoss {
        seconds: u64,
    },
    /// The pod ends, and returns with its disk as it was this long ago.
    OldSnapshot {
        seconds: u64,
    },
}

/// The listeners between the nodes, and the read port of the agent.
const PORTS: [u16; 3] = [9091, 9093, 9640];

impl Impairment {
    pub fn draw(random: &mut Rng) -> Self {
        match random.u8(..9) {
            0 => Self::SlowFsync { millis: 500 * random.u64(1..=12) },
            1 => Self::ThrottledCpu { percent: random.u64(2..=30) },
            2 => Self::Pauses { seconds: random.u64(2..=8) },
            3 => Self::FullHeap { gc_percent: random.u64(25..=90) },
            4 => Self::SmallMtu { bytes: 100 * random.u64(6..=14) },
            5 => Self::PacketLoss { percent: random.u64(5..=60) },
            6 => Self::RejectedPort { port: PORTS[random.usize(..PORTS.len())] },
            7 => Self::PowerLoss { seconds: random.u64(1..=10) },
            _ => Self::OldSnapshot { seconds: random.u64(2..=30) },
        }
    }
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SlowFsync { millis } => write!(f, "needs {millis} ms for an fsync"),
            Self::SlowDns { millis } => write!(f, "needs {millis} ms for a lookup"),
            Self::Saturated => write!(f, "is saturated by producers"),
            Self::ThrottledCpu { percent } => write!(f, "runs for {percent} % of the time"),
            Self::Pauses { seconds } => write!(f, "keeps pausing for {seconds} s"),
            Self::FullHeap { gc_percent } => write!(f, "collects garbage for {gc_percent} % of the time"),
            Self::BlockedThreads { name } => write!(f, "hangs in the threads {name}"),
            Self::SmallMtu { bytes } => write!(f, "loses packets of more than {bytes} bytes"),
            Self::PacketLoss { percent } => write!(f, "loses {percent} % of its packets"),
            Self::NoNewConnections => write!(f, "loses new connections"),
            Self::DeadClientAddress => write!(f, "is unreachable at its address for clients"),
            Self::RejectedPort { port } => write!(f, "rejects connections to port {port}"),
            Self::PowerLoss { seconds } => write!(f, "loses its power, and the records of {seconds} s"),
            Self::OldSnapshot { seconds } => write!(f, "returns with a disk that is {seconds} s old"),
        }
    }
}
