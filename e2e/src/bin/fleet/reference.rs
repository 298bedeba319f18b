//! Compares the rates of webhook and signer with work that they cannot avoid.
//!
//! The speed of a virtual machine changes by half within seconds. So both are measured at the same time.

use std::hint::black_box;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::Result;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair, UnparsedPublicKey,
};
use nix::time::{ClockId, clock_gettime};

/// The reference then uses about a tenth of a core.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(30);
const CALLS_PER_SAMPLE: u32 = 20;

/// Prints the result of `rate`, in requests per CPU second, and its ratio to the rate of `reference`.
pub(crate) async fn print_rate<T>(
    name: &str,
    rate: impl Future<Output = Result<f64>>,
    reference: impl Fn() -> Result<T> + Send + 'static,
) -> Result<()> {
    let (measuring, has_ended) = channel::<()>();
    let reference_rate = tokio::task::spawn_blocking(move || {
        let cpu_time = || clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map(Duration::from);
        let (before, mut calls) = (cpu_time()?, 0);
        while calls == 0 || has_ended.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            (0..CALLS_PER_SAMPLE).try_for_each(|_| reference().map(black_box).map(drop))?;
            calls += CALLS_PER_SAMPLE;
        }
        anyhow::Ok(f64::from(calls) / (cpu_time()? - before).as_secs_f64())
    });
    let rate = rate.await?;
    drop(measuring);
    println!("{name}\t{rate:.0}\n{name}, ratio to the reference\t{:.3}", rate / reference_rate.await??);
    Ok(())
}

/// For each certificate, the signer verifies the signature of the request and creates one.
pub(crate) fn signatures() -> Result<impl Fn() -> Result<()>> {
    let (key, message) = (EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING)?, [0; 512]);
    Ok(move || {
        let signature = key.sign(&SystemRandom::new(), &message)?;
        Ok(UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key.public_key()).verify(&message, signature.as_ref())?)
    })
}
