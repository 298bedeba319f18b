//! Random faults ([`crate::faults`]) in three combined nodes on three machines. A stop is an eviction, so the API
//! server, the webhook and the PodDisruptionBudget are in its path.
//!
//! Clock steps are left to the runs with processes: all pods share the kernel's wall clock, and no library can be
//! preloaded into the static binary of a release.

mod api_proxy;
mod pod_watch;
mod strikes;
mod work;

use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use kraftlet::base::yaml;

use crate::cases::kubernetes::random_faults::api_proxy::ApiProxy;
use crate::cases::kubernetes::random_faults::pod_watch::PodWatch;
use crate::faults::client::{CLASS, class_file};
use crate::faults::history::Recorder;
use crate::faults::schedule::Repertoire;
use crate::faults::seeds::{for_each_seed, run_seed};
use crate::faults::steps::{Container, Fault, Topology, TopologyNode, Work};
use crate::faults::system::SystemUnderTest;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::{APPLICATION, CLIENT_PROPERTIES, java_command};
use crate::kubernetes::{KAFKA_VERSION, SYSTEM_NAMESPACE};
use crate::process::{ProcessOutput, output_of, run_command};

const SEEDS: usize = 1;

const WATCH_PAUSE: Duration = Duration::from_millis(500);

struct PodSystem<'a> {
    kafka: &'a KafkaPods<'a>,
    api: &'a ApiProxy,
    watch: PodWatch<'a>,
    topology: Topology,
    /// The machine of each node of the topology. Its volume keeps it there.
    machines: Vec<String>,
    recorder: Recorder,
    seed: u64,
    /// The steps that are done of the work that has several. An episode has only one such work.
    finished_steps: AtomicUsize,
    /// The pods whose names resolve wrongly, each with the address that it resolves to.
    wrong_names: Mutex<Vec<(String, String)>>,
}

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    // The leaves are renewed by themselves too.
    kafka.start_production("settings: {certificates: {node: {lifetime: 10m, renewBeforePercentage: 60}}}")?;
    kafka.start_application(&["busybox", "sleep", "86400"])?;
    let class = class_file(&kafka.context.testbed.cache, &kafka.context.testbed.release(KAFKA_VERSION)?)?;
    let copy = format!("busybox base64 -d > /tmp/{CLASS}.class");
    let exec = ["exec", "-i", APPLICATION, "-c", APPLICATION, "--", "bash", "-c", &copy];
    kafka.kubectl_with(&exec, &BASE64_STANDARD.encode(fs::read(class)?))?.require_success("the copy of the client")?;
    let api = ApiProxy::start(kafka)?;
    let minutes = kafka.context.testbed.size(5, 15);
    for_each_seed(SEEDS, minutes, |seed, length| {
        let system = &PodSystem::new(kafka, &api, seed)?;
        thread::scope(|scope| {
            let (_running, ended) = channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(WATCH_PAUSE) == Err(RecvTimeoutError::Timeout) {
                    let _ = system.watch.poll();
                }
            });
            run_seed(kafka.context, system, seed, length)
        })
    })
}

impl<'a> PodSystem<'a> {
    fn new(kafka: &'a KafkaPods<'a>, api: &'a ApiProxy, seed: u64) -> Result<Self> {
        let nodes = (0..).zip(&kafka.pods).map(|(id, pod)| TopologyNode { pod: pod.clone(), id, is_controller: true });
        let machines: Vec<String> = kafka.pods.iter().map(|pod| kafka.machine_of(pod)).collect::<Result<_>>()?;
        let is_spread = kafka.cluster.workers.iter().all(|worker| machines.contains(&worker.name));
        kafka.context.verify_observed("each machine has one node", is_spread, machines.join(" "))?;
        let recorder = Recorder::start();
        Ok(Self {
            kafka,
            api,
            watch: PodWatch::start(api, recorder.clone())?,
            topology: Topology { nodes: nodes.collect() },
            machines,
            recorder,
            seed,
            finished_steps: AtomicUsize::new(0),
            wrong_names: Mutex::default(),
        })
    }

    fn machine_of(&self, pod: &str) -> Result<&str> {
        let index = self.kafka.pods.iter().position(|one| one == pod);
        Ok(&self.machines[index.with_context(|| format!("{pod} is no node"))?])
    }

    fn process_of(&self, pod: &str, container: Container) -> Option<u32> {
        self.kafka.cluster.process_of(self.watch.latest(pod)?.container(container)?).ok()
    }
}

impl Repertoire for PodSystem<'_> {
    fn supports_fault(&self, fault: &Fault) -> bool {
        !matches!(fault, Fault::ClockStep { .. } | Fault::Impaired { .. })
    }

    fn supports_work(&self, work: &Work) -> bool {
        *work != Work::Recovery
    }
}

impl SystemUnderTest for PodSystem<'_> {
    fn topology(&self) -> &Topology {
        &self.topology
    }

    fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    fn client_command(&self) -> Result<Command> {
        let topic = format!("history-{}", self.seed);
        let exec = ["-n", &self.kafka.namespace, "exec", "-i", APPLICATION, "-c", APPLICATION, "--"];
        let mut command = self.kafka.cluster.node.kubectl(&exec);
        command.args(java_command(CLASS, &[CLIENT_PROPERTIES, &topic]));
        Ok(command)
    }

    fn strike(&self, fault: &Fault) -> Result<()> {
        self.begin_fault(fault)
    }

    fn mend(&self, fault: &Fault) -> Result<()> {
        self.end_fault(fault)
    }

    fn work(&self, work: &Work) -> Result<()> {
        self.attempt(work)
    }

    fn issue_client_certificate(&self, name: &str) -> Result<String> {
        let manifest = output_of(&mut self.kafka.plugin(&["client", name]))?;
        let secret = yaml::parse(&manifest)?.context("kubectl kraftlet client has printed nothing")?.value();
        let file = |key: &str| -> Result<String> {
            let encoded = secret["data"][key].as_str().with_context(|| format!("the Secret has no {key}"))?;
            Ok(String::from_utf8(BASE64_STANDARD.decode(encoded)?)?)
        };
        fs::write(self.certificate_file(), file("tls.crt")?)?;
        Ok(file("tls.key")? + &file("tls.crt")?)
    }

    fn permits_stop(&self, pod: &str) -> bool {
        self.api.is_eviction_admitted(pod)
    }

    fn pods_not_ready(&self) -> Result<Vec<String>> {
        self.watch.poll()?;
        let is_ready = |pod: &String| self.watch.latest(pod).is_some_and(|state| state.is_ready);
        Ok(self.kafka.pods.iter().filter(|pod| !is_ready(pod)).cloned().collect())
    }

    fn agent_pid(&self, pod: &str) -> Option<u32> {
        self.process_of(pod, Container::Agent)
    }

    fn doctor(&self) -> Result<ProcessOutput> {
        run_command(&mut self.kafka.plugin(&["doctor", "--output", "json"]))
    }

    fn save_logs(&self, folder: &Path) -> Result<()> {
        let cluster = &self.kafka.cluster;
        for namespace in [self.kafka.namespace.as_str(), SYSTEM_NAMESPACE] {
            fs::write(folder.join(format!("{namespace}.txt")), cluster.pods_and_logs(namespace))?;
        }
        cluster.save_logs(folder)
    }
}
