//! Tests the manifests: each can be parsed, uses existing commands and variables, and has the documented permissions.
#![allow(clippy::unwrap_used, reason = "a test stops loudly")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use kraftlet::base::yaml;
use kraftlet::kubernetes::TRUST_CONFIG_MAP;
use kraftlet::manifest;

fn files() -> Vec<PathBuf> {
    let manifests = Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests");
    let mut folders = ["install", "chart/objects", "examples"].map(|folder| manifests.join(folder)).to_vec();
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            // These have the Deployments of applications, which the case kubernetes/pipeline runs.
            if path.ends_with("examples/connect") || path.ends_with("examples/streams") {
                continue;
            }
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "yaml") {
                files.push(path);
            }
        }
    }
    assert!(files.len() > 15, "found only {files:?}");
    files
}

fn objects() -> Vec<(PathBuf, Value)> {
    let mut objects = Vec::new();
    for file in files() {
        let text = fs::read_to_string(&file).unwrap();
        for document in yaml::split_documents(&text) {
            let read = yaml::parse(document);
            assert!(read.is_ok(), "{}: {read:?}", file.display());
            objects.extend(read.unwrap().map(|node| (file.clone(), node.value())));
        }
    }
    objects
}

fn help(command: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_kraftlet")).args([command, "--help"]).output().unwrap();
    assert!(output.status.success(), "there is no command {command}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn deployments_use_existing_commands_and_variables() {
    let mut found = 0;
    for (file, object) in objects() {
        if object["kind"] != "Deployment" {
            continue;
        }
        found += 1;
        let container = &object["spec"]["template"]["spec"]["containers"][0];
        let help = help(container["args"][0].as_str().unwrap());
        for variable in container["env"].as_array().unwrap() {
            let name = variable["name"].as_str().unwrap();
            assert!(help.contains(&format!("[env: {name}")), "{}: {name} is not read", file.display());
        }
    }
    assert_eq!(found, 2);
}

#[test]
fn settings_of_the_examples_are_valid() {
    let mut found = 0;
    for (file, object) in objects() {
        if object["kind"] == "ConfigMap" && object["data"].get("cluster.yaml").is_some() {
            found += 1;
            let settings = manifest::parse_settings(&object);
            assert!(settings.is_ok(), "{}: {}", file.display(), settings.unwrap_err());
        }
    }
    assert_eq!(found, 4);
}

fn new_cluster(flags: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    let output = command.args(["new-cluster", "--name", "events"]).args(flags).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// An object without resources and placement, which the examples lack so that they run on a small machine.
fn without_sizing(mut object: Value) -> Value {
    if let Some(pod) = object.pointer_mut("/spec/template/spec") {
        pod.as_object_mut().unwrap().retain(|key, _| key != "topologySpreadConstraints" && key != "affinity");
        pod["containers"][0].as_object_mut().unwrap().retain(|key, _| key != "env" && key != "resources");
    }
    object
}

/// A pod can run only where its disk is, and the scheduler does not consider that when it counts machines.
#[test]
fn new_cluster_prefers_a_spread_and_requires_none() {
    let printed = new_cluster(&["--mode", "dedicated", "-o", "statefulset"]);
    assert!(!printed.contains(": DoNotSchedule") && !printed.contains("requiredDuringScheduling"), "{printed}");
    for key in ["kubernetes.io/hostname", "topology.kubernetes.io/zone"] {
        assert_eq!(printed.matches(&format!("topologyKey: {key}")).count(), 2, "{printed}");
    }
}

#[test]
fn dedicated_controllers_get_their_own_size() {
    let sizes = |flags: &str| {
        let printed = new_cluster(&Vec::from_iter(format!("--mode dedicated -o statefulset {flags}").split(' ')));
        let lines = printed.lines().filter_map(|line| line.trim().strip_prefix("requests: "));
        lines.collect::<Vec<_>>().join(" ").replace('"', "")
    };
    assert_eq!(
        sizes("--memory 16Gi --storage 1Ti --controller-storage 20Gi"),
        "{cpu: 500m, memory: 2Gi} {storage: 20Gi} {cpu: 500m, memory: 16Gi} {storage: 1Ti}"
    );
    assert_eq!(
        sizes("--memory 1.5G --cpu 100m"),
        "{cpu: 100m, memory: 1.5G} {storage: 10Gi} {cpu: 100m, memory: 1.5G} {storage: 10Gi}"
    );
    for wrong in [
        "--memory=4",
        "--memory=4GB",
        "--memory=4g",
        "--memory=500Mi",
        "--cpu=0",
        "--cpu=inf",
        "--cpu=1Gi",
        "--storage=10GB",
        "--storage=100",
    ] {
        assert_eq!(sizes(wrong), "", "{wrong}");
    }
}

#[test]
fn new_cluster_prints_only_names_and_tags_that_exist() {
    assert!(new_cluster(&["-o", "all", "--kafka-version", "4.1"]).contains("image: apache/kafka:4.1.0\n"));
    for (name, want) in [("a".repeat(52), true), ("a".repeat(53), false), ("my.kafka".to_owned(), false)] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        let output = command.args(["new-cluster", "-o", "all", "--name", &name]).output().unwrap();
        assert_eq!(output.status.success(), want, "{name}");
    }
}

#[test]
fn new_cluster_prints_the_objects_of_the_examples() {
    let sorted_objects = |text: &str| {
        // Each cluster has another id.
        let lines = text.lines().filter(|line| !line.contains("clusterId"));
        let text: String = lines.map(|line| format!("{}\n", line.split(" # set to").next().unwrap())).collect();
        let objects = yaml::split_documents(&text).into_iter().filter_map(|document| yaml::parse(document).unwrap());
        let mut objects: Vec<String> = objects.map(|object| without_sizing(object.value()).to_string()).collect();
        objects.sort();
        objects
    };
    let read = |file: &str| fs::read_to_string(format!("manifests/examples/{file}.yaml")).unwrap();
    let (combined, token) = (read("combined/kafka"), "automountServiceAccountToken: false");
    // As the patch in its kustomization.yaml.
    let with_account = combined.replace(token, &format!("{token}\n      serviceAccountName: events"));
    for (flag, files) in [
        ("--mode=combined", [read("combined/settings"), combined.clone()].to_vec()),
        ("--mode=dedicated", [read("dedicated/settings"), read("dedicated/kafka")].to_vec()),
        ("--source=pod-certificate", [read("pod-certificates/settings"), combined.clone()].to_vec()),
        ("--source=cert-manager", [read("cert-manager/settings"), read("cert-manager/rbac"), with_account].to_vec()),
    ] {
        assert_eq!(sorted_objects(&new_cluster(&[flag, "-o", "all"])), sorted_objects(&files.join("---\n")), "{flag}");
    }
    assert_eq!(sorted_objects(&new_cluster(&["-o", "statefulset"])), sorted_objects(&combined));
}

#[test]
fn manifests_of_the_other_sources_are_injected() {
    for source in ["pod-certificate", "cert-manager", "secret"] {
        let mut inject = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        inject.args(["inject", "-f", "-", "-n", "prod"]).write_stdin(new_cluster(&["--source", source, "-o", "all"]));
        assert!(String::from_utf8_lossy(&inject.assert().success().get_output().stdout).contains("kraftlet-init"));
    }
}

#[test]
fn new_cluster_has_the_listeners_of_the_scram_guide() {
    let (_, guide) = include_str!("../../docs/how-to/sasl.md").split_once("## SCRAM").unwrap();
    let listener = guide.lines().find(|line| line.contains("name: LOGIN")).unwrap();
    assert!(new_cluster(&["--listeners", "mtls,scram"]).contains(listener));
}

#[test]
fn explain_takes_the_settings_from_manifests() {
    let explain = |input: String| {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.args(["explain", "--pod-name", "events-1", "--settings", "-"]).env("POD_NAMESPACE", "prod");
        let output = command.write_stdin(input).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for output in ["settings", "configmap", "all"] {
        let explained = explain(new_cluster(&["-o", output]));
        assert!(explained.contains("node.id=1"), "{output}: {explained}");
    }
    let config_map = new_cluster(&["-o", "configmap"]);
    for (name, want) in [("events", true), ("other", false)] {
        let env = "[{name: KAFKA_CFG_NUM_PARTITIONS, value: '7'}, {name: KAFKA_CFG_NUM_IO_THREADS, valueFrom: {}}]";
        let pod = format!("{{spec: {{containers: [{{name: kafka, image: 'bitnami/kafka:4.4', env: {env}}}]}}}}");
        let set = format!("kind: StatefulSet\nmetadata: {{name: {name}}}\nspec: {{template: {pod}}}\n");
        let explained = explain(format!("{config_map}---\n{set}"));
        assert!(explained.contains("node.id=1") && !explained.contains("num.io.threads"), "{explained}");
        assert_eq!(explained.contains("num.partitions=7"), want, "{explained}");
    }
    let misspelt = explain(config_map.replace("pools:", "pols:"));
    assert!(misspelt.contains("-:13:5: unknown key `pols`"), "{misspelt}");
    let both = explain(format!("{config_map}---\n{config_map}"));
    assert!(both.contains("has 2 ConfigMaps with settings, expected exactly one"), "{both}");
}

/// A row of the table in docs/reference/permissions.md for each right that the manifests give.
#[test]
fn the_documented_rights_are_those_of_the_manifests() {
    let words = |list: &Value| {
        let words: Vec<&str> = list.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        words.join(", ")
    };
    let mut given = Vec::new();
    for (file, role) in objects() {
        if !file.parent().unwrap().ends_with("objects") {
            continue;
        }
        let namespace = match role["kind"].as_str() {
            Some("ClusterRole") => "all",
            Some("Role") => role["metadata"]["namespace"].as_str().unwrap(),
            _ => continue,
        };
        for rule in role["rules"].as_array().unwrap() {
            for resource in rule["resources"].as_array().unwrap() {
                let name = role["metadata"]["name"].as_str().unwrap();
                let what = format!("{} {}", resource.as_str().unwrap(), words(&rule["resourceNames"]));
                let (what, verbs) = (what.trim_end(), words(&rule["verbs"]));
                given.push(format!("| {name} | {namespace} | {what} | {verbs} |"));
            }
        }
    }
    let documented = fs::read_to_string("docs/reference/permissions.md").unwrap();
    let documented = documented.lines().filter(|line| line.starts_with("| kraftlet-"));
    given.sort();
    let mut documented: Vec<&str> = documented.collect();
    documented.sort_unstable();
    assert_eq!(documented, given);
}

/// Otherwise `kubectl delete -k` and `helm uninstall` would delete the CAs.
#[test]
fn installation_contains_no_namespace() {
    let namespaces: Vec<_> = objects().into_iter().filter(|(_, object)| object["kind"] == "Namespace").collect();
    assert_eq!(namespaces, []);
}

/// The signer's own namespace has the Secrets of others, such as a key of the webhook.
#[test]
fn signer_reads_secrets_only_in_the_namespace_of_the_cas() {
    let has_secrets = |rule: &Value| rule["resources"].as_array().unwrap().contains(&Value::from("secrets"));
    let mut namespaces = Vec::new();
    for (_, object) in objects() {
        assert!(!object.to_string().contains("KRAFTLET_FORMER_CA_NAMESPACE"), "{object}");
        let is_signers = object["metadata"]["name"].as_str().is_some_and(|name| name.starts_with("kraftlet-signer"));
        if is_signers && object["rules"].as_array().into_iter().flatten().any(has_secrets) {
            namespaces.push(object["metadata"]["namespace"].clone());
        }
    }
    assert_eq!(namespaces, ["kraftlet-ca"]);
}

#[test]
fn deployments_have_restricted_security_contexts() {
    for (file, object) in objects() {
        let Some(spec) = object.pointer("/spec/template/spec") else { continue };
        assert_eq!(spec["securityContext"]["runAsNonRoot"], true, "{}", file.display());
        for container in spec["containers"].as_array().unwrap() {
            let security = &container["securityContext"];
            assert_eq!(security["allowPrivilegeEscalation"], false, "{}", file.display());
            assert_eq!(security["capabilities"]["drop"][0], "ALL", "{}", file.display());
        }
    }
}

/// The default is one second. The webhook may need longer while it is busy, and must not be restarted then.
#[test]
fn probes_of_deployments_wait_for_five_seconds() {
    let objects = objects();
    let deployments = objects.iter().filter(|(_, object)| object["kind"] == "Deployment");
    for (file, object) in deployments {
        let container = &object["spec"]["template"]["spec"]["containers"][0];
        let timeouts = ["readinessProbe", "livenessProbe"].map(|probe| container[probe]["timeoutSeconds"].as_u64());
        assert_eq!(timeouts, [Some(5); 2], "{}", file.display());
    }
}

#[test]
fn webhook_ignores_pods_that_opt_out() {
    let mut found = 0;
    for (file, object) in objects() {
        for webhook in object["webhooks"].as_array().into_iter().flatten() {
            for condition in webhook["matchConditions"].as_array().unwrap() {
                if condition["name"] == "asks-for-kraftlet" {
                    found += 1;
                    let expression = condition["expression"].as_str().unwrap();
                    let want = "metadata.?annotations[?'kraftlet.dev/inject'].orValue('false') != 'false'";
                    assert!(expression.ends_with(want), "{}: {expression}", file.display());
                }
            }
        }
    }
    assert_eq!(found, 4);
}

#[test]
fn other_namespaces_evict_without_the_webhook() {
    let configurations = objects();
    let webhooks = configurations.iter().flat_map(|(_, object)| object["webhooks"].as_array().into_iter().flatten());
    let mut found = Vec::new();
    for webhook in webhooks.filter(|webhook| webhook["rules"][0]["resources"][0] == "pods/eviction") {
        let selector = &webhook["namespaceSelector"]["matchExpressions"];
        // Otherwise a replica that is down could block its own eviction.
        assert!(selector[0]["values"].to_string().contains("kraftlet-system"), "{selector}");
        let scope = selector[1]["key"].as_str().or(webhook["matchConditions"][0]["name"].as_str()).unwrap();
        found.push((scope, webhook["failurePolicy"].as_str().unwrap()));
    }
    let label = "kraftlet.dev/guard-evictions";
    assert_eq!(found, [(label, "Ignore"), (label, "Fail"), ("is-from-restart", "Fail"), ("has-an-ordinal", "Ignore")]);
}

#[test]
fn signer_does_not_wait_for_the_webhook() {
    let configurations = objects();
    let webhooks = configurations.iter().flat_map(|(_, object)| object["webhooks"].as_array().into_iter().flatten());
    let mut of_config_maps = webhooks.filter(|webhook| webhook["rules"][0]["resources"][0] == "configmaps");
    let conditions = of_config_maps.next().unwrap()["matchConditions"].to_string();
    assert!(conditions.contains(&format!("!= '{}'", TRUST_CONFIG_MAP)), "{conditions}");
}

#[test]
fn system_priority_class_has_a_quota() {
    let objects = objects();
    let used = objects.iter().filter_map(|(_, one)| one.pointer("/spec/template/spec/priorityClassName"));
    // Webhook and signer: without them, no Kafka pod can be created.
    let mut used: Vec<&Value> = used.collect();
    assert_eq!(used.len(), 2);
    used.dedup();
    let quota = objects.iter().find(|(_, one)| one["kind"] == "ResourceQuota").map(|(_, one)| one);
    assert_eq!(quota.unwrap()["spec"]["scopeSelector"]["matchExpressions"][0]["values"], serde_json::json!(used));
    let kustomization = fs::read_to_string("manifests/chart/objects/kustomization.yaml").unwrap();
    assert!(kustomization.contains("priority-quota.yaml"));
}

#[test]
fn network_policies_restrict_agents_webhook_and_signer() {
    let policies = objects().into_iter().filter(|(_, object)| object["kind"] == "NetworkPolicy");
    let mut installed = Vec::new();
    for (file, policy) in policies {
        let kustomization = fs::read_to_string(file.with_file_name("kustomization.yaml")).unwrap();
        assert!(kustomization.contains(file.file_name().unwrap().to_str().unwrap()), "{} is unused", file.display());
        for rule in policy["spec"]["ingress"].as_array().unwrap() {
            let ports: Vec<&Value> = rule["ports"].as_array().unwrap().iter().map(|port| &port["port"]).collect();
            assert!(!ports.contains(&&Value::from(9641)), "{}: the orders port is open", file.display());
            let is_open = ports.contains(&&Value::from(9640)) && rule["from"].is_null();
            assert!(!is_open, "{}: the read port is open to all pods", file.display());
        }
        installed.push(file.strip_prefix(env!("CARGO_MANIFEST_DIR")).unwrap().display().to_string());
    }
    for part in ["/webhook.yaml", "/signer.yaml", "/combined/", "/dedicated/"] {
        assert!(installed.iter().any(|file| file.contains(part)), "no policy in {part}: {installed:?}");
    }
}

#[test]
fn both_dockerfiles_give_the_same_image() {
    let [compiling, packing] = ["Dockerfile", "images/Dockerfile"].map(|file| std::fs::read_to_string(file).unwrap());
    let last_stage = |text: &str| text.split_once("FROM scratch").unwrap().1.to_owned();
    let version = format!("ARG VERSION={}", env!("CARGO_PKG_VERSION"));
    assert_eq!(
        last_stage(&compiling).replace("--from=build /built/", "").replace("--from=exporter /built/", ""),
        last_stage(&packing).replace("ARG VERSION", &version)
    );
    let toolchain = std::fs::read_to_string("rust-toolchain.toml").unwrap();
    assert!(compiling.contains(&format!("rust:{}-", toolchain.split('"').nth(1).unwrap())));
}

#[cfg(target_os = "linux")]
#[test]
fn image_build_names_all_missing_prerequisites() {
    let folder = tempfile::tempdir().unwrap();
    // The only other program is a C compiler that cannot link.
    let script = r#"
        ln -s $(type -P bash dirname mktemp rm uname) "$FOLDER"
        ln -s "$(type -P false)" "$FOLDER/cc"
        env -i PATH="$FOLDER" images/build.sh "$FOLDER/image.tar" localhost/kraftlet:test --push
    "#;

    let output = Command::new("bash").args(["-ec", script]).env("FOLDER", folder.path()).output().unwrap();

    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{errors}");
    for name in ["cargo and rustc", "a static glibc for cc", "gcc", "mvn", "python3", "crane"] {
        assert!(errors.contains(&format!("  {name}: install")), "{name} is not in: {errors}");
    }
}
