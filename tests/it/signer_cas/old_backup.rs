//! A Secret from before a rotation is restored.

use std::time::{Duration, SystemTime};

use kraftlet::certificates::BundleSource;
use serde_json::json;

use crate::signer_cas::{ARGUMENTS, SECRET, annotate, complete_rotation, confirm, running_cluster, wait_for_leader};
use crate::support::signer_bench::{BUNDLE, TRUST, request};
use crate::support::wait::wait_for;

const STATE: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-state";

/// Returns whether the signer has waited for a confirmation. `remaining` is all that has outlasted the loss.
fn is_noticed_by(remaining: &str) -> bool {
    let (mut bench, first) = running_cluster();
    let old_trust = bench.objects.get(TRUST).unwrap();
    let backup = bench.objects.get(SECRET).unwrap();
    annotate(&bench, SECRET, "kraftlet.dev/rotate", "now");
    complete_rotation(&bench, SECRET);

    let earlier_pod = bench.source(Duration::ZERO);
    earlier_pod.refresh_anchors().unwrap();
    let revision = &bench.objects.get(TRUST).unwrap()["data"]["events.ca-revision"];
    bench.objects.put(STATE, json!({"data": {"events.ca-revision": revision}}));

    bench.kill_signers();
    [TRUST, BUNDLE, STATE].into_iter().filter(|path| *path != remaining).for_each(|path| bench.objects.remove(path));
    if remaining == BUNDLE {
        bench.objects.put(TRUST, old_trust);
    }
    let evidence = bench.objects.get(remaining);
    bench.objects.put(SECRET, backup);
    bench.start_signer("one", ARGUMENTS);
    wait_for_leader(&bench);

    let mut node = bench.source(Duration::ZERO);
    if remaining == "disk" {
        node.ca_revisions = earlier_pod.ca_revisions;
    }
    let fetch = || node.fetch(&request(), SystemTime::now());
    let Err(refusal) = fetch().map_err(|error| kraftlet::base::error_chain(&error)) else { return false };
    assert!(refusal.ends_with("[CaLost]") && refusal.contains(first.anchors()[0].subject()), "{refusal}");
    assert_eq!(bench.objects.get(remaining), evidence);
    assert_eq!(bench.fetch_error(), refusal, "a node without a note waits too");

    confirm(&bench, &refusal);
    assert_eq!(wait_for("a certificate", || fetch().ok()).anchors(), first.anchors());
    true
}

#[test]
fn retired_ca_waits_if_anything_shows_a_later_one() {
    assert_eq!([TRUST, BUNDLE, STATE, "disk", "nothing"].map(is_noticed_by), [true, true, true, true, false]);
}

#[test]
fn newer_backup_ends_the_wait() {
    let (bench, first) = running_cluster();
    let old = bench.objects.get(SECRET).unwrap();
    annotate(&bench, SECRET, "kraftlet.dev/rotate", "now");
    complete_rotation(&bench, SECRET);
    let second = bench.fetch().unwrap();
    let newer = bench.objects.get(SECRET).unwrap();
    assert_ne!(first.anchors(), second.anchors());

    bench.objects.put(SECRET, old);
    crate::signer_cas::wait_until_lost(&bench, "prod.events", "CaLost");

    bench.objects.put(SECRET, newer);
    assert_eq!(bench.fetch().unwrap().anchors(), second.anchors());
}
