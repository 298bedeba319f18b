# A scrape configuration for Prometheus. It selects pods by their ports, and sets the labels that alerts and dashboards need.
rule_files: [alerts.yaml]
scrape_configs:
- job_name: kraftlet
  scrape_interval: 30s
  # Anyone who can create pods can open this port. An agent has a few hundred samples.
  body_size_limit: 1MB
  sample_limit: 5000
  kubernetes_sd_configs: [{role: pod}]
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_container_port_number], regex: "9640", action: keep}
  # The address of a terminated pod may belong to another pod.
  - {source_labels: [__meta_kubernetes_pod_phase], regex: Succeeded|Failed, action: drop}
  - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
  # The name of the cluster. The last source that a pod has counts, and kubectl kraftlet takes the value of the very last one.
  # An annotation may have 256 KiB, and Prometheus would store it with each of the samples.
  - {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], target_label: kafka_cluster}
  - source_labels: [__meta_kubernetes_pod_annotation_kraftlet_dev_cluster]
    regex: "([a-z0-9.-]{1,253})"
    target_label: kafka_cluster
  - {source_labels: [__meta_kubernetes_pod_label_kraftlet_dev_cluster], regex: (.+), target_label: kafka_cluster}
# Kafka's own metrics, of the clusters with the value metrics.jmx.
- job_name: kraftlet-kafka
  scrape_interval: 30s
  # A broker has about ten samples for each topic.
  body_size_limit: 20MB
  sample_limit: 100000
  kubernetes_sd_configs: [{role: pod}]
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: jmx-metrics, action: keep}
  - {source_labels: [__meta_kubernetes_pod_label_kraftlet_dev_cluster], regex: .+, action: keep}
  - {source_labels: [__meta_kubernetes_pod_phase], regex: Succeeded|Failed, action: drop}
  - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
  - {source_labels: [__meta_kubernetes_pod_label_kraftlet_dev_cluster], target_label: kafka_cluster}
- job_name: kraftlet-system
  scrape_interval: 30s
  scheme: https
  # Each replica of the webhook has a CA of its own. The metrics are not secret, and Prometheus sends no credentials.
  tls_config: {insecure_skip_verify: true}
  kubernetes_sd_configs: [{role: pod, namespaces: {names: [kraftlet-system]}}]
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_label_kraftlet_dev_component], regex: webhook|signer, action: keep}
  - {source_labels: [__meta_kubernetes_pod_phase], regex: Succeeded|Failed, action: drop}
  - {source_labels: [__meta_kubernetes_pod_label_kraftlet_dev_component], target_label: component}
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
