//! # Signer
//!
//! The signer issues certificates to pods. If it is down, running nodes keep using their certificates until the
//! certificates expire.

macro_rules! signer { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The signer has created a CA for a cluster that had no published trust anchors.
    ///
    /// For a new cluster, [back up the CA](../how-to/back-up-and-restore.md). For a cluster that has run before,
    /// restore its CA from a backup immediately, because clients do not trust the new CA.
    CaCreated,

    /// The Secret with your own CA is incomplete, fails the signer's test issuance, or contains a retired key. The
    /// signer continues to use the CA that it imported earlier.
    ///
    /// Correct the Secret before the current CA expires. See [Use your own
    /// CA](../how-to/own-ca.md#if-the-signer-refuses-a-ca).
    CaInputRefused,

    /// A namespace has too many CAs, or too many CAs are [set
    /// aside](../how-to/back-up-and-restore.md#cas-that-are-set-aside) for one cluster.
    ///
    /// In the `kraftlet-ca` namespace, delete the Secrets of clusters that no longer exist.
    CaLimitExceeded,

    /// The signer does not have the CA of a cluster that has run before or has published trust anchors, or the signer
    /// has only [an older CA](../how-to/back-up-and-restore.md#an-old-backup). It issues no certificates for that
    /// cluster.
    ///
    /// [Restore the CA](../how-to/back-up-and-restore.md#restore), or request a new CA. If the cluster was removed,
    /// [delete the trust anchors](../how-to/stop-enlarge-remove.md#remove-a-cluster). For [a CA in
    /// `kraftlet-system`](backups.md#cas-in-kraftlet-system), set `migrateCas: true`.
    CaLost,

    /// The signer has copied a CA's Secret from the namespace of an earlier installation.
    ///
    /// Back up the copy, then [delete the old Secret](backups.md#cas-in-kraftlet-system).
    CaMigrated,

    /// The request for a new CA refers to trust anchors that differ from the published trust anchors, or
    /// `kraftlet.dev/restore` does not name a CA that is set aside for this cluster.
    ///
    /// Restore the CA. To replace it, [request a new CA again](backups.md#order-a-new-ca). Remove the request from any
    /// manifests that a tool applies.
    CaOrderMismatch,

    /// The signer has created a new CA, either at an administrator's request or for [a new cluster with the same names
    /// as an earlier cluster](backups.md#a-new-cluster-with-the-same-names).
    ///
    /// If the cluster was restored, [give it its previous id](backups.md#if-a-pod-waits-after-a-restore), and the
    /// signer uses its previous CA again. Otherwise [give each client](backups.md#order-a-new-ca) the new CA and a new
    /// certificate.
    CaReplaced,

    /// A CA that was set aside is in use again, because its cluster has returned or an administrator requested it.
    ///
    /// [Back up the CAs](../how-to/back-up-and-restore.md#back-up).
    CaRestored,

    /// A cluster has two CAs, and the published CA is in the namespace of an earlier installation.
    ///
    /// Set [`migrateCas: true`](backups.md#cas-in-kraftlet-system). To keep the published CA, delete the Secret in
    /// `kraftlet-ca`. To switch to the other CA, delete the Secret in `kraftlet-system`.
    CaSecretConflict,

    /// The CA's Secret was copied from another cluster.
    ///
    /// If no node uses this CA, [request a new CA](backups.md#order-a-new-ca). To keep it as your own CA, remove the
    /// `kraftlet.dev/ca` annotation. The signer then never replaces it.
    CaSecretCopied,

    /// The CA's Secret was written by a newer release of kraftlet.
    ///
    /// Run that release, or restore the Secret from a backup taken before the upgrade.
    CaSecretFormatUnsupported,

    /// The CA's Secret is missing `tls.crt` or `tls.key`.
    ///
    /// Restore the Secret from a backup.
    CaSecretIncomplete,

    /// The signer has no CA to issue a client certificate with.
    ///
    /// Start a node first. If the cluster's certificates do not come from the signer, specify their CA's Secret with
    /// `--ca-secret`.
    CaSecretMissing,

    /// The CA's Secret does not have the label that marks it as a CA.
    ///
    /// If it is the right Secret, set the label `kraftlet.dev/component: signer-ca`.
    CaSecretNotLabeled,

    /// The signer is keeping a CA that it does not use, and cannot determine whether this cluster needs that CA.
    ///
    /// If the cluster's clients trust that CA, [restore it](../how-to/back-up-and-restore.md#cas-that-are-set-aside).
    CaSetAside,

    /// The signer has issued a certificate.
    ///
    /// Nothing.
    CertificateIssued,

    /// The certificate would be valid for less than an hour.
    ///
    /// Check whether the CA expires soon. Increase the lifetime in the settings.
    CertificateLifetimeTooShort,

    /// The settings specify a different source for this certificate.
    ///
    /// Correct the source in the settings, or recreate the pod.
    CertificateSourceMismatch,

    /// There is no certificate with this name in the settings.
    ///
    /// If a command reports this reason, use a name from `certificates` in the settings. If it appears in a pod's log,
    /// the settings have changed since the pod started, so recreate the pod.
    CertificateUnknown,

    /// An application's sidecar cannot renew or write its files, or has no files yet.
    ///
    /// Read the log of the `kraftlet-client` container, or of `kraftlet-client-init` if the pod has not started. Both
    /// containers retry.
    ClientFilesNotWritten,

    /// An application's sidecar has installed a new certificate.
    ///
    /// Nothing for Java clients that use kraftlet's jar. Other clients must [load the new
    /// certificate](../how-to/applications.md#3-use-the-files).
    ClientLeafInstalled,

    /// The name in an application's certificate would be too long, or would match the name of the nodes or of a super
    /// user. This reason is also reported if the name is derived from a `"*"` entry and is the `commonName` of another
    /// entry.
    ///
    /// Add an entry with a `commonName` for the application's service account to `clients.allow`.
    ClientNameNotPermitted,

    /// The settings that an application's pod refers to do not exist, are invalid, do not list the pod's service
    /// account, or are not used by any pod of the cluster.
    ///
    /// Check the `kraftlet.dev/client` annotation, and [allow the service
    /// account](../how-to/applications.md#1-allow-the-service-account). The pod retries.
    ClientNotAllowed,

    /// An application's sidecar is listening on its port.
    ///
    /// Nothing.
    ClientSidecarStarted,

    /// An application's sidecar has installed new trust anchors.
    ///
    /// Nothing for Java clients that use kraftlet's jar. librdkafka needs a restart only if a new root has the same
    /// subject as the old root. Other clients must load the new trust anchors.
    ClientTrustInstalled,

    /// The API server does not support ClusterTrustBundles. The signer publishes its CAs only in ConfigMaps.
    ///
    /// Nothing, unless you use the `podCertificate` source.
    ClusterTrustBundlesUnsupported,

    /// The pod's key type differs from the type that the settings require.
    ///
    /// Recreate the pod, so that it gets the current settings.
    KeyAlgorithmMismatch,

    /// This signer replica is now the active replica.
    ///
    /// Nothing.
    LeadershipAcquired,

    /// This signer replica is no longer the active replica.
    ///
    /// Nothing, unless no other replica is active.
    LeadershipLost,

    /// The lifetime in the settings is longer than the signer permits.
    ///
    /// Shorten the lifetime, or raise the signer's `--max-leaf-lifetime` (`signing.maxLeafLifetime` in its chart).
    LifetimeNotPermitted,

    /// The certificate would have too many names.
    ///
    /// Remove names from the settings.
    NameLimitExceeded,

    /// The pod is not allowed to have a certificate with this name.
    ///
    /// Remove the name, or allow it in the `allowedNames` value of kraftlet's chart or in the
    /// `kraftlet.dev/allowed-names` annotation of the CA's Secret.
    NameNotPermitted,

    /// The new CA now issues certificates. The old CA stays trusted until its last certificate has expired.
    ///
    /// Run `kubectl kraftlet client` again for each client, and back up the CA.
    NextCaActive,

    /// The signer has created the next CA.
    ///
    /// Nothing.
    NextCaCreated,

    /// The nodes now also trust the next CA. The message shows when that CA starts to issue certificates.
    ///
    /// Before that time, distribute `<cluster>.truststore.pem` from the ConfigMap `kraftlet-trust` to all clients, or
    /// run `kubectl kraftlet client` again for each client.
    NextCaTrusted,

    /// A request with the pod's token did not come from one of the pod's IP addresses. The token may have been stolen.
    ///
    /// If the pod has just received a new IP address, wait. Otherwise [find the
    /// sender](../runbooks.md#a-token-from-another-address).
    PodAddressMismatch,

    /// The pod has no IP address yet.
    ///
    /// Wait. The pod retries automatically.
    PodAddressUnknown,

    /// The node or service account in the request does not match the pod.
    ///
    /// Check which process sent it.
    PodMismatch,

    /// The pod's name does not match its StatefulSet.
    ///
    /// Create the pod through the StatefulSet.
    PodNameMismatch,

    /// There is no such pod, or it was replaced.
    ///
    /// Check the name and the namespace.
    PodNotFound,

    /// The pod is missing a kraftlet annotation, or was created without kraftlet's containers.
    ///
    /// Set the annotation named in the message, or run `kubectl kraftlet check`. Then recreate the pod.
    PodNotInjected,

    /// The pod is being deleted or has terminated. `doctor` reports this reason a minute after the grace period
    /// expires.
    ///
    /// Nothing, unless `doctor` reports it. In that case, check the pod's machine and the pod's finalizers.
    PodTerminating,

    /// The pod has no CA to verify the signer with.
    ///
    /// Install the signer, then recreate the pod. If the signer is already installed, read its log. `kraftlet inject`
    /// needs [`--signer-ca`](annotations.md#injection).
    SignerCaMissing,

    /// This signer replica is not the active replica.
    ///
    /// Nothing. The pod tries another replica. If the problem persists, check the signer's pods.
    SignerNotLeader,

    /// The signer does not respond in time.
    ///
    /// Check the signer's pods. The agent retries.
    SignerNotResponding,

    /// The signer's own certificate is not trusted.
    ///
    /// Check that the address belongs to the signer. If the signer's CA was replaced, recreate the pod.
    SignerNotTrusted,

    /// The signer refused to issue a certificate. The message ends with the signer's reason.
    ///
    /// Look up that reason on this page.
    SignerRequestRejected,

    /// The response is not from a signer.
    ///
    /// Check the signer's address.
    SignerResponseInvalid,

    /// The signer has started.
    ///
    /// Nothing.
    SignerStarted,

    /// The agent cannot connect to the signer.
    ///
    /// Check the signer's pods, its Service and the network policy.
    SignerUnreachable,

    /// The pod or client is not allowed to have a certificate with this subject.
    ///
    /// Allow the subject in the `kraftlet.dev/allowed-names` annotation of the CA's Secret.
    SubjectNotPermitted,

    /// The pod's token is invalid or expired.
    ///
    /// Wait for Kubernetes to renew the token. If the problem persists, recreate the pod.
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
