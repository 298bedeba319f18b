//! Issues the webhook's serving certificate, and adds its CA to the webhook configurations.
//!
//! This file does I/O.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::RootCertStore;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use serde_json::Value;

use crate::base::disk::SymlinkHandling;
use crate::base::{disk, error_chain};
use crate::kubernetes::{ApiClient, ApiError, ApiResource};
use crate::pki;
use crate::pki::{
    Certificate, CertificateAuthority, Host, KeyAlgorithm, PrivateKey, crypto_provider, generate_key, random_serial,
    tls_server,
};
use crate::program::ServingCertificate;
use crate::webhook::serving_certificate::{add_ca, lacks_ca};

pub(crate) type WebhookClientVerifier = Arc<dyn ClientCertVerifier>;

/// A serving certificate, with its CA if the webhook has created it.
pub(crate) struct WebhookCertificate {
    pub serving: ServingCertificate,
    /// From this time on, the end of the leaf or of one of its CAs needs a person.
    pub warning_at: SystemTime,
    ca: Option<Certificate>,
}

/// A Secret holds at most 1 MiB.
const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// A replica runs for about a week between two releases, and the CAs of old replicas expire soon.
const LIFETIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// With so much left of its own certificate, the webhook has tried to renew it for a day and a half.
const OVERDUE_WITHIN: Duration = Duration::from_hours(48);

/// Two replicas may write at the same time. One of them then gets a conflict and tries again.
const MAX_TRIES: usize = 5;

impl WebhookCertificate {
    /// Creates a CA, and issues a leaf for these names.
    pub(crate) fn issue(names: &[Host], clients: &WebhookClientVerifier) -> Result<Self, Box<dyn Error>> {
        let (key, serial) = (generate_key(KeyAlgorithm::default())?, random_serial()?);
        let ca = CertificateAuthority::self_signed("kraftlet webhook CA", key, serial, LIFETIME, SystemTime::now())?;
        let clients = Arc::clone(clients);
        let serving =
            ServingCertificate::issue::<Box<dyn Error>>(&ca, &[], "kraftlet webhook", names, LIFETIME, clients)?;
        let warning_at = serving.leaf.not_after() - OVERDUE_WITHIN;
        Ok(Self { serving, warning_at, ca: Some(ca.certificate().clone()) })
    }

    /// Reads `tls.crt` and `tls.key` in `folder`. The tool that writes them also updates the webhook configurations.
    pub(crate) fn read(folder: &Path, clients: &WebhookClientVerifier) -> Result<Self, Box<dyn Error>> {
        let file = folder.join("tls.crt");
        let chain = read_pem(&file, pki::parse_pem)?;
        let chain = pki::sort_chain(&chain).unwrap_or(chain);
        let key = read_pem(&folder.join("tls.key"), PrivateKey::from_pem)?;
        let leaf = chain.first().cloned().ok_or_else(|| format!("{}: no certificate", file.display()))?;
        let config = tls_server(&key, &chain, Arc::clone(clients))?;
        // The file is optional, because only the API server needs the CA.
        let roots = read_pem(&folder.join("ca.crt"), pki::parse_public_pem).unwrap_or_default();
        let of_cas = pki::issuers_above(&leaf, &chain, &roots).into_iter().map(pki::expiry_warning_at);
        let warning_at = of_cas.fold(pki::expiry_warning_at(&leaf), SystemTime::min);
        Ok(Self { serving: ServingCertificate { config, leaf }, warning_at, ca: None })
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.serving.leaf == other.serving.leaf && self.warning_at == other.warning_at
    }

    /// Adds the CA to the webhook configurations called `name`, so that the API server trusts the certificate. Returns
    /// whether it was missing.
    pub(crate) async fn publish_ca(&self, api: &ApiClient, name: &str) -> Result<bool, ApiError> {
        let Some(ca) = &self.ca else { return Ok(false) };
        let mut was_missing = false;
        for resource in [ApiResource::MUTATING_WEBHOOKS, ApiResource::VALIDATING_WEBHOOKS] {
            let path = resource.cluster_scoped(name)?;
            for tries in 1.. {
                let mut configuration: Value = api.get(&path).await?;
                was_missing |= lacks_ca(&configuration, ca);
                if !add_ca(&mut configuration, ca, SystemTime::now()) {
                    break;
                }
                match api.replace::<Value>(&path, &configuration).await {
                    Ok(_) => break,
                    Err(error) if error.is_conflict() && tries < MAX_TRIES => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(was_missing)
    }
}

/// A verifier for client certificates issued by the CAs in a PEM file. Kubelet probes have no client certificate, so
/// a handshake without one succeeds; reviews are refused then ([`crate::webhook::handler::Webhook`]).
pub fn client_verifier(file: &Path) -> Result<WebhookClientVerifier, String> {
    let mut roots = RootCertStore::empty();
    for anchor in read_pem(file, pki::parse_public_pem)? {
        roots.add(anchor.der().clone()).map_err(|error| invalid_file(file, &error))?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), crypto_provider());
    verifier.allow_unauthenticated().build().map_err(|error| invalid_file(file, &error))
}

fn read_pem<T, E: Error>(file: &Path, parse: impl FnOnce(&[u8]) -> Result<T, E>) -> Result<T, String> {
    let pem = disk::read(file, SymlinkHandling::Follow, MAX_FILE_BYTES)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    parse(&pem).map_err(|error| invalid_file(file, &error))
}

fn invalid_file(file: &Path, error: &dyn Error) -> String {
    format!("{}: {}", file.display(), error_chain(error))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::pki::testing;

    #[test]
    fn supplied_certificate_warns_of_its_leaf_and_of_its_ca() {
        let ca = testing::root("ca");
        let mut params = testing::leaf_params("webhook", &["a"]);
        params.not_after = (ca.certificate.not_after() + testing::days(100)).into();
        let leaf = ca.sign(params);
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("tls.key"), leaf.key_pair.serialize_pem()).unwrap();
        for (name, certificate) in [("tls.crt", &leaf.certificate), ("ca.crt", &ca.certificate)] {
            fs::write(folder.path().join(name), pki::certificate_pem(certificate)).unwrap();
            let read = WebhookCertificate::read(folder.path(), &WebPkiClientVerifier::no_client_auth()).unwrap();
            assert_eq!(read.warning_at, certificate.not_after() - testing::days(30), "{name}");
        }
    }
}
