//! Certificates for tests, valid and invalid ones.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SignatureAlgorithm,
};

use crate::pki::certificate::Certificate;
use crate::pki::chain::parse_pem;
use crate::pki::private_key::PrivateKey;

/// A certificate with its key.
pub(crate) struct TestCertificate {
    pub(crate) certificate: Certificate,
    pub(crate) key_pair: KeyPair,
    params: CertificateParams,
}

/// 2026-11-23 12:00:00 UTC, the time of all tests.
pub(crate) fn now() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(1_795_435_200)
}

pub(crate) fn days(count: u64) -> Duration {
    Duration::from_secs(count * 24 * 60 * 60)
}

/// A valid leaf for servers and clients: from yesterday on for 90 days.
pub(crate) fn leaf_params(common_name: &str, hosts: &[&str]) -> CertificateParams {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let mut params = CertificateParams::new(hosts).unwrap();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = (now() - days(1)).into();
    params.not_after = (now() + days(89)).into();
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    params
}

/// A valid CA: from yesterday on for ten years.
pub(crate) fn ca_params(common_name: &str) -> CertificateParams {
    let mut params = leaf_params(common_name, &[]);
    params.not_after = (now() + days(3650)).into();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.extended_key_usages = Vec::new();
    params
}

pub(crate) fn root(common_name: &str) -> TestCertificate {
    TestCertificate::self_signed(ca_params(common_name), &rcgen::PKCS_ECDSA_P256_SHA256)
}

pub(crate) fn certificates(all: &[&TestCertificate]) -> Vec<Certificate> {
    all.iter().map(|issued| issued.certificate.clone()).collect()
}

pub(crate) fn critical_extension(oid: &[u64], der: &[u8]) -> CustomExtension {
    let mut extension = CustomExtension::from_oid_content(oid, der.to_vec());
    extension.set_criticality(true);
    extension
}

pub(crate) fn permitted_domain(domain: &str) -> NameConstraints {
    let permitted_subtrees = vec![GeneralSubtree::DnsName(domain.to_owned())];
    NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() }
}

/// A file of `tests/fixtures/chains`, which has the certificates that rcgen cannot make.
pub(crate) fn leaf_and_root(name: &str) -> [Certificate; 2] {
    macro_rules! named_files {
        ($($name:literal),+) => { [$(($name, include_str!(concat!("../../tests/fixtures/chains/", $name, ".pem")))),+] };
    }
    let files = named_files!(
        "brainpool-ca",
        "ed448-ca",
        "printable-issuer",
        "pss-ca-key",
        "pss-longest-salt",
        "pss-sha1-mask",
        "renewed-ca",
        "rsa1024-ca",
        "version-1"
    );
    let (_, pem) = files.into_iter().find(|(known, _)| *known == name).unwrap();
    parse_pem(pem.as_bytes()).unwrap().try_into().unwrap()
}

impl TestCertificate {
    pub(crate) fn self_signed(params: CertificateParams, algorithm: &'static SignatureAlgorithm) -> Self {
        let key_pair = KeyPair::generate_for(algorithm).unwrap();
        let made = params.self_signed(&key_pair).unwrap();
        Self { certificate: Certificate::from_der(made.der()).unwrap(), key_pair, params }
    }

    pub(crate) fn sign(&self, params: CertificateParams) -> Self {
        self.sign_key(params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
    }

    pub(crate) fn sign_key(&self, params: CertificateParams, key_pair: KeyPair) -> Self {
        let issuer = Issuer::from_params(&self.params, &self.key_pair);
        let made = params.signed_by(&key_pair, &issuer).unwrap();
        Self { certificate: Certificate::from_der(made.der()).unwrap(), key_pair, params }
    }

    pub(crate) fn private_key(&self) -> PrivateKey {
        PrivateKey::from_pkcs8_der(self.key_pair.serialized_der()).unwrap()
    }
}
