//! Compares the model of `tests/it/simulation/retention` with Kafka's `KafkaConfig`, on the files that `init` has written there.

use std::fs;

use anyhow::{Context, Result};

use crate::cases::monitoring::run_tests;
use crate::harness::case::CaseContext;
use crate::process::output_of;
use crate::repository;
use crate::testbed::programs::target_folder;

/// Fewer would hardly cover each unit beside each other one.
const MIN_SAMPLES: usize = 30;

pub(super) fn compare(context: &CaseContext<'_>) -> Result<()> {
    run_tests(context, "simulation::retention::")?;
    let mut files = Vec::new();
    let mut of_model = Vec::new();
    for entry in fs::read_dir(target_folder().join("tmp/retention"))? {
        let file = entry?.path();
        let text = fs::read_to_string(&file)?;
        let (_, kept) = text.rsplit_once("\nmodel=").context("a sample has no values of the model")?;
        of_model.push(kept.trim().to_owned());
        files.push(file);
    }

    let source = repository().join("e2e/java/src/RetentionOracle.java");
    let mut java = context.testbed.release("4.4.0")?.program(&source.display().to_string());
    let of_kafka = output_of(java.args(&files))?;

    context.verify_observed("there are enough samples", files.len() >= MIN_SAMPLES, files.len())?;
    let is_same = of_kafka.lines().eq(&of_model);
    let claim = format!("Kafka keeps what the model expects, with {} files", files.len());
    context.verify_observed(&claim, is_same, format_args!("{of_kafka}\nmodel:\n{}", of_model.join("\n")))
}
