//! What the checker remembers of a life, and its rules on CAs and disks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::cases::kubernetes::random_commits::life::copy::StartedCluster;
use crate::cases::kubernetes::random_commits::life::disks::DiskFiles;
use crate::cases::kubernetes::random_commits::objects::text;
use crate::cases::retention::RETENTION_NOTE;

pub(super) const KEY_RULE: &str = "the key of a CA is lost";
pub(super) const DISK_RULE: &str = "init has changed a disk";
pub(super) const CA_RULE: &str = "a cluster has got another CA without an order";
pub(super) const RETIRED_RULE: &str = "a disk has returned to a retired CA without a confirmation";
pub(super) const RESTORE_RULE: &str = "a complete restore does not give the former cluster";
pub(super) const COST_RULE: &str = "a step has cost a disk or the trust anchors";
pub(super) const RETENTION_RULE: &str = "a broker has started with a shorter retention";
pub(super) const EMPTY_RULE: &str = "a broker has started with an empty disk while all others were down";
pub(super) const ADVICE_RULE: &str = "the advice does not lead out of a refusal";

pub(super) const ORIGIN_FILE: &str = "kraftlet-origin.json";

#[derive(Default)]
pub(super) struct LifeChecker {
    /// Those that no person has deleted.
    keys: BTreeSet<String>,
    /// The trust anchors with which each id has run.
    anchors: BTreeMap<String, BTreeSet<String>>,
    /// Whether a person has ordered a CA, with which no node has started yet.
    pub is_ca_ordered: bool,
    /// The trust anchors before and after each rotation. A confirmation clears them.
    pub rotations: Vec<[String; 2]>,
}

impl LifeChecker {
    /// `saved` is the text of the files that advised commands have written.
    pub(super) fn check_keys(&mut self, cas: &[Value], saved: &str) -> Result<()> {
        let former = std::mem::replace(&mut self.keys, keys(cas));
        ensure!(former.difference(&self.keys).all(|key| saved.contains(key)), KEY_RULE);
        Ok(())
    }

    /// For the Secrets that a person deletes.
    pub(super) fn forget_keys(&mut self, deleted: &[Value]) {
        self.keys = &self.keys - &keys(deleted);
    }

    /// `former` are the trust anchors with which the disk of the node has last run.
    pub(super) fn check_not_retired(&self, node: &StartedCluster, former: &str) -> Result<()> {
        ensure!(!self.rotations.iter().any(|[old, new]| *old == node.trust_anchors && new == former), RETIRED_RULE);
        Ok(())
    }

    pub(super) fn check_ca(&mut self, node: &StartedCluster) -> Result<()> {
        let is_ordered = std::mem::take(&mut self.is_ca_ordered);
        let known = self.anchors.entry(node.id.clone()).or_default();
        ensure!(known.is_empty() || known.contains(&node.trust_anchors) || is_ordered, CA_RULE);
        known.insert(node.trust_anchors.clone());
        Ok(())
    }
}

/// `init` may only add files and update its notes, and only if it succeeds.
/// A format would give `meta.properties` another directory id.
pub(super) fn check_disk(before: &DiskFiles, after: &DiskFiles, has_succeeded: bool) -> Result<()> {
    let is_note =
        |path: &Path| [ORIGIN_FILE, "kraftlet-disks.json", RETENTION_NOTE].iter().any(|note| path.ends_with(note));
    let changed = before.iter().find(|(path, content)| !is_note(path) && after.get(*path) != Some(content));
    ensure!(changed.is_none(), "{DISK_RULE}: {:?}", changed.map(|(path, _)| path));
    ensure!(has_succeeded || before == after, "{DISK_RULE}, although it has refused");
    Ok(())
}

/// `witness` is a file on the node's disk, and `properties` are those with which its Kafka would start.
pub(super) fn check_retention(witness: &Path, properties: &str) -> Result<()> {
    if properties.contains("\nprocess.roles=controller\n") {
        return Ok(());
    }
    if properties.contains("\nlog.retention.hours=-1\n") || properties.contains("\nlog.retention.ms=-1\n") {
        return Ok(fs::write(witness, "")?);
    }
    ensure!(!witness.exists(), RETENTION_RULE);
    Ok(())
}

fn keys(secrets: &[Value]) -> BTreeSet<String> {
    let entries = secrets.iter().filter_map(|secret| secret["data"].as_object()).flatten();
    entries.filter(|(name, _)| name.ends_with(".key")).map(|(_, key)| text(key).to_owned()).collect()
}
