//! A stand-in for `kubectl proxy`, the API server and the kubelet, so that the real `kubectl kraftlet` can work with a
//! cluster of processes.
//!
//! It lists the pods, forwards ports to their real agents, and keeps the ConfigMaps in the folder of the cluster. Unlike a
//! kubelet, it changes the files at once, and only if the case asks for it.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fs, thread};

use anyhow::{Context, Result, bail};
use aws_lc_rs::digest;
use base64::prelude::{BASE64_STANDARD, Engine};
use kraftlet::kubernetes::{ApiClient, SIDECAR_CONTAINER};
use kraftlet::state::STATE_CONFIG_MAP;
use serde_json::{Value, json};

use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::process::{ProcessOutput, run_command, tail};
use crate::repository;

pub struct ApiStandIn {
    socket_folder: tempfile::TempDir,
    cluster_folder: PathBuf,
    kraftlet: PathBuf,
    objects: Arc<Mutex<ApiObjects>>,
}

/// The part of the kubelet.
pub trait PodSource: Send + Sync {
    /// All pods, as the API server lists them.
    fn pods(&self) -> Vec<Value>;
    fn connect(&self, pod: &str, port: u16) -> Result<TcpStream>;
    fn log(&self, pod: &str, container: &str, is_previous: bool) -> Result<String>;
    /// `options` are the `DeleteOptions` of a deletion or an eviction.
    fn delete(&self, pod: &str, options: &Value) -> Result<()>;
}

/// Pods that always run and are ready, by their names.
struct FixedPods(BTreeMap<String, FixedPod>);

struct FixedPod {
    address: String,
    kafka_log: PathBuf,
}

#[derive(Debug)]
struct ApiObjects {
    config_map: BTreeMap<String, String>,
    /// The data of `kraftlet-state`, once it is created.
    state: Option<BTreeMap<String, String>>,
    events: Vec<Value>,
}

const SETTINGS_KEY: &str = "cluster.yaml";

/// The user name that the stand-in reports.
pub const USER: &str = "on-call@example.com";

/// Links the socket that the plugin expects to that of the stand-in, and waits.
const PROXY_SCRIPT: &str =
    r#"for one; do case $one in --unix-socket=*) ln -s "$API" "${one#*=}"; esac; done; exec tail -f /dev/null"#;

const BINARY_FRAME: u8 = 0x82;

impl ApiStandIn {
    /// The nodes must be initialised.
    pub fn start(cluster: &TestCluster) -> Result<Self> {
        let mut pods = BTreeMap::new();
        for (name, node) in &cluster.nodes {
            pods.insert(name.clone(), FixedPod { address: node.host()?, kafka_log: node.kafka.log.clone() });
        }
        Self::with_pods(cluster, Arc::new(FixedPods(pods)))
    }

    /// For a cluster whose processes belong to `pods`.
    pub fn with_pods(cluster: &TestCluster, pods: Arc<dyn PodSource>) -> Result<Self> {
        let config_map = BTreeMap::from([(SETTINGS_KEY.to_owned(), fs::read_to_string(cluster.settings_file())?)]);
        let objects = Arc::new(Mutex::new(ApiObjects { config_map, state: None, events: Vec::new() }));
        // The path of a socket has at most 108 bytes, so it is not in the folder of the case.
        let socket_folder = tempfile::tempdir_in("/tmp")?;
        let listener = UnixListener::bind(socket_folder.path().join("api"))?;
        let shared = Arc::clone(&objects);
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let objects = Arc::clone(&shared);
                let pods = Arc::clone(&pods);
                // The plugin reports what goes wrong with a request.
                thread::spawn(move || serve(stream, &objects, &*pods));
            }
        });
        let kraftlet = cluster.programs.kraftlet.clone();
        Ok(Self { socket_folder, cluster_folder: cluster.folder.clone(), kraftlet, objects })
    }

    /// Runs `kubectl kraftlet` with these arguments, which are separated by spaces.
    pub fn plugin(&self, arguments: &str) -> Result<ProcessOutput> {
        let mut command = Command::new(&self.kraftlet);
        command.args(["--kubernetes", "--namespace", "default"]).args(arguments.split(' '));
        command.env("PATH", format!("{}:/usr/bin:/bin", repository().join("tests/it/kubectl").display()));
        command
            .env("KUBECTL_DOES", PROXY_SCRIPT)
            .env("API", self.socket_folder.path().join("api"))
            .env("TMPDIR", "/tmp");
        run_command(&mut command)
    }

    /// A client for the namespace of the cluster. It needs a runtime.
    pub fn client(&self) -> ApiClient {
        ApiClient::through_kubectl_proxy(&self.socket_folder.path().join("api"), "default")
    }

    /// Writes the keys of the ConfigMaps to the files that `init` and the agents read.
    pub fn update_mounts(&self) -> Result<()> {
        let objects = lock(&self.objects);
        fs::create_dir_all(self.cluster_folder.join(STATE_CONFIG_MAP))?;
        let in_folder = |(key, text): (&String, _)| (key.replace("demo.", &format!("{STATE_CONFIG_MAP}/")), text);
        let settings = objects.config_map.iter().map(|(key, text)| (key.clone(), text));
        for (path, text) in objects.state.iter().flatten().map(in_folder).chain(settings) {
            let file = self.cluster_folder.join(path);
            if !fs::read_to_string(&file).is_ok_and(|present| present == *text) {
                replace_file(&file, text)?;
            }
        }
        Ok(())
    }

    /// Edits the settings in the ConfigMap, and updates the mounts.
    pub fn edit_settings(&self, edit: impl FnOnce(&str) -> String) -> Result<()> {
        lock(&self.objects).config_map.entry(SETTINGS_KEY.to_owned()).and_modify(|text| *text = edit(text));
        self.update_mounts()
    }

    pub fn events(&self) -> Vec<Value> {
        lock(&self.objects).events.clone()
    }
}

impl PodSource for FixedPods {
    fn pods(&self) -> Vec<Value> {
        let pod = |(name, pod): (&String, &FixedPod)| {
            let status = json!({
                "phase": "Running", "podIP": pod.address, "conditions": [{"type": "Ready", "status": "True"}],
                "initContainerStatuses": [{"name": SIDECAR_CONTAINER, "state": {"running": {}}}],
                "containerStatuses": [{"name": "kafka", "state": {"running": {}}}],
            });
            pod_object(name, &status)
        };
        self.0.iter().map(pod).collect()
    }

    fn connect(&self, pod: &str, port: u16) -> Result<TcpStream> {
        Ok(TcpStream::connect((self.0.get(pod).context("the pod is unknown")?.address.as_str(), port))?)
    }

    fn log(&self, pod: &str, _: &str, _: bool) -> Result<String> {
        let bytes = fs::read(&self.0.get(pod).context("the pod is unknown")?.kafka_log)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn delete(&self, pod: &str, _: &Value) -> Result<()> {
        bail!("only the case can stop {pod}")
    }
}

/// A pod of the cluster `demo`, into which kraftlet is injected.
pub fn pod_object(name: &str, status: &Value) -> Value {
    let cluster = json!({"kraftlet.dev/cluster": "demo"});
    let agent = json!({"name": SIDECAR_CONTAINER, "ports": [{"name": SIDECAR_CONTAINER, "containerPort": 9640}]});
    json!({
        "metadata": {"name": name, "namespace": "default", "labels": cluster, "annotations": cluster},
        "spec": {"initContainers": [agent], "containers": [{"name": "kafka"}]},
        "status": status,
    })
}

fn lock(objects: &Mutex<ApiObjects>) -> MutexGuard<'_, ApiObjects> {
    objects.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Responds to the one request of a connection.
fn serve(mut stream: UnixStream, objects: &Mutex<ApiObjects>, pods: &dyn PodSource) -> Result<()> {
    let mut reader = BufReader::new(stream.try_clone()?);
    let head = Vec::from_iter(reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    let (method, target) = head.first().and_then(|line| line.split_once(' ')).context("there is no request")?;
    let target = target.trim_end_matches(" HTTP/1.1");
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    if let Some(pod) = path.strip_suffix("/portforward").and_then(|path| path.rsplit('/').next()) {
        let key = format!("{}258EAFA5-E914-47DA-95CA-C5AB0DC85B11", header("sec-websocket-key").unwrap_or_default());
        let accept = BASE64_STANDARD.encode(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, key.as_bytes()));
        write!(
            stream,
            "HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: websocket\r\n\
             sec-websocket-accept: {accept}\r\nsec-websocket-protocol: v4.channel.k8s.io\r\n\r\n"
        )?;
        let port = query.rsplit('=').next().unwrap_or_default().parse()?;
        return forward(reader, stream, pods.connect(pod, port), port);
    }
    let mut body = vec![0; header("content-length").unwrap_or("0").parse()?];
    reader.read_exact(&mut body)?;
    let request = ApiRequest { method, path, query, body: serde_json::from_slice(&body).unwrap_or_default() };
    let (status, response) = match request.respond(objects, pods) {
        Ok(response) => ("200 OK", response),
        Err(error) => {
            let message = format!("{error:#}");
            let status =
                json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404, "message": message});
            ("404 Not Found", status.to_string())
        }
    };
    Ok(write!(stream, "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{response}", response.len())?)
}

struct ApiRequest<'a> {
    method: &'a str,
    path: &'a str,
    query: &'a str,
    body: Value,
}

impl ApiRequest<'_> {
    fn respond(self, objects: &Mutex<ApiObjects>, pods: &dyn PodSource) -> Result<String> {
        let parameter = |name: &str| self.query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        let list = |items: Vec<Value>| json!({"metadata": {}, "items": items});
        let segments: Vec<&str> = self.path.split('/').collect();
        let response = match (self.method, segments.as_slice()) {
            ("GET", [.., "pods"]) => list(pods.pods()),
            ("GET", [.., "pods", pod, "log"]) => {
                let log =
                    pods.log(pod, parameter("container").unwrap_or_default(), parameter("previous") == Some("true"))?;
                return Ok(tail(&log, parameter("tailLines").map_or(Ok(usize::MAX), str::parse)?));
            }
            ("POST", [.., "pods", _, "eviction"]) if parameter("dryRun").is_some() => json!({}),
            ("POST", [.., "pods", pod, "eviction"]) => {
                pods.delete(pod, &self.body["deleteOptions"]).map(|()| json!({}))?
            }
            ("DELETE", [.., "pods", pod]) => pods.delete(pod, &self.body).map(|()| json!({}))?,
            ("POST", [.., "selfsubjectreviews"]) => json!({"status": {"userInfo": {"username": USER}}}),
            ("GET", [.., "statefulsets", _]) => json!({}),
            ("GET", [.., "events"]) => list(Vec::new()),
            ("POST", [.., "events"]) => {
                lock(objects).events.push(self.body.clone());
                self.body
            }
            (_, [.., "configmaps", "demo"]) => {
                let changes: Option<BTreeMap<String, String>> = serde_json::from_value(self.body["data"].clone())?;
                let mut objects = lock(objects);
                objects.config_map.extend(changes.into_iter().flatten());
                json!({"metadata": {"name": "demo"}, "data": objects.config_map})
            }
            ("POST", [.., "configmaps"]) => {
                lock(objects).state = serde_json::from_value(self.body["data"].clone())?;
                self.body
            }
            (_, [.., "configmaps", STATE_CONFIG_MAP]) => {
                let changes: Option<BTreeMap<String, Option<String>>> =
                    serde_json::from_value(self.body["data"].clone())?;
                let mut objects = lock(objects);
                let state = objects.state.as_mut().context("nothing has created the state")?;
                for (key, text) in changes.into_iter().flatten() {
                    state.remove(&key);
                    state.extend(text.map(|text| (key, text)));
                }
                json!({"metadata": {"name": STATE_CONFIG_MAP}, "data": state})
            }
            _ => bail!("the stand-in does not have {}", self.path),
        };
        Ok(response.to_string())
    }
}

/// WebSocket (RFC 6455) with the channels of `v4.channel.k8s.io`: 0 has the data of the port, and 1 its errors.
fn forward(mut from_client: impl Read, mut to_client: UnixStream, agent: Result<TcpStream>, port: u16) -> Result<()> {
    for channel in [0, 1] {
        send_frame(&mut to_client, channel, &port.to_le_bytes())?;
    }
    let mut agent = match agent {
        Ok(agent) => agent,
        Err(error) => {
            // A client that writes its request to a closed socket ends before it has read the error.
            receive_frame(&mut from_client)?;
            return Ok(send_frame(&mut to_client, 1, error.to_string().as_bytes())?);
        }
    };
    let mut from_agent = agent.try_clone()?;
    thread::spawn(move || -> io::Result<()> {
        let mut buffer = [0; 16 * 1024];
        loop {
            match from_agent.read(&mut buffer)? {
                0 => return to_client.shutdown(Shutdown::Both),
                count => send_frame(&mut to_client, 0, &buffer[..count])?,
            }
        }
    });
    while let Ok(Some(message)) = receive_frame(&mut from_client) {
        agent.write_all(message.get(1..).unwrap_or_default())?;
    }
    Ok(agent.shutdown(Shutdown::Both)?)
}

fn send_frame(stream: &mut UnixStream, channel: u8, bytes: &[u8]) -> io::Result<()> {
    let [high, low] = u16::try_from(bytes.len() + 1).map_err(io::Error::other)?.to_be_bytes();
    let length: &[u8] = if bytes.len() + 1 < 126 { &[low] } else { &[126, high, low] };
    stream.write_all(&[&[BINARY_FRAME], length, &[channel], bytes].concat())
}

/// `None` for another frame than one with data, which is the client's last.
fn receive_frame(stream: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
    let mut read = |count: usize| {
        let mut bytes = vec![0; count];
        stream.read_exact(&mut bytes).map(|()| bytes)
    };
    let head = read(2)?;
    let length = match head[1] & 0x7f {
        126 => read(2)?.iter().fold(0, |length, byte| length * 256 + usize::from(*byte)),
        length => usize::from(length),
    };
    let mask = read(4)?;
    let unmasked = read(length)?.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect();
    Ok((head[0] == BINARY_FRAME).then_some(unmasked))
}
