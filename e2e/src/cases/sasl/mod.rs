//! Logins by password and token on real Kafka, with the values of the manual.

mod issuer;
pub(super) mod login;
mod guide_node;
mod guide;
mod token_rules;
mod strangers;
mod keycloak_server;
mod keycloak;
mod kerberos;
mod sessions;

use crate::cases::sasl::strangers::StrangerCluster;
use crate::harness::case::{CaseTag, TestCase};
use crate::machine::{Prerequisite, apt};

pub(crate) fn cases() -> Vec<TestCase> {
    let strangers = |release, replicas, reload| {
        let spec = StrangerCluster { release, replicas, reload };
        let name = format!("kafka/strangers/{release}-{}", if reload == "engine" { "engine" } else { "admin-api" });
        TestCase::standalone(CaseTag::Kafka, name, if replicas > 1 { 4 } else { 2 }, move |context| {
            strangers::run(context, spec)
        })
    };
    let sessions = |release| {
        let name = format!("kafka/sessions/{release}");
        TestCase::standalone(CaseTag::Kafka, name, 3, move |context| sessions::run(context, release))
            .needs_programs(&[apt::PIP])
    };
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/logins", 2, guide::run),
        TestCase::standalone(CaseTag::Kafka, "kafka/token-rules", 2, token_rules::run),
        strangers("4.4.0", 3, "engine"),
        strangers("4.4.0", 1, "adminApi"),
        strangers("3.9.2", 1, "engine"),
        sessions("4.4.0"),
        sessions("3.9.2"),
        TestCase::standalone(CaseTag::Kafka, "kafka/keycloak", 4, keycloak::run).needs_programs(&[apt::CURL, apt::PIP]),
        TestCase::standalone(CaseTag::Kafka, "kafka/kerberos", 2, kerberos::run)
            .needs([Prerequisite::Conda(kerberos::KRB5)]),
    ]
}
