//! # Certificates

macro_rules! certificates { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The certificate used as the CA is not a CA certificate, or cannot sign the nodes' certificates.
    ///
    /// Provide a CA certificate with its key. The message shows the cause.
    CaCertificateInvalid,

    /// The CA folder contains a key but no certificate.
    ///
    /// Restore the file from a backup. Create a new CA only if no node or client uses the existing CA.
    CaCertificateMissing,

    /// The CA has expired. It cannot issue certificates, and clients that use OpenSSL reject the certificates it has
    /// already issued.
    ///
    /// [Replace the CA](../how-to/own-ca.md#replace-a-ca-that-expires).
    CaExpired,

    /// Two files in the CA folder contain different CA certificates.
    ///
    /// Restore both files from the same backup.
    CaFilesMismatch,

    /// The CA folder cannot be locked.
    ///
    /// Read the error in the message. Check the permissions of the folder.
    CaFolderLockFailed,

    /// Another process has held the lock on the CA folder for too long.
    ///
    /// Find out which process is using the folder. Stop it only if it hangs.
    CaFolderLocked,

    /// The CA's key does not match its certificate.
    ///
    /// Restore both from the same backup.
    CaKeyMismatch,

    /// The CA folder contains a certificate but no key.
    ///
    /// Restore the file from a backup. Create a new CA only if no node or client uses the existing CA.
    CaKeyMissing,

    /// The CA of the `localCa` source is missing from its folder, so no certificate can be issued.
    ///
    /// Restore the CA folder from a backup. Until then, do not restart the pod or run `kraftlet init`. `init` would
    /// create a new CA, which the other nodes do not trust.
    CaMissing,

    /// The validity period of a certificate would be outside the supported range of dates.
    ///
    /// Check the machine's clock.
    CertificateDatesInvalid,

    /// The certificate from the source, or the installed certificate, has expired.
    ///
    /// With the `signer`, `certManager` and `localCa` sources, run `kraftlet renew`. With other sources, replace the
    /// certificate at the source, then run `kraftlet renew`.
    CertificateExpired,

    /// The node's certificate, or a CA in its chain, expires within 30 days. If its lifetime is less than a year, this
    /// period is proportionally shorter. The message shows the subject and the expiry time.
    ///
    /// For the node's certificate, check that its source renews it. `kubectl kraftlet status` shows the last renewal.
    /// For a CA certificate, [replace the CA](../how-to/own-ca.md#replace-a-ca-that-expires) before it expires.
    CertificateExpiresSoon,

    /// The certificate files changed each time they were read.
    ///
    /// Find out what keeps rewriting the folder.
    CertificateFolderChanging,

    /// A file or response contains no valid certificate.
    ///
    /// Replace the certificate named in the message.
    CertificateInvalid,

    /// The file contains a certificate signing request instead of a certificate.
    ///
    /// Put the issued certificate in the file.
    CertificateIsCsr,

    /// The file contains no certificate.
    ///
    /// Put the certificates in the file, in PEM format.
    CertificateMissing,

    /// kraftlet could not create a certificate.
    ///
    /// Read the error in the message. Check the names in the settings.
    CertificateNotCreated,

    /// A certificate is not valid yet.
    ///
    /// Check the clocks of this machine and of the issuer.
    CertificateNotYetValid,

    /// The cert-manager CertificateRequest was denied.
    ///
    /// Check cert-manager's approval policy.
    CertificateRequestDenied,

    /// The cert-manager issuer could not issue the certificate.
    ///
    /// Run `kubectl describe certificaterequest`.
    CertificateRequestFailed,

    /// cert-manager rejects the CertificateRequest as invalid.
    ///
    /// Read the cause in the message. Often the issuer does not allow a name or the lifetime in the settings.
    CertificateRequestInvalid,

    /// cert-manager did not issue the certificate in time.
    ///
    /// Check that the request is approved and the issuer is ready. If the request stays pending, delete it with
    /// `kubectl delete certificaterequest`. The agent then creates a new request.
    CertificateRequestPending,

    /// A certificate, or a file of certificates, is too large.
    ///
    /// Check that you are using the right file. Remove certificates that are not needed.
    CertificateTooLarge,

    /// A certificate appears twice in the chain.
    ///
    /// Remove the duplicate from the file.
    ChainCertificateDuplicate,

    /// The chain ends with an expired certificate that Kafka does not need, usually a cross-certificate.
    ///
    /// Remove that certificate from the file. Otherwise old clients may reject the chain.
    ChainCertificateUnneeded,

    /// The certificate violates the name constraints, path length or policy constraints of a CA in the chain, or a
    /// critical policy has a qualifier.
    ///
    /// Get the certificate from a different CA, or reissue it without the item named in the message.
    ChainConstraintViolated,

    /// The issuer of a certificate is neither in the chain nor in the truststore.
    ///
    /// Add the missing intermediate certificates after the leaf. If the truststore contains a different CA, run
    /// `kraftlet renew`.
    ChainIncomplete,

    /// The certificate chain cannot be verified.
    ///
    /// Read the cause in the message, and reissue the certificate.
    ChainNotVerified,

    /// The file contains a certificate that is not the issuer of the preceding certificate.
    ///
    /// Remove that certificate, or reorder the file: the leaf first, then each issuer.
    ChainOutOfOrder,

    /// The certificates were in the wrong order. kraftlet has sorted them.
    ///
    /// Nothing urgent. Correct the order at the source.
    ChainReordered,

    /// A certificate uses an unsupported signature algorithm.
    ///
    /// Reissue the certificate with SHA-256 or stronger.
    ChainSignatureAlgorithmUnsupported,

    /// A certificate was not signed by the CA that it lists as its issuer.
    ///
    /// Check whether the CA was replaced by a new CA with the same name.
    ChainSignatureInvalid,

    /// The extended key usage of a certificate in the chain does not include TLS server or TLS client authentication.
    /// For a CA this is only a warning, because Java ignores the extended key usage of CAs.
    ///
    /// Reissue the certificate with both usages.
    ChainUsageNotAllowed,

    /// The certificate cannot be used for TLS client authentication.
    ///
    /// Reissue the certificate with the usage `client auth`.
    ClientAuthMissing,

    /// A certificate has a critical extension that Java does not support or cannot parse. The message shows its OID.
    ///
    /// Reissue the certificate without that extension, or mark the extension as non-critical.
    CriticalExtensionUnsupported,

    /// A certificate signing request contains more than a public key.
    ///
    /// Send a request that contains only the key and, for a client, its common name.
    CsrContentNotAllowed,

    /// A certificate signing request cannot be read.
    ///
    /// Send a single `CERTIFICATE REQUEST` PEM block.
    CsrInvalid,

    /// A certificate signing request is not signed with its own key.
    ///
    /// Create the request again.
    CsrSignatureInvalid,

    /// A certificate signing request is too large.
    ///
    /// Send a request that contains only the key.
    CsrTooLarge,

    /// The certificate does not allow digital signatures, which TLS needs.
    ///
    /// Reissue the certificate with the key usage `digital signature`.
    DigitalSignatureNotAllowed,

    /// The certificate source could not be read because of an internal error.
    ///
    /// The agent retries. If the problem persists, restart the pod and report a bug.
    FetchFailed,

    /// The certificate source did not respond in time.
    ///
    /// Check the source. The agent retries.
    FetchTimedOut,

    /// There is no fetched certificate to check, because of an internal error.
    ///
    /// The agent retries. If the problem persists, report a bug.
    FetchedCertificateMissing,

    /// A file that kraftlet needs is empty.
    ///
    /// Check where the file comes from, for example cert-manager's Secret.
    FileEmpty,

    /// A file that kraftlet needs does not exist.
    ///
    /// Check where the file comes from, and that the Secret exists. If the Secret contains only keystores, [convert
    /// them to PEM](conversion.md#keep-your-keystores).
    FileMissing,

    /// There is a folder, socket or pipe at a path where kraftlet needs a file.
    ///
    /// Correct the path or the mount.
    FileNotRegular,

    /// A file exceeds the maximum size of a Secret.
    ///
    /// Check that the path points to the right file.
    FileTooLarge,

    /// A file cannot be read. If this is the sidecar's warning about `accepted-settings.json`, the sidecar uses the
    /// mounted settings instead.
    ///
    /// Read the error in the message. Check the path and the permissions.
    FileUnreadable,

    /// The chain, or the list of trusted CA names, exceeds Java's size limit for handshakes. With the default limit,
    /// Kafka does not start.
    ///
    /// Trust only the CAs that issue node and client certificates, or shorten the chain. Otherwise raise the limit
    /// named in the message, both in Kafka and in its Java clients.
    HandshakeTooLarge,

    /// The certificate does not cover one of the node's host names.
    ///
    /// Reissue the certificate with the name shown in the message.
    HostNotCovered,

    /// Writing the certificate took too long.
    ///
    /// Check the disk. The agent retries.
    InstallTimedOut,

    /// The issuer of a certificate in the chain is not a CA.
    ///
    /// Use a certificate that is issued by a CA.
    IssuerNotCa,

    /// The certificate's CA is not in the truststore.
    ///
    /// Add the CA to `ca.crt`, or list a file that contains it in `certificates.<name>.trust` in the settings.
    /// Otherwise use a certificate from a trusted CA.
    IssuerNotTrusted,

    /// The key type is not supported.
    ///
    /// Use ECDSA P-256 or P-384, or RSA with 2048 to 8192 bits. With the `podCertificate` source, RSA needs at least
    /// 3072 bits.
    KeyAlgorithmUnsupported,

    /// A key file contains several private keys.
    ///
    /// Keep only the correct key.
    KeyAmbiguous,

    /// The private key is protected by a password.
    ///
    /// Store the key without a password.
    KeyEncrypted,

    /// The private key cannot be read.
    ///
    /// Store the key again, in PEM format.
    KeyInvalid,

    /// The private key does not match the certificate.
    ///
    /// Store the certificate together with its matching key.
    KeyMismatch,

    /// The file contains no private key.
    ///
    /// Put the key in the file, in PEM format.
    KeyMissing,

    /// A key file is too large to be a private key.
    ///
    /// Check that the path points to the right file.
    KeyTooLarge,

    /// The private key, or the key of a CA in the chain, is too short to be secure.
    ///
    /// Use ECDSA P-256, or RSA with 3072 bits.
    KeyTooWeak,

    /// The source issued a certificate that is already due for renewal.
    ///
    /// Check the lifetime configured at the issuer, and whether its CA expires soon.
    LeafAlreadyDue,

    /// The node's certificate is a CA certificate.
    ///
    /// Issue a separate certificate for the node.
    LeafIsCa,

    /// The certificate was renewed and is in use everywhere.
    ///
    /// Nothing.
    LeafRenewed,

    /// The installed certificate is in use everywhere.
    ///
    /// Nothing.
    LeafVerified,

    /// All listeners use the new certificate. Some clients inside Kafka use the old certificate until Kafka restarts.
    ///
    /// Restart Kafka before the time shown by `kubectl kraftlet status`.
    ListenersRenewed,

    /// Checking whether the other nodes accept the new certificate took too long.
    ///
    /// Check the other nodes. The agent retries.
    PeerCheckTimedOut,

    /// Checking a new certificate took too long.
    ///
    /// Check the load on the machine. The agent retries.
    PreflightTimedOut,

    /// A Kafka property maps the certificate's subject to a different principal. The message names the property.
    /// kraftlet does not check that this principal is a super user.
    ///
    /// Check that the mapped principal is in `superUsers` in the settings. In attach mode, check Kafka's `super.users`.
    PrincipalNotChecked,

    /// The certificate's subject is not a super user, so the node would be unable to work with the other nodes.
    ///
    /// Add the principal shown in the message to `superUsers` in the settings, or reissue the certificate with a
    /// subject that the message lists as a super user. A certificate without a subject needs a `commonName`.
    PrincipalNotSuperUser,

    /// A file meant for public certificates contains a private key.
    ///
    /// Remove the key from the file, and replace it with a new key, because others may have read it.
    PrivateKeyExposed,

    /// The operating system does not provide random numbers.
    ///
    /// Check the machine and the container's security policy.
    RandomNumbersUnavailable,

    /// Kafka did not finish reloading the certificate in time.
    ///
    /// Check that Kafka responds. The agent retries.
    ReloadTimedOut,

    /// Restoring the previous certificate took too long.
    ///
    /// Check the disk. The agent retries.
    RollbackTimedOut,

    /// The certificate cannot be used for TLS server authentication.
    ///
    /// Reissue the certificate with the usage `server auth`.
    ServerAuthMissing,

    /// A certificate is signed with MD5 or SHA-1.
    ///
    /// Reissue the certificate with SHA-256 or stronger.
    SignatureWeak,

    /// The certificate is due for renewal, but the source still provides the old certificate.
    ///
    /// Check the tool that renews the source, for example cert-manager. To deliberately go back to an older
    /// certificate, run `kraftlet renew`.
    SourceNotRenewed,

    /// The new certificate does not work, and there is no previous certificate to restore.
    ///
    /// Correct the certificate at its source, then run `kraftlet renew`.
    StoreBackupMissing,

    /// A keystore or truststore cannot be written as PKCS12.
    ///
    /// Read the error in the message. If the problem persists, set `certificates.<name>.store: pem` in the settings.
    StoreEncodingFailed,

    /// A renewal step failed because of an internal error.
    ///
    /// The agent retries. If the problem persists, report a bug.
    TaskResultUnexpected,

    /// Kafka or the agent cannot complete a handshake with this key and the listener's cipher suites and protocols.
    ///
    /// Correct `ssl.cipher.suites`, `ssl.enabled.protocols` or `ssl.protocol`, or use a key type that the cipher suites
    /// support.
    TlsAlgorithmsUnusable,

    /// The certificate cannot be used for a TLS connection.
    ///
    /// Read the cause in the message, and reissue the certificate.
    TlsConfigurationInvalid,

    /// A trusted certificate is not a CA, or Java cannot parse it.
    ///
    /// Replace or remove the certificate named in the message. With cert-manager, set `isCA: true` and a `commonName`
    /// on the CA.
    TrustAnchorInvalid,

    /// There is no CA certificate for verifying other certificates.
    ///
    /// Add the CA to `ca.crt`, or list a CA file in `certificates.<name>.trust` in the settings.
    TrustAnchorsMissing,

    /// Checking whether Kafka uses the new certificate took too long.
    ///
    /// Check that Kafka responds. The agent retries.
    VerificationTimedOut,

    // **CA rotation.** First all nodes trust both CAs. Then all nodes get new certificates, and finally the old CA is
    // removed.

    /// The node is getting a certificate from the new CA.
    ///
    /// Nothing.
    LeafReplacing,

    /// The node is installing the new CA alongside the old CA.
    ///
    /// Nothing.
    NewCaInstalling,

    /// The rotation is waiting, because some nodes do not trust the new CA yet or are unreachable.
    ///
    /// Check the nodes named in the message.
    NewCaNotTrusted,

    /// The rotation is waiting, because some nodes still use certificates from the old CA or are unreachable.
    ///
    /// Check the nodes named in the message.
    OldCaInUse,

    /// The old CA is no longer trusted. With `reload: engine`, connections that use its certificates are closed.
    ///
    /// Nothing.
    OldCaRemoved,

    /// The node is removing the old CA.
    ///
    /// Nothing.
    OldCaRemoving,

    /// Clients may still have certificates from the old CA, so that CA stays trusted until it expires.
    ///
    /// When all clients have new certificates, run `kubectl kraftlet forget-old-trust --certificate <name>`. Run it
    /// again if an agent restarts before the CA is removed.
    OldCaRetained,

    /// Some nodes use certificates from the old CA until Kafka restarts.
    ///
    /// Run `kubectl kraftlet restart --only-pending`.
    RestartNeededForLeaf,

    /// Some nodes will trust the new CA only after Kafka restarts.
    ///
    /// Run `kubectl kraftlet restart --only-pending`, but only while the source or `certificates.<name>.trust` contains
    /// the old CA, because a restarted node must still trust the other nodes.
    RestartNeededForTrust,

    /// The CA was replaced while a certificate was being renewed. The agent fetches a new certificate.
    ///
    /// Nothing.
    SourceCaChanged,

    /// A listener that allows super users trusts a CA other than the nodes' issuer. That CA can issue a certificate
    /// with the subject of a super user.
    ///
    /// Trust that CA only on a listener with `allowSuperUsers: false`. See [Clients of other
    /// CAs](../how-to/other-clients.md#clients-of-other-cas).
    SuperUsersFromOtherCa,

    /// The nodes trust a CA that is higher in the chain than their issuer. Every CA below it can issue a node
    /// certificate.
    ///
    /// Make the issuer the only trust anchor, [with the signer](../how-to/own-ca.md#what-the-nodes-trust) or [with another
    /// source](certificate-sources.md#intermediate-cas).
    TrustAnchorAboveIssuer,

    /// The old and new CAs together exceed the limit of 300 per truststore.
    ///
    /// Find the CAs that did not issue any certificate in use. Remove them from `ca.crt` at the source, and from
    /// `certificates.<name>.trust`.
    TrustAnchorLimitExceeded,

    /// No CA rotation is in progress. As a result of `forget-old-trust`, this reason means that no CA was removed.
    ///
    /// Nothing. If the old CA is still trusted, [remove it from the source
    /// first](../how-to/own-ca.md#what-the-nodes-trust).
    TrustAnchorsCurrent,
}}}
