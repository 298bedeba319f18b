//! The source of a certificate: as it is written in the settings, and after validation.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::cluster::template::Template;
use crate::kubernetes::is_dns_name;

/// The source of a certificate. Exactly one may be set.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "Source")]
pub struct SourceSettings {
    /// A folder with tls.crt, tls.key and ca.crt, as cert-manager and KubeDB mount it.
    pub mounted: Option<SourceFolder>,
    /// The same files in a Secret, which kraftlet mounts at `/etc/kraftlet/certificates/<certificate>`.
    pub secret: Option<SecretName>,
    /// kraftlet's signer. The key is created in the pod and never leaves it.
    pub signer: Option<SignerSettings>,
    /// A pod certificate (KEP-4317, Kubernetes 1.37). The kubelet creates the key and requests the certificate.
    pub pod_certificate: Option<PodCertificate>,
    /// A cert-manager CertificateRequest for each pod. The key is created in the pod and never leaves it. The pod's
    /// service account must be allowed to create and get certificaterequests. The request contains the names of the
    /// pod, and cert-manager's approver must check them: if it approves every request, a pod can get a certificate with
    /// any name.
    pub cert_manager: Option<CertManagerSettings>,
    /// kraftlet's own CA in a folder, created on first use. Only for clusters on one machine.
    pub local_ca: Option<SourceFolder>,
}

/// A folder.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SourceFolder {
    /// The path of the folder. It is a template, like `host`.
    pub folder: String,
}

/// A Secret in the pod's namespace.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SecretName {
    /// The name of the Secret.
    pub name: String,
}

/// kraftlet's signer.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct SignerSettings {
    /// The address of the signer. Defaults to kraftlet-signer.kraftlet-system.svc:9643.
    pub address: Option<String>,
}

/// A pod certificate.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct PodCertificate {
    /// The signer name. Defaults to kraftlet.dev/kafka-node, which is kraftlet's signer. The trust anchors must be in
    /// the ClusterTrustBundle `<namespace>.<cluster>` of this signer.
    pub signer_name: Option<String>,
}

/// A certificate from cert-manager.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CertManagerSettings {
    /// The issuer that signs the certificate.
    pub issuer: Issuer,
}

/// A cert-manager issuer.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Issuer {
    /// The name of the issuer.
    pub name: String,
    /// Issuer or ClusterIssuer.
    #[serde(default = "default_issuer_kind")]
    pub kind: String,
    /// The API group of the issuer.
    #[serde(default = "default_issuer_group")]
    pub group: String,
}

/// The validated source of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfiguredSource {
    /// The path of a mounted folder.
    Mounted(Template),
    /// The name of a Secret that injection mounts.
    Secret(String),
    /// The address of kraftlet's signer, `host:port`.
    Signer(String),
    /// The signer name of a pod certificate.
    PodCertificate(String),
    CertManager(Issuer),
    /// The path of a folder with kraftlet's own CA.
    LocalCa(Template),
}

/// The address of the signer that `manifests/install` deploys.
pub(crate) const SIGNER_ADDRESS: &str = "kraftlet-signer.kraftlet-system.svc:9643";

/// The default signer name of pod certificates. The part before the slash is a domain of kraftlet.
pub const SIGNER_NAME: &str = "kraftlet.dev/kafka-node";

/// The path at which a volume mounts the certificate called `name`.
pub fn mounted_folder(name: &str) -> String {
    format!("/etc/kraftlet/certificates/{name}")
}

impl ConfiguredSource {
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Signer(address) => format!("the signer at {address}"),
            Self::CertManager(_) => "cert-manager".to_owned(),
            Self::Mounted(_) | Self::Secret(_) | Self::PodCertificate(_) | Self::LocalCa(_) => {
                "the mounted files".to_owned()
            }
        }
    }

    /// The source of the certificate called `name`, or a message about the invalid part.
    pub fn new(name: &str, written: &SourceSettings) -> Result<Self, String> {
        let SourceSettings { mounted, secret, signer, pod_certificate, cert_manager, local_ca } = written;
        let signer = signer.as_ref().map(|one| one.address.as_deref().unwrap_or(SIGNER_ADDRESS));
        let signer_name = pod_certificate.as_ref().map(|one| one.signer_name.as_deref().unwrap_or(SIGNER_NAME));
        let issuer = cert_manager.as_ref().map(|one| &one.issuer);
        let sources = [
            mounted.as_ref().map(|one| parse_folder(&one.folder).map(Self::Mounted)),
            secret.as_ref().map(|one| parse_object_name(&one.name).map(Self::Secret)),
            signer.map(|address| parse_signer_address(address).map(Self::Signer)),
            signer_name.map(|name| parse_signer_name(name).map(Self::PodCertificate)),
            issuer.map(|one| parse_object_name(&one.name).map(|_| Self::CertManager(one.clone()))),
            local_ca.as_ref().map(|one| parse_folder(&one.folder).map(Self::LocalCa)),
        ];
        let count = sources.iter().flatten().count();
        if count > 1 {
            let want = "expected only one of mounted, secret, signer, podCertificate, certManager, localCa";
            return Err(format!("{count} sources are set, {want}"));
        }
        sources.into_iter().flatten().next().unwrap_or_else(|| parse_folder(&mounted_folder(name)).map(Self::Mounted))
    }
}

fn parse_folder(path: &str) -> Result<Template, String> {
    if !path.starts_with('/') {
        return Err(format!("invalid path {path:?}, expected an absolute path"));
    }
    path.parse::<Template>().map_err(|error| error.to_string())
}

fn parse_object_name(name: &str) -> Result<String, String> {
    if is_dns_name(name) { Ok(name.to_owned()) } else { Err(format!("{name:?} is not a valid object name")) }
}

fn parse_signer_address(address: &str) -> Result<String, String> {
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
    let is_valid = address.rsplit_once(':').is_some_and(|(host, port)| is_dns_name(host) && is_port(port));
    is_valid
        .then(|| address.to_owned())
        .ok_or_else(|| format!("invalid signer address {address:?}, expected <host>:<port>"))
}

fn parse_signer_name(name: &str) -> Result<String, String> {
    let is_domain = |domain: &str| is_dns_name(domain) && domain.contains('.');
    let is_valid = name.split_once('/').is_some_and(|(domain, path)| is_domain(domain) && is_dns_name(path));
    let message = || format!("invalid signer name {name:?}, expected <domain>/<path>, for example {SIGNER_NAME}");
    is_valid.then(|| name.to_owned()).ok_or_else(message)
}

fn default_issuer_kind() -> String {
    "Issuer".to_owned()
}

fn default_issuer_group() -> String {
    "cert-manager.io".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(yaml: &str) -> Result<ConfiguredSource, String> {
        ConfiguredSource::new("node", &serde_saphyr::from_str(yaml).unwrap())
    }

    #[test]
    fn each_source_has_defaults() {
        let check = |yaml: &str, want: ConfiguredSource| assert_eq!(source(yaml), Ok(want));
        check("{}", ConfiguredSource::Mounted("/etc/kraftlet/certificates/node".parse().unwrap()));
        check("{secret: {name: events-tls}}", ConfiguredSource::Secret("events-tls".to_owned()));
        check("{signer: {}}", ConfiguredSource::Signer(SIGNER_ADDRESS.to_owned()));
        check("{podCertificate: {}}", ConfiguredSource::PodCertificate(SIGNER_NAME.to_owned()));
        let issuer = Issuer { name: "ca".into(), kind: "Issuer".into(), group: "cert-manager.io".into() };
        check("{certManager: {issuer: {name: ca}}}", ConfiguredSource::CertManager(issuer));
        check("{localCa: {folder: /tmp/ca}}", ConfiguredSource::LocalCa("/tmp/ca".parse().unwrap()));
    }

    #[test]
    fn an_invalid_source_is_reported() {
        let check = |yaml: &str, want: &str| assert_eq!(source(yaml), Err(want.to_owned()));
        check(
            "{signer: {}, localCa: {folder: /ca}}",
            "2 sources are set, expected only one of mounted, secret, signer, podCertificate, certManager, localCa",
        );
        check("{mounted: {folder: tls}}", "invalid path \"tls\", expected an absolute path");
        check("{secret: {name: ../x}}", "\"../x\" is not a valid object name");
        check("{signer: {address: signer}}", "invalid signer address \"signer\", expected <host>:<port>");
        check(
            "{podCertificate: {signerName: kafka}}",
            "invalid signer name \"kafka\", expected <domain>/<path>, for example kraftlet.dev/kafka-node",
        );
    }
}
