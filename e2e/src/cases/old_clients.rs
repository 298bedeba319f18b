//! The engine with a key in PEM, as the sidecar of an application configures it, in old releases of kafka-clients.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::engine_handshake::{Handshake, outcomes, pem_properties};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::process::{output_of, retried};

/// The first one with PEM stores, and that of Spring Boot 2.7. Before 3.3, Kafka reads no key file without a password.
const RELEASES: [&str; 2] = ["2.8.2", "3.1.2"];

const ENGINE: &str = "ssl.engine.factory.class=dev.kraftlet.ssl.FileSslEngineFactory\n";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Java, "java/old-clients", 1, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let pki = OpensslPki::new(&context.folder, KeyFormat::EcPkcs8)?;
    pki.root("ca")?;
    pki.leaf("ca", "leaf", "shop", "", TWENTY_DAYS)?;
    fs::write(pki.file("keystore.pem"), fs::read_to_string(pki.key("leaf"))? + &pki.certificates(&["leaf"])?)?;
    let stores = pem_properties(&pki.file("keystore.pem"), &pki.certificate("ca"));
    fs::write(pki.file("without"), &stores)?;
    fs::write(pki.file("with"), stores + ENGINE)?;
    let handshakes = ["with", "without"].map(|client| Handshake {
        server_properties: pki.file("with"),
        listener: "client",
        client_properties: pki.file(client),
    });
    for release in RELEASES {
        let found = outcomes(&format!("{}/*", jars(context, release)?.display()), &handshakes)?;
        context.verify_observed(&format!("kafka-clients {release} connects"), found[0] == "served", &found[0])?;
        context.verify_observed("without the engine it cannot", found[1].contains("key password"), &found[1])?;
    }
    Ok(())
}

fn jars(context: &CaseContext<'_>, release: &str) -> Result<PathBuf> {
    context.testbed.cache.entry(&format!("kafka-clients-{release}"), |folder| {
        for artifact in [&format!("org.apache.kafka:kafka-clients:{release}"), "org.slf4j:slf4j-api:1.7.36"] {
            let mut maven = Command::new("mvn");
            maven.args(["--batch-mode", "dependency:copy", &format!("-Dartifact={artifact}")]).current_dir(folder);
            maven.arg(format!("-DoutputDirectory={}", folder.display()));
            retried(|| output_of(&mut maven).map(drop))?;
        }
        Ok(())
    })
}
