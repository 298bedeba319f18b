//! Parses admission reviews and manifests, and plans the injection. A patched pod must need no further patch.
#![no_main]

use std::sync::{Arc, LazyLock};

use kraftlet::cluster::model::Cluster;
use kraftlet::cluster::parse;
use kraftlet::inject::admission_review::AdmissionRequest;
use kraftlet::inject::agent_containers::InjectionConfig;
use kraftlet::inject::injection_request::InjectionRequest;
use kraftlet::inject::manifests::ManifestInputs;
use kraftlet::inject::plan::InjectionPlan;
use kraftlet::inject::refusal::InjectionRefusal;
use kraftlet::inject::{admission, admission_review, manifests, pod_patch};
use libfuzzer_sys::fuzz_target;

const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
    clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\npools:\n\
    - {statefulSet: events, roles: [broker, controller], replicas: 3}\n\
    certificates: {node: {source: {signer: {}}}}\n";

static CLUSTER: LazyLock<Arc<Cluster>> = LazyLock::new(|| {
    Arc::new(parse::parse_settings("cluster.yaml", SETTINGS.as_bytes()).expect("the settings are valid"))
});

fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = manifests::inject_files(&[text], &ManifestInputs::default());
    }
    let Ok(request) = admission_review::parse_review(bytes) else { return };
    let result = plan_injection(&request);
    let _ = admission_review::render_review(&request.uid, &result);
    let Ok(plan) = result else { return };
    let mut patched = request;
    pod_patch::apply_patch(&mut patched.object, "", &plan.operations).expect("a planned patch applies to its pod");
    if let Ok(second) = plan_injection(&patched) {
        assert!(second.operations.is_empty(), "patched twice: {:?}", second.operations);
    }
});

fn plan_injection(request: &AdmissionRequest) -> Result<InjectionPlan, InjectionRefusal> {
    let config = InjectionConfig { image: "kraftlet".to_owned(), signer_ca: Some("PEM".to_owned()) };
    match admission::requested_injection(request)? {
        InjectionRequest::NotRequested => Ok(InjectionPlan::default()),
        InjectionRequest::Attach(attach) => admission::plan_attached(request, &attach, &config),
        InjectionRequest::Manage { .. } => admission::plan_managed(request, Ok(Arc::clone(&CLUSTER)), &config),
    }
}
