//! `kubectl drain` and `kubectl rollout restart` while a replica is out of sync for longer than the grace period. Both
//! must wait, and then finish by themselves. There is no PodDisruptionBudget, so only the webhook makes them wait.
//! The webhook, the signer, the settings and a pod fail too, one after the other.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use regex::Regex;
use serde_json::json;

use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::chart::ANONYMOUS_CLIENTS;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::{ChildProcess, ProcessOutput};
use crate::wait;

const MACHINE: &str = "node1";
pub(super) const TOPIC: &str = "load-9092";
const FOR_PARTITIONS: &str = "To see the partitions";
const GUARD_LABEL: &str = "kraftlet.dev/guard-evictions";
const GRACE_PERIOD: &str = "settings: {agent: {terminationGracePeriodSeconds: 30}}";

/// `kubectl drain` tries every 5 s and the rolling update every 10 s, so these take longer than the grace period.
const DRAIN_REFUSALS: usize = 9;
const UPDATE_RETRIES: usize = 5;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    disrupt(kafka).inspect_err(|_| {
        // Only this log shows an eviction that was admitted without a review.
        failed_calls(kafka).iter().for_each(|line| kafka.context.note(line));
        kafka.context.note(kafka.cluster.pods_and_logs(SYSTEM_NAMESPACE));
    })
}

fn disrupt(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[ANONYMOUS_CLIENTS, GRACE_PERIOD])?;
    expect_guard(kafka, "true")?;
    without_settings_or_signer(kafka)?;
    kafka.restrict_permissions()?;
    without_webhook(kafka)?;
    kafka.start_clients_of_signer()?;
    for broker in 0..3 {
        configure(kafka, &format!("--broker {broker} --add-config leader.replication.throttled.rate=1"))?;
    }
    drain(kafka)?;
    kafka.verify_isr_history("events-2")?;
    rolling_update(kafka)?;
    kafka.verify_isr_history("events-2")?;
    kafka.stop_clients()?;
    update_behind_broken_pod(kafka)?;
    single_replica(kafka)?;

    kafka.cluster.kubectl(&["cordon", MACHINE])?;
    never_blocked(kafka)?;
    short_grace_period(kafka)?;
    remove_namespace(kafka)
}

/// Helm creates the budget again at each upgrade.
fn delete_budget(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["delete", "poddisruptionbudget", "events"]).map(drop)
}

/// Drains the two pods that are in sync. Their evictions come at the same time.
fn drain(kafka: &KafkaPods<'_>) -> Result<()> {
    set_throttle(kafka, true)?;
    let lagging = kafka.uid("events-2")?;
    kafka.kubectl(&["delete", "pod", "events-2"])?;
    expect_lagging_but_ready(kafka, &lagging)?;
    let before = needed_uids(kafka)?;
    let unguarded_calls = count_unguarded_calls(kafka)?;
    let log = kafka.context.folder.join("drain.log");
    let text = || fs::read_to_string(&log).unwrap_or_default();
    let selector = "--pod-selector=statefulset.kubernetes.io/pod-name in (events-0, events-1)";
    let mut command = kafka.cluster.node.kubectl(&["drain", MACHINE, "--delete-emptydir-data", selector]);
    let process = ChildProcess::start("kubectl drain", &mut command, &log)?;
    kafka.context.eventually("kubectl drain is refused again and again, with the partitions", || {
        let refusals =
            text().lines().filter(|line| line.contains("events-0 cannot") && line.contains(FOR_PARTITIONS)).count();
        wait::holds(refusals >= DRAIN_REFUSALS, text)
    })?;
    one_failed_call(kafka)?;
    kafka.context.verify("no pod was evicted", needed_uids(kafka)? == before)?;
    // There is no other machine for the new pods.
    kafka.cluster.kubectl(&["uncordon", MACHINE])?;
    set_throttle(kafka, false)?;
    let status = process.wait()?;
    kafka.context.note(text());
    kafka.context.verify_observed("kubectl drain finishes by itself", status.success(), status)?;
    kafka.expect_ready()?;
    let after = needed_uids(kafka)?;
    kafka.context.verify("both pods were replaced", after.iter().all(|uid| !before.contains(uid)))?;
    kafka
        .context
        .verify("an admitted eviction is not checked again", count_unguarded_calls(kafka)? == unguarded_calls)?;
    expect_all_admitted(kafka)
}

/// Both replicas of the webhook are frozen until the API server has given up a call.
fn one_failed_call(kafka: &KafkaPods<'_>) -> Result<()> {
    let path = "jsonpath={.items[*].status.containerStatuses[*].containerID}";
    let pods = ["-n", SYSTEM_NAMESPACE, "get", "pods", "-l", "kraftlet.dev/component=webhook", "-o", path];
    let mut replicas = Vec::new();
    for container in kafka.cluster.kubectl(&pods)?.split_whitespace() {
        replicas.push(Pid::from_raw(kafka.cluster.process_of(container)?.cast_signed()));
    }
    let signal = |signal: Signal| replicas.iter().try_for_each(|replica| kill(*replica, signal));
    let path = format!("/api/v1/namespaces/{}/pods/events-1/eviction?dryRun=All", kafka.namespace);
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "events-1"}});
    let file = kafka.context.folder.join("eviction.json");
    fs::write(&file, eviction.to_string())?;
    let mut command = kafka.cluster.node.kubectl(&["create", "--raw", &path, "-f", &file.display().to_string()]);
    let log = kafka.context.folder.join("eviction.log");
    let before = failed_calls(kafka).len();
    signal(Signal::SIGSTOP)?;
    let process = ChildProcess::start("kubectl create", &mut command, &log);
    let failed = wait::until("a call fails", || wait::holds(failed_calls(kafka).len() > before, String::new));
    signal(Signal::SIGCONT)?;
    failed?;
    process?.wait()?;
    let text = fs::read_to_string(&log)?;
    kafka.context.verify_observed(
        "the webhook refuses the eviction after a failed call",
        text.contains(FOR_PARTITIONS),
        &text,
    )
}

/// Kafka's container of events-0 gets an image without Kafka. The update begins with events-2, which is then needed.
fn update_behind_broken_pod(kafka: &KafkaPods<'_>) -> Result<()> {
    // Unlike the chart, most manifests have no partition.
    kafka.kubectl(&[
        "patch",
        "statefulset",
        "events",
        r#"-p={"spec": {"updateStrategy": {"rollingUpdate": null}}}"#,
    ])?;
    kafka.kubectl(&["set", "image", "pod/events-0", "kafka=localhost/pause:1"])?;
    kafka.kubectl(&["wait", "pod/events-0", "--for=condition=Ready=false", "--timeout=300s"])?;
    expect_refused(kafka, "events-2", "its agent reports")?;
    kafka.kubectl(&["rollout", "restart", "statefulset/events"])?;
    let events = kafka.context.eventually("an Event names the broken pod, and what to do", || {
        let events = kafka.kubectl(&["get", "events", "--field-selector=reason=FailedDelete"])?;
        ensure!(events.contains("kubectl delete pod events-0"), "{events}");
        Ok(events)
    })?;
    kafka.context.note(&events);
    if events.contains("rollingUpdate.partition") {
        let partition = json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 0}}}});
        kafka.kubectl(&["patch", "statefulset", "events", &format!("-p={partition}")])?;
    }
    kafka.kubectl(&["delete", "pod", "events-0"])?;
    let finished = kafka.kubectl(&["rollout", "status", "statefulset/events", "--timeout=900s"]);
    kafka.context.verify_that("the rolling update finishes after that advice", finished)?;
    kafka.expect_ready()?;
    expect_all_admitted(kafka)
}

fn without_settings_or_signer(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["delete", "configmap", "events"])?;
    expect_refused(kafka, "events-1", "it would fail to restart: there is no ConfigMap events")?;
    expect_dry_run(kafka, "must not stop: it would fail to restart: ConfigMap events does not exist")?;
    kafka.upgrade_chart(&[])?;
    delete_budget(kafka)?;
    while_down(kafka, "signer", || {
        expect_refused(kafka, "events-1", "no pod of the signer is ready")?;
        expect_dry_run(kafka, "no pod of the signer is ready")
    })?;
    // The stop of the old pod makes room for the new one.
    kafka.kubectl(&["create", "quota", "full", "--hard=pods=3"])?;
    kafka.kubectl(&["wait", "quota/full", "--for=jsonpath={.status.used.pods}=3", "--timeout=300s"])?;
    expect_dry_run(kafka, "can stop now")?;
    kafka.kubectl(&["delete", "quota", "full"]).map(drop)
}

fn single_replica(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.run_tool("events-2", "topics", "--create --topic single --replica-assignment 1")?;
    let warning = "PartitionsNotReplicated: 1 partition: the only replica";
    kafka.context.eventually("the eviction of the only replica is admitted with a warning", || {
        let admitted = try_eviction(kafka, "events-1")?.require_success("the eviction")?;
        wait::holds(admitted.stderr.contains(warning), || admitted.output())
    })?;
    let printed = kafka.expect_plugin_succeeds(&["restart", "events-1"])?.stdout;
    let with_name = "PartitionsNotReplicated: 1 partition (single-0): the only replica";
    kafka.context.verify_observed("restart prints the warning with the name", printed.contains(with_name), &printed)?;
    expect_all_admitted(kafka)
}

/// The user of `restart` may not create pods, so only its Eviction can show that the webhook is down.
fn without_webhook(kafka: &KafkaPods<'_>) -> Result<()> {
    while_down(kafka, "webhook", || {
        expect_refused(kafka, "events-1", r#"failed calling webhook "guarded-evictions.kraftlet.dev""#)?;
        set_guard(kafka, "=false")?;
        kafka.context.eventually("an unguarded namespace does not depend on the webhook", || {
            try_eviction(kafka, "events-1")?.require_success("the eviction")
        })?;
        expect_dry_run(kafka, r#"failed calling webhook "restart-evictions.kraftlet.dev""#)?;
        set_guard(kafka, "=true")
    })?;
    expect_dry_run(kafka, "can stop now")
}

fn while_down(kafka: &KafkaPods<'_>, component: &str, check: impl FnOnce() -> Result<()>) -> Result<()> {
    let deployment = format!("deployment/kraftlet-{component}");
    kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "scale", &deployment, "--replicas=0"])?;
    check()?;
    kafka.cluster.install(kafka.context)
}

fn rolling_update(kafka: &KafkaPods<'_>) -> Result<()> {
    // The throttle makes the first new pod lag. It would also keep the update from beginning.
    set_throttle(kafka, true)?;
    expect_refused(kafka, "events-2", "ReplicationThrottleForgotten")?;
    kafka.kubectl(&["annotate", "pod", "events-2", "kraftlet.dev/accept=DisruptionUnsafe"])?;

    let lagging = kafka.uid("events-2")?;
    let before = needed_uids(kafka)?;
    // Without the short grace period, the pod template changes.
    kafka.replace_values(&[ANONYMOUS_CLIENTS])?;
    delete_budget(kafka)?;
    expect_lagging_but_ready(kafka, &lagging)?;
    let mut retries = BTreeSet::new();
    kafka.context.eventually("the rolling update is retried again and again", || {
        retries.insert(kafka.field(
            "statefulset",
            "events",
            r"{.metadata.annotations.kraftlet\.dev/update-retried-at}",
        )?);
        wait::holds(retries.len() > UPDATE_RETRIES, || format!("{retries:?}"))
    })?;
    kafka.context.verify("no other pod was deleted", needed_uids(kafka)? == before)?;
    let events = kafka.kubectl(&["get", "events", "--field-selector=reason=FailedDelete"])?;
    kafka.context.verify_observed("an Event has the refusal", events.contains("pod events-1 cannot stop"), &events)?;
    let as_controller = ["--as=system:kube-controller-manager", "--as-group=system:masters"];
    let delete = |name: &str| {
        let path = format!("/api/v1/namespaces/{}/pods{name}?dryRun=All", kafka.namespace);
        kafka.kubectl_with(&[&["delete", "--raw", &path][..], &as_controller].concat(), "")
    };
    kafka.context.eventually("the controllers' shared user is refused too", || {
        let refused = delete("/events-1")?.output();
        wait::holds(refused.contains(FOR_PARTITIONS), || refused)
    })?;
    let deleted = delete("")?.require_success("kubectl delete");
    kafka.context.verify_that("that user may delete all pods, as for the removal of a namespace", deleted)?;
    set_throttle(kafka, false)?;
    let finished = kafka.kubectl(&["rollout", "status", "statefulset/events", "--timeout=600s"]);
    kafka.context.verify_that("the rolling update finishes by itself", finished)?;
    kafka.expect_ready()
}

/// Leaves events-2 pending on the cordoned machine.
fn never_blocked(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["delete", "pod", "events-2"])?;
    expect_refused(kafka, "events-1", "voters are caught up")?;
    let admitted = |claim: &str, pod: &str| {
        kafka.context.verify_that(claim, try_eviction(kafka, pod)?.require_success("the eviction")).map(drop)
    };
    admitted("a pod that is down can be evicted", "events-2")?;
    kafka.kubectl(&["annotate", "pod", "events-1", "kraftlet.dev/accept=DisruptionUnsafe"])?;
    admitted("a needed pod with the annotation can be evicted", "events-1")?;
    kafka.kubectl(&["annotate", "pod", "events-1", "kraftlet.dev/accept-"])?;
    expect_refused(kafka, "events-1", "voters are caught up")?;

    // The name has an ordinal, so the API server sends its eviction to the webhook.
    let placed = json!({"spec": {"nodeName": MACHINE, "terminationGracePeriodSeconds": 1}});
    let run = ["-n", "default", "run", "other-0", "--image=localhost/pause:1", "--image-pull-policy=Never"];
    kafka.cluster.kubectl(&[&run[..], &[&format!("--overrides={placed}")]].concat())?;
    kafka.cluster.kubectl(&["-n", "default", "wait", "pod/other-0", "--for=condition=Ready", "--timeout=300s"])?;
    let drained = kafka.cluster.kubectl(&["drain", MACHINE, "--force", "--pod-selector=run=other-0", "--timeout=300s"]);
    kafka.context.verify_that("another workload can be evicted", drained).map(drop)
}

/// A person deletes a needed pod, with a tenth of the grace period in its spec.
fn short_grace_period(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("the stop of events-2 is over", || {
        let blockers = kafka.status_at("events-1", "/stop/blockers")?.to_string();
        wait::holds(!blockers.contains("PeerStop"), || blockers)
    })?;
    let log = kafka.context.folder.join("stop.log");
    let follow = ["-n", &kafka.namespace, "logs", "events-1", "--follow", "--all-containers", "--tail=1"];
    let process = ChildProcess::start("kubectl logs", &mut kafka.cluster.node.kubectl(&follow), &log)?;
    let deleted = kafka.kubectl(&["delete", "pod", "events-1", "--grace-period=30"]);
    kafka.context.verify_that("a person can delete a needed pod", deleted)?;
    process.wait()?;
    let text = fs::read_to_string(&log)?;
    kafka.context.verify_observed("the preStop hook ends its wait", text.contains("StopForced"), &text)?;
    let marker =
        kafka.cluster.node.folder.join("disks").join(&kafka.namespace).join("events-1/log/.kafka_cleanshutdown");
    kafka.context.verify_observed("Kafka has stopped cleanly", marker.exists(), &text)
}

fn remove_namespace(kafka: &KafkaPods<'_>) -> Result<()> {
    expect_refused(kafka, "events-0", "its agent reports")?;
    kafka.cluster.kubectl(&["delete", "namespace", &kafka.namespace, "--wait=false"])?;
    kafka.context.eventually("the removal of the namespace deletes the last pod", || {
        let deleted_at = kafka.field("pod", "events-0", "{.metadata.deletionTimestamp}")?;
        wait::holds(!deleted_at.is_empty(), || "it is not terminating".to_owned())
    })
}

/// Waits until a new pod events-2 is ready, and the other replicas are needed because it is not in sync.
fn expect_lagging_but_ready(kafka: &KafkaPods<'_>, old_uid: &str) -> Result<()> {
    kafka.context.eventually("events-2 is replaced", || {
        wait::holds(kafka.uid("events-2")? != old_uid, || "it still has the same uid".to_owned())
    })?;
    kafka.expect_ready()?;
    expect_refused_for_topic(kafka, "events-1")
}

/// The refusal only counts the partitions. The command that it names shows them.
pub(super) fn expect_refused_for_topic(kafka: &KafkaPods<'_>, pod: &str) -> Result<()> {
    let command = format!("kubectl kraftlet status {pod} -n {} -o json", kafka.namespace);
    expect_refused(kafka, pod, &format!("{FOR_PARTITIONS}, run `{command}"))?;
    kafka.context.eventually("that command names the topic", || {
        let printed = kafka.run_plugin(&["status", pod, "-o", "json"])?.stdout;
        wait::holds(printed.lines().any(|line| line.contains("partition") && line.contains(TOPIC)), || printed.clone())
    })
}

pub(super) fn expect_refused(kafka: &KafkaPods<'_>, pod: &str, cause: &str) -> Result<()> {
    let refusal = kafka.context.eventually(&format!("the eviction of {pod} is refused with {cause:?}"), || {
        let finished = try_eviction(kafka, pod)?;
        ensure!(!finished.status.success() && finished.output().contains(cause), "{}", finished.output());
        Ok(finished.output())
    })?;
    kafka.context.note(refusal);
    Ok(())
}

fn expect_all_admitted(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("all pods can be evicted again", || {
        kafka.pods.iter().try_for_each(|pod| try_eviction(kafka, pod)?.require_success("the eviction").map(drop))
    })
}

fn expect_dry_run(kafka: &KafkaPods<'_>, want: &str) -> Result<()> {
    kafka.context.eventually(&format!("restart --dry-run prints {want:?}"), || {
        let printed = kafka.expect_plugin_succeeds(&["restart", "events-1", "--dry-run"])?.stdout;
        wait::holds(printed.contains(want), || printed)
    })
}

/// `change` follows the name of the label in `kubectl label`.
pub(super) fn set_guard(kafka: &KafkaPods<'_>, change: &str) -> Result<()> {
    kafka.kubectl(&["label", "namespace", &kafka.namespace, "--overwrite", &format!("{GUARD_LABEL}{change}")]).map(drop)
}

pub(super) fn expect_guard(kafka: &KafkaPods<'_>, want: &str) -> Result<()> {
    let path = format!("{{.metadata.labels.{}}}", GUARD_LABEL.replace('.', r"\."));
    kafka.context.eventually(&format!("the label {GUARD_LABEL} is {want:?}"), || {
        let found = kafka.field("namespace", &kafka.namespace, &path)?;
        wait::holds(found == want, || found)
    })
}

/// The lines in the API server's log about failed calls that it has ignored.
fn failed_calls(kafka: &KafkaPods<'_>) -> Vec<String> {
    let log = fs::read_to_string(kafka.cluster.node.folder.join("log/kube-apiserver.log")).unwrap_or_default();
    log.lines().filter(|line| line.contains("failing open")).map(str::to_owned).collect()
}

/// How often the API server has called the webhook for an eviction that it would admit after a failure.
fn count_unguarded_calls(kafka: &KafkaPods<'_>) -> Result<u64> {
    let metrics = kafka.cluster.kubectl(&["get", "--raw", "/metrics"])?;
    let series = r#"apiserver_admission_webhook_request_total\{.*name="evictions\.kraftlet\.dev".*\} (\d+)"#;
    Regex::new(series)?.captures_iter(&metrics).map(|sample| Ok(sample[1].parse::<u64>()?)).sum()
}

/// An eviction as a dry run.
pub(super) fn try_eviction(kafka: &KafkaPods<'_>, pod: &str) -> Result<ProcessOutput> {
    kafka.evict(pod, "?dryRun=All")
}

/// The uids of events-0 and events-1, which must not be terminating.
fn needed_uids(kafka: &KafkaPods<'_>) -> Result<[String; 2]> {
    let uid = |pod| {
        ensure!(kafka.field("pod", pod, "{.metadata.deletionTimestamp}")?.is_empty(), "{pod} is terminating");
        kafka.uid(pod)
    };
    Ok([uid("events-0")?, uid("events-1")?])
}

/// The replicas in sync use up the leaders' quota of one byte a second, so a replica that is out of sync gets nothing.
fn set_throttle(kafka: &KafkaPods<'_>, is_throttled: bool) -> Result<()> {
    let key = "leader.replication.throttled.replicas";
    let change = if is_throttled { format!("--add-config '{key}=*'") } else { format!("--delete-config {key}") };
    configure(kafka, &format!("--topic {TOPIC} {change}"))
}

/// In events-2, which no disruption affects meanwhile.
fn configure(kafka: &KafkaPods<'_>, arguments: &str) -> Result<()> {
    kafka.run_tool("events-2", "configs", &format!("--alter {arguments}")).map(drop)
}
