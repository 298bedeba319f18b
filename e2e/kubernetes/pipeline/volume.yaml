apiVersion: v1
kind: PersistentVolume
metadata: {name: pipeline}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadOnlyMany]
  storageClassName: ""
  claimRef: {namespace: pipeline, name: pipeline}
  hostPath: {path: FOLDER_OF_CASE}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pipeline}
spec:
  accessModes: [ReadOnlyMany]
  storageClassName: ""
  resources: {requests: {storage: 1Gi}}
