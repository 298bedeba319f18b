//! Declared topics and SCRAM users on real Kafka, judged by records and logins.

mod declaring_cluster;
mod topics;
mod users;
mod faults;
mod benchmark;

use crate::cases::declarations::declaring_cluster::DeclaringCluster;
use crate::cluster::settings::SmallLayout;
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
        cases.push(TestCase::standalone(CaseTag::Kafka, name, 3, move |context| {
            faults::run(&mut DeclaringCluster::start(context, release, SmallLayout::Combined(3))?)
        }));
    }
    cases
}
