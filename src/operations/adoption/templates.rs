//! Finds the template of the settings that gives each node its present value, such as `{30000+ordinal}`.

use crate::cluster::{Template, TemplateError, TemplateVariable};
use crate::operations::adoption::running::RunningNode;

/// A template for these values of the nodes; `None` if there are no values, or if they follow no rule.
pub(crate) fn common_template(values: &[(&RunningNode, String)]) -> Option<String> {
    let (node, value) = values.first()?;
    let fits = |candidate: &String| {
        let Ok(template) = candidate.parse::<Template>() else { return false };
        values.iter().all(|(node, value)| render(&template, node).is_ok_and(|rendered| rendered == *value))
    };
    candidates(node, value).into_iter().find(fits)
}

/// Like [`common_template`], else the value of the first node. The comparison then reports the other nodes.
pub(crate) fn nearest_template(values: &[(&RunningNode, String)]) -> Option<String> {
    common_template(values).or_else(|| Some(values.first()?.1.clone()))
}

/// The templates that may give `value` on `node`, the most likely first.
fn candidates(node: &RunningNode, value: &str) -> Vec<String> {
    let facts = &node.facts;
    let pod = facts.name.to_string();
    let mut candidates = Vec::new();
    if value.contains(&pod) {
        candidates.push(value.replace(&format!("{pod}.{}", node.service), "{pod}.{service}").replace(&pod, "{pod}"));
        candidates.push(value.replace(&pod, "{pod}"));
    }
    if facts.ip.is_some_and(|ip| ip.to_string() == value) {
        candidates.push("{podIp}".to_owned());
    }
    if facts.node_name.as_deref() == Some(value) {
        candidates.push("{nodeName}".to_owned());
    }
    candidates.push(value.to_owned());
    // Any number in the value may count the nodes.
    let mut rest = value;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let (before, from_number) = value.split_at(value.len() - rest.len() + start);
        rest = from_number.trim_start_matches(|c: char| c.is_ascii_digit());
        let Some(Ok(number)) = from_number.strip_suffix(rest).map(str::parse::<i64>) else { continue };
        let counters = [("ordinal", i64::from(facts.name.ordinal())), ("nodeId", node.node_id())];
        let offsets = counters.map(|(name, counter)| (name, number - counter));
        let exact = offsets.iter().filter(|(_, offset)| *offset == 0).map(|(name, _)| (*name).to_owned());
        let sums = offsets.iter().filter(|(_, offset)| *offset > 0).map(|(name, offset)| format!("{offset}+{name}"));
        candidates.extend(exact.chain(sums).map(|expression| format!("{before}{{{expression}}}{rest}")));
    }
    candidates
}

fn render(template: &Template, node: &RunningNode) -> Result<String, TemplateError> {
    let facts = &node.facts;
    template.render(facts.name.ordinal().into(), node.node_id(), |variable| {
        let value = match variable {
            TemplateVariable::Pod => Some(facts.name.to_string()),
            TemplateVariable::Service => Some(node.service.clone()),
            TemplateVariable::PodIp => facts.ip.map(|ip| ip.to_string()),
            TemplateVariable::HostIp => facts.host_ip.map(|ip| ip.to_string()),
            TemplateVariable::NodeName => facts.node_name.clone(),
            TemplateVariable::StatefulSet
            | TemplateVariable::Namespace
            | TemplateVariable::ClusterDomain
            | TemplateVariable::Name => None,
        };
        value.ok_or_else(|| TemplateError::MissingValue(template.to_string(), "a value of the pod"))
    })
}
