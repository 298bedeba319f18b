//! A listener: its address, its clients, and how connections are secured.

use crate::base::named_enum;
use crate::cluster::finding::EntryFindings;
use crate::cluster::listener_settings::{ClientAuth, ListenerPeer, ListenerSettings, SaslMechanism, SecurityProtocol};
use crate::cluster::template::Template;
use crate::kafka::LoginMechanism;

/// Each name is compared with the variables of Confluent's images, so it must be short.
const MAX_NAME_BYTES: usize = 64;

/// A validated listener. It is the same on all nodes that have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listener {
    /// The name in upper case, as Kafka normalises it (org.apache.kafka.common.network.ListenerName).
    pub name: String,
    pub port: u16,
    pub security_protocol: SecurityProtocol,
    /// Whether clients need a certificate; always `None` without TLS.
    pub client_auth: ClientAuth,
    /// The enabled SASL mechanisms; empty if and only if the protocol has no SASL.
    pub sasl_mechanisms: Vec<SaslMechanism>,
    /// The name of its certificate, if it has TLS.
    pub certificate: Option<String>,
    /// If not, it is for clients alone, and requires their certificates on SSL.
    pub allows_super_users: bool,
    pub advertised_host: Template,
    pub advertised_port: Template,
    serves: Vec<ListenerPeer>,
}

named_enum!(ListenerPeer: Controllers = "controllers", Brokers = "brokers", Clients = "clients");
named_enum!(SecurityProtocol: Ssl = "SSL", SaslSsl = "SASL_SSL", Plaintext = "PLAINTEXT",
    SaslPlaintext = "SASL_PLAINTEXT");
named_enum!(ClientAuth: Required = "required", Requested = "requested", None = "none");
named_enum!(SaslMechanism: Plain = "PLAIN", ScramSha256 = "SCRAM-SHA-256", ScramSha512 = "SCRAM-SHA-512",
    OauthBearer = "OAUTHBEARER", Gssapi = "GSSAPI");

impl Listener {
    /// `host` is the default host template. `None` means that it is invalid, which has been reported. A listener that
    /// needs it then returns an error without findings.
    pub fn new(listener: &ListenerSettings, host: Option<&Template>) -> Result<Self, EntryFindings> {
        let mut findings = EntryFindings::default();
        let name = listener.name.to_uppercase();
        let is_valid_name = name.len() <= MAX_NAME_BYTES
            && name.starts_with(|c: char| c.is_ascii_uppercase())
            && name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_' || c == '-');
        if !is_valid_name {
            let want =
                format!("expected at most {MAX_NAME_BYTES} letters, digits, '_' and '-', starting with a letter");
            findings.add("name", format!("invalid listener name {:?}, {want}", listener.name));
        }
        if listener.port == 0 {
            findings.add("port", format!("listener {name}: port 0 is not valid, expected 1 to 65535"));
        }
        let is_for_controllers = listener.serves.contains(&ListenerPeer::Controllers);
        if listener.serves.is_empty() || (is_for_controllers && listener.serves.len() > 1) {
            let peers: Vec<String> = listener.serves.iter().map(ToString::to_string).collect();
            let want = "expected [controllers], [brokers], [clients] or [brokers, clients]";
            findings.add("for", format!("listener {name} is for [{}], {want}", peers.join(", ")));
        }
        let (protocol, mechanisms) = (listener.security_protocol, &listener.sasl_mechanisms);
        if protocol.has_sasl() && mechanisms.is_empty() {
            findings.add(
                "saslMechanisms",
                format!("listener {name} uses {protocol}, but has no SASL mechanism: list at least one"),
            );
        } else if !protocol.has_sasl() && !mechanisms.is_empty() {
            findings.add(
                "saslMechanisms",
                format!(
                    "listener {name} uses {protocol}, which has no SASL: remove saslMechanisms, or change the \
                     securityProtocol"
                ),
            );
        } else if is_for_controllers && mechanisms.iter().any(|one| one.is_scram()) {
            // SCRAM credentials are records of the metadata log. Controllers cannot read it before they have connected.
            findings.add(
                "saslMechanisms",
                format!(
                    "listener {name} is for controllers, which cannot use SCRAM: choose a different SASL mechanism"
                ),
            );
        }
        if !protocol.has_tls() && listener.client_auth.is_some_and(|auth| auth != ClientAuth::None) {
            findings.add(
                "clientAuth",
                format!(
                    "listener {name} uses {protocol}, which has no certificates: remove clientAuth, or use a \
                     securityProtocol with TLS"
                ),
            );
        }
        // ChannelBuilders.create disables client certificates on SASL_SSL unless they are configured.
        let default_auth = if protocol == SecurityProtocol::Ssl { ClientAuth::Required } else { ClientAuth::None };
        let client_auth = listener.client_auth.unwrap_or(default_auth);
        if !listener.allow_super_users {
            findings.check("allowSuperUsers", check_without_super_users(&name, listener, client_auth));
        }
        let advertised_host = match &listener.advertised_host {
            Some(text) => findings.check("advertisedHost", text.parse()),
            None => host.cloned(),
        };
        let port = listener.advertised_port.clone().unwrap_or_else(|| listener.port.to_string());
        let advertised_port = findings.check("advertisedPort", port.parse());
        match (advertised_host, advertised_port) {
            (Some(advertised_host), Some(advertised_port)) if findings.0.is_empty() => Ok(Self {
                name,
                port: listener.port,
                security_protocol: protocol,
                client_auth,
                sasl_mechanisms: mechanisms.clone(),
                certificate: protocol.has_tls().then(|| listener.certificate.clone()),
                allows_super_users: listener.allow_super_users,
                advertised_host,
                advertised_port,
                serves: listener.serves.clone(),
            }),
            _ => Err(findings),
        }
    }

    pub fn is_for_controllers(&self) -> bool {
        self.serves.contains(&ListenerPeer::Controllers)
    }

    pub fn is_for_brokers(&self) -> bool {
        self.serves.contains(&ListenerPeer::Brokers)
    }

    pub fn is_between_nodes(&self) -> bool {
        self.is_for_controllers() || self.is_for_brokers()
    }

    pub fn is_for_clients(&self) -> bool {
        self.serves.contains(&ListenerPeer::Clients)
    }

    /// Whether each CA that it trusts can issue the certificate of a super user.
    pub fn takes_super_users_by_subject(&self) -> bool {
        self.security_protocol == SecurityProtocol::Ssl
            && self.client_auth != ClientAuth::None
            && self.allows_super_users
    }

    /// `listener.name.<name in lower case>.<key>` (ListenerName.configPrefix, which is case-sensitive).
    pub fn property_key(&self, key: &str) -> String {
        format!("listener.name.{}.{key}", self.name.to_lowercase())
    }

    /// The same with the mechanism before the key (ListenerName.saslMechanismConfigPrefix).
    pub(crate) fn mechanism_key(&self, mechanism: SaslMechanism, key: &str) -> String {
        self.property_key(&format!("{}.{key}", mechanism.to_string().to_lowercase()))
    }
}

fn check_without_super_users(name: &str, listener: &ListenerSettings, client_auth: ClientAuth) -> Result<(), String> {
    let protocol = listener.security_protocol;
    if listener.serves.iter().any(|peer| *peer != ListenerPeer::Clients) {
        return Err(format!(
            "listener {name} is for nodes, which are super users: disable allowSuperUsers only on a listener for \
             [clients] alone"
        ));
    }
    if protocol != SecurityProtocol::Ssl || client_auth != ClientAuth::Required {
        let want = "use SSL with clientAuth: required, because only certificate subjects can be excluded";
        return Err(format!("listener {name} uses {protocol} with clientAuth: {client_auth}; {want}"));
    }
    Ok(())
}

impl SecurityProtocol {
    pub fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    pub fn has_sasl(self) -> bool {
        matches!(self, Self::SaslSsl | Self::SaslPlaintext)
    }
}

impl SaslMechanism {
    pub fn is_scram(self) -> bool {
        matches!(self, Self::ScramSha256 | Self::ScramSha512)
    }

    /// The mechanism in the agent's own client; `None` if that does not support it.
    pub fn login_mechanism(self) -> Option<LoginMechanism> {
        self.to_string().parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NamedEnum;

    fn listener(yaml: &str) -> Result<Listener, String> {
        let settings: ListenerSettings = serde_saphyr::from_str(yaml).unwrap();
        Listener::new(&settings, Some(&"{pod}".parse().unwrap())).map_err(|findings| {
            findings.0.iter().map(|(key, message)| format!("{key}: {message}")).collect::<Vec<_>>().join("; ")
        })
    }

    #[test]
    fn client_certificates_are_required_on_ssl_only() {
        let ssl = listener("{name: client, port: 9092, for: [clients]}").unwrap();
        assert_eq!((ssl.name.as_str(), ssl.client_auth), ("CLIENT", ClientAuth::Required));
        assert_eq!(ssl.property_key("ssl.keystore.type"), "listener.name.client.ssl.keystore.type");
        let sasl =
            listener("{name: A, port: 1, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}");
        assert_eq!(sasl.unwrap().client_auth, ClientAuth::None);
    }

    #[test]
    fn agents_log_in_with_all_mechanisms_that_have_passwords() {
        for mechanism in SaslMechanism::ALL {
            let login = mechanism.login_mechanism().map(|login| login.to_string());
            let has_password = !matches!(mechanism, SaslMechanism::OauthBearer | SaslMechanism::Gssapi);
            let want = has_password.then(|| mechanism.to_string());
            assert_eq!(login, want);
        }
    }

    #[test]
    fn all_findings_in_a_listener_are_reported() {
        assert_eq!(
            listener(
                "{name: 9x, port: 0, for: [controllers, clients], saslMechanisms: [PLAIN], advertisedPort: '{x}'}"
            )
            .unwrap_err(),
            "name: invalid listener name \"9x\", expected at most 64 letters, digits, '_' and '-', starting with a \
             letter; port: listener 9X: port 0 is not valid, expected 1 to 65535; for: listener 9X is for \
             [controllers, clients], expected [controllers], [brokers], [clients] or [brokers, clients]; \
             saslMechanisms: listener 9X uses SSL, which has no SASL: remove saslMechanisms, or change the \
             securityProtocol; advertisedPort: template \"{x}\": unknown variable \"x\", expected pod, statefulSet, \
             ordinal, nodeId, namespace, service, clusterDomain, name, podIp, hostIp or nodeName, or a calculation \
             with ordinal and nodeId"
        );
    }
}
