//! `stop`, `start`, `enlarge` and `remove`, and `status` and `doctor` without pods, with a fake API server.

use std::thread;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::local_cluster::{LocalCluster, text};
use crate::support::plugin::{
    CONFIG_MAP, PODS, PROXY_SCRIPT, SETTINGS, STATEFUL_SET, cluster, run_plugin, set_agent_status, snapshot_of,
};
use crate::support::printed_commands::{kubectl_calls, printed};
use crate::support::wait::wait_for;

const CLAIMS: &str = "/api/v1/namespaces/prod/persistentvolumeclaims";
const SECRETS: &str = "/api/v1/namespaces/prod/secrets";
const CAS: &str = "/api/v1/namespaces/kraftlet-ca/secrets";
const STATE: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-state";
const TRUST: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-trust";

fn stateful_set(name: &str, size: &str) -> Value {
    let pod = json!({"annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"}});
    let claim = json!({"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": size}}}});
    json!({
        "metadata": {
            "name": name, "namespace": "prod", "uid": "x", "generation": 4, "annotations": {"team": "a"},
            "labels": {"app": "events"}, "managedFields": [{"manager": "helm", "operation": "Apply"}],
        },
        "spec": {"replicas": 2, "template": {"metadata": pod}, "volumeClaimTemplates": [claim]},
    })
}

fn put(proxied: &FakeCluster, collection: &str, name: &str, labels: &Value) {
    let metadata = json!({"name": name, "namespace": collection.split('/').nth(4), "labels": labels});
    proxied.objects.put(&format!("{collection}/{name}"), json!({"metadata": metadata}));
}

fn names(proxied: &FakeCluster, collection: &str) -> Vec<Value> {
    proxied.objects.objects_below(collection).iter().map(|object| object["metadata"]["name"].clone()).collect()
}

fn set_claim_status(proxied: &FakeCluster, status: &Value) {
    for name in ["data-events-0", "data-events-1"] {
        proxied.objects.edit(&format!("{CLAIMS}/{name}"), |claim| claim["status"] = status.clone());
    }
}

/// Two running pods with disks of 10Gi.
fn installed() -> FakeCluster {
    let proxied = cluster();
    proxied.objects.put(STATEFUL_SET, stateful_set("events", "10Gi"));
    proxied.objects.edit(CONFIG_MAP, |settings| settings["metadata"]["name"] = json!("events"));
    for name in ["data-events-0", "data-events-1"] {
        put(&proxied, CLAIMS, name, &json!({"app": "events", "pool": "events"}));
    }
    set_claim_status(&proxied, &json!({"capacity": {"storage": "10Gi"}}));
    proxied
}

#[track_caller]
fn check(proxied: &FakeCluster, line: &str, want_code: i32, want: &str) {
    let (code, printed, failed) = run_plugin(proxied, PROXY_SCRIPT, line);
    let output = printed + &failed;
    assert!(code == want_code && output.contains(want), "{line}: exit code {code}: {output}");
}

#[test]
fn stopped_cluster_differs_from_one_that_lacks_its_pods() {
    let proxied = installed();
    proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["replicas"] = json!(5));
    check(&proxied, "stop events", 0, "kubectl kraftlet stop events --namespace prod --confirm");
    assert_eq!(names(&proxied, PODS).len(), 2);
    for _ in 0..2 {
        check(&proxied, "stop events --confirm", 0, "Cluster events is stopped");
    }
    check(&proxied, "status", 0, "is stopped; to start it, run `kubectl kraftlet start events --namespace prod`");
    check(&proxied, "status -o json", 0, r#""stopped": true"#);
    check(&proxied, "status -A", 0, "events   stopped");
    check(&proxied, "doctor", 0, "ClusterStopped");
    check(&proxied, "restart", 64, "ClusterStopped");

    check(&proxied, "start events --timeout 1s", 1, "0 of 5 are ready");
    let event = json!({"reason": "FailedCreate", "message": "minimum cpu usage is 50m"});
    proxied.objects.put("/api/v1/namespaces/prod/events/one", event);
    check(&proxied, "status", 1, "StatefulSet events has 0 pods, expected 5");
    check(&proxied, "status -A", 1, "PodsMissing");
    check(&proxied, "doctor", 1, "minimum cpu usage is 50m");
}

#[test]
fn pods_that_could_not_start_without_the_mark_are_not_stopped() {
    let proxied = installed();
    proxied.objects.edit(CONFIG_MAP, |map| {
        map["data"]["cluster.yaml"] = json!(SETTINGS.replace("formed: true", "formed: false"));
    });
    // The webhook would restore the mark before it admits the next pod.
    check(&proxied, "restart --dry-run", 0, "");
    proxied.objects.edit(STATEFUL_SET, |set| {
        set["spec"]["template"]["metadata"]["annotations"]["kraftlet.dev/injected"] = json!(env!("CARGO_PKG_VERSION"));
    });
    for line in ["stop events --confirm", "restart"] {
        check(&proxied, line, 2, "[ClusterNotMarkedFormed]");
    }
    check(&proxied, "doctor", 0, "ClusterNotMarkedFormed");
    assert_eq!(names(&proxied, PODS).len(), 2);

    let record =
        json!({"formatVersion": 1, "clusterId": "Xk3vXo2uTwq9ZQbn0eM1Jw", "formed": true, "initialControllers": {}});
    proxied.objects.put(STATE, json!({"metadata": {}, "data": {"events.identity.json": record.to_string()}}));
    check(&proxied, "stop events", 0, "Nothing has been changed");
    let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
    assert!(printed.contains("checks of events-0") && !printed.contains("ClusterNotMarkedFormed"), "{printed}");

    // The way out for a pod that `init` has refused.
    proxied.objects.remove(STATE);
    let after_reboot = json!({
        "phase": "Running",
        "initContainerStatuses": [{"name": "kraftlet-init", "state": {"terminated": {"exitCode": 2}}}],
        "containerStatuses": [{"name": "kafka", "state": {"terminated": {"exitCode": 255}}}],
    });
    for status in [json!({"phase": "Pending"}), after_reboot] {
        proxied.objects.edit(&format!("{PODS}/events-0"), |pod| pod["status"] = status.clone());
        check(&proxied, "stop events", 0, "Nothing has been changed");
    }
    check(&proxied, "stop events --confirm", 0, "Cluster events is stopped");
}

/// The arguments of the plugin in a printed command.
fn plugin_line(message: &str, part: &str) -> String {
    kubectl_calls(printed(message, part))[0][1..].join(" ").replace(" -n prod", "")
}

/// A node of the same cluster on this machine.
fn local_node() -> LocalCluster {
    let node = LocalCluster::new(&[]);
    node.edit("name: demo", "name: events");
    node.edit("statefulSet: demo", "statefulSet: events");
    node
}

const IN_POD: &[(&str, &str)] = &[("POD_NAME", "events-0"), ("POD_NAMESPACE", "prod")];

fn fail_init(proxied: &FakeCluster, pod: &str, output: &std::process::Output) {
    let ended = json!({"terminated": {"exitCode": output.status.code(), "message": text(&output.stderr)}});
    let status = json!({"phase": "Pending", "initContainerStatuses": [{"name": "kraftlet-init", "state": ended}]});
    proxied.objects.edit(&format!("{PODS}/{pod}"), |pod| pod["status"] = status);
    proxied.objects.put_text(
        &format!("{PODS}/{pod}/log?container=kraftlet-init&previous=false&tailLines=200"),
        &text(&output.stdout),
    );
}

#[test]
fn printed_stop_and_start_are_taken_without_the_mark() {
    let node = local_node();
    node.init(IN_POD);
    std::fs::write(node.path("pods/events-0/data/__cluster_metadata-0/00000000000000000000.log"), "records").unwrap();
    let refusal = node.init(IN_POD);
    let proxied = installed();
    proxied.objects.edit(CONFIG_MAP, |map| {
        map["data"]["cluster.yaml"] = json!(SETTINGS.replace("formed: true", "formed: false"));
    });
    fail_init(&proxied, "events-0", &refusal);

    let message = text(&refusal.stderr);
    check(&proxied, &plugin_line(&message, "kraftlet stop"), 0, "Cluster events is stopped");
    // No controller creates pods here.
    check(&proxied, &(plugin_line(&message, "kraftlet start") + " --timeout 1s"), 1, "0 of 2 are ready");
    assert_eq!(proxied.objects.get(STATEFUL_SET).unwrap()["spec"]["replicas"], 2);
}

#[test]
fn doctor_begins_with_the_empty_disks() {
    let node = local_node();
    node.edit("formed: false", "formed: true");
    let refusal = node.init(IN_POD);
    let proxied = installed();
    let record =
        json!({"formatVersion": 1, "clusterId": "Xk3vXo2uTwq9ZQbn0eM1Jw", "formed": true, "initialControllers": {}});
    proxied.objects.put(STATE, json!({"metadata": {}, "data": {"events.identity.json": record.to_string()}}));

    fail_init(&proxied, "events-0", &refusal);
    assert!(!run_plugin(&proxied, PROXY_SCRIPT, "doctor").1.contains("all disks are empty"));
    fail_init(&proxied, "events-1", &refusal);
    let (_, report, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
    assert!(report.lines().take(3).any(|line| line.contains("all disks are empty")), "{report}");

    for path in [STATEFUL_SET, CONFIG_MAP, &format!("{PODS}/events-0"), &format!("{PODS}/events-1")] {
        proxied.objects.remove(path);
    }
    let report = Vec::from_iter(report.split_whitespace()).join(" ");
    check(&proxied, &plugin_line(&report, "kraftlet remove"), 0, "");
    assert!(!json!(proxied.objects.get(STATE)).to_string().contains("identity"));
}

#[test]
fn doctor_does_not_call_a_new_cluster_restored() {
    let proxied = installed();
    let data = json!({kraftlet::kubernetes::restored_at_key("events"): jiff::Timestamp::now().to_string()});
    proxied.objects.put(TRUST, json!({"metadata": {}, "data": data}));
    for (age_hours, want) in [(0, false), (1, true)] {
        let mut snapshot = snapshot_of(&proxied, "events-0");
        snapshot.formatted_as_new_at = Some(SystemTime::now() - Duration::from_hours(age_hours));
        set_agent_status(&proxied, &snapshot);
        let (_, report, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
        assert_eq!(report.contains("was restored"), want, "{report}");
    }
}

#[test]
fn doctor_reports_a_generated_id_that_the_webhook_has_not_marked() {
    const ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";
    let proxied = installed();
    proxied.objects.edit(CONFIG_MAP, |map| {
        let lines = SETTINGS.lines().filter(|line| !line.starts_with("formed:") && !line.starts_with("clusterId:"));
        map["data"]["cluster.yaml"] = json!(Vec::from_iter(lines).join("\n"));
    });
    for formed in [false, true] {
        let record = json!({"formatVersion": 1, "clusterId": ID, "formed": formed, "initialControllers": {}});
        proxied.objects.put(STATE, json!({"metadata": {}, "data": {"events.identity.json": record.to_string()}}));
        let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
        assert!(printed.contains("checks of events-0"), "{printed}");
        assert_eq!(printed.contains("ClusterNotMarkedFormed"), !formed, "{printed}");
        assert!(!printed.contains("formed: true"), "{printed}");
    }
}

#[test]
fn stop_that_would_delete_disks_changes_nothing() {
    let proxied = installed();
    let set_policy = |policy: Value| {
        proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["persistentVolumeClaimRetentionPolicy"] = policy);
    };

    set_policy(json!({"whenScaled": "Delete"}));
    let before = proxied.objects.get(STATEFUL_SET);
    for line in ["stop events", "stop events --confirm"] {
        check(&proxied, line, 2, "`kubectl patch statefulset events --namespace prod -p '");
    }
    assert_eq!(proxied.objects.get(STATEFUL_SET), before);
    assert_eq!(names(&proxied, PODS).len(), 2);

    set_policy(json!({"whenScaled": "Retain", "whenDeleted": "Delete"}));
    check(&proxied, "stop events --confirm", 0, "Cluster events is stopped");
}

#[test]
fn stop_warns_of_a_tool_that_would_undo_it() {
    for (place, key, want) in [
        ("annotations", "argocd.argoproj.io/tracking-id", "warning: StatefulSet events is managed by Argo CD"),
        ("labels", "helm.toolkit.fluxcd.io/name", "warning: StatefulSet events is managed by Flux"),
    ] {
        let proxied = installed();
        proxied.objects.edit(STATEFUL_SET, |set| set["metadata"][place][key] = json!("events"));
        check(&proxied, "stop events", 0, want);
        check(&proxied, "stop events --confirm", 0, want);
    }
}

#[test]
fn stop_fails_when_the_replicas_are_back() {
    let proxied = installed();
    // This pod does not end, so the command still waits when the replicas return.
    let pod = format!("{PODS}/events-0");
    proxied.objects.edit(&pod, |pod| pod["metadata"]["deletionTimestamp"] = json!("2026-11-23T18:08:54Z"));

    thread::scope(|scope| {
        scope.spawn(|| check(&proxied, "stop events --confirm --timeout 1m", 2, "events has 2 replicas again"));
        wait_for("the stop", || (names(&proxied, PODS).len() == 1).then_some(()));
        proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["replicas"] = json!(2));
    });
}

#[test]
fn warning_of_the_api_server_is_printed() {
    let proxied = installed();
    proxied.objects.edit(STATEFUL_SET, |set| set["metadata"]["annotations"]["warning"] = json!(r#"no "backup""#));
    check(&proxied, "stop events --confirm", 0, r#"warning: no "backup""#);
}

#[test]
fn start_leaves_a_stop_of_the_chart_to_its_value() {
    let proxied = installed();
    check(&proxied, "stop events --confirm", 0, "");
    proxied.objects.edit(CONFIG_MAP, |map| map["metadata"]["annotations"]["kraftlet.dev/stopped"] = json!("true"));

    check(&proxied, "start events --timeout 1s", 2, "set stopped to false");
    assert_eq!(proxied.objects.get(STATEFUL_SET).unwrap()["spec"]["replicas"], 0);
}

#[test]
fn start_skips_the_empty_stateful_set_of_a_removed_pool() {
    let proxied = installed();
    let mut removed = stateful_set("events-old", "10Gi");
    removed["spec"]["replicas"] = json!(0);
    proxied.objects.put(&format!("{STATEFUL_SET}-old"), removed);

    check(&proxied, "stop events --confirm", 0, "");
    check(&proxied, "start events --timeout 1s", 1, "0 of 2 are ready");
}

#[test]
fn only_a_failed_probe_is_a_stuck_loop() {
    let proxied = installed();
    let is_reported = [503, 429].map(|status| {
        proxied.agents.lock().unwrap().get_mut("events-0").unwrap().insert("/livez", (status, json!("failed")));
        run_plugin(&proxied, PROXY_SCRIPT, "doctor").1.contains("LoopStuck")
    });
    assert_eq!(is_reported, [true, false]);
}

#[test]
fn doctor_lists_an_override_and_a_claim_that_did_not_grow() {
    let proxied = installed();
    let are_listed = || {
        let printed = run_plugin(&proxied, PROXY_SCRIPT, "doctor").1;
        ["kraftlet.dev/accept-`", "the PVC requests 20Gi, but has only 10Gi"].map(|text| printed.contains(text))
    };
    assert_eq!(are_listed(), [false, false]);

    proxied
        .objects
        .edit(STATEFUL_SET, |set| set["metadata"]["annotations"]["kraftlet.dev/accept"] = json!("NodeNotDrained"));
    proxied.objects.edit(&format!("{CLAIMS}/data-events-1"), |claim| {
        claim["spec"]["resources"]["requests"]["storage"] = json!("20Gi")
    });
    assert_eq!(are_listed(), [true, true]);
}

#[test]
fn one_stopped_pool_is_a_fault() {
    let proxied = installed();
    let mut pool = stateful_set("events-broker", "10Gi");
    pool["metadata"]["uid"] = json!("y");
    pool["metadata"]["annotations"]["kraftlet.dev/stopped-replicas"] = json!("2");
    pool["spec"]["replicas"] = json!(0);
    proxied.objects.put(&format!("{STATEFUL_SET}-broker"), pool);
    check(&proxied, "status", 1, "StatefulSet events-broker is stopped, but its cluster is not");
}

#[test]
fn enlarge_reports_only_the_sizes_that_claims_have() {
    let proxied = installed();
    let line = "enlarge events --size 20Gi --timeout 1s";
    check(&proxied, line, 1, "PVC data-events-0 has 10Gi, and its driver has not expanded the volume yet");
    let pending = json!({"capacity": {"storage": "10Gi"}, "conditions": [{"type": "FileSystemResizePending"}]});
    set_claim_status(&proxied, &pending);
    check(&proxied, line, 1, "`kubectl kraftlet restart --namespace prod --cluster events events-0`");
    check(&proxied, "stop events --confirm", 0, "");
    check(&proxied, line, 0, "has 10Gi; its file system grows when events-1 starts");
    set_claim_status(&proxied, &json!({"capacity": {"storage": "20Gi"}}));
    check(&proxied, line, 0, "PVC data-events-1 has 20Gi");
    let mut deletions = proxied.deletions.lock().unwrap().clone();
    deletions.retain(|(path, _)| path == STATEFUL_SET);
    assert_eq!(Vec::from_iter(deletions.iter().map(|(_, options)| &options["propagationPolicy"])), ["Orphan"]);
}

/// The status of a claim of 10Gi, as the external-resizer writes it.
fn resizing(stage: &str, size: &str, conditions: &[&str]) -> Value {
    let conditions = conditions.iter().map(|kind| json!({"type": kind, "message": format!("the text of {kind}")}));
    json!({
        "capacity": {"storage": "10Gi"}, "conditions": Vec::from_iter(conditions),
        "allocatedResources": {"storage": size}, "allocatedResourceStatuses": {"storage": stage},
    })
}

#[test]
fn enlarge_ignores_an_error_that_is_over() {
    let proxied = installed();
    check(&proxied, "stop events --confirm", 0, "");
    let line = "enlarge events --size 20Gi --timeout 1s";
    let grown = ["Resizing", "ControllerResizeError", "FileSystemResizePending"];

    set_claim_status(&proxied, &resizing("ControllerResizeInProgress", "20Gi", &grown));
    check(&proxied, line, 1, "has 10Gi: the text of ControllerResizeError");
    set_claim_status(&proxied, &resizing("NodeResizePending", "20Gi", &grown));
    check(&proxied, line, 0, "its file system grows when events-1 starts");
    set_claim_status(&proxied, &resizing("NodeResizePending", "20Gi", &[&grown[..], &["NodeResizeError"]].concat()));
    check(&proxied, line, 1, "has 10Gi: the text of NodeResizeError");
}

#[test]
fn smaller_size_is_not_advised_once_the_volume_has_grown() {
    let proxied = installed();
    set_claim_status(&proxied, &resizing("NodeResizeInfeasible", "200Gi", &["NodeResizeError"]));
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "enlarge events --size 200Gi");
    assert!(code == 2 && failed.contains("the volume has grown") && !failed.contains("smaller size"), "{failed}");
}

#[test]
fn enlarge_stops_at_an_infeasible_size() {
    let proxied = installed();
    set_claim_status(&proxied, &resizing("ControllerResizeInfeasible", "200Gi", &["ControllerResizeError"]));
    // The first run learns it while it waits, and the second one at its beginning.
    for _ in 0..2 {
        let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "enlarge events --size 200Gi");
        assert!(
            code == 2 && failed.contains("cannot be expanded to 200Gi: the text of ControllerResizeError"),
            "{failed}"
        );
        assert!(failed.contains("with a smaller size") && !failed.contains("Set the size"), "{failed}");
        assert!(failed.contains("or with the previous size"), "{failed}");
    }

    // The fake API server gives a new object no generation.
    let set_generation = || proxied.objects.edit(STATEFUL_SET, |set| set["metadata"]["generation"] = json!(1));
    set_generation();
    check(&proxied, "enlarge events --size 10Gi", 0, "StatefulSet events requests 10Gi for new pods");
    set_generation();
    // The resizer has not noticed the smaller size yet.
    check(&proxied, "enlarge events --size 20Gi --timeout 1s", 1, "StatefulSet events requests 20Gi for new pods");
    set_claim_status(&proxied, &json!({"capacity": {"storage": "20Gi"}}));
    check(&proxied, "enlarge events --size 20Gi", 0, "PVC data-events-1 has 20Gi");
}

#[test]
fn enlarge_warns_a_script_about_the_controllers() {
    let proxied = installed();
    let settings = json!({
        "apiVersion": "kraftlet.dev/v1", "kind": "KafkaCluster", "name": "events", "kafkaVersion": "4.4.0",
        "quorum": {"type": "dynamic"}, "certificates": {"node": {"source": {"signer": {}}}},
        "pools": [
            {"statefulSet": "events", "roles": ["controller"], "replicas": 2, "nodeIds": {"first": 0}},
            {"statefulSet": "brokers", "roles": ["broker"], "replicas": 1, "nodeIds": {"first": 1000}},
        ],
    });
    proxied.objects.edit(CONFIG_MAP, |stored| stored["data"]["cluster.yaml"] = json!(settings.to_string()));
    set_claim_status(&proxied, &json!({"capacity": {"storage": "20Gi"}}));

    check(&proxied, "enlarge events --size 20Gi", 0, "the controllers of events get 20Gi too");
}

#[test]
fn enlarge_reads_a_size_in_thousandths() {
    let proxied = installed();
    proxied.objects.put(STATEFUL_SET, stateful_set("events", "1319413953331200m"));
    set_claim_status(&proxied, &json!({"capacity": {"storage": "1229Gi"}}));

    check(&proxied, "enlarge events --size 200Gi", 64, "cannot shrink to 200Gi");
    check(&proxied, "enlarge events --size 1.2Ti", 0, "requests 1.2Ti for new pods");
    assert!(proxied.deletions.lock().unwrap().is_empty());
}

#[test]
fn interrupted_enlargement_brings_the_stateful_set_back() {
    for was_deleted in [false, true] {
        let proxied = installed();
        set_claim_status(&proxied, &json!({"capacity": {"storage": "20Gi"}}));
        proxied.objects.set_writes_until_outage(Some(1));
        check(&proxied, "enlarge events --size 20Gi", 1, "run the same command again");
        proxied.objects.set_writes_until_outage(None);
        if was_deleted {
            proxied.objects.remove(STATEFUL_SET);
        }
        check(&proxied, "enlarge events --size 20Gi", 0, "StatefulSet events requests 20Gi for new pods");
        let found = proxied.objects.get(STATEFUL_SET).unwrap();
        for part in ["/spec", "/metadata/labels", "/metadata/annotations", "/metadata/managedFields"] {
            assert_eq!(found.pointer(part), stateful_set("events", "20Gi").pointer(part));
        }
        assert!(names(&proxied, SECRETS).is_empty());
    }
}

#[test]
fn refused_enlargement_keeps_the_stateful_sets() {
    let proxied = installed();
    proxied.objects.put(&format!("{STATEFUL_SET}-controller"), stateful_set("events-controller", "1Gi"));
    proxied.objects.set_refusal(&format!("{CLAIMS}/data-events-0"), 403, "the class does not support resize");
    check(&proxied, "enlarge events --size 20", 64, "expected a size such as 200Gi");
    check(&proxied, "enlarge events --size 5Gi", 64, "cannot shrink to 5Gi");
    check(
        &proxied,
        "enlarge events --size 20Gi",
        64,
        "(events 10Gi, events-controller 1Gi): select each pool to expand with --pool",
    );
    check(&proxied, "enlarge events --size 20Gi --pool broker", 64, "expected one of events, events-controller");
    check(&proxied, "enlarge events --size 20Gi --claim logs", 64, "has the volumeClaimTemplates data");
    check(&proxied, "enlarge events --size 20Gi --pool events", 2, "the class does not support resize");
    check(&proxied, "enlarge orders --size 20Gi", 64, "ClusterNotFound");
    assert!(proxied.deletions.lock().unwrap().is_empty());
    check(&proxied, "enlarge events --size 2Gi --pool controller", 0, "StatefulSet events-controller requests 2Gi");
}

#[test]
fn remove_refuses_until_nothing_uses_the_disks() {
    let proxied = installed();
    let line = "remove events --confirm";
    check(&proxied, line, 2, "`kubectl delete statefulset/events configmap/events --namespace prod`");
    check(&proxied, "stop events --confirm", 0, "");
    check(&proxied, line, 2, "cluster events is only stopped");
    proxied.objects.remove(STATEFUL_SET);
    proxied
        .objects
        .edit(CONFIG_MAP, |map| map["metadata"]["annotations"] = json!({"meta.helm.sh/release-name": "shop"}));
    check(&proxied, line, 2, "`helm uninstall shop --namespace prod`");
    proxied.objects.remove(CONFIG_MAP);
    let pod = format!("{PODS}/copy");
    let volumes = json!([{"persistentVolumeClaim": {"claimName": "data-events-1"}}]);
    proxied.objects.put(&pod, json!({"metadata": {"name": "copy"}, "spec": {"volumes": volumes}}));
    check(&proxied, line, 2, "pod copy uses the PVC data-events-1");
    proxied.objects.remove(&pod);
    proxied.objects.set_refusal(CAS, 403, "no permission");
    check(&proxied, "remove events --ca-namespace kraftlet-ca --confirm", 2, "no permission");
    assert_eq!(names(&proxied, CLAIMS).len(), 2);
    check(&proxied, line, 0, "Not checked, for lack of permission: Secrets in kraftlet-ca");
    assert!(names(&proxied, CLAIMS).is_empty());
}

#[test]
fn remove_takes_the_guard_off_with_the_last_cluster() {
    let (path, label) = ("/api/v1/namespaces/prod", "kraftlet.dev/guard-evictions");
    let proxied = installed();
    let remove = |value: &str, line: &str, want: &str| {
        proxied.objects.put(path, json!({"metadata": {"labels": {label: value}}}));
        check(&proxied, line, 0, want);
        proxied.objects.get(path).unwrap()["metadata"]["labels"][label].take()
    };

    // The other cluster has only pods, as with an operator, and then it is stopped.
    proxied.objects.remove(STATEFUL_SET);
    assert_eq!(remove("true", "remove orders --confirm", ""), "true");
    proxied.objects.put(STATEFUL_SET, stateful_set("events", "10Gi"));
    check(&proxied, "stop events --confirm", 0, "");
    assert_eq!(remove("true", "remove orders --confirm", ""), "true");

    proxied.objects.remove(STATEFUL_SET);
    proxied.objects.remove(CONFIG_MAP);
    assert_eq!(remove("true", "remove events", "Nothing has been changed"), "true");
    assert_eq!(remove("true", "remove events --confirm", "guard-evictions is removed"), Value::Null);
    assert_eq!(remove("false", "remove events --confirm", ""), "false");
    proxied.objects.set_refusal(path, 403, "no permission");
    assert_eq!(remove("true", "remove events --confirm", &format!("kubectl label namespace prod {label}-")), "true");
}

#[test]
fn remove_deletes_nothing_of_another_cluster() {
    let proxied = FakeCluster::default();
    for (name, labels) in [
        ("data-events-7", json!({"app": "events"})),
        ("data-events-broker-0", json!({"app": "events", "role": "broker"})),
        ("more-events-big-0", json!({"app": "events", "pool": "events-big"})),
        ("disk-kafka-0", json!({"kraftlet.dev/cluster": "events"})),
        ("data-events-db-0", json!({"app": "events"})),
        ("data-events-eu-0", json!({"app": "events-eu", "pool": "events-eu"})),
    ] {
        put(&proxied, CLAIMS, name, &labels);
    }
    for name in ["events-client-shop", "events-node-tls"] {
        put(&proxied, SECRETS, name, &json!({"kraftlet.dev/cluster": "events"}));
    }
    for (index, (namespace, name)) in [("prod", "events"), ("prod", "events.eu"), ("test", "events")].iter().enumerate()
    {
        put(&proxied, CAS, &format!("{namespace}.{name}"), &json!({}));
        let labels = json!({"kraftlet.dev/former-namespace": namespace, "kraftlet.dev/former-cluster": name});
        put(&proxied, CAS, &format!("former-ca-{index}"), &labels);
    }
    proxied.objects.put(STATE, json!({"data": {"events.identity.json": "", "events.eu.identity.json": ""}}));
    proxied.objects.put(TRUST, json!({"data": {"events.crt": "", "events.roots.pem": "", "events.eu.crt": ""}}));
    let before = proxied.objects.objects_below("/api");
    check(&proxied, "remove events", 0, "do not match cluster events: data-events-db-0, data-events-eu-0");
    check(&proxied, "remove events.identity --confirm", 0, "Found nothing");
    assert_eq!(proxied.objects.objects_below("/api"), before);

    check(&proxied, "remove events --confirm", 0, "Cluster events is removed, except for the PVCs that are kept");
    assert_eq!(names(&proxied, CLAIMS), ["data-events-db-0", "data-events-eu-0"]);
    assert_eq!(names(&proxied, SECRETS), ["events-node-tls"]);
    assert_eq!(names(&proxied, CAS), ["former-ca-1", "former-ca-2", "prod.events.eu", "test.events"]);
    assert_eq!(proxied.objects.get(STATE).unwrap()["data"], json!({"events.eu.identity.json": ""}));
    assert_eq!(proxied.objects.get(TRUST).unwrap()["data"], json!({"events.eu.crt": ""}));
    check(&proxied, "remove events --confirm", 0, "Found nothing");
}
