//! Plans the files of an application: its stores in each format, and a configuration for each kind of client.

use std::path::Path;

use crate::base::ReportedError;
use crate::base::disk::DiskStep;
use crate::certificates::{CertificateBundle, ClientAccess, InstalledStores, StoreFormat, StoreRole};
use crate::cluster::{BUILT_IN_JAR, ENGINE_CLASS};
use crate::pki::{Fingerprint, StorePassword};
use crate::{certificates, kafka, pki};

pub(crate) struct ClientFiles<'a> {
    pub folder: &'a Path,
    pub report_folder: &'a Path,
    pub bundle: &'a CertificateBundle,
    pub access: &'a ClientAccess,
    pub password: &'a StorePassword,
    /// PKCS12 stores with the same content keep their bytes.
    pub installed_pkcs12: &'a InstalledStores,
}

/// A directory in the format of `openssl rehash`.
pub(crate) const CA_FOLDER: &str = "ca";

pub(crate) const PASSWORD_FILE: &str = "store.password";

pub(crate) const FOLDER_MODE: u32 = 0o755;

/// The application may run as any user. Only the containers with the mount can reach the folder.
pub(crate) const FILE_MODE: u32 = 0o444;

/// The prefixes of the clients of a Connect worker (`WorkerConfig`). The first is for its own group and topics.
const CONNECT_PREFIXES: [&str; 4] = ["", "producer.", "consumer.", "admin."];

impl ClientFiles<'_> {
    /// Trust comes before a leaf, and the stores before the configurations that name them.
    pub(crate) fn steps(&self) -> Result<Vec<DiskStep>, ReportedError> {
        let ca_folder = self.folder.join(CA_FOLDER);
        let mut steps = vec![DiskStep::CreateDir { path: ca_folder.clone(), mode: FOLDER_MODE }];
        for (name, ca) in pki::hashed_names(self.bundle.anchors())? {
            steps.push(DiskStep::replace(ca_folder.join(name), pki::certificate_pem(ca), FILE_MODE));
        }
        steps.push(self.file(PASSWORD_FILE, self.password.expose()));
        let pkcs12 = StoreFormat::Pkcs12 { password: self.password.clone() };
        steps.extend(self.stores(&pkcs12, self.installed_pkcs12)?);
        steps.extend(self.stores(&StoreFormat::Pem, &InstalledStores::default())?);
        steps.push(self.file("ssl-engine.jar", BUILT_IN_JAR));
        steps.push(self.file("client.properties", self.java_properties("")));
        steps.push(self.file("without-jar.properties", self.kafka_properties("")));
        steps.push(self.file("connect.properties", CONNECT_PREFIXES.map(|one| self.java_properties(one)).concat()));
        steps.push(self.file("librdkafka.conf", self.librdkafka_config()));
        Ok(steps)
    }

    /// The file that signals a change of the leaf or of the trust anchors. It must be written last.
    pub(crate) fn revision_step(&self) -> DiskStep {
        let content = [self.bundle.leaf().der().to_vec(), pki::truststore_pem(self.bundle.anchors())].concat();
        self.file("revision", format!("{}\n", Fingerprint::of(&content)))
    }

    fn stores(&self, format: &StoreFormat, installed: &InstalledStores) -> Result<Vec<DiskStep>, ReportedError> {
        let steps = certificates::install_steps(self.bundle, self.folder, format, installed)?;
        let readable = |step| match step {
            DiskStep::ReplaceFile { path, temporary_name, content, .. } => {
                Some(DiskStep::ReplaceFile { path, temporary_name, content, mode: FILE_MODE })
            }
            // The folder is the root of a volume, which belongs to the kubelet.
            DiskStep::CreateDir { .. } | DiskStep::SyncDir { .. } => None,
        };
        Ok(steps.into_iter().filter_map(readable).collect())
    }

    fn java_properties(&self, prefix: &str) -> String {
        let of_engine = [
            ("ssl.engine.factory.class", ENGINE_CLASS.to_owned()),
            ("kraftlet.log.dir", self.report_folder.join("client").display().to_string()),
        ];
        self.kafka_properties(prefix) + &render_properties(prefix, &of_engine)
    }

    /// With only these, Kafka's own factory reads the stores once.
    fn kafka_properties(&self, prefix: &str) -> String {
        let properties = [
            ("bootstrap.servers", self.access.bootstrap_servers.join(",")),
            ("security.protocol", "SSL".to_owned()),
            ("ssl.keystore.type", "PEM".to_owned()),
            ("ssl.keystore.location", self.pem_path(StoreRole::Keystore)),
            ("ssl.truststore.type", "PEM".to_owned()),
            ("ssl.truststore.location", self.pem_path(StoreRole::Truststore)),
        ];
        render_properties(prefix, &properties)
    }

    /// Before 2.0, librdkafka does not verify the names of brokers by default.
    fn librdkafka_config(&self) -> String {
        let servers = self.access.bootstrap_servers.join(",");
        let ca_folder = self.folder.join(CA_FOLDER);
        let keystore = self.pem_path(StoreRole::Keystore);
        format!(
            "bootstrap.servers={servers}\nsecurity.protocol=SSL\nssl.ca.location={}\n\
             ssl.certificate.location={keystore}\nssl.key.location={keystore}\n\
             ssl.endpoint.identification.algorithm=https\n",
            ca_folder.display()
        )
    }

    fn pem_path(&self, store: StoreRole) -> String {
        self.folder.join(StoreFormat::Pem.file_name(store)).display().to_string()
    }

    fn file(&self, name: &str, content: impl Into<Vec<u8>>) -> DiskStep {
        DiskStep::replace(self.folder.join(name), content, FILE_MODE)
    }
}

fn render_properties(prefix: &str, properties: &[(&str, String)]) -> String {
    properties.iter().map(|(key, value)| kafka::render_property(&format!("{prefix}{key}"), value) + "\n").collect()
}
