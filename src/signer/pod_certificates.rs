//! Answers the PodCertificateRequests of kubelets: lists and watches them, and writes their status.
//!
//! A request that cannot be answered yet is tried again: the pod and its kubelet wait for it. At most
//! `MAX_OPEN_REQUESTS` are kept. If there are more, all are listed again as soon as there is room.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kube::core::WatchEvent;
use kube::core::params::{ListParams, WatchParams};
use tokio::task;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use crate::base::{ErrorClass, HasReason, error_chain};
use crate::kubernetes;
use crate::kubernetes::{ApiError, ApiResource, TENANT_PAGE_SIZE};
use crate::program::LoggedReasons;
use crate::signer::RETRY_INTERVAL;
use crate::signer::pod_certificate_request::PodCertificateRequest;
use crate::signer::refusal::RefusalKind;
use crate::signer::signing_service::SigningService;

/// About 2 KiB each, and at most 6.
const MAX_OPEN_REQUESTS: usize = 1024;

/// Each causes a few calls to the API server.
const MAX_CONCURRENT: usize = 8;

/// An API server without PodCertificateRequests may get them by an upgrade.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// All requests are listed again after this time, even if no event was missed.
const LIST_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// The API server ends a watch after four minutes; a watch that lasts longer has lost its connection.
const WATCH_TIMEOUT: Duration = Duration::from_secs(280);

/// After the first attempt at a request. It is doubled after each further one.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

struct OpenPodCertificateRequest {
    request: Arc<PodCertificateRequest>,
    try_at: Instant,
    attempts: u32,
    task: Option<task::Id>,
    /// Whether it was in the latest list or watch.
    is_listed: bool,
}

/// A request's namespace and name.
type PodCertificateRequestKey = (String, String);

#[derive(Default)]
struct PodCertificateRequestQueue {
    open: BTreeMap<PodCertificateRequestKey, OpenPodCertificateRequest>,
    in_progress: JoinSet<Result<(), RefusalKind>>,
    /// Whether a request was dropped because there was no room.
    has_dropped: bool,
}

/// Runs as long as the process, and answers requests while this replica is the leader.
pub(crate) async fn serve(service: Arc<SigningService>) {
    let mut queue = PodCertificateRequestQueue::default();
    let mut logged = LoggedReasons::default();
    loop {
        if !service.is_leader() {
            queue = PodCertificateRequestQueue::default();
            sleep(RETRY_INTERVAL).await;
            continue;
        }
        match list_and_watch(&service, &mut queue).await {
            Ok(()) => logged.clear(),
            Err(error) if error.is_not_found() => sleep(DISCOVERY_INTERVAL).await,
            // The version at which the watch began is too old: list again.
            Err(error) if error.is_gone() => sleep(RETRY_INTERVAL).await,
            Err(error) => {
                logged.warn("cannot read PodCertificateRequests", error.reason(), &error);
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Lists all requests and watches for changes, until the next list is due or this replica is no longer the leader.
async fn list_and_watch(service: &Arc<SigningService>, queue: &mut PodCertificateRequestQueue) -> Result<(), ApiError> {
    let api = &service.ca_store.api;
    let fields = format!("spec.signerName={}", service.ca_store.signer_name);
    let place = ApiResource::POD_CERTIFICATE_REQUESTS.all();
    queue.begin_list();
    let selection = ListParams::default().fields(&fields).limit(TENANT_PAGE_SIZE);
    let mut version = api.for_each(&place, selection, &mut |request| queue.add(request)).await?;
    queue.end_list();
    let end = Instant::now() + LIST_INTERVAL;
    while service.is_leader() && Instant::now() < end {
        let mut watch = api.watch(&place, WatchParams::default().fields(&fields), &version).await?;
        let reopen_at = Instant::now() + WATCH_TIMEOUT;
        while service.is_leader() && Instant::now() < reopen_at.min(end) {
            queue.start_attempts(service);
            if queue.has_room_again() {
                return Ok(());
            }
            let wake_at = queue.wake_at();
            tokio::select! {
                event = watch.next::<PodCertificateRequest>() => {
                    let Some(event) = event? else { break };
                    version = queue.apply_event(event);
                }
                Some(done) = queue.in_progress.join_next_with_id() => queue.finish_attempt(done),
                () = sleep_until(wake_at) => {}
            }
        }
    }
    Ok(())
}

impl PodCertificateRequestQueue {
    fn begin_list(&mut self) {
        self.has_dropped = false;
        self.open.values_mut().for_each(|one| one.is_listed = false);
    }

    /// Drops the requests that no longer exist, except those that are being answered.
    fn end_list(&mut self) {
        self.open.retain(|_, one| one.task.is_some() || one.is_listed);
    }

    fn has_room_again(&self) -> bool {
        self.has_dropped && self.open.len() < MAX_OPEN_REQUESTS / 2
    }

    fn add(&mut self, request: PodCertificateRequest) {
        let key = key(&request);
        if !request.is_open() {
            self.open.remove(&key);
        } else if let Some(known) = self.open.get_mut(&key) {
            known.is_listed = true;
        } else if self.make_room(&key) {
            let (request, try_at) = (Arc::new(request), Instant::now());
            let open = OpenPodCertificateRequest { request, try_at, attempts: 0, task: None, is_listed: true };
            self.open.insert(key, open);
        } else {
            self.has_dropped = true;
        }
    }

    /// Makes room for one more request, and returns whether there is some. If all is taken, the namespace with the
    /// most requests loses one, so that it does not delay the others.
    fn make_room(&mut self, (namespace, _): &PodCertificateRequestKey) -> bool {
        if self.open.len() < MAX_OPEN_REQUESTS {
            return true;
        }
        let namespaces = self.open.keys().map(|(namespace, _)| namespace.as_str());
        let Some(largest) = kubernetes::namespace_to_reduce(namespaces, namespace) else { return false };
        let of_largest = self.open.iter().filter(|((namespace, _), one)| namespace == largest && one.task.is_none());
        let last = of_largest.max_by_key(|(_, one)| one.attempts).map(|(key, _)| key.clone());
        self.has_dropped = true;
        last.is_some_and(|last| self.open.remove(&last).is_some())
    }

    /// Returns the version from which a new watch can continue.
    fn apply_event(&mut self, event: WatchEvent<PodCertificateRequest>) -> String {
        match event {
            WatchEvent::Added(request) | WatchEvent::Modified(request) => {
                let version = request.metadata.resource_version.clone();
                self.add(request);
                version
            }
            WatchEvent::Deleted(request) => {
                self.open.remove(&key(&request));
                request.metadata.resource_version
            }
            WatchEvent::Bookmark(bookmark) => bookmark.metadata.resource_version,
            // The client returns it as an error.
            WatchEvent::Error(_) => String::new(),
        }
    }

    /// When the next attempt can start. While the maximum is in progress, only the end of one makes room.
    fn wake_at(&self) -> Instant {
        let latest = Instant::now() + RETRY_INTERVAL;
        if self.in_progress.len() >= MAX_CONCURRENT {
            return latest;
        }
        self.open.values().filter(|one| one.task.is_none()).map(|one| one.try_at).fold(latest, Instant::min)
    }

    fn start_attempts(&mut self, service: &Arc<SigningService>) {
        let room = MAX_CONCURRENT.saturating_sub(self.in_progress.len());
        for one in due_in_turn(&mut self.open, Instant::now()).into_iter().take(room) {
            one.task = Some(self.in_progress.spawn(attempt(Arc::clone(service), Arc::clone(&one.request))).id());
        }
    }

    /// Removes the request if it has a result. Otherwise, also after a panic, it is tried again.
    fn finish_attempt(&mut self, done: Result<(task::Id, Result<(), RefusalKind>), JoinError>) {
        let (task, result) = done.unwrap_or_else(|error| (error.id(), Err(RefusalKind::Unavailable)));
        let Err(refusal) = result else {
            self.open.retain(|_, one| one.task != Some(task));
            return;
        };
        // A request that was deleted meanwhile is no longer there.
        let Some(one) = self.open.values_mut().find(|one| one.task == Some(task)) else { return };
        let backoff = if refusal.class() == ErrorClass::BadInput {
            MAX_BACKOFF
        } else {
            MIN_BACKOFF * (1 << one.attempts.min(6))
        };
        one.attempts = one.attempts.saturating_add(1);
        one.try_at = Instant::now() + backoff.min(MAX_BACKOFF);
        one.task = None;
    }
}

/// The requests to start, with the next one first. The namespaces take turns: one with many requests, new or in
/// progress, does not delay those of others.
fn due_in_turn(
    open: &mut BTreeMap<PodCertificateRequestKey, OpenPodCertificateRequest>,
    now: Instant,
) -> Vec<&mut OpenPodCertificateRequest> {
    let mut all: Vec<_> = open.iter_mut().filter(|(_, one)| one.task.is_some() || one.try_at <= now).collect();
    // In a namespace, new requests come before those that are tried again.
    all.sort_by_key(|(_, one)| (one.task.is_none(), one.attempts, one.try_at));
    let mut turns: BTreeMap<&str, usize> = BTreeMap::new();
    let mut due = Vec::new();
    for ((namespace, _), one) in all {
        let turn = turns.entry(namespace).or_default();
        *turn += 1;
        if one.task.is_none() {
            due.push((*turn, one));
        }
    }
    due.sort_by_key(|(turn, one)| (*turn, one.try_at));
    due.into_iter().map(|(_, one)| one).collect()
}

fn key(request: &PodCertificateRequest) -> PodCertificateRequestKey {
    (request.metadata.namespace.clone(), request.metadata.name.clone())
}

/// Writes the status of a request, or returns why it has to be tried again.
async fn attempt(service: Arc<SigningService>, request: Arc<PodCertificateRequest>) -> Result<(), RefusalKind> {
    let status = service.decide_pod_certificate(&request).await?;
    let (namespace, name) = (&request.metadata.namespace, &request.metadata.name);
    let place = ApiResource::POD_CERTIFICATE_REQUESTS.named(namespace, name).map_err(|_| RefusalKind::NotPermitted)?;
    match service.ca_store.api.patch(&place.subresource("status"), &status).await {
        Ok(()) => Ok(()),
        // It already has a result, or was deleted.
        Err(error) if error.is_not_found() || error.is_conflict() => Ok(()),
        Err(error) => {
            let (reason, causes) = (error.reason(), error_chain(&error));
            tracing::warn!(
                reason = reason.name(),
                "cannot write the status of PodCertificateRequest {namespace}/{name}: {causes}"
            );
            Err(RefusalKind::Unavailable)
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn request(number: usize) -> PodCertificateRequest {
        request_in("prod", number)
    }

    fn request_in(namespace: &str, number: usize) -> PodCertificateRequest {
        let metadata = json!({"namespace": namespace, "name": format!("req-{number}"), "labels": {"a": "b"}});
        serde_json::from_value(json!({"metadata": metadata})).unwrap()
    }

    /// Lists the requests with these numbers.
    fn list(queue: &mut PodCertificateRequestQueue, numbers: impl IntoIterator<Item = usize>) {
        queue.begin_list();
        for number in numbers {
            queue.add(request(number));
            assert!(queue.open.len() <= MAX_OPEN_REQUESTS);
        }
        queue.end_list();
    }

    #[test]
    fn a_watch_adds_and_removes_requests() {
        let mut queue = PodCertificateRequestQueue::default();
        let mut check = |kind: &str, version: &str, spec: &str, want: usize| {
            let line = format!(
                r#"{{"type":"{kind}","object":{{"kind":"PodCertificateRequest","apiVersion":"certificates.k8s.io/v1",
                    "metadata":{{"namespace":"prod","name":"req-1","resourceVersion":"{version}"}},"spec":{spec}}}}}"#
            );
            assert_eq!(queue.apply_event(serde_json::from_str(&line).unwrap()), version);
            assert_eq!(queue.open.len(), want, "{kind}");
        };
        check("ADDED", "7", "{}", 1);
        check("MODIFIED", "8", "{}", 1);
        check("BOOKMARK", "9", "null", 1);
        check("DELETED", "10", "{}", 0);
    }

    #[test]
    fn a_busy_namespace_does_not_delay_another() {
        let mut queue = PodCertificateRequestQueue::default();
        list(&mut queue, 0..MAX_OPEN_REQUESTS);
        for number in 0..3 {
            queue.add(request_in("other", number));
        }
        let of_other = queue.open.keys().filter(|(namespace, _)| namespace == "other").count();
        assert_eq!((of_other, queue.open.len(), queue.has_dropped), (3, MAX_OPEN_REQUESTS, true));
    }

    #[test]
    fn dropped_requests_are_listed_again() {
        let mut queue = PodCertificateRequestQueue::default();
        list(&mut queue, 0..MAX_OPEN_REQUESTS);
        assert!(!queue.has_dropped);
        list(&mut queue, 0..5 * MAX_OPEN_REQUESTS);
        assert_eq!((queue.open.len(), queue.has_dropped, queue.has_room_again()), (MAX_OPEN_REQUESTS, true, false));
        queue.open.retain(|_, one| one.request.metadata.name.ends_with('7'));
        assert!(queue.has_room_again());
        list(&mut queue, [7, MAX_OPEN_REQUESTS]);
        assert_eq!((queue.open.len(), queue.has_dropped), (2, false));
    }

    /// A queue with these requests, whose attempts never end. The clock of the test is paused.
    fn check_in_progress(count: usize, check: impl AsyncFnOnce(PodCertificateRequestQueue)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let mut queue = PodCertificateRequestQueue::default();
            list(&mut queue, 0..count);
            for one in queue.open.values_mut() {
                one.task = Some(queue.in_progress.spawn(std::future::pending()).id());
            }
            check(queue).await;
        });
    }

    #[test]
    fn backoff_begins_with_the_minimum_and_is_doubled() {
        check_in_progress(1, async |mut queue| {
            let task = queue.open.values().find_map(|one| one.task).unwrap();
            for seconds in [1, 2, 4, 8, 16, 32, 60, 60] {
                queue.open.values_mut().for_each(|one| one.task = Some(task));
                queue.finish_attempt(Ok((task, Err(RefusalKind::Unavailable))));
                let one = queue.open.values().next().unwrap();
                assert_eq!(one.try_at - Instant::now(), Duration::from_secs(seconds));
            }
        });
    }

    #[test]
    fn waiting_requests_do_not_wake_a_full_queue() {
        check_in_progress(MAX_CONCURRENT, async |mut queue| {
            queue.add(request(MAX_CONCURRENT));
            assert!(queue.wake_at() > Instant::now());
        });
    }

    #[test]
    fn new_requests_do_not_delay_retries_of_other_namespaces() {
        check_in_progress(1, async |mut queue| {
            queue.add(request(1));
            queue.add(request_in("test", 0));
            queue.open.get_mut(&("test".to_owned(), "req-0".to_owned())).unwrap().attempts = 3;
            let due = due_in_turn(&mut queue.open, Instant::now());
            let namespaces: Vec<&str> = due.iter().map(|one| one.request.metadata.namespace.as_str()).collect();
            assert_eq!(namespaces, ["test", "prod"]);
        });
    }

    #[test]
    fn a_request_is_tried_again_if_its_task_ends_early() {
        check_in_progress(1, async |mut queue| {
            queue.in_progress.abort_all();
            let done = queue.in_progress.join_next_with_id().await.unwrap();
            assert!(done.is_err());
            queue.finish_attempt(done);
            assert!(queue.open.values().all(|one| one.task.is_none() && one.attempts == 1));
        });
    }
}
