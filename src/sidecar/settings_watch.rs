//! Watches the mounted settings and their ConfigMap, and writes the copy of [`PresentSettings`].
//!
//! It has no heartbeat: without the API server or without the permission, the agent uses its mount.
//!
//! This file does I/O.

use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use kube::core::params::{ListParams, WatchParams};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::base::{HasReason, ReportedError, error_chain};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult, CONFIG_MAP_VARIABLE, SETTINGS_KEY};
use crate::node::PresentSettings;
use crate::sidecar::file_watch::FileWatch;
use crate::state::ConfigMapData;

#[derive(Deserialize)]
struct WatchedConfigMap {
    #[serde(default)]
    data: ConfigMapData,
}

/// A copy is written again well within its lifetime.
const COPY_INTERVAL: Duration = Duration::from_secs(60);

/// It limits the requests if each watch ends at once.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// After failures, the pause doubles up to this. The API server may log each denied request.
const MAX_PAUSE: Duration = Duration::from_mins(2);

/// Never returns.
pub(crate) async fn run(settings: PresentSettings, changes: Rc<Notify>) {
    tokio::join!(watch_mount(&settings, &changes), watch_config_map(&settings, &changes));
}

async fn watch_mount(settings: &PresentSettings, changes: &Notify) {
    loop {
        let mut watch = FileWatch::new(vec![settings.mounted.clone()]);
        // The file may have changed while nothing watched it.
        changes.notify_one();
        watch.wait_for_change().await;
    }
}

async fn watch_config_map(settings: &PresentSettings, changes: &Notify) {
    let Ok(name) = std::env::var(CONFIG_MAP_VARIABLE) else { return pending().await };
    let mut pause = FIRST_PAUSE;
    loop {
        let (result, ()) = tokio::join!(copy_and_watch(&name, settings, changes), sleep(FIRST_PAUSE));
        let Err(error) = result else {
            pause = FIRST_PAUSE;
            continue;
        };

        if pause == FIRST_PAUSE {
            let cause = error_chain(&error);
            tracing::info!(reason = error.reason().name(), "changed settings may take two minutes to arrive: {cause}");
        }
        sleep(pause).await;
        pause = MAX_PAUSE.min(2 * pause);
    }
}

/// Returns when the ConfigMap is to be read again.
async fn copy_and_watch(name: &str, settings: &PresentSettings, changes: &Notify) -> Result<(), ReportedError> {
    let api = ApiClient::in_cluster().map_err(reported)?;
    // RBAC takes this selector as the name of the resource.
    let selector = format!("metadata.name={name}");
    let (text, version) = read_settings(&api, &selector).await.map_err(reported)?;

    let longest_wait = if settings.write_copy(text.as_deref())? { COPY_INTERVAL } else { Duration::MAX };
    changes.notify_one();

    timeout(longest_wait, wait_for_change(&api, &selector, &version)).await.unwrap_or(Ok(())).map_err(reported)
}

/// Also returns the version from which a watch can continue. That of the object itself may be too old for the API server.
async fn read_settings(api: &ApiClient, selector: &str) -> ApiResult<(Option<String>, String)> {
    let path = ApiResource::CONFIG_MAPS.in_namespace(api.namespace())?;
    let mut text = None;
    let mut take = |mut stored: WatchedConfigMap| text = stored.data.remove(SETTINGS_KEY);
    let version = api.for_each(&path, ListParams::default().fields(selector), &mut take).await?;
    Ok((text, version))
}

async fn wait_for_change(api: &ApiClient, selector: &str, version: &str) -> ApiResult<()> {
    let path = ApiResource::CONFIG_MAPS.in_namespace(api.namespace())?;
    let mut events = api.watch(&path, WatchParams::default().fields(selector).disable_bookmarks(), version).await?;
    events.next::<IgnoredAny>().await.map(drop)
}

fn reported(error: impl HasReason) -> ReportedError {
    ReportedError::retryable(error.reason(), error_chain(&error))
}
