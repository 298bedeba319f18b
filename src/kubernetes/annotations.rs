//! The names of annotations, labels, containers, volumes and objects that manifests, webhook and agents share.

use crate::kubernetes::client_pod::{CLIENT_ANNOTATION, CLIENT_CONTAINERS_ANNOTATION};

/// Annotation that requests kraftlet for a pod: `"true"`.
pub const INJECT_ANNOTATION: &str = "kraftlet.dev/inject";

/// Annotation with the name of the settings' ConfigMap, in the pod's namespace. As a label: the cluster's name.
pub const CLUSTER_ANNOTATION: &str = "kraftlet.dev/cluster";

/// Label of a namespace. With `"true"`, the API server admits no eviction there that the webhook has not checked.
pub const GUARD_LABEL: &str = "kraftlet.dev/guard-evictions";

/// `manage` (the default), or `attach`: only the sidecar, beside a Kafka that is configured by other means.
pub const MODE_ANNOTATION: &str = "kraftlet.dev/mode";

/// The name of Kafka's container, if it is not the only one and not called `kafka`.
pub const CONTAINER_ANNOTATION: &str = "kraftlet.dev/container";

/// The image profile of Kafka's container, if the name of its image does not determine it.
pub const IMAGE_PROFILE_ANNOTATION: &str = "kraftlet.dev/image-profile";

/// `assigned` if the platform sets the pod's user and group, so that the injection must write none.
pub const USER_ANNOTATION: &str = "kraftlet.dev/user";

/// Requests and limits of kraftlet's containers, as JSON. They are merged into the defaults.
pub const RESOURCES_ANNOTATION: &str = "kraftlet.dev/resources";

/// The variable with the image profile for `init`, which cannot see the image.
pub const IMAGE_PROFILE_VARIABLE: &str = "KRAFTLET_IMAGE_PROFILE";

/// For `kraftlet init`: the release of Kafka's image, if it is older than that of the settings.
pub const IMAGE_RELEASE_VARIABLE: &str = "KRAFTLET_IMAGE_RELEASE";

/// Set if Kafka's command declares config providers with `--override`, which the agent does not see.
pub const OWN_PROVIDERS_VARIABLE: &str = "KRAFTLET_OWN_PROVIDERS";

/// Begins the name of the agent's copy of a variable of Kafka's container.
pub const COPY_PREFIX: &str = "KRAFTLET_COPY_OF_";

/// Beside those copies: the command of Kafka's container, if it is not the start script.
pub const COMMAND_COPY_VARIABLE: &str = "KRAFTLET_COPY_OF_KAFKA_COMMAND";

/// For `kraftlet sidecar`: `runFolder` of the settings, if it is not the default.
pub const RUN_FOLDER_VARIABLE: &str = "KRAFTLET_RUN_FOLDER";

/// The namespace of webhook and signer.
pub const SYSTEM_NAMESPACE: &str = "kraftlet-system";

/// The name of the ConfigMap with the settings, if the sidecar is to watch it.
pub const CONFIG_MAP_VARIABLE: &str = "KRAFTLET_CONFIG_MAP";

/// The Secrets from which the settings may take certificates, separated by commas. Without this annotation, a user
/// who can write only ConfigMaps could have any Secret of the namespace mounted.
pub const SECRETS_ANNOTATION: &str = "kraftlet.dev/secrets";

/// Reasons of refusals that the owner of a pod or of the settings accepts, separated by commas. For a pod, they become
/// warnings.
pub const ACCEPT_ANNOTATION: &str = "kraftlet.dev/accept";

/// The path of an attached Kafka's `server.properties`.
pub const SERVER_PROPERTIES_ANNOTATION: &str = "kraftlet.dev/server-properties";

/// The release of an attached Kafka.
pub const KAFKA_VERSION_ANNOTATION: &str = "kraftlet.dev/kafka-version";

/// The Secret with `username` and `password`, with which an attached agent logs in at listeners with SASL.
pub const LOGIN_SECRET_ANNOTATION: &str = "kraftlet.dev/login-secret";

/// The SASL mechanism of that login; by default PLAIN.
pub const LOGIN_MECHANISM_ANNOTATION: &str = "kraftlet.dev/login-mechanism";

/// Set on a pod by the injection: the version of kraftlet.
pub const INJECTED_ANNOTATION: &str = "kraftlet.dev/injected";

/// The label with the zone of a machine. From 1.35 on, Kubernetes copies it to the pods on that machine.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// Set on a pod by the webhook when the pod is scheduled, if Kubernetes does not copy [`ZONE_LABEL`].
pub const ZONE_ANNOTATION: &str = "kraftlet.dev/zone";

/// Set by the webhook on a pod in attach mode that it has admitted without the sidecar: the cause.
pub const REFUSED_ANNOTATION: &str = "kraftlet.dev/refused";

/// On a pod template: a hash of the settings that its pods must be restarted for. On the ConfigMap, and on objects with
/// its ports: those of all pools, separated by commas.
pub const REVISION_ANNOTATION: &str = "kraftlet.dev/settings-revision";

/// On an object that a node needs until it is drained: `pod/<name>` or `statefulset/<name>`.
pub const SERVES_ANNOTATION: &str = "kraftlet.dev/serves";

/// On a ConfigMap that only tries settings: the ConfigMap that will get them. On a StatefulSet that `enlarge` creates
/// again: the uid of the former one.
pub const REPLACES_ANNOTATION: &str = "kraftlet.dev/replaces";

/// On a StatefulSet with 0 replicas whose cluster is stopped: the replicas that it starts with.
pub const STOPPED_REPLICAS_ANNOTATION: &str = "kraftlet.dev/stopped-replicas";

/// On the chart's ConfigMap while the value `stopped` is true.
pub const STOPPED_ANNOTATION: &str = "kraftlet.dev/stopped";

/// On the chart's ConfigMap: `<release>/<chart>`, where a dependency has its alias as the name of the chart.
pub const CHART_ANNOTATION: &str = "kraftlet.dev/chart";

/// On a StatefulSet of the chart: a line for each value without effect. Helm's templates cannot warn by themselves.
pub const UNUSED_VALUES_ANNOTATION: &str = "kraftlet.dev/unused-values";

/// The annotations that kraftlet reads or sets on a pod.
pub const POD_ANNOTATIONS: [&str; 19] = [
    INJECT_ANNOTATION,
    ZONE_ANNOTATION,
    CLUSTER_ANNOTATION,
    CLIENT_ANNOTATION,
    CLIENT_CONTAINERS_ANNOTATION,
    MODE_ANNOTATION,
    CONTAINER_ANNOTATION,
    IMAGE_PROFILE_ANNOTATION,
    USER_ANNOTATION,
    RESOURCES_ANNOTATION,
    SECRETS_ANNOTATION,
    ACCEPT_ANNOTATION,
    SERVER_PROPERTIES_ANNOTATION,
    KAFKA_VERSION_ANNOTATION,
    LOGIN_SECRET_ANNOTATION,
    LOGIN_MECHANISM_ANNOTATION,
    REVISION_ANNOTATION,
    REFUSED_ANNOTATION,
    INJECTED_ANNOTATION,
];

/// In the `userAnnotations` of a pod certificate's volume: the name of the certificate in the settings.
pub const CERTIFICATE_ANNOTATION: &str = "kraftlet.dev/certificate";

/// The key of the settings in their ConfigMap.
pub const SETTINGS_KEY: &str = "cluster.yaml";

pub const INIT_CONTAINER: &str = "kraftlet-init";

pub const SIDECAR_CONTAINER: &str = "kraftlet";

pub const AGENT_CONTAINERS: [&str; 2] = [INIT_CONTAINER, SIDECAR_CONTAINER];

/// The volume of the run folder, which Kafka's container mounts too.
pub const RUN_VOLUME: &str = "kraftlet-run";

/// The mount of the settings' ConfigMap. Not /etc/kraftlet itself: nothing can be mounted inside a ConfigMap.
pub const SETTINGS_FOLDER: &str = "/etc/kraftlet/settings";

/// The ConfigMap with the trust anchors of a namespace's clusters, one key for each cluster. It has a fixed name, so
/// that RBAC can grant write access to this ConfigMap alone.
pub const TRUST_CONFIG_MAP: &str = "kraftlet-trust";

/// The signer's Lease, in its own namespace.
pub const SIGNER_LEASE: &str = "kraftlet-signer";

/// The key of [`TRUST_CONFIG_MAP`] with the time at which a cluster has returned in a namespace that was created again.
pub fn restored_at_key(cluster: &str) -> String {
    format!("{cluster}.restored-at")
}

/// The key of [`TRUST_CONFIG_MAP`] with the policy for a cluster: what the signer issues.
pub fn policy_key(cluster: &str) -> String {
    format!("{cluster}.policy.json")
}

/// The key of [`TRUST_CONFIG_MAP`] with the CAs above the trust anchors of a cluster, which only clients need.
pub fn roots_key(cluster: &str) -> String {
    format!("{cluster}.roots.pem")
}

/// The ConfigMap with the CA of the signer's serving certificate (`ca.crt`), in the signer's own namespace.
pub const SERVING_CA_CONFIG_MAP: &str = "kraftlet-serving-ca";

/// The name of the ClusterTrustBundle of a cluster. The name of a bundle that belongs to a signer has to begin with
/// the name of the signer (KEP-3257). A namespace has no dots, so names are unique.
pub fn trust_bundle_name(signer_name: &str, namespace: &str, cluster: &str) -> String {
    format!("{}:{namespace}.{cluster}", signer_name.replace('/', ":"))
}
