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
