//! A certificate authority: creates or loads a CA, and signs leaves.
//!
//! rcgen does not validate its input, so this module does: a loaded certificate must be a CA's and have the given
//! key, and each signed leaf is verified against the CA before it is returned.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, PKCS_RSA_SHA256, PKCS_RSA_SHA384, PKCS_RSA_SHA512, PublicKeyData, SanType, SerialNumber,
    SubjectPublicKeyInfo,
};
use rustls_pki_types::PrivatePkcs8KeyDer;
use time::OffsetDateTime;
use zeroize::Zeroizing;

use crate::base::{ErrorClass, HasReason, Reason, ReportedError};
use crate::pki::certificate::{Certificate, ExtendedKeyUsage};
use crate::pki::hostname::Host;
use crate::pki::issuer_name::sign_below;
use crate::pki::path::verify_chain;
use crate::pki::private_key::PrivateKey;
use crate::pki::serial::CertificateSerial;

#[derive(Debug)]
pub struct CertificateAuthority {
    certificate: Certificate,
    key: PrivateKey,
    /// The same key for rcgen. It is loaded once, because that takes longer than signing.
    key_pair: Zeroizing<KeyPair>,
}

/// The input for a leaf. The CA determines everything else.
#[derive(Debug, Clone)]
pub struct LeafRequest<'a> {
    /// SubjectPublicKeyInfo in DER; see [`public_key_info`].
    pub public_key_info: &'a [u8],
    /// The subject is `CN=` with this name, and nothing else.
    pub common_name: &'a str,
    /// The names of a server. Without them, the leaf is for a client only.
    pub hosts: &'a [Host],
    /// From `now` to expiry; shorter if the CA expires earlier.
    pub lifetime: Duration,
    /// The most by which `not_before` may precede `now`: [`MAX_BACKDATED_BY`], or less if another component checks
    /// the dates.
    pub backdated_by: Duration,
}

/// Why a CA cannot be used, or a certificate or request not be created. Callers only report it.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct SignError(ReportedError);

/// Enough for a node to start and to renew its certificate once. Tests of expiry use it.
pub const MIN_LIFETIME: Duration = Duration::from_secs(60);

/// Ten years, the lifetime of a CA that kraftlet creates. A leaf must not outlive its CA.
pub const MAX_LIFETIME: Duration = Duration::from_secs(3650 * 24 * 60 * 60);

/// X.520 limits a common name to 64 characters (`ub-common-name`), and OpenSSL enforces it.
pub const MAX_COMMON_NAME: usize = 64;

/// The clocks of nodes differ by seconds, and a peer whose clock is behind rejects a leaf that is valid only from now
/// on. Five minutes is Kerberos' limit for clock differences.
pub const MAX_BACKDATED_BY: Duration = Duration::from_secs(5 * 60);

/// A leaf is backdated by at most 1/20 of its lifetime. The renew point is a share of the whole validity, so a leaf
/// with a lifetime of two minutes that is backdated by five would be due for renewal immediately.
const BACKDATED_SHARE: u32 = 20;

impl CertificateAuthority {
    /// Creates a self-signed CA that may sign leaves but no other CA (path length 0).
    pub fn self_signed(
        common_name: &str,
        key: PrivateKey,
        serial: CertificateSerial,
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<Self, SignError> {
        let mut params = certificate_params(common_name, serial, now, now.checked_add(lifetime), MAX_BACKDATED_BY)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let made = params.self_signed(&*key_pair(&key)?)?;
        Self::new(parse_created(made.der())?, key)
    }

    /// Loads an existing CA. The certificate must be a CA's, and `key` must be its key.
    pub fn new(certificate: Certificate, key: PrivateKey) -> Result<Self, SignError> {
        let subject = certificate.subject();
        if !certificate.is_ca() {
            return Err(SignError::new(Reason::CaCertificateInvalid, format!("{subject:?} is not a CA certificate")));
        }
        if key.public_key().is_empty() {
            // Such a key is not loaded, so it cannot be compared with the certificate.
            let reason = if key.kind().is_weak() { Reason::KeyTooWeak } else { Reason::KeyAlgorithmUnsupported };
            let want = "expected ECDSA on P-256, P-384 or P-521, or RSA of 2048 to 8192 bits";
            return Err(SignError::new(reason, format!("the key of the CA is {}, {want}", key.kind())));
        }
        if !key.matches(&certificate) {
            let message = format!("the key does not belong to the CA certificate {subject:?}");
            return Err(SignError::new(Reason::CaKeyMismatch, message));
        }
        Ok(Self { key_pair: key_pair(&key)?, certificate, key })
    }

    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    pub fn key(&self) -> &PrivateKey {
        &self.key
    }

    /// Signs a leaf, which is valid from shortly before `now`, and verifies it.
    pub fn sign(
        &self,
        request: &LeafRequest<'_>,
        serial: CertificateSerial,
        now: SystemTime,
    ) -> Result<Certificate, SignError> {
        let ca = &self.certificate;
        if ca.not_after() <= now {
            // No peer would accept the certificate.
            return Err(SignError::new(Reason::CaExpired, format!("the CA {:?} has expired", ca.subject())));
        }
        let ends_at = now.checked_add(request.lifetime).map(|at| at.min(ca.not_after()));
        let mut params = certificate_params(request.common_name, serial, now, ends_at, request.backdated_by)?;
        params.subject_alt_names = subject_alternative_names(request.hosts)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        // Java would accept the common name of a leaf without hosts as that of a server (HostnameChecker).
        if !request.hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let public_key = SubjectPublicKeyInfo::from_der(request.public_key_info)?;
        // TLS 1.2 with RSA key exchange encrypts with this key. RFC 8813 forbids the usage for ECDSA keys.
        if [&PKCS_RSA_SHA256, &PKCS_RSA_SHA384, &PKCS_RSA_SHA512].contains(&public_key.algorithm()) {
            params.key_usages.push(KeyUsagePurpose::KeyEncipherment);
        }
        let leaf = parse_created(&sign_below(&params, &public_key, ca, &self.key_pair)?)?;
        // A trust anchor limits no usage, so the signature need not be verified again for servers.
        let anchors = std::slice::from_ref(ca);
        verify_chain(&leaf, &[], anchors, now, Some(ExtendedKeyUsage::ClientAuth)).map_err(|error| {
            let message = format!("the new certificate does not verify against the CA {:?}", ca.subject());
            SignError(ReportedError::new(Reason::ChainNotVerified, message).with_source(&error))
        })?;
        Ok(leaf)
    }
}

impl SignError {
    fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self(ReportedError::new(reason, message.into()))
    }
}

impl HasReason for SignError {
    fn reason(&self) -> Reason {
        self.0.reason()
    }

    fn class(&self) -> ErrorClass {
        self.0.class()
    }
}

impl From<rcgen::Error> for SignError {
    fn from(error: rcgen::Error) -> Self {
        Self(ReportedError::new(Reason::CertificateNotCreated, "cannot create the certificate").with_source(&error))
    }
}

pub fn public_key_info(key: &PrivateKey) -> Result<Vec<u8>, SignError> {
    Ok(key_pair(key)?.subject_public_key_info())
}

pub(crate) fn key_pair(key: &PrivateKey) -> Result<Zeroizing<KeyPair>, SignError> {
    Ok(Zeroizing::new(KeyPair::try_from(&PrivatePkcs8KeyDer::from(key.pkcs8_der()))?))
}

pub(crate) fn common_name_only(common_name: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}

pub(crate) fn subject_alternative_names(hosts: &[Host]) -> Result<Vec<SanType>, SignError> {
    let name = |host: &Host| match host {
        Host::Name(name) => Ok(SanType::DnsName(name.as_str().try_into()?)),
        Host::Address(address) => Ok(SanType::IpAddress(*address)),
    };
    hosts.iter().map(name).collect()
}

/// The parameters that CAs and leaves have in common.
fn certificate_params(
    common_name: &str,
    serial: CertificateSerial,
    now: SystemTime,
    ends_at: Option<SystemTime>,
    max_backdated_by: Duration,
) -> Result<CertificateParams, SignError> {
    // The remaining lifetime is shorter if the CA expires soon.
    let lifetime = ends_at.and_then(|at| at.duration_since(now).ok()).unwrap_or(Duration::ZERO);
    // In whole seconds, the resolution of certificates.
    let backdated_by = Duration::from_secs((lifetime / BACKDATED_SHARE).as_secs()).min(max_backdated_by);
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name_only(common_name);
    params.serial_number = Some(SerialNumber::from(serial.bytes()));
    params.not_before = date(now.checked_sub(backdated_by))?;
    params.not_after = date(ends_at)?;
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn date(at: Option<SystemTime>) -> Result<OffsetDateTime, SignError> {
    at.and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok())
        .and_then(|since| i64::try_from(since.as_secs()).ok())
        .and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok())
        // Before 1970 or after 9999.
        .ok_or_else(|| SignError::new(Reason::CertificateDatesInvalid, "the certificate's dates are out of range"))
}

fn parse_created(der: &[u8]) -> Result<Certificate, SignError> {
    let invalid = ReportedError::new(Reason::CertificateInvalid, "the new certificate cannot be parsed");
    Certificate::from_der(der).map_err(|error| SignError(invalid.with_source(&error)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki::key_kind::KeyAlgorithm;
    use crate::pki::testing;

    fn key(algorithm: KeyAlgorithm) -> PrivateKey {
        crate::pki::crypto::generate_key(algorithm).unwrap()
    }

    fn ca(lifetime: Duration) -> CertificateAuthority {
        let serial = CertificateSerial::from_random([7; 16]);
        CertificateAuthority::self_signed("test CA", key(KeyAlgorithm::default()), serial, lifetime, testing::now())
            .unwrap()
    }

    fn sign(ca: &CertificateAuthority, key: &PrivateKey, lifetime: Duration) -> Result<Certificate, SignError> {
        let hosts: Vec<Host> = ["kafka-0.kafka", "10.0.0.1"].iter().map(|host| host.parse().unwrap()).collect();
        let public_key_info = public_key_info(key).unwrap();
        let request = LeafRequest {
            public_key_info: &public_key_info,
            common_name: "demo-node",
            hosts: &hosts,
            lifetime,
            backdated_by: MAX_BACKDATED_BY,
        };
        ca.sign(&request, CertificateSerial::from_random([0xff; 16]), testing::now())
    }

    #[test]
    fn leaves_have_the_requested_content() {
        let ca = ca(testing::days(3650));
        for algorithm in [KeyAlgorithm::EcdsaP256, KeyAlgorithm::EcdsaP384, KeyAlgorithm::Rsa2048] {
            let key = key(algorithm);
            let leaf = sign(&ca, &key, testing::days(30)).unwrap();
            assert!(key.matches(&leaf));
            assert_eq!(*leaf.key_kind(), algorithm.kind());
            assert_eq!((leaf.subject(), leaf.issuer()), ("CN=demo-node", "CN=test CA"));
            assert_eq!(leaf.dns_names(), ["kafka-0.kafka"]);
            assert_eq!(leaf.ip_addresses(), ["10.0.0.1".parse::<std::net::IpAddr>().unwrap()]);
            assert_eq!(leaf.not_before(), testing::now() - Duration::from_secs(300));
            assert_eq!(leaf.not_after(), testing::now() + testing::days(30));
            assert_eq!((leaf.is_ca(), leaf.allows_digital_signature()), (false, true));
            let may_encipher = leaf.parsed().key_usage().unwrap().unwrap().value.key_encipherment();
            assert_eq!(may_encipher, algorithm == KeyAlgorithm::Rsa2048);
        }
    }

    #[test]
    fn leaves_do_not_outlive_their_ca() {
        let ca = ca(testing::days(10));
        let leaf = sign(&ca, &key(KeyAlgorithm::default()), testing::days(30)).unwrap();
        assert_eq!(leaf.not_after(), ca.certificate().not_after());
    }

    #[test]
    fn new_ca_may_sign_leaves_but_no_other_ca() {
        let ca = ca(testing::days(10));
        let (_, x509) = x509_parser::parse_x509_certificate(ca.certificate().der()).unwrap();
        let constraints = x509.basic_constraints().unwrap().unwrap();
        assert_eq!((constraints.critical, constraints.value.ca), (true, true));
        assert_eq!(constraints.value.path_len_constraint, Some(0));
        let usage = x509.key_usage().unwrap().unwrap().value;
        assert_eq!((usage.key_cert_sign(), usage.crl_sign(), usage.digital_signature()), (true, true, false));
    }

    #[test]
    fn ca_needs_a_ca_certificate_and_its_key() {
        let root = testing::root("root");
        let leaf = root.sign(testing::leaf_params("node", &["a"]));
        let check = |certificate: &Certificate, key, reason, message: &str| {
            let error = CertificateAuthority::new(certificate.clone(), key).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string().as_str()), (reason, message));
        };
        let mismatch = "the key does not belong to the CA certificate \"CN=root\"";
        check(&root.certificate, leaf.private_key(), "CaKeyMismatch", mismatch);
        check(&leaf.certificate, leaf.private_key(), "CaCertificateInvalid", "\"CN=node\" is not a CA certificate");
        let weak = PrivateKey::from_pem(include_bytes!("../../tests/fixtures/keys/rsa1024.pkcs1.pem")).unwrap();
        let want = "expected ECDSA on P-256, P-384 or P-521, or RSA of 2048 to 8192 bits";
        check(&root.certificate, weak, "KeyTooWeak", &format!("the key of the CA is RSA of 1024 bits, {want}"));
    }

    #[test]
    fn expired_ca_signs_nothing() {
        let mut params = testing::ca_params("old");
        params.not_after = testing::now().into();
        let old = testing::TestCertificate::self_signed(params, &rcgen::PKCS_ECDSA_P256_SHA256);
        let old = CertificateAuthority::new(old.certificate.clone(), old.private_key()).unwrap();
        let error = sign(&old, &key(KeyAlgorithm::default()), testing::days(1)).unwrap_err();
        assert_eq!(error.to_string(), "the CA \"CN=old\" has expired");
    }

    #[test]
    fn leaf_has_the_name_of_its_issuer_byte_for_byte() {
        let pem = include_bytes!("../../tests/fixtures/keys/repeated-dc-ca.pem");
        let certificate = crate::pki::chain::parse_pem(pem).unwrap().remove(0);
        assert_eq!(certificate.subject(), "CN=ca,DC=acme,DC=com");
        let ca = CertificateAuthority::new(certificate, PrivateKey::from_pem(pem).unwrap()).unwrap();
        let leaf = sign(&ca, &key(KeyAlgorithm::default()), testing::days(1)).unwrap();
        assert_eq!(leaf.parsed().issuer().as_raw(), ca.certificate().parsed().subject().as_raw());
    }

    // The CA has its key twice. rcgen determines what is printed of the second copy.
    #[test]
    fn debug_output_omits_the_key() {
        let ca = ca(testing::days(10));
        let der = ca.key().pkcs8_der();
        // The version of an ECPrivateKey (RFC 5915), then the key: an octet string of 32 bytes.
        let start = b"\x02\x01\x01\x04\x20";
        let at = der.windows(start.len()).position(|bytes| bytes == start).unwrap() + start.len();
        let secret = &der[at..at + 32];
        let hex: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
        let list = format!("{secret:?}");
        let text = format!("{ca:?}");
        assert!(!text.to_lowercase().contains(&hex) && !text.contains(list.trim_matches(['[', ']'])), "{text}");
    }

    #[test]
    fn serials_are_positive_and_of_equal_length() {
        for byte in [0, 0x7f, 0x80, 0xff] {
            let bytes = CertificateSerial::from_random([byte; 16]).bytes();
            assert!((0x40..0x80).contains(&bytes[0]), "{bytes:?}");
        }
        assert_eq!(CertificateSerial::from_random([0xab; 16]).short(), "abababab");
    }
}
