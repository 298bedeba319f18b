//! Steps that must need certain commands, and faults that the checker must notice.

use anyhow::Result;

use crate::cases::kubernetes::random_commits::life::history::{LifeHistory, LifeOutcome};
use crate::cases::kubernetes::random_commits::life::rules::{CA_RULE, KEY_RULE};
use crate::cases::kubernetes::random_commits::life::step::RestoredPart::{Cas, Disks, Git, State, Velero};
use crate::cases::kubernetes::random_commits::life::step::{LifeStep, RestoredPart, Subset};

pub(super) fn regressions(history: &mut LifeHistory<'_, '_>) -> Result<()> {
    let lives: [(&str, LifeStep, &[&str]); 6] = [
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
    for files in history.copies[0].disks.values_mut() {
        files.retain(|path, _| !path.ends_with("kraftlet-origin.json"));
    }
    expect_violation(history, &restore(true, &[State, Disks, Git, Cas]), CA_RULE)
}

fn expect_violation(history: &mut LifeHistory<'_, '_>, step: &LifeStep, rule: &str) -> Result<()> {
    let found = history.take(step).err().map(|error| format!("{error:#}")).unwrap_or_default();
    history.release.kafka.context.verify_observed(&format!("after a fault, {rule}"), found.contains(rule), &found)
}

fn restore(loses_cas: bool, parts: &[RestoredPart]) -> LifeStep {
    LifeStep::RestoreAll { loses_cas, parts: parts.to_vec() }
}
