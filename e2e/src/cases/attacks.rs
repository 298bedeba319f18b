//! Signer and webhook must respond to valid requests while other clients keep connections open with incomplete
//! handshakes or requests.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::bench;
use crate::bench::BenchmarkFigure;
use crate::harness::case::{CaseContext, TestCase};
use crate::process::output_of;

/// Three quarters of the memory limit of a sidecar, 64 MiB. Those of webhook and signer are higher.
const MAX_MEMORY_KB: f64 = 48.0 * 1024.0;

/// Half of the shortest time that the API server waits for the webhook (`timeoutSeconds: 5`).
const MAX_P99_MS: f64 = 2500.0;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/attacks", connections)]
}

/// During each attack, 99 of 100 valid requests must get a response in time.
fn connections(context: &CaseContext<'_>) -> Result<()> {
    let output = output_of(Command::new(bench::build_fleet()?).arg("attack"))?;
    let mut figures = Vec::new();
    for line in output.lines() {
        let fields: Vec<&str> = line.split('\t').collect();
        let [server, attack, sent, succeeded, p99_ms, peak_kb] = fields.as_slice() else { continue };
        let name = |figure: &str| format!("{server}, {attack}: {figure}");
        let percentage = 100.0 * succeeded.parse::<f64>()? / sent.parse::<f64>()?;
        figures.push(BenchmarkFigure::at_least(name("valid requests with a response, %"), percentage, 99.0, 99.0));
        figures.push(BenchmarkFigure::at_most(name("p99 ms"), p99_ms.parse()?, 100.0, MAX_P99_MS));
        let peak_kb = peak_kb.parse().with_context(|| format!("the last field of {line:?} is not a number"))?;
        figures.push(BenchmarkFigure::at_most(name("memory, KB"), peak_kb, MAX_MEMORY_KB, MAX_MEMORY_KB));
    }
    ensure!(figures.len() == 30, "{} figures for ten attacks; want 30: {output}", figures.len());
    bench::report(context, &figures)
}
