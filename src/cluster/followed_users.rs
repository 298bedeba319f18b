//! Where the agents find the SCRAM users that follow a Secret, and which users they leave alone.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::cluster::listener::Listener;
use crate::cluster::model::{Cluster, ClusterNode};
use crate::cluster::server_properties::ServerProperties;
use crate::kafka::{JaasEntry, ScramMechanism};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowedUsers {
    /// `None` without `scramUsersFolder`.
    pub folder: Option<PathBuf>,
    /// Those of all listeners.
    pub mechanisms: BTreeSet<ScramMechanism>,
    /// The users with which nodes or agents may log in.
    pub of_nodes: BTreeSet<String>,
}

impl FollowedUsers {
    /// `None` for a cluster without SCRAM. `properties` are those of `node`, with their passwords.
    pub fn of(cluster: &Cluster, node: &ClusterNode, properties: &ServerProperties) -> Option<Self> {
        let template = cluster.templates.scram_users_folder.as_ref();
        let folder = template.and_then(|template| cluster.render(template, node).ok()).map(PathBuf::from);
        let mechanisms = BTreeSet::from_iter(cluster.listeners.iter().flat_map(scram_mechanisms));
        if folder.is_none() && mechanisms.is_empty() {
            return None;
        }

        let mut of_nodes = BTreeSet::from_iter(cluster.agent.sasl.iter().map(|login| login.username.clone()));
        let between_nodes = cluster.listeners.iter().filter(|listener| listener.is_between_nodes());
        for listener in between_nodes.filter(|listener| scram_mechanisms(listener).next().is_some()) {
            // Other pools, and pods that have restarted, may have other users. These are super users too.
            of_nodes
                .extend(cluster.super_users.iter().filter_map(|user| user.strip_prefix("User:")).map(str::to_owned));
            match jaas_users(listener, properties) {
                users if users.is_empty() => of_nodes.extend(cluster.scram_users.iter().map(|user| user.name.clone())),
                users => of_nodes.extend(users),
            }
        }
        Some(Self { folder, mechanisms, of_nodes })
    }
}

fn scram_mechanisms(listener: &Listener) -> impl Iterator<Item = ScramMechanism> {
    listener.sasl_mechanisms.iter().filter_map(|mechanism| mechanism.to_string().parse().ok())
}

/// Empty if they are in a JAAS file, or come from a config provider.
fn jaas_users(listener: &Listener, properties: &ServerProperties) -> Vec<String> {
    let keys =
        Vec::from_iter(listener.sasl_mechanisms.iter().map(|one| listener.mechanism_key(*one, "sasl.jaas.config")));
    let lines = properties.lines.iter().chain(&properties.secrets).filter(|line| keys.contains(&line.key));
    let users = lines.filter_map(|line| Some(JaasEntry::parse(&line.value).ok()?.option("username")?.to_owned()));
    users.filter(|user| !user.contains("${")).collect()
}
