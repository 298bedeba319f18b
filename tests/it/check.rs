//! Tests `kubectl kraftlet check` with faults that are hard to cause in a real Kubernetes.

use std::time::SystemTime;

use serde_json::{Value, json};

use crate::support::fake_api_server::FakeApiObjects;
use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::installation::{
    CONFIG_MAPS, DAY, LEASE, MUTATING, SIGNER, SIGNER_CA, WEBHOOK, ca, configuration, install, lease,
};
use crate::support::plugin::{PROXY_SCRIPT, run_plugin};

/// Checks an installation that works, after `change`. `want` are the severities and reasons of the findings.
fn check(line: &str, change: impl FnOnce(&FakeApiObjects), want_code: i32, want: &str) -> Value {
    let cluster = FakeCluster::default();
    install(&cluster.objects);
    change(&cluster.objects);
    let (code, output, errors) = run_plugin(&cluster, PROXY_SCRIPT, &format!("{line} -o json"));
    let report: Value = serde_json::from_str(&output).unwrap_or_default();
    let describe = |one: &Value| format!("{} {}", one["severity"], one["reason"]).replace('"', "");
    let findings: Vec<String> = report["findings"].as_array().into_iter().flatten().map(describe).collect();
    assert_eq!((code, findings.join(", ").as_str()), (want_code, want), "{output}{errors}");
    report
}

#[test]
fn faults_of_the_webhook_are_found() {
    check("check", |_| {}, 0, "");
    check("check", |all| all.remove(MUTATING), 1, "critical InstallationIncomplete");
    let expired = configuration(&ca(SystemTime::now() - 2 * DAY));
    check("check", |all| all.put(MUTATING, expired), 1, "critical CaBundleInvalid");
    let timeout =
        "Internal error occurred: failed calling webhook \"settings.kraftlet.dev\": context deadline exceeded";
    check("check", |all| all.set_refusal(CONFIG_MAPS, 500, timeout), 1, "critical WebhookUnreachable");
    let of_another = timeout.replace("kraftlet.dev", "example.com");
    check("check", |all| all.set_refusal(CONFIG_MAPS, 500, &of_another), 2, "unknown ApiServerRequestRejected");
    let one_replica = |webhook: &mut Value| webhook["status"]["availableReplicas"] = json!(1);
    check("check", |all| all.edit(WEBHOOK, one_replica), 0, "warning ReplicasUnavailable");
    let without_image = |all: &FakeApiObjects| {
        all.edit(WEBHOOK, |webhook| webhook["status"]["availableReplicas"] = json!(0));
        all.put(MUTATING, configuration(""));
        let metadata = json!({"name": "kraftlet-webhook-a", "labels": {"kraftlet.dev/component": "webhook"}});
        let status =
            json!({"containerStatuses": [{"name": "w", "state": {"waiting": {"reason": "ImagePullBackOff"}}}]});
        all.put(
            "/api/v1/namespaces/kraftlet-system/pods/kraftlet-webhook-a",
            json!({"metadata": metadata, "status": status}),
        );
    };
    let report = check("check", without_image, 1, "critical ReplicasUnavailable");
    assert_eq!(
        report["findings"][0]["evidence"],
        json!(["kraftlet-webhook-a: container w is waiting (ImagePullBackOff)"])
    );
    let other_image = |webhook: &mut Value| {
        webhook["spec"]["template"]["spec"]["containers"][0]["env"] =
            json!([{"name": "KRAFTLET_IMAGE", "value": "k:2"}]);
    };
    check("check", |all| all.edit(WEBHOOK, other_image), 0, "warning ImagesMismatch");
    let old_agent = |all: &FakeApiObjects| {
        all.edit(WEBHOOK, other_image);
        let labels = json!({"kraftlet.dev/cluster": "events"});
        let metadata = json!({"name": "events-0", "namespace": "dev", "labels": labels});
        let spec = json!({"initContainers": [{"name": "kraftlet", "image": "k:1"}]});
        all.put("/api/v1/namespaces/dev/pods/events-0", json!({"metadata": metadata, "spec": spec}));
    };
    check("check", old_agent, 0, "warning AgentsOutdated, warning ImagesMismatch");
}

#[test]
fn faults_of_the_signer_are_found() {
    let now = SystemTime::now();
    check("check", |all| all.put(LEASE, lease(now - DAY)), 1, "critical SignerLeaderMissing");
    let report = check("check", |all| all.remove(LEASE), 1, "critical SignerLeaderMissing");
    let next = "kubectl logs deployment/kraftlet-signer --all-pods --namespace kraftlet-system";
    assert_eq!(report["findings"][0]["next"], next);
    check("check", |all| all.put(LEASE, lease(now + DAY)), 0, "warning ClockNotSynchronized");
    check("check", |all| all.remove(SIGNER_CA), 1, "critical SignerCaMissing");
    check("check", |all| [SIGNER, LEASE, SIGNER_CA].into_iter().for_each(|path| all.remove(path)), 0, "");
}

#[test]
fn old_kubernetes_and_missing_permissions_are_found() {
    let old = |all: &FakeApiObjects| all.put("/version", json!({"minor": "29", "gitVersion": "v1.29.1"}));
    let want = "critical KubernetesUnsupported, critical PermissionMissing, warning InstallationExists";
    check("check --pre", old, 1, want);
    let without_leader = |all: &FakeApiObjects| {
        old(all);
        all.remove(LEASE);
    };
    check("check", without_leader, 1, "critical KubernetesUnsupported, critical SignerLeaderMissing");
}

#[test]
fn ending_serving_ca_is_found_unless_it_has_a_successor() {
    let ending = ca(SystemTime::now() - DAY * 23 / 24);
    let both = ending.clone() + &ca(SystemTime::now());
    for (pem, want) in [(ending, "warning CertificateExpiresSoon"), (both, "")] {
        check("check", |all| all.put(MUTATING, configuration(&pem)), 0, want);
        check("check", |all| all.put(SIGNER_CA, json!({"data": {"ca.crt": pem}})), 0, want);
    }
}
