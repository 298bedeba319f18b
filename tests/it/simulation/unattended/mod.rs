//! Twelve years in which no person looks after the certificates, with one cluster for each way in which they can end.
//!
//! Certificates, decisions and metrics are the product's own. The loops around them, Kafka, the kubelet and cert-manager
//! are stand-ins. A history ends when its nodes fail. The tests here check the lists, and write the metrics of
//! each day as tests for promtool. The case `source/twelve-years` of e2e runs those with the real alert rules.

mod source;
mod node;
mod revocations;
mod history;
mod promtool_tests;

use std::time::{Duration, SystemTime};

use kraftlet::certificates::CaLocation;
use kraftlet::state::TrustFirst;

use super::{SeededRandom, seeds};
use history::{ClusterHistory, ClusterPlan, ExpectedAlert};
use revocations::simulate_revocations;
use source::SourcePlan;

const DAY: Duration = Duration::from_hours(24);
const YEAR: u32 = 365;
const TWELVE_YEARS: u32 = 12 * YEAR;

const DEFAULT_SIGNER: SourcePlan = signer(10 * YEAR, 80);

/// Prometheus gets one sample a day, so an alert can be up to a day late, and another day for its `for`.
const CA_ALERT: ExpectedAlert = ExpectedAlert { name: "KraftletCaExpiresSoon", days_before: 30..=31 };

/// Day 0 is 2027-01-01.
fn day(number: u32) -> SystemTime {
    SystemTime::UNIX_EPOCH + DAY * (20_819 + number)
}

const fn signer(ca_days: u32, renew_percent: u64) -> SourcePlan {
    SourcePlan::Signer { ca_days, renew_percent, trusted_first: TrustFirst::AtLeast(DAY) }
}

fn rotation_alert(days: u32) -> ExpectedAlert {
    ExpectedAlert { name: "KraftletCaRotationScheduled", days_before: days - 2..=days + 1 }
}

fn plans(seed: u64) -> Vec<ClusterPlan> {
    let mut random = SeededRandom::new(seed, 0);
    let mut some_years = || u32::try_from(random.between(400, 1500)).unwrap();
    let long = 20 * YEAR;
    let company = |root_days, issuer_days| SourcePlan::SignerWithUsersCa { root_days, issuer_days };
    let external = |root_days, issuer_days| SourcePlan::External { root_days, issuer_days, is_ca_renewed: false };
    let signer_alert = ExpectedAlert { name: "KraftletSignerCaExpiresSoon", days_before: 29..=31 };
    let leaf_alert = ExpectedAlert { name: "KraftletLeafExpiresSoon", days_before: 12..=15 };
    let in_proportion = ExpectedAlert { days_before: 12..=13, ..CA_ALERT };
    let renewed = SourcePlan::External { root_days: 2 * YEAR, issuer_days: 2 * YEAR, is_ca_renewed: true };
    let plan = ClusterPlan::new;
    vec![
        plan("default", DEFAULT_SIGNER, CaLocation::Signer, Some(rotation_alert(YEAR))),
        plan("yearly-ca", signer(YEAR, 80), CaLocation::Signer, Some(rotation_alert(36))),
        plan("frequent-rotation", signer(800, 25), CaLocation::Signer, Some(rotation_alert(100))),
        plan("company-issuer", company(long, some_years()), CaLocation::Signer, Some(CA_ALERT)),
        plan("company-root", company(some_years(), long), CaLocation::Signer, Some(CA_ALERT)),
        ClusterPlan {
            is_mounted: true,
            ..plan("pod-certificate", company(some_years(), long), CaLocation::Signer, Some(signer_alert))
        },
        plan("local-ca", SourcePlan::LocalCa, CaLocation::LocalFolder, Some(CA_ALERT)),
        plan("mounted-issuer", external(long, some_years()), CaLocation::Files, Some(CA_ALERT)),
        plan("mounted-root", external(some_years(), long), CaLocation::Files, Some(CA_ALERT)),
        ClusterPlan {
            source_ends_on: some_years(),
            ..plan("mounted-leaf", external(long, long), CaLocation::Files, Some(leaf_alert))
        },
        plan("cert-manager-short", external(long, 146), CaLocation::CertManager, Some(in_proportion)),
        plan("cert-manager-renewed", renewed, CaLocation::CertManager, None),
        plan("mounted-renewed", renewed, CaLocation::Files, None),
        plan("company-renewed", SourcePlan::SignerWithRenewedCa, CaLocation::Signer, None),
    ]
}

#[test]
fn only_unreplaced_certificates_end_and_no_bundle_grows() {
    let mut all = Vec::new();
    for seed in seeds() {
        for plan in plans(seed) {
            let history = ClusterHistory::simulate(&plan, seed, TWELVE_YEARS);
            println!(
                "{}: {} days, outages on {:?}, {} CAs at most",
                plan.name, history.days, history.outages, history.max_cas
            );
            let replaces_its_ca = plan.alert.is_none() || matches!(plan.source, SourcePlan::Signer { .. });
            assert_eq!(history.days == TWELVE_YEARS, replaces_its_ca, "{}", plan.name);
            assert_eq!(history.outages.is_empty(), plan.alert.is_none(), "{}", plan.name);
            // With a new CA every 200 days, four are valid at a time, and 22 are created.
            let limit = if plan.name == "frequent-rotation" { 5 } else { 2 };
            assert!(history.max_cas <= limit, "{}", plan.name);
            all.push(history);
        }
    }
    promtool_tests::write("twelve-years", &all, promtool_tests::RULES);
}

#[test]
fn without_healing_only_the_signers_stages_protect_new_pods() {
    let has_outage = |source, location| {
        let plan = ClusterPlan { heals: false, ..ClusterPlan::new("control", source, location, None) };
        !ClusterHistory::simulate(&plan, 1, 3 * YEAR).outages.is_empty()
    };
    let without_stages = SourcePlan::External { root_days: 90, issuer_days: 90, is_ca_renewed: true };
    assert!(has_outage(without_stages, CaLocation::CertManager));
    assert!(!has_outage(SourcePlan::SignerWithRenewedCa, CaLocation::Signer));
}

#[test]
fn orders_remove_old_cas_early_and_cause_no_outage() {
    let source = SourcePlan::External { root_days: YEAR, issuer_days: YEAR, is_ca_renewed: true };
    for location in [CaLocation::CertManager, CaLocation::Files] {
        for forgets_old_cas in [false, true] {
            let plan = ClusterPlan { forgets_old_cas, ..ClusterPlan::new("orders", source, location, None) };
            let history = ClusterHistory::simulate(&plan, 1, 3 * YEAR);
            assert!(history.outages.is_empty(), "{plan:?}: {:?}", history.outages);
            assert_eq!(history.early_removals > 0, forgets_old_cas, "{plan:?}");
        }
    }
}

#[test]
fn faults_that_promtool_must_find_are_written() {
    let rules = promtool_tests::RULES;
    let write = |name, source, alert, rules: &str| {
        let history =
            ClusterHistory::simulate(&ClusterPlan::new(name, source, CaLocation::Signer, Some(alert)), 1, 400);
        assert!(history.outages[0] <= history.days, "{name}");
        promtool_tests::write(name, &[history], rules);
    };
    let users_ca = SourcePlan::SignerWithUsersCa { root_days: 10 * YEAR, issuer_days: YEAR };
    write("no-ca-rule", users_ca, CA_ALERT, &rules.replace("CertificateExpiresSoon", "Nothing"));
    let hasty = SourcePlan::Signer { ca_days: YEAR, renew_percent: 80, trusted_first: TrustFirst::Exactly(DAY) };
    write("one-day-of-notice", hasty, rotation_alert(36), rules);
    let condition = r#"kraftlet_condition_deadline_timestamp_seconds{reason="CertificateExpiresSoon"}"#;
    let any_anchor = "kraftlet_trust_anchor_not_after_timestamp_seconds < time() + 30 * 86400";
    write("rule-for-any-anchor", signer(YEAR, 80), rotation_alert(36), &rules.replace(condition, any_anchor));
}

#[test]
fn revocations_end_but_never_before_their_certificates() {
    for seed in seeds() {
        let outcome = simulate_revocations(seed, |published| published);
        assert_eq!(outcome.readmitted, 0);
        // There are 26 a year, with one entry for each of at most two CAs.
        assert!(outcome.max_entries <= 80, "{outcome:?}");
    }
}

#[test]
fn wrong_limits_of_revoked_groups_are_found() {
    let until_ca_ends = simulate_revocations(1, |_| None);
    assert!(until_ca_ends.max_entries > 200, "{until_ca_ends:?}");
    let present_flag_only = simulate_revocations(1, |_| Some(DAY * (YEAR + 1)));
    assert!(present_flag_only.readmitted > 0, "{present_flag_only:?}");
}
