//! The conversion of a file: what the settings need from it, and its new text.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::base::{Reason, yaml};
use crate::inject;
use crate::inject::{ChangedText, ManifestInputs, Reinjection};
use crate::kafka::KafkaVersion;
use crate::kubernetes::{object_name, text};
use crate::manifest::{InjectionRefusal, ManifestDocument};
use crate::operations::conversion::changes::{Concern, ConversionReport, ManifestChanges};
use crate::operations::conversion::file_objects::{CONFIG_MAP, SECRET, namespace};
use crate::operations::conversion::former_pool::{ConversionOptions, FormerPool};
use crate::operations::conversion::{
    former_clients, network_policies, replication, services, settings, stateful_set, workloads,
};

/// It has no `Debug`, because the manifests may contain Secrets.
pub(crate) struct Conversion {
    pub name: String,
    pub namespace: Option<String>,
    /// The name of the ConfigMap for the settings.
    pub settings_name: String,
    pub kafka_version: KafkaVersion,
    pub has_dynamic_quorum: bool,
    pub controller_ids: Vec<u32>,
    /// The lines of the settings for pools, Services, disks and properties.
    pub settings: String,
    /// The documents before the first pool. The added objects follow them, because the webhook reads those for a pool.
    before: String,
    added: String,
    after: String,
    report: ConversionReport,
    /// The causes in the pools. They are reported together with those of the final check.
    pub refusal: Option<InjectionRefusal>,
}

impl Conversion {
    pub(crate) fn plan(file: &str, options: &ConversionOptions<'_>) -> Result<Self, InjectionRefusal> {
        let documents = ManifestDocument::read_all("", file);
        let errors = documents.iter().filter_map(|document| document.source.content.as_ref().err());
        InjectionRefusal::join(errors.map(|error| Some(invalid(error.to_string()))))?;
        let all = Vec::from_iter(documents.iter().flat_map(ManifestDocument::objects).map(|object| object.value));

        let mut pools = workloads::find_pools(&all, options)?;
        replication::complete(&mut pools);
        let first = pools.first().expect("a file without pools is refused");
        let name = options.name.unwrap_or(first.name()).to_owned();
        let settings_name = format!("{name}-kraftlet");
        let kafka_version = pools.iter().map(|pool| pool.release).fold(first.release, Ord::min);

        let mut changes = ManifestChanges::default();
        changes.report.add(Concern::Summary, summary(&name, kafka_version, &pools, first));
        for pool in &pools {
            stateful_set::convert(&mut changes, pool, &first.disks, &settings_name);
            network_policies::add(&mut changes, pool, &pools, &options.client_ports);
        }
        former_clients::warn(&mut changes, &all, &pools, &settings_name);
        services::convert(&mut changes, &pools, &options.client_ports);
        let of_names = check_added_names(&changes, first, &settings_name).err();
        all.iter().for_each(|object| remove_server_fields(&mut changes, object));

        let controller_ids = settings::controller_ids(&pools);
        warn_of_other_voters(&mut changes, first, controller_ids.len());
        replication::name_new_defaults(&mut changes, &pools, first);
        replication::warn_of_other_minimum(&mut changes, &pools, first);
        warn_of_other_sets(&mut changes, &all, &pools, first);
        let has_secret = all.iter().copied().chain(&changes.added).any(|one| text(one, "kind") == Some(SECRET));
        add_next_steps(&mut changes.report, has_secret);
        text_warnings(&documents).for_each(|warning| changes.report.add(Concern::Other, warning));

        let has_pool = |one: &ManifestDocument<'_>| one.objects().iter().any(|object| is_pool(object.value, &pools));
        let (before, after) = documents.split_at(documents.iter().position(has_pool).unwrap_or_default());
        let mut new_texts = |part: &[ManifestDocument<'_>]| -> Result<String, InjectionRefusal> {
            part.iter().map(|document| new_text(document, &mut changes)).collect()
        };
        let (before, after) = (new_texts(before)?, new_texts(after)?);

        let settings = settings::render(&pools, &first.disks, &options.client_ports);
        let of_pools = pools.iter().map(|pool| pool.refusal.clone());
        let refusal = InjectionRefusal::join(of_pools.chain([of_names, settings.as_ref().err().cloned()])).err();
        let settings = settings.map_err(|own| refusal.clone().unwrap_or(own))?;

        Ok(Self {
            name,
            namespace: namespace(first.set).map(str::to_owned),
            settings_name,
            kafka_version,
            has_dynamic_quorum: first.config.has_dynamic_quorum() && kafka_version.is_at_least(3, 9),
            controller_ids,
            settings,
            before,
            added: yaml::render_documents(&changes.added),
            after,
            report: changes.report,
            refusal,
        })
    }

    /// The manifests with this ConfigMap of the settings, and the lines for standard error.
    pub(crate) fn finish(self, config_map: String) -> Result<(String, Vec<String>), InjectionRefusal> {
        let manifests = yaml::join_manifests(&[self.before, config_map, self.added, self.after]);

        // These have the line numbers of the output. The report has them with those of the user's file.
        let of_text = BTreeSet::from_iter(text_warnings(&ManifestDocument::read_all("", &manifests)));
        let inputs = ManifestInputs { reinjection: Reinjection::Replace, ..ManifestInputs::default() };
        let mut report = self.report;
        let mut refusals = vec![self.refusal];
        for checked in inject::check_files(&[&manifests], &inputs) {
            match checked {
                Ok((_, warnings)) => {
                    let new = warnings.into_iter().filter(|warning| !of_text.contains(warning));
                    new.for_each(|warning| report.add(Concern::Other, warning));
                }
                Err(of_file) => refusals.extend(of_file.into_iter().map(Some)),
            }
        }
        InjectionRefusal::join(refusals)?;
        Ok((manifests, report.lines()))
    }
}

fn summary(name: &str, version: KafkaVersion, pools: &[FormerPool<'_>], first: &FormerPool<'_>) -> String {
    let pools =
        Vec::from_iter(pools.iter().map(|pool| format!("{} ({} x {})", pool.name(), pool.replicas(), pool.roles)));
    let log_dirs = Vec::from_iter(first.disks.log_dirs.iter().map(|dir| dir.display().to_string()));
    format!(
        "the new cluster {name} runs Kafka {version} on the nodes {}, and stores its records in {}",
        pools.join(" and "),
        log_dirs.join(", ")
    )
}

fn add_next_steps(report: &mut ConversionReport, has_secret: bool) {
    let empty = "this is a new, empty cluster; if your cluster has data, do not apply the output, and run kubectl \
                 kraftlet adopt instead";
    report.add(Concern::Records, empty.to_owned());
    let secret = if has_secret { "it contains a Secret, so protect it" } else { "it contains no Secret" };
    report.add(Concern::Summary, format!("keep the output, because each run generates a new cluster id; {secret}"));
}

/// Such as a repeated key.
fn text_warnings(documents: &[ManifestDocument<'_>]) -> impl Iterator<Item = String> {
    documents.iter().filter_map(|document| document.check_text().ok()).flatten()
}

/// With these fields of `kubectl get`, the API server creates no object, and updates it at most once.
fn remove_server_fields(changes: &mut ManifestChanges, object: &Value) {
    let Some(Value::Object(mut metadata)) = object.get("metadata").cloned() else { return };
    if metadata.remove("resourceVersion").is_some() {
        metadata.remove("uid");
        changes.set(object, &["metadata"], Value::Object(metadata));
    }
}

fn warn_of_other_sets(changes: &mut ManifestChanges, all: &[&Value], pools: &[FormerPool<'_>], first: &FormerPool<'_>) {
    for object in all.iter().filter(|object| text(object, "kind") == Some("StatefulSet")) {
        if !is_pool(object, pools) && workloads::kafka_container(object, &first.objects, false).is_some() {
            changes.warn(Concern::Start, object, "it is not recognised as a Kafka node, and is left unchanged");
        }
    }
}

/// Such a file may have several clusters, or nodes outside its StatefulSets.
fn warn_of_other_voters(changes: &mut ManifestChanges, pool: &FormerPool<'_>, controllers: usize) {
    let Some(voters) = pool.config.literal("controller.quorum.voters") else { return };
    let count = voters.split(',').filter(|voter| voter.contains('@')).count();
    if count > 0 && count != controllers {
        changes.warn(
            Concern::Records,
            pool.set,
            format!("the number of voters was {count}, but is {controllers} in the new cluster"),
        );
    }
}

/// `kubectl apply` would replace an object of the file by an added one with its name.
fn check_added_names(changes: &ManifestChanges, pool: &FormerPool<'_>, settings: &str) -> Result<(), InjectionRefusal> {
    let added = changes.added.iter().map(|object| (text(object, "kind").unwrap_or_default(), object_name(object)));
    for (kind, name) in added.chain([(CONFIG_MAP, settings)]) {
        if pool.objects.find(kind, name).is_some() {
            return Err(invalid(format!(
                "the manifests already have a {kind} {name}, but kraftlet needs that name; rename your {kind}"
            )));
        }
    }
    Ok(())
}

fn is_pool(object: &Value, pools: &[FormerPool<'_>]) -> bool {
    pools.iter().any(|pool| pool.is(object))
}

/// Comments and order are kept where that is possible.
fn new_text(document: &ManifestDocument<'_>, changes: &mut ManifestChanges) -> Result<String, InjectionRefusal> {
    let mut wanted = document.value().clone();
    for object in document.objects() {
        if let Some((new, place)) = changes.new_value(object.value).zip(wanted.pointer_mut(object.root)) {
            new.clone_into(place);
        }
    }

    let source = &document.source;
    if wanted == *document.value() {
        return Ok(source.text.clone());
    }
    match inject::change_text(&source.text, source.format, document.value(), &wanted, []) {
        Some(ChangedText::Edited(text)) => Ok(text),
        Some(ChangedText::Rewritten(text)) => {
            changes.warn(Concern::Other, &wanted, "its text is rewritten without comments and anchors");
            Ok(text)
        }
        None => {
            Err(invalid("a document cannot be edited in its current form; format it as kubectl prints it".to_owned()))
        }
    }
}

fn invalid(message: String) -> InjectionRefusal {
    InjectionRefusal::new(Reason::ManifestInvalid, message)
}
