//! Finds Kafka's container among those of a pod.

use crate::cluster::ImageProfile;
use crate::kubernetes::is_dns_name;

/// What shows whether a container is Kafka's.
#[derive(Debug, Clone, Copy)]
pub struct ContainerTraits<'a> {
    pub name: &'a str,
    pub image: &'a str,
    pub mounts_run_volume: bool,
}

/// How Kafka's container was recognised, the most reliable way first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KafkaContainerMatch {
    /// An annotation names it, it is called `kafka`, or it mounts the run folder and so was injected before.
    Certain,
    /// It is the only one with a known image of Kafka.
    Image,
    /// It is the only container so far, apart from the proxy of a mesh; another webhook may add one.
    OnlyContainer,
}

pub const KAFKA_CONTAINER: &str = "kafka";
pub const ISTIO_PROXY: &str = "istio-proxy";
pub const LINKERD_PROXY: &str = "linkerd-proxy";

/// Returns the index of the container. `annotated` is the value of `kraftlet.dev/container`.
pub fn find_kafka_container(
    annotated: Option<&str>,
    containers: &[ContainerTraits<'_>],
) -> Option<(KafkaContainerMatch, usize)> {
    // Many messages contain the name. The API server rejects an invalid one, but only after the webhooks.
    let first = |matches: &dyn Fn(&ContainerTraits<'_>) -> bool| {
        containers.iter().position(|container| matches(container) && is_dns_name(container.name))
    };
    let only = |matches: &dyn Fn(&ContainerTraits<'_>) -> bool| {
        let count = containers.iter().filter(|container| matches(container)).count();
        if count == 1 { first(matches) } else { None }
    };
    if let Some(name) = annotated {
        return Some((KafkaContainerMatch::Certain, first(&|container| container.name == name)?));
    }
    let by_name = first(&|container| container.name == KAFKA_CONTAINER);
    if let Some(index) = by_name.or_else(|| first(&|container| container.mounts_run_volume)) {
        return Some((KafkaContainerMatch::Certain, index));
    }
    if let Some(index) = only(&|container| ImageProfile::of_image(container.image).is_some()) {
        return Some((KafkaContainerMatch::Image, index));
    }
    let index = only(&|container| ![ISTIO_PROXY, LINKERD_PROXY].contains(&container.name))?;
    Some((KafkaContainerMatch::OnlyContainer, index))
}
