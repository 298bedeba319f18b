//! The signer tries a user's CA before it signs with it. `java/ca-oracle` compares the trial with OpenSSL and Java.

use kraftlet::state::{CaOwner, first_copy, parse_input};
use rcgen::{BasicConstraints, CertificateParams, GeneralSubtree, IsCa, NameConstraints};
use serde_json::json;

use crate::signer_cas::status::{finding, status};
use crate::signer_cas::users_secret::{
    ALLOWED_NAMES, FLAGS, await_refusal, await_signing, company_ca, expect, issued_by, issuer_below, overwrite,
    self_signed, start_with, store_issuer, users_secret,
};
use crate::signer_cas::{SECRET, TestCa, annotate, assert_refused, complete_rotation, copy_path, end_stage, publish};
use crate::support::aged_ca::aged_ca;
use crate::support::signer_bench::{CONFIG_MAP, SETTINGS, SignerTestBench, TRUST};
use crate::support::wait::wait_for;

pub(super) fn limited_to(domain: &str) -> TestCa {
    self_signed(&permitting(domain))
}

pub(super) fn permitting(domain: &str) -> CertificateParams {
    let mut params = aged_ca("limited", 1, 89);
    let permitted_subtrees = vec![GeneralSubtree::DnsName(domain.to_owned())];
    params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    params
}

pub(super) fn without_room_below(root: &TestCa) -> TestCa {
    let mut params = aged_ca("issuing", 1, 89);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    issued_by(root, &params)
}

fn set_cluster_domain(bench: &SignerTestBench, domain: &str) {
    let settings = format!("{SETTINGS}clusterDomain: {domain}\n");
    bench.objects.edit(CONFIG_MAP, |config_map| config_map["data"]["cluster.yaml"] = json!(settings));
}

fn add_name(bench: &SignerTestBench, name: &str) {
    let settings = SETTINGS.replace("lifetime: 2h", &format!("lifetime: 2h, names: ['{name}']"));
    bench.objects.edit(CONFIG_MAP, |config_map| config_map["data"]["cluster.yaml"] = json!(settings));
}

/// The signer starts with a CA that an earlier release has published without a trial.
pub(super) fn upgrade_with(ca: &TestCa, above: &[&TestCa]) -> SignerTestBench {
    let mut bench = SignerTestBench::without_signer();
    store_issuer(&bench, ca, above);
    publish(&bench, &ca.certificate);
    bench.start_signer("one", FLAGS);
    bench
}

#[test]
fn next_ca_that_fails_changes_nothing() {
    let root = company_ca();
    let first = issuer_below(&root);
    let issuing = without_room_below(&root);
    let limited = limited_to("example.com");
    let bench = SignerTestBench::start(FLAGS);
    store_issuer(&bench, &first, &[&root]);
    expect(&bench, &first, &[&first]);
    let stored = || {
        let trust = bench.objects.get(TRUST).unwrap()["data"]["events.truststore.pem"].clone();
        (bench.objects.get(&copy_path(SECRET)).unwrap()["data"].clone(), trust)
    };
    let before = stored();

    for (ca, above, cause) in [
        (&limited, vec![], "cannot sign for the nodes"),
        (&issuer_below(&issuing), vec![&issuing, &root], "pathlen:0"),
        (&issuer_below(&limited), vec![&limited], "do not allow the DNS name \"kafka-0."),
        (&issuer_below(&root), vec![], "the certificate of CN=company is missing"),
        (&issuer_below(&company_ca()), vec![&root], "was not made with the key of"),
        (&first, vec![], "the certificate of CN=company is missing"),
    ] {
        store_issuer(&bench, ca, &above);
        await_refusal(&bench, cause);
        assert_eq!(stored(), before, "{cause}");
    }
    expect(&bench, &first, &[&first]);
}

#[test]
fn first_ca_is_tried_with_the_names_of_the_settings() {
    let bench = SignerTestBench::start(FLAGS);
    set_cluster_domain(&bench, "corp.example");
    overwrite(&bench, &limited_to("example.com"), &[]);
    let refusal = assert_refused(&bench, "ChainNotVerified");
    assert!(refusal.contains("name constraints") && refusal.contains("corp.example"), "{refusal}");
    assert_eq!([TRUST, &copy_path(SECRET)].map(|path| bench.objects.get(path)), [None, None]);

    let fitting = limited_to("corp.example");
    overwrite(&bench, &fitting, &[]);
    expect(&bench, &fitting, &[&fitting]);
}

#[test]
fn next_ca_is_tried_again_before_it_signs() {
    let [first, second, third] = [company_ca(), limited_to("cluster.local"), company_ca()];
    let mut bench = start_with(&first, &first);
    overwrite(&bench, &second, &[]);
    expect(&bench, &first, &[&first, &second]);
    set_cluster_domain(&bench, "corp.example");
    bench.fetch().unwrap();

    // The next leader has only the recorded names.
    bench.kill_signers();
    annotate(&bench, &copy_path(SECRET), "kraftlet.dev/next-trusted-since", "2000-01-01T00:00:00Z");
    bench.start_signer("one", FLAGS);
    await_refusal(&bench, "name constraints");
    expect(&bench, &first, &[&first, &second]);
    assert_eq!(status(&bench).succession.unwrap().next_signs_at, None);

    overwrite(&bench, &third, &[]);
    expect(&bench, &first, &[&first, &third]);
}

#[test]
fn successor_of_a_ca_that_cannot_sign_does_not_wait() {
    let [broken, good] = [limited_to("example.com"), company_ca()];
    let mut bench = SignerTestBench::without_signer();
    let owner = CaOwner::from_secret_name("prod.events").unwrap();
    let input = parse_input(&owner, &serde_json::from_value(users_secret(SECRET, &broken, &[])).unwrap()).unwrap();
    bench.objects.put(&copy_path(SECRET), json!(first_copy("cas", &owner, &input)));
    annotate(&bench, &copy_path(SECRET), "kraftlet.dev/leaves-until", "2100-01-01T00:00:00Z");
    overwrite(&bench, &broken, &[]);
    publish(&bench, &broken.certificate);

    bench.start_signer("one", FLAGS);
    assert_refused(&bench, "ChainNotVerified");
    let is_reported = || status(&bench).conditions.iter().any(|one| one.reason.as_str() == "CaCertificateInvalid");
    wait_for("the condition", || is_reported().then_some(()));

    overwrite(&bench, &good, &[]);
    expect(&bench, &good, &[&broken, &good]);
}

#[test]
fn ca_that_clients_cannot_verify_keeps_signing() {
    let root = company_ca();
    let issuing = without_room_below(&root);
    let [first, second] = [issuer_below(&issuing), issuer_below(&root)];
    let bench = upgrade_with(&first, &[&issuing, &root]);
    expect(&bench, &first, &[&first]);
    assert!(finding(&bench, "ChainNotVerified")["cause"].to_string().contains("pathlen:0"));

    store_issuer(&bench, &second, &[&root]);
    expect(&bench, &first, &[&first, &second]);
    store_issuer(&bench, &first, &[&issuing, &root]);
    expect(&bench, &first, &[&first]);
}

#[test]
fn cluster_that_runs_without_a_root_can_renew_its_ca() {
    let root = company_ca();
    let [first, second] = [issuer_below(&root), issuer_below(&root)];
    let bench = upgrade_with(&first, &[]);
    expect(&bench, &first, &[&first]);

    store_issuer(&bench, &second, &[]);
    complete_rotation(&bench, &copy_path(SECRET));
    expect(&bench, &second, &[&second]);
    assert!(finding(&bench, "ChainNotVerified")["cause"].to_string().contains("is missing"));
}

#[test]
fn ca_is_waited_for_only_if_leaves_exist() {
    let [unused, first, second, third] = [(); 4].map(|()| company_ca());
    let bench = SignerTestBench::start(FLAGS);
    overwrite(&bench, &unused, &[]);
    await_signing(&bench, &unused);
    overwrite(&bench, &first, &[]);
    expect(&bench, &first, &[&unused, &first]);

    // The second CA signs nothing either, but the node has a leaf of the first, and does not trust the third yet.
    overwrite(&bench, &second, &[]);
    end_stage(&bench, &copy_path(SECRET), "kraftlet.dev/next-trusted-since");
    overwrite(&bench, &third, &[]);
    expect(&bench, &second, &[&unused, &first, &second, &third]);
}

#[test]
fn name_of_a_machine_is_tried_too() {
    let first = company_ca();
    let bench = SignerTestBench::start(&["--ca-namespace=cas", "--allowed-name=prod.events=.example.com"]);
    add_name(&bench, "{nodeName}.example.com");
    overwrite(&bench, &first, &[]);
    expect(&bench, &first, &[&first]);

    overwrite(&bench, &limited_to("cluster.local"), &[]);
    await_refusal(&bench, "machine-1.example.com");
}

#[test]
fn mistyped_name_ends_no_stage() {
    let [first, second] = [limited_to("cluster.local"), company_ca()];
    let bench = start_with(&first, &first);
    overwrite(&bench, &second, &[]);
    expect(&bench, &first, &[&first, &second]);

    add_name(&bench, "kafka.exmaple.com");
    assert_refused(&bench, "NameNotPermitted");
    set_cluster_domain(&bench, "cluster.local");
    expect(&bench, &first, &[&first, &second]);
}

#[test]
fn no_key_is_given_up_for_a_guessed_name() {
    let [first, second] = [company_ca(), limited_to("cluster.local")];
    for (domain, signing) in [("corp.example", &first), ("cluster.local", &second)] {
        let bench = upgrade_with(&first, &[]);
        set_cluster_domain(&bench, domain);
        await_signing(&bench, &first);
        overwrite(&bench, &second, &[]);
        let planned = wait_for("the date", || status(&bench).succession?.next_signs_at);

        annotate(&bench, &copy_path(SECRET), "kraftlet.dev/next-trusted-since", "2000-01-01T00:00:00Z");
        wait_for("the end of the wait", || (status(&bench).succession?.next_signs_at != Some(planned)).then_some(()));
        expect(&bench, signing, &[&first, &second]);
    }
}

#[test]
fn constraints_below_a_trusted_root_apply_to_all_names() {
    let root = company_ca();
    let first = issuer_below(&root);
    let [second, third] = [(); 2].map(|()| issued_by(&root, &permitting("cluster.local")));
    let mut bench = SignerTestBench::without_signer();
    overwrite(&bench, &first, &[&root]);
    publish(&bench, &root.certificate);
    bench.start_signer("one", FLAGS);
    await_signing(&bench, &first);

    overwrite(&bench, &second, &[&root]);
    await_refusal(&bench, "no node has sent its names yet");
    expect(&bench, &second, &[&root]);

    let mut with_client = users_secret(SECRET, &third, &[&root]);
    with_client["metadata"]["annotations"][ALLOWED_NAMES] = json!("events-node prod.shop");
    bench.objects.put(SECRET, with_client);
    await_refusal(&bench, "the nodes refuse the client prod.shop");

    annotate(&bench, SECRET, "kraftlet.dev/anchors", "issuer");
    complete_rotation(&bench, &copy_path(SECRET));
    expect(&bench, &third, &[&third]);
}
