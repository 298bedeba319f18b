//! Settings and properties with which Kafka would not start or not work, and valid ones that must pass.

use std::fs;
use std::process::Output;

use kraftlet::inject;
use serde_json::{Value, json};

use crate::support::changed_settings::{start_sidecar, status_with};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, mode, text};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const TLS: &str = "securityProtocol: SSL";
const HANDLER: &str = "oauthbearer.sasl.server.callback.handler.class";
const UNSECURED: &str = "@.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";
const KEYS: &str = "sasl.oauthbearer.jwks.endpoint.url=file:/keys\n";
const CLAIMS: &str = "sasl.oauthbearer.expected.issuer=a\nsasl.oauthbearer.expected.audience=b\n";
const ENV_PROVIDER: &str =
    "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";
const AGENT_LOGIN: &str =
    "agent: {sasl: {mechanism: PLAIN, username: agent, passwordFile: FOLDER/password}}\nsuperUsers: ['User:agent']\n";

/// The security of the listeners for brokers and for clients.
fn listeners(brokers: &str, clients: &str) -> String {
    format!(
        "listeners:\n- {{name: CONTROLLER, port: 9093, for: [controllers]}}\n\
         - {{name: INTERNAL, port: 9091, for: [brokers], {brokers}}}\n\
         - {{name: CLIENT, port: 9092, for: [clients], {clients}}}\n"
    )
}

fn sasl(mechanism: &str) -> String {
    format!("securityProtocol: SASL_SSL, saslMechanisms: [{mechanism}]")
}

fn cluster_with(settings: &str, lines: &str) -> LocalCluster {
    let cluster = LocalCluster::new(&[]);
    fs::write(cluster.path("password"), "hunter2").unwrap();
    let settings = settings.replace("FOLDER/", &cluster.path("").display().to_string());
    cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{settings}"));
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), lines).unwrap();
    cluster
}

/// `want` has a part of each error and warning of `explain`, with its first word.
fn check(settings: &str, lines: &str, want: &[(&str, &str)]) {
    let output = cluster_with(settings, lines).run(&["explain"], &[POD_VARIABLE]);
    let printed = text(&output.stdout) + &text(&output.stderr);
    let found: Vec<&str> =
        printed.lines().filter(|line| line.starts_with("error:") || line.starts_with("warning:")).collect();
    assert_eq!(found.len(), want.len(), "{settings}{lines}\n{found:#?}");
    for (line, (start, part)) in found.iter().zip(want) {
        assert!(line.starts_with(start) && line.contains(part), "want {start} {part:?} in {line}");
    }
    assert_eq!(output.status.success(), want.iter().all(|(start, _)| *start != "error"), "{printed}");
    assert!(!printed.contains("hunter2"), "{printed}");
}

#[test]
fn jaas_lines_are_checked_without_printing_them() {
    let plain = listeners(TLS, &sasl("PLAIN"));
    let key = "listener.name.client.plain.sasl.jaas.config";
    check(&plain, &format!("{key}={PLAIN} user_a=\"hunter2\";"), &[]);
    check(&plain, &format!("sasl.jaas.config={PLAIN};"), &[("warning", &format!("{key} is not set"))]);
    check(&plain, &format!("{key}={PLAIN} user_a=\"hunter2\""), &[("error", "does not end with ';'")]);
    check(&plain, &format!("{key}={PLAIN} user_a=1hunter2;"), &[("error", "option 1 of the JAAS configuration")]);
    check(&plain, &format!("{key}=PlainLoginModule required;"), &[("error", "expected org.apache.kafka.")]);
    check(&plain, &format!("{key}={SCRAM};"), &[("warning", "module of another mechanism")]);
    check(&plain, &format!("{key}=com.example.LdapModule required;"), &[]);
    let quoted = format!("{key}={PLAIN} user_a=\u{201c}hunter2\u{201d};");
    check(&plain, &quoted, &[("error", "straight double quotes"), ("warning", "a typographic quote (U+201C)")]);
    let with_file = [POD_VARIABLE, ("KAFKA_OPTS", "-Djava.security.auth.login.config=/etc/jaas.conf")];
    assert!(!text(&cluster_with(&plain, "").run(&["explain"], &with_file).stdout).contains("warning"));
}

#[test]
fn properties_for_a_role_without_a_pool_are_a_warning() {
    let warning = ("warning", "properties.broker has no effect");
    check("properties: {broker: {log.roll.hours: 720}}\n", "", &[warning]);
    check(
        "properties: {broker: {log.retention.hours: 720}}\n",
        "",
        &[warning, ("error", "is set only on nodes that ignore it")],
    );
    check("properties: {combined: {log.retention.hours: 720}}\n", "", &[]);
}

#[test]
fn key_of_clients_or_topics_is_a_warning() {
    for settings in ["", "strictProperties: true\n"] {
        check(settings, "max.request.size=8000000", &[("warning", "of clients, and brokers use message.max.bytes")]);
        check(settings, "auto.offset.reset=earliest", &[("warning", "it is a key of clients")]);
        check(settings, "segment.ms=60000", &[("warning", "of topics, and brokers use log.roll.ms")]);
        check(settings, "message.max.bytes=8000000\nplugin.max.request.size=1", &[]);
    }
}

#[test]
fn key_that_misses_its_readers_is_named() {
    let dedicated = ["controller", "broker"];
    let mixed = ["broker, controller", "broker"];
    for (roles, properties, want) in [
        (dedicated, "broker: {delete.topic.enable: false}", Some("controller")),
        (dedicated, "broker: {auto.leader.rebalance.enable: false}", Some("controller")),
        (dedicated, "broker: {group.consumer.max.session.timeout.ms: 90000}", Some("controller")),
        (dedicated, "broker: {num.partitions: 12}, all: {num.partitions: 3}", Some("controller")),
        (dedicated, "controller: {log.roll.hours: 1}", Some("broker")),
        (dedicated, "controller: {listener.name.client.max.connections: 9}", Some("broker")),
        (mixed, "broker: {log.retention.hours: 1}", Some("combined")),
        (mixed, "broker: {min.insync.replicas: 1}", Some("combined")),
        (mixed, "combined: {log.retention.hours: 1}", Some("broker")),
        (dedicated, "all: {num.partitions: 12}", None),
        (dedicated, "broker: {num.partitions: 12}, controller: {num.partitions: 3}", None),
        (dedicated, "broker: {min.insync.replicas: 1, num.replica.fetchers: 4, log.retention.hours: 1}", None),
        (dedicated, "controller: {delete.topic.enable: false, num.io.threads: 2}", None),
        (mixed, "combined: {delete.topic.enable: false}, broker: {num.io.threads: 16}", None),
    ] {
        let [first, second] = roles;
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: a\nkafkaVersion: 4.4.0\nproperties: {{{properties}}}\n\
             pools:\n- {{statefulSet: a, roles: [{first}], replicas: 3}}\n\
             - {{statefulSet: b, roles: [{second}], replicas: 3, nodeIds: {{first: 1000}}}}"
        );
        let request = json!({
            "uid": "1", "namespace": "prod", "resource": {"resource": "configmaps"},
            "object": {"data": {"cluster.yaml": settings}},
        });
        let warnings = inject::plan_unrequested(&serde_json::from_value(request).unwrap()).warnings;
        let (group, entries) = properties.split_once(": {").unwrap();
        let key = entries.split(':').next().unwrap();
        let want = want.map(|role| format!("{key} (settings properties.{group}): {role} nodes read this too"));
        let found = warnings.iter().map(|warning| warning.split(", but").next().unwrap());
        assert_eq!(Vec::from_iter(found), Vec::from_iter(want), "{properties}");
    }
}

#[test]
fn misplaced_key_neither_stops_nor_changes_a_node() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    cluster.edit("pools:\n", "strictProperties: true\nproperties: {broker: {delete.topic.enable: false}}\npools:\n");
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/broker.properties"), "num.partitions=12").unwrap();
    for command in ["explain", "init"] {
        let output = cluster.run(&[command], &[("POD_NAME", "demo-controller-0")]);
        assert_exit(&output, 0, &[]);
        let printed = text(&output.stdout) + &text(&output.stderr);
        for origin in ["properties.broker", "broker.properties"] {
            assert!(printed.contains(&format!("{origin}): controller nodes read this")), "{printed}");
        }
    }
    let written = fs::read_to_string(cluster.path("pods/demo-controller-0/run/server.properties")).unwrap();
    assert!(!written.contains("delete.topic.enable") && !written.contains("num.partitions"), "{written}");
}

#[test]
fn boolean_may_have_the_case_that_yaml_permits() {
    check("strictProperties: False\n", "num.io.thread=1", &[("warning", "did you mean")]);
    check("strictProperties: TRUE\n", "num.io.thread=1", &[("error", "did you mean")]);
}

#[test]
fn super_user_that_cannot_match_is_a_warning() {
    for user in ["user:admin", "User:CN=admin, O=acme", "User:CN = admin"] {
        check(&format!("superUsers: ['{user}']\n"), "", &[("warning", "will match no client")]);
    }
    check("superUsers: ['User:CN=admin,O=Acme\\, Inc.', 'Group:ops']\n", "", &[]);
}

#[test]
fn nodes_that_would_be_denied_are_a_warning() {
    let anonymous = [("warning", "nodes authenticate as User:ANONYMOUS,")];
    check(&listeners("securityProtocol: PLAINTEXT", TLS), "", &anonymous);
    let without_certificates = listeners("clientAuth: none", TLS);
    check(&without_certificates, "", &anonymous);
    check(&without_certificates, "allow.everyone.if.no.acl.found=true", &[]);
    check(&format!("{without_certificates}authorizer: none\n"), "", &[]);
    check(&listeners("clientAuth: requested", "clientAuth: none"), "", &[]);
    let scram = listeners(&sasl("SCRAM-SHA-512"), TLS);
    let no_login = ("warning", "JAAS configuration has no username and password");
    check(&scram, "", &[no_login, ("warning", "set agent.sasl in the settings")]);
    check(&(scram + AGENT_LOGIN), "", &[no_login]);
    let plain = listeners(&sasl("PLAIN"), TLS) + AGENT_LOGIN;
    let login = format!("listener.name.internal.plain.sasl.jaas.config={PLAIN} username=a password=hunter2");
    check(&plain, &format!("{login} user_a=hunter2;"), &[("warning", "nodes authenticate as User:a,")]);
    let as_super_user = plain.replace("superUsers: [", "superUsers: ['User:a', ");
    check(&as_super_user, &format!("{login} user_a=hunter2;"), &[]);
    check(&as_super_user, &format!("{login} user_a=other;"), &[("warning", "no option user_a with its own password")]);
}

#[test]
fn cluster_that_cannot_work_as_a_whole_is_a_warning() {
    let unmet = ("warning", "[ReplicationCannotBeMet]");
    check("", "min.insync.replicas=3", &[]);
    check("", "min.insync.replicas=4", &[unmet, unmet]);
    check("", "offsets.topic.replication.factor=4", &[("warning", "factor is 4, but the number of brokers is 3")]);
    check("", "transaction.state.log.replication.factor=1", &[("warning", "transaction.state.log.min.isr (default)")]);
    let one_host = "advertisedHost: kafka.example";
    let shared = [("warning", "demo-0 and demo-1 advertise the same address kafka.example:")];
    check(&listeners(one_host, TLS), "", &shared);
    check(&listeners(TLS, one_host), "", &shared);
    check(&listeners(TLS, &format!("{one_host}, advertisedPort: '{{30000+ordinal}}'")), "", &[]);
    check("superUsers: ['User:']\n", "", &[("warning", "matches every certificate without a subject")]);
    check("agent: {port: 9092}\n", "", &[("warning", "listener CLIENT uses port 9092, which the agent also uses")]);
}

#[test]
fn values_are_compared_with_kafkas_defaults() {
    for (lines, want) in [
        (
            "replica.lag.time.max.ms=400",
            "replica.fetch.wait.max.ms is 500 and replica.lag.time.max.ms is 400, expected the first to be at most",
        ),
        (
            "connections.max.idle.ms=100",
            "connections.max.idle.ms is 100, expected the first to be less than the second",
        ),
        ("group.consumer.session.timeout.ms=10000", "group.consumer.min.session.timeout.ms is 45000"),
        ("queued.max.request.bytes=1000000", "socket.request.max.bytes is 104857600"),
        ("log.cleaner.threads=0", "expected at least one thread"),
        ("log.retention.hours=0", "expected at least 1, or -1"),
        ("num.partitions=${env:PARTITIONS}", "add env to config.providers"),
        ("authorizer.class.name=StandardAuthorizer", "the class is misspelt"),
        ("authorizer.class.name=", "set `authorizer: none` in the settings"),
    ] {
        check("", lines, &[("error", want)]);
    }
}

#[test]
fn plug_ins_kerberos_and_unusual_values_pass() {
    check("", "connections.max.idle.ms=-1\nlog.retention.hours=0\nlog.retention.ms=-1", &[]);
    let provider = "config.providers=secrets\nconfig.providers.secrets.class=a.B\nnum.partitions=${secrets:a:b}";
    let kerberos = "listener.name.client.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required \
                    useKeyTab=true;\nsasl.kerberos.service.name=kafka";
    let lines = format!("{provider}\n{kerberos}\nauthorizer.class.name=com.example.Authorizer");
    let settings = listeners("clientAuth: none", &sasl("GSSAPI"));
    check(&settings, &lines, &[]);
    let cluster = cluster_with(&settings, &lines);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let written = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
    for want in [
        "authorizer.class.name=com.example.Authorizer",
        "super.users=User:CN=demo-node",
        "config.providers.secrets.class=a.B",
        "listener.name.client.sasl.enabled.mechanisms=GSSAPI",
    ] {
        assert!(written.lines().any(|line| line == want), "want {want} in\n{written}");
    }
}

#[test]
fn variable_without_a_name_sets_no_property() {
    let printed = text(&LocalCluster::new(&[]).run(&["explain"], &[POD_VARIABLE, ("KAFKA__", "x")]).stdout);
    assert!(printed.contains("warning: variables without effect (image profile apache): KAFKA__"), "{printed}");
    assert!(!printed.contains(".=x"), "{printed}");
}

/// The value that Kafka reads for a key of the listener CLIENT; empty if there is none.
fn written(cluster: &LocalCluster, key: &str) -> String {
    written_value(cluster, &format!("listener.name.client.{key}"))
}

fn written_value(cluster: &LocalCluster, key: &str) -> String {
    let read = |name| fs::read_to_string(cluster.path("pods/demo-0/run").join(name)).unwrap_or_default();
    let files = read("secrets.properties") + &read("server.properties");
    let prefix = format!("{key}=");
    files.lines().find_map(|line| line.strip_prefix(&prefix)).unwrap_or_default().to_owned()
}

fn severity_in_doctor(cluster: &LocalCluster, reason: &str) -> Value {
    let report: Value =
        serde_json::from_slice(&cluster.run(&["doctor", "-o", "json"], &[POD_VARIABLE]).stdout).unwrap();
    let finding = report["findings"].as_array().unwrap().iter().find(|one| one["reason"] == reason);
    finding.map_or(Value::Null, |one| one["severity"].clone())
}

/// Gives these properties to a node with a formatted disk. In them, `@` is Kafka's package for OAuth.
fn restart_with(cluster: &LocalCluster, lines: &str) -> Output {
    let lines = lines.replace('@', "org.apache.kafka.common.security.oauthbearer");
    fs::write(cluster.path("properties/all.properties"), lines).unwrap();
    cluster.init(&[POD_VARIABLE])
}

fn node_with_tokens(release: &str) -> LocalCluster {
    let cluster = cluster_with(&listeners(TLS, &sasl("OAUTHBEARER")), "");
    cluster.edit("kafkaVersion: 4.4.0", &format!("kafkaVersion: {release}\nstrictProperties: true"));
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    cluster
}

#[test]
fn token_listener_gets_the_classes_that_users_omit() {
    let of_kafka = ".OAuthBearerValidatorCallbackHandler";
    let ours = "dev.kraftlet.sasl.TokenHandler";
    let closing = ".SaslServerCallbackHandler";
    let named = format!("{KEYS}listener.name.client.{HANDLER}=");

    for (release, lines, want_handler, has_validator) in [
        ("3.9.2", format!("{KEYS}sasl.oauthbearer.expected.issuer=a"), ours, true),
        ("3.9.2", format!("{KEYS}sasl.oauthbearer.allow.unverified.issuer=true"), ours, true),
        ("3.9.2", format!("{KEYS}sasl.oauthbearer.allow.unverified.issuer=no"), closing, false),
        ("3.9.2", KEYS.to_owned(), closing, false),
        (
            "4.3.1",
            format!("{KEYS}sasl.oauthbearer.expected.issuer=\nsasl.oauthbearer.expected.audience=b"),
            closing,
            false,
        ),
        ("4.1.1", format!("{named}@{of_kafka}"), of_kafka, true),
        // Kafka ignores the class without the mechanism in its key.
        ("4.4.0", format!("{KEYS}{CLAIMS}listener.name.client.sasl.server.callback.handler.class=a.B"), ours, true),
        ("4.1.1", format!("{named}a.Own"), "a.Own", false),
        ("4.1.1", String::new(), closing, false),
        ("4.4.0", KEYS.to_owned(), closing, false),
    ] {
        let cluster = node_with_tokens(release);
        let output = restart_with(&cluster, &lines);
        assert_exit(&output, 0, &[]);

        assert!(written(&cluster, HANDLER).ends_with(want_handler), "{release} {lines}");
        let validator = written(&cluster, "sasl.oauthbearer.jwt.validator.class");
        assert_eq!(validator.ends_with(".BrokerJwtValidator"), has_validator, "{release} {lines}");
        let printed = text(&output.stdout);
        assert_eq!(printed.contains("[TokenLoginClosed]"), want_handler == closing, "{printed}");
        assert!(!printed.contains("ignores this key"), "{printed}");
    }
}

#[test]
fn tokens_cannot_have_the_name_of_the_nodes() {
    for (settings, want) in [
        ("", "User:CN=demo-node"),
        (AGENT_LOGIN, "User:CN=demo-node"),
        ("superUsers: ['User:CN=demo-node']\n", ""),
        ("authorizer: none\n", ""),
        ("reload: adminApi\n", ""),
    ] {
        let cluster = cluster_with(&(listeners(TLS, &sasl("OAUTHBEARER")) + settings), &format!("{KEYS}{CLAIMS}"));
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        assert_eq!(written_value(&cluster, "kraftlet.reserved.principals").replace('\\', ""), want, "{settings}");
        let handler = written(&cluster, HANDLER);
        assert_eq!(handler.ends_with(".OAuthBearerValidatorCallbackHandler"), want.is_empty(), "{settings}");

        fs::write(cluster.path("old.jar"), b"PK\x03\x04 dev/kraftlet/sasl/PlainHandler").unwrap();
        let with_old_jar = cluster.run(&["init", "--engine-jar", "old.jar"], &[POD_VARIABLE]);
        assert_eq!(text(&with_old_jar.stderr).contains("[EngineJarInvalid]"), !want.is_empty(), "{settings}");
    }
}

#[test]
fn unsigned_tokens_need_the_name_of_the_unsecured_handler() {
    let cluster = node_with_tokens("4.1.1");
    assert_eq!(severity_in_doctor(&cluster, "TokenLoginClosed"), "warning");
    cluster.edit("formed: false", "formed: true");

    let handler = format!("listener.name.client.{HANDLER}=@.OAuthBearerValidatorCallbackHandler\n");
    for lines in [handler, format!("{KEYS}{CLAIMS}sasl.oauthbearer.jwt.validator.class=@.DefaultJwtValidator")] {
        assert_exit(&restart_with(&cluster, &lines), 64, &["anyone can log in", "[UnsignedTokensAccepted]"]);
    }

    cluster.edit("formed: true", "formed: false");
    assert_exit(&restart_with(&cluster, &format!("listener.name.client.{HANDLER}={UNSECURED}")), 0, &[]);
    assert_eq!(severity_in_doctor(&cluster, "UnsignedTokensAccepted"), "critical");
    let _sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
    status_with(&cluster, &[POD_VARIABLE], "UnsignedTokensAccepted");
}

#[test]
fn token_login_of_the_nodes_is_refused_and_not_closed() {
    let cluster = cluster_with(&listeners(&sasl("OAUTHBEARER"), TLS), "");
    let keys = format!("{KEYS}{CLAIMS}");
    assert_exit(&restart_with(&cluster, &keys), 64, &["[UnsignedTokensAccepted]"]);

    assert_exit(&restart_with(&cluster, &format!("listener.name.internal.{HANDLER}={UNSECURED}")), 0, &[]);
    let login = "listener.name.internal.oauthbearer.sasl.login.callback.handler.class=a.Login";
    assert_exit(&restart_with(&cluster, &format!("{keys}{login}")), 0, &[]);
    let handler = written_value(&cluster, &format!("listener.name.internal.{HANDLER}"));
    assert!(handler.ends_with(".OAuthBearerValidatorCallbackHandler"), "{handler}");
}

#[test]
fn missing_issuer_of_a_named_handler_fails_only_doctor() {
    let handler = format!("{KEYS}listener.name.client.{HANDLER}=@.OAuthBearerValidatorCallbackHandler\n");
    let of_nodes = format!("{KEYS}listener.name.internal.oauthbearer.sasl.login.callback.handler.class=a.Login");
    for (between_nodes, lines, want) in [
        (TLS, handler.clone(), json!("critical")),
        (&sasl("OAUTHBEARER"), of_nodes, json!("critical")),
        (TLS, format!("{handler}{CLAIMS}"), Value::Null),
        (TLS, format!("{handler}sasl.oauthbearer.allow.unverified.issuer=true"), Value::Null),
        (TLS, format!("{KEYS}listener.name.client.{HANDLER}=a.Own"), Value::Null),
    ] {
        let cluster = cluster_with(&listeners(between_nodes, &sasl("OAUTHBEARER")), "");
        cluster.edit("kafkaVersion: 4.4.0", "kafkaVersion: 3.9.2");
        assert_exit(&restart_with(&cluster, &lines), 0, &[]);
        assert_eq!(severity_in_doctor(&cluster, "TokenIssuerUnverified"), want, "{lines}");
    }
}

#[test]
fn referenced_passwords_get_the_handler_of_the_jar() {
    let key = "listener.name.client.plain.sasl";
    let reference = format!(r#"{key}.jaas.config={PLAIN} user_a="${{p:a}}";"#);
    let ours = "dev.kraftlet.sasl.PlainHandler";
    for (reload, lines, want) in [
        ("engine", reference.clone(), ours),
        ("engine", format!("{key}.jaas.config=${{p:line}}"), ours),
        ("engine", String::new(), ours),
        ("engine", format!(r#"{key}.jaas.config={PLAIN} user_a="hunter2";"#), ""),
        ("engine", format!("{reference}\n{key}.server.callback.handler.class=a.Own"), "a.Own"),
        ("adminApi", reference.clone(), ""),
    ] {
        let cluster = cluster_with(&format!("{}reload: {reload}\n", listeners(TLS, &sasl("PLAIN"))), "");
        assert_exit(
            &restart_with(&cluster, &format!("config.providers=p\nconfig.providers.p.class=a.B\n{lines}")),
            0,
            &[],
        );
        assert_eq!(written(&cluster, "plain.sasl.server.callback.handler.class"), want, "{reload} {lines}");

        fs::write(cluster.path("old.jar"), b"PK\x03\x04").unwrap();
        let with_old_jar = cluster.run(&["init", "--engine-jar", "old.jar"], &[POD_VARIABLE]);
        assert_eq!(text(&with_old_jar.stderr).contains("[EngineJarInvalid]"), want == ours, "{reload} {lines}");
    }
}

#[test]
fn without_the_jar_a_missing_variable_omits_its_user() {
    let settings = format!("{}reload: adminApi\n", listeners(&sasl("PLAIN"), TLS));
    let lines = format!(
        "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
         listener.name.internal.plain.sasl.jaas.config={PLAIN} username=\"node\" password=\"${{env:N}}\" \
         user_node=\"${{env:N}}\" user_a=\"${{env:A}}\";"
    );
    let cluster = cluster_with(&settings, &lines);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["User:node", "[PasswordIsPlaceholder]"]);

    for (variable, is_kept) in
        [("N", false), ("A", true), ("KRAFTLET_COPY_OF_A", true), ("KRAFTLET_COPY_OF_KAFKA_COMMAND", true)]
    {
        assert_exit(&cluster.init(&[POD_VARIABLE, (variable, "hunter2")]), 0, &[]);
        let written = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
        assert!(written.contains("user_node") && !written.contains("hunter2"), "{written}");
        assert_eq!(written.contains("user_a"), is_kept, "{variable}");
    }
}

#[test]
fn missing_variable_of_the_nodes_stops_only_a_new_cluster() {
    for (user, quote) in [("node", "\""), ("${env:U}", "\""), ("${env:U}", "")] {
        let lines = format!(
            "{ENV_PROVIDER}listener.name.internal.plain.sasl.jaas.config={PLAIN} username={quote}{user}{quote} \
             password=\"${{env:N}}\" user_node=\"${{env:N}}\" user_gone=\"${{env:GONE}}\";"
        );
        let cluster = cluster_with(&listeners(&sasl("PLAIN"), TLS), &lines);
        assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["User:node", "[PasswordIsPlaceholder]"]);
        assert_exit(&cluster.init(&[POD_VARIABLE, ("N", "hunter2")]), 0, &[]);

        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        let written = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
        assert!(written.contains("user_node") && !written.contains("user_gone"), "{written}");
    }
}

#[test]
fn controllers_spare_only_the_users_of_nodes() {
    let key = "listener.name.controller.plain.sasl.jaas.config";
    let line = |user: &str| {
        let users = r#"user_own="${env:OWN}" user_broker="${env:BROKER}" user_gone="${env:GONE}""#;
        format!(r#"{PLAIN} username="{user}" password="${{env:{}}}" {users};"#, user.to_uppercase())
    };
    let of_brokers = |user: &str| format!("properties: {}\n", json!({"broker": {key: line(user)}}));
    let listeners = listeners(TLS, TLS).replace("[controllers]", &format!("[controllers], {}", sasl("PLAIN")));

    for (settings, has_other_user) in
        [(of_brokers("own"), false), (of_brokers("broker"), true), ("superUsers: ['User:broker']\n".to_owned(), true)]
    {
        let cluster = LocalCluster::new(&["--mode", "dedicated"]);
        cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{listeners}{settings}"));
        fs::create_dir(cluster.path("properties")).unwrap();
        let lines = format!("{ENV_PROVIDER}{key}={}", line("own"));
        fs::write(cluster.path("properties/controller.properties"), lines).unwrap();

        let pod = ("POD_NAME", "demo-controller-0");
        assert_exit(&cluster.init(&[pod, ("OWN", "a"), ("BROKER", "b"), ("GONE", "c")]), 0, &[]);
        assert_exit(&cluster.init(&[pod]), 0, &[]);

        let written = fs::read_to_string(cluster.path("pods/demo-controller-0/run/server.properties")).unwrap();
        assert!(written.contains("user_own") && !written.contains("user_gone"), "{written}");
        assert_eq!(written.contains("user_broker"), has_other_user, "{written}");
        assert_eq!(written.contains("PlainHandler$BetweenNodes"), !has_other_user, "{written}");
    }
}

#[test]
fn issuer_that_refers_to_an_empty_variable_closes_the_listener() {
    let lines = format!("{ENV_PROVIDER}{KEYS}sasl.oauthbearer.expected.issuer=${{env:I}}");
    let cluster = cluster_with(&listeners(TLS, &sasl("OAUTHBEARER")), &lines);
    cluster.edit("kafkaVersion: 4.4.0", "kafkaVersion: 3.9.2");
    for (issuer, is_closed) in [("a", false), ("", true), (" ", true)] {
        assert_exit(&cluster.init(&[POD_VARIABLE, ("KRAFTLET_COPY_OF_I", issuer)]), 0, &[]);
        assert_eq!(written(&cluster, HANDLER).ends_with(".SaslServerCallbackHandler"), is_closed, "{issuer:?}");
    }
}

#[test]
fn user_with_a_placeholder_is_omitted() {
    let cluster = cluster_with(&listeners(TLS, &sasl("PLAIN")), "");
    let provider = "config.providers=env\nconfig.providers.env.class=a.B\n";

    for (more, password, is_omitted) in [
        ("", "$(ADMIN_PASSWORD)", true),
        ("", "${ADMIN_PASSWORD}", true),
        ("", "$ADMIN_PASSWORD", true),
        ("", "$ecret7x", false),
        ("", "null", true),
        ("", "<path:kv/data/kafka#admin>", true),
        ("", "{{ .admin }}", true),
        ("", "a<b>c{{7", false),
        ("", "${env:ADMIN_PASSWORD}", true),
        ("config.providers=env\n", "${env:ADMIN_PASSWORD}", true),
        (provider, "${env:ADMIN_PASSWORD}", false),
        ("", "a$(b)c${d}", false),
    ] {
        // The nodes do not log in at this listener.
        let users = format!(r#"username="admin" user_shop="hunter2" user_admin="{password}""#);
        let lines = format!("{more}listener.name.client.plain.sasl.jaas.config={PLAIN} {users};");
        assert_exit(&restart_with(&cluster, &lines), 0, &[]);

        let line = written(&cluster, "plain.sasl.jaas.config");
        assert!(line.contains("hunter2") && line.contains("user_admin") != is_omitted, "{line}");
    }
}

#[test]
fn without_the_jar_a_provided_placeholder_omits_its_user() {
    let settings = format!("{}reload: adminApi\n", listeners(TLS, &sasl("PLAIN")));
    let with_references = format!(r#"{PLAIN} user_shop="${{env:SHOP}}" user_admin="${{env:A}}";"#);
    let whole = |password| format!(r#"{PLAIN} user_shop="hunter2" user_admin="{password}";"#);

    for (line, value, want) in [
        (with_references.as_str(), "null".to_owned(), format!(r#"{PLAIN} user_shop="${{env:SHOP}}" ;"#)),
        (with_references.as_str(), "k3Vq0sLx".to_owned(), with_references.clone()),
        ("${env:A}", whole("<no value>"), format!("{PLAIN} user_shop=\"hunter2\" ;")),
        ("${env:A}", whole("k3Vq0sLx"), "${env:A}".to_owned()),
    ] {
        let lines = format!("{ENV_PROVIDER}listener.name.client.plain.sasl.jaas.config={line}");
        let cluster = cluster_with(&settings, &lines);
        assert_exit(&cluster.init(&[POD_VARIABLE, ("SHOP", "hunter2"), ("A", &value)]), 0, &[]);
        assert_eq!(written(&cluster, "plain.sasl.jaas.config"), want, "{value}");
    }
}

#[test]
fn provided_placeholder_of_nodes_stops_only_a_new_cluster() {
    let lines = format!(
        "{ENV_PROVIDER}listener.name.internal.plain.sasl.jaas.config={PLAIN} username=\"node\" password=\"${{env:N}}\" \
         user_node=\"${{env:N}}\" user_agent=\"${{env:AGENT}}\" user_other=\"${{env:N}}\";"
    );
    let cluster = cluster_with(&(listeners(&sasl("PLAIN"), TLS) + AGENT_LOGIN), &lines);
    let init = |password| cluster.init(&[POD_VARIABLE, ("N", password), ("AGENT", "hunter2")]);
    assert_exit(&init("null"), 64, &["User:node", "[PasswordIsPlaceholder]"]);
    assert_exit(&init("hunter2"), 0, &[]);

    assert_exit(&init("null"), 0, &[]);
    let line = written_value(&cluster, "listener.name.internal.plain.sasl.jaas.config");
    assert!(line.contains(r#"password="null" user_node="null""#) && !line.contains("user_other"), "{line}");
    assert_eq!(written_value(&cluster, "kraftlet.agent.username"), "agent");
}

#[test]
fn reference_stays_if_the_command_declares_providers() {
    let line = format!(r#"listener.name.client.plain.sasl.jaas.config={PLAIN} user_a="${{env:A}}" user_b="$(B)";"#);
    let cluster = cluster_with(&listeners(TLS, &sasl("PLAIN")), &line);
    assert_exit(&cluster.init(&[POD_VARIABLE, ("KRAFTLET_OWN_PROVIDERS", "true")]), 0, &[]);

    let line = written(&cluster, "plain.sasl.jaas.config");
    assert!(line.contains("user_a") && !line.contains("user_b"), "{line}");
}

#[test]
fn placeholder_of_nodes_or_agents_stops_only_a_new_cluster() {
    let settings = listeners(&sasl("PLAIN"), TLS);
    let line = |node: &str, agent: &str| {
        let users = format!(r#"username="node" password="{node}" user_node="{node}" user_agent="{agent}""#);
        format!(r#"listener.name.internal.plain.sasl.jaas.config={PLAIN} {users} user_other="$(C)";"#)
    };

    for (lines, user) in [
        (line("$(A)", "hunter2"), "user_node"),
        (line("<path:kv/kafka#node>", "hunter2"), "user_node"),
        (line("hunter2", "${env:B}"), "user_agent"),
        (line("hunter2", "null"), "user_agent"),
    ] {
        let cluster = cluster_with(&(settings.clone() + AGENT_LOGIN), "");
        assert_exit(&restart_with(&cluster, &lines), 64, &["[PasswordIsPlaceholder]"]);
        assert!(cluster.files("pods").is_empty());

        assert_exit(&restart_with(&cluster, &line("hunter2", "hunter2")), 0, &[]);
        assert_eq!(severity_in_doctor(&cluster, "PasswordIsPlaceholder"), Value::Null);
        assert_exit(&restart_with(&cluster, &lines), 0, &[]);

        let files = text(&cluster.files("pods/demo-0/run").into_values().flatten().collect::<Vec<u8>>());
        assert!(files.contains(user) && !files.contains("user_other"));
        assert_eq!(severity_in_doctor(&cluster, "PasswordIsPlaceholder"), "critical");
        let _sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
        status_with(&cluster, &[POD_VARIABLE], "PasswordIsPlaceholder");
    }
}

#[test]
fn placeholder_of_the_brokers_stops_new_controllers() {
    for (node, other, code, want) in
        [("${A}", "hunter2", 64, &["[PasswordIsPlaceholder]"][..]), ("hunter2", "${A}", 0, &[])]
    {
        let users = format!(r#"username="node" password="{node}" user_node="{node}" user_other="{other}""#);
        let line = format!("listener.name.internal.plain.sasl.jaas.config: '{PLAIN} {users};'");
        let settings = format!("{}properties: {{broker: {{{line}}}}}\n", listeners(&sasl("PLAIN"), TLS));

        let cluster = LocalCluster::new(&["--mode", "dedicated"]);
        cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{settings}"));
        assert_exit(&cluster.init(&[("POD_NAME", "demo-controller-0")]), code, want);
    }
}

#[test]
fn placeholder_becomes_no_scram_credential() {
    let cluster =
        cluster_with("scramUsers: [{name: a, mechanism: SCRAM-SHA-512, passwordFile: FOLDER/password}]\n", "");
    for password in ["${PASSWORD}\n", "null\n", "<path:kv/data/kafka#a>"] {
        fs::write(cluster.path("password"), password).unwrap();
        assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["[PasswordIsPlaceholder]"]);
    }
}

#[test]
fn file_with_a_password_is_not_readable_by_others() {
    for (password, want) in [("hunter2", 0o644), ("hunter2${y:z}", 0o440)] {
        let line = format!(r#"listener.name.internal.plain.sasl.jaas.config={PLAIN} user_a="{password}";"#);
        let cluster = cluster_with(&listeners(&sasl("PLAIN"), TLS), &line);
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);

        for name in ["server.properties", "tools.properties"] {
            let file = cluster.path("pods/demo-0/run").join(name);
            assert_eq!(fs::read_to_string(&file).unwrap().contains("hunter2"), want == 0o440, "{name}");
            assert_eq!(mode(&file), want, "{name}");
        }
    }
}

/// `want` is a part of the only warning about the listener, or empty for none.
fn check_tokens(release: &str, lines: &[&str], want: &str) {
    let package = "org.apache.kafka.common.security.oauthbearer";
    let handler =
        "listener.name.client.oauthbearer.sasl.server.callback.handler.class: @.OAuthBearerValidatorCallbackHandler";
    let properties = format!("properties: {{all: {{{handler}, {}}}}}\n", lines.join(", ")).replace('@', package);

    let cluster = LocalCluster::new(&["--kafka-version", release]);
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let mut warnings = webhook_warnings(&(settings + &listeners(TLS, &sasl("OAUTHBEARER")) + &properties));
    warnings.retain(|warning| !warning.starts_with("without ACLs"));

    assert_eq!(warnings.len(), usize::from(!want.is_empty()), "{release} {lines:?}: {warnings:#?}");
    assert!(warnings.concat().contains(want), "{release} {lines:?}: {warnings:#?}");
}

#[test]
fn rules_for_tokens_follow_the_release() {
    let keys = "sasl.oauthbearer.jwks.endpoint.url: 'file:/keys'";
    let issuer = "listener.name.client.sasl.oauthbearer.expected.issuer: a";
    let audience = "listener.name.client.oauthbearer.sasl.oauthbearer.expected.audience: b";
    let validator = "sasl.oauthbearer.jwt.validator.class: @.BrokerJwtValidator";

    check_tokens("4.4.0", &[keys, issuer, audience], "");
    check_tokens("4.4.0", &[keys, issuer], "expected.audience");
    check_tokens("4.4.0", &[keys, audience], "expected.issuer");
    check_tokens("4.4.0", &[keys, issuer, "sasl.oauthbearer.allow.unverified.audience: true"], "");
    check_tokens("4.4.0", &["sasl.oauthbearer.jwt.validator.class: a.B"], "");
    check_tokens("4.3.1", &[keys], "");
    check_tokens("4.3.1", &[keys, &validator.replace("Jwt", "JWT")], "does not start");
    check_tokens("4.3.1", &[keys, &validator.replace("@.", "")], "does not start");

    check_tokens("4.1.1", &[keys], "");
    check_tokens("4.1.1", &[keys, &validator.replace("Broker", "Default")], "accepts unsigned");
    check_tokens("4.1.1", &[keys, validator], "");
    check_tokens("4.1.2", &[keys], "");
    check_tokens("4.1.2", &[keys, &validator.replace("Broker", "Client")], "accepts unsigned");

    for release in ["4.1.2", "4.2.1", "4.3.0"] {
        check_tokens(release, &[issuer], "accepts unsigned");
    }
    for release in ["3.9.2", "4.2.2", "4.3.1"] {
        check_tokens(release, &[issuer], "does not start");
    }
}

#[test]
fn missing_token_handler_is_named_before_a_restart() {
    let settings = fs::read_to_string(LocalCluster::new(&[]).path("cluster.yaml")).unwrap();
    let warnings = webhook_warnings(&(settings + &listeners(TLS, &sasl("OAUTHBEARER")))).concat();
    assert!(warnings.contains("unless the pod's variables or files set it [TokenLoginClosed]"), "{warnings}");
}

#[test]
fn name_of_another_service_needs_a_permission() {
    let settings = text(&LocalCluster::new(&[]).run(&["new-cluster", "--name", "events"], &[]).stdout);
    for (name, is_named) in [
        ("events.prod.svc", false),
        ("events-kafka-bootstrap", true),
        ("events-kafka-bootstrap.prod.svc.cluster.local", true),
        ("events.other.svc", true),
    ] {
        let warnings = webhook_warnings(&format!(
            "{settings}certificates: {{node: {{source: {{signer: {{}}}}, names: [{name}]}}}}\n"
        ));
        assert_eq!(warnings.concat().contains(&format!("the signer refuses {name},")), is_named, "{warnings:?}");
    }
}

/// A cluster whose users `shop` and `gone` have a reference as their password. `path` is below its folder.
fn cluster_with_references(class: &str, path: &str) -> LocalCluster {
    let cluster = cluster_with(&listeners(TLS, &sasl("PLAIN")), "");
    fs::create_dir(cluster.path("users")).unwrap();
    fs::write(cluster.path("users/shop"), "shop=hunter2").unwrap();

    let path = cluster.path(path).display().to_string();
    let lines = json!({
        "config.providers": "p",
        "config.providers.p.class": format!("org.apache.kafka.common.config.provider.{class}ConfigProvider"),
        "listener.name.client.plain.sasl.jaas.config":
            format!(r#"{PLAIN} user_gone="${{p:{path}:gone}}" user_shop="${{p:{path}:shop}}";"#),
    });
    cluster.edit("formed:", &format!("properties: {{all: {lines}}}\nformed:"));
    cluster
}

#[test]
fn user_is_omitted_if_its_password_is_seen_to_be_missing() {
    for (class, path, is_omitted) in [
        ("Directory", "users", true),
        ("File", "users/shop", true),
        ("Directory", "not-mounted", false),
        ("File", "not-mounted/users", false),
        ("Other", "users", false),
        // A folder with other mounts in it.
        ("Directory", "/", false),
    ] {
        let cluster = cluster_with_references(class, path);
        let output = cluster.init(&[POD_VARIABLE]);
        assert_exit(&output, 0, &[]);

        let printed = text(&output.stdout);
        assert!(printed.contains("if nothing replaces it, that user cannot log in"), "{printed}");
        assert_eq!(printed.contains("user gone is omitted"), is_omitted, "{printed}");

        let written = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
        assert!(written.contains("user_shop"), "{written}");
        assert_eq!(written.contains("user_gone"), !is_omitted, "{written}");
    }
}

#[test]
fn password_with_a_variable_is_never_printed() {
    let key = "listener.name.client.plain.sasl.jaas.config";
    let provider = "config.providers=p\nconfig.providers.p.class=a.B\n";
    for (line, is_moved) in [
        // `--override` may declare the provider `y`.
        (format!(r#"{key}={PLAIN} user_a="hunter2" user_b="x${{y:z}}";"#), false),
        (format!(r#"{key}={PLAIN} user_a="hunter2" user_b="${{p:b}}";"#), false),
        (format!(r#"{key}={PLAIN} user_a="x${{" user_b="hunter2:" user_c="}}";"#), true),
        (format!(r#"{key}={PLAIN} user_a="hunter2${{" user_b="${{p:b}}";"#), false),
        ("delegation.token.secret.key=${y:hunter2}".to_owned(), false),
        ("delegation.token.secret.key=${p:a}hunter2${p:b}".to_owned(), false),
    ] {
        let cluster = cluster_with(&listeners(TLS, &sasl("PLAIN")), &format!("{provider}{line}"));
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        let written = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
        assert_eq!(written.contains("hunter2"), !is_moved, "{written}");

        // Both values are among the changes now.
        fs::write(cluster.path("properties/all.properties"), provider.to_owned() + &line.replace('2', "23")).unwrap();
        for format in ["table", "json"] {
            let output = cluster.run(&["explain", "-o", format], &[POD_VARIABLE]);
            let printed = text(&output.stdout) + &text(&output.stderr);
            assert!(output.status.success() && !printed.contains("hunter2"), "{printed}");
        }
    }
}

#[test]
fn password_with_a_variable_keeps_its_warnings() {
    let settings = listeners(TLS, &sasl("PLAIN"));
    let line = |users| format!("listener.name.client.plain.sasl.jaas.config={PLAIN} {users};");
    let missing = ("warning", "[ConfigProviderMissing]");
    check(&settings, &line(r#"user_a="hunter2${y:z}""#), &[missing, ("warning", "[PasswordIsReference]")]);
    check(&settings, &line(r#"user_a="${" user_b="hunter2:}""#), &[missing]);
}

#[test]
fn webhook_doctor_and_agent_report_a_referenced_password() {
    let cluster = cluster_with_references("Directory", "users");
    let warnings = webhook_warnings(&fs::read_to_string(cluster.path("cluster.yaml")).unwrap());
    assert!(warnings.iter().any(|warning| warning.ends_with("[PasswordIsReference]")), "{warnings:#?}");

    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let report = text(&cluster.run(&["doctor", "-o", "json"], &[POD_VARIABLE]).stdout);
    assert!(report.contains("PasswordIsReference"), "{report}");

    let _sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
    status_with(&cluster, &[POD_VARIABLE], "PasswordIsReference");
}

fn webhook_warnings(settings: &str) -> Vec<String> {
    let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {
        "uid": "1", "namespace": "prod", "operation": "CREATE",
        "resource": {"group": "", "version": "v1", "resource": "configmaps"},
        "object": {"metadata": {"name": "demo"}, "data": {"cluster.yaml": settings}},
    }});
    inject::plan_unrequested(&inject::parse_review(review.to_string().as_bytes()).unwrap()).warnings
}

#[test]
fn webhook_warns_when_settings_are_applied() {
    let settings =
        fs::read_to_string(cluster_with(&listeners("clientAuth: none", &sasl("PLAIN")), "").path("cluster.yaml"));
    let settings = settings.unwrap() + "\nproperties: {all: {num.partitions: three}}\n";
    let warnings = webhook_warnings(&settings);
    // The JAAS line may be in a variable of the pod.
    let [value, principal, clients] = warnings.as_slice() else { panic!("{warnings:#?}") };
    assert!(value.starts_with("init will refuse: num.partitions (settings properties.all)"), "{value}");
    assert!(principal.ends_with("[NodePrincipalDenied]"), "{principal}");
    assert!(clients.starts_with("without ACLs, Kafka denies all clients of listener CLIENT"), "{clients}");
}

#[test]
fn inject_has_the_warnings_of_init() {
    let cluster = LocalCluster::new(&[]);
    let manifests = text(&cluster.run(&["new-cluster", "--source", "secret", "-o", "all"], &[]).stdout);
    let inject = |manifests: &str| {
        fs::write(cluster.path("all.yaml"), manifests).unwrap();
        let output = cluster.run(&["inject", "-f", "all.yaml"], &[]);
        assert_exit(&output, 0, &[]);
        text(&output.stderr)
    };
    assert!(!inject(&manifests).contains("ReplicationCannotBeMet"));
    let kind = "    kind: KafkaCluster\n";
    let changed =
        manifests.replace(kind, &format!("{kind}    properties: {{all: {{default.replication.factor: 5}}}}\n"));
    assert!(inject(&changed).contains("[ReplicationCannotBeMet]"));
}

#[test]
fn dedicated_controller_uses_only_its_first_disk() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    cluster.edit("/data\"\n", &format!("/data\"\n  - {:?}\n", cluster.path("pods/{pod}/second")));

    for (pod, has_second) in [("demo-controller-0", false), ("demo-broker-0", true)] {
        assert_exit(&cluster.init(&[("POD_NAME", pod)]), 0, &[]);
        let written = fs::read_to_string(cluster.path(&format!("pods/{pod}/run/server.properties"))).unwrap();
        assert_eq!(written.contains("/second"), has_second, "{written}");
        assert_eq!(cluster.path(&format!("pods/{pod}/second")).exists(), has_second);
    }
}

#[test]
fn explain_outside_a_pod_takes_the_name_of_the_machine() {
    let cluster = cluster_with(&listeners(TLS, "advertisedHost: '{nodeName}'"), "");
    let output = cluster.run(&["explain", "--pod-name", "demo-0"], &[("NODE_NAME", "worker-1")]);
    assert!(text(&output.stdout).contains("CLIENT://worker-1:9092"), "{output:?}");
}

#[test]
fn formatted_disk_of_a_controller_still_shows_a_loss() {
    let cluster = LocalCluster::new(&["--mode", "dedicated", "--controllers", "1"]);
    let pod = [("POD_NAME", "demo-controller-0")];
    assert_exit(&cluster.init(&pod), 0, &[]);

    cluster.edit("logDirs:\n", &format!("logDirs:\n  - {:?}\n", cluster.path("pods/{pod}/new")));
    assert_exit(&cluster.init(&pod), 2, &["demo-controller-0/data"]);
    assert!(!cluster.path("pods/demo-controller-0/new").exists());
}
