//! The host to which a client connects, and whether a certificate covers it by the rules of Java's HTTPS endpoint
//! identification.
//!
//! Kafka's clients and brokers verify their peer with `ssl.endpoint.identification.algorithm=https`, which Java
//! implements in `sun.security.util.HostnameChecker`. If that rejects an advertised host name, no client can connect,
//! not even the node's own raft client.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use crate::base::{Reason, ReportedError};
use crate::pki::certificate::Certificate;

/// The DNS name or IP address of a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Host {
    /// A DNS name that Java accepts, in lower case.
    Name(String),
    Address(IpAddr),
}

impl Host {
    /// A host that the certificate covers; `None` if it has no valid subject alternative name.
    pub fn first_of(certificate: &Certificate) -> Option<Self> {
        let names = certificate.dns_names().iter().filter_map(|name| name.replacen('*', "any", 1).parse().ok());
        let addresses = certificate.ip_addresses().iter().copied().map(Self::Address);
        names.chain(addresses).find(|host| host.is_covered_by(certificate))
    }

    /// Whether a subject alternative name of the certificate matches this host.
    ///
    /// Names match dNSName entries only. Java falls back to the common name if there are none, but other clients do
    /// not. Addresses match iPAddress entries only.
    pub fn is_covered_by(&self, certificate: &Certificate) -> bool {
        match self {
            Self::Name(name) => certificate.dns_names().iter().any(|pattern| matches_pattern(name, pattern)),
            Self::Address(address) => certificate.ip_addresses().contains(address),
        }
    }
}

impl FromStr for Host {
    type Err = ReportedError;

    fn from_str(text: &str) -> Result<Self, ReportedError> {
        let unbracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        if let Ok(address) = unbracketed.parse() {
            return Ok(Self::Address(address));
        }
        if let Some(defect) = name_defect(text) {
            let host: String = text.chars().take(80).collect();
            let want = "expected a DNS name of letters, digits and hyphens, or an IP address";
            return Err(ReportedError::new(Reason::HostInvalid, format!("host {host:?} {defect}, {want}")));
        }
        Ok(Self::Name(text.to_ascii_lowercase()))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => f.write_str(name),
            Self::Address(address) => address.fmt(f),
        }
    }
}

/// Why a text is no DNS name. Accepts what `javax.net.ssl.SNIHostName` accepts, because HostnameChecker applies it
/// first: STD 3 names without a trailing dot. Names with other characters than ASCII are refused, because a
/// server.properties would have them escaped.
fn name_defect(text: &str) -> Option<&'static str> {
    let of_name = [
        (text.is_empty(), "is empty"),
        (text.ends_with('.'), "ends in a dot, which Java's endpoint identification rejects"),
        // RFC 1035. A longer name cannot be resolved.
        (text.len() > 253, "is longer than 253 characters"),
    ];
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let of_label = |label: &str| {
        [
            (label.is_empty() || label.len() > 63, "has a label that is empty or longer than 63 characters"),
            (label.starts_with('-') || label.ends_with('-'), "has a label that begins or ends with a hyphen"),
            (!label.bytes().all(is_allowed), "has a character that Java's endpoint identification rejects"),
        ]
    };
    let mut defects = of_name.into_iter().chain(text.split('.').flat_map(of_label));
    defects.find(|(is_present, _)| *is_present).map(|(_, defect)| defect)
}

/// Matches label by label, as `HostnameChecker` does for TLS. A wildcard may be any part of a label (`kafka-*`) except
/// the last label (`*`, `*com`), and never matches a dot. OpenSSL and rustls accept only a leading `*.`.
fn matches_pattern(name: &str, pattern: &str) -> bool {
    let pattern = pattern.to_ascii_lowercase();
    let (labels, patterns) = (name.split('.'), pattern.split('.'));
    let last_is_plain = patterns.clone().next_back().is_some_and(|last| !last.contains('*'));
    last_is_plain
        && labels.clone().count() == patterns.clone().count()
        && labels.zip(patterns).all(|(label, pattern)| matches_label(label, pattern))
}

/// `*` matches any characters, or none (HostnameChecker.matchWildCards).
fn matches_label(label: &str, pattern: &str) -> bool {
    let Some((head, tail)) = pattern.split_once('*') else { return label == pattern };
    let Some(rest) = label.strip_prefix(head) else { return false };
    let mut parts = tail.split('*');
    let last = parts.next_back().unwrap_or_default();
    let rest = parts.try_fold(rest, |rest, part| rest.split_once(part).map(|(_, after)| after));
    rest.is_some_and(|rest| rest.ends_with(last))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::testing;

    const NAMES: [&str; 16] = [
        "kafka-0.kafka.ns.svc",
        "bar-0.kafka.ns.svc",
        "kafka-0",
        "a.com",
        "com",
        "kafka.x",
        "kf.x",
        "kfka.x",
        "aa.x",
        "a.x",
        "foo.x",
        "b.a.x",
        "x",
        "a1.kafka",
        "a.b",
        "a.bc",
    ];

    // The expected matches are those of `sun.security.util.HostnameChecker.getInstance(TYPE_TLS)` of OpenJDK 17.0.15,
    // with one certificate per pattern.
    #[test]
    fn wildcards_match_as_in_java() {
        let ca = testing::root("ca");
        let check = |pattern: &str, want: &[&str]| {
            let mut params = testing::leaf_params("node", &[]);
            params.subject_alt_names = vec![rcgen::SanType::DnsName(pattern.try_into().unwrap())];
            let leaf = ca.sign(params).certificate;
            let covered: Vec<&str> =
                NAMES.into_iter().filter(|name| name.parse::<Host>().unwrap().is_covered_by(&leaf)).collect();
            assert_eq!(covered, want, "{pattern}");
        };
        check("kafka-0.kafka.ns.svc", &["kafka-0.kafka.ns.svc"]);
        check("*.kafka.ns.svc", &["kafka-0.kafka.ns.svc", "bar-0.kafka.ns.svc"]);
        check("kafka-*.kafka.ns.svc", &["kafka-0.kafka.ns.svc"]);
        check("*", &[]);
        check("*.", &[]);
        check("*com", &[]);
        check("*.com", &["a.com"]);
        check("k*f*a.x", &["kafka.x", "kfka.x"]);
        check("kafka-0.*.ns.svc", &["kafka-0.kafka.ns.svc"]);
        check("KAFKA-0.Kafka.ns.svc", &["kafka-0.kafka.ns.svc"]);
        check("*.*.ns.svc", &["kafka-0.kafka.ns.svc", "bar-0.kafka.ns.svc"]);
        check("a.b*", &[]);
        check("*a*.x", &["kafka.x", "kfka.x", "aa.x", "a.x"]);
        check("**.x", &["kafka.x", "kf.x", "kfka.x", "aa.x", "a.x", "foo.x"]);
        check("kafka-0.kafka.ns.svc.", &[]);
        check("under_score.x", &[]);
        check("*.svc", &[]);
        check("10.0.0.1", &[]);
        check("x.*", &[]);
        check("f*.x", &["foo.x"]);
        check("*-0.kafka.ns.svc", &["kafka-0.kafka.ns.svc", "bar-0.kafka.ns.svc"]);
        check("a*a.x", &["aa.x"]);
        check("*.kafka", &["a1.kafka"]);
    }

    #[test]
    fn addresses_match_only_address_entries() {
        let ca = testing::root("ca");
        let mut params = testing::leaf_params("10.0.0.3", &["10.0.0.1", "fd00::1"]);
        params.subject_alt_names.push(rcgen::SanType::DnsName("10.0.0.2".try_into().unwrap()));
        let leaf = ca.sign(params).certificate;
        let covered = |host: &str| host.parse::<Host>().unwrap().is_covered_by(&leaf);
        let hosts = ["10.0.0.1", "fd00:0::1", "[fd00::1]", "10.0.0.2", "10.0.0.3"];
        assert_eq!(hosts.map(covered), [true, true, true, false, false]);
    }

    #[test]
    fn common_name_covers_no_host() {
        let leaf = testing::root("ca").sign(testing::leaf_params("kafka-0", &[])).certificate;
        assert!(!"kafka-0".parse::<Host>().unwrap().is_covered_by(&leaf));
    }

    #[test]
    fn hosts_that_java_rejects_are_refused() {
        let check = |host: &str, defect: &str| {
            let error = host.parse::<Host>().unwrap_err();
            let want =
                format!("host {host:?} {defect}, expected a DNS name of letters, digits and hyphens, or an IP address");
            assert_eq!(error.to_string(), want);
        };
        check("", "is empty");
        check("kafka-0.kafka.", "ends in a dot, which Java's endpoint identification rejects");
        check("under_score", "has a character that Java's endpoint identification rejects");
        check("*.kafka", "has a character that Java's endpoint identification rejects");
        check("käse", "has a character that Java's endpoint identification rejects");
        check("a..b", "has a label that is empty or longer than 63 characters");
        check("-a.b", "has a label that begins or ends with a hyphen");
        assert!("a".repeat(64).parse::<Host>().is_err() && "a.".repeat(127).parse::<Host>().is_err());
        assert_eq!("Kafka-0.NS".parse::<Host>().unwrap().to_string(), "kafka-0.ns");
    }
}
