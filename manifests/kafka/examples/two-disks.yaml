# Each node has a second disk for partitions. The metadata log stays on the first disk.
# Dedicated controllers need only the first disk. In a new cluster, move extraVolumeClaimTemplates and volumeMounts into the brokers' pool.
extraVolumeClaimTemplates:
- metadata: {name: second}
  spec:
    accessModes: [ReadWriteOnce]
    resources: {requests: {storage: 10Gi}}
volumeMounts:
- {name: second, mountPath: /var/lib/kafka/second}
settings:
  storage:
    logDirs: [/var/lib/kafka/data/log, /var/lib/kafka/second/log]
