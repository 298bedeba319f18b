//! Verifies the signature of a certificate or a CRL with the key of its issuer.

use aws_lc_rs::signature::{
    RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RsaParameters, RsaPssSaltLength,
    VerificationAlgorithm,
};
use rustls_pki_types::{SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use webpki::RawPublicKeyEntity;
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::oid_registry::{OID_PKCS1_RSAENCRYPTION, OID_PKCS1_RSASSAPSS};
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use crate::pki::certificate::{Certificate, weak_hash};
use crate::pki::key_kind::{KeyKind, significant_bits};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SignatureError {
    /// It was made with another key, or the certificate was changed.
    Invalid,
    /// With the name of the algorithm.
    AlgorithmUnsupported(String),
    IssuerKeyWeak(KeyKind),
    IssuerKeyUnsupported(KeyKind),
}

/// The parts that a certificate and a CRL have in common.
pub(crate) struct SignedObject<'a> {
    pub(crate) der: &'a [u8],
    pub(crate) signed_part: &'a [u8],
    /// The algorithm is there twice, and only the one in the signed part is signed (RFC 5280, 4.1.1.2).
    pub(crate) signed_algorithm: &'a AlgorithmIdentifier<'a>,
    pub(crate) algorithm: &'a AlgorithmIdentifier<'a>,
    pub(crate) signature: &'a [u8],
}

pub(crate) fn verify_signature(certificate: &Certificate, issuer: &Certificate) -> Result<(), SignatureError> {
    let parsed = certificate.parsed();
    let signed = SignedObject {
        der: certificate.der(),
        signed_part: parsed.tbs_certificate.as_ref(),
        signed_algorithm: &parsed.tbs_certificate.signature,
        algorithm: &parsed.signature_algorithm,
        signature: &parsed.signature_value.data,
    };
    signed.verify(issuer)
}

impl SignedObject<'_> {
    pub(crate) fn verify(&self, issuer: &Certificate) -> Result<(), SignatureError> {
        let Self { der, signed_part, signed_algorithm, algorithm, signature } = *self;
        let issuer = issuer.parsed();
        let key = issuer.public_key();
        let is_valid = if algorithm.algorithm == OID_PKCS1_RSASSAPSS {
            let parameters = pss_parameters(algorithm).map_err(SignatureError::AlgorithmUnsupported)?;
            is_rsa(key) && parameters.verify_sig(&key.subject_public_key.data, signed_part, signature).is_ok()
        } else {
            let encoded = encoded_algorithm(der).unwrap_or_default();
            let all = webpki::ALL_VERIFICATION_ALGS.iter().copied();
            let algorithms: Vec<_> = all.filter(|known| known.signature_alg_id().as_ref() == encoded).collect();
            if algorithms.is_empty() {
                return Err(SignatureError::AlgorithmUnsupported(algorithm_name(algorithm)));
            }
            is_signed_by(key.raw, &algorithms, signed_part, signature)
        };
        if is_valid && signed_algorithm == algorithm { Ok(()) } else { Err(cause_of_failure(key)) }
    }
}

/// Whether one of `algorithms` verifies the signature with this SubjectPublicKeyInfo.
pub(crate) fn is_signed_by(
    key: &[u8],
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = SubjectPublicKeyInfoDer::from(key);
    RawPublicKeyEntity::try_from(&key)
        .is_ok_and(|key| algorithms.iter().any(|one| key.verify_signature(*one, message, signature).is_ok()))
}

/// webpki accepts only a salt of the length of the hash. OpenSSL 3.0 makes it as long as the key allows.
fn pss_parameters(algorithm: &AlgorithmIdentifier<'_>) -> Result<RsaParameters, String> {
    let malformed = || "RSA-PSS with malformed parameters".to_owned();
    let encoded = algorithm.parameters.as_ref().ok_or_else(malformed)?;
    let found = RsaSsaPssParams::try_from(encoded).map_err(|_| malformed())?;
    let salt_bytes = u16::try_from(found.salt_length()).map_err(|_| malformed())?;
    let hash = found.hash_algorithm_oid().to_id_string();
    let parameters = match hash.as_str() {
        "2.16.840.1.101.3.4.2.1" => RSA_PSS_2048_8192_SHA256,
        "2.16.840.1.101.3.4.2.2" => RSA_PSS_2048_8192_SHA384,
        "2.16.840.1.101.3.4.2.3" => RSA_PSS_2048_8192_SHA512,
        "1.3.14.3.2.26" => return Err("RSA-PSS with SHA-1".to_owned()),
        other => return Err(format!("RSA-PSS with the hash {other}")),
    };
    if found.mask_gen_algorithm().map_err(|_| malformed())?.hash.to_id_string() != hash {
        return Err("RSA-PSS with different hashes for the mask and the message".to_owned());
    }
    Ok(parameters.with_pss_salt_length(RsaPssSaltLength::Custom(salt_bytes)))
}

/// The content of the AlgorithmIdentifier that follows the signed part.
fn encoded_algorithm(der: &[u8]) -> Option<&[u8]> {
    let (_, outer) = Any::from_der(der).ok()?;
    let (rest, _signed_part) = Any::from_der(outer.data).ok()?;
    Any::from_der(rest).ok().map(|(_, algorithm)| algorithm.data)
}

fn algorithm_name(algorithm: &AlgorithmIdentifier<'_>) -> String {
    let oid = algorithm.algorithm.to_id_string();
    let name = match oid.as_str() {
        "1.2.840.113549.1.1.14" | "1.2.840.10045.4.3.1" => "SHA-224",
        "2.16.840.1.101.3.4.3.1" | "2.16.840.1.101.3.4.3.2" => "DSA",
        "1.3.101.113" => "Ed448",
        _ => weak_hash(&oid).unwrap_or("the algorithm"),
    };
    format!("{name} ({oid})")
}

/// A key that is restricted to RSA-PSS has another algorithm and the same encoding (RFC 4055).
fn is_rsa(key: &SubjectPublicKeyInfo<'_>) -> bool {
    [OID_PKCS1_RSAENCRYPTION, OID_PKCS1_RSASSAPSS].contains(&key.algorithm.algorithm)
}

/// aws-lc has the same error for a wrong signature as for a key that it does not accept.
fn cause_of_failure(key: &SubjectPublicKeyInfo<'_>) -> SignatureError {
    let kind = if is_rsa(key) {
        KeyKind::Rsa { bits: modulus(&key.subject_public_key.data).map_or(0, significant_bits) }
    } else {
        KeyKind::of_public_key(key)
    };
    if kind.is_weak() {
        SignatureError::IssuerKeyWeak(kind)
    } else if kind.is_supported_by_kafka() || matches!(kind, KeyKind::Other { .. }) {
        SignatureError::Invalid
    } else {
        SignatureError::IssuerKeyUnsupported(kind)
    }
}

/// The first number of an RSAPublicKey.
fn modulus(key: &[u8]) -> Option<&[u8]> {
    let (_, numbers) = Any::from_der(key).ok()?;
    Any::from_der(numbers.data).ok().map(|(_, modulus)| modulus.data)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::testing;

    #[test]
    fn signatures_verify_or_the_error_has_the_cause() {
        let check = |name: &str, want: Result<(), SignatureError>| {
            let [leaf, root] = testing::leaf_and_root(name);
            assert_eq!(verify_signature(&leaf, &root), want, "{name}");
        };
        let unsupported = |name: &str| Err(SignatureError::AlgorithmUnsupported(name.to_owned()));
        check("pss-longest-salt", Ok(()));
        check("pss-ca-key", Ok(()));
        check("pss-sha1-mask", unsupported("RSA-PSS with different hashes for the mask and the message"));
        check("ed448-ca", unsupported("Ed448 (1.3.101.113)"));
        check("rsa1024-ca", Err(SignatureError::IssuerKeyWeak(KeyKind::Rsa { bits: 1024 })));
        let brainpool = KeyKind::EcdsaOther { curve: "brainpoolP256r1".to_owned() };
        check("brainpool-ca", Err(SignatureError::IssuerKeyUnsupported(brainpool)));
    }

    #[test]
    fn changed_certificate_or_other_key_does_not_verify() {
        let stranger = testing::root("root").certificate;
        for name in ["pss-longest-salt", "version-1"] {
            let [leaf, root] = testing::leaf_and_root(name);
            assert_eq!(verify_signature(&leaf, &root), Ok(()));
            assert_eq!(verify_signature(&leaf, &stranger), Err(SignatureError::Invalid));
            let mut der = leaf.der().to_vec();
            let subject_at = der.windows(4).position(|bytes| bytes == b"node").unwrap();
            der[subject_at] = b'm';
            assert_eq!(verify_signature(&Certificate::from_der(&der).unwrap(), &root), Err(SignatureError::Invalid));
        }
    }
}
