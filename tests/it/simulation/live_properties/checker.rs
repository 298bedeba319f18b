//! Runs the steps of a history, and checks what the agents apply and hold back. [`RecordJudge`] checks what is deleted.

use std::collections::{BTreeMap, BTreeSet};

use kraftlet::cluster::{Approval, PropertyOrigin, StoredRetention};
use kraftlet::operations::declarations::{ObservedTopic, TopicDifference};

use super::kafka::{
    HOURS, MIN_ISR, OFFSETS, POLICY, RETENTION, RETENTION_KEYS, SIZE, THREADS, TOPIC_KEYS, Values, alter, kept, limits,
    number, text, topic_limits, value,
};
use super::records::{RecordJudge, Replicas, indexed, is_cut, is_for, loss, wanted};
use super::world::{Event, Lines, NODES, Node, Revision, World, pasted};

/// The number of a node, of a commit or of a message is taken modulo their count.
#[derive(Debug, Clone)]
pub(super) enum Step {
    /// A group of `properties`, a key, and its value.
    Commit(&'static str, &'static str, Option<i32>),
    /// The same in a file of a pool, and in its variables.
    File(usize, &'static str, Option<i32>),
    Variable(usize, &'static str, Option<i32>),
    /// A key of the topic's entry.
    Declare(&'static str, Option<i32>),
    /// Returns to the commit so many before the last one, with its approvals. With 1, it is a revert.
    Rollback(usize),
    /// The same, while all pods are gone.
    Reinstall(usize),
    /// Commits the approvals that are printed now.
    Paste,
    /// Commits one of them in a cluster at rest, and checks that it works.
    Approve(usize),
    DaysPass(u32),
    /// Without a node, the value is for the cluster.
    ByHand(&'static str, Option<usize>, i32),
    /// Deletes such a retention of the cluster.
    DeleteByHand,
    TopicByHand(&'static str, Option<i32>),
    /// A retention for the next pod of a node.
    Override(usize, Option<i32>),
    /// A scale-up of this pool, or its first broker.
    AddBroker(usize),
    BackUp,
    RestoreDisk(usize),
    /// With or without all disks.
    RestoreMetadata(bool),
    On(usize, Event),
    Everywhere(Event),
    /// The settings reach all agents, these come to rest, and the brokers fill up with records.
    Settle,
}

pub(super) struct Checker {
    pub world: World,
    pub judge: RecordJudge,
    commits: Vec<Revision>,
    backup: Option<Backup>,
    /// For each pool, the values that one of its brokers may have a reason to keep, with the index of their key.
    given: [BTreeSet<(usize, i32)>; 2],
    /// The approvals that have worked, while nothing has changed that they are about.
    followed: Vec<Approval>,
    /// The keys of which some line has ever changed.
    changed: BTreeSet<&'static str>,
    /// The last value that a person has set for a key, on a node or for the cluster.
    by_hand: BTreeMap<(&'static str, Option<usize>), i32>,
}

#[derive(Clone)]
struct Backup {
    cluster: Values,
    topic: ObservedTopic,
    /// The dynamic configs and the note of each node.
    nodes: Vec<(Values, Option<StoredRetention>)>,
    judge: RecordJudge,
    given: [BTreeSet<(usize, i32)>; 2],
    by_hand: BTreeMap<(&'static str, Option<usize>), i32>,
}

const MAX_NODES: usize = 5;
const MAX_ROUNDS: usize = 5;

/// A pool may need one for each broker, and then another one after the topic's.
const MAX_APPROVALS: usize = 2 * MAX_NODES + 2;

const KEYS: [&str; 4] = [RETENTION, SIZE, THREADS, MIN_ISR];

fn line(lines: &Lines, key: &str) -> Option<i32> {
    let own = lines.iter().rfind(|((_, other), _)| *other == key).map(|(_, value)| *value);
    if key == RETENTION { own.or_else(|| line(lines, HOURS)) } else { own }
}

fn written(node: &Node) -> Values {
    node.written.iter().map(|line| (line.key.clone(), line.value.clone())).collect()
}

fn ensure(holds: bool, message: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(message()) }
}

impl Checker {
    pub(super) fn start(mut world: World) -> Self {
        for lines in &mut world.git.lines {
            lines.insert((PropertyOrigin::Default, MIN_ISR), 1);
        }
        world.cluster.insert(MIN_ISR.to_owned(), "1".to_owned());
        (0..NODES).for_each(|node| world.execute(node, Event::PodIsReplaced));

        let mut judge = RecordJudge::default();
        judge.replicas.resize(NODES, Replicas::default());
        let commits = vec![world.git.clone()];
        let (given, followed, changed, by_hand) = Default::default();
        let mut checker = Self { world, judge, commits, backup: None, given, followed, changed, by_hand };
        checker.run(&[Step::Settle]).unwrap();
        checker
    }

    pub(super) fn run(&mut self, steps: &[Step]) -> Result<(), String> {
        steps.iter().try_for_each(|step| self.step(step))
    }

    /// Approvals end all that is held back. After a restart of all pods, only what a person has set hides a file.
    pub(super) fn check_end(&mut self) -> Result<(), String> {
        self.run(&[Step::Everywhere(Event::PodIsReplaced), Step::Settle])?;
        for _ in 0..MAX_APPROVALS {
            let Some(approval) = self.world.printed().pop() else { break };
            self.approve(approval)?;
        }
        ensure(self.world.printed().is_empty(), || "the approvals do not end".to_owned())?;

        self.run(&[Step::Everywhere(Event::PodIsReplaced), Step::Settle])?;
        for (index, node) in self.world.nodes.iter().enumerate() {
            for key in [RETENTION, SIZE, THREADS] {
                let [found, of_file] = [&node.kafka.in_use, &node.kafka.file].map(|values| value(values, key));
                let was_by_hand = [None, Some(index)].iter().any(|place| self.by_hand.contains_key(&(key, *place)));
                let is_longer_line = found == value(&written(node), key) && is_cut(0, found, of_file);
                ensure(found == of_file || was_by_hand || is_longer_line, || {
                    format!("node {index} ends with {key}={found}")
                })?;
            }
        }
        Ok(())
    }

    fn step(&mut self, step: &Step) -> Result<(), String> {
        let count = self.world.nodes.len();
        match *step {
            Step::Commit(group, key, value) => self.set_line(&[0, 1], PropertyOrigin::Settings(group), key, value),
            Step::File(pool, key, value) => self.set_line(&[pool], PropertyOrigin::File(String::new()), key, value),
            Step::Variable(pool, key, value) => {
                self.set_line(&[pool], PropertyOrigin::Environment(String::new()), key, value);
            }
            Step::Declare(key, value) => {
                self.commit(|git| alter(&mut git.entry, [(key.to_owned(), value.map(|value| text(key, value)))]));
            }
            Step::Rollback(distance) => {
                let earlier = self.commits.iter().rev().cycle().nth(distance).unwrap().clone();
                self.commit(|git| *git = earlier);
            }
            Step::Reinstall(distance) => {
                let [stop, start] = [Event::PodStops, Event::PodIsReplaced].map(Step::Everywhere);
                self.run(&[stop, Step::Rollback(distance), start])?;
            }
            Step::Paste => {
                let printed = self.world.printed();
                self.commit(|git| git.approvals.extend(printed));
            }
            Step::Approve(number) => {
                self.settle()?;
                if let Some(approval) = self.world.printed().into_iter().cycle().nth(number) {
                    self.approve(approval)?;
                }
            }
            Step::DaysPass(days) => self.world.day += days,
            Step::ByHand(key, node, value) => {
                self.world.write(node, [(key.to_owned(), Some(text(key, value)))].into());
                self.by_hand.insert((key, node), value);
                self.judge.by_hand.insert((key, node));
            }
            Step::DeleteByHand => {
                // The agents may have repeated it for their nodes.
                self.give(self.stored((RETENTION, None)).map(|value| (0, value)));
                self.world.write(None, [(RETENTION.to_owned(), None)].into());
                self.by_hand.remove(&(RETENTION, None));
                self.judge.by_hand.remove(&(RETENTION, None));
            }
            Step::TopicByHand(key, value) => {
                alter(&mut self.world.topic.values, [(key.to_owned(), value.map(|value| text(key, value)))]);
                self.judge.accept_topic(&self.world);
            }
            Step::Override(node, value) => {
                self.world.nodes[node].overrides =
                    value.iter().map(|one| (RETENTION.to_owned(), text(RETENTION, *one))).collect();
            }
            Step::AddBroker(pool) if count < MAX_NODES => {
                let mut of_pool = self.world.nodes.iter().zip(&self.judge.replicas).filter(|(one, _)| one.pool == pool);
                let mut replicas = Replicas::default();
                replicas.is_of_new_pool = of_pool.all(|(_, replicas)| replicas.is_of_new_pool);
                self.judge.replicas.push(replicas);
                self.world.nodes.push(Node { pool, ..Node::default() });
                self.execute(count, Event::DiskIsReplaced)?;
            }
            Step::AddBroker(_) => {}
            Step::BackUp => self.back_up(),
            Step::RestoreDisk(node) => {
                if self.restore_disk(node % count) {
                    self.execute(node % count, Event::PodIsReplaced)?;
                }
            }
            Step::RestoreMetadata(has_disks) => self.restore_metadata(has_disks)?,
            Step::On(node, event) => self.execute(node % count, event)?,
            Step::Everywhere(event) => (0..count).try_for_each(|node| self.execute(node, event))?,
            Step::Settle => self.settle()?,
        }
        self.judge.check_brokers(&self.world)
    }

    fn set_line(&mut self, pools: &[usize], origin: PropertyOrigin, key: &'static str, value: Option<i32>) {
        self.changed.insert(if key == HOURS { RETENTION } else { key });
        let place = (origin, key);
        self.commit(|git| {
            for &pool in pools {
                git.lines[pool].remove(&place);
                git.lines[pool].extend(value.map(|value| (place.clone(), value)));
            }
        });
    }

    fn commit(&mut self, edit: impl FnOnce(&mut Revision)) {
        let former = self.world.git.lines.clone();
        edit(&mut self.world.git);
        if self.world.git.lines != former {
            self.followed.clear();
        }
        self.commits.push(self.world.git.clone());
    }

    fn give(&mut self, values: impl IntoIterator<Item = (usize, i32)> + Clone) {
        self.changed.insert(RETENTION);
        self.given.iter_mut().for_each(|given| given.extend(values.clone()));
    }

    fn approve(&mut self, approval: Approval) -> Result<(), String> {
        self.commit(|git| git.approvals.push(approval.clone()));
        self.settle()?;
        let is_same = |other: &Approval| {
            (&other.resource, &other.from, &other.to) == (&approval.resource, &approval.from, &approval.to)
        };
        ensure(!self.world.printed().iter().any(is_same), || format!("a printed approval fails: {approval:?}"))?;

        let of_pool = Vec::from_iter(self.world.running().filter(|(_, node)| is_for(&approval, node)));
        let is_applied = |node: &Node| node.obstacle.is_none() && *node.lines() == self.world.git.lines[node.pool];
        if !of_pool.is_empty() && of_pool.iter().all(|(_, node)| is_applied(node)) {
            self.followed.push(approval);
        }
        Ok(())
    }

    fn back_up(&mut self) {
        self.backup = Some(Backup {
            cluster: self.world.cluster.clone(),
            topic: self.world.topic.clone(),
            nodes: self.world.nodes.iter().map(|node| (node.kafka.dynamic.clone(), node.note.clone())).collect(),
            judge: self.judge.clone(),
            given: self.given.clone(),
            by_hand: self.by_hand.clone(),
        });
    }

    /// `false` if the backup does not have the node.
    fn restore_disk(&mut self, index: usize) -> bool {
        let Some(backup) = self.backup.as_ref().filter(|backup| index < backup.nodes.len()) else { return false };
        self.world.execute(index, Event::PodStops);
        let node = &mut self.world.nodes[index];
        node.note.clone_from(&backup.nodes[index].1);
        self.given[node.pool].extend(&backup.given[node.pool]);
        self.judge.replicas[index] = backup.judge.replicas[index].clone();
        self.judge.accept_topic(&self.world);
        true
    }

    /// Kafka first deletes records 30 s after its start, so the agents replace the restored configs in time.
    fn restore_metadata(&mut self, has_disks: bool) -> Result<(), String> {
        let Some(backup) = self.backup.clone() else { return Ok(()) };
        self.step(&Step::Everywhere(Event::PodStops))?;
        for index in 0..self.world.nodes.len() {
            self.world.nodes[index].kafka.dynamic = backup.nodes.get(index).map_or_default(|node| node.0.clone());
            if has_disks {
                self.restore_disk(index);
            }
        }
        self.world.cluster = backup.cluster;
        self.world.topic = backup.topic;
        self.by_hand = backup.by_hand;
        for (given, earlier) in self.given.iter_mut().zip(backup.given) {
            given.extend(earlier);
        }
        self.followed.clear();
        self.judge.by_hand = backup.judge.by_hand;
        self.judge.approvals.retain(|_, used| !used.is_spent);
        self.judge.approvals.values_mut().for_each(|used| used.users.clear());
        self.judge.approvals.extend(backup.judge.approvals);
        self.judge.accept_topic(&self.world);

        for index in 0..self.world.nodes.len() {
            self.world.execute(index, Event::PodIsReplaced);
            self.judge.replicas[index].is_behind = true;
            self.judge.read_approvals(&self.world, &self.world.nodes[index]);
            self.world.execute(index, Event::AgentRuns);
            self.after_event(index, Event::AgentRuns)?;
        }
        Ok(())
    }

    fn settle(&mut self) -> Result<(), String> {
        self.step(&Step::Everywhere(Event::SettingsArrive))?;

        // The reports of the first round may change a vote, even if it writes nothing.
        self.step(&Step::Everywhere(Event::AgentRuns))?;
        let mut is_at_rest = false;
        for _ in 0..MAX_ROUNDS {
            let writes = self.world.writes;
            self.step(&Step::Everywhere(Event::AgentRuns))?;
            is_at_rest = self.world.writes == writes;
            if is_at_rest {
                break;
            }
        }
        ensure(is_at_rest, || "the agents do not come to rest".to_owned())?;

        self.world.running().try_for_each(|(index, node)| self.check_rest(index, node))?;
        self.check_topic_at_rest()?;
        self.judge.produce(&self.world);

        // If all brokers have what they want, the earlier values are no longer a reason to hold anything back.
        for (pool, given) in self.given.iter_mut().enumerate() {
            let of_pool = Vec::from_iter(self.world.nodes.iter().filter(|node| node.pool == pool));
            let is_applied = |node: &Node| limits(&node.kafka.in_use) == wanted(node);
            if of_pool.iter().all(|node| node.kafka.is_running && node.obstacle.is_none() && is_applied(node)) {
                *given = of_pool.iter().flat_map(|node| wanted(node).into_iter().enumerate()).collect();
            }
        }
        Ok(())
    }

    /// A broker has each value of its properties, unless a message explains why that value needs an approval.
    fn check_rest(&self, index: usize, node: &Node) -> Result<(), String> {
        let is_unused = |key: &&str| line(node.lines(), key).is_some_and(|want| want != value(&node.kafka.in_use, key));
        ensure(!node.report.as_ref().unwrap().in_force || ![RETENTION, SIZE].iter().any(is_unused), || {
            format!("node {index} reports a line as applied that is not")
        })?;

        let approval = node.obstacle.as_deref().and_then(pasted);
        if let Some(message) = node.obstacle.as_ref().filter(|_| approval.is_none()) {
            let has_cause = self.judge.has_hidden_key(&self.world, index) || !self.world.differences.is_empty();
            return ensure(has_cause, || format!("node {index} has no reason for this: {message}"));
        }

        let wanted = wanted(node);
        let next_file = Values::from_iter(node.next_start().0.into_iter().map(|line| (line.key, line.value)));
        for (key, want) in RETENTION_KEYS.into_iter().zip(wanted) {
            let found = value(if key == OFFSETS { &next_file } else { &node.kafka.in_use }, key);
            let is_printed = approval.as_ref().is_some_and(|one| one.to.get(key) == Some(&text(key, want)));
            ensure(found == want || is_printed || self.judge.is_hidden(&self.world, index, key), || {
                format!("node {index} holds back {key}={want} without a message")
            })?;
        }

        let Some(approval) = approval else { return Ok(()) };
        let changes = approval.from.iter().map(indexed).zip(approval.to.iter().map(indexed));
        let cuts = changes.filter(|((key, from), (_, to))| {
            is_cut(*key, *from, *to) && wanted[*key] == *to && self.given[node.pool].contains(&(*key, *from))
        });
        let needed = if approval.to.contains_key(POLICY) { 1 } else { approval.to.len() };
        let is_followed = self.followed.iter().any(|one| one.resource == approval.resource && one.to == approval.to);
        ensure(cuts.count() >= needed && !is_followed, || {
            format!("node {index} holds back a harmless step: {approval:?}")
        })
    }

    fn check_topic_at_rest(&self) -> Result<(), String> {
        let World { topic, git, differences, .. } = &self.world;
        let mut reported = Vec::new();
        for difference in differences {
            match difference {
                TopicDifference::OtherValue { key, .. } => reported.push(key),
                TopicDifference::ShorterRetention { change, .. } => {
                    reported.extend(change.to.keys());
                    let mut next = topic.values.clone();
                    alter(&mut next, change.to.keys().map(|key| (key.clone(), git.entry.get(key).cloned())));
                    let deletes = self.world.running().any(|(_, node)| {
                        let [before, now] =
                            [&topic.values, &next].map(|own| kept(limits(&node.kafka.in_use), topic_limits(own)));
                        loss(before, now).is_some()
                    });
                    ensure(deletes || !self.world.has_all_pools(), || {
                        format!("the topic holds back a harmless step: {change:?}")
                    })?;
                }
                _ => return Err(format!("{difference:?}")),
            }
        }

        let is_silent = |key: &&str| {
            let is_applied = git.entry.get(*key).is_none_or(|value| topic.values.get(*key) == Some(value));
            !is_applied && !reported.iter().any(|other| other == key)
        };
        ensure(self.world.running().next().is_none() || !TOPIC_KEYS.iter().any(is_silent), || {
            format!("the topic holds back {:?} without a message", git.entry)
        })
    }

    fn execute(&mut self, index: usize, event: Event) -> Result<(), String> {
        let former_values = KEYS.map(|key| self.world.in_use(key));
        let mut of_persons = self.by_hand.clone();
        of_persons.retain(|place, value| self.stored(*place) == Some(*value));
        self.world.execute(index, event);

        if event == Event::AgentRuns {
            of_persons.into_iter().try_for_each(|(place, value)| self.check_person(index, place, value))?;
            for (key, former) in KEYS.into_iter().zip(former_values) {
                let is_ordered = key != THREADS && self.changed.contains(key);
                ensure(is_ordered || self.world.in_use(key) == former, || format!("{key} changes without an order"))?;
            }
        }
        self.after_event(index, event)
    }

    fn after_event(&mut self, index: usize, event: Event) -> Result<(), String> {
        let world = &self.world;
        let node = &world.nodes[index];
        let pool = node.pool;
        let is_round = event == Event::AgentRuns && node.kafka.is_running;
        if is_round {
            self.judge.read_approvals(world, node);
        }
        if event == Event::DiskIsReplaced {
            self.judge.replicas[index].records = Default::default();
        }
        self.judge.check_brokers(world)?;

        // A broker with an empty disk may be in a new pool, unless both pools are there to tell.
        let has_peer = world.running().any(|(other, one)| other != index && one.pool == pool);
        let has_other_pool = world.running().any(|(_, one)| one.pool != pool);
        let is_unsure = &mut self.judge.replicas[index].may_be_of_new_pool;
        if event == Event::DiskIsReplaced {
            *is_unsure = !(has_peer && world.has_all_pools());
        }
        if *is_unsure {
            let of_others = self.given[1 - pool].clone();
            self.given[pool].extend(of_others);
            *is_unsure = !(is_round && has_other_pool);
        }
        self.given[pool].extend(wanted(node).into_iter().enumerate());

        if event == Event::DiskIsReplaced || is_round {
            if self.judge.replicas[index].is_of_new_pool {
                let is_done = if has_peer && !is_round {
                    has_other_pool
                } else {
                    self.judge.replicate(world, index, false, !is_round)?
                };
                self.judge.replicas[index].is_of_new_pool = !is_done;
            }
            if !is_round || self.judge.replicas[index].is_behind {
                self.judge.replicas[index].is_behind = !self.judge.replicate(world, index, true, !is_round)?;
            }
        }
        self.judge.replicas[index].is_behind |= matches!(event, Event::PodIsReplaced | Event::DiskIsReplaced);

        // Other brokers take the value of an override for a property.
        if matches!(event, Event::PodIsReplaced | Event::DiskIsReplaced) || is_round {
            let of_file = value(&node.kafka.file, RETENTION);
            if of_file != value(&written(node), RETENTION) {
                self.give([(0, of_file)]);
            }
        }

        if is_round && self.world.running().next().is_some_and(|(first, _)| first == index) {
            self.world.apply_topic();
        }
        self.judge.check_topic(&self.world)
    }

    /// Only a line that the pod was not started with replaces a person's value, and never by a shorter retention.
    fn check_person(&self, agent: usize, place: (&'static str, Option<usize>), former: i32) -> Result<(), String> {
        let (key, _) = place;
        let node = &self.world.nodes[agent];
        let now = self.stored(place);
        let file = written(node);
        let is_in_file = |now: i32| {
            (file.contains_key(key) || (key == RETENTION && file.contains_key(HOURS))) && now == value(&file, key)
        };
        let is_new_line = |now: i32| Some(now) == line(node.lines(), key) && !is_in_file(now);
        let is_replaced = now.is_some_and(|now| is_new_line(now) && (key != RETENTION || !is_cut(0, former, now)));
        ensure(now == Some(former) || is_replaced, || format!("{key}={former} of a person becomes {now:?}"))
    }

    fn stored(&self, (key, node): (&str, Option<usize>)) -> Option<i32> {
        let values = node.map_or(&self.world.cluster, |index| &self.world.nodes[index].kafka.dynamic);
        values.get(key).map(|text| number(key, text))
    }
}
