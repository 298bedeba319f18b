# The certificate of the nodes is in a Secret. The client `load` has one of the same CA.
settings:
  superUsers: ["User:CN=load"]
  certificates:
    node:
      source:
        secret: {name: events-node-tls}
