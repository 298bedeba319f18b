//! The settings of the cluster in which a node is replaced.

pub(crate) const CONFIG_MAP: &str = "/api/v1/namespaces/prod/configmaps/events";

pub(crate) const SETTINGS: &str = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nformed: true\n\
    clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
    pools:\n- {statefulSet: events, roles: [broker, controller], replicas: 3}\n\
    certificates:\n  node:\n    source: {secret: {name: events-node-tls}}\n";
