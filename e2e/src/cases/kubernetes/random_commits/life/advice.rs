//! Finds the commands in a refusal, and runs them as its reader would.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::kubernetes::kafka::KafkaPods;
use crate::process::run_command;

/// Its kubeconfig has no namespace, so a command must be complete.
pub(super) struct AdviceShell<'a, 'b> {
    kafka: &'a KafkaPods<'b>,
    folder: PathBuf,
}

/// As in the guide.
pub(super) const BACKUP_FILE: &str = "kraftlet-cas.yaml";

/// In the order of the refusal, which has the least harmful one first.
pub(super) fn commands(refusal: &str) -> Vec<&str> {
    refusal.split('`').skip(1).step_by(2).filter(|quoted| quoted.contains("kubectl ")).collect()
}

impl<'a, 'b> AdviceShell<'a, 'b> {
    pub(super) fn new(kafka: &'a KafkaPods<'b>) -> Result<Self> {
        let folder = kafka.context.folder.join(&kafka.namespace).join("shell");
        fs::create_dir_all(folder.join("bin"))?;
        symlink(&kafka.cluster.kraftlet, folder.join("bin/kubectl-kraftlet"))?;
        Ok(Self { kafka, folder })
    }

    /// `backup` are the Secrets in [`BACKUP_FILE`].
    pub(super) fn run(&self, command: &str, backup: &[Value]) -> Result<()> {
        let file = self.folder.join(BACKUP_FILE);
        fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": backup}).to_string())?;
        let node = &self.kafka.cluster.node;
        let mut bash = node.in_network("bash".as_ref());
        bash.args(["-c", command]).current_dir(&self.folder).env("KUBECONFIG", node.kubeconfig("admin"));
        bash.env("PATH", format!("{}/bin:{}", self.folder.display(), node.programs.search_path()));
        let finished = run_command(&mut bash)?;
        let output = finished.output();
        self.kafka.context.note(format_args!("as advised: {command}\n{output}"));
        ensure!(finished.status.success() || output.contains("AlreadyExists"), "{command} fails: {output}");
        Ok(fs::remove_file(file)?)
    }

    /// The text of all files that the commands have written.
    pub(super) fn saved_text(&self) -> Result<String> {
        Ok(fs::read_dir(&self.folder)?.filter_map(|entry| fs::read_to_string(entry.ok()?.path()).ok()).collect())
    }
}
