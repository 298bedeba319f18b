//! The sources of certificates, one file for each.
//!
//! This file does I/O.

pub(super) mod small_file;
pub(super) mod mounted;
pub(super) mod local_ca;
pub(super) mod signer;
pub(super) mod cert_manager;

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use crate::base::disk::{DiskError, DiskStep, SymlinkHandling};
use crate::base::{HasReason, Reason, ReportedError, disk};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::leaf_spec::LeafSpec;
use crate::certificates::signer_api::SignerApiResponse;
use crate::pki::{Certificate, PkiError, SignError};

/// Why a source provides no certificate.
pub type SourceError = ReportedError;

pub(crate) const STORE_FOLDER_MODE: u32 = 0o750;

pub trait BundleSource: Send + Sync {
    /// Describes what [`fetch`](Self::fetch) would do, for `kraftlet explain`. Has no side effects.
    fn describe(&self) -> String;

    /// Reads or issues the certificate for `spec`. `now` is the time of issue.
    fn fetch(&self, spec: &LeafSpec, now: SystemTime) -> Result<CertificateBundle, SourceError>;

    /// The files that [`fetch`](Self::fetch) reads. When one changes, the certificate has to be fetched again.
    fn files(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Whether each [`fetch`](Self::fetch) issues a new leaf. Other sources read files that another program renews;
    /// when their leaf is due, kraftlet can only wait.
    fn issues_new_leaves(&self) -> bool {
        true
    }

    /// Whether [`fetch`](Self::fetch) would create a CA. This must not happen before a plan that may be refused.
    fn would_create_ca(&self) -> bool {
        false
    }

    /// The trust anchors for an installed leaf that is kept although the source issues new ones. `None` if the
    /// source does not issue, or has not issued yet. Creates nothing.
    fn current_anchors(&self, _spec: &LeafSpec) -> Result<Option<Vec<Certificate>>, SourceError> {
        Ok(None)
    }

    /// Replaces the trust anchors that the signer's client has cached.
    fn refresh_anchors(&self) -> Result<(), SourceError> {
        Ok(())
    }

    /// The CAs above the trust anchors that only clients get, as the source has named them last. Sends no request.
    fn client_roots(&self) -> Vec<Certificate> {
        Vec::new()
    }
}

fn key_error(error: PkiError) -> SourceError {
    SourceError::retryable(error.reason(), "cannot generate a key for the certificate").with_source(&error)
}

fn csr_error(error: SignError) -> SourceError {
    SourceError::new(error.reason(), "cannot create a certificate signing request").with_source(&error)
}

fn disk_error(error: DiskError, message: &str) -> SourceError {
    SourceError::new(error.reason(), message).with_source(&error).retryable_if(error.is_retryable())
}

/// Usually the process has no file descriptors or memory left.
fn runtime_error(error: io::Error) -> SourceError {
    SourceError::retryable(Reason::RuntimeFailed, "cannot start the async runtime").with_source(&error)
}

/// Runs `future` to completion on a runtime that ends with this call, without waiting for unfinished DNS lookups.
///
/// Sources are synchronous, because they read files and generate keys, and `init` has no runtime. The sidecar's runtime
/// is not used either: a hanging data disk can occupy its blocking threads, and a renewal must still resolve names
/// then. With a runtime that stays, idle connections would stay open for the weeks between two renewals.
fn block_on<T>(future: impl Future<Output = T>) -> io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build()?;
    let output = runtime.block_on(future);
    runtime.shutdown_background();
    Ok(output)
}

/// The response that [`cache_anchors`] has written, and its age. The age is `None` if the clock was set back.
fn cached_anchors(folder: &Path, name: &str) -> (Option<SignerApiResponse>, Option<Duration>) {
    let path = folder.join(name);
    let written_at = fs::metadata(&path).and_then(|metadata| metadata.modified()).ok();
    let bytes = disk::read(&path, SymlinkHandling::Refuse, small_file::MAX_BYTES).ok();
    let cached = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    (cached, written_at.and_then(|at| SystemTime::now().duration_since(at).ok()))
}

/// Caches a response without its certificate beside the stores, so that the source is not queried at each check. Before
/// the first installation the folder does not exist, and nothing is written. If writing fails, the source is queried
/// again next time.
fn cache_anchors(folder: &Path, name: &str, signed: SignerApiResponse) {
    let cached = SignerApiResponse { certificate_chain: String::new(), ..signed };
    if let (true, Ok(bytes)) = (folder.is_dir(), serde_json::to_vec(&cached)) {
        let _ = disk::apply([&DiskStep::replace(folder.join(name), bytes, 0o644)]);
    }
}
