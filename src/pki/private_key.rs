//! A private key in the only format that Kafka reads: PKCS#8, not encrypted.
//!
//! Kafka's PEM store accepts `BEGIN PRIVATE KEY` only (DefaultSslEngineFactory, KIP-651). OpenSSL, cert-manager and
//! others also write PKCS#1 (`BEGIN RSA PRIVATE KEY`) and SEC1 (`BEGIN EC PRIVATE KEY`), which are converted. Keys of
//! a kind that Kafka does not support are parsed too, so that preflight can report the kind together with all other
//! findings.

use std::fmt;

use aws_lc_rs::encoding::{AsDer, Pkcs8V1Der};
use aws_lc_rs::rsa;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1_SIGNING, ECDSA_P384_SHA384_ASN1_SIGNING, ECDSA_P521_SHA512_ASN1_SIGNING, EcdsaKeyPair,
    EcdsaSigningAlgorithm, KeyPair,
};
use x509_parser::asn1_rs::{Any, FromDer, Tag};
use x509_parser::oid_registry::OID_KEY_TYPE_EC_PUBLIC_KEY;
use x509_parser::x509::AlgorithmIdentifier;
use zeroize::Zeroizing;

use crate::base::{Reason, ReportedError, check_size};
use crate::pki::certificate::Certificate;
use crate::pki::key_kind::{KeyKind, significant_bits};
use crate::pki::pem;
use crate::pki::pem::{PemLabel, PrivateKeyFormat};

/// A private key: never printed, never serialized, wiped on drop.
#[derive(Clone)]
pub struct PrivateKey {
    pkcs8: Zeroizing<Vec<u8>>,
    kind: KeyKind,
    public_key: Vec<u8>,
}

impl PrivateKey {
    /// The chain may be in the same file, and a Secret holds at most 1 MiB.
    pub const MAX_PEM_BYTES: usize = 1024 * 1024;

    /// Parses the only key in `pem`, and ignores certificates and other text around it. Kafka accepts exactly one, and
    /// kraftlet does not guess which one was meant. A file without PEM blocks may be a key in DER.
    pub fn from_pem(pem: &[u8]) -> Result<Self, ReportedError> {
        check_size("key file", pem, Self::MAX_PEM_BYTES, Reason::KeyTooLarge)?;
        let blocks = pem::pem_blocks(pem).map_err(|error| ReportedError::new(Reason::KeyInvalid, error))?;
        if blocks.is_empty()
            && let Some(kind) = pkcs8_kind(pem).or_else(|| pkcs1_kind(pem)).or_else(|| sec1_kind(pem))
        {
            return Self::load(Some(kind), pem, "DER");
        }
        let keys = blocks.iter().filter_map(|block| match block.label {
            PemLabel::PrivateKey(format) => Some((format, &block.der)),
            PemLabel::Certificate
            | PemLabel::TrustedCertificate
            | PemLabel::Pkcs7
            | PemLabel::CertificateRequest
            | PemLabel::Crl
            | PemLabel::Parameters => None,
        });
        let (reason, message) = match keys.collect::<Vec<_>>().as_slice() {
            [(PrivateKeyFormat::Pkcs8, der)] => return Self::from_pkcs8_der(der),
            [(PrivateKeyFormat::Pkcs1, der)] => return Self::load(pkcs1_kind(der), der, "PKCS#1 (RSA)"),
            [(PrivateKeyFormat::Sec1, der)] => return Self::load(sec1_kind(der), der, "SEC1 (EC)"),
            [(PrivateKeyFormat::Encrypted, _)] => {
                let message = "the private key is encrypted: provide it without a password, as cert-manager does";
                (Reason::KeyEncrypted, message.to_owned())
            }
            [] => {
                let found = pem::describe_missing("private key", pem, &blocks);
                (Reason::KeyMissing, format!("{found}, expected one BEGIN PRIVATE KEY block in PEM format"))
            }
            several => (Reason::KeyAmbiguous, format!("found {} private keys, expected one", several.len())),
        };
        Err(ReportedError::new(reason, message))
    }

    pub fn from_pkcs8_der(der: &[u8]) -> Result<Self, ReportedError> {
        Self::load(pkcs8_kind(der), der, "PKCS#8")
    }

    /// A key that Kafka supports is encoded again as version 1 of PKCS#8, so that no reader depends on optional fields.
    /// `kind` is `None` if `der` is not of this form.
    fn load(kind: Option<KeyKind>, der: &[u8], form: &str) -> Result<Self, ReportedError> {
        let malformed =
            || ReportedError::new(Reason::KeyInvalid, format!("the private key cannot be parsed as {form}"));
        let kind = kind.ok_or_else(malformed)?;
        let loaded = match &kind {
            KeyKind::Rsa { bits: 0 } => None,
            KeyKind::Rsa { .. } if !kind.is_weak() && kind.is_supported_by_kafka() => load_rsa(der),
            KeyKind::EcdsaP256 => load_ec(&ECDSA_P256_SHA256_ASN1_SIGNING, der),
            KeyKind::EcdsaP384 => load_ec(&ECDSA_P384_SHA384_ASN1_SIGNING, der),
            KeyKind::EcdsaP521 => load_ec(&ECDSA_P521_SHA512_ASN1_SIGNING, der),
            KeyKind::Rsa { .. } | KeyKind::EcdsaOther { .. } | KeyKind::Other { .. } => {
                Some((Zeroizing::new(der.to_vec()), Vec::new()))
            }
        };
        let (pkcs8, public_key) = loaded.ok_or_else(malformed)?;
        Ok(Self { pkcs8, kind, public_key })
    }

    pub fn kind(&self) -> &KeyKind {
        &self.kind
    }

    /// The key as PKCS#8 in DER, for writing a store and for signing. Must not be printed. A kind of key that cannot be
    /// loaded keeps the format of its file; preflight refuses it.
    pub fn pkcs8_der(&self) -> &[u8] {
        &self.pkcs8
    }

    pub fn to_pem(&self) -> Zeroizing<String> {
        pem::encode("PRIVATE KEY", &self.pkcs8)
    }

    /// The public key as in a certificate; empty for a weak key and for a kind that Kafka does not support.
    pub fn public_key(&self) -> &[u8] {
        &self.public_key
    }

    /// Whether `leaf` is the certificate of this key. Always false for a kind that Kafka does not support.
    pub fn matches(&self, leaf: &Certificate) -> bool {
        !self.public_key.is_empty() && self.kind == *leaf.key_kind() && self.public_key == leaf.public_key()
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

/// PKCS#8 is a sequence of version, algorithm, and the algorithm's key as an octet string.
fn pkcs8_kind(der: &[u8]) -> Option<KeyKind> {
    let (rest, algorithm) = AlgorithmIdentifier::from_der(after_version(der)?).ok()?;
    let (_attributes, key) = element(rest, Tag::OctetString)?;
    Some(KeyKind::from_algorithm(&algorithm, rsa_bits(key).unwrap_or(0)))
}

fn pkcs1_kind(der: &[u8]) -> Option<KeyKind> {
    rsa_bits(der).map(|bits| KeyKind::Rsa { bits })
}

/// The size of the modulus, which is the second number of an RSAPrivateKey (RFC 8017).
fn rsa_bits(der: &[u8]) -> Option<usize> {
    element(after_version(der)?, Tag::Integer).map(|(_rest, modulus)| significant_bits(modulus))
}

/// The third element of an ECPrivateKey has the parameters that name its curve (RFC 5915).
fn sec1_kind(der: &[u8]) -> Option<KeyKind> {
    let (rest, _key) = element(after_version(der)?, Tag::OctetString)?;
    let (_rest, parameters) = element(rest, Tag(0))?;
    let (_rest, parameters) = Any::from_der(parameters).ok()?;
    Some(KeyKind::from_algorithm(&AlgorithmIdentifier::new(OID_KEY_TYPE_EC_PUBLIC_KEY, Some(parameters)), 0))
}

/// Each format is a sequence that begins with a version.
fn after_version(der: &[u8]) -> Option<&[u8]> {
    let (_rest, sequence) = element(der, Tag::Sequence)?;
    element(sequence, Tag::Integer).map(|(rest, _version)| rest)
}

fn element(der: &[u8], tag: Tag) -> Option<(&[u8], &[u8])> {
    let (rest, any) = Any::from_der(der).ok()?;
    (any.tag() == tag).then_some((rest, any.data))
}

/// PKCS#8 and the public key.
type LoadedKey = (Zeroizing<Vec<u8>>, Vec<u8>);

/// From PKCS#8 or PKCS#1.
fn load_rsa(der: &[u8]) -> Option<LoadedKey> {
    let pair = rsa::KeyPair::from_pkcs8(der).or_else(|_| rsa::KeyPair::from_der(der)).ok()?;
    let pkcs8 = AsDer::<Pkcs8V1Der<'static>>::as_der(&pair).ok()?;
    Some((Zeroizing::new(pkcs8.as_ref().to_vec()), pair.public_key().as_ref().to_vec()))
}

/// From PKCS#8 or SEC1.
fn load_ec(algorithm: &'static EcdsaSigningAlgorithm, der: &[u8]) -> Option<LoadedKey> {
    let pair = EcdsaKeyPair::from_private_key_der(algorithm, der).ok()?;
    let pkcs8 = pair.to_pkcs8v1().ok()?;
    Some((Zeroizing::new(pkcs8.as_ref().to_vec()), pair.public_key().as_ref().to_vec()))
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use proptest::prelude::*;

    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;

    const P256_SEC1: &[u8] = include_bytes!("../../tests/fixtures/keys/p256.sec1.pem");
    const RSA_PKCS1: &[u8] = include_bytes!("../../tests/fixtures/keys/rsa2048.pkcs1.pem");

    fn fixture(name: &str) -> Vec<u8> {
        std::fs::read(format!("{}/tests/fixtures/keys/{name}.pem", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    #[test]
    fn all_formats_are_converted_to_pkcs8() {
        let check = |name: &str, pkcs8: &str, kind: &str| {
            let key = PrivateKey::from_pem(&fixture(name)).unwrap();
            assert_eq!(key.to_pem().as_bytes(), fixture(pkcs8), "{name}");
            assert_eq!(key.kind().to_string(), kind);
            assert!(key.kind().is_supported_by_kafka() && !key.public_key().is_empty());
        };
        check("p256.sec1", "p256.pkcs8", "ECDSA on P-256");
        check("p256.pkcs8", "p256.pkcs8", "ECDSA on P-256");
        check("rsa2048.pkcs1", "rsa2048.pkcs8", "RSA of 2048 bits");
        check("rsa2048.pkcs8", "rsa2048.pkcs8", "RSA of 2048 bits");
        for name in ["p384.sec1", "p521.sec1"] {
            let key = PrivateKey::from_pem(&fixture(name)).unwrap();
            let again = PrivateKey::from_pem(key.to_pem().as_bytes()).unwrap();
            assert_eq!((again.kind(), again.public_key()), (key.kind(), key.public_key()));
        }
    }

    #[test]
    fn keys_in_der_are_converted_too() {
        for name in ["p256.sec1", "p256.pkcs8", "rsa2048.pkcs1", "rsa2048.pkcs8"] {
            let file = fixture(name);
            let der = pem::pem_blocks(&file).unwrap().pop().unwrap().der;
            let want = PrivateKey::from_pem(&file).unwrap();
            assert_eq!(PrivateKey::from_pem(&der).unwrap().pkcs8_der(), want.pkcs8_der(), "{name}");
        }
    }

    #[test]
    fn unsupported_kinds_of_keys_are_parsed() {
        let check = |name: &str, kind: &str, served, weak| {
            let key = PrivateKey::from_pem(&fixture(name)).unwrap();
            let found = (key.kind().to_string(), key.kind().is_supported_by_kafka(), key.kind().is_weak());
            assert_eq!(found, (kind.to_owned(), served, weak), "{name}");
            assert!(key.public_key().is_empty());
        };
        check("ed25519.pkcs8", "Ed25519", false, false);
        check("rsapss.pkcs8", "RSASSA-PSS", false, false);
        check("dsa.pkcs8", "DSA", false, false);
        check("secp256k1.pkcs8", "ECDSA on curve secp256k1", false, false);
        check("p224.pkcs8", "ECDSA on curve P-224", false, true);
        check("explicit.pkcs8", "ECDSA on curve given by explicit parameters", false, false);
        check("rsa1024.pkcs8", "RSA of 1024 bits", true, true);
        check("rsa1024.pkcs1", "RSA of 1024 bits", true, true);
        check("p224.sec1", "ECDSA on curve P-224", false, true);
        check("explicit.sec1", "ECDSA on curve given by explicit parameters", false, false);
    }

    #[test]
    fn invalid_key_files_have_distinct_errors() {
        let check = |pem: &[u8], reason, message: &str| {
            let error = PrivateKey::from_pem(pem).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string().as_str()), (reason, message));
        };
        let encrypted = "the private key is encrypted: provide it without a password, as cert-manager does";
        check(&fixture("encrypted.pkcs8"), "KeyEncrypted", encrypted);
        check(&fixture("encrypted.sec1"), "KeyEncrypted", encrypted);
        let missing = "no private key found, expected one BEGIN PRIVATE KEY block in PEM format";
        check(b"", "KeyMissing", missing);
        check(b"\xff binary \0", "KeyMissing", missing);
        let other_der = "no private key found: it is DER that is encrypted or has other content, expected one BEGIN \
            PRIVATE KEY block in PEM format";
        check(testing::root("a").certificate.der(), "KeyMissing", other_der);
        check(&[P256_SEC1, RSA_PKCS1].concat(), "KeyAmbiguous", "found 2 private keys, expected one");
        let no_end = "line 4: PEM block has a BEGIN line and no matching END line";
        check(&P256_SEC1[..P256_SEC1.len() - 40], "KeyInvalid", no_end);
        let label = |from: &str, to: &str| String::from_utf8(P256_SEC1.to_vec()).unwrap().replace(from, to);
        check(label("EC PRIVATE", "PRIVATE").as_bytes(), "KeyInvalid", "the private key cannot be parsed as PKCS#8");
        check(
            &vec![b'x'; PrivateKey::MAX_PEM_BYTES + 1],
            "KeyTooLarge",
            "key file has 1048577 bytes, expected at most 1048576",
        );
    }

    #[test]
    fn keys_match_only_their_own_leaf() {
        let (ca, other) = (testing::root("a"), testing::root("a"));
        assert!(ca.private_key().matches(&ca.certificate));
        assert!(!ca.private_key().matches(&other.certificate));
        let rsa = PrivateKey::from_pem(RSA_PKCS1).unwrap();
        assert!(!rsa.matches(&ca.certificate));
    }

    #[test]
    fn keys_are_never_printed() {
        let key = PrivateKey::from_pem(P256_SEC1).unwrap();
        assert_eq!(format!("{key:?} {:?}", Some(&key)), "<redacted> Some(<redacted>)");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(400))]

        #[test]
        fn no_bytes_make_it_panic(
            which in 0..3usize,
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6),
            noise in prop::collection::vec(any::<u8>(), 0..300),
        ) {
            let mut pem = match which {
                0 => P256_SEC1.to_vec(),
                1 => RSA_PKCS1.to_vec(),
                _ => noise.clone(),
            };
            for (index, byte) in changes.iter().filter(|_| which < 2) {
                let at = index.index(pem.len());
                pem[at] = *byte;
            }
            let _ = PrivateKey::from_pem(&pem);
            let _ = PrivateKey::from_pkcs8_der(&noise);
            // Also any DER in a well-formed PEM block.
            let block = format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", STANDARD.encode(&noise));
            let _ = PrivateKey::from_pem(block.as_bytes());
        }

        #[test]
        fn no_changed_der_makes_it_panic(at in any::<prop::sample::Index>(), byte in any::<u8>()) {
            let mut der = PrivateKey::from_pem(P256_SEC1).unwrap().pkcs8_der().to_vec();
            let at = at.index(der.len());
            der[at] = byte;
            let _ = PrivateKey::from_pkcs8_der(&der);
            let _ = PrivateKey::load(sec1_kind(&der), &der, "SEC1 (EC)");
            let _ = PrivateKey::load(pkcs1_kind(&der), &der, "PKCS#1 (RSA)");
        }
    }
}
