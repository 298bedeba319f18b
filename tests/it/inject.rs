//! Tests the injection as a JSON patch and as text, and its refusals.
#![allow(clippy::unwrap_used, reason = "a test stops loudly")]

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kraftlet::base::{HasReason, Reason, yaml};
use kraftlet::cluster::Cluster;
use kraftlet::inject::{
    AdmissionRequest, ControllingOwner, InjectionConfig, InjectionPlan, InjectionRequest, ManifestInputs,
};
use kraftlet::manifest::InjectionRefusal;
use kraftlet::{cluster, inject, manifest, validation};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::process::Command;
use std::sync::Arc;

const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
    clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\npools:\n\
    - {statefulSet: events, roles: [broker, controller], replicas: 3}\n";

const MANIFEST: &str = include_str!("../fixtures/inject/combined.yaml");
const INJECTED: &str = include_str!("../fixtures/inject/combined.injected.yaml");

fn cluster(more: &str) -> Cluster {
    cluster::parse_settings("cluster.yaml", format!("{SETTINGS}{more}").as_bytes()).unwrap()
}

fn injection_config() -> InjectionConfig {
    InjectionConfig { image: "kraftlet:test".to_owned(), signer_ca: Some("PEM\n".to_owned()) }
}

/// A pod of the StatefulSet `events` with its defaults, as the API server sends it at admission.
fn pod() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "events-0", "labels": {"app": "events"},
            "annotations": {
                "kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events", "kraftlet.dev/secrets": "tls"
            },
            "ownerReferences": [
                {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "events", "uid": "1", "controller": true}
            ]
        },
        "spec": {
            "subdomain": "events", "terminationGracePeriodSeconds": 30, "enableServiceLinks": true,
            "securityContext": {},
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-events-0"}}],
            "containers": [{
                "name": "kafka", "image": "apache/kafka:4.4.0",
                "volumeMounts": [{"name": "data", "mountPath": "/var/lib/kafka/data"}]
            }]
        }
    })
}

fn manage(pod: &Value, cluster: &Cluster) -> Result<InjectionPlan, InjectionRefusal> {
    let set = ControllingOwner { name: "events", service: Some("events"), namespace: Some("prod") };
    inject::manage(pod, set, cluster, &injection_config())
}

/// Applies the JSON patch with an independent library, as the API server would.
fn patched(pod: &Value, plan: &InjectionPlan) -> Value {
    let patch: json_patch::Patch = serde_json::from_value(serde_json::to_value(&plan.operations).unwrap()).unwrap();
    let mut patched = pod.clone();
    json_patch::patch(&mut patched, &patch).unwrap();
    patched
}

#[test]
fn injected_manifest_equals_the_fixture() {
    let given = ManifestInputs {
        config: InjectionConfig { image: "kraftlet:test".to_owned(), signer_ca: None },
        ..ManifestInputs::default()
    };
    for manifest in [MANIFEST, INJECTED] {
        let (text, warnings) = inject::inject_files(&[manifest], &given).remove(0).unwrap();
        assert_eq!(text, INJECTED);
        assert_eq!(warnings, [] as [String; 0]);
    }
}

fn uninjected(manifest: &str) -> String {
    inject::uninject_files(&[manifest]).remove(0).unwrap().0
}

#[test]
fn uninject_leaves_only_what_is_correct_without_kraftlet() {
    let fields = "      terminationGracePeriodSeconds: 300\n      enableServiceLinks: false\n      securityContext:\n        \
                  fsGroup: 1000\n        fsGroupChangePolicy: OnRootMismatch\n  volumeClaimTemplates:";
    let label = " labels: {app: events, \"kraftlet.dev/cluster\": \"events\"}";
    let want = MANIFEST.replace("  volumeClaimTemplates:", fields).replace(" labels: {app: events}", label);
    assert_eq!(uninjected(INJECTED), want);
    assert_eq!(uninjected(MANIFEST), MANIFEST);
}

#[test]
fn uninject_keeps_similar_parts_of_the_user() {
    let probe = "        readinessProbe: {httpGet: {path: /readyz, port: 8080}}\n";
    let mount = "        - {name: kraftlet-run, mountPath: /etc/tls, subPath: tls}\n";
    let volume = "      volumes:\n      - {name: kraftlet-trust, configMap: {name: kraftlet-trust}}\n";
    let manifest = MANIFEST
        .replace("        volumeMounts:\n", &format!("{probe}        volumeMounts:\n{mount}"))
        .replace("      containers:\n", &format!("{volume}      containers:\n"));
    let given = ManifestInputs { config: injection_config(), ..ManifestInputs::default() };
    let removed = uninjected(&inject::inject_files(&[&manifest], &given).remove(0).unwrap().0);
    assert!([probe, mount, volume].iter().all(|part| removed.contains(part)), "{removed}");
    assert!(!removed.contains("/run/kraftlet"), "{removed}");
}

#[test]
fn uninjected_manifests_can_be_injected_again() {
    let given = ManifestInputs { namespace: Some("prod".to_owned()), config: injection_config(), ..Default::default() };
    let injected = |manifest: &str| inject::inject_files(&[manifest], &given).remove(0).unwrap().0;
    let values = |text: &str| -> Vec<Value> {
        yaml::split_documents(text).into_iter().filter_map(|one| Some(yaml::parse(one).unwrap()?.value())).collect()
    };
    let own_class_path = MANIFEST.replace("KAFKA_HEAP_OPTS", "CLASSPATH");
    let dedicated = example("dedicated/settings") + "---\n" + &example("dedicated/kafka");
    for manifest in [own_class_path, dedicated, example("attach/kafka")] {
        let first = injected(&manifest);
        let removed = uninjected(&first);
        assert!(first.contains("kraftlet-run") && !removed.contains("kraftlet-run"), "{removed}");
        assert!(!removed.contains("ssl-engine.jar") && !removed.contains("9640"), "{removed}");
        assert_eq!(values(&injected(&removed)), values(&first));
    }
}

#[test]
fn settings_in_other_files_are_found() {
    let folder = tempfile::tempdir().unwrap();
    let (settings, set) = MANIFEST.split_once("---\n").unwrap();
    let deployment = set.replace("kind: StatefulSet", "kind: Deployment");
    let with_tab = settings.replace("  name: events\ndata", "\tname: events\ndata");
    let inject = |files: [&str; 2]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.args(["inject", "--image", "kraftlet:test"]).current_dir(folder.path());
        for (name, text) in ["a.yaml", "b.yaml"].iter().zip(files) {
            std::fs::write(folder.path().join(name), text).unwrap();
            command.args(["-f", name]);
        }
        let output = command.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    };
    let (code, out, output) = inject([set, settings]);
    let (about_ids, report) = output.split_once('\n').unwrap();
    assert_eq!(
        (code, about_ids.contains("no runAsUser"), report),
        (0, true, &*format!("StatefulSet events: injected\n{MARK_NOTE}\n"))
    );
    assert!(INJECTED.ends_with(out.split_once("---\n# The cluster.").unwrap().0));
    let (code, out, output) = inject([&deployment, settings]);
    assert_eq!((code, out), (0, format!("{deployment}---\n{settings}")));
    assert_eq!(
        output,
        format!(
            "warning: a.yaml: Deployment events: its template requests kraftlet, which is added only to StatefulSets and Pods; it is not changed\n\
         Deployment events: skipped: it is not a StatefulSet or a Pod\n{MARK_NOTE}\n"
        )
    );
    let (code, out, output) = inject([&with_tab, set]);
    assert_eq!((code, out.as_str()), (64, ""));
    let want = "b.yaml: StatefulSet events: a document with settings cannot be read: a.yaml: line 5: not YAML";
    assert!(output.contains(want), "{output}");
}

fn example(file: &str) -> String {
    std::fs::read_to_string(format!("manifests/examples/{file}.yaml")).unwrap()
}

#[test]
fn webhook_adds_the_signer_ca_that_inject_does_not_know() {
    let config = InjectionConfig { signer_ca: None, ..injection_config() };
    let given = ManifestInputs { namespace: Some("prod".to_owned()), config, ..ManifestInputs::default() };
    let manifest = example("combined/settings") + "---\n" + &example("combined/kafka");
    let (_, warnings) = inject::inject_files(&[&manifest], &given).remove(0).unwrap();
    assert!(warnings.len() == 1 && warnings[0].ends_with("without the webhook, pass --signer-ca"), "{warnings:?}");
    let refusals = inject::plan_policies(&[&manifest], &given).remove(0).unwrap_err();
    assert_eq!(refusals[0].reason(), Reason::SignerCaMissing);

    let cluster = cluster("certificates: {node: {source: {signer: {}}}}\n");
    let set = ControllingOwner { name: "events", service: Some("events"), namespace: Some("prod") };
    let injected = patched(&pod(), &inject::manage(&pod(), set, &cluster, &given.config).unwrap());
    let admitted = patched(&injected, &manage(&injected, &cluster).unwrap());
    assert_eq!([injected, admitted].map(|pod| pod.to_string().matches(r#""PEM\n""#).count()), [0, 2]);
}

#[test]
fn lines_are_counted_from_the_start_of_the_file() {
    let given = ManifestInputs { file_names: vec!["all.yaml".to_owned()], ..ManifestInputs::default() };
    let check = |second: &str, wrong: &str, want: fn(usize) -> String| {
        let file = format!("{}---\n{second}", example("combined/kafka"));
        let line = 1 + file.lines().position(|line| line.contains(wrong)).unwrap();
        let refusals = inject::inject_files(&[&file], &given).remove(0).unwrap_err();
        assert!(refusals.iter().any(|one| one.to_string().contains(&want(line))), "line {line}: {refusals:?}");
    };
    let settings = example("combined/settings").replace("kafkaVersion", "kafkaVersio");
    check(&settings, "kafkaVersio:", |line| format!("all.yaml:{line}:5: unknown key"));
    check("kind: Pod\nkraftlet.dev/inject: *unknown\n", "*unknown", |line| format!("line {line}: "));
}

#[test]
fn closed_standard_error_does_not_end_inject() {
    let (_, closed) = std::io::pipe().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    let output = command.args(["inject", "-f", "tests/fixtures/inject/combined.yaml"]).stderr(closed).output().unwrap();
    assert!(output.status.success() && !output.stdout.is_empty(), "{output:?}");
}

#[test]
fn settings_without_a_namespace_are_named() {
    let set = example("combined/kafka").replace("\nmetadata:\n", "\nmetadata:\n  namespace: prod\n");
    let refusals = inject::inject_files(&[&set, &example("combined/settings")], &ManifestInputs::default()).remove(0);
    assert!(refusals.unwrap_err()[0].to_string().ends_with("has no namespace, so pass --namespace prod"));
}

#[test]
fn a_signer_ca_with_a_private_key_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("a.yaml"), MANIFEST).unwrap();
    let made = rcgen::generate_simple_self_signed(["signer".to_owned()]).unwrap();
    let (ca, key) = (made.cert.pem(), made.signing_key.serialize_pem());
    let inject = |pem: &str| {
        std::fs::write(folder.path().join("ca.pem"), pem).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.args(["inject", "-f", "a.yaml", "--signer-ca", "ca.pem"]).current_dir(folder.path());
        let output = command.output().unwrap();
        (output.status.code().unwrap(), output.stdout, String::from_utf8(output.stderr).unwrap())
    };
    assert_eq!(inject(&ca).0, 0);
    let (code, printed, message) = inject(&format!("{ca}{key}"));
    assert_eq!((code, printed), (64, Vec::new()));
    let line = ca.lines().count() + 1;
    assert!(message.contains(&format!("ca.pem: line {line}: found a private key in a file of public")), "{message}");
    let secret = key.lines().nth(1).unwrap();
    assert!(!message.contains(secret));
}

#[test]
fn patched_pod_needs_no_second_patch() {
    for more in [
        "",
        "certificates: {node: {source: {signer: {}}}}\n",
        "certificates: {node: {source: {podCertificate: {}}, lifetime: 1h}}\n",
        "certificates: {node: {source: {secret: {name: tls}}}}\nreload: adminApi\n",
        "certificates: {node: {source: {certManager: {issuer: {name: ca}}}}}\n",
        "certificates: {node: {source: {signer: {}}}}\nagent: {events: true}\n",
    ] {
        let cluster = cluster(if more.is_empty() { "certificates: {node: {source: {signer: {}}}}\n" } else { more });
        let first = manage(&pod(), &cluster).unwrap();
        assert!(!first.operations.is_empty());
        let patched = patched(&pod(), &first);
        assert_eq!(manage(&patched, &cluster).unwrap(), InjectionPlan::default(), "{more}");
    }
}

#[test]
fn kafka_can_write_only_the_report_of_its_engine() {
    let run_folder = json!({"name": "kraftlet-run", "mountPath": "/run/kraftlet", "readOnly": true});
    let report = json!({"name": "kraftlet-run", "mountPath": "/run/kraftlet/engine", "subPath": "engine"});
    for (reload, want) in [("engine", vec![&run_folder, &report]), ("adminApi", vec![&run_folder])] {
        let settings = cluster(&format!("certificates: {{node: {{source: {{signer: {{}}}}}}}}\nreload: {reload}\n"));
        let pod = patched(&pod(), &manage(&pod(), &settings).unwrap());
        let mounts = pod["spec"]["containers"][0]["volumeMounts"].as_array().unwrap();
        let found: Vec<&Value> = mounts.iter().filter(|mount| mount["name"] == "kraftlet-run").collect();
        assert_eq!(found, want, "{reload}");
    }
}

#[test]
fn api_server_token_is_mounted_only_where_needed() {
    const SIGNER: &str = "certificates: {node: {source: {signer: {}}}}\n";
    const EVENTS: &str = "certificates: {node: {source: {signer: {}}}}\nagent: {events: true}\n";
    const CERT_MANAGER: &str = "certificates: {node: {source: {certManager: {issuer: {name: ca}}}}}\n";
    for (more, want) in
        [(SIGNER, vec![]), (EVENTS, vec!["kraftlet"]), (CERT_MANAGER, vec!["kraftlet-init", "kraftlet"])]
    {
        let pod = patched(&pod(), &manage(&pod(), &cluster(more)).unwrap());
        let has = |list: &Value| list.as_array().unwrap().iter().any(|one| one["name"] == "kraftlet-api");
        let containers = ["initContainers", "containers"].map(|list| pod["spec"][list].as_array().unwrap());
        let see_it = containers.into_iter().flatten().filter(|one| has(&one["volumeMounts"]));
        let names: Vec<&str> = see_it.map(|one| one["name"].as_str().unwrap()).collect();
        assert_eq!((names, has(&pod["spec"]["volumes"])), (want.clone(), !want.is_empty()), "{more}");
    }
}

/// Injecting a template gives the same result as injecting a pod of that template.
#[test]
fn text_edit_and_json_patch_have_equal_results() {
    let documents: Vec<Value> = yaml::split_documents(INJECTED)
        .into_iter()
        .filter_map(|text| yaml::parse(text).unwrap())
        .map(|node| node.value())
        .collect();
    let set = documents.iter().find(|one| one["kind"] == "StatefulSet").unwrap();
    let before: Vec<Value> = yaml::split_documents(MANIFEST)
        .into_iter()
        .filter_map(|text| yaml::parse(text).unwrap())
        .map(|node| node.value())
        .collect();
    let template = &before.iter().find(|one| one["kind"] == "StatefulSet").unwrap()["spec"]["template"];
    let cluster = cluster("certificates: {node: {source: {secret: {name: events-node-tls}}}}\n");
    let means = InjectionConfig { image: "kraftlet:test".to_owned(), signer_ca: None };
    let owner = ControllingOwner { name: "events", service: Some("events"), namespace: Some("prod") };
    let plan = inject::manage(template, owner, &cluster, &means).unwrap();
    assert_eq!(patched(template, &plan), set["spec"]["template"]);
}

#[test]
fn dropped_restart_policy_is_restored_in_a_manifest() {
    let config = InjectionConfig { image: "kraftlet:test".to_owned(), signer_ca: None };
    let inputs = ManifestInputs { config, ..Default::default() };
    let dropped: String =
        INJECTED.split_inclusive('\n').filter(|line| !line.contains("restartPolicy: Always")).collect();
    let (text, warnings) = inject::inject_files(&[&dropped], &inputs).remove(0).unwrap();
    assert!(warnings.concat().contains("restartPolicy was changed after the injection"), "{warnings:?}");
    // The key is the last one of its container now.
    let sorted_lines = |text: &str| text.lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>();
    assert_eq!(sorted_lines(&text), sorted_lines(INJECTED));
}

const MARK_NOTE: &str = "ConfigMap events: without the webhook, one edit is needed: set `formed: true` once the cluster runs, or no pod can start again";

#[test]
fn report_has_a_line_for_each_object_with_pods() {
    let config = InjectionConfig { image: "kraftlet:test".to_owned(), signer_ca: None };
    let inputs = ManifestInputs { config, ..Default::default() };
    let others = "kind: Pod\nmetadata: {name: a}\n---\nkind: Deployment\nmetadata: {name: b}\nspec: {template: {}}\n";
    let want = [
        MARK_NOTE,
        "StatefulSet events: injected",
        MARK_NOTE,
        "StatefulSet events: unchanged: it already has kraftlet",
        "Pod a: skipped: its pods have no annotation kraftlet.dev/inject: \"true\"",
        "Deployment b: skipped: it is not a StatefulSet or a Pod",
    ];
    assert_eq!(inject::report(&[MANIFEST, INJECTED, others], &inputs), want);
}

#[test]
fn agent_learns_of_config_providers_in_the_command() {
    for (argument, want) in [("config.providers=env", 2), ("num.partitions=2", 0)] {
        let mut pod = pod();
        pod["spec"]["containers"][0]["command"] =
            json!(["kafka-server-start.sh", "/run/kraftlet/server.properties", "--override", argument]);
        let settings = cluster("certificates: {node: {source: {secret: {name: tls}}}}\n");
        let patched = patched(&pod, &manage(&pod, &settings).unwrap());
        assert_eq!(patched["spec"]["initContainers"].to_string().matches("KRAFTLET_OWN_PROVIDERS").count(), want);
    }
}

#[test]
fn agent_gets_the_volume_with_additional_anchors() {
    let settings = cluster("certificates: {node: {source: {secret: {name: tls}}, trust: [/trust/ca.crt]}}\n");
    assert_eq!(manage(&pod(), &settings).unwrap_err().reason().name(), "MountMissing");
    let mount = json!({"name": "trust", "mountPath": "/trust", "readOnly": true});
    let bundle = json!({"clusterTrustBundle": {"name": "company", "path": "ca.crt"}});
    for (kind, source) in [("configMap", json!({"name": "company"})), ("projected", json!({"sources": [bundle]}))] {
        let mut pod = pod();
        pod["spec"]["volumes"].as_array_mut().unwrap().push(json!({"name": "trust", kind: source}));
        pod["spec"]["containers"][0]["volumeMounts"].as_array_mut().unwrap().push(mount.clone());
        for container in patched(&pod, &manage(&pod, &settings).unwrap())["spec"]["initContainers"].as_array().unwrap()
        {
            assert!(container["volumeMounts"].as_array().unwrap().contains(&mount), "{kind}: {container}");
        }
    }
}

#[test]
fn engine_is_added_to_the_last_class_path() {
    let mut pod = pod();
    let variables = ["/x.jar", "/y.jar"].map(|value| json!({"name": "CLASSPATH", "value": value}));
    pod["spec"]["containers"][0]["env"] = json!(variables);
    let plan = manage(&pod, &cluster("certificates: {node: {source: {signer: {}}}}\n")).unwrap();
    assert_eq!(patched(&pod, &plan)["spec"]["containers"][0]["env"][1]["value"], "/run/kraftlet/ssl-engine.jar:/y.jar");
}

#[test]
fn existing_fields_are_kept_with_a_warning() {
    let mut pod = pod();
    pod["metadata"]["annotations"]["kraftlet.dev/accept"] = json!("CommandMismatch");
    pod["spec"]["terminationGracePeriodSeconds"] = json!(900);
    pod["spec"]["securityContext"] = json!({"fsGroup": 5, "runAsUser": 7});
    let container = &mut pod["spec"]["containers"][0];
    container["command"] = json!(["/start", "my.properties"]);
    container["env"] =
        json!([{"name": "CLASSPATH", "value": "/x.jar"}, {"name": "KAFKA_NUM_IO_THREADS", "value": "3"}]);
    container["readinessProbe"] = json!({"tcpSocket": {"port": 9092}});
    container["livenessProbe"] = json!({"tcpSocket": {"port": 9092}});
    container["lifecycle"] = json!({"preStop": {"sleep": {"seconds": 1}}});
    let cluster = cluster("certificates: {node: {source: {signer: {}}}}\n");
    let plan = manage(&pod, &cluster).unwrap();
    let patched = patched(&pod, &plan);
    let found = &patched["spec"]["containers"][0];
    for key in ["command", "readinessProbe", "livenessProbe", "lifecycle"] {
        assert_eq!(found[key], pod["spec"]["containers"][0][key]);
    }
    assert_eq!(found["env"][0]["value"], "/run/kraftlet/ssl-engine.jar:/x.jar");
    assert_eq!(patched["spec"]["terminationGracePeriodSeconds"], 900);
    let security = json!({"fsGroup": 5, "runAsUser": 7, "fsGroupChangePolicy": "OnRootMismatch"});
    assert_eq!(patched["spec"]["securityContext"], security);
    let init = &patched["spec"]["initContainers"][0];
    assert_eq!(init["securityContext"]["runAsUser"], 7);
    assert!(init["env"].as_array().unwrap().contains(&json!({"name": "KAFKA_NUM_IO_THREADS", "value": "3"})));
    assert_eq!(plan.warnings.len(), 4, "{:?}", plan.warnings);
}

#[test]
fn variables_referenced_by_a_property_are_copied() {
    let mut pod = pod();
    let password = json!({"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}});
    let jaas = json!({"name": "KAFKA_SASL_JAAS_CONFIG", "value": "x password=$(PASSWORD) on=$(POD_NAME);"});
    let own = json!({"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
    pod["spec"]["containers"][0]["env"] = json!([own, password, {"name": "OTHER", "value": "1"}, jaas]);
    let plan = manage(&pod, &cluster("certificates: {node: {source: {signer: {}}}}\n")).unwrap();
    let patched = patched(&pod, &plan);
    for ours in patched["spec"]["initContainers"].as_array().unwrap() {
        let env = ours["env"].as_array().unwrap();
        let of = |name: &str| env.iter().filter(|one| one["name"] == name).count();
        assert_eq!((of("POD_NAME"), of("OTHER")), (1, 0));
        assert_eq!(env.iter().rev().take(2).collect::<Vec<_>>(), [&jaas, &password]);
    }
}

#[test]
fn init_gets_the_image_profile() {
    let mut pod = pod();
    pod["spec"]["containers"][0]["image"] = json!("docker.io/bitnami/kafka:4.4.0");
    let variable = |name: &str, value: &str| json!({"name": name, "value": value});
    let retention = variable("KAFKA_CFG_LOG_RETENTION_HOURS", "9");
    let cluster_id = variable("KAFKA_KRAFT_CLUSTER_ID", "Xk3vXo2uTwq9ZQbn0eM1Jw");
    let password = variable("KAFKA_CLIENT_PASSWORDS", "x");
    pod["spec"]["containers"][0]["env"] = json!([retention, cluster_id, password]);
    let cluster = cluster("certificates: {node: {source: {signer: {}}}}\n");
    let plan = manage(&pod, &cluster).unwrap();
    let want = "container kafka: variables without effect (image profile bitnami): KAFKA_CLIENT_PASSWORDS";
    assert_eq!(plan.warnings, [want]);
    for ours in patched(&pod, &plan)["spec"]["initContainers"].as_array().unwrap() {
        let env = ours["env"].as_array().unwrap();
        assert!(env.ends_with(&[variable("KRAFTLET_IMAGE_PROFILE", "bitnami"), retention.clone(), cluster_id.clone()]));
    }
    pod["spec"]["containers"][0]["env"] =
        json!([variable("KAFKA_CFG_NODE_ID", "7"), variable("KAFKA_KRAFT_CLUSTER_ID", "$(ID)")]);
    assert_eq!(
        manage(&pod, &cluster).unwrap_err().to_string(),
        "container kafka: remove these variables; kraftlet new-cluster --from FILE does this for a new cluster, and kubectl kraftlet adopt for a cluster with data:\n  KAFKA_CFG_NODE_ID: `node.id` cannot be set here; its value comes from `pools[].nodeIds` and the pod's ordinal"
    );
}

#[test]
fn guaranteed_pod_keeps_its_qos_class() {
    let check = |resources: Value, want: Value| {
        let mut pod = pod();
        pod["spec"]["containers"][0]["resources"] = resources;
        let patched = patched(&pod, &manage(&pod, &cluster("certificates: {node: {source: {signer: {}}}}\n")).unwrap());
        for ours in patched["spec"]["initContainers"].as_array().unwrap() {
            assert_eq!(ours["resources"], want);
        }
    };
    let burstable = json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}});
    let ours = json!({"cpu": "250m", "memory": "64Mi"});
    let guaranteed = json!({"requests": ours, "limits": ours});
    let (two, three) = (json!({"cpu": "2", "memory": "8Gi"}), json!({"cpu": "3", "memory": "8Gi"}));
    check(json!({"requests": two, "limits": two}), guaranteed.clone());
    check(json!({"limits": two}), guaranteed);
    check(json!({"requests": two, "limits": three}), burstable.clone());
    check(json!({"requests": two, "limits": {"memory": "8Gi"}}), burstable.clone());
    check(json!({}), burstable);
}

#[test]
fn refusal_has_a_reason_and_a_message() {
    let good = cluster("certificates: {node: {source: {signer: {}}}}\n");
    let check = |change: &dyn Fn(&mut Value), reason: &str, message: &str| {
        let mut pod = pod();
        change(&mut pod);
        let refusal = manage(&pod, &good).unwrap_err();
        assert_eq!((refusal.reason().name(), refusal.to_string().as_str()), (reason, message));
    };
    check(
        &|pod| pod["spec"]["containers"][0]["image"] = json!("mine/kafka"),
        "ImageUnknown",
        "container kafka: the image \"mine/kafka\" has no known profile, so its user is unknown; give the container a `runAsUser`, or set the annotation kraftlet.dev/image-profile",
    );
    check(
        &|pod| pod["spec"]["containers"][0]["image"] = json!("apache/kafka-native:4.4.0"),
        "ImageUnknown",
        "container kafka: the image \"apache/kafka-native:4.4.0\" has no known profile, so its user is unknown; give the container a `runAsUser`, or set the annotation kraftlet.dev/image-profile",
    );
    check(
        &|pod| pod["spec"]["containers"][0]["volumeMounts"] = json!([]),
        "MountMissing",
        "container kafka has no mount for /var/lib/kafka/data/log, a log directory in the settings; mount a persistent volume there, or change storage.logDirs",
    );
    check(
        &|pod| {
            pod["spec"]["containers"][0]["env"] = json!([
                {"name": "KAFKA_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                {"name": "KAFKA_LOG_DIRS", "value": "/x"},
                {"name": "KAFKA_PORT", "value": "tcp://10.96.0.7:9092"}
            ]);
        },
        "PropertiesInvalid",
        "container kafka: remove these variables; kraftlet new-cluster --from FILE does this for a new cluster, and kubectl kraftlet adopt for a cluster with data:\n  KAFKA_LOG_DIRS: `log.dirs` cannot be set here; its value comes from `storage`\n  KAFKA_NODE_ID: `node.id` cannot be set here; its value comes from `pools[].nodeIds` and the pod's ordinal",
    );
    check(
        &|pod| pod["spec"]["containers"] = json!([{"name": "a"}, {"name": "b"}]),
        "ContainerNotFound",
        "the pod has no container \"kafka\", only [\"a\", \"b\"]; name Kafka's container with the annotation kraftlet.dev/container",
    );
    check(
        &|pod| pod["spec"]["securityContext"] = json!({"runAsUser": 0}),
        "ContainerRunsAsRoot",
        "container kafka runs as root; set `runAsUser` to a value above 0",
    );
    check(
        &|pod| pod["metadata"]["annotations"]["kraftlet.dev/image-profile"] = json!("redpanda"),
        "AnnotationInvalid",
        "annotation kraftlet.dev/image-profile is \"redpanda\", expected one of apache, confluent, bitnami, kubedb, strimzi",
    );
    check(
        &|pod| pod["metadata"]["labels"]["kraftlet.dev/cluster"] = json!("orders"),
        "LabelMismatch",
        "label kraftlet.dev/cluster is \"orders\"; set it to \"events\", the name of the cluster, or remove it",
    );
    check(
        &|pod| pod["spec"]["containers"] = json!(["kafka"]),
        "ContainerNotFound",
        "the pod has no container \"kafka\", only []; name Kafka's container with the annotation kraftlet.dev/container",
    );
    check(
        &|pod| {
            pod["spec"]["securityContext"] = json!({"runAsUser": 0});
            pod["metadata"]["labels"]["kraftlet.dev/cluster"] = json!("orders");
        },
        "ContainerRunsAsRoot",
        "container kafka runs as root; set `runAsUser` to a value above 0\nlabel kraftlet.dev/cluster is \"orders\"; set it to \"events\", the name of the cluster, or remove it",
    );
    let set = ControllingOwner { name: "events", service: Some("other"), namespace: None };
    let refusal = inject::manage(&pod(), set, &good, &injection_config()).unwrap_err();
    assert_eq!(refusal.reason().name(), "ServiceNameMismatch");
    let set = ControllingOwner { name: "other", service: Some("events"), namespace: None };
    assert_eq!(
        inject::manage(&pod(), set, &good, &injection_config()).unwrap_err().reason().name(),
        "StatefulSetUnknown"
    );
}

#[test]
fn accept_annotation_turns_refusal_into_warning() {
    let formed = cluster("certificates: {node: {source: {signer: {}}}}\nformed: true\n");
    let young = cluster("certificates: {node: {source: {signer: {}}}}\n");
    let check = |cluster: &Cluster, change: &dyn Fn(&mut Value), reason: &str, message: &str| {
        let mut pod = pod();
        change(&mut pod);
        let refusal = manage(&pod, cluster).unwrap_err();
        let how = format!("; if this is intended, accept it with the annotation kraftlet.dev/accept: {reason}");
        assert_eq!((refusal.reason().name(), refusal.to_string()), (reason, format!("{message}{how}")));
        pod["metadata"]["annotations"]["kraftlet.dev/accept"] = json!(format!("Other, {reason}"));
        assert_eq!(manage(&pod, cluster).unwrap().warnings, [message]);
    };
    let command = |pod: &mut Value| pod["spec"]["containers"][0]["command"] = json!(["bash", "-c", "exec x"]);
    let message = "container kafka: its command does not name /run/kraftlet/server.properties, which Kafka must be started with; remove command and args";
    check(&young, &command, "CommandMismatch", message);
    let disk = |pod: &mut Value| pod["spec"]["volumes"][0] = json!({"name": "data", "emptyDir": {}});
    let message =
        "container kafka keeps Kafka's logs on the volume data, an emptyDir, so they are deleted with the pod";
    check(&formed, &disk, "DiskEphemeral", message);
    // A test cluster may have such disks.
    let mut pod = pod();
    disk(&mut pod);
    assert_eq!(manage(&pod, &young).unwrap().warnings, [message]);
}

#[test]
fn secret_needs_the_annotation_of_the_pod() {
    let settings = cluster("certificates: {node: {source: {secret: {name: passwords}}}}\n");
    let mut pod = pod();
    let refusal = manage(&pod, &settings).unwrap_err();
    let want = "certificate node: the settings take it from the Secret passwords, which the pod does not allow; add the annotation kraftlet.dev/secrets: passwords";
    assert_eq!((refusal.reason().name(), refusal.to_string().as_str()), ("SecretNotAllowed", want));
    pod["metadata"]["annotations"]["kraftlet.dev/secrets"] = json!("tls,passwords");
    assert!(manage(&pod, &settings).is_ok());
}

#[test]
fn other_kafka_release_and_host_network_are_warnings() {
    let mut pod = pod();
    pod["spec"]["containers"][0]["image"] = json!("confluentinc/cp-kafka:7.9.1");
    pod["spec"]["hostNetwork"] = json!(true);
    let plan = manage(&pod, &cluster("certificates: {node: {source: {signer: {}}}}\n")).unwrap();
    assert!(json!(plan.operations).to_string().contains(r#"{"name":"KRAFTLET_IMAGE_RELEASE","value":"3.9"}"#));
    assert_eq!(
        plan.warnings,
        [
            "container kafka: the image confluentinc/cp-kafka:7.9.1 has Kafka 3.9, but the settings have kafkaVersion 4.4.0",
            "the pod has hostNetwork: any process on its machine can request a stop or a renewal on port 9641"
        ]
    );
}

#[test]
fn fields_changed_after_injection_are_restored() {
    let settings = cluster("certificates: {node: {source: {secret: {name: tls}}}}\n");
    let injected = patched(&pod(), &manage(&pod(), &settings).unwrap());
    let check = |change: &dyn Fn(&mut Value), want: &[&str]| {
        let mut changed = injected.clone();
        change(&mut changed);
        let plan = manage(&changed, &settings).unwrap();
        assert_eq!(plan.warnings, want);
        let repaired = patched(&changed, &plan);
        assert_eq!(manage(&repaired, &settings).unwrap(), InjectionPlan::default());
        repaired
    };
    // A webhook that is built on an old API drops the fields that it does not know.
    let drop_policy = |pod: &mut Value| {
        pod["spec"]["initContainers"][1].as_object_mut().unwrap().remove("restartPolicy").unwrap();
    };
    let warning = "initContainers kraftlet: restartPolicy was changed after the injection and has been restored";
    assert_eq!(check(&drop_policy, &[warning]), injected);
    let other_volume = |pod: &mut Value| pod["spec"]["volumes"][1] = json!({"name": "kraftlet-run", "emptyDir": {}});
    let warning = "volumes kraftlet-run: source was changed after the injection and has been restored";
    assert_eq!(check(&other_volume, &[warning]), injected);
    let old_hook = |pod: &mut Value| {
        let get = json!({"httpGet": {"path": "/v1/prestop", "port": 9640}});
        pod["spec"]["containers"][0]["lifecycle"]["preStop"] = get;
    };
    let warning = "container kafka: the preStop hook was changed after the injection and has been restored";
    assert_eq!(check(&old_hook, &[warning]), injected);
    // Other webhooks may add to it, and a registry may be mirrored.
    let added = |pod: &mut Value| {
        let sidecar = &mut pod["spec"]["initContainers"][1];
        sidecar["env"].as_array_mut().unwrap().push(json!({"name": "REGION", "value": "x"}));
        sidecar["image"] = json!("mirror.example/kraftlet:test");
        sidecar["terminationMessagePath"] = json!("/dev/termination-log");
    };
    check(&added, &[]);
    // What another version has injected stays, except for fields that every version needs.
    let older = |pod: &mut Value| {
        pod["metadata"]["annotations"]["kraftlet.dev/injected"] = json!("0.0.1");
        pod["spec"]["initContainers"][1]["args"] = json!(["serve"]);
        drop_policy(pod);
    };
    let mut changed = injected.clone();
    older(&mut changed);
    let plan = manage(&changed, &settings).unwrap();
    assert_eq!(plan.warnings.len(), 2, "{:?}", plan.warnings);
    let repaired = &patched(&changed, &plan)["spec"]["initContainers"][1];
    assert_eq!((&repaired["args"], &repaired["restartPolicy"]), (&json!(["serve"]), &json!("Always")));
}

#[test]
fn attached_pod_gets_only_the_sidecar() {
    let mut pod = pod();
    pod["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "passwords"}}]);
    pod["metadata"]["annotations"] = json!({
        "kraftlet.dev/inject": "true", "kraftlet.dev/mode": "attach", "kraftlet.dev/kafka-version": "4.4.0",
        "kraftlet.dev/server-properties": "/var/lib/kafka/data/kafka.properties"
    });
    let question = admission_request("pods", &pod, &Value::Null);
    let InjectionRequest::Attach(attach) = inject::requested_injection(&question).unwrap() else {
        panic!("not attached")
    };
    let plan = inject::plan_attached(&question, &attach, &injection_config()).unwrap();
    let patched = patched(&pod, &plan);
    assert_eq!(patched["spec"]["containers"][0].get("command"), None);
    let added = patched["spec"]["initContainers"].as_array().unwrap();
    assert_eq!(added.len(), 1);
    assert_eq!(added[0]["args"], json!(["sidecar"]));
    assert_eq!(added[0].get("envFrom"), None);
    assert!(added[0]["volumeMounts"].as_array().unwrap().iter().skip(1).all(|mount| mount["readOnly"] == true));
    let again = AdmissionRequest { object: patched, ..question };
    assert_eq!(inject::plan_attached(&again, &attach, &injection_config()).unwrap(), InjectionPlan::default());
}

#[test]
fn containers_added_by_other_webhooks_are_ignored() {
    let proxy = json!({"name": "proxy", "image": "example/proxy:1"});
    let mut managed = pod();
    managed["spec"]["containers"][0]["name"] = json!("broker");
    managed["spec"]["securityContext"] = json!({"runAsUser": 7});
    managed["spec"]["containers"][0]["command"] = json!(["x", "/run/kraftlet/server.properties"]);
    let mut attached = managed.clone();
    attached["metadata"]["annotations"] = json!({
        "kraftlet.dev/inject": "true", "kraftlet.dev/mode": "attach",
        "kraftlet.dev/server-properties": "/var/lib/kafka/data/kafka.properties"
    });
    let good = Arc::new(cluster("certificates: {node: {source: {signer: {}}}}\n"));
    let planned = |pod: &Value| {
        let question = admission_request("pods", pod, &Value::Null);
        match inject::requested_injection(&question).unwrap() {
            InjectionRequest::Attach(attach) => inject::plan_attached(&question, &attach, &injection_config()),
            _ => validation::plan_managed(&question, Ok(Arc::clone(&good)), &injection_config()),
        }
    };
    for image in ["apache/kafka:4.4.0", "example/broker:1"] {
        for pod in [&managed, &attached] {
            let mut pod = pod.clone();
            pod["spec"]["containers"][0]["image"] = json!(image);
            let mut patched = patched(&pod, &planned(&pod).unwrap());
            patched["spec"]["containers"].as_array_mut().unwrap().insert(0, proxy.clone());
            assert_eq!(planned(&patched).unwrap(), InjectionPlan::default(), "{image}");
            // The other container was added before the injection.
            pod["spec"]["containers"].as_array_mut().unwrap().insert(0, proxy.clone());
            assert_eq!(planned(&pod).is_ok(), image != "example/broker:1");
        }
    }
    let set = |pod: &Value| {
        let template = json!({"metadata": pod["metadata"], "spec": pod["spec"]});
        let mut set = stateful_set(3);
        set["spec"]["template"] = template;
        set
    };
    let doubt = "container broker is assumed to be Kafka's because it is the only one; if webhooks add containers to the pods, name it with the annotation kraftlet.dev/container";
    for mut pod in [managed, attached] {
        assert_eq!(warnings_for(&set(&pod), &good), [] as [String; 0]);
        pod["spec"]["containers"][0]["image"] = json!("example/broker:1");
        assert_eq!(warnings_for(&set(&pod), &good), [doubt]);
    }
}

/// The result of the admission of a new StatefulSet.
fn warnings_for(set: &Value, cluster: &Arc<Cluster>) -> Vec<String> {
    let question = admission_request("statefulsets", set, &Value::Null);
    let plan = match inject::requested_injection(&question).unwrap() {
        InjectionRequest::Attach(attach) => inject::plan_attached(&question, &attach, &injection_config()),
        _ => validation::plan_managed(&question, Ok(Arc::clone(cluster)), &injection_config()),
    };
    plan.unwrap().warnings
}

fn admission_request(resource: &str, object: &Value, old: &Value) -> AdmissionRequest {
    let review = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {
            "uid": "u-1", "resource": {"group": "", "version": "v1", "resource": resource}, "namespace": "prod",
            "operation": "CREATE", "object": object, "oldObject": old
        }
    });
    inject::parse_review(review.to_string().as_bytes()).unwrap()
}

fn config_map(yaml: &str) -> Value {
    json!({"metadata": {"name": "events"}, "data": {"cluster.yaml": yaml}})
}

fn review_settings(new: &Value, old: &Value) -> Result<(), manifest::InjectionRefusal> {
    let requested = inject::requested_injection(&admission_request("configmaps", new, old))?;
    assert_eq!(requested, InjectionRequest::NotRequested);
    let Ok(before) = manifest::parse_settings(old) else { return Ok(()) };
    validation::review_in_empty_namespace(&before, &*manifest::parse_settings(new)?, [old, new], "prod").map(drop)
}

#[test]
fn settings_are_validated_at_admission() {
    let check = |now: &str, before: Option<&str>, want: Result<(), &str>| {
        let old = before.map_or(Value::Null, config_map);
        let found = review_settings(&config_map(now), &old);
        assert_eq!(found.map_err(|refusal| refusal.to_string()), want.map_err(str::to_owned));
    };
    check(SETTINGS, None, Ok(()));
    check(SETTINGS, Some(SETTINGS), Ok(()));
    check(SETTINGS, Some("broken"), Ok(()));
    let other = SETTINGS.replace("Xk3vXo2uTwq9ZQbn0eM1Jw", "AAAAXo2uTwq9ZQbn0eM1Jw");
    check(
        &other,
        Some(SETTINGS),
        Err(
            "clusterId would change from Xk3vXo2uTwq9ZQbn0eM1Jw to AAAAXo2uTwq9ZQbn0eM1Jw; it is written on every disk and can never change",
        ),
    );
    let moved = SETTINGS.replace("replicas: 3", "replicas: 3, nodeIds: {first: 10}");
    check(
        &moved,
        Some(SETTINGS),
        Err(
            "pools[].nodeIds: the first node id of pool events would change from 0 to 10; node ids are written on the disks",
        ),
    );
    let with_replicas = |count: u32| SETTINGS.replace("replicas: 3", &format!("replicas: {count}"));
    check(&with_replicas(4), Some(SETTINGS), Ok(()));
    check(&with_replicas(2), Some(SETTINGS), Ok(()));
    let largest = |count: u32| with_replicas(count).replace("}\n", ", nodeIds: {last: 9999}}\n");
    check(&largest(9_999), Some(&largest(10_000)), Ok(()));
    // The pods 1, 2 and 3 have the node ids of 0, 1 and 2 in the new settings.
    check(
        &SETTINGS.replace("replicas: 3", "replicas: 3, nodeIds: {first: 1}"),
        Some(&SETTINGS.replace("replicas: 3", "replicas: 3, ordinalsStart: 1")),
        Err(
            "pools[].replicas: 2 controllers would be added or removed at once, and committed records could be lost: change one at a time, so scale to 4 first. If the cluster has never run, delete the ConfigMap and create it again",
        ),
    );
    // Two new controllers would be a majority without any record of the first one.
    check(
        SETTINGS,
        Some(&with_replicas(1)),
        Err(
            "pools[].replicas: 2 controllers would be added or removed at once, and committed records could be lost: change one at a time, so scale to 2 first. If the cluster has never run, delete the ConfigMap and create it again",
        ),
    );
    let dynamic = |count: u32| format!("{}formed: true\nquorum: {{type: dynamic}}\n", with_replicas(count));
    check(&dynamic(5), Some(&dynamic(1)), Ok(()));
    check(&dynamic(3), Some(&dynamic(5)), Ok(()));
    check(
        &dynamic(1),
        Some(&dynamic(3)),
        Err(
            "pools[].replicas: only 1 of 3 controllers would remain: keep at least half of them in each step, so scale to 2 first. If the cluster has never run, delete the ConfigMap and create it again",
        ),
    );
    let single = with_replicas(1);
    let changed = format!("{single}quorum: {{type: dynamic}}\n");
    check(
        &changed,
        Some(&single),
        Err(
            "quorum.type would change, and the controllers of a static quorum would lose their votes at their next restart. If the cluster has run, first run kubectl kraftlet upgrade --dynamic-quorum. Then set the annotation kraftlet.dev/accept: QuorumTypeChanged on the ConfigMap",
        ),
    );
    let mut accepted = config_map(&changed);
    accepted["metadata"]["annotations"] = json!({"kraftlet.dev/accept": "QuorumTypeChanged"});
    assert_eq!(review_settings(&accepted, &config_map(&single)), Ok(()));
    let refusal = inject::requested_injection(&admission_request("configmaps", &config_map("name: x\n"), &Value::Null))
        .unwrap_err();
    assert!(refusal.to_string().starts_with("ConfigMap events, cluster.yaml:1:1"), "{refusal}");
}

fn stateful_set(replicas: u32) -> Value {
    json!({
        "metadata": {"name": "events"},
        "spec": {
            "replicas": replicas, "serviceName": "events", "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "OnDelete"}, "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
            "template": {"metadata": pod()["metadata"], "spec": pod()["spec"]}
        }
    })
}

#[test]
fn stateful_set_is_validated_at_admission() {
    let set = stateful_set;
    let good: Arc<Cluster> = Arc::new(cluster("certificates: {node: {source: {signer: {}}}}\n"));
    let evaluate_with = |set: &Value, settings: &Arc<Cluster>| {
        let question = admission_request("statefulsets", set, &Value::Null);
        let requested = inject::requested_injection(&question).unwrap();
        assert_eq!(requested, InjectionRequest::Manage { cluster: "events".to_owned() });
        validation::plan_managed(&question, Ok(Arc::clone(settings)), &injection_config())
    };
    let evaluate = |set: &Value| evaluate_with(set, &good);
    assert_eq!(evaluate(&set(3)), Ok(InjectionPlan::default()));
    assert_eq!(evaluate(&set(1)).unwrap().warnings.len(), 1);
    assert_eq!(evaluate(&set(4)).unwrap_err().reason().name(), "ReplicasMismatch");
    for (strategy, want) in
        [("OnDelete", None), ("RollingUpdate", None), ("Recreate", Some("UpdateStrategyUnsupported"))]
    {
        let mut changed = set(3);
        changed["spec"]["updateStrategy"] = json!({"type": strategy});
        assert_eq!(evaluate(&changed).err().map(|refusal| refusal.reason().name()), want);
    }
    let dynamic = "quorum: {type: dynamic}\nformed: true\ncertificates: {node: {source: {signer: {}}}}\n";
    assert_eq!(evaluate_with(&set(4), &Arc::new(cluster(dynamic))).unwrap().warnings.len(), 1);
    let scaled = |set_before: u32, set_after: &Value| {
        let request = admission_request("statefulsets", set_after, &set(set_before));
        validation::plan_managed(&request, Ok(Arc::clone(&good)), &injection_config())
    };
    assert_eq!(scaled(3, &set(2)).unwrap_err().reason().name(), "ReplicasBelowSettings");
    assert!(scaled(2, &set(2)).is_ok());
    let mut shifted = set(3);
    shifted["spec"]["ordinals"] = json!({"start": 2});
    assert_eq!(scaled(3, &shifted).unwrap_err().reason().name(), "NodeIdsChanged");
    let mut deleting = set(3);
    deleting["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    assert_eq!(evaluate(&deleting).unwrap().warnings.len(), 1);
    for (replicas, annotations) in [
        (0, json!({"kraftlet.dev/stopped-replicas": "3"})),
        (2, json!({"kraftlet.dev/accept": "ReplicasBelowSettings"})),
    ] {
        let mut stopped = set(replicas);
        stopped["metadata"]["annotations"] = annotations;
        assert!(scaled(3, &stopped).is_ok());
        stopped["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
        assert!(scaled(3, &stopped).unwrap_err().to_string().contains("would delete the disks"));
    }
    let mut rolling = set(3);
    rolling["spec"]["updateStrategy"] = json!({"type": "RollingUpdate"});
    assert_eq!(evaluate(&rolling), Ok(InjectionPlan::default()));
    let injected = inject::plan_template(&rolling, None, &good, &injection_config(), Default::default());
    assert!(injected.unwrap().warnings[0].starts_with("without kraftlet's webhook, a rolling update of StatefulSet"));
    let mut ordered = set(3);
    ordered["spec"]["podManagementPolicy"] = json!("OrderedReady");
    assert_eq!(evaluate(&ordered).unwrap().warnings.len(), 1);
}

#[test]
fn stateful_set_may_be_applied_before_its_settings() {
    let (set, good) = (stateful_set, Arc::new(cluster("certificates: {node: {source: {signer: {}}}}\n")));
    let question = admission_request("statefulsets", &set(3), &Value::Null);
    let early =
        validation::plan_managed(&question, Err(manifest::settings_missing("prod", "events")), &injection_config());
    assert_eq!(
        early.unwrap().warnings,
        ["there is no ConfigMap events in namespace prod with the settings under the key cluster.yaml"]
    );
    let changed = self::admission_request("statefulsets", &set(3), &set(3));
    let late =
        validation::plan_managed(&changed, Err(manifest::settings_missing("prod", "events")), &injection_config());
    assert_eq!(late.unwrap_err().reason().name(), "SettingsMissing");
    // A dry run stores no settings, and the StatefulSet may be applied before the settings in the same folder.
    let missing = || Err(manifest::settings_missing("prod", "events"));
    let dry = AdmissionRequest { dry_run: true, ..changed };
    assert_eq!(validation::plan_managed(&dry, missing(), &injection_config()).unwrap().warnings.len(), 1);
    let mut plain = set(3);
    plain["spec"]["template"]["metadata"]["annotations"] = json!({});
    let first = self::admission_request("statefulsets", &set(3), &plain);
    assert_eq!(validation::plan_managed(&first, missing(), &injection_config()).unwrap().warnings.len(), 1);
    let without_key = manifest::parse_settings(&json!({"metadata": {"name": "events"}, "data": {"a": "b"}}));
    let wrong = validation::plan_managed(&question, without_key, &injection_config()).unwrap_err();
    assert_eq!(
        (wrong.reason().name(), wrong.to_string().as_str()),
        ("SettingsMissing", "ConfigMap events has no key cluster.yaml: put the settings under that key")
    );
    // The signer may be installed next. Pods are refused until then.
    let without = InjectionConfig { signer_ca: None, ..injection_config() };
    let decide = |question| validation::plan_managed(question, Ok(Arc::clone(&good)), &without);
    assert_eq!(
        decide(&question).unwrap().warnings,
        ["pods are refused until the signer is installed, because the signer's CA is unknown"]
    );
    let mut member = pod();
    member["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps.k8s.appscode.com/v1", "kind": "PetSet", "name": "events", "controller": true}]);
    member["spec"]["subdomain"] = json!("events");
    assert_eq!(
        decide(&self::admission_request("pods", &member, &Value::Null)).unwrap_err().reason().name(),
        "SignerCaMissing"
    );
}

#[test]
fn pod_with_too_many_mounts_is_refused() {
    let needs = |count: usize| {
        let mut asking = pod();
        let mount = |number| json!({"name": "data", "mountPath": format!("/{number}")});
        asking["spec"]["containers"][0]["volumeMounts"] = (0..count).map(mount).collect();
        inject::requested_injection(&admission_request("pods", &asking, &Value::Null))
            .map(drop)
            .map_err(|refusal| refusal.to_string())
    };
    assert_eq!(needs(256), Ok(()));
    assert_eq!(needs(257), Err("the pod has 257 volumeMounts, expected at most 256".to_owned()));
}

#[test]
fn review_response_has_a_bounded_size() {
    let long = "\u{7f}".repeat(1 << 20);
    let mut asking = pod();
    asking["metadata"]["annotations"]["kraftlet.dev/inject"] = json!(long);
    let outcome = inject::requested_injection(&admission_request("pods", &asking, &Value::Null))
        .map(|_| InjectionPlan::default());
    assert!(outcome.is_err() && inject::render_review("u-1", &outcome).len() < 8192);
    let review = json!({"apiVersion": "admission.k8s.io/v1", "request": {"uid": long, "resource": {}, "object": {}}});
    let refused = inject::parse_review(review.to_string().as_bytes()).unwrap_err();
    assert_eq!(refused.to_string(), "the uid of the review has 1048576 bytes, expected at most 128");
}

#[test]
fn review_response_has_the_format_of_kubernetes() {
    let answer = |outcome: &Result<InjectionPlan, InjectionRefusal>| -> Value {
        serde_json::from_slice(&inject::render_review("u-1", outcome)).unwrap()
    };
    let good = cluster("certificates: {node: {source: {signer: {}}}}\n");
    let plan = manage(&pod(), &good).unwrap();
    let output = answer(&Ok(plan.clone()));
    assert_eq!((&output["kind"], &output["response"]["uid"]), (&json!("AdmissionReview"), &json!("u-1")));
    assert_eq!(output["response"]["patchType"], "JSONPatch");
    let patch = STANDARD.decode(output["response"]["patch"].as_str().unwrap()).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&patch).unwrap(), serde_json::to_value(&plan.operations).unwrap());
    let output = answer(&Ok(InjectionPlan::default()));
    assert_eq!(output["response"], json!({"uid": "u-1", "allowed": true}));
    let output = answer(&Err(InjectionRefusal::new(Reason::MountMissing, "a message")));
    assert_eq!(
        output["response"],
        json!({"uid": "u-1", "allowed": false,
               "status": {"code": 400, "reason": "MountMissing", "message": "kraftlet: a message"}})
    );
    for bytes in [
        &b""[..],
        b"{}",
        b"[]",
        b"{\"apiVersion\":\"admission.k8s.io/v1beta1\",\"request\":{\"uid\":\"\",\"resource\":{}}}",
    ] {
        assert!(inject::parse_review(bytes).is_err());
    }
}

fn proptest_cases() -> u32 {
    std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(32)
}

proptest! {
    // A pod takes tens of milliseconds in a debug build. PROPTEST_CASES sets a higher number.
    #![proptest_config(ProptestConfig::with_cases(proptest_cases()))]

    /// No pod makes the webhook panic, and what was added is never added again.
    #[test]
    fn any_pod_is_answered(spec in any_json(), name in "[a-z]{1,8}") {
        let mut pod = pod();
        pod["spec"]["containers"][0][&name] = spec.clone();
        pod["spec"][&name] = spec;
        let good = cluster("certificates: {node: {source: {signer: {}}}}\n");
        if let Ok(plan) = manage(&pod, &good) {
            let patched = patched(&pod, &plan);
            prop_assert_eq!(manage(&patched, &good).map(|plan| plan.operations), Ok(Vec::new()));
            // The same for a manifest as text.
            let mut text = String::from("---\n");
            for (key, value) in pod.as_object().unwrap() {
                kraftlet::base::yaml::write_entry(&mut text, 0, key, value);
            }
            let changed = inject::change_text(&text, yaml::ManifestFormat::Yaml, &pod, &patched, []);
            let Some(inject::ChangedText::Edited(text)) = changed else { panic!("{changed:?}") };
            prop_assert_eq!(yaml::parse(&text).unwrap().unwrap().value(), patched, "{}", text);
        }
    }

    /// Any value is read as it was written.
    #[test]
    fn a_written_value_is_read_again(value in any_json()) {
        let mut text = String::new();
        kraftlet::base::yaml::write_entry(&mut text, 0, "key", &value);
        let read = yaml::parse(&text).unwrap().unwrap().value();
        prop_assert_eq!(&read["key"], &value, "{}", text);
    }

    /// Text that is not YAML causes no panic.
    #[test]
    fn any_text_is_read_or_refused(text in "[ a-c:{}\\[\\],\\-\\n#&*!|>'\"0-9\\x00-\\x1f]{0,60}") {
        let _ = yaml::parse(&text);
        let _ = inject::inject_files(&[&text], &ManifestInputs::default());
        let format = yaml::ManifestFormat::Yaml;
        let old = format.value_of(&text).unwrap_or_default();
        for new in [json!({}), json!({"b": [1]}), json!({"a": {"c": 1}}), json!(["a"]), json!([[], "b", 1])] {
            let _ = inject::change_text(&text, format, &old, &new, []);
        }
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        "[ -~\\n]{0,12}".prop_map(Value::from),
        "(yes|no|true|null|~|0x1f|1e3|.inf|-|---|#|: |a: b|\u{e9})".prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 24, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map("[a-z/.~ ]{1,6}", inner, 0..4)
                .prop_map(|map| Value::Object(map.into_iter().collect())),
        ]
    })
}
