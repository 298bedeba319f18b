//! Kafka's container in a Pod or a template, and the changes to the pod.

use serde_json::Value;

use crate::base::Reason;
use crate::base::reporting::quoted;
use crate::cluster::ImageProfile;
use crate::kubernetes::{
    ACCEPT_ANNOTATION, CONTAINER_ANNOTATION, IMAGE_PROFILE_ANNOTATION, INJECTED_ANNOTATION, RUN_VOLUME, annotation,
    annotation_lists, has_named, list, text,
};
use crate::manifest::pod_patch::PodPatch;
use crate::manifest::refusal::InjectionRefusal;
use crate::workloads::{ContainerTraits, KAFKA_CONTAINER, KafkaContainerMatch, find_kafka_container};

/// Kafka's container in a Pod or a pod template (an object with `metadata` and `spec`), as it was found.
#[derive(Debug, Clone)]
pub(crate) struct KafkaContainer<'a> {
    /// The changes to the pod that are planned so far.
    pub patch: PodPatch<'a>,
    pub container: &'a Value,
    pub name: &'a str,
    /// The JSON pointer of the container in the pod.
    pub pointer: String,
    pub matched_by: KafkaContainerMatch,
    profile: Option<ImageProfile>,
}

impl<'a> KafkaContainer<'a> {
    /// Other webhooks may add containers before or between two calls of this one. Each call has to find the same one.
    pub(crate) fn find(pod: &'a Value) -> Result<Self, InjectionRefusal> {
        let containers = list(pod.get("spec"), "containers");
        let traits = Vec::from_iter(containers.iter().map(container_traits));
        let found = find_kafka_container(annotation(pod, CONTAINER_ANNOTATION), &traits);
        let found = found.and_then(|(matched_by, index)| Some((matched_by, index, containers.get(index)?)));
        let Some((matched_by, index, container)) = found else {
            let names = containers.iter().take(20).filter_map(|one| text(one, "name")).map(quoted);
            let names = names.collect::<Vec<_>>().join(", ");
            let name = quoted(annotation(pod, CONTAINER_ANNOTATION).unwrap_or(KAFKA_CONTAINER));
            let advice = format!("name Kafka's container with the annotation {}", CONTAINER_ANNOTATION);
            let message = format!("the pod has no container {name}, only [{names}]; {advice}");
            return Err(InjectionRefusal::new(Reason::ContainerNotFound, message));
        };
        let profile =
            match annotation(pod, IMAGE_PROFILE_ANNOTATION) {
                Some(name) => Some(name.parse().map_err(|want: String| {
                    InjectionRefusal::invalid_annotation(IMAGE_PROFILE_ANNOTATION, name, &want)
                })?),
                None => ImageProfile::of_image(text(container, "image").unwrap_or_default()),
            };
        let (name, pointer) = (text(container, "name").unwrap_or_default(), format!("/spec/containers/{index}"));
        Ok(Self { patch: PodPatch::new(pod), container, name, pointer, matched_by, profile })
    }

    pub(crate) fn list(&self, key: &str) -> &'a [Value] {
        list(Some(self.container), key)
    }

    /// The image profile; Apache's if the image is not known.
    pub(crate) fn profile(&self) -> ImageProfile {
        self.profile.unwrap_or(ImageProfile::Apache)
    }

    pub(crate) fn known_profile(&self) -> Option<ImageProfile> {
        self.profile
    }

    /// The major and minor version of Kafka according to the tag of the image.
    pub(crate) fn image_release(&self) -> Option<(u8, u8)> {
        self.profile().kafka_release(text(self.container, "image")?)
    }

    pub(crate) fn start_script(&self) -> Result<&'static str, InjectionRefusal> {
        let unknown = || self.unknown_image("its start script", "give the container a `command`");
        self.profile.map(ImageProfile::start_script).ok_or_else(unknown)
    }

    /// The kind of a volume that is deleted with the pod; `None` for others. Volumes from a StatefulSet's
    /// volumeClaimTemplates are not in its template.
    pub(crate) fn ephemeral_volume_kind(&self, volume: &str) -> Option<&'static str> {
        let volumes = list(self.patch.pod.get("spec"), "volumes");
        let found = volumes.iter().find(|one| text(one, "name") == Some(volume))?;
        // The PersistentVolumeClaim of a generic ephemeral volume belongs to the pod (KEP-1698).
        let kinds = [("emptyDir", "emptyDir"), ("ephemeral", "ephemeral volume")];
        kinds.into_iter().find(|(key, _)| found.get(key).is_some()).map(|(_, kind)| kind)
    }

    /// Only a warning if the pod's annotation accepts the reason, or if the pod was injected, and so has run like this.
    pub(crate) fn refuse_unless_accepted(&mut self, reason: Reason, message: String) -> Result<(), InjectionRefusal> {
        let was_injected = annotation(self.patch.pod, INJECTED_ANNOTATION).is_some();
        if was_injected || annotation_lists(self.patch.pod, ACCEPT_ANNOTATION, reason.name()) {
            // The message may contain a long name from the pod, and a refusal limits its length.
            self.patch.warnings.push(InjectionRefusal::new(reason, message).to_string());
            return Ok(());
        }
        let accept = format!("accept it with the annotation {}: {reason}", ACCEPT_ANNOTATION);
        Err(InjectionRefusal::new(reason, format!("{message}; if this is intended, {accept}")))
    }

    /// Whether the pod's quality of service is Guaranteed (k8s.io/kubernetes/pkg/apis/core/v1/helper/qos): each
    /// container has limits for CPU and memory, and equal requests. Quantities are compared as text.
    pub(crate) fn is_guaranteed(&self) -> bool {
        let spec = self.patch.pod.get("spec");
        let mut containers = list(spec, "containers").iter().chain(list(spec, "initContainers"));
        containers.all(|one| {
            ["cpu", "memory"].iter().all(|what| {
                let of = |kind| one.get("resources").and_then(|all| all.get(kind)?.get(what));
                of("limits").is_some_and(|limit| of("requests").is_none_or(|request| request == limit))
            })
        })
    }

    pub(crate) fn unknown_image(&self, what: &str, instead: &str) -> InjectionRefusal {
        let image = quoted(text(self.container, "image").unwrap_or_default());
        let problem = format!("the image {image} has no known profile, so {what} is unknown");
        let advice = format!("{instead}, or set the annotation {}", IMAGE_PROFILE_ANNOTATION);
        InjectionRefusal::new(Reason::ImageUnknown, format!("container {}: {problem}; {advice}", self.name))
    }
}

fn container_traits(container: &Value) -> ContainerTraits<'_> {
    ContainerTraits {
        name: text(container, "name").unwrap_or_default(),
        image: text(container, "image").unwrap_or_default(),
        mounts_run_volume: has_named(list(Some(container), "volumeMounts"), RUN_VOLUME),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_container_with_an_invalid_name_is_not_found() {
        let check = |name: &str, want: bool| {
            let pod = json!({"spec": {"containers": [{"name": name, "image": "apache/kafka:4.4.0"}]}});
            assert_eq!(KafkaContainer::find(&pod).is_ok(), want, "{name}");
        };
        check("kafka", true);
        check("broker-1", true);
        check("", false);
        check("kafka\n2026-01-01T00:00:00Z INFO the webhook is listening", false);
        check(&"k".repeat(254), false);
    }

    #[test]
    fn volumes_that_are_deleted_with_the_pod_are_recognised() {
        let claim = json!({"claimName": "data-kafka-0"});
        let pod = json!({"spec": {
            "containers": [{"name": "kafka"}],
            "volumes": [
                {"name": "a", "emptyDir": {}},
                {"name": "b", "ephemeral": {"volumeClaimTemplate": {}}},
                {"name": "c", "persistentVolumeClaim": claim}
            ]
        }});
        let kafka_container = KafkaContainer::find(&pod).unwrap();
        let kinds = ["a", "b", "c", "d"].map(|volume| kafka_container.ephemeral_volume_kind(volume));
        assert_eq!(kinds, [Some("emptyDir"), Some("ephemeral volume"), None, None]);
    }

    #[test]
    fn the_warning_of_an_accepted_refusal_is_limited() {
        let pod = json!({
            "metadata": {"annotations": {ACCEPT_ANNOTATION: "DiskEphemeral"}},
            "spec": {"containers": [{"name": "kafka"}]}
        });
        let mut kafka = KafkaContainer::find(&pod).unwrap();
        kafka.refuse_unless_accepted(Reason::DiskEphemeral, "v".repeat(1_000_000)).unwrap();
        let lengths: Vec<usize> = kafka.patch.warnings.iter().map(String::len).collect();
        assert_eq!(lengths, [4096]);
    }
}
