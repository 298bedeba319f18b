//! Injects manifests with the built binary.

use std::fs;

use kraftlet::base::yaml;
use serde_json::Value;

use crate::support::local_cluster::{LocalCluster, assert_exit, text};

pub(crate) const IMAGE: &str = "kraftlet:new";

/// The standard output and the standard error of the command for this manifest.
pub(crate) fn run(command: &[&str], manifest: &str) -> (String, String) {
    let cluster = LocalCluster::new(&[]);
    fs::write(cluster.path("in.yaml"), manifest).unwrap();
    let output = cluster.run(&[command, &["-f", "in.yaml"]].concat(), &[]);
    assert_exit(&output, 0, &[]);
    (text(&output.stdout), text(&output.stderr))
}

pub(crate) fn injected(manifest: &str) -> String {
    run(&["inject", "--image", IMAGE], manifest).0
}

/// The pod template of the StatefulSet, which is the last document.
pub(crate) fn template(manifest: &str) -> Value {
    let set = yaml::parse(yaml::split_documents(manifest).last().unwrap()).unwrap().unwrap();
    set.value()["spec"]["template"].take()
}

pub(crate) fn replaced(manifest: &str, from: &str, to: &str) -> String {
    assert!(manifest.contains(from), "want {from:?} in\n{manifest}");
    manifest.replace(from, to)
}
