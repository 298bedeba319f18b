//! The demo in pods of a real Kubernetes, with manifests/install and the chart for Kafka.

use anyhow::Result;
use kraftlet_e2e::harness::case::CaseContext;
use kraftlet_e2e::kubernetes::chart::{ANONYMOUS_CLIENTS, SHORT_LEAVES};
use kraftlet_e2e::kubernetes::kafka::KafkaPods;
use kraftlet_e2e::kubernetes::machine::KubernetesDelays;
use kraftlet_e2e::kubernetes::network::IPV4;
use kraftlet_e2e::kubernetes::{KubernetesCluster, KubernetesSetup};
use kraftlet_e2e::machine::kubernetes_programs::KubernetesRelease;
use kraftlet_e2e::wait;

use crate::events::print_event;

pub(crate) const SETUP: KubernetesSetup = KubernetesSetup {
    release: KubernetesRelease::V1_34,
    profile: None,
    delays: KubernetesDelays::Short,
    addresses: IPV4,
};

const PODS: [&str; 3] = ["events-0", "events-1", "events-2"];

/// Shows automatic renewals, the deletion of the quorum leader, and renewals with `kubectl kraftlet`. Unless `once` is
/// set, it then prints renewals until Ctrl-C.
pub(crate) fn run_demo(context: &CaseContext<'_>, once: bool) -> Result<()> {
    print_event("starting Kubernetes and building the images, then kubectl apply -k manifests/install");
    let cluster = &mut KubernetesCluster::start(context, SETUP)?;
    cluster.install(context)?;

    let kafka = KafkaPods::new(context, cluster, "demo", &PODS)?;
    print_event("helm install events manifests/kafka, with leaves that are valid for four minutes");
    kafka.install_chart(&[ANONYMOUS_CLIENTS, SHORT_LEAVES])?;
    print_event("three pods are ready, and the quorum is healthy");

    kafka.start_clients_of_signer()?;
    print_event("clients produce and consume; kubectl kraftlet status");
    print!("{}", kafka.run_plugin(&["status"])?.output());
    print_renewals(&kafka)?;

    let leader = kafka.leader()?;
    print_event(&format!("kubectl delete pod {leader}, the quorum leader"));
    kafka.kubectl(&["delete", "pod", &leader, "--wait=true"])?;
    kafka.expect_healthy()?;
    print_event(&format!("{leader} runs again, and the quorum is healthy; kubectl kraftlet renew --all"));
    print!("{}", kafka.run_plugin(&["renew", "--all"])?.output());
    print!("{}", kafka.run_plugin(&["status"])?.output());
    if !once {
        print_event("the cluster continues to run; stop it with Ctrl-C");
        loop {
            print_renewals(&kafka)?;
        }
    }

    kafka.stop_clients()?;
    kafka.expect_no_restarts(true)?;
    print_event("no request failed, no record was lost, and no container was restarted");
    Ok(())
}

/// Waits until each pod has renewed its leaf without an order, and prints each new leaf.
fn print_renewals(kafka: &KafkaPods<'_>) -> Result<()> {
    let mut pending: Vec<(&String, String)> = kafka.pods.iter().zip(kafka.presented_leaves()?).collect();
    wait::until("every pod has renewed its leaf", || {
        pending.retain(|(pod, old)| match kafka.presented_leaf(pod, false) {
            Ok(leaf) if leaf != *old => {
                print_event(&format!("{pod} presents a new leaf, {leaf}, on all channels"));
                false
            }
            _ => true,
        });
        wait::holds(pending.is_empty(), || format!("{} pods have not renewed", pending.len()))
    })
}
