//! Checks of keys that Kafka ignores and values that it rejects.

use std::fs;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

/// Four keys that Kafka 4.4 ignores, two values that it rejects, and two keys that plugins may read.
const LINES: &str = "log.roll.hour=5\nnum.recovery.thread.per.data.dir=2\nlog.message.format.version=2.8\n\
    zookeeper.connect=zk:2181\nnum.partitions=three\nmin.insync.replicas=0\n\
    listener.name.client.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=\"a\" password=\"b\";\nmy.plugin.setting=kept\n";

const IGNORED: [&str; 4] = [
    "did you mean log.roll.hours?",
    "did you mean num.recovery.threads.per.data.dir?",
    "log.message.format.version (file ",
    "it was removed in 4.0: KRaft controllers replace ZooKeeper",
];

#[test]
fn values_that_kafka_rejects_are_refused() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), LINES).unwrap();
    let wanted = "expected a whole number from 1 to 2147483647";
    let variable_error = format!("num.io.threads (env KAFKA_NUM_IO_THREADS): the value is \"0\", {wanted}");
    let refused = cluster.init(&[POD_VARIABLE, ("KAFKA_NUM_IO_THREADS", "0")]);
    assert_exit(&refused, 64, &["the value is \"three\"", &variable_error, "min.insync.replicas (file ", wanted]);
    assert_exit(&refused, 64, &IGNORED);
    assert_exit(&refused, 64, &["\nwarning: log.roll.hour (", "\nnote: my.plugin.setting ("]);
    assert!(cluster.files("pods").is_empty());
}

#[test]
fn followers_retry_soon_unless_the_user_sets_the_backoff() {
    let key = "replica.fetch.backoff.ms";
    assert_eq!(lines_with(&with_settings(""), "demo-broker-0", key), [format!("{key}=100")]);
    assert!(lines_with(&with_settings(""), "demo-controller-0", key).is_empty());

    let with_own = with_settings(&format!("properties: {{all: {{{key}: 1000}}}}"));
    assert_eq!(lines_with(&with_own, "demo-broker-0", key), [format!("{key}=1000")]);
}

#[test]
fn scram_sessions_of_clients_last_an_hour_by_default() {
    let key = "connections.max.reauth.ms";
    let listeners = "listeners:\n\
        - {name: CONTROLLER, port: 9093, for: [controllers]}\n\
        - {name: INTERNAL, port: 9091, for: [brokers]}\n\
        - {name: A, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-256, SCRAM-SHA-512]}\n\
        - {name: B, port: 9096, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [OAUTHBEARER, SCRAM-SHA-512]}\n";
    let [a256, a512, b512] =
        ["a.scram-sha-256", "a.scram-sha-512", "b.scram-sha-512"].map(|one| format!("listener.name.{one}."));
    let hour = |prefix: &str| format!("{prefix}{key}=3600000");
    let own = |prefix: &str| format!("{prefix}{key}=0");
    let check = |cluster: &LocalCluster, mut want: Vec<String>| {
        let mut found = lines_with(cluster, "demo-broker-0", key);
        found.sort();
        want.sort();
        assert_eq!(found, want);
    };

    let cluster = with_settings(listeners);
    check(&cluster, vec![hour(&a256), hour(&a512), hour(&b512)]);
    assert!(lines_with(&cluster, "demo-controller-0", key).is_empty());

    fs::create_dir(cluster.path("properties")).unwrap();
    for (prefix, defaults) in
        [("", vec![]), ("listener.name.a.", vec![hour(&b512)]), (&a512, vec![hour(&a256), hour(&b512)])]
    {
        let want = [vec![own(prefix)], defaults].concat();
        check(&with_settings(&format!("{listeners}properties: {{broker: {{{prefix}{key}: 0}}}}")), want.clone());
        fs::write(cluster.path("properties/all.properties"), own(prefix)).unwrap();
        check(&cluster, want);
    }

    let variable = [("KAFKA_CONNECTIONS_MAX_REAUTH_MS", "0")];
    let explained = with_settings(listeners).run(&["explain", "--pod-name", "demo-broker-0"], &variable);
    assert_exit(&explained, 0, &[]);
    assert_eq!(text(&explained.stdout).matches(key).count(), 1);
}

#[test]
fn scram_sessions_between_brokers_have_no_limit() {
    let cluster = with_settings(
        "listeners:\n\
         - {name: CONTROLLER, port: 9093, for: [controllers]}\n\
         - {name: BOTH, port: 9092, for: [brokers, clients], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN, SCRAM-SHA-512]}\n\
         superUsers: [\"User:node\"]\n\
         properties:\n  all:\n    listener.name.both.plain.sasl.jaas.config: >-\n      \
         org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"p1\" user_node=\"p1\";",
    );
    assert!(lines_with(&cluster, "demo-broker-0", "reauth").is_empty());
}

#[test]
fn ignored_keys_are_warnings_and_errors_in_strict_mode() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::create_dir(cluster.path("properties")).unwrap();
    let lines = LINES.replace("three", "3").replace("replicas=0", "replicas=1");
    fs::write(cluster.path("properties/all.properties"), lines).unwrap();
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    let printed = text(&output.stdout);
    for want in IGNORED {
        assert!(printed.contains(want), "want {want:?} in\n{printed}");
    }
    assert_eq!(printed.matches("warning: ").count(), IGNORED.len(), "{printed}");
    assert!(printed.contains("note: my.plugin.setting (file "), "{printed}");
    cluster.edit("kind: KafkaCluster", "kind: KafkaCluster\nstrictProperties: true");
    let refused = cluster.init(&[POD_VARIABLE]);
    assert_exit(&refused, 64, &IGNORED);
    assert!(!text(&refused.stderr).contains("my.plugin.setting"));
}

#[test]
fn byte_order_mark_and_misspelt_listener_are_noticed() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::create_dir(cluster.path("properties")).unwrap();
    let lines = "\u{feff}num.partitions=3\r\nlistener.name.clinet.ssl.cipher.suites=x\r\n";
    fs::write(cluster.path("properties/all.properties"), lines).unwrap();
    let printed = text(&cluster.run(&["explain"], &[POD_VARIABLE]).stdout).to_owned();
    assert!(printed.contains(" num.partitions=3\n"), "{printed}");
    assert!(printed.contains("did you mean listener.name.client.ssl.cipher.suites?"), "{printed}");
}

#[test]
fn every_release_uses_all_keys_that_kraftlet_writes() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    let mut current = "4.4.0";
    for release in ["3.7.2", "3.8.1", "3.9.2", "4.0.2", "4.1.2", "4.2.1", "4.3.1", "4.4.0"] {
        cluster.edit(&format!("kafkaVersion: {current}"), &format!("kafkaVersion: {release}"));
        current = release;
        for pod in ["demo-broker-0", "demo-controller-0"] {
            let explained = cluster.run(&["explain", "--output", "json", "--pod-name", pod], &[]);
            assert_exit(&explained, 0, &[]);
            let json: serde_json::Value = serde_json::from_slice(&explained.stdout).unwrap();
            assert_eq!(json["ignored"], serde_json::json!([]), "{release} {pod}");
        }
    }
}

const RULE: &str = "RULE:^CN=(.*?)$/$1/,DEFAULT";

/// A cluster with dedicated controllers, and these further settings.
fn with_settings(more: &str) -> LocalCluster {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    cluster.edit("kind: KafkaCluster", &format!("kind: KafkaCluster\n{more}"));
    cluster
}

/// The lines of `server.properties` whose key contains `part`.
fn lines_with(cluster: &LocalCluster, pod: &str, part: &str) -> Vec<String> {
    let explained = cluster.run(&["explain", "--pod-name", pod], &[]);
    assert_exit(&explained, 0, &[]);
    let printed = text(&explained.stdout);
    let lines = printed.lines().filter_map(|line| line.rsplit("  ").next());
    lines.filter(|line| line.split_once('=').is_some_and(|(key, _)| key.contains(part))).map(str::to_owned).collect()
}

#[test]
fn controllers_get_the_min_isr_of_the_brokers() {
    for (properties, want) in [
        ("all: {min.insync.replicas: '1'}, broker: {min.insync.replicas: '3'}", "min.insync.replicas=3"),
        ("broker: {min.insync.replicas: '3'}, controller: {min.insync.replicas: '1'}", "min.insync.replicas=1"),
    ] {
        // A later one refuses a new cluster in which the two differ.
        let cluster = with_settings(&format!("metadataVersion: '4.0'\nproperties: {{{properties}}}"));
        assert_eq!(lines_with(&cluster, "demo-controller-0", "min.insync"), [want]);
    }
}

#[test]
fn mapping_rules_keep_the_subjects_of_nodes() {
    let super_users = "superUsers: ['User:CN=demo-node,O=acme', 'User:CN=admin', 'User:demo-node']";
    let cluster =
        with_settings(&format!("{super_users}\nproperties: {{all: {{ssl.principal.mapping.rules: '{RULE}'}}}}"));
    for (pod, listener) in [("demo-controller-0", "controller"), ("demo-broker-0", "internal")] {
        let kept = "RULE:^(CN=demo-node)$/$1/,RULE:^(CN=demo-node,O=acme)$/$1/";
        let of_listener = format!("listener.name.{listener}.ssl.principal.mapping.rules={kept},{RULE}");
        assert_eq!(lines_with(&cluster, pod, "mapping"), [of_listener, format!("ssl.principal.mapping.rules={RULE}")]);
    }
    let output = cluster.run(&["init", "--pod-name", "demo-broker-0"], &[]);
    assert_exit(&output, 0, &[]);
    assert!(!text(&output.stdout).contains("warning"), "{}", text(&output.stdout));
    let client = fs::read_to_string(cluster.path("pods/demo-broker-0/run/client.properties")).unwrap();
    assert!(client.contains(":9091") && !client.contains(":9092"), "{client}");
}

#[test]
fn further_ca_of_a_listener_cannot_issue_the_nodes_name() {
    let demoted = "RULE:^(CN=demo-node)$/unprivileged:$1/,DEFAULT";
    let beside_rule = format!(r"RULE:(?isu)^(.*CN=demo-node(?![\\w-]).*)$/unprivileged:$1/,{RULE}");
    let trusting = "source: {localCa: {folder: /ca}}, trust: [/root.crt]";

    for (certificate, listener, more, want) in [
        (trusting, "", "", demoted),
        ("source: {secret: {name: company}}", "", "", demoted),
        (trusting, "clientAuth: requested", "superUsers: ['User:CN=admin']", demoted),
        (trusting, "", &format!("properties: {{all: {{ssl.principal.mapping.rules: '{RULE}'}}}}"), &beside_rule),
        (trusting, "clientAuth: none", "", ""),
        (trusting, "", "superUsers: ['User:CN=demo-node']", ""),
        (trusting, "", "authorizer: none", ""),
        (trusting, "", "properties: {all: {principal.builder.class: a.B}}", demoted),
        (trusting, "", "properties: {all: {remote.log.metadata.manager.listener.name: C}}", ""),
    ] {
        let cluster = with_settings(&format!(
            "{more}\nlisteners: [{{name: A, port: 1, for: [controllers]}}, {{name: B, port: 2, for: [brokers]}}, \
             {{name: C, port: 3, for: [clients], certificate: company, {listener}}}]"
        ));
        cluster.edit("certificates:\n", &format!("certificates:\n  company: {{{certificate}}}\n"));

        let key = "listener.name.c.ssl.principal.mapping.rules";
        let rules = lines_with(&cluster, "demo-broker-0", key).concat().replace(&format!("{key}="), "");
        assert_eq!(rules, want, "{certificate} {listener} {more}");
    }
}

#[test]
fn root_that_only_the_nodes_drop_cannot_issue_their_name() {
    for (source, trust, is_demoted) in
        [("secret: {name: tls}", "/issuer.crt", true), ("secret: {name: tls}", "", false), ("signer: {}", "/a", false)]
    {
        let cluster = with_settings(
            "listeners: [{name: A, port: 1, for: [controllers], certificate: own}, \
             {name: B, port: 2, for: [brokers], certificate: own}, {name: C, port: 3, for: [clients], certificate: other}]",
        );
        let both = format!("  own: {{source: {{{source}}}, trust: [{trust}]}}\n  other: {{source: {{{source}}}}}\n");
        cluster.edit("certificates:\n", &format!("certificates:\n{both}"));

        let rules = lines_with(&cluster, "demo-broker-0", "listener.name.c.ssl.principal.mapping.rules").concat();
        assert_eq!(rules.contains("(CN=demo-node)$/unprivileged:"), is_demoted, "{source} {trust}");
    }
}

#[test]
fn super_users_are_only_excluded_where_that_works() {
    let listeners = |internal: &str, client: &str| {
        format!(
            "listeners: [{{name: A, port: 1, for: [controllers]}}, {{name: B, port: 2, for: [brokers]{internal}}}, \
             {{name: C, port: 3, for: [clients]{client}}}]"
        )
    };
    let excluded = ", allowSuperUsers: false";
    let with_login = format!("{excluded}, securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]");
    for (settings, want) in [
        (listeners(excluded, ""), "listener B is for nodes, which are super users"),
        (listeners("", &with_login), "listener C uses SASL_SSL with clientAuth: none; use SSL"),
        (listeners("", &format!("{excluded}, clientAuth: requested")), "use SSL with clientAuth: required"),
        (listeners("", excluded) + "\nauthorizer: none", "set authorizer: standard"),
        (listeners("", excluded) + "\nproperties: {all: {principal.builder.class: a.B}}", "remove principal.builder"),
        (listeners("", ", allowSuperusers: false"), "allowSuperUsers"),
    ] {
        assert_exit(&with_settings(&settings).run(&["explain", "--pod-name", "demo-broker-0"], &[]), 64, &[want]);
    }
}

#[test]
fn tiered_storage_uses_the_listener_for_brokers_by_default() {
    let key = "remote.log.metadata.manager.listener.name";
    let prefix = "rlmm.config.remote.log.metadata.common.client.";
    let lines = |more: &str, part: &str| {
        let cluster =
            with_settings(&format!("properties: {{all: {{remote.log.storage.system.enable: true, {more}}}}}"));
        lines_with(&cluster, "demo-broker-0", part)
    };
    assert_eq!(lines("", key), [format!("{key}=INTERNAL")]);
    assert_eq!(lines("", &format!("{prefix}ssl.keystore.location")).len(), 1);
    assert_eq!(lines(&format!("{key}: CLIENT"), key), [format!("{key}=CLIENT")]);
    assert!(lines(&format!("{prefix}bootstrap.servers: 'other:9092'"), key).is_empty());
}

#[test]
fn clients_of_tiered_storage_get_stores_and_engine() {
    let prefix = "rlmm.config.remote.log.metadata.common.client.";
    let check = |more: &str, want: &[&str]| {
        let enabled = "remote.log.storage.system.enable: 'true', remote.log.metadata.manager.listener.name: INTERNAL";
        let cluster = with_settings(&format!("properties: {{all: {{{enabled}{more}}}}}"));
        let lines = lines_with(&cluster, "demo-broker-0", prefix);
        let keys = lines.iter().filter_map(|line| Some(line.strip_prefix(prefix)?.split_once('=')?.0));
        assert_eq!(Vec::from_iter(keys), want, "{more}");
    };
    let stores = ["ssl.keystore.location", "ssl.keystore.type", "ssl.truststore.location", "ssl.truststore.type"];
    check("", &[&["ssl.engine.factory.class"][..], &stores].concat());
    check(&format!(", {prefix}ssl.keystore.location: /own"), &["ssl.keystore.location"]);
    check(", remote.log.metadata.manager.class.name: a.B", &[]);
}
