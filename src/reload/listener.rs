//! A node's listeners as its `server.properties` defines them, and how this pod connects to them.
//!
//! The rules are those of KafkaConfig, SocketServerConfigs and ChannelBuilders. The agent connects to the bound
//! address, but verifies the host name that peers and clients use, because the certificate is issued for that name.

use std::time::SystemTime;

use crate::base::{NamedEnum, Reason, ReportedError};
use crate::cluster::{ClientAuth, SecurityProtocol, host_port};
use crate::kafka::NodeId;
use crate::pki::Host;
use crate::reload::node_properties::{ListenerName, NodeProperties, invalid_property, missing_property};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeListener {
    pub name: ListenerName,
    pub purpose: ListenerPurpose,
    /// The host to connect to from this pod: the bound host, or loopback if all addresses are bound.
    pub host: String,
    pub port: u16,
    /// The host name to verify: the advertised host, the host of the node's own entry in `controller.quorum.voters`,
    /// or the bound host. `None` if Kafka advertises the machine's host name, which the properties do not contain, or
    /// if no certificate can cover the name.
    pub tls_name: Option<Host>,
    pub security_protocol: SecurityProtocol,
    pub client_auth: ClientAuth,
    /// Each network thread has its own TLS settings.
    pub network_threads: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerPurpose {
    /// The controller quorum, and brokers that connect to it.
    Controllers,
    /// The inter-broker listener. Clients may use it too.
    Brokers,
    Clients,
}

impl ListenerPurpose {
    /// Whether a listener whose leaf expires at `not_after` accepts a new leaf on request. On the inter-broker
    /// listener, Kafka first makes handshakes between the old leaf and the new one in both directions, and keeps the
    /// old one if they fail (`SslFactory.createNewSslEngineFactory`). With an expired leaf they always fail.
    pub fn accepts_new_leaf(self, not_after: SystemTime, now: SystemTime) -> bool {
        self != Self::Brokers || now < not_after
    }
}

impl NodeListener {
    /// `host:port`, with an IPv6 address in brackets.
    pub fn address(&self) -> String {
        host_port(&self.host, self.port)
    }
}

/// The default of `num.network.threads` (ServerConfigs.NUM_NETWORK_THREADS_DEFAULT in SocketServerConfigs).
const NETWORK_THREADS: u32 = 3;

/// Limits the number of handshakes that a file can cause. The busiest brokers use some tens of threads.
const MAX_NETWORK_THREADS: u32 = 1024;

/// In the order of the file.
pub(crate) fn listeners(properties: &NodeProperties) -> Result<Vec<NodeListener>, ReportedError> {
    let bound = listener_uris(properties, "listeners")?;
    if bound.is_empty() {
        return Err(missing_property("listeners"));
    }
    // KafkaConfig.effectiveAdvertisedBrokerListeners: the default is the bound address.
    let advertised = listener_uris(properties, "advertised.listeners")?;
    let controllers = controller_listener_names(properties);
    let inter_broker = inter_broker_listener_name(properties);
    let mut listeners = Vec::new();
    for (name, host, port) in bound {
        let security_protocol = security_protocol(properties, &name)?;
        let (purpose, voter_host) = if controllers.contains(&name) {
            // In a static quorum, peers connect to the node's own entry in the list of voters.
            let address = voter_address(properties).and_then(host_and_port);
            (ListenerPurpose::Controllers, address.map(|(host, _port)| host))
        } else if name == inter_broker {
            (ListenerPurpose::Brokers, None)
        } else {
            (ListenerPurpose::Clients, None)
        };
        let advertised_host = advertised.iter().find(|one| one.0 == name).map(|(_name, host, _port)| host.clone());
        let tls_name_candidates = [advertised_host, voter_host, Some(host.clone())];
        let tls_name = tls_name_candidates.into_iter().flatten().find(|host| !is_wildcard(host));
        listeners.push(NodeListener {
            purpose,
            host: connect_host(&host),
            port,
            tls_name: tls_name.and_then(|host| host.parse().ok()),
            security_protocol,
            client_auth: client_auth(properties, &name, security_protocol)?,
            network_threads: network_threads(properties, &name)?,
            name,
        });
    }
    Ok(listeners)
}

/// The names in `controller.listener.names`. Clients of the quorum use the settings of the first one.
pub(crate) fn controller_listener_names(properties: &NodeProperties) -> Vec<ListenerName> {
    properties.list("controller.listener.names").into_iter().map(ListenerName::new).collect()
}

/// The name of the inter-broker listener, which defaults to the name of its security protocol.
pub(crate) fn inter_broker_listener_name(properties: &NodeProperties) -> ListenerName {
    let keys = ["inter.broker.listener.name", "security.inter.broker.protocol"];
    ListenerName::new(keys.into_iter().find_map(|key| properties.value(key)).unwrap_or("PLAINTEXT"))
}

/// `node.id`, or its older name `broker.id` (KafkaConfig.populateSynonyms).
pub(crate) fn node_id(properties: &NodeProperties) -> Result<NodeId, ReportedError> {
    let text = properties.value("node.id").or_else(|| properties.value("broker.id"));
    let text = text.ok_or_else(|| missing_property("node.id"))?;
    text.parse().map_err(|_| invalid_property("node.id", text, "a whole number from 0 to 2147483647"))
}

/// The address in the node's own entry in `controller.quorum.voters`.
pub(crate) fn voter_address(properties: &NodeProperties) -> Option<&str> {
    let node_id = node_id(properties).ok()?;
    let voters = properties.list("controller.quorum.voters").into_iter();
    let mut voters = voters.filter_map(|voter| voter.split_once('@'));
    voters.find(|(id, _address)| id.parse() == Ok(node_id)).map(|(_id, address)| address)
}

/// The security protocol of a listener, even if this node does not bind it: a broker names the controllers' listener.
pub(crate) fn security_protocol(
    properties: &NodeProperties,
    listener: &ListenerName,
) -> Result<SecurityProtocol, ReportedError> {
    const KEY: &str = "listener.security.protocol.map";
    const WANTED: &str = "name:protocol pairs with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
    for pair in properties.list(KEY) {
        let invalid = || invalid_property(KEY, pair, WANTED);
        let (name, protocol) = pair.split_once(':').ok_or_else(invalid)?;
        if ListenerName::new(name) == *listener {
            return SecurityProtocol::from_name(protocol.trim()).ok_or_else(invalid);
        }
    }
    // The default map has each protocol as a listener name. A controller listener is then PLAINTEXT unless another
    // listener has TLS or SASL (KafkaConfig.effectiveListenerSecurityProtocolMap).
    if properties.value(KEY).is_none() {
        if let Some(protocol) = SecurityProtocol::from_name(listener.as_str()) {
            return Ok(protocol);
        }
        let names = properties.list("listeners").into_iter().filter_map(|uri| uri.split("://").next());
        let mut protocols = names.filter_map(|name| SecurityProtocol::from_name(&name.to_uppercase()));
        if controller_listener_names(properties).contains(listener)
            && protocols.all(|protocol| protocol == SecurityProtocol::Plaintext)
        {
            return Ok(SecurityProtocol::Plaintext);
        }
    }
    Err(ReportedError::new(Reason::ListenerProtocolUnknown, format!("listener {listener} has no entry in {KEY}")))
}

/// The elements `name://host:port` of a list. The host may be empty.
pub fn listener_uris(
    properties: &NodeProperties,
    key: &str,
) -> Result<Vec<(ListenerName, String, u16)>, ReportedError> {
    let parse = |text: &str| {
        let (name, address) = text.split_once("://")?;
        let (host, port) = host_and_port(address).filter(|(_host, port)| *port > 0)?;
        Some((ListenerName::new(name), host, port))
    };
    let wanted = "name://host:port with a port from 1 to 65535";
    properties.list(key).iter().map(|text| parse(text).ok_or_else(|| invalid_property(key, text, wanted))).collect()
}

/// The host, without the brackets of an IPv6 address, and the port.
pub fn host_and_port(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
}

/// Whether a listener with this host is bound to all addresses.
pub fn is_wildcard(host: &str) -> bool {
    matches!(host, "" | "0.0.0.0" | "::" | "0:0:0:0:0:0:0:0")
}

/// A server that binds all addresses also accepts connections on loopback.
fn connect_host(bound: &str) -> String {
    match bound {
        "::" | "0:0:0:0:0:0:0:0" => "::1".to_owned(),
        bound if is_wildcard(bound) => "127.0.0.1".to_owned(),
        bound => bound.to_owned(),
    }
}

/// On SASL_SSL only the listener's own property counts (ChannelBuilders.create ignores the general one).
fn client_auth(
    properties: &NodeProperties,
    listener: &ListenerName,
    protocol: SecurityProtocol,
) -> Result<ClientAuth, ReportedError> {
    let own = listener.key("ssl.client.auth");
    let value = match protocol {
        SecurityProtocol::Ssl => properties.listener_value(listener, "ssl.client.auth"),
        SecurityProtocol::SaslSsl => properties.value(&own),
        SecurityProtocol::Plaintext | SecurityProtocol::SaslPlaintext => None,
    };
    let value = value.unwrap_or("none").to_ascii_lowercase();
    ClientAuth::from_name(&value).ok_or_else(|| invalid_property(&own, &value, "required, requested or none"))
}

fn network_threads(properties: &NodeProperties, listener: &ListenerName) -> Result<u32, ReportedError> {
    const KEY: &str = "num.network.threads";
    let Some(text) = properties.listener_value(listener, KEY) else { return Ok(NETWORK_THREADS) };
    let count = text.parse().ok().filter(|count| (1..=MAX_NETWORK_THREADS).contains(count));
    count.ok_or_else(|| invalid_property(&listener.key(KEY), text, "a whole number from 1 to 1024"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::HasReason;

    fn found(lines: &str) -> Result<Vec<String>, String> {
        let properties = NodeProperties::parse(lines.as_bytes()).unwrap();
        let shown = |one: NodeListener| {
            let name = one.tls_name.map_or("?".to_owned(), |name| name.to_string());
            format!(
                "{} {:?} {} as {name} {} {:?} x{}",
                one.name,
                one.purpose,
                host_port(&one.host, one.port),
                one.security_protocol,
                one.client_auth,
                one.network_threads
            )
        };
        let listeners = listeners(&properties).map_err(|error| format!("{}: {error}", error.reason().name()))?;
        Ok(listeners.into_iter().map(shown).collect())
    }

    fn check(lines: &str, want: &[&str]) {
        assert_eq!(found(lines).unwrap(), want, "{lines}");
    }

    #[test]
    fn combined_node_has_listeners_of_all_purposes() {
        check(
            "node.id=1\nlisteners=CONTROLLER://0.0.0.0:9093,INTERNAL://:9092,EXTERNAL://[::]:9094\n\
             advertised.listeners=INTERNAL://kafka-0.kafka:9092,EXTERNAL://[fd00::1]:30001\n\
             controller.quorum.voters=11@kafka-10.kafka:9093,1@kafka-0.kafka:9093\n\
             listener.security.protocol.map=controller:SSL, INTERNAL:SASL_SSL, EXTERNAL:SASL_SSL\n\
             controller.listener.names=CONTROLLER\ninter.broker.listener.name=INTERNAL\nssl.client.auth=required\n\
             listener.name.external.ssl.client.auth=REQUESTED\nnum.network.threads=2\nlistener.name.external.num.network.threads=5",
            &[
                "CONTROLLER Controllers 127.0.0.1:9093 as kafka-0.kafka SSL Required x2",
                "INTERNAL Brokers 127.0.0.1:9092 as kafka-0.kafka SASL_SSL None x2",
                "EXTERNAL Clients [::1]:9094 as fd00::1 SASL_SSL Requested x5",
            ],
        );
    }

    #[test]
    fn without_a_map_listener_names_are_protocols() {
        check(
            "listeners=SSL://b:9092,PLAINTEXT://:9091",
            &["SSL Clients b:9092 as b SSL None x3", "PLAINTEXT Brokers 127.0.0.1:9091 as ? PLAINTEXT None x3"],
        );
        check(
            "listeners=C://c:1,PLAINTEXT://b:2\ncontroller.listener.names=C",
            &["C Controllers c:1 as c PLAINTEXT None x3", "PLAINTEXT Brokers b:2 as b PLAINTEXT None x3"],
        );
    }

    #[test]
    fn only_the_inter_broker_listener_keeps_an_expired_leaf() {
        let end = SystemTime::UNIX_EPOCH + Duration::from_secs(10);
        let check = |purpose: ListenerPurpose, seconds, want| {
            let now = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
            assert_eq!(purpose.accepts_new_leaf(end, now), want, "{purpose:?} at {seconds} s");
        };
        check(ListenerPurpose::Brokers, 9, true);
        check(ListenerPurpose::Brokers, 10, false);
        check(ListenerPurpose::Controllers, 11, true);
        check(ListenerPurpose::Clients, 11, true);
    }

    #[test]
    fn invalid_properties_are_refused_with_their_key() {
        let check = |lines: &str, want: &str| assert_eq!(found(lines).unwrap_err(), want, "{lines}");
        check(
            "a=b",
            "NodePropertyMissing: listeners is missing, expected the server.properties of a node in KRaft mode",
        );
        check(
            "listeners=SSL:9092",
            "NodePropertyInvalid: listeners is \"SSL:9092\", expected name://host:port with a port from 1 to 65535",
        );
        check(
            "listeners=OWN://:9092",
            "ListenerProtocolUnknown: listener OWN has no entry in listener.security.protocol.map",
        );
        check(
            "listeners=SSL://:1\nssl.client.auth=yes",
            "NodePropertyInvalid: listener.name.ssl.ssl.client.auth is \"yes\", expected required, requested or none",
        );
        check(
            "listeners=SSL://:1\nnum.network.threads=0",
            "NodePropertyInvalid: listener.name.ssl.num.network.threads is \"0\", expected a whole number from 1 to \
             1024",
        );
    }
}
