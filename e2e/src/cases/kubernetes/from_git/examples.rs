//! The examples in `manifests/examples` under the real controllers of a tool, and the steps that both tools get.
//!
//! Only the address of the repository, the images and the sizes differ from the examples.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use regex::Regex;
use serde_json::{Value, json};

use crate::cases::kubernetes::from_git::delivery::{COMMIT_DEADLINE, CommitTarget, Delivery};
use crate::cases::kubernetes::from_git::git_server::{GIT_URL, GitServer};
use crate::cases::kubernetes::from_git::repository::initial_values;
use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::images::KRAFTLET_IMAGE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::{create_volume, create_volumes};
use crate::kubernetes::{KAFKA_VERSION, SYSTEM_NAMESPACE};
use crate::manual::{code_blocks, read_page};
use crate::process::ChildProcess;
use crate::{repository, wait};

/// What differs between Flux and Argo CD. A `release` is `kraftlet` or `events`.
pub(super) trait Controllers {
    /// In `manifests/examples`.
    const EXAMPLES: &str;

    /// The file that the example reads the values of the cluster from.
    const VALUES_FILE: &str;

    fn processes(&self) -> &[ChildProcess];

    /// Makes the tool fetch the repository now, as the webhook of a git server does.
    fn refresh(&self, kafka: &KafkaPods<'_>) -> Result<()>;

    /// The inner error is the tool's message about its failure. The outer one is its state while it has no result.
    fn result(&self, kafka: &KafkaPods<'_>, release: &str, commit: &str) -> Result<Result<()>>;

    /// Makes the tool apply both releases although they have not changed, and waits for its success.
    fn sync_again(&self, kafka: &KafkaPods<'_>, round: &str) -> Result<()>;
}

pub(super) struct ServedRepository<C> {
    pub values: Value,
    pub server: GitServer,
    pub controllers: C,
    /// The commit to which the example pins kraftlet's chart.
    pub pinned: String,
}

pub(super) type RealDelivery<'a, 'b, C> = Delivery<'a, 'b, ServedRepository<C>>;

/// The tag that the examples name, for the image that they name.
const RELEASE_TAG: &str = concat!("v", env!("CARGO_PKG_VERSION"));

impl<C: Controllers> ServedRepository<C> {
    /// Changes `kafka` to the namespace of the examples. Applies none of them.
    pub(super) fn new(kafka: &mut KafkaPods<'_>, controllers: C) -> Result<Self> {
        "kafka".clone_into(&mut kafka.namespace);
        create_volumes(kafka)?;
        create_volume(kafka, "events-3")?;

        let values = initial_values(kafka, KAFKA_VERSION);
        let mut git = Self { values, server: GitServer::start(kafka)?, controllers, pinned: String::new() };
        git.pinned = git.commit()?;
        git.server.tag(RELEASE_TAG)?;
        Ok(git)
    }

    /// The text of `kraftlet.yaml` or `events.yaml`.
    pub(super) fn example(release: &str) -> Result<String> {
        let file = repository().join(format!("manifests/examples/{}/{release}.yaml", C::EXAMPLES));
        Ok(fs::read_to_string(file)?)
    }

    /// Applies the example with kraftlet's chart, and waits for the tool's success.
    pub(super) fn install_kraftlet(&self, kafka: &KafkaPods<'_>) -> Result<()> {
        apply_example(kafka, &Self::example("kraftlet")?)?;
        self.wait_for_result(kafka, "kraftlet", &self.pinned)??;
        let rollout = ["-n", SYSTEM_NAMESPACE, "rollout", "status", "deployment", "--timeout=300s"];
        kafka.cluster.kubectl(&rollout).map(drop)
    }

    /// Commits the values and all other changes, and returns the id of the commit.
    pub(super) fn commit(&self) -> Result<String> {
        self.server.write(C::VALUES_FILE, &self.values.to_string())?;
        self.server.commit()
    }

    /// Waits for nothing.
    pub(super) fn push(&self, kafka: &KafkaPods<'_>) -> Result<String> {
        let commit = self.commit()?;
        self.controllers.refresh(kafka)?;
        Ok(commit)
    }

    fn wait_for_result(&self, kafka: &KafkaPods<'_>, release: &str, commit: &str) -> Result<Result<()>> {
        let result = wait::poll(COMMIT_DEADLINE, &format!("the tool has a result for {release} at {commit}"), || {
            self.controllers.processes().iter().try_for_each(ChildProcess::check_running)?;
            Ok(self.controllers.result(kafka, release, commit))
        })?;
        let text = result.as_ref().map_or_else(ToString::to_string, |()| "applied".to_owned());
        kafka.context.note(format_args!("{release} at {commit:.12}: {text}"));
        Ok(result)
    }
}

impl<C: Controllers> CommitTarget for ServedRepository<C> {
    fn values_mut(&mut self) -> &mut Value {
        &mut self.values
    }

    /// The tool repeats a failed attempt by itself, so a further call returns its latest result.
    fn attempt(&self, kafka: &KafkaPods<'_>) -> Result<Result<()>> {
        self.wait_for_result(kafka, "events", &self.push(kafka)?)
    }
}

/// Starts a controller beside the control plane, as an administrator.
pub(super) fn start_controller(kafka: &KafkaPods<'_>, name: &str, command: &mut Command) -> Result<ChildProcess> {
    let node = &kafka.cluster.node;
    let temporary = kafka.context.folder.join(name);
    fs::create_dir_all(&temporary)?;
    command.env("KUBECONFIG", node.kubeconfig("admin")).env("HOME", &temporary).env("TMPDIR", &temporary);
    ChildProcess::start(name, command, &node.folder.join(format!("log/{name}.log")))
}

pub(super) fn install_definitions(kafka: &KafkaPods<'_>, folder: &Path) -> Result<()> {
    kafka.cluster.kubectl(&["create", "-f", &folder.display().to_string()])?;

    // `kubectl wait` fails at once for a definition that has no conditions yet.
    let established = ["wait", "crd", "--all", "--for=condition=Established"];
    wait::until("the definitions are established", || kafka.cluster.kubectl(&established)).map(drop)
}

/// Applies an example with the address of the git server, and with the image of the tests.
pub(super) fn apply_example(kafka: &KafkaPods<'_>, example: &str) -> Result<()> {
    let (name, tag) = KRAFTLET_IMAGE.split_once(':').context("the image has no tag")?;
    let image = json!({"repository": name, "tag": tag, "pullPolicy": "Never"}).to_string();
    let text = example.replace("https://git.example.com/platform/kraftlet.git", GIT_URL);
    let text = Regex::new(r"registry\.example\.com/kraftlet:\S+")?.replace(&text, image);
    ensure!(!text.contains("example.com"), "the example has another address:\n{text}");
    kafka.cluster.kubectl_with(&["apply", "-f", "-"], &text)?.require_success("kubectl apply").map(drop)
}

pub(super) fn read_object(kafka: &KafkaPods<'_>, namespace: &str, kind: &str, name: &str) -> Result<Value> {
    Ok(serde_json::from_str(&kafka.cluster.kubectl(&["-n", namespace, "get", kind, name, "-o=json"])?)?)
}

/// A commit changes both charts. Only that of Kafka follows the branch, and no further sync changes an object.
pub(super) fn change_charts<C: Controllers>(delivery: &mut RealDelivery<'_, '_, C>) -> Result<()> {
    add_config_map(&delivery.git.server, "kafka", "added")?;
    add_config_map(&delivery.git.server, "chart", "added")?;
    delivery.commit("a change of the chart", &[], |_| {})?;
    let (kafka, git) = (&*delivery.kafka, &delivery.git);
    kafka.context.verify("the new template of the Kafka chart is applied", has_config_map(kafka, "kafka", "added")?)?;

    let before = applied_objects(kafka)?;
    for round in 1..=kafka.context.testbed.size(2, 10) {
        git.controllers.sync_again(kafka, &round.to_string())?;
        let after = applied_objects(kafka)?;
        let changed = Vec::from_iter(after.lines().filter(|line| !before.contains(line)));
        kafka.context.verify_observed(
            &format!("sync {round} changes no object"),
            after == before,
            changed.join("\n"),
        )?;
    }
    kafka.context.verify("kraftlet's chart stays at its tag", !has_config_map(kafka, SYSTEM_NAMESPACE, "added")?)?;

    git.server.tag("next")?;
    apply_example(kafka, &ServedRepository::<C>::example("kraftlet")?.replace(RELEASE_TAG, "next"))?;
    git.wait_for_result(kafka, "kraftlet", &git.commit()?)??;
    kafka.context.verify("it follows another tag", has_config_map(kafka, SYSTEM_NAMESPACE, "added")?)
}

/// `chart` is a folder in `manifests`.
fn add_config_map(server: &GitServer, chart: &str, name: &str) -> Result<()> {
    let template = format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\n");
    server.write(&format!("manifests/{chart}/templates/{name}.yaml"), &template)
}

fn has_config_map(kafka: &KafkaPods<'_>, namespace: &str, name: &str) -> Result<bool> {
    let found = kafka.cluster.kubectl(&["-n", namespace, "get", "configmap", name, "--ignore-not-found"])?;
    Ok(!found.is_empty())
}

/// A line for each object. The generation of a webhook configuration also counts the changes of its CA.
fn applied_objects(kafka: &KafkaPods<'_>) -> Result<String> {
    let fields = "{.kind} {.metadata.name} {.metadata.uid} {.metadata.generation} {.spec} {.data}";
    let format = format!(r#"-o=jsonpath={{range .items[*]}}{fields}{{"\n"}}{{end}}"#);
    let of_cluster = "statefulsets,configmaps,services,poddisruptionbudgets,networkpolicies";
    let of_kraftlet = "deployments,services,mutatingwebhookconfigurations,validatingwebhookconfigurations";
    let lines = kafka.kubectl(&["get", of_cluster, "-l", "app=events", &format])?
        + &kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "get", of_kraftlet, &format])?;
    ensure!(lines.contains("ConfigMap events ") && lines.contains("Deployment kraftlet-webhook "), "{lines}");
    Ok(lines)
}

/// The guide's dry run shows the warning that the tools hide, and passes a commit that only rolls the pods.
pub(super) fn check_before_merge<C: Controllers>(delivery: &RealDelivery<'_, '_, C>) -> Result<()> {
    let kafka = &*delivery.kafka;
    let reader = PageReader::new(kafka)?;
    let guide = read_page("deploy-from-git.md#Check against the cluster")?;
    let command = code_blocks(&guide).first().context("the section has no command")?.code.trim();
    let before = applied_objects(kafka)?;

    let mut values = delivery.git.values.clone();
    values["settings"]["properties"]["all"]["transactional.id.expiration.ms"] = json!(604_800_002);
    fs::write(reader.folder.join("values.yaml"), values.to_string())?;
    reader.run(&format!("({command}) > output; ! grep 'deletes records' output\n"), "")?;

    values["settings"]["properties"]["all"]["log.retention.hours"] = json!(72);
    fs::write(reader.folder.join("values.yaml"), values.to_string())?;
    reader.run(&format!("{command}\n"), "Warning: ...deletes records")?;
    kafka.context.verify("the check changes no object", applied_objects(kafka)? == before)
}

/// With these values, Kafka crashes and the NetworkPolicy is removed.
pub(super) fn break_values(values: &mut Value) {
    values["env"] = json!([{"name": "KAFKA_OPTS", "value": "-XX:+NoSuchOption"}]);
    values["networkPolicy"] = json!({"enabled": false});
}

/// Completes the revert of [`break_values`].
pub(super) fn verify_policy_exists(kafka: &KafkaPods<'_>) -> Result<()> {
    let policies = kafka.kubectl(&["get", "networkpolicies", "-o=name"])?;
    kafka.context.verify("the cluster has its NetworkPolicy", !policies.is_empty())
}
