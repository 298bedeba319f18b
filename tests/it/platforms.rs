//! Injection for real images and platforms: Kafka's log, assigned users, nested mounts, and service meshes.

use std::fs;

use kraftlet::inject::ManifestInputs;
use kraftlet::{inject, manifest, validation};
use serde_json::{Value, json};

use crate::support::injected_manifests::{injected, replaced, run, template};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};
use crate::support::platform_fixtures::fixture;

const ANNOTATIONS: &str = "annotations: {";
const MOUNTS: &str = "        volumeMounts: [";

/// Standard error of `kraftlet inject`.
fn warnings(manifest: &str) -> String {
    run(&["inject"], manifest).1
}

fn with_annotation(manifest: &str, annotation: &str) -> String {
    replaced(manifest, ANNOTATIONS, &format!("{ANNOTATIONS}{annotation}, "))
}

fn with_kafka_field(manifest: &str, field: &str) -> String {
    replaced(manifest, MOUNTS, &format!("        {field}\n{MOUNTS}"))
}

fn with_mount(manifest: &str, path: &str) -> String {
    replaced(manifest, MOUNTS, &format!("{MOUNTS}{{name: data, mountPath: {path}}}, "))
}

fn names(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().map(|item| item["name"].as_str().unwrap()).collect()
}

fn find<'a>(list: &'a Value, key: &str, value: &str) -> &'a Value {
    list.as_array().unwrap().iter().find(|item| item[key] == value).unwrap_or(&Value::Null)
}

/// The webhook's changes to a pod of the manifest's StatefulSet, and its warnings.
fn admitted(pod: &Value, manifest: &str) -> (Value, Vec<String>) {
    let mut pod = pod.clone();
    pod["metadata"]["ownerReferences"] = json!([{"name": "events", "controller": true}]);
    pod["spec"]["subdomain"] = json!("events");
    let request = json!({"uid": "u", "resource": {"resource": "pods"}, "namespace": "prod", "object": pod});
    let settings = manifest::settings_in("", manifest).remove(0);
    let plan =
        validation::plan_managed(&serde_json::from_value(request).unwrap(), settings, &Default::default()).unwrap();
    manifest::apply_patch(&mut pod, "", &plan.operations).unwrap();
    (pod, plan.warnings)
}

#[test]
fn read_only_root_gets_writable_folders() {
    let pod = template(&injected(&fixture("read-only-root")));
    let kafka = &pod["spec"]["containers"][0];
    for folder in [find(&kafka["env"], "name", "LOG_DIR")["value"].as_str().unwrap(), "/tmp"] {
        let mount = find(&kafka["volumeMounts"], "mountPath", folder);
        let volume = find(&pod["spec"]["volumes"], "name", mount["name"].as_str().unwrap());
        assert_eq!((&mount["readOnly"], &volume["emptyDir"]), (&Value::Null, &json!({})), "{folder}");
    }
    let evictable = &pod["metadata"]["annotations"]["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"];
    assert_eq!(evictable, "kraftlet-tmp,kraftlet-logs");
    let own_tmp = injected(&with_mount(&fixture("read-only-root"), "/tmp/"));
    assert!(!own_tmp.contains("kraftlet-tmp") && !injected(&fixture("openshift-no-user")).contains("kraftlet-tmp"));
}

#[test]
fn init_writes_the_log_configurations_that_kafka_is_given() {
    let pod = template(&injected(&fixture("read-only-root")));
    let arguments = find(&pod["spec"]["containers"][0]["env"], "name", "EXTRA_ARGS")["value"].as_str().unwrap();
    let files: Vec<&str> = arguments.split(' ').filter_map(|one| Some(one.split_once("/run/kraftlet/")?.1)).collect();
    assert_eq!(files, ["log4j.properties", "log4j2.properties"]);
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    for file in files {
        assert!(fs::read_to_string(cluster.path("pods/demo-0/run").join(file)).unwrap().contains("Console"));
    }
}

#[test]
fn init_writes_the_levels_of_the_usual_variables() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let levels = [("KAFKA_LOG4J_ROOT_LOGLEVEL", "warn"), ("KAFKA_LOG4J_LOGGERS", "kafka.request.logger=DEBUG")];
    let output = cluster.init(&[POD_VARIABLE, levels[0], levels[1]]);
    assert_exit(&output, 0, &[]);
    assert!(!text(&output.stdout).contains("KAFKA_LOG4J"), "{output:?}");
    let read = |file: &str| fs::read_to_string(cluster.path("pods/demo-0/run").join(file)).unwrap();
    assert!(read("log4j.properties").ends_with("rootLogger=WARN, stdout\nlog4j.logger.kafka.request.logger=DEBUG\n"));
    let second = read("log4j2.properties");
    assert!(second.contains("\nrootLogger.level=WARN\n"), "{second}");
    // Only the same key replaces the level that the file has for this logger.
    let levels =
        Vec::from_iter(second.lines().filter_map(|line| line.strip_prefix("logger.kafka_request_logger.level=")));
    assert_eq!(levels, ["WARN", "DEBUG"]);
    assert!(!read("server.properties").contains("log4j"));

    let output = cluster.init(&[POD_VARIABLE, ("KAFKA_LOG4J_ROOT_LOGLEVEL", "LOUD")]);
    assert_exit(&output, 0, &[]);
    assert!(text(&output.stdout).contains("(image profile apache): KAFKA_LOG4J_ROOT_LOGLEVEL"), "{output:?}");
    assert!(!read("log4j2.properties").contains("LOUD"));
}

#[test]
fn levels_reach_init_or_are_reported_as_without_effect() {
    let level = "{name: KAFKA_LOG4J_ROOT_LOGLEVEL, value: WARN}";
    let with = |more: &str| with_kafka_field(&fixture("openshift-no-user"), &format!("env: [{level}{more}]"));
    let result = injected(&with(""));
    let of_init = &template(&result)["spec"]["initContainers"][0]["env"];
    assert_eq!(find(of_init, "name", "KAFKA_LOG4J_ROOT_LOGLEVEL")["value"], "WARN");

    let own_folder = ", {name: LOG_DIR, value: /logs}";
    let warning = warnings(&with(own_folder));
    assert!(warning.contains("KAFKA_LOG4J_ROOT_LOGLEVEL has no effect"), "{warning}");
    let advice = warning.split_once("KAFKA_LOG4J_OPTS to include ").unwrap().1.lines().next().unwrap();
    let advised = with(&format!("{own_folder}, {{name: KAFKA_LOG4J_OPTS, value: '{advice}'}}"));
    for manifest in [with(""), result, advised] {
        assert!(!warnings(&manifest).contains("KAFKA_LOG4J"), "{manifest}");
    }
}

#[test]
fn log_of_the_garbage_collector_is_off() {
    let own_options = "env: [{name: KAFKA_OPTS, value: -Dsun.net.inetaddr.ttl=30 -Dlog4j2.configurationFile=/a}]";
    for manifest in [fixture("openshift-no-user"), with_kafka_field(&fixture("openshift-no-user"), own_options)] {
        let result = injected(&manifest);
        assert!(!result.contains("-loggc"), "{result}");
        assert!(!run(&["uninject"], &result).0.contains("EXTRA_ARGS"));
    }
}

#[test]
fn only_pods_that_need_it_get_the_address_of_the_machine() {
    let plain = fixture("openshift-no-user");
    let listeners = "    listeners:\n    - {name: CONTROLLER, port: 9093, for: [controllers]}\n    \
        - {name: INTERNAL, port: 9091, for: [brokers]}\n    \
        - {name: OUT, port: 9094, for: [clients], advertisedHost: '{hostIp}', advertisedPort: '{30100+nodeId}'}\n";
    let result = injected(&replaced(&plain, "    pools:", &format!("{listeners}    pools:")));
    for container in template(&result)["spec"]["initContainers"].as_array().unwrap() {
        let variable = find(&container["env"], "name", "POD_HOST_IP");
        assert_eq!(variable["valueFrom"]["fieldRef"]["fieldPath"], "status.hostIP");
    }
    for manifest in [plain, replaced(&result, "{hostIp}", "kafka.example.com")] {
        assert!(!injected(&manifest).contains("HOST_IP"));
    }
}

#[test]
fn logging_of_the_user_is_not_replaced() {
    let check = |manifest: String, want: &[&str]| {
        let before = template(&manifest);
        let after = template(&injected(&manifest));
        let own = names(&before["spec"]["containers"][0]["env"]).len();
        let variables = &after["spec"]["containers"][0]["env"];
        let selects_log = find(variables, "name", "EXTRA_ARGS").to_string().contains("log4j");
        let mut added = names(variables).split_off(own + 1);
        added.retain(|name| *name != "EXTRA_ARGS" || selects_log);
        assert_eq!(added, want, "{manifest}");
    };
    let plain = fixture("openshift-no-user");
    let variable = |entry: &str| with_kafka_field(&plain, &format!("env: [{entry}]"));
    check(plain.clone(), &["LOG_DIR", "EXTRA_ARGS"]);
    check(variable("{name: KAFKA_OPTS, value: -Dlog4j2.formatMsgNoLookups=true}"), &["LOG_DIR", "EXTRA_ARGS"]);
    check(variable("{name: KAFKA_LOG4J_OPTS, valueFrom: {configMapKeyRef: {name: a, key: b}}}"), &["LOG_DIR"]);
    check(variable("{name: KAFKA_OPTS, value: -Dlog4j2.configurationFile=/a}"), &["LOG_DIR"]);
    check(variable("{name: EXTRA_ARGS, value: ''}"), &["LOG_DIR"]);
    check(with_mount(&plain, "/opt/kafka/config/log4j2.yaml"), &["LOG_DIR"]);
    check(with_mount(&plain, "/opt/kafka/config"), &["LOG_DIR"]);
    check(with_mount(&plain, "/mnt/shared/config/log4j2.yaml"), &["LOG_DIR", "EXTRA_ARGS"]);
    check(with_mount(&plain, "/etc/confluent/docker/log4j2.yaml.template"), &["LOG_DIR", "EXTRA_ARGS"]);
    check(variable("{name: LOG_DIR, value: /logs}"), &[]);
    check(with_mount(&plain, "/opt/kafka/logs"), &[]);
    let env_from = "envFrom: [{configMapRef: {name: a}}]";
    check(with_kafka_field(&plain, env_from), &[]);
    check(with_kafka_field(&fixture("read-only-root"), env_from), &["LOG_DIR"]);
}

#[test]
fn uninject_removes_only_the_injected_logging() {
    let kafka = |manifest: &str| template(manifest)["spec"]["containers"].take();
    let manifest = fixture("read-only-root");
    let own =
        with_kafka_field(&manifest, "env: [{name: LOG_DIR, value: /opt/kafka/logs}, {name: EXTRA_ARGS, value: a}]");
    for manifest in [manifest, own] {
        let removed = run(&["uninject"], &injected(&manifest)).0;
        assert_eq!(kafka(&removed), kafka(&manifest));
        assert_eq!(template(&removed)["spec"]["volumes"], Value::Null);
    }
}

/// Kafka's variables after an injection, which can be repeated and undone.
fn injected_variables(manifest: &str) -> Value {
    let result = injected(manifest);
    let removed = run(&["uninject"], &result).0;
    assert_eq!(injected(&result), result);
    assert_eq!(template(&removed)["spec"]["containers"], template(manifest)["spec"]["containers"]);

    template(&result)["spec"]["containers"][0]["env"].take()
}

#[test]
fn dns_cache_is_short_unless_the_user_may_have_set_it() {
    for (variable, want) in [
        ("{name: KAFKA_OPTS, value: -Da=b}", true),
        ("{name: LOG_DIR, value: /logs}", true),
        ("{name: KAFKA_OPTS, value: -Dsun.net.inetaddr.ttl=30}", false),
        ("{name: JAVA_TOOL_OPTIONS, valueFrom: {configMapKeyRef: {name: a, key: b}}}", false),
    ] {
        let variables =
            injected_variables(&with_kafka_field(&fixture("openshift-no-user"), &format!("env: [{variable}]")));
        let arguments = find(&variables, "name", "EXTRA_ARGS")["value"].as_str().unwrap();
        assert_eq!(arguments.ends_with(" -Dsun.net.inetaddr.ttl=3"), want, "{variable}");
    }
}

#[test]
fn heap_in_percent_follows_the_limit_of_the_container() {
    let limited = with_kafka_field(&fixture("openshift-no-user"), "resources: {limits: {memory: 1Gi}}");
    for (options, needs_limit) in [
        ("-XX:MaxRAMPercentage=50", true),
        ("-XX:MaxRAMPercentage=50 -Dlog4j2.configurationFile=/a", true),
        ("-XX:MaxRAMPercentage=50 -XX:MaxRAM=512m", false),
        ("-Xmx512m", false),
    ] {
        let field = format!("env: [{{name: KAFKA_HEAP_OPTS, value: '{options}'}}]");
        let variables = injected_variables(&with_kafka_field(&limited, &field));

        let arguments = find(&variables, "name", "EXTRA_ARGS")["value"].as_str().unwrap();
        let source = &find(&variables, "name", "KRAFTLET_MEMORY_LIMIT")["valueFrom"]["resourceFieldRef"];
        assert_eq!(arguments.ends_with(" -XX:MaxRAM=$(KRAFTLET_MEMORY_LIMIT)"), needs_limit, "{options}");
        assert_eq!(source["resource"] == "limits.memory", needs_limit, "{options}");
        assert_ne!(arguments.contains("log4j"), options.contains("log4j"), "{options}");
    }
}

#[test]
fn limit_is_defined_before_its_use_in_an_earlier_injection() {
    let manifest = with_kafka_field(&fixture("openshift-no-user"), "resources: {limits: {memory: 1Gi}}");
    let heap = json!({"name": "KAFKA_HEAP_OPTS", "value": "-XX:MaxRAMPercentage=50"});
    let mut pod = template(&injected(&manifest));
    pod["metadata"]["annotations"]["kraftlet.dev/injected"] = json!("0.4.0");
    pod["spec"]["containers"][0]["env"].as_array_mut().unwrap().push(heap);

    let (result, _) = admitted(&pod, &manifest);

    let want = ["CLASSPATH", "LOG_DIR", "KRAFTLET_MEMORY_LIMIT", "EXTRA_ARGS", "KAFKA_HEAP_OPTS"];
    assert_eq!(names(&result["spec"]["containers"][0]["env"]), want);
}

#[test]
fn only_the_server_loads_the_jmx_exporter() {
    let exporter = "-javaagent:/run/kraftlet/jmx-agent.jar=9404:/run/kraftlet/jmx-rules.yaml";
    for others in ["", "-Da=b -javaagent:/tracing.jar ", "-Dlog4j2.configurationFile=/a "] {
        let field = format!("env: [{{name: KAFKA_OPTS, value: '{others}{exporter}'}}]");
        let variables = injected_variables(&with_kafka_field(&fixture("openshift-no-user"), &field));

        let arguments = find(&variables, "name", "EXTRA_ARGS")["value"].as_str().unwrap();
        assert!(arguments.ends_with(exporter), "{arguments}");
        assert_eq!(find(&variables, "name", "KAFKA_OPTS")["value"], others.trim_end());
    }
}

#[test]
fn earlier_agent_is_replaced_by_one_that_configures_the_log() {
    let earlier = fs::read_to_string("tests/fixtures/inject/releases/managed.0.10.0.yaml").unwrap();
    let earlier = earlier.replace("demo", "events");
    let by_webhook = admitted(&template(&earlier), &earlier).0.to_string();
    for result in [run(&["inject"], &earlier).0, by_webhook] {
        assert!(!result.contains("kraftlet:frozen") && result.matches("EXTRA_ARGS").count() == 1, "{result}");
    }
}

#[test]
fn disk_that_the_image_hides_is_reported() {
    let manifest = fixture("disk-above-image-volume");
    let want = "the image's VOLUME /var/lib/kafka/data hides the disk at \"/var/lib/kafka\"";
    let cluster = LocalCluster::new(&[]);
    fs::write(cluster.path("in.yaml"), &manifest).unwrap();
    assert_exit(&cluster.run(&["inject", "-f", "in.yaml"], &[]), 64, &[want, "DiskHiddenByImage"]);
    // With CRI-O such a cluster runs, and must continue to.
    let formed = replaced(&manifest, "    pools:", "    formed: true\n    pools:");
    let accepted = with_annotation(&manifest, "kraftlet.dev/accept: DiskHiddenByImage");
    for found in [warnings(&formed), warnings(&accepted), admitted(&template(&manifest), &manifest).1.concat()] {
        assert!(found.contains(want), "{found}");
    }
    for visible in [
        replaced(&manifest, "/var/lib/kafka}", "/var/lib/kafka/data/, subPath: data}"),
        replaced(&manifest, "/var/lib/kafka}", "/var/lib/kafka/data/log}"),
        replaced(&manifest, "    pools:", "    storage: {logDirs: [/var/lib/kafka/data-0]}\n    pools:"),
        replaced(&manifest, "apache/kafka", "bitnami/kafka"),
    ] {
        assert!(!warnings(&visible).contains("VOLUME"), "{visible}");
    }
}

#[test]
fn ids_of_the_image_are_written_with_a_warning() {
    let want = "so the image's user id 1000 is written into the pod spec; if the platform assigns the ids, as \
                OpenShift does, set kraftlet.dev/user: assigned";
    for name in ["openshift-no-user", "openshift-assigns-the-user"] {
        assert!(warnings(&fixture(name)).contains(want), "{name}");
    }
    assert!(!warnings(&fixture("read-only-root")).contains("runAsUser"));
}

#[test]
fn assigned_user_gets_no_ids() {
    let manifest = with_annotation(&fixture("openshift-no-user"), "kraftlet.dev/user: assigned");
    let (result, warnings) = run(&["inject"], &manifest);
    assert!(!result.replace("runAsNonRoot", "").contains("runAs"), "{result}");
    assert!(!result.contains("fsGroup:") && !warnings.contains("runAsUser"), "{result}{warnings}");

    // OpenShift sets these fields before it calls the webhook.
    let assign = |mut pod: Value| {
        pod["spec"]["securityContext"]["fsGroup"] = json!(1_000_680_000);
        for key in ["containers", "initContainers"] {
            for container in pod["spec"].get_mut(key).and_then(Value::as_array_mut).into_iter().flatten() {
                container["securityContext"]["runAsUser"] = json!(1_000_680_000);
            }
        }
        pod
    };
    for pod in [template(&result), template(&manifest), template(&fixture("openshift-no-user"))] {
        let (pod, warnings) = admitted(&assign(pod), &manifest);
        assert_eq!((&pod, warnings), (&assign(pod.clone()), Vec::new()));
    }

    let with_ids = injected(&fixture("openshift-no-user"));
    let (again, warnings) = run(&["inject"], &with_annotation(&with_ids, "kraftlet.dev/user: assigned"));
    assert!(warnings.contains("remove fsGroup"), "{warnings}");
    assert!(!again.contains("runAsUser") && !again.contains("runAsGroup"), "{again}");

    let cluster = LocalCluster::new(&[]);
    fs::write(cluster.path("in.yaml"), manifest.replace("user: assigned", "user: '7'")).unwrap();
    let output = cluster.run(&["inject", "-f", "in.yaml"], &[]);
    assert_exit(&output, 64, &["annotation kraftlet.dev/user is \"7\", expected \"assigned\""]);
    assert_eq!(text(&output.stdout), "");
}

#[test]
fn installation_has_no_ids_and_reaches_the_dns_of_openshift() {
    for component in ["webhook", "signer"] {
        let objects = fs::read_to_string(format!("manifests/chart/objects/{component}.yaml")).unwrap();
        let objects: String = objects.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
        assert!(["runAsUser", "runAsGroup", "fsGroup"].iter().all(|key| !objects.contains(key)), "{component}");
        assert!(objects.contains("{port: 5353, protocol: UDP}"), "{component}");
    }
}

#[test]
fn outer_mount_is_as_writable_as_in_kafka() {
    let writable_mounts = |manifest: &str| {
        let pod = kraftlet::base::yaml::parse(&injected(manifest)).unwrap().unwrap().value();
        let mounts = pod["spec"]["initContainers"][0]["volumeMounts"].as_array().unwrap().iter();
        let writable = mounts.filter(|mount| mount["readOnly"] != true);
        writable.map(|mount| mount["mountPath"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let manifest = fixture("attach-nested-mounts");
    assert_eq!(writable_mounts(&manifest), ["/run/kraftlet", "/etc/kafka"]);
    assert_eq!(writable_mounts(&replaced(&manifest, "/etc/kafka/secrets", "/etc/kafka-secrets")), ["/run/kraftlet"]);
    assert_eq!(writable_mounts(&replaced(&manifest, "/etc/kafka}", "/etc/kafka, readOnly: true}")), ["/run/kraftlet"]);
    let above_own_mount = replaced(&manifest, "/etc/kafka/secrets, readOnly: true", "/run");
    assert_eq!(writable_mounts(&above_own_mount), ["/run/kraftlet", "/run"]);
}

#[test]
fn init_starts_while_the_pod_has_a_network() {
    let istio = fixture("istio-classic");
    let redirection = "      - {name: istio-init, image: istio/proxyv2}\n";
    let check = |containers: &[&str], want: &[&str]| {
        let items: String = containers.iter().map(|name| format!("      - {{name: {name}, image: a}}\n")).collect();
        let manifest = replaced(&istio, redirection, &items);
        let result = injected(&manifest);
        assert_eq!(names(&template(&result)["spec"]["initContainers"]), want);
        assert_eq!(injected(&result), result);
        assert_eq!(names(&admitted(&template(&manifest), &manifest).0["spec"]["initContainers"]), want);
        assert!(!warnings(&manifest).contains("no network"));
    };
    check(&["istio-init"], &["kraftlet-init", "istio-init", "kraftlet"]);
    check(&["own", "linkerd-init"], &["own", "kraftlet-init", "linkerd-init", "kraftlet"]);
    check(&["istio-init", "istio-proxy"], &["istio-init", "istio-proxy", "kraftlet-init", "kraftlet"]);
    check(&["linkerd-init", "linkerd-proxy"], &["linkerd-init", "linkerd-proxy", "kraftlet-init", "kraftlet"]);

    // An earlier release has put `init` after the redirection.
    let earlier = injected(&istio.replace("istio-init", "other")).replace("name: other", "name: istio-init");
    assert_eq!(template(&injected(&earlier)), template(&injected(&istio)));

    let inputs = ManifestInputs { namespace: Some("prod".to_owned()), ..ManifestInputs::default() };
    let changes = inject::plan_policies(&[&istio], &inputs).remove(0).unwrap().0;
    let policy = inject::admission_policies(&changes)[0]["spec"]["mutations"][0]["jsonPatch"]["expression"].take();
    assert!(policy.as_str().unwrap().contains(r#"path: "/spec/initContainers", value: [dyn("#), "{policy}");
}

#[test]
fn mesh_that_blocks_the_agent_is_reported() {
    let check = |manifest: String, want: &str, annotation: &str| {
        assert!(warnings(&manifest).contains(want), "{manifest}");
        assert!(!warnings(&with_annotation(&manifest, annotation)).contains(want), "{manifest}");
    };
    let istio = fixture("istio-classic");
    let outbound = "traffic.sidecar.istio.io/excludeOutboundPorts: '443'";
    check(istio.replace("istio-init", "istio-validation"), "has no network", outbound);
    let outbound = "config.linkerd.io/skip-outbound-ports: '443'";
    check(istio.replace("istio-init", "linkerd-network-validator"), "has no network", outbound);
    let inbound = "traffic.sidecar.istio.io/excludeInboundPorts: '9093,9640'";
    check(istio.replace("istio-init", "istio-proxy"), "strict mutual TLS", inbound);
    let labelled = replaced(&istio, " labels: {", " labels: {sidecar.istio.io/inject: 'true', ");
    check(labelled, "strict mutual TLS", inbound);
}

#[test]
fn probes_that_istio_has_rewritten_are_kept() {
    let manifest = fixture("istio-classic");
    let mut pod = template(&injected(&manifest));
    pod["spec"]["initContainers"][2]["livenessProbe"]["httpGet"] =
        json!({"path": "/app-health/kraftlet/livez", "port": 15020});
    pod["spec"]["containers"][0]["readinessProbe"]["httpGet"] =
        json!({"path": "/app-health/kafka/readyz", "port": 15020});
    let (result, warnings) = admitted(&pod, &manifest);
    assert_eq!(warnings, [""; 0]);
    for key in ["containers", "initContainers"] {
        assert_eq!(result["spec"][key], pod["spec"][key]);
    }
    let mut rewritten = manifest.split_once("  template:\n").unwrap().0.to_owned();
    kraftlet::base::yaml::write_entry(&mut rewritten, 2, "template", &pod);
    rewritten += &manifest[manifest.find("  volumeClaimTemplates:").unwrap()..];
    assert_eq!(template(&injected(&rewritten)), pod);
}

#[test]
fn proxy_of_a_mesh_is_not_taken_for_kafka() {
    let manifest = with_annotation(&fixture("istio-classic"), "kraftlet.dev/image-profile: apache");
    let kafka = "      - name: kafka\n        image: apache/kafka:4.4.0\n";
    let both = "      - {name: linkerd-proxy, image: a}\n      - name: broker\n        image: own\n";
    let pod = template(&injected(&replaced(&manifest, kafka, both)));
    assert!(pod["spec"]["containers"][0]["command"].is_null() && pod["spec"]["containers"][1]["command"].is_array());
}

#[test]
fn volume_with_keys_is_added_to_those_that_velero_leaves_out() {
    const EXCLUDES: &str = "backup.velero.io/backup-volumes-excludes";
    let manifest = injected(&with_annotation(&fixture("read-only-root"), &format!("{EXCLUDES}: cache")));
    assert_eq!(template(&manifest)["metadata"]["annotations"][EXCLUDES], "cache,kraftlet-run");
    assert_eq!(template(&run(&["uninject"], &manifest).0)["metadata"]["annotations"][EXCLUDES], "cache");
}

#[test]
fn pod_without_an_owner_is_admitted_only_from_a_backup() {
    let manifest = fixture("read-only-root");
    let (mut restored, _) = admitted(&template(&manifest), &manifest);
    restored["metadata"]["ownerReferences"].take();
    restored["metadata"]["name"] = json!("events-0");
    restored["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = json!("events-0");
    restored["spec"]["initContainers"].as_array_mut().unwrap().insert(0, json!({"name": "restore-wait"}));
    for (pointer, value, is_admitted) in [
        ("/metadata/name", json!("events-0"), true),
        ("/metadata/annotations/kraftlet.dev~1injected", json!("0.3.0"), true),
        ("/metadata/annotations/kraftlet.dev~1injected", Value::Null, false),
        ("/metadata/name", json!("events-1"), false),
        ("/metadata/labels", json!({}), false),
    ] {
        let mut pod = restored.clone();
        *pod.pointer_mut(pointer).unwrap() = value;
        match inject::plan_pod(&pod, "prod", manifest::settings_in("", &manifest).remove(0), &Default::default()) {
            Ok(plan) => {
                assert!(is_admitted, "{pointer}");
                manifest::apply_patch(&mut pod, "", &plan.operations).unwrap();
                assert_eq!(names(&pod["spec"]["initContainers"]), ["restore-wait", "kraftlet-init", "kraftlet"]);
            }
            Err(refusal) => assert!(!is_admitted && refusal.to_string().contains("no controlling owner"), "{refusal}"),
        }
    }
}

#[test]
fn chart_names_the_variables_that_hide_those_of_env_from() {
    let values = fs::read_to_string("manifests/kafka/values.yaml").unwrap();
    let (before, _) = values.split_once("\nenvFrom:").unwrap();
    let comment: String = before.lines().rev().take_while(|line| line.starts_with('#')).collect();

    for name in ["KAFKA_HEAP_OPTS", "CLASSPATH", "KAFKA_OPTS"] {
        assert!(comment.contains(name), "{name} is not in: {comment}");
    }
}
