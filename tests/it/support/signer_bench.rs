//! The built signer with a fake API server.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use kraftlet::certificates::{BundleSource, CertificateBundle, FETCH_RETRY_TIMEOUT, LeafSpec, SignerClient};
use kraftlet::pki;
use kraftlet::pki::{KeyAlgorithm, generate_key};
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use rustls_pki_types::CertificateSigningRequestDer;
use serde_json::{Value, json};

use crate::support::fake_api_server;
use crate::support::fake_api_server::{FakeApiObjects, FakeApiServer};
use crate::support::fake_kafka::LONG_TIMEOUT;
use crate::support::wait::wait_for;

pub(crate) const THIS_BUILD: &str = env!("CARGO_BIN_EXE_kraftlet");

pub(crate) const POD: &str = "/api/v1/namespaces/prod/pods/kafka-0";

pub(crate) const CONFIG_MAP: &str = "/api/v1/namespaces/prod/configmaps/events-settings";

pub(crate) const TRUST: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-trust";

pub(crate) const SECRET: &str = "/api/v1/namespaces/system/secrets/prod.events";

pub(crate) const SERVING: &str = "/api/v1/namespaces/system/configmaps/kraftlet-serving-ca";

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/namespaces/prod/podcertificaterequests";

pub(crate) const BUNDLE: &str = "/apis/certificates.k8s.io/v1/clustertrustbundles/kraftlet.dev:kafka-node:prod.events";

pub(crate) const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
    clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
    pools:\n- {statefulSet: kafka, roles: [broker, controller], replicas: 3}\n\
    certificates:\n  node: {source: {signer: {}}, lifetime: 2h}\n  web: {source: {podCertificate: {}}, lifetime: 1d}\n";

/// A token for the signer's audience that expires in 2100. The fake API server compares its whole text.
pub(crate) fn token(name: &str) -> String {
    let claims = json!({"aud": ["kraftlet-signer"], "exp": 4_102_444_800_u64, "sub": name});
    format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims.to_string()))
}

/// Signers and their API server.
pub(crate) struct SignerTestBench {
    pub(crate) home: tempfile::TempDir,
    pub(crate) objects: FakeApiObjects,
    pub(crate) api: FakeApiServer,
    pub(crate) signers: Vec<(Child, BufReader<ChildStderr>, u16)>,
    /// For the signers that start from now on.
    pub(crate) binary: String,
}

impl Drop for SignerTestBench {
    fn drop(&mut self) {
        self.kill_signers();
    }
}

/// The port that the kernel has given to a signer, which is in the first lines of its log.
pub(crate) fn port_in(log: &mut impl BufRead) -> u16 {
    let mut text = String::new();
    while log.read_line(&mut text).unwrap() > 0 {
        // The second text is from an earlier release.
        if let Some((_, port)) = text.split_once("is listening on port ").or(text.split_once("listens on port ")) {
            let digits = port.find(|next: char| !next.is_ascii_digit()).unwrap();
            return port[..digits].parse().unwrap();
        }
    }
    panic!("the signer has ended: {text}")
}

impl SignerTestBench {
    pub(crate) fn start(arguments: &[&str]) -> Self {
        let mut bench = Self::without_signer();
        bench.start_signer("one", arguments);
        bench
    }

    /// A namespace `prod` with a pod `kafka-0` whose token is `token-0`.
    pub(crate) fn without_signer() -> Self {
        let home = tempfile::tempdir().unwrap();
        let objects = FakeApiObjects::default();
        let owner = json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "kafka", "uid": "s-1", "controller": true}]);
        objects.put(
            POD,
            json!({
                "metadata": {
                    "name": "kafka-0", "namespace": "prod", "uid": "u-0", "ownerReferences": owner,
                    "annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events-settings"},
                },
                "spec": {"nodeName": "machine-1", "serviceAccountName": "kafka"},
                "status": {"phase": "Pending", "podIP": "127.0.0.1"},
            }),
        );
        objects.put(
            CONFIG_MAP,
            json!({"metadata": {"name": "events-settings", "uid": "c-1"}, "data": {"cluster.yaml": SETTINGS}}),
        );
        objects.add_token(
            &token("token-0"),
            json!({"authenticated": true, "audiences": ["kraftlet-signer"], "user": {
            "username": "system:serviceaccount:prod:kafka", "extra": {
                "authentication.kubernetes.io/pod-name": ["kafka-0"],
                "authentication.kubernetes.io/pod-uid": ["u-0"],
                "authentication.kubernetes.io/node-name": ["machine-1"],
            }}}),
        );
        std::fs::write(home.path().join("pod-token"), token("token-0") + "\n").unwrap();
        let api = fake_api_server::serve(&objects, home.path(), "system");
        Self { home, objects, api, signers: Vec::new(), binary: THIS_BUILD.to_owned() }
    }

    pub(crate) fn start_signer(&mut self, name: &str, arguments: &[&str]) -> u16 {
        self.spawn_signer(name, arguments);
        let (_, log, port) = self.signers.last_mut().unwrap();
        *port = port_in(log);
        *port
    }

    /// Does not wait until the signer listens.
    pub(crate) fn spawn_signer(&mut self, name: &str, arguments: &[&str]) {
        let mut signer = Command::new(&self.binary)
            .args(["signer", "--identity", name, "--service", "localhost", "--port", "0"])
            .arg("--service-account")
            .arg(self.home.path())
            .args(arguments)
            .env("KUBERNETES_SERVICE_HOST", "127.0.0.1")
            .env("KUBERNETES_SERVICE_PORT", self.api.port.to_string())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = BufReader::new(signer.stderr.take().unwrap());
        self.signers.push((signer, log, 0));
    }

    /// Reads the log of the last signer until it has this reason, and returns that line.
    pub(crate) fn log_line(&mut self, reason: &str) -> String {
        let (signer, log, _) = self.signers.last_mut().unwrap();
        let wanted = format!("\"reason\":\"{reason}\"");
        std::thread::scope(|scope| {
            let (found, is_found) = std::sync::mpsc::channel();
            scope.spawn(move || found.send(log.lines().map(Result::unwrap).find(|line| line.contains(&wanted))));
            let line = is_found.recv_timeout(LONG_TIMEOUT).ok().flatten();
            line.unwrap_or_else(|| {
                // This ends the log, and so its reader.
                signer.kill().unwrap();
                panic!("the log has no {reason}")
            })
        })
    }

    /// Also removes their Lease, so that the next signer does not wait until it expires.
    pub(crate) fn kill_signers(&mut self) {
        for (mut signer, ..) in self.signers.drain(..) {
            let _ = signer.kill();
            let _ = signer.wait();
        }
        self.objects.remove("/apis/coordination.k8s.io/v1/namespaces/system/leases/kraftlet-signer");
    }

    /// The response of the last signer to `GET /metrics`.
    pub(crate) fn metrics(&self) -> String {
        let mut roots = RootCertStore::empty();
        let anchors = pki::parse_pem(self.serving_ca().as_bytes()).unwrap();
        roots.add_parsable_certificates(anchors.iter().map(|anchor| anchor.der().clone()));
        let config = ClientConfig::builder_with_provider(kraftlet::pki::crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connection = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(connection, TcpStream::connect((Ipv4Addr::LOCALHOST, self.port())).unwrap());
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        let lines = BufReader::new(stream).lines().map(Result::unwrap);
        lines.take_while(|line| line != "# EOF").collect::<Vec<_>>().join("\n")
    }

    pub(crate) fn port(&self) -> u16 {
        self.signers.last().unwrap().2
    }

    pub(crate) fn serving_ca(&self) -> String {
        let text = |found: Value| found["data"]["ca.crt"].as_str().map(str::to_owned);
        wait_for("the signer's CA", || self.objects.get(SERVING).and_then(text))
    }

    pub(crate) fn source(&self, retry_within: Duration) -> SignerClient {
        let address = format!("localhost:{}", self.port());
        let mut source = SignerClient::in_pod(&address, "node", &self.home.path().join("stores"));
        source.token = self.home.path().join("pod-token");
        (source.first_anchors, source.retry_within) = (self.serving_ca(), retry_within);
        source
    }

    pub(crate) fn fetch(&self) -> Result<CertificateBundle, String> {
        let fetched = self.source(FETCH_RETRY_TIMEOUT).fetch(&request(), SystemTime::now());
        fetched.map_err(|error| kraftlet::base::error_chain(&error))
    }

    /// The error of one attempt.
    pub(crate) fn fetch_error(&self) -> String {
        let refused = self.source(Duration::ZERO).fetch(&request(), SystemTime::now()).unwrap_err();
        kraftlet::base::error_chain(&refused)
    }

    pub(crate) fn create_pod_certificate_request(&self, name: &str, uid: &str) {
        let pem = pki::create_key_only_csr(&generate_key(KeyAlgorithm::default()).unwrap()).unwrap();
        let der = CertificateSigningRequestDer::from_pem_slice(pem.as_bytes()).unwrap();
        self.objects.put(
            &format!("{REQUESTS}/{name}"),
            json!({"metadata": {"name": name, "namespace": "prod"}, "spec": {
                "signerName": "kraftlet.dev/kafka-node", "podName": "kafka-0", "podUID": uid,
                "serviceAccountName": "kafka", "nodeName": "machine-1", "maxExpirationSeconds": 7200,
                "unverifiedUserAnnotations": {"kraftlet.dev/certificate": "web"},
                "stubPKCS10Request": STANDARD.encode(der.as_ref()),
            }}),
        );
    }

    pub(crate) fn status_of_request(&self, name: &str) -> Option<Value> {
        let status = self.objects.get(&format!("{REQUESTS}/{name}"))?["status"].clone();
        (!status.is_null()).then_some(status)
    }

    /// Stops the last signer and returns its log.
    pub(crate) fn log(mut self) -> String {
        let (mut signer, mut rest, _) = self.signers.pop().unwrap();
        signer.kill().unwrap();
        let mut log = String::new();
        rest.read_to_string(&mut log).unwrap();
        signer.wait().unwrap();
        log
    }
}

pub(crate) fn request() -> LeafSpec {
    // The agent derives the same from the settings. The source sends none of it.
    let hosts = vec!["kafka-0.events".parse().unwrap()];
    LeafSpec::new("events-node", hosts, KeyAlgorithm::default(), Duration::from_secs(7200)).unwrap()
}

/// A CA that a person has created: its certificate and its key.
pub(crate) fn create_user_ca(name: &str) -> (String, String) {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}
