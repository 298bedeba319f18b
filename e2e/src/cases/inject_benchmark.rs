//! Whether the times of `kraftlet inject` and `kraftlet diff` grow in proportion to their inputs. The ratios need no optimised binary.

use std::fs;
use std::process::Command;

use anyhow::Result;
use kraftlet::base::yaml;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use serde_json::{Value, json};

use crate::bench::BenchmarkFigure;
use crate::harness::case::{CaseContext, TestCase};
use crate::process::output_of;
use crate::{bench, repository};

/// The smaller input has so many clusters, and the larger one four times as many.
const CLUSTERS: usize = 25;

/// Makes an input from the objects of one cluster and a number of clusters.
type InputShape = fn(&[Value], usize) -> String;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/inject", linearity), TestCase::benchmark("bench/diff", diff)]
}

fn linearity(context: &CaseContext<'_>) -> Result<()> {
    let example = fs::read_to_string(repository().join("tests/fixtures/inject/combined.yaml"))?;
    let documents = yaml::read_manifests(&example).into_iter();
    let objects = documents.map(|document| Ok(document.content?.value)).collect::<Result<Vec<Value>>>()?;
    let shapes: [(&str, InputShape); 4] = [
        ("documents", |objects, count| yaml::render_documents(&in_namespaces(objects, count))),
        ("a List in YAML", |objects, count| yaml::render_documents(&[list(objects, count)])),
        ("a List in one line of JSON", |objects, count| list(objects, count).to_string()),
        ("one StatefulSet with many variables", with_variables),
    ];
    let mut figures = Vec::new();
    for (name, shape) in shapes {
        let small = cpu_seconds(context, &shape(&objects, CLUSTERS))?;
        let large = cpu_seconds(context, &shape(&objects, 4 * CLUSTERS))?;
        context.note(format_args!("{name}: {small:.3} s and {large:.3} s"));
        let name = format!("CPU time for four times the input: {name}");
        figures.push(BenchmarkFigure::at_most(name, large / small, 4.5, 8.0));
    }
    bench::report(context, &figures)
}

/// Each topic gets a longer retention, and each client a further group.
fn diff(context: &CaseContext<'_>) -> Result<()> {
    let example = repository().join("manifests/examples/combined");
    let settings = fs::read_to_string(example.join("settings.yaml"))?;
    let workloads = fs::read_to_string(example.join("kafka.yaml"))?;
    let seconds = |topics: usize| {
        let mut command = Command::new(context.testbed.release_binary()?);
        command.arg("diff");
        for version in [1_u64, 2] {
            let retention = version * 2_592_000_000;
            let topic =
                |number| json!({"name": format!("shop.orders.{number}"), "config": {"retention.ms": retention}});
            let client = |number| {
                let groups = Vec::from_iter((0..version).map(|group| format!("app-{number}-{group}")));
                json!({"principal": format!("User:CN=app-{number}"), "consume": [format!("shop.orders.{number}")], "groups": groups})
            };
            let entries = json!(Vec::from_iter((0..topics).map(topic)));
            let clients = json!({"allow": Vec::from_iter((0..topics / 3).map(client))});
            let file = context.folder.join(format!("{version}.yaml"));
            fs::write(&file, format!("{settings}    topics: {entries}\n    clients: {clients}\n---\n{workloads}"))?;
            command.arg(file);
        }
        least_cpu_seconds(&mut command)
    };

    let [small, medium, large] = [seconds(15)?, seconds(300)?, seconds(1200)?];
    context.report(&format!(
        "15, 300 and 1,200 topics, a client for every three: {small:.3}, {medium:.3} and {large:.3} s\n"
    ));
    bench::report(context, &[BenchmarkFigure::at_most("CPU time for four times the input", large / medium, 4.5, 8.0)])
}

fn cpu_seconds(context: &CaseContext<'_>, input: &str) -> Result<f64> {
    let file = context.folder.join("input.yaml");
    fs::write(&file, input)?;
    least_cpu_seconds(context.testbed.programs()?.command(&["inject", "-f"]).arg(file))
}

/// The least of three runs. No other case runs, so the time of all children of this process is that of the command.
fn least_cpu_seconds(command: &mut Command) -> Result<f64> {
    let of_children = || getrusage(UsageWho::RUSAGE_CHILDREN).map(|usage| usage.user_time() + usage.system_time());
    let mut least = f64::INFINITY;
    for _ in 0..3 {
        let before = of_children()?;
        output_of(command)?;
        least = least.min((of_children()? - before).num_microseconds() as f64 / 1e6);
    }
    Ok(least)
}

fn in_namespaces(objects: &[Value], count: usize) -> Vec<Value> {
    let mut all = Vec::new();
    for index in 0..count {
        for mut object in objects.iter().cloned() {
            object["metadata"]["namespace"] = json!(format!("team-{index}"));
            all.push(object);
        }
    }
    all
}

fn list(objects: &[Value], count: usize) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "items": in_namespaces(objects, count)})
}

/// The injection copies these variables to both containers of the agent.
fn with_variables(objects: &[Value], count: usize) -> String {
    let variable = |index| json!({"name": format!("KAFKA_PLUGIN_KEY_{index}"), "value": "1"});
    let mut objects = objects.to_vec();
    for env in objects.iter_mut().filter_map(|object| object.pointer_mut("/spec/template/spec/containers/0/env")) {
        *env = (0..40 * count).map(variable).collect();
    }
    yaml::render_documents(&objects)
}
