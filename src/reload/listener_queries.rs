//! Handshakes with listeners, reload requests to Kafka, the engine's report, and the files of an attached node.
//!
//! This file does I/O.

use std::io;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::base::{HasReason, Reason, ReportedError, disk, error_chain};
use crate::certificates;
use crate::certificates::MAX_READS;
use crate::kafka::{
    ConfigResource, ConnectionError, Endpoint, ErrorCode, KafkaConnection, KafkaVersion, NodeId, ResponseError,
};
use crate::pki::PresentedCertificates;
use crate::reload::attached_node::AttachedNode;
use crate::reload::engine::EngineState;
use crate::reload::node_properties::ListenerName;
use crate::reload::verify::{ExpectedLeaf, ListenerHandshake, ListenerReport, ListenerVerdict};
use crate::reload::{engine, verify};

#[derive(Debug, Clone)]
pub struct ListenerCheck {
    pub listener: String,
    /// Has no login, because Kafka responds to ApiVersions before one.
    pub endpoint: Endpoint,
    /// How many handshakes in a row must present the new leaf: each network thread reloads its stores separately.
    pub handshakes: usize,
    pub expected: ExpectedLeaf,
    /// Added to the limit for one handshake, for a busy broker.
    pub extra_time: Duration,
}

/// The limit for one handshake, within the deadline for all. A network thread that hangs is tested again by a later
/// handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// Parallel handshakes with one listener: as many as Kafka has network threads by default.
const PARALLEL_HANDSHAKES: usize = 3;

/// A request to remove this property of a listener makes Kafka reload its stores.
const RELOAD_KEY: &str = "ssl.keystore.location";

/// The pause after the first unsuccessful pass, doubled after each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// The longest pause. A reload takes Kafka about a second, and a pass is a single handshake as long as nothing has
/// changed.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Checks all listeners in parallel, and repeats this until each serves the expected certificate or the deadline has
/// passed. The reports are in the order of the checks.
pub async fn verify_listeners(checks: &[ListenerCheck], deadline: Instant) -> Vec<ListenerReport> {
    let mut reports = verify_once(checks, deadline).await;
    let mut pause = FIRST_PAUSE;
    loop {
        let is_unverified = |report: &ListenerReport| report.verdict != ListenerVerdict::Served;
        let next = Instant::now() + pause;
        if !reports.iter().any(is_unverified) || next >= deadline {
            return reports;
        }
        sleep_until(next).await;
        let unverified = checks.iter().cloned().zip(&mut reports).filter(|(_, report)| is_unverified(report));
        let (again, old_reports): (Vec<ListenerCheck>, Vec<&mut ListenerReport>) = unverified.unzip();
        let has_time = again.iter().all(|check| Instant::now() + HANDSHAKE_TIMEOUT + check.extra_time <= deadline);
        for (previous, report) in old_reports.into_iter().zip(verify_once(&again, deadline).await) {
            // A handshake that the deadline interrupts shows nothing, so the previous result stays.
            if has_time || !matches!(report.verdict, ListenerVerdict::TimedOut(_)) {
                *previous = report;
            }
        }
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

/// Checks all listeners once, in parallel. The reports are in the order of the checks.
pub async fn verify_once(checks: &[ListenerCheck], deadline: Instant) -> Vec<ListenerReport> {
    let mut tasks = JoinSet::new();
    for (at, check) in checks.iter().cloned().enumerate() {
        tasks.spawn(async move {
            let verdict = verify_listener(&check, deadline).await;
            (at, ListenerReport { listener: check.listener, want: check.expected.leaf, verdict })
        });
    }
    let mut reports = tasks.join_all().await;
    reports.sort_by_key(|(at, _)| *at);
    reports.into_iter().map(|(_, report)| report).collect()
}

/// One handshake and, if it presents the new leaf, the remaining ones. The first that does not ends the check.
async fn verify_listener(check: &ListenerCheck, deadline: Instant) -> ListenerVerdict {
    let endpoint = Arc::new(check.endpoint.clone());
    let limit = HANDSHAKE_TIMEOUT + check.extra_time;
    let mut handshakes = vec![observe_handshake(&endpoint, limit, deadline).await];
    let mut remaining = check.handshakes.saturating_sub(1);
    let mut running = JoinSet::new();
    while verify::evaluate(&check.expected, &handshakes) == ListenerVerdict::Served {
        while remaining > 0 && running.len() < PARALLEL_HANDSHAKES {
            let endpoint = Arc::clone(&endpoint);
            running.spawn(async move { observe_handshake(&endpoint, limit, deadline).await });
            remaining -= 1;
        }
        // Tasks are cancelled only together with this one.
        let Some(Ok(one)) = running.join_next().await else { break };
        handshakes.push(one);
    }
    verify::evaluate(&check.expected, &handshakes)
}

async fn observe_handshake(endpoint: &Endpoint, limit: Duration, deadline: Instant) -> ListenerHandshake {
    let (presented, response) = handshake(endpoint, deadline.min(Instant::now() + limit)).await;
    ListenerHandshake::new(&presented, response)
}

/// When the CA changes, a node installs its new leaf only after every peer trusts the new CA. A peer's own leaf does
/// not show which CAs it trusts, so the agent presents the new leaf to it.
#[derive(Debug, Clone)]
pub struct PeerProbe {
    /// Whether the peer requested a leaf and accepted it. The response of a peer that requests none proves nothing.
    pub accepts_leaf: bool,
    pub presented: PresentedCertificates,
}

/// Presents the leaf of `endpoint`, which need not be installed, to a peer.
pub async fn probe(endpoint: &Endpoint, deadline: Instant) -> PeerProbe {
    let (presented, response) = handshake(endpoint, deadline).await;
    PeerProbe { accepts_leaf: response.is_ok() && presented.requests_client_leaf, presented }
}

/// A handshake and an ApiVersions request. Returns the certificates that the peer presented, also after an error.
pub async fn handshake(endpoint: &Endpoint, deadline: Instant) -> (PresentedCertificates, Result<(), ConnectionError>) {
    let mut connection = match KafkaConnection::open(endpoint, deadline).await {
        Ok(connection) => connection,
        Err(error) => return (error.presented().cloned().unwrap_or_default(), Err(error)),
    };
    let presented = connection.presented.clone();
    let response = connection.api_versions().await.map(drop);
    if response.is_ok() {
        connection.close().await;
    }
    (presented, response)
}

/// Requests a broker or combined node to reload its stores: all of them, whatever `listener` is. `endpoint` is one of
/// its own listeners for brokers or clients, because a broker rejects any id but its own (`ConfigAdminManager`).
/// Success means only that Kafka accepted the request.
pub async fn reload_broker(
    endpoint: &Endpoint,
    node_id: NodeId,
    listener: &ListenerName,
    deadline: Instant,
) -> Result<(), ConnectionError> {
    let mut connection = KafkaConnection::open(endpoint, deadline).await?;
    connection.alter_config(ConfigResource::Node(node_id), &listener.key(RELOAD_KEY), None).await?;
    connection.close().await;
    Ok(())
}

/// Requests a reload of a dedicated controller from the active controller. To find that one, DescribeQuorum is sent
/// to all `controllers` at once: only the leader responds to it. `release` is that of the running Kafka, if known.
pub async fn reload_controller(
    controllers: &[Endpoint],
    node_id: NodeId,
    listener: &ListenerName,
    release: Option<KafkaVersion>,
    deadline: Instant,
) -> Result<(), ReportedError> {
    let mut connecting = JoinSet::new();
    for endpoint in controllers {
        let endpoint = endpoint.clone();
        connecting.spawn(async move {
            let mut connection = KafkaConnection::open(&endpoint, deadline).await?;
            connection.describe_quorum().await?;
            Ok::<_, ConnectionError>(connection)
        });
    }
    let mut errors = Vec::new();
    while let Some(connected) = connecting.join_next().await {
        match connected {
            Ok(Ok(mut connection)) => {
                let response =
                    connection.alter_config(ConfigResource::Node(node_id), &listener.key(RELOAD_KEY), None).await;
                connection.close().await;
                return response.map_err(|error| controller_error(&error, node_id, release));
            }
            Ok(Err(error)) => errors.push(error_chain(&error)),
            // Tasks are cancelled only together with this one.
            Err(_) => {}
        }
    }
    errors.sort();
    let message = format!("no active controller responded: {}", errors.join("; "));
    Err(ReportedError::new(Reason::ActiveControllerNotResponding, message))
}

pub fn reload_error(error: &ConnectionError) -> ReportedError {
    ReportedError::new(error.reason(), "cannot request a reload").with_source(error)
}

/// Interprets the active controller's error for a dedicated controller. Before 4.3, the active controller of a dynamic
/// quorum rejects the ids of controllers (KAFKA-18928). From 4.3 on, an unknown controller has not registered yet, and
/// the request may be repeated.
fn controller_error(error: &ConnectionError, node_id: NodeId, release: Option<KafkaVersion>) -> ReportedError {
    let ConnectionError::Response { source, .. } = error else { return reload_error(error) };
    let is_unknown_id = matches!(source, ResponseError::Rejected { code: ErrorCode::BROKER_ID_NOT_REGISTERED, .. });
    if !is_unknown_id || release.is_some_and(|release| release.is_at_least(4, 3)) {
        return reload_error(error);
    }
    let message = "is a controller of a dynamic quorum; reloading it requires Kafka 4.3 or later";
    ReportedError::new(Reason::RestartNeeded, format!("node {node_id} {message}")).with_source(error)
}

/// The report of the engines in Kafka. `None` if there is none: Kafka has not started yet, or cannot write there.
pub fn read_engine_report(path: &Path) -> Result<Option<Vec<EngineState>>, ReportedError> {
    let name = path.display();
    let unreadable = |error: io::Error| {
        ReportedError::new(Reason::EngineReportUnreadable, format!("cannot read {name}")).with_source(&error)
    };
    let file = match disk::open_regular(path, disk::SymlinkHandling::Refuse) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(unreadable)?,
    };
    let file = file.ok_or_else(|| unreadable(io::Error::new(io::ErrorKind::InvalidInput, "not a file")))?;
    let mut bytes = Vec::new();
    file.take(engine::MAX_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    engine::parse_engine_report(&bytes).map(Some).map_err(|error| error.context(&name))
}

/// Reads the node whose `server.properties` is at `path`, with all files that they name as a consistent set.
pub fn read_node(path: &Path, release: Option<KafkaVersion>) -> Result<AttachedNode, ReportedError> {
    let read = certificates::read_together(|read| {
        let bytes = read(path).map_err(|error| error.at(path))?;
        AttachedNode::new(path, &bytes, release, read)
    });
    read.unwrap_or_else(|| {
        let name = path.display();
        let message = format!("the files referenced by {name} changed {MAX_READS} times while they were read");
        Err(ReportedError::new(Reason::StoresChanging, message))
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::base::HasReason;
    use crate::pki;
    use crate::pki::testing;

    const HAND_MADE: &str = include_str!("../../tests/fixtures/attach/hand-made.properties");

    fn rejection(code: ErrorCode) -> ConnectionError {
        let source = ResponseError::Rejected { code, message: None };
        ConnectionError::Response { address: "kafka-0:9093".to_owned(), wanted: "a change", source }
    }

    #[test]
    fn controllers_unknown_to_old_releases_need_a_restart() {
        let node_id: NodeId = 7.try_into().unwrap();
        let old = Some("4.2.1".parse().unwrap());
        let new = Some("4.3.0".parse().unwrap());
        for (code, release, want) in [
            (ErrorCode::BROKER_ID_NOT_REGISTERED, old, "RestartNeeded"),
            (ErrorCode::BROKER_ID_NOT_REGISTERED, None, "RestartNeeded"),
            (ErrorCode::BROKER_ID_NOT_REGISTERED, new, "PeerRequestRejected"),
            (ErrorCode::NOT_CONTROLLER, old, "PeerRequestRejected"),
        ] {
            let error = controller_error(&rejection(code), node_id, release);
            assert_eq!(error.reason().name(), want, "{code} {release:?}");
        }
        let error = controller_error(&rejection(ErrorCode::BROKER_ID_NOT_REGISTERED), node_id, old);
        assert_eq!(
            error.to_string(),
            "node 7 is a controller of a dynamic quorum; reloading it requires Kafka 4.3 or later"
        );
    }

    #[test]
    fn timeouts_are_no_rejections() {
        assert!(rejection(ErrorCode::NOT_CONTROLLER).is_rejection());
        assert!(!ConnectionError::ResponseTimedOut { address: "kafka-0:9091".to_owned() }.is_rejection());
    }

    #[test]
    fn missing_engine_report_is_none_and_errors_have_reasons() {
        let root = tempfile::tempdir().unwrap();
        let read_bytes = |name: &str, bytes: &[u8]| {
            fs::write(root.path().join(name), bytes).unwrap();
            read_engine_report(&root.path().join(name))
        };
        assert!(read_engine_report(&root.path().join("none")).unwrap().is_none());
        assert_eq!(read_bytes("good", b"{\"process\":\"p\",\"lines\":0}\n").unwrap().unwrap(), []);
        assert_eq!(read_bytes("torn", b"{\"pro").unwrap_err().reason().name(), "EngineReportInvalid");
        assert_eq!(
            read_bytes("large", &[0; engine::MAX_BYTES * 2]).unwrap_err().reason().name(),
            "EngineReportTooLarge"
        );
        assert_eq!(read_engine_report(root.path()).unwrap_err().reason().name(), "EngineReportUnreadable");
    }

    fn reasons(attached: &AttachedNode) -> Vec<String> {
        let all = attached.certificates.iter().flat_map(|one| &one.findings);
        all.map(|finding| format!("{}: {finding}", finding.reason().name())).collect()
    }

    #[test]
    fn store_errors_are_reported_with_their_file() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().display().to_string();
        let path = |name: &str| root.path().join(name);
        fs::write(path("server.properties"), HAND_MADE.replace("/etc/kafka/tls", &folder)).unwrap();
        let ca = testing::root("ca");
        let leaf = ca.sign(testing::leaf_params("node", &["a"]));
        let keystore = pki::keystore_pem(&leaf.private_key(), [&leaf.certificate]);
        fs::write(path("keystore.pem"), &keystore).unwrap();
        fs::write(path("ca.crt"), pki::truststore_pem([&ca.certificate])).unwrap();
        let found = || read_node(&path("server.properties"), None).unwrap();
        assert_eq!(reasons(&found()), Vec::<String>::new());
        let bundle = found().certificates[0].bundle().unwrap();
        assert_eq!((bundle.leaf(), bundle.anchors()), (&leaf.certificate, [ca.certificate].as_slice()));

        let check = |reason: &str, message: &str| {
            let found = found();
            assert_eq!(reasons(&found), [format!("{reason}: {folder}/keystore.pem {message}")]);
            assert!(found.certificates[0].bundle().is_none() && found.certificates[0].anchors.len() == 1);
        };
        fs::write(path("keystore.pem"), "").unwrap();
        check("FileEmpty", "is empty");
        fs::File::create(path("keystore.pem")).unwrap().set_len(20 * 1024 * 1024).unwrap();
        check("FileTooLarge", "has more than 1048576 bytes");
        fs::remove_file(path("keystore.pem")).unwrap();
        check("FileMissing", "is missing");
        fs::create_dir(path("keystore.pem")).unwrap();
        check("FileNotRegular", "is not a regular file");
    }

    #[test]
    fn missing_properties_are_an_error() {
        let error = read_node(Path::new("/nowhere/server.properties"), None).unwrap_err();
        assert_eq!(
            (error.reason().name(), error.to_string().as_str()),
            ("FileMissing", "/nowhere/server.properties is missing")
        );
    }
}
