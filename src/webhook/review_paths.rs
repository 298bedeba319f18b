//! The paths at which the API server calls the webhook (manifests/chart/objects/webhook-configuration.yaml).

pub const REVIEW_PATH: &str = "/admit";

/// For evictions, which the API server admits if its request fails. That happens if it reuses a connection just when
/// the server closes it as idle: after 5 s, which is also the interval of `kubectl drain`. So these connections are
/// closed after each review. The API server has separate connections for each path (`ClientManager.HookClient`).
pub const EVICTION_PATH: &str = "/admit-eviction";

/// For evictions that are never admitted without a check: those in guarded namespaces, and those of `restart`. After a
/// failed request, a new connection can reach another replica.
pub const GUARDED_EVICTION_PATH: &str = "/admit-guarded-eviction";

/// For the bindings of pods. A failed request admits them too, so these connections are closed as those of evictions.
pub(crate) const BINDING_PATH: &str = "/admit-binding";

/// Set on an Eviction that was admitted at [`GUARDED_EVICTION_PATH`], so that the API server does not send it again.
pub(crate) const CHECKED_ANNOTATION: &str = "kraftlet.dev/checked";
