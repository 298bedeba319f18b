//! The forms other than PEM blocks CERTIFICATE in which CAs and people deliver certificates.

use x509_parser::asn1_rs::{Any, Class, FromBer, Tag};

/// The encoded OID 1.2.840.113549.1.7.2, with which the content of a PKCS#7 file begins.
const SIGNED_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";

/// The version with which the content of a PKCS#12 file begins.
const PKCS12_VERSION: &[u8] = b"\x02\x01\x03\x30";

/// Whether the file begins with an ASN.1 sequence of at least 128 bytes. No text in UTF-8 begins like that.
pub(crate) fn is_der(file: &[u8]) -> bool {
    matches!(file, [0x30, 0x80..=0x84, ..])
}

/// What a file without PEM blocks is, if kraftlet recognizes it and does not read it.
pub(crate) fn unreadable_form(file: &[u8]) -> Option<&'static str> {
    let text = file.trim_ascii_start();
    if is_der(file) && Any::from_ber(file).is_ok_and(|(_, outer)| outer.data.starts_with(PKCS12_VERSION)) {
        Some("it is a PKCS#12 store")
    } else if file.starts_with(b"\xfe\xed\xfe\xed") {
        Some("it is a JKS store")
    } else if text.starts_with(b"LS0tLS1CRUdJTi") {
        Some("it is PEM with an extra layer of base64 encoding")
    } else if text.starts_with(b"MI") {
        Some("it is base64 without BEGIN and END lines")
    } else if file.windows(10).any(|bytes| bytes == b"-----BEGIN") {
        Some("its PEM blocks are commented out")
    } else {
        None
    }
}

/// The certificates of a PKCS#7 file (`.p7b`, RFC 2315); `None` if `der` is something else.
pub(crate) fn pkcs7_certificates(der: &[u8]) -> Option<Vec<&[u8]>> {
    pkcs7_field(der, Tag(0))
}

/// The same for its CRLs.
pub(crate) fn pkcs7_crls(der: &[u8]) -> Option<Vec<&[u8]>> {
    pkcs7_field(der, Tag(1))
}

fn pkcs7_field(der: &[u8], tag: Tag) -> Option<Vec<&[u8]>> {
    let content = content_of(der)?.strip_prefix(SIGNED_DATA)?;
    let signed_data = content_of(content_of(content)?)?;
    let field = elements(signed_data)?.into_iter().find(|field| has_context_tag(field, tag))?;
    elements(content_of(field)?)
}

/// The certificate in a block TRUSTED CERTIFICATE of OpenSSL, which is followed by the uses for which it is trusted and
/// rejected. `None` if it is rejected for any use, because a truststore cannot express that.
pub(crate) fn trusted_certificate(der: &[u8]) -> Option<&[u8]> {
    match elements(der).as_deref() {
        Some([certificate, uses]) => {
            let is_rejected = elements(content_of(uses)?)?.into_iter().any(|uses| has_context_tag(uses, Tag(0)));
            (!is_rejected).then_some(*certificate)
        }
        _ => Some(der),
    }
}

/// Splits concatenated ASN.1 values. Each keeps its header. A line end may follow the last one.
pub(crate) fn elements(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut elements = Vec::new();
    while !bytes.trim_ascii().is_empty() {
        let (rest, _) = Any::from_ber(bytes).ok()?;
        elements.push(bytes.get(..bytes.len() - rest.len())?);
        bytes = rest;
    }
    Some(elements)
}

fn content_of(element: &[u8]) -> Option<&[u8]> {
    Any::from_ber(element).ok().map(|(_, value)| value.data)
}

fn has_context_tag(element: &[u8], tag: Tag) -> bool {
    Any::from_ber(element).is_ok_and(|(_, value)| value.class() == Class::ContextSpecific && value.tag() == tag)
}
