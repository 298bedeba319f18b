//! The content that a source provides: a private key, its certificate chain and the trust anchors.

use std::collections::BTreeSet;
use std::iter;
use std::time::SystemTime;

use crate::pki;
use crate::pki::{Certificate, PrivateKey};

/// A fetched certificate. Its parts were parsed, and nothing else about them was checked.
#[derive(Debug, Clone)]
pub struct CertificateBundle {
    key: PrivateKey,
    leaf: Certificate,
    intermediates: Vec<Certificate>,
    anchors: Vec<Certificate>,
    pub was_reordered: bool,
}

impl CertificateBundle {
    pub fn new(
        key: PrivateKey,
        leaf: Certificate,
        intermediates: Vec<Certificate>,
        anchors: impl IntoIterator<Item = Certificate>,
    ) -> Self {
        Self { key, leaf, intermediates, anchors: without_duplicates(anchors), was_reordered: false }
    }

    /// `chain` has the leaf first. `None` if it is empty.
    pub fn from_chain(
        key: PrivateKey,
        chain: impl IntoIterator<Item = Certificate>,
        anchors: impl IntoIterator<Item = Certificate>,
    ) -> Option<Self> {
        let mut chain = chain.into_iter();
        Some(Self::new(key, chain.next()?, chain.collect(), anchors))
    }

    /// Like [`Self::from_chain`], but drops repeated certificates, and sorts the others if their names allow only one order.
    pub fn from_unordered_chain(
        key: PrivateKey,
        chain: Vec<Certificate>,
        anchors: impl IntoIterator<Item = Certificate>,
    ) -> Option<Self> {
        let chain = without_duplicates(chain);
        let ordered = pki::sort_chain(&chain);
        let was_reordered = ordered.is_some();
        Some(Self { was_reordered, ..Self::from_chain(key, ordered.unwrap_or(chain), anchors)? })
    }

    pub fn with_anchors(&self, anchors: impl IntoIterator<Item = Certificate>) -> Self {
        Self { anchors: without_duplicates(anchors), ..self.clone() }
    }

    pub fn key(&self) -> &PrivateKey {
        &self.key
    }

    pub fn leaf(&self) -> &Certificate {
        &self.leaf
    }

    /// The certificates after the leaf, which can include the root.
    pub fn intermediates(&self) -> &[Certificate] {
        &self.intermediates
    }

    pub fn chain(&self) -> impl Iterator<Item = &Certificate> {
        iter::once(&self.leaf).chain(&self.intermediates)
    }

    /// The chain up to the first CA that is a trust anchor. Java ignores that CA and all after it (`PKIXValidator`), such
    /// as a cross-certificate for clients that trust only an older root.
    pub fn needed_chain(&self) -> impl Iterator<Item = &Certificate> {
        let is_needed = |ca: &&Certificate| !self.anchors.iter().any(|anchor| ca.is_same_ca(anchor));
        iter::once(&self.leaf).chain(self.intermediates.iter().take_while(is_needed))
    }

    /// The time next to `now` at which the needed chain is valid, to verify its trust apart from its dates.
    pub fn valid_time(&self, now: SystemTime) -> SystemTime {
        let begins_at = self.needed_chain().map(Certificate::not_before).max().unwrap_or(now);
        let ends_at = self.needed_chain().map(Certificate::not_after).min().unwrap_or(now);
        now.max(begins_at).min(ends_at)
    }

    pub fn has_same_key_and_chain(&self, other: &Self) -> bool {
        self.key.pkcs8_der() == other.key.pkcs8_der() && self.chain().eq(other.chain())
    }

    /// The trust anchors without duplicates, in the order of the source.
    pub fn anchors(&self) -> &[Certificate] {
        &self.anchors
    }
}

fn without_duplicates(certificates: impl IntoIterator<Item = Certificate>) -> Vec<Certificate> {
    let mut known = BTreeSet::new();
    certificates.into_iter().filter(|one| known.insert(one.fingerprint())).collect()
}
