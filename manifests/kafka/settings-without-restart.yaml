# Generated from the code: KRAFTLET_UPDATE_REFERENCE=1 cargo test reference
# A change of these settings restarts no pod.
- approvals
- clients
- clusterId
- consumerLagMetrics
- formed
- membership
- metadataVersion
- pools.maxReplicas
- pools.replicas
- pools.statefulSet
- quorum.initialControllers
- scramUsers
- scramUsersFolder
- storage.formatEmptyDiskOf
- strictProperties
- topics
