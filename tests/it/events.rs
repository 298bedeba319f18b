//! Tests the loop that writes Events of its pod, with a fake API server.

use std::sync::Arc;
use std::thread::JoinHandle;

use kraftlet::base::Reason;
use kraftlet::base::reporting::BoundedText;
use kraftlet::health;
use kraftlet::health::Snapshot;
use kraftlet::kubernetes::ApiClient;
use kraftlet::sidecar::publish_events;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::support::fake_api_server;
use crate::support::fake_api_server::{FakeApiObjects, FakeApiServer};
use crate::support::wait::wait_for;

const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/prod/events";

/// Runs the loop on a thread until the sender of the snapshots is dropped.
struct EventsTestBench {
    objects: FakeApiObjects,
    snapshots: watch::Sender<Arc<Snapshot>>,
    events_loop: JoinHandle<()>,
    _api: FakeApiServer,
    _home: tempfile::TempDir,
}

impl EventsTestBench {
    fn start(objects: FakeApiObjects, first: Snapshot) -> Self {
        let home = tempfile::tempdir().unwrap();
        let server = fake_api_server::serve(&objects, home.path(), "prod");
        let port = server.port.to_string();
        let folder = home.path().to_owned();
        let (snapshots, receiver) = watch::channel(Arc::new(first));
        let teller = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let api = ApiClient::from_service_account_at("127.0.0.1", &port, &folder).unwrap();
                publish_events(api, "demo-0", "uid-0", receiver).await;
            });
        });
        Self { objects, snapshots, events_loop: teller, _api: server, _home: home }
    }

    fn events_of(&self, reason: &str) -> Vec<Value> {
        self.objects.objects_below(EVENTS).into_iter().filter(|one| one["reason"] == reason).collect()
    }
}

fn snapshot() -> Snapshot {
    health::parse_status(include_bytes!("../fixtures/status.json")).unwrap()
}

/// Two certificates are renewed at once.
fn renewed_snapshot() -> Snapshot {
    let mut snapshot = snapshot();
    let node = &mut snapshot.certificates[0];
    let outcome = node.last_renewal.as_mut().unwrap();
    (outcome.ended_at, outcome.message) = (snapshot.taken_at, BoundedText::new("every channel uses the new leaf"));
    let mut client = node.clone();
    client.name = BoundedText::new("client");
    snapshot.certificates.push(client);
    snapshot
}

#[test]
fn needed_restart_and_each_new_leaf_have_events() {
    let bench = EventsTestBench::start(FakeApiObjects::default(), snapshot());
    wait_for("the first Event", || bench.events_of("RestartNeeded").pop());
    bench.snapshots.send(Arc::new(renewed_snapshot())).unwrap();
    wait_for("two more", || (bench.events_of("LeafRenewed").len() == 2).then_some(()));
    let events = bench.events_of("LeafRenewed");
    let mut notes: Vec<&str> = events.iter().map(|one| one["note"].as_str().unwrap()).collect();
    notes.sort_unstable();
    let leaf = "(fingerprint 9f91161f, valid until 2027-01-15T08:02:00Z): every channel uses the new leaf";
    assert_eq!(notes, [format!("certificate client {leaf}"), format!("certificate node {leaf}")]);
    for event in &events {
        assert_eq!((&event["type"], &event["action"]), (&json!("Normal"), &json!("Watch")));
        assert_eq!(event["reportingController"], "kraftlet.dev/sidecar");
        assert_eq!(event["reportingInstance"], "demo-0");
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "namespace": "prod", "name": "demo-0", "uid": "uid-0"});
        assert_eq!(event["regarding"], pod);
    }
    // The same Event is not written again within ten minutes.
    let mut again = renewed_snapshot();
    again.certificates[0].last_renewal.as_mut().unwrap().ended_at = again.agent.started_at;
    bench.snapshots.send(Arc::new(again)).unwrap();
    let EventsTestBench { objects, snapshots, events_loop: teller, .. } = bench;
    drop(snapshots);
    teller.join().unwrap();
    assert_eq!(objects.objects_below(EVENTS).len(), 3);
}

#[test]
fn missing_permission_for_events_is_ignored() {
    let objects = FakeApiObjects::default();
    let message = "events.events.k8s.io is forbidden: User cannot create resource";
    objects.set_refusal(EVENTS, 403, message);
    let bench = EventsTestBench::start(objects, snapshot());
    let mut failed = renewed_snapshot();
    failed.certificates[0].last_renewal.as_mut().unwrap().reason = Reason::SignerUnreachable.into();
    bench.snapshots.send(Arc::new(failed)).unwrap();
    let EventsTestBench { objects, snapshots, events_loop: teller, _api, _home } = bench;
    drop(snapshots);
    teller.join().unwrap();
    assert_eq!(objects.objects_below(EVENTS), Vec::<Value>::new());
}
