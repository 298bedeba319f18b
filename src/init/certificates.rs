//! Gets the certificates of a node in stages, by what each source changes when it is asked.
//!
//! This file does I/O.

use crate::cluster::ConfiguredSource;
use crate::init::peers::PeerTls;
use crate::node;
use crate::node::{CertificateProvisioner, CheckedCertificate, NodeInputs};
use crate::program::CommandError;

#[derive(Default)]
pub(super) struct NodeCertificates {
    pub checked: Vec<CheckedCertificate>,
    /// Those of the signer and of cert-manager. A request cannot be taken back: the signer may create a CA for it.
    to_request: Vec<CertificateProvisioner>,
    /// Those of a local CA that does not exist yet.
    of_new_ca: Vec<CertificateProvisioner>,
    failures: Vec<CommandError>,
}

impl NodeCertificates {
    /// Gets those that change nothing: from mounted files, and from a local CA that exists.
    pub(super) fn read_existing(inputs: &NodeInputs) -> Self {
        let mut certificates = Self::default();
        let mut existing = Vec::new();
        for config in inputs.cluster.certificates_of(&inputs.node) {
            let is_remote = matches!(config.source, ConfiguredSource::Signer(_) | ConfiguredSource::CertManager(_));
            match CertificateProvisioner::new(inputs, config) {
                Ok(provisioner) if is_remote => certificates.to_request.push(provisioner),
                Ok(provisioner) if provisioner.source.would_create_ca() => certificates.of_new_ca.push(provisioner),
                Ok(provisioner) => existing.push(provisioner),
                Err(error) => certificates.failures.push(error),
            }
        }

        certificates.fetch(existing);
        certificates
    }

    pub(super) fn needs_requests(&self) -> bool {
        !self.to_request.is_empty()
    }

    pub(super) fn request_remote(&mut self) {
        let remote = std::mem::take(&mut self.to_request);
        self.fetch(remote);
    }

    pub(super) fn create_local_cas(&mut self) -> Result<(), CommandError> {
        let of_new_ca = std::mem::take(&mut self.of_new_ca);
        self.fetch(of_new_ca);
        self.with_failures(Ok(()))
    }

    /// Fails if a certificate has failed since the last call. That error also has the one of `result`.
    pub(super) fn with_failures<T>(&mut self, result: Result<T, CommandError>) -> Result<T, CommandError> {
        let Some(failure) = self.failures.drain(..).reduce(CommandError::combine) else { return result };
        match result {
            Ok(_) => Err(failure),
            Err(error) => Err(failure.combine(error)),
        }
    }

    pub(super) fn controller_tls(&self, inputs: &NodeInputs) -> Result<PeerTls, CommandError> {
        let name = inputs.cluster.controller_listener().and_then(|listener| listener.certificate.as_ref());
        if self.of_new_ca.iter().any(|provisioner| Some(&provisioner.name) == name) {
            return Ok(PeerTls::CaNotCreated);
        }
        match self.checked.iter().find(|checked| Some(&checked.name) == name) {
            Some(checked) => Ok(PeerTls::Client(Box::new(node::tls_client(&checked.bundle)?))),
            None => Ok(PeerTls::NoCertificate),
        }
    }

    fn fetch(&mut self, provisioners: Vec<CertificateProvisioner>) {
        for provisioner in provisioners {
            match provisioner.fetch_and_check() {
                Ok(checked) => self.checked.push(checked),
                Err(error) => self.failures.push(error),
            }
        }
    }
}
