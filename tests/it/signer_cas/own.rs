//! A person or a tool writes the Secret of a CA.

use rcgen::{CertificateParams, KeyPair};
use serde_json::json;

use crate::signer_cas::users_secret::{
    ALLOWED_NAMES, FLAGS, await_import, await_refusal, company_ca, expect, issuer_below, overwrite, self_signed,
    start_with, start_with_signers_ca, users_secret,
};
use crate::signer_cas::{
    SECRET, TestCa, annotate, certificates, complete_rotation, confirm, copy_path, end_stage, publish, published,
    secret, wait_until_lost,
};
use crate::support::aged_ca::aged_ca;
use crate::support::signer_bench::{SignerTestBench, TRUST};
use crate::support::wait::wait_for;

#[test]
fn overwritten_ca_goes_through_the_stages() {
    let [first, second] = [company_ca(), company_ca()];
    let mut bench = start_with(&first, &first);

    bench.kill_signers();
    overwrite(&bench, &second, &[&second]);
    let written = bench.objects.get(SECRET);
    bench.start_signer("one", FLAGS);
    expect(&bench, &first, &[&first, &second]);
    assert!(!bench.metrics().contains("CaRotationUnfinished"), "no client needs a person");

    end_stage(&bench, &copy_path(SECRET), "kraftlet.dev/next-trusted-since");
    expect(&bench, &second, &[&first, &second]);

    end_stage(&bench, &copy_path(SECRET), "kraftlet.dev/old-until");
    expect(&bench, &second, &[&second]);
    assert_eq!(bench.objects.get(SECRET), written);
}

#[test]
fn signers_own_secret_can_be_patched_or_replaced() {
    for is_patched in [true, false] {
        let (bench, created) = start_with_signers_ca();
        let own = company_ca();
        if is_patched {
            annotate(&bench, SECRET, ALLOWED_NAMES, "events-node");
            bench.objects.edit(SECRET, |secret| secret["data"] = users_secret(SECRET, &own, &[&own])["data"].clone());
        } else {
            bench.objects.remove(SECRET);
            overwrite(&bench, &own, &[]);
        }
        let written = bench.objects.get(SECRET);
        expect(&bench, &created, &[&created, &own]);

        complete_rotation(&bench, &copy_path(SECRET));
        expect(&bench, &own, &[&own]);
        assert_eq!(bench.objects.get(SECRET), written);
    }
}

#[test]
fn unusable_input_changes_nothing() {
    let [first, second] = [company_ca(), company_ca()];
    let bench = start_with(&first, &first);
    let half = TestCa { certificate: second.certificate.clone(), key: first.key.clone() };
    let mut expired = aged_ca("company", 90, 0);
    expired.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let without_names = |ca| {
        let mut secret = users_secret(SECRET, ca, &[]);
        secret["metadata"]["annotations"] = json!({});
        secret
    };

    for (written, cause) in [
        (without_names(&first), "no subject is allowed"),
        (users_secret(SECRET, &half, &[]), "the key does not belong"),
        (users_secret(SECRET, &TestCa { certificate: String::new(), ..company_ca() }, &[]), "has no tls.crt"),
        (users_secret(SECRET, &second, &[&first]), "ca.crt contains neither"),
        (users_secret(SECRET, &self_signed(&expired), &[]), "is valid only from"),
        (users_secret(SECRET, &self_signed(&CertificateParams::default()), &[]), "is not a CA"),
        (without_names(&second), "no subject is allowed"),
    ] {
        bench.objects.put(SECRET, written);
        await_refusal(&bench, cause);
        assert_eq!(certificates(&published(&bench)), certificates(&first.certificate), "{cause}");
    }
    expect(&bench, &first, &[&first]);

    overwrite(&bench, &second, &[]);
    expect(&bench, &first, &[&first, &second]);
    assert!(!bench.metrics().contains("CaInputRefused"));
}

#[test]
fn same_key_needs_no_stages() {
    let first = company_ca();
    let bench = start_with(&first, &first);
    let certificate = aged_ca("company", 0, 300).self_signed(&KeyPair::from_pem(&first.key).unwrap()).unwrap().pem();
    let renewed = TestCa { certificate, ..first };

    overwrite(&bench, &renewed, &[&renewed]);
    expect(&bench, &renewed, &[&renewed]);
    assert_eq!(
        bench.objects.get(&copy_path(SECRET)).unwrap()["metadata"]["annotations"]["kraftlet.dev/key-kept"],
        "true"
    );
}

#[test]
fn new_cluster_trusts_only_its_intermediate_ca() {
    let root = company_ca();
    let [first, second] = [issuer_below(&root), issuer_below(&root)];
    let mut bench = SignerTestBench::start(FLAGS);
    overwrite(&bench, &first, &[&root]);
    expect(&bench, &first, &[&first]);
    assert_eq!(bench.objects.get(TRUST).unwrap()["data"]["events.roots.pem"], root.certificate);

    // The choice outlasts the signer, its copy, and the CA.
    bench.kill_signers();
    bench.objects.remove(&copy_path(SECRET));
    bench.start_signer("one", FLAGS);
    expect(&bench, &first, &[&first]);

    bench.kill_signers();
    overwrite(&bench, &second, &[&root]);
    bench.start_signer("one", FLAGS);
    expect(&bench, &first, &[&first, &second]);
}

#[test]
fn restored_cluster_keeps_the_root_that_its_nodes_know() {
    let root = company_ca();
    let issuer = issuer_below(&root);
    let mut bench = running_with_root(&issuer, &root);

    bench.kill_signers();
    bench.objects.remove(&copy_path(SECRET));
    bench.objects.remove(TRUST);
    bench.start_signer("one", FLAGS);
    wait_for("a leaf", || bench.fetch().ok());
    expect(&bench, &issuer, &[&root]);
}

/// A cluster whose nodes have always trusted `ca.crt`.
fn running_with_root(issuer: &TestCa, root: &TestCa) -> SignerTestBench {
    let mut bench = SignerTestBench::without_signer();
    overwrite(&bench, issuer, &[root]);
    publish(&bench, &root.certificate);
    bench.start_signer("one", FLAGS);
    expect(&bench, issuer, &[root]);
    bench
}

#[test]
fn root_in_ca_crt_stays_trusted_until_the_annotation() {
    let root = company_ca();
    let [first, second] = [issuer_below(&root), issuer_below(&root)];
    let bench = running_with_root(&first, &root);

    overwrite(&bench, &second, &[&root]);
    await_import(&bench);
    expect(&bench, &second, &[&root]);

    annotate(&bench, SECRET, "kraftlet.dev/anchors", "issuer");
    expect(&bench, &second, &[&second]);
    assert_eq!(bench.objects.get(TRUST).unwrap()["data"]["events.roots.pem"], root.certificate);

    // Either would bring the first issuer back.
    overwrite(&bench, &second, &[&root]);
    await_refusal(&bench, "would trust CN=company");
    overwrite(&bench, &first, &[]);
    await_refusal(&bench, "would trust CN=issuer");
    expect(&bench, &second, &[&second]);
}

#[test]
fn three_patches_of_0_4_0_take_effect_at_once() {
    let (bench, created) = start_with_signers_ca();
    let root = company_ca();
    let own = issuer_below(&root);
    let roots = secret(SECRET, &[("client-roots.crt", &root.certificate)]);
    let patch = |keys: &[&str], trusted: &[&TestCa]| {
        bench.objects.edit(SECRET, |secret| {
            secret["metadata"]["annotations"].as_object_mut().unwrap().remove("kraftlet.dev/ca");
            secret["data"]["client-roots.crt"] = roots["data"]["client-roots.crt"].clone();
            keys.iter().for_each(|key| secret["data"][key] = users_secret(SECRET, &own, trusted)["data"][key].clone());
        });
    };

    annotate(&bench, SECRET, ALLOWED_NAMES, "events-node");
    patch(&["ca.crt"], &[&created, &own]);
    expect(&bench, &created, &[&created, &own]);

    patch(&["tls.crt", "tls.key"], &[]);
    await_import(&bench);
    expect(&bench, &own, &[&created, &own]);

    patch(&["ca.crt"], &[&own]);
    expect(&bench, &own, &[&own]);
}

#[test]
fn change_can_be_replaced_and_reverted_in_its_first_stage() {
    let [first, second, third] = [company_ca(), company_ca(), company_ca()];
    let bench = start_with(&first, &first);

    overwrite(&bench, &second, &[]);
    expect(&bench, &first, &[&first, &second]);
    overwrite(&bench, &third, &[]);
    expect(&bench, &first, &[&first, &third]);
    overwrite(&bench, &first, &[]);
    expect(&bench, &first, &[&first]);
}

#[test]
fn retired_key_returns_only_when_confirmed() {
    let [first, second] = [company_ca(), company_ca()];
    let bench = start_with(&first, &first);
    overwrite(&bench, &second, &[]);
    complete_rotation(&bench, &copy_path(SECRET));

    overwrite(&bench, &first, &[]);
    let refusal = await_refusal(&bench, "and with it a retired key");
    expect(&bench, &second, &[&second]);

    confirm(&bench, &refusal);
    expect(&bench, &second, &[&first, &second]);
}

#[test]
fn copy_from_before_a_rollback_does_not_sign_again() {
    let [first, second] = [self_signed(&aged_ca("company", 60, 30)), company_ca()];
    let mut bench = start_with(&first, &first);

    bench.kill_signers();
    overwrite(&bench, &second, &[]);
    publish(&bench, &second.certificate);
    bench.start_signer("one", FLAGS);
    expect(&bench, &second, &[&second]);
}

#[test]
fn other_secret_is_followed_and_its_root_is_only_for_clients() {
    let (bench, created) = start_with_signers_ca();
    let root = company_ca();
    let [first, second] = [issuer_below(&root), issuer_below(&root)];
    let path = SECRET.replace("prod.events", "events-ca");

    bench.objects.put(&path, users_secret(&path, &first, &[&root]));
    annotate(&bench, SECRET, ALLOWED_NAMES, "events-node");
    annotate(&bench, SECRET, "kraftlet.dev/ca-input", "events-ca");
    expect(&bench, &created, &[&created, &first]);
    complete_rotation(&bench, SECRET);

    bench.objects.put(&path, users_secret(&path, &second, &[&root]));
    expect(&bench, &first, &[&first, &second]);
    assert_eq!(bench.objects.get(TRUST).unwrap()["data"]["events.roots.pem"], root.certificate);
}

#[test]
fn users_present_secret_ends_the_wait_for_an_old_copy() {
    let [first, second] = [company_ca(), company_ca()];
    let mut bench = start_with(&first, &first);
    let copy = copy_path(SECRET);
    let backup = [SECRET, &copy, TRUST].map(|path| (path, bench.objects.get(path).unwrap()));
    overwrite(&bench, &second, &[]);
    complete_rotation(&bench, &copy);
    expect(&bench, &second, &[&second]);

    bench.kill_signers();
    backup.into_iter().for_each(|(path, object)| bench.objects.put(path, object));
    bench.start_signer("one", FLAGS);
    wait_until_lost(&bench, "prod.events", "CaLost");

    overwrite(&bench, &second, &[]);
    expect(&bench, &second, &[&second]);
}

#[test]
fn rebuilt_copy_retires_the_key_of_an_old_backup() {
    let [first, second] = [company_ca(), company_ca()];
    let mut bench = start_with(&first, &first);
    let copy = copy_path(SECRET);
    let backup = bench.objects.get(&copy).unwrap();
    overwrite(&bench, &second, &[]);
    complete_rotation(&bench, &copy);
    expect(&bench, &second, &[&second]);

    bench.kill_signers();
    bench.objects.put(&copy, backup);
    bench.start_signer("one", FLAGS);
    expect(&bench, &second, &[&second]);

    overwrite(&bench, &first, &[]);
    await_refusal(&bench, "and with it a retired key");
    expect(&bench, &second, &[&second]);
}
