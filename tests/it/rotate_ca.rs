//! `kubectl kraftlet rotate-ca` with a fake API server and fake agents. Its decisions have tests of their own.

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use kraftlet::health::AnchorSnapshot;
use kraftlet::pki::{CertificateAuthority, KeyAlgorithm, certificate_pem, generate_key, random_serial};
use kraftlet::state::{
    CaOwner, CaReplacementStep, CaSuccessor, after_step, import_ca, new_ca_secret, parse_ca_secret, parse_input,
};
use serde_json::{Value, json};

use crate::support::client_cas::root_and_issuer;
use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::plugin::{PROXY_SCRIPT, cluster, run_plugin, set_agent_status, snapshot_of};

const CONFIG_MAP: &str = "/api/v1/namespaces/prod/configmaps/events";
const TRUST: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-trust";
const SECRET: &str = "/api/v1/namespaces/cas/secrets/prod.events";

fn set_settings(proxied: &FakeCluster, source: &str, replicas: u32) {
    let settings = format!(
        "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
         formed: true\nkafkaVersion: 4.4.0\npools: [{{statefulSet: events, roles: [broker, controller], replicas: {replicas}}}]\n\
         certificates: {{node: {{source: {source}}}}}\n"
    );
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": settings}}));
}

/// Two nodes with one CA of the signer. Their agents list no clients.
pub(crate) fn cluster_of_signer() -> FakeCluster {
    let proxied = cluster();
    set_settings(&proxied, "{signer: {}}", 2);
    let key = generate_key(KeyAlgorithm::default()).unwrap();
    let hour = Duration::from_secs(3600);
    let ca = CertificateAuthority::self_signed("CA", key, random_serial().unwrap(), hour, SystemTime::now()).unwrap();
    proxied.objects.put(SECRET, json!(new_ca_secret("cas", "prod.events", &ca)));
    let published = json!({"events.crt": certificate_pem(ca.certificate()), "events.ca-namespace": "cas"});
    proxied.objects.put(TRUST, json!({"data": published}));
    for pod in ["events-0", "events-1"] {
        let mut snapshot = snapshot_of(&proxied, pod);
        snapshot.certificates[0].trust.anchors = vec![AnchorSnapshot::new(ca.certificate())];
        set_agent_status(&proxied, &snapshot);
        let not_found = (404, json!({"reason": "PathNotFound", "message": "no such path"}));
        proxied.agents.lock().unwrap().get_mut(pod).unwrap().insert("/v1/clients", not_found);
    }
    proxied
}

fn edit_certificate(proxied: &FakeCluster, pod: &str, change: impl FnOnce(&mut Value)) {
    let mut status = json!(snapshot_of(proxied, pod));
    change(&mut status["certificates"][0]);
    proxied.agents.lock().unwrap().get_mut(pod).unwrap().insert("/v1/status", (200, status));
}

fn rotate_annotation(proxied: &FakeCluster) -> Value {
    proxied.objects.get(SECRET).unwrap()["metadata"]["annotations"]["kraftlet.dev/rotate"].clone()
}

#[test]
fn dry_run_changes_nothing_and_names_what_is_unknown() {
    let proxied = cluster_of_signer();
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run");
    assert_eq!(code, 0, "{failed}");
    for line in [
        "no rotation is in progress\n  next: signer: create the next CA\n",
        "  would wait for unknown: no list of clients from events-1: ",
        "kraftlet cannot determine which CAs a client without the sidecar trusts",
    ] {
        assert!(printed.contains(line), "{printed}");
    }
    assert_eq!(rotate_annotation(&proxied), Value::Null);
}

#[test]
fn agent_with_an_unreadable_status_holds_the_rotation() {
    let proxied = cluster_of_signer();
    let mut status = json!(snapshot_of(&proxied, "events-1"));
    status["agent"]["version"] = json!([]);
    proxied.agents.lock().unwrap().get_mut("events-1").unwrap().insert("/v1/status", (200, status));

    let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --lock-out all --dry-run");
    assert!(printed.contains("events-1: ") && !printed.contains("next: signer"), "{printed}{failed}");
}

#[test]
fn rest_of_an_earlier_rotation_is_announced() {
    let proxied = cluster_of_signer();
    let note = "this run completes an earlier rotation and keeps ";
    let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run");
    assert!(!printed.contains(note), "{printed}");
    let earlier = kraftlet::pki::parse_pem(root_and_issuer().0.pem().as_bytes()).unwrap().remove(0);
    edit_certificate(&proxied, "events-0", |certificate| {
        certificate["trust"]["anchors"].as_array_mut().unwrap().push(json!(AnchorSnapshot::new(&earlier)));
    });
    let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run");
    assert!(printed.contains(note), "{printed}{failed}");
}

#[test]
fn node_with_earlier_settings_holds_the_rotation() {
    let proxied = cluster_of_signer();
    edit_certificate(&proxied, "events-1", |certificate| certificate["name"] = json!("renamed"));
    let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run");
    assert!(printed.contains("waiting for events-1: it runs with outdated settings"), "{printed}{failed}");
    assert!(!printed.contains("create the next CA"), "{printed}");
}

#[test]
fn rotation_starts_only_with_all_nodes() {
    let proxied = cluster_of_signer();
    set_settings(&proxied, "{signer: {}}", 3);
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --timeout 1s");
    assert!(code == 1 && failed.contains("waiting for events-2 [CaRotationTimedOut]"), "{failed}");
    assert_eq!(rotate_annotation(&proxied), Value::Null);

    set_settings(&proxied, "{signer: {}}", 2);
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --trusted-outside");
    assert!(code == 64 && failed.contains("[CaRotationNotStarted]"), "{failed}");
    assert_eq!(rotate_annotation(&proxied), Value::Null);

    // No signer runs here, so the order remains, and a later run waits for the same rotation.
    let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --timeout 5s");
    assert_eq!(rotate_annotation(&proxied), "wait-for-clients", "{printed}{failed}");
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --timeout 1s");
    assert!(code == 1 && failed.contains("stage 1 of 3, trust the next CA: waiting for signer"), "{failed}");
    assert!(!printed.contains("create the next CA") && failed.contains("Run the command again"), "{printed}{failed}");
}

#[test]
fn ca_of_another_owner_is_refused_with_the_steps() {
    let proxied = cluster_of_signer();
    let check = |want: &str| {
        let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca");
        assert!(code == 2 && failed.contains("[CaNotManaged]") && failed.contains(want), "{failed}");
    };
    proxied.objects.edit(SECRET, |secret| secret["metadata"]["annotations"] = json!({}));
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --timeout 1s");
    assert!(code == 1 && failed.contains("the signer has not imported Secret prod.events"), "{failed}");

    set_settings(&proxied, "{secret: {name: events-tls}}", 2);
    check("1. Put both CAs into ca.crt of Secret events-tls");
    set_settings(&proxied, "{certManager: {issuer: {name: company}}}", 2);
    check("change the CA of Issuer company");
}

#[test]
fn secret_of_a_client_has_the_root_too() {
    let proxied = cluster_of_signer();
    let (root, issuer) = root_and_issuer();
    let published = json!({"events.crt": issuer.pem(), "events.roots.pem": root.pem()});
    proxied.objects.put(TRUST, json!({"data": published}));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "client shop --ca-secret cas/prod.events");
    assert_eq!(code, 0, "{failed}");
    let secret: Value = serde_saphyr::from_str(&printed).unwrap();
    let file = |name: &str| BASE64_STANDARD.decode(secret["data"][name].as_str().unwrap()).unwrap();
    assert_eq!(String::from_utf8(file("ca.crt")).unwrap(), issuer.pem() + &root.pem());
    let java = kraftlet::kafka::parse_properties(&file("client.properties")).unwrap();
    assert!(java.contains(&("ssl.truststore.certificates".to_owned(), issuer.pem() + &root.pem())));
}

#[test]
fn next_ca_that_may_have_leaked_too_is_announced() {
    let proxied = cluster_of_signer();
    let is_announced =
        || run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run").1.contains("next CA already exists");
    assert!(!is_announced());
    let next = cluster_of_signer().objects.get(SECRET).unwrap();
    proxied.objects.edit(SECRET, |secret| {
        secret["data"]["next.crt"] = next["data"]["tls.crt"].clone();
        secret["data"]["next.key"] = next["data"]["tls.key"].clone();
    });
    assert!(is_announced());
}

#[test]
fn waiting_command_withdraws_a_short_wait_but_no_lock_out() {
    let check = |order: &str, flags: &str, want: Value| {
        let proxied = cluster_of_signer();
        let next = cluster_of_signer().objects.get(SECRET).unwrap();
        proxied.objects.edit(SECRET, |secret| {
            secret["data"]["next.crt"] = next["data"]["tls.crt"].clone();
            secret["data"]["next.key"] = next["data"]["tls.key"].clone();
            secret["metadata"]["annotations"]["kraftlet.dev/rotate"] = json!(order);
        });
        let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, &format!("rotate-ca --timeout 1s{flags}"));
        assert!(code == 1 && failed.contains("stage 1 of 3"), "{failed}");
        assert_eq!(rotate_annotation(&proxied), want, "{order}{flags}");
    };
    check("now", "", Value::Null);
    check("wait-for-clients", "", Value::Null);
    check("lock-out", "", json!("lock-out"));
    check("now", " --lock-out all", json!("now"));
}

#[test]
fn waiting_command_lets_an_own_ca_wait_for_clients() {
    let proxied = cluster_of_signer();
    let owner = CaOwner::from_secret_name("prod.events").unwrap();
    let [first, next] =
        [&proxied, &cluster_of_signer()].map(|one| serde_json::from_value(one.objects.get(SECRET).unwrap()).unwrap());
    let input = parse_input(&owner, &next).unwrap();
    let mut both = import_ca(&owner, &first, &input, SystemTime::now()).unwrap().unwrap();
    both.set_input_name("own");
    proxied.objects.put(SECRET, json!(both));
    proxied.objects.put(&SECRET.replace("prod.events", "own"), json!(next));

    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --timeout 1s");
    assert!(code == 1 && failed.contains("stage 1 of 3"), "{failed}");
    let stored = parse_ca_secret(&serde_json::from_value(proxied.objects.get(SECRET).unwrap()).unwrap()).unwrap();
    let clients_until = Some(stored.ca.certificate().not_after());
    assert_eq!(stored.replacement_state.unwrap().successor, CaSuccessor::Imported { clients_until });
}

#[test]
fn lost_secret_ends_the_command() {
    let proxied = cluster_of_signer();
    proxied.objects.remove(SECRET);
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run");
    assert!(code == 2 && failed.contains("[CaSecretMissing]"), "{failed}");
}

#[test]
fn own_ca_is_checked_before_anything_changes() {
    let proxied = cluster_of_signer();
    let input = || proxied.objects.get(SECRET).unwrap()["metadata"]["annotations"]["kraftlet.dev/ca-input"].clone();
    let check = |flags: &str, want_code, want: &str| {
        let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, &format!("rotate-ca --to own{flags}"));
        assert!(code == want_code && format!("{printed}{failed}").contains(want), "{printed}{failed}");
    };
    proxied.objects.edit(TRUST, |trust| trust["data"]["events.ca-revision"] = json!("1.0.."));
    check("", 2, "Secret cas/own does not exist");

    let (_, issuer) = root_and_issuer();
    let data = json!({"tls.crt": BASE64_STANDARD.encode(issuer.pem()), "tls.key": BASE64_STANDARD.encode(issuer.key().serialize_pem())});
    let metadata = json!({"name": "own", "labels": {"kraftlet.dev/component": "signer-ca"}});
    proxied.objects.put(&SECRET.replace("prod.events", "own"), json!({"metadata": metadata, "data": data}));
    check(" --dry-run", 2, "the certificate of CN=root is missing");

    proxied.objects.put(&SECRET.replace("prod.events", "own"), cluster_of_signer().objects.get(SECRET).unwrap());
    check("", 2, "`kubectl annotate secret prod.events -n cas --overwrite kraftlet.dev/allowed-names=events-node`");

    proxied
        .objects
        .edit(SECRET, |secret| secret["metadata"]["annotations"]["kraftlet.dev/allowed-names"] = json!("events-node"));
    check(" --dry-run", 0, "next: signer: follow Secret own");
    check(" --trusted-outside", 64, "[CaRotationNotStarted]");
    assert_eq!(input(), Value::Null);

    check(" --timeout 1s", 1, "the signer has not imported Secret own");
    assert_eq!(input(), "own");
}

#[test]
fn only_a_lock_out_continues_without_a_usable_input() {
    let proxied = cluster_of_signer();
    let owner = CaOwner::from_secret_name("prod.events").unwrap();
    let now = SystemTime::now();
    let [leaked, next] =
        [&proxied, &cluster_of_signer()].map(|one| serde_json::from_value(one.objects.get(SECRET).unwrap()).unwrap());
    let both = import_ca(&owner, &leaked, &parse_input(&owner, &next).unwrap(), now).unwrap().unwrap();
    let issuer = parse_ca_secret(&both).unwrap();
    let mut switched =
        after_step(both, &issuer.replacement_state.unwrap(), CaReplacementStep::SignWithNext, || Err(()), now).unwrap();
    switched.set_input_name("own");
    proxied.objects.put(SECRET, json!(switched));
    proxied.objects.edit(TRUST, |trust| trust["data"]["events.crt"] = json!(issuer.anchors_pem()));

    let check = |cause: &str| {
        let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run");
        assert!(code == 2 && failed.contains(cause) && failed.contains("--lock-out all completes"), "{failed}");
        let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rotate-ca --dry-run --lock-out all");
        assert!(code == 0 && printed.contains("next: events-0: renew certificate"), "{printed}{failed}");
    };
    check("Secret cas/own does not exist");

    proxied.objects.put(&SECRET.replace("prod.events", "own"), json!(leaked));
    check("a retired key");
}
