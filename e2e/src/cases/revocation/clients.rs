//! The clients of the case: their certificates, their CRL, and librdkafka's producer and consumer.

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{ChildStdin, Command, Stdio};

use anyhow::{Context, Result};

use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::engine_handshake::pem_properties;
use crate::openssl::{KeyFormat, LeafValidity, OpensslPki};
use crate::process::{ChildProcess, append_to, output_of};

/// A CA of the clients, which is not that of the nodes.
pub(super) struct ClientPki {
    pub(super) pki: OpensslPki,
    nodes_ca: PathBuf,
}

/// A producer and a consumer of kcat with one certificate. Both continue after errors.
pub(super) struct KcatPair {
    input: ChildStdin,
    received: PathBuf,
    log: PathBuf,
    _processes: [ChildProcess; 2],
}

pub(super) const TOPIC: &str = "orders";

const CA: &str = "clients";

impl ClientPki {
    pub(super) fn new(cluster: &TestCluster) -> Result<Self> {
        let pki = OpensslPki::new(&cluster.folder.join("pki"), KeyFormat::EcPkcs8)?;
        pki.root(CA)?;
        Ok(Self { pki, nodes_ca: cluster.folder.join("ca/ca.crt") })
    }

    pub(super) fn issue(&self, name: &str, common_name: &str, validity: LeafValidity) -> Result<()> {
        self.pki.leaf(CA, name, common_name, "", validity)?;
        self.write_properties(name, fs::read_to_string(self.pki.key(name))? + &self.pki.certificates(&[name])?)
    }

    /// `keystore` has a key and its chain in PEM.
    pub(super) fn write_properties(&self, name: &str, keystore: String) -> Result<()> {
        let file = self.pki.file(&format!("{name}.pem"));
        fs::write(&file, keystore)?;
        Ok(fs::write(self.properties(name), pem_properties(&file, &self.nodes_ca))?)
    }

    pub(super) fn properties(&self, name: &str) -> PathBuf {
        self.pki.file(&format!("{name}.properties"))
    }

    /// As openssl prints it.
    pub(super) fn serial(&self, name: &str) -> Result<String> {
        let printed =
            output_of(self.pki.openssl(&["x509", "-noout", "-serial", "-in"]).arg(self.pki.certificate(name)))?;
        Ok(printed.trim().trim_start_matches("serial=").to_owned())
    }

    pub(super) fn crl_file(&self) -> PathBuf {
        self.pki.file("clients.crl")
    }

    /// Has openssl sign a CRL with these serial numbers.
    pub(super) fn write_crl(&self, serials: impl Iterator<Item = String>) -> Result<()> {
        let index = self.pki.file("index.txt");
        let entry = |serial| format!("R\t491231000000Z\t200101000000Z\t{serial}\tunknown\t/CN=revoked\n");
        fs::write(&index, String::from_iter(serials.map(entry)))?;
        let mut openssl = self.pki.openssl(&["ca", "-gencrl", "-crldays", "7", "-config"]);
        openssl.arg(self.pki.file("openssl.cnf")).arg("-cert").arg(self.pki.certificate(CA));
        let crl = output_of(openssl.arg("-keyfile").arg(self.pki.key(CA)))?;
        fs::write(index, "")?;
        Ok(replace_file(&self.crl_file(), crl)?)
    }

    pub(super) fn start_kcat(&self, name: &str, address: &str) -> Result<KcatPair> {
        let [received, log] = ["out", "log"].map(|ending| self.pki.file(&format!("{name}.kcat.{ending}")));
        let start = |mode: &[&str], input: Stdio| {
            let mut kcat = Command::new("kcat");
            kcat.args(mode).args(["-E", "-b", address, "-t", TOPIC, "-X", "security.protocol=ssl"]);
            kcat.args(["-X", "reconnect.backoff.ms=3000"]);
            let files =
                [("ca", &self.nodes_ca), ("certificate", &self.pki.certificate(name)), ("key", &self.pki.key(name))];
            for (kind, file) in files {
                kcat.arg("-X").arg(format!("ssl.{kind}.location={}", file.display()));
            }
            kcat.args(["-X", "ssl.endpoint.identification.algorithm=none"]);
            kcat.stdin(input).stdout(append_to(&received)?).stderr(append_to(&log)?);
            ChildProcess::spawn("kcat", &mut kcat, &log)
        };
        let producer = start(&["-P"], Stdio::piped())?;
        let consumer = start(&["-C", "-u", "-o", "beginning"], Stdio::null())?;
        let input = producer.streams().0.context("kcat was started without a pipe")?;
        Ok(KcatPair { input, received, log, _processes: [producer, consumer] })
    }
}

impl KcatPair {
    pub(super) fn send(&self, value: &str) -> Result<()> {
        // kcat waits until it has read 1 KiB, so the second line pushes the first one through.
        Ok(writeln!(&self.input, "{value}\n{:2048}", "")?)
    }

    pub(super) fn has_received(&self, value: &str) -> Result<bool> {
        Ok(fs::read_to_string(&self.received)?.contains(value))
    }

    pub(super) fn errors(&self) -> Result<Vec<String>> {
        let log = fs::read_to_string(&self.log)?;
        Ok(log.lines().filter(|line| line.contains("ERROR") || line.contains("FAIL")).map(str::to_owned).collect())
    }
}
