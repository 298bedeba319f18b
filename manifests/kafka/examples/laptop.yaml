# Three small nodes, which fit into 4 GB. Pods with the service account `shop` in the namespace `kafka` may use the topic `orders`.
cpu: 100m
memory: 1Gi
settings:
  properties:
    all:
      auto.create.topics.enable: false
  clients:
    allow:
    - {namespace: kafka, serviceAccount: shop, produce: [orders], consume: [orders], groups: [shop]}
