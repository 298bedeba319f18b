//! Follows the Kafka pods at the API server, and records their stops and the ends and starts of Kafka.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use crate::cases::kubernetes::random_faults::api_proxy::ApiProxy;
use crate::faults::history::{Event, Recorder};
use crate::faults::steps::Container;

/// The harness deletes pods with this grace period. kraftlet has permitted every other deletion.
pub(super) const OWN_GRACE_PERIOD_S: u64 = 1;

pub(super) struct PodWatch<'a> {
    api: &'a ApiProxy,
    recorder: Recorder,
    /// The pods by name, and when they were requested.
    latest: Mutex<(BTreeMap<String, PodState>, Duration)>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct PodState {
    pub ip: String,
    /// False for a pod that is terminating.
    pub is_ready: bool,
    is_stopping: bool,
    /// The ids of the containers that run.
    kafka: Option<String>,
    agent: Option<String>,
}

impl<'a> PodWatch<'a> {
    pub(super) fn start(api: &'a ApiProxy, recorder: Recorder) -> Result<Self> {
        let latest = Mutex::new((list(api)?, recorder.now()));
        Ok(Self { api, recorder, latest })
    }

    pub(super) fn latest(&self, pod: &str) -> Option<PodState> {
        self.lock().0.get(pod).cloned()
    }

    /// Records what has changed since the last call.
    pub(super) fn poll(&self) -> Result<()> {
        let mut latest = self.lock();
        let requested_at = self.recorder.now();
        let mut pods = list(self.api)?;
        for pod in latest.0.keys() {
            pods.entry(pod.clone()).or_default();
        }
        for (pod, state) in &pods {
            for event in changes(pod, &latest.0.get(pod).cloned().unwrap_or_default(), state) {
                self.recorder.record_since(latest.1, event);
            }
        }
        *latest = (pods, requested_at);
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, (BTreeMap<String, PodState>, Duration)> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PodState {
    pub(super) fn container(&self, container: Container) -> Option<&str> {
        match container {
            Container::Kafka => self.kafka.as_deref(),
            Container::Agent => self.agent.as_deref(),
        }
    }

    fn of(pod: &Value) -> Self {
        let status = &pod["status"];
        let find = |list: &str, key: &str, value: &str| status[list].as_array()?.iter().find(|one| one[key] == value);
        let running = |list: &str, name: &str| {
            let container = find(list, "name", name).filter(|container| container["state"]["running"].is_object())?;
            container["containerID"].as_str().map(str::to_owned)
        };
        let grace_period = pod["metadata"]["deletionGracePeriodSeconds"].as_u64();
        let is_ready = find("conditions", "type", "Ready").is_some_and(|condition| condition["status"] == "True");
        Self {
            ip: status["podIP"].as_str().unwrap_or_default().to_owned(),
            is_ready: is_ready && grace_period.is_none(),
            is_stopping: grace_period > Some(OWN_GRACE_PERIOD_S),
            kafka: running("containerStatuses", "kafka"),
            agent: running("initContainerStatuses", "kraftlet"),
        }
    }
}

fn list(api: &ApiProxy) -> Result<BTreeMap<String, PodState>> {
    let entry = |pod: &Value| Some((pod["metadata"]["name"].as_str()?.to_owned(), PodState::of(pod)));
    Ok(api.kafka_pods()?.iter().filter_map(entry).collect())
}

fn changes(pod: &str, before: &PodState, after: &PodState) -> Vec<Event> {
    let mut events = Vec::new();
    if after.is_stopping && !before.is_stopping {
        events.push(Event::Stopped(pod.to_owned()));
    }
    if before.kafka != after.kafka {
        events.extend(before.kafka.as_ref().map(|_| Event::KafkaEnded(pod.to_owned())));
        events.extend(after.kafka.as_ref().map(|_| Event::KafkaStarted(pod.to_owned())));
    }
    events
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(container: &str, grace_period: Option<u64>) -> PodState {
        let kafka = json!({"name": "kafka", "containerID": container, "state": {"running": {}}});
        let metadata = json!({"deletionGracePeriodSeconds": grace_period});
        PodState::of(&json!({"metadata": metadata, "status": {"containerStatuses": [kafka]}}))
    }

    fn check(before: &PodState, after: &PodState, want: &[fn(String) -> Event]) {
        assert_eq!(changes("a", before, after), Vec::from_iter(want.iter().map(|event| event("a".to_owned()))));
    }

    #[test]
    fn changes_of_a_pod_become_events() {
        let running = pod("first", None);
        check(&running, &running, &[]);
        check(&running, &pod("second", None), &[Event::KafkaEnded, Event::KafkaStarted]);
        check(&running, &pod("first", Some(300)), &[Event::Stopped]);
        check(&running, &pod("first", Some(OWN_GRACE_PERIOD_S)), &[]);
        check(&pod("first", Some(300)), &PodState::default(), &[Event::KafkaEnded]);
        check(&PodState::default(), &running, &[Event::KafkaStarted]);
    }
}
