//! Clients that produce and consume all the time (`e2e/java/src/LoadClient.java`). They open a new TLS connection to
//! every broker each second, and count records and requests that were sent, acknowledged, received, lost, duplicated
//! or failed.
//!
//! The clients have their own CA, as is usual, so a rotation of the nodes' CA does not affect their certificate.
//! Their truststore contains the next CA of the nodes from the beginning, as is necessary before such a rotation.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;

use anyhow::{Context, Error, Result, bail};
use jiff::Timestamp;

use crate::cluster::TestCluster;
use crate::cluster::node::TestNode;
use crate::process::{ChildProcess, append_to, output_of};
use crate::wait;

pub const TOPIC: &str = "load";

/// The certificate of the clients, and the next CA of the nodes.
#[derive(Debug)]
pub struct ClientIdentities {
    folder: PathBuf,
}

impl ClientIdentities {
    /// Creates both. Adds the clients' CA to the trusted CAs of the cluster, and the clients to its super users. The
    /// nodes are named there too, so that `client.properties` stays with the listener for clients. The settings must end
    /// with the certificate `node`, as `kraftlet new-cluster` writes them.
    pub fn make(cluster: &TestCluster) -> Result<Self> {
        let identities = Self { folder: cluster.folder.clone() };
        cluster.create_other_cluster("clients")?;
        cluster.create_other_cluster("next")?;
        let trust = identities.cross_sign_clients_ca(cluster)?;
        cluster.edit_settings(|text| {
            format!(
                "{text}    trust: [\"{}\"]\nsuperUsers: [\"User:CN=clients-node\", \"User:CN=demo-node\"]\n",
                trust.display()
            )
        })?;
        Ok(identities)
    }

    /// `init` refuses a new cluster that trusts an unrelated CA. So the nodes' first CA signs that of the clients. The
    /// result is a trust anchor of its own, and so outlasts a rotation.
    fn cross_sign_clients_ca(&self, cluster: &TestCluster) -> Result<PathBuf> {
        let of_nodes = self.folder.join("ca");
        if !of_nodes.exists() {
            cluster.create_other_cluster("first")?;
            fs::rename(self.ca_folder("first"), &of_nodes)?;
        }

        let signed = self.folder.join("clients-ca.crt");
        let mut openssl = Command::new("openssl");
        openssl
            .args(["x509", "-preserve_dates", "-set_serial", "1", "-in"])
            .arg(self.ca_folder("clients").join("ca.crt"));
        openssl.arg("-CA").arg(of_nodes.join("ca.crt")).arg("-CAkey").arg(of_nodes.join("ca.key"));
        output_of(openssl.arg("-out").arg(&signed))?;
        Ok(signed)
    }

    /// Writes the properties of the clients. The CA of the nodes and the `client.properties` of a broker must exist.
    pub fn write_properties(&self, cluster: &TestCluster) -> Result<PathBuf> {
        self.write_properties_like(cluster.first_broker()?)
    }

    /// As [`Self::write_properties`], for a cluster of which not all nodes are initialised.
    pub fn write_properties_like(&self, broker: &TestNode) -> Result<PathBuf> {
        let truststore = self.folder.join("load.truststore.pem");
        let anchors = [self.folder.join("ca/ca.crt"), self.ca_folder("next").join("ca.crt")];
        let anchors = anchors.iter().map(fs::read_to_string).collect::<Result<Vec<_>, _>>()?;
        fs::write(&truststore, anchors.concat())?;
        let broker_client = fs::read_to_string(broker.run_folder().join("client.properties"))?;
        let is_copied = |line: &&str| line.starts_with("bootstrap.servers=") || line.starts_with("security.protocol=");
        let mut text: String = broker_client.lines().filter(is_copied).map(|line| format!("{line}\n")).collect();
        let keystore = self.folder.join("clients/pods/clients-0/run/tls/node/keystore.pem");
        text.push_str(&format!("ssl.keystore.type=PEM\nssl.keystore.location={}\n", keystore.display()));
        text.push_str(&format!("ssl.truststore.type=PEM\nssl.truststore.location={}\n", truststore.display()));
        let properties = self.folder.join("load.properties");
        fs::write(&properties, text)?;
        Ok(properties)
    }

    /// Exchanges the CA of the nodes with the next one. Holds the lock that kraftlet uses, because key and certificate
    /// must be replaced together.
    pub fn replace_ca(&self) -> Result<()> {
        let current = self.folder.join("ca");
        let next = self.ca_folder("next");
        let lock = fs::File::open(&current)?;
        lock.lock()?;
        for name in ["ca.key", "ca.crt"] {
            let old = fs::read(current.join(name))?;
            fs::write(current.join(name), fs::read(next.join(name))?)?;
            fs::write(next.join(name), old)?;
        }
        Ok(())
    }

    /// The folder of the CA `clients` or `next`.
    pub fn ca_folder(&self, name: &str) -> PathBuf {
        self.folder.join(name).join("ca")
    }
}

#[derive(Debug)]
pub struct Workload {
    process: ChildProcess,
    /// The clients write their events to this file; see [`read_events`].
    pub event_file: PathBuf,
    summary_file: PathBuf,
}

#[derive(Debug, Clone)]
pub struct WorkloadEvent {
    pub at: Timestamp,
    pub kind: WorkloadEventKind,
    /// An address or a node id.
    pub subject: String,
    /// The rest of the line.
    pub detail: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkloadEventKind {
    /// A broker presents a leaf for the first time.
    Leaf,
    /// The quorum has a leader in a new epoch.
    Leader,
    /// The producer of a partition has found its first leader, or another one.
    PartitionLeader,
    /// A record has waited for at least 50 ms. The detail is that time in milliseconds.
    Slow,
    /// The quorum could not be described.
    Leaderless,
    /// A new connection did not reach its broker.
    Interrupted,
    /// A broker was reached, and the handshake or the request has failed.
    Refused,
    /// A record was not acknowledged, or a thread of the clients has ended with an error.
    Failed,
}

#[derive(Debug)]
pub struct WorkloadSummary {
    counts: BTreeMap<String, u64>,
    succeeded: bool,
}

impl Workload {
    /// Starts the clients, and waits until they have found a leader of the quorum.
    pub fn start(cluster: &TestCluster, properties: &Path, records_per_second: u32) -> Result<Self> {
        Self::on_topic(&cluster.folder, cluster.release.program("LoadClient"), properties, TOPIC, records_per_second)
    }

    /// As [`Self::start`], beside other clients. `command` runs `LoadClient`.
    pub fn on_topic(
        folder: &Path,
        mut command: Command,
        properties: &Path,
        topic: &str,
        records_per_second: u32,
    ) -> Result<Self> {
        let [event_file, summary_file, log] = ["tsv", "out", "log"].map(|kind| folder.join(format!("{topic}.{kind}")));
        command.arg(properties).args([topic, &records_per_second.to_string()]).arg(&event_file);
        command.stdin(Stdio::null()).stdout(append_to(&summary_file)?).stderr(append_to(&log)?);
        let process = ChildProcess::spawn("the clients", &mut command, &log)?;
        let workload = Self { process, event_file, summary_file };
        workload.wait_for(0, WorkloadEventKind::Leader)?;
        Ok(workload)
    }

    /// All events so far. Fails if the clients have ended.
    pub fn events(&self) -> Result<Vec<WorkloadEvent>> {
        self.process.check_running()?;
        read_events(&self.event_file)
    }

    /// Waits for an event of this kind after the first `after` events. Fails at once if the clients have ended.
    pub fn wait_for(&self, after: usize, kind: WorkloadEventKind) -> Result<()> {
        wait::poll(wait::DEADLINE, &format!("the clients report an event {kind:?}"), || {
            let events = self.events()?;
            let found = events.iter().skip(after).any(|one| one.kind == kind);
            Ok(wait::holds(found, || format!("{:?}", events.last())))
        })
    }

    /// Stops the clients. They first wait until every acknowledged record is received, and then print their counts.
    pub fn stop(self) -> Result<(WorkloadSummary, Vec<WorkloadEvent>)> {
        let events = read_events(&self.event_file)?;
        let status = self.process.stop()?;
        let text = fs::read_to_string(&self.summary_file)?;
        let rows = text.lines().filter_map(|line| line.split_once('\t'));
        let counts = rows.filter_map(|(name, count)| Some((name.to_owned(), count.parse().ok()?))).collect();
        Ok((WorkloadSummary { counts, succeeded: status.success() }, events))
    }
}

/// Fails if an event is of an unknown kind.
pub fn read_events(file: &Path) -> Result<Vec<WorkloadEvent>> {
    parse_events(&fs::read_to_string(file).unwrap_or_default())
}

/// A last line without an end is still being written, and is left out.
pub fn parse_events(text: &str) -> Result<Vec<WorkloadEvent>> {
    text.split_inclusive('\n').filter_map(|line| parse_event(line.strip_suffix('\n')?)).collect()
}

/// Returns `None` for the line with all counts that the clients write each second. It has a number instead of an event.
fn parse_event(line: &str) -> Option<Result<WorkloadEvent>> {
    let mut fields = line.splitn(4, '\t');
    let at = fields.next()?.parse().ok()?;
    let kind = fields.next()?;
    if kind.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let subject = fields.next().unwrap_or_default().to_owned();
    let detail = fields.next().unwrap_or_default().to_owned();
    Some(kind.parse().map(|kind| WorkloadEvent { at, kind, subject, detail }))
}

impl FromStr for WorkloadEventKind {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self> {
        Ok(match name {
            "leaf" => Self::Leaf,
            "leader" => Self::Leader,
            "partition-leader" => Self::PartitionLeader,
            "slow" => Self::Slow,
            "leaderless" => Self::Leaderless,
            "interrupted" => Self::Interrupted,
            "refused" => Self::Refused,
            "failed" => Self::Failed,
            _ => bail!("the clients report an event of the unknown kind {name:?}"),
        })
    }
}

impl WorkloadSummary {
    /// A count by its name; see `LoadClient.summary`.
    pub fn count(&self, name: &str) -> Result<u64> {
        self.counts.get(name).copied().with_context(|| format!("the output of the clients has no count {name}"))
    }

    pub fn lines(&self) -> String {
        self.counts.iter().map(|(name, count)| format!("  {name:28} {count}\n")).collect()
    }

    /// Checks that records were acknowledged, and that nothing failed, was lost, duplicated or out of order.
    pub fn verify(&self) -> Result<()> {
        let must_be_zero = ["failed", "lost", "duplicated", "out_of_order", "failed_logins", "refused"];
        let has_failures = must_be_zero.iter().any(|name| self.counts.get(*name) != Some(&0));
        let acknowledged = self.counts.get("acknowledged").copied().unwrap_or_default();
        let complete = acknowledged > 0 && self.counts.get("sent") == Some(&acknowledged);
        wait::holds(self.succeeded && !has_failures && complete, || format!("{:?}", self.counts))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_with_counts_are_not_events() {
        let event = parse_event("2026-01-01T00:00:01.500Z\tleaf\t127.0.0.1:9092\t12ab\t2026").unwrap().unwrap();
        assert_eq!((event.kind, event.subject.as_str()), (WorkloadEventKind::Leaf, "127.0.0.1:9092"));
        assert_eq!(event.detail, "12ab\t2026");
        assert!(parse_event("2026-01-01T00:00:02Z\t60\t60\t0").is_none());
        assert!(parse_event("TIME\tSENT").is_none());
    }

    #[test]
    fn unknown_event_is_an_error_once_its_line_has_ended() {
        assert!(parse_events("2026-01-01T00:00:01Z\tlead").unwrap().is_empty());
        assert!(parse_events("2026-01-01T00:00:01Z\tlead\n").is_err());
    }
}
