//! Has openssl generate CAs, two leaves, `trust.pem`, and the CRLs in `list.crl`. They revoke one of the leaves.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use crate::process::{output_of, run_command};

pub(super) struct CrlPki {
    pub(super) folder: PathBuf,
    algorithm: CaAlgorithm,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum PkiShape {
    Plain,
    /// The CA's name is a PrintableString in the leaves, and a UTF8String elsewhere.
    LeafSpellsName,
    /// The CRL has the CA's name in upper case, as a PrintableString.
    CrlSpellsName,
    /// The file also has a CRL of the CA's former key, which is not trusted.
    ReKeyed,
    /// The root's CRL has the intermediate CA that the client sends.
    IntermediateRevoked,
    /// The same, but the intermediate CA is trusted, and the client sends only its leaf.
    TrustedIntermediateRevoked,
    /// The CRL is of an intermediate CA that is not in `trust`. Its certificate is beside the CRL.
    CrlOfIntermediate,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct CaAlgorithm {
    pub(super) name: &'static str,
    /// Options of `openssl genpkey`.
    key: &'static str,
    digest: &'static str,
    signature_options: &'static str,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum CrlForm {
    Pem,
    WithText,
    CrLf,
    ByteOrderMark,
    Der,
    Pkcs7,
}

pub(super) const LEAVES: [&str; 2] = ["stolen", "innocent"];

const NAME: &str = "/O=Partners/CN=Partner CA";

const P256: &str = "-algorithm EC -pkeyopt ec_paramgen_curve:P-256";
const RSA: &str = "-algorithm RSA -pkeyopt rsa_keygen_bits:2048";

const CONFIG: &str = "[req]\ndistinguished_name = empty\nstring_mask = MASK\n[empty]\n\
    [ca]\ndefault_ca = default\n[default]\ndatabase = index.txt\ndefault_crl_days = 7\ncrl_extensions = crl\n\
    [crl]\nauthorityKeyIdentifier = keyid\n";

const CA_EXTENSIONS: &str = "-addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign,cRLSign";

impl PkiShape {
    pub(super) const ALL: [Self; 7] = [
        Self::Plain,
        Self::LeafSpellsName,
        Self::CrlSpellsName,
        Self::ReKeyed,
        Self::IntermediateRevoked,
        Self::TrustedIntermediateRevoked,
        Self::CrlOfIntermediate,
    ];
}

impl CrlForm {
    pub(super) const ALL: [Self; 6] =
        [Self::Pem, Self::WithText, Self::CrLf, Self::ByteOrderMark, Self::Der, Self::Pkcs7];
}

impl CaAlgorithm {
    pub(super) const ALL: [Self; 6] = [
        Self::new("p256", P256, "sha256", ""),
        Self::new("p384", "-algorithm EC -pkeyopt ec_paramgen_curve:P-384", "sha512", ""),
        Self::new("p521", "-algorithm EC -pkeyopt ec_paramgen_curve:P-521", "sha512", ""),
        Self::new("rsa", RSA, "sha384", ""),
        Self::new("pss", RSA, "sha256", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"),
        Self::new("long-salt", RSA, "sha256", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max"),
    ];

    const fn new(name: &'static str, key: &'static str, digest: &'static str, signature_options: &'static str) -> Self {
        Self { name, key, digest, signature_options }
    }
}

impl CrlPki {
    pub(super) fn generate(folder: &Path, shape: PkiShape, algorithm: CaAlgorithm, form: CrlForm) -> Result<Self> {
        fs::create_dir(folder)?;
        fs::write(folder.join("utf8.cnf"), CONFIG.replace("MASK", "utf8only"))?;
        fs::write(folder.join("printable.cnf"), CONFIG.replace("MASK", "default"))?;
        let pki = Self { folder: folder.to_owned(), algorithm };
        pki.new_ca("root", NAME, None)?;
        fs::write(folder.join("trust.pem"), pki.read(&["root.crt"])?)?;
        let (crls, certificates) = pki.build(shape)?;
        fs::write(folder.join("all.crl"), pki.read(&crls)?)?;
        fs::write(folder.join("list.crl"), pki.in_form(form, &crls, &certificates)?)?;
        Ok(pki)
    }

    /// With the key, the leaf, and the CAs that the client sends.
    pub(super) fn keystore(&self, leaf: &str) -> PathBuf {
        self.folder.join(format!("{leaf}.pem"))
    }

    pub(super) fn is_revoked(&self, leaf: &str) -> Result<bool> {
        let line = format!("verify -crl_check_all -CAfile trust.pem -CRLfile all.crl -untrusted {leaf}.pem {leaf}.crt");
        let verdict = run_command(&mut self.openssl(&line))?;
        let is_revoked = verdict.output().contains("certificate revoked");
        if !is_revoked && !verdict.status.success() {
            bail!("{}: {}", self.folder.display(), verdict.output());
        }
        Ok(is_revoked)
    }

    /// Returns the files of the CRLs, and those of the certificates beside them.
    fn build(&self, shape: PkiShape) -> Result<(Vec<&'static str>, Vec<&'static str>)> {
        match shape {
            PkiShape::Plain => {
                self.issue_leaves(["root"; 2], false)?;
                self.write_crl("root", Some("stolen"))?;
                Ok((vec!["root.crl"], Vec::new()))
            }
            PkiShape::LeafSpellsName => {
                self.new_twin(NAME)?;
                self.issue_leaves(["twin"; 2], false)?;
                self.write_crl("root", Some("stolen"))?;
                Ok((vec!["root.crl"], Vec::new()))
            }
            PkiShape::CrlSpellsName => {
                self.new_twin(&NAME.to_uppercase())?;
                self.issue_leaves(["root"; 2], false)?;
                self.write_crl("twin", Some("stolen"))?;
                Ok((vec!["twin.crl"], Vec::new()))
            }
            PkiShape::ReKeyed => {
                self.new_ca("former", NAME, None)?;
                self.issue_leaves(["root"; 2], false)?;
                self.write_crl("former", None)?;
                self.write_crl("root", Some("stolen"))?;
                Ok((vec!["former.crl", "root.crl"], Vec::new()))
            }
            PkiShape::IntermediateRevoked | PkiShape::TrustedIntermediateRevoked => {
                let is_trusted = matches!(shape, PkiShape::TrustedIntermediateRevoked);
                for name in ["bad", "good"] {
                    self.new_ca(name, &format!("/CN={name}"), Some("root"))?;
                    self.write_crl(name, None)?;
                }
                if is_trusted {
                    fs::write(self.folder.join("trust.pem"), self.read(&["root.crt", "bad.crt", "good.crt"])?)?;
                }
                self.issue_leaves(["bad", "good"], !is_trusted)?;
                self.write_crl("root", Some("bad"))?;
                Ok((vec!["root.crl", "bad.crl", "good.crl"], Vec::new()))
            }
            PkiShape::CrlOfIntermediate => {
                self.new_ca("issuing", "/CN=issuing", Some("root"))?;
                self.issue_leaves(["issuing"; 2], true)?;
                self.write_crl("root", None)?;
                self.write_crl("issuing", Some("stolen"))?;
                Ok((vec!["issuing.crl", "root.crl"], vec!["issuing.crt"]))
            }
        }
    }

    fn in_form(&self, form: CrlForm, crls: &[&str], certificates: &[&str]) -> Result<Vec<u8>> {
        let pem = self.read(&[crls, certificates].concat())?;
        let convert = |line: String| {
            self.run(&format!("{line} -out converted"))?;
            anyhow::Ok(fs::read(self.folder.join("converted"))?)
        };
        let parts = |of_crl: &str, of_certificate: &str| {
            let of_crls = crls.iter().map(|file| convert(format!("{of_crl} -in {file}")));
            let of_certificates = certificates.iter().map(|file| convert(format!("{of_certificate} -in {file}")));
            of_crls.chain(of_certificates).collect::<Result<Vec<_>>>().map(|parts| parts.concat())
        };
        match form {
            CrlForm::Pem => Ok(pem.into()),
            CrlForm::WithText => parts("crl -text", "x509 -text"),
            CrlForm::CrLf => Ok(pem.replace('\n', "\r\n").into()),
            CrlForm::ByteOrderMark => Ok(format!("\u{feff}{pem}").into()),
            CrlForm::Der => parts("crl -outform DER", "x509 -outform DER"),
            CrlForm::Pkcs7 => parts("crl2pkcs7", "x509"),
        }
    }

    fn new_ca(&self, name: &str, subject: &str, issuer: Option<&str>) -> Result<()> {
        self.run(&format!("genpkey {} -out {name}.key", self.algorithm.key))?;
        self.sign(name, subject, issuer, &format!("-config utf8.cnf {CA_EXTENSIONS}"))
    }

    /// A second certificate for the root's key, whose name is a PrintableString.
    fn new_twin(&self, subject: &str) -> Result<()> {
        fs::copy(self.folder.join("root.key"), self.folder.join("twin.key"))?;
        self.sign("twin", subject, None, &format!("-config printable.cnf {CA_EXTENSIONS}"))
    }

    fn issue_leaves(&self, issuers: [&str; 2], sends_issuer: bool) -> Result<()> {
        for (leaf, issuer) in LEAVES.into_iter().zip(issuers) {
            self.run(&format!("genpkey {P256} -out {leaf}.key"))?;
            self.sign(
                leaf,
                &format!("/CN={leaf}"),
                Some(issuer),
                "-config utf8.cnf -addext basicConstraints=CA:FALSE",
            )?;
            let mut files = vec![format!("{leaf}.key"), format!("{leaf}.crt")];
            files.extend(sends_issuer.then(|| format!("{issuer}.crt")));
            fs::write(self.keystore(leaf), self.read(&files)?)?;
        }
        Ok(())
    }

    /// Without the options of the signature: TLS 1.3 has no certificates with a long salt.
    fn sign(&self, name: &str, subject: &str, issuer: Option<&str>, options: &str) -> Result<()> {
        let issuer = issuer.map(|issuer| format!("-CA {issuer}.crt -CAkey {issuer}.key")).unwrap_or_default();
        let digest = self.algorithm.digest;
        let line = format!("req -x509 -days 90 -key {name}.key -out {name}.crt -{digest} {issuer} {options} -subj");
        output_of(self.openssl(&line).arg(subject)).map(drop)
    }

    fn write_crl(&self, ca: &str, revoked: Option<&str>) -> Result<()> {
        fs::write(self.folder.join("index.txt"), "")?;
        let CaAlgorithm { digest, signature_options, .. } = self.algorithm;
        let command = format!("ca -config utf8.cnf -cert {ca}.crt -keyfile {ca}.key -md {digest}");
        if let Some(revoked) = revoked {
            self.run(&format!("{command} -revoke {revoked}.crt"))?;
        }
        self.run(&format!("{command} -gencrl {signature_options} -out {ca}.crl"))
    }

    fn read(&self, files: &[impl AsRef<Path>]) -> Result<String> {
        files.iter().map(|file| Ok(fs::read_to_string(self.folder.join(file))?)).collect()
    }

    fn run(&self, line: &str) -> Result<()> {
        output_of(&mut self.openssl(line)).map(drop)
    }

    fn openssl(&self, line: &str) -> Command {
        let mut command = Command::new("openssl");
        command.args(line.split_whitespace()).current_dir(&self.folder);
        command
    }
}
