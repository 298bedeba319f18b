//! Runs the plugin against a fake cluster.

use std::path::Path;
use std::process::Command as StdCommand;

use assert_cmd::Command;
use kraftlet::health;
use kraftlet::health::Snapshot;
use kraftlet::quorum::{ControllerStatus, QuorumState};
use serde_json::{Value as Json, json};

use crate::support::agent_server::{LONG_TIMEOUT, healthy_snapshot};
use crate::support::fake_kubectl_proxy;
use crate::support::fake_kubectl_proxy::{FakeAgentResponses, FakeCluster};

/// Runs the script in KUBECTL_DOES. It is a file of the repository: a file that a test writes may still be open in a
/// child that another test has just forked, and then it cannot be executed (ETXTBSY).
pub(crate) const KUBECTL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/kubectl");

/// Uses the socket of the test instead of its own, and then only waits.
pub(crate) const PROXY_SCRIPT: &str = "for one; do case $one in --unix-socket=*) ln -s \"$API\" \"${one#--unix-socket=}\"; esac; done; \
                       exec tail -f /dev/null";

pub(crate) const PODS: &str = "/api/v1/namespaces/prod/pods";

pub(crate) const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/prod/statefulsets/events";

pub(crate) const CONFIG_MAP: &str = "/api/v1/namespaces/prod/configmaps/events";

/// The value of `cluster.yaml` in that ConfigMap.
pub(crate) const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nformed: true\n\
    clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
    pools:\n- {statefulSet: events, roles: [broker, controller], replicas: 2}\n\
    certificates:\n  node:\n    source: {secret: {name: events-node-tls}}\n";

/// A cluster of two ready pods without conditions. The first one leads the quorum.
pub(crate) fn cluster() -> FakeCluster {
    let proxied = FakeCluster::default();
    proxied.objects.put(STATEFUL_SET, json!({"spec": {"replicas": 2}}));
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS}}));
    for node_id in 0..2 {
        let machine = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
        proxied.objects.put(&format!("/api/v1/nodes/worker-{node_id}"), machine);
        let name = format!("events-{node_id}");
        let pod = json!({
            "metadata": {
                "name": name, "namespace": "prod", "uid": format!("uid-{node_id}"),
                "labels": {"kraftlet.dev/cluster": "events"},
                "annotations": {"kraftlet.dev/cluster": "events"},
                "creationTimestamp": "2026-11-23T18:08:54Z",
                "ownerReferences": [{
                    "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "events", "uid": "x", "controller": true,
                }],
            },
            "spec": {
                "nodeName": format!("worker-{node_id}"),
                "initContainers": [{"name": "kraftlet-init", "env": []}, {"name": "kraftlet", "image": "k:1"}],
                "containers": [{"name": "kafka"}],
            },
            "status": {
                "phase": "Running",
                "podIP": "10.0.0.1",
                "conditions": [{"type": "Ready", "status": "True"}],
                "initContainerStatuses": [{"name": "kraftlet", "state": {"running": {}}}],
                "containerStatuses": [{"name": "kafka", "state": {"running": {}}}],
            },
        });
        proxied.objects.put(&format!("{PODS}/{name}"), pod);
        let mut snapshot = healthy_snapshot(&name);
        snapshot.node.node_id = node_id.try_into().unwrap();
        snapshot.quorum.as_mut().unwrap().state = QuorumState::Healthy;
        snapshot.controller.as_mut().unwrap().status =
            if node_id == 0 { ControllerStatus::Leader } else { ControllerStatus::CaughtUp };
        snapshot.set_changed_keys(Some(Vec::new()));
        snapshot.channels.iter_mut().for_each(|channel| channel.restart_needed_by = None);
        set_agent_status(&proxied, &snapshot);
    }
    proxied
}

/// Sets the status that the agent of this pod reports. The pod is safe to stop.
pub(crate) fn set_agent_status(proxied: &FakeCluster, snapshot: &Snapshot) {
    let agent = FakeAgentResponses::from([
        ("/v1/status", (200, json!(snapshot))),
        ("/v1/safe-to-stop", (200, json!({"apiVersion": "kraftlet.dev/v1", "safe": true, "message": ""}))),
        ("/livez", (200, json!("ok"))),
        ("/v1/elect-leaders", (202, json!({"order": 9}))),
        ("/v1/orders/9", (200, order("Done", "LeadersElected", "elected"))),
    ]);
    proxied.agents.lock().unwrap().insert(snapshot.node.pod.to_string(), agent);
}

pub(crate) fn order(state: &str, reason: &str, message: &str) -> Json {
    json!({"number": 1, "acceptedAt": "2026-11-23T18:08:54Z", "state": state, "reason": reason, "message": message})
}

pub(crate) fn snapshot_of(proxied: &FakeCluster, pod: &str) -> Snapshot {
    let agents = proxied.agents.lock().unwrap();
    health::parse_status(agents[pod]["/v1/status"].1.to_string().as_bytes()).unwrap()
}

/// The exit code, standard output and standard error.
pub(crate) fn run_plugin(proxied: &FakeCluster, script: &str, line: &str) -> (i32, String, String) {
    let (folder, served) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let socket = served.path().join("api");
    let proxied = FakeCluster {
        silence_marker: proxied.silence_marker.as_ref().map(|file| served.path().join(file)),
        ..proxied.clone()
    };
    let _served = fake_kubectl_proxy::serve(&proxied, &socket);
    let command = plugin_command(&socket, folder.path(), script, line);
    let output = Command::from_std(command).timeout(LONG_TIMEOUT).output().unwrap();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "{output:?}");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code().unwrap(), text(&output.stdout), text(&output.stderr))
}

/// The command that uses the API server at this socket.
pub(crate) fn plugin_command(socket: &Path, folder: &Path, script: &str, line: &str) -> StdCommand {
    let mut command = StdCommand::new(env!("CARGO_BIN_EXE_kraftlet"));
    command.env("PATH", format!("{KUBECTL}:/usr/bin:/bin")).env("KUBECTL_DOES", script).env("API", socket);
    command.env("TMPDIR", folder).args(["--kubernetes", "--namespace", "prod"]).args(line.split(' '));
    command
}
