//! A cluster of processes with snapshots of its disks. The webhook's own loops record the log ends at a stand-in for the
//! API server. A snapshot is a copy of the folder of a suspended Kafka.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, thread};

use anyhow::{Context, Result, anyhow, ensure};
use kraftlet::inject::InjectionConfig;
use kraftlet::kafka::{METADATA_PARTITION, NodeId};
use kraftlet::kubernetes::ApiResource;
use kraftlet::operations::recovery;
use kraftlet::operations::recovery::{RecoveryCluster, RecoveryProgress, RecoverySettings};
use kraftlet::state::{LogEnds, STATE_CONFIG_MAP, log_ends_file};
use kraftlet::webhook::Webhook;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::api_stand_in::ApiStandIn;
use crate::cluster::recovery::RecoveryProcesses;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, dynamic_quorum_settings, small_cluster};
use crate::cluster::spec::QuorumType;
use crate::harness::case::CaseContext;
use crate::kraftlet_client::KraftletClient;
use crate::process::{ProcessOutput, output_of};
use crate::wait;

pub(super) struct RestorableCluster<'a> {
    pub context: &'a CaseContext<'a>,
    pub nodes: RecoveryProcesses,
    api: ApiStandIn,
    runtime: Runtime,
    /// The loops of the webhook end when this is dropped.
    _webhook: oneshot::Sender<()>,
}

/// It has a replica on each broker, and no records at first.
const TOPIC: &str = "orders";
const RECORDS: u32 = 300;

/// It is created together with the records.
const LATER_TOPIC: &str = "invoices";

impl<'a> RestorableCluster<'a> {
    /// With dedicated controllers, there are two brokers.
    pub(super) fn start(
        context: &'a CaseContext<'a>,
        release: &str,
        layout: SmallLayout,
        quorum: QuorumType,
    ) -> Result<Self> {
        let voters =
            if quorum == QuorumType::Dynamic { dynamic_quorum_settings(context, 0..3)? } else { String::new() };
        let mut cluster = small_cluster(context, release, layout, &format!("{LOCAL_CA}{voters}"))?;
        if matches!(layout, SmallLayout::Dedicated(_)) {
            cluster.edit_settings(|text| text.replace("[broker], replicas: 1", "[broker], replicas: 2"))?;
            cluster.add_pods(vec!["broker-1".to_owned()]);
        }
        cluster.bring_up()?;
        cluster.set_formed()?;
        cluster.start_sidecars()?;
        let api = ApiStandIn::start(&cluster)?;
        let webhook = start_webhook(&api)?;
        cluster.client()?.round_trip(TOPIC, 0)?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(Self { context, nodes: RecoveryProcesses::new(cluster)?, api, runtime, _webhook: webhook })
    }

    pub(super) fn write_records(&self) -> Result<()> {
        let client = self.nodes.cluster.client()?;
        [TOPIC, LATER_TOPIC].iter().try_for_each(|topic| client.round_trip(topic, RECORDS).map(drop))
    }

    pub(super) fn check_records(&mut self) -> Result<()> {
        let brokers = self.nodes.cluster.brokers()?.len();
        let voters = self.nodes.cluster.voter_ids()?;
        wait::poll(wait::DEADLINE, "all replicas are in sync", || {
            self.nodes.cluster.check_processes_running()?;
            Ok(self.nodes.cluster.client()?.call(&["in-sync", TOPIC, &brokers.to_string(), "5"]))
        })?;
        self.nodes.cluster.client()?.wait_caught_up(&voters)?;
        for topic in [TOPIC, LATER_TOPIC] {
            let consumed = self.nodes.cluster.client()?.consume(topic, RECORDS);
            self.context.verify_that(&format!("{topic} has all {RECORDS} records"), consumed)?;
        }
        Ok(())
    }

    /// The records of the first topic can survive, if Kafka leaves its partitions to the broker that has them.
    pub(super) fn check_later_topic_is_lost(&self) -> Result<()> {
        let broker = self.nodes.cluster.first_broker()?;
        let client = KraftletClient::read(&broker.store_folder())?;
        let partitions = wait::until("Kafka lists its topics", || client.topics(&broker.listener_at(9091)?))?;

        let exists = |topic| partitions.iter().any(|line| line.starts_with(topic));
        let is_lost = exists(TOPIC) && !exists(LATER_TOPIC);
        self.context.verify_observed("the later topic is lost", is_lost, partitions.join("; "))
    }

    pub(super) fn take_snapshots(&self, pods: &[&str]) -> Result<()> {
        for pod in pods {
            let node = self.nodes.cluster.node(pod)?;
            node.kafka.suspend()?;
            copy_folder(&node.data_folder(), &self.snapshot(pod)?)?;
            node.kafka.resume()?;
        }
        Ok(())
    }

    /// Kills the pods, and gives them the disks of their snapshots.
    pub(super) fn restore(&mut self, pods: &[&str]) -> Result<()> {
        pods.iter().try_for_each(|pod| self.nodes.turn_off(pod))?;
        for pod in pods {
            let disk = self.nodes.cluster.node(pod)?.data_folder();
            fs::remove_dir_all(&disk)?;
            copy_folder(&self.snapshot(pod)?, &disk)?;
        }
        self.api.update_mounts()
    }

    /// Waits until the record of a node is ten seconds of idle metadata beyond its snapshot.
    pub(super) fn wait_until_recorded(&self, pod: &str) -> Result<()> {
        let copy = recovery::read_copy(&self.snapshot(pod)?.join(METADATA_PARTITION));
        let wanted = copy.position().context("the snapshot has no metadata log")?.end_offset + 20;
        let node_id = NodeId::try_from(i32::try_from(self.nodes.cluster.node(pod)?.id()?)?)?;
        self.context.eventually(&format!("the webhook has recorded offset {wanted} for {pod}"), || {
            self.api.update_mounts()?;
            let ends = LogEnds::decode(&fs::read(self.record_file())?).map_err(|error| anyhow!(error))?;
            wait::holds(ends.nodes.get(&node_id).is_some_and(|end| end.end_offset >= wanted), || ends.encode())
        })
    }

    pub(super) fn stop(&mut self, pod: &str) -> Result<()> {
        self.nodes.cluster.stop_pod(pod)?;
        self.nodes.turn_off(pod)
    }

    /// Starts pods whose `init` must not wait for any other.
    pub(super) fn start_at_once(&mut self, pods: &[&str]) -> Result<()> {
        for pod in pods {
            self.init(pod)?.require_success(&format!("init of {pod}"))?;
        }
        pods.iter().try_for_each(|pod| self.nodes.start_processes(pod))
    }

    /// Runs `init` until it prints `text`, and returns its output. It must refuse each time.
    pub(super) fn expect_refusal(&mut self, pod: &str, text: &str) -> Result<String> {
        let output = wait::poll(wait::DEADLINE, &format!("init of {pod} prints {text:?}"), || {
            let output = self.init(pod)?.output();
            ensure!(output.contains("[DiskOutdated]"), "{pod} is not refused: {output}");
            Ok(wait::holds(output.contains(text), || output.clone()).map(|()| output))
        })?;
        self.context.note(&output);
        Ok(output)
    }

    /// Starts an outdated node while all others run. The order in which Kafka has fenced the brokers decides whether it
    /// needs elections.
    pub(super) fn start_as_advised(&mut self, pod: &str) -> Result<()> {
        let init = self.context.eventually("init succeeds, or advises elections", || {
            let init = self.init(pod)?;
            ensure!(init.code() == 0 || init.output().contains("--confirm`"), "{}", init.output());
            Ok(init)
        })?;
        self.context.note(init.output());
        if init.code() == 0 {
            return self.nodes.start_processes(pod);
        }
        self.nodes.hold_after_failure(pod, &init.output())?;
        self.complete_recovery()?;
        self.nodes.turn_off(pod)?;
        self.start_when_safe(pod)
    }

    /// Starts an outdated node that needs no help.
    pub(super) fn start_when_safe(&mut self, pod: &str) -> Result<()> {
        let output = self.nodes.cluster.init(pod)?.output();
        self.context.verify_observed(
            &format!("{pod} may catch up"),
            output.contains("OutdatedDiskVerified"),
            &output,
        )?;
        self.nodes.start_processes(pod)
    }

    /// Sends the patch of the command that the refusal of this pod prints.
    pub(super) fn confirm_restore(&mut self, pod: &str) -> Result<()> {
        let command = "`kubectl patch configmap kraftlet-state -n default --type merge -p '";
        let refusal = self.expect_refusal(pod, command)?;
        let patch = refusal.split(command).nth(1).and_then(|rest| rest.split("'`").next());
        let patch = serde_json::from_str(patch.context("the command has no patch")?)?;
        let path = ApiResource::CONFIG_MAPS.named("default", STATE_CONFIG_MAP)?;
        self.runtime.block_on(async { self.api.client().patch(&path, &patch).await })?;
        // The file returns unless the patch has removed its key.
        fs::remove_file(self.record_file())?;
        self.api.update_mounts()
    }

    pub(super) fn recover_quorum(&mut self) -> Result<()> {
        let record = self.runtime.block_on(self.nodes.load_record())?;
        self.context.eventually("there is a plan", || {
            let nodes = self.runtime.block_on(self.nodes.observe())?;
            Ok(recovery::assess(&record, &nodes, &self.recovery_settings())?)
        })?;
        self.runtime.block_on(recovery::begin(&mut self.nodes, &record))?;
        self.complete_recovery()
    }

    /// The steps of `recover-quorum --confirm`.
    fn complete_recovery(&mut self) -> Result<()> {
        let settings = self.recovery_settings();
        wait::poll(2 * wait::DEADLINE, "the recovery is complete", || {
            self.api.update_mounts()?;
            let progress = self.runtime.block_on(recovery::advance(&mut self.nodes, &settings))?;
            if let RecoveryProgress::Advanced(step) = &progress {
                self.context.note(step);
            }
            Ok(wait::holds(progress == RecoveryProgress::Complete, || format!("{progress:?}")))
        })
    }

    fn recovery_settings(&self) -> RecoverySettings {
        RecoverySettings::new(&self.nodes.settings, BTreeSet::new(), std::time::SystemTime::now())
    }

    fn init(&mut self, pod: &str) -> Result<ProcessOutput> {
        self.api.update_mounts()?;
        self.nodes.cluster.try_init(pod, &self.nodes.cluster.settings_file(), &[])
    }

    fn snapshot(&self, pod: &str) -> Result<PathBuf> {
        Ok(self.nodes.cluster.node(pod)?.folder.join("snapshot"))
    }

    fn record_file(&self) -> PathBuf {
        log_ends_file(&self.nodes.cluster.settings_file())
    }
}

fn start_webhook(api: &ApiStandIn) -> Result<oneshot::Sender<()>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let config = InjectionConfig { image: "kraftlet".to_owned(), signer_ca: None };
    let webhook = runtime.block_on(async { Webhook::new(api.client(), config) });
    let (stop, stopped) = oneshot::channel();
    thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                () = webhook.keep_state() => {}
                _ = stopped => {}
            }
        });
    });
    Ok(stop)
}

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    output_of(Command::new("cp").arg("--archive").arg(from).arg(to)).map(drop)
}
