//! # Webhook and injection
//!
//! For most of these reasons, the webhook rejects the pod or the change. If the last column mentions the
//! `kraftlet.dev/accept` annotation, you can set it to get a warning instead. Set the annotation on the pod, unless the
//! row names another object.

macro_rules! webhook { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// An annotation of the pod has an invalid value.
    ///
    /// Correct the annotation named in the message.
    AnnotationInvalid,

    /// A change to the settings is admitted, but it may disrupt nodes or clients. The webhook cannot determine whether
    /// it will.
    ///
    /// Check the condition described in the message. If it is not met, revert the change.
    ChangeNeedsCare,

    /// After this change to the settings, a restarted node would be unable to work with the other nodes.
    ///
    /// Make the change in the stages listed in the message, or [accept the change](settings.md#how-settings-change).
    ChangeNeedsStages,

    /// A changed setting has no effect on the running cluster, even after a restart.
    ///
    /// The message explains what to do instead.
    ChangeWithoutEffect,

    /// The change would modify a StatefulSet's `volumeClaimTemplates`. Kubernetes also rejects this, but tools with a
    /// "force" option respond to that rejection by deleting all pods.
    ///
    /// [Expand the volumes](../how-to/stop-enlarge-remove.md#enlarge-the-disks), or move the nodes to a new pool. To
    /// leave the decision to Kubernetes, set `kraftlet.dev/accept: ClaimsChanged` on the StatefulSet.
    ClaimsChanged,

    /// The Kafka container's `CLASSPATH` variable uses `valueFrom`, so kraftlet cannot add its jar.
    ///
    /// Give the variable a plain `value`, or set `reload: adminApi` in the settings.
    ClassPathUnsupported,

    /// The CA for verifying the API server's client certificate cannot be used.
    ///
    /// Correct the file passed to the webhook's `--client-ca` option.
    ClientCaInvalid,

    /// An application's pod has a container, volume or mount with a name that kraftlet's sidecar needs.
    ///
    /// Rename or remove the container, volume or mount named in the message.
    ClientSidecarConflict,

    /// The change would give a running cluster a different id.
    ///
    /// Restore the previous `clusterId`, or the cluster's previous name.
    ClusterIdChanged,

    /// The Kafka container's command does not use the `server.properties` that kraftlet writes.
    ///
    /// Remove `command` and `args`, or set `kraftlet.dev/accept: CommandMismatch`.
    CommandMismatch,

    /// The pod has no Kafka container with the expected name.
    ///
    /// Specify the container's name in the `kraftlet.dev/container` annotation.
    ContainerNotFound,

    /// The Kafka container runs as root.
    ///
    /// Set `runAsUser` to a number greater than 0.
    ContainerRunsAsRoot,

    /// Kafka's data is on a volume that is deleted with the pod.
    ///
    /// Use a persistent volume, or set `kraftlet.dev/accept: DiskEphemeral`.
    DiskEphemeral,

    /// The image declares a `VOLUME` at a path between a disk's mount point and a log directory. containerd mounts an
    /// empty folder there, so Kafka does not see the disk. This is only a warning for a pod, and with `formed: true`.
    ///
    /// Mount the disk at the path shown in the message. If the disk already has data, add the `subPath` that points to
    /// the data, such as `data`. With CRI-O, you can set `kraftlet.dev/accept: DiskHiddenByImage`.
    DiskHiddenByImage,

    /// An eviction or a rolling update step is rejected, because Kafka is running and the webhook cannot determine
    /// whether the pod is needed. `doctor` also reports this reason for a namespace that the webhook could not
    /// [guard](../how-to/restart-nodes.md#guard-a-namespace).
    ///
    /// Allow the webhook to [reach the agent](../how-to/restart-nodes.md#before-a-drain), or [stop the pod
    /// anyway](../how-to/restart-nodes.md#stop-a-pod-anyway).
    DisruptionUnchecked,

    /// An eviction or a rolling update step is rejected, because partitions or the quorum need the pod, another pod is
    /// stopping, or the pod [would fail to restart](rules.md#pods-that-could-not-start-again). In the last case,
    /// `restart` also fails with this reason.
    ///
    /// Wait, because the request is retried. If the problem persists, run `kubectl kraftlet doctor`, or [stop the pod
    /// anyway](../how-to/restart-nodes.md#stop-a-pod-anyway).
    DisruptionUnsafe,

    /// kraftlet does not recognize the Kafka image, so its start script or its user is not known.
    ///
    /// If the image is based on a [known image](annotations.md), set the `kraftlet.dev/image-profile` annotation to
    /// `apache`, `confluent`, `bitnami` or `kubedb`. Otherwise set `command` and `runAsUser` on the Kafka container.
    ImageUnknown,

    /// The manifests have no StatefulSet to add kraftlet to.
    ///
    /// Set the annotation `kraftlet.dev/inject: "true"` on the StatefulSet's pods.
    InjectionNotRequested,

    /// The pod's cluster label refers to a different cluster.
    ///
    /// Correct or remove the label named in the message.
    LabelMismatch,

    /// After this change to the settings, the nodes would not find their metadata log or some of their replicas. This
    /// reason is also reported if `init` finds partitions next to an empty log directory, or if the settings omit a
    /// directory that the broker used before.
    ///
    /// Keep the directory. If it is empty, or if only its mount path changes, [accept the
    /// change](repairs.md#remove-a-log-directory). If the data belongs to another cluster, [roll
    /// back](../how-to/own-statefulset.md#if-the-cluster-had-data).
    LogDirsChanged,

    /// A manifest is not valid YAML, cannot be modified, or exceeds a [limit](checks.md#limits).
    ///
    /// Correct the lines listed in the message.
    ManifestInvalid,

    /// The Kafka container has no volume for a path in the settings, or for `kraftlet.dev/server-properties`.
    ///
    /// Mount a volume there, or correct the path. A mount added by another webhook, such as Vault's agent injector,
    /// does not count. Get such certificates from [cert-manager or a Secret](../certificates.md) instead.
    MountMissing,

    /// A volume is mounted with `subPathExpr`, which the agent cannot use, or `scramUsersFolder` is mounted with a
    /// `subPath`, which Kubernetes never updates.
    ///
    /// Mount the whole volume. For paths other than `scramUsersFolder`, `subPath` also works.
    MountUnsupported,

    /// The namespace of the pods is not known.
    ///
    /// Set `--namespace`, or `namespace` in the settings.
    NamespaceUnknown,

    /// The change would give running nodes different ids, or replace the pods with different pods.
    ///
    /// Restore the previous node ids in the settings, or the StatefulSet's previous `spec.ordinals.start`.
    NodeIdsChanged,

    /// The StatefulSet would lose a pod that still has replicas or is still a voter, or the webhook cannot query the
    /// pod's agent.
    ///
    /// Wait for [the drain](../scaling.md#remove-nodes). If the agent cannot be queried, see [Remove a pod that
    /// cannot be drained](scaling.md#remove-a-pod-that-cannot-be-drained).
    NodeNotDrained,

    /// The node was removed from the settings, but its pod is still running. The evidence shows which replicas it still
    /// has, or that it is still a voter.
    ///
    /// Run `kubectl kraftlet scale` to complete the removal. To keep the node, run the command with the current number
    /// of pods.
    NodeRemovalUnfinished,

    /// A StatefulSet's ordinals do not match the ordinals of its pool, so none of its pods would be a voter in the
    /// static quorum.
    ///
    /// Set the StatefulSet's `spec.ordinals.start` and the pool's `ordinalsStart` to the same value.
    OrdinalsMismatch,

    /// The pod does not belong to a StatefulSet, so it has no node id.
    ///
    /// Create the pod through a StatefulSet. A pod that is restored from a backup waits until its StatefulSet is
    /// restored too.
    PodOwnerMissing,

    /// The pod has too many containers, volumes or variables.
    ///
    /// Reduce the number of the items named in the message.
    PodTooLarge,

    /// The settings would change from a static quorum to a dynamic quorum. If the running quorum is still static, its
    /// controllers would lose their votes at their next restart.
    ///
    /// Follow the [steps for migrating to a dynamic
    /// quorum](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one). If the cluster has never run, you
    /// only need to set `kraftlet.dev/accept: QuorumTypeChanged` on the ConfigMap.
    QuorumTypeChanged,

    /// The StatefulSet would have fewer pods than its pool in the settings, so the replicas and votes of the stopped
    /// nodes would be missing. With `whenScaled: Delete`, Kubernetes would also delete their disks, so stopping the
    /// nodes is never allowed.
    ///
    /// [Remove the nodes](../scaling.md#remove-nodes), [stop them temporarily](restarts.md#stop-nodes-for-a-while), or
    /// [stop the cluster](../how-to/stop-enlarge-remove.md#stop-and-start).
    ReplicasBelowSettings,

    /// The StatefulSet has more controllers than its pool in the settings, and the quorum is static.
    ///
    /// Change `replicas` in the settings first, then in the StatefulSet.
    ReplicasMismatch,

    /// The StatefulSet has an `updateStrategy` that kraftlet does not support, such as `Recreate`.
    ///
    /// Use `RollingUpdate` or `OnDelete`.
    UpdateStrategyUnsupported,

    /// A request was not an admission review, was too large, or waited too long for memory. This reason appears as a
    /// label in the webhook's metrics.
    ///
    /// If an API server sent the request, `kubectl` shows the cause. Otherwise another client is calling the webhook:
    /// set `--client-ca`.
    ReviewUnreadable,

    /// The agent does not start the drain that the webhook requested, because the settings in its pod do not have
    /// `membership.scaleDown: auto`.
    ///
    /// If you have just changed this setting, wait two minutes. Otherwise use `kubectl kraftlet scale`.
    ScaleDownNotAutomatic,

    /// The settings take a certificate from a Secret that is not allowed for the pod.
    ///
    /// List the Secret in the `kraftlet.dev/secrets` annotation.
    SecretNotAllowed,

    /// The webhook's Service name is not valid.
    ///
    /// Correct the webhook's `--service` option.
    ServiceInvalid,

    /// The StatefulSet and the settings refer to different Services.
    ///
    /// Correct `service` in the settings. Kubernetes does not allow you to change the `serviceName` of an existing
    /// StatefulSet.
    ServiceNameMismatch,

    /// The ConfigMap with the settings does not exist, or has no `cluster.yaml` key.
    ///
    /// Create the ConfigMap in the pod's namespace. Check the `kraftlet.dev/cluster` annotation.
    SettingsMissing,

    /// The settings in a namespace are being read too often.
    ///
    /// Wait for the time shown in the message. Find out what is creating so many pods.
    SettingsReadLimitExceeded,

    /// The webhook cannot read the ConfigMap with the settings.
    ///
    /// Check the API server, then recreate the pod.
    SettingsUnreadable,

    /// The change to the settings affects too many controllers at once. **Static quorum:** the change adds or removes
    /// more than one controller. The controllers could then elect a leader that is missing committed metadata.
    /// **Dynamic quorum:** the change removes more than half of the controllers. New nodes need these controllers to
    /// find the quorum.
    ///
    /// Change the controllers [in smaller steps](../scaling.md#prerequisites).
    VotersChanged,

    /// The webhook cannot read or issue its own certificate.
    ///
    /// Read the error in the log. Check the webhook's certificate folder.
    WebhookCertificateUnavailable,
}}}
