//! Adds the next step to a refusal of settings that `helm rollback` has sent.
//!
//! A rollback cannot set a value, so the advice of the refusal itself takes an upgrade. Helm also goes on with the other
//! objects of that revision.

use std::collections::BTreeSet;

use serde_json::json;

use crate::base::reporting::ShellQuoted;
use crate::base::{HasReason, Reason};
use crate::cluster::{shortened_in_any_pool, smallest_unit_key};
use crate::inject::AdmissionRequest;
use crate::kubernetes::{CHART_ANNOTATION, RETENTION_VALUES_ANNOTATION, RETENTION_VARIABLES_ANNOTATION, annotation};
use crate::manifest::{InjectionRefusal, parse_settings};

const GUIDE: &str = "docs/deploy-from-git.md#undo-a-change";

/// Helm adds it to the objects that it applies, except to hooks.
const RELEASE_ANNOTATION: &str = "meta.helm.sh/release-name";

pub fn with_rollback_advice(request: &AdmissionRequest, refusal: InjectionRefusal) -> InjectionRefusal {
    match advice(request, refusal.reason()) {
        Some(advice) => InjectionRefusal::new(refusal.reason(), format!("{refusal}. {advice} ({GUIDE})")),
        None => refusal,
    }
}

fn advice(request: &AdmissionRequest, reason: Reason) -> Option<String> {
    let AdmissionRequest { object, old_object, namespace, .. } = request;
    let is_of_helm = annotation(object, RELEASE_ANNOTATION).is_some() && !old_object.is_null();
    let is_of_retention = reason == Reason::RetentionDropped;
    if is_of_helm && is_of_retention && request.resource.resource == "statefulsets" {
        return Some(
            "If this was a rollback, run helm upgrade with the earlier values, but keep that variable".to_owned(),
        );
    }

    let (release, _) = annotation(object, CHART_ANNOTATION)?.split_once('/')?;
    let release = ShellQuoted(release);
    let restore = format!(
        "`helm rollback {release} REVISION -n {namespace} --no-hooks`, with the last revision whose settings were admitted"
    );

    // In an upgrade, the hook would have got this refusal.
    if !is_of_helm {
        return None;
    }
    let lead = "If this was a rollback, Helm applies its other objects, such as the Role and the NetworkPolicy";

    // An earlier variable would hide the property that is kept.
    let mut of_variables = [RETENTION_VARIABLES_ANNOTATION, RETENTION_VALUES_ANNOTATION].into_iter();
    let has_same_variables = of_variables.all(|name| annotation(object, name) == annotation(old_object, name));
    let flags = if is_of_retention && has_same_variables { retention_flags(request) } else { None };
    let Some(flags) = flags else {
        return Some(format!("{lead}. To restore them, run at once {restore}. Then go back with helm upgrade"));
    };

    // `--reuse-values` would take the last deployed revision, which can be the bad one.
    Some(format!(
        "{lead}. To complete it without a shorter retention, run `values=$(helm get values {release} -n {namespace} -o yaml \
         --revision REVISION) && helm upgrade {release} CHART -n {namespace} --reset-values -f - <<<\"$values\"{flags}`, with the good \
         revision. If Helm 3 cannot patch a StatefulSet either, add --force. Objects that the bad revision has added stay until you \
         delete them"
    ))
}

/// The flags of Helm that restore the stored lines for each key of which the refused settings keep less.
/// `None` if that takes the removal of a line, for which Helm has no flag.
fn retention_flags(request: &AdmissionRequest) -> Option<String> {
    let stored = parse_settings(&request.old_object).ok()?;
    let refused = parse_settings(&request.object).ok()?;
    let shortened = shortened_in_any_pool(&stored, &refused);

    let mut flags = Vec::new();
    for ((group, kept), (_, other)) in stored.properties.by_name().into_iter().zip(refused.properties.by_name()) {
        let keys = kept.keys().chain(other.keys()).filter(|key| shortened.contains(&smallest_unit_key(key)));
        for key in BTreeSet::from_iter(keys) {
            let assignment =
                format!("settings.properties.{group}.{}={}", key.replace('.', r"\."), json!(kept.get(key)?));
            flags.push(format!(" --set-json {}", ShellQuoted(&assignment)));
        }
    }
    (!flags.is_empty()).then(|| flags.concat())
}
