//! The certificates and the kubeconfigs of the Kubernetes cluster.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::kubernetes::write_file;
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::process::output_of;

/// Name and subject of each client that gets a kubeconfig.
const KUBECONFIG_CLIENTS: [(&str, &str); 5] = [
    ("admin", "admin/O=system:masters"),
    ("controller-manager", "system:kube-controller-manager"),
    ("scheduler", "system:kube-scheduler"),
    ("proxy", "system:kube-proxy"),
    ("coredns", "coredns"),
];

/// Creates all certificates in the subfolder `pki`, and writes the kubeconfigs to `folder`.
pub fn create(folder: &Path, api_ip: &str, node_ip: &str) -> Result<OpensslPki> {
    let pki = OpensslPki::new(&folder.join("pki"), KeyFormat::EcPkcs8)?;
    pki.root("ca")?;
    pki.root("front")?;
    // An RSA key, because the API server cannot read the public key from an EC key in PKCS #8.
    output_of(pki.openssl(&["genrsa", "-out"]).arg(pki.key("accounts")))?;
    let service = "DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc";
    let api_names = format!(
        "DNS:localhost,{service},DNS:kubernetes.default.svc.cluster.local,IP:127.0.0.1,IP:{node_ip},IP:{api_ip}"
    );
    let leaves = [
        ("ca", "apiserver", "kube-apiserver", api_names),
        ("ca", "apiserver-kubelet", "kube-apiserver-kubelet-client/O=system:masters", String::new()),
        ("front", "front-proxy", "front-proxy-client", String::new()),
    ];
    for (ca, name, subject, names) in &leaves {
        pki.leaf(ca, name, subject, names, TWENTY_DAYS)?;
    }
    for (name, subject) in KUBECONFIG_CLIENTS {
        pki.leaf("ca", name, subject, "", TWENTY_DAYS)?;
        write_kubeconfig(&pki, folder, name, node_ip)?;
    }
    Ok(pki)
}

/// Writes `<name>.kubeconfig` to `folder`, for the client with the leaf `name`.
pub fn write_kubeconfig(pki: &OpensslPki, folder: &Path, name: &str, server_ip: &str) -> Result<PathBuf> {
    let server = SocketAddr::new(server_ip.parse()?, 6443);
    let kubeconfig = format!(
        "apiVersion: v1\nkind: Config\n\
         clusters: [{{name: test, cluster: {{server: \"https://{server}\", certificate-authority: {}}}}}]\n\
         users: [{{name: me, user: {{client-certificate: {}, client-key: {}}}}}]\n\
         contexts: [{{name: test, context: {{cluster: test, user: me}}}}]\ncurrent-context: test\n",
        pki.certificate("ca").display(),
        pki.certificate(name).display(),
        pki.key(name).display()
    );
    write_file(folder, &format!("{name}.kubeconfig"), &kubeconfig)
}
