//! The requests to cert-manager for a certificate that only clients outside Kubernetes see.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kraftlet::base::HasReason;
use kraftlet::certificates::{BundleSource, CertManagerClient, LeafSpec};
use kraftlet::cluster;
use kraftlet::cluster::{Cluster, ConfiguredSource, RenderContext};
use rcgen::{CertificateSigningRequestParams, DnType, DnValue, SanType};
use rustls_pki_types::CertificateSigningRequestDer;
use rustls_pki_types::pem::PemObject;
use serde_json::{Value, json};

use crate::support::fake_api_server;
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::injected_manifests::replaced;
use crate::support::platform_fixtures::fixture;

const REQUESTS: &str = "/apis/cert-manager.io/v1/namespaces/prod/certificaterequests";
const HOST: &str = "{pod}.kafka.example.com";
const EXTERNAL: &str = "CN=events-0.kafka.example.com events-0.kafka.example.com";
const WITH_INTERNAL: &str = "CN=events-node events-0.kafka.example.com events-0.events.prod.svc.cluster.local";

fn settings() -> String {
    fixture("acme-external-listener")
}

fn parse(settings: &str) -> Cluster {
    cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap()
}

/// Fetches the certificate `public` once for each decision, which is made before. Returns the reason of each fetch, and
/// the subject and the names of the request that is then open.
fn fetches(settings: &str, decisions: &[Option<&str>]) -> Vec<(&'static str, String)> {
    let (home, objects) = (tempfile::tempdir().unwrap(), FakeApiObjects::default());
    let api = fake_api_server::serve(&objects, home.path(), "prod");
    let cluster = parse(settings);
    let certificate = &cluster.certificates["public"];
    let ConfiguredSource::CertManager(issuer) = &certificate.source else { panic!("{certificate:?}") };
    let spec = LeafSpec::for_node(&cluster, &cluster.nodes(Some("prod"))[0], certificate).unwrap();
    let mut source = CertManagerClient::in_pod(issuer, "events-0", "public", &home.path().join("tls/public"));
    source.service_account = home.path().to_owned();
    source.api_server = Some(("127.0.0.1".to_owned(), api.port.to_string()));
    source.ready_timeout = Duration::ZERO;
    let open = || objects.objects_below(REQUESTS).into_iter().filter(|request| request["status"].is_null());
    let fetch = |decision: &Option<&str>| {
        if let Some(kind) = decision {
            let path = format!("{REQUESTS}/{}", open().next().unwrap()["metadata"]["name"].as_str().unwrap());
            objects
                .edit(&path, |request| request["status"] = json!({"conditions": [{"type": kind, "status": "True"}]}));
        }
        let reason = source.fetch(&spec, SystemTime::now()).unwrap_err().reason().name();
        (reason, open().map(|request| requested_names(&request)).collect())
    };
    decisions.iter().map(fetch).collect()
}

fn requested_names(request: &Value) -> String {
    let pem = STANDARD.decode(request["spec"]["request"].as_str().unwrap()).unwrap();
    let csr = CertificateSigningRequestDer::from_pem_slice(&pem).unwrap();
    let params = CertificateSigningRequestParams::from_der(&csr).unwrap().params;
    let mut words = Vec::new();
    if let Some(DnValue::Utf8String(name)) = params.distinguished_name.get(&DnType::CommonName) {
        words.push(format!("CN={name}"));
    }
    for name in params.subject_alt_names {
        let SanType::DnsName(name) = name else { panic!("{name:?}") };
        words.push(name.as_str().to_owned());
    }
    words.join(" ")
}

fn first_request(settings: &str) -> String {
    fetches(settings, &[None]).remove(0).1
}

#[test]
fn request_has_only_the_external_names() {
    assert_eq!(first_request(&settings()), EXTERNAL);
    let with_bootstrap_name = format!("{}    names: [kafka.example.com]\n", settings());
    assert_eq!(first_request(&with_bootstrap_name), format!("{EXTERNAL} kafka.example.com"));
    let too_long_for_a_subject = format!("{}.example.com", "a".repeat(60));
    assert_eq!(first_request(&replaced(&settings(), HOST, &too_long_for_a_subject)), too_long_for_a_subject);
}

#[test]
fn other_certificates_keep_the_internal_names() {
    assert_eq!(first_request(&format!("{}    commonName: events-node\n", settings())), WITH_INTERNAL);
    let also_for_brokers = replaced(&settings(), "for: [brokers]", "for: [brokers], certificate: public");
    let internal_hosts = ["{pod}", "{pod}.{service}", "{pod}.other.prod.svc", "{pod}.other.prod.svc.cluster.local"];
    let internal = internal_hosts.map(|host| replaced(&settings(), HOST, host));
    for settings in internal.into_iter().chain([also_for_brokers]) {
        let request = first_request(&settings);
        assert!(request.starts_with("CN=events-node ") && request.contains(" events-0.events.prod."), "{request}");
    }
}

#[test]
fn refused_request_is_repeated_with_the_internal_names() {
    let pending = |names: &str| ("CertificateRequestPending", names.to_owned());
    let denied = ("CertificateRequestDenied", String::new());
    assert_eq!(
        fetches(&settings(), &[None, None, Some("Denied"), None, Some("Denied"), None]),
        [
            pending(EXTERNAL),
            pending(EXTERNAL),
            pending(WITH_INTERNAL),
            pending(WITH_INTERNAL),
            denied,
            pending(EXTERNAL)
        ]
    );
}

#[test]
fn tools_in_the_pod_keep_the_certificate_of_a_super_user() {
    let cluster = parse(&settings());
    let (node, store_passwords) = (&cluster.nodes(Some("prod"))[0], &BTreeMap::new());
    let context = RenderContext { node, run_folder: "/run".as_ref(), store_passwords };
    let lines = cluster::render_properties("", &cluster::client_lines(&cluster, &context, &[]).unwrap());
    assert!(lines.contains("cluster.local:9091") && lines.contains("/run/tls/node/keystore.pem"), "{lines}");
}
