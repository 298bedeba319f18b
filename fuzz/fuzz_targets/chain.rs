//! Validates a path. The first certificate is the leaf, and the last one the trust anchor.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::pki;
use kraftlet::pki::ExtendedKeyUsage;

fuzz_target!(|bytes: &[u8]| {
    let Ok(certificates) = pki::parse_pem(bytes) else { return };
    let [leaf, intermediates @ .., anchor] = certificates.as_slice() else { return };
    let now = leaf.not_before();
    for usage in [None, Some(ExtendedKeyUsage::ClientAuth)] {
        let _ = pki::verify_chain(leaf, intermediates, std::slice::from_ref(anchor), now, usage);
        assert!(pki::verify_chain(leaf, intermediates, &[], now, usage).is_err());
    }
    let _ = pki::with_roots(std::slice::from_ref(leaf), &certificates);
});
