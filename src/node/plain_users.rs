//! Removes SASL/PLAIN users whose password is a placeholder or refers to nothing, so that its text admits no client.

use std::collections::BTreeMap;

use crate::base::{Finding, Reason};
use crate::cluster;
use crate::cluster::{Cluster, PropertyLine, ServerProperties, property_warning};
use crate::kubernetes::OWN_PROVIDERS_VARIABLE;
use crate::node::references::{ReferenceResolver, ReferenceTarget};

/// Returns a warning for each removed user, and for a user of the nodes without a password. `lines` have increasing
/// precedence.
pub(super) fn omit_users_without_password(
    cluster: &Cluster,
    lines: &mut [PropertyLine],
    environment: &BTreeMap<String, String>,
) -> Vec<Finding> {
    let properties = ServerProperties::of_user(lines.to_vec());
    let values = properties.values();
    let has_unseen_providers = environment.contains_key(OWN_PROVIDERS_VARIABLE);
    let may_have_provider = |name: &str| has_unseen_providers || cluster::has_provider(&values, name);
    let resolver =
        ReferenceResolver { properties: &values, environment, has_all_variables: cluster.init_needs_all_variables() };
    let is_missing =
        |(provider, place): &(&str, &str)| matches!(resolver.resolve(provider, place), ReferenceTarget::Missing);

    let mut warnings = Vec::new();
    for line in lines {
        if values.get(line.key.as_str()) != Some(&line.value.as_str()) {
            continue;
        }

        if line.key.ends_with("plain.sasl.jaas.config") {
            line.value = with_provided_placeholders(line, &resolver, may_have_provider);
        }
        let mut value = line.value.clone();
        for password in cluster::referenced_passwords(&line.key, &line.value).into_iter().rev() {
            let is_placeholder = cluster::is_placeholder(password.text, may_have_provider);
            let cause = if is_placeholder {
                if cluster::is_login_of_cluster(cluster, &line.key, &line.value, &password) {
                    continue;
                }
                "a placeholder that was not replaced"
            } else if password.references.iter().any(is_missing) {
                if cluster::is_login_of_nodes(cluster, &line.key, &line.value, &password) {
                    warnings.push(cluster::placeholder_finding(&line.key, password.user));
                    continue;
                }
                "missing"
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

/// Resolves each reference that supplies a placeholder, as a password or in a whole JAAS line. All others stay.
fn with_provided_placeholders(
    line: &PropertyLine,
    resolver: &ReferenceResolver<'_>,
    has_provider: impl Fn(&str) -> bool,
) -> String {
    let is_placeholder = |text: &str| cluster::is_placeholder(text, &has_provider);
    let mut value = line.value.clone();
    for (provider, place) in cluster::references_in(&line.value) {
        let ReferenceTarget::Value(found) = resolver.resolve(provider, place) else { continue };
        let passwords = cluster::referenced_passwords(&line.key, &found);
        if is_placeholder(&found) || passwords.iter().any(|password| is_placeholder(password.text)) {
            value = value.replace(&format!("${{{provider}:{place}}}"), &found);
        }
    }
    value
}
