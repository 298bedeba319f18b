//! Adds the next step to a refusal of settings that `helm rollback` has sent.
//!
//! A rollback cannot set a value, so the advice of the refusal itself takes an upgrade. Helm also goes on with the other
//! objects of that revision.

use crate::base::HasReason;
use crate::base::reporting::ShellQuoted;
use crate::inject::AdmissionRequest;
use crate::kubernetes::{CHART_ANNOTATION, annotation};
use crate::manifest::InjectionRefusal;

const GUIDE: &str = "docs/deploy-from-git.md#undo-a-change";

/// Helm adds it to the objects that it applies, except to hooks.
const RELEASE_ANNOTATION: &str = "meta.helm.sh/release-name";

pub fn with_rollback_advice(request: &AdmissionRequest, refusal: InjectionRefusal) -> InjectionRefusal {
    match advice(request) {
        Some(advice) => InjectionRefusal::new(refusal.reason(), format!("{refusal}. {advice} ({GUIDE})")),
        None => refusal,
    }
}

fn advice(request: &AdmissionRequest) -> Option<String> {
    let AdmissionRequest { object, old_object, namespace, .. } = request;
    let (release, _) = annotation(object, CHART_ANNOTATION)?.split_once('/')?;

    // In an upgrade, the hook would have got this refusal.
    let is_of_helm = annotation(object, RELEASE_ANNOTATION).is_some() && !old_object.is_null();
    is_of_helm.then(|| {
        format!(
            "If this was a rollback, Helm still applies the other objects, such as the Role and the NetworkPolicy. To \
             restore them, immediately run `helm rollback {} REVISION -n {namespace} --no-hooks`, with the last \
             revision whose settings were admitted. Then undo the change with helm upgrade",
            ShellQuoted(release)
        )
    })
}
