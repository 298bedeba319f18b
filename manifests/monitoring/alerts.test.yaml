# Tests when each alert of alerts.yaml fires, and with which text: promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
- name: a healthy cluster raises no alert
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x60"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "7776000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="listener CLIENT"}', values: "7776000x60"}
  - {series: 'kraftlet_restart_needed_by_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="raft client"}', values: "7776000x60"}
  - {series: 'kraftlet_renewal_attempts{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_quorum_epochs_per_minute{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "3x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x60"}
  - {series: 'kraftlet_controller_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="CaughtUp"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x60"}
  - {series: 'kraftlet_broker_metadata_lag_records{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="0"}', values: "0.4x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="1"}', values: "0.4x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="2"}', values: "0.4x60"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x60"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node"}', values: "7776000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node", channel="listener CLIENT"}', values: "7776000x60"}
  - {series: 'kraftlet_restart_needed_by_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node", channel="raft client"}', values: "7776000x60"}
  - {series: 'kraftlet_renewal_attempts{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_quorum_epochs_per_minute{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "3x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x60"}
  - {series: 'kraftlet_controller_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="CaughtUp"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Unfenced"}', values: "1x60"}
  - {series: 'kraftlet_broker_metadata_lag_records{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="0"}', values: "0.4x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="1"}', values: "0.4x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="2"}', values: "0.4x60"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640"}', values: "1x60"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node"}', values: "7776000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node", channel="listener CLIENT"}', values: "7776000x60"}
  - {series: 'kraftlet_restart_needed_by_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node", channel="raft client"}', values: "7776000x60"}
  - {series: 'kraftlet_renewal_attempts{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_quorum_epochs_per_minute{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640"}', values: "3x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640"}', values: "1x60"}
  - {series: 'kraftlet_controller_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="CaughtUp"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Unfenced"}', values: "1x60"}
  - {series: 'kraftlet_broker_metadata_lag_records{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", voter="0"}', values: "0.4x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", voter="1"}', values: "0.4x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", voter="2"}', values: "0.4x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="SignerUnreachable"}', values: "3456000x60"}
  - {series: 'kraftlet_log_dir_free_bytes{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", log_dir="/var/lib/kafka/data"}', values: "14000x60"}
  - {series: 'kraftlet_log_dir_size_bytes{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", log_dir="/var/lib/kafka/data"}', values: "100000x60"}
  alert_rule_test:
  - {alertname: KraftletAgentsAbsent, eval_time: 1h}
  - {alertname: KraftletAgentDown, eval_time: 1h}
  - {alertname: KraftletLeafExpired, eval_time: 1h}
  - {alertname: KraftletLeafExpiresSoon, eval_time: 1h}
  - {alertname: KraftletRestartNeeded, eval_time: 1h}
  - {alertname: KraftletRenewalFailing, eval_time: 1h}
  - {alertname: KraftletCaRotationStalled, eval_time: 1h}
  - {alertname: KraftletQuorumMajorityLost, eval_time: 1h}
  - {alertname: KraftletQuorumLeaderless, eval_time: 1h}
  - {alertname: KraftletQuorumWedged, eval_time: 1h}
  - {alertname: KraftletQuorumUnstable, eval_time: 1h}
  - {alertname: KraftletQuorumNoSpareVoter, eval_time: 1h}
  - {alertname: KraftletVoterNotFetching, eval_time: 1h}
  - {alertname: KraftletControllerNotVoter, eval_time: 1h}
  - {alertname: KraftletControllerDirectoryIdMismatch, eval_time: 1h}
  - {alertname: KraftletNodeCannotReachQuorum, eval_time: 1h}
  - {alertname: KraftletBrokerFenced, eval_time: 1h}
  - {alertname: KraftletBrokerStale, eval_time: 1h}
  - {alertname: KraftletLogDirNearlyFull, eval_time: 1h}
  - {alertname: KraftletConditionAffectsService, eval_time: 1h}
- name: the brokers and their agents are down for hours, beside a ready controller
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 0x420"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="controller-0", instance="controller-0:9640"}', values: "1x425"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="controller-0", instance="controller-0:9640"}', values: "1x425"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 7m}
  - alertname: KraftletNoReadyBroker
    eval_time: 8m
    exp_alerts: &no-ready-broker
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: events has no ready broker
        description: No broker of events in kafka has been ready for most of the last 3 minutes. Either clients cannot use the cluster, or Prometheus cannot scrape its agents.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletnoreadybroker
  - {alertname: KraftletNoReadyBroker, eval_time: 7h, exp_alerts: *no-ready-broker}
- name: one ready broker is enough
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 0x9"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x14"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x14"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Unfenced"}', values: "1x14"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 14m}
- name: a node that is ready only to let other pods start does not count
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x9"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x9"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Starting"}', values: "_x5 1x4"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 8m, exp_alerts: *no-ready-broker}
- name: an attached agent that cannot query Kafka counts while it is ready
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x20"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x14 0x5"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unknown"}', values: "_x5 1x15"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="QuorumNotObservable"}', values: "_x5 1x15"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 14m}
  - {alertname: KraftletNoReadyBroker, eval_time: 18m, exp_alerts: *no-ready-broker}
- name: a cluster that never had a ready broker pages nobody
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x30"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "0x30"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 30m}
- name: a stop pages nobody, and the next start gets ten more minutes
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x6 stale _x12 1x20"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 0 0 stale _x12 0x20"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="MajorityLost"}', values: "_x20 1x20"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="QuorumMajorityLost"}', values: "_x20 1200x20"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="events"}', values: "1x4 0x14 1x20"}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="kafka", statefulset="events"}', values: "1x4 0x35"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 8m}
  - {alertname: KraftletNoReadyBroker, eval_time: 19m}
  - {alertname: KraftletNoReadyBroker, eval_time: 30m}
  - {alertname: KraftletQuorumMajorityLost, eval_time: 29m}
  - {alertname: KraftletNoReadyBroker, eval_time: 33m, exp_alerts: *no-ready-broker}
  - alertname: KraftletQuorumMajorityLost
    eval_time: 33m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: The controllers of events have lost their majority
        description: 1 nodes of events in kafka can reach too few controllers to elect a leader. No topic, partition leader or ISR can change, so writes fail wherever a broker is down too. Restart the missing controllers with their existing disks.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletquorummajoritylost
- name: Kubernetes holds the pods of all brokers as not ready, and their agents are ready
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x30"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x30"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x30"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="other-pool-0", instance="other-pool-0:9640", state="Unfenced"}', values: "1x30"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="events"}', values: "1x30"}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="kafka", statefulset="events"}', values: "1x4 0x25"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="other-pool"}', values: "1x30"}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="kafka", statefulset="other-pool"}', values: "1x14 0x9 1x5"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="controller"}', values: "3x30"}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="kafka", statefulset="controller"}', values: "3x30"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 14m}
  - {alertname: KraftletNoReadyBroker, eval_time: 19m, exp_alerts: *no-ready-broker}
  - {alertname: KraftletNoReadyBroker, eval_time: 28m}
- name: the pods have vanished, until the cluster is removed
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="events"}', values: "1x19 stale"}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="kafka", statefulset="events"}', values: "1x4 0x14 stale"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="database"}', values: "1x30"}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="kafka", statefulset="database"}', values: "0x30"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 8m, exp_alerts: *no-ready-broker}
  - {alertname: KraftletNoReadyBroker, eval_time: 20m}
- name: one broker takes no connections, and then another one
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x20"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x20"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x20"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x20"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x20"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Unfenced"}', values: "1x20"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="ListenerNotResponding"}', values: "0x20"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", reason="ListenerNotResponding"}', values: "86400x9 600x10"}
  alert_rule_test:
  - {alertname: KraftletBrokersTakeNoConnections, eval_time: 11m}
  - alertname: KraftletBrokersTakeNoConnections
    eval_time: 12m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: Brokers of events accept no new connections
        description: 2 brokers of events in kafka have a listener that does not respond. Clients that start or reconnect cannot use the partitions on those brokers.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletbrokerstakenoconnections
- name: the machines of all controllers are down
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x20"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x20"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x20"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unknown"}', values: "_x5 1x15"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="QuorumUnknown"}', values: "_x5 1x15"}
  alert_rule_test:
  - {alertname: KraftletQuorumUnreachable, eval_time: 7m}
  - alertname: KraftletQuorumUnreachable
    eval_time: 8m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: Most nodes of events cannot reach the controllers
        description: 1 nodes of events in kafka find no quorum leader. The machines of the controllers are down, or the network, DNS or TLS fails between the nodes.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletquorumunreachable
  - {alertname: KraftletNodeCannotReachQuorum, eval_time: 20m}
- name: the brokers are cut off from as many working controllers
  interval: 1m
  input_series:
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x9"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x9"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unknown"}', values: "_x5 1x4"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="QuorumUnknown"}', values: "_x5 1x4"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="events-controller-0:9640", state="Healthy"}', values: "1x9"}
  alert_rule_test:
  - {alertname: KraftletQuorumUnreachable, eval_time: 7m}
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{severity="critical", alertstate="firing"})
    eval_time: 8m
    exp_samples: [{labels: '{alertname="KraftletQuorumUnreachable"}', value: 1}]
- name: one controller is cut off from a single broker and the other controllers
  interval: 1m
  input_series:
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x9"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x9"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Degraded"}', values: "1x9"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="events-controller-0:9640", state="Unknown"}', values: "1x9"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="events-controller-0:9640", reason="QuorumUnknown"}', values: "1x9"}
  alert_rule_test:
  - {alertname: KraftletQuorumUnreachable, eval_time: 8m}
- name: an ISR keeps growing and shrinking, after a short outage that is silent
  interval: 30s
  input_series:
  - series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="PartitionsUnderMinIsr"}'
    values: "0 0 0 stale _x6 0 0 stale 0 0 stale 0 0 stale 0"
  alert_rule_test:
  - {alertname: KraftletConditionAffectsService, eval_time: 3m}
  promql_expr_test:
  - expr: count by (reason) (ALERTS{severity="critical", alertstate="firing"})
    eval_time: 9m
    exp_samples: [{labels: '{reason="PartitionsUnderMinIsr"}', value: 1}]
- name: the last broker of a stopped cluster takes five minutes to end
  interval: 1m
  input_series:
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x9"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x9"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="PartitionsUnderMinIsr"}', values: "_x4 240x5"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="events"}', values: "3x3 0x5"}
  alert_rule_test:
  - {alertname: KraftletConditionAffectsService, eval_time: 9m}
- name: a peer is down throughout a long rolling update, and stays down
  interval: 1m
  input_series:
  - {series: 'kraftlet_peers_failing{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x50"}
  - {series: 'process_start_time_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "_x10 600x40"}
  - {series: 'process_start_time_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640"}', values: "_x20 1200x30"}
  alert_rule_test:
  - {alertname: KraftletPeersFailing, eval_time: 19m}
  - {alertname: KraftletPeersFailing, eval_time: 35m}
  - alertname: KraftletPeersFailing
    eval_time: 40m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: Nodes of events cannot use a peer
        description: For 15 minutes, 1 nodes of events in kafka have found another node down, slow or unreachable. Rolling updates and drains may wait, and the next failure may stop writes.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletpeersfailing
- name: a scale-down is refused during its drain
  interval: 1m
  input_series:
  - {series: 'kraftlet_webhook_reviews_total{job="kraftlet-system", resource="statefulsets", reason="NodeNotDrained"}', values: "0+1x60 60x30"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="BrokerDraining"}', values: "1x60 stale"}
  alert_rule_test:
  - {alertname: KraftletWebhookRefusesChanges, eval_time: 59m}
  - {alertname: KraftletWebhookRefusesChanges, eval_time: 75m}
- name: a broker is ready for a moment between its crashes
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x20"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 0 0 1 0 0 1 0 0 1"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x20"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 8m, exp_alerts: *no-ready-broker}
  - {alertname: KraftletNoReadyBroker, eval_time: 10m, exp_alerts: *no-ready-broker}
- name: all pods are deleted, and return broken
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale 0x9"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 9m}
  - {alertname: KraftletNoReadyBroker, eval_time: 10m, exp_alerts: *no-ready-broker}
- name: without kube-state-metrics, a start after a longer gap gets ten more minutes
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale _x4 0x20"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 21m}
  - {alertname: KraftletNoReadyBroker, eval_time: 22m, exp_alerts: *no-ready-broker}
- name: a pod of a stopped cluster does not terminate
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 0x25"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x4 stale"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="events"}', values: "1x4 0x25"}
  alert_rule_test:
  - {alertname: KraftletNoReadyBroker, eval_time: 9m}
  - {alertname: KraftletNoReadyBroker, eval_time: 30m}
- name: readiness comes and goes while no controller responds
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x9"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x4 0 1 1 0 1"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unfenced"}', values: "1x9"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unknown"}', values: "_x5 1x4"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="QuorumUnknown"}', values: "_x5 1x4"}
  alert_rule_test:
  - alertname: KraftletQuorumUnreachable
    eval_time: 8m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: Most nodes of events cannot reach the controllers
        description: 1 nodes of events in kafka find no quorum leader. The machines of the controllers are down, or the network, DNS or TLS fails between the nodes.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletquorumunreachable
- name: a peer restarts every five minutes
  interval: 1m
  input_series:
  - {series: 'kraftlet_peers_failing{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x30"}
  - {series: 'process_start_time_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "0x4 300x4 600x4 900x4 1200x4 1500x5"}
  alert_rule_test:
  - alertname: KraftletPeersFailing
    eval_time: 25m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: Nodes of events cannot use a peer
        description: For 15 minutes, 1 nodes of events in kafka have found another node down, slow or unreachable. Rolling updates and drains may wait, and the next failure may stop writes.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletpeersfailing
- name: no agent is scraped
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x20 _x40"}
  alert_rule_test:
  - {alertname: KraftletAgentsAbsent, eval_time: 29m}
  - alertname: KraftletAgentsAbsent
    eval_time: 40m
    exp_alerts:
    - exp_labels: {job: kraftlet, severity: warning}
      exp_annotations:
        summary: Prometheus scrapes no kraftlet agent
        description: Prometheus has had no target of the job kraftlet for 10 minutes. Without targets, no alert about Kafka's nodes can fire.
        runbook: kraftlet status --all
        runbook_url: docs/runbooks.md#kraftletagentsabsent
- name: one agent is down and recovers
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x5 0x20 1x30"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x60"}
  alert_rule_test:
  - {alertname: KraftletAgentDown, eval_time: 14m}
  - alertname: KraftletAgentDown
    eval_time: 20m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", severity: warning}
      exp_annotations:
        summary: The kraftlet agent of events-0 is unreachable
        description: Prometheus has not been able to scrape the agent of events-0 in kafka for 10 minutes. The whole pod may be down. If Kafka still runs, its certificates may not be renewed.
        runbook: kraftlet status --all
        runbook_url: docs/runbooks.md#kraftletagentdown
  - {alertname: KraftletAgentDown, eval_time: 30m}
  - {alertname: KraftletAgentsAbsent, eval_time: 20m}
- name: a leaf with a lifetime of one day expires and is renewed too late, with one alert at a time
  interval: 1m
  input_series:
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "0x1500"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "86400x1500"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="listener CLIENT"}', values: "86400x1460 172800x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="listener INTERNAL"}', values: "86400x1460 172800x60"}
  - {series: 'kraftlet_renewal_attempts{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "0x960 5x500 0x60"}
  alert_rule_test:
  - {alertname: KraftletRenewalFailing, eval_time: 16h14m}
  - alertname: KraftletRenewalFailing
    eval_time: 17h
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", certificate: node, severity: warning}
      exp_annotations:
        summary: The renewal of a certificate of events-0 has failed 5 times
        description: Certificate node of events-0 in kafka could not be renewed in 5 consecutive attempts. The certificate in use is still valid.
        runbook: kraftlet status --pod-name events-0
        runbook_url: docs/runbooks.md#kraftletrenewalfailing
  - {alertname: KraftletLeafExpiresSoon, eval_time: 17h}
  - {alertname: KraftletRenewalFailing, eval_time: 20h}
  - alertname: KraftletLeafExpiresSoon
    eval_time: 20h
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", certificate: node, severity: warning}
      exp_annotations:
        summary: A certificate that events-0 uses expires in 4h 0m 0s
        description: The renewal of certificate node of events-0 in kafka is overdue. In 4h 0m 0s a TLS channel will have no valid certificate.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletleafexpiressoon
  - alertname: KraftletLeafExpiresSoon
    eval_time: 23h
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", certificate: node, severity: critical}
      exp_annotations:
        summary: A certificate that events-0 uses expires in 1h 0m 0s
        description: The renewal of certificate node of events-0 in kafka is overdue. In 1h 0m 0s a TLS channel will have no valid certificate.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletleafexpiressoon
  - {alertname: KraftletLeafExpired, eval_time: 23h}
  - {alertname: KraftletLeafExpiresSoon, eval_time: 1d10m}
  - alertname: KraftletLeafExpired
    eval_time: 1d10m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", certificate: node, severity: critical}
      exp_annotations:
        summary: events-0 uses an expired certificate
        description: A TLS channel of events-0 in kafka uses a version of certificate node that expired 10m 0s ago. Open connections continue to work, but new connections fail.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletleafexpired
  - {alertname: KraftletLeafExpired, eval_time: 1d30m}
  - {alertname: KraftletLeafExpiresSoon, eval_time: 1d30m}
- name: a leaf with a lifetime of one year raises a warning 14 days before its end
  interval: 1m
  input_series:
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "-29808000x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "1728000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="listener CLIENT"}', values: "1728000x60"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node"}', values: "-30412800x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node"}', values: "1123200x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node", channel="listener CLIENT"}', values: "1123200x60"}
  alert_rule_test:
  - alertname: KraftletLeafExpiresSoon
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-1, instance: "events-1:9640", certificate: node, severity: warning}
      exp_annotations:
        summary: A certificate that events-1 uses expires in 12d 23h 30m 0s
        description: The renewal of certificate node of events-1 in kafka is overdue. In 12d 23h 30m 0s a TLS channel will have no valid certificate.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletleafexpiressoon
- name: a channel that cannot be reloaded raises only the alert for the restart
  interval: 1m
  input_series:
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node"}', values: "7776000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="listener CLIENT"}', values: "7776000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="raft client"}', values: "864000x60"}
  - {series: 'kraftlet_restart_needed_by_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="raft client"}', values: "864000x60"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node"}', values: "7776000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node", channel="raft client"}', values: "172800x60"}
  - {series: 'kraftlet_restart_needed_by_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", certificate="node", channel="raft client"}', values: "172800x60"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node"}', values: "0x60"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node"}', values: "7776000x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node", channel="raft client"}', values: "6912000x60"}
  - {series: 'kraftlet_restart_needed_by_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node", channel="raft client"}', values: "6912000x60"}
  alert_rule_test:
  - alertname: KraftletRestartNeeded
    eval_time: 9m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-1, instance: "events-1:9640", certificate: node, severity: critical}
      exp_annotations:
        summary: Kafka in events-1 must be restarted within 1d 23h 51m 0s
        description: A TLS channel of events-1 in kafka cannot reload certificate node, and the certificate that it uses expires in 1d 23h 51m 0s. Restart the pods before then, one at a time.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletrestartneeded
  - alertname: KraftletRestartNeeded
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-1, instance: "events-1:9640", certificate: node, severity: critical}
      exp_annotations:
        summary: Kafka in events-1 must be restarted within 1d 23h 30m 0s
        description: A TLS channel of events-1 in kafka cannot reload certificate node, and the certificate that it uses expires in 1d 23h 30m 0s. Restart the pods before then, one at a time.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletrestartneeded
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", certificate: node, severity: warning}
      exp_annotations:
        summary: Kafka in events-0 must be restarted within 9d 23h 30m 0s
        description: A TLS channel of events-0 in kafka cannot reload certificate node, and the certificate that it uses expires in 9d 23h 30m 0s. Restart the pods before then, one at a time.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletrestartneeded
  - {alertname: KraftletLeafExpiresSoon, eval_time: 30m}
  - {alertname: KraftletLeafExpired, eval_time: 30m}
- name: a CA rotation makes no progress
  interval: 1m
  input_series:
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="OldCaInUse"}', values: "_x5 1x60"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", reason="OldCaInUse"}', values: "_x5 1x60"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", reason="SignerUnreachable"}', values: "1x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="OldCaInUse"}', values: "_x5 300x60"}
  alert_rule_test:
  - {alertname: KraftletCaRotationStalled, eval_time: 19m}
  - alertname: KraftletCaRotationStalled
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, reason: OldCaInUse, severity: warning}
      exp_annotations:
        summary: The CA rotation of events is not making progress
        description: 2 nodes of events in kafka have been in the same stage of a CA rotation for too long (OldCaInUse). Connections still work, because both CAs are trusted.
        runbook: kraftlet status --all
        runbook_url: docs/runbooks.md#kraftletcarotationstalled
  - {alertname: KraftletConditionAffectsService, eval_time: 30m}
- name: clients fail or expire, and a CRL is stale
  interval: 1m
  input_series:
  - {series: 'kraftlet_client_handshake_failures_total{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", listener="CLIENT", cause="Expired"}', values: "0x20 1+1x40"}
  - {series: 'kraftlet_client_handshake_failures_total{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", listener="CLIENT", cause="UnknownCa"}', values: "0x5 9x55"}
  - {series: 'kraftlet_client_handshake_failures_total{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", listener="CLIENT", cause="Revoked"}', values: "0+60x60"}
  - {series: 'kraftlet_client_certificates_expiring{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", listener="CLIENT"}', values: "0x20 2x40"}
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="CrlStale"}', values: "_x20 1x40"}
  alert_rule_test:
  - {alertname: KraftletClientHandshakesFailing, eval_time: 30m}
  - {alertname: KraftletClientCertificatesExpiring, eval_time: 30m}
  - {alertname: KraftletRevocationsIncomplete, eval_time: 30m}
  - alertname: KraftletClientHandshakesFailing
    eval_time: 45m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, listener: CLIENT, cause: Expired, severity: warning}
      exp_annotations:
        summary: Clients cannot connect to events
        description: TLS handshakes with listener CLIENT of events in kafka have been failing for 15 minutes (Expired).
        runbook: kubectl kraftlet clients
        runbook_url: docs/runbooks.md#kraftletclienthandshakesfailing
  - alertname: KraftletClientCertificatesExpiring
    eval_time: 45m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: Client certificates of events expire soon
        description: Clients of events in kafka use certificates that expire soon or have expired. A client with an expired certificate cannot reconnect. Restart the pods that doctor lists, and give other clients new certificates.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletclientcertificatesexpiring
  - alertname: KraftletRevocationsIncomplete
    eval_time: 45m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, reason: CrlStale, severity: warning}
      exp_annotations:
        summary: events may accept revoked certificates
        description: 1 nodes of events in kafka report CrlStale.
        runbook: kubectl kraftlet status
        runbook_url: docs/runbooks.md#kraftletrevocationsincomplete
- name: a property stays unapplied
  interval: 1m
  input_series:
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="PropertyNotApplied"}', values: "1x60"}
  alert_rule_test:
  - {alertname: KraftletPropertyNotApplied, eval_time: 25m}
  - alertname: KraftletPropertyNotApplied
    eval_time: 35m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: A changed property of events is not applied
        description: 1 nodes of events in kafka use a value that differs from the settings. A shorter retention may be waiting for approval.
        runbook: kubectl kraftlet status
        runbook_url: docs/runbooks.md#kraftletpropertynotapplied
- name: a declaration stays unapplied
  interval: 1m
  input_series:
  - {series: 'kraftlet_conditions{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="DeclarationNotApplied"}', values: "2x60"}
  alert_rule_test:
  - {alertname: KraftletDeclarationNotApplied, eval_time: 25m}
  - alertname: KraftletDeclarationNotApplied
    eval_time: 35m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: A declared topic or user of events is not applied
        description: >-
          events in kafka differs from its declared topics or SCRAM users. A topic's retention may differ from the declared retention,
          and a client may be unable to log in. A change may be waiting for approval.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletdeclarationnotapplied
- name: one pod is not restarted for a day
  interval: 1m
  input_series:
  - {series: 'kraftlet_restart_pending{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x1450 0x20"}
  - {series: 'kraftlet_restart_pending{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x10 0x1460"}
  alert_rule_test:
  - {alertname: KraftletRestartPending, eval_time: 23h}
  - alertname: KraftletRestartPending
    eval_time: 24h5m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: Changed settings of events have been waiting a day for a restart
        description: 1 nodes of events in kafka still run with outdated settings.
        runbook: kubectl kraftlet status
        runbook_url: docs/runbooks.md#kraftletrestartpending
  - {alertname: KraftletRestartPending, eval_time: 24h20m}
- name: the majority is lost, and some nodes report another state
  interval: 1m
  input_series:
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="QuorumMajorityLost"}', values: "_x4 540x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Healthy"}', values: "1x4 _x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="MajorityLost"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Healthy"}', values: "1x4 _x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="MajorityLost"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Healthy"}', values: "1x4 _x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Leaderless"}', values: "_x4 1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Fenced"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Fenced"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Fenced"}', values: "1x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "3x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="2"}', values: "900x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-3", instance="events-3:9640", state="Stale"}', values: "1x60"}
  - {series: 'kraftlet_broker_metadata_lag_records{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-3", instance="events-3:9640"}', values: "900x60"}
  alert_rule_test:
  - {alertname: KraftletQuorumMajorityLost, eval_time: 9m}
  - alertname: KraftletQuorumMajorityLost
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: The controllers of events have lost their majority
        description: 3 nodes of events in kafka can reach too few controllers to elect a leader. No topic, partition leader or ISR can change, so writes fail wherever a broker is down too. Restart the missing controllers with their existing disks.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletquorummajoritylost
  - {alertname: KraftletQuorumLeaderless, eval_time: 30m}
  - {alertname: KraftletNodeCannotReachQuorum, eval_time: 30m}
  - {alertname: KraftletBrokerFenced, eval_time: 30m}
  - {alertname: KraftletBrokerStale, eval_time: 30m}
  - {alertname: KraftletQuorumNoSpareVoter, eval_time: 30m}
  - {alertname: KraftletVoterNotFetching, eval_time: 30m}
- name: the quorum has no leader
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Leaderless"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Leaderless"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Leaderless"}', values: "_x4 1x60"}
  alert_rule_test:
  - {alertname: KraftletQuorumLeaderless, eval_time: 4m}
  - alertname: KraftletQuorumLeaderless
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: The controllers of events have no leader
        description: 3 nodes of events in kafka can reach enough controllers to elect a leader, but there is no leader. The controllers cannot communicate with each other, for example because their certificates are expired or not trusted.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletquorumleaderless
  - {alertname: KraftletQuorumMajorityLost, eval_time: 30m}
  - {alertname: KraftletNodeCannotReachQuorum, eval_time: 30m}
- name: the quorum commits no records
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Wedged"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Wedged"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Wedged"}', values: "_x4 1x60"}
  alert_rule_test:
  - {alertname: KraftletQuorumWedged, eval_time: 4m}
  - alertname: KraftletQuorumWedged
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: The controllers of events are not committing records
        description: 3 nodes of events in kafka find a leader whose high watermark does not advance, although Kafka writes two metadata records a second.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletquorumwedged
  - {alertname: KraftletQuorumLeaderless, eval_time: 30m}
- name: the leader changes repeatedly
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Unstable"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Unstable"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Unstable"}', values: "_x4 1x60"}
  - {series: 'kraftlet_quorum_epochs_per_minute{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "7x60"}
  - {series: 'kraftlet_quorum_epochs_per_minute{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "8x60"}
  - {series: 'kraftlet_quorum_epochs_per_minute{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640"}', values: "9x60"}
  alert_rule_test:
  - {alertname: KraftletQuorumUnstable, eval_time: 8m}
  - alertname: KraftletQuorumUnstable
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: The controllers of events elect new leaders repeatedly
        description: The quorum of events in kafka has had 9 new epochs in the last minute, and has been unstable for 5 minutes.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletquorumunstable
- name: one of three voters does not fetch, which raises only the alert for spare voters
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Degraded"}', values: "1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Degraded"}', values: "1x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="2"}', values: "30+60x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="2"}', values: "30+60x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="1"}', values: "0.3x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="1"}', values: "0.3x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "3x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "3x60"}
  alert_rule_test:
  - {alertname: KraftletQuorumNoSpareVoter, eval_time: 9m}
  - alertname: KraftletQuorumNoSpareVoter
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: The quorum of events tolerates no further failure
        description: The quorum of events in kafka has had 0 spare voters for 10 minutes. It still works, but loses its majority when one more voter fails. Do not restart a voter that is caught up.
        runbook: kraftlet status --all
        runbook_url: docs/runbooks.md#kraftletquorumnosparevoter
  - {alertname: KraftletVoterNotFetching, eval_time: 30m}
- name: a quorum of one voter raises no alert for spare voters
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x60"}
  alert_rule_test:
  - {alertname: KraftletQuorumNoSpareVoter, eval_time: 30m}
- name: one of five voters does not fetch
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Degraded"}', values: "1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Degraded"}', values: "1x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="2"}', values: "30+60x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="2"}', values: "30+60x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", voter="1"}', values: "0.3x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="1"}', values: "0.3x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "1x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "5x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "5x60"}
  alert_rule_test:
  - {alertname: KraftletVoterNotFetching, eval_time: 9m}
  - alertname: KraftletVoterNotFetching
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, voter: "2", severity: warning}
      exp_annotations:
        summary: Voter 2 of events is not fetching from the leader
        description: The leader of events in kafka received the last fetch request from voter 2 30m 30s ago. The quorum still tolerates the failure of another voter.
        runbook: kraftlet status --all
        runbook_url: docs/runbooks.md#kraftletvoternotfetching
  - {alertname: KraftletQuorumNoSpareVoter, eval_time: 30m}
- name: a controller is not a voter
  interval: 1m
  input_series:
  - {series: 'kraftlet_controller_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="NotAVoter"}', values: "1x60"}
  - {series: 'kraftlet_controller_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="CaughtUp"}', values: "1x60"}
  alert_rule_test:
  - {alertname: KraftletControllerNotVoter, eval_time: 14m}
  - alertname: KraftletControllerNotVoter
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", state: NotAVoter, severity: warning}
      exp_annotations:
        summary: events-0 is a controller but not a voter
        description: The settings of events in kafka define events-0 as a voter, but it has not been a voter of the quorum for 15 minutes.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletcontrollernotvoter
- name: a replaced disk raises only the alert for the directory id
  interval: 1m
  input_series:
  - {series: 'kraftlet_controller_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="LostIdentity"}', values: "1x60"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "0x60"}
  - {series: 'kraftlet_quorum_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "3x60"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", voter="0"}', values: "900x60"}
  alert_rule_test:
  - {alertname: KraftletControllerDirectoryIdMismatch, eval_time: 4m}
  - alertname: KraftletControllerDirectoryIdMismatch
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", state: LostIdentity, severity: critical}
      exp_annotations:
        summary: events-0 has a directory id that does not match its voter entry
        description: For 5 minutes, the quorum of events in kafka has had events-0 as a voter with a directory id that is not on its disk, because the disk was replaced. The controller cannot vote until the old voter is removed and the controller has joined again.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletcontrollerdirectoryidmismatch
  - {alertname: KraftletQuorumNoSpareVoter, eval_time: 30m}
  - {alertname: KraftletVoterNotFetching, eval_time: 30m}
- name: one node is isolated from the quorum
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", state="Leaderless"}', values: "1x60"}
  alert_rule_test:
  - {alertname: KraftletNodeCannotReachQuorum, eval_time: 9m}
  - alertname: KraftletNodeCannotReachQuorum
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-2, instance: "events-2:9640", state: Leaderless, severity: warning}
      exp_annotations:
        summary: events-2 cannot reach the quorum leader
        description: events-2 of events in kafka has found no leader for 10 minutes (Leaderless). Check its network, its certificate and its permissions.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletnodecannotreachquorum
  - {alertname: KraftletQuorumLeaderless, eval_time: 30m}
- name: one broker is fenced, another one is frozen
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Fenced"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Frozen"}', values: "_x20 1x60"}
  alert_rule_test:
  - {alertname: KraftletBrokerFenced, eval_time: 4m}
  - alertname: KraftletBrokerFenced
    eval_time: 20m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", state: Fenced, severity: warning}
      exp_annotations:
        summary: The broker in events-0 serves no clients
        description: The broker in events-0 of events in kafka has been Fenced for 5 minutes. Its replicas are out of sync, and partitions without another replica are unavailable.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletbrokerfenced
  - alertname: KraftletBrokerFenced
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", state: Fenced, severity: warning}
      exp_annotations:
        summary: The broker in events-0 serves no clients
        description: The broker in events-0 of events in kafka has been Fenced for 5 minutes. Its replicas are out of sync, and partitions without another replica are unavailable.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletbrokerfenced
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-1, instance: "events-1:9640", state: Frozen, severity: warning}
      exp_annotations:
        summary: The broker in events-1 serves no clients
        description: The broker in events-1 of events in kafka has been Frozen for 5 minutes. Its replicas are out of sync, and partitions without another replica are unavailable.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletbrokerfenced
- name: one broker is stale, another one is only slightly behind
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Healthy"}', values: "1x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", state="Stale"}', values: "1x60"}
  - {series: 'kraftlet_broker_metadata_lag_records{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640"}', values: "1200x60"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", state="Unfenced"}', values: "1x60"}
  - {series: 'kraftlet_broker_metadata_lag_records{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640"}', values: "2x60"}
  alert_rule_test:
  - {alertname: KraftletBrokerStale, eval_time: 4m}
  - alertname: KraftletBrokerStale
    eval_time: 30m
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", severity: warning}
      exp_annotations:
        summary: The broker in events-0 has outdated metadata
        description: The broker in events-0 of events in kafka is 1200 metadata records behind the quorum, and serves clients according to that old state.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletbrokerstale
- name: a condition affects the service, and conditions with their own alert are excluded
  interval: 1m
  input_series:
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="ListenerNotVerified"}', values: "600x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", reason="ListenerNotVerified"}', values: "900x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", certificate="node", channel="listener CLIENT"}', values: "86400x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", reason="SignerUnreachable"}', values: "600x60"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", certificate="node", channel="listener CLIENT"}', values: "600x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="QuorumLeaderless"}', values: "600x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="ControllerNotVoter"}', values: "600x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="BrokerFenced"}', values: "600x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="OldCaInUse"}', values: "600x60"}
  alert_rule_test:
  - {alertname: KraftletConditionAffectsService, eval_time: 19m}
  - alertname: KraftletConditionAffectsService
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, reason: ListenerNotVerified, severity: warning}
      exp_annotations:
        summary: ListenerNotVerified in events
        description: 2 nodes of events in kafka report the condition ListenerNotVerified, which affects the service now. Run the runbook's command to see the details and a fix.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletconditionaffectsservice
- name: lost metadata is critical
  interval: 1m
  input_series:
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", reason="MetadataLost"}', values: "600x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-1", instance="events-1:9640", reason="MetadataLost"}', values: "600x60"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-2", instance="events-2:9640", reason="MetadataLost"}', values: "600x60"}
  alert_rule_test:
  - {alertname: KraftletConditionAffectsService, eval_time: 11m}
  - alertname: KraftletConditionAffectsService
    eval_time: 30m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, reason: MetadataLost, severity: critical}
      exp_annotations:
        summary: MetadataLost in events
        description: 3 nodes of events in kafka report the condition MetadataLost, which affects the service now. Run the runbook's command to see the details and a fix.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletconditionaffectsservice
- name: a disk fills up, with one alert at a time
  interval: 1m
  input_series:
  - {series: 'kraftlet_log_dir_free_bytes{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", log_dir="/var/lib/kafka/data"}', values: "16000-10x1400"}
  - {series: 'kraftlet_log_dir_size_bytes{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-0", instance="events-0:9640", log_dir="/var/lib/kafka/data"}', values: "100000x1400"}
  alert_rule_test:
  - {alertname: KraftletLogDirNearlyFull, eval_time: 2h}
  - alertname: KraftletLogDirNearlyFull
    eval_time: 3h
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", log_dir: /var/lib/kafka/data, severity: warning}
      exp_annotations:
        summary: A disk of events-0 has 14.2% free
        description: The disk of log directory /var/lib/kafka/data of events-0 in kafka is nearly full. Kafka exits when the disk with its metadata log is full. Expand the volume, or shorten the retention of topics.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletlogdirnearlyfull
  - alertname: KraftletLogDirNearlyFull
    eval_time: 22h
    exp_alerts:
    - exp_labels: {job: kraftlet, namespace: kafka, kafka_cluster: events, pod: events-0, instance: "events-0:9640", log_dir: /var/lib/kafka/data, severity: critical}
      exp_annotations:
        summary: A disk of events-0 has 2.8% free
        description: The disk of log directory /var/lib/kafka/data of events-0 in kafka is nearly full. Kafka exits when the disk with its metadata log is full. Expand the volume, or shorten the retention of topics.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletlogdirnearlyfull
- name: one replica of the webhook is enough, until no pod is left
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet-system", component="webhook", pod="webhook-a"}', values: "0x20 stale"}
  - {series: 'up{job="kraftlet-system", component="webhook", pod="webhook-b"}', values: "1x20 stale"}
  alert_rule_test:
  - {alertname: KraftletWebhookDown, eval_time: 20m}
  - alertname: KraftletWebhookDown
    eval_time: 30m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: No replica of the kraftlet webhook responds
        description: Prometheus has not been able to scrape any replica of the webhook for 5 minutes. Kafka pods cannot be created or replaced.
        runbook: kubectl kraftlet doctor --all-namespaces
        runbook_url: docs/runbooks.md#kraftletwebhookdown
- name: a single refused pod is no alert, but repeated refusals are
  interval: 1m
  input_series:
  - {series: 'kraftlet_webhook_reviews_total{job="kraftlet-system", component="webhook", pod="webhook-a", resource="pods", reason="SettingsMissing"}', values: "0x5 1x55 1+1x60"}
  alert_rule_test:
  - {alertname: KraftletWebhookRefusesPods, eval_time: 40m}
  - alertname: KraftletWebhookRefusesPods
    eval_time: 100m
    exp_alerts:
    - exp_labels: {reason: SettingsMissing, severity: warning}
      exp_annotations:
        summary: The kraftlet webhook refuses pods with SettingsMissing
        description: The webhook has refused pods for 30 minutes. A Kafka pod may be missing. The webhook's log shows the affected namespace.
        runbook: kubectl kraftlet check
        runbook_url: docs/runbooks.md#kraftletwebhookrefusespods
- name: a single refused change is no alert, but one that is repeated every ten minutes is
  interval: 1m
  input_series:
  - {series: 'kraftlet_webhook_reviews_total{job="kraftlet-system", component="webhook", pod="webhook-a", resource="statefulsets", reason="NodeNotDrained"}', values: "0x5 1x55 2x9 3x9 4x9 5x9 6x9 7x9"}
  alert_rule_test:
  - {alertname: KraftletWebhookRefusesChanges, eval_time: 50m}
  - alertname: KraftletWebhookRefusesChanges
    eval_time: 120m
    exp_alerts:
    - exp_labels: {reason: NodeNotDrained, severity: warning}
      exp_annotations:
        summary: The kraftlet webhook refuses a change with NodeNotDrained
        description: The webhook has refused settings or a StatefulSet for 30 minutes. A change is not being applied. The webhook's log shows the affected namespace.
        runbook: kubectl kraftlet check
        runbook_url: docs/runbooks.md#kraftletwebhookrefuseschanges
- name: one pod is refused by both replicas in turn, and another one only for ten minutes
  interval: 1m
  input_series:
  - {series: 'kraftlet_webhook_disruption_refused_timestamp_seconds{job="kraftlet-system", component="webhook", pod="webhook-a", pod_namespace="kafka", pod_name="events-0"}', values: "0+60x20 1200x30"}
  - {series: 'kraftlet_webhook_disruption_refused_timestamp_seconds{job="kraftlet-system", component="webhook", pod="webhook-b", pod_namespace="kafka", pod_name="events-0"}', values: "_x20 1200+60x30"}
  - {series: 'kraftlet_webhook_disruption_refused_timestamp_seconds{job="kraftlet-system", component="webhook", pod="webhook-a", pod_namespace="kafka", pod_name="events-1"}', values: "0+60x10 600x40"}
  alert_rule_test:
  - {alertname: KraftletDisruptionBlocked, eval_time: 25m}
  - alertname: KraftletDisruptionBlocked
    eval_time: 40m
    exp_alerts:
    - exp_labels: {pod_namespace: kafka, pod_name: events-0, severity: warning}
      exp_annotations:
        summary: The eviction or the update of events-0 in kafka is blocked
        description: The kraftlet webhook has refused to stop the pod for about 30 minutes. A drain or a rolling update cannot finish.
        runbook: kubectl kraftlet doctor --namespace kafka
        runbook_url: docs/runbooks.md#kraftletdisruptionblocked
- name: reviews become slow
  interval: 1m
  input_series:
  - {series: 'kraftlet_webhook_review_duration_seconds_bucket{job="kraftlet-system", component="webhook", pod="webhook-a", le="2.5"}', values: "0+10x30 300x30"}
  - {series: 'kraftlet_webhook_review_duration_seconds_bucket{job="kraftlet-system", component="webhook", pod="webhook-a", le="10.0"}', values: "0+10x60"}
  - {series: 'kraftlet_webhook_review_duration_seconds_bucket{job="kraftlet-system", component="webhook", pod="webhook-a", le="+Inf"}', values: "0+10x60"}
  alert_rule_test:
  - {alertname: KraftletWebhookSlow, eval_time: 30m}
  - alertname: KraftletWebhookSlow
    eval_time: 55m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The kraftlet webhook responds slowly
        description: More than one in a hundred reviews takes longer than 2.5 seconds. After 10 seconds, the API server rejects the object.
        runbook: kubectl kraftlet check
        runbook_url: docs/runbooks.md#kraftletwebhookslow
- name: the certificate of the webhook is not renewed
  interval: 1m
  input_series:
  - {series: 'kraftlet_webhook_certificate_warning_timestamp_seconds{job="kraftlet-system", component="webhook", pod="webhook-a"}', values: "1800x60"}
  - {series: 'kraftlet_webhook_certificate_not_after_timestamp_seconds{pod="renewed-daily"}', values: "86400x60"}
  - {series: 'kraftlet_webhook_certificate_warning_timestamp_seconds{pod="renewed-daily"}', values: "79300x60"}
  alert_rule_test:
  - {alertname: KraftletWebhookCertificateExpiresSoon, eval_time: 30m}
  - alertname: KraftletWebhookCertificateExpiresSoon
    eval_time: 50m
    exp_alerts:
    - exp_labels: {job: kraftlet-system, component: webhook, pod: webhook-a, severity: warning}
      exp_annotations:
        summary: The certificate of webhook-a expires soon
        description: The serving certificate of the webhook, or a CA above it, expires soon and was not renewed. Once it expires, Kafka pods cannot be created.
        runbook: kubectl kraftlet check
        runbook_url: docs/runbooks.md#kraftletwebhookcertificateexpiressoon
- name: the signer loses its Lease, and then stops
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet-system", component="signer", pod="signer-a"}', values: "1x40 stale"}
  - {series: 'kraftlet_signer_is_leader{job="kraftlet-system", component="signer", pod="signer-a"}', values: "1x20 0x19 stale"}
  alert_rule_test:
  - {alertname: KraftletSignerHasNoLeader, eval_time: 20m}
  - alertname: KraftletSignerHasNoLeader
    eval_time: 30m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: The kraftlet signer has no leader
        description: No replica of the signer has been the leader for 5 minutes. New Kafka pods cannot get a certificate, and running pods cannot renew theirs.
        runbook: kubectl kraftlet doctor --all-namespaces
        runbook_url: docs/runbooks.md#kraftletsignerhasnoleader
  - alertname: KraftletSignerHasNoLeader
    eval_time: 55m
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: The kraftlet signer has no leader
        description: No replica of the signer has been the leader for 5 minutes. New Kafka pods cannot get a certificate, and running pods cannot renew theirs.
        runbook: kubectl kraftlet doctor --all-namespaces
        runbook_url: docs/runbooks.md#kraftletsignerhasnoleader
- name: one CA is lost until it is restored, and another one is replaced on order
  interval: 1m
  input_series:
  - {series: 'kraftlet_signer_ca_lost{job="kraftlet-system", component="signer", pod="signer-a", ca="prod.events", reason="CaLost"}', values: "_x10 1x9 stale"}
  - {series: 'kraftlet_signer_ca_lost{job="kraftlet-system", component="signer", pod="signer-a", ca="prod.events", reason="CaOrderMismatch"}', values: "_x20 1x9 stale"}
  - {series: 'kraftlet_signer_ca_lost{job="kraftlet-system", component="signer", pod="signer-a", ca="prod.audit", reason="CaLost"}', values: "_x20 1x1 stale"}
  alert_rule_test:
  - {alertname: KraftletSignerCaLost, eval_time: 14m}
  - alertname: KraftletSignerCaLost
    eval_time: 21m
    exp_alerts:
    - exp_labels: {ca: prod.events, severity: critical}
      exp_annotations:
        summary: The CA prod.events is lost
        description: The CA prod.events is published, but it is not in its Secret. The signer issues no certificates for it and creates no new CA. Restore it as docs/how-to/back-up-and-restore.md describes.
        runbook: kubectl kraftlet doctor --all-namespaces
        runbook_url: docs/runbooks.md#kraftletsignercalost
  - {alertname: KraftletSignerCaLost, eval_time: 31m}
- name: a CA nears its end, and only the signer knows once the cluster is stopped
  interval: 1m
  input_series:
  - {series: 'kraftlet_conditions{namespace="kafka", kafka_cluster="events", pod="events-0", reason="CertificateExpiresSoon"}', values: "1x30 stale"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{namespace="kafka", kafka_cluster="events", pod="events-0", reason="CertificateExpiresSoon"}', values: "259800x30 stale"}
  - {series: 'kraftlet_signer_ca_deadline_timestamp_seconds{ca="kafka.events", reason="CertificateExpiresSoon"}', values: "259800x60"}
  alert_rule_test:
  - alertname: KraftletCaExpiresSoon
    eval_time: 10m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: warning}
      exp_annotations:
        summary: A CA of events expires in 3d 0h 0m 0s
        description: The certificates of events in kafka depend on a CA that has to be replaced. A renewal does not help. After the CA expires, new connections fail.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletcaexpiressoon
  - alertname: KraftletCaExpiresSoon
    eval_time: 11m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: A CA of events expires in 2d 23h 59m 0s
        description: The certificates of events in kafka depend on a CA that has to be replaced. A renewal does not help. After the CA expires, new connections fail.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletcaexpiressoon
  - {alertname: KraftletCaExpired, eval_time: 30m}
  - {alertname: KraftletSignerCaExpiresSoon, eval_time: 30m}
  - {alertname: KraftletCaRotationScheduled, eval_time: 30m}
  - alertname: KraftletSignerCaExpiresSoon
    eval_time: 50m
    exp_alerts:
    - exp_labels: {ca: kafka.events, severity: warning}
      exp_annotations:
        summary: The CA kafka.events is valid only until 1970-01-04 00:10:00 +0000 UTC
        description: The CA in the signer's Secret kafka.events, or a CA above it, has to be replaced.
        runbook: kubectl kraftlet doctor --all-namespaces
        runbook_url: docs/runbooks.md#kraftletsignercaexpiressoon
- name: a CA has expired
  interval: 1m
  input_series:
  - {series: 'kraftlet_conditions{namespace="kafka", kafka_cluster="events", pod="events-0", reason="CaExpired"}', values: "1x30"}
  - {series: 'kraftlet_condition_deadline_timestamp_seconds{namespace="kafka", kafka_cluster="events", pod="events-0", reason="CaExpired"}', values: "0x30"}
  alert_rule_test:
  - {alertname: KraftletCaExpiresSoon, eval_time: 20m}
  - {alertname: KraftletConditionAffectsService, eval_time: 20m}
  - alertname: KraftletCaExpired
    eval_time: 20m
    exp_alerts:
    - exp_labels: {namespace: kafka, kafka_cluster: events, severity: critical}
      exp_annotations:
        summary: A CA of events has expired
        description: 1 nodes of events in kafka have a certificate that chains to an expired CA. Clients that check the CA's validity cannot connect.
        runbook: kubectl kraftlet doctor
        runbook_url: docs/runbooks.md#kraftletcaexpired
- name: the signer refuses a user's CA
  interval: 1m
  input_series:
  - {series: 'kraftlet_signer_ca_deadline_timestamp_seconds{ca="kafka.events", reason="CaInputRefused"}', values: "31536000x30"}
  alert_rule_test:
  - {alertname: KraftletSignerCaRefused, eval_time: 10m}
  - alertname: KraftletSignerCaRefused
    eval_time: 20m
    exp_alerts:
    - exp_labels: {ca: kafka.events, severity: warning}
      exp_annotations:
        summary: The signer refuses the next CA of kafka.events
        description: The Secret with your CA cannot be used. The signer continues with the current CA until it expires.
        runbook: kubectl kraftlet doctor --all-namespaces
        runbook_url: docs/runbooks.md#kraftletsignercarefused

- name: the signer has begun a rotation
  interval: 1m
  input_series:
  - {series: 'kraftlet_signer_ca_deadline_timestamp_seconds{ca="kafka.events", reason="CaRotationUnfinished"}', values: "31536000x30"}
  alert_rule_test:
  - alertname: KraftletCaRotationScheduled
    eval_time: 20m
    exp_alerts:
    - exp_labels: {ca: kafka.events, severity: warning}
      exp_annotations:
        summary: The signer switches to the next CA of kafka.events at 1971-01-01 00:00:00 +0000 UTC
        description: Clients with a copied truststore need the next CA by then, or they cannot connect.
        runbook: kubectl kraftlet rotate-ca --dry-run
        runbook_url: docs/runbooks.md#kraftletcarotationscheduled
- name: the CA of the webhook's certificate ends long before the leaf
  interval: 1m
  input_series:
  - {series: 'kraftlet_webhook_certificate_not_after_timestamp_seconds{pod="webhook-a"}', values: "31536000x30"}
  - {series: 'kraftlet_webhook_certificate_warning_timestamp_seconds{pod="webhook-a"}', values: "60x30"}
  alert_rule_test:
  - alertname: KraftletWebhookCertificateExpiresSoon
    eval_time: 20m
    exp_alerts:
    - exp_labels: {pod: webhook-a, severity: warning}
      exp_annotations:
        summary: The certificate of webhook-a expires soon
        description: The serving certificate of the webhook, or a CA above it, expires soon and was not renewed. Once it expires, Kafka pods cannot be created.
        runbook: kubectl kraftlet check
        runbook_url: docs/runbooks.md#kraftletwebhookcertificateexpiressoon
