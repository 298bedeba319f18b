//! The injection into the pods of operators, which no webhook checks before their node is stopped.

use serde_json::{Value, json};

use kraftlet::base::{HasReason, yaml};
use kraftlet::inject::{AdmissionRequest, InjectionConfig, InjectionRequest, PlanResult};
use kraftlet::{inject, manifest};

/// A pod with Strimzi's defaults: no user, and the group 0 for its disks.
fn strimzi_pod() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "demo-nodes-0",
            "annotations": {
                "kraftlet.dev/inject": "true", "kraftlet.dev/mode": "attach", "kraftlet.dev/login-secret": "login",
                "kraftlet.dev/server-properties": "/opt/kafka/custom-config/server.config"
            },
            "ownerReferences": [{"kind": "StrimziPodSet", "name": "demo-nodes", "controller": true}]
        },
        "spec": {
            "securityContext": {"fsGroup": 0},
            "containers": [{
                "name": "kafka", "image": "quay.example/strimzi/kafka:1.2.0-kafka-4.3.1",
                "volumeMounts": [{"name": "config", "mountPath": "/opt/kafka/custom-config/"}]
            }],
            "volumes": [{"name": "config", "configMap": {"name": "demo-nodes-0"}}]
        }
    })
}

/// The object as the webhook admits it, or the reason of the refusal.
fn admitted(resource: &str, object: &Value) -> Result<Value, &'static str> {
    let request = json!({"uid": "u", "resource": {"resource": resource}, "namespace": "kafka", "object": object});
    let request: AdmissionRequest = serde_json::from_value(request).unwrap();
    let outcome: PlanResult = inject::requested_injection(&request).and_then(|requested| match requested {
        InjectionRequest::Attach(attach) => inject::plan_attached(&request, &attach, &InjectionConfig::default()),
        other => panic!("{other:?}"),
    });
    let plan = inject::admit_without_sidecar(&request, outcome).map_err(|refusal| refusal.reason().name())?;
    let mut patched = object.clone();
    manifest::apply_patch(&mut patched, "", &plan.operations).unwrap();
    Ok(patched)
}

#[test]
fn pod_of_strimzi_gets_a_sidecar_that_needs_no_secret() {
    let pod = admitted("pods", &strimzi_pod()).unwrap();
    assert_eq!(pod["spec"]["initContainers"][0]["securityContext"]["runAsUser"], 1001);
    let login = pod["spec"]["volumes"].as_array().unwrap().last().unwrap();
    assert_eq!(login["secret"]["optional"], true, "{login}");
}

#[test]
fn pod_of_a_controller_is_admitted_without_the_sidecar() {
    for (pointer, value, reason) in [
        (
            "/metadata/annotations/kraftlet.dev~1server-properties",
            json!("/opt/kafka/config/kafka.properties"),
            "MountMissing",
        ),
        ("/metadata/annotations/kraftlet.dev~1mode", json!("atach"), "AnnotationInvalid"),
        ("/metadata/annotations/kraftlet.dev~1inject", json!("yes"), "AnnotationInvalid"),
        ("/spec/containers/0/image", json!("example/own-kafka"), "ImageUnknown"),
        ("/spec/securityContext", json!({"runAsUser": 0}), "ContainerRunsAsRoot"),
    ] {
        let mut pod = strimzi_pod();
        *pod.pointer_mut(pointer).unwrap() = value;
        let created = admitted("pods", &pod).unwrap();
        assert_eq!(created["spec"], pod["spec"]);
        assert!(created["metadata"]["annotations"]["kraftlet.dev/refused"].as_str().unwrap().starts_with(reason));

        // A person who applies a StatefulSet or a single pod sees the refusal, and no node is stopped for it.
        assert_eq!(admitted("statefulsets", &json!({"spec": {"template": pod}})), Err(reason));
        pod["metadata"]["ownerReferences"] = json!([]);
        assert_eq!(admitted("pods", &pod), Err(reason));
    }
}

#[test]
fn inject_refuses_properties_that_are_in_no_mount() {
    let mut pod = strimzi_pod();
    pod["metadata"]["annotations"]["kraftlet.dev/server-properties"] = json!("/opt/kafka/custom-config.properties");
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    let refused = command
        .args(["inject", "-f", "-", "-n", "kafka"])
        .write_stdin(yaml::render_documents(&[pod]))
        .assert()
        .failure();
    let error = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    assert!(
        error.contains("has no mount for /opt/kafka/custom-config.properties") && error.contains("MountMissing"),
        "{error}"
    );
}

#[test]
fn sidecar_of_bitnami_learns_that_its_stores_are_copies() {
    let read = |text: &str| yaml::parse(text).unwrap().unwrap().value();
    let mut pod = read(include_str!("../../e2e/kubernetes/bitnami-like/stateful-set.yaml"))["spec"]["template"].take();
    let values = read(include_str!("../../manifests/examples/attach/bitnami-values.yaml"));
    pod["metadata"]["annotations"] = values["controller"]["podAnnotations"].clone();
    let pod = admitted("pods", &pod).unwrap();
    let variable = json!({"name": "KRAFTLET_FIXED_MOUNTS", "value": "/opt/bitnami/kafka/config/certs"});
    assert!(pod["spec"]["initContainers"][1]["env"].as_array().unwrap().contains(&variable), "{pod}");
}
