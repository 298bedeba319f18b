//! What the chart `manifests/chart` renders, without a Kubernetes. The files for kustomize must have the same objects.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use kraftlet::base::yaml;
use serde_json::Value;

use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::Prerequisite;
use crate::machine::kubernetes_programs::{KubernetesPrograms, KubernetesRelease};
use crate::process::output_of;
use crate::repository;

/// The case needs its Helm and its kubectl.
const TOOLS: KubernetesRelease = KubernetesRelease::V1_34;

/// Values, and a text in the error.
const REFUSED: &[(&str, &str)] =
    &[("replicas: {webhook: 0}", "/replicas/webhook"), ("resource: {webhook: 1}", "resource")];

/// The keys have the form `KIND NAME NAMESPACE`.
type ObjectsByName = BTreeMap<String, Value>;

struct InstallationChart<'a> {
    context: &'a CaseContext<'a>,
    programs: KubernetesPrograms,
    folder: PathBuf,
}

pub fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/installation-chart", 1, run);
    vec![case.needs([Prerequisite::Conda(TOOLS.environment())])]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let programs = TOOLS.programs(&context.testbed.cache)?;
    let chart = InstallationChart { context, programs, folder: repository().join("manifests/chart") };
    context.run(chart.helm("lint").arg("--strict"))?;
    chart.compare_with_files()?;
    chart.verify_missing_values()?;
    chart.verify_unchecked_disruptions()?;
    for (values, want) in REFUSED {
        let error = chart.render(values).err().map(|error| format!("{error:#}")).unwrap_or_default();
        context.verify_observed(&format!("{values} is refused with {want}"), error.contains(want), &error)?;
    }
    context
        .verify("Kubernetes 1.29 is refused", output_of(chart.helm("template").arg("--kube-version=1.29.4")).is_err())
}

impl InstallationChart<'_> {
    fn compare_with_files(&self) -> Result<()> {
        let mut kubectl = Command::new(self.programs.path("kubectl"));
        let mut want =
            parse_objects(&output_of(kubectl.arg("kustomize").arg(repository().join("manifests/install")))?)?;
        self.verify_equal("the chart has the objects of manifests/install", &want, &self.render("{}")?)?;

        want.retain(|name, _| !name.contains("kraftlet-signer"));
        self.verify_equal("signer: false removes only the signer", &want, &self.render("signer: false")?)?;

        for entry in fs::read_dir(self.folder.join("monitors"))? {
            want.extend(read_objects(&entry?.path())?);
        }
        let found = self.render("{signer: false, serviceMonitor: {enabled: true}, podMonitor: {enabled: true}}")?;
        self.verify_equal("the monitors are those of manifests/chart/monitors", &want, &found)
    }

    /// With `helm upgrade --reuse-values`, the defaults are those of the earlier chart. The first one had two values.
    fn verify_missing_values(&self) -> Result<()> {
        let copy = self.copy_to("reused")?;
        fs::write(copy.folder.join("values.yaml"), "signer: true")?;
        let values = "image: team/kraftlet:1";
        self.verify_equal("missing values have their defaults", &self.render(values)?, &copy.render(values)?)
    }

    fn verify_unchecked_disruptions(&self) -> Result<()> {
        let mut want = self.render("{}")?;
        for webhooks in want.values_mut().filter_map(|object| object.get_mut("webhooks")?.as_array_mut()) {
            webhooks.retain(|webhook| {
                let name = webhook["name"].to_string();
                !name.contains("evictions") && !name.contains("rolling-updates")
            });
        }
        let found = self.render("checkDisruptions: false")?;
        self.verify_equal("checkDisruptions: false removes only its own webhooks", &want, &found)
    }

    fn verify_equal(&self, claim: &str, want: &ObjectsByName, found: &ObjectsByName) -> Result<()> {
        let mut diff = Command::new("diff");
        for (name, objects) in [("want.json", want), ("found.json", found)] {
            let mut objects = serde_json::to_value(objects)?;
            objects.sort_all_objects();
            let file = self.context.folder.join(name);
            fs::write(&file, format!("{objects:#}\n"))?;
            diff.arg(file);
        }
        self.context.verify_that(claim, output_of(diff.arg("-U9"))).map(drop)
    }

    /// `name` is a path in the folder of the case.
    fn copy_to(&self, name: &str) -> Result<Self> {
        let folder = self.context.folder.join(name);
        fs::create_dir_all(&folder)?;
        output_of(Command::new("cp").args(["--recursive", "--no-target-directory"]).arg(&self.folder).arg(&folder))?;
        Ok(Self { context: self.context, programs: self.programs.clone(), folder })
    }

    fn render(&self, values: &str) -> Result<ObjectsByName> {
        let file = self.context.folder.join("values.yaml");
        fs::write(&file, values)?;
        parse_objects(&output_of(self.helm("template").arg("--values").arg(file))?)
    }

    fn helm(&self, command: &str) -> Command {
        let mut helm = Command::new(self.programs.path("helm"));
        helm.arg(command).arg(&self.folder).args(["--namespace=kraftlet-system", "--kube-version=1.30.0"]);
        helm
    }
}

fn read_objects(file: &Path) -> Result<ObjectsByName> {
    parse_objects(&fs::read_to_string(file)?)
}

fn parse_objects(text: &str) -> Result<ObjectsByName> {
    let mut objects = ObjectsByName::new();
    for document in yaml::split_documents(text) {
        let Some(node) = yaml::parse(document)? else { continue };
        let mut object = node.value();
        remove_release_labels(&mut object);
        let parts = ["/kind", "/metadata/name", "/metadata/namespace"];
        let name = Vec::from_iter(parts.iter().filter_map(|path| object.pointer(path)?.as_str())).join(" ");
        objects.insert(name, object);
    }
    Ok(objects)
}

/// Only Helm knows the name of its release.
fn remove_release_labels(object: &mut Value) {
    for path in ["/metadata", "/spec/template/metadata"] {
        if let Some(metadata) = object.pointer_mut(path) {
            let mut labels = metadata["labels"].as_object().cloned().unwrap_or_default();
            labels.retain(|key, _| !key.starts_with("app.kubernetes.io/"));
            metadata["labels"] = labels.into();
        }
    }
}
