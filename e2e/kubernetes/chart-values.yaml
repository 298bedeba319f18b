# Each value for platforms, in a way with which the pods still start in the test cluster.
replicas: {webhook: 1, signer: 3}
resources:
  webhook: {requests: {cpu: 20m}}
  signer: {limits: {memory: 96Mi}}
commonLabels: {team: streaming}
commonAnnotations: {example.com/owner: streaming}
podLabels: {tier: control, kraftlet.dev/component: other}
podAnnotations: {example.com/logs: json}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Exists}]
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
    - {weight: 7, preference: {matchExpressions: [{key: pool, operator: Exists}]}}
topologySpreadConstraints:
- {maxSkew: 2, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
priorityClassName: system-node-critical
imagePullSecrets: [{name: registry}]
# The ids that OpenShift would assign.
podSecurityContext: {fsGroup: 1000680000}
securityContext: {runAsUser: 1000680000}
webhook: {port: 10250}
signing: {anyAddress: true, maxLeafLifetime: 100d, maxClientLifetime: 30d, caLifetime: 1000d, caRenewAtPercent: 70, trustFirst: 12h}
allowedNames: {prod.events: [.example.com]}
dashboards: {enabled: true}
