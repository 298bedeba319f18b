//! # Command line

macro_rules! command_line { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// `kubectl kraftlet adopt` cannot carry over the part of the cluster that the message names.
    ///
    /// See [what is not carried over](adoption.md#what-is-not-carried-over).
    AdoptionIncomplete,

    /// `kubectl kraftlet adopt` cannot read a StatefulSet, a pod, or the properties of its Kafka.
    ///
    /// Start all pods, and check your permissions. An error of kubectl is above the message.
    AdoptionSourceUnreadable,

    /// The command would send an order to several agents. Each accepts orders only from inside its own pod.
    ///
    /// To renew certificates, run `kubectl kraftlet renew --all`. Run other commands in each pod, without `--all`.
    AgentAddressDuplicate,

    /// The address does not present a certificate of the agent's node.
    ///
    /// Check that the address is right.
    AgentNotAuthenticated,

    /// The agent does not respond in time.
    ///
    /// Check the container `kraftlet` of the pod and the network.
    AgentNotResponding,

    /// The agent does not run. Certificates are not renewed, and the pod is not ready.
    ///
    /// Run `kubectl describe pod`, and read the log of the container `kraftlet`.
    AgentNotRunning,

    /// The agent refused the request. The message ends with the agent's reason.
    ///
    /// Look up that reason here.
    AgentRequestRejected,

    /// The response is not from an agent, or from one of another release.
    ///
    /// Check the address. Run the command with the same release of kraftlet as the agent.
    AgentResponseInvalid,

    /// There is no connection to the agent.
    ///
    /// Check that the pod runs, and the network policy.
    AgentUnreachable,

    /// `kubectl kraftlet rotate-ca` cannot create the next CA: the source is not the signer, or the CA is yours.
    ///
    /// Follow the steps that are printed, or [Use your own CA](../how-to/own-ca.md).
    CaNotManaged,

    /// `kubectl kraftlet rotate-ca --trusted-outside` finds no next CA that clients could trust.
    ///
    /// Start the rotation without the flag, and [give the clients the next
    /// CA](../how-to/rotate-ca.md#clients-without-the-sidecar).
    CaRotationNotStarted,

    /// `kubectl kraftlet rotate-ca` still waits for the nodes or clients that it names.
    ///
    /// [Give them what they need](../how-to/rotate-ca.md), and run the command again.
    CaRotationTimedOut,

    /// `kubectl kraftlet client` issues no certificate, because no listener for clients asks for a client certificate.
    ///
    /// Set `clientAuth: required` in the settings, for a TLS listener for clients. Clients that log in with SASL need
    /// no certificate.
    ClientCertificatesIgnored,

    /// The namespace has no such cluster, or several.
    ///
    /// Set `--namespace` and `--cluster`.
    ClusterNotFound,

    /// `kubectl kraftlet remove` deletes nothing of a cluster that runs or is only stopped, nor a claim that is in use.
    ///
    /// [Uninstall the cluster](../how-to/stop-enlarge-remove.md#remove-a-cluster) first.
    ClusterStillInstalled,

    /// All StatefulSets of the cluster have 0 replicas. Its disks and its CA are kept.
    ///
    /// Nothing, or [start it](../how-to/stop-enlarge-remove.md#stop-and-start).
    ClusterStopped,

    /// The command failed without a more exact reason.
    ///
    /// Read the message.
    CommandFailed,

    /// A signal, such as Ctrl-C, ended the command.
    ///
    /// Run it again if needed.
    CommandInterrupted,

    /// Kubernetes has not completed a step of `stop`, `start`, `enlarge` or `remove` in time.
    ///
    /// Repair what the message names, and run the command again.
    CommandTimedOut,

    /// `kubectl kraftlet enlarge` cannot give the disks that size, or does not know which disks are meant. In `doctor`: a
    /// claim has less than it requests.
    ///
    /// Do what the message names. If the storage cannot grow, [add a pool](../scaling.md) with larger disks, and remove
    /// the old one.
    DisksNotEnlarged,

    /// `kubectl kraftlet drain` was given pods that a smaller StatefulSet would not remove.
    ///
    /// Name the last pods of one StatefulSet, without a gap. To give a broker a new disk, see [Replace a lost machine
    /// or disk](../how-to/replace-a-disk.md).
    DrainedPodsNotLast,

    /// `kraftlet new-cluster --local` got an empty path, or the current folder no longer exists.
    ///
    /// Give the full path of the folder.
    FolderInvalid,

    /// `kubectl` does not run or has ended.
    ///
    /// Read its error in the message. Try `kubectl get pods`.
    KubectlFailed,

    /// `kubectl kraftlet log-level` has changed the log level of an agent.
    ///
    /// Nothing. After `debug`, set `info` again: the agent logs several lines each second.
    LogLevelChanged,

    /// `init`, `sidecar`, `webhook` and `signer` need Linux.
    ///
    /// Run the command in a pod. `kraftlet explain` prints what `init` would do.
    OperatingSystemUnsupported,

    /// The agent did not complete the order. The message ends with the agent's reason.
    ///
    /// Look up that reason here.
    OrderFailed,

    /// The order was not completed in time. The agent continues.
    ///
    /// Check `kraftlet status`, or raise `--timeout`.
    OrderTimedOut,

    /// The output cannot be written.
    ///
    /// Check the disk or the program that reads the output. Redirect the output of `engine-jar` to a file.
    OutputFailed,

    /// `kubectl kraftlet client` would print a private key on the screen.
    ///
    /// Run the command that is printed.
    OutputIsTerminal,

    /// The files of the pod are not on this machine.
    ///
    /// Run the command in the pod.
    PodFilesNotLocal,

    /// `kubectl kraftlet signer policy` cannot parse the policy in the ConfigMap `kraftlet-trust`. The policy says
    /// which certificates the signer issues.
    ///
    /// Run the command with the same release of kraftlet as the signer.
    PolicyInvalid,

    /// `kubectl kraftlet signer policy` finds no policy for the cluster in the ConfigMap `kraftlet-trust`.
    ///
    /// Wait until the signer has issued the first certificate of the cluster. A cluster that does not use the signer
    /// has no policy.
    PolicyMissing,

    /// The agents could not complete what `kubectl kraftlet scale` would begin: the quorum is static, the cluster is
    /// not marked as formed, or the settings have `manual` in `membership`.
    ///
    /// [Make the quorum dynamic](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one), or change
    /// that setting.
    PoolNotScalable,

    /// The port cannot be opened, usually because another process uses it.
    ///
    /// End that process, or choose another port.
    PortInUse,

    /// The API server does not forward the port of the pod.
    ///
    /// Check your permission for `pods/portforward`, and that the pod runs.
    PortNotForwarded,

    /// No replica can be moved to the broker now. The message has the cause.
    ///
    /// Look up the cause in [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    RebalanceBlocked,

    /// A broker did not get its share of the replicas in time. The moves in progress continue.
    ///
    /// Run the command again, or raise `--timeout`.
    RebalanceTimedOut,

    /// `replace` cannot show that the next step is safe: the machine may still run, the disk may have the last copy of
    /// something, or the cluster cannot be observed.
    ///
    /// Do what the message names, then run the command again.
    ReplacementBlocked,

    /// The new node did not vote, or its replicas were not in sync, in time. The replacement continues.
    ///
    /// Run the command again, or raise `--timeout`.
    ReplacementTimedOut,

    /// The restart cannot continue, because an agent does not report its state, or a pod would not start again.
    ///
    /// Correct what the message names, then run the command again.
    RestartBlocked,

    /// A pod could not stop, or was not ready again, in time.
    ///
    /// Repair what the message names. Then continue with the command that is printed.
    RestartTimedOut,

    /// The process cannot start its tasks, usually for lack of memory or file descriptors.
    ///
    /// Raise the limits of the container or shell.
    RuntimeFailed,

    /// A node was not drained, or not ready, in time. The agents continue.
    ///
    /// Repair what the message names. Then run the command again.
    ScaleTimedOut,

    /// The pod has no annotation with the name of its settings.
    ///
    /// Set `kraftlet.dev/cluster` on the pods of the StatefulSet.
    SettingsAnnotationMissing,

    /// The process cannot receive signals.
    ///
    /// Start it again. Check the security policy of the container.
    SignalHandlerFailed,

    /// `kubectl kraftlet upgrade` was not confirmed, so it changed nothing.
    ///
    /// Answer `yes`, or use `--yes`.
    UpgradeNotConfirmed,
}}}
