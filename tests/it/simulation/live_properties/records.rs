//! Follows the records on each broker, and finds those that are deleted without an approval.
//!
//! It reads what users have committed and which values Kafka uses, and nothing of notes and plans.

use std::array::from_fn;
use std::collections::{BTreeMap, BTreeSet};

use kraftlet::cluster::Approval;

use super::kafka::{
    COMPACT, DELETE, Limits, RECORD_KINDS, RETENTION_KEYS, Records, TOPIC_KEYS, TopicLimits, kept, limits, number,
    topic_limits, value,
};
use super::world::{Node, POOLS, World, values};

/// Topics that are not declared. Together they show the change of any one key of a broker.
const OTHER_TOPICS: [TopicLimits; 4] = [
    [None; 5],
    [None, None, Some(DELETE), None, None],
    [None, None, Some(COMPACT), None, None],
    [Some(1), None, None, None, None],
];

/// The index of the declared topic, after the others.
const DECLARED: usize = OTHER_TOPICS.len();

#[derive(Clone, Default)]
pub(super) struct RecordJudge {
    pub replicas: Vec<Replicas>,
    /// The declared topic's own values.
    own: TopicLimits,
    /// By their text.
    pub approvals: BTreeMap<String, ApprovalUse>,
    /// The retentions that a person has set for a node or for the cluster, and has not deleted.
    pub by_hand: BTreeSet<(&'static str, Option<usize>)>,
    /// How many approved cuts have deleted records, for pools and for the topic.
    pub cuts: [usize; 2],
}

/// The records on one broker.
#[derive(Clone, Default)]
pub(super) struct Replicas {
    pub records: [Records; DECLARED + 1],
    /// With which the broker has last run.
    limits: Limits,
    /// Whether it has yet to fetch the records of its pool.
    pub is_behind: bool,
    /// Whether its pool is new, and has yet to get partitions from the other one.
    pub is_of_new_pool: bool,
    /// Whether the broker cannot rule that out.
    pub may_be_of_new_pool: bool,
}

#[derive(Clone)]
pub(super) struct ApprovalUse {
    pub approval: Approval,
    /// The brokers that have applied it.
    pub users: BTreeSet<usize>,
    /// It permits no further cut.
    pub is_spent: bool,
}

pub(super) fn wanted(node: &Node) -> Limits {
    limits(&values(node.lines()))
}

/// Whether a change of the key with this index deletes records of some topic.
pub(super) fn is_cut(index: usize, from: i32, to: i32) -> bool {
    let [before, now] = [from, to].map(|value| from_fn(|other| if other == index { value } else { 1 }));
    OTHER_TOPICS.into_iter().any(|own| loss(kept(before, own), kept(now, own)).is_some())
}

/// The first kind of which fewer records are kept than exist.
pub(super) fn loss(records: Records, kept: Records) -> Option<usize> {
    (0..records.len()).find(|kind| kept[*kind] < records[*kind])
}

/// The index of a broker's key, and its value.
pub(super) fn indexed((key, text): (&String, &String)) -> (usize, i32) {
    (RETENTION_KEYS.iter().position(|other| other == key).unwrap(), number(key, text))
}

fn least(one: Records, other: Records) -> Records {
    from_fn(|kind| one[kind].min(other[kind]))
}

fn most(one: Records, other: Records) -> Records {
    from_fn(|kind| one[kind].max(other[kind]))
}

fn is_valid(approval: &Approval, world: &World) -> bool {
    let today = jiff::Timestamp::try_from(world.now()).unwrap().to_string();
    approval.expires.as_str() >= &today[..10]
}

fn is_wanted(approval: &Approval, node: &Node) -> bool {
    let wanted = wanted(node);
    is_for(approval, node) && approval.to.iter().map(indexed).all(|(index, value)| wanted[index] == value)
}

pub(super) fn is_for(approval: &Approval, node: &Node) -> bool {
    approval.resource.strip_prefix("pool/") == Some(POOLS[node.pool])
}

impl Replicas {
    fn is_empty(&self) -> bool {
        self.records.iter().all(|records| *records == Records::default())
    }
}

impl RecordJudge {
    /// Whether a value by hand or `--override` hides the properties of a node.
    pub(super) fn is_hidden(&self, world: &World, index: usize, key: &'static str) -> bool {
        let node = &world.nodes[index];
        let written = node.written.iter().find(|line| line.key == key).map(|line| &line.value);
        node.kafka.file.get(key) != written || [None, Some(index)].iter().any(|one| self.by_hand.contains(&(key, *one)))
    }

    pub(super) fn has_hidden_key(&self, world: &World, index: usize) -> bool {
        RETENTION_KEYS.iter().any(|key| self.is_hidden(world, index, key))
    }

    /// An approval for a pool counts from the moment at which a broker can use it.
    pub(super) fn read_approvals(&mut self, world: &World, node: &Node) {
        for approval in node.mounted.approvals.iter().filter(|one| is_wanted(one, node) && is_valid(one, world)) {
            let unused = ApprovalUse { approval: approval.clone(), users: BTreeSet::new(), is_spent: false };
            self.approvals.entry(format!("{approval:?}")).or_insert(unused);
        }
    }

    /// Judges the present values of the running brokers.
    pub(super) fn check_brokers(&mut self, world: &World) -> Result<(), String> {
        for (index, node) in world.running() {
            let now = limits(&node.kafka.in_use);
            let former = self.replicas[index].clone();
            if now != former.limits {
                self.replicas[index].records = self.check_change(world, index, &former, Some(node))?;
                self.replicas[index].limits = now;
            }
        }
        Ok(())
    }

    /// A broker gets the records of the running brokers of its own pool, or of the other one. `false` if none runs.
    pub(super) fn replicate(
        &mut self,
        world: &World,
        index: usize,
        is_of_pool: bool,
        is_starting: bool,
    ) -> Result<bool, String> {
        let pool = world.nodes[index].pool;
        let peers = world.running().filter(|(peer, node)| *peer != index && (node.pool == pool) == is_of_pool);
        let peers = Vec::from_iter(peers.map(|(peer, _)| peer));

        // No value keeps both the records of `delete` and those of `compact`.
        let mut policies = BTreeSet::from_iter(peers.iter().map(|peer| self.replicas[*peer].limits[2]));
        if !self.replicas[index].is_empty() {
            policies.insert(self.replicas[index].limits[2]);
        }
        let has_one_policy = policies.len() == 1;
        for &peer in &peers {
            if has_one_policy && !self.has_hidden_key(world, peer) {
                let mut of_peer = self.replicas[peer].clone();
                if !is_starting {
                    // Only a restart changes the retention of offsets.
                    of_peer.records.iter_mut().for_each(|[.., offsets]| *offsets = 0);
                }
                let fetched = self.check_change(world, index, &of_peer, None)?;
                let own = &mut self.replicas[index].records;
                *own = from_fn(|topic| most(own[topic], fetched[topic]));
            }
        }
        Ok(!peers.is_empty())
    }

    /// What a broker keeps of the `former` records. With `declaring`, no cut takes what that node's entry keeps.
    fn check_change(
        &mut self,
        world: &World,
        index: usize,
        former: &Replicas,
        declaring: Option<&Node>,
    ) -> Result<[Records; DECLARED + 1], String> {
        let node = &world.nodes[index];
        let now = limits(&node.kafka.in_use);
        let mut by_hand = former.limits;
        for (key, name) in RETENTION_KEYS.into_iter().enumerate() {
            let is_of_person =
                self.by_hand.iter().any(|(other, _)| *other == name) || now[key] == value(&node.kafka.file, name);
            if self.is_hidden(world, index, name) && is_of_person {
                by_hand[key] = now[key];
            }
        }

        let mut approved = by_hand;
        for used in self.approvals.values_mut().filter(|used| !used.is_spent && is_for(&used.approval, node)) {
            for (key, value) in used.approval.to.iter().map(indexed) {
                if now[key] == value && by_hand[key] != value {
                    approved[key] = value;
                    let is_user = declaring.is_some() && former.limits != Limits::default();
                    used.users.extend((is_user && is_wanted(&used.approval, node)).then_some(index));
                }
            }
        }

        let mut records = former.records;
        for (topic, own) in self.topics().into_iter().enumerate() {
            let mut permitted = kept(approved, own);
            if let Some(node) = declaring.filter(|_| topic == DECLARED) {
                let entry = topic_limits(&node.mounted.entry);
                let pinned = kept(now, from_fn(|key| entry[key].or(own[key])));
                permitted = most(permitted, least(pinned, kept(by_hand, own)));
            }
            if let Some(kind) = loss(least(records[topic], permitted), kept(now, own)) {
                let [had, has] = [records[topic], kept(now, own)].map(|records| records[kind]);
                let name = if topic == DECLARED { "the declared topic".to_owned() } else { format!("topic {topic}") };
                return Err(format!("node {index} deletes {} of {name}: {had} to {has}", RECORD_KINDS[kind]));
            }
            self.cuts[0] += usize::from(loss(least(records[topic], kept(by_hand, own)), kept(now, own)).is_some());
            records[topic] = least(records[topic], kept(now, own));
        }
        Ok(records)
    }

    /// Judges what an agent has written to the declared topic.
    pub(super) fn check_topic(&mut self, world: &World) -> Result<(), String> {
        let now = topic_limits(&world.topic.values);
        let losing = world.running().find(|(index, _)| {
            let Replicas { records, limits, .. } = &self.replicas[*index];
            loss(records[DECLARED], kept(*limits, now)).is_some()
        });
        if let Some((index, _)) = losing {
            let (_, writer) = world.running().next().unwrap();
            let approval = writer.mounted.approvals.iter().find(|approval| {
                approval.resource == "topic/orders"
                    && is_valid(approval, world)
                    && !self.approvals.contains_key(&format!("{approval:?}"))
                    && self.covers(world, approval, now)
            });
            let approval = approval.ok_or(format!("node {index} deletes records by {:?}", world.topic.values))?;
            let used = ApprovalUse { approval: approval.clone(), users: BTreeSet::new(), is_spent: true };
            self.approvals.insert(format!("{approval:?}"), used);
            self.cuts[1] += 1;
        }
        self.accept_topic(world);
        Ok(())
    }

    /// Whether an approval has the topic's old and new values, and the other writes delete nothing more.
    fn covers(&self, world: &World, approval: &Approval, now: TopicLimits) -> bool {
        let [from, to] = [&approval.from, &approval.to].map(|values| {
            let mut limits = self.own;
            for (key, text) in values {
                let index = TOPIC_KEYS.iter().position(|other| other == key).unwrap();
                limits[index] = (text != "default").then(|| number(key, text));
            }
            limits
        });
        let is_covered = |Replicas { records, limits, .. }: &Replicas| {
            loss(least(records[DECLARED], kept(*limits, to)), kept(*limits, now)).is_none()
        };
        from == self.own && world.running().all(|(index, _)| is_covered(&self.replicas[index]))
    }

    /// Takes the topic's present values without a verdict. A broker that is down gets the new start of the log later.
    pub(super) fn accept_topic(&mut self, world: &World) {
        self.own = topic_limits(&world.topic.values);
        for (index, node) in world.nodes.iter().enumerate() {
            // A person may delete a default at any time, and the topic may have come to depend on it.
            let lasting = if self.has_hidden_key(world, index) { wanted(node) } else { self.replicas[index].limits };
            let Replicas { records, limits, .. } = &mut self.replicas[index];
            records[DECLARED] = least(records[DECLARED], least(kept(*limits, self.own), kept(lasting, self.own)));
        }
    }

    /// The cluster is at rest for so long that the running brokers fill up to their limits.
    pub(super) fn produce(&mut self, world: &World) {
        for (index, node) in world.running() {
            // A broker with an empty disk leads no partition before it has fetched the records of its pool.
            if self.replicas[index].is_behind && self.replicas[index].is_empty() {
                continue;
            }
            let is_hidden = self.has_hidden_key(world, index);
            let topics = self.topics();
            let Replicas { records, limits, .. } = &mut self.replicas[index];
            for (records, own) in records.iter_mut().zip(topics).filter(|_| !is_hidden || node.obstacle.is_none()) {
                // The records that only a value by hand keeps are the concern of that person.
                let lasting = if is_hidden { wanted(node) } else { *limits };
                *records = most(*records, least(kept(*limits, own), kept(lasting, own)));
            }
        }

        // An approval works once. One that no broker has applied counts again only while it is valid.
        self.approvals.retain(|_, ApprovalUse { approval, users, is_spent }| {
            let has_moved_on = |node: &Node| node.kafka.is_running && !is_wanted(approval, node);
            *is_spent |= users.iter().any(|user| has_moved_on(&world.nodes[*user]));
            *is_spent || !world.nodes.iter().filter(|node| is_for(approval, node)).all(has_moved_on)
        });
    }

    fn topics(&self) -> [TopicLimits; DECLARED + 1] {
        from_fn(|topic| OTHER_TOPICS.get(topic).copied().unwrap_or(self.own))
    }
}
