//! What the driver needs of a cluster, whether its nodes are processes or pods.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::faults::history::Recorder;
use crate::faults::schedule::Repertoire;
use crate::faults::steps::{Fault, Topology, Work};
use crate::process::ProcessOutput;

/// A running cluster with at least three brokers. The driver calls it from several threads.
///
/// The system itself records the events that only it sees: `Stopped` when kraftlet has permitted a stop that takes
/// place, and `KafkaEnded` and `KafkaStarted` for Kafka's containers.
pub trait SystemUnderTest: Repertoire + Sync {
    fn topology(&self) -> &Topology;

    fn recorder(&self) -> &Recorder;

    /// A command that runs `HistoryClient` ([`crate::faults::client::class_file`]) with its properties and a new topic.
    /// It may print nothing else to standard output.
    fn client_command(&self) -> Result<Command>;

    /// Returns when the fault is in effect.
    fn strike(&self, fault: &Fault) -> Result<()>;

    /// Removes the cause of a fault. It does not wait for the node.
    fn mend(&self, fault: &Fault) -> Result<()>;

    /// Makes one attempt at some work, or continues the last one. After an error the driver calls it again, as a person
    /// would repeat a command. It must return within some minutes, also in a cluster that does not heal.
    ///
    /// `Work::Revocation` revokes the certificate of the last call of [`Self::issue_client_certificate`], and succeeds
    /// only if kraftlet reports that all nodes refuse it.
    fn work(&self, work: &Work) -> Result<()>;

    /// Returns the key and the chain of a new certificate in PEM. The brokers must accept it.
    fn issue_client_certificate(&self, name: &str) -> Result<String>;

    /// Whether kraftlet calls the stop of this pod safe now. It stops nothing, and is false without a response.
    fn permits_stop(&self, pod: &str) -> bool;

    /// The pods of the topology that are missing or lack the condition `Ready`.
    fn pods_not_ready(&self) -> Result<Vec<String>>;

    /// The process id of the pod's agent, if it runs.
    fn agent_pid(&self, pod: &str) -> Option<u32>;

    /// Runs `kubectl kraftlet doctor --output json`.
    fn doctor(&self) -> Result<ProcessOutput>;

    /// Copies the logs of all nodes to an existing folder.
    fn save_logs(&self, folder: &Path) -> Result<()>;
}
