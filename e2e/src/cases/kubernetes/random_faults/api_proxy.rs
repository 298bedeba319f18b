//! The requests that a run sends several times a second. A process of kubectl for each would take a whole core.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::kubernetes::kafka::KafkaPods;
use crate::process::ChildProcess;
use crate::wait;

/// The API server calls the webhook twice, each time for at most ten seconds.
const TIMEOUT: Duration = Duration::from_secs(30);

/// `kubectl proxy` on a socket file, which can be reached from outside the network namespace.
pub(super) struct ApiProxy {
    _process: ChildProcess,
    socket: PathBuf,
    pods_path: String,
}

impl ApiProxy {
    pub(super) fn start(kafka: &KafkaPods<'_>) -> Result<Self> {
        let socket = kafka.context.folder.join("api.sock");
        let mut command = kafka.cluster.node.kubectl(&["proxy", "--unix-socket"]);
        let process =
            ChildProcess::start("kubectl proxy", command.arg(&socket), &kafka.context.folder.join("proxy.log"))?;
        let proxy =
            Self { _process: process, socket, pods_path: format!("/api/v1/namespaces/{}/pods", kafka.namespace) };
        wait::until("kubectl proxy responds", || proxy.kafka_pods())?;
        Ok(proxy)
    }

    pub(super) fn kafka_pods(&self) -> Result<Vec<Value>> {
        let mut list: Value = serde_json::from_str(&self.request("GET", "?labelSelector=app%3Devents", "")?)?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    /// It is a dry run.
    pub(super) fn is_eviction_admitted(&self, pod: &str) -> bool {
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        self.request("POST", &format!("/{pod}/eviction?dryRun=All"), &eviction.to_string()).is_ok()
    }

    /// Returns the body of a successful response. With HTTP/1.0 it ends with the connection, and has no chunks.
    fn request(&self, method: &str, below_pods: &str, body: &str) -> Result<String> {
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let headers = format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
        stream.write_all(
            format!("{method} {}{below_pods} HTTP/1.0\r\n{headers}\r\n\r\n{body}", self.pods_path).as_bytes(),
        )?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        ensure!(response.starts_with("HTTP/1.0 2"), "{response}");
        Ok(response.split_once("\r\n\r\n").context("the response has no body")?.1.to_owned())
    }
}
