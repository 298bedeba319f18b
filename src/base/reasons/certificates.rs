//! # Certificates

macro_rules! certificates { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The certificate used as CA is not a CA certificate, or cannot sign for the nodes.
    ///
    /// Provide a CA certificate with its key. The message has the cause.
    CaCertificateInvalid,

    /// The CA folder has a key without certificate.
    ///
    /// Restore the file from a backup. Create a new CA only if no node or client uses this one.
    CaCertificateMissing,

    /// The CA has expired. It cannot issue certificates, and clients with OpenSSL reject those that it has issued.
    ///
    /// [Replace the CA](../how-to/own-ca.md#replace-a-ca-that-expires).
    CaExpired,

    /// Two files of the CA folder have different CA certificates.
    ///
    /// Restore both files from the same backup.
    CaFilesMismatch,

    /// The CA folder cannot be locked.
    ///
    /// Read the error in the message. Check the permissions of the folder.
    CaFolderLockFailed,

    /// Another process has locked the CA folder for too long.
    ///
    /// Find out which process uses the folder. End it only if it hangs.
    CaFolderLocked,

    /// The CA's key does not belong to its certificate.
    ///
    /// Restore both from the same backup.
    CaKeyMismatch,

    /// The CA folder has a certificate without key.
    ///
    /// Restore the file from a backup. Create a new CA only if no node or client uses this one.
    CaKeyMissing,

    /// The CA of the source `localCa` is missing from its folder, so no certificate can be issued.
    ///
    /// Restore the CA folder from a backup. Until then, do not restart the pod or run `kraftlet init`. `init` would
    /// create a new CA, which the other nodes do not trust.
    CaMissing,

    /// A certificate would begin or end outside the possible range of dates.
    ///
    /// Check the clock of the machine.
    CertificateDatesInvalid,

    /// A certificate from the source, or the installed one, has expired.
    ///
    /// Sources `signer`, `certManager` and `localCa`: run `kraftlet renew`. Other sources: replace the certificate
    /// there, then run `kraftlet renew`.
    CertificateExpired,

    /// The node's certificate, or a CA above it, expires within 30 days, or in proportion if its lifetime is less than a
    /// year. The message has its subject and the time.
    ///
    /// The node's certificate: check that its source renews it. `kubectl kraftlet status` shows the last renewal. A CA
    /// certificate: [replace the CA](../how-to/own-ca.md#replace-a-ca-that-expires) before that time.
    CertificateExpiresSoon,

    /// The certificate files changed each time they were read.
    ///
    /// Find out what rewrites the folder continuously.
    CertificateFolderChanging,

    /// A file or response contains no valid certificate.
    ///
    /// Replace the certificate that the message names.
    CertificateInvalid,

    /// The file has a certificate signing request, not a certificate.
    ///
    /// Put the issued certificate there.
    CertificateIsCsr,

    /// The file contains no certificate.
    ///
    /// Put the certificates there as PEM text.
    CertificateMissing,

    /// kraftlet could not create a certificate.
    ///
    /// Read the error in the message. Check the names in the settings.
    CertificateNotCreated,

    /// A certificate is not valid yet.
    ///
    /// Check the clocks of this machine and of the issuer.
    CertificateNotYetValid,

    /// The CertificateRequest of cert-manager was denied.
    ///
    /// Check the approval policy of cert-manager.
    CertificateRequestDenied,

    /// The issuer of cert-manager could not issue the certificate.
    ///
    /// Run `kubectl describe certificaterequest`.
    CertificateRequestFailed,

    /// cert-manager rejects the CertificateRequest as invalid.
    ///
    /// Read the cause in the message. Often the issuer does not allow a name or the lifetime in the settings.
    CertificateRequestInvalid,

    /// cert-manager has not issued the certificate in time.
    ///
    /// Check that the request is approved and the issuer is ready. If it still stays pending, delete it with `kubectl delete
    /// certificaterequest`; the agent creates another one.
    CertificateRequestPending,

    /// A certificate, or a file of certificates, is too large.
    ///
    /// Check that the file is the right one. Remove certificates that are not needed.
    CertificateTooLarge,

    /// A certificate is in the chain twice.
    ///
    /// Remove the second one from the file.
    ChainCertificateDuplicate,

    /// The chain ends with an expired certificate that Kafka does not need, usually a cross-certificate.
    ///
    /// Remove it from the file. Old clients may reject the chain.
    ChainCertificateUnneeded,

    /// A CA in the chain forbids this certificate by its name constraints, path length or policy constraints, or a
    /// critical policy has a qualifier.
    ///
    /// Have the certificate issued by another CA, or without what the message names.
    ChainConstraintViolated,

    /// The issuer of a certificate is neither in the chain nor in the truststore.
    ///
    /// Add missing intermediate certificates after the leaf. If the truststore has another CA, run `kraftlet renew`.
    ChainIncomplete,

    /// The chain of the certificate does not verify.
    ///
    /// Read the cause in the message. Have the certificate issued again.
    ChainNotVerified,

    /// The file has a certificate that did not issue the one before it.
    ///
    /// Remove it, or sort the file: leaf first, then each issuer.
    ChainOutOfOrder,

    /// The certificates were in the wrong order. kraftlet has sorted them.
    ///
    /// Nothing urgent. Correct the order at the source.
    ChainReordered,

    /// A certificate has a signature algorithm that is not supported.
    ///
    /// Have it issued again with SHA-256 or better.
    ChainSignatureAlgorithmUnsupported,

    /// The signature of a certificate is not from the CA that it names.
    ///
    /// Check whether the CA was replaced by one with the same name.
    ChainSignatureInvalid,

    /// The extended key usage of a certificate in the chain lacks TLS servers or clients. For a CA this is a warning,
    /// because Java ignores it.
    ///
    /// Have it issued again with both usages.
    ChainUsageNotAllowed,

    /// The certificate does not allow use as a TLS client.
    ///
    /// Have it issued again with the usage `client auth`.
    ClientAuthMissing,

    /// A certificate has a critical extension that Java does not know or cannot parse. The message has its OID.
    ///
    /// Have it issued again without that extension, or with it not critical.
    CriticalExtensionUnsupported,

    /// A certificate signing request has more than a public key.
    ///
    /// Send a request with nothing but the key and, for a client, its common name.
    CsrContentNotAllowed,

    /// A certificate signing request cannot be read.
    ///
    /// Send one PEM block `CERTIFICATE REQUEST`.
    CsrInvalid,

    /// A certificate signing request is not signed with its own key.
    ///
    /// Create the request again.
    CsrSignatureInvalid,

    /// A certificate signing request is too large.
    ///
    /// Send a request with nothing but the key.
    CsrTooLarge,

    /// The certificate does not allow digital signatures, which TLS needs.
    ///
    /// Have it issued again with the key usage `digital signature`.
    DigitalSignatureNotAllowed,

    /// The certificate source could not be read, because of an internal error.
    ///
    /// The agent tries again. If it lasts, restart the pod and report a bug.
    FetchFailed,

    /// The certificate source did not respond in time.
    ///
    /// Check the source. The agent tries again.
    FetchTimedOut,

    /// There is no fetched certificate to check, because of an internal error.
    ///
    /// The agent tries again. If it lasts, report a bug.
    FetchedCertificateMissing,

    /// A file that kraftlet needs is empty.
    ///
    /// Check what writes the file, for example the Secret of cert-manager.
    FileEmpty,

    /// A file that kraftlet needs does not exist.
    ///
    /// Check what writes the file, and that the Secret exists. If it has only keystores, [convert them to
    /// PEM](conversion.md#keep-your-keystores).
    FileMissing,

    /// A folder, socket or pipe is where kraftlet needs a file.
    ///
    /// Correct the path or the mount.
    FileNotRegular,

    /// A file is larger than a Secret can be.
    ///
    /// Check that the path names the right file.
    FileTooLarge,

    /// A file cannot be read. If the sidecar warns of `accepted-settings.json`, it runs on the mounted settings.
    ///
    /// Read the error in the message. Check path and permissions.
    FileUnreadable,

    /// The chain, or the names of the trusted CAs, exceed a limit of Java for handshakes. With the default limit Kafka
    /// does not start.
    ///
    /// Trust only the CAs that issue nodes and clients, or shorten the chain. Otherwise raise the limit that the
    /// message names, in Kafka and in its Java clients.
    HandshakeTooLarge,

    /// The certificate lacks a host name of the node.
    ///
    /// Have it issued again with the name that the message gives.
    HostNotCovered,

    /// Writing the certificate took too long.
    ///
    /// Check the disk. The agent tries again.
    InstallTimedOut,

    /// The issuer of a certificate in the chain is not a CA.
    ///
    /// Have the certificate issued by a CA.
    IssuerNotCa,

    /// The CA of the certificate is not in the truststore.
    ///
    /// Add the CA to `ca.crt`, or name a file with it in `certificates.<name>.trust` in the settings. Otherwise use a
    /// certificate of a trusted CA.
    IssuerNotTrusted,

    /// The type of the key is not supported.
    ///
    /// Use ECDSA P-256 or P-384, or RSA of 2048 to 8192 bits. With the source `podCertificate`, RSA needs at least 3072
    /// bits.
    KeyAlgorithmUnsupported,

    /// A key file has several private keys.
    ///
    /// Leave only the right one.
    KeyAmbiguous,

    /// The private key needs a password.
    ///
    /// Store it without a password.
    KeyEncrypted,

    /// The private key cannot be read.
    ///
    /// Store it again, as PEM text.
    KeyInvalid,

    /// The private key does not belong to the certificate.
    ///
    /// Store both again together.
    KeyMismatch,

    /// The file contains no private key.
    ///
    /// Put the key there as PEM text.
    KeyMissing,

    /// A key file is larger than any key.
    ///
    /// Check that the path names the right file.
    KeyTooLarge,

    /// The private key, or the key of a CA in the chain, is too short to be secure.
    ///
    /// Use ECDSA P-256, or RSA of 3072 bits.
    KeyTooWeak,

    /// The source issued a certificate that needs renewal at once.
    ///
    /// Check the lifetime at the issuer, and whether its CA expires soon.
    LeafAlreadyDue,

    /// The node's certificate is a CA certificate.
    ///
    /// Have a certificate issued for the node.
    LeafIsCa,

    /// The certificate was renewed and is in use everywhere.
    ///
    /// Nothing.
    LeafRenewed,

    /// The installed certificate is in use everywhere.
    ///
    /// Nothing.
    LeafVerified,

    /// All listeners use the new certificate. Some clients inside Kafka use the old one until Kafka restarts.
    ///
    /// Restart before the time that `kubectl kraftlet status` shows.
    ListenersRenewed,

    /// The check whether the other nodes accept the new certificate took too long.
    ///
    /// Check the other nodes. The agent tries again.
    PeerCheckTimedOut,

    /// The check of a new certificate took too long.
    ///
    /// Check the load of the machine. The agent tries again.
    PreflightTimedOut,

    /// A property of Kafka maps the certificate's subject to another principal. The message names the property.
    /// kraftlet does not check that this principal is a super user.
    ///
    /// Check that the mapped principal is in `superUsers` in the settings. In attach mode, check Kafka's `super.users`.
    PrincipalNotChecked,

    /// The certificate's subject is not a super user. The node could not work with the others.
    ///
    /// Add the principal in the message to `superUsers` in the settings. Or have the certificate issued with a subject
    /// that the message lists as a super user. A certificate without a subject needs a `commonName`.
    PrincipalNotSuperUser,

    /// A private key is in a file for public certificates.
    ///
    /// Remove it, and replace the key: others may have read it.
    PrivateKeyExposed,

    /// The operating system provides no random numbers.
    ///
    /// Check the machine and the security policy of the container.
    RandomNumbersUnavailable,

    /// Kafka did not complete the reload of the certificate in time.
    ///
    /// Check that Kafka responds. The agent tries again.
    ReloadTimedOut,

    /// Restoring the previous certificate took too long.
    ///
    /// Check the disk. The agent tries again.
    RollbackTimedOut,

    /// The certificate does not allow use as a TLS server.
    ///
    /// Have it issued again with the usage `server auth`.
    ServerAuthMissing,

    /// A certificate is signed with MD5 or SHA-1.
    ///
    /// Have it issued again with SHA-256 or better.
    SignatureWeak,

    /// A new certificate is due, but the source still has the old one.
    ///
    /// Check what renews the source, for example cert-manager. To return to an older certificate on purpose, run
    /// `kraftlet renew`.
    SourceNotRenewed,

    /// The new certificate does not work, and there is no previous one to restore.
    ///
    /// Correct the certificate at its source, then run `kraftlet renew`.
    StoreBackupMissing,

    /// A keystore or truststore cannot be written as PKCS12.
    ///
    /// Read the error in the message. If it lasts, set `certificates.<name>.store: pem` in the settings.
    StoreEncodingFailed,

    /// An internal error ended a step of the renewal.
    ///
    /// The agent tries again. If it lasts, report a bug.
    TaskResultUnexpected,

    /// With the cipher suites and protocols of a listener and this key, Kafka or the agent can make no handshake.
    ///
    /// Correct `ssl.cipher.suites`, `ssl.enabled.protocols` or `ssl.protocol`, or use a key of the kind that the suites
    /// need.
    TlsAlgorithmsUnusable,

    /// The certificate cannot be used for a TLS connection.
    ///
    /// Read the cause in the message. Have the certificate issued again.
    TlsConfigurationInvalid,

    /// A trusted certificate is not a CA, or Java cannot parse it.
    ///
    /// Replace or remove the certificate that the message names. With cert-manager, give the CA `isCA: true` and a
    /// `commonName`.
    TrustAnchorInvalid,

    /// There is no CA certificate to verify others with.
    ///
    /// Put the CA into `ca.crt`, or name a file in `certificates.<name>.trust` in the settings.
    TrustAnchorsMissing,

    /// The check whether Kafka uses the new certificate took too long.
    ///
    /// Check that Kafka responds. The agent tries again.
    VerificationTimedOut,

    // **CA rotation.** All nodes trust both CAs, then all get new certificates, then the old CA is removed.

    /// The node gets a certificate of the new CA.
    ///
    /// Nothing.
    LeafReplacing,

    /// The node installs the new CA beside the old one.
    ///
    /// Nothing.
    NewCaInstalling,

    /// Some nodes do not trust the new CA yet, or are unreachable. The rotation waits.
    ///
    /// Check the nodes that the message names.
    NewCaNotTrusted,

    /// Some nodes still use certificates of the old CA, or are unreachable. The rotation waits.
    ///
    /// Check the nodes that the message names.
    OldCaInUse,

    /// The old CA is no longer trusted. With `reload: engine`, its connections are ended.
    ///
    /// Nothing.
    OldCaRemoved,

    /// The node removes the old CA.
    ///
    /// Nothing.
    OldCaRemoving,

    /// Clients may still have certificates of the old CA, so it stays trusted until it expires.
    ///
    /// When all clients have new certificates, run `kubectl kraftlet forget-old-trust --certificate <name>`. Repeat it
    /// if an agent restarts before the CA is removed.
    OldCaRetained,

    /// Some nodes use certificates of the old CA until Kafka restarts.
    ///
    /// `kubectl kraftlet restart --only-pending`
    RestartNeededForLeaf,

    /// Some nodes trust the new CA only after a restart of Kafka.
    ///
    /// Run `kubectl kraftlet restart --only-pending`, but only while the source or `certificates.<name>.trust` has the
    /// old CA: a restarted node must still trust the others.
    RestartNeededForTrust,

    /// The CA was replaced while a certificate was being renewed. The agent fetches another one.
    ///
    /// Nothing.
    SourceCaChanged,

    /// A listener that has super users trusts another CA than the nodes' issuer. That CA can issue a certificate with the
    /// subject of a super user.
    ///
    /// Trust it only on a listener with `allowSuperUsers: false`: see [Clients of other CAs](../how-to/other-clients.md#clients-of-other-cas).
    SuperUsersFromOtherCa,

    /// The nodes trust a CA above their issuer. Every CA below it can issue a certificate of a node.
    ///
    /// Make the issuer the only trust anchor, [with the signer](../how-to/own-ca.md#what-the-nodes-trust) or [with another
    /// source](certificate-sources.md#intermediate-cas).
    TrustAnchorAboveIssuer,

    /// The old and new CAs together are more than the 300 that a truststore may have.
    ///
    /// Find the CAs that issued none of the certificates in use. Remove them from `ca.crt` at the source, and from
    /// `certificates.<name>.trust`.
    TrustAnchorLimitExceeded,

    /// No CA rotation is in progress. As the result of `forget-old-trust`: no CA was removed.
    ///
    /// Nothing. If the old CA is still trusted, [remove it from the source
    /// first](../how-to/own-ca.md#what-the-nodes-trust).
    TrustAnchorsCurrent,
}}}
