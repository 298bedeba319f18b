//! What the webhook says about changed properties. Each way out that a refusal names is taken.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use serde_json::{Value, json};

use crate::settings_changes::{assert_refused, commit, config_map, update, update_beside};
use crate::support::disruption_reviews::example;
use crate::support::fake_api_server::FakeApiObjects;

const MONTH: &str = "log.retention.hours: 720";

fn all(lines: &str) -> String {
    format!("properties: {{all: {{{lines}}}}}")
}

async fn warnings(old: &str, new: &str) -> String {
    commit(&all(old), &all(new)).await.unwrap().concat()
}

async fn assert_acceptable(old: &str, new: &str, reason: &str) {
    assert_refused(old, new, &format!("kraftlet.dev/accept: {reason}")).await;
    let mut accepted = config_map(new);
    accepted["metadata"]["annotations"] = json!({"kraftlet.dev/accept": reason});
    update(&config_map(old), &accepted, Some(true)).await.unwrap();
}

fn set_with_variable() -> Value {
    let mut set = example("StatefulSet");
    set["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "KAFKA_LOG_RETENTION_HOURS", "value": "720"}]);
    set
}

#[tokio::test]
async fn invalid_value_is_refused_after_any_number_of_other_lines() {
    let size = "message.max.bytes: 10MB";
    for count in [255, 256, 900] {
        let others = String::from_iter((0..count).map(|number| format!("a.plugin.{number}: 1, ")));
        assert_refused(&all(&others), &all(&format!("{others}{size}")), "the value is \"10MB\"").await;

        // One that the cluster has already blocks no other change.
        warnings(&format!("{others}{size}"), &format!("{others}{size}, num.partitions: 2")).await;
    }
}

#[tokio::test]
async fn keys_of_plug_ins_change_no_verdict() {
    for count in [0, 254, 300] {
        let others = String::from_iter((0..count).map(|number| format!("a.plugin.{number}: 1, ")));
        for line in [
            "listener.name.client.connections.max.reauth.ms: 1h",
            "ssl.principal.mapping.rules: garbage",
            "replica.fetch.wait.max.ms: 60000",
        ] {
            assert_refused(&all(&others), &all(&format!("{others}{line}")), "init would refuse").await;
        }

        let invalid = format!("{others}message.max.bytes: 10MB");
        let overridden =
            |more| format!("properties: {{all: {{{invalid}}}, combined: {{message.max.bytes: 1000000, {more}}}}}");
        commit(&overridden(""), &overridden("num.partitions: 2")).await.unwrap();
        assert_refused(&overridden(""), &all(&invalid), "10MB").await;
    }
}

#[tokio::test]
async fn only_an_added_invalid_value_is_refused() {
    let size = "message.max.bytes: 10MB";
    let both = format!("{size}, log.retention.bytes: 100Gi");
    assert_refused("", &all(size), "message.max.bytes (settings properties.all): the value is \"10MB\"").await;
    assert_acceptable(&all(size), &all(&both), "PropertiesInvalid").await;

    assert!(warnings(size, &format!("{size}, num.partitions: 2")).await.contains("init will refuse"));
    assert!(warnings(&both, size).await.contains("init will refuse"));
    assert_eq!(warnings(size, "message.max.bytes: 10000000").await, "");
}

#[tokio::test]
async fn unknown_key_in_former_settings_skips_no_check() {
    let old = format!("later: {{a: 1}}\n{}", all(MONTH));
    assert!(commit(&old, "").await.unwrap().concat().contains("from 30d to 7d deletes records"));
    let with_id = |settings: &str, id: &str| format!("{settings}\nclusterId: {id}\nformed: true");
    let other_id = with_id(&all(MONTH), "JEXY6aqzQY-32P5TStzaFg");
    assert_refused(&with_id(&old, "q0vKzSbHQm6oXGrJv8mYmA"), &other_id, "clusterId would change").await;
    assert_eq!(commit(&old, &all(MONTH)).await.unwrap().concat(), warnings(MONTH, MONTH).await);
}

#[tokio::test]
async fn misspelt_key_in_former_settings_may_only_be_corrected() {
    let dirs = "storage: {logDirs: [/var/lib/kafka/data/own]}";
    let misspelt = dirs.replace("logDirs", "logdirs");
    commit(&misspelt, dirs).await.unwrap();
    assert_refused(&misspelt, "", "/var/lib/kafka/data/own").await;
    let found = commit(&all(MONTH).replace("properties", "propertes"), "").await.unwrap().concat();
    assert!(found.contains("from 30d to 7d deletes records"), "{found}");
}

#[tokio::test]
async fn change_of_unreadable_settings_has_a_warning() {
    let not_yaml = json!({"metadata": {"name": "events"}, "data": {"cluster.yaml": "a: ["}});
    for old in [config_map(&format!("{}\nreload: later", all(MONTH))), not_yaml] {
        let found = update(&old, &config_map(""), Some(true)).await.unwrap().concat();
        assert!(found.contains("the previous settings cannot be read, so this change was not checked"), "{found}");
    }
}

#[tokio::test]
async fn retention_does_not_move_to_a_key_without_effect() {
    for new in [
        all("log.retention.huors: 720"),
        all("log.retention.days: 60"),
        all("retention.ms: -1"),
        format!("properties: {{broker: {{{MONTH}}}}}"),
    ] {
        assert_acceptable(&all(MONTH), &new, "PropertiesUnused").await;
    }
}

#[tokio::test]
async fn shorter_retention_gets_a_warning() {
    for (old, new, is_shorter) in [
        (MONTH, "log.retention.ms: 604800000", true),
        (MONTH, "", true),
        ("log.cleanup.policy: compact", "", true),
        ("log.retention.hours: 24, log.retention.ms: -1", "log.retention.hours: 24", true),
        ("offsets.retention.minutes: 10081", "", true),
        ("", "log.local.retention.ms: 3600000", false),
        ("log.retention.ms: 604800000", "", false),
        ("", "log.retention.bytes: 1000000000", true),
        ("log.retention.bytes: 1000000000", "", false),
        ("", "log.cleanup.policy: compact", true),
        (MONTH, "log.retention.minutes: 43200", false),
        (MONTH, "log.retention.hours: -1", false),
        ("log.retention.hours: 1", "", false),
        ("", "offsets.retention.minutes: 10079", true),
        ("", "offsets.retention.minutes: 10081", false),
        ("offsets.retention.minutes: 10080", "", false),
    ] {
        let found = warnings(old, new).await;
        assert!(
            if is_shorter { found.contains("deletes records") } else { found.is_empty() },
            "{old} to {new}: {found}"
        );
    }
}

#[tokio::test]
async fn line_without_effect_is_named() {
    let longer = "log.retention.ms: -1";
    for (old, new, want) in [
        (longer, format!("{longer}, {MONTH}").as_str(), "log.retention.hours is overridden by log.retention.ms"),
        ("", "log.roll.days: 60", "log.roll.days (settings properties.all): Kafka 4.4"),
        ("message.max.bytes: 5000000", "", "keep their value until they restart"),
    ] {
        let found = warnings(old, new).await;
        assert!(found.contains(want), "{found}");
    }
}

#[tokio::test]
async fn only_an_added_misspelt_key_for_records_is_refused() {
    for line in ["log.retention.days: 90", "retention.ms: -1", "min.insync.replica: 1", "replication.factor: 3"] {
        assert_acceptable("", &all(line), "PropertiesUnused").await;
        assert!(warnings(line, &format!("{line}, num.partitions: 2")).await.contains("in a new cluster"));
        assert_eq!(warnings(line, "").await, "");
    }
    assert_eq!(warnings("", "acme.audit.retention.days: 90").await, "");

    let objects = FakeApiObjects::default();
    objects.put("/api/v1/namespaces/prod/configmaps/events", config_map(""));
    let old = example("StatefulSet");
    let mut new: Value = serde_json::from_str(&set_with_variable().to_string().replace("HOURS", "DAYS")).unwrap();
    let refusal = update_beside(&objects, "statefulsets", &old, &new).await.unwrap_err();
    assert!(refusal.contains("log.retention.days (env KAFKA_LOG_RETENTION_DAYS)"), "{refusal}");
    let of_bitnami = serde_json::from_str(&set_with_variable().to_string().replace("KAFKA_LOG", "KAFKA_CFG_LOG"));
    let refusal = update_beside(&objects, "statefulsets", &old, &of_bitnami.unwrap()).await.unwrap_err();
    assert!(refusal.contains("(env KAFKA_CFG_LOG_RETENTION_HOURS)"), "{refusal}");
    update_beside(&objects, "statefulsets", &new, &new).await.unwrap();
    let refusal = update_beside(&objects, "statefulsets", &Value::Null, &new).await.unwrap_err();
    assert!(refusal.contains("(env KAFKA_LOG_RETENTION_DAYS)"), "{refusal}");
    new["spec"]["template"]["metadata"]["annotations"]["kraftlet.dev/accept"] = json!("PropertiesUnused");
    update_beside(&objects, "statefulsets", &old, &new).await.unwrap();
}

#[tokio::test]
async fn line_behind_a_variable_is_named_and_may_go() {
    let objects = FakeApiObjects::default();
    objects.put("/apis/apps/v1/namespaces/prod/statefulsets/events", set_with_variable());
    let lines = [MONTH, "log.retention.hours: 2000", "log.retention.hours: 200", ""];
    let [month, longer, shorter, none] = lines.map(|line| config_map(&all(line)));

    let refusal = update_beside(&objects, "configmaps", &month, &longer).await.unwrap_err();
    assert!(
        refusal.contains("is overridden by `log.retention.hours: 720` (env KAFKA_LOG_RETENTION_HOURS)"),
        "{refusal}"
    );

    // The chart may remove the variable in the same upgrade.
    let mut of_chart = longer.clone();
    of_chart["metadata"]["annotations"] = json!({"kraftlet.dev/settings-revision": "1a"});
    let found = update_beside(&objects, "configmaps", &month, &of_chart).await.unwrap().concat();
    assert!(found.contains("unless the variables change too, `log.retention.hours: 2000`"), "{found}");

    let found = update_beside(&objects, "configmaps", &month, &shorter).await.unwrap().concat();
    assert!(
        found.contains("is overridden by log.retention.hours (env KAFKA_LOG_RETENTION_HOURS) in pool events"),
        "{found}"
    );
    assert_eq!(update_beside(&objects, "configmaps", &month, &none).await, Ok(Vec::new()));
}

#[tokio::test]
async fn lost_variable_of_a_retention_gets_a_warning() {
    for (line, is_shorter) in [("", true), ("log.retention.hours: 24", true), (MONTH, false)] {
        let objects = FakeApiObjects::default();
        objects.put("/api/v1/namespaces/prod/configmaps/events", config_map(&all(line)));
        let found = update_beside(&objects, "statefulsets", &set_with_variable(), &example("StatefulSet")).await;
        assert_eq!(found.unwrap().concat().contains("deletes records"), is_shorter, "{line}");
    }
}

#[tokio::test]
async fn forgotten_annotation_admits_no_second_misspelling() {
    let [old, new] = [MONTH, "log.retention.days: 60"].map(|line| {
        let mut accepted = config_map(&all(line));
        accepted["metadata"]["annotations"] = json!({"kraftlet.dev/accept": "PropertiesUnused"});
        accepted
    });
    assert!(update(&old, &new, Some(true)).await.unwrap_err().contains("Add it in this same change"));
}

/// The case `kubernetes/rollbacks` runs this command.
#[tokio::test]
async fn refused_rollback_names_a_command_of_helm() {
    for (annotation, value, want) in
        [("meta.helm.sh/release-name", "events", true), ("helm.sh/hook", "pre-upgrade", false)]
    {
        let mut new = config_map(&all("message.max.bytes: 10MB"));
        new["metadata"]["annotations"] = json!({"kraftlet.dev/chart": "events/kafka", annotation: value});
        let refusal = update(&config_map(""), &new, Some(true)).await.unwrap_err();
        assert_eq!(refusal.contains("helm rollback events REVISION -n prod --no-hooks"), want, "{refusal}");
    }
}

#[tokio::test]
async fn change_may_not_leave_tokens_unverified() {
    let settings = |release: &str, lines: &[&str]| {
        format!(
            "kafkaVersion: {release}\n{}\nlisteners: [{{name: CONTROLLER, port: 9093, for: [controllers]}}, \
             {{name: INTERNAL, port: 9091, for: [brokers]}}, {{name: CLIENT, port: 9092, for: [clients]}}, \
             {{name: T, port: 9098, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [OAUTHBEARER]}}]",
            all(&lines.join(", ")).replace('@', "org.apache.kafka.common.security.oauthbearer")
        )
    };
    let key = "listener.name.t.oauthbearer.sasl.server.callback.handler.class";
    let handler = &format!("{key}: @.OAuthBearerValidatorCallbackHandler");
    let unsecured = &format!("{key}: @.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler");
    let keys = "sasl.oauthbearer.jwks.endpoint.url: 'file:/keys'";
    let claims = "sasl.oauthbearer.expected.issuer: a, sasl.oauthbearer.expected.audience: b";

    // The keys of a new listener may be in variables or files.
    commit("", &settings("4.4.0", &[])).await.unwrap();
    commit("", &settings("4.4.0", &[handler])).await.unwrap();
    commit("", &settings("4.4.0", &[keys, claims])).await.unwrap();
    assert_refused("", &settings("4.4.0", &[keys, claims, &format!("{handler}s")]), "does not start").await;
    let without_audience = settings("4.4.0", &[handler, keys, "sasl.oauthbearer.expected.issuer: a"]);
    assert_refused("", &without_audience, "expected.audience").await;
    assert_refused("", &settings("4.4.0", &[&handler.replace("@.", "@.secured.")]), "set the class").await;

    // A port that had tokens is not new.
    let with_own_keys = settings("4.4.0", &[&format!("listener.name.t.{keys}"), claims]);
    assert_refused(&with_own_keys, &with_own_keys.replace("name: T,", "name: U,"), "listener U rejects all").await;

    for (release, rest) in [("4.4.0", &[][..]), ("3.9.2", &[keys])] {
        let working = settings(release, &[keys, claims]);
        assert_refused(&working, &settings(release, rest), "rejects all OAUTHBEARER tokens").await;
        assert_acceptable(&working, &settings(release, rest), "PropertiesInvalid").await;
    }
    commit("", &settings("4.4.0", &[unsecured])).await.unwrap();

    assert_refused(&settings("4.1.1", &[handler, keys]), &settings("4.1.1", &[handler]), "accepts unsigned").await;
    assert_refused(&settings("4.3.1", &[handler, keys]), &settings("4.4.0", &[handler, keys]), "does not start").await;
    commit(&settings("4.0.2", &[handler, keys]), &settings("4.1.1", &[handler, keys])).await.unwrap();

    // A file of the pods may have had the keys all along.
    commit(&settings("4.2.2", &[handler]), &settings("4.3.1", &[handler])).await.unwrap();
}

#[tokio::test]
async fn last_acl_is_reported_if_a_variable_allows_all() {
    let objects = FakeApiObjects::default();
    let mut set = example("StatefulSet");
    set["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND", "value": "true"}]);
    objects.put("/apis/apps/v1/namespaces/prod/statefulsets/events", set);

    let old = config_map("clients: {allow: [{principal: 'User:CN=a', consume: [a]}]}");
    let found = update_beside(&objects, "configmaps", &old, &config_map("")).await.unwrap().concat();
    assert!(found.contains("opens the topic \"a\" to everyone"), "{found}");
}

#[tokio::test]
async fn variable_with_the_keys_for_tokens_may_not_go() {
    let objects = FakeApiObjects::default();
    let settings = "kafkaVersion: 4.3.1\nlisteners: [{name: CONTROLLER, port: 9093, for: [controllers]}, \
        {name: INTERNAL, port: 9091, for: [brokers]}, \
        {name: T, port: 9098, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [OAUTHBEARER]}]";
    objects.put("/api/v1/namespaces/prod/configmaps/events", config_map(settings));
    let (mut with_keys, mut without) = (set_with_variable(), set_with_variable());
    let keys = json!({"name": "KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL", "value": "file:/keys"});
    let issuer = json!({"name": "KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER", "value": "a"});
    with_keys["spec"]["template"]["spec"]["containers"][0]["env"].as_array_mut().unwrap().extend([keys, issuer]);

    update_beside(&objects, "statefulsets", &without, &with_keys).await.unwrap();
    let refusal = update_beside(&objects, "statefulsets", &with_keys, &without).await.unwrap_err();
    assert!(refusal.contains("rejects all OAUTHBEARER tokens"), "{refusal}");

    without["spec"]["template"]["metadata"]["annotations"]["kraftlet.dev/accept"] = json!("PropertiesInvalid");
    update_beside(&objects, "statefulsets", &with_keys, &without).await.unwrap();
}
