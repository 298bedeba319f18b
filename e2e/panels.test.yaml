# Tests the values of the dashboards' panels. e2e/src/dashboards.rs records each query as the series `panel`. The input is written,
# not recorded. A check without samples means that the panel has no data.
rule_files: [alerts.yaml, panels.yaml]
evaluation_interval: 1m
group_eval_order: [kraftlet-outages, kraftlet-nodes-desired, panels]
tests:
- name: two brokers and three controllers, without kube-state-metrics
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "1x29 stale"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "1x29 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0", state="Unfenced"}', values: "1x29 stale"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-1", instance="broker-1"}', values: "1x9 stale _x9 1x9 stale"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-1", instance="broker-1"}', values: "1x9 stale _x9 1x9 stale"}
  - {series: 'kraftlet_broker_state{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-1", instance="broker-1", state="Unfenced"}', values: "1x9 stale _x9 1x9 stale"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0"}', values: "1x29 stale"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0"}', values: "1x29 stale"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-1", instance="controller-1"}', values: "1x29 stale"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-1", instance="controller-1"}', values: "1x29 stale"}
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-2", instance="controller-2"}', values: "1x19 stale"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-2", instance="controller-2"}', values: "1x19 stale"}
  - {series: 'kraftlet_cluster_nodes{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0"}', values: "5x29 stale"}
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0"}', values: "1x19 0x9 stale"}
  - {series: 'kraftlet_renewals_total{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0", reason="LeafRenewed"}', values: "0x4 1x24 stale"}
  promql_expr_test:
  # Healthy.
  - {eval_time: 4m, expr: 'sum(panel{title="Ready nodes"})', exp_samples: [{value: 1}]}
  - {eval_time: 4m, expr: 'sum(panel{title="Ready brokers"})', exp_samples: [{value: 2}]}
  - {eval_time: 4m, expr: 'sum(panel{title="Clusters", query="Nodes"})', exp_samples: [{value: 5}]}
  - {eval_time: 4m, expr: 'sum(panel{title="Clusters", query="Ready nodes"})', exp_samples: [{value: 5}]}
  - {eval_time: 4m, expr: 'sum(panel{title="Clusters", query="Nodes not ready"})', exp_samples: [{value: 0}]}
  - {eval_time: 4m, expr: 'panel{title="Readiness", query="B"}'}
  - {eval_time: 4m, expr: 'sum(panel{title="Conditions", dashboard="cluster"})', exp_samples: [{value: 0}]}
  - {eval_time: 4m, expr: 'sum(panel{title="Clusters", query="Conditions"})', exp_samples: [{value: 0}]}
  - {eval_time: 4m, expr: 'panel{title="Under-replicated partitions"}'}
  - {eval_time: 4m, expr: 'panel{title="Bytes in and out"}'}
  # Before and after the first renewal.
  - {eval_time: 4m, expr: 'sum(panel{title="Renewals by result", dashboard="cluster"})', exp_samples: [{value: 0}]}
  - {eval_time: 6m, expr: 'sum(panel{title="Renewals by result", dashboard="cluster"})', exp_samples: [{value: 1}]}
  - {eval_time: 6m, expr: 'sum(panel{title="Renewals by result", dashboard="fleet"})', exp_samples: [{value: 1}]}
  # One broker is pending.
  - {eval_time: 15m, expr: 'sum(panel{title="Ready nodes"})', exp_samples: [{value: 0.8}]}
  - {eval_time: 15m, expr: 'sum(panel{title="Ready brokers"})', exp_samples: [{value: 1}]}
  - {eval_time: 15m, expr: 'sum(panel{title="Clusters", query="Nodes"})', exp_samples: [{value: 5}]}
  - {eval_time: 15m, expr: 'sum(panel{title="Clusters", query="Ready nodes"})', exp_samples: [{value: 4}]}
  - {eval_time: 15m, expr: 'sum(panel{title="Clusters", query="Nodes not ready"})', exp_samples: [{value: 1}]}
  - {eval_time: 15m, expr: 'sum(panel{title="Spare voters"})', exp_samples: [{value: 1}]}
  - {eval_time: 15m, expr: 'sum(panel{title="Readiness", query="B"})', exp_samples: [{value: 0}]}
  # One controller is pending.
  - {eval_time: 25m, expr: 'sum(panel{title="Ready nodes"})', exp_samples: [{value: 0.8}]}
  - {eval_time: 25m, expr: 'sum(panel{title="Ready brokers"})', exp_samples: [{value: 2}]}
  - {eval_time: 25m, expr: 'sum(panel{title="Clusters", query="Nodes"})', exp_samples: [{value: 5}]}
  - {eval_time: 25m, expr: 'sum(panel{title="Clusters", query="Ready nodes"})', exp_samples: [{value: 4}]}
  - {eval_time: 25m, expr: 'sum(panel{title="Clusters", query="Nodes not ready"})', exp_samples: [{value: 1}]}
  - {eval_time: 25m, expr: 'sum(panel{title="Spare voters"})', exp_samples: [{value: 0}]}
  # All pods are gone.
  - {eval_time: 40m, expr: 'sum(panel{title="Ready nodes"})', exp_samples: [{value: 0}]}
  - {eval_time: 40m, expr: 'sum(panel{title="Ready brokers"})', exp_samples: [{value: 0}]}
  - {eval_time: 40m, expr: 'sum(panel{title="Clusters", query="Nodes"})', exp_samples: [{value: 5}]}
  - {eval_time: 40m, expr: 'sum(panel{title="Clusters", query="Ready nodes"})', exp_samples: [{value: 0}]}
  - {eval_time: 40m, expr: 'sum(panel{title="Clusters", query="Nodes not ready"})', exp_samples: [{value: 5}]}
  - {eval_time: 40m, expr: 'sum(panel{title="Clusters", query="Ready brokers"})', exp_samples: [{value: 0}]}
  - {eval_time: 40m, expr: 'panel{title="Clusters", query="Conditions"}'}
  - {eval_time: 40m, expr: 'panel{title="Conditions"}'}
  - {eval_time: 40m, expr: 'sum(panel{title="Quorum state", query="B"})', exp_samples: [{value: 5}]}
- name: kube-state-metrics has the nodes of an attached cluster, which loses its pods, is stopped, and is removed
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "1x9 stale"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "1x9 stale"}
  - {series: 'kube_statefulset_replicas{namespace="kafka", statefulset="events-broker"}', values: "2x89 0x9 stale"}
  - {series: 'kube_statefulset_status_replicas_ready{namespace="kafka", statefulset="events-broker"}', values: "1x9 0x89 stale"}
  promql_expr_test:
  - {eval_time: 5m, expr: 'sum(panel{title="Ready nodes"})', exp_samples: [{value: 0.5}]}
  - {eval_time: 85m, expr: 'sum(panel{title="Ready nodes"})', exp_samples: [{value: 0}]}
  - {eval_time: 85m, expr: 'sum(panel{title="Clusters", query="Nodes not ready"})', exp_samples: [{value: 2}]}
  # NaN, which the panel shows as "stopped".
  - {eval_time: 95m, expr: 'count(panel{title="Ready nodes"} != panel{title="Ready nodes"})', exp_samples: [{value: 1}]}
  - {eval_time: 95m, expr: 'sum(panel{title="Clusters", query="Nodes"})', exp_samples: [{value: 0}]}
  - {eval_time: 95m, expr: 'sum(panel{title="Clusters", query="Nodes not ready"})', exp_samples: [{value: 0}]}
  - {eval_time: 105m, expr: 'panel{title="Clusters"}'}
- name: without settings and kube-state-metrics, the share of ready nodes is unknown
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "1x5"}
  - {series: 'kraftlet_ready{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "1x5"}
  promql_expr_test:
  - {eval_time: 5m, expr: 'panel{title="Ready nodes"}'}
  - {eval_time: 5m, expr: 'panel{title="Clusters", query="Nodes not ready"}'}
- name: the last response of a leader is not shown as current
  interval: 1m
  input_series:
  - {series: 'kraftlet_quorum_spare_voters{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0"}', values: "1 stale"}
  - {series: 'kraftlet_quorum_leader{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0"}', values: "1000x5"}
  - {series: 'kraftlet_quorum_voter_fetch_age_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0", voter="1001"}', values: "0.5x5"}
  - {series: 'kafka_controller_offlinepartitionscount{job="kraftlet-kafka", namespace="kafka", kafka_cluster="events", pod="events-controller-0", instance="controller-0"}', values: "0x5"}
  - {series: 'kafka_replicas_underreplicatedpartitions{job="kraftlet-kafka", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "0x5"}
  promql_expr_test:
  - {eval_time: 0m, expr: 'sum(panel{title="Quorum leader"})', exp_samples: [{value: 1000}]}
  - {eval_time: 2m, expr: 'panel{title="Quorum leader"}'}
  - {eval_time: 0m, expr: 'sum(panel{title="Time since the last fetch of each voter"})', exp_samples: [{value: 0.5}]}
  - {eval_time: 2m, expr: 'panel{title="Time since the last fetch of each voter"}'}
  - {eval_time: 0m, expr: 'sum(panel{title="Offline partitions"})', exp_samples: [{value: 0}]}
  - {eval_time: 2m, expr: 'panel{title="Offline partitions"}'}
  - {eval_time: 0m, expr: 'sum(panel{title="Under-replicated partitions"})', exp_samples: [{value: 0}]}
  - {eval_time: 2m, expr: 'panel{title="Under-replicated partitions"}'}
- name: a leaf for 30 days has the colour of its alert with 10, 5 and 1 days left
  interval: 1m
  input_series:
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "-1728000"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0"}', values: "864000"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-0", instance="broker-0", channel="raft client"}', values: "864000"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-1", instance="broker-1"}', values: "-2160000"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-1", instance="broker-1"}', values: "432000"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-1", instance="broker-1", channel="raft client"}', values: "432000"}
  - {series: 'kraftlet_installed_leaf_not_before_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-2", instance="broker-2"}', values: "-2505600"}
  - {series: 'kraftlet_installed_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-2", instance="broker-2"}', values: "86400"}
  - {series: 'kraftlet_leaf_not_after_timestamp_seconds{job="kraftlet", namespace="kafka", kafka_cluster="events", pod="events-broker-2", instance="broker-2", channel="raft client"}', values: "86400"}
  promql_expr_test:
  - {eval_time: 0m, expr: 'sum(panel{title="Leaf expires in days", query="green"})', exp_samples: [{value: 10}]}
  - {eval_time: 0m, expr: 'sum(panel{title="Leaf expires in days", query="orange"})', exp_samples: [{value: 5}]}
  - {eval_time: 0m, expr: 'sum(panel{title="Leaf expires in days", query="red"})', exp_samples: [{value: 1}]}
- name: the first refusal of the webhook shows, and so does the loss of its pods
  interval: 1m
  input_series:
  - {series: 'up{job="kraftlet-system", component="webhook"}', values: "1x10 stale"}
  - {series: 'kraftlet_webhook_reviews_total{resource="pods", reason="SettingsInvalid"}', values: "_x4 1x6 stale"}
  promql_expr_test:
  - {eval_time: 5m, expr: 'sum(panel{title="Reviews of the webhook"})', exp_samples: [{value: 1}]}
  - {eval_time: 9m, expr: 'sum(panel{title="Reviews of the webhook"})', exp_samples: [{value: 0}]}
  - {eval_time: 15m, expr: 'sum(panel{title="Replicas that respond"})', exp_samples: [{value: 0}]}
- name: a group whose coordinator has moved counts once
  interval: 1m
  input_series:
  - {series: 'kafka_consumergroup_lag_sum{namespace="kafka", kafka_cluster="events", pod="events-0", consumergroup="shop", topic="orders"}', values: "70"}
  - {series: 'kafka_consumergroup_lag_sum{namespace="kafka", kafka_cluster="events", pod="events-1", consumergroup="shop", topic="orders"}', values: "90"}
  promql_expr_test:
  - {eval_time: 0m, expr: 'sum(panel{title="Largest consumer lags in records"})', exp_samples: [{value: 90}]}
