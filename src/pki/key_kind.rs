//! The kinds of keys, and which of them Kafka supports.

use std::fmt;
use std::str::FromStr;

use x509_parser::asn1_rs::Tag;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use crate::base::{NamedEnum, Reason, ReportedError, named_enum};

/// The kind of an existing key, in a file or in a certificate. An unknown curve or algorithm has its OID as its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyKind {
    Rsa { bits: usize },
    EcdsaP256,
    EcdsaP384,
    EcdsaP521,
    EcdsaOther { curve: String },
    Other { name: String },
}

/// The algorithm of a new key. Kafka and every TLS peer support all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum KeyAlgorithm {
    /// The default: small, fast to generate, supported everywhere.
    #[default]
    EcdsaP256,
    EcdsaP384,
    Rsa2048,
    Rsa3072,
    Rsa4096,
}

impl KeyKind {
    /// Current TLS libraries reject smaller RSA keys, including the one that kraftlet uses.
    pub const MIN_RSA_BITS: usize = 2048;
    /// aws-lc does not load larger RSA keys, so the agent could not use them in its own handshakes.
    pub const MAX_RSA_BITS: usize = 8192;

    pub fn of_public_key(key: &SubjectPublicKeyInfo<'_>) -> Self {
        let rsa_bits = match key.parsed() {
            Ok(PublicKey::RSA(rsa)) => significant_bits(rsa.modulus),
            _ => 0,
        };
        Self::from_algorithm(&key.algorithm, rsa_bits)
    }

    /// `rsa_bits` is used for RSA only.
    pub fn from_algorithm(algorithm: &AlgorithmIdentifier<'_>, rsa_bits: usize) -> Self {
        // `as_oid` decodes the bytes of any type, even explicit curve parameters.
        let curve = algorithm.parameters.as_ref().filter(|parameters| parameters.tag() == Tag::Oid);
        let curve = curve.and_then(|parameters| Some(parameters.as_oid().ok()?.to_id_string()));
        Self::from_oids(&algorithm.algorithm.to_id_string(), curve.as_deref(), rsa_bits)
    }

    fn from_oids(algorithm: &str, curve: Option<&str>, rsa_bits: usize) -> Self {
        let name = match algorithm {
            "1.2.840.113549.1.1.1" => return Self::Rsa { bits: rsa_bits },
            "1.2.840.10045.2.1" => return Self::from_curve(curve),
            "1.2.840.113549.1.1.10" => "RSASSA-PSS",
            "1.2.840.10040.4.1" => "DSA",
            "1.2.840.113549.1.3.1" => "Diffie-Hellman",
            "1.3.101.110" => "X25519",
            "1.3.101.111" => "X448",
            "1.3.101.112" => "Ed25519",
            "1.3.101.113" => "Ed448",
            "2.16.840.1.101.3.4.3.17" => "ML-DSA-44",
            "2.16.840.1.101.3.4.3.18" => "ML-DSA-65",
            "2.16.840.1.101.3.4.3.19" => "ML-DSA-87",
            other => other,
        };
        Self::Other { name: name.to_owned() }
    }

    fn from_curve(curve: Option<&str>) -> Self {
        let name = match curve {
            Some("1.2.840.10045.3.1.7") => return Self::EcdsaP256,
            Some("1.3.132.0.34") => return Self::EcdsaP384,
            Some("1.3.132.0.35") => return Self::EcdsaP521,
            Some("1.2.840.10045.3.1.1") => "P-192",
            Some("1.3.132.0.33") => "P-224",
            Some("1.3.132.0.10") => "secp256k1",
            Some("1.3.36.3.3.2.8.1.1.7") => "brainpoolP256r1",
            Some("1.3.36.3.3.2.8.1.1.11") => "brainpoolP384r1",
            Some(oid) => oid,
            None => "given by explicit parameters",
        };
        Self::EcdsaOther { curve: name.to_owned() }
    }

    /// Whether Kafka can load the key and use it in a handshake.
    ///
    /// `DefaultSslEngineFactory` tries only the key factories RSA, DSA and EC (Ed25519 gives the misleading error
    /// `Invalid RSA private key`), TLS 1.3 does not support DSA, and Java 16 and later supports only these three
    /// curves.
    pub fn is_supported_by_kafka(&self) -> bool {
        match self {
            Self::Rsa { bits } => *bits <= Self::MAX_RSA_BITS,
            Self::EcdsaP256 | Self::EcdsaP384 | Self::EcdsaP521 => true,
            Self::EcdsaOther { .. } | Self::Other { .. } => false,
        }
    }

    pub fn is_weak(&self) -> bool {
        match self {
            Self::Rsa { bits } => *bits < Self::MIN_RSA_BITS,
            Self::EcdsaOther { curve } => matches!(curve.as_str(), "P-192" | "P-224"),
            Self::EcdsaP256 | Self::EcdsaP384 | Self::EcdsaP521 | Self::Other { .. } => false,
        }
    }
}

/// The number of bits of a big-endian number, without leading zeros.
pub(crate) fn significant_bits(number: &[u8]) -> usize {
    let digits = number.iter().skip_while(|byte| **byte == 0).count();
    let first = number.iter().find(|byte| **byte != 0).map_or(0, |byte| byte.leading_zeros() as usize);
    digits * 8 - first
}

impl fmt::Display for KeyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rsa { bits } => write!(f, "RSA of {bits} bits"),
            Self::EcdsaP256 => f.write_str("ECDSA on P-256"),
            Self::EcdsaP384 => f.write_str("ECDSA on P-384"),
            Self::EcdsaP521 => f.write_str("ECDSA on P-521"),
            Self::EcdsaOther { curve } => write!(f, "ECDSA on curve {curve}"),
            Self::Other { name } => f.write_str(name),
        }
    }
}

impl KeyAlgorithm {
    /// The name in a projected pod certificate (`keyType`, KEP-4317), which does not support RSA with 2048 bits.
    pub fn pod_certificate_key_type(self) -> Option<&'static str> {
        match self {
            Self::EcdsaP256 => Some("ECDSAP256"),
            Self::EcdsaP384 => Some("ECDSAP384"),
            Self::Rsa2048 => None,
            Self::Rsa3072 => Some("RSA3072"),
            Self::Rsa4096 => Some("RSA4096"),
        }
    }

    pub fn kind(self) -> KeyKind {
        match self {
            Self::EcdsaP256 => KeyKind::EcdsaP256,
            Self::EcdsaP384 => KeyKind::EcdsaP384,
            Self::Rsa2048 => KeyKind::Rsa { bits: 2048 },
            Self::Rsa3072 => KeyKind::Rsa { bits: 3072 },
            Self::Rsa4096 => KeyKind::Rsa { bits: 4096 },
        }
    }
}

named_enum!(KeyAlgorithm:
    EcdsaP256 = "ecdsa-p256",
    EcdsaP384 = "ecdsa-p384",
    Rsa2048 = "rsa-2048",
    Rsa3072 = "rsa-3072",
    Rsa4096 = "rsa-4096"
);

impl FromStr for KeyAlgorithm {
    type Err = ReportedError;

    fn from_str(name: &str) -> Result<Self, ReportedError> {
        Self::from_name(name).ok_or_else(|| {
            let found: String = name.chars().take(40).collect();
            let want = "expected ecdsa-p256, ecdsa-p384, rsa-2048, rsa-3072 or rsa-4096";
            ReportedError::new(Reason::KeyAlgorithmUnsupported, format!("unknown key algorithm {found:?}, {want}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn algorithms_are_parsed_as_they_are_printed() {
        for &algorithm in KeyAlgorithm::ALL {
            assert_eq!(algorithm.to_string().parse::<KeyAlgorithm>().unwrap(), algorithm);
            assert!(algorithm.kind().is_supported_by_kafka() && !algorithm.kind().is_weak());
        }
        assert_eq!(KeyAlgorithm::default().to_string(), "ecdsa-p256");
        let error = "Ed25519".parse::<KeyAlgorithm>().unwrap_err();
        assert!(error.to_string().starts_with("unknown key algorithm \"Ed25519\", expected ecdsa-p256"), "{error}");
    }

    #[test]
    fn kinds_have_names_and_properties() {
        let check = |algorithm, curve, bits, name: &str, served, weak| {
            let kind = KeyKind::from_oids(algorithm, curve, bits);
            assert_eq!((kind.to_string().as_str(), kind.is_supported_by_kafka(), kind.is_weak()), (name, served, weak));
        };
        let ec = "1.2.840.10045.2.1";
        check("1.2.840.113549.1.1.1", None, 1024, "RSA of 1024 bits", true, true);
        check("1.2.840.113549.1.1.1", None, 4096, "RSA of 4096 bits", true, false);
        check("1.2.840.113549.1.1.1", None, 16384, "RSA of 16384 bits", false, false);
        check(ec, Some("1.3.132.0.34"), 0, "ECDSA on P-384", true, false);
        check(ec, Some("1.3.132.0.33"), 0, "ECDSA on curve P-224", false, true);
        check(ec, Some("1.3.132.0.10"), 0, "ECDSA on curve secp256k1", false, false);
        check(ec, None, 0, "ECDSA on curve given by explicit parameters", false, false);
        check("1.3.101.112", None, 0, "Ed25519", false, false);
        check("1.2.3.4", None, 0, "1.2.3.4", false, false);
    }
}
