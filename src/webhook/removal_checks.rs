//! Queries the agents of the pods that a StatefulSet would lose whether their nodes can be removed.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent_api::{AgentError, AgentTarget, NOT_QUERIED, check_other_safe_to_remove, check_safe_to_remove};
use crate::base::HasReason;
use crate::validation::{AbsentAgent, RemovedPod};
use crate::webhook::check_slots::CheckSlots;

/// By default, each namespace has at most one check in progress.
#[derive(Debug)]
pub(crate) struct RemovalChecks(CheckSlots);

/// For all pods. The API server admits a `Scale` after 5 s (manifests/chart/objects/webhook-configuration.yaml).
pub(crate) const REMOVAL_TIMEOUT: Duration = Duration::from_secs(3);

impl Default for RemovalChecks {
    fn default() -> Self {
        Self::new(1)
    }
}

impl RemovalChecks {
    pub(crate) fn new(per_namespace: usize) -> Self {
        Self(CheckSlots::new(per_namespace))
    }

    /// The error is why the pods must remain.
    pub(crate) async fn check(
        &self,
        namespace: &str,
        pods: impl Iterator<Item = RemovedPod>,
        timeout: Duration,
    ) -> Result<(), String> {
        let _running = self.0.start(namespace).ok_or("other removals are being checked; try again")?;
        let deadline = Instant::now() + timeout;
        let mut result = Ok(());
        for pod in pods {
            let scale_down_to = pod.scale_down_to;
            result = result.and(check_pod(pod, deadline).await);
            // All drains must begin, because each agent leaves some replicas to the others.
            if result.is_err() && (scale_down_to.is_none() || Instant::now() >= deadline) {
                break;
            }
        }
        result
    }
}

async fn check_pod(pod: RemovedPod, deadline: Instant) -> Result<(), String> {
    let RemovedPod { name, agent, scale_down_to, if_absent } = pod;
    let error = match check_safe_to_remove(&AgentTarget::Direct(agent), scale_down_to, deadline).await {
        Ok(verdict) => return verdict.map_err(|message| format!("{name} reports {message}")),
        Err(error) => error,
    };
    let cause = not_queried(&name, &error);
    if !matches!(&error, AgentError::Unreachable(error) if error.is_peer_absent()) {
        return Err(cause);
    }
    match if_absent {
        AbsentAgent::Refuse => Err(cause),
        AbsentAgent::Ask { agent, node_id } => {
            match check_other_safe_to_remove(&AgentTarget::Direct(agent), node_id, deadline).await {
                Ok(verdict) => verdict.map_err(|message| format!("{cause}, and the first broker reports: {message}")),
                Err(_) => Err(cause),
            }
        }
    }
}

pub(crate) fn not_queried(pod: &str, error: &AgentError) -> String {
    let cause = match error {
        AgentError::Unreachable(error) if error.is_peer_absent() => {
            format!("it is not running, or a NetworkPolicy rejects the connection ({error})")
        }
        AgentError::Unreachable(_) | AgentError::TimedOut { .. } => {
            "a NetworkPolicy may block the connection".to_owned()
        }
        AgentError::Refused { status: 403, .. } => "its settings do not have scaleDown: auto yet".to_owned(),
        // Without the text of the response, which may be from any program in the pod.
        other => other.reason().name().to_owned(),
    };
    format!("the agent of {pod} {NOT_QUERIED}: {cause}")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;
    use crate::health::render_stop;

    /// A pod whose agent responds once.
    async fn pod(status: u16, body: String) -> RemovedPod {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let agent = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
            let response = format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await.unwrap();
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        RemovedPod { name: "events-4".to_owned(), agent, scale_down_to: None, if_absent: AbsentAgent::Refuse }
    }

    #[tokio::test]
    async fn every_node_must_be_safe_to_remove() {
        let (checks, safe) = (RemovalChecks::default(), render_stop(true, "", None));
        let invalid = Err("the agent of events-4 cannot be queried: AgentResponseInvalid".to_owned());
        for (status, body, want) in [
            (200, safe.clone(), Ok(())),
            (503, render_stop(false, "7 replicas", None), Err("events-4 reports 7 replicas".to_owned())),
            (200, "secret".to_owned(), invalid.clone()),
            (200, safe.clone() + &" ".repeat(5000), invalid),
        ] {
            let pods = [pod(200, safe.clone()).await, pod(status, body).await];
            assert_eq!(checks.check("prod", pods.into_iter(), Duration::from_secs(300)).await, want);
        }
    }

    #[tokio::test]
    async fn pod_without_an_agent_must_remain() {
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let agent = closed.local_addr().unwrap().to_string();
        let want = format!(
            "the agent of events-3 cannot be queried: it is not running, or a NetworkPolicy rejects the connection \
             (cannot connect to {agent})"
        );
        let pods =
            [RemovedPod { name: "events-3".to_owned(), agent, scale_down_to: None, if_absent: AbsentAgent::Refuse }];
        assert_eq!(RemovalChecks::default().check("prod", pods.into_iter(), Duration::from_secs(300)).await, Err(want));
    }

    #[tokio::test]
    async fn first_broker_decides_about_a_pod_without_an_agent() {
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let absent = closed.local_addr().unwrap().to_string();
        let unused = pod(200, render_stop(true, "", None)).await.agent;
        let member = pod(503, render_stop(false, "node 4 is a voter", None)).await.agent;
        for (first_broker, want) in [(unused, None), (member, Some("is a voter")), (absent.clone(), Some(")"))] {
            let if_absent = AbsentAgent::Ask { agent: first_broker, node_id: "4".parse().unwrap() };
            let pod = RemovedPod { name: "events-4".to_owned(), agent: absent.clone(), scale_down_to: None, if_absent };
            let cause = check_pod(pod, Instant::now() + Duration::from_secs(300)).await.err();
            assert_eq!(cause.is_some(), want.is_some(), "{cause:?}");
            assert!(cause.unwrap_or_default().ends_with(want.unwrap_or_default()));
        }
    }

    #[test]
    fn namespace_has_one_check_at_a_time() {
        let checks = RemovalChecks::default();
        let first = checks.0.start("prod");
        assert!(first.is_some() && checks.0.start("prod").is_none() && checks.0.start("dev").is_some());
    }
}
