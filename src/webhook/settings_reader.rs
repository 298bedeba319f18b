//! Reads the settings that reviews need from the API server, with a short cache and with limits for each caller.
//!
//! This file does I/O.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::base::network::{RateLimiter, TokenBucketRate};
use crate::base::{HasReason, Reason, error_chain, lock, steady_now};
use crate::cluster::Cluster;
use crate::kubernetes::{ApiClient, ApiError, ApiResource};
use crate::manifest::{InjectionRefusal, SettingsResult};
use crate::validation::ManagedStatefulSet;
use crate::{cluster, manifest};

#[derive(Debug)]
pub(crate) struct SettingsReader {
    api: ApiClient,
    settings: Mutex<HashMap<(String, String), WebhookCachedSettings>>,
    /// A permit for each ConfigMap that is being read.
    settings_reads: Semaphore,
    /// How often one caller may have settings read: of all namespaces together, and of one. Both limits are per caller,
    /// so that a pod that floods the webhook with reviews of a namespace does not block that namespace's pods.
    pub read_limits: Mutex<[RateLimiter; 2]>,
}

#[derive(Debug, Clone)]
struct WebhookCachedSettings {
    at: Instant,
    bytes: usize,
    cluster: SettingsResult,
}

/// Which cached settings a review accepts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Freshness {
    Recent,
    /// The request to the API server must have begun after this time.
    ReadAfter(Instant),
}

/// How many ConfigMaps are read at a time. Each takes milliseconds.
const MAX_CONCURRENT_READS: usize = 4;

/// A namespace that has reached its limit gets one more read in this time.
const READ_INTERVAL_MS: u64 = 250;

/// After this wait, a review gets a read, or another review has completed one: they cannot all be in progress.
const WAIT_FOR_READ: Duration = Duration::from_millis(READ_INTERVAL_MS * MAX_CONCURRENT_READS as u64);

/// How long settings are cached. The pods of a StatefulSet are created within this time.
const CACHED_FOR: Duration = Duration::from_secs(1);

/// The memory of all cached settings.
const MAX_CACHED_BYTES: usize = 2 * 1024 * 1024;

/// The least size that cached settings count with, because a refusal is cached with its message.
const MIN_CACHED_BYTES: usize = 16 * 1024;

/// A ConfigMap that is so much larger, or settings that take so much more memory, count as one more read: it takes
/// about a millisecond to parse them. Otherwise the reads of a few pods could use all the time of the webhook, and the
/// reviews of other namespaces would wait.
const BYTES_PER_READ: usize = 128 * 1024;

/// Settings with a thousand applications must leave their namespace enough reads for the other reviews of a commit.
const MAX_EXTRA_READS: usize = 8;

/// A limit that keeps count of 4096 callers or namespaces.
pub(crate) fn caller_limit(burst: u32, every_ms: u64) -> RateLimiter {
    RateLimiter::new(TokenBucketRate { burst, every: Duration::from_millis(every_ms) }, 4096)
}

impl Freshness {
    /// The settings have every change that was stored until now.
    pub(crate) fn current() -> Self {
        Self::ReadAfter(Instant::now())
    }

    fn accepts(self, read_at: Instant) -> bool {
        match self {
            Self::Recent => read_at.elapsed() < CACHED_FOR,
            Self::ReadAfter(time) => read_at > time,
        }
    }
}

impl SettingsReader {
    pub(crate) fn new(api: ApiClient) -> Self {
        Self {
            api,
            settings: Mutex::default(),
            settings_reads: Semaphore::new(MAX_CONCURRENT_READS),
            // One API server calls for all namespaces, and a hundred new clusters need more than 50 reads a second.
            read_limits: Mutex::new([caller_limit(2048, 5), caller_limit(64, READ_INTERVAL_MS)]),
        }
    }

    /// `None` if its replicas need no check. The settings are not from the cache, because the same commit has changed them.
    pub(crate) async fn settings_of_stateful_set(
        &self,
        namespace: &str,
        name: &str,
        from: IpAddr,
    ) -> Result<Option<(ManagedStatefulSet, Arc<Cluster>)>, InjectionRefusal> {
        let Some(set) = self.stateful_set(namespace, name, from).await? else { return Ok(None) };
        let cluster = self.settings(namespace, &set.config_map, Freshness::current(), from).await?;
        Ok(Some((set, cluster)))
    }

    /// `None` if its replicas need no check.
    pub(crate) async fn stateful_set(
        &self,
        namespace: &str,
        name: &str,
        from: IpAddr,
    ) -> Result<Option<ManagedStatefulSet>, InjectionRefusal> {
        let _permit = self.settings_reads.acquire().await;
        // One read for any size: nearly all of its bytes are skipped.
        self.count_read(namespace, from)?;
        let set = async { self.api.get(&ApiResource::STATEFUL_SETS.named(namespace, name)?).await };
        // One message for all lasting errors, so that a caller does not learn which names exist.
        let unreadable = |error: ApiError| {
            let is_retryable = error.is_retryable() && !error.is_forbidden() && !error.is_not_found();
            let reason = if is_retryable { Reason::SettingsUnreadable } else { Reason::SettingsMissing };
            InjectionRefusal::new(reason, "the StatefulSet cannot be read".to_owned())
        };
        set.await.map(|set| ManagedStatefulSet::of(&set)).map_err(unreadable)
    }

    /// The uninstallation of many brokers exceeds the limit of reads. Its reviews then wait, and share the next read.
    pub(crate) async fn wait_for_current_settings(&self, namespace: &str, name: &str, from: IpAddr) -> SettingsResult {
        let freshness = Freshness::current();
        match self.settings(namespace, name, freshness, from).await {
            Err(refusal) if refusal.reason() == Reason::SettingsReadLimitExceeded => {
                sleep(WAIT_FOR_READ).await;
                self.settings(namespace, name, freshness, from).await
            }
            read => read,
        }
    }

    /// The settings of a ConfigMap, from the cache or from the API server.
    pub(crate) async fn settings(
        &self,
        namespace: &str,
        name: &str,
        freshness: Freshness,
        from: IpAddr,
    ) -> SettingsResult {
        let key = (namespace.to_owned(), name.to_owned());
        if let Some(cached) = self.cached_settings(&key, freshness) {
            return cached;
        }
        // The semaphore is never closed. During the wait another review may have read the same settings.
        let _permit = self.settings_reads.acquire().await;
        if let Some(cached) = self.cached_settings(&key, freshness) {
            return cached;
        }
        self.count_read(namespace, from)?;
        let at = Instant::now();
        // An error of the API server is not cached.
        let (cluster, bytes) = self.fetch_settings(namespace, name, from).await?;
        self.cache(key, WebhookCachedSettings { at, bytes: bytes.max(MIN_CACHED_BYTES), cluster: cluster.clone() });
        cluster
    }

    pub(crate) fn count_read(&self, namespace: &str, from: IpAddr) -> Result<(), InjectionRefusal> {
        self.count_read_of(&from.to_string(), namespace)
    }

    /// Each new pod can cause a read of its cluster's record, and of the signer's CA. These reads have limits of their own, so
    /// that a burst of pods does not block a commit: a refused pod is created again, and a refused commit is not.
    pub(crate) fn count_pod_read(&self, namespace: &str, from: IpAddr) -> Result<(), InjectionRefusal> {
        self.count_read_of(&format!("{from}/pods"), namespace)
    }

    fn count_read_of(&self, caller: &str, namespace: &str) -> Result<(), InjectionRefusal> {
        let [per_caller, per_namespace] = &mut *lock(&self.read_limits);
        let now = steady_now();
        let key = format!("{caller} {namespace}");
        // An API server calls for all namespaces: one that has reached its limit must not use up that of the caller.
        let counted = per_namespace.check(&key, now).and_then(|_| per_caller.acquire(caller, now));
        counted.and_then(|()| per_namespace.acquire(&key, now)).map_err(|wait| {
            let message = format!(
                "the settings of namespace {namespace} are read too often; try again in {} s",
                wait.as_secs() + 1
            );
            InjectionRefusal::new(Reason::SettingsReadLimitExceeded, message)
        })
    }

    /// Counts the size of a ConfigMap or of settings that have been read, up to the limit.
    fn count_bytes(&self, namespace: &str, from: IpAddr, bytes: usize) {
        let [_, per_namespace] = &mut *lock(&self.read_limits);
        let key = format!("{from} {namespace}");
        let now = steady_now();
        let _ = (0..MAX_EXTRA_READS.min(bytes / BYTES_PER_READ)).try_for_each(|_| per_namespace.acquire(&key, now));
    }

    fn cached_settings(&self, key: &(String, String), freshness: Freshness) -> Option<SettingsResult> {
        let cached = lock(&self.settings).get(key).cloned();
        cached.filter(|read| freshness.accepts(read.at)).map(|read| read.cluster)
    }

    fn cache(&self, key: (String, String), read: WebhookCachedSettings) {
        let mut settings = lock(&self.settings);
        // Responses can overtake each other.
        if settings.get(&key).is_some_and(|cached| cached.at > read.at) {
            return;
        }
        settings.retain(|other, cached| *other != key && Freshness::Recent.accepts(cached.at));
        let used: usize = settings.values().map(|cached| cached.bytes).sum();
        if used + read.bytes <= MAX_CACHED_BYTES {
            settings.insert(key, read);
        }
    }

    /// The settings, and how much memory they take. Fails only if the API server does.
    async fn fetch_settings(
        &self,
        namespace: &str,
        name: &str,
        from: IpAddr,
    ) -> Result<(SettingsResult, usize), InjectionRefusal> {
        let unreadable = |error: ApiError| {
            let message = format!("ConfigMap {name} with the settings cannot be read: {}", error_chain(&error));
            InjectionRefusal::new(Reason::SettingsUnreadable, message)
        };
        let path = ApiResource::CONFIG_MAPS.named(namespace, name).map_err(unreadable)?;
        let config_map: Value = match self.api.get(&path).await {
            // One message for both, so that a caller does not learn which names exist. The log has the difference.
            Err(error) if error.is_not_found() || error.is_forbidden() => {
                let (reason, causes) = (error.reason(), error_chain(&error));
                tracing::info!(namespace, name, reason = reason.name(), "no settings: {causes}");
                Value::Null
            }
            found => found.map_err(unreadable)?,
        };
        let yaml = manifest::settings_text(&config_map);
        let bytes = yaml.map_or(0, cluster::max_memory_bytes);
        // Everything else in the ConfigMap was parsed too.
        self.count_bytes(namespace, from, bytes.max(config_map.to_string().len()));
        if yaml.is_none() {
            return Ok((Err(manifest::settings_missing(namespace, name)), bytes));
        }
        Ok((manifest::parse_settings(&config_map), bytes))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::net::Ipv4Addr;

    use http_body_util::Full;
    use hyper::body::Bytes;
    use hyper::{Request, Response};
    use serde_json::json;

    use super::*;

    const FROM: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    /// Each read takes the next duration, and finds a cluster with the next name.
    fn reader(responses: &'static [(u64, &str)]) -> SettingsReader {
        let mut responses = responses.iter();
        let service = tower::service_fn(move |_: Request<kube::client::Body>| {
            let (milliseconds, name) = responses.next().unwrap();
            let settings = json!({
                "apiVersion": "kraftlet.dev/v1", "kind": "KafkaCluster", "name": name, "kafkaVersion": "4.4.0",
                "pools": [{"statefulSet": "events", "roles": ["broker", "controller"], "replicas": 3}],
                "certificates": {"node": {"source": {"signer": {}}}},
            });
            let object = json!({"metadata": {"name": "events"}, "data": {"cluster.yaml": settings.to_string()}});
            after(*milliseconds, async move {
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from(object.to_string()))))
            })
        });
        SettingsReader::new(ApiClient::from_client(kube::Client::new(service, "prod"), "prod"))
    }

    /// The time is that of the paused clock.
    async fn after<T>(milliseconds: u64, step: impl Future<Output = T>) -> T {
        sleep(Duration::from_millis(milliseconds)).await;
        step.await
    }

    fn allow_reads(reader: &SettingsReader, count: u32) {
        *lock(&reader.read_limits) = [caller_limit(count, 3_600_000), caller_limit(count, 3_600_000)];
    }

    async fn current_name(reader: &SettingsReader) -> Result<String, Reason> {
        let read = reader.wait_for_current_settings("prod", "events", FROM).await;
        read.map(|cluster| cluster.name.to_string()).map_err(|refusal| refusal.reason())
    }

    #[tokio::test(start_paused = true)]
    async fn read_is_shared_only_with_reviews_that_began_before_it() {
        let reader = reader(&[(10, "shared")]);
        allow_reads(&reader, 0);
        let (earlier, (), reading, later) = tokio::join!(
            current_name(&reader),
            after(100, async { allow_reads(&reader, 1) }),
            after(200, current_name(&reader)),
            after(300, current_name(&reader)),
        );
        assert_eq!(reading.as_deref(), Ok("shared"));
        assert_eq!(earlier, reading);
        assert_eq!(later, Err(Reason::SettingsReadLimitExceeded));
    }

    #[tokio::test(start_paused = true)]
    async fn burst_of_pods_leaves_the_reads_of_a_commit() {
        let reader = reader(&[(10, "events")]);
        allow_reads(&reader, 3);
        for pod in 0..100 {
            assert_eq!(reader.count_pod_read("prod", FROM).is_ok(), pod < 3, "pod {pod}");
        }
        assert_eq!(current_name(&reader).await.as_deref(), Ok("events"));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_response_does_not_replace_newer_settings() {
        let reader = reader(&[(500, "old"), (10, "new")]);
        let names = tokio::join!(current_name(&reader), after(100, current_name(&reader)));
        assert_eq!(names, (Ok("old".to_owned()), Ok("new".to_owned())));
        let cached = reader.settings("prod", "events", Freshness::Recent, FROM).await.unwrap();
        assert_eq!(cached.name.to_string(), "new");
    }
}
