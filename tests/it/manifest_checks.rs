//! `kraftlet inject` and the webhook report what will not work in the pods.

use kraftlet::base::{HasReason, Reason, yaml};
use kraftlet::inject::{AdmissionRequest, InjectionConfig, InjectionRequest, ManifestInputs};
use kraftlet::{inject, manifest, validation};
use serde_json::{Value, json};

use crate::support::changed_manifests::changed;

const POD_SPEC: &str = "      containers:\n";
const CONTAINER: &str = "        env:\n";
const MOUNT: &str = "mountPath: /var/lib/kafka/data\n";
const SETTINGS: &str = "    certificates:\n";
const SET_SPEC: &str = "  serviceName: events\n";
const REQUEST: &str = "        kraftlet.dev/inject: \"true\"   # here\n";

/// With this replacement, the StatefulSet has no claim template for the volume `data`.
const NO_CLAIM: (&str, &str) = ("{name: data}", "{name: other}");

/// The fixture with each text added before its place.
fn with(additions: &[(&str, &str)]) -> String {
    additions.iter().fold(changed(&[]), |text, (place, added)| {
        assert!(text.contains(place), "{place}");
        text.replacen(place, &format!("{added}\n{place}"), 1)
    })
}

fn with_volume(source: &str) -> String {
    with(&[(POD_SPEC, &format!("      volumes: [{{name: data, {source}}}]"))]).replace(NO_CLAIM.0, NO_CLAIM.1)
}

fn of_inject(manifest: &str) -> Result<Vec<String>, (Reason, String)> {
    let result = inject::inject_files(&[manifest], &ManifestInputs::default()).remove(0);
    result.map(|(_, warnings)| warnings).map_err(|refusals| (refusals[0].reason(), refusals[0].to_string()))
}

/// The warnings of the webhook for the first object of a kind.
fn of_webhook(manifest: &str, kind: &str) -> Vec<String> {
    let mut objects = yaml::read_manifests(manifest).into_iter().map(|document| document.content.unwrap().value);
    let object: Value = objects.find(|object| object["kind"] == kind).unwrap();
    let resource = json!({"resource": format!("{}s", kind.to_lowercase())});
    let request = json!({"uid": "1", "resource": resource, "namespace": "prod", "object": object});
    let request: AdmissionRequest = serde_json::from_value(request).unwrap();
    if inject::requested_injection(&request).unwrap() == InjectionRequest::NotRequested {
        return inject::plan_unrequested(&request).warnings;
    }
    let settings = manifest::settings_in("", manifest).remove(0);
    validation::plan_managed(&request, settings, &InjectionConfig::default()).unwrap().warnings
}

#[track_caller]
fn assert_contain(warnings: &[String], want: &[&str]) {
    let agree = warnings.len() == want.len() && warnings.iter().zip(want).all(|(found, want)| found.contains(want));
    assert!(agree, "{warnings:#?}; want {want:#?}");
}

/// `inject` has one warning with each of these texts.
#[track_caller]
fn check_inject(manifest: &str, want: &[&str]) {
    assert_contain(&of_inject(manifest).unwrap(), want);
}

/// The webhook has the same warnings for the StatefulSet.
#[track_caller]
fn check(manifest: &str, want: &[&str]) {
    check_inject(manifest, want);
    assert_contain(&of_webhook(manifest, "StatefulSet"), want);
}

#[test]
fn service_that_gives_no_names_is_reported() {
    let check = |old: &str, new: &str, want: &[&str]| check_inject(&changed(&[(old, new)]), want);
    check("clusterIP: None, ", "", &["Service events is not headless"]);
    check("publishNotReadyAddresses: true, ", "", &["set publishNotReadyAddresses: true"]);
    check("publishNotReadyAddresses: true", "publishNotReadyAddresses: yes", &[]);
    check("selector: {app: events}", "selector: {app: kafka}", &["selects the label app: \"kafka\", which"]);
    check("selector: {app: events}", "selector: {kraftlet.dev/cluster: events}", &[]);
    check("selector: {app: events}, ", "", &["Service events has no selector"]);
    check(
        "metadata: {name: events}",
        "metadata: {name: pods}",
        &["the headless Service of its pods in the manifests is pods"],
    );
    check("{name: events}\nspec: {clusterIP: None, ", "{name: events, namespace: other}\nspec: {", &[]);
}

#[test]
fn pod_without_the_dns_of_kubernetes_is_reported() {
    let orders = "can request a stop";
    check(&with(&[(POD_SPEC, "      dnsPolicy: Default")]), &["the dnsPolicy Default"]);
    check(&with(&[(POD_SPEC, "      hostNetwork: true")]), &[orders, "set dnsPolicy: ClusterFirstWithHostNet"]);
    check(&with(&[(POD_SPEC, "      hostNetwork: true\n      dnsPolicy: ClusterFirstWithHostNet")]), &[orders]);
    check(&with(&[(POD_SPEC, "      dnsPolicy: Default"), (SETTINGS, "    host: '{pod}.example.com'")]), &[]);
    let elsewhere = of_webhook(&with(&[(SETTINGS, "    namespace: other")]), "StatefulSet");
    assert_contain(&elsewhere, &["in the namespace \"prod\", but `namespace` in the settings is other"]);
}

#[test]
fn volume_that_cannot_hold_the_logs_is_reported() {
    check(
        &changed(&[(MOUNT, "mountPath: /var/lib/kafka/data\n          readOnly: yes\n")]),
        &["mounted with readOnly"],
    );
    check(&changed(&[NO_CLAIM]), &["is neither in volumes nor in volumeClaimTemplates"]);
    check(&changed(&[("ReadWriteOnce", "ReadOnlyMany")]), &["the access mode ReadOnlyMany"]);
    check(&changed(&[("accessModes:", "volumeMode: Block, accessModes:")]), &["the volumeMode Block"]);
    check(&with_volume("hostPath: {path: /mnt/kafka}"), &["is a hostPath"]);
    check(&with_volume("configMap: {name: a}"), &["is a read-only configMap volume"]);
    check(&with_volume("persistentVolumeClaim: {claimName: a, readOnly: true}"), &["is a read-only persistent"]);
    check_inject(&with_volume("persistentVolumeClaim: "), &["an emptyDir, so they are deleted with the pod"]);
    check(&with_volume("hostPath: {path: /mnt/kafka}").replace(NO_CLAIM.1, NO_CLAIM.0), &[]);
    let hidden = with_volume("persistentVolumeClaim: {claimName: restored}").replace(NO_CLAIM.1, NO_CLAIM.0);
    check(&hidden, &["names a PVC that is not used"]);
}

/// The settings have `scramUsersFolder`, and Kafka's container has this mount of the volume `users`.
fn with_users(source: &str, mount: &str) -> String {
    let listeners = "[{name: C, port: 9093, for: [controllers]}, {name: B, port: 9091, for: [brokers]}, \
                     {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}]";
    let clients = "{allow: [{principal: 'User:shop', consume: [orders]}]}";
    with(&[
        (SETTINGS, &format!("    scramUsersFolder: /etc/users\n    listeners: {listeners}\n    clients: {clients}")),
        (POD_SPEC, &format!("      volumes: [{{name: users, {source}}}]")),
        ("        - name: data\n", &format!("        - {{name: users, {mount}}}")),
    ])
}

#[test]
fn users_folder_that_cannot_work_is_reported() {
    let (secret, mount) = ("secret: {secretName: users}", "mountPath: /etc/users");
    check(&with_users(secret, mount), &[]);
    check(&with_users("emptyDir: {}", "mountPath: /etc/users, subPath: written"), &[]);
    check(&with_users(secret, "mountPath: /etc/users-2, subPath: a"), &["no volume is mounted at scramUsersFolder"]);
    for source in ["secret: {secretName: former/users}", "projected: {sources: [{secret: {name: former/users}}]}"] {
        check(&with_users(source, mount), &["no Secret can have the name \"former/users\""]);
    }

    let without_scram =
        with_users(secret, mount).replace(", securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]", "");
    let without_scram = without_scram.replace("User:shop", "User:CN=shop");
    check_inject(&without_scram, &["no listener has SCRAM"]);
    assert_contain(&of_webhook(&without_scram, "ConfigMap"), &["no listener has SCRAM"]);
}

#[test]
fn only_a_new_sub_path_of_the_users_folder_is_refused() {
    let secret = "secret: {secretName: users}";
    let stateful_set = |manifest: &str| yaml::read_manifests(manifest).pop().unwrap().content.unwrap().value;
    let check_file = |manifest: &str| inject::check_files(&[manifest], &ManifestInputs::default()).remove(0);

    for mount in [
        "mountPath: /etc/users, subPath: a",
        "mountPath: /etc/users/, subPathExpr: $(POD)",
        "mountPath: /etc, subPath: a",
        "mountPath: /etc/users/shop, subPath: password",
    ] {
        let manifest = with_users(secret, mount);
        let settings = || manifest::settings_in("", &manifest).remove(0);
        let apply = |stored: Value, manifest: &str| {
            let request = json!({
                "uid": "1", "resource": {"resource": "statefulsets"}, "namespace": "prod",
                "object": stateful_set(manifest), "oldObject": stored
            });
            validation::plan_managed(&serde_json::from_value(request).unwrap(), settings(), &InjectionConfig::default())
        };
        for stored in [Value::Null, stateful_set(&with_users(secret, "mountPath: /etc/users"))] {
            assert_eq!(apply(stored, &manifest).unwrap_err().reason(), Reason::MountUnsupported, "{mount}");
        }
        assert_eq!(check_file(&manifest).unwrap_err()[0].reason(), Reason::MountUnsupported, "{mount}");

        let accepted = manifest.replace(REQUEST, &format!("{REQUEST}        kraftlet.dev/accept: MountUnsupported\n"));
        for warnings in [
            apply(stateful_set(&manifest), &manifest).unwrap().warnings,
            apply(Value::Null, &accepted).unwrap().warnings,
            check_file(&accepted).unwrap().1,
            of_inject(&manifest).unwrap(),
        ] {
            assert!(warnings.concat().contains("removed users do not reach Kafka"), "{mount}: {warnings:?}");
        }

        let mut pod = stateful_set(&manifest)["spec"]["template"].take();
        pod["metadata"]["name"] = json!("events-0");
        pod["metadata"]["ownerReferences"] = json!([{"kind": "StatefulSet", "name": "events", "controller": true}]);
        pod["spec"]["subdomain"] = json!("events");
        inject::plan_pod(&pod, "prod", settings(), &InjectionConfig::default()).unwrap();
    }
}

#[test]
fn claim_is_shared_unless_each_pod_has_a_folder() {
    let shared = with_volume("persistentVolumeClaim: {claimName: shared}");
    check(&shared, &["is a single persistentVolumeClaim that is shared by all pods"]);
    check(&shared.replace("replicas: 3", "replicas: 1"), &[]);
    let own_folder = format!("    storage: {{logDirs: ['/var/lib/kafka/data/{{pod}}']}}\n{SETTINGS}");
    check(&shared.replace(SETTINGS, &own_folder), &[]);
}

#[test]
fn log_directory_at_the_root_of_a_volume_is_reported() {
    check(&changed(&[(MOUNT, "mountPath: /var/lib/kafka/data/log/\n")]), &["is the root of the volume \"data\""]);
    check(&changed(&[(MOUNT, "mountPath: /var/lib/kafka/data/log\n          subPath: log\n")]), &[]);
}

#[test]
fn ordinals_must_be_those_of_the_pool() {
    let from = |start: u32| with(&[(SET_SPEC, &format!("  ordinals: {{start: {start}}}"))]);
    let (reason, message) = of_inject(&from(5)).unwrap_err();
    assert_eq!(reason, Reason::OrdinalsMismatch);
    assert!(
        message.contains("start at 5 (spec.ordinals.start)") && message.contains("at 0 (ordinalsStart)"),
        "{message}"
    );
    // Two of these pods can run.
    check(&from(1), &["start at 1 (spec.ordinals.start)"]);
    check(&from(5).replace("      replicas: 3\n", "      replicas: 3\n      ordinalsStart: 5\n"), &[]);
}

#[test]
fn override_of_a_derived_key_is_reported() {
    let with_command = |words: &str| with(&[(CONTAINER, &format!("        command: [{words}]"))]);
    let start = "start.sh, /run/kraftlet/server.properties";
    let want = "--override in its command: `log.dirs` cannot be set here";
    check(&with_command(&format!("{start}, --override, log.dirs=/tmp/x")), &[want]);
    check(&with_command(&format!("{start}, --override, num.partitions=3, --override=log.dirs=/tmp/x")), &[want]);
    let script = "sh, -c, 'exec start.sh /run/kraftlet/server.properties --override \"node.id=${HOSTNAME##*-}\"'";
    check(&with_command(script), &["`node.id` cannot be set here"]);
}

#[test]
fn annotation_without_effect_is_reported() {
    let unrequested = |old: &str, new: &str| changed(&[(REQUEST, ""), (old, new)]);
    let on_set =
        "  annotations: {kraftlet.dev/inject: 'true', kraftlet.dev/accept: NodeNotDrained}\nspec:\n  serviceName";
    check_inject(
        &unrequested("spec:\n  serviceName", on_set),
        &["inject has no effect: it is an annotation of the object"],
    );
    let as_label = " labels: {kraftlet.dev/inject: 'true', kraftlet.dev/cluster: events, ";
    check_inject(
        &unrequested(" labels: {", as_label),
        &["kraftlet.dev/inject has no effect: it is a label of the pods"],
    );
    let too_far_left = "      kraftlet.dev/inject: 'true'\n      annotations:\n";
    check_inject(&unrequested("      annotations:\n", too_far_left), &["it is directly in spec.template.metadata"]);
    for name in ["kraftlet.io/inject", "kraflet.dev/inject", "kraftlet.dev/injekt", "Kraftlet.dev/inject"] {
        check_inject(&changed(&[("kraftlet.dev/inject", name)]), &["has no effect; did you mean kraftlet.dev/inject?"]);
    }
    check_inject(&changed(&[("kraftlet.dev/inject", "linkerd.io/inject")]), &[]);
    check(
        &changed(&[("kraftlet.dev/secrets: ", "kraftlet.io/mode: attach\n        kraftlet.dev/secrets: ")]),
        &["did you mean kraftlet.dev/mode?"],
    );
}

#[test]
fn annotation_that_is_no_string_is_refused() {
    for value in ["true", "yes"] {
        let want = "StatefulSet events: annotation kraftlet.dev/inject: true is not a string; put the value in quotes";
        assert_eq!(of_inject(&changed(&[("\"true\"", value)])), Err((Reason::AnnotationInvalid, want.to_owned())));
    }
}

#[test]
fn addresses_that_other_pods_cannot_use_are_reported() {
    check_inject(&with(&[(SETTINGS, "    host: '{pod}'")]), &["`host` is only the name of the pod"]);
    check_inject(&with(&[(SETTINGS, "    bindHost: 127.0.0.1")]), &["`bindHost` is 127.0.0.1"]);
    check_inject(&with(&[(SETTINGS, "    bindHost: 0.0.0.0")]), &[]);
}

#[test]
fn heap_must_be_below_the_memory_limit() {
    let manifest = |heap: &str| {
        let variable = format!("        - {{name: KAFKA_HEAP_OPTS, value: '{heap}'}}\n");
        let with_limit = with(&[(CONTAINER, "        resources: {limits: {memory: 4Gi}}")]);
        let (before, after) = with_limit.split_once("        - name: KAFKA_HEAP_OPTS\n").unwrap();
        format!("{before}{variable}{}", after.split_once('\n').unwrap().1)
    };
    check_inject(&manifest("-Xmx1g -Xmx4096M"), &["-Xmx4096M and a memory limit of 4Gi"]);
    check_inject(&manifest("-Xmx8g -Xmx2g"), &[]);
    let default_heap = manifest("").replace("KAFKA_HEAP_OPTS", "OTHER");
    check_inject(&default_heap, &[]);
    check_inject(&default_heap.replace("memory: 4Gi", "memory: 1Gi"), &["-Xmx1G and a memory limit of 1Gi"]);
}

#[test]
fn own_probes_and_hooks_are_named_as_failing() {
    for probe in ["readinessProbe", "livenessProbe", "startupProbe"] {
        let manifest = with(&[(CONTAINER, &format!("        {probe}: {{exec: {{command: [kafka-topics.sh]}}}}"))]);
        check(
            &manifest,
            &[&format!(
                "its own {probe}, which never passes if it uses a tool without TLS or a port without a listener"
            )],
        );
    }
    let hook = with(&[(CONTAINER, "        lifecycle: {postStart: {exec: {command: [kafka-topics.sh]}}}")]);
    check(&hook, &["keeps its postStart hook"]);
}

#[test]
fn mounted_server_properties_is_named_as_ignored() {
    let mounted = |path: &str, source: &str| {
        let mount = format!("        - {{name: own, mountPath: {path}}}");
        with(&[("        - name: data\n", &mount), (POD_SPEC, &format!("      volumes: [{{name: own, {source}}}]"))])
    };
    check(&mounted("/mnt/shared/config/", "configMap: {name: a}"), &["\"/mnt/shared/config\" has no effect"]);
    check(&mounted("/etc/kafka/server.properties", "secret: {secretName: a}"), &["propertiesFolder"]);
    check(&mounted("/mnt/shared/config", "emptyDir: {}"), &[]);
}

#[test]
fn refusal_has_one_cause_a_line() {
    let variables = "        - {name: KAFKA_NODE_ID, value: '1'}\n        - {name: KAFKA_LOG_DIRS, value: /a}";
    let manifest = with(&[(CONTAINER, "        command: [run]"), ("        # the disk\n", variables)]);

    let (_, message) = of_inject(&manifest).unwrap_err();

    let lines = Vec::from_iter(message.lines().map(str::to_owned));
    assert_contain(&lines, &["remove these variables", "KAFKA_LOG_DIRS", "KAFKA_NODE_ID", "remove command and args"]);
}

#[test]
fn order_of_starts_matters_only_with_several_pods() {
    let ordered = changed(&[("Parallel", "OrderedReady")]);
    check(&ordered, &["starts its pods one after the other"]);
    check(&ordered.replace("replicas: 3", "replicas: 1"), &[]);
}

#[test]
fn unsupported_release_of_the_image_is_named() {
    check(&changed(&[("kafka:4.4.0", "kafka:3.6.2")]), &["has Kafka 3.6, which kraftlet does not support"]);
}

#[test]
fn empty_config_folder_gets_the_console_log() {
    let mounts =
        "        - {name: conf, mountPath: /opt/kafka/config}\n        - {name: logs, mountPath: /opt/kafka/logs}";
    let volumes = "      volumes: [{name: conf, emptyDir: {}}, {name: logs, emptyDir: {}}]";
    let logs_to_console = |more: &str| {
        let manifest = with(&[("        - name: data\n", mounts), (POD_SPEC, volumes), (POD_SPEC, more)]);
        let (injected, _) = inject::inject_files(&[&manifest], &ManifestInputs::default()).remove(0).unwrap();
        injected.contains("/run/kraftlet/log4j2.properties")
    };
    assert!(logs_to_console(""));
    assert!(!logs_to_console("      initContainers: [{name: fill, volumeMounts: [{name: conf, mountPath: /a}]}]"));

    let env_from = (CONTAINER, "        envFrom: [{configMapRef: {name: a}}]");
    check(&with(&[("        - name: data\n", mounts), (POD_SPEC, volumes), env_from]), &["so Kafka has no log"]);
}

#[test]
fn unused_key_beside_the_settings_is_reported() {
    let manifest = with(&[("  cluster.yaml: |\n", "  all.properties: num.partitions=7")]);
    check_inject(&manifest, &["ConfigMap events has \"all.properties\", but only cluster.yaml is read"]);
    assert_contain(&of_webhook(&manifest, "ConfigMap"), &["only cluster.yaml is read, not \"all.properties\""]);
    assert_contain(&of_webhook(&changed(&[]), "ConfigMap"), &[]);
    check_inject(&with(&[("  cluster.yaml: |\n", "  recovery.json: '{}'")]), &[]);
}

#[test]
fn property_files_in_the_manifests_are_checked() {
    let mounted = |line: &str, items: &str| {
        with(&[
            ("  cluster.yaml: |\n", &format!("  all.properties: {line}")),
            (POD_SPEC, &format!("      volumes: [{{name: more, configMap: {{name: events, items: [{items}]}}}}]")),
            ("        - name: data\n", "        - {name: more, mountPath: /etc/kraftlet/properties}"),
        ])
    };
    let item = "{key: all.properties, path: all.properties}";
    check_inject(&mounted("num.partitions=7", item), &[]);
    check_inject(&mounted("num.partitions=many", item), &["init will refuse: num.partitions"]);
    check_inject(&mounted("num.partitions=7", ""), &["init will refuse: /etc/kraftlet/properties/cluster.yaml"]);
}

#[test]
fn variables_from_config_maps_are_checked() {
    let with_variables = |data: &str, own: &str| {
        let manifest = with(&[(CONTAINER, "        envFrom: [{configMapRef: {name: more}, prefix: KAFKA_}]")]);
        let manifest =
            manifest.replace("KAFKA_HEAP_OPTS\n          value: -Xmx256m", &format!("{own}\n          value: '3'"));
        format!("{manifest}---\nkind: ConfigMap\nmetadata: {{name: more}}\ndata: {{{data}}}\n")
    };
    check_inject(&with_variables("NODE_ID: '1'", "OTHER"), &["KAFKA_NODE_ID: `node.id` cannot be set here"]);
    check_inject(&with_variables("NUM_PARTITIONS: many", "OTHER"), &["init will refuse: num.partitions"]);
    check_inject(&with_variables("NUM_PARTITIONS: many", "KAFKA_NUM_PARTITIONS"), &[]);
}

#[test]
fn settings_without_their_pods_are_checked() {
    let manifest = changed(&[("kafkaVersion", "kafkaVersio")]);
    let (config_map, _) = manifest.split_once("---\n").unwrap();
    check_inject(config_map, &["-:12:5: unknown key"]);
    check_inject("kind: ConfigMap\nmetadata: {name: other}\ndata: {cluster.yaml: 'nodes: 3'}\n", &[]);
}

#[test]
fn settings_under_another_name_are_named() {
    let (reason, message) = of_inject(&changed(&[("  name: events\ndata", "  name: Events\ndata")])).unwrap_err();
    assert_eq!(reason, Reason::SettingsMissing);
    assert!(message.ends_with("the kind \"ConfigMap\", the name \"Events\" and the namespace \"\""), "{message}");
}

#[test]
fn replicas_in_quotes_are_reported() {
    check_inject(&changed(&[("\n  replicas: 3", "\n  replicas: '3'")]), &["has 1 replicas", "spec.replicas is \"3\""]);
}

#[test]
fn crl_that_cannot_follow_its_source_is_reported() {
    let manifest = |mount: &str| {
        let mounts = format!("{MOUNT}        - {{name: crl, {mount}}}\n");
        let volume = "      volumes: [{name: crl, configMap: {name: crl}}]";
        with(&[(POD_SPEC, volume)])
            .replace(MOUNT, &mounts)
            .replace("      node:\n", "      node:\n        crls: [/crl/ca.crl]\n")
    };
    check(&manifest("mountPath: /crl"), &[]);
    check(&manifest("mountPath: /crl/ca.crl, subPath: ca.crl"), &["/crl/ca.crl never changes in a running pod"]);
}

#[test]
fn template_that_inject_does_not_know_is_reported() {
    for annotation in ["kraftlet.dev/client: events", "kraftlet.dev/inject: 'true'"] {
        for spec in [
            format!("{{podTemplate: {{metadata: {{annotations: {{{annotation}}}}}}}}}"),
            format!("{{workers: [{{podAnnotations: {{{annotation}}}}}]}}"),
        ] {
            let manifest = format!("{{apiVersion: example.com/v1, kind: Job2, metadata: {{name: x}}, spec: {spec}}}");
            check_inject(&manifest, &["inject does not support this kind of template"]);
        }
    }
}
