//! # Init and settings

macro_rules! settings { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The settings give no host name for the certificate.
    ///
    /// Add a name to `certificates.<name>.names` in the settings.
    CertificateHostsMissing,

    /// The lifetime of a certificate in the settings is too short or too long.
    ///
    /// Set `certificates.<name>.lifetime` to a value in the range that the message gives.
    CertificateLifetimeOutOfRange,

    /// A new cluster cannot use this `clusterId`.
    ///
    /// Use an id that `kraftlet cluster-id` prints.
    ClusterIdInvalid,

    /// The `clusterId` is copied from a published example. Other clusters may have the same id.
    ///
    /// New cluster: use an id that `kraftlet cluster-id` prints. Existing cluster: keep the id, and make sure that its
    /// nodes cannot connect to other clusters.
    ClusterIdNotUnique,

    /// The common name of a certificate is empty or too long.
    ///
    /// Set `certificates.<name>.commonName` in the settings to 1 to 64 characters.
    CommonNameLengthOutOfRange,

    /// A value has a variable `${name:…}`, but Kafka has no config provider of that name. It uses the text as it is.
    ///
    /// Add the name to `config.providers`, without blanks, and set `config.providers.<name>.class`.
    ConfigProviderMissing,

    /// A user name or password is empty, too long, or contains a NUL byte.
    ///
    /// Correct the user name or the password file that the settings name.
    CredentialsInvalid,

    /// The file of `--engine-jar`, of `KRAFTLET_ENGINE_JAR` or at `/usr/share/kraftlet/ssl-engine.jar` is not a jar, or lacks a class.
    ///
    /// Correct it, or remove it to use the built-in jar.
    EngineJarInvalid,

    /// kraftlet's jar for Kafka cannot be read.
    ///
    /// Correct the path or the permissions, or set no path to use the built-in jar.
    EngineJarUnreadable,

    /// An environment variable of the pod has an invalid value.
    ///
    /// Correct the variable that the message names.
    EnvironmentInvalid,

    /// A host name cannot be used in a certificate.
    ///
    /// Use letters, digits, hyphens and dots only, or an IP address.
    HostInvalid,

    /// A cluster id or directory id has the wrong format.
    ///
    /// Copy the id again. `kraftlet cluster-id` prints a new one for a new cluster.
    IdInvalid,

    /// A SASL mechanism of a listener has no JAAS line. Kafka starts only if it has a JAAS file.
    ///
    /// Set the key in the message, with both prefixes. With a JAAS file, ignore the warning.
    JaasLineMissing,

    /// Kafka starts with this JAAS line, but logins fail.
    ///
    /// Use the login module of the mechanism. Between nodes, the line needs `username` and `password` of a user that
    /// the listener accepts.
    JaasLoginUnusable,

    /// The Kafka release is newer than this kraftlet. It is a warning, unless a disk must be formatted.
    ///
    /// Upgrade kraftlet, or see [the limits](rules.md#a-kafka-release-that-kraftlet-does-not-know).
    KafkaNewerThanKraftlet,

    /// Two brokers advertise the same host and port, or a listener has a port of the agent.
    ///
    /// Put `{pod}` or `{nodeId}` into `advertisedHost` or `advertisedPort`, or change the port.
    ListenerAddressShared,

    /// The pod's number is beyond the range of node ids of its pool.
    ///
    /// Raise `nodeIds.last` of the pool in the settings. Otherwise scale the StatefulSet down.
    OrdinalOutOfRange,

    /// A password file is empty, or is neither UTF-8 nor UTF-16 with a byte order mark.
    ///
    /// Write the password to the Secret again.
    PasswordInvalid,

    /// A user's password is only a placeholder, such as `$(NAME)` or `null`, so anybody can log in with that text.
    ///
    /// [Give the user a real password](checks.md#referenced-passwords), and restart the pods.
    PasswordIsPlaceholder,

    /// The password of a SASL/PLAIN user is a config provider's reference. If Kafka cannot resolve it, the user cannot
    /// log in. [Without kraftlet's handler](checks.md#referenced-passwords), anybody can then log in with the text of the reference.
    ///
    /// [Take the whole JAAS line from a Secret](../how-to/sasl.md#plain).
    PasswordIsReference,

    /// The pod's name, uid or address is missing or contradictory.
    ///
    /// If kraftlet was injected, recreate the pod. Otherwise correct `POD_NAME`, `POD_UID` and `POD_IP`.
    PodMetadataInvalid,

    /// Kafka would not start with these properties.
    ///
    /// Correct the property that the message names, in the settings, a `*.properties` file or a `KAFKA_*` variable.
    PropertiesInvalid,

    /// A properties file is larger than any file of Kafka.
    ///
    /// Check that the path names the right file.
    PropertiesTooLarge,

    /// The settings have properties for a role that no pool has, or [not for all nodes that read
    /// them](kafka-configuration.md#which-nodes-read-a-property). `properties.broker` does not apply to combined nodes.
    /// Or a variable, a file or another unit hides a line. Or a key is misspelt. For records, [that is an
    /// error](kafka-configuration.md#properties-without-effect).
    ///
    /// Move them to `properties.all`, or to the role of the pool. Of two lines for one value, remove one. Correct the key.
    PropertiesUnused,

    /// A change shortens a retention, which deletes records. The webhook warns, and the agents hold the change back. The webhook
    /// refuses it only while a broker has an agent of 0.10.0.
    ///
    /// Restore the longer value, or [approve the change](approvals.md).
    RetentionDropped,

    /// The percentage at which certificates are renewed is out of range.
    ///
    /// Set `certificates.<name>.renewBeforePercentage` in the settings to a value from 10 to 90. In the log of the
    /// signer: correct its option `--ca-renew-at-percent`.
    RenewPointOutOfRange,

    /// A replication factor is above the number of brokers, or below the minimum of replicas in sync.
    ///
    /// Remove the property to get the default for the number of brokers, or add brokers.
    ReplicationCannotBeMet,

    /// Another kraftlet process is using the run folder.
    ///
    /// Wait until it ends. The pod tries again automatically.
    RunFolderLocked,

    /// The iteration count of a SCRAM user is out of range.
    ///
    /// Use 4096 to 16384.
    ScramIterationsOutOfRange,

    /// The SCRAM mechanism is unknown.
    ///
    /// Use `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    ScramMechanismUnsupported,

    /// The settings contain errors.
    ///
    /// Correct the lines that the message lists.
    SettingsInvalid,

    /// The settings have no pool for the pod's StatefulSet.
    ///
    /// Add a pool with the name of the StatefulSet, or correct the name.
    StatefulSetUnknown,

    /// The password of a keystore or truststore is too short, too long, or not printable ASCII.
    ///
    /// Use a password of 6 to 1024 printable ASCII characters. In the settings, `certificates.<name>.storePasswordFile`
    /// names its file.
    StorePasswordInvalid,

    /// A text with placeholders such as `{pod}` gives no valid value.
    ///
    /// Correct the placeholder that the message names.
    TemplateInvalid,

    /// A property, a name or a password has [a character that an editor may have
    /// added](checks.md#files-as-editors-save-them).
    ///
    /// Type the value again in plain text. A password that Kafka has stored must be changed there too.
    TextSuspicious,

    /// An OAUTHBEARER listener checks no issuer, so it accepts the tokens of every tenant that shares the provider's keys.
    ///
    /// [Set the key in the message](checks.md#oauthbearer-kerberos-and-authorizers), and restart the brokers.
    TokenIssuerUnverified,

    /// An OAUTHBEARER listener cannot verify tokens, so kraftlet has made it reject all of them.
    ///
    /// [Set the key in the message](checks.md#oauthbearer-kerberos-and-authorizers), and restart the brokers.
    TokenLoginClosed,

    /// An OAUTHBEARER listener verifies no signature, so anybody can log in as any user.
    ///
    /// [Set the key in the message](checks.md#oauthbearer-kerberos-and-authorizers), and restart the brokers.
    UnsignedTokensAccepted,
}}}
