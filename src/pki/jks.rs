//! The certificates and the key in a Java KeyStore (JKS).
//!
//! JKS encrypts only private keys, so the certificates can be read without the password. The format is defined by
//! `sun.security.provider.JavaKeyStore`, and the encryption by `sun.security.provider.KeyProtector`.

use aws_lc_rs::digest::{Context, Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use x509_parser::der_parser::parse_der;
use zeroize::Zeroizing;

use crate::base::{Reason, ReportedError};
use crate::pki::certificate::Certificate;
use crate::pki::private_key::PrivateKey;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JksStore {
    /// The chain of each private key, the leaf first.
    pub chains: Vec<Vec<Certificate>>,
    /// The trust anchors: certificates that are entries of their own.
    pub trusted: Vec<Certificate>,
    /// The key of the first chain, as an EncryptedPrivateKeyInfo.
    encrypted_key: Option<Vec<u8>>,
}

const MAGIC: usize = 0xfeed_feed;
const KEY: usize = 1;
const CERTIFICATE: usize = 2;

impl JksStore {
    pub fn is_jks(bytes: &[u8]) -> bool {
        JksReader { rest: bytes, entry: 0 }.number(4) == Ok(MAGIC)
    }

    /// Parses all entries. The digest at the end is not verified, because that needs the password.
    pub fn parse(bytes: &[u8]) -> Result<Self, ReportedError> {
        let mut reader = JksReader { rest: bytes, entry: 0 };
        let (Ok(MAGIC), Ok(version @ 1..=2), Ok(count)) = (reader.number(4), reader.number(4), reader.number(4)) else {
            return Err(ReportedError::new(Reason::StoreInvalid, "not a JKS store of version 1 or 2"));
        };
        let mut jks = Self::default();
        // Each entry needs bytes, so a wrong count fails at the end of the file.
        for entry in 1..=count {
            reader.entry = entry;
            let kind = reader.number(4)?;
            let _alias = reader.block(2)?;
            let _date = reader.take(8)?;
            match kind {
                KEY => {
                    let encrypted_key = reader.block(4)?;
                    jks.encrypted_key.get_or_insert_with(|| encrypted_key.to_vec());
                    let length = reader.number(4)?;
                    let chain = (0..length).map(|_| reader.certificate(version));
                    jks.chains.push(chain.collect::<Result<_, _>>()?);
                }
                CERTIFICATE => jks.trusted.push(reader.certificate(version)?),
                _ => return Err(reader.unknown_type()),
            }
        }
        Ok(jks)
    }

    /// Decrypts the key of the first chain.
    pub fn key(&self, password: &str) -> Result<PrivateKey, ReportedError> {
        let unreadable = |message| ReportedError::new(Reason::StoreKeyUnreadable, message);
        let encrypted = self.encrypted_key.as_ref().ok_or_else(|| unreadable("the store has no key"))?;
        let key =
            decrypt(encrypted, password).ok_or_else(|| unreadable("the password is wrong, or the key is damaged"))?;
        PrivateKey::from_pkcs8_der(&key)
    }
}

/// The encrypted data is a salt, the key XOR a chain of SHA-1 digests that begins with the salt, and a digest of the key.
fn decrypt(encrypted_key_info: &[u8], password: &str) -> Option<Zeroizing<Vec<u8>>> {
    let (_, info) = parse_der(encrypted_key_info).ok()?;
    let data = info.as_sequence().ok()?.get(1)?.as_slice().ok()?;
    let (salt, rest) = data.split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (encrypted, check) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let mut key = Zeroizing::new(encrypted.to_vec());
    let mut mask = password_digest(password, salt);
    for block in key.chunks_mut(SHA1_OUTPUT_LEN) {
        block.iter_mut().zip(mask.as_ref()).for_each(|(byte, mask)| *byte ^= mask);
        mask = password_digest(password, mask.as_ref());
    }
    (password_digest(password, &key).as_ref() == check).then_some(key)
}

fn password_digest(password: &str, data: &[u8]) -> Digest {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    password.encode_utf16().for_each(|unit| context.update(&unit.to_be_bytes()));
    context.update(data);
    context.finish()
}

struct JksReader<'a> {
    rest: &'a [u8],
    /// The number of the current entry for messages, counted from 1.
    entry: usize,
}

impl<'a> JksReader<'a> {
    fn certificate(&mut self, version: usize) -> Result<Certificate, ReportedError> {
        if version == 2 && self.block(2)? != b"X.509" {
            return Err(self.unknown_type());
        }
        let der = self.block(4)?;
        Certificate::from_der(der)
            .map_err(|error| error.context(format!("a certificate of entry {} cannot be parsed", self.entry)))
    }

    /// Bytes that follow their length, which is a number of `length_size` bytes.
    fn block(&mut self, length_size: usize) -> Result<&'a [u8], ReportedError> {
        let length = self.number(length_size)?;
        self.take(length)
    }

    fn number(&mut self, size: usize) -> Result<usize, ReportedError> {
        Ok(self.take(size)?.iter().fold(0, |number, byte| (number << 8) | usize::from(*byte)))
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], ReportedError> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or_else(|| {
            ReportedError::new(Reason::StoreInvalid, format!("the JKS store is truncated in entry {}", self.entry))
        })?;
        self.rest = rest;
        Ok(taken)
    }

    /// The entry is neither a key nor a certificate, or its certificate is not X.509.
    fn unknown_type(&self) -> ReportedError {
        ReportedError::new(Reason::StoreInvalid, format!("entry {} of the JKS store has an unknown type", self.entry))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Created by keytool of JDK 17: a key with leaf and root, and the root alone (tests/fixtures/stores/README.md).
    const KEYSTORE: &[u8] = include_bytes!("../../tests/fixtures/stores/keystore.jks");
    const TRUSTSTORE: &[u8] = include_bytes!("../../tests/fixtures/stores/truststore.jks");

    #[test]
    fn certificates_are_read_without_the_password() {
        let jks = JksStore::parse(KEYSTORE).unwrap();
        let subjects: Vec<Vec<&str>> =
            jks.chains.iter().map(|chain| chain.iter().map(Certificate::subject).collect()).collect();
        assert_eq!(subjects, [["CN=demo-pods.demo.svc", "CN=ca"]]);
        assert!(jks.trusted.is_empty() && JksStore::is_jks(KEYSTORE));
        let trusted = JksStore::parse(TRUSTSTORE).unwrap();
        assert_eq!((trusted.trusted.as_slice(), trusted.chains.len()), (&jks.chains[0][1..], 0));
    }

    #[test]
    fn key_is_read_only_with_its_password() {
        let jks = JksStore::parse(KEYSTORE).unwrap();
        assert!(jks.key("changeit").unwrap().matches(&jks.chains[0][0]));
        assert_eq!(jks.key("other").unwrap_err().to_string(), "the password is wrong, or the key is damaged");
        let truststore = JksStore::parse(TRUSTSTORE).unwrap();
        assert_eq!(truststore.key("changeit").unwrap_err().to_string(), "the store has no key");
    }

    #[test]
    fn truncated_and_other_files_are_errors() {
        let check = |bytes: &[u8], want: &str| assert_eq!(JksStore::parse(bytes).unwrap_err().to_string(), want);
        check(b"", "not a JKS store of version 1 or 2");
        check(&KEYSTORE[..8], "not a JKS store of version 1 or 2");
        check(&KEYSTORE[..40], "the JKS store is truncated in entry 1");
        check(&KEYSTORE[..KEYSTORE.len() - 40], "the JKS store is truncated in entry 1");
        let with = |at: usize, byte: u8| {
            let mut bytes = KEYSTORE.to_vec();
            bytes[at] = byte;
            bytes
        };
        check(&with(7, 3), "not a JKS store of version 1 or 2");
        check(&with(15, 3), "entry 1 of the JKS store has an unknown type");
        check(&with(8, 0xff), "the JKS store is truncated in entry 2");
        assert!(!JksStore::is_jks(b"\x30\x82") && !JksStore::is_jks(b""));
    }

    proptest! {
        #[test]
        fn no_bytes_cause_a_panic(at in 0..KEYSTORE.len(), bytes in proptest::collection::vec(any::<u8>(), 1..8)) {
            let mut changed = KEYSTORE.to_vec();
            for (old, byte) in changed.iter_mut().skip(at).zip(bytes) {
                *old = byte;
            }
            let _ = JksStore::parse(&changed).and_then(|jks| jks.key("changeit"));
        }
    }
}
