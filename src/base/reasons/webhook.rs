//! # Webhook and injection
//!
//! The webhook rejects a pod or a change for most of these. If the last column names the annotation
//! `kraftlet.dev/accept`, set it to get a warning instead. It goes on the pod, unless the row names another object.

macro_rules! webhook { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// An annotation of the pod has an invalid value.
    ///
    /// Correct the annotation that the message names.
    AnnotationInvalid,

    /// A change of the settings is admitted, but can interrupt nodes or clients. The webhook cannot see whether it does.
    ///
    /// Check the condition in the message. If it does not hold, revert the change.
    ChangeNeedsCare,

    /// After this change of the settings, a restarted node could not work with the others.
    ///
    /// Follow the stages in the message, or [accept the change](settings.md#how-settings-change).
    ChangeNeedsStages,

    /// A changed setting does not change the running cluster, not even after a restart.
    ///
    /// The message says what to do instead.
    ChangeWithoutEffect,

    /// The change would give a StatefulSet other `volumeClaimTemplates`. Kubernetes refuses that too, but tools with a
    /// "force" option answer its refusal by deleting all pods.
    ///
    /// [Enlarge the disks](../how-to/stop-enlarge-remove.md#enlarge-the-disks), or move the nodes to a new pool. To
    /// leave the decision to Kubernetes, set `kraftlet.dev/accept: ClaimsChanged` on the StatefulSet.
    ClaimsChanged,

    /// The variable `CLASSPATH` of the Kafka container uses `valueFrom`, so kraftlet cannot add its jar.
    ///
    /// Give the variable a plain `value`, or set `reload: adminApi` in the settings.
    ClassPathUnsupported,

    /// The CA for client certificates of the API server cannot be used.
    ///
    /// Correct the file that `--client-ca` of the webhook names.
    ClientCaInvalid,

    /// The pod of an application has a container, volume or mount with a name that its sidecar needs.
    ///
    /// Rename or remove the one that the message names.
    ClientSidecarConflict,

    /// The change would give a running cluster another id.
    ///
    /// Restore the old `clusterId`, or the old name of the cluster.
    ClusterIdChanged,

    /// The command of the Kafka container does not use the `server.properties` of kraftlet.
    ///
    /// Remove `command` and `args`, or set `kraftlet.dev/accept: CommandMismatch`.
    CommandMismatch,

    /// The pod has no Kafka container with the expected name.
    ///
    /// Name it with the annotation `kraftlet.dev/container`.
    ContainerNotFound,

    /// The Kafka container runs as root.
    ///
    /// Set `runAsUser` to a number above 0.
    ContainerRunsAsRoot,

    /// Kafka's data is on a volume that is deleted with the pod.
    ///
    /// Use a persistent volume, or set `kraftlet.dev/accept: DiskEphemeral`.
    DiskEphemeral,

    /// The image declares a `VOLUME` between the mount of a disk and a log directory. containerd mounts an empty folder
    /// there, so Kafka does not see the disk. For a pod, and with `formed: true`, this is a warning.
    ///
    /// Mount the disk at the path in the message. If it has data, add the `subPath` that leads there, such as `data`.
    /// With CRI-O, you can set `kraftlet.dev/accept: DiskHiddenByImage`.
    DiskHiddenByImage,

    /// An eviction or a step of a rolling update is refused, because Kafka runs and the webhook cannot find out whether
    /// the pod is needed. `doctor` also reports a namespace that the webhook could not
    /// [guard](../how-to/restart-nodes.md#guard-a-namespace).
    ///
    /// Let the webhook [reach the agent](../how-to/restart-nodes.md#before-a-drain), or [stop the pod
    /// anyway](../how-to/restart-nodes.md#stop-a-pod-anyway).
    DisruptionUnchecked,

    /// An eviction or a step of a rolling update is refused, because partitions or the quorum need the pod, another pod
    /// is stopping, or the pod [could not start again](rules.md#pods-that-could-not-start-again).
    /// `restart` ends with it in the last case.
    ///
    /// Wait; the request is repeated. If it lasts, run `kubectl kraftlet doctor`, or [stop the pod
    /// anyway](../how-to/restart-nodes.md#stop-a-pod-anyway).
    DisruptionUnsafe,

    /// kraftlet does not recognize the Kafka image, so its start script or its user is not known.
    ///
    /// If the image is based on a [known one](annotations.md), set the annotation `kraftlet.dev/image-profile` to
    /// `apache`, `confluent`, `bitnami` or `kubedb`. Otherwise set `command` and `runAsUser` of the Kafka container.
    ImageUnknown,

    /// The manifests have no StatefulSet to add kraftlet to.
    ///
    /// Set the annotation `kraftlet.dev/inject: "true"` on its pods.
    InjectionNotRequested,

    /// The pod has a cluster label that names another cluster.
    ///
    /// Correct or remove the label that the message names.
    LabelMismatch,

    /// After this change of the settings, the nodes would not find their metadata log or some of their replicas. Or
    /// `init` has found partitions beside an empty log directory, or the settings lack a directory that the broker had.
    ///
    /// Keep the directory. If it is empty, or only the path of its mount changes, [accept the
    /// change](repairs.md#remove-a-log-directory). For another cluster, [roll
    /// back](../how-to/own-statefulset.md#if-the-cluster-had-data).
    LogDirsChanged,

    /// A manifest is not valid YAML, cannot be changed, or exceeds a [limit](checks.md#limits).
    ///
    /// Correct the lines that the message names.
    ManifestInvalid,

    /// The Kafka container has no volume for a path in the settings, or for `kraftlet.dev/server-properties`.
    ///
    /// Mount a volume there, or correct the path. A mount that another webhook adds, such as Vault's agent injector, does
    /// not count. Take such certificates from [cert-manager or a Secret](../certificates.md).
    MountMissing,

    /// A volume is mounted with `subPathExpr`, which the agent cannot use. Or `scramUsersFolder` is mounted with a
    /// `subPath`, which Kubernetes never updates.
    ///
    /// Mount the whole volume. For other paths than `scramUsersFolder`, `subPath` works too.
    MountUnsupported,

    /// The namespace of the pods is not known.
    ///
    /// Set `--namespace`, or `namespace` in the settings.
    NamespaceUnknown,

    /// The change would give running nodes other ids, or replace pods with others.
    ///
    /// Restore the old node ids in the settings, or `spec.ordinals.start` of the StatefulSet.
    NodeIdsChanged,

    /// The StatefulSet would lose a pod that still has replicas or a vote, or the webhook cannot query the pod's agent.
    ///
    /// Wait for [the drain](../scaling.md#remove-nodes). If the agent cannot be queried, see [Remove a pod that
    /// cannot be drained](scaling.md#remove-a-pod-that-cannot-be-drained).
    NodeNotDrained,

    /// The node has left the settings, and its pod still runs. The evidence has the replicas or the vote that it still
    /// has.
    ///
    /// `kubectl kraftlet scale` completes the removal. With the present number of pods, it keeps the node.
    NodeRemovalUnfinished,

    /// The ordinals of a StatefulSet are not those of its pool, so none of its pods would be a voter of the static
    /// quorum.
    ///
    /// Give `spec.ordinals.start` of the StatefulSet and `ordinalsStart` of the pool the same value.
    OrdinalsMismatch,

    /// The pod does not belong to a StatefulSet, so it has no node id.
    ///
    /// Create the pod with a StatefulSet. A pod from a backup waits until its StatefulSet is restored too.
    PodOwnerMissing,

    /// The pod has too many containers, volumes or variables.
    ///
    /// Reduce what the message names.
    PodTooLarge,

    /// The settings would change from a static quorum to a dynamic one. If the quorum is still static, its controllers
    /// would lose their votes at their next restart.
    ///
    /// Follow the [steps to a dynamic
    /// quorum](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one). If the cluster has never
    /// run, only set `kraftlet.dev/accept: QuorumTypeChanged` on the ConfigMap.
    QuorumTypeChanged,

    /// The StatefulSet would have fewer pods than its pool in the settings. The replicas and votes of the stopped nodes
    /// would be missing. With `whenScaled: Delete`, Kubernetes would also delete their disks, so no stop is accepted.
    ///
    /// [Remove the nodes](../scaling.md#remove-nodes), [stop them for a
    /// while](restarts.md#stop-nodes-for-a-while), or [stop the
    /// cluster](../how-to/stop-enlarge-remove.md#stop-and-start).
    ReplicasBelowSettings,

    /// The StatefulSet has more controllers than its pool in the settings, and the quorum is static.
    ///
    /// Change `replicas` in the settings first, then in the StatefulSet.
    ReplicasMismatch,

    /// The StatefulSet has an `updateStrategy` that kraftlet does not know, such as `Recreate`.
    ///
    /// Use `RollingUpdate` or `OnDelete`.
    UpdateStrategyUnsupported,

    /// A label of the webhook's metrics: a request was no admission review, was too large, or waited too long for
    /// memory.
    ///
    /// If an API server sent it, `kubectl` shows the cause. Otherwise another client calls the webhook: set
    /// `--client-ca`.
    ReviewUnreadable,

    /// The agent does not start a drain for the webhook, because the settings in its pod do not have
    /// `membership.scaleDown: auto`.
    ///
    /// If you have just set it, wait two minutes. Otherwise use `kubectl kraftlet scale`.
    ScaleDownNotAutomatic,

    /// The settings take a certificate from a Secret that the pod does not allow.
    ///
    /// Name the Secret in the annotation `kraftlet.dev/secrets`.
    SecretNotAllowed,

    /// The Service name of the webhook is not valid.
    ///
    /// Correct `--service` of the webhook.
    ServiceInvalid,

    /// StatefulSet and settings have different Services.
    ///
    /// Correct `service` in the settings. Kubernetes does not allow a change of `serviceName` in an existing
    /// StatefulSet.
    ServiceNameMismatch,

    /// There is no ConfigMap with the settings, or it has no key `cluster.yaml`.
    ///
    /// Create it in the namespace of the pod. Check the annotation `kraftlet.dev/cluster`.
    SettingsMissing,

    /// The settings of a namespace are read too often.
    ///
    /// Wait for the time in the message. Find out what creates so many pods.
    SettingsReadLimitExceeded,

    /// The webhook cannot read the ConfigMap with the settings.
    ///
    /// Check the API server. Then create the pod again.
    SettingsUnreadable,

    /// The change of the settings affects too many controllers at once. **Static quorum:** it adds or removes more than
    /// one. The controllers could then elect a leader that lacks committed metadata. **Dynamic quorum:** it removes
    /// more than half of them. New nodes need these to find the quorum.
    ///
    /// Change the controllers [in smaller steps](../scaling.md#prerequisites).
    VotersChanged,

    /// The webhook cannot read or issue its own certificate.
    ///
    /// Read the error in the log. Check the certificate folder of the webhook.
    WebhookCertificateUnavailable,
}}}
