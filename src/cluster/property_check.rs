//! The properties of a node as Kafka reads them, and the findings that the rules add about them.

use std::collections::BTreeMap;

use crate::base::{Finding, Reason};
use crate::cluster::finding;
use crate::cluster::model::Cluster;
use crate::cluster::pool::ProcessRoles;
use crate::cluster::property_line::{PropertyLine, PropertyOrigin};
use crate::cluster::server_properties::ServerProperties;

/// The sources of Kafka's configuration that a check does not see. What is missing may be there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnseenInputs {
    Nothing,
    /// The JVM has the option `java.security.auth.login.config`.
    JaasFile,
    /// Outside the pod, its property files and the names of its variables may be unknown.
    Properties,
}

/// Stands for a value that only the kubelet knows. The checks skip the variables of config providers.
pub const UNKNOWN_VALUE: &str = "${kubelet:unknown}";

pub(crate) struct PropertyCheck<'a> {
    pub cluster: &'a Cluster,
    pub roles: ProcessRoles,
    pub unseen: UnseenInputs,
    /// By key, with the passwords instead of the references to them.
    pub lines: BTreeMap<&'a str, &'a PropertyLine>,
    pub findings: Vec<Finding>,
}

/// The message may quote long values.
pub fn property_warning(reason: Reason, message: &str) -> Finding {
    Finding::warning(reason, finding::truncated_message(message))
}

/// For a cause for which Kafka certainly does not start. Everything that may run is a warning.
pub(crate) fn property_refusal(message: &str) -> Finding {
    Finding::refusal(Reason::PropertiesInvalid, finding::truncated_message(message))
}

impl UnseenInputs {
    /// For a check that has all properties, and these variables of Kafka's container.
    pub fn beside(environment: &BTreeMap<String, String>) -> Self {
        let has_file = environment.values().any(|value| value.contains("java.security.auth.login.config"));
        if has_file { Self::JaasFile } else { Self::Nothing }
    }
}

impl<'a> PropertyCheck<'a> {
    pub(crate) fn new(
        cluster: &'a Cluster,
        roles: ProcessRoles,
        properties: &'a ServerProperties,
        unseen: UnseenInputs,
    ) -> Self {
        let lines = properties.lines.iter().chain(&properties.secrets).map(|line| (line.key.as_str(), line));
        Self { cluster, roles, unseen, lines: lines.collect(), findings: Vec::new() }
    }

    pub(crate) fn value(&self, key: &str) -> Option<&'a str> {
        self.lines.get(key).map(|line| line.value.trim())
    }

    /// `None` also if a config provider supplies the value.
    pub(crate) fn literal(&self, key: &str) -> Option<&'a str> {
        self.value(key).filter(|value| !value.contains("${"))
    }

    /// `default` if the key is not set; `None` if its value is no literal number.
    pub(crate) fn number(&self, key: &str, default: i64) -> Option<i64> {
        self.value(key).map_or(Some(default), |value| value.parse().ok())
    }

    /// Only `true` in any case is true (`Boolean.parseBoolean`).
    pub(crate) fn is_true(&self, key: &str) -> bool {
        self.value(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(crate) fn user_lines(&self) -> Vec<&'a PropertyLine> {
        let is_of_user =
            |line: &&PropertyLine| !matches!(line.origin, PropertyOrigin::Default | PropertyOrigin::Derived);
        self.lines.values().copied().filter(is_of_user).collect()
    }

    pub(crate) fn refuse(&mut self, key: &str, message: &str) {
        self.findings.push(property_refusal(&self.about(key, message)));
    }

    pub(crate) fn warn(&mut self, reason: Reason, key: &str, message: &str) {
        self.findings.push(property_warning(reason, &self.about(key, message)));
    }

    /// The message after the key and the origin of its value, if it is set.
    fn about(&self, key: &str, message: &str) -> String {
        self.lines.get(key).map_or_else(|| message.to_owned(), |line| format!("{key} ({}): {message}", line.origin))
    }
}
