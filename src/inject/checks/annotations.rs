//! Annotations of kraftlet that have no effect, because of their place, their domain or their type.

use serde_json::Value;

use crate::base::Reason;
use crate::base::reporting::quoted;
use crate::cluster::nearest_name;
use crate::kubernetes::{
    ACCEPT_ANNOTATION, CLIENT_ANNOTATION, CLUSTER_ANNOTATION, INJECT_ANNOTATION, POD_ANNOTATIONS,
    UNUSED_VALUES_ANNOTATION, annotation,
};
use crate::manifest::InjectionRefusal;

/// The places in an object with a pod template where annotations end up by mistake, each with its description.
const WRONG_PLACES: [(&str, &str); 7] = [
    ("/metadata/annotations", "an annotation of the object itself"),
    ("/metadata/labels", "a label of the object itself"),
    ("/spec/template/metadata/labels", "a label of the pods"),
    ("/spec/template/metadata", "directly in spec.template.metadata"),
    ("/spec/template/annotations", "in spec.template.annotations"),
    ("/spec/template/spec/annotations", "in spec.template.spec.annotations"),
    ("/spec/annotations", "in spec.annotations"),
];

/// A pod can have thousands of annotations. To compare them all with kraftlet's names would block the webhook.
const MAX_COMPARED_NAMES: usize = 128;

/// The API server passes on at most 4096 characters of warnings.
const MAX_UNUSED_VALUES: usize = 16;

/// The warnings for an object with a pod template.
pub(crate) fn warnings(object: &Value) -> Vec<String> {
    let Some(template) = object.pointer("/spec/template") else { return Vec::new() };
    let mut warnings = Vec::new();
    for (pointer, place) in WRONG_PLACES {
        let Some(found) = object.pointer(pointer) else { continue };
        // These two have a meaning of their own there.
        let is_intended = |name: &str| match name {
            ACCEPT_ANNOTATION => pointer == "/metadata/annotations",
            CLUSTER_ANNOTATION => pointer.ends_with("labels"),
            _ => false,
        };
        let is_misplaced = |name: &&str| found.get(name).is_some() && annotation(template, name).is_none();
        for name in POD_ANNOTATIONS.into_iter().filter(is_misplaced).filter(|name| !is_intended(name)) {
            warnings
                .push(format!("{name} has no effect: it is {place}; move it to spec.template.metadata.annotations"));
        }
    }
    let names = annotations_of(template).map(|(name, _)| name).take(MAX_COMPARED_NAMES);
    warnings.extend(names.filter_map(|name| other_domain_warning(name)));
    let unused = annotation(object, UNUSED_VALUES_ANNOTATION).unwrap_or_default().lines().take(MAX_UNUSED_VALUES);
    warnings.extend(unused.map(|line| format!("this value has no effect: {}", line.replace(char::is_control, " "))));
    warnings
}

/// The paths of the values anywhere in an object that have an annotation which requests kraftlet, as JSON pointers.
pub(crate) fn requesting_places(value: &Value) -> Vec<String> {
    let requests = |name: &&str| value.get(name).is_some_and(|found| found != "false" && !found.is_object());
    let mut places = Vec::from_iter([INJECT_ANNOTATION, CLIENT_ANNOTATION].iter().any(requests).then(String::new));
    let of_object = value.as_object().into_iter().flatten().map(|(key, inner)| (key.clone(), inner));
    let of_list = value.as_array().into_iter().flatten().enumerate().map(|(index, inner)| (index.to_string(), inner));
    // The injection sets a label with the name of the annotation, which selectors repeat.
    for (key, inner) in of_object.chain(of_list).filter(|(key, _)| !is_about_labels(key)) {
        places.extend(requesting_places(inner).into_iter().map(|place| format!("/{key}{place}")));
    }
    places
}

fn is_about_labels(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    key.ends_with("labels") || key.ends_with("selector")
}

/// Whether [`warnings`] looks at this place of an object with a pod template.
pub(crate) fn is_checked_place(pointer: &str) -> bool {
    WRONG_PLACES.iter().any(|(checked, _)| *checked == pointer)
}

/// Refuses an annotation that YAML reads as a boolean or a number. The API server would refuse it too.
pub(crate) fn check_types(pod: &Value) -> Result<(), InjectionRefusal> {
    let mut own = annotations_of(pod).filter(|(name, _)| POD_ANNOTATIONS.contains(&name.as_str()));
    let Some((name, value)) = own.find(|(_, value)| !value.is_string()) else { return Ok(()) };
    let message = format!("annotation {name}: {value} is not a string; put the value in quotes");
    Err(InjectionRefusal::new(Reason::AnnotationInvalid, message))
}

fn annotations_of(pod: &Value) -> impl Iterator<Item = (&String, &Value)> {
    pod.pointer("/metadata/annotations").and_then(Value::as_object).into_iter().flatten()
}

/// For names such as `kraftlet.io/inject`. Unknown names in the right domain are reported for each pod.
fn other_domain_warning(name: &str) -> Option<String> {
    if name.starts_with("kraftlet.dev/") {
        return None;
    }
    let lower_case = name.to_ascii_lowercase();
    let (domain, key) = lower_case.split_once('/').unwrap_or_default();
    let in_own_domain = format!("kraftlet.dev/{key}");
    let nearest = nearest_name(if domain.starts_with("kraftlet") { &in_own_domain } else { name }, &POD_ANNOTATIONS)?;
    Some(format!("annotation {} has no effect; did you mean {nearest}?", quoted(name)))
}
