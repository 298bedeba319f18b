# The clients present no certificate, so that the CA of the nodes is the only one.
settings:
  superUsers: ["User:ANONYMOUS"]
  listeners:
  - {name: CONTROLLER, port: 9093, for: [controllers]}
  - {name: INTERNAL, port: 9091, for: [brokers]}
  - {name: CLIENT, port: 9092, for: [clients], clientAuth: none}
