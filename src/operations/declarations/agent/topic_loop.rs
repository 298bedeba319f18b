//! Applies the topics of the settings.
//!
//! This file does I/O.

use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent::SidecarContext;
use crate::base::{Reason, error_chain};
use crate::cluster::DeclaredTopics;
use crate::kafka::KafkaConnection;
use crate::operations::declarations::agent::first_placement::{FirstPlacement, POLL_INTERVAL};
use crate::operations::declarations::agent::topic_round::TopicRound;
use crate::operations::declarations::agent::topic_survey::TopicSurvey;
use crate::operations::declarations::progress::TOPICS;
use crate::operations::declarations::seen_topics::SeenTopics;
use crate::operations::rounds::{RoundEnd, RoundReport, Rounds};

struct TopicLoop<'a> {
    rounds: Rounds<'a>,
    placement: FirstPlacement,
    survey: TopicSurvey,
    seen: SeenTopics,
}

/// The rounds continue for this long, so that this agent contradicts those that still have the entries.
const TIME_AFTER_LAST_ENTRY: Duration = Duration::from_mins(4);

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    if !context.channels.roles.is_broker() || context.is_attached() {
        return pending().await;
    }
    let mut settings = context.state.topics.subscribe();
    let mut approvals = context.state.approvals.subscribe();
    let mut state = TopicLoop {
        rounds: Rounds::new(&context, TOPICS, Reason::DeclarationNotApplied),
        placement: FirstPlacement::default(),
        survey: TopicSurvey::default(),
        seen: SeenTopics::default(),
    };
    let mut needed_until = Instant::now();
    loop {
        state.placement.observe(&state.rounds).await;
        approvals.mark_unchanged();
        let topics = settings.borrow_and_update().clone();
        if topics.as_ref().is_some_and(|topics| !topics.entries.is_empty()) {
            needed_until = Instant::now() + TIME_AFTER_LAST_ENTRY;
        }
        let pause = if let Some(topics) = topics
            && Instant::now() < needed_until
        {
            state.rounds.announce(Some(topics.revision), topics.entries.len());
            let result = state.run_round(&topics).await;
            state.rounds.finish(result)
        } else {
            state.rounds.withdraw();
            Duration::MAX
        };

        let pause = if state.placement.has_ended() { pause } else { pause.min(POLL_INTERVAL) };
        tokio::select! {
            Ok(()) = settings.changed() => {}
            Ok(()) = approvals.changed() => {}
            () = sleep(pause) => {}
        }
    }
}

impl TopicLoop<'_> {
    async fn run_round(&mut self, topics: &DeclaredTopics) -> Result<RoundReport, RoundEnd> {
        if !self.rounds.context.publisher.latest().is_serving_broker() {
            return Err(RoundEnd::NotReady);
        }
        self.rounds.vote().await?;
        let mut connection = self.rounds.connect().await?;
        let result = self.apply(&mut connection, topics).await;
        connection.close().await;
        result
    }

    async fn apply(
        &mut self,
        connection: &mut KafkaConnection,
        topics: &DeclaredTopics,
    ) -> Result<RoundReport, RoundEnd> {
        let round = TopicRound::observe(connection, topics).await?;
        if round.has_existing_topic() {
            self.placement = FirstPlacement::Ended;
        }
        self.placement.check()?;

        let report = round.apply(self.rounds.context, connection, &mut self.seen).await?;
        if !report.has_written
            && let Err(error) = self.survey.update(connection, topics).await
        {
            tracing::debug!("cannot list the topics that are not declared: {}", error_chain(&error));
        }
        Ok(RoundReport { note: self.survey.undeclared.clone(), ..report })
    }
}
