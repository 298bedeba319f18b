//! Parsed settings: the pods of a cluster often send requests in a row.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::Cluster;

/// By the namespace and the name of their ConfigMap.
#[derive(Debug, Default)]
pub(crate) struct SettingsCache(BTreeMap<(String, String), SettingsCacheEntry>);

#[derive(Debug)]
struct SettingsCacheEntry {
    version: String,
    bytes: usize,
    cluster: Arc<Cluster>,
}

/// For all entries. Most settings are below 32 KiB, so those of 160 clusters fit.
const MAX_BYTES: usize = 5 * 1024 * 1024;

/// Larger settings are parsed each time, and do not displace others.
const MAX_ENTRY_BYTES: usize = 256 * 1024;

/// The minimum size that an entry is counted with.
const MIN_ENTRY_BYTES: usize = 16 * 1024;

impl SettingsCache {
    pub(crate) fn get(&self, key: &(String, String), version: &str) -> Option<Arc<Cluster>> {
        self.0.get(key).filter(|entry| entry.version == version).map(|entry| Arc::clone(&entry.cluster))
    }

    /// Adds settings that take `bytes` in memory. If there is no room, all others are dropped.
    pub(crate) fn insert(&mut self, key: (String, String), version: String, bytes: usize, cluster: Arc<Cluster>) {
        self.0.remove(&key);
        if bytes > MAX_ENTRY_BYTES {
            return;
        }
        let bytes = bytes.max(MIN_ENTRY_BYTES);
        if self.bytes() + bytes > MAX_BYTES {
            self.0.clear();
        }
        self.0.insert(key, SettingsCacheEntry { version, bytes, cluster });
    }

    fn bytes(&self) -> usize {
        self.0.values().map(|entry| entry.bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster;

    #[test]
    fn the_cache_stays_within_its_size() {
        let text = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
            clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\n\
            pools:\n- {statefulSet: kafka, roles: [broker, controller], replicas: 3}\n";
        let cluster = Arc::new(cluster::parse_settings("cluster.yaml", text.as_bytes()).unwrap());
        let mut parsed = SettingsCache::default();
        let key = |number: usize| ("prod".to_owned(), number.to_string());
        let mut insert = |number, version: &str, bytes| {
            parsed.insert(key(number), version.to_owned(), bytes, Arc::clone(&cluster));
            assert!(parsed.bytes() <= MAX_BYTES);
            (parsed.get(&key(number), version).is_some(), parsed.0.len())
        };
        assert_eq!(insert(0, "1", 0), (true, 1));
        assert_eq!(insert(0, "2", 2000), (true, 1));
        assert_eq!(insert(1, "1", MAX_ENTRY_BYTES + 1), (false, 1));
        let most = (2..100).map(|number| insert(number, "1", MAX_ENTRY_BYTES)).max().unwrap();
        assert_eq!(most, (true, MAX_BYTES / MAX_ENTRY_BYTES));
        assert!(parsed.get(&key(99), "2").is_none() && parsed.get(&key(0), "2").is_none());
    }
}
