//! The upgrade from 3f19185, which has the CAs in the signer's own namespace.

use kraftlet::program::whole_time;
use serde_json::json;

use crate::signer_cas::{
    ARGUMENTS, FORMER_SECRET, FORMER_SERVING_SECRET, SECRET, SERVING_SECRET, TestCa, assert_refused, certificates,
    first_release, publish, published, secret, wait_until_lost, wait_until_none_is_lost,
};
use crate::support::signer_bench::{BUNDLE, SignerTestBench, TRUST};
use crate::support::wait::wait_for;

/// The signer's arguments with the chart's default, `migrateCas: false`.
const WITHOUT_MIGRATION: &[&str] = &["--ca-namespace", "cas", "--trust-first", "1m"];

#[test]
fn the_cas_of_the_first_release_are_kept() {
    let ca = TestCa::new("first");
    let serving = TestCa::new("serving");
    let mut bench = first_release(&ca, &serving);
    bench.objects.edit(FORMER_SECRET, |secret| {
        let metadata = &mut secret["metadata"];
        metadata["ownerReferences"] = json!([{"kind": "ConfigMap", "name": "in-system", "uid": "u"}]);
        metadata["labels"]["a.test/team"] = json!("data");
        metadata["labels"]["app.kubernetes.io/instance"] = json!("kraftlet");
        metadata["annotations"]["kraftlet.dev/leaves-until"] = json!("2999-01-01T00:00:00Z");
        metadata["annotations"]["argocd.argoproj.io/tracking-id"] = json!("kraftlet");
        secret["data"]["notes"] = json!("eA==");
    });
    let former = [FORMER_SECRET, FORMER_SERVING_SECRET].map(|path| bench.objects.get(path).unwrap());
    bench.start_signer("one", ARGUMENTS);
    let bundle = bench.fetch().unwrap();
    ca.assert_has_signed(bundle.leaf());
    assert_eq!(bundle.anchors(), certificates(&ca.certificate));
    assert_eq!(certificates(&published(&bench)), bundle.anchors());
    let copy = bench.objects.get(SECRET).unwrap();
    assert_eq!(copy["data"], former[0]["data"]);
    assert_eq!(bench.objects.get(SERVING_SECRET).unwrap()["data"], former[1]["data"]);
    let annotations = json!({
        "kraftlet.dev/ca": "prod.events", "kraftlet.dev/ca-format": "2",
        "kraftlet.dev/leaves-until": "2999-01-01T00:00:00Z",
    });
    assert_eq!(copy["metadata"]["annotations"], annotations);
    assert_eq!(copy["metadata"]["labels"], json!({"kraftlet.dev/component": "signer-ca", "a.test/team": "data"}));
    assert_eq!(copy["metadata"].get("ownerReferences"), None);
    assert_eq!([FORMER_SECRET, FORMER_SERVING_SECRET].map(|path| bench.objects.get(path).unwrap()), former);
    let log = bench.log();
    assert!(log.contains("CaMigrated") && !log.contains("CaCreated") && !log.contains("PRIVATE"), "{log}");
}

#[test]
fn cas_wait_unchanged_for_the_permission_to_migrate() {
    let (ca, serving) = (TestCa::new("first"), TestCa::new("serving"));
    let mut bench = first_release(&ca, &serving);

    bench.spawn_signer("one", WITHOUT_MIGRATION);
    let line = bench.log_line("CaLost");
    assert!(line.contains("cas/kraftlet-serving") && line.contains("`migrateCas: true`"), "{line}");
    assert_eq!(bench.objects.get(SERVING_SECRET), None);
    assert_eq!(bench.serving_ca(), serving.certificate);
    bench.kill_signers();

    bench.objects.put(SERVING_SECRET, serving.format_2_secret(SERVING_SECRET));
    bench.start_signer("two", WITHOUT_MIGRATION);
    let error = assert_refused(&bench, "CaLost");
    assert!(error.contains("`migrateCas: true`"), "{error}");
    assert_eq!(bench.objects.get(SECRET), None);
    assert_eq!(published(&bench), ca.certificate);
    bench.kill_signers();

    bench.start_signer("three", ARGUMENTS);
    ca.assert_has_signed(bench.fetch().unwrap().leaf());
}

#[test]
fn second_ca_is_not_published_without_the_permission() {
    let (first, serving) = (TestCa::new("first"), TestCa::new("serving"));
    let mut bench = first_release(&first, &serving);
    bench.objects.put(SERVING_SECRET, serving.format_2_secret(SERVING_SECRET));
    bench.objects.put(SECRET, TestCa::new("second").format_2_secret(SECRET));

    bench.start_signer("one", WITHOUT_MIGRATION);
    let error = assert_refused(&bench, "CaSecretConflict");
    assert!(error.contains("`migrateCas: true`"), "{error}");
    assert_eq!(published(&bench), first.certificate);
}

#[test]
fn a_rotation_continues_after_the_migration() {
    let [old, ca, next] = ["old", "first", "next"].map(TestCa::new);
    let mut bench = first_release(&ca, &TestCa::new("serving"));
    let stages =
        secret(SECRET, &[("next.crt", &next.certificate), ("next.key", &next.key), ("old.crt", &old.certificate)]);
    bench.objects.edit(FORMER_SECRET, |secret| {
        secret["data"].as_object_mut().unwrap().extend(stages["data"].as_object().unwrap().clone());
        let annotations = &mut secret["metadata"]["annotations"];
        annotations["kraftlet.dev/next-trusted-since"] = json!(whole_time(std::time::SystemTime::now()));
        annotations["kraftlet.dev/old-until"] = json!("2999-01-01T00:00:00Z");
    });
    let all = [&ca, &next, &old].map(|one| one.certificate.as_str()).concat();
    publish(&bench, &all);
    bench.start_signer("one", &["--ca-namespace", "cas", "--former-ca-namespace", "system"]);
    let bundle = bench.fetch().unwrap();
    ca.assert_has_signed(bundle.leaf());
    assert_eq!(bundle.anchors().len(), 3);
    assert!(certificates(&all).iter().all(|anchor| bundle.anchors().contains(anchor)));
    bench.objects.edit(SECRET, |secret| {
        secret["metadata"]["annotations"]["kraftlet.dev/next-trusted-since"] = json!("2000-01-01T00:00:00Z");
    });
    wait_for("the next stage", || bench.objects.get(SECRET).filter(|one| one["data"]["next.crt"].is_null()));
    next.assert_has_signed(bench.fetch().unwrap().leaf());
}

#[test]
fn a_users_ca_is_copied_and_stays_the_users() {
    for is_published in [true, false] {
        let ca = TestCa::new("own");
        let anchors = ca.certificate.clone() + &TestCa::new("successor").certificate;
        let mut bench = first_release(&ca, &TestCa::new("serving"));
        let mut own =
            secret(FORMER_SECRET, &[("tls.crt", &ca.certificate), ("tls.key", &ca.key), ("ca.crt", &anchors)]);
        own["type"] = json!("kubernetes.io/tls");
        bench.objects.put(FORMER_SECRET, own.clone());
        if !is_published {
            bench.objects.remove(TRUST);
        }
        bench.start_signer("one", ARGUMENTS);
        assert_refused(&bench, "SubjectNotPermitted");
        let copy = bench.objects.get(SECRET).unwrap();
        assert_eq!(copy["data"], own["data"]);
        assert_eq!(copy["metadata"]["annotations"].get("kraftlet.dev/ca"), None);
        // The admission policy permits only the default type.
        assert_eq!(copy.get("type"), None);
        bench.objects.edit(SECRET, |secret| {
            secret["metadata"]["annotations"]["kraftlet.dev/allowed-names"] = json!("events-node");
        });
        let policy = || Some(bench.objects.get(TRUST)?["data"]["events.policy.json"].to_string());
        wait_for("the new policy", || policy().filter(|policy| policy.contains("events-node")));
        let bundle = bench.fetch().unwrap();
        ca.assert_has_signed(bundle.leaf());
        assert_eq!(bundle.anchors().len(), 2);
    }
}

/// Kills two replicas after `writes` writes, of which the last has got no response, and lets two others continue.
/// Returns whether the first ones were interrupted before they had issued a certificate.
fn migrate_with_interruption(writes: usize) -> bool {
    let ca = TestCa::new("first");
    let serving = TestCa::new("serving");
    let mut bench = first_release(&ca, &serving);
    let start_replicas = |bench: &mut SignerTestBench, request: &str| {
        bench.create_pod_certificate_request(request, "u-0");
        bench.spawn_signer(&format!("{request}-1"), ARGUMENTS);
        bench.spawn_signer(&format!("{request}-2"), ARGUMENTS);
    };
    let assert_trust_is_kept = |bench: &SignerTestBench| {
        assert_eq!(certificates(&published(bench)), certificates(&ca.certificate), "{writes}");
        assert_eq!(certificates(&bench.serving_ca()), certificates(&serving.certificate), "{writes}");
    };
    bench.objects.set_writes_until_outage(Some(writes));
    start_replicas(&mut bench, "before");
    let has_issued = |bench: &SignerTestBench| bench.status_of_request("before").is_some();
    wait_for("the outage or a certificate", || (bench.objects.has_outage() || has_issued(&bench)).then_some(()));
    let is_interrupted = !has_issued(&bench);
    bench.kill_signers();
    assert_trust_is_kept(&bench);
    bench.objects.set_writes_until_outage(None);
    start_replicas(&mut bench, "after");
    let issued = wait_for("a certificate", || bench.status_of_request("after"));
    ca.assert_has_signed(&certificates(issued["certificateChain"].as_str().unwrap())[0]);
    assert_trust_is_kept(&bench);
    let bundle = bench.objects.get(BUNDLE).unwrap();
    assert_eq!(certificates(bundle["spec"]["trustBundle"].as_str().unwrap()), certificates(&ca.certificate));
    for (copy, former) in [(SECRET, FORMER_SECRET), (SERVING_SECRET, FORMER_SERVING_SECRET)] {
        assert_eq!(bench.objects.get(copy).unwrap()["data"], bench.objects.get(former).unwrap()["data"], "{writes}");
    }
    is_interrupted
}

#[test]
fn two_replicas_can_be_killed_after_every_write() {
    let complete = (1..30).find(|writes| !migrate_with_interruption(*writes));
    // Two copies, the ConfigMap and the bundle of the cluster, and the end of the leaf.
    assert!(complete.is_some_and(|writes| writes > 5), "{complete:?}");
}

/// 5609f74 has created a second CA and published it, so the nodes have changed to that one.
#[test]
fn the_published_ca_of_the_second_release_is_kept() {
    let second = TestCa::new("second");
    let mut bench = first_release(&TestCa::new("first"), &TestCa::new("serving"));
    bench.objects.put(SECRET, second.format_2_secret(SECRET));
    publish(&bench, &second.certificate);
    bench.objects.set_refusal(FORMER_SECRET, 403, "this Secret is not needed");
    bench.start_signer("one", ARGUMENTS);
    let bundle = bench.fetch().unwrap();
    second.assert_has_signed(bundle.leaf());
    assert_eq!(bundle.anchors(), certificates(&second.certificate));
}

/// 5609f74 has created a second CA. After the rollback, 3f19185 has published the first one again.
#[test]
fn an_unused_second_ca_does_not_replace_the_published_one() {
    let first = TestCa::new("first");
    let mut bench = first_release(&first, &TestCa::new("serving"));
    bench.objects.put(SECRET, TestCa::new("second").format_2_secret(SECRET));
    let second = bench.objects.get(SECRET);
    bench.start_signer("one", ARGUMENTS);
    wait_until_lost(&bench, "prod.events", "CaSecretConflict");
    assert_refused(&bench, "CaSecretConflict");
    assert_eq!(published(&bench), first.certificate);
    assert_eq!(bench.objects.get(SECRET), second);
    bench.objects.remove(SECRET);
    first.assert_has_signed(bench.fetch().unwrap().leaf());
    wait_until_none_is_lost(&bench);
}

#[test]
fn a_former_secret_without_a_published_ca_is_not_copied() {
    let first = TestCa::new("first");
    let second = TestCa::new("second");
    for anchors in [second.certificate.clone(), second.certificate + &first.certificate] {
        let mut bench = first_release(&first, &TestCa::new("serving"));
        publish(&bench, &anchors);
        bench.start_signer("one", ARGUMENTS);
        assert_refused(&bench, "CaLost");
        assert_eq!(bench.objects.get(SECRET), None);
        assert_eq!(published(&bench), anchors);
    }
}

/// After an attack, the former Secret still has the key that must no longer be used.
#[test]
fn a_deleted_copy_is_not_copied_again() {
    let mut bench = first_release(&TestCa::new("first"), &TestCa::new("serving"));
    bench.start_signer("one", ARGUMENTS);
    bench.fetch().unwrap();
    bench.kill_signers();
    bench.objects.remove(SECRET);
    bench.start_signer("two", ARGUMENTS);
    assert_refused(&bench, "CaLost");
    assert_eq!(bench.objects.get(SECRET), None);
}
