# The image of the webhook and the signer. The webhook also injects this image into Kafka pods and application pods.
# It is a reference such as registry.example.com/kraftlet:0.11.0, or a map with any of registry, repository, tag, digest and pullPolicy.
# The default is in Chart.yaml. The pullPolicy applies to the webhook and the signer.
image:

# A parent chart can share these values. The registry applies unless `image` is a full reference with a registry.
# The secrets are added to imagePullSecrets.
global:
  imageRegistry: ""
  imagePullSecrets: []

# Whether to install the signer, which has a CA for each cluster. Without it, certificates come from other sources.
signer: true

# Names outside Kubernetes that the signer may issue to a cluster, by NAMESPACE.CLUSTER. A leading dot allows all names below it.
# For example: {kafka.events: [kafka.example.com, .brokers.example.com]}.
allowedNames: {}

# Flags of the signer. An empty value selects the default shown in the comment. A duration needs a unit, such as 30d, 12h or 90m.
signing:
  # Accepts the token of a pod from any address, for networks that rewrite source addresses.
  anyAddress: false
  # The maximum lifetimes of node certificates (90d) and client certificates (365d).
  maxLeafLifetime:
  maxClientLifetime:
  # The lifetime of a CA (3650d), the percentage of that lifetime after which it is replaced (80), and how long the next CA is trusted
  # before it starts signing (up to a year, or 1d in a manually started rotation).
  caLifetime:
  caRenewAtPercent:
  trustFirst:

# Whether the chart creates the namespace kraftlet-ca, unless Helm finds that it exists. Either way, a policy prevents its deletion.
createCaNamespace: true

# Whether the signer may read any Secret in kraftlet-system, to copy the CAs of the first release from there.
# See "CAs in kraftlet-system" in docs/reference/backups.md.
migrateCas: false

webhook:
  # The control plane connects to this port of the pods. The firewall of a private GKE cluster allows 10250.
  port: 9443
  # For a control plane that cannot reach the pod network. See "Managed networks" in docs/reference/installation.md.
  hostNetwork: false
  # Annotations for both webhook configurations. On AKS: {admissions.enforcer/disabled: "true"}.
  annotations: {}
  # A Secret in kraftlet-system with tls.crt and tls.key for kraftlet-webhook.kraftlet-system.svc. It replaces the certificate
  # that the webhook issues, and needs an annotation above for its CA, such as cert-manager.io/inject-ca-from.
  certificateSecret: ""
  # The CA of the API servers' client certificates, in PEM format. The webhook then refuses reviews without such a certificate.
  clientCa: ""

networkPolicy:
  # Whether the webhook and the signer get NetworkPolicies. The policies allow all traffic that both need, even in a namespace that denies all traffic.
  enabled: true
  # The ports to which the webhook and the signer may connect: the API server's own ports, and each `agent.port` of your clusters.
  apiServerPorts: [443, 6443, 8443, 16443]
  agentPorts: [9640]

# Whether the webhook refuses evictions and rolling updates of Kafka pods that their cluster needs.
# It then also labels their namespaces, so that evictions there are refused while it is down.
checkDisruptions: true

# The number of pods. One replica of the signer is the leader. A single pod gets no PodDisruptionBudget.
replicas:
  webhook: 2
  signer: 2

# Requests and limits, merged into the defaults in templates/_pod.tpl.
# A memory request above 128Mi for the webhook, or above 80Mi for the signer, needs a limit too.
resources:
  webhook: {}
  signer: {}

# Labels and annotations of all objects. The labels are also added to the pods. The chart's own labels cannot be replaced.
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

# If not empty, these replace the default spread over machines.
topologySpreadConstraints: []

# If not empty, it replaces system-cluster-critical.
priorityClassName: ""

# Pull secrets, such as [{name: registry}]. Kafka pods and application pods pull the image too, and need their own pull secrets.
imagePullSecrets: []

# Merged into the security contexts of pods and containers, which meet the Pod Security Standard "restricted" and set no user.
podSecurityContext: {}
securityContext: {}

# For the Prometheus operator: a ServiceMonitor for the webhook and the signer, and a PodMonitor for the agents in all namespaces.
# Prometheus selects them by `labels`. Without `interval`, Prometheus uses its default interval.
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

# kraftlet's dashboards as a ConfigMap for Grafana's sidecar. It has the label grafana_dashboard: "1", in addition to `labels`.
dashboards:
  enabled: false
  namespace: kraftlet-system
  labels: {}
  annotations: {}
