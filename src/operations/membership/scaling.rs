//! Plans another number of replicas for a pool: the new text of the settings, and when a node is complete.

use crate::base::yaml::YamlNode;
use crate::base::{Reason, ReportedError, yaml};
use crate::cluster::{Cluster, MembershipMode, Pool, QuorumVoters};
use crate::health::Snapshot;
use crate::quorum::ControllerStatus;
use crate::{cluster, health};

#[derive(Debug)]
pub(crate) struct ScalePlan {
    /// With the new number of replicas.
    pub pool: Pool,
    /// The text with this number changed, and `formed: true` for other controllers; `None` if it allows the number already.
    pub settings: Option<String>,
}

/// `cluster` was parsed from `text`. `stateful_set` is needed if it has several pools.
pub(crate) fn plan(
    cluster: &Cluster,
    text: &str,
    stateful_set: Option<&str>,
    replicas: u32,
) -> Result<ScalePlan, ReportedError> {
    let is_selected = |pool: &Pool| stateful_set.map_or(cluster.pools.len() == 1, |name| pool.stateful_set == name);
    let Some((index, pool)) = cluster.pools.iter().enumerate().find(|(_, pool)| is_selected(pool)) else {
        let message =
            format!("the settings have pools for {}: specify one of these StatefulSets", cluster.pool_names());
        return Err(ReportedError::new(Reason::StatefulSetUnknown, message));
    };
    if pool.limits.contains(&replicas) {
        return Ok(ScalePlan { pool: pool.scaled(replicas), settings: None });
    }
    check_agents_can_follow(cluster, pool, replicas)?;
    let invalid = |message: String| ReportedError::new(Reason::SettingsInvalid, message);
    let not_found = || invalid(format!("the settings have no replicas for pool {}", pool.stateful_set));
    let mut settings = with_replicas(text, index, replicas).ok_or_else(not_found)?;
    // Settings are checked without the record, and those of a new cluster must have exactly its initial controllers.
    if cluster.has_own_id && pool.roles.is_controller() {
        settings = marked_as_formed(&settings).ok_or_else(not_found)?;
    }
    let changed = cluster::parse_settings("the new settings", settings.as_bytes())
        .map_err(|error| invalid(error.without_snippets()))?;
    cluster::check_voters(&changed, cluster).map_err(|refusal| ReportedError::new(refusal.reason, refusal.message))?;
    Ok(ScalePlan { pool: changed.pools.get(index).ok_or_else(not_found)?.clone(), settings: Some(settings) })
}

fn check_agents_can_follow(cluster: &Cluster, pool: &Pool, replicas: u32) -> Result<(), ReportedError> {
    let has_voters = pool.roles.is_controller();
    let is_smaller = (replicas as usize) < pool.ordinals().len();
    let message = if has_voters && cluster.quorum == QuorumVoters::Static {
        "the quorum is static, so its voters change only when all controllers restart. First make it dynamic with \
         kubectl kraftlet upgrade --dynamic-quorum (docs/how-to/without-helm.md)"
    } else if has_voters && cluster.is_formed() != Ok(true) {
        "the cluster is not marked as formed, so new controllers could form a second quorum: set formed: true"
    } else if has_voters && cluster.membership.controllers == MembershipMode::Manual {
        "the settings have membership.controllers: manual, so no agent would change the voters: set it to auto"
    } else if is_smaller && pool.roles.is_broker() && cluster.membership.brokers == MembershipMode::Manual {
        "the settings have membership.brokers: manual, so no agent would move the replicas: set it to auto"
    } else {
        return Ok(());
    };
    Err(ReportedError::new(Reason::PoolNotScalable, message))
}

/// Keeps comments and format, because the settings are probably in git too.
fn with_replicas(text: &str, pool: usize, replicas: u32) -> Option<String> {
    let tree = yaml::parse(text).ok()??;
    let bytes = &tree.child("pools")?.child(&pool.to_string())?.child("replicas")?.bytes;
    Some(format!("{}{replicas}{}", text.get(..bytes.start)?, text.get(bytes.end..)?))
}

fn marked_as_formed(text: &str) -> Option<String> {
    let tree = yaml::parse(text).ok()??;
    let Some(YamlNode { bytes, .. }) = tree.child("formed") else { return Some(format!("{text}\nformed: true\n")) };
    Some(format!("{}true{}", text.get(..bytes.start)?, text.get(bytes.end..)?))
}

/// Checks that a broker is not drained any more, and that a controller has its vote. Its pod may be ready before.
pub fn check_member(snapshot: &Snapshot) -> Result<(), String> {
    if let Some(outdated) = health::outdated_observation(snapshot) {
        return Err(outdated.message);
    }
    if snapshot.stop.is_none() || snapshot.is_being_removed() {
        return Err("its agent does not count it as a member yet; a change takes up to two minutes".to_owned());
    }
    match &snapshot.controller {
        _ if !snapshot.node.roles.is_controller() => Ok(()),
        Some(one) if matches!(one.status, ControllerStatus::Leader | ControllerStatus::CaughtUp) => Ok(()),
        Some(one) => Err(one.message.clone()),
        None => Err("its controller has not been observed yet".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    const DYNAMIC: &str = "quorum: {type: dynamic}\nformed: true";

    fn settings(controllers: u32, brokers: u32, more: &str) -> String {
        format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events # ü\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
             kafkaVersion: 4.4.0\npools:\n\
             - {{statefulSet: controller, roles: [controller], replicas: {controllers}, nodeIds: {{first: 1000}}}}\n\
             - statefulSet: broker\n  roles: [broker]\n  replicas: {brokers} # for Monday\n{more}\n"
        )
    }

    #[test]
    fn formed_record_lets_the_controllers_change() {
        for formed in ["formed: false # a comment", ""] {
            let text = settings(1, 3, &format!("quorum: {{type: dynamic}}\n{formed}"));
            let new = cluster::parse_settings("cluster.yaml", text.as_bytes()).unwrap();
            assert_eq!(plan(&new, &text, Some("controller"), 3).unwrap_err().reason(), Reason::PoolNotScalable);

            let record = cluster::ClusterIdentity::of_formed_cluster(new.required_id().unwrap().clone());
            let planned = plan(&new.with_identity(record).unwrap(), &text, Some("controller"), 3).unwrap();
            let changed = cluster::parse_settings("cluster.yaml", planned.settings.unwrap().as_bytes()).unwrap();
            assert_eq!((changed.is_formed(), changed.controller_ids().count()), (Ok(true), 3));
        }
    }

    #[test]
    fn only_the_number_changes() {
        for (more, name, replicas, want) in [
            ("", Some("broker"), 12, Ok(Some((3, 12)))),
            ("", Some("broker"), 3, Ok(None)),
            ("  maxReplicas: 5", Some("broker"), 5, Ok(None)),
            ("  maxReplicas: 5", Some("broker"), 2, Ok(Some((3, 2)))),
            ("  maxReplicas: 5", Some("broker"), 6, Err(Reason::SettingsInvalid)),
            (DYNAMIC, Some("controller"), 5, Ok(Some((5, 3)))),
            ("", Some("controller"), 3, Ok(None)),
            ("", Some("controller"), 4, Err(Reason::PoolNotScalable)),
            ("membership: {brokers: manual}", Some("broker"), 2, Err(Reason::PoolNotScalable)),
            (DYNAMIC, Some("controller"), 1, Err(Reason::VotersChanged)),
            ("", Some("broker"), 0, Err(Reason::SettingsInvalid)),
            ("", Some("broker"), 1001, Err(Reason::SettingsInvalid)),
            ("", Some("other"), 5, Err(Reason::StatefulSetUnknown)),
            ("", None, 5, Err(Reason::StatefulSetUnknown)),
        ] {
            for line_end in ["\n", "\r\n"] {
                let settings = |(controllers, brokers)| settings(controllers, brokers, more).replace('\n', line_end);
                let text = settings((3, 3));
                let found =
                    plan(&cluster::parse_settings("cluster.yaml", text.as_bytes()).unwrap(), &text, name, replicas);
                let found = found.map(|plan| plan.settings).map_err(|refusal| refusal.reason());
                assert_eq!(found, want.map(|counts| counts.map(settings)), "{name:?} {replicas}");
            }
        }
    }
}
