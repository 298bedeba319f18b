//! `kraftlet diff`: prints what a change of the manifests does to Kafka.
//!
//! This file does I/O.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::Args;
use serde_json::json;

use crate::base::{HasReason, Reason};
use crate::cli::inject::read;
use crate::operations::diff::{ManifestFile, compare};
use crate::program::{CommandError, CommandOutput, Exit, OutputFormat};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet diff before.yaml after.yaml
  kraftlet diff before.yaml after.yaml -o json | jq .deletesRecords

Both files contain manifests, such as the output of helm template for two git commits. The command does not need a \
cluster. It lists shortened retention, changes to topics, permissions and properties, and restarts. It also validates \
the change as the webhook does. The text output is Markdown, for use in a pull request comment.
Exit codes: 0 the change would be applied; 64 it would be refused or held back, or a file is invalid.")]
pub(crate) struct DiffArgs {
    /// The currently deployed manifests, or - for standard input
    before: PathBuf,
    /// The new manifests, or - for standard input
    after: PathBuf,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

pub(crate) fn run(args: &DiffArgs) -> Result<CommandOutput, CommandError> {
    let before = ManifestFile { name: &args.before.to_string_lossy(), text: &read(&args.before)? };
    let after = ManifestFile { name: &args.after.to_string_lossy(), text: &read(&args.after)? };
    let report = compare(before, after, SystemTime::now())
        .map_err(|refusal| CommandError::new(Exit::Usage, refusal.reason(), refusal.to_string()))?;

    let refusal = report.clusters.iter().find_map(|cluster| cluster.refusals.first());
    let exit_error = match refusal {
        Some(refusal) => Some((refusal.reason, "the webhook would refuse this change")),
        None => report
            .held_back
            .then_some((Reason::ChangeNeedsCare, "part of this change would be held back until it is approved")),
    };
    Ok(CommandOutput {
        text: args.output.render(|| report.markdown(), || json!(report)),
        exit_error: exit_error.map(|(reason, message)| CommandError::new(Exit::Usage, reason, message)),
    })
}
