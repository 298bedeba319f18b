//! What a broker would keep, and rule 2: no broker keeps less than before, unless a new or changed line says so.
//!
//! The webhook compares a pool before and after a change, and a new pool with those that run. `init` compares with the
//! note of the last start.

use crate::cluster::dynamic_configs::{in_smallest_unit, smallest_unit_key};
use crate::cluster::model::Cluster;
use crate::cluster::pool::Pool;
use crate::cluster::property_check::UNKNOWN_VALUE;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::retention::{CLEANUP_POLICY, RETENTION_DEFAULTS, RETENTION_TIME, keeps_less};
use crate::cluster::server_properties::ServerProperties;

/// One limit of a broker, or its cleanup policy.
#[derive(Debug, Clone, Copy)]
pub struct Retention<'a> {
    /// That of the smallest unit.
    pub key: &'static str,
    pub default: &'static str,
    /// The line that sets it.
    pub line: Option<&'a PropertyLine>,
    properties: &'a ServerProperties,
}

/// A retention by which a broker would delete records that it has kept so far.
#[derive(Debug, Clone, Copy)]
pub struct RetentionFall<'a> {
    pub before: Retention<'a>,
    pub now: Retention<'a>,
    /// Whether a new or changed line says so.
    pub is_named: bool,
}

/// What has led to a fall. The ways out depend on it.
#[derive(Debug, Clone, Copy)]
pub enum FallOccasion<'a> {
    Change,
    /// With the name of the running pool.
    NewPool(&'a str),
    Start,
}

pub fn retentions(properties: &ServerProperties) -> [Retention<'_>; RETENTION_DEFAULTS.len()] {
    RETENTION_DEFAULTS.map(|(key, default)| Retention { key, default, line: properties.line_in_use(key), properties })
}

pub fn retention_falls<'a>(before: &'a ServerProperties, now: &'a ServerProperties) -> Vec<RetentionFall<'a>> {
    let pairs = retentions(before).into_iter().zip(retentions(now));
    pairs.filter_map(|(before, now)| now.fall_from(before)).collect()
}

impl<'a> Retention<'a> {
    /// In the smallest unit.
    pub fn value(self) -> String {
        self.line.map_or(self.default.to_owned(), |line| in_smallest_unit(&line.key, &line.value))
    }

    /// The line that sets it and those that it hides, with increasing precedence for each key.
    pub fn lines(self) -> impl Iterator<Item = &'a PropertyLine> {
        self.properties.replaced.iter().chain(&self.properties.lines).filter(move |line| self.has_key_of(line))
    }

    pub fn lines_of_other_roles(self) -> impl Iterator<Item = &'a PropertyLine> {
        self.properties.of_other_roles.iter().filter(move |line| self.has_key_of(line))
    }

    pub fn keeps_less_than(self, other: Self) -> bool {
        keeps_less(self.key, &self.value(), &other.value())
    }

    pub fn fall_from(self, before: Self) -> Option<RetentionFall<'a>> {
        let is_named = self.properties.uses_new_line(self.key, before.properties);
        let is_fall = self.keeps_less_than(before) || (!is_named && self.may_keep_less_than(before));
        is_fall.then_some(RetentionFall { before, now: self, is_named })
    }

    /// Only Kafka can resolve the reference to a config provider, so it may have any value.
    fn may_keep_less_than(self, other: Self) -> bool {
        let [least, most] = if self.key == CLEANUP_POLICY { ["compact,delete", ""] } else { ["0", "-1"] };
        let or_if_reference = |value: String, bound: &str| {
            if value.contains("${") && value != UNKNOWN_VALUE { bound.to_owned() } else { value }
        };
        self.value() != other.value()
            && keeps_less(self.key, &or_if_reference(self.value(), least), &or_if_reference(other.value(), most))
    }

    fn has_key_of(self, line: &PropertyLine) -> bool {
        smallest_unit_key(&line.key) == self.key
    }

    pub(crate) fn quoted(self) -> String {
        self.line.map_or_else(|| format!("Kafka's default `{}: {}`", self.key, self.default), PropertyLine::quoted)
    }
}

impl RetentionFall<'_> {
    /// The problem in one sentence, and a way to keep the records and one to delete them.
    pub fn refusal(&self, cluster: &Cluster, pool: &Pool, occasion: FallOccasion<'_>) -> String {
        let name = &pool.stateful_set;
        let old = self.before.quoted();
        let new = self.now.quoted();
        let loss = match occasion {
            FallOccasion::Change => format!("the brokers of {name} would lose {old}, and"),
            FallOccasion::NewPool(other) => format!("{other} runs with {old}, but the new pool {name} would"),
            FallOccasion::Start => format!("this broker has run with {old}, which is gone, and would"),
        };

        let woken = self.now.line.filter(|line| self.before.properties.of_other_roles.contains(line));
        let ways_out = match (woken, self.before.line) {
            (Some(line), _) => format!(
                ", which was for other nodes so far. To keep the records, remove {new} from {}. To delete them, add it \
                 again afterwards",
                place(&line.origin, pool)
            ),
            (None, Some(lost)) => {
                let hidden = self.now.line.map(|line| format!(" ({}), which was hidden", line.origin));
                format!("{}. {}", hidden.unwrap_or_default(), self.ways_out(lost, cluster, pool, occasion))
            }
            (None, None) => String::new(),
        };
        format!("{loss} delete records by {new}{ways_out}")
    }

    /// Both restore the source of the `lost` line, so that they take effect and are new lines.
    fn ways_out(&self, lost: &PropertyLine, cluster: &Cluster, pool: &Pool, occasion: FallOccasion<'_>) -> String {
        let is_only_pool = cluster.pools.iter().filter(|pool| pool.roles.is_broker()).count() == 1;
        let variable = PropertyOrigin::variable_for(&lost.key);
        let to_keep = match occasion {
            FallOccasion::Start if is_only_pool && self.now.line.is_none() => &PropertyOrigin::Settings("all"),
            _ if lost.is_for(pool.roles) => &lost.origin,
            _ => &variable,
        };

        // In the settings, a small unit would hide the lines and variables of other pools.
        let unit: i64 = in_smallest_unit(&lost.key, "1").parse().unwrap_or(1);
        let has_larger_unit = self.now.key == RETENTION_TIME && lost.key != "log.retention.hours";
        let hides_others = !is_only_pool && has_larger_unit && matches!(to_keep, PropertyOrigin::Settings(_));
        let to_delete = if hides_others { &variable } else { to_keep };

        // The webhook judges changed settings with the variables that the pods have.
        let write = |origin: &PropertyOrigin, value: &str| {
            let line = PropertyLine::new(&lost.key, value, origin.clone());
            let is_first = matches!(occasion, FallOccasion::Change) && *origin == variable && *origin != lost.origin;
            let when = if is_first { ", in a change of its own" } else { "" };
            match origin {
                PropertyOrigin::Environment(name) => format!("`{name}={value}` in {}{when}", place(origin, pool)),
                _ => format!("{} in {}", line.quoted(), place(origin, pool)),
            }
        };
        let value = self.now.value();
        let shorter = value.parse().map_or(value, |number: i64| (number / unit).to_string());
        format!(
            "To keep the records, write {}. To delete them, write {}",
            write(to_keep, &lost.value),
            write(to_delete, &shorter)
        )
    }
}

fn place(origin: &PropertyOrigin, pool: &Pool) -> String {
    match origin {
        PropertyOrigin::Settings(group) => format!("properties.{group} of the settings"),
        PropertyOrigin::Environment(_) => format!("the environment of StatefulSet {}", pool.stateful_set),
        PropertyOrigin::File(_) | PropertyOrigin::Default | PropertyOrigin::Derived => origin.to_string(),
    }
}
