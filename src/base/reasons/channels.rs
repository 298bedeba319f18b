//! # Channels
//!
//! A channel is a Kafka listener that uses TLS, or a client inside Kafka that connects to other nodes with TLS. In the
//! name of a reason, "Leaf" means the node's own certificate.

macro_rules! channels { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// No active controller responded to the request to reload a certificate.
    ///
    /// Check the quorum. The agent retries.
    ActiveControllerNotResponding,

    /// The PEM files next to a keystore contain a different certificate from the keystore.
    ///
    /// Generate the keystore and the PEM files from the same certificate.
    AdjacentPemMismatch,

    /// The keystore cannot be opened. kraftlet assumes that the PEM files next to it contain the same certificate.
    ///
    /// Nothing, if the same tool writes the keystore and the PEM files.
    AdjacentPemNotVerified,

    /// The listener presents the new certificate without its intermediate certificates.
    ///
    /// Wait for the next attempt. If the problem persists, restart Kafka.
    ChainMismatch,

    /// A property refers to a key that is not in the file.
    ///
    /// Add the key, or correct the reference.
    ConfigProviderKeyMissing,

    /// The properties have too many references to other files.
    ///
    /// Reduce the number of references.
    ConfigProviderLimitExceeded,

    /// A property refers to a config provider that kraftlet does not support.
    ///
    /// Use Kafka's file or directory provider for keystores.
    ConfigProviderUnsupported,

    /// The new truststore does not contain the CA of the certificate in use, so Kafka would reject the change.
    ///
    /// Keep the old CA in the truststore until the certificate is replaced.
    CurrentLeafNotTrusted,

    /// Kafka before 4.3 cannot reload the certificate of this controller.
    ///
    /// Restart Kafka before the time shown by `kubectl kraftlet status`.
    DedicatedControllerNotReloadable,

    /// The report file in which kraftlet's jar lists the certificates that Kafka has loaded is incomplete.
    ///
    /// Wait. If the problem persists, restart Kafka.
    EngineReportIncomplete,

    /// The agent cannot parse the report file in which kraftlet's jar lists the certificates that Kafka has loaded.
    ///
    /// Restart the pod. `init` then writes the jar that matches the agent's release. If this happens again, report a
    /// bug.
    EngineReportInvalid,

    /// Kafka has not reported which certificates it has loaded.
    ///
    /// Wait until Kafka has started. If the problem persists, check that kraftlet's jar is in `CLASSPATH`, and restart
    /// the pod.
    EngineReportMissing,

    /// The report file in which kraftlet's jar lists the certificates that Kafka has loaded is too large.
    ///
    /// Restart the pod. If this happens again, report a bug.
    EngineReportTooLarge,

    /// The agent cannot open or read the report file in which kraftlet's jar lists the certificates that Kafka has
    /// loaded.
    ///
    /// Check the owner and the permissions of the file named in the message.
    EngineReportUnreadable,

    /// Kafka has not loaded the installed certificate yet.
    ///
    /// Wait a minute. If the problem persists, restart Kafka.
    EngineStoresOutdated,

    /// Kafka rejected the installed certificate and continues to use the old certificate.
    ///
    /// Read the cause in the message. Correct the certificate, then run `kraftlet renew`.
    EngineStoresRejected,

    /// Kafka loads certificates with a class that is not from Kafka or kraftlet.
    ///
    /// Restart Kafka after each renewal, or remove `ssl.engine.factory.class`.
    EngineUnknown,

    /// The certificate is inlined in the properties, so Kafka cannot reload it.
    ///
    /// Restart Kafka after each renewal, or use keystore files.
    InlinePemNotReloadable,

    /// Kafka is down or still starting. All its listeners refuse connections.
    ///
    /// Run `kubectl kraftlet doctor`, which shows why Kafka exited. If Kafka is recovering its logs, wait: a restart
    /// would start the recovery over.
    KafkaNotRunning,

    /// The broker responds, but requests are waiting in its queue. It stays ready as long as it responds within 30
    /// seconds.
    ///
    /// Check the broker's load, CPU and disks. Add brokers, or set client quotas. A restart shifts the load to the
    /// other brokers.
    KafkaSlow,

    /// Kafka started before the agent, so the certificate in use is not known.
    ///
    /// Restart Kafka before the time shown by `kubectl kraftlet status`.
    KafkaStartNotObserved,

    /// It is not known whether this Kafka version can reload the certificate.
    ///
    /// Set the annotation `kraftlet.dev/kafka-version`.
    KafkaVersionUnknown,

    /// The new certificate is missing some names of the old certificate, so Kafka would reject it.
    ///
    /// Reissue the certificate with all the old names, or set `ssl.allow.san.changes=true`.
    LeafNamesMissing,

    /// Kafka still uses the previous certificate.
    ///
    /// Wait a minute, then run `kraftlet renew`. If the problem persists, restart Kafka.
    LeafOutdated,

    /// Other nodes reject the certificate.
    ///
    /// Check that their truststores contain its CA.
    LeafRejected,

    /// Some connections get the new certificate, and others get the old certificate.
    ///
    /// Wait a minute. If the problem persists, restart Kafka.
    LeafReloadIncomplete,

    /// The new certificate has a different subject, so Kafka would reject it.
    ///
    /// Reissue the certificate with the old subject, or set `ssl.allow.dn.changes=true`.
    LeafSubjectChanged,

    /// The listener presents neither the new nor the previous certificate.
    ///
    /// Check that the address belongs to this pod, and check which keystore the listener uses.
    LeafUnexpected,

    /// A listener accepts connections but does not respond in time.
    ///
    /// If the broker is not overloaded, [take a thread dump and restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    ListenerNotResponding,

    /// A listener has not presented a certificate since Kafka started.
    ///
    /// Wait until Kafka has started, then run `kraftlet doctor`.
    ListenerNotVerified,

    /// A listener has no entry in `listener.security.protocol.map`.
    ///
    /// Add the entry to Kafka's properties.
    ListenerProtocolUnknown,

    /// A listener refuses or closes connections.
    ///
    /// Read the pod's Kafka log, and check the network policy. For an advertised address, also check its Service, DNS
    /// record or route.
    ListenerUnreachable,

    /// The listeners do not present the new certificate yet. The clients inside Kafka load it at the same time as the
    /// listeners, so it is not known which certificate these clients use.
    ///
    /// Wait a minute. If the problem persists, look up the reason that `kubectl kraftlet status` shows for the
    /// listeners.
    ListenersOutdated,

    /// The listener has the new certificate, but clients cannot connect. Except in attach mode, kraftlet restores the
    /// old certificate if it is still valid.
    ///
    /// Correct the certificate at its source.
    NewLeafHandshakeFailed,

    /// The truststore does not contain the CA of the new certificate, so Kafka would reject the certificate.
    ///
    /// Add the new CA to the truststore first, and keep the old CA.
    NewLeafNotTrusted,

    /// The listener presents the new certificate.
    ///
    /// Nothing.
    NewLeafPresented,

    /// A Kafka property has an invalid value.
    ///
    /// Correct the property named in the message.
    NodePropertyInvalid,

    /// A required Kafka property is missing.
    ///
    /// Check that the file is the `server.properties` of a KRaft node.
    NodePropertyMissing,

    /// Kafka loads the certificate for connections to the controllers only at startup.
    ///
    /// Restart Kafka before the time shown by `kubectl kraftlet status`.
    RaftClientNotReloadable,

    /// The node has no listener to which the agent can send the request to reload certificates.
    ///
    /// Add a listener for brokers or clients to the settings, or set `reload: engine`.
    ReloadListenerMissing,

    /// Kafka must be restarted to load the new certificate.
    ///
    /// Run `kubectl kraftlet restart --only-pending` before the time shown by `kubectl kraftlet status`. If no time is
    /// shown, restart now. Do not restart while `doctor` reports `NodeDownAfterChange`.
    RestartNeeded,

    /// The file in which the agent records the certificates that Kafka last started with cannot be parsed.
    ///
    /// Restart Kafka before the time shown by `kubectl kraftlet status`.
    StartNoteInvalid,

    /// The file in which the agent records the certificates that Kafka last started with is too large.
    ///
    /// Restart Kafka before the time shown by `kubectl kraftlet status`.
    StartNoteTooLarge,

    /// A keystore or truststore has no usable content.
    ///
    /// Run `kraftlet renew`. If another tool writes the store, recreate the store with that tool.
    StoreInvalid,

    /// The private key in the keystore cannot be read.
    ///
    /// Check `ssl.key.password` and `ssl.keystore.password`. Use PEM, JKS or PKCS12 with AES, or put `tls.crt` and
    /// `tls.key` next to the keystore.
    StoreKeyUnreadable,

    /// A listener uses TLS, but the properties do not specify a keystore.
    ///
    /// Set `ssl.keystore.location` for the listener.
    StoreNotConfigured,

    /// A PKCS12 store cannot be opened. The password is wrong, the encryption is outdated, or the file is corrupt.
    ///
    /// Check the password. Recreate the store with AES encryption.
    StoreNotOpened,

    /// The store of a node in attach mode was copied when its pod started, or is mounted with a `subPath`. The store is
    /// not updated when the Secret is renewed.
    ///
    /// Renew the Secret, and run `kubectl kraftlet restart` before the deadline. Alternatively, configure Kafka to
    /// [read the Secret directly](../adopt/README.md#bitnamis-chart).
    StoreNotUpdated,

    /// The properties have no password for a PKCS12 store.
    ///
    /// Set `ssl.keystore.password` or `ssl.truststore.password`.
    StorePasswordMissing,

    /// A store is not in PEM, PKCS12 or JKS format.
    ///
    /// Recreate the store in one of these formats.
    StoreTypeUnknown,

    /// The keystore or truststore changed while it was being checked.
    ///
    /// Wait. If the problem persists, find out what keeps rewriting the stores.
    StoresChanging,
}}}
