//! # Sidecar conditions
//!
//! An order is a request from a person to the agent, such as `kraftlet renew`.

macro_rules! sidecar { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The agent has started.
    ///
    /// Nothing.
    AgentStarted,

    /// The agent is shutting down and accepts no orders.
    ///
    /// Try again when the pod is ready.
    AgentStopping,

    /// An order came from a web browser, or without the required header.
    ///
    /// Use `kraftlet renew` or `kubectl kraftlet renew`.
    BrowserRequestRejected,

    /// The node is ready, but the agent cannot read its configuration. A dynamic config may override the file.
    ///
    /// Read the cause in the message. The agent's principal needs `DescribeConfigs` on the cluster.
    DynamicConfigsUnknown,

    /// `kubectl kraftlet upgrade` cannot change the features of Kafka: a node, a removed node that is still registered,
    /// or `kafkaVersion` in the settings is too old. Or the features would change `min.insync.replicas`.
    ///
    /// Look up the message in [Upgrade Kafka](../upgrade-kafka.md#2-check).
    FeatureUpgradeBlocked,

    /// A node has not been healthy for long enough. After `--finalize`, the cluster could not return to the old
    /// release.
    ///
    /// If `kubectl kraftlet status` shows that all nodes are healthy, wait. The time counts from the start of the agent
    /// at the earliest.
    FeatureUpgradeTooEarly,

    /// Kafka uses all features of the release that the nodes run.
    ///
    /// Nothing.
    FeaturesFinalized,

    /// Kafka still uses the features of an older release. `doctor` reports it too, until half a minute after the
    /// change, unless `metadataVersion` in the settings has the present level.
    ///
    /// When you no longer want to return to that release: `kubectl kraftlet upgrade --finalize`. See [Upgrade
    /// Kafka](../upgrade-kafka.md).
    FeaturesNotFinalized,

    /// The agent cannot watch files for changes. It reads them every 30 seconds instead.
    ///
    /// Raise `fs.inotify` limits on the machine if changes must be found sooner.
    FileWatchFailed,

    /// A request used a host name that is not allowed.
    ///
    /// Use the pod's IP address or its full name.
    HostHeaderNotAllowed,

    /// The disk of a log directory is nearly full. If it fills up steadily, the message has the time at which it is
    /// full.
    ///
    /// Enlarge the volume, or shorten the retention of topics, which deletes their oldest records. Do not delete files
    /// of Kafka by hand.
    LogDirNearlyFull,

    /// Kafka has taken a log directory offline after an I/O error, and runs without its replicas. Its log has the
    /// error.
    ///
    /// Repair the volume and restart the pod, or [replace the disk](../how-to/replace-a-disk.md).
    LogDirOffline,

    /// The file system of a log directory has become read-only, often after a disk error. Kafka ends, or continues
    /// without the directory.
    ///
    /// See [If the disk is read-only](repairs.md#if-the-disk-is-read-only).
    LogDirReadOnly,

    /// A part of the process has ended unexpectedly, so the process exits.
    ///
    /// Kubernetes restarts it. If it repeats, report a bug with the log.
    LoopEnded,

    /// A part of the agent does not respond.
    ///
    /// Kubernetes restarts the container. If it repeats, report a bug with the log.
    LoopStuck,

    /// A request used the wrong HTTP method.
    ///
    /// Use the method that the message names.
    MethodNotAllowed,

    /// Kafka runs with its installed certificate, but `init` would refuse the mounted one in the next pod. The message
    /// has the reason.
    ///
    /// Correct the Secret before you restart the pod. `kubectl kraftlet restart` refuses until then.
    MountedCertificateRefused,

    /// Kafka uses another `min.insync.replicas` than the settings have. A restart does not change that.
    ///
    /// See [min.insync.replicas](kafka-configuration.md#mininsyncreplicas).
    MinIsrOverridden,

    /// The order has been accepted and is not finished.
    ///
    /// Wait.
    OrderAccepted,

    /// The body of an order cannot be read.
    ///
    /// Use `kraftlet renew` or `kraftlet forget-old-trust`.
    OrderInvalid,

    /// Too many orders are waiting.
    ///
    /// Wait until they are finished.
    OrderLimitExceeded,

    /// The agent has no order with this number. It may have restarted since.
    ///
    /// Give the order again.
    OrderUnknown,

    /// The port does not serve this path.
    ///
    /// Use a path that the message lists.
    PathNotFound,

    /// A Kafka client of a plug-in keeps the certificate that Kafka was started with.
    ///
    /// Restart the pod before the deadline, or [give the client the
    /// engine](kafka-configuration.md#clients-of-plug-ins).
    PluginClientNotReloadable,

    /// The StatefulSet has changed, for example its image. With `updateStrategy: OnDelete`, Kubernetes does not restart
    /// its pods.
    ///
    /// `kubectl kraftlet restart --only-pending`
    PodTemplateOutdated,

    /// The agent has changed properties while Kafka runs.
    ///
    /// Nothing.
    PropertiesChanged,

    /// A property that needs no restart has changed in the settings, and Kafka does not use the new value. Or a shorter
    /// retention waits for its approval, or a property for records has no effect.
    ///
    /// Follow the message. See [Changes without a restart](kafka-configuration.md#changes-without-a-restart) and [Approvals](approvals.md).
    PropertyNotApplied,

    /// The agent has created or changed declared topics, or has set or deleted SCRAM logins.
    ///
    /// Nothing.
    DeclarationApplied,

    /// A topic differs from its entry in `topics`, or a SCRAM login from its key in the Secret. Or a resource that has lost its
    /// last ACL stays closed until an approval opens it.
    ///
    /// Wait two minutes after a change. If it lasts, follow the message. See [Declared topics and users](declarations.md) and
    /// [Approvals](approvals.md).
    DeclarationNotApplied,

    /// A dynamic config overrides a line of `server.properties` with another value.
    ///
    /// See [Dynamic configs](kafka-configuration.md#dynamic-configs).
    PropertyOverridden,

    /// The quorum is dynamic.
    ///
    /// If it was static before, continue with [steps 2 and
    /// 3](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one).
    QuorumDynamic,

    /// The quorum has become dynamic, but the settings still have a static one.
    ///
    /// Continue with [steps 2 and 3](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one).
    QuorumMigrationUnfinished,

    /// The registrations of removed controllers do not block an upgrade any more.
    ///
    /// Nothing.
    RegistrationsReleased,

    /// `kubectl kraftlet upgrade --unblock` has found no controller that was removed and has stopped.
    ///
    /// If a controller still blocks the upgrade, [remove it](../scaling.md#remove-nodes), or give it the new
    /// release.
    RegistrationsUnchanged,

    /// A broker that is not in the settings is fenced, and Kafka keeps its registration. It rejects features that the
    /// last release of this broker did not support. Reported from Kafka 4.0 on, with `membership: {brokers: manual}`.
    ///
    /// If the broker has stopped for good and has no replicas, [remove its
    /// registration](../troubleshooting.md#remove-the-registration-of-a-broker), or set `membership: {brokers:
    /// auto}`.
    RemovedBrokerRegistered,

    /// A controller was removed, but Kafka keeps its registration. It rejects features that the last release of this
    /// controller did not support.
    ///
    /// When its pod has stopped, run [`kubectl kraftlet upgrade --unblock`](scaling.md#registrations-of-removed-controllers).
    RemovedControllerRegistered,

    /// The connection ended before the request was complete.
    ///
    /// Try again.
    RequestBodyIncomplete,

    /// A request was not complete in time.
    ///
    /// Check the network and try again.
    RequestBodyTimedOut,

    /// A request is too large.
    ///
    /// Check what sends it.
    RequestBodyTooLarge,

    /// Too many requests arrive at once.
    ///
    /// Wait and try again. If it lasts, find out which client sends them.
    RequestLimitExceeded,

    /// The settings have changed. Kafka uses them after a restart.
    ///
    /// Run `kubectl kraftlet restart --only-pending`. A change of the controllers of a static quorum has [its own
    /// steps](own-manifests.md#add-or-remove-controllers-in-a-static-quorum).
    RestartPending,

    /// Kafka runs, but the pod could not start again with the present settings.
    ///
    /// Correct the settings before you restart the pod. If you are [removing the node](../scaling.md#remove-nodes),
    /// this is expected.
    SettingsRefused,

    /// The keystore or truststore of Kafka is missing or unreadable. Kafka cannot start without it.
    ///
    /// Run `kraftlet renew --wait`. If that fails, correct the cause that it prints. Do not restart the pod until the
    /// command succeeds.
    StoreMissing,

    /// Another tool writes the keystore and truststore of this Kafka. kraftlet only has them reloaded.
    ///
    /// Change them with that tool.
    StoreNotManaged,

    /// A dynamic config gives a listener another keystore or truststore. Renewals do not reach that listener.
    ///
    /// See [Dynamic configs](kafka-configuration.md#dynamic-configs).
    StoreOverridden,

    // **Probes.** These are the causes if `/readyz` or `/startupz` of a pod fails. To see all checks, run `kubectl
    // port-forward <pod> 9640`, and then `curl 'localhost:9640/readyz?verbose'`.

    /// The state of the broker is not known yet.
    ///
    /// Wait a few seconds after a start. Then read the Kafka log.
    BrokerNotObserved,

    /// No leader has reported the state of this node yet.
    ///
    /// Wait a few seconds after a start. Then check the other controllers.
    ControllerNotObserved,

    /// A listener presents a certificate whose end date is not known.
    ///
    /// Run `kraftlet doctor`.
    LeafExpiryUnknown,

    /// No listener has been checked yet.
    ///
    /// Wait a few seconds after a start. Then read the log of the agent.
    ListenersNotObserved,

    /// Kafka recovers its logs after an unclean stop.
    ///
    /// Wait, and do not restart the pod. The message has the progress.
    LogRecoveryRunning,

    /// Kafka has not loaded the cluster metadata since its start.
    ///
    /// Wait. If it lasts, check that a majority of the controllers runs.
    MetadataNotApplied,

    /// The agent has not observed the quorum for 30 seconds, so it cannot tell whether its node is ready.
    ///
    /// Wait. The kubelet restarts the agent if one of its loops is stuck.
    ObservationOutdated,

    /// The disks have not been checked yet.
    ///
    /// Wait a few seconds.
    StorageNotObserved,

    // `/readyz` also prints the state of the controller, the broker or the quorum. Each state belongs to a reason of
    // the next section:
    //
    // | state | reason |
    // |---|---|
    // | controller: Behind | `ControllerBehind` |
    // | controller: Silent | `ControllerNotFetching` |
    // | controller: Wedged | `ControllerWedged` |
    // | controller: NotAVoter | `ControllerNotVoter` |
    // | controller: LostIdentity | `ControllerDirectoryIdMismatch` |
    // | controller: Unseen | `ControllerNotListed` |
    // | controller: Unknown | none: no leader responds. See the state of the quorum |
    // | broker: Starting | none: its listeners are not open yet |
    // | broker: Fenced | `BrokerFenced` |
    // | broker: Frozen | `BrokerFrozen` |
    // | broker: Stale | `BrokerMetadataStale`. The broker stays ready |
    // | broker: Unknown | none: there are too few observations |
    // | quorum: MajorityLost, Leaderless, and others | `Quorum` and the state, for example `QuorumMajorityLost` |
}}}
