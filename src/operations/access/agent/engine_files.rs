//! Reads the engine's reports of its clients and of its revocations. Kafka can write anything into these files.
//!
//! This file does I/O.

use std::path::Path;
use std::time::Duration;

use crate::base::disk::SymlinkHandling;
use crate::base::{Reason, ReportedError, disk};
use crate::clients::{EngineClients, MAX_CLIENTS_BYTES, PresentedCertificate};
use crate::cluster;
use crate::operations::access::revocation_report::EngineRevocations;

const CLIENTS_FILE: &str = "clients.json";
const REVOCATIONS_FILE: &str = "revoked.json";

/// The engine writes its clients at least every ten seconds (`NodeAccess.MAX_REPORT_NANOS`).
const MAX_AGE: Duration = Duration::from_secs(30);

/// `leaves` are the installed ones of this node.
pub(super) fn read_clients(
    run_folder: &Path,
    leaves: Vec<PresentedCertificate>,
) -> Result<EngineClients, ReportedError> {
    EngineClients::parse(&read(run_folder, CLIENTS_FILE)?, leaves)
}

pub(super) fn read_revocations(run_folder: &Path) -> Result<EngineRevocations, ReportedError> {
    EngineRevocations::parse(&read(run_folder, REVOCATIONS_FILE)?)
}

fn read(run_folder: &Path, name: &str) -> Result<Vec<u8>, ReportedError> {
    check_engine_runs(run_folder)?;
    let path = cluster::report_folder(run_folder).join(name);
    let mut bytes = disk::read(&path, SymlinkHandling::Refuse, MAX_CLIENTS_BYTES as u64).map_err(|error| {
        ReportedError::retryable(Reason::EngineReportUnreadable, format!("cannot read {}", path.display()))
            .with_source(&error)
    })?;
    // The report has no secrets, and wiping megabytes takes time.
    Ok(std::mem::take(&mut *bytes))
}

/// The files of a Kafka that has ended remain, and prove nothing about the next one.
fn check_engine_runs(run_folder: &Path) -> Result<(), ReportedError> {
    let clients = cluster::report_folder(run_folder).join(CLIENTS_FILE);
    match clients.symlink_metadata().and_then(|metadata| metadata.modified()) {
        // A time in the future means that the clock was set back.
        Ok(written_at) if written_at.elapsed().unwrap_or_else(|ahead| ahead.duration()) <= MAX_AGE => Ok(()),
        Ok(_) | Err(_) => {
            let message = "Kafka is not running, or its SSL engine has not reported for 30 s; wait until Kafka has \
                           started, or check its log";
            Err(ReportedError::retryable(Reason::EngineReportMissing, message))
        }
    }
}
