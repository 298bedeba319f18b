//! What a pod's annotations request.

use serde_json::Value;

use crate::base::Reason;
use crate::base::reporting::quoted;
use crate::cluster::nearest_name;
use crate::kafka::{KafkaVersion, LoginMechanism};
use crate::kubernetes::{
    ACCEPT_ANNOTATION, CLUSTER_ANNOTATION, INJECT_ANNOTATION, KAFKA_VERSION_ANNOTATION, LOGIN_MECHANISM_ANNOTATION,
    LOGIN_SECRET_ANNOTATION, MODE_ANNOTATION, POD_ANNOTATIONS, SECRETS_ANNOTATION, SERVER_PROPERTIES_ANNOTATION,
    annotation, is_dns_name, list,
};
use crate::manifest::InjectionRefusal;

/// With `Manage`, kraftlet configures Kafka, with the settings in the ConfigMap `cluster`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InjectionRequest {
    NotRequested,
    Manage { cluster: String },
    Attach(AttachRequest),
}

/// Only the sidecar, beside a Kafka that is configured by other means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachRequest {
    pub server_properties: String,
    pub kafka_version: Option<String>,
    pub cluster: Option<String>,
    /// The mechanism, and the name of the Secret.
    pub login: Option<(LoginMechanism, String)>,
}

/// A DNS name that is not longer is a valid label value.
const MAX_LABEL_BYTES: usize = 63;

/// Enough for a Secret for each certificate. The API server limits annotations only after the webhooks, and these lists
/// are searched for each certificate and each disk.
pub(crate) const MAX_LIST_BYTES: usize = 16 * 1024;

/// A pod can have thousands of annotations.
const MAX_WARNINGS: usize = 4;

pub(crate) fn parse(pod: &Value) -> Result<InjectionRequest, InjectionRefusal> {
    let annotation = |name| annotation(pod, name);
    let check = |is_valid: bool, name, want| {
        let invalid = || InjectionRefusal::invalid_annotation(name, annotation(name).unwrap_or_default(), want);
        is_valid.then_some(()).ok_or_else(invalid)
    };
    let requested = annotation(INJECT_ANNOTATION).unwrap_or("false");
    if requested == "false" {
        return Ok(InjectionRequest::NotRequested);
    }
    check(requested == "true", INJECT_ANNOTATION, "\"true\" or \"false\"")?;
    check_lists(pod.get("spec"))?;
    for name in [SECRETS_ANNOTATION, ACCEPT_ANNOTATION] {
        check(annotation(name).is_none_or(|text| text.len() <= MAX_LIST_BYTES), name, "at most 16384 bytes")?;
    }
    let cluster = annotation(CLUSTER_ANNOTATION);
    let mode = annotation(MODE_ANNOTATION).unwrap_or("manage");
    if mode == "manage" {
        let want = "the name of the ConfigMap with the settings under the key cluster.yaml";
        check(cluster.is_some_and(is_dns_name), CLUSTER_ANNOTATION, want)?;
        return Ok(InjectionRequest::Manage { cluster: cluster.unwrap_or_default().to_owned() });
    }
    check(mode == "attach", MODE_ANNOTATION, "\"manage\" or \"attach\"")?;
    let server_properties = annotation(SERVER_PROPERTIES_ANNOTATION).unwrap_or_default();
    let want = "the absolute path of the server.properties that Kafka is started with";
    check(server_properties.starts_with('/'), SERVER_PROPERTIES_ANNOTATION, want)?;
    let kafka_version = annotation(KAFKA_VERSION_ANNOTATION);
    let is_release = kafka_version.is_none_or(|text| text.parse::<KafkaVersion>().is_ok());
    check(is_release, KAFKA_VERSION_ANNOTATION, "a release such as 4.4.0")?;
    let is_label = cluster.is_none_or(|name| is_dns_name(name) && name.len() <= MAX_LABEL_BYTES);
    check(is_label, CLUSTER_ANNOTATION, "a name for the cluster that is a valid label value")?;
    let (secret, mechanism) = (annotation(LOGIN_SECRET_ANNOTATION), annotation(LOGIN_MECHANISM_ANNOTATION));
    let is_secret = secret.map_or(mechanism.is_none(), is_dns_name);
    check(is_secret, LOGIN_SECRET_ANNOTATION, "the name of a Secret with the keys username and password")?;
    let mechanism = mechanism.map_or(Some(LoginMechanism::Plain), |name| name.parse().ok());
    check(mechanism.is_some(), LOGIN_MECHANISM_ANNOTATION, "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")?;
    Ok(InjectionRequest::Attach(AttachRequest {
        server_properties: server_properties.to_owned(),
        kafka_version: kafka_version.map(str::to_owned),
        cluster: cluster.map(str::to_owned),
        login: mechanism.zip(secret.map(str::to_owned)),
    }))
}

/// For containers, volumes and mounts. The API server has no limit, but each is compared with all others.
const MAX_ITEMS: usize = 256;

pub(crate) fn check_lists(spec: Option<&Value>) -> Result<(), InjectionRefusal> {
    let containers = list(spec, "containers").iter().chain(list(spec, "initContainers"));
    let of_pod = ["containers", "initContainers", "volumes"].map(|name| (name, list(spec, name).len()));
    let of_containers =
        containers.flat_map(|one| ["volumeMounts", "ports", "envFrom"].map(|name| (name, list(Some(one), name).len())));
    if let Some((name, count)) = of_pod.into_iter().chain(of_containers).find(|(_, count)| *count > MAX_ITEMS) {
        let message = format!("the pod has {count} {name}, expected at most {MAX_ITEMS}");
        return Err(InjectionRefusal::new(Reason::PodTooLarge, message));
    }
    Ok(())
}

/// A warning for each of the first annotations in kraftlet's domain that have no effect.
pub(crate) fn unknown_annotation_warnings(pod: &Value) -> Vec<String> {
    let all = pod.get("metadata").and_then(|metadata| metadata.get("annotations")).and_then(Value::as_object);
    let is_unknown = |name: &&String| name.starts_with("kraftlet.dev/") && !POD_ANNOTATIONS.contains(&name.as_str());
    let warning = |name: &String| {
        let hint = nearest_name(name, &POD_ANNOTATIONS).map(|near| format!("; did you mean {near}?"));
        format!("annotation {} has no effect{}", quoted(name), hint.unwrap_or_default())
    };
    all.into_iter().flat_map(|all| all.keys()).filter(is_unknown).take(MAX_WARNINGS).map(warning).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn misspelt_annotation_is_a_warning() {
        let annotations =
            json!({"kraftlet.dev/inject": "", "kraftlet.dev/secret": "", "kraftlet.dev/x": "", "a/b": ""});
        let want = [
            r#"annotation "kraftlet.dev/secret" has no effect; did you mean kraftlet.dev/secrets?"#,
            r#"annotation "kraftlet.dev/x" has no effect"#,
        ];
        assert_eq!(unknown_annotation_warnings(&json!({"metadata": {"annotations": annotations}})), want);
    }

    #[test]
    fn annotations_determine_the_request() {
        let check = |annotations: Value, want: Result<InjectionRequest, &str>| {
            let found = parse(&json!({"metadata": {"annotations": annotations}}));
            assert_eq!(found.map_err(|refusal| refusal.to_string()), want.map_err(str::to_owned));
        };
        check(json!({}), Ok(InjectionRequest::NotRequested));
        check(json!({"kraftlet.dev/inject": "false"}), Ok(InjectionRequest::NotRequested));
        check(
            json!({"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"}),
            Ok(InjectionRequest::Manage { cluster: "events".to_owned() }),
        );
        check(
            json!({"kraftlet.dev/inject": "true", "kraftlet.dev/mode": "attach",
                   "kraftlet.dev/server-properties": "/opt/kafka/config/kafka.properties"}),
            Ok(InjectionRequest::Attach(AttachRequest {
                server_properties: "/opt/kafka/config/kafka.properties".to_owned(),
                kafka_version: None,
                cluster: None,
                login: None,
            })),
        );
        check(
            json!({"kraftlet.dev/inject": "true", "kraftlet.dev/mode": "attach", "kraftlet.dev/server-properties": "/a",
                   "kraftlet.dev/login-secret": "auth", "kraftlet.dev/login-mechanism": "GSSAPI"}),
            Err(
                r#"annotation kraftlet.dev/login-mechanism is "GSSAPI", expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"#,
            ),
        );
        check(
            json!({"kraftlet.dev/inject": "yes"}),
            Err(r#"annotation kraftlet.dev/inject is "yes", expected "true" or "false""#),
        );
        check(
            json!({"kraftlet.dev/inject": "true"}),
            Err(
                r#"annotation kraftlet.dev/cluster is "", expected the name of the ConfigMap with the settings under the key cluster.yaml"#,
            ),
        );
        check(
            json!({"kraftlet.dev/inject": "true", "kraftlet.dev/mode": "both"}),
            Err(r#"annotation kraftlet.dev/mode is "both", expected "manage" or "attach""#),
        );
        let refused = format!("annotation kraftlet.dev/secrets is {:?}, expected at most 16384 bytes", ",".repeat(200));
        check(json!({"kraftlet.dev/inject": "true", "kraftlet.dev/secrets": ",".repeat(16385)}), Err(&refused));
    }
}
