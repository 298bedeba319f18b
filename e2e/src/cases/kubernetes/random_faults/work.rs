//! The work during which faults strike, with the commands of the manual.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use anyhow::{Result, bail};

use crate::cases::kubernetes::random_faults::PodSystem;
use crate::faults::steps::Work;

/// For one attempt.
const TIMEOUT: &str = "--timeout=90s";

impl PodSystem<'_> {
    pub(super) fn attempt(&self, work: &Work) -> Result<()> {
        let kafka = self.kafka;
        let plugin = |arguments: &[&str]| kafka.expect_plugin_succeeds(arguments).map(drop);
        let kubectl = |arguments: &[&str]| kafka.kubectl(arguments).map(drop);
        match work {
            Work::Stop(pod) => kafka.evict(pod, "")?.require_success("the eviction").map(drop),
            Work::Renewal => plugin(&["renew", "--all", TIMEOUT]),
            Work::CaRotation => plugin(&["rotate-ca", "--quiet-period=15s", TIMEOUT]),
            Work::Revocation => plugin(&["revoke", &format!("--file={}", self.certificate_file().display())]),
            Work::Scaling => self.continue_steps(&[
                &|| kafka.cluster.provide_disks(),
                &|| plugin(&["scale", "--replicas=4", "--rebalance", TIMEOUT]),
                &|| plugin(&["scale", "--replicas=3", TIMEOUT]),
                &|| kubectl(&["delete", "persistentvolumeclaim", "data-events-3", "--ignore-not-found", TIMEOUT]),
            ]),
            Work::RollingRestart => self
                .continue_steps(&[&|| kubectl(&["rollout", "restart", "statefulset/events"]), &|| {
                    kubectl(&["rollout", "status", "statefulset/events", TIMEOUT])
                }]),
            Work::Drain(pod) => {
                let machine = self.machine_of(pod)?;
                self.continue_steps(&[
                    &|| kubectl(&["drain", machine, "--ignore-daemonsets", "--delete-emptydir-data", TIMEOUT]),
                    &|| kubectl(&["uncordon", machine]),
                ])
            }
            Work::Recovery => bail!("a recovery needs dedicated controllers"),
        }
    }

    /// The certificate of the client that was issued last.
    pub(super) fn certificate_file(&self) -> PathBuf {
        self.kafka.context.folder.join("issued.crt")
    }

    /// Executes the steps from the one that has failed in the last attempt.
    fn continue_steps(&self, steps: &[&dyn Fn() -> Result<()>]) -> Result<()> {
        for step in &steps[self.finished_steps.load(Ordering::Relaxed)..] {
            step()?;
            self.finished_steps.fetch_add(1, Ordering::Relaxed);
        }
        self.finished_steps.store(0, Ordering::Relaxed);
        Ok(())
    }
}
