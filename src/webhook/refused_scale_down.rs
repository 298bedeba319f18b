//! Shows in the status of a StatefulSet that a scale-down waits for a drain.
//!
//! The StatefulSet itself is unchanged, and would look as if nobody had tried. Its controller removes the condition
//! at the next change of the status (`updateStatefulSetStatus`).
//!
//! This file does I/O.

use std::time::SystemTime;

use serde_json::json;

use crate::base::HasReason;
use crate::base::reporting::rfc3339;
use crate::kubernetes::{ApiClient, ApiResource, ApiResult};
use crate::manifest::InjectionRefusal;

pub(crate) async fn record(api: &ApiClient, name: &str, refusal: &InjectionRefusal) -> ApiResult<()> {
    let condition = json!({
        "type": "ScaleDownRefused",
        "status": "True",
        "reason": refusal.reason(),
        "message": refusal.to_string(),
        "lastTransitionTime": format!("{:.0}", rfc3339(SystemTime::now())),
    });
    let path = ApiResource::STATEFUL_SETS.named(api.namespace(), name)?.subresource("status");
    api.patch(&path, &json!({"status": {"conditions": [condition]}})).await
}
