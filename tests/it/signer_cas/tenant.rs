//! A cluster that has the names of an earlier one.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use kraftlet::certificates::BundleSource;
use kraftlet::pki::Certificate;
use serde_json::{Value, json};

use crate::signer_cas::{
    ARGUMENTS, SECRET, TestCa, annotate, assert_refused, certificates, publish, published, secret, wait_for_leader,
    wait_until_lost,
};
use crate::simulation::{SeededRandom, seeds};
use crate::support::signer_bench::{CONFIG_MAP, SETTINGS, SignerTestBench, TRUST, request};
use crate::support::wait::wait_for;

const SECRETS: &str = "/api/v1/namespaces/cas/secrets";
const ALLOWED_NAMES: &str = "kraftlet.dev/allowed-names";
const RESTORE: &str = "kraftlet.dev/restore";
pub(super) const FIRST_ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";
pub(super) const OTHER_ID: &str = "q0vKzSbHQm6oXGrJv8mYmA";

fn create_cluster(bench: &SignerTestBench, namespace_uid: &str, cluster_id: &str) {
    bench.objects.put("/api/v1/namespaces/prod", json!({"metadata": {"name": "prod", "uid": namespace_uid}}));
    bench.objects.edit(CONFIG_MAP, |map| map["data"]["cluster.yaml"] = json!(SETTINGS.replace(FIRST_ID, cluster_id)));
}

/// Returns the trust anchors that the first pod gets.
pub(super) fn start_in_new_namespace(
    bench: &SignerTestBench,
    namespace_uid: &str,
    cluster_id: &str,
) -> Vec<Certificate> {
    bench.objects.remove(TRUST);
    create_cluster(bench, namespace_uid, cluster_id);
    bench.fetch().unwrap().anchors().to_vec()
}

fn start_signer() -> SignerTestBench {
    SignerTestBench::start(&["--ca-namespace", "cas"])
}

fn restart_signer(bench: &mut SignerTestBench) {
    bench.kill_signers();
    bench.objects.set_writes_until_outage(None);
    bench.start_signer("one", &["--ca-namespace", "cas"]);
    wait_for_leader(bench);
}

fn stored(bench: &SignerTestBench) -> Value {
    bench.objects.get(SECRET).unwrap()
}

fn annotation(bench: &SignerTestBench, name: &str) -> Option<String> {
    stored(bench)["metadata"]["annotations"][name].as_str().map(str::to_owned)
}

/// The names of the Secrets that have this key, and that a backup selects.
fn holders(bench: &SignerTestBench, key: &Value) -> Vec<String> {
    let mut secrets = bench.objects.objects_below(SECRETS);
    secrets.retain(|secret| secret["metadata"]["labels"]["kraftlet.dev/component"] == "signer-ca");
    secrets.retain(|secret| secret["data"].as_object().unwrap().values().any(|value| value == key));
    secrets.iter().map(|secret| secret["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

fn begin_rotation(bench: &SignerTestBench) {
    annotate(bench, SECRET, "kraftlet.dev/rotate", "now");
    wait_for("the next CA", || annotation(bench, "kraftlet.dev/next-trusted-since"));
}

fn order_restore(bench: &SignerTestBench, name: &str) {
    annotate(bench, SECRET, RESTORE, name);
    wait_for("the end of the order", || annotation(bench, RESTORE).is_none().then_some(()));
}

/// The Secret that the command in the next `CaSetAside` names.
fn advised_secret(bench: &mut SignerTestBench) -> String {
    let line = bench.log_line("CaSetAside");
    let (_, rest) = line.split_once(&format!("kubectl annotate secret prod.events -n cas {RESTORE}=")).unwrap();
    rest.split('"').next().unwrap().to_owned()
}

/// What 0.3.0 leaves behind when it has replaced the `first` CA for a cluster in the namespace n-2.
fn replaced_by_0_3_0(first: &TestCa, cluster_id: &str) -> SignerTestBench {
    let bench = SignerTestBench::without_signer();
    let former = first.format_2_secret(SECRET);
    let mut secret = TestCa::new("second").format_2_secret(SECRET);
    secret["data"]["former.crt"] = former["data"]["tls.crt"].clone();
    secret["data"]["former.key"] = former["data"]["tls.key"].clone();
    bench.objects.put(SECRET, secret);
    annotate(&bench, SECRET, "kraftlet.dev/ca-format", "2");
    annotate(&bench, SECRET, "kraftlet.dev/tenant", &format!("{cluster_id} n-2"));
    create_cluster(&bench, "n-2", cluster_id);
    bench
}

fn ca_of_years(first: i32, last: i32) -> TestCa {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_before = rcgen::date_time_ymd(first, 1, 1);
    params.not_after = rcgen::date_time_ymd(last, 1, 1);
    TestCa { certificate: params.self_signed(&key).unwrap().pem(), key: key.serialize_pem() }
}

#[test]
fn only_another_cluster_in_another_namespace_gets_another_ca() {
    for (namespace_uid, cluster_id, keeps_ca) in
        [("n-2", FIRST_ID, true), ("n-1", OTHER_ID, true), ("n-2", OTHER_ID, false)]
    {
        let mut bench = SignerTestBench::without_signer();
        create_cluster(&bench, "n-1", FIRST_ID);
        bench.start_signer("one", ARGUMENTS);
        let first = bench.fetch().unwrap();
        let first_secret = bench.objects.get(SECRET).unwrap();
        bench.objects.remove(TRUST);
        create_cluster(&bench, namespace_uid, cluster_id);
        let second = bench.fetch().unwrap();
        assert_eq!(second.anchors().contains(&first.anchors()[0]), keeps_ca, "{namespace_uid} {cluster_id}");
        if !keeps_ca {
            assert_eq!(certificates(&published(&bench)), second.anchors());
            assert_eq!(holders(&bench, &first_secret["data"]["tls.key"]).len(), 1);
        }
    }
}

#[test]
fn ca_returns_with_its_names_and_its_unfinished_rotation() {
    let bench = start_signer();
    start_in_new_namespace(&bench, "n-1", FIRST_ID);
    annotate(&bench, SECRET, ALLOWED_NAMES, ".example.com");
    begin_rotation(&bench);
    let mut before = stored(&bench);
    for (namespace_uid, cluster_id) in [("n-2", OTHER_ID), ("n-3", "third")] {
        assert_eq!(start_in_new_namespace(&bench, namespace_uid, cluster_id).len(), 1);
        assert_eq!(annotation(&bench, ALLOWED_NAMES), None);
    }
    // The user sets the id of the disks, as `init` advises.
    create_cluster(&bench, "n-3", FIRST_ID);
    assert_eq!(bench.fetch().unwrap().anchors().len(), 2);
    before["metadata"]["annotations"]["kraftlet.dev/tenant"] = json!(format!("{FIRST_ID} n-3"));
    assert_eq!(stored(&bench)["data"], before["data"]);
    assert_eq!(stored(&bench)["metadata"]["annotations"], before["metadata"]["annotations"]);
    assert_eq!(holders(&bench, &before["data"]["tls.key"]), ["prod.events"]);
}

#[test]
fn cluster_that_has_run_waits_for_its_own_ca() {
    let original = start_signer();
    let first = start_in_new_namespace(&original, "n-1", FIRST_ID);
    let restored_at = |bench: &SignerTestBench| bench.objects.get(TRUST).unwrap()["data"]["events.restored-at"].clone();
    assert_eq!(restored_at(&original), Value::Null);
    let bench = start_signer();
    wait_for_leader(&bench);
    let mut node = bench.source(Duration::ZERO);
    node.needs_existing_ca = true;
    let check_refusal = |command: &str| {
        create_cluster(&bench, "n-2", FIRST_ID);
        let before = bench.objects.get(SECRET);
        let error = kraftlet::base::error_chain(&node.fetch(&request(), SystemTime::now()).unwrap_err());
        assert!(error.contains(command) && error.ends_with("[CaLost]"), "{error}");
        assert_eq!(bench.objects.get(SECRET), before);
    };
    check_refusal("`kubectl create -f kraftlet-cas.yaml`");
    start_in_new_namespace(&bench, "n-2", OTHER_ID);
    check_refusal("kubectl delete secret prod.events -n cas`");
    bench.objects.put(SECRET, stored(&original));
    assert_eq!(node.fetch(&request(), SystemTime::now()).unwrap().anchors(), first);
    assert!(restored_at(&bench).is_string());
}

#[test]
fn only_trust_anchors_of_another_namespace_show_no_lost_ca() {
    for (name, origin, is_lost) in [
        ("kraftlet CA original.events 1a2b3c4d", "ofOneCluster", false),
        ("kraftlet CA original.events 1a2b3c4d", "brought", true),
        ("kraftlet CA prod.events 1a2b3c4d", "ofOneCluster", true),
    ] {
        let bench = start_signer();
        let policy = json!({"maxLeafLifetimeSeconds": 7200, "maxNames": 64, "ca": origin, "allowedNames": []});
        let data = json!({"events.crt": TestCa::new(name).certificate, "events.policy.json": policy.to_string()});
        bench.objects.put(TRUST, json!({"data": data}));
        match bench.fetch() {
            Ok(bundle) => assert!(!is_lost && bundle.anchors() == certificates(&published(&bench)), "{name} {origin}"),
            Err(error) => assert!(is_lost && error.ends_with("[CaLost]"), "{name} {origin}: {error}"),
        }
    }
}

#[test]
fn ca_returns_after_the_next_tenant_was_removed() {
    let bench = start_signer();
    let first = start_in_new_namespace(&bench, "n-1", FIRST_ID);
    start_in_new_namespace(&bench, "n-2", OTHER_ID);

    // Kubernetes needs seconds to replace a namespace. By then, the signer has seen that the Secret is gone.
    bench.objects.remove(SECRET);
    wait_until_lost(&bench, "prod.events", "CaLost");

    assert_eq!(start_in_new_namespace(&bench, "n-3", FIRST_ID), first);
}

#[test]
fn ca_of_0_3_0_returns_only_with_its_trust_anchors() {
    let first = TestCa::new("first");
    let mut bench = replaced_by_0_3_0(&first, OTHER_ID);
    restart_signer(&mut bench);
    // Only the name of a cluster has a dot.
    assert!(!advised_secret(&mut bench).contains('.'));
    assert_ne!(start_in_new_namespace(&bench, "n-3", "third"), certificates(&first.certificate));
    bench.kill_signers();
    create_cluster(&bench, "n-4", FIRST_ID);
    publish(&bench, &first.certificate);
    restart_signer(&mut bench);
    // This shows that the signer has maintained the CA before the first request.
    order_restore(&bench, "none");
    first.assert_has_signed(bench.fetch().unwrap().leaf());
}

#[test]
fn advised_command_brings_back_a_ca_of_0_3_0() {
    let first = TestCa::new("first");
    let mut bench = replaced_by_0_3_0(&first, FIRST_ID);
    annotate(&bench, SECRET, ALLOWED_NAMES, ".example.com");
    let second_key = stored(&bench)["data"]["tls.key"].clone();
    restart_signer(&mut bench);
    let advised = advised_secret(&mut bench);
    bench.fetch().unwrap();
    order_restore(&bench, "kraftlet-serving");
    assert_eq!(stored(&bench)["data"]["tls.key"], second_key);
    order_restore(&bench, &advised);
    first.assert_has_signed(bench.fetch().unwrap().leaf());
    assert_eq!(annotation(&bench, ALLOWED_NAMES).unwrap(), ".example.com");
    assert_eq!(holders(&bench, &second_key).len(), 1);
    // Both CAs have now signed for this id.
    start_in_new_namespace(&bench, "n-3", OTHER_ID);
    assert_eq!(start_in_new_namespace(&bench, "n-4", FIRST_ID), certificates(&first.certificate));
}

#[test]
fn at_the_limit_only_a_new_tenant_waits_for_a_person() {
    let bench = start_signer();
    let first = start_in_new_namespace(&bench, "n-1", FIRST_ID);
    let key = stored(&bench)["data"]["tls.key"].clone();
    start_in_new_namespace(&bench, "n-2", OTHER_ID);
    let mut copy = bench.objects.get(&format!("{SECRETS}/{}", holders(&bench, &key)[0])).unwrap();
    for number in 1..64 {
        copy["metadata"]["name"] = json!(format!("former-ca-{number}"));
        copy["metadata"]["annotations"]["kraftlet.dev/tenant"] = json!(format!("id-{number} uid-{number}"));
        bench.objects.put(&format!("{SECRETS}/former-ca-{number}"), copy.clone());
    }
    let before = bench.objects.objects_below(SECRETS);
    create_cluster(&bench, "n-3", "third");
    let refusal = assert_refused(&bench, "CaLimitExceeded");
    let (_, selector) = refusal.split_once("kubectl get secrets -n cas -l ").unwrap();
    for label in selector.split(' ').next().unwrap().split(',') {
        let (name, value) = label.split_once('=').unwrap();
        assert_eq!(copy["metadata"]["labels"][name], value);
    }
    assert_eq!(bench.objects.objects_below(SECRETS), before);
    assert_eq!(start_in_new_namespace(&bench, "n-4", FIRST_ID), first);
    bench.objects.remove(&format!("{SECRETS}/former-ca-1"));
    assert_ne!(start_in_new_namespace(&bench, "n-5", "third"), first);
}

/// To the signer, a wrong clock looks like a CA with such dates.
#[test]
fn key_of_a_ca_that_seems_unusable_is_kept() {
    let damaged = TestCa { certificate: "cut off".to_owned(), ..TestCa::new("next") };
    for (place, ca) in [
        ("tls", ca_of_years(2001, 2011)),
        ("tls", ca_of_years(2201, 2211)),
        ("next", ca_of_years(2201, 2211)),
        ("next", damaged),
    ] {
        let mut bench = SignerTestBench::without_signer();
        let data = &secret(SECRET, &[("crt", &ca.certificate), ("key", &ca.key)])["data"];
        let mut secret = TestCa::new("valid").format_2_secret(SECRET);
        secret["data"][format!("{place}.crt")] = data["crt"].clone();
        secret["data"][format!("{place}.key")] = data["key"].clone();
        secret["metadata"]["annotations"]["kraftlet.dev/rotate"] = json!("now");
        bench.objects.put(SECRET, secret);
        restart_signer(&mut bench);
        bench.fetch().unwrap();
        assert_ne!(stored(&bench)["data"][format!("{place}.key")], data["key"]);
        assert!(holders(&bench, &data["key"]).contains(&advised_secret(&mut bench)), "{place}");
    }
}

/// Clusters come and return, in the same namespace or a new one, and the signer crashes after any of its writes.
#[test]
fn no_sequence_of_tenants_loses_or_inherits_a_ca() {
    for seed in seeds() {
        let mut random = SeededRandom::new(seed, 0);
        let mut bench = start_signer();
        // Each CA as it was stored last, and the index of the CA of each cluster.
        let mut cas: Vec<Value> = Vec::new();
        let mut ca_of_cluster = BTreeMap::new();
        let mut present = 0;
        let mut namespace = 0;
        for step in 0..60 {
            let cluster = random.between(0, 2 + step / 4);
            if step == 0 || random.happens_per_mille(700) {
                namespace += 1;
                present = cas.len();
                bench.objects.remove(TRUST);
            }
            present = *ca_of_cluster.entry(cluster).or_insert(present);
            create_cluster(&bench, &format!("n-{namespace}"), &format!("cluster-{cluster}"));
            // A restart also resets the rate limit of the pod.
            if step % 3 == 2 {
                bench.objects.set_writes_until_outage(Some(usize::try_from(random.between(1, 4)).unwrap()));
                let _ = bench.source(Duration::ZERO).fetch(&request(), SystemTime::now());
                restart_signer(&mut bench);
            }
            let bundle = bench.fetch().unwrap();
            let found = stored(&bench);
            let own_name = format!(".ca-{present}.test");
            if let Some(own) = cas.get(present) {
                assert_eq!(keys(&found), keys(own), "step {step}");
                assert_eq!(annotation(&bench, ALLOWED_NAMES), Some(own_name), "step {step}");
            } else {
                assert!(cas.iter().flat_map(keys).all(|key| !keys(&found).contains(&key)), "step {step}");
                assert_eq!(annotation(&bench, ALLOWED_NAMES), None, "step {step}");
                annotate(&bench, SECRET, ALLOWED_NAMES, &own_name);
                cas.push(found.clone());
            }
            let issuer = kraftlet::state::parse_ca_secret(&serde_json::from_value(found).unwrap()).unwrap();
            assert!(bundle.anchors().iter().all(|anchor| issuer.anchors.contains(anchor)), "step {step}");
            if random.happens_per_mille(100) {
                begin_rotation(&bench);
                cas[present] = stored(&bench);
            }
            assert!(cas.iter().flat_map(keys).all(|key| !holders(&bench, key).is_empty()), "step {step}");
        }
        println!("{} clusters with {} CAs in {namespace} namespaces", ca_of_cluster.len(), cas.len());
    }
}

fn keys(secret: &Value) -> Vec<&Value> {
    ["tls.key", "next.key"].iter().filter_map(|name| secret["data"].get(name)).collect()
}
