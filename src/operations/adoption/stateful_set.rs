//! A StatefulSet as it is after the adoption: kraftlet starts Kafka, and no pod is replaced by itself.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::cluster;
use crate::cluster::Cluster;
use crate::inject::{InjectionConfig, Reinjection, plan_template};
use crate::kubernetes::{
    CLUSTER_ANNOTATION, INJECT_ANNOTATION, INJECTED_ANNOTATION, KAFKA_VERSION_ANNOTATION, LOGIN_MECHANISM_ANNOTATION,
    LOGIN_SECRET_ANNOTATION, MODE_ANNOTATION, SECRETS_ANNOTATION, SERVER_PROPERTIES_ANNOTATION, annotation,
    deployment_tool_notes, list, object_name, text,
};
use crate::manifest::{InjectionRefusal, KafkaContainer};
use crate::operations::adoption::draft::{AdoptionDraft, SECRET_FOLDER, secret_key};
use crate::operations::adoption::running::{JMX_PORT_OPTION, RMI_PORT_OPTION, RunningStatefulSet};
use crate::operations::adoption::settings::AdoptedSettings;

pub(crate) struct AdoptedStatefulSet {
    pub object: Value,
    /// What differs from the running one, without any values.
    pub changes: Vec<String>,
}

const SECRET_VOLUME: &str = "adopted";

/// kraftlet provides the command and the readiness probe. Kafka needs no other probes.
pub(crate) const REPLACED_FIELDS: [&str; 5] = ["command", "args", "readinessProbe", "livenessProbe", "startupProbe"];

const ATTACH_ANNOTATIONS: [&str; 5] = [
    MODE_ANNOTATION,
    SERVER_PROPERTIES_ANNOTATION,
    KAFKA_VERSION_ANNOTATION,
    LOGIN_SECRET_ANNOTATION,
    LOGIN_MECHANISM_ANNOTATION,
];

/// Changes the StatefulSet, and checks the result as the webhook will.
#[expect(clippy::indexing_slicing, reason = "a StatefulSet with a container of Kafka has these objects")]
pub(crate) fn adopt(
    draft: &mut AdoptionDraft<'_>,
    set: &RunningStatefulSet,
    settings: &AdoptedSettings<'_>,
    cluster: &Cluster,
) -> Result<AdoptedStatefulSet, InjectionRefusal> {
    let running = &set.object["spec"]["template"];
    let kafka = KafkaContainer::find(running)?;
    check(draft, set, &kafka);
    let mut changes = Vec::new();
    let mut container = replace_start(&kafka, set, settings, cluster, &mut changes);
    draft.notes.extend(closed_jmx_port(set, &container));
    draft.notes.extend(lost_jvm_options(set, &container));
    let mut template = running.clone();
    if !draft.secret_files.is_empty() {
        changes.push(format!(
            "container {} mounts the new Secret {} at {SECRET_FOLDER}",
            kafka.name,
            draft.secret_name()
        ));
        mount_secret(draft, &kafka, &mut container, &mut template);
    }
    if let Some(place) = template.pointer_mut(&kafka.pointer) {
        *place = Value::Object(container);
    }
    template["metadata"]["annotations"] = Value::Object(annotations(running, settings, &cluster.name));
    changes.push("the pods get kraftlet's annotations, and therefore kraftlet's containers".to_owned());
    let object = with_template(set, template, &mut changes);
    let namespace = Some(draft.running.namespace.as_str());
    let plan = plan_template(&object, namespace, cluster, &InjectionConfig::default(), Reinjection::Repair)?;
    draft.notes.extend(plan.warnings);
    Ok(AdoptedStatefulSet { object, changes })
}

/// Kafka's container without what kraftlet provides.
fn replace_start(
    kafka: &KafkaContainer<'_>,
    set: &RunningStatefulSet,
    settings: &AdoptedSettings<'_>,
    cluster: &Cluster,
    changes: &mut Vec<String>,
) -> Map<String, Value> {
    let mut container = kafka.container.as_object().cloned().unwrap_or_default();
    let removed: Vec<&str> = REPLACED_FIELDS.into_iter().filter(|field| container.remove(*field).is_some()).collect();
    if !removed.is_empty() {
        changes.push(format!("in container {}, these fields are removed: {}", kafka.name, removed.join(", ")));
    }
    let variables = replaced_variables(kafka, settings, cluster);
    if !variables.is_empty() {
        changes.push(format!("in container {}, these variables are removed: {}", kafka.name, variables.join(", ")));
        let kept =
            kafka.list("env").iter().filter(|one| text(one, "name").is_none_or(|name| !variables.contains(&name)));
        container.insert("env".to_owned(), kept.cloned().collect());
    }
    if kafka.known_profile().is_none()
        && let Some(folder) = set.nodes.first().and_then(|node| node.kafka_folder.as_ref())
    {
        let script = format!("{folder}/bin/kafka-server-start.sh");
        changes.push(format!(
            "container {} starts Kafka with {script}, from the installation whose jars its JVM uses",
            kafka.name
        ));
        container.insert(
            "command".to_owned(),
            json!([script, format!("{}/server.properties", cluster.templates.run_folder)]),
        );
    }
    container
}

#[expect(clippy::indexing_slicing, reason = "a template with a container of Kafka has a spec")]
fn mount_secret(
    draft: &AdoptionDraft<'_>,
    kafka: &KafkaContainer<'_>,
    container: &mut Map<String, Value>,
    template: &mut Value,
) {
    let name = draft.secret_name();
    let mount = json!({"name": SECRET_VOLUME, "mountPath": SECRET_FOLDER, "readOnly": true});
    container.insert("volumeMounts".to_owned(), kafka.list("volumeMounts").iter().cloned().chain([mount]).collect());
    let items: Value = draft.secret_files.keys().map(|path| json!({"key": secret_key(path), "path": path})).collect();
    let volume = json!({"name": SECRET_VOLUME, "secret": {"secretName": name, "defaultMode": 0o440, "items": items}});
    template["spec"]["volumes"] = list(template.get("spec"), "volumes").iter().cloned().chain([volume]).collect();
}

/// The StatefulSet to apply. It lacks the fields that the API server has added.
#[expect(clippy::indexing_slicing, reason = "a StatefulSet has these objects")]
fn with_template(set: &RunningStatefulSet, template: Value, changes: &mut Vec<String>) -> Value {
    let mut spec = set.object["spec"].clone();
    if spec["updateStrategy"]["type"] != "OnDelete" {
        changes.push("updateStrategy becomes OnDelete, so that a pod changes only when it is deleted".to_owned());
    }
    spec["updateStrategy"] = json!({"type": "OnDelete"});
    spec["template"] = template;
    let mut metadata = set.object["metadata"].as_object().cloned().unwrap_or_default();
    metadata.retain(|key, _| {
        ["name", "namespace", "labels", "annotations", "ownerReferences", "finalizers"].contains(&key.as_str())
    });
    if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
    }
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec})
}

/// Reports what the injection does not check.
fn check(draft: &mut AdoptionDraft<'_>, set: &RunningStatefulSet, kafka: &KafkaContainer<'_>) {
    let object = &set.object;
    let name = object_name(object);
    let mut obstacle_if = |is_found: bool, problem: &str| {
        draft.obstacles.extend(is_found.then(|| format!("StatefulSet {name} {problem}")));
    };
    let publishes = set.service.as_ref().and_then(|service| service.pointer("/spec/publishNotReadyAddresses"));
    obstacle_if(
        publishes != Some(&Value::Bool(true)),
        "has no Service with publishNotReadyAddresses: true, which its nodes need to find each other before they are \
         ready",
    );
    obstacle_if(
        object.pointer("/status/updatedReplicas") != object.pointer("/spec/replicas"),
        "has pods from an earlier template; finish its update first",
    );
    obstacle_if(
        annotation(kafka.patch.pod, INJECTED_ANNOTATION).is_some(),
        "has kraftlet's containers in its template; run kraftlet uninject on it first",
    );
    obstacle_if(
        !list(object.get("metadata"), "ownerReferences").is_empty(),
        "has an owner, which would undo the changes",
    );
    let init_containers = list(kafka.patch.pod.get("spec"), "initContainers");
    let names: Vec<&str> = init_containers.iter().filter_map(|one| text(one, "name")).collect();
    if !names.is_empty() {
        let names = names.join(", ");
        draft
            .notes
            .push(format!("{name} keeps its init containers ({names}); later, remove those that only configure Kafka"));
    }
    if !kafka.list("envFrom").is_empty() {
        draft.notes.push(format!(
            "init refuses variables in envFrom of {name} that set ids, listeners or disks; remove envFrom from the new \
             StatefulSet, and leave its ConfigMap unchanged for a rollback"
        ));
    }
    draft.notes.extend(deployment_tool_notes(object));
}

/// The options of the running JVM that no remaining variable has. The removed command, or the image's entry point, has
/// set them.
fn lost_jvm_options(set: &RunningStatefulSet, container: &Map<String, Value>) -> Option<String> {
    let variables = container.get("env").map(Value::to_string).unwrap_or_default();
    let options = set.nodes.first()?.own_jvm_options.iter().map(String::as_str);
    let options = options.filter(|option| ![JMX_PORT_OPTION, RMI_PORT_OPTION].contains(option));
    let lost = Vec::from_iter(options.filter(|option| !variables.contains(option)));
    (!lost.is_empty()).then(|| {
        format!(
            "Kafka in {} will run without {}; to keep them, add them to the variable KAFKA_OPTS",
            object_name(&set.object),
            lost.join(", ")
        )
    })
}

/// An entry point opens the port for `KAFKA_JMX_PORT`, which Kafka's scripts do not read. It is not opened again without
/// a person, because the options that protect it may be lost too.
fn closed_jmx_port(set: &RunningStatefulSet, container: &Map<String, Value>) -> Option<String> {
    let port = set.nodes.first()?.jmx_port?;
    let mut variables = container.get("env").and_then(Value::as_array).into_iter().flatten();
    let stays_open = variables.any(|variable| {
        text(variable, "name") == Some("JMX_PORT")
            || text(variable, "value").is_some_and(|value| value.contains(JMX_PORT_OPTION))
    });
    let name = object_name(&set.object);
    (!stays_open).then(|| {
        format!("the JMX port of Kafka in {name} will be closed; to keep it, set the variable JMX_PORT to {port}")
    })
}

/// The variables that set properties, which are in the settings now, and those that only the image's entry point reads.
/// A variable stays if another one or a property refers to it.
fn replaced_variables<'a>(
    kafka: &KafkaContainer<'a>,
    settings: &AdoptedSettings<'_>,
    cluster: &Cluster,
) -> Vec<&'a str> {
    let profile = kafka.profile();
    let is_replaced = |variable: &&Value| {
        let alone = BTreeMap::from([(text(variable, "name").unwrap_or_default().to_owned(), String::new())]);
        !cluster::properties_from_variables(&alone, profile, cluster).is_ok_and(|lines| lines.is_empty())
            || cluster::variables_without_effect(&alone, profile).is_some()
    };
    let (replaced, kept): (Vec<&Value>, Vec<&Value>) = kafka.list("env").iter().partition(is_replaced);
    let groups = settings.properties.public.values().chain(settings.properties.secret.values());
    let mut values: Vec<&str> = groups.flat_map(|group| group.values().copied()).collect();
    values.extend(kept.into_iter().filter_map(|variable| text(variable, "value")));
    let is_used = |name: &str| {
        let references = [format!("$({name})"), format!(":{name}}}")];
        values.iter().any(|value| references.iter().any(|reference| value.contains(reference)))
    };
    replaced.into_iter().filter_map(|variable| text(variable, "name")).filter(|name| !is_used(name)).collect()
}

fn annotations(template: &Value, settings: &AdoptedSettings<'_>, cluster: &str) -> Map<String, Value> {
    let mut all = template.pointer("/metadata/annotations").and_then(Value::as_object).cloned().unwrap_or_default();
    all.retain(|name, _| !ATTACH_ANNOTATIONS.contains(&name.as_str()));
    all.insert(INJECT_ANNOTATION.to_owned(), json!("true"));
    all.insert(CLUSTER_ANNOTATION.to_owned(), json!(cluster));
    if !settings.certificate_secrets.is_empty() {
        let names: Vec<&str> = settings.certificate_secrets.iter().map(String::as_str).collect();
        all.insert(SECRETS_ANNOTATION.to_owned(), json!(names.join(",")));
    }
    all
}
