//! Runs this build on the settings, disks and manifests of a record.

use std::fs;
use std::path::Path;
use std::process::Output;

use crate::releases::facts::{Facts, WORK, file_name, files_in, write_file};
use crate::releases::node;
use crate::releases::node::{DATA_FOLDER, RUN_FOLDER};
use crate::releases::surface::Surface;
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, text};

const NAMESPACE_VARIABLE: (&str, &str) = ("POD_NAMESPACE", "prod");

pub(crate) fn breaks(record: &Path, folders: &[&str], surface: &Surface) -> Facts {
    let mut breaks = Facts::new();
    for &folder in folders {
        for sample in files_in(&record.join(folder)) {
            let found = match folder {
                "settings" => check_settings(&sample),
                "disks" => check_disk(&sample),
                _ if sample.extension().unwrap() == "yaml" => check_manifest(&sample, surface),
                _ => Vec::new(),
            };
            breaks.extend(found.iter().map(|what| format!("{folder}/{}: {what}", file_name(&sample))));
        }
    }
    breaks
}

/// Runs `new-cluster` with the arguments in the first line of recorded settings.
pub(crate) fn new_cluster(cluster: &LocalCluster, settings: &str) -> Output {
    let line = settings.lines().next().unwrap().replace(WORK, &node::work_folder(cluster));
    let arguments = ["new-cluster", "--name", "demo"].into_iter().chain(line.split_whitespace().skip(1));
    cluster.run(&Vec::from_iter(arguments), &[])
}

pub(crate) fn inject(cluster: &LocalCluster, manifest: &Path) -> Output {
    let ca = manifest.with_file_name("signer-ca.crt");
    let files = ["-f", manifest.to_str().unwrap(), "--signer-ca", ca.to_str().unwrap()];
    cluster.run(&[&["inject", "--image", "kraftlet:frozen"], &files[..]].concat(), &[NAMESPACE_VARIABLE])
}

fn check_settings(sample: &Path) -> Vec<String> {
    let settings = fs::read_to_string(sample).unwrap();
    let cluster = cluster_with(&with_own_disk(&settings));
    let stateful_set = settings.split_once("statefulSet: ").unwrap().1.lines().next().unwrap();
    let explained = cluster.run(&["explain", "--pod-name", &format!("{stateful_set}-0")], &[NAMESPACE_VARIABLE]);
    refusal("new-cluster", &new_cluster(&cluster, &settings))
        .into_iter()
        .chain(refusal("explain", &explained))
        .collect()
}

fn check_disk(sample: &Path) -> Vec<String> {
    let cluster = cluster_with(&fs::read_to_string(sample.join("cluster.yaml")).unwrap());
    copy_folder(&sample.join("data"), &cluster.path(DATA_FOLDER));
    let before = cluster.files(DATA_FOLDER);
    let mut found = Vec::from_iter(refusal("init", &cluster.init(&[POD_VARIABLE])));
    if cluster.files(DATA_FOLDER) != before {
        found.push("init changes it".to_owned());
    }
    found
}

fn check_manifest(sample: &Path, surface: &Surface) -> Vec<String> {
    let cluster = node::single_node(&[]);
    let mut found = Vec::from_iter(refusal("inject", &inject(&cluster, sample)));
    if !file_name(sample).ends_with(".injected.yaml") {
        return found;
    }
    let removed = cluster.run(&["uninject", "-f", sample.to_str().unwrap()], &[NAMESPACE_VARIABLE]);
    found.extend(refusal("uninject", &removed));
    let rest = text(&removed.stdout);
    let traces = ["run/kraftlet", "kraftlet-run", "prestop"].into_iter().filter(|trace| rest.contains(trace));
    found.extend(traces.map(|trace| format!("uninject leaves {trace}")));
    let manifest = fs::read_to_string(sample).unwrap();
    let in_run_folder = manifest.split("/run/kraftlet/").skip(1).filter_map(|rest| rest.split(['"', ':', '\n']).next());
    for jar in in_run_folder.filter(|path| path.ends_with(".jar")) {
        if !surface.facts["files"].contains(&format!("{RUN_FOLDER}/{jar}")) {
            found.push(format!("init writes no {jar}"));
        }
    }
    found
}

/// `explain` inspects the log directory, and only root could create the default one on this machine.
fn with_own_disk(settings: &str) -> String {
    if settings.contains("\nstorage:") {
        return settings.to_owned();
    }
    format!("{settings}storage: {{logDirs: ['{WORK}/data']}}\n")
}

fn cluster_with(settings: &str) -> LocalCluster {
    let cluster = node::single_node(&[]);
    write_file(&cluster.path("cluster.yaml"), settings.replace(WORK, &node::work_folder(&cluster)));
    cluster
}

/// The message of the command is in the output of a failed test.
fn refusal(command: &str, output: &Output) -> Option<String> {
    if output.status.success() {
        return None;
    }
    eprintln!("{command}: {}", text(&output.stderr));
    Some(format!("{command} refuses it"))
}

fn copy_folder(from: &Path, to: &Path) {
    for path in files_in(from) {
        let target = to.join(file_name(&path));
        if path.is_dir() {
            copy_folder(&path, &target);
        } else {
            write_file(&target, fs::read(path).unwrap());
        }
    }
}
