//! The findings about what a cluster depends on: machines, settings, webhook and signer, and operations in progress.

use std::time::SystemTime;

use serde_json::{Value as Json, json};

use kraftlet::base::Reason;
use kraftlet::base::reporting::{BoundedText, HealthCondition};
use kraftlet::health::AnchorSnapshot;
use kraftlet::pki::Fingerprint;

use crate::doctor_pods::{
    POD, STATEFUL_SET, STATUS, check_first, cluster, cluster_with_unready_pod, edit_pod, edit_status, findings,
    minutes_ago, warnings,
};
use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::installation::{CONFIG_MAPS, LEASE, MUTATING, SIGNER, WEBHOOK, install};
use crate::support::plugin::{PROXY_SCRIPT, run_plugin};

const MACHINE: &str = "/api/v1/nodes/worker-1";
const SETTINGS: &str = "/api/v1/namespaces/prod/configmaps/events";
const REPLACE: &str = "kubectl kraftlet replace --namespace prod --cluster events events-1";
const CHECK: &str = "kubectl kraftlet check --namespace prod";

/// The kubelet of events-1 does not respond, and its pod has been deleted for ten minutes.
fn cluster_with_terminating_pod() -> FakeCluster {
    let proxied = cluster_with_unready_pod();
    proxied.agents.lock().unwrap().remove("events-1");
    proxied.objects.set_refusal(&format!("{POD}/portforward"), 500, "error dialing backend: no route to host");
    edit_pod(&proxied, "events-1", |pod| pod["metadata"]["deletionTimestamp"] = minutes_ago(10));
    proxied
}

pub(crate) fn cluster_with_signer() -> FakeCluster {
    with_signer(cluster())
}

pub(super) fn with_signer(proxied: FakeCluster) -> FakeCluster {
    install(&proxied.objects);
    proxied.objects.edit(SETTINGS, |settings| {
        let text = &mut settings["data"]["cluster.yaml"];
        *text = json!(text.as_str().unwrap().replace("{secret: {name: events-node-tls}}", "{signer: {}}"));
    });
    proxied
}

pub(super) fn scale_to_zero(deployment: &mut Json) {
    deployment["spec"]["replicas"] = json!(0);
    deployment["status"] = json!({});
}

#[test]
fn dead_machine_is_named_with_its_remedy() {
    let proxied = cluster_with_terminating_pod();
    let condition = json!({"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting node status."});
    proxied.objects.put(MACHINE, json!({"status": {"conditions": [condition]}}));
    let all = check_first(&proxied, 1, "MachineNotReady", "not ready: Kubelet stopped posting", REPLACE);
    assert_eq!((all.len(), all[0]["subject"].as_str()), (1, Some("events-1: machine worker-1")), "{all:#?}");
    proxied.objects.remove(MACHINE);
    check_first(&proxied, 1, "MachineNotReady", "the machine is gone", REPLACE);
}

#[test]
fn pod_that_stays_terminating_names_its_machine() {
    let proxied = cluster_with_terminating_pod();
    let describe = "kubectl describe pod events-1 --namespace prod";
    check_first(&proxied, 1, "PodTerminating", "it has no finalizer", describe);
    edit_pod(&proxied, "events-1", |pod| pod["metadata"]["finalizers"] = json!(["example.com/backup"]));
    check_first(&proxied, 1, "PodTerminating", "its finalizers: example.com/backup", describe);
    proxied.objects.set_refusal(MACHINE, 403, "forbidden");
    let all = check_first(&proxied, 1, "PodTerminating", "its machine may be down", REPLACE);
    assert_eq!(all[0]["subject"], "events-1: machine worker-1");
}

#[test]
fn deleted_or_invalid_settings_are_critical() {
    let proxied = cluster();
    edit_status(&proxied, "events-0", |snapshot| snapshot.set_changed_keys(Some(vec![BoundedText::new("a")])));
    proxied.objects.put(SETTINGS, json!({"data": {"cluster.yaml": "apiVersion: kraftlet.dev/v1\nnmae: events\n"}}));
    check_first(&proxied, 1, "SettingsInvalid", "nmae", STATUS);
    proxied.objects.remove(SETTINGS);
    let all = check_first(&proxied, 1, "SettingsMissing", "no pod can be recreated", STATUS);
    assert_eq!((&all[1]["reason"], &all[1]["next"]), (&json!("RestartPending"), &json!(STATUS)));
}

#[test]
fn webhook_and_signer_are_checked() {
    assert_eq!(warnings(&cluster_with_signer()), [""; 0]);
    for (path, subject) in [(WEBHOOK, "Deployment kraftlet-webhook"), (SIGNER, "Deployment kraftlet-signer")] {
        let proxied = cluster_with_signer();
        proxied.objects.edit(path, scale_to_zero);
        assert_eq!(check_first(&proxied, 1, "ReplicasUnavailable", "scaled to 0", CHECK)[0]["subject"], subject);
    }
    let proxied = cluster_with_signer();
    proxied.objects.remove(LEASE);
    check_first(&proxied, 1, "SignerLeaderMissing", "", CHECK);
    let proxied = cluster_with_signer();
    proxied.objects.set_refusal(CONFIG_MAPS, 500, "failed calling webhook \"settings.kraftlet.dev\": timeout");
    check_first(&proxied, 1, "WebhookUnreachable", "timeout", CHECK);
}

#[test]
fn signer_does_not_concern_a_cluster_without_it() {
    let proxied = cluster();
    install(&proxied.objects);
    proxied.objects.edit(SIGNER, scale_to_zero);
    assert_eq!(warnings(&proxied), [""; 0]);
}

#[test]
fn missing_permissions_leave_a_cluster_healthy() {
    for (path, want) in [
        (MUTATING, "the webhook and the signer: no permission"),
        (LEASE, "the webhook and the signer: no permission"),
        (CONFIG_MAPS, "webhook: "),
        (SETTINGS, "the settings: "),
        (MACHINE, "machines and racks: no permission"),
    ] {
        let proxied = cluster_with_signer();
        proxied.objects.set_refusal(path, 403, "forbidden");
        let (code, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
        let is_noted = printed.contains(&format!("not checked: {want}"));
        assert!(code == 0 && is_noted && printed.ends_with("no findings\n"), "{path}: {printed}");
    }
}

#[test]
fn missing_pod_has_the_event_of_its_rejection() {
    let proxied = cluster();
    proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["replicas"] = json!(3));
    check_first(&proxied, 1, "PodsMissing", "has 2 pods, expected 3", "kubectl events --namespace prod");

    for (name, minutes, message) in [("a", 9, "exceeded quota"), ("b", 1, "denied the request"), ("c", 5, "timeout")] {
        let event = json!({"reason": "FailedCreate", "lastTimestamp": minutes_ago(minutes), "message": message});
        proxied.objects.put(&format!("/api/v1/namespaces/prod/events/{name}"), event);
    }
    let retry = "kubectl annotate statefulset/events --namespace prod --overwrite retry=$(date +%s)";
    check_first(&proxied, 1, "PodsMissing", ": denied the request", retry);
}

#[test]
fn pod_that_waits_for_a_volume_has_its_newest_warning() {
    let proxied = cluster_with_unready_pod();
    proxied.agents.lock().unwrap().remove("events-1");
    edit_pod(&proxied, "events-1", |pod| {
        pod["metadata"]["uid"] = json!("present");
        pod["status"] = json!({"phase": "Pending"});
    });
    for (uid, minutes, message) in [("present", 9, "timeout"), ("present", 5, "no such disk"), ("former", 1, "busy")] {
        let event = json!({
            "involvedObject": {"kind": "Pod", "uid": uid}, "type": "Warning", "reason": "FailedMount",
            "lastTimestamp": minutes_ago(minutes), "message": message,
        });
        proxied.objects.put(&format!("/api/v1/namespaces/prod/events/{minutes}"), event);
    }
    check_first(&proxied, 1, "PodNotReady", ": no such disk", "kubectl describe pod events-1 --namespace prod");
}

#[test]
fn pod_without_kraftlet_is_not_called_missing() {
    let proxied = cluster();
    edit_pod(&proxied, "events-1", |pod| pod["metadata"]["labels"] = json!({}));
    let all = check_first(&proxied, 1, "PodNotInjected", "created without kraftlet", CHECK);
    assert!(all[0]["pod"] == "events-1" && !json!(all).to_string().contains("PodsMissing"), "{all:#?}");
}

#[test]
fn only_an_unready_pod_without_its_agent_is_to_be_deleted() {
    for (inject, ready, want) in [("true", "False", true), ("true", "True", false), ("false", "False", false)] {
        let proxied = cluster();
        edit_pod(&proxied, "events-1", |pod| {
            pod["metadata"]["labels"] = json!({});
            pod["metadata"]["annotations"]["kraftlet.dev/inject"] = json!(inject);
            pod["status"]["conditions"][0]["status"] = json!(ready);
        });
        let all = check_first(&proxied, 1, "PodNotInjected", "created without kraftlet", CHECK);
        assert_eq!(
            all[0]["cause"].to_string().contains("reports a healthy installation, delete the pod"),
            want,
            "{all:#?}"
        );
    }
}

#[test]
fn unfinished_ca_rotation_is_a_warning() {
    let with_other_anchor = |subject: &str| {
        let proxied = cluster();
        edit_status(&proxied, "events-1", |snapshot| {
            let anchors = &mut snapshot.certificates[0].trust.anchors;
            anchors[0].subject = BoundedText::new("CN=kraftlet CA prod/events 1a");
            let fingerprint = Fingerprint::of(b"another");
            anchors.push(AnchorSnapshot { fingerprint, subject: BoundedText::new(subject), ..anchors[0].clone() });
        });
        proxied
    };
    let next = "kubectl kraftlet rotate-ca --namespace prod --cluster events --dry-run";
    check_first(&with_other_anchor("CN=kraftlet CA prod/events 2b"), 0, "CaRotationUnfinished", "events 2b", next);
    assert_eq!(warnings(&with_other_anchor("CN=kraftlet CA prod/logs 2b")), [""; 0]);
}

#[test]
fn stalled_reassignment_comes_before_advice() {
    let proxied = cluster();
    edit_pod(&proxied, "events-1", |pod| pod["spec"]["nodeName"] = json!("worker-0"));
    let stalled = HealthCondition::without_deadline(Reason::ReassignmentStalled, "moved-0", SystemTime::now());
    edit_status(&proxied, "events-1", |snapshot| snapshot.conditions.push(stalled));
    assert_eq!(check_first(&proxied, 0, "ReassignmentStalled", "moved-0", STATUS)[1]["reason"], "VotersOnOneMachine");
}

#[test]
fn application_without_a_certificate_is_a_warning() {
    let with_application = |settings: &str, minutes| {
        let proxied = cluster();
        let metadata = json!({
            "name": "web", "namespace": "prod", "creationTimestamp": minutes_ago(minutes),
            "annotations": {"kraftlet.dev/client": settings},
        });
        let status = json!({"initContainerStatuses": [{"name": "kraftlet-client-init", "state": {"running": {}}}]});
        let path = "/api/v1/namespaces/prod/pods/web";
        proxied.objects.put(path, json!({"metadata": metadata, "status": status}));
        let log = format!("{path}/log?container=kraftlet-client-init&previous=false&tailLines=100");
        proxied.objects.put_text(&log, "started\nClientNotAllowed");
        proxied
    };
    let all = findings(&with_application("events", 5), 0);
    assert_eq!(all[0]["evidence"], json!(["ClientNotAllowed", "pod web in namespace prod"]));
    assert_eq!(warnings(&with_application("events", 0)), [""; 0]);
    assert_eq!(warnings(&with_application("other/events", 5)), [""; 0]);
}

#[test]
fn pod_that_is_not_scheduled_names_the_machine_with_its_disk() {
    let proxied = cluster_with_unready_pod();
    edit_pod(&proxied, "events-1", |pod| {
        pod["spec"]["nodeName"] = json!("");
        pod["status"] = json!({"phase": "Pending"});
    });
    proxied
        .objects
        .edit(STATEFUL_SET, |set| set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]));
    proxied
        .objects
        .put("/api/v1/namespaces/prod/persistentvolumeclaims/data-events-1", json!({"spec": {"volumeName": "v"}}));
    let term =
        json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["worker-2"]}]});
    let volume = json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}});
    proxied.objects.put("/api/v1/persistentvolumes/v", volume);
    let all = check_first(&proxied, 1, "MachineNotReady", "the pod's disk data-events-1", REPLACE);
    assert_eq!(all[0]["subject"], "events-1: machine worker-2");
}

#[test]
fn cluster_that_works_is_checked_for_its_next_stop() {
    let proxied = cluster_with_signer();
    proxied.objects.remove(SIGNER);
    check_first(&proxied, 1, "InstallationIncomplete", "no certificate is renewed", CHECK);

    let proxied = cluster();
    let spec = json!({"containers": [{"name": "kafka"}], "volumes": [{"name": "a", "secret": {"secretName": "gone"}}]});
    proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["template"] = json!({"metadata": {}, "spec": spec}));
    check_first(&proxied, 0, "RestartBlocked", "Secret gone does not exist", CHECK);

    let proxied = cluster();
    proxied.objects.set_refusal(&format!("{POD}/eviction"), 429, "the agent of events-1 cannot be queried: refused");
    check_first(&proxied, 0, "DisruptionUnchecked", "cannot be queried", CHECK);
}

#[test]
fn missing_guard_is_a_failure_only_if_evictions_are_checked() {
    let (label, checked) = ("kraftlet.dev/guard-evictions", Some("guarded-evictions.kraftlet.dev"));
    for (labels, webhook, has_advice, want_warnings) in [
        (json!({}), checked, true, 1),
        (json!({label: "false"}), checked, true, 0),
        (json!({label: "true"}), checked, false, 0),
        (json!({}), Some("pods.kraftlet.dev"), false, 0),
        (json!({}), None, true, 0),
    ] {
        let proxied = cluster();
        proxied.objects.put("/api/v1/namespaces/prod", json!({"metadata": {"labels": labels}}));
        if let Some(name) = webhook {
            install(&proxied.objects);
            proxied.objects.edit(MUTATING, |configuration| configuration["webhooks"][0]["name"] = json!(name));
        }

        let printed = run_plugin(&proxied, PROXY_SCRIPT, "doctor").1;
        let found = (printed.contains(&format!("{label}=true")), printed.matches("DisruptionUnchecked").count());
        assert_eq!(found, (has_advice, want_warnings), "{labels} {webhook:?}: {printed}");
    }
}
