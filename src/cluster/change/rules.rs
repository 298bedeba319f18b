//! How each setting may change.
//!
//! The webhook runs the checks of this table. `tests/it/reference.rs` writes the reference and the chart's list of
//! settings without a restart from it, and fails for a setting that it lacks.

use serde_json::Value;

use crate::base::{Finding, named_enum};
use crate::cluster::change::update::SettingsUpdate;
use crate::cluster::change::{access, connections, credentials, disks, members, notices, properties, topics};

#[derive(Debug, Clone, Copy)]
pub struct ChangeRule {
    /// Paths as in the reference. Each includes the keys below it.
    pub keys: &'static [&'static str],
    pub kind: ChangeKind,
    /// Markdown for the reference.
    pub note: &'static str,
    check: Option<fn(SettingsUpdate<'_>) -> Vec<Finding>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    AtOnce,
    /// Only `init` reads it, and a running pod does not need it.
    NextStart,
    Restart,
    /// By restarts, but with some values old and new nodes cannot work together.
    Stages,
    /// It is written to the disks of a new cluster.
    FirstStart,
    Never,
}

named_enum!(ChangeKind: AtOnce = "at once", NextStart = "at a pod's next start", Restart = "by a rolling restart",
    Stages = "in stages", FirstStart = "only at the first start", Never = "never");

pub const CHANGE_RULES: &[ChangeRule] = &[
    ChangeRule {
        keys: &["clients"],
        kind: ChangeKind::AtOnce,
        note: "The signer applies it to the next request. The ACLs are updated when most controllers have the new \
               settings. You must accept a change that [affects other clients](rules.md#acls-of-applications).",
        check: Some(access::other_clients),
    },
    ChangeRule {
        keys: &["topics[]"],
        kind: ChangeKind::AtOnce,
        note: "The agents [apply them](declarations.md#topics) when most brokers have the new settings.",
        check: Some(topics::check),
    },
    ChangeRule {
        keys: &["approvals[]"],
        kind: ChangeKind::AtOnce,
        note: "The agents apply [the approved changes](approvals.md).",
        check: None,
    },
    ChangeRule {
        keys: &["scramUsersFolder"],
        kind: ChangeKind::AtOnce,
        note: "The agents [read the folder](declarations.md#scram-users) once it is mounted in their pods.",
        check: None,
    },
    ChangeRule {
        keys: &["consumerLagMetrics", "membership", "pools[].maxReplicas"],
        kind: ChangeKind::AtOnce,
        note: "The agents apply the change.",
        check: None,
    },
    ChangeRule {
        keys: &["pools[].statefulSet"],
        kind: ChangeKind::AtOnce,
        note: "A different name creates a new pool, which needs different node ids. The chart restarts all pods if a \
               pool of controllers is added or removed.",
        check: Some(members::reused_ids),
    },
    ChangeRule {
        keys: &["pools[].replicas"],
        kind: ChangeKind::AtOnce,
        note: "A dynamic quorum must keep half of its controllers in each step. A static quorum changes by one \
               controller at a time, and needs a restart. The default replication factors follow the number of \
               brokers up to three, and also need a restart.",
        check: Some(members::voters),
    },
    ChangeRule {
        keys: &["formed", "strictProperties", "storage.formatEmptyDiskOf[]"],
        kind: ChangeKind::NextStart,
        note: "These settings determine what `init` refuses.",
        check: None,
    },
    ChangeRule {
        keys: &["kafkaVersion"],
        kind: ChangeKind::Restart,
        note: "You can downgrade to an older release only [until the features are finalized](../upgrade-kafka.md).",
        check: Some(disks::kafka_version),
    },
    ChangeRule {
        keys: &["properties"],
        kind: ChangeKind::Restart,
        note: "[Defaults for topics change at once](kafka-configuration.md#changes-without-a-restart), and a shorter \
               retention needs [an approval](approvals.md). Kafka's internal topics keep the values with which they \
               were created. Old and new nodes must accept each other's passwords and ciphers.",
        check: Some(properties::check),
    },
    ChangeRule {
        keys: &["pools[].roles[]"],
        kind: ChangeKind::Restart,
        note: "A pool of the chart cannot lose the role `broker`: add new pools, and then remove the old pool.",
        check: Some(members::roles),
    },
    ChangeRule {
        keys: &["pools[].rack"],
        kind: ChangeKind::Restart,
        note: "Existing replicas are not moved.",
        check: Some(notices::racks),
    },
    ChangeRule {
        keys: &[
            "certificates.<name>.names[]",
            "certificates.<name>.keyAlgorithm",
            "certificates.<name>.lifetime",
            "certificates.<name>.renewBeforePercentage",
        ],
        kind: ChangeKind::Restart,
        note: "These settings do not affect a certificate in a Secret or a folder.",
        check: Some(notices::certificates),
    },
    ChangeRule {
        keys: &["certificates.<name>.trust[]"],
        kind: ChangeKind::Restart,
        note: "To add a file for a listener between nodes, [accept `SuperUsersFromOtherCa`](certificate-sources.md#further-cas-in-the-nodes-trust). \
               Remove a file only when no node and no client depends on it.",
        check: Some(credentials::trust),
    },
    ChangeRule {
        keys: &["agent.port", "agent.ordersPort", "bindHost"],
        kind: ChangeKind::Restart,
        note: "During the restart, NetworkPolicies must allow both values of `agent.port`. A restarted agent cannot \
               reach the old agents, so its pod may stop again only after all pods have restarted. With the chart, \
               you must accept a new `agent.port`.",
        check: Some(notices::addresses),
    },
    ChangeRule {
        keys: &[
            "agent.events",
            "agent.terminationGracePeriodSeconds",
            "bootstrapService",
            "certificates.<name>.crls[]",
            "certificates.<name>.store",
            "certificates.<name>.storePasswordFile",
            "listeners[].allowSuperUsers",
            "pools[].nodeIds.last",
            "propertiesFolder",
            "reload",
            "runFolder",
        ],
        kind: ChangeKind::Restart,
        note: "",
        check: None,
    },
    ChangeRule {
        keys: &[
            "listeners[].name",
            "listeners[].for[]",
            "listeners[].port",
            "listeners[].advertisedPort",
            "listeners[].securityProtocol",
        ],
        kind: ChangeKind::Stages,
        note: "Between nodes: add a listener, switch the nodes to it, and remove the old one \
               ([example](../adopt/README.md#change-a-cluster-without-tls-to-tls)). A listener that only clients use \
               may change in one step, which can lock out its clients. With the chart, a new port for clients needs \
               stages: add a listener, move the clients, and remove the old one.",
        check: Some(connections::listeners),
    },
    ChangeRule {
        keys: &["listeners[].saslMechanisms[]"],
        kind: ChangeKind::Stages,
        note: "Between nodes: add the new mechanism, put it first, and remove the old one.",
        check: Some(connections::mechanisms),
    },
    ChangeRule {
        keys: &["host", "clusterDomain", "namespace", "listeners[].advertisedHost"],
        kind: ChangeKind::Stages,
        note: "Between nodes: add both names to `names` of the certificate, make the change while both resolve, and \
               remove them from `names`.",
        check: Some(connections::host_names),
    },
    ChangeRule {
        keys: &["certificates.<name>.source", "listeners[].certificate"],
        kind: ChangeKind::Stages,
        note: "Between nodes: list both CAs in `trust` and accept `SuperUsersFromOtherCa`, make the change, and \
               remove them from `trust`. `signer` and `podCertificate` have the same CA, so switching between them \
               takes one step.",
        check: Some(credentials::issuers),
    },
    ChangeRule {
        keys: &["certificates.<name>.commonName", "listeners[].clientAuth", "authorizer", "superUsers[]"],
        kind: ChangeKind::Stages,
        note: "If the principal of the nodes changes: list both principals in `superUsers`, make the change, and \
               remove the old one. Other changes take one step.",
        check: Some(credentials::principals),
    },
    ChangeRule {
        keys: &["agent.sasl"],
        kind: ChangeKind::Stages,
        note: "Make all nodes accept the new credentials, switch to them, and remove the old credentials.",
        check: Some(credentials::agent_login),
    },
    ChangeRule {
        keys: &["storage.logDirs[]", "storage.metadataLogDir"],
        kind: ChangeKind::Stages,
        note: "You can add a directory at the end in one step. To remove a directory, even by a revert, move its \
               replicas away and accept `LogDirsChanged`; [`init` checks that \
               too](repairs.md#remove-a-log-directory). The metadata log cannot be moved.",
        check: Some(disks::log_dirs),
    },
    ChangeRule {
        keys: &["quorum.type"],
        kind: ChangeKind::Stages,
        note: "Only [from static to dynamic](../how-to/without-helm.md#change-a-static-quorum-into-a-dynamic-one).",
        check: Some(members::quorum_type),
    },
    ChangeRule {
        keys: &["scramUsers[]"],
        kind: ChangeKind::FirstStart,
        note: "[Manage the users in a Secret](../how-to/sasl.md#scram) instead.",
        check: Some(disks::scram_users),
    },
    ChangeRule {
        keys: &["metadataVersion"],
        kind: ChangeKind::FirstStart,
        note: "[Finalize](../upgrade-kafka.md#3-finalize) the features instead.",
        check: Some(disks::metadata_version),
    },
    ChangeRule {
        keys: &["quorum.initialControllers[]"],
        kind: ChangeKind::FirstStart,
        note: "Change the controllers in `pools` instead.",
        check: Some(disks::initial_controllers),
    },
    ChangeRule {
        keys: &["clusterId"],
        kind: ChangeKind::FirstStart,
        note: "A different id is refused. The same id may move between the settings and kraftlet's state.",
        check: Some(members::cluster_id),
    },
    ChangeRule { keys: &["apiVersion", "kind", "name"], kind: ChangeKind::Never, note: "", check: Some(members::name) },
    ChangeRule {
        keys: &["pools[].nodeIds.first", "pools[].ordinalsStart"],
        kind: ChangeKind::Never,
        note: "Add a pool, and then remove the old one.",
        check: Some(members::node_ids),
    },
    ChangeRule {
        keys: &["service", "pools[].service"],
        kind: ChangeKind::Never,
        note: "Add a pool with its own Service, and then remove the old one.",
        check: Some(members::service),
    },
];

impl ChangeKind {
    /// Whether a running pod is outdated after such a change.
    pub fn needs_restart(self) -> bool {
        match self {
            Self::AtOnce | Self::NextStart | Self::FirstStart => false,
            Self::Restart | Self::Stages | Self::Never => true,
        }
    }
}

impl SettingsUpdate<'_> {
    /// The refusals and warnings, beginning with the strictest rules. The first sentence of each names its settings
    /// and the problem.
    pub fn findings(self) -> Vec<Finding> {
        CHANGE_RULES.iter().rev().filter_map(|rule| rule.check).flat_map(|check| check(self)).collect()
    }
}

/// The first key that differs between two files of settings, among those that may need stages.
pub(crate) fn changed_staged_key(before: &Value, now: &Value) -> Option<&'static str> {
    let mut keys = CHANGE_RULES.iter().filter(|rule| rule.kind == ChangeKind::Stages).flat_map(|rule| rule.keys);
    keys.find(|key| values_at(before, key) != values_at(now, key)).copied()
}

/// `key` has the form of [`ChangeRule::keys`].
pub(crate) fn values_at<'a>(settings: &'a Value, key: &str) -> Vec<&'a Value> {
    let mut values = vec![settings];
    for part in key.replace("[]", ".[]").split('.') {
        let parents = values.into_iter();
        values = match part {
            "[]" => parents.filter_map(Value::as_array).flatten().collect(),
            "<name>" => parents.filter_map(Value::as_object).flat_map(|entries| entries.values()).collect(),
            name => parents.filter_map(|parent| parent.get(name)).collect(),
        };
    }
    values
}
