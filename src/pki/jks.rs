//! The certificates in a Java KeyStore (JKS).
//!
//! JKS encrypts only private keys. So the certificates can be read without the password, but the key cannot be read
//! at all: it must come from a PEM file next to the store. The format is defined by
//! `sun.security.provider.JavaKeyStore`.

use crate::pki::certificate::Certificate;
use crate::pki::reported_error::ReportedError;
use crate::reason::Reason;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JksStore {
    /// The chain of each private key, the leaf first.
    pub chains: Vec<Vec<Certificate>>,
    /// The trust anchors: certificates that are entries of their own.
    pub trusted: Vec<Certificate>,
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
                    let _encrypted_key = reader.block(4)?;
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
            ReportedError::new(Reason::StoreInvalid, format!("the JKS store ends before entry {} does", self.entry))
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
    fn truncated_and_other_files_are_errors() {
        let check = |bytes: &[u8], want: &str| assert_eq!(JksStore::parse(bytes).unwrap_err().to_string(), want);
        check(b"", "not a JKS store of version 1 or 2");
        check(&KEYSTORE[..8], "not a JKS store of version 1 or 2");
        check(&KEYSTORE[..40], "the JKS store ends before entry 1 does");
        check(&KEYSTORE[..KEYSTORE.len() - 40], "the JKS store ends before entry 1 does");
        let with = |at: usize, byte: u8| {
            let mut bytes = KEYSTORE.to_vec();
            bytes[at] = byte;
            bytes
        };
        check(&with(7, 3), "not a JKS store of version 1 or 2");
        check(&with(15, 3), "entry 1 of the JKS store has an unknown type");
        check(&with(8, 0xff), "the JKS store ends before entry 2 does");
        assert!(!JksStore::is_jks(b"\x30\x82") && !JksStore::is_jks(b""));
    }

    proptest! {
        #[test]
        fn no_bytes_cause_a_panic(at in 0..KEYSTORE.len(), bytes in proptest::collection::vec(any::<u8>(), 1..8)) {
            let mut changed = KEYSTORE.to_vec();
            for (old, byte) in changed.iter_mut().skip(at).zip(bytes) {
                *old = byte;
            }
            let _ = JksStore::parse(&changed);
        }
    }
}
