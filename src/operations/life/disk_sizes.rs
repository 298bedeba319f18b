//! The sizes of claims and of their templates, and how far a claim has grown.

use std::fmt;
use std::str::FromStr;

use serde_json::Value;

use crate::base::reporting::BoundedText;
use crate::kubernetes::{STORAGE_REQUEST, claim_capacity, list, object_name, quantity_bytes, requested_storage, text};

#[derive(Debug, Clone)]
pub(crate) struct DiskSize {
    text: String,
    bytes: f64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ClaimGrowth {
    /// Kubernetes refuses another size until the claim has a volume.
    Unbound,
    NotRequested,
    /// With the last error of the driver, if there is one.
    AwaitsVolume(Option<BoundedText>),
    /// The driver has rejected this size for good, with this error.
    Infeasible(BoundedText),
    /// The volume has grown and its file system cannot, so a smaller size no longer helps.
    FileSystemInfeasible(BoundedText),
    /// The kubelet enlarges the file system while a pod uses it. With some drivers it does so only when the pod starts.
    AwaitsFileSystem,
    Complete,
}

/// A smaller size is rather a number whose unit was forgotten.
const MIN_BYTES: f64 = 1e6;

impl DiskSize {
    pub(crate) fn is_below(&self, quantity: &str) -> bool {
        quantity_bytes(quantity) > Some(self.bytes)
    }

    pub(crate) fn equals(&self, quantity: &str) -> bool {
        quantity_bytes(quantity) == Some(self.bytes)
    }

    pub(crate) fn growth_of(&self, claim: &Value) -> ClaimGrowth {
        let conditions = list(claim.get("status"), "conditions");
        let condition = |kind| conditions.iter().find(|condition| text(condition, "type") == Some(kind));
        let status = |pointer| claim.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let stage = status("/status/allocatedResourceStatuses/storage");
        let has_grown = condition("FileSystemResizePending").is_some() && !stage.starts_with("Controller");
        // The external-resizer leaves its error on the claim after a later attempt has succeeded.
        let error = condition("NodeResizeError").or(condition("ControllerResizeError").filter(|_| !has_grown));
        let error = error.map(|error| BoundedText::new(text(error, "message").unwrap_or(stage)));
        // After a smaller request, the stage is that of the former size until the resizer tries again (KEP-1790).
        let is_infeasible = stage.ends_with("Infeasible") && self.equals(status("/status/allocatedResources/storage"));

        if claim_capacity(claim).is_empty() {
            ClaimGrowth::Unbound
        } else if quantity_bytes(claim_capacity(claim)) >= Some(self.bytes) {
            ClaimGrowth::Complete
        } else if !self.equals(requested_storage(claim)) {
            ClaimGrowth::NotRequested
        } else if is_infeasible && stage == "NodeResizeInfeasible" {
            ClaimGrowth::FileSystemInfeasible(error.unwrap_or_else(|| BoundedText::new(stage)))
        } else if is_infeasible {
            ClaimGrowth::Infeasible(error.unwrap_or_else(|| BoundedText::new(stage)))
        } else if has_grown && error.is_none() {
            ClaimGrowth::AwaitsFileSystem
        } else {
            ClaimGrowth::AwaitsVolume(error)
        }
    }

    /// Gives this size to a template of the StatefulSet. Returns whether it had another one.
    pub(crate) fn write_to(&self, set: &mut Value, template: &str) -> bool {
        let templates = set.pointer_mut("/spec/volumeClaimTemplates").and_then(Value::as_array_mut);
        let found = templates.into_iter().flatten().find(|found| object_name(found) == template);
        match found.and_then(|found| found.pointer_mut(STORAGE_REQUEST)) {
            Some(Value::String(size)) if !self.equals(size) => {
                size.clone_from(&self.text);
                true
            }
            _ => false,
        }
    }
}

impl FromStr for DiskSize {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = quantity_bytes(text).filter(|bytes| *bytes >= MIN_BYTES).ok_or("expected a size such as 200Gi")?;
        Ok(Self { text: text.to_owned(), bytes })
    }
}

impl fmt::Display for DiskSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
