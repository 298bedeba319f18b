//! What a node takes from a file with manifests, in place of its mounted settings and its variables.

use std::collections::BTreeMap;

use crate::cluster;
use crate::cluster::ImageProfile;
use crate::kubernetes::{object_name, text};
use crate::manifest::document::ManifestDocument;
use crate::manifest::kafka_container::KafkaContainer;
use crate::manifest::stored_settings;
use crate::manifest::stored_settings::SettingsResult;

/// The settings in each ConfigMap of a file that has the key for them.
pub fn settings_in(file_name: &str, file: &str) -> Vec<SettingsResult> {
    let mut settings = Vec::new();
    for document in ManifestDocument::read_all(file_name, file) {
        let objects =
            document.objects().into_iter().filter(|object| stored_settings::settings_text(object.value).is_some());
        settings.extend(objects.map(|object| document.settings(object.value)));
    }
    settings
}

/// The text of the settings in the first ConfigMap of a file that has the key for them.
pub fn settings_text_in(file: &str) -> Option<String> {
    let documents = ManifestDocument::read_all("", file);
    let mut objects = documents.iter().flat_map(ManifestDocument::objects);
    objects.find_map(|object| stored_settings::settings_text(object.value)).map(str::to_owned)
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
