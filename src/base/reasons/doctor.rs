//! # Doctor
//!
//! `kraftlet doctor` also reports reasons of the other tables. If one finding explains others, these are in its
//! evidence, each with its reason. For example, `KafkaNotRunning` explains `QuorumDegraded`.

macro_rules! doctor { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The agent of a pod reports another node id than the settings.
    ///
    /// Check whether the address leads to another pod. If the node ids in the settings were changed, restore them
    /// before the pod restarts: it could not use its disk.
    AgentNodeIdMismatch,

    /// Kafka's authorizer denies the user of `agent.sasl`. The evidence names the ACL.
    ///
    /// Add the user to `superUsers`.
    AgentPrincipalDenied,

    /// The agent has another release than this command.
    ///
    /// Nothing urgent. Use the same release everywhere.
    AgentVersionMismatch,

    /// The nodes trust two CAs of the signer: a rotation is in progress, or was interrupted. The signer completes it by
    /// itself, but does not wait for clients.
    ///
    /// Run [`kubectl kraftlet rotate-ca`](../how-to/rotate-ca.md), unless it runs already.
    CaRotationUnfinished,

    /// The clock of a machine differs from those of the others, or was set back. Certificates may be rejected.
    ///
    /// Check the time service of that machine.
    ClockNotSynchronized,

    /// Pods of one cluster have different cluster ids.
    ///
    /// Find the pod with the wrong id. Check its settings and its volume.
    ClusterIdMismatch,

    /// A log directory is in an `emptyDir` or another volume that is deleted with its pod. If the pods are replaced
    /// together, the records are lost.
    ///
    /// Give the StatefulSet `volumeClaimTemplates`, and [replace the disks](../how-to/replace-a-disk.md) one at a time.
    DataNotPersistent,

    /// The file system has few free inodes.
    ///
    /// Enlarge the volume, or move partitions to other brokers.
    DiskInodesLow,

    /// kraftlet's jar in the pod is from another release.
    ///
    /// Restart the pod when convenient.
    EngineJarMismatch,

    /// kraftlet's jar is missing. A running Kafka continues, but it cannot start again if its container restarts.
    ///
    /// Replace the pod: `kubectl kraftlet restart <pod>`. `init` writes the file again.
    EngineJarMissing,

    /// Kafka was started without kraftlet's jar, so it cannot reload certificates.
    ///
    /// `kubectl kraftlet restart --only-pending`
    EngineNotConfigured,

    /// A StatefulSet has the annotation `kraftlet.dev/accept`, so the webhook also admits each later change of that kind.
    ///
    /// Remove the annotation when the change that needed it is done.
    GuardOverridden,

    /// At least one check found a problem.
    ///
    /// Read the findings or conditions above this line.
    HealthCheckFailed,

    /// Some checks were not possible, and the others found nothing serious.
    ///
    /// Read the findings above this line.
    HealthUnknown,

    /// `kraftlet init` has failed, so Kafka cannot start. The message has its error.
    ///
    /// Look up the reason at the end of the error.
    InitFailed,

    /// A pod has only IPv6 addresses, and a variable of Kafka has `-Djava.net.preferIPv4Stack=true`.
    ///
    /// Remove the option, then delete the pod.
    Ipv6Disabled,

    /// Kafka has ended because a class is not on its class path.
    ///
    /// Correct the property that names the class, or add its jar. For kraftlet's engine, check `CLASSPATH` in Kafka's
    /// container.
    KafkaClassNotFound,

    /// Kafka has ended because it rejects a property.
    ///
    /// Correct the property, then delete the pod.
    KafkaConfigurationInvalid,

    /// Kafka has ended because it cannot use a log directory.
    ///
    /// Run `kraftlet doctor`, which checks space, inodes and content. Do not delete files of Kafka.
    KafkaDiskFailed,

    /// Kafka has failed or was killed. The message has its last error, if its log has one.
    ///
    /// See [Kafka restarts](../troubleshooting.md#kafka-restarts).
    KafkaEnded,

    /// Kafka does not respond on any listener. The process hangs, or the network drops its packets.
    ///
    /// If the network works, [take a thread dump and restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    KafkaNotResponding,

    /// The kernel has killed Kafka's container for lack of memory.
    ///
    /// [Raise its memory limit](../how-to/restart-nodes.md#change-memory-and-cpu), or lower the heap.
    KafkaOomKilled,

    /// The heap of a running Kafka leaves less than 80 MiB of its memory limit, for example after an in-place resize.
    ///
    /// After a resize, restart the pod. With `-Xmx`, [raise the limit](../how-to/restart-nodes.md#change-memory-and-cpu), or
    /// lower the heap.
    HeapExceedsLimit,

    /// Kafka has ended without a free file descriptor.
    ///
    /// Raise the limit of the container runtime, or set `max.connections`, or move partitions to other brokers.
    KafkaOutOfFileDescriptors,

    /// Kafka has ended with an `OutOfMemoryError`, or has logged one in the last ten minutes and may have lost a thread.
    ///
    /// For `Java heap space`, [raise the heap and the memory limit](../how-to/restart-nodes.md#change-memory-and-cpu). For `Map failed`, raise
    /// `vm.max_map_count` of the machine.
    KafkaOutOfMemory,

    /// Kafka has ended because another process listens on one of its ports.
    ///
    /// Check the other containers of the pod. With `hostNetwork`, check the machine.
    KafkaPortInUse,

    /// Kafka has ended because it cannot read a keystore or truststore.
    ///
    /// Check the path, the permissions and the password. If `init` wrote the store, delete the pod.
    KafkaStoreUnreadable,

    /// Kafka uses an expired certificate. Clients and other nodes reject it.
    ///
    /// Run `kraftlet renew --wait`. If it succeeds and Kafka still uses the old certificate, restart the pod.
    LeafExpired,

    /// Other nodes do not accept the certificate that a listener presents.
    ///
    /// Read the cause in the finding. Have the certificate issued again.
    LeafInvalid,

    /// A listener presents no certificate.
    ///
    /// Check its keystore, and read the Kafka log.
    LeafNotPresented,

    /// A listener presents a certificate that is not valid yet.
    ///
    /// Check the clocks of this machine and of the issuer.
    LeafNotYetValid,

    /// No handshake was made with a listener, because kraftlet has no usable certificate for it.
    ///
    /// Repair the findings about the node's stores.
    ListenerNotChecked,

    /// The log of a pod that is not ready could not be read.
    ///
    /// Check your permission to get `pods/log`.
    LogNotRead,

    /// The machine of a pod is not ready, or its `Node` was deleted.
    ///
    /// Start the machine. If it is lost, run `kubectl kraftlet replace <pod>`, which only plans without `--confirm`.
    /// See [If a Kubernetes node is not ready](../troubleshooting.md#if-a-kubernetes-node-is-not-ready).
    MachineNotReady,

    /// The advertised name of a node leads to another address or to none, or the names of its peers do so in its pod.
    ///
    /// Check the headless Service, the cluster's DNS, and `hostAliases` and `dnsConfig` of the pod. Stop no other node
    /// meanwhile.
    NodeAddressMismatch,

    /// Connections between this node and its peers fail. Of all nodes, it has the most failed connections.
    ///
    /// Check the NetworkPolicies, and the network of its machine. Stop no other node meanwhile.
    NodeCutOff,

    /// No check has found the cause of a symptom, but this node differs from its peers. The finding lists the
    /// differences; they need not be the cause.
    ///
    /// Undo the difference, or read Kafka's log.
    NodeDiffers,

    /// A node is down with settings or a pod template that other nodes do not have yet.
    ///
    /// Restart no other node. See [After a change](../troubleshooting.md#after-a-change).
    NodeDownAfterChange,

    /// Several pods have the same node id.
    ///
    /// [Stop the pod](restarts.md#stop-nodes-for-a-while) to which the settings do not give this id.
    NodeIdDuplicate,

    /// An agent has no complete observation of its node or of the quorum, so the node's health is unknown.
    ///
    /// Read the evidence. After a start of the agent, run the command again.
    NodeNotObserved,

    /// The controllers' authorizer denies the principal of a node, or would by the settings. A node needs the ACL
    /// `ClusterAction` on the cluster.
    ///
    /// Add the principal to `superUsers`, or have the certificate issued with the earlier subject. Check
    /// `ssl.principal.mapping.rules`.
    NodePrincipalDenied,

    /// Kafka has ended because it cannot fetch the keys of the OAuth provider.
    ///
    /// Check that the provider responds at `sasl.oauthbearer.jwks.endpoint.url`, that the NetworkPolicies allow the
    /// connection, and that Kafka trusts its certificate. Kafka then starts by itself. Restart no other broker meanwhile.
    OAuthProviderUnreachable,

    /// A pod is not ready. If its machine starts no container, `doctor` quotes its newest warning, such as `FailedMount`.
    ///
    /// Read the failed checks in the finding, then run `kubectl describe pod`. If only Kubernetes holds the pod as not
    /// ready, `doctor` prints how to replace it.
    PodNotReady,

    /// The kubelet has evicted a pod, for example for lack of memory or disk on its machine. No webhook checks that.
    ///
    /// Remove the shortage that the quoted Event names. The warning ends with that Event, by default after an hour.
    PodEvicted,

    /// A StatefulSet has fewer pods than it should. `doctor` quotes its newest Event `FailedCreate`.
    ///
    /// Correct the cause in that Event, and run the command that `doctor` prints.
    /// See [A pod is rejected](../troubleshooting.md#a-pod-is-rejected).
    PodsMissing,

    /// `server.properties` has another node id, role, listener, log directory or quorum than the settings. Kafka may
    /// not start, or not join its cluster.
    ///
    /// See [If the properties differ from the
    /// settings](repairs.md#if-the-properties-differ-from-the-settings).
    PropertiesMismatch,

    /// `server.properties` is missing. A running Kafka continues, but it cannot start again if its container restarts.
    ///
    /// Replace the pod: `kubectl kraftlet restart <pod>`. `init` writes the file again.
    PropertiesMissing,

    /// `server.properties` cannot be read.
    ///
    /// Run the command in the agent's container, or as the user of Kafka.
    PropertiesUnreadable,

    /// The quorum was not checked. The command found no usable certificate to connect to the controllers.
    ///
    /// Run the command in a pod of the cluster. If you did, repair the findings about that pod's certificate first.
    QuorumNotQueried,

    /// The agents report different leaders or epochs.
    ///
    /// Run the command again after a second. If it lasts, check the network between the nodes.
    QuorumReportsMismatch,

    /// The brokers run in several zones, and some have no `broker.rack`. Kafka may put all replicas of a partition into
    /// one zone.
    ///
    /// Give them [a rack](kafka-configuration.md#racks), and restart them. Existing partitions keep their replicas.
    RackMissing,

    /// The certificate should have been renewed already.
    ///
    /// Run `kraftlet renew --wait`, and read its error.
    RenewalOverdue,

    /// A pod with an earlier template is down. The update would replace other pods first, which the cluster needs.
    ///
    /// Delete that pod, so that it gets the new template.
    RollingUpdateBlocked,

    /// All users of the machine can read a file with a key or password.
    ///
    /// Remove the permission for others. Replace the secret if others may have read it.
    SecretFileExposed,

    /// Keystore or truststore cannot be read.
    ///
    /// Run the command in the agent's container, or as the user of Kafka.
    StoreUnreadable,

    /// A node rejects certificates that other nodes accept.
    ///
    /// Compare its truststore with those of the other nodes. Run `kraftlet renew`.
    TruststoreMismatch,

    /// At least half of the voters run on one machine. Its failure would end the quorum.
    ///
    /// [Spread the pods](../production.md#placement), and [move one](../how-to/replace-a-disk.md#move-a-node). A
    /// cluster for tests on one machine always has this warning.
    VotersOnOneMachine,

    /// A node has failed repeated checks of its peers, or one of its [vital signs](rules.md#vital-signs) is far worse than
    /// theirs. No other node stops while that would need this one.
    ///
    /// Follow the message: give it more CPU or heap, or check its disk and its network. You can restart the node itself.
    NodeUnstable,
}}}
