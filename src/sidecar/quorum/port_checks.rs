//! What an agent can observe without a certificate or a login: which ports accept connections.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, SidecarContext};
use crate::base::error_chain;
use crate::base::network::connect_tcp;
use crate::base::reporting::BoundedText;
use crate::cluster::SecurityProtocol;
use crate::program::run_concurrently;
use crate::quorum::{AccessObstacles, ListenerPort};
use crate::reload::{ListenerName, ListenerPurpose, NodeListener};

/// Why the agent cannot query the controllers or its broker at `endpoints`; `None` unless it is attached.
pub(crate) fn access_obstacles(context: &SidecarContext, endpoints: &ClusterEndpoints) -> Option<AccessObstacles> {
    if context.inputs.is_some() {
        return None;
    }
    let config = context.controllers();
    let obstacle = |name: &ListenerName, protocol: SecurityProtocol, has_endpoint: bool| {
        if protocol.has_sasl() && config.login.is_none() {
            Some(format!(
                "listener {name} requires SASL credentials, but the agent has none: set the annotation \
                 kraftlet.dev/login-secret"
            ))
        } else if has_endpoint {
            None
        } else {
            Some(format!(
                "listener {name} uses TLS, but the agent has no usable key, certificate and trust anchors for it"
            ))
        }
    };
    let controllers = match &context.channels.controller_listener {
        Some((name, protocol)) if !config.controller_addresses().is_empty() => {
            obstacle(name, *protocol, !endpoints.controllers.is_empty())
        }
        _ => Some("the properties specify no controller listener, or no controller address".to_owned()),
    };
    let listener = context.channels.listeners.iter().find(|listener| listener.purpose == ListenerPurpose::Brokers);
    let has_endpoint = endpoints.own_broker.is_some();
    let broker = listener.and_then(|listener| obstacle(&listener.name, listener.security_protocol, has_endpoint));
    Some(AccessObstacles { controllers, broker })
}

/// Connects to each listener of this node, and sends nothing. Ends `within` that time.
pub(crate) async fn check_ports(listeners: &[NodeListener], within: Duration) -> Vec<ListenerPort> {
    let deadline = Instant::now() + within;
    let checks = listeners.iter().map(|listener| {
        let name = BoundedText::new(&listener.name);
        let is_for_controllers = listener.purpose == ListenerPurpose::Controllers;
        let address = listener.address();
        async move {
            let error = connect_tcp(&address, deadline).await.err().map(|error| BoundedText::new(error_chain(&error)));
            ListenerPort { listener: name, is_for_controllers, error }
        }
    });
    run_concurrently(listeners.len(), checks).await
}
