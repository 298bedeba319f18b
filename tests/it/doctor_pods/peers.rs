//! The comparison of each node with its peers, in a cluster of three.

use std::time::{Duration, SystemTime};

use serde_json::{Value as Json, json};

use kraftlet::base::Reason;
use kraftlet::base::reporting::{BoundedText, HealthCondition};
use kraftlet::health::{RenewalOutcome, Snapshot};
use kraftlet::quorum::{BrokerStatus, PeerLink, ResponseTimes, StopFinding};

use crate::doctor_pods::dependencies::{scale_to_zero, with_signer};
use crate::doctor_pods::{
    POD, STATEFUL_SET, change_template, cluster, edit_pod, edit_status, findings, minutes_ago, warnings,
};
use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::installation::SIGNER;
use crate::support::plugin::{PROXY_SCRIPT, run_plugin, set_agent_status, snapshot_of};

const PODS: [&str; 3] = ["events-0", "events-1", "events-2"];

/// Three healthy nodes that reach each other. Node N has the address 10.0.0.N.
fn three_nodes() -> FakeCluster {
    let proxied = cluster();
    proxied.objects.edit(STATEFUL_SET, |set| set["spec"]["replicas"] = json!(3));
    let pod = proxied.objects.get(POD).unwrap();
    let snapshot = snapshot_of(&proxied, "events-1");
    for (id, name) in (0..3).zip(PODS) {
        let mut pod = pod.clone();
        pod["metadata"]["name"] = json!(name);
        pod["metadata"]["uid"] = json!(format!("uid-{id}"));
        pod["spec"]["hostname"] = json!(name);
        pod["spec"]["nodeName"] = json!(format!("worker-{id}"));
        pod["spec"]["volumes"] = json!([{"name": format!("kube-api-access-{id}"), "projected": {"defaultMode": 420}}]);
        pod["spec"]["containers"][0]["image"] = json!("kafka:4.4.0");
        pod["status"]["podIP"] = json!(format!("10.0.0.{id}"));
        proxied.objects.put(&POD.replace("events-1", name), pod);
        proxied
            .objects
            .put(&format!("/api/v1/nodes/worker-{id}"), json!({"status": {"nodeInfo": {"machineID": name}}}));
        let link = |peer: i32| PeerLink::reached(peer.try_into().unwrap(), format!("10.0.0.{peer}").parse().ok());
        let mut snapshot =
            Snapshot { peers: (0..3).filter(|peer| *peer != id).map(link).collect(), ..snapshot.clone() };
        snapshot.node.pod = BoundedText::new(name);
        snapshot.node.node_id = id.try_into().unwrap();
        set_agent_status(&proxied, &snapshot);
        set_kafka_log(&proxied, name, "");
    }
    proxied
}

fn set_kafka_log(proxied: &FakeCluster, pod: &str, log: &str) {
    let path = format!("{}/log?container=kafka&previous=false&tailLines=2000", POD.replace("events-1", pod));
    proxied.objects.put_text(&path, log);
    proxied.objects.put_text(&format!("{path}&timestamps=true"), log);
}

/// Each link is from one node to another. `address` replaces the one that the name has resolved to.
fn fail_links(proxied: &FakeCluster, links: &[(usize, i32)], reason: Reason, address: Option<&str>) {
    for (from, to) in links {
        edit_status(proxied, PODS[*from], |snapshot| {
            let link = snapshot.peers.iter_mut().find(|link| link.node_id == (*to).try_into().unwrap()).unwrap();
            link.failure = Some(StopFinding::new(reason, "it fails"));
            link.address = address.map_or(link.address, |address| address.parse().ok());
        });
    }
}

fn make_unready(proxied: &FakeCluster, pod: &str) {
    edit_pod(proxied, pod, |pod| pod["status"]["conditions"][0]["status"] = json!("False"));
    edit_status(proxied, pod, |snapshot| snapshot.broker.as_mut().unwrap().status = BrokerStatus::Fenced);
}

/// A critical symptom on events-0, which must not come first.
fn add_consequence(proxied: &FakeCluster) {
    let now = SystemTime::now();
    let condition = HealthCondition::new(Reason::PartitionsUnderMinIsr, "6 partitions", now, now);
    edit_status(proxied, "events-0", |snapshot| snapshot.conditions.push(condition));
}

/// `want` has reason, subject and cause of the first finding, which is returned.
fn check_first(proxied: &FakeCluster, want: &str) -> Json {
    let first = findings(proxied, 1).remove(0);
    let [reason, subject, cause] = ["reason", "subject", "cause"].map(|key| first[key].as_str().unwrap());
    assert_eq!(format!("{reason} {subject}: {cause}"), want, "{first:#}");
    first
}

#[test]
fn healthy_nodes_may_differ() {
    let proxied = three_nodes();
    edit_pod(&proxied, "events-2", |pod| pod["spec"]["containers"][0]["image"] = json!("kafka:4.4.1"));
    assert_eq!(warnings(&proxied), [""; 0]);
}

fn refuse_stop(proxied: &FakeCluster, pod: &str, reason: Reason) {
    edit_status(proxied, pod, |snapshot| {
        snapshot.stop.as_mut().unwrap().blockers = vec![StopFinding::new(reason, "why")]
    });
    let refusal = (503, json!({"safe": false, "message": reason.name()}));
    proxied.agents.lock().unwrap().get_mut(pod).unwrap().insert("/v1/safe-to-stop", refusal);
}

#[test]
fn broker_that_loads_groups_is_named() {
    let proxied = three_nodes();
    refuse_stop(&proxied, "events-2", Reason::GroupsLoading);
    let first = findings(&proxied, 0).remove(0);
    assert_eq!([&first["reason"], &first["pod"]], ["GroupsLoading", "events-2"]);
}

#[test]
fn only_sick_nodes_that_refuse_lead_to_a_forced_stop() {
    for (is_sick, reason, want) in [
        (true, Reason::QuorumUnknown, true),
        (false, Reason::QuorumUnknown, false),
        (true, Reason::PeerStopping, false),
        (true, Reason::MetadataLost, false),
    ] {
        let proxied = three_nodes();
        for pod in PODS {
            if is_sick {
                make_unready(&proxied, pod);
            }
            refuse_stop(&proxied, pod, reason);
        }
        for command in ["doctor", "restart events-1 --timeout 1s"] {
            let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, command);
            assert_eq!(printed.contains("#stop-a-pod-anyway"), want, "{command} {reason}: {printed}{failed}");
        }
    }
}

/// Each node refuses its stop, and those in `sick` are not ready.
fn refusing_nodes(sick: &[&str]) -> FakeCluster {
    let proxied = three_nodes();
    sick.iter().for_each(|pod| make_unready(&proxied, pod));
    for pod in PODS {
        refuse_stop(&proxied, pod, Reason::QuorumUnknown);
    }
    proxied
}

#[test]
fn forced_stop_names_no_healthy_pod() {
    let proxied = refusing_nodes(&["events-2"]);
    for (command, want) in [
        ("doctor", Some("events-2")),
        ("restart events-2 --timeout 1s", Some("this pod")),
        ("restart events-1 --timeout 1s", None),
    ] {
        let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, command);
        let (before, after) = if command == "doctor" {
            ("if the only fix is to restart ", ", see ")
        } else {
            ("if only a restart of ", " helps")
        };
        let pods = printed.split_once(before).and_then(|(_, rest)| rest.split(after).next());
        assert_eq!(pods, want, "{command}: {printed}{failed}");
    }
}

#[test]
fn no_restart_is_offered_while_the_source_fails() {
    for (reason, is_expired, want) in [
        (Reason::SignerUnreachable, false, false),
        (Reason::CertificateRequestPending, false, false),
        (Reason::ListenerNotResponding, true, false),
        (Reason::ListenerNotResponding, false, true),
        (Reason::RestartNeeded, false, true),
    ] {
        let proxied = refusing_nodes(&PODS);
        edit_status(&proxied, "events-2", |snapshot| {
            let certificate = &mut snapshot.certificates[0];
            let last = certificate.last_renewal.clone().unwrap();
            certificate.record_renewal(RenewalOutcome { reason: reason.into(), ..last });
            if is_expired {
                certificate.installed.as_mut().unwrap().not_after = SystemTime::now();
            }
        });
        for command in ["doctor", "restart events-1 --timeout 1s"] {
            let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, command);
            assert_eq!(printed.contains("#stop-a-pod-anyway"), want, "{command} {reason}: {printed}{failed}");
        }
    }
}

#[test]
fn wrong_clock_comes_before_its_consequences() {
    let proxied = three_nodes();
    add_consequence(&proxied);
    edit_status(&proxied, "events-2", |snapshot| snapshot.taken_at -= Duration::from_hours(1));
    let first = findings(&proxied, 1).remove(0);
    assert_eq!((&first["reason"], &first["pod"]), (&json!("ClockNotSynchronized"), &json!("events-2")));
    assert!(first["cause"].as_str().unwrap().contains(" s behind the time on events-0, events-1"), "{first:#}");
}

#[test]
fn name_that_leads_to_another_node_is_named() {
    let proxied = three_nodes();
    fail_links(&proxied, &[(0, 2), (1, 2)], Reason::TlsHandshakeFailed, Some("10.0.0.1"));
    let want =
        "NodeAddressMismatch events-2: DNS: the pod's DNS name does not resolve to its address from events-0, events-1";
    let line = "from events-0, events-1 to events-2: the name resolves to 10.0.0.1, the address of events-1, \
         expected 10.0.0.2";
    assert_eq!(check_first(&proxied, want)["evidence"], json!([line]));
}

#[test]
fn pod_with_a_wrong_resolver_is_named() {
    let proxied = three_nodes();
    fail_links(&proxied, &[(1, 2)], Reason::KafkaNotRunning, Some("10.9.9.9"));
    let cause = "in this pod, the DNS names of these peers do not resolve to their addresses: events-2";
    check_first(&proxied, &format!("NodeAddressMismatch events-1: DNS: {cause}"));
}

#[test]
fn node_with_the_most_failed_links_is_named() {
    let proxied = three_nodes();
    add_consequence(&proxied);
    fail_links(&proxied, &[(0, 1), (2, 1), (1, 0), (1, 2)], Reason::PeerUnreachable, None);
    let cause = "this node cannot be reached from events-0, events-2, and this node cannot reach events-0, events-2";
    check_first(&proxied, &format!("NodeCutOff events-1: network: {cause}"));
    assert_eq!(findings(&proxied, 1).len(), 1);
}

#[test]
fn way_to_stop_is_shown_only_while_the_peers_reach_each_other() {
    for failure in [Reason::PeerUnreachable, Reason::PeerNotResponding] {
        let proxied = three_nodes();
        let report = || format!("{:#}", json!(findings(&proxied, 1)));

        fail_links(&proxied, &[(0, 1), (2, 1), (1, 0), (1, 2)], failure, None);
        assert!(report().contains("kubectl cordon worker-1 && kubectl delete pod events-1"), "{}", report());

        fail_links(&proxied, &[(0, 2)], failure, None);
        assert!(!report().contains("kubectl cordon"), "{}", report());
    }
}

#[test]
fn way_to_stop_is_not_shown_while_the_signer_is_down() {
    let proxied = with_signer(three_nodes());
    let report = || format!("{:#}", json!(findings(&proxied, 1)));
    fail_links(&proxied, &[(0, 1), (2, 1), (1, 0), (1, 2)], Reason::PeerUnreachable, None);
    assert!(report().contains("kubectl delete pod events-1"), "{}", report());

    proxied.objects.edit(SIGNER, scale_to_zero);
    assert!(report().contains("do not restart this pod") && !report().contains("kubectl delete"), "{}", report());
}

#[test]
fn node_with_another_ca_is_no_fault_of_the_network() {
    let proxied = three_nodes();
    add_consequence(&proxied);
    fail_links(&proxied, &[(0, 1), (2, 1), (1, 0), (1, 2)], Reason::IssuerNotTrusted, None);

    let cause = "this node has a different CA from events-0, events-2; each node fetches the current CA from its \
                 source, so check that all nodes get the same CA";
    let first = check_first(&proxied, &format!("IssuerNotTrusted events-1: CA: {cause}"));
    assert!(first["evidence"][0].as_str().unwrap().contains("certificate node was issued by the CA "), "{first:#}");
}

#[test]
fn of_two_ends_the_one_that_is_not_ready_is_named() {
    for (pod, other) in [("events-0", "events-2"), ("events-2", "events-0")] {
        let proxied = three_nodes();
        fail_links(&proxied, &[(0, 2), (2, 0)], Reason::PeerUnreachable, None);
        make_unready(&proxied, pod);
        let cause = format!("this node cannot be reached from {other}, and this node cannot reach {other}");
        check_first(&proxied, &format!("NodeCutOff {pod}: network: {cause}"));
    }
}

#[test]
fn machine_is_suspected_before_kubernetes_notices() {
    let proxied = three_nodes();
    add_consequence(&proxied);
    fail_links(&proxied, &[(0, 1), (2, 1)], Reason::PeerUnreachable, None);
    proxied.agents.lock().unwrap().remove("events-1");
    proxied.objects.set_refusal(&format!("{POD}/portforward"), 500, "error dialing backend");
    let first =
        check_first(&proxied, "NodeCutOff events-1: network: this node cannot be reached from events-0, events-2");
    assert_eq!(first["evidence"][0], "its agent does not respond either; machine worker-1 may be down");
}

#[test]
fn crash_and_freeze_are_named_while_the_pod_is_ready() {
    for (failure, want) in
        [(Reason::KafkaNotRunning, "KafkaNotRunning"), (Reason::PeerNotResponding, "KafkaNotResponding")]
    {
        let proxied = three_nodes();
        add_consequence(&proxied);
        fail_links(&proxied, &[(0, 1), (2, 1), (0, 2), (1, 2)], failure, None);
        let all = findings(&proxied, 1);
        assert_eq!((&all[0]["reason"], &all[0]["subject"]), (&json!(want), &json!("events-1: Kafka, events-2: Kafka")));
    }
}

#[test]
fn node_is_not_called_frozen_by_one_peer_that_is_cut_off() {
    let proxied = three_nodes();
    edit_status(&proxied, "events-0", |snapshot| snapshot.peers.clear());
    fail_links(&proxied, &[(1, 0), (1, 2)], Reason::PeerNotResponding, None);
    check_first(&proxied, "NodeCutOff events-1: network: this node cannot reach events-0, events-2");
    assert_eq!(findings(&proxied, 1).len(), 1);
}

#[test]
fn pod_that_is_down_comes_before_one_that_waits_for_it() {
    let proxied = three_nodes();
    make_unready(&proxied, "events-0");
    make_unready(&proxied, "events-2");
    fail_links(&proxied, &[(0, 2), (1, 2)], Reason::KafkaNotRunning, None);
    check_first(&proxied, "PodNotReady events-2: pod, events-0: pod: it is running but not ready");
}

#[test]
fn busy_broker_is_slow_and_does_not_hang() {
    let proxied = three_nodes();
    let times = ResponseTimes { median: Duration::from_millis(1600), longest: Duration::from_millis(2700) };
    edit_status(&proxied, "events-2", |snapshot| snapshot.broker.as_mut().unwrap().response_times = Some(times));
    fail_links(&proxied, &[(0, 2), (1, 2)], Reason::KafkaSlow, None);

    let first = findings(&proxied, 0).remove(0);
    assert_eq!(first["subject"], "events-2: Kafka");
    assert_eq!(first["cause"], "Kafka is slow: a response takes 1.6 s, and up to 2.7 s; check its load, CPU and disks");
}

#[test]
fn only_a_recent_lack_of_memory_is_more_than_a_note() {
    let proxied = three_nodes();
    let memory = "java.lang.OutOfMemoryError: unable to create native thread";
    for (minutes, exception, want_code) in
        [(3, memory, 1), (30, memory, 0), (3, "java.io.IOException: client java.lang.OutOfMemoryError", 0)]
    {
        let lines = [
            (600, "[2026-01-01 10:00:00,000] ERROR The oldest kind (a.B)"),
            (500, "[2026-01-01 10:00:00,000] ERROR No leader for orders-1 (a.B)"),
            (400, "[2026-01-01 10:00:00,000] ERROR Login with password=hunter2 (a.B)"),
            (200, "[2026-01-01 10:00:00,000] ERROR No leader for users-12 (a.B)"),
            (minutes, "[2026-01-01 10:00:00,000] ERROR Error starting a fetcher (a.B)"),
            (minutes, exception),
        ];
        let stamped = lines.map(|(minutes, line)| format!("{} {line}", minutes_ago(minutes).as_str().unwrap()));
        set_kafka_log(&proxied, "events-2", &stamped.join("\n"));

        let (code, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
        assert_eq!(code, want_code, "{printed}");
        assert_eq!(printed.contains("events-2: Kafka  KafkaOutOfMemory"), want_code == 1, "{printed}");
        let notes =
            printed.lines().filter_map(|line| Some(line.split_once("events-2: Kafka has logged this error ")?.1));
        let want = [
            &format!("1 time, most recently {minutes}m ago: {exception}"),
            "2 times, most recently 3h ago: No leader for users-12 (a.B)",
            "1 time, most recently 6h ago: Login with password=<redacted>",
        ];
        let lines = if want_code == 0 { 1 } else { 3 };
        assert_eq!(Vec::from_iter(notes), want[..lines]);
    }
}

#[test]
fn exception_without_a_message_follows_that_of_its_entry() {
    let proxied = three_nodes();
    let message = "Failed to load metadata from __consumer_offsets-1 (a.B)";
    let exception = "java.nio.BufferUnderflowException";
    set_kafka_log(&proxied, "events-2", &format!("[2026-01-01 10:00:00,000] ERROR {message}\n{exception}"));
    let printed = run_plugin(&proxied, PROXY_SCRIPT, "doctor").1;
    assert!(printed.contains(&format!("Kafka has logged this error 1 time: {message}: {exception}")), "{printed}");
}

#[test]
fn unknown_fault_names_the_node_that_differs() {
    let proxied = three_nodes();
    make_unready(&proxied, "events-1");
    for (pod, password) in PODS.into_iter().zip(["hunter1", "hunter2", "hunter1"]) {
        let variables = json!([{"name": "LOGIN", "value": password}]);
        edit_pod(&proxied, pod, |pod| pod["spec"]["containers"][0]["env"] = variables);
    }
    edit_pod(&proxied, "events-1", |pod| pod["spec"]["containers"][0]["image"] = json!("kafka:nightly"));
    edit_status(&proxied, "events-1", |snapshot| snapshot.overridden_keys.push(BoundedText::new("max.connections")));
    proxied.objects.edit("/api/v1/nodes/worker-1", |machine| {
        machine["status"]["conditions"] = json!([{"type": "MemoryPressure", "status": "True"}]);
    });
    let want = "NodeDiffers events-1: node: no check has found the cause, but this node differs from its peers: \
                spec.containers[kafka].env[LOGIN].value differs from its value in events-0, events-2";
    let evidence = [
        "spec.containers[kafka].image is kafka:nightly; in events-0, events-2 it is kafka:4.4.0",
        "a dynamic config for max.connections is set; in events-0, events-2 it is unset",
        "the machine's condition MemoryPressure is True; in events-0, events-2 it is unset",
        "PodNotReady: it is running but not ready",
    ];
    assert_eq!(check_first(&proxied, want)["evidence"], json!(evidence));
}

#[test]
fn symptom_of_the_cluster_names_the_node_that_differs() {
    let proxied = three_nodes();
    add_consequence(&proxied);
    set_kafka_log(&proxied, "events-1", "[2026-01-01 10:00:00,000] ERROR A peer is slow (a.B)");
    check_first(&proxied, "PartitionsUnderMinIsr events-0: condition: 6 partitions");
    edit_pod(&proxied, "events-2", |pod| pod["spec"]["containers"][0]["resources"] = json!({"limits": {"cpu": "10m"}}));
    let want = "NodeDiffers events-2: node: no check has found the cause, but this node differs from its peers: \
                spec.containers[kafka].resources.limits.cpu is 10m; in events-0, events-1 it is unset";
    check_first(&proxied, want);
}

/// The new pod has another image and address, which its peers have not looked up yet.
#[test]
fn rolling_update_has_only_the_pod_that_starts() {
    let proxied = three_nodes();
    change_template(&proxied, "RollingUpdate", &["events-2"]);
    edit_pod(&proxied, "events-2", |pod| {
        pod["metadata"]["creationTimestamp"] = minutes_ago(0);
        pod["spec"]["containers"][0]["image"] = json!("kafka:4.4.1");
    });
    edit_status(&proxied, "events-2", |snapshot| {
        snapshot.agent.started_at = snapshot.taken_at - Duration::from_secs(20)
    });
    fail_links(&proxied, &[(0, 2)], Reason::PeerUnreachable, Some("10.0.0.77"));
    assert_eq!(warnings(&proxied), [""; 0]);
    fail_links(&proxied, &[(1, 2)], Reason::KafkaNotRunning, None);
    make_unready(&proxied, "events-2");
    let first = check_first(&proxied, "PodNotReady events-2: pod: it is running but not ready");
    assert!(first["evidence"].to_string().contains("image is kafka:4.4.1"), "{first:#}");
    assert_eq!(findings(&proxied, 1).len(), 1);
}

#[test]
fn template_that_cuts_a_node_off_is_named_as_a_change() {
    let proxied = three_nodes();
    change_template(&proxied, "RollingUpdate", &["events-2"]);
    make_unready(&proxied, "events-2");
    fail_links(&proxied, &[(2, 0), (2, 1)], Reason::PeerUnreachable, Some("192.0.2.1"));
    let cause = "the node is down after a change to the pod template; do not restart the other nodes";
    let first = check_first(&proxied, &format!("NodeDownAfterChange events-2: node: {cause}"));
    assert!(first["evidence"].to_string().contains("NodeAddressMismatch: in this pod"), "{first:#}");
}
