//! Reads and writes the folder of an application, and queries the signer for its content.
//!
//! This file does I/O.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::base::disk::{DiskStep, FileContent, SymlinkHandling};
use crate::base::{HasReason, Reason, ReportedError, disk};
use crate::certificates::{CertificateBundle, ClientAccess, InstalledStores, SignerClient, StoreFormat, StoreRole};
use crate::client_sidecar::files::{CA_FOLDER, ClientFiles, FILE_MODE, FOLDER_MODE, PASSWORD_FILE};
use crate::client_sidecar::renewal;
use crate::client_sidecar::renewal::ClientSchedule;
use crate::clients::{PresentedCertificate, SerialNumber};
use crate::health::ClientEngineState;
use crate::pki::StorePassword;
use crate::{certificates, pki, reload};

#[derive(Debug, Clone)]
pub(crate) struct ClientFolder {
    pub path: PathBuf,
    pub report_folder: PathBuf,
}

/// What the folder has.
#[derive(Debug, Clone)]
pub(crate) struct InstalledClient {
    pub bundle: CertificateBundle,
    pub record: ClientRecord,
}

/// What the sidecar reports, and cannot read from the stores after a restart.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct ClientRecord {
    format: u32,
    pub cluster: String,
    /// The oldest comes first.
    pub serials: Vec<SerialNumber>,
}

const RECORD_FORMAT: u32 = 1;

/// With leaves of a day, those of more than a year.
const MAX_SERIALS: usize = 1000;

/// For the sidecar's own files.
const STATE_FOLDER: &str = ".state";

const RECORD_FILE: &str = "client.json";

/// As much as a response of the signer.
const MAX_FILE_BYTES: u64 = 2 * 1024 * 1024;

impl ClientFolder {
    pub(crate) fn state_folder(&self) -> PathBuf {
        self.path.join(STATE_FOLDER)
    }

    /// `None` if a file is missing or damaged. Then a new leaf replaces all of them.
    pub(crate) fn read(&self) -> Option<InstalledClient> {
        let bundle = certificates::read_installed(&self.stores(&StoreFormat::Pem), &StoreFormat::Pem)?;
        let record: ClientRecord = serde_json::from_slice(&read_file(&self.state_folder().join(RECORD_FILE))?).ok()?;
        (record.format == RECORD_FORMAT).then_some(InstalledClient { bundle, record })
    }

    /// Installs the present trust anchors, and a new leaf if one is needed or ordered. Blocks while the signer responds.
    pub(crate) fn refresh(
        &self,
        signer: &SignerClient,
        schedule: &ClientSchedule,
        installed: Option<InstalledClient>,
        is_renewal_ordered: bool,
    ) -> Result<InstalledClient, ReportedError> {
        apply(&[DiskStep::CreateDir { path: self.state_folder(), mode: FOLDER_MODE }])?;
        let now = SystemTime::now();
        let record = installed.as_ref().map(|installed| installed.record.clone()).unwrap_or_default();
        if let Some(InstalledClient { bundle, .. }) = installed
            && !is_renewal_ordered
            && !schedule.is_due(bundle.leaf().validity(), now)
        {
            let (anchors, access) = signer.fetch_client_trust()?;
            let bundle = bundle.with_anchors(anchors);
            if renewal::is_current(&bundle, &access, now) {
                return self.install(bundle, &access, record);
            }
        }
        let (bundle, access) = signer.fetch_client_certificate()?;
        // A leaf that Kafka would reject must not replace one that works.
        let valid_at = bundle.valid_time(now);
        pki::verify_chain(bundle.leaf(), bundle.intermediates(), bundle.anchors(), valid_at, None).map_err(
            |error| ReportedError::new(error.reason(), "the signer's certificate does not verify").with_source(&error),
        )?;
        self.install(bundle, &access, record)
    }

    pub(crate) fn engine_state(&self, bundle: &CertificateBundle) -> ClientEngineState {
        match reload::read_engine_report(&self.report_folder.join("status.jsonl")).map(Option::unwrap_or_default) {
            Ok(states) if states.is_empty() => ClientEngineState::NotUsed,
            Ok(states) if states.iter().all(|state| state.has_loaded(bundle)) => ClientEngineState::Current,
            Ok(_) | Err(_) => ClientEngineState::Outdated,
        }
    }

    fn install(
        &self,
        bundle: CertificateBundle,
        access: &ClientAccess,
        earlier: ClientRecord,
    ) -> Result<InstalledClient, ReportedError> {
        // OpenSSL follows a chain to its root, also if it trusts the intermediate CA.
        let roots = pki::parse_optional_pem(access.roots.as_bytes())?;
        let bundle = bundle.with_anchors(pki::with_roots(bundle.anchors(), &roots));
        let password = self.password()?;
        let files = ClientFiles {
            folder: &self.path,
            report_folder: &self.report_folder,
            bundle: &bundle,
            access,
            password: &password,
            installed_pkcs12: &self.stores(&StoreFormat::Pkcs12 { password: password.clone() }),
        };
        let record = earlier.with(&access.cluster, PresentedCertificate::of(bundle.leaf()).serial);
        let record_json = serde_json::json!(record).to_string();
        let steps = files.steps()?;
        apply(&steps)?;
        self.remove_former_cas(&steps)?;
        let record_step = DiskStep::replace(self.state_folder().join(RECORD_FILE), record_json, FILE_MODE);
        apply(&[record_step, files.revision_step()])?;
        Ok(InstalledClient { bundle, record })
    }

    /// It stays the same as long as the pod exists, because an application reads it once.
    fn password(&self) -> Result<StorePassword, ReportedError> {
        let text = match read_file(&self.path.join(PASSWORD_FILE)) {
            Some(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            None => pki::random_hex().map_err(|error| ReportedError::retryable(error.reason(), error))?,
        };
        StorePassword::new(Zeroizing::new(text))
    }

    fn stores(&self, format: &StoreFormat) -> InstalledStores {
        let read = |store| read_file(&self.path.join(format.file_name(store))).map(FileContent);
        InstalledStores { keystore: read(StoreRole::Keystore), truststore: read(StoreRole::Truststore) }
    }

    #[expect(clippy::disallowed_methods, reason = "only the sidecar can write to this folder")]
    fn remove_former_cas(&self, steps: &[DiskStep]) -> Result<(), ReportedError> {
        let folder = self.path.join(CA_FOLDER);
        let is_planned =
            |file: &Path| steps.iter().any(|step| matches!(step, DiskStep::ReplaceFile { path, .. } if path == file));
        let remove = || -> io::Result<()> {
            for entry in fs::read_dir(&folder)? {
                let file = entry?.path();
                if !is_planned(&file) {
                    fs::remove_file(file)?;
                }
            }
            Ok(())
        };
        remove().map_err(|error| {
            let message = format!("cannot remove the old CAs from {}", folder.display());
            ReportedError::retryable(Reason::ClientFilesNotWritten, message).with_source(&error)
        })
    }
}

impl ClientRecord {
    fn with(self, cluster: &str, serial: SerialNumber) -> Self {
        let mut serials = self.serials;
        if serials.last() != Some(&serial) {
            serials.push(serial);
        }
        serials.drain(..serials.len().saturating_sub(MAX_SERIALS));
        Self { format: RECORD_FORMAT, cluster: cluster.to_owned(), serials }
    }
}

/// Files that have their content are left alone, so that nothing is reloaded without a change.
fn apply(steps: &[DiskStep]) -> Result<(), ReportedError> {
    let is_needed = |step: &&DiskStep| match step {
        DiskStep::ReplaceFile { path, content, .. } => read_file(path).is_none_or(|found| found != content.0),
        DiskStep::CreateDir { .. } | DiskStep::SyncDir { .. } => true,
    };
    disk::apply(steps.iter().filter(is_needed)).map_err(|error| {
        ReportedError::retryable(Reason::ClientFilesNotWritten, "cannot write the client's files").with_source(&error)
    })
}

fn read_file(path: &Path) -> Option<Zeroizing<Vec<u8>>> {
    disk::read(path, SymlinkHandling::Refuse, MAX_FILE_BYTES).ok()
}
