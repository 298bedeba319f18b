//! What the webhook says about changed settings. The stages that its refusals name are admitted, and so are their reverts.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use kraftlet::base::yaml;
use serde_json::{Value, json};

use crate::support::disruption_reviews::{example, replica, review};
use crate::support::fake_api_server::FakeApiObjects;

const BASE: &str = "apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: events
kafkaVersion: 4.4.0
quorum: {type: dynamic}
pools: [{statefulSet: events, roles: [broker, controller], replicas: 3}]
certificates: {node: {source: {signer: {}}}}";

const OWN_ID: &str = "clusterId: q0vKzSbHQm6oXGrJv8mYmA\nformed: true";
const CONTROLLER: &str = "name: CONTROLLER, port: 9093, for: [controllers]";
const INTERNAL: &str = "name: INTERNAL, port: 9091, for: [brokers]";
const CLIENT: &str = "name: CLIENT, port: 9092, for: [clients]";
const OTHER_NAME: &str = "certificates: {node: {source: {signer: {}}, commonName: other}}";

/// The keys in `changes` replace those of [`BASE`].
pub(crate) fn config_map(changes: &str) -> Value {
    let mut settings = yaml::parse(BASE).unwrap().unwrap().value();
    if let Some(changes) = yaml::parse(changes).unwrap() {
        settings.as_object_mut().unwrap().extend(changes.value().as_object().unwrap().clone());
    }
    json!({"metadata": {"name": "events"}, "data": {"cluster.yaml": settings.to_string()}})
}

fn listeners(entries: &[&str]) -> String {
    format!("listeners: [{{{}}}]\n", entries.join("}, {"))
}

/// The default listeners with one replacement.
fn listeners_with(old: &str, new: &str) -> String {
    listeners(&[CONTROLLER, INTERNAL, CLIENT]).replace(old, new)
}

fn with_mechanisms(mechanisms: &str) -> String {
    listeners_with("9091", &format!("9091, securityProtocol: SASL_SSL, saslMechanisms: [{mechanisms}]"))
}

fn with_replicas(replicas: u32) -> String {
    format!("pools: [{{statefulSet: events, roles: [broker, controller], replicas: {replicas}}}]\n")
}

/// The warnings or the refusal. `formed` is that of the cluster's record, if it has one.
pub(crate) async fn update(old: &Value, new: &Value, formed: Option<bool>) -> Result<Vec<String>, String> {
    let objects = FakeApiObjects::default();
    if let Some(formed) = formed {
        let identity = json!({"formatVersion": 1, "clusterId": "q0vKzSbHQm6oXGrJv8mYmA", "formed": formed, "initialControllers": {}});
        let metadata = json!({"name": "kraftlet-state", "annotations": {"kraftlet.dev/state-format": "1"}});
        let state = json!({"metadata": metadata, "data": {"events.identity.json": identity.to_string()}});
        objects.put("/api/v1/namespaces/prod/configmaps/kraftlet-state", state);
    }
    update_beside(&objects, "configmaps", old, new).await
}

pub(crate) async fn update_beside(
    objects: &FakeApiObjects,
    resource: &str,
    old: &Value,
    new: &Value,
) -> Result<Vec<String>, String> {
    let request = json!({
        "uid": "1", "resource": {"resource": resource}, "operation": "UPDATE", "namespace": "prod",
        "oldObject": old, "object": new,
    });
    let response = review(&replica(objects), request).await;
    if response["allowed"] == false {
        return Err(response["status"]["message"].as_str().unwrap().to_owned());
    }
    Ok(serde_json::from_value(response["warnings"].clone()).unwrap_or_default())
}

pub(crate) async fn commit(old: &str, new: &str) -> Result<Vec<String>, String> {
    update(&config_map(old), &config_map(new), Some(true)).await
}

pub(crate) async fn assert_refused(old: &str, new: &str, want: &str) {
    let refusal = commit(old, new).await.expect_err(new);
    assert!(refusal.contains(want) && !refusal.contains("cluster.yaml"), "{new}: {refusal}");
}

/// The step from the first to the last is refused with `want`. Each stage is admitted, and so is its revert.
async fn assert_stages(want: &str, stages: &[&str]) {
    assert_refused(stages[0], stages.last().unwrap(), want).await;
    // The stages have that annotation for as long as they list a file.
    let stage =
        |text: &str| if text.contains("trust: [/") { with_accepted_trust(config_map(text)) } else { config_map(text) };
    for pair in stages.windows(2) {
        update(&stage(pair[0]), &stage(pair[1]), Some(true)).await.expect(pair[1]);
        update(&stage(pair[1]), &stage(pair[0]), Some(true)).await.expect(pair[0]);
    }
}

#[tokio::test]
async fn listener_between_nodes_does_not_change_in_place() {
    for (old, new, key) in [
        ("9093", "9193", "port"),
        ("9091", "9191", "port"),
        ("CONTROLLER", "QUORUM", "name"),
        ("INTERNAL", "REPLICATION", "name"),
        ("9093", "9093, securityProtocol: PLAINTEXT", "securityProtocol"),
        ("9091", "9091, securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]", "securityProtocol"),
        ("9091", "9091, advertisedPort: '19091'", "advertisedPort"),
        ("9093", "9093, advertisedHost: '{pod}.example.com'", "advertisedHost"),
        ("9091", "9091, clientAuth: none", "clientAuth"),
        ("name: CONTROLLER", "name: FIRST, port: 9193, for: [controllers]}, {name: CONTROLLER", "name"),
    ] {
        assert_refused("", &listeners_with(old, new), &format!("listeners[].{key}")).await;
    }
}

#[tokio::test]
async fn brokers_do_not_move_to_a_listener_that_demotes_them() {
    let trust = "certificates: {node: {source: {signer: {}}, trust: [/a]}}\n";
    let before = listeners(&[CONTROLLER, INTERNAL, CLIENT]) + trust;
    let swapped = ["name: INTERNAL, port: 9091, for: [clients]", "name: CLIENT, port: 9092, for: [brokers]"];
    let after = listeners(&[CONTROLLER, swapped[0], swapped[1]]) + trust;

    let named = |settings: &str| format!("{settings}superUsers: ['User:CN=events-node']");
    assert_stages("would authenticate as User:CN=events-node", &[&before, &named(&before), &named(&after), &after])
        .await;
}

#[tokio::test]
async fn tls_is_switched_on_in_the_stages_of_the_guide() {
    let with_tls = "authorizer: none\n".to_owned()
        + &listeners(&[CONTROLLER, "name: PLAINTEXT, port: 9092, for: [brokers, clients]"]);
    let plain = with_tls.replace("]}", "], securityProtocol: PLAINTEXT}");
    assert_refused(&plain, &with_tls, "listeners[].securityProtocol").await;
    assert_refused(
        &plain,
        &plain.replace("none", "standard"),
        "authorizer: some nodes would authenticate as User:ANONYMOUS",
    )
    .await;
    let blocks = include_str!("../../docs/adopt/README.md").split("```yaml\n").skip(1);
    let steps =
        Vec::from_iter(blocks.map(|block| format!("   authorizer: none\n{}", block.split("```").next().unwrap())));
    let authorized = steps[2].replace("authorizer: none", "authorizer: standard");
    assert_stages("2. put it first", &[&plain, &steps[0], &steps[1], &steps[2], &authorized]).await;
    assert_refused(&plain, &steps[1], "CONTROLLER_TLS").await;
    assert_refused(&steps[0], &steps[2], "listener PLAINTEXT").await;
}

#[tokio::test]
async fn mechanism_changes_in_stages() {
    let stages = ["PLAIN", "PLAIN, SCRAM-SHA-512", "SCRAM-SHA-512, PLAIN", "SCRAM-SHA-512"].map(with_mechanisms);
    assert_stages("listeners[].saslMechanisms", &stages.each_ref().map(String::as_str)).await;
}

#[tokio::test]
async fn login_of_the_agent_changes_in_stages() {
    let stages = [("a", "User:a"), ("a", "User:a, User:b"), ("b", "User:a, User:b"), ("b", "User:b")];
    let stages = stages.map(|(user, all)| {
        let login = format!("{{mechanism: PLAIN, username: {user}, passwordFile: /p}}");
        format!("{}superUsers: [{all}]\nagent: {{sasl: {login}}}", with_mechanisms("PLAIN"))
    });
    assert_stages("agent.sasl", &stages.each_ref().map(String::as_str)).await;
}

#[tokio::test]
async fn common_name_changes_in_stages() {
    let both = "superUsers: ['User:CN=events-node', 'User:CN=other']";
    let second = format!("{both}\n{OTHER_NAME}");
    assert_stages("certificates.node.commonName", &["", both, &second, OTHER_NAME]).await;
    assert_refused("", &second, "User:CN=other").await;
}

#[tokio::test]
async fn source_changes_in_stages() {
    for source in ["certManager: {issuer: {name: a}}", "secret: {name: a}"] {
        let stages = [("signer: {}", ""), ("signer: {}", "/cas"), (source, "/cas"), (source, "")];
        let stages =
            stages.map(|(source, trust)| format!("certificates: {{node: {{source: {{{source}}}, trust: [{trust}]}}}}"));
        assert_stages("certificates.node.source", &stages.each_ref().map(String::as_str)).await;
    }
}

#[tokio::test]
async fn agents_keep_their_ca_when_the_listener_changes() {
    let certificates = "certificates: {node: {source: {signer: {}}}, new: {source: {secret: {name: a}}}}";
    let second = "name: NEW, port: 9193, for: [controllers], certificate: new";
    let added = listeners(&[CONTROLLER, second, INTERNAL]) + certificates;
    let used = listeners(&[second, CONTROLLER, INTERNAL]) + certificates;
    assert_refused(&added, &used, "listeners[].certificate").await;
}

#[tokio::test]
async fn host_name_changes_in_stages() {
    for (change, name) in [
        ("host: '{pod}.example.com'", "{pod}.example.com"),
        ("clusterDomain: other", "{pod}.events.prod.svc.other"),
        ("namespace: other", "{pod}.events.other.svc.cluster.local"),
    ] {
        let names = format!("['{name}', '{{pod}}.events.prod.svc.cluster.local']");
        let both = format!("certificates: {{node: {{source: {{signer: {{}}}}, names: {names}}}}}");
        assert_stages(change.split(' ').next().unwrap(), &["", &both, &format!("{both}\n{change}"), change]).await;
    }
}

#[tokio::test]
async fn service_changes_with_a_new_pool() {
    assert_refused("", "service: other", "service: pool events").await;
    assert_refused(OWN_ID, &format!("{OWN_ID}\nname: other"), "name would change").await;
    let pool = "{statefulSet: new, service: other, roles: [broker, controller], replicas: 3, nodeIds: {first: 1000}}";
    let both = with_replicas(3).replace("}]", &format!("}}, {pool}]"));
    assert_stages("add the new controllers first", &["", &both, &format!("pools: [{pool}]")]).await;
}

#[tokio::test]
async fn refusal_of_voters_names_the_next_step() {
    assert_stages("scale to 2 first", &["", &with_replicas(2), &with_replicas(1)]).await;
    assert_refused("", &with_replicas(1), "kubectl kraftlet remove events in its namespace").await;
}

#[tokio::test]
async fn log_directory_is_not_left_behind() {
    let old = "storage: {logDirs: [/a, /b]}";
    assert_refused(
        old,
        "storage: {logDirs: [/a]}",
        "storage.logDirs: the brokers would start without the replicas in /b",
    )
    .await;
    assert_refused(old, "storage: {logDirs: [/b, /a]}", "metadata log in /a").await;
    assert_refused(old, "storage: {logDirs: [/a, /b], metadataLogDir: /c}", "storage.metadataLogDir").await;
    for new in ["storage: {logDirs: [/a/, /b, /c]}", "storage: {logDirs: [/b, /a], metadataLogDir: /a}"] {
        assert_eq!(commit(old, new).await, Ok(Vec::new()));
    }
}

#[tokio::test]
async fn annotation_of_the_refusal_admits_the_change() {
    let old = config_map("");
    let mut new = config_map(&format!("{OTHER_NAME}\nstorage: {{logDirs: [/a]}}"));
    new["metadata"]["annotations"] = json!({"kraftlet.dev/settings-revision": "1a"});
    let refusal = update(&old, &new, Some(true)).await.unwrap_err();
    let advice = refusal.split_once("kraftlet.dev/accept: ").unwrap().1;
    let reasons = advice.strip_suffix(" in the chart's value settingsAnnotations").unwrap();
    new["metadata"]["annotations"]["kraftlet.dev/accept"] = json!(reasons);
    let warnings = update(&old, &new, Some(true)).await.unwrap().concat();
    assert!(warnings.contains("commonName") && warnings.contains("storage.logDirs"), "{warnings}");
    // The new directory may have records by now, so only that part of the revert is refused.
    update(&new, &config_map("storage: {logDirs: [/a]}"), Some(true)).await.unwrap();
    assert!(update(&new, &old, Some(true)).await.unwrap_err().contains("accept: LogDirsChanged on"));
}

#[tokio::test]
async fn only_a_record_shows_that_the_cluster_is_new() {
    let old = config_map("");
    let new = config_map(OTHER_NAME);
    assert!(update(&old, &new, Some(false)).await.unwrap()[0].contains("has not formed: certificates.node.commonName"));
    update(&old, &new, None).await.unwrap_err();
}

#[tokio::test]
async fn admitted_change_names_what_it_does_not_do() {
    let leaver = "scramUsers: [{name: leaver, mechanism: SCRAM-SHA-512, passwordFile: /p}]";
    let secret = "certificates: {node: {source: {secret: {name: a}}}}";
    let voters = "quorum: {type: dynamic, initialControllers: [{nodeId: 0, directoryId: JEXY6aqzQY-32P5TStzaFg}]}";
    for (old, new, want) in [
        (leaver, leaver.replace("leaver", "joiner").as_str(), "scramUsers has no effect"),
        (leaver, "", "scramUsers has no effect"),
        ("", "metadataVersion: '4.3'", "metadataVersion has no effect"),
        (OWN_ID, &format!("{OWN_ID}\n{voters}"), "quorum.initialControllers has no effect"),
        ("", "quorum: {type: static}", "quorum.type"),
        ("", "kafkaVersion: 3.9.2", "kafkaVersion"),
        ("", "authorizer: none", "authorizer"),
        ("authorizer: none", "", "authorizer"),
        ("", "agent: {port: 9650}", "agent.port"),
        ("", "agent: {ordersPort: 9651}", "agent.ordersPort"),
        ("", "bindHost: '{podIp}'", "bindHost"),
        ("", &with_replicas(3).replace('3', "3, rack: a"), "pools[].rack"),
        ("", &listeners(&[CONTROLLER, INTERNAL]), "make two changes"),
        ("", &listeners_with("9092", "9192"), "the change of port"),
        ("", "properties: {all: {offsets.topic.num.partitions: 5}}", "offsets.topic.num.partitions has no effect"),
        ("", "properties: {all: {listener.name.internal.ssl.enabled.protocols: TLSv1.2}}", "between old and new nodes"),
        (&secret.replace("source", "trust: [/a], source"), secret, "certificates.node.trust"),
        (secret, &secret.replace("name: a", "name: b"), "certificates.node.source"),
        (secret, &secret.replace("source", "lifetime: 2d, source"), "lifetime cannot change"),
        (secret, &secret.replace("node", "spare: {}, node"), "certificates.spare has no effect"),
    ] {
        let warnings = commit(old, new).await.expect(new);
        // A warning that is too long loses the reason at its end.
        assert!(warnings.iter().any(|one| one.contains(want) && one.ends_with(']')), "{new}: {warnings:?}");
        assert_eq!(commit(new, new).await, Ok(Vec::new()), "{new}");
    }
}

#[tokio::test]
async fn ordinary_change_is_admitted_without_a_word() {
    for (old, new) in [
        ("kafkaVersion: 4.3.1", ""),
        ("kafkaVersion: 4.3.1", "kafkaVersion: 4.3.0"),
        ("", "namespace: prod\nservice: events\nreload: adminApi\nsuperUsers: ['User:CN=admin']"),
        ("", "properties: {all: {log.retention.hours: 200}}"),
        ("", "certificates: {node: {source: {podCertificate: {}}, lifetime: 2d}}"),
        ("", &listeners(&[CLIENT, INTERNAL, CONTROLLER, "name: MORE, port: 9094, for: [clients]"])),
        ("", &with_replicas(5)),
        (&listeners_with("9091", "9091, clientAuth: none"), ""),
        (&with_replicas(1), &(with_replicas(1) + &listeners_with("9091", "9191") + OTHER_NAME)),
    ] {
        assert_eq!(commit(old, new).await, Ok(Vec::new()), "{new}");
    }
}

#[tokio::test]
async fn variable_that_init_refuses_stops_no_pod() {
    let objects = FakeApiObjects::default();
    objects.put("/api/v1/namespaces/prod/configmaps/events", example("ConfigMap"));
    for (variable, is_valid) in [
        (json!({"name": "KAFKA_AUTHORIZER_CLASS_NAME"}), false),
        (json!({"name": "KAFKA_NUM_PARTITIONS", "value": "three"}), false),
        (json!({"name": "KAFKA_NUM_PARTITIONS", "value": ""}), false),
        (json!({"name": "KAFKA_NUM_PARTITIONS", "value": "3"}), true),
        (json!({"name": "KAFKA_NUM_PARTITIONS", "value": "$(COUNT)"}), true),
        (
            json!({"name": "KAFKA_AUTHORIZER_CLASS_NAME", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}),
            true,
        ),
    ] {
        let mut changed = example("StatefulSet");
        changed["spec"]["template"]["spec"]["containers"][0]["env"] = json!([variable]);
        for (old, want) in [(example("StatefulSet"), is_valid), (changed.clone(), true)] {
            let request = json!({
                "uid": "1", "resource": {"resource": "statefulsets"}, "operation": "UPDATE", "namespace": "prod",
                "oldObject": old, "object": changed,
            });
            let response = review(&replica(&objects), request).await;
            assert_eq!(response["allowed"], want, "{response}");
            assert_eq!(response.to_string().contains(variable["name"].as_str().unwrap()), !is_valid, "{response}");
        }
    }
}

#[tokio::test]
async fn commit_that_affects_other_clients_must_be_accepted() {
    let open = "properties: {all: {allow.everyone.if.no.acl.found: true}}\n";
    let with_right =
        |topics: &str| format!("{open}clients: {{allow: [{{principal: 'User:CN=a', consume: [{topics}]}}]}}");
    let without_certificates = listeners_with("9092", "9092, clientAuth: requested");
    let anonymous = format!("{without_certificates}superUsers: ['User:ANONYMOUS']\n");

    for (old, new, want) in [
        (open, &with_right("'*'"), "locks out all clients"),
        (open, &String::new(), "locks out all clients"),
        (&with_right("a*"), &with_right("a*, b"), "the topic \"b\""),
        (&without_certificates, &anonymous, "any client of listener CLIENT"),
        ("superUsers: ['User:ANONYMOUS']", &anonymous, "any client of listener CLIENT"),
    ] {
        assert_refused(old, new, want).await;
        commit(new, old).await.unwrap();
        commit(new, &format!("{new}\nstrictProperties: true")).await.unwrap();

        let mut accepted = config_map(new);
        accepted["metadata"]["annotations"] = json!({"kraftlet.dev/accept": "OtherClientsAffected"});
        update(&config_map(old), &accepted, Some(true)).await.unwrap();
    }

    commit(&with_right("a*"), &with_right("a*, ab")).await.unwrap();
    for (old, is_warned) in [
        (with_right("a"), true),
        (with_right("a").replace(open, ""), true),
        (with_right("a").replace("]}]", "], keepAcls: true}]"), false),
    ] {
        assert_eq!(
            commit(&old, open).await.unwrap().concat().contains("opens the topic \"a\" to everyone"),
            is_warned,
            "{old}"
        );
    }
}

#[tokio::test]
async fn old_annotation_admits_no_anonymous_super_user() {
    let accepted = |settings: &str| {
        let mut map = config_map(settings);
        map["metadata"]["annotations"] = json!({"kraftlet.dev/accept": "OtherClientsAffected"});
        map
    };
    let before = listeners_with("9092", "9092, clientAuth: requested");
    let anonymous = accepted(&format!("{before}superUsers: ['User:ANONYMOUS']"));
    let refusal = update(&accepted(&before), &anonymous, Some(true)).await.unwrap_err();
    assert!(refusal.contains("an existing annotation is ignored"), "{refusal}");

    update(&accepted(&before), &config_map(&before), Some(true)).await.unwrap();
    update(&config_map(&before), &anonymous, Some(true)).await.unwrap();
}

/// Each pattern is absent, stays, or is removed. Kafka opens a topic if no ACL matches its name.
#[tokio::test]
async fn removal_is_reported_exactly_if_it_opens_a_topic() {
    let patterns = ["*", "a*", "ab*", "ab"];
    let settings = |topics: &[&str]| {
        let entries = Vec::from_iter(topics.iter().map(|one| json!({"principal": "User:CN=a", "consume": [one]})));
        let properties = json!({"all": {"allow.everyone.if.no.acl.found": true}});
        json!({"properties": properties, "clients": {"allow": entries}}).to_string()
    };
    let has_acl = |topics: &[&str], name: &str| {
        topics.iter().any(|one| one.strip_suffix('*').map_or(name == *one, |prefix| name.starts_with(prefix)))
    };

    for number in 0..81 {
        let [old, new] = [1, 2].map(|least| {
            let chosen = patterns.iter().zip([1, 3, 9, 27]).filter(|(_, place)| number / place % 3 >= least);
            Vec::from_iter(chosen.map(|(pattern, _)| *pattern))
        });
        let opens = ["x", "ax", "abx", "ab"].iter().any(|name| has_acl(&old, name) && !has_acl(&new, name));
        let warnings = commit(&settings(&old), &settings(&new)).await.unwrap().concat();
        assert_eq!(warnings.contains("[ResourceOpenedToAll]"), opens, "{old:?} to {new:?}");
    }
}

#[tokio::test]
async fn each_file_in_the_trust_of_the_nodes_must_be_accepted() {
    let trust = |files: &str| format!("certificates: {{node: {{source: {{signer: {{}}}}, trust: [{files}]}}}}\n");
    let accepted = |settings: &str| with_accepted_trust(config_map(settings));
    assert_refused("", &trust("/a"), "COMPANY in docs/how-to/other-clients.md").await;
    assert_refused(&trust("/a"), &trust("/b"), "kraftlet.dev/accept: SuperUsersFromOtherCa").await;
    assert_refused(&format!("{}authorizer: none", trust("/a")), &trust("/a"), "each CA in /a").await;
    update(&config_map(""), &accepted(&trust("/a")), Some(true)).await.unwrap();
    update(&accepted(&trust("/a")), &accepted(&trust("/a, /b")), Some(true)).await.unwrap_err();

    commit(&trust("/a, /b"), &trust("/b")).await.unwrap();
    commit("authorizer: none", &format!("{}authorizer: none", trust("/a"))).await.unwrap();
    let company = "name: COMPANY, port: 9096, for: [clients], certificate: company, allowSuperUsers: false";
    let certificates = trust("/a").replace("{node", "{node: {source: {signer: {}}}, company");
    commit(&trust(""), &(listeners(&[CONTROLLER, INTERNAL, CLIENT, company]) + &certificates)).await.unwrap();
}

fn with_accepted_trust(mut config_map: Value) -> Value {
    config_map["metadata"]["annotations"] = json!({"kraftlet.dev/accept": "SuperUsersFromOtherCa"});
    config_map
}

#[tokio::test]
async fn right_that_matches_no_client_gets_a_warning() {
    let login = listeners_with("9092", "9092, securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]");
    for (entry, more, want) in [
        ("principal: 'User:ledger', produce: [a]", "", true),
        ("principal: 'User:ledger', produce: [a]", &login, false),
        ("principal: 'User:CN=a, O=b', produce: [a]", "", true),
        ("principal: 'User:CN=a,O=b', consume: [shop.*], groups: ['*']", "", false),
        ("principal: 'User:CN=a', consume: [.*]", "", true),
        ("principal: 'User:CN=a', groups: [.*]", "", true),
        ("principal: 'User:CN=a', groups: ['a,b']", "", true),
    ] {
        let warnings = commit(more, &format!("{more}clients: {{allow: [{{{entry}}}]}}")).await.unwrap().concat();
        assert_eq!(warnings.contains("clients.allow: the entry for the principal (User:"), want, "{entry}: {warnings}");
    }
}

#[tokio::test]
async fn withdrawal_of_a_principals_last_acl_gets_a_warning() {
    let old = "clients: {allow: [{principal: 'User:CN=a', consume: [x, z]}]}";
    for (new, want) in [
        ("", true),
        ("clients: {allow: [{principal: 'User:CN=b', consume: [x]}]}", true),
        ("clients: {allow: [{principal: 'User:CN=a', consume: [x]}]}", false),
        ("superUsers: ['User:CN=a']", false),
    ] {
        let warnings = commit(old, new).await.unwrap().concat();
        assert_eq!(warnings.contains("withdraws the last ACL of 1 principal"), want, "{new}: {warnings}");
    }
}

#[tokio::test]
async fn withdrawal_under_keep_acls_gets_a_warning() {
    for keeps in [true, false] {
        let allow = |topic| {
            format!("clients: {{allow: [{{principal: 'User:CN=a', consume: ['{topic}'], keepAcls: {keeps}}}]}}")
        };
        let warnings = commit(&allow("*"), &allow("orders")).await.unwrap().concat();
        assert_eq!(warnings.contains("User:CN=a keeps its ACLs for \"*\""), keeps, "{warnings}");
    }
}
