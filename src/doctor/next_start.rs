//! Reads the inputs of a checked node, and finds what `init` would refuse in its next pod.
//!
//! This file does I/O.

use std::time::SystemTime;

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::node::{CertificateProvisioner, InputArgs, NodeInputs};
use crate::program::CommandError;
use crate::{agent_api, node};

pub(crate) struct NodeSettings {
    /// From the mounted settings. If `init` would refuse them, those that the node was started with.
    pub inputs: NodeInputs,
    /// Where the node's agent serves its status in the pod. Changed settings do not move it.
    pub agent_address: String,
    pub refusals: Vec<DoctorFinding>,
}

/// Fails if the mounted settings are invalid and `init` has never accepted others here.
pub(crate) fn read(args: &InputArgs) -> Result<NodeSettings, CommandError> {
    let accepted = node::accepted_inputs(args);
    let mounted = node::read_inputs(args);
    let needs_other_mounts = match (&mounted, &accepted) {
        (Ok(mounted), Some(accepted)) => node::needs_other_mounts(mounted, &accepted.cluster),
        _ => false,
    };
    let read_for_next_pod = || node::read_for_next_pod(node::read_cluster(&args.settings)?, args);
    let needs_variable = mounted.is_err() && read_for_next_pod().is_ok();
    let mounted = mounted.and_then(|inputs| Ok((refusals(&inputs, accepted.as_ref())?, inputs)));
    let address_of = |inputs: &NodeInputs| agent_api::local_read_address(&inputs.cluster, &inputs.node);
    match (mounted, accepted) {
        (Ok((refusals, inputs)), accepted) => {
            let agent_address = address_of(accepted.as_ref().unwrap_or(&inputs))?;
            Ok(NodeSettings { inputs, agent_address, refusals })
        }
        (Err(error), Some(inputs)) => {
            let settings = CheckedObject::of_pod(DoctorArea::Files, &inputs.node.pod.to_string(), "settings");
            let refusal = if needs_other_mounts || needs_variable {
                let need = if needs_variable { "has a new variable" } else { "mounts a new file" };
                let cause = format!("the next pod will start only if it {need}: {}", error.message());
                settings.warning(Reason::SettingsRefused, cause)
            } else {
                let cause = format!("this pod cannot start again with its current settings: {}", error.message());
                settings.critical(Reason::SettingsRefused, cause)
            };
            let refusal = refusal
                .with_evidence("the other checks use the settings that the pod was started with")
                .with_next(NextCommand::Explain);
            Ok(NodeSettings { agent_address: address_of(&inputs)?, inputs, refusals: vec![refusal] })
        }
        (Err(error), None) => Err(error),
    }
}

/// Fails if a file that the settings name cannot be used. The other checks need these files too.
fn refusals(mounted: &NodeInputs, accepted: Option<&NodeInputs>) -> Result<Vec<DoctorFinding>, CommandError> {
    for certificate in mounted.cluster.certificates_of(&mounted.node) {
        CertificateProvisioner::new(mounted, certificate)?;
    }
    let pod = mounted.node.pod.to_string();
    let storage = CheckedObject::of_pod(DoctorArea::Disk, &pod, "storage");
    let mut findings = Vec::new();
    for refusal in node::storage_refusals(mounted)? {
        let finding = if refusal.is_refusal() {
            storage.critical(refusal.reason, format!("this pod cannot start again: {refusal}"))
        } else {
            storage.warning(refusal.reason, refusal.message)
        };
        findings.push(finding.with_next(NextCommand::Explain));
    }
    let started_with = &accepted.unwrap_or(mounted).cluster;
    let source = CheckedObject::of_pod(DoctorArea::Files, &pod, "mounted certificate");
    for refusal in node::certificate_refusals(mounted, started_with, SystemTime::now()) {
        let cause = format!("this pod cannot start again with its mounted files: {refusal}");
        findings.push(source.critical(Reason::MountedCertificateRefused, cause).with_next(NextCommand::Describe));
    }
    Ok(findings)
}
