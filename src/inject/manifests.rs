//! Injection into the text of manifests, with the same result as that of the webhook.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use serde_json::Value;

use crate::base::yaml::YamlError;
use crate::base::{Reason, yaml};
use crate::cluster;
use crate::cluster::{Cluster, ImageProfile};
use crate::inject::admission::SettingsResult;
use crate::inject::admission_policy::StatefulSetChanges;
use crate::inject::agent_containers::InjectionConfig;
use crate::inject::injection_request::InjectionRequest;
use crate::inject::kafka_container::KafkaContainer;
use crate::inject::plan::{ControllingOwner, InjectionPlan};
use crate::inject::refusal::InjectionRefusal;
use crate::inject::reinjection::Reinjection;
use crate::inject::yaml::{edit, remove, rewrite};
use crate::inject::{admission, injection_request, plan, reinjection, removal};
use crate::kubernetes::{INJECT_ANNOTATION, INJECTED_ANNOTATION, SETTINGS_KEY, annotation, object_name, text};

/// The input beside the manifests.
#[derive(Debug, Default)]
pub struct ManifestInputs {
    /// Settings that are not in the manifests.
    pub settings: Option<Arc<Cluster>>,
    /// The namespace of objects without one.
    pub namespace: Option<String>,
    pub config: InjectionConfig,
    pub reinjection: Reinjection,
    /// The names of the files in their order, for messages.
    pub file_names: Vec<String>,
}

/// The result for one file, and warnings that name their objects; or all refusals.
pub type ManifestFileResult<T> = Result<(T, Vec<String>), Vec<InjectionRefusal>>;

/// Plans the changes to one document, and adds its warnings to the list.
type DocumentPlan<T> =
    fn(&ManifestDocument<'_>, &ManifestContext<'_>, &mut Vec<String>) -> Vec<Result<T, InjectionRefusal>>;

/// Adds kraftlet to every StatefulSet and Pod that requests it. The settings of a StatefulSet may be in another file.
pub fn inject_files(files: &[&str], inputs: &ManifestInputs) -> Vec<ManifestFileResult<String>> {
    let files = plan_files(files, inputs, |document, context, warnings| vec![document.inject(context, warnings)]);
    files.into_iter().map(|file| file.map(|(documents, warnings)| (documents.concat(), warnings))).collect()
}

/// Removes kraftlet from every StatefulSet and Pod that was injected.
pub fn uninject_files(files: &[&str]) -> Vec<ManifestFileResult<String>> {
    let files = plan_files(files, &ManifestInputs::default(), |document, _, _| vec![document.uninject()]);
    files.into_iter().map(|file| file.map(|(documents, warnings)| (documents.concat(), warnings))).collect()
}

/// The changes for policies: for every StatefulSet that requests kraftlet and was not injected yet.
pub fn plan_policies(files: &[&str], inputs: &ManifestInputs) -> Vec<ManifestFileResult<Vec<StatefulSetChanges>>> {
    plan_files(files, inputs, |document, context, warnings| {
        let changes = |object: &ManifestObject<'_>| object.stateful_set_changes(context, warnings).transpose();
        document.objects().iter().filter_map(changes).collect()
    })
}

/// A line for each object with a pod, which shows whether kraftlet is added to it. Omits those that are refused.
pub fn report(files: &[&str], inputs: &ManifestInputs) -> Vec<String> {
    let files = plan_files(files, inputs, |document, context, _| {
        document.objects().iter().filter_map(|object| object.report_line(context)).map(Ok).collect()
    });
    files.into_iter().flatten().flat_map(|(lines, _)| lines).collect()
}

/// The settings in each ConfigMap of a file that has the key for them.
pub fn settings_in(file_name: &str, file: &str) -> Vec<SettingsResult> {
    let mut settings = Vec::new();
    for document in ManifestDocument::read_all(file_name, file) {
        let objects = document.objects().into_iter().filter(|object| admission::settings_text(object.value).is_some());
        settings.extend(objects.map(|object| document.settings(object.value)));
    }
    settings
}

/// The text of the settings in the first ConfigMap of a file that has the key for them.
pub fn settings_text_in(file: &str) -> Option<String> {
    let documents = ManifestDocument::read_all("", file);
    let mut objects = documents.iter().flat_map(ManifestDocument::objects);
    objects.find_map(|object| admission::settings_text(object.value)).map(str::to_owned)
}

/// The variables with a literal value and the image profile of Kafka's container, if the file has this StatefulSet.
pub fn kafka_variables(file: &str, stateful_set: &str) -> Option<(BTreeMap<String, String>, ImageProfile)> {
    let documents = ManifestDocument::read_all("", file);
    let objects = documents.iter().flat_map(ManifestDocument::objects).map(|object| object.value);
    let mut sets = objects.filter(|object| text(object, "kind") == Some("StatefulSet"));
    let kafka =
        KafkaContainer::find(sets.find(|set| object_name(set) == stateful_set)?.pointer("/spec/template")?).ok()?;
    let mut variables = cluster::entry_point_environment(kafka.list("env"));
    variables.retain(|_, value| !value.is_empty());
    Some((variables, kafka.profile()))
}

/// Collects the results that `plan` returns for each document of a file.
fn plan_files<T>(files: &[&str], inputs: &ManifestInputs, plan: DocumentPlan<T>) -> Vec<ManifestFileResult<Vec<T>>> {
    let names = inputs.file_names.iter().map(String::as_str).chain(std::iter::repeat("-"));
    let files: Vec<_> = names.zip(files).map(|(name, file)| ManifestDocument::read_all(name, file)).collect();
    let context = ManifestContext::new(files.iter().flatten(), inputs);
    let plan_file = |documents: &Vec<ManifestDocument<'_>>| {
        let (mut planned, mut warnings, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        for document in documents {
            if let Err(error) = &document.value {
                // Other documents that cannot be read here are kept: kubectl may be able to read them.
                if document.text.contains(INJECT_ANNOTATION) {
                    refused.push(InjectionRefusal::new(Reason::ManifestInvalid, error.to_string()));
                }
                if document.text.contains(SETTINGS_KEY) {
                    let problem = "cannot be read, so no settings are taken from it";
                    warnings.push(format!("a document with {} {problem}: {error}", SETTINGS_KEY));
                }
            }
            warnings.extend(document.objects().iter().filter_map(ManifestObject::unsupported_kind_warning));
            for result in plan(document, &context, &mut warnings) {
                match result {
                    Ok(one) => planned.push(one),
                    Err(refusal) => refused.push(refusal),
                }
            }
        }
        if refused.is_empty() { Ok((planned, warnings)) } else { Err(refused) }
    };
    files.iter().map(plan_file).collect()
}

/// The input, with the settings in the ConfigMaps of all manifests.
struct ManifestContext<'a> {
    inputs: &'a ManifestInputs,
    /// By namespace and name. Invalid settings are an error only if a pod refers to them.
    settings: BTreeMap<(&'a str, &'a str), SettingsResult>,
}

impl<'a> ManifestContext<'a> {
    fn new(documents: impl Iterator<Item = &'a ManifestDocument<'a>>, inputs: &'a ManifestInputs) -> Self {
        let mut context = Self { inputs, settings: BTreeMap::new() };
        for document in documents {
            for object in document.objects().iter().filter(|object| text(object.value, "kind") == Some("ConfigMap")) {
                let key = (context.namespace(object.value), object_name(object.value));
                context.settings.insert(key, document.settings(object.value));
            }
        }
        context
    }

    /// The namespace of an object; empty if it is unknown.
    fn namespace(&self, object: &'a Value) -> &'a str {
        let own = object.pointer("/metadata/namespace").and_then(Value::as_str);
        own.or(self.inputs.namespace.as_deref()).unwrap_or_default()
    }

    /// The settings for a pod that refers to the ConfigMap `name`.
    fn settings(&self, namespace: &str, name: &str) -> SettingsResult {
        let found = self.inputs.settings.clone().map(Ok).or_else(|| self.settings.get(&(namespace, name)).cloned());
        found.unwrap_or_else(|| {
            let missing = admission::settings_missing(namespace, name);
            if !self.settings.contains_key(&("", name)) {
                return Err(missing);
            }
            let message = format!("{missing}; the one in the manifests has no namespace; want --namespace {namespace}");
            Err(InjectionRefusal::new(missing.reason(), message))
        })
    }
}

struct ManifestDocument<'a> {
    file_name: &'a str,
    /// The number of lines before it in its file.
    lines_before: usize,
    text: &'a str,
    value: Result<Option<Value>, YamlError>,
}

/// An object in a document, and the JSON pointer to it: a `List` has several.
struct ManifestObject<'a> {
    root: String,
    value: &'a Value,
}

/// The changes to the pod in an object.
struct ObjectPlan {
    /// The JSON pointer to the pod.
    root: String,
    plan: InjectionPlan,
    /// Why the pod cannot start unless the webhook changes it too.
    needs_webhook: Option<InjectionRefusal>,
}

const SIGNER_CA_WARNING: &str =
    "the signer's CA is unknown, so the webhook must add it to each pod; without the webhook, want --signer-ca";

impl<'a> ManifestDocument<'a> {
    fn read_all(file_name: &'a str, file: &'a str) -> Vec<Self> {
        let (mut documents, mut lines_before) = (Vec::new(), 0);
        for text in yaml::split_documents(file) {
            let mut value = yaml::parse(text).map(|tree| tree.map(|node| node.value()));
            if let Err(error) = &mut value {
                error.position.line += lines_before;
            }
            documents.push(Self { file_name, lines_before, text, value });
            lines_before += text.lines().count();
        }
        documents
    }

    /// The settings in a ConfigMap of this document. Findings in a literal block have their position in the file.
    fn settings(&self, config_map: &Value) -> SettingsResult {
        let block = admission::settings_text(config_map).and_then(|yaml| Some((yaml, self.find_block(yaml)?)));
        let Some((yaml, (lines, indentation))) = block else { return admission::parse_settings(config_map) };
        cluster::parse_settings(self.file_name, yaml.as_bytes()).map(Arc::new).map_err(|mut error| {
            for finding in &mut error.findings {
                finding.position.line += lines;
                finding.position.column += indentation;
            }
            InjectionRefusal::new(Reason::SettingsInvalid, error.without_snippets())
        })
    }

    /// The number of lines in the file before a literal block with this text, and its indentation.
    fn find_block(&self, block: &str) -> Option<(usize, usize)> {
        let (lines, first): (Vec<&str>, _) = (self.text.lines().collect(), block.lines().next()?);
        let is_block = |found: &[&str]| found.iter().map(|line| line.trim()).eq(block.lines().map(str::trim));
        let index = lines.windows(block.lines().count()).position(is_block)?;
        Some((self.lines_before + index, lines.get(index)?.len().saturating_sub(first.len())))
    }

    fn objects(&self) -> Vec<ManifestObject<'_>> {
        let Ok(Some(value)) = &self.value else { return Vec::new() };
        let is_list = text(value, "kind").is_some_and(|kind| kind.ends_with("List"));
        let Some(items) = value.get("items").and_then(Value::as_array).filter(|_| is_list) else {
            return vec![ManifestObject { root: String::new(), value }];
        };
        let item = |(index, value)| ManifestObject { root: format!("/items/{index}"), value };
        items.iter().enumerate().map(item).collect()
    }

    /// The text after the injection.
    fn inject(&self, context: &ManifestContext<'_>, warnings: &mut Vec<String>) -> Result<String, InjectionRefusal> {
        let mut text = self.text.to_owned();
        for object in self.objects() {
            let Some(ObjectPlan { root, plan, needs_webhook }) = object.plan(context)? else {
                // The annotation `inject` may be misspelt.
                let template = object.value.pointer("/spec/template");
                let unknown = template.into_iter().flat_map(injection_request::unknown_annotation_warnings);
                warnings.extend(unknown.map(|warning| object.about(warning)));
                continue;
            };
            warnings.extend(plan.warnings.iter().map(|warning| object.about(warning)));
            warnings.extend(needs_webhook.map(|_| object.about(SIGNER_CA_WARNING)));
            let edited = rewrite::apply(&text, &root, &plan.operations);
            text = edited.map_err(|error| object.refusal(Reason::ManifestInvalid, error))?;
        }
        Ok(text)
    }

    fn uninject(&self) -> Result<String, InjectionRefusal> {
        let mut text = self.text.to_owned();
        for object in self.objects() {
            let Some((template, pod)) = object.pod() else { continue };
            let plan = removal::plan(pod).map_err(|refusal| object.refusal(refusal.reason(), refusal))?;
            let Some(plan) = plan else { continue };
            let root = format!("{}{template}", object.root);
            let remove = |text: String, pointer: &String| remove::remove_from_yaml(&text, &format!("{root}{pointer}"));
            let edited = edit::edit_yaml(&text, &root, &plan.operations);
            let edited = edited.and_then(|text| plan.removed.iter().try_fold(text, remove));
            text = edited.map_err(|error| object.refusal(Reason::ManifestInvalid, error))?;
        }
        Ok(text)
    }
}

impl ManifestObject<'_> {
    /// The message, after the kind and the name of this object.
    fn about(&self, message: impl Display) -> String {
        let name = self.value.pointer("/metadata/name").and_then(Value::as_str).unwrap_or("without a name");
        format!("{} {name}: {message}", text(self.value, "kind").unwrap_or("object"))
    }

    fn refusal(&self, reason: Reason, message: impl Display) -> InjectionRefusal {
        InjectionRefusal::new(reason, self.about(message))
    }

    /// The pod in a StatefulSet or a Pod, after the JSON pointer to it.
    fn pod(&self) -> Option<(&'static str, &Value)> {
        let template = match text(self.value, "kind")? {
            "StatefulSet" => "/spec/template",
            "Pod" => "",
            _ => return None,
        };
        Some((template, self.value.pointer(template)?))
    }

    /// A warning if an object of another kind than StatefulSet or Pod requests kraftlet, such as a Deployment.
    fn unsupported_kind_warning(&self) -> Option<String> {
        let is_supported = matches!(text(self.value, "kind"), Some("StatefulSet" | "Pod"));
        let requests = |at| self.value.pointer(at).and_then(|template| annotation(template, INJECT_ANNOTATION));
        let mut values = ["/spec/template", "/spec/jobTemplate/spec/template"].into_iter().filter_map(requests);
        let message = "its template requests kraftlet, which is added only to StatefulSets and Pods; it is not changed";
        (!is_supported && values.any(|value| value != "false")).then(|| self.about(message))
    }

    fn report_line(&self, context: &ManifestContext<'_>) -> Option<String> {
        let result = match (self.plan(context).ok()?, text(self.value, "kind")) {
            (Some(ObjectPlan { plan, .. }), _) if plan.operations.is_empty() => "unchanged: it has kraftlet",
            (Some(_), _) => "injected",
            (None, Some("StatefulSet" | "Pod")) => "skipped: its pods have no annotation kraftlet.dev/inject: \"true\"",
            (None, _) => self.value.pointer("/spec/template").and(Some("skipped: it is no StatefulSet or Pod"))?,
        };
        Some(self.about(result))
    }

    /// The changes that a policy has to make to the pods of a StatefulSet.
    fn stateful_set_changes(
        &self,
        context: &ManifestContext<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<StatefulSetChanges>, InjectionRefusal> {
        let Some(ObjectPlan { plan, needs_webhook, .. }) = self.plan(context)? else { return Ok(None) };
        let is_injected = self.pod().is_some_and(|(_, pod)| annotation(pod, INJECTED_ANNOTATION).is_some());
        if is_injected || text(self.value, "kind") != Some("StatefulSet") {
            warnings.push(self.about("no policy is created; policies are for StatefulSets that are not injected yet"));
            return Ok(None);
        }
        needs_webhook.map_or(Ok(()), |refusal| Err(self.refusal(refusal.reason(), refusal)))?;
        warnings.extend(plan.warnings.iter().map(|warning| self.about(warning)));
        let namespace = context.namespace(self.value).to_owned();
        if namespace.is_empty() {
            let message = self.about("a policy is for the pods of one namespace; want --namespace");
            return Err(InjectionRefusal::new(Reason::NamespaceUnknown, message));
        }
        let kafka = KafkaContainer::find(self.value.pointer("/spec/template").unwrap_or(&Value::Null))?;
        let stateful_set = object_name(self.value).to_owned();
        let (container, pointer) = (kafka.name.to_owned(), kafka.pointer);
        Ok(Some(StatefulSetChanges { namespace, stateful_set, container, pointer, operations: plan.operations }))
    }

    /// The plan for the pod in this object; `None` if no pod requests kraftlet.
    fn plan(&self, context: &ManifestContext<'_>) -> Result<Option<ObjectPlan>, InjectionRefusal> {
        let Some((template, pod)) = self.pod() else { return Ok(None) };
        let (config, mut needs_webhook) = (&context.inputs.config, None);
        let mode = context.inputs.reinjection;
        let plan = injection_request::parse(pod).and_then(|requested| match requested {
            InjectionRequest::NotRequested => Ok(None),
            // The plan also adds an annotation with the name of Kafka's container.
            InjectionRequest::Attach(attach) => {
                reinjection::plan(pod, mode, |pod| plan::attach(self.value, pod, &attach, config)).map(Some)
            }
            InjectionRequest::Manage { cluster: config_map } => {
                let namespace = context.namespace(self.value);
                let cluster = context.settings(namespace, &config_map)?;
                needs_webhook = plan::check_signer_ca(&cluster, config).err();
                let namespace = Some(namespace).filter(|namespace| !namespace.is_empty());
                if template.is_empty() {
                    let owner = ControllingOwner::of_pod(pod, namespace)?;
                    reinjection::plan(pod, mode, |pod| plan::manage(pod, owner, &cluster, config)).map(Some)
                } else {
                    admission::plan_template(self.value, namespace, &cluster, config, mode).map(Some)
                }
            }
        });
        let with_name = |refusal: InjectionRefusal| self.refusal(refusal.reason(), refusal);
        Ok(plan.map_err(with_name)?.map(|plan| ObjectPlan {
            root: format!("{}{template}", self.root),
            plan,
            needs_webhook,
        }))
    }
}
