# A Kafka cluster, for helm-controller 1.4 or newer.
# The namespace is not in this file, because its deletion would delete the disks. Give it the label kraftlet.dev/guard-evictions=true.
# If you keep it in git, annotate it with kustomize.toolkit.fluxcd.io/prune: disabled.
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: events
  namespace: flux-system
spec:
  interval: 10m
  # The name of the cluster.
  releaseName: events
  targetNamespace: kafka
  storageNamespace: kafka
  # Pods that are created before the webhook exists get no agent.
  dependsOn:
  - name: kraftlet
  chart:
    spec:
      chart: manifests/kafka
      sourceRef: {kind: GitRepository, name: kraftlet}
  install:
    createNamespace: true
    strategy: {name: RetryOnFailure, retryInterval: 1m}
  upgrade:
    # The webhook refuses to remove nodes until they are drained. The rollback of a remediation would undo the drain.
    strategy: {name: RetryOnFailure, retryInterval: 1m}
    # A rolling restart has no time limit, and a revert must not wait for one that is stuck.
    disableWait: true
  values:
    replicas: 3
