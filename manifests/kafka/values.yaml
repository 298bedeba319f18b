# The settings of the cluster: `kraftlet schema`, or docs/reference/settings.md. The chart adds the names and the pools. The quorum is
# dynamic, and certificates come from kraftlet's signer unless they name a source.
settings:
  kafkaVersion: "4.4.0"
  # A list in your values replaces this one.
  listeners:
  - {name: CONTROLLER, port: 9093, for: [controllers]}
  - {name: INTERNAL, port: 9091, for: [brokers]}
  - {name: CLIENT, port: 9092, for: [clients]}

image:
  repository: apache/kafka
  # By default settings.kafkaVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Whose layout the image has: apache, confluent, bitnami, kubedb or strimzi.
  profile: apache

# Such as [{name: registry}], for the images of Kafka and of kraftlet.
imagePullSecrets: []

# Each pool is a StatefulSet. It has the name of the release, followed by the pool's `name` if it has one. A pool can also have
# `nodeIds` and `rack` as in the settings, and its own value for each key from `replicas` to `volumeMounts`.
pools:
- roles: [broker, controller]

replicas: 3
cpu: 500m
# The request and the limit. Half of it is the heap.
memory: 4Gi
# Kubernetes cannot change these two in an existing StatefulSet: docs/how-to/restart-nodes.md.
storage: 10Gi
storageClassName: ""

nodeSelector: {}
tolerations: []
# If not empty, these replace the preferences for different machines and zones.
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Annotations of the StatefulSet itself, such as kraftlet.dev/accept.
annotations: {}
# Merged into the security contexts of pods and containers, which meet the Pod Security Standard "restricted".
podSecurityContext: {}
securityContext: {}
# For Kafka's container. kraftlet's containers get the variables and mounts that the settings need.
env: []
volumes: []
volumeMounts: []

networkPolicy:
  enabled: true
  # The peers that may connect to the listeners for clients; by default all. They also need a certificate or a login.
  clients: []

# A Service for each broker, for clients outside Kubernetes.
external:
  # The name of a listener in the settings; by default there are no such Services.
  listener: ""
  # NodePort or LoadBalancer.
  type: NodePort
  # The node port of a broker is this number plus its node id.
  firstNodePort: 30100
  # {pod} in a value is replaced by the name of the pod.
  annotations: {}

metrics:
  # The namespace from which Prometheus may connect.
  namespace: monitoring
  # Whether Kafka serves its own metrics on port 9404. The image needs the JMX agent: docs/how-to/monitoring.md.
  jmx: false
  # For the Prometheus operator, which selects it by `labels`.
  podMonitor:
    enabled: false
    labels: {}
