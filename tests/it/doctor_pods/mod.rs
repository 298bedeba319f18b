//! Runs `kubectl kraftlet doctor` against a fake API server, and checks its first finding about a pod that fails.
//!
//! The logs in `tests/fixtures/kafka-logs` are excerpts from Kafka 4.4.0, with the faults of the case
//! `kafka/why-ended`. The states of the containers are written here.

pub(crate) mod dependencies;
mod peers;
mod surroundings;

use std::fs;
use std::time::{Duration, SystemTime};

use serde_json::{Value as Json, json};

use kraftlet::base::Reason;
use kraftlet::base::reporting::{BoundedText, HealthCondition, rfc3339};
use kraftlet::health::Snapshot;
use kraftlet::quorum::{BrokerStatus, ControllerStatus, LogRecovery, StopFinding};

use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::plugin;
use crate::support::plugin::{PROXY_SCRIPT, run_plugin, set_agent_status, snapshot_of};

const POD: &str = "/api/v1/namespaces/prod/pods/events-1";
const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/prod/statefulsets/events";
const KAFKA_LOG: &str = "kubectl logs events-1 --container kafka --previous --namespace prod";
const STATUS: &str = "kubectl kraftlet status --namespace prod --cluster events";

fn findings(proxied: &FakeCluster, want_code: i32) -> Vec<Json> {
    let (code, printed, failed) = run_plugin(proxied, PROXY_SCRIPT, "doctor -o json");
    assert_eq!(code, want_code, "{printed}{failed}");
    serde_json::from_str::<Json>(&printed).unwrap()["findings"].as_array().unwrap().clone()
}

/// Checks the exit code and the first finding, whose cause or evidence must contain `text`. Returns all findings.
fn check_first(proxied: &FakeCluster, code: i32, reason: &str, text: &str, next: &str) -> Vec<Json> {
    let all = findings(proxied, code);
    let first = &all[0];
    assert_eq!((first["reason"].as_str(), first["next"].as_str()), (Some(reason), Some(next)), "{all:#?}");
    assert!(format!("{} {}", first["cause"], first["evidence"]).contains(text), "want {text:?} in {first:#}");
    all
}

fn minutes_ago(minutes: u64) -> Json {
    json!(format!("{:.0}", rfc3339(SystemTime::now() - Duration::from_mins(minutes))))
}

fn terminated(exit_code: i32, reason: &str, minutes: u64) -> Json {
    json!({"terminated": {"exitCode": exit_code, "reason": reason, "finishedAt": minutes_ago(minutes)}})
}

fn edit_pod(proxied: &FakeCluster, pod: &str, change: impl FnOnce(&mut Json)) {
    proxied.objects.edit(&POD.replace("events-1", pod), change);
}

/// Gives the StatefulSet a new template, which only the pods in `updated` have.
fn change_template(proxied: &FakeCluster, strategy: &str, updated: &[&str]) {
    proxied.objects.edit(STATEFUL_SET, |set| {
        set["spec"]["updateStrategy"] = json!({"type": strategy});
        set["status"] = json!({"updateRevision": "new"});
    });
    for pod in proxied.agents.lock().unwrap().keys() {
        let revision = if updated.contains(&pod.as_str()) { "new" } else { "old" };
        edit_pod(proxied, pod, |pod| pod["metadata"]["labels"]["controller-revision-hash"] = json!(revision));
    }
}

fn crash_loop(name: &str, last_state: &Json) -> Json {
    json!({"name": name, "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": last_state})
}

fn edit_status(proxied: &FakeCluster, pod: &str, change: impl FnOnce(&mut Snapshot)) {
    let mut snapshot = snapshot_of(proxied, pod);
    change(&mut snapshot);
    set_agent_status(proxied, &snapshot);
}

/// A healthy cluster whose agents have this release.
fn cluster() -> FakeCluster {
    let proxied = plugin::cluster();
    for pod in ["events-0", "events-1"] {
        edit_status(&proxied, pod, |snapshot| snapshot.agent.version = BoundedText::new(env!("CARGO_PKG_VERSION")));
    }
    proxied
}

/// A cluster in which events-1 is not ready, and events-0 reports a consequence.
fn cluster_with_unready_pod() -> FakeCluster {
    let proxied = cluster();
    proxied.objects.edit(POD, |pod| pod["status"]["conditions"][0]["status"] = json!("False"));
    edit_status(&proxied, "events-1", |snapshot| snapshot.broker.as_mut().unwrap().status = BrokerStatus::Starting);
    // A deadline counts as reached by the clock of the pod too.
    let now = SystemTime::now().max(snapshot_of(&proxied, "events-0").taken_at);
    let degraded =
        HealthCondition::new(Reason::QuorumDegraded, "voter 1 is silent", now, now + Duration::from_secs(600));
    edit_status(&proxied, "events-0", |snapshot| snapshot.conditions.push(degraded));
    proxied
}

fn cluster_with_ended_kafka(last_state: &Json, log: &str) -> FakeCluster {
    let proxied = cluster_with_unready_pod();
    proxied.objects.edit(POD, |pod| pod["status"]["containerStatuses"][0] = crash_loop("kafka", last_state));
    set_log(&proxied, "kafka", true, log);
    proxied
}

fn set_log(proxied: &FakeCluster, container: &str, is_previous: bool, log: &str) {
    proxied.objects.put_text(&format!("{POD}/log?container={container}&previous={is_previous}&tailLines=2000"), log);
}

fn kafka_log(name: &str) -> String {
    fs::read_to_string(format!("{}/tests/fixtures/kafka-logs/{name}.txt", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

#[test]
fn last_error_of_kafka_is_the_only_finding() {
    for (log, reason, text) in [
        ("out-of-memory", "KafkaOutOfMemory", "out of memory: java.lang.OutOfMemoryError: Java heap space"),
        ("no-file-descriptors", "KafkaOutOfFileDescriptors", "java.io.IOException: Too many open files"),
        ("port-in-use", "KafkaPortInUse", ":9093: Address already in use"),
        ("class-not-found", "KafkaClassNotFound", "Class dev.kraftlet.ssl.FileSslEngineFactory could not be found"),
        ("keystore-missing", "KafkaStoreUnreadable", "NoSuchFileException: /run/kraftlet/tls/node/none.pem"),
        ("log-dir-unusable", "KafkaDiskFailed", "00000000000000000000.log: Is a directory"),
        ("invalid-property", "KafkaConfigurationInvalid", "Invalid value many for configuration num.io.threads"),
        ("oauth-provider-down", "OAuthProviderUnreachable", "keys from sasl.oauthbearer.jwks.endpoint.url"),
    ] {
        let proxied = cluster_with_ended_kafka(&terminated(1, "Error", 2), &kafka_log(log));
        assert_eq!(check_first(&proxied, 1, reason, text, KAFKA_LOG).len(), 1, "{log}");
    }
}

#[test]
fn kill_is_not_blamed_on_an_earlier_error() {
    let log = "[2026-01-01 10:00:00,000] ERROR Error while accepting (a.B)\njava.io.IOException: Too many open files";
    let killed = |reason| cluster_with_ended_kafka(&terminated(137, reason, 2), log);
    check_first(&killed("OOMKilled"), 1, "KafkaOomKilled", "well above the heap", KAFKA_LOG);
    check_first(&killed("Error"), 1, "KafkaEnded", "killed with SIGKILL", KAFKA_LOG);
}

#[test]
fn unread_log_is_named_with_its_cause() {
    let proxied = cluster_with_ended_kafka(&terminated(1, "Error", 2), "");
    proxied.objects.set_refusal(&format!("{POD}/log"), 403, "forbidden");
    let all = check_first(&proxied, 1, "KafkaEnded", "no permission to get pods/log", KAFKA_LOG);
    assert_eq!(all[0]["cause"], "Kafka has exited with code 1");
    let running = cluster_with_unready_pod();
    running.objects.set_refusal(&format!("{POD}/log"), 403, "forbidden");
    let describe = "kubectl describe pod events-1 --namespace prod";
    check_first(&running, 1, "PodNotReady", "was not read: no permission to get pods/log", describe);
}

#[test]
fn log_in_json_is_reported_as_not_checked() {
    let entry = r#"{"level":"ERROR","message":"Error","exception":"java.lang.OutOfMemoryError: Java heap space"}"#;
    let unread = "the log has a format that doctor cannot read";
    let ended = cluster_with_ended_kafka(&terminated(1, "Error", 2), entry);
    check_first(&ended, 1, "KafkaEnded", &format!("not checked: Kafka's log: {unread}"), KAFKA_LOG);

    let plain = "[2026-01-01 10:00:00,000] INFO Kafka Server started";
    for (lines, is_unread) in
        [(&[plain, entry][..], true), (&["level=error msg=full"], true), (&[entry, plain], false), (&[], false)]
    {
        let running = cluster();
        let log = String::from_iter(lines.iter().map(|line| format!("2026-01-01T10:00:00Z {line}\n")));
        running
            .objects
            .put_text(&format!("{POD}/log?container=kafka&previous=false&tailLines=2000&timestamps=true"), &log);
        let (code, printed, _) = run_plugin(&running, PROXY_SCRIPT, "doctor");
        let is_noted = printed.contains(&format!("not checked: the errors in Kafka's log: {unread}"));
        assert_eq!((code, is_noted), (0, is_unread), "{log}{printed}");
    }
}

#[test]
fn ipv4_option_is_the_cause_only_without_ipv4() {
    let log = "[2026-01-01 10:00:00,000] ERROR Exiting Kafka due to fatal exception during startup. (kafka.Kafka$)\n\
               java.util.concurrent.CancellationException";
    let with_addresses = |addresses: Json| {
        let proxied = cluster_with_ended_kafka(&terminated(1, "Error", 2), log);
        proxied.objects.edit(POD, |pod| {
            pod["status"]["podIPs"] = addresses;
            pod["spec"]["containers"][0]["env"] =
                json!([{"name": "KAFKA_OPTS", "value": "-Da=b -Djava.net.preferIPv4Stack=true"}]);
        });
        proxied
    };
    let describe = "kubectl describe pod events-1 --namespace prod";
    let only_ipv6 = with_addresses(json!([{"ip": "fd00:244::12"}]));
    assert_eq!(check_first(&only_ipv6, 1, "Ipv6Disabled", "remove that option from KAFKA_OPTS", describe).len(), 1);
    let dual_stack = with_addresses(json!([{"ip": "fd00:244::12"}, {"ip": "10.244.0.12"}]));
    check_first(&dual_stack, 1, "KafkaEnded", "CancellationException", KAFKA_LOG);
}

#[test]
fn end_of_a_log_with_long_lines_is_read() {
    let proxied = cluster_with_ended_kafka(&terminated(1, "Error", 2), &"x".repeat(3 << 20));
    let end = format!("{POD}/log?container=kafka&previous=true&tailLines=100");
    proxied.objects.put_text(&end, &kafka_log("out-of-memory"));
    check_first(&proxied, 1, "KafkaOutOfMemory", "Java heap space", KAFKA_LOG);
}

#[test]
fn log_shows_no_password_and_no_control_character() {
    let log = "[2026-01-01 10:00:00,000] ERROR Exiting Kafka due to fatal exception \u{1b}[2J (kafka.Kafka$)\n\
               java.lang.IllegalArgumentException: PlainLoginModule required password=\"hunter2\";";
    let (_, printed, failed) =
        run_plugin(&cluster_with_ended_kafka(&terminated(1, "Error", 2), log), PROXY_SCRIPT, "doctor");
    let output = printed + &failed;
    assert!(
        output.contains("password=<redacted>") && !output.contains("hunter2") && !output.contains('\u{1b}'),
        "{output}"
    );
}

/// The reasons of the findings, each with its evidence. None may change the exit code.
fn warnings(proxied: &FakeCluster) -> Vec<String> {
    findings(proxied, 0).iter().map(|found| format!("{} {}", found["reason"], found["evidence"])).collect()
}

#[test]
fn voters_on_one_machine_are_a_warning() {
    let proxied = cluster();
    assert_eq!(warnings(&proxied), [""; 0]);
    proxied.objects.edit(POD, |pod| pod["spec"]["nodeName"] = json!("worker-0"));
    assert_eq!(warnings(&proxied), [r#""VotersOnOneMachine" ["worker-0: events-0, events-1"]"#]);
}

#[test]
fn innermost_mount_decides_whether_data_outlives_the_pod() {
    let with_mounts = |mounts: Json| {
        let proxied = cluster();
        proxied.objects.edit(POD, |pod| {
            pod["spec"]["volumes"] =
                json!([{"name": "scratch", "emptyDir": {}}, {"name": "disk", "persistentVolumeClaim": {}}]);
            pod["spec"]["containers"][0]["volumeMounts"] = mounts;
        });
        warnings(&proxied)
    };
    let mount = |name: &str, path: &str| json!({"name": name, "mountPath": path});
    assert_eq!(with_mounts(json!([mount("disk", "/var/lib/kafka/data/"), mount("scratch", "/var")])), [""; 0]);
    assert_eq!(with_mounts(json!([mount("disk", "/var"), mount("scratch", "/var/lib/kafka/dat")])), [""; 0]);
    assert_eq!(
        with_mounts(json!([mount("disk", "/var"), mount("scratch", "/var/lib/kafka")])),
        [r#""DataNotPersistent" ["events-1: /var/lib/kafka/data is in the volume scratch"]"#]
    );
}

#[test]
fn missing_rack_is_a_warning_only_with_several_zones() {
    let proxied = cluster();
    let set_zone = |machine: &str, zone: &str| {
        let labels = json!({"topology.kubernetes.io/zone": zone});
        proxied.objects.put(&format!("/api/v1/nodes/{machine}"), json!({"metadata": {"labels": labels}}));
    };
    let set_rack = |pod, rack| edit_status(&proxied, pod, |snapshot| snapshot.rack = Some(BoundedText::new(rack)));
    set_zone("worker-0", "a");
    set_zone("worker-1", "a");
    set_rack("events-0", "a");
    set_rack("events-1", "");
    assert_eq!(warnings(&proxied), [""; 0]);
    set_zone("worker-1", "b");
    assert_eq!(warnings(&proxied), [r#""RackMissing" ["without a rack: events-1"]"#]);
    proxied.objects.set_refusal("/api/v1/nodes/worker-1", 403, "forbidden");
    let (code, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
    assert!(code == 0 && printed.contains("racks: no permission to get nodes"), "{printed}");
    proxied.objects.clear_refusal("/api/v1/nodes/worker-1");
    set_rack("events-1", "b");
    assert_eq!(warnings(&proxied), [""; 0]);
}

#[test]
fn stop_is_no_crash() {
    let describe = "kubectl describe pod events-1 --namespace prod";
    for (exit_code, reason) in [(143, "Error"), (0, "Completed"), (255, "Unknown")] {
        let proxied = cluster_with_ended_kafka(&terminated(exit_code, reason, 2), &kafka_log("port-in-use"));
        check_first(&proxied, 1, "PodNotReady", "CrashLoopBackOff", describe);
    }
    // The kubelet kills Kafka at the end of the grace period.
    let proxied = cluster_with_ended_kafka(&terminated(137, "Error", 0), "");
    proxied.objects.edit(POD, |pod| pod["metadata"]["deletionTimestamp"] = minutes_ago(0));
    check_first(&proxied, 1, "PodNotReady", "it is being deleted", describe);
}

#[test]
fn crash_of_a_ready_pod_is_a_warning_for_an_hour() {
    let crashed = |minutes| {
        let proxied = cluster();
        let last_state = terminated(137, "OOMKilled", minutes);
        proxied.objects.edit(POD, |pod| pod["status"]["containerStatuses"][0]["lastState"] = last_state);
        proxied
    };
    check_first(&crashed(50), 0, "KafkaOomKilled", "it is running again", KAFKA_LOG);
    assert_eq!(findings(&crashed(70), 0), Vec::<Json>::new());
}

#[test]
fn kafka_that_serves_again_explains_no_other_finding() {
    let proxied = cluster();
    proxied.objects.edit(POD, |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["containerStatuses"][0]["lastState"] = terminated(137, "Error", 2);
    });
    let found =
        Vec::from_iter(findings(&proxied, 1).iter().map(|one| format!("{} {}", one["severity"], one["reason"])));
    assert_eq!(found, [r#""critical" "PodNotReady""#, r#""warning" "KafkaEnded""#]);
}

#[test]
fn doctor_does_not_refer_back_to_a_status_that_refers_to_it() {
    let proxied = cluster();
    let now = SystemTime::now().max(snapshot_of(&proxied, "events-0").taken_at);
    let declaration =
        HealthCondition::new(Reason::DeclarationNotApplied, "topic a is rejected", now, now + Duration::from_hours(1));
    let mut clock =
        HealthCondition::new(Reason::ClockNotSynchronized, "it differs", now, now + Duration::from_hours(1));
    clock.remedy = Some(BoundedText::new("kraftlet doctor"));
    edit_status(&proxied, "events-0", |snapshot| snapshot.conditions.extend([declaration, clock]));
    let next = Vec::from_iter(findings(&proxied, 0).into_iter().map(|mut one| one["next"].take()));
    assert_eq!(next, [json!("kubectl describe pod events-0 --namespace prod"), Json::Null]);
}

#[test]
fn error_of_init_explains_the_pod_and_its_agent() {
    let proxied = cluster_with_unready_pod();
    let mut last_state = terminated(2, "Error", 2);
    last_state["terminated"]["message"] = json!("error: the key does not belong to leaf 5f3a91c2 [KeyMismatch]\n");
    proxied.objects.edit(POD, |pod| {
        let waiting = |name| json!({"name": name, "state": {"waiting": {"reason": "PodInitializing"}}});
        pod["status"]["phase"] = json!("Pending");
        pod["status"]["initContainerStatuses"] = json!([crash_loop("kraftlet-init", &last_state), waiting("kraftlet")]);
        pod["status"]["containerStatuses"] = json!([waiting("kafka")]);
    });
    set_log(&proxied, "kraftlet-init", true, "");
    let next = "kubectl logs events-1 --container kraftlet-init --previous --namespace prod";
    let text = "`init` has exited with code 2: the key does not belong to leaf 5f3a91c2 [KeyMismatch]";
    assert_eq!(check_first(&proxied, 1, "InitFailed", text, next).len(), 1);

    let error = format!("error: {}; want a leader [EmptyDiskLeaderMissing]\n", "Connection refused, ".repeat(40));
    let note = "note: run `kubectl kraftlet remove events -n prod --confirm`";
    last_state["terminated"]["message"] = json!(error.repeat(3) + note);
    proxied
        .objects
        .edit(POD, |pod| pod["status"]["initContainerStatuses"][0] = crash_loop("kraftlet-init", &last_state));
    let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
    assert!(printed.contains(note) && printed.contains("want a leader [EmptyDiskLeaderMissing]"), "{printed}");
}

#[test]
fn ended_agent_comes_before_the_pod_that_it_leaves_unready() {
    let proxied = cluster();
    proxied.objects.edit(POD, |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["initContainerStatuses"][0] = crash_loop("kraftlet", &terminated(137, "OOMKilled", 2));
    });
    set_log(&proxied, "kraftlet", true, "");
    let next = "kubectl logs events-1 --container kraftlet --previous --namespace prod";
    assert_eq!(check_first(&proxied, 1, "AgentNotRunning", "its memory limit (OOMKilled)", next).len(), 1);
}

#[test]
fn crashed_kafka_is_not_taken_for_a_recovery() {
    for (exit_code, runs_again) in [(1, false), (1, true), (137, false)] {
        let proxied = recovering(0, ControllerStatus::CaughtUp);
        set_log(&proxied, "kafka", true, "");
        edit_pod(&proxied, "events-1", |pod| {
            let status = &mut pod["status"]["containerStatuses"][0];
            status["lastState"] = terminated(exit_code, "Error", 1);
            if !runs_again {
                status["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
            }
        });
        let all = check_first(&proxied, 1, "KafkaEnded", "", KAFKA_LOG);
        assert!(!json!(all).to_string().contains("LogRecoveryRunning"), "{all:#?}");
    }
}

#[test]
fn lost_metadata_comes_before_an_ended_kafka() {
    let proxied = cluster_with_ended_kafka(&terminated(1, "Error", 2), "");
    let since = SystemTime::UNIX_EPOCH + Duration::from_secs(1);
    let loss = HealthCondition::new(Reason::MetadataLost, "the high watermark fell", since, since);
    edit_status(&proxied, "events-1", |snapshot| snapshot.conditions.push(loss));
    assert_eq!(check_first(&proxied, 1, "MetadataLost", "the high watermark fell", STATUS)[1]["reason"], "KafkaEnded");
}

#[test]
fn no_restart_is_advised_while_a_changed_node_is_down() {
    let proxied = cluster_with_ended_kafka(&terminated(1, "Error", 2), &kafka_log("invalid-property"));
    let now = SystemTime::now();
    edit_status(&proxied, "events-0", |snapshot| {
        snapshot.set_changed_keys(Some(vec![BoundedText::new("num.io.threads")]));
        let deadline = now + Duration::from_secs(3600);
        snapshot.conditions.push(HealthCondition::new(Reason::RestartNeeded, "Kafka must be restarted", now, deadline));
    });
    let text = "after a change to the settings (num.io.threads); do not restart the other nodes";
    let all = check_first(&proxied, 1, "NodeDownAfterChange", text, KAFKA_LOG);
    assert!(all[0]["evidence"].to_string().contains("Invalid value many"), "{all:#?}");
    assert_eq!(Vec::from_iter(all[1..].iter().map(|finding| &finding["reason"])), ["RestartPending", "RestartNeeded"]);
    for finding in &all[1..] {
        let is_held = finding["cause"].as_str().unwrap().starts_with("do not restart this pod while events-1 is down");
        assert!(is_held && finding["next"] == STATUS, "{finding:#}");
    }
    // The change cannot be the cause if the node that is down does not have it either.
    edit_status(&proxied, "events-1", |snapshot| snapshot.set_changed_keys(Some(vec![BoundedText::new("a")])));
    check_first(&proxied, 1, "KafkaConfigurationInvalid", "num.io.threads", KAFKA_LOG);
}

#[test]
fn changed_template_is_a_change_too() {
    let proxied = cluster_with_ended_kafka(&terminated(137, "OOMKilled", 2), "");
    change_template(&proxied, "OnDelete", &["events-1"]);
    let all = check_first(&proxied, 1, "NodeDownAfterChange", "a change to the pod template", KAFKA_LOG);
    assert_eq!((&all[1]["reason"], &all[1]["next"]), (&json!("PodTemplateOutdated"), &json!(STATUS)));
}

#[test]
fn pod_with_a_refused_secret_is_not_restarted() {
    let proxied = cluster();
    let now = SystemTime::now();
    let refusal = HealthCondition::new(Reason::MountedCertificateRefused, "the key is of another leaf", now, now);
    edit_status(&proxied, "events-1", |snapshot| snapshot.conditions.push(refusal));
    check_first(&proxied, 1, "MountedCertificateRefused", "the key is of another leaf", STATUS);
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart events-1");
    assert!(code == 2 && failed.contains("events-1 is not restarted: the key is of another leaf"), "{failed}");
}

#[test]
fn denied_node_is_named_with_principal_and_acl() {
    let proxied = cluster_with_unready_pod();
    set_log(&proxied, "kafka", false, &kafka_log("denied"));
    let next = "kubectl logs events-1 --container kafka --namespace prod";
    let all = check_first(&proxied, 1, "NodePrincipalDenied", "the ACL ClusterAction", next);
    assert!(all[0]["evidence"].to_string().contains("has the principal User:CN="), "{all:#?}");
}

fn recovering(recovered_partitions: u64, controller: ControllerStatus) -> FakeCluster {
    let proxied = cluster_with_unready_pod();
    set_log(&proxied, "kafka", false, "");
    edit_status(&proxied, "events-1", |snapshot| {
        snapshot.startup.as_mut().unwrap().recovery = Some(LogRecovery { recovered_partitions, all_partitions: 12 });
        snapshot.controller.as_mut().unwrap().status = controller;
    });
    proxied
}

#[test]
fn recovering_broker_is_only_a_warning() {
    let proxied = recovering(3, ControllerStatus::CaughtUp);
    assert_eq!(check_first(&proxied, 0, "LogRecoveryRunning", "recovered 3 of 12 logs", STATUS).len(), 1);
    // These brokers wait for the quorum.
    for waiting in [recovering(0, ControllerStatus::Silent), recovering(12, ControllerStatus::CaughtUp)] {
        assert_eq!(findings(&waiting, 1)[0]["reason"], "PodNotReady");
    }
}

#[test]
fn recovery_is_named_before_its_first_log_is_done() {
    let proxied = recovering(0, ControllerStatus::CaughtUp);
    edit_pod(&proxied, "events-1", |pod| {
        pod["status"]["containerStatuses"][0]["lastState"] = terminated(137, "Error", 1)
    });
    let all = check_first(&proxied, 0, "LogRecoveryRunning", "recovered 0 of 12 logs", STATUS);
    assert!(all.len() == 1 && all[0]["evidence"].to_string().contains("killed with SIGKILL"), "{all:#?}");
}

#[test]
fn no_restart_is_advised_while_a_node_cannot_log_in() {
    let proxied = cluster_with_unready_pod();
    let changed = vec![BoundedText::new("listener.name.internal.plain.sasl.jaas.config")];
    edit_status(&proxied, "events-0", |snapshot| snapshot.set_changed_keys(Some(changed)));
    let check_is_held = |all: &[Json]| {
        assert_eq!((&all[1]["reason"], &all[1]["next"]), (&json!("RestartPending"), &json!(STATUS)));
        assert!(all[1]["cause"].as_str().unwrap().starts_with("do not restart this pod while events-1 is down"));
    };
    set_log(&proxied, "kafka", false, "");
    check_is_held(&findings(&proxied, 1));
    let log = "[2026-01-01 10:00:00,000] ERROR [RaftManager id=1] Connection to node 0 (events-0/10.0.0.1:9093) failed \
               authentication due to: Authentication failed: Invalid username or password (a.NetworkClient)";
    set_log(&proxied, "kafka", false, log);
    let next = "kubectl logs events-1 --container kafka --namespace prod";
    check_is_held(&check_first(&proxied, 1, "NodeDownAfterChange", "LoginRejected: Kafka cannot log in", next));
}

#[test]
fn update_behind_a_broken_pod_names_that_pod() {
    let proxied = cluster_with_ended_kafka(&terminated(137, "OOMKilled", 2), "");
    change_template(&proxied, "RollingUpdate", &[]);
    let all = check_first(&proxied, 1, "KafkaOomKilled", "well above the heap", KAFKA_LOG);
    assert_eq!(all[1]["reason"], "RollingUpdateBlocked");
    assert!(all[1]["cause"].as_str().unwrap().contains("delete the pod events-1"), "{all:#?}");
    // The deletion of a pod with the new template would not help.
    change_template(&proxied, "RollingUpdate", &["events-1"]);
    assert_eq!(check_first(&proxied, 1, "NodeDownAfterChange", "the pod template", KAFKA_LOG).len(), 1);
    let proxied = recovering(3, ControllerStatus::CaughtUp);
    edit_pod(&proxied, "events-1", |pod| pod["status"]["conditions"][0]["lastTransitionTime"] = minutes_ago(30));
    change_template(&proxied, "RollingUpdate", &[]);
    assert_eq!(check_first(&proxied, 0, "LogRecoveryRunning", "", STATUS).len(), 1);
}

#[test]
fn low_replication_factor_is_a_warning() {
    let proxied = cluster();
    edit_status(&proxied, "events-1", |snapshot| {
        snapshot.stop.as_mut().unwrap().notes = vec![
            StopFinding::new(Reason::PartitionsNotReplicated, "1 partition (logs-0)"),
            StopFinding::new(Reason::ReplicationFactorTooLow, "1 partition (orders-0)"),
            StopFinding::new(Reason::NodeIsLeader, "node 1 is the leader"),
        ];
    });
    let want = [
        r#""PartitionsNotReplicated" ["events-1: 1 partition (logs-0)"]"#,
        r#""ReplicationFactorTooLow" ["events-1: 1 partition (orders-0)"]"#,
    ];
    assert_eq!(warnings(&proxied), want);
}

#[test]
fn frozen_broker_has_a_remedy() {
    let proxied = cluster();
    let now = SystemTime::now();
    let frozen = HealthCondition::new(Reason::BrokerFrozen, "its listener has not responded", now, now);
    edit_status(&proxied, "events-1", |snapshot| snapshot.conditions.push(frozen));
    let next = "kubectl kraftlet restart --namespace prod --cluster events events-1 --dry-run";
    check_first(&proxied, 1, "BrokerFrozen", "take a thread dump", next);
}

#[test]
fn cluster_is_healthy_only_with_all_observations() {
    assert_eq!(findings(&cluster(), 0), Vec::<Json>::new());
    let proxied = cluster();
    edit_status(&proxied, "events-1", |snapshot| snapshot.quorum = None);
    check_first(&proxied, 2, "NodeNotObserved", "the quorum has not been observed yet", STATUS);
    // Kubernetes calls the pod ready until three probes have failed.
    let proxied = cluster();
    edit_status(&proxied, "events-1", |snapshot| snapshot.broker.as_mut().unwrap().status = BrokerStatus::Starting);
    check_first(&proxied, 1, "HealthCheckFailed", "broker: Starting", STATUS);
    let proxied = cluster();
    proxied.objects.set_refusal(STATEFUL_SET, 403, "forbidden");
    assert!(findings(&proxied, 2)[0]["cause"].as_str().unwrap().ends_with("no permission to get StatefulSets"));
}
