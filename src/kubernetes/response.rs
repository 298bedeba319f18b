//! Reads response bodies within a memory budget that all requests of a client share.
//!
//! Tenants decide how large their objects are, and cause many requests at the same time. So a request waits for a
//! permit before it is sent, and a response that turns out to be large waits for one of a few further permits before
//! the rest is read. The holder of such a permit waits for nothing else, so there is no deadlock.
//!
//! This file does I/O.

use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::Body as _;
use kube::client::Body;
use kube::core::WatchEvent;
use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::base::Reason;
use crate::kubernetes::error::{ApiError, ApiResult};
use crate::kubernetes::list_items::{ListMeta, ListSplitter, object_name};
use crate::kubernetes::resource::ResourcePath;

#[derive(Debug)]
pub(crate) struct MemoryBudget {
    requests: Semaphore,
    large_responses: Semaphore,
}

/// The permit for one request and its response. It must be held until the response is parsed.
#[derive(Debug)]
pub(crate) struct RequestPermit<'a> {
    budget: &'a MemoryBudget,
    _request: SemaphorePermit<'a>,
    large_response: Option<SemaphorePermit<'a>>,
}

/// The events of a watch, one a line.
#[derive(Debug)]
pub struct WatchStream {
    body: Body,
    buffer: Vec<u8>,
    is_skipped: bool,
}

/// Each request needs a connection (40 KiB with TLS), its read buffer ([`MAX_BUFFER_BYTES`]) and a response of
/// `SMALL_BYTES`: 3 MiB for all. Since the API server responds within milliseconds, 16 are enough.
pub const MAX_CONCURRENT_REQUESTS: usize = 16;

/// Nearly all responses are smaller.
const SMALL_BYTES: usize = 64 * 1024;

/// 8 MiB while they are read, since a growing buffer exists twice.
const MAX_LARGE_RESPONSES: usize = 2;

/// etcd stores no object above 1.5 MiB; as JSON it is only larger if many characters are escaped. A watch has one
/// more in memory. Objects are parsed one at a time, which takes up to 12 MiB with a hundred thousand short keys.
pub const MAX_OBJECT_BYTES: usize = 2 * 1024 * 1024;

/// By default, hyper lets the read buffer of a connection grow to 400 KiB.
pub(crate) const MAX_BUFFER_BYTES: usize = 64 * 1024;

/// The API server ends a watch after this time. So a broken connection is detected too.
pub(crate) const WATCH_SECONDS: u32 = 240;

/// With a margin for the API server.
const WATCH_TIMEOUT: Duration = Duration::from_secs(WATCH_SECONDS as u64 + 30);

impl Default for MemoryBudget {
    fn default() -> Self {
        Self { requests: Semaphore::new(MAX_CONCURRENT_REQUESTS), large_responses: Semaphore::new(MAX_LARGE_RESPONSES) }
    }
}

impl MemoryBudget {
    pub(crate) async fn acquire(&self) -> ApiResult<RequestPermit<'_>> {
        let permit = self.requests.acquire().await.map_err(ApiError::unreachable)?;
        Ok(RequestPermit { budget: self, _request: permit, large_response: None })
    }
}

impl RequestPermit<'_> {
    pub(crate) async fn read_object(&mut self, path: &ResourcePath, mut body: Body) -> ApiResult<Zeroizing<Vec<u8>>> {
        // It may be a Secret. With full capacity the buffer does not grow, which would leave copies in memory.
        let length = usize::try_from(body.size_hint().lower()).unwrap_or_default();
        let mut bytes = Zeroizing::new(Vec::with_capacity(length.min(SMALL_BYTES)));
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(ApiError::unreachable)?;
            bytes.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
            if bytes.len() > MAX_OBJECT_BYTES {
                return Err(ApiError::TooLarge { what: path.as_str().to_owned(), most: MAX_OBJECT_BYTES });
            }
            self.update_large_permit(bytes.len()).await;
        }
        Ok(bytes)
    }

    /// Passes each object of a list to `take`. Skips objects that are too large, and logs the first of them.
    pub(crate) async fn read_list<T: DeserializeOwned>(
        &mut self,
        mut body: Body,
        take: &mut (dyn FnMut(T) + Send),
    ) -> ApiResult<ListMeta> {
        let mut items = ListSplitter::new(MAX_OBJECT_BYTES);
        let mut skipped: Option<(String, u32)> = None;
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(ApiError::unreachable)?;
            let data = frame.data_ref().map(AsRef::as_ref).unwrap_or_default();
            let pushed = items.push(data, |json| {
                if json.len() <= MAX_OBJECT_BYTES {
                    return serde_json::from_slice(json).map(&mut *take);
                }
                skipped.get_or_insert_with(|| (object_name(json), 0)).1 += 1;
                Ok(())
            });
            pushed.map_err(ApiError::InvalidJson)?;
            self.update_large_permit(items.buffered_bytes()).await;
        }
        if let Some((name, count)) = skipped {
            log_too_large(&name, count);
        }
        items.finish().map_err(ApiError::InvalidJson)
    }

    async fn update_large_permit(&mut self, bytes: usize) {
        if bytes <= SMALL_BYTES {
            self.large_response = None;
        } else if self.large_response.is_none() {
            // The semaphore is never closed.
            self.large_response = self.budget.large_responses.acquire().await.ok();
        }
    }
}

impl WatchStream {
    pub fn new(body: Body) -> Self {
        Self { body, buffer: Vec::new(), is_skipped: false }
    }

    /// Returns the next event, or `None` once the API server has ended the watch. Skips objects that are too large.
    /// An ERROR event is returned as an error, most often because the resource version is too old.
    pub async fn next<T: DeserializeOwned>(&mut self) -> ApiResult<Option<WatchEvent<T>>> {
        with_timeout(WATCH_TIMEOUT, async {
            loop {
                if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                    let line: Vec<u8> = self.buffer.drain(..=end).collect();
                    if std::mem::take(&mut self.is_skipped) {
                        continue;
                    }
                    return match serde_json::from_slice(&line).map_err(ApiError::InvalidJson)? {
                        WatchEvent::Error(status) => Err(ApiError::from_status(status.code, *status)),
                        event => Ok(Some(event)),
                    };
                }
                if self.buffer.len() > MAX_OBJECT_BYTES {
                    if !std::mem::replace(&mut self.is_skipped, true) {
                        log_too_large(&object_name(&self.buffer), 1);
                    }
                    self.buffer.clear();
                }
                let Some(frame) = self.body.frame().await else { return Ok(None) };
                let frame = frame.map_err(ApiError::unreachable)?;
                self.buffer.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
            }
        })
        .await
    }
}

pub async fn with_timeout<T>(within: Duration, future: impl Future<Output = ApiResult<T>>) -> ApiResult<T> {
    timeout(within, future).await.unwrap_or(Err(ApiError::TimedOut { within }))
}

/// Logs that `count` objects are ignored; `name` is the first of them.
fn log_too_large(name: &str, count: u32) {
    let reason = Reason::ObjectTooLarge;
    tracing::warn!(
        reason = reason.name(),
        count,
        "object {name:?} is larger than {MAX_OBJECT_BYTES} bytes and is ignored"
    );
}
