//! A StatefulSet as a pool: its roles, release and disks, or why it cannot be one.

use std::ffi::OsStr;
use std::path::Path;

use serde_json::{Value, json};

use crate::base::Reason;
use crate::base::reporting::quoted;
use crate::cluster::{ImageProfile, ProcessRoles};
use crate::inject;
use crate::kafka::KafkaVersion;
use crate::kubernetes::{IMAGE_PROFILE_ANNOTATION, annotation, list, object_name, text};
use crate::manifest::InjectionRefusal;
use crate::operations::conversion::disks::PodDisks;
use crate::operations::conversion::file_objects::{CONFIG_MAP, FileObjects, MissingSource};
use crate::operations::conversion::former_config::{FormerConfig, known_profile};
use crate::operations::conversion::properties::{FormerProperties, PropertyChoice};
use crate::operations::conversion::scripts::is_in_key;
use crate::operations::conversion::statements::{inputs_of_kafka, is_for_other_program};
use crate::operations::conversion::{script_steps, statements};

/// What the flags add to the manifests.
#[derive(Debug)]
pub(crate) struct ConversionOptions<'a> {
    pub name: Option<&'a str>,
    pub kafka_version: Option<KafkaVersion>,
    pub image_profile: Option<ImageProfile>,
    /// By the name of the StatefulSet.
    pub roles: &'a [(String, ProcessRoles)],
    /// The ports of the new listeners for clients.
    pub client_ports: Vec<u16>,
}

pub(super) struct FormerPool<'a> {
    pub set: &'a Value,
    pub pod: &'a Value,
    pub container: &'a Value,
    pub container_index: usize,
    pub objects: FileObjects<'a>,
    pub config: FormerConfig,
    pub properties: FormerProperties,
    pub profile: ImageProfile,
    /// Whether the image's name shows no profile.
    pub is_own_image: bool,
    pub release: KafkaVersion,
    pub roles: ProcessRoles,
    pub disks: PodDisks<'a>,
    /// The causes that let the conversion continue, so that its later checks can add theirs.
    pub refusal: Option<InjectionRefusal>,
}

pub(super) const NEW_MANIFESTS: &str = "start from the output of kraftlet new-cluster -o all";
const IF_NO_NODE: &str = "if it is not a Kafka node, leave it out of the file";

impl<'a> FormerPool<'a> {
    /// The refusal has all causes. `brokers` is their number in the whole cluster.
    pub(super) fn read(
        set: &'a Value,
        container_index: usize,
        config: FormerConfig,
        objects: FileObjects<'a>,
        brokers: u32,
        options: &ConversionOptions<'_>,
    ) -> Result<Self, InjectionRefusal> {
        let pod = set.pointer("/spec/template").unwrap_or(&Value::Null);
        let container = list(pod.get("spec"), "containers").get(container_index).unwrap_or(&Value::Null);
        let image = text(container, "image").unwrap_or_default();
        let kind = text(set, "kind").unwrap_or_default();
        let refusal =
            |reason, cause: String| InjectionRefusal::new(reason, format!("{kind} {}: {cause}", object_name(set)));

        let profile = profile(pod, image, &config, options);
        let release = release(image, profile, options).map_err(|cause| refusal(Reason::KafkaVersionUnknown, cause));
        let roles = roles(object_name(set), &config, options).map_err(|cause| refusal(Reason::ManifestInvalid, cause));
        let is_own_image = known_profile(image).is_none();
        let likely_roles = roles.clone().unwrap_or(ProcessRoles::Combined);

        let mut disks = PodDisks::find(set, container, profile);
        let choice = PropertyChoice {
            config: &config,
            profile,
            is_own_image,
            roles: likely_roles,
            brokers,
            disks: disks.as_ref(),
        };
        let properties = choice.resolve();
        let mut others = Vec::new();
        if let Some(disks) = &mut disks {
            let log_dirs = properties.log_dirs.as_deref().unwrap_or(profile.default_log_dir());
            disks.keep_dirs(log_dirs, properties.metadata_log_dir.as_deref());
            others.extend(unknown_disk_users(pod, &config, disks).map(|cause| refusal(Reason::ManifestInvalid, cause)));
        }

        let mut unreadable = [properties.causes.as_slice(), &config.unreadable].concat();
        let missing = objects.missing_sources(pod, container);
        for source in missing.iter().filter(|one| has_config(one, &config, profile, is_own_image)) {
            let MissingSource { kind, name, .. } = source;
            unreadable.push(format!(
                "{kind} {name} may contain Kafka's properties or start script, but is not in the file; add it, or \
                 remove its mount"
            ));
        }
        others.extend(unreadable.into_iter().map(|cause| refusal(Reason::PropertiesInvalid, cause)));
        if image.split([':', '@']).any(|part| part.ends_with("/kafka-native")) {
            let cause = format!("the image {} has neither a JVM nor Kafka's scripts; use apache/kafka", quoted(image));
            others.push(refusal(Reason::ImageUnknown, cause));
        }
        let other_causes = InjectionRefusal::join(others.into_iter().map(Some)).err();

        let disks = if let Some(count) =
            set.pointer("/spec/replicas").filter(|count| count.as_u64() == Some(0) || count.is_string())
        {
            let cause = format!(
                "it has {count} replicas; set replicas to an unquoted number above 0, or leave it out of the file"
            );
            Err(refusal(Reason::ManifestInvalid, cause))
        } else if kind == "StatefulSet" {
            let cause =
                "Kafka has no persistent disk; add volumeClaimTemplates, and mount the volume in Kafka's container";
            disks.ok_or_else(|| refusal(Reason::DiskEphemeral, cause.to_owned()))
        } else {
            let cause = format!("its pods have no ordinals; use a StatefulSet, or {NEW_MANIFESTS}; {IF_NO_NODE}");
            Err(refusal(Reason::ManifestInvalid, cause))
        };

        let causes = [roles.as_ref().err(), disks.as_ref().err(), release.as_ref().err()].map(Option::<&_>::cloned);
        if causes.iter().any(Option::is_some) {
            InjectionRefusal::join(causes.into_iter().chain([other_causes.clone(), inject::root_refusal(pod)]))?;
        }
        Ok(Self {
            set,
            pod,
            container,
            container_index,
            objects,
            config,
            properties,
            profile,
            is_own_image,
            release: release?,
            roles: roles?,
            disks: disks?,
            refusal: other_causes,
        })
    }

    pub(super) fn name(&self) -> &'a str {
        object_name(self.set)
    }

    pub(super) fn is(&self, object: &Value) -> bool {
        std::ptr::eq(self.set, object)
    }

    pub(super) fn labels(&self) -> &'a Value {
        self.pod.pointer("/metadata/labels").unwrap_or(&Value::Null)
    }

    pub(super) fn selector(&self) -> Value {
        self.set.pointer("/spec/selector").cloned().unwrap_or_else(|| json!({"matchLabels": self.labels()}))
    }

    /// The number of a port, which may be given by its name in Kafka's container.
    pub(super) fn port_number(&self, port: &Value) -> Option<u16> {
        let named = list(Some(self.container), "ports").iter().find(|one| one.get("name") == Some(port));
        named.map_or(Some(port), |one| one.get("containerPort"))?.as_u64()?.try_into().ok()
    }

    /// A number of the StatefulSet's `spec`.
    pub(super) fn number(&self, pointer: &str) -> Option<u32> {
        self.set.get("spec")?.pointer(pointer)?.as_u64()?.try_into().ok()
    }

    pub(super) fn replicas(&self) -> u32 {
        self.number("/replicas").unwrap_or(1)
    }
}

/// Such a container runs before `kraftlet-init`. What it spared, such as the former cluster id, is now different.
fn unknown_disk_users(pod: &Value, config: &FormerConfig, disks: &PodDisks<'_>) -> impl Iterator<Item = String> {
    let all = list(pod.get("spec"), "initContainers").iter().zip(&config.init_scripts);
    all.filter_map(|(container, scripts)| {
        let name = text(container, "name").unwrap_or_default();
        let stays = !scripts.formats_storage;
        // Without the container, the conversion would not see these properties.
        let advice = if scripts.property_files.is_empty() && statements::of_scripts(scripts).is_empty() {
            "Take it out of the input. Add it to the result"
        } else {
            "It also sets Kafka's properties, so keep it in the input, but without that mount. Add the mount to the result"
        };
        (stays && disks.is_writable_by(container) && !script_steps::is_harmless(scripts)).then(|| {
            format!(
                "the init container {name} may change files on Kafka's disk at each start. {advice} only if it deletes \
                 none of Kafka's files, although the cluster id is new"
            )
        })
    })
}

/// Whether an object is mounted where Kafka, its entry point or a script finds properties or another script. Most Secrets
/// have only keystores and passwords.
fn has_config(source: &MissingSource, config: &FormerConfig, profile: ImageProfile, is_own_image: bool) -> bool {
    let Some(mount) = source.paths.last() else { return false };
    let folders = [Some(profile.config_folder()), profile.mounted_config_folder()];
    let is_config = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        (name.contains(".properties") || name.ends_with(".sh")) && !is_for_other_program(&name, std::iter::empty())
    };
    let may_be_config = |path: &Path| {
        let is_other =
            ["yaml", "yml", "xml", "jar", "crt", "pem", "conf"].map(OsStr::new).map(Some).contains(&path.extension());
        is_config(path) || (source.kind == CONFIG_MAP && !is_other && !path.to_string_lossy().contains("log4j"))
    };
    let scripts = config.init_scripts.iter().chain([&config.scripts]);
    let mut named = scripts
        .clone()
        .flat_map(|scripts| scripts.words())
        .flat_map(|word| word.split(|char| !is_in_key(char) && char != '/'))
        .map(Path::new)
        .filter(|path| path.starts_with(mount));

    let is_for_other = |name: &str| is_for_other_program(name, std::iter::empty());
    let may_be_read_in_image = is_own_image
        && !config.scripts.starts_kafka()
        && !is_for_other(&source.name)
        && source.paths.iter().all(|path| may_be_config(path) && !is_for_other(&path.to_string_lossy()));

    folders.into_iter().flatten().map(Path::new).any(|folder| mount == folder || *mount == folder.join("kraft"))
        || may_be_read_in_image
        || scripts.flat_map(inputs_of_kafka).any(|input| Path::new(input).starts_with(mount))
        || source.paths.iter().any(|path| is_config(path))
        || named.any(may_be_config)
}

/// The output has a warning for each image that is not known.
fn profile(pod: &Value, image: &str, config: &FormerConfig, options: &ConversionOptions<'_>) -> ImageProfile {
    let annotated = annotation(pod, IMAGE_PROFILE_ANNOTATION).and_then(|name| name.parse().ok());
    let guessed = if config.uses_bitnami_names() { ImageProfile::Bitnami } else { ImageProfile::Apache };
    options.image_profile.or(annotated).or(known_profile(image)).unwrap_or(guessed)
}

fn release(image: &str, profile: ImageProfile, options: &ConversionOptions<'_>) -> Result<KafkaVersion, String> {
    let of_tag = profile.kafka_release(image);
    // The tags of a copied image may be its owner's own numbers.
    let is_tag_certain = known_profile(image).is_some();
    if let Some((major, minor)) = of_tag.filter(|release| *release < (3, 7))
        && (is_tag_certain || options.kafka_version.is_none())
    {
        let other_way =
            if is_tag_certain { "" } else { ", or pass --kafka-version if the tag is not the Kafka version" };
        let found = format!("the image {} has Kafka {major}.{minor}", quoted(image));
        return Err(format!("{found}; use an image with Kafka 3.7 or newer (Confluent 7.7){other_way}"));
    }

    let tagged = of_tag.and_then(|(major, minor)| {
        let release = format!("{major}.{minor}");
        let tag = image.split('@').next()?.rsplit(':').next()?.split('-').next()?;
        let with_patch = tag.parse().ok().filter(|version: &KafkaVersion| version.release == (major, minor));
        with_patch.or(release.parse().ok())
    });
    let unknown = || {
        format!(
            "the tag of the image {} does not identify a Kafka version; specify it with --kafka-version",
            quoted(image)
        )
    };
    options.kafka_version.or(tagged).ok_or_else(unknown)
}

/// A script may choose the roles by the ordinal. So all places that set them must agree.
pub(super) fn roles(
    name: &str,
    config: &FormerConfig,
    options: &ConversionOptions<'_>,
) -> Result<ProcessRoles, String> {
    if config.has("zookeeper.connect") && !config.has("process.roles") {
        return Err(format!("Kafka uses ZooKeeper, and kraftlet needs KRaft; migrate it first, or {NEW_MANIFESTS}"));
    }
    if let Some((_, roles)) = options.roles.iter().rfind(|(named, _)| named == name) {
        return Ok(*roles);
    }

    let mut found =
        Vec::from_iter(config.values("process.roles").map(|one| ProcessRoles::of_list(one.value.as_deref()?)));
    found.dedup();
    if let [Some(roles)] = found.as_slice() {
        return Ok(*roles);
    }
    Err(format!(
        "the manifests do not set process.roles to a single, literal value; pass --roles \
         {name}=broker,controller, or {name}=broker or {name}=controller; {IF_NO_NODE}"
    ))
}
