//! Reads the end of the log of a container.
//!
//! This file does I/O.

use crate::kubernetes::{ApiClient, ApiResource, ApiResult};

/// For a log whose lines are so long that the usual number of lines would exceed the limit of a response, and for
/// logs in which only the last error matters.
pub(crate) const FEW_LOG_LINES: u32 = 100;

/// The last lines of a container that runs.
pub(crate) async fn read_last_lines(api: ApiClient, pod: String, container: String) -> ApiResult<String> {
    let pod = ApiResource::PODS.named(api.namespace(), &pod)?;
    api.get_text(&pod.container_log(&container, false, FEW_LOG_LINES)?).await
}
