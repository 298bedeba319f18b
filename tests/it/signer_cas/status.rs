//! What the signer reports about its CAs, and what `doctor` makes of it.

use std::fs;
use std::time::{Duration, SystemTime};

use kraftlet::certificates::{BundleSource, CaLocation, ca_expiry};
use kraftlet::state::PublishedCaStatus;
use rcgen::{Issuer, KeyPair};
use serde_json::{Value, json};

use crate::doctor_pods::dependencies::cluster_with_signer;
use crate::signer_cas::tenant::{FIRST_ID, OTHER_ID, start_in_new_namespace};
use crate::signer_cas::users_secret::{FLAGS, expect, issued_by, self_signed, store_issuer};
use crate::signer_cas::{SECRET, TestCa, certificates, publish, secret};
use crate::support::aged_ca::aged_ca;
use crate::support::installation::DAY;
use crate::support::plugin::{PROXY_SCRIPT, run_plugin};
use crate::support::signer_bench::{SignerTestBench, TRUST};
use crate::support::wait::wait_for;

pub(super) fn status(bench: &SignerTestBench) -> PublishedCaStatus {
    let data = bench.objects.get(TRUST).map(|trust| serde_json::from_value(trust["data"].clone()).unwrap());
    PublishedCaStatus::read(&data.unwrap_or_default(), "events")
}

pub(super) fn finding(bench: &SignerTestBench, reason: &str) -> Value {
    wait_for(reason, || status(bench).conditions.into_iter().find(|one| one.reason.as_str() == reason));
    let cluster = cluster_with_signer();
    cluster.objects.put(TRUST, bench.objects.get(TRUST).unwrap());
    let (code, printed, _) = run_plugin(&cluster, PROXY_SCRIPT, "doctor -o json");
    assert_eq!(code, 0, "{printed}");
    let report: Value = serde_json::from_str(&printed).unwrap();
    let found = report["findings"].as_array().unwrap().iter().find(|one| one["reason"] == reason);
    found.unwrap_or_else(|| panic!("{printed}")).clone()
}

/// The deadline in the metrics, rounded to days from now.
fn days_until(bench: &SignerTestBench, reason: &str) -> Option<u64> {
    let sample = format!("kraftlet_signer_ca_deadline_timestamp_seconds{{ca=\"prod.events\",reason=\"{reason}\"}} ");
    let seconds = bench.metrics().lines().find_map(|line| line.strip_prefix(&sample)?.parse().ok())?;
    let left = (SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)).duration_since(SystemTime::now()).unwrap();
    Some((left + DAY / 2).as_secs() / DAY.as_secs())
}

#[test]
fn unrequested_rotation_waits_a_year_unless_the_flag_is_set() {
    for (flags, want) in [(&["--ca-namespace=cas"][..], 365), (&["--ca-namespace=cas", "--trust-first=1d"], 1)] {
        let bench = SignerTestBench::start(flags);
        let key = KeyPair::generate().unwrap();
        let certificate = aged_ca("old", 2921, 730).self_signed(&key).unwrap().pem();
        bench.objects.put(SECRET, TestCa { certificate, key: key.serialize_pem() }.format_2_secret(SECRET));
        assert_eq!(wait_for("the metric", || days_until(&bench, "CaRotationUnfinished")), want);
        assert!(finding(&bench, "CaRotationUnfinished")["cause"].as_str().unwrap().contains("copied truststore"));
        assert_eq!(status(&bench).leaves_end_within_days, None, "an earlier release has created this CA");
        // This is how `rotate-ca` ends the wait.
        bench.objects.edit(SECRET, |secret| {
            secret["metadata"]["annotations"]["kraftlet.dev/next-trusted-since"] = json!("2000-01-01T00:00:00Z");
        });
        wait_for("the end of the metric", || (!bench.metrics().contains("CaRotationUnfinished")).then_some(()));
    }
}

#[test]
fn rotation_of_the_command_waits_a_year_unless_it_locks_out() {
    for (order, want) in [("wait-for-clients", 365), ("lock-out", 1), ("now", 1)] {
        let bench = SignerTestBench::start(&["--ca-namespace=cas"]);
        let key = KeyPair::generate().unwrap();
        let certificate = aged_ca("old", 10, 3640).self_signed(&key).unwrap().pem();
        let mut stored = TestCa { certificate, key: key.serialize_pem() }.format_2_secret(SECRET);
        stored["metadata"]["annotations"]["kraftlet.dev/rotate"] = json!(order);
        bench.objects.put(SECRET, stored);
        let signs_at = wait_for("the next CA", || status(&bench).succession?.next_signs_at);
        let left = signs_at.duration_since(SystemTime::now()).unwrap();
        assert_eq!((left + DAY / 2).as_secs() / DAY.as_secs(), want, "{order}");
    }
}

#[test]
fn root_that_only_clients_get_is_reported_by_all() {
    let bench = SignerTestBench::start(&["--ca-namespace=cas", "--allowed-name=prod.events=events-node"]);
    let root_key = KeyPair::generate().unwrap();
    let params = aged_ca("root", 1000, 29);
    let root = params.self_signed(&root_key).unwrap().pem();
    let key = KeyPair::generate().unwrap();
    let issuer = aged_ca("issuer", 1, 1000).signed_by(&key, &Issuer::new(params, root_key)).unwrap().pem();
    let mut stored =
        secret(SECRET, &[("tls.crt", &issuer), ("tls.key", &key.serialize_pem()), ("client-roots.crt", &root)]);
    stored["metadata"]["labels"] = json!({"kraftlet.dev/component": "signer-ca"});
    bench.objects.put(SECRET, stored);
    assert_eq!(wait_for("the metric", || days_until(&bench, "CertificateExpiresSoon")), 29);
    fs::create_dir_all(bench.home.path().join("stores")).unwrap();
    let bundle = bench.fetch().unwrap();
    assert_eq!(bundle.anchors().len(), 1, "nodes must not trust the root");
    let roots = bench.source(Duration::ZERO).client_roots();
    let of_agent = ca_expiry(&bundle, &roots, CaLocation::Signer, SystemTime::now()).unwrap().message;
    assert!(of_agent.as_str().starts_with("the CA CN=root expires at "), "{of_agent}");
    assert_eq!(finding(&bench, "CertificateExpiresSoon")["cause"], of_agent.as_str());
    assert_eq!(status(&bench).leaves_end_within_days, None);
    bench.objects.remove(SECRET);
    wait_for("the end of the metric", || days_until(&bench, "CertificateExpiresSoon").is_none().then_some(()));
}

#[test]
fn policy_has_the_flags_of_the_installation() {
    let bench = SignerTestBench::start(&["--allowed-name=prod.events=a.test", "--max-client-lifetime=500d"]);
    bench.fetch().unwrap();
    assert_eq!(status(&bench).leaves_end_within_days, Some(501));
    assert_eq!(status(&bench).conditions, []);
    let cluster = cluster_with_signer();
    cluster.objects.put(TRUST, bench.objects.get(TRUST).unwrap());
    let (_, printed, _) = run_plugin(&cluster, PROXY_SCRIPT, "signer policy");
    assert!(printed.contains("\nother names  a.test\n"), "{printed}");
}

#[test]
fn command_of_doctor_brings_back_a_ca_that_was_set_aside() {
    let mut bench = SignerTestBench::start(&["--ca-namespace=cas"]);
    let first = start_in_new_namespace(&bench, "n-1", FIRST_ID);
    assert_ne!(start_in_new_namespace(&bench, "n-2", OTHER_ID), first);
    let found = finding(&bench, "CaSetAside");
    bench.kill_signers();
    bench.objects.remove(TRUST);
    bench.start_signer("one", &["--ca-namespace=cas"]);
    assert_eq!(finding(&bench, "CaSetAside"), found, "another process finds the Secret too");
    let command = "kubectl annotate secret prod.events -n cas kraftlet.dev/restore=";
    let name = found["cause"].as_str().unwrap().split_once(command).unwrap().1.split(';').next();
    bench.objects.edit(SECRET, |secret| secret["metadata"]["annotations"]["kraftlet.dev/restore"] = json!(name));
    bench.log_line("CaRestored");
    assert_eq!(bench.fetch().unwrap().anchors(), first);
}

/// 0.4.0 has kept no record of the leaves of a user's CA.
#[test]
fn long_wait_shows_in_status_doctor_and_metrics() {
    let root = self_signed(&aged_ca("root", 1, 3650));
    let [first, second] = ["first", "second"].map(|name| issued_by(&root, &aged_ca(name, 1, 1825)));
    let mut bench = SignerTestBench::without_signer();
    publish(&bench, &first.certificate);
    store_issuer(&bench, &first, &[&root]);
    bench.start_signer("one", FLAGS);
    expect(&bench, &first, &[&first]);

    store_issuer(&bench, &second, &[&root]);
    assert_eq!(wait_for("the metric", || days_until(&bench, "CaRotationUnfinished")), 365);
    let cause = finding(&bench, "CaRotationUnfinished")["cause"].to_string();
    assert!(
        cause.contains("because clients") && cause.contains("to finish sooner, run kubectl kraftlet rotate-ca"),
        "{cause}"
    );

    let cluster = cluster_with_signer();
    cluster.objects.put(TRUST, bench.objects.get(TRUST).unwrap());
    let json: Value = serde_json::from_str(&run_plugin(&cluster, PROXY_SCRIPT, "status -o json").1).unwrap();
    let date = json["ca"]["nextSignsAt"].as_str().unwrap();
    assert!(cause.contains(date), "{date} in {cause}");

    let (_, table, _) = run_plugin(&cluster, PROXY_SCRIPT, "status");
    for (ca, signs) in [(&first, "now".to_owned()), (&second, format!("from {date}"))] {
        let row = format!("{}  {signs}", certificates(&ca.certificate)[0].fingerprint().short());
        assert!(table.contains(&row), "{row} in {table}");
    }
}
