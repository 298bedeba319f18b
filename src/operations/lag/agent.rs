//! The loop that reads the lag while the settings have `consumerLagMetrics`.
//!
//! This file does I/O.

use std::future::pending;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::agent::{ClusterEndpoints, SidecarContext};
use crate::base::{HasReason, error_chain};
use crate::health::ConsumerLag;
use crate::operations::lag::reader;

/// The interval of the shipped scrape jobs.
const PAUSE: Duration = Duration::from_secs(30);

/// A broker that takes over groups lists none until it has loaded them, which takes seconds.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    if !context.publisher.latest().node.roles.is_broker() {
        return pending().await;
    }
    let mut setting = context.state.exports_lag.subscribe();
    loop {
        let is_on = *setting.borrow_and_update();
        publish(&context, if is_on { ConsumerLag::Unknown } else { ConsumerLag::Off });
        tokio::select! {
            _ = setting.changed() => {}
            () = read_repeatedly(&context), if is_on => {}
        }
    }
}

async fn read_repeatedly(context: &SidecarContext) {
    let mut endpoints = ClusterEndpoints::default();
    let mut logged = None;
    loop {
        endpoints.refresh(context);
        // A broker that is cut off from the controllers still lists its former groups, with frozen offsets.
        let own_broker =
            if context.publisher.latest().is_serving_broker() { endpoints.own_broker.as_ref() } else { None };
        let Some(own_broker) = own_broker else {
            publish(context, ConsumerLag::Unknown);
            sleep(RETRY_PAUSE).await;
            continue;
        };
        match reader::read(own_broker).await {
            Ok(reading) => {
                publish(context, ConsumerLag::Read(Arc::new(reading)));
                logged = None;
                sleep(PAUSE).await;
            }
            Err(error) => {
                publish(context, ConsumerLag::Unknown);
                let reason = error.reason();
                if logged.replace(reason) != Some(reason) {
                    tracing::info!(reason = reason.name(), "cannot read the consumer lag: {}", error_chain(&error));
                }
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

fn publish(context: &SidecarContext, lag: ConsumerLag) {
    context.publisher.update(|snapshot| snapshot.consumer_lag = lag);
}
