//! Follows the metadata log at the leader of the quorum, to find out which topics have changed.
//!
//! Brokers offer no request for that. An idle cluster writes about 150 bytes to this log each second, whatever its size.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::base::reporting::BoundedText;
use crate::base::{Reason, error_chain};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, MetadataChange};

#[derive(Default)]
pub(crate) struct MetadataFollower {
    /// The offset of the first record that was not read; `None` if changes were missed.
    next_offset: Option<i64>,
    /// With the address of its controller.
    connection: Option<(String, KafkaConnection)>,
    /// The end and the length of the pause after the last failure.
    pause: Option<(Instant, Duration)>,
}

/// The leader of the quorum, as it was just observed.
#[derive(Debug, Clone)]
pub struct ObservedLeader {
    /// `None` if only a broker has forwarded its response.
    pub endpoint: Option<Endpoint>,
    pub epoch: i32,
    pub high_watermark: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowOutcome {
    /// All changes since the last call were passed on.
    Followed,
    /// Changes were missed. The next call passes on those after the present high watermark.
    Restarted,
    /// The changes are unknown, because there is no leader or the request has failed.
    Unavailable,
}

/// For all records since the last call. The leader reads them from its page cache.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause doubles with each failure, because Kafka logs each request that it denies.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(60 * 60);

impl MetadataFollower {
    /// Passes the changes up to the leader's high watermark to `add`.
    pub(crate) async fn advance(
        &mut self,
        leader: Option<&ObservedLeader>,
        now: Instant,
        add: impl FnMut(MetadataChange),
    ) -> FollowOutcome {
        let Some(leader) = leader else { return FollowOutcome::Unavailable };
        let Some(endpoint) = &leader.endpoint else { return FollowOutcome::Unavailable };
        if self.pause.is_some_and(|(until, _)| now < until) {
            return FollowOutcome::Unavailable;
        }
        // The high watermark falls only if committed metadata was lost.
        let Some(offset) = self.next_offset.take().filter(|offset| *offset <= leader.high_watermark) else {
            self.next_offset = Some(leader.high_watermark);
            return FollowOutcome::Restarted;
        };
        if let Err(error) = self.fetch(endpoint, leader, offset, add).await {
            let length = self.pause.map_or(FIRST_PAUSE, |(_, length)| length.saturating_mul(2).min(MAX_PAUSE));
            self.pause = Some((now + length, length));
            let cause = BoundedText::new(error_chain(&error));
            tracing::info!(
                reason = Reason::MetadataLogNotFollowed.name(),
                "the agent falls back to polling all topics of this broker for {} s: {cause}",
                length.as_secs()
            );
            return FollowOutcome::Unavailable;
        }
        self.pause = None;
        self.next_offset = Some(leader.high_watermark);
        FollowOutcome::Followed
    }

    async fn fetch(
        &mut self,
        endpoint: &Endpoint,
        leader: &ObservedLeader,
        offset: i64,
        mut add: impl FnMut(MetadataChange),
    ) -> Result<(), ConnectionError> {
        let deadline = Instant::now() + FETCH_TIMEOUT;
        let offsets = offset..leader.high_watermark;
        if let Some((address, mut connection)) = self.connection.take()
            && address == endpoint.address
        {
            connection.deadline = deadline;
            match connection.metadata_changes(leader.epoch, offsets.clone(), &mut add).await {
                // Kafka closes a connection when it restarts, and when a login expires.
                Err(ConnectionError::ConnectionClosed { .. }) => {}
                Err(error) => return Err(error),
                Ok(()) => {
                    self.connection = Some((address, connection));
                    return Ok(());
                }
            }
        }
        let mut connection = KafkaConnection::open(endpoint, deadline).await?;
        connection.metadata_changes(leader.epoch, offsets, add).await?;
        self.connection = Some((endpoint.address.clone(), connection));
        Ok(())
    }
}
