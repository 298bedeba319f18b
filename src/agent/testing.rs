//! In-memory stores, source and node for tests of the loops.
//!
//! This file does I/O.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::mpsc as threads;
use std::time::Duration;

use tokio::task::LocalSet;
use tokio::time::{Instant, sleep};

use crate::agent::certificate_stores::{CertificateProfile, CertificateStores, SourceTask, blocking_task};
use crate::agent::context::{NodeState, SidecarContext};
use crate::agent::snapshot_publisher::SnapshotPublisher;
use crate::base::Reason;
use crate::certificates::{CertificateBundle, LeafIssuance, RenewalError, RenewalSchedule, StoreRole};
use crate::cluster::ReloadSetting;
use crate::node;
use crate::node::{InputArgs, NodeInputs, QuorumClientConfig, node_channels};
use crate::pki::testing::TestCertificate;
use crate::pki::{Certificate, RenewPoint, testing};
use crate::quorum::ShutdownTimeouts;
use crate::reload::{ListenerName, NodeChannels, NodeProperties};

/// The result of a fetch.
#[allow(clippy::large_enum_variant, reason = "there is one of it at a time")]
pub(crate) enum FakeFetch {
    Succeeds(CertificateBundle),
    Fails,
    /// Blocks until the sender is dropped.
    Hangs(threads::Receiver<()>),
}

/// How a source responds to every request.
#[derive(Debug, Clone, Copy)]
pub(crate) enum FakeResponse {
    AtOnce,
    After(Duration),
    Refusal,
    Never,
}

/// Stores in memory with a source that gives the listed results, and fails after the last.
pub(crate) struct MemoryStores {
    profile: CertificateProfile,
    pub(crate) installed: RefCell<CertificateBundle>,
    backup: RefCell<Option<CertificateBundle>>,
    /// The present trust anchors of the source; `None`: there is no CA rotation.
    pub(crate) source_anchors: RefCell<Option<Vec<Certificate>>>,
    /// What a refresh makes of these; `None`: it fails.
    pub(crate) uncached_anchors: RefCell<Option<Vec<Certificate>>>,
    pub(crate) response: Cell<FakeResponse>,
    pub(crate) fetches: RefCell<VecDeque<FakeFetch>>,
    /// The operations, with their times.
    pub(crate) operations: RefCell<Vec<(&'static str, Instant)>>,
}

impl MemoryStores {
    fn respond<T: Send + 'static>(
        &self,
        task: impl FnOnce() -> Result<T, RenewalError> + Send + 'static,
    ) -> SourceTask<T> {
        let response = self.response.get();
        Box::pin(async move {
            match response {
                FakeResponse::AtOnce => {}
                FakeResponse::After(delay) => sleep(delay).await,
                FakeResponse::Refusal => {
                    return Err(RenewalError::new(Reason::SignerRequestRejected, "the signer refused the request"));
                }
                FakeResponse::Never => std::future::pending().await,
            }
            blocking_task(task).await
        })
    }

    fn record(&self, what: &'static str) {
        self.operations.borrow_mut().push((what, Instant::now()));
    }

    pub(crate) fn operation_names(&self) -> Vec<&'static str> {
        self.operations.borrow().iter().map(|(what, _)| *what).collect()
    }
}

impl CertificateStores for MemoryStores {
    fn profile(&self) -> &CertificateProfile {
        &self.profile
    }

    fn source_files(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    fn installed(&self) -> Option<CertificateBundle> {
        Some(self.installed.borrow().clone())
    }

    fn last_good(&self) -> Option<CertificateBundle> {
        let anchors = self.installed.borrow().anchors().to_vec();
        self.backup.borrow().as_ref().map(|backup| backup.with_anchors(anchors))
    }

    fn fetch_task(&self) -> Result<SourceTask<CertificateBundle>, RenewalError> {
        self.record("fetch");
        let next = self.fetches.borrow_mut().pop_front().unwrap_or(FakeFetch::Fails);
        Ok(self.respond(move || match next {
            FakeFetch::Succeeds(bundle) => Ok(bundle),
            FakeFetch::Fails => Err(RenewalError::new(Reason::SignerUnreachable, "the source is unavailable")),
            FakeFetch::Hangs(released) => {
                let _ = released.recv();
                Err(RenewalError::new(Reason::SignerUnreachable, "the source timed out"))
            }
        }))
    }

    fn fetch_anchors_task(&self) -> Result<SourceTask<Option<Vec<Certificate>>>, RenewalError> {
        let Some(anchors) = self.source_anchors.borrow().clone() else { return Ok(Box::pin(async { Ok(None) })) };
        Ok(self.respond(move || Ok(Some(anchors))))
    }

    fn refresh_anchors_task(&self) -> Result<SourceTask<()>, RenewalError> {
        let Some(anchors) = self.uncached_anchors.borrow().clone() else {
            return Ok(self.respond(|| Err(RenewalError::new(Reason::SignerUnreachable, "the source is unavailable"))));
        };
        self.source_anchors.replace(Some(anchors));
        Ok(self.respond(|| Ok(())))
    }

    fn check(&self, _: &CertificateBundle, _: Option<&CertificateBundle>) -> Result<(), RenewalError> {
        Ok(())
    }

    fn install(&self, _part: StoreRole, wanted: &CertificateBundle, keep: bool) -> Result<(), RenewalError> {
        self.record("install");
        let before = self.installed.replace(wanted.clone());
        if keep {
            self.backup.replace(Some(before));
        }
        Ok(())
    }

    fn roll_back(&self, _part: StoreRole) -> Result<(), RenewalError> {
        self.record("roll back");
        self.installed.replace(self.backup.borrow().clone().unwrap());
        Ok(())
    }
}

/// Stores with a leaf that is valid for half an hour, and a source with these results.
pub(crate) fn memory_stores(source: impl IntoIterator<Item = FakeFetch>) -> Rc<MemoryStores> {
    Rc::new(MemoryStores {
        profile: CertificateProfile {
            name: "node".to_owned(),
            listeners: Vec::new(),
            source: "the signer".to_owned(),
            schedule: RenewalSchedule::new(RenewPoint::from_percent(66).unwrap(), "c", "kafka-0", 0, 3),
            issuance: LeafIssuance::OnRequest,
            is_managed: true,
        },
        installed: RefCell::new(bundle(30)),
        backup: RefCell::default(),
        source_anchors: RefCell::default(),
        uncached_anchors: RefCell::default(),
        response: Cell::new(FakeResponse::AtOnce),
        fetches: source.into_iter().collect::<VecDeque<_>>().into(),
        operations: RefCell::default(),
    })
}

/// The same for one listener, with a source that gives no leaf.
pub(crate) fn listener_stores(listener: &str) -> Rc<MemoryStores> {
    let mut stores = memory_stores([]);
    Rc::get_mut(&mut stores).unwrap().profile.listeners.push(ListenerName::new(listener));
    stores
}

/// A CA that is valid now, whatever the clock of this machine shows.
pub(crate) fn lasting_ca(name: &str) -> TestCertificate {
    let mut params = testing::ca_params(name);
    params.not_before = (testing::now() - testing::days(9000)).into();
    params.not_after = (testing::now() + testing::days(9000)).into();
    TestCertificate::self_signed(params, &rcgen::PKCS_ECDSA_P256_SHA256)
}

pub(crate) fn run_with_paused_clock(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    LocalSet::new().block_on(&runtime.unwrap(), test);
}

/// A bundle whose leaf is valid for this many minutes.
pub(crate) fn bundle(minutes: u64) -> CertificateBundle {
    let ca = testing::root("ca");
    let mut params = testing::leaf_params("kafka-0", &["kafka-0.kafka"]);
    params.not_before = testing::now().into();
    params.not_after = (testing::now() + Duration::from_secs(60 * minutes)).into();
    let leaf = ca.sign(params);
    CertificateBundle::new(leaf.private_key(), leaf.certificate, Vec::new(), [ca.certificate])
}

/// The inputs of a pod of a formed cluster with these pools. `more` has further settings.
pub(crate) fn node_inputs(pod: &str, pools: &str, more: &str) -> NodeInputs {
    let folder = tempfile::tempdir().unwrap();
    node::read_inputs(&input_args(folder.path(), pod, &settings_text(pools, more))).unwrap()
}

pub(crate) fn settings_text(pools: &str, more: &str) -> String {
    format!(
        "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: kafka\nnamespace: prod\nkafkaVersion: 4.4.0\n\
         clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nformed: true\npools: [{pools}]\n{more}\n"
    )
}

/// Writes the settings into the folder, and returns the arguments with which the pod reads them.
pub(crate) fn input_args(folder: &Path, pod: &str, text: &str) -> InputArgs {
    let settings = folder.join("cluster.yaml");
    std::fs::write(&settings, text).unwrap();
    let pod_info = folder.join("podinfo");
    let pod_name = Some(pod.to_owned());
    InputArgs { settings, pod_info, pod_name, namespace: None, image_profile: None, image_release: None }
}

pub(crate) fn controllers(started_with: &NodeInputs) -> QuorumClientConfig {
    let (properties, channels) = node_channels(started_with).unwrap();
    QuorumClientConfig::from_settings(started_with, &properties, &channels).unwrap()
}

/// A node without TLS, with `reload: engine`.
pub(crate) fn context(publisher: SnapshotPublisher, stores: &Rc<MemoryStores>) -> SidecarContext {
    let lines = b"node.id=0\nprocess.roles=broker,controller\nlisteners=PLAINTEXT://:9092";
    let properties = NodeProperties::parse(lines).unwrap();
    let channels = NodeChannels::of(&properties, None).unwrap();
    SidecarContext {
        publisher,
        pod: "kafka-0".to_owned(),
        reload: ReloadSetting::Engine,
        kafka_version: None,
        state: NodeState::new(QuorumClientConfig::from_properties(&properties, &channels, None)),
        channels,
        engine_report: None,
        start_note: None,
        inputs: None,
        certificate_stores: vec![Rc::clone(stores) as Rc<dyn CertificateStores>],
        shutdown_timeouts: ShutdownTimeouts {
            max_wait: Duration::from_secs(60),
            max_wait_alone: Duration::from_secs(60),
            grace_period: Duration::from_secs(90),
        },
    }
}
