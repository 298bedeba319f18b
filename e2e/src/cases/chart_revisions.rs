//! The chart restarts the pods whose `server.properties` change, and keeps the revisions of earlier releases.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use regex::Regex;

use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::Prerequisite;
use crate::machine::kubernetes_programs::KubernetesRelease;
use crate::process::run_command_with_input;
use crate::repository;

/// What the first pod of a pool gets.
struct RenderedPool {
    pod: &'static str,
    revision: String,
    properties: BTreeSet<String>,
}

const HELM: KubernetesRelease = KubernetesRelease::V1_34;

const POOLS: &str = "pools: [{name: c, roles: [controller], nodeIds: {first: 1000}}, {name: b, roles: [broker]}]";

/// Values, and the revisions that the released charts give both pools.
const RELEASED: &[(&str, [&str; 2])] = &[
    ("", ["ff8dbf2475f6", "1fd22d2bdc69"]),
    ("settings: {consumerLagMetrics: true}", ["ff8dbf2475f6", "1fd22d2bdc69"]),
    ("settings: {consumerLagMetrics: false}", ["ff8dbf2475f6", "1fd22d2bdc69"]),
    (
        "settings: {properties: {broker: {num.partitions: 2}}, membership: {brokers: manual}, metadataVersion: '4.3', \
         storage: {logDirs: [/var/lib/kafka/data/a], formatEmptyDiskOf: [events-b-0]}}",
        ["1facb4ec556d", "8445b95efb36"],
    ),
];

/// Values, and the key that may change without a restart.
const CHANGES: &[(&str, Option<&str>)] = &[
    // A running node learns of new voters from the metadata log.
    ("replicas: 5", Some("controller.quorum.bootstrap.servers")),
    // The agents apply it.
    ("settings: {properties: {broker: {min.insync.replicas: 1}}}", Some("min.insync.replicas")),
    ("settings: {properties: {all: {log.retention.hours: 720}}}", Some("log.retention.hours")),
    ("settings: {properties: {all: {num.replica.fetchers: 4}}}", None),
    ("settings: {properties: {broker: {log.cleaner.dedupe.buffer.size: 1073741824}}}", None),
    ("settings: {properties: {controller: {unclean.leader.election.enable: true}}}", None),
    ("replicas: 2", None),
    ("settings: {properties: {all: {num.partitions: 2}}}", None),
    ("settings: {properties: {broker: {num.partitions: 2}}}", None),
    ("settings: {properties: {controller: {num.partitions: 2}}}", None),
    ("settings: {storage: {metadataLogDir: /var/lib/kafka/data/metadata}}", None),
    ("settings: {authorizer: none}", None),
    ("settings: {reload: adminApi}", None),
    ("settings: {clusterDomain: other}", None),
    ("settings: {certificates: {node: {commonName: other}}}", None),
    (
        "settings: {clients: {allow: [{namespace: a, serviceAccount: b}]}, membership: {controllers: manual}, \
         strictProperties: true, storage: {formatEmptyDiskOf: [events-b-0]}, metadataVersion: '4.0', \
         scramUsers: [{name: a, mechanism: SCRAM-SHA-512, passwordFile: /p}], clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw, \
         formed: true, quorum: {initialControllers: [{nodeId: 1000, directoryId: JEXY6aqzQY-32P5TStzaFg}]}}",
        None,
    ),
];

pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/chart-revisions", 1, run);
    vec![case.needs([Prerequisite::Conda(HELM.environment())])]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let helm = HELM.programs(&context.testbed.cache)?.path("helm");
    for (values, want) in RELEASED {
        let found = Vec::from_iter(render(context, &helm, values)?.into_iter().map(|pool| pool.revision));
        context.verify_observed(&format!("{values:?} keeps its revisions"), found == want, found.join(","))?;
    }
    let before = render(context, &helm, "")?;
    for (values, exception) in CHANGES {
        for (old, new) in before.iter().zip(render(context, &helm, values)?) {
            let changed = &old.properties ^ &new.properties;
            let holds = if old.revision == new.revision {
                changed.iter().all(|line| line.split('=').next() == *exception)
            } else {
                !changed.is_empty()
            };
            let claim = format!("{values} restarts {} exactly if its properties need it", old.pod);
            context.verify_observed(&claim, holds, format_args!("{changed:?}"))?;
        }
    }
    Ok(())
}

fn render(context: &CaseContext<'_>, helm: &Path, values: &str) -> Result<Vec<RenderedPool>> {
    let mut helm = Command::new(helm);
    helm.args(["template", "events", "--namespace", "prod", "--kube-version", "1.30.0", "--values", "-"]);
    helm.arg(repository().join("manifests/kafka"));
    let manifests = run_command_with_input(&mut helm, &format!("{POOLS}\n{values}"))?.require_success("helm")?.stdout;
    let revisions = Regex::new(r#"settings-revision: "?(\w+),(\w+)"#)?.captures(&manifests);
    let (_, revisions) = revisions.context("the ConfigMap has no revisions")?.extract::<2>();
    let property = Regex::new(r"(?m)^(?:derived|default|settings \S+) +(\S+=.*)$")?;
    let mut pools = Vec::new();
    for (pod, revision) in ["events-c-0", "events-b-0"].into_iter().zip(revisions) {
        let mut explain = context.testbed.programs()?.command(&["explain", "--settings", "-", "-n", "prod"]);
        let explained = run_command_with_input(explain.args(["--pod-name", pod]), &manifests)?.output();
        let of_server = explained.split("/client.properties").next().unwrap_or_default();
        let properties = BTreeSet::from_iter(property.captures_iter(of_server).map(|found| found[1].to_owned()));
        ensure!(!properties.is_empty(), "explain prints no properties: {explained}");
        pools.push(RenderedPool { pod, revision: revision.to_owned(), properties });
    }
    Ok(pools)
}
