//! The plan for a pod: its changes, or a refusal, from what the pod requests and the settings.

use serde_json::{Value, json};

use crate::base::Reason;
use crate::base::reporting::quoted;
use crate::cluster::{AgentSettings, Cluster, ConfiguredSource, ImageProfile, Pool};
use crate::inject::agent_containers::{AgentVolumes, InjectionConfig};
use crate::inject::injection_request::AttachRequest;
use crate::inject::mount::AgentMounts;
use crate::inject::pod_user::PodUser;
use crate::inject::volume_lists::VOLUMES_WITHOUT_BACKUP;
use crate::inject::{
    agent_containers, injection_request, kafka_changes, kafka_output, mesh, mount, repair, volume_lists,
};
use crate::kafka::KafkaVersion;
use crate::kubernetes::{
    CLUSTER_ANNOTATION, CONTAINER_ANNOTATION, INIT_CONTAINER, INJECTED_ANNOTATION, RUN_VOLUME, SECRETS_ANNOTATION,
    SIDECAR_CONTAINER, annotation, annotation_lists, has_named, list, object_name, text,
};
use crate::manifest::{InjectionRefusal, KafkaContainer, PatchOperation, PodPatch};
use crate::workloads::KafkaContainerMatch;
use crate::{cluster, health};

/// The changes for a pod, and warnings for its owner.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InjectionPlan {
    /// Empty if the pod has everything.
    pub operations: Vec<PatchOperation>,
    /// Shown by `kubectl`.
    pub warnings: Vec<String>,
}

pub type PlanResult = Result<InjectionPlan, InjectionRefusal>;

/// The StatefulSet, or a similar owner, that controls the pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ControllingOwner<'a> {
    pub name: &'a str,
    /// The headless Service, which is the `subdomain` of the pods.
    pub service: Option<&'a str>,
    /// `None` if it is unknown.
    pub namespace: Option<&'a str>,
}

/// What the agent's containers take from a pod that fits its settings.
struct CheckedPod {
    user: PodUser,
    kafka_mounts: AgentMounts,
}

impl<'a> ControllingOwner<'a> {
    /// A StatefulSet, or another owner with pods `<name>-<ordinal>` (KubeDB's PetSet, Strimzi's StrimziPodSet).
    pub fn of_pod(pod: &'a Value, namespace: Option<&'a str>) -> Result<Self, InjectionRefusal> {
        let controls = |owner: &&Value| owner.get("controller").and_then(Value::as_bool) == Some(true);
        let owner = list(pod.get("metadata"), "ownerReferences").iter().find(controls);
        let name = owner.and_then(|owner| text(owner, "name")).or_else(|| former_owner(pod)).ok_or_else(|| {
            let message =
                "the pod has no controlling owner, whose name determines the Kafka node; use a StatefulSet, or another \
                 owner whose pods are named <name>-<ordinal>";
            InjectionRefusal::new(Reason::PodOwnerMissing, message)
        })?;
        Ok(Self { name, service: pod.pointer("/spec/subdomain").and_then(Value::as_str), namespace })
    }
}

/// The StatefulSet of a pod from a backup. Velero creates it without owners, before the StatefulSet, and restores the
/// files of its volumes through it. The signer gives it no certificate until the StatefulSet has adopted it.
fn former_owner(pod: &Value) -> Option<&str> {
    annotation(pod, INJECTED_ANNOTATION)?;
    let name = text(pod.pointer("/metadata/labels")?, "statefulset.kubernetes.io/pod-name")?;
    let (stateful_set, _) = name.rsplit_once('-')?;
    (name == object_name(pod)).then_some(stateful_set)
}

/// Recorded on injected pods.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Adds kraftlet to a pod whose Kafka it configures.
pub fn manage(pod: &Value, set: ControllingOwner<'_>, cluster: &Cluster, config: &InjectionConfig) -> PlanResult {
    let mut kafka = KafkaContainer::find(pod)?;
    let pool = pool(set.name, cluster)?;
    let CheckedPod { user, kafka_mounts } = check_and_label(&mut kafka, set, pool, cluster)?;
    kafka_mounts.check_disks(&mut kafka, pool, cluster)?;
    mount::check_image_volumes(&mut kafka, pool, cluster)?;
    add_warnings(&mut kafka, cluster);

    // The pod as a whole.
    let grace = health::shutdown_timeouts(cluster.agent.termination_grace_period_seconds).grace_period.as_secs();
    set_pod_fields(&mut kafka.patch, user, grace);
    let AgentVolumes { volumes, mounts } = agent_containers::volumes(pod, cluster, set.namespace)?;
    add_items(&mut kafka.patch, "volumes", volumes);
    volume_lists::add(&mut kafka.patch, VOLUMES_WITHOUT_BACKUP, &[RUN_VOLUME]);

    // Kafka's container: its command, its log, its probe and its preStop hook.
    kafka_changes::manage(&mut kafka, cluster)?;
    kafka_output::add(&mut kafka, user, &cluster.templates.run_folder.to_string(), cluster.needs_allowed_urls());
    kafka_changes::add_probe_and_hook(&mut kafka, &cluster.agent, grace);

    let containers = agent_containers::init_and_sidecar(&kafka, cluster, mounts, &kafka_mounts, config)?;
    add_items(&mut kafka.patch, "initContainers", containers);
    Ok(record_version(kafka.patch))
}

/// Checks that the pod fits the settings, and gives it the cluster's label. The refusal has all that is wrong.
fn check_and_label(
    kafka: &mut KafkaContainer<'_>,
    set: ControllingOwner<'_>,
    pool: &Pool,
    cluster: &Cluster,
) -> Result<CheckedPod, InjectionRefusal> {
    let user = PodUser::of(kafka);
    let kafka_mounts = AgentMounts::of(kafka, pool, cluster);
    InjectionRefusal::join([
        check_service(set, pool).err(),
        check_run_folder(cluster).err(),
        check_variables(kafka, cluster).err(),
        kafka_changes::check_command(kafka, cluster).err(),
        user.as_ref().err().cloned(),
        check_secrets(kafka, cluster).err(),
        kafka_mounts.as_ref().err().cloned(),
        add_cluster_label(&mut kafka.patch, &cluster.name).err(),
    ])?;
    Ok(CheckedPod { user: user?, kafka_mounts: kafka_mounts? })
}

fn check_variables(kafka: &KafkaContainer<'_>, cluster: &Cluster) -> Result<(), InjectionRefusal> {
    let environment = cluster::entry_point_environment(kafka.list("env"));
    let Err(findings) = cluster::properties_from_variables(&environment, kafka.profile(), cluster) else {
        return Ok(());
    };

    let lines = Vec::from_iter(findings.iter().map(|finding| format!("  {finding}")));
    let advice = "kraftlet new-cluster --from FILE does this for a new cluster, and kubectl kraftlet adopt for a \
                  cluster with data";
    let message = format!("container {}: remove these variables; {advice}:\n{}", kafka.name, lines.join("\n"));
    Err(InjectionRefusal::new(Reason::PropertiesInvalid, message))
}

fn add_warnings(kafka: &mut KafkaContainer<'_>, cluster: &Cluster) {
    let pod = kafka.patch.pod;
    kafka.patch.warnings.extend(release_warning(kafka, cluster));
    kafka.patch.warnings.extend(mesh::init_network_warning(
        pod,
        list(pod.get("spec"), "initContainers"),
        INIT_CONTAINER,
    ));

    kafka.patch.warnings.extend(ignored_file_warning(kafka));
    if kafka.container.pointer("/lifecycle/postStart").is_some() {
        let risk = "if the hook runs a tool without TLS, it fails, and the kubelet then stops Kafka";
        kafka.patch.warnings.push(format!("container {} keeps its postStart hook; {risk}", kafka.name));
    }

    let environment = cluster::entry_point_environment(kafka.list("env"));
    let without_effect = cluster::variables_without_effect(&environment, kafka.profile());
    kafka.patch.warnings.extend(without_effect.map(|names| format!("container {}: {names}", kafka.name)));
}

/// The image's entry point would read such a file, and `init` does not.
fn ignored_file_warning(kafka: &KafkaContainer<'_>) -> Option<String> {
    let folder = kafka.profile().mounted_config_folder();
    let mut paths = kafka.list("volumeMounts").iter().filter_map(|mount| {
        let path = text(mount, "mountPath")?.trim_end_matches('/');
        let is_ephemeral = kafka.ephemeral_volume_kind(text(mount, "name")?).is_some();
        (path.ends_with("server.properties") || (Some(path) == folder && !is_ephemeral)).then_some(path)
    });
    let problem = format!("a server.properties in the mount {} has no effect", quoted(paths.next()?));
    Some(format!(
        "container {}: {problem}; move its properties to the setting `properties`, or to propertiesFolder",
        kafka.name
    ))
}

/// A pod with certificates from the signer cannot start without the signer's CA. [`manage`] does not check this, because
/// the webhook adds a missing CA to the pods of an injected StatefulSet.
pub(crate) fn check_signer_ca(cluster: &Cluster, config: &InjectionConfig) -> Result<(), InjectionRefusal> {
    if agent_containers::needs_signer(cluster) && config.signer_ca.is_none() {
        let message = "the settings use certificates from the signer, whose CA is unknown; install the signer first, \
                       and pass --signer-ca if you use kraftlet inject";
        return Err(InjectionRefusal::new(Reason::SignerCaMissing, message));
    }
    Ok(())
}

/// Adds only the sidecar, beside a Kafka that is configured by other means. `object` is the pod or its StatefulSet.
pub(crate) fn attach(object: &Value, pod: &Value, request: &AttachRequest, config: &InjectionConfig) -> PlanResult {
    let mut kafka = KafkaContainer::find(pod)?;
    let name = kafka.name;
    mount::check_attached_file(&mut kafka, &request.server_properties)?;

    // Kubernetes' default is 30 s (`v1.DefaultTerminationGracePeriodSeconds`).
    let grace = pod.pointer("/spec/terminationGracePeriodSeconds").and_then(Value::as_u64).unwrap_or(30);
    let sidecar = agent_containers::attached_sidecar(&kafka, request, grace, config)?;
    if let Some(name) = request.cluster.as_deref().or_else(|| owner_name(object)) {
        add_cluster_label(&mut kafka.patch, name)?;
    }
    // Recorded for the next injection: an attached Kafka's container has no mount by which it could be recognised.
    if kafka.matched_by != KafkaContainerMatch::Certain {
        kafka.patch.set("/metadata/annotations", CONTAINER_ANNOTATION, json!(name));
    }

    for mount in kafka.list("volumeMounts").iter().filter(|mount| mount.get("subPathExpr").is_some()) {
        let path = quoted(text(mount, "mountPath").unwrap_or_default());
        let message = format!("the sidecar cannot read {path}, because the mount has a `subPathExpr`");
        kafka.patch.warnings.push(format!("container {name}: {message}"));
    }
    let release = request.kafka_version.as_deref().and_then(|text| text.parse::<KafkaVersion>().ok());
    kafka.patch.warnings.extend(release.and_then(KafkaVersion::newer_release_warning));

    kafka_changes::add_probe_and_hook(&mut kafka, &AgentSettings::default(), grace);
    add_items(&mut kafka.patch, "volumes", agent_containers::attached_volumes(request));
    volume_lists::add(&mut kafka.patch, VOLUMES_WITHOUT_BACKUP, &[RUN_VOLUME]);
    add_items(&mut kafka.patch, "initContainers", vec![sidecar]);
    Ok(record_version(kafka.patch))
}

/// The name of a StatefulSet, or of a pod's owner. It is the cluster's name if there is no other.
fn owner_name(object: &Value) -> Option<&str> {
    match object.pointer("/spec/template") {
        Some(_) => object.pointer("/metadata/name").and_then(Value::as_str),
        None => ControllingOwner::of_pod(object, None).ok().map(|set| set.name),
    }
}

pub(crate) fn pool<'a>(set: &str, cluster: &'a Cluster) -> Result<&'a Pool, InjectionRefusal> {
    cluster.pools.iter().find(|pool| pool.stateful_set == set).ok_or_else(|| {
        let pools = cluster.pool_names();
        let message = format!(
            "StatefulSet {set} has no pool in the settings, which have pools for {pools} (pools[].statefulSet)"
        );
        InjectionRefusal::new(Reason::StatefulSetUnknown, message)
    })
}

/// Certificates and voters have names of the Service in the settings, so the StatefulSet needs the same Service.
fn check_service(set: ControllingOwner<'_>, pool: &Pool) -> Result<(), InjectionRefusal> {
    let (service, want) = (set.service.unwrap_or_default(), &pool.service);
    if service != want {
        let found = format!("StatefulSet {} has serviceName {}", set.name, quoted(service));
        let message =
            format!("{found}, but `service` in the settings is {want:?}, so the names of its pods would not resolve");
        return Err(InjectionRefusal::new(Reason::ServiceNameMismatch, message));
    }
    Ok(())
}

fn check_run_folder(cluster: &Cluster) -> Result<(), InjectionRefusal> {
    let run_folder = cluster.templates.run_folder.to_string();
    if run_folder.contains('{') {
        let message =
            format!("runFolder in the settings is {run_folder:?}, expected one path for all pods, without braces");
        return Err(InjectionRefusal::new(Reason::SettingsInvalid, message));
    }
    Ok(())
}

/// The pod has to allow each Secret: otherwise users who can write ConfigMaps could read any Secret of the namespace.
fn check_secrets(kafka: &KafkaContainer<'_>, cluster: &Cluster) -> Result<(), InjectionRefusal> {
    for certificate in cluster.certificates.values() {
        if let ConfiguredSource::Secret(secret) = &certificate.source
            && !annotation_lists(kafka.patch.pod, SECRETS_ANNOTATION, secret)
        {
            let (name, list) = (&certificate.name, SECRETS_ANNOTATION);
            let message = format!(
                "certificate {name}: the settings take it from the Secret {secret}, which the pod does not allow; add \
                 the annotation {list}: {secret}"
            );
            return Err(InjectionRefusal::new(Reason::SecretNotAllowed, message));
        }
    }
    Ok(())
}

/// Warns if the image's tag is another release than that of the settings. This is not a refusal: during an upgrade
/// the releases differ, and a pod that is deleted then has to be created again.
fn release_warning(kafka: &KafkaContainer<'_>, cluster: &Cluster) -> Option<String> {
    let (name, image, version) = (kafka.name, text(kafka.container, "image")?, cluster.kafka_version);
    let (major, minor) = kafka.image_release().filter(|found| *found != version.release)?;
    // No Kafka before 3 has KRaft for production, so such a tag of an unknown image is its owner's own number.
    if major < 3 && ImageProfile::of_image(image).is_none() {
        return None;
    }
    let found = format!("the image {image} has Kafka {major}.{minor}");
    let support = match format!("{major}.{minor}").parse::<KafkaVersion>() {
        Ok(release) if release.is_known() => "",
        Ok(_) => ", which is newer than the releases known to kraftlet",
        Err(_) => ", which kraftlet does not support (expected 3.7 or newer)",
    };
    Some(format!("container {name}: {found}{support}, but the settings have kafkaVersion {version}"))
}

/// Adds the label by which `kubectl kraftlet` finds pods. An existing one is kept, because a Service may select by it.
fn add_cluster_label(patch: &mut PodPatch<'_>, cluster: &str) -> Result<(), InjectionRefusal> {
    let label = CLUSTER_ANNOTATION;
    match patch.pod.pointer("/metadata/labels").and_then(|labels| text(labels, label)) {
        None => patch.set("/metadata/labels", label, json!(cluster)),
        Some(found) if found == cluster => {}
        Some(found) => {
            let want = format!("set it to {cluster:?}, the name of the cluster, or remove it");
            return Err(InjectionRefusal::new(
                Reason::LabelMismatch,
                format!("label {label} is {}; {want}", quoted(found)),
            ));
        }
    }
    Ok(())
}

/// Sets the fields of the pod as a whole.
fn set_pod_fields(patch: &mut PodPatch<'_>, user: PodUser, grace: u64) {
    let spec = patch.pod.get("spec").unwrap_or(&Value::Null);
    if spec.get("terminationGracePeriodSeconds").and_then(Value::as_u64) < Some(grace) {
        patch.set("/spec", "terminationGracePeriodSeconds", json!(grace));
    }
    // The default, true, is set before webhooks run. Kafka's image takes KAFKA_PORT=tcp://… for a property.
    if spec.get("enableServiceLinks") != Some(&Value::Bool(false)) {
        patch.set("/spec", "enableServiceLinks", json!(false));
    }

    let security = spec.get("securityContext").unwrap_or(&Value::Null);
    if security.get("fsGroup").is_none()
        && let PodUser::Fixed { group, .. } = user
    {
        patch.set("/spec/securityContext", "fsGroup", json!(group));
    }
    // By default, the kubelet changes the group of each file on the disks at each start.
    if security.get("fsGroupChangePolicy").is_none() {
        patch.set("/spec/securityContext", "fsGroupChangePolicy", json!("OnRootMismatch"));
    }
}

/// Adds volumes or containers to those of the pod. Items that were changed since an earlier injection are restored.
fn add_items(patch: &mut PodPatch<'_>, key: &str, items: Vec<Value>) {
    let mut all = list(patch.pod.get("spec"), key).to_vec();
    let mut missing = Vec::new();
    let mut repaired = Vec::new();
    for item in items {
        let name = text(&item, "name").unwrap_or_default().to_owned();
        let Some(found) = all.iter_mut().find(|one| text(one, "name") == Some(&name)) else {
            missing.push(item);
            continue;
        };
        let changed = if key != "volumes" {
            repair::restore_container(found, &item)
        } else if repair::contains_injected(found, &item) {
            Vec::new()
        } else {
            *found = item;
            vec!["source".to_owned()]
        };
        if !changed.is_empty() {
            let changed = changed.join(", ");
            repaired.push(format!("{key} {name}: {changed} was changed after the injection and has been restored"));
        }
    }

    all.extend(missing.iter().cloned());
    let is_reordered = key == "initContainers" && mesh::start_init_before_redirection(&mut all, INIT_CONTAINER);
    if repaired.is_empty() && !is_reordered {
        missing.into_iter().for_each(|item| patch.push("/spec", key, item));
    } else {
        patch.set("/spec", key, Value::Array(all));
        patch.warnings.extend(repaired);
    }
}

/// Records the injected version. If the pod has the injection of another version, the planned changes are discarded:
/// they may not work with its agent.
fn record_version(mut patch: PodPatch<'_>) -> InjectionPlan {
    match annotation(patch.pod, INJECTED_ANNOTATION) {
        None => patch.set("/metadata/annotations", INJECTED_ANNOTATION, json!(VERSION)),
        Some(version) if version != VERSION => patch = keep_other_version(patch.pod, version),
        Some(_) => {}
    }
    patch.warnings.extend(injection_request::unknown_annotation_warnings(patch.pod));
    InjectionPlan { operations: patch.operations, warnings: patch.warnings }
}

/// Restores only the field that every version needs.
fn keep_other_version<'a>(pod: &'a Value, version: &str) -> PodPatch<'a> {
    let mut patch = PodPatch::new(pod);
    let name = SIDECAR_CONTAINER;
    if has_named(list(pod.get("spec"), "initContainers"), name) {
        add_items(&mut patch, "initContainers", vec![json!({"name": name, "restartPolicy": "Always"})]);
    }
    let advice = format!("to use {VERSION}, first run kraftlet uninject with the version that was injected");
    patch.warnings.push(format!("kraftlet {version} was injected before and is kept; {advice}"));
    patch
}
