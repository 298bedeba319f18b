//! Parses the input of the signer: a pod's token and certificate signing request, and a PodCertificateRequest
//! of a kubelet.
#![no_main]

use std::time::{Duration, SystemTime};

use libfuzzer_sys::fuzz_target;

use kraftlet::pki::KeyOnlyRequest;
use kraftlet::signer;
use kraftlet::signer::PodCertificateRequest;

fuzz_target!(|bytes: &[u8]| {
    for request in [KeyOnlyRequest::from_pem(bytes), KeyOnlyRequest::from_der(bytes)] {
        match request {
            Ok(request) => drop(format!("{:?} {:?}", request.kind(), request.public_key_info())),
            Err(error) => drop(error.to_string()),
        }
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_760_000_000);
        if let Err(error) = signer::check_claims(text, now) {
            let _ = error.to_string();
        }
    }
    if let Ok(request) = serde_json::from_slice::<PodCertificateRequest>(bytes) {
        let _ = (
            request.is_open(),
            request.claim(),
            request.certificate_name(),
            request.max_lifetime(),
            request.public_key(),
        );
    }
});
