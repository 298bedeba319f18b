# Rules for the Prometheus JMX agent in Kafka's JVM; see docs/how-to/monitoring.md. There is no series for single partitions.
lowercaseOutputName: true
includeObjectNames:
- kafka.server:type=BrokerTopicMetrics,*
- kafka.server:type=ReplicaManager,*
- kafka.controller:type=KafkaController,*
- kafka.network:type=RequestMetrics,name=TotalTimeMs,*
- kafka.log:type=LogCleaner,name=DeadThreadCount
- kafka.server:type=ReplicaFetcherManager,*
- kafka.server:type=broker-metadata-metrics
rules:
- pattern: kafka.server<type=BrokerTopicMetrics, name=(\w+)PerSec, topic=(.+)><>Count
  name: kafka_topic_$1_total
  type: COUNTER
  labels: {topic: $2}
- pattern: kafka.server<type=ReplicaManager, name=(\w+)PerSec><>Count
  name: kafka_replicas_$1_total
  type: COUNTER
- pattern: kafka.server<type=ReplicaManager, name=(\w+)><>Value
  name: kafka_replicas_$1
  type: GAUGE
- pattern: kafka.controller<type=KafkaController, name=(\w+)><>Value
  name: kafka_controller_$1
  type: GAUGE
- pattern: kafka.network<type=RequestMetrics, name=TotalTimeMs, request=(Produce|FetchConsumer|FetchFollower)><>99thPercentile
  name: kafka_request_p99_seconds
  type: GAUGE
  valueFactor: 0.001
  labels: {request: $1}
- pattern: kafka.log<type=LogCleaner, name=DeadThreadCount><>Value
  name: kafka_cleaner_deadthreadcount
  type: GAUGE
- pattern: kafka.server<type=ReplicaFetcherManager, name=(DeadThreadCount|FailedPartitionsCount), clientId=Replica><>Value
  name: kafka_fetcher_$1
  type: GAUGE
- pattern: kafka.server<type=broker-metadata-metrics><>metadata-(load|apply)-error-count
  name: kafka_metadata_$1_errors
  type: GAUGE
