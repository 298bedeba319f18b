//! What the agent and `doctor` report about the SASL logins of a running node, whether managed or attached.

use std::collections::BTreeMap;

use crate::base::{Finding, Reason};
use crate::cluster::password_references::{password_reference_findings, placeholder_findings};
use crate::cluster::token_rules::unverified_token_findings;
use crate::kafka::KafkaVersion;

/// With these, a client logs in without any secret of this cluster.
pub const OPEN_LOGIN_REASONS: [Reason; 3] =
    [Reason::PasswordIsPlaceholder, Reason::TokenIssuerUnverified, Reason::UnsignedTokensAccepted];

pub fn login_findings(release: Option<KafkaVersion>, properties: &BTreeMap<&str, &str>) -> Vec<Finding> {
    let value = |key: &str| properties.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
    let mut findings = unverified_token_findings(release, value);
    findings.extend(placeholder_findings(properties, false));
    findings.extend(password_reference_findings(properties));
    findings
}
