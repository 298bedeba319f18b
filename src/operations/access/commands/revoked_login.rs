//! What `revoke --principal` prints for a SASL login, which has no certificate to revoke.
//!
//! This file does I/O.

use std::collections::BTreeSet;

use crate::base::Reason;
use crate::cluster::TOOL_SCRIPT_FILE;
use crate::program::{CommandError, Exit};
use crate::session::{ClusterSession, SettingsConfigMap};

/// The steps that end the access of `User:<name>`. `None` if it means a certificate, or the settings are unknown.
pub(super) async fn refusal(session: &ClusterSession, name: &str) -> Option<CommandError> {
    let cluster = SettingsConfigMap::read(session, session.pods.first()?).await.ok()?.cluster;
    let principal = format!("User:{name}");
    let mechanisms = BTreeSet::from_iter(cluster.listeners.iter().flat_map(|listener| &listener.sasl_mechanisms));
    let has_entry = cluster.rights.entries.keys().any(|right| right.principal == principal);
    let is_application = cluster.clients.as_ref().is_some_and(|policy| policy.has_name(name));
    if mechanisms.is_empty() || (is_application && !has_entry) {
        return None;
    }

    let brokers = cluster.nodes(Some(session.api.namespace())).into_iter().filter(|node| node.pool.roles.is_broker());
    let pods =
        brokers.filter_map(|node| Some((session.pods.iter().find(|pod| pod.name() == node.pod.to_string())?, node)));
    let (pod, node) = pods.min_by_key(|(pod, _)| !pod.is_ready())?;
    let flags = &session.flags;
    let script = format!("{}/{TOOL_SCRIPT_FILE}", cluster.render(&cluster.templates.run_folder, &node).ok()?);
    let tool = format!("   kubectl exec{flags} {} -c {} -- {script}", pod.name(), pod.kafka_container()?);
    let user = format!("'{}'", name.replace('\'', r"'\''"));

    let mut steps = vec!["1. Stop new logins.".to_owned()];
    if cluster.super_users.contains(&principal) {
        steps.push("   It is in superUsers: check that no node or agent uses it, and remove it there.".to_owned());
    }
    let can_be_key = name.chars().all(|char| char.is_ascii_alphanumeric() || "-_.".contains(char));
    if let Some(template) = cluster.templates.scram_users_folder.as_ref().filter(|_| can_be_key) {
        let folder = cluster.render(template, &node).ok()?;
        steps.push(format!("   Empty its key in the Secret that is mounted at {folder}, or in that Secret's source."));
    } else {
        let scram = mechanisms.iter().filter(|one| one.is_scram());
        steps.extend(scram.map(|one| format!("{tool} configs --alter --user {user} --delete-config {one}")));
    }
    if mechanisms.iter().any(|one| !one.is_scram()) {
        steps.push(
            "   Remove a PLAIN user from the JAAS configuration, and an OAuth or Kerberos user at its issuer."
                .to_owned(),
        );
    }

    steps.push("2. Remove its permissions, so that Kafka denies its requests on open connections.".to_owned());
    steps.extend(has_entry.then(|| format!("   Remove the entry with `principal: {principal}` from clients.allow.")));
    steps.push("   List the ACLs that remain, and delete them with `acls --remove`.".to_owned());
    steps.push(format!("{tool} acls --list --principal User:{user}"));
    steps.push(
        "   If it has access without an ACL of its own, close all connections with a rolling restart.".to_owned(),
    );
    let message = format!(
        "{principal} is not a certificate subject, so nothing was revoked: remove a SASL user's access in two steps"
    );
    Some(CommandError::new(Exit::ActionRequired, Reason::RevocationRefused, message).with_notes(steps))
}
