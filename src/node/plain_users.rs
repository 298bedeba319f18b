//! Removes SASL/PLAIN users whose password is a placeholder or refers to nothing, so that its text admits no client.
//!
//! This file does I/O.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::base::{Finding, Reason};
use crate::cluster::{Cluster, PropertyLine, ServerProperties, property_warning};
use crate::{cluster, kafka};

/// Returns a warning for each removed user. `lines` have increasing precedence. With `has_unseen_providers`, Kafka's
/// command declares config providers.
pub(super) fn omit_users_without_password(
    cluster: &Cluster,
    lines: &mut [PropertyLine],
    has_unseen_providers: bool,
) -> Vec<Finding> {
    let properties = ServerProperties::of_user(lines.to_vec());
    let values = properties.values();
    let may_have_provider = |name: &str| has_unseen_providers || cluster::has_provider(&values, name);

    let mut warnings = Vec::new();
    for line in lines {
        if values.get(line.key.as_str()) != Some(&line.value.as_str()) {
            continue;
        }

        let mut value = line.value.clone();
        for password in cluster::referenced_passwords(&line.key, &line.value).into_iter().rev() {
            let cause = if password.references.iter().any(|(provider, place)| is_absent(&properties, provider, place)) {
                "missing"
            } else if cluster::is_placeholder(password.text, may_have_provider)
                && !cluster::is_login_of_cluster(cluster, &line.key, &line.value, password.user)
            {
                "a placeholder that nothing has replaced"
            } else {
                continue;
            };
            value.replace_range(password.span, "");
            let message = format!("{}: user {} is omitted, because its password is {cause}", line.key, password.user);
            warnings.push(property_warning(Reason::PasswordIsReference, &message));
        }
        line.value = value;
    }
    warnings
}

/// False if it cannot be known here: Kafka's container may have other mounts, variables and permissions.
fn is_absent(properties: &ServerProperties, provider: &str, place: &str) -> bool {
    let Some(class) = properties.line_in_use(&format!("config.providers.{provider}.class")) else { return false };
    let Some((path, key)) = place.split_once(':') else { return false };
    match class.value.trim().strip_prefix("org.apache.kafka.common.config.provider.") {
        Some("DirectoryConfigProvider") => folder_lacks(Path::new(path), key),
        Some("FileConfigProvider") => file_lacks(Path::new(path), key),
        _ => false,
    }
}

fn folder_lacks(folder: &Path, key: &str) -> bool {
    let (Ok(metadata), Ok(entries)) = (folder.metadata(), fs::read_dir(folder)) else { return false };

    // If its files are mounted one by one (`subPath`), Kafka may have more of them.
    let is_one_mount = entries.flatten().all(|entry| entry.metadata().is_ok_and(|file| file.dev() == metadata.dev()));
    is_one_mount && matches!(folder.join(key).try_exists(), Ok(false))
}

fn file_lacks(file: &Path, key: &str) -> bool {
    let pairs = cluster::read_file(file).and_then(|bytes| kafka::parse_properties(&bytes));
    pairs.is_ok_and(|pairs| pairs.iter().all(|(found, _)| found != key))
}
