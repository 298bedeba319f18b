//! Rollbacks that fail, with Helm 3 and 4. Each takes the next step that its refusal or "Undo a change" names.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cases::kubernetes::from_git::DeliveryTool;
use crate::cases::kubernetes::random_commits::agents::AgentStandIn;
use crate::cases::kubernetes::random_commits::commit::merge;
use crate::cases::kubernetes::random_commits::objects::{ReleaseObjects, SETTINGS};
use crate::cases::kubernetes::random_commits::release::ChartRelease;
use crate::kubernetes::kafka::KafkaPods;
use crate::manual::{code_blocks, read_page};
use crate::wait;

struct HelmRelease<'a, 'b> {
    release: ChartRelease<'a, 'b>,
    is_helm_3: bool,
}

const BAD_OPTION: &str = "-XX:+NoSuchOption";

pub(super) fn run(kafka: &mut KafkaPods<'_>, agents: &AgentStandIn) -> Result<()> {
    for is_helm_3 in [true, false] {
        let mut release = ChartRelease::new(kafka, agents, DeliveryTool::Helm, &[])?;
        if is_helm_3 {
            release.git.helm = release.kafka.cluster.node.programs.path("helm");
        }

        let mut helm = HelmRelease { release, is_helm_3 };
        helm.upgrade(&json!({}))?;
        helm.across_retention_and_restart()?;
        helm.across_scale_up()?;
        helm.across_stages()?;
        helm.without_webhook()?;
    }
    Ok(())
}

impl HelmRelease<'_, '_> {
    /// The agents keep the longer retention, so the webhook has nothing to refuse.
    fn across_retention_and_restart(&mut self) -> Result<()> {
        let lines = json!({"log.retention.hours": 720, "log.cleanup.policy": "compact,delete", "num.io.threads": 9});
        let good = self.bad_upgrade(json!({"settings": {"properties": {"all": lines}}}))?;
        let rollback = self.release.shell(&format!("helm rollback events {good}"))?;
        let context = self.release.kafka.context;
        context.verify_observed("the first rollback succeeds", rollback.is_applied, rollback.messages)?;
        let spec = self.stored()?.get("StatefulSet/events")["spec"].to_string();
        context.verify("it removes the bad variable", !spec.contains(BAD_OPTION))
    }

    fn across_scale_up(&mut self) -> Result<()> {
        let metrics = json!({"jmx": true, "podMonitor": {"enabled": true}});
        let good = self.bad_upgrade(json!({"replicas": 4, "metrics": metrics}))?;
        self.release.agents.give_all_replicas();
        self.refused_rollback(good, "a helm rollback must name its revision, and keep it with --history-max 0")?;

        // Each attempt adds a revision, and by default Helm keeps ten.
        let rollback = format!("helm rollback events {good} --history-max 0");
        for _ in 0..10 {
            ensure!(!self.release.shell(&rollback)?.is_applied, "a broker with replicas is removed");
        }

        self.release.agents.drain_all_but(&["events-0", "events-1", "events-2"].map(str::to_owned));
        self.repeat(&rollback)?;
        self.delete_added_pod_monitor(good + 1)
    }

    fn delete_added_pod_monitor(&self, bad_revision: u64) -> Result<()> {
        let section = read_page("reference/gitops.md#Objects that a failed rollback leaves")?;
        let recipe = code_blocks(&section).first().context("the section has no commands")?.code;
        let recipe = recipe.replace("--revision 3", &format!("--revision {bad_revision}"));

        let kafka = self.release.kafka;
        let kubectl = kafka.cluster.node.programs.path("kubectl");
        let result = self.release.shell(&format!(
            r#"hash -p {kubectl:?} kubectl; left=$({recipe}); echo "found: $left"
            test "$left" = podmonitor.monitoring.coreos.com/events && kubectl delete -n "$HELM_NAMESPACE" "$left""#
        ))?;
        kafka.context.verify_observed("the manual finds the added object", result.is_applied, result.messages)
    }

    /// The clients have moved to another port in two stages. The Role has gained a rule, and the release an object.
    fn across_stages(&mut self) -> Result<()> {
        let first = self.upgrade(&json!({}))?;
        self.upgrade(&json!({"extraListeners": [{"name": "MOVED", "port": 9192, "for": ["clients"]}]}))?;
        self.release.git.values["settings"]["listeners"].as_array_mut().context("no listeners")?.pop();
        let metrics = json!({"jmx": true, "podMonitor": {"enabled": true}});
        let current = self.upgrade(&json!({"settings": {"agent": {"events": true}}, "metrics": metrics}))?;
        let before = self.stored()?;

        let refusal = self.refused_rollback(first, "stages")?;
        let changed = self.changed_since(&before)?;
        let is_partial = ["NetworkPolicy/events", "Role/events"].iter().all(|key| changed.contains(key));
        ensure!(is_partial && !changed.contains(SETTINGS), "the refused rollback has changed {changed}");

        self.restore(&refusal, current)?;
        let changed = self.changed_since(&before)?;
        self.release.kafka.context.verify_observed(
            "the printed command restores all objects",
            changed.is_empty(),
            changed,
        )
    }

    fn without_webhook(&mut self) -> Result<()> {
        let kafka = self.release.kafka;
        let good = self.bad_upgrade(json!({"settings": {"properties": {"all": {"num.io.threads": 9}}}}))?;
        kafka.scale_to_zero("webhook")?;
        self.refused_rollback(good, "failed calling webhook")?;

        kafka.scale_up("webhook")?;
        self.repeat(&format!("helm rollback events {good}"))
    }

    /// Returns the new revision.
    fn upgrade(&mut self, change: &Value) -> Result<u64> {
        merge(&mut self.release.git.values, change);
        let result = self.release.apply()?;
        ensure!(result.is_applied, "the upgrade with {change} fails: {}", result.messages);
        Ok(self.release.last_revision()?.0)
    }

    /// Applies the change together with a bad variable. Returns the revision before it, whose values stay in git.
    fn bad_upgrade(&mut self, mut change: Value) -> Result<u64> {
        let good = self.upgrade(&json!({}))?;
        let values = self.release.git.values.clone();
        change["env"] = json!([{"name": "JAVA_TOOL_OPTIONS", "value": BAD_OPTION}]);
        self.upgrade(&change)?;
        self.release.git.values = values;
        Ok(good)
    }

    fn refused_rollback(&self, revision: u64, want: &str) -> Result<String> {
        let refusal = self.release.shell(&format!("helm rollback events {revision}"))?.messages;
        let (_, status) = self.release.last_revision()?;
        let claim = format!("the rollback fails with {want:?}, and does not lock the release");
        self.release.kafka.context.verify_observed(&claim, status == "failed" && refusal.contains(want), status)?;
        Ok(refusal)
    }

    /// Repeats a command until it succeeds. Helm 3 keeps the bad variable then, unless it gets `--force`.
    fn repeat(&self, line: &str) -> Result<()> {
        let keeps_option = |line: &str| {
            wait::until(line, || {
                self.release.shell(line).and_then(|end| wait::holds(end.is_applied, || end.messages))
            })?;
            anyhow::Ok(self.stored()?.get("StatefulSet/events")["spec"].to_string().contains(BAD_OPTION))
        };

        let context = self.release.kafka.context;
        context.verify("only Helm 3 keeps the bad variable", keeps_option(line)? == self.is_helm_3)?;
        if self.is_helm_3 {
            context.verify("--force removes it", !keeps_option(&format!("{line} --force"))?)?;
        }
        Ok(())
    }

    /// Helm 3 fails once if the revision has an object that the failed one lacks.
    fn restore(&self, refusal: &str, revision: u64) -> Result<()> {
        let line = printed_command(refusal)?.replace("REVISION", &revision.to_string());
        let mut result = self.release.shell(&line)?;
        if self.is_helm_3 && result.messages.contains("with the name") {
            result = self.release.shell(&line)?;
        }
        self.release.kafka.context.verify_observed(&format!("`{line}` succeeds"), result.is_applied, result.messages)
    }

    fn changed_since(&self, before: &ReleaseObjects) -> Result<String> {
        let now = self.stored()?;
        Ok(Vec::from_iter(before.0.keys().filter(|key| before.content(key) != now.content(key)).cloned()).join(" "))
    }

    fn stored(&self) -> Result<ReleaseObjects> {
        ReleaseObjects::stored(self.release.kafka)
    }
}

/// The last one, because the lines of Helm's log have it with escapes.
fn printed_command(refusal: &str) -> Result<&str> {
    refusal.rsplit('`').nth(1).with_context(|| format!("no command in {refusal}"))
}
