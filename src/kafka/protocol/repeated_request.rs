//! A request that a loop repeats on one connection, and that stays open when the loop stops waiting.
//!
//! Every request waits in the same queue as those of producers (`RequestChannel`). To give up on a busy broker would put
//! the next request at the end of that queue again, behind a new handshake, so that no response is ever seen.
//!
//! This file does I/O.

use std::collections::VecDeque;
use std::pin::Pin;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::base::network::connect_tcp;
use crate::kafka::protocol::connection::KafkaConnection;
use crate::kafka::protocol::connection_error::ConnectionError;
use crate::kafka::protocol::endpoint::Endpoint;

pub struct RepeatedRequest<R> {
    send: SendRequest<R>,
    /// After this time, an open request is given up with its connection.
    timeout: Duration,
    idle: Option<KafkaConnection>,
    /// At most one task, which has the connection meanwhile.
    open: JoinSet<Result<ReceivedResponse<R>, ConnectionError>>,
    unanswered_since: Option<Instant>,
    /// When each response arrived, and how long it took. The newest comes first.
    response_times: VecDeque<(Instant, Duration)>,
}

pub type SendRequest<R> =
    fn(&mut KafkaConnection) -> Pin<Box<dyn Future<Output = Result<R, ConnectionError>> + Send + '_>>;

struct ReceivedResponse<R> {
    connection: KafkaConnection,
    /// The error is a rejection, after which the connection can still be used.
    result: Result<R, ConnectionError>,
    sent_at: Instant,
    received_at: Instant,
}

/// Load comes in bursts, so a late response is remembered for this time.
const RESPONSE_TIMES_PERIOD: Duration = Duration::from_secs(30);

impl<R: Send + 'static> RepeatedRequest<R> {
    pub fn new(timeout: Duration, send: SendRequest<R>) -> Self {
        Self {
            send,
            timeout,
            idle: None,
            open: JoinSet::new(),
            unanswered_since: None,
            response_times: VecDeque::new(),
        }
    }

    /// Returns a response that arrives during this call. Sends the request unless it is still open.
    ///
    /// At `deadline` the error is `ResponseTimedOut`, and the request stays open. It also does if the call is cancelled.
    pub async fn query(&mut self, endpoint: &Endpoint, deadline: Instant) -> Result<R, ConnectionError> {
        self.take_late_response();
        let timeout_ends_at = deadline.max(Instant::now() + self.timeout);
        if let Some(mut connection) = self.idle.take() {
            connection.deadline = timeout_ends_at;
            self.open.spawn(exchange(connection, self.send));
        }
        if self.is_connected() {
            match self.wait(endpoint, deadline).await {
                // Kafka also closes connections without an error: when it stops, and after ten idle minutes.
                Err(ConnectionError::ConnectionClosed { .. }) => {}
                result => return result,
            }
        }

        // The kernel accepts a connection however busy Kafka is, so this step gets no more time.
        let stream = connect_tcp(&endpoint.address, deadline).await?;
        let target = endpoint.clone();
        let send = self.send;
        self.open.spawn(async move {
            let connection = KafkaConnection::establish(stream, &target, timeout_ends_at).await?;
            exchange(connection, send).await
        });
        self.wait(endpoint, deadline).await
    }

    /// The response that has arrived since the last query ended.
    pub fn take_late_response(&mut self) -> Option<R> {
        let outcome = self.open.try_join_next()?.ok()?;
        self.record(outcome).ok()
    }

    pub fn is_connected(&self) -> bool {
        self.idle.is_some() || !self.open.is_empty()
    }

    /// The age of the first request since the last response.
    pub fn silence(&self) -> Duration {
        self.unanswered_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub fn last_response_age(&self) -> Option<Duration> {
        self.response_times.front().map(|(at, _)| at.elapsed())
    }

    /// How long the last requests on the current connection took.
    pub fn response_times(&self) -> impl Iterator<Item = Duration> {
        self.response_times.iter().map(|(_, time)| *time)
    }

    async fn wait(&mut self, endpoint: &Endpoint, deadline: Instant) -> Result<R, ConnectionError> {
        self.unanswered_since.get_or_insert_with(Instant::now);
        match timeout_at(deadline, self.open.join_next()).await {
            Ok(Some(Ok(outcome))) => self.record(outcome),
            _ => Err(ConnectionError::ResponseTimedOut { address: endpoint.address.clone() }),
        }
    }

    fn record(&mut self, outcome: Result<ReceivedResponse<R>, ConnectionError>) -> Result<R, ConnectionError> {
        let response = outcome.inspect_err(|_| self.response_times.clear())?;
        self.idle = Some(response.connection);
        self.unanswered_since = None;
        self.response_times.push_front((response.received_at, response.received_at - response.sent_at));
        self.response_times.retain(|(at, _)| response.received_at - *at <= RESPONSE_TIMES_PERIOD);
        response.result
    }
}

async fn exchange<R>(
    mut connection: KafkaConnection,
    send: SendRequest<R>,
) -> Result<ReceivedResponse<R>, ConnectionError> {
    let sent_at = Instant::now();
    let result = send(&mut connection).await;
    match result {
        Err(error) if !error.is_rejection() => Err(error),
        result => Ok(ReceivedResponse { connection, result, sent_at, received_at: Instant::now() }),
    }
}
