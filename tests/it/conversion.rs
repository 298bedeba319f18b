//! `kraftlet new-cluster --from`, with the built binary.

use std::fs;
use std::process::{Command, Output};

use kraftlet::base::yaml;
use serde_json::{Value, json};

use crate::support::injected_manifests::replaced;
use crate::support::local_cluster::{LocalCluster, assert_exit, text};
use crate::support::programs::copy_program;

const FORMER: &str = include_str!("../fixtures/own-statefulset.yaml");

const IMAGE: &str = "apache/kafka:3.9.1";
const ROLES: &str = "        - {name: KAFKA_PROCESS_ROLES, value: \"controller,broker\"}\n";
const LOG_DIRS: &str = "        - {name: KAFKA_LOG_DIRS, value: /var/lib/kafka/data}\n";
const SCRIPT: &str = "          exec /etc/kafka/docker/run\n";
const ENV: &str = "        env:\n";
const MOUNTS: &str = "        volumeMounts:\n";
const CONTAINERS: &str = "      containers:\n";

pub(crate) struct Converted {
    pub text: String,
    pub notes: String,
}

impl Converted {
    fn object(&self, kind: &str, name: &str) -> Value {
        let mut objects = yaml::read_manifests(&self.text).into_iter().map(|one| one.content.unwrap().value);
        let found = objects.find(|object| object["kind"] == kind && object["metadata"]["name"] == name);
        found.unwrap_or_else(|| panic!("no {kind} {name} in\n{}", self.text))
    }

    pub(crate) fn settings(&self) -> Value {
        let config_map = self.object("ConfigMap", "orders-kraftlet");
        yaml::ManifestFormat::Yaml.value_of(config_map["data"]["cluster.yaml"].as_str().unwrap()).unwrap()
    }

    fn pod(&self) -> Value {
        self.object("StatefulSet", "orders")["spec"]["template"].take()
    }

    pub(crate) fn kafka(&self) -> Value {
        self.pod()["spec"]["containers"][1].take()
    }

    #[track_caller]
    fn assert_notes(&self, want: &[&str]) {
        assert!(want.iter().all(|one| self.notes.contains(one)), "want {want:#?} in\n{}", self.notes);
    }
}

pub(crate) fn run(manifests: &str, flags: &[&str]) -> Output {
    let folder = LocalCluster::new(&[]);
    fs::write(folder.path("in.yaml"), manifests).unwrap();
    folder.run(&[&["new-cluster", "--from", "in.yaml"], flags].concat(), &[])
}

#[track_caller]
pub(crate) fn convert(manifests: &str, flags: &[&str]) -> Converted {
    let output = run(manifests, flags);
    assert_exit(&output, 0, &[]);
    Converted { text: text(&output.stdout), notes: text(&output.stderr) }
}

fn changed(replacements: &[(&str, &str)]) -> String {
    replacements.iter().fold(FORMER.to_owned(), |text, (from, to)| replaced(&text, from, to))
}

fn with_script(line: &str) -> (&'static str, String) {
    (SCRIPT, format!("          {line}\n{SCRIPT}"))
}

/// Kafka's container runs only this script, has the files at `/in`, and has no variable for the retention.
pub(crate) fn with_files(script: &str, files: &[(&str, &str)]) -> String {
    let (before, rest) = FORMER.split_once("        - |\n").unwrap();
    let after = rest.split_once(SCRIPT).unwrap().1;
    let data = Value::from_iter(files.iter().copied());
    let config_map = json!({"kind": "ConfigMap", "metadata": {"name": "in"}, "data": data});
    format!("{before}        - {}\n{after}---\n{config_map}\n", json!(script))
        .replace("        - {name: KAFKA_LOG_RETENTION_HOURS, value: \"720\"}\n", "")
        .replace(MOUNTS, &format!("{MOUNTS}        - {{name: in, mountPath: /in}}\n"))
        .replace(CONTAINERS, &format!("      volumes:\n      - {{name: in, configMap: {{name: in}}}}\n{CONTAINERS}"))
}

/// Adds the mount of a Secret to the result of [`with_files`].
fn with_secret(manifests: &str, name: &str) -> String {
    let volumes = format!("      volumes:\n      - {{name: {name}, secret: {{secretName: {name}}}}}\n");
    let mounts = format!("{MOUNTS}        - {{name: {name}, mountPath: /{name}}}\n");
    replaced(&replaced(manifests, "      volumes:\n", &volumes), MOUNTS, &mounts)
}

pub(crate) fn with_variable(manifests: &str, name: &str, value: &str) -> String {
    replaced(manifests, ENV, &format!("{ENV}        - {{name: {name}, value: '{value}'}}\n"))
}

#[track_caller]
fn assert_refused(manifests: &str, want: &[&str]) {
    let output = run(manifests, &[]);
    assert_exit(&output, 64, want);
    assert_eq!(text(&output.stdout), "");
}

#[test]
fn only_what_kraftlet_replaces_is_removed() {
    let converted = convert(FORMER, &[]);

    let settings = converted.settings();
    let pool =
        json!({"statefulSet": "orders", "roles": ["broker", "controller"], "replicas": 3, "service": "orders-pods"});
    assert_eq!(settings["pools"], json!([pool]));
    assert_eq!(settings["kafkaVersion"], "3.9.1");
    assert_eq!(settings["bootstrapService"], "orders");
    assert_eq!(settings["properties"], json!({"all": {"num.partitions": "6"}}));
    assert_ne!(settings["clusterId"], "tB0c1kq9RzuXo3VdA7mJ2w");
    assert_eq!(converted.object("ConfigMap", "orders-kraftlet")["metadata"]["namespace"], "shop");

    let kafka = json!({
        "name": "node", "image": IMAGE,
        "env": [{"name": "KAFKA_LOG_RETENTION_HOURS", "value": "720"}, {"name": "KAFKA_HEAP_OPTS", "value": "-Xmx1g"}],
        "ports": [{"name": "outside", "containerPort": 9094}],
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/kafka/data"}],
    });
    assert_eq!(converted.kafka(), kafka);
    let former = Converted { text: FORMER.to_owned(), notes: String::new() };
    assert_eq!(converted.pod()["spec"]["containers"][0], former.pod()["spec"]["containers"][0]);
    assert_eq!(converted.pod()["metadata"]["annotations"]["kraftlet.dev/container"], "node");
    assert_eq!(converted.object("Service", "orders-pods")["spec"]["publishNotReadyAddresses"], true);
    assert_eq!(converted.object("Service", "orders"), former.object("Service", "orders"));
    assert!(converted.text.contains("# Thirty days."), "{}", converted.text);
    assert!(converted.text.find("cluster.yaml") < converted.text.find("kind: StatefulSet"));

    converted.assert_notes(&[
        "removed command, readinessProbe, the variables CLUSTER_ID, KAFKA_LISTENERS,",
        "its listeners (CONTROLLER, OUTSIDE, PLAINTEXT) are lost",
        "super.users is also lost",
        "note: StatefulSet orders: kraftlet replaces its start script",
        "the container exporter uses a former listener, so the pods may never become ready; move it to a Deployment",
        "Service orders: its target port 9094 no longer has a client listener",
        "need a certificate",
        "it contains no Secret",
        "kubectl kraftlet adopt",
    ]);
    let place = |text: &str| converted.notes.find(text).unwrap();
    assert!(
        ["kraftlet adopt", "container exporter", "port 9094", "note:"].map(place).is_sorted(),
        "{}",
        converted.notes
    );
}

#[test]
fn log_directory_is_the_former_one_or_inside_it() {
    let check = |replacements: &[(&str, &str)], want: &[&str], is_unknown: bool| {
        let converted = convert(&changed(replacements), &[]);
        assert_eq!(converted.settings()["storage"]["logDirs"], json!(want));
        assert_eq!(converted.notes.contains("former log directory is not carried over"), is_unknown);
    };
    let with_dirs = |dirs: &str| LOG_DIRS.replace("/var/lib/kafka/data", dirs);
    let disk_at = |path: &str| format!("mountPath: {path}");
    let disk = "mountPath: /var/lib/kafka/data";

    check(&[], &["/var/lib/kafka/data/log"], false);
    check(&[(LOG_DIRS, &with_dirs("/var/lib/kafka/data/own/"))], &["/var/lib/kafka/data/own"], false);
    check(&[(LOG_DIRS, &with_dirs("/tmp/logs"))], &["/var/lib/kafka/data/log"], false);
    check(&[(LOG_DIRS, "")], &["/var/lib/kafka/data/log"], false);
    // The image's volume hides this disk at the former directory.
    check(&[(disk, &disk_at("/var/lib/kafka"))], &["/var/lib/kafka/log"], false);
    let bitnami = [(LOG_DIRS, ""), (IMAGE, "bitnami/kafka:3.9.0"), (disk, &disk_at("/bitnami/kafka"))];
    check(&bitnami, &["/bitnami/kafka/data"], false);

    let (place, literal) = with_script("export KAFKA_LOG_DIRS=\"/var/lib/kafka/data/kraft\"");
    check(&[(place, &literal), (LOG_DIRS, "")], &["/var/lib/kafka/data/kraft"], false);
    check(&[(place, &literal)], &["/var/lib/kafka/data/log"], true);
    let (place, computed) = with_script("export KAFKA_LOG_DIRS=/var/lib/kafka/data/$HOSTNAME");
    check(&[(place, &computed)], &["/var/lib/kafka/data/log"], true);
}

#[test]
fn what_cannot_work_is_refused_with_the_next_step() {
    let check = assert_refused;
    let zookeeper = "        - {name: KAFKA_ZOOKEEPER_CONNECT, value: 'zk:2181'}\n";
    check(&changed(&[(ROLES, zookeeper)]), &["uses ZooKeeper", "migrate it first"]);
    check(&changed(&[(IMAGE, "confluentinc/cp-kafka:7.6.1")]), &["has Kafka 3.6; use an image with Kafka 3.7"]);
    check(&changed(&[("kind: StatefulSet", "kind: Deployment")]), &["Deployment orders:", "use a StatefulSet"]);
    check(&changed(&[("- {name: data, mountPath", "- {name: other, mountPath")]), &["add volumeClaimTemplates"]);
    check(&changed(&[("replicas: 3", "replicas: 0")]), &["StatefulSet orders: it has 0 replicas"]);
    check(&changed(&[("replicas: 3", "replicas: '3'")]), &["set replicas to an unquoted number above 0"]);
    check(&convert(FORMER, &[]).text, &["a different cluster id", "inject --check"]);
    check(&changed(&[("controller,broker", "broker")]), &["lacks brokers or controllers"]);
    check("apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n", &["no StatefulSet that runs Kafka"]);
    check(&format!("{FORMER}---\nkind: [\n"), &["[ManifestInvalid]"]);
    let other_cluster = FORMER.replace("orders", "other").replace("tB0c1", "other");
    check(&format!("{FORMER}---\n{other_cluster}"), &["use a separate file for each cluster"]);
}

#[test]
fn roles_and_release_are_never_guessed() {
    let (place, by_ordinal) = with_script("[ $number -lt 3 ] || export KAFKA_PROCESS_ROLES=broker");
    let roles = ["--roles", "orders=broker,controller"];
    let cases: [(String, [&str; 2]); 4] = [
        (changed(&[(ROLES, "")]), roles),
        (changed(&[(place, &by_ordinal)]), roles),
        (changed(&[(IMAGE, "apache/kafka:latest")]), ["--kafka-version", "4.1.2"]),
        (changed(&[(IMAGE, "example.com/ours:stable")]), ["--kafka-version", "4.1.2"]),
    ];
    for (manifests, flags) in cases {
        assert_exit(&run(&manifests, &[]), 64, &[flags[0]]);
        convert(&manifests, &flags);
    }
}

#[test]
fn copied_image_needs_no_flag() {
    let check = |replacements: &[(&str, &str)], profile: &str, release: &str, warnings: usize| {
        let converted = convert(&changed(replacements), &[]);
        assert_eq!(converted.pod()["metadata"]["annotations"]["kraftlet.dev/image-profile"], profile);
        converted.assert_notes(&[&format!("the new cluster orders runs Kafka {release}")]);
        assert_eq!(converted.notes.matches("the image \"").count(), warnings, "{}", converted.notes);
    };
    check(&[(IMAGE, "example.com/ours:3.9.1")], "apache", "3.9.1", 1);
    check(&[(IMAGE, "example.com/ours:3.9.1"), ("KAFKA_PROCESS", "KAFKA_CFG_PROCESS")], "bitnami", "3.9.1", 1);
    check(&[(IMAGE, "example.com:5000/cp-kafka:7.8.1")], "confluent", "3.8", 0);
    check(&[(IMAGE, "example.com/a/cp-server:8.0.0")], "confluent", "4.0", 0);
}

#[test]
fn unrecognised_stateful_set_is_listed_and_can_be_named() {
    let container = json!({"name": "node", "image": "example.com/node:3.9.1", "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    let pod = json!({"metadata": {"labels": {"app": "orders"}}, "spec": {"containers": [container]}});
    let spec = json!({"template": pod, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]});
    let former = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "orders"}, "spec": spec})
        .to_string();

    assert_refused(&former, &["as Kafka (found orders)", "--roles NAME=broker,controller", "--kafka-version"]);
    convert(&former, &["--roles", "orders=broker,controller"]);
}

#[test]
fn all_refusals_come_in_one_round() {
    let former = with_files("dev && echo log.retention.minutes=5 >> f", &[]);
    let former = replaced(&former, CONTAINERS, &format!("      securityContext: {{runAsUser: 0}}\n{CONTAINERS}"));
    assert_refused(&former, &["KAFKA_LOG_RETENTION_MINUTES", "runs as root"]);
    let unknown = former.replace(ROLES, "").replace(IMAGE, "apache/kafka:latest");
    assert_refused(&unknown, &["KAFKA_LOG_RETENTION_MINUTES", "runs as root", "--roles", "--kafka-version"]);
}

#[test]
fn objects_of_the_former_pods_are_copied_and_not_edited() {
    for (kind, field, reference) in [("ConfigMap", "data", "configMapRef"), ("Secret", "stringData", "secretRef")] {
        let data = json!({"KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_PLUGIN_PASSWORD": "hunter2"});
        let original = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "all"}, field: data});
        let env_from = format!("        envFrom: [{{{reference}: {{name: all}}}}]\n{ENV}");

        let converted = convert(&format!("{}---\n{original}\n", changed(&[(ROLES, ""), (ENV, &env_from)])), &[]);

        assert_eq!(converted.object(kind, "all"), original);
        assert_eq!(converted.object(kind, "all-kraftlet-env")[field], json!({"KAFKA_PLUGIN_PASSWORD": "hunter2"}));
        assert_eq!(converted.kafka()["envFrom"], json!([{reference: {"name": "all-kraftlet-env"}}]));
        assert_eq!(converted.text.matches("hunter2").count(), 2);
        assert!(!converted.notes.contains("hunter2"));
        assert_eq!(converted.notes.contains("it contains a Secret"), kind == "Secret");
    }
}

#[test]
fn mounted_properties_stay_in_their_kind_of_object() {
    let with_file = |kind: &str, field: &str, volume: &str, log_dirs: &str| {
        let file = "node.id=0\nlog.dirs=/var/lib/kafka/data/private\ncompression.type=lz4\n";
        let object =
            json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "file"}, field: {"server.properties": file}});
        let mount = format!("{MOUNTS}        - {{name: file, mountPath: /mnt/shared/config}}\n");
        let volumes = format!("      volumes: [{{name: file, {volume}}}]\n{CONTAINERS}");
        format!("{}---\n{object}\n", changed(&[(LOG_DIRS, log_dirs), (MOUNTS, &mount), (CONTAINERS, &volumes)]))
    };

    let public = convert(&with_file("ConfigMap", "data", "configMap: {name: file}", ""), &[]);
    assert_eq!(public.settings()["properties"], json!({"all": {"compression.type": "lz4", "num.partitions": "6"}}));
    assert_eq!(public.settings()["storage"]["logDirs"], json!(["/var/lib/kafka/data/private"]));
    assert_eq!(public.kafka()["volumeMounts"].as_array().unwrap().len(), 1);

    let in_secret = |log_dirs: &str| with_file("Secret", "stringData", "secret: {secretName: file}", log_dirs);
    assert_refused(&in_secret(""), &["log.dirs is not a literal path, or comes from a Secret", "KAFKA_LOG_DIRS"]);
    let secret = convert(&in_secret(LOG_DIRS), &[]);
    let copy = secret.object("Secret", "orders-kraftlet-properties");
    assert_eq!(copy["stringData"], json!({"all.properties": "compression.type=lz4\n"}));
    assert_eq!(secret.kafka()["volumeMounts"][1]["mountPath"], "/etc/kraftlet/properties");
    let outside = secret.settings().to_string() + &secret.notes;
    assert!(!outside.contains("lz4") && !outside.contains("data/private"), "{outside}");
}

#[test]
fn only_init_containers_that_format_are_removed() {
    let files = [("format.sh", "kafka-storage.sh \\\n format -t x"), ("setup", "#!/bin/sh\n. /in/format.sh")];
    let check = |command: &str, is_removed: bool| {
        let mounts = [json!({"name": "in", "mountPath": "/in"})];
        let container = json!({"name": "first", "image": "a", "args": ["sh", "-c", command], "volumeMounts": mounts});
        let init = format!("      initContainers: [{container}]\n{CONTAINERS}");
        let converted = convert(&replaced(&with_files("true", &files), CONTAINERS, &init), &[]);

        let want = if is_removed { Value::Null } else { json!([container]) };
        assert_eq!(converted.pod()["spec"]["initContainers"], want, "{command}");
        let fate = if is_removed { "is removed" } else { "is kept" };
        converted.assert_notes(&[&format!("warning: StatefulSet orders: the init container first {fate}")]);
    };
    check("test -d /data/log || kafka-storage format", true);
    check("bash /in/format.sh", true);
    check("exec /in/setup", true);
    check("cp /agent.jar /shared", false);
    check("cp /in/format.sh /shared", false);
    check("kafka-storage.sh random-uuid; echo format; notify", false);
}

#[test]
fn unknown_init_container_on_the_disk_is_refused() {
    let former = |command: &str| {
        let mounts = json!([{"name": "data", "mountPath": "/disk"}]);
        let container =
            json!({"name": "first", "image": "a", "command": ["sh", "-c", command], "volumeMounts": mounts});
        changed(&[(CONTAINERS, &format!("      initContainers: [{container}]\n{CONTAINERS}"))])
    };
    for command in [
        "grep -qs cluster.id=a /disk/log/meta.properties || rm -rf /disk/log",
        "rm -rf /disk/lost+found /disk/*",
        "cd /disk && /bin/rm -f meta.properties",
        "rm -rf \"$DATA\"/*",
        "find /disk -mindepth 1 ! -name lost+found -delete",
        "find /disk -name meta.properties -exec rm {} +",
        "ls -d /disk/* | xargs rm -r",
        "su kafka -c 'rm -r /disk/log'",
        "test -f /a || { cd /disk/log && find -mindepth 1 -delete; }",
        "find -L /disk/log -mindepth 1 -delete",
        "find /disk -name lost+found -prune -or -name meta.properties -exec rm {} +",
        "out=$(rm -rfv /disk/log)",
        "echo \"wiped `rm -rfv /disk/log | wc -l` files\"",
        "mv /disk/log/* /tmp",
        "rsync -a --delete /empty/ /disk/",
        "cd /tmp; rm -r ../disk/log",
        "rm -r disk/log; cd /tmp",
        "{ echo version=1; } > /disk/log/meta.properties",
        ": > /disk/log/meta.properties",
        "sed -i s/a/b/ /disk/log/meta.properties",
        "echo 2>/dev/null > /disk/log/meta.properties",
        "rm -rf /disk/lost+found /tmp/a",
        "rm -rf '/disk/log /disk/lost+found'",
        "echo 'rm -r /disk/log' | sh",
        "sh -c 'rm -r /disk/test'",
        "sh -c 'A=1; rm -r /disk/log'",
        "find /certs -name 'xx*' -delete",
        "cd /tmp; wget example.com/a.tgz; tar xf a.tgz; mv /tmp/a.jar /disk/plugins",
        "grep version /disk/log/meta.properties > /tmp/version",
        "out=$(wipe /disk)",
        "wipe",
        "echo $(id -u; rm -r /disk/log)",
        "env A=1 rm -r /disk/log",
    ] {
        assert_refused(&former(command), &["the init container first may change files on Kafka's disk", "Take it out"]);
    }
    for command in [
        "chown -R 1000:1000 /disk; mkdir -p /disk/log && chmod 700 /disk/log",
        "D=/disk; rm -rf $D/lost+found/; echo done",
        "umask 002; rm -rf /disk/lost+found || :; /usr/bin/env chown 1 /disk",
        "set -o pipefail; for d in a b; do mkdir -p /disk/$d; done",
        "cd /disk && rm -rf lost+found 2>/dev/null || true; chown -R $(id -u) /disk",
    ] {
        let converted = convert(&former(command), &[]);
        assert_eq!(converted.pod()["spec"]["initContainers"][0]["name"], "first");
        assert!(!converted.notes.contains("container first"), "{}", converted.notes);
    }
    let only_flags = former("a").replace(r#""command":["sh","-c","a"]"#, r#""args":["--wipe","dir=/disk"]"#);
    assert_refused(&only_flags, &["the init container first may change files on Kafka's disk"]);

    let writer = former("chown 1 /disk; echo log.retention.ms=-1 > /shared/server.properties");
    assert_refused(&writer, &["keep it in the input, but without that mount"]);
    let advised = writer.replace(r#""name":"data""#, r#""name":"shared""#);
    assert_eq!(convert(&advised, &[]).settings()["properties"]["all"]["log.retention.ms"], "-1");

    let read_only = former("wipe /disk").replace(r#""mountPath":"/disk""#, r#""mountPath":"/disk","readOnly":true"#);
    convert(&read_only, &[]).assert_notes(&["the init container first is kept"]);
}

#[test]
fn removed_script_has_a_warning_only_for_what_is_lost() {
    let check = |script: &str, want: Option<&str>| {
        let former = with_files(&format!("{script}\nexec /etc/kafka/docker/run"), &[]);
        let notes = convert(&with_variable(&former, "KAFKA_OPTS", "-Da=/tmp/jaas.conf"), &[]).notes;
        let lost = notes.lines().find_map(|line| line.split_once("exports and files: "));
        assert_eq!(lost.map(|(_, list)| list), want, "{script}");
    };
    check("set -euo pipefail; export N=${HOSTNAME##*-}; export KAFKA_NODE_ID=$N", None);
    check("say() { echo $1; }\nfor i in 1 2; do say $i; done\ncase $A in\nprod) sleep 1;; esac", None);
    check("kafka-storage.sh format -t a; cp /a/server.properties /tmp", None);
    check("wget -O /tmp/a.jar $URL; cp /a.jar /opt/kafka/libs", Some("cp, wget"));
    check(
        "(sleep 9; /opt/kafka/bin/kafka-topics.sh --create --config min.insync.replicas=9) &",
        Some("kafka-topics.sh"),
    );
    check(
        "export KEEP=96 KAFKA_HEAP_OPTS=-Xmx1g; echo a > /tmp/jaas.conf",
        Some("/tmp/jaas.conf, KAFKA_HEAP_OPTS, KEEP"),
    );
}

#[test]
fn variables_that_only_served_the_script_go_with_it() {
    let script = "echo \"min.insync.replicas=$KAFKA_MIN_ISR\nlog.cleanup.policy=${POLICY:-delete}\" > f; kafka-server-start.sh f";
    let former = with_variable(&with_files(script, &[]), "KAFKA_MIN_ISR", "2");
    assert_refused(&with_variable(&former, "POLICY", ""), &["KAFKA_LOG_CLEANUP_POLICY"]);
    let former = with_variable(&former, "POLICY", "delete");

    let converted = convert(&former, &[]);

    assert_eq!(
        converted.settings()["properties"]["all"],
        json!({"log.cleanup.policy": "delete", "min.insync.replicas": "2"})
    );
    assert!(!converted.kafka().to_string().contains("KAFKA_MIN_ISR"));
}

#[test]
fn retention_in_a_variable_that_a_script_extends_is_kept() {
    let script = "EXTRA=\"$EXTRA --override node.id=1\"; kafka-server-start.sh f $EXTRA";
    let former = with_variable(&with_files(script, &[]), "EXTRA", "--override log.retention.hours=720");
    assert_eq!(convert(&former, &[]).settings()["properties"]["all"]["log.retention.hours"], "720");
}

#[test]
fn taken_port_is_reported_by_the_conversion_and_the_check() {
    let check = |former: &str, want: &str| {
        let converted = convert(former, &[]);
        converted.assert_notes(&[want]);
        let folder = LocalCluster::new(&[]);
        fs::write(folder.path("out.yaml"), &converted.text).unwrap();
        assert_exit(&folder.run(&["inject", "--check", "-f", "out.yaml"], &[]), 0, &[want]);
    };
    let agent = with_variable(FORMER, "KAFKA_OPTS", "-Da=9092 -javaagent:/a.jar=0.0.0.0:9091:/a.yaml");
    check(&agent, "the variable KAFKA_OPTS uses port 9091, which the listener INTERNAL needs");
    assert!(!convert(&agent, &[]).notes.contains("uses port 9092"));
    check(&with_variable(FORMER, "JMX_PORT", "9640"), "JMX_PORT uses port 9640, which kraftlet's agent needs");
    let exporter = changed(&[("readinessProbe: {tcpSocket: {port: 9308}}", "ports: [{containerPort: 9641}]")]);
    check(&exporter, "the container exporter uses port 9641");
}

#[test]
fn new_cluster_tolerates_what_the_former_one_did() {
    let in_sync = |former: &str| convert(former, &[]).settings()["properties"]["all"]["min.insync.replicas"].take();
    for name in ["KAFKA_DEFAULT_REPLICATION_FACTOR", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR"] {
        assert_eq!(in_sync(&with_variable(FORMER, name, "2")), "1");
        assert_eq!(in_sync(&with_variable(FORMER, name, "3")), Value::Null);
        assert_eq!(
            in_sync(&with_variable(&with_variable(FORMER, name, "2"), "KAFKA_MIN_INSYNC_REPLICAS", "2")),
            Value::Null
        );
    }
    convert(FORMER, &[])
        .assert_notes(&["the new cluster uses default.replication.factor=3 and min.insync.replicas=2 instead of"]);

    let controllers = FORMER.rsplit_once("---\n").unwrap().1.replace("orders", "meta").replace(",broker", "");
    let brokers = with_variable(&changed(&[("controller,broker", "broker")]), "KAFKA_MIN_INSYNC_REPLICAS", "1");
    let brokers = with_variable(&brokers, "KAFKA_DEFAULT_REPLICATION_FACTOR", "2");
    let converted = convert(&format!("{brokers}---\n{controllers}"), &[]);
    let want = json!({"default.replication.factor": "2", "min.insync.replicas": "1", "num.partitions": "6"});
    assert_eq!(converted.settings()["properties"], json!({"all": want}));
    assert!(
        !converted.notes.contains("do not get it") && !converted.notes.contains("differs from the brokers'"),
        "{}",
        converted.notes
    );

    let controllers = with_variable(&controllers, "KAFKA_MIN_INSYNC_REPLICAS", "2");
    convert(&format!("{brokers}---\n{controllers}"), &[])
        .assert_notes(&["StatefulSet meta: its min.insync.replicas differs from the brokers' value"]);
}

#[test]
fn each_pool_gets_a_headless_service() {
    let check = |replacements: &[(&str, &str)], want: &str, is_added: bool| {
        let converted = convert(&changed(replacements), &[]);
        assert_eq!(converted.object("StatefulSet", "orders")["spec"]["serviceName"], want);
        assert_eq!(converted.settings()["pools"][0]["service"], want);
        let spec = &converted.object("Service", want)["spec"];
        assert_eq!([&spec["clusterIP"], &spec["selector"]], [&json!("None"), &json!({"app": "orders"})]);
        assert_eq!(spec["publishNotReadyAddresses"], true);
        assert_eq!(converted.notes.contains("will replace any Service with the same name"), is_added);
    };
    check(&[("serviceName: orders-pods", "serviceName: elsewhere")], "elsewhere", true);
    check(&[("serviceName: orders-pods", "serviceName: orders")], "orders-pods", false);
    check(&[("clusterIP: None", "type: ClusterIP")], "orders-headless", true);
}

#[test]
fn dedicated_controllers_get_their_ids_and_the_same_directory() {
    let (_, set) = FORMER.rsplit_once("---\n").unwrap();
    let controllers = set.replace("orders", "meta").replace("controller,broker", "controller");
    let controllers = controllers.replace("/var/lib/kafka/data", "/meta");
    let manifests = format!("{controllers}---\n{}", changed(&[("controller,broker", "broker")]));

    let converted = convert(&manifests, &["--quorum", "dynamic"]);

    let settings = converted.settings();
    assert_eq!(settings["pools"][1]["nodeIds"], json!({"first": 1000}));
    let voters = settings["quorum"]["initialControllers"].as_array().unwrap();
    assert_eq!(Vec::from_iter(voters.iter().map(|voter| voter["nodeId"].clone())), [1000, 1001, 1002]);
    let mounts = &converted.object("StatefulSet", "meta")["spec"]["template"]["spec"]["containers"][1]["volumeMounts"];
    assert_eq!(mounts[1], json!({"name": "data", "mountPath": "/var/lib/kafka/data"}));
}

#[test]
fn what_a_script_fills_in_is_named() {
    let file = "node.id=0\nbroker.rack=__RACK__\nnum.io.threads=${THREADS:-8}\nnum.network.threads=2\n";
    let script = "sed s/__RACK__/a/ /in/server.properties | cat - /more/more.properties; export KAFKA_OPTS=-Da";
    let more = json!({"more.properties": "log.retention.ms=-1\nhunter.two=${A}\n"});
    let secret = json!({"kind": "Secret", "metadata": {"name": "more"}, "stringData": more});
    let former = with_files(script, &[("server.properties", file)]);
    let former = with_secret(&with_secret(&former, "more"), "stores");

    let converted = convert(&format!("{former}---\n{secret}\n"), &[]);

    assert_eq!(converted.settings()["properties"], json!({"all": {"num.network.threads": "2"}}));
    let copy = converted.object("Secret", "orders-kraftlet-properties");
    assert_eq!(copy["stringData"], json!({"all.properties": "log.retention.ms=-1\n"}));
    converted.assert_notes(&["template: broker.rack, num.io.threads;", "exports and files: KAFKA_OPTS"]);
    assert!(!converted.notes.contains("hunter") && !converted.notes.contains("Secret stores"), "{}", converted.notes);
}

#[test]
fn literal_properties_of_scripts_arrive() {
    let check = |script: &str, files: &[(&str, &str)]| {
        let converted = convert(&with_files(script, files), &[]);
        assert_eq!(converted.settings()["properties"]["all"]["log.retention.hours"], "-1", "{script}");
        assert!(!converted.kafka().to_string().contains("RETENTION"), "{script}");
    };
    for script in [
        "kafka-server-start.sh f --override log.retention.hours=-1 --override node.id=${HOSTNAME##*-}",
        "cd / && kafka-server-start.sh f \\\n --override=\"log.retention.hours=-1\"",
        "cat >> f <<END\nnum.partitions=3\n# log.retention.hours=1\nlog.retention.hours = -1\nEND",
        "echo \"node.id=$ID\nlog.retention.hours=-1\" > f; grep log.retention.hours f",
        "printf 'node.id=%s\\nlog.retention.hours=-1\\n' $ID > f",
        "{ echo log.retention.hours=-1; } > f",
        "export KAFKA_LOG_RETENTION_HOURS=-1",
        "set -a; KAFKA_LOG_RETENTION_HOURS=-1",
        "KAFKA_LOG_RETENTION_HOURS=-1 exec /etc/kafka/docker/run",
        "sed -i 's|^log.retention.hours=.*|log.retention.hours=-1|' /opt/kafka/config/server.properties",
        "echo log.retention.hours=-1 > f; H=$(grep ^log.retention.hours= f); echo Checking log.retention.hours",
        "prod && echo log.retention.hours=-1 >> f",
        "sed -i '/^log.retention.hours=/d' f; echo log.retention.hours=-1 >> f",
        "if a; then echo log.retention.hours=-1 > f; else echo log.retention.hours=-1 > g; fi",
    ] {
        check(script, &[]);
    }

    let template = ("node.tmpl", "node.id=@ID@\nlog.retention.hours=-1\n");
    check("bash /in/boot.sh", &[("boot.sh", "sed s/@ID@/$ID/ /in/node.tmpl > f"), template]);
    let unused = ("other.properties", "node.id=0\nlog.retention.hours=1\n");
    check("envsubst < /in/node.tmpl > f", &[template, unused]);
    check("cat /in/admin.properties >> f", &[("admin.properties", "log.retention.hours=-1\n")]);
    let file = ("server.properties", "log.retention.hours=1\n");
    check("kafka-server-start.sh /in/server.properties --override log.retention.hours=-1", &[file]);
}

#[test]
fn variable_wins_over_scripts_and_files() {
    let former = |script: &str| with_variable(&with_files(script, &[]), "KAFKA_LOG_RETENTION_HOURS", "24");
    for script in [
        "kafka-server-start.sh f --override log.retention.hours=1",
        "dev && echo log.retention.minutes=5 >> f; kafka-server-start.sh f",
        "export KAFKA_LOG_RETENTION_HOURS=$(cat /hours); /etc/kafka/docker/run",
        "echo log.retention.hours=-1 > f; /etc/kafka/docker/run",
        "echo log.retention.hours=${KAFKA_LOG_RETENTION_HOURS:-1} > f; kafka-server-start.sh f",
    ] {
        let converted = convert(&former(script), &[]);
        assert_eq!(converted.settings()["properties"], Value::Null, "{script}");
        assert!(converted.kafka().to_string().contains("RETENTION"), "{script}");
    }

    // The former Kafka has probably kept its records for ever.
    for script in [
        "kafka-server-start.sh f --override log.retention.hours=-1",
        "KAFKA_LOG_RETENTION_HOURS=-1; /etc/kafka/docker/run",
        "echo log.retention.hours=-1 > f; kafka-server-start.sh f",
    ] {
        assert_refused(&former(script), &["KAFKA_LOG_RETENTION_HOURS is less safe than \"log.retention.hours=-1\""]);
        convert(&replaced(&former(script), "'24'", "'-1'"), &[]);
    }
}

#[test]
fn value_of_a_script_is_taken_only_if_it_is_safe_either_way() {
    let check = |line: &str, is_safe: bool| {
        let former =
            with_files(&format!("dev && echo '{line}' >> f; kafka-server-start.sh f"), &[]).replace(LOG_DIRS, "");
        let (key, value) = line.split_once('=').unwrap();
        if is_safe {
            assert_eq!(convert(&former, &[]).settings()["properties"]["all"][key], value);
        } else {
            assert_refused(&former, &[line, &format!("KAFKA_{}", key.to_uppercase().replace('.', "_"))]);
        }
    };
    for (key, safe, not_safe) in [
        ("log.retention.hours", "168", "167"),
        ("log.retention.minutes", "10080", "5"),
        ("log.retention.bytes", "-1", "1000000000000"),
        ("offsets.retention.minutes", "20160", "1440"),
        ("log.cleanup.policy", "delete", "compact"),
        ("default.replication.factor", "3", "4"),
        ("min.insync.replicas", "2", "4"),
        ("offsets.topic.replication.factor", "3", "1"),
        ("transaction.state.log.min.isr", "2", "1"),
        ("unclean.leader.election.enable", "false", "true"),
        ("allow.everyone.if.no.acl.found", "false", "true"),
        ("log.flush.interval.messages", "1", "many"),
    ] {
        check(&format!("{key}={safe}"), true);
        check(&format!("{key}={not_safe}"), false);
    }
    check("log.dirs=/tmp/logs", false);

    let single = with_files("echo offsets.topic.replication.factor=1 >> f", &[]).replace("replicas: 3", "replicas: 1");
    convert(&single, &[]);
}

#[test]
fn what_kafka_has_certainly_read_may_keep_less() {
    let hours = |former: &str| convert(former, &[]).settings()["properties"]["all"]["log.retention.hours"].take();
    let file = [("server.properties", "log.retention.hours=1\n")];
    assert_eq!(hours(&with_files("exec kafka-server-start.sh /in/server.properties", &file)), "1");
    assert_eq!(
        hours(&with_files("/etc/kafka/docker/run", &file).replace("Path: /in", "Path: /mnt/shared/config")),
        "1"
    );

    let arguments = "- kafka-server-start.sh\n        - f\n        - --override\n        - log.retention.hours=2\n";
    let script = "- sh\n        - -ec\n        - \"true\"\n";
    assert_eq!(hours(&replaced(&with_files("true", &file), script, arguments)), "2");
}

#[test]
fn line_that_had_no_effect_is_left_out() {
    let file = [("server.properties", "log.retention.hours=720\nlog.retention.ms=1000\n")];
    let of_file = convert(&with_files("kafka-server-start.sh /in/server.properties", &file), &[]);
    assert_eq!(of_file.settings()["properties"]["all"], json!({"log.retention.ms": "1000"}));

    let of_variable = convert(&with_variable(FORMER, "KAFKA_LOG_RETENTION_MS", "1000"), &[]);
    assert!(!of_variable.kafka().to_string().contains("RETENTION_HOURS"));
    of_variable.assert_notes(&["do not read them: log.retention.hours"]);

    let controllers = FORMER.rsplit_once("---\n").unwrap().1.replace("orders", "meta").replace(",broker", "");
    let brokers = changed(&[("controller,broker", "broker"), ("\"720\"", "\"48\"")]);
    let brokers = with_variable(&brokers, "KAFKA_UNCLEAN_LEADER_ELECTION_ENABLE", "true");
    let of_roles = convert(&format!("{brokers}---\n{controllers}"), &[]);
    assert!(!of_roles.text.contains("UNCLEAN") && !of_roles.text.contains("\"720\""), "{}", of_roles.text);
    of_roles
        .assert_notes(&["do not read them: log.retention.hours", "do not read them: unclean.leader.election.enable"]);
}

#[test]
fn critical_key_that_is_unknown_needs_a_variable() {
    let check = |script: &str, files: &[(&str, &str)], key: &str, value: &str| {
        let former = with_files(script, files).replace(LOG_DIRS, "");
        let variable = format!("KAFKA_{}", key.to_uppercase().replace('.', "_"));
        assert_refused(&former, &["StatefulSet orders: a script or file that may not apply has", key, &variable]);
        convert(&with_variable(&former, &variable, value), &[])
            .assert_notes(&[&format!("check {key}: a script or file")]);
    };
    for script in [
        "kafka-server-start.sh f --override log.retention.ms=$((DAYS * 86400000))",
        "echo log.retention.ms=${MS:-1000} >> f",
        "echo log.retention.ms=${MS:--1} >> f",
        "MS=-1; echo log.retention.ms=$MS >> f",
        "[ $ID = 0 ] && echo log.retention.ms=1000 >> f",
        "if a; then MS=1; else MS=2; fi; echo log.retention.ms=$MS >> f",
        "echo log.retention.ms=1 >> f; echo log.retention.ms=2 >> g",
        "echo log.retention.$UNIT=5 >> f",
        "MS=86400; MS+=000; echo log.retention.ms=$MS >> f",
        "MS=1; read MS < g; echo log.retention.ms=$MS >> f",
        "set_property log.retention.ms -1",
        "keep() { echo log.retention.ms=${1:-800000000} >> f; }; keep -1",
        ". /etc/site.env; echo log.retention.ms=${MS:-800000000} >> f",
        "printf '%s=%s\\n' log.retention.ms -1 >> f",
        "sed -i 's/^log.retention.ms=.*/log.retention.ms=1000/' f",
        "dev && MS=700000000; echo log.retention.ms=${MS:-800000000} >> f",
    ] {
        check(script, &[], "log.retention.ms", "-1");
    }
    check("echo log.dirs=/var/lib/kafka/data/$ID > f", &[], "log.dirs", "/var/lib/kafka/data/log");
    check("export KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=`cat /n`", &[], "log.flush.interval.messages", "1");
    check("render /in/node.tmpl", &[("node.tmpl", "min.insync.replicas=@ISR@\n")], "min.insync.replicas", "2");
    let week = [("server.properties", "log.retention.hours=168\n")];
    check("sed s/hours=168/hours=720/ /in/server.properties > f", &week, "log.retention.hours", "720");
    let of_pods = [
        ("0.properties", "node.id=0\nlog.cleanup.policy=compact"),
        ("1.properties", "node.id=1\nlog.cleanup.policy=delete"),
    ];
    check("cp /in/$ID.properties f", &of_pods, "log.cleanup.policy", "compact");

    let in_variable =
        with_variable(&with_files("echo $LINES > f", &[]), "LINES", "log.retention.ms=1000 node.id=$(ID)");
    assert_refused(&in_variable, &["KAFKA_LOG_RETENTION_MS"]);

    let own_image = changed(&[(IMAGE, "example.com/ours:3.9.1"), ("KAFKA_PROCESS", "KAFKA_CFG_PROCESS")]);
    let former = with_variable(&own_image, "DEFAULT_REPLICATION_FACTOR", "4");
    assert_refused(&former, &["KAFKA_CFG_DEFAULT_REPLICATION_FACTOR"]);
}

#[test]
fn malformed_or_missing_file_is_refused() {
    let malformed =
        with_files("cp /in/server.properties f", &[("server.properties", "log.retention.ms=-1\na.b=C:\\users\n")]);
    assert_refused(&malformed, &["/in/server.properties: line 2:"]);
    convert(&replaced(&malformed, "users", "data"), &[]);

    for script in ["kafka-server-start.sh /in/node.properties", "bash /in/start.sh", "envsubst < /in/node.tmpl > f"] {
        let whole = with_files(script, &[]);
        assert_refused(whole.rsplit_once("---\n").unwrap().0, &["ConfigMap in may contain", "add it"]);
        convert(&whole, &[]);
    }
    assert_refused(&with_secret(&with_files("cat /away/a.properties", &[]), "away"), &["Secret away may contain"]);
}

#[test]
fn missing_object_that_kafka_may_read_is_refused() {
    let without_files = |script: &str| with_files(script, &[]).rsplit_once("---\n").unwrap().0.to_owned();
    for script in ["kafka-server-start.sh /away/node.conf", "cat /away/* >> node.properties"] {
        assert_refused(&with_secret(&with_files(script, &[]), "away"), &["Secret away may contain"]);
    }
    convert(&with_secret(&with_files("cat /away/* > store.pem", &[]), "away"), &[]);

    let unnamed = without_files("true");
    convert(&unnamed, &[]).assert_notes(&["ConfigMap in is not in the file"]);
    assert_refused(&replaced(&unnamed, "Path: /in", "Path: /opt/kafka/config/kraft"), &["ConfigMap in may contain"]);
    let own_image = unnamed.replace(IMAGE, "example.com/ours:3.9.1").replace("KAFKA_PROCESS", "KAFKA_CFG_PROCESS");
    assert_refused(&own_image, &["ConfigMap in may contain"]);
    convert(&replaced(&own_image, "Path: /in", "Path: /jmx"), &[]);

    let variable = format!("{ENV}        - {{name: MORE, valueFrom: {{configMapKeyRef: {{name: more, key: a}}}}}}\n");
    let config_map = json!({"kind": "ConfigMap", "metadata": {"name": "more"}, "data": {"a": ""}});
    for script in ["echo \"$MORE\" >> node.properties", "kafka-server-start.sh f --override a.b=c ${MORE}"] {
        let former = replaced(&with_files(script, &[]), ENV, &variable);
        assert_refused(&former, &["the variable MORE may contain Kafka properties; add its ConfigMap"]);
        convert(&format!("{former}---\n{config_map}\n"), &[]);
    }
    convert(&replaced(&with_files("printf a.b=%s $MORE >> node.properties", &[]), ENV, &variable), &[]);
}

#[test]
fn variable_that_a_loop_may_turn_into_a_retention_counts() {
    for name in ["KAFKA_CFG_LOG_RETENTION_HOURS", "NODE_LOG_RETENTION_HOURS", "RETENTION_HOURS"] {
        for script in ["env | to-properties > f", "for name in ${!NODE_@}; do add $name; done"] {
            let former = |hours| with_variable(&with_files(script, &[]), name, hours);
            assert_eq!(convert(&former("-1"), &[]).settings()["properties"]["all"]["log.retention.hours"], "-1");
            assert_refused(&former("1"), &["log.retention.hours=1", "KAFKA_LOG_RETENTION_HOURS"]);
            convert(&with_variable(&former("1"), "KAFKA_LOG_RETENTION_HOURS", "1"), &[]);
        }
    }

    let without_loop = |name| with_variable(&with_files("/etc/kafka/docker/run", &[]), name, "-1");
    convert(&without_loop("NODE_LOG_RETENTION_HOURS"), &[]);
    convert(&without_loop("RETENTION_HOURS"), &[]);
    assert_refused(
        &without_loop("KAFKA_CFG_LOG_RETENTION_HOURS"),
        &["prefix of Bitnami's image", "rename it to KAFKA_LOG_RETENTION_HOURS"],
    );
}

#[test]
fn retention_that_kafka_may_not_have_read_is_refused() {
    let check = |script: &str, files: &[(&str, &str)]| {
        let former = with_files(script, files);
        assert_refused(&former, &["may not apply has \"log.retention.hours=1\""]);
        let stated = convert(&with_variable(&former, "KAFKA_LOG_RETENTION_HOURS", "720"), &[]);
        assert!(!stated.settings().to_string().contains("retention"), "{}", stated.text);
    };
    let (append, start) =
        ("echo log.retention.hours=1 >> /opt/kafka/config/server.properties", "kafka-server-start.sh");
    check(&format!("{append}; {start} /opt/kafka/config/kraft/server.properties"), &[]);
    check(&format!("{append}; cp /a /opt/kafka/config/server.properties; {start} config/server.properties"), &[]);
    check(&format!("sed -i 's/^log.retention.hours=.*/log.retention.hours=1/' f; {start} g"), &[]);
    check("echo log.retention.hours=1 >> /etc/kafka/server.properties; /etc/confluent/docker/run", &[]);
    let file = [("server.properties", "log.retention.hours=1\n")];
    check("/etc/kafka/docker/run", &file);
    check(&format!("{start} /opt/kafka/config/server.properties"), &file);
    check("cp /in/* /tmp; /etc/kafka/docker/run", &file);
    check(&format!("prod && exec /own/start; exec {start} /in/server.properties"), &file);
    check(&format!("export KAFKA_LOG_RETENTION_HOURS=1; {start} f"), &[]);
}

#[test]
fn variable_that_had_no_effect_does_not_shorten_the_retention() {
    let of_file = with_files(
        "kafka-server-start.sh /in/server.properties",
        &[("server.properties", "log.retention.hours=720\n")],
    );
    assert_refused(
        &with_variable(&of_file, "KAFKA_LOG_RETENTION_MS", "1000"),
        &["less safe than \"log.retention.hours=720"],
    );

    for script in ["kafka-server-start.sh f", "unset KAFKA_LOG_RETENTION_HOURS; /etc/kafka/docker/run"] {
        let former = |hours| with_variable(&with_files(script, &[]), "KAFKA_LOG_RETENTION_HOURS", hours);
        assert_refused(
            &former("1"),
            &["remove it, convert again, and add \"log.retention.hours=1\" to the `properties` setting"],
        );
        convert(&former("720"), &[]).assert_notes(&["log.retention.hours: a script or file"]);
        convert(&with_files(script, &[]), &[]);
    }
    let own_image = with_files("/start", &[]).replace(IMAGE, "example.com/ours:3.9.1");
    convert(&with_variable(&own_image, "KAFKA_LOG_RETENTION_HOURS", "1"), &[]);

    let bitnami = with_files("/opt/bitnami/scripts/kafka/run.sh", &[]).replace(IMAGE, "bitnami/kafka:3.9.0");
    assert_refused(
        &with_variable(&bitnami, "KAFKA_LOG_RETENTION_MS", "1000"),
        &["rename it to KAFKA_CFG_LOG_RETENTION_MS"],
    );
    for name in ["KAFKA_CFG_LOG_RETENTION_MS", "KAFKA_LOG_RETENTION_HOURS"] {
        convert(&with_variable(&bitnami, name, "1000"), &[]);
    }
}

#[test]
fn unsafe_variable_that_may_have_had_no_effect_is_never_silent() {
    let former = |lines: &str, name: &str, value: &str| {
        with_variable(&with_files(&format!("{lines}\nkafka-server-start.sh f"), &[]), name, value)
    };
    let (minutes, open) = ("KAFKA_LOG_RETENTION_MINUTES", "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND");
    for (line, name, value) in [
        (format!("dev && echo log.retention.minutes=${minutes} >> f"), minutes, "5"),
        (format!("echo \"Starting with log.retention.minutes=${minutes}\""), minutes, "5"),
        (format!("dev && echo allow.everyone.if.no.acl.found=${open} >> f"), open, "true"),
    ] {
        assert_refused(&former(&line, name, value), &[name, "remove it and each line that uses it, convert"]);
    }
    convert(&with_files("kafka-server-start.sh f", &[]), &[]);
    convert(&former(&format!("echo log.retention.minutes=${minutes} >> f"), minutes, "20160"), &[]);

    // Without the variable, these are refused with the advice to add it.
    for lines in [
        ": <<'OLD'\necho log.retention.minutes=5 >> f\nOLD".to_owned(),
        format!("dev && echo log.retention.minutes=${{{minutes}:-1}} >> f"),
    ] {
        convert(&former(&lines, minutes, "5"), &[]).assert_notes(&["the new cluster gets \"log.retention.minutes=5\""]);
    }

    let computed = "echo \"log.retention.hours=$((DAYS*24))\" >> f";
    assert_refused(&former(computed, "KAFKA_LOG_RETENTION_MS", "60000"), &["add \"log.retention.ms=60000\" to"]);
    convert(&former(computed, "KAFKA_LOG_RETENTION_HOURS", "24"), &[]).assert_notes(&[
        "gets \"log.retention.hours=24\"; scripts or files that may not have applied have",
        "$((DAYS*24))",
    ]);
}

#[test]
fn tag_of_the_owner_is_not_taken_for_a_release() {
    let converted = convert(&changed(&[(IMAGE, "example.com/ours:1.12.0")]), &["--kafka-version", "3.9.1"]);
    assert!(!converted.notes.contains("Kafka 1.12"), "{}", converted.notes);
}

#[test]
fn warning_of_the_check_names_its_stateful_set_once() {
    let converted = convert(&changed(&[("Parallel", "OrderedReady")]), &[]);
    converted.assert_notes(&["warning: StatefulSet orders starts its pods one after the other"]);
}

#[test]
fn properties_on_a_disk_are_refused() {
    let former = with_files("kafka-server-start.sh /in/server.properties", &[("server.properties", "")]);
    convert(&former, &[]);
    assert_refused(&replaced(&former, "configMap: {name: in", "hostPath: {path: /in"), &["is on a disk"]);
}

#[test]
fn domain_in_a_variable_of_a_script_is_carried_over() {
    let former =
        with_files("SUFFIX=orders.$NS.svc.corp.example; export KAFKA_ADVERTISED_LISTENERS=A://$POD.$SUFFIX:9092", &[]);
    assert_eq!(convert(&former.replace(".svc.cluster.local", ""), &[]).settings()["clusterDomain"], "corp.example");
}

#[test]
fn value_that_kafka_may_never_have_had_is_named() {
    let check = |manifests: &str, warning: &str, is_wanted: bool| {
        let notes = convert(manifests, &[]).notes;
        let is_found = notes.lines().any(|line| line.starts_with("warning") && line.contains(warning));
        assert_eq!(is_found, is_wanted, "{notes}");
    };
    let file = [("server.properties", "log.retention.hours=720\n")];
    check(&with_files("cp /in/* /tmp; /etc/kafka/docker/run", &file), "/in/server.properties are applied, but", true);
    check(
        &with_files("kafka-server-start.sh /in/server.properties", &file),
        "/in/server.properties are applied",
        false,
    );

    let hidden = changed(&[("mountPath: /var/lib/kafka/data", "mountPath: /var/lib/kafka")]);
    check(&hidden, "its log directory /var/lib/kafka/data is not on a persistent disk", true);
    check(FORMER, "is not on a persistent disk", false);
}

#[test]
fn command_of_an_unknown_image_finds_kafka() {
    let former = changed(&[(IMAGE, "example.com/ours:3.9.1"), ("KAFKA_PROCESS", "KAFKA_CFG_PROCESS")]);
    let converted = convert(&former, &[]);
    converted.assert_notes(&["is unknown", "kafka-server-start"]);

    let home = tempfile::tempdir().unwrap();
    let script = home.path().join("bin/kafka-server-start.sh");
    fs::create_dir(home.path().join("bin")).unwrap();
    let text_file = home.path().join("script");
    fs::write(&text_file, "echo started with $1\n").unwrap();
    fs::copy(&text_file, &script).unwrap();
    let command: Vec<String> = serde_json::from_value(converted.kafka()["command"].take()).unwrap();
    let start = || {
        // The machine of this test may have a Kafka of its own.
        let arguments = command[1..].iter().map(|one| one.replace(" /", " /absent/"));
        let arguments = arguments.map(|one| one.replace("/absent/run/", "/run/"));
        Command::new(&command[0])
            .args(arguments)
            .env("PATH", "/absent")
            .env("KAFKA_HOME", home.path())
            .output()
            .unwrap()
    };
    assert_exit(&start(), 2, &["the image has no kafka-server-start.sh"]);
    copy_program(&text_file, &script);
    assert_eq!(text(&start().stdout), "started with /run/kraftlet/server.properties\n");

    let native = changed(&[(IMAGE, "apache/kafka-native:3.9.1")]);
    assert_exit(&run(&native, &["--image-profile", "apache"]), 64, &["use apache/kafka"]);
}

#[test]
fn domain_stays_and_former_tls_properties_go() {
    let file = "controller.quorum.voters=0@orders-0.orders-pods.shop.svc.corp.example:9093\nauthorizer.class.name=\n\
                ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384\n";
    let former = with_files("kafka-server-start.sh /in/server.properties", &[("server.properties", file)]);

    let converted = convert(&with_variable(&former, "KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", ""), &[]);

    assert_eq!(converted.settings()["clusterDomain"], "corp.example");
    assert_eq!(converted.settings()["properties"], Value::Null);
    assert!(!converted.kafka().to_string().contains("KAFKA_SSL"));
    converted
        .assert_notes(&["SASL credentials, ssl.cipher.suites, ssl.endpoint.identification.algorithm and keystores"]);
}

#[test]
fn each_disk_stays_in_use_or_is_named() {
    let with_second = |set: &str, variable: &str, dirs: &str| {
        let set = replaced(set, MOUNTS, &format!("{MOUNTS}        - {{name: second, mountPath: /second}}\n"));
        let set = with_variable(&set.replace(LOG_DIRS, ""), "KAFKA_LOG_DIRS", "/var/lib/kafka/data");
        let set = replaced(
            &set,
            "        ports: [",
            &format!("        - {{name: {variable}, value: '{dirs}'}}\n        ports: ["),
        );
        set + "  - metadata: {name: second}\n"
    };
    let controllers = FORMER.rsplit_once("---\n").unwrap().1.replace("orders", "meta").replace(",broker", "");
    let brokers = changed(&[("controller,broker", "broker")]);
    let both = "/var/lib/kafka/data,/second";

    for (variable, dirs) in [("KAFKA_METADATA_LOG_DIR", "/second"), ("KAFKA_LOG_DIRS", both)] {
        let converted = convert(&format!("{brokers}---\n{}", with_second(&controllers, variable, dirs)), &[]);
        converted.assert_notes(&["warning: StatefulSet meta: its disk second at /second stays unused"]);
    }

    let converted = convert(&format!("{}---\n{controllers}", with_second(&brokers, "KAFKA_LOG_DIRS", both)), &[]);
    assert_eq!(converted.settings()["storage"]["logDirs"], json!(["/var/lib/kafka/data/log", "/second/log"]));
    let mounts = &converted.object("StatefulSet", "meta")["spec"]["template"]["spec"]["containers"][1]["volumeMounts"];
    assert_eq!(mounts[1], json!({"name": "data", "mountPath": "/second", "subPath": "kraftlet-0"}));
}

#[test]
fn users_of_former_listeners_are_named() {
    let of_pod = |pod: &str| {
        let spec = json!({"selector": {"statefulset.kubernetes.io/pod-name": pod}, "ports": [{"port": 9094}]});
        json!({"kind": "Service", "metadata": {"name": pod}, "spec": spec})
    };
    let job = |name: &str, server: &str| {
        let pod = json!({"spec": {"containers": [{"name": "a", "image": "a", "args": ["create", server]}]}});
        json!({"kind": "Job", "metadata": {"name": name}, "spec": {"template": pod}})
    };
    let others = [of_pod("orders-0"), of_pod("other-0"), job("topics", "orders:9092"), job("tables", "db:5432")];

    let former = with_variable(FORMER, "KAFKA_ACME_REPORTER_SERVERS", "localhost:9092");

    let converted = convert(&format!("{former}{}", yaml::render_documents(&others)), &[]);

    converted.assert_notes(&[
        "a client configured by acme.reporter.servers may still use a former listener;",
        "Service orders, orders-0: its target port 9094",
        "Job topics: it uses a former listener; its pods need the annotation kraftlet.dev/client: orders-kraftlet",
    ]);
}

#[test]
fn policy_is_added_only_for_ports_that_would_be_closed() {
    let added = |spec: Value| {
        let policy = json!({"kind": "NetworkPolicy", "metadata": {"name": "own"}, "spec": spec});
        let converted = convert(&format!("{FORMER}---\n{policy}\n"), &[]);
        assert_eq!(converted.object("NetworkPolicy", "own"), policy);
        let is_added = converted.text.matches("NetworkPolicy").count() > 1;
        is_added.then(|| converted.object("NetworkPolicy", "orders-kraftlet")["spec"].take())
    };
    let pods = json!({"matchLabels": {"app": "orders"}});
    let system = json!([{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kraftlet-system"}}}]);
    let (nodes, node_ports) = (json!([{"podSelector": pods}]), json!([{"port": 9091}, {"port": 9093}, {"port": 9640}]));
    let webhook = json!({"from": system, "ports": [{"port": 9640}]});

    assert_eq!(added(json!({"podSelector": {"matchLabels": {"app": "other"}}})), None);
    assert_eq!(added(json!({"podSelector": {}, "ingress": [{}]})), None);
    assert_eq!(added(json!({"podSelector": pods, "ingress": [{"ports": [{"port": 9000, "endPort": 9999}]}]})), None);

    let same_namespace = json!({"podSelector": {}, "ingress": [{"from": [{"podSelector": {}}]}]});
    assert_eq!(
        added(same_namespace),
        Some(json!({"podSelector": pods, "policyTypes": ["Ingress"], "ingress": [webhook]}))
    );

    let shop = json!([{"podSelector": {"matchLabels": {"app": "shop"}}}]);
    let former_port = json!({"podSelector": pods, "ingress": [{"from": shop, "ports": [{"port": "outside"}]}]});
    let want = json!([webhook, {"from": nodes, "ports": node_ports}, {"from": shop, "ports": [{"port": 9092}]}]);
    assert_eq!(added(former_port).unwrap()["ingress"], want);

    let among_nodes = json!({"from": nodes, "ports": [{"port": 9092}]});
    let beside = json!({"podSelector": pods, "ingress": [among_nodes, {"from": shop, "ports": [{"port": "outside"}]}]});
    assert_eq!(added(beside).unwrap()["ingress"], want);

    let dns = json!({"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53}]});
    let with_dns = added(json!({"podSelector": {}, "policyTypes": ["Egress"], "egress": [dns]}));
    assert_eq!(with_dns.unwrap()["egress"].as_array().unwrap().len(), 2);
    let outside = json!({"to": [{"ipBlock": {"cidr": "192.0.2.1/32"}}], "ports": [{"port": 53, "protocol": "UDP"}]});
    let with_other_dns = added(json!({"podSelector": {}, "policyTypes": ["Egress"], "egress": [outside]}));
    assert_eq!(with_other_dns.unwrap()["egress"][2], dns);
    assert_eq!(added(json!({"podSelector": {}, "policyTypes": ["Egress"], "egress": [{}]})), None);
    let egress = json!([{"to": system, "ports": [{"port": 9643}]}, {"to": nodes, "ports": node_ports}, dns]);
    let want = json!({"podSelector": pods, "policyTypes": ["Egress"], "egress": egress});
    assert_eq!(added(json!({"podSelector": {}, "policyTypes": ["Egress"]})), Some(want));
}

#[test]
fn repeated_key_has_its_line_in_the_input() {
    let former = changed(&[("  replicas: 3\n", "  replicas: 3\n  replicas: 3\n")]);
    let line = former.lines().position(|line| line == "  replicas: 3").unwrap() + 2;

    let converted = convert(&former, &[]);

    let about_key = Vec::from_iter(converted.notes.lines().filter(|line| line.contains("\"replicas\"")));
    assert!(matches!(about_key[..], [one] if one.contains(&format!("line {line}"))), "{}", converted.notes);
}

#[test]
fn other_workloads_with_the_image_are_not_ignored_silently() {
    let other = |kind: &str, container: Value| {
        let spec = json!({"volumeClaimTemplates": [{}], "template": {"spec": {"containers": [container]}}});
        format!(
            "{FORMER}---\n{}\n",
            json!({"kind": kind, "metadata": {"name": "other", "resourceVersion": "7"}, "spec": spec})
        )
    };

    let connect = other("StatefulSet", json!({"name": "a", "image": IMAGE, "args": ["connect-distributed.sh"]}));
    let converted = convert(&connect, &[]);
    converted.assert_notes(&["StatefulSet other: it is not recognised as a Kafka node"]);
    assert_eq!(converted.object("StatefulSet", "other")["metadata"], json!({"name": "other"}));

    let broker = json!({"name": "a", "image": IMAGE, "env": [{"name": "KAFKA_PROCESS_ROLES", "value": "broker"}]});
    assert_exit(&run(&other("Deployment", broker), &[]), 64, &["Deployment other:"]);
}
