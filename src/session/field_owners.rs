//! Leaves the fields that the plugin changes to the tool that has applied them.
//!
//! The API server records who has changed a field last. A tool that applies on the server without force, as Helm 4
//! does, fails with a conflict if it changes a field of another manager.
//!
//! This file does I/O.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::base::{Severity, error_chain};
use crate::kubernetes::{ApiClient, ResourcePath, text};
use crate::program::print_note;

/// `metadata.managedFields` of an object before a change.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct FieldOwners {
    managed_fields: Vec<Value>,
}

#[derive(Deserialize)]
struct OwnedObject {
    metadata: FieldOwners,
}

impl FieldOwners {
    /// Without owners if the object cannot be read. The change itself may need only a subresource.
    pub(crate) async fn read(api: &ApiClient, path: &ResourcePath) -> Self {
        api.get::<OwnedObject>(path).await.map(|object| object.metadata).unwrap_or_default()
    }

    /// A request that changes no field keeps the owners that it names.
    pub(crate) async fn restore(&self, api: &ApiClient, path: &ResourcePath) {
        if !self.managed_fields.iter().any(|owner| text(owner, "operation") == Some("Apply")) {
            return;
        }
        if let Err(error) = api.patch(path, &json!({"metadata": {"managedFields": self.managed_fields}})).await {
            print_note(
                Severity::Note
                    .label(format_args!("the next helm upgrade needs --force-conflicts: {}", error_chain(&error))),
            );
        }
    }
}
