//! An X.509 certificate, with the properties that matter to Kafka and its peers.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::SystemTime;

use aws_lc_rs::digest;
use rustls_pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::base::reporting::json_format::impl_serde_as_string;
use crate::base::{Reason, ReportedError, check_size, named_enum};
use crate::pki::key_kind::KeyKind;
use crate::pki::name_constraints::ip_address;
use crate::pki::subject;
use crate::pki::validity::Validity;

#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    der: CertificateDer<'static>,
    subject: String,
    issuer: String,
    canonical_subject: Vec<BTreeSet<String>>,
    canonical_issuer: Vec<BTreeSet<String>>,
    dns_names: Vec<String>,
    ip_addresses: Vec<IpAddr>,
    validity: Validity,
    allows_server_auth: bool,
    allows_client_auth: bool,
    allows_digital_signature: bool,
    allows_signing_certificates: bool,
    is_ca: bool,
    path_length: Option<u32>,
    key_kind: KeyKind,
    public_key: Vec<u8>,
    signature_algorithm: String,
    fingerprint: Fingerprint,
}

/// SHA-256 of a certificate, which identifies it in messages and handshakes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint([u8; 32]);

/// The extended key usages of a leaf. A Kafka node needs both, because it is also a client of its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExtendedKeyUsage {
    ServerAuth,
    ClientAuth,
}

// As OpenSSL and cert-manager write them.
named_enum!(ExtendedKeyUsage: ServerAuth = "serverAuth", ClientAuth = "clientAuth");

impl Certificate {
    /// A certificate with hundreds of names has about 20 KiB. TLS allows 16 MiB.
    pub const MAX_BYTES: usize = 64 * 1024;

    /// Parses one certificate. Bytes after it are an error.
    pub fn from_der(der: &[u8]) -> Result<Self, ReportedError> {
        check_size("certificate", der, Self::MAX_BYTES, Reason::CertificateTooLarge)?;
        let (rest, x509) = X509Certificate::from_der(der).map_err(malformed)?;
        if !rest.is_empty() {
            return Err(malformed(format!("it is followed by {} extra bytes", rest.len())));
        }
        let (dns_names, ip_addresses) = subject_alternative_names(&x509)?;
        // A certificate without the extension allows every usage.
        let usages = x509.extended_key_usage().map_err(malformed)?.map(|extension| extension.value);
        let key_usage = x509.key_usage().map_err(malformed)?.map(|extension| extension.value);
        let constraints = x509.basic_constraints().map_err(malformed)?.map(|extension| extension.value);
        let key = x509.public_key();
        Ok(Self {
            der: CertificateDer::from(der.to_vec()),
            subject: subject::render(x509.subject()),
            issuer: subject::render(x509.issuer()),
            canonical_subject: subject::canonical(x509.subject()),
            canonical_issuer: subject::canonical(x509.issuer()),
            dns_names,
            ip_addresses,
            // Without fractions of a second, which RFC 5280 forbids: start notes store whole seconds.
            validity: Validity {
                not_before: x509.validity().not_before.to_datetime().truncate_to_second().into(),
                not_after: x509.validity().not_after.to_datetime().truncate_to_second().into(),
            },
            allows_server_auth: usages.is_none_or(|usages| usages.server_auth || usages.any),
            allows_client_auth: usages.is_none_or(|usages| usages.client_auth || usages.any),
            allows_digital_signature: key_usage.is_none_or(|usage| usage.digital_signature()),
            allows_signing_certificates: key_usage.is_none_or(|usage| usage.key_cert_sign()),
            is_ca: constraints.is_some_and(|constraints| constraints.ca),
            path_length: constraints.and_then(|constraints| constraints.path_len_constraint),
            key_kind: KeyKind::of_public_key(key),
            public_key: key.subject_public_key.data.to_vec(),
            signature_algorithm: x509.signature_algorithm.algorithm.to_id_string(),
            fingerprint: Fingerprint::of(der),
        })
    }

    pub fn der(&self) -> &CertificateDer<'static> {
        &self.der
    }

    /// All fields, for the checks that need more than the methods here return.
    pub(crate) fn parsed(&self) -> X509Certificate<'_> {
        X509Certificate::from_der(&self.der).expect("from_der has parsed the same bytes").1
    }

    /// The length of the encoded subject.
    pub fn subject_bytes(&self) -> usize {
        self.parsed().subject().as_raw().len()
    }

    /// The subject as in Kafka's principal, without `User:`.
    pub fn subject(&self) -> &str {
        &self.subject
    }

    /// In the same format as the subject.
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// With wildcards, as they are written.
    pub fn dns_names(&self) -> &[String] {
        &self.dns_names
    }

    pub fn ip_addresses(&self) -> &[IpAddr] {
        &self.ip_addresses
    }

    /// The DNS names and the IP addresses.
    pub fn host_names(&self) -> Vec<String> {
        let addresses = self.ip_addresses.iter().map(ToString::to_string);
        self.dns_names.iter().cloned().chain(addresses).collect()
    }

    pub fn not_before(&self) -> SystemTime {
        self.validity.not_before
    }

    pub fn not_after(&self) -> SystemTime {
        self.validity.not_after
    }

    pub fn validity(&self) -> Validity {
        self.validity
    }

    /// Whether the extended key usage contains this usage or `anyExtendedKeyUsage`, or is absent.
    pub fn allows(&self, usage: ExtendedKeyUsage) -> bool {
        match usage {
            ExtendedKeyUsage::ServerAuth => self.allows_server_auth,
            ExtendedKeyUsage::ClientAuth => self.allows_client_auth,
        }
    }

    /// Whether the key usage allows the signature that every handshake with ECDHE needs (Java's `EndEntityChecker`
    /// requires it).
    pub fn allows_digital_signature(&self) -> bool {
        self.allows_digital_signature
    }

    /// Whether it may issue others, by its basic constraints.
    pub fn is_ca(&self) -> bool {
        self.is_ca
    }

    /// Why its extensions do not allow it to issue certificates.
    pub(crate) fn issuer_defect(&self) -> Option<&'static str> {
        if !self.is_ca {
            return Some("its basic constraints do not have CA:TRUE");
        }
        (!self.allows_signing_certificates).then_some("its key usage does not allow keyCertSign")
    }

    /// How many CAs may be below this one; `None` if there is no limit.
    pub(crate) fn path_length(&self) -> Option<u32> {
        self.path_length
    }

    /// Also true if the extension is malformed.
    pub fn has_name_constraints(&self) -> bool {
        !matches!(self.parsed().name_constraints(), Ok(None))
    }

    pub fn key_kind(&self) -> &KeyKind {
        &self.key_kind
    }

    /// The public key without its algorithm: an EC point or an RSAPublicKey.
    pub fn public_key(&self) -> &[u8] {
        &self.public_key
    }

    pub(crate) fn public_key_info(&self) -> SubjectPublicKeyInfoDer<'static> {
        self.parsed().public_key().raw.to_vec().into()
    }

    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// Whether this certificate names the subject of `issuer` as its issuer. Does not verify the signature.
    pub fn names_as_issuer(&self, issuer: &Self) -> bool {
        self.canonical_issuer == issuer.canonical_subject
    }

    /// Whether both have the same subject and key, as a root and its cross-certificate have.
    pub fn is_same_ca(&self, other: &Self) -> bool {
        self.canonical_subject == other.canonical_subject && self.public_key == other.public_key
    }

    /// The subject key identifier. Tools derive it in different ways, so a renewal can change it and keep the key.
    pub(crate) fn key_identifier(&self) -> Option<Vec<u8>> {
        self.parsed().iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(identifier) => Some(identifier.0.to_vec()),
            _ => None,
        })
    }

    pub fn is_self_issued(&self) -> bool {
        self.names_as_issuer(self)
    }

    /// The name of a weak hash algorithm in its signature; `None` if it is secure. Irrelevant for a root, whose
    /// signature is not verified.
    pub fn weak_signature(&self) -> Option<&'static str> {
        weak_hash(&self.signature_algorithm)
    }
}

/// The name of the hash of a signature algorithm, if that is weak.
pub(crate) fn weak_hash(oid: &str) -> Option<&'static str> {
    match oid {
        "1.2.840.113549.1.1.2" => Some("MD2"),
        "1.2.840.113549.1.1.4" => Some("MD5"),
        "1.2.840.113549.1.1.5" | "1.3.14.3.2.29" | "1.2.840.10045.4.1" | "1.2.840.10040.4.3" => Some("SHA-1"),
        _ => None,
    }
}

impl Fingerprint {
    pub fn of(der: &[u8]) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest::digest(&digest::SHA256, der).as_ref());
        Self(bytes)
    }

    /// The first 8 hex digits, for messages.
    pub fn short(&self) -> String {
        self.to_string().chars().take(8).collect()
    }

    /// The first 16 hex digits. Names of Secrets and stored records have them, so their number cannot change.
    pub(crate) fn stored_prefix(&self) -> String {
        self.to_string().chars().take(16).collect()
    }
}

/// Parses the 64 hex digits that `Display` prints. Upper case and colons, as OpenSSL prints them, are errors.
impl FromStr for Fingerprint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let is_valid = text.len() == 64 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        let half = |digits: &str| u128::from_str_radix(digits, 16).ok().map(u128::to_be_bytes);
        let halves = text.split_at_checked(32).filter(|_| is_valid);
        let bytes = halves.and_then(|(high, low)| [half(high)?, half(low)?].as_flattened().try_into().ok());
        bytes.map(Self).ok_or("expected a fingerprint of 64 lower-case hex digits")
    }
}

impl_serde_as_string!(Fingerprint);

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certificate({} {:?})", self.fingerprint.short(), self.subject)
    }
}

fn malformed(error: impl fmt::Display) -> ReportedError {
    ReportedError::new(Reason::CertificateInvalid, format!("not an X.509 certificate: {error}"))
}

fn subject_alternative_names(x509: &X509Certificate<'_>) -> Result<(Vec<String>, Vec<IpAddr>), ReportedError> {
    let (mut dns_names, mut ip_addresses) = (Vec::new(), Vec::new());
    let extension = x509.subject_alternative_name().map_err(malformed)?;
    for name in extension.iter().flat_map(|extension| &extension.value.general_names) {
        match name {
            GeneralName::DNSName(name) => dns_names.push((*name).to_owned()),
            GeneralName::IPAddress(bytes) => {
                let wrong_length = || malformed(format!("its names include an IP address of {} bytes", bytes.len()));
                ip_addresses.push(ip_address(bytes).ok_or_else(wrong_length)?);
            }
            _ => {}
        }
    }
    Ok((dns_names, ip_addresses))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rcgen::{ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose};

    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;

    #[test]
    fn fingerprints_are_parsed_as_they_are_printed() {
        let fingerprint = Fingerprint::of(b"x");
        let text = fingerprint.to_string();
        assert_eq!(text.parse(), Ok(fingerprint));
        for wrong in ["", &text[1..], &format!("{text}0"), &text.to_uppercase(), &text.replace('2', "g")] {
            assert!(wrong.parse::<Fingerprint>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn properties_of_a_leaf_are_parsed() {
        let ca = testing::root("ca");
        let leaf = ca.sign(testing::leaf_params("demo-node", &["kafka-0.kafka", "10.0.0.1", "*.x", "fd00::1"]));
        let found = &leaf.certificate;
        assert_eq!((found.subject(), found.issuer()), ("CN=demo-node", "CN=ca"));
        assert_eq!(found.dns_names(), ["kafka-0.kafka", "*.x"]);
        let addresses: Vec<IpAddr> = vec!["10.0.0.1".parse().unwrap(), "fd00::1".parse().unwrap()];
        assert_eq!(found.ip_addresses(), addresses);
        let day = testing::days(1);
        assert_eq!((found.not_before(), found.not_after()), (testing::now() - day, testing::now() + day * 89));
        assert!(found.allows(ExtendedKeyUsage::ServerAuth) && found.allows(ExtendedKeyUsage::ClientAuth));
        assert!(found.allows_digital_signature());
        assert_eq!((found.is_ca(), found.key_kind()), (false, &KeyKind::EcdsaP256));
        assert!(found.names_as_issuer(&ca.certificate) && !found.is_self_issued());
        assert!(ca.certificate.is_self_issued() && ca.certificate.is_ca());
        assert_eq!(found.weak_signature(), None);
        assert_eq!(found.fingerprint().to_string().len(), 64);
        assert!(found.fingerprint().to_string().starts_with(&found.fingerprint().short()));
        assert_eq!(found.fingerprint().short().len(), 8);
    }

    #[test]
    fn extended_key_usage_limits_the_usages() {
        let ca = testing::root("ca");
        let check = |named: &[ExtendedKeyUsagePurpose], server, client| {
            let mut params = testing::leaf_params("n", &[]);
            params.extended_key_usages = named.to_vec();
            let leaf = ca.sign(params).certificate;
            assert_eq!(
                (leaf.allows(ExtendedKeyUsage::ServerAuth), leaf.allows(ExtendedKeyUsage::ClientAuth)),
                (server, client)
            );
        };
        check(&[], true, true);
        check(&[ExtendedKeyUsagePurpose::ServerAuth], true, false);
        check(&[ExtendedKeyUsagePurpose::ClientAuth], false, true);
        check(&[ExtendedKeyUsagePurpose::Any], true, true);
    }

    #[test]
    fn missing_digital_signature_usage_is_detected() {
        let mut params = testing::leaf_params("n", &[]);
        params.key_usages = vec![KeyUsagePurpose::KeyEncipherment];
        params.is_ca = IsCa::ExplicitNoCa;
        let leaf = testing::root("ca").sign(params).certificate;
        assert!(!leaf.allows_digital_signature() && !leaf.is_ca());
    }

    #[test]
    fn subject_has_all_parts_of_the_name() {
        let mut params = testing::leaf_params("n", &[]);
        params.distinguished_name.push(rcgen::DnType::OrganizationName, "acme");
        let leaf = testing::root("ca").sign(params).certificate;
        assert_eq!(leaf.subject(), "O=acme,CN=n");
    }

    #[test]
    fn malformed_certificates_are_errors() {
        let der = testing::root("ca").certificate.der().to_vec();
        let check = |der: &[u8], reason, message: &str| {
            let error = Certificate::from_der(der).unwrap_err();
            assert_eq!(error.reason().name(), reason);
            assert!(error.to_string().starts_with(message), "{error}");
        };
        check(b"", "CertificateInvalid", "not an X.509 certificate: ");
        check(&der[..der.len() - 1], "CertificateInvalid", "not an X.509 certificate: ");
        check(
            &[&der[..], b"xy"].concat(),
            "CertificateInvalid",
            "not an X.509 certificate: it is followed by 2 extra bytes",
        );
        check(&[0; 64 * 1024 + 1], "CertificateTooLarge", "certificate has 65537 bytes, expected at most 65536");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn no_changed_byte_makes_it_panic(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        ) {
            let mut der = EXAMPLE.with(Clone::clone);
            for (index, byte) in changes {
                let at = index.index(der.len());
                der[at] = byte;
            }
            if let Ok(certificate) = Certificate::from_der(&der) {
                let _ = (format!("{certificate:?}"), certificate.weak_signature());
            }
        }
    }

    thread_local! {
        static EXAMPLE: Vec<u8> = {
            let params = testing::leaf_params("demo-node", &["kafka-0.kafka", "10.0.0.1"]);
            testing::root("ca").sign(params).certificate.der().to_vec()
        };
    }
}
