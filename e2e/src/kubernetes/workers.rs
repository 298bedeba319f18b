//! A pool of workers in three zones. The machine of the control plane then runs only pods that name it, such as clients
//! that no fault must reach.

use std::panic::resume_unwind;
use std::thread;

use anyhow::{Result, bail, ensure};

use crate::kubernetes::machine::{FIRST_MACHINE, KubernetesMachine};
use crate::kubernetes::{KubernetesCluster, SYSTEM_NAMESPACE};
use crate::process::output_of;
use crate::testbed::context::CaseContext;

const ZONES: [&str; 3] = ["zone-a", "zone-b", "zone-c"];

/// The archive with the images that a case has added to the first machine. The workers cannot pull any.
const IMAGES: &str = "images.tar";

/// `kubectl drain` ends with an error if a call of the webhook fails. The upgrade of a node pool then tries again.
const DRAIN_ATTEMPTS: usize = 3;

impl KubernetesCluster {
    /// Starts a worker in each zone, and moves webhook and signer to them.
    pub fn start_workers(&mut self, context: &CaseContext<'_>) -> Result<()> {
        let added = self.image_store.added_to(&self.node.machine)?;
        if !added.is_empty() {
            output_of(self.node.ctr(&["images", "export"]).arg(self.node.folder.join(IMAGES)).args(added))?;
        }
        self.add_workers(&ZONES)?;
        context.note("three workers are ready");
        self.kubectl(&["taint", "node", FIRST_MACHINE, "node-role.kubernetes.io/control-plane:NoSchedule"])?;
        self.kubectl(&["-n", SYSTEM_NAMESPACE, "delete", "pods", "--all"])?;
        self.install(context)
    }

    /// Starts a new machine with free volumes in each of these zones.
    pub fn add_workers(&mut self, zones: &[&str]) -> Result<()> {
        let first = self.workers.len();
        for zone in zones {
            let worker = self.node.machine.connect_worker(u8::try_from(self.workers.len() + 1)?, zone)?;
            worker.install()?;
            self.image_store.copy_to(&worker)?;
            self.workers.push(worker);
        }
        let images = self.node.folder.join(IMAGES);
        let start = |worker: &KubernetesMachine| {
            worker.start_runtime()?;
            if images.exists() {
                worker.import_image(&images)?;
            }
            worker.join()
        };
        thread::scope(|scope| {
            let threads = Vec::from_iter(self.workers[first..].iter().map(|worker| scope.spawn(move || start(worker))));
            threads.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
        })?;
        self.provide_disks()
    }

    /// Cordons a machine and evicts its pods, as docs/how-to/restart-nodes.md does.
    pub fn drain(&self, context: &CaseContext<'_>, machine: &str) -> Result<()> {
        let arguments = ["drain", machine, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=300s"];
        for _ in 0..DRAIN_ATTEMPTS {
            let drained = self.kubectl_with(&arguments, "")?;
            context.note(format_args!("kubectl drain {machine}\n{}", drained.output()));
            if drained.status.success() {
                return Ok(());
            }
        }
        bail!("kubectl drain {machine} has failed {DRAIN_ATTEMPTS} times")
    }

    /// Checks that Kubernetes has noticed the loss of a machine, which takes about 50 s.
    pub fn check_not_ready(&self, machine: &str) -> Result<()> {
        let ready = self.field("default", "node", machine, r#"{.status.conditions[?(@.type=="Ready")].status}"#)?;
        ensure!(ready != "True", "{machine} is ready");
        Ok(())
    }
}
