//! The cert-manager source. kraftlet generates the key, which never leaves the pod, and creates a
//! CertificateRequest with a certificate signing request (CSR) that contains all names.
//!
//! cert-manager signs the names in the CSR. So a pod that may create CertificateRequests for an issuer can choose
//! its own names, unless an approver such as cert-manager's approver-policy restricts them. With a cert-manager
//! that approves all requests, there is no such restriction.
//!
//! Each request is a new object. The pod may only create and get CertificateRequests: with the right to delete, a
//! pod could remove the requests of others. The pod is the owner of its requests if injection provides its uid, so
//! they are deleted with it. cert-manager itself deletes only requests that belong to a Certificate.
//!
//! A person, an approver or an ACME order may need minutes, but a fetch has only seconds. So an undecided request
//! is stored with its key, and the next fetch continues to wait for it. With a new request at each fetch, a slow
//! issuer would never finish one. If an issuer has lost track of a request, a person must delete it.
//!
//! This file does I/O.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::base::disk::{DiskStep, SymlinkHandling};
use crate::base::{HasReason, Reason, disk};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::leaf_spec::LeafSpec;
use crate::certificates::signer_api::SignerApiResponse;
use crate::certificates::sources::{
    BundleSource, STORE_FOLDER_MODE, SourceError, block_on, cache_anchors, cached_anchors, csr_error, disk_error,
    key_error, runtime_error, small_file,
};
use crate::cluster::Issuer;
use crate::kubernetes::{ApiClient, ApiError, ApiResource, SERVICE_ACCOUNT_DIR};
use crate::pki;
use crate::pki::{Certificate, PrivateKey};

/// A cert-manager issuer as the source for one certificate of one pod.
#[derive(Debug, Clone)]
pub struct CertManagerClient {
    issuer: Issuer,
    pod: String,
    certificate: String,
    /// The folder of the stores.
    folder: PathBuf,
    /// The folder with the credentials for the API server.
    pub service_account: PathBuf,
    /// Host and port of the API server; `None` to use the environment.
    pub api_server: Option<(String, String)>,
    /// How long one fetch waits for the decision.
    pub ready_timeout: Duration,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CertificateRequest {
    status: CertificateRequestStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CertificateRequestStatus {
    conditions: Vec<CertificateRequestCondition>,
    certificate: String,
    ca: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CertificateRequestCondition {
    r#type: String,
    status: String,
    reason: String,
    message: String,
}

/// An undecided request and the key that its certificate will be for. It is stored beside the stores, so that also
/// another run of `init` or the sidecar waits for it. The run folder is in memory and is deleted with the pod.
struct PendingRequest {
    name: String,
    /// All parameters of the request, in one line. A request with other parameters cannot be continued.
    parameters: String,
    key: PrivateKey,
}

/// Caches the trust anchors beside the stores.
const CACHE_FILE: &str = "cert-manager.json";

const PENDING_FILE: &str = "cert-manager-pending.pem";

/// The file contains a key, so only the agent can read it.
const PENDING_FILE_MODE: u32 = 0o600;

/// An issuer with a remote CA needs some seconds. The renewal state machine limits a fetch to 30 s.
const READY_TIMEOUT: Duration = Duration::from_secs(22);

/// The leaves of cert-manager are valid from the moment of issue, and its clock may be slightly ahead.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl CertManagerClient {
    /// Uses the service account of the pod `pod`. `folder` is the folder of the stores.
    pub fn in_pod(issuer: &Issuer, pod: &str, certificate: &str, folder: &Path) -> Self {
        Self {
            issuer: issuer.clone(),
            pod: pod.to_owned(),
            certificate: certificate.to_owned(),
            folder: folder.to_owned(),
            service_account: PathBuf::from(SERVICE_ACCOUNT_DIR),
            api_server: None,
            ready_timeout: READY_TIMEOUT,
        }
    }

    fn api(&self) -> Result<ApiClient, ApiError> {
        match &self.api_server {
            None => ApiClient::from_service_account(&self.service_account),
            Some((host, port)) => ApiClient::from_service_account_at(host, port, &self.service_account),
        }
    }

    fn request_parameters(&self, spec: &LeafSpec) -> String {
        let Issuer { name, kind, group } = &self.issuer;
        let hosts: Vec<String> = spec.hosts().iter().map(ToString::to_string).collect();
        json!({
            "issuer": [name, kind, group],
            "commonName": spec.common_name(),
            "hosts": hosts,
            "keyAlgorithm": spec.key_algorithm().to_string(),
            "seconds": spec.lifetime().as_secs(),
        })
        .to_string()
    }

    /// Continues the stored request for `spec`, or creates one, and waits for its certificate.
    fn fetch_until(
        &self,
        spec: &LeafSpec,
        now: SystemTime,
        deadline: Instant,
    ) -> Result<CertificateBundle, SourceError> {
        let decision = |name: &str| block_on(self.await_decision(name, deadline)).map_err(runtime_error).flatten();
        let parameters = self.request_parameters(spec);
        if let Some(stored) = read_pending(&self.folder).filter(|stored| stored.parameters == parameters)
            && let Ok(status) = decision(&stored.name)?
        {
            let bundle = self.signed_bundle(stored, &status, spec)?;
            let validity = bundle.leaf().validity();
            // The certificate may not have been fetched for a long time, for example because a manual renewal was
            // cancelled. If it would soon be due for renewal, a new one is requested immediately.
            if validity.remaining(now) >= validity.lifetime() / 2 {
                return Ok(bundle);
            }
        }
        let created = self.create_request(spec, parameters)?;
        let status = decision(&created.name)??;
        self.signed_bundle(created, &status, spec)
    }

    /// Creates a request with a new key. The key is stored first, because the certificate is useless without it.
    fn create_request(&self, spec: &LeafSpec, parameters: String) -> Result<PendingRequest, SourceError> {
        let key = pki::generate_key(spec.key_algorithm()).map_err(key_error)?;
        let csr = pki::create_csr_with_names(&key, spec.common_name(), spec.hosts()).map_err(csr_error)?;
        let random = pki::random_serial().map_err(key_error)?.short();
        let pending = PendingRequest { name: format!("{}-{}-{random}", self.pod, self.certificate), parameters, key };
        write_pending(&self.folder, &pending)?;
        if let Err(error) = block_on(self.post_request(&pending.name, &csr, spec.lifetime())).map_err(runtime_error)? {
            // If the response was lost, the next fetch finds out whether the object exists.
            if has_created_nothing(&error) {
                clear_pending(&self.folder);
            }
            return Err(api_error(format!("cannot create CertificateRequest {}", pending.name), error));
        }
        Ok(pending)
    }

    async fn post_request(&self, name: &str, csr: &str, lifetime: Duration) -> Result<(), ApiError> {
        let api = self.api()?;
        let all = ApiResource::CERTIFICATE_REQUESTS.in_namespace(api.namespace())?;
        let Issuer { name: issuer, kind, group } = &self.issuer;
        let uid = std::env::var("POD_UID").ok().filter(|uid| !uid.is_empty());
        let owner = uid.map(|uid| json!({"apiVersion": "v1", "kind": "Pod", "name": self.pod, "uid": uid}));
        let object = json!({
            "apiVersion": "cert-manager.io/v1",
            "kind": "CertificateRequest",
            "metadata": {
                "namespace": api.namespace(), "name": name,
                "labels": {"app.kubernetes.io/managed-by": "kraftlet"},
                "ownerReferences": Vec::from_iter(owner),
            },
            "spec": {
                "request": STANDARD.encode(csr),
                "issuerRef": {"name": issuer, "kind": kind, "group": group},
                "duration": format!("{}s", lifetime.as_secs()),
                "usages": ["digital signature", "key encipherment", "server auth", "client auth"],
            },
        });
        api.create::<Value>(&all, &object).await.map(drop)
    }

    /// Waits until the request is decided or deleted, and clears the stored one. The inner error: it was deleted.
    async fn await_decision(
        &self,
        name: &str,
        deadline: Instant,
    ) -> Result<Result<CertificateRequestStatus, SourceError>, SourceError> {
        let unreadable = |error| api_error(format!("cannot read CertificateRequest {name}"), error);
        let api = self.api().map_err(unreadable)?;
        let request = ApiResource::CERTIFICATE_REQUESTS.named(api.namespace(), name).map_err(unreadable)?;
        let decision = loop {
            let cause = match api.get::<CertificateRequest>(&request).await {
                Ok(found) => match pending_cause(name, &found.status) {
                    Ok(None) => break Ok(Ok(found.status)),
                    Ok(Some(cause)) => cause,
                    Err(refusal) => break Err(refusal),
                },
                Err(error) if error.is_not_found() => break Ok(Err(unreadable(error))),
                Err(error) if error.is_retryable() => error.to_string(),
                Err(error) => return Err(unreadable(error)),
            };
            if Instant::now() + POLL_INTERVAL >= deadline {
                let within_s = self.ready_timeout.as_secs();
                // The way out comes before the cause, which may be long enough to be cut off.
                let message = format!(
                    "CertificateRequest {name} is not ready after {within_s} s (if the issuer works and no approval is \
                     pending, delete the request, and kraftlet creates a new one): {cause}"
                );
                return Err(SourceError::retryable(Reason::CertificateRequestPending, message));
            }
            sleep(POLL_INTERVAL).await;
        };
        clear_pending(&self.folder);
        decision
    }

    /// The certificate of a signed request, once it is valid.
    fn signed_bundle(
        &self,
        request: PendingRequest,
        status: &CertificateRequestStatus,
        spec: &LeafSpec,
    ) -> Result<CertificateBundle, SourceError> {
        let PendingRequest { name, key, .. } = request;
        let mut chain = certificates(&name, "certificate", &status.certificate)?;
        // An issuer of public certificates provides no CA here.
        let anchors = if status.ca.is_empty() {
            spec.anchors_without_ca(&chain).unwrap_or_default()
        } else {
            spec.without_roots(&chain, certificates(&name, "ca", &status.ca)?)
        };
        let leaf = chain.remove(0);
        if !key.matches(&leaf) {
            let message = format!("the certificate of CertificateRequest {name} does not match the key of the request");
            return Err(SourceError::new(Reason::KeyMismatch, message));
        }
        block_on(wait_until_valid(leaf.not_before())).map_err(runtime_error)?;
        let trust_anchors = anchors.iter().map(pki::certificate_pem).collect();
        cache_anchors(&self.folder, CACHE_FILE, SignerApiResponse { trust_anchors, ..SignerApiResponse::default() });
        Ok(CertificateBundle::new(key, leaf, chain, spec.all_anchors(anchors)))
    }
}

/// Does not wait for a leaf that becomes valid much later by the local clock; the preflight check reports that.
async fn wait_until_valid(not_before: SystemTime) {
    let ahead = not_before.duration_since(SystemTime::now()).unwrap_or_default();
    if ahead <= MAX_CLOCK_SKEW {
        sleep(ahead).await;
    }
}

impl BundleSource for CertManagerClient {
    fn describe(&self) -> String {
        let Issuer { name, kind, .. } = &self.issuer;
        format!("generate a key and have cert-manager's {kind} {name} sign its certificate")
    }

    fn fetch(&self, spec: &LeafSpec, now: SystemTime) -> Result<CertificateBundle, SourceError> {
        let deadline = Instant::now() + self.ready_timeout;
        let Some(usual) = spec.with_internal_names() else { return self.fetch_until(spec, now, deadline) };
        if read_pending(&self.folder).is_some_and(|stored| stored.parameters == self.request_parameters(&usual)) {
            return self.fetch_until(&usual, now, deadline);
        }
        match self.fetch_until(spec, now, deadline) {
            // If both are refused, the first error counts: ACME refuses the second request for its internal names.
            Err(first) if is_refusal(&first) => {
                self.fetch_until(&usual, now, deadline).map_err(|next| if is_refusal(&next) { first } else { next })
            }
            result => result,
        }
    }

    /// cert-manager provides the CA only with a certificate, so this returns the cached anchors.
    fn current_anchors(&self, spec: &LeafSpec) -> Result<Option<Vec<Certificate>>, SourceError> {
        let cached = cached_anchors(&self.folder, CACHE_FILE).0.unwrap_or_default().trust_anchors;
        let anchors = spec.all_anchors(pki::parse_pem(cached.as_bytes()).unwrap_or_default());
        Ok((!anchors.is_empty()).then_some(anchors))
    }
}

/// The stored request. `None` if the file does not exist or cannot be read; then a new request is created.
fn read_pending(folder: &Path) -> Option<PendingRequest> {
    let bytes = disk::read(&folder.join(PENDING_FILE), SymlinkHandling::Refuse, small_file::MAX_BYTES).ok()?;
    let text = std::str::from_utf8(&bytes).ok()?;
    let (name, rest) = text.split_once('\n')?;
    let (parameters, pem) = rest.split_once('\n')?;
    let key = PrivateKey::from_pem(pem.as_bytes()).ok()?;
    Some(PendingRequest { name: name.to_owned(), parameters: parameters.to_owned(), key })
}

/// Stores the request, replaces a previous one, and creates the missing folders below the run folder. Without a run
/// folder, as outside of pods, nothing is stored: `init` creates it after its plan, and repeats the plan if it is not
/// empty.
fn write_pending(folder: &Path, pending: &PendingRequest) -> Result<(), SourceError> {
    if !folder.ancestors().nth(2).is_some_and(Path::is_dir) {
        return Ok(());
    }
    let pem = pending.key.to_pem();
    let head = format!("{}\n{}\n", pending.name, pending.parameters);
    // This allocates the full size. A buffer that grows would leave copies of the key in memory.
    let content = [head.as_bytes(), pem.as_bytes()].concat();
    let mut steps = disk::create_dir_steps(folder, STORE_FOLDER_MODE);
    steps.push(DiskStep::replace(folder.join(PENDING_FILE), content, PENDING_FILE_MODE));
    disk::apply(&steps).map_err(|error| disk_error(error, "cannot store the key of the CertificateRequest"))
}

/// Empties the file, because kraftlet deletes nothing and an unused key must not stay on disk. If that fails, the
/// next fetch finds the request decided and clears the file then.
fn clear_pending(folder: &Path) {
    let path = folder.join(PENDING_FILE);
    if path.exists() {
        let _ = disk::apply([&DiskStep::replace(path, Vec::new(), PENDING_FILE_MODE)]);
    }
}

/// Whether the API server has certainly created no object.
fn has_created_nothing(error: &ApiError) -> bool {
    match error {
        ApiError::NotInAPod { .. }
        | ApiError::Unreadable { .. }
        | ApiError::InvalidToken { .. }
        | ApiError::InvalidName(_) => true,
        ApiError::Rejected { code, .. } => (400..500).contains(code),
        ApiError::Unreachable(_) | ApiError::TimedOut { .. } | ApiError::TooLarge { .. } | ApiError::InvalidJson(_) => {
            false
        }
    }
}

/// Why the request `name` is not decided yet; `None` if its certificate is ready. It is an error if it was refused.
fn pending_cause(name: &str, status: &CertificateRequestStatus) -> Result<Option<String>, SourceError> {
    let condition = |kind: &str| status.conditions.iter().find(|one| one.r#type == kind);
    let message = |one: &CertificateRequestCondition| one.message.chars().take(500).collect::<String>();
    let refusal = |state: &str, one| format!("CertificateRequest {name} is {state}: {}", message(one));
    for (kind, reason) in
        [("Denied", Reason::CertificateRequestDenied), ("InvalidRequest", Reason::CertificateRequestInvalid)]
    {
        if let Some(one) = condition(kind).filter(|one| one.status == "True") {
            return Err(SourceError::new(reason, refusal(kind, one)));
        }
    }
    match condition("Ready") {
        Some(one) if one.status == "True" && !status.certificate.is_empty() => Ok(None),
        // The issuer may have failed for a transient reason.
        Some(one) if one.reason == "Failed" => {
            Err(SourceError::retryable(Reason::CertificateRequestFailed, refusal("Failed", one)))
        }
        Some(one) => Ok(Some(message(one))),
        None => Ok(Some("the request has no conditions yet".to_owned())),
    }
}

/// Whether an approver or the issuer has refused the request.
fn is_refusal(error: &SourceError) -> bool {
    matches!(
        error.reason(),
        Reason::CertificateRequestDenied | Reason::CertificateRequestInvalid | Reason::CertificateRequestFailed
    )
}

fn api_error(message: String, error: ApiError) -> SourceError {
    SourceError::new(error.reason(), message).with_source(&error).retryable_if(error.is_retryable())
}

fn certificates(name: &str, field: &str, encoded: &str) -> Result<Vec<Certificate>, SourceError> {
    let content = format!("the {field} of CertificateRequest {name}");
    let pem = STANDARD.decode(encoded).map_err(|error| {
        SourceError::new(Reason::CertificateInvalid, format!("{content} is not valid base64")).with_source(&error)
    })?;
    pki::parse_public_pem(&pem).map_err(|error| error.context(format!("{content} cannot be read")))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::base::HasReason;
    use crate::pki::KeyAlgorithm;

    #[test]
    fn stored_request_can_be_read_until_cleared() {
        let run = tempfile::tempdir().unwrap();
        let folder = run.path().join("tls/node");
        let key = pki::generate_key(KeyAlgorithm::default()).unwrap();
        let pending = PendingRequest { name: "kafka-0-node-1".to_owned(), parameters: "{\"a\":1}".to_owned(), key };
        clear_pending(&folder);
        assert!(!folder.exists() && read_pending(&folder).is_none());
        for _ in 0..2 {
            write_pending(&folder, &pending).unwrap();
        }
        let found = read_pending(&folder).unwrap();
        assert_eq!((&found.name, &found.parameters), (&pending.name, &pending.parameters));
        assert_eq!(found.key.pkcs8_der(), pending.key.pkcs8_der());
        let mode = |path: &str| fs::metadata(run.path().join(path)).unwrap().permissions().mode() & 0o7777;
        assert_eq!((mode("tls"), mode("tls/node"), mode(&format!("tls/node/{PENDING_FILE}"))), (0o755, 0o750, 0o600));
        clear_pending(&folder);
        assert_eq!(fs::read(folder.join(PENDING_FILE)).unwrap(), b"");
        assert!(read_pending(&folder).is_none());
    }

    #[test]
    fn missing_run_folder_and_invalid_file_give_none() {
        let root = tempfile::tempdir().unwrap();
        let key = pki::generate_key(KeyAlgorithm::default()).unwrap();
        let pending = PendingRequest { name: "a".to_owned(), parameters: "b".to_owned(), key };
        write_pending(&root.path().join("run/tls/node"), &pending).unwrap();
        assert!(!root.path().join("run").exists());
        for content in ["a", "a\n", "a\nb\n", "a\nb\n-----BEGIN PRIVATE KEY-----\n"] {
            fs::write(root.path().join(PENDING_FILE), content).unwrap();
            assert!(read_pending(root.path()).is_none(), "{content:?}");
        }
    }

    #[test]
    fn only_a_small_clock_skew_is_waited_for() {
        let soon = SystemTime::now() + Duration::from_millis(30);
        block_on(wait_until_valid(soon)).unwrap();
        assert!(SystemTime::now() >= soon);
        let late = SystemTime::now() + MAX_CLOCK_SKEW + Duration::from_secs(60);
        block_on(wait_until_valid(late)).unwrap();
        assert!(SystemTime::now() < late);
    }

    #[test]
    fn invalid_base64_is_no_empty_certificate() {
        let check = |encoded: &str, want: (&str, &str)| {
            let error = certificates("r", "ca", encoded).unwrap_err();
            assert_eq!((error.reason().name(), error.to_string().as_str()), want);
        };
        check("%", ("CertificateInvalid", "the ca of CertificateRequest r is not valid base64"));
        check("", ("CertificateMissing", "the ca of CertificateRequest r cannot be read"));
    }

    #[test]
    fn conditions_determine_the_decision() {
        let check = |conditions: Value, certificate: &str, want: Result<Option<&str>, (&str, &str, bool)>| {
            let status = json!({"conditions": conditions, "certificate": certificate});
            let found = pending_cause("r", &serde_json::from_value(status).unwrap());
            let found = found.as_ref().map(Option::as_deref);
            let found = found.map_err(|error| (error.reason().name(), error.to_string(), error.is_retryable()));
            let want = want.map_err(|(reason, message, is_retryable)| (reason, message.to_owned(), is_retryable));
            assert_eq!(found, want);
        };
        let one = |kind: &str, status: &str, reason: &str| json!({"type": kind, "status": status, "reason": reason, "message": "by policy"});
        check(json!([]), "", Ok(Some("the request has no conditions yet")));
        check(json!([one("Ready", "False", "Pending")]), "", Ok(Some("by policy")));
        check(json!([one("Ready", "True", "Issued")]), "x", Ok(None));
        check(json!([one("Ready", "True", "Issued")]), "", Ok(Some("by policy")));
        let failed = "CertificateRequest r is Failed: by policy";
        check(json!([one("Ready", "False", "Failed")]), "", Err(("CertificateRequestFailed", failed, true)));
        let denied = json!([one("Ready", "False", "Denied"), one("Denied", "True", "policy")]);
        check(denied, "", Err(("CertificateRequestDenied", "CertificateRequest r is Denied: by policy", false)));
        let invalid = "CertificateRequest r is InvalidRequest: by policy";
        check(json!([one("InvalidRequest", "True", "x")]), "x", Err(("CertificateRequestInvalid", invalid, false)));
    }
}
