//! Runs `kraftlet sidecar --attach` where it cannot query Kafka. Open ports stand in for Kafka's listeners.

use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command};

use kraftlet::pki;
use kraftlet::pki::PrivateKey;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::server::WebPkiClientVerifier;
use tempfile::TempDir;
use tokio_rustls::TlsAcceptor;

use crate::support::agent_server::{ORDER_HEADER, request, send_raw};
use crate::support::fake_kafka;
use crate::support::fake_kafka::FakeListener;
use crate::support::wait::wait_for;

/// Killed when it is dropped.
struct AttachedAgent {
    process: Child,
    folder: TempDir,
    host: String,
}

const SASL: &str = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT\n";
const TLS: &str = "listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:SSL\nssl.keystore.password=wrong\n\
                   ssl.keystore.location=STORES/keystore.jks\nssl.truststore.location=STORES/truststore.jks\n";
/// Strimzi from 0.49 on: key, chain and trust anchors come from Secrets.
const STRIMZI_PEM: &str = "listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:SSL\nconfig.providers=secrets\n\
    config.providers.secrets.class=io.strimzi.kafka.KubernetesSecretConfigProvider\nssl.keystore.type=PEM\n\
    ssl.keystore.key=${secrets:kafka/node:key}\nssl.keystore.certificate.chain=${secrets:kafka/node:crt}\n\
    ssl.truststore.type=PEM\nssl.truststore.certificates=${secrets:kafka/trust:crt}\n";
/// Strimzi 0.46 to 0.48: only Kafka's process has the password of the stores.
const STRIMZI_PKCS12: &str = "listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:SSL\nconfig.providers=env\n\
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
    ssl.keystore.location=STORES/keystore.p12\nssl.keystore.password=${env:CERTS_STORE_PASSWORD}\n\
    ssl.truststore.location=STORES/truststore.p12\nssl.truststore.password=${env:CERTS_STORE_PASSWORD}\n";
const PLAINTEXT: &str = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT\n";
const COMBINED: &str = "process.roles=broker,controller\nlisteners=INTERNAL://HOST:9091,CONTROLLER://HOST:9093\n";
const BROKER: &str = "process.roles=broker\nlisteners=INTERNAL://HOST:9091\n";
const CONTROLLERS: &str = "controller.quorum.bootstrap.servers=HOST:9093\n";

impl AttachedAgent {
    /// Each `number` has a loopback address of its own in this process.
    fn start(number: u8, lines: &[&str]) -> Self {
        let agent = Self::spawn(number, &[&["node.id=0\n"], lines].concat());
        wait_for("the agent's port", || TcpStream::connect(agent.address(9640)).ok());
        agent
    }

    fn spawn(number: u8, lines: &[&str]) -> Self {
        let [.., high, low] = std::process::id().to_be_bytes();
        let host = format!("127.{high}.{low}.{}", 200 + number);
        let folder = tempfile::tempdir().unwrap();
        for store in ["keystore.jks", "truststore.jks", "keystore.p12", "truststore.p12"] {
            let fixture = format!("{}/tests/fixtures/stores/{store}", env!("CARGO_MANIFEST_DIR"));
            fs::copy(fixture, folder.path().join(store)).unwrap();
        }
        let common = "controller.listener.names=CONTROLLER\ninter.broker.listener.name=INTERNAL\n";
        let properties = format!("{common}{}", lines.concat()).replace("HOST", &host);
        let file = folder.path().join("server.properties");
        fs::write(&file, properties.replace("STORES", folder.path().to_str().unwrap())).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.env_clear().args(["sidecar", "--bind", &host, "--attach"]).arg(file);
        let process = command.stderr(fs::File::create(folder.path().join("log")).unwrap()).spawn().unwrap();
        Self { process, folder, host }
    }

    fn address(&self, port: u16) -> SocketAddr {
        format!("{}:{port}", self.host).parse().unwrap()
    }

    /// Waits until the response has this status and this text.
    fn expect(&self, path: &str, status: u16, text: &str) {
        wait_for(&format!("{status} with {text:?} from {path} of {}", self.host), || {
            let response = send_raw(self.address(9640), &request("GET", path, "", ""));
            (response.starts_with(&format!("HTTP/1.1 {status}")) && response.contains(text)).then_some(())
        });
    }
}

impl Drop for AttachedAgent {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

#[test]
fn blind_agent_is_ready_by_its_ports_and_never_safe() {
    let no_key = "listener CONTROLLER uses TLS, but the agent has no usable key";
    for (number, (lines, ports, cause)) in (0..).zip([
        ([COMBINED, CONTROLLERS, TLS], &[9093, 9091][..], no_key),
        ([BROKER, CONTROLLERS, TLS], &[9091], no_key),
        ([COMBINED, CONTROLLERS, STRIMZI_PEM], &[9093, 9091], no_key),
        ([COMBINED, CONTROLLERS, STRIMZI_PKCS12], &[9093, 9091], no_key),
        ([COMBINED, CONTROLLERS, SASL], &[9093, 9091], "listener CONTROLLER requires SASL credentials"),
        ([BROKER, "", PLAINTEXT], &[9091], "no controller address"),
    ]) {
        let agent = AttachedAgent::start(number, &lines);
        let mut listeners = Vec::new();
        for port in ports {
            agent.expect("/readyz", 503, &format!("cannot connect to {}", agent.address(*port)));
            agent.expect("/v1/safe-to-stop", 503, "QuorumNotObservable");
            listeners.push(TcpListener::bind(agent.address(*port)).unwrap());
        }
        agent.expect("/readyz?verbose", 200, "[+]ports ok");
        agent.expect("/v1/safe-to-stop", 503, cause);
        agent.expect("/v1/safe-to-remove", 503, "");
        for text in ["\"cannotObserve\": true", "\"state\": \"Unknown\"", cause] {
            agent.expect("/v1/status", 200, text);
        }
        // The read of this response ends long before the default grace period.
        let prestop = send_raw(agent.address(9641), &request("POST", "/v1/prestop", ORDER_HEADER, ""));
        assert!(prestop.contains("\"safe\": false") && prestop.contains(cause), "{prestop}");
        let log = fs::read_to_string(agent.folder.path().join("log")).unwrap();
        assert!(log.lines().any(|line| line.contains("QuorumNotObservable") && line.contains(cause)), "{log}");
        listeners.clear();
        agent.expect("/readyz", 503, "ListenerUnreachable");
    }
}

#[test]
fn attached_agent_without_kafka_permits_nothing() {
    let agent = AttachedAgent::start(9, &[COMBINED, CONTROLLERS, PLAINTEXT]);
    agent.expect("/v1/status", 200, "\"state\": \"Forming\"");
    agent.expect("/v1/status", 200, "\"cannotObserve\": false");
    agent.expect("/readyz", 503, "its listeners are not open yet");
    agent.expect("/v1/safe-to-stop", 503, "QuorumUnknown");
    // There is nothing to wait for, because Kafka is down.
    let prestop = send_raw(agent.address(9641), &request("POST", "/v1/prestop", ORDER_HEADER, ""));
    assert!(prestop.contains("\"safe\": false"), "{prestop}");
}

#[test]
fn agent_with_a_jks_key_waits_for_kafka() {
    let names_of_leaf = "advertised.listeners=INTERNAL://localhost:9091,CONTROLLER://localhost:9093\n";
    let agent = AttachedAgent::start(20, &[COMBINED, CONTROLLERS, names_of_leaf, &TLS.replace("wrong", "changeit")]);
    agent.expect("/v1/status", 200, "\"state\": \"Forming\"");
    agent.expect("/v1/status", 200, "\"cannotObserve\": false");
    agent.expect("/readyz", 503, "its listeners are not open yet");
    agent.expect("/v1/safe-to-stop", 503, "QuorumUnknown");
}

/// KubeDB's start script runs after the sidecar has started, and adds the node id in a late step.
#[test]
fn agent_waits_for_properties_that_are_written_later() {
    let agent = AttachedAgent::spawn(21, &[COMBINED, CONTROLLERS, PLAINTEXT]);
    let read = |name: &str| fs::read_to_string(agent.folder.path().join(name)).unwrap();
    wait_for("the first attempt", || read("log").contains("node.id is missing").then_some(()));
    fs::write(agent.folder.path().join("server.properties"), read("server.properties") + "node.id=1000\n").unwrap();
    wait_for("the agent's port", || TcpStream::connect(agent.address(9640)).ok());
    agent.expect("/v1/status", 200, "\"nodeId\": 1000");
}

#[test]
fn listener_without_a_name_is_verified_by_its_leaf() {
    let mut ca = CertificateParams::new(Vec::new()).unwrap();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "ca");
    let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate().unwrap()).unwrap();
    let key_pair = KeyPair::generate().unwrap();
    let leaf = CertificateParams::new(["*.kafka.svc".to_owned()]).unwrap().signed_by(&key_pair, &ca).unwrap();
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("keystore.pem"), key_pair.serialize_pem() + &leaf.pem()).unwrap();
    fs::write(folder.path().join("ca.crt"), ca.pem()).unwrap();
    let stores = format!("ssl.keystore.type=PEM\nssl.keystore.location={}/keystore.pem\n", folder.path().display());
    let key = PrivateKey::from_pkcs8_der(&key_pair.serialize_der()).unwrap();
    let chain = pki::parse_pem(leaf.pem().as_bytes()).unwrap();
    let acceptor = TlsAcceptor::from(pki::tls_server(&key, &chain, WebPkiClientVerifier::no_client_auth()).unwrap());
    fake_kafka::run(async {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let handshake = acceptor.accept(stream);
                tokio::spawn(async { fake_kafka::serve(handshake.await?, FakeListener::Controller(0)).await });
            }
        });
        let check = move || {
            let node = format!("process.roles=controller\nlisteners=CONTROLLER://:{port}\n");
            let agent = AttachedAgent::start(
                10,
                &[&node, CONTROLLERS, "listener.security.protocol.map=CONTROLLER:SSL\n", &stores],
            );
            agent.expect("/v1/status", 200, "\"status\": \"served\"");
            agent.expect("/readyz?verbose", 503, "[+]listeners ok\n");
        };
        tokio::task::spawn_blocking(check).await.unwrap();
    });
}
