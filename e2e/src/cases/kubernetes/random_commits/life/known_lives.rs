//! Steps that must need certain commands, and faults that the checker must notice.

use anyhow::Result;
use serde_json::json;

use crate::cases::kubernetes::random_commits::life::history::{LifeHistory, LifeOutcome};
use crate::cases::kubernetes::random_commits::life::rules::{
    CA_RULE, KEY_RULE, ORIGIN_FILE, RETENTION_RULE, RETIRED_RULE,
};
use crate::cases::kubernetes::random_commits::life::step::RestoredPart::{Cas, Disks, Git, State, Velero};
use crate::cases::kubernetes::random_commits::life::step::{LifeStep, RestoredPart, Subset};
use crate::cases::retention::RETENTION_NOTE;

pub(super) fn regressions(history: &mut LifeHistory<'_, '_>) -> Result<()> {
    let lives: [(&str, LifeStep, &[&str]); 9] = [
        ("after a crash with one empty disk", LifeStep::EmptyOneDisk(0), &[]),
        ("after a rotation", LifeStep::RotateCa, &[]),
        ("with the retired CA", LifeStep::RestoreEarlierCas, &["ca-revision"]),
        ("without the state", restore(false, &[Disks, Git]), &["patch configmap"]),
        ("with the CAs last", restore(true, &[State, Git, Disks, Cas]), &[]),
        ("by Velero", restore(true, &[Velero, Cas]), &[]),
        ("after a new cluster", restore(true, &[Git, Disks, Cas]), &["patch configmap", "delete secret", "create -f"]),
        ("without claims", LifeStep::Delete(Subset::Named(&["PersistentVolumeClaim"])), &["kraftlet remove"]),
        (
            "without claims and CA",
            LifeStep::Delete(Subset::Named(&["PersistentVolumeClaim", "Secret/commits-"])),
            &["replace-ca", "kraftlet remove"],
        ),
    ];
    for (name, step, want) in lives {
        let outcome = history.take(&step)?;
        let commands = std::mem::take(&mut history.advised_commands);
        let are_wanted =
            commands.len() == want.len() && commands.iter().zip(want).all(|(one, part)| one.contains(part));
        history.release.kafka.context.verify_observed(
            &format!("a start {name} takes the commands {want:?}"),
            outcome == LifeOutcome::Started && are_wanted,
            format_args!("{outcome:?} {commands:?}"),
        )?;
    }
    Ok(())
}

/// The history cannot be continued afterwards.
pub(super) fn negative_controls(history: &mut LifeHistory<'_, '_>) -> Result<()> {
    let kafka = history.release.kafka;
    kafka.cluster.kubectl(&["delete", "secret", "-n", "kraftlet-ca", &format!("{}.events", kafka.namespace)])?;
    expect_violation(history, &LifeStep::Install, KEY_RULE)?;
    remove_notes(history);
    expect_violation(history, &restore(true, &[State, Disks, Git, Cas]), CA_RULE)
}

/// Only the disks are newer than the CAs. Without their notes, the checker must notice the retired CA.
pub(super) fn old_backups(history: &mut LifeHistory<'_, '_>) -> Result<()> {
    let lose_all_but_disks = |history: &mut LifeHistory<'_, '_>| {
        history.take(&LifeStep::RotateCa)?;
        let disks = history.copies.remove(0).disks;
        history.copies[0].disks = disks;
        anyhow::Ok(())
    };
    let step = restore(true, &[Cas, State, Disks, Git]);

    lose_all_but_disks(history)?;
    history.take(&step)?;
    let commands = history.advised_commands.join("; ");
    history.release.kafka.context.verify_observed(
        "the old CA needs a confirmation",
        commands.contains("ca-revision"),
        &commands,
    )?;

    lose_all_but_disks(history)?;
    remove_notes(history);
    expect_violation(history, &step, RETIRED_RULE)
}

/// The disks keep their retention. Without their notes, the checker must notice the shorter one.
pub(super) fn forgotten_values(history: &mut LifeHistory<'_, '_>) -> Result<()> {
    let outcome = history.take(&LifeStep::ReinstallWithoutValues)?;
    let lines = &history.advised_commands;
    history.release.kafka.context.verify_observed(
        "a reinstallation without values starts, and needs no command",
        outcome == LifeOutcome::Started && lines.is_empty(),
        format_args!("{outcome:?} {lines:?}"),
    )?;

    let copy = &mut history.copies[0];
    copy.values["settings"]["properties"] = json!({});
    for files in copy.disks.values_mut() {
        files.retain(|path, _| !path.ends_with(RETENTION_NOTE));
    }
    expect_violation(history, &restore(false, &[State, Disks, Git]), RETENTION_RULE)
}

fn remove_notes(history: &mut LifeHistory<'_, '_>) {
    for files in history.copies[0].disks.values_mut() {
        files.retain(|path, _| !path.ends_with(ORIGIN_FILE));
    }
}

fn expect_violation(history: &mut LifeHistory<'_, '_>, step: &LifeStep, rule: &str) -> Result<()> {
    let found = history.take(step).err().map(|error| format!("{error:#}")).unwrap_or_default();
    history.release.kafka.context.verify_observed(&format!("after a fault, {rule}"), found.contains(rule), &found)
}

fn restore(loses_cas: bool, parts: &[RestoredPart]) -> LifeStep {
    LifeStep::RestoreAll { loses_cas, parts: parts.to_vec() }
}
