# The values of the case kubernetes/life. The leaves expire while the cluster is stopped.
cpu: 100m
memory: 1Gi
storageClassName: growing
image: {pullPolicy: Never}
settings:
  superUsers: ["User:CN=shop", "User:CN=thief"]
  certificates:
    node: {lifetime: 2m}
