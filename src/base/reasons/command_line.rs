//! # Command line

macro_rules! command_line { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// `kubectl kraftlet adopt` cannot carry over the part of the cluster that is named in the message.
    ///
    /// See [what is not carried over](adoption.md#what-is-not-carried-over).
    AdoptionIncomplete,

    /// `kubectl kraftlet adopt` cannot read a StatefulSet, a pod, or the pod's Kafka properties.
    ///
    /// Start all pods, and check your permissions. Any error from kubectl is printed above the message.
    AdoptionSourceUnreadable,

    /// The command would send a request to several agents, but each agent accepts such requests only from inside its
    /// own pod.
    ///
    /// To renew certificates, run `kubectl kraftlet renew --all`. Run other commands in each pod, without `--all`.
    AgentAddressDuplicate,

    /// The server at this address does not present a certificate of the agent's node.
    ///
    /// Check that the address is correct.
    AgentNotAuthenticated,

    /// The agent does not respond in time.
    ///
    /// Check the pod's `kraftlet` container and the network.
    AgentNotResponding,

    /// The agent is not running. Certificates are not renewed, and the pod is not ready.
    ///
    /// Run `kubectl describe pod`, and read the log of the `kraftlet` container.
    AgentNotRunning,

    /// The agent refused the request. The message ends with the agent's reason.
    ///
    /// Look up that reason on this page.
    AgentRequestRejected,

    /// The response is not from an agent, or is from an agent of a different release.
    ///
    /// Check the address. Run the command with the same release of kraftlet as the agent.
    AgentResponseInvalid,

    /// The command cannot connect to the agent.
    ///
    /// Check that the pod is running, and check the network policy.
    AgentUnreachable,

    /// `kubectl kraftlet rotate-ca` cannot create the next CA, because the source is not the signer or because you
    /// provide your own CA.
    ///
    /// Follow the printed steps, or see [Use your own CA](../how-to/own-ca.md).
    CaNotManaged,

    /// `kubectl kraftlet rotate-ca --trusted-outside` found no next CA for clients to trust.
    ///
    /// Start the rotation without the flag, and [give the clients the next
    /// CA](../how-to/rotate-ca.md#clients-without-the-sidecar).
    CaRotationNotStarted,

    /// `kubectl kraftlet rotate-ca` timed out while waiting for the nodes or clients that it lists.
    ///
    /// [Update those nodes or clients](../how-to/rotate-ca.md), and run the command again.
    CaRotationTimedOut,

    /// `kubectl kraftlet client` does not issue a certificate, because no client listener requests a client
    /// certificate.
    ///
    /// Set `clientAuth: required` on a TLS client listener in the settings. Clients that authenticate with SASL do not
    /// need a certificate.
    ClientCertificatesIgnored,

    /// The namespace has no matching cluster, or has several clusters.
    ///
    /// Set `--namespace` and `--cluster`.
    ClusterNotFound,

    /// `kubectl kraftlet remove` does not delete anything from a cluster that is running or merely stopped, and does
    /// not delete a PVC that is in use.
    ///
    /// [Uninstall the cluster](../how-to/stop-enlarge-remove.md#remove-a-cluster) first.
    ClusterStillInstalled,

    /// All StatefulSets of the cluster have 0 replicas. Its disks and its CA are kept.
    ///
    /// Nothing, or [start the cluster](../how-to/stop-enlarge-remove.md#stop-and-start).
    ClusterStopped,

    /// The command failed, and there is no more specific reason.
    ///
    /// Read the message.
    CommandFailed,

    /// The command was interrupted by a signal, such as Ctrl-C.
    ///
    /// Run it again if needed.
    CommandInterrupted,

    /// Kubernetes did not complete a step of `stop`, `start`, `enlarge` or `remove` in time.
    ///
    /// Fix the problem described in the message, and run the command again.
    CommandTimedOut,

    /// `kubectl kraftlet enlarge` cannot expand the disks to that size, or cannot determine which disks to expand. In
    /// `doctor`, this reason means that a PVC has less capacity than it requests.
    ///
    /// Follow the instructions in the message. If the storage cannot be expanded, [add a pool](../scaling.md) with
    /// larger disks, and remove the old pool.
    DisksNotEnlarged,

    /// `kubectl kraftlet drain` was given pods that would not be removed by scaling the StatefulSet down.
    ///
    /// Specify the last pods of one StatefulSet, without gaps. To give a broker a new disk, see [Replace a lost machine
    /// or disk](../how-to/replace-a-disk.md).
    DrainedPodsNotLast,

    /// `kraftlet new-cluster --local` was given an empty path, or the current folder no longer exists.
    ///
    /// Specify the folder's full path.
    FolderInvalid,

    /// `kubectl` cannot be started or has exited.
    ///
    /// Read its error in the message. Try `kubectl get pods`.
    KubectlFailed,

    /// `kubectl kraftlet log-level` has changed the log level of an agent.
    ///
    /// Nothing. After using `debug`, set the level back to `info`, because at debug level the agent logs several lines
    /// per second.
    LogLevelChanged,

    /// `init`, `sidecar`, `webhook` and `signer` need Linux.
    ///
    /// Run the command in a pod. `kraftlet explain` prints what `init` would do.
    OperatingSystemUnsupported,

    /// The agent did not complete the request. The message ends with the agent's reason.
    ///
    /// Look up that reason on this page.
    OrderFailed,

    /// The request did not complete in time. The agent continues to work on it.
    ///
    /// Check `kraftlet status`, or increase `--timeout`.
    OrderTimedOut,

    /// The output cannot be written.
    ///
    /// Check the disk or the program that reads the output. Redirect the output of `engine-jar` to a file.
    OutputFailed,

    /// `kubectl kraftlet client` would print a private key to the terminal.
    ///
    /// Run the suggested command.
    OutputIsTerminal,

    /// The pod's files are not on this machine.
    ///
    /// Run the command in the pod.
    PodFilesNotLocal,

    /// `kubectl kraftlet signer policy` cannot parse the policy in the ConfigMap `kraftlet-trust`. The policy defines
    /// which certificates the signer issues.
    ///
    /// Run the command with the same release of kraftlet as the signer.
    PolicyInvalid,

    /// `kubectl kraftlet signer policy` found no policy for the cluster in the ConfigMap `kraftlet-trust`.
    ///
    /// Wait until the signer has issued the cluster's first certificate. A cluster that does not use the signer has no
    /// policy.
    PolicyMissing,

    /// The agents would be unable to complete the change that `kubectl kraftlet scale` starts: the quorum is static,
    /// the cluster is not marked as formed, or the settings have `manual` in `membership`.
    ///
    /// [Make the quorum dynamic](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one), or change the
    /// setting concerned.
    PoolNotScalable,

    /// The port cannot be opened, usually because another process is using it.
    ///
    /// Stop that process, or choose another port.
    PortInUse,

    /// The API server does not forward the pod's port.
    ///
    /// Check that you have permission for `pods/portforward`, and that the pod is running.
    PortNotForwarded,

    /// No replica can be moved to the broker at the moment. The message shows the cause.
    ///
    /// Look up the cause in [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    RebalanceBlocked,

    /// A broker did not get its share of the replicas in time. The moves in progress continue.
    ///
    /// Run the command again, or increase `--timeout`.
    RebalanceTimedOut,

    /// `replace` cannot verify that the next step is safe: the machine may still be running, the disk may hold the last
    /// copy of some data, or the cluster's state cannot be read.
    ///
    /// Follow the instructions in the message, then run the command again.
    ReplacementBlocked,

    /// The new node did not become a voter in time, or its replicas did not get in sync in time. The replacement
    /// continues.
    ///
    /// Run the command again, or increase `--timeout`.
    ReplacementTimedOut,

    /// The restart cannot continue, because an agent does not report its state, or a pod would fail to restart.
    ///
    /// Fix the problem described in the message, then run the command again.
    RestartBlocked,

    /// A pod could not be stopped in time, or did not become ready again in time.
    ///
    /// Fix the problem described in the message, then continue with the printed command.
    RestartTimedOut,

    /// The process cannot start its tasks, usually for lack of memory or file descriptors.
    ///
    /// Raise the limits of the container or shell.
    RuntimeFailed,

    /// A node was not drained in time, or did not become ready in time. The agents continue to work on the change.
    ///
    /// Fix the problem described in the message, then run the command again.
    ScaleTimedOut,

    /// The pod does not have the annotation that names its settings.
    ///
    /// Set `kraftlet.dev/cluster` on the StatefulSet's pods.
    SettingsAnnotationMissing,

    /// The process cannot receive signals.
    ///
    /// Start the process again. Check the container's security policy.
    SignalHandlerFailed,

    /// `kubectl kraftlet upgrade` was not confirmed, so it changed nothing.
    ///
    /// Answer `yes`, or use `--yes`.
    UpgradeNotConfirmed,
}}}
