//! Tests `kubectl kraftlet recover-quorum` with a fake API server and fake agents, while a second command runs.

use serde_json::{Value, json};

use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::plugin::{PROXY_SCRIPT, cluster, run_plugin};
use crate::support::replaced_cluster::{CONFIG_MAP, SETTINGS};

/// A recovery whose controllers are being stopped.
fn record(revision: u64) -> Value {
    let record = json!({"formatVersion": 1, "clusterId": "Xk3vXo2uTwq9ZQbn0eM1Jw", "revision": revision,
        "givenUp": [], "preparing": "stopping"});
    json!(record.to_string())
}

/// The agents send something that is no response of theirs, as when their pods stop.
fn with_unfinished_recovery() -> FakeCluster {
    let proxied = cluster();
    proxied.objects.put(CONFIG_MAP, json!({"data": {"cluster.yaml": SETTINGS, "recovery.json": record(1)}}));
    for agent in proxied.agents.lock().unwrap().values_mut() {
        agent.insert("/v1/recovery", (200, json!("")));
    }
    proxied
}

#[test]
fn command_ends_when_another_has_taken_over() {
    let proxied = with_unfinished_recovery();
    let (code, _, errors) = std::thread::scope(|scope| {
        let first = scope.spawn(|| run_plugin(&proxied, PROXY_SCRIPT, "recover-quorum --confirm --timeout 60s"));
        let is_unchanged = || proxied.objects.get(CONFIG_MAP).unwrap()["data"]["recovery.json"] == record(1);
        while is_unchanged() && !first.is_finished() {
            std::thread::yield_now();
        }
        let (_, _, errors) = run_plugin(&proxied, PROXY_SCRIPT, "recover-quorum --confirm --timeout 1s");
        assert!(errors.contains("[RecoveryTimedOut]"), "{errors}");
        first.join().unwrap()
    });
    assert_eq!(code, 2, "{errors}");
    assert!(errors.starts_with("error: another recovery is running") && errors.lines().count() == 1, "{errors}");
}

#[test]
fn pod_that_restarts_is_not_taken_for_another_program() {
    let (_, output, _) = run_plugin(&with_unfinished_recovery(), PROXY_SCRIPT, "recover-quorum");
    assert!(output.contains("the pod may be restarting") && !output.contains("not from a kraftlet agent"), "{output}");
}
