//! The steps of `kubectl kraftlet recover-quorum` on processes with TLS. The long cases lose their quorum several times.
//!
//! A producer runs all the time. After each recovery, `RecoveryClient` compares all kinds of state.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use kraftlet::base::{HasReason, Reason, ReportedError};
use kraftlet::operations::recovery;
use kraftlet::operations::recovery::{RecoveryAssessment, RecoveryCluster, RecoveryProgress, RecoverySettings};
use tokio::runtime::Runtime;

use crate::cluster::files::replace_file;
use crate::cluster::recovery::RecoveryProcesses;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, dynamic_quorum_settings, small_cluster};
use crate::cluster::snapshots::write_until_snapshots;
use crate::cluster::spec::{NodeLayout, QuorumType, flag_value};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::{ChildProcess, append_to};
use crate::{repository, wait};

const BROKER: &str = "broker-0";
const MAJORITY: [&str; 2] = ["demo-1", "demo-2"];
const METADATA_PARTITION: &str = "__cluster_metadata-0";

/// Fewer partitions make each start of a broker cheaper.
const FEW_PARTITIONS: &str = "properties:\n  all:\n    offsets.topic.num.partitions: \"2\"\n";

/// By default, Kafka begins a new segment of the metadata log after a week, and deletes old segments after another week.
const SHORT_METADATA_LOG: &str =
    "    metadata.log.segment.bytes: \"8388608\"\n    metadata.max.retention.bytes: \"8388608\"\n";

/// Longer than a usual wait, because a recovery starts Kafka up to three times in a row.
const RECOVERY_DEADLINE: Duration = Duration::from_mins(10);

struct LostQuorum<'a> {
    context: &'a CaseContext<'a>,
    nodes: RecoveryProcesses,
    runtime: Runtime,
    _client: ChildProcess,
    commands: ChildStdin,
    responses: BufReader<ChildStdout>,
}

struct ConfirmedRecovery {
    settings: RecoverySettings,
    confirmed_at: Instant,
}

/// Each release meets both layouts and both types of quorum.
pub(crate) fn cases() -> Vec<TestCase> {
    let variants = [
        ("4.4.0", NodeLayout::Combined, QuorumType::Dynamic),
        ("4.4.0", NodeLayout::Dedicated, QuorumType::Static),
        ("3.9.2", NodeLayout::Combined, QuorumType::Static),
        ("3.9.2", NodeLayout::Dedicated, QuorumType::Dynamic),
    ];
    let mut cases = Vec::new();
    for (release, layout, quorum) in variants {
        let name = format!("kafka/recover-quorum/{release}-{}-{}", flag_value(layout), flag_value(quorum));
        let body = move |context: &CaseContext<'_>| {
            let mut case = LostQuorum::start(context, release, layout, quorum)?;
            match layout {
                NodeLayout::Combined => combined(&mut case, quorum),
                NodeLayout::Dedicated => dedicated(&mut case, quorum),
            }
        };
        cases.push(TestCase::standalone(CaseTag::Kafka, name, 5, body));
    }
    cases.push(TestCase::standalone(CaseTag::Kafka, "kafka/recover-quorum/once", 5, |context| {
        lose_majority(&mut LostQuorum::start(context, "4.4.0", NodeLayout::Combined, QuorumType::Dynamic)?)
    }));
    cases
}

fn lose_majority(case: &mut LostQuorum<'_>) -> Result<()> {
    // No recovery can restore a committed record that the remaining node has not fetched.
    case.nodes.cluster.client()?.wait_caught_up(&[0, 1, 2])?;
    case.context.note("two of three disks are lost");
    case.lose_disks(&MAJORITY)?;
    case.recover(&[], "demo-0")?;
    case.client("check")
}

fn combined(case: &mut LostQuorum<'_>, quorum: QuorumType) -> Result<()> {
    lose_majority(case)?;
    if quorum == QuorumType::Dynamic {
        return old_controllers_return(case, quorum);
    }
    case.context.note("one disk is lost, and a node with shorter replicas loses its metadata log");
    case.nodes.cluster.stop_pod("demo-1")?;
    case.nodes.turn_off("demo-1")?;
    case.client("topic while-demo-1-is-down")?;
    case.client("flush")?;
    fs::remove_dir_all(case.data_folder("demo-1")?.join(METADATA_PARTITION))?;
    case.lose_disks(&["demo-2"])?;
    case.nodes.turn_on("demo-1")?;
    case.recover(&[], "demo-0")?;
    case.client("check")
}

fn dedicated(case: &mut LostQuorum<'_>, quorum: QuorumType) -> Result<()> {
    case.expect_refusal(&[], Reason::RecoveryLeaderExists)?;
    case.context.note("two of three disks are lost, and the broker has the longest copy");
    let broker_pid = case.nodes.cluster.node(BROKER)?.kafka.pid()?;
    case.nodes.cluster.node_mut("demo-0")?.kafka.kill()?;
    case.nodes.cluster.client()?.wait_caught_up(&[1, 2])?;
    case.client("topic unknown-to-demo-0")?;
    case.context.eventually("the broker has the new topic", || {
        Ok(fs::metadata(case.data_folder(BROKER)?.join("unknown-to-demo-0-0"))?)
    })?;
    case.nodes.cluster.node_mut("demo-1")?.kafka.kill()?;
    case.expect_refusal(&[], Reason::RecoveryMajorityIntact)?;
    case.lose_disks(&MAJORITY)?;
    case.recover(&[], BROKER)?;
    case.client("check")?;
    case.context.verify("the broker was not restarted", case.nodes.cluster.node(BROKER)?.kafka.pid()? == broker_pid)?;

    case.context.note("all controllers' disks are lost, and the broker's last batch is torn");
    trim_metadata_log(case)?;
    case.lose_disks(&["demo-0", "demo-1", "demo-2"])?;
    case.nodes.cluster.node_mut(BROKER)?.kafka.kill()?;
    damage_and_tear_the_seed(case)?;
    case.recover(&[], BROKER)?;
    case.client("check")?;
    if quorum == QuorumType::Static {
        lose_the_source(case)?;
    }
    old_controllers_return(case, quorum)
}

/// Only a static quorum has several transfers. The second plan continues a seed that Kafka has never opened.
fn lose_the_source(case: &mut LostQuorum<'_>) -> Result<()> {
    case.context.note("all controllers' disks are lost, and the broker loses its copy after the first transfer");
    case.lose_disks(&["demo-0", "demo-1", "demo-2"])?;
    let confirmed = case.confirm(&[], BROKER)?;
    case.advance_to(&confirmed, "demo-0 has the seed")?;
    case.nodes.turn_off(BROKER)?;
    fs::remove_dir_all(case.data_folder(BROKER)?.join(METADATA_PARTITION))?;
    case.nodes.turn_on(BROKER)?;
    case.advance_to(&confirmed, "the seed is the metadata log of demo-0")?;
    case.complete(&confirmed)?;
    case.client("check")
}

fn damage_and_tear_the_seed(case: &mut LostQuorum<'_>) -> Result<()> {
    let folder = case.data_folder(BROKER)?.join(METADATA_PARTITION);
    let mut files: Vec<PathBuf> = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    files.sort();
    let newest = |extension: &str| {
        let file = files.iter().rfind(|file| file.extension().is_some_and(|found| found == extension));
        file.with_context(|| format!("the broker has no .{extension} file"))
    };
    let snapshot = fs::read(newest("checkpoint")?)?;
    let mut damaged = snapshot.clone();
    damaged[snapshot.len() / 2] ^= 1;
    replace_file(newest("checkpoint")?, damaged)?;
    case.expect_refusal(&[], Reason::RecoverySeedDamaged)?;
    replace_file(newest("checkpoint")?, snapshot)?;
    let segment = fs::read(newest("log")?)?;
    Ok(append_to(newest("log")?)?.write_all(segment.get(..65).context("the segment is empty")?)?)
}

/// Kafka deletes segments once a minute, and only if it has two snapshots.
fn trim_metadata_log(case: &LostQuorum<'_>) -> Result<()> {
    write_until_snapshots(&case.nodes.cluster)?;
    write_until_snapshots(&case.nodes.cluster)?;
    let first_segment = case.data_folder(BROKER)?.join(METADATA_PARTITION).join(format!("{:020}.log", 0));
    case.context.eventually("the broker has deleted the beginning of its metadata log", || {
        wait::holds(!first_segment.exists(), String::new)
    })
}

/// They return while the recovered controller is down, which is when Kafka alone would form a second quorum.
fn old_controllers_return(case: &mut LostQuorum<'_>, quorum: QuorumType) -> Result<()> {
    case.context.note("two controllers are away during a recovery, and return with their old disks");
    MAJORITY.iter().try_for_each(|pod| case.nodes.turn_off(pod))?;
    case.expect_refusal(&[], Reason::RecoveryCopyUnreadable)?;
    if quorum == QuorumType::Dynamic {
        case.recover(&MAJORITY, "")?;
    } else {
        case.expect_refusal(&MAJORITY, Reason::RecoveryControllersMissing)?;
        for pod in MAJORITY {
            fs::rename(case.data_folder(pod)?, case.data_folder(pod)?.with_extension("old"))?;
            case.nodes.turn_on(pod)?;
        }
        case.recover(&[], "")?;
        for pod in MAJORITY {
            case.nodes.turn_off(pod)?;
            fs::remove_dir_all(case.data_folder(pod)?)?;
            fs::rename(case.data_folder(pod)?.with_extension("old"), case.data_folder(pod)?)?;
        }
    }
    case.nodes.turn_off("demo-0")?;
    for pod in MAJORITY {
        let settings = case.nodes.cluster.settings_file();
        let init = case.nodes.cluster.kraftlet_command(pod).arg("init").arg("--settings").arg(settings).output()?;
        let output = String::from_utf8_lossy(&init.stderr);
        let is_held = ["RecoveryCopyMovedAside", "EmptyDiskLeaderMissing"].iter().all(|text| output.contains(text));
        case.context.verify_observed(&format!("{pod} does not start on its old log"), is_held, &output)?;
        let moved = output.split_whitespace().find(|word| word.ends_with("-stray")).context("no path is printed")?;
        case.context.verify("its old log is kept", recovery::read_copy(moved.as_ref()).intact().is_some())?;
    }
    ["demo-0", "demo-1", "demo-2"].iter().try_for_each(|pod| case.nodes.turn_on(pod))?;
    if quorum == QuorumType::Static {
        // The disks that the recovery had seeded are gone, so this is another loss of the majority.
        case.recover(&[], "")?;
    }
    case.context.eventually("all three are voters, and have caught up", || {
        case.nodes.run_kubelet()?;
        case.nodes.cluster.client()?.caught_up(&[0, 1, 2])?
    })?;
    case.client("check")
}

impl<'a> LostQuorum<'a> {
    fn start(context: &'a CaseContext<'a>, release: &str, layout: NodeLayout, quorum: QuorumType) -> Result<Self> {
        let (layout, replicas, metadata_log) = match layout {
            NodeLayout::Combined => (SmallLayout::Combined(3), "3", ""),
            NodeLayout::Dedicated => (SmallLayout::Dedicated(3), "1", SHORT_METADATA_LOG),
        };
        let voters =
            if quorum == QuorumType::Dynamic { dynamic_quorum_settings(context, 0..3)? } else { String::new() };
        let settings = format!("{LOCAL_CA}{voters}{FEW_PARTITIONS}{metadata_log}");
        let mut cluster = small_cluster(context, release, layout, &settings)?;
        cluster.bring_up()?;
        cluster.set_formed()?;
        cluster.start_sidecars()?;
        // Java compiles the file when it starts, so the class archives of the other cases do not depend on it.
        let source = repository().join("e2e/java/src/RecoveryClient.java");
        let log = cluster.folder.join("recovery-client.log");
        let mut java = cluster.release.program(&source.to_string_lossy());
        java.arg(cluster.client()?.properties).arg(replicas);
        java.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(append_to(&log)?);
        let client = ChildProcess::spawn("RecoveryClient", &mut java, &log)?;
        let (commands, responses) = client.streams();
        let mut case = Self {
            context,
            nodes: RecoveryProcesses::new(cluster)?,
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()?,
            _client: client,
            commands: commands.context("no standard input")?,
            responses: BufReader::new(responses.context("no standard output")?),
        };
        case.client("start")?;
        case.client("check")?;
        Ok(case)
    }

    fn client(&mut self, command: &str) -> Result<()> {
        writeln!(self.commands, "{command}")?;
        let mut response = String::new();
        self.responses.read_line(&mut response)?;
        self.context.verify(&format!("{command}: {}", response.trim()), response.starts_with("ok"))
    }

    fn data_folder(&self, pod: &str) -> Result<PathBuf> {
        Ok(self.nodes.cluster.node(pod)?.data_folder())
    }

    /// The pods start again with empty disks.
    fn lose_disks(&mut self, pods: &[&str]) -> Result<()> {
        pods.iter().try_for_each(|pod| self.nodes.turn_off(pod))?;
        for pod in pods {
            fs::remove_dir_all(self.data_folder(pod)?)?;
            self.nodes.turn_on(pod)?;
        }
        Ok(())
    }

    fn settings(&self, without: &[&str]) -> RecoverySettings {
        let named = self.nodes.settings.nodes(None).into_iter();
        let named = named.filter(|node| without.contains(&node.pod.to_string().as_str()));
        RecoverySettings::new(
            &self.nodes.settings,
            named.map(|node| node.node_id).collect(),
            std::time::SystemTime::now(),
        )
    }

    /// The text of the plan.
    fn plan(&mut self, settings: &RecoverySettings) -> Result<String, ReportedError> {
        let record = self.runtime.block_on(self.nodes.load_record())?;
        let nodes = self.runtime.block_on(self.nodes.observe())?;
        let copies: String = nodes.iter().map(|node| recovery::describe_node(node).join("  ") + "\n").collect();
        match recovery::assess(&record, &nodes, settings).map_err(|refusal| refusal.context(&copies))? {
            RecoveryAssessment::New(plan) => Ok(format!("{copies}{}", recovery::render_plan(&plan, &nodes, settings))),
            RecoveryAssessment::Unfinished => Err(ReportedError::new(Reason::RecoveryUnfinished, copies)),
        }
    }

    fn expect_refusal(&mut self, without: &[&str], reason: Reason) -> Result<()> {
        let settings = self.settings(without);
        self.context.eventually(&format!("the recovery is refused with {reason}"), || {
            let plan = self.plan(&settings);
            wait::holds(plan.as_ref().is_err_and(|refusal| refusal.reason() == reason), || format!("{plan:?}"))
        })
    }

    /// Nothing is kept between two steps, so each one is also a run after an interruption.
    fn recover(&mut self, without: &[&str], seed: &str) -> Result<()> {
        let confirmed = self.confirm(without, seed)?;
        self.complete(&confirmed)
    }

    /// Begins a recovery. `seed` is the pod that must have the seed; it is empty if several may have the same position.
    fn confirm(&mut self, without: &[&str], seed: &str) -> Result<ConfirmedRecovery> {
        let settings = self.settings(without);
        let plan = self.context.eventually("there is a plan", || Ok(self.plan(&settings)?))?;
        self.context.note(&plan);
        ensure!(plan.contains(&format!("Seed: the metadata log of {seed}")), "want the seed of {seed}");
        let confirmed_at = Instant::now();
        let record = self.runtime.block_on(self.nodes.load_record())?;
        self.runtime.block_on(recovery::begin(&mut self.nodes, &record))?;
        Ok(ConfirmedRecovery { settings, confirmed_at })
    }

    fn complete(&mut self, confirmed: &ConfirmedRecovery) -> Result<()> {
        self.advance_to(confirmed, "is the leader")?;
        let seconds = confirmed.confirmed_at.elapsed().as_secs_f64();
        self.context.report(&format!("{seconds:.1} s from the confirmation to a leader\n"));
        self.nodes.restart_crashed_kafka(BROKER)?;
        self.advance_to(confirmed, "all nodes have joined")?;
        let progress = self.runtime.block_on(recovery::advance(&mut self.nodes, &confirmed.settings))?;
        let is_complete = progress == RecoveryProgress::Complete;
        self.context.verify_observed("the recovery is complete", is_complete, format_args!("{progress:?}"))
    }

    /// Executes steps until the message of one contains `wanted`.
    fn advance_to(&mut self, confirmed: &ConfirmedRecovery, wanted: &str) -> Result<()> {
        let remaining = RECOVERY_DEADLINE.saturating_sub(confirmed.confirmed_at.elapsed());
        let mut last = RecoveryProgress::Complete;
        wait::poll(remaining, wanted, || {
            loop {
                let progress = self.runtime.block_on(recovery::advance(&mut self.nodes, &confirmed.settings))?;
                if progress != last {
                    self.context.note(format_args!("{progress:?}"));
                    last = progress.clone();
                }
                match progress {
                    RecoveryProgress::Complete => bail!("the recovery is complete without the step: {wanted}"),
                    RecoveryProgress::Waiting(cause) => return Ok(wait::holds(false, || cause)),
                    RecoveryProgress::Advanced(step) if step.contains(wanted) => return Ok(Ok(())),
                    RecoveryProgress::Advanced(_) => {}
                }
            }
        })
    }
}
