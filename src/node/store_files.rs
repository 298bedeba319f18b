//! The keystore and the truststore of one certificate in the run folder.
//!
//! This file does I/O.

use std::path::PathBuf;

use crate::base::ReportedError;
use crate::base::disk::{DiskStep, FileContent};
use crate::certificates::{CertificateBundle, InstalledStores, StoreFormat, StoreRole, install_steps};
use crate::cluster;
use crate::cluster::{CertificateConfig, StoreType};
use crate::node::inputs::NodeInputs;

#[derive(Debug)]
pub struct StoreFiles {
    pub folder: PathBuf,
    pub format: StoreFormat,
}

pub fn stores_folder(inputs: &NodeInputs, name: &str) -> PathBuf {
    inputs.run_folder.join("tls").join(name)
}

impl StoreFiles {
    pub fn new(inputs: &NodeInputs, certificate: &CertificateConfig) -> Self {
        let format = match (certificate.store_type, inputs.store_passwords.get(&certificate.name)) {
            (StoreType::Pkcs12, Some(password)) => StoreFormat::Pkcs12 { password: password.clone() },
            // The settings are refused if a PKCS12 store has no password.
            (StoreType::Pkcs12, None) | (StoreType::Pem, _) => StoreFormat::Pem,
        };
        Self { folder: stores_folder(inputs, &certificate.name), format }
    }

    pub fn path(&self, store: StoreRole) -> PathBuf {
        self.folder.join(self.format.file_name(store))
    }

    pub fn backup_path(&self, store: StoreRole) -> PathBuf {
        self.folder.join(self.format.backup_name(store))
    }

    /// A store that cannot be read counts as missing, and is written again.
    pub fn installed(&self) -> InstalledStores {
        read_stores(|store| self.path(store))
    }

    pub fn install_steps(
        &self,
        bundle: &CertificateBundle,
        installed: &InstalledStores,
    ) -> Result<Vec<DiskStep>, ReportedError> {
        install_steps(bundle, &self.folder, &self.format, installed)
    }

    /// The backup of the last verified stores, if there is one.
    pub fn last_good(&self) -> InstalledStores {
        read_stores(|store| self.backup_path(store))
    }
}

fn read_stores(path: impl Fn(StoreRole) -> PathBuf) -> InstalledStores {
    let read = |store| cluster::read_no_follow(&path(store)).ok().map(FileContent);
    InstalledStores { keystore: read(StoreRole::Keystore), truststore: read(StoreRole::Truststore) }
}
