# The image of webhook and signer, which the webhook also adds to Kafka's pods.
image: kraftlet:0.4.0

# Whether to install the signer, which has a CA for each cluster. Without it, certificates come from other sources.
signer: true

# Whether the signer may read Secrets in kraftlet-system, to copy CAs from there after an upgrade. Set it to false if
# that namespace has no CAs, as in a new installation.
migrateCas: true

# Whether the webhook refuses evictions and rolling updates of Kafka pods that their cluster needs.
checkDisruptions: true

# The number of pods. One replica of the signer is the leader. A single pod gets no PodDisruptionBudget.
replicas:
  webhook: 2
  signer: 2

# Requests and limits, merged into those of objects/webhook.yaml and objects/signer.yaml.
# A memory request above 128Mi for the webhook, or above 80Mi for the signer, needs a limit too.
resources:
  webhook: {}
  signer: {}

# Labels and annotations of all objects. The labels also go on the pods. The chart's own labels cannot be replaced.
commonLabels: {}
commonAnnotations: {}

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

# Such as [{name: registry}]. Kafka's pods pull the image too, and need pull secrets of their own.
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
