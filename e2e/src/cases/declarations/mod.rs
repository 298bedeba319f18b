//! Declared topics and SCRAM users on real Kafka, judged by records and logins.

mod declaring_cluster;
mod topics;
mod users;
mod faults;
mod racks;
mod damage;
mod restarts;
mod scram_order;
mod benchmark;

use crate::cases::declarations::declaring_cluster::DeclaringCluster;
use crate::cluster::settings::SmallLayout;
use crate::golden::config_names;
use crate::harness::case::{CaseTag, TestCase};

pub(crate) fn cases() -> Vec<TestCase> {
    let mut cases = vec![TestCase::benchmark("bench/topics", benchmark::run)];
    for release in ["3.7.2", "3.9.2", "4.4.0"] {
        let name = format!("kafka/declarations/{release}-dedicated");
        cases.push(TestCase::standalone(CaseTag::Kafka, name, 2, move |context| {
            let declaring = &mut DeclaringCluster::start(context, release, SmallLayout::Dedicated(1))?;
            topics::run(declaring)?;
            users::run(declaring)
        }));
    }
    for release in ["3.9.2", "4.4.0"] {
        let name = format!("kafka/declarations/{release}-faults");
        cases.push(TestCase::standalone(CaseTag::Kafka, name, 3, move |context| faults::run(context, release)));
        let name = format!("kafka/declarations/{release}-restarts");
        cases.push(TestCase::standalone(CaseTag::Kafka, name, 3, move |context| {
            restarts::logins_survive(context, release)
        }));
    }
    cases.extend([
        TestCase::standalone(CaseTag::Kafka, "kafka/declarations/racks", 5, racks::run),
        TestCase::standalone(
            CaseTag::Kafka,
            "kafka/declarations/damaged-by-0.10.0",
            4,
            restarts::upgrade_repairs_damage,
        ),
        TestCase::standalone(
            CaseTag::Kafka,
            "kafka/declarations/damaged-controllers",
            4,
            restarts::damaged_controllers,
        ),
    ]);
    for release in config_names::RELEASES {
        let name = format!("java/scram-order/{release}");
        cases.push(TestCase::standalone(CaseTag::Java, name, 1, move |context| scram_order::run(context, release)));
    }
    cases
}
