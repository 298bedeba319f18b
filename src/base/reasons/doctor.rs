//! # Doctor
//!
//! `kraftlet doctor` also reports reasons from the other tables. If one finding explains other findings, they are
//! listed in its evidence, each with its reason. For example, `KafkaNotRunning` explains `QuorumDegraded`.

macro_rules! doctor { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// A pod's agent reports a node id that differs from the id in the settings.
    ///
    /// Check whether the address points to a different pod. If the node ids in the settings were changed, restore them
    /// before the pod restarts. Otherwise the pod will be unable to use its disk.
    AgentNodeIdMismatch,

    /// Kafka's authorizer denies access to the user in `agent.sasl`. The evidence names the ACL.
    ///
    /// Add the user to `superUsers`.
    AgentPrincipalDenied,

    /// The agent runs a different kraftlet release from this command.
    ///
    /// Nothing urgent. Use the same release everywhere.
    AgentVersionMismatch,

    /// The nodes trust two of the signer's CAs, because a rotation is in progress or was interrupted. The signer
    /// completes the rotation automatically, but does not wait for clients.
    ///
    /// Run [`kubectl kraftlet rotate-ca`](../how-to/rotate-ca.md), unless it is already running.
    CaRotationUnfinished,

    /// A machine's clock differs from the clocks of the other machines, or was set back. Certificates may be rejected.
    ///
    /// Check the time synchronization on that machine.
    ClockNotSynchronized,

    /// Pods of the same cluster have different cluster ids.
    ///
    /// Find the pod with the wrong id. Check its settings and its volume.
    ClusterIdMismatch,

    /// A log directory is on an `emptyDir` or another volume that is deleted with its pod. If the pods are replaced at
    /// the same time, the records are lost.
    ///
    /// Add `volumeClaimTemplates` to the StatefulSet, and [replace the disks](../how-to/replace-a-disk.md) one at a
    /// time.
    DataNotPersistent,

    /// The file system is running out of inodes.
    ///
    /// Expand the volume, or move partitions to other brokers.
    DiskInodesLow,

    /// kraftlet's jar in the pod is from a different release.
    ///
    /// Restart the pod when convenient.
    EngineJarMismatch,

    /// kraftlet's jar is missing. Kafka keeps running, but it will fail to start if its container restarts.
    ///
    /// Replace the pod with `kubectl kraftlet restart <pod>`. `init` then writes the file again.
    EngineJarMissing,

    /// Kafka was started without kraftlet's jar, so it cannot reload certificates.
    ///
    /// Run `kubectl kraftlet restart --only-pending`.
    EngineNotConfigured,

    /// A StatefulSet has the `kraftlet.dev/accept` annotation, so the webhook also admits every later change of the
    /// same kind.
    ///
    /// Remove the annotation when the change that needed it is complete.
    GuardOverridden,

    /// At least one check found a problem.
    ///
    /// Read the findings or conditions above this line.
    HealthCheckFailed,

    /// Some checks could not be run, and the other checks found nothing serious.
    ///
    /// Read the findings above this line.
    HealthUnknown,

    /// `kraftlet init` has failed, so Kafka cannot start. The message shows the error.
    ///
    /// Look up the reason at the end of the error.
    InitFailed,

    /// A pod has only IPv6 addresses, but one of Kafka's environment variables contains
    /// `-Djava.net.preferIPv4Stack=true`.
    ///
    /// Remove the option, then delete the pod.
    Ipv6Disabled,

    /// Kafka exited because a class is not on its class path.
    ///
    /// Correct the property that names the class, or add its jar. For kraftlet's engine, check `CLASSPATH` in Kafka's
    /// container.
    KafkaClassNotFound,

    /// Kafka exited because it rejected a property.
    ///
    /// Correct the property, then delete the pod.
    KafkaConfigurationInvalid,

    /// Kafka exited because it cannot use a log directory.
    ///
    /// The finding quotes Kafka's error. Expand a full disk. For `AccessDeniedException`, set `fsGroupChangePolicy: Always`
    /// in the pod's `securityContext` for one start. Do not delete Kafka's files.
    KafkaDiskFailed,

    /// Kafka has failed or was killed. The message shows the last error in Kafka's log, if there is one.
    ///
    /// See [Kafka restarts](../troubleshooting.md#kafka-restarts).
    KafkaEnded,

    /// Kafka does not respond on any listener. Either the process hangs, or the network is dropping its packets.
    ///
    /// If the network works, [take a thread dump and restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    KafkaNotResponding,

    /// The kernel killed Kafka's container because it ran out of memory.
    ///
    /// [Raise its memory limit](../how-to/restart-nodes.md#change-memory-and-cpu), or reduce the heap size.
    KafkaOomKilled,

    /// The heap of a running Kafka process leaves less than 80 MiB of its memory limit free, for example after an
    /// in-place resize.
    ///
    /// After a resize, restart the pod. If you set `-Xmx`, [raise the
    /// limit](../how-to/restart-nodes.md#change-memory-and-cpu), or reduce the heap size.
    HeapExceedsLimit,

    /// Kafka exited because it ran out of file descriptors.
    ///
    /// Raise the container runtime's limit, set `max.connections`, or move partitions to other brokers.
    KafkaOutOfFileDescriptors,

    /// Kafka exited with an `OutOfMemoryError`, or has logged this error in the last ten minutes and may have lost a
    /// thread.
    ///
    /// For `Java heap space`, [raise the heap size and the memory
    /// limit](../how-to/restart-nodes.md#change-memory-and-cpu). For `Map failed`, raise `vm.max_map_count` on the
    /// machine.
    KafkaOutOfMemory,

    /// Kafka exited because another process is listening on one of its ports.
    ///
    /// Check the pod's other containers. With `hostNetwork`, check the machine.
    KafkaPortInUse,

    /// Kafka exited because it cannot read a keystore or truststore.
    ///
    /// Check the path, the permissions and the password. If `init` wrote the store, delete the pod.
    KafkaStoreUnreadable,

    /// Kafka uses an expired certificate. Clients and other nodes reject it.
    ///
    /// Run `kraftlet renew --wait`. If it succeeds and Kafka still uses the old certificate, restart the pod.
    LeafExpired,

    /// Other nodes do not accept the certificate that a listener presents.
    ///
    /// Read the cause in the finding, and reissue the certificate.
    LeafInvalid,

    /// A listener presents no certificate.
    ///
    /// Check its keystore, and read the Kafka log.
    LeafNotPresented,

    /// A listener presents a certificate that is not valid yet.
    ///
    /// Check the clocks of this machine and of the issuer.
    LeafNotYetValid,

    /// No handshake was attempted with a listener, because kraftlet has no usable certificate for it.
    ///
    /// Resolve the findings about the node's keystore and truststore.
    ListenerNotChecked,

    /// The log of a pod that is not ready could not be read.
    ///
    /// Check that you have permission to get `pods/log`.
    LogNotRead,

    /// A pod's machine is not ready, or its `Node` was deleted.
    ///
    /// Start the machine. If it is lost, run `kubectl kraftlet replace <pod>`, which only prints a plan unless you add
    /// `--confirm`. See [If a Kubernetes node is not ready](../troubleshooting.md#if-a-kubernetes-node-is-not-ready).
    MachineNotReady,

    /// A node's advertised name resolves to the wrong address or does not resolve, or the names of its peers do not
    /// resolve correctly inside its pod.
    ///
    /// Check the headless Service, the cluster's DNS, and the pod's `hostAliases` and `dnsConfig`. Do not stop any
    /// other node in the meantime.
    NodeAddressMismatch,

    /// Connections between this node and its peers fail. This node has more failed connections than any other node.
    ///
    /// Check the NetworkPolicies, and the network on the node's machine. Do not stop any other node in the meantime.
    NodeCutOff,

    /// No check found the cause of a symptom, but this node differs from its peers. The finding lists the differences,
    /// which are not necessarily the cause.
    ///
    /// Undo the difference, or read Kafka's log.
    NodeDiffers,

    /// A node is down, and it has settings or a pod template that other nodes do not have yet.
    ///
    /// Do not restart any other node. See [After a change](../troubleshooting.md#after-a-change).
    NodeDownAfterChange,

    /// Several pods have the same node id.
    ///
    /// [Stop the pod](restarts.md#stop-nodes-for-a-while) that should not have this id according to the settings.
    NodeIdDuplicate,

    /// An agent has incomplete information about its node or the quorum, so the node's health is unknown.
    ///
    /// Read the evidence. If the agent has just started, run the command again.
    NodeNotObserved,

    /// The controllers' authorizer denies access to a node's principal, or would deny it with these settings. A node
    /// needs the `ClusterAction` ACL on the cluster.
    ///
    /// Add the principal to `superUsers`, or reissue the certificate with the previous subject. Check
    /// `ssl.principal.mapping.rules`.
    NodePrincipalDenied,

    /// Kafka exited because it cannot fetch the OAuth provider's keys.
    ///
    /// Check that the provider responds at `sasl.oauthbearer.jwks.endpoint.url`, that the NetworkPolicies allow the
    /// connection, and that Kafka trusts the provider's certificate. Kafka then starts automatically. Do not restart
    /// any other broker in the meantime.
    OAuthProviderUnreachable,

    /// A pod is not ready. If none of its containers has started, `doctor` quotes the pod's latest warning, such as
    /// `FailedMount`.
    ///
    /// Read the failed checks in the finding, then run `kubectl describe pod`. If the pod is healthy but Kubernetes
    /// still marks it as not ready, `doctor` prints how to replace it.
    PodNotReady,

    /// The kubelet has evicted a pod, for example because its machine is low on memory or disk space. No webhook checks
    /// such evictions.
    ///
    /// Fix the shortage named in the quoted Event. The warning disappears when that Event expires, by default after an
    /// hour.
    PodEvicted,

    /// A StatefulSet has fewer pods than it should. `doctor` quotes its latest `FailedCreate` Event.
    ///
    /// Fix the cause shown in that Event, and run the command that `doctor` prints. See [A pod is
    /// rejected](../troubleshooting.md#a-pod-is-rejected).
    PodsMissing,

    /// The node id, role, listener, log directory or quorum in `server.properties` differs from the settings. Kafka may
    /// fail to start or to join its cluster.
    ///
    /// See [If the properties differ from the
    /// settings](repairs.md#if-the-properties-differ-from-the-settings).
    PropertiesMismatch,

    /// `server.properties` is missing. Kafka keeps running, but it will fail to start if its container restarts.
    ///
    /// Replace the pod with `kubectl kraftlet restart <pod>`. `init` then writes the file again.
    PropertiesMissing,

    /// `server.properties` cannot be read.
    ///
    /// Run the command in the agent's container, or as the user that runs Kafka.
    PropertiesUnreadable,

    /// The quorum was not checked, because the command found no usable certificate for connecting to the controllers.
    ///
    /// Run the command in one of the cluster's pods. If you already did, first resolve the findings about that pod's
    /// certificate.
    QuorumNotQueried,

    /// The agents report different leaders or epochs.
    ///
    /// Run the command again after a second. If the problem persists, check the network between the nodes.
    QuorumReportsMismatch,

    /// The brokers run in several zones, but some brokers have no `broker.rack`. Kafka may place all replicas of a
    /// partition in one zone.
    ///
    /// Assign [a rack](kafka-configuration.md#racks) to these brokers, and restart them. Existing partitions keep their
    /// replicas.
    RackMissing,

    /// The certificate should have been renewed already.
    ///
    /// Run `kraftlet renew --wait`, and read its error.
    RenewalOverdue,

    /// A pod with an older template is down. The update would first replace other pods, which the cluster needs.
    ///
    /// Delete the pod that is down, so that it gets the new template.
    RollingUpdateBlocked,

    /// A file that contains a key or password is readable by all users on the machine.
    ///
    /// Remove the read permission for other users. Replace the key or password if others may have read it.
    SecretFileExposed,

    /// The keystore or truststore cannot be read.
    ///
    /// Run the command in the agent's container, or as the user that runs Kafka.
    StoreUnreadable,

    /// A node rejects certificates that other nodes accept.
    ///
    /// Compare its truststore with the other nodes' truststores. Run `kraftlet renew`.
    TruststoreMismatch,

    /// At least half of the voters run on one machine. If that machine fails, the quorum loses its majority.
    ///
    /// [Spread the pods](../production.md#placement), and [move one of them](../how-to/replace-a-disk.md#move-a-node).
    /// A test cluster on a single machine always has this warning.
    VotersOnOneMachine,

    /// A node has repeatedly failed its peers' checks, or one of its [vital signs](rules.md#vital-signs) is far worse
    /// than on its peers. Another node is not stopped if the cluster would then depend on this node.
    ///
    /// Follow the instructions in the message: give the node more CPU or heap, or check its disk and network. You can
    /// still restart the unstable node itself.
    NodeUnstable,
}}}
