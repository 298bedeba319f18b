//! The facts of a sidecar whose Kafka is down: its status, metrics and routes, and the commands that query it.

use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Stdio};

use serde_json::Value as Json;

use crate::releases::facts::Facts;
use crate::releases::{facts, node};
use crate::support::agent_server::{ORDER_HEADER, request, send_raw};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE};
use crate::support::wait::wait_for;

#[derive(Default)]
pub(crate) struct AgentFacts {
    pub(crate) status: Json,
    pub(crate) metrics: Facts,
    pub(crate) routes: Facts,
    pub(crate) output_keys: Facts,
    pub(crate) exit_codes: Facts,
}

/// Killed when it is dropped.
struct Sidecar {
    process: Child,
    host: String,
}

const READ_PATHS: [&str; 8] =
    ["/", "/readyz", "/startupz", "/livez", "/metrics", "/v1/status", "/v1/safe-to-stop", "/v1/safe-to-remove"];

/// With their bodies. The last one announces a stop.
const ORDERS: [(&str, &str); 12] = [
    ("/v1/renew", r#"{"certificate": "node"}"#),
    ("/v1/forget-old-trust", r#"{"certificate": "node"}"#),
    ("/v1/log-level", r#"{"level": "info"}"#),
    ("/v1/scale-down", r#"{"replicas": 1}"#),
    ("/v1/check-features", ""),
    ("/v1/finalize-features", ""),
    ("/v1/unblock-features", ""),
    ("/v1/dynamic-quorum", ""),
    ("/v1/check-rebalance", ""),
    ("/v1/rebalance", ""),
    ("/v1/elect-leaders", ""),
    ("/v1/prestop", ""),
];

/// `init` must have run for the only node of the cluster.
pub(crate) fn observe(cluster: &LocalCluster) -> AgentFacts {
    let process = cluster.command(&["sidecar"], &[POD_VARIABLE]).stderr(Stdio::null()).spawn().unwrap();
    let sidecar = Sidecar { process, host: node::setting(cluster, "bindHost").replace("{nodeId+1}", "1") };
    wait_for("the read port", || TcpStream::connect(sidecar.address("read")).ok());
    let get = |path| sidecar.send("read", "GET", path, "", "").1;
    let status =
        wait_for("a status of every loop", || serde_json::from_str(&get("/v1/status")).ok().filter(is_settled));
    let mut found = AgentFacts { status, metrics: facts::of_metrics(&get("/metrics")), ..AgentFacts::default() };
    for command in ["status", "explain", "doctor"] {
        let output = cluster.run(&[command, "--output", "json"], &[POD_VARIABLE]);
        found.exit_codes.insert(format!("{command} while Kafka is down: exit {}", output.status.code().unwrap()));
        let keys = facts::json_keys(&serde_json::from_slice(&output.stdout).unwrap());
        found.output_keys.extend(keys.iter().map(|key| format!("{command} {key}")));
    }
    for path in READ_PATHS {
        found.routes.extend(sidecar.route_facts("read", "GET", path, "", ""));
    }
    for (path, body) in ORDERS {
        found.routes.extend(sidecar.route_facts("orders", "POST", path, ORDER_HEADER, body));
    }
    found
}

/// Whether each loop has published its part, and the first observation of the quorum has been evaluated.
fn is_settled(status: &Json) -> bool {
    let parts = ["/channels/0", "/conditions/0", "/logDirs/0", "/broker", "/startup", "/restartPending", "/stop"];
    let has_parts = parts.iter().all(|pointer| status.pointer(pointer).is_some_and(|part| !part.is_null()));
    has_parts && status["certificates"][0]["nextRenewalAt"].is_string() && status["stop"]["blockers"][0].is_null()
}

impl Sidecar {
    fn route_facts(&self, port: &str, method: &str, path: &str, header: &str, body: &str) -> Facts {
        let (code, response) = self.send(port, method, path, header, body);
        if ["403", "404", "405"].contains(&code.as_str()) {
            return Facts::new();
        }
        let mut found = Facts::from([format!("{port} port: {method} {path}")]);
        if path.starts_with("/v1/safe-") || path == "/v1/prestop" {
            found.extend(top_level_keys(path, &response));
        } else if path == "/v1/renew"
            && let Some(number) = serde_json::from_str::<Json>(&response).unwrap().get("order")
        {
            found.insert("orders port: the response to an order has .order".to_owned());
            let (_, order) = self.send(port, "GET", &format!("/v1/orders/{number}"), header, "");
            found.extend(top_level_keys("/v1/orders/<number>", &order));
        }
        found
    }

    /// The status code and the body of the response.
    fn send(&self, port: &str, method: &str, path: &str, header: &str, body: &str) -> (String, String) {
        let response = send_raw(self.address(port), &request(method, path, header, body));
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().to_owned(), body.to_owned())
    }

    fn address(&self, port: &str) -> SocketAddr {
        SocketAddr::new(self.host.parse().unwrap(), if port == "read" { 9640 } else { 9641 })
    }
}

impl Drop for Sidecar {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

fn top_level_keys(path: &str, response: &str) -> Facts {
    let response: Json = serde_json::from_str(response).unwrap();
    response.as_object().unwrap().keys().map(|key| format!("{path} has .{key}")).collect()
}
