//! Certificates that openssl creates, to test kraftlet with certificates of other tools.
//!
//! `openssl ca` supports any validity period. kraftlet's own CA cannot create expired leaves.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::process::output_of;
use crate::tls;
use crate::tls::ClientIdentity;

const CONFIG: &str = "[ca]
default_ca = default
[default]
dir = @
database = @/index.txt
new_certs_dir = @/issued
rand_serial = yes
default_md = sha256
policy = any
preserve = yes
unique_subject = no
[any]
commonName = supplied
[req]
distinguished_name = name
prompt = no
[name]
CN = kraftlet case
[root]
basicConstraints = critical,CA:TRUE
keyUsage = critical,keyCertSign,cRLSign
subjectKeyIdentifier = hash
[intermediate]
basicConstraints = critical,CA:TRUE,pathlen:0
keyUsage = critical,keyCertSign,cRLSign
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
";

/// The password of Java stores.
pub const STORE_PASSWORD: &str = "changeit";

/// The type and the format of all keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyFormat {
    /// RSA with 2048 bits in PKCS #1.
    RsaPkcs1,
    /// EC with the curve P-256 in PKCS #8.
    EcPkcs8,
}

/// The validity period of a leaf.
#[derive(Debug, Clone, Copy)]
pub enum LeafValidity {
    /// From a minute ago until this number of seconds from now.
    Seconds(u32),
    /// From twenty days ago until this number of seconds from now. Such a leaf is so close to its end that kraftlet
    /// renews it without waiting for the other nodes.
    ExpiresIn(u32),
    /// In January 2020.
    Expired,
    /// In January 2099.
    NotYetValid,
}

pub const TWENTY_DAYS: LeafValidity = LeafValidity::Seconds(20 * 86_400);

/// Five days from now, which is a fifth of the lifetime.
pub const EXPIRES_IN_FIVE_DAYS: LeafValidity = LeafValidity::ExpiresIn(5 * 86_400);

/// CAs and leaves in one folder.
#[derive(Debug, Clone)]
pub struct OpensslPki {
    folder: PathBuf,
    keys: KeyFormat,
}

impl OpensslPki {
    pub fn new(folder: &Path, keys: KeyFormat) -> Result<Self> {
        fs::create_dir_all(folder.join("issued"))?;
        fs::write(folder.join("index.txt"), "")?;
        fs::write(folder.join("openssl.cnf"), CONFIG.replace('@', &folder.display().to_string()))?;
        Ok(Self { folder: folder.to_owned(), keys })
    }

    /// The path of NAME.crt.
    pub fn certificate(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.crt"))
    }

    /// The path of NAME.key.
    pub fn key(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.key"))
    }

    /// The path of any other file in the folder.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    pub fn fingerprint(&self, name: &str) -> Result<String> {
        tls::fingerprint_of_file(&self.certificate(name))
    }

    pub fn identity(&self, name: &str) -> ClientIdentity {
        ClientIdentity { leaf: self.certificate(name), key: self.key(name) }
    }

    pub fn root(&self, name: &str) -> Result<()> {
        self.create_key(&self.key(name))?;
        let mut command = self.request_command(name, name);
        command.args(["-x509", "-extensions", "root", "-days", "30", "-out"]);
        output_of(command.arg(self.certificate(name))).map(drop)
    }

    /// Creates an intermediate CA, signed by another CA.
    pub fn intermediate(&self, ca: &str, name: &str) -> Result<()> {
        self.request(name, name, None)?;
        self.sign(ca, name, &self.file("openssl.cnf"), "intermediate", &["-days", "30"])
    }

    /// Creates a leaf. `subject` is the common name, and can have more fields, as in `admin/O=system:masters`. `names`
    /// has the format of `subjectAltName`, and can be empty.
    pub fn leaf(&self, ca: &str, name: &str, subject: &str, names: &str, validity: LeafValidity) -> Result<()> {
        self.request(name, subject, None)?;
        let names = if names.is_empty() { String::new() } else { format!("subjectAltName = {names}\n") };
        let text = format!(
            "[leaf]\nbasicConstraints = critical,CA:FALSE\nkeyUsage = critical,digitalSignature,keyEncipherment\n\
             extendedKeyUsage = serverAuth,clientAuth\n{names}authorityKeyIdentifier = keyid\n"
        );
        let extensions = self.file(&format!("{name}.cnf"));
        fs::write(&extensions, text)?;
        let dates = validity.arguments()?;
        self.sign(ca, name, &extensions, "leaf", &dates.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Creates a key and a certificate signing request, and returns the path of the request.
    pub fn request(&self, name: &str, subject: &str, extension: Option<&str>) -> Result<PathBuf> {
        self.create_key(&self.key(name))?;
        let request = self.file(&format!("{name}.csr"));
        let mut command = self.request_command(name, subject);
        if let Some(extension) = extension {
            command.args(["-addext", extension]);
        }
        output_of(command.arg("-out").arg(&request))?;
        Ok(request)
    }

    /// A request with only a new key, as a PodCertificateRequest has it: DER in base64.
    pub fn stub_request(&self, name: &str) -> Result<String> {
        let pem = fs::read_to_string(self.request(name, "", None)?)?;
        Ok(pem.lines().filter(|line| !line.starts_with('-')).collect())
    }

    pub fn create_key(&self, path: &Path) -> Result<()> {
        let arguments: &[&str] = match self.keys {
            KeyFormat::RsaPkcs1 => &["genrsa", "-traditional", "-out"],
            KeyFormat::EcPkcs8 => &["genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out"],
        };
        output_of(self.openssl(arguments).arg(path)).map(drop)
    }

    /// Converts a key to PKCS #8, the format that Kafka's PEM stores need.
    pub fn pkcs8(&self, key: &Path) -> Result<String> {
        output_of(self.openssl(&["pkcs8", "-topk8", "-nocrypt", "-in"]).arg(key))
    }

    pub fn write_pkcs12(&self, name: &str, password: &str, store: &Path) -> Result<()> {
        let mut command = self.openssl(&["pkcs12", "-export", "-name", "node", "-inkey"]);
        command.arg(self.key(name)).arg("-in").arg(self.certificate(name));
        output_of(command.args(["-passout", &format!("pass:{password}"), "-out"]).arg(store)).map(drop)
    }

    /// Writes a leaf and its key to a JKS store with [`STORE_PASSWORD`].
    pub fn write_jks(&self, name: &str, store: &Path) -> Result<()> {
        let pkcs12 = self.file(&format!("{name}.p12"));
        self.write_pkcs12(name, STORE_PASSWORD, &pkcs12)?;
        let mut keytool = Command::new("keytool");
        keytool.args(["-importkeystore", "-noprompt", "-srcstoretype", "PKCS12", "-srcstorepass", STORE_PASSWORD]);
        keytool.args(["-deststoretype", "JKS", "-deststorepass", STORE_PASSWORD, "-srckeystore"]).arg(pkcs12);
        output_of(keytool.arg("-destkeystore").arg(store)).map(drop)
    }

    /// Writes a CA to a truststore with [`STORE_PASSWORD`]. A Java truststore marks each certificate as trusted. Only
    /// keytool writes such stores.
    pub fn write_truststore(&self, ca: &str, store_type: &str, store: &Path) -> Result<()> {
        let mut keytool = Command::new("keytool");
        keytool.args(["-importcert", "-noprompt", "-alias", "ca", "-file"]).arg(self.certificate(ca));
        keytool.args(["-storetype", store_type, "-storepass", STORE_PASSWORD, "-keystore"]);
        output_of(keytool.arg(store)).map(drop)
    }

    /// Writes a leaf to a folder with the file names of cert-manager: tls.key, tls.crt with the chain, and ca.crt.
    pub fn mount(&self, name: &str, folder: &Path, chain: &[&str], anchors: &[&str]) -> Result<()> {
        fs::create_dir_all(folder)?;
        fs::copy(self.key(name), folder.join("tls.key"))?;
        fs::write(folder.join("tls.crt"), self.certificates(&[&[name][..], chain].concat())?)?;
        Ok(fs::write(folder.join("ca.crt"), self.certificates(anchors)?)?)
    }

    /// The concatenated certificates in PEM format.
    pub fn certificates(&self, names: &[&str]) -> Result<String> {
        let paths = names.iter().map(|name| self.certificate(name));
        paths.map(|path| fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))).collect()
    }

    pub fn openssl(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("openssl");
        command.args(arguments);
        command
    }

    fn request_command(&self, name: &str, subject: &str) -> Command {
        let mut command = self.openssl(&["req", "-new", "-subj", &format!("/CN={subject}"), "-config"]);
        command.arg(self.file("openssl.cnf")).arg("-key").arg(self.key(name));
        command
    }

    fn sign(&self, ca: &str, name: &str, extensions: &Path, section: &str, dates: &[&str]) -> Result<()> {
        let mut command = self.openssl(&["ca", "-batch", "-notext", "-config"]);
        command.arg(self.file("openssl.cnf")).arg("-cert").arg(self.certificate(ca));
        command.arg("-keyfile").arg(self.key(ca)).arg("-in").arg(self.file(&format!("{name}.csr")));
        command.arg("-out").arg(self.certificate(name)).arg("-extfile").arg(extensions);
        output_of(command.args(["-extensions", section]).args(dates)).map(drop)
    }
}

impl LeafValidity {
    fn arguments(self) -> Result<Vec<String>> {
        let (from, until) = match self {
            Self::Seconds(seconds) => (openssl_date("-1 minute")?, openssl_date(&format!("+{seconds} seconds"))?),
            Self::ExpiresIn(seconds) => (openssl_date("-20 days")?, openssl_date(&format!("+{seconds} seconds"))?),
            Self::Expired => ("20200101000000Z".to_owned(), "20200131000000Z".to_owned()),
            Self::NotYetValid => ("20990101000000Z".to_owned(), "20990131000000Z".to_owned()),
        };
        Ok(vec!["-startdate".to_owned(), from, "-enddate".to_owned(), until])
    }
}

/// Converts a time from the format of date(1) to that of `openssl ca`.
fn openssl_date(when: &str) -> Result<String> {
    let text = output_of(Command::new("date").args(["-u", "-d", when, "+%Y%m%d%H%M%SZ"]))?;
    Ok(text.trim().to_owned())
}
