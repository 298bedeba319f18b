//! Takes one step after the other. After each, all nodes restart, and a person follows the advice of a refusal.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, bail, ensure};
use kraftlet::cluster::ClusterIdentity;
use serde_json::{Value, json};

use crate::cases::kubernetes::random_commits::commit::{Commit, ValueChange};
use crate::cases::kubernetes::random_commits::life::advice::{AdviceShell, BACKUP_FILE};
use crate::cases::kubernetes::random_commits::life::copy::{ClusterCopy, StartedCluster, list_cas};
use crate::cases::kubernetes::random_commits::life::kubelet::{KubeletStandIn, PreparedPod};
use crate::cases::kubernetes::random_commits::life::rules::{
    ADVICE_RULE, COST_RULE, EMPTY_RULE, LifeChecker, RESTORE_RULE,
};
use crate::cases::kubernetes::random_commits::life::step::{LifeStep, RestoredPart, Subset};
use crate::cases::kubernetes::random_commits::life::{advice, rules};
use crate::cases::kubernetes::random_commits::objects::{ReleaseObjects, nodes, text};
use crate::cases::kubernetes::random_commits::release::ChartRelease;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::velero;
use crate::wait;

pub(super) struct LifeHistory<'a, 'b> {
    pub release: ChartRelease<'a, 'b>,
    /// One for each id and CA that has run, the latest first.
    pub copies: Vec<ClusterCopy>,
    pub advised_commands: Vec<String>,
    kafka: &'a KafkaPods<'b>,
    kubelet: KubeletStandIn<'a, 'b>,
    shell: AdviceShell<'a, 'b>,
    checker: LifeChecker,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LifeOutcome {
    /// An object that the pods need is missing, or the cluster is stopped.
    NoPods,
    Started,
    /// The way out is `replace`, which needs a Kafka that runs.
    MixedDisks,
}

enum StartAttempt {
    NoPods,
    Started(StartedCluster),
    /// The first refusal, and the ids on the disks that are formatted.
    Refused {
        refusal: String,
        cluster_ids: BTreeSet<String>,
    },
}

/// The id, the place of the CA, the CA itself, its age, and a new start.
const MAX_COMMANDS: usize = 5;

impl<'a, 'b> LifeHistory<'a, 'b> {
    /// Installs a new cluster.
    pub(super) fn begin(release: ChartRelease<'a, 'b>) -> Result<Self> {
        let kafka = release.kafka;
        kafka.kubectl(&["delete", "configmap", "kraftlet-state"])?;
        let mut history = Self {
            release,
            copies: Vec::new(),
            advised_commands: Vec::new(),
            kafka,
            kubelet: KubeletStandIn::new(kafka)?,
            shell: AdviceShell::new(kafka)?,
            checker: LifeChecker::default(),
        };
        ensure!(history.take(&LifeStep::Install)? == LifeOutcome::Started, "a new cluster does not start");
        Ok(history)
    }

    /// A cluster that has had another CA, has the fields of other tools, and has been stopped with them.
    pub(super) fn give_past(&mut self) -> Result<()> {
        self.take(&LifeStep::RotateCa)?;
        self.release.give_past()?;
        for is_stopped in [true, false] {
            let change = ValueChange { pointer: "/stopped".to_owned(), value: json!(is_stopped) };
            self.take(&LifeStep::Commit(Commit { changes: vec![change], ..Commit::default() }))?;
        }
        self.release.give_past()
    }

    /// An error has the rule that is broken.
    pub(super) fn take(&mut self, step: &LifeStep) -> Result<LifeOutcome> {
        self.kafka.context.note(format_args!("STEP {step:?}"));
        match step {
            LifeStep::Commit(commit) => {
                let claims = self.lasting_claims()?;
                self.release.git.values = commit.applied_to(&self.release.git.values);
                self.install()?;
                ensure!(claims.is_subset(&self.lasting_claims()?), COST_RULE);
            }
            LifeStep::Uninstall => self.uninstall()?,
            LifeStep::Install => self.install()?,
            LifeStep::ReinstallWithoutValues => return self.reinstall_without_values(),
            LifeStep::EmptyOneDisk(number) => return self.empty_one_disk(*number),
            LifeStep::RotateCa => return self.rotate_ca(),
            LifeStep::RestoreEarlierCas => {
                self.delete(&list_cas(self.kafka)?)?;
                let copy = &self.copies[1 % self.copies.len()];
                copy.restore(self.kafka, &copy.cas)?;
            }
            LifeStep::Delete(subset) => {
                self.delete(&subset.of([velero::back_up(self.kafka)?, list_cas(self.kafka)?].concat()))?;
            }
            LifeStep::DeleteNamespace { with_cas } => self.delete_namespace(*with_cas)?,
            LifeStep::RestoreSome { age, subset } => {
                let copy = &self.copies[age % self.copies.len()];
                copy.restore(self.kafka, &subset.of([copy.objects.clone(), copy.cas.clone()].concat()))?;
            }
            LifeStep::RestoreAll { loses_cas, parts } => {
                self.delete_namespace(*loses_cas)?;
                return self.restore_all(parts).context(RESTORE_RULE);
            }
        }
        self.start_as_advised()
    }

    fn reinstall_without_values(&mut self) -> Result<LifeOutcome> {
        let for_ever = "log.retention.hours: -1";
        self.write_property(for_ever)?;
        self.take(&LifeStep::Install)?;
        self.uninstall()?;

        self.release.git.values["settings"]["properties"] = json!({});
        self.take(&LifeStep::Install)?;
        // The first start has updated the note of the retention, and this one reads it.
        let outcome = self.start_as_advised()?;
        self.write_property(for_ever)?;
        Ok(outcome)
    }

    /// No Kafka runs that could copy the replicas, so the disk gets its files back afterwards.
    fn empty_one_disk(&mut self, number: usize) -> Result<LifeOutcome> {
        let outcome = self.start_as_advised()?;
        if outcome != LifeOutcome::Started {
            return Ok(outcome);
        }
        let mut brokers = self.expected_pods()?;
        brokers.retain(|pod| !pod.contains("controller"));
        let disk = self.kubelet.prepare(&brokers)?.swap_remove(number % brokers.len()).disk;
        let files = disk.read()?;

        self.kafka.kubectl(&["delete", "pods", "--all"])?;
        disk.replace_files(&Default::default())?;
        self.start()?;
        ensure!(disk.read()?.is_empty(), EMPTY_RULE);

        disk.replace_files(&files)?;
        self.start_as_advised()
    }

    fn write_property(&mut self, line: &str) -> Result<()> {
        let (key, value) = line.split_once(": ").context("the line has no value")?;
        self.release.git.values["settings"]["properties"]["all"][key] = json!(value);
        Ok(())
    }

    /// Ends each stage by its annotation, because `rotate-ca` needs nodes that run.
    fn rotate_ca(&mut self) -> Result<LifeOutcome> {
        let outcome = self.start_as_advised()?;
        if outcome != LifeOutcome::Started {
            return Ok(outcome);
        }

        let old = self.copies[0].cluster.trust_anchors.clone();
        self.checker.forget_keys(&list_cas(self.kafka)?);
        self.checker.is_ca_ordered = true;

        let secret = format!("secret/{}.events", self.kafka.namespace);
        let kubectl = |words: &[&str]| self.kafka.cluster.kubectl(&[words, &["-n", "kraftlet-ca"]].concat());
        let await_annotation = |name: &str, is_set: bool| {
            wait::until("the signer takes its step", || {
                let found = kubectl(&["get", &secret, "-o", "jsonpath={.metadata.annotations}"])?;
                wait::holds(found.contains(name) == is_set, || found)
            })
        };
        kubectl(&["annotate", &secret, "kraftlet.dev/rotate=now"])?;
        for stage in ["kraftlet.dev/next-trusted-since", "kraftlet.dev/old-until"] {
            await_annotation(stage, true)?;
            kubectl(&["annotate", &secret, "--overwrite", &format!("{stage}=2000-01-01T00:00:00Z")])?;
            await_annotation(stage, false)?;
        }

        let outcome = self.start_as_advised()?;
        self.checker.rotations.push([old, self.copies[0].cluster.trust_anchors.clone()]);
        Ok(outcome)
    }

    fn restore_all(&mut self, parts: &[RestoredPart]) -> Result<LifeOutcome> {
        let copy = self.copies[0].clone();
        self.release.git.values = copy.values.clone();
        for part in parts {
            let objects = match part {
                RestoredPart::Git => self.install().map(|()| Vec::new())?,
                RestoredPart::Velero => copy.objects.clone(),
                RestoredPart::Disks => Subset::Named(&["PersistentVolumeClaim"]).of(copy.objects.clone()),
                RestoredPart::Cas => copy.cas.clone(),
                RestoredPart::State => Subset::Named(&["ConfigMap/kraftlet-state"]).of(copy.objects.clone()),
            };
            let refusals = copy.restore(self.kafka, &objects)?;
            ensure!(refusals.is_empty(), refusals);
            self.start()?;
        }
        let outcome = self.start_as_advised()?;
        let found = &self.copies[0].cluster;
        ensure!(outcome == LifeOutcome::Started && *found == copy.cluster, "{outcome:?}: {found:?}");
        Ok(outcome)
    }

    fn install(&mut self) -> Result<()> {
        let mut result = self.release.apply()?;
        let mut tried = BTreeSet::new();
        while !result.is_applied {
            let command = advice::commands(&result.messages).into_iter().find(|command| !tried.contains(*command));
            let command = command.with_context(|| format!("{ADVICE_RULE}: {}", result.messages))?;
            self.run_advised(command, &[])?;
            tried.insert(command.to_owned());
            result = self.release.apply()?;
        }
        Ok(())
    }

    /// The tool first takes over the objects that a restore has brought without its records.
    fn uninstall(&mut self) -> Result<()> {
        self.install()?;
        self.release.uninstall()?;
        self.kafka.kubectl(&["delete", "pods", "--all"]).map(drop)
    }

    /// The webhook may keep an object that a node needs.
    fn delete(&mut self, objects: &[Value]) -> Result<()> {
        self.checker.forget_keys(objects);
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let finished = self.kafka.cluster.kubectl_with(&["delete", "--wait=false", "-f", "-"], &list.to_string())?;
        self.kafka.context.note(finished.output());
        // Only claims have a finalizer. kubectl can wait without end for one that its StatefulSet has created again.
        wait::until("no claim is being deleted", || {
            let times = self.kafka.kubectl(&["get", "pvc", "-o", "jsonpath={.items[*].metadata.deletionTimestamp}"])?;
            wait::holds(times.trim().is_empty(), || times)
        })
    }

    fn delete_namespace(&mut self, with_cas: bool) -> Result<()> {
        self.kafka.cluster.kubectl(&["delete", "namespace", &self.kafka.namespace, "--timeout=5m"])?;
        if with_cas {
            self.delete(&list_cas(self.kafka)?)?;
        }
        self.kafka.cluster.kubectl(&["create", "namespace", &self.kafka.namespace]).map(drop)
    }

    fn start_as_advised(&mut self) -> Result<LifeOutcome> {
        let mut refusals = Vec::new();
        while refusals.len() <= MAX_COMMANDS {
            self.kafka.kubectl(&["delete", "pods", "--all"])?;
            match self.start()? {
                StartAttempt::NoPods => return Ok(LifeOutcome::NoPods),
                StartAttempt::Started(cluster) => {
                    self.copies.retain(|copy| copy.cluster != cluster);
                    self.copies.insert(0, ClusterCopy::take(self.kafka, cluster, self.release.git.values.clone())?);
                    return Ok(LifeOutcome::Started);
                }
                StartAttempt::Refused { refusal, cluster_ids } => {
                    ensure!(!refusals.contains(&refusal), "{ADVICE_RULE}: {refusal}");
                    if !self.follow_advice(&refusal, &cluster_ids)? {
                        return Ok(LifeOutcome::MixedDisks);
                    }
                    refusals.push(refusal);
                }
            }
        }
        bail!("{ADVICE_RULE}: {}", refusals.concat())
    }

    /// Runs the first command whose condition holds. Returns `false` if that is `replace`.
    fn follow_advice(&mut self, refusal: &str, cluster_ids: &BTreeSet<String>) -> Result<bool> {
        let backup = self.copies.iter().find(|copy| cluster_ids.len() == 1 && cluster_ids.contains(&copy.cluster.id));
        let backup = backup.map(|copy| copy.cas.clone()).unwrap_or_default();
        let mut commands = advice::commands(refusal);
        if backup.is_empty() {
            commands.retain(|command| !command.contains(BACKUP_FILE));
        }
        let is_replace = |command: &&str| command.contains("kraftlet replace");
        let command = commands.first().with_context(|| format!("{ADVICE_RULE}: it has no command: {refusal}"))?;
        if is_replace(command) || (cluster_ids.len() > 1 && commands.iter().any(is_replace)) {
            return Ok(false);
        }
        self.checker.is_ca_ordered |= command.contains("replace-ca");
        if command.contains("ca-revision") {
            self.checker.rotations.clear();
        }
        // These pods do not run, so `doctor` could not read their disks. If all are empty, it prints this command.
        let removal = command.replace("kraftlet doctor", "kraftlet remove --confirm").replace("--cluster ", "");
        if removal.contains("kraftlet remove") {
            self.uninstall()?;
            self.checker.forget_keys(&list_cas(self.kafka)?);
            self.run_advised(&removal, &[])?;
            self.install()?;
        } else {
            self.run_advised(command, &backup)?;
        }
        Ok(true)
    }

    fn run_advised(&mut self, command: &str, backup: &[Value]) -> Result<()> {
        self.advised_commands.push(command.to_owned());
        let claims = self.lasting_claims()?;
        let anchors = self.published_anchors()?;
        self.shell.run(command, backup).context(ADVICE_RULE)?;

        let is_removal = command.contains("kraftlet remove");
        ensure!(is_removal || claims.is_subset(&self.lasting_claims()?), "{COST_RULE}: {command}");

        // The rules on CAs judge what a command about a CA has done.
        let is_about_ca = is_removal || ["kraftlet-ca", "kraftlet-trust"].iter().any(|name| command.contains(name));
        ensure!(is_about_ca || anchors.is_empty() || anchors == self.published_anchors()?, "{COST_RULE}: {command}");
        Ok(())
    }

    /// The uids of the claims that are neither being deleted nor have an owner with which they would be.
    fn lasting_claims(&self) -> Result<BTreeSet<String>> {
        let mut claims = self.kafka.list("pvc")?;
        claims.retain(|claim| {
            ["deletionTimestamp", "ownerReferences"].iter().all(|key| claim["metadata"][key].is_null())
        });
        Ok(claims.iter().map(|claim| claim["metadata"]["uid"].to_string()).collect())
    }

    fn published_anchors(&self) -> Result<String> {
        self.kafka.kubectl(&[
            "get",
            "configmap",
            "kraftlet-trust",
            "--ignore-not-found",
            r"-o=jsonpath={.data.events\.crt}",
        ])
    }

    /// Runs `init` of each pod once. If all succeed, the cluster forms.
    fn start(&mut self) -> Result<StartAttempt> {
        let pods = self.kubelet.prepare(&self.expected_pods()?)?;
        let results = pods.iter().map(|pod| self.start_node(pod)).collect::<Result<Vec<_>>>()?;
        self.checker.check_keys(&list_cas(self.kafka)?, &self.shell.saved_text()?)?;
        let mut started = match results.into_iter().collect::<Result<Vec<_>, String>>() {
            Ok(started) => started,
            Err(refusal) => {
                let cluster_ids = pods.iter().filter_map(|pod| pod.disk.cluster_id().ok()).collect();
                return Ok(StartAttempt::Refused { refusal, cluster_ids });
            }
        };
        let Some(cluster) = started.pop() else { return Ok(StartAttempt::NoPods) };
        ensure!(started.iter().all(|node| *node == cluster), "the nodes have different ids or CAs");
        pods.iter().try_for_each(|pod| pod.disk.write_records())?;
        // The webhook does this when an agent reports a leader.
        let identity = ClusterIdentity::of_formed_cluster(cluster.id.parse()?).encode();
        let patch = json!({"data": {"events.identity.json": identity}}).to_string();
        self.kafka.kubectl(&["patch", "configmap", "kraftlet-state", "-p", &patch])?;
        Ok(StartAttempt::Started(cluster))
    }

    /// The inner error is the refusal of `init`.
    fn start_node(&mut self, pod: &PreparedPod) -> Result<Result<StartedCluster, String>> {
        let before = pod.disk.read()?;
        let result = self.kubelet.run_init(pod)?;
        rules::check_disk(&before, &pod.disk.read()?, result.is_ok())?;
        match result {
            Ok(trust_anchors) => {
                rules::check_retention(&pod.disk.0.join("has-kept-for-ever"), &pod.server_properties()?)?;
                let node = StartedCluster { id: pod.disk.cluster_id()?, trust_anchors };
                let witness = pod.disk.0.join("last-trust-anchors");
                self.checker.check_not_retired(&node, &fs::read_to_string(&witness).unwrap_or_default())?;
                fs::write(witness, &node.trust_anchors)?;
                self.checker.check_ca(&node).map(|()| Ok(node))
            }
            Err(refusal) => Ok(Err(refusal)),
        }
    }

    /// Empty unless all nodes can have a pod.
    fn expected_pods(&self) -> Result<Vec<String>> {
        let stored = ReleaseObjects::stored(self.kafka)?;
        let settings = stored.settings().unwrap_or_default();
        let nodes = nodes(&settings);
        let is_running = |pool: &Value| {
            stored.get(&format!("StatefulSet/{}", text(&pool["statefulSet"])))["spec"]["replicas"] == pool["replicas"]
        };
        if stored.get("ServiceAccount/events").is_null() || !nodes.iter().all(|(pool, _)| is_running(pool)) {
            return Ok(Vec::new());
        }
        Ok(nodes.into_iter().map(|(_, pod)| pod).collect())
    }
}
