//! Certificate chains: parsed from files, and sorted.

use std::collections::BTreeSet;

use crate::base::{Reason, ReportedError};
use crate::pki::certificate::Certificate;
use crate::pki::pem::{PemBlock, PemLabel};
use crate::pki::{file_form, pem};

/// A Secret holds at most 1 MiB, and a system's bundle of public CAs has about 220 KiB.
pub const MAX_PEM_BYTES: usize = 1024 * 1024;

/// Parses all certificates of a file, at least one, in the order of the file. Ignores a private key, which a keystore
/// contains. Beside PEM, the file may be DER or PKCS#7.
pub fn parse_pem(pem: &[u8]) -> Result<Vec<Certificate>, ReportedError> {
    at_least_one(pem, &blocks(pem)?)
}

/// Like [`parse_pem`], but the file may have no certificate.
pub fn parse_optional_pem(pem: &[u8]) -> Result<Vec<Certificate>, ReportedError> {
    certificates(&blocks(pem)?)
}

/// Like [`parse_pem`], for a public file such as trust anchors: a private key is an error.
pub fn parse_public_pem(pem: &[u8]) -> Result<Vec<Certificate>, ReportedError> {
    let blocks = blocks(pem)?;
    if let Some(PemBlock { line, .. }) = blocks.iter().find(|block| matches!(block.label, PemLabel::PrivateKey(_))) {
        let message =
            format!("line {line}: found a private key in a file of public certificates, expected certificates only");
        return Err(ReportedError::new(Reason::PrivateKeyExposed, message));
    }
    at_least_one(pem, &blocks)
}

/// Sorts the certificates of a file into a chain, from the leaf to its issuers. `None` if they are already in order,
/// or if their names allow several orders or do not connect all of them.
pub fn sort_chain(chain: &[Certificate]) -> Option<Vec<Certificate>> {
    if check_chain_order(chain).is_ok() {
        return None;
    }
    let issued_none = |one: &Certificate| chain.iter().all(|other| other == one || !other.names_as_issuer(one));
    let mut rest: Vec<&Certificate> = chain.iter().collect();
    let mut ordered = vec![remove_if_unique(&mut rest, issued_none)?];
    while let Some(last) = ordered.last().filter(|_| !rest.is_empty()) {
        let issuer = remove_if_unique(&mut rest, |one| last.names_as_issuer(one))?;
        ordered.push(issuer);
    }
    Some(ordered.into_iter().cloned().collect())
}

/// Checks that the leaf comes first, that each certificate names the next as its issuer, and that none appears twice.
/// Positions in the error are counted from 1.
///
/// Java's key stores reject any other order ("Certificate chain is not valid"), so Kafka would not start.
pub fn check_chain_order<'a>(chain: impl IntoIterator<Item = &'a Certificate>) -> Result<(), ReportedError> {
    let mut seen = BTreeSet::new();
    let mut last: Option<&Certificate> = None;
    for (index, certificate) in chain.into_iter().enumerate() {
        let name = format!("certificate {} ({:?})", index + 1, certificate.subject());
        if !seen.insert(certificate.fingerprint()) {
            return Err(ReportedError::new(Reason::ChainCertificateDuplicate, format!("{name} appears twice")));
        }
        if let Some(before) = last.replace(certificate).filter(|before| !before.names_as_issuer(certificate)) {
            let message = format!(
                "{name} is not the issuer of the previous certificate, which was issued by {:?}",
                before.issuer()
            );
            return Err(ReportedError::new(Reason::ChainOutOfOrder, message));
        }
    }
    Ok(())
}

fn blocks(pem: &[u8]) -> Result<Vec<PemBlock>, ReportedError> {
    if pem.len() > MAX_PEM_BYTES {
        let message = format!("found {} bytes of certificates, expected at most {MAX_PEM_BYTES}", pem.len());
        return Err(ReportedError::new(Reason::CertificateTooLarge, message));
    }
    let invalid = |message| ReportedError::new(Reason::CertificateInvalid, message);
    let blocks = pem::pem_blocks(pem).map_err(invalid)?;
    if !blocks.is_empty() || !file_form::is_der(pem) || file_form::unreadable_form(pem).is_some() {
        return Ok(blocks);
    }
    let elements =
        file_form::elements(pem).ok_or_else(|| invalid("the file contains incomplete DER data".to_owned()))?;
    let block = |der: &[u8]| PemBlock { line: 1, label: PemLabel::Certificate, der: der.to_vec().into() };
    Ok(elements.into_iter().map(block).collect())
}

pub(crate) fn certificates(blocks: &[PemBlock]) -> Result<Vec<Certificate>, ReportedError> {
    let mut certificates = Vec::new();
    for PemBlock { line, label, der } in blocks {
        let error = |reason, message: &str| ReportedError::new(reason, format!("line {line}: {message}"));
        let encoded = match label {
            // Active Directory Certificate Services gives PKCS#7 the label CERTIFICATE.
            PemLabel::Certificate => file_form::pkcs7_certificates(der).unwrap_or_else(|| vec![der]),
            PemLabel::Pkcs7 => file_form::pkcs7_certificates(der)
                .ok_or_else(|| error(Reason::CertificateInvalid, "the PKCS#7 block contains no certificates"))?,
            PemLabel::TrustedCertificate => {
                let message =
                    "found a TRUSTED CERTIFICATE with rejected uses, which a truststore cannot store: remove it";
                vec![file_form::trusted_certificate(der).ok_or_else(|| error(Reason::CertificateInvalid, message))?]
            }
            PemLabel::CertificateRequest => {
                let message = "found a certificate request, expected the certificate that was issued for it";
                return Err(error(Reason::CertificateIsCsr, message));
            }
            PemLabel::Crl | PemLabel::PrivateKey(_) | PemLabel::Parameters => continue,
        };
        let unparsed = |error: ReportedError| error.context(format!("line {line}: the certificate cannot be parsed"));
        for der in encoded {
            certificates.push(Certificate::from_der(der).map_err(unparsed)?);
        }
    }
    Ok(certificates)
}

fn at_least_one(file: &[u8], blocks: &[PemBlock]) -> Result<Vec<Certificate>, ReportedError> {
    let certificates = certificates(blocks)?;
    if certificates.is_empty() {
        let found = pem::describe_missing("certificate", file, blocks);
        let message = format!("{found}, expected BEGIN CERTIFICATE blocks in PEM format");
        return Err(ReportedError::new(Reason::CertificateMissing, message));
    }
    Ok(certificates)
}

/// Removes the only certificate for which `is_next` holds; `None` if there is none or more than one.
fn remove_if_unique<'a>(
    rest: &mut Vec<&'a Certificate>,
    is_next: impl Fn(&Certificate) -> bool,
) -> Option<&'a Certificate> {
    let mut found = rest.iter().enumerate().filter(|(_, one)| is_next(one)).map(|(at, _)| at);
    let (first, second) = (found.next()?, found.next());
    second.is_none().then(|| rest.remove(first))
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use proptest::prelude::*;

    use super::*;
    use crate::base::HasReason;
    use crate::pki::stores::{StorePassword, certificate_pem, truststore_pkcs12};
    use crate::pki::testing;
    use crate::pki::testing::TestCertificate;

    #[test]
    fn certificates_are_parsed_in_the_order_of_the_file() {
        let (a, b) = (testing::root("a"), testing::root("b"));
        let pem = format!(
            "subject=CN = b\n{}{}\n# then\n{}",
            certificate_pem(&b.certificate),
            a.key_pair.serialize_pem(),
            certificate_pem(&a.certificate)
        );
        assert_eq!(parse_pem(pem.as_bytes()).unwrap(), [b.certificate.clone(), a.certificate]);
        assert_eq!(parse_pem(pem.replace('\n', "\r\n").as_bytes()).unwrap()[0], b.certificate);
    }

    #[test]
    fn invalid_certificate_files_have_distinct_errors() {
        let good = certificate_pem(&testing::root("a").certificate);
        let check = |pem: &[u8], reason, message: &str| {
            let error = parse_pem(pem).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string().as_str()), (reason, message));
        };
        check(b"", "CertificateMissing", "no certificate found, expected BEGIN CERTIFICATE blocks in PEM format");
        check(
            &vec![b'\n'; MAX_PEM_BYTES + 1],
            "CertificateTooLarge",
            "found 1048577 bytes of certificates, expected at most 1048576",
        );
        let torn = format!("{good}{}", &good[..good.len() / 2]);
        let line = good.lines().count() + 1;
        let no_end = format!("line {line}: PEM block has a BEGIN line and no matching END line");
        check(torn.as_bytes(), "CertificateInvalid", &no_end);
        let foreign = format!("{good}-----BEGIN CERTIFICATE-----\naGFsbG8=\n-----END CERTIFICATE-----\n");
        let not_parsed = format!("line {line}: the certificate cannot be parsed");
        check(foreign.as_bytes(), "CertificateInvalid", &not_parsed);
        let request = format!("{good}{}", good.replace("CERTIFICATE", "CERTIFICATE REQUEST"));
        let requested =
            format!("line {line}: found a certificate request, expected the certificate that was issued for it");
        check(request.as_bytes(), "CertificateIsCsr", &requested);
    }

    #[test]
    fn concatenated_files_lose_no_certificate() {
        let issued = [testing::root("a"), testing::root("b")];
        let certificates = issued.each_ref().map(|one| one.certificate.clone());
        let joined = certificates.each_ref().map(|one| certificate_pem(one).trim().to_owned()).concat();
        for pem in [joined.clone(), format!("\u{feff}{joined}")] {
            assert_eq!(parse_pem(pem.as_bytes()).unwrap(), certificates);
            assert_eq!(parse_public_pem(pem.as_bytes()).unwrap(), certificates);
        }
    }

    #[test]
    fn private_key_in_a_public_file_is_an_error() {
        let ca = testing::root("a");
        let (certificate, key) = (certificate_pem(&ca.certificate), ca.key_pair.serialize_pem());
        let line = certificate.lines().count() + 1;
        let message =
            format!("line {line}: found a private key in a file of public certificates, expected certificates only");
        for label in ["PRIVATE KEY", "EC PRIVATE KEY", "ENCRYPTED PRIVATE KEY"] {
            let pem = format!("{certificate}{}", key.replace("PRIVATE KEY", label));
            let error = parse_public_pem(pem.as_bytes()).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string()), ("PrivateKeyExposed", message.clone()));
        }
    }

    #[test]
    fn chains_are_sorted_if_the_order_is_unambiguous() {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let namesake = root.sign(testing::ca_params("middle"));
        let leaf = middle.sign(testing::leaf_params("node", &["a"]));
        let list = |chain: &[&TestCertificate]| chain.iter().map(|one| one.certificate.clone()).collect::<Vec<_>>();
        let check = |chain: &[&TestCertificate], want: Option<&[&TestCertificate]>| {
            assert_eq!(sort_chain(&list(chain)), want.map(list));
        };
        check(&[&middle, &leaf], Some(&[&leaf, &middle]));
        check(&[&root, &middle, &leaf], Some(&[&leaf, &middle, &root]));
        check(&[&leaf, &root, &middle], Some(&[&leaf, &middle, &root]));
        check(&[&leaf, &middle, &root], None);
        check(&[&middle, &leaf, &testing::root("stranger")], None);
        check(&[&namesake, &middle, &leaf], None);
        check(&[&middle, &leaf, &leaf], None);
        check(&[&root, &leaf], None);
    }

    #[test]
    fn each_certificate_must_name_the_next_as_issuer() {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let leaf = middle.sign(testing::leaf_params("node", &["a"]));
        let check = |chain: &[&TestCertificate], want: &str| {
            let found = check_chain_order(chain.iter().map(|issued| &issued.certificate));
            assert_eq!(found.map_or_else(|error| error.to_string(), |()| "in order".to_owned()), want);
        };
        check(&[&leaf], "in order");
        check(&[&leaf, &middle], "in order");
        check(&[&leaf, &middle, &root], "in order");
        let foreign = "is not the issuer of the previous certificate, which was issued by";
        check(&[&leaf, &root], &format!("certificate 2 (\"CN=root\") {foreign} \"CN=middle\""));
        check(&[&middle, &leaf], &format!("certificate 2 (\"CN=node\") {foreign} \"CN=root\""));
        check(&[&leaf, &middle, &leaf], "certificate 3 (\"CN=node\") appears twice");
        check(&[&root, &root], "certificate 2 (\"CN=root\") appears twice");
    }

    #[test]
    fn other_forms_of_files_give_the_same_certificates() {
        let certificates = testing::leaf_and_root("version-1");
        let pem: String = certificates.iter().map(certificate_pem).collect();
        let pkcs7 = include_str!("../../tests/fixtures/chains/version-1.p7b");
        let utf_16 = |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
        let files = [
            certificates.iter().flat_map(|certificate| certificate.der().to_vec()).collect(),
            pkcs7.as_bytes().to_vec(),
            pkcs7.replace("PKCS7", "CERTIFICATE").into_bytes(),
            pem::pem_blocks(pkcs7.as_bytes()).unwrap()[0].der.to_vec(),
            pem.replace("CERTIFICATE", "X509 CERTIFICATE").into_bytes(),
            pem.replace("CERTIFICATE", "TRUSTED CERTIFICATE").into_bytes(),
            utf_16(&format!("\u{feff}{pem}")),
            [certificate_pem(&certificates[0]).into_bytes(), utf_16(&certificate_pem(&certificates[1]))].concat(),
        ];
        for (index, file) in files.iter().enumerate() {
            assert_eq!(parse_public_pem(file).unwrap(), certificates, "{index}");
        }
    }

    #[test]
    fn trusted_certificate_must_not_have_rejected_uses() {
        let ca = testing::root("a").certificate;
        let with_server_auth = |tag: u8| {
            let uses = [0x30, 12, tag, 10, 6, 8, 43, 6, 1, 5, 5, 7, 3, 1];
            parse_pem(pem::encode("TRUSTED CERTIFICATE", &[ca.der().as_ref(), &uses].concat()).as_bytes())
        };
        assert_eq!(with_server_auth(0x30).unwrap(), std::slice::from_ref(&ca));
        assert!(with_server_auth(0xa0).unwrap_err().to_string().contains("TRUSTED CERTIFICATE with rejected uses"));
    }

    #[test]
    fn forms_that_are_not_read_are_named() {
        let ca = testing::root("a").certificate;
        let pem = certificate_pem(&ca);
        let check = |file: &[u8], want: &str| {
            let error = parse_pem(file).unwrap_err().to_string();
            assert!(error.contains(want), "{error}");
        };
        let password = StorePassword::new("changeit".to_owned().into()).unwrap();
        check(&truststore_pkcs12([&ca], &password).unwrap(), "no certificate found: it is a PKCS#12 store, expected");
        check(b"\xfe\xed\xfe\xed\0\0\0\x02", "it is a JKS store");
        check(STANDARD.encode(&pem).as_bytes(), "an extra layer of base64 encoding");
        check(STANDARD.encode(ca.der()).as_bytes(), "base64 without BEGIN and END lines");
        check(format!("# {}", pem.replace('\n', "\n# ")).as_bytes(), "its PEM blocks are commented out");
        check(&ca.der()[..100], "the file contains incomplete DER data");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(500))]

        #[test]
        fn no_bytes_make_reading_panic(
            noise in prop::collection::vec(any::<u8>(), 0..400),
            at in any::<prop::sample::Index>(),
            byte in any::<u8>(),
        ) {
            let mut pem = EXAMPLE.with(Clone::clone).into_bytes();
            let at = at.index(pem.len());
            pem[at] = byte;
            let _ = parse_pem(&pem);
            let _ = parse_pem(&noise);
            pem.splice(at..at, noise);
            let _ = parse_pem(&pem);
        }
    }

    thread_local! {
        static EXAMPLE: String = certificate_pem(&testing::root("a").certificate).repeat(2);
    }
}
