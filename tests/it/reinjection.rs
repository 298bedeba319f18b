//! Injection into manifests and pods that this or another release has injected before.

use std::fs;
use std::sync::Arc;

use kraftlet::inject::{AdmissionRequest, InjectionConfig, InjectionRequest, ManifestInputs};
use kraftlet::{inject, manifest, validation};
use serde_json::{Value, json};

use crate::support::injected_manifests::{IMAGE, injected, replaced, run, template};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// `<name>.yaml` is a manifest, and `<name>.<release>.yaml` is the output of that release's `inject` for it.
fn fixture(name: &str) -> String {
    fs::read_to_string(format!("tests/fixtures/inject/releases/{name}.yaml")).unwrap()
}

/// Each manifest, with its injection by the last release.
fn released_injections() -> Vec<(String, String)> {
    ["managed", "attach"].map(|name| (fixture(name), fixture(&format!("{name}.0.10.0")))).into()
}

/// The template after the webhook has admitted a pod of it, and the warnings. `manifest` has the settings.
fn admitted(template: &Value, manifest: &str) -> (Value, Vec<String>) {
    let mut pod = template.clone();
    pod["metadata"]["ownerReferences"] = json!([{"name": "demo", "controller": true}]);
    pod["spec"]["subdomain"] = json!("demo");
    let request = json!({"uid": "u", "resource": {"resource": "pods"}, "namespace": "prod", "object": pod});
    let request: AdmissionRequest = serde_json::from_value(request).unwrap();
    let config = InjectionConfig { image: IMAGE.to_owned(), signer_ca: None };
    let plan = match inject::requested_injection(&request).unwrap() {
        InjectionRequest::Attach(attach) => inject::plan_attached(&request, &attach, &config),
        InjectionRequest::Manage { .. } | InjectionRequest::NotRequested => {
            let cluster = manifest::settings_in("", manifest).remove(0).unwrap();
            validation::plan_managed(&request, Ok(Arc::clone(&cluster)), &config)
        }
    };
    let plan = plan.unwrap();
    let patch: json_patch::Patch = serde_json::from_value(serde_json::to_value(&plan.operations).unwrap()).unwrap();
    json_patch::patch(&mut pod, &patch).unwrap();
    pod["metadata"].as_object_mut().unwrap().remove("ownerReferences");
    pod["spec"].as_object_mut().unwrap().remove("subdomain");
    (pod, plan.warnings)
}

fn with_version(manifest: &str, version: &str) -> Value {
    let mut template = template(manifest);
    template["metadata"]["annotations"]["kraftlet.dev/injected"] = json!(version);
    template
}

#[test]
fn released_injections_become_a_fresh_injection() {
    for (manifest, released) in released_injections() {
        let again = injected(&released);
        assert_eq!(template(&again), template(&injected(&manifest)), "{released}");
        assert!(!again.contains("{\"") && !again.contains("[\""), "want block style in\n{again}");
        assert_eq!(injected(&again), again);
    }
}

#[test]
fn uninject_removes_the_injection_of_each_release() {
    let uninjected = |manifest: &str| run(&["uninject"], manifest).0;
    for (manifest, released) in released_injections() {
        assert_eq!(uninjected(&released), uninjected(&injected(&manifest)));
    }
}

#[test]
fn webhook_replaces_an_earlier_injection_with_its_image() {
    for (manifest, released) in released_injections() {
        let mut earlier = with_version(&released, "0.0.9");
        let sidecar = earlier["spec"]["initContainers"].as_array_mut().unwrap().last_mut().unwrap();
        sidecar["args"] = json!(["serve", "--old"]);
        sidecar["livenessProbe"] = json!({"exec": {"command": ["/kraftlet", "alive"]}});
        let (pod, warnings) = admitted(&earlier, &manifest);
        assert_eq!(pod, template(&injected(&manifest)));
        let want = [
            format!("the injection of kraftlet \"0.0.9\" is replaced by the injection of {VERSION}"),
            format!("the agent's image \"kraftlet:frozen\" is replaced by \"{IMAGE}\""),
        ];
        assert_eq!(warnings, want);
        assert_eq!(admitted(&pod, &manifest), (pod, Vec::new()));
    }
}

#[test]
fn hook_and_arguments_change_only_with_the_image() {
    let manifest = fixture("managed");
    let fresh = template(&injected(&manifest));
    let mut other_hook = with_version(&fixture("managed.0.10.0"), VERSION);
    other_hook["spec"]["containers"][0]["lifecycle"]["preStop"] =
        json!({"exec": {"command": ["/call", "/v1/prestop"]}});
    let mut other_arguments = with_version(&fixture("managed.0.10.0"), VERSION);
    other_arguments["spec"]["initContainers"][0]["args"] = json!(["prepare"]);
    for other_build in [other_hook, other_arguments] {
        assert_eq!(admitted(&other_build, &manifest).0, fresh);
    }
}

#[test]
fn injection_of_this_release_keeps_its_image() {
    let manifest = fixture("managed");
    let mirrored = injected(&manifest).replace(IMAGE, "mirror.example/kraftlet:1");
    let longer_grace = |manifest: &str| {
        let setting = "    kafkaVersion: 4.4.0\n";
        replaced(manifest, setting, &format!("{setting}    agent: {{terminationGracePeriodSeconds: 900}}\n"))
    };
    let want = template(&injected(&longer_grace(&manifest)).replace(IMAGE, "mirror.example/kraftlet:1"));
    assert_eq!(admitted(&template(&mirrored), &longer_grace(&manifest)).0, want);
    assert_eq!(template(&run(&["inject"], &longer_grace(&mirrored)).0), want);
    assert_eq!(injected(&mirrored), injected(&manifest));
}

#[test]
fn injection_of_a_later_release_is_kept_as_a_whole() {
    let manifest = fixture("managed");
    let mut later = with_version(&injected(&manifest), "999.0.0");
    later["spec"]["containers"][0]["lifecycle"]["preStop"] = json!({"exec": {"command": ["/call", "/v1/prestop"]}});
    later["spec"]["containers"][0]["env"][0]["value"] = json!("/run/kraftlet/lib/*");
    later["spec"]["initContainers"].as_array_mut().unwrap().remove(0);
    let (pod, warnings) = admitted(&later, &manifest);
    assert_eq!(pod, later);
    assert!(warnings.len() == 1 && warnings[0].contains("999.0.0 was injected before and is kept"), "{warnings:?}");
}

#[test]
fn additions_of_the_user_are_kept_in_their_order() {
    let add = |manifest: &str| {
        let mut text = manifest.to_owned();
        for (from, to) in [
            (
                "        name: kraftlet\n        ports:\n",
                "        name: kraftlet # ours\n        imagePullPolicy: Always\n        ports:\n",
            ),
            (
                "cluster.yaml\n        image:",
                "cluster.yaml\n        - name: KRAFTLET_LOG_FORMAT\n          value: json\n        image:",
            ),
            ("memory: \"64Mi\"", "memory: 99Mi"),
            ("          runAsNonRoot: true\n", "          runAsNonRoot: true\n          seLinuxOptions: {level: s0}\n"),
            ("          periodSeconds: 5\n", "          periodSeconds: 5\n          initialDelaySeconds: 7\n"),
            ("ssl-engine.jar\n", "ssl-engine.jar:/x.jar\n        - {name: COPY, value: $(CLASSPATH)}\n"),
            (
                "      - args:\n        - sidecar\n",
                "      - {name: between, image: x}\n      - args:\n        - sidecar\n",
            ),
            ("\n  volumeClaim", "\n        - {name: data, mountPath: /x}\n  volumeClaim"),
        ] {
            text = replaced(&text, from, to);
        }
        text
    };
    let want = template(&add(&injected(&fixture("managed"))));
    let changed = add(&fixture("managed.0.10.0"));
    let again = injected(&changed);
    assert_eq!(template(&again), want);
    assert!(again.contains("name: kraftlet # ours\n"), "{again}");
    assert_eq!(admitted(&with_version(&changed, "0.0.9"), &changed).0, want);
}

#[test]
fn parts_that_changed_settings_do_not_need_are_removed() {
    let manifest = fixture("managed");
    let change = |manifest: &str| {
        let manifest = replaced(manifest, "{certManager: {issuer: {name: demo}}}", "{signer: {}}");
        replaced(
            &manifest,
            "    kafkaVersion: 4.4.0\n",
            "    kafkaVersion: 4.4.0\n    reload: adminApi\n    runFolder: /k\n",
        )
    };
    let again = injected(&change(&injected(&manifest)));
    assert_eq!(template(&again), template(&injected(&change(&manifest))));
    assert!(!again.contains("kraftlet-api") && !again.contains("/run/kraftlet"), "{again}");
    let variables = template(&again)["spec"]["initContainers"][1]["env"].take();
    assert!(variables.as_array().unwrap().contains(&json!({"name": "KRAFTLET_RUN_FOLDER", "value": "/k"})));
}

#[test]
fn variable_that_only_the_agent_has_is_kept_with_a_warning() {
    let variable = "        env: [{name: KAFKA_NUM_PARTITIONS, value: '3'}]\n        volumeMounts:\n";
    let first = injected(&replaced(&fixture("managed"), "        volumeMounts:\n", variable));
    assert!(!run(&["inject"], &first).1.contains("keeps the variable"));
    let (again, warnings) = run(&["inject"], &first.replacen("KAFKA_NUM_PARTITIONS", "OTHER", 1));
    assert_eq!(again.matches("KAFKA_NUM_PARTITIONS").count(), 2);
    assert!(warnings.contains("kraftlet-init keeps the variable \"KAFKA_NUM_PARTITIONS\""), "{warnings}");
}

#[test]
fn signer_ca_remains_if_no_other_is_given() {
    let manifest = replaced(&fixture("managed"), "{certManager: {issuer: {name: demo}}}", "{signer: {}}");
    let config = InjectionConfig { image: IMAGE.to_owned(), signer_ca: Some("PEM\n".to_owned()) };
    let inputs = ManifestInputs { config, ..ManifestInputs::default() };
    let first = inject::inject_files(&[&manifest], &inputs).remove(0).unwrap().0;
    assert_eq!(injected(&first), first);
}

#[test]
fn injected_stateful_set_gets_no_policy() {
    let inputs = ManifestInputs::default();
    let (changes, warnings) = inject::plan_policies(&[&fixture("managed.0.10.0")], &inputs).remove(0).unwrap();
    assert!(changes.is_empty() && warnings.concat().contains("no policy is created"), "{warnings:?}");
}

#[test]
fn changed_annotation_of_resources_replaces_the_former() {
    let request = r#"kraftlet.dev/inject: "true""#;
    let annotated = format!("{request}\n        kraftlet.dev/resources: '{}'", json!({"limits": {"cpu": "300m"}}));
    let first = injected(&replaced(&fixture("managed"), request, &annotated));
    let second = injected(&replaced(&first, r#"{"cpu":"300m"}"#, r#"{"cpu":"400m"}"#));
    for (manifest, want) in [(first, "300m"), (second, "400m")] {
        for index in 0..2 {
            let limits = &template(&manifest)["spec"]["initContainers"][index]["resources"]["limits"];
            assert_eq!(*limits, json!({"cpu": want, "memory": "64Mi"}));
        }
    }
}
