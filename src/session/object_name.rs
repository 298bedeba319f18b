//! A pod or a StatefulSet as an argument, written as for kubectl: `events-0`, `pod/events-0`, `statefulset/events`.

use std::fmt;
use std::str::FromStr;

use crate::kubernetes::PodName;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ObjectName {
    Pod(String),
    StatefulSet(String),
}

impl ObjectName {
    /// Whether this is the pod, or its StatefulSet.
    pub(crate) fn includes(&self, pod: &str) -> bool {
        match self {
            Self::Pod(name) => name == pod,
            Self::StatefulSet(name) => pod.parse::<PodName>().is_ok_and(|pod| pod.stateful_set() == name),
        }
    }

    /// Parses `NAME` or `pod/NAME`.
    pub(crate) fn parse_pod(text: &str) -> Result<String, String> {
        match text.parse()? {
            Self::Pod(name) => Ok(name),
            Self::StatefulSet(_) => Err("expected one pod".to_owned()),
        }
    }

    /// Parses `NAME` or `statefulset/NAME`.
    pub(crate) fn parse_stateful_set(text: &str) -> Result<String, String> {
        match text.parse()? {
            Self::Pod(_) if text.contains('/') => Err("expected a StatefulSet".to_owned()),
            Self::Pod(name) | Self::StatefulSet(name) => Ok(name),
        }
    }
}

impl FromStr for ObjectName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, name) = text.split_once('/').unwrap_or(("pod", text));
        // `kubectl get -o name` prints the API group too.
        match kind.to_lowercase().trim_end_matches(".apps") {
            "pod" | "pods" | "po" => Ok(Self::Pod(name.to_owned())),
            "statefulset" | "statefulsets" | "sts" => Ok(Self::StatefulSet(name.to_owned())),
            _ => Err(format!("found the type {kind:?}, expected pod or statefulset")),
        }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pod(name) => write!(f, "pod/{name}"),
            Self::StatefulSet(name) => write!(f, "statefulset/{name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_includes_its_pod_or_those_of_its_stateful_set() {
        let pods = ["events-0", "events-1", "events-broker-0"];
        for (text, want) in [
            ("events-1", "events-1"),
            ("pod/events-1", "events-1"),
            ("events", ""),
            ("sts/events", "events-0 events-1"),
            ("StatefulSet.apps/events-broker", "events-broker-0"),
        ] {
            let name: ObjectName = text.parse().unwrap();
            assert_eq!(Vec::from_iter(pods.into_iter().filter(|pod| name.includes(pod))).join(" "), want, "{text}");
            assert_eq!(name.to_string().parse(), Ok(name));
        }
    }

    #[test]
    fn other_types_are_refused() {
        let want = "found the type \"deploy\", expected pod or statefulset";
        assert_eq!("deploy/events".parse::<ObjectName>(), Err(want.to_owned()));
        assert_eq!(ObjectName::parse_pod("sts/events"), Err("expected one pod".to_owned()));
        assert_eq!(ObjectName::parse_stateful_set("pod/events"), Err("expected a StatefulSet".to_owned()));
        assert_eq!(ObjectName::parse_stateful_set("events"), Ok("events".to_owned()));
    }
}
