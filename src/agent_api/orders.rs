//! The orders that a person can give to an agent, each with its path and its body.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::base::NamedEnum;
use crate::base::reporting::BoundedText;
use crate::health::LogLevel;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptedOrder {
    /// Identifies it in `/v1/orders/<number>`. Unique for a node, even after a restart of its agent.
    pub number: u64,
    pub kind: OrderKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OrderKind {
    /// Renews a certificate: fetch, install, reload, verify. `None`: every certificate of this node.
    Renew { certificate: Option<BoundedText> },
    /// Fetches the signer's trust anchors, and installs those that are new. The leaf stays.
    RefreshTrust { certificate: Option<BoundedText> },
    /// Removes the trust anchors of an old CA now, instead of waiting until its leaves have expired.
    ForgetOldTrust { certificate: BoundedText },
    /// Raises the levels of Kafka's features.
    UpgradeFeatures(FeatureUpgrade),
    /// One step towards this broker's share of the replicas and leaders.
    Rebalance(RebalanceStep),
    /// Applies until the agent restarts.
    SetLogLevel(LogLevel),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FeatureUpgrade {
    /// Only reports which of Kafka's features can be finalized after an upgrade.
    Check,
    /// Finalizes them.
    Finalize,
    /// Releases the registrations of removed controllers, which block it.
    Unblock,
    /// Changes a static quorum into a dynamic one.
    DynamicQuorum,
}

/// The caller repeats the order until the broker has its share. So the moves end when the caller does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RebalanceStep {
    /// Only reports what is left to move.
    Check,
    /// Also starts the next moves.
    Move,
    /// Moves nothing, and makes the broker the leader of the next partitions whose first replica it has.
    ElectLeaders,
    /// One step towards the declared replication factor of a topic.
    Factor(FactorOrder),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FactorOrder {
    pub topic: String,
    pub mode: FactorMode,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FactorMode {
    /// Only reports what is left to change.
    Check,
    /// Refuses a topic that has too many replicas.
    Raise,
    RaiseOrLower,
}

#[derive(Deserialize)]
struct OrderBody {
    certificate: Option<String>,
    #[serde(flatten)]
    unknown: BTreeMap<BoundedText, IgnoredAny>,
}

/// The body of a request to [`SCALE_DOWN_PATH`]. It is no order, because other pods may be allowed to send it.
#[derive(Serialize, Deserialize)]
pub(super) struct ScaleDownBody {
    pub replicas: u32,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OrderAcceptedBody {
    pub order: u64,
}

/// Each row has a path, the pattern of its orders, and the order that a request with this body gives.
macro_rules! order_paths {
    ($body:ident; $($path:literal, $pattern:pat => $order:expr;)+) => {
        impl OrderKind {
            pub(crate) const PATHS: &[&str] = &[$($path),+];

            pub fn path(&self) -> &'static str {
                match self { $($pattern => $path),+ }
            }

            /// The error is a message.
            pub(crate) fn parse(path: &str, $body: &[u8]) -> Result<Self, String> {
                match path {
                    $($path => Ok($order),)+
                    _ => Err(format!("{path} does not accept commands")),
                }
            }
        }
    };
}

order_paths! { body;
    "/v1/renew", Self::Renew { .. } => Self::parse_renew(body)?;
    "/v1/refresh-trust", Self::RefreshTrust { .. } => Self::RefreshTrust { certificate: parse_certificate(body)? };
    "/v1/forget-old-trust", Self::ForgetOldTrust { .. } => Self::parse_forget_old_trust(body)?;
    "/v1/check-features", Self::UpgradeFeatures(FeatureUpgrade::Check) => Self::UpgradeFeatures(FeatureUpgrade::Check);
    "/v1/finalize-features", Self::UpgradeFeatures(FeatureUpgrade::Finalize) =>
        Self::UpgradeFeatures(FeatureUpgrade::Finalize);
    "/v1/unblock-features", Self::UpgradeFeatures(FeatureUpgrade::Unblock) =>
        Self::UpgradeFeatures(FeatureUpgrade::Unblock);
    "/v1/dynamic-quorum", Self::UpgradeFeatures(FeatureUpgrade::DynamicQuorum) =>
        Self::UpgradeFeatures(FeatureUpgrade::DynamicQuorum);
    "/v1/check-rebalance", Self::Rebalance(RebalanceStep::Check) => Self::Rebalance(RebalanceStep::Check);
    "/v1/rebalance", Self::Rebalance(RebalanceStep::Move) => Self::Rebalance(RebalanceStep::Move);
    "/v1/elect-leaders", Self::Rebalance(RebalanceStep::ElectLeaders) => Self::Rebalance(RebalanceStep::ElectLeaders);
    "/v1/replication-factor", Self::Rebalance(RebalanceStep::Factor(_)) =>
        Self::Rebalance(RebalanceStep::Factor(serde_json::from_slice(body).map_err(|error| unreadable(&error))?));
    "/v1/log-level", Self::SetLogLevel(_) => Self::parse_log_level(body)?;
}

impl OrderKind {
    /// Parses the body of a request to renew. An empty body means all certificates. The error is a message.
    pub fn parse_renew(body: &[u8]) -> Result<Self, String> {
        Ok(Self::Renew { certificate: parse_certificate(body)? })
    }

    pub fn parse_forget_old_trust(body: &[u8]) -> Result<Self, String> {
        let missing = r#"the request does not specify a certificate, expected {"certificate": "<name>"}"#;
        Ok(Self::ForgetOldTrust { certificate: parse_certificate(body)?.ok_or(missing)? })
    }

    pub fn parse_log_level(body: &[u8]) -> Result<Self, String> {
        let body: Json = serde_json::from_slice(body).unwrap_or_default();
        let level = body.get("level").and_then(Json::as_str).and_then(LogLevel::from_name);
        let invalid = r#"the request does not specify a log level, expected {"level": "error|warn|info|debug"}"#;
        Ok(Self::SetLogLevel(level.ok_or(invalid)?))
    }

    pub fn certificate(&self) -> Option<&BoundedText> {
        match self {
            Self::Renew { certificate } | Self::RefreshTrust { certificate } => certificate.as_ref(),
            Self::ForgetOldTrust { certificate } => Some(certificate),
            Self::UpgradeFeatures(_) | Self::Rebalance(_) | Self::SetLogLevel(_) => None,
        }
    }

    pub fn body(&self) -> Json {
        if let Self::SetLogLevel(level) = self {
            return json!({"level": level.name()});
        }
        if let Self::Rebalance(RebalanceStep::Factor(order)) = self {
            return json!(order);
        }
        self.certificate().map(|name| ("certificate", name.as_str())).into_iter().collect()
    }
}

pub(super) const SCALE_DOWN_PATH: &str = "/v1/scale-down";

fn unreadable(error: &serde_json::Error) -> String {
    format!("the request cannot be read: {}", BoundedText::new(error))
}

fn parse_certificate(body: &[u8]) -> Result<Option<BoundedText>, String> {
    if body.trim_ascii().is_empty() {
        return Ok(None);
    }
    let body: OrderBody = serde_json::from_slice(body).map_err(|error| unreadable(&error))?;
    // A newer plugin may add keys. But an order without a certificate is for all of them, so it has no unknown key.
    if let (None, Some(key)) = (&body.certificate, body.unknown.keys().next()) {
        return Err(format!("the request cannot be read: unknown field `{key}`, expected `certificate`"));
    }
    Ok(body.certificate.map(BoundedText::new))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renew_body_is_strict_and_round_trips() {
        let node = || Some(BoundedText::new("node"));
        for (body, want) in [
            ("", Ok(None)),
            (" \n", Ok(None)),
            ("{}", Ok(None)),
            (r#"{"certificate": null}"#, Ok(None)),
            (r#"{"certificate": "node"}"#, Ok(node())),
            (r#"{"certificate": "node", "newer": [1]}"#, Ok(node())),
            (r#"{"certifikate": "node"}"#, Err("the request cannot be read: unknown field `certifikate`")),
            (r#"{"certificate": 7}"#, Err("the request cannot be read: invalid type: integer `7`")),
            ("{", Err("the request cannot be read: EOF")),
            ("[", Err("the request cannot be read: invalid type: sequence")),
            ("\u{0}", Err("the request cannot be read: expected value")),
        ] {
            match (OrderKind::parse_renew(body.as_bytes()), want) {
                (Ok(order), Ok(certificate)) => {
                    assert_eq!(order, OrderKind::Renew { certificate });
                    assert_eq!(OrderKind::parse_renew(order.body().to_string().as_bytes()), Ok(order));
                }
                (Err(error), Err(want)) => assert!(error.starts_with(want), "{error}"),
                (got, want) => panic!("{body:?}: {got:?}, want {want:?}"),
            }
        }
    }

    #[test]
    fn log_level_must_be_known() {
        for level in LogLevel::ALL {
            let order = OrderKind::SetLogLevel(*level);
            assert_eq!(OrderKind::parse_log_level(order.body().to_string().as_bytes()), Ok(order));
        }
        for body in ["", "{}", r#"{"level": "trace"}"#, r#"{"level": 1}"#] {
            assert!(OrderKind::parse_log_level(body.as_bytes()).is_err(), "{body}");
        }
    }

    #[test]
    fn forget_old_trust_requires_a_certificate() {
        let error = OrderKind::parse_forget_old_trust(b"{}").unwrap_err();
        assert_eq!(error, "the request does not specify a certificate, expected {\"certificate\": \"<name>\"}");
        let order = OrderKind::ForgetOldTrust { certificate: BoundedText::new("node") };
        assert_eq!(OrderKind::parse_forget_old_trust(order.body().to_string().as_bytes()), Ok(order));
    }
}
