//! Restarts of a cluster's nodes. Each returns when Kafka has started, because the registration of a broker outlives its process.

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::wait;

impl TestCluster {
    /// Stops and starts one node, and waits until it has caught up. If the pod has a sidecar, `init` runs too.
    pub fn restart_pod(&mut self, pod: &str) -> Result<()> {
        let node = self.node_mut(pod)?;
        let lines = node.kafka.log_lines();
        if node.sidecar.pid().is_ok() {
            self.stop_pod(pod)?;
            self.start_pod(pod)?;
        } else {
            node.kafka.stop()?;
            self.start_kafka(pod)?;
        }
        self.wait_for_start(pod, lines)?;
        self.wait_for_all_brokers()?;
        self.client()?.wait_caught_up(&self.voter_ids()?)
    }

    /// Kills one Kafka and starts it again. Its sidecar keeps running.
    pub fn restart_kafka(&mut self, pod: &str) -> Result<()> {
        let kafka = &mut self.node_mut(pod)?.kafka;
        kafka.kill()?;
        let lines = kafka.log_lines();
        self.start_kafka(pod)?;
        self.wait_for_start(pod, lines)
    }

    /// Kills every Kafka and every running sidecar, and starts them again. They then know only what is on the disks.
    pub fn restart_all(&mut self) -> Result<()> {
        let mut killed = Vec::new();
        for pod in self.pods() {
            let node = self.node_mut(&pod)?;
            node.kafka.kill()?;
            killed.push((pod.clone(), node.kafka.log_lines()));
            if node.sidecar.pid().is_ok() {
                node.sidecar.kill()?;
                self.start_sidecar(&pod)?;
            }
        }
        self.start_all()?;
        killed.iter().try_for_each(|(pod, lines)| self.wait_for_start(pod, *lines))?;
        self.wait_for_all_brokers()
    }

    /// Kafka's log had `earlier_lines` before this start.
    fn wait_for_start(&self, pod: &str, earlier_lines: usize) -> Result<()> {
        let kafka = &self.node(pod)?.kafka;
        wait::until(&format!("Kafka has started in {pod}"), || {
            kafka.check_logged(earlier_lines, &["Kafka Server started"])
        })
    }
}
