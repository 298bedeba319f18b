//! The test cases, one module for each group.

pub(crate) mod formation;
pub(crate) mod renewals;
pub(crate) mod demo;
pub(crate) mod faulty_nodes;
pub(crate) mod rolling_stop;
pub(crate) mod joint_stop;
pub(crate) mod faults;
pub(crate) mod empty_disk;
pub(crate) mod last_replica;
pub(crate) mod unmarked;
pub(crate) mod missing_disk;
pub(crate) mod lost_quorum;
pub(crate) mod recover_quorum;
pub(crate) mod old_disk;
pub(crate) mod failing_disk;
pub(crate) mod membership;
pub(crate) mod drain;
pub(crate) mod upgrade;
pub(crate) mod settings_changes;
pub(crate) mod logins;
pub(crate) mod sasl;
pub(crate) mod kafka_tools;
pub(crate) mod rights;
pub(crate) mod everyday_commands;
pub(crate) mod certificates;
pub(crate) mod changed_ca;
pub(crate) mod rotation_orders;
pub(crate) mod certificate_oracle;
pub(crate) mod crl_oracle;
pub(crate) mod ca_oracle;
pub(crate) mod old_clients;
pub(crate) mod expired_leaf;
pub(crate) mod dockerfile;
pub(crate) mod doctor;
pub(crate) mod why_ended;
pub(crate) mod effective_config;
pub(crate) mod sibling_ca;
pub(crate) mod replication;
pub(crate) mod rejected_follower;
pub(crate) mod full_listener;
pub(crate) mod watching_benchmark;
pub(crate) mod saturated;
pub(crate) mod verdicts;
pub(crate) mod forgotten_throttle;
pub(crate) mod live_properties;
pub(crate) mod approvals;
pub(crate) mod retention;
pub(crate) mod declarations;
pub(crate) mod companions;
mod consumer_lag;
mod mirror;
pub(crate) mod reload;
pub(crate) mod renewal_faults;
pub(crate) mod engine;
pub(crate) mod revocation;
pub(crate) mod attach;
pub(crate) mod source;
pub(crate) mod manifest_oracle;
pub(crate) mod inject_benchmark;
pub(crate) mod property_oracle_inputs;
pub(crate) mod property_oracle;
pub(crate) mod golden_files;
pub(crate) mod monitoring;
pub(crate) mod attacks;
pub(crate) mod page;
pub(crate) mod scripts;
pub(crate) mod install;
pub(crate) mod release;
pub(crate) mod installation_chart;
pub(crate) mod kafka_chart;
pub(crate) mod manual_values;
pub(crate) mod chart_revisions;
pub(crate) mod kubernetes;
pub(crate) mod benchmarks;
pub(crate) mod size_benchmark;
pub(crate) mod verdict_benchmark;
pub(crate) mod engine_benchmark;
pub(crate) mod fetcher_benchmark;
pub(crate) mod drain_benchmark;
pub(crate) mod interruption;
pub(crate) mod suites;

use crate::harness::case::{TestCase, WHOLE_MACHINE};

/// All cases, in the order in which the scheduler starts them: builds that other cases need, cases that must run one
/// after the other, the longest of the others, and last the cases that need the whole machine.
pub(crate) fn all() -> Vec<TestCase> {
    let groups = [
        scripts::build_cases(),
        kubernetes::journey::cases(),
        kubernetes::cases(),
        // Its script needs cargo's lock for a moment, and `source/tests` keeps that for minutes.
        demo::cases(),
        source::cases(),
        manifest_oracle::cases(),
        page::cases(),
        monitoring::cases(),
        installation_chart::cases(),
        kafka_chart::cases(),
        manual_values::cases(),
        chart_revisions::cases(),
        install::cases(),
        scripts::long_cases(),
        renewals::cases(),
        faulty_nodes::cases(),
        membership::cases(),
        drain::cases(),
        upgrade::cases(),
        settings_changes::cases(),
        faults::cases(),
        rolling_stop::cases(),
        joint_stop::cases(),
        renewal_faults::cases(),
        revocation::cases(),
        expired_leaf::cases(),
        attach::cases(),
        doctor::cases(),
        why_ended::cases(),
        replication::cases(),
        rejected_follower::cases(),
        full_listener::cases(),
        saturated::cases(),
        verdicts::cases(),
        engine::cases(),
        empty_disk::cases(),
        last_replica::cases(),
        unmarked::cases(),
        missing_disk::cases(),
        lost_quorum::cases(),
        recover_quorum::cases(),
        old_disk::cases(),
        failing_disk::cases(),
        reload::cases(),
        effective_config::cases(),
        sibling_ca::cases(),
        logins::cases(),
        sasl::cases(),
        kafka_tools::cases(),
        rights::cases(),
        everyday_commands::cases(),
        companions::cases(),
        consumer_lag::cases(),
        mirror::cases(),
        live_properties::cases(),
        declarations::cases(),
        approvals::cases(),
        retention::cases(),
        forgotten_throttle::cases(),
        property_oracle::cases(),
        certificates::cases(),
        changed_ca::cases(),
        rotation_orders::cases(),
        certificate_oracle::cases(),
        crl_oracle::cases(),
        ca_oracle::cases(),
        old_clients::cases(),
        formation::cases(),
        golden_files::cases(),
        attacks::cases(),
        interruption::cases(),
        scripts::bare_machine_cases(),
        release::cases(),
        dockerfile::cases(),
        benchmarks::cases(),
        inject_benchmark::cases(),
        watching_benchmark::cases(),
        size_benchmark::cases(),
        verdict_benchmark::cases(),
        engine_benchmark::cases(),
        fetcher_benchmark::cases(),
        drain_benchmark::cases(),
    ];
    let mut cases: Vec<TestCase> = groups.into_iter().flatten().collect();
    cases.sort_by_key(|case| case.weight == WHOLE_MACHINE);
    cases
}
