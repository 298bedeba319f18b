//! # Protocol errors
//!
//! These are errors in connections to Kafka and to the API server. The message names the address.

macro_rules! protocol { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// An address is not in the form `host:port`.
    ///
    /// Correct the address in the settings.
    AddressInvalid,

    /// The API server does not respond in time.
    ///
    /// Check the API server. Agents retry automatically.
    ApiServerNotResponding,

    /// The API server rejected a request.
    ///
    /// Read the API server's message. Often an RBAC permission is missing.
    ApiServerRequestRejected,

    /// The API server's response is too large, or is not the expected JSON.
    ///
    /// Check whether a proxy in front of the API server changes responses. Check for very large objects.
    ApiServerResponseInvalid,

    /// kraftlet cannot connect to the API server.
    ///
    /// Check the network policy and the API server.
    ApiServerUnreachable,

    /// The connection could not be opened because of an error on this machine.
    ///
    /// Read the error. Check the limit on open files.
    ConnectionFailed,

    /// The DNS server does not respond or reports an error.
    ///
    /// Check the cluster's DNS service.
    DnsLookupFailed,

    /// Kafka rejected the user name or password of an agent or of another node.
    ///
    /// Check the user in Kafka and the password file in the settings. If you have changed the nodes' password, revert
    /// that change, and do not restart any other node.
    LoginRejected,

    /// A name is not valid in Kubernetes.
    ///
    /// Correct the name shown in the message.
    NameInvalid,

    /// An object from the API server is too large and is ignored.
    ///
    /// Reduce the size of the object named in the message.
    ObjectTooLarge,

    /// The host name does not exist.
    ///
    /// Check the headless Service, and that the pod exists.
    PeerNameNotResolved,

    /// The address accepts connections but does not respond.
    ///
    /// If that node is not overloaded, [take a thread dump and restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    PeerNotResponding,

    /// Kafka rejected a request.
    ///
    /// Read Kafka's error code in the message.
    PeerRequestRejected,

    /// The response is not from the expected kind of Kafka listener.
    ///
    /// Check the address and the port.
    PeerResponseInvalid,

    /// kraftlet cannot connect to the address: the connection is refused, there is no response, or there is no route.
    ///
    /// Check that the node is running, and check the network policy.
    PeerUnreachable,

    /// The process is not running in a pod, or the pod has no service account.
    ///
    /// Run it in a pod with a service account token.
    PodEnvironmentMissing,

    /// The listener does not allow this SASL mechanism.
    ///
    /// Use one of the mechanisms listed in the message.
    SaslMechanismNotEnabled,

    /// The server did not prove that it has the password, so it might not be Kafka.
    ///
    /// Check the address.
    ServerNotAuthenticated,

    /// The pod's service account files are missing or invalid.
    ///
    /// Recreate the pod. Check `automountServiceAccountToken`.
    ServiceAccountInvalid,

    /// The TLS handshake failed: a certificate was rejected, or one side does not use TLS.
    ///
    /// Run `kraftlet doctor`. Check the listener's security protocol.
    TlsHandshakeFailed,
}}}
