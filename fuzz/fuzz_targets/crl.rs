//! Parses a file of CRLs. Its own certificates are the trusted CAs, so that signatures are checked too.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::operations::access::CrlFile;
use kraftlet::pki;

fuzz_target!(|bytes: &[u8]| {
    let _ = CrlFile::parse(bytes, &[]);
    // DER is changed far more often without harm than base64 is. So the CA comes first, after two bytes with its length.
    let Some((length, rest)) = bytes.split_first_chunk() else { return };
    let Some((ca, crls)) = rest.split_at_checked(u16::from_be_bytes(*length).into()) else { return };
    let trusted = pki::parse_pem(ca).unwrap_or_default();
    if let Ok(file) = CrlFile::parse(crls, &trusted) {
        assert!(file.verified.is_empty() || !trusted.is_empty());
    }
});
