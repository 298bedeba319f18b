//! The facts of `init`: the files and properties that it writes, and its refusals.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use crate::releases::facts::{Facts, WORK, write_file};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

pub(crate) const DATA_FOLDER: &str = "pods/demo-0/data";
pub(crate) const RUN_FOLDER: &str = "pods/demo-0/run";

/// A cluster of one node, which has no peer to query.
pub(crate) fn single_node(arguments: &[&str]) -> LocalCluster {
    LocalCluster::new(&[&["--replicas", "1"], arguments].concat())
}

pub(crate) fn work_folder(cluster: &LocalCluster) -> String {
    cluster.path("").display().to_string().trim_end_matches('/').to_owned()
}

pub(crate) fn read_settings(cluster: &LocalCluster) -> String {
    fs::read_to_string(cluster.path("cluster.yaml")).unwrap()
}

/// The files below a folder of the cluster, by their paths in it.
pub(crate) fn files_below(cluster: &LocalCluster, folder: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = cluster.files(folder).into_iter();
    files.map(|(path, content)| (path.strip_prefix(cluster.path(folder)).unwrap().to_owned(), content)).collect()
}

/// Runs `init`, and returns the files that it has created.
pub(crate) fn init(cluster: &LocalCluster) -> Facts {
    let before = files_below(cluster, "");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let created = files_below(cluster, "").into_keys().filter(|path| !before.contains_key(path));
    created.map(|path| path.display().to_string()).collect()
}

/// The keys of the property files, with the values that name a class, a type or a file.
pub(crate) fn properties(cluster: &LocalCluster) -> Facts {
    let mut facts = Facts::new();
    for file in ["server.properties", "client.properties"] {
        let content = fs::read_to_string(cluster.path(RUN_FOLDER).join(file)).unwrap();
        let content = content.replace(&work_folder(cluster), WORK);
        for line in content.lines().filter(|line| !line.starts_with('#')) {
            let Some((key, _)) = line.split_once('=') else { continue };
            let has_fixed_value = key.contains("kraftlet")
                || [".class", ".class.name", ".type", ".location"].iter().any(|end| key.ends_with(end));
            facts.insert(format!("{file}: {}", if has_fixed_value { line } else { key }));
        }
    }
    facts
}

/// The exit code and the reasons of `init` for each fault.
pub(crate) fn refusals() -> Facts {
    let mut facts = Facts::new();
    let mut observe = |fault: &str, prepare: &dyn Fn(&LocalCluster), arguments: &[&str], variables: &[(&str, &str)]| {
        let cluster = single_node(&[]);
        prepare(&cluster);
        let output = cluster.run(&[&["init"], arguments].concat(), &[&[POD_VARIABLE], variables].concat());
        facts.insert(format!("init, {fault}: exit {}", output.status.code().unwrap()));
        let message = text(&output.stderr);
        let in_brackets = message.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0));
        let reasons = in_brackets.filter(|word| word.starts_with(char::is_uppercase));
        facts.extend(reasons.map(|reason| format!("init, {fault}: reason {reason}")));
    };
    observe("unknown key", &|cluster| cluster.edit("\npools:", "\nnoSuchKey: 1\npools:"), &[], &[]);
    observe("no settings", &|cluster| fs::remove_file(cluster.path("cluster.yaml")).unwrap(), &[], &[]);
    observe("KAFKA_NODE_ID is set", &|_| {}, &[], &[("KAFKA_NODE_ID", "7")]);
    observe("no jar", &|_| {}, &["--engine-jar", "missing.jar"], &[]);
    observe("not a jar", &|_| {}, &["--engine-jar", "cluster.yaml"], &[]);
    for (fault, file, content) in [
        ("disk of another node", "pods/demo-0/data/meta.properties", "version=1\nnode.id=7\ncluster.id=OWN_ID\n"),
        (
            "disk of another cluster",
            "pods/demo-0/data/meta.properties",
            "version=1\nnode.id=0\ncluster.id=Xk3vXo2uTwq9ZQbn0eM1Jw\n",
        ),
        ("log without meta.properties", "pods/demo-0/data/topic-0/00000000000000000000.log", "x"),
        ("lost+found", "pods/demo-0/data/lost+found/x", "x"),
        ("CA without its key", "ca/ca.crt", "x"),
    ] {
        let write = |cluster: &LocalCluster| {
            write_file(&cluster.path(file), content.replace("OWN_ID", &setting(cluster, "clusterId")));
        };
        observe(fault, &write, &[], &[]);
    }
    facts
}

/// The value of a top-level key of the settings.
pub(crate) fn setting(cluster: &LocalCluster, key: &str) -> String {
    let settings = read_settings(cluster);
    let value = settings.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
    value.unwrap().trim_matches('"').to_owned()
}
