//! Plans the installation of a checked certificate, and decides whether the installed one can be kept.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::base::disk::{DiskStep, FileContent};
use crate::base::{Reason, ReportedError, check_size};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::leaf_spec::LeafSpec;
use crate::certificates::preflight;
use crate::certificates::renewal_task::StoreRole;
use crate::certificates::requirements::CertificateRequirements;
use crate::certificates::schedule::RenewalSchedule;
use crate::certificates::sources::STORE_FOLDER_MODE;
use crate::pki;
use crate::pki::{Certificate, Host, StorePassword};

/// The file format of the stores, as in `ssl.keystore.type`. Both have the same password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreFormat {
    Pem,
    Pkcs12 { password: StorePassword },
}

impl StoreFormat {
    pub fn file_name(&self, store: StoreRole) -> &'static str {
        match (self, store) {
            (Self::Pem, StoreRole::Keystore) => "keystore.pem",
            (Self::Pem, StoreRole::Truststore) => "truststore.pem",
            (Self::Pkcs12 { .. }, StoreRole::Keystore) => "keystore.p12",
            (Self::Pkcs12 { .. }, StoreRole::Truststore) => "truststore.p12",
        }
    }

    /// The file name of the backup of the last verified store, in the same folder.
    pub fn backup_name(&self, store: StoreRole) -> String {
        format!("last-good-{}", self.file_name(store))
    }
}

/// The installed stores; `None` for a store that does not exist or cannot be read.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct InstalledStores {
    pub keystore: Option<FileContent>,
    pub truststore: Option<FileContent>,
}

/// The steps that install `bundle`: the folder (its parent must exist), the truststore, then the keystore. So a
/// leaf is never installed before the trust anchors for its issuer.
///
/// The preflight check has decided that the bundle may be installed. PKCS12 stores contain a random salt, so an
/// installed store with the same content keeps its bytes, and equal bundles give equal files.
pub fn install_steps(
    bundle: &CertificateBundle,
    folder: &Path,
    format: &StoreFormat,
    installed: &InstalledStores,
) -> Result<Vec<DiskStep>, ReportedError> {
    let keystore = match (format, installed.keystore.as_ref().map(FileContent::bytes)) {
        // Moved, not copied, so that no copy of the key stays in memory; the step's content is wiped on drop.
        (StoreFormat::Pem, _) => std::mem::take(&mut *pki::keystore_pem(bundle.key(), bundle.chain())),
        (StoreFormat::Pkcs12 { password }, Some(same)) if is_keystore_of(bundle, same, password) => same.to_vec(),
        (StoreFormat::Pkcs12 { password }, _) => pki::keystore_pkcs12(bundle.key(), bundle.chain(), password)?,
    };
    let truststore = match (format, installed.truststore.as_ref().map(FileContent::bytes)) {
        (StoreFormat::Pem, _) => pki::truststore_pem(bundle.anchors()),
        (StoreFormat::Pkcs12 { password }, Some(same)) if is_truststore_of(bundle, same, password) => same.to_vec(),
        (StoreFormat::Pkcs12 { password }, _) => pki::truststore_pkcs12(bundle.anchors(), password)?,
    };
    // Each file of trust anchors has this limit, but their sum can exceed it. The agent could not read such a store.
    check_size("truststore", &truststore, pki::MAX_PEM_BYTES, Reason::CertificateTooLarge)?;
    Ok(vec![
        DiskStep::CreateDir { path: folder.to_owned(), mode: STORE_FOLDER_MODE },
        write_step(StoreRole::Truststore, folder.join(format.file_name(StoreRole::Truststore)), truststore),
        write_step(StoreRole::Keystore, folder.join(format.file_name(StoreRole::Keystore)), keystore),
    ])
}

fn write_step(store: StoreRole, path: PathBuf, content: impl Into<Vec<u8>>) -> DiskStep {
    let mode = match store {
        // Kafka may run as another user of the pod's group, so the group can read the key. Others cannot.
        StoreRole::Keystore => 0o440,
        StoreRole::Truststore => 0o444,
    };
    DiskStep::replace(path, content, mode)
}

/// The subset of the installation steps that writes this store.
pub fn steps_for_store(store: StoreRole, format: &StoreFormat, mut steps: Vec<DiskStep>) -> Vec<DiskStep> {
    let name = format.file_name(store);
    steps.retain(|step| matches!(step, DiskStep::ReplaceFile { path, .. } if path.ends_with(name)));
    steps
}

/// Writes one of these stores to `path`, to back it up or to restore it; `None` if it does not exist.
pub fn copy_step(store: StoreRole, stores: &InstalledStores, path: PathBuf) -> Option<DiskStep> {
    let content = match store {
        StoreRole::Keystore => stores.keystore.as_ref()?,
        StoreRole::Truststore => stores.truststore.as_ref()?,
    };
    Some(write_step(store, path, content.bytes()))
}

fn is_keystore_of(bundle: &CertificateBundle, bytes: &[u8], password: &StorePassword) -> bool {
    pki::read_keystore_pkcs12(bytes, password)
        .is_some_and(|(key, chain)| key.pkcs8_der() == bundle.key().pkcs8_der() && chain.iter().eq(bundle.chain()))
}

fn is_truststore_of(bundle: &CertificateBundle, bytes: &[u8], password: &StorePassword) -> bool {
    let fingerprints = |all: &[Certificate]| -> BTreeSet<_> { all.iter().map(Certificate::fingerprint).collect() };
    pki::read_truststore_pkcs12(bytes, password)
        .is_some_and(|anchors| fingerprints(&anchors) == fingerprints(bundle.anchors()))
}

/// The installed bundle; `None` if a store does not exist or cannot be read.
pub fn read_installed(installed: &InstalledStores, format: &StoreFormat) -> Option<CertificateBundle> {
    let (keystore, truststore) = (installed.keystore.as_ref()?, installed.truststore.as_ref()?);
    read_bundle(keystore.bytes(), format, &read_truststore(truststore.bytes(), format)?)
}

/// The trust anchors in a truststore; `None` if it has no usable content.
pub fn read_truststore(truststore: &[u8], format: &StoreFormat) -> Option<Vec<Certificate>> {
    match format {
        StoreFormat::Pem => pki::parse_public_pem(truststore).ok(),
        StoreFormat::Pkcs12 { password } => pki::read_truststore_pkcs12(truststore, password),
    }
}

fn read_bundle(keystore: &[u8], format: &StoreFormat, anchors: &[Certificate]) -> Option<CertificateBundle> {
    let (key, chain) = match format {
        StoreFormat::Pem => pki::read_keystore_pem(keystore)?,
        StoreFormat::Pkcs12 { password } => pki::read_keystore_pkcs12(keystore, password)?,
    };
    CertificateBundle::from_chain(key, chain, anchors.iter().cloned())
}

/// The installed key and chain, if they match `spec`, pass the preflight check with `anchors` (the current trust
/// anchors of the source), and are not due for renewal.
///
/// For sources that issue a new leaf at each fetch: a container that restarts keeps its leaf, so that running
/// `init` twice has the same result as once. A keystore that cannot be read is not kept.
pub fn reusable_bundle(
    keystore: &[u8],
    format: &StoreFormat,
    anchors: &[Certificate],
    spec: &LeafSpec,
    requirements: &CertificateRequirements,
    schedule: &RenewalSchedule,
    now: SystemTime,
) -> Option<CertificateBundle> {
    let bundle = read_bundle(keystore, format, anchors)?;
    let findings = preflight::preflight(&bundle, requirements, now);
    let is_usable = matches_spec(bundle.leaf(), spec)
        && now < schedule.due_at(bundle.leaf().validity())
        && findings.iter().all(|finding| !finding.is_refusal());
    is_usable.then_some(bundle)
}

/// The settings allow only common names that the subject repeats without escapes.
fn matches_spec(leaf: &Certificate, spec: &LeafSpec) -> bool {
    let mut found: BTreeSet<String> = leaf.host_names().into_iter().collect();
    for host in spec.optional_hosts() {
        found.remove(&host.to_string());
    }
    let wanted: BTreeSet<String> = spec.hosts().iter().map(Host::to_string).collect();
    let has_subject = leaf.subject().strip_prefix("CN=").unwrap_or(leaf.subject()) == spec.common_name();
    (found == wanted && *leaf.key_kind() == spec.key_algorithm().kind() && has_subject)
        || spec.with_internal_names().is_some_and(|usual| matches_spec(leaf, &usual))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use zeroize::Zeroizing;

    use super::*;
    use crate::certificates::ca_expiry::CaLocation;
    use crate::certificates::requirements::{LeafAudience, PrincipalAuthorization};
    use crate::pki::testing::TestCertificate;
    use crate::pki::{KeyAlgorithm, RenewPoint, testing};

    fn pkcs12() -> StoreFormat {
        let password = StorePassword::new(Zeroizing::new("changeit".to_owned())).unwrap();
        StoreFormat::Pkcs12 { password }
    }

    fn bundle(ca: &TestCertificate, leaf: &TestCertificate) -> CertificateBundle {
        CertificateBundle::new(leaf.private_key(), leaf.certificate.clone(), Vec::new(), [ca.certificate.clone()])
    }

    fn content(step: &DiskStep) -> &FileContent {
        match step {
            DiskStep::ReplaceFile { content, .. } => content,
            DiskStep::CreateDir { .. } | DiskStep::SyncDir { .. } => panic!("a folder has no content"),
        }
    }

    #[test]
    fn truststore_is_written_before_keystore() {
        let ca = testing::root("ca");
        let bundle = bundle(&ca, &ca.sign(testing::leaf_params("node", &["a"])));
        let step_lines = |format: &StoreFormat| {
            let steps =
                install_steps(&bundle, Path::new("/run/kraftlet/tls/node"), format, &InstalledStores::default())
                    .unwrap();
            let lines: Vec<String> = steps
                .iter()
                .map(|step| step.to_string().split(" bytes").next().unwrap_or_default().to_owned())
                .map(|line| line.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned())
                .collect();
            assert!(!format!("{steps:?}{format:?}").contains("BEGIN") && !format!("{format:?}").contains("changeit"));
            lines
        };
        let folder = "create directory /run/kraftlet/tls/node (mode 0750)";
        assert_eq!(
            step_lines(&StoreFormat::Pem),
            [folder, "write /run/kraftlet/tls/node/truststore.pem (", "write /run/kraftlet/tls/node/keystore.pem ("]
        );
        assert_eq!(
            step_lines(&pkcs12()),
            [folder, "write /run/kraftlet/tls/node/truststore.p12 (", "write /run/kraftlet/tls/node/keystore.p12 ("]
        );
    }

    #[test]
    fn equal_bundles_give_equal_files() {
        use std::os::unix::fs::PermissionsExt;
        let root = tempfile::tempdir().unwrap();
        let ca = testing::root("ca");
        let bundle = bundle(&ca, &ca.sign(testing::leaf_params("node", &["a"])));
        let folder = root.path().join("node");
        let first = install_steps(&bundle, &folder, &StoreFormat::Pem, &InstalledStores::default()).unwrap();
        assert_eq!(first, install_steps(&bundle, &folder, &StoreFormat::Pem, &InstalledStores::default()).unwrap());
        crate::base::disk::apply(&first).unwrap();
        let mode = |name: &str| std::fs::metadata(folder.join(name)).unwrap().permissions().mode() & 0o7777;
        assert_eq!((mode("."), mode("truststore.pem"), mode("keystore.pem")), (0o750, 0o444, 0o440));
    }

    fn due_at_67_percent() -> RenewalSchedule {
        RenewalSchedule::new(RenewPoint::from_percent(67).unwrap(), "kafka", "kafka-0", 0, 3)
    }

    #[test]
    fn unchanged_pkcs12_store_keeps_its_bytes() {
        let ca = testing::root("ca");
        let other = testing::root("other").certificate;
        let leaf = ca.sign(testing::leaf_params("node", &["a"]));
        let bundle_of = |leaf: &TestCertificate, anchors: &[&Certificate]| {
            let anchors = anchors.iter().map(|anchor| (*anchor).clone());
            CertificateBundle::new(leaf.private_key(), leaf.certificate.clone(), Vec::new(), anchors)
        };
        let contents = |bundle: &CertificateBundle, installed: &InstalledStores| {
            let steps = install_steps(bundle, Path::new("/t"), &pkcs12(), installed).unwrap();
            (content(&steps[1]).clone(), content(&steps[2]).clone())
        };
        let (truststore, keystore) =
            contents(&bundle_of(&leaf, &[&ca.certificate, &other]), &InstalledStores::default());
        let installed = InstalledStores { keystore: Some(keystore.clone()), truststore: Some(truststore.clone()) };
        let check = |bundle: &CertificateBundle, same: (bool, bool)| {
            let found = contents(bundle, &installed);
            assert_eq!((found.0 == truststore, found.1 == keystore), same);
        };
        check(&bundle_of(&leaf, &[&other, &ca.certificate]), (true, true));
        check(&bundle_of(&leaf, &[&ca.certificate]), (false, true));
        let renewed = ca.sign(testing::leaf_params("node", &["a"]));
        check(&bundle_of(&renewed, &[&ca.certificate, &other]), (true, false));
        let swapped = InstalledStores { keystore: Some(truststore.clone()), truststore: Some(keystore.clone()) };
        let found = contents(&bundle_of(&leaf, &[&ca.certificate, &other]), &swapped);
        assert!(found.0 != keystore && found.1 != truststore);
    }

    const HOSTS: [&str; 2] = ["kafka-0.kafka", "10.0.0.1"];

    fn spec(common_name: &str, hosts: &[&str], algorithm: KeyAlgorithm) -> LeafSpec {
        let hosts = hosts.iter().map(|host| host.parse().unwrap());
        LeafSpec::new(common_name, hosts, algorithm, testing::days(90)).unwrap()
    }

    fn requirements(super_user: &str) -> CertificateRequirements {
        CertificateRequirements {
            hosts: HOSTS.iter().map(|host| host.parse().unwrap()).collect(),
            audience: LeafAudience::Peers,
            listeners: Vec::new(),
            authorization: PrincipalAuthorization::SuperUsers(BTreeSet::from([super_user.to_owned()])),
            ca_location: CaLocation::Files,
        }
    }

    #[test]
    fn matching_leaf_is_kept_in_both_formats() {
        let ca = testing::root("ca");
        let bundle = bundle(&ca, &ca.sign(testing::leaf_params("node", &HOSTS)));
        for format in [StoreFormat::Pem, pkcs12()] {
            let steps = install_steps(&bundle, Path::new("/t"), &format, &InstalledStores::default()).unwrap();
            let keystore = content(&steps[2]).bytes();
            let kept = |now| {
                let wanted = spec("node", &HOSTS, KeyAlgorithm::EcdsaP256);
                let needed = requirements("User:CN=node");
                reusable_bundle(keystore, &format, bundle.anchors(), &wanted, &needed, &due_at_67_percent(), now)
            };
            let found = kept(testing::now()).unwrap();
            assert_eq!((found.leaf(), found.anchors()), (bundle.leaf(), bundle.anchors()));
            assert_eq!(found.key().pkcs8_der(), bundle.key().pkcs8_der());
            let due_at = due_at_67_percent().due_at(bundle.leaf().validity());
            assert!(kept(due_at - Duration::from_secs(1)).is_some());
            assert!(kept(due_at).is_none());
        }
    }

    #[test]
    fn installed_bundle_can_be_read() {
        let ca = testing::root("ca");
        let bundle = bundle(&ca, &ca.sign(testing::leaf_params("node", &HOSTS)));
        for format in [StoreFormat::Pem, pkcs12()] {
            let steps = install_steps(&bundle, Path::new("/t"), &format, &InstalledStores::default()).unwrap();
            let (truststore, keystore) = (Some(content(&steps[1]).clone()), Some(content(&steps[2]).clone()));
            let found = read_installed(&InstalledStores { keystore, truststore: truststore.clone() }, &format).unwrap();
            assert_eq!((found.leaf(), found.anchors()), (bundle.leaf(), bundle.anchors()));
            assert!(read_installed(&InstalledStores { keystore: None, truststore }, &format).is_none());
        }
    }

    #[test]
    fn leaf_that_does_not_match_is_not_kept() {
        let ca = testing::root("ca");
        let bundle = bundle(&ca, &ca.sign(testing::leaf_params("node", &HOSTS)));
        let steps = install_steps(&bundle, Path::new("/t"), &StoreFormat::Pem, &InstalledStores::default()).unwrap();
        let keystore = content(&steps[2]).bytes();
        let other = testing::root("ca").certificate;
        let check = |keystore: &[u8], anchors: &[Certificate], wanted: &LeafSpec, super_user: &str, want| {
            let needed = requirements(super_user);
            let point = &due_at_67_percent();
            let kept = reusable_bundle(keystore, &StoreFormat::Pem, anchors, wanted, &needed, point, testing::now());
            assert_eq!(kept.is_some(), want);
        };
        let matching = spec("node", &HOSTS, KeyAlgorithm::EcdsaP256);
        let (anchors, user) = (bundle.anchors(), "User:CN=node");
        check(keystore, anchors, &matching, user, true);
        check(keystore, anchors, &spec("node", &["10.0.0.1", "kafka-0.kafka"], KeyAlgorithm::EcdsaP256), user, true);
        check(keystore, anchors, &spec("other", &HOSTS, KeyAlgorithm::EcdsaP256), user, false);
        check(keystore, anchors, &spec("node", &HOSTS, KeyAlgorithm::Rsa2048), user, false);
        check(keystore, anchors, &spec("node", &HOSTS[..1], KeyAlgorithm::EcdsaP256), user, false);
        check(keystore, &[other], &matching, user, false);
        check(keystore, &[], &matching, user, false);
        check(keystore, anchors, &matching, "User:CN=admin", false);
        check(&keystore[..keystore.len() / 2], anchors, &matching, user, false);
        check(b"", anchors, &matching, user, false);
        // A subject with more than the common name.
        let mut params = testing::leaf_params("node", &HOSTS);
        params.distinguished_name.push(rcgen::DnType::OrganizationName, "acme");
        let of_acme = self::bundle(&ca, &ca.sign(params));
        let steps = install_steps(&of_acme, Path::new("/t"), &StoreFormat::Pem, &InstalledStores::default()).unwrap();
        check(content(&steps[2]).bytes(), anchors, &matching, "User:O=acme,CN=node", false);
    }
}
