//! Single steps of a recovery of three combined nodes, of which a person has named some with `--without`.

use std::collections::{BTreeMap, BTreeSet};

use kraftlet::base::{HasReason, Reason, ReportedError};
use kraftlet::cluster::ProcessRoles;
use kraftlet::kafka::NodeId;
use kraftlet::operations::recovery::{
    BrokerPartitions, DiskReport, LeaderlessReplica, MetadataCopy, NodePhase, NodeReport, QuorumLeader,
    RecoveryCluster, RecoveryNode, RecoveryProgress, RecoveryRequest, RecoveryResponse, RecoverySettings, advance,
};
use kraftlet::state::RecoveryRecord;
use serde_json::json;

/// Node 0 is the leader, and its broker is the only one that runs.
struct Electing {
    record: RecoveryRecord,
    nodes: Vec<RecoveryNode>,
    stranded: BTreeMap<NodeId, String>,
    /// The topics with one partition and no leader, with their replicas.
    leaderless: Vec<(&'static str, Vec<i32>)>,
    settings: RecoverySettings,
}

const CLUSTER_ID: &str = "q0vKzSbHQm6oXGrJv8mYmA";
const EPOCH: i32 = 1_000_003;

fn node_id(id: i32) -> NodeId {
    NodeId::try_from(id).unwrap()
}

fn report(copy: MetadataCopy) -> NodeReport {
    let disk = DiskReport {
        copy,
        directory_id: None,
        election_epoch: 0,
        has_data: true,
        is_outdated: false,
        remaining_partitions: None,
        copied_from: None,
        partitions_changed_at_ms: None,
    };
    NodeReport { phase: NodePhase::Running, disk, running_controllers: BTreeSet::new(), leader: None }
}

impl Electing {
    fn new(seeded: &[i32], empty_brokers: &[i32], given_up: &[i32]) -> Self {
        let plan = json!({"epoch": EPOCH, "source": 0, "position": {"epoch": 3, "endOffset": 10},
            "controllers": seeded, "emptyBrokers": empty_brokers});
        let record = json!({"formatVersion": 1, "clusterId": CLUSTER_ID, "revision": 5, "givenUp": given_up,
            "current": {"plan": plan, "stage": "electing"}});
        let record = RecoveryRecord::decode(record.to_string().as_bytes(), &CLUSTER_ID.parse().unwrap()).unwrap();
        let node = |id: i32| RecoveryNode {
            node_id: node_id(id),
            pod: format!("node-{id}"),
            roles: ProcessRoles::Combined,
            report: Err("no pod".to_owned()),
        };
        let mut nodes: Vec<RecoveryNode> = (0..3).map(node).collect();
        let leader = Some(QuorumLeader { node_id: node_id(0), epoch: EPOCH, voters: BTreeSet::new() });
        nodes[0].report = Ok(NodeReport { leader, ..report(MetadataCopy::Empty) });
        let settings = RecoverySettings {
            read_at: std::time::SystemTime::UNIX_EPOCH,
            kafka_version: "4.4.0".parse().unwrap(),
            is_dynamic: false,
            controllers: (0..3).map(node_id).collect(),
            adds_voters: true,
            loss_accepted: Vec::new(),
            without: BTreeSet::new(),
        };
        Self { record, nodes, stranded: BTreeMap::new(), leaderless: Vec::new(), settings }
    }

    async fn step(&mut self) -> Result<RecoveryProgress, Reason> {
        let settings = self.settings.clone();
        advance(self, &settings).await.map_err(|error| error.reason())
    }
}

impl RecoveryCluster for Electing {
    async fn load_record(&mut self) -> Result<RecoveryRecord, ReportedError> {
        Ok(self.record.clone())
    }

    async fn store_record(&mut self, record: &RecoveryRecord) -> Result<(), ReportedError> {
        self.record = record.clone();
        Ok(())
    }

    async fn observe(&mut self) -> Result<Vec<RecoveryNode>, ReportedError> {
        Ok(self.nodes.clone())
    }

    async fn ask(&mut self, node_id: NodeId, request: RecoveryRequest) -> Result<RecoveryResponse, ReportedError> {
        if let RecoveryRequest::Elect(elections) = request {
            self.leaderless.retain(|(topic, _)| elections.iter().all(|election| election.topic != *topic));
            return Ok(RecoveryResponse::Done);
        }
        assert_eq!(request, RecoveryRequest::Partitions);
        let replica = |(topic, ids): &(&str, Vec<i32>)| LeaderlessReplica {
            topic: (*topic).to_owned(),
            index: 0,
            replicas: ids.iter().copied().map(self::node_id).collect(),
            position: None,
        };
        Ok(RecoveryResponse::Partitions(BrokerPartitions {
            unfenced_brokers: BTreeSet::from([node_id]),
            leaderless: self.leaderless.iter().map(replica).collect(),
            stranded: self.stranded.clone(),
        }))
    }

    async fn restart(&mut self, node_id: NodeId) -> Result<(), ReportedError> {
        self.nodes[usize::try_from(node_id.get()).unwrap()].report = Err("the pod is being deleted".to_owned());
        Ok(())
    }
}

#[tokio::test]
async fn partitions_of_an_absent_seeded_broker_are_checked() {
    let with_seed_on = |seeded: &[i32]| Electing {
        stranded: BTreeMap::from([(node_id(1), "orders-0".to_owned())]),
        ..Electing::new(seeded, &[1], &[1, 2])
    };
    assert_eq!(with_seed_on(&[0, 1]).step().await, Err(Reason::EmptyDiskPartitionsAtRisk));
    assert!(matches!(with_seed_on(&[0]).step().await, Ok(RecoveryProgress::Advanced(_))));
}

#[tokio::test]
async fn elections_wait_for_a_broker_that_was_named_for_its_copy() {
    let mut cluster = Electing::new(&[0], &[], &[2]);
    cluster.nodes[1].report = Ok(report(MetadataCopy::Unreadable("damaged at byte 7".to_owned())));
    cluster.settings.without.insert(node_id(1));
    assert!(matches!(cluster.step().await, Ok(RecoveryProgress::Advanced(_))));
    let waiting = cluster.step().await;
    assert!(matches!(&waiting, Ok(RecoveryProgress::Waiting(cause)) if cause.contains("node-1")), "{waiting:?}");
    cluster.settings.loss_accepted.push("node-1".to_owned());
    assert!(matches!(cluster.step().await, Ok(RecoveryProgress::Advanced(_))));
}

#[tokio::test]
async fn flag_that_has_no_effect_is_reported() {
    let mut cluster = Electing::new(&[0], &[], &[1, 2]);
    cluster.nodes[0].report = Ok(report(MetadataCopy::Empty));
    assert_eq!(cluster.step().await, Ok(RecoveryProgress::Waiting("the quorum has no leader yet".to_owned())));
    cluster.settings.without.insert(node_id(0));
    let waiting = cluster.step().await;
    assert!(matches!(&waiting, Ok(RecoveryProgress::Waiting(cause)) if cause.contains("(node-0)")), "{waiting:?}");
}

/// Node 1 has lost one of two disks, and node 2 cannot be reached.
fn beside_leader() -> Electing {
    let mut cluster = Electing::new(&[0], &[], &[]);
    cluster.record = RecoveryRecord::empty(&CLUSTER_ID.parse().unwrap());
    let mut waiting = NodeReport { phase: NodePhase::InitFailed, ..report(MetadataCopy::Empty) };
    waiting.disk.has_data = false;
    waiting.disk.remaining_partitions = Some(BTreeSet::from(["intact-0".to_owned()]));
    cluster.nodes[1].report = Ok(waiting);
    cluster.leaderless = vec![("lost", vec![0, 1, 2]), ("intact", vec![0, 1]), ("other", vec![0, 2])];
    cluster
}

#[tokio::test]
async fn only_partitions_of_the_empty_disk_get_an_election() {
    let mut cluster = beside_leader();
    let waiting = cluster.step().await;
    assert!(matches!(&waiting, Ok(RecoveryProgress::Waiting(cause)) if cause.contains("node-2")), "{waiting:?}");
    assert_eq!(cluster.leaderless.len(), 3);

    cluster.settings.without.insert(node_id(2));
    assert!(matches!(cluster.step().await, Ok(RecoveryProgress::Advanced(_))));
    assert_eq!(cluster.step().await, Ok(RecoveryProgress::Complete));
    assert_eq!(Vec::from_iter(cluster.leaderless.iter().map(|(topic, _)| *topic)), ["intact", "other"]);
    assert!(cluster.nodes[1].report.is_err(), "the waiting pod is deleted");
}

#[tokio::test]
async fn several_empty_disks_must_be_named() {
    let mut cluster = beside_leader();
    cluster.nodes[2].report = cluster.nodes[1].report.clone();
    for node in [1, 2] {
        assert_eq!(cluster.step().await, Err(Reason::EmptyDiskPartitionsAtRisk));
        cluster.settings.without.insert(node_id(node));
    }
    assert!(matches!(cluster.step().await, Ok(RecoveryProgress::Advanced(_))));
    assert_eq!(cluster.leaderless, []);
}

#[tokio::test]
async fn broker_that_never_returns_can_be_given_up() {
    let mut cluster = beside_leader();
    cluster.nodes[1].report = Err("no pod".to_owned());
    cluster.settings.without.extend([1, 2].map(node_id));
    assert!(matches!(cluster.step().await, Ok(RecoveryProgress::Advanced(_))));
    assert_eq!(cluster.leaderless, []);
}
