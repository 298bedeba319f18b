# A Kafka cluster, for helm-controller 1.4 or newer. Replace the repository with your copy of kraftlet's repository.
# The namespace is not in this file, because its deletion would delete the disks.
# If you keep it in git, annotate it with kustomize.toolkit.fluxcd.io/prune: disabled.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: events
  namespace: flux-system
spec:
  interval: 1m
  url: https://git.example.com/platform/kraftlet.git
  ref: {branch: main}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: events
  namespace: flux-system
spec:
  interval: 10m
  # Flux waits this long for the pods. A slower rolling restart is reported as failed, but continues. A revert may be delayed just as long.
  timeout: 15m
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
      sourceRef: {kind: GitRepository, name: events}
      # Otherwise Flux ignores every commit that does not change the chart's version.
      reconcileStrategy: Revision
      # Replace the second file with your own. Keep the first, because the list replaces the defaults of the chart.
      valuesFiles: [manifests/kafka/values.yaml, manifests/kafka/examples/combined.yaml]
  install:
    createNamespace: true
    strategy: {name: RetryOnFailure, retryInterval: 1m}
  upgrade:
    # The webhook refuses to remove nodes until they are drained. Add no remediation: its rollback would undo the drain.
    strategy: {name: RetryOnFailure, retryInterval: 1m}
