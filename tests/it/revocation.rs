//! `kubectl kraftlet clients` and `revoke` with fake agents, and the revocations of `init` without Kafka.
//!
//! `kafka/revocation` runs the same commands with real agents.

use std::fs;
use std::time::SystemTime;

use kraftlet::agent_api::{CLIENTS_PATH, REVOCATIONS_PATH, REVOKE_PATH};
use kraftlet::base::Reason;
use kraftlet::base::reporting::BoundedText;
use kraftlet::clients::{ClientAddress, CoverageGap, NodeClients, ObservedClient};
use kraftlet::operations::access::{NodeCertificate, ReportedRevocation, RevocationReport};
use kraftlet::pki::Fingerprint;
use kraftlet::state::{REVOCATIONS_KEY, Revocation, RevocationList};
use serde_json::{Value, json};

use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};
use crate::support::plugin::{PODS, PROXY_SCRIPT, SETTINGS, cluster, run_plugin};
use crate::support::revocations::{certificate, shop_revocation};

const CONFIG_MAP: &str = "/api/v1/namespaces/prod/configmaps/events";
const STATE: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-state";

fn set_response(proxied: &FakeCluster, pod: &str, paths: &[&'static str], response: (u16, Value)) {
    let mut agents = proxied.agents.lock().unwrap();
    agents.get_mut(pod).unwrap().extend(paths.iter().map(|path| (*path, response.clone())));
}

/// Both nodes see the client `CN=shop` and confirm its revocation. Their own serial numbers are a0 and a1.
fn confirming_cluster() -> FakeCluster {
    let proxied = cluster();
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": "settings"}}));
    let now = SystemTime::now();
    let client = ObservedClient {
        listener: BoundedText::new("CLIENT"),
        certificate: Some(certificate("CN=shop", "1a")),
        anchors: Vec::new(),
        tls_version: BoundedText::new("TLSv1.3"),
        connections: 2,
        first_seen_at: now,
        last_handshake_at: now,
        last_seen_at: now,
        addresses: vec![ClientAddress { address: BoundedText::new("fd00:0:0:0:0:0:0:7"), last_handshake_at: now }],
        lacks_engine: false,
        is_node: false,
        pods: Vec::new(),
    };
    let clients = NodeClients {
        listed_at: None,
        observing_since: now,
        omitted_connections: 0,
        node_certificates: Vec::new(),
        clients: vec![client],
        failures: Vec::new(),
    };
    for ordinal in 0..2 {
        let pod = format!("events-{ordinal}");
        let leaf = certificate("CN=events-node", &format!("a{ordinal}"));
        let own = NodeCertificate { name: BoundedText::new("node"), leaf, issuers: Vec::new(), trusted_until: None };
        let entry = ReportedRevocation { revocation: shop_revocation(), is_refused: true, ended_connections: 2 };
        let report = RevocationReport { node_certificates: vec![own], entries: vec![entry], ..Default::default() };
        set_response(&proxied, &pod, &[CLIENTS_PATH], (200, json!(clients)));
        set_response(&proxied, &pod, &[REVOCATIONS_PATH, REVOKE_PATH], (200, json!(report)));
    }
    proxied
}

fn check(proxied: &FakeCluster, line: &str, code: i32, wanted: &[&str]) -> String {
    let (found, printed, failed) = run_plugin(proxied, PROXY_SCRIPT, line);
    let output = printed + &failed;
    assert!(found == code && wanted.iter().all(|text| output.contains(text)), "{line}: {found}\n{output}");
    output
}

fn stored_serials(proxied: &FakeCluster) -> Vec<String> {
    let config_map = proxied.objects.get(CONFIG_MAP).unwrap();
    assert_eq!(config_map["data"]["cluster.yaml"], "settings");
    let serials = serials_in(&config_map["data"][REVOCATIONS_KEY]);
    assert_eq!(serials_in_state(proxied), serials);
    serials
}

fn serials_in_state(proxied: &FakeCluster) -> Vec<String> {
    serials_in(&proxied.objects.get(STATE).unwrap_or_default()["data"][format!("events.{REVOCATIONS_KEY}")])
}

fn serials_in(value: &Value) -> Vec<String> {
    let Some(text) = value.as_str() else { return Vec::new() };
    RevocationList::parse(text.as_bytes()).unwrap().entries().map(|entry| entry.serial.to_string()).collect()
}

fn set_without_engine(proxied: &FakeCluster, pod: &str) {
    let refusal = (503, json!({"reason": "EngineNotUsed", "message": "the agent is attached"}));
    set_response(proxied, pod, &[CLIENTS_PATH, REVOCATIONS_PATH, REVOKE_PATH], refusal);
}

#[test]
fn clients_are_merged_and_their_names_stay_text() {
    let proxied = confirming_cluster();
    check(&proxied, "clients", 0, &["1 client with 4 connections", "User:CN=shop"]);
    let mut hostile = proxied.agents.lock().unwrap()["events-0"][CLIENTS_PATH].1.clone();
    hostile["clients"][0]["certificate"]["subject"] = json!("CN=a\u{1b}]0;title\u{7}\nb\u{202e}");
    set_response(&proxied, "events-0", &[CLIENTS_PATH], (200, hostile));
    set_without_engine(&proxied, "events-1");
    for line in ["clients", "clients --output json"] {
        check(&proxied, line, 2, &["CN=a ]0;title b", "events-1: the agent is attached"]);
    }
}

#[test]
fn ipv6_addresses_are_printed_as_kubectl_prints_them() {
    let proxied = confirming_cluster();
    let mut list = proxied.agents.lock().unwrap()["events-0"][CLIENTS_PATH].1.clone();
    let failure = |address: &str| {
        json!({"listener": "CLIENT", "cause": "NotTls", "address": address, "detail": "", "count": 1,
            "lastFailedAt": list["observingSince"]})
    };
    list["failures"] = json!(["2001:db8:0:0:1:0:0:a", "10.0.0.8", "fe80:0:0:0:0:0:0:1%2"].map(failure));
    set_response(&proxied, "events-0", &[CLIENTS_PATH], (200, list));

    for line in ["clients", "clients --output json"] {
        check(&proxied, line, 0, &["fd00::7", "2001:db8::1:0:0:a", "10.0.0.8", "fe80:0:0:0:0:0:0:1%2"]);
    }
}

#[test]
fn revocation_is_stored_confirmed_and_recorded_once() {
    let proxied = confirming_cluster();
    check(&proxied, "revoke --list", 0, &["2/2, not stored"]);
    check(&proxied, "revoke --principal User:CN=shop --dry-run", 0, &["would revoke: User:CN=shop, serial 1a"]);
    assert_eq!(stored_serials(&proxied), [""; 0]);
    let pod = json!({
        "metadata": {"creationTimestamp": "2026-01-01T00:00:00Z"},
        "status": {"podIPs": [{"ip": "10.0.0.7"}, {"ip": "fd00::7"}]},
    });
    proxied.objects.put("/api/v1/namespaces/apps/pods/shop-x", pod);
    for line in ["revoke --pod apps/shop-x", "revoke --serial 00:1A"] {
        check(&proxied, line, 0, &["events-1: applied, 2 connections closed", "2 of 2 nodes, 4 connections closed"]);
        assert_eq!(stored_serials(&proxied), ["1a"]);
    }
    let events = proxied.objects.objects_below("/apis/events.k8s.io/v1/namespaces/prod/events");
    assert_eq!(Vec::from_iter(events.iter().map(|event| &event["reason"])), ["CertificateRevoked"]);
    assert!(!events[0].to_string().contains("shop"));
}

#[test]
fn revocation_needs_no_settings_and_is_restored_from_the_nodes() {
    let proxied = confirming_cluster();
    let settings = proxied.objects.get(CONFIG_MAP).unwrap();
    proxied.objects.remove(CONFIG_MAP);
    check(&proxied, "revoke --principal User:CN=shop", 0, &["2 of 2 nodes", "note: certificates from CAs other than"]);
    assert_eq!(serials_in_state(&proxied), ["1a"]);
    proxied.objects.remove(STATE);
    proxied.objects.put(CONFIG_MAP, settings);
    check(&proxied, "revoke --list", 0, &["not stored", "run revoke --restore"]);
    check(&proxied, "revoke --restore", 0, &["stored: 1 revocation", "2 of 2 nodes"]);
    assert_eq!(stored_serials(&proxied), ["1a"]);
}

#[test]
fn nodes_that_do_not_confirm_are_named() {
    let proxied = confirming_cluster();
    let gap = Some(CoverageGap::new(Reason::RevocationNotInForce, "the engine has an older list"));
    let outdated = json!(RevocationReport { gap, ..Default::default() });
    set_response(&proxied, "events-1", &[REVOCATIONS_PATH, REVOKE_PATH], (200, outdated));
    let line = "revoke --serial 1a --timeout 1s";
    check(&proxied, line, 1, &["1 of 2 nodes", "events-1 has not confirmed: the engine has an older list"]);
    check(&proxied, "revoke --list", 1, &["1/2"]);
    set_without_engine(&proxied, "events-1");
    check(&proxied, line, 2, &["1 of 2 nodes", "the agent is attached", "[EngineNotUsed]"]);
}

#[test]
fn refused_revocation_stores_nothing() {
    let proxied = confirming_cluster();
    // The renewal succeeds, but the source is a Secret that still has the same certificate.
    set_response(&proxied, "events-1", &["/v1/renew"], (202, json!({"order": 9})));
    check(&proxied, "revoke --pod events-1", 2, &["still provides the same certificate to events-1"]);
    check(&proxied, "revoke --principal CN=events-node", 2, &["the subject of the nodes"]);
    check(&proxied, "revoke --principal CN=nobody", 2, &["[CertificateNotSeen]"]);
    check(&proxied, "revoke --principal apps.web", 2, &["such as User:CN=apps.web"]);
    check(&proxied, "revoke --serial xyz", 64, &["hex digits"]);
    check(&proxied, "revoke --file /dev/null", 64, &["/dev/null"]);
    let without_engine = (503, json!({"reason": "EngineNotUsed", "message": "the agent is attached"}));
    for pod in ["events-0", "events-1"] {
        set_response(&proxied, pod, &[REVOCATIONS_PATH], without_engine.clone());
    }
    check(&proxied, "revoke --serial 1a", 2, &["no node can reject a revoked certificate", "attached"]);
    assert_eq!(stored_serials(&proxied), [""; 0]);
}

/// Its nodes have no engine, which a login does not need.
fn cluster_with_logins(mechanisms: &str, more: &str) -> FakeCluster {
    let proxied = cluster();
    let settings = format!(
        "{SETTINGS}listeners:\n- {{name: CONTROLLER, port: 9093, for: [controllers]}}\n\
         - {{name: INTERNAL, port: 9091, for: [brokers]}}\n- {{name: CLIENT, port: 9092, for: [clients]}}\n\
         - {{name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [{mechanisms}]}}\n{more}"
    );
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": settings}}));
    for name in ["events-0", "events-1"] {
        set_without_engine(&proxied, name);
        let mut pod = proxied.objects.get(&format!("{PODS}/{name}")).unwrap();
        pod["status"]["conditions"][0]["status"] = json!(if name == "events-0" { "False" } else { "True" });
        proxied.objects.put(&format!("{PODS}/{name}"), pod);
    }
    proxied
}

#[test]
fn login_gets_the_steps_that_end_its_access() {
    let more = "scramUsersFolder: /etc/users\nclients: {allow: [{principal: \"User:intern\", consume: [orders]}]}";
    let proxied = cluster_with_logins("SCRAM-SHA-512", more);
    let empty = "Empty its key in the Secret that is mounted at /etc/users";
    let list = " events-1 -c kafka -- /run/kraftlet/kafka acls --list --principal User:'intern'";
    for line in ["revoke --principal User:intern", "revoke --principal intern --dry-run"] {
        let output = check(&proxied, line, 2, &[empty, "`principal: User:intern` from clients.allow", list]);
        assert!(!output.contains("CN=") && !output.contains("PLAIN") && !output.contains("superUsers"), "{output}");
    }
    let output = check(&proxied, "revoke --principal User:a@b", 2, &["--user 'a@b' --delete-config SCRAM-SHA-512"]);
    assert!(!output.contains(empty) && !output.contains("clients.allow"), "{output}");
    check(&proxied, "revoke --principal User:CN=intern", 2, &["no node can reject a revoked certificate"]);
}

#[test]
fn steps_for_a_login_follow_the_settings() {
    let line = "revoke --principal User:intern";
    let proxied = cluster_with_logins("SCRAM-SHA-256, SCRAM-SHA-512, PLAIN", "superUsers: [\"User:intern\"]");
    check(&proxied, line, 2, &["--delete-config SCRAM-SHA-256", "--delete-config SCRAM-SHA-512", "JAAS", "superUsers"]);
}

#[test]
fn init_takes_the_list_of_the_state_if_the_settings_have_none_or_an_older_one() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let undone_before = Revocation { is_undone: true, changed_at: SystemTime::UNIX_EPOCH, ..shop_revocation() };
    fs::create_dir(cluster.path("kraftlet-state")).unwrap();
    let in_state = cluster.path("kraftlet-state").join(REVOCATIONS_KEY);
    fs::write(in_state, RevocationList::from(vec![shop_revocation()]).render()).unwrap();
    for _ in 0..2 {
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        assert!(fs::read_to_string(cluster.path("pods/demo-0/run/revoked.txt")).unwrap().contains("\n1a\n"));
        fs::remove_dir_all(cluster.path("pods/demo-0/run")).unwrap();
        fs::write(cluster.path(REVOCATIONS_KEY), RevocationList::from(vec![undone_before.clone()]).render()).unwrap();
    }
}

#[test]
fn init_gives_the_list_to_kafka_or_refuses_a_damaged_one() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let engine_list = || fs::read_to_string(cluster.path("pods/demo-0/run/revoked.txt")).unwrap();
    fs::write(cluster.path(REVOCATIONS_KEY), "{").unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["[RevocationListInvalid]"]);
    assert!(!cluster.path("pods/demo-0/run/server.properties").exists());
    fs::write(cluster.path(REVOCATIONS_KEY), RevocationList::from(vec![shop_revocation()]).render()).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let want = format!("revoked 1\nissuer {}\n1a\nend\n", Fingerprint::of(b"ca"));
    assert_eq!(engine_list(), want);
    // In the same run folder, the last good list is still there.
    fs::write(cluster.path(REVOCATIONS_KEY), "{").unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert_eq!(engine_list(), want);
    cluster.edit("    source:", "    crls: [missing.crl]\n    source:");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["missing.crl", "[CrlInvalid]"]);
}
