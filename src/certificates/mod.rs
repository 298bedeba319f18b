//! Fetches a node's certificate from its source, checks it before anything is written, and installs it for Kafka.

mod node_jitter;
mod schedule;
mod truststore_change;
mod renewal_task;
mod renewal;
mod leaf_spec;
mod signer_api;
mod bundle;
mod sources;
mod listener_tls;
mod ca_expiry;
mod requirements;
mod truststore_check;
mod preflight;
mod node_trust;
mod install;
mod ca_rotation;

pub use bundle::CertificateBundle;
pub use ca_expiry::{CaLocation, ca_expiry, first_ca_expiry, signer_ca_stem};
pub use ca_rotation::{
    CaRotationCondition, CaRotationObservation, CaRotationPeer, CaRotationStage, CaRotationStep, PeerTrustReport,
    is_regular_renewal, next_rotation_step, verifying_anchors,
};
pub use install::{
    InstalledStores, StoreFormat, copy_step, install_steps, read_installed, read_truststore, reusable_bundle,
    steps_for_store,
};
pub use leaf_spec::LeafSpec;
pub use listener_tls::ListenerTls;
pub use node_jitter::NodeJitter;
pub use node_trust::{node_trust_warnings, unrelated_anchor};
pub use preflight::{expiry_warning, preflight};
pub use renewal::{RenewalState, step_renewal};
pub use renewal_task::{
    FetchedContent, LastRenewal, LeafIdentity, LeafIssuance, RefreshOrderState, RenewalAction, RenewalError,
    RenewalEvent, RenewalOrderState, RenewalPolicy, RenewalResult, RenewalTask, RollbackSupport, StoreRole, TaskResult,
};
pub use requirements::{CertificateRequirements, LeafAudience, PrincipalAuthorization};
pub use schedule::RenewalSchedule;
pub(crate) use schedule::retry_delay;
pub use signer_api::{
    CA_REVISION_QUERY, CLIENT_SIGN_PATH, CLIENT_TRUST_PATH, ClientAccess, EXISTING_CA_QUERY, SIGN_PATH,
    SignerApiRefusal, SignerApiResponse, TOKEN_AUDIENCE, TRUST_PATH,
};
pub use sources::cert_manager::CertManagerClient;
pub use sources::local_ca::LocalCa;
pub use sources::mounted::MountedFolder;
pub(crate) use sources::signer::MAX_ANCHORS_AGE;
pub use sources::signer::{CaRevisions, FETCH_RETRY_TIMEOUT, SIGNER_CA, SignerClient, TOKEN_FILE, TOKEN_FOLDER};
pub use sources::small_file::{ContentHash, ReadFile, SmallFileError};
pub(crate) use sources::small_file::{MAX_READS, read_together};
pub use sources::{BundleSource, SourceError};
pub use truststore_change::{AnchorFingerprints, PlannedTruststore, RemovalOrderState, old_cas};
pub use truststore_check::subject_or_fingerprint;
pub(crate) use truststore_check::{check_trust, unloadable_certificates};
