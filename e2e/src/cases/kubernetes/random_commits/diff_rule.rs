//! The fifth rule: `kraftlet diff` gives the refusals of the webhook.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::cases::kubernetes::random_commits::objects::{ReleaseObjects, items, text};
use crate::cases::kubernetes::random_commits::release::{ChartRelease, ToolResult};
use crate::process::run_command;

const DENIED: &str = "denied the request: kraftlet: ";

/// `result` is that of an attempt that was not interrupted, and that waits for no drain.
pub(super) fn check(release: &ChartRelease<'_, '_>, versions: [&ReleaseObjects; 2], result: &ToolResult) -> Result<()> {
    let context = release.kafka.context;
    let mut command = context.testbed.programs()?.command(&["diff", "-o", "json"]);
    for (name, objects) in ["before.json", "after.json"].into_iter().zip(versions) {
        let file = context.folder.join(name);
        fs::write(&file, json!({"kind": "List", "items": Vec::from_iter(objects.0.values())}).to_string())?;
        command.arg(file);
    }
    let finished = run_command(&mut command)?;

    // Invalid settings get no report.
    let Ok(report) = serde_json::from_str::<Value>(&finished.stdout) else {
        ensure!(finished.code() == 64 && !result.is_applied, "only diff fails: {}", finished.output());
        return Ok(());
    };
    let refusals = items(&report["clusters"][0]["refusals"]);
    if refusals.is_empty() {
        ensure!(
            result.is_applied || !result.messages.contains(DENIED),
            "only the webhook refuses: {}",
            result.messages
        );
        return Ok(());
    }

    // The tools escape quotation marks, and some stop at the first refused object.
    let words = |message: &str| message.replace(|one: char| !one.is_alphabetic(), "");
    let is_given =
        |refusal: &Value| words(&result.messages).contains(&words(&format!("{:.60}", text(&refusal["message"]))));
    // For the webhook, a renamed cluster is a new one beside the running one.
    let is_renamed = refusals[0]["reason"] == "ClusterIdChanged" && result.messages.contains("would replace");
    let is_same =
        !result.is_applied && (is_renamed || refusals.iter().any(is_given) || !result.messages.contains(DENIED));
    ensure!(is_same, "diff refuses with {refusals:?}, and the tool prints {}", result.messages);
    Ok(())
}
