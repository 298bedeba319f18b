//! Checks that a handshake is possible with the TLS properties of a listener, the key, and the size of the stores.
//!
//! The rules are those of Java's own provider (SunJSSE) with its default `jdk.tls.disabledAlgorithms`.

use crate::base::reporting::quoted;
use crate::base::{Finding, Reason};
use crate::certificates::bundle::CertificateBundle;
use crate::cluster::{ClientAuth, Listener};
use crate::pki::{KeyKind, MAX_INTERMEDIATES};

/// The TLS properties of a listener that uses a certificate. Nodes use the same ones to connect to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerTls {
    name: String,
    is_between_nodes: bool,
    requests_client_leaf: bool,
    /// `None` if they cannot be checked, because another provider or a config provider decides.
    algorithms: Option<TlsAlgorithms>,
}

/// An empty list stands for Java's defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
struct TlsAlgorithms {
    /// `ssl.protocol`, which selects the default cipher suites of a client.
    context: String,
    protocols: Vec<String>,
    cipher_suites: Vec<String>,
}

/// The default of `jdk.tls.maxHandshakeMessageSize`.
const MAX_MESSAGE_BYTES: usize = 32 * 1024;

/// What a CertificateRequest has beside the names of CAs: mostly two lists of signature algorithms.
const REQUEST_OVERHEAD_BYTES: usize = 128;

const CONTEXTS: [&str; 7] = ["TLS", "TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSL", "SSLv3"];
const PROTOCOLS: [&str; 6] = ["TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello"];

/// The ciphers of TLS 1.3, which are also the only ones that the agent has for TLS 1.2.
const AEAD_CIPHERS: [&str; 3] = ["AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256"];
const CBC_CIPHERS: [&str; 5] =
    ["AES_128_CBC_SHA", "AES_256_CBC_SHA", "AES_128_CBC_SHA256", "AES_256_CBC_SHA256", "AES_256_CBC_SHA384"];
const KEY_EXCHANGES: [&str; 7] = ["ECDHE_ECDSA", "ECDHE_RSA", "DHE_RSA", "RSA", "DHE_DSS", "ECDH_ECDSA", "ECDH_RSA"];

/// Parts of the names of suites that Java knows and never selects.
const DISABLED_SUITES: [&str; 6] = ["DES", "RC4", "NULL", "_anon_", "EXPORT", "EMPTY_RENEGOTIATION_INFO"];

impl ListenerTls {
    /// `value` returns the listener's own value of a property, or else the general one.
    pub fn new<'a>(listener: &Listener, value: impl Fn(&str) -> Option<&'a str>) -> Self {
        Self {
            name: listener.name.clone(),
            is_between_nodes: listener.is_between_nodes(),
            requests_client_leaf: listener.client_auth != ClientAuth::None,
            algorithms: TlsAlgorithms::new(value),
        }
    }

    fn algorithm_finding(&self, key: &KeyKind) -> Option<Finding> {
        let name = &self.name;
        let algorithms = self.algorithms.as_ref()?;
        if let Some(defect) = algorithms.defect(key, self.is_between_nodes) {
            // Kafka ends at its start if this is the listener for brokers, and has no quorum if it is for controllers.
            let finding = if self.is_between_nodes { Finding::refusal } else { Finding::warning };
            return Some(finding(
                Reason::TlsAlgorithmsUnusable,
                format!("listener {name} cannot complete any TLS handshake: {defect}"),
            ));
        }
        (!algorithms.allow_agent(key)).then(|| {
            let message = format!(
                "the agent cannot connect to listener {name} with its ssl.cipher.suites and ssl.enabled.protocols: \
                 enable TLSv1.3, or use an ECDHE suite with AES-GCM or ChaCha20 and a key that is not on P-521"
            );
            Finding::warning(Reason::TlsAlgorithmsUnusable, message)
        })
    }
}

impl TlsAlgorithms {
    fn new<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        let texts = ["ssl.protocol", "ssl.enabled.protocols", "ssl.cipher.suites"].map(|key| value(key).unwrap_or(""));
        let has_other_provider =
            ["ssl.provider", "security.providers"].into_iter().filter_map(&value).any(|name| !name.is_empty());
        if has_other_provider || texts.iter().any(|text| text.contains("${")) {
            return None;
        }
        let [context, protocols, cipher_suites] = texts;
        let list =
            |text: &str| text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
        Some(Self { context: context.to_owned(), protocols: list(protocols), cipher_suites: list(cipher_suites) })
    }

    /// Why Java can make no handshake with this key.
    fn defect(&self, key: &KeyKind, is_client_too: bool) -> Option<String> {
        if !self.context.is_empty() && !CONTEXTS.iter().any(|known| known.eq_ignore_ascii_case(&self.context)) {
            return Some(format!("ssl.protocol is {}, expected TLSv1.3 or TLSv1.2", quoted(&self.context)));
        }
        if let Some(unknown) = self.protocols.iter().find(|name| !PROTOCOLS.contains(&name.as_str())) {
            return Some(format!("ssl.enabled.protocols has {}, expected TLSv1.3 or TLSv1.2", quoted(unknown)));
        }
        if let Some(unknown) = self.cipher_suites.iter().find(|name| !is_known_suite(name)) {
            let want = "expected names such as TLS_AES_256_GCM_SHA384";
            return Some(format!("ssl.cipher.suites has {}, which Java does not recognize, {want}", quoted(unknown)));
        }
        if !self.enables("TLSv1.3") && !self.enables("TLSv1.2") {
            return Some(
                "ssl.enabled.protocols has only versions that Java disables, expected TLSv1.3 or TLSv1.2".to_owned(),
            );
        }
        if is_client_too && !self.has_suites_for_clients() {
            return Some(format!(
                "ssl.protocol is {}, which is below the enabled protocols, expected TLSv1.3",
                self.context
            ));
        }
        let key_exchanges = key_exchanges(key);
        if self.allow_tls_13() || self.allow_tls_12(|exchange, _| key_exchanges.contains(&exchange)) {
            return None;
        }
        let example = match key_exchanges.first() {
            Some(exchange) if self.enables("TLSv1.2") => format!("TLS_{exchange}_WITH_AES_256_GCM_SHA384"),
            Some(_) | None => "TLS_AES_256_GCM_SHA384".to_owned(),
        };
        Some(format!(
            "ssl.cipher.suites has no suite for the enabled protocols and the key ({key}): add a suite such as \
             {example}"
        ))
    }

    /// By default, a client has only the suites of the versions up to `ssl.protocol` (`SSLContextImpl`).
    fn has_suites_for_clients(&self) -> bool {
        !self.cipher_suites.is_empty()
            || match self.context.to_ascii_lowercase().as_str() {
                "tlsv1.2" => self.enables("TLSv1.2"),
                "tlsv1.1" | "tlsv1" | "sslv3" => false,
                _ => true,
            }
    }

    /// rustls does not offer the curve P-521, and in TLS 1.2 that also excludes a server's key on it (RFC 8422, 5.1).
    fn allow_agent(&self, key: &KeyKind) -> bool {
        let is_supported = |exchange: &str, cipher: &str| {
            key_exchanges(key).first() == Some(&exchange) && AEAD_CIPHERS.contains(&cipher)
        };
        self.allow_tls_13() || *key != KeyKind::EcdsaP521 && self.allow_tls_12(is_supported)
    }

    fn enables(&self, protocol: &str) -> bool {
        self.protocols.is_empty() || self.protocols.iter().any(|enabled| enabled == protocol)
    }

    fn allow_tls_13(&self) -> bool {
        self.enables("TLSv1.3") && self.has_suite(is_tls_13_suite)
    }

    /// `fits` gets the key exchange and the cipher of a suite.
    fn allow_tls_12(&self, fits: impl Fn(&str, &str) -> bool) -> bool {
        self.enables("TLSv1.2")
            && self.has_suite(|name| tls_12_suite(name).is_some_and(|(exchange, cipher)| fits(exchange, cipher)))
    }

    fn has_suite(&self, fits: impl Fn(&str) -> bool) -> bool {
        self.cipher_suites.is_empty() || self.cipher_suites.iter().any(|name| fits(name))
    }
}

pub(crate) fn check_listeners(bundle: &CertificateBundle, listeners: &[ListenerTls]) -> Vec<Finding> {
    let key = bundle.key().kind();
    let mut findings: Vec<_> = listeners.iter().filter_map(|listener| listener.algorithm_finding(key)).collect();
    // These are warnings because options of Kafka's JVM, which `init` cannot see, raise the limits.
    let sizes = size_defects(bundle, listeners.iter().find(|listener| listener.requests_client_leaf));
    findings.extend(sizes.into_iter().map(|defect| Finding::warning(Reason::HandshakeTooLarge, defect)));
    findings
}

/// `with_client_auth` is a listener that requests client certificates, and for that sends the names of all trusted CAs.
fn size_defects(bundle: &CertificateBundle, with_client_auth: Option<&ListenerTls>) -> Vec<String> {
    let limit = format!(
        "Kafka and other Java peers reject a handshake message of more than {MAX_MESSAGE_BYTES} bytes, unless their JVM \
         has a higher jdk.tls.maxHandshakeMessageSize"
    );
    let mut defects = Vec::new();
    // The numbers are the sizes of the length fields (RFC 8446, 4.4.2 and 4.2.4).
    let chain_bytes = 4 + bundle.chain().map(|certificate| certificate.der().len() + 5).sum::<usize>();
    let name_bytes: usize = bundle.anchors().iter().map(|anchor| anchor.subject_bytes() + 2).sum();
    if chain_bytes > MAX_MESSAGE_BYTES {
        defects.push(format!("the chain has {chain_bytes} bytes; {limit}"));
    }
    if bundle.intermediates().len() > MAX_INTERMEDIATES {
        let count = bundle.chain().count();
        defects.push(format!(
            "the chain has {count} certificates; Java can reject a handshake with more than {}, unless the JVM has a \
             higher jdk.tls.maxCertificateChainLength",
            MAX_INTERMEDIATES + 1
        ));
    }
    if let Some(ListenerTls { name, .. }) = with_client_auth
        && name_bytes + REQUEST_OVERHEAD_BYTES > MAX_MESSAGE_BYTES
    {
        let count = bundle.anchors().len();
        defects.push(format!("listener {name} sends the names of {count} trusted CAs, {name_bytes} bytes; {limit}"));
    }
    defects
}

/// The key exchanges of TLS 1.2 that work with a key. The agent has only the first.
fn key_exchanges(key: &KeyKind) -> &'static [&'static str] {
    if matches!(key, KeyKind::Rsa { .. }) { &["ECDHE_RSA", "DHE_RSA", "RSA"] } else { &["ECDHE_ECDSA"] }
}

/// `SSLEngine.setEnabledCipherSuites` throws an exception for any other name, such as those of OpenSSL.
fn is_known_suite(name: &str) -> bool {
    let is_disabled = (name.starts_with("TLS_") || name.starts_with("SSL_"))
        && DISABLED_SUITES.iter().any(|part| name.contains(part));
    is_tls_13_suite(name) || tls_12_suite(name).is_some() || is_disabled
}

fn is_tls_13_suite(name: &str) -> bool {
    name.strip_prefix("TLS_").is_some_and(|cipher| AEAD_CIPHERS.contains(&cipher))
}

/// The key exchange and the cipher.
fn tls_12_suite(name: &str) -> Option<(&str, &str)> {
    let (exchange, cipher) = name.strip_prefix("TLS_")?.split_once("_WITH_")?;
    let is_known =
        KEY_EXCHANGES.contains(&exchange) && (AEAD_CIPHERS.contains(&cipher) || CBC_CIPHERS.contains(&cipher));
    is_known.then_some((exchange, cipher))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::testing;

    const RSA: KeyKind = KeyKind::Rsa { bits: 2048 };
    const RSA_SUITE: &str = "ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";

    /// `properties` are separated by spaces.
    fn listener(properties: &str) -> ListenerTls {
        let value = |key: &str| properties.split(' ').find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        let algorithms = TlsAlgorithms::new(value);
        ListenerTls { name: "INTERNAL".to_owned(), is_between_nodes: true, requests_client_leaf: true, algorithms }
    }

    #[test]
    fn suites_and_protocols_must_fit_the_key() {
        let check = |properties: &str, key: KeyKind, want: &str| {
            let finding = listener(properties).algorithm_finding(&key);
            let found = finding.map_or("none".to_owned(), |finding| format!("{} {finding}", finding.is_refusal()));
            assert!(found.contains(want), "{properties}: {found}");
        };
        check("", KeyKind::EcdsaP521, "none");
        check(RSA_SUITE, RSA, "none");
        let no_suite = "true listener INTERNAL cannot complete any TLS handshake: ssl.cipher.suites has no suite for \
            the enabled protocols and the key (ECDSA on P-256): add a suite such as TLS_ECDHE_ECDSA_WITH_AES_256";
        check(RSA_SUITE, KeyKind::EcdsaP256, no_suite);
        let with_tls_13 = format!("{RSA_SUITE},TLS_AES_128_GCM_SHA256");
        check(&with_tls_13, KeyKind::EcdsaP256, "none");
        check(&format!("{with_tls_13} ssl.enabled.protocols=TLSv1.2"), KeyKind::EcdsaP256, no_suite);
        check(&format!("{RSA_SUITE} ssl.enabled.protocols=TLSv1.3"), RSA, "such as TLS_AES_256_GCM_SHA384");
        check(&format!("{RSA_SUITE},SSL_RSA_WITH_3DES_EDE_CBC_SHA"), RSA, "none");
        check(&format!("{RSA_SUITE},ECDHE-RSA-AES128-GCM-SHA256"), RSA, "which Java does not recognize");
        check("ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1", RSA, "none");
        check("ssl.enabled.protocols=TLSv1.1", RSA, "only versions that Java disables");
        check("ssl.enabled.protocols=TLS1.2", RSA, "ssl.enabled.protocols has \"TLS1.2\"");
        check("ssl.protocol=TLSv1.2 ssl.enabled.protocols=TLSv1.3", RSA, "ssl.protocol is TLSv1.2, which");
        check("ssl.protocol=TLSv1.1", RSA, "ssl.protocol is TLSv1.1, which");
        check("ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", RSA, "false the agent cannot connect");
        check("ssl.enabled.protocols=TLSv1.2", KeyKind::EcdsaP521, "false the agent cannot connect");
        check("ssl.cipher.suites=${env:SUITES}", RSA, "none");
        check("ssl.cipher.suites=TLS_AES_128_CCM_SHA256 ssl.provider=BCJSSE", RSA, "none");
    }

    #[test]
    fn unusable_listener_for_clients_is_a_warning() {
        let for_clients = ListenerTls { is_between_nodes: false, ..listener(RSA_SUITE) };
        assert!(!for_clients.algorithm_finding(&KeyKind::EcdsaP256).unwrap().is_refusal());
    }

    #[test]
    fn names_of_too_many_cas_are_a_warning() {
        let leaf = testing::root("node");
        // Each name takes 115 bytes in the message.
        let anchors: Vec<_> = (0..300).map(|number| testing::root(&format!("{number:100}")).certificate).collect();
        let findings = |count: usize, listener: ListenerTls| {
            let anchors = anchors.iter().take(count).cloned();
            let bundle = CertificateBundle::new(leaf.private_key(), leaf.certificate.clone(), Vec::new(), anchors);
            check_listeners(&bundle, &[listener])
        };
        assert_eq!(findings(280, listener("")), []);
        assert_eq!(findings(300, ListenerTls { requests_client_leaf: false, ..listener("") }), []);
        let [warning] = findings(300, listener("")).try_into().unwrap();
        assert_eq!((warning.reason, warning.is_refusal()), (Reason::HandshakeTooLarge, false));
        assert!(warning.to_string().starts_with("listener INTERNAL sends the names of 300 trusted CAs, "), "{warning}");
    }
}
