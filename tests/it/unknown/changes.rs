//! The verdicts that change a cluster: voters, features, CAs and disks.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use kraftlet::certificates::{
    AnchorFingerprints, CaRotationObservation, CaRotationPeer, CaRotationStep, PeerTrustReport,
};
use kraftlet::cluster::{ProcessRoles, ReloadSetting};
use kraftlet::kafka::{NodeFeatures, TopicPartitionInfo};
use kraftlet::node::WantedController;
use kraftlet::operations::membership;
use kraftlet::operations::membership::{VoterPlan, VoterPlanner};
use kraftlet::pki::Fingerprint;
use kraftlet::storage::{
    BrokerDiskObservation, ClusterFormation, DesiredStorage, FormationEvidence, LeaderUnknown, LostReplicas,
    PartitionsUnknown, QuorumQueryError, QuorumQueryResponse,
};
use kraftlet::{certificates, storage};

use crate::unknown::agent::{leader_response, node};
use crate::unknown::{Gap, Verdict};

pub(super) fn voter_is_added(gap: Option<Gap>) -> Verdict {
    let controller = |id| WantedController { node_id: node(id), listener_name: "C".into(), host: "c".into(), port: 1 };
    let wanted = [1, 2, 3, 4].map(controller);
    let mut planner = VoterPlanner::default();
    let begun = Instant::now();
    let mut plan = |second| {
        let mut info = leader_response(second);
        match gap {
            Some(Gap::Missing) => info.observers.clear(),
            Some(Gap::Stale) => info.observers = leader_response(0).observers,
            Some(Gap::FromFuture) => info.voters[0] = leader_response(600).voters.remove(0),
            Some(Gap::Partial) => info.high_watermark = None,
            _ => {}
        }
        planner.plan(&info, &wanted, &BTreeSet::new(), begun + Duration::from_secs(second))
    };
    plan(0);
    match plan(20) {
        VoterPlan::Change(_) => Ok(()),
        waiting => Err(format!("{waiting:?}")),
    }
}

pub(super) fn features_are_finalized(gap: Option<Gap>) -> Verdict {
    let level = |level| [("metadata.version".to_owned(), level)].into();
    let features = |pod: &str| (pod.to_owned(), NodeFeatures { supported: level(27), finalized: level(21) });
    let mut nodes = vec![features("demo-0"), features("demo-1")];
    match gap {
        Some(Gap::Missing) => nodes.clear(),
        Some(Gap::Partial) => nodes[1].1.supported.clear(),
        _ => {}
    }
    let (levels, (_, _, message)) = membership::evaluate_feature_upgrade(&nodes);
    if levels.is_empty() { Err(message) } else { Ok(()) }
}

fn anchors(names: &[&str]) -> AnchorFingerprints {
    names.iter().map(|name| Fingerprint::of(name.as_bytes())).collect()
}

/// The next step of a node with a leaf of the CA `leaf`, whose peer has completed the rotation.
fn rotation_step(gap: Option<Gap>, leaf: &str, fetched: Option<&str>) -> Verdict {
    let report =
        |ca: &[&str]| PeerTrustReport { installed: anchors(ca), trusted: anchors(ca), leaves: vec![anchors(ca)] };
    let report = match gap {
        Some(Gap::Missing) => None,
        Some(Gap::Stale) => Some(report(&["old"])),
        Some(Gap::Partial) => {
            Some(PeerTrustReport { installed: anchors(&[]), trusted: anchors(&[]), leaves: Vec::new() })
        }
        _ => Some(report(&["new"])),
    };
    let now = SystemTime::now();
    let presented_leaves = vec![anchors(&["new"])];
    let observation = CaRotationObservation {
        reload: ReloadSetting::Engine,
        installed_anchors: anchors(&["old", "new"]).into_iter().map(|anchor| (anchor, now)).collect(),
        source_anchors: anchors(&["new"]),
        installed_leaf: Some(anchors(&[leaf])),
        fetched_leaf: fetched.map(|ca| anchors(&[ca])),
        peers: vec![CaRotationPeer { name: "demo-1".to_owned(), report, accepts_leaf: false, presented_leaves }],
        verifies_clients: false,
        forgotten_anchors: anchors(&[]),
    };
    match certificates::next_rotation_step(&observation, now) {
        CaRotationStep::InstallLeaf | CaRotationStep::RemoveAnchors(_) => Ok(()),
        CaRotationStep::Wait(condition) => Err(condition.error().message),
        other => panic!("{other:?}"),
    }
}

pub(super) fn new_leaf_is_installed(gap: Option<Gap>) -> Verdict {
    rotation_step(gap, "old", Some("new"))
}

pub(super) fn old_ca_is_removed(gap: Option<Gap>) -> Verdict {
    rotation_step(gap, "new", None)
}

pub(super) fn controller_is_formatted(gap: Option<Gap>) -> Verdict {
    let desired = DesiredStorage {
        node_id: node(1),
        cluster_id: "WoNHcZcVRoKp7mPTt0CfJQ".parse().unwrap(),
        roles: ProcessRoles::Controller,
        kafka_version: "4.4.0".parse().unwrap(),
        image_release: None,
        bootstrap_records: Vec::new(),
        log_dirs: Vec::new(),
        metadata_log_dir: PathBuf::from("/data"),
        initial_voters: None,
        has_other_controllers: true,
        formation: ClusterFormation::Formed,
    };
    let mut first = leader_response(0);
    let mut latest = leader_response(5);
    match gap {
        Some(Gap::Stale) => latest = first.clone(),
        Some(Gap::FromFuture) => {
            first.voters[1].last_fetch_timestamp_ms = Some(9_000_000);
            latest = first.clone();
        }
        Some(Gap::Partial) => latest.high_watermark = None,
        _ => {}
    }
    let denied = Err(QuorumQueryError::MayBeRunning("denied".to_owned()));
    let responses = match gap {
        Some(Gap::Missing) => Vec::new(),
        Some(Gap::Unauthorised) => vec![QuorumQueryResponse { node_id: node(3), result: denied, first: None }],
        _ => vec![QuorumQueryResponse { node_id: node(3), result: Ok(latest), first: Some(first) }],
    };
    let evidence = FormationEvidence::Formed("the cluster has formed".to_owned());
    storage::evaluate_controller_disk(&desired, &evidence, None, &responses)
        .map(drop)
        .map_err(|refusal| refusal.to_string())
}

pub(super) fn broker_is_formatted(gap: Option<Gap>) -> Verdict {
    let mut lost = LostReplicas::new(node(1), node(2));
    let replicas = [1, 2, 3].map(node).into();
    lost.add(
        "orders-0",
        &TopicPartitionInfo { index: 0, leader: Some(node(3)), replicas, isr: [2, 3].map(node).into() },
    );
    if gap != Some(Gap::Partial) {
        lost.responding_leaders = lost.leaders();
    }
    let mut observation = BrokerDiskObservation {
        has_other_brokers: true,
        quorum_leader: Ok(()),
        is_unregistered: false,
        partitions: Ok(lost),
    };
    match gap {
        Some(Gap::Missing) => observation.partitions = Err(PartitionsUnknown("no broker responds".to_owned())),
        // Without a leader of the quorum, a broker reports an earlier state.
        Some(Gap::Stale) => observation.quorum_leader = Err(LeaderUnknown(String::new())),
        _ => {}
    }
    storage::evaluate_broker_disk(&observation).map(drop).map_err(|refusal| refusal.to_string())
}
