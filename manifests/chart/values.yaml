# The image of webhook and signer, which the webhook also adds to Kafka's pods.
image: kraftlet:0.2.0

# Whether to install the signer, which has a CA for each cluster. Without it, certificates come from other sources.
signer: true

# Whether the signer may read Secrets in kraftlet-system, to copy the CAs that the first release kept there. Set it to false if
# that namespace has no CAs.
migrateCas: true

# Whether the webhook refuses evictions and rolling updates of Kafka pods that their cluster needs.
checkDisruptions: true
