//! The names with which a user's CA is tried, and those that it may sign.
//!
//! The signer reads the settings of a cluster only for a pod's request, and a CA can arrive at any time. So its copy
//! records the names.

use std::collections::BTreeSet;

use crate::cluster::{Cluster, ClusterNode, certificate_names, node_specific_name};
use crate::pki::Host;
use crate::state::ca::owner::CaOwner;
use crate::state::ca::secret::CaSecret;
use crate::workloads::Pod;

/// Host names, separated by spaces. It is empty if they are unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeNames(String);

/// About twenty names. The signer keeps them in memory for each cluster.
const MAX_BYTES: usize = 1024;

impl NodeNames {
    /// The names of the first node of each pool, in all certificates from the signer. `pod` is any pod of the cluster,
    /// for the names that depend on its addresses or its machine.
    pub(crate) fn of_settings(cluster: &Cluster, namespace: &str, pod: &Pod) -> Self {
        let mut hosts = BTreeSet::new();
        for node in first_nodes(cluster, namespace, pod) {
            for certificate in cluster.certificates.values().filter(|one| one.is_from_signer()) {
                match certificate_names(cluster, &node, certificate) {
                    Ok(names) => hosts.extend(names),
                    // The pod has no address or machine yet.
                    Err(_) => hosts.extend(node_specific_name(cluster, &node, certificate)),
                }
            }
        }

        let mut text = String::new();
        for name in hosts.iter().map(Host::to_string) {
            if text.len() + name.len() < MAX_BYTES {
                text.extend([name.as_str(), " "]);
            }
        }
        Self(text.trim_end().to_owned())
    }

    pub(crate) fn recorded_in(copy: &CaSecret) -> Self {
        Self(copy.node_names().to_owned())
    }

    /// Unknown names replace no record.
    pub(crate) fn record(&self, copy: &mut CaSecret) {
        if !self.0.is_empty() {
            copy.set_node_names(&self.0);
        }
    }

    /// If the names are unknown, the name that the chart gives to the first node. A node's request corrects it.
    pub(crate) fn or_usual(self, owner: &CaOwner) -> Self {
        match owner {
            CaOwner::Cluster { namespace, cluster } if self.0.is_empty() => {
                Self(format!("{cluster}-0.{cluster}.{namespace}.svc.cluster.local"))
            }
            CaOwner::Cluster { .. } | CaOwner::Signer => self,
        }
    }

    pub(crate) fn filtered(&self, is_kept: impl Fn(&Host) -> bool) -> Self {
        Self(Vec::from_iter(self.hosts().into_iter().filter(is_kept).map(|host| host.to_string())).join(" "))
    }

    pub(crate) fn hosts(&self) -> Vec<Host> {
        self.0.split_whitespace().filter_map(|name| name.parse().ok()).collect()
    }
}

/// The first node of each pool, with the addresses and the machine of `pod`.
pub(crate) fn first_nodes(cluster: &Cluster, namespace: &str, pod: &Pod) -> Vec<ClusterNode> {
    let names = cluster.pools.iter().filter_map(|pool| pool.pods().next());
    names.filter_map(|name| cluster.node(&pod.facts_as(name, namespace)).ok()).collect()
}

/// Whether a user's CA may sign this name of a node. The signer also checks that the Service is the pod's own.
pub(crate) fn is_permitted_for_users_ca(allowed: &[String], host: &Host) -> bool {
    host.to_string().split('.').any(|label| label == "svc") || is_allowed_name(allowed, host)
}

pub(crate) fn is_allowed_name(allowed: &[String], host: &Host) -> bool {
    allowed.iter().any(|entry| match (host, entry.starts_with('.')) {
        (Host::Name(name), true) => name.as_str().ends_with(&entry.to_ascii_lowercase()),
        (Host::Address(_), true) => false,
        (Host::Name(_) | Host::Address(_), false) => entry.parse::<Host>().is_ok_and(|one| one == *host),
    })
}
