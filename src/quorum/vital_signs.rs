//! A few measurements that single out a slow node, whatever the cause is.
//!
//! A sign is abnormal only if it is also far worse than that of the peers, so load on all nodes blocks no stop.

use serde::{Deserialize, Serialize};

/// A sign is `None` if it is not measured. The engine measures those of the JVM.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VitalSigns {
    /// The share of the time in which a timer in the JVM could not run.
    pub timer_loss_percent: Option<u32>,
    pub gc_percent: Option<u32>,
    /// Of the limit of open files.
    pub descriptors_percent: Option<u32>,
    /// Of the metadata log.
    pub fsync_millis: Option<u32>,
}

struct VitalSign {
    name: &'static str,
    unit: &'static str,
    value: fn(&VitalSigns) -> Option<u32>,
    /// A lower value does no harm.
    limit: u32,
    /// How many times the median of the peers it must be.
    factor: u32,
    remedy: &'static str,
}

/// Causes come first: a JVM that collects garbage also loses time.
const SIGNS: [VitalSign; 4] = [
    VitalSign {
        name: "fsync duration",
        unit: "ms",
        value: |signs| signs.fsync_millis,
        limit: 1000,
        factor: 5,
        remedy: "check its disk",
    },
    VitalSign {
        name: "time in GC",
        unit: "%",
        value: |signs| signs.gc_percent,
        limit: 20,
        factor: 3,
        remedy: "give it more heap",
    },
    VitalSign {
        name: "time without a CPU",
        unit: "%",
        value: |signs| signs.timer_loss_percent,
        limit: 50,
        factor: 2,
        remedy: "check its CPU limit and its machine",
    },
    VitalSign {
        name: "file descriptors in use",
        unit: "%",
        value: |signs| signs.descriptors_percent,
        limit: 90,
        factor: 2,
        remedy: "look for clients that leak connections, or raise the limit",
    },
];

impl VitalSigns {
    /// The first abnormal sign, as a message. Of two peers the worse one counts.
    pub fn abnormality<'a>(&self, peers: impl Iterator<Item = &'a Self> + Clone) -> Option<String> {
        self.abnormality_beside(&Self::default(), peers)
    }

    /// The same for a node that is to take over from `stopping`. It must be far worse than that one too, so the slowest
    /// node can always stop, however many others are idle.
    pub fn abnormality_beside<'a>(
        &self,
        stopping: &Self,
        peers: impl Iterator<Item = &'a Self> + Clone,
    ) -> Option<String> {
        SIGNS.iter().find_map(|VitalSign { name, unit, value, limit, factor, remedy }| {
            let own = value(self).filter(|own| own >= limit)?;
            let mut others = Vec::from_iter(peers.clone().filter_map(value));
            others.sort_unstable();

            let usual = others.get(others.len() / 2).copied().max(value(stopping))?;
            (own / factor >= usual)
                .then(|| format!("{name}: {own} {unit}, compared with {usual} {unit} on its peers; {remedy}"))
        })
    }

    /// The first sign that reaches its limit on several of these nodes, and on at least half of them.
    pub fn shared_fault(nodes: &[&Self]) -> Option<String> {
        SIGNS.iter().find_map(|VitalSign { name, unit, value, limit, remedy, .. }| {
            let bad = Vec::from_iter(nodes.iter().filter_map(|signs| value(signs)).filter(|found| found >= limit));
            let least = bad.iter().min()?;
            let share = format!("{} of {} nodes", bad.len(), nodes.len());
            (bad.len() > 1 && 2 * bad.len() >= nodes.len())
                .then(|| format!("{name}: at least {least} {unit} on {share}; for each node, {remedy}"))
        })
    }

    /// A line for each sign that is measured.
    pub fn lines(&self) -> Vec<String> {
        SIGNS.iter().filter_map(|sign| Some(format!("{}: {} {}", sign.name, (sign.value)(self)?, sign.unit))).collect()
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signs(values: [u32; 4]) -> VitalSigns {
        let [fsync_millis, gc_percent, timer_loss_percent, descriptors_percent] = values.map(Some);
        VitalSigns { timer_loss_percent, gc_percent, descriptors_percent, fsync_millis }
    }

    #[test]
    fn only_a_node_that_is_far_worse_than_its_peers_is_abnormal() {
        let idle = [0, 0, 2, 1];
        let busy = [176, 6, 39, 1];
        let overloaded = [2000, 25, 70, 92];
        for (own, peers, want) in [
            (busy, [idle, idle], None),
            (overloaded, [idle, overloaded], None),
            ([5010, 0, 2, 1], [idle, busy], Some("fsync duration: 5010 ms, compared with 176 ms")),
            ([0, 27, 90, 1], [idle, busy], Some("time in GC: 27 %, compared with 6 %")),
            ([0, 0, 99, 1], [idle, busy], Some("time without a CPU: 99 %, compared with 39 %")),
            ([0, 0, 2, 95], [idle, busy], Some("file descriptors in use: 95 %, compared with 1 %")),
        ] {
            let found = signs(own).abnormality(peers.map(signs).iter());
            assert_eq!(found.as_ref().and_then(|text| text.split(" on its").next()), want);
        }
        assert_eq!(signs(overloaded).abnormality([VitalSigns::default()].iter()), None);
    }

    #[test]
    fn slow_brokers_beside_idle_controllers_count_for_each_other() {
        let idle = signs([4, 0, 2, 1]);
        let slow = signs([1208, 0, 2, 1]);
        let peers = [idle, idle, idle, slow, slow];
        assert_eq!(slow.abnormality_beside(&slow, peers.iter()), None);
        assert!(slow.abnormality_beside(&idle, peers.iter()).is_some());

        let want = "fsync duration: at least 1208 ms on 2 of 3 nodes; for each node, check its disk";
        assert_eq!(VitalSigns::shared_fault(&[&slow, &slow, &idle]).unwrap(), want);
        assert_eq!(VitalSigns::shared_fault(&[&slow, &idle]), None);
    }
}
