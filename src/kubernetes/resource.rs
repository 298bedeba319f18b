//! The paths of objects at the API server.

use crate::kubernetes::error::ApiError;
use crate::kubernetes::object_meta::OwnerReference;
use crate::kubernetes::pod::name::is_dns_name;

/// The API group with its version, and the plural of the kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApiResource(&'static str, &'static str);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourcePath(String);

impl ApiResource {
    pub const PODS: Self = Self("/api/v1", "pods");
    pub const NODES: Self = Self("/api/v1", "nodes");
    pub const NAMESPACES: Self = Self("/api/v1", "namespaces");
    pub const CONFIG_MAPS: Self = Self("/api/v1", "configmaps");
    pub const SECRETS: Self = Self("/api/v1", "secrets");
    pub const CLAIMS: Self = Self("/api/v1", "persistentvolumeclaims");
    pub const VOLUMES: Self = Self("/api/v1", "persistentvolumes");
    pub const STATEFUL_SETS: Self = Self("/apis/apps/v1", "statefulsets");
    pub const DEPLOYMENTS: Self = Self("/apis/apps/v1", "deployments");
    pub const LEASES: Self = Self("/apis/coordination.k8s.io/v1", "leases");
    /// The newer of the two Event APIs, which has a reason, an action and a note.
    pub const EVENTS: Self = Self("/apis/events.k8s.io/v1", "events");
    /// The older Event API, which `kubectl events` reads.
    pub const CORE_EVENTS: Self = Self("/api/v1", "events");
    pub const TOKEN_REVIEWS: Self = Self("/apis/authentication.k8s.io/v1", "tokenreviews");
    pub const SELF_REVIEWS: Self = Self("/apis/authentication.k8s.io/v1", "selfsubjectreviews");
    pub const SELF_ACCESS_REVIEWS: Self = Self("/apis/authorization.k8s.io/v1", "selfsubjectaccessreviews");
    pub const CERTIFICATE_SIGNING_REQUESTS: Self = Self("/apis/certificates.k8s.io/v1", "certificatesigningrequests");
    /// KEP-4317; v1 since Kubernetes 1.37.
    pub const POD_CERTIFICATE_REQUESTS: Self = Self("/apis/certificates.k8s.io/v1", "podcertificaterequests");
    /// KEP-3257; v1 since Kubernetes 1.37.
    pub const CLUSTER_TRUST_BUNDLES: Self = Self("/apis/certificates.k8s.io/v1", "clustertrustbundles");
    pub const CERTIFICATE_REQUESTS: Self = Self("/apis/cert-manager.io/v1", "certificaterequests");
    pub const MUTATING_WEBHOOKS: Self = Self("/apis/admissionregistration.k8s.io/v1", "mutatingwebhookconfigurations");
    pub const VALIDATING_WEBHOOKS: Self =
        Self("/apis/admissionregistration.k8s.io/v1", "validatingwebhookconfigurations");

    pub fn in_namespace(&self, namespace: &str) -> Result<ResourcePath, ApiError> {
        Ok(ResourcePath(format!("{}/namespaces/{}/{}", self.0, checked(namespace)?, self.1)))
    }

    pub fn named(&self, namespace: &str, name: &str) -> Result<ResourcePath, ApiError> {
        Ok(ResourcePath(format!("{}/{}", self.in_namespace(namespace)?.0, checked(name)?)))
    }

    /// The path of the owner in an owner reference. The plural is the kind in lower case with an `s`, as client-go
    /// guesses it (`meta.UnsafeGuessKindToResource`). This is right for StatefulSets, PetSets and StrimziPodSets.
    pub fn owner_path(namespace: &str, owner: &OwnerReference) -> Result<ResourcePath, ApiError> {
        let (group, version) = owner.api_version.split_once('/').unwrap_or(("", &owner.api_version));
        let root = if group.is_empty() { "/api".to_owned() } else { format!("/apis/{}", checked(group)?) };
        let plural = format!("{}s", owner.kind.to_lowercase());
        let (version, plural) = (checked(version)?, checked(&plural)?);
        let (namespace, name) = (checked(namespace)?, checked(&owner.name)?);
        Ok(ResourcePath(format!("{root}/{version}/namespaces/{namespace}/{plural}/{name}")))
    }

    pub fn all(&self) -> ResourcePath {
        ResourcePath(format!("{}/{}", self.0, self.1))
    }

    pub fn cluster_scoped(&self, name: &str) -> Result<ResourcePath, ApiError> {
        Ok(ResourcePath(format!("{}/{}", self.all().0, checked(name)?)))
    }
}

impl ResourcePath {
    /// The version of the API server.
    pub fn version() -> Self {
        Self("/version".to_owned())
    }

    /// A request with this path passes admission, but stores nothing.
    pub fn dry_run(&self) -> Self {
        Self(format!("{}?dryRun=All", self.0))
    }

    /// The path of a subresource, such as `status` or `eviction`.
    pub fn subresource(&self, name: &'static str) -> Self {
        Self(format!("{}/{name}", self.0))
    }

    /// The path of the last `lines` in the log of a pod's container, or of its previous run.
    pub fn container_log(&self, container: &str, is_previous: bool, lines: u32) -> Result<Self, ApiError> {
        Ok(Self(format!("{}/log?container={}&previous={is_previous}&tailLines={lines}", self.0, checked(container)?)))
    }

    /// For the path of a log: each line then begins with its time in RFC 3339.
    pub fn with_timestamps(&self) -> Self {
        Self(format!("{}&timestamps=true", self.0))
    }

    pub fn collection(&self) -> Self {
        Self(self.0.rsplit_once('/').map_or("", |(collection, _)| collection).to_owned())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Accepts DNS names. Names of ClusterTrustBundles may have colons between DNS names.
fn checked(name: &str) -> Result<&str, ApiError> {
    let is_valid = name.split(':').all(is_dns_name);
    if is_valid { Ok(name) } else { Err(ApiError::InvalidName(name.chars().take(253).collect())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_match_the_api_server() {
        let check = |path: Result<ResourcePath, ApiError>, want: &str| assert_eq!(path.unwrap().as_str(), want);
        check(ApiResource::PODS.named("prod", "kafka-0"), "/api/v1/namespaces/prod/pods/kafka-0");
        check(ApiResource::LEASES.in_namespace("prod"), "/apis/coordination.k8s.io/v1/namespaces/prod/leases");
        check(
            ApiResource::CLUSTER_TRUST_BUNDLES.cluster_scoped("kraftlet.dev:kafka-node:prod.kafka"),
            "/apis/certificates.k8s.io/v1/clustertrustbundles/kraftlet.dev:kafka-node:prod.kafka",
        );
        let status =
            ApiResource::POD_CERTIFICATE_REQUESTS.named("prod", "req-x").map(|request| request.subresource("status"));
        check(status, "/apis/certificates.k8s.io/v1/namespaces/prod/podcertificaterequests/req-x/status");
        check(Ok(ApiResource::CONFIG_MAPS.all()), "/api/v1/configmaps");
        check(ApiResource::PODS.named("prod", "kafka-0").map(|pod| pod.collection()), "/api/v1/namespaces/prod/pods");
    }

    #[test]
    fn owner_path_is_derived_from_the_kind() {
        let check = |api_version: &str, kind: &str, want: Option<&str>| {
            let (api_version, kind) = (api_version.to_owned(), kind.to_owned());
            let owner = OwnerReference { api_version, kind, name: "kafka".to_owned(), ..OwnerReference::default() };
            let path = ApiResource::owner_path("prod", &owner).ok();
            assert_eq!(path.as_ref().map(ResourcePath::as_str), want, "{owner:?}");
        };
        check("apps/v1", "StatefulSet", Some("/apis/apps/v1/namespaces/prod/statefulsets/kafka"));
        let pet_set = "/apis/apps.k8s.appscode.com/v1/namespaces/prod/petsets/kafka";
        check("apps.k8s.appscode.com/v1", "PetSet", Some(pet_set));
        check("v1", "ReplicationController", Some("/api/v1/namespaces/prod/replicationcontrollers/kafka"));
        check("apps/v1/../..", "StatefulSet", None);
        check("apps/v1", "../Secret", None);
        check("", "", None);
    }

    #[test]
    fn names_that_change_the_path_are_refused() {
        for name in ["", "..", "a/b", "a?b", "../secrets/x", "A", "a%2fb", "a:", "a\r\nb"] {
            assert!(ApiResource::PODS.named("prod", name).is_err(), "{name:?}");
            assert!(ApiResource::PODS.named(name, "kafka-0").is_err(), "{name:?}");
        }
    }
}
