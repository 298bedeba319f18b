//! # Init and settings

macro_rules! settings { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The settings specify no host name for the certificate.
    ///
    /// Add a name to `certificates.<name>.names` in the settings.
    CertificateHostsMissing,

    /// The lifetime of a certificate in the settings is too short or too long.
    ///
    /// Set `certificates.<name>.lifetime` to a value in the range shown in the message.
    CertificateLifetimeOutOfRange,

    /// A new cluster cannot use this `clusterId`.
    ///
    /// Generate an id with `kraftlet cluster-id`.
    ClusterIdInvalid,

    /// The `clusterId` was copied from a published example, so other clusters may have the same id.
    ///
    /// For a new cluster, generate an id with `kraftlet cluster-id`. For an existing cluster, keep the id, and make
    /// sure that its nodes cannot connect to other clusters.
    ClusterIdNotUnique,

    /// The common name of a certificate is empty or too long.
    ///
    /// Set `certificates.<name>.commonName` in the settings to a name of 1 to 64 characters.
    CommonNameLengthOutOfRange,

    /// A property value contains a variable `${name:…}`, but Kafka has no config provider with that name. Kafka uses
    /// the text literally.
    ///
    /// Add the name to `config.providers`, without spaces, and set `config.providers.<name>.class`.
    ConfigProviderMissing,

    /// A user name or password is empty, too long, or contains a NUL byte.
    ///
    /// Correct the user name or the password file that the settings refer to.
    CredentialsInvalid,

    /// The file specified by `--engine-jar` or `KRAFTLET_ENGINE_JAR`, or found at `/usr/share/kraftlet/ssl-engine.jar`,
    /// is not a jar or is missing a class.
    ///
    /// Correct the file, or remove it to use the built-in jar.
    EngineJarInvalid,

    /// kraftlet's jar for Kafka cannot be read.
    ///
    /// Correct the path or the permissions, or leave the path unset to use the built-in jar.
    EngineJarUnreadable,

    /// An environment variable of the pod has an invalid value.
    ///
    /// Correct the variable named in the message.
    EnvironmentInvalid,

    /// A host name cannot be used in a certificate.
    ///
    /// Use letters, digits, hyphens and dots only, or an IP address.
    HostInvalid,

    /// A cluster id or directory id has the wrong format.
    ///
    /// Copy the id again. For a new cluster, generate an id with `kraftlet cluster-id`.
    IdInvalid,

    /// A SASL mechanism of a listener has no JAAS configuration in the properties. Kafka starts only if it has a JAAS
    /// file.
    ///
    /// Set the property named in the message, including both prefixes. If you use a JAAS file, ignore the warning.
    JaasLineMissing,

    /// Kafka starts with this JAAS configuration, but authentication fails.
    ///
    /// Use the login module that belongs to the mechanism. For connections between nodes, the configuration needs the
    /// `username` and `password` of a user that the listener accepts.
    JaasLoginUnusable,

    /// The Kafka release is newer than this release of kraftlet. This is only a warning, unless a disk must be
    /// formatted.
    ///
    /// Upgrade kraftlet, or see [the limits](rules.md#a-kafka-release-that-kraftlet-does-not-know).
    KafkaNewerThanKraftlet,

    /// Two brokers advertise the same host and port, or a listener uses one of the agent's ports.
    ///
    /// Use `{pod}` or `{nodeId}` in `advertisedHost` or `advertisedPort`, or change the port.
    ListenerAddressShared,

    /// The pod's ordinal is outside the node id range of its pool.
    ///
    /// Increase the pool's `nodeIds.last` in the settings, or scale the StatefulSet down.
    OrdinalOutOfRange,

    /// A password file is empty, or is neither UTF-8 nor UTF-16 with a byte order mark.
    ///
    /// Write the password to the Secret again.
    PasswordInvalid,

    /// A user's password is only a placeholder, such as `$(NAME)` or `null`, so anyone can log in with that text.
    ///
    /// [Give the user a real password](checks.md#referenced-passwords), and restart the pods.
    PasswordIsPlaceholder,

    /// The password of a SASL/PLAIN user is a reference to a config provider. If Kafka cannot resolve the reference,
    /// the user cannot log in. [Without kraftlet's handler](checks.md#referenced-passwords), anyone can then log in
    /// with the text of the reference.
    ///
    /// [Load the whole JAAS configuration from a Secret](../how-to/sasl.md#plain).
    PasswordIsReference,

    /// The pod's name, uid or address is missing or inconsistent.
    ///
    /// If kraftlet was injected, recreate the pod. Otherwise correct `POD_NAME`, `POD_UID` and `POD_IP`.
    PodMetadataInvalid,

    /// Kafka would not start with these properties.
    ///
    /// Correct the property named in the message. It is set in the settings, in a `*.properties` file or in a `KAFKA_*`
    /// variable.
    PropertiesInvalid,

    /// A properties file is too large to be a Kafka configuration file.
    ///
    /// Check that the path points to the right file.
    PropertiesTooLarge,

    /// A property has no effect. It is set for a role that no pool has, or is [not set on all nodes that read
    /// it](kafka-configuration.md#which-nodes-read-a-property) (`properties.broker` does not apply to combined nodes).
    /// It may also be misspelt, or be overridden by a variable, a file or the same property in a different unit. For
    /// properties that affect records, [this is an error](kafka-configuration.md#properties-without-effect).
    ///
    /// Move the property to `properties.all`, or to the role of the pool. If two properties set the same value, remove
    /// one of them. If the key is misspelt, correct it.
    PropertiesUnused,

    /// A change shortens retention, which deletes records. The webhook returns a warning, and the agents hold the
    /// change back. The webhook rejects the change only while a broker still runs an agent of version 0.10.0.
    ///
    /// Restore the longer retention, or [approve the change](approvals.md).
    RetentionDropped,

    /// The percentage at which certificates are renewed is out of range.
    ///
    /// Set `certificates.<name>.renewBeforePercentage` in the settings to a value from 10 to 90. If the reason appears
    /// in the signer's log, correct the signer's `--ca-renew-at-percent` option.
    RenewPointOutOfRange,

    /// A replication factor is greater than the number of brokers, or less than the minimum number of in-sync replicas.
    ///
    /// Remove the property to use the default for your number of brokers, or add brokers.
    ReplicationCannotBeMet,

    /// Another kraftlet process is using the run folder.
    ///
    /// Wait until that process exits. The pod retries automatically.
    RunFolderLocked,

    /// The iteration count of a SCRAM user is out of range.
    ///
    /// Use a value from 4096 to 16384.
    ScramIterationsOutOfRange,

    /// The SCRAM mechanism is unknown.
    ///
    /// Use `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    ScramMechanismUnsupported,

    /// The settings contain errors.
    ///
    /// Correct the lines listed in the message.
    SettingsInvalid,

    /// The settings have no pool for the pod's StatefulSet.
    ///
    /// Add a pool with the name of the StatefulSet, or correct the name.
    StatefulSetUnknown,

    /// The password of a keystore or truststore is too short, too long, or not printable ASCII.
    ///
    /// Use a password of 6 to 1024 printable ASCII characters. The password file is set by
    /// `certificates.<name>.storePasswordFile` in the settings.
    StorePasswordInvalid,

    /// A template with placeholders such as `{pod}` does not produce a valid value.
    ///
    /// Correct the placeholder named in the message.
    TemplateInvalid,

    /// A property, name or password contains [a character that an editor may have
    /// added](checks.md#files-as-editors-save-them).
    ///
    /// Retype the value as plain text. If Kafka has already stored the password, change it in Kafka too.
    TextSuspicious,

    /// An OAUTHBEARER listener does not verify the issuer, so it accepts tokens from every tenant that shares the
    /// provider's keys.
    ///
    /// [Set the property named in the message](checks.md#oauthbearer-kerberos-and-authorizers), and restart the
    /// brokers.
    TokenIssuerUnverified,

    /// An OAUTHBEARER listener cannot verify tokens, so kraftlet has configured it to reject all tokens.
    ///
    /// [Set the property named in the message](checks.md#oauthbearer-kerberos-and-authorizers), and restart the
    /// brokers.
    TokenLoginClosed,

    /// An OAUTHBEARER listener does not verify signatures, so anyone can log in as any user.
    ///
    /// [Set the property named in the message](checks.md#oauthbearer-kerberos-and-authorizers), and restart the
    /// brokers.
    UnsignedTokensAccepted,
}}}
