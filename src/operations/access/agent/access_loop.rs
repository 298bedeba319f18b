//! Follows the mounted revocations, answers the requests about clients, and publishes their numbers.
//!
//! This file does I/O.

use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::agent::{ConditionLog, SidecarContext};
use crate::agent_api::{AccessQuery, AccessRequest};
use crate::base::reporting::HealthCondition;
use crate::base::{Reason, ReportedError};
use crate::cluster::is_engine_configured;
use crate::health::AccessSnapshot;
use crate::node::NodeInputs;
use crate::operations::access::agent::revoker::Revoker;
use crate::operations::access::node_files::{InstalledBundles, RevocationFiles};
use crate::state::RevocationList;

/// With the 200 ms of the engine, a mounted file is in force within a second. A round only reads the files' metadata.
const POLL_INTERVAL: Duration = Duration::from_millis(750);

/// The engine's report can have megabytes, so it is parsed about as often as metrics are scraped.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(10);

/// The same as for the settings loop.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);

const CONDITION_OWNER: &str = "revocations";

/// Returns when `requests` is closed.
pub(crate) async fn run(context: Rc<SidecarContext>, settings: PathBuf, mut requests: mpsc::Receiver<AccessRequest>) {
    let Some(inputs) = context.inputs.clone().filter(|inputs| is_engine_configured(&inputs.server_properties.lines))
    else {
        return refuse_all(&context, settings, requests).await;
    };
    let heartbeat = context.state.watchdog.watch_loop("access", HEARTBEAT_TIMEOUT, Instant::now());
    let mut revoker = Revoker::new(Rc::clone(&context), Rc::clone(&inputs), settings);
    let mut publish_at = Instant::now();
    let mut conditions = Vec::new();
    let mut request: Option<AccessRequest> = None;
    loop {
        heartbeat.record(Instant::now());
        let written = revoker.written.clone();
        let is_refreshed = revoker.refresh_if_due();
        if let Some(AccessRequest { query, reply }) = request.take() {
            // The client may have disconnected.
            let _ = reply.send(respond(&mut revoker, &query));
        }
        let has_changed = revoker.written != written;
        if is_refreshed || has_changed || Instant::now() >= publish_at {
            publish_at = Instant::now() + PUBLISH_INTERVAL;
            publish_conditions(&context, &mut conditions, revoker.conditions(!has_changed));
            publish_summary(&context, &inputs, &revoker);
        }
        match timeout(POLL_INTERVAL, requests.recv()).await {
            Ok(None) => return,
            received => request = received.ok().flatten(),
        }
    }
}

fn respond(revoker: &mut Revoker, query: &AccessQuery) -> Result<String, ReportedError> {
    match query {
        AccessQuery::Clients => Ok(compact_json(&revoker.clients()?.list)),
        AccessQuery::Revocations => Ok(compact_json(&revoker.report())),
        AccessQuery::Revoke(changes) => {
            revoker.change(changes)?;
            Ok(compact_json(&revoker.report()))
        }
    }
}

fn compact_json(document: &impl Serialize) -> String {
    // All keys are strings, so this cannot fail.
    serde_json::to_string(document).unwrap_or_default()
}

/// Logs the conditions that are new.
fn publish_conditions(context: &SidecarContext, published: &mut Vec<HealthCondition>, present: Vec<HealthCondition>) {
    context.publisher.log_conditions(CONDITION_OWNER, &present, ConditionLog::EachMessage);
    if !(published.is_empty() && present.is_empty()) {
        context.publisher.set_conditions(CONDITION_OWNER, present.iter().cloned());
    }
    *published = present;
}

/// While the engine does not report, the status has no numbers of clients. The channel loop reports why.
fn publish_summary(context: &SidecarContext, inputs: &NodeInputs, revoker: &Revoker) {
    let summary = revoker.clients().ok().map(|clients| {
        let listeners = inputs.cluster.listeners_of(&inputs.node);
        let listeners = listeners.filter(|one| one.is_for_clients() && one.security_protocol.has_tls());
        let listeners = listeners.map(|one| clients.summary_of(&one.name, SystemTime::now())).collect();
        AccessSnapshot { listeners, revoked_certificates: revoker.certificate_count }
    });
    if context.publisher.latest().access != summary {
        context.publisher.update(|snapshot| snapshot.access = summary);
    }
}

/// For a node without the engine. Revocations in its settings are a condition, because they have no effect.
async fn refuse_all(context: &SidecarContext, settings: PathBuf, mut requests: mpsc::Receiver<AccessRequest>) {
    let cause = match &context.inputs {
        None => "the agent runs in attach mode, and Kafka does not use kraftlet's SSL engine",
        Some(_) => "Kafka does not use kraftlet's SSL engine; set `reload: engine` and configure a TLS listener",
    };
    if let Some(inputs) = &context.inputs {
        let sources = RevocationFiles::new(&settings, &inputs.cluster, &inputs.node).read(&InstalledBundles::new());
        let now = SystemTime::now();
        let list = RevocationList::from(Vec::from_iter(sources.lists.into_values().flatten().flat_map(Vec::from)));
        if !sources.crls.is_empty() || list.active(now).next().is_some() {
            let message = format!("revoked certificates are accepted: {cause}");
            let condition = HealthCondition::without_deadline(Reason::RevocationNotInForce, &message, now);
            context.publisher.set_conditions(CONDITION_OWNER, [condition]);
        }
    }
    while let Some(request) = requests.recv().await {
        let _ = request.reply.send(Err(ReportedError::new(Reason::EngineNotUsed, cause)));
    }
}
