//! The owner of a CA deletes its key.

use crate::signer_cas::loss::{lose_ca, order};
use crate::signer_cas::users_secret::{FLAGS, await_refusal, await_signing, company_ca, expect, overwrite, start_with};
use crate::signer_cas::{
    SECRET, annotate, assert_refused, copy_path, end_stage, published, wait_until_lost, wait_until_none_is_lost,
};

#[test]
fn key_that_is_deleted_everywhere_does_not_return() {
    let [first, second] = [company_ca(), company_ca()];
    let bench = start_with(&first, &first);
    lose_ca(&bench);
    bench.objects.remove(&copy_path(SECRET));

    overwrite(&bench, &second, &[]);
    expect(&bench, &second, &[&second]);

    overwrite(&bench, &first, &[]);
    await_refusal(&bench, "and with it a retired key");
}

#[test]
fn order_removes_the_users_key_from_the_copy() {
    let first = company_ca();
    let bench = start_with(&first, &first);
    lose_ca(&bench);
    bench.objects.put(SECRET, order(SECRET, &published(&bench)));
    let ordered = bench.fetch().unwrap();
    assert!(bench.objects.get(&copy_path(SECRET)).unwrap()["data"]["tls.key"].is_null());

    overwrite(&bench, &first, &[]);
    await_refusal(&bench, "and with it a retired key");
    assert_eq!(bench.fetch().unwrap().anchors(), ordered.anchors());
}

#[test]
fn copy_without_its_input_signs_only_for_rotate_ca() {
    let [first, second] = [company_ca(), company_ca()];
    let bench = start_with(&first, &first);
    let copy = copy_path(SECRET);
    overwrite(&bench, &second, &[]);
    end_stage(&bench, &copy, "kraftlet.dev/next-trusted-since");
    lose_ca(&bench);

    annotate(&bench, &copy, "kraftlet.dev/completing-until", "2100-01-01T00:00:00Z");
    wait_until_none_is_lost(&bench);
    end_stage(&bench, &copy, "kraftlet.dev/old-until");
    expect(&bench, &second, &[&second]);

    annotate(&bench, &copy, "kraftlet.dev/completing-until", "2000-01-01T00:00:00Z");
    wait_until_lost(&bench, "prod.events", "CaLost");
    assert_refused(&bench, "CaLost");
}

#[test]
fn key_that_is_deleted_while_no_signer_runs_is_retired() {
    let [first, second] = [company_ca(), company_ca()];
    let mut bench = start_with(&first, &first);
    bench.kill_signers();
    bench.objects.remove(&copy_path(SECRET));
    overwrite(&bench, &second, &[]);
    bench.start_signer("one", FLAGS);
    expect(&bench, &second, &[&second]);

    overwrite(&bench, &first, &[]);
    await_refusal(&bench, "and with it a retired key");
}

#[test]
fn copy_that_is_deleted_in_stage_1_locks_out_no_leaf() {
    let [first, second] = [company_ca(), company_ca()];
    let bench = start_with(&first, &first);
    overwrite(&bench, &second, &[]);
    expect(&bench, &first, &[&first, &second]);

    bench.objects.remove(&copy_path(SECRET));
    await_signing(&bench, &second);
    expect(&bench, &second, &[&first, &second]);
}
