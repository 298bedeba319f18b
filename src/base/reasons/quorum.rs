//! # Quorum and stops
//!
//! Without a majority of controllers that follow a leader, no topic, broker or partition leader can change.

macro_rules! quorum { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// A request for the removal of a cordon, a throttle or a registration has failed, or one for the progress of a
    /// drain. The agent tries again.
    ///
    /// If it lasts, read the cause in the message.
    BrokerCleanupFailed,

    /// Replicas of a broker that is to be removed cannot be moved to the others. The message has the cause for the
    /// first one. The moves of other replicas continue.
    ///
    /// Look up the cause in [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    BrokerDrainBlocked,

    /// A broker that is not in the settings has no replicas left.
    ///
    /// [Stop its pod](../scaling.md#remove-nodes).
    BrokerDrained,

    /// The broker is not in the settings, or is optional and its pool is scaled down. Its agent moves its replicas to
    /// the others.
    ///
    /// Wait for `BrokerDrained` before you stop the pod. If the broker should stay, correct `replicas` in the settings.
    BrokerDraining,

    /// The controllers have excluded the broker. Clients are not sent to it.
    ///
    /// Follow [the runbook](../runbooks.md#kraftletbrokerfenced).
    BrokerFenced,

    /// The broker accepts connections but does not respond.
    ///
    /// If it lasts beyond a minute after the start, [take a thread dump and restart the
    /// pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    BrokerFrozen,

    /// The broker has old cluster metadata.
    ///
    /// Check its load and its connection to the controllers. If it lasts, [restart the pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    BrokerMetadataStale,

    /// The broker has its share of the replicas of every topic, as far as the racks allow. The message names a
    /// partition that was left out.
    ///
    /// Nothing.
    BrokerRebalanced,

    /// Replicas are moved to the broker: by `kubectl kraftlet rebalance`, or because it is
    /// [optional](own-manifests.md#autoscale-brokers).
    ///
    /// Wait. Large partitions take long. If the command was interrupted, run it again.
    BrokerRebalancing,

    /// The registration of a stopped broker was removed, because it is not in the settings and has no replicas.
    ///
    /// Nothing.
    BrokerUnregistered,

    /// The controller lacks records of the metadata log.
    ///
    /// Check its disk and network.
    ControllerBehind,

    /// The quorum lists this controller with the id of its former disk, so the controller has no vote.
    ///
    /// Wait until the agents have replaced the old voter. If it lasts, see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    ControllerDirectoryIdMismatch,

    /// The controller does not fetch records from the leader.
    ///
    /// Check that Kafka runs in the pod and reaches the leader.
    ControllerNotFetching,

    /// The leader does not list this controller at all.
    ///
    /// Check that the controller reaches the leader and has the right `clusterId`.
    ControllerNotListed,

    /// The controller has no vote in the quorum.
    ///
    /// In a dynamic quorum, wait some minutes. Otherwise see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    ControllerNotVoter,

    /// A controller rejects requests of the agent.
    ///
    /// If Kafka denies the request, the message names the principal and the ACL. Make the principal a super user.
    ControllerRequestRejected,

    /// The controller accepts connections but does not respond, or makes no progress.
    ///
    /// [Take a thread dump and restart the pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    ControllerWedged,

    /// The quorum has another leader.
    ///
    /// Nothing, unless it repeats.
    LeaderChanged,

    /// Two nodes lead in the same epoch: there are two quorums.
    ///
    /// Change nothing, and follow [Two quorums](../runbooks.md#two-quorums).
    LeaderDuplicate,

    /// The broker leads all partitions whose first replica it has.
    ///
    /// Nothing.
    LeadersElected,

    /// The broker should lead more partitions. It is elected as soon as its replicas are in sync.
    ///
    /// Wait.
    LeadersPending,

    /// The agent cannot fetch the metadata log, so it reads all topics of its broker every 15 s. Its verdicts are still
    /// right.
    ///
    /// Nothing, after an election. If the request is denied, give the agent `ClusterAction` on the cluster: [Watching
    /// partitions](rules.md#watching-partitions).
    MetadataLogNotFollowed,

    /// Committed metadata has disappeared. The quorum has lost records or was created again.
    ///
    /// Change nothing, and follow [Lost metadata](../runbooks.md#lost-metadata).
    MetadataLost,

    /// For 30 seconds or more, the agents have reported different leaders, epochs or voters. Each of them reaches a
    /// leader, so there may be two quorums.
    ///
    /// If the leaders stay different, follow [Two quorums](../runbooks.md#two-quorums). If only the voters differ, see
    /// [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    NodeReportsMismatch,

    /// Partitions have too few replicas in sync. Writes with `acks=all` fail.
    ///
    /// Start the brokers that are down, and do not stop others.
    PartitionsUnderMinIsr,

    /// The quorum works, but a controller is down or behind.
    ///
    /// Repair that controller before another one fails.
    QuorumDegraded,

    /// The agent has observed no leader since it started, and the metadata log of its node is empty. An attached agent
    /// does not read that log.
    ///
    /// Start all controllers. If the cluster has run before, delete no disk.
    QuorumForming,

    /// There is a leader, and all controllers follow it.
    ///
    /// Nothing.
    QuorumHealthy,

    /// No leader responds, although enough controllers run.
    ///
    /// If it lasts beyond some seconds, follow [the runbook](../runbooks.md#kraftletquorumleaderless).
    QuorumLeaderless,

    /// Too few controllers run or follow the leader. The cluster metadata cannot change.
    ///
    /// Start the controllers that are down, and delete no disk: see [the
    /// runbook](../runbooks.md#kraftletquorummajoritylost).
    QuorumMajorityLost,

    /// An agent cannot query the controllers or its broker, and waiting does not help. It is unknown whether
    /// the node is healthy or may stop.
    ///
    /// If the nodes use SASL with each other, set `agent.sasl`. For an attached agent, remove
    /// [the cause](adoption.md#if-the-agent-cannot-observe-the-cluster). To restart the pod before
    /// that: `kubectl kraftlet restart --accept-unknown <pod>`.
    QuorumNotObservable,

    /// The agent has not observed the quorum yet.
    ///
    /// Wait a few seconds.
    QuorumNotObserved,

    /// The responses of the controllers allow no conclusion.
    ///
    /// Run `kraftlet doctor`.
    QuorumUnknown,

    /// The leader changes again and again.
    ///
    /// Check network, disks and CPU of the controllers.
    QuorumUnstable,

    /// There is a leader, but it commits nothing.
    ///
    /// Follow [the runbook](../runbooks.md#kraftletquorumwedged).
    QuorumWedged,

    /// A broker that is optional or not in the settings is down, and has replicas.
    ///
    /// [Start it again](scaling.md#if-a-broker-was-stopped-too-early).
    StoppedBrokerHasReplicas,

    /// The agent beside the leader has added a controller to the voters of a dynamic quorum.
    ///
    /// Nothing.
    VoterAdded,

    /// The voters of a dynamic quorum have differed from the settings for ten minutes. The message says what the next
    /// change waits for.
    ///
    /// Look up the cause in [If the cluster does not change](scaling.md#if-the-cluster-does-not-change).
    VoterChangeBlocked,

    /// The leader has not accepted a change of the voters. The agent tries again.
    ///
    /// If it lasts, look up the cause in [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    VoterChangeFailed,

    /// The agent beside the leader has removed a controller from the voters of a dynamic quorum, because its disk was
    /// replaced or the settings no longer list it.
    ///
    /// Nothing.
    VoterRemoved,

    /// The quorum has other voters than the settings list. A voter that does not exist counts as failed.
    ///
    /// If the settings are wrong, correct them. Otherwise see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    VotersMismatch,

    // **Stops.** These are the causes why a node waits before it stops, or what its stop will affect.

    /// The agent has no recent and complete list of the in-sync replicas, so the broker is not safe to stop. The
    /// message has the cause, which can also be that the broker is about to serve. It is a condition after 30 s.
    /// It also marks a broker whose [offsets cannot be read](rules.md#progress-of-replication).
    ///
    /// Check the broker that the message names. If a request is denied, give the agent [its
    /// permissions](rules.md#watching-partitions).
    IsrNotObserved,

    /// The broker is loading consumer groups from `__consumer_offsets`. Until then they can neither commit nor get new members.
    ///
    /// Wait. Its stop waits too, for five minutes at most. If a load takes minutes, check that the log cleaner compacts that topic.
    GroupsLoading,

    /// The quorum does not work, so other brokers could not take over the partitions.
    ///
    /// Repair the quorum first.
    LeaderElectionUnavailable,

    /// The node cannot be removed, because the settings in its pod list it, or it is an optional broker whose drain has
    /// not begun.
    ///
    /// Use `kubectl kraftlet scale`, or lower `replicas` in the settings. The kubelet updates them in the pod within
    /// two minutes.
    NodeInSettings,

    /// The node is the leader of the quorum.
    ///
    /// When you stop several nodes, stop this one last.
    NodeIsLeader,

    /// For some partitions, only the replica on this broker is in sync. Without it they are unavailable, and its disk
    /// may have the only copy of some records.
    ///
    /// Start the other brokers, and wait until they are in sync.
    OtherReplicasNotInSync,

    /// Without this broker, writes with `acks=all` would fail.
    ///
    /// Wait until the other replicas are in sync.
    PartitionsAtMinIsr,

    /// Kafka denies the agent a request for the partitions of its broker, so the broker is not safe to stop.
    ///
    /// Make the principal in the message a super user, or give it [these
    /// permissions](rules.md#watching-partitions). `ssl.principal.mapping.rules` may change the name of a
    /// certificate's principal.
    PartitionsNotAuthorized,

    /// Some partitions exist only on this broker. They are unavailable until it is back.
    ///
    /// To avoid that, [raise their replication factor](../how-to/topics-and-companions.md#raise-the-replication-factor).
    PartitionsNotReplicated,

    /// It is not known yet whether another node is about to stop, or whether its replicas copy records.
    ///
    /// Wait a few seconds.
    PeerNotQueried,

    /// Kafka runs on another node, but the status of its agent cannot be read. That node may be about to stop.
    ///
    /// Remove the cause in the message. The pods must reach each other on the agent's port (9640). To stop this node
    /// all the same: `kubectl delete pod`.
    PeerStatusUnknown,

    /// Another node is about to stop, and stops before this one.
    ///
    /// Wait until it is back.
    PeerStopAnnounced,

    /// Another node is stopping.
    ///
    /// Wait until it is back.
    PeerStopping,

    /// Without this controller, the quorum would lose its majority.
    ///
    /// Repair the controllers that the message names.
    QuorumMajorityAtRisk,

    /// The cluster has only one or two controllers with a vote, and the settings add none. It has no leader until this
    /// node is back.
    ///
    /// To avoid that, use three controllers.
    QuorumNotRedundant,

    /// A reassignment adds replicas to this broker, and they have not grown for a minute. Brokers with other replicas
    /// of these partitions may be unable to stop.
    ///
    /// Raise the replication throttle, or cancel the reassignment with `/run/kraftlet/kafka reassign-partitions --cancel`. Check
    /// that the broker reaches the leaders.
    ReassignmentStalled,

    /// The replica on this broker is not in sync. Its stop has no effect on these partitions.
    ///
    /// Nothing.
    ReplicaNotInSync,

    /// The broker is to be removed, but still has replicas.
    ///
    /// Wait until they are moved. If it lasts, see [If the cluster does not
    /// change](scaling.md#if-the-cluster-does-not-change).
    ReplicasNotMoved,

    /// Replicas on a running broker have been out of sync for a minute, and for five minutes after its restart. It
    /// affects the service after an hour.
    ///
    /// Do not stop other brokers. See [Replicas that stay out of sync](../troubleshooting.md#replicas-that-stay-out-of-sync).
    ReplicasOutOfSync,

    /// Partitions have no more replicas than `min.insync.replicas`. Writes with `acks=all` fail until the broker is
    /// back.
    ///
    /// To avoid that, [raise the replication factor](../how-to/topics-and-companions.md#raise-the-replication-factor).
    ReplicationFactorTooLow,

    /// Replicas that Kafka lists as in sync copy no records, so writes with `acks=all` wait. The broker does not count for the stop of another one.
    ///
    /// Check its disks and the errors in its log. If it lasts, [restart the pod](../how-to/restart-nodes.md#restart-a-node-that-hangs).
    ReplicationStalled,

    /// The broker has a replication rate, or one of its topics has throttled replicas, and no reassignment has run for
    /// a minute. It affects the service while a replica of such a topic is out of sync.
    ///
    /// [Remove the throttle](repairs.md#remove-a-throttle).
    ReplicationThrottleForgotten,

    /// The agent cannot read the rates of its broker or the list of reassignments.
    ///
    /// If the request is denied, give the agent `Describe` and `DescribeConfigs` on the cluster.
    ReplicationThrottleNotChecked,

    /// The node may stop now.
    ///
    /// Nothing.
    StopAllowed,

    /// The node is going to stop. It waits until the cluster can run without it.
    ///
    /// Nothing.
    StopAnnounced,

    /// It has not been checked yet whether the node may stop.
    ///
    /// Wait a few seconds.
    StopCheckMissing,

    /// The last check whether the node may stop is too old.
    ///
    /// Read the log of the agent.
    StopCheckOutdated,

    /// An announced stop of this node is over: Kafka has restarted, or it did not stop after all.
    ///
    /// Nothing.
    StopEnded,

    /// The time limit was reached, and the node stops although the cluster needs it.
    ///
    /// Repair what the message names. If [the limit](restarts.md#short-grace-periods) is too short,
    /// set `agent.terminationGracePeriodSeconds`.
    StopForced,

    /// The controller still has a vote in a dynamic quorum. Without its pod, the vote would count as failed.
    ///
    /// [Remove the controller](../scaling.md#remove-nodes) before you stop its pod.
    VoterNotRemoved,
}}}
