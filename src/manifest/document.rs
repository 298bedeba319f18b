//! A document of a file with manifests: its objects, and the settings in them.

use std::fmt::Display;
use std::sync::Arc;

use serde_json::Value;

use crate::base::yaml::{KubectlValue, ManifestError, ManifestText};
use crate::base::{Reason, yaml};
use crate::cluster;
use crate::kubernetes::{POD_ANNOTATIONS, REVISION_ANNOTATION, annotation, text};
use crate::manifest::refusal::InjectionRefusal;
use crate::manifest::stored_settings::SettingsResult;
use crate::manifest::{objects, stored_settings};

pub(crate) struct ManifestDocument<'a> {
    pub file_name: &'a str,
    pub source: ManifestText,
    objects: Vec<(String, Value)>,
}

/// An object in a document, and the JSON pointer to it: a `List` has several.
pub(crate) struct ManifestObject<'a> {
    pub root: &'a str,
    pub value: &'a Value,
}

impl<'a> ManifestDocument<'a> {
    pub(crate) fn read_all(file_name: &'a str, file: &str) -> Vec<Self> {
        let document = |source: ManifestText| {
            let objects = source.content.iter().flat_map(|read| objects::objects_in(&read.value)).collect();
            Self { file_name, source, objects }
        };
        yaml::read_manifests(file).into_iter().map(document).collect()
    }

    pub(crate) fn objects(&self) -> Vec<ManifestObject<'_>> {
        self.objects.iter().map(|(root, value)| ManifestObject { root, value }).collect()
    }

    /// The value as it is written, with the fields that are null.
    pub(crate) fn value(&self) -> &Value {
        self.source.content.as_ref().map_or(&Value::Null, |read| &read.value)
    }

    /// The error if the document cannot be read, and its text contains `word`.
    pub(crate) fn error_if_it_mentions(&self, word: &str) -> Option<&ManifestError> {
        self.source.content.as_ref().err().filter(|_| self.source.text.contains(word))
    }

    /// The warnings about the text. A document that is not YAML is kept unless it is for kraftlet, because kubectl
    /// accepts some texts that the specification of YAML does not.
    pub(crate) fn check_text(&self) -> Result<Vec<String>, InjectionRefusal> {
        let has_annotation = || POD_ANNOTATIONS.iter().any(|name| self.source.text.contains(name));
        match &self.source.content {
            Ok(KubectlValue { warnings, .. }) => Ok(warnings.clone()),
            Err(error @ ManifestError::Syntax { .. }) if !has_annotation() => {
                Ok(vec![format!("{error}; the document is printed unchanged")])
            }
            Err(error) => Err(InjectionRefusal::new(Reason::ManifestInvalid, error.to_string())),
        }
    }

    /// The settings in a ConfigMap of this document. Findings in a literal block have their position in the file, unless
    /// the chart has written it.
    pub(crate) fn settings(&self, config_map: &Value) -> SettingsResult {
        let block_start = |yaml: &str| self.source.content.as_ref().ok()?.literal_blocks.get(yaml).copied();
        let block = stored_settings::settings_text(config_map).and_then(|yaml| Some((yaml, block_start(yaml)?)));
        let (Some((yaml, start)), None) = (block, annotation(config_map, REVISION_ANNOTATION)) else {
            return stored_settings::parse_settings(config_map);
        };
        cluster::parse_settings(self.file_name, yaml.as_bytes()).map(Arc::new).map_err(|mut error| {
            for finding in &mut error.findings {
                finding.position.line += start.line.saturating_sub(1);
                finding.position.column += start.column - 1;
            }
            InjectionRefusal::new(Reason::SettingsInvalid, error.without_snippets())
        })
    }
}

impl ManifestObject<'_> {
    /// The message, after the kind and the name of this object, unless it begins with them.
    pub(crate) fn about(&self, message: impl Display) -> String {
        let name = self.value.pointer("/metadata/name").and_then(Value::as_str).unwrap_or("without a name");
        let object = format!("{} {name}", text(self.value, "kind").unwrap_or("object"));
        let message = message.to_string();
        if message.starts_with(&format!("{object} ")) { message } else { format!("{object}: {message}") }
    }

    pub(crate) fn refusal(&self, reason: Reason, message: impl Display) -> InjectionRefusal {
        InjectionRefusal::new(reason, self.about(message))
    }

    pub(crate) fn not_editable(&self) -> InjectionRefusal {
        self.refusal(Reason::ManifestInvalid, "it cannot be edited in its current form: format it as kubectl prints it")
    }
}
