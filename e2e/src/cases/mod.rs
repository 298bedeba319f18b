//! The test cases, one module for each group.

pub mod formation;
pub mod renewals;
pub mod demo;
pub mod faulty_nodes;
pub mod rolling_stop;
pub mod joint_stop;
pub mod faults;
pub mod empty_disk;
pub mod last_replica;
pub mod lost_quorum;
pub mod recover_quorum;
pub mod old_disk;
pub mod failing_disk;
pub mod membership;
pub mod drain;
pub mod upgrade;
pub mod settings_changes;
pub mod logins;
pub mod kafka_tools;
pub mod rights;
pub mod certificates;
pub mod certificate_oracle;
pub mod crl_oracle;
pub mod old_clients;
pub mod expired_leaf;
pub mod dockerfile;
pub mod doctor;
pub mod why_ended;
pub mod effective_config;
pub mod sibling_ca;
pub mod replication;
pub mod reload;
pub mod renewal_faults;
pub mod engine;
pub mod revocation;
pub mod attach;
pub mod source;
pub mod manifest_oracle;
pub mod inject_benchmark;
pub mod property_oracle_inputs;
pub mod property_oracle;
pub mod golden_files;
pub mod monitoring;
pub mod attacks;
pub mod page;
pub mod scripts;
pub mod install;
pub mod release;
pub mod installation_chart;
pub mod kafka_chart;
pub mod chart_revisions;
pub mod kubernetes;
pub mod benchmarks;
pub mod watching_benchmark;
pub mod engine_benchmark;
pub mod drain_benchmark;
pub mod interruption;

use crate::harness::case::{TestCase, WHOLE_MACHINE};

/// All cases, in the order in which the scheduler starts them: builds that other cases need, cases that must run one
/// after the other, the longest of the others, and last the cases that need the whole machine.
pub fn all() -> Vec<TestCase> {
    let groups = [
        scripts::build_cases(),
        kubernetes::cases(),
        source::cases(),
        manifest_oracle::cases(),
        page::cases(),
        monitoring::cases(),
        installation_chart::cases(),
        kafka_chart::cases(),
        chart_revisions::cases(),
        install::cases(),
        scripts::long_cases(),
        renewals::cases(),
        demo::cases(),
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
        engine::cases(),
        empty_disk::cases(),
        last_replica::cases(),
        lost_quorum::cases(),
        recover_quorum::cases(),
        old_disk::cases(),
        failing_disk::cases(),
        reload::cases(),
        effective_config::cases(),
        sibling_ca::cases(),
        logins::cases(),
        kafka_tools::cases(),
        rights::cases(),
        property_oracle::cases(),
        certificates::cases(),
        certificate_oracle::cases(),
        crl_oracle::cases(),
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
        engine_benchmark::cases(),
        drain_benchmark::cases(),
    ];
    let mut cases: Vec<TestCase> = groups.into_iter().flatten().collect();
    cases.sort_by_key(|case| case.weight == WHOLE_MACHINE);
    cases
}
