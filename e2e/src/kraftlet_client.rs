//! Tests kraftlet's own Kafka client, which init, sidecar and doctor use, with real Kafka.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Error, Result};
use kraftlet::base::{HasReason, error_chain};
use kraftlet::kafka::{
    ConnectionError, Endpoint, EndpointTls, EndpointType, KafkaConnection, LoginMechanism, NodeId, SaslLogin,
    describe_quorum,
};
use kraftlet::pki::{Fingerprint, TlsClient, parse_pem, read_keystore_pem, tls_client};
use kraftlet::reload;
use kraftlet::reload::{ExpectedLeaf, ListenerCheck, ListenerName, ListenerVerdict};
use tokio::runtime::Runtime;
use tokio::time::Instant;

use crate::wait;

/// Long enough for any machine. Only a failure takes so long.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The agent's default: twice the number of network threads of a listener.
const HANDSHAKES: usize = 6;

/// kraftlet's Kafka client with the stores of a node and, optionally, a SASL login.
pub struct KraftletClient {
    tls: TlsClient,
    leaf: Fingerprint,
    login: Option<SaslLogin>,
    runtime: Runtime,
}

impl KraftletClient {
    /// Reads `keystore.pem` and `truststore.pem` from a folder.
    pub fn read(stores: &Path) -> Result<Self> {
        let keystore = std::fs::read(stores.join("keystore.pem"))?;
        let (key, chain) =
            read_keystore_pem(&keystore).context("keystore.pem contains no private key with a certificate chain")?;
        let anchors = parse_pem(&std::fs::read(stores.join("truststore.pem"))?)?;
        let leaf = chain.first().context("keystore.pem contains no leaf")?.fingerprint();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Self { tls: tls_client(&key, &chain, &anchors)?, leaf, login: None, runtime })
    }

    /// Adds a SASL login. `mechanism` is `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    pub fn with_login(self, mechanism: &str, user: &str, password: &str) -> Result<Self> {
        let mechanism = match mechanism {
            "PLAIN" => LoginMechanism::Plain,
            scram => LoginMechanism::Scram(scram.parse()?),
        };
        Ok(Self { login: Some(SaslLogin::new(mechanism, user, password.to_owned().into())?), ..self })
    }

    pub fn leaf(&self) -> Fingerprint {
        self.leaf
    }

    /// Sends a DescribeQuorum request. The outer error means that the address is invalid.
    pub fn quorum(&self, address: &str) -> Result<Result<()>> {
        let endpoint = self.endpoint(address)?;
        let response = self.runtime.block_on(describe_quorum(&endpoint, deadline()));
        Ok(response.map(drop).map_err(|error| request_error(error.reason().name(), &error)))
    }

    /// One line for each partition of every topic, as in `demo-0: has leader, 3 replicas, 3 in sync,
    /// min.insync.replicas 2`.
    pub fn topics(&self, address: &str) -> Result<Vec<String>> {
        self.query(address, topics)
    }

    /// The node ids of all registered brokers or controllers. Kafka before 4.0 omits stopped brokers.
    pub fn registered(&self, address: &str, nodes: EndpointType) -> Result<BTreeSet<i32>> {
        let listed = self.query(address, async |connection| connection.registered_nodes(nodes).await)?;
        Ok(listed.iter().map(|one| one.node_id.get()).collect())
    }

    /// The value of a key of a topic.
    pub fn topic_config(&self, address: &str, topic: &str, key: &str) -> Result<String> {
        let values =
            self.query(address, async |one| one.topic_configs(&[topic], key, |text| Ok(text.to_owned())).await);
        values?.remove(topic).with_context(|| format!("there is no topic {topic}"))
    }

    /// Sends requests on a new connection.
    pub fn query<T>(
        &self,
        address: &str,
        requests: impl AsyncFnOnce(&mut KafkaConnection) -> Result<T, ConnectionError>,
    ) -> Result<T> {
        let endpoint = self.endpoint(address)?;
        let response = self.runtime.block_on(async {
            let mut connection = KafkaConnection::open(&endpoint, deadline()).await?;
            let response = requests(&mut connection).await;
            connection.close().await;
            response
        });
        response.map_err(|error| request_error(error.reason().name(), &error))
    }

    /// Makes several handshakes with each address, and verifies that all present the leaf of the client's keystore.
    /// The inner error describes what they presented.
    pub fn verify(&self, addresses: &[&str]) -> Result<Result<()>> {
        let mut checks = Vec::new();
        for address in addresses {
            checks.push(ListenerCheck {
                listener: (*address).to_owned(),
                endpoint: Endpoint { login: None, ..self.endpoint(address)? },
                handshakes: HANDSHAKES,
                extra_time: Duration::ZERO,
                expected: ExpectedLeaf {
                    leaf: self.leaf,
                    issuers: Vec::new(),
                    previous: None,
                    is_client_trusted: true,
                },
            });
        }
        let reports = self.runtime.block_on(reload::verify_listeners(&checks, deadline()));
        let verified = reports.iter().all(|one| one.verdict == ListenerVerdict::Served);
        Ok(wait::holds(verified, || reports.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")))
    }

    pub fn is_trusted_by(&self, address: &str) -> Result<bool> {
        let endpoint = self.endpoint(address)?;
        Ok(self.runtime.block_on(reload::probe(&endpoint, deadline())).accepts_leaf)
    }

    /// Makes a broker or a combined node reload its stores. The outer error means that the address is invalid.
    pub fn reload_itself(&self, node_id: i32, address: &str) -> Result<Result<()>> {
        let (endpoint, node_id): (_, NodeId) = (self.endpoint(address)?, node_id.try_into()?);
        let listener = ListenerName::new("INTERNAL");
        let result = self.runtime.block_on(reload::reload_broker(&endpoint, node_id, &listener, deadline()));
        Ok(result.map_err(|error| request_error(error.reason().name(), &error)))
    }

    /// Makes a dedicated controller reload its stores. The request goes to the active controller, which must be among
    /// `addresses`. The outer error means that an address is invalid.
    pub fn reload_controller(&self, node_id: i32, release: &str, addresses: &[&str]) -> Result<Result<()>> {
        let node_id: NodeId = node_id.try_into()?;
        let controllers = addresses.iter().map(|one| self.endpoint(one)).collect::<Result<Vec<_>>>()?;
        let (listener, release) = (ListenerName::new("CONTROLLER"), Some(release.parse()?));
        let result = reload::reload_controller(&controllers, node_id, &listener, release, deadline());
        let result = self.runtime.block_on(result);
        Ok(result.map_err(|error| request_error(error.reason().name(), &error)))
    }

    fn endpoint(&self, address: &str) -> Result<Endpoint> {
        let (host, _) = address.rsplit_once(':').with_context(|| format!("{address} is not HOST:PORT"))?;
        let tls = EndpointTls::new(self.tls.clone(), host).with_context(|| format!("{host} is not a host name"))?;
        Ok(Endpoint { address: address.to_owned(), tls: Some(tls), login: self.login.clone() })
    }
}

/// An error with the reason, as in logs and metrics, and the message.
fn request_error(reason: &str, error: &dyn std::error::Error) -> Error {
    Error::msg(format!("{reason}: {}", error_chain(error)))
}

fn deadline() -> Instant {
    Instant::now() + TIMEOUT
}

/// One line for each partition.
async fn topics(connection: &mut KafkaConnection) -> Result<Vec<String>, ConnectionError> {
    let mut topics = Vec::new();
    connection.read_visible_topics(|topic| topics.push(topic)).await?;
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let min_insync = connection.min_insync_replicas(&names).await?;

    let mut lines = Vec::new();
    for topic in &topics {
        let min = min_insync.get(&topic.name).copied().unwrap_or_default();
        for partition in &topic.partitions {
            let leader = if partition.leader.is_some() { "has leader" } else { "no leader" };
            let (replicas, in_sync) = (partition.replicas.len(), partition.isr.len());
            let name = format!("{}-{}", topic.name, partition.index);
            lines.push(format!("{name}: {leader}, {replicas} replicas, {in_sync} in sync, min.insync.replicas {min}"));
        }
    }
    Ok(lines)
}
