//! Checks that eligible leader replicas can be turned on without a change of `min.insync.replicas` (KIP-966).
//!
//! If the cluster has no dynamic value, the active controller stores that of its own file. It also removes the dynamic
//! values of single brokers (`ConfigurationControlManager.maybeGenerateElrSafetyRecords`). From then on, the files of
//! the brokers have no effect.
//!
//! This file does I/O.

use std::collections::BTreeMap;

use crate::agent::{SidecarContext, read_configs};
use crate::cluster::{ConfigTool, config_number};
use crate::kafka::{ConfigSource, ConfigSynonym, ConnectionError, Endpoint, MIN_INSYNC_REPLICAS, NodeConfig, NodeId};
use crate::program::run_concurrently;

/// The responses of the nodes.
pub(crate) struct MinIsrReports {
    by_node: BTreeMap<NodeId, Vec<NodeConfig>>,
    leader: Option<NodeId>,
}

const ROLES_KEY: &str = "process.roles";

/// Fails if a node does not respond.
pub(crate) async fn query_min_isr(
    context: &SidecarContext,
    nodes: &BTreeMap<NodeId, Endpoint>,
) -> Result<MinIsrReports, ConnectionError> {
    let queries = nodes.clone().into_iter().map(|(node_id, endpoint)| async move {
        Ok((node_id, read_configs(&endpoint, node_id, &[ROLES_KEY, MIN_INSYNC_REPLICAS]).await?))
    });
    let by_node = run_concurrently(nodes.len(), queries).await.into_iter().collect::<Result<_, ConnectionError>>()?;
    Ok(MinIsrReports { by_node, leader: context.publisher.leader() })
}

/// Why the value of a broker would change, or why that is unknown; `None` if all keep their value.
pub(crate) fn min_isr_change(reports: &MinIsrReports, tool: &ConfigTool) -> Option<String> {
    let unknown = |cause: &str| Some(format!("it is unknown whether {MIN_INSYNC_REPLICAS} would change: {cause}"));
    let of_leader = reports.leader.and_then(|leader| reports.by_node.get(&leader));
    let stored = of_leader.and_then(|configs| {
        synonyms(configs, MIN_INSYNC_REPLICAS)
            .find(|synonym| synonym.source != ConfigSource::Node)
            .and_then(config_number)
    });
    let Some(stored) = stored else { return unknown("the leader of the quorum has not reported its value") };
    let brokers: Vec<_> = reports.by_node.iter().filter(|(_, configs)| is_broker(configs)).collect();
    if brokers.is_empty() {
        return unknown("this agent cannot query the brokers; send the request to the agent of a broker");
    }
    for (node_id, configs) in brokers {
        let in_use = synonyms(configs, MIN_INSYNC_REPLICAS).next();
        let Some((source, value)) = in_use.and_then(|synonym| Some((synonym.source, config_number(synonym)?))) else {
            return unknown(&format!("broker {node_id} has not reported its value"));
        };
        if value == stored {
            continue;
        }
        let of_node = if source == ConfigSource::Node { "delete the dynamic config of that broker, and " } else { "" };
        return Some(format!(
            "the new features would change {MIN_INSYNC_REPLICAS} of broker {node_id} from {value} to {stored}; first \
             {of_node}set one value for the cluster, in Kafka's container: {}",
            tool.set_for_cluster(MIN_INSYNC_REPLICAS, value)
        ));
    }
    None
}

fn is_broker(configs: &[NodeConfig]) -> bool {
    synonyms(configs, ROLES_KEY).any(|synonym| synonym.value.as_ref().is_some_and(|roles| roles.contains("broker")))
}

fn synonyms<'a>(configs: &'a [NodeConfig], key: &'a str) -> impl Iterator<Item = &'a ConfigSynonym> {
    configs.iter().filter(move |config| config.key == key).flat_map(|config| &config.synonyms)
}

#[cfg(test)]
mod tests {
    use ConfigSource::{Cluster, Default, File, Node};

    use super::*;
    use crate::kafka::testing::config;

    type Values<'a> = &'a [(ConfigSource, &'a str)];

    fn check(leader: Values<'_>, broker: Option<Values<'_>>, want: Option<&str>) {
        let node = |id: i32, roles, values| {
            (id.try_into().unwrap(), vec![config(ROLES_KEY, &[(File, roles)]), config(MIN_INSYNC_REPLICAS, values)])
        };
        let nodes = [Some(node(0, "=controller", leader)), broker.map(|values| node(1, "=broker", values))];
        let reports = MinIsrReports { by_node: nodes.into_iter().flatten().collect(), leader: 0.try_into().ok() };
        let found = min_isr_change(&reports, &ConfigTool { to_brokers: String::new(), to_own_node: String::new() });
        assert_eq!(found.is_some(), want.is_some(), "{found:?}");
        assert!(found.clone().unwrap_or_default().contains(want.unwrap_or_default()), "{found:?}");
    }

    #[test]
    fn upgrade_must_not_change_the_value_of_a_broker() {
        check(&[(File, "=2")], Some(&[(File, "=2")]), None);
        check(&[(Cluster, "=3"), (File, "=2")], Some(&[(Cluster, "=3"), (File, "=1")]), None);
        check(&[(File, "=2")], Some(&[(File, "=3")]), Some("broker 1 from 3 to 2; first set one value"));
        check(&[(Default, "=1")], Some(&[(File, "=2")]), Some("--add-config min.insync.replicas=2"));
        check(&[(Cluster, "=2")], Some(&[(Node, "=3"), (Cluster, "=2")]), Some("delete the dynamic config"));
    }

    #[test]
    fn unknown_value_blocks_the_upgrade() {
        check(&[(File, "=2")], None, Some("cannot query the brokers"));
        check(&[], Some(&[(File, "=2")]), Some("the leader of the quorum has not reported"));
        check(&[(File, "=2")], Some(&[]), Some("broker 1 has not reported"));
    }
}
