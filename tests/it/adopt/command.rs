//! `kubectl kraftlet adopt` with a kubectl that reads objects and the files of pods from a folder.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::adopt::{PROCESS, RunningSet, bitnami_with_tls, service};

/// Knows no command that changes anything. It runs the script for files with the folder of the pod as its root.
const KUBECTL: &str = r#"case "$2" in
get) [ ! -e "$ROOT/$3.json" ] || cat "$ROOT/$3.json" ;;
exec) if [ "${10}" = kafka.Kafka ]; then cat "$ROOT/$3/process"; else "$6" "$7" "$8" "$9" "$ROOT/$3${10}"; fi ;;
*) exit 9 ;;
esac"#;

fn cluster_folder(set: &RunningSet) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let write = |path: String, bytes: &[u8]| {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    };
    write("statefulset/events-controller.json".to_owned(), set.object.to_string().as_bytes());
    write("service/demo-pods.json".to_owned(), service().to_string().as_bytes());
    for ordinal in 0..3 {
        let pod = set.pod_name(ordinal);
        write(format!("pod/{pod}.json"), set.pod(ordinal).to_string().as_bytes());
        write(format!("pod/{pod}/process"), PROCESS);
        let stores = set.files.keys().map(|(_, path)| path.as_str());
        for path in stores.chain(["/server.properties", "/bitnami/kafka/data/meta.properties"]) {
            write(format!("pod/{pod}{path}"), &set.file(ordinal, path).unwrap());
        }
    }
    root
}

/// The exit code, standard output and standard error.
fn adopt(root: &Path, line: &str) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    command.env("PATH", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/kubectl:/usr/bin:/bin"));
    command.env("KUBECTL_DOES", KUBECTL).env("ROOT", root).current_dir(root);
    let output = command.args(["--kubernetes", "adopt", "--namespace", "demo"]).args(line.split(' ')).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

#[test]
fn settings_are_printed_and_secrets_only_written() {
    let root = cluster_folder(&bitnami_with_tls("keystore.jks"));
    let (code, settings, report) = adopt(root.path(), "statefulset/events-controller --cluster events --folder new");
    assert_eq!(code, 0, "{report}");
    assert!(report.contains("server.properties of events-controller-0:\n  - advertised.listeners="), "{report}");
    assert!(["secret-of", "changeit", "PRIVATE"].iter().all(|secret| !format!("{settings}{report}").contains(secret)));
    let file = |name: &str| root.path().join("new").join(name);
    assert_eq!(fs::read_to_string(file("settings.yaml")).unwrap(), settings);
    assert_eq!(fs::metadata(file("secret.yaml")).unwrap().permissions().mode() & 0o777, 0o600);

    let manifests = [settings, fs::read_to_string(file("statefulsets.yaml")).unwrap()].concat();
    let mut inject = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    let injected = inject.args(["inject", "-f", "-", "-n", "demo"]).write_stdin(manifests).assert().success();
    assert!(
        String::from_utf8_lossy(&injected.get_output().stdout).contains("/opt/bitnami/kafka/bin/kafka-server-start.sh")
    );

    let (code, _, error) = adopt(root.path(), "events-controller --folder new");
    assert!(code == 64 && error.contains("new already exists"), "{error}");
}

#[test]
fn value_of_a_property_that_kafka_does_not_define_is_not_printed() {
    for key in [
        "confluent.basic.auth.user.info",
        "confluent.license",
        "config.providers.vault.param.id",
        "listener.name.client.oauth.client.key",
        "ssl.keystore.pasword",
        "vendor.api",
    ] {
        let root = cluster_folder(&bitnami_with_tls("keystore.jks").with(&format!("{key}=m4rked-s3cret\n")));
        let (_, settings, report) = adopt(root.path(), "events-controller --folder new");
        assert!(report.contains(key) || settings.contains("kind: KafkaCluster"), "{report}");
        assert!(!format!("{settings}{report}").contains("m4rked-s3cret"), "{settings}{report}");
    }
}

#[test]
fn tool_that_would_undo_the_adoption_is_named() {
    for (place, key, tool) in [
        ("annotations", "argocd.argoproj.io/tracking-id", "Argo CD"),
        ("labels", "kustomize.toolkit.fluxcd.io/name", "Flux"),
    ] {
        let mut set = bitnami_with_tls("keystore.jks");
        set.object["metadata"][place][key] = "kafka".into();
        let (_, _, report) = adopt(cluster_folder(&set).path(), "events-controller");
        assert!(report.contains(&format!("events-controller is managed by {tool}")), "{report}");
    }
}

#[test]
fn incomplete_adoption_writes_files_only_on_request() {
    let root = cluster_folder(&bitnami_with_tls("legacy.p12"));
    for (flag, is_written) in [("", false), (" --accept-incomplete", true)] {
        let (code, settings, report) = adopt(root.path(), &format!("events-controller --folder new{flag}"));
        assert!(code == 2 && settings.contains("cluster.yaml") && report.contains("[AdoptionIncomplete]"), "{report}");
        assert_eq!(root.path().join("new/settings.yaml").exists(), is_written);
    }
}

#[test]
fn cluster_that_cannot_be_read_completely_is_an_error() {
    let root = cluster_folder(&bitnami_with_tls("keystore.jks"));
    let check = |name: &str, want: &str| {
        let (code, settings, error) = adopt(root.path(), name);
        assert!(code == 2 && settings.is_empty() && error.contains(want), "{error}");
    };
    check("other", "cannot read statefulset other: it does not exist");
    let pod = |name: &str| root.path().join("pod").join(name);
    fs::remove_file(pod("events-controller-2/server.properties")).unwrap();
    check("events-controller", "cannot read pod events-controller-2: server.properties is missing");
    fs::write(pod("events-controller-1/process"), "").unwrap();
    check("events-controller", "cannot read pod events-controller-1: Kafka is not running in its container kafka");
    fs::remove_file(pod("events-controller-0/process")).unwrap();
    check("events-controller", "cannot read pod events-controller-0: kubectl failed with exit status: 1");
}
