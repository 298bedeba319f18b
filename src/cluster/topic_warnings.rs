//! Warnings about an entry of `topics` together with the defaults of its cluster.
//!
//! These are no refusals, because a variable or a file of the pods may give a default another value.

use crate::cluster::dead_lines::PodLines;
use crate::cluster::declared_topics::{MAX_PARTITIONS, TopicSettings};
use crate::cluster::derived_properties::replication_lines;
use crate::cluster::model::Cluster;
use crate::cluster::pool::ProcessRoles;
use crate::cluster::record_keys::UNCLEAN_ELECTION;
use crate::cluster::retention::REMOTE_STORAGE;
use crate::cluster::server_properties::ServerProperties;
use crate::kafka;
use crate::kafka::MIN_INSYNC_REPLICAS;

pub(super) struct TopicDefaults<'a> {
    cluster: &'a Cluster,
    of_brokers: ServerProperties,
    /// The active controller validates and creates a topic with its own properties (`ControllerConfigurationValidator`).
    of_controllers: ServerProperties,
}

const TIERED_STORAGE: &str = "remote.log.storage.system.enable";

impl<'a> TopicDefaults<'a> {
    pub(super) fn new(cluster: &'a Cluster, variables: &PodLines) -> Self {
        let of_first_pool = |has_role: fn(ProcessRoles) -> bool| {
            let Some(pool) = cluster.pools.iter().find(|pool| has_role(pool.roles)) else { return Default::default() };
            let own = variables.get(&pool.stateful_set).cloned().unwrap_or_default();
            let lines = [replication_lines(cluster, pool.roles), cluster.properties.all_lines(), own].concat();
            ServerProperties::of_roles(lines, pool.roles)
        };
        Self {
            cluster,
            of_brokers: of_first_pool(ProcessRoles::is_broker),
            of_controllers: of_first_pool(ProcessRoles::is_controller),
        }
    }

    pub(super) fn warnings(&self, topic: &TopicSettings) -> Vec<String> {
        let checks = [Self::stopped_writes, Self::unclean_election, Self::crossed_lags, Self::missing_tiered_storage];
        let mut warnings = Vec::from_iter(checks.iter().filter_map(|check| check(self, topic)));

        let version = self.cluster.kafka_version;
        for key in topic.config.keys().filter(|key| kafka::topic_keys(version).all(|known| known.name != *key)) {
            warnings.push(format!(
                "kraftlet does not know the config {key}. Kafka rejects the topic unless your image supports it"
            ));
        }
        // The topic itself and each config take a record of the same batch.
        let records = usize::try_from(topic.partitions.unwrap_or(0)).unwrap_or(0) + topic.config.len() + 1;
        if i32::try_from(records).is_ok_and(|records| records > MAX_PARTITIONS) {
            warnings.push(
                "Kafka cannot create so many partitions at once: declare fewer first, and then add the others"
                    .to_owned(),
            );
        }
        warnings
    }

    fn stopped_writes(&self, topic: &TopicSettings) -> Option<String> {
        let default = || number(self.of_controllers.line_in_use("default.replication.factor").map(|line| &line.value));
        let replicas = topic.replication_factor.map(i64::from).or_else(default)?;
        let minimum = number(value(topic, MIN_INSYNC_REPLICAS, &self.of_brokers))?;
        let brokers = self.cluster.pools.iter().filter(|pool| pool.roles.is_broker()).map(|pool| pool.ordinals().len());
        (replicas <= minimum && brokers.sum::<usize>() > 1).then(|| {
            format!(
                "with a replication factor of {replicas} and {MIN_INSYNC_REPLICAS} {minimum}, writes with acks=all fail \
                 whenever one of its brokers restarts: declare more replicas than that minimum"
            )
        })
    }

    fn unclean_election(&self, topic: &TopicSettings) -> Option<String> {
        is_true(value(topic, UNCLEAN_ELECTION, &self.of_controllers)).then(|| {
            format!("with {UNCLEAN_ELECTION}, a replica that is not in sync can become the leader, and acknowledged records are lost")
        })
    }

    fn crossed_lags(&self, topic: &TopicSettings) -> Option<String> {
        let minimum = number(value(topic, "min.compaction.lag.ms", &self.of_controllers))?;
        let maximum = number(value(topic, "max.compaction.lag.ms", &self.of_controllers))?;
        (minimum > maximum).then(|| {
            format!(
                "with the brokers' defaults, min.compaction.lag.ms is {minimum} and max.compaction.lag.ms is {maximum}, which \
                 Kafka rejects: declare both"
            )
        })
    }

    fn missing_tiered_storage(&self, topic: &TopicSettings) -> Option<String> {
        let is_enabled = is_true(self.of_controllers.line_in_use(TIERED_STORAGE).map(|line| &line.value));
        (is_true(topic.config.get(REMOTE_STORAGE)) && !is_enabled).then(|| {
            format!("Kafka rejects {REMOTE_STORAGE} without tiered storage: set {TIERED_STORAGE} in properties.all")
        })
    }
}

fn value<'a>(topic: &'a TopicSettings, key: &str, defaults: &'a ServerProperties) -> Option<&'a String> {
    topic.config.get(key).or_else(|| Some(&defaults.line_in_use(kafka::broker_key_of(key)?)?.value))
}

fn number(value: Option<&String>) -> Option<i64> {
    value?.trim().parse().ok()
}

fn is_true(value: Option<&String>) -> bool {
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}
