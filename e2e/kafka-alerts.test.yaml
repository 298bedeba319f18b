# Tests the rules on Kafka's own metrics in docs/how-to/monitoring.md. The series are written, not recorded.
rule_files: [kafka-alerts.yaml]
tests:
- name: a restart of two minutes is silent, and a lasting fault is not
  interval: 1m
  input_series:
  - {series: 'kafka_controller_offlinepartitionscount{pod="events-0"}', values: "0 4 4 0x6 4x20"}
  - {series: 'kafka_replicas_underreplicatedpartitions{pod="events-0"}', values: "0 4 4 0x6 4x20"}
  - {series: 'kafka_topic_failedproducerequests_total{pod="events-0", topic="orders"}', values: "0 4 8 8x6 9+60x20"}
  promql_expr_test:
  - {expr: 'count_over_time(ALERTS{alertstate="firing"}[10m])', eval_time: 10m}
  alert_rule_test:
  - alertname: KafkaOfflinePartitions
    eval_time: 14m
    exp_alerts: [{exp_labels: {pod: events-0, severity: critical}}]
  - alertname: KafkaProduceRequestsFailing
    eval_time: 14m
    exp_alerts: [{exp_labels: {pod: events-0, topic: orders, severity: warning}}]
  - alertname: KafkaUnderReplicatedPartitions
    eval_time: 20m
    exp_alerts: [{exp_labels: {pod: events-0, severity: warning}}]
- name: a lag stays one alert when its coordinator moves, and an agent without a reading is reported
  interval: 1m
  input_series:
  - {series: 'kafka_consumergroup_lag_sum{pod="events-0", consumergroup="shop", topic="orders"}', values: "20000x8 stale"}
  - {series: 'kafka_consumergroup_lag_sum{pod="events-1", consumergroup="shop", topic="orders"}', values: "_x7 20000x20"}
  - {series: 'kafka_consumergroup_lag_sum{pod="events-0", consumergroup="audit", topic="orders"}', values: "6000x20"}
  - {series: 'kafka_consumergroup_lag_sum{pod="events-1", consumergroup="audit", topic="orders"}', values: "6000x20"}
  - {series: 'kraftlet_consumer_lag_up{pod="events-0"}', values: "0x20"}
  - {series: 'kraftlet_consumer_lag_up{pod="events-1"}', values: "1x20"}
  - {series: 'kraftlet_consumer_groups_unreadable{pod="events-1"}', values: "0x20"}
  - {series: 'kraftlet_consumer_groups_unreadable{pod="events-2"}', values: "1x20"}
  alert_rule_test:
  - alertname: KafkaConsumerLag
    eval_time: 16m
    exp_alerts: [{exp_labels: {consumergroup: shop, topic: orders, severity: warning}}]
  - alertname: KafkaConsumerLagUnknown
    eval_time: 16m
    exp_alerts: [{exp_labels: {pod: events-0, severity: warning}}, {exp_labels: {pod: events-2, severity: warning}}]
- name: one stuck partition of six fires until its offset moves
  interval: 1m
  input_series:
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="shop", topic="orders", partition="0"}', values: "2x5 12+10x29 2x20"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="shop", topic="orders", partition="0"}', values: "0+10x5 50x29 360+10x20"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="shop", topic="orders", partition="1"}', values: "2x56"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="shop", topic="orders", partition="1"}', values: "0+10x56"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="shop", topic="orders", partition="2"}', values: "2x56"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="shop", topic="orders", partition="2"}', values: "0+10x56"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="shop", topic="orders", partition="3"}', values: "2x56"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="shop", topic="orders", partition="3"}', values: "0+10x56"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="shop", topic="orders", partition="4"}', values: "2x56"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="shop", topic="orders", partition="4"}', values: "0+10x56"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="shop", topic="orders", partition="5"}', values: "2x56"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="shop", topic="orders", partition="5"}', values: "0+10x56"}
  alert_rule_test:
  - alertname: KafkaConsumerPartitionStuck
    eval_time: 29m
    exp_alerts: []
  - alertname: KafkaConsumerPartitionStuck
    eval_time: 30m
    exp_alerts: [{exp_labels: {consumergroup: shop, topic: orders, partition: "0", severity: warning}}]
  - alertname: KafkaConsumerPartitionStuck
    eval_time: 36m
    exp_alerts: []
- name: an idle group on a transactional topic, and groups that commit, are silent
  interval: 1m
  input_series:
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="idle", topic="orders", partition="0"}', values: "1x50"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="idle", topic="orders", partition="0"}', values: "100x50"}
  # One aborted transaction, which the consumer does not commit past.
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="idle", topic="orders", partition="1"}', values: "1x20 3x29"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="idle", topic="orders", partition="1"}', values: "100x50"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="healthy", topic="orders", partition="0"}', values: "0x50"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="healthy", topic="orders", partition="0"}', values: "0+10x50"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="slow", topic="orders", partition="0"}', values: "0+5x50"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="slow", topic="orders", partition="0"}', values: "0+5x50"}
  promql_expr_test:
  - expr: group without (alertstate, severity) (count_over_time(ALERTS{alertstate="firing"}[1h]))
    eval_time: 50m
    exp_samples: []
- name: a change of the coordinator neither hides a stuck partition nor fires
  interval: 1m
  input_series:
  # No agent exports the group for two minutes.
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="shop", topic="orders", partition="0"}', values: "0+10x7 stale"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="shop", topic="orders", partition="0"}', values: "50x7 stale"}
  - {series: 'kafka_consumergroup_lag{pod="events-1", consumergroup="shop", topic="orders", partition="0"}', values: "_x10 100+10x30"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-1", consumergroup="shop", topic="orders", partition="0"}', values: "_x10 50x30"}
  # Two agents export the group for a minute.
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="audit", topic="orders", partition="0"}', values: "0+5x8 stale"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="audit", topic="orders", partition="0"}', values: "0+5x8 stale"}
  - {series: 'kafka_consumergroup_lag{pod="events-1", consumergroup="audit", topic="orders", partition="0"}', values: "_x8 40+5x32"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-1", consumergroup="audit", topic="orders", partition="0"}', values: "_x8 40+5x32"}
  - {series: 'kafka_consumergroup_lag{pod="events-0", consumergroup="idle", topic="orders", partition="0"}', values: "1x7 stale"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-0", consumergroup="idle", topic="orders", partition="0"}', values: "100x7 stale"}
  - {series: 'kafka_consumergroup_lag{pod="events-1", consumergroup="idle", topic="orders", partition="0"}', values: "_x10 1x30"}
  - {series: 'kafka_consumergroup_current_offset{pod="events-1", consumergroup="idle", topic="orders", partition="0"}', values: "_x10 100x30"}
  - {series: 'kafka_consumergroup_members{pod="events-0", consumergroup="idle"}', values: "1x7 stale"}
  - {series: 'kafka_consumergroup_lag_sum{pod="events-0", consumergroup="idle", topic="orders"}', values: "1x7 stale"}
  - {series: 'kafka_consumergroup_members{pod="events-1", consumergroup="idle"}', values: "_x10 1x30"}
  - {series: 'kafka_consumergroup_lag_sum{pod="events-1", consumergroup="idle", topic="orders"}', values: "_x10 1x30"}
  alert_rule_test:
  - alertname: KafkaConsumerPartitionStuck
    eval_time: 16m
    exp_alerts: [{exp_labels: {consumergroup: shop, topic: orders, partition: "0", severity: warning}}]
  - alertname: KafkaConsumerPartitionStuck
    eval_time: 19m
    exp_alerts: [{exp_labels: {consumergroup: shop, topic: orders, partition: "0", severity: warning}}]
  - alertname: KafkaConsumerPartitionStuck
    eval_time: 40m
    exp_alerts: [{exp_labels: {consumergroup: shop, topic: orders, partition: "0", severity: warning}}]
  promql_expr_test:
  - expr: group without (alertstate, severity) (count_over_time(ALERTS{alertstate="firing"}[1h]))
    eval_time: 40m
    exp_samples: [{labels: '{alertname="KafkaConsumerPartitionStuck", consumergroup="shop", topic="orders", partition="0"}', value: 1}]
- name: a lost sum fires for a group with members, and a new group has time to commit
  interval: 1m
  input_series:
  - {series: 'kafka_consumergroup_members{pod="events-0", consumergroup="shop"}', values: "2x30"}
  - {series: 'kafka_consumergroup_lag_sum{pod="events-0", consumergroup="shop", topic="orders"}', values: "5x4 stale"}
  - {series: 'kafka_consumergroup_members{pod="events-0", consumergroup="new"}', values: "1x30"}
  - {series: 'kafka_consumergroup_lag_sum{pod="events-0", consumergroup="new", topic="orders"}', values: "_x14 0x16"}
  - {series: 'kafka_consumergroup_members{pod="events-0", consumergroup="abandoned"}', values: "0x30"}
  alert_rule_test:
  - alertname: KafkaConsumerGroupLagMissing
    eval_time: 19m
    exp_alerts: []
  - alertname: KafkaConsumerGroupLagMissing
    eval_time: 20m
    exp_alerts: [{exp_labels: {consumergroup: shop, severity: warning}}]
  promql_expr_test:
  - expr: group without (alertstate, severity) (count_over_time(ALERTS{alertstate="firing"}[1h]))
    eval_time: 30m
    exp_samples: [{labels: '{alertname="KafkaConsumerGroupLagMissing", consumergroup="shop"}', value: 1}]
