//! The settings that are derived from running nodes, and what is reported instead.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use kraftlet::base::yaml;
use kraftlet::certificates::SmallFileError;
use kraftlet::operations::adoption::{
    AdoptionPlan, KafkaProcess, RunningCluster, RunningNode, RunningStatefulSet, plan_adoption,
};

use crate::adopt::{CLUSTER_ID, PROCESS, RunningSet, bitnami_with_tls, service, store};

fn running(sets: &[RunningSet]) -> RunningCluster {
    running_as(PROCESS, sets)
}

fn running_as(process: &[u8], sets: &[RunningSet]) -> RunningCluster {
    let process = KafkaProcess::parse(process).unwrap();
    let running_set = |set: &RunningSet| {
        let node = |ordinal| {
            let mut read = |path: &Path| {
                set.file(ordinal, path.to_str().unwrap()).map(Zeroizing::new).ok_or(SmallFileError::Missing)
            };
            RunningNode::new(&set.pod(ordinal), &process, &mut read).unwrap()
        };
        RunningStatefulSet { object: set.object.clone(), service: Some(service()), nodes: (0..3).map(node).collect() }
    };
    RunningCluster {
        name: "events".to_owned(),
        namespace: "demo".to_owned(),
        stateful_sets: sets.iter().map(running_set).collect(),
        secrets: BTreeMap::new(),
        kafka_version: None,
    }
}

fn plan(cluster: &RunningCluster) -> AdoptionPlan {
    // The leaf of the fixtures is valid at this time.
    plan_adoption(cluster, SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000)).unwrap()
}

/// Everything that the command prints.
fn printed(plan: &AdoptionPlan) -> String {
    let changes = plan.changes.iter().flat_map(|(heading, changes)| [heading].into_iter().chain(changes));
    let lines = changes.chain(&plan.notes).chain(&plan.obstacles);
    lines.fold(plan.settings.clone(), |text, line| text + line.as_str() + "\n")
}

/// Checks that everything is carried over, and that these texts are printed.
fn check(cluster: &RunningCluster, want: &[&str]) -> AdoptionPlan {
    let plan = plan(cluster);
    let printed = printed(&plan);
    assert!(plan.obstacles.is_empty(), "{printed}");
    for text in want {
        assert!(printed.contains(text), "no {text:?} in\n{printed}");
    }
    assert!(!printed.contains("secret-of") && !printed.contains("changeit"), "{printed}");
    plan
}

fn check_obstacle(cluster: &RunningCluster, want: &str) {
    let plan = plan(cluster);
    let printed = printed(&plan);
    assert!(plan.obstacles.iter().any(|one| one.as_str().contains(want)), "no obstacle {want:?} in\n{printed}");
    assert!(!printed.contains("secret-of"), "{printed}");
}

fn object(manifest: &str) -> Value {
    yaml::parse(manifest).unwrap().unwrap().value()
}

fn secret_file(plan: &AdoptionPlan, key: &str) -> String {
    let secret = object(plan.secret.as_ref().unwrap());
    String::from_utf8(BASE64_STANDARD.decode(secret["data"][key].as_str().unwrap()).unwrap()).unwrap()
}

#[test]
fn hand_made_cluster_keeps_its_ids_names_and_defaults() {
    let changes = [
        "in container kafka, these fields are removed: command, args, readinessProbe",
        "+ offsets.topic.replication.factor=3",
    ];
    let plan = check(&running(&[RunningSet::hand_made()]), &changes);
    let want = format!(
        r#"apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: events
clusterId: {CLUSTER_ID}
kafkaVersion: "4.4"
formed: true
quorum: {{type: static}}
membership: {{brokers: manual, controllers: manual}}
storage: {{logDirs: [/var/lib/kafka/data/logs]}}
authorizer: none
pools:
- statefulSet: events
  roles: [broker, controller]
  replicas: 3
  service: events
  nodeIds: {{first: 1}}
properties:
  all:
    default.replication.factor: "1"
    log.retention.hours: "24"
    min.insync.replicas: "1"
certificates:
  node: {{source: {{signer: {{}}}}}} # for listeners that get TLS later
listeners:
- {{name: CONTROLLER, port: 9093, for: [controllers], securityProtocol: PLAINTEXT, advertisedHost: "{{pod}}.{{service}}"}}
- {{name: PLAINTEXT, port: 9092, for: [brokers, clients], securityProtocol: PLAINTEXT}}
"#
    );
    assert_eq!(object(&plan.settings)["data"]["cluster.yaml"].as_str().unwrap(), want);
    assert!(plan.secret.is_none());
    let set = object(&plan.stateful_sets);
    assert_eq!(set["spec"]["updateStrategy"], json!({"type": "OnDelete"}));
    assert_eq!(set["spec"]["volumeClaimTemplates"], RunningSet::hand_made().object["spec"]["volumeClaimTemplates"]);
}

#[test]
fn passwords_of_bitnami_go_only_to_the_secret() {
    let more = "some.plugin.login=secret-of-plugin\nsasl.oauthbearer.token.endpoint.url=https://a:secret-of-url@idp";
    let want = [
        "quorum: {type: dynamic}",
        "sasl: {mechanism: PLAIN, username: user1, passwordFile: /etc/kraftlet/adopted/agent-password}",
        "for: [controllers], securityProtocol: SASL_PLAINTEXT, saslMechanisms: [PLAIN]}",
        "for: [clients], securityProtocol: SASL_PLAINTEXT, saslMechanisms: [PLAIN, SCRAM-SHA-256]}",
        "these variables are removed: KAFKA_CFG_PROCESS_ROLES, KAFKA_INITIAL_CONTROLLERS_FILE, \
         KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS",
        "has the property some.plugin.login",
        "helm upgrade would undo",
    ];
    let plan = check(&running(&[RunningSet::bitnami().with(more)]), &want);
    assert_eq!(secret_file(&plan, "agent-password"), "secret-of-CLIENT");
    let properties = secret_file(&plan, "properties.all.properties");
    for text in ["secret-of-BROKERS", "secret-of-CONTROLLERS", "secret-of-plugin", "secret-of-url"] {
        assert!(properties.contains(text), "{text}");
    }
    assert!(plan.stateful_sets.contains("KAFKA_HEAP_OPTS") && !plan.stateful_sets.contains("KAFKA_CFG"));
}

#[test]
fn dedicated_pools_keep_their_ids_racks_and_properties() {
    let controllers =
        RunningSet::bitnami().with("process.roles=controller\nlisteners=CONTROLLER://:9093\nadvertised.listeners=");
    let brokers =
        RunningSet::bitnami().with("process.roles=broker\nlisteners=CLIENT://:9092,INTERNAL://:9094\nnum.io.threads=4");
    let zone =
        |name: &str, first| brokers.clone().renamed(name, "brokers", first).with(&format!("broker.rack=of-{name}"));
    check(
        &running(&[controllers, zone("east", 100), zone("west", 2000)]),
        &[
            "roles: [controller]\n      replicas: 3\n      service: events-controller-headless\n      nodeIds: {first: 0, last: 99}",
            "statefulSet: east\n      roles: [broker]\n      replicas: 3\n      service: brokers\n      nodeIds: {first: 100}\n      rack: of-east",
            "nodeIds: {first: 2000}\n      rack: of-west",
            "  broker:\n        num.io.threads: \"4\"",
        ],
    );
}

#[test]
fn values_that_follow_the_pods_become_templates() {
    let external = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093,OUT://:9095\n\
                    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OUT:PLAINTEXT\n\
                    advertised.listeners=PLAINTEXT://HOST:9092,OUT://";
    for (lines, want) in [
        (
            format!("{external}b2-ID.example.com:443"),
            r#"advertisedHost: "b2-{nodeId}.example.com", advertisedPort: "443""#,
        ),
        (
            format!("{external}example.com:3009ORDINAL"),
            r#"advertisedHost: example.com, advertisedPort: "{30090+ordinal}""#,
        ),
        (
            "log.dirs=/var/lib/kafka/data/ID\nmetadata.log.dir=/var/lib/kafka/data/m".to_owned(),
            r#"["/var/lib/kafka/data/{nodeId}"], metadataLogDir"#,
        ),
        ("broker.rack=rack-ORDINAL".to_owned(), r#"rack: "rack-{ordinal}""#),
    ] {
        check(&running(&[RunningSet::hand_made().with(&lines)]), &[want]);
    }
}

/// Each pod has these lines in addition.
fn with_lines_of_pods(lines: [&str; 3]) -> RunningSet {
    let mut set = RunningSet::hand_made();
    for (ordinal, line) in (0..).zip(lines) {
        let properties = [set.file(ordinal, "/server.properties").unwrap(), line.into()].concat();
        set.files.insert((set.pod_name(ordinal), "/server.properties".to_owned()), properties);
    }
    set
}

#[test]
fn properties_of_service_links_are_dropped() {
    let links =
        "ui.port=tcp://10.96.0.9:8080\nui.port.8080.tcp.proto=tcp\nui.service.host=10.96.0.9\nui.service.port=8080";
    for lines in [["", links, ""], [links; 3]] {
        let plan = check(&running(&[with_lines_of_pods(lines)]), &[]);
        assert!(plan.secret.is_none() && !plan.settings.contains("ui."));
    }
    check_obstacle(&running(&[with_lines_of_pods(["", "ui.port=8080", ""])]), "ui.port differs");
}

#[test]
fn racks_without_a_rule_must_be_the_zones() {
    let mut cluster = running(&[with_lines_of_pods(["broker.rack=a", "broker.rack=b", "broker.rack=c"])]);
    check_obstacle(&cluster, "events-1: broker.rack is b, and would be a");
    for (node, zone) in cluster.stateful_sets[0].nodes.iter_mut().zip(["a", "b", "c"]) {
        assert_eq!(node.machine_without_zone(), Some(format!("machine-{zone}").as_str()));
        node.set_zone(&json!({"metadata": {"labels": {"topology.kubernetes.io/zone": zone}}}));
    }
    assert!(!check(&cluster, &[]).settings.contains("rack"));
}

#[test]
fn certificate_is_copied_unless_a_secret_has_it_as_pem() {
    for keystore in ["keystore.jks", "keystore.p12"] {
        let mut cluster = running(&[bitnami_with_tls(keystore)]);
        let want = ["node: {source: {mounted: {folder: /etc/kraftlet/adopted/node}}", "nothing renews it; before 2126"];
        let plan = check(&cluster, &want);
        assert_eq!(
            secret_file(&plan, "node.tls.crt").lines().nth(1),
            std::str::from_utf8(&store("tls.crt")).unwrap().lines().nth(1)
        );
        assert!(secret_file(&plan, "node.tls.key").contains("PRIVATE KEY") && !printed(&plan).contains("PRIVATE"));

        let encoded = |fixture: &str| BASE64_STANDARD.encode(store(fixture));
        let secret = |ca: &str| json!({"data": {"tls.crt": encoded("tls.crt"), "tls.key": encoded("tls.key"), "ca.crt": encoded(ca)}});
        cluster.secrets.insert("another-ca".to_owned(), secret("tls.crt"));
        check(&cluster, &want);
        cluster.secrets.insert("events-tls".to_owned(), secret("ca.crt"));
        let plan = check(&cluster, &["node: {source: {secret: {name: events-tls}}, commonName: demo-pods.demo.svc}"]);
        assert!(plan.stateful_sets.contains("kraftlet.dev/secrets: events-tls"));
    }
}

#[test]
fn shared_certificate_does_not_become_a_super_user() {
    let lines = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:user1\n\
                 listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,CLIENT:SSL,INTERNAL:SASL_SSL\n\
                 listener.name.client.ssl.client.auth=required";
    let set = bitnami_with_tls("keystore.jks").with(lines);
    check_obstacle(&running(&[set]), "User:CN=demo-pods.demo.svc would become a super user");
}

#[test]
fn disks_of_a_broker_from_zookeeper_are_kept() {
    let with_meta = |text: String| {
        let mut set = RunningSet::hand_made();
        set.files
            .insert(("events-1".to_owned(), "/var/lib/kafka/data/logs/meta.properties".to_owned()), text.into_bytes());
        running(&[set])
    };
    check(&with_meta(format!("version=0\nbroker.id=2\ncluster.id={CLUSTER_ID}")), &[]);
    check_obstacle(&with_meta(format!("version=0\nbroker.id=7\ncluster.id={CLUSTER_ID}")), "it has node id 7");
    check_obstacle(&with_meta("version=1\nnode.id=2\ncluster.id=other".to_owned()), "it has cluster id other");
    check_obstacle(&with_meta(String::new()), "of events-1: meta.properties has no version");
}

#[test]
fn what_cannot_be_carried_over_is_named() {
    let hand_made = |lines: &str| RunningSet::hand_made().with(lines);
    let standard = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=";
    let changed = |pointer: &str, value: Value| {
        let mut set = RunningSet::hand_made();
        *set.object.pointer_mut(pointer).unwrap() = value;
        set
    };
    let addresses =
        ["a.example", "b.example", "c.example"].map(|host| format!("advertised.listeners=PLAINTEXT://{host}:9092"));
    for (set, want) in [
        (with_lines_of_pods(["", "num.io.threads=1", ""]), "num.io.threads differs between events-0 and events-1"),
        (
            with_lines_of_pods(addresses.each_ref().map(String::as_str)),
            "listener PLAINTEXT is c.example:9092, and would be",
        ),
        (
            hand_made("controller.quorum.voters=1@a-1:9093,2@a-2:9093,3@a-3:9093,4@a-4:9093"),
            "controller.quorum.voters is",
        ),
        (
            hand_made("listeners=PLAINTEXT://localhost:9092,CONTROLLER://:9093"),
            "listener PLAINTEXT of events-0 is bound to localhost",
        ),
        (hand_made("log.dirs=/tmp/logs"), "has no mount for /tmp/logs"),
        (hand_made("ssl.engine.factory.class=example.Factory"), "`ssl.engine.factory.class` cannot be set here"),
        (hand_made("zookeeper.metadata.migration.enable=true"), "finish the migration first"),
        (changed("/spec/template/spec/securityContext/runAsUser", json!(0)), "runs as root"),
        (changed("/status/updatedReplicas", json!(2)), "finish its update first"),
        (RunningSet::bitnami().with(&format!("{standard}User:controller_user")), "has no super user with the same"),
        (bitnami_with_tls("legacy.p12"), "the certificate of listener CLIENT of events-controller-0: PKCS12 store"),
    ] {
        check_obstacle(&running(&[set]), want);
    }
    check(
        &running(&[RunningSet::bitnami().with(&format!("{standard}User:user1;User:b"))]),
        &[r#"["User:b", "User:user1"]"#],
    );
    check(&running(&[hand_made("authorizer.class.name=com.example.Authorizer")]), &["com.example.Authorizer"]);
    let mut without_service = running(&[RunningSet::hand_made()]);
    without_service.stateful_sets[0].service = None;
    check_obstacle(&without_service, "publishNotReadyAddresses");
}

#[test]
fn image_of_an_own_registry_starts_with_the_script_beside_its_jars() {
    let mut set = RunningSet::hand_made();
    set.object["spec"]["template"]["spec"]["containers"][0]["image"] =
        json!("registry.example.com/platform/kafka:4.3.1");
    let process = "/ java -Dkafka.logs.dir=/logs -Dsite.token=hunter2 -javaagent:/jmx.jar=9404 \
                   -cp /srv/kafka/bin/../libs/kafka-clients-4.3.1.jar kafka.Kafka /server.properties ";
    let file = String::from_utf8_lossy(PROCESS)
        .split('\0')
        .skip_while(|word| *word != "kafka.Kafka")
        .nth(1)
        .map(str::to_owned);
    let process = process.replace("/server.properties", &file.unwrap()).replace(' ', "\0");
    let plan = check(&running_as(process.as_bytes(), &[set]), &["will run without -Dsite.token, -javaagent:/jmx.jar;"]);
    let command = &object(&plan.stateful_sets)["spec"]["template"]["spec"]["containers"][0]["command"];
    assert_eq!(*command, json!(["/srv/kafka/bin/kafka-server-start.sh", "/run/kraftlet/server.properties"]));
    assert!(!printed(&plan).contains("hunter2"));
}

#[test]
fn what_only_the_entry_point_has_set_up_is_named() {
    let port = "-Dcom.sun.management.jmxremote.port=5555";
    let closed = "the JMX port of Kafka in events will be closed; to keep it, set the variable JMX_PORT to 5555";
    for (variable, value, option, want) in [
        ("KAFKA_JMX_PORT", "5555", port, Some(closed)),
        ("OTHER", "", port, Some(closed)),
        ("JMX_PORT", "5555", port, None),
        ("KAFKA_JMX_OPTS", port, port, None),
        ("KAFKA_JMX_HOSTNAME", "a", "-Djava.rmi.server.hostname=a", Some("without -Djava.rmi.server.hostname;")),
        ("OTHER", "", "-Dcom.sun.management.jmxremote.authenticate=true", Some("jmxremote.authenticate;")),
        ("OTHER", "", "-Dcom.sun.management.jmxremote.authenticate=false", None),
        ("OTHER", "", "-Xmx6g", Some("without -Xmx6g;")),
        ("KAFKA_HEAP_OPTS", "-Xmx6g", "-Xmx6g", None),
        ("KAFKA_LOG4J_ROOT_LOGLEVEL", "WARN", "-Xmx1G", None),
    ] {
        let mut set = RunningSet::hand_made();
        set.object["spec"]["template"]["spec"]["containers"][0]["env"] = json!([{"name": variable, "value": value}]);
        let process = format!("/\0java\0{option}\0kafka.Kafka\0server.properties\0");
        let printed = printed(&check(&running_as(process.as_bytes(), &[set]), want.as_slice()));
        assert_eq!(printed.matches("Kafka in events will").count(), usize::from(want.is_some()), "{printed}");
        assert!(!printed.contains("these variables are removed: KAFKA_LOG4J"), "{printed}");
    }
}
