# What people write into the values of manifests/kafka, for the release `events`. `refusal` is a text in Helm's error, and `warning` one
# in a warning of `kraftlet inject`. `want` has values in the injected objects, by kind, name and JSON pointer.
# `note` is a text in Helm's notes. `recipe` is a heading in docs/recipes.md, whose values must also cause no warning.
# POD stands for StatefulSet/events/spec/template.

# Images
- values: {image: {repository: bitnamilegacy/kafka, tag: 4.4.0-debian-12-r1}}
  want: {POD/spec/containers/0/command/0: /opt/bitnami/kafka/bin/kafka-server-start.sh, POD/spec/securityContext/runAsUser: 1001}
- values: {image: {repository: mirror.example.com/cp-kafka, tag: 8.4.0}}
  want: {POD/spec/containers/0/command/0: /usr/bin/kafka-server-start}
- values: {image: {repository: gcp-project/own}}
  want: {POD/spec/containers/0/command/0: /opt/kafka/bin/kafka-server-start.sh}
- values: {image: {registry: "[2001:db8::1]:5000", digest: "sha256:0a"}}
  want: {POD/spec/containers/0/image: "[2001:db8::1]:5000/apache/kafka@sha256:0a"}
- values:
    global: {imageRegistry: mirror.example.com/, imagePullSecrets: a}
    image: {repository: other.example.com/apache/kafka, pullSecrets: [{name: a}, b]}
  want: {POD/spec/containers/0/image: "mirror.example.com/apache/kafka:4.4.0", POD/spec/imagePullSecrets: [{name: a}, {name: b}]}
- {values: {image: {repository: confluentinc/cp-kafka}}, refusal: set image.tag}
- {values: {image: {repository: confluentinc/confluent-local}}, refusal: "is unknown: set image.profile"}
- {values: {image: {repository: apache/kafka-native}}, refusal: neither a JVM}
- {values: {image: {profile: confluent}}, refusal: set image.repository}
- {values: {image: {tag: "sha256:0a"}}, refusal: /image/tag}
- {values: {image: "apache/kafka:4.4.0"}, refusal: "expected image: {repository: apache/kafka, tag: \"4.4.0\"}"}

# Names and metadata
- values: {fullnameOverride: orders}
  want: {StatefulSet/orders/spec/serviceName: orders, Service/events/kind: null, ServiceAccount/events/kind: null}
- values: {nameOverride: kafka, enabled: true}
  want: {Service/events-kafka-bootstrap/spec/selector/app: events-kafka}
- values: {fullnameOverride: "no"}
  want: {StatefulSet/no/spec/selector/matchLabels: {app: "no", pool: "no"}}
- {values: {enabled: false}, refusal: "condition: kraftlet-kafka.enabled"}
- values: {commonLabels: {team: "1"}, commonAnnotations: {note: "a\n---\nkind: Secret", argocd.argoproj.io/sync-wave: "3"}}
  want:
    POD/metadata/labels/team: "1"
    PodDisruptionBudget/events/metadata/labels/team: "1"
    StatefulSet/events/spec/volumeClaimTemplates/0/metadata: {name: data}
    Service/events/metadata/annotations/note: "a\n---\nkind: Secret"
    ConfigMap/events/metadata/annotations/argocd.argoproj.io~1sync-wave: "2"
- values: {annotations: {argocd.argoproj.io/sync-options: Delete=false}}
  want: {StatefulSet/events/metadata/annotations/argocd.argoproj.io~1sync-options: "Delete=false,PruneLast=true"}
- {values: {commonLabels: {app: shop}}, refusal: commonLabels.app has no effect}
- {values: {podLabels: {team: two words}}, refusal: /podLabels/team}
- values: {podLabels: {istio.io/dataplane-mode: none}}
  want: {POD/metadata/labels/istio.io~1dataplane-mode: none}

# The service account
- values: {serviceAccount: {annotations: {role: tiering}}}
  want: {ServiceAccount/events/metadata/annotations/role: tiering}
- values: {serviceAccount: {create: false, name: own}, settings: {agent: {events: true}}}
  want: {POD/spec/serviceAccountName: own, RoleBinding/events/subjects/0/name: own, ServiceAccount/own/kind: null}
- {values: {serviceAccount: {create: false}}, refusal: set serviceAccount.name}
- {values: {serviceAccount: {create: false, name: own, annotations: {a: b}}}, warning: "serviceAccount.annotations, without"}

# Resources
- values: {resources: {limits: {cpu: 2, memory: 2Gi}}, agentResources: {requests: {cpu: 50m, memory: 32Mi}, limits: {cpu: 1}}}
  want:
    POD/spec/containers/0/resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {cpu: 2, memory: 2Gi}}
    POD/spec/initContainers/0/resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {cpu: 1, memory: 64Mi}}
- values: {memory: null, resources: {limits: {memory: 8Gi}}, pools: [{roles: [broker, controller], memory: 2Gi}]}
  want: {POD/spec/containers/0/resources/limits/memory: 2Gi}
- {values: {resources: {limits: {cpu: 0.4}}}, refusal: requests 500m of cpu}
- {values: {resources: {requests: {memory: 1Gi}, limits: {memory: 1G}}}, refusal: requests 1Gi of memory}
- {values: {memory: 2Gi, resources: {limits: {memory: 3Gi}}}, refusal: memory has no effect}
- values: {envFrom: [{configMapRef: {name: jvm}}], env: [{name: KAFKA_HEAP_OPTS, valueFrom: {configMapKeyRef: {name: jvm, key: heap}}}]}
  want: {POD/spec/containers/0/env/0/valueFrom/configMapKeyRef/key: heap, POD/spec/containers/0/env/1/name: CLASSPATH}

# Pools, containers and disks
- values: {podAnnotations: {kraftlet.dev/user: assigned}, pools: [{roles: [broker, controller], podAnnotations: {a: b}}]}
  warning: "podAnnotations.kraftlet.dev/user, in events, whose own podAnnotations replaces it"
- values: {env: [{name: A}], pools: [{roles: [broker, controller], env: [{name: B}]}]}
  warning: "A of env, in events"
- values: {nodeSelector: {disk: fast}, pools: [{roles: [broker, controller], nodeSelector: {}}]}
  want: {POD/spec/nodeSelector: null, StatefulSet/events/metadata/annotations/kraftlet.dev~1unused-values: null}
- {values: {global: {storageClass: fast}}, warning: "this value has no effect: global.storageClass"}
- {values: {securityContext: {enabled: false}}, warning: securityContext.enabled}
- {values: {topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone}]}, warning: "such as {matchLabels: {pool: events}}"}
- {values: {initContainers: [{name: chown, image: a, securityContext: {runAsUser: 0}}]}, refusal: "set runAsNonRoot: false"}
- values: {initContainers: [{name: chown, image: a, securityContext: {runAsUser: 0, runAsNonRoot: false}}]}
  want: {POD/spec/initContainers/0/name: chown}
- values: {initContainers: [{name: first, image: a}], extraContainers: [{name: logs, image: b}], envFrom: [{secretRef: {name: c}}]}
  want: {POD/spec/initContainers/0/name: first, POD/spec/containers/1/name: logs, POD/spec/containers/0/envFrom/0/secretRef/name: c}
- values: {storageClassName: "-"}
  want: {StatefulSet/events/spec/volumeClaimTemplates/0/spec/storageClassName: ""}
- {values: {volumes: [{name: data, persistentVolumeClaim: {claimName: restored}}]}, refusal: a PVC named data-events-0}
- {values: {volumeMounts: [{name: typo, mountPath: /a}]}, refusal: volumeMounts names typo}
- {values: {extraContainers: [{name: kraftlet, image: a}]}, refusal: a second container kraftlet}
- values: {extraVolumeClaimTemplates: [{metadata: {name: b}, spec: {accessModes: [], resources: {}}}]}
  refusal: no container mounts the PVC b
- values:
    extraVolumeClaimTemplates: [{metadata: {name: b}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
    volumeMounts: [{name: b, mountPath: /var/lib/kafka/extra}]
  warning: b of extraVolumeClaimTemplates, in events
- values:
    extraVolumeClaimTemplates: [{metadata: {name: b}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
    volumeMounts: [{name: b, mountPath: /data}]
  warning: b of extraVolumeClaimTemplates, in events
- values:
    extraVolumeClaimTemplates: [{metadata: {name: b}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
    volumeMounts: [{name: b, mountPath: /opt/kafka/logs}]
  want: {StatefulSet/events/metadata/annotations/kraftlet.dev~1unused-values: null}
- values:
    extraVolumeClaimTemplates: [{metadata: {name: b}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
    volumeMounts: [{name: b, mountPath: /dumps/}]
    env: [{name: KAFKA_OPTS, value: "-XX:HeapDumpPath=/dumps"}]
  want: {StatefulSet/events/metadata/annotations/kraftlet.dev~1unused-values: null}
- {values: {podSecurityContext: {fsGroup: 7}}, want: {POD/spec/securityContext/fsGroupChangePolicy: OnRootMismatch}}
- {values: {podSecurityContext: {fsGroupChangePolicy: Always}}, want: {POD/spec/securityContext/fsGroupChangePolicy: Always}}

# Access
- {values: {networkPolicy: {clients: [{podSelector: {app: shop}}]}}, refusal: /networkPolicy/clients/0/podSelector}
- values:
    external: {listener: OUT, type: ClusterIP, parentRefs: [{name: kafka}, {group: "", kind: Service, name: mesh}]}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "b{nodeId}.example.com", advertisedPort: 443}]
  want:
    Service/events-1-external/spec/type: ClusterIP
    Service/events-1-external/spec/publishNotReadyAddresses: true
    TLSRoute/events-1/spec/hostnames: [b1.example.com]
    TLSRoute/events-1/spec/rules/0/backendRefs: [{group: "", kind: Service, name: events-1-external, port: 9094, weight: 1}]
    TLSRoute/events-1/spec/parentRefs:
    - {group: gateway.networking.k8s.io, kind: Gateway, name: kafka}
    - {group: "", kind: Service, name: mesh}
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  want: {Service/events-2-external/spec/ports: [{name: out, port: 443, targetPort: 9094}]}
- {values: {external: {listener: CLIENT, type: LoadBalancer}}, refusal: set an advertisedHost}
- {values: {external: {type: LoadBalancer}}, refusal: external has no effect}
- {values: {external: {loadBalancerClass: internal}}, refusal: which opens a port on each machine}
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}-external.prod.svc"}]
  warning: unless its clients can reach events-0-external.prod.svc
- values:
    external: {listener: OUT}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com}]
  refusal: 'or set advertisedPort: "{30100+nodeId}"'
- values:
    external: {listener: OUT, type: LoadBalancer, annotations: {address: "192.0.2.{41+nodeId}"}, bootstrap: {host: 192.0.2.40}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "192.0.2.{41+nodeId}"}]
  warning: external.annotations.address, for the bootstrap address
- values:
    settings: {authorizer: none}
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", clientAuth: none}]
  note: listener OUT is exposed without authentication
- {values: {settings: {certificates: {node: {source: {secret: {name: a}}}}}}, note: "must contain these names:\n    *.events.prod.svc.cluster.local\n    events-bootstrap.prod.svc."}
- {values: {settings: {certificates: {node: {names: [events-kafka-bootstrap.prod.svc]}}}}, note: '["events-kafka-bootstrap.prod.svc"]'}
- {values: {settings: {certificates: {node: {source: null}}}}, refusal: /settings/certificates/node/source}
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com}]
  refusal: two brokers would advertise kafka.example.com
- values:
    external: {listener: OUT}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{30100+nodeId}"}]
    pools: [{roles: [broker, controller], nodeIds: {first: 3000}}]
  refusal: the node port 33100
- values:
    external: {listener: OUT, firstNodePort: 27100}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{27100+nodeId}"}]
    pools: [{roles: [broker, controller], nodeIds: {first: 3000}}]
  want: {Service/events-1-external/spec/ports/0/nodePort: 30101}
- values:
    external:
      listener: OUT
      type: LoadBalancer
      annotations: {address: "192.0.2.{41+ordinal}", name: "{ pod }-{nodeId * 010 - 1}", text: '{"a": "b{2}"}'}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "192.0.2.{41+ordinal}"}]
  want:
    Service/events-2-external/metadata/annotations/address: 192.0.2.43
    Service/events-2-external/metadata/annotations/name: events-2-19
    Service/events-2-external/metadata/annotations/text: '{"a": "b{2}"}'
    StatefulSet/events/metadata/annotations/kraftlet.dev~1unused-values: null
- values:
    external: {listener: OUT, type: LoadBalancer, annotations: {address: "192.0.2.{41+index}"}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}]
  warning: "{41+index} in external.annotations.address"
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}]
    networkPolicy: {clients: [{podSelector: {}}], extraIngress: [{ports: [{port: 8080}]}]}
  warning: networkPolicy.clients admits only pods to port 9094
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}]
    networkPolicy: {clients: [{podSelector: {}}, {ipBlock: {cidr: 192.0.2.0/24}}]}
  want: {StatefulSet/events/metadata/annotations/kraftlet.dev~1unused-values: null}
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}]
    networkPolicy: {clients: [{podSelector: {}}], extraIngress: [{ports: [{port: 9094}]}]}
  want: {StatefulSet/events/metadata/annotations/kraftlet.dev~1unused-values: null}
- values: {settings: {clients: {allow: [{namespace: kube-system, serviceAccount: shipper, produce: [logs]}]}}}
  warning: the namespace kube-system, where the webhook adds no sidecar

# Proxies, and the bootstrap address outside Kubernetes
- values:
    external: {listener: OUT, type: LoadBalancer, bootstrap: {host: "2001:db8::5"}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  note: "outside Kubernetes: [2001:db8::5]:443"
- values:
    external: {listener: OUT, firstNodePort: 31200, bootstrap: {host: kafka.example.com}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{7100+nodeId}"}]
  want:
    Service/events-2-external/spec/ports/0/nodePort: 31202
    Service/events-bootstrap-external/spec/ports/0/nodePort: 31199
    Service/events-bootstrap-external/spec/publishNotReadyAddresses: null
- values:
    external: {listener: OUT}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{7100+nodeId}"}]
  warning: unless a proxy maps the advertised port 7100 of events-0 to its node port 30100
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{7100+nodeId}"}]
  want: {Service/events-2-external/spec/ports/0/port: 7102}
- values:
    external: {listener: OUT, firstNodePort: 30000, bootstrap: {host: kafka.example.com}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{7100+nodeId}"}]
  refusal: the node port 29999
- values:
    external: {listener: OUT, bootstrap: {host: kafka.example.com, nodePort: 30101}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{7100+nodeId}"}]
  refusal: set a free port in external.bootstrap.nodePort
- values:
    external:
      listener: OUT
      type: LoadBalancer
      loadBalancerSourceRanges: [192.0.2.0/24]
      annotations: {internal: "true", address: "192.0.2.{41+ordinal}", name: "{pod}"}
      bootstrap: {host: kafka.example.com, annotations: {name: all}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  want:
    Service/events-bootstrap-external/spec/loadBalancerSourceRanges: [192.0.2.0/24]
    Service/events-bootstrap-external/spec/ports/0/port: 443
    Service/events-bootstrap-external/metadata/annotations/internal: "true"
    Service/events-bootstrap-external/metadata/annotations/address: null
    Service/events-bootstrap-external/metadata/annotations/name: all
    Service/events-0-external/metadata/annotations/name: events-0
- values:
    external: {listener: OUT, loadBalancerSourceRanges: [192.0.2.0/24]}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  refusal: does not restrict clients
- values:
    external: {listener: OUT, type: ClusterIP, route: {enabled: true}, bootstrap: {host: kafka.example.com}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  want:
    Route/events-1/metadata/annotations/kraftlet.dev~1serves: pod/events-1
    Route/events-1/spec/host: events-1.example.com
    Route/events-1/spec/tls/termination: passthrough
    Route/events-1/spec/port/targetPort: out
    Route/events-bootstrap/spec/to/name: events-bootstrap-external
- values:
    external: {listener: OUT, type: ClusterIP, ingress: {enabled: true}, bootstrap: {host: kafka.example.com}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  note: '"events-2.example.com","kafka.example.com"]'
- values:
    external: {listener: OUT, type: ClusterIP, ingress: {enabled: true}, bootstrap: {host: events-0.example.com}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  refusal: which is the address of a broker
- values:
    external: {listener: OUT, ingress: {enabled: true}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", advertisedPort: 443}]
  refusal: would let clients bypass external.ingress
- values:
    external: {listener: OUT, type: ClusterIP, ingress: {enabled: true}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}]
  warning: "set advertisedPort: 443"
- values:
    external: {listener: OUT, type: ClusterIP, ingress: {enabled: true}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com", securityProtocol: PLAINTEXT}]
  refusal: expected SSL or SASL_SSL

# Whether the notes and kraftlet report that all clients of a further listener are denied
- {denied: true, listener: {securityProtocol: PLAINTEXT}, settings: {}}
- {denied: true, listener: {clientAuth: none}, settings: {superUsers: ["User:CN=admin"]}}
- {denied: false, listener: {clientAuth: requested}, settings: {superUsers: ["User:CN=admin"]}}
- {denied: false, listener: {securityProtocol: PLAINTEXT, clientAuth: none}, settings: {authorizer: none}}
- {denied: false, listener: {securityProtocol: PLAINTEXT}, settings: {clients: {allow: [{principal: "User:ANONYMOUS", produce: [a]}]}}}
- {denied: false, listener: {securityProtocol: PLAINTEXT}, settings: {clients: {allow: [{principal: "User:*", produce: [a]}]}}}
- {denied: false, listener: {securityProtocol: PLAINTEXT}, settings: {properties: {all: {allow.everyone.if.no.acl.found: true}}}}
- {denied: false, listener: {securityProtocol: PLAINTEXT}, settings: {properties: {all: {authorizer.class.name: com.example.Opa}}}}
- {denied: true, listener: {securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}, settings: {superUsers: ["User:CN=admin"]}}
- {denied: false, listener: {securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}, settings: {superUsers: ["User:admin"]}}
- {denied: true, listener: {}, settings: {clients: {allow: [{namespace: a, serviceAccount: b, produce: null}]}}}
- {denied: true, listener: {advertisedHost: "{pod}.example.com"}, settings: {}}
- {denied: false, listener: {}, settings: {clients: {allow: [{namespace: a, serviceAccount: b, produce: [a]}]}}}
- {values: {settings: {clients: {allow: null}}}, note: Kafka denies all clients of listener CLIENT}
- {values: {settings: {clients: {allow: null}}}, want: {ConfigMap/events/kind: ConfigMap}}
- values: {settings: {scramUsers: [{name: a, mechanism: SCRAM-SHA-256, passwordFile: /a}]}}
  note: "--add-config 'SCRAM-SHA-256=[password=PASSWORD]'"

# Placement and policies
- values:
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: a, labelSelector: {matchLabels: {strimzi.io/cluster: events}}}]
  warning: affinity.podAntiAffinity, for spreading events
- values:
    podLabels: {team: a}
    affinity:
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
        - {weight: 1, podAffinityTerm: {topologyKey: a, labelSelector: {matchExpressions: [{key: team, operator: In, values: [a]}]}}}
  want: {StatefulSet/events/metadata/annotations/kraftlet.dev~1unused-values: null}
- values: {topologySpreadConstraints: [{labelSelector: {matchExpressions: [{key: strimzi.io/name, operator: Exists}]}}]}
  warning: topologySpreadConstraints, in events
- values: {settings: {agent: {port: 9650}}, livenessProbe: {exec: {command: ["true"]}}}
  want: {POD/spec/containers/0/readinessProbe/httpGet/port: 9650, POD/spec/containers/0/livenessProbe/exec/command: ["true"]}
- values: {readinessProbe: {initialDelaySeconds: 20, successThreshold: 2, periodSeconds: null}}
  want:
    POD/spec/containers/0/readinessProbe:
      {httpGet: {path: /readyz, port: 9640}, initialDelaySeconds: 20, successThreshold: 2, periodSeconds: 5, timeoutSeconds: 2, failureThreshold: 3}
- {values: {readinessProbe: {tcpSocket: {port: 9092}}}, refusal: tcpSocket}
- {values: {readinessProbe: {periodSeconds: 0}}, refusal: /readinessProbe/periodSeconds}
- values: {networkPolicy: {egress: true, apiServerPorts: [], extraEgress: [{ports: [{port: 9000}]}]}}
  want: {NetworkPolicy/events/spec/egress/3: {ports: [{port: 9000}]}}
- {values: {networkPolicy: {extraEgress: [{}]}}, warning: networkPolicy.extraEgress}

# The addresses of the machines
- values:
    external: {listener: OUT, bootstrap: {host: "{hostIp}"}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{hostIp}", advertisedPort: "{30100+nodeId}"}]
  want:
    Service/events-2-external/spec/externalTrafficPolicy: Local
    Service/events-2-external/spec/ports/0/nodePort: 30102
    Service/events-bootstrap-external/spec/externalTrafficPolicy: Local
    POD/spec/initContainers/0/env/7: {name: POD_HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
- values:
    external: {listener: OUT, bootstrap: {host: kafka.example.com}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{ hostIp }", advertisedPort: "{30100+nodeId}"}]
  want:
    Service/events-0-external/spec/externalTrafficPolicy: Local
    Service/events-bootstrap-external/spec/externalTrafficPolicy: null
- values:
    external: {listener: OUT, bootstrap: {host: kafka.example.com}}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{hostIp}", advertisedPort: "{30100+nodeId}"}]
  note: '["kafka.example.com"]'
- values:
    external: {listener: OUT}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{hostIp}"}]
  refusal: 'on one machine would advertise {hostIp}:9094 on external.listener OUT: set advertisedPort: "{30100+nodeId}"'
- values:
    external: {listener: OUT, externalTrafficPolicy: Cluster}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{hostIp}", advertisedPort: "{30100+nodeId}"}]
  refusal: without external.externalTrafficPolicy
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners: [{name: OUT, port: 9094, for: [clients], advertisedHost: "{hostIp}", advertisedPort: "{30100+nodeId}"}]
  refusal: use external.type NodePort

# Kafka's own metrics
- {values: {metrics: {podMonitor: {enabled: true}}}, warning: "metrics.podMonitor, without metrics.jmx"}
- values: {metrics: {jmx: true}, env: [{name: KAFKA_OPTS, value: -Da=b}]}
  want:
    POD/spec/containers/0/env/1/value: -Da=b
    POD/spec/containers/0/env/5/value: >-
      -name kafkaServer -Dlog4j.configuration=file:/run/kraftlet/log4j.properties -Dlog4j2.configurationFile=/run/kraftlet/log4j2.properties
      -Dsun.net.inetaddr.ttl=3 -XX:MaxRAM=$(KRAFTLET_MEMORY_LIMIT) -javaagent:/run/kraftlet/jmx-agent.jar=9404:/run/kraftlet/jmx-rules.yaml
    POD/spec/initContainers/0/env/8: {name: KRAFTLET_JMX_EXPORTER, value: /usr/share/kraftlet}
- values: {metrics: {jmx: true}, image: {repository: team/kafka-with-jmx}}
  want:
    POD/spec/containers/0/env/1/value: ""
    POD/spec/containers/0/env/5/value: >-
      -name kafkaServer -Dlog4j.configuration=file:/run/kraftlet/log4j.properties -Dlog4j2.configurationFile=/run/kraftlet/log4j2.properties
      -Dsun.net.inetaddr.ttl=3 -XX:MaxRAM=$(KRAFTLET_MEMORY_LIMIT) -javaagent:/opt/jmx-agent.jar=9404:/opt/jmx-rules.yaml
    POD/spec/initContainers/0/env/8: null
- values: {metrics: {jmx: true}, env: [{name: KAFKA_OPTS, value: "-javaagent:/opt/jmx-agent.jar=$(PORT):/rules"}]}
  want: {POD/spec/containers/0/env/1/value: "-javaagent:/opt/jmx-agent.jar=$(PORT):/rules"}
- {values: {metrics: {jmx: true}, extraListeners: [{name: A, port: 9404, for: [clients]}]}, refusal: which metrics.jmx needs}

# A stopped cluster
- values: {stopped: true, pools: [{roles: [controller]}, {name: broker, roles: [broker], replicas: 4, nodeIds: {first: 1000}}]}
  want:
    StatefulSet/events/spec/replicas: 0
    StatefulSet/events-broker/spec/replicas: 0
    StatefulSet/events-broker/metadata/annotations/kraftlet.dev~1stopped-replicas: "4"
    ConfigMap/events/metadata/annotations/kraftlet.dev~1stopped: "true"
- {values: {pools: [{roles: [broker, controller], stopped: true}]}, refusal: stopped}
- {values: {stopped: "false"}, refusal: stopped}

# Properties
- values: {settings: {strictProperties: true, properties: {all: {max.request.size: 8000000}}}}
  warning: it is a key of clients, and brokers use message.max.bytes
- {values: {settings: {properties: {all: {log.cleaner.min.cleanable.ratio: 0.25}}}}, want: {ConfigMap/events/kind: ConfigMap}}

# JBOD beside dedicated controllers
- values:
    pools:
    - {name: c, roles: [controller]}
    - roles: [broker]
      nodeIds: {first: 100}
      extraVolumeClaimTemplates: [{metadata: {name: more}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
      volumeMounts: [{name: more, mountPath: /more}]
    settings: {storage: {logDirs: [/var/lib/kafka/data/log, /more/log]}}
  want: {StatefulSet/events-c/spec/volumeClaimTemplates/1: null, StatefulSet/events/spec/volumeClaimTemplates/1/metadata/name: more}

# Values that do not fit the nodes
- values: {affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: []}}}
  warning: the pods may share a machine
- values: {livenessProbe: {tcpSocket: {port: 9092}}, pools: [{name: c, roles: [controller]}, {roles: [broker], nodeIds: {first: 100}}]}
  warning: a controller does not listen on port 9092
- values: {settings: {properties: {all: {remote.log.storage.system.enable: true, remote.log.metadata.manager.listener.name: PLAINTEXT}}}}
  warning: the node has no listener PLAINTEXT

# Several external listeners
- values:
    external: {listener: OUT, type: LoadBalancer, annotations: {public: "yes"}}
    extraExternal: [{listener: OFFICE, type: ClusterIP, ingress: {enabled: true}, clients: [{ipBlock: {cidr: 192.0.2.0/24}}]}]
    extraListeners:
    - {name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}
    - {name: OFFICE, port: 9095, for: [clients], advertisedHost: "{pod}.example.org"}
  want:
    Service/events-2-external/spec/ports/0/targetPort: 9094
    Service/events-2-external-office/spec/ports/0/targetPort: 9095
    Service/events-2-external-office/metadata/annotations/public: null
    Ingress/events-2-office/spec/rules/0/http/paths/0/backend/service/name: events-2-external-office
    NetworkPolicy/events/spec/ingress/0: {ports: [{port: 9095}], from: [{ipBlock: {cidr: 192.0.2.0/24}}]}
    NetworkPolicy/events/spec/ingress/1: {ports: [{port: 9092}, {port: 9094}]}
- values:
    settings: {host: "{pod}.example.com"}
    external: {listener: CLIENT, type: LoadBalancer, clients: [{ipBlock: {cidr: 192.0.2.0/24}}]}
  want: {NetworkPolicy/events/spec/ingress/1/from/0/podSelector/matchLabels/app: events}
- values:
    external: {listener: OUT, type: LoadBalancer}
    extraListeners:
    - {name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}
    - {name: OFFICE, port: 9095, for: [clients], advertisedHost: "{pod}.example.org"}
  warning: advertisedHost of listener OFFICE, unless you provide its Services
- values:
    external: {listener: OUT}
    extraExternal: [{listener: OFFICE, type: NodePort}]
    extraListeners:
    - {name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}
    - {name: OFFICE, port: 9095, for: [clients], advertisedHost: "{pod}.example.org"}
  refusal: external and extraExternal[0] both have the node port 30100
- {values: {extraExternal: [{listener: OFFICE, type: NodePort}]}, refusal: "extraExternal[0].listener is OFFICE"}
- values:
    replicas: 1
    settings: {certificates: {node: {names: [former.example.net]}}}
    extraExternal: [{listener: OFFICE, type: LoadBalancer, bootstrap: {host: kafka.example.org}}]
    extraListeners:
    - {name: OUT, port: 9094, for: [clients], advertisedHost: "{pod}.example.com"}
    - {name: OFFICE, port: 9095, for: [clients], advertisedHost: "{pod}.example.org"}
  note: '["events-0.example.com","events-0.example.org","former.example.net","kafka.example.org"]'

# Recipes. `properties` are lines of server.properties.
- recipe: Let consumers read in their own zone
  properties: [replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector]
  want: {}
- recipe: Set tolerations for one pool
  properties: []
  want:
    StatefulSet/events-broker/spec/template/spec/tolerations/0/key: dedicated
    StatefulSet/events-broker/spec/template/spec/nodeSelector: {workload: kafka}
    StatefulSet/events-controller/spec/template/spec/tolerations: null
    StatefulSet/events-controller/spec/template/spec/nodeSelector: null
- recipe: Add a plaintext listener
  properties: []
  want: {Service/events-bootstrap/spec/ports/1/port: 9089}
- recipe: Restrict TLS versions and cipher suites
  properties: [ssl.enabled.protocols=TLSv1.3, "ssl.cipher.suites=TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256"]
  want: {}
- recipe: Write Kafka's logs as JSON
  properties: []
  want: {POD/spec/volumes/0/configMap/name: kafka-logging}
- recipe: Enable tiered storage
  properties: [remote.log.storage.system.enable=true, rsm.config.chunk.size=4194304, remote.log.metadata.manager.listener.name=INTERNAL]
  want: {}
- recipe: Put the metadata log on its own disk
  properties: [log.dirs=/var/lib/kafka/data/log, metadata.log.dir=/var/lib/kafka/metadata/log]
  want: {StatefulSet/events/spec/volumeClaimTemplates/1/metadata/name: metadata}
- recipe: Change the timing of the readiness probe
  properties: []
  want:
    POD/spec/containers/0/readinessProbe: {httpGet: {path: /readyz, port: 9640}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
