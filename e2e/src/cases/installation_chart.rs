//! What the chart `manifests/chart` renders, without a Kubernetes. The files for kustomize must have the same objects.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kubernetes::manifests::parse_documents;
use crate::machine::Prerequisite;
use crate::machine::kubernetes_programs::{KubernetesPrograms, KubernetesRelease};
use crate::process::output_of;
use crate::repository;

/// The case needs its Helm and its kubectl.
const TOOLS: KubernetesRelease = KubernetesRelease::V1_34;

/// Values, and a text in the error.
const REFUSED: &[(&str, &str)] = &[
    ("replicas: {webhook: 0}", "/replicas/webhook"),
    ("resource: {webhook: 1}", "resource"),
    ("enabled: false", "condition: kraftlet.enabled"),
    (r#"image: "team/kraftlet:1\n        workingDir: /other""#, "the values result in the image"),
    ("image: https://r.test/kraftlet", "the values result in the image"),
    ("image: {digest: abc}", "the values result in the image"),
    ("image: {tag: 1.10}", "/image/tag"),
    ("image: {name: kraftlet}", "'name' not allowed"),
    ("image: {repository: 'kraftlet:1'}", "move that part to image.tag"),
    ("image: {registry: a.test, repository: b.test/kraftlet}", "remove one of them"),
    ("allowedNames: {events: [a.test]}", "expected NAMESPACE.CLUSTER"),
    ("allowedNames: {prod.events: ['*.a.test']}", ".DOMAIN for all names"),
    ("allowedNames: {prod.events: ['a.test:9094']}", "without a port"),
    ("{signer: false, allowedNames: {prod.events: [a.test]}}", "allowedNames has no effect"),
    ("{signer: false, signing: {anyAddress: true}}", "signing.anyAddress has no effect"),
    ("signing: {maxLeafLifetime: 90}", "/signing/maxLeafLifetime"),
    ("webhook: {port: 443}", "/webhook/port"),
    ("webhook: {port: 10250, hostNetwork: true}", "conflicts with the kubelet"),
    ("webhook: {clientCa: /etc/ca.crt}", "/webhook/clientCa"),
    ("webhook: {certificateSecret: tls}", "add cert-manager.io/inject-ca-from"),
    ("webhook: {annotations: {cert-manager.io/inject-ca-from: a/b}}", "set webhook.certificateSecret"),
];

/// Values, and their image. The default is `hub.test/own/kraftlet:VERSION@DIGEST`, as in the chart of a release.
const IMAGES: &[(&str, &str)] = &[
    ("{}", "hub.test/own/kraftlet:VERSION@DIGEST"),
    ("image: team/kraftlet", "team/kraftlet"),
    ("image: '[2001:db8::1]:5000/kraftlet:1'", "[2001:db8::1]:5000/kraftlet:1"),
    ("image: localhost/kraftlet:1@DIGEST", "localhost/kraftlet:1@DIGEST"),
    ("image: {tag: '1.10'}", "hub.test/own/kraftlet:1.10"),
    ("image: {registry: r.test}", "r.test/own/kraftlet:VERSION@DIGEST"),
    ("image: {repository: 'r.test:5000/k', tag: '', digest: null}", "r.test:5000/k:VERSION"),
    ("image: {registry: r.test, repository: team/k, digest: 'DIGEST'}", "r.test/team/k@DIGEST"),
    ("global: {imageRegistry: g.test/mirror/}", "g.test/mirror/own/kraftlet:VERSION@DIGEST"),
    ("{global: {imageRegistry: g.test}, image: 'team/k:1'}", "g.test/team/k:1"),
    ("{global: {imageRegistry: g.test}, image: {repository: r.test/k}}", "g.test/k:VERSION"),
    ("{global: {imageRegistry: g.test}, image: 'r.test/k:1'}", "r.test/k:1"),
];

/// Values, the start of the names of objects, and a text in the JSON of each of them.
const EFFECTS: &[(&str, &str, &str)] = &[
    ("image: {pullPolicy: Always}", "Deployment", r#""imagePullPolicy":"Always""#),
    (
        "{imagePullSecrets: [{name: a}], global: {imagePullSecrets: [a, b]}}",
        "Deployment",
        r#"[{"name":"a"},{"name":"b"}]"#,
    ),
    ("serviceAccount: {annotations: {a: 'on'}}", "ServiceAccount", r#"{"a":"on"}"#),
    ("webhook: {annotations: {a: 'true'}}", "MutatingWebhook", r#"{"a":"true"}"#),
    ("webhook: {annotations: {a: 'true'}}", "ValidatingWebhook", r#"{"a":"true"}"#),
    ("webhook: {port: 10250}", "NetworkPolicy kraftlet-webhook", r#""ingress":[{"ports":[{"port":10250}]}]"#),
    ("networkPolicy: {apiServerPorts: [7443]}", "NetworkPolicy", r#"[{"port":7443}]"#),
    ("networkPolicy: {agentPorts: [9650]}", "NetworkPolicy kraftlet-webhook", r#"[{"port":9650}]"#),
    ("allowedNames: {prod.events: ['2001:db8::1']}", SIGNER, "--allowed-name=prod.events=2001:db8::1"),
    ("migrateCas: true", SIGNER, "KRAFTLET_FORMER_CA_NAMESPACE"),
    ("migrateCas: true", "RoleBinding kraftlet-signer-migration kraftlet-system", r#""name":"kraftlet-signer""#),
    // With more than `get`, the signer could find or create tokens of the other service accounts in its namespace.
    (
        "migrateCas: true",
        "Role kraftlet-signer-migration kraftlet-system",
        r#""rules":[{"apiGroups":[""],"resources":["secrets"],"verbs":["get"]}]"#,
    ),
    ("podMonitor: {enabled: true, interval: 15s}", "PodMonitor", r#""interval":"15s""#),
    ("prometheusRule: {enabled: true, labels: {release: a}}", "PrometheusRule", r#""release":"a""#),
    ("dashboards: {enabled: true, namespace: a}", "ConfigMap kraftlet-dashboards a", r#""grafana_dashboard":"1""#),
];

const WEBHOOK: &str = "Deployment kraftlet-webhook kraftlet-system";
const SIGNER: &str = "Deployment kraftlet-signer kraftlet-system";

/// The keys have the form `KIND NAME NAMESPACE`.
type ObjectsByName = BTreeMap<String, Value>;

struct InstallationChart<'a> {
    context: &'a CaseContext<'a>,
    programs: KubernetesPrograms,
    folder: PathBuf,
}

pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/installation-chart", 1, run);
    vec![case.needs([Prerequisite::Conda(TOOLS.environment())])]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let programs = TOOLS.programs(&context.testbed.cache)?;
    let chart = InstallationChart { context, programs, folder: repository().join("manifests/chart") };
    context.run(chart.helm("lint").arg("--strict"))?;
    chart.verify_generated_files()?;
    chart.compare_with_files()?;
    chart.verify_missing_values()?;
    chart.verify_unchecked_disruptions()?;
    chart.compare_monitoring()?;
    chart.verify_images()?;
    chart.verify_effects()?;
    chart.verify_as_dependency()?;
    chart.verify_examples()?;
    for (values, want) in REFUSED {
        let error = chart.render(values).err().map(|error| format!("{error:#}")).unwrap_or_default();
        context.verify_observed(&format!("{values} is refused with {want}"), error.contains(want), &error)?;
    }
    context
        .verify("Kubernetes 1.29 is refused", output_of(chart.helm("template").arg("--kube-version=1.29.4")).is_err())
}

impl InstallationChart<'_> {
    fn verify_generated_files(&self) -> Result<()> {
        let mut check = Command::new(repository().join("manifests/generate.sh"));
        check.arg("--check").env("PATH", self.programs.search_path());
        self.context.verify_that("manifests/generate.sh would change nothing", output_of(&mut check)).map(drop)
    }

    /// The list of files in `kustomization.yaml` and the namespaces are not generated.
    fn compare_with_files(&self) -> Result<()> {
        let mut kubectl = Command::new(self.programs.path("kubectl"));
        let mut want =
            comparable_objects(&output_of(kubectl.arg("kustomize").arg(repository().join("manifests/install")))?)?;
        let found = self.render("createCaNamespace: false")?;
        self.verify_equal("the chart has the objects of manifests/install", &want, &found)?;

        want.extend(read_objects(&repository().join("manifests/namespaces.yaml"))?);
        want.remove("Namespace kraftlet-system");
        self.verify_equal("its namespace is that of manifests/namespaces.yaml", &want, &self.render("{}")?)?;

        let mut without_policies = want.clone();
        without_policies.retain(|name, _| !name.starts_with("NetworkPolicy"));
        let found = self.render("networkPolicy: {enabled: false}")?;
        self.verify_equal("networkPolicy.enabled: false removes only the policies", &without_policies, &found)?;

        want.retain(|name, _| !name.contains("kraftlet-signer") && name != "Namespace kraftlet-ca");
        self.verify_equal("signer: false removes only the signer", &want, &self.render("signer: false")?)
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
        let role = want.get_mut("ClusterRole kraftlet-webhook").and_then(|role| role["rules"].as_array_mut());
        role.context("the webhook has no role")?.retain(|rule| rule["resources"][0] != "namespaces");
        let found = self.render("checkDisruptions: false")?;
        self.verify_equal("checkDisruptions: false removes only its own webhooks and permission", &want, &found)
    }

    fn compare_monitoring(&self) -> Result<()> {
        let objects = self.render("{prometheusRule: {enabled: true}, dashboards: {enabled: true}}")?;
        let folder = repository().join("manifests/monitoring");
        let alerts = fs::read_to_string(folder.join("alerts.yaml"))?;
        let groups = objects["PrometheusRule kraftlet kraftlet-system"]["spec"]["groups"].to_string();
        let has_all = groups.matches(r#""alert":"#).count() == alerts.matches("- alert:").count();
        self.context.verify("the PrometheusRule has every alert", has_all)?;
        for name in ["cluster", "fleet"] {
            let file = format!("{name}-dashboard.json");
            let found =
                &objects["ConfigMap kraftlet-dashboards kraftlet-system"]["data"][format!("kraftlet-{name}.json")];
            self.context
                .verify(&format!("the ConfigMap has {file}"), *found == fs::read_to_string(folder.join(&file))?)?;
        }
        Ok(())
    }

    fn verify_images(&self) -> Result<()> {
        let released = self.copy_to("released")?;
        let file = released.folder.join("Chart.yaml");
        let default = fill_in("hub.test/own/kraftlet:VERSION@DIGEST");
        fs::write(&file, fs::read_to_string(&file)?.replace(&fill_in("kraftlet:VERSION"), &default))?;
        for (values, want) in IMAGES {
            let objects = released.render(&fill_in(values))?;
            let [webhook, signer] =
                [WEBHOOK, SIGNER].map(|name| &objects[name]["spec"]["template"]["spec"]["containers"][0]);
            let found = [&webhook["image"], &webhook["env"][0]["value"], &signer["image"]];
            let is_right = found.iter().all(|image| **image == fill_in(want));
            self.context.verify_observed(&format!("{values} gives {want}"), is_right, json!(found))?;
        }
        Ok(())
    }

    fn verify_effects(&self) -> Result<()> {
        for (values, prefix, want) in EFFECTS {
            let mut objects = self.render(values)?;
            objects.retain(|name, _| name.starts_with(prefix));
            let is_right = !objects.is_empty() && objects.values().all(|object| object.to_string().contains(want));
            self.context.verify_observed(&format!("{values} gives {want}"), is_right, json!(objects))?;
        }
        Ok(())
    }

    fn verify_as_dependency(&self) -> Result<()> {
        let parent = Self { folder: self.context.folder.join("parent"), ..self.copy_to("parent/charts/kraftlet")? };
        let dependency = json!({"name": "kraftlet", "version": "*", "alias": "part", "condition": "part.enabled"});
        let metadata = json!({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]});
        fs::write(parent.folder.join("Chart.yaml"), metadata.to_string())?;
        let want = self.render("image: g.test/kraftlet:a")?;
        let found =
            parent.render("{part: {enabled: true, image: {tag: a}}, global: {imageRegistry: g.test, other: 1}}")?;
        self.verify_equal("a dependency has the same objects", &want, &found)?;
        self.context.verify("its condition removes them", parent.render("part: {enabled: false}")?.is_empty())
    }

    fn verify_examples(&self) -> Result<()> {
        for (tool, path) in [("argo-cd", "/spec/source/helm/valuesObject"), ("flux", "/spec/values")] {
            let objects = read_objects(&repository().join(format!("manifests/examples/{tool}/kraftlet.yaml")))?;
            let values = objects.values().find_map(|object| object.pointer(path)).context("there are no values")?;
            self.context
                .verify_that(&format!("the example for {tool} has valid values"), self.render(&values.to_string()))?;
        }
        Ok(())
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
        comparable_objects(&output_of(self.helm("template").arg("--values").arg(file))?)
    }

    fn helm(&self, command: &str) -> Command {
        let mut helm = Command::new(self.programs.path("helm"));
        helm.arg(command).arg(&self.folder).args(["--namespace=kraftlet-system", "--kube-version=1.30.0"]);
        helm
    }
}

fn fill_in(text: &str) -> String {
    text.replace("VERSION", env!("CARGO_PKG_VERSION")).replace("DIGEST", &format!("sha256:{}", "a".repeat(64)))
}

fn read_objects(file: &Path) -> Result<ObjectsByName> {
    comparable_objects(&fs::read_to_string(file)?)
}

fn comparable_objects(text: &str) -> Result<ObjectsByName> {
    let mut objects = ObjectsByName::new();
    for mut object in parse_documents(text)? {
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
