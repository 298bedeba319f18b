//! The manifests of a new cluster: those of `manifests/examples`, with resources and rules for placement.

use crate::base::yaml;
use crate::cluster::{Cluster, Pool, ProcessRoles};
use crate::inject::MAX_STATEFUL_SET_NAME;
use crate::kubernetes::{SECRETS_ANNOTATION, SETTINGS_KEY};

/// What the pods need to get their certificates.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PodPermission {
    None,
    /// To mount this Secret.
    Secret(String),
    /// To create CertificateRequests of cert-manager.
    CertificateRequests,
}

/// The quantities of Kubernetes for one Kafka container.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeSize<'a> {
    pub cpu: &'a str,
    pub memory: &'a str,
    pub storage: &'a str,
}

/// The sizes of brokers and combined nodes, and of dedicated controllers.
#[derive(Debug)]
pub(crate) struct NodeSizes<'a> {
    pub broker: NodeSize<'a>,
    pub controller: NodeSize<'a>,
}

const ON_DELETE: &str = "
  # Changes are applied by `kubectl kraftlet restart --only-pending`, which restarts the leader of the quorum last.
  updateStrategy: {type: OnDelete}";

/// The ConfigMap with the text of the settings.
pub(crate) fn config_map(name: &str, namespace: Option<&str>, settings: &str) -> String {
    let indented: String = settings.lines().map(|line| format!("    {line}\n")).collect();
    let name = scalar(name);
    let namespace = namespace.map(|namespace| format!("  namespace: {}\n", scalar(namespace))).unwrap_or_default();
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\n{namespace}data:\n  {SETTINGS_KEY}: |\n{indented}"
    )
}

/// Refuses names that are valid in the settings, but not as those of the Service and the StatefulSets.
pub(crate) fn check_names(cluster: &Cluster) -> Result<(), String> {
    if cluster.name.contains('.') {
        return Err(format!("{} cannot be the name of a Service: use a --name without dots", cluster.name));
    }
    match cluster.pools.iter().find(|pool| pool.stateful_set.len() > MAX_STATEFUL_SET_NAME) {
        Some(Pool { stateful_set, .. }) => Err(format!(
            "Kubernetes cannot create the pods of {stateful_set}: use a name of at most {MAX_STATEFUL_SET_NAME} characters"
        )),
        None => Ok(()),
    }
}

/// The headless Service, and a StatefulSet and a PodDisruptionBudget for each pool.
pub(crate) fn workloads(cluster: &Cluster, sizes: &NodeSizes<'_>, permission: &PodPermission) -> String {
    let name = scalar(&cluster.name);
    let port = cluster.listeners.iter().find(|listener| listener.is_for_clients()).map_or(0, |listener| listener.port);
    let service = format!(
        "---
apiVersion: v1
kind: Service
metadata:
  name: {name}
spec:
  clusterIP: None
  # The nodes must resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector: {{app: {name}}}
  ports:
  - {{name: client, port: {port}}}
"
    );
    let account =
        if *permission == PodPermission::CertificateRequests { cert_manager_account(cluster) } else { String::new() };
    let pools = cluster.pools.iter().map(|pool| pool_workloads(cluster, pool, sizes, permission));
    [account, service].into_iter().chain(pools).collect()
}

fn cert_manager_account(cluster: &Cluster) -> String {
    let name = scalar(&cluster.name);
    let role = format!("{}-certificates", cluster.name);
    format!(
        "---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {name}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {role}
rules:
- apiGroups: [cert-manager.io]
  resources: [certificaterequests]
  verbs: [create, get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {role}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {role}
subjects:
- kind: ServiceAccount
  name: {name}
"
    )
}

fn pool_workloads(cluster: &Cluster, pool: &Pool, sizes: &NodeSizes<'_>, permission: &PodPermission) -> String {
    let name = scalar(&cluster.name);
    let stateful_set = scalar(&pool.stateful_set);
    let replicas = pool.ordinals().len();
    let size = if pool.roles.is_broker() { sizes.broker } else { sizes.controller };
    let storage = scalar(size.storage);
    let labels = match pool.roles {
        ProcessRoles::Broker => format!("{{app: {name}, role: broker}}"),
        ProcessRoles::Controller => format!("{{app: {name}, role: controller}}"),
        ProcessRoles::Combined => format!("{{app: {name}}}"),
    };
    let (annotation, account_field) = match permission {
        PodPermission::None => Default::default(),
        PodPermission::Secret(secret) => (format!("\n        {SECRETS_ANNOTATION}: {secret}"), String::new()),
        PodPermission::CertificateRequests => (String::new(), format!("\n      serviceAccountName: {name}")),
    };
    let update_strategy = if pool.roles.is_controller() { ON_DELETE } else { "" };
    let placement = placement(&labels);
    let container = kafka_container(cluster, size);
    format!(
        r#"---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {stateful_set}
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  serviceName: {name}
  replicas: {replicas}
  podManagementPolicy: Parallel{update_strategy}
  selector:
    matchLabels: {labels}
  template:
    metadata:
      labels: {labels}
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/cluster: {name}{annotation}
    spec:
      automountServiceAccountToken: false{account_field}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: {{type: RuntimeDefault}}{placement}
      containers:{container}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {{storage: {storage}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {stateful_set}
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {labels}
"#
    )
}

/// Preferences only. A required spread also counts the machines that a pod's volume cannot reach, so one new machine in
/// another zone would leave a restarted pod pending (`matchNodeInclusionPolicies`). The machines have an anti-affinity,
/// because the scheduler applies no preferred spread at all to a machine that lacks the label of one of them.
fn placement(labels: &str) -> String {
    format!(
        "
      # The pods prefer different machines and zones. Requiring this could keep a pod off the machine with its disk.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector: {{matchLabels: {labels}}}
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {{matchLabels: {labels}}}"
    )
}

fn kafka_container(cluster: &Cluster, size: NodeSize<'_>) -> String {
    // The tags of the image have three numbers.
    let release = cluster.kafka_version.with_patch();
    let cpu = scalar(size.cpu);
    let memory = scalar(size.memory);
    format!(
        "
      - name: kafka
        image: apache/kafka:{release}
        env:
        # Half of the memory limit. Kafka needs the rest for the page cache.
        - {{name: KAFKA_HEAP_OPTS, value: '-XX:InitialRAMPercentage=50 -XX:MaxRAMPercentage=50'}}
        resources:
          requests: {{cpu: {cpu}, memory: {memory}}}
          limits: {{memory: {memory}}}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {{drop: [ALL]}}
        volumeMounts:
        - {{name: data, mountPath: /var/lib/kafka/data}}"
    )
}

/// With quotes if kubectl would otherwise read a number or a boolean.
fn scalar(text: &str) -> String {
    yaml::render_inline(&text.into())
}
