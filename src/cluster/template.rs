//! Names with variables: `{pod}.{service}.{namespace}.svc.{clusterDomain}`, `{30000+ordinal}`.
//!
//! What differs between the nodes is written once in the settings as a template, and rendered for each node.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::base::{ErrorClass, HasReason, NamedEnum, Reason, ReportedError, check_size, named_enum};
use crate::kubernetes::HOST_IP_VARIABLE;

/// A text with expressions in braces. It is parsed once; [`Template::render`] then fails only if a value is missing.
/// Each listener has a copy of the cluster's host template, so the text is shared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    source: Arc<str>,
    parts: Arc<[TemplatePart]>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// `{podIp}`, `{hostIp}` or `{nodeName}` of a peer, or without the downward API. The second value is the missing variable.
    #[error("template {0:?} needs {1}, which is available only in the pod itself, and only if the variable is \
             set{way_out}", way_out = way_out(.1))]
    MissingValue(String, &'static str),
    #[error(transparent)]
    Invalid(#[from] ReportedError),
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum TemplatePart {
    Text(String),
    Variable(TemplateVariable),
    /// A sum of products: `30000+ordinal*10` is `[[30000], [ordinal, 10]]`.
    Sum(Vec<Vec<TemplateFactor>>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TemplateVariable {
    Pod,
    StatefulSet,
    Namespace,
    Service,
    ClusterDomain,
    /// The name of the cluster.
    Name,
    /// Known for this pod only, as the next two.
    PodIp,
    HostIp,
    NodeName,
}

named_enum!(TemplateVariable: Pod = "pod", StatefulSet = "statefulSet", Namespace = "namespace", Service = "service",
    ClusterDomain = "clusterDomain", Name = "name", PodIp = "podIp", HostIp = "hostIp", NodeName = "nodeName");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TemplateFactor {
    Number(i64),
    Ordinal,
    NodeId,
}

/// A DNS name has at most 253 bytes, and mount paths are shorter.
const MAX_BYTES: usize = 1024;

/// For variables and numbers; `{30000+ordinal*10}` has three. In memory each takes fifty times the size of its text.
const MAX_TERMS: usize = 12;

impl TemplateError {
    fn new(message: String) -> Self {
        Self::Invalid(ReportedError::new(Reason::TemplateInvalid, message))
    }
}

/// The injection sets this variable only for settings that need it.
fn way_out(variable: &str) -> &'static str {
    if variable == HOST_IP_VARIABLE { "; run kraftlet inject again if you use it, and delete the pod" } else { "" }
}

impl HasReason for TemplateError {
    fn reason(&self) -> Reason {
        match self {
            Self::MissingValue(..) => Reason::TemplateInvalid,
            Self::Invalid(error) => error.reason(),
        }
    }

    fn class(&self) -> ErrorClass {
        ErrorClass::BadInput
    }
}

impl Template {
    pub fn error(&self, problem: &str) -> TemplateError {
        TemplateError::new(format!("template {:?} {problem}", self.source))
    }

    pub(crate) fn has(&self, variable: TemplateVariable) -> bool {
        self.parts.contains(&TemplatePart::Variable(variable))
    }

    /// The text for the pod with this ordinal and node id. `value` returns the values of all other variables.
    pub fn render(
        &self,
        ordinal: i64,
        node_id: i64,
        value: impl Fn(TemplateVariable) -> Result<String, TemplateError>,
    ) -> Result<String, TemplateError> {
        let too_large = || TemplateError::new(format!("template {:?}: the number is too large", self.source));
        let mut text = String::new();
        for part in &*self.parts {
            match part {
                TemplatePart::Text(fixed) => text.push_str(fixed),
                TemplatePart::Variable(variable) => text.push_str(&value(*variable)?),
                TemplatePart::Sum(terms) => {
                    text.push_str(&evaluate_sum(terms, ordinal, node_id).ok_or_else(too_large)?.to_string());
                }
            }
        }
        Ok(text)
    }
}

fn evaluate_sum(terms: &[Vec<TemplateFactor>], ordinal: i64, node_id: i64) -> Option<i64> {
    let value = |factor: &TemplateFactor| match factor {
        TemplateFactor::Number(number) => *number,
        TemplateFactor::Ordinal => ordinal,
        TemplateFactor::NodeId => node_id,
    };
    terms.iter().try_fold(0_i64, |sum, term| sum.checked_add(term.iter().map(value).try_fold(1, i64::checked_mul)?))
}

fn parse_expression(text: &str) -> Result<TemplatePart, String> {
    let text = text.trim();
    if text.is_empty() {
        return Err("the braces are empty".to_owned());
    }
    if let Some(variable) = TemplateVariable::from_name(text) {
        return Ok(TemplatePart::Variable(variable));
    }
    // A difference is a sum with a negative term, so "a-b" is read as "a+-1*b".
    let signed = text.replace('-', "+-");
    let terms = signed.strip_prefix('+').unwrap_or(&signed).split('+').map(parse_product);
    terms.collect::<Result<_, _>>().map(TemplatePart::Sum)
}

fn parse_product(term: &str) -> Result<Vec<TemplateFactor>, String> {
    let (sign, term) = match term.trim().strip_prefix('-') {
        Some(rest) => (Some(TemplateFactor::Number(-1)), rest),
        None => (None, term),
    };
    let factors = term.split('*').map(|factor| match factor.trim() {
        "ordinal" => Ok(TemplateFactor::Ordinal),
        "nodeId" => Ok(TemplateFactor::NodeId),
        digits if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) => {
            digits.parse().map(TemplateFactor::Number).map_err(|_| format!("{digits} is too large"))
        }
        other => Err(format!(
            "unknown variable {other:?}, expected pod, statefulSet, ordinal, nodeId, namespace, service, \
             clusterDomain, name, podIp, hostIp or nodeName, or a calculation with ordinal and nodeId"
        )),
    });
    sign.into_iter().map(Ok).chain(factors).collect()
}

impl FromStr for Template {
    type Err = TemplateError;

    fn from_str(source: &str) -> Result<Self, TemplateError> {
        check_size("template", source.as_bytes(), MAX_BYTES, Reason::TemplateInvalid)?;
        let malformed = |why: String| TemplateError::new(format!("template {source:?}: {why}"));
        let mut parts = Vec::new();
        let mut rest = source;
        while let Some((text, after)) = rest.split_once('{') {
            let (inside, behind) = after.split_once('}').ok_or_else(|| malformed("'{' is never closed".to_owned()))?;
            parts.push(TemplatePart::Text(text.to_owned()));
            parts.push(parse_expression(inside).map_err(malformed)?);
            rest = behind;
        }
        parts.push(TemplatePart::Text(rest.to_owned()));
        let terms = parts.iter().map(|part| match part {
            TemplatePart::Text(_) => 0,
            TemplatePart::Variable(_) => 1,
            TemplatePart::Sum(terms) => terms.iter().map(Vec::len).sum(),
        });
        let terms: usize = terms.sum();
        if terms > MAX_TERMS {
            return Err(malformed(format!("{terms} numbers and variables in braces, expected at most {MAX_TERMS}")));
        }
        if parts.iter().any(|part| matches!(part, TemplatePart::Text(text) if text.contains('}'))) {
            return Err(malformed("'}' has no matching '{'".to_owned()));
        }
        Ok(Self { source: source.into(), parts: parts.into() })
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(template: &str) -> Result<String, TemplateError> {
        template.parse::<Template>()?.render(2, 1002, |variable| Ok(format!("<{variable}>")))
    }

    #[test]
    fn too_many_terms_are_rejected() {
        let parse = |text: String| text.parse::<Template>().map(drop).map_err(|error| error.to_string());
        assert_eq!(parse("{1+1+ordinal*10}".repeat(3)), Ok(()));
        let refused = parse(format!("{{{}1}}", "1+".repeat(12))).unwrap_err();
        assert!(refused.ends_with("13 numbers and variables in braces, expected at most 12"), "{refused}");
    }

    #[test]
    fn a_template_is_rendered_for_a_node() {
        let check = |template: &str, want: &str| assert_eq!(render(template).unwrap(), want, "{template}");
        check("{pod}.{service}.svc.{clusterDomain}", "<pod>.<service>.svc.<clusterDomain>");
        check("{30000+ordinal}", "30002");
        check("{ 9000 + ordinal * 10 - 1 }", "9019");
        check("{nodeId-1000}", "2");
        check("{-1*ordinal}", "-2");
        check("b{ordinal}.{name}.example.com", "b2.<name>.example.com");
        check("9092", "9092");
        check("{nodeName}", "<nodeName>");
    }

    #[test]
    fn an_invalid_template_has_a_clear_error() {
        let check = |template: &str, want: &str| assert_eq!(render(template).unwrap_err().to_string(), want);
        check("{pod", r#"template "{pod": '{' is never closed"#);
        check("a{}b", r#"template "a{}b": the braces are empty"#);
        check("pod}", r#"template "pod}": '}' has no matching '{'"#);
        check(
            "{hostname}",
            r#"template "{hostname}": unknown variable "hostname", expected pod, statefulSet, ordinal, nodeId, namespace, service, clusterDomain, name, podIp, hostIp or nodeName, or a calculation with ordinal and nodeId"#,
        );
        check("{9223372036854775807*nodeId}", r#"template "{9223372036854775807*nodeId}": the number is too large"#);
        check(&format!("{{{}1}}", "1+".repeat(600)), "template has 1203 bytes, expected at most 1024");
    }
}
