//! The value that the new Kafka gets for each key, or why the user must state one.
//!
//! A line of a script may not have run, and Kafka may not have read a file. So for a critical key, such a value is
//! carried over only if it is the only one, and at least as safe as what Kafka has without it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::base::reporting::quoted;
use crate::cluster;
use crate::cluster::{AUTHORIZER_KEY, ImageProfile, ProcessRoles};
use crate::operations::conversion::critical_keys::{default_value, is_as_safe, is_critical, is_directory};
use crate::operations::conversion::disks::PodDisks;
use crate::operations::conversion::file_objects::NamedValue;
use crate::operations::conversion::former_config::FormerConfig;
use crate::operations::conversion::statements::{PropertyStatement, StatementSource, is_kafka_key};

#[derive(Default)]
pub(super) struct FormerProperties {
    /// What goes into the settings or into a Secret.
    pub carried: Vec<NamedValue>,
    /// The properties that stay in the container's variables.
    pub of_variables: Vec<NamedValue>,
    /// The variables that would replace a carried value, or that would have no effect.
    pub dead_variables: BTreeSet<String>,
    /// The keys of scripts and templates whose values are not carried over.
    pub unread: Vec<String>,
    /// The harmless keys for which the former Kafka may have had another value.
    pub doubtful: Vec<String>,
    /// The same for critical keys, each with a text that has the values.
    pub doubtful_critical: BTreeMap<String, String>,
    /// The critical keys that are left out because they had no effect. A new cluster refuses such lines.
    pub dead_keys: BTreeSet<String>,
    pub log_dirs: Option<String>,
    pub metadata_log_dir: Option<String>,
    /// Why the file is refused.
    pub causes: Vec<String>,
}

/// What the choice of a pool's values depends on.
pub(super) struct PropertyChoice<'a> {
    pub config: &'a FormerConfig,
    pub profile: ImageProfile,
    pub is_own_image: bool,
    pub roles: ProcessRoles,
    /// Of the whole cluster.
    pub brokers: u32,
    pub disks: Option<&'a PodDisks<'a>>,
}

/// The statements about one key in all its units, with increasing precedence.
type KeyStatements<'s> = [&'s PropertyStatement];

/// Besides the keys that kraftlet sets, these belong to the former listeners, or to ZooKeeper. Bitnami's chart prints
/// `logs.dir`, which Kafka does not read.
const OBSOLETE_PREFIXES: [&str; 6] =
    ["listener.name.", "sasl.", "ssl.", "early.start.listeners", "zookeeper.", "logs.dir"];

impl FormerProperties {
    /// The properties that the new Kafka gets.
    pub(super) fn applied(&self) -> impl Iterator<Item = &NamedValue> {
        self.carried.iter().chain(&self.of_variables)
    }

    pub(super) fn get(&self, key: &str) -> Option<&NamedValue> {
        self.applied().find(|one| one.name == key)
    }

    fn take(&mut self, chosen: &PropertyStatement) {
        let property = &chosen.property;
        if chosen.source == StatementSource::Variable {
            self.of_variables.push(property.clone());
        } else if property.name != AUTHORIZER_KEY || property.value.as_deref() != Some("") {
            // An empty class means no authorizer. The new cluster then has the standard one, as without the key.
            self.carried.push(property.clone());
        }
    }

    fn leave_out(&mut self, dead: &PropertyStatement) {
        self.dead_keys.insert(dead.key().to_owned());
        self.dead_variables.extend(dead.variable.clone());
    }

    fn add_harmless(&mut self, key: &str, all: &KeyStatements<'_>) {
        let Some(&last) = all.last() else { return };
        let chosen = variable_for(key, all).unwrap_or(last);
        let mut others = all.iter().filter(|one| one.property.value != chosen.property.value);
        let is_readable = chosen.is_final && chosen.source != StatementSource::Mention;
        if chosen.source == StatementSource::Variable
            || (is_readable && others.clone().all(|one| one.source < chosen.source))
        {
            self.take(chosen);
            self.doubtful.extend(others.next().map(|_| key.to_owned()));
        } else if is_kafka_key(key) || !chosen.property.is_secret {
            // In a Secret, an unknown name may be a part of a password.
            self.unread.push(key.to_owned());
        }
    }
}

impl PropertyChoice<'_> {
    pub(super) fn resolve(&self) -> FormerProperties {
        let mut properties = FormerProperties::default();
        let statements = Vec::from_iter(self.config.statements.iter().filter_map(|one| self.in_image(one)));
        let is_empty_variable = |one: &&PropertyStatement| one.variable.is_some() && one.final_value() == Some("");

        let mut by_key: BTreeMap<&str, Vec<&PropertyStatement>> = BTreeMap::new();
        for one in statements.iter().filter(|one| !is_empty_variable(one)) {
            let key = if is_critical(one.key()) { cluster::smallest_unit_key(one.key()) } else { one.key() };
            by_key.entry(key).or_default().push(one);
        }
        if by_key.contains_key("log.dirs") {
            by_key.remove("log.dir");
        }
        for (key, all) in by_key.iter().filter(|(key, _)| is_directory(key) || !is_replaced(key)) {
            if !is_critical(key) {
                properties.add_harmless(key, all);
            } else if cluster::decides_fate_of_records(key) && !cluster::is_read_by(key, self.roles) {
                all.iter().for_each(|one| properties.leave_out(one));
            } else {
                let cause = self.add_critical(&mut properties, key, all).err();
                properties.causes.extend(cause);
            }
        }

        for one in &statements {
            let is_guessed = one.source != StatementSource::Variable;
            let would_replace = one.key() == AUTHORIZER_KEY || properties.get(one.key()).is_some();
            if is_guessed || (is_empty_variable(&one) && would_replace) {
                properties.dead_variables.extend(one.variable.clone());
            }
        }
        properties
    }

    /// Only Bitnami's image reads `KAFKA_CFG_*`, but an unknown image or a script may do so too.
    fn in_image(&self, statement: &PropertyStatement) -> Option<PropertyStatement> {
        let source = match statement.source {
            StatementSource::BitnamiVariable if self.profile == ImageProfile::Bitnami => StatementSource::Variable,
            StatementSource::BitnamiVariable if self.is_own_image || self.config.scripts.lists_variables() => {
                StatementSource::BitnamiVariable
            }
            StatementSource::BitnamiVariable => return None,
            source => source,
        };
        Some(PropertyStatement { source, ..statement.clone() })
    }

    /// `all` is about `first_key` in all its units. The smallest one that has a value hides the others.
    fn add_critical(
        &self,
        properties: &mut FormerProperties,
        first_key: &str,
        all: &KeyStatements<'_>,
    ) -> Result<(), String> {
        let mut rest = all.to_vec();
        for key in cluster::keys_in_all_units(first_key) {
            let own = Vec::from_iter(rest.extract_if(.., |one| one.key() == key));
            let chosen = match variable_for(&key, &own) {
                Some(variable) => {
                    let doubt = self.check_variable(variable, all, &rest)?;
                    properties.doubtful_critical.extend(doubt.map(|values| (key.clone(), values)));
                    variable
                }
                None => match self.choose(&own, &rest)? {
                    Some(chosen) => chosen,
                    None => continue,
                },
            };

            rest.iter().filter(|one| self.is_safer(one, chosen)).for_each(|hidden| properties.leave_out(hidden));
            if !is_directory(&key) {
                properties.take(chosen);
                return Ok(());
            }
            let Some(dirs) = chosen.property.public_value().filter(|list| is_list_of_paths(list)) else {
                let variable = self.variable_name(&key);
                return Err(format!(
                    "{key} is not a literal path, or comes from a Secret; set a literal path for all pods in the \
                     variable {variable} of Kafka's container"
                ));
            };
            let is_metadata = key == "metadata.log.dir";
            let field = if is_metadata { &mut properties.metadata_log_dir } else { &mut properties.log_dirs };
            *field = Some(dirs.to_owned());
        }
        Ok(())
    }

    /// The value of a key that no variable sets. `larger` has the statements about its larger units.
    fn choose<'s>(
        &self,
        own: &KeyStatements<'s>,
        larger: &KeyStatements<'s>,
    ) -> Result<Option<&'s PropertyStatement>, String> {
        let certain = |source| own.iter().copied().rfind(|one| one.source == source && one.is_final);
        if let Some(argument) = certain(StatementSource::Argument) {
            return Ok(Some(argument));
        }
        let file = certain(StatementSource::File);
        let mut found = own.to_vec();
        found.retain(|one| file.is_none_or(|file| file.final_value() != one.final_value()));
        let Some(&last) = found.last() else { return Ok(file) };

        let variable = larger.iter().find(|one| one.source == StatementSource::Variable);
        if file.is_none() && variable.is_some_and(|variable| found.iter().all(|one| self.is_as_safe(variable, one))) {
            return Ok(None);
        }
        let is_safe = match file {
            Some(file) => self.is_as_safe(last, file),
            None => self.is_as_safe_as_default(last) && larger.iter().all(|one| self.is_as_safe(last, one)),
        };
        if is_safe && found.iter().all(|one| one.final_value() == last.final_value()) {
            return Ok(Some(last));
        }
        Err(format!(
            "a script or file that may not apply has {}; set the value that you want in the variable {} of Kafka's \
             container",
            shown(own.iter().chain(larger)),
            self.variable_name(last.key())
        ))
    }

    /// A variable wins over scripts and files. Returns the values if the former Kafka may have had another one.
    fn check_variable(
        &self,
        variable: &PropertyStatement,
        all: &KeyStatements<'_>,
        larger: &KeyStatements<'_>,
    ) -> Result<Option<String>, String> {
        let name = variable.variable.as_deref().unwrap_or_default();
        let may_be_ignored = self.config.may_ignore_variables(self.profile) || self.config.scripts.unsets(name);
        let others = Vec::from_iter(all.iter().copied().filter(|one| one.source != StatementSource::Variable));

        // No refusal asks for such a variable, so it is a leftover that the script or file has overridden.
        let overrides = |one: &&&PropertyStatement| {
            may_be_ignored || (one.source > StatementSource::Variable && one.key() == variable.key())
        };
        let stronger = Vec::from_iter(others.iter().filter(overrides));
        if let Some(first) = stronger.first()
            && stronger.iter().all(|one| comparable(one) == comparable(first))
            && self.is_safer(first, variable)
        {
            return Err(format!(
                "the variable {name} is less safe than {} in a script or file, which may have overridden it; remove \
                 one of them",
                shown(stronger.into_iter())
            ));
        }

        let is_same =
            |one: &PropertyStatement| one.key() == variable.key() && one.property.value == variable.property.value;
        let is_certain =
            |one: &PropertyStatement| [StatementSource::File, StatementSource::Argument].contains(&one.source);
        let is_risky = may_be_ignored
            && !is_directory(variable.key())
            && !self.is_as_safe_as_default(variable)
            && !others.iter().any(|one| is_certain(one) && is_same(one));

        // A refusal asks for the variable only if a script or file has a value of its own, in this unit or a smaller one.
        let is_passed_on = self.config.scripts.passed_on.contains(name);
        let is_larger = |one: &PropertyStatement| larger.iter().any(|other| other.key() == one.key());
        let line = shown([&variable].into_iter());
        if is_risky && others.iter().all(|one| is_larger(one) || (is_passed_on && is_same(one))) {
            let uses = if is_passed_on { " and each line that uses it" } else { "" };
            return Err(format!(
                "the variable {name} may have had no effect, because the command or a mounted file bypasses the \
                 image's entry point; remove it{uses}, convert again, and add {line} to the `properties` setting if \
                 you need it"
            ));
        }

        if others.is_empty() {
            return Ok(may_be_ignored.then_some(line));
        }
        let is_doubtful = is_risky || others.iter().any(|one| one.property.value != variable.property.value);
        Ok(is_doubtful
            .then(|| format!("{line}; scripts or files that may not have applied have {}", shown(others.iter()))))
    }

    fn is_as_safe(&self, one: &PropertyStatement, other: &PropertyStatement) -> bool {
        let key = cluster::smallest_unit_key(one.key());
        comparable(one).zip(comparable(other)).is_some_and(|(one, other)| is_as_safe(key, &one, &other, self.brokers))
    }

    fn is_safer(&self, one: &PropertyStatement, other: &PropertyStatement) -> bool {
        self.is_as_safe(one, other) && !self.is_as_safe(other, one)
    }

    fn is_as_safe_as_default(&self, one: &PropertyStatement) -> bool {
        let key = cluster::smallest_unit_key(one.key());
        let Some(value) = comparable(one) else { return false };
        if is_directory(key) {
            // A pod without any disk has its own refusal.
            let is_on_disk = |dir: &str| self.disks.is_none_or(|disks| disks.disk_of(Path::new(dir.trim())).is_some());
            return value.split(',').all(is_on_disk);
        }
        is_as_safe(key, &value, &default_value(key, self.brokers), self.brokers)
    }

    fn variable_name(&self, key: &str) -> String {
        let prefix = if self.profile == ImageProfile::Bitnami { "KAFKA_CFG_" } else { "KAFKA_" };
        format!("{prefix}{}", key.to_uppercase().replace('.', "_"))
    }
}

pub(super) fn is_replaced(key: &str) -> bool {
    cluster::key_rejection(key).is_some() || OBSOLETE_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

fn variable_for<'s>(key: &str, all: &KeyStatements<'s>) -> Option<&'s PropertyStatement> {
    all.iter().copied().rfind(|one| one.source == StatementSource::Variable && one.key() == key)
}

/// The value in the smallest unit of its key.
fn comparable(one: &PropertyStatement) -> Option<String> {
    one.final_value().map(|value| cluster::in_smallest_unit(one.key(), value))
}

/// The keys with their values, unless those are in a Secret.
fn shown<'s>(all: impl Iterator<Item = &'s &'s PropertyStatement>) -> String {
    let line = |one: &&PropertyStatement| match one.property.public_value() {
        Some(value) => quoted(&format!("{}={value}", one.key())).to_string(),
        None => one.key().to_owned(),
    };
    Vec::from_iter(BTreeSet::from_iter(all.map(line))).join(" and ")
}

/// Templates mark their placeholders in many ways, such as `@ID@` or `__ID__`.
fn is_list_of_paths(list: &str) -> bool {
    let is_plain = list.chars().all(|char| char.is_ascii_alphanumeric() || "/._-, ".contains(char));
    is_plain && !list.contains("..") && !list.contains("__") && list.split(',').all(|path| path.trim().starts_with('/'))
}
