//! Runs the built binary and checks exit codes, output and the files that it leaves on the disk.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, mode, text};

#[test]
fn a_second_init_changes_nothing() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let first = cluster.files("pods");
    let names: Vec<String> = first
        .keys()
        .map(|path| path.strip_prefix(cluster.path("pods/demo-0")).unwrap().display().to_string())
        .collect();
    assert_eq!(
        names,
        [
            "data/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint",
            "data/kraftlet-disks.json",
            "data/kraftlet-retention.json",
            "data/meta.properties",
            "run/accepted-settings.json",
            "run/client.properties",
            "run/controller-tools.properties",
            "run/kafka",
            "run/log4j.properties",
            "run/log4j2.properties",
            "run/oauthbearer.allowed.urls",
            "run/revocations.json",
            "run/revoked.txt",
            "run/server.properties",
            "run/ssl-engine.jar",
            "run/tls/node/keystore.pem",
            "run/tls/node/truststore.pem",
            "run/tools.properties",
        ]
    );
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert!(cluster.files("pods") == first, "the second run changed a file");
}

#[test]
fn nodes_of_a_new_cluster_start_in_any_order() {
    let cluster = LocalCluster::new(&[]);
    for pod in ["demo-2", "demo-0", "demo-1"] {
        assert_exit(&cluster.init(&[("POD_NAME", pod)]), 0, &[]);
    }
}

#[test]
fn all_settings_errors_are_reported_with_their_lines() {
    let cluster = LocalCluster::new(&[]);
    cluster.edit("kafkaVersion: 4.4.0", "kafkaVersion: 4.4.0\nreplicsa: 3\nformed: maybe");
    let output = cluster.init(&[POD_VARIABLE]);
    let file = cluster.path("cluster.yaml").display().to_string();
    assert_exit(
        &output,
        64,
        &[
            &format!("{file}:6:1: unknown key `replicsa`"),
            "    6 | replicsa: 3\n      | ^",
            &format!("{file}:7:9: `formed` is \"maybe\", expected true or false"),
            &format!("{file}:8:1: duplicate key `formed`"),
            "[SettingsInvalid]",
        ],
    );
    assert!(cluster.files("pods").is_empty());
}

#[test]
fn unreadable_settings_are_refused_with_one_message() {
    let cluster = LocalCluster::new(&[]);
    let file = cluster.path("cluster.yaml");
    for (bytes, want) in [
        (b"a: \xff".to_vec(), "the text has an invalid byte at line 1, column 4"),
        (vec![b'#'; 5_000_000], "expected at most 262144"),
        (b"a: &a [1]\nb: [*a, *a]\n".to_vec(), "1:7: anchors and aliases are not supported; write the value out"),
        (b"- 1\n".to_vec(), "the settings is a list, expected a mapping"),
        (b"a: [\n".to_vec(), "not YAML"),
    ] {
        fs::write(&file, bytes).unwrap();
        assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &[want]);
    }
    fs::remove_file(&file).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["cannot read ", "No such file or directory", "[FileUnreadable]"]);
    fs::create_dir(&file).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["not a file"]);
}

#[test]
fn a_pod_that_is_not_in_the_settings_is_wrong_usage() {
    let cluster = LocalCluster::new(&[]);
    assert_exit(&cluster.init(&[]), 64, &["POD_NAME is not set, and there is no file /etc/podinfo/name"]);
    assert_exit(&cluster.init(&[("POD_NAME", "demo")]), 64, &["pod name \"demo\" has no ordinal"]);
    assert_exit(&cluster.init(&[("POD_NAME", "demo-4294967296")]), 64, &["ordinal is greater than 2147483647"]);
    assert_exit(&cluster.init(&[("POD_NAME", "other-0")]), 64, &["the settings have pools only for demo"]);
    assert_exit(&cluster.init(&[("POD_NAME", "demo-3")]), 64, &["controller demo-3 (node 3) is not among the voters"]);
    assert!(cluster.files("pods").is_empty());
}

#[test]
fn wrong_usage_exits_with_64_and_help_with_0() {
    let cluster = LocalCluster::new(&[]);
    assert_exit(&cluster.run(&["innit"], &[]), 64, &["unrecognized subcommand 'innit'"]);
    assert_exit(&cluster.run(&["init", "--settigns", "x"], &[]), 64, &["unexpected argument '--settigns'"]);
    let help = cluster.run(&["init", "--help"], &[]);
    assert_exit(&help, 0, &[]);
    assert!(text(&help.stdout).contains("Examples:"), "{}", text(&help.stdout));
    assert!(!text(&help.stdout).contains('\u{1b}'), "colour codes without a terminal");
}

#[test]
fn reserved_keys_are_refused_from_every_source() {
    let cluster = LocalCluster::new(&[]);
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "process.roles=broker\n").unwrap();
    assert_exit(
        &cluster.init(&[POD_VARIABLE, ("KAFKA_NODE_ID", "7"), ("KAFKA_PORT", "tcp://10.0.0.1:9092")]),
        64,
        &[
            "all.properties: `process.roles` cannot be set here; its value comes from `pools[].roles`",
            "KAFKA_NODE_ID: `node.id` cannot be set here",
        ],
    );
    assert!(cluster.files("pods").is_empty());
}

#[test]
fn environment_overrides_files_and_files_override_settings() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    cluster.edit("kind: KafkaCluster", "kind: KafkaCluster\nproperties: {all: {a: s, b: s, c: s}}");
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "b=f\nc=f\n").unwrap();
    fs::write(cluster.path("properties/combined.properties"), "d: \\u00e9\\ud83d\\ude00\n").unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE, ("KAFKA_C", "e")]), 0, &[]);
    let written = text(&cluster.files("pods")[&cluster.path("pods/demo-0/run/server.properties")]);
    for want in ["\na=s\n", "\nb=f\n", "\nc=e\n", "\nd=\\u00e9\\ud83d\\ude00\n"] {
        assert!(written.to_lowercase().contains(want), "want {want:?} in\n{written}");
    }
}

#[test]
fn init_and_explain_read_variables_as_the_image_does() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let bitnami = ("KRAFTLET_IMAGE_PROFILE", "bitnami");
    let environment = [POD_VARIABLE, ("KAFKA_CFG_LOG_RETENTION_HOURS", "9"), ("KAFKA_ENABLE_KRAFT", "yes")];
    let warning = "warning: variables without effect (image profile bitnami): KAFKA_ENABLE_KRAFT\n";
    let explain = cluster.run(&["explain", "--image-profile", "bitnami"], &environment);
    let init = cluster.init(&[environment.as_slice(), &[bitnami]].concat());
    for output in [explain, init] {
        assert_exit(&output, 0, &[]);
        assert!(text(&output.stdout).contains(warning), "{}", text(&output.stdout));
    }
    let written = text(&cluster.files("pods")[&cluster.path("pods/demo-0/run/server.properties")]);
    assert!(written.contains("\nlog.retention.hours=9\n"), "{written}");
    let wrong = [POD_VARIABLE, bitnami, ("KAFKA_CFG_NODE_ID", "7"), ("KAFKA_KRAFT_CLUSTER_ID", "abc")];
    assert_exit(
        &cluster.init(&wrong),
        64,
        &["KAFKA_CFG_NODE_ID: `node.id` cannot be set here", "KAFKA_KRAFT_CLUSTER_ID is \"abc\", expected "],
    );
}

#[test]
fn passwords_are_only_in_secrets_properties() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required password=\"hunter2\";";
    let environment = [POD_VARIABLE, ("KAFKA_LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG", jaas)];
    let init = cluster.init(&environment);
    assert_exit(&init, 0, &[]);
    let explain = cluster.run(&["explain"], &environment);
    let holders: Vec<PathBuf> = cluster
        .files("pods")
        .into_iter()
        .filter(|(_, bytes)| text(bytes).contains("hunter2"))
        .map(|(p, _)| p)
        .collect();
    let secrets = cluster.path("pods/demo-0/run/secrets.properties");
    assert_eq!(holders, [secrets.as_path()]);
    assert_eq!(mode(&secrets), 0o440);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert!(!text(&fs::read(&secrets).unwrap()).contains("hunter2"), "the old password is still there");
    for output in [init, explain] {
        assert!(!format!("{}{}", text(&output.stdout), text(&output.stderr)).contains("hunter2"));
    }
}

#[test]
fn log_dirs_of_another_cluster_or_node_are_refused() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let before = cluster.files("pods/demo-0/data");
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let id = settings.lines().find_map(|line| line.strip_prefix("clusterId: ")).unwrap();
    cluster.edit(id, "Xk3vXo2uTwq9ZQbn0eM1Jw");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &[id, "Xk3vXo2uTwq9ZQbn0eM1Jw", "[LogDirClusterIdMismatch]"]);
    cluster.edit("Xk3vXo2uTwq9ZQbn0eM1Jw", id);
    cluster.edit("nodeIds: {first: 0,", "nodeIds: {first: 7,");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["node.id", "7"]);
    assert!(cluster.files("pods/demo-0/data") == before);
}

#[test]
fn release_older_than_the_metadata_version_is_refused() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let before = cluster.files("pods");
    let old_image = cluster.init(&[POD_VARIABLE, ("KRAFTLET_IMAGE_RELEASE", "4.3")]);
    assert_exit(&old_image, 2, &["but Kafka 4.3 reads 4.3-IV0 at most", "[MetadataVersionTooNew]"]);
    cluster.edit("kafkaVersion: 4.4.0", "kafkaVersion: 4.3.1");
    let want = ["has metadata.version 4.4-IV2, but Kafka 4.3.1 reads 4.3-IV0 at most", "[MetadataVersionTooNew]"];
    for program in ["init", "explain"] {
        assert_exit(&cluster.run(&[program], &[POD_VARIABLE]), 2, &want);
    }
    assert!(cluster.files("pods") == before);
}

#[test]
fn an_unusable_certificate_is_refused_with_every_reason() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    // The leaf of the cluster `demo`, mounted in a pod of the cluster `other`.
    let keystore = fs::read_to_string(cluster.path("pods/demo-0/run/tls/node/keystore.pem")).unwrap();
    let ca_key = fs::read_to_string(cluster.path("ca/ca.key")).unwrap();
    let block = |text: &str, kind: &str| {
        let begin = text.find(&format!("-----BEGIN {kind}")).unwrap();
        let end = text[begin..].find(&format!("-----END {kind}-----")).unwrap() + begin;
        format!("{}-----END {kind}-----\n", &text[begin..end])
    };
    let mounted = cluster.path("mounted");
    fs::create_dir(&mounted).unwrap();
    fs::write(mounted.join("tls.key"), block(&keystore, "PRIVATE KEY")).unwrap();
    fs::write(mounted.join("tls.crt"), block(&keystore, "CERTIFICATE")).unwrap();
    fs::copy(cluster.path("ca/ca.crt"), mounted.join("ca.crt")).unwrap();
    cluster.edit("localCa", "mounted");
    cluster.edit("/ca\"", "/mounted\"");
    cluster.set_host("{pod}.elsewhere.localhost");
    cluster.edit("name: demo", "name: other");
    let before = cluster.files("pods");
    let refused = cluster.init(&[POD_VARIABLE]);
    assert_exit(&refused, 2, &["[HostNotCovered]", "demo-0.elsewhere.localhost", "[PrincipalNotSuperUser]"]);
    // The three listeners have the same host name, which is reported once.
    assert_eq!(text(&refused.stderr).matches("[HostNotCovered]").count(), 1);
    // If the key does not match, the leaf may be the wrong one, so its names are not checked.
    fs::write(mounted.join("tls.key"), block(&ca_key, "PRIVATE KEY")).unwrap();
    let refused = cluster.init(&[POD_VARIABLE]);
    assert_exit(&refused, 2, &["[KeyMismatch]"]);
    assert_eq!(text(&refused.stderr).lines().count(), 1, "{}", text(&refused.stderr));
    assert!(cluster.files("pods") == before);
}

#[test]
fn explain_writes_nothing_and_shows_what_would_change() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let explained = cluster.run(&["explain", "--pod-name", "demo-0"], &[]);
    assert_exit(&explained, 0, &[]);
    assert!(!cluster.path("pods").exists() && !cluster.path("ca").exists());
    assert!(text(&explained.stdout).contains("The file does not exist yet."));
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let json = cluster.run(&["explain", "--output", "json"], &[POD_VARIABLE, ("KAFKA_NUM_PARTITIONS", "5")]);
    let json: serde_json::Value = serde_json::from_slice(&json.stdout).unwrap();
    assert_eq!(
        json["changes"],
        serde_json::json!([{"key": "num.partitions", "before": null, "after": "5"}]),
        "{json:#}"
    );
    let line = json["lines"].as_array().unwrap().iter().find(|line| line["key"] == "num.partitions").unwrap();
    assert_eq!((line["origin"].as_str(), line["from"].as_str()), (Some("env"), Some("env KAFKA_NUM_PARTITIONS")));
}

#[test]
fn explain_shows_only_what_init_will_do() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let explain = || text(&cluster.run(&["explain"], &[POD_VARIABLE]).stdout);
    let before = explain();
    assert!(before.contains("<random>") && !before.contains("keep certificate"), "{before}");
    assert_eq!(explain(), before);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let (after, again) = (explain(), text(&cluster.init(&[POD_VARIABLE]).stdout));
    let leaf = &again.split_once("kept certificate ").unwrap().1[..8];
    assert!(after.contains(&format!("node: keep certificate {leaf}, due for renewal at 2")), "{after}");
    cluster.set_host("127.0.0.9");
    assert!(!explain().contains("keep certificate"));
}

#[test]
fn explain_takes_the_namespace_from_its_flag() {
    let cluster = LocalCluster::new(&[]);
    fs::write(cluster.path("cluster.yaml"), cluster.run(&["new-cluster"], &[]).stdout).unwrap();
    let explained = cluster.run(&["explain", "-n", "prod", "--pod-name", "kafka-0"], &[("POD_NAMESPACE", "dev")]);
    assert!(text(&explained.stdout).contains("0@kafka-0.kafka.prod.svc"), "{}", text(&explained.stderr));
}

#[test]
fn pod_metadata_is_read_from_the_downward_api_folder() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    fs::create_dir(cluster.path("podinfo")).unwrap();
    for (name, value) in [("name", "demo-broker-2\n"), ("namespace", "prod"), ("zone", "eu-1a")] {
        fs::write(cluster.path("podinfo").join(name), value).unwrap();
    }
    cluster.set_host("{pod}.{namespace}.example.com");
    assert_exit(&cluster.run(&["init", "--pod-info", "podinfo"], &[]), 0, &[]);
    let written = text(&cluster.files("pods")[&cluster.path("pods/demo-broker-2/run/server.properties")]);
    for want in ["node.id=2\n", "process.roles=broker\n", "broker.rack=eu-1a\n", "demo-broker-2.prod.example.com:9092"]
    {
        assert!(written.contains(want), "want {want:?} in\n{written}");
    }
    let other = [("POD_NAME", "demo-broker-1")];
    let want = "POD_NAME is \"demo-broker-1\", but podinfo/name contains \"demo-broker-2\"";
    assert_exit(&cluster.run(&["init", "--pod-info", "podinfo"], &other), 64, &[want]);
}

#[test]
fn a_missing_mounted_certificate_is_retryable() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    cluster.edit("localCa", "mounted");
    let want = ["tls.crt is missing", "tls.key is missing", "ca.crt is missing", "[FileMissing]"];
    assert_exit(&cluster.init(&[POD_VARIABLE]), 1, &want);
    assert!(!cluster.path("pods").exists());
}

#[test]
fn two_voters_with_one_address_are_refused() {
    let cluster = LocalCluster::new(&[]);
    cluster.set_host("kafka.example.com");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["gives two nodes the same address kafka.example.com:9093"]);
}

#[test]
fn non_utf8_variables_and_special_files_are_refused() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::create_dir(cluster.path("properties")).unwrap();
    let pipe = cluster.path("properties/all.properties");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["all.properties", "not a file"]);
    fs::remove_file(&pipe).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    command.arg("init").env_clear().env("POD_NAME", "demo-0").env("KRAFTLET_SETTINGS", cluster.path("cluster.yaml"));
    command.env("KAFKA_A", std::ffi::OsStr::from_bytes(b"a\xff"));
    assert_exit(&command.output().unwrap(), 64, &["KAFKA_A is not UTF-8"]);
    assert_exit(&cluster.init(&[POD_VARIABLE, ("KAFKA_", "x")]), 64, &["KAFKA_: \"\" is not a valid key"]);
}

#[test]
fn attached_sidecar_outlives_missing_properties() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    command.args(["sidecar", "--attach", "/missing/server.properties"]).env_clear().stderr(Stdio::piped());
    let mut sidecar = command.spawn().unwrap();
    let mut line = String::new();
    BufReader::new(sidecar.stderr.take().unwrap()).read_line(&mut line).unwrap();
    let ended = sidecar.try_wait().unwrap();
    sidecar.kill().unwrap();
    sidecar.wait().unwrap();
    assert!(line.contains("retrying for up to 45 s") && ended.is_none(), "{ended:?}: {line}");
}

#[test]
fn a_failed_write_to_stdout_is_an_error() {
    let full = fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    let output = command.arg("new-cluster").stdout(full).output().unwrap();
    assert_exit(&output, 2, &["cannot write to standard output", "[OutputFailed]"]);
}

#[test]
fn explain_for_another_pod_ignores_this_pods_metadata() {
    let cluster = LocalCluster::new(&[]);
    cluster.edit("runFolder:", "properties: {all: {a: b}}\nrunFolder:");
    let here = [POD_VARIABLE, ("POD_IP", "10.0.0.1"), ("POD_ZONE", "eu-1a"), ("NODE_NAME", "worker-1")];
    let explain =
        |pod: &str| text(&cluster.run(&["explain", "--pod-name", pod, "--pod-info", "/nowhere"], &here).stdout);
    let other = explain("demo-1");
    assert!(other.contains("demo-1: node 1") && !other.contains("eu-1a"), "{other}");
    assert!(other.contains("note: init first queries the other nodes"), "{other}");
}

#[test]
fn a_concurrent_init_in_the_same_folder_is_refused() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let _held = kraftlet::base::disk::lock_dir(&cluster.path("pods/demo-0/run")).unwrap().unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 1, &["another kraftlet process is using", "[RunFolderLocked]"]);
}

#[test]
fn init_refuses_a_directory_that_kafka_has_locked() {
    use nix::{fcntl, libc};
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let file = fs::File::create(cluster.path("pods/demo-0/data/.lock")).unwrap();
    let lock = libc::flock { l_type: libc::F_WRLCK as i16, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    // As the lock of Java's `FileChannel`, but it is not released when this process closes another descriptor of the file.
    fcntl::fcntl(&file, fcntl::FcntlArg::F_OFD_SETLK(&lock)).unwrap();
    let before = cluster.files("pods");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 1, &["data is locked by a running Kafka", "[LogDirLocked]"]);
    assert_eq!(cluster.files("pods"), before);

    let unlock = libc::flock { l_type: libc::F_UNLCK as i16, ..lock };
    fcntl::fcntl(&file, fcntl::FcntlArg::F_OFD_SETLK(&unlock)).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn a_cluster_id_is_random_and_never_begins_with_a_hyphen() {
    let cluster = LocalCluster::new(&[]);
    let mut ids = std::collections::BTreeSet::new();
    for _ in 0..40 {
        let id = text(&cluster.run(&["cluster-id"], &[]).stdout).trim().to_owned();
        assert!(id.len() == 22 && !id.starts_with('-'), "{id}");
        assert!(ids.insert(id));
    }
}

#[test]
fn output_of_new_cluster_matches_the_schema() {
    let cluster = LocalCluster::new(&[]);
    let schema: serde_json::Value = serde_json::from_slice(&cluster.run(&["schema"], &[]).stdout).unwrap();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let argument_lists: [&[&str]; 6] = [
        &[],
        &["--source", "secret", "--listeners", "scram"],
        &["--mode", "dedicated"],
        &["--quorum", "dynamic", "--replicas", "5"],
        &["--mode", "dedicated", "--quorum", "dynamic", "--local", "/tmp/x"],
        &["--reload", "admin-api", "--local", "/tmp/x", "--lifetime", "2m"],
    ];
    for arguments in argument_lists {
        let printed = cluster.run(&[&["new-cluster"], arguments].concat(), &[]);
        assert_exit(&printed, 0, &[]);
        let document: serde_json::Value = serde_saphyr::from_slice(&printed.stdout).unwrap();
        let errors: Vec<String> = validator.iter_errors(&document).map(|error| error.to_string()).collect();
        assert!(errors.is_empty(), "{errors:?}\n{}", text(&printed.stdout));
    }
}

#[test]
fn flags_of_new_cluster_are_used_or_refused() {
    let cluster = LocalCluster::new(&[]);
    let run = |line: &str| cluster.run(&Vec::from_iter(format!("new-cluster {line}").split(' ')), &[]);
    assert!(text(&run("-o all --lifetime 7d").stdout).contains("lifetime: \"7d\"\n"));
    assert_exit(&run("--source secret --lifetime 7d"), 64, &["--lifetime has no effect"]);
    assert_exit(&run("--controllers 5"), 64, &["add --mode dedicated"]);
}

#[test]
fn local_nodes_have_different_loopback_addresses() {
    let cluster = LocalCluster::new(&["--mode", "dedicated", "--lifetime", "2m", "--reload", "admin-api"]);
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let host = settings.lines().find_map(|line| line.strip_prefix("host: \"")).unwrap();
    let range = host.strip_suffix(".{nodeId+1}\"").unwrap();
    assert!(range.starts_with("127.") && !range.starts_with("127.0."), "{settings}");
    assert!(settings.contains(&format!("bindHost: \"{host}\n")), "{settings}");
    assert!(settings.contains("    lifetime: \"2m\"\n") && settings.contains("reload: adminApi\n"), "{settings}");
    assert_exit(&cluster.init(&[("POD_NAME", "demo-controller-2")]), 0, &[]);
    let written = text(&cluster.files("pods")[&cluster.path("pods/demo-controller-2/run/server.properties")]);
    let want = format!("listeners=CONTROLLER://{range}.103:9093\n");
    assert!(written.contains(&want), "want {want:?} in\n{written}");
    let too_many = cluster.run(&["new-cluster", "--local", "/tmp/x", "--replicas", "300"], &[]);
    assert_exit(&too_many, 64, &["the pool's range is 0..253"]);
    let alone = cluster.run(&["new-cluster", "--lifetime", "2m"], &[]);
    assert_exit(&alone, 64, &["--local"]);
}

#[test]
fn a_new_cluster_forms_when_controllers_need_a_login() {
    let cluster = LocalCluster::new(&[]);
    let listeners = "listeners:\n\
        - {name: CONTROLLER, port: 9093, for: [controllers], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}\n\
        - {name: CLIENT, port: 9092, for: [brokers, clients]}\n";
    cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{listeners}"));
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    cluster.edit("formed: false", "formed: true");
    let want =
        "controller 0: not queried: listener CONTROLLER needs SASL credentials, and the settings have no `agent.sasl`";
    assert_exit(&cluster.init(&[("POD_NAME", "demo-1")]), 1, &["[EmptyDiskLeaderMissing]", want]);
    // With `agent.sasl` they are queried.
    let password = cluster.path("agent.password");
    let login = format!(
        "agent: {{sasl: {{mechanism: PLAIN, username: kafka, passwordFile: {password:?}}}}}\nsuperUsers: ['User:kafka']\n"
    );
    cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{login}"));
    assert_exit(&cluster.init(&[("POD_NAME", "demo-1")]), 64, &["agent.password"]);
    fs::write(&password, "sesame\n").unwrap();
    assert_exit(
        &cluster.init(&[("POD_NAME", "demo-1")]),
        1,
        &["[EmptyDiskLeaderMissing]", "controller 0: cannot connect to"],
    );
}

const ONE_CONTROLLER: &[&str] = &["--replicas", "1"];
const ONE_DYNAMIC: &[&str] = &["--replicas", "1", "--quorum", "dynamic"];

#[test]
fn a_single_controller_with_a_lost_disk_needs_confirmation() {
    for extra in [ONE_CONTROLLER, ONE_DYNAMIC] {
        let cluster = LocalCluster::new(extra);
        cluster.edit("formed: false", "formed: true");
        assert_exit(
            &cluster.init(&[POD_VARIABLE]),
            2,
            &["[EmptyDiskOtherControllersMissing]", "storage.formatEmptyDiskOf"],
        );
        assert!(!cluster.path("pods/demo-0/data").exists());
        cluster.accept_loss("demo-0");
        let output = cluster.init(&[POD_VARIABLE]);
        assert_exit(&output, 0, &[]);
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert!(printed.contains("[EmptyDiskLossAccepted]"), "{printed}");
        assert_eq!(printed.contains("dynamic metadata voter directory"), extra == ONE_DYNAMIC, "{printed}");
    }
}

#[test]
fn format_empty_disk_of_applies_when_formed_is_false() {
    let cluster = LocalCluster::new(ONE_CONTROLLER);
    cluster.accept_loss("demo-0");
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    let printed = text(&output.stdout) + &text(&output.stderr);
    assert!(printed.contains("[EmptyDiskLossAccepted]"), "{printed}");
}

/// While this pod waited, all other controllers went down. They still have the records.
#[test]
fn a_cluster_with_a_known_leader_is_not_new() {
    let cluster = LocalCluster::new(&[]);
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let id = settings.lines().find_map(|line| line.strip_prefix("clusterId: ")).unwrap();
    fs::create_dir_all(cluster.path("pods/demo-0/run")).unwrap();
    fs::write(cluster.path("pods/demo-0/run/leader-seen"), id.trim_matches('"')).unwrap();
    let want = "another node reported to this pod earlier";
    assert_exit(&cluster.init(&[POD_VARIABLE]), 1, &["[EmptyDiskLeaderMissing]", want]);
}

#[test]
fn without_a_certificate_no_controller_is_queried() {
    let controller = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    controller.set_nonblocking(true).unwrap();
    let port = controller.local_addr().unwrap().port();
    let cluster = LocalCluster::new(&[]);
    let listeners = format!(
        "listeners:\n- {{name: CONTROLLER, port: {port}, for: [controllers], securityProtocol: SSL}}\n\
         - {{name: CLIENT, port: 9092, for: [brokers, clients]}}\n"
    );
    cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{listeners}"));
    cluster.edit("localCa", "mounted");
    cluster.edit("formed: false", "formed: true");
    let want = "controller 1: not queried: listener CONTROLLER needs TLS, and the certificate is not usable";
    assert_exit(&cluster.init(&[POD_VARIABLE]), 1, &["[FileMissing]", "[EmptyDiskLeaderMissing]", want]);
    let accepted = controller.accept().map_err(|error| error.kind());
    assert_eq!(accepted.err(), Some(std::io::ErrorKind::WouldBlock));
}

#[test]
fn the_engine_needs_its_jar_and_the_admin_api_does_not() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let want = [
        "cannot read none.jar: No such file or directory (os error 2); `reload: engine` needs kraftlet's jar; set its path with \
         --engine-jar or KRAFTLET_ENGINE_JAR, or set neither to use the built-in jar [EngineJarUnreadable]",
    ];
    assert_exit(&cluster.run(&["init", "--engine-jar", "none.jar"], &[POD_VARIABLE]), 2, &want);
    fs::write(cluster.path("no.jar"), "not a jar").unwrap();
    let refused = cluster.run(&["init", "--engine-jar", "no.jar"], &[POD_VARIABLE]);
    assert_exit(&refused, 2, &["no.jar is not the jar of kraftlet's engine; ", "[EngineJarInvalid]"]);
    assert!(cluster.files("pods").is_empty());
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    let jar = cluster.path("pods/demo-0/run/ssl-engine.jar");
    let variable = format!("CLASSPATH={}", jar.display());
    assert!(text(&output.stdout).contains(&format!("the engine with {variable}, which the injection sets\n")));
    assert!(text(&cluster.run(&["explain"], &[POD_VARIABLE]).stdout).contains(&variable));
    assert_eq!(mode(&jar), 0o644);
    assert_eq!(mode(&cluster.path("pods/demo-0/run/engine")) & 0o777, 0o775);
    let cluster = LocalCluster::new(&["--replicas", "1", "--reload", "admin-api"]);
    let output = cluster.run(&["init", "--engine-jar", "none.jar"], &[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    assert!(!text(&output.stdout).contains("CLASSPATH"));
    let properties = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
    assert!(!properties.contains("engine") && !cluster.path("pods/demo-0/run/engine").exists());
}

#[test]
fn the_engine_is_set_for_every_listener_a_node_uses() {
    let cluster = LocalCluster::new(&["--mode", "dedicated", "--replicas", "1"]);
    let found = |pod: &str| {
        assert_exit(&cluster.init(&[("POD_NAME", pod)]), 0, &[]);
        let run = cluster.path(&format!("pods/{pod}/run"));
        let properties = fs::read_to_string(run.join("server.properties")).unwrap();
        let engine = format!("{}/", run.join("engine").display());
        let lines = properties.lines().filter(|line| line.contains("ssl.engine.") || line.contains(".kraftlet."));
        lines.map(|line| line.replace(&engine, "engine/")).collect::<Vec<_>>()
    };
    let want = |listener: &str| {
        [
            format!("listener.name.{listener}.kraftlet.log.dir=engine/{listener}"),
            format!("listener.name.{listener}.ssl.engine.factory.class=dev.kraftlet.ssl.FileSslEngineFactory"),
        ]
    };
    assert_eq!(found("demo-controller-0"), want("controller"));
    assert_eq!(found("demo-broker-0"), [want("client"), want("controller"), want("internal")].concat());
}
