# The image of webhook and signer, which the webhook also adds to the pods of Kafka and of applications.
# It is a reference such as registry.example.com/kraftlet:0.11.0, or a map with any of registry, repository, tag, digest and pullPolicy.
# The default is in Chart.yaml. The pullPolicy is that of webhook and signer.
image:

# A parent chart can share these. The registry applies unless `image` is a whole reference with a registry.
# The secrets are added to imagePullSecrets.
global:
  imageRegistry: ""
  imagePullSecrets: []

# Whether to install the signer, which has a CA for each cluster. Without it, certificates come from other sources.
signer: true

# Names outside Kubernetes that the signer may issue to a cluster, by NAMESPACE.CLUSTER. A leading dot allows all names below it.
# Such as {kafka.events: [kafka.example.com, .brokers.example.com]}.
allowedNames: {}

# Flags of the signer. An empty value gives the default in the comment. A time has a unit, such as 30d, 12h or 90m.
signing:
  # Accepts the token of a pod from any address, for networks that rewrite source addresses.
  anyAddress: false
  # The longest lifetimes of the certificates of nodes (90d) and of clients (365d).
  maxLeafLifetime:
  maxClientLifetime:
  # The lifetime of a CA (3650d), the share after which it is replaced (80), and how long the next one is trusted before it signs
  # (up to a year, or 1d in a rotation that a person has started).
  caLifetime:
  caRenewAtPercent:
  trustFirst:

# Whether the chart has the namespace kraftlet-ca, unless Helm finds it. In any case, a policy refuses its deletion.
createCaNamespace: true

# Whether the signer may read any Secret in kraftlet-system, to copy the CAs of the first release from there.
# See "CAs in kraftlet-system" in docs/reference/backups.md.
migrateCas: false

webhook:
  # The control plane connects to this port of the pods. The firewall of a private GKE cluster allows 10250.
  port: 9443
  # For a control plane that cannot reach the network of the pods. See "Managed networks" in docs/reference/installation.md.
  hostNetwork: false
  # Of both webhook configurations. On AKS: {admissions.enforcer/disabled: "true"}.
  annotations: {}
  # A Secret in kraftlet-system with tls.crt and tls.key for kraftlet-webhook.kraftlet-system.svc. It replaces the certificate
  # that the webhook issues, and needs an annotation above for its CA, such as cert-manager.io/inject-ca-from.
  certificateSecret: ""
  # In PEM, the CA of the API servers' client certificates. The webhook then refuses reviews without such a certificate.
  clientCa: ""

networkPolicy:
  # Whether webhook and signer get NetworkPolicies. They allow all that both need, also in a namespace that denies all traffic.
  enabled: true
  # The ports to which they may connect: those of the API server itself, and each `agent.port` of your clusters.
  apiServerPorts: [443, 6443, 8443, 16443]
  agentPorts: [9640]

# Whether the webhook refuses evictions and rolling updates of Kafka pods that their cluster needs.
# It then also labels their namespaces, so that evictions there are refused while it is down.
checkDisruptions: true

# The number of pods. One replica of the signer is the leader. A single pod gets no PodDisruptionBudget.
replicas:
  webhook: 2
  signer: 2

# Requests and limits, merged into those in templates/_pod.tpl.
# A memory request above 128Mi for the webhook, or above 80Mi for the signer, needs a limit too.
resources:
  webhook: {}
  signer: {}

# Labels and annotations of all objects. The labels also go on the pods. The chart's own labels cannot be replaced.
commonLabels: {}
commonAnnotations: {}

# For the ServiceAccounts of both the webhook and the signer.
serviceAccount:
  annotations: {}

# The following values apply to the pods of both the webhook and the signer.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}

# If not empty, these replace the spread over machines.
topologySpreadConstraints: []

# If not empty, it replaces system-cluster-critical.
priorityClassName: ""

# Such as [{name: registry}]. The pods of Kafka and of applications pull the image too, and need pull secrets of their own.
imagePullSecrets: []

# Merged into the security contexts of pods and containers, which meet the Pod Security Standard "restricted" and set no user.
podSecurityContext: {}
securityContext: {}

# For the Prometheus operator: a ServiceMonitor for webhook and signer, and a PodMonitor for the agents in all namespaces.
# Prometheus selects them by `labels`. Without `interval`, it uses its own.
serviceMonitor:
  enabled: false
  labels: {}
  interval: ""
podMonitor:
  enabled: false
  labels: {}
  interval: ""

# kraftlet's alerts as a PrometheusRule. Prometheus selects it by `labels`.
prometheusRule:
  enabled: false
  labels: {}

# kraftlet's dashboards as a ConfigMap for Grafana's sidecar. It has the label grafana_dashboard: "1", and these.
dashboards:
  enabled: false
  namespace: kraftlet-system
  labels: {}
  annotations: {}
