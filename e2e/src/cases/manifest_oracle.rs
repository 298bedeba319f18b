//! Compares how kraftlet and the real kubectl read manifests. It needs no cluster.
//!
//! For each form of the examples, `inject` has to give the same objects as for the JSON that kubectl makes of that form.
//! The same holds for `uninject`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use kraftlet::base::{decode_text, yaml};
use serde_json::Value;

use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::Prerequisite;
use crate::machine::kubernetes_programs::KubernetesRelease;
use crate::process::{output_of, run_command};
use crate::{repository, yaml_forms};

const RELEASE: KubernetesRelease = KubernetesRelease::V1_34;

/// The files of each example. The last one has the injection of an earlier release.
const EXAMPLES: [&[&str]; 4] = [
    &["manifests/examples/combined/settings.yaml", "manifests/examples/combined/kafka.yaml"],
    &["manifests/examples/dedicated/settings.yaml", "manifests/examples/dedicated/kafka.yaml"],
    &["manifests/examples/attach/kafka.yaml"],
    &["tests/fixtures/inject/releases/managed.0.10.0.yaml"],
];

const FORMS_PER_EXAMPLE: usize = 16;

pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/manifest-oracle", 1, compare_forms);
    vec![case.needs([Prerequisite::Conda(RELEASE.environment())])]
}

fn compare_forms(context: &CaseContext<'_>) -> Result<()> {
    let kubectl = RELEASE.programs(&context.testbed.cache)?.path("kubectl");
    let mut oracle = ManifestOracle { context, kubectl, rewritten_count: 0 };
    for (index, files) in EXAMPLES.iter().enumerate() {
        let mut objects = Vec::new();
        for file in *files {
            objects.extend(oracle.read(&fs::read(repository().join(file))?)?);
        }
        for seed in (index * FORMS_PER_EXAMPLE..).take(FORMS_PER_EXAMPLE) {
            let form = yaml_forms::file_in_form(&objects, seed as u64);
            context.verify_that(&format!("kubectl and kraftlet agree on form {seed}"), oracle.compare(&form))?;
        }
    }
    let count = EXAMPLES.len() * FORMS_PER_EXAMPLE;
    let rewritten_count = oracle.rewritten_count;
    context.report(&format!("{count} forms agree; {rewritten_count} of {} results were written anew\n", 2 * count));
    context.verify("nine of ten results are edited in place", 10 * rewritten_count <= 2 * count)
}

struct ManifestOracle<'a> {
    context: &'a CaseContext<'a>,
    kubectl: PathBuf,
    /// The results of `inject` and `uninject` with a document that was not edited in place.
    rewritten_count: usize,
}

impl ManifestOracle<'_> {
    fn compare(&mut self, form: &[u8]) -> Result<()> {
        let mut file = form.to_vec();
        let mut objects = self.read(&file)?;
        for command in [&["inject", "--namespace", "prod"][..], &["uninject"]] {
            let as_json: String = objects.iter().map(Value::to_string).collect();
            let wanted = parse_json_stream(&self.run_kraftlet(command, as_json.as_bytes())?)?;
            ensure!(wanted != objects, "{command:?} has changed nothing");
            file = self.run_kraftlet(command, &file)?.into_bytes();
            objects = self.read(&file)?;
            ensure_equal(&objects, &wanted).with_context(|| format!("after {command:?}"))?;
        }
        Ok(())
    }

    /// The objects that kubectl reads. Fails if kraftlet reads others.
    fn read(&self, file: &[u8]) -> Result<Vec<Value>> {
        let mut kubectl = Command::new(&self.kubectl);
        kubectl.env("KUBECONFIG", "/dev/null").args(["patch", "--local", "--type=json", "--patch=[]", "--output=json"]);
        let printed = output_of(kubectl.arg("-f").arg(self.write("for-kubectl.yaml", file)?))?;
        let objects = parse_json_stream(&printed)?;
        let documents = yaml::read_manifests(&decode_text(file)?).into_iter().map(|document| document.content);
        let values = documents.map(|content| Ok(content?.value)).collect::<Result<Vec<Value>>>()?;
        ensure_equal(&flattened(values), &objects).context("kraftlet reads other objects than kubectl")?;
        Ok(objects)
    }

    fn run_kraftlet(&mut self, arguments: &[&str], file: &[u8]) -> Result<String> {
        let mut command = self.context.testbed.programs()?.command(arguments);
        let output = run_command(command.arg("-f").arg(self.write("for-kraftlet.yaml", file)?))?;
        self.rewritten_count += usize::from(output.stderr.contains("is rewritten"));
        Ok(output.require_success("kraftlet")?.stdout)
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<PathBuf> {
        let path = self.context.folder.join(name);
        fs::write(&path, bytes)?;
        Ok(path)
    }
}

fn parse_json_stream(text: &str) -> Result<Vec<Value>> {
    Ok(flattened(serde_json::Deserializer::from_str(text).into_iter().collect::<Result<_, _>>()?))
}

/// The items of lists instead of the lists, and without empty documents.
fn flattened(documents: Vec<Value>) -> Vec<Value> {
    let objects = |document: Value| document["items"].as_array().cloned().unwrap_or_else(|| vec![document]);
    documents.into_iter().filter(|document| !document.is_null()).flat_map(objects).collect()
}

fn ensure_equal(found: &[Value], wanted: &[Value]) -> Result<()> {
    ensure!(found.len() == wanted.len(), "{} objects; want {}", found.len(), wanted.len());
    for (found, wanted) in found.iter().zip(wanted) {
        ensure!(found == wanted, "found\n{found}\nwant\n{wanted}");
    }
    Ok(())
}
