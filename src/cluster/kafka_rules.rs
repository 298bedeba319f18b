//! Kafka's rules for server.properties, checked before Kafka starts, and the lines that Kafka would ignore.
//!
//! Kafka checks the rules as well, but reports one violation at a time. kraftlet writes most of these keys itself. They
//! are checked nevertheless, so that a bug in kraftlet leads to a clear error and not to a crash loop. Source:
//! KafkaConfig.validateValues, KRaftConfigs and QuorumConfig, 3.7 to 4.4.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::{Finding, Reason};
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::record_keys::is_misspelt_for_records;
use crate::cluster::{finding, schema_check};
use crate::kafka;
use crate::kafka::{ConfigLineEffect, KafkaVersion};

/// A message for each rule that the lines violate, with the origin of the line.
pub(super) fn rule_violations(lines: &[PropertyLine], roles: ProcessRoles, version: KafkaVersion) -> Vec<String> {
    let lines = lines.iter().map(|line| (line.key.as_str(), line)).collect();
    let mut check = KafkaRulesCheck { lines, roles, version, violations: Vec::new() };
    check.quorum();
    check.listeners();
    check.violations
}

struct KafkaRulesCheck<'a> {
    lines: BTreeMap<&'a str, &'a PropertyLine>,
    roles: ProcessRoles,
    version: KafkaVersion,
    violations: Vec<String>,
}

impl<'a> KafkaRulesCheck<'a> {
    fn value(&self, key: &str) -> &'a str {
        self.lines.get(key).map_or("", |line| line.value.trim())
    }

    fn list(&self, key: &str) -> Vec<&'a str> {
        self.value(key).split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
    }

    /// The part of each item before `separator`.
    fn names(&self, key: &str, separator: &str) -> Vec<&'a str> {
        self.list(key).into_iter().filter_map(|item| Some(item.split_once(separator)?.0)).collect()
    }

    fn add_if(&mut self, is_violated: bool, message: impl Into<String>) {
        self.violations.extend(is_violated.then(|| message.into()));
    }

    fn quorum(&mut self) {
        let (roles, node_id) = (self.roles, self.value("node.id"));
        if self.list("controller.quorum.voters").is_empty() {
            let may_be_dynamic = self.version.is_at_least(3, 9);
            self.add_if(!may_be_dynamic, "controller.quorum.voters is not set");
            let lacks_servers = may_be_dynamic && self.list("controller.quorum.bootstrap.servers").is_empty();
            self.add_if(
                lacks_servers,
                "neither controller.quorum.voters nor controller.quorum.bootstrap.servers is set",
            );
        } else {
            let votes = self.names("controller.quorum.voters", "@").contains(&node_id);
            let is = if votes { "is" } else { "is not" };
            let message = format!("node {node_id} has process.roles={roles}, but {is} in controller.quorum.voters");
            self.add_if(votes != roles.is_controller(), message);
        }
        let auto_join = "controller.quorum.auto.join.enable";
        let message = self.with_origin(auto_join, "only a controller may join the quorum");
        let joins = self.version.is_at_least(4, 2) && self.value(auto_join).eq_ignore_ascii_case("true");
        self.add_if(joins && !roles.is_controller(), message);
        self.add_if(self.list("log.dirs").is_empty(), "log.dirs is empty");
    }

    fn listeners(&mut self) {
        let (listeners, advertised) = (self.names("listeners", "://"), self.names("advertised.listeners", "://"));
        let controllers = self.list("controller.listener.names");
        let (is_broker, is_controller) = (self.roles.is_broker(), self.roles.is_controller());
        let bound = controllers.iter().filter(|name| listeners.contains(name)).count();
        let has_other = listeners.iter().any(|name| !controllers.contains(name));
        let advertises_controllers = advertised.iter().any(|name| controllers.contains(name));
        let advertises_other = advertised.iter().any(|name| !controllers.contains(name));
        let advertises_unbound = advertised.iter().any(|name| !listeners.contains(name));
        self.add_if(controllers.is_empty(), "controller.listener.names is empty");
        self.add_if(is_controller && bound != controllers.len(), "a controller listener is not in listeners");
        self.add_if(!is_controller && bound > 0, "a node that is not a controller has a controller listener");
        self.add_if(!is_broker && has_other, "a node that is not a broker has a listener for brokers or clients");
        self.add_if(is_broker && !advertises_other, "a broker advertises no listener");
        self.add_if(advertises_unbound, "advertised.listeners has a name that is not in listeners");
        let message = format!("Kafka {} must not advertise a controller listener", self.version);
        self.add_if(!self.version.is_at_least(3, 9) && advertises_controllers, message);
        let inter_broker = self.value("inter.broker.listener.name");
        let setting = format!("inter.broker.listener.name {inter_broker:?}");
        self.add_if(is_broker && !advertised.contains(&inter_broker), format!("{setting} is not advertised"));
        self.add_if(!is_broker && controllers.contains(&inter_broker), format!("{setting} is a controller listener"));
        for one in self.list("advertised.listeners") {
            self.add_if(one.contains("://0.0.0.0:"), format!("advertised listener {one} is not a reachable address"));
        }
        let mapped = self.names("listener.security.protocol.map", ":");
        for name in listeners.iter().chain(&controllers).collect::<BTreeSet<_>>() {
            self.add_if(!mapped.contains(name), format!("listener {name} has no security protocol"));
        }
    }

    fn with_origin(&self, key: &str, message: &str) -> String {
        match self.lines.get(key) {
            Some(line) => format!("{} ({}): {message}", line.key, line.origin),
            None => message.to_owned(),
        }
    }
}

/// A message for each line that keeps the node from starting, with the line's origin. With `strict_properties` (the
/// setting of that name) these include the lines whose key is misspelt, removed or too new.
pub fn rejected_properties(lines: &[PropertyLine], version: KafkaVersion, strict_properties: bool) -> Vec<String> {
    let is_refused = |effect: &ConfigLineEffect| match effect {
        ConfigLineEffect::InvalidValue(_) => true,
        ConfigLineEffect::Removed { .. } | ConfigLineEffect::NeedsRelease(_) | ConfigLineEffect::Misspelt(_) => {
            strict_properties
        }
        // A plug-in may read a key of clients.
        ConfigLineEffect::Used
        | ConfigLineEffect::Misplaced { .. }
        | ConfigLineEffect::Unknown
        | ConfigLineEffect::UnknownLogKey => false,
    };
    messages(lines, version).filter(|(effect, _)| is_refused(effect)).map(|(_, message)| message).collect()
}

/// A message if Kafka ignores the line, although it is plainly meant to decide the fate of records. A newer release than the
/// known ones may have any key.
pub(super) fn misspelling_for_records(line: &PropertyLine, version: KafkaVersion) -> Option<String> {
    let effect = kafka::config_line_effect(version, &line.key, &line.value);
    if !version.is_known() || !is_misspelt_for_records(&line.key, &effect) {
        return None;
    }
    messages(std::slice::from_ref(line), version).next().map(|(_, message)| message)
}

/// A warning or a note for each line that Kafka would ignore, with the line's origin.
pub(crate) fn ignored_findings(lines: &[PropertyLine], version: KafkaVersion) -> Vec<Finding> {
    let ignored = messages(lines, version).filter_map(|(effect, message)| match effect {
        ConfigLineEffect::Used | ConfigLineEffect::InvalidValue(_) => None,
        ConfigLineEffect::Removed { .. }
        | ConfigLineEffect::NeedsRelease(_)
        | ConfigLineEffect::Misspelt(_)
        | ConfigLineEffect::UnknownLogKey
        | ConfigLineEffect::Misplaced { .. } => Some(Finding::warning(Reason::PropertiesUnused, message)),
        ConfigLineEffect::Unknown => Some(Finding::note(Reason::PropertiesUnused, message)),
    });
    ignored.collect()
}

/// The same as lines for a person.
pub fn ignored_properties(lines: &[PropertyLine], version: KafkaVersion) -> Vec<String> {
    ignored_findings(lines, version).iter().map(|finding| finding.severity.label(finding)).collect()
}

/// The effect of each line that Kafka does not use, and a message about it.
fn messages(lines: &[PropertyLine], version: KafkaVersion) -> impl Iterator<Item = (ConfigLineEffect, String)> {
    let protocols = lines.iter().filter(|line| line.key == "listener.security.protocol.map");
    let listeners = protocols.flat_map(|line| line.value.split(',')).filter_map(|entry| Some(entry.split_once(':')?.0));
    let listeners: Vec<&str> = listeners.collect();
    // kraftlet sets this key for every release, in case that the image is newer.
    let is_precaution =
        |line: &PropertyLine| line.origin == PropertyOrigin::Default && line.key.ends_with(".jwt.validator.class");
    // kraftlet reads this key also before Kafka 4.4.
    let is_waiver = move |line: &PropertyLine| {
        !version.is_at_least(4, 4) && line.key.ends_with("sasl.oauthbearer.allow.unverified.issuer")
    };
    lines.iter().filter(move |line| !is_precaution(line) && !is_waiver(line)).filter_map(move |line| {
        let mut effect = effect_of_unknown_listener(&line.key, &listeners)
            .unwrap_or_else(|| kafka::config_line_effect(version, &line.key, &line.value));
        if effect == ConfigLineEffect::Unknown && is_misspelt_for_records(&line.key, &effect) {
            effect = ConfigLineEffect::UnknownLogKey;
        }
        let ignored = format!("Kafka {} ignores this key", version.nearest_known());
        let message = match &effect {
            ConfigLineEffect::Used => return None,
            ConfigLineEffect::InvalidValue(wanted) => {
                let value: String = line.value.chars().take(60).collect();
                format!("the value is {value:?}, expected {wanted}")
            }
            ConfigLineEffect::Removed { release, instead: "" } => format!("{ignored}; it was removed in {release}"),
            ConfigLineEffect::Removed { release, instead } => {
                format!("{ignored}; it was removed in {release}: {instead}")
            }
            ConfigLineEffect::NeedsRelease(release) => format!("{ignored}; it needs Kafka {release} or newer"),
            ConfigLineEffect::Misspelt(nearest) => format!("{ignored}; did you mean {nearest}?"),
            ConfigLineEffect::Misplaced { owners, instead: None } => format!("{ignored}; it is a key of {owners}"),
            ConfigLineEffect::Misplaced { owners, instead: Some(instead) } => {
                format!("{ignored}; it is a key of {owners}, and brokers use {instead}")
            }
            ConfigLineEffect::Unknown => format!("{ignored}; it is kept for plug-ins"),
            ConfigLineEffect::UnknownLogKey => format!("{ignored}; it has no such setting for its logs"),
        };
        Some((effect, finding::truncated_message(&format!("{} ({}): {message}", line.key, line.origin))))
    })
}

/// Kafka never reads a key with the prefix of a listener that the cluster does not have.
fn effect_of_unknown_listener(key: &str, listeners: &[&str]) -> Option<ConfigLineEffect> {
    let (name, rest) = key.strip_prefix("listener.name.")?.split_once('.')?;
    if listeners.iter().any(|one| one.eq_ignore_ascii_case(name)) {
        return None;
    }
    let with_listener =
        |near: &str| ConfigLineEffect::Misspelt(format!("listener.name.{}.{rest}", near.to_lowercase()));
    Some(schema_check::nearest_name(name, listeners).map_or(ConfigLineEffect::Unknown, with_listener))
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMBINED: &str = "node.id=1 process.roles=broker,controller log.dirs=/d controller.quorum.voters=1@a:9093 \
        listeners=C://:9093,B://:9092 advertised.listeners=B://a:9092 controller.listener.names=C \
        inter.broker.listener.name=B listener.security.protocol.map=C:SSL,B:SSL";

    fn check(text: &str, roles: ProcessRoles, version: &str, want: &[&str]) {
        let lines: Vec<PropertyLine> = text
            .split_whitespace()
            .map(|pair| pair.split_once('=').unwrap())
            .map(|(key, value)| PropertyLine::new(key, value, PropertyOrigin::File("x".to_owned())))
            .collect();
        assert_eq!(rule_violations(&lines, roles, version.parse().unwrap()), want, "{text}");
    }

    #[test]
    fn a_combined_node_violates_no_rule() {
        check(COMBINED, ProcessRoles::Combined, "3.7", &[]);
        check(COMBINED, ProcessRoles::Combined, "4.4", &[]);
    }

    #[test]
    fn each_violated_rule_has_a_message() {
        let with = |from: &str, to: &str| COMBINED.replace(from, to);
        let combined = |text: &str, version: &str, want: &[&str]| check(text, ProcessRoles::Combined, version, want);
        combined(
            &with("controller.quorum.voters=1@a:9093", "controller.quorum.bootstrap.servers=a:9093"),
            "3.8",
            &["controller.quorum.voters is not set"],
        );
        combined(
            &with("voters=1@", "voters=2@"),
            "4.4",
            &["node 1 has process.roles=broker,controller, but is not in controller.quorum.voters"],
        );
        combined(&with("listeners=C://:9093,", "listeners="), "4.4", &["a controller listener is not in listeners"]);
        combined(
            &with("advertised.listeners=", "advertised.listeners=C://a:9093,"),
            "3.8",
            &["Kafka 3.8 must not advertise a controller listener"],
        );
        combined(
            &with("B://a:9092", "B://0.0.0.0:9092"),
            "4.4",
            &["advertised listener B://0.0.0.0:9092 is not a reachable address"],
        );
        combined(&with("C:SSL,", ""), "4.4", &["listener C has no security protocol"]);
        check(
            COMBINED,
            ProcessRoles::Broker,
            "4.4",
            &[
                "node 1 has process.roles=broker, but is in controller.quorum.voters",
                "a node that is not a controller has a controller listener",
            ],
        );
        check(
            &with("inter.broker.listener.name=B", ""),
            ProcessRoles::Controller,
            "4.4",
            &["a node that is not a broker has a listener for brokers or clients"],
        );
    }

    #[test]
    fn ignored_lines_are_rejected_only_when_strict() {
        let line = |key, value, origin| PropertyLine::new(key, value, origin);
        let lines = [
            line("log.retention.hour", "5", PropertyOrigin::Settings("all")),
            line("my.plugin.setting", "kept", PropertyOrigin::File("/p/all.properties".to_owned())),
            line("num.partitions", "three", PropertyOrigin::Environment("KAFKA_NUM_PARTITIONS".to_owned())),
            line("num.io.threads", "8", PropertyOrigin::Settings("broker")),
        ];
        let version = "4.4.0".parse().unwrap();
        let misspelt = "log.retention.hour (settings properties.all): Kafka 4.4.0 ignores this key; did you mean \
                        log.retention.hours?";
        let wrong = "num.partitions (env KAFKA_NUM_PARTITIONS): the value is \"three\", expected a whole number from \
                     1 to 2147483647";
        assert_eq!(rejected_properties(&lines, version, false), [wrong]);
        assert_eq!(rejected_properties(&lines, version, true), [misspelt, wrong]);
        assert_eq!(
            ignored_properties(&lines, version),
            [
                format!("warning: {misspelt}"),
                "note: my.plugin.setting (file /p/all.properties): Kafka 4.4.0 ignores this key; it is kept for plug-ins"
                    .to_owned(),
            ]
        );
    }
}
