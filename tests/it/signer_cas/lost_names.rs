//! `rotate-ca` announces the names that the signer then leaves out, and its advice keeps them.

use std::collections::BTreeSet;

use serde_json::json;

use crate::rotate_ca::cluster_of_signer;
use crate::signer_cas::status::status;
use crate::signer_cas::trial::limited_to;
use crate::signer_cas::users_secret::{ALLOWED_NAMES, await_signing, company_ca, start_with_signers_ca, users_secret};
use crate::signer_cas::{SECRET, TestCa, annotate, complete_rotation, confirm};
use crate::support::plugin::{PROXY_SCRIPT, run_plugin};
use crate::support::signer_bench::{CONFIG_MAP, SETTINGS, SignerTestBench, TRUST};
use crate::support::wait::wait_for;

const INPUT: &str = "/api/v1/namespaces/cas/secrets/own";

fn start(next: &TestCa, names: &str) -> SignerTestBench {
    let (bench, _) = start_with_signers_ca();
    set_names(&bench, names);
    annotate(&bench, SECRET, ALLOWED_NAMES, "events-node");
    bench.objects.put(INPUT, users_secret(INPUT, next, &[]));
    bench
}

fn set_names(bench: &SignerTestBench, names: &str) {
    let settings = SETTINGS.replace("2h", &format!("2h, names: [{names}]")) + "bootstrapService: events-bootstrap\n";
    bench.objects.edit(CONFIG_MAP, |config_map| config_map["data"]["cluster.yaml"] = json!(settings));
}

/// Runs the command on a copy of the signer's objects.
fn rotate_ca(bench: &SignerTestBench, flags: &str, want_code: i32) -> String {
    let cluster = cluster_of_signer();
    for path in [SECRET, INPUT, TRUST, CONFIG_MAP] {
        cluster.objects.put(path.trim_end_matches("-settings"), bench.objects.get(path).unwrap());
    }
    let (code, printed, failed) = run_plugin(&cluster, PROXY_SCRIPT, &format!("rotate-ca {flags}"));
    assert_eq!(code, want_code, "{printed}{failed}");
    printed + &failed
}

fn announced(printed: &str) -> BTreeSet<String> {
    let lines = printed.lines().filter_map(|line| line.split_once("lose these names: "));
    lines.flat_map(|(_, names)| names.split(' ')).map(str::to_owned).collect()
}

fn signed(bench: &SignerTestBench) -> BTreeSet<String> {
    bench.fetch().unwrap().leaf().dns_names().iter().map(ToString::to_string).collect()
}

/// Returns the names that the node has lost.
fn rotate(bench: &SignerTestBench, next: &TestCa) -> BTreeSet<String> {
    let before = signed(bench);
    let of_dry_run = announced(&rotate_ca(bench, "--to own --dry-run", 0));

    annotate(bench, SECRET, "kraftlet.dev/ca-input", "own");
    wait_for("the next CA", || status(bench).succession?.next_signs_at);
    assert_eq!(announced(&rotate_ca(bench, "--dry-run", 0)), of_dry_run);

    complete_rotation(bench, SECRET);
    await_signing(bench, next);
    assert_eq!(&before - &signed(bench), of_dry_run);
    of_dry_run
}

#[test]
fn short_names_are_announced() {
    let next = company_ca();
    let bench = start(&next, "");
    let printed = rotate_ca(&bench, "--to own --timeout 5s", 1);
    assert!(announced(&printed).contains("events-bootstrap"), "{printed}");
    assert_eq!(rotate(&bench, &next), announced(&printed));
}

#[test]
fn printed_commands_keep_all_names() {
    let next = company_ca();
    let bench = start(&next, "'{pod}'");
    let refusal = rotate_ca(&bench, "--to own", 2);
    assert!(refusal.contains("names kafka-0;") && refusal.contains("[NameNotPermitted]"), "{refusal}");

    confirm(&bench, &refusal);
    confirm(&bench, &rotate_ca(&bench, "--to own --dry-run", 0));
    assert_eq!(rotate(&bench, &next), BTreeSet::new());
}

#[test]
fn name_below_constraints_is_kept_by_the_settings() {
    let full_name = "events.prod.svc.cluster.local";
    let next = limited_to("cluster.local");
    let bench = start(&next, "");
    let printed = rotate_ca(&bench, "--to own --dry-run", 0);
    assert!(announced(&printed).contains(full_name) && printed.contains(".names in the settings"), "{printed}");

    confirm(&bench, &printed);
    set_names(&bench, full_name);
    let lost = rotate(&bench, &next);
    assert!(lost.contains("events-bootstrap.prod.svc") && !lost.contains(full_name), "{lost:?}");
}
