//! Evaluates this node's status as a broker from what the leader and other brokers report.
//!
//! A broker that the controllers have fenced may not notice it, and still lists itself as unfenced. So its own
//! responses are used for two things only: whether its listener is open, closed or unresponsive, and how far its
//! metadata is. No other broker lists the only broker of a cluster, so there the leader decides.

use std::time::Duration;

use crate::base::SteadyTime;
use crate::kafka::CLIENT_TIMEOUT;
use crate::quorum::history::QuorumHistory;
use crate::quorum::node_config::{DAMPING, NodeConfig};
use crate::quorum::observation::{BrokerObservation, ListenerState};
use crate::quorum::status::{BrokerEvaluation, BrokerStatus, QuorumState};
use crate::quorum::timeline::{Timeline, TimelineMark, ValueSince, format_seconds, update_since};
use crate::quorum::voters::LeaderReport;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BrokerStatusEvaluator {
    timeline: Timeline,
    held: Option<ValueSince<BrokerStatus>>,
    unresponsive_since: Option<TimelineMark>,
    fenced_since: Option<TimelineMark>,
    /// Since when the leader has not listed it.
    unlisted_since: Option<TimelineMark>,
    applied_offset: Option<i64>,
    /// Whether the broker seems frozen or fenced, but no other broker confirms that. It may only be slow, and lead its
    /// partitions.
    pub may_still_lead: bool,
    /// Since when it has fetched from the leader without serving.
    joining_since: Option<TimelineMark>,
}

/// A status, since when it counts if it is new, and its message.
type NewBrokerStatus = (BrokerStatus, TimelineMark, String);

/// How long a broker's metadata may be behind the high watermark. An absent broker is fenced after the session
/// timeout of 9 s. One that applies records slowly gets longer: a change of 100,000 partitions takes about 10 s. And
/// 30 s is a quarter of the 120 s (`delivery.timeout.ms`) for which a producer retries.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// A broker fetches twice a second, and the leader's report is up to a second old.
const RECENT_FETCH: Duration = Duration::from_secs(2);

/// A broker that has fetched for longer without serving may be stuck, and must be able to restart.
const MAX_JOIN_TIME: Duration = Duration::from_secs(60);

/// How many peer brokers must agree that this one is fenced. A single one may be isolated itself.
const MIN_FENCING_PEERS: usize = 2;

/// What one observation proves, with a message.
enum BrokerEvidence {
    Serving(String),
    Fenced(String),
    Nothing,
}

impl BrokerStatusEvaluator {
    /// Evaluates the status after an observation of the brokers, with the history of the controllers.
    pub(crate) fn evaluate(
        &mut self,
        observation: &BrokerObservation,
        history: &QuorumHistory,
        config: &NodeConfig,
    ) -> BrokerEvaluation<SteadyTime> {
        self.timeline.advance(observation.at);
        let now = self.timeline.now;
        match observation.own_listener {
            ListenerState::Unknown | ListenerState::NoDnsName => {}
            ListenerState::Unresponsive => self.unresponsive_since = self.unresponsive_since.or(Some(now)),
            ListenerState::Closed | ListenerState::Open | ListenerState::HasMetadata => {
                (self.unresponsive_since, self.applied_offset) = (None, observation.applied_offset);
            }
        }
        let is_unresponsive = observation.own_listener == ListenerState::Unresponsive;
        let max_silence = self.max_silence(observation, history, config);
        let is_frozen = |since: &TimelineMark| is_unresponsive && self.timeline.age(*since) >= max_silence;
        let (status, from, message) = if observation.own_listener == ListenerState::Closed {
            (BrokerStatus::Starting, now, "its listeners are not open yet".to_owned())
        } else if let Some(since) = self.unresponsive_since.filter(is_frozen) {
            let age = format_seconds(self.timeline.age(since));
            (BrokerStatus::Frozen, since, format!("its listener accepts connections but has not responded for {age}"))
        } else {
            self.status_by_peers(&observation.listed_as_unfenced, history, config)
        };
        let listings = &observation.listed_as_unfenced;
        let is_confirmed = !listings.is_empty() && !listings.contains(&true);
        self.may_still_lead = matches!(status, BrokerStatus::Frozen | BrokerStatus::Fenced) && !is_confirmed;
        let is_outside = matches!(status, BrokerStatus::Starting | BrokerStatus::Fenced);
        let is_fetching = last_fetch_ago(history, config).is_some_and(|ago| ago <= RECENT_FETCH);
        self.joining_since = (is_outside && is_fetching).then(|| self.joining_since.unwrap_or(now));
        let since = update_since(&mut self.held, status, from);
        BrokerEvaluation {
            status,
            message,
            since: self.timeline.timestamp(since),
            metadata_lag: self.lag(history),
            response_times: observation.response_times,
        }
    }

    /// How long a request may be open before the broker counts as frozen.
    ///
    /// A broker that serves gets as long as from its clients, unless its whole process stands still. The fetches of metadata
    /// and the controller of a combined node show that, because neither waits in the broker's queue.
    fn max_silence(&self, observation: &BrokerObservation, history: &QuorumHistory, config: &NodeConfig) -> Duration {
        let is_serving = self.held.as_ref().is_some_and(|held| held.value.may_serve());
        let stands_still = match present_leader_report(history) {
            Some(_) => last_fetch_ago(history, config).is_none_or(|ago| ago > config.fetch_timeout),
            None => history.own_port_unresponsive_since.is_some(),
        };
        if is_serving && !stands_still {
            return CLIENT_TIMEOUT.max(config.frozen_after());
        }
        config.frozen_after().saturating_add(observation.response_times.unwrap_or_default().longest)
    }

    /// Whether it may become an in-sync replica before the next observation shows that it serves.
    pub(crate) fn is_joining(&self) -> bool {
        self.joining_since.is_some_and(|since| self.timeline.age(since) < MAX_JOIN_TIME)
    }

    fn status_by_peers(&mut self, listings: &[bool], history: &QuorumHistory, config: &NodeConfig) -> NewBrokerStatus {
        let now = self.timeline.now;
        let is_serving = |status: &BrokerStatus| matches!(status, BrokerStatus::Unfenced | BrokerStatus::Stale);
        let last_serving = self.held.as_ref().map(|held| held.value).filter(is_serving);
        match (self.evidence(listings, history, config), last_serving) {
            (BrokerEvidence::Fenced(message), _) => {
                let since = *self.fenced_since.get_or_insert(now);
                let damped = last_serving.filter(|_| self.timeline.age(since) < DAMPING);
                (damped.unwrap_or(BrokerStatus::Fenced), since, message)
            }
            (BrokerEvidence::Serving(message), _) => {
                self.fenced_since = None;
                let behind_since = self.applied_offset.and_then(|applied| history.high_watermark.behind_since(applied));
                if behind_since.is_none_or(|since| history.timeline.age(since) <= STALE_AFTER) {
                    return (BrokerStatus::Unfenced, now, message);
                }
                let (longer, lag) = (format_seconds(STALE_AFTER), self.lag(history).unwrap_or_default());
                let found = format!("its metadata has been behind for more than {longer}, now by {lag} records");
                (BrokerStatus::Stale, now, format!("{found}; {message}"))
            }
            (BrokerEvidence::Nothing, Some(_)) if may_be_cut_off(history, config) => {
                let message =
                    "it may be cut off and fenced: it reaches too few controllers, and no broker confirms its status";
                (BrokerStatus::Unknown, now, message.to_owned())
            }
            // Only a leader fences brokers. Without one, or with a new one whose session timeout has not passed yet,
            // the last status still holds.
            (BrokerEvidence::Nothing, Some(status)) => {
                (status, now, "it was serving, and no leader or broker has reported otherwise".to_owned())
            }
            (BrokerEvidence::Nothing, None) => {
                self.fenced_since = None;
                (BrokerStatus::Unknown, now, "neither the leader nor another broker reports its status".to_owned())
            }
        }
    }

    fn evidence(&mut self, listings: &[bool], history: &QuorumHistory, config: &NodeConfig) -> BrokerEvidence {
        let all = listings.len();
        let unfenced = listings.iter().filter(|is_unfenced| **is_unfenced).count();
        let fenced = all - unfenced;
        let listed = format!("{unfenced} of {all} other brokers list it as unfenced");
        // If fewer peer brokers respond than are needed, the leader's contact decides.
        let wanted = config.other_brokers().clamp(1, MIN_FENCING_PEERS);
        let is_fenced = fenced >= wanted && fenced > unfenced;
        let listed_as_fenced = format!("{fenced} of {all} other brokers list it as fenced");
        match self.leader_contact(history, config) {
            // Kafka fences by heartbeats, which a slow disk does not delay as it does the fetches.
            BrokerEvidence::Fenced(contact) if unfenced > fenced => {
                BrokerEvidence::Serving(format!("{listed}, although {contact}"))
            }
            lost @ BrokerEvidence::Fenced(_) => lost,
            // A broker without a registration continues to fetch, and never registers again (`STALE_BROKER_EPOCH`).
            BrokerEvidence::Serving(contact) if is_fenced => BrokerEvidence::Fenced(format!(
                "{listed_as_fenced} or do not list it, although {contact}; if its registration was removed \
                 while it ran, delete its pod"
            )),
            BrokerEvidence::Nothing if is_fenced => BrokerEvidence::Fenced(listed_as_fenced),
            BrokerEvidence::Serving(contact) => BrokerEvidence::Serving(match unfenced {
                0 if all == 0 => format!("{contact}, and no other broker responded"),
                0 => format!("{contact}, although {listed}"),
                _ => format!("{listed}, and {contact}"),
            }),
            BrokerEvidence::Nothing if unfenced > fenced => {
                BrokerEvidence::Serving(format!("{listed}; no leader reports its status"))
            }
            BrokerEvidence::Nothing => BrokerEvidence::Nothing,
        }
    }

    /// Whether this broker fetches from the leader, as a voter or an observer. Nothing is known if no leader responds,
    /// or if this broker may not have had time for a first fetch.
    fn leader_contact(&mut self, history: &QuorumHistory, config: &NodeConfig) -> BrokerEvidence {
        let Some(report) = present_leader_report(history) else {
            self.unlisted_since = None;
            return BrokerEvidence::Nothing;
        };
        let leader = report.leader;
        let timeout = config.session_timeout;
        if let Some(ago) = last_fetch_ago(history, config) {
            self.unlisted_since = None;
            let contact = format!("leader {leader} received its last fetch {} ago", format_seconds(ago));
            if ago <= timeout {
                BrokerEvidence::Serving(contact)
            } else {
                BrokerEvidence::Fenced(format!("{contact}; the session timeout is {}", format_seconds(timeout)))
            }
        } else if self.timeline.age(*self.unlisted_since.get_or_insert(self.timeline.now)) > timeout {
            BrokerEvidence::Fenced(format!("leader {leader} does not list it"))
        } else {
            BrokerEvidence::Nothing
        }
    }

    /// The number of committed records that it has not applied. The high watermark is the offset after the last one.
    fn lag(&self, history: &QuorumHistory) -> Option<u64> {
        let high_watermark = history.last_report.as_ref()?.high_watermark?;
        let next = self.applied_offset?.saturating_add(1);
        Some(u64::try_from(high_watermark.saturating_sub(next)).unwrap_or_default())
    }
}

fn present_leader_report(history: &QuorumHistory) -> Option<&LeaderReport> {
    if history.leaderless_since.is_some() {
        return None;
    }
    history.current_report()
}

/// By the report of the present leader, which has this node as a voter or as an observer.
fn last_fetch_ago(history: &QuorumHistory, config: &NodeConfig) -> Option<Duration> {
    let report = present_leader_report(history)?;
    report.own_observer.as_ref().or_else(|| report.voter(config.node_id))?.last_fetch_ago
}

/// Whether the controllers that this node does not reach can have a leader, for long enough that it has fenced this broker.
fn may_be_cut_off(history: &QuorumHistory, config: &NodeConfig) -> bool {
    let (state, _) = history.reachability.leaderless_state(history.voter_count(config));
    let is_lasting = |since| history.timeline.age(since) > config.session_timeout;
    state == QuorumState::Unknown && history.leaderless_since.is_some_and(is_lasting)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::observation::{ControllerResponse, QueriedController, QuorumObservation};
    use crate::quorum::testing::{at, info, node, node_config, observed_controllers};

    struct BrokerSimulation {
        config: NodeConfig,
        history: QuorumHistory,
        verdict: BrokerStatusEvaluator,
        second: u64,
    }

    /// What the leader reports about broker 101.
    #[derive(Clone, Copy)]
    enum LeaderRow {
        /// Its last fetch was so many milliseconds ago.
        Fetched(i64),
        Unlisted,
        NoLeader,
        Unreachable,
    }

    impl BrokerSimulation {
        fn of(brokers: &[i32]) -> Self {
            let config = NodeConfig { brokers: brokers.iter().map(|id| node(*id)).collect(), ..node_config(101) };
            Self { config, history: QuorumHistory::default(), verdict: BrokerStatusEvaluator::default(), second: 0 }
        }

        /// Repeats the same observation for `seconds` and gives the status at the end. `port` is the broker's own
        /// listener: a responds with all metadata, A with the offset 10, c closed, s unresponsive, n not queried.
        /// `others` is how the other brokers list it: u unfenced, f fenced.
        fn observe(
            &mut self,
            seconds: u64,
            port: char,
            others: &str,
            leader: LeaderRow,
        ) -> BrokerEvaluation<SteadyTime> {
            let mut last = None;
            for _ in 0..seconds {
                self.second += 1;
                let high_watermark = 1_000 + 2 * i64::try_from(self.second).unwrap();
                let mut reported = info(1, 7, high_watermark, &[(1, 0), (2, 200), (3, 200)]);
                let controllers = match leader {
                    LeaderRow::Fetched(ago) => {
                        reported.observers[0].last_fetch_timestamp_ms = Some(1_000_000 - ago);
                        vec![reported]
                    }
                    LeaderRow::Unlisted => {
                        reported.observers.clear();
                        vec![reported]
                    }
                    LeaderRow::NoLeader | LeaderRow::Unreachable => vec![],
                };
                let leads = |info| QueriedController {
                    node_id: Some(node(1)),
                    address: "host1:9093".to_owned(),
                    response: ControllerResponse::Leader(info),
                };
                let mut controllers: Vec<_> = controllers.into_iter().map(leads).collect();
                if controllers.is_empty() {
                    controllers =
                        observed_controllers(if matches!(leader, LeaderRow::Unreachable) { "aaa" } else { "ccc" });
                }
                self.history.record(&QuorumObservation { at: at(self.second), controllers }, &self.config);
                let (own_listener, applied_offset) = match port {
                    'a' => (ListenerState::HasMetadata, Some(high_watermark - 1)),
                    'A' => (ListenerState::HasMetadata, Some(10)),
                    'c' => (ListenerState::Closed, None),
                    's' => (ListenerState::Unresponsive, None),
                    _ => (ListenerState::Unknown, None),
                };
                let observation = BrokerObservation {
                    at: at(self.second),
                    own_listener,
                    applied_offset,
                    response_times: None,
                    listed_as_unfenced: others.chars().map(|listed| listed == 'u').collect(),
                };
                last = Some(self.verdict.evaluate(&observation, &self.history, &self.config));
            }
            last.unwrap()
        }
    }

    const FETCHES: LeaderRow = LeaderRow::Fetched(300);

    #[test]
    fn starting_broker_that_fetches_is_joining_for_a_minute() {
        let mut simulation = BrokerSimulation::of(&[101, 102, 103]);
        for (seconds, port, leader, want) in [
            (3, 'c', LeaderRow::Fetched(14_000), false),
            (1, 'c', FETCHES, true),
            (50, 'a', FETCHES, true),
            (20, 'a', FETCHES, false),
            (1, 'c', LeaderRow::Fetched(3_000), false),
            (1, 'c', FETCHES, true),
        ] {
            simulation.observe(seconds, port, "ff", leader);
            assert_eq!(simulation.verdict.is_joining(), want, "{}", simulation.second);
        }
    }

    #[test]
    fn silent_broker_may_lead_until_the_others_list_it_as_fenced() {
        let silent = LeaderRow::Fetched(20_000);
        for (port, others, leader, want) in [
            ('s', "uu", FETCHES, true),
            ('s', "uu", silent, true),
            ('s', "uu", LeaderRow::NoLeader, true),
            ('s', "ff", silent, false),
            ('a', "", silent, true),
            ('a', "fu", silent, true),
            ('a', "f", silent, false),
        ] {
            let mut simulation = BrokerSimulation::of(&[101, 102, 103]);
            assert!(!simulation.observe(31, port, others, leader).status.may_serve());
            assert_eq!(simulation.verdict.may_still_lead, want, "{port} {others}");
        }
    }

    #[test]
    fn status_follows_from_leader_and_peer_brokers() {
        use BrokerStatus::{Fenced, Starting, Unfenced, Unknown};
        let (three, one): (&[i32], &[i32]) = (&[101, 102, 103], &[101]);
        for (brokers, port, others, leader, want) in [
            (three, 'a', "uu", FETCHES, Unfenced),
            (three, 'n', "uu", FETCHES, Unfenced),
            (three, 'c', "ff", FETCHES, Starting),
            (three, 'a', "ff", FETCHES, Fenced),
            // A single peer broker that lists it as fenced may be isolated itself.
            (three, 'a', "fu", FETCHES, Unfenced),
            (three, 'a', "f", FETCHES, Unfenced),
            (three, 'a', "u", FETCHES, Unfenced),
            (three, 'a', "", FETCHES, Unfenced),
            (three, 'a', "uu", LeaderRow::NoLeader, Unfenced),
            (three, 'a', "ff", LeaderRow::NoLeader, Fenced),
            (three, 'a', "fu", LeaderRow::NoLeader, Unknown),
            (three, 'a', "f", LeaderRow::NoLeader, Unknown),
            // Its own response proves nothing.
            (three, 'a', "", LeaderRow::NoLeader, Unknown),
            (three, 'a', "uu", LeaderRow::Fetched(9_001), Unfenced),
            (three, 'a', "f", LeaderRow::Fetched(9_001), Fenced),
            (three, 'a', "f", LeaderRow::Fetched(9_000), Unfenced),
            (&[101, 102], 'a', "f", FETCHES, Fenced),
            (&[101, 102, 103, 104, 105], 'a', "ffuu", FETCHES, Unfenced),
            (&[101, 102, 103, 104, 105], 'a', "fffu", FETCHES, Fenced),
            (one, 'a', "", FETCHES, Unfenced),
            (one, 'a', "", LeaderRow::Fetched(10_000), Fenced),
            (one, 'a', "", LeaderRow::Unlisted, Unknown),
        ] {
            let found = BrokerSimulation::of(brokers).observe(1, port, others, leader);
            assert_eq!(found.status, want, "{brokers:?} {port} {others} {}", found.message);
        }
    }

    #[test]
    fn unlisted_broker_is_fenced_after_the_session_timeout() {
        let mut simulation = BrokerSimulation::of(&[101]);
        assert_eq!(simulation.observe(10, 'a', "", LeaderRow::Unlisted).status, BrokerStatus::Unknown);
        assert_eq!(simulation.observe(1, 'a', "", LeaderRow::Unlisted).status, BrokerStatus::Fenced);
        // A new leader does not list it yet.
        assert_eq!(simulation.observe(1, 'a', "", FETCHES).status, BrokerStatus::Unfenced);
        assert_eq!(simulation.observe(9, 'a', "", LeaderRow::Unlisted).status, BrokerStatus::Unfenced);
    }

    #[test]
    fn short_failure_is_ignored_and_long_one_dated_back() {
        let mut simulation = BrokerSimulation::of(&[101, 102, 103]);
        assert_eq!(simulation.observe(3, 'a', "uu", FETCHES).status, BrokerStatus::Unfenced);
        assert_eq!(simulation.observe(3, 'a', "ff", FETCHES).status, BrokerStatus::Unfenced);
        let fenced = simulation.observe(1, 'a', "ff", FETCHES);
        assert_eq!((fenced.status, fenced.since), (BrokerStatus::Fenced, at(4)));
        assert_eq!(simulation.observe(1, 'a', "uu", FETCHES).status, BrokerStatus::Unfenced);
        // Frozen: peer brokers list it until its session ends.
        assert_eq!(simulation.observe(5, 's', "uu", LeaderRow::Fetched(4_000)).status, BrokerStatus::Unfenced);
        let frozen = simulation.observe(1, 's', "uu", LeaderRow::Fetched(5_000));
        assert_eq!((frozen.status, frozen.since), (BrokerStatus::Frozen, at(9)));
        assert_eq!(simulation.observe(1, 'a', "uu", FETCHES).status, BrokerStatus::Unfenced);
        // All controllers and other brokers are down: it keeps its status while it responds.
        assert_eq!(simulation.observe(300, 'a', "", LeaderRow::NoLeader).status, BrokerStatus::Unfenced);
        assert_eq!(simulation.observe(1, 'c', "", LeaderRow::NoLeader).status, BrokerStatus::Starting);
        assert_eq!(simulation.observe(1, 'a', "", LeaderRow::NoLeader).status, BrokerStatus::Unknown);
    }

    #[test]
    fn running_broker_may_need_thirty_seconds_to_respond() {
        for leader in [FETCHES, LeaderRow::NoLeader] {
            let mut simulation = BrokerSimulation::of(&[101, 102, 103]);
            for _ in 0..2 {
                simulation.observe(1, 'a', "uu", leader);
                assert_eq!(simulation.observe(30, 's', "uu", leader).status, BrokerStatus::Unfenced);
            }
            assert_eq!(simulation.observe(1, 's', "uu", leader).status, BrokerStatus::Frozen);
        }
    }

    #[test]
    fn broker_that_is_cut_off_does_not_keep_its_status() {
        let mut simulation = BrokerSimulation::of(&[101, 102, 103]);
        assert_eq!(simulation.observe(3, 'a', "uu", FETCHES).status, BrokerStatus::Unfenced);
        // Other brokers confirm it.
        assert_eq!(simulation.observe(60, 'a', "uu", LeaderRow::Unreachable).status, BrokerStatus::Unfenced);
        assert_eq!(simulation.observe(3, 'a', "uu", FETCHES).status, BrokerStatus::Unfenced);
        assert_eq!(simulation.observe(10, 'a', "", LeaderRow::Unreachable).status, BrokerStatus::Unfenced);
        assert_eq!(simulation.observe(1, 'a', "", LeaderRow::Unreachable).status, BrokerStatus::Unknown);
    }

    #[test]
    fn metadata_is_stale_after_thirty_seconds_behind() {
        let mut simulation = BrokerSimulation::of(&[101, 102, 103]);
        let fresh = simulation.observe(40, 'a', "uu", FETCHES);
        assert_eq!((fresh.status, fresh.metadata_lag), (BrokerStatus::Unfenced, Some(0)));
        let mut simulation = BrokerSimulation::of(&[101, 102, 103]);
        assert_eq!(simulation.observe(31, 'A', "uu", FETCHES).status, BrokerStatus::Unfenced);
        let stale = simulation.observe(1, 'A', "uu", FETCHES);
        assert_eq!((stale.status, stale.metadata_lag), (BrokerStatus::Stale, Some(1_053)));
        assert_eq!(simulation.observe(1, 'a', "uu", FETCHES).status, BrokerStatus::Unfenced);
        // Without a leader no record is committed.
        assert_eq!(simulation.observe(300, 'a', "uu", LeaderRow::NoLeader).status, BrokerStatus::Unfenced);
    }
}
