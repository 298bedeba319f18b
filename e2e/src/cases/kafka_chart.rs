//! What the chart `manifests/kafka` renders, without a Kubernetes.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use regex::Regex;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kubernetes::manifests::parse_objects;
use crate::kubernetes::stand_ins::read_yaml;
use crate::machine::Prerequisite;
use crate::machine::kubernetes_programs::KubernetesRelease;
use crate::manual::first_block;
use crate::process::{output_of, run_command_with_input};
use crate::repository;

/// The case needs its Helm.
const HELM: KubernetesRelease = KubernetesRelease::V1_34;

const DEDICATED: &str =
    "pools: [{name: c, roles: [controller], nodeIds: {first: 1000}, replicas: 3}, {name: b, roles: [broker]}";

/// Values, and a text in the error.
const REFUSED: &[(&str, &str)] = &[
    ("replica: 5", "replica"),
    ("replicas: 0", "/replicas"),
    ("memory: 4 GB", "/memory"),
    ("pools: [{roles: [voter]}]", "/pools/0/roles/0"),
    ("image: {repository: 'apache/kafka:4.4.0'}", "/image/repository"),
    ("settings: {kafkaVersion: 4.10}", "/settings/kafkaVersion"),
    ("settings: {superUser: []}", "superUser"),
    ("settings: {name: other}", "name"),
    ("settings: {quorum: {type: static}}", "/settings/quorum/type"),
    (
        "settings: {properties: {all: {log.flush.interval.messages: 9223372036854775807}}}",
        "log.flush.interval.messages",
    ),
    ("external: {listener: OUTSIDE}", "external.listener is OUTSIDE"),
    ("teams: {a: {topic: []}}", "topic"),
    (
        "teams: {a: {topics: [{name: x.y}]}, b: {topics: [{name: x_y}]}}",
        "topic x_y is listed in both teams.a and teams.b",
    ),
    (
        "settings: {clients: {allow: [{namespace: x, serviceAccount: z}]}}\nteams: {a: {allow: [{namespace: x, serviceAccount: z}]}}",
        "service account x/z is listed in both settings and teams.a",
    ),
    ("settings: {topics: [{name: a, config: {cleanup.policy: compact,delete}}]}", "quote that value"),
    ("podLabels: {app: other}", "podLabels.app has no effect"),
    ("podAnnotations: {kraftlet.dev/cluster: other}", "podAnnotations.kraftlet.dev/cluster has no effect"),
    (
        "pools: [{name: with-the-release-this-name-is-too-long-for-a-label, roles: [broker, controller]}]",
        "52 characters",
    ),
];

/// Values beside the dedicated pools, and whether they restart the controllers and the brokers.
const CHANGES: &[(&str, [bool; 2])] = &[
    ("]\nreplicas: 5", [false, false]),
    ("]\nteams: {a: {topics: [{name: a}], allow: [{namespace: a, serviceAccount: b}]}, b: null}", [false, false]),
    ("]\nreplicas: 2", [true, true]),
    (", {name: more, roles: [broker], nodeIds: {first: 2000}}]", [false, false]),
    (", {name: more, roles: [controller], nodeIds: {first: 2000}}]", [true, true]),
    ("]\nsettings: {clients: {allow: [{namespace: a, serviceAccount: b}]}}", [false, false]),
    (
        "]\nsettings: {membership: {throttleBytesPerSecond: 1000}, storage: {formatEmptyDiskOf: [events-b-0]}}",
        [false, false],
    ),
    ("]\nsettings: {properties: {broker: {num.partitions: 3}}}", [false, true]),
    ("]\nsettings: {properties: {controller: {delete.topic.enable: false}}}", [true, false]),
    ("]\nsettings: {properties: {all: {log.retention.hours: 1, min.insync.replicas: 1}}}", [false, false]),
    ("]\nsettings: {properties: {all: {num.io.threads: 3}}}", [true, true]),
    ("]\nsettings: {properties: {broker: {log.retention.ms: '${env:RETENTION}'}}}", [false, true]),
    ("]\nsettings: {properties: {all: {metric.reporters: a.B}}}", [true, true]),
    ("]\nsettings: {superUsers: ['User:CN=admin']}", [true, true]),
    ("]\nsettings: {kafkaVersion: 4.3.1}", [true, true]),
];

const TEXT_VALUES: &str = r#"settings: {properties: {all: {
  a: 604800000, b: "1.10", c: "on", d: "{{ .Release.Name }}", e: "x\nkind: Secret", f: "007", g: "a: b #c"}}}"#;

const TEXT_PROPERTIES: [&str; 7] =
    ["a=604800000", "b=1.10", "c=on", "d={{ .Release.Name }}", r"e=x\nkind: Secret", "f=007", "g=a: b #c"];

/// An entry of `e2e/kubernetes/kafka-chart-values.yaml`.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum ValuesCase {
    Rendered { values: Value, want: BTreeMap<String, Value> },
    Recipe { recipe: String, want: BTreeMap<String, Value>, properties: Vec<String> },
    Refused { values: Value, refusal: String },
    Warned { values: Value, warning: String },
    Noted { values: Value, note: String },
    Access { listener: Value, settings: Value, denied: bool },
}

struct KafkaChart<'a> {
    context: &'a CaseContext<'a>,
    helm: PathBuf,
}

pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/kafka-chart", 1, run);
    vec![case.needs([Prerequisite::Conda(HELM.environment())])]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let chart = KafkaChart { context, helm: HELM.programs(&context.testbed.cache)?.path("helm") };
    chart.verify_example("no values", "{}")?;
    for entry in fs::read_dir(repository().join("manifests/kafka/examples"))? {
        let file = entry?.path();
        let mut values = fs::read_to_string(&file)?;
        // The guide gives the clients their ACLs before it applies such an example.
        if values.contains("\nexternal:") {
            values += "settings: {clients: {allow: [{principal: 'User:CN=billing', consume: [orders]}]}}";
        }
        chart.verify_example(&file.display().to_string(), &values)?;
    }
    for (values, want) in REFUSED {
        chart.verify_refusal(values, want)?;
    }
    for case in Vec::deserialize(read_yaml("e2e/kubernetes/kafka-chart-values.yaml")?)? {
        match case {
            ValuesCase::Rendered { values, want } => chart.verify_fields(&values.to_string(), &want)?,
            ValuesCase::Recipe { recipe, want, properties } => chart.verify_recipe(&recipe, &want, &properties)?,
            ValuesCase::Refused { values, refusal } => chart.verify_refusal(&values.to_string(), &refusal)?,
            ValuesCase::Warned { values, warning } => chart.verify_warning(&values.to_string(), &warning)?,
            ValuesCase::Noted { values, note } => {
                let notes = chart.notes(&values.to_string())?;
                context.verify_observed(&format!("{values} gets the note {note}"), notes.contains(&note), &notes)?;
            }
            ValuesCase::Access { listener, settings, denied } => chart.verify_denial(listener, &settings, denied)?,
        }
    }
    chart.verify_keys_without_entries()?;
    chart.verify_commented_examples()?;
    chart.verify_as_dependency()?;
    let before = chart.pod_templates("]")?;
    for (values, want) in CHANGES {
        let after = chart.pod_templates(values)?;
        let changed = [0, 1].map(|pool| before[pool] != after[pool]);
        context.verify_observed(
            &format!("{values} restarts {want:?}"),
            changed == *want,
            format_args!("{changed:?}"),
        )?;
    }
    chart.verify_properties(TEXT_VALUES, &TEXT_PROPERTIES)
}

impl KafkaChart<'_> {
    fn render(&self, values: &str) -> Result<String> {
        self.render_chart(&repository().join("manifests/kafka"), values)
    }

    fn render_chart(&self, chart: &Path, values: &str) -> Result<String> {
        let file = self.context.folder.join("values.yaml");
        fs::write(&file, values)?;
        let mut helm = Command::new(&self.helm);
        helm.args(["template", "events", "--namespace", "prod", "--kube-version", "1.30.0"]);
        output_of(helm.arg(chart).arg("--values").arg(file))
    }

    /// The only warnings of `kraftlet inject` must be that the pods need the webhook.
    fn verify_example(&self, name: &str, values: &str) -> Result<()> {
        let manifests = self.render(values)?;
        self.context.verify(&format!("two renderings of {name} are equal"), manifests == self.render(values)?)?;
        let output = self.kraftlet("inject -f - --image kraftlet", &manifests)?;
        let warnings = output.lines().filter(|line| line.starts_with("warning: "));
        let others = Vec::from_iter(warnings.filter(|line| !line.contains("webhook")));
        self.context.verify_observed(&format!("{name} causes no warning"), others.is_empty(), others.join("\n"))
    }

    /// A list or a map is null after its last entry was commented out.
    fn verify_keys_without_entries(&self) -> Result<()> {
        let defaults = fs::read_to_string(repository().join("manifests/kafka/values.yaml"))?;
        let common = defaults.replace(": []\n", ":\n").replace(": {}\n", ":\n");
        let in_pool = "pools: [{roles: [broker, controller], env: null, podLabels: null, resources: {limits: null}}]";
        let in_settings = "settings: {agent: null, clients: null, properties: null, scramUsers: null, superUsers: null, \
                           storage: null, quorum: null, certificates: {node: {names: null, trust: null}}}";

        let want = self.render("{}")?;
        for values in [common.as_str(), in_pool, in_settings] {
            let found = self.render(values)?;
            self.context.verify_observed("keys without entries change nothing", found == want, &found)?;
        }
        Ok(())
    }

    fn verify_commented_examples(&self) -> Result<()> {
        let defaults = fs::read_to_string(repository().join("manifests/kafka/values.yaml"))?;
        let values = Regex::new(r"(?m)^  # (\w+:$|  )")?.replace_all(&defaults, "  $1");
        self.context.verify("values.yaml has examples", values.contains("\n  clients:\n    allow:"))?;
        self.verify_example("the examples in values.yaml", &values)
    }

    /// The notes of an upgrade. `helm template` does not print them, so a copy of the chart has them in an object.
    fn notes(&self, values: &str) -> Result<String> {
        let copy = self.context.folder.join("with-notes");
        if !copy.exists() {
            output_of(Command::new("cp").arg("--recursive").arg(repository().join("manifests/kafka")).arg(&copy))?;
            let notes = r#"notes: {{ include (print .Template.BasePath "/NOTES.txt") . | toYaml }}"#;
            fs::write(copy.join("templates/notes.yaml"), notes)?;
        }
        let mut helm = Command::new(&self.helm);
        helm.args(["template", "events", "--namespace", "prod", "--kube-version", "1.30.0", "--is-upgrade"]);
        helm.args(["--show-only", "templates/notes.yaml", "--values", "-"]).arg(copy);
        Ok(run_command_with_input(&mut helm, values)?.require_success("helm")?.stdout)
    }

    /// The notes and kraftlet must agree on whether all clients of a listener are denied.
    fn verify_denial(&self, mut listener: Value, settings: &Value, want: bool) -> Result<()> {
        listener["name"] = json!("APPS");
        listener["port"] = json!(9094);
        listener["for"] = json!(["clients"]);
        let values = json!({"extraListeners": [listener], "settings": settings}).to_string();

        for output in [self.notes(&values)?, self.kraftlet("inject -f -", &self.render(&values)?)?] {
            let is_denied = output.contains("Kafka denies all clients of listener APPS");
            self.context.verify(&format!("{values} is reported as denying all: {want}"), is_denied == want)?;
        }
        Ok(())
    }

    /// The parent has the objects and the templates of `helm create kafka`.
    fn verify_as_dependency(&self) -> Result<()> {
        let parent = self.context.folder.join("kafka");
        output_of(Command::new(&self.helm).arg("create").arg(&parent))?;
        let of_parent = parse_objects(&self.render_chart(&parent, "{}")?)?;
        let source = repository().join("manifests/kafka");
        output_of(Command::new("cp").arg("--recursive").arg(source).arg(parent.join("charts")))?;
        let dependency = "dependencies: [{name: kraftlet-kafka, version: '*', condition: kraftlet-kafka.enabled}]";
        fs::write(parent.join("Chart.yaml"), fs::read_to_string(parent.join("Chart.yaml"))? + dependency)?;
        for is_enabled in [true, false] {
            let mut want = of_parent.clone();
            if is_enabled {
                want.extend(parse_objects(&self.render("{}")?)?);
            }
            let found = self.render_chart(&parent, &format!("kraftlet-kafka: {{enabled: {is_enabled}}}"))?;
            let claim = format!("a dependency with enabled: {is_enabled} has the right objects");
            self.context.verify_observed(&claim, parse_objects(&found)? == want, &found)?;
        }
        Ok(())
    }

    fn verify_refusal(&self, values: &str, want: &str) -> Result<()> {
        let error = self.render(values).err().map(|error| format!("{error:#}")).unwrap_or_default();
        self.context.verify_observed(&format!("{values} is refused with {want}"), error.contains(want), &error)
    }

    fn verify_warning(&self, values: &str, want: &str) -> Result<()> {
        let output = self.kraftlet("inject -f -", &self.render(values)?)?;
        let warnings = Vec::from_iter(output.lines().filter(|line| line.starts_with("warning: "))).join("\n");
        self.context.verify_observed(&format!("{values} gets the warning {want}"), warnings.contains(want), &warnings)
    }

    fn verify_fields(&self, values: &str, fields: &BTreeMap<String, Value>) -> Result<()> {
        let mut inject = self.context.testbed.programs()?.command(&["inject", "-f", "-"]);
        let injected = run_command_with_input(&mut inject, &self.render(values)?)?.require_success("inject")?.stdout;
        let objects = parse_objects(&injected)?;
        for (path, want) in fields {
            let path = path.replace("POD", "StatefulSet/events/spec/template");
            let found = objects.iter().find_map(|(key, object)| object.pointer(path.strip_prefix(key)?));
            let found = found.unwrap_or(&Value::Null);
            self.context.verify_observed(&format!("{values} gives {path}: {want}"), found == want, found)?;
        }
        Ok(())
    }

    fn verify_recipe(&self, heading: &str, fields: &BTreeMap<String, Value>, properties: &[String]) -> Result<()> {
        let values = first_block(&format!("recipes.md#{heading}"), "yaml")?;
        self.verify_example(heading, &values)?;
        self.verify_fields(&values, fields)?;
        if properties.is_empty() {
            return Ok(());
        }
        self.verify_properties(&values, properties)
    }

    fn verify_properties(&self, values: &str, lines: &[impl Display]) -> Result<()> {
        let explained = self.kraftlet("explain --settings - --pod-name events-0 -n prod", &self.render(values)?)?;
        for line in lines {
            let is_found = explained.contains(&format!(" {line}\n"));
            self.context.verify_observed(&format!("Kafka gets {line}"), is_found, &explained)?;
        }
        Ok(())
    }

    /// Those of the controllers and of the brokers.
    fn pod_templates(&self, values: &str) -> Result<Vec<String>> {
        let manifests = self.render(&format!("{DEDICATED}{values}"))?;
        let pattern = Regex::new(r"(?s)\n  template:\n.*?\n  updateStrategy:")?;
        let templates = Vec::from_iter(pattern.find_iter(&manifests).map(|found| found.as_str()));
        let of_pool = |label: &str| templates.iter().copied().filter(|text| text.contains(label)).collect();
        Ok(vec![of_pool("pool: \"events-c\""), of_pool("pool: \"events-b\"")])
    }

    fn kraftlet(&self, arguments: &str, input: &str) -> Result<String> {
        let mut kraftlet = Command::new(&self.context.testbed.programs()?.kraftlet);
        Ok(run_command_with_input(kraftlet.args(arguments.split(' ')), input)?.require_success(arguments)?.output())
    }
}
