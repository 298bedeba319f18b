//! A certificate in stores that another tool created: key, chain and trust anchors.
//!
//! The first bytes of a store determine its format, because Java opens a PKCS12 file whose type is JKS and vice
//! versa. If the key cannot be read (no password, old ciphers), `tls.crt` and `tls.key` in the folder of the store are used,
//! as cert-manager and KubeDB mount them. They must hold the same leaf.

use std::fmt;
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::certificates::{CertificateBundle, ReadFile, SmallFileError};
use crate::pki;
use crate::pki::{Certificate, JksStore, PrivateKey, StorePassword};
use crate::reload::channel::{ChannelStore, ChannelStoreFormat, ChannelStores, FileStore};
use crate::reload::node_properties::{ListenerName, PropertySecret};

/// One certificate, which is one pair of keystore and truststore. Several listeners may use it.
#[derive(Debug)]
pub struct AttachedCertificate {
    /// The first listener that uses it, in lower case. Each listener has one certificate.
    pub name: String,
    /// The listener prefixes of all channels that use it, including those of clients.
    pub listeners: Vec<ListenerName>,
    /// The stores and the PEM files next to them. Some may be missing.
    pub files: Vec<PathBuf>,
    /// `None` if it cannot be read.
    pub key: Option<PrivateKey>,
    /// The leaf first; empty if nothing can be read.
    pub chain: Vec<Certificate>,
    pub anchors: Vec<Certificate>,
    /// Why a part cannot be read, or a store cannot be reloaded.
    pub findings: Vec<ReportedError>,
}

impl AttachedCertificate {
    /// Key, chain and trust anchors for preflight and for the agent's own handshakes; `None` if the key cannot be
    /// read.
    pub fn bundle(&self) -> Option<CertificateBundle> {
        CertificateBundle::from_chain(self.key.clone()?, self.chain.iter().cloned(), self.anchors.iter().cloned())
    }
}

/// The chain has the leaf first.
type KeyAndChain = (Option<PrivateKey>, Vec<Certificate>);

pub(crate) fn read(listener: &ListenerName, stores: &ChannelStores, read: &mut ReadFile<'_>) -> AttachedCertificate {
    let mut reader = StoreReader { files: Vec::new(), findings: Vec::new(), read };
    let (key, chain) = match &stores.keystore {
        Some(ChannelStore::File(store)) => reader.read_keystore(store),
        Some(ChannelStore::Inline(text)) => {
            let message = format!(
                "listener {listener}: the certificate is inline PEM in the properties, which Kafka cannot reload; a \
                 new certificate requires a restart"
            );
            reader.add_finding(ReportedError::new(Reason::InlinePemNotReloadable, message));
            let location = listener.key("ssl.keystore");
            inline_pem(text).map(|pem| reader.parse_keystore(&location, pem)).unwrap_or_default()
        }
        None => KeyAndChain::default(),
    };
    let in_store = match &stores.truststore {
        Some(ChannelStore::File(store)) => reader.read_truststore(store),
        Some(ChannelStore::Inline(text)) => {
            let location = listener.key("ssl.truststore.certificates");
            inline_pem(text).and_then(|pem| reader.value_at(&location, pki::parse_pem(pem)))
        }
        None => None,
    };
    let in_store = in_store.filter(|anchors| !anchors.is_empty());
    let anchors = in_store.or_else(|| reader.read_adjacent_anchors(stores)).unwrap_or_default();
    if anchors.is_empty() {
        let message = format!(
            "listener {listener}: no trust anchors can be read: configure a truststore, or put ca.crt next to the \
             keystore"
        );
        reader.add_finding(ReportedError::new(Reason::TrustAnchorsMissing, message));
    }
    let StoreReader { files, findings, .. } = reader;
    let (name, listeners) = (listener.as_str().to_lowercase(), vec![listener.clone()]);
    AttachedCertificate { name, listeners, files, key, chain, anchors, findings }
}

/// `None` for an unresolved config provider reference, which is already reported.
fn inline_pem(text: &PropertySecret) -> Option<&[u8]> {
    Some(text.expose()).filter(|text| !text.contains("${")).map(str::as_bytes)
}

struct StoreReader<'a, 'b> {
    files: Vec<PathBuf>,
    findings: Vec<ReportedError>,
    read: &'a mut ReadFile<'b>,
}

impl StoreReader<'_, '_> {
    fn read_keystore(&mut self, store: &FileStore) -> KeyAndChain {
        match self.read_store(store) {
            Some(StoreContent::Pem(pem)) => self.parse_keystore(&store.location.display(), &pem),
            Some(StoreContent::Pkcs12(bytes)) => {
                match self.value_or_finding(open_pkcs12(store, &bytes, pki::read_keystore_pkcs12)) {
                    Some((key, chain)) => (Some(key), chain),
                    None => self.read_adjacent_keystore(&store.location, None, "the store cannot be opened"),
                }
            }
            Some(StoreContent::Jks(jks)) => {
                let password = store.key_password.as_ref().or(store.password.as_ref());
                let key = jks.key(password.map_or("", PropertySecret::expose));
                let chain = jks.chains.into_iter().next().unwrap_or_default();
                match key {
                    Ok(key) => (Some(key), chain),
                    Err(error) => self.read_adjacent_keystore(&store.location, Some(chain), &error_chain(&error)),
                }
            }
            None => KeyAndChain::default(),
        }
    }

    fn parse_keystore(&mut self, location: &dyn fmt::Display, pem: &[u8]) -> KeyAndChain {
        let chain = self.value_at(location, pki::parse_pem(pem)).unwrap_or_default();
        (self.value_at(location, PrivateKey::from_pem(pem)), chain)
    }

    /// `in_store` is the chain of a store whose key cannot be read, and `cause` is why.
    fn read_adjacent_keystore(&mut self, store: &Path, in_store: Option<Vec<Certificate>>, cause: &str) -> KeyAndChain {
        let [crt, key] = ["tls.crt", "tls.key"].map(|name| store.with_file_name(name));
        let (crt_path, key_path, store_path) = (crt.display(), key.display(), store.display());
        let (Some(crt), Some(key)) = (self.read_optional_file(&crt), self.read_optional_file(&key)) else {
            let message = format!(
                "the key in {store_path} cannot be read: {cause}; use PEM, JKS or PKCS12 with AES and set its password \
                 in the properties, or put tls.crt and tls.key with the same certificate next to it"
            );
            self.add_finding(ReportedError::new(Reason::StoreKeyUnreadable, message));
            return (None, in_store.unwrap_or_default());
        };
        let pem_chain = self.value_at(&crt_path, pki::parse_pem(&crt)).unwrap_or_default();
        let chain = match in_store {
            Some(in_store) if in_store.first() != pem_chain.first() => {
                let [beside, leaf] = [&pem_chain, &in_store]
                    .map(|chain| chain.first().map_or("none".to_owned(), |leaf| leaf.fingerprint().short()));
                let message =
                    format!("{crt_path} contains certificate {beside}, but {store_path} contains certificate {leaf}");
                self.add_finding(ReportedError::new(Reason::AdjacentPemMismatch, message));
                return (None, in_store);
            }
            Some(in_store) => in_store,
            None => {
                // Only a handshake can show whether the PEM files hold the leaf of the store.
                let message = format!(
                    "{crt_path} is assumed to contain the same certificate as {store_path}, which cannot be opened"
                );
                self.add_finding(ReportedError::new(Reason::AdjacentPemNotVerified, message));
                pem_chain
            }
        };
        (self.value_at(&key_path, PrivateKey::from_pem(&key)), chain)
    }

    fn read_truststore(&mut self, store: &FileStore) -> Option<Vec<Certificate>> {
        match self.read_store(store)? {
            StoreContent::Pem(pem) => self.value_at(&store.location.display(), pki::parse_pem(&pem)),
            StoreContent::Pkcs12(der) => self.value_or_finding(open_pkcs12(store, &der, pki::read_truststore_pkcs12)),
            // Java trusts only certificates that are entries of their own, not the chains of keys.
            StoreContent::Jks(jks) => Some(jks.trusted),
        }
    }

    /// Reads `ca.crt` next to the truststore, or next to the keystore.
    fn read_adjacent_anchors(&mut self, stores: &ChannelStores) -> Option<Vec<Certificate>> {
        let store = stores.truststore.iter().chain(&stores.keystore).find_map(ChannelStore::file)?;
        let path = store.location.with_file_name("ca.crt");
        let pem = self.read_optional_file(&path)?;
        // Unlike a truststore, which may be one file with the keystore, this file is public.
        self.value_at(&path.display(), pki::parse_public_pem(&pem))
    }

    /// `location` is a file or a property.
    fn value_at<T>(&mut self, location: &dyn fmt::Display, parsed: Result<T, ReportedError>) -> Option<T> {
        let message = |error: &ReportedError| format!("{location}: {}", error_chain(error));
        self.value_or_finding(parsed.map_err(|error| ReportedError::new(error.reason(), message(&error))))
    }

    /// Determines the format from the content, except for PEM: Kafka parses such a store as PEM in any case.
    fn read_store(&mut self, store: &FileStore) -> Option<StoreContent> {
        self.files.push(store.location.clone());
        let read = (self.read)(&store.location).map_err(|error| error.at(&store.location));
        let (path, bytes) = (store.location.display(), self.value_or_finding(read)?);
        // A DER sequence of more than 127 bytes.
        let is_der = bytes.starts_with(&[0x30]) && bytes.get(1).is_some_and(|b| b & 0x80 != 0);
        match store.format {
            ChannelStoreFormat::Pem => Some(StoreContent::Pem(bytes)),
            _ if JksStore::is_jks(&bytes) => self.value_at(&path, JksStore::parse(&bytes)).map(StoreContent::Jks),
            ChannelStoreFormat::Pkcs12 | ChannelStoreFormat::Jks if is_der => Some(StoreContent::Pkcs12(bytes)),
            format => {
                let message =
                    format!("store {path} is not in PEM, PKCS12 or JKS format; its type in the properties is {format}");
                self.value_or_finding(Err(ReportedError::new(Reason::StoreTypeUnknown, message)))
            }
        }
    }

    fn read_optional_file(&mut self, path: &Path) -> Option<Zeroizing<Vec<u8>>> {
        self.files.push(path.to_owned());
        match (self.read)(path) {
            Err(SmallFileError::Missing) => None,
            read => self.value_or_finding(read.map_err(|error| error.at(path))),
        }
    }

    fn value_or_finding<T>(&mut self, result: Result<T, ReportedError>) -> Option<T> {
        result.map_err(|finding| self.add_finding(finding)).ok()
    }

    /// Reports each message once: key and chain may be in the same damaged file.
    fn add_finding(&mut self, finding: ReportedError) {
        let message = finding.to_string();
        if self.findings.iter().all(|other| other.to_string() != message) {
            self.findings.push(finding);
        }
    }
}

enum StoreContent {
    Pem(Zeroizing<Vec<u8>>),
    Pkcs12(Zeroizing<Vec<u8>>),
    Jks(JksStore),
}

fn open_pkcs12<T>(
    store: &FileStore,
    bytes: &[u8],
    open: fn(&[u8], &StorePassword) -> Option<T>,
) -> Result<T, ReportedError> {
    let not_opened = |reason, cause: &dyn fmt::Display| {
        let path = store.location.display();
        ReportedError::new(reason, format!("PKCS12 store {path} cannot be opened: {cause}"))
    };
    let Some(password) = &store.password else {
        return Err(not_opened(Reason::StorePasswordMissing, &"the properties have no password for it"));
    };
    // kraftlet does not support all lengths and characters of passwords.
    let password = StorePassword::new(Zeroizing::new(password.expose().to_owned()))
        .map_err(|error| not_opened(error.reason(), &error))?;
    open(bytes, &password).ok_or_else(|| {
        let cause = "it is damaged, the password is wrong, or it is encrypted with RC2 or triple DES";
        not_opened(Reason::StoreNotOpened, &cause)
    })
}
