//! Hierarchies of CAs in the shapes of common products. They are stand-ins: OpenSSL generates all of them.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::process::output_of;

/// The root is the first of its CAs, and the signer gets the last.
#[derive(Debug, Clone)]
pub(super) struct CaHierarchy {
    pub name: String,
    cas: Vec<CaProfile>,
    has_root_in_secret: bool,
}

#[derive(Debug, Clone)]
struct CaProfile {
    /// `%` stands for the level in the hierarchy.
    subject: &'static str,
    /// OpenSSL's `string_mask`.
    string_types: &'static str,
    key: &'static str,
    signature: &'static str,
    /// Lines of OpenSSL's configuration. A later one replaces an earlier one with its name.
    extensions: Vec<&'static str>,
}

#[derive(Debug, Clone, Copy)]
enum CaChange {
    Subject(&'static str),
    StringTypes(&'static str),
    Key(&'static str),
    Signature(&'static str),
    Extension(&'static str),
    OneMoreLevel,
    RootMissing,
}

const RSA: &str = "rsa:2048";
const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";

const PRINTABLE: &str = "MASK:0x2002";
const UTF8: &str = "utf8only";

const PATH_LENGTH_0: &str = "basicConstraints=critical,CA:TRUE,pathlen:0";
const PATH_LENGTH_1: &str = "basicConstraints=critical,CA:TRUE,pathlen:1";
const SIGNING_USAGES: &str = "keyUsage=critical,digitalSignature,keyCertSign,cRLSign";
const CRL: &str = "crlDistributionPoints=URI:http://pki.example.com/ca.crl";

const COMMON_EXTENSIONS: [&str; 4] = [
    "basicConstraints=critical,CA:TRUE",
    "keyUsage=critical,keyCertSign,cRLSign",
    "subjectKeyIdentifier=hash",
    "authorityKeyIdentifier=keyid,issuer",
];

const CHANGES: &[CaChange] = &[
    CaChange::Subject("/O=Example/OU=Platform/OU=Kafka/CN=CA %"),
    CaChange::Subject("/O=Example/OU=Platform+OU=Kafka+CN=CA %"),
    CaChange::Subject("/C=DE/O=Büro/serialNumber=7/emailAddress=pki@example.com/CN=CA %"),
    // TeletexString and BMPString.
    CaChange::StringTypes("MASK:0x4"),
    CaChange::StringTypes("MASK:0x800"),
    CaChange::Key("ec -pkeyopt ec_paramgen_curve:P-384"),
    CaChange::Key("ec -pkeyopt ec_paramgen_curve:P-521"),
    CaChange::Key("rsa:3072"),
    CaChange::Key("rsa:1024"),
    CaChange::Signature("-sha1"),
    CaChange::Signature("-sha384"),
    CaChange::Signature("-sha512"),
    CaChange::Extension(PATH_LENGTH_0),
    CaChange::Extension("keyUsage=critical,digitalSignature"),
    CaChange::Extension("subjectKeyIdentifier=none"),
    CaChange::Extension("extendedKeyUsage=serverAuth,clientAuth"),
    CaChange::Extension("extendedKeyUsage=clientAuth"),
    CaChange::Extension("extendedKeyUsage=anyExtendedKeyUsage"),
    CaChange::Extension("nameConstraints=critical,permitted;DNS:cluster.local"),
    CaChange::Extension("nameConstraints=critical,permitted;DNS:.svc.cluster.local"),
    CaChange::Extension("nameConstraints=critical,permitted;DNS:example.com"),
    CaChange::Extension("nameConstraints=excluded;DNS:local"),
    CaChange::Extension("certificatePolicies=critical,2.999.1"),
    CaChange::Extension("policyConstraints=critical,requireExplicitPolicy:0"),
    CaChange::Extension("2.999.2=critical,ASN1:NULL"),
    CaChange::OneMoreLevel,
    CaChange::RootMissing,
];

impl CaHierarchy {
    /// A root and one CA below it, as each product issues them by default.
    pub(super) fn defaults() -> Vec<Self> {
        // The version of the CA, and the name of its template.
        let ad_root = ["keyUsage=digitalSignature,keyCertSign,cRLSign", "1.3.6.1.4.1.311.21.1=ASN1:INTEGER:0"];
        let ad_issuer = [&ad_root[..], &["1.3.6.1.4.1.311.20.2=ASN1:BMPSTRING:SubCA", CRL]].concat();
        let vault = ["subjectAltName=DNS:ca.example.com"];
        let cert_manager = ["keyUsage=critical,digitalSignature,keyEncipherment,keyCertSign"];
        let aws_issuer = [SIGNING_USAGES, PATH_LENGTH_0, CRL];
        vec![
            Self::new("AD CS", "/DC=com/DC=example/CN=example-CA%", PRINTABLE, RSA, [&ad_root, &ad_issuer]),
            Self::new("Vault", "/CN=ca%.example.com", PRINTABLE, RSA, [&vault, &vault]),
            Self::new("cert-manager", "/CN=CA % of kafka.events", PRINTABLE, RSA, [&cert_manager, &cert_manager]),
            Self::new("AWS Private CA", "/C=US/O=Example/OU=IT/CN=CA %", UTF8, RSA, [&[SIGNING_USAGES], &aws_issuer]),
            Self::new("step-ca", "/O=Example/CN=Example CA %", PRINTABLE, P256, [&[PATH_LENGTH_1], &[PATH_LENGTH_0]]),
            Self::new("EJBCA", "/CN=CA %/O=Example/C=SE", UTF8, RSA, [&[SIGNING_USAGES], &[SIGNING_USAGES, CRL]]),
        ]
    }

    fn new(
        name: &str,
        subject: &'static str,
        string_types: &'static str,
        key: &'static str,
        extensions: [&[&'static str]; 2],
    ) -> Self {
        let profile = |own| CaProfile {
            subject,
            string_types,
            key,
            signature: "-sha256",
            extensions: [&COMMON_EXTENSIONS[..], own].concat(),
        };
        Self { name: name.to_owned(), cas: extensions.map(profile).into(), has_root_in_secret: true }
    }

    /// Each change at a root, at an issuer, and at any of three levels together with a second change.
    pub(super) fn variations(random: &mut fastrand::Rng) -> Vec<Self> {
        let defaults = Self::defaults();
        let mut all = Vec::new();
        for &change in CHANGES {
            let [first, second, third] = [(); 3].map(|()| defaults[random.usize(..defaults.len())].clone());
            let deep = third.with(CaChange::OneMoreLevel, 0).with(change, random.usize(..3));
            let combined = deep.with(CHANGES[random.usize(..CHANGES.len())], random.usize(..3));
            all.extend([first.with(change, 0), second.with(change, 1), combined]);
        }
        all
    }

    fn with(mut self, change: CaChange, level: usize) -> Self {
        self.name += &format!(", {change:?} at level {level}");
        match change {
            CaChange::Subject(subject) => self.cas[level].subject = subject,
            CaChange::StringTypes(mask) => self.cas[level].string_types = mask,
            CaChange::Key(key) => self.cas[level].key = key,
            CaChange::Signature(options) => self.cas[level].signature = options,
            CaChange::Extension(line) => self.cas[level].extensions.push(line),
            CaChange::OneMoreLevel => self.cas.insert(level, self.cas[level].clone()),
            CaChange::RootMissing => self.has_root_in_secret = false,
        }
        self
    }

    /// Creates the CAs in a new folder, and returns the data of the user's Secret.
    pub(super) fn generate(&self, folder: &Path) -> Result<[(&'static str, String); 3]> {
        fs::create_dir(folder)?;
        let read = |level: usize, extension: &str| fs::read_to_string(folder.join(format!("{level}.{extension}")));
        let mut chain = String::new();
        for (level, profile) in self.cas.iter().enumerate() {
            profile.generate(folder, level)?;
            if level > 0 {
                chain.insert_str(0, &read(level, "crt")?);
            }
        }

        let root = if self.has_root_in_secret { read(0, "crt")? } else { String::new() };
        Ok([("tls.crt", chain), ("tls.key", read(self.cas.len() - 1, "key")?), ("ca.crt", root)])
    }
}

impl CaProfile {
    fn generate(&self, folder: &Path, level: usize) -> Result<()> {
        let Self { subject, string_types, key, signature, extensions } = self;
        let config =
            format!("[req]\nstring_mask={string_types}\nx509_extensions=ca\n[ca]\n{}\n", extensions.join("\n"));
        fs::write(folder.join(format!("{level}.cnf")), config)?;

        let issuer =
            level.checked_sub(1).map(|above| format!("-CA {above}.crt -CAkey {above}.key")).unwrap_or_default();

        // New RSA keys would take most of the case's time, so all hierarchies share one for each kind and level.
        let shared = format!("../{level}-{}.key", key.replace(' ', ""));
        let source = if folder.join(&shared).exists() {
            format!("-key {shared}")
        } else {
            format!("-newkey {key} -keyout {shared}")
        };
        symlink(&shared, folder.join(format!("{level}.key")))?;

        let line = format!(
            "req -x509 -config {level}.cnf -utf8 -days 90 -noenc {source} {signature} {issuer} -out {level}.crt -subj"
        );
        let mut openssl = Command::new("openssl");
        openssl.current_dir(folder).args(line.split_whitespace()).arg(subject.replace('%', &level.to_string()));
        output_of(&mut openssl).map(drop)
    }
}
