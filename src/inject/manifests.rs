//! Injection into the text of manifests, with the same result as that of the webhook.

use std::sync::Arc;

use serde_json::Value;

use crate::base::reporting::quoted;
use crate::base::yaml::ManifestText;
use crate::base::{HasReason, Reason};
use crate::cluster::{Cluster, INIT_WILL_REFUSE};
use crate::inject::admission_policy::StatefulSetChanges;
use crate::inject::agent_containers::InjectionConfig;
use crate::inject::checks::{annotations, start, volumes};
use crate::inject::injection_request::InjectionRequest;
use crate::inject::manifest_index::ManifestIndex;
use crate::inject::plan::{ControllingOwner, InjectionPlan};
use crate::inject::reinjection::Reinjection;
use crate::inject::yaml::rewrite;
use crate::inject::yaml::rewrite::ChangedText;
use crate::inject::{admission, client_sidecar, injection_request, plan, reinjection, removal, settings_warnings};
use crate::kubernetes::{CLUSTER_ANNOTATION, INJECTED_ANNOTATION, annotation, object_name, text};
use crate::manifest;
use crate::manifest::{InjectionRefusal, KafkaContainer, ManifestDocument, ManifestObject, SettingsResult};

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

/// Checks manifests that the webhook will inject, and also refuses what `init` would. Counts the objects that request kraftlet.
pub fn check_files(files: &[&str], inputs: &ManifestInputs) -> Vec<ManifestFileResult<usize>> {
    let files = plan_files(files, inputs, |document, context, warnings| {
        document.objects().iter().filter_map(|object| object.check(context, warnings).transpose()).collect()
    });
    files.into_iter().map(|file| file.map(|(checked, warnings)| (checked.len(), warnings))).collect()
}

/// Removes kraftlet from every StatefulSet and Pod that was injected.
pub fn uninject_files(files: &[&str]) -> Vec<ManifestFileResult<String>> {
    let files =
        plan_files(files, &ManifestInputs::default(), |document, _, warnings| vec![document.uninject(warnings)]);
    files.into_iter().map(|file| file.map(|(documents, warnings)| (documents.concat(), warnings))).collect()
}

/// The changes for policies: for every StatefulSet that requests kraftlet and was not injected yet.
pub fn plan_policies(files: &[&str], inputs: &ManifestInputs) -> Vec<ManifestFileResult<Vec<StatefulSetChanges>>> {
    plan_files(files, inputs, |document, context, warnings| {
        let changes = |object: &ManifestObject<'_>| object.stateful_set_changes(context, warnings).transpose();
        document.objects().iter().filter_map(changes).collect()
    })
}

/// A line for each object with a pod, which shows whether kraftlet is added to it, and one for settings that need an edit. Omits those that are refused.
pub fn report(files: &[&str], inputs: &ManifestInputs) -> Vec<String> {
    let files = plan_files(files, inputs, |document, context, _| {
        document.objects().iter().filter_map(|object| object.report_line(context)).map(Ok).collect()
    });
    files.into_iter().flatten().flat_map(|(lines, _)| lines).collect()
}

/// Collects the results that `plan` returns for each document of a file.
fn plan_files<T>(files: &[&str], inputs: &ManifestInputs, plan: DocumentPlan<T>) -> Vec<ManifestFileResult<Vec<T>>> {
    let names = inputs.file_names.iter().map(String::as_str).chain(std::iter::repeat("-"));
    let files: Vec<_> = names.zip(files).map(|(name, file)| ManifestDocument::read_all(name, file)).collect();
    let index = ManifestIndex::new(files.iter().flatten(), inputs.namespace.as_deref().unwrap_or_default());
    let context = ManifestContext { inputs, index };
    let plan_file = |documents: &Vec<ManifestDocument<'_>>| {
        let (mut planned, mut warnings, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        for document in documents {
            match document.check_text() {
                Ok(of_text) => warnings.extend(of_text),
                Err(refusal) => refused.push(refusal),
            }
            warnings.extend(document.objects().iter().flat_map(ManifestObject::unsupported_template_warnings));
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

/// The input, with the objects of all manifests.
struct ManifestContext<'a> {
    inputs: &'a ManifestInputs,
    index: ManifestIndex<'a>,
}

impl<'a> ManifestContext<'a> {
    /// The namespace of an object; empty if it is unknown.
    fn namespace(&self, object: &'a Value) -> &'a str {
        self.index.namespace(object)
    }

    /// The settings for a pod that refers to the ConfigMap `name`.
    fn settings(&self, namespace: &str, name: &str) -> SettingsResult {
        self.inputs.settings.clone().map_or_else(|| self.index.settings(namespace, name), Ok)
    }
}

/// The changes to the pod in an object.
struct ObjectPlan {
    /// The JSON pointer to the pod.
    root: String,
    plan: InjectionPlan,
    /// Why the pod cannot start unless the webhook changes it too.
    needs_webhook: Option<InjectionRefusal>,
}

const CLUSTER_ID_WARNING: &str = "the settings have no clusterId, so the cluster's pods start only with the webhook";

const MARK_NOTE: &str =
    "without the webhook, one edit is needed: set `formed: true` once the cluster runs, or no pod can start again";

const SIGNER_CA_WARNING: &str =
    "the signer's CA is unknown, so the webhook must add it to each pod; without the webhook, pass --signer-ca";

impl ManifestDocument<'_> {
    /// The text after the injection.
    fn inject(&self, context: &ManifestContext<'_>, warnings: &mut Vec<String>) -> Result<String, InjectionRefusal> {
        let mut wanted = self.value().clone();
        let mut pointers = Vec::new();
        for object in self.objects() {
            let Some(ObjectPlan { root, plan, needs_webhook }) = object.plan(context)? else {
                // The annotation `inject` may be misplaced or misspelt.
                let pod = object.value.pointer("/spec/template").unwrap_or(&Value::Null);
                let misspelt = injection_request::unknown_annotation_warnings(pod);
                let misplaced = annotations::warnings(object.value);
                warnings.extend(misspelt.iter().chain(&misplaced).map(|warning| object.about(warning)));
                warnings.extend(object.settings_warnings(context, true));
                continue;
            };
            warnings.extend(plan.warnings.iter().map(|warning| object.about(warning)));
            warnings.extend(needs_webhook.map(|_| object.about(SIGNER_CA_WARNING)));
            manifest::apply_patch(&mut wanted, &root, &plan.operations).ok_or_else(|| object.not_editable())?;
            pointers.extend(plan.operations.iter().map(|operation| format!("{root}{}", operation.path)));
        }
        self.text_with(&wanted, pointers, warnings)
    }

    /// The text with the value `wanted`. `pointers` has the order of new keys.
    fn text_with(
        &self,
        wanted: &Value,
        pointers: Vec<String>,
        warnings: &mut Vec<String>,
    ) -> Result<String, InjectionRefusal> {
        let ManifestText { text, format, .. } = &self.source;
        if wanted == self.value() {
            return Ok(text.clone());
        }
        let whole = ManifestObject { root: "", value: wanted };
        match rewrite::change_text(text, *format, self.value(), wanted, pointers) {
            Some(ChangedText::Edited(text)) => Ok(text),
            Some(ChangedText::Rewritten(text)) => {
                let problem = "its text cannot be edited in place, so it is rewritten without comments and anchors";
                warnings.push(whole.about(problem));
                Ok(text)
            }
            None => Err(whole.not_editable()),
        }
    }

    fn uninject(&self, warnings: &mut Vec<String>) -> Result<String, InjectionRefusal> {
        let mut wanted = self.value().clone();
        for object in self.objects() {
            let Some((template, pod)) = client_sidecar::requesting_pod(object.value).or(object.pod()) else { continue };
            let plan = removal::plan(pod).map_err(|refusal| object.refusal(refusal.reason(), refusal))?;
            let Some(plan) = plan.or_else(|| client_sidecar::plan_removal(pod)) else { continue };
            let written = wanted.pointer_mut(&format!("{}{template}", object.root));
            let written = written.ok_or_else(|| object.not_editable())?;
            *written = plan.apply(written).ok_or_else(|| object.not_editable())?;
        }
        self.text_with(&wanted, Vec::new(), warnings)
    }
}

impl ManifestObject<'_> {
    /// `None` if no pod requests kraftlet. Leaves out the warnings that only ask for the webhook.
    fn check(&self, context: &ManifestContext<'_>, warnings: &mut Vec<String>) -> Result<Option<()>, InjectionRefusal> {
        warnings.extend(self.check_topics(context)?.iter().map(|warning| self.about(warning)));
        let Some(ObjectPlan { mut plan, .. }) = self.plan(context)? else {
            warnings.extend(self.settings_warnings(context, false));
            return Ok(None);
        };
        plan.warnings.retain(|warning| *warning != admission::rolling_update_warning(object_name(self.value)));
        warnings.extend(plan.warnings.iter().map(|warning| self.about(warning)));

        plan.warnings.retain(|warning| warning.starts_with(INIT_WILL_REFUSE));
        if plan.warnings.is_empty() {
            return self.check_start(context).map(Some);
        }
        // The refusal ends with its reason.
        let reason = Reason::PropertiesInvalid;
        Err(self.refusal(reason, plan.warnings.join("; ").replace(&format!(" [{reason}]"), "")))
    }

    /// For the ConfigMap of the settings, or for a pod whose settings are not in the manifests.
    fn check_topics(&self, context: &ManifestContext<'_>) -> Result<Vec<String>, InjectionRefusal> {
        let cluster = match self.pod() {
            Some((_, pod)) => annotation(pod, CLUSTER_ANNOTATION).and(context.inputs.settings.clone()),
            None if text(self.value, "kind") == Some("ConfigMap") => {
                context.index.settings(context.namespace(self.value), object_name(self.value)).ok()
            }
            None => None,
        };
        let checked = cluster.map_or(Ok(Vec::new()), |cluster| admission::check_new_topics(&cluster));
        checked.map_err(|refusal| self.refusal(refusal.reason(), refusal))
    }

    fn check_start(&self, context: &ManifestContext<'_>) -> Result<(), InjectionRefusal> {
        let namespace = context.namespace(self.value);
        let config_map = self.pod().and_then(|(_, pod)| annotation(pod, CLUSTER_ANNOTATION));
        let Some(Ok(cluster)) = config_map.map(|name| context.settings(namespace, name)) else { return Ok(()) };
        volumes::check_new_mounts(self.value, &Value::Null, &cluster)
            .map_err(|refusal| self.refusal(refusal.reason(), refusal))?;

        let refusals = start::refusals(&cluster, if namespace.is_empty() { "default" } else { namespace });
        if refusals.is_empty() {
            return Ok(());
        }
        Err(self.refusal(Reason::SettingsInvalid, format!("{INIT_WILL_REFUSE}{}", refusals.join("; "))))
    }

    /// Invalid settings are refused only for a pod that refers to them, but their pods may be in other manifests.
    fn settings_warnings(&self, context: &ManifestContext<'_>, may_lack_webhook: bool) -> Vec<String> {
        // Other programs have files with the same name.
        let has_settings = manifest::settings_text(self.value).is_some_and(|yaml| yaml.contains("kraftlet.dev/"));
        if !has_settings || text(self.value, "kind") != Some("ConfigMap") {
            return Vec::new();
        }
        let cluster = match context.index.settings(context.namespace(self.value), object_name(self.value)) {
            Ok(cluster) => cluster,
            Err(refusal) => return vec![self.about(format_args!("the settings are invalid: {refusal}"))],
        };
        let mut warnings =
            Vec::from_iter(settings_warnings::design_warnings(&cluster).iter().map(|warning| self.about(warning)));
        if may_lack_webhook && cluster.cluster_id.is_none() {
            warnings.push(self.about(CLUSTER_ID_WARNING));
        }
        warnings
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

    /// A warning for each template that requests kraftlet and is not changed, as in a Deployment or a custom resource.
    fn unsupported_template_warnings(&self) -> Vec<String> {
        let handled = client_sidecar::requesting_pod(self.value).or(self.pod());
        let handled = handled.map(|(template, _)| format!("{template}/metadata/annotations"));
        let has_template = self.value.pointer("/spec/template").is_some();
        let is_passed_over = |place: &String| {
            let is_checked = place == "/metadata/annotations" || (has_template && annotations::is_checked_place(place));
            Some(place) != handled.as_ref() && !is_checked
        };
        let warning = |place: String| match place.strip_suffix("/metadata/annotations") {
            Some("/spec/template" | "/spec/jobTemplate/spec/template") => self.about(
                "its template requests kraftlet, which is added only to StatefulSets and Pods; it is not changed",
            ),
            _ => self.about(format_args!(
                "{} requests kraftlet, but inject does not support this kind of template; its pods need the webhook",
                quoted(&place.trim_start_matches('/').replace('/', "."))
            )),
        };
        annotations::requesting_places(self.value).into_iter().filter(is_passed_over).map(warning).collect()
    }

    fn report_line(&self, context: &ManifestContext<'_>) -> Option<String> {
        let result = match (self.plan(context).ok()?, text(self.value, "kind")) {
            (Some(ObjectPlan { plan, .. }), _) if plan.operations.is_empty() => "unchanged: it already has kraftlet",
            (Some(_), _) => "injected",
            (None, Some("StatefulSet" | "Pod")) => "skipped: its pods have no annotation kraftlet.dev/inject: \"true\"",
            (None, Some("ConfigMap")) => {
                let cluster = context.index.settings(context.namespace(self.value), object_name(self.value)).ok()?;
                cluster.lacks_formed_mark().then_some(MARK_NOTE)?
            }
            (None, _) => self.value.pointer("/spec/template").and(Some("skipped: it is not a StatefulSet or a Pod"))?,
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
        if client_sidecar::requesting_pod(self.value).is_some() {
            warnings
                .push(self.about("no policy is created; the sidecar of an application needs the webhook or inject"));
            return Ok(None);
        }
        let is_injected = self.pod().is_some_and(|(_, pod)| annotation(pod, INJECTED_ANNOTATION).is_some());
        if is_injected || text(self.value, "kind") != Some("StatefulSet") {
            warnings.push(self.about("no policy is created; policies are for StatefulSets that are not injected yet"));
            return Ok(None);
        }
        needs_webhook.map_or(Ok(()), |refusal| Err(self.refusal(refusal.reason(), refusal)))?;
        warnings.extend(plan.warnings.iter().map(|warning| self.about(warning)));
        let namespace = context.namespace(self.value).to_owned();
        if namespace.is_empty() {
            let message = self.about("a policy applies to the pods of one namespace; specify it with --namespace");
            return Err(InjectionRefusal::new(Reason::NamespaceUnknown, message));
        }
        let kafka = KafkaContainer::find(self.value.pointer("/spec/template").unwrap_or(&Value::Null))?;
        let stateful_set = object_name(self.value).to_owned();
        let (container, pointer) = (kafka.name.to_owned(), kafka.pointer);
        Ok(Some(StatefulSetChanges { namespace, stateful_set, container, pointer, operations: plan.operations }))
    }

    /// The plan for the pod in this object; `None` if no pod requests kraftlet.
    fn plan(&self, context: &ManifestContext<'_>) -> Result<Option<ObjectPlan>, InjectionRefusal> {
        if let Some((template, pod)) = client_sidecar::requesting_pod(self.value) {
            let ManifestInputs { config, reinjection, .. } = context.inputs;
            let plan = client_sidecar::plan(pod, config, *reinjection);
            let plan = plan.map_err(|refusal| self.refusal(refusal.reason(), refusal))?;
            let needs_webhook = client_sidecar::check_signer_ca(config).err();
            return Ok(Some(ObjectPlan { root: format!("{}{template}", self.root), plan, needs_webhook }));
        }
        let Some((template, pod)) = self.pod() else { return Ok(None) };
        let (config, mut needs_webhook) = (&context.inputs.config, None);
        let mode = context.inputs.reinjection;
        let requested = annotations::check_types(pod).and_then(|()| injection_request::parse(pod));
        let plan = requested.and_then(|requested| match requested {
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
                    let mut plan = admission::plan_template(self.value, namespace, &cluster, config, mode)?;
                    plan.warnings.extend(context.index.stateful_set_warnings(self.value, &cluster)?);
                    let mut of_dead_lines = context.index.dead_line_warnings(self.value, &cluster);
                    of_dead_lines.retain(|warning| !plan.warnings.contains(warning));
                    plan.warnings.extend(of_dead_lines);
                    Ok(Some(plan))
                }
            }
        });
        let with_name = |refusal: InjectionRefusal| self.refusal(refusal.reason(), refusal);
        let Some(mut plan) = plan.map_err(with_name)? else { return Ok(None) };
        plan.warnings.extend(annotations::warnings(self.value));
        Ok(Some(ObjectPlan { root: format!("{}{template}", self.root), plan, needs_webhook }))
    }
}
