//! What Kubernetes does to a pod: its readiness, its run folder, its memory limit, its eviction and its machine.

use std::time::SystemTime;

use kraftlet::base::Reason;
use kraftlet::base::reporting::HealthCondition;
use serde_json::json;

use crate::doctor_pods::{
    POD, STATEFUL_SET, STATUS, change_template, check_first, cluster, cluster_with_ended_kafka, edit_pod, edit_status,
    findings, minutes_ago, set_log, terminated, warnings,
};
use crate::support::replaced_cluster::{CONFIG_MAP, SETTINGS};

const DESCRIBE: &str = "kubectl describe pod events-1 --namespace prod";
const RESTART: &str = "kubectl kraftlet restart --namespace prod --cluster events events-1";

#[test]
fn pod_that_only_kubernetes_holds_as_not_ready_has_a_cure() {
    let rollout = "kubectl rollout restart statefulset events --namespace prod";
    for (strategy, policy, reason, is_kafka_ready, text, next) in [
        ("RollingUpdate", "Parallel", "", true, "Kubernetes still reports the pod as not ready", rollout),
        ("RollingUpdate", "Parallel", "", true, "delete the affected pods one at a time", rollout),
        ("OnDelete", "Parallel", "", true, "delete the affected pods one at a time", STATUS),
        ("RollingUpdate", "OrderedReady", "", true, "delete the affected pods one at a time", STATUS),
        ("RollingUpdate", "Parallel", "ReadinessGatesNotReady", true, "the agent is ready", DESCRIBE),
        ("RollingUpdate", "Parallel", "ContainersNotReady", false, "the agent is ready", DESCRIBE),
    ] {
        let proxied = cluster();
        let spec = json!({
            "replicas": 2, "updateStrategy": {"type": strategy}, "podManagementPolicy": policy,
            "template": {"metadata": {"annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"}}},
        });
        let metadata = json!({"name": "events", "namespace": "prod", "uid": "x"});
        proxied.objects.put(STATEFUL_SET, json!({"metadata": metadata, "spec": spec}));
        proxied.objects.edit(POD, |pod| {
            pod["status"]["conditions"][0] = json!({"type": "Ready", "status": "False", "reason": reason});
            pod["status"]["initContainerStatuses"][0]["ready"] = json!(true);
            pod["status"]["containerStatuses"][0]["ready"] = json!(is_kafka_ready);
        });
        set_log(&proxied, "kafka", false, "");
        check_first(&proxied, 1, "PodNotReady", text, next);
    }
}

#[test]
fn empty_run_folder_is_the_first_finding() {
    let proxied = cluster_with_ended_kafka(&terminated(1, "Error", 2), "Error: no server.properties");
    edit_status(&proxied, "events-1", |snapshot| {
        let now = snapshot.taken_at.min(SystemTime::now());
        snapshot.certificates[0].renewals_by_reason.insert(Reason::DiskFailed.into(), 1);
        snapshot.conditions.push(HealthCondition::new(Reason::DiskFailed, "cannot create directory", now, now));
        snapshot.conditions.push(HealthCondition::without_deadline(Reason::PropertiesMissing, "it is empty", now));
    });
    assert_eq!(check_first(&proxied, 1, "PropertiesMissing", "it is empty", RESTART).len(), 1);
}

#[test]
fn heap_must_fit_the_present_limit() {
    let share = "-XX:MaxRAMPercentage=50";
    // Kafka has started 10 minutes ago, and the template has 1 GiB.
    for (options, limit, resized_minutes_ago, want) in [
        (share, "560Mi", Some(5), Some(("to 512 MiB, but the container's memory limit is 560 MiB", RESTART))),
        (share, "700Mi", Some(5), None),
        (share, "560Mi", Some(15), None),
        (share, "560Mi", None, None),
        ("-Xmx1g -Xmx512m", "560Mi", None, Some(("to 512 MiB", DESCRIBE))),
        ("-Xmx512m", "1Gi", Some(5), None),
    ] {
        let proxied = cluster();
        let kafka = |limit| {
            let env = json!([{"name": "KAFKA_HEAP_OPTS", "value": options}]);
            json!({"name": "kafka", "env": env, "resources": {"limits": {"memory": limit}}})
        };
        let template = json!({"spec": {"containers": [kafka("1Gi")]}});
        proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["template"] = template);
        proxied.objects.edit(POD, |pod| {
            pod["spec"]["containers"][0] = kafka(limit);
            pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] = minutes_ago(10);
            let resize = resized_minutes_ago.map(|ago| json!({"subresource": "resize", "time": minutes_ago(ago)}));
            pod["metadata"]["managedFields"] = json!(Vec::from_iter(resize));
        });
        match want {
            Some((text, next)) => drop(check_first(&proxied, 0, "HeapExceedsLimit", text, next)),
            None => assert_eq!(warnings(&proxied), [""; 0], "{options} {limit}"),
        }

        // A newer template says nothing about the start of this pod.
        if options == share && want.is_some() {
            check_first(&proxied, 0, "HeapExceedsLimit", "if Kafka was started with", RESTART);
            change_template(&proxied, "OnDelete", &[]);
            assert!(findings(&proxied, 0).iter().all(|finding| finding["reason"] != "HeapExceedsLimit"));
        }
    }
}

#[test]
fn eviction_by_the_kubelet_is_quoted() {
    let proxied = cluster();
    let add_event = |pod: &str, kind: &str| {
        let event = json!({
            "involvedObject": {"kind": "Pod", "name": pod, "uid": "former"}, "type": kind, "reason": "Evicted",
            "lastTimestamp": minutes_ago(5), "message": "The node was low on resource: memory",
        });
        proxied.objects.put(&format!("/api/v1/namespaces/prod/events/{pod}"), event);
    };
    add_event("other-0", "Warning");
    add_event("events-0", "Normal");
    assert_eq!(warnings(&proxied), [""; 0]);
    add_event("events-1", "Warning");
    check_first(&proxied, 0, "PodEvicted", "low on resource: memory", "kubectl events --namespace prod");
}

#[test]
fn unscheduled_pods_are_no_reason_for_a_recovery() {
    for (machine, want) in [("", "kubectl describe pod events-"), ("worker-0", "kubectl kraftlet recover-quorum")] {
        let proxied = cluster();
        proxied
            .objects
            .put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS.replace("replicas: 3", "replicas: 2")}}));
        proxied.agents.lock().unwrap().clear();
        for name in ["events-0", "events-1"] {
            edit_pod(&proxied, name, |pod| {
                pod["spec"]["nodeName"] = json!(machine);
                pod["status"] = json!({"phase": "Pending"});
            });
        }
        let all = findings(&proxied, 1);
        let unknown = all.iter().find(|finding| finding["reason"] == "RecoveryCopyUnreadable");
        assert!(unknown.is_some_and(|found| found["next"].as_str().unwrap().starts_with(want)), "{all:#?}");
    }
}
