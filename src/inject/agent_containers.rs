//! What is added to a pod: two containers, and the volumes that they share with Kafka.

use serde_json::{Value, json};

use crate::base::Reason;
use crate::certificates::{SIGNER_CA, TOKEN_AUDIENCE, TOKEN_FILE, TOKEN_FOLDER};
use crate::cluster::{
    AgentSettings, CertificateConfig, Cluster, ConfiguredSource, ImageProfile, JMX_EXPORTER_VARIABLE, JMX_IMAGE_FOLDER,
    default_run_folder, mounted_folder,
};
use crate::inject::fixed_mounts::fixed_mounts;
use crate::inject::injection_request::AttachRequest;
use crate::inject::kafka_output::{LOG_VOLUME, TMP_VOLUME};
use crate::inject::mount::AgentMounts;
use crate::inject::pod_user::PodUser;
use crate::inject::{agent_resources, mount, variable_copies};
use crate::kafka::KafkaVersion;
use crate::kubernetes::{
    CERTIFICATE_ANNOTATION, CLUSTER_ANNOTATION, CONFIG_MAP_VARIABLE, HOST_IP_VARIABLE, IMAGE_PROFILE_VARIABLE,
    IMAGE_RELEASE_VARIABLE, INIT_CONTAINER, OWN_PROVIDERS_VARIABLE, REVISION_ANNOTATION, RUN_FOLDER_VARIABLE,
    RUN_VOLUME, SERVICE_ACCOUNT_DIR, SETTINGS_FOLDER, SETTINGS_KEY, SIDECAR_CONTAINER, ZONE_ANNOTATION, ZONE_LABEL,
    annotation, has_named, text,
};
use crate::manifest::{InjectionRefusal, KafkaContainer};
use crate::{cluster, kubernetes, state};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InjectionConfig {
    pub image: String,
    /// The trust anchors for the signer's serving certificate, as PEM; `None` without a signer.
    pub signer_ca: Option<String>,
}

pub(crate) struct AgentVolumes {
    pub volumes: Vec<Value>,
    /// Those of `volumes` in the agent's containers.
    pub mounts: Vec<Value>,
}

const API_VOLUME: &str = "kraftlet-api";
pub(crate) const LOGIN_VOLUME: &str = "kraftlet-login";
const SETTINGS_VOLUME: &str = "kraftlet-settings";
pub(crate) const SIGNER_VOLUME: &str = "kraftlet-signer";
const CERTIFICATE_VOLUME_PREFIX: &str = "kraftlet-certificate-";

/// The variables that the injection sets only for some pods. In an earlier injection they may be outdated.
pub(crate) const DERIVED_VARIABLES: [&str; 13] = [
    "KRAFTLET_ATTACH",
    "KRAFTLET_FIXED_MOUNTS",
    "KRAFTLET_KAFKA_VERSION",
    "KRAFTLET_SETTINGS",
    "KRAFTLET_STATE",
    "KRAFTLET_TERMINATION_GRACE_PERIOD_SECONDS",
    CONFIG_MAP_VARIABLE,
    HOST_IP_VARIABLE,
    IMAGE_PROFILE_VARIABLE,
    IMAGE_RELEASE_VARIABLE,
    JMX_EXPORTER_VARIABLE,
    OWN_PROVIDERS_VARIABLE,
    RUN_FOLDER_VARIABLE,
];

/// The beginning of the variables that come with [`LOGIN_VOLUME`].
pub(crate) const LOGIN_VARIABLE_PREFIX: &str = "KRAFTLET_SASL_";

/// The same as for the kubelet's own tokens for the API server.
const API_TOKEN_SECONDS: u32 = 3607;

/// The minimum of the API server. The kubelet renews the token after 80 % of this time.
const SIGNER_TOKEN_SECONDS: u32 = 600;

/// The run folder and the volumes with settings, certificates and tokens.
pub(crate) fn volumes(
    pod: &Value,
    cluster: &Cluster,
    namespace: Option<&str>,
) -> Result<AgentVolumes, InjectionRefusal> {
    let mut volumes = vec![run_volume()];
    let mut mounts = vec![run_mount(&cluster.templates.run_folder.to_string())];
    let mut add = |name: &str, path: &str, kind: &str, source: Value| {
        volumes.push(json!({"name": name, kind: source}));
        mounts.push(json!({"name": name, "mountPath": path, "readOnly": true}));
    };

    let config_map = annotation(pod, CLUSTER_ANNOTATION);
    let sources = json!([{"configMap": {"name": config_map}}, state::volume_source(&cluster.name)]);
    add(SETTINGS_VOLUME, SETTINGS_FOLDER, "projected", json!({"sources": sources}));

    for certificate in cluster.certificates.values() {
        let (kind, source) = match &certificate.source {
            ConfiguredSource::Secret(name) => ("secret", json!({"secretName": name, "defaultMode": 0o440})),
            ConfiguredSource::PodCertificate(signer_name) => {
                ("projected", pod_certificate(cluster, certificate, signer_name, namespace)?)
            }
            ConfiguredSource::Mounted(_)
            | ConfiguredSource::Signer(_)
            | ConfiguredSource::CertManager(_)
            | ConfiguredSource::LocalCa(_) => continue,
        };
        let name = &certificate.name;
        add(&format!("{CERTIFICATE_VOLUME_PREFIX}{name}"), &mounted_folder(name), kind, source);
    }

    if needs_signer(cluster) {
        let source = json!({"defaultMode": 0o440, "sources": [signer_token()]});
        add(SIGNER_VOLUME, TOKEN_FOLDER, "projected", source);
    }

    // For CertificateRequests of cert-manager, for Events of the pod, and to watch the settings.
    if uses_cert_manager(cluster) || cluster.agent.events || watched_config_map(pod).is_some() {
        let source = json!({"defaultMode": 0o440, "sources": [
            {"serviceAccountToken": {"path": "token", "expirationSeconds": API_TOKEN_SECONDS}},
            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}}
        ]});
        add(API_VOLUME, SERVICE_ACCOUNT_DIR, "projected", source);
    }
    Ok(AgentVolumes { volumes, mounts })
}

/// The source of a projected volume with the pod's token for the signer.
pub(crate) fn signer_token() -> Value {
    json!({"serviceAccountToken": {"audience": TOKEN_AUDIENCE, "path": TOKEN_FILE, "expirationSeconds": SIGNER_TOKEN_SECONDS}})
}

/// Whether the injection can add a volume with this name.
pub(crate) fn is_own_volume(name: &str) -> bool {
    [RUN_VOLUME, API_VOLUME, LOGIN_VOLUME, SETTINGS_VOLUME, SIGNER_VOLUME, LOG_VOLUME, TMP_VOLUME].contains(&name)
        || name.starts_with(CERTIFICATE_VOLUME_PREFIX)
}

/// The volume of the run folder. It contains keys, so it is in memory. An attached agent keeps its state there.
fn run_volume() -> Value {
    // Keystores, truststores, the jars and the engine's report: at most 4 MB, and twice that while they are written.
    json!({"name": RUN_VOLUME, "emptyDir": {"medium": "Memory", "sizeLimit": "16Mi"}})
}

pub(crate) fn run_mount(run_folder: &str) -> Value {
    json!({"name": RUN_VOLUME, "mountPath": run_folder})
}

/// `kraftlet init`, and `kraftlet sidecar`, which Kubernetes starts before Kafka and stops after it. `own_mounts` are
/// those of [`volumes`], and `kafka_mounts` come from Kafka's container.
#[expect(clippy::indexing_slicing, reason = "the indexed values are objects that are made here")]
pub(crate) fn init_and_sidecar(
    kafka: &KafkaContainer<'_>,
    cluster: &Cluster,
    own_mounts: Vec<Value>,
    kafka_mounts: &AgentMounts,
    config: &InjectionConfig,
) -> Result<Vec<Value>, InjectionRefusal> {
    let mut env = managed_variables(kafka, cluster, config);
    let mut command = kafka.list("command").iter().chain(kafka.list("args")).filter_map(Value::as_str);
    if command.any(|argument| argument.contains("config.providers")) {
        env.push(json!({"name": OWN_PROVIDERS_VARIABLE, "value": "true"}));
    }

    // `init` calls the API server only for cert-manager.
    let is_for_init = |mount: &&Value| uses_cert_manager(cluster) || text(mount, "name") != Some(API_VOLUME);
    let for_init = own_mounts.iter().filter(is_for_init).cloned().chain(kafka_mounts.for_init());
    let for_init = mount::with_writable_outer_mounts(for_init.collect(), kafka);

    let release = kafka.image_release().and_then(|(major, minor)| format!("{major}.{minor}").parse().ok());
    // In injected manifests, the variable remains after a change of the image. So it is only set if needed.
    let other_release = release.filter(|image: &KafkaVersion| {
        image.release < cluster.kafka_version.release || (!image.is_known() && cluster.kafka_version.is_known())
    });
    let other_release = other_release.map(|one| json!({"name": IMAGE_RELEASE_VARIABLE, "value": one.to_string()}));
    let run_folder = cluster.templates.run_folder.to_string();
    let mut init_env = Vec::from_iter(env.iter().cloned().chain(other_release));
    let mut kafka_values = kafka.list("env").iter().filter_map(|variable| text(variable, "value"));
    if kafka_values.any(|value| cluster::names_jmx_file(value, &run_folder)) {
        init_env.push(json!({"name": JMX_EXPORTER_VARIABLE, "value": JMX_IMAGE_FOLDER}));
    }
    let mut init = container(kafka, config, init_env, for_init)?;
    init["name"] = json!(INIT_CONTAINER);
    init["args"] = json!(["init"]);

    // A restarted sidecar has to find the folder although the settings may have changed.
    if run_folder != default_run_folder() {
        env.push(json!({"name": RUN_FOLDER_VARIABLE, "value": run_folder}));
    }
    env.extend(watched_config_map(kafka.patch.pod).map(|name| json!({"name": CONFIG_MAP_VARIABLE, "value": name})));
    let for_sidecar = own_mounts.into_iter().chain(kafka_mounts.for_sidecar());
    let mut sidecar = container(kafka, config, env, for_sidecar.collect())?;
    make_sidecar(&mut sidecar, cluster.agent.port);

    // Any of these variables can set a property, and admission does not see their names. `init` writes the properties,
    // and the sidecar renders them again to report a pending restart. An attached sidecar does neither, and gets none.
    let env_from = kafka.list("envFrom");
    if !env_from.is_empty() {
        init["envFrom"] = env_from.into();
        sidecar["envFrom"] = env_from.into();
    }
    Ok(vec![init, sidecar])
}

pub(crate) fn attached_sidecar(
    kafka: &KafkaContainer<'_>,
    request: &AttachRequest,
    grace_period_seconds: u64,
    config: &InjectionConfig,
) -> Result<Value, InjectionRefusal> {
    let mut env = pod_variables();
    let mut variable = |name: &str, value: &str| env.push(json!({"name": name, "value": value}));
    variable("KRAFTLET_ATTACH", &request.server_properties);
    variable("KRAFTLET_STATE", ATTACHED_RUN_FOLDER);
    variable("KRAFTLET_TERMINATION_GRACE_PERIOD_SECONDS", &grace_period_seconds.to_string());
    if let Some(version) = &request.kafka_version {
        variable("KRAFTLET_KAFKA_VERSION", version);
    }
    let fixed_mounts = fixed_mounts(kafka).join(":");
    if !fixed_mounts.is_empty() {
        variable("KRAFTLET_FIXED_MOUNTS", &fixed_mounts);
    }
    let mut volume_mounts = vec![run_mount(ATTACHED_RUN_FOLDER)];
    if let Some((mechanism, secret)) = &request.login {
        variable("KRAFTLET_SASL_MECHANISM", &mechanism.to_string());
        variable("KRAFTLET_SASL_PASSWORD_FILE", &format!("{LOGIN_FOLDER}/password"));
        let user = json!({"secretKeyRef": {"name": secret, "key": "username", "optional": true}});
        env.push(json!({"name": "KRAFTLET_SASL_USERNAME", "valueFrom": user}));
        volume_mounts.push(json!({"name": LOGIN_VOLUME, "mountPath": LOGIN_FOLDER, "readOnly": true}));
    }
    // A `subPathExpr` has variables of its own container. Without it, the sidecar could see files of other pods.
    let mounts = kafka.list("volumeMounts").iter().filter(|mount| mount.get("subPathExpr").is_none());
    volume_mounts.extend(mounts.map(mount::read_only));
    let mut sidecar = container(kafka, config, env, mount::with_writable_outer_mounts(volume_mounts, kafka))?;
    make_sidecar(&mut sidecar, AgentSettings::default().port);
    Ok(sidecar)
}

/// The volumes that [`attached_sidecar`] mounts beside those of Kafka.
pub(crate) fn attached_volumes(request: &AttachRequest) -> Vec<Value> {
    // The pod may have no `fsGroup`, so the file keeps its default mode. No other container mounts it.
    let login = request.login.iter().map(|(_, secret)| {
        // If the Secret were required, a wrong name would keep Kafka from starting.
        let items = json!([{"key": "password", "path": "password"}]);
        json!({"name": LOGIN_VOLUME, "secret": {"secretName": secret, "items": items, "optional": true}})
    });
    std::iter::once(run_volume()).chain(login).collect()
}

const LOGIN_FOLDER: &str = "/etc/kraftlet/login";

/// Where an attached agent keeps its state: the properties that Kafka was started with.
const ATTACHED_RUN_FOLDER: &str = "/run/kraftlet";

pub fn needs_signer(cluster: &Cluster) -> bool {
    cluster.certificates.values().any(|one| matches!(one.source, ConfiguredSource::Signer(_)))
}

/// Only the pods of the chart have the permission to watch their settings.
fn watched_config_map(pod: &Value) -> Option<&str> {
    annotation(pod, REVISION_ANNOTATION).and(annotation(pod, CLUSTER_ANNOTATION))
}

fn uses_cert_manager(cluster: &Cluster) -> bool {
    cluster.certificates.values().any(|one| matches!(one.source, ConfiguredSource::CertManager(_)))
}

/// The source of a volume with key, chain and trust anchors, which the kubelet replaces together.
fn pod_certificate(
    cluster: &Cluster,
    certificate: &CertificateConfig,
    signer_name: &str,
    namespace: Option<&str>,
) -> Result<Value, InjectionRefusal> {
    let name = &certificate.name;
    let namespace = cluster.namespace.as_deref().or(namespace).ok_or_else(|| {
        let problem =
            "the trust anchors of a pod certificate depend on the namespace, which is unknown; set `namespace` in the \
             settings";
        InjectionRefusal::new(Reason::NamespaceUnknown, format!("certificate {name}: {problem}"))
    })?;
    let trust_bundle = kubernetes::trust_bundle_name(signer_name, namespace, &cluster.name);
    Ok(json!({"defaultMode": 0o440, "sources": [
        {"podCertificate": {
            "signerName": signer_name,
            "keyType": certificate.key_algorithm.pod_certificate_key_type(),
            "credentialBundlePath": "bundle.pem",
            "maxExpirationSeconds": certificate.lifetime.as_secs(),
            "userAnnotations": {CERTIFICATE_ANNOTATION: name}
        }},
        {"clusterTrustBundle": {"name": trust_bundle, "path": "ca.crt"}}
    ]}))
}

/// The pod's identity, the path of the settings, and the variables of Kafka's container that set properties.
fn managed_variables(kafka: &KafkaContainer<'_>, cluster: &Cluster, config: &InjectionConfig) -> Vec<Value> {
    let mut env = pod_variables();
    if cluster.uses_host_ip() {
        env.push(fact(HOST_IP_VARIABLE, "status.hostIP"));
    }
    let settings = format!("{}/{}", SETTINGS_FOLDER, SETTINGS_KEY);
    env.push(json!({"name": "KRAFTLET_SETTINGS", "value": settings}));
    if let Some(pem) = config.signer_ca.as_ref().filter(|_| needs_signer(cluster)) {
        env.push(json!({"name": SIGNER_CA, "value": pem}));
    }
    let profile = kafka.profile();
    if profile != ImageProfile::Apache {
        env.push(json!({"name": IMAGE_PROFILE_VARIABLE, "value": profile.to_string()}));
    }
    // Of two variables with the same name the last one counts, so Kafka's must not replace those of kraftlet.
    let mut of_kafka = cluster::used_by_init(kafka.list("env"), profile);
    of_kafka.retain(|one| text(one, "name").is_some_and(|name| !has_named(&env, name)));
    env.extend(of_kafka.into_iter().cloned());
    if cluster.init_needs_all_variables() {
        env.extend(variable_copies::copies(kafka, &env));
    }
    env
}

/// For all containers that kraftlet adds. It satisfies the Pod Security Standard `restricted`.
pub(crate) fn restricted_security_context() -> Value {
    json!({
        "runAsNonRoot": true,
        "readOnlyRootFilesystem": true,
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"}
    })
}

/// A container without name and arguments.
#[expect(clippy::indexing_slicing, reason = "the indexed values are objects that are made here")]
fn container(
    kafka: &KafkaContainer<'_>,
    config: &InjectionConfig,
    env: Vec<Value>,
    volume_mounts: Vec<Value>,
) -> Result<Value, InjectionRefusal> {
    let mut container = json!({
        "image": config.image,
        "securityContext": restricted_security_context(),
        "resources": agent_resources::with_annotation(resources(kafka.is_guaranteed()), kafka.patch.pod)?
    });
    for (key, id) in PodUser::of(kafka)?.agent_ids(kafka) {
        container["securityContext"][key] = id;
    }
    container["env"] = env.into();
    container["volumeMounts"] = volume_mounts.into();
    Ok(container)
}

/// Whether these are the resources that the injection sets for some pod, and so not a choice of the user.
pub(crate) fn is_injected_resources(found: &Value) -> bool {
    [true, false].into_iter().any(|is_guaranteed| resources(is_guaranteed) == *found)
}

/// docs/benchmarks.md has the memory of the sidecar and of `init`. The limit leaves room for unusual cases.
fn resources(is_guaranteed: bool) -> Value {
    if is_guaranteed {
        // Requests are equal to limits. An RSA key of 4096 bits takes seconds of a whole CPU, and a fetch at most 30 s.
        let both = json!({"cpu": "250m", "memory": "64Mi"});
        return json!({"requests": both, "limits": both});
    }
    json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}})
}

fn pod_variables() -> Vec<Value> {
    vec![
        fact("POD_NAME", "metadata.name"),
        fact("POD_NAMESPACE", "metadata.namespace"),
        fact("POD_UID", "metadata.uid"),
        fact("POD_IP", "status.podIP"),
        fact("NODE_NAME", "spec.nodeName"),
        fact("POD_ZONE", &format!("metadata.labels['{ZONE_LABEL}']")),
        fact("NODE_ZONE", &format!("metadata.annotations['{ZONE_ANNOTATION}']")),
    ]
}

fn fact(name: &str, path: &str) -> Value {
    json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}})
}

/// Makes a container `kraftlet sidecar`, a native sidecar (KEP-753) with a liveness probe. It has no startup probe:
/// Kafka would wait for it, and would not start without a working agent.
fn make_sidecar(container: &mut Value, port: u16) {
    container["name"] = json!(SIDECAR_CONTAINER);
    container["args"] = json!(["sidecar"]);
    container["restartPolicy"] = json!("Always");
    container["ports"] = json!([{"name": "kraftlet", "containerPort": port}]);
    container["livenessProbe"] = json!({
        "httpGet": {"path": "/livez", "port": port},
        "initialDelaySeconds": 10,
        "periodSeconds": 10,
        "timeoutSeconds": 5,
        "failureThreshold": 6
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attached_sidecar_does_not_see_files_of_other_pods() {
        let mounts = json!([
            {"name": "shared", "mountPath": "/data", "subPathExpr": "$(POD_NAME)"},
            {"name": "config", "mountPath": "/config"}
        ]);
        let pod = json!({"spec": {"containers": [
            {"name": "kafka", "image": "apache/kafka:4.4.0", "volumeMounts": mounts}
        ]}});
        let kafka_container = KafkaContainer::find(&pod).unwrap();
        let server_properties = "/config/server.properties".to_owned();
        let request = AttachRequest { server_properties, kafka_version: None, cluster: None, login: None };
        let sidecar = attached_sidecar(&kafka_container, &request, 30, &InjectionConfig::default()).unwrap();
        let config_mount = json!({"name": "config", "mountPath": "/config", "readOnly": true});
        assert_eq!(sidecar["volumeMounts"], json!([run_mount(ATTACHED_RUN_FOLDER), config_mount]));
    }
}
