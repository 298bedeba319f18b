//! The present size of a pool with `maxReplicas`, whose StatefulSet is scaled without a change of the settings.
//!
//! The agents have no access to the StatefulSet. So the pool ends with the last of its brokers that runs, or where a
//! request to scale it down wants it to end. All other code treats that number as the `replicas` of the settings.

use std::time::{Duration, Instant};

use crate::cluster::model::Cluster;
use crate::cluster::pool::Pool;
use crate::cluster::settings::MembershipMode;
use crate::kafka::NodeId;

/// The wish to scale the pool down, as the agents of the pods to remove receive it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScaleDownRequest {
    pub replicas: u32,
    pub at: Instant,
}

/// Which requests to scale down an agent accepts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ScaleDownPolicy {
    /// Whether other pods may send them.
    pub is_automatic: bool,
    /// Requests for fewer replicas than this remove the agent's own broker; 0 unless that is optional. All others are
    /// ignored: they could end a drain, or hide peers from the agent.
    pub own_replicas: u32,
}

/// The number of replicas up to the last running broker, and when that was observed.
#[derive(Debug, Default)]
pub struct PoolSize(Option<(u32, Instant)>);

/// An autoscaler that no longer wants to scale down sends nothing, so a request must be repeated. The
/// HorizontalPodAutoscaler does that every 15 s (`--horizontal-pod-autoscaler-sync-period`).
pub const REQUEST_LIFETIME: Duration = Duration::from_secs(120);

/// The last broker remains a member for this time after its stop, which covers an election and most restarts.
const STOPPED_FOR: Duration = Duration::from_secs(60);

impl ScaleDownPolicy {
    pub fn of(cluster: &Cluster, node_id: NodeId) -> Self {
        Self {
            is_automatic: cluster.membership.scale_down == MembershipMode::Auto,
            own_replicas: cluster.scalable_pool().and_then(|pool| pool.replicas_up_to(node_id)).unwrap_or(0),
        }
    }
}

impl PoolSize {
    /// Returns the number of replicas, within the limits of the pool. `running` may have any nodes.
    pub fn update(
        &mut self,
        pool: &Pool,
        running: impl IntoIterator<Item = NodeId>,
        request: Option<ScaleDownRequest>,
        now: Instant,
    ) -> u32 {
        let minimum = *pool.limits.start();
        let observed = running.into_iter().filter_map(|id| pool.replicas_up_to(id)).max().unwrap_or(minimum);
        let larger = self.0.filter(|(known, at)| *known > observed && now.duration_since(*at) < STOPPED_FOR);
        let (present, _) = *self.0.insert(larger.unwrap_or((observed, now)));
        let requested = request.filter(|request| now.duration_since(request.at) < REQUEST_LIFETIME);
        requested.map_or(present, |request| request.replicas.min(present).max(minimum))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::node;

    #[test]
    fn pool_ends_with_its_last_running_broker_or_as_requested() {
        let settings =
            "{statefulSet: b, roles: [broker], replicas: 2, maxReplicas: 5, ordinalsStart: 1, nodeIds: {first: 100}}";
        let pool = Pool::new(&serde_saphyr::from_str(settings).unwrap(), "kafka").unwrap();
        let (mut size, start) = (PoolSize::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        for (second, running, request, want) in [
            (0, &[][..], None, 2),
            // Of other pools, and beyond the maximum.
            (1, &[3, 100, 101, 106, 2000], None, 2),
            (2, &[101, 104], None, 4),
            (3, &[105], None, 5),
            (62, &[103], None, 5),
            (63, &[103], None, 3),
            (70, &[105], Some((4, 70)), 4),
            (71, &[105], Some((0, 70)), 2),
            (72, &[105], Some((9, 70)), 5),
            (189, &[105], Some((3, 70)), 3),
            (190, &[105], Some((3, 70)), 5),
        ] {
            let request = request.map(|(replicas, second)| ScaleDownRequest { replicas, at: at(second) });
            assert_eq!(size.update(&pool, running.iter().copied().map(node), request, at(second)), want, "{second}");
        }
    }
}
