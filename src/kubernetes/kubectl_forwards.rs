//! Port-forwards through `kubectl port-forward`, for an API server behind a network proxy.
//!
//! `kubectl proxy` ignores such a proxy when it upgrades a connection (`makeUpgradeTransport`). This way is slower, and each
//! process has a port at the loopback address. So it is used only there.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::io::{BufRead, BufReader, PipeReader};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::base::lock;
use crate::kubernetes::error::{ApiError, ApiResult};
use crate::kubernetes::kubectl_process::KubectlProcess;

pub(crate) struct KubectlForwards {
    /// Those that select the kubeconfig, its context and the user.
    flags: Vec<OsString>,
    /// By the arguments that name namespace, pod and port.
    reusable: Mutex<BTreeMap<[String; 3], Arc<RunningForward>>>,
}

/// Its process ends when the value is dropped.
pub(crate) struct RunningForward {
    kubectl: Mutex<KubectlProcess>,
    address: SocketAddr,
    started_at: Instant,
}

/// A process stays with its pod, also if that was lost with its machine and has a successor.
const MAX_AGE: Duration = Duration::from_secs(20);

/// Each process takes tens of megabytes.
const MAX_REUSABLE: usize = 32;

const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

impl KubectlForwards {
    pub(crate) fn new(flags: Vec<OsString>) -> Self {
        Self { flags, reusable: Mutex::default() }
    }

    /// The caller limits the time.
    pub(crate) async fn connect(
        &self,
        namespace: &str,
        pod: &str,
        port: u16,
    ) -> ApiResult<(TcpStream, Arc<RunningForward>)> {
        let target = [format!("--namespace={namespace}"), format!("pod/{pod}"), format!(":{port}")];
        lock(&self.reusable).retain(|_, forward| forward.is_reusable());
        let running = lock(&self.reusable).get(&target).cloned();
        let forward = match running {
            Some(forward) => forward,
            None => self.start(target).await?,
        };
        Ok((TcpStream::connect(forward.address).await.map_err(ApiError::unreachable)?, forward))
    }

    async fn start(&self, target: [String; 3]) -> ApiResult<Arc<RunningForward>> {
        let mut arguments = self.flags.clone();
        arguments.extend(["port-forward", "--address=127.0.0.1"].map(OsString::from));
        arguments.extend(target.iter().map(OsString::from));
        let (output, stdout) = io::pipe().map_err(ApiError::unreachable)?;
        let kubectl = Mutex::new(KubectlProcess::start(&arguments, stdout.into()).map_err(ApiError::unreachable)?);
        let (sender, address) = oneshot::channel();
        std::thread::spawn(move || read_address(output, sender));
        let Ok(address) = address.await else { return Err(start_error(&wait_for_exit(&kubectl).await)) };
        let forward = Arc::new(RunningForward { kubectl, address, started_at: Instant::now() });
        let mut reusable = lock(&self.reusable);
        if reusable.len() < MAX_REUSABLE {
            reusable.insert(target, Arc::clone(&forward));
        }
        Ok(forward)
    }
}

impl RunningForward {
    /// kubectl ends with the kubelet's error if nothing listens on the port, or if the pod is gone.
    pub(crate) async fn failure(self: Arc<Self>) -> Option<String> {
        Some(wait_for_exit(&self.kubectl).await)
    }

    fn is_reusable(&self) -> bool {
        self.started_at.elapsed() < MAX_AGE && lock(&self.kubectl).exit_message().is_none()
    }
}

/// kubectl prints `Forwarding from 127.0.0.1:40123 -> 9640`, and then a line for each connection.
fn read_address(output: PipeReader, sender: oneshot::Sender<SocketAddr>) {
    let mut lines = BufReader::new(output).lines().map_while(Result::ok);
    if let Some(address) = lines.find_map(|line| line.split(' ').find_map(|word| word.parse().ok())) {
        let _ = sender.send(address);
        lines.for_each(drop);
    }
}

async fn wait_for_exit(kubectl: &Mutex<KubectlProcess>) -> String {
    loop {
        if let Some(message) = lock(kubectl).exit_message() {
            return message;
        }
        sleep(EXIT_POLL_INTERVAL).await;
    }
}

/// Only a missing permission is final.
fn start_error(message: &str) -> ApiError {
    let code = if message.contains("is forbidden") { 403 } else { 503 };
    ApiError::Rejected { code, message: format!("kubectl port-forward: {message}") }
}
