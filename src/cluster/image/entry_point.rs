//! The meaning of environment variables for the entry point of Kafka's image.
//!
//! `init` replaces the entry point. It reads properties from variables as the image does, compares the cluster id
//! with that of the settings, and reports variables that have no effect.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::base::reporting::quoted;
use crate::cluster::image::console_log::{LEVEL_VARIABLES, parse_levels};
use crate::cluster::image::profile::ImageProfile;
use crate::cluster::listener::Listener;
use crate::cluster::model::Cluster;
use crate::cluster::property_keys;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::record_keys::decides_fate_of_records;
use crate::kubernetes::text;

/// What the image uses a variable for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum VariablePurpose {
    /// A property in server.properties.
    Property,
    /// The cluster id with which the entry point formats the storage.
    ClusterId,
    /// Valid levels for Kafka's log.
    LogLevels,
    /// Another task of the entry point, or of that of another image; no effect with kraftlet.
    EntryPoint,
    /// Not read by the entry point, but by Kafka's start scripts, which run as before, or by other programs.
    Other,
}

/// Variables of entry points that are properties in no image: those of Apache's image
/// (KafkaDockerWrapper.ExcludeServerPropsEnv and docker/resources/common-scripts), of KubeDB's, and those of
/// Bitnami's that people keep when they change the image.
const EVERY_IMAGE: &[&str] = &[
    "ALLOW_PLAINTEXT_LISTENER",
    "KAFKA_ENABLE_KRAFT",
    "KAFKA_INITIAL_CONTROLLERS",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_PORT",
    "KAFKA_PASSWORD",
    "KAFKA_SCRAM_256_PASSWORDS",
    "KAFKA_SCRAM_256_USERS",
    "KAFKA_SCRAM_512_PASSWORDS",
    "KAFKA_SCRAM_512_USERS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_USER",
];

/// The variables of Bitnami's entry point (bitnami/containers, bitnami/kafka, rootfs/opt/bitnami/scripts: kafka-env.sh
/// and libkafka.sh). A `*` matches any suffix.
const BITNAMI: &[&str] = &[
    "KAFKA_BASE_DIR",
    "KAFKA_CERTIFICATE_PASSWORD*",
    "KAFKA_CLIENT_LISTENER_NAME*",
    "KAFKA_CLIENT_PASSWORDS*",
    "KAFKA_CLIENT_USERS*",
    "KAFKA_CONF_*",
    "KAFKA_CONTROLLER_PASSWORD*",
    "KAFKA_CONTROLLER_USER*",
    "KAFKA_DAEMON_*",
    "KAFKA_DATA_DIR",
    "KAFKA_INITSCRIPTS_DIR",
    "KAFKA_INTER_BROKER_PASSWORD*",
    "KAFKA_INTER_BROKER_USER*",
    "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS",
    "KAFKA_MOUNTED_CONF_DIR",
    "KAFKA_SKIP_KRAFT_STORAGE_INIT",
    "KAFKA_TLS_*",
    "KAFKA_VOLUME_DIR",
    "KAFKA_ZOOKEEPER_PASSWORD*",
    "KAFKA_ZOOKEEPER_PROTOCOL",
    "KAFKA_ZOOKEEPER_TLS_*",
    "KAFKA_ZOOKEEPER_USER*",
];

/// The properties that the variables set, or all findings in them. An empty cluster id is not compared.
pub fn properties_from_variables(
    environment: &BTreeMap<String, String>,
    profile: ImageProfile,
    cluster: &Cluster,
) -> Result<Vec<PropertyLine>, Vec<String>> {
    let cluster_id = cluster.cluster_id.as_ref().map(ToString::to_string).unwrap_or_default();
    let (mut lines, mut findings) = (Vec::new(), Vec::new());
    for (variable, value) in environment {
        match purpose(variable, value, profile) {
            VariablePurpose::ClusterId if !value.is_empty() && *value != cluster_id => {
                let found = quoted(value);
                findings.push(match &cluster.cluster_id {
                    Some(_) => format!("{variable} is {found}, expected {cluster_id}, the `clusterId` of the settings"),
                    None => format!(
                        "{variable} is {found}, but the settings have no `clusterId`: set `clusterId` to the same value"
                    ),
                });
            }
            purpose @ (VariablePurpose::Property | VariablePurpose::EntryPoint) => {
                let Some(key) = property_key(variable, profile, &cluster.listeners) else { continue };
                match property_keys::key_rejection(&key) {
                    Some(problem) => findings.push(format!("{variable}: {problem}")),
                    None if purpose == VariablePurpose::Property => {
                        let key = if has_foreign_prefix(variable, profile) { format!("cfg.{key}") } else { key };
                        lines.push(PropertyLine::new(key, value, PropertyOrigin::Environment(variable.clone())));
                    }
                    None => {}
                }
            }
            VariablePurpose::ClusterId | VariablePurpose::LogLevels | VariablePurpose::Other => {}
        }
    }
    if findings.is_empty() { Ok(lines) } else { Err(findings) }
}

/// The key that a variable sets, or would set in the image that it was written for. `None` for other variables.
pub(crate) fn variable_key(variable: &str, profile: ImageProfile) -> Option<String> {
    match purpose(variable, "", profile) {
        VariablePurpose::ClusterId => Some("cluster.id".to_owned()),
        VariablePurpose::Property | VariablePurpose::EntryPoint => property_key(variable, profile, &[]),
        VariablePurpose::LogLevels | VariablePurpose::Other => None,
    }
}

/// A message with the variables that have no effect, if there are any.
pub fn variables_without_effect(environment: &BTreeMap<String, String>, profile: ImageProfile) -> Option<String> {
    let ignored =
        environment.iter().filter(|(name, value)| purpose(name, value, profile) == VariablePurpose::EntryPoint);
    let names: Vec<&str> = ignored.map(|(name, _)| name.as_str()).collect();
    (!names.is_empty()).then(|| format!("variables without effect (image profile {profile}): {}", names.join(", ")))
}

/// The variables of Kafka's container that `init` uses, and those that they refer to by `$(NAME)`, in their original
/// order. The kubelet does not replace a reference to a missing variable: a password would then be `$(ADMIN_PASSWORD)`.
pub fn used_by_init(variables: &[Value], profile: ImageProfile) -> Vec<&Value> {
    let is_used =
        |name: &&str| !matches!(purpose(name, "", profile), VariablePurpose::EntryPoint | VariablePurpose::Other);
    let mut next: Vec<&str> = variables.iter().filter_map(|one| text(one, "name")).filter(is_used).collect();
    // Only values with a dollar sign can lead to further variables. Most pods have none.
    let mut by_name: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for one in variables {
        let Some(value) = text(one, "value").filter(|value| value.contains('$')) else { continue };
        by_name.entry(text(one, "name").unwrap_or_default()).or_default().push(value);
    }
    let mut needed = BTreeSet::new();
    while let Some(name) = next.pop() {
        if needed.insert(name) {
            next.extend(by_name.get(name).into_iter().flatten().copied().flat_map(references));
        }
    }
    variables.iter().filter(|one| text(one, "name").is_some_and(|name| needed.contains(name))).collect()
}

/// The environment that results from these variables for an entry point. Values from other objects are unknown here,
/// and empty.
pub fn entry_point_environment(variables: &[Value]) -> BTreeMap<String, String> {
    let known = |one| text(one, "value").filter(|value| references(value).is_empty()).unwrap_or_default();
    let name = |one| text(one, "name").filter(|name| may_be_read(name));
    variables.iter().filter_map(|one| Some((name(one)?.to_owned(), known(one).to_owned()))).collect()
}

/// The same without the variables whose values are unknown here.
pub fn literal_environment(variables: &[Value]) -> BTreeMap<String, String> {
    let mut environment = entry_point_environment(variables);
    for one in variables {
        if one.get("valueFrom").is_some() || !references(text(one, "value").unwrap_or_default()).is_empty() {
            environment.remove(text(one, "name").unwrap_or_default());
        }
    }
    environment
}

/// Whether the entry point of any image reads a variable of this name. It is called for each variable of each pod.
fn may_be_read(variable: &str) -> bool {
    variable.starts_with("KAFKA_")
        || variable.starts_with("CONFLUENT_")
        || matches!(variable, "CLUSTER_ID" | "ALLOW_PLAINTEXT_LISTENER")
}

/// The names that the kubelet replaces in a value (k8s.io/kubernetes/third_party/forked/golang/expansion). A dollar
/// sign also consumes the character after it, so `$$(A)` refers to nothing.
fn references(value: &str) -> Vec<&str> {
    let mut names = Vec::new();
    let mut rest = value;
    while let Some((_, behind)) = rest.split_once('$') {
        let mut letters = behind.chars();
        let is_reference = letters.next() == Some('(');
        rest = letters.as_str();
        if is_reference {
            // If there is no closing bracket here, there is none for a later reference.
            let Some((name, after)) = rest.split_once(')') else { break };
            names.push(name);
            rest = after;
        }
    }
    names
}

fn purpose(variable: &str, value: &str, profile: ImageProfile) -> VariablePurpose {
    let is_in = |names: &[&str]| {
        names.iter().any(|name| name.strip_suffix('*').map_or(variable == *name, |start| variable.starts_with(start)))
    };
    let name = variable.strip_prefix("KAFKA_");
    if !may_be_read(variable) || variable.ends_with("_OPTS") || name.is_some_and(|name| is_service_link(name, value)) {
        return VariablePurpose::Other;
    }
    match (variable, profile) {
        ("KAFKA_CLUSTER_ID" | "KAFKA_KRAFT_CLUSTER_ID", _)
        | ("CLUSTER_ID", ImageProfile::Apache | ImageProfile::Confluent) => VariablePurpose::ClusterId,
        ("KAFKA_DEBUG" | "KAFKA_HOME" | "KAFKA_MODE" | "KAFKA_VERSION", _) => VariablePurpose::Other,
        _ if LEVEL_VARIABLES.contains(&variable) => {
            parse_levels(variable, value).map_or(VariablePurpose::EntryPoint, |_| VariablePurpose::LogLevels)
        }
        // confluentinc/kafka-images, kafka/include/etc/confluent/docker/configure.
        ("KAFKA_SSL_KEY_CREDENTIALS", ImageProfile::Confluent) => VariablePurpose::EntryPoint,
        // cp-server makes properties of `CONFLUENT_METRICS_*` and `CONFLUENT_SUPPORT_*` (kafka.properties.template).
        // The images set the variables with versions themselves.
        _ if variable.starts_with("CONFLUENT_") && !variable.ends_with("_VERSION") => VariablePurpose::EntryPoint,
        (_, ImageProfile::Bitnami) if is_in(BITNAMI) => VariablePurpose::EntryPoint,
        _ if is_in(EVERY_IMAGE) => VariablePurpose::EntryPoint,
        _ if has_foreign_prefix(variable, profile) => match property_key(variable, profile, &[]) {
            // It keeps the prefix, and so counts as a misspelt key.
            Some(key) if decides_fate_of_records(&key) => VariablePurpose::Property,
            Some(_) | None => VariablePurpose::EntryPoint,
        },
        // `KAFKA__` would set the property ".".
        _ if name.is_some_and(|name| name.trim_start_matches("CFG_").trim_matches('_').is_empty()) => {
            VariablePurpose::EntryPoint
        }
        _ if name.is_some() => VariablePurpose::Property,
        _ => VariablePurpose::Other,
    }
}

/// Only Bitnami's image removes this prefix.
fn has_foreign_prefix(variable: &str, profile: ImageProfile) -> bool {
    variable.starts_with("KAFKA_CFG_") && profile != ImageProfile::Bitnami
}

/// `_` is a dot, `__` an underscore, `___` a hyphen (KafkaDockerWrapper; Confluent's common-docker, ub.go).
fn property_key(variable: &str, profile: ImageProfile, listeners: &[Listener]) -> Option<String> {
    let name = variable.strip_prefix("KAFKA_")?.to_lowercase();
    let read = |name: &str, two: &str, three: &str| name.replace('_', ".").replace("...", three).replace("..", two);
    // `KAFKA_CFG_` is Bitnami's prefix; older images accept some properties without it. In names of protocols, a
    // single underscore is enough (libkafka.sh, kafka_configure_from_environment_variables).
    if let Some(name) = name.strip_prefix("cfg_") {
        return Some(read(name, "_", "-").replace("sasl.ssl", "sasl_ssl").replace("sasl.plaintext", "sasl_plaintext"));
    }
    let key = read(&name, "_", "-");
    if profile != ImageProfile::Confluent {
        return Some(key);
    }
    // Confluent documents `__` for a hyphen and `___` for an underscore, but its images do the reverse
    // (confluentinc/kafka-images#358). Users write both; the names of listeners and mechanisms show which is meant.
    let as_documented = read(&name, "-", "_");
    // The name of a listener has no dots. It is often the name of its protocol.
    let is_of_listener = |key: &str| {
        let parts = key.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'));
        parts.is_some_and(|(name, rest)| {
            let mut known = listeners.iter().map(|one| one.name.as_str()).chain(["SASL_SSL", "SASL_PLAINTEXT"]);
            !rest.contains('_') && known.any(|one| one.eq_ignore_ascii_case(name))
        })
    };
    Some(if is_of_listener(&as_documented) && !is_of_listener(&key) { as_documented } else { key })
}

/// Whether an entry point has made this property of one of the kubelet's variables for a Service.
pub(crate) fn is_from_service_link(key: &str, value: &str) -> bool {
    is_service_link(&key.to_uppercase().replace('.', "_"), value)
}

/// Whether the kubelet creates a variable of this name and value for a Service called kafka or kafka-something
/// (k8s.io/kubernetes/pkg/kubelet/envvars): KAFKA_SERVICE_HOST, KAFKA_PORT_9092_TCP_ADDR and so on.
///
/// Some of these names could also be properties; then the value decides.
fn is_service_link(name: &str, value: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let address = |text: &str| text.parse::<std::net::IpAddr>().is_ok();
    let url = |text: &str| ["tcp://", "udp://", "sctp://"].iter().any(|scheme| text.starts_with(scheme));
    let within = |suffix: &str| name == suffix || name.ends_with(&format!("_{suffix}"));
    let of_port = name.rsplit_once("PORT_").is_some_and(|(_, rest)| {
        let mut parts = rest.split('_');
        parts.next().is_some_and(digits) && matches!(parts.next(), Some("TCP" | "UDP" | "SCTP"))
    });
    of_port
        || (within("SERVICE_HOST") && address(value))
        || ((within("SERVICE_PORT") || name.contains("SERVICE_PORT_")) && digits(value))
        || (within("PORT") && url(value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    use crate::base::NamedEnum;
    use crate::cluster::parse;

    const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: kafka\n\
        clusterId: q0vKzSbHQm6oXGrJv8mYmA\nkafkaVersion: 4.4.0\n\
        pools:\n- {statefulSet: kafka, roles: [broker, controller], replicas: 3}\n\
        listeners:\n- {name: CONTROLLER, port: 9093, for: [controllers]}\n- {name: INTERNAL, port: 9091, for: [brokers]}\n\
        - {name: SASL_SSL, port: 9092, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-256]}\n";

    fn check(profile: ImageProfile, environment: &[(&str, &str)], want: Result<&[&str], &[&str]>) {
        let cluster = parse::parse_settings("cluster.yaml", SETTINGS.as_bytes()).unwrap();
        let environment = environment.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let found = properties_from_variables(&environment.collect(), profile, &cluster);
        let found = found.map(|lines| lines.iter().map(PropertyLine::render).collect::<Vec<_>>());
        let owned = |texts: &[&str]| texts.iter().map(|one| (*one).to_owned()).collect::<Vec<_>>();
        assert_eq!(found, want.map(owned).map_err(owned), "{profile}");
    }

    #[test]
    fn each_profile_has_its_own_convention() {
        let scram = ["listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=x"];
        let two_three = ("KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG", "x");
        let three_two = ("KAFKA_LISTENER_NAME_SASL___SSL_SCRAM__SHA__256_SASL_JAAS_CONFIG", "x");
        let bitnami = ("KAFKA_CFG_LISTENER_NAME_SASL_SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG", "x");
        for profile in [ImageProfile::Apache, ImageProfile::Confluent, ImageProfile::Kubedb] {
            check(profile, &[two_three, ("KAFKA_FOO__BAR", "1")], Ok(&["foo_bar=1", scram[0]]));
        }
        check(ImageProfile::Confluent, &[three_two], Ok(&scram));
        let not_in_settings = ("KAFKA_LISTENER_NAME_SASL___PLAINTEXT_A", "x");
        check(ImageProfile::Confluent, &[not_in_settings], Ok(&["listener.name.sasl_plaintext.a=x"]));
        check(ImageProfile::Apache, &[three_two], Ok(&["listener.name.sasl-ssl.scram_sha_256.sasl.jaas.config=x"]));
        check(ImageProfile::Bitnami, &[bitnami], Ok(&scram));
        let retention = [("KAFKA_CFG_LOG_RETENTION_HOURS", "9")];
        check(ImageProfile::Bitnami, &retention, Ok(&["log.retention.hours=9"]));
        check(ImageProfile::Apache, &retention, Ok(&["cfg.log.retention.hours=9"]));
        check(ImageProfile::Apache, &[("KAFKA_CFG_NUM_IO_THREADS", "9")], Ok(&[]));
    }

    #[test]
    fn a_protected_property_is_refused_in_every_profile() {
        let node_id = "`node.id` cannot be set here; its value comes from `pools[].nodeIds` and the pod's ordinal";
        for &profile in ImageProfile::ALL {
            for variable in ["KAFKA_CFG_NODE_ID", "KAFKA_NODE_ID"] {
                check(profile, &[(variable, "7")], Err(&[&format!("{variable}: {node_id}")]));
            }
        }
    }

    #[test]
    fn another_cluster_id_is_refused() {
        for (profile, variable) in [
            (ImageProfile::Apache, "CLUSTER_ID"),
            (ImageProfile::Confluent, "CLUSTER_ID"),
            (ImageProfile::Bitnami, "KAFKA_KRAFT_CLUSTER_ID"),
            (ImageProfile::Apache, "KAFKA_KRAFT_CLUSTER_ID"),
            (ImageProfile::Kubedb, "KAFKA_CLUSTER_ID"),
        ] {
            check(profile, &[(variable, "q0vKzSbHQm6oXGrJv8mYmA")], Ok(&[]));
            check(profile, &[(variable, "")], Ok(&[]));
            let message =
                format!("{variable} is \"abc\", expected q0vKzSbHQm6oXGrJv8mYmA, the `clusterId` of the settings");
            check(profile, &[(variable, "abc")], Err(&[&message]));
        }
    }

    #[test]
    fn variables_without_effect_are_reported() {
        let check = |profile, names: &[&str], want: Option<&str>| {
            let environment = names.iter().map(|name| ((*name).to_owned(), "yes".to_owned())).collect();
            assert_eq!(variables_without_effect(&environment, profile).as_deref(), want);
        };
        check(
            ImageProfile::Bitnami,
            &["ALLOW_PLAINTEXT_LISTENER", "KAFKA_ENABLE_KRAFT", "KAFKA_TLS_TYPE", "KAFKA_CFG_A", "KAFKA_HEAP_OPTS"],
            Some(
                "variables without effect (image profile bitnami): ALLOW_PLAINTEXT_LISTENER, KAFKA_ENABLE_KRAFT, KAFKA_TLS_TYPE",
            ),
        );
        check(
            ImageProfile::Apache,
            &["KAFKA_CFG_A", "KAFKA_A", "KAFKA_ENABLE_KRAFT"],
            Some("variables without effect (image profile apache): KAFKA_CFG_A, KAFKA_ENABLE_KRAFT"),
        );
        check(ImageProfile::Apache, &["KAFKA_OPTS", "KAFKA_VERSION", "PATH"], None);
        check(
            ImageProfile::Confluent,
            &["CONFLUENT_METRICS_ENABLE", "CONFLUENT_SUPPORT_CUSTOMER_ID", "CONFLUENT_VERSION", "KAFKA_CONFLUENT_A"],
            Some(
                "variables without effect (image profile confluent): CONFLUENT_METRICS_ENABLE, CONFLUENT_SUPPORT_CUSTOMER_ID",
            ),
        );
    }

    #[test]
    fn service_links_are_not_properties() {
        let links = [
            ("KAFKA_PORT", "tcp://10.96.0.7:9092"),
            ("KAFKA_SERVICE_HOST", "10.96.0.7"),
            ("KAFKA_SERVICE_PORT", "9092"),
            ("KAFKA_SERVICE_PORT_CLIENT", "9092"),
            ("KAFKA_PORT_9092_TCP", "tcp://10.96.0.7:9092"),
            ("KAFKA_PORT_9092_TCP_ADDR", "10.96.0.7"),
            ("KAFKA_PORT_9092_TCP_PORT", "9092"),
            ("KAFKA_PORT_9092_TCP_PROTO", "tcp"),
            ("KAFKA_PODS_SERVICE_HOST", "10.96.0.8"),
            ("KAFKA_PODS_PORT_9092_TCP_PROTO", "tcp"),
        ];
        for &profile in ImageProfile::ALL {
            check(profile, &links, Ok(&[]));
        }
    }

    #[test]
    fn referenced_variables_are_included() {
        let check = |variables: &[(&str, &str)], want: &[&str]| {
            let variables: Vec<Value> =
                variables.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
            let found: Vec<&str> = used_by_init(&variables, ImageProfile::Apache)
                .into_iter()
                .filter_map(|one| text(one, "name"))
                .collect();
            assert_eq!(found, want, "{variables:?}");
        };
        check(&[], &[]);
        check(&[("PATH", "/bin"), ("KAFKA_A", "1"), ("KAFKA_HEAP_OPTS", "-Xmx1g")], &["KAFKA_A"]);
        check(&[("B", "x"), ("C", "y"), ("KAFKA_A", "p=$(B);q=$(C)")], &["B", "C", "KAFKA_A"]);
        check(&[("C", "y"), ("D", "z"), ("B", "$(C)"), ("KAFKA_A", "$(B)")], &["C", "B", "KAFKA_A"]);
        check(&[("B", "x"), ("KAFKA_A", "$$(B)")], &["KAFKA_A"]);
        check(&[("B", "x"), ("KAFKA_A", "$$$(B)")], &["B", "KAFKA_A"]);
        check(&[("B", "x"), ("KAFKA_A", "$(B"), ("KAFKA_C", "$B $")], &["KAFKA_A", "KAFKA_C"]);
        check(&[("B", "$(KAFKA_A)"), ("KAFKA_A", "$(B)")], &["B", "KAFKA_A"]);
        check(&[("B", "1"), ("B", "2"), ("KAFKA_A", "$(B)$(GONE)")], &["B", "B", "KAFKA_A"]);
        // As many as fit into a review, each referring to the next.
        let names: Vec<String> = (0..50_000).map(|number| format!("KAFKA_OPTS{number}")).collect();
        let values: Vec<String> = names.iter().skip(1).map(|name| format!("$({name})")).collect();
        let mut chain: Vec<(&str, &str)> =
            names.iter().zip(&values).map(|(name, value)| (name.as_str(), value.as_str())).collect();
        chain.push(("KAFKA_A", "$(KAFKA_OPTS0)"));
        check(&chain, &chain.iter().map(|(name, _)| *name).collect::<Vec<_>>());
        check(&[("KAFKA_A", &"$(".repeat(1_000_000))], &["KAFKA_A"]);
        check(&[("KAFKA_X_OPTS", "x"), ("KAFKA_A", "$(KAFKA_X_OPTS)")], &["KAFKA_X_OPTS", "KAFKA_A"]);
    }
}
