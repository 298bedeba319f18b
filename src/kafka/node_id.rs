//! Kafka's `node.id`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A node id, 0 to 2147483647 (`KRaftConfigs.NODE_ID_CONFIG`, an `int` that is at least 0).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "i32")]
pub struct NodeId(i32);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("node id {0:?} is not a whole number from 0 to 2147483647")]
pub struct NodeIdError(String);

impl NodeId {
    pub const fn get(self) -> i32 {
        self.0
    }
}

impl TryFrom<i32> for NodeId {
    type Error = NodeIdError;

    fn try_from(id: i32) -> Result<Self, NodeIdError> {
        if id < 0 { Err(NodeIdError(id.to_string())) } else { Ok(Self(id)) }
    }
}

/// Accepts decimal digits only, without sign or spaces.
impl FromStr for NodeId {
    type Err = NodeIdError;

    fn from_str(text: &str) -> Result<Self, NodeIdError> {
        let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        match text.parse() {
            Ok(id) if digits => Ok(Self(id)),
            _ => Err(NodeIdError(text.chars().take(40).collect())),
        }
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_ids_are_from_0_to_2147483647() {
        for (text, want) in [
            ("0", Some(0)),
            ("1007", Some(1007)),
            ("2147483647", Some(i32::MAX)),
            ("2147483648", None),
            ("-1", None),
            ("+1", None),
            (" 1", None),
            ("1.0", None),
            ("", None),
        ] {
            assert_eq!(text.parse::<NodeId>().ok().map(NodeId::get), want, "{text:?}");
        }
        assert!(NodeId::try_from(-1).is_err());
        assert_eq!(NodeId::try_from(7).unwrap().to_string(), "7");
    }
}
