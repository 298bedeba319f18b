//! The injection of the sidecar into the pods of applications.

use kraftlet::base::{HasReason, Reason, yaml};
use kraftlet::inject::{
    InjectionConfig, ManifestInputs, Reinjection, admit_client, inject_files, plan_policies, uninject_files,
};
use serde_json::{Value, json};

const CRON_JOB: &str = "apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  jobTemplate:
    spec:
      template:
        metadata:
          annotations:
            kraftlet.dev/client: prod/events
        spec:
          containers:
          # Runs at night.
          - name: report
            image: report:1
";

const DEPLOYMENT: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  template:
    metadata:
      labels: {app: web}
      annotations: {kraftlet.dev/client: events}
    spec:
      initContainers:
      - name: migrate
        image: web:1
      containers:
      - name: web
        image: web:1
        volumeMounts:
        - {name: cache, mountPath: /cache}
      volumes:
      - {name: cache, emptyDir: {}}
";

fn config(image: &str, signer_ca: Option<&str>) -> InjectionConfig {
    InjectionConfig { image: image.to_owned(), signer_ca: signer_ca.map(str::to_owned) }
}

fn pod() -> Value {
    json!({
        "metadata": {"generateName": "web-", "annotations": {"kraftlet.dev/client": "prod/events"}},
        "spec": {
            "initContainers": [{"name": "proxy", "restartPolicy": "Always"}, {"name": "migrate"}],
            "containers": [{"name": "web"}, {"name": "logs"}],
        },
    })
}

/// Applies the patch as the API server does.
fn admitted(mut pod: Value, config: &InjectionConfig) -> Value {
    let operations = json!(admit_client(&pod, config).unwrap().operations);
    json_patch::patch(&mut pod, &serde_json::from_value::<json_patch::Patch>(operations).unwrap()).unwrap();
    pod
}

fn names(pod: &Value, key: &str, is_wanted: impl Fn(&Value) -> bool) -> Vec<String> {
    let containers = pod["spec"][key].as_array().unwrap().iter().filter(|one| is_wanted(one));
    containers.map(|one| one["name"].as_str().unwrap().to_owned()).collect()
}

fn parse(text: &str) -> Value {
    yaml::parse(text).unwrap().unwrap().value()
}

#[test]
fn files_exist_before_the_first_container_that_gets_them() {
    let config = config("kraftlet:1", Some("CA"));
    let has_files = |container: &Value| container["volumeMounts"][0]["readOnly"] == true;
    let all = admitted(pod(), &config);
    assert_eq!(
        names(&all, "initContainers", |_| true),
        ["kraftlet-client-init", "kraftlet-client", "proxy", "migrate"]
    );
    assert_eq!(names(&all, "containers", has_files), ["web", "logs"]);
    let mut chosen = pod();
    chosen["metadata"]["annotations"]["kraftlet.dev/client-containers"] = json!("web, migrate");
    let chosen = admitted(chosen, &config);
    let order = ["proxy", "kraftlet-client-init", "kraftlet-client", "migrate"];
    assert_eq!(names(&chosen, "initContainers", |_| true), order);
    assert_eq!(names(&chosen, "initContainers", has_files), ["migrate"]);
    assert_eq!(names(&chosen, "containers", has_files), ["web"]);
    let has_token = |container: &Value| container.to_string().contains("kraftlet-client-token");
    assert_eq!(names(&all, "initContainers", has_token), ["kraftlet-client-init", "kraftlet-client"]);
    assert!(names(&all, "containers", has_token).is_empty());
}

#[test]
fn certificate_is_fetched_while_a_meshed_pod_has_a_network() {
    let config = config("kraftlet:1", Some("CA"));
    for (before, want, has_network) in [
        ("istio-validation istio-proxy", "istio-validation istio-proxy kraftlet-client-init kraftlet-client", true),
        ("istio-init istio-proxy own", "istio-init istio-proxy kraftlet-client-init kraftlet-client own", true),
        ("istio-init own istio-proxy", "kraftlet-client-init istio-init kraftlet-client own istio-proxy", true),
        ("istio-init", "kraftlet-client-init istio-init kraftlet-client", true),
        ("linkerd-init own", "kraftlet-client-init linkerd-init kraftlet-client own", true),
        ("istio-validation", "istio-validation kraftlet-client-init kraftlet-client", false),
    ] {
        let mut meshed = pod();
        meshed["spec"]["initContainers"] = before.split(' ').map(|name| json!({"name": name})).collect();

        let warnings = admit_client(&meshed, &config).unwrap().warnings;
        let result = admitted(meshed, &config);

        assert_eq!(names(&result, "initContainers", |_| true).join(" "), want);
        assert_eq!(warnings.is_empty(), has_network, "{before}: {warnings:?}");
        assert_eq!(admit_client(&result, &config).unwrap().operations, []);
    }
}

#[test]
fn redirection_that_is_added_later_follows_the_first_fetch() {
    let mut meshed = admitted(pod(), &config("kraftlet:1", Some("old")));
    meshed["spec"]["initContainers"].as_array_mut().unwrap().insert(0, json!({"name": "linkerd-init"}));

    let config = config("kraftlet:1", Some("new"));
    let mut want = admitted(pod(), &config);
    want["spec"]["initContainers"].as_array_mut().unwrap().insert(1, json!({"name": "linkerd-init"}));
    assert_eq!(admitted(meshed, &config), want);
}

#[test]
fn proxy_of_a_mesh_does_not_get_the_key() {
    let mut meshed = pod();
    meshed["spec"]["containers"][1]["name"] = json!("istio-proxy");

    let result = admitted(meshed, &config("kraftlet:1", Some("CA")));

    assert_eq!(names(&result, "containers", |container| container["volumeMounts"].is_array()), ["web"]);
}

#[test]
fn injected_pod_only_gets_the_present_ca_and_its_repairs() {
    let injected = admitted(pod(), &config("kraftlet:1", Some("old")));
    assert_eq!(admit_client(&injected, &config("kraftlet:2", Some("old"))).unwrap().operations, []);
    let mut damaged = injected;
    damaged["spec"]["initContainers"][1].as_object_mut().unwrap().remove("restartPolicy");
    let repaired = admitted(damaged, &config("kraftlet:2", Some("new")));
    assert_eq!(repaired, admitted(pod(), &config("kraftlet:1", Some("new"))));
}

#[test]
fn user_and_resources_fit_the_pod() {
    let config = config("kraftlet:1", Some("CA"));
    let sidecar = |spec: Value| {
        let pod = json!({"metadata": pod()["metadata"], "spec": spec});
        admitted(pod, &config)["spec"]["initContainers"][1].clone()
    };
    let usual = sidecar(json!({"containers": [{"name": "web"}]}));
    assert!(usual["securityContext"]["runAsUser"].is_null() && usual["resources"]["limits"]["cpu"].is_null());
    let limited = json!({"name": "web", "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}});
    let special = sidecar(json!({"securityContext": {"runAsUser": 0}, "containers": [limited]}));
    assert_eq!(special["securityContext"]["runAsUser"], 65532);
    assert_eq!(special["resources"]["requests"], special["resources"]["limits"]);
}

#[test]
fn pod_that_cannot_work_is_refused() {
    let refusal = |pod: &Value, ca| admit_client(pod, &config("kraftlet:1", ca)).unwrap_err().reason();
    assert_eq!(refusal(&pod(), None), Reason::SignerCaMissing);
    for (name, value) in [
        ("kraftlet.dev/client", "true"),
        ("kraftlet.dev/client", ""),
        ("kraftlet.dev/client", "a/b/c"),
        ("kraftlet.dev/client", "a.b/c"),
        ("kraftlet.dev/client-containers", "web,wbe"),
        ("kraftlet.dev/inject", "true"),
    ] {
        let mut invalid = pod();
        invalid["metadata"]["annotations"][name] = json!(value);
        assert_eq!(refusal(&invalid, Some("CA")), Reason::AnnotationInvalid, "{name}: {value}");
    }
    let mut taken = pod();
    taken["spec"]["volumes"] = json!([{"name": "kraftlet-client", "emptyDir": {}}]);
    assert_eq!(refusal(&taken, Some("CA")), Reason::ClientSidecarConflict);
}

#[test]
fn manifests_of_any_kind_are_injected_and_restored() {
    let inputs = |image, reinjection| ManifestInputs {
        config: config(image, Some("CA")),
        reinjection,
        ..ManifestInputs::default()
    };
    let inject = |text: &str, inputs: &ManifestInputs| inject_files(&[text], inputs).remove(0).unwrap().0;
    let usual = inputs("kraftlet:1", Reinjection::Replace);
    for (manifest, pointer) in [(CRON_JOB, "/spec/jobTemplate/spec/template"), (DEPLOYMENT, "/spec/template")] {
        let injected = inject(manifest, &usual);
        let by_webhook = admitted(parse(manifest).pointer(pointer).unwrap().clone(), &usual.config);
        assert_eq!(parse(&injected).pointer(pointer), Some(&by_webhook));
        assert_eq!(inject(&injected, &usual), injected);
        let upgraded = inject(&injected, &inputs("kraftlet:2", Reinjection::ReplaceWithImage));
        assert_eq!(parse(&upgraded), parse(&injected.replace("kraftlet:1", "kraftlet:2")));
        assert_eq!(parse(&uninject_files(&[&injected]).remove(0).unwrap().0), parse(manifest));
        let (policies, warnings) = plan_policies(&[manifest], &usual).remove(0).unwrap();
        assert!(policies.is_empty() && warnings[0].contains("no policy is created"), "{warnings:?}");
    }
    assert!(inject(CRON_JOB, &usual).contains("# Runs at night."));
    let opted_out = CRON_JOB.replace("prod/events", "'false'");
    assert_eq!(inject(&opted_out, &usual), opted_out);
}

#[test]
fn scheduled_restart_covers_each_kind_with_a_rollout() {
    let text = std::fs::read_to_string("manifests/examples/application/restart.yaml").unwrap();
    let objects = Vec::from_iter(text.split("---\n").map(parse));
    let role = objects.iter().find(|object| object["kind"] == "Role").unwrap();
    let job = objects.iter().find(|object| object["kind"] == "CronJob").unwrap();
    let command = &job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["command"];

    let kinds = ["deployments", "statefulsets", "daemonsets"];
    assert_eq!(role["rules"][0]["resources"], json!(kinds));
    assert_eq!(command[3], kinds.join(","));
}
