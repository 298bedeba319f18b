//! Compares the properties files with those that `init` would write now.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use crate::base::Reason;
use crate::base::disk::FileContent;
use crate::cluster::{PropertyDifference, ServerProperties};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::health::Snapshot;
use crate::kafka::KafkaVersion;
use crate::{cluster, kafka};

/// The result of reading a file. `Debug` does not print the content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CheckedFile {
    Missing,
    Unreadable(String),
    Present { content: FileContent, mode: u32 },
}

pub(crate) struct PropertiesFile {
    pub path: PathBuf,
    /// The keys and values that `init` would write.
    pub wanted: Vec<(String, String)>,
    pub found: CheckedFile,
    /// Findings show no values of such a file.
    pub holds_passwords: bool,
}

/// With a wrong value of one of these, Kafka does not start, or does not join its cluster (KRaftConfigs, QuorumConfig).
const IDENTITY_KEYS: [&str; 6] = [
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "listeners",
    "log.dirs",
    "node.id",
    "process.roles",
];

/// The suffix of the key that configures a listener's engine (KIP-519).
const ENGINE_KEY: &str = ".ssl.engine.factory.class";

/// The logins that admit anybody, that may do so, or that admit nobody.
pub(crate) fn logins(pod: &str, release: KafkaVersion, properties: &ServerProperties) -> Vec<DoctorFinding> {
    let checked = CheckedObject::of_pod(DoctorArea::Files, pod, "server.properties");
    let mut findings = Vec::new();
    for found in cluster::login_findings(Some(release), &properties.values()) {
        let finding = if cluster::OPEN_LOGIN_REASONS.contains(&found.reason) {
            checked.critical(found.reason, found.message)
        } else {
            checked.warning(found.reason, found.message)
        };
        findings.push(finding.with_next(NextCommand::Explain));
    }
    findings
}

/// A finding for each message about a line for records that has no effect.
pub fn dead_lines(messages: impl IntoIterator<Item = String>) -> Vec<DoctorFinding> {
    let checked = CheckedObject::new(DoctorArea::Files, "properties");
    let finding = |message| checked.critical(Reason::PropertiesUnused, message);
    BTreeSet::from_iter(messages).into_iter().map(finding).collect()
}

/// The keys that a dynamic config overrides, and those that the pod's agent applies while Kafka runs.
pub(crate) fn keys_without_pending_restart(version: KafkaVersion, agent: Option<&Snapshot>) -> Vec<String> {
    let Some(snapshot) = agent else { return Vec::new() };
    let mut keys = Vec::from_iter(snapshot.overridden_keys.iter().map(ToString::to_string));
    if snapshot.properties.is_some() {
        let live = cluster::keys_without_restart(version);
        keys.extend(live.filter(|key| snapshot.changed_keys.iter().flatten().all(|pending| pending.as_str() != key)));
    }
    keys
}

pub(crate) fn evaluate(pod: &str, file: &PropertiesFile, without_restart: &[String]) -> Vec<DoctorFinding> {
    let checked = CheckedObject::of_pod(DoctorArea::Files, pod, file.path.display());
    let (content, mode) = match &file.found {
        CheckedFile::Missing => {
            let cause = "the file is missing: `kraftlet init` has not run here, or the folder was emptied";
            return vec![checked.critical(Reason::PropertiesMissing, cause).with_next(NextCommand::Explain)];
        }
        CheckedFile::Unreadable(message) => {
            let cause = format!("the file cannot be read: {message}");
            return vec![checked.unknown(Reason::PropertiesUnreadable, cause).with_next(NextCommand::Explain)];
        }
        CheckedFile::Present { content, mode } => (content, *mode),
    };
    let mut findings = Vec::from_iter(exposed_secret(pod, file.path.display(), mode).filter(|_| file.holds_passwords));
    let current = match kafka::parse_properties(content.bytes()) {
        Ok(current) => current,
        Err(error) => {
            let cause = format!("the next start of Kafka will fail, because the file is invalid: {error}");
            findings.push(checked.critical(Reason::PropertiesInvalid, cause).with_next(NextCommand::Explain));
            return findings;
        }
    };
    let mut differences = cluster::property_differences(&current, &file.wanted);
    differences.retain(|difference| !without_restart.contains(&difference.key));
    if differences.is_empty() {
        return findings;
    }
    let is_engine_added = |one: &&PropertyDifference| one.key.ends_with(ENGINE_KEY) && one.before.is_none();
    let without_engine: Vec<&String> = differences.iter().filter(is_engine_added).map(|one| &one.key).collect();
    if !without_engine.is_empty() {
        let cause =
            "Kafka was started without kraftlet's engine, so these channels keep their certificate until a restart";
        let found = checked.warning(Reason::EngineNotConfigured, cause).with_evidence_lines(without_engine);
        findings.push(found.with_next(NextCommand::Explain));
    }
    let lines = differences.iter().map(|PropertyDifference { key, before, after }| {
        let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "unset".to_owned());
        if file.holds_passwords {
            format!("{key} has changed")
        } else {
            format!("{key} is {}, expected {}", value(before), value(after))
        }
    });
    let cause = "the file differs from what `kraftlet init` would write now: a restart of the pod is pending";
    let reason = difference_reason(differences.iter().map(|one| one.key.as_str()));
    findings.push(checked.warning(reason, cause).with_evidence_lines(lines).with_next(NextCommand::Explain));
    findings
}

/// The reason for properties that differ from those that `init` would write. Some differences keep Kafka from working.
pub(crate) fn difference_reason<'a>(mut keys: impl Iterator<Item = &'a str>) -> Reason {
    if keys.any(|key| IDENTITY_KEYS.contains(&key)) { Reason::PropertiesMismatch } else { Reason::RestartPending }
}

/// The finding if all users have a permission for a file with a key or a password.
pub(crate) fn exposed_secret(pod: &str, file: impl fmt::Display, mode: u32) -> Option<DoctorFinding> {
    let is_accessible_by_others = mode & 0o007 != 0;
    is_accessible_by_others.then(|| {
        CheckedObject::of_pod(DoctorArea::Files, pod, file)
            .critical(Reason::SecretFileExposed, "the file holds a secret, and all users can read it")
            .with_evidence(format_args!("mode {:04o}, expected no permissions for others", mode & 0o7777))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(found: &CheckedFile, holds_passwords: bool, want: &[(&str, &[&str])]) {
        let wanted = [("a", "1"), ("listener.name.client.ssl.engine.factory.class", "C")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        let path = PathBuf::from("/run/kraftlet/server.properties");
        let file = PropertiesFile { path, wanted: wanted.to_vec(), found: found.clone(), holds_passwords };
        let findings = evaluate("demo-0", &file, &[]);
        let got: Vec<(&str, Vec<&str>)> = findings
            .iter()
            .map(|one| (one.reason.as_str(), one.evidence.iter().map(|line| line.as_str()).collect()))
            .collect();
        let want: Vec<(&str, Vec<&str>)> = want.iter().map(|(reason, lines)| (*reason, lines.to_vec())).collect();
        assert_eq!(got, want, "{found:?}");
    }

    fn present_file(text: &str, mode: u32) -> CheckedFile {
        CheckedFile::Present { content: FileContent::new(text.as_bytes()), mode }
    }

    #[test]
    fn changed_file_means_pending_restart() {
        let engine = "listener.name.client.ssl.engine.factory.class";
        check(&present_file(&format!("# x\n{engine} = C\na=1\n"), 0o644), false, &[]);
        check(&CheckedFile::Missing, false, &[("PropertiesMissing", &[])]);
        check(&CheckedFile::Unreadable("no".to_owned()), false, &[("PropertiesUnreadable", &[])]);
        check(&present_file("a=\\u00", 0o644), false, &[("PropertiesInvalid", &[])]);
        check(
            &present_file(&format!("{engine}=C\na=2\nssl.key.password=hunter2\n"), 0o644),
            false,
            &[("RestartPending", &["a is 2, expected 1", "ssl.key.password is <redacted>, expected unset"])],
        );
        check(
            &present_file("a=1\n", 0o644),
            false,
            &[("EngineNotConfigured", &[engine]), ("RestartPending", &[&format!("{engine} is unset, expected C")])],
        );
    }

    #[test]
    fn edited_voters_are_more_than_a_pending_restart() {
        for (keys, want) in [
            (["num.io.threads", "controller.quorum.voters"], "PropertiesMismatch"),
            (["num.io.threads", "listeners.max"], "RestartPending"),
        ] {
            assert_eq!(difference_reason(keys.into_iter()).name(), want);
        }
    }

    #[test]
    fn secrets_file_is_private_and_its_values_hidden() {
        let engine = "listener.name.client.ssl.engine.factory.class";
        check(
            &present_file(&format!("a=hunter2\n{engine}=C\n"), 0o100_644),
            true,
            &[
                ("SecretFileExposed", &["mode 0644, expected no permissions for others"]),
                ("RestartPending", &["a has changed"]),
            ],
        );
        check(&present_file(&format!("a=1\n{engine}=C\n"), 0o100_440), true, &[]);
    }
}
