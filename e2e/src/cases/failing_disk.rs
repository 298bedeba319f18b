//! The disk of a running node fills up, and then its file system becomes read-only after an error. It is a real ext4 on
//! a loop device, so the case needs root.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::cases::doctor::expect_reasons;
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::{Prerequisite, apt};
use crate::process::output_of;

const POD: &str = "demo-0";

/// The image is a sparse file.
const DISK_BYTES: u64 = 4 << 30;

/// Less than 3 % of the disk, and enough for Kafka to continue.
const FREE_BYTES: u64 = 80 << 20;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/failing-disk", 2, run)
            .needs([Prerequisite::Root])
            .needs_programs(&[apt::MKFS]),
    ]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let cluster = &mut small_cluster(context, "4.4.0", SmallLayout::Combined(1), LOCAL_CA)?;
    let disk = context.folder.join("disk");
    let device = mount_new_disk(&disk)?;
    cluster.edit_settings(|text| text.replace("/pods/{pod}/data", "/disk/data"))?;
    cluster.bring_up()?;
    cluster.client()?.call(&["fill", "large", "0", "1", "100", "10000"])?;
    cluster.start_sidecars()?;
    let agent = cluster.node(POD)?.agent()?;
    let free_bytes = context.eventually("the agent reports the free space", || {
        agent.status()?["logDirs"][0]["freeBytes"].as_u64().context("it reports none")
    })?;

    let length = free_bytes.saturating_sub(FREE_BYTES).to_string();
    output_of(Command::new("fallocate").args(["--length", &length]).arg(disk.join("filler")))?;
    expect_condition(context, cluster, "LogDirNearlyFull", "largest topics (large")?;
    expect_reasons(context, cluster, &["LogDirNearlyFull"], &[])?;

    // The same as after corrupt metadata (Documentation/ABI/testing/sysfs-fs-ext4).
    fs::write(Path::new("/sys/fs/ext4").join(device).join("trigger_fs_error"), "test")?;
    expect_condition(context, cluster, "LogDirReadOnly", "/disk/data is on a read-only file system")
}

/// Returns the name of the device. The harness unmounts it with the folder of the case, which releases the device.
fn mount_new_disk(folder: &Path) -> Result<String> {
    let image = folder.with_extension("img");
    fs::create_dir_all(folder)?;
    fs::File::create(&image)?.set_len(DISK_BYTES)?;
    output_of(Command::new("mkfs.ext4").args(["-q", "-m", "0", "-E", "lazy_journal_init"]).arg(&image))?;
    output_of(Command::new("mount").args(["-o", "loop,errors=remount-ro,noinit_itable"]).arg(&image).arg(folder))?;
    let device = output_of(Command::new("findmnt").args(["--noheadings", "--output", "SOURCE"]).arg(folder))?;
    Ok(device.trim().trim_start_matches("/dev/").to_owned())
}

fn expect_condition(context: &CaseContext<'_>, cluster: &TestCluster, reason: &str, message: &str) -> Result<()> {
    let agent = cluster.node(POD)?.agent()?;
    context.eventually(&format!("status and metrics have {reason}, with {message:?}"), || {
        agent.check_response_contains("/v1/status", message)?;
        agent.check_response_contains("/metrics", reason)
    })
}
