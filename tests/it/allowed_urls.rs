//! The addresses for OAuth reach Kafka's JVM, wherever they come from. The test stands in for the kubelet.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::fs;

use serde_json::Value;

use crate::support::injected_manifests::{injected, replaced, run, template};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};
use crate::support::platform_fixtures::fixture;

const OPTION: &str = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=";
const FILE: &str = "@/run/kraftlet/oauthbearer.allowed.urls";
const KEYS: &str = "KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL";
const TOKENS: &str = "KAFKA_LISTENER_NAME_T_OAUTHBEARER_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL";
const ENV_FROM: &str = "envFrom: [{secretRef: {name: a}}]";

const SETTINGS: &str = "listeners: [{name: C, port: 9093, for: [controllers]}, {name: I, port: 9091, for: [brokers]}, \
    {name: T, port: 9098, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [OAUTHBEARER]}]";
const PROVIDERS: &str = "properties: {all: {config.providers: 'env,vault', config.providers.vault.class: a.B, \
    config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider}}";

fn manifest_with(field: &str) -> String {
    let manifest = replaced(&fixture("openshift-no-user"), "    pools:", &format!("    {SETTINGS}\n    pools:"));
    replaced(&manifest, "        volumeMounts: [", &format!("        {field}\n        volumeMounts: ["))
}

/// The lines of the file that `init` writes in a pod with this field of Kafka's container. `secret` has the variables of
/// `envFrom`, and the values of `secretKeyRef`.
fn arguments(field: &str, secret: &[(&str, &str)]) -> Vec<String> {
    let manifest = manifest_with(field);
    let result = injected(&manifest);
    assert_eq!(injected(&result), result);
    assert_eq!(
        template(&run(&["uninject"], &result).0)["spec"]["containers"],
        template(&manifest)["spec"]["containers"]
    );

    let pod = template(&result);
    let variables = |container: &Value| container["env"].as_array().unwrap().clone();
    let extra = variables(&pod["spec"]["containers"][0]).into_iter().find(|one| one["name"] == "EXTRA_ARGS").unwrap();
    assert!(extra["value"].as_str().unwrap().ends_with(FILE), "{extra}");

    let init = &pod["spec"]["initContainers"][0];
    let of_init = variables(init);
    let mut environment = if init["envFrom"].is_null() { Vec::new() } else { secret.to_vec() };
    for variable in of_init.iter().filter(|one| one["name"] != "KRAFTLET_SETTINGS") {
        let of_secret = secret.iter().find(|(key, _)| variable["valueFrom"]["secretKeyRef"]["key"] == *key);
        let value = variable["value"].as_str().or(of_secret.map(|(_, value)| *value));
        environment.extend(variable["name"].as_str().zip(value));
    }
    environment.push(POD_VARIABLE);

    let cluster = LocalCluster::new(&["--replicas", "1"]);
    cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{SETTINGS}\n{PROVIDERS}\n"));
    assert_exit(&cluster.init(&environment), 0, &[]);
    let written = fs::read_to_string(cluster.path("pods/demo-0/run/oauthbearer.allowed.urls")).unwrap();
    written.lines().map(|line| line.trim_matches('"').replace(OPTION, "urls=")).collect()
}

#[test]
fn addresses_of_keys_and_tokens_are_allowed() {
    let from_secret = "valueFrom: {secretKeyRef: {name: a, key: url}}";
    let secret = [("url", "https://a")];
    for field in [
        format!("env: [{{name: {KEYS}, value: 'https://a'}}]"),
        format!("env: [{{name: {KEYS}, {from_secret}}}]"),
        format!("env: [{{name: URL, {from_secret}}}, {{name: {KEYS}, value: '${{env:URL}}'}}]"),
        format!("env: [{{name: EXTRA_ARGS, value: '-name a -Db=c'}}, {{name: {KEYS}, {from_secret}}}]"),
    ] {
        assert_eq!(arguments(&field, &secret), ["urls=https://a"], "{field}");
    }
    assert_eq!(arguments(ENV_FROM, &[(KEYS, "https://a"), (TOKENS, "https://b")]), ["urls=https://a,https://b"]);
    assert!(arguments(ENV_FROM, &[]).is_empty());
}

#[test]
fn list_of_the_user_is_extended() {
    let own = format!("-Da=b {OPTION}https://own,https://a -javaagent:/jmx.jar=1");
    let keys = format!("{{name: {KEYS}, value: 'https://new'}}");
    let want = ["urls=https://a,https://new,https://own"];
    for field in [
        format!("env: [{keys}, {{name: KAFKA_OPTS, value: '{own}'}}]"),
        format!("env: [{keys}, {{name: EXTRA_ARGS, value: '{own}'}}]"),
        format!(
            "env: [{keys}, {{name: JAVA_TOOL_OPTIONS, valueFrom: {{secretKeyRef: {{name: a, key: KAFKA_OPTS}}}}}}]"
        ),
        format!("env: [{keys}]\n        {ENV_FROM}"),
        format!(
            "env: [{keys}]\n        command: [sh, -c, 'KAFKA_OPTS=\"{own}\" start /run/kraftlet/server.properties']"
        ),
    ] {
        assert_eq!(arguments(&field, &[("KAFKA_OPTS", &own)]), want, "{field}");
    }
}

#[test]
fn list_stays_if_an_address_may_depend_on_it() {
    let with_list =
        |list: &str| arguments(ENV_FROM, &[(KEYS, "${vault:a}"), (TOKENS, "https://b"), ("KAFKA_OPTS", list)]);
    assert_eq!(with_list(&format!("{OPTION}https://own")), ["urls=https://b,https://own"]);
    assert!(with_list(&format!("{OPTION}$(URL)")).is_empty());
    assert!(with_list("").is_empty());
}

#[test]
fn copies_of_variables_have_the_values_of_kafka() {
    let env = format!(
        "env: [{{name: IDP, value: a}}, {{name: URL, value: 'https://$(IDP)/$$(IDP)'}}, {{name: EMPTY, value: ''}}, \
         {{name: KAFKA_OPTS, value: '{OPTION}$(URL)'}}]"
    );
    let pod = template(&injected(&manifest_with(&env)));
    let variables = pod["spec"]["initContainers"][0]["env"].as_array().unwrap();
    let copy = |name: &str| variables.iter().find(|one| one["name"] == format!("KRAFTLET_COPY_OF_{name}")).unwrap();
    assert_eq!(copy("URL")["value"], "https://$(KRAFTLET_COPY_OF_IDP)/$$(IDP)");
    assert_eq!(copy("KAFKA_OPTS")["value"], format!("{OPTION}$(KRAFTLET_COPY_OF_URL)"));
    assert!(copy("EMPTY")["value"].is_null());

    assert!(arguments(ENV_FROM, &[(KEYS, "${env:URL}"), ("URL", "https://$(IDP)")]).is_empty());
}

#[test]
fn shell_that_only_starts_kafka_hides_no_variable() {
    let field = |before: &str| {
        format!(
            "env: [{{name: URL, value: 'https://a'}}, {{name: {KEYS}, value: '${{env:URL}}'}}]\n        \
             command: [sh, -c, '{before}exec /opt/kafka/bin/kafka-server-start.sh /run/kraftlet/server.properties']"
        )
    };
    assert_eq!(arguments(&field(""), &[]), ["urls=https://a"]);
    assert!(arguments(&field(". /etc/variables; "), &[]).is_empty());
}

#[test]
fn extra_arguments_of_env_from_still_reach_the_jvm() {
    let found = arguments(ENV_FROM, &[(KEYS, "https://a"), ("EXTRA_ARGS", r"-name a -loggc -Db=c\d -Xss1m")]);
    assert_eq!(found, [r"-Db=c\\d", "-Xss1m", "urls=https://a"]);
}

#[test]
fn arguments_from_another_object_get_a_warning() {
    let manifest = manifest_with("env: [{name: EXTRA_ARGS, valueFrom: {configMapKeyRef: {name: a, key: b}}}]");
    assert!(run(&["inject"], &manifest).1.contains(&format!("unless that value ends with {FILE}")));
}

#[test]
fn repeated_injection_drops_outdated_parts() {
    let result = injected(&manifest_with("env: [{name: OLD_PASSWORD, value: a}]"));
    assert!(result.contains("KRAFTLET_COPY_OF_OLD_PASSWORD"), "{result}");
    let without_tokens = injected(&replaced(&result, "[OAUTHBEARER]", "[SCRAM-SHA-512]"));
    assert!(!without_tokens.contains("KRAFTLET_COPY_OF") && !without_tokens.contains(FILE), "{without_tokens}");
}
