//! The life of a cluster of the chart, by the guides: it is enlarged, stopped, started, deleted with its namespace and with
//! kraftlet, restored, removed, and installed anew.
//!
//! The volumes are folders that outlive their claims, in place of snapshots. A stand-in reports their growth.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::json;

use crate::cases::joint_stop::{CLEAN_SHUTDOWN_FILE, JOINT_STOP_LINE};
use crate::cases::kubernetes::page_reader::{PageReader, read_page, split_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::volumes::create_volumes;
use crate::process::ChildProcess;
use crate::{repository, wait};

/// The namespace of the guides.
const NAMESPACE: &str = "kafka";

const GUIDE: &str = "how-to/stop-enlarge-remove.md";
const BACKUP_GUIDE: &str = "how-to/back-up-and-restore.md";

/// Of the first installation, so that the leaves expire while it is stopped.
const LEAF_LIFETIME: Duration = Duration::from_secs(150);

const STORAGE_CLASS: &str = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: growing}, \
    provisioner: kubernetes.io/no-provisioner, allowVolumeExpansion: true}";

/// In place of a driver: each claim gets the capacity that it requests.
const RESIZER: &str = r#"for claim in $(kubectl get pvc -o name); do
      kubectl wait $claim --for=jsonpath='{.spec.resources.requests.storage}'=20Gi --timeout=5m
      kubectl patch $claim --subresource=status -p '{"status": {"capacity": {"storage": "20Gi"}}}'
    done > resizer.log 2>&1 &
"#;

const DEDICATED_POOLS: &str = r#"--set-json 'pools=[{"roles": ["broker"], "replicas": 2},
    {"name": "controller", "roles": ["controller"], "replicas": 1, "nodeIds": {"first": 1000}}]'"#;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    NAMESPACE.clone_into(&mut kafka.namespace);
    let reader = PageReader::new(kafka)?;
    kafka.apply(&format!("---\n{STORAGE_CLASS}"))?;
    install(kafka, &reader, &format!("--set settings.certificates.node.lifetime={}s", LEAF_LIFETIME.as_secs()))?;
    let first = identity(kafka)?;
    write_and_revoke(kafka, &reader)?;
    enlarge(kafka, &reader)?;
    stop_and_start(kafka, &reader)?;
    restore(kafka, &reader)?;
    kafka.context.verify("the restored cluster has its id and its CA", identity(kafka)? == first)?;

    reader.run("kubectl kraftlet remove events --confirm || echo exit code $?\n", "exit code 2")?;
    let (uninstall, removal) = split_page(&format!("{GUIDE}#Remove a cluster"), "Then list")?;
    expect_clean_stop(kafka, "helm uninstall", || reader.follow_text(&uninstall))?;
    reader.follow_text(&removal)?;
    kafka.context.verify("no claim remains", kafka.list("pvc")?.is_empty())?;
    delete_disks(kafka)?;
    install_anew(kafka, &first)
}

fn create_growing_volumes(kafka: &KafkaPods<'_>, size: &str) -> Result<()> {
    create_volumes(kafka)?;
    for pod in &kafka.pods {
        let patch = json!({"spec": {"storageClassName": "growing", "capacity": {"storage": size}}}).to_string();
        kafka.kubectl(&["patch", "pv", &format!("{NAMESPACE}-{pod}"), "-p", &patch])?;
    }
    Ok(())
}

fn install(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, flags: &str) -> Result<()> {
    create_growing_volumes(kafka, "10Gi")?;
    let values = repository().join("e2e/kubernetes/life-values.yaml");
    reader.run(
        &format!("helm install events manifests/kafka --create-namespace -f {} {flags}\n", values.display()),
        "",
    )?;
    kafka.expect_ready()
}

fn write_and_revoke(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let issue = r#"for client in shop thief; do
          mkdir $client
          kubectl kraftlet client $client | kubectl apply --server-side -f -
          for file in ca.crt tls.crt tls.key librdkafka.conf; do
            kubectl get secret events-client-$client -o go-template="{{index .data \"$file\" | base64decode}}" > $client/$file
          done
        done
"#;
    reader.run(issue, "")?;
    let create_topic = "/run/kraftlet/kafka topics --create --topic orders --partitions 2 --replication-factor 3";
    kafka.in_kafka("events-0", create_topic)?;
    reader.publish_addresses()?;
    reader.run("cd thief; seq 1000 | kcat -F librdkafka.conf -X enable.idempotence=true -P -t orders\n", "")?;
    reader.run("kubectl kraftlet revoke --file thief/tls.crt\n", "")
}

fn enlarge(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let pods = || kafka.kubectl(&["get", "pods", "-o", "jsonpath={.items[*].metadata.uid}"]);
    let before = pods()?;
    let early_commit = "! helm upgrade events manifests/kafka --reuse-values --set storage=20Gi\n";
    reader.run(early_commit, "kubectl kraftlet enlarge events -n kafka --pool events --size 20Gi`")?;
    // A process in the background ends with its block.
    let section = read_page(&format!("{GUIDE}#Enlarge the disks"))?;
    reader.follow_text(&section.replacen("```sh\n", &format!("```sh\n{RESIZER}"), 1))?;
    reader.run("helm rollback events 1\n", "keeps its storage of 20Gi")?;
    reader.run("helm upgrade events manifests/kafka --reuse-values --set storage=20Gi\n", "")?;
    reader.run("kubectl rollout status statefulset events --timeout=5m\n", "")?;
    kafka.context.verify("the enlargement has replaced no pod", pods()? == before)?;
    kafka.expect_no_restarts(true)
}

fn stop_and_start(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let revision = || kafka.field("statefulset", "events", "{.status.updateRevision}");
    let before = revision()?;
    let (stop, start) = split_page(&format!("{GUIDE}#Stop and start"), "To start it again")?;
    let (stop_command, start_command) = split_page("how-to/without-helm.md#Stop and start", "The counterpart")?;
    reader
        .run("! kubectl scale statefulset events --replicas=0\n", "kubectl kraftlet stop events -n kafka --confirm`")?;
    expect_clean_stop(kafka, "the value stopped", || reader.follow_text(&stop))?;
    let stopped_at = Instant::now();
    kafka.context.verify("the stop has changed no pod template", revision()? == before)?;
    reader.run("kubectl kraftlet status -A; kubectl kraftlet doctor\n", "kafka ... stopped\nClusterStopped")?;
    reader.run("! kubectl kraftlet remove events --confirm\n", "is only stopped")?;
    reader.run("! helm upgrade events manifests/kafka --reuse-values --set replicas=2\n", "cannot change while")?;
    kafka
        .context
        .eventually("all leaves have expired", || wait::holds(stopped_at.elapsed() > LEAF_LIFETIME, String::new))?;
    reader.follow_text(&start)?;
    expect_records(kafka, reader)?;

    expect_clean_stop(kafka, "kubectl kraftlet stop", || reader.follow_text(&stop_command))?;
    reader.run("kubectl create quota none --hard=pods=0; ! kubectl kraftlet start events --timeout 3s\n", "0 of 3")?;
    kafka
        .context
        .eventually("doctor names the quota", || reader.run("! kubectl kraftlet doctor\n", "FailedCreate...quota"))?;
    kafka.kubectl(&["delete", "quota", "none"])?;
    reader.follow_text(&start_command)
}

fn restore(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    recreate_application(reader)?;
    reader.follow(&format!("{BACKUP_GUIDE}#Back up"))?;
    let begun = Instant::now();
    let delete = || reader.run("kubectl delete namespace kafka --wait=false\n", "");
    expect_clean_stop(kafka, "the deletion of the namespace", delete)?;
    reader.run("kubectl delete namespace kafka --ignore-not-found\n", "")?;
    kafka.context.report(&format!("the namespace is gone after {} s\n", begun.elapsed().as_secs()));
    reader.run("kubectl delete -k manifests/install\n", "")?;
    kafka.context.eventually("the API server has dropped the policy that keeps the CAs", || {
        reader.run("kubectl delete -f manifests/namespaces.yaml --ignore-not-found\n", "")
    })?;
    delete_volumes(kafka)?;
    let (objects, values) = split_page(&format!("{BACKUP_GUIDE}#Restore"), "Restore the volumes")?;
    reader.follow_text(&objects)?;
    // The signer then creates a new CA for itself, as it does if it is installed before the CAs are restored.
    reader.run("kubectl delete secret kraftlet-serving -n kraftlet-ca\n", "")?;
    kafka.cluster.install(kafka.context)?;
    kafka.context.eventually("webhook and signer work", || kafka.expect_plugin_succeeds(&["check"]))?;
    create_growing_volumes(kafka, "20Gi")?;
    reader.follow_text(&values)?;
    reader.follow(&format!("{BACKUP_GUIDE}#Check the restore"))?;
    expect_records(kafka, reader)?;

    kafka.context.eventually("doctor names the application from before the loss", || {
        reader.run("kubectl kraftlet doctor\n", "ClientFilesNotWritten\nreinstalled\npod survivor")
    })?;
    recreate_application(reader)?;
    kafka.context.eventually("its new pod has no finding", || {
        let report = kafka.expect_plugin_succeeds(&["doctor"])?.output();
        wait::holds(!report.contains("survivor"), || report)
    })
}

fn recreate_application(reader: &PageReader<'_>) -> Result<()> {
    let pod = repository().join("e2e/kubernetes/life-application.yaml");
    let pod = pod.display();
    reader.run(
        &format!("kubectl replace --force -f {pod}; kubectl wait -f {pod} --for=condition=Ready --timeout=5m\n"),
        "",
    )
}

/// The new cluster has a dedicated controller, and is removed after its namespace.
fn install_anew(kafka: &mut KafkaPods<'_>, former: &[String; 2]) -> Result<()> {
    kafka.pods = ["events-0", "events-1", "events-controller-0"].map(str::to_owned).into();
    let reader = PageReader::new(kafka)?;
    install(kafka, &reader, DEDICATED_POOLS)?;
    let is_new = identity(kafka)?.iter().all(|part| !former.contains(part));
    kafka.context.verify("the same name has a new id and a new CA", is_new)?;
    expect_clean_stop(kafka, "helm uninstall of two pools", || reader.run("helm uninstall events\n", ""))?;
    reader.run("kubectl delete namespace kafka; kubectl kraftlet remove events --confirm\n", "is removed")?;
    reader.run("! kubectl get secret kafka.events -n kraftlet-ca\n", "NotFound")
}

/// Reports the time until `step` has ended and no pod is left.
fn expect_clean_stop(kafka: &KafkaPods<'_>, name: &str, step: impl FnOnce() -> Result<()>) -> Result<()> {
    let context = kafka.context;
    context.eventually("the cluster is healthy", || {
        kafka.expect_plugin_succeeds(&["status"])?;
        kafka.expect_plugin_succeeds(&["doctor"])
    })?;

    let log_of = |pod: &str| context.folder.join(format!("{pod} at {name}.log"));
    let mut followers = Vec::new();
    for pod in &kafka.pods {
        let mut logs = kafka.cluster.node.kubectl(&["logs", "-n", NAMESPACE, pod, "--all-containers", "--follow"]);
        followers.push(ChildProcess::start("kubectl logs", &mut logs, &log_of(pod))?);
    }
    let begun = Instant::now();
    step()?;
    context.eventually("no pod is left", || wait::holds(kafka.list("pods")?.is_empty(), String::new))?;
    context.report(&format!("{name}: no pod after {} s\n", begun.elapsed().as_secs()));
    drop(followers);
    for pod in &kafka.pods {
        let log = fs::read_to_string(log_of(pod))?;
        context
            .verify(&format!("at {name}, {pod} has not waited until its time was over"), !log.contains("StopForced"))?;
        let is_joint = log.contains(JOINT_STOP_LINE);
        context.verify(&format!("at {name}, {pod} knows that all nodes stop"), is_joint)?;
        if !pod.contains("controller") {
            let is_clean = disks(kafka).join(pod).join("log").join(CLEAN_SHUTDOWN_FILE).exists();
            context.verify(&format!("at {name}, {pod} ends cleanly"), is_clean)?;
        }
    }
    Ok(())
}

/// Both clients have the files that they got at the beginning.
fn expect_records(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.publish_addresses()?;
    let read = "cd shop; timeout 30 kcat -F librdkafka.conf -C -t orders -e | sort -n | cmp - <(seq 1000)\n";
    kafka.context.eventually("a client reads every record", || reader.run(read, ""))?;
    for pod in &kafka.pods {
        let server = format!("bootstrap.servers={pod}.events.{NAMESPACE}.svc.cluster.local:9092");
        let list = format!("kcat -F librdkafka.conf -X {server} -L -m 3");
        kafka
            .context
            .eventually(&format!("{pod} serves a client"), || reader.run(&format!("cd shop; {list}\n"), "orders"))?;
        let refused = reader.run(&format!("cd thief; ! {list}\n"), "Failed to acquire metadata");
        kafka.context.verify_that(&format!("{pod} refuses the revoked client"), refused)?;
    }
    Ok(())
}

/// The cluster id and the CA.
fn identity(kafka: &KafkaPods<'_>) -> Result<[String; 2]> {
    let cluster_id = kafka.status_at("events-0", "/node/clusterId")?.to_string();
    Ok([cluster_id, kafka.field("configmap", "kraftlet-trust", r"{.data.events\.crt}")?])
}

fn disks(kafka: &KafkaPods<'_>) -> PathBuf {
    kafka.cluster.node.folder.join("disks").join(NAMESPACE)
}

/// Their folders remain.
fn delete_volumes(kafka: &KafkaPods<'_>) -> Result<()> {
    for pod in &kafka.pods {
        kafka.kubectl(&["delete", "pv", &format!("{NAMESPACE}-{pod}"), "--ignore-not-found"])?;
    }
    Ok(())
}

fn delete_disks(kafka: &KafkaPods<'_>) -> Result<()> {
    delete_volumes(kafka)?;
    if disks(kafka).exists() {
        fs::remove_dir_all(disks(kafka))?;
    }
    Ok(())
}
