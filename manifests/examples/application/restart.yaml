# Restarts the applications of a namespace that cannot load a renewed certificate: docs/how-to/applications.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: restart-kafka-clients
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: restart-kafka-clients
rules:
- apiGroups: [apps]
  resources: [deployments, statefulsets, daemonsets]
  verbs: [list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: restart-kafka-clients
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: restart-kafka-clients}
subjects:
- {kind: ServiceAccount, name: restart-kafka-clients}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: restart-kafka-clients
spec:
  # Run at least twice per certificate lifetime. This schedule is for the default of one day; with `lifetime: 30d`, "0 3 * * 2" restarts once a week.
  schedule: "0 3,15 * * *"
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      template:
        spec:
          serviceAccountName: restart-kafka-clients
          restartPolicy: OnFailure
          securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
          containers:
          - name: kubectl
            # Any image with kubectl will do.
            image: alpine/kubectl:1.34.1
            securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
            command:
            - kubectl
            - rollout
            - restart
            - deployments,statefulsets,daemonsets
            - --selector=restart-for-certificate=true
            # Flux undoes the changes of a manager whose name begins with kubectl.
            - --field-manager=restart-kafka-clients
