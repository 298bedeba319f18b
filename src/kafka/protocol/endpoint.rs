//! The address of a Kafka listener, with the TLS and SASL configuration to connect to it.

use rustls_pki_types::ServerName;

use crate::base::network::host_and_port;
use crate::kafka::protocol::sasl::SaslLogin;
use crate::pki::TlsClient;

#[derive(Debug, Clone)]
pub struct Endpoint {
    /// `host:port`, with an IPv6 address in brackets.
    pub address: String,
    /// `None` for a plaintext connection.
    pub tls: Option<EndpointTls>,
    /// Without a login, a SASL listener answers only ApiVersions requests.
    pub login: Option<SaslLogin>,
}

#[derive(Debug, Clone)]
pub struct EndpointTls {
    pub client: TlsClient,
    /// The name for which the listener's leaf must be valid.
    pub server_name: ServerName<'static>,
}

impl Endpoint {
    /// The same listener of another node; `None` if its address is not valid.
    pub fn at_address(&self, address: &str) -> Option<Self> {
        let (host, _) = host_and_port(address).ok()?;
        let tls = match &self.tls {
            Some(tls) => Some(EndpointTls::new(tls.client.clone(), host)?),
            None => None,
        };
        Some(Self { address: address.to_owned(), tls, login: self.login.clone() })
    }
}

impl EndpointTls {
    /// `host` is a DNS name or an IP address without brackets. Returns `None` if it is neither.
    pub fn new(client: TlsClient, host: &str) -> Option<Self> {
        Some(Self { client, server_name: ServerName::try_from(host.to_owned()).ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::{testing, tls_client};

    #[test]
    fn server_name_is_a_dns_name_or_an_ip_address() {
        let ca = testing::root("ca");
        let client = tls_client(&ca.private_key(), [&ca.certificate], std::slice::from_ref(&ca.certificate)).unwrap();
        for (host, want) in [
            ("kafka-1.kafka", Some("kafka-1.kafka")),
            ("2001:db8::1", Some("2001:db8::1")),
            ("127.0.0.3", Some("127.0.0.3")),
            ("kafka 1", None),
        ] {
            let got = EndpointTls::new(client.clone(), host).map(|tls| tls.server_name.to_str().into_owned());
            assert_eq!(got.as_deref(), want, "{host}");
        }
    }
}
