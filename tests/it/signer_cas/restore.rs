//! After the loss of Kubernetes, a tool issues a new CA before the backup is restored.

use serde_json::{Value, json};

use crate::signer_cas::users_secret::{
    FLAGS, await_refusal, await_signing, company_ca, expect, overwrite, self_signed, start_with,
};
use crate::signer_cas::{
    SECRET, TestCa, assert_refused, complete_rotation, confirm, copy_path, end_stage, wait_until_lost,
};
use crate::support::aged_ca::aged_ca;
use crate::support::signer_bench::{SignerTestBench, TRUST};
use crate::support::wait::wait_for;

struct Backup {
    retired: TestCa,
    ca: TestCa,
    copy: Value,
    /// From the last stage of that rotation.
    earlier_copy: Value,
    revision: Value,
}

impl Backup {
    fn after_a_rotation() -> Self {
        let [retired, ca] = [60, 30].map(|age| self_signed(&aged_ca("company", age, 60)));
        let bench = start_with(&retired, &retired);
        overwrite(&bench, &ca, &[]);
        end_stage(&bench, &copy_path(SECRET), "kraftlet.dev/next-trusted-since");
        let earlier_copy = bench.objects.get(&copy_path(SECRET)).unwrap();
        end_stage(&bench, &copy_path(SECRET), "kraftlet.dev/old-until");
        expect(&bench, &ca, &[&ca]);

        let revision = bench.objects.get(TRUST).unwrap()["data"]["events.ca-revision"].clone();
        Self { retired, ca, copy: bench.objects.get(&copy_path(SECRET)).unwrap(), earlier_copy, revision }
    }

    fn restore_copy(&self, bench: &SignerTestBench) {
        bench.objects.put(&copy_path(SECRET), self.copy.clone());
    }

    /// A running signer with this CA, and a cluster that shows that it has run before.
    fn restore_only_state(&self, ca: &TestCa) -> SignerTestBench {
        let bench = SignerTestBench::start(FLAGS);
        let state = json!({"data": {"events.ca-revision": self.revision}});
        bench.objects.put("/api/v1/namespaces/prod/configmaps/kraftlet-state", state);
        overwrite(&bench, ca, &[]);
        await_signing(&bench, ca);
        bench
    }

    fn expect_stages_to(&self, bench: &SignerTestBench, new: &TestCa) {
        expect(bench, &self.ca, &[&self.ca, new]);
        overwrite(bench, &self.retired, &[]);
        await_refusal(bench, "and with it a retired key");

        complete_rotation(bench, &copy_path(SECRET));
        expect(bench, new, &[new]);
    }
}

#[test]
fn restored_copy_takes_the_new_ca_through_the_stages() {
    let backup = Backup::after_a_rotation();
    let new = company_ca();
    let mut bench = SignerTestBench::without_signer();
    overwrite(&bench, &new, &[]);
    backup.restore_copy(&bench);

    bench.start_signer("one", FLAGS);
    backup.expect_stages_to(&bench, &new);
}

#[test]
fn nodes_wait_for_the_copy_if_the_signer_is_first_too() {
    let backup = Backup::after_a_rotation();
    let new = company_ca();
    for is_restarted in [false, true] {
        let mut bench = backup.restore_only_state(&new);
        assert!(assert_refused(&bench, "CaLost").contains("restore the signer's copy"));

        if is_restarted {
            bench.kill_signers();
            backup.restore_copy(&bench);
            bench.start_signer("one", FLAGS);
        } else {
            backup.restore_copy(&bench);
        }
        backup.expect_stages_to(&bench, &new);
    }
}

#[test]
fn without_a_backup_the_new_ca_signs_when_confirmed() {
    let new = company_ca();
    let bench = Backup::after_a_rotation().restore_only_state(&new);
    confirm(&bench, &assert_refused(&bench, "CaLost"));
    expect(&bench, &new, &[&new]);
}

#[test]
fn copy_that_comes_after_the_first_leaf_needs_a_confirmation() {
    let backup = Backup::after_a_rotation();
    let new = company_ca();
    let bench = start_with(&new, &new);
    let is_counted = || !bench.objects.get(TRUST).unwrap()["data"]["events.ca-revision"].to_string().contains("\"1.0.");
    wait_for("the revision", || is_counted().then_some(()));

    backup.restore_copy(&bench);
    wait_until_lost(&bench, "prod.events", "CaLost");
    confirm(&bench, &assert_refused(&bench, "CaLost"));
    backup.expect_stages_to(&bench, &new);
}

#[test]
fn same_ca_without_its_copy_is_waited_for() {
    let backup = Backup::after_a_rotation();
    let bench = backup.restore_only_state(&backup.ca);
    expect(&bench, &backup.ca, &[&backup.ca]);

    let new = company_ca();
    overwrite(&bench, &new, &[]);
    expect(&bench, &backup.ca, &[&backup.ca, &new]);
    assert!(bench.metrics().contains("CaRotationUnfinished"), "clients may have certificates of the restored CA");
}

#[test]
fn owner_decides_about_a_backup_that_misses_a_step() {
    let backup = Backup::after_a_rotation();
    let new = company_ca();
    for is_confirmed in [true, false] {
        let bench = backup.restore_only_state(&new);
        bench.objects.put(&copy_path(SECRET), backup.earlier_copy.clone());
        await_signing(&bench, &backup.ca);
        let refusal = assert_refused(&bench, "CaLost");

        if is_confirmed {
            confirm(&bench, &refusal);
            expect(&bench, &backup.ca, &[&backup.retired, &backup.ca, &new]);
        } else {
            bench.objects.remove(&copy_path(SECRET));
            expect(&bench, &new, &[&new]);
        }
    }
}
