//! The manifests of a new cluster. They are those of `manifests/examples`, which the tests run on Kubernetes.

use crate::cluster::model::Cluster;
use crate::cluster::pool::{Pool, ProcessRoles};
use crate::inject::annotations::SETTINGS_KEY;
use crate::inject::yaml::write;

const ON_DELETE: &str = "
  # Changes are applied by `kubectl kraftlet restart --only-pending`. A rolling update may stop two controllers at once.
  updateStrategy: {type: OnDelete}";

/// The ConfigMap with `settings`, the text that `cluster` was parsed from.
pub fn config_map(cluster: &Cluster, settings: &str) -> String {
    let indented: String = settings.lines().map(|line| format!("    {line}\n")).collect();
    let name = scalar(&cluster.name);
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\ndata:\n  {SETTINGS_KEY}: |\n{indented}")
}

/// The headless Service, and a StatefulSet and a PodDisruptionBudget for each pool. `storage` is the size of each disk.
pub fn workloads(cluster: &Cluster, storage: &str) -> String {
    let name = scalar(&cluster.name);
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
  - {{name: client, port: 9092}}
"
    );
    cluster.pools.iter().fold(service, |text, pool| text + &pool_workloads(cluster, pool, storage))
}

fn pool_workloads(cluster: &Cluster, pool: &Pool, storage: &str) -> String {
    let (name, release) = (scalar(&cluster.name), cluster.kafka_version);
    let (stateful_set, replicas, storage) = (scalar(&pool.stateful_set), pool.ordinals().len(), scalar(storage));
    let labels = match pool.roles {
        ProcessRoles::Broker => format!("{{app: {name}, role: broker}}"),
        ProcessRoles::Controller => format!("{{app: {name}, role: controller}}"),
        ProcessRoles::Combined => format!("{{app: {name}}}"),
    };
    let update_strategy = if pool.roles.is_controller() { ON_DELETE } else { "" };
    format!(
        r#"---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {stateful_set}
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
        kraftlet.dev/cluster: {name}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: {{type: RuntimeDefault}}
      containers:
      - name: kafka
        image: apache/kafka:{release}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {{drop: [ALL]}}
        volumeMounts:
        - {{name: data, mountPath: /var/lib/kafka/data}}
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
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {labels}
"#
    )
}

/// With quotes if kubectl would otherwise read a number or a boolean.
fn scalar(text: &str) -> String {
    write::inline(&text.into())
}
