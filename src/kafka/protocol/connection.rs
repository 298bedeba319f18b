//! Connections to Kafka listeners, and random ids.
//!
//! All steps of a connection share one deadline, and every length has a limit. After an I/O error the connection cannot
//! be used again.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use aws_lc_rs::rand;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;

use crate::base::network::{ByteStream, connect_tcp};
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::kafka::formats::metadata_records::InitialVoter;
use crate::kafka::node_id::NodeId;
use crate::kafka::protocol::access::KafkaPrincipal;
use crate::kafka::protocol::acls::{Acl, AclPermission, AclResource};
use crate::kafka::protocol::config_batches::ConfigValues;
use crate::kafka::protocol::config_requests::{ConfigResource, ConfigUpdate, Synonyms, encode_alter, encode_describe};
use crate::kafka::protocol::connection_error::ConnectionError;
use crate::kafka::protocol::describe_cluster::{
    EndpointType, ListedBroker, decode_describe_cluster, encode_describe_cluster,
};
use crate::kafka::protocol::describe_log_dirs::{
    BrokerLogDirs, PartitionSet, decode_describe_log_dirs, encode_describe_log_dirs,
};
use crate::kafka::protocol::describe_quorum::{QuorumInfo, decode_describe_quorum, encode_describe_quorum};
use crate::kafka::protocol::elect_leaders::{PREFERRED, UNCLEAN, decode_elect_leaders, encode_elect_leaders};
use crate::kafka::protocol::endpoint::Endpoint;
use crate::kafka::protocol::groups::{ByGroup, CommittedOffsets};
use crate::kafka::protocol::list_groups::{GroupProtocol, decode_is_loading, encode_list_no_groups};
use crate::kafka::protocol::list_offsets::{
    ANY_REPLICA, CONSUMER, LogEndOffset, decode_list_offsets, encode_list_offsets,
};
use crate::kafka::protocol::metadata_changes::{MetadataChange, decode_fetch, encode_fetch};
use crate::kafka::protocol::node_configs::{NodeConfig, decode_node_configs};
use crate::kafka::protocol::partial_response::PartialResponse;
use crate::kafka::protocol::reassignments::{OngoingReassignments, PartitionFilter, ReplicaAssignment, ReplicaCount};
use crate::kafka::protocol::registrations::{UnlimitedRegistration, decode_registration_change, encode_unregister};
use crate::kafka::protocol::requests::{ApiVersions, KafkaApi, ResponseError};
use crate::kafka::protocol::sasl::{LoginMechanism, SaslLogin};
use crate::kafka::protocol::topics::{TopicDescription, TopicReference};
use crate::kafka::protocol::update_features::{decode_update_features, encode_update_features};
use crate::kafka::protocol::{
    acls, config_batches, configs, dry_runs, groups, list_groups, raft_voters, reassignments, registrations, requests,
    sasl, topics,
};
use crate::kafka::scram::ScramClientFirst;
use crate::kafka::uuid::{ClusterId, DirectoryId, Uuid};
use crate::kafka::wire::{WireReader, WireWriter};
use crate::pki::PresentedCertificates;

pub struct KafkaConnection {
    address: String,
    stream: Box<dyn ByteStream>,
    /// For everything done with the connection.
    pub deadline: Instant,
    /// For each request, within the deadline.
    request_timeout: Option<Duration>,
    /// What the peer presented in the TLS handshake; empty without TLS.
    pub presented: PresentedCertificates,
    principal: KafkaPrincipal,
    correlation_id: i32,
    /// From the last ApiVersions response.
    versions: Option<ApiVersions>,
}

/// How long Kafka's clients wait for a response by default (`request.timeout.ms`).
pub const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// With this application protocol (ALPN), the SSL engine does not list the agent as a client (`EngineMark.java`). No listener
/// selects it.
const AGENT_PROTOCOL: &[u8] = b"kraftlet-agent";

/// About 20 million partitions with three replicas.
const MAX_LIST_BYTES: usize = 1 << 30;

/// Opens a connection for a single DescribeQuorum request. `deadline` includes the DNS lookup.
pub async fn describe_quorum(endpoint: &Endpoint, deadline: Instant) -> Result<QuorumInfo, ConnectionError> {
    let mut connection = KafkaConnection::open(endpoint, deadline).await?;
    let response = connection.describe_quorum().await;
    connection.close().await;
    response
}

/// Opens a connection for a single DescribeLogDirs request. `None` requests all partitions.
pub async fn describe_log_dirs(
    endpoint: &Endpoint,
    partitions: Option<&PartitionSet>,
    deadline: Instant,
) -> Result<BrokerLogDirs, ConnectionError> {
    let mut connection = KafkaConnection::open(endpoint, deadline).await?;
    let response = connection.log_dirs(partitions).await;
    connection.close().await;
    response
}

impl KafkaConnection {
    /// Connects, with TLS and SASL login if the endpoint has them. `deadline` includes the DNS lookup.
    ///
    /// In TLS 1.3 a server that rejects the client's leaf reports it only instead of its first response.
    pub async fn open(endpoint: &Endpoint, deadline: Instant) -> Result<Self, ConnectionError> {
        let stream = connect_tcp(&endpoint.address, deadline).await?;
        Self::establish(stream, endpoint, deadline).await
    }

    /// The part of [`Self::open`] that needs Kafka's threads: the handshake and the login.
    pub(super) async fn establish(
        stream: TcpStream,
        endpoint: &Endpoint,
        deadline: Instant,
    ) -> Result<Self, ConnectionError> {
        let address = endpoint.address.clone();
        let (stream, presented): (Box<dyn ByteStream>, PresentedCertificates) = match &endpoint.tls {
            None => (Box::new(stream), PresentedCertificates::default()),
            Some(tls) => {
                let (mut config, peer) = tls.client.handshake();
                Arc::make_mut(&mut config).alpn_protocols = vec![AGENT_PROTOCOL.to_vec()];
                let handshake = TlsConnector::from(config).connect(tls.server_name.clone(), stream);
                match timeout_at(deadline, handshake).await {
                    Ok(Ok(stream)) => (Box::new(stream), peer.presented()),
                    Ok(Err(source)) => {
                        return Err(ConnectionError::Tls { address, presented: peer.presented(), source });
                    }
                    Err(_) => return Err(ConnectionError::ResponseTimedOut { address }),
                }
            }
        };
        let principal = KafkaPrincipal::of(endpoint, &presented);
        let mut connection = Self {
            address,
            stream,
            deadline,
            request_timeout: None,
            presented,
            principal,
            correlation_id: 0,
            versions: None,
        };
        if let Some(login) = &endpoint.login {
            connection.log_in(login).await?;
        }
        Ok(connection)
    }

    /// Begins a step with its own deadline. A peer that stops responding is noticed after `per_request`.
    pub fn allow(&mut self, in_all: Duration, per_request: Duration) {
        self.deadline = Instant::now() + in_all;
        self.request_timeout = Some(per_request);
    }

    /// Every listener answers this request, even before a login.
    pub async fn api_versions(&mut self) -> Result<ApiVersions, ConnectionError> {
        let request = requests::encode_api_versions();
        let versions = self.send_request(KafkaApi::API_VERSIONS, request, requests::decode_api_versions).await?;
        Ok(self.versions.insert(versions).clone())
    }

    /// The same request with so many more bytes.
    pub async fn padded_api_versions(&mut self, bytes: u16) -> Result<ApiVersions, ConnectionError> {
        let request = requests::encode_padded_api_versions(bytes);
        self.send_request(KafkaApi::API_VERSIONS, request, requests::decode_api_versions).await
    }

    /// Only the leader answers. Brokers forward the request to it.
    pub async fn describe_quorum(&mut self) -> Result<QuorumInfo, ConnectionError> {
        let api = self.require_common_version(KafkaApi::DESCRIBE_QUORUM).await?;
        self.send_request(api, encode_describe_quorum(), |reader| decode_describe_quorum(reader, api.version)).await
    }

    pub async fn describe_cluster(&mut self) -> Result<Vec<ListedBroker>, ConnectionError> {
        self.registered_nodes(EndpointType::Brokers).await
    }

    pub async fn registered_nodes(&mut self, nodes: EndpointType) -> Result<Vec<ListedBroker>, ConnectionError> {
        let api = self.require_common_version(KafkaApi::DESCRIBE_CLUSTER).await?;
        let request = encode_describe_cluster(api.version, nodes);
        self.send_request(api, request, |reader| decode_describe_cluster(reader, api.version)).await
    }

    /// Passes all topics of the cluster to `add`. Only brokers answer.
    ///
    /// Kafka omits the topics that the principal may not describe. That is an error here: if the principal lacks the
    /// permission for all topics, or if an ACL denies it for a topic with a replica on the queried broker.
    pub async fn read_all_topics(&mut self, mut add: impl FnMut(&TopicDescription)) -> Result<(), ConnectionError> {
        self.check_topics_visible().await?;
        let mut unreported = self.log_dirs(None).await?.topics;
        let add_reported = |topic: TopicDescription| {
            unreported.remove(&topic.name);
            add(&topic);
        };
        self.read_visible_topics(add_reported).await?;

        // These are hidden, or were just deleted.
        let unreported: Vec<_> = unreported.iter().map(|name| TopicReference::Name(name)).collect();
        self.read_topics(&unreported, |_, topic| add(&topic)).await
    }

    /// Passes the topics that the principal may describe to `add`, while they arrive.
    ///
    /// The time grows with the cluster, so it does not count towards the deadline. The read fails if it stands still for
    /// [`CLIENT_TIMEOUT`].
    pub async fn read_visible_topics(&mut self, mut add: impl FnMut(TopicDescription)) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::METADATA).await?;
        let request = topics::encode_metadata();
        self.read_list(api, request, topics::decode_topic_count, topics::decode_topic, |(_, topic)| add(topic)).await
    }

    /// For a response that ends with a list of any length. `decode_count` reads what precedes the first element.
    async fn read_list<T>(
        &mut self,
        api: KafkaApi,
        request: WireWriter,
        decode_count: impl Fn(&mut WireReader<'_>) -> Result<usize, ResponseError>,
        decode_element: impl Fn(&mut WireReader<'_>) -> Result<Option<T>, ResponseError>,
        mut add: impl FnMut(T),
    ) -> Result<(), ConnectionError> {
        let started_at = Instant::now();
        let sent = timeout(CLIENT_TIMEOUT, self.begin_exchange(api, request, MAX_LIST_BYTES)).await;
        let length = sent.map_err(|_| self.timeout_error())??;

        let mut response = PartialResponse::new(length, api.max_response_bytes());
        let correlation_id = self.correlation_id;
        let decode_head = |reader: &mut WireReader<'_>| {
            *reader = api.response_body(reader.rest(), correlation_id)?;
            decode_count(reader)
        };
        for _ in 0..self.receive(api, &mut response, decode_head).await? {
            if let Some(element) = self.receive(api, &mut response, &decode_element).await? {
                add(element);
            }
        }
        self.receive(api, &mut response, |reader| Ok(reader.skip_tagged_fields()?)).await?;

        self.deadline += started_at.elapsed();
        Ok(())
    }

    /// Passes those of these topics that exist to `add`, with their ids. They must be distinct, and all be names or all be
    /// ids. A topic that the principal may not describe is an error.
    pub async fn read_topics(
        &mut self,
        wanted: &[TopicReference<'_>],
        mut add: impl FnMut(Uuid, TopicDescription),
    ) -> Result<(), ConnectionError> {
        for chunk in wanted.chunks(topics::MAX_TOPICS_PER_REQUEST) {
            let api = self.require_common_version(KafkaApi::METADATA).await?;
            let decode = |reader: WireReader<'_>| topics::decode_metadata_topics(reader, chunk.len(), &mut add);
            self.send_request(api, topics::encode_metadata_of(chunk), decode).await?;
        }
        Ok(())
    }

    /// Passes the changes at `offsets` of the metadata log to `add`. Only the leader of `epoch` answers.
    pub async fn metadata_changes(
        &mut self,
        epoch: i32,
        mut offsets: Range<i64>,
        mut add: impl FnMut(MetadataChange),
    ) -> Result<(), ConnectionError> {
        // Each response has at least one record, and the connection has a deadline.
        while !offsets.is_empty() {
            let api = self.require_common_version(KafkaApi::FETCH).await?;
            let decode = |reader: WireReader<'_>| decode_fetch(reader, offsets.clone(), &mut add);
            let next = self.send_request(api, encode_fetch(epoch, offsets.start), decode).await?;
            offsets.start = next;
        }
        Ok(())
    }

    /// `None` requests all partitions.
    pub async fn log_dirs(&mut self, partitions: Option<&PartitionSet>) -> Result<BrokerLogDirs, ConnectionError> {
        let api = self.require_common_version(KafkaApi::DESCRIBE_LOG_DIRS).await?;
        let decode = |reader: WireReader<'_>| decode_describe_log_dirs(reader, api.version, partitions);
        self.send_request(api, encode_describe_log_dirs(partitions), decode).await
    }

    /// In the order of `partitions`. It does not ask for the versions first, which would take seconds on a busy broker.
    pub async fn log_end_offsets(&mut self, partitions: &[(&str, i32)]) -> Result<Vec<LogEndOffset>, ConnectionError> {
        let request = encode_list_offsets(ANY_REPLICA, partitions);
        self.send_request(KafkaApi::LIST_OFFSETS, request, |reader| decode_list_offsets(reader, partitions)).await
    }

    /// In the order of `partitions`. Only their leader answers.
    pub async fn high_watermarks(&mut self, partitions: &[(&str, i32)]) -> Result<Vec<LogEndOffset>, ConnectionError> {
        let request = encode_list_offsets(CONSUMER, partitions);
        self.send_request(KafkaApi::LIST_OFFSETS, request, |reader| decode_list_offsets(reader, partitions)).await
    }

    /// Passes the consumer groups that this broker coordinates to `add`, while they arrive.
    pub async fn list_groups(&mut self, mut add: impl FnMut(&str, GroupProtocol)) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::LIST_TYPED_GROUPS).await?;
        let decode = |reader: &mut WireReader<'_>| list_groups::decode_group(reader, api.version);
        let request = list_groups::encode_list_groups(api.version);
        self.read_list(api, request, list_groups::decode_group_count, decode, |(name, protocol)| add(&name, protocol))
            .await
    }

    /// The groups must all have this protocol. Those of Streams get no result.
    pub async fn count_members(
        &mut self,
        protocol: GroupProtocol,
        names: &[&str],
    ) -> Result<ByGroup<usize>, ConnectionError> {
        let request = groups::encode_describe_groups(names);
        if protocol == GroupProtocol::Consumer {
            self.send_request(KafkaApi::DESCRIBE_CONSUMER_GROUPS, request, groups::decode_consumer_members).await
        } else {
            self.send_request(KafkaApi::DESCRIBE_GROUPS, request, groups::decode_classic_members).await
        }
    }

    pub async fn committed_offsets(
        &mut self,
        names: &[&str],
    ) -> Result<ByGroup<Vec<CommittedOffsets>>, ConnectionError> {
        self.send_request(KafkaApi::OFFSET_FETCH, groups::encode_offset_fetch(names), groups::decode_offset_fetch).await
    }

    pub async fn is_loading_groups(&mut self) -> Result<bool, ConnectionError> {
        self.send_request(KafkaApi::LIST_GROUPS, encode_list_no_groups(), decode_is_loading).await
    }

    /// Passes the name of each resource to `add`, with its values of `keys`. Omits topics that no longer exist.
    pub async fn read_configs(
        &mut self,
        resources: &[ConfigResource<'_>],
        keys: &[&str],
        mut add: impl FnMut(String, ConfigValues),
    ) -> Result<(), ConnectionError> {
        for chunk in resources.chunks(config_batches::MAX_RESOURCES_PER_REQUEST) {
            let request = encode_describe(chunk, keys, Synonyms::Omitted);
            let decode = |reader: WireReader<'_>| config_batches::decode_config_values(reader, chunk.len());
            for (name, values) in self.send_request(KafkaApi::DESCRIBE_CONFIGS, request, decode).await? {
                add(name, values);
            }
        }
        Ok(())
    }

    /// Only the active controller accepts the values of several brokers.
    pub async fn alter_configs(&mut self, updates: &[ConfigUpdate<'_>]) -> Result<(), ConnectionError> {
        for chunk in updates.chunks(config_batches::MAX_RESOURCES_PER_REQUEST) {
            let decode = |reader: WireReader<'_>| config_batches::decode_updates(reader, chunk.len());
            self.send_request(KafkaApi::ALTER_CONFIGS, encode_alter(chunk), decode).await?;
        }
        Ok(())
    }

    /// Succeeds if the principal may describe any topic, so that [`Self::read_visible_topics`] omits none.
    pub async fn check_topics_visible(&mut self) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::METADATA).await?;
        self.send_request(api, dry_runs::encode_visibility_check(), dry_runs::decode_visibility_check).await
    }

    /// Whether a broker may be registered, also as a fenced one. Only the leader of the controllers answers.
    pub async fn may_be_registered(&mut self, broker: NodeId) -> Result<bool, ConnectionError> {
        let api = self.require_common_version(KafkaApi::CREATE_TOPICS).await?;
        self.send_request(api, dry_runs::encode_registration_check(broker), dry_runs::decode_registration_check).await
    }

    /// Returns `min.insync.replicas` of these topics. Omits topics that no longer exist.
    pub async fn min_insync_replicas(&mut self, topics: &[&str]) -> Result<BTreeMap<String, u32>, ConnectionError> {
        self.topic_configs(topics, configs::MIN_INSYNC_REPLICAS, configs::parse_min_insync_replicas).await
    }

    /// Returns the value of `key` of these topics, converted by `parse`. Omits topics that no longer exist.
    pub async fn topic_configs<T>(
        &mut self,
        topics: &[&str],
        key: &str,
        parse: fn(&str) -> Result<T, ResponseError>,
    ) -> Result<BTreeMap<String, T>, ConnectionError> {
        let mut values = BTreeMap::new();
        for chunk in topics.chunks(configs::MAX_TOPICS_PER_REQUEST) {
            let decode = |reader: WireReader<'_>| configs::decode_topic_configs(reader, chunk, key, parse);
            let resources = Vec::from_iter(chunk.iter().copied().map(ConfigResource::Topic));
            let request = encode_describe(&resources, &[key], Synonyms::Omitted);
            values.append(&mut self.send_request(KafkaApi::DESCRIBE_CONFIGS, request, decode).await?);
        }
        Ok(values)
    }

    /// Returns these keys of a node with the source of each value, or all if none is named. Only that node answers.
    pub async fn node_configs(&mut self, node_id: NodeId, keys: &[&str]) -> Result<Vec<NodeConfig>, ConnectionError> {
        let request = encode_describe(&[ConfigResource::Node(node_id)], keys, Synonyms::Included);
        self.send_request(KafkaApi::DESCRIBE_CONFIGS, request, decode_node_configs).await
    }

    /// Returns the dynamic value of a broker's `key` as it was set. Only that broker answers.
    pub async fn dynamic_config(&mut self, broker: NodeId, key: &str) -> Result<Option<String>, ConnectionError> {
        let decode = |reader: WireReader<'_>| configs::decode_dynamic_config(reader, key);
        let request = encode_describe(&[ConfigResource::Node(broker)], &[key], Synonyms::Included);
        self.send_request(KafkaApi::DESCRIBE_CONFIGS, request, decode).await
    }

    /// Sets or deletes a dynamic value. If a node has none to delete, it reloads its stores, after the response.
    pub async fn alter_config(
        &mut self,
        resource: ConfigResource<'_>,
        key: &str,
        value: Option<&str>,
    ) -> Result<(), ConnectionError> {
        let request = encode_alter(&[ConfigUpdate { resource, values: vec![(key, value.map(str::to_owned))] }]);
        let decode = |reader: WireReader<'_>| configs::decode_alter_config(reader, resource);
        self.send_request(KafkaApi::ALTER_CONFIGS, request, decode).await
    }

    /// Returns when the reassignments have begun, not when they are complete.
    pub async fn reassign_partitions(
        &mut self,
        assignments: &[ReplicaAssignment],
        count: ReplicaCount,
    ) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::ALTER_REASSIGNMENTS).await?;
        let request = reassignments::encode_alter_reassignments(api.version, assignments, count);
        let decode = |reader: WireReader<'_>| reassignments::decode_alter_reassignments(reader, api.version);
        self.send_request(api, request, decode).await
    }

    /// Returns the reassignments in progress of partitions with a replica on `broker`.
    pub async fn reassignments_of(&mut self, broker: NodeId) -> Result<OngoingReassignments, ConnectionError> {
        self.list_reassignments(&|_, _, replicas| replicas.contains(&broker)).await
    }

    pub async fn list_reassignments(
        &mut self,
        is_kept: PartitionFilter<'_>,
    ) -> Result<OngoingReassignments, ConnectionError> {
        let api = self.require_common_version(KafkaApi::LIST_REASSIGNMENTS).await?;
        let decode = |reader: WireReader<'_>| reassignments::decode_list_reassignments(reader, is_kept);
        self.send_request(api, reassignments::encode_list_reassignments(), decode).await
    }

    pub async fn elect_preferred_leaders(&mut self, partitions: &PartitionSet) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::ELECT_LEADERS).await?;
        self.send_request(api, encode_elect_leaders(PREFERRED, partitions), decode_elect_leaders).await
    }

    /// The other replicas of these partitions lose the records that their new leaders lack.
    pub async fn elect_unclean_leaders(&mut self, partitions: &PartitionSet) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::ELECT_LEADERS).await?;
        self.send_request(api, encode_elect_leaders(UNCLEAN, partitions), decode_elect_leaders).await
    }

    /// The broker must have stopped: Kafka does not check this.
    pub async fn unregister_broker(&mut self, node_id: NodeId) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::UNREGISTER_BROKER).await?;
        self.send_request(api, encode_unregister(node_id), decode_registration_change).await
    }

    /// The controller must have stopped. Needs `metadata.version` 4.4-IV2.
    pub async fn unregister_controller(&mut self, node_id: NodeId) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::UNREGISTER_CONTROLLER).await?;
        self.send_request(api, encode_unregister(node_id), decode_registration_change).await
    }

    /// Replaces the registration of a controller. One that runs registers again at once. Only the leader accepts this.
    pub async fn register_controller(
        &mut self,
        registration: &UnlimitedRegistration<'_>,
    ) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::REGISTER_CONTROLLER).await?;
        let incarnation_id = random_directory_id().map_err(ConnectionError::Other)?.uuid();
        let request = registrations::encode_controller_registration(registration, incarnation_id);
        self.send_request(api, request, decode_registration_change).await
    }

    /// Returns when the new set of voters is committed. Only the leader accepts this.
    pub async fn add_raft_voter(
        &mut self,
        cluster_id: &ClusterId,
        voter: &InitialVoter,
    ) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::ADD_RAFT_VOTER).await?;
        let request = raft_voters::encode_add_raft_voter(api.version, cluster_id, voter);
        self.send_request(api, request, raft_voters::decode_voter_change).await
    }

    /// Returns when the new set of voters is committed. Only the leader accepts this, and resigns if it is removed.
    pub async fn remove_raft_voter(
        &mut self,
        cluster_id: &ClusterId,
        voter_id: NodeId,
        directory_id: Uuid,
    ) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::REMOVE_RAFT_VOTER).await?;
        let request = raft_voters::encode_remove_raft_voter(cluster_id, voter_id, directory_id);
        self.send_request(api, request, raft_voters::decode_voter_change).await
    }

    /// Raises the finalized levels of features, or only checks whether that is possible. Only the leader accepts this.
    pub async fn update_features(
        &mut self,
        levels: &[(&str, i16)],
        validate_only: bool,
    ) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::UPDATE_FEATURES).await?;
        let request = encode_update_features(levels, validate_only);
        self.send_request(api, request, |reader| decode_update_features(reader, api.version)).await
    }

    /// Passes the ACLs of one resource, or of all, to `take`.
    pub async fn read_acls(
        &mut self,
        resource: Option<AclResource<'_>>,
        permission: AclPermission,
        take: impl FnMut(Acl<'_>),
    ) -> Result<(), ConnectionError> {
        let api = self.require_common_version(KafkaApi::DESCRIBE_ACLS).await?;
        let request = acls::encode_describe_acls(resource, permission);
        self.send_request(api, request, |reader| acls::decode_describe_acls(reader, take)).await
    }

    pub async fn create_acls(&mut self, acls: &[Acl<'_>]) -> Result<(), ConnectionError> {
        for batch in acls.chunks(acls::CREATIONS_PER_REQUEST) {
            self.send_request(KafkaApi::CREATE_ACLS, acls::encode_acls(batch), acls::decode_create_acls).await?;
        }
        Ok(())
    }

    pub async fn delete_acls(&mut self, acls: &[Acl<'_>]) -> Result<(), ConnectionError> {
        for batch in acls.chunks(acls::DELETIONS_PER_REQUEST) {
            self.send_request(KafkaApi::DELETE_ACLS, acls::encode_acls(batch), acls::decode_delete_acls).await?;
        }
        Ok(())
    }

    async fn require_common_version(&mut self, api: KafkaApi) -> Result<KafkaApi, ConnectionError> {
        self.common_version(api).await?.ok_or_else(|| {
            let want = "so it may not be a listener of a KRaft node with the right role";
            self.peer_error(Reason::PeerResponseInvalid, format!("does not support {}, {want}", api.name))
        })
    }

    async fn common_version(&mut self, api: KafkaApi) -> Result<Option<KafkaApi>, ConnectionError> {
        if self.versions.is_none() {
            self.api_versions().await?;
        }
        Ok(self.versions.as_ref().and_then(|versions| versions.common_version(api)))
    }

    /// Waits until the peer closes the connection. No request may be pending.
    pub async fn wait_until_closed(&mut self) {
        let _ = self.stream.read(&mut [0]).await;
    }

    /// Closes the connection properly, so that the peer does not log an error. Does not wait for the peer.
    pub async fn close(mut self) {
        let _ = timeout_at(self.deadline, self.stream.shutdown()).await;
    }

    async fn log_in(&mut self, login: &SaslLogin) -> Result<(), ConnectionError> {
        let mechanism = login.mechanism();
        let request = sasl::encode_sasl_handshake(mechanism);
        let enabled = self.send_request(KafkaApi::SASL_HANDSHAKE, request, sasl::decode_sasl_handshake).await?;
        if let Some(enabled) = enabled {
            let defect = format!("does not accept SASL mechanism {mechanism}; it accepts {enabled}");
            return Err(self.peer_error(Reason::SaslMechanismNotEnabled, defect));
        }
        match mechanism {
            LoginMechanism::Plain => self.authenticate(login, &sasl::plain_message(login)).await.map(drop),
            LoginMechanism::Scram(mechanism) => {
                let context = format!("cannot log in to {}", self.address);
                let random = random_bytes().map_err(|error| ConnectionError::Other(error.context(context)))?;
                let first = ScramClientFirst::new(mechanism, login.username(), login.password(), random);
                let server_first = self.authenticate(login, &first.message()).await?;
                let last = first.client_final(&server_first).map_err(|error| self.login_error(login, error))?;
                let server_final = self.authenticate(login, last.message.as_bytes()).await?;
                last.verify_server(&server_final).map_err(|error| self.login_error(login, error))
            }
        }
    }

    async fn authenticate(&mut self, login: &SaslLogin, message: &[u8]) -> Result<Vec<u8>, ConnectionError> {
        let request = sasl::encode_sasl_authenticate(message);
        match self.send_request(KafkaApi::SASL_AUTHENTICATE, request, sasl::decode_sasl_authenticate).await {
            Err(ConnectionError::Response { source, .. }) => {
                Err(self.login_error(login, ReportedError::new(source.reason(), error_chain(&source))))
            }
            other => other,
        }
    }

    fn login_error(&self, login: &SaslLogin, error: ReportedError) -> ConnectionError {
        let message = format!("the SASL login of User:{} at {} failed", login.username(), self.address);
        ConnectionError::Other(error.context(message))
    }

    fn peer_error(&self, reason: Reason, defect: impl fmt::Display) -> ConnectionError {
        ConnectionError::Other(ReportedError::new(reason, format!("{} {defect}", self.address)))
    }

    pub(super) async fn send_request<T>(
        &mut self,
        api: KafkaApi,
        body: WireWriter,
        decode: impl FnOnce(WireReader<'_>) -> Result<T, ResponseError>,
    ) -> Result<T, ConnectionError> {
        let started_at = Instant::now();
        let deadline = self.request_timeout.map_or(self.deadline, |timeout| self.deadline.min(started_at + timeout));
        // `timeout_at` would still send the request, and a write may be outdated after its deadline.
        if started_at >= deadline {
            return Err(self.timeout_error());
        }
        let response = timeout_at(deadline, self.exchange(api, body)).await;
        let outcome = if matches!(response, Ok(Ok(_))) { "response" } else { "no response" };
        tracing::debug!("{} to {}: {outcome} after {} ms", api.name, self.address, started_at.elapsed().as_millis());

        let response = response.map_err(|_| self.timeout_error())??;
        let decoded = api.response_body(&response, self.correlation_id).and_then(decode);
        decoded.map_err(|error| self.response_error(api, error))
    }

    /// Sends a request and returns the response without its length prefix.
    async fn exchange(&mut self, api: KafkaApi, body: WireWriter) -> Result<Vec<u8>, ConnectionError> {
        let length = self.begin_exchange(api, body, api.max_response_bytes()).await?;
        let mut response = vec![0; length];
        self.stream.read_exact(&mut response).await.map_err(|error| self.stream_error(error))?;
        Ok(response)
    }

    /// Sends a request and returns the length of the response.
    async fn begin_exchange(
        &mut self,
        api: KafkaApi,
        body: WireWriter,
        max_bytes: usize,
    ) -> Result<usize, ConnectionError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let request = api.encode_request(self.correlation_id, body);
        let sent = match self.stream.write_all(&request).await {
            Ok(()) => self.stream.flush().await,
            failed => failed,
        };
        let mut length = [0; 4];
        match (sent, self.stream.read_exact(&mut length).await) {
            (Ok(()), Ok(_)) => {}
            // A peer that rejects the client may close the connection before the request is written. The reason then
            // only comes from reading.
            (_, Err(error)) | (Err(error), Ok(_)) => return Err(self.stream_error(error)),
        }
        // A TLS alert begins with 21 and major version 3. As a length that would be 337 MB.
        if length.starts_with(&[21, 3]) {
            return Err(self.peer_error(Reason::TlsHandshakeFailed, "requires TLS, but the connection did not use TLS"));
        }
        let length = u32::from_be_bytes(length) as usize;
        if length > max_bytes {
            let defect = format!("announces a response of {length} bytes, expected at most {max_bytes}");
            return Err(self.peer_error(Reason::PeerResponseInvalid, defect));
        }
        Ok(length)
    }

    /// Receives and decodes the next element of a response.
    async fn receive<T>(
        &mut self,
        api: KafkaApi,
        response: &mut PartialResponse,
        decode: impl Fn(&mut WireReader<'_>) -> Result<T, ResponseError>,
    ) -> Result<T, ConnectionError> {
        loop {
            if let Some(element) = response.decode(&decode).map_err(|error| self.response_error(api, error))? {
                return Ok(element);
            }

            // The agent answers probes on the same thread.
            yield_now().await;
            let read = timeout(CLIENT_TIMEOUT, self.stream.read_exact(response.next_chunk())).await;
            read.map_err(|_| self.timeout_error())?.map_err(|error| self.stream_error(error))?;
        }
    }

    fn timeout_error(&self) -> ConnectionError {
        ConnectionError::ResponseTimedOut { address: self.address.clone() }
    }

    fn response_error(&self, api: KafkaApi, error: ResponseError) -> ConnectionError {
        let source = self.principal.explain_denial(api, error);
        ConnectionError::Response { address: self.address.clone(), wanted: api.name, source }
    }

    /// A TLS alert arrives as an `io::Error` that contains a TLS error.
    fn stream_error(&self, source: io::Error) -> ConnectionError {
        let (address, presented) = (self.address.clone(), self.presented.clone());
        if source.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) {
            ConnectionError::Tls { address, presented, source }
        } else {
            ConnectionError::ConnectionClosed { address, source }
        }
    }
}

pub fn random_cluster_id() -> Result<ClusterId, ReportedError> {
    random_id(ClusterId::from_random)
}

pub fn random_directory_id() -> Result<DirectoryId, ReportedError> {
    random_id(DirectoryId::from_random)
}

/// Repeats until an id is usable. One in 64 begins with a dash, so a hundred failures in a row mean that the numbers
/// are not random.
fn random_id<T>(from_random: fn([u8; 16]) -> Option<T>) -> Result<T, ReportedError> {
    for _ in 0..100 {
        if let Some(id) = from_random(random_bytes()?) {
            return Ok(id);
        }
    }
    Err(no_random_numbers())
}

pub fn random_bytes<const N: usize>() -> Result<[u8; N], ReportedError> {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).map_err(|_| no_random_numbers())?;
    Ok(bytes)
}

fn no_random_numbers() -> ReportedError {
    ReportedError::new(Reason::RandomNumbersUnavailable, "the operating system provides no random numbers")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_that_are_not_random_are_an_error() {
        assert!(random_id(|_| None::<ClusterId>).is_err());
    }
}
