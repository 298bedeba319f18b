//! Each refusal of a disk, and the way out as `init` prints it. A stand-in for kubectl changes the files of the pods.

use std::fs;
use std::time::{Duration, SystemTime};

use kraftlet::cluster::ClusterIdentity;
use kraftlet::state::identity_file;
use serde_json::Value;

use crate::support::local_cluster::{LocalCluster, assert_exit, text};
use crate::support::printed_commands::{kubectl_calls, printed};
use crate::support::running_sidecar::RunningSidecar;
use crate::support::wait::wait_for;

const SEGMENT: &str = "pods/demo-0/data/__cluster_metadata-0/00000000000000000000.log";
const ONE_NODE: &[&str] = &["--replicas", "1"];

fn variables(pod: &str) -> [(&str, &str); 2] {
    [("POD_NAME", pod), ("POD_NAMESPACE", "prod")]
}

/// Returns all that `init` has printed.
#[track_caller]
fn init(cluster: &LocalCluster, pod: &str, code: i32, wanted: &[&str]) -> String {
    let output = cluster.init(&variables(pod));
    assert_exit(&output, code, wanted);
    text(&output.stdout) + &text(&output.stderr)
}

/// For the verdicts on demo-0 that need no other node.
#[track_caller]
fn explain_and_init(cluster: &LocalCluster, code: i32, wanted: &[&str]) -> String {
    assert_exit(&cluster.run(&["explain"], &variables("demo-0")), code, wanted);
    init(cluster, "demo-0", code, wanted)
}

fn write_records(cluster: &LocalCluster, age: Duration) {
    fs::create_dir_all(cluster.path(SEGMENT).parent().unwrap()).unwrap();
    fs::write(cluster.path(SEGMENT), "records").unwrap();
    fs::File::open(cluster.path(SEGMENT)).unwrap().set_modified(SystemTime::now() - age).unwrap();
}

fn with_records(cluster: LocalCluster) -> LocalCluster {
    init(&cluster, "demo-0", 0, &[]);
    write_records(&cluster, Duration::from_mins(1));
    cluster
}

fn with_two_dirs(flags: &[&str]) -> LocalCluster {
    let cluster = LocalCluster::new(flags);
    set_log_dirs(&cluster, &log_dirs(&cluster, &["data", "second"]));
    let cluster = with_records(cluster);
    fs::create_dir(cluster.path("pods/demo-0/second/orders-0")).unwrap();
    cluster.edit("formed: false", "formed: true");
    cluster
}

fn log_dirs(cluster: &LocalCluster, names: &[&str]) -> String {
    let paths = Vec::from_iter(names.iter().map(|name| cluster.path("pods/{pod}").join(name)));
    format!("logDirs: {}", serde_json::json!(paths))
}

fn set_log_dirs(cluster: &LocalCluster, line: &str) {
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    cluster.edit(&settings[settings.find("logDirs").unwrap()..settings.find("\npropertiesFolder").unwrap()], line);
}

fn add_printed_entry(cluster: &LocalCluster, message: &str) {
    cluster.edit("storage:\n", &format!("storage:\n  formatEmptyDiskOf: [{}]\n", printed(message, "demo-0@")));
}

fn run_agent(cluster: &LocalCluster, pod: &str) -> RunningSidecar {
    let log = fs::File::create(cluster.path("sidecar.log")).unwrap();
    let agent = RunningSidecar(cluster.command(&["sidecar"], &variables(pod)).stderr(log).spawn().unwrap());
    wait_for("the agent's start", || {
        fs::read_to_string(cluster.path("sidecar.log")).unwrap().contains("AgentStarted").then_some(())
    });
    agent
}

/// Does to the mounted state and to the run folders what Kubernetes would.
fn run_printed(cluster: &LocalCluster, message: &str, part: &str) {
    for call in kubectl_calls(printed(message, part)) {
        match Vec::from_iter(call.iter().map(String::as_str)).as_slice() {
            ["create", "configmap", "kraftlet-state", "-n", "prod"] => {
                fs::create_dir(cluster.path("kraftlet-state")).unwrap()
            }
            ["patch", "configmap", "kraftlet-state", "-n", "prod", "--type", "merge", "-p", patch] => {
                for (key, text) in serde_json::from_str::<Value>(patch).unwrap()["data"].as_object().unwrap() {
                    let file = cluster.path("kraftlet-state").join(key.strip_prefix("demo.").unwrap());
                    text.as_str().map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text)).unwrap();
                }
            }
            ["delete", "pod", pod, "-n", "prod"] => {
                fs::remove_dir_all(cluster.path(&format!("pods/{pod}/run"))).unwrap()
            }
            other => panic!("kubectl {other:?}"),
        }
    }
}

/// Removes `clusterId` and `formed` from the settings, as in the chart. The record is not marked.
fn move_id_to_record(cluster: &LocalCluster) {
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let id = settings.lines().find_map(|line| line.strip_prefix("clusterId: ")).unwrap();
    cluster.edit("\nclusterId:", "\n#");
    cluster.edit("\nformed:", "\n#");
    mount_new_record(cluster, id);
}

fn mount_new_record(cluster: &LocalCluster, id: &str) {
    fs::create_dir_all(cluster.path("kraftlet-state")).unwrap();
    let record = ClusterIdentity::of_new_cluster(id.parse().unwrap(), Default::default());
    fs::write(identity_file(&cluster.path("cluster.yaml")), record.encode()).unwrap();
}

#[test]
fn records_wait_while_a_newer_new_disk_runs() {
    let cluster = LocalCluster::new(&["--quorum", "static"]);
    move_id_to_record(&cluster);
    let cluster = with_records(cluster);
    init(&cluster, "demo-2", 0, &[]);
    let agent = run_agent(&cluster, "demo-2");
    let message = init(&cluster, "demo-0", 1, &["[EmptyDiskTakenForNew]"]);

    run_printed(&cluster, &message, "kubectl patch");
    let later = init(&cluster, "demo-0", 1, &["[EmptyDiskTakenForNew]"]);
    assert!(!later.contains("kubectl patch"), "{later}");

    drop(agent);
    run_printed(&cluster, &message, "kubectl delete pod");
    init(&cluster, "demo-2", 1, &["[EmptyDiskLeaderMissing]"]);
    init(&cluster, "demo-0", 0, &[]);
}

#[test]
fn used_new_disk_is_not_advised_a_new_pod() {
    let cluster = with_records(LocalCluster::new(&["--quorum", "static"]));
    init(&cluster, "demo-2", 0, &[]);
    fs::write(cluster.path(&SEGMENT.replace("demo-0", "demo-2")), "records").unwrap();
    cluster.edit("formed: false", "formed: true");
    let _agent = run_agent(&cluster, "demo-2");

    let message = init(&cluster, "demo-0", 1, &["[EmptyDiskTakenForNew]", "give those pods empty disks again"]);
    assert!(!message.contains("delete pod"), "{message}");
    add_printed_entry(&cluster, &message);
    init(&cluster, "demo-0", 0, &[]);
}

#[test]
fn disk_of_the_first_start_holds_up_no_restart() {
    let cluster = with_records(LocalCluster::new(&[]));
    init(&cluster, "demo-2", 0, &[]);
    let _agent = run_agent(&cluster, "demo-2");
    write_records(&cluster, Duration::ZERO);
    cluster.edit("formed: false", "formed: true");
    init(&cluster, "demo-0", 0, &[]);
}

#[test]
fn disk_with_an_accepted_loss_holds_up_nobody() {
    let cluster = with_records(LocalCluster::new(&[]));
    init(&cluster, "demo-2", 0, &[]);
    cluster.edit("formed: false", "formed: true");
    cluster.accept_loss("demo-2");
    init(&cluster, "demo-2", 0, &[]);
    let _agent = run_agent(&cluster, "demo-2");
    init(&cluster, "demo-0", 0, &[]);
}

#[test]
fn explain_and_doctor_know_of_the_missing_mark() {
    let cluster = with_records(LocalCluster::new(&[]));
    let doctor = text(&cluster.run(&["doctor", "--output", "json"], &variables("demo-0")).stdout);
    assert!(doctor.contains("ClusterNotMarkedFormed"), "{doctor}");

    let message = explain_and_init(&cluster, 2, &["[ClusterNotMarkedFormed]"]);
    assert!(!message.contains("delete pod"), "{message}");
    cluster.edit("formed: false", "formed: true");
    explain_and_init(&cluster, 2, &["this pod was started before"]);
}

#[test]
fn dropped_directory_is_refused_until_it_returns() {
    for (flags, code) in [(ONE_NODE, 2), (&[], 1)] {
        for kept in [&["data"][..], &["data", "other"]] {
            let cluster = with_two_dirs(flags);
            set_log_dirs(&cluster, &log_dirs(&cluster, kept));
            let before = cluster.files("pods/demo-0/data");
            let message =
                init(&cluster, "demo-0", code, &["[LogDirsChanged]", "second, which is missing from the settings"]);
            assert!(message.find("logDirs: [") < message.find("formatEmptyDiskOf"), "{message}");
            assert_eq!(cluster.files("pods/demo-0/data"), before);

            set_log_dirs(&cluster, printed(&message, "logDirs"));
            explain_and_init(&cluster, 0, &[]);
        }
    }
}

#[test]
fn dropped_first_directory_is_noticed_on_the_second() {
    let cluster = with_two_dirs(&[]);
    fs::rename(cluster.path("pods/demo-0/data"), cluster.path("unmounted")).unwrap();
    set_log_dirs(&cluster, &log_dirs(&cluster, &["second"]));
    init(&cluster, "demo-0", 1, &["[LogDirsChanged]", "data, which is missing from the settings"]);
}

#[test]
fn printed_entry_gives_up_a_dropped_directory_for_good() {
    let cluster = with_two_dirs(ONE_NODE);
    set_log_dirs(&cluster, &log_dirs(&cluster, &["data"]));
    add_printed_entry(&cluster, &explain_and_init(&cluster, 2, &["[LogDirsChanged]"]));
    explain_and_init(&cluster, 0, &[]);
    cluster.edit("formatEmptyDiskOf", "# formatEmptyDiskOf");
    explain_and_init(&cluster, 0, &[]);
}

#[test]
fn disk_at_another_path_is_not_dropped() {
    let cluster = with_two_dirs(ONE_NODE);
    fs::rename(cluster.path("pods/demo-0/second"), cluster.path("pods/demo-0/moved")).unwrap();
    set_log_dirs(&cluster, &log_dirs(&cluster, &["data", "moved"]));
    explain_and_init(&cluster, 0, &[]);
}

#[test]
fn disk_that_takes_the_path_of_another_does_not_replace_it() {
    let cluster = LocalCluster::new(ONE_NODE);
    set_log_dirs(&cluster, &log_dirs(&cluster, &["data", "second", "third"]));
    let cluster = with_records(cluster);
    fs::create_dir(cluster.path("pods/demo-0/second/orders-0")).unwrap();

    fs::rename(cluster.path("pods/demo-0/second"), cluster.path("unmounted")).unwrap();
    fs::rename(cluster.path("pods/demo-0/third"), cluster.path("pods/demo-0/second")).unwrap();
    set_log_dirs(&cluster, &log_dirs(&cluster, &["data", "second"]));
    explain_and_init(&cluster, 2, &["[LogDirsChanged]"]);
}

#[test]
fn directory_counts_as_empty_only_until_the_next_agent() {
    let cluster = with_two_dirs(ONE_NODE);
    let replica = cluster.path("pods/demo-0/second/orders-0");
    fs::remove_dir(&replica).unwrap();
    let mut agent = run_agent(&cluster, "demo-0");
    std::process::Command::new("kill").arg(agent.0.id().to_string()).status().unwrap();
    agent.0.wait().unwrap();

    drop(run_agent(&cluster, "demo-0"));
    fs::create_dir(&replica).unwrap();
    fs::rename(cluster.path("pods/demo-0/second"), cluster.path("unmounted")).unwrap();
    set_log_dirs(&cluster, &log_dirs(&cluster, &["data"]));
    explain_and_init(&cluster, 2, &["[LogDirsChanged]"]);
}

#[test]
fn emptied_directory_leaves_without_another_node() {
    for replicas in ["1", "2", "3"] {
        let cluster = with_two_dirs(&["--replicas", replicas]);
        let mut agent = run_agent(&cluster, "demo-0");
        let replica = cluster.path("pods/demo-0/second/orders-0");
        fs::rename(&replica, replica.with_extension("0123456789abcdef0123456789abcdef-delete")).unwrap();
        std::process::Command::new("kill").arg(agent.0.id().to_string()).status().unwrap();
        agent.0.wait().unwrap();

        fs::rename(cluster.path("pods/demo-0/second"), cluster.path("unmounted")).unwrap();
        set_log_dirs(&cluster, &log_dirs(&cluster, &["data"]));
        explain_and_init(&cluster, 0, &[]);
    }
}

#[test]
fn entry_that_was_left_behind_formats_nothing() {
    for (flags, code) in [(ONE_NODE, 2), (&[], 1)] {
        for entry in ["demo-0", "demo-0@2020-01-01T00:00:00Z"] {
            let cluster = LocalCluster::new(flags);
            cluster.edit("formed: false", "formed: true");
            cluster.edit("storage:\n", &format!("storage:\n  formatEmptyDiskOf: [{entry}]\n"));
            let message = init(&cluster, "demo-0", code, &["[EmptyDisk"]);

            cluster.edit(&format!("[{entry}]"), &format!("[{}]", printed(&message, "demo-0@")));
            assert!(init(&cluster, "demo-0", 0, &[]).contains("[EmptyDiskLossAccepted]"));
        }
    }
}

#[test]
fn own_records_at_a_former_path_are_named_first() {
    for (formed, new_dir) in [("false", "log"), ("false", "data/log"), ("true", "log")] {
        let cluster = with_records(LocalCluster::new(ONE_NODE));
        cluster.edit("formed: false", &format!("formed: {formed}"));
        set_log_dirs(&cluster, &log_dirs(&cluster, &[new_dir]));
        let message = explain_and_init(&cluster, 2, &[]);
        let first_note = message.lines().find_map(|line| line.strip_prefix("note: ")).unwrap();
        let (path, _) = first_note.split_once(" has records of this node").unwrap();

        set_log_dirs(&cluster, &format!("logDirs: [{path}]"));
        assert!(explain_and_init(&cluster, 0, &[]).contains("; kept"));
    }
}

#[test]
fn dynamic_settings_on_a_static_disk_are_a_warning() {
    for (quorum, version, want) in [("dynamic", 0, true), ("dynamic", 1, false), ("static", 0, false)] {
        let cluster = with_records(LocalCluster::new(&["--replicas", "1", "--quorum", quorum]));
        fs::write(cluster.path(SEGMENT).with_file_name("quorum-state"), format!(r#"{{"data_version":{version}}}"#))
            .unwrap();
        let message = explain_and_init(&cluster, 0, &[]);
        assert_eq!(message.contains("upgrade --dynamic-quorum -n prod --cluster demo"), want, "{message}");
    }
}

#[test]
fn printed_patch_continues_the_cluster_of_the_disk() {
    let cluster = LocalCluster::new(&["--quorum", "static"]);
    move_id_to_record(&cluster);
    let cluster = with_records(cluster);
    mount_new_record(&cluster, "q0vKzSbHQm6oXGrJv8mYmA");
    run_printed(&cluster, &explain_and_init(&cluster, 2, &["[LogDirClusterIdMismatch]"]), "kubectl patch");
    explain_and_init(&cluster, 0, &[]);
}

#[test]
fn printed_patch_accepts_an_old_disk() {
    let cluster = crate::recovery::outdated::outdated_node();
    run_printed(&cluster, &init(&cluster, "demo-0", 1, &["[DiskOutdated]"]), "kubectl patch");
    init(&cluster, "demo-0", 0, &[]);
}

#[test]
fn printed_patch_stores_the_record_of_a_recovery() {
    let cluster = crate::recovery::init::node_that_misses_its_record();
    run_printed(&cluster, &init(&cluster, "demo-0", 1, &["[RecoveryRecordMissing]"]), "kubectl patch");
    // That record also shows that the cluster has formed.
    explain_and_init(&cluster, 0, &[]);
}
