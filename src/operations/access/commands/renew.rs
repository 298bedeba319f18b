//! `kubectl kraftlet renew --pod` for an application: orders its sidecar to get a new key and certificate, and waits.
//!
//! This file does I/O.

use std::time::Duration;

use indicatif::ProgressBar;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::agent_api::AgentError;
use crate::base::{HasReason, Reason, Severity, error_chain};
use crate::health::{CLIENT_RENEW_PATH, ClientEngineState, renewal_token_in};
use crate::kubernetes::{ApiResource, CLIENT_ANNOTATION, CLIENT_SIDECAR_CONTAINER, annotation};
use crate::on_call::CommandWait;
use crate::operations::access::application_pods::{is_of_cluster, query_pod, sidecar};
use crate::program::{CommandError, Exit, print_note};
use crate::session::{ClusterSession, RESPONSE_TIMEOUT, read_last_lines};
use crate::{agent_api, on_call};

/// The sidecar queries the signer at most once a second.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// On a busy machine, a line takes some seconds to reach the log.
const MAX_ORDERS: u32 = 20;

const REPLACE_POD: &str = "replace the pod, which also renews its certificate";

pub(crate) async fn run(
    session: &ClusterSession,
    namespace: &str,
    name: &str,
    timeout: Duration,
) -> Result<(), CommandError> {
    let failure = |exit, reason, problem: &str| pod_failure(namespace, name, exit, reason, problem);
    let unreadable = |error| session.access.api_failure(&format!("cannot read pod {namespace}/{name}"), &error);
    let path = ApiResource::PODS.named(namespace, name).map_err(unreadable)?;
    let pod: Option<Value> = session.api.find(&path).await.map_err(unreadable)?;
    let Some(pod) = pod.filter(|pod| annotation(pod, CLIENT_ANNOTATION).is_some()) else {
        let problem = format!("the pod does not exist, or lacks the annotation {CLIENT_ANNOTATION}");
        return Err(failure(Exit::Usage, Reason::PodNotFound, &problem));
    };
    let before = query_pod(session, namespace, &pod).await;
    let before = before.map_err(|cause| failure(Exit::Retryable, Reason::OrderFailed, &cause))?;
    if !is_of_cluster(&before, session) {
        return Err(failure(Exit::Usage, Reason::PodNotFound, &format!("it is a client of {}", before.cluster)));
    }

    order_renewal(session, namespace, name).await?;

    let wait = CommandWait::new(&ProgressBar::hidden());
    let mut cause = String::new();
    let poll = async {
        loop {
            sleep(POLL_INTERVAL).await;
            let problem = match query_pod(session, namespace, &pod).await {
                Ok(status) if status.leaf != before.leaf => {
                    let serial = status.leaf.map(|leaf| leaf.serial.to_string()).unwrap_or_default();
                    let line =
                        format!("{namespace}/{name}: {}: serial {serial} is installed", Reason::ClientLeafInstalled);
                    on_call::print_line(&ProgressBar::hidden(), &line);
                    if status.engine == ClientEngineState::NotUsed {
                        print_note(Severity::Note.label(
                            "no client in the pod has kraftlet's jar, so the application itself must reload the \
                             files",
                        ));
                    }
                    return;
                }
                Ok(status) => status.error.map(|error| error.to_string()),
                Err(problem) => Some(problem),
            };
            wait.set_cause(problem.clone().unwrap_or_else(|| "its sidecar is waiting for the signer".to_owned()));
            if let Some(problem) = problem.filter(|problem| *problem != cause) {
                print_note(Severity::Note.label(format_args!("{namespace}/{name}: {problem}")));
                cause = problem;
            }
        }
    };
    wait.limit(timeout, "its sidecar does not respond", poll).await.map_err(|cause| {
        let problem = format!("no new certificate after {}; the sidecar keeps trying: {cause}", on_call::span(timeout));
        failure(Exit::Retryable, Reason::OrderTimedOut, &problem)
    })
}

/// The sidecar refuses the first order, and logs the token that the next one needs.
async fn order_renewal(session: &ClusterSession, namespace: &str, name: &str) -> Result<(), CommandError> {
    let failure = |exit, reason, problem: &str| pod_failure(namespace, name, exit, reason, problem);
    let unreadable = |error| session.access.api_failure(&format!("cannot read the log of {namespace}/{name}"), &error);
    let target = sidecar(session, namespace, name);
    let mut token = String::new();
    for _ in 0..MAX_ORDERS {
        let path = format!("{CLIENT_RENEW_PATH}?{token}");
        match agent_api::order_client_sidecar(&target, &path, Instant::now() + RESPONSE_TIMEOUT).await {
            Ok(()) => return Ok(()),
            Err(AgentError::Refused { status: 403, .. }) => sleep(POLL_INTERVAL).await,
            Err(error) => return Err(failure(Exit::Retryable, error.reason(), &error_chain(&error))),
        }
        let api = session.api.with_namespace(namespace);
        let log = read_last_lines(api, name.to_owned(), CLIENT_SIDECAR_CONTAINER.to_owned()).await;
        let log = log.map_err(unreadable)?;
        renewal_token_in(&log).unwrap_or_default().clone_into(&mut token);
    }
    let problem = format!("the log of its sidecar has no valid token for this request; {REPLACE_POD}");
    Err(failure(Exit::ActionRequired, Reason::OrderFailed, &problem))
}

fn pod_failure(namespace: &str, name: &str, exit: Exit, reason: Reason, problem: &str) -> CommandError {
    CommandError::new(exit, reason, format!("{namespace}/{name}: {problem}"))
}
