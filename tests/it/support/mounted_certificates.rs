//! Mounted certificates for a local cluster.

use std::fs;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
};

use crate::support::local_cluster::LocalCluster;

/// The host of node 0; the settings contain a template.
pub(crate) fn host(cluster: &LocalCluster) -> String {
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let template = settings.lines().find_map(|line| line.strip_prefix("host: ")).unwrap();
    template.trim_matches('"').replace("{nodeId+1}", "1")
}

/// Writes a mounted Secret: a key, a leaf with these extended key usages, and as `ca.crt` its issuer or another CA.
pub(crate) fn mount(
    cluster: &LocalCluster,
    common_name: &str,
    usages: &[ExtendedKeyUsagePurpose],
    trusts_issuer: bool,
) {
    let ca = |name: &str| {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        (certificate.pem(), Issuer::new(params, key))
    };
    let ((issuer_pem, issuer), (other_pem, _)) = (ca("issuer"), ca("other"));
    let mut params = CertificateParams::new(vec![host(cluster)]).unwrap();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.extended_key_usages = usages.to_vec();
    let key = KeyPair::generate().unwrap();
    let leaf = params.signed_by(&key, &issuer).unwrap();
    let folder = cluster.path("mounted");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("tls.crt"), leaf.pem()).unwrap();
    fs::write(folder.join("tls.key"), key.serialize_pem()).unwrap();
    fs::write(folder.join("ca.crt"), if trusts_issuer { issuer_pem } else { other_pem }).unwrap();
}

pub(crate) const BOTH_USAGES: [ExtendedKeyUsagePurpose; 2] =
    [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

/// Changes the source of the certificate `node` to the mounted Secret.
pub(crate) fn use_mounted(cluster: &LocalCluster) {
    cluster.edit("localCa", "mounted");
    cluster.edit("/ca\"", "/mounted\"");
}
