//! The argument file of the JVM with the addresses for OAuth.
//!
//! Kafka 4 does not start with an address of keys or of a token endpoint that a system property does not list
//! (`ConfigurationUtils.validateUrl`). The file comes after `KAFKA_OPTS`, so its list replaces one of the user.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{ALLOWED_URLS_OPTION, JWKS_KEY, ServerProperties};
use crate::node::references::ReferenceResolver;

const URL_KEYS: [&str; 2] = [JWKS_KEY, "sasl.oauthbearer.token.endpoint.url"];

/// The content of the file, with one argument in each line.
pub(super) fn jvm_arguments(properties: &ServerProperties, environment: &BTreeMap<String, String>) -> String {
    let values = properties.values();
    let resolver = ReferenceResolver { properties: &values, environment, has_all_variables: true };
    let of_urls = values.iter().filter(|(key, url)| URL_KEYS.iter().any(|end| key.ends_with(end)) && !url.is_empty());
    // The kubelet may have expanded a `$(NAME)` only for Kafka.
    let urls = Vec::from_iter(of_urls.map(|(_, url)| resolver.resolved(url).filter(|url| !url.contains("$("))));

    let words = environment.values().flat_map(|value| value.split(ALLOWED_URLS_OPTION).skip(1));
    let lists = words.filter_map(|after| after.trim_start_matches(['"', '\'']).split([' ', '\n', '"', '\'']).next());
    let of_user = Vec::from_iter(lists.flat_map(|list| list.split(',')));

    // An address that only Kafka can resolve must be in the user's list. If that cannot be read here, it stays in force.
    let sees_own_list = !of_user.is_empty() && !of_user.concat().contains('$');
    let mut arguments = extra_arguments(environment);
    if !urls.is_empty() && (sees_own_list || urls.iter().all(Option::is_some)) {
        let all = BTreeSet::from_iter(urls.iter().flatten().map(|url| url.trim()).chain(of_user));
        arguments.push(format!("{ALLOWED_URLS_OPTION}{}", Vec::from_iter(all).join(",")));
    }
    arguments.iter().map(|argument| format!("\"{}\"\n", argument.replace('\\', r"\\").replace('"', "\\\""))).collect()
}

/// The options of the JVM in an `EXTRA_ARGS` from `envFrom`, which the injected variable hides. The first arguments are for
/// kafka-run-class.sh.
fn extra_arguments(environment: &BTreeMap<String, String>) -> Vec<String> {
    let words = Vec::from_iter(environment.get("EXTRA_ARGS").into_iter().flat_map(|value| value.split_whitespace()));
    let mut rest = words.as_slice();
    while let ["-name", _, after @ ..] | ["-loggc" | "-daemon", after @ ..] = rest {
        rest = after;
    }
    rest.iter().filter(|word| !word.starts_with('@')).map(|word| (*word).to_owned()).collect()
}
