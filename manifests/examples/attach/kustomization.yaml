# Attach mode: only the sidecar is added to a Kafka that another tool configures. docs/adopt/README.md has the steps.
# kafka.yaml is a StatefulSet of your own. kubedb-patch.yaml and bitnami-values.yaml are for KubeDB and for Bitnami's chart.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- kafka.yaml
