//! # Installation
//!
//! These are the findings of `kubectl kraftlet check`. `kubectl kraftlet doctor` also reports the findings which show
//! that the webhook or the signer is not working.

macro_rules! installation { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// Kafka pods run a different kraftlet image from the image that the webhook currently injects.
    ///
    /// Run `kubectl kraftlet restart` for each affected cluster.
    AgentsOutdated,

    /// The API server cannot verify the webhook's certificate, so it rejects Kafka pods.
    ///
    /// Each webhook replica normally adds its CA within 15 seconds, so read the webhook's log. If you use a GitOps
    /// tool, configure it to ignore the `caBundle` field.
    CaBundleInvalid,

    /// The webhook, the signer and the injected containers do not use the same image.
    ///
    /// Set the same image in both Deployments and in the webhook's `KRAFTLET_IMAGE` variable.
    ImagesMismatch,

    /// kraftlet is already installed. One installation serves all namespaces.
    ///
    /// Use the existing installation, or upgrade it.
    InstallationExists,

    /// A webhook configuration is missing, or excludes the namespace.
    ///
    /// [Reinstall kraftlet](../install.md). If you use admission policies instead of the webhook, ignore this finding.
    InstallationIncomplete,

    /// Kubernetes is older than 1.30, or its version cannot be read.
    ///
    /// Upgrade Kubernetes.
    KubernetesUnsupported,

    /// You do not have permission to create a kind of object that is part of the installation.
    ///
    /// Ask an administrator of the Kubernetes cluster to install kraftlet.
    PermissionMissing,

    /// Some replicas of the webhook or the signer are not ready. One ready replica is enough to keep the service
    /// available.
    ///
    /// Run `kubectl describe pods -n kraftlet-system`.
    ReplicasUnavailable,

    /// No signer replica is renewing the Lease, so no certificates are issued.
    ///
    /// Read the signer's log. Compare the clock on its machine with the API server's clock.
    SignerLeaderMissing,

    /// The API server cannot call the webhook, so it rejects Kafka pods.
    ///
    /// If the webhook's replicas are available, allow connections from the control plane to port 9443 of their pods, or
    /// set `webhook.port` or `webhook.hostNetwork` in the chart.
    WebhookUnreachable,
}}}
