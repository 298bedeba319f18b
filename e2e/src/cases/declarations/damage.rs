//! The steps by which a node loses its SCRAM logins (KAFKA-20774), with Kafka's default settings for snapshots.

use anyhow::Result;
use kraftlet::kafka::ScramMechanism;

use crate::cases::declarations::users::{delete_by_hand, set_by_hand};
use crate::cluster::TestCluster;
use crate::cluster::snapshots::write_until_snapshots;
use crate::cluster::tools::run_tools;
use crate::harness::case::CaseContext;
use crate::kraftlet_client::KraftletClient;
use crate::wait;

/// Its hash falls into the first bucket of a `HashMap`. With other names, a deletion causes the loss only by chance.
pub(super) const VISITED_FIRST: &str = "app35489";

/// A login that is made by hand, so no agent can restore it.
pub(super) const TOOL: (&str, &str) = ("tool", "by-hand");

/// Until its next snapshot, each node that restarts loses [`TOOL`]. The cluster must have had no login.
pub(super) fn prepare_loss(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let commands = [set_by_hand(VISITED_FIRST, "any"), set_by_hand(TOOL.0, TOOL.1), delete_by_hand(VISITED_FIRST)];
    run_tools(context, cluster, &commands.concat()).map(drop)
}

/// After this, the controllers of these pods lack the logins too. The leader is another node.
pub(super) fn complete_loss(cluster: &mut TestCluster, pods: &[&str]) -> Result<()> {
    pods.iter().try_for_each(|pod| cluster.restart_pod(pod))?;
    write_until_snapshots(cluster)?;
    pods.iter().try_for_each(|pod| cluster.restart_pod(pod))?;
    wait::until("an intact controller leads", || {
        let leader = cluster.pod_of(cluster.client()?.leader()?)?;
        let is_damaged = pods.contains(&leader.as_str());
        if is_damaged {
            cluster.restart_pod(&leader)?;
        }
        wait::holds(!is_damaged, || leader)
    })
}

/// Deletes [`TOOL`], and waits until the Kafka of each of these pods has exited for that reason.
pub(super) fn crash(context: &CaseContext<'_>, cluster: &mut TestCluster, pods: &[&str]) -> Result<()> {
    let node = cluster.first_broker()?;
    let login = [(TOOL.0.to_owned(), ScramMechanism::Sha512)];
    let client = KraftletClient::read(&node.store_folder())?;
    // The quorum may be lost before the response.
    let response = client.query(&node.listener_at(9091)?, async |kafka| kafka.alter_scram_logins(&login, &[]).await);
    context.note(format_args!("the deletion has a response: {}", response.is_ok()));
    for pod in pods {
        let kafka = &mut cluster.node_mut(pod)?.kafka;
        kafka.wait()?;
        context
            .verify_that(&format!("{pod} crashes"), kafka.check_logged(0, &["Unable to find credential to delete"]))?;
    }
    Ok(())
}
