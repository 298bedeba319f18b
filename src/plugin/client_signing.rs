//! The two ways in which `kubectl kraftlet client` gets a certificate: from the signer, or with the key of a named CA.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, NamedEnum, Reason};
use crate::kubernetes::{ApiError, ApiResource, roots_key};
use crate::pki::{Certificate, LeafRequest, MAX_BACKDATED_BY, PrivateKey, public_key_info, random_serial};
use crate::program::{CommandError, Exit};
use crate::session::{ClusterSession, CommandAccess};
use crate::signer::{ClientRequest, SignerRefusal, new_client_request};
use crate::state::{COMPONENT, COMPONENT_CA, CaOrigin, CaSecret, PublishedCaStatus, parse_ca_secret};
use crate::{pki, session};

#[derive(Debug)]
pub(crate) struct WantedCertificate<'a> {
    pub key: &'a PrivateKey,
    pub name: &'a str,
    pub lifetime: Duration,
}

#[derive(Debug)]
pub(crate) struct SignedCertificate {
    /// The leaf and the intermediate CAs.
    pub chain: Vec<Certificate>,
    pub trust_pem: String,
    /// The CAs above the trust anchors.
    pub roots_pem: String,
}

/// Includes a change of the signer's leader.
const SIGNER_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl WantedCertificate<'_> {
    /// Creates and approves a CertificateSigningRequest, and waits for the signer. Kubernetes deletes the request an
    /// hour later.
    pub(crate) async fn request_from_signer(
        &self,
        session: &ClusterSession,
    ) -> Result<SignedCertificate, CommandError> {
        let (api, cluster, requests) = (&session.api, &session.cluster, ApiResource::CERTIFICATE_SIGNING_REQUESTS);
        let trust = published_trust(session).await?.ok_or_else(|| {
            let want = "use certificates from the signer, or specify the Secret of the cluster's CA with --ca-secret";
            let message = format!("the signer has published no CA for cluster {cluster}; {want}");
            CommandError::new(Exit::ActionRequired, Reason::CaSecretMissing, message)
        })?;
        let csr_pem = pki::create_csr_with_names(self.key, self.name, &[]).map_err(signing_failure)?;
        let failure = |verb: &'static str| {
            move |error: ApiError| {
                session.access.api_failure(&format!("cannot {verb} a CertificateSigningRequest"), &error)
            }
        };
        let new = new_client_request(api.namespace(), cluster, &csr_pem, self.lifetime);
        let mut request: ClientRequest = api.create(&requests.all(), &new).await.map_err(failure("create"))?;
        let path = requests.cluster_scoped(&request.metadata.name).map_err(failure("read"))?;
        let approval = request.with_condition("Approved", "KubectlKraftlet", "by its creator");
        api.patch(&path.subresource("approval"), &approval).await.map_err(failure("approve"))?;
        let deadline = Instant::now() + SIGNER_TIMEOUT;
        while request.status.certificate.expose().is_empty() {
            if let Some((reason, cause)) = request.failure() {
                let (reason, cause) = (BoundedText::new(reason), BoundedText::new(cause));
                // The signer does not repeat a call that its API server has failed.
                let is_of_api_server = matches!(
                    Reason::from_name(reason.as_str()),
                    Some(
                        Reason::ApiServerNotResponding
                            | Reason::ApiServerRequestRejected
                            | Reason::ApiServerResponseInvalid
                            | Reason::ApiServerUnreachable
                    )
                );
                let exit = session.access.exit_code(is_of_api_server);
                let message = format!("the signer has refused the certificate: {cause} ({reason})");
                return Err(CommandError::new(exit, Reason::SignerRequestRejected, message));
            }
            if Instant::now() > deadline {
                let (name, seconds) = (&request.metadata.name, SIGNER_TIMEOUT.as_secs());
                let message = format!("CertificateSigningRequest {name} has no certificate after {seconds} s");
                let error = CommandError::new(Exit::Retryable, Reason::SignerNotResponding, message);
                return Err(error.with_advice(&format!("kubectl kraftlet check{}", session.flags)));
            }
            sleep(POLL_INTERVAL).await;
            request = api.get(&path).await.map_err(failure("read"))?;
        }
        // The signer may have replaced an expired CA for this request.
        let (trust_pem, roots_pem) = published_trust(session).await?.unwrap_or(trust);
        let chain = pki::parse_pem(request.status.certificate.expose());
        Ok(SignedCertificate { chain: chain?, trust_pem, roots_pem })
    }

    /// Reads the CA from the Secret with this namespace and name, and signs in this process.
    pub(crate) async fn sign_with_secret(
        &self,
        session: &ClusterSession,
        (namespace, name): &(String, String),
    ) -> Result<SignedCertificate, CommandError> {
        let what = format!("cannot read Secret {name} in namespace {namespace}");
        let failure = |error: ApiError| CommandAccess::Change.api_failure(&what, &error);
        let path = ApiResource::SECRETS.named(namespace, name).map_err(failure)?;
        let mut secret: CaSecret = session.api.get(&path).await.map_err(failure)?;
        // The label marks the Secrets that the signer may use. Here the person has chosen the Secret.
        secret.metadata.labels.insert(COMPONENT.to_owned(), COMPONENT_CA.to_owned());
        let issuer = parse_ca_secret(&secret)?;
        let lifetime = match issuer.origin() {
            // The signer has no record of this leaf, and a revoked group must outlast it.
            CaOrigin::OfOneCluster => self.lifetime.min(PublishedCaStatus::MIN_LEAF_LIMIT),
            CaOrigin::Brought => self.lifetime,
        };
        let request = LeafRequest {
            public_key_info: &public_key_info(self.key).map_err(signing_failure)?,
            common_name: self.name,
            hosts: &[],
            lifetime,
            backdated_by: MAX_BACKDATED_BY,
        };
        // The API server's time is in whole seconds, and a revocation that has just ended covers the present one.
        let now = session.now().await + Duration::from_millis(999);
        let serial = random_serial().map_err(signing_failure)?.stamped("", now);
        let leaf = issuer.ca.sign(&request, serial, now).map_err(signing_failure)?;
        let published = published_trust(session).await?;
        let (trust_pem, roots_pem) = published.unwrap_or_else(|| (issuer.anchors_pem(), issuer.roots_pem()));
        Ok(SignedCertificate {
            chain: std::iter::once(leaf).chain(issuer.intermediates).collect(),
            trust_pem,
            roots_pem,
        })
    }
}

/// The trust anchors and the CAs above them, as PEM.
async fn published_trust(session: &ClusterSession) -> Result<Option<(String, String)>, CommandError> {
    let mut data = session::published_data(session).await?;
    let roots = data.remove(&roots_key(&session.cluster)).unwrap_or_default();
    Ok(data.remove(&format!("{}.crt", session.cluster)).map(|anchors| (anchors, roots)))
}

pub(crate) fn signing_failure(error: impl Into<SignerRefusal>) -> CommandError {
    let refusal = error.into();
    CommandError::from_error(Exit::ActionRequired, refusal.reason(), &refusal)
}
