//! Decides whether a controller with an empty metadata log may start, or whether committed records could be lost.
//!
//! In Raft a voter must never lose records that it has acknowledged. With `kraft.version` 0 a voter is identified by
//! its node id only, so it still votes after its disk was emptied. Together with another voter that lags behind, it
//! can elect a leader without committed records, and these are lost (the first motivation of KIP-853). With
//! `kraft.version` 1 a voter is identified by its node id and directory id. A node with a new directory id is an
//! observer and does no harm, but one that lost its log and kept its `meta.properties` still votes.
//!
//! The rule: let `n` be the number of voters. *Holders* are the voters whose log is known to reach the high
//! watermark: the leader, and every other voter that has fetched from there or beyond. The log of this node
//! counts as empty, whatever offset the leader has for it. A candidate needs `n/2 + 1` votes, and no holder votes for
//! a log that is shorter than its own. So if fewer than `n/2 + 1` voters are not holders, no candidate without all
//! committed records can win, and this node may start with an empty log. With three voters, both others must be
//! holders. Records that are committed later do not matter: the leader only counts a node that has fetched them.
//!
//! If two disks are lost at the same time, neither node counts the other as a holder: see [`Holders`].
//!
//! A new cluster has no leader yet, so each voter must start without one. But if enough other controllers are running
//! to elect a leader without this node, they either do so in a moment, or belong to an existing cluster between two
//! leaders. Then this node waits as well. This does not prevent a cluster from forming, as the others do not need it.
//!
//! Two exceptions: an initial controller of a dynamic quorum that starts after the others have elected a leader gets its
//! vote by this rule. And the second of two static voters starts beside the first, which cannot lead alone.
//!
//! Users can override the rule for one pod (`storage.formatEmptyDiskOf`). The node then starts as in a new cluster,
//! unless it can join a dynamic quorum that has a leader. A single controller can only start like this.
//!
//! The rule also applies if the log was deleted, but other files of the metadata partition still exist
//! (`quorum-state`, a later snapshot). Kafka would start with an empty log, or with one that ends at the snapshot,
//! and vote. `LogDirContents::lost_metadata_log` detects this. It ignores the files of a killed Kafka.
//!
//! No rule on a single node can detect these cases:
//! * The cluster is not marked as formed, and no other node or agent has run with a leader since its start. It is then
//!   taken for a new one, and the nodes with records refuse to start beside this one (`src/init/formed_mark.rs`).
//! * A volume was restored from an old snapshot. That takes a record elsewhere ([`crate::storage::outdated_disk`]).
//! * A log segment was truncated to zero bytes and not deleted. This looks like the first start of a killed Kafka.
//! * `quorum-state` was deleted beside an intact log. The voter may vote twice in one epoch; `plan` adds a note.
//! * Two dynamic quorums were formed with different voters. Before the first start, `plan` compares the voters in the
//!   first snapshot with the settings.

use crate::base::Reason;
use crate::kafka::{DirectoryId, NodeId, QuorumInfo, ReplicaState};
use crate::storage::desired::{ClusterFormation, DesiredStorage, InitialVoters};
use crate::storage::holders::Holders;
use crate::storage::quorum_query::{
    LeaderResponse, QuorumQueryError, QuorumQueryResponse, has_leader, leader, render_responses,
};
use crate::storage::refusal::StorageRefusal;

/// The evidence on this node that the cluster has formed, so that it has records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FormationEvidence {
    NoEvidence,
    /// With the evidence as a sentence.
    Formed(String),
    /// The cluster has formed, and the settings accept the loss of records for this node.
    LossAccepted,
}

/// How a node starts with an empty metadata log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EmptyDiskStart {
    /// As configured, without a check: the cluster is new, or the settings accept a loss.
    AsConfigured,
    /// As configured, because this voter can do no harm. With the evidence as a sentence.
    Verified(String),
    /// Without voters and with a new directory id: the quorum has voters, and this node joins as an observer.
    AsObserver,
}

/// Evaluates the responses of the other controllers. None are needed if the empty disk is known to do no harm.
///
/// `directory_id` is given if the directory is formatted and only the log is missing.
pub fn evaluate_controller_disk(
    desired: &DesiredStorage,
    evidence: &FormationEvidence,
    directory_id: Option<DirectoryId>,
    responses: &[QuorumQueryResponse],
) -> Result<EmptyDiskStart, StorageRefusal> {
    let leader = leader(responses);
    // A directory id that does not exist yet cannot be a voter.
    let can_observe = desired.initial_voters.is_some() && directory_id.is_none();
    let evidence = match evidence {
        // An accepted loss comes first: the only controller of a dynamic quorum must not become an observer. But if a
        // leader responds, a node with a new directory joins as an observer, and nothing is lost.
        FormationEvidence::LossAccepted if can_observe && leader.is_some() => return Ok(EmptyDiskStart::AsObserver),
        FormationEvidence::LossAccepted => return Ok(EmptyDiskStart::AsConfigured),
        FormationEvidence::NoEvidence if !has_leader(responses) => return evaluate_new_cluster(responses),
        FormationEvidence::NoEvidence => "the cluster has a leader",
        FormationEvidence::Formed(evidence) => evidence.as_str(),
    };
    if !desired.has_other_controllers {
        let message = format!("{evidence}, and there is no other controller that could hold its records");
        return Err(StorageRefusal::new(Reason::EmptyDiskOtherControllersMissing, message));
    }
    // The cluster may be forming now. Only its leader can tell whether this node still has its initial vote.
    let needs_leader = leader.is_none() && desired.formation.is_shown_by_peer();
    if can_observe && !needs_leader {
        let vote = leader.and_then(|leader| Some((leader, unused_vote(desired, leader.info)?)));
        return vote.map_or(Ok(EmptyDiskStart::AsObserver), |(leader, directory_id)| {
            evaluate_formed_cluster(desired, Some(directory_id), leader)
        });
    }
    let Some(leader) = leader else {
        // Two voters elect a leader only together, and the running one does not vote for a log shorter than its own.
        if desired.initial_voters.is_none()
            && matches!(responses, [QuorumQueryResponse { result: Err(QuorumQueryError::NotLeader(_)), .. }])
        {
            let evidence = "the only other voter is running, and no leader can be elected without its vote";
            return Ok(EmptyDiskStart::Verified(evidence.to_owned()));
        }
        let message = format!(
            "{evidence}, but no leader has confirmed that the other voters hold all its records ({})",
            render_responses(responses)
        );
        return Err(StorageRefusal::retryable(Reason::EmptyDiskLeaderMissing, message));
    };
    evaluate_formed_cluster(desired, directory_id, leader)
}

/// There is neither evidence that the cluster has formed, nor a leader.
fn evaluate_new_cluster(responses: &[QuorumQueryResponse]) -> Result<EmptyDiskStart, StorageRefusal> {
    let may_be_running =
        |response: &&QuorumQueryResponse| !matches!(response.result, Err(QuorumQueryError::NotRunning(_)));
    let available = responses.iter().filter(may_be_running).count();
    let majority = responses.len().saturating_add(1) / 2 + 1;
    if available < majority {
        return Ok(EmptyDiskStart::AsConfigured);
    }
    let message = format!(
        "{available} other controllers may be running, and {majority} can elect a leader without this node; waiting \
         for that leader to confirm whether they hold records ({})",
        render_responses(responses)
    );
    Err(StorageRefusal::retryable(Reason::EmptyDiskLeaderPending, message))
}

/// The directory id with which the settings list this node as an initial voter, if the leader has this voter and never
/// had a fetch from it. The others can elect a leader before the disk of this node is formatted for the first time.
///
/// `None` if the cluster is marked as formed: then the disk was lost, and its vote must not be used again.
fn unused_vote(desired: &DesiredStorage, info: &QuorumInfo) -> Option<DirectoryId> {
    let Some(InitialVoters::Voters(voters)) = &desired.initial_voters else { return None };
    let own = voters.iter().find(|voter| voter.node_id == desired.node_id)?;
    let is_unused = info.voters.iter().any(|voter| {
        (voter.replica_id, voter.directory_id, voter.log_end_offset) == (own.node_id, Some(own.directory_id), None)
    });
    let directory_id = DirectoryId::try_from(own.directory_id).ok()?;
    (is_unused && desired.formation != ClusterFormation::Formed).then_some(directory_id)
}

fn evaluate_formed_cluster(
    desired: &DesiredStorage,
    directory_id: Option<DirectoryId>,
    response: LeaderResponse<'_>,
) -> Result<EmptyDiskStart, StorageRefusal> {
    let LeaderResponse { leader_id: leader, info, first } = response;
    let own_id = desired.node_id;
    let own_directory_id = directory_id.map(|id| id.uuid());
    // `kraft.version` 0.
    let is_static = desired.initial_voters.is_none();
    let is_own =
        |voter: &ReplicaState| voter.replica_id == own_id && (is_static || voter.directory_id == own_directory_id);
    if !info.voters.iter().any(is_own) {
        // Without a vote, this directory can do no harm. In a static quorum this node would still vote, but the rule
        // does not count it, because the leader does not.
        if !is_static {
            return Ok(EmptyDiskStart::Verified(format!("leader {leader} does not list this directory as a voter")));
        }
        let voters: Vec<String> = info.voters.iter().map(|voter| voter.replica_id.to_string()).collect();
        let voters = voters.join(", ");
        let message = format!(
            "leader {leader} reports the voters {voters}, which do not include this node, although its settings list \
             it as a voter"
        );
        return Err(StorageRefusal::new(Reason::EmptyDiskControllerNotVoter, message));
    }
    let epoch = info.leader_epoch;
    let Some(high_watermark) = info.high_watermark else {
        let message = format!(
            "leader {leader} in epoch {epoch} has not reported yet up to which offset records are committed; waiting \
             for a high watermark"
        );
        return Err(StorageRefusal::retryable(Reason::EmptyDiskHighWatermarkUnknown, message));
    };
    let holders = Holders::count(own_id, first, info, high_watermark);
    let position = format!("high watermark {high_watermark} of leader {leader} in epoch {epoch}");
    if holders.are_enough() {
        let ids: Vec<String> = holders.node_ids.iter().map(NodeId::to_string).collect();
        let ids = ids.join(", ");
        let evidence =
            format!("since the first query, the voters {ids} have been seen to hold all records up to {position}");
        return Ok(EmptyDiskStart::Verified(evidence));
    }
    let message = format!(
        "{} of the {} other voters hold all records up to {position}, but {} must hold them, so that every majority \
         has these records ({})",
        holders.node_ids.len(),
        info.voters.len().saturating_sub(1),
        holders.needed,
        holders.others.join("; ")
    );
    Err(StorageRefusal::retryable(Reason::EmptyDiskVotersBehind, message))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::base::HasReason;
    use crate::cluster::{ProcessRoles, QuorumKind};
    use crate::kafka::InitialVoter;
    use crate::storage::quorum_query::tests::{directory, failure, node, quorum};

    fn formed() -> FormationEvidence {
        FormationEvidence::Formed("the cluster is marked as formed".to_owned())
    }

    /// Node 1.
    fn desired(quorum: QuorumKind, has_other_controllers: bool) -> DesiredStorage {
        DesiredStorage {
            node_id: node(1),
            cluster_id: "WoNHcZcVRoKp7mPTt0CfJQ".parse().unwrap(),
            roles: ProcessRoles::Controller,
            kafka_version: "4.4.0".parse().unwrap(),
            image_release: None,
            bootstrap_records: Vec::new(),
            log_dirs: Vec::new(),
            metadata_log_dir: PathBuf::from("/data"),
            initial_voters: match quorum {
                QuorumKind::Static => None,
                QuorumKind::Dynamic => Some(InitialVoters::Unknown),
            },
            has_other_controllers,
            formation: ClusterFormation::Formed,
        }
    }

    fn decide(
        quorum: QuorumKind,
        evidence: FormationEvidence,
        directory_id: Option<DirectoryId>,
        responses: &[QuorumQueryResponse],
    ) -> &'static str {
        match evaluate_controller_disk(&desired(quorum, true), &evidence, directory_id, responses) {
            Ok(EmptyDiskStart::AsConfigured | EmptyDiskStart::Verified(_)) => "go",
            Ok(EmptyDiskStart::AsObserver) => "observe",
            Err(refusal) => refusal.reason().name(),
        }
    }

    #[test]
    fn a_static_voter_starts_if_others_hold_all_records() {
        const BEHIND: &str = "EmptyDiskVotersBehind";
        for (voters, want) in [
            // Three voters: both others must be holders, whatever offset the leader has for this node.
            (vec![(2, 100, 0), (1, 100, 0), (3, 100, 500)], "go"),
            (vec![(2, 100, 0), (1, 0, 0), (3, 100, 2_000)], "go"),
            (vec![(2, 100, 0), (1, 100, 0), (3, 99, 0)], BEHIND),
            // The disk of the other voter may be empty as well.
            (vec![(2, 100, 0), (1, 100, 0), (3, 100, 2_001)], BEHIND),
            // Five voters: two logs may be lost at the same time, but not three.
            (vec![(2, 100, 0), (1, 0, 0), (3, 100, 0), (4, 100, 0), (5, 0, 9_999)], "go"),
            (vec![(2, 100, 0), (1, 0, 0), (3, 100, 0), (4, 99, 0), (5, 100, 9_999)], BEHIND),
            // Four voters: a majority is three, so two without all records cannot elect a leader.
            (vec![(2, 100, 0), (1, 0, 0), (3, 100, 0), (4, 0, 0)], "go"),
            (vec![(2, 100, 0), (1, 0, 0), (3, 1, 0), (4, 0, 0)], BEHIND),
            // Two voters: no majority without the leader.
            (vec![(2, 100, 0), (1, 0, 0)], "go"),
            (vec![(2, 100, 0), (3, 100, 0)], "EmptyDiskControllerNotVoter"),
        ] {
            let responses = [quorum(7, Some(100), &voters)];
            for evidence in [formed(), FormationEvidence::NoEvidence] {
                assert_eq!(decide(QuorumKind::Static, evidence, None, &responses), want, "{voters:?}");
            }
            assert_eq!(decide(QuorumKind::Static, FormationEvidence::LossAccepted, None, &responses), "go");
        }
    }

    #[test]
    fn unreachable_peers_without_evidence_mean_a_new_cluster() {
        let silent = [failure(2, QuorumQueryError::NotRunning("connection refused".to_owned()))];
        let mut leaderless = quorum(7, None, &[(2, 100, 0)]);
        if let Ok(info) = &mut leaderless.result {
            info.leader_id = None;
        }
        leaderless.first = None;
        for responses in [&[][..], &silent, &[leaderless]] {
            assert_eq!(decide(QuorumKind::Static, FormationEvidence::NoEvidence, None, responses), "go");
            assert_eq!(decide(QuorumKind::Static, formed(), None, responses), "EmptyDiskLeaderMissing");
            assert_eq!(decide(QuorumKind::Dynamic, FormationEvidence::NoEvidence, None, responses), "go");
            assert_eq!(decide(QuorumKind::Dynamic, formed(), None, responses), "observe");
        }
        let unformed = [quorum(1, None, &[(2, 1, 0), (3, 1, 0), (1, 0, 0)])];
        assert_eq!(
            decide(QuorumKind::Static, FormationEvidence::NoEvidence, None, &unformed),
            "EmptyDiskHighWatermarkUnknown"
        );
    }

    #[test]
    fn leader_that_stops_responding_confirms_nothing() {
        let mut stopped = quorum(7, Some(100), &[(2, 100, 0), (1, 0, 0), (3, 100, 0)]);
        stopped.result = Err(QuorumQueryError::NotRunning("connection refused".to_owned()));
        let responses = [stopped, failure(3, QuorumQueryError::NotLeader("not leader".to_owned()))];
        for evidence in [formed(), FormationEvidence::NoEvidence] {
            assert_eq!(decide(QuorumKind::Static, evidence, None, &responses), "EmptyDiskLeaderMissing");
        }
    }

    #[test]
    fn cluster_that_a_peer_shows_needs_a_leader() {
        let responses = [
            failure(2, QuorumQueryError::NotLeader("not leader".to_owned())),
            failure(3, QuorumQueryError::NotRunning("connection refused".to_owned())),
        ];
        for quorum in [QuorumKind::Static, QuorumKind::Dynamic] {
            let mut desired = desired(quorum, true);
            desired.formation = ClusterFormation::BrokerServes(node(2));
            let refusal = evaluate_controller_disk(&desired, &formed(), None, &responses).unwrap_err();
            assert_eq!(refusal.reason(), Reason::EmptyDiskLeaderMissing);
        }
    }

    #[test]
    fn second_voter_starts_beside_a_running_one() {
        let not_leader = |from| failure(from, QuorumQueryError::NotLeader("not leader".to_owned()));
        for (responses, want) in
            [(vec![not_leader(2)], "go"), (vec![not_leader(2), not_leader(3)], "EmptyDiskLeaderMissing")]
        {
            assert_eq!(decide(QuorumKind::Static, formed(), None, &responses), want);
        }
    }

    #[test]
    fn late_initial_controller_gets_its_vote() {
        let voter = |id: u8| InitialVoter {
            node_id: node(id.into()),
            directory_id: directory(id).uuid(),
            listener_name: "CONTROLLER".to_owned(),
            host: "kafka".to_owned(),
            port: 9093,
        };
        let mut desired = desired(QuorumKind::Dynamic, true);
        desired.initial_voters = Some(InitialVoters::Voters(vec![voter(1), voter(2), voter(3)]));
        let mut response = quorum(1, Some(100), &[(2, 100, 0), (3, 100, 0), (1, 0, 0)]);
        let mut check = |formation, log_end_offset, want| {
            desired.formation = formation;
            response.result.as_mut().unwrap().voters[2].log_end_offset = log_end_offset;
            let responses = std::slice::from_ref(&response);
            assert_eq!(
                evaluate_controller_disk(&desired, &formed(), None, responses).unwrap(),
                want,
                "{formation:?} {log_end_offset:?}"
            );
        };
        let evidence = "since the first query, the voters 2, 3 have been seen to hold all records up to high watermark \
                        100 of leader 2 in epoch 1";
        let verified = || EmptyDiskStart::Verified(evidence.to_owned());
        check(ClusterFormation::NeverFormed, None, verified());
        check(ClusterFormation::LeaderSeen, None, verified());
        check(ClusterFormation::Formed, None, EmptyDiskStart::AsObserver);
        check(ClusterFormation::NeverFormed, Some(7), EmptyDiskStart::AsObserver);
    }

    #[test]
    fn a_new_voter_waits_if_others_can_elect_a_leader() {
        let down = |from| failure(from, QuorumQueryError::NotRunning("gone".to_owned()));
        let up = |from| failure(from, QuorumQueryError::MayBeRunning("not leader".to_owned()));
        for (responses, want) in [
            (vec![down(2), down(3)], "go"),
            (vec![down(2), up(3)], "go"),
            (vec![up(2), up(3)], "EmptyDiskLeaderPending"),
            (vec![up(2)], "go"),
            (vec![up(2), up(3), down(4), down(5)], "go"),
            (vec![up(2), up(3), up(4), down(5)], "EmptyDiskLeaderPending"),
        ] {
            for voters in [QuorumKind::Static, QuorumKind::Dynamic] {
                assert_eq!(decide(voters, FormationEvidence::NoEvidence, None, &responses), want, "{responses:?}");
            }
        }
    }

    #[test]
    fn the_leader_of_the_highest_epoch_is_used() {
        let old = quorum(6, Some(10), &[(2, 10, 0), (3, 10, 0), (1, 10, 0)]);
        let new = quorum(7, Some(100), &[(3, 100, 0), (2, 10, 9_000), (1, 0, 0)]);
        for responses in [[old.clone(), new.clone()], [new, old]] {
            assert_eq!(decide(QuorumKind::Static, formed(), None, &responses), "EmptyDiskVotersBehind");
        }
    }

    #[test]
    fn dynamic_voters_are_identified_by_directory_id() {
        let behind = [quorum(7, Some(100), &[(2, 100, 0), (1, 100, 0), (3, 99, 0)])];
        let whole = [quorum(7, Some(100), &[(2, 100, 0), (1, 100, 0), (3, 100, 0)])];
        for (directory_id, responses, want) in [
            (None, &behind, "observe"),
            (Some(directory(50)), &behind, "go"),
            (Some(directory(1)), &behind, "EmptyDiskVotersBehind"),
            (Some(directory(1)), &whole, "go"),
        ] {
            let got = decide(QuorumKind::Dynamic, formed(), directory_id, responses);
            assert_eq!(got, want, "{directory_id:?}");
        }
        let kept = Some(directory(1));
        assert_eq!(decide(QuorumKind::Dynamic, formed(), kept, &[]), "EmptyDiskLeaderMissing");
    }

    #[test]
    fn a_single_controller_needs_a_user_decision() {
        for quorum in [QuorumKind::Static, QuorumKind::Dynamic] {
            for directory_id in [None, Some(directory(1))] {
                let desired = desired(quorum, false);
                let decide = |evidence| evaluate_controller_disk(&desired, &evidence, directory_id, &[]);
                assert_eq!(decide(FormationEvidence::NoEvidence).unwrap(), EmptyDiskStart::AsConfigured);
                assert_eq!(decide(FormationEvidence::LossAccepted).unwrap(), EmptyDiskStart::AsConfigured);
                let refusal = decide(formed()).unwrap_err();
                assert_eq!(
                    (refusal.reason().name(), refusal.is_retryable()),
                    ("EmptyDiskOtherControllersMissing", false)
                );
                assert_eq!(
                    refusal.to_string(),
                    "the cluster is marked as formed, and there is no other controller that could hold its records"
                );
            }
        }
    }

    #[test]
    fn only_refusals_that_need_no_user_are_retryable() {
        for (has_other_controllers, responses, want) in [
            (false, vec![], false),
            (true, vec![], true),
            (true, vec![quorum(7, None, &[(2, 100, 0), (1, 0, 0)])], true),
            (true, vec![quorum(7, Some(1), &[(2, 100, 0), (3, 0, 0)])], false),
        ] {
            let desired = desired(QuorumKind::Static, has_other_controllers);
            let refusal = evaluate_controller_disk(&desired, &formed(), None, &responses).unwrap_err();
            assert_eq!(refusal.is_retryable(), want, "{refusal}");
        }
    }

    #[test]
    fn an_accepted_loss_comes_first() {
        let up = |from| failure(from, QuorumQueryError::MayBeRunning("not leader".to_owned()));
        for voters in [QuorumKind::Static, QuorumKind::Dynamic] {
            assert_eq!(decide(voters, FormationEvidence::LossAccepted, None, &[]), "go");
            assert_eq!(decide(voters, FormationEvidence::LossAccepted, None, &[up(2), up(3)]), "go");
        }
        let leads = [quorum(7, Some(100), &[(2, 100, 0), (3, 100, 0), (1, 0, 90_000)])];
        assert_eq!(decide(QuorumKind::Static, FormationEvidence::LossAccepted, None, &leads), "go");
        assert_eq!(decide(QuorumKind::Dynamic, FormationEvidence::LossAccepted, None, &leads), "observe");
    }

    #[test]
    fn each_refusal_has_a_clear_message() {
        let desired = desired(QuorumKind::Static, true);
        for (responses, want) in [
            (
                vec![],
                "the cluster is marked as formed, but no leader has confirmed that the other voters hold all its \
                 records (none was queried)",
            ),
            (
                vec![failure(2, QuorumQueryError::NotRunning("connection refused".to_owned()))],
                "the cluster is marked as formed, but no leader has confirmed that the other voters hold all its \
                 records (controller 2: connection refused)",
            ),
            (
                vec![quorum(7, Some(100), &[(2, 100, 0), (1, 0, 0), (3, 80, 0), (4, 100, 12_000), (5, 100, 0)])],
                "2 of the 4 other voters hold all records up to high watermark 100 of leader 2 in epoch 7, but 3 must \
                 hold them, so that every majority has these records (voter 3 has log end offset 80; voter 4 has not \
                 fetched since the first query)",
            ),
            (
                vec![quorum(7, None, &[(2, 100, 0), (1, 0, 0)])],
                "leader 2 in epoch 7 has not reported yet up to which offset records are committed; waiting for a high \
                 watermark",
            ),
            (
                vec![quorum(7, Some(1), &[(2, 100, 0), (3, 0, 0)])],
                "leader 2 reports the voters 2, 3, which do not include this node, although its settings list it as a \
                 voter",
            ),
        ] {
            assert_eq!(evaluate_controller_disk(&desired, &formed(), None, &responses).unwrap_err().to_string(), want);
        }
    }
}
