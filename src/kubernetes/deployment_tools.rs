//! Recognizes the deployment tools that would undo a change of an object, by the marks that they put on it.

use serde_json::Value;

use crate::kubernetes::fields::{annotation, object_name};

/// Each key is that of an annotation or of a label.
const TOOLS: [(&str, &str); 5] = [
    ("meta.helm.sh/release-name", "belongs to a Helm release; helm upgrade would undo the changes"),
    ("argocd.argoproj.io/tracking-id", ARGO_CD),
    ("argocd.argoproj.io/instance", ARGO_CD),
    ("kustomize.toolkit.fluxcd.io/name", FLUX),
    ("helm.toolkit.fluxcd.io/name", FLUX),
];
const ARGO_CD: &str = "is managed by Argo CD, whose sync would undo the changes; turn off its automated sync first";
const FLUX: &str = "is managed by Flux, which would undo the changes automatically; suspend it first";

/// A sentence for each tool that manages the object. It begins with the object's name.
pub(crate) fn deployment_tool_notes(object: &Value) -> impl Iterator<Item = String> {
    let has_label = |key: &str| object.pointer("/metadata/labels").is_some_and(|labels| labels.get(key).is_some());
    let found = TOOLS.into_iter().filter(move |(key, _)| annotation(object, key).is_some() || has_label(key));
    found.map(|(_, note)| format!("{} {note}", object_name(object)))
}
