//! The snapshot as metrics, in the text format of OpenMetrics 1.0.
//!
//! Dates are Unix timestamps in seconds, so an alert needs one subtraction (`kraftlet_leaf_not_after_timestamp_seconds -
//! time()`). An unknown value has no sample instead of a zero. Labels contain names and reasons, never messages or
//! fingerprints of leaves, because a series must continue after a renewal.
//!
//! While no leader responds, the values of the last response are kept. `kraftlet_quorum_observed_timestamp_seconds` has
//! its time, and `kraftlet_quorum_state` shows whether a leader responds now.

use std::collections::BTreeMap;
use std::fmt;
use std::time::SystemTime;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};

use crate::base::reporting::HealthCondition;
use crate::base::{NamedEnum, Reason};
use crate::clients::{FailureCause, ListenerClients};
use crate::health::consumer_lag::{ConsumerLag, GroupSample, GroupValue, LagReading};
use crate::health::probe;
use crate::health::probe::Probe;
use crate::health::snapshot::{AccessSnapshot, CertificateSnapshot, ChannelSnapshot, LogDirSnapshot, Snapshot};
use crate::quorum::{QuorumEvaluation, QuorumVoter};

pub const METRICS_CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// In seconds. A health probe should take less than 1 ms; much longer times mean that the machine is overloaded.
const PROBE_DURATION_BOUNDS: [f64; 8] = [25e-6, 50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 10e-3, 100e-3];

/// The usual results of a renewal, with each source. Their series begin with 0, because `increase` does not count the
/// first sample of a series.
const USUAL_RENEWAL_RESULTS: [Reason; 12] = [
    Reason::LeafRenewed,
    Reason::ListenersRenewed,
    Reason::ApiServerUnreachable,
    Reason::CertificateRequestFailed,
    Reason::CertificateRequestPending,
    Reason::FetchTimedOut,
    Reason::RestartNeeded,
    Reason::SignerNotLeader,
    Reason::SignerNotResponding,
    Reason::SignerRequestRejected,
    Reason::SignerUnreachable,
    Reason::SourceNotRenewed,
];

/// The response times of each health probe, by its path. Clones share them.
pub type ProbeDurations = Family<[(&'static str, &'static str); 1], Histogram>;

type Labels = Vec<(&'static str, String)>;

/// A gauge without its samples: its name, which may end in a unit, and its help text.
struct Gauge(&'static str, &'static str);

/// Samples by their labels. The map prevents duplicate series, which would make Prometheus reject the whole scrape.
#[derive(Debug)]
struct Samples {
    kind: MetricType,
    by_labels: BTreeMap<Labels, f64>,
}

pub fn probe_durations() -> ProbeDurations {
    let durations = ProbeDurations::new_with_constructor(|| Histogram::new(PROBE_DURATION_BOUNDS));
    // A probe that was never called has a series too.
    Probe::ALL.iter().for_each(|probe| drop(durations.get_or_create(&[("path", probe.path())])));
    durations
}

/// The metrics of a snapshot and of the process that serves it.
pub fn render_metrics(
    snapshot: &Snapshot,
    now: SystemTime,
    resident_bytes: Option<u64>,
    durations: ProbeDurations,
) -> String {
    let mut metrics = Registry::default();
    let version = vec![("version", snapshot.agent.version.to_string())];
    metrics.register("kraftlet_build", "The version of this agent", Info::new(version));
    Gauge("process_start_time_seconds", "When this agent started")
        .register(&mut metrics, single(unix_seconds(snapshot.agent.started_at)));
    Gauge("process_resident_memory_bytes", "Resident memory of this agent")
        .register(&mut metrics, single(resident_bytes.map(|bytes| bytes as f64)));
    register_certificates(&mut metrics, &snapshot.certificates);
    register_channels(&mut metrics, &snapshot.channels);
    if let Some(access) = &snapshot.access {
        register_access(&mut metrics, access);
    }
    if let Some(quorum) = &snapshot.quorum {
        register_quorum(&mut metrics, quorum);
    }
    register_node(&mut metrics, snapshot, now);
    register_vitals(&mut metrics, snapshot);
    register_consumer_lag(&mut metrics, snapshot, now);
    let help = "Time to compute the response of a health probe, excluding network time";
    metrics.register_with_unit("kraftlet_probe_duration", help, Unit::Seconds, durations);
    register_conditions(&mut metrics, &snapshot.conditions);
    let mut written = String::new();
    // Writing to a string cannot fail.
    let _ = text::encode(&mut written, &metrics);
    written
}

fn register_certificates(metrics: &mut Registry, certificates: &[CertificateSnapshot]) {
    let by_name = |value: fn(&CertificateSnapshot) -> Option<f64>| {
        certificates.iter().filter_map(move |one| Some((vec![("certificate", one.name.to_string())], value(one)?)))
    };
    Gauge("kraftlet_installed_leaf_not_before_timestamp_seconds", "When the certificate in the keystore becomes valid")
        .register(metrics, by_name(|one| Some(unix_seconds(one.installed.as_ref()?.not_before))));
    Gauge("kraftlet_installed_leaf_not_after_timestamp_seconds", "When the certificate in the keystore expires")
        .register(metrics, by_name(|one| Some(unix_seconds(one.installed.as_ref()?.not_after))));
    let state =
        |one: &CertificateSnapshot| vec![("certificate", one.name.to_string()), ("state", one.phase.to_string())];
    Gauge("kraftlet_certificate_state", "The phase of a certificate's renewal, as a label")
        .register(metrics, certificates.iter().map(|one| (state(one), 1.0)));
    let anchors = certificates.iter().flat_map(|one| {
        let labels = |anchor: String| vec![("anchor", anchor), ("certificate", one.name.to_string())];
        one.trust.anchors.iter().map(move |it| (labels(it.fingerprint.short()), unix_seconds(it.not_after)))
    });
    let help = "When a trusted CA expires, by the first digits of its fingerprint";
    Gauge("kraftlet_trust_anchor_not_after_timestamp_seconds", help).register(metrics, anchors);
    Gauge("kraftlet_trust_waits_for", "Nodes that a CA rotation waits for")
        .register(metrics, by_name(|one| Some(one.trust.waits_for.len() as f64)));
    let mut by_labels = BTreeMap::new();
    for one in certificates {
        let labels = |reason: String| vec![("certificate", one.name.to_string()), ("reason", reason)];
        by_labels.extend(USUAL_RENEWAL_RESULTS.map(|reason| (labels(reason.to_string()), 0.0)));
        for (reason, count) in &one.renewals_by_reason {
            by_labels.insert(labels(reason.to_string()), *count as f64);
        }
    }
    let renewals = Samples { kind: MetricType::Counter, by_labels };
    metrics.register("kraftlet_renewals", "Finished renewals by reason", renewals);
    Gauge("kraftlet_renewal_attempts", "Failed renewals since the last successful one")
        .register(metrics, by_name(|one| Some(one.attempts.into())));
    Gauge("kraftlet_next_renewal_timestamp_seconds", "When the next renewal of the certificate is due")
        .register(metrics, by_name(|one| one.next_renewal_at.map(unix_seconds)));
    Gauge("kraftlet_last_renewal_timestamp_seconds", "When the last renewal finished, successfully or not")
        .register(metrics, by_name(|one| Some(unix_seconds(one.last_renewal.as_ref()?.ended_at))));
    Gauge("kraftlet_last_renewal_duration_seconds", "Duration of the last renewal")
        .register(metrics, by_name(|one| Some(one.last_renewal.as_ref()?.duration.as_secs_f64())));
    let help = "Time from writing the keystore until every channel presented the new certificate";
    Gauge("kraftlet_last_verify_duration_seconds", help)
        .register(metrics, by_name(|one| Some(one.last_renewal.as_ref()?.verify_duration?.as_secs_f64())));
}

fn register_channels(metrics: &mut Registry, channels: &[ChannelSnapshot]) {
    let labels =
        |one: &ChannelSnapshot| vec![("certificate", one.certificate.to_string()), ("channel", one.name.to_string())];
    let by_channel = |value: fn(&ChannelSnapshot) -> Option<f64>| {
        channels.iter().filter_map(move |one| Some((labels(one), value(one)?)))
    };
    Gauge("kraftlet_leaf_not_after_timestamp_seconds", "When the certificate in use on a channel expires")
        .register(metrics, by_channel(|one| one.leaf?.not_after.map(unix_seconds)));
    let help = "Deadline for a restart of Kafka, for a channel that cannot reload its certificate";
    Gauge("kraftlet_restart_needed_by_timestamp_seconds", help)
        .register(metrics, by_channel(|one| one.restart_needed_by.map(unix_seconds)));
    Gauge("kraftlet_channel_observed_timestamp_seconds", "When the certificate of a channel was last observed")
        .register(metrics, by_channel(|one| one.observed_at.map(unix_seconds)));
    let state = |one: &ChannelSnapshot| [labels(one), vec![("state", one.status.to_string())]].concat();
    Gauge("kraftlet_channel_state", "How the agent determined which certificate a channel uses, as a label")
        .register(metrics, channels.iter().map(|one| (state(one), 1.0)));
}

fn register_access(metrics: &mut Registry, access: &AccessSnapshot) {
    let by_listener = |value: fn(&ListenerClients) -> f64| {
        access.listeners.iter().map(move |one| (vec![("listener", one.listener.to_string())], value(one)))
    };
    Gauge("kraftlet_client_connections", "Open TLS connections of clients, excluding nodes and agents")
        .register(metrics, by_listener(|one| one.connections as f64));
    let help = "Client certificates in use that are in the last tenth of their lifetime (the last quarter for a pod \
                without the engine), and that expire within 30 days";
    Gauge("kraftlet_client_certificates_expiring", help)
        .register(metrics, by_listener(|one| one.expiring_certificates as f64));
    let mut by_labels = BTreeMap::new();
    for listener in &access.listeners {
        // A series that begins with 0 lets a query see the first failure.
        for cause in FailureCause::ALL {
            let count = listener.failed_handshakes.iter().find(|one| one.cause == *cause).map_or(0, |one| one.count);
            by_labels
                .insert(vec![("cause", cause.to_string()), ("listener", listener.listener.to_string())], count as f64);
        }
    }
    let failures = Samples { kind: MetricType::Counter, by_labels };
    metrics.register("kraftlet_client_handshake_failures", "Failed TLS handshakes since Kafka was started", failures);
    Gauge("kraftlet_revoked_certificates", "Revoked certificates in the list for Kafka, including the entries of CRLs")
        .register(metrics, single(access.revoked_certificates as f64));
}

fn register_quorum(metrics: &mut Registry, quorum: &QuorumEvaluation) {
    Gauge("kraftlet_quorum_state", "Quorum state, as a label").register(metrics, state(Some(quorum.state)));
    Gauge("kraftlet_quorum_observed_timestamp_seconds", "When a leader last responded")
        .register(metrics, single(quorum.leader_responded_at.map(unix_seconds)));
    Gauge("kraftlet_quorum_leader", "The node id of the leader in its last response")
        .register(metrics, single(quorum.leader.map(|id| f64::from(id.get()))));
    Gauge("kraftlet_quorum_epoch", "The epoch in the leader's last response")
        .register(metrics, single(quorum.epoch.map(f64::from)));
    Gauge("kraftlet_quorum_epochs_per_minute", "Leader epochs that began in the last minute")
        .register(metrics, single(f64::from(quorum.epochs_per_minute)));
    Gauge("kraftlet_quorum_high_watermark", "The high watermark of the metadata log")
        .register(metrics, single(quorum.high_watermark.map(|offset| offset as f64)));
    Gauge("kraftlet_quorum_voters", "Voters in the leader's last response")
        .register(metrics, single(quorum.voters.len() as f64));
    let help = "How many more voters can fail without losing the majority; no sample if no leader responds";
    Gauge("kraftlet_quorum_spare_voters", help).register(metrics, single(quorum.spare_voters.map(f64::from)));
    let by_voter = |value: fn(&QuorumVoter) -> Option<f64>| {
        quorum.voters.iter().filter_map(move |one| Some((vec![("voter", one.node_id.to_string())], value(one)?)))
    };
    Gauge("kraftlet_quorum_voter_lag_records", "Records by which a voter is behind the leader")
        .register(metrics, by_voter(|one| Some(one.lag? as f64)));
    Gauge("kraftlet_quorum_voter_fetch_age_seconds", "Time since a voter's last fetch, by the leader's clock")
        .register(metrics, by_voter(|one| Some(one.last_fetch_ago?.as_secs_f64())));
}

fn register_vitals(metrics: &mut Registry, Snapshot { vitals, peers, .. }: &Snapshot) {
    let ratio = |percent: Option<u32>| single(percent.map(|percent| f64::from(percent) / 100.0));
    Gauge("kraftlet_jvm_timer_loss_ratio", "The share of the last 15 s in which a timer in Kafka could not run")
        .register(metrics, ratio(vitals.timer_loss_percent));
    Gauge("kraftlet_jvm_gc_ratio", "The share of the last 15 s in which Kafka was paused for garbage collection")
        .register(metrics, ratio(vitals.gc_percent));
    Gauge("kraftlet_jvm_descriptors_ratio", "The share of its limit of open files that Kafka uses")
        .register(metrics, ratio(vitals.descriptors_percent));
    Gauge("kraftlet_fsync_duration_seconds", "The shorter of the last two fsyncs of the metadata log")
        .register(metrics, single(vitals.fsync_millis.map(|millis| f64::from(millis) / 1000.0)));
    Gauge("kraftlet_peers_failing", "Nodes that do not respond to a large request, or are unstable")
        .register(metrics, single(peers.iter().filter(|link| link.failure.is_some()).count() as f64));
}

/// The series of the groups have the names and the labels of `kafka_exporter`.
fn register_consumer_lag(metrics: &mut Registry, snapshot: &Snapshot, now: SystemTime) {
    let is_fresh = |reading: &LagReading| now <= snapshot.clock_step.to_wall(reading.began_at) + LagReading::MAX_AGE;
    let reading = match &snapshot.consumer_lag {
        ConsumerLag::Off => return,
        ConsumerLag::Read(reading) if is_fresh(reading) => Some(reading),
        ConsumerLag::Read(_) | ConsumerLag::Unknown => None,
    };
    Gauge("kraftlet_consumer_lag_up", "Whether this agent has recently read its broker's consumer groups: 1 or 0")
        .register(metrics, single(f64::from(reading.is_some())));
    let Some(reading) = reading else { return };

    let mut lags = Vec::new();
    let mut members = Vec::new();
    let mut partition_lags = Vec::new();
    let mut offsets = Vec::new();
    for GroupSample { group, value } in &reading.samples {
        let group = ("consumergroup", group.to_string());
        match value {
            GroupValue::Lag { topic, records } => lags.push((vec![group, ("topic", topic.clone())], *records as f64)),
            GroupValue::Members(count) => members.push((vec![group], *count as f64)),
            GroupValue::Partitions { topic, partitions } => {
                for partition in partitions {
                    let labels =
                        vec![group.clone(), ("topic", topic.clone()), ("partition", partition.index.to_string())];
                    partition_lags.push((labels.clone(), partition.records as f64));
                    offsets.push((labels, partition.offset as f64));
                }
            }
        }
    }
    Gauge("kafka_consumergroup_lag", "Records in a partition after the committed offset of a group that has members")
        .register(metrics, partition_lags);
    Gauge("kafka_consumergroup_current_offset", "The committed offset in a partition, for a group that has members")
        .register(metrics, offsets);
    Gauge("kafka_consumergroup_lag_sum", "Records in a topic after the committed offsets of a group")
        .register(metrics, lags);
    Gauge("kafka_consumergroup_members", "The members of a consumer group").register(metrics, members);
    Gauge(
        "kraftlet_consumer_groups_omitted",
        "Groups whose total lag or member count is omitted to stay within the limits of a scrape",
    )
    .register(metrics, single(reading.omitted_groups as f64));
    Gauge("kraftlet_consumer_groups_unreadable", "Groups with a series that is omitted because its value is unknown")
        .register(metrics, single(reading.unreadable_groups as f64));
    Gauge("kraftlet_consumer_lag_read_duration_seconds", "Duration of the last reading of the consumer groups")
        .register(metrics, single(reading.duration.as_secs_f64()));
}

/// The status of this node as a controller and as a broker, and what follows from it.
fn register_node(metrics: &mut Registry, snapshot: &Snapshot, now: SystemTime) {
    let (controller, broker) = (snapshot.controller.as_ref(), snapshot.broker.as_ref());
    Gauge("kraftlet_controller_state", "The status of this node in the quorum, as a label")
        .register(metrics, state(controller.map(|controller| controller.status)));
    Gauge("kraftlet_broker_state", "The status of this node as a broker, as a label")
        .register(metrics, state(broker.map(|broker| broker.status)));
    let help = "Records between the last one that this broker has applied and the high watermark";
    Gauge("kraftlet_broker_metadata_lag_records", help)
        .register(metrics, single(broker.and_then(|broker| Some(broker.metadata_lag? as f64))));
    Gauge(
        "kraftlet_cluster_nodes",
        "The number of nodes that the cluster should have, according to the settings of this node",
    )
    .register(metrics, single(snapshot.cluster_nodes.map(|count| count as f64)));
    Gauge("kraftlet_ready", "Whether this node is ready: 1 or 0")
        .register(metrics, single(f64::from(probe::readyz(snapshot, now).passes())));
    Gauge("kraftlet_safe_to_stop", "Whether this node can be stopped safely now: 1 or 0")
        .register(metrics, single(f64::from(probe::safe_to_stop(snapshot, now).passes())));
    Gauge("kraftlet_restart_pending", "Whether the settings have changed since Kafka was started: 1 or 0")
        .register(metrics, single(snapshot.restart_pending.map(f64::from)));
    let by_log_dir = |value: fn(&LogDirSnapshot) -> u64| {
        snapshot.log_dirs.iter().map(move |one| (vec![("log_dir", one.path.to_string())], value(one) as f64))
    };
    Gauge("kraftlet_log_dir_free_bytes", "Bytes that Kafka can still write to the disk of a log directory")
        .register(metrics, by_log_dir(|one| one.free_bytes));
    Gauge("kraftlet_log_dir_size_bytes", "The size of the disk of a log directory")
        .register(metrics, by_log_dir(|one| one.size_bytes));
}

fn register_conditions(metrics: &mut Registry, conditions: &[HealthCondition]) {
    let mut count = BTreeMap::<Labels, f64>::new();
    let mut earliest = BTreeMap::<Labels, f64>::new();
    for condition in conditions {
        let labels = vec![("reason", condition.reason.to_string())];
        let deadline = unix_seconds(condition.deadline);
        earliest.entry(labels.clone()).and_modify(|at| *at = at.min(deadline)).or_insert(deadline);
        *count.entry(labels).or_default() += 1.0;
    }
    Gauge("kraftlet_conditions", "Current conditions by reason").register(metrics, count);
    Gauge("kraftlet_condition_deadline_timestamp_seconds", "When a condition starts to affect the service")
        .register(metrics, earliest);
}

/// One sample without labels, if the value is known.
fn single(value: impl Into<Option<f64>>) -> Option<(Labels, f64)> {
    Some((Labels::new(), value.into()?))
}

/// A sample with the value 1 and the state as its label, if the state is known.
fn state(state: Option<impl fmt::Display>) -> Option<(Labels, f64)> {
    Some((vec![("state", state?.to_string())], 1.0))
}

/// Seconds since the Unix epoch; 0 for earlier times.
fn unix_seconds(at: SystemTime) -> f64 {
    at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

impl Gauge {
    fn register(self, metrics: &mut Registry, samples: impl IntoIterator<Item = (Labels, f64)>) {
        let Self(name, help) = self;
        let samples = Samples { kind: MetricType::Gauge, by_labels: samples.into_iter().collect() };
        // The registry appends the unit to the name.
        match name.rsplit_once('_') {
            Some((name, "seconds")) => metrics.register_with_unit(name, help, Unit::Seconds, samples),
            Some((name, "bytes")) => metrics.register_with_unit(name, help, Unit::Bytes, samples),
            _ => metrics.register(name, help, samples),
        }
    }
}

impl EncodeMetric for Samples {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (labels, value) in &self.by_labels {
            match self.kind {
                MetricType::Counter => {
                    encoder.encode_family(labels)?.encode_counter::<NoLabelSet, f64, f64>(value, None)?;
                }
                _ if labels.is_empty() => encoder.encode_gauge(value)?,
                _ => encoder.encode_family(labels)?.encode_gauge(value)?,
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        self.kind
    }

    /// The registry omits a metric without samples.
    fn is_empty(&self) -> bool {
        self.by_labels.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::reporting::BoundedText;
    use crate::health::testing::{at, full_snapshot};

    fn record(probe_durations: &ProbeDurations, micros: u64) {
        let duration = Duration::from_micros(micros).as_secs_f64();
        probe_durations.get_or_create(&[("path", "/readyz")]).observe(duration);
    }

    fn rendered(snapshot: &Snapshot, resident_bytes: Option<u64>) -> String {
        let probe_durations = probe_durations();
        record(&probe_durations, 30);
        render_metrics(snapshot, at(60), resident_bytes, probe_durations)
    }

    #[test]
    fn each_response_is_in_one_bucket() {
        let probe_durations = probe_durations();
        for micros in [0, 24, 25, 999, 1_000, 2_000_000] {
            record(&probe_durations, micros);
        }
        let got = render_metrics(&full_snapshot(), at(60), None, probe_durations);
        let value = |name: &str| -> f64 {
            let line = got.lines().find_map(|line| line.strip_prefix(name)?.split_once("path=\"/readyz\"} "));
            line.unwrap_or_else(|| panic!("no {name} in\n{got}")).1.parse().unwrap()
        };
        // A bucket includes its bound and all smaller buckets.
        let buckets: Vec<f64> = ["0.000025", "0.00005", "0.0005", "0.001", "0.1", "+Inf"]
            .iter()
            .map(|bound| value(&format!("kraftlet_probe_duration_seconds_bucket{{le=\"{bound}\"")))
            .collect();
        assert_eq!(buckets, [3.0, 3.0, 3.0, 5.0, 5.0, 6.0]);
        assert!((value("kraftlet_probe_duration_seconds_sum") - 2.002_048).abs() < 1e-9, "{got}");
        assert!(got.contains("kraftlet_probe_duration_seconds_count{path=\"/livez\"} 0\n"), "{got}");
    }

    #[test]
    fn every_value_of_the_snapshot_has_a_series() {
        let snapshot = Snapshot { cluster_nodes: Some(3), ..full_snapshot() };
        let ca = snapshot.certificates[0].trust.anchors[0].fingerprint.short();
        let got = rendered(&snapshot, Some(9_437_184));
        assert!(got.ends_with("# EOF\n"), "{got}");
        let checked_apart = ["#", "kraftlet_probe_duration", "kraftlet_client_", "kraftlet_renewals_total"];
        let is_shown = |line: &&str| !checked_apart.iter().any(|start| line.starts_with(start));
        let samples: Vec<&str> = got.lines().filter(is_shown).collect();
        let want = [
            r#"kraftlet_build_info{version="0.1.0"} 1"#,
            "process_start_time_seconds 1800000000.0",
            "process_resident_memory_bytes 9437184.0",
            r#"kraftlet_installed_leaf_not_before_timestamp_seconds{certificate="node"} 1800000000.0"#,
            r#"kraftlet_installed_leaf_not_after_timestamp_seconds{certificate="node"} 1800000120.0"#,
            r#"kraftlet_certificate_state{certificate="node",state="Serving"} 1.0"#,
            &format!(
                r#"kraftlet_trust_anchor_not_after_timestamp_seconds{{anchor="{ca}",certificate="node"}} 1800999999.0"#
            ),
            r#"kraftlet_trust_waits_for{certificate="node"} 1.0"#,
            r#"kraftlet_renewal_attempts{certificate="node"} 0.0"#,
            r#"kraftlet_next_renewal_timestamp_seconds{certificate="node"} 1800000080.0"#,
            r#"kraftlet_last_renewal_timestamp_seconds{certificate="node"} 1800000055.0"#,
            r#"kraftlet_last_renewal_duration_seconds{certificate="node"} 1.234"#,
            r#"kraftlet_last_verify_duration_seconds{certificate="node"} 0.034"#,
            r#"kraftlet_leaf_not_after_timestamp_seconds{certificate="node",channel="listener CLIENT"} 1800000120.0"#,
            r#"kraftlet_leaf_not_after_timestamp_seconds{certificate="node",channel="raft client"} 1800000110.0"#,
            r#"kraftlet_restart_needed_by_timestamp_seconds{certificate="node",channel="raft client"} 1800000110.0"#,
            r#"kraftlet_channel_observed_timestamp_seconds{certificate="node",channel="listener CLIENT"} 1800000055.0"#,
            r#"kraftlet_channel_observed_timestamp_seconds{certificate="node",channel="raft client"} 1800000055.0"#,
            r#"kraftlet_channel_state{certificate="node",channel="listener CLIENT",state="served"} 1.0"#,
            r#"kraftlet_channel_state{certificate="node",channel="raft client",state="inUseUntilRestart"} 1.0"#,
            r#"kraftlet_channel_state{certificate="node",channel="replica fetcher",state="unknown"} 1.0"#,
            "kraftlet_revoked_certificates 2.0",
            r#"kraftlet_quorum_state{state="Degraded"} 1.0"#,
            "kraftlet_quorum_observed_timestamp_seconds 1800000059.0",
            "kraftlet_quorum_leader 1.0",
            "kraftlet_quorum_epoch 7.0",
            "kraftlet_quorum_epochs_per_minute 1.0",
            "kraftlet_quorum_high_watermark 4711.0",
            "kraftlet_quorum_voters 3.0",
            "kraftlet_quorum_spare_voters 0.0",
            r#"kraftlet_quorum_voter_lag_records{voter="0"} 0.0"#,
            r#"kraftlet_quorum_voter_lag_records{voter="1"} 0.0"#,
            r#"kraftlet_quorum_voter_fetch_age_seconds{voter="0"} 0.12"#,
            r#"kraftlet_quorum_voter_fetch_age_seconds{voter="1"} 0.0"#,
            r#"kraftlet_quorum_voter_fetch_age_seconds{voter="2"} 41.0"#,
            r#"kraftlet_controller_state{state="CaughtUp"} 1.0"#,
            r#"kraftlet_broker_state{state="Unfenced"} 1.0"#,
            "kraftlet_broker_metadata_lag_records 1.0",
            "kraftlet_cluster_nodes 3.0",
            "kraftlet_ready 1.0",
            "kraftlet_safe_to_stop 0.0",
            "kraftlet_restart_pending 1.0",
            r#"kraftlet_log_dir_free_bytes{log_dir="/var/lib/kafka/data"} 32212254720.0"#,
            r#"kraftlet_log_dir_size_bytes{log_dir="/var/lib/kafka/data"} 107374182400.0"#,
            "kraftlet_peers_failing 0.0",
            r#"kraftlet_conditions{reason="RestartNeeded"} 1.0"#,
            r#"kraftlet_condition_deadline_timestamp_seconds{reason="RestartNeeded"} 1800000110.0"#,
        ];
        assert_eq!(samples, want, "{got}");
        for want in [
            "# TYPE kraftlet_probe_duration_seconds histogram\n",
            "kraftlet_probe_duration_seconds_count{path=\"/readyz\"} 1\n",
            "kraftlet_probe_duration_seconds_bucket{le=\"0.000025\",path=\"/readyz\"} 0\n",
            "kraftlet_probe_duration_seconds_bucket{le=\"+Inf\",path=\"/readyz\"} 1\n",
            "kraftlet_probe_duration_seconds_count{path=\"/livez\"} 0\n",
        ] {
            assert!(got.contains(want), "want {want} in\n{got}");
        }
    }

    #[test]
    fn usual_results_of_renewals_begin_with_zero() {
        let mut snapshot = full_snapshot();
        for count in ["1.0", "0.0"] {
            let got = rendered(&snapshot, None);
            for reason in ["LeafRenewed", "SignerUnreachable"] {
                let want = format!("kraftlet_renewals_total{{certificate=\"node\",reason=\"{reason}\"}} {count}\n");
                assert!(got.contains(&want), "want {want} in\n{got}");
            }
            snapshot.certificates[0].renewals_by_reason.clear();
        }
    }

    #[test]
    fn clients_have_a_series_for_each_listener_and_cause() {
        let got = rendered(&full_snapshot(), None);
        let samples: Vec<&str> = got.lines().filter(|line| line.starts_with("kraftlet_client_")).collect();
        let want = [
            r#"kraftlet_client_connections{listener="CLIENT"} 12.0"#,
            r#"kraftlet_client_certificates_expiring{listener="CLIENT"} 1.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="CertificateInvalid",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="Closed",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="Expired",listener="CLIENT"} 3.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="NoCertificate",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="NotTls",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="NotYetValid",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="Other",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="RejectedByClient",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="Revoked",listener="CLIENT"} 0.0"#,
            r#"kraftlet_client_handshake_failures_total{cause="UnknownCa",listener="CLIENT"} 0.0"#,
        ];
        assert_eq!(samples, want, "{got}");
    }

    #[test]
    fn series_are_unique_and_labels_are_escaped() {
        let mut snapshot = full_snapshot();
        let mut duplicate = snapshot.conditions[0].clone();
        duplicate.deadline = SystemTime::UNIX_EPOCH;
        snapshot.conditions.push(duplicate);
        let mut odd = snapshot.channels[0].clone();
        odd.name = BoundedText::new("a\"} 1\nb\\");
        snapshot.channels.extend([odd.clone(), odd]);
        let got = rendered(&snapshot, None);
        let mut series: Vec<&str> = got.lines().filter_map(|line| Some(line.rsplit_once(' ')?.0)).collect();
        series.retain(|name| !name.starts_with('#'));
        let all = series.len();
        series.sort_unstable();
        series.dedup();
        assert_eq!(series.len(), all, "{got}");
        for want in [
            "kraftlet_conditions{reason=\"RestartNeeded\"} 2.0",
            "kraftlet_condition_deadline_timestamp_seconds{reason=\"RestartNeeded\"} 0.0",
            r#"channel="a\"} 1 b\\""#,
        ] {
            assert!(got.contains(want), "want {want} in\n{got}");
        }
        assert!(!got.contains("process_resident_memory"), "{got}");
    }
}
