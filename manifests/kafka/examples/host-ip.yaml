# Clients outside Kubernetes connect to the address of each broker's machine, on the node ports starting at 30100. This needs no DNS.
# Each machine with a ready broker serves the bootstrap port, 30099.
external: {listener: EXTERNAL, type: NodePort, firstNodePort: 30100, bootstrap: {host: "{hostIp}"}}
extraListeners:
- {name: EXTERNAL, port: 9094, for: [clients], advertisedHost: "{hostIp}", advertisedPort: "{30100+nodeId}"}
