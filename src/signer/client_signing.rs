//! The leader's loop that signs the approved CertificateSigningRequests of Kafka clients, one at a time.
//!
//! A person waits for each request. So a refusal is final, also after a transient error: the person sees it at once.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use kube::core::WatchEvent;
use kube::core::params::{ListParams, WatchParams};
use tokio::time::sleep;

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, error_chain};
use crate::kubernetes::{ApiResource, ApiResult, CLUSTER_ANNOTATION, TENANT_PAGE_SIZE};
use crate::pki::{LeafRequest, MAX_BACKDATED_BY, random_serial};
use crate::program::{LoggedReasons, whole_time};
use crate::signer::RETRY_INTERVAL;
use crate::signer::client_certificates::ClientRequest;
use crate::signer::lease_client::Leadership;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::signing_service::{SigningService, invalid_csr};
use crate::state::{CaOwner, LeafHolder};

const REQUESTS: ApiResource = ApiResource::CERTIFICATE_SIGNING_REQUESTS;

/// Requests that were approved while no replica watched. Further ones wait for the next list.
const MAX_LISTED: usize = 1024;

/// Runs as long as the process. No certificate is valid for longer than `max_lifetime`.
pub(crate) async fn serve(service: &SigningService, mut leadership: Leadership, max_lifetime: Duration) {
    let mut logged = LoggedReasons::default();
    loop {
        leadership.wait_until(true).await;
        match list_and_watch(service, max_lifetime).await {
            Ok(()) => logged.clear(),
            Err(error) => logged.warn("cannot process CertificateSigningRequests", error.reason(), &error),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns when the API server ends the watch, or if this replica is no longer the leader.
async fn list_and_watch(service: &SigningService, max_lifetime: Duration) -> ApiResult<()> {
    let api = &service.ca_store.api;
    // A request may have a megabyte, so only the names are kept.
    let mut names = Vec::new();
    let mut keep = |request: ClientRequest| {
        if names.len() < MAX_LISTED && request.due_ca().is_some() {
            names.push(request.metadata.name);
        }
    };
    let selection = ListParams::default().labels(CLUSTER_ANNOTATION).limit(TENANT_PAGE_SIZE);
    let version = api.for_each(&REQUESTS.all(), selection, &mut keep).await?;
    for name in names {
        if let Some(request) = api.find(&REQUESTS.cluster_scoped(&name)?).await? {
            respond(service, &request, max_lifetime).await;
        }
        if !service.is_leader() {
            return Ok(());
        }
    }
    let mut events = api.watch(&REQUESTS.all(), WatchParams::default().labels(CLUSTER_ANNOTATION), &version).await?;
    while service.is_leader()
        && let Some(event) = events.next().await?
    {
        if let WatchEvent::Added(request) | WatchEvent::Modified(request) = event {
            respond(service, &request, max_lifetime).await;
        }
    }
    Ok(())
}

/// Writes the certificate or the refusal into the status of a request that is due. Errors are only logged, so that
/// one request cannot block the others.
async fn respond(service: &SigningService, request: &ClientRequest, max_lifetime: Duration) {
    let (name, Some(ca)) = (&request.metadata.name, request.due_ca()) else { return };
    let patch = match issue(service, request, &ca, request.lifetime(max_lifetime)).await {
        Ok(chain_pem) => request.issued(&chain_pem),
        // The next leader signs it.
        Err(refusal) if refusal.kind == RefusalKind::NotLeader => return,
        Err(refusal) => {
            let (reason, note) = (refusal.reason(), BoundedText::new(error_chain(&refusal)));
            service.count(reason);
            tracing::warn!(reason = reason.name(), request = name, "no certificate issued: {note}");
            request.with_condition("Failed", reason.name(), note.as_str())
        }
    };
    let write =
        async { service.ca_store.api.patch(&REQUESTS.cluster_scoped(name)?.subresource("status"), &patch).await };
    // Otherwise the request was deleted, or the watch will report its change.
    if let Some(error) = write.await.err().filter(|error| !error.is_not_found() && !error.is_conflict()) {
        let (reason, causes) = (error.reason(), error_chain(&error));
        tracing::warn!(reason = reason.name(), "cannot write the status of CertificateSigningRequest {name}: {causes}");
    }
}

/// Returns the chain as PEM. The CA stays trusted until the leaf has expired, also after a rotation.
async fn issue(
    service: &SigningService,
    request: &ClientRequest,
    ca: &CaOwner,
    lifetime: Duration,
) -> Result<String, SignerRefusal> {
    let (key, name) = request.key_and_name().map_err(invalid_csr)?;
    service.check_leader()?;
    service.ca_store.check_exists(ca).await?;
    let issuer = service.ca_store.issuing_ca_for(ca, LeafHolder::ClientWithFiles, lifetime).await?;
    service.ca_store.policy(ca, &issuer).check_subject(&name)?;
    let public_key_info = key.public_key_info();
    let wanted =
        LeafRequest { public_key_info, common_name: &name, hosts: &[], lifetime, backdated_by: MAX_BACKDATED_BY };
    let now = SystemTime::now();
    let serial = random_serial()?.stamped("", now);
    service.check_leader()?;
    let leaf = issuer.ca.sign(&wanted, serial, now)?;
    tracing::info!(
        reason = Reason::CertificateIssued.name(),
        cluster = %ca,
        client = name,
        request = request.metadata.name,
        user = %BoundedText::new(&request.spec.username),
        serial = serial.hex(),
        fingerprint = %leaf.fingerprint(),
        not_after = whole_time(leaf.not_after()),
        "certificate issued"
    );
    service.count(Reason::CertificateIssued);
    Ok(issuer.chain_pem(&leaf))
}
