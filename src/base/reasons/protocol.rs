//! # Protocol errors
//!
//! These are errors in connections to Kafka and to the API server. The message names the address.

macro_rules! protocol { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// An address is not `host:port`.
    ///
    /// Correct the address in the settings.
    AddressInvalid,

    /// The API server does not respond in time.
    ///
    /// Check the API server. Agents try again automatically.
    ApiServerNotResponding,

    /// The API server rejected a request.
    ///
    /// Read its message. Often a permission (RBAC) is missing.
    ApiServerRequestRejected,

    /// The response of the API server is too large, or is not the expected JSON.
    ///
    /// Check whether a proxy in front of the API server changes responses. Check for very large objects.
    ApiServerResponseInvalid,

    /// There is no connection to the API server.
    ///
    /// Check the network policy and the API server.
    ApiServerUnreachable,

    /// The connection could not be opened because of an error on this machine.
    ///
    /// Read the error. Check the limit of open files.
    ConnectionFailed,

    /// The DNS server does not respond or reports an error.
    ///
    /// Check the DNS service of the cluster.
    DnsLookupFailed,

    /// Kafka rejected user name or password, of an agent or of another node.
    ///
    /// Check the user in Kafka and the password file in the settings. After a change of the nodes' password, undo it,
    /// and restart no other node.
    LoginRejected,

    /// A name is not valid in Kubernetes.
    ///
    /// Correct the name that the message gives.
    NameInvalid,

    /// An object of the API server is too large and is ignored.
    ///
    /// Make the object that the message names smaller.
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

    /// The response is not from a Kafka listener of the right kind.
    ///
    /// Check address and port.
    PeerResponseInvalid,

    /// There is no connection to the address: it refuses connections, does not respond, or has no route.
    ///
    /// Check that the node runs, and the network policy.
    PeerUnreachable,

    /// The process does not run in a pod, or the pod has no service account.
    ///
    /// Run it in a pod with a service account token.
    PodEnvironmentMissing,

    /// The listener does not allow this kind of login.
    ///
    /// Use a mechanism that the message lists.
    SaslMechanismNotEnabled,

    /// The server did not prove that it has the password. It may not be Kafka.
    ///
    /// Check the address.
    ServerNotAuthenticated,

    /// The files of the pod's service account are missing or invalid.
    ///
    /// Recreate the pod. Check `automountServiceAccountToken`.
    ServiceAccountInvalid,

    /// No TLS connection is possible: a certificate is rejected, or one side does not use TLS.
    ///
    /// Run `kraftlet doctor`. Check the security protocol of the listener.
    TlsHandshakeFailed,
}}}
