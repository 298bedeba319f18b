//! Logins by password and token on real Kafka, with the values of the manual.

mod issuer;
mod login;
mod guide_node;
mod guide;
mod token_rules;
mod strangers;
mod keycloak_server;
mod keycloak;
mod kerberos;

use crate::harness::case::{CaseTag, TestCase};
use crate::machine::{Prerequisite, apt};

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/logins", 2, guide::run),
        TestCase::standalone(CaseTag::Kafka, "kafka/token-rules", 2, token_rules::run),
        TestCase::standalone(CaseTag::Kafka, "kafka/strangers", 4, strangers::run),
        TestCase::standalone(CaseTag::Kafka, "kafka/keycloak", 4, keycloak::run).needs_programs(&[apt::CURL, apt::PIP]),
        TestCase::standalone(CaseTag::Kafka, "kafka/kerberos", 2, kerberos::run)
            .needs([Prerequisite::Conda(kerberos::KRB5)]),
    ]
}
