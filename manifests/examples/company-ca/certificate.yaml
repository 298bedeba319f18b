# cert-manager issues and renews the CA of one Kafka cluster, and kraftlet's signer rotates to each new CA in stages.
# Apply this before the first start of the cluster; docs/how-to/own-ca.md has the steps for a running cluster.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: kafka.events
  namespace: kraftlet-ca
spec:
  isCA: true
  commonName: CA of kafka.events
  # Your company's issuer. It must permit a subordinate CA, and return the chain up to the root. An Issuer would need its
  # key or token in this namespace, where the signer can read every Secret.
  issuerRef: {kind: ClusterIssuer, name: company}
  # The namespace and the name of the Kafka cluster.
  secretName: kafka.events
  secretTemplate:
    labels:
      kraftlet.dev/component: signer-ca
    annotations:
      # cert-manager writes the root to ca.crt. Only clients get it.
      kraftlet.dev/anchors: issuer
      # The nodes, and each client.
      kraftlet.dev/allowed-names: events-node kafka.shop
