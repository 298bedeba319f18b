//! What the sidecar of an application reports to `kubectl kraftlet rotate-ca`, `renew` and `revoke`.

use serde::{Deserialize, Serialize};

use crate::base::reporting::BoundedText;
use crate::clients::{PresentedCertificate, SerialNumber};
use crate::pki::Fingerprint;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientSidecarStatus {
    /// Pods with `hostNetwork` share the port, so another pod's sidecar may respond.
    pub pod_uid: BoundedText,
    /// `<namespace>.<cluster>`.
    pub cluster: String,
    /// The trust anchors in the files.
    pub anchors: Vec<Fingerprint>,
    /// Those under which the leaf in the files verifies.
    pub leaf_anchors: Vec<Fingerprint>,
    /// The serial numbers of the latest leaves of the pod. Open connections may still be from any of them.
    pub serials: Vec<SerialNumber>,
    /// The leaf in the files.
    #[serde(default)]
    pub leaf: Option<PresentedCertificate>,
    pub engine: ClientEngineState,
    /// Why the last request to the signer has failed.
    pub error: Option<BoundedText>,
}

/// What the SSL engine in the application has loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ClientEngineState {
    /// No Java client uses the engine now. What other clients have read is unknown.
    NotUsed,
    /// All new connections use the present files.
    Current,
    /// It has earlier files, or its report cannot be read.
    #[serde(other)]
    Outdated,
}

pub const CLIENT_STATUS_PATH: &str = "/v1/client/status";

/// Makes the sidecar query the signer now. The response is the status before that.
pub const CLIENT_REFRESH_PATH: &str = "/v1/client/refresh";

/// The same, but the sidecar also replaces a certificate that is still current.
///
/// A new certificate ends a revocation, and the application reaches the port just as a port-forward does. So the query
/// must be a token from the sidecar's log, which the application's container cannot read.
pub const CLIENT_RENEW_PATH: &str = "/v1/client/renew";

/// The words before that token in the log.
pub const RENEWAL_TOKEN_LABEL: &str = "the token for one renewal is ";

/// The last token in the log of a sidecar.
pub fn renewal_token_in(log: &str) -> Option<&str> {
    let (_, rest) = log.rsplit_once(RENEWAL_TOKEN_LABEL)?;
    rest.split(|next: char| !next.is_ascii_hexdigit()).next()
}
