//! A certificate that each node has: its source, its names and its lifetime.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use jiff::{Span, SpanRelativeTo, Unit};

use crate::cluster::finding::EntryFindings;
use crate::cluster::settings::{CertificateSettings, StoreType};
use crate::cluster::source::{ConfiguredSource, SIGNER_ADDRESS, SIGNER_NAME};
use crate::cluster::template::Template;
use crate::kubernetes::is_dns_name;
use crate::pki::{KeyAlgorithm, MAX_COMMON_NAME, MAX_LIFETIME, MIN_LIFETIME, RenewPoint};

/// A validated entry of `certificates`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateConfig {
    /// The name that listeners use, and the name of its folder.
    pub name: String,
    pub source: ConfiguredSource,
    pub common_name: String,
    /// Whether the settings have no `commonName`.
    pub has_default_common_name: bool,
    pub names: Vec<Template>,
    pub key_algorithm: KeyAlgorithm,
    pub lifetime: Duration,
    pub renew_point: RenewPoint,
    pub trust_anchor_files: Vec<PathBuf>,
    pub crl_files: Vec<PathBuf>,
    pub store_type: StoreType,
    pub store_password_file: Option<PathBuf>,
}

/// The range of `maxExpirationSeconds` (KEP-4317).
const POD_CERTIFICATE_LIFETIMES: RangeInclusive<Duration> = Duration::from_hours(1)..=Duration::from_hours(91 * 24);

impl CertificateConfig {
    /// Whether it is from the signer that is installed with the webhook.
    pub fn is_from_installed_signer(&self) -> bool {
        let is_elsewhere = matches!(&self.source, ConfiguredSource::Signer(address) if address != SIGNER_ADDRESS);
        self.is_from_signer() && !is_elsewhere
    }

    pub fn new(name: &str, settings: &CertificateSettings, cluster: &str) -> Result<Self, EntryFindings> {
        let mut findings = EntryFindings::default();
        // The name becomes a folder below the run folder.
        if name.contains('.') || !is_dns_name(name) {
            findings.add("", format!("invalid certificate name {name:?}, expected lower-case letters, digits and '-'"));
        }
        let source = findings.check("source", ConfiguredSource::new(name, &settings.source));
        let common_name = settings.common_name.clone().unwrap_or_else(|| format!("{cluster}-node"));
        // Characters that RFC 2253 does not escape: Kafka compares the subject with super.users as text.
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
        if !(1..=MAX_COMMON_NAME).contains(&common_name.len()) || !common_name.chars().all(plain) {
            let want = "expected 1 to 64 letters, digits, '-', '.' and '_'";
            findings.add("commonName", format!("invalid common name {common_name:?}, {want}"));
        }
        let names = settings.names.iter().filter_map(|name| findings.check("names", name.parse())).collect();
        let key_algorithm = findings.check("keyAlgorithm", settings.key_algorithm.parse::<KeyAlgorithm>());
        let lifetime = findings.check("lifetime", parse_lifetime(&settings.lifetime));
        if let Some(ConfiguredSource::PodCertificate(_)) = source {
            if lifetime.is_some_and(|lifetime| !POD_CERTIFICATE_LIFETIMES.contains(&lifetime)) {
                findings.add(
                    "lifetime",
                    format!("lifetime {} is out of range, expected 1h to 91d for a pod certificate", settings.lifetime),
                );
            }
            if key_algorithm.is_some_and(|algorithm| algorithm.pod_certificate_key_type().is_none()) {
                findings
                    .add("keyAlgorithm", "the kubelet does not create RSA keys of 2048 bits: use at least rsa-3072");
            }
        }
        let renew_point = RenewPoint::from_remaining_percent(settings.renew_before_percentage.into());
        let renew_point = findings.check("renewBeforePercentage", renew_point);
        match (settings.store, &settings.store_password_file) {
            (StoreType::Pkcs12, None) => findings.add("store", "a PKCS12 store needs `storePasswordFile`"),
            // FilePemStore rejects a store password (KIP-651).
            (StoreType::Pem, Some(_)) => {
                findings.add("storePasswordFile", "a PEM store has no password: remove `storePasswordFile`")
            }
            (StoreType::Pkcs12, Some(_)) | (StoreType::Pem, None) => {}
        }
        match (source, key_algorithm, lifetime, renew_point) {
            (Some(source), Some(key_algorithm), Some(lifetime), Some(renew_point)) if findings.0.is_empty() => {
                Ok(Self {
                    name: name.to_owned(),
                    source,
                    common_name,
                    has_default_common_name: settings.common_name.is_none(),
                    names,
                    key_algorithm,
                    lifetime,
                    renew_point,
                    trust_anchor_files: settings.trust.iter().map(PathBuf::from).collect(),
                    crl_files: settings.crls.iter().map(PathBuf::from).collect(),
                    store_type: settings.store,
                    store_password_file: settings.store_password_file.as_ref().map(PathBuf::from),
                })
            }
            _ => Err(findings),
        }
    }

    /// The principal of a peer with this certificate (KafkaPrincipalBuilder, without mapping rules).
    pub fn principal(&self) -> String {
        format!("User:CN={}", self.common_name)
    }

    /// Whether kraftlet only reads it, and requests nothing.
    pub(crate) fn is_from_files(&self) -> bool {
        matches!(self.source, ConfiguredSource::Mounted(_) | ConfiguredSource::Secret(_))
    }

    /// Whether both certainly have the same CA. The signer has one for each cluster.
    pub(crate) fn has_issuer_of(&self, other: &Self) -> bool {
        self.source == other.source || (self.is_from_signer() && other.is_from_signer())
    }

    /// Whether kraftlet's signer issues it.
    pub fn is_from_signer(&self) -> bool {
        match &self.source {
            ConfiguredSource::Signer(_) => true,
            ConfiguredSource::PodCertificate(signer_name) => signer_name == SIGNER_NAME,
            ConfiguredSource::Mounted(_)
            | ConfiguredSource::Secret(_)
            | ConfiguredSource::CertManager(_)
            | ConfiguredSource::LocalCa(_) => false,
        }
    }
}

/// `30d`, `12h`, `2m`: a span in jiff's format, where a day has 24 hours. A negative one becomes zero.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    let span: Span = text.parse().ok()?;
    let seconds = span.total((Unit::Second, SpanRelativeTo::days_are_24_hours())).ok()?;
    Some(Duration::try_from_secs_f64(seconds).unwrap_or_default())
}

pub(crate) fn parse_lifetime(text: &str) -> Result<Duration, String> {
    match parse_duration(text) {
        Some(lifetime) if (MIN_LIFETIME..=MAX_LIFETIME).contains(&lifetime) => Ok(lifetime),
        Some(_) => Err(format!("lifetime {text} is out of range, expected 1m to 3650d")),
        None => Err(format!("invalid lifetime {text:?}, expected a duration such as 30d, 12h or 90m")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(yaml: &str) -> Result<CertificateConfig, EntryFindings> {
        CertificateConfig::new("node", &serde_saphyr::from_str(yaml).unwrap(), "kafka")
    }

    #[test]
    fn certificate_settings_have_defaults() {
        let node = certificate("{}").unwrap();
        assert_eq!(node.principal(), "User:CN=kafka-node");
        assert_eq!(node.lifetime, Duration::from_secs(30 * 86400));
        assert_eq!(node.source, ConfiguredSource::Mounted("/etc/kraftlet/certificates/node".parse().unwrap()));
    }

    #[test]
    fn all_findings_in_a_certificate_are_reported() {
        let findings = certificate(
            "{source: {mounted: {folder: tls}}, commonName: 'a,b', lifetime: 1s, renewBeforePercentage: 99, store: pkcs12, \
             keyAlgorithm: ed25519, names: ['{x']}",
        );
        let keys: Vec<&str> = findings.unwrap_err().0.iter().map(|(key, _)| *key).collect();
        assert_eq!(
            keys,
            ["source", "commonName", "names", "keyAlgorithm", "lifetime", "renewBeforePercentage", "store"]
        );
        assert!(certificate("{lifetime: soon}").unwrap_err().0[0].1.starts_with("invalid lifetime \"soon\", expected"));
        assert!(certificate("{lifetime: 2m}").is_ok());
    }

    #[test]
    fn pod_certificate_has_the_limits_of_the_kubelet() {
        for (setting, want) in [
            ("lifetime: 59m", Some("lifetime")),
            ("lifetime: 1h", None),
            ("lifetime: 91d", None),
            ("lifetime: 92d", Some("lifetime")),
            ("keyAlgorithm: rsa-2048", Some("keyAlgorithm")),
        ] {
            let findings = certificate(&format!("{{source: {{podCertificate: {{}}}}, {setting}}}")).err();
            assert_eq!(findings.map(|findings| findings.0[0].0), want, "{setting}");
        }
    }
}
