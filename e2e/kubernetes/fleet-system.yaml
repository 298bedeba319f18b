# The node of the fleet's pods, without a kubelet.
apiVersion: v1
kind: Node
metadata: {name: simulated, labels: {app: fleet}}
spec: {unschedulable: true}
---
# The API server counts its requests by FlowSchema.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: kraftlet-webhook, labels: {app: fleet}}
spec:
  priorityLevelConfiguration: {name: workload-low}
  rules:
  - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: kraftlet-system, name: kraftlet-webhook}}]
    resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: kraftlet-signer, labels: {app: fleet}}
spec:
  priorityLevelConfiguration: {name: workload-low}
  rules:
  - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: kraftlet-system, name: kraftlet-signer}}]
    resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}]
