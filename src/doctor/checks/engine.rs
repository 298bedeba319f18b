//! Checks kraftlet's engine in Kafka: whether its jar belongs to this release, and whether it has loaded the
//! installed certificates.

use std::path::Path;

use crate::base::disk::FileContent;
use crate::base::reporting::rfc3339;
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::certificates::CertificateBundle;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::doctor::checks::properties::CheckedFile;
use crate::reload::EngineState;

/// The states that the engines of a node have reported; `None` if there is no report.
pub(crate) type EngineReport = Result<Option<Vec<EngineState>>, ReportedError>;

/// Checks the jar at `path`. `image` is the jar of this kraftlet release, if it can be read.
pub(crate) fn evaluate_jar(
    pod: &str,
    path: &Path,
    found: &CheckedFile,
    image: Option<&FileContent>,
) -> Option<DoctorFinding> {
    let jar = CheckedObject::of_pod(DoctorArea::Engine, pod, path.display());
    let found = match found {
        CheckedFile::Missing => jar
            .critical(Reason::EngineJarMissing, "the engine's jar is missing, and Kafka cannot start again without it"),
        CheckedFile::Unreadable(message) => {
            jar.unknown(Reason::EngineJarUnreadable, format_args!("the engine's jar cannot be read: {message}"))
        }
        CheckedFile::Present { content, .. } if image.is_some_and(|image| image != content) => {
            let cause = "the engine's jar belongs to a different kraftlet release: a restart of the pod is pending";
            jar.warning(Reason::EngineJarMismatch, cause)
        }
        CheckedFile::Present { .. } => return None,
    };
    Some(found.with_next(NextCommand::Explain))
}

/// Checks what the engines of a running Kafka have loaded. `installed` has their listeners, with their certificates.
pub(crate) fn evaluate_loaded(
    pod: &str,
    installed: &[(&str, &CertificateBundle)],
    report: &EngineReport,
) -> Vec<DoctorFinding> {
    let all_engines = CheckedObject::of_pod(DoctorArea::Engine, pod, "engine");
    let states = match report {
        _ if installed.is_empty() => return Vec::new(),
        Ok(Some(states)) => states,
        Ok(None) => {
            let cause = "Kafka is running, but its engines have written no report: the jar is not on the class path, \
                         or Kafka cannot write the report";
            return vec![all_engines.critical(Reason::EngineReportMissing, cause).with_next(NextCommand::Explain)];
        }
        Err(error) => {
            let cause = format!("the engine's report cannot be read: {}", error_chain(error));
            return vec![all_engines.unknown(error.reason(), cause)];
        }
    };
    let mut findings = Vec::new();
    for (listener, bundle) in installed {
        let engine = CheckedObject::of_pod(DoctorArea::Engine, pod, format_args!("engine of listener {listener}"));
        let states: Vec<_> = states.iter().filter(|state| state.listener.eq_ignore_ascii_case(listener)).collect();
        if states.is_empty() {
            let cause = "Kafka is running, but this engine has not reported since Kafka started";
            findings.push(engine.critical(Reason::EngineReportMissing, cause).with_next(NextCommand::Status));
        }
        for state in states.into_iter().filter(|state| !state.has_loaded(bundle)) {
            let loaded = state.leaf.map_or_else(|| "none".to_owned(), |leaf| leaf.short());
            let (at, leaf) = (rfc3339(state.at), bundle.leaf().fingerprint().short());
            let found = match &state.error {
                Some(error) => {
                    let cause =
                        format!("the engine rejects the installed files and keeps using the old files: {error}");
                    engine.critical(Reason::EngineStoresRejected, cause)
                }
                None => engine.warning(
                    Reason::EngineStoresOutdated,
                    "the engine has not loaded the installed certificate and trust anchors",
                ),
            };
            let evidence =
                format!("the engine loaded certificate {loaded} at {at:.0}; certificate {leaf} is installed");
            findings.push(found.with_evidence(evidence).with_next(NextCommand::Renew));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::pki::{Fingerprint, testing};
    use crate::reload::{EngineUsage, StoreFingerprint};

    #[test]
    fn jar_must_exist_and_match() {
        let here = |bytes: &[u8]| CheckedFile::Present { content: FileContent::new(bytes), mode: 0o644 };
        let image = FileContent::new(*b"jar");
        for (found, image, want) in [
            (here(b"jar"), Some(&image), None),
            (here(b"old"), None, None),
            (here(b"old"), Some(&image), Some("EngineJarMismatch")),
            (CheckedFile::Missing, Some(&image), Some("EngineJarMissing")),
            (CheckedFile::Unreadable("no".to_owned()), None, Some("EngineJarUnreadable")),
        ] {
            let got = evaluate_jar("demo-0", Path::new("ssl-engine.jar"), &found, image);
            assert_eq!(got.as_ref().map(|one| one.reason.as_str()), want, "{found:?}");
        }
    }

    #[test]
    fn engine_must_load_installed_files() {
        let ca = testing::root("ca");
        let leaf = ca.sign(testing::leaf_params("node", &["kafka-0"]));
        let bundle = CertificateBundle::new(leaf.private_key(), leaf.certificate, Vec::new(), [ca.certificate]);
        let installed = [("CLIENT", &bundle)];
        let (new, old) = (bundle.leaf().fingerprint(), Fingerprint::of(b"old"));
        let trust = StoreFingerprint::of_trust(bundle.anchors()).unwrap().fingerprint;
        let state = |listener: &str, leaf, trust, error: Option<&str>| EngineState {
            listener: listener.to_owned(),
            usage: EngineUsage::Server,
            instances: 1,
            leaf: Some(leaf),
            trust: Some(trust),
            at: SystemTime::UNIX_EPOCH,
            error: error.map(str::to_owned),
        };
        let good = state("client", new, trust, None);
        let here = |states| Ok(Some(states));
        for (report, want) in [
            (here(vec![good.clone()]), vec![]),
            (here(vec![good.clone(), state("internal", old, trust, None)]), vec![]),
            (here(vec![]), vec!["EngineReportMissing"]),
            (here(vec![good.clone(), state("client", old, trust, None)]), vec!["EngineStoresOutdated"]),
            (here(vec![state("client", new, old, None)]), vec!["EngineStoresOutdated"]),
            (here(vec![state("client", old, trust, Some("no key"))]), vec!["EngineStoresRejected"]),
            (Ok(None), vec!["EngineReportMissing"]),
            (Err(ReportedError::new(Reason::EngineReportInvalid, "line 1")), vec!["EngineReportInvalid"]),
        ] {
            let found = evaluate_loaded("demo-0", &installed, &report);
            let got: Vec<&str> = found.iter().map(|one| one.reason.as_str()).collect();
            assert_eq!(got, want, "{report:?}");
        }
        assert!(evaluate_loaded("demo-0", &[], &Ok(None)).is_empty());
    }
}
