//! Responds to the sidecars of applications.
//!
//! This file does I/O.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use crate::base::{ErrorClass, HasReason, Reason};
use crate::certificates::{ClientAccess, SignerApiResponse};
use crate::kubernetes::ApiResource;
use crate::pki::{KeyAlgorithm, KeyOnlyRequest, LeafRequest, MAX_BACKDATED_BY, certificate_pem, random_serial};
use crate::program::whole_time;
use crate::signer::ca_tenant::CaRequester;
use crate::signer::injected_client;
use crate::signer::injected_client::{PermittedClient, SettingsWitnesses};
use crate::signer::pod_claim::PodClaim;
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::signing_service::{SigningService, invalid_csr};
use crate::state::{IssuingCa, LeafHolder};
use crate::workloads::Pod;

/// Issues a certificate for the key in `csr` to the pod that the token identifies. Without `csr`, the response has
/// everything else. `from` is the caller's address.
pub(crate) async fn respond(
    service: &SigningService,
    token: Option<&str>,
    from: IpAddr,
    csr: Option<&[u8]>,
) -> Result<SignerApiResponse, SignerRefusal> {
    let claim = service.identify(token, from).await?;
    let response = respond_to_pod(service, &claim, from, csr).await;
    response.inspect_err(|refusal| service.report_refused(&claim, None, refusal))
}

async fn respond_to_pod(
    service: &SigningService,
    claim: &PodClaim,
    from: IpAddr,
    csr: Option<&[u8]>,
) -> Result<SignerApiResponse, SignerRefusal> {
    let client = permitted_client(service, claim, from).await?;
    let key = csr.map(parse_key).transpose()?;
    service.admit_tenant(&client.ca, client.cluster_id.clone(), CaRequester::Application).await?;
    let lifetime = client.lifetime.min(service.ca_store.max_client_lifetime);
    let serving_anchors = service.ca_store.serving_anchors().await?;
    let needed_for = if key.is_some() { lifetime } else { Duration::ZERO };
    let issuer = service.ca_store.issuing_ca_for(&client.ca, LeafHolder::Application, needed_for).await?;
    service.ca_store.policy(&client.ca, &issuer).check_subject(&client.common_name)?;
    let certificate_chain = match key {
        Some(key) => issue(service, claim, &client, &issuer, &key, lifetime)?,
        None => String::new(),
    };
    let access = ClientAccess {
        cluster: client.ca.to_string(),
        common_name: client.common_name,
        issuer: issuer.ca.certificate().subject().to_owned(),
        issuer_certificate: certificate_pem(issuer.ca.certificate()),
        bootstrap_servers: client.bootstrap_servers,
        roots: issuer.roots_pem(),
    };
    let trust_anchors = issuer.anchors_pem();
    Ok(SignerApiResponse {
        certificate_chain,
        trust_anchors,
        serving_anchors,
        client_roots: String::new(),
        ca_revision: String::new(),
        client: Some(access),
    })
}

async fn permitted_client(
    service: &SigningService,
    claim: &PodClaim,
    from: IpAddr,
) -> Result<PermittedClient, SignerRefusal> {
    let pod = service.calling_pod(claim, from).await?;
    let reference = injected_client::requested_settings(claim, &pod)?;
    let namespace = reference.namespace(&claim.namespace);
    let (client, witnesses) = match service.settings(namespace, reference.name()).await {
        Ok(cluster) => (injected_client::permit(claim, &reference, &cluster)?, SettingsWitnesses::of(&cluster)),
        Err(refusal) if refusal.class() == ErrorClass::Retry => return Err(refusal),
        Err(_) => return Err(injected_client::not_allowed(claim, &reference)),
    };
    for name in &witnesses.pods {
        let place = ApiResource::PODS.named(namespace, name).map_err(|_| witnesses.refusal(&reference))?;
        let found = service.ca_store.api.find::<Pod>(&place).await;
        let found = found.map_err(SignerRefusal::api_error("a pod of the cluster"))?;
        if found.is_some_and(|pod| witnesses.confirms(&pod, &reference)) {
            return Ok(client);
        }
    }
    Err(witnesses.refusal(&reference))
}

fn parse_key(csr: &[u8]) -> Result<KeyOnlyRequest, SignerRefusal> {
    let key = KeyOnlyRequest::from_pem(csr).map_err(invalid_csr)?;
    let want = KeyAlgorithm::default();
    if *key.kind() != want.kind() {
        let message = format!("the key is {}, expected {want}", key.kind());
        return Err(SignerRefusal::new(RefusalKind::InvalidCsr, Reason::KeyAlgorithmMismatch, message));
    }
    Ok(key)
}

/// Returns the chain as PEM. The leaf has no host names, so it is not valid for a server.
fn issue(
    service: &SigningService,
    claim: &PodClaim,
    client: &PermittedClient,
    issuer: &IssuingCa,
    key: &KeyOnlyRequest,
    lifetime: Duration,
) -> Result<String, SignerRefusal> {
    let request = LeafRequest {
        public_key_info: key.public_key_info(),
        common_name: &client.common_name,
        hosts: &[],
        lifetime,
        backdated_by: MAX_BACKDATED_BY,
    };
    let now = SystemTime::now();
    let serial = random_serial()?.stamped(&format!("{}/{}", claim.namespace, claim.pod), now);
    service.check_leader()?;
    let leaf = issuer.ca.sign(&request, serial, now)?;
    tracing::info!(
        reason = Reason::CertificateIssued.name(),
        cluster = %client.ca,
        client = client.common_name,
        namespace = claim.namespace,
        pod = claim.pod,
        uid = claim.uid,
        service_account = claim.service_account,
        serial = serial.hex(),
        fingerprint = %leaf.fingerprint(),
        not_after = whole_time(leaf.not_after()),
        "certificate issued"
    );
    service.count(Reason::CertificateIssued);
    Ok(issuer.chain_pem(&leaf))
}
