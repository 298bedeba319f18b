//! # Signer
//!
//! The signer issues certificates to pods. If it is down, running nodes keep their certificates until these expire.

macro_rules! signer { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The signer has created the CA of a cluster that had no published trust anchors.
    ///
    /// For a new cluster, [back it up](../how-to/back-up-and-restore.md). For a cluster that has run before, restore its CA from
    /// a backup at once, because clients do not trust the new CA.
    CaCreated,

    /// A Secret with a CA of yours is incomplete, fails the trial, or has a retired key. The signer continues with the
    /// CA that it has imported before.
    ///
    /// Correct that Secret before the present CA expires: [Use your own CA](../how-to/own-ca.md#if-the-signer-refuses-a-ca).
    CaInputRefused,

    /// A namespace has too many CAs, or too many are [set aside](../how-to/back-up-and-restore.md#cas-that-are-set-aside) for
    /// one cluster.
    ///
    /// Delete the Secrets of clusters that no longer exist, in the namespace `kraftlet-ca`.
    CaLimitExceeded,

    /// The signer lacks the CA of a cluster that has run, or whose trust anchors are published, or it has only
    /// [an older one](../how-to/back-up-and-restore.md#an-old-backup). It issues no certificates for that cluster.
    ///
    /// [Restore the CA](../how-to/back-up-and-restore.md#restore), or order a new one. For a removed cluster, [delete the trust
    /// anchors](../how-to/stop-enlarge-remove.md#remove-a-cluster). For [a CA in
    /// `kraftlet-system`](backups.md#cas-in-kraftlet-system), set `migrateCas: true`.
    CaLost,

    /// The signer has copied the Secret of a CA from the namespace of an earlier installation.
    ///
    /// Back up the copy, then [delete the former Secret](backups.md#cas-in-kraftlet-system).
    CaMigrated,

    /// The order of a new CA is for other trust anchors than the published ones, or `kraftlet.dev/restore` names no CA
    /// that is set aside for this cluster.
    ///
    /// Restore the CA. To replace it, [order again](backups.md#order-a-new-ca). Remove the order from
    /// manifests that a tool applies.
    CaOrderMismatch,

    /// The signer has created a new CA: as a person has ordered, or for [a new cluster with the names of an earlier
    /// one](backups.md#a-new-cluster-with-the-same-names).
    ///
    /// If the cluster was restored, [give it its former id](backups.md#if-a-pod-waits-after-a-restore), and its CA
    /// returns. Otherwise [give each client](backups.md#order-a-new-ca) the new CA and a new certificate.
    CaReplaced,

    /// A CA that was set aside signs again, because its cluster has returned or a person has ordered it.
    ///
    /// [Back up the CAs](../how-to/back-up-and-restore.md#back-up).
    CaRestored,

    /// A cluster has two CAs, and the published one is in the namespace of an earlier installation.
    ///
    /// Set [`migrateCas: true`](backups.md#cas-in-kraftlet-system). To keep the published CA, delete the Secret in
    /// `kraftlet-ca`. To change to the other CA, delete the Secret in `kraftlet-system`.
    CaSecretConflict,

    /// The Secret with the CA is a copy from another cluster.
    ///
    /// If no node uses this CA, [order a new CA](backups.md#order-a-new-ca). To keep it as your own CA,
    /// remove the annotation `kraftlet.dev/ca`. The signer then never replaces it.
    CaSecretCopied,

    /// A newer release of kraftlet has written the Secret with the CA.
    ///
    /// Run that release, or restore the Secret from a backup that is older than the upgrade.
    CaSecretFormatUnsupported,

    /// The Secret with the CA has no `tls.crt` or no `tls.key`.
    ///
    /// Restore the Secret from a backup.
    CaSecretIncomplete,

    /// The signer has no CA for the certificate of a client.
    ///
    /// Start a node first. If the cluster's certificates do not come from the signer, name the Secret of their CA with
    /// `--ca-secret`.
    CaSecretMissing,

    /// The Secret with the CA has no label that marks it as a CA.
    ///
    /// Set the label `kraftlet.dev/component: signer-ca`, if it is the right Secret.
    CaSecretNotLabeled,

    /// The signer keeps a CA that it does not use, and cannot tell whether this cluster needs it.
    ///
    /// If the clients of the cluster trust that CA, [bring it back](../how-to/back-up-and-restore.md#cas-that-are-set-aside).
    CaSetAside,

    /// The signer has issued a certificate.
    ///
    /// Nothing.
    CertificateIssued,

    /// The certificate would be valid for less than an hour.
    ///
    /// Check whether the CA expires soon. Raise the lifetime in the settings.
    CertificateLifetimeTooShort,

    /// According to the settings, this certificate comes from another source.
    ///
    /// Correct the source in the settings, or recreate the pod.
    CertificateSourceMismatch,

    /// There is no certificate with this name in the settings.
    ///
    /// In a command: use a name from `certificates` in the settings. In the log of a pod: the settings have changed
    /// since it started, so recreate the pod.
    CertificateUnknown,

    /// The sidecar of an application cannot renew or write its files, or has none yet.
    ///
    /// Read the log of the container `kraftlet-client`, or of `kraftlet-client-init` if the pod has not started. Both
    /// try again.
    ClientFilesNotWritten,

    /// The sidecar of an application has installed a new certificate.
    ///
    /// Nothing with Java and the jar. Other clients must [read it](../how-to/applications.md#3-use-the-files).
    ClientLeafInstalled,

    /// The name of an application's certificate would be too long, would have the name of the nodes or of a super user,
    /// or follows from `"*"` and is the `commonName` of another entry.
    ///
    /// Give its service account an entry with a `commonName` in `clients.allow`.
    ClientNameNotPermitted,

    /// The settings that the pod of an application names do not exist, are invalid, do not list its service account, or
    /// are used by no pod of the cluster.
    ///
    /// Check the annotation `kraftlet.dev/client`, and [allow the service
    /// account](../how-to/applications.md#1-allow-the-service-account). The pod tries again.
    ClientNotAllowed,

    /// The sidecar of an application listens on its port.
    ///
    /// Nothing.
    ClientSidecarStarted,

    /// The sidecar of an application has installed other trust anchors.
    ///
    /// Nothing with Java and the jar. librdkafka needs a restart only if a new root has the subject of the old one. Other
    /// clients must read them.
    ClientTrustInstalled,

    /// The API server has no ClusterTrustBundles. The signer publishes its CAs in ConfigMaps only.
    ///
    /// Nothing, unless you use the source `podCertificate`.
    ClusterTrustBundlesUnsupported,

    /// The pod uses another type of key than the settings require.
    ///
    /// Recreate the pod, so that it gets the present settings.
    KeyAlgorithmMismatch,

    /// This replica of the signer is now the active one.
    ///
    /// Nothing.
    LeadershipAcquired,

    /// This replica of the signer is no longer the active one.
    ///
    /// Nothing, unless no other replica is active.
    LeadershipLost,

    /// The settings have a longer lifetime than the signer permits.
    ///
    /// Shorten it, or raise `--max-leaf-lifetime` of the signer (`signing.maxLeafLifetime` in its chart).
    LifetimeNotPermitted,

    /// The certificate would have too many names.
    ///
    /// Remove names from the settings.
    NameLimitExceeded,

    /// The pod may not have a certificate with this name.
    ///
    /// Remove the name, or allow it in the value `allowedNames` of kraftlet's chart or in the annotation
    /// `kraftlet.dev/allowed-names` of the Secret with the CA.
    NameNotPermitted,

    /// The new CA issues certificates. The old one stays trusted until its last certificate has expired.
    ///
    /// Run `kubectl kraftlet client` for each client again, and back up the CA.
    NextCaActive,

    /// The signer has created the next CA.
    ///
    /// Nothing.
    NextCaCreated,

    /// Nodes now also trust the next CA. The message has the time from which it issues certificates.
    ///
    /// Give `<cluster>.truststore.pem` of the ConfigMap `kraftlet-trust` to all clients before that time, or run `kubectl kraftlet client` for them
    /// again.
    NextCaTrusted,

    /// A request with the pod's token did not come from an IP address of the pod. The token may be stolen.
    ///
    /// If the pod has just got a new IP address, wait. Otherwise [find the
    /// sender](../runbooks.md#a-token-from-another-address).
    PodAddressMismatch,

    /// The pod has no IP address yet.
    ///
    /// Wait. The pod tries again automatically.
    PodAddressUnknown,

    /// The request contradicts the pod: another node or service account.
    ///
    /// Check which process sent it.
    PodMismatch,

    /// The pod's name does not follow from its StatefulSet.
    ///
    /// Create the pod with the StatefulSet.
    PodNameMismatch,

    /// There is no such pod, or it was replaced.
    ///
    /// Check name and namespace.
    PodNotFound,

    /// The pod lacks an annotation for kraftlet, or was created without kraftlet's containers.
    ///
    /// Set the annotation that the message names, or run `kubectl kraftlet check`. Then recreate the pod.
    PodNotInjected,

    /// The pod is being deleted or has ended. `doctor` reports it a minute after the end of the grace period.
    ///
    /// Nothing, unless `doctor` reports it. Then check the pod's machine and its finalizers.
    PodTerminating,

    /// The pod has no CA to verify the signer with.
    ///
    /// Install the signer, then recreate the pod. If it is installed, read its log. `kraftlet inject` needs
    /// [`--signer-ca`](annotations.md#injection).
    SignerCaMissing,

    /// This replica of the signer is not the active one.
    ///
    /// Nothing: the pod tries another replica. If it lasts, check the signer's pods.
    SignerNotLeader,

    /// The signer does not respond in time.
    ///
    /// Check the signer's pods. An agent tries again.
    SignerNotResponding,

    /// The signer's own certificate is not trusted.
    ///
    /// Check that the address is the signer's. If its CA was replaced, recreate the pod.
    SignerNotTrusted,

    /// The signer refused to issue a certificate. The message ends with the signer's reason.
    ///
    /// Look up that reason here.
    SignerRequestRejected,

    /// The response is not from a signer.
    ///
    /// Check the address of the signer.
    SignerResponseInvalid,

    /// The signer has started.
    ///
    /// Nothing.
    SignerStarted,

    /// The agent cannot connect to the signer.
    ///
    /// Check the signer's pods, its Service and the network policy.
    SignerUnreachable,

    /// The pod or the client may not have a certificate with this subject.
    ///
    /// Allow it in the annotation `kraftlet.dev/allowed-names` of the Secret with the CA.
    SubjectNotPermitted,

    /// The pod's token is invalid or expired.
    ///
    /// Wait: Kubernetes renews it. If it lasts, recreate the pod.
    TokenInvalid,

    /// The request has no token.
    ///
    /// Check which process sent it.
    TokenMissing,

    /// The token does not belong to a pod.
    ///
    /// Use the token that Kubernetes mounts into the pod.
    TokenNotBoundToPod,
}}}
