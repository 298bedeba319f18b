//! Runs the plugin behind tinyproxy, behind a gateway with a path, with a credential plugin, and without an API server.
//!
//! Only the proxy resolves the name of the API server to its address. `kubectl proxy` stands in for the gateway.

use std::fs;
use std::io::Write;

use anyhow::Result;

use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::{ChildProcess, append_to};

const PROXY: &str = "http://127.0.0.1:3128";

/// A name in the certificate of the API server.
const API_HOST: &str = "kubernetes.default.svc";

/// No Service of the test's Kubernetes has it.
const UNUSED_IP: &str = "10.96.0.3";

const OTHER_KUBECONFIG: &str =
    "cp kubeconfig other; export KUBECONFIG=$PWD/other; set='kubectl config set-cluster test'";

/// `cat` is the credential plugin.
const LOGIN: &str = r#"version=client.authentication.k8s.io/v1beta1
    token=$(kubectl --kubeconfig kubeconfig create token person)
    echo "{\"apiVersion\": \"$version\", \"kind\": \"ExecCredential\", \"status\": {\"token\": \"$token\"}}" > login.json
    kubectl config set-credentials person --exec-api-version $version --exec-command cat --exec-arg $PWD/login.json
    kubectl config set-context --current --user person"#;

pub(super) fn run(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let _servers = start_servers(kafka, reader)?;
    let account = format!("--serviceaccount={}:person", kafka.namespace);
    kafka.kubectl(&["create", "serviceaccount", "person"])?;
    kafka.kubectl(&["create", "role", "person", "--verb=get,list,create", "--resource=pods,pods/portforward"])?;
    kafka.kubectl(&["create", "rolebinding", "person", "--role=person", &account])?;
    let by_name = format!("$set --server https://{API_HOST}:6443");
    let with_proxy = format!("{by_name} --proxy-url {PROXY}");
    let with_path = "$set --server http://127.0.0.1:8001/k8s/clusters/c-prod";
    for change in [with_path, LOGIN, &with_proxy, &format!("{LOGIN}\n{by_name}; export HTTPS_PROXY={PROXY}")] {
        let setup = format!("{OTHER_KUBECONFIG}\n{change}\n");
        kafka.context.eventually("kubectl works", || reader.run(&format!("{setup}kubectl get pods\n"), "events-0"))?;
        reader
            .run(&format!("{setup}kubectl kraftlet renew --all\n"), "events-0: LeafRenewed\nevents-2: LeafRenewed")?;
    }
    for (change, command, want) in [
        (with_proxy.as_str(), "renew events-0 --orders-port 1", "cannot connect to port 1 of pod events-0"),
        (&with_proxy, "recover-quorum", "without proxy-url and HTTPS_PROXY"),
        (&by_name, "status", "the API server is unreachable: dial tcp"),
        ("$set --server https://127.0.0.1:1", "status", "the API server is unreachable: ... connection refused"),
        ("rm other", "status", "kubectl has no kubeconfig"),
        ("rm other", "status -n kafka", "kubectl has no kubeconfig"),
    ] {
        reader.run(&format!("{OTHER_KUBECONFIG}\n{change}\n! kubectl kraftlet {command}\n"), want)?;
    }
    Ok(())
}

fn start_servers(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<[ChildProcess; 2]> {
    let folder = &kafka.context.folder;
    writeln!(append_to(&reader.folder.join("hosts"))?, "{UNUSED_IP} {API_HOST}")?;
    fs::write(folder.join("proxy.hosts"), format!("127.0.0.1 {API_HOST}\n"))?;
    fs::write(folder.join("proxy.conf"), "Listen 127.0.0.1\nPort 3128\nConnectPort 6443\n")?;
    let mut proxy = kafka.cluster.node.in_network("unshare".as_ref());
    let script = "mount --bind proxy.hosts /etc/hosts && exec tinyproxy -d -c proxy.conf";
    proxy.current_dir(folder).args(["--mount", "sh", "-c", script]);
    let mut gateway = kafka.cluster.node.kubectl(&["proxy", "--port=8001", "--api-prefix=/k8s/clusters/c-prod/"]);
    Ok([
        ChildProcess::start("tinyproxy", &mut proxy, &folder.join("tinyproxy.log"))?,
        ChildProcess::start("the gateway", &mut gateway, &folder.join("gateway.log"))?,
    ])
}
