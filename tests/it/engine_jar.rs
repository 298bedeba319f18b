//! The jar of the engine that is built into the binary: its source, its installation, and `kraftlet engine-jar`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use kraftlet::pki::Fingerprint;
use serde_json::Value;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

const SOURCE_FOLDER: &str = "images/ssl-engine";

/// The path of `CLASSPATH` in injected manifests.
const INSTALLED_JAR: &str = "pods/demo-0/run/ssl-engine.jar";

fn committed_jar() -> Vec<u8> {
    fs::read(Path::new(SOURCE_FOLDER).join("ssl-engine.jar")).unwrap()
}

/// The hash that `source_hash` of `build.sh` prints: that of the output of `sha256sum` for the sorted files.
fn source_hash() -> Fingerprint {
    let root = Path::new(SOURCE_FOLDER);
    let mut pending = vec![root.join("pom.xml"), root.join("src/main")];
    let mut files: Vec<PathBuf> = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else {
            files.push(path);
        }
    }
    files.sort_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    let line = |file: &PathBuf| {
        let hash = Fingerprint::of(&fs::read(file).unwrap());
        format!("{hash}  {}\n", file.strip_prefix(root).unwrap().display())
    };
    Fingerprint::of(files.iter().map(line).collect::<String>().as_bytes())
}

#[test]
fn jar_is_built_from_the_present_source() {
    // The jar is not compressed. Its manifest continues a long line after a line break and a space.
    let jar = text(&committed_jar()).replace("\r\n ", "");
    let recorded = jar.lines().find_map(|line| line.strip_prefix("Source-SHA-256: "));
    let want = source_hash().to_string();
    assert_eq!(recorded, Some(want.as_str()), "the jar is outdated; run images/ssl-engine/build.sh");
}

#[test]
fn init_installs_the_built_in_jar_or_the_given_one() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let check = |arguments: &[&str], variables: &[(&str, &str)], want: &[u8]| {
        assert_exit(&cluster.run(arguments, variables), 0, &[]);
        assert!(fs::read(cluster.path(INSTALLED_JAR)).unwrap() == want, "after {arguments:?} with {variables:?}");
    };
    let own = b"PK\x03\x04 and so on";
    fs::write(cluster.path("own.jar"), own).unwrap();
    check(&["init", "--engine-jar", "own.jar"], &[POD_VARIABLE], own);
    check(&["init"], &[POD_VARIABLE], &committed_jar());
    check(&["init"], &[POD_VARIABLE, ("KRAFTLET_ENGINE_JAR", "own.jar")], own);
    let missing = cluster.init(&[POD_VARIABLE, ("KRAFTLET_ENGINE_JAR", "none.jar")]);
    assert_exit(&missing, 2, &["cannot read none.jar", "[EngineJarUnreadable]"]);
}

#[test]
fn doctor_compares_with_the_built_in_jar_or_the_given_one() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let report = |flags: &[&str]| {
        let output = cluster.run(&[&["doctor", "--output", "json"], flags].concat(), &[POD_VARIABLE]);
        serde_json::from_slice::<Value>(&output.stdout).unwrap().to_string()
    };
    fs::write(cluster.path("own.jar"), b"PK\x03\x04 and so on").unwrap();
    assert_exit(&cluster.run(&["init", "--engine-jar", "own.jar"], &[POD_VARIABLE]), 0, &[]);
    assert!(report(&[]).contains("EngineJarMismatch"));
    assert!(!report(&["--engine-jar", "own.jar"]).contains("EngineJarMismatch"));
    assert!(report(&["--engine-jar", "none.jar"]).contains("this kraftlet release: cannot read none.jar"));
}

#[test]
fn engine_jar_prints_the_jar_unchanged() {
    let output = LocalCluster::new(&[]).run(&["engine-jar"], &[]);
    assert_exit(&output, 0, &[]);
    assert!(output.stdout == committed_jar(), "{} bytes were printed", output.stdout.len());
}

#[test]
fn engine_jar_handles_each_kind_of_output() {
    let cluster = LocalCluster::new(&[]);
    let print_to = |output: Stdio| cluster.command(&["engine-jar"], &[]).stdout(output).output().unwrap();
    let open = |device: &str| fs::OpenOptions::new().read(true).write(true).open(device).unwrap();
    let (_, closed_pipe) = std::io::pipe().unwrap();
    let output = print_to(closed_pipe.into());
    assert_exit(&output, 0, &[]);
    assert_eq!(text(&output.stderr), "");
    assert_exit(&print_to(open("/dev/full").into()), 2, &["cannot write to standard output", "[OutputFailed]"]);
    // Opening this device creates a pseudoterminal.
    let want = ["the jar is not printed to a terminal", "kraftlet engine-jar > ssl-engine.jar"];
    assert_exit(&print_to(open("/dev/ptmx").into()), 64, &want);
}

#[test]
fn init_copies_the_jmx_exporter_only_if_asked() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let asked = [POD_VARIABLE, ("KRAFTLET_JMX_EXPORTER", ".")];
    assert_exit(&cluster.init(&asked), 2, &["jmx-agent.jar for Kafka's own metrics"]);
    assert!(cluster.files("pods").is_empty());
    let names = ["jmx-agent.jar", "jmx-rules.yaml"];
    for name in names {
        fs::write(cluster.path(name), name).unwrap();
    }
    let run_folder = cluster.path("pods/demo-0/run");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert!(!run_folder.join("jmx-agent.jar").exists());
    assert_exit(&cluster.init(&asked), 0, &[]);
    assert_eq!(names.map(|name| fs::read_to_string(run_folder.join(name)).unwrap()), names);
}
