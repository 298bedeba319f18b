//! Tests `kubectl kraftlet replace` with a fake API server and fake agents. The simulation has the sequences of steps.

use serde_json::{Value, json};

use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::plugin::{PROXY_SCRIPT, cluster, run_plugin};
use crate::support::replaced_cluster::{CONFIG_MAP, SETTINGS};

const POD: &str = "/api/v1/namespaces/prod/pods/events-1";
const CLAIM: &str = "/api/v1/namespaces/prod/persistentvolumeclaims/data-events-1";
const MACHINE: &str = "/api/v1/nodes/worker-1";

/// The machine of events-1, which has its volume, is not ready. The other nodes have all its data.
fn with_silent_machine() -> FakeCluster {
    let proxied = cluster();
    let objects = &proxied.objects;
    objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS}}));
    let spec = json!({"replicas": 3, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]});
    objects.put("/apis/apps/v1/namespaces/prod/statefulsets/events", json!({"spec": spec}));
    objects
        .put(CLAIM, json!({"metadata": {"name": "data-events-1", "uid": "3f2a91c2-1"}, "spec": {"volumeName": "v"}}));
    let term =
        json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["worker-1"]}]});
    let affinity = json!({"required": {"nodeSelectorTerms": [term]}});
    objects.put("/api/v1/persistentvolumes/v", json!({"spec": {"nodeAffinity": affinity}}));
    let metadata = json!({"name": "worker-1", "labels": {"kubernetes.io/hostname": "worker-1"}});
    objects.put(
        MACHINE,
        json!({"metadata": metadata, "status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}),
    );
    set_copies(&proxied, 200, copies(false));
    proxied
}

fn with_running_machine() -> FakeCluster {
    let proxied = with_silent_machine();
    proxied.objects.edit(MACHINE, |machine| machine["status"]["conditions"][0]["status"] = json!("True"));
    set_copies(&proxied, 200, copies(true));
    proxied
}

fn copies(is_alive: bool) -> Value {
    let none = json!({"first": [], "count": 0});
    let holders = if is_alive { json!([0, 1, 2]) } else { json!([0, 2]) };
    json!({"copies": {
        "metadata": {"voters": [0, 1, 2], "holders": holders, "isNodeFetching": is_alive},
        "partitions": {"isNodeUnfenced": is_alive, "count": 6,
            "singleReplica": none, "leaderless": none, "withoutOtherCopy": none, "outOfSync": none},
    }})
}

fn set_copies(proxied: &FakeCluster, status: u16, body: Value) {
    for agent in proxied.agents.lock().unwrap().values_mut() {
        agent.insert("/v1/recovery", (status, body.clone()));
    }
}

/// Returns standard output and standard error.
fn replace(proxied: &FakeCluster, arguments: &str, want_code: i32) -> String {
    let (code, output, errors) = run_plugin(proxied, PROXY_SCRIPT, &format!("replace {arguments}"));
    assert_eq!(code, want_code, "{output}{errors}");
    output + &errors
}

#[test]
fn machine_that_may_run_is_not_replaced() {
    let proxied = with_silent_machine();
    let printed = replace(&proxied, "events-1 --confirm --disk 3f2a91c2", 2);
    let want =
        "kubectl taint node worker-1 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute [ReplacementBlocked]";
    assert!(printed.contains(want), "{printed}");
    assert!(proxied.objects.get(CLAIM).is_some() && proxied.objects.get(POD).is_some());
}

#[test]
fn lost_disk_is_deleted_only_after_a_confirmation() {
    let proxied = with_silent_machine();
    proxied.objects.remove(MACHINE);
    let want = "\
events-1 (node 1, combined) was on worker-1, a machine that is deleted or out of service

DISK           ID        STATE               PLAN
data-events-1  3f2a91c2  lost with worker-1  delete

Other copies:
- The voters 0, 2 have all committed metadata.
- The node has replicas of 6 partitions. Each is in sync on another broker that responds.

Steps:
1. Delete the PVC data-events-1. This deletes the data on its volume, unless its reclaim policy is Retain.
2. Delete the pod events-1. The StatefulSet creates it again, with an empty disk.
3. Wait until events-1 is a voter and is in sync.

If there is no new machine yet, add it first. Otherwise the pod can start on the same machine as another Kafka pod, and its new volume keeps it there.

Nothing has been changed. To proceed:
  kubectl kraftlet replace --namespace prod --cluster events events-1 --confirm
";
    assert_eq!(replace(&proxied, "events-1", 0), want);
    assert!(proxied.objects.get(CLAIM).is_some() && proxied.objects.get(POD).is_some());
    // This API server has no controllers, so no new pod follows.
    let printed = replace(&proxied, "events-1 --confirm --timeout 1s", 1);
    assert!(
        printed.contains("has not created events-1 yet; its Events may show why [ReplacementTimedOut]"),
        "{printed}"
    );
    let deletions = proxied.deletions.lock().unwrap().clone();
    let uids =
        Vec::from_iter(deletions.iter().map(|(path, options)| (path.as_str(), &options["preconditions"]["uid"])));
    assert_eq!(uids, [(CLAIM, &json!("3f2a91c2-1")), (POD, &json!("uid-1"))]);
    assert!(deletions.iter().all(|(_, options)| options.get("gracePeriodSeconds").is_none()), "{deletions:?}");
}

#[test]
fn disk_is_kept_while_no_agent_reports_the_copies() {
    let proxied = with_silent_machine();
    proxied.objects.remove(MACHINE);
    set_copies(&proxied, 503, json!({"reason": "QuorumLeaderless", "message": "no controller responds as the leader"}));
    let printed = replace(&proxied, "events-1 --confirm --timeout 1s", 1);
    assert!(printed.contains("[QuorumLeaderless] [ReplacementBlocked]"), "{printed}");
    set_copies(&proxied, 400, json!({"reason": "OrderInvalid", "message": "the request is not one of a recovery"}));
    assert!(
        replace(&proxied, "events-1 --confirm", 2).contains("no agent reports which nodes have copies of the data")
    );
    assert_eq!(*proxied.deletions.lock().unwrap(), []);
}

#[test]
fn node_that_has_lost_the_role_broker_keeps_a_last_replica() {
    let proxied = with_silent_machine();
    proxied.objects.remove(MACHINE);
    let pools =
        "[controller], replicas: 3}\n- {statefulSet: more, roles: [broker], replicas: 1, nodeIds: {first: 1000}}";
    let settings = SETTINGS.replace("[broker, controller], replicas: 3}", pools);
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": settings}}));
    let mut report = copies(false);
    report["copies"]["partitions"] = Value::Null;
    set_copies(&proxied, 200, report);
    assert!(replace(&proxied, "events-1 --confirm --timeout 1s", 1).contains("start a broker"));
    let mut broker = proxied.objects.get(POD).unwrap();
    broker["metadata"]["name"] = json!("more-0");
    proxied.objects.put(&POD.replace("events-1", "more-0"), broker);
    let set_broker_report = |report| {
        proxied.agents.lock().unwrap().insert("more-0".to_owned(), [("/v1/recovery", (200, report))].into());
    };
    let mut report = copies(false);
    report["copies"]["partitions"]["singleReplica"] = json!({"first": ["solo-0"], "count": 1});
    set_broker_report(report);
    assert!(replace(&proxied, "events-1 --confirm", 2).contains("has the only replica of"));
    assert_eq!(*proxied.deletions.lock().unwrap(), []);
    let mut report = copies(false);
    report["copies"]["partitions"]["count"] = json!(0);
    set_broker_report(report);
    assert!(replace(&proxied, "events-1 --confirm --timeout 1s", 1).contains("The node has no partition replicas"));
    assert!(proxied.objects.get(CLAIM).is_none());
}

#[test]
fn running_pod_that_would_not_start_again_keeps_its_disk() {
    let proxied = with_running_machine();
    proxied.objects.edit(POD, |pod| pod["metadata"]["ownerReferences"] = json!([]));
    let printed = replace(&proxied, "events-1 --confirm --disk 3f2a91c2 --timeout 1s", 1);
    assert!(printed.contains("it would not be created again: it has no owner [ReplacementBlocked]"), "{printed}");
    assert_eq!(*proxied.deletions.lock().unwrap(), []);
}

#[test]
fn pod_that_is_named_by_mistake_is_left_alone() {
    let proxied = with_running_machine();
    let printed = replace(&proxied, "events-1 --confirm", 0);
    assert!(printed.contains("Nothing has been changed: events-1 is a voter and is in sync."), "{printed}");
    assert!(replace(&proxied, "events-1 --confirm --disk 0badc0de", 0).contains("events-1 has no disk 0badc0de"));
    assert!(replace(&proxied, "events-1 --confirm --disk data-events-1", 64).contains("expected 8 hexadecimal digits"));
    assert!(replace(&proxied, "events-7 --confirm", 64).contains("events-7 is not a node of cluster events"));
    proxied.objects.edit("/apis/apps/v1/namespaces/prod/statefulsets/events", |set| set["spec"]["replicas"] = json!(1));
    assert!(replace(&proxied, "events-1 --confirm --disk 3f2a91c2", 2).contains("no new pod would start"));
    assert_eq!(*proxied.deletions.lock().unwrap(), []);
}
