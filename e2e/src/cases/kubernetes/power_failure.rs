//! Three combined nodes whose pods start one after another (`podManagementPolicy: OrderedReady`). The cluster forms, and
//! starts again after all pods have ended at once. Until two controllers run, no pod has a quorum, and Kubernetes
//! creates the next pod only when the previous one is ready.

use anyhow::Result;
use serde_json::json;

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", "")?;
    for spec in manifests.stateful_set_specs() {
        spec["podManagementPolicy"] = json!("OrderedReady");
    }
    kafka.install_manifests(&manifests)?;

    manifests.settings["formed"] = json!(true);
    kafka.apply(&manifests.render_settings())?;
    let before = kafka.pods.iter().map(|pod| kafka.uid(pod)).collect::<Result<Vec<_>>>()?;
    kafka.kubectl(&["delete", "pods", "--selector=app=events", "--grace-period=1"])?;
    kafka.pods.iter().zip(&before).try_for_each(|(pod, old)| kafka.expect_replaced(pod, old))
}
