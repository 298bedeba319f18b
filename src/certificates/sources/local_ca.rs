//! The `localCa` source: a CA in a folder, for a single machine such as a demo, a test or a laptop.
//!
//! `ca.key` contains the key and the certificate of the CA in one PEM file, so that one never exists without the
//! other. `ca.crt` is a copy of the certificate for people and clients, and is created again if it is missing. An
//! existing CA (`ca.crt`, and a `ca.key` that contains only the key) is used unchanged. An incomplete CA is never
//! replaced: a new CA would cut off every node that trusts the old one.
//!
//! This file does I/O.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use nix::fcntl::Flock;
use tokio::time::{sleep, timeout};

use crate::base::disk::DiskStep;
use crate::base::{HasReason, Reason, ReportedError, disk, error_chain};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::leaf_spec::LeafSpec;
use crate::certificates::sources::small_file::SmallFileError;
use crate::certificates::sources::{BundleSource, SourceError, block_on, disk_error, small_file};
use crate::pki;
use crate::pki::{
    Certificate, CertificateAuthority, KeyAlgorithm, LeafRequest, MAX_BACKDATED_BY, MAX_LIFETIME, PkiError, PrivateKey,
    SignError,
};

#[derive(Debug, Clone)]
pub struct LocalCa {
    folder: PathBuf,
    lock_timeout: Duration,
}

/// A CA with its trust anchors: its own certificate, then the others in `ca.crt`.
type LoadedCa = (CertificateAuthority, Vec<Certificate>);

/// The maximum, so that the CA of a test machine never needs a rotation.
const CA_LIFETIME: Duration = MAX_LIFETIME;

/// Creating a CA takes milliseconds. A process that holds the lock for longer is stopped or blocked.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);

impl LocalCa {
    /// The folder and its parents are created together with the CA.
    pub fn new(folder: impl Into<PathBuf>) -> Self {
        Self { folder: folder.into(), lock_timeout: LOCK_TIMEOUT }
    }

    /// Loads the CA, or creates it if there is none. The lock lets only one process at a time do this.
    fn load_or_create(&self, now: SystemTime) -> Result<LoadedCa, SourceError> {
        write(&disk::create_dir_steps(&self.folder, 0o700))?;
        let _lock = self.lock()?;
        let (ca, anchors) = self.load()?.map_or_else(|| self.create(now), Ok)?;
        let (copy_path, _) = self.paths();
        if !copy_path.exists() {
            write(&[DiskStep::replace(copy_path, pki::certificate_pem(ca.certificate()), 0o644)])?;
        }
        Ok((ca, anchors))
    }

    /// The lock is on the folder itself and ends with the file handle, so no lock file remains. A blocking call would
    /// have no timeout, and each attempt would leave a waiting thread.
    fn lock(&self) -> Result<Flock<fs::File>, SourceError> {
        let wait = async {
            loop {
                match disk::lock_dir(&self.folder) {
                    Ok(Some(lock)) => return Ok(lock),
                    Ok(None) => sleep(LOCK_RETRY_DELAY).await,
                    Err(error) => {
                        let failed = SourceError::new(Reason::CaFolderLockFailed, error_chain(&error));
                        return Err(failed.retryable_if(error.is_retryable()));
                    }
                }
            }
        };
        let locked = block_on(async { timeout(self.lock_timeout, wait).await }).map_err(|error| {
            let message = "cannot start the runtime that waits for the lock of the CA folder";
            SourceError::retryable(Reason::CaFolderLockFailed, message).with_source(&error)
        })?;
        locked.unwrap_or_else(|_| {
            let (folder, waited_s) = (self.folder.display(), self.lock_timeout.as_secs());
            let message = format!("the CA folder {folder} has been locked by another process for {waited_s} s");
            Err(SourceError::retryable(Reason::CaFolderLocked, message))
        })
    }

    /// Reads the CA in the folder; `None` if there is none.
    fn load(&self) -> Result<Option<LoadedCa>, SourceError> {
        let (certificate_path, key_path) = self.paths();
        let (certificate_file, key_file) = (certificate_path.display(), key_path.display());
        let public = match small_file::read(&certificate_path) {
            Ok(bytes) => pki::parse_public_pem(&bytes).map_err(invalid_certificate(&certificate_path))?,
            Err(SmallFileError::Missing) => Vec::new(),
            Err(error) => return Err(error.at(&certificate_path)),
        };
        let secret = match small_file::read(&key_path) {
            Ok(bytes) => bytes,
            Err(SmallFileError::Missing) if public.is_empty() => return Ok(None),
            Err(SmallFileError::Missing) => {
                let message =
                    format!("{certificate_file} exists but {key_file} does not: restore the key from a backup");
                return Err(SourceError::new(Reason::CaKeyMissing, message));
            }
            Err(error) => return Err(error.at(&key_path)),
        };
        let key = PrivateKey::from_pem(&secret)
            .map_err(|error| error.context(format!("{key_file} contains no usable key")))?;
        let beside_key = pki::parse_optional_pem(&secret).map_err(invalid_certificate(&key_path))?;
        let certificate = match (beside_key.into_iter().next(), public.first()) {
            (None, None) => {
                let found = format!("{key_file} contains no certificate and {certificate_file} does not exist");
                return Err(SourceError::new(
                    Reason::CaCertificateMissing,
                    format!("{found}: restore the certificate from a backup"),
                ));
            }
            (Some(own), Some(copy)) if own != *copy => {
                let message = format!("the certificate in {certificate_file} differs from the one in {key_file}");
                return Err(SourceError::new(Reason::CaFilesMismatch, message));
            }
            (Some(own), _) => own,
            (None, Some(certificate)) => certificate.clone(),
        };
        let anchors = if public.is_empty() { vec![certificate.clone()] } else { public };
        let ca = CertificateAuthority::new(certificate, key).map_err(|error| self.cannot_sign(error))?;
        Ok(Some((ca, anchors)))
    }

    fn create(&self, now: SystemTime) -> Result<LoadedCa, SourceError> {
        let key = pki::generate_key(KeyAlgorithm::default()).map_err(|error| self.cannot_issue(error))?;
        let serial = pki::random_serial().map_err(|error| self.cannot_issue(error))?;
        // A unique name: verifiers find a CA by name first, and would report an invalid signature if another CA had
        // the same name.
        let name = format!("kraftlet CA {}", serial.short());
        let ca = CertificateAuthority::self_signed(&name, key, serial, CA_LIFETIME, now)
            .map_err(|error| self.cannot_sign(error))?;
        let (_, key_path) = self.paths();
        let mut secret = pki::keystore_pem(ca.key(), [ca.certificate()]);
        write(&[DiskStep::replace(key_path, std::mem::take(&mut *secret), 0o600)])?;
        let anchors = vec![ca.certificate().clone()];
        Ok((ca, anchors))
    }

    /// The certificate is not a CA certificate, or does not match the key.
    fn cannot_sign(&self, error: SignError) -> SourceError {
        let message = format!("the CA in {} cannot be used", self.folder.display());
        SourceError::new(error.reason(), message).with_source(&error)
    }

    fn cannot_issue(&self, error: PkiError) -> SourceError {
        let message = format!("the CA in {} cannot issue a certificate", self.folder.display());
        SourceError::retryable(error.reason(), message).with_source(&error)
    }

    fn paths(&self) -> (PathBuf, PathBuf) {
        (self.folder.join("ca.crt"), self.folder.join("ca.key"))
    }
}

impl BundleSource for LocalCa {
    fn describe(&self) -> String {
        let folder = self.folder.display();
        format!("issue a certificate from the CA in {folder} (ca.crt, ca.key), and create the CA if there is none")
    }

    fn fetch(&self, spec: &LeafSpec, now: SystemTime) -> Result<CertificateBundle, SourceError> {
        let (ca, anchors) = self.load_or_create(now)?;
        let key = pki::generate_key(spec.key_algorithm()).map_err(|error| self.cannot_issue(error))?;
        let leaf_request = LeafRequest {
            public_key_info: &pki::public_key_info(&key).map_err(|error| self.cannot_sign(error))?,
            common_name: spec.common_name(),
            hosts: &spec.hosts_below(anchors.iter().chain([ca.certificate()]), |_| true),
            lifetime: spec.lifetime(),
            backdated_by: MAX_BACKDATED_BY,
        };
        let serial = pki::random_serial().map_err(|error| self.cannot_issue(error))?;
        let leaf = ca.sign(&leaf_request, serial, now).map_err(|error| self.cannot_sign(error))?;
        Ok(CertificateBundle::new(key, leaf, Vec::new(), spec.all_anchors(anchors)))
    }

    fn files(&self) -> Vec<PathBuf> {
        let (certificate, key) = self.paths();
        vec![certificate, key]
    }

    fn would_create_ca(&self) -> bool {
        !self.files().iter().any(|file| file.exists())
    }

    fn current_anchors(&self, spec: &LeafSpec) -> Result<Option<Vec<Certificate>>, SourceError> {
        if !self.folder.exists() {
            return Ok(None);
        }
        let _lock = self.lock()?;
        Ok(self.load()?.map(|(_, anchors)| spec.all_anchors(anchors)))
    }
}

fn invalid_certificate(path: &Path) -> impl FnOnce(ReportedError) -> SourceError {
    move |error| error.context(format!("{} contains no usable certificate", path.display()))
}

fn write(steps: &[DiskStep]) -> Result<(), SourceError> {
    disk::apply(steps).map_err(|error| disk_error(error, "the CA cannot be stored"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::base::HasReason;
    use crate::pki::{ExtendedKeyUsage, testing};

    fn spec() -> LeafSpec {
        let hosts = ["kafka-0.kafka", "10.0.0.1"].map(|host| host.parse().unwrap());
        LeafSpec::new("demo-node", hosts, KeyAlgorithm::default(), testing::days(30)).unwrap()
    }

    fn fetch(source: &LocalCa) -> CertificateBundle {
        source.fetch(&spec(), testing::now()).unwrap()
    }

    /// The reason, and whether a retry may succeed.
    fn fetch_error(source: &LocalCa) -> (&'static str, bool) {
        let error = source.fetch(&spec(), testing::now()).unwrap_err();
        (error.reason().name(), error.is_retryable())
    }

    fn write(path: PathBuf, content: &str) {
        disk::apply([&DiskStep::replace(path, content, 0o644)]).unwrap();
    }

    fn set_aside(path: &Path) {
        fs::rename(path, path.with_extension("aside")).unwrap();
    }

    #[test]
    fn first_fetch_creates_ca_and_later_ones_use_it() {
        let home = tempfile::tempdir().unwrap();
        let source = LocalCa::new(home.path().join("ca"));
        assert_eq!(source.current_anchors(&spec()).unwrap(), None);
        assert!(source.would_create_ca());
        let (first, second) = (fetch(&source), fetch(&source));
        assert_eq!(first.anchors(), second.anchors());
        assert!(!source.would_create_ca());
        assert_eq!(source.current_anchors(&spec()).unwrap().unwrap(), first.anchors());
        assert_ne!(first.key().public_key(), second.key().public_key());
        for bundle in [&first, &second] {
            for usage in [ExtendedKeyUsage::ServerAuth, ExtendedKeyUsage::ClientAuth] {
                pki::verify_chain(bundle.leaf(), &[], bundle.anchors(), testing::now(), Some(usage)).unwrap();
            }
            assert!(bundle.key().matches(bundle.leaf()));
            assert_eq!(bundle.leaf().subject(), "CN=demo-node");
        }
        let mode = |path: PathBuf| fs::metadata(path).unwrap().permissions().mode() & 0o7777;
        let (certificate, key) = source.paths();
        assert_eq!((mode(home.path().join("ca")), mode(certificate), mode(key)), (0o700, 0o644, 0o600));
        assert_eq!(fs::read_dir(home.path().join("ca")).unwrap().count(), 2);
        let ca = &first.anchors()[0];
        assert!(ca.subject().starts_with("CN=kraftlet CA "), "{}", ca.subject());
        assert_eq!(ca.not_after(), testing::now() + testing::days(3650));
    }

    #[test]
    fn concurrent_fetches_create_one_ca() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("ca");
        let anchors: Vec<Vec<Certificate>> = std::thread::scope(|scope| {
            let begin = || fetch(&LocalCa::new(&folder)).anchors().to_vec();
            let running: Vec<_> = (0..12).map(|_| scope.spawn(begin)).collect();
            running.into_iter().map(|one| one.join().unwrap()).collect()
        });
        assert!(anchors.iter().all(|found| found.len() == 1 && *found == anchors[0]));
    }

    #[test]
    fn missing_copy_of_ca_certificate_is_restored() {
        let home = tempfile::tempdir().unwrap();
        let source = LocalCa::new(home.path().join("ca"));
        let before = fetch(&source);
        let (certificate, _) = source.paths();
        let copy = fs::read(&certificate).unwrap();
        set_aside(&certificate);
        write(home.path().join("ca/ca.key.tmp"), "half a k");
        // A missing copy does not mean that a CA would have to be created.
        assert!(!source.would_create_ca());
        assert_eq!(fetch(&source).anchors(), before.anchors());
        assert_eq!(fs::read(&certificate).unwrap(), copy);
    }

    #[test]
    fn incomplete_ca_is_refused_and_never_replaced() {
        let home = tempfile::tempdir().unwrap();
        let source = LocalCa::new(home.path());
        fetch(&source);
        let (certificate, key) = source.paths();
        let (whole_certificate, whole_key) =
            (fs::read_to_string(&certificate).unwrap(), fs::read_to_string(&key).unwrap());
        let key_alone = whole_key.split_inclusive("-----END PRIVATE KEY-----\n").next().unwrap();

        set_aside(&key);
        assert!(!source.would_create_ca());
        assert_eq!(fetch_error(&source), ("CaKeyMissing", false));
        assert_eq!(fs::read_to_string(&certificate).unwrap(), whole_certificate);
        assert!(!key.exists());

        set_aside(&certificate);
        write(key.clone(), key_alone);
        assert_eq!(fetch_error(&source), ("CaCertificateMissing", false));
        assert!(!certificate.exists());

        write(key.clone(), &whole_key);
        write(certificate.clone(), &pki::certificate_pem(&testing::root("other").certificate));
        assert_eq!(fetch_error(&source), ("CaFilesMismatch", false));

        write(key.clone(), key_alone);
        assert_eq!(fetch_error(&source), ("CaKeyMismatch", false));

        write(key.clone(), &whole_key[..100]);
        assert_eq!(fetch_error(&source), ("KeyInvalid", false));
        write(key.clone(), "");
        assert_eq!(fetch_error(&source), ("FileEmpty", true));
    }

    #[test]
    fn existing_ca_is_used_with_all_its_anchors() {
        let home = tempfile::tempdir().unwrap();
        let root = testing::root("existing root");
        let middle = root.sign(testing::ca_params("existing CA"));
        let both = [&middle, &root].map(|issued| pki::certificate_pem(&issued.certificate)).concat();
        write(home.path().join("ca.crt"), &both);
        write(home.path().join("ca.key"), &middle.key_pair.serialize_pem());
        let bundle = fetch(&LocalCa::new(home.path()));
        assert_eq!(bundle.leaf().issuer(), "CN=existing CA");
        assert_eq!(bundle.anchors(), [middle.certificate, root.certificate]);
    }

    #[test]
    fn leaf_certificate_cannot_be_the_ca() {
        let home = tempfile::tempdir().unwrap();
        let leaf = testing::root("ca").sign(testing::leaf_params("node", &["a"]));
        write(home.path().join("ca.crt"), &pki::certificate_pem(&leaf.certificate));
        write(home.path().join("ca.key"), &leaf.key_pair.serialize_pem());
        assert_eq!(fetch_error(&LocalCa::new(home.path())), ("CaCertificateInvalid", false));
    }

    #[test]
    fn locked_folder_is_reported_and_not_changed() {
        let home = tempfile::tempdir().unwrap();
        let held = fs::File::open(home.path()).unwrap();
        held.lock().unwrap();
        let source = LocalCa { folder: home.path().to_owned(), lock_timeout: Duration::ZERO };
        assert_eq!(fetch_error(&source), ("CaFolderLocked", true));
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 0);
        // A thread that still waited for the lock would have the folder open.
        let folder = home.path().canonicalize().unwrap();
        let open = fs::read_dir("/proc/self/fd").unwrap().filter_map(|file| fs::read_link(file.unwrap().path()).ok());
        assert_eq!(open.filter(|target| *target == folder).count(), 1);
    }

    #[test]
    fn error_names_folder_that_cannot_be_created() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("file").join("ca");
        fs::write(home.path().join("file"), "in the way").unwrap();
        let error = LocalCa::new(&folder).fetch(&spec(), testing::now()).unwrap_err();
        let want = format!("the CA cannot be stored: cannot create directory {}: ", folder.display());
        assert!(error_chain(&error).starts_with(&want) && !error.is_retryable(), "{error:?}");
    }
}
