//! Kafka 4 reads the keys for OAuth only from addresses that a system property of the JVM lists, and otherwise does not start.

use serde_json::Value;

use crate::cluster;
use crate::cluster::{Cluster, JWKS_KEY, Pool};
use crate::inject::variables::variable_lines;
use crate::kubernetes::text;
use crate::manifest::KafkaContainer;

pub(super) const ALLOWED_URLS_OPTION: &str = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=";

/// The addresses that the options of Kafka's container certainly do not list.
pub(super) fn unlisted_urls(pod: &Value, kafka: &KafkaContainer<'_>, cluster: &Cluster, pool: &Pool) -> Vec<String> {
    let has_unseen_variable = kafka
        .list("env")
        .iter()
        .any(|one| one.get("valueFrom").is_some() && text(one, "name").is_some_and(|name| name.contains("_OPT")));
    let sees_options = !has_unseen_variable && kafka.list("envFrom").is_empty();
    if !cluster.kafka_version.is_at_least(4, 0) || !pool.roles.is_broker() || !sees_options {
        return Vec::new();
    }

    let container = kafka.container.to_string();
    let after_option = container.rsplit_once(ALLOWED_URLS_OPTION).map_or("", |(_, after)| after);
    let allowed =
        after_option.trim_start_matches(['\\', '"', '\'']).split([' ', '\\', '"', '\'']).next().unwrap_or_default();

    let lines = cluster::pool_properties(cluster, pool, &variable_lines(pod, cluster)).lines;
    let urls = lines.iter().filter(|line| line.key.ends_with(JWKS_KEY)).map(|line| line.value.trim());
    urls.filter(|url| !may_list(allowed, url)).map(str::to_owned).collect()
}

/// The option for these addresses, unless the user has chosen a list, or only the pod can resolve one of them.
pub(super) fn allowing_option(kafka: &KafkaContainer<'_>, urls: &[String]) -> Option<String> {
    let list = urls.join(",");
    let is_literal = !list.is_empty() && !list.contains(|char: char| char == '$' || char.is_whitespace());
    let has_own_list = kafka.container.to_string().contains(ALLOWED_URLS_OPTION);
    (is_literal && !has_own_list).then(|| format!("{ALLOWED_URLS_OPTION}{list}"))
}

/// Either text may have variables, which only the pod resolves.
fn may_list(list: &str, url: &str) -> bool {
    !list.is_empty() && (list.contains('$') || url.contains('$') || list.split(',').any(|item| item == url))
}
