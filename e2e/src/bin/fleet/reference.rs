//! Work that webhook and signer cannot avoid, measured alone. Compared with it, their rates do not depend on the speed
//! of the machine.

use std::hint::black_box;
use std::time::Duration;

use anyhow::Result;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair, UnparsedPublicKey,
};
use nix::time::{ClockId, clock_gettime};
use serde_json::Value;

/// Parses the JSON of a review `count` times, and prints the rate.
pub(crate) fn measure_json(review: &[u8], count: usize) -> Result<()> {
    print_rate("JSON parses", count, || Ok(serde_json::from_slice::<Value>(review)?))
}

/// For each certificate, the signer verifies the signature of the request and creates one. Prints the rate of that.
pub(crate) fn measure_signatures(count: usize) -> Result<()> {
    let (key, message) = (EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING)?, [0; 512]);
    print_rate("pairs of signature and verification", count, || {
        let signature = key.sign(&SystemRandom::new(), &message)?;
        Ok(UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key.public_key()).verify(&message, signature.as_ref())?)
    })
}

fn print_rate<T>(what: &str, count: usize, work: impl Fn() -> Result<T>) -> Result<()> {
    let cpu_time = || clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map(Duration::from);
    let before = cpu_time()?;
    (0..count).try_for_each(|_| work().map(black_box).map(drop))?;
    println!("{what} per CPU second\t{:.0}", count as f64 / (cpu_time()? - before).as_secs_f64());
    Ok(())
}
