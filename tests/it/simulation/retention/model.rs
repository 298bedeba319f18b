//! What Kafka would read from the lines of a deployment, and which of them break a rule. It uses no code of the product.
//!
//! The case `java/retention-oracle` compares [`Deployment::kept`] with `KafkaConfig`.

use std::collections::BTreeMap;

/// In the order of precedence. A number is the index of a pool, and a text is `all` or a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Section(&'static str),
    File(usize, &'static str),
    EnvFrom(usize),
    Variable(usize),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Line {
    pub place: Place,
    pub key: &'static str,
    pub value: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Deployment {
    /// The role of each pool.
    pub pools: Vec<&'static str>,
    pub lines: BTreeMap<(Place, &'static str), String>,
}

/// The keys for one thing that Kafka keeps, beginning with the one that wins.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Subject {
    pub keys: &'static [&'static str],
    default: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Defect {
    Misspelt,
    OtherRole,
    Hidden,
}

pub(super) const SUBJECTS: [Subject; 4] = [
    Subject { keys: &["log.retention.ms", "log.retention.minutes", "log.retention.hours"], default: "604800000" },
    Subject { keys: &["log.retention.bytes"], default: "-1" },
    Subject { keys: &["offsets.retention.minutes"], default: "10080" },
    Subject { keys: &["log.cleanup.policy"], default: "delete" },
];

pub(super) const MISSPELT_KEYS: [&str; 2] = ["log.retention.days", "retention.ms"];

impl Place {
    pub(super) fn is_seen_by_webhook(self) -> bool {
        matches!(self, Self::Section(_) | Self::Variable(_))
    }

    pub(super) fn pool(self) -> Option<usize> {
        match self {
            Self::Section(_) => None,
            Self::File(pool, _) | Self::EnvFrom(pool) | Self::Variable(pool) => Some(pool),
        }
    }

    /// The same source in any pool.
    fn without_pool(self) -> Self {
        match self {
            Self::Section(_) => self,
            Self::File(_, role) => Self::File(0, role),
            Self::EnvFrom(_) | Self::Variable(_) => Self::Variable(0),
        }
    }
}

impl Line {
    pub(super) fn subject(&self) -> Option<&'static Subject> {
        SUBJECTS.iter().find(|subject| subject.keys.contains(&self.key))
    }

    /// A time is in milliseconds.
    pub(super) fn kept(&self) -> String {
        match self.value.parse::<i64>() {
            Ok(number) if number > 0 => (number * unit_ms(self.key)).to_string(),
            _ => self.value.clone(),
        }
    }

    pub(super) fn has_default(&self) -> bool {
        self.subject().is_some_and(|subject| subject.default == self.kept())
    }

    fn has_same_text(&self, other: &Self) -> bool {
        self.key == other.key && self.value == other.value
    }
}

impl Deployment {
    pub(super) fn set(&mut self, line: Line) {
        self.lines.insert((line.place, line.key), line.value);
    }

    pub(super) fn remove(&mut self, line: &Line) {
        self.lines.remove(&(line.place, line.key));
    }

    pub(super) fn only(&self, is_kept: impl Fn(Place) -> bool) -> Self {
        let mut part = self.clone();
        part.lines.retain(|(place, _), _| is_kept(*place));
        part
    }

    /// Without the entries of `envFrom` that `env` has too, because the kubelet drops them.
    pub(super) fn all_lines(&self) -> Vec<Line> {
        let mut lines = Vec::new();
        for (&(place, key), value) in &self.lines {
            if !matches!(place, Place::EnvFrom(pool) if self.lines.contains_key(&(Place::Variable(pool), key))) {
                lines.push(Line { place, key, value: value.clone() });
            }
        }
        lines
    }

    pub(super) fn brokers(&self) -> Vec<usize> {
        (0..self.pools.len()).filter(|pool| self.pools[*pool] != "controller").collect()
    }

    pub(super) fn read_by(&self, pool: usize) -> Vec<Line> {
        let is_read = |line: &Line| match line.place {
            Place::Section(role) | Place::File(_, role) => role == "all" || role == self.pools[pool],
            Place::EnvFrom(_) | Place::Variable(_) => true,
        };
        let of_pool = self.all_lines().into_iter().filter(|line| line.place.pool().is_none_or(|own| own == pool));
        of_pool.filter(is_read).collect()
    }

    pub(super) fn line_in_use(&self, pool: usize, subject: &Subject) -> Option<Line> {
        let lines = self.read_by(pool);
        subject.keys.iter().find_map(|key| lines.iter().rfind(|line| line.key == *key)).cloned()
    }

    pub(super) fn kept(&self, pool: usize, subject: &Subject) -> String {
        self.line_in_use(pool, subject).map_or(subject.default.to_owned(), |line| line.kept())
    }

    /// Rule 1.
    pub(super) fn defect(&self, line: &Line) -> Option<Defect> {
        let Some(subject) = line.subject() else { return Some(Defect::Misspelt) };
        if self.brokers().iter().any(|pool| self.kept(*pool, subject) == line.kept()) {
            return None;
        }

        let readers = self.readers(line);
        if readers.is_empty() {
            return Some(Defect::OtherRole);
        }
        readers.iter().any(|pool| deletes_more(&self.kept(*pool, subject), &line.kept())).then_some(Defect::Hidden)
    }

    pub(super) fn readers(&self, line: &Line) -> Vec<usize> {
        let is_same = |own: &Line| own.place.without_pool() == line.place.without_pool() && own.has_same_text(line);
        self.brokers().into_iter().filter(|pool| self.read_by(*pool).iter().any(is_same)).collect()
    }

    /// Rule 2: what `pool` keeps less of than the pool `former` of `before`, although no new or changed line says so.
    pub(super) fn falls(&self, pool: usize, before: &Self, former: usize) -> Vec<&'static Subject> {
        let mut lines = self.read_by(pool);
        lines.retain(|line| !before.has_for_other_role(line));
        let former_lines = before.read_by(former);
        let is_new = |line: Line| {
            let count = |lines: &[Line]| lines.iter().filter(|other| other.has_same_text(&line)).count();
            count(&lines) > count(&former_lines)
        };

        let is_shorter = |subject: &&Subject| deletes_more(&self.kept(pool, subject), &before.kept(former, subject));
        SUBJECTS.iter().filter(is_shorter).filter(|one| !self.line_in_use(pool, one).is_some_and(is_new)).collect()
    }

    pub(super) fn has_for_other_role(&self, line: &Line) -> bool {
        self.all_lines().contains(line) && self.readers(line).is_empty()
    }
}

pub(super) fn unit_ms(key: &str) -> i64 {
    match key {
        "log.retention.hours" => 3_600_000,
        "log.retention.minutes" => 60_000,
        _ => 1,
    }
}

/// Whether Kafka deletes a record with `one` that it keeps with `other`.
pub(super) fn deletes_more(one: &str, other: &str) -> bool {
    match [one, other].map(str::parse::<i64>) {
        [Ok(one), Ok(other)] => one >= 0 && (other < 0 || one < other),
        _ => one.split(',').any(|policy| !other.contains(policy)),
    }
}
