//! Faults of a renewal, one after another on the same running node. Kafka must present the last valid leaf, and status,
//! metrics and log must have the reason. When the fault is repaired, the renewal must succeed without an order.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{MOUNTED_CERTIFICATE, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::Prerequisite;
use crate::openssl::{EXPIRES_IN_FIVE_DAYS, KeyFormat, LeafValidity, OpensslPki};
use crate::process::{output_of, run_command};
use crate::wait;

const POD: &str = "demo-0";

/// The times between a change of the mounted files and the kill of the sidecar.
const KILLED_AFTER_MS: [u64; 8] = [0, 20, 50, 100, 200, 400, 800, 1600];

/// One case, which tests all faults on one node.
pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/renewal-faults", 2, run).needs([Prerequisite::Root])]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut test = RenewalFaultTest::start(context)?;
    test.cluster.bring_up()?;
    test.cluster.start_sidecars()?;
    test.expect_last_leaf_presented("after the start")?;

    test.invalid_files()?;
    test.full_disk()?;
    test.kafka_stopped()?;
    test.kafka_suspended()?;
    test.kafka_killed()?;
    test.sidecar_killed()?;
    test.second_sidecar()
}

struct RenewalFaultTest<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
    pki: OpensslPki,
    mounted: PathBuf,
    /// The number of valid leaves so far. Each has its own name.
    leaf_count: u32,
    /// The fingerprint of the last valid leaf.
    last_leaf: String,
    /// The length of the sidecar's log before the fault. Only later lines are searched.
    log_lines: usize,
}

impl<'a> RenewalFaultTest<'a> {
    fn start(context: &'a CaseContext<'a>) -> Result<Self> {
        let cluster = small_cluster(context, "4.4.0", Combined(1), MOUNTED_CERTIFICATE)?;
        let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::RsaPkcs1)?;
        pki.root("root")?;
        pki.root("other-root")?;
        pki.intermediate("root", "intermediate")?;
        pki.intermediate("other-root", "unknown")?;
        let run = cluster.node(POD)?.run_folder();
        fs::create_dir_all(&run)?;
        // A file system of its own, which the case can fill.
        output_of(Command::new("mount").args(["-t", "tmpfs", "-o", "size=1m", "kraftlet-test"]).arg(&run))?;
        let mounted = context.folder.join("mounted").join(POD);
        let mut test = Self { context, cluster, pki, mounted, leaf_count: 0, last_leaf: String::new(), log_lines: 0 };
        test.mount_new_leaf()?;
        Ok(test)
    }

    fn mount_leaf(&self, ca: &str, name: &str, validity: LeafValidity) -> Result<()> {
        let address = format!("IP:{}", self.cluster.addresses.of_node(0));
        self.pki.leaf(ca, name, "demo-node", &address, validity)?;
        self.pki.mount(name, &self.mounted, &[ca], &["intermediate"])
    }

    fn mount_new_leaf(&mut self) -> Result<()> {
        self.leaf_count += 1;
        let name = format!("valid-{}", self.leaf_count);
        self.mount_leaf("intermediate", &name, EXPIRES_IN_FIVE_DAYS)?;
        self.last_leaf = self.pki.fingerprint(&name)?;
        Ok(())
    }

    fn check_presented_leaf(&self, leaf: &str) -> Result<()> {
        self.cluster.node(POD)?.check_presented_leaf(&self.pki.identity("valid-1"), leaf)
    }

    /// Waits until every listener presents the last valid leaf, and the agent reports it. `situation` is part of the
    /// claim.
    fn expect_last_leaf_presented(&self, situation: &str) -> Result<()> {
        let claim = format!("{situation}, every listener presents the last mounted leaf, and the agent reports it");
        self.context.eventually(&claim, || {
            self.check_presented_leaf(&self.last_leaf)?;
            self.cluster.node(POD)?.agent()?.check_leaf_verified()
        })
    }

    /// Records the state before a fault, and returns the fingerprint of the last valid leaf.
    fn record_state_before_fault(&mut self) -> Result<String> {
        self.log_lines = self.cluster.node(POD)?.sidecar.log_lines();
        Ok(self.last_leaf.clone())
    }

    fn expect_reason(&self, fault: &str, reason: &str) -> Result<()> {
        let node = self.cluster.node(POD)?;
        self.context.eventually(&format!("{fault}: metrics, status and log of the agent have {reason}"), || {
            node.agent()?.check_response_contains("/metrics", reason)?;
            node.agent()?.check_response_contains("/v1/status", reason)?;
            node.sidecar.check_logged(self.log_lines, &[reason])
        })
    }

    /// As [`Self::expect_reason`], and verifies that Kafka still presents the leaf `before`.
    fn expect_fault(&self, fault: &str, reason: &str, before: &str) -> Result<()> {
        self.expect_reason(fault, reason)?;
        self.context.verify_that("Kafka still presents the last valid leaf", self.check_presented_leaf(before))
    }

    fn invalid_files(&mut self) -> Result<()> {
        type CauseFault = fn(&RenewalFaultTest<'_>) -> Result<()>;
        let faults: [(&str, &str, CauseFault); 7] = [
            ("a key that does not match the leaf", "KeyMismatch", |test| {
                test.pki.create_key(&test.mounted.join("tls.key"))
            }),
            ("an expired leaf", "CertificateExpired", |test| {
                test.mount_leaf("intermediate", "expired", LeafValidity::Expired)
            }),
            ("a leaf of another CA", "ChainIncomplete", |test| {
                test.mount_leaf("unknown", "foreign", EXPIRES_IN_FIVE_DAYS)
            }),
            ("an empty tls.crt", "FileEmpty", |test| Ok(fs::write(test.mounted.join("tls.crt"), "")?)),
            ("a tls.crt of 20 MB", "FileTooLarge", |test| {
                Ok(fs::write(test.mounted.join("tls.crt"), vec![0; 20_000_000])?)
            }),
            ("a missing tls.key", "FileMissing", |test| Ok(fs::remove_file(test.mounted.join("tls.key"))?)),
            ("a missing folder", "FileMissing", |test| Ok(fs::remove_dir_all(&test.mounted)?)),
        ];
        for (fault, reason, cause) in faults {
            let before = self.record_state_before_fault()?;
            cause(self)?;
            self.expect_fault(fault, reason, &before)?;
            self.mount_new_leaf()?;
            self.expect_last_leaf_presented(&format!("after {fault}"))?;
        }
        Ok(())
    }

    fn full_disk(&mut self) -> Result<()> {
        let before = self.record_state_before_fault()?;
        let filler = self.cluster.node(POD)?.run_folder().join("filler");
        let written = fs::write(&filler, vec![0; 2 << 20]);
        let is_full = written.is_err_and(|error| error.kind() == ErrorKind::StorageFull);
        ensure!(is_full, "{} could be written; want a full disk", filler.display());
        self.mount_new_leaf()?;
        self.expect_fault("a full disk", "DiskFull", &before)?;
        fs::remove_file(filler)?;
        self.expect_last_leaf_presented("after a full disk")
    }

    fn kafka_stopped(&mut self) -> Result<()> {
        self.record_state_before_fault()?;
        self.cluster.node_mut(POD)?.kafka.stop()?;
        self.mount_new_leaf()?;
        self.expect_reason("Kafka is stopped", "ListenerUnreachable")?;
        self.cluster.start_kafka(POD)?;
        self.expect_last_leaf_presented("after a start of Kafka")
    }

    /// A suspended Kafka accepts connections and does not respond.
    fn kafka_suspended(&mut self) -> Result<()> {
        self.record_state_before_fault()?;
        self.cluster.node(POD)?.kafka.suspend()?;
        self.mount_new_leaf()?;
        self.expect_reason("Kafka is suspended", "ListenerNotResponding")?;
        self.cluster.node(POD)?.kafka.resume()?;
        self.expect_last_leaf_presented("after Kafka is resumed")
    }

    fn kafka_killed(&mut self) -> Result<()> {
        self.mount_new_leaf()?;
        self.cluster.node_mut(POD)?.kafka.kill()?;
        self.cluster.start_kafka(POD)?;
        self.expect_last_leaf_presented("after Kafka was killed during a reload")
    }

    fn sidecar_killed(&mut self) -> Result<()> {
        for milliseconds in KILLED_AFTER_MS {
            self.mount_new_leaf()?;
            wait::pause(Duration::from_millis(milliseconds));
            self.cluster.node_mut(POD)?.sidecar.kill()?;
            self.cluster.start_sidecar(POD)?;
            let situation = format!("after the sidecar was killed {milliseconds} ms after a change of the files");
            self.expect_last_leaf_presented(&situation)?;
        }
        Ok(())
    }

    fn second_sidecar(&mut self) -> Result<()> {
        let mut command = self.cluster.kraftlet_command(POD);
        let finished = run_command(command.arg("sidecar").arg("--settings").arg(self.cluster.settings_file()))?;
        let exited = finished.code() == 1 || finished.code() == 2;
        let claim = "a second sidecar of the same node exits with 1 or 2";
        self.context.verify_observed(claim, exited, format_args!("{}\n{}", finished.code(), finished.output()))?;
        self.expect_last_leaf_presented("after the start of a second sidecar")
    }
}
