//! Applies one commit after the other as a user would, and checks the rules after each attempt of the tool.

use std::mem;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use serde_json::Value;

use crate::cases::kubernetes::from_git::DeliveryTool;
use crate::cases::kubernetes::random_commits::commit::{Commit, ValueChange};
use crate::cases::kubernetes::random_commits::objects::{ReleaseObjects, SETTINGS, contains, nodes};
use crate::cases::kubernetes::random_commits::release::{ChartRelease, ToolResult};
use crate::cases::kubernetes::random_commits::serving_rule::Attempt;
use crate::cases::kubernetes::random_commits::{diff_rule, effect_rule};
use crate::wait;

pub(super) struct CommitHistory<'a, 'b> {
    pub release: ChartRelease<'a, 'b>,
    /// The values before the last commit that was admitted.
    pub former_values: Value,
    /// After that commit, with whose settings all nodes run.
    settled: ReleaseObjects,
    rendered: ReleaseObjects,
    /// After the last attempt.
    stored: ReleaseObjects,
    /// With Helm: the revisions that a commit has replaced, and their values.
    revisions: Vec<(u64, Value)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CommitOutcome {
    Applied,
    AppliedAfterInterruption,
    AppliedAfterDrain,
    RefusedByChart,
    RefusedWhole,
    RevertedHalf,
    /// Helm and Flux do not know the objects that a failed attempt has created. The manual says to delete them.
    RevertedWithLeftovers,
    /// A StatefulSet has taken its part, so the way back needs stages, as after a commit that was applied.
    HalfRolledOut,
    RolledBack,
    RestoredAfterRollback,
}

pub(super) const SERVING_RULE: &str = "a needed node has lost something";
pub(super) const EFFECT_RULE: &str = "a change is ignored";
pub(super) const REVERT_RULE: &str = "a revert does not restore the objects";
const DIFF_RULE: &str = "diff and the webhook differ";
const ROLLBACK_RULE: &str = "a rollback leaves the release unusable";

/// Helm keeps ten revisions, and the rollback adds one.
const MAX_REVISIONS_BACK: u64 = 8;

/// The webhook checks one StatefulSet of a namespace at a time, and Argo CD sends all at once.
const MAX_ATTEMPTS_AFTER_DRAIN: usize = 6;

impl<'a, 'b> CommitHistory<'a, 'b> {
    pub(super) fn install(release: ChartRelease<'a, 'b>) -> Result<Self> {
        // Helm renders the NetworkPolicy of an upgrade differently.
        for _ in 0..2 {
            let result = release.apply()?;
            ensure!(result.is_applied, "the installation fails: {}", result.messages);
        }
        wait::until("the webhook admits a pod", || wait::holds(!release.kafka.list("pods")?.is_empty(), String::new))?;
        let stored = ReleaseObjects::stored(release.kafka)?;
        let former_values = release.git.values.clone();
        Ok(Self {
            rendered: release.render()?,
            release,
            former_values,
            settled: stored.clone(),
            stored,
            revisions: Vec::new(),
        })
    }

    pub(super) fn give_past(&mut self) -> Result<()> {
        self.release.give_past()?;
        self.stored = ReleaseObjects::stored(self.release.kafka)?;
        self.settled = self.stored.clone();
        Ok(())
    }

    /// Returns the outcome and the messages of all attempts. An error begins with the rule that is broken.
    pub(super) fn commit(&mut self, commit: &Commit) -> Result<(CommitOutcome, String)> {
        self.release.kafka.context.note(format_args!("commit {commit}"));
        self.release.agents.give_all_replicas();
        let good_values = self.release.git.values.clone();
        self.release.git.values = commit.applied_to(&good_values);
        let rendered = match self.release.render() {
            Ok(rendered) => rendered,
            Err(error) => {
                self.release.git.values = good_values;
                let error = format!("{error:#}");
                let (_, refusal) = error.split_once("Error: ").with_context(|| error.clone())?;
                check_refusal(commit, refusal)?;
                return Ok((CommitOutcome::RefusedByChart, refusal.to_owned()));
            }
        };
        if self.release.git.tool == DeliveryTool::Helm {
            self.revisions.push((self.release.last_revision()?.0, good_values.clone()));
        }

        let mut outcome = CommitOutcome::Applied;
        let mut result = self.first_attempt(commit, &rendered)?;
        let mut messages = result.messages.clone();
        if is_interrupted(&result) && !commit.is_given_up {
            outcome = CommitOutcome::AppliedAfterInterruption;
            result = self.attempt(&rendered)?;
            messages += &result.messages;
        }
        if waits_for_drain(&result) && !commit.is_given_up {
            outcome = CommitOutcome::AppliedAfterDrain;
            result = self.attempts_after_drain(&rendered)?;
            messages += &result.messages;
        }
        let is_final = !is_interrupted(&result) && !waits_for_drain(&result);
        let diff_verdict = is_final.then(|| diff_rule::check(&self.release, [&self.rendered, &rendered], &result));
        if result.is_applied {
            self.check_effects(commit, &good_values, &rendered, &messages).context(EFFECT_RULE)?;
            self.former_values = good_values;
            self.rendered = rendered;
        } else {
            if is_final {
                check_refusal(commit, &result.messages)?;
            }
            self.release.git.values = good_values;
            outcome = self.revert(&rendered).context(REVERT_RULE)?;
        }
        // This comes last, because a fault in the chart that breaks another rule often breaks this one too.
        diff_verdict.transpose().context(DIFF_RULE)?;
        self.settled = self.stored.clone();
        Ok((outcome, messages))
    }

    /// Rolls back to one of the last revisions. Few commits have no way back, so half of the time one of those comes first.
    pub(super) fn random_rollback(&mut self, random: &mut Rng) -> Result<CommitOutcome> {
        if random.bool() {
            let pointer = "/settings/properties/all/log.retention.hours".to_owned();
            let changes = vec![ValueChange { pointer, value: random.u32(200..100_000).into() }];
            self.commit(&Commit { changes, ..Commit::default() })?;
        }

        let (current, _) = self.release.last_revision()?;
        self.revisions.retain(|(revision, _)| revision + MAX_REVISIONS_BACK >= current);
        let (target, values) =
            random.choice(&self.revisions).cloned().unwrap_or((current, self.release.git.values.clone()));
        self.roll_back(current, target, values).context(ROLLBACK_RULE)
    }

    /// The fourth rule.
    fn roll_back(&mut self, current: u64, target: u64, values: Value) -> Result<CommitOutcome> {
        self.release.agents.give_all_replicas();
        let result = self.release.shell(&format!("helm rollback events {target}"))?;
        let (_, status) = self.release.last_revision()?;
        ensure!(!status.starts_with("pending"), "it is {status}: {}", result.messages);

        self.stored = ReleaseObjects::stored(self.release.kafka)?;
        let has_same_settings = self.stored.get(SETTINGS)["data"] == self.settled.get(SETTINGS)["data"];
        let outcome = if !result.is_applied && has_same_settings {
            self.release.shell(&format!("helm rollback events {current} --no-hooks"))?;
            self.stored = ReleaseObjects::stored(self.release.kafka)?;
            let changed = self.changed_objects();
            ensure!(changed.is_empty(), "{}", changed.join("\n"));
            CommitOutcome::RestoredAfterRollback
        } else {
            self.former_values = mem::replace(&mut self.release.git.values, values);
            self.rendered = self.release.render()?;
            CommitOutcome::RolledBack
        };

        let next = self.attempts_after_drain(&self.rendered.clone())?;
        ensure!(next.is_applied, "the next upgrade fails: {}", next.messages);

        // Helm forgets what a failed rollback has not deleted.
        for key in self.stored.0.keys().filter(|key| !self.rendered.0.contains_key(*key)) {
            wait::until("the leftover is deleted", || self.release.kafka.kubectl(&["delete", key]))?;
        }
        self.stored = ReleaseObjects::stored(self.release.kafka)?;
        self.settled = self.stored.clone();
        Ok(outcome)
    }

    fn first_attempt(&mut self, commit: &Commit, rendered: &ReleaseObjects) -> Result<ToolResult> {
        let Some(resource) = &commit.interrupted_at else { return self.attempt(rendered) };
        self.release.interrupt_at(Some(resource))?;
        let result = self.attempt(rendered);
        self.release.interrupt_at(None)?;
        result
    }

    fn attempt(&mut self, rendered: &ReleaseObjects) -> Result<ToolResult> {
        let result = self.release.apply()?;
        self.stored = ReleaseObjects::stored(self.release.kafka)?;
        let drained = &self.release.agents.drained();
        Attempt { before: &self.settled, now: &self.stored, rendered, drained }
            .check_serving()
            .context(SERVING_RULE)?;
        Ok(result)
    }

    fn attempts_after_drain(&mut self, rendered: &ReleaseObjects) -> Result<ToolResult> {
        self.drain()?;
        let mut result = self.attempt(rendered)?;
        for _ in 1..MAX_ATTEMPTS_AFTER_DRAIN {
            if waits_for_drain(&result) {
                result = self.attempt(rendered)?;
            }
        }
        ensure!(!waits_for_drain(&result), "the commit is still refused after the drain: {}", result.messages);
        Ok(result)
    }

    /// Agents drain only the nodes that have left the stored settings.
    fn drain(&self) -> Result<()> {
        let kept = Vec::from_iter(nodes(&self.stored.settings()?).into_iter().map(|(_, pod)| pod));
        self.release.agents.drain_all_but(&kept);
        Ok(())
    }

    fn check_effects(
        &mut self,
        commit: &Commit,
        before: &Value,
        rendered: &ReleaseObjects,
        warnings: &str,
    ) -> Result<()> {
        for key in rendered.0.keys().chain(self.stored.0.keys()) {
            let mut wanted = rendered.get(key).clone();
            ensure!(!wanted.is_null(), "{key} is not deleted");
            if key.starts_with("NetworkPolicy/") && self.release.git.tool == DeliveryTool::Helm {
                wanted["metadata"]["annotations"].take();
            }
            ensure!(contains(self.stored.get(key), &wanted), "{key} is {}; want {wanted}", self.stored.content(key));
        }
        if commit.is_revert {
            return Ok(());
        }
        // Every change of a cluster with external names gets these warnings.
        let is_usual = |line: &str| line.contains("the signer refuses") || line.contains("denies all clients");
        let mut warnings = String::from_iter(warnings.lines().filter(|line| !is_usual(line)));
        warnings += &effect_rule::known_as_unused(&self.settled);
        let values = self.release.git.values.clone();
        for (index, change) in commit.changes.iter().enumerate() {
            self.release.git.values = commit.without(index).applied_to(before);
            let is_overwritten = self.release.git.values == values;
            // If the chart refuses the other changes alone, this one has the effect that it does not.
            let without = if commit.changes.len() == 1 {
                self.rendered.clone()
            } else {
                self.release.render().unwrap_or_default()
            };
            ensure!(
                is_overwritten
                    || effect_rule::has_effect(change, rendered, &without)
                    || effect_rule::is_dormant(change, &values)
                    || effect_rule::is_named(change, &warnings),
                "{} has no effect, and no warning names it: {warnings}",
                change.pointer
            );
        }
        self.release.git.values = values;
        Ok(())
    }

    /// The third rule. `refused` are the rendered objects of the commit.
    fn revert(&mut self, refused: &ReleaseObjects) -> Result<CommitOutcome> {
        let mut outcome =
            if self.changed_objects().is_empty() { CommitOutcome::RefusedWhole } else { CommitOutcome::RevertedHalf };
        let were_settings_admitted = self.stored.get(SETTINGS)["data"] == refused.get(SETTINGS)["data"];
        let mut sets = self.stored.0.iter().filter(|(key, _)| key.starts_with("StatefulSet/"));
        let has_begun_rollout = sets.any(|(key, set)| set["spec"] != self.settled.get(key)["spec"]);
        let rendered = self.rendered.clone();
        let mut result = self.attempt(&rendered)?;
        if waits_for_drain(&result) {
            result = self.attempts_after_drain(&rendered)?;
        }
        if has_begun_rollout && result.messages.contains("settings.kraftlet.dev") {
            return Ok(CommitOutcome::HalfRolledOut);
        }
        ensure!(result.is_applied, "the revert is refused: {}", result.messages);
        let leftovers = Vec::from_iter(self.stored.0.keys().filter(|key| !self.settled.0.contains_key(*key)));
        if !leftovers.is_empty() && were_settings_admitted && self.release.git.tool != DeliveryTool::Argo {
            outcome = CommitOutcome::RevertedWithLeftovers;
            self.drain()?;
            for key in leftovers {
                wait::until("the leftover is deleted", || self.release.kafka.kubectl(&["delete", key]))?;
            }
            self.stored = ReleaseObjects::stored(self.release.kafka)?;
        }
        let changed = self.changed_objects();
        ensure!(changed.is_empty(), "{}", changed.join("\n"));
        Ok(outcome)
    }

    fn changed_objects(&self) -> Vec<String> {
        let added = self.stored.0.keys().filter(|key| !self.settled.0.contains_key(*key));
        let keys = self.settled.0.keys().chain(added);
        let changed = keys.filter(|key| self.settled.content(key) != self.stored.content(key));
        changed
            .map(|key| format!("{key} was {}, and is {}", self.settled.content(key), self.stored.content(key)))
            .collect()
    }
}

fn check_refusal(commit: &Commit, refusal: &str) -> Result<()> {
    let refusal = &String::from_iter(refusal.lines().filter(|line| !line.contains("Warning: ")));
    let is_named = commit.changes.iter().any(|change| effect_rule::is_named(change, refusal));
    let is_crash = refusal.contains("executing \"") || refusal.contains("YAML parse error");
    ensure!(is_named && !is_crash, "{EFFECT_RULE}: the refusal names no changed key: {refusal}");
    Ok(())
}

fn is_interrupted(result: &ToolResult) -> bool {
    result.messages.contains("the commit is interrupted")
}

/// Flux reports the same as a warning of its dry run.
fn waits_for_drain(result: &ToolResult) -> bool {
    result.messages.lines().any(|line| line.contains("denied the request") && line.contains(" yet: "))
}
