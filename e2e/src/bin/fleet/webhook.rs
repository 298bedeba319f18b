//! Admission reviews that the webhook processes in one second of CPU time, and their duration at a rate of 300 a
//! second.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Error, Result};
use http::{Request, request};
use hyper::body::Bytes;
use kraftlet::inject::InjectionConfig;
use kraftlet::webhook::{BOUNDS, REVIEW_PATH, Webhook};
use kraftlet_e2e::bench::{measure_machine_delay, percentile};
use serde_json::{Value, json};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep_until};

use crate::server_process;
use crate::server_process::{ServerProcess, ValidRequest};
use crate::signer::{SETTINGS, owner};

/// An API server reuses a few connections.
const CONNECTIONS: usize = 4;

/// The rate when all pods of many clusters start at the same time.
const REVIEWS_PER_SECOND: u32 = 300;

/// The number of variables of the user. With them, the JSON of the pod has about 7 kB.
const VARIABLES: usize = 70;

/// A text with the size of a CA certificate, which the webhook adds to each pod.
const SIGNER_CA: &str = concat!(
    "-----BEGIN CERTIFICATE-----\n",
    "MIIBfTCCASOgAwIBAgIUIR4cnw0CAQEwCgYIKoZIzj0EAwIwGzEZMBcGA1UEAwwQa3JhZnRsZXQgdGVzdCBD\n",
    "MIIBfTCCASOgAwIBAgIUIR4cnw0CAQEwCgYIKoZIzj0EAwIwGzEZMBcGA1UEAwwQa3JhZnRsZXQgdGVzdCBD\n",
    "-----END CERTIFICATE-----\n"
);

/// Runs the webhook, which reads the settings from the simulated API server.
pub(crate) async fn serve() -> Result<()> {
    let api = server_process::simulated_api(api_response);
    let config = InjectionConfig { image: "kraftlet:0.11.0".to_owned(), signer_ca: Some(SIGNER_CA.to_owned()) };
    let webhook = Arc::new(Webhook::new(api.clone(), config));
    let store = server_process::ca_store(&api)?;
    server_process::serve(&store, BOUNDS, move |request| Arc::clone(&webhook).handle(request)).await
}

fn api_response(path: &str) -> (u16, Value) {
    match path.split('?').next() {
        Some(path) if path.ends_with("/configmaps/events") => {
            (200, json!({"metadata": {"name": "events"}, "data": {"cluster.yaml": SETTINGS}}))
        }
        _ => (404, json!({"kind": "Status", "code": 404})),
    }
}

/// Sends `count` reviews as fast as possible, and then reviews at a fixed rate for `seconds` seconds. Prints the
/// figures.
pub(crate) async fn measure(count: usize, seconds: u32) -> Result<()> {
    let (webhook, request) = (ServerProcess::start("webhook")?, valid_request());
    // Fills the webhook's caches.
    webhook.send_many(&request, CONNECTIONS, CONNECTIONS * 50, usize::MAX).await?;
    let rate = webhook.requests_per_cpu_second(&request, CONNECTIONS, count, usize::MAX).await?;
    println!("reviews per CPU second\t{rate:.0}");
    let machine_delays = spawn_blocking(move || measure_machine_delay(REVIEWS_PER_SECOND, seconds));
    let times = send_at_fixed_rate(&webhook, &request, seconds).await?;
    print_percentiles(&format!("a review at {REVIEWS_PER_SECOND} a second"), &times);
    print_percentiles("the machine's delay", &machine_delays.await??);
    println!("peak memory of the webhook, KB\t{}", webhook.peak_memory_kb()?);
    Ok(())
}

fn print_percentiles(name: &str, times: &[Duration]) {
    let times_ms: Vec<f64> = times.iter().map(|time| time.as_secs_f64() * 1000.0).collect();
    for percent in [50, 99] {
        println!("p{percent} ms of {name}\t{:.2}", percentile(&times_ms, percent));
    }
}

pub(crate) fn valid_request() -> ValidRequest {
    let body = Bytes::from(review().to_string());
    ValidRequest { server: "webhook", head: request_head, body, expected: "\"patch\"" }
}

/// A review of a pod of a StatefulSet, with the fields that the API server adds.
fn review() -> Value {
    let labels = json!({
        "app": "kafka", "statefulset.kubernetes.io/pod-name": "kafka-0", "apps.kubernetes.io/pod-index": "0",
    });
    let annotations = json!({"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"});
    let mut container = json!({
        "name": "kafka", "image": "apache/kafka:4.4.0", "imagePullPolicy": "IfNotPresent",
        "resources": {"requests": {"cpu": "2", "memory": "8Gi"}, "limits": {"memory": "8Gi"}},
        "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File",
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [
            {"name": "data", "mountPath": "/var/lib/kafka/data"},
            {"name": "token", "readOnly": true, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"},
        ],
    });
    // Variables of the user, which are not properties of Kafka.
    let value = "a value of typical length for a variable";
    let variable = |number: usize| json!({"name": format!("USER_VARIABLE_{number}"), "value": value});
    container["env"] = (0..VARIABLES).map(variable).collect();
    let token = json!({"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}});
    let pod = json!({
        "metadata": {
            "name": "kafka-0", "generateName": "kafka-", "namespace": "prod",
            "labels": labels, "annotations": annotations, "ownerReferences": [owner()],
        },
        "spec": {
            "containers": [container],
            "volumes": [
                {"name": "data", "persistentVolumeClaim": {"claimName": "data-kafka-0"}},
                {"name": "token", "projected": {"defaultMode": 420, "sources": [token]}},
            ],
            "hostname": "kafka-0", "subdomain": "events", "serviceAccountName": "kafka", "restartPolicy": "Always",
            "terminationGracePeriodSeconds": 30, "dnsPolicy": "ClusterFirst", "enableServiceLinks": true,
            "schedulerName": "default-scheduler", "preemptionPolicy": "PreemptLowerPriority",
            "securityContext": {"runAsNonRoot": true, "runAsUser": 1000, "seccompProfile": {"type": "RuntimeDefault"}},
        },
    });
    json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {
            "uid": "705ab4f5-6393-11e8-b7cc-42010a800002", "operation": "CREATE", "namespace": "prod",
            "kind": {"group": "", "version": "v1", "kind": "Pod"},
            "resource": {"group": "", "version": "v1", "resource": "pods"},
            "userInfo": {"username": "system:serviceaccount:kube-system:statefulset-controller"},
            "object": pod, "oldObject": null, "dryRun": false,
        },
    })
}

fn request_head() -> request::Builder {
    Request::post(REVIEW_PATH).header("host", "localhost").header("content-type", "application/json")
}

/// Sends each review at its planned time, and returns the response times.
async fn send_at_fixed_rate(
    webhook: &Arc<ServerProcess>,
    request: &ValidRequest,
    seconds: u32,
) -> Result<Vec<Duration>> {
    let interval = Duration::from_secs(1) / REVIEWS_PER_SECOND;
    let first_at = Instant::now() + Duration::from_millis(100);
    let mut workers = JoinSet::new();
    for worker in 0..CONNECTIONS {
        let (webhook, request) = (Arc::clone(webhook), request.clone());
        workers.spawn(async move {
            let mut connection = webhook.connect().await?;
            let mut times = Vec::new();
            for number in (worker as u32..REVIEWS_PER_SECOND * seconds).step_by(CONNECTIONS) {
                let planned_at = first_at + interval * number;
                // If the previous response came late, the delay counts too. The delay of a timer does not.
                let is_late = Instant::now() > planned_at;
                sleep_until(planned_at).await;
                let started_at = if is_late { planned_at } else { Instant::now() };
                request.send(&mut connection).await?;
                times.push(started_at.elapsed());
            }
            Ok::<_, Error>(times)
        });
    }
    let mut all = Vec::new();
    while let Some(times) = workers.join_next().await {
        all.extend(times??);
    }
    Ok(all)
}
