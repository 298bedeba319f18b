//! Reads a StatefulSet with its pod template within the webhook's memory.
//!
//! This file does I/O.

use serde_json::Value;

use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult};
use crate::webhook::memory_estimate;

/// The memory of the one object that is parsed at a time (`MAX_OBJECT_BYTES`), for a StatefulSet and a copy of its pod.
const MAX_MEMORY: usize = 6 * 1024 * 1024;

/// `None` if it is too large. The caller must drop the result before it waits again.
pub(crate) async fn read(api: &ApiClient, namespace: &str, name: &str) -> ApiResult<Option<Value>> {
    let text = api.get_text(&ApiResource::STATEFUL_SETS.named(namespace, name)?).await?;
    if memory_estimate::estimate_json(text.as_bytes()) > MAX_MEMORY {
        return Ok(None);
    }
    serde_json::from_str(&text).map_err(ApiError::InvalidJson)
}
