//! Handshakes in memory with the real engine and without a broker. `EngineHandshake.java` makes them.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use crate::process::run_command_with_input;
use crate::repository;

#[derive(Debug)]
pub struct Handshake {
    pub server_properties: PathBuf,
    /// In lower case.
    pub listener: &'static str,
    pub client_properties: PathBuf,
}

/// `served`, `refused: CAUSE` or `invalid: CAUSE` for each. `class_path` has kafka-clients and slf4j.
pub fn outcomes(class_path: &str, handshakes: &[Handshake]) -> Result<Vec<String>> {
    let engine = repository().join("images/ssl-engine/ssl-engine.jar");
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-Dkeystore.pkcs12.keyPbeIterationCount=1", "-Dlog4j2.level=OFF", "-cp"]);
    java.arg(format!("{}:{class_path}", engine.display())).arg(repository().join("e2e/java/src/EngineHandshake.java"));
    let line = |one: &Handshake| {
        format!(
            "{}\tlistener.name.{}.\t{}\n",
            one.server_properties.display(),
            one.listener,
            one.client_properties.display()
        )
    };
    let input = String::from_iter(handshakes.iter().map(line));
    let output = run_command_with_input(&mut java, &input)?.require_success("EngineHandshake")?.stdout;
    let outcomes = Vec::from_iter(output.lines().map(str::to_owned));
    ensure!(outcomes.len() == handshakes.len(), "want {} lines; found:\n{output}", handshakes.len());
    Ok(outcomes)
}

/// Of a client with stores in PEM.
pub fn pem_properties(keystore: &Path, truststore: &Path) -> String {
    format!(
        "security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location={}\n\
         ssl.truststore.type=PEM\nssl.truststore.location={}\n",
        keystore.display(),
        truststore.display()
    )
}
