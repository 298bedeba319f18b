//! Selects the agents that a command connects to: the one of this pod, or those of all nodes in the settings.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use clap::Args;

use crate::agent_api::AgentTarget;
use crate::base::{Reason, Severity};
use crate::cluster::{Cluster, ClusterNode, TemplateError};
use crate::node::{AttachedAgent, InputArgs};
use crate::program::{CommandError, Exit, print_note};
use crate::{agent_api, kubernetes, node};

#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    #[command(flatten)]
    inputs: InputArgs,
    /// All nodes in the settings, instead of this pod's node
    #[arg(long, conflicts_with_all = ["pod_name", "address"])]
    pub all: bool,
    /// The address of the agent, instead of the one in the settings
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
}

#[derive(Debug, Clone)]
pub struct SelectedAgent {
    /// The pod's name, or the address if that is all that is known.
    pub name: String,
    pub address: AgentTarget,
}

pub(crate) fn select_status_ports(args: &AgentArgs) -> Result<Vec<SelectedAgent>, CommandError> {
    let is_another_pod = args.all || args.inputs.pod_name.is_some();
    let address = if is_another_pod { agent_api::read_address } else { agent_api::local_read_address };
    select_agents(args, address, AttachedAgent::read_address)
}

/// Selects agents, at the port that accepts orders. That port is on loopback, so several nodes need different
/// addresses, as in the settings of `new-cluster --local`.
pub(crate) fn select_orders_ports(args: &AgentArgs) -> Result<Vec<SelectedAgent>, CommandError> {
    let orders_address = |cluster: &Cluster, node: &ClusterNode| {
        agent_api::listen_addresses(cluster, node).map(|addresses| addresses.orders.to_string())
    };
    let agents = select_agents(args, orders_address, |attached| attached.addresses.orders)?;
    let mut by_address = BTreeMap::new();
    for SelectedAgent { name, address } in &agents {
        let address = address.to_string();
        if let Some(other) = by_address.insert(address.clone(), name) {
            let message = format!(
                "the agents of {other} and {name} both accept commands at {address}, which is reachable only from \
                 their own pod or machine: run the command there"
            );
            return Err(CommandError::new(Exit::Usage, Reason::AgentAddressDuplicate, message));
        }
    }
    Ok(agents)
}

fn select_agents(
    args: &AgentArgs,
    address: fn(&Cluster, &ClusterNode) -> Result<String, TemplateError>,
    attached_address: fn(&AttachedAgent) -> SocketAddr,
) -> Result<Vec<SelectedAgent>, CommandError> {
    if let Some(address) = &args.address {
        return Ok(vec![SelectedAgent { name: address.clone(), address: AgentTarget::Direct(address.clone()) }]);
    }
    if let Some(attached) = AttachedAgent::from_environment()? {
        attached.check_selection(&args.inputs, "status")?;
        if args.all {
            print_note(Severity::Note.label(
                "a sidecar in attach mode has no list of the other nodes: use kubectl kraftlet to reach all nodes",
            ));
        }
        let address = AgentTarget::Direct(attached_address(&attached).to_string());
        return Ok(vec![SelectedAgent { name: attached.pod, address }]);
    }
    // An agent runs on the settings that `init` has accepted. Only the mounted ones have the present nodes.
    let accepted = node::accepted_inputs(&args.inputs).map(|accepted| accepted.cluster);
    let cluster = match accepted {
        Some(accepted) if args.all => node::read_cluster(&args.inputs.settings).unwrap_or(accepted),
        Some(accepted) => accepted,
        None => node::read_cluster(&args.inputs.settings)?,
    };
    let nodes = if args.all {
        cluster.nodes(namespace(args)?.as_deref())
    } else {
        vec![cluster.node(&node::read_pod_inputs(&args.inputs)?.facts).map_err(CommandError::invalid_input)?]
    };
    let agent = |node: &ClusterNode| {
        Ok(SelectedAgent { name: node.pod.to_string(), address: AgentTarget::Direct(address(&cluster, node)?) })
    };
    nodes.iter().map(agent).collect()
}

/// The namespace of the pods, if it is known. The command may run outside a pod.
fn namespace(args: &AgentArgs) -> Result<Option<String>, CommandError> {
    let (mut environment, _) = kubernetes::read_environment();
    let mut files = kubernetes::read_downward_api(&args.inputs.pod_info)
        .map_err(|error| CommandError::from_error(Exit::Usage, Reason::PodMetadataInvalid, &error))?;
    let given = args.inputs.namespace.clone().or(environment.remove("POD_NAMESPACE"));
    Ok(given.or_else(|| Some(files.remove("namespace")?.trim().to_owned())))
}
