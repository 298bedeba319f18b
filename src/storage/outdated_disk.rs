//! Decides whether a node may start with a disk that has gone back in time, such as one from a snapshot.
//!
//! Kafka takes it for a node that was only down, although it has acknowledged records that it lacks now. So it can do
//! the harm of an empty disk, and has to pass the same rules: that for voters ([`crate::storage::empty_disk`]), and that
//! for partitions ([`crate::storage::broker_disk`]). A dynamic quorum is no help, because the directory id is the same.

use crate::kafka::NodeId;
use crate::storage::broker_disk::BrokerDiskObservation;
use crate::storage::holders::Holders;
use crate::storage::quorum_query::{LeaderResponse, QuorumQueryResponse, leader, render_responses};

/// Why the node must wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutdatedDiskRisk {
    /// What could happen, and what ends the wait without a loss.
    pub message: String,
    /// The responses that show it.
    pub evidence: String,
}

/// `recover` is the command that recovers the quorum of this cluster.
pub fn check_outdated_voter(
    own_id: NodeId,
    responses: &[QuorumQueryResponse],
    recover: &str,
) -> Result<(), OutdatedDiskRisk> {
    let risk = "its vote could erase newer records; start the other controllers";
    let Some(LeaderResponse { leader_id, info, first }) = leader(responses) else {
        return Err(OutdatedDiskRisk {
            message: format!("{risk}, and if too few have a current disk, see {recover}"),
            evidence: format!("no controller reports a leader: {}", render_responses(responses)),
        });
    };
    if info.voters.iter().all(|voter| voter.replica_id != own_id) {
        return Ok(());
    }
    let evidence = match info.high_watermark.map(|offset| Holders::count(own_id, first, info, offset)) {
        Some(holders) if holders.are_enough() => return Ok(()),
        Some(holders) => holders.others.join("; "),
        None => format!("leader {leader_id} has not committed a record yet"),
    };
    Err(OutdatedDiskRisk { message: risk.to_owned(), evidence })
}

pub fn check_outdated_broker(observation: &BrokerDiskObservation, recover: &str) -> Result<(), OutdatedDiskRisk> {
    if !observation.has_other_brokers {
        return Ok(());
    }
    let mut message = "Kafka could elect its old replicas; start the other nodes".to_owned();
    let evidence = match (&observation.quorum_leader, &observation.partitions) {
        (Ok(()), Ok(partitions)) => {
            let Some(risks) = partitions.risks("") else { return Ok(()) };
            if partitions.has_leaderless() {
                message.push_str(&format!(", and then elect their longest replicas with `{recover} --confirm`"));
            }
            risks
        }
        (Err(no_leader), _) => no_leader.to_string(),
        (Ok(()), Err(unknown)) => unknown.to_string(),
    };
    Err(OutdatedDiskRisk { message, evidence })
}
