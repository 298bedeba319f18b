//! A stand-in for the agents of all pods. It tells the webhook only whether a node is drained.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use kraftlet::base::lock;
use kraftlet::health::render_stop;
use nix::sched::{CloneFlags, setns};

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::NODE_IP;
use crate::wait;

/// Its server ends when it is dropped.
pub(super) struct AgentStandIn {
    drained: Arc<Mutex<BTreeSet<String>>>,
}

/// The default, and the one in samples.yaml.
const PORTS: [u16; 2] = [9640, 9650];

/// The ends of the names of all StatefulSets in the examples and in samples.yaml, and the most pods that one has.
const POOLS: [&str; 6] = ["", "-controller", "-broker", "-more", "-voters", "-other"];
const MAX_REPLICAS: u32 = 7;

const ACCEPT_INTERVAL: Duration = Duration::from_millis(20);

impl AgentStandIn {
    pub(super) fn start(kafka: &KafkaPods<'_>) -> Result<Self> {
        let network = File::open(format!("/run/netns/{}", kafka.cluster.node.machine.host.network))?;
        let listeners = thread::spawn(move || listen_in(&network)).join().map_err(|_| anyhow!("cannot listen"))??;
        let drained = Arc::new(Mutex::default());
        let shared = Arc::downgrade(&drained);
        thread::spawn(move || {
            while let Some(drained) = shared.upgrade() {
                for stream in listeners.iter().flat_map(|listener| listener.incoming().map_while(Result::ok)) {
                    // The webhook refuses the change if it gets no response.
                    let _ = respond(stream, &lock(&drained));
                }
                wait::pause(ACCEPT_INTERVAL);
            }
        });
        Ok(Self { drained })
    }

    /// Makes the names of all pods in the namespace lead to the stand-in.
    pub(super) fn serve(&self, kafka: &KafkaPods<'_>) -> Result<()> {
        let mut names = Vec::new();
        for pool in POOLS {
            for ordinal in 0..MAX_REPLICAS {
                let name = format!("events{pool}-{ordinal}.events.{}.svc.cluster.local", kafka.namespace);
                names.push((name, NODE_IP.to_owned()));
            }
        }
        kafka.cluster.node.override_names(&names)
    }

    pub(super) fn drained(&self) -> BTreeSet<String> {
        lock(&self.drained).clone()
    }

    /// Ends the drain of all nodes but these.
    pub(super) fn drain_all_but(&self, kept: &[String]) {
        let pods =
            POOLS.iter().flat_map(|pool| (0..MAX_REPLICAS).map(move |ordinal| format!("events{pool}-{ordinal}")));
        lock(&self.drained).extend(pods.filter(|pod| !kept.contains(pod)));
    }

    pub(super) fn give_all_replicas(&self) {
        lock(&self.drained).clear();
    }
}

/// It moves its thread into the network namespace.
fn listen_in(network: &File) -> Result<Vec<TcpListener>> {
    setns(network, CloneFlags::CLONE_NEWNET)?;
    let mut listeners = Vec::new();
    for port in PORTS {
        let listener = TcpListener::bind((NODE_IP, port))?;
        listener.set_nonblocking(true)?;
        listeners.push(listener);
    }
    Ok(listeners)
}

fn respond(mut stream: TcpStream, drained: &BTreeSet<String>) -> Result<()> {
    let head =
        Vec::from_iter(BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
    let pod = head.iter().find_map(|line| line.strip_prefix("host: ")?.split('.').next());
    let is_drained = pod.is_some_and(|pod| drained.contains(pod));
    let status = if is_drained { 200 } else { 503 };
    let body = render_stop(is_drained, "the broker has 7 replicas", None);
    Ok(write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len())?)
}
