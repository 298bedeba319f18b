//! # Sidecar conditions
//!
//! Reasons that start with `Order` refer to a request that you send to the agent, for example with `kraftlet renew`.

macro_rules! sidecar { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The agent has started.
    ///
    /// Nothing.
    AgentStarted,

    /// The agent is shutting down and does not accept requests.
    ///
    /// Try again when the pod is ready.
    AgentStopping,

    /// A request came from a web browser, or did not have the required header.
    ///
    /// Use `kraftlet renew` or `kubectl kraftlet renew`.
    BrowserRequestRejected,

    /// The node is ready, but the agent cannot read its configuration. A dynamic config may override the file.
    ///
    /// Read the cause in the message. The agent's principal needs `DescribeConfigs` on the cluster.
    DynamicConfigsUnknown,

    /// `kubectl kraftlet upgrade` cannot change Kafka's features. Either a node, a removed node that is still
    /// registered, or `kafkaVersion` in the settings has a release that is too old, or the new features would change
    /// `min.insync.replicas`.
    ///
    /// Look up the message in [Upgrade Kafka](../upgrade-kafka.md#2-check).
    FeatureUpgradeBlocked,

    /// A node has not been healthy for long enough. After `--finalize`, the cluster cannot be rolled back to the old
    /// release.
    ///
    /// If `kubectl kraftlet status` shows that all nodes are healthy, wait. Time before the agent's last start does not
    /// count.
    FeatureUpgradeTooEarly,

    /// Kafka uses all features of the release that the nodes run.
    ///
    /// Nothing.
    FeaturesFinalized,

    /// Kafka still uses the features of an older release. `doctor` also reports this reason, until 30 seconds after the
    /// features are finalized, unless `metadataVersion` in the settings is set to the current level.
    ///
    /// When you no longer need to roll back to the older release, run `kubectl kraftlet upgrade --finalize`. See
    /// [Upgrade Kafka](../upgrade-kafka.md).
    FeaturesNotFinalized,

    /// The agent cannot watch files for changes. It reads them every 30 seconds instead.
    ///
    /// If changes must be detected sooner, raise the `fs.inotify` limits on the machine.
    FileWatchFailed,

    /// A request used a host name that is not allowed.
    ///
    /// Use the pod's IP address or its full name.
    HostHeaderNotAllowed,

    /// The disk of a log directory is nearly full. If it is filling up steadily, the message shows when it will be
    /// full.
    ///
    /// Expand the volume, or shorten the retention of topics, which deletes their oldest records. Do not delete Kafka's
    /// files manually.
    LogDirNearlyFull,

    /// Kafka has taken a log directory offline after an I/O error, and is running without the replicas in that
    /// directory. The error is in Kafka's log.
    ///
    /// Repair the volume and restart the pod, or [replace the disk](../how-to/replace-a-disk.md).
    LogDirOffline,

    /// The file system of a log directory has become read-only, often after a disk error. Kafka either exits or
    /// continues without the directory.
    ///
    /// See [If the disk is read-only](repairs.md#if-the-disk-is-read-only).
    LogDirReadOnly,

    /// An internal task stopped unexpectedly, so the process exits.
    ///
    /// Kubernetes restarts the process. If this happens again, report a bug and include the log.
    LoopEnded,

    /// An internal task of the agent does not respond.
    ///
    /// Kubernetes restarts the container. If this happens again, report a bug and include the log.
    LoopStuck,

    /// A request used the wrong HTTP method.
    ///
    /// Use the method named in the message.
    MethodNotAllowed,

    /// Kafka is running with its installed certificate, but `init` would reject the mounted certificate when the pod is
    /// recreated. The message shows the reason.
    ///
    /// Correct the Secret before you restart the pod. Until then, `kubectl kraftlet restart` refuses to restart it.
    MountedCertificateRefused,

    /// The `min.insync.replicas` that Kafka uses differs from the value in the settings. A restart does not change
    /// this.
    ///
    /// See [min.insync.replicas](kafka-configuration.md#mininsyncreplicas).
    MinIsrOverridden,

    /// The request has been accepted and has not finished yet.
    ///
    /// Wait.
    OrderAccepted,

    /// The request body cannot be parsed.
    ///
    /// Use `kraftlet renew` or `kraftlet forget-old-trust`.
    OrderInvalid,

    /// Too many requests are queued.
    ///
    /// Wait until they have finished.
    OrderLimitExceeded,

    /// The agent has no request with this number. The agent may have restarted in the meantime.
    ///
    /// Send the request again.
    OrderUnknown,

    /// The port does not serve this path.
    ///
    /// Use one of the paths listed in the message.
    PathNotFound,

    /// A plug-in's Kafka client keeps using the certificate that Kafka was started with.
    ///
    /// Restart the pod before the deadline, or [configure the client to use kraftlet's SSL
    /// engine](kafka-configuration.md#clients-of-plug-ins).
    PluginClientNotReloadable,

    /// The StatefulSet has changed, for example to a new image. With `updateStrategy: OnDelete`, Kubernetes does not
    /// restart its pods.
    ///
    /// Run `kubectl kraftlet restart --only-pending`.
    PodTemplateOutdated,

    /// The agent has changed properties without restarting Kafka.
    ///
    /// Nothing.
    PropertiesChanged,

    /// A property that needs no restart has changed in the settings, but Kafka does not use the new value. This reason
    /// is also reported if a shorter retention is waiting for approval, or if a property that affects records has no
    /// effect.
    ///
    /// Follow the instructions in the message. See [Changes without a
    /// restart](kafka-configuration.md#changes-without-a-restart) and [Approvals](approvals.md).
    PropertyNotApplied,

    /// The agent has created or changed declared topics, or has set or deleted SCRAM credentials.
    ///
    /// Nothing.
    DeclarationApplied,

    /// A topic differs from its entry in `topics`, or a user's SCRAM credentials differ from the user's key in the
    /// Secret. This reason is also reported if a resource has lost its last ACL, and access to it stays denied until
    /// the change is approved.
    ///
    /// After a change, wait two minutes. If the problem persists, follow the instructions in the message. See [Declared
    /// topics and users](declarations.md) and [Approvals](approvals.md).
    DeclarationNotApplied,

    /// A dynamic config overrides a property in `server.properties` with a different value.
    ///
    /// See [Dynamic configs](kafka-configuration.md#dynamic-configs).
    PropertyOverridden,

    /// The quorum is dynamic.
    ///
    /// If it was static before, continue with [steps 2 and
    /// 3](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one).
    QuorumDynamic,

    /// The quorum has become dynamic, but the settings still specify a static quorum.
    ///
    /// Continue with [steps 2 and 3](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one).
    QuorumMigrationUnfinished,

    /// The registrations of removed controllers no longer block an upgrade.
    ///
    /// Nothing.
    RegistrationsReleased,

    /// `kubectl kraftlet upgrade --unblock` found no controller that has been removed and stopped.
    ///
    /// If a controller still blocks the upgrade, [remove it](../scaling.md#remove-nodes), or upgrade it to the new
    /// release.
    RegistrationsUnchanged,

    /// A broker that is not in the settings is fenced, but Kafka keeps its registration. Kafka rejects features that
    /// the broker's last release did not support. This reason is reported for Kafka 4.0 and later, with
    /// `membership: {brokers: manual}`.
    ///
    /// If the broker has stopped permanently and has no replicas, [remove its
    /// registration](../troubleshooting.md#remove-the-registration-of-a-broker), or set `membership: {brokers: auto}`.
    RemovedBrokerRegistered,

    /// A controller was removed, but Kafka keeps its registration. Kafka rejects features that the controller's last
    /// release did not support.
    ///
    /// When its pod has stopped, run [`kubectl kraftlet upgrade --unblock`](scaling.md#registrations-of-removed-controllers).
    RemovedControllerRegistered,

    /// The connection was closed before the request was complete.
    ///
    /// Try again.
    RequestBodyIncomplete,

    /// A request was not received completely in time.
    ///
    /// Check the network and try again.
    RequestBodyTimedOut,

    /// A request is too large.
    ///
    /// Check which client sends it.
    RequestBodyTooLarge,

    /// Too many requests are arriving at once.
    ///
    /// Wait and try again. If the problem persists, find out which client sends them.
    RequestLimitExceeded,

    /// The settings have changed, and Kafka needs a restart to apply them.
    ///
    /// Run `kubectl kraftlet restart --only-pending`. To change the controllers of a static quorum, follow [these
    /// steps](own-manifests.md#add-or-remove-controllers-in-a-static-quorum) instead.
    RestartPending,

    /// Kafka is running, but the pod would fail to restart with the current settings.
    ///
    /// Correct the settings before you restart the pod. If you are [removing the node](../scaling.md#remove-nodes),
    /// this is expected.
    SettingsRefused,

    /// Kafka's keystore or truststore is missing or unreadable. Kafka cannot start without it.
    ///
    /// Run `kraftlet renew --wait`. If the command fails, fix the cause that it prints. Do not restart the pod until
    /// the command succeeds.
    StoreMissing,

    /// Another tool writes this node's keystore and truststore. kraftlet only triggers their reload.
    ///
    /// Change them with that tool.
    StoreNotManaged,

    /// A dynamic config sets a different keystore or truststore for a listener, so that listener does not get renewed
    /// certificates.
    ///
    /// See [Dynamic configs](kafka-configuration.md#dynamic-configs).
    StoreOverridden,

    // **Probes.** These reasons explain why a pod's `/readyz` or `/startupz` fails. To see all checks, run `kubectl
    // port-forward <pod> 9640`, and then `curl 'localhost:9640/readyz?verbose'`.

    /// The broker's state is not known yet.
    ///
    /// Wait a few seconds after startup. If the problem persists, read the Kafka log.
    BrokerNotObserved,

    /// No leader has reported the state of this node yet.
    ///
    /// Wait a few seconds after startup. If the problem persists, check the other controllers.
    ControllerNotObserved,

    /// A listener presents a certificate whose expiry date is not known.
    ///
    /// Run `kraftlet doctor`.
    LeafExpiryUnknown,

    /// No listener has been checked yet.
    ///
    /// Wait a few seconds after startup. If the problem persists, read the agent's log.
    ListenersNotObserved,

    /// Kafka is recovering its logs after an unclean shutdown.
    ///
    /// Wait, and do not restart the pod. The message shows the progress.
    LogRecoveryRunning,

    /// Kafka has not loaded the cluster metadata since it started.
    ///
    /// Wait. If the problem persists, check that a majority of the controllers are running.
    MetadataNotApplied,

    /// The agent has not observed the quorum for 30 seconds, so it cannot determine whether its node is ready.
    ///
    /// Wait. The kubelet restarts the agent if one of its internal tasks is stuck.
    ObservationOutdated,

    /// The disks have not been checked yet.
    ///
    /// Wait a few seconds.
    StorageNotObserved,

    // `/readyz` also prints the state of the controller, the broker or the quorum. Each state corresponds to a reason
    // in the next section:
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
    // | quorum: MajorityLost, Leaderless, and others | `Quorum` plus the state, for example `QuorumMajorityLost` |
}}}
