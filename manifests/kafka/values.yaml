# The settings of the cluster: `kraftlet schema`, or docs/reference/settings.md. The chart adds the names and the pools. The quorum is
# dynamic, and certificates come from kraftlet's signer unless they name a source.
settings:
  kafkaVersion: "4.4.0"
  # A list in your values replaces this one.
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

# Listeners beside those, such as [{name: PARTNERS, port: 9094, for: [clients]}].
extraListeners: []

# The name of a Secret that the SCRAM logins follow. Each key is a user, and its value the password: docs/how-to/sasl.md.
scramSecret: ""

# The name of the cluster and of its objects is fullnameOverride, or that of the release followed by nameOverride. It cannot change later.
# As a dependency, the chart also takes `enabled` for its condition, global.imageRegistry and global.imagePullSecrets.
nameOverride: ""
fullnameOverride: ""

# For all objects. The labels also go on the pods.
# The chart sets app, pool, broker, controller, and app.kubernetes.io/name, instance and managed-by itself.
commonLabels: {}
commonAnnotations: {}
# For the ConfigMap with the settings, such as kraftlet.dev/accept.
settingsAnnotations: {}

image:
  registry: ""
  repository: apache/kafka
  # Without a digest, by default settings.kafkaVersion.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  # Whose layout the image has: apache, confluent, bitnami, kubedb or strimzi. By default the vendor in its name, or else apache.
  profile: ""

# Such as [{name: registry}], for the images of Kafka and of kraftlet. image.pullSecrets means the same.
imagePullSecrets: []

serviceAccount:
  create: true
  # By default the name of the cluster.
  name: ""
  annotations: {}
  # Whether the containers get a token for the API server. kraftlet does not need that.
  automount: false
  # Whether a Role lets the agents watch their own settings. Without it, a commit takes up to two minutes to reach them.
  watchSettings: true

# Requests and limits of kraftlet's init container and sidecar, merged into their defaults: docs/reference/annotations.md.
agentResources: {}

# The timing of Kafka's readiness probe: initialDelaySeconds, periodSeconds (5), timeoutSeconds (2), failureThreshold (3), successThreshold.
readinessProbe: {}

# For Kafka's container, if a policy requires one. Kafka needs none, and a probe can kill a broker that is only slow.
livenessProbe: {}

# Stops all nodes, and keeps their disks: docs/how-to/stop-enlarge-remove.md.
stopped: false

# Each pool is a StatefulSet. It has the name of the cluster, followed by the pool's `name` if it has one. A pool can also have
# `nodeIds` and `rack` as in the settings, and its own value for each key from `replicas` to `extraContainers`.
# Its cpu, memory and resources are merged into the common ones. Each other value replaces the common one as a whole.
pools:
- roles: [broker, controller]

replicas: 3
cpu: 500m
# The request and the limit. Half of it is the heap.
memory: 4Gi
# Requests and limits of Kafka's container, in place of `cpu` and `memory` or beside them. One amount of memory counts for both.
resources: {}
# Kubernetes cannot change these three in an existing StatefulSet. Run `kubectl kraftlet enlarge` before you raise a size.
# The class "-" means none.
storage: 10Gi
storageClassName: ""
# Further disks. Kafka uses those in settings.storage.logDirs, as in examples/two-disks.yaml.
extraVolumeClaimTemplates: []

# How long a pod must have been ready before the next one stops. Set 60 in production, so that DNS caches expire: docs/production.md.
minReadySeconds: 0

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
# Set KAFKA_HEAP_OPTS, CLASSPATH, and with metrics.jmx KAFKA_OPTS in `env`. The chart and kraftlet set them there, which hides those of envFrom.
envFrom: []
volumes: []
volumeMounts: []
# They run before kraftlet's init container.
initContainers: []
extraContainers: []

networkPolicy:
  enabled: true
  # The peers that may connect to the listeners for clients; by default all. They also need a certificate or a login.
  # Node ports and load balancers need an ipBlock: the clients with externalTrafficPolicy Local, or else the machines. A gateway needs its pods.
  clients: []
  # Further rules, as for the ports of extraContainers.
  extraIngress: []
  # For a namespace that denies egress. The pods may then connect only to DNS, each other, the signer, and what the next two values allow.
  egress: false
  # The ports of the API server, at any address. To allow only its addresses, set [] here and add a rule to extraEgress.
  # A key without a value gives the default.
  apiServerPorts: [443, 6443, 8443, 16443]
  # Further rules, as for tiered storage or an OAuth server.
  extraEgress: []

# A Service for each broker, for clients outside Kubernetes.
external:
  # The name of a listener with an advertisedHost; by default there are no such Services.
  listener: ""
  # NodePort, LoadBalancer, or ClusterIP behind a gateway, an Ingress or a Route.
  type: NodePort
  # The node port of a broker is this number plus its node id. If your Kubernetes has node ports above 32767, set lastNodePort too.
  firstNodePort: 30100
  # {pod}, {ordinal}, {nodeId} and sums such as {41+ordinal} in a value are replaced.
  annotations: {}
  # As in a Service. An address with {hostIp} always gets the policy Local.
  externalTrafficPolicy: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  # The peers that the NetworkPolicy admits to this listener, in place of networkPolicy.clients.
  clients: []
  # With ClusterIP: the Gateways to which a TLSRoute for each broker is attached.
  parentRefs: []
  # With ClusterIP: an Ingress for each broker, with ingress-nginx's annotation for TLS passthrough. Add that of another controller.
  ingress:
    enabled: false
    className: ""
    annotations: {}
  # With ClusterIP: an OpenShift Route with TLS passthrough for each broker.
  route:
    enabled: false
    annotations: {}
  # One address for bootstrap.servers, which leads to the ready brokers. It gets the same kinds of objects as a broker.
  bootstrap:
    # Its DNS name, IP address or "{hostIp}", which is added to the listener's certificate; by default there is no such address.
    host: ""
    # With 0, firstNodePort minus 1.
    nodePort: 0
    # In addition to the annotations above that are the same for all brokers.
    annotations: {}

# Further external listeners. An entry has the keys of `external`, and inherits none of its values. It needs `listener` and `type`.
extraExternal: []

metrics:
  # The namespace from which the NetworkPolicy lets Prometheus connect.
  namespace: monitoring
  # Whether Kafka serves its own metrics on port 9404, with the Prometheus JMX exporter.
  jmx: false
  # `kraftlet` brings the exporter, or the `image` has /opt/jmx-agent.jar and /opt/jmx-rules.yaml. By default kraftlet for a vendor's
  # image. Rules that are mounted at /opt/jmx-rules.yaml are always used.
  jmxFrom: ""
  # For the Prometheus operator, which selects it by `labels`.
  podMonitor:
    enabled: false
    labels: {}
