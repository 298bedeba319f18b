# Installs the webhook and the signer: kubectl apply -f manifests/namespaces.yaml, then kubectl apply -k manifests/install
# The namespaces are not in here, so that kubectl delete -k does not delete the CAs of the clusters.
# A tool that prunes must apply namespaces.yaml too: the first release had kraftlet-system in here, and its CAs in that namespace.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../chart/objects
