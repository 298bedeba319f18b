//! What is a warning for a node that has run, and a refusal when its disks are formatted.

use crate::base::Reason;
use crate::node::inputs::NodeInputs;
use crate::program::{CommandError, Exit};
use crate::storage::{LogDirOutcome, PlannedLogDir, StoragePlan};

/// Refuses to format for a release whose layout is unknown, and to create a cluster in which anybody can be any user.
pub fn check_first_start(inputs: &NodeInputs, plan: &StoragePlan) -> Result<(), CommandError> {
    let NodeInputs { cluster, node, .. } = inputs;
    let is_new = |dir: &PlannedLogDir| matches!(dir.outcome, LogDirOutcome::ToFormat { .. });
    let mut refusals = Vec::new();
    let version = cluster.kafka_version;
    if let Some(dir) = plan.directories.iter().find(|dir| is_new(dir))
        && !version.is_known()
        && !cluster.has_chosen_metadata_version
    {
        let known = version.nearest_known();
        let message = format!(
            "log directory {} is not formatted, and the layout of Kafka {version} is unknown; want a newer kraftlet, \
             or `metadataVersion: \"{known}\"` in the settings to format it as Kafka {known} does",
            dir.path.display()
        );
        refusals.push((message, Reason::KafkaNewerThanKraftlet));
    }
    // The brokers of a new cluster also find a leader, so only a controller can conclude that the cluster has run.
    let has_found_quorum = node.pool.roles.is_controller()
        && plan
            .notes
            .iter()
            .any(|note| matches!(note.reason, Reason::EmptyDiskVerified | Reason::ControllerIsObserver));
    if !cluster.formed && !has_found_quorum && plan.directories.iter().all(is_new) {
        let unsecured = inputs.warnings.iter().filter(|warning| warning.reason == Reason::UnsignedTokensAccepted);
        let hint = "a cluster that has run starts with `formed: true`";
        refusals.extend(unsecured.map(|warning| (format!("{}; {hint}", warning.message), warning.reason)));
    }
    CommandError::from_messages(Exit::Usage, refusals).map_or(Ok(()), Err)
}
