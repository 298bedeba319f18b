//! Compares the engine with `openssl verify` on generated CAs and CRLs. `kraftlet init` reads the CRLs, and a client
//! with each leaf makes a handshake with the listener that it has configured.

mod pki;

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::cases::crl_oracle::pki::{CaAlgorithm, CrlForm, CrlPki, LEAVES, PkiShape};
use crate::engine_handshake::{Handshake, outcomes, pem_properties};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::run_command;

/// The handshake of one leaf, and what OpenSSL says about it.
struct Question {
    name: String,
    is_revoked: bool,
    handshake: Handshake,
}

const SETTINGS: &str = "apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: q0vKzSbHQm6oXGrJv8mYmA
kafkaVersion: 4.4.0
pools: [{statefulSet: demo, roles: [broker, controller], replicas: 1}]
host: 127.0.0.1
runFolder: '@/run'
storage: {logDirs: ['@/data']}
certificates:
  node: {source: {localCa: {folder: '@/nodes'}}}
  partners: {source: {localCa: {folder: '@/nodes'}}, trust: ['@/trust.pem'], crls: ['@/list.crl']}
listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
- {name: PARTNERS, port: 9092, for: [clients], certificate: partners, allowSuperUsers: false}
";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Java, "java/crl-oracle", 1, run)]
}

/// Each pair of shape and algorithm occurs once, and each of them with every form.
fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut questions = Vec::new();
    for (row, shape) in PkiShape::ALL.into_iter().enumerate() {
        for (column, algorithm) in CaAlgorithm::ALL.into_iter().enumerate() {
            let form = CrlForm::ALL[(row + column) % CrlForm::ALL.len()];
            let name = format!("{shape:?}-{}-{form:?}", algorithm.name);
            let pki = CrlPki::generate(&context.folder.join(&name), shape, algorithm, form)?;
            context.verify_that(&format!("init starts with {name}"), init(context, &pki.folder))?;
            for leaf in LEAVES {
                questions.push(question(&pki, &name, leaf)?);
            }
        }
    }
    let revoked = questions.iter().filter(|question| question.is_revoked).count();
    context.verify_observed("OpenSSL finds every second leaf revoked", 2 * revoked == questions.len(), revoked)?;
    let (expected, handshakes): (Vec<_>, Vec<_>) =
        questions.into_iter().map(|one| ((one.name, one.is_revoked), one.handshake)).unzip();
    let found = outcomes(&context.testbed.release("4.4.0")?.class_path(), &handshakes)?;
    let mut differences = Vec::new();
    for ((name, is_revoked), outcome) in expected.iter().zip(found) {
        let agrees = if *is_revoked {
            outcome.starts_with("refused") && outcome.contains("revoked")
        } else {
            outcome == "served"
        };
        if !agrees {
            differences.push(format!("{name}: revoked for OpenSSL: {is_revoked}; the engine: {outcome}"));
        }
    }
    let claim = format!("the engine agrees with OpenSSL on {} leaves", expected.len());
    context.verify_observed(&claim, differences.is_empty(), differences.join("\n"))
}

fn init(context: &CaseContext<'_>, folder: &Path) -> Result<()> {
    let settings = folder.join("cluster.yaml");
    fs::write(&settings, SETTINGS.replace('@', &folder.display().to_string()))?;
    let mut command = Command::new(&context.testbed.programs()?.kraftlet);
    command.args(["init", "--settings"]).arg(settings).env("POD_NAME", "demo-0");
    run_command(&mut command)?.require_success("kraftlet init").map(drop)
}

fn question(pki: &CrlPki, name: &str, leaf: &str) -> Result<Question> {
    let client_properties = pki.folder.join(format!("{leaf}.properties"));
    fs::write(&client_properties, pem_properties(&pki.keystore(leaf), &pki.folder.join("nodes/ca.crt")))?;
    let server_properties = pki.folder.join("run/server.properties");
    Ok(Question {
        name: format!("{name}, leaf {leaf}"),
        is_revoked: pki.is_revoked(leaf)?,
        handshake: Handshake { server_properties, listener: "partners", client_properties },
    })
}
