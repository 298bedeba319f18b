//! The user and the group of the agent's containers, which must be those of Kafka: they share keys and disks.

use serde_json::{Map, Value, json};

use crate::base::Reason;
use crate::kubernetes::{USER_ANNOTATION, annotation};
use crate::manifest::{InjectionRefusal, KafkaContainer};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PodUser {
    /// From the container, the pod, or the image profile. The group can write to the disks.
    Fixed { user: u64, group: u64 },
    /// The platform sets the ids when it admits the pod, and rejects others (OpenShift's SecurityContextConstraints).
    Assigned,
}

/// The keys of a container's `securityContext` that [`PodUser::agent_ids`] decides about.
pub(crate) const ID_KEYS: [&str; 2] = ["runAsUser", "runAsGroup"];

const ASSIGNED: &str = "assigned";

impl PodUser {
    pub(crate) fn of(kafka: &KafkaContainer<'_>) -> Result<Self, InjectionRefusal> {
        let declared_user = declared_id(kafka, "runAsUser");
        if declared_user == Some(0) {
            let message = format!("container {} runs as root; set `runAsUser` to a value above 0", kafka.name);
            return Err(InjectionRefusal::new(Reason::ContainerRunsAsRoot, message));
        }
        match annotation(kafka.patch.pod, USER_ANNOTATION) {
            Some(ASSIGNED) => return Ok(Self::Assigned),
            Some(other) => return Err(InjectionRefusal::invalid_annotation(USER_ANNOTATION, other, "\"assigned\"")),
            None => {}
        }
        let of_image = kafka.known_profile().map(|profile| profile.user_id());
        let unknown = || kafka.unknown_image("its user", "give the container a `runAsUser`");
        let user = declared_user.or(of_image).ok_or_else(unknown)?;
        let fs_group = security_id(kafka.patch.pod.get("spec"), "fsGroup");
        let group = fs_group.or_else(|| declared_id(kafka, "runAsGroup")).or(of_image).unwrap_or(user);
        Ok(Self::Fixed { user, group })
    }

    pub(crate) fn is(self, id: u64) -> bool {
        matches!(self, Self::Fixed { user, .. } if user == id)
    }

    /// The ids in the `securityContext` of the agent's containers. Assigned ones are copied once Kafka has them.
    pub(crate) fn agent_ids(self, kafka: &KafkaContainer<'_>) -> Map<String, Value> {
        let ids = match self {
            Self::Fixed { user, group } => [Some(user), Some(group)],
            Self::Assigned => ID_KEYS.map(|key| security_id(Some(kafka.container), key)),
        };
        ID_KEYS.into_iter().zip(ids).filter_map(|(key, id)| Some((key.to_owned(), json!(id?)))).collect()
    }
}

/// The refusal of a pod whose Kafka runs as root.
pub(crate) fn root_refusal(pod: &Value) -> Option<InjectionRefusal> {
    let kafka = KafkaContainer::find(pod).ok()?;
    PodUser::of(&kafka).err().filter(|_| declared_id(&kafka, "runAsUser") == Some(0))
}

/// A warning if a manifest has ids although the platform assigns them. An earlier injection may have written them.
pub(crate) fn assigned_ids_warning(kafka: &KafkaContainer<'_>) -> Option<String> {
    let key = ["runAsUser", "runAsGroup", "fsGroup"].into_iter().find(|key| declared_id(kafka, key).is_some())?;
    let warning =
        format!("the pod has {key}, but {USER_ANNOTATION} specifies that its ids are {ASSIGNED}; remove {key}");
    matches!(PodUser::of(kafka), Ok(PodUser::Assigned)).then_some(warning)
}

/// A warning if the injection writes the image's user into a manifest that has none.
pub(crate) fn fixed_ids_warning(kafka: &KafkaContainer<'_>) -> Option<String> {
    let Ok(PodUser::Fixed { user, .. }) = PodUser::of(kafka) else { return None };
    let written = format!(
        "container {} has no runAsUser, so the image's user id {user} is written into the pod spec",
        kafka.name
    );
    let advice = format!("if the platform assigns the ids, as OpenShift does, set {USER_ANNOTATION}: {ASSIGNED}");
    declared_id(kafka, "runAsUser").is_none().then(|| format!("{written}; {advice}"))
}

/// The id of Kafka's container, or else that of the pod.
fn declared_id(kafka: &KafkaContainer<'_>, key: &str) -> Option<u64> {
    security_id(Some(kafka.container), key).or_else(|| security_id(kafka.patch.pod.get("spec"), key))
}

fn security_id(owner: Option<&Value>, key: &str) -> Option<u64> {
    owner?.get("securityContext")?.get(key)?.as_u64()
}
