//! All tests from outside the crate. They are one binary, so that it is linked only once.
#![allow(clippy::disallowed_methods, reason = "tests make and break files as they like")]

#[cfg(test)]
mod support;
#[cfg(test)]
mod formation_record;
mod formed_mark;
mod from_git;
mod allowed_urls;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod check;
#[cfg(test)]
mod describe_quorum;
#[cfg(test)]
mod reload;
#[cfg(test)]
mod program;
mod empty_disk;
#[cfg(test)]
mod ways_out;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod property_checks;
#[cfg(test)]
mod saved_files;
mod scram_users;
#[cfg(test)]
mod newer_kafka;
#[cfg(test)]
mod doctor;
#[cfg(test)]
mod certificates;
#[cfg(test)]
mod commit_order;
#[cfg(test)]
mod corporate_pki;
#[cfg(test)]
mod storage;
#[cfg(test)]
mod recovery;
#[cfg(test)]
mod recover_quorum;
#[cfg(test)]
mod replace;
#[cfg(test)]
mod health;
#[cfg(test)]
mod inject;
#[cfg(test)]
mod manifest_forms;
#[cfg(test)]
mod life;
#[cfg(test)]
mod manifest_checks;
#[cfg(test)]
mod diff;
#[cfg(test)]
mod webhook;
#[cfg(test)]
mod disruptions;
#[cfg(test)]
mod manifests;
#[cfg(test)]
mod namespace_guard;
#[cfg(test)]
mod pasted_commands;
#[cfg(test)]
mod platforms;
#[cfg(test)]
mod probes;
#[cfg(test)]
mod other_releases;
#[cfg(test)]
mod releases;
#[cfg(test)]
mod renewal;
#[cfg(test)]
mod restart;
#[cfg(test)]
mod revocation;
#[cfg(test)]
mod state;
#[cfg(test)]
mod marked_secrets;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod racks;
#[cfg(test)]
mod readme;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod attach;
#[cfg(test)]
mod attached_pods;
#[cfg(test)]
mod adopt;
#[cfg(test)]
mod conversion;
mod conversion_scripts;
#[cfg(test)]
mod first_format;
#[cfg(test)]
mod unknown;
#[cfg(test)]
mod page;
#[cfg(test)]
mod monitoring;
#[cfg(test)]
mod migration;
#[cfg(test)]
mod api_client;
#[cfg(test)]
mod signer;
#[cfg(test)]
mod signer_cas;
#[cfg(test)]
mod client_sidecar;
#[cfg(test)]
mod client_injection;
#[cfg(test)]
mod rotate_ca;
#[cfg(test)]
mod cert_manager;
#[cfg(test)]
mod external_certificate;
#[cfg(test)]
mod events;
#[cfg(test)]
mod kubectl;
#[cfg(test)]
mod doctor_pods;
#[cfg(test)]
mod settings_changes;
mod declarations;
mod dead_lines;
mod approvals;
#[cfg(test)]
mod retention_at_start;
mod property_changes;
#[cfg(test)]
mod sidecar;
#[cfg(test)]
mod next_start;
#[cfg(test)]
mod watching;
#[cfg(test)]
mod engine_jar;
#[cfg(test)]
mod reinjection;
