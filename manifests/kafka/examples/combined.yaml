# Three nodes that are both brokers and controllers.
replicas: 3
settings:
  properties:
    all:
      auto.create.topics.enable: false
