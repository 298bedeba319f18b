//! Takes the disk of a pod back in time.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use nix::sys::signal::Signal;

use crate::faults::processes::kubelet::KubeletStandIn;
use crate::faults::steps::Container;
use crate::process::output_of;
use crate::wait;

/// The segments of the client's topic, with their lengths.
#[derive(Debug)]
pub struct SegmentLengths(Vec<(PathBuf, u64)>);

impl SegmentLengths {
    /// A run does not fill the first segment of a partition.
    pub fn read(disk: &Path) -> Self {
        let folders = fs::read_dir(disk.join("log")).into_iter().flatten().flatten();
        let partitions = folders.filter(|folder| folder.file_name().to_string_lossy().starts_with("history-"));
        let segments = partitions.map(|folder| folder.path().join("00000000000000000000.log"));
        Self(segments.filter_map(|file| Some((file.clone(), file.metadata().ok()?.len()))).collect())
    }

    /// Drops what was written since. A clean shutdown has synced it, and a partition may have moved away.
    pub fn restore(&self, disk: &Path) -> Result<()> {
        if disk.join("log/.kafka_cleanshutdown").exists() {
            return Ok(());
        }
        for (file, length) in &self.0 {
            if file.metadata().is_ok_and(|now| now.len() > *length) {
                OpenOptions::new().write(true).open(file)?.set_len(*length)?;
            }
        }
        Ok(())
    }
}

/// Copies the disk, lets the node run on, and replaces the pod with one that has the copy.
pub fn restore_snapshot(kubelet: &KubeletStandIn, name: &str, age: Duration) -> Result<()> {
    let disk = kubelet.disk(name)?;
    let snapshot = disk.join("snapshot");
    let mut pod = kubelet.pod(name)?;
    fs::create_dir_all(disk.join("log"))?;
    pod.container(Container::Kafka).signal(Signal::SIGSTOP);
    let copied = output_of(Command::new("cp").arg("--archive").arg(disk.join("log")).arg(&snapshot));
    pod.container(Container::Kafka).signal(Signal::SIGCONT);
    drop(pod);
    copied?;
    wait::pause(age);
    kubelet.replace_disk(name, Some(&snapshot))
}
