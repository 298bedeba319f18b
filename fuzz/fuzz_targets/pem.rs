//! Parses PEM certificates and keys, which come from Secrets, CSI drivers or files that a person has written.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::pki;
use kraftlet::pki::PrivateKey;

fuzz_target!(|bytes: &[u8]| {
    match pki::parse_pem(bytes) {
        Ok(certificates) => {
            for certificate in &certificates {
                let _ = format!("{certificate:?}");
                assert_eq!(
                    pki::parse_pem(pki::certificate_pem(certificate).as_bytes()).unwrap(),
                    [certificate.clone()]
                );
            }
        }
        Err(error) => drop(error.to_string()),
    }
    if let Err(error) = PrivateKey::from_pem(bytes) {
        let _ = error.to_string();
    }
});
