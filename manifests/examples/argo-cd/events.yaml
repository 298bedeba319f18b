# A Kafka cluster, for Argo CD 3.2 or newer. Create it when the Application kraftlet is healthy: pods that are created before the
# webhook exists get no agent. Deleting this Application keeps the namespace, the disks and the CA.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: events
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.com/platform/kraftlet.git
    targetRevision: main
    path: manifests/kafka
    helm:
      # The name of the cluster. Without it, a renamed Application would be a different cluster.
      releaseName: events
      # Replace this with your own file. With values in the Application, a change would not be a new commit for `refresh` below.
      valueFiles: [examples/dedicated.yaml]
  destination:
    server: https://kubernetes.default.svc
    namespace: kafka
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    # Do not add Force=true or Replace=true. Together they delete the StatefulSets, which stops all pods.
    syncOptions: [CreateNamespace=true, PruneLast=true]
    retry:
      # The webhook refuses to remove nodes until they are drained, which can take hours.
      limit: -1
      # Each retry takes the newest commit. Otherwise a revert would wait behind the refused commit.
      # A sync that waits for a broken pod is never retried. After the revert, terminate the sync: argocd app terminate-op events
      refresh: true
      backoff: {duration: 10s, factor: 2, maxDuration: 1m}
