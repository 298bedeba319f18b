//! Writes and splits values in DER.

use x509_parser::asn1_rs::{Any, FromDer};

pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OID: u8 = 0x06;
pub(crate) const UTF8_STRING: u8 = 0x0c;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// One value in DER.
pub(crate) fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut encoded = vec![tag];
    match u8::try_from(content.len()) {
        Ok(length @ ..0x80) => encoded.push(length),
        _ => {
            let digits: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
            // A length has at most eight bytes.
            encoded.push(0x80 | digits.len() as u8);
            encoded.extend(digits);
        }
    }
    encoded.extend(content);
    encoded
}

/// The fields of a sequence, each with its tag and length.
pub(crate) fn fields(sequence: &[u8]) -> Option<Vec<&[u8]>> {
    let mut content = Any::from_der(sequence).ok()?.1.data;
    let mut fields = Vec::new();
    while !content.is_empty() {
        let (rest, _) = Any::from_der(content).ok()?;
        fields.push(content.strip_suffix(rest)?);
        content = rest;
    }
    Some(fields)
}
