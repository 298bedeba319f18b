//! Builds the `server.properties` of a node, and runs all checks on it.
//!
//! `init` and `explain` have all inputs of their pod. `inject` and the webhook run the same checks on those that they
//! see.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::base::{Finding, HasReason, Reason, Severity};
use crate::cluster::dead_lines::{DeadLine, dead_lines_of_node};
use crate::cluster::derived_properties::RenderContext;
use crate::cluster::listener_settings::SaslMechanism;
use crate::cluster::model::Cluster;
use crate::cluster::pool::Pool;
use crate::cluster::property_check::{PropertyCheck, UnseenInputs, property_refusal, property_warning};
use crate::cluster::property_keys::AUTHORIZER_KEY;
use crate::cluster::property_line::PropertyLine;
use crate::cluster::server_properties::ServerProperties;
use crate::cluster::template::TemplateError;
use crate::cluster::{
    access_rules, derived_properties, kafka_rules, plain_handler, plugin_clients, principal_mapping, property_readers,
    security_rules, server_properties, token_rules, topology_rules, value_rules,
};
use crate::kafka;

#[derive(Debug)]
pub struct CheckedProperties {
    pub properties: ServerProperties,
    pub findings: Vec<Finding>,
}

/// Begins each warning about an input that `init` refuses.
pub(crate) const INIT_WILL_REFUSE: &str = "init will refuse: ";

/// `user_lines` have increasing precedence.
pub fn node_properties(
    cluster: &Cluster,
    context: &RenderContext<'_>,
    user_lines: Vec<PropertyLine>,
    unseen: UnseenInputs,
) -> Result<CheckedProperties, TemplateError> {
    let (node, version) = (context.node, cluster.kafka_version);
    let access_warnings =
        if node.pool.roles.is_broker() { access_rules::access_warnings(cluster, &user_lines) } else { Vec::new() };
    let properties = merged_properties(cluster, context, user_lines)?;
    let mut check = PropertyCheck::new(cluster, node.pool.roles, &properties, unseen);
    let mut violations = kafka_rules::rule_violations(&properties.lines, node.pool.roles, version);
    violations.extend(kafka_rules::rejected_properties(&properties.lines, version, cluster.strict_properties));
    check.findings.extend(violations.iter().map(|message| property_refusal(message)));
    value_rules::check_values(&mut check);
    security_rules::check_security(&mut check);
    // A newer release may accept what the known ones reject.
    if !version.is_known() {
        check.findings.iter_mut().for_each(|finding| finding.severity = Severity::Warning);
    }
    token_rules::check_tokens(&mut check);
    security_rules::check_authorizer(&mut check);
    topology_rules::check_replication(&mut check);
    let mut findings = check.findings;
    findings.extend(access_warnings);
    findings
        .extend(properties.hidden_lines().iter().map(|message| property_warning(Reason::PropertiesUnused, message)));
    let violations = principal_mapping::mapping_violations(cluster, node, &properties.lines);
    findings.extend(violations.iter().map(|message| property_refusal(message)));
    findings.extend(topology_rules::settings_findings(cluster, node.namespace.as_deref()));
    let mut known = BTreeSet::new();
    findings.retain(|finding| known.insert(finding.message.clone()));
    Ok(CheckedProperties { properties, findings })
}

/// What `init` would report in the first pod of a pool. `variable_lines` are the properties from its variables.
pub fn pool_warnings(
    cluster: &Cluster,
    pool: &Pool,
    namespace: &str,
    variable_lines: Vec<PropertyLine>,
    unseen: UnseenInputs,
) -> Vec<String> {
    let checked = match check_pool(cluster, pool, namespace, variable_lines, unseen) {
        Some(Ok(checked)) => checked,
        Some(Err(error)) => return vec![format!("{INIT_WILL_REFUSE}{error} [{}]", error.reason())],
        None => return Vec::new(),
    };
    let render = |finding: &Finding| {
        if finding.is_refusal() {
            format!("{INIT_WILL_REFUSE}{}", finding.with_reason())
        } else {
            finding.with_reason()
        }
    };
    let mut warnings: Vec<String> = checked.findings.iter().map(render).collect();
    warnings.extend(property_readers::misplaced_properties(cluster, &[]).iter().map(render));
    let dead = dead_lines_of_node(cluster, pool, &checked.properties);
    warnings.extend(dead.iter().map(new_cluster_warning));

    // With `strictProperties`, most ignored keys are among the refusals.
    let reported = checked.findings.iter().map(|finding| &finding.message);
    let reported = BTreeSet::from_iter(reported.chain(dead.iter().map(|dead| &dead.message)));
    for ignored in kafka_rules::ignored_findings(&checked.properties.lines, cluster.kafka_version) {
        if ignored.severity == Severity::Warning && !reported.contains(&ignored.message) {
            warnings.push(ignored.message);
        }
    }

    // The callers drop the last of many.
    warnings.sort_by_key(|warning| !warning.starts_with(INIT_WILL_REFUSE));
    warnings
}

pub(crate) fn new_cluster_warning(dead: &DeadLine) -> String {
    format!("{INIT_WILL_REFUSE}in a new cluster, {}", dead.message)
}

/// Why `init` would refuse the first pod of a pool, or close a login, unless one of its files has another line. A login
/// that the pool did not have `before` may stay closed.
pub(crate) fn pool_refusals(
    cluster: &Cluster,
    before: &Cluster,
    pool: &Pool,
    namespace: &str,
    variable_lines: Vec<PropertyLine>,
) -> Vec<String> {
    let refuse = |message: &str| format!("init would refuse the next pod: {message}");
    let is_new = |name: &str| {
        let port = cluster.listener(name).map(|listener| listener.port);
        let mut earlier = before.listeners.iter().filter(|one| one.name == name || Some(one.port) == port);
        let had_tokens = earlier.any(|one| one.sasl_mechanisms.contains(&SaslMechanism::OauthBearer));
        !had_tokens || before.pool(&pool.stateful_set).is_none()
    };
    match check_pool(cluster, pool, namespace, variable_lines, UnseenInputs::Properties) {
        Some(Ok(checked)) => {
            let refusals = checked.findings.iter().filter(|one| one.is_refusal()).map(|one| refuse(&one.message));
            refusals.chain(token_rules::token_defects(cluster.kafka_version, &checked.properties, is_new)).collect()
        }
        Some(Err(error)) => vec![refuse(&error.to_string())],
        None => Vec::new(),
    }
}

/// Only the defects of its listeners for OAuth.
pub(crate) fn pool_token_defects(
    cluster: &Cluster,
    pool: &Pool,
    namespace: &str,
    variable_lines: Vec<PropertyLine>,
) -> Vec<String> {
    let checked = check_pool(cluster, pool, namespace, variable_lines, UnseenInputs::Properties).and_then(Result::ok);
    checked.map_or_else(Vec::new, |checked| {
        token_rules::token_defects(cluster.kafka_version, &checked.properties, |_| false)
    })
}

/// `None` if the pool has no node.
fn check_pool(
    cluster: &Cluster,
    pool: &Pool,
    namespace: &str,
    variable_lines: Vec<PropertyLine>,
    unseen: UnseenInputs,
) -> Option<Result<CheckedProperties, TemplateError>> {
    let mut lines = server_properties::properties_from_settings(&cluster.properties, pool.roles);
    lines.extend(variable_lines);

    let node = cluster.first_node(pool, namespace)?;
    let run_folder = cluster.templates.run_folder.to_string();
    let context = RenderContext { node: &node, run_folder: Path::new(&run_folder), store_passwords: &BTreeMap::new() };
    Some(node_properties(cluster, &context, lines, unseen))
}

fn merged_properties(
    cluster: &Cluster,
    context: &RenderContext<'_>,
    mut user_lines: Vec<PropertyLine>,
) -> Result<ServerProperties, TemplateError> {
    // Kafka trims the values of its own keys (ConfigDef.parseType), except where it creates config providers.
    for line in &mut user_lines {
        if kafka::config_key(cluster.kafka_version, &line.key).is_some() || line.key.starts_with("config.providers") {
            line.value.truncate(line.value.trim_ascii_end().len());
        }
    }
    let mut lines = derived_properties::derived_lines(cluster, context)?;
    if user_lines.iter().any(|line| line.key == AUTHORIZER_KEY) {
        lines.retain(|line| line.key != AUTHORIZER_KEY);
    }
    let super_users = derived_properties::super_users(cluster);
    lines.extend(principal_mapping::mapping_lines(cluster, context.node, &super_users, &user_lines));
    lines.extend(derived_properties::session_lines(cluster, context.node, &user_lines));
    lines.extend(plugin_clients::tiered_storage_lines(cluster, context, &user_lines));
    let all = [lines.as_slice(), &user_lines].concat();
    lines.extend(token_rules::default_lines(cluster, &all));
    lines.extend(plain_handler::default_lines(cluster, context.node, &all));
    Ok(server_properties::merge_properties(context.run_folder, lines, user_lines))
}
