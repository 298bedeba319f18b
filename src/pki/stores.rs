//! Keystores and truststores as the bytes that Kafka reads.
//!
//! The default format is PEM (KIP-651, `ssl.keystore.type=PEM`): one file with key and chain, so that no reader sees
//! a key with the certificate of another one, and one file with the trust anchors. PKCS12 is supported too. Keystore
//! and truststore are always separate files, because Java trusts every certificate of a PKCS12 store, including the
//! leaf.

use std::fmt;

use p12_keystore::{
    Certificate as Pkcs12Certificate, KeyStore, KeyStoreEntry, Pkcs12ImportPolicy, PrivateKey as Pkcs12Key,
    PrivateKeyChain,
};
use zeroize::Zeroizing;

use crate::base::{Reason, ReportedError};
use crate::pki::certificate::Certificate;
use crate::pki::private_key::PrivateKey;
use crate::pki::{chain, pem};

/// The password of a PKCS12 store: never printed, wiped on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct StorePassword(Zeroizing<String>);

impl StorePassword {
    /// The caller must remove the line end if the password comes from a file.
    pub fn new(password: Zeroizing<String>) -> Result<Self, ReportedError> {
        let invalid = |message: &str| Err(ReportedError::new(Reason::StorePasswordInvalid, message));
        // The minimum is that of keytool: a store without a password has no integrity check. Kafka reads the password
        // from a file that contains nothing else, so a longer one is the wrong file.
        let length = password.chars().count();
        if !(6..=1024).contains(&length) {
            return invalid(&format!("the store password has {length} characters, expected 6 to 1024"));
        }
        // Java derives a PBES2 key from printable ASCII only (`getSecretKey failed: Password is not ASCII`).
        if !password.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
            let want = "expected letters, digits and punctuation";
            return invalid(&format!("the store password contains a character that is not printable ASCII, {want}"));
        }
        Ok(Self(password))
    }

    /// The password itself, for writing a store or Kafka's file of secrets.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

/// The alias in DefaultSslEngineFactory's in-memory store, so that Kafka logs the same name for both formats.
const ALIAS: &str = "kafka";

/// The key and its chain as PEM, the key first.
pub fn keystore_pem<'a>(key: &PrivateKey, chain: impl IntoIterator<Item = &'a Certificate>) -> Zeroizing<Vec<u8>> {
    let key = key.to_pem();
    let chain: String = chain.into_iter().map(certificate_pem).collect();
    // This allocates the full size. A buffer that grows would leave copies of the key in memory.
    Zeroizing::new([key.as_bytes(), chain.as_bytes()].concat())
}

/// The trust anchors as PEM, sorted and without duplicates, so that another order in the source causes no reload.
pub fn truststore_pem<'a>(anchors: impl IntoIterator<Item = &'a Certificate>) -> Vec<u8> {
    sorted(anchors).into_iter().map(certificate_pem).collect::<String>().into_bytes()
}

/// The key and its chain as PKCS12 (PBES2 with AES-256 and SHA-256, the default of Java 16 and later).
///
/// The salt makes each encoding different. The copies of the key inside the `p12_keystore` crate are not wiped.
pub fn keystore_pkcs12<'a>(
    key: &PrivateKey,
    chain: impl IntoIterator<Item = &'a Certificate>,
    password: &StorePassword,
) -> Result<Vec<u8>, ReportedError> {
    encode_pkcs12("keystore", password, |store| {
        let chain = chain.into_iter().map(|certificate| Pkcs12Certificate::from_der(certificate.der()));
        let chain = chain.collect::<Result<Vec<_>, _>>()?;
        // The local key id only links key and leaf inside the file. Java writes a time there.
        let entry = PrivateKeyChain::new(ALIAS, Pkcs12Key::from_der(key.pkcs8_der())?, chain);
        store.add_entry(ALIAS, KeyStoreEntry::PrivateKeyChain(entry));
        Ok(())
    })
}

/// The trust anchors as PKCS12, without duplicates. The salt makes each encoding different.
pub fn truststore_pkcs12<'a>(
    anchors: impl IntoIterator<Item = &'a Certificate>,
    password: &StorePassword,
) -> Result<Vec<u8>, ReportedError> {
    encode_pkcs12("truststore", password, |store| {
        for (index, anchor) in sorted(anchors).into_iter().enumerate() {
            let anchor = Pkcs12Certificate::from_der(anchor.der())?;
            store.add_entry(&format!("{ALIAS}{index}"), KeyStoreEntry::Certificate(anchor));
        }
        Ok(())
    })
}

fn encode_pkcs12(
    name: &str,
    password: &StorePassword,
    add_entries: impl FnOnce(&mut KeyStore) -> Result<(), p12_keystore::error::Error>,
) -> Result<Vec<u8>, ReportedError> {
    let mut store = KeyStore::new();
    add_entries(&mut store).and_then(|()| store.writer(password.expose()).write()).map_err(|error| {
        ReportedError::new(Reason::StoreEncodingFailed, format!("cannot encode the {name} as PKCS12"))
            .with_source(&error)
    })
}

/// Key and chain of a PEM keystore, the leaf first; `None` if it is malformed.
pub fn read_keystore_pem(bytes: &[u8]) -> Option<(PrivateKey, Vec<Certificate>)> {
    Some((PrivateKey::from_pem(bytes).ok()?, chain::parse_pem(bytes).ok()?))
}

/// Key and chain of a PKCS12 keystore, the leaf first; `None` if it is malformed or has another password.
///
/// Only for trusted files, because the file determines how expensive it is to open.
pub fn read_keystore_pkcs12(bytes: &[u8], password: &StorePassword) -> Option<(PrivateKey, Vec<Certificate>)> {
    let store = KeyStore::from_pkcs12(bytes, password.expose(), Pkcs12ImportPolicy::Strict).ok()?;
    let (_alias, entry) = store.private_key_chain()?;
    let chain = entry.certs().iter().map(|certificate| Certificate::from_der(certificate.as_der()));
    Some((PrivateKey::from_pkcs8_der(entry.key().as_der()).ok()?, chain.collect::<Result<_, _>>().ok()?))
}

/// Like [`read_keystore_pkcs12`], and also only for trusted files: the trust anchors of a PKCS12 truststore.
pub fn read_truststore_pkcs12(bytes: &[u8], password: &StorePassword) -> Option<Vec<Certificate>> {
    let store = KeyStore::from_pkcs12(bytes, password.expose(), Pkcs12ImportPolicy::Strict).ok()?;
    let anchors = store.entries().map(|(_alias, entry)| match entry {
        KeyStoreEntry::Certificate(anchor) => Certificate::from_der(anchor.as_der()).ok(),
        _ => None,
    });
    anchors.collect()
}

pub fn certificate_pem(certificate: &Certificate) -> String {
    std::mem::take(&mut *pem::encode("CERTIFICATE", certificate.der()))
}

impl fmt::Debug for StorePassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

fn sorted<'a>(anchors: impl IntoIterator<Item = &'a Certificate>) -> Vec<&'a Certificate> {
    let mut anchors: Vec<&Certificate> = anchors.into_iter().collect();
    anchors.sort_by_key(|anchor| (anchor.subject(), anchor.fingerprint()));
    anchors.dedup_by_key(|anchor| anchor.fingerprint());
    anchors
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;

    fn password() -> StorePassword {
        StorePassword::new(Zeroizing::new("change it-1".to_owned())).unwrap()
    }

    #[test]
    fn keystores_can_be_read_back_in_both_formats() {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let leaf = middle.sign(testing::leaf_params("node", &["a"]));
        let chain = [leaf.certificate.clone(), middle.certificate.clone()];
        let pem = keystore_pem(&leaf.private_key(), &chain);
        let p12 = keystore_pkcs12(&leaf.private_key(), &chain, &password()).unwrap();
        for (key, found) in [read_keystore_pem(&pem).unwrap(), read_keystore_pkcs12(&p12, &password()).unwrap()] {
            assert_eq!((key.pkcs8_der(), found.as_slice()), (leaf.private_key().pkcs8_der(), chain.as_slice()));
        }
        let wrong = StorePassword::new(Zeroizing::new("change it-2".to_owned())).unwrap();
        assert!(read_keystore_pkcs12(&p12, &wrong).is_none());
        assert!(read_keystore_pem(&p12).is_none() && read_keystore_pkcs12(&pem, &wrong).is_none());
    }

    #[test]
    fn pem_keystore_has_the_key_first_and_short_lines() {
        let leaf = testing::root("node");
        let pem = String::from_utf8(keystore_pem(&leaf.private_key(), [&leaf.certificate]).to_vec()).unwrap();
        assert!(pem.starts_with("-----BEGIN PRIVATE KEY-----\n") && pem.ends_with("-----END CERTIFICATE-----\n"));
        assert!(pem.lines().all(|line| !line.is_empty() && line.len() <= 64));
    }

    #[test]
    fn truststore_is_sorted_and_has_no_duplicates() {
        let [a, b, namesake] = ["a", "b", "a"].map(|name| testing::root(name).certificate);
        let pem = truststore_pem([&b, &a, &namesake, &b]);
        assert_eq!(pem, truststore_pem([&namesake, &b, &a]));
        assert_eq!(chain::parse_pem(&pem).unwrap().len(), 3);
        let p12 = truststore_pkcs12([&b, &a, &namesake, &b], &password()).unwrap();
        let store = KeyStore::from_pkcs12(&p12, password().expose(), Pkcs12ImportPolicy::Strict).unwrap();
        let aliases: Vec<&String> = store.entries().map(|(alias, _)| alias).collect();
        assert_eq!(aliases, ["kafka0", "kafka1", "kafka2"]);
        let found = read_truststore_pkcs12(&p12, &password()).unwrap();
        assert_eq!(truststore_pem(&found), pem);
    }

    #[test]
    fn invalid_passwords_are_refused_and_none_is_printed() {
        let error = StorePassword::new(Zeroizing::new("12345".to_owned())).unwrap_err();
        assert_eq!(
            (error.reason().name(), error.to_string().as_str()),
            ("StorePasswordInvalid", "the store password has 5 characters, expected 6 to 1024")
        );
        let line_end = StorePassword::new(Zeroizing::new("secret\n".to_owned())).unwrap_err();
        let umlaut = StorePassword::new(Zeroizing::new("chängeit".to_owned())).unwrap_err();
        assert_eq!([line_end.reason().name(), umlaut.reason().name()], ["StorePasswordInvalid"; 2]);
        assert_eq!(format!("{:?}", password()), "<redacted>");
        assert_eq!(password().clone().expose(), "change it-1");
    }
}
