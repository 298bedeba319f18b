# The values of the case kubernetes/life.
cpu: 100m
memory: 1Gi
storageClassName: growing
image: {pullPolicy: Never}
settings:
  superUsers: ["User:CN=shop", "User:CN=thief"]
  clients:
    allow:
    - {namespace: life, serviceAccount: default, lifetime: 2m}
