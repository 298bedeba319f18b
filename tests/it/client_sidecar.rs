//! Runs `kraftlet client-sidecar` with a real signer, and checks the setting `clients`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use kraftlet::base::HasReason;
use kraftlet::clients::PresentedCertificate;
use kraftlet::cluster::{BUILT_IN_JAR, parse_settings};
use kraftlet::health::{ClientEngineState, ClientSidecarStatus, renewal_token_in};
use kraftlet::pki;
use kraftlet::pki::{Certificate, ExtendedKeyUsage, StorePassword};
use serde_json::json;

use crate::signer_cas::{complete_rotation, copy_path};
use crate::support::client_cas::root_and_issuer;
use crate::support::signer_bench::{CONFIG_MAP, SECRET, SETTINGS, SignerTestBench, TRUST, port_in, token};
use crate::support::wait::wait_for;

const POD: &str = "/api/v1/namespaces/shop/pods/web-5d9c7";

const KAFKA_POD: &str = "/api/v1/namespaces/prod/pods/kafka-0";

const ALLOWED: &str = "clients: {allow: [{namespace: shop, serviceAccount: web}]}\n";

/// A pod without an owner in the namespace `shop`, as a client of the cluster in `prod`.
struct Application {
    bench: SignerTestBench,
    folder: PathBuf,
}

struct RunningSidecar {
    process: Child,
    log: BufReader<ChildStderr>,
}

impl Drop for RunningSidecar {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Application {
    fn new(clients: &str, signer_arguments: &[&str]) -> Self {
        let application = Self::before_first_node(clients, signer_arguments);
        application.bench.fetch().unwrap();
        application
    }

    fn before_first_node(clients: &str, signer_arguments: &[&str]) -> Self {
        let bench = SignerTestBench::start(signer_arguments);
        bench.objects.edit(KAFKA_POD, |pod| pod["metadata"]["labels"] = json!({"kraftlet.dev/cluster": "events"}));
        let annotations = json!({"kraftlet.dev/client": "prod/events-settings"});
        bench.objects.put(
            POD,
            json!({
                "metadata": {"name": "web-5d9c7", "namespace": "shop", "uid": "u-web", "annotations": annotations},
                "spec": {"nodeName": "machine-1", "serviceAccountName": "web"},
                "status": {"phase": "Pending", "podIP": "127.0.0.1"},
            }),
        );
        let extra = json!({
            "authentication.kubernetes.io/pod-name": ["web-5d9c7"],
            "authentication.kubernetes.io/pod-uid": ["u-web"],
        });
        let user = json!({"username": "system:serviceaccount:shop:web", "extra": extra});
        let review = json!({"authenticated": true, "audiences": ["kraftlet-signer"], "user": user});
        bench.objects.add_token(&token("web"), review);
        fs::write(bench.home.path().join("web-token"), token("web")).unwrap();
        let folder = bench.home.path().join("client");
        fs::create_dir(&folder).unwrap();
        let application = Self { bench, folder };
        application.set_clients(clients);
        application
    }

    fn set_clients(&self, clients: &str) {
        let settings = json!(format!("{SETTINGS}{clients}"));
        self.bench.objects.edit(CONFIG_MAP, |config_map| config_map["data"]["cluster.yaml"] = settings);
    }

    fn start(&self, arguments: &[&str]) -> RunningSidecar {
        let home = self.bench.home.path();
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.args(["client-sidecar", "--pod-uid=u-web", "--port=0"]).args(arguments);
        command.arg(format!("--signer=localhost:{}", self.bench.port()));
        command.arg("--token-file").arg(home.join("web-token"));
        command.arg("--folder").arg(&self.folder).arg("--report-folder").arg(home);
        command.env("KRAFTLET_SIGNER_CA", self.bench.serving_ca());
        let mut process = command.stderr(Stdio::piped()).spawn().unwrap();
        let log = BufReader::new(process.stderr.take().unwrap());
        RunningSidecar { process, log }
    }

    fn run_init(&self) {
        let mut init = self.start(&["--once"]);
        let first = init.log_line();
        assert!(first.contains("ClientLeafInstalled"), "{first}");
        assert!(init.process.wait().unwrap().success());
    }

    /// The first line in the log of an init container that must not write a key.
    fn refusal(&self) -> String {
        let line = self.start(&["--once"]).log_line();
        assert!(!self.folder.join("keystore.pem").exists(), "{line}");
        line
    }

    fn text(&self, file: &str) -> String {
        fs::read_to_string(self.folder.join(file)).unwrap()
    }

    fn certificates(&self, file: &str) -> Vec<Certificate> {
        pki::parse_pem(self.text(file).as_bytes()).unwrap()
    }

    fn leaf(&self) -> Certificate {
        self.certificates("keystore.pem").remove(0)
    }

    fn subjects_in_ca_folder(&self) -> Vec<String> {
        let files = fs::read_dir(self.folder.join("ca")).unwrap().map(|entry| entry.unwrap().file_name());
        let subject = |name: &str| self.certificates(&format!("ca/{name}"))[0].subject().to_owned();
        let mut subjects: Vec<String> = files.map(|name| subject(name.to_str().unwrap())).collect();
        subjects.sort();
        subjects
    }

    /// Sets an annotation of the CA's Secret, and waits until the Secret has these keys and the signer has published them.
    fn annotate_ca(&self, name: &str, has_key: (&str, bool), published: usize) {
        let objects = &self.bench.objects;
        objects.edit(SECRET, |secret| secret["metadata"]["annotations"][name] = json!("2000-01-01T00:00:00Z"));
        wait_for(name, || {
            let secret = objects.get(SECRET)?;
            let is_waiting = secret["metadata"]["annotations"]["kraftlet.dev/next-trusted-since"].is_string();
            let count = objects.get(TRUST)?["data"]["events.crt"].as_str()?.matches("BEGIN").count();
            let has_keys = secret["data"][has_key.0].is_string() == has_key.1;
            (has_keys && count == published && is_waiting == (has_key.0 == "next.crt")).then_some(())
        });
    }
}

impl RunningSidecar {
    fn log_line(&mut self) -> String {
        let mut line = String::new();
        self.log.read_line(&mut line).unwrap();
        line
    }

    /// Orders a renewal that must be refused, and returns the token that the log then has.
    fn token_after_refusal(&mut self, port: u16, query: &str) -> String {
        let response = send(port, &format!("POST /v1/client/renew{query}"));
        assert!(response.starts_with("HTTP/1.1 403"), "{response}");
        let mut lines = (&mut self.log).lines().map(Result::unwrap);
        let token = lines.find_map(|line| renewal_token_in(&line).map(str::to_owned)).unwrap();
        assert!(!response.contains(&token), "{response}");
        token
    }
}

fn send(port: u16, method_and_path: &str) -> String {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    write!(stream, "{method_and_path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn request(port: u16, method_and_path: &str) -> ClientSidecarStatus {
    serde_json::from_str(send(port, method_and_path).split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn refresh_until(port: u16, what: &str, holds: impl Fn(&ClientSidecarStatus) -> bool) -> ClientSidecarStatus {
    request(port, "POST /v1/client/refresh");
    wait_for(what, || Some(request(port, "GET /v1/client/status")).filter(&holds))
}

#[test]
fn allowed_pod_gets_all_files_and_keeps_them_at_a_restart() {
    let application = Application::new(ALLOWED, &[]);
    application.run_init();
    let (leaf, folder) = (application.leaf(), application.folder.display());
    assert_eq!(leaf.subject(), "CN=shop.web");
    assert_eq!(leaf.validity().lifetime(), Duration::from_secs(24 * 3600 + 300));
    assert!(!leaf.allows(ExtendedKeyUsage::ServerAuth));
    let anchors = application.certificates("truststore.pem");
    pki::verify_chain(&leaf, &[], &anchors, SystemTime::now(), Some(ExtendedKeyUsage::ClientAuth)).unwrap();
    assert_eq!(application.bench.fetch().unwrap().anchors(), anchors, "the nodes have the same CA");
    let password = StorePassword::new(application.text("store.password").into()).unwrap();
    let read = |file: &str| fs::read(application.folder.join(file)).unwrap();
    assert_eq!(pki::read_keystore_pkcs12(&read("keystore.p12"), &password).unwrap().1, [leaf]);
    assert_eq!(pki::read_truststore_pkcs12(&read("truststore.p12"), &password).unwrap(), anchors);
    assert_eq!(read("ssl-engine.jar"), BUILT_IN_JAR);
    let servers = [0, 1, 2].map(|ordinal| format!("kafka-{ordinal}.events.prod.svc.cluster.local:9092")).join(",");
    for (file, line) in [
        ("client.properties", format!("bootstrap.servers={servers}\n")),
        ("connect.properties", format!("\nconsumer.ssl.keystore.location={folder}/keystore.pem\n")),
        ("librdkafka.conf", format!("\nssl.ca.location={folder}/ca\n")),
    ] {
        assert!(application.text(file).contains(&line), "{}", application.text(file));
    }
    let inodes = || {
        let files = ["keystore.pem", "keystore.p12", "truststore.p12", "store.password", "revision"];
        files.map(|file| fs::metadata(application.folder.join(file)).unwrap().ino())
    };
    let before = inodes();
    assert!(application.start(&["--once"]).process.wait().unwrap().success());
    assert_eq!(inodes(), before);
}

#[test]
fn ordered_renewal_outlasts_a_refusal_and_has_a_new_key() {
    let application = Application::new(ALLOWED, &[]);
    application.run_init();
    let first = application.leaf();
    let mut sidecar = application.start(&[]);
    let port = port_in(&mut sidecar.log);

    application.set_clients("");
    let token = sidecar.token_after_refusal(port, "");
    let before = request(port, &format!("POST /v1/client/renew?{token}"));
    wait_for("the refusal", || request(port, "GET /v1/client/status").error);
    application.set_clients(ALLOWED);
    let after = refresh_until(port, "a new leaf", |status| status.leaf != before.leaf);

    let renewed = application.leaf();
    assert_eq!(after.leaf, Some(PresentedCertificate::of(&renewed)));
    assert_eq!(after.serials.first(), before.serials.first());
    assert_ne!(renewed.public_key(), first.public_key());
}

#[test]
fn renewal_needs_an_unused_token_from_the_log() {
    let application = Application::new(ALLOWED, &[]);
    application.run_init();
    let mut sidecar = application.start(&[]);
    let port = port_in(&mut sidecar.log);

    let token = sidecar.token_after_refusal(port, "?");
    for query in [String::new(), format!("?{}", &token[..31]), format!("?{token}0")] {
        assert_eq!(sidecar.token_after_refusal(port, &query), token);
    }
    request(port, &format!("POST /v1/client/renew?{token}"));
    assert_ne!(sidecar.token_after_refusal(port, &format!("?{token}")), token);
}

#[test]
fn pod_waits_until_the_settings_allow_it() {
    let application = Application::before_first_node("", &[]);
    let not_allowed = "add {namespace: shop, serviceAccount: web} to clients.allow, and for a cluster in another \
                       namespace set kraftlet.dev/client to NAMESPACE/NAME [ClientNotAllowed]";
    for clients in [
        "",
        "clients: {allow: [{namespace: prod, serviceAccount: web}, {namespace: shop, serviceAccount: api}]}\n",
        "superUsers: [a-password]\n",
    ] {
        application.set_clients(clients);
        let line = application.refusal();
        assert!(line.contains(not_allowed) && !line.contains("a-password"), "{line}");
    }
    assert!(application.bench.objects.get(SECRET).is_none(), "a refused pod must not create a CA");
    application.set_clients("");
    application.bench.fetch().unwrap();
    let mut init = application.start(&["--once"]);
    assert!(init.log_line().contains(not_allowed));
    application.set_clients(ALLOWED);
    assert!(init.log_line().contains("ClientLeafInstalled"));
    assert!(init.process.wait().unwrap().success());
}

#[test]
fn settings_count_only_if_a_pod_of_their_cluster_uses_them() {
    let application = Application::new(ALLOWED, &[]);
    let objects = &application.bench.objects;
    let check = || {
        let line = application.refusal();
        assert!(line.contains("no pod of cluster events uses ConfigMap prod/events-settings"), "{line}");
    };
    for (cluster, config_map) in [("events", "other-settings"), ("audit", "events-settings")] {
        objects.edit(KAFKA_POD, |pod| {
            pod["metadata"]["labels"]["kraftlet.dev/cluster"] = json!(cluster);
            pod["metadata"]["annotations"]["kraftlet.dev/cluster"] = json!(config_map);
        });
        check();
    }
    objects.remove(KAFKA_POD);
    check();
}

#[test]
fn signer_checks_token_pod_and_name() {
    let any_account = "clients: {allow: [{namespace: shop, serviceAccount: '*'}]}\n";
    let application = Application::new(&format!("{any_account}superUsers: ['User:CN=shop.web']\n"), &[]);
    let check = |reason: &str| {
        let line = application.refusal();
        assert!(line.contains(&format!("[{reason}]")), "{line}");
    };
    check("ClientNameNotPermitted");
    application.set_clients(any_account);
    let objects = &application.bench.objects;
    objects.edit(POD, |pod| pod["metadata"]["annotations"] = json!({}));
    check("PodNotInjected");
    objects.edit(POD, |pod| pod["spec"]["serviceAccountName"] = json!("api"));
    check("PodMismatch");
    objects.edit(POD, |pod| pod["status"]["podIP"] = json!("127.0.0.9"));
    check("PodAddressMismatch");
    fs::write(application.bench.home.path().join("web-token"), token("unknown")).unwrap();
    check("TokenInvalid");
}

#[test]
fn sidecar_follows_the_stages_of_a_ca_rotation() {
    let application = Application::new(ALLOWED, &["--max-client-lifetime=2h"]);
    application.run_init();
    let (first_leaf, first_revision) = (application.leaf(), application.text("revision"));
    assert_eq!(first_leaf.validity().lifetime(), Duration::from_secs(7200 + 300));
    let mut sidecar = application.start(&[]);
    let port = port_in(&mut sidecar.log);
    let first = request(port, "GET /v1/client/status");
    assert_eq!((first.cluster.as_str(), first.engine), ("prod.events", ClientEngineState::NotUsed));

    application.annotate_ca("kraftlet.dev/rotate", ("next.crt", true), 2);
    refresh_until(port, "both CAs", |status| status.anchors.len() == 2);
    assert_eq!(application.subjects_in_ca_folder().len(), 2);
    assert_eq!(application.leaf(), first_leaf);
    assert_ne!(application.text("revision"), first_revision);

    application.annotate_ca("kraftlet.dev/next-trusted-since", ("old.crt", true), 2);
    let second = refresh_until(port, "a new leaf", |status| status.leaf_anchors != first.leaf_anchors);
    let leaf = application.leaf();
    assert_ne!(leaf.public_key(), first_leaf.public_key());
    assert_eq!(second.serials, [&first_leaf, &leaf].map(|one| PresentedCertificate::of(one).serial));

    application.annotate_ca("kraftlet.dev/old-until", ("old.crt", false), 1);
    refresh_until(port, "only the new CA", |status| status.anchors == second.leaf_anchors);
    assert_eq!(application.subjects_in_ca_folder(), [leaf.issuer()]);

    let trust = pki::Fingerprint::of(second.leaf_anchors[0].to_string().as_bytes());
    for (loaded, want) in [(&first_leaf, ClientEngineState::Outdated), (&leaf, ClientEngineState::Current)] {
        let state = json!({"listener": "client", "side": "client", "atMs": 1, "instances": 1,
            "leaf": loaded.fingerprint(), "trust": trust});
        fs::write(application.bench.home.path().join("status.jsonl"), format!("{{\"lines\":1}}\n{state}\n")).unwrap();
        assert_eq!(request(port, "GET /v1/client/status").engine, want);
    }

    application.set_clients("");
    refresh_until(port, "the refusal", |status| status.error.is_some());
    assert_eq!(application.leaf(), leaf, "a refusal must not remove the files");
}

#[test]
fn root_of_an_intermediate_ca_is_only_for_clients() {
    let (root, issuer) = root_and_issuer();
    for (chain, roots) in [(issuer.pem() + &root.pem(), None), (issuer.pem(), Some(root.pem()))] {
        let application = Application::new(ALLOWED, &[]);
        let mut secret = json!({
            "metadata": {"name": "prod.events", "labels": {"kraftlet.dev/component": "signer-ca"},
                "annotations": {"kraftlet.dev/allowed-names": "shop.web"}},
            "data": {"tls.crt": BASE64_STANDARD.encode(chain), "tls.key": BASE64_STANDARD.encode(issuer.key().serialize_pem())},
        });
        if let Some(roots) = roots {
            secret["data"]["client-roots.crt"] = json!(BASE64_STANDARD.encode(roots));
        }
        application.bench.objects.put(SECRET, secret);
        complete_rotation(&application.bench, &copy_path(SECRET));
        application.run_init();
        assert_eq!(application.subjects_in_ca_folder(), ["CN=issuer", "CN=root"]);
        let mut trusted =
            Vec::from_iter(application.certificates("truststore.pem").iter().map(|ca| ca.subject().to_owned()));
        trusted.sort();
        assert_eq!(trusted, ["CN=issuer", "CN=root"]);
        let published = application.bench.objects.get(TRUST).unwrap();
        assert_eq!(published["data"]["events.crt"], issuer.pem());
        assert_eq!(published["data"]["events.roots.pem"], root.pem());
    }
}

#[test]
fn name_follows_from_the_most_specific_entry() {
    let clients = "clients: {allow: [{namespace: shop, serviceAccount: '*'}, \
        {namespace: shop, serviceAccount: web, commonName: storefront}, {namespace: bank, serviceAccount: api}]}";
    let cluster = parse_settings("cluster.yaml", format!("{SETTINGS}{clients}").as_bytes()).unwrap();
    let policy = cluster.clients.unwrap();
    let name = |namespace, account| policy.common_name(namespace, account).map_err(|error| error.reason().name());
    assert_eq!(name("shop", "web"), Ok(Some("storefront".to_owned())));
    assert_eq!(name("shop", "cart"), Ok(Some("shop.cart".to_owned())));
    assert_eq!(name("bank", "api"), Ok(Some("bank.api".to_owned())));
    assert_eq!(name("bank", "web"), Ok(None));
    assert_eq!(name("shop", "events-node"), Err("ClientNameNotPermitted"));
    let long = "a".repeat(60);
    assert_eq!(name("shop", &long), Err("ClientNameNotPermitted"));
}

#[test]
fn wildcard_does_not_give_the_name_of_another_entry() {
    let clients = "clients: {allow: [{namespace: shop, serviceAccount: '*'}, \
        {namespace: bank, serviceAccount: pay, commonName: shop.Billing}]}";
    let cluster = parse_settings("cluster.yaml", format!("{SETTINGS}{clients}").as_bytes()).unwrap();
    let policy = cluster.clients.unwrap();
    let name = |namespace, account| policy.common_name(namespace, account).map_err(|error| error.reason().name());
    assert_eq!(name("shop", "billing"), Err("ClientNameNotPermitted"));
    assert_eq!(name("bank", "pay"), Ok(Some("shop.Billing".to_owned())));
}

#[test]
fn unsafe_or_unusable_client_settings_are_refused() {
    let named = |name: &str| format!("allow: [{{namespace: shop, serviceAccount: web, commonName: '{name}'}}]");
    let reserved = "the name of the nodes or of a super user";
    for (clients, want) in [
        (named("events-node"), reserved),
        (named("Admin"), reserved),
        (named("ops"), reserved),
        ("allow: [{namespace: shop, serviceAccount: admin}]".to_owned(), reserved),
        (named("a,CN=b"), "expected a commonName of 1 to 64"),
        ("allow: [{namespace: '*', serviceAccount: web}]".to_owned(), "expected the name of one namespace"),
        ("allow: [{namespace: shop, serviceAccount: 'web-*'}]".to_owned(), "expected the name of a service account"),
        ("allow: [{namespace: shop}]".to_owned(), "set both namespace and serviceAccount"),
        ("allow: [{namespace: a, serviceAccount: b}, {namespace: a, serviceAccount: b}]".to_owned(), "listed twice"),
        ("allow: [], lifetime: 5s".to_owned(), "expected 1m to 3650d"),
        ("allow: [], listener: INTERNAL".to_owned(), "no listener called INTERNAL is for clients"),
    ] {
        let text = format!("{SETTINGS}superUsers: ['User:admin', 'User:O=Shop,CN=ops']\nclients: {{{clients}}}\n");
        let error = parse_settings("cluster.yaml", text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(want), "{clients}: {error}");
    }
    let mounted = SETTINGS.replace("signer: {}", "secret: {name: tls}") + ALLOWED;
    let error = parse_settings("cluster.yaml", mounted.as_bytes()).unwrap_err().to_string();
    assert!(error.contains("does not trust the signer's CA"), "{error}");
}

#[test]
fn application_causes_no_ca_while_the_nodes_may_wait_for_a_restored_one() {
    let application = Application::before_first_node(ALLOWED, &[]);
    let mut init = application.start(&["--once"]);
    wait_for("a refusal", || application.bench.metrics().contains("CaSecretMissing").then_some(()));
    assert_eq!(application.bench.objects.get(SECRET), None);
    application.bench.fetch().unwrap();
    assert!(init.process.wait().unwrap().success());
}
