# Values for the keys of manifests/kafka/values.schema.json. The longest entry that is the end of a key applies to it.
# Booleans and enumerations take their values from the schema. An entry that ends in [] has items for a list of objects.

# Metadata
nameOverride: [orders]
fullnameOverride: [orders]
commonLabels: [{team: a}, {team: b, tier: "1"}, {app: other}]
podLabels: [{colour: red}, {shape: "true"}]
labels: [{release: prometheus}]
commonAnnotations: [{example.com/owner: "a: b"}, {argocd.argoproj.io/sync-wave: "3"}]
settingsAnnotations: [{example.com/note: "1"}]
podAnnotations: [{example.com/scrape: "yes"}, {kraftlet.dev/user: assigned}, {kraftlet.dev/user: nobody}]
annotations: [{example.com/host: "{pod}.example.com"}, {argocd.argoproj.io/sync-options: Validate=false}]

# The image. No pod of a test may pull one.
pullPolicy: [Never]
registry: ["localhost:5000"]
imageRegistry: ["localhost:5001/mirror"]
repository: [localhost/bitnami/kafka, localhost/team/kafka, localhost/confluentinc/cp-kafka]
tag: [4.4.0-1, 4.3.1]
digest: ["sha256:7d61f737fd661610ccc14aea79764faa1ea94a340cbc8f0029b3d2edea3d80c1"]
imagePullSecrets: [[{name: first}]]
global.imagePullSecrets: [[second]]
pullSecrets: [[third]]

# Pools and pods
pools[]:
- {name: more, roles: [broker], nodeIds: {first: 2000}, replicas: 2}
- {name: voters, roles: [controller], nodeIds: {first: 4000}, replicas: 2}
- {name: other, roles: [broker]}
pools[].name: [other]
roles: [[broker], [controller], [broker, controller]]
first: [5, 3000]
last: [499, 2499]
rack: [a, "r{ordinal}"]
replicas: [1, 2, 3, 4, 5, 7]
minReadySeconds: [60]
cpu: [50m, 200m, 2]
memory: [1Gi, 2Gi]
requests.cpu: [100m, 3]
requests.memory: [3Gi, 6Gi]
limits.memory: [5Gi]
ephemeral-storage: [2Gi, 3Gi]
storage: [20Gi]
storageClassName: [missing-too]
extraVolumeClaimTemplates:
- [{metadata: {name: third}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
nodeSelector: [{disk: fast}, {zone: a}]
tolerations: [[{key: kafka, operator: Exists}], [{key: other, operator: Exists}]]
affinity:
- nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: Exists}]}]}}
topologySpreadConstraints: [[{topologyKey: rack, maxSkew: 2, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {a: b}}}]]
priorityClassName: [commits]
podSecurityContext: [{fsGroup: 2000}, {runAsUser: 0}]
securityContext: [{readOnlyRootFilesystem: true}, {runAsUser: 1234}]
env: [[{name: KAFKA_OPTS, value: -Da=b}], [{name: KAFKA_NUM_PARTITIONS, value: "3"}], [{name: KAFKA_NODE_ID, value: "1"}]]
envFrom: [[{configMapRef: {name: variables}}]]
volumes: [[{name: files, secret: {secretName: others}}], [{name: data, emptyDir: {}}]]
volumeMounts: [[{name: files, mountPath: /etc/files, readOnly: true}], [{name: files, mountPath: /etc/elsewhere}]]
initContainers: [[{name: prepare, image: localhost/tool, imagePullPolicy: Never}]]
extraContainers: [[{name: logs, image: localhost/tool, imagePullPolicy: Never}]]
livenessProbe: [{exec: {command: ["true"]}}]
readinessProbe.failureThreshold: [6]
readinessProbe.initialDelaySeconds: [20]
readinessProbe.periodSeconds: [10]
readinessProbe.successThreshold: [2]
readinessProbe.timeoutSeconds: [5]
serviceAccount.name: [tiering]

# Network. The checker's client is in the namespace shop.
networkPolicy.clients: [[{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]]
extraIngress: [[{ports: [{port: 8080}]}]]
metrics.namespace: [observability]
listener: [CLIENT, EXTERNAL, PARTNERS]
external.listener: ["", EXTERNAL, PARTNERS]
external.clients: [[{ipBlock: {cidr: 198.51.100.0/24}}, {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]]
extraExternal: [[{listener: PARTNERS, type: LoadBalancer}]]
firstNodePort: [30200]
lastNodePort: [30101]
loadBalancerClass: [example.com/internal]
loadBalancerSourceRanges: [[198.51.100.0/24]]
parentRefs: [[{name: other}]]
className: [nginx]
bootstrap.host: [bootstrap.example.com]
nodePort: [30050]
apiServerPorts: [[7443]]
extraEgress: [[{ports: [{port: 9000}]}]]

# Listeners
listeners[]:
- {name: SECOND, port: 9096, for: [controllers]}
- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}
extraListeners[]: [{name: PARTNERS, port: 9097, for: [clients], advertisedHost: "{pod}.example.org"}]
listeners[].name: [RENAMED]
extraListeners[].name: [RENAMED]
port: [9192, 9640]
for: [[clients], [brokers], [brokers, clients], [controllers]]
advertisedHost: ["{pod}.example.net"]
advertisedPort: [8443, "{30200+nodeId}"]
certificate: [other]
saslMechanisms: [[SCRAM-SHA-256], [SCRAM-SHA-512, SCRAM-SHA-256]]

# Certificates
commonName: [other-name]
crls: [[/etc/files/crl.pem]]
trust: [[/etc/files/root.crt], [/etc/unmounted/root.crt]]
keyAlgorithm: [rsa-2048]
lifetime: [10d]
names: [["{pod}.example.net"]]
renewBeforePercentage: [40]
storePasswordFile: [/etc/files/store]
folder: [/etc/files]
issuer: [{name: kafka}]
issuer.name: [other]
issuer.group: [example.com]
issuer.kind: [ClusterIssuer]
signerName: [example.com/nodes]
secret.name: [node-certificate]
address: ["signer.example.com:9643"]

# Logins and clients
sasl: [{mechanism: SCRAM-SHA-512, username: agent, passwordFile: /etc/files/agent}]
username: [watcher]
passwordFile: [/etc/files/other]
scramUsers[]: [{name: first, mechanism: SCRAM-SHA-512, passwordFile: /etc/files/first}]
scramUsers[].name: [second]
iterations: [8192]
scramSecret: [kafka-users]
scramUsersFolder: [/etc/users]
topics: [[{name: declared}], [{name: declared, partitions: 2, config: {retention.ms: 2592000000}}], [{name: "a b"}],
  [{name: declared, config: {retention.ms: 3600000}}]]
approvals: [[{resource: topic/declared, from: {partitions: "1"}, to: {partitions: "2"}, expires: "2020-01-01"}]]
teams:
- {search: {topics: [{name: queries}], allow: [{principal: "User:CN=search", produce: [queries]}]}}
- {search: {topics: [{name: queries, config: {retention.ms: 3600000}}]}, billing: {topics: [{name: invoices, partitions: 0}]}}
- {search: {approvals: [{resource: topic/queries, from: {retention.ms: default}, to: {retention.ms: "3600000"}, expires: "2020-01-01"}]}}
- {search: {topics: [{name: queries}]}, billing: {topics: [{name: queries}]}}
superUsers: [["User:CN=admin"], [CN=admin]]
allow[]: [{namespace: shop, serviceAccount: audit}]
allow[].namespace: [billing]
principal: ["User:billing", billing]
produce: [[orders], ["orders-*", "a b"]]
consume: [["*"]]
groups: [[shop]]
transactionalIds: [["shop-*"]]
manage: [["shop-*"]]
allow[].serviceAccount: ["*"]

# Other settings
agent.port: [9650]
ordersPort: [9651]
terminationGracePeriodSeconds: [600]
bindHost: [0.0.0.0]
host: ["{pod}.{service}.{namespace}.svc"]
clusterDomain: [other.local]
clusterId: [q0vKzSbHQm6oXGrJv8mYmA]
kafkaVersion: [4.3.1, 3.9.2, 3.7.2]
metadataVersion: ["3.9"]
throttleBytesPerSecond: [1000000]
properties.all: [{log.retention.hours: 100}, {log.retention.huors: 1}, {node.id: 1}]
properties.broker: [{num.replica.fetchers: 2}, {delete.topic.enable: false}, {min.insync.replicas: 1}]
properties.controller: [{num.io.threads: 3}]
properties.combined: [{log.retention.hours: 50}]
propertiesFolder: [/etc/files]
runFolder: [/run/other]
initialControllers[]: [{nodeId: 0, directoryId: JEXY6aqzQY-32P5TStzaFg}]
nodeId: [1]
directoryId: [Xk3vXo2uTwq9ZQbn0eM1Jw]
formatEmptyDiskOf: [[events-0], [events-broker-1]]
logDirs:
- [/var/lib/kafka/data/other]
- [/var/lib/kafka/data/log, /var/lib/kafka/data/more]
- [/var/lib/kafka/data/log, /unmounted/log]
metadataLogDir: [/var/lib/kafka/data/metadata]
