//! # Installation
//!
//! The findings of `kubectl kraftlet check`. `kubectl kraftlet doctor` also reports those that show that webhook or
//! signer do not work.

macro_rules! installation { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// Kafka pods have another image of kraftlet than the webhook injects now.
    ///
    /// Run `kubectl kraftlet restart` for each of these clusters.
    AgentsOutdated,

    /// The API server cannot verify the webhook, so it rejects Kafka pods.
    ///
    /// Each replica adds its CA within 15 seconds: read the log of the webhook. A GitOps tool must ignore the field
    /// `caBundle`.
    CaBundleInvalid,

    /// Webhook, signer and the injected containers do not have the same image.
    ///
    /// Set the same image in both Deployments and in the webhook's variable `KRAFTLET_IMAGE`.
    ImagesMismatch,

    /// kraftlet is installed already. One installation serves all namespaces.
    ///
    /// Use it, or upgrade it.
    InstallationExists,

    /// A webhook configuration is missing, or excludes the namespace.
    ///
    /// [Install kraftlet](../install.md) again. If you use admission policies instead of the webhook, ignore this.
    InstallationIncomplete,

    /// Kubernetes is older than 1.30, or its version cannot be read.
    ///
    /// Upgrade Kubernetes.
    KubernetesUnsupported,

    /// You may not create a kind of object that the installation has.
    ///
    /// Ask an administrator of the Kubernetes cluster to install kraftlet.
    PermissionMissing,

    /// Replicas of webhook or signer are not ready. One is enough for the service.
    ///
    /// Run `kubectl describe pods -n kraftlet-system`.
    ReplicasUnavailable,

    /// No replica of the signer renews the Lease, so no certificates are issued.
    ///
    /// Read the log of the signer. Compare the clock of its machine with that of the API server.
    SignerLeaderMissing,

    /// The API server cannot call the webhook, so it rejects Kafka pods.
    ///
    /// If the replicas are available, allow connections from the control plane to port 9443 of their pods, or set
    /// `webhook.port` or `webhook.hostNetwork` of the chart.
    WebhookUnreachable,
}}}
