//! Keeps new partitions away from a broker that is being drained (KIP-1066, Kafka 4.3).
//!
//! The cordon is a dynamic configuration, which outlives the agent and even the registration of the broker. So every
//! agent checks once for a cordon that an earlier drain has left.
//!
//! This file does I/O.

use crate::kafka::{ConfigResource, ConnectionError, KafkaConnection, NodeId};
use crate::operations::properties::lasting_update;

/// What this agent has found or configured in Kafka.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum BrokerCordon {
    #[default]
    Unknown,
    Set,
    Removed,
}

const KEY: &str = "cordoned.log.dirs";

/// All log directories. Kafka ignores the space, and its tools never write one. So it distinguishes this cordon from
/// that of a person, which is never changed.
const VALUE: &str = "* ";

/// 4.3-IV0 (`MetadataVersion.isCordonedLogDirsSupported`). Older releases store the key without an effect.
const SUPPORTED_SINCE: i16 = 30;

impl BrokerCordon {
    /// Sets or removes the cordon. `connection` is to that `broker`.
    pub(crate) async fn update(
        &mut self,
        connection: &mut KafkaConnection,
        broker: NodeId,
        is_wanted: bool,
    ) -> Result<(), ConnectionError> {
        let wanted = if is_wanted { Self::Set } else { Self::Removed };
        if *self == wanted {
            return Ok(());
        }
        let levels = connection.api_versions().await?.features.finalized;
        if levels.get("metadata.version").is_some_and(|level| *level < SUPPORTED_SINCE) {
            *self = Self::Removed;
            return Ok(());
        }
        // A request that fails may have had an effect.
        *self = Self::Unknown;
        let present = connection.dynamic_config(broker, KEY).await?;
        let (from, to) = if is_wanted { (None, Some(VALUE)) } else { (Some(VALUE), None) };
        if present.as_deref() == from {
            let update = lasting_update(ConfigResource::Node(broker), vec![(KEY, to.map(str::to_owned))]);
            connection.alter_configs(&[update]).await?;
        }
        *self = wanted;
        Ok(())
    }
}
