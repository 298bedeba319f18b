//! Writes the record of this build.

use std::fs;
use std::path::Path;

use crate::releases::facts::{WORK, file_name, files_in, write_file};
use crate::releases::node::DATA_FOLDER;
use crate::releases::surface::Surface;
use crate::releases::{node, samples};
use crate::support::local_cluster::{assert_exit, text};

/// The arguments of `new-cluster` and the manifests to inject are those of the record `inputs`.
pub(crate) fn write(record: &Path, surface: &Surface, inputs: &Path) {
    for (name, facts) in &surface.facts {
        let lines: String = facts.iter().map(|fact| format!("{fact}\n")).collect();
        write_file(&record.join(format!("{name}.txt")), lines);
    }
    for (name, status) in &surface.statuses {
        let mut status = status.clone();
        for log_dir in status["logDirs"].as_array_mut().unwrap() {
            log_dir["path"] = format!("{WORK}/{DATA_FOLDER}").into();
        }
        write_file(&record.join(format!("{name}.json")), format!("{status:#}\n"));
    }
    write_file(&record.join("schema.json"), format!("{:#}\n", surface.schema));
    write_settings(&record.join("settings"), &inputs.join("settings"));
    write_disks(&record.join("disks"));
    write_manifests(&record.join("manifests"), &inputs.join("manifests"));
}

fn write_settings(folder: &Path, inputs: &Path) {
    let cluster = node::single_node(&[]);
    for input in files_in(inputs) {
        let recorded = fs::read_to_string(&input).unwrap();
        let output = samples::new_cluster(&cluster, &recorded);
        assert_exit(&output, 0, &[]);
        let settings = text(&output.stdout).replace(&node::work_folder(&cluster), WORK);
        write_file(&folder.join(file_name(&input)), format!("{}\n{settings}", recorded.lines().next().unwrap()));
    }
}

fn write_disks(folder: &Path) {
    for quorum in ["static", "dynamic"] {
        let cluster = node::single_node(&["--quorum", quorum]);
        node::init(&cluster);
        let settings = node::read_settings(&cluster).replace(&node::work_folder(&cluster), WORK);
        write_file(&folder.join(quorum).join("cluster.yaml"), settings);
        for (path, content) in node::files_below(&cluster, DATA_FOLDER) {
            write_file(&folder.join(quorum).join("data").join(path), content);
        }
    }
}

fn write_manifests(folder: &Path, inputs: &Path) {
    let cluster = node::single_node(&[]);
    for input in files_in(inputs).iter().filter(|input| !file_name(input).ends_with(".injected.yaml")) {
        let copy = folder.join(file_name(input));
        write_file(&copy, fs::read(input).unwrap());
        if input.extension().unwrap() == "yaml" {
            let output = samples::inject(&cluster, input);
            assert_exit(&output, 0, &[]);
            write_file(&copy.with_extension("injected.yaml"), output.stdout);
        }
    }
}
