//! A folder that another program fills with `tls.crt`, `tls.key` and `ca.crt`, the names used by cert-manager,
//! KubeDB and `kubectl create secret tls`.
//!
//! This file does I/O.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::leaf_spec::LeafSpec;
use crate::certificates::sources::small_file::{MAX_READS, ReadFile, SmallFileError, SmallFileResult};
use crate::certificates::sources::{BundleSource, SourceError, small_file};
use crate::pki;
use crate::pki::PrivateKey;

/// The additional trust anchors of a specification are added to those in `ca.crt`.
#[derive(Debug, Clone)]
pub struct MountedFolder {
    folder: PathBuf,
    /// The names of the files. Key and chain can be in one file.
    chain: &'static str,
    key: &'static str,
    anchors: &'static str,
}

impl MountedFolder {
    /// If the specification has additional trust anchors, `ca.crt` can be missing or empty. cert-manager leaves it
    /// empty if the issuer provides no CA, and it is not a safe source of trust anchors otherwise
    /// (cert-manager#5851).
    pub fn new(folder: impl Into<PathBuf>) -> Self {
        Self { folder: folder.into(), chain: "tls.crt", key: "tls.key", anchors: "ca.crt" }
    }

    /// The volume of a pod certificate (KEP-4317). The kubelet generates the key, has the signer issue and renew the
    /// certificate, and writes both into one file. `ca.crt` is from a ClusterTrustBundle in the same volume, so that
    /// both files are always replaced together. If the bundle is optional, the file is empty until the bundle exists.
    pub fn pod_certificate(folder: impl Into<PathBuf>) -> Self {
        Self { chain: "bundle.pem", key: "bundle.pem", ..Self::new(folder) }
    }

    fn names(&self) -> Vec<&'static str> {
        let mut names = vec![self.chain, self.key, self.anchors];
        names.dedup();
        names
    }

    fn has_java_store(&self) -> bool {
        let is_store = |path: PathBuf| path.extension().is_some_and(|kind| kind == "jks" || kind == "p12");
        let mut entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        !self.folder.join(self.chain).exists() && entries.any(|entry| is_store(entry.path()))
    }

    fn read_files(&self, spec: &LeafSpec, read: &mut ReadFile<'_>) -> Result<CertificateBundle, SourceError> {
        let [chain, key, ca] = [self.chain, self.key, self.anchors].map(|name| self.folder.join(name));
        let mut errors = Vec::new();
        let chain = parse(&chain, read(&chain), pki::parse_pem).map_err(|error| errors.push(error)).ok();
        let key = parse(&key, read(&key), PrivateKey::from_pem).map_err(|error| errors.push(error)).ok();
        let anchors = match (read(&ca), spec.anchors_without_ca(chain.as_deref().unwrap_or_default())) {
            (Err(SmallFileError::Missing | SmallFileError::Empty), Some(anchors)) => Ok(anchors),
            // If other files are missing too, the Secret does not exist yet, and a missing CA has no meaning.
            (Err(error @ (SmallFileError::Missing | SmallFileError::Empty)), None) if errors.is_empty() => {
                let message = format!(
                    "{} {error}: put a CA certificate in it or, if the issuer provides none (ACME, Vault), in a file \
                     listed in the setting certificates.<name>.trust (mount a ConfigMap, a trust-manager Bundle or a \
                     ClusterTrustBundle in Kafka's container)",
                    ca.display()
                );
                Err(SourceError::retryable(error.reason(), message))
            }
            (content, _) => parse(&ca, content, pki::parse_public_pem),
        };
        let anchors = anchors.map_err(|error| errors.push(error)).unwrap_or_default();
        let anchors = spec.all_anchors(spec.without_roots(chain.as_deref().unwrap_or_default(), anchors));
        // Key and chain may be in one file, whose error is reported once.
        errors.dedup_by_key(|error| error.to_string());
        let bundle =
            key.zip(chain).and_then(|(key, chain)| CertificateBundle::from_unordered_chain(key, chain, anchors));
        bundle.filter(|_| errors.is_empty()).ok_or_else(|| {
            // The errors of all files are combined. The reason is that of the first one.
            let reason = errors.first().map_or(Reason::FileMissing, SourceError::reason);
            let messages: Vec<String> = errors.iter().map(ToString::to_string).collect();
            let mut message = format!("certificate folder {}: {}", self.folder.display(), messages.join("; "));
            if self.has_java_store() {
                message += "; export your keystore as PEM files, as in \"Keep your keystores\" in docs/reference/conversion.md";
            }
            SourceError::new(reason, message).retryable_if(errors.iter().all(SourceError::is_retryable))
        })
    }
}

impl BundleSource for MountedFolder {
    fn describe(&self) -> String {
        let names = self.names();
        let (last, others) = names.split_last().unwrap_or((&"", &[]));
        format!("read {} and {last} from {}", others.join(", "), self.folder.display())
    }

    fn fetch(&self, spec: &LeafSpec, _now: SystemTime) -> Result<CertificateBundle, SourceError> {
        small_file::read_together(|read| self.read_files(spec, read)).unwrap_or_else(|| {
            let folder = self.folder.display();
            let message = format!("certificate folder {folder} changed {MAX_READS} times while it was read");
            Err(SourceError::retryable(Reason::CertificateFolderChanging, message))
        })
    }

    fn files(&self) -> Vec<PathBuf> {
        self.names().into_iter().map(|name| self.folder.join(name)).collect()
    }

    fn issues_new_leaves(&self) -> bool {
        false
    }
}

fn parse<T>(
    path: &Path,
    content: SmallFileResult,
    parse: fn(&[u8]) -> Result<T, ReportedError>,
) -> Result<T, SourceError> {
    let bytes = content.map_err(|error| error.at(path))?;
    parse(&bytes)
        .map_err(|error| SourceError::new(error.reason(), format!("{}: {}", path.display(), error_chain(&error))))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;
    use crate::base::HasReason;
    use crate::base::disk::{DiskStep, apply};
    use crate::pki::testing::TestCertificate;
    use crate::pki::{KeyAlgorithm, certificate_pem, keystore_pem, testing};

    fn spec() -> LeafSpec {
        let hosts = ["a".parse().unwrap()];
        LeafSpec::new("node", hosts, KeyAlgorithm::default(), testing::days(1)).unwrap()
    }

    fn write(folder: &Path, name: &str, content: &str) {
        apply([&DiskStep::replace(folder.join(name), content, 0o644)]).unwrap();
    }

    fn pem(certificates: &[&TestCertificate]) -> String {
        certificates.iter().map(|issued| certificate_pem(&issued.certificate)).collect()
    }

    /// Fills a folder with a valid key, its chain and its CA.
    fn filled(folder: &Path) -> (TestCertificate, TestCertificate, TestCertificate) {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let leaf = middle.sign(testing::leaf_params("node", &["a"]));
        write(folder, "tls.crt", &pem(&[&leaf, &middle]));
        write(folder, "tls.key", &leaf.key_pair.serialize_pem());
        write(folder, "ca.crt", &pem(&[&root]));
        (root, middle, leaf)
    }

    #[test]
    fn folder_gives_key_chain_and_all_anchors() {
        let home = tempfile::tempdir().unwrap();
        let (root, middle, leaf) = filled(home.path());
        let [old, third, fourth] = ["old", "third", "fourth"].map(testing::root);
        write(home.path(), "ca.crt", &pem(&[&root, &old, &root]));
        let source = MountedFolder::new(home.path());
        let spec = spec().with_further_anchors(pem(&[&third, &old]).as_bytes()).unwrap();
        let spec = spec.with_further_anchors(pem(&[&fourth]).as_bytes()).unwrap();
        let bundle = source.fetch(&spec, testing::now()).unwrap();
        assert_eq!((bundle.leaf(), bundle.intermediates()), (&leaf.certificate, &[middle.certificate][..]));
        assert!(bundle.key().matches(bundle.leaf()));
        let anchors = [&root, &old, &third, &fourth].map(|issued| issued.certificate.clone());
        assert_eq!(bundle.anchors(), anchors);
        assert_eq!(source.current_anchors(&spec).unwrap(), None);
    }

    #[test]
    fn all_unusable_files_are_reported_together() {
        let home = tempfile::tempdir().unwrap();
        let at = home.path().display().to_string();
        let check = |want: &str, reason, is_retryable| {
            let error = MountedFolder::new(home.path()).fetch(&spec(), testing::now()).unwrap_err();
            assert_eq!(error.to_string().replace(&at, "DIR"), format!("certificate folder DIR: {want}"));
            assert_eq!((error.reason().name(), error.is_retryable()), (reason, is_retryable));
        };
        check("DIR/tls.crt is missing; DIR/tls.key is missing; DIR/ca.crt is missing", "FileMissing", true);
        write(home.path(), "kafka.keystore.jks", "");
        let error = MountedFolder::new(home.path()).fetch(&spec(), testing::now()).unwrap_err();
        assert!(error.to_string().contains("Keep your keystores"), "{error}");
        filled(home.path());
        write(home.path(), "ca.crt", "");
        let advice = "put a CA certificate in it or, if the issuer provides none (ACME, Vault), in a file listed in \
            the setting certificates.<name>.trust (mount a ConfigMap, a trust-manager Bundle or a ClusterTrustBundle \
            in Kafka's container)";
        check(&format!("DIR/ca.crt is empty: {advice}"), "FileEmpty", true);
        fs::remove_file(home.path().join("ca.crt")).unwrap();
        check(&format!("DIR/ca.crt is missing: {advice}"), "FileMissing", true);
        fs::copy(home.path().join("tls.key"), home.path().join("ca.crt")).unwrap();
        check(
            "DIR/ca.crt: line 1: found a private key in a file of public certificates, expected certificates only",
            "PrivateKeyExposed",
            false,
        );
        write(home.path(), "ca.crt", "-----BEGIN CERTIFICATE-----\naGFsbG8=\n-----END CERTIFICATE-----\n");
        write(home.path(), "tls.key", include_str!("../../../tests/fixtures/keys/encrypted.pkcs8.pem"));
        write(home.path(), "tls.crt", "hello");
        let error = MountedFolder::new(home.path()).fetch(&spec(), testing::now()).unwrap_err();
        let text = error.to_string().replace(&at, "DIR");
        assert!(
            text.contains("DIR/tls.crt: no certificate found, expected BEGIN CERTIFICATE blocks in PEM format; "),
            "{text}"
        );
        assert!(text.contains("DIR/tls.key: the private key is encrypted: "), "{text}");
        assert!(
            text.contains("DIR/ca.crt: line 1: the certificate cannot be parsed: not an X.509 certificate: "),
            "{text}"
        );
        assert_eq!((error.reason().name(), error.is_retryable()), ("CertificateMissing", false));
    }

    #[test]
    fn files_of_a_pod_certificate_are_read_together() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("..2026_11_23");
        fs::create_dir(&data).unwrap();
        let root = testing::root("root");
        let leaf = root.sign(testing::leaf_params("events-node", &["kafka-0.events"]));
        let keystore = keystore_pem(&leaf.private_key(), [&leaf.certificate]);
        fs::write(data.join("bundle.pem"), &*keystore).unwrap();
        fs::write(data.join("ca.crt"), pem(&[&root])).unwrap();
        symlink("..2026_11_23", home.path().join("..data")).unwrap();
        for name in ["bundle.pem", "ca.crt"] {
            symlink(Path::new("..data").join(name), home.path().join(name)).unwrap();
        }
        let source = MountedFolder::pod_certificate(home.path());
        let hosts = vec!["kafka-0.events".parse().unwrap()];
        let spec = LeafSpec::new("events-node", hosts, KeyAlgorithm::default(), testing::days(1)).unwrap();
        let bundle = source.fetch(&spec, testing::now()).unwrap();
        assert!(bundle.key().matches(bundle.leaf()));
        assert_eq!((bundle.leaf(), bundle.anchors()), (&leaf.certificate, &[root.certificate.clone()][..]));
        assert!(!source.issues_new_leaves());
        fs::remove_file(data.join("bundle.pem")).unwrap();
        let missing = source.fetch(&spec, testing::now()).unwrap_err();
        assert_eq!(missing.to_string().matches("is missing").count(), 1, "{missing}");
        assert_eq!(source.files().len(), 2);
        assert!(source.describe().starts_with("read bundle.pem and ca.crt from "), "{}", source.describe());
    }

    #[test]
    fn additional_anchors_replace_missing_ca_file() {
        let home = tempfile::tempdir().unwrap();
        let (root, _, _) = filled(home.path());
        let spec = spec().with_further_anchors(pem(&[&root]).as_bytes()).unwrap();
        let source = MountedFolder::new(home.path());
        write(home.path(), "ca.crt", "");
        let bundle = source.fetch(&spec, testing::now()).unwrap();
        assert_eq!(bundle.anchors(), std::slice::from_ref(&root.certificate));
        fs::rename(home.path().join("ca.crt"), home.path().join("gone")).unwrap();
        assert_eq!(source.fetch(&spec, testing::now()).unwrap().anchors(), [root.certificate]);
    }

    /// Updates the volume as the kubelet does: a new folder, the link changed to it, the old folder deleted.
    fn update_volume(home: &Path, old: Option<tempfile::TempDir>) -> tempfile::TempDir {
        let generation = tempfile::Builder::new().prefix("..2026").tempdir_in(home).unwrap();
        filled(generation.path());
        let target = generation.path().file_name().unwrap();
        symlink(target, home.join("..data_tmp")).unwrap();
        fs::rename(home.join("..data_tmp"), home.join("..data")).unwrap();
        drop(old);
        generation
    }

    #[test]
    fn concurrent_update_never_mixes_two_versions() {
        let home = tempfile::tempdir().unwrap();
        let mut generation = update_volume(home.path(), None);
        for name in ["tls.crt", "tls.key", "ca.crt"] {
            symlink(Path::new("..data").join(name), home.path().join(name)).unwrap();
        }
        let source = MountedFolder::new(home.path());
        let done = AtomicBool::new(false);
        let read = thread::scope(|scope| {
            let reader = scope.spawn(|| {
                let mut read = 0;
                while !done.load(Ordering::Relaxed) || read == 0 {
                    match source.fetch(&spec(), testing::now()) {
                        Ok(bundle) => {
                            assert!(bundle.key().matches(bundle.leaf()));
                            let order = pki::check_chain_order(bundle.chain().chain(bundle.anchors()));
                            assert_eq!(order, Ok(()));
                            read += 1;
                        }
                        Err(error) => assert_eq!(error.reason().name(), "CertificateFolderChanging", "{error}"),
                    }
                }
                read
            });
            for _ in 0..60 {
                generation = update_volume(home.path(), Some(generation));
            }
            done.store(true, Ordering::Relaxed);
            reader.join().unwrap()
        });
        assert!(read > 0);
    }

    #[test]
    fn describe_has_no_side_effects() {
        let source = MountedFolder::new("/nowhere");
        assert_eq!(source.describe(), "read tls.crt, tls.key and ca.crt from /nowhere");
    }
}
