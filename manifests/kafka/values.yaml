# The cluster's settings; see `kraftlet schema` or docs/reference/settings.md. The chart adds the names and the pools. The quorum is
# dynamic, and certificates come from kraftlet's signer unless you specify a different source.
settings:
  kafkaVersion: "4.4.0"
  # A list in your values replaces this whole list.
  listeners:
  - {name: CONTROLLER, port: 9093, for: [controllers]}
  - {name: INTERNAL, port: 9091, for: [brokers]}
  - {name: CLIENT, port: 9092, for: [clients]}

  # Kafka's configuration (server.properties).
  # properties:
  #   all:
  #     log.retention.hours: 168
  #     auto.create.topics.enable: false

  # The agents create these topics, add partitions and set the configs. They never delete a topic.
  # topics:
  # - {name: orders, partitions: 6, config: {retention.ms: 2592000000}}

  # A shorter retention is applied only with an approval. `kubectl kraftlet status` prints the entry to add.
  # approvals:
  # - {resource: "topic/orders", from: {retention.ms: "7776000000"}, to: {retention.ms: "2592000000"}, expires: "2027-01-16"}

  # ACLs. Kafka denies all other clients, unless you set `authorizer: none`. The pods of a service account also get a certificate for mTLS.
  # clients:
  #   allow:
  #   - {namespace: shop, serviceAccount: web, produce: [orders], consume: [stock-*], groups: [web]}
  #   - {principal: "User:CN=billing", consume: [orders], groups: [billing]}

  # The nodes' certificates. Entries with a serviceAccount need the signer. For cert-manager, see examples/cert-manager.yaml.
  # For a Secret with tls.crt, tls.key and ca.crt, the source is {secret: {name: kafka-tls}}.
  # certificates:
  #   node:
  #     source: {signer: {}}
  #     lifetime: 30d

# Each team's `topics`, `allow` and `approvals`, which the chart adds to the lists in `settings`. Helm merges this map, so each team can have
# a values file of its own. Teams are not a security boundary. See examples/teams.yaml and docs/reference/chart.md.
teams: {}

# Listeners in addition to settings.listeners, such as [{name: PARTNERS, port: 9094, for: [clients]}].
extraListeners: []

# The name of a Secret from which SCRAM credentials are synced. Each key is a user name, and its value is the password. See docs/how-to/sasl.md.
scramSecret: ""

# The cluster and its objects are named fullnameOverride, or else the release name followed by nameOverride. The name cannot change later.
# As a dependency, the chart also accepts `enabled` for its condition, global.imageRegistry and global.imagePullSecrets.
nameOverride: ""
fullnameOverride: ""

# Labels and annotations for all objects. The labels are also added to the pods.
# The chart sets the labels app, pool, broker, controller, and app.kubernetes.io/name, instance and managed-by itself.
commonLabels: {}
commonAnnotations: {}
# Annotations for the ConfigMap with the settings, such as kraftlet.dev/accept.
settingsAnnotations: {}

image:
  registry: ""
  repository: apache/kafka
  # Defaults to settings.kafkaVersion, unless a digest is set.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  # The image's layout: apache, confluent, bitnami, kubedb or strimzi. Defaults to the vendor in the image name, or else apache.
  profile: ""

# Pull secrets for the Kafka and kraftlet images, such as [{name: registry}]. image.pullSecrets is an alias.
imagePullSecrets: []

serviceAccount:
  create: true
  # Defaults to the name of the cluster.
  name: ""
  annotations: {}
  # Whether the containers get a token for the API server. kraftlet does not need this token.
  automount: false
  # Whether a Role lets the agents watch their own settings. Without it, a change takes up to two minutes to reach them.
  watchSettings: true

# Requests and limits of kraftlet's init container and sidecar, merged into their defaults. See docs/reference/annotations.md.
agentResources: {}

# The timing of Kafka's readiness probe: initialDelaySeconds, periodSeconds (5), timeoutSeconds (2), failureThreshold (3), successThreshold.
readinessProbe: {}

# A liveness probe for Kafka's container, if a policy requires one. Kafka does not need it, and a probe can kill a broker that is only slow.
livenessProbe: {}

# Stops all nodes, and keeps their disks. See docs/how-to/stop-enlarge-remove.md.
stopped: false

# Each pool is a StatefulSet. It has the name of the cluster, followed by the pool's `name` if it has one. A pool can also have
# `nodeIds` and `rack` as in the settings, and its own value for each key from `replicas` to `extraContainers`.
# A pool's cpu, memory and resources are merged into the top-level values. Any other key replaces the top-level value entirely.
pools:
- roles: [broker, controller]

replicas: 3
cpu: 500m
# Both the memory request and the memory limit. The heap is half of this amount.
memory: 4Gi
# Requests and limits of Kafka's container, instead of or in addition to `cpu` and `memory`.
# If you set only a memory request or only a memory limit, it is used for both.
resources: {}
# Kubernetes cannot change the next three values in an existing StatefulSet. Run `kubectl kraftlet enlarge` before you raise a size.
# The storage class "-" means no storage class.
storage: 10Gi
storageClassName: ""
# Additional disks. Kafka uses the disks that are listed in settings.storage.logDirs, as in examples/two-disks.yaml.
extraVolumeClaimTemplates: []

# How long a pod must have been ready before the next one stops. Set 60 in production, so that DNS caches expire. See docs/production.md.
minReadySeconds: 0

nodeSelector: {}
tolerations: []
# If not empty, these replace the default preference for spreading the pods over machines and zones.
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
# Environment variables for Kafka's container. kraftlet's containers get the variables and mounts that the settings need.
env: []
# Set KAFKA_HEAP_OPTS, CLASSPATH and (with metrics.jmx) KAFKA_OPTS in `env`, not here. The chart and kraftlet set these variables in `env`,
# which overrides envFrom.
envFrom: []
volumes: []
volumeMounts: []
# These init containers run before kraftlet's init container.
initContainers: []
extraContainers: []

networkPolicy:
  enabled: true
  # The peers that may connect to the client listeners; by default, all peers. They also need a certificate or SASL credentials.
  # Node ports and load balancers need an ipBlock: the clients' addresses with externalTrafficPolicy Local, otherwise the machines' addresses.
  # For a gateway, select the gateway's pods.
  clients: []
  # Additional ingress rules, for example for the ports of extraContainers.
  extraIngress: []
  # Enable this in a namespace that denies egress. The pods may then connect only to DNS, each other, the signer, and what the next two values allow.
  egress: false
  # The ports of the API server, at any address. To allow only its addresses, set [] here and add a rule to extraEgress.
  # If the key has no value, the default applies.
  apiServerPorts: [443, 6443, 8443, 16443]
  # Additional egress rules, for example for tiered storage or an OAuth server.
  extraEgress: []

# A Service for each broker, for clients outside Kubernetes.
external:
  # The name of a listener with an advertisedHost; by default, no external Services are created.
  listener: ""
  # NodePort, LoadBalancer, or ClusterIP behind a gateway, an Ingress or a Route.
  type: NodePort
  # The node port of a broker is this number plus its node id. If your Kubernetes has node ports above 32767, set lastNodePort too.
  firstNodePort: 30100
  # {pod}, {ordinal}, {nodeId} and sums such as {41+ordinal} are substituted in the annotation values.
  annotations: {}
  # The same fields as in a Service. An address with {hostIp} always gets the policy Local.
  externalTrafficPolicy: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  # The peers that the NetworkPolicy admits to this listener, instead of networkPolicy.clients.
  clients: []
  # With ClusterIP: the Gateways to which a TLSRoute for each broker is attached.
  parentRefs: []
  # With ClusterIP: an Ingress for each broker, with ingress-nginx's annotation for TLS passthrough. For a different
  # controller, add its own passthrough annotation.
  ingress:
    enabled: false
    className: ""
    annotations: {}
  # With ClusterIP: an OpenShift Route with TLS passthrough for each broker.
  route:
    enabled: false
    annotations: {}
  # A single address for bootstrap.servers, which routes to the ready brokers. It gets the same kinds of objects as a broker.
  bootstrap:
    # Its DNS name, IP address or "{hostIp}", which is added to the listener's certificate; by default there is no such address.
    host: ""
    # 0 means firstNodePort minus 1.
    nodePort: 0
    # Added to the annotations above whose values are the same for all brokers.
    annotations: {}

# Additional external listeners. An entry has the same keys as `external`, but inherits none of its values. It needs `listener` and `type`.
extraExternal: []

metrics:
  # The namespace from which the NetworkPolicy lets Prometheus connect.
  namespace: monitoring
  # Whether Kafka serves its own metrics on port 9404, with the Prometheus JMX exporter.
  jmx: false
  # Where the exporter comes from: `kraftlet` supplies it, or the `image` contains /opt/jmx-agent.jar and /opt/jmx-rules.yaml.
  # Defaults to kraftlet for a vendor's image. Rules that are mounted at /opt/jmx-rules.yaml are always used.
  jmxFrom: ""
  # A PodMonitor for the Prometheus operator, which selects it by `labels`.
  podMonitor:
    enabled: false
    labels: {}
