//! The work on a cluster of processes, with the real `kubectl kraftlet` and the steps of the guides.

use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use serde_json::Value;

use crate::api_stand_in::{ApiStandIn, PodSource};
use crate::faults::processes::kubelet::KubeletStandIn;
use crate::faults::steps::{Topology, Work};
use crate::process::output_of;
use crate::wait;
use crate::workload::ClientIdentities;

pub struct ProcessWork<'a> {
    pub kubelet: &'a KubeletStandIn,
    pub api: &'a ApiStandIn,
    pub identities: &'a ClientIdentities,
    pub topology: &'a Topology,
    /// The pod that scaling adds and removes.
    pub extra_pod: &'a str,
    pub progress: &'a Mutex<Option<WorkProgress>>,
}

/// How far the earlier attempts at the present work have come. Only stops run beside other work, and need none.
#[derive(Debug, Clone, Copy)]
pub struct WorkProgress {
    began_at: Timestamp,
    completed_stages: usize,
}

/// In the folder of the cluster: the certificate that the next revocation is for.
pub const REVOCABLE_FILE: &str = "revocable.crt";

/// A command that waits for a faulty node ends after this time, and is repeated.
const TIMEOUT: &str = "--timeout 60s";

type Stage<'a> = &'a dyn Fn(Timestamp) -> Result<()>;

impl ProcessWork<'_> {
    pub fn attempt(&self, work: &Work) -> Result<()> {
        match work {
            Work::Stop(pod) => self.stop(pod),
            Work::Renewal => self.plugin(&format!("renew --all {TIMEOUT}")),
            Work::Revocation => {
                self.plugin(&format!("revoke --file {}", self.kubelet.cluster.folder.join(REVOCABLE_FILE).display()))
            }
            Work::CaRotation => {
                self.in_stages(&[&|_| self.identities.replace_ca(), &|_| self.renew_with_new_ca(), &|_| {
                    self.plugin("forget-old-trust --certificate node")
                }])
            }
            Work::RollingRestart => {
                self.in_stages(&[&|began_at| self.plugin(&format!("restart --created-until {began_at} {TIMEOUT}"))])
            }
            Work::Scaling => self.in_stages(&[
                &|_| self.add_node(),
                &|_| self.rebalance(),
                &|_| self.set_extra_replica(false),
                &|_| self.remove_node(),
            ]),
            Work::Recovery => self.in_stages(&[&|_| self.lose_majority(), &|_| self.recover_quorum()]),
            Work::Drain(_) => bail!("processes have no machines to drain"),
        }
    }

    /// Continues with the stage at which the last attempt has failed.
    fn in_stages(&self, stages: &[Stage<'_>]) -> Result<()> {
        let mut stored = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        let progress = stored.get_or_insert(WorkProgress { began_at: Timestamp::now(), completed_stages: 0 });
        while let Some(stage) = stages.get(progress.completed_stages) {
            stage(progress.began_at)?;
            progress.completed_stages += 1;
        }
        *stored = None;
        Ok(())
    }

    /// The verdict stands in for the webhook, which admits an eviction by it.
    fn stop(&self, pod: &str) -> Result<()> {
        ensure!(self.kubelet.passes(pod, "/v1/safe-to-stop"), "the stop is not permitted");
        self.delete(pod)
    }

    fn delete(&self, pod: &str) -> Result<()> {
        let uid = self.kubelet.pod(pod)?.uid();
        self.kubelet.delete(pod, &Value::Null)?;
        wait::until(&format!("{pod} is deleted"), || {
            wait::holds(self.kubelet.pod(pod)?.uid() != uid, || "it is terminating".to_owned())
        })
    }

    fn renew_with_new_ca(&self) -> Result<()> {
        self.attempt(&Work::Renewal)?;
        for node in &self.topology.nodes {
            let mut verify = Command::new("openssl");
            verify.args(["verify", "-no_check_time", "-CAfile"]).arg(self.kubelet.cluster.folder.join("ca/ca.crt"));
            output_of(verify.arg(self.kubelet.cluster.node(&node.pod)?.store_folder().join("keystore.pem")))?;
        }
        Ok(())
    }

    fn add_node(&self) -> Result<()> {
        self.set_extra_replica(true)?;
        self.kubelet.pod(self.extra_pod)?.is_wanted = true;
        Ok(())
    }

    fn rebalance(&self) -> Result<()> {
        ensure!(self.kubelet.pod(self.extra_pod)?.is_ready(), "{} is not ready", self.extra_pod);
        self.plugin(&format!("rebalance {} {TIMEOUT}", self.extra_pod))
    }

    /// The brokers are the last pool of the settings.
    fn set_extra_replica(&self, is_included: bool) -> Result<()> {
        let ordinal: u32 = self.extra_pod.rsplit('-').next().context("the pod has no ordinal")?.parse()?;
        let without = format!("replicas: {ordinal}");
        let with = format!("replicas: {}", ordinal + 1);
        let (from, to) = if is_included { (without, with) } else { (with, without) };
        self.api.edit_settings(|text| match text.rsplit_once(&from) {
            Some((before, after)) => format!("{before}{to}{after}"),
            None => text.to_owned(),
        })
    }

    fn remove_node(&self) -> Result<()> {
        ensure!(self.kubelet.passes(self.extra_pod, "/v1/safe-to-remove"), "{} may not be removed", self.extra_pod);
        self.kubelet.pod(self.extra_pod)?.is_wanted = false;
        self.delete(self.extra_pod)
    }

    fn lose_majority(&self) -> Result<()> {
        let controllers: Vec<_> = self.topology.nodes.iter().filter(|node| node.is_controller).collect();
        controllers
            .iter()
            .take(controllers.len() / 2 + 1)
            .try_for_each(|node| self.kubelet.replace_disk(&node.pod, None))
    }

    /// The command also fails if the quorum is recovered and a fault keeps the cluster from being healthy.
    fn recover_quorum(&self) -> Result<()> {
        let output = self.api.plugin(&format!("recover-quorum --confirm {TIMEOUT}"))?.output();
        wait::holds(output.contains("The recovery is complete"), || output)
    }

    fn plugin(&self, arguments: &str) -> Result<()> {
        self.api.plugin(arguments)?.require_success(arguments).map(drop)
    }
}
