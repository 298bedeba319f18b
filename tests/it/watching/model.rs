//! A model of a large cluster on loopback: each listener is a broker and the leader of the quorum. It counts requests and
//! bytes. The messages are those of the crate `kafka-protocol`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerId, DescribeClusterResponse, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribeLogDirsResponse, DescribeQuorumResponse, FetchRequest, FetchResponse, ListPartitionReassignmentsResponse,
    MetadataRequest, MetadataResponse, RequestHeader, TopicName, api_versions_response, describe_cluster_response,
    describe_configs_response, describe_log_dirs_response, describe_quorum_response, fetch_response, metadata_response,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use kraftlet::kafka::{BatchKind, Endpoint, Record, RecordBatch, Uuid, WireWriter};

pub(crate) const PARTITIONS_PER_TOPIC: i32 = 10;

#[derive(Clone)]
pub(crate) struct ModelCluster(Arc<Mutex<ModelState>>);

/// Topics are numbered from 1. The log directories are those of broker 0.
#[derive(Default)]
pub(crate) struct ModelState {
    brokers: i32,
    topics: u32,
    /// The replicas and the in-sync replicas of partitions that have changed.
    changed: BTreeMap<(u32, i32), (Vec<i32>, Vec<i32>)>,
    min_isr: BTreeMap<u32, u32>,
    deleted: BTreeSet<u32>,
    /// One record in each batch.
    log: Vec<Vec<u8>>,
    pub(crate) hidden: BTreeSet<u32>,
    pub(crate) has_offline_log_dir: bool,
    pub(crate) denies_fetch: bool,
    pub(crate) traffic: ModelTraffic,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ModelTraffic {
    pub(crate) requests: usize,
    /// Of requests and responses, without TLS.
    pub(crate) bytes: usize,
    /// The requests that ask for all topics of the cluster.
    pub(crate) requests_for_all: usize,
}

impl ModelCluster {
    pub(crate) fn new(brokers: i32, topics: u32) -> Self {
        let mut state = ModelState { brokers, topics, ..ModelState::default() };
        state.pass_seconds(1);
        Self(Arc::new(Mutex::new(state)))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, ModelState> {
        self.0.lock().unwrap()
    }

    /// Opens a listener whose broker is so many records behind.
    pub(crate) fn listen(&self, lag: i64) -> Endpoint {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let cluster = self.clone();
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let cluster = cluster.clone();
                thread::spawn(move || cluster.serve(stream, lag));
            }
        });
        Endpoint { address, tls: None, login: None }
    }

    fn serve(&self, mut stream: TcpStream, lag: i64) -> std::io::Result<()> {
        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length)?;
            let mut request = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut request)?;
            let mut body = &request[..];
            let header = RequestHeader::decode(&mut body, 2).unwrap();
            let api = ApiKey::try_from(header.request_api_key).unwrap();
            let mut response = header.correlation_id.to_be_bytes().to_vec();
            if api != ApiKey::ApiVersions {
                response.push(0);
            }
            let mut state = self.state();
            response.extend(state.respond(api, header.request_api_version, body, lag));
            state.traffic.requests += 1;
            state.traffic.bytes += 8 + request.len() + response.len();
            drop(state);
            stream.write_all(&[&(response.len() as u32).to_be_bytes()[..], &response].concat())?;
        }
    }
}

impl ModelState {
    pub(crate) fn high_watermark(&self) -> i64 {
        self.log.len() as i64
    }

    /// An idle controller writes two `NoOpRecord`s each second.
    pub(crate) fn pass_seconds(&mut self, seconds: u64) {
        for _ in 0..2 * seconds {
            self.append(20, |body| body.no_tagged_fields());
        }
    }

    /// The replicas of a topic are on as many brokers as possible, so that a broker has as many topics as possible.
    pub(crate) fn partition(&self, topic: u32, index: i32) -> (Vec<i32>, Vec<i32>) {
        if let Some(changed) = self.changed.get(&(topic, index)) {
            return changed.clone();
        }
        let replica = |position| (topic as i32 + index + position * (self.brokers / 3)) % self.brokers;
        let replicas: Vec<i32> = (0..3).map(replica).collect();
        (replicas.clone(), replicas)
    }

    pub(crate) fn change_partition(&mut self, topic: u32, index: i32, replicas: &[i32], isr: &[i32]) {
        let mut lists = vec![(0, isr)];
        if self.partition(topic, index).0 != replicas {
            lists.push((2, replicas));
        }
        self.changed.insert((topic, index), (replicas.to_vec(), isr.to_vec()));
        self.append(5, |body| {
            body.i32(index).uuid(topic_id(topic)).unsigned_varint(lists.len() as u32);
            for (tag, ids) in lists {
                body.unsigned_varint(tag).unsigned_varint(1 + 4 * ids.len() as u32).compact_length(ids.len());
                for id in ids {
                    body.i32(*id);
                }
            }
            body
        });
    }

    pub(crate) fn set_min_isr(&mut self, topic: u32, count: u32) {
        self.min_isr.insert(topic, count);
        self.append(4, |body| body.i8(2).compact_string(&name(topic)).compact_string("min.insync.replicas"));
    }

    /// Its logs remain, as they do for a moment in Kafka.
    pub(crate) fn delete_topic(&mut self, topic: u32) {
        self.deleted.insert(topic);
        self.append(9, |body| body.uuid(topic_id(topic)));
    }

    fn append(&mut self, record_type: u32, write: impl FnOnce(&mut WireWriter) -> &mut WireWriter) {
        let mut value = WireWriter::new();
        write(value.unsigned_varint(1).unsigned_varint(record_type).unsigned_varint(0));
        let records = vec![Record { key: None, value: Some(value.into_bytes()) }];
        let batch = RecordBatch { base_offset: self.high_watermark(), kind: BatchKind::Data, timestamp_ms: 0, records };
        self.log.push(batch.encode());
    }

    fn respond(&mut self, api: ApiKey, version: i16, mut body: &[u8], lag: i64) -> Vec<u8> {
        let body = &mut body;
        match api {
            ApiKey::ApiVersions => encode(&self.api_versions(lag), version),
            ApiKey::Fetch => encode(&self.fetch(&FetchRequest::decode(body, version).unwrap()), version),
            ApiKey::Metadata => encode(&self.metadata(MetadataRequest::decode(body, version).unwrap()), version),
            ApiKey::DescribeConfigs => {
                encode(&self.configs(DescribeConfigsRequest::decode(body, version).unwrap()), version)
            }
            ApiKey::DescribeLogDirs => encode(&self.log_dirs(), version),
            ApiKey::DescribeCluster => encode(&self.cluster(), version),
            ApiKey::DescribeQuorum => encode(&self.quorum(), version),
            ApiKey::ListPartitionReassignments => encode(&ListPartitionReassignmentsResponse::default(), version),
            other => panic!("unexpected request {other:?}"),
        }
    }

    /// Kafka has about 75 requests.
    fn api_versions(&self, lag: i64) -> ApiVersionsResponse {
        let api = |key: i16| {
            let newest = if key == ApiKey::DescribeLogDirs as i16 { 4 } else { 13 };
            api_versions_response::ApiVersion::default().with_api_key(key).with_max_version(newest)
        };
        let last_key = ApiKey::DescribeTopicPartitions as i16;
        let response = ApiVersionsResponse::default().with_api_keys((0..=last_key).map(api).collect());
        response.with_finalized_features_epoch(self.high_watermark() - 1 - lag)
    }

    fn fetch(&self, request: &FetchRequest) -> FetchResponse {
        if self.denies_fetch {
            return FetchResponse::default().with_error_code(31);
        }
        let topic = &request.topics[0];
        let records = self.log[topic.partitions[0].fetch_offset as usize..].concat();
        let partition = fetch_response::PartitionData::default().with_records(Some(records.into()));
        let topic = fetch_response::FetchableTopicResponse::default().with_topic_id(topic.topic_id);
        FetchResponse::default().with_responses(vec![topic.with_partitions(vec![partition])])
    }

    fn visible_topics(&self) -> impl Iterator<Item = u32> {
        (1..=self.topics).filter(|topic| !self.hidden.contains(topic) && !self.deleted.contains(topic))
    }

    fn error_code(&self, topic: u32) -> i16 {
        if self.hidden.contains(&topic) {
            29
        } else if topic == 0 || self.deleted.contains(&topic) {
            3
        } else {
            0
        }
    }

    fn metadata(&mut self, request: MetadataRequest) -> MetadataResponse {
        self.traffic.requests_for_all += usize::from(request.topics.is_none());
        let mut topics = Vec::new();
        for topic in request.topics.iter().flatten() {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            topics.push(if name.is_empty() { topic.topic_id.as_u128() as u32 } else { number(name) });
        }
        if request.topics.is_none() {
            topics.extend(self.visible_topics());
        }
        let describe = |topic: u32| {
            let partition = |index| {
                let (replicas, isr) = self.partition(topic, index);
                metadata_response::MetadataResponsePartition::default()
                    .with_partition_index(index)
                    .with_leader_id(isr[0].into())
                    .with_replica_nodes(broker_ids(&replicas))
                    .with_isr_nodes(broker_ids(&isr))
            };
            let count = if self.error_code(topic) == 0 { PARTITIONS_PER_TOPIC } else { 0 };
            metadata_response::MetadataResponseTopic::default()
                .with_error_code(self.error_code(topic))
                .with_name(Some(topic_name(topic)))
                .with_topic_id(format!("{topic:032x}").parse().unwrap())
                .with_partitions((0..count).map(partition).collect())
        };
        let broker = |id| metadata_response::MetadataResponseBroker::default().with_host(host(id)).with_rack(rack(id));
        let response = MetadataResponse::default().with_brokers((0..self.brokers).map(broker).collect());
        response.with_topics(topics.into_iter().map(describe).collect())
    }

    fn configs(&self, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
        let mut results = Vec::new();
        for resource in request.resources {
            let topic = number(resource.resource_name.as_str());
            let config = |key: StrBytes| {
                let min_isr = self.min_isr.get(&topic).unwrap_or(&2).to_string();
                let value = if key.as_str() == "min.insync.replicas" { min_isr } else { String::new() };
                let config = describe_configs_response::DescribeConfigsResourceResult::default().with_name(key);
                config.with_value(Some(StrBytes::from_string(value)))
            };
            let mut result =
                describe_configs_response::DescribeConfigsResult::default().with_resource_name(resource.resource_name);
            if resource.resource_type == 2 {
                result.error_code = self.error_code(topic);
                result.configs = resource.configuration_keys.into_iter().flatten().map(config).collect();
            }
            results.push(result);
        }
        DescribeConfigsResponse::default().with_results(results)
    }

    fn log_dirs(&self) -> DescribeLogDirsResponse {
        let mut dir = describe_log_dirs_response::DescribeLogDirsResult::default().with_log_dir("/data".into());
        if self.has_offline_log_dir {
            return DescribeLogDirsResponse::default().with_results(vec![dir.with_error_code(56)]);
        }
        for topic in 1..=self.topics {
            let own = (0..PARTITIONS_PER_TOPIC).filter(|index| self.partition(topic, *index).0.contains(&0));
            let partition =
                |index| describe_log_dirs_response::DescribeLogDirsPartition::default().with_partition_index(index);
            let partitions: Vec<_> = own.map(partition).collect();
            if !partitions.is_empty() {
                let topic = describe_log_dirs_response::DescribeLogDirsTopic::default().with_name(topic_name(topic));
                dir.topics.push(topic.with_partitions(partitions));
            }
        }
        DescribeLogDirsResponse::default().with_results(vec![dir])
    }

    fn cluster(&self) -> DescribeClusterResponse {
        let broker = |id: i32| {
            let broker = describe_cluster_response::DescribeClusterBroker::default().with_broker_id(id.into());
            broker.with_host(host(id)).with_port(9091).with_rack(rack(id))
        };
        DescribeClusterResponse::default().with_brokers((0..self.brokers).map(broker).collect())
    }

    fn quorum(&self) -> DescribeQuorumResponse {
        let replica = |id: i32| describe_quorum_response::ReplicaState::default().with_replica_id(id.into());
        let partition = describe_quorum_response::PartitionData::default()
            .with_leader_id(1000.into())
            .with_current_voters((1000..1003).map(replica).collect())
            .with_observers((0..self.brokers).map(replica).collect());
        let topic =
            describe_quorum_response::TopicData::default().with_topic_name(TopicName("__cluster_metadata".into()));
        DescribeQuorumResponse::default().with_topics(vec![topic.with_partitions(vec![partition])])
    }
}

fn encode(message: &impl Encodable, version: i16) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes, version).unwrap();
    bytes
}

/// With 20 characters.
pub(crate) fn name(topic: u32) -> String {
    format!("shop.orders.v1.{topic:05}")
}

/// Zero for the name of no topic.
fn number(name: &str) -> u32 {
    name.strip_prefix("shop.orders.v1.").map_or(0, |digits| digits.parse().unwrap())
}

fn topic_name(topic: u32) -> TopicName {
    StrBytes::from_string(name(topic)).into()
}

fn topic_id(topic: u32) -> Uuid {
    Uuid(u128::from(topic).to_be_bytes())
}

fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn host(broker: i32) -> StrBytes {
    StrBytes::from_string(format!("events-broker-{broker}.events.kafka.svc.cluster.local"))
}

fn rack(broker: i32) -> Option<StrBytes> {
    Some(StrBytes::from_string(format!("eu-west-1{}", broker % 3)))
}
