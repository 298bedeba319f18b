//! States the invariant about retentions. It knows what users have done, and nothing of notes and plans.

use std::collections::{BTreeMap, BTreeSet};

use kraftlet::cluster::PropertyOrigin;

use super::world::{DEFAULT, Event, KEYS, Lines, MIN_ISR, NODES, RETENTION, SIZE, THREADS, World, value};

#[derive(Debug, Clone)]
pub(super) enum Step {
    /// A group of `properties`, a key, and its value.
    Commit(&'static str, &'static str, Option<u32>),
    /// Without a node, the value is for the cluster.
    ByHand(&'static str, Option<usize>, u32),
    /// A retention for the next pod of a node.
    Variable(usize, Option<u32>),
    Override(usize, Option<u32>),
    On(usize, Event),
    Everywhere(Event),
    /// The settings reach all agents, and these come to rest.
    Settle,
}

pub(super) struct Checker {
    pub world: World,
    /// For each node, the retention that the last change of its lines has named, or the start of its pod.
    named: [BTreeSet<u32>; NODES],
    /// The keys of which some line has ever changed.
    changed: BTreeSet<&'static str>,
    /// The last value that a person has set for a key, on a node or for the cluster.
    by_hand: BTreeMap<(&'static str, Option<usize>), u32>,
}

fn line(lines: &Lines, key: &str) -> Option<u32> {
    lines.iter().rfind(|((_, other), _)| *other == key).map(|(_, value)| *value)
}

/// The retentions of the lines that `before` does not have.
fn added(lines: &Lines, before: &Lines) -> BTreeSet<u32> {
    let new = lines.iter().filter(|(place, value)| place.1 == RETENTION && before.get(place) != Some(value));
    new.map(|(_, value)| *value).collect()
}

impl Checker {
    pub(super) fn start(mut world: World) -> Self {
        world.settings.insert((PropertyOrigin::Default, MIN_ISR), 1);
        world.cluster.insert(MIN_ISR.to_owned(), "1".to_owned());
        let mut checker = Self { world, named: Default::default(), changed: BTreeSet::new(), by_hand: BTreeMap::new() };
        checker.run(&[Step::Everywhere(Event::PodIsReplaced), Step::Settle]).unwrap();
        checker
    }

    pub(super) fn run(&mut self, steps: &[Step]) -> Result<(), String> {
        steps.iter().try_for_each(|step| self.step(step))
    }

    /// After a restart of all pods, only what a person has set hides a file.
    pub(super) fn check_end(&mut self) -> Result<(), String> {
        self.run(&[Step::Everywhere(Event::PodIsReplaced), Step::Settle])?;
        for (index, node) in self.world.nodes.iter().enumerate() {
            for key in [RETENTION, SIZE, THREADS] {
                let found = self.world.in_use(key)[index];
                let was_by_hand = [None, Some(index)].iter().any(|place| self.by_hand.contains_key(&(key, *place)));
                let is_longer_line = Some(found) == line(&node.lines, key) && found > value(&node.file, key);
                if found != value(&node.file, key) && !was_by_hand && !is_longer_line {
                    return Err(format!("node {index} ends with {key}={found}"));
                }
            }
        }
        Ok(())
    }

    fn step(&mut self, step: &Step) -> Result<(), String> {
        match *step {
            Step::Commit(group, key, value) => {
                let place = (PropertyOrigin::Settings(group), key);
                self.world.settings.remove(&place);
                self.world.settings.extend(value.map(|value| (place, value)));
                self.changed.insert(key);
            }
            Step::ByHand(key, node, value) => {
                self.world.write(node, [(key.to_owned(), Some(value.to_string()))].into());
                self.by_hand.insert((key, node), value);
            }
            Step::Variable(node, value) => {
                let place = (PropertyOrigin::Environment(String::new()), RETENTION);
                self.world.nodes[node].variables = value.map(|value| (place, value)).into_iter().collect();
                self.changed.insert(RETENTION);
            }
            Step::Override(node, value) => {
                self.world.nodes[node].overrides =
                    value.iter().map(|one| (RETENTION.to_owned(), one.to_string())).collect();
            }
            Step::On(node, event) => self.execute(node, event)?,
            Step::Everywhere(event) => (0..NODES).try_for_each(|node| self.execute(node, event))?,
            Step::Settle => self.settle()?,
        }
        Ok(())
    }

    fn settle(&mut self) -> Result<(), String> {
        self.step(&Step::Everywhere(Event::SettingsArrive))?;
        (0..5).try_for_each(|_| self.step(&Step::Everywhere(Event::AgentRuns)))?;

        let writes = self.world.writes;
        self.step(&Step::Everywhere(Event::AgentRuns))?;
        if self.world.writes != writes {
            return Err("the agents do not come to rest".to_owned());
        }

        for (index, node) in self.world.nodes.iter().enumerate().filter(|(_, node)| !node.is_stopped) {
            let is_unused =
                |key: &&str| line(&node.lines, key).is_some_and(|want| want != self.world.in_use(key)[index]);
            if node.report.as_ref().unwrap().in_force && [RETENTION, SIZE].iter().any(is_unused) {
                return Err(format!("node {index} reports a line as applied that is not"));
            }
        }
        Ok(())
    }

    fn execute(&mut self, index: usize, event: Event) -> Result<(), String> {
        let former_lines = self.world.nodes[index].lines.clone();
        let former_values = KEYS.map(|key| self.world.in_use(key));
        let former_of_cluster = self.world.cluster.get(RETENTION).map(|text| text.parse().unwrap());
        let of_persons = Vec::from_iter(
            self.by_hand.clone().into_iter().filter(|(place, value)| self.stored(*place) == Some(*value)),
        );
        self.world.execute(index, event);

        let node = &self.world.nodes[index];
        match event {
            Event::SettingsArrive => {
                if line(&node.lines, RETENTION) != line(&former_lines, RETENTION) {
                    self.named[index].clear();
                }
                self.named[index].extend(added(&node.lines, &former_lines));
            }
            Event::AgentRestarts => self.named[index].clear(),
            Event::PodIsReplaced => {
                self.named[index] =
                    line(&node.lines, RETENTION).into_iter().chain([value(&node.file, RETENTION)]).collect();
            }
            Event::AgentRuns => {
                of_persons.into_iter().try_for_each(|(place, value)| self.check_person(index, place, value))?;
                for (key, former) in KEYS.into_iter().zip(former_values) {
                    (0..NODES)
                        .try_for_each(|node| self.check_value(index, node, key, former[node], former_of_cluster))?;
                }
            }
            Event::KafkaStops | Event::KafkaRestarts => {}
        }
        Ok(())
    }

    /// Judges what the run of `agent` has done to a key of `node`.
    fn check_value(
        &self,
        agent: usize,
        node: usize,
        key: &str,
        former: u32,
        of_cluster: Option<u32>,
    ) -> Result<(), String> {
        let now = self.world.in_use(key)[node];
        if now != former && (key == THREADS || !self.changed.contains(key)) {
            return Err(format!("node {node} gets {key}={now} without an order"));
        }

        // An override that keeps more than the named line is no third value. A value of the cluster was judged when it was set.
        let is_override = now != DEFAULT && now == value(&self.world.nodes[node].file, key);
        let is_named = self.named[agent].iter().any(|named| *named == now || (is_override && *named < now));
        if key == RETENTION && now < former && !is_named && Some(now) != of_cluster {
            return Err(format!("node {node} shortens its retention from {former} to {now}"));
        }
        Ok(())
    }

    /// Only a line that the pod was not started with replaces a person's value, and never by a shorter retention.
    fn check_person(&self, agent: usize, place: (&'static str, Option<usize>), value: u32) -> Result<(), String> {
        let (key, _) = place;
        let node = &self.world.nodes[agent];
        let now = self.stored(place);
        let is_new_line = now.is_some() && now == line(&node.lines, key) && now != line(&node.started_with, key);
        if now == Some(value) || (is_new_line && (key != RETENTION || now > Some(value))) {
            return Ok(());
        }
        Err(format!("{key}={value} of a person becomes {now:?}"))
    }

    fn stored(&self, (key, node): (&str, Option<usize>)) -> Option<u32> {
        let values = node.map_or(&self.world.cluster, |index| &self.world.nodes[index].dynamic);
        values.get(key).map(|text| text.parse().unwrap())
    }
}
