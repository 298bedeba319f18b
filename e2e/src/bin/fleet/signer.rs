//! Certificates that the signer issues in one second of CPU time, for requests with tokens.

use std::sync::Arc;

use anyhow::Result;
use http::{Request, request};
use hyper::body::Bytes;
use kraftlet::base::network::RateLimiter;
use kraftlet::pki;
use kraftlet::pki::{KeyAlgorithm, generate_key};
use kraftlet::signer::{BOUNDS, Leadership, SignerRateLimits, SigningService, handle_request};
use serde_json::{Value, json};

use crate::server_process;
use crate::server_process::{ServerProcess, UNLIMITED, ValidRequest};

/// The settings of a cluster with certificates from the signer.
pub(crate) const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
    clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
    pools:\n- {statefulSet: kafka, roles: [broker, controller], replicas: 3}\n\
    certificates:\n  node: {source: {signer: {}}}\n";

/// A token for the signer's audience that expires in 2100. The simulated API server does not verify its signature.
const TOKEN: &str = "Bearer e30.eyJhdWQiOlsia3JhZnRsZXQtc2lnbmVyIl0sImV4cCI6NDEwMjQ0NDgwMH0.c2ln";

const CONNECTIONS: usize = 8;

/// The signer closes connections after a minute. This is fewer requests than a connection sends in that time.
const REQUESTS_PER_CONNECTION: usize = 1000;

/// The responses of the simulated API server to the signer's requests.
fn api_response(path: &str) -> (u16, Value) {
    let path = path.split('?').next().unwrap_or_default();
    match path.rsplit('/').next().unwrap_or_default() {
        "tokenreviews" => {
            let user = json!({
                "username": "system:serviceaccount:prod:kafka", "uid": "a-1", "groups": ["system:serviceaccounts"],
                "extra": {
                    "authentication.kubernetes.io/pod-name": ["kafka-0"],
                    "authentication.kubernetes.io/pod-uid": ["u-0"],
                    "authentication.kubernetes.io/node-name": ["machine-1"],
                },
            });
            (201, json!({"status": {"authenticated": true, "audiences": ["kraftlet-signer"], "user": user}}))
        }
        "kafka-0" => {
            let metadata = json!({
                "name": "kafka-0", "namespace": "prod", "uid": "u-0", "ownerReferences": [owner()],
                "annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "settings"},
            });
            let containers = json!([{"name": "kafka", "image": "apache/kafka:4.4.0"}]);
            let spec = json!({"nodeName": "machine-1", "serviceAccountName": "kafka", "containers": containers});
            let status = json!({"phase": "Pending", "podIP": "127.0.0.1"});
            (200, json!({"metadata": metadata, "spec": spec, "status": status}))
        }
        "kafka" => (200, json!({"metadata": {"name": "kafka", "uid": "s-1"}})),
        "settings" => {
            (200, json!({"metadata": {"uid": "c-1", "resourceVersion": "1"}, "data": {"cluster.yaml": SETTINGS}}))
        }
        _ => (200, json!({})),
    }
}

pub(crate) fn owner() -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "kafka", "uid": "s-1", "controller": true})
}

/// Runs the signer as the leader, without rate limits.
pub(crate) async fn serve() -> Result<()> {
    let api = server_process::simulated_api(api_response);
    let store = server_process::ca_store(&api)?;
    let limit = || RateLimiter::new(UNLIMITED, 16);
    let limits = SignerRateLimits { source: limit(), all: limit(), pod: limit(), ..SignerRateLimits::default() };
    let service = Arc::new(SigningService::new(Arc::clone(&store), Leadership::always(), limits));
    server_process::serve(&store, BOUNDS, move |request| handle_request(Arc::clone(&service), request)).await
}

/// Requests `count` certificates on reused connections, and again with a new connection for each. Prints the figures.
pub(crate) async fn measure(count: usize) -> Result<()> {
    let (signer, request) = (ServerProcess::start("signer")?, valid_request()?);
    // Fills the signer's caches.
    signer.send_many(&request, CONNECTIONS, CONNECTIONS * 20, 10).await?;
    for (kind, per_connection) in [("reused", REQUESTS_PER_CONNECTION), ("new", 1)] {
        let rate = signer.requests_per_cpu_second(&request, CONNECTIONS, count, per_connection).await?;
        println!("certificates per CPU second, {kind} connections\t{rate:.0}");
    }
    println!("peak memory of the signer, KB\t{}", signer.peak_memory_kb()?);
    Ok(())
}

pub(crate) fn valid_request() -> Result<ValidRequest> {
    let body = Bytes::from(pki::create_key_only_csr(&generate_key(KeyAlgorithm::EcdsaP256)?)?);
    Ok(ValidRequest { server: "signer", head: request_head, body, expected: "\"certificateChain\"" })
}

fn request_head() -> request::Builder {
    let request = Request::post("/v1/sign?certificate=node");
    request.header("host", "localhost").header("authorization", TOKEN)
}
