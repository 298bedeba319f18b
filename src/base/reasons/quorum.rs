//! # Quorum and stops
//!
//! Topics, brokers and partition leaders can change only while a majority of the controllers follow a leader.

macro_rules! quorum { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// A request to remove a cordon, a throttle or a registration, or to read the progress of a drain, has failed. The
    /// agent retries.
    ///
    /// If the problem persists, read the cause in the message.
    BrokerCleanupFailed,

    /// Some replicas of a broker that is being removed cannot be moved to other brokers. The message shows the cause
    /// for the first such replica. The other replicas continue to move.
    ///
    /// Look up the cause in [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    BrokerDrainBlocked,

    /// A broker that is not in the settings has no replicas left.
    ///
    /// [Stop its pod](../scaling.md#remove-nodes).
    BrokerDrained,

    /// The broker is not in the settings, or it is an optional broker and its pool is being scaled down. Its agent is
    /// moving its replicas to other brokers.
    ///
    /// Wait for `BrokerDrained` before you stop the pod. If the broker should stay, correct `replicas` in the settings.
    BrokerDraining,

    /// The controllers have fenced the broker, so clients are not directed to it.
    ///
    /// Follow [the runbook](../runbooks.md#kraftletbrokerfenced).
    BrokerFenced,

    /// The broker accepts connections but does not respond.
    ///
    /// If the problem persists for more than a minute after startup, [take a thread dump and restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    BrokerFrozen,

    /// The broker's cluster metadata is out of date.
    ///
    /// Check the broker's load and its connection to the controllers. If the problem persists, [restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    BrokerMetadataStale,

    /// The broker has its share of every topic's replicas, as far as the racks allow. If a partition was skipped, the
    /// message names it.
    ///
    /// Nothing.
    BrokerRebalanced,

    /// Replicas are being moved to the broker, either by `kubectl kraftlet rebalance` or because it is an [optional
    /// broker](own-manifests.md#autoscale-brokers).
    ///
    /// Wait. Large partitions take a long time to move. If the command was interrupted, run it again.
    BrokerRebalancing,

    /// A stopped broker was unregistered, because it is not in the settings and has no replicas.
    ///
    /// Nothing.
    BrokerUnregistered,

    /// The controller is missing records from the metadata log.
    ///
    /// Check its disk and network.
    ControllerBehind,

    /// The quorum lists this controller with the directory id of its previous disk, so the controller cannot vote.
    ///
    /// If the message says that the voter is caught up, restart the pod. Otherwise wait until the agents have replaced
    /// the old voter. If the problem persists, see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    ControllerDirectoryIdMismatch,

    /// The controller is not fetching records from the leader.
    ///
    /// Check that Kafka is running in the pod and can reach the leader.
    ControllerNotFetching,

    /// The leader does not list this controller at all.
    ///
    /// Check that the controller can reach the leader and has the right `clusterId`.
    ControllerNotListed,

    /// The controller is not a voter in the quorum.
    ///
    /// In a dynamic quorum, wait a few minutes. Otherwise see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    ControllerNotVoter,

    /// A controller rejects the agent's requests.
    ///
    /// If Kafka denies the request, the message names the principal and the ACL. Make the principal a super user.
    ControllerRequestRejected,

    /// The controller accepts connections but does not respond, or makes no progress.
    ///
    /// [Take a thread dump and restart the pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    ControllerWedged,

    /// The quorum has a new leader.
    ///
    /// Nothing, unless it happens repeatedly.
    LeaderChanged,

    /// Two nodes are leaders in the same epoch, which means that there are two quorums.
    ///
    /// Do not change anything, and follow [Two quorums](../runbooks.md#two-quorums).
    LeaderDuplicate,

    /// The broker leads all partitions for which it is the preferred leader.
    ///
    /// Nothing.
    LeadersElected,

    /// The broker does not yet lead all partitions for which it is the preferred leader. It is elected as soon as its
    /// replicas are in sync.
    ///
    /// Wait.
    LeadersPending,

    /// The agent cannot fetch the metadata log, so it reads all of its broker's topics every 15 seconds instead. The
    /// results of its checks are still correct.
    ///
    /// Nothing, if this follows an election. If the request is denied, grant the agent `ClusterAction` on the cluster.
    /// See [Watching partitions](rules.md#watching-partitions).
    MetadataLogNotFollowed,

    /// Committed metadata has disappeared. The quorum has lost records or was recreated.
    ///
    /// Do not change anything, and follow [Lost metadata](../runbooks.md#lost-metadata).
    MetadataLost,

    /// The agents have reported different leaders, epochs or voters for at least 30 seconds. Each agent can reach a
    /// leader, so there may be two quorums.
    ///
    /// If the leaders continue to differ, follow [Two quorums](../runbooks.md#two-quorums). If only the voters differ,
    /// see [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    NodeReportsMismatch,

    /// Some partitions have too few in-sync replicas. Writes with `acks=all` fail.
    ///
    /// Start the brokers that are down, and do not stop any other broker.
    PartitionsUnderMinIsr,

    /// The quorum works, but a controller is down or behind.
    ///
    /// Repair that controller before another one fails.
    QuorumDegraded,

    /// The agent has not observed a leader since it started, and its node's metadata log is empty. In attach mode, the
    /// agent does not read that log.
    ///
    /// Start all controllers. If the cluster has run before, do not delete any disk.
    QuorumForming,

    /// There is a leader, and all controllers follow it.
    ///
    /// Nothing.
    QuorumHealthy,

    /// No leader responds, although enough controllers are running.
    ///
    /// If this lasts for more than a few seconds, follow [the runbook](../runbooks.md#kraftletquorumleaderless).
    QuorumLeaderless,

    /// Too few controllers are running or following the leader, so the cluster metadata cannot change.
    ///
    /// Start the controllers that are down, and do not delete any disk. See [the
    /// runbook](../runbooks.md#kraftletquorummajoritylost).
    QuorumMajorityLost,

    /// An agent cannot query the controllers or its broker, and waiting will not help. It is unknown whether the node
    /// is healthy or safe to stop.
    ///
    /// If the nodes authenticate to each other with SASL, set `agent.sasl`. In attach mode, fix [the
    /// cause](adoption.md#if-the-agent-cannot-observe-the-cluster). To restart the pod before it is fixed, run
    /// `kubectl kraftlet restart --accept-unknown <pod>`.
    QuorumNotObservable,

    /// The agent has not observed the quorum yet.
    ///
    /// Wait a few seconds.
    QuorumNotObserved,

    /// The state of the quorum cannot be determined from the controllers' responses.
    ///
    /// Run `kraftlet doctor`.
    QuorumUnknown,

    /// The leader keeps changing.
    ///
    /// Check the controllers' network, disks and CPU.
    QuorumUnstable,

    /// There is a leader, but it does not commit any records.
    ///
    /// Follow [the runbook](../runbooks.md#kraftletquorumwedged).
    QuorumWedged,

    /// A broker that is optional or not in the settings is down, but still has replicas.
    ///
    /// [Start it again](scaling.md#if-a-broker-was-stopped-too-early).
    StoppedBrokerHasReplicas,

    /// The leader's agent has added a controller to the voters of a dynamic quorum.
    ///
    /// Nothing.
    VoterAdded,

    /// The voters of a dynamic quorum have differed from the settings for ten minutes. The message shows what the next
    /// change is waiting for.
    ///
    /// Look up the cause in [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    VoterChangeBlocked,

    /// The leader did not accept a change to the voters. The agent retries.
    ///
    /// If the problem persists, look up the cause in [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    VoterChangeFailed,

    /// The leader's agent has removed a controller from the voters of a dynamic quorum, because the controller's disk
    /// was replaced or the settings no longer list the controller.
    ///
    /// Nothing.
    VoterRemoved,

    /// The quorum's voters differ from the voters listed in the settings. A voter that does not exist counts as failed.
    ///
    /// If the settings are wrong, correct them. Otherwise see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    VotersMismatch,

    // **Stops.** These reasons explain why a node waits before it stops, or what stopping it will affect.

    /// The agent does not have a recent and complete list of the in-sync replicas, so the broker is not safe to stop.
    /// The message shows the cause, which can also be that the broker is about to start serving. After 30 seconds, this
    /// becomes a condition. The reason is also reported for a broker whose [offsets cannot be
    /// read](rules.md#progress-of-replication).
    ///
    /// Check the broker named in the message. If a request is denied, grant the agent [the permissions it
    /// needs](rules.md#watching-partitions).
    IsrNotObserved,

    /// The broker is loading consumer groups from `__consumer_offsets`. Until it has finished, these groups cannot
    /// commit offsets or accept new members.
    ///
    /// Wait. Stopping the broker is delayed too, by at most five minutes. If loading takes minutes, check that the log
    /// cleaner compacts that topic.
    GroupsLoading,

    /// The quorum is not working, so other brokers would be unable to take over the partitions.
    ///
    /// Repair the quorum first.
    LeaderElectionUnavailable,

    /// The node cannot be removed, because the settings in its pod still list it, or because it is an optional broker
    /// whose drain has not started.
    ///
    /// Use `kubectl kraftlet scale`, or reduce `replicas` in the settings. The kubelet updates the settings in the pod
    /// within two minutes.
    NodeInSettings,

    /// The node is the leader of the quorum.
    ///
    /// When you stop several nodes, stop this node last.
    NodeIsLeader,

    /// For some partitions, this broker has the only in-sync replica. Without the broker, these partitions are
    /// unavailable, and its disk may hold the only copy of some records.
    ///
    /// Start the other brokers, and wait until they are in sync.
    OtherReplicasNotInSync,

    /// Without this broker, writes with `acks=all` would fail.
    ///
    /// Wait until the other replicas are in sync.
    PartitionsAtMinIsr,

    /// Kafka denies the agent's request for its broker's partitions, so the broker is not safe to stop.
    ///
    /// Make the principal in the message a super user, or grant it [these permissions](rules.md#watching-partitions).
    /// Note that `ssl.principal.mapping.rules` may change the name of a certificate's principal.
    PartitionsNotAuthorized,

    /// Some partitions exist only on this broker. They are unavailable while the broker is down.
    ///
    /// To avoid that, [raise their replication factor](../how-to/topics-and-companions.md#raise-the-replication-factor).
    PartitionsNotReplicated,

    /// It is not known yet whether another node is about to stop, or whether that node's replicas are replicating
    /// records.
    ///
    /// Wait a few seconds.
    PeerNotQueried,

    /// Kafka is running on another node, but the status of that node's agent cannot be read. That node may be about to
    /// stop.
    ///
    /// Fix the cause shown in the message. The pods must be able to reach each other on the agent's port (9640). To
    /// stop this node anyway, run `kubectl delete pod`.
    PeerStatusUnknown,

    /// Another node is about to stop, and will stop before this node.
    ///
    /// Wait until the other node is running again.
    PeerStopAnnounced,

    /// Another node is stopping.
    ///
    /// Wait until the other node is running again.
    PeerStopping,

    /// Without this controller, the quorum would lose its majority.
    ///
    /// Repair the controllers named in the message.
    QuorumMajorityAtRisk,

    /// The quorum has only one or two voters, and the settings do not add any. The cluster has no leader while this
    /// node is down.
    ///
    /// To avoid that, use three controllers.
    QuorumNotRedundant,

    /// A reassignment is adding replicas to this broker, but they have not grown for a minute. Brokers that have other
    /// replicas of these partitions may be unable to stop.
    ///
    /// Raise the replication throttle, or cancel the reassignment with
    /// `/run/kraftlet/kafka reassign-partitions --cancel`. Check that the broker can reach the partition leaders.
    ReassignmentStalled,

    /// This broker's replica is not in sync, so stopping the broker has no effect on these partitions.
    ///
    /// Nothing.
    ReplicaNotInSync,

    /// The broker is being removed, but still has replicas.
    ///
    /// Wait until the replicas have been moved. If the problem persists, see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    ReplicasNotMoved,

    /// Replicas on a running broker have been out of sync for a minute. This is not reported in the first five minutes
    /// after the broker restarts. After an hour, the condition counts as affecting the service.
    ///
    /// Do not stop other brokers. See [Replicas that stay out of sync](../troubleshooting.md#replicas-that-stay-out-of-sync).
    ReplicasOutOfSync,

    /// The replication factor of some partitions is not greater than `min.insync.replicas`. Writes with `acks=all` fail
    /// while the broker is down.
    ///
    /// To avoid that, [raise the replication factor](../how-to/topics-and-companions.md#raise-the-replication-factor).
    ReplicationFactorTooLow,

    /// Replicas that Kafka lists as in sync are not replicating records, so writes with `acks=all` are blocked. The
    /// broker does not count as available when kraftlet checks whether another broker can stop.
    ///
    /// Check the broker's disks and the errors in its log. If the problem persists, [restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    ReplicationStalled,

    /// The broker has a replication throttle rate, or one of its topics has throttled replicas, but no reassignment has
    /// run for a minute. This affects the service while a replica of such a topic is out of sync.
    ///
    /// [Remove the throttle](repairs.md#remove-a-throttle).
    ReplicationThrottleForgotten,

    /// The agent cannot read its broker's throttle rates or the list of reassignments.
    ///
    /// If the request is denied, grant the agent `Describe` and `DescribeConfigs` on the cluster.
    ReplicationThrottleNotChecked,

    /// The node is safe to stop now.
    ///
    /// Nothing.
    StopAllowed,

    /// The node is going to stop. It waits until the cluster can run without it.
    ///
    /// Nothing.
    StopAnnounced,

    /// The agent has not yet checked whether the node is safe to stop.
    ///
    /// Wait a few seconds.
    StopCheckMissing,

    /// The last check of whether the node is safe to stop is too old.
    ///
    /// Read the agent's log.
    StopCheckOutdated,

    /// This node's announced stop is over: either Kafka has restarted, or it did not stop after all.
    ///
    /// Nothing.
    StopEnded,

    /// The time limit was reached, so the node is stopping although the cluster needs it.
    ///
    /// Fix the problem described in the message. If [the limit](restarts.md#short-grace-periods) is too short, set
    /// `agent.terminationGracePeriodSeconds`.
    StopForced,

    /// The controller is still a voter in a dynamic quorum. Without its pod, it would count as a failed voter.
    ///
    /// [Remove the controller](../scaling.md#remove-nodes) before you stop its pod.
    VoterNotRemoved,
}}}
