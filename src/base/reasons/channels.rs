//! # Channels
//!
//! A channel is a listener of Kafka with TLS, or a client inside Kafka that connects to other nodes with TLS. "Leaf" is
//! the node's own certificate.

macro_rules! channels { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// No active controller responded to the request to reload a certificate.
    ///
    /// Check the quorum. The agent tries again.
    ActiveControllerNotResponding,

    /// The PEM files beside a keystore have another certificate than the keystore.
    ///
    /// Write both from the same certificate.
    AdjacentPemMismatch,

    /// The keystore cannot be opened. kraftlet assumes that the PEM files beside it have the same certificate.
    ///
    /// Nothing, if the same tool writes both.
    AdjacentPemNotVerified,

    /// The listener presents the new leaf without its intermediate certificates.
    ///
    /// Wait for the next attempt. If it lasts, restart Kafka.
    ChainMismatch,

    /// A property refers to a key that is not in the file.
    ///
    /// Add the key, or correct the reference.
    ConfigProviderKeyMissing,

    /// The properties have too many references to other files.
    ///
    /// Reduce their number.
    ConfigProviderLimitExceeded,

    /// A property refers to a provider that kraftlet cannot read.
    ///
    /// Use Kafka's file or directory provider for keystores.
    ConfigProviderUnsupported,

    /// The new truststore lacks the CA of the leaf in use, so Kafka would reject the change.
    ///
    /// Keep the old CA in the truststore until the leaf is replaced.
    CurrentLeafNotTrusted,

    /// Kafka before 4.3 cannot reload the certificate of this controller.
    ///
    /// Restart before the time that `kubectl kraftlet status` shows.
    DedicatedControllerNotReloadable,

    /// kraftlet's jar in Kafka lists the loaded certificates in a report file. This file is incomplete.
    ///
    /// Wait. If it lasts, restart Kafka.
    EngineReportIncomplete,

    /// kraftlet's jar in Kafka lists the loaded certificates in a report file. The agent cannot parse this file.
    ///
    /// Restart the pod. `init` then writes the jar of the agent's release. If it repeats, report a bug.
    EngineReportInvalid,

    /// Kafka has not reported which certificates it has loaded.
    ///
    /// Wait while Kafka starts. If it lasts, check that kraftlet's jar is in `CLASSPATH`, and restart the pod.
    EngineReportMissing,

    /// kraftlet's jar in Kafka lists the loaded certificates in a report file. This file is too large.
    ///
    /// Restart the pod. If it repeats, report a bug.
    EngineReportTooLarge,

    /// kraftlet's jar in Kafka lists the loaded certificates in a report file. The agent cannot open or read this file.
    ///
    /// Check the owner and the permissions of the file that the message names.
    EngineReportUnreadable,

    /// Kafka has not loaded the installed certificate yet.
    ///
    /// Wait a minute. If it lasts, restart Kafka.
    EngineStoresOutdated,

    /// Kafka rejects the installed certificate and keeps the old one.
    ///
    /// Read the cause in the message. Correct the certificate, then run `kraftlet renew`.
    EngineStoresRejected,

    /// Kafka loads certificates with a class that is not from Kafka or kraftlet.
    ///
    /// Restart Kafka after each renewal, or remove `ssl.engine.factory.class`.
    EngineUnknown,

    /// The certificate is in the properties themselves. Kafka cannot reload it.
    ///
    /// Restart after each renewal, or use keystore files.
    InlinePemNotReloadable,

    /// Kafka is down or still starting. All its listeners refuse connections.
    ///
    /// Run `kubectl kraftlet doctor`, which names why Kafka has ended. If Kafka recovers its logs, wait: a restart
    /// begins the recovery again.
    KafkaNotRunning,

    /// The broker responds, but requests wait in its queue. It stays ready while it responds within 30 s.
    ///
    /// Check its load, its CPU and its disks. Add brokers, or set quotas for clients. A restart moves the load to the other brokers.
    KafkaSlow,

    /// Kafka started before the agent, so the certificate in use is not known.
    ///
    /// Restart Kafka before the time that `kubectl kraftlet status` shows.
    KafkaStartNotObserved,

    /// It is not known whether this Kafka version can reload the certificate.
    ///
    /// Set the annotation `kraftlet.dev/kafka-version`.
    KafkaVersionUnknown,

    /// The new leaf lacks names of the old one, so Kafka would reject it.
    ///
    /// Issue it with all old names, or set `ssl.allow.san.changes=true`.
    LeafNamesMissing,

    /// Kafka still uses the previous certificate.
    ///
    /// Wait a minute, then run `kraftlet renew`. If it lasts, restart Kafka.
    LeafOutdated,

    /// Other nodes reject the leaf.
    ///
    /// Check that their truststores contain its CA.
    LeafRejected,

    /// Some connections get the new leaf, and some the old one.
    ///
    /// Wait a minute. If it lasts, restart Kafka.
    LeafReloadIncomplete,

    /// The new leaf has another subject, so Kafka would reject it.
    ///
    /// Issue it with the old subject, or set `ssl.allow.dn.changes=true`.
    LeafSubjectChanged,

    /// The listener presents neither the new nor the previous leaf.
    ///
    /// Check that the address belongs to this pod, and which keystore the listener uses.
    LeafUnexpected,

    /// A listener accepts connections but does not respond in time.
    ///
    /// If the broker is not overloaded, [take a thread dump and restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    ListenerNotResponding,

    /// A listener has not presented a certificate since Kafka started.
    ///
    /// Wait while Kafka starts. Then run `kraftlet doctor`.
    ListenerNotVerified,

    /// A listener has no entry in `listener.security.protocol.map`.
    ///
    /// Add the entry to the properties of Kafka.
    ListenerProtocolUnknown,

    /// A listener refuses or closes connections.
    ///
    /// Read the Kafka log of the pod. Check the network policy, and the Service, DNS record or route of an advertised address.
    ListenerUnreachable,

    /// The listeners do not present the new leaf yet. The clients inside Kafka load it together with them, so their
    /// leaf is not known.
    ///
    /// Wait a minute. If it lasts, look up the reason that `kubectl kraftlet status` shows for the listeners.
    ListenersOutdated,

    /// The listener has the new leaf, but clients cannot connect. kraftlet restores the old leaf if it is still valid,
    /// except in attach mode.
    ///
    /// Correct the certificate at its source.
    NewLeafHandshakeFailed,

    /// The truststore lacks the CA of the new leaf, so Kafka would reject it.
    ///
    /// Add the new CA to the truststore first, and keep the old one.
    NewLeafNotTrusted,

    /// The listener presents the new leaf.
    ///
    /// Nothing.
    NewLeafPresented,

    /// A property of Kafka has an invalid value.
    ///
    /// Correct the property that the message names.
    NodePropertyInvalid,

    /// A required property of Kafka is missing.
    ///
    /// Check that the file is the `server.properties` of a KRaft node.
    NodePropertyMissing,

    /// Kafka loads the certificate for connections to the controllers only at its start.
    ///
    /// Restart before the time that `kubectl kraftlet status` shows.
    RaftClientNotReloadable,

    /// The node has no listener to which the agent can send the request to reload certificates.
    ///
    /// Add a listener for brokers or clients to the settings, or set `reload: engine`.
    ReloadListenerMissing,

    /// Only a restart of Kafka loads the new certificate.
    ///
    /// Run `kubectl kraftlet restart --only-pending` before the time that `kubectl kraftlet status` shows. If it shows
    /// no time, run it now. Do not restart while `doctor` reports `NodeDownAfterChange`.
    RestartNeeded,

    /// The agent records in a file which certificates Kafka had at its last start. This file cannot be parsed.
    ///
    /// Restart Kafka before the time that `kubectl kraftlet status` shows.
    StartNoteInvalid,

    /// The agent records in a file which certificates Kafka had at its last start. This file is too large.
    ///
    /// Restart Kafka before the time that `kubectl kraftlet status` shows.
    StartNoteTooLarge,

    /// A keystore or truststore has no usable content.
    ///
    /// Run `kraftlet renew`. If another tool writes the store, create it again there.
    StoreInvalid,

    /// The private key in the keystore cannot be read.
    ///
    /// Check `ssl.key.password` and `ssl.keystore.password`. Use PEM, JKS or PKCS12 with AES, or put `tls.crt` and
    /// `tls.key` beside the keystore.
    StoreKeyUnreadable,

    /// A listener uses TLS, but the properties name no keystore.
    ///
    /// Set `ssl.keystore.location` for the listener.
    StoreNotConfigured,

    /// A PKCS12 store cannot be opened: wrong password, old encryption, or damaged.
    ///
    /// Check the password. Create the store again with AES.
    StoreNotOpened,

    /// The store of an attached node is a copy from the start of its pod, or is mounted with a `subPath`. A renewed
    /// Secret does not reach it.
    ///
    /// Renew the Secret, and run `kubectl kraftlet restart` before the deadline. Or have Kafka [read the Secret
    /// itself](../adopt/README.md#bitnamis-chart).
    StoreNotUpdated,

    /// The properties have no password for a PKCS12 store.
    ///
    /// Set `ssl.keystore.password` or `ssl.truststore.password`.
    StorePasswordMissing,

    /// A store is neither PEM, PKCS12 nor JKS.
    ///
    /// Create it again in one of these formats.
    StoreTypeUnknown,

    /// Keystore or truststore changed while they were checked.
    ///
    /// Wait. If it lasts, find out what rewrites them.
    StoresChanging,
}}}
