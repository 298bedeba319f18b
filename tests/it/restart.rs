//! `kubectl kraftlet restart` and pods that could not be created again, with a fake API server and fake agents.

use serde_json::json;

use crate::support::disruption_reviews::example;
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::plugin;
use crate::support::plugin::{PROXY_SCRIPT, run_plugin};

const POD: &str = "/api/v1/namespaces/prod/pods/events-1";
const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/prod/statefulsets/events";
const SETTINGS: &str = "/api/v1/namespaces/prod/configmaps/events";
const SECRET: &str = "/api/v1/namespaces/prod/secrets/events-tls";

/// The fake API server injects nothing, so the template has the agent already.
fn cluster() -> FakeCluster {
    let proxied = plugin::cluster();
    let mut set = example("StatefulSet");
    set["spec"]["replicas"] = json!(2);
    let pod = &mut set["spec"]["template"]["spec"];
    pod["initContainers"] = json!([{"name": "kraftlet"}]);
    pod["volumes"] = json!([
        {"name": "certificate", "secret": {"secretName": "events-tls"}},
        {"name": "login", "secret": {"secretName": "missing", "optional": true}},
    ]);
    proxied.objects.put(STATEFUL_SET, set);
    let settings = example("ConfigMap").to_string().replace("formed: false", "formed: true");
    proxied.objects.put(SETTINGS, serde_json::from_str(&settings).unwrap());
    proxied.objects.put(SECRET, json!({}));
    proxied
}

fn is_evicted(proxied: &FakeCluster) -> bool {
    proxied.objects.get(POD).unwrap()["metadata"]["uid"] != "uid-1"
}

fn dry_run(proxied: &FakeCluster) -> String {
    let (code, printed, failed) = run_plugin(proxied, PROXY_SCRIPT, "restart events-1 --dry-run");
    assert_eq!(code, 0, "{failed}");
    assert!(!is_evicted(proxied));
    printed
}

#[test]
fn pod_that_cannot_be_created_again_is_not_restarted() {
    type Fault = fn(&FakeApiObjects);
    let faults: [(Fault, &str); 5] = [
        (|objects| objects.remove(SETTINGS), "ConfigMap events does not exist"),
        (|objects| objects.remove(SECRET), "Secret events-tls does not exist"),
        (|objects| objects.set_creation_refusal(403, "violates PodSecurity"), "violates PodSecurity"),
        (|objects| objects.edit(POD, |pod| pod["metadata"]["ownerReferences"] = json!([])), "it has no owner"),
        (
            |objects| objects.edit(STATEFUL_SET, |set| set["spec"]["template"]["spec"]["initContainers"] = json!([])),
            "kraftlet would not be added",
        ),
    ];
    for (fault, want) in faults {
        let proxied = cluster();
        // Otherwise the pod without an owner counts as missing.
        proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["replicas"] = json!(1));
        fault(&proxied.objects);
        let printed = dry_run(&proxied);
        assert!(printed.starts_with("events-1: must not stop: ") && printed.contains(want), "{want}: {printed}");
        let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart events-1");
        assert!(code == 2 && failed.contains(want) && !is_evicted(&proxied), "{failed}");

        proxied
            .objects
            .edit(POD, |pod| pod["metadata"]["annotations"]["kraftlet.dev/accept"] = json!("DisruptionUnsafe"));
        assert_eq!(dry_run(&proxied), "events-1: can stop now\n");
    }
}

#[test]
fn restart_waits_for_a_webhook_that_is_down() {
    const FAILED_CALL: &str = "failed calling webhook";
    let faults: [fn(&FakeApiObjects); 2] = [
        |objects| objects.set_creation_refusal(500, FAILED_CALL),
        |objects| objects.set_refusal(&format!("{POD}/eviction"), 500, FAILED_CALL),
    ];
    for fault in faults {
        let proxied = cluster();
        fault(&proxied.objects);
        let printed = dry_run(&proxied);
        assert!(printed.starts_with("events-1: cannot stop now: ") && printed.contains(FAILED_CALL), "{printed}");
        let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart events-1 --timeout 1s");
        assert!(code == 1 && failed.contains(FAILED_CALL) && !is_evicted(&proxied), "{failed}");
    }
}

#[test]
fn missing_permissions_and_a_full_quota_block_nothing() {
    for message in [r#"User "on-call" cannot create resource "pods" in API group"#, "exceeded quota: pods"] {
        let proxied = cluster();
        proxied.objects.set_creation_refusal(403, message);
        proxied.objects.set_refusal(SECRET, 403, "secrets is forbidden");
        proxied.objects.set_refusal(&format!("{POD}/eviction"), 403, "pods/eviction is forbidden");
        assert_eq!(dry_run(&proxied), "events-1: can stop now\n");
    }
}

#[test]
fn restart_warns_of_partitions_with_too_few_replicas() {
    let proxied = cluster();
    let notes = json!([{"reason": "PartitionsNotReplicated", "message": "logs-0"}]);
    let report = json!({"safe": true, "message": "", "stop": {"blockers": [], "notes": notes}});
    proxied.agents.lock().unwrap().get_mut("events-1").unwrap().insert("/v1/safe-to-stop", (200, report));
    let warning = "events-1: warning: PartitionsNotReplicated: logs-0\n";
    assert_eq!(dry_run(&proxied), format!("events-1: can stop now\n{warning}"));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart events-1");
    assert!(code == 0 && printed.starts_with(&format!("events-1: evicted\n{warning}")), "{printed}{failed}");
}

#[test]
fn pod_whose_kafka_does_not_run_may_stop() {
    let refusal = (503, json!({"safe": false, "message": "QuorumUnknown"}));
    for (does_kafka_run, does_agent_run) in [(true, true), (false, true), (false, false)] {
        let proxied = cluster();
        proxied.agents.lock().unwrap().get_mut("events-1").unwrap().insert("/v1/safe-to-stop", refusal.clone());
        proxied.objects.edit(POD, |pod| {
            let state = |is_running| if is_running { json!({"running": {}}) } else { json!({"waiting": {}}) };
            pod["status"]["containerStatuses"][0]["state"] = state(does_kafka_run);
            pod["status"]["initContainerStatuses"][0]["state"] = state(does_agent_run);
        });
        // Another pod that is not ready does not keep it either.
        let other = POD.replace("events-1", "events-0");
        proxied.objects.edit(&other, |pod| pod["status"]["conditions"][0]["status"] = json!("False"));

        let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart events-1 --timeout 1s");
        assert_eq!(is_evicted(&proxied), !does_kafka_run, "{printed}{failed}");
    }
}

fn stop_kafka(proxied: &FakeCluster, init: &serde_json::Value) {
    proxied.objects.edit(POD, |pod| pod["status"] = json!({"phase": "Pending", "initContainerStatuses": [init]}));
}

#[test]
fn pod_that_init_holds_keeps_its_notes() {
    let refused = json!({"terminated": {"exitCode": 2, "message": "want all pods stopped [ClusterNotMarkedFormed]"}});
    for (state, last_state, want) in [
        (json!({"waiting": {"reason": "CrashLoopBackOff"}}), refused.clone(), "want all pods stopped"),
        (refused, json!({}), "want all pods stopped"),
        (json!({"running": {}}), json!({}), "kraftlet-init for the next step"),
    ] {
        let proxied = cluster();
        stop_kafka(&proxied, &json!({"name": "kraftlet-init", "state": state, "lastState": last_state}));
        for line in ["restart --timeout 1s", "restart events-1 --timeout 1s"] {
            let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, line);
            assert!(
                code == 1 && failed.contains("init is blocking the start of events-1") && failed.contains(want),
                "{failed}"
            );
            assert!(!is_evicted(&proxied));
        }
    }
}

#[test]
fn budget_that_protects_a_pod_without_kafka_has_a_way_out() {
    for does_kafka_run in [true, false] {
        let proxied = cluster();
        if !does_kafka_run {
            stop_kafka(&proxied, &json!({}));
        }
        proxied.objects.set_refusal(&format!("{POD}/eviction"), 429, "it would violate the disruption budget");
        let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart events-1 --timeout 1s");
        assert!(code == 1 && failed.contains("disruption budget"), "{failed}");
        assert_eq!(failed.contains("`kubectl delete pod events-1 --namespace prod`"), !does_kafka_run, "{failed}");
    }
}

#[test]
fn outdated_pod_is_pending_without_its_agent() {
    let proxied = cluster();
    stop_kafka(&proxied, &json!({}));
    proxied.objects.edit(POD, |pod| pod["metadata"]["labels"]["controller-revision-hash"] = json!("old"));
    proxied.objects.edit(STATEFUL_SET, |set| {
        set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        set["status"] = json!({"updateRevision": "new", "observedGeneration": 1000});
    });
    let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart events-1 --only-pending --timeout 1s");
    assert!(is_evicted(&proxied), "{printed}{failed}");
}
