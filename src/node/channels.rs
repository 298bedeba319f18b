//! The TLS channels that follow from the inputs of this node, and the client for its peers.

use crate::base::error_chain::error_chain;
use crate::base::reason::Reason;
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::renewal_task::RenewalError;
use crate::cluster::server_properties;
use crate::node::inputs::NodeInputs;
use crate::pki::handshake::TlsClient;
use crate::pki::io;
use crate::program::command_error::{CommandError, Exit};
use crate::reload::channel::NodeChannels;
use crate::reload::node_properties::NodeProperties;

pub fn node_channels(inputs: &NodeInputs) -> Result<(NodeProperties, NodeChannels), CommandError> {
    let text = server_properties::render_properties("", &inputs.server_properties.lines);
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
    io::tls_client(bundle.key(), bundle.chain(), &anchors)
        .map_err(|error| RenewalError::new(error.reason(), error_chain(&error)))
}
