//! # Clients and revocation

macro_rules! access { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// No node has seen a matching certificate, or the serial number is not unique.
    ///
    /// Run `kubectl kraftlet clients`, or use `--file`.
    CertificateNotSeen,

    /// An administrator has revoked a certificate.
    ///
    /// Nothing.
    CertificateRevoked,

    /// Some clients use certificates that expire soon or have expired, and no newer certificate has been seen for these
    /// clients.
    ///
    /// [Restart](../how-to/applications.md#restart-in-time) the pods that `doctor` lists. Issue new certificates to the
    /// other clients.
    ClientCertificatesExpiring,

    /// Client TLS handshakes have failed in the last ten minutes. Failures with the causes `NotTls`, `Closed` and
    /// `Other` are not counted.
    ///
    /// Run `kubectl kraftlet clients`, which shows the cause and the address. If an application with the sidecar uses a
    /// revoked certificate, replace its pod.
    ClientHandshakesFailing,

    /// A node's clients are unknown, or its client list is full. The message shows the cause.
    ///
    /// If Kafka or the agent is down, try again later. A node lists at most 3,000 certificates.
    ClientListIncomplete,

    /// A CRL is older than the previously loaded CRL, comes from an untrusted CA, or is not mounted in this pod.
    ///
    /// Update the file, add the certificate of its CA, or restart the pod.
    CrlIgnored,

    /// A CRL file is missing, corrupt or too large, or has an invalid signature. The last valid CRL still applies, but
    /// a new pod does not start.
    ///
    /// Correct the file, or remove it from `crls`.
    CrlInvalid,

    /// The agent has loaded a changed CRL.
    ///
    /// Nothing.
    CrlLoaded,

    /// The next update of a CRL is overdue. The CRL still applies.
    ///
    /// Mount the CA's current CRL.
    CrlStale,

    /// The node does not run this release's SSL engine, so it cannot list clients or reject revoked certificates.
    ///
    /// Set `reload: engine` or upgrade kraftlet, then restart the pod. Neither is possible for a node in attach mode.
    EngineNotUsed,

    /// The node's own certificate or its CA is revoked. The node still accepts the certificate, but nodes that use a
    /// different certificate reject it, which can break the quorum. The agent automatically renews a revoked node
    /// certificate.
    ///
    /// If the problem persists, check the source or replace its Secret, and run `kubectl kraftlet renew` for the pod.
    /// If the CA is revoked, [rotate it](../how-to/rotate-ca.md).
    NodeCertificateRevoked,

    /// An agent has received the change, but the change has no effect on that node. The message shows the cause.
    ///
    /// Run `kubectl kraftlet revoke --list`. If the certificate is listed in a CRL, change that CRL.
    RevocationContradicted,

    /// The list of revoked certificates has reached its limit.
    ///
    /// Use a CRL, or [rotate the CA](../how-to/rotate-ca.md).
    RevocationListFull,

    /// The list of revoked certificates in `kraftlet-state` or next to the settings cannot be read. Running pods keep
    /// their list, but a new pod does not start.
    ///
    /// Correct the key in the ConfigMap, or delete the key and run `kubectl kraftlet revoke --restore`.
    RevocationListInvalid,

    /// Kafka does not have the current list of revoked certificates, or Kafka responds but its SSL engine has stopped
    /// reporting.
    ///
    /// Read the message. If the problem persists, restart the pod.
    RevocationNotInForce,

    /// The revocation could cut off nodes or other pods, so nothing was revoked.
    ///
    /// Follow the instructions in the message.
    RevocationRefused,

    /// An administrator has undone a revocation.
    ///
    /// Nothing.
    RevocationUndone,

    /// The cluster was restored in a recreated namespace, so it has only the revocations that were in its backup.
    ///
    /// Check `kubectl kraftlet revoke --list`, and repeat any revocations that are missing. `doctor` reports this
    /// reason for one day.
    RevocationsMayBeMissing,

    /// The agent has revocations that are missing from its mounted ConfigMaps, or a change would drop some revocations.
    /// A new pod would accept these certificates, so no pod is evicted.
    ///
    /// Run `kubectl kraftlet revoke --restore`. The mounted files are updated within two minutes.
    RevocationsNotStored,

    /// The settings lock out clients that they do not list, or make anonymous clients super users. In a running
    /// cluster, the webhook rejects a change that has this effect.
    ///
    /// Follow the instructions in the message, or accept this reason. See [ACLs of
    /// applications](rules.md#acls-of-applications).
    OtherClientsAffected,

    /// With `allow.everyone.if.no.acl.found`, a change removes the last ACL of a topic or group, which would open that
    /// resource to all clients. The webhook returns a warning. It rejects the change only while a controller still runs
    /// an agent of version 0.10.0.
    ///
    /// Keep an entry for the resource, or [approve the change](approvals.md#the-last-acl-of-a-resource).
    ResourceOpenedToAll,

    /// The leader's agent has created or deleted ACLs for the permissions in `clients.allow`.
    ///
    /// Nothing.
    RightsChanged,

    /// Kafka's ACLs do not match the permissions in `clients.allow`, would have no effect, or are missing. The message
    /// shows the cause.
    ///
    /// After a change, wait two minutes. If the problem persists, follow the instructions in the message, and check
    /// that the controllers have the current settings and that their agents are running.
    RightsNotInForce,
}}}
