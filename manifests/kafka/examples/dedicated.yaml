# Controllers on nodes of their own, so that the load of a broker cannot delay the quorum.
pools:
- {name: controller, roles: [controller], nodeIds: {first: 1000}, replicas: 3, memory: 2Gi, storage: 10Gi}
- {name: broker, roles: [broker]}
settings:
  properties:
    all:
      auto.create.topics.enable: false
