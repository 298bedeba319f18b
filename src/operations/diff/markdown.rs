//! The report as Markdown, which reads well in a terminal and as a comment on a pull request.

use std::fmt::Display;

use crate::cluster::{UNKNOWN_VALUE, readable_value};
use crate::operations::diff::report::{
    ClusterDiff, DiffReport, IrreversibleChange, PermissionDiff, PoolDiff, PropertyDiff, Restart, TopicAction,
    TopicDiff, ValueDiff,
};

impl DiffReport {
    pub fn markdown(&self) -> String {
        Vec::from_iter(self.clusters.iter().map(cluster)).join("\n")
    }
}

fn cluster(diff: &ClusterDiff) -> String {
    let sections = [
        section("Cannot be undone", diff.irreversible.iter().map(irreversible)),
        section("Loses all access", diff.locked_out.iter().map(code)),
        section("Refused", diff.refusals.iter().map(|refusal| refusal.reason.with_message(&refusal.message))),
        section("Topics", diff.topics.iter().map(topic)),
        section("Permissions", diff.permissions.iter().map(permissions)),
        section("Properties", diff.properties.iter().map(property)),
        section("Other settings", diff.other_settings.iter().map(step)),
        section("Pools", diff.pools.iter().map(pool)),
        section("Warnings", diff.warnings.iter().cloned()),
        section("Not known without the cluster", diff.unknown.iter().cloned()),
    ]
    .concat();
    let place =
        if diff.namespace.is_empty() { String::new() } else { format!(" in namespace {}", code(&diff.namespace)) };
    let body = if sections.is_empty() { "\nNothing changes in Kafka.\n" } else { &sections };
    format!("## Kafka cluster {}{place}\n{body}", code(&diff.name)).replace(UNKNOWN_VALUE, "(valueFrom)")
}

/// Empty without items. The manifests may come from anybody, so no control character reaches a terminal.
fn section(title: &str, items: impl Iterator<Item = String>) -> String {
    let list = String::from_iter(items.map(|item| format!("- {}\n", item.replace(char::is_control, " "))));
    if list.is_empty() { list } else { format!("\n### {title}\n\n{list}") }
}

fn code(text: impl Display) -> String {
    format!("`{}`", text.to_string().replace('`', "'"))
}

fn irreversible(change: &IrreversibleChange) -> String {
    let state = match &change.approval {
        _ if change.approved => "**Approved.**".to_owned(),
        Some(entry) => format!("**Held back** until you add this entry to `approvals`: {}", code(entry)),
        None => "**Held back** until you add an approval with the pool's real values, which `kubectl kraftlet explain` shows".to_owned(),
    };
    format!("{}: {}. {state}", code(&change.resource), change.description)
}

fn topic(TopicDiff { name, change, values }: &TopicDiff) -> String {
    let name = code(name);
    let initial = |value: &ValueDiff| format!(", {} {}", value.key, readable(&value.key, value.to.as_deref()));
    match change {
        TopicAction::Created => format!("{name} is created{}", String::from_iter(values.iter().map(initial))),
        TopicAction::Changed => format!("{name} changes: {}", Vec::from_iter(values.iter().map(step)).join(", ")),
        TopicAction::NoLongerManaged => format!("{name} is no longer managed. It keeps its records and its configs"),
    }
}

fn permissions(PermissionDiff { principal, gains, loses }: &PermissionDiff) -> String {
    let lists = [("can now", gains), ("can no longer", loses)].into_iter().filter(|(_, list)| !list.is_empty());
    let parts = lists.map(|(verb, list)| format!("{verb} {}", Vec::from_iter(list.iter().map(code)).join(", ")));
    format!("{} {}", code(principal), Vec::from_iter(parts).join(", and "))
}

fn property(PropertyDiff { value, live, pools }: &PropertyDiff) -> String {
    let way = if *live { "applied without a restart" } else { "applied at the next restart" };
    format!("{} in {}: {way}", step(value), Vec::from_iter(pools.iter().map(code)).join(", "))
}

fn pool(PoolDiff { name, replicas_before, replicas_after, restart }: &PoolDiff) -> String {
    let verb = if replicas_after > replicas_before { "grows" } else { "shrinks" };
    let size = (replicas_before != replicas_after)
        .then(|| format!("{verb} from {replicas_before} to {replicas_after} running nodes"));
    let restart = match restart {
        Restart::None => None,
        Restart::Automatic => Some("restarts, one pod at a time".to_owned()),
        Restart::Manual => Some("needs a restart with `kubectl kraftlet restart`".to_owned()),
    };
    format!("{} {}", code(name), Vec::from_iter(size.into_iter().chain(restart)).join(", and "))
}

fn step(ValueDiff { key, from, to }: &ValueDiff) -> String {
    // Rounding may hide the difference.
    let unit_of = if readable(key, from.as_deref()) == readable(key, to.as_deref()) { "" } else { key };
    format!("{key} from {} to {}", readable(unit_of, from.as_deref()), readable(unit_of, to.as_deref()))
}

fn readable(key: &str, value: Option<&str>) -> String {
    // Elsewhere, a negative number has other meanings than no limit.
    let is_special = |value: &str| value.starts_with('-') && (value != "-1" || !key.contains("retention"));
    let has_unit = [".ms", ".minutes", ".hours", ".bytes"].iter().any(|unit| key.ends_with(unit));
    match value {
        None => "the default".to_owned(),
        Some(value) if has_unit && !is_special(value) => code(readable_value(key, value)),
        Some(value) => code(value),
    }
}
