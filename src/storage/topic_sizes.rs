//! The largest topics in a log directory, to show what fills a disk.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The bytes of each topic.
#[derive(Debug, Default)]
pub struct TopicSizes(BTreeMap<String, u64>);

/// They need at most 300 kB. With more, the smallest ones are dropped, so sizes may be too low.
const MAX_TOPICS: usize = 1000;

const MAX_NAMED: usize = 3;

impl TopicSizes {
    /// `folder` has the name `<topic>-<partition>` (`UnifiedLog.logDirName`). Others, such as deleted ones, are ignored.
    pub fn add(&mut self, folder: &str, bytes: u64) {
        let Some((topic, _)) = folder.rsplit_once('-').filter(|(_, index)| index.parse::<u32>().is_ok()) else {
            return;
        };
        let sum = self.0.entry(topic.to_owned()).or_default();
        *sum = sum.saturating_add(bytes);
        if self.0.len() > MAX_TOPICS {
            let smallest = self.0.iter().min_by_key(|(_, bytes)| **bytes).map(|(topic, _)| topic.clone());
            smallest.and_then(|topic| self.0.remove(&topic));
        }
    }

    /// For example `orders: 900 MiB, logs: 20 MiB`; `None` without a topic.
    pub fn describe_largest(&self) -> Option<String> {
        let mut topics = Vec::from_iter(&self.0);
        topics.sort_by_key(|(_, bytes)| Reverse(**bytes));
        let named = topics.iter().take(MAX_NAMED).map(|(topic, bytes)| format!("{topic}: {} MiB", **bytes >> 20));
        Some(Vec::from_iter(named).join(", ")).filter(|text| !text.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_added_up_and_memory_is_limited() {
        let mut sizes = TopicSizes::default();
        assert_eq!(sizes.describe_largest(), None);
        for (folder, mib) in [("a-b-0", 5), ("c-0", 7), ("a-b-11", 5), ("c-1.3f0a-delete", 99), ("d-0", 2)] {
            sizes.add(folder, mib << 20);
        }
        (0..2 * MAX_TOPICS).for_each(|index| sizes.add(&format!("small{index}-0"), 1));
        assert_eq!(sizes.describe_largest().unwrap(), "a-b: 10 MiB, c: 7 MiB, d: 2 MiB");
        assert_eq!(sizes.0.len(), MAX_TOPICS);
    }
}
