//! Tests `kubectl kraftlet` with a fake kubectl on the PATH.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command as StdCommand, Stdio};
use std::time::{Duration, SystemTime};

use assert_cmd::Command;
use kraftlet::base::Reason;
use kraftlet::base::reporting::{BoundedText, HealthCondition};
use kraftlet::pki::{
    CertificateAuthority, ExtendedKeyUsage, KeyAlgorithm, PrivateKey, StorePassword, certificate_pem, generate_key,
    random_serial, read_keystore_pkcs12, read_truststore_pkcs12,
};
use kraftlet::quorum::{BrokerStatus, ListenerPort, QuorumState, StopFinding};
use kraftlet::state::{SecretBytes, new_ca_secret};
use kraftlet::{kafka, pki};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value as Json, json};

use crate::support::agent_server::{LONG_TIMEOUT, request, send_raw};
use crate::support::fake_kubectl_proxy;
use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::plugin::{
    CONFIG_MAP, KUBECTL, PODS, PROXY_SCRIPT, SETTINGS, STATEFUL_SET, cluster, order, plugin_command, run_plugin,
    set_agent_status, snapshot_of,
};
use crate::support::wait::wait_for;

/// `variable` tells the fake kubectl for which of its commands `script` is.
fn check(arguments: &[&str], variable: &str, script: &str, code: i32, want: &str) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    command.env("PATH", format!("{KUBECTL}:/usr/bin:/bin")).env(variable, script);
    let output = command.env("TMPDIR", folder.path()).args(arguments).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!((output.status.code(), printed.as_str()), (Some(code), want), "{arguments:?}");
    // The folder with the socket was removed.
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn error_of_kubectl_is_in_the_message() {
    let status = ["--kubernetes", "status", "--namespace", "prod", "--context", "moon"];
    let script = "[ \"$1\" = --context=moon ] && echo 'error: context \"moon\" does not exist' >&2; exit 1";
    let want = "error: kubectl proxy is not running: context \"moon\" does not exist [KubectlFailed]\n";
    check(&status, "KUBECTL_DOES", script, 2, want);
}

#[test]
fn missing_context_is_explained() {
    let script = "echo 'error: current-context must exist' >&2; exit 1";
    let want = "error: kubectl has no kubeconfig, or no current context; set KUBECONFIG, or use --kubeconfig or \
                --context [KubectlFailed]\n";
    check(&["status", "--kubernetes"], "KUBECTL_VIEWS", script, 2, want);
}

/// The error is written only after kubectl has been waited for. `$$` is kubectl itself, which accepts signals until
/// then.
#[test]
fn error_that_kubectl_writes_at_its_end_is_read() {
    let script = "( while kill -0 $$ 2>/dev/null; do :; done; echo 'error: no route' >&2 ) & exit 1";
    let status = ["--kubernetes", "status", "--namespace", "prod"];
    check(&status, "KUBECTL_DOES", script, 2, "error: kubectl proxy is not running: no route [KubectlFailed]\n");
}

#[test]
fn plugin_has_its_own_command_line() {
    let folder = tempfile::tempdir().unwrap();
    let plugin = folder.path().join("kubectl-kraftlet");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_kraftlet"), &plugin).unwrap();
    for (program, flag) in [(plugin.as_path(), None), (Path::new(env!("CARGO_BIN_EXE_kraftlet")), Some("--kubernetes"))]
    {
        let output = Command::new(program).args(flag).arg("--help").output().unwrap();
        let help = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(help.contains("Usage: kubectl kraftlet [OPTIONS] <COMMAND>"), "{help}");
        let output = Command::new(program).args(flag).args(["renew", "--namespace", "prod"]).output().unwrap();
        assert_eq!(output.status.code(), Some(64));
    }
}

#[derive(serde::Deserialize)]
struct PrintedSecret {
    data: std::collections::BTreeMap<String, SecretBytes>,
}

const TRUST: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-trust";

#[test]
fn page_is_served_only_with_its_token() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("api");
    let _served = fake_kubectl_proxy::serve(&cluster(), &socket);
    let mut command = plugin_command(&socket, folder.path(), PROXY_SCRIPT, "page --port 0");
    let mut page = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut printed = String::new();
    BufReader::new(page.stderr.take().unwrap()).read_line(&mut printed).unwrap();
    let address = printed.split(' ').find_map(|word| word.strip_prefix("http://")).unwrap();
    let (host, path) = address.split_once('/').unwrap();
    let get = |path: &str, headers: &str| send_raw(host.parse().unwrap(), &request("GET", path, headers, ""));
    let strangers = [get("/", ""), get("/?token=1", ""), get("/", "cookie: kraftlet=1\r\n")];
    let arrived = get(&format!("/{path}"), "");
    let cookie = arrived.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap_or_default();
    let page_path = arrived.lines().find_map(|line| line.strip_prefix("location: ")).unwrap_or_default();
    let shown = get(page_path, &format!("cookie: {}\r\n", cookie.split(';').next().unwrap()));
    kill(Pid::from_raw(page.id().try_into().unwrap()), Signal::SIGINT).unwrap();
    assert!(page.wait().unwrap().success());
    for answer in strangers {
        assert!(answer.starts_with("HTTP/1.1 403") && !answer.contains("events-0"), "{answer}");
    }
    assert!(arrived.starts_with("HTTP/1.1 303"), "{arrived}");
    assert!(page_path.len() > 16 && cookie.contains(&format!("; Path={page_path};")), "{arrived}");
    assert!(shown.starts_with("HTTP/1.1 200") && shown.contains("events-0"), "{shown}");
}

#[test]
fn status_reports_missing_pods() {
    let proxied = cluster();
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status");
    assert_eq!((code, failed.as_str()), (0, ""), "{printed}");
    assert!(printed.starts_with("events-0: healthy, node 0,") && printed.contains("events-1: healthy"), "{printed}");

    proxied.objects.put(STATEFUL_SET, json!({"spec": {"replicas": 3}}));
    let why = "StatefulSet events has 2 pods, expected 3";
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status");
    assert_eq!((code, failed), (1, format!("error: {why} [PodsMissing]\n")));
    assert!(printed.contains(&format!("\npods are missing: {why}\n")), "{printed}");
    let (code, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "status --output json");
    let json: Json = serde_json::from_str(&printed).unwrap();
    assert_eq!((code, &json["missing"], &json["missingError"]), (1, &json!([why]), &Json::Null));

    // An invalid number does not mean that no pods are expected.
    proxied.objects.put(STATEFUL_SET, json!({"spec": {"replicas": "3"}}));
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status");
    assert_eq!((code, failed.contains("[ApiServerResponseInvalid]")), (2, true), "{failed}");

    // Without permission to read StatefulSets, the output has a note and the exit code is unchanged.
    proxied.objects.set_refusal(STATEFUL_SET, 403, "statefulsets.apps \"events\" is forbidden");
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status");
    assert_eq!((code, failed.as_str()), (0, ""), "{printed}");
    let want = "\ncannot check whether pods are missing: the API server rejected the request: \
                statefulsets.apps \"events\" is forbidden\n";
    assert!(printed.contains(want), "{printed}");
    proxied.objects.set_refusal(STATEFUL_SET, 500, "etcd is away");
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status");
    let want = "error: cannot check whether pods are missing: the API server rejected the request: etcd is away \
                [ApiServerRequestRejected]\n";
    assert_eq!((code, failed.as_str()), (2, want));
}

#[test]
fn status_has_the_selection_and_formats_of_kubectl() {
    let proxied = cluster();
    proxied.objects.put(STATEFUL_SET, json!({"spec": {"replicas": 3}}));
    let (code, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "status pod/events-1 -o wide");
    assert!(code == 0 && !printed.contains("events-0"), "{printed}");
    let last: Vec<&str> = printed.lines().last().unwrap().split_whitespace().collect();
    assert_eq!(last, ["prod", "events-1", "10.0.0.1", "worker-1", "k:1"]);
    for line in ["status -o name", "status -A -o name"] {
        assert_eq!(run_plugin(&proxied, PROXY_SCRIPT, line), (0, "pod/events-0\npod/events-1\n".into(), "".into()));
    }
    assert_eq!(run_plugin(&proxied, PROXY_SCRIPT, "status -A events-0").0, 64);
}

#[test]
fn commands_flags_pods_and_clusters_are_completed() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("api");
    let _served = fake_kubectl_proxy::serve(&cluster(), &socket);
    for (line, want) in [
        ("re", "renew restart revoke replace recover-quorum rebalance remove :4"),
        ("-n renew signer p", "policy :4"),
        ("restart --only", "--only-pending :4"),
        ("status -o w", "wide :4"),
        ("status --output=y", "yaml :4"),
        ("status --kubeconfig ", ":0"),
        ("status -n prod --cluster ", "events :4"),
        ("-n prod renew --wait ", "events-0 events-1 :4"),
        ("explain -n prod pod/", "pod/events-0 pod/events-1 :4"),
        ("explain -n prod --cluster logs ", ":4"),
    ] {
        let mut command = StdCommand::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.env("PATH", format!("{KUBECTL}:/usr/bin:/bin")).env("KUBECTL_DOES", PROXY_SCRIPT).env("API", &socket);
        let output = command.arg0("kubectl_complete-kraftlet").args(line.split(' ')).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).replace('\n', " ").trim_end(), want, "{line}");
    }
}

#[test]
fn doctor_checks_all_namespaces() {
    let proxied = cluster();
    let mut pending = proxied.objects.get(&format!("{PODS}/events-0")).unwrap();
    (pending["metadata"]["namespace"], pending["status"]) = (json!("dev"), json!({"phase": "Pending"}));
    proxied.objects.put("/api/v1/namespaces/dev/pods/events-0", pending);
    let (code, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor -A");
    let (dev, prod) = printed.split_once("\ncluster events in namespace prod\n").unwrap();
    assert!(code != 0 && dev.contains("kubectl describe pod events-0 --namespace dev"), "{printed}");
    assert!(prod.contains(" of events-0, events-1 in "), "{printed}");
}

#[test]
fn status_of_all_namespaces_has_a_row_for_each_cluster() {
    let proxied = cluster();
    let mut pending = proxied.objects.get(&format!("{PODS}/events-0")).unwrap();
    (pending["metadata"]["namespace"], pending["status"]) = (json!("dev"), json!({"phase": "Pending"}));
    proxied.objects.put("/api/v1/namespaces/dev/pods/events-0", pending);
    let (code, table, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status -A");
    let rows: Vec<Vec<&str>> = table.lines().skip(1).map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows[0], ["dev", "events", "unknown", "1", "0", "-", "-", "AgentNotRunning"], "{table}");
    assert_eq!(rows[1][..6], ["prod", "events", "healthy", "2", "2", "Healthy"], "{table}");
    let advice = "try: kubectl kraftlet doctor --namespace dev --cluster events";
    let want = format!("error: 1 of 2 clusters are not known to be healthy [HealthUnknown]\n{advice}\n");
    assert_eq!((code, failed), (2, want));

    proxied.objects.put(STATEFUL_SET, json!({"spec": {"replicas": 3}}));
    let (code, json, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status -A -o json");
    let prod = &serde_json::from_str::<Json>(&json).unwrap()["clusters"][1];
    assert_eq!((code, &prod["verdict"], &prod["namespace"]), (1, &json!("notHealthy"), &json!("prod")));
    assert_eq!(prod["status"]["missing"], json!(["StatefulSet events has 2 pods, expected 3"]));
    assert!(failed.ends_with("doctor --namespace prod --cluster events\n"), "{failed}");
    assert_eq!(run_plugin(&proxied, PROXY_SCRIPT, "status -A --cluster logs").0, 2);
}

#[test]
fn unknown_cluster_is_wrong_usage_only_if_it_was_named() {
    let none = "error: namespace prod has no pod with the label kraftlet.dev/cluster; select another namespace with -n. \
                kubectl kraftlet status -A lists all clusters \
                [ClusterNotFound]\n";
    let other = "error: namespace prod has no cluster x; it has events [ClusterNotFound]\n";
    for (proxied, line, code, want) in [
        (FakeCluster::default(), "status", 2, none),
        (FakeCluster::default(), "doctor", 2, none),
        (FakeCluster::default(), "restart", 64, none),
        (cluster(), "status --cluster x", 64, other),
    ] {
        let (got, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, line);
        assert_eq!((got, failed.as_str()), (code, want), "{line}");
    }
}

#[test]
fn missing_portforward_permission_is_named() {
    let proxied = cluster();
    proxied.agents.lock().unwrap().clear();
    for pod in ["events-0", "events-1"] {
        proxied.objects.set_refusal(&format!("{PODS}/{pod}/portforward"), 403, "pods is forbidden");
    }
    let why = "port 9640 of pod events-1 is not forwarded: the API server rejected the request: no permission \
               to get and create pods/portforward (403)";
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "status");
    assert_eq!(code, 2);
    assert!(failed.ends_with(&format!("error: events-1: {why} [PortNotForwarded]\n")), "{failed}");
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
    assert_eq!(code, 2, "{printed}{failed}");
    assert!(printed.contains("no permission to get and create pods/portforward"), "{printed}");
}

#[test]
fn restart_evicts_one_pod_after_the_other() {
    let proxied = cluster();
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart --dry-run");
    assert_eq!((code, failed.as_str()), (0, ""));
    assert_eq!(printed, "events-1: can stop now\nevents-0: can stop now\n");
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart");
    assert_eq!((code, failed.as_str()), (0, ""), "{printed}");
    let lines: Vec<&str> = printed.lines().collect();
    let wants = [
        "events-1: evicted",
        "events-1: ready again after ",
        "events-0: evicted",
        "events-0: ready again after ",
        "2 pods of events restarted in ",
    ];
    assert!(
        lines.len() == wants.len() && lines.iter().zip(wants).all(|(line, want)| line.starts_with(want)),
        "{printed}"
    );
    let evicted = proxied.objects.get(&format!("{PODS}/events-1/eviction/events-1")).unwrap();
    assert_eq!(evicted["deleteOptions"]["preconditions"]["uid"], "uid-1");
    assert_eq!(evicted["metadata"]["annotations"]["kraftlet.dev/accept"], "DisruptionUnchecked");
}

#[test]
fn doctor_warns_of_an_old_ca_that_is_still_trusted() {
    let proxied = cluster();
    let mut snapshot = snapshot_of(&proxied, "events-1");
    snapshot.certificates[0].trust.stage = Reason::OldCaRetained.into();
    set_agent_status(&proxied, &snapshot);
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
    assert!(code == 0 && printed.contains("forget-old-trust --certificate node"), "{printed}{failed}");
}

#[test]
fn old_ca_is_removed_from_all_pods_that_can_do_without_it() {
    let proxied = cluster();
    for (pod, state, reason) in [("events-0", "Refused", "OldCaInUse"), ("events-1", "Done", "OldCaRemoved")] {
        let responses = [
            ("/v1/forget-old-trust", (202, json!({"order": 7}))),
            ("/v1/orders/7", (200, order(state, reason, "text"))),
        ];
        proxied.agents.lock().unwrap().get_mut(pod).unwrap().extend(responses);
    }
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "forget-old-trust --certificate node");
    assert_eq!((code, printed.as_str()), (2, "events-1: OldCaRemoved: text\n"), "{failed}");
    assert!(failed.contains("events-0: text (OldCaInUse)"), "{failed}");
}

#[test]
fn order_in_an_unknown_state_is_not_done() {
    let proxied = cluster();
    for (state, want_code, want) in [("Done", 0, "events-0: Newer: text"), ("Newer", 1, "not done after 1 s: text")] {
        let responses =
            [("/v1/renew", (202, json!({"order": 1}))), ("/v1/orders/1", (200, order(state, "Newer", "text")))];
        proxied.agents.lock().unwrap().get_mut("events-0").unwrap().extend(responses);
        let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "renew events-0 --wait --timeout 1s");
        assert!(code == want_code && format!("{printed}{failed}").contains(want), "{state}: {printed}{failed}");
    }
}

#[test]
fn pods_are_selected_as_in_kubectl() {
    let proxied = cluster();
    for (line, code, want) in [
        ("restart --dry-run pod/events-0", 0, "events-0: can stop now\n"),
        ("restart --dry-run sts/events events-1", 0, "events-1: can stop now\nevents-0: can stop now\n"),
        ("restart --dry-run sts/logs", 64, "error: cluster events has no statefulset/logs; it has the pods events-0, "),
        ("restart --dry-run events-0 -l role=broker", 64, "error: the argument '[POD]...' cannot be used with"),
        ("restart --dry-run --selector=", 64, "error: invalid value '' for '--selector <LABELS>': expected labels"),
        ("restart --dry-run events-0", 0, "events-0: can stop now\n"),
        ("restart --dry-run events-0 events-1", 0, "events-1: can stop now\nevents-0: can stop now\n"),
        ("renew events-7", 64, "error: cluster events has no pod/events-7"),
        ("explain", 64, "error: the following required arguments were not provided"),
        ("renew --all events-0", 64, "error: the argument '--all' cannot be used with"),
    ] {
        let (found, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, line);
        assert!(found == code && format!("{printed}{failed}").starts_with(want), "{line}: {printed}{failed}");
    }
}

#[test]
fn only_pending_waits_for_changed_settings() {
    let proxied = cluster();
    for (age_s, code, want) in [(0, 1, "take up to two minutes to reach events-0"), (600, 0, "no pod needs a restart")]
    {
        let time = jiff::Timestamp::try_from(SystemTime::now() - Duration::from_secs(age_s)).unwrap().to_string();
        proxied.objects.put(CONFIG_MAP, json!({"metadata": {"managedFields": [{"time": time}]}}));
        let timeout = if code == 0 { "1m" } else { "1s" };
        let (found, printed, failed) =
            run_plugin(&proxied, PROXY_SCRIPT, &format!("restart --only-pending --timeout {timeout}"));
        assert!(found == code && format!("{printed}{failed}").contains(want), "{printed}{failed}");
    }
}

#[test]
fn only_pending_needs_the_settings_unless_they_are_forbidden() {
    let proxied = cluster();
    for (status, timeout, code, want) in
        [(500, "1s", 1, "refused by the test"), (403, "1m", 0, "no pod needs a restart")]
    {
        proxied.objects.set_refusal(CONFIG_MAP, status, "refused by the test");
        let (found, printed, failed) =
            run_plugin(&proxied, PROXY_SCRIPT, &format!("restart --only-pending --timeout {timeout}"));
        assert!(found == code && format!("{printed}{failed}").contains(want), "{printed}{failed}");
    }
}

#[test]
fn outdated_template_is_pending_only_with_on_delete() {
    let not_processed = "Kubernetes has not processed the last change of StatefulSet events yet\n";
    for (strategy, observed_generation, want) in [
        ("OnDelete", 2, "events-0: needs no restart\nevents-1: can stop now\n"),
        ("OnDelete", 1, not_processed),
        ("RollingUpdate", 2, "no pod needs a restart\n"),
    ] {
        let proxied = cluster();
        let set = json!({
            "metadata": {"generation": 2},
            "spec": {"replicas": 2, "updateStrategy": {"type": strategy}},
            "status": {"observedGeneration": observed_generation, "updateRevision": "new"},
        });
        proxied.objects.put(STATEFUL_SET, set);
        for (pod, revision) in [("events-0", "new"), ("events-1", "old")] {
            let label = |pod: &mut Json| pod["metadata"]["labels"]["controller-revision-hash"] = revision.into();
            proxied.objects.edit(&format!("{PODS}/{pod}"), label);
        }
        let (_, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart --only-pending --dry-run --timeout 1s");
        assert!(printed.ends_with(want), "{printed}{failed}");
        let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
        assert_eq!(printed.contains("PodTemplateOutdated"), want.contains("can stop"), "{printed}");
    }
}

/// The cluster with brokers only, and with a fake subresource `scale`.
fn cluster_to_scale(is_drained: bool) -> (FakeCluster, String) {
    let proxied = cluster();
    let controllers = "\n- {statefulSet: controller, roles: [controller], replicas: 1, nodeIds: {first: 1000}}\ncert";
    let settings = SETTINGS.replace("broker, controller", "broker").replace("\ncert", controllers);
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": settings}}));
    proxied.objects.put(&format!("{STATEFUL_SET}/scale"), json!({"spec": {"replicas": 2}}));
    let response = (if is_drained { 200 } else { 503 }, json!({"safe": is_drained, "message": "7 replicas"}));
    proxied.agents.lock().unwrap().get_mut("events-1").unwrap().insert("/v1/safe-to-remove", response);
    (proxied, settings)
}

#[test]
fn scale_removes_only_drained_pods() {
    for (is_drained, flag, in_settings, in_set, want) in [
        (true, "--dry-run", 2, 2, "StatefulSet events: scaled from 2 to 1 replicas (dry run)\n"),
        (false, "--timeout=1s", 1, 2, "events cannot be scaled yet: events-1: 7 replicas\n"),
        (true, "--timeout=1s", 1, 1, "waiting for the pods of events: events-1 still exists\n"),
    ] {
        let (proxied, settings) = cluster_to_scale(is_drained);
        let (code, printed, failed) =
            run_plugin(&proxied, PROXY_SCRIPT, &format!("scale sts/events --replicas 1 {flag}"));
        assert!(printed.ends_with(want) && code == i32::from(in_settings == 1), "{code} {printed}{failed}");
        let changed = settings.replace("replicas: 2", &format!("replicas: {in_settings}"));
        assert_eq!(proxied.objects.get(CONFIG_MAP).unwrap()["data"]["cluster.yaml"], changed);
        assert_eq!(proxied.objects.get(&format!("{STATEFUL_SET}/scale")).unwrap()["spec"]["replicas"], in_set);
    }
}

#[test]
fn scale_ends_when_a_tool_undoes_it() {
    let scale = format!("{STATEFUL_SET}/scale");
    for (replicas, path, want) in [
        (1, CONFIG_MAP, "the replicas in ConfigMap events were raised again"),
        (3, &scale, "it has 2 replicas, expected 3"),
    ] {
        let (proxied, _) = cluster_to_scale(false);
        let in_git = proxied.objects.get(path).unwrap();
        let line = format!("scale sts/events --replicas {replicas} --timeout 1m");

        let (code, printed, failed) = std::thread::scope(|scope| {
            let command = scope.spawn(|| run_plugin(&proxied, PROXY_SCRIPT, &line));
            wait_for("the change", || proxied.objects.get(path).filter(|object| *object != in_git));
            proxied.objects.put(path, in_git.clone());
            command.join().unwrap()
        });
        assert!(code == 2 && failed.contains(want), "{code} {printed}{failed}");
    }
}

#[test]
fn drain_changes_only_the_settings() {
    let next = "to remove the pods, run: kubectl scale statefulset events --namespace prod --replicas 1\n";
    for (is_drained, present, want_code, in_settings, want) in
        [(true, 2, 0, 1, next), (false, 2, 1, 1, "draining: events-1: 7 replicas\n"), (true, 3, 64, 2, "")]
    {
        let (proxied, settings) = cluster_to_scale(is_drained);
        proxied.objects.put(&format!("{STATEFUL_SET}/scale"), json!({"spec": {"replicas": present}}));
        let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "drain events-1 --timeout=1s");
        assert!(printed.ends_with(want) && code == want_code, "{code} {printed}{failed}");
        let changed = settings.replace("replicas: 2", &format!("replicas: {in_settings}"));
        assert_eq!(proxied.objects.get(CONFIG_MAP).unwrap()["data"]["cluster.yaml"], changed);
        assert_eq!(proxied.objects.get(&format!("{STATEFUL_SET}/scale")).unwrap()["spec"]["replicas"], present);
    }
}

#[test]
fn rebalance_repeats_its_order_until_the_end() {
    for (flag, state, reason, code, want) in [
        ("--dry-run", "Done", "BrokerRebalancing", 0, "events-0: text\nevents-1: text\n"),
        ("pod/events-1", "Done", "BrokerRebalanced", 0, "events-1: text\nevents-1: elected\n"),
        ("--timeout=1s", "Done", "BrokerRebalancing", 1, "rebalancing events-0: text\n"),
        ("--timeout=1s", "Refused", "RebalanceBlocked", 2, ""),
    ] {
        let proxied = cluster();
        let path = if flag == "--dry-run" { "/v1/check-rebalance" } else { "/v1/rebalance" };
        for agent in proxied.agents.lock().unwrap().values_mut() {
            agent.extend([(path, (202, json!({"order": 1}))), ("/v1/orders/1", (200, order(state, reason, "text")))]);
        }
        let (found, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, &format!("rebalance {flag}"));
        assert_eq!((found, printed.as_str()), (code, want), "{failed}");
    }
}

#[test]
fn rebalance_of_a_topic_orders_only_its_factor() {
    for (flags, state, reason, code, want) in [
        ("--topic a --topic b", "Done", "BrokerRebalanced", 0, "text\ntext\n"),
        ("--topic a --dry-run", "Done", "BrokerRebalancing", 0, "text\n"),
        ("--topic a --timeout=1s", "Done", "BrokerRebalancing", 1, "changing the replicas of a: text\n"),
        ("--topic a", "Refused", "RebalanceBlocked", 2, ""),
        ("--topic a events-0", "Done", "BrokerRebalanced", 64, ""),
        ("--confirm", "Done", "BrokerRebalanced", 64, ""),
    ] {
        let proxied = cluster();
        for agent in proxied.agents.lock().unwrap().values_mut() {
            let result = (200, order(state, reason, "text"));
            agent.extend([("/v1/replication-factor", (202, json!({"order": 1}))), ("/v1/orders/1", result)]);
        }
        let (found, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, &format!("rebalance {flags}"));
        assert_eq!((found, printed.as_str()), (code, want), "{flags}: {failed}");
    }
}

#[test]
fn order_inside_a_step_ends_with_the_timeout_of_that_step() {
    let proxied = cluster();
    let running = order("Running", "OrderAccepted", "it waits for Kafka");
    let responses = [("/v1/rebalance", (202, json!({"order": 1}))), ("/v1/orders/1", (200, running))];
    proxied.agents.lock().unwrap().get_mut("events-0").unwrap().extend(responses);
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "rebalance events-0 --timeout 1s");
    let want = "error: timeout after 1s: events-0: it waits for Kafka (OrderAccepted) [RebalanceTimedOut]\n";
    assert_eq!((code, failed.as_str()), (1, want));
}

#[test]
fn restart_of_blind_agents_needs_accept_unknown() {
    let proxied = cluster();
    for (pod, blocker) in [("events-0", Reason::QuorumMajorityAtRisk), ("events-1", Reason::QuorumNotObservable)] {
        let mut snapshot = snapshot_of(&proxied, pod);
        snapshot.cannot_observe = true;
        snapshot.ports = vec![ListenerPort { listener: BoundedText::new("C"), is_for_controllers: true, error: None }];
        snapshot.quorum.as_mut().unwrap().state = QuorumState::Unknown;
        snapshot.stop.as_mut().unwrap().blockers = vec![StopFinding::new(blocker, "no login")];
        set_agent_status(&proxied, &snapshot);
        let refusal = (503, json!({"safe": false, "message": blocker.name()}));
        proxied.agents.lock().unwrap().get_mut(pod).unwrap().insert("/v1/safe-to-stop", refusal);
    }
    for (line, code, want, uids) in [
        ("restart events-1", 2, "add --accept-unknown [QuorumNotObservable]", ["uid-0", "uid-1"]),
        ("restart events-0 --accept-unknown --timeout 1s", 1, "QuorumMajorityAtRisk", ["uid-0", "uid-1"]),
        ("restart events-1 --accept-unknown", 0, "events-1: ready again", ["uid-0", "another"]),
    ] {
        let (found, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, line);
        assert!(found == code && format!("{printed}{failed}").contains(want), "{line}: {printed}{failed}");
        let uid = |pod| proxied.objects.get(&format!("{PODS}/{pod}")).unwrap()["metadata"]["uid"].take();
        assert_eq!(["events-0", "events-1"].map(uid), uids, "{line}");
    }
}

#[test]
fn restart_waits_for_the_disruption_budget() {
    let proxied = cluster();
    let why = "Cannot evict pod as it would violate the pod's disruption budget.";
    proxied.objects.set_refusal(&format!("{PODS}/events-1/eviction"), 429, why);
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart --timeout 1s");
    assert_eq!(code, 1);
    assert_eq!(printed, format!("events-1 cannot stop yet: the API server rejected the request: {why}\n"));
    let want = format!(
        "error: timeout after 1s: events-1 cannot stop yet: the API server rejected the request: {why} [RestartTimedOut]\n\
         try: kubectl kraftlet restart --namespace prod --cluster events \
         --created-until 2026-11-23T18:08:54Z  # continues this restart\n"
    );
    assert_eq!(failed, want);
}

#[test]
fn restart_ends_at_a_permanent_error() {
    let proxied = cluster();
    proxied.objects.set_refusal(&format!("{PODS}/events-1/eviction"), 403, "pods is forbidden");
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart");
    assert_eq!((code, printed.as_str()), (2, ""), "{failed}");
    let want = "error: cannot restart the pods of events: the API server rejected the request: pods is forbidden \
                [ApiServerRequestRejected]\n";
    assert!(failed.starts_with(want), "{failed}");
    assert_eq!(proxied.objects.get(&format!("{PODS}/events-0")).unwrap()["metadata"]["uid"], "uid-0");
}

#[test]
fn restart_skips_a_pod_that_could_not_start_again() {
    let proxied = cluster();
    let mut snapshot = snapshot_of(&proxied, "events-1");
    let why = "this pod cannot start again with its present settings: no pool has node 1";
    snapshot.set_changed_keys(None);
    snapshot.conditions.push(HealthCondition {
        reason: Reason::SettingsRefused.into(),
        message: BoundedText::new(why),
        since: snapshot.taken_at,
        deadline: snapshot.taken_at,
        remedy: None,
    });
    set_agent_status(&proxied, &snapshot);
    let (code, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "restart --dry-run --only-pending");
    assert_eq!((code, printed), (0, format!("events-0: needs no restart\nevents-1: must not stop: {why}\n")));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "restart");
    assert_eq!((code, printed.as_str()), (2, ""));
    assert!(failed.starts_with(&format!("error: events-1 is not restarted: {why} [SettingsRefused]\n")), "{failed}");
    assert_eq!(proxied.objects.get(&format!("{PODS}/events-1")).unwrap()["metadata"]["uid"], "uid-1");
}

#[test]
fn doctor_reports_missing_pods_and_unchecked_objects() {
    let proxied = cluster();
    proxied.objects.put(STATEFUL_SET, json!({"spec": {"replicas": 3}}));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
    assert_eq!(code, 1, "{printed}{failed}");
    assert!(printed.contains("StatefulSet events has 2 pods, expected 3"), "{printed}");
    for (code, want) in [
        (403, "whether pods are missing: no permission to get StatefulSets"),
        (500, "whether pods are missing: the API server rejected the request: etcd is away"),
    ] {
        proxied.objects.set_refusal(STATEFUL_SET, code, "etcd is away");
        let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "doctor");
        assert!(printed.contains(&format!("not checked: {want}\n")), "{printed}");
    }
}

#[test]
fn signer_policy_is_read_from_the_published_config_map() {
    let proxied = cluster();
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "signer policy");
    assert_eq!((code, failed.contains("kraftlet-trust")), (2, true), "{failed}");
    let policy = r#"{"maxLeafLifetimeSeconds": 7776000, "maxNames": 64, "ca": "ofOneCluster", "allowedNames": ["kafka.example.com"]}"#;
    let published = json!({"data": {"events.crt": "", "events.policy.json": policy}});
    proxied.objects.put(TRUST, published);
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "signer policy");
    assert_eq!((code, failed.as_str()), (0, ""));
    let want = "The signer issues to the pods of cluster events:\n\
                lifetime     at most 90d\n\
                subjects     any\n\
                names        the names of the pod and of its Service, and the pod's addresses; at most 64\n\
                other names  kafka.example.com\n\
                usages       TLS server and TLS client\n";
    assert_eq!(printed, want);
    let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "signer policy --output json");
    assert_eq!(serde_json::from_str::<Json>(&printed).unwrap(), serde_json::from_str::<Json>(policy).unwrap());
}

#[test]
fn explain_renders_the_properties_of_a_pod() {
    let proxied = cluster();
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS}}));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "explain events-1");
    assert_eq!((code, failed.as_str()), (0, ""), "{printed}");
    assert!(
        printed.starts_with("events-1: node 1, ") && printed.contains("Kafka was started with these properties."),
        "{printed}"
    );
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": "kind: KafkaCluster\n"}}));
    assert_eq!(run_plugin(&proxied, PROXY_SCRIPT, "explain events-1").0, 64);
}

#[test]
fn leaf_from_the_signers_key_cannot_outlast_a_revoked_group() {
    let proxied = cluster();
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS}}));
    let key = generate_key(KeyAlgorithm::default()).unwrap();
    let ca =
        CertificateAuthority::self_signed("CA", key, random_serial().unwrap(), pki::MAX_LIFETIME, SystemTime::now());
    let of_signer = json!(new_ca_secret("cas", "ca", &ca.unwrap()));
    let mut of_user = of_signer.clone();
    of_user["metadata"]["annotations"] = json!({});
    for (secret, want_days) in [(of_signer, 365), (of_user, 1000)] {
        proxied.objects.put("/api/v1/namespaces/cas/secrets/ca", secret);
        let (_, printed, _) = run_plugin(&proxied, PROXY_SCRIPT, "client shop --ca-secret cas/ca --lifetime 1000d");
        let secret: PrintedSecret = serde_json::from_value(serde_saphyr::from_str(&printed).unwrap()).unwrap();
        let leaf = pki::parse_pem(secret.data["tls.crt"].expose()).unwrap().remove(0);
        assert_eq!(leaf.validity().lifetime().as_secs() / 86_400, want_days);
    }
}

#[test]
fn client_gets_a_certificate_and_its_configuration() {
    let proxied = cluster();
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS}}));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "client shop");
    assert_eq!((code, printed.as_str()), (2, ""));
    assert!(failed.starts_with("error: the signer has published no CA for cluster events; use "), "{failed}");

    let (key, hour) = (generate_key(KeyAlgorithm::default()).unwrap(), Duration::from_secs(3600));
    let ca = CertificateAuthority::self_signed("CA", key, random_serial().unwrap(), hour, SystemTime::now()).unwrap();
    let ca_secret = json!(new_ca_secret("kraftlet-ca", "prod.events", &ca));
    proxied.objects.put("/api/v1/namespaces/kraftlet-ca/secrets/prod.events", ca_secret);
    let trust = certificate_pem(ca.certificate()).repeat(2);
    proxied.objects.put(TRUST, json!({"data": {"events.crt": trust}}));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "client shop --ca-secret kraftlet-ca/prod.events");
    assert_eq!((code, failed.contains(" User:CN=shop needs ACLs.")), (0, true), "{failed}");
    let manifest: Json = serde_saphyr::from_str(&printed).unwrap();
    let labels = json!({"kraftlet.dev/cluster": "events"});
    assert_eq!(manifest["metadata"], json!({"name": "events-client-shop", "namespace": "prod", "labels": labels}));
    assert_eq!((&manifest["kind"], &manifest["type"]), (&json!("Secret"), &json!("kubernetes.io/tls")));
    let secret: PrintedSecret = serde_json::from_value(manifest).unwrap();
    let file = |name: &str| String::from_utf8(secret.data[name].expose().to_vec()).unwrap();

    let leaf = pki::parse_pem(file("tls.crt").as_bytes()).unwrap().remove(0);
    let (anchors, usage) = (std::slice::from_ref(ca.certificate()), Some(ExtendedKeyUsage::ClientAuth));
    pki::verify_chain(&leaf, &[], anchors, SystemTime::now(), usage).unwrap();
    assert_eq!((leaf.subject(), leaf.not_after()), ("CN=shop", ca.certificate().not_after()));
    assert!(!leaf.allows(ExtendedKeyUsage::ServerAuth));
    assert!(PrivateKey::from_pem(file("tls.key").as_bytes()).unwrap().matches(&leaf));
    assert_eq!(file("ca.crt"), trust);
    let password = StorePassword::new(file("store.password").into()).unwrap();
    let (key, stored) = read_keystore_pkcs12(secret.data["keystore.p12"].expose(), &password).unwrap();
    assert!(key.matches(&leaf) && stored == [leaf]);
    assert_eq!(read_truststore_pkcs12(secret.data["truststore.p12"].expose(), &password).unwrap(), anchors);
    let found = kafka::parse_properties(file("client.properties").as_bytes()).unwrap();
    let servers = ["events-0", "events-1"].map(|pod| format!("{pod}.events.prod.svc.cluster.local:9092"));
    let want = [
        ("bootstrap.servers", servers.join(",")),
        ("security.protocol", "SSL".to_owned()),
        ("ssl.keystore.certificate.chain", file("tls.crt")),
        ("ssl.keystore.key", file("tls.key")),
        ("ssl.keystore.type", "PEM".to_owned()),
        ("ssl.truststore.certificates", trust),
        ("ssl.truststore.type", "PEM".to_owned()),
    ];
    let want = want.map(|(key, value)| (key.to_owned(), value));
    assert_eq!(BTreeMap::from_iter(found), BTreeMap::from(want));
}

#[test]
fn client_prints_the_refusal_of_the_signer() {
    const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
    let proxied = cluster();
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS}}));
    proxied.objects.put(TRUST, json!({"data": {"events.crt": ""}}));
    let (code, printed, failed) = std::thread::scope(|scope| {
        let command = scope.spawn(|| run_plugin(&proxied, PROXY_SCRIPT, "client shop"));
        let is_approved = |request: &Json| request["status"]["conditions"][0]["type"] == "Approved";
        let request = wait_for("an approval", || proxied.objects.objects_below(REQUESTS).into_iter().find(is_approved));
        assert_eq!(request["spec"]["signerName"], "clients.kraftlet.dev/prod.events");
        let refusal = json!([{"type": "Failed", "status": "True", "reason": "SubjectNotPermitted", "message": "no"}]);
        let path = format!("{REQUESTS}/{}", request["metadata"]["name"].as_str().unwrap());
        proxied.objects.edit(&path, |request| request["status"]["conditions"] = refusal);
        command.join().unwrap()
    });
    let want = "error: the signer has refused the certificate: no (SubjectNotPermitted) [SignerRequestRejected]\n";
    assert_eq!((code, printed.as_str(), failed.as_str()), (2, "", want));
}

#[test]
fn client_of_cert_manager_needs_no_ca_secret() {
    let proxied = cluster();
    let settings = SETTINGS.replace("secret: {name: events-node-tls}", "certManager: {issuer: {name: vault}}");
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": settings}}));
    let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, "client shop --lifetime 2h");
    assert_eq!(code, 0, "{failed}");
    let objects: Vec<Json> = serde_saphyr::from_multiple(&printed).unwrap();
    let spec = &objects[0]["spec"];
    assert_eq!([&spec["commonName"], &spec["duration"], &spec["issuerRef"]["name"]], ["shop", "7200s", "vault"]);
    assert_eq!(objects[1]["metadata"]["name"], spec["secretName"]);
}

#[test]
fn client_key_is_not_printed_on_a_terminal() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("api");
    let proxied = cluster();
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS}}));
    let _served = fake_kubectl_proxy::serve(&proxied, &socket);
    let terminal = std::fs::File::options().read(true).write(true).open("/dev/ptmx").unwrap();
    let mut command = plugin_command(&socket, folder.path(), PROXY_SCRIPT, "client shop --lifetime 30d");
    let output = command.stdout(terminal).output().unwrap();
    let want = "error: the manifest contains a private key, and standard output is a terminal; redirect the output to \
                a pipe or a file [OutputIsTerminal]\n\
                try: kubectl kraftlet --namespace prod client shop --lifetime 30d | \
                kubectl apply --server-side --namespace prod -f -\n";
    assert_eq!((output.status.code(), String::from_utf8_lossy(&output.stderr).as_ref()), (Some(64), want));
}

#[test]
fn features_are_finalized_only_after_a_confirmation() {
    let proxied = cluster();
    for (minutes, want) in [(9, "FeatureUpgradeTooEarly"), (10, "UpgradeNotConfirmed")] {
        for mut snapshot in ["events-0", "events-1"].map(|pod| snapshot_of(&proxied, pod)) {
            snapshot.quorum.as_mut().unwrap().since = snapshot.taken_at - Duration::from_secs(3600);
            let broker = snapshot.broker.as_mut().unwrap();
            (broker.status, broker.since) =
                (BrokerStatus::Unfenced, snapshot.taken_at - Duration::from_secs(60 * minutes));
            set_agent_status(&proxied, &snapshot);
        }
        let (_, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "upgrade --finalize");
        assert!(failed.contains(want), "{failed}");
    }
    let message = "metadata.version is 4.4-IV2, the newest that all nodes support";
    let answers = [
        ("/v1/check-features", (202, json!({"order": 7}))),
        ("/v1/finalize-features", (202, json!({"order": 7}))),
        ("/v1/unblock-features", (202, json!({"order": 7}))),
        ("/v1/dynamic-quorum", (202, json!({"order": 7}))),
        ("/v1/orders/7", (200, order("Done", "FeaturesFinalized", message))),
    ];
    proxied.agents.lock().unwrap().get_mut("events-0").unwrap().extend(answers);
    for line in ["upgrade", "upgrade --unblock", "upgrade --finalize --yes", "upgrade --dynamic-quorum --yes"] {
        let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, line);
        assert_eq!((code, failed.as_str()), (0, ""));
        assert_eq!(printed, format!("events-0: FeaturesFinalized: {message}\n"));
    }
    for line in ["upgrade --finalize", "upgrade --dynamic-quorum"] {
        let (code, printed, failed) = run_plugin(&proxied, PROXY_SCRIPT, line);
        assert_eq!((code, printed.as_str()), (2, ""));
        assert!(failed.ends_with("to continue, answer yes or pass --yes [UpgradeNotConfirmed]\n"), "{failed}");
    }
}

/// kubectl inherits standard input, so the other end of that socket is closed when both processes have ended.
#[test]
fn kubectl_ends_if_the_plugin_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("api");
    let asked = folder.path().join("asked");
    let proxied = FakeCluster { silence_marker: Some(asked.clone()), ..cluster() };
    let _served = fake_kubectl_proxy::serve(&proxied, &socket);
    let (input, mut other_end) = UnixStream::pair().unwrap();
    let mut plugin =
        plugin_command(&socket, folder.path(), PROXY_SCRIPT, "status").stdin(OwnedFd::from(input)).spawn().unwrap();
    wait_for("the first request", || asked.exists().then_some(()));
    plugin.kill().unwrap();
    plugin.wait().unwrap();
    other_end.set_read_timeout(Some(LONG_TIMEOUT)).unwrap();
    assert_eq!(other_end.read(&mut [0]).expect("kubectl has ended"), 0);
}

#[test]
fn missing_kubectl_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let want = "error: kubectl proxy is not running: cannot run kubectl: No such file or directory (os error 2) \
                [KubectlFailed]\n";
    for line in ["--kubernetes status", "--kubernetes status --namespace prod"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.env("PATH", folder.path()).args(line.split(' ')).assert().code(2).stderr(want);
    }
}

/// The same Ctrl-C has ended kubectl already. It is a zombie until its parent waits for it.
#[test]
fn ctrl_c_is_reported_although_it_also_ends_kubectl() {
    let script = format!(
        "( until [ -e \"${{API%api}}asked\" ]; do :; done; kill -TERM $$; until grep -q ') Z' /proc/$$/stat; do :; done; \
         kill -INT $PPID ) 2>/dev/null & {PROXY_SCRIPT}"
    );
    let proxied = FakeCluster { silence_marker: Some("asked".into()), ..cluster() };
    for (line, want) in [("status", 2), ("restart", 1)] {
        let (code, _, failed) = run_plugin(&proxied, &script, line);
        assert_eq!((code, failed.as_str()), (want, "error: interrupted by SIGINT [CommandInterrupted]\n"));
    }
}
