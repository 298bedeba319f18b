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
    /// One broker with this `server.properties`.
    pub(super) fn of_file(text: &str) -> Self {
        let line = |key: &&'static str| {
            let value = text.lines().find_map(|line| line.strip_prefix(*key)?.strip_prefix('='))?;
            Some(((Place::Section("all"), *key), value.to_owned()))
        };
        Self { pools: vec!["broker"], lines: SUBJECTS.iter().flat_map(|one| one.keys).filter_map(line).collect() }
    }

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

    /// What a pod of this pool can see.
    pub(super) fn of_pool(&self, pool: usize) -> Self {
        self.only(|place| place.pool().is_none_or(|own| own == pool))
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

    fn read_by(&self, pool: usize) -> Vec<Line> {
        let is_read = |line: &Line| match line.place {
            Place::Section(role) | Place::File(_, role) => role == "all" || role == self.pools[pool],
            Place::EnvFrom(_) | Place::Variable(_) => true,
        };
        let of_pool = self.all_lines().into_iter().filter(|line| line.place.pool().is_none_or(|own| own == pool));
        of_pool.filter(is_read).collect()
    }

    fn line_in_use(&self, pool: usize, subject: &Subject) -> Option<Line> {
        let lines = self.read_by(pool);
        subject.keys.iter().find_map(|key| lines.iter().rfind(|line| line.key == *key)).cloned()
    }

    pub(super) fn kept(&self, pool: usize, subject: &Subject) -> String {
        self.line_in_use(pool, subject).map_or(subject.default.to_owned(), |line| line.kept())
    }

    pub(super) fn retention(&self, pool: usize) -> Vec<String> {
        SUBJECTS.iter().map(|subject| self.kept(pool, subject)).collect()
    }

    pub(super) fn defects(&self, lines: Vec<Line>) -> Vec<(Line, Defect)> {
        lines.into_iter().filter_map(|line| self.defect(&line).map(|defect| (line, defect))).collect()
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

    fn readers(&self, line: &Line) -> Vec<usize> {
        let is_same = |own: &Line| own.place.without_pool() == line.place.without_pool() && own.has_same_text(line);
        self.brokers().into_iter().filter(|pool| self.read_by(*pool).iter().any(is_same)).collect()
    }

    /// Moves a refused line to where the refusal wants it. `false` if the refusal does not say that.
    pub(super) fn correct(&mut self, line: &Line, defect: Defect, refusal: &str) -> bool {
        let before = self.clone();
        self.remove(line);

        match (defect, line.subject()) {
            (Defect::OtherRole, _) => {
                self.set(Line { place: Place::Section("all"), ..line.clone() });
                refusal.contains("move it to properties.all in the settings")
            }
            (Defect::Hidden, Some(subject)) => {
                let hiding = before.readers(line).into_iter().filter_map(|pool| before.line_in_use(pool, subject));
                let shorter = Vec::from_iter(hiding.filter(|other| deletes_more(&other.kept(), &line.kept())));
                for other in &shorter {
                    let value = match line.kept().parse::<i64>() {
                        Ok(kept) if kept > 0 => (kept / unit_ms(other.key)).to_string(),
                        _ => line.kept(),
                    };
                    self.set(Line { value, ..other.clone() });
                }
                shorter.iter().any(|other| refusal.contains(&format!("by `{}: {}`", other.key, other.value)))
            }
            (Defect::Misspelt | Defect::Hidden, _) => refusal.contains(line.key),
        }
    }
}

pub(super) fn has_cut(former: &[String], wanted: &[String]) -> bool {
    wanted.iter().zip(former).any(|(new, old)| deletes_more(new, old))
}

/// Rule 3, for the values of [`SUBJECTS`]. A new policy takes effect only together with all limits.
pub(super) fn without_cuts(former: &[String], wanted: &[String]) -> Vec<String> {
    if has_cut(former, wanted) && former.last() != wanted.last() {
        return former.to_vec();
    }
    wanted.iter().zip(former).map(|(new, old)| if deletes_more(new, old) { old } else { new }.clone()).collect()
}

pub(super) fn unit_ms(key: &str) -> i64 {
    match key {
        "log.retention.hours" => 3_600_000,
        "log.retention.minutes" => 60_000,
        _ => 1,
    }
}

/// Whether Kafka deletes a record with `one` that it keeps with `other`.
fn deletes_more(one: &str, other: &str) -> bool {
    match [one, other].map(str::parse::<i64>) {
        [Ok(one), Ok(other)] => one >= 0 && (other < 0 || one < other),
        _ => one.split(',').any(|policy| !other.contains(policy)),
    }
}
