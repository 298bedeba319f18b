//! Kafka clusters as users make them: the release `events` of the chart, with files of values.

use std::fs;

use anyhow::Result;

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::create_volumes;
use crate::process::run_command;
use crate::repository;

pub const ANONYMOUS_CLIENTS: &str = include_str!("../../kubernetes/values/anonymous-clients.yaml");
pub const BUSY_MACHINE: &str = include_str!("../../kubernetes/values/busy-machine.yaml");
pub const DEDICATED: &str = include_str!("../../kubernetes/values/dedicated.yaml");
pub const NODE_SECRET: &str = include_str!("../../kubernetes/values/node-secret.yaml");
pub const SHORT_LEAVES: &str = include_str!("../../kubernetes/values/short-leaves.yaml");

const SMALL_MACHINE: &str = include_str!("../../kubernetes/values/small-machine.yaml");

impl KafkaPods<'_> {
    /// Installs the release on volumes, and waits until it is healthy. Each text in `values` is one file for Helm.
    pub fn install_chart(&self, values: &[&str]) -> Result<()> {
        // The workers have free volumes.
        if self.cluster.workers.is_empty() {
            create_volumes(self)?;
        }
        self.run_helm(&["install"], &[&[SMALL_MACHINE], values].concat())?;
        self.expect_healthy()
    }

    /// Changes these values, and creates the objects of the release that are missing. Waits for no pod.
    pub fn upgrade_chart(&self, values: &[&str]) -> Result<()> {
        self.run_helm(&["upgrade", "--reuse-values"], values)
    }

    /// Upgrades the release as if it had been installed with these values. Waits for no pod.
    pub fn replace_values(&self, values: &[&str]) -> Result<()> {
        self.run_helm(&["upgrade"], &[&[SMALL_MACHINE], values].concat())
    }

    fn run_helm(&self, arguments: &[&str], values: &[&str]) -> Result<()> {
        let node = &self.cluster.node;
        let mut helm = node.in_network(&node.programs.path("helm"));
        helm.env("KUBECONFIG", node.kubeconfig("admin")).args(arguments).args(["--namespace", &self.namespace]);
        helm.arg("events").arg(repository().join("manifests/kafka"));

        for (number, text) in values.iter().enumerate() {
            let file = self.context.folder.join(format!("values-{number}.yaml"));
            fs::write(&file, text)?;
            helm.arg("--values").arg(file);
        }

        let finished = run_command(&mut helm)?;
        self.context.note(format_args!("helm {}\n{}\n{}", arguments.join(" "), values.join("\n"), finished.stderr));
        finished.require_success("helm").map(drop)
    }
}
