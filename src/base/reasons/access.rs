//! # Clients and revocation

macro_rules! access { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// No node has seen a certificate that matches, or the serial number is not unique.
    ///
    /// Run `kubectl kraftlet clients`, or use `--file`.
    CertificateNotSeen,

    /// A person has revoked a certificate.
    ///
    /// Nothing.
    CertificateRevoked,

    /// Clients use certificates near or after their end, and no later one of theirs has appeared.
    ///
    /// [Restart](../how-to/applications.md#restart-in-time) the pods that `doctor` names. Give other clients new
    /// certificates.
    ClientCertificatesExpiring,

    /// TLS handshakes of clients have failed in the last ten minutes. The causes `NotTls`, `Closed` and `Other` do not
    /// count.
    ///
    /// Run `kubectl kraftlet clients`, which has the cause and the address. If an application with the sidecar uses a
    /// revoked certificate, replace its pod.
    ClientHandshakesFailing,

    /// The clients of a node are unknown, or its list is full. The message has the cause.
    ///
    /// If Kafka or the agent is down, try again later. A node lists 3,000 certificates.
    ClientListIncomplete,

    /// A CRL is older than the last one, is from a CA that is not trusted, or is not mounted in this pod.
    ///
    /// Update the file, add the certificate of its CA, or restart the pod.
    CrlIgnored,

    /// A CRL file is missing, damaged, too large or wrongly signed. The last good one stays in force, but a new pod
    /// does not start.
    ///
    /// Correct the file, or remove it from `crls`.
    CrlInvalid,

    /// The agent has taken a changed CRL.
    ///
    /// Nothing.
    CrlLoaded,

    /// The next update of a CRL is overdue. It stays in force.
    ///
    /// Mount the present CRL of that CA.
    CrlStale,

    /// The node does not run the SSL engine of this release, so it neither sees clients nor refuses revoked
    /// certificates.
    ///
    /// Set `reload: engine`, or upgrade kraftlet, and restart the pod. An attached node cannot do either.
    EngineNotUsed,

    /// The node's own certificate or its CA is revoked. The node still accepts it, but nodes with another one do not,
    /// which can end the quorum. The agent renews a revoked leaf by itself.
    ///
    /// If it lasts, check the source or replace its Secret, and run `kubectl kraftlet renew` for the pod. For a CA,
    /// [rotate it](../how-to/rotate-ca.md).
    NodeCertificateRevoked,

    /// An agent has the change, but it has no effect there. The message has the cause.
    ///
    /// Run `kubectl kraftlet revoke --list`. For a certificate in a CRL, change that CRL.
    RevocationContradicted,

    /// The list of revoked certificates has reached its limit.
    ///
    /// Use a CRL, or [rotate the CA](../how-to/rotate-ca.md).
    RevocationListFull,

    /// The list of revoked certificates in `kraftlet-state` or beside the settings cannot be read. Running pods keep
    /// their list, but a new pod does not start.
    ///
    /// Correct the key. Or delete it, and run `kubectl kraftlet revoke --restore`.
    RevocationListInvalid,

    /// Kafka does not have the present list of revoked certificates, or it responds and its engine no longer reports.
    ///
    /// Read the message. If it lasts, restart the pod.
    RevocationNotInForce,

    /// The revocation could cut off nodes or other pods, so nothing was revoked.
    ///
    /// Follow the message.
    RevocationRefused,

    /// A person has undone a revocation.
    ///
    /// Nothing.
    RevocationUndone,

    /// The cluster has returned in a namespace that was created again. It has only the revocations of its backup.
    ///
    /// Check `kubectl kraftlet revoke --list`, and revoke again what it lacks. `doctor` reports this for one day.
    RevocationsMayBeMissing,

    /// The agent has revocations that its mounted ConfigMaps lack, or a change would lose some. A new pod would accept
    /// these certificates, so no pod is evicted.
    ///
    /// Run `kubectl kraftlet revoke --restore`. The mounts follow within two minutes.
    RevocationsNotStored,

    /// The settings lock out clients that they do not name, or make anonymous clients super users. The webhook refuses the
    /// commit that causes this in a running cluster.
    ///
    /// Follow the message, or accept this reason. See [Rights](rules.md#acls-of-applications).
    OtherClientsAffected,

    /// With `allow.everyone.if.no.acl.found`, a change removes the last ACL of a topic or a group, which would open it to all.
    /// The webhook warns. It refuses the change only while a controller has an agent of 0.10.0.
    ///
    /// Leave an entry for it, or [approve the change](approvals.md#the-last-acl-of-a-resource).
    ResourceOpenedToAll,

    /// The agent of the leader has granted or withdrawn rights of `clients.allow`.
    ///
    /// Nothing.
    RightsChanged,

    /// Kafka's ACLs do not match the rights in `clients.allow`, would have no effect, or are missing. The message has the cause.
    ///
    /// Wait two minutes after a change. If it lasts, follow the message, and check that the controllers have the present
    /// settings and that their agents run.
    RightsNotInForce,
}}}
