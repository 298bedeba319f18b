//! The TLS channels that follow from the inputs of this node, and the client for its peers.

use crate::base::{HasReason, Reason, error_chain};
use crate::certificates::{CertificateBundle, RenewalError};
use crate::node::inputs::NodeInputs;
use crate::pki::TlsClient;
use crate::program::{CommandError, Exit};
use crate::reload::{NodeChannels, NodeProperties};
use crate::{cluster, pki};

pub fn node_channels(inputs: &NodeInputs) -> Result<(NodeProperties, NodeChannels), CommandError> {
    let text = cluster::render_properties("", &inputs.server_properties.lines);
    let properties = NodeProperties::parse(text.as_bytes())
        .map_err(|error| CommandError::from_error(Exit::Usage, Reason::PropertiesInvalid, &error))?;
    let channels =
        NodeChannels::of(&properties, Some(inputs.cluster.kafka_version)).map_err(CommandError::invalid_input)?;
    Ok((properties, channels))
}

/// The agent's TLS client for listeners of its own node. A leaf for clients may come from a public CA that is not among
/// the node's trust anchors. So the last certificate of its chain is an anchor as well.
pub fn peer_tls_client(bundle: &CertificateBundle) -> Result<TlsClient, RenewalError> {
    let mut anchors = bundle.anchors().to_vec();
    anchors.extend(bundle.intermediates().last().cloned());
    pki::tls_client(bundle.key(), bundle.chain(), &anchors)
        .map_err(|error| RenewalError::new(error.reason(), error_chain(&error)))
}
