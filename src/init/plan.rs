//! Observes the node, and plans all steps of `init`.
//!
//! Planning writes at most: a missing local CA, but only if nothing is refused; the missing copy of a CA's certificate;
//! the key of a pending request to cert-manager; and notes for the next attempts in this pod.
//!
//! This file does I/O.

use std::path::Path;

use crate::base::disk::DiskStep;
use crate::base::yaml::YamlNode;
use crate::base::{Finding, Reason, disk};
use crate::init::certificates::NodeCertificates;
use crate::init::peers::Peers;
use crate::init::retention::StartRetention;
use crate::init::run_files::FOLDER_MODE;
use crate::init::scram_users::plan_with_scram_users;
use crate::init::{formed_mark, jmx_exporter, outdated_disk, run_files, storage};
use crate::node;
use crate::node::{CheckedCertificate, NodeInputs};
use crate::operations::access;
use crate::operations::recovery::NodeRecovery;
use crate::program::{CommandError, both};
use crate::storage::{DesiredStorage, ObservedStorage, StoragePlan, plan_snapshot_repair};

pub(super) struct InitPlanner<'a> {
    pub inputs: &'a NodeInputs,
    pub settings: &'a YamlNode,
    pub settings_file: &'a Path,
    pub engine_jar: Option<&'a Path>,
    pub jmx_exporter: Option<&'a Path>,
    pub recovery: &'a NodeRecovery,
}

pub(super) struct InitPlan {
    /// All steps, in their order. The other fields describe them.
    pub steps: Vec<DiskStep>,
    pub storage: StoragePlan,
    pub certificates: Vec<CheckedCertificate>,
    pub revocation_notes: Vec<String>,
    pub retention: Option<StartRetention>,
}

struct LogDirs {
    wanted: DesiredStorage,
    found: ObservedStorage,
}

impl InitPlanner<'_> {
    pub(super) fn plan(&self) -> Result<InitPlan, CommandError> {
        let log_dirs = self.observe_log_dirs()?;
        let mut certificates = NodeCertificates::read_existing(self.inputs);
        let checked = self.check_before_requests(&log_dirs);
        if checked.is_err() || certificates.needs_requests() {
            certificates.with_failures(checked)?;
            certificates.request_remote();
        }

        // An empty disk may need queries to the other nodes, and so the certificates.
        let jars_and_storage = both(self.plan_jars(), self.plan_storage(&log_dirs, &certificates));
        let (jar_steps, mut storage) = certificates.with_failures(jars_and_storage)?;
        storage.notes.extend(self.check_outdated_disk(&certificates)?);
        if log_dirs.wanted.roles.is_controller()
            && let Some(step) = plan_snapshot_repair(&log_dirs.wanted.metadata_log_dir)
        {
            let message =
                "the metadata snapshot was repaired: it had lost SCRAM credentials whose deletion would crash Kafka";
            storage.notes.push(Finding::warning(Reason::DeclarationNotApplied, message.to_owned()));
            storage.steps.push(step);
        }
        node::check_first_start(self.inputs, &storage)?;
        node::check_first_trust(self.inputs, &storage, &certificates.checked)?;
        let peers = || self.peers(&certificates);
        let retention = StartRetention::plan(self.inputs, &log_dirs.wanted, &log_dirs.found, &storage, peers)?;

        certificates.create_local_cas()?;
        self.list_steps(certificates.checked, jar_steps, storage, retention)
    }

    fn observe_log_dirs(&self) -> Result<LogDirs, CommandError> {
        let wanted = self.recovery.adjust(node::required_storage(self.inputs)?);
        Ok(LogDirs { found: node::observe_storage(&wanted), wanted })
    }

    /// A request for a certificate cannot be taken back, so it waits for all checks that need none.
    fn check_before_requests(&self, log_dirs: &LogDirs) -> Result<(), CommandError> {
        let jars = self.plan_jars();
        let storage = node::check_without_peers(self.inputs, &log_dirs.wanted, &log_dirs.found);
        let storage = storage.map_err(|error| formed_mark::keep_refusal(error, self.inputs, &log_dirs.wanted));
        let revocations = access::check_revocation_lists(self.inputs, self.settings_file);
        both(jars, both(storage, revocations))?;

        // A recovery has compared all disks, and no node takes its cluster for a new one since.
        if self.recovery.has_recovered() {
            Ok(())
        } else {
            formed_mark::check_other_disks(self.inputs, &log_dirs.wanted)
        }
    }

    /// The steps that copy the SSL engine and the JMX exporter to the run folder.
    fn plan_jars(&self) -> Result<Vec<DiskStep>, CommandError> {
        let exporter = jmx_exporter::copy_steps(self.jmx_exporter, &self.inputs.run_folder)?;
        let mut steps = node::engine_steps(self.inputs, self.engine_jar)?;
        steps.extend(exporter);
        Ok(steps)
    }

    fn plan_storage(&self, log_dirs: &LogDirs, certificates: &NodeCertificates) -> Result<StoragePlan, CommandError> {
        let tls = certificates.controller_tls(self.inputs)?;
        plan_with_scram_users(self.inputs, &log_dirs.wanted, |wanted| {
            storage::plan(self.inputs, wanted, &log_dirs.found, &tls, &certificates.checked)
        })
    }

    /// A disk that has gone back in time may start only if the other nodes have its data. Returns that evidence.
    fn check_outdated_disk(&self, certificates: &NodeCertificates) -> Result<Option<Finding>, CommandError> {
        let Some(cause) = self.recovery.outdated_cause() else { return Ok(None) };
        outdated_disk::check(self.inputs, &self.peers(certificates)?, &cause).map(Some)
    }

    fn peers(&self, certificates: &NodeCertificates) -> Result<Peers, CommandError> {
        Peers::new(self.inputs, &certificates.controller_tls(self.inputs)?, &certificates.checked)
    }

    /// The log directories are formatted last.
    fn list_steps(
        &self,
        certificates: Vec<CheckedCertificate>,
        jar_steps: Vec<DiskStep>,
        storage: StoragePlan,
        retention: Option<StartRetention>,
    ) -> Result<InitPlan, CommandError> {
        let run_folder = &self.inputs.run_folder;
        let mut steps = disk::create_dir_steps(run_folder, FOLDER_MODE);
        steps.extend(disk::create_dir_steps(&run_folder.join("tls"), FOLDER_MODE));

        // A certificate whose leaf is kept has steps too, because its trust anchors may have changed.
        steps.extend(certificates.iter().flat_map(|checked| checked.steps.iter().cloned()));
        steps.extend(jar_steps);

        let bundles = certificates.iter().map(|checked| (checked.name.clone(), checked.bundle.clone())).collect();
        let (revocation_steps, revocation_notes) = access::plan_revocations(self.inputs, self.settings_file, &bundles)?;
        steps.extend(revocation_steps);

        let held = retention.as_ref().and_then(|retention| retention.held.as_ref());
        steps.extend(run_files::file_steps(self.inputs, self.settings, held));
        steps.extend(storage.steps.iter().cloned());
        Ok(InitPlan { steps, storage, certificates, revocation_notes, retention })
    }
}
