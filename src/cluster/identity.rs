//! The webhook's record of a cluster in kraftlet's state: its ids, and whether it has formed.
//!
//! A chart must render the same text each time, so it can contain neither. For settings without a `clusterId`, the webhook
//! makes random ids before the first pod. Other settings only need the record so that no person has to set `formed`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::{Reason, ReportedError};
use crate::kafka::{ClusterId, DirectoryId, NodeId};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterIdentity {
    format_version: u32,
    pub cluster_id: ClusterId,
    pub formed: bool,
    /// Empty once the cluster has formed, so that no new disk can get one of these ids.
    pub(crate) initial_controllers: BTreeMap<NodeId, DirectoryId>,
}

/// The name of the record's file, and the end of its key.
pub const IDENTITY_KEY: &str = "identity.json";

const FORMAT_VERSION: u32 = 1;

impl ClusterIdentity {
    pub fn of_new_cluster(cluster_id: ClusterId, initial_controllers: BTreeMap<NodeId, DirectoryId>) -> Self {
        Self { format_version: FORMAT_VERSION, cluster_id, formed: false, initial_controllers }
    }

    pub fn of_formed_cluster(cluster_id: ClusterId) -> Self {
        Self { format_version: FORMAT_VERSION, cluster_id, formed: true, initial_controllers: BTreeMap::new() }
    }

    pub fn encode(&self) -> String {
        format!("{:#}\n", serde_json::json!(self))
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, ReportedError> {
        let invalid = |cause: String| {
            ReportedError::new(Reason::SettingsInvalid, format!("the identity of the cluster cannot be read: {cause}"))
        };
        let identity: Self = serde_json::from_slice(bytes).map_err(|error| invalid(error.to_string()))?;
        if identity.format_version != FORMAT_VERSION {
            return Err(invalid(format!(
                "its formatVersion is {}, expected {FORMAT_VERSION}",
                identity.format_version
            )));
        }
        Ok(identity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{Cluster, QuorumVoters, parse_settings, random_identity};

    fn cluster(replicas: u32, more: &str) -> Cluster {
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nkafkaVersion: 4.4.0\n\
             pools: [{{statefulSet: events, roles: [broker, controller], replicas: {replicas}}}]\n\
             quorum: {{type: dynamic}}\n{more}"
        );
        parse_settings("cluster.yaml", settings.as_bytes()).unwrap()
    }

    fn new_identity() -> ClusterIdentity {
        random_identity(&cluster(3, "")).unwrap()
    }

    #[test]
    fn initial_voters_exist_only_until_the_cluster_has_formed() {
        let identity = new_identity();
        for replicas in [3, 5] {
            let new = cluster(replicas, "").with_identity(identity.clone()).unwrap();
            assert_eq!(new.quorum, QuorumVoters::Dynamic(identity.initial_controllers.clone()));
            assert_eq!((new.required_id().unwrap(), new.is_formed()), (&identity.cluster_id, Ok(false)));
        }
        assert_eq!(identity.initial_controllers.len(), 3);
        let formed = cluster(2, "").with_identity(ClusterIdentity::of_formed_cluster(identity.cluster_id)).unwrap();
        assert_eq!((formed.is_formed(), formed.quorum), (Ok(true), QuorumVoters::Dynamic(BTreeMap::new())));
    }

    #[test]
    fn new_cluster_needs_all_its_initial_controllers() {
        let error = cluster(2, "").with_identity(new_identity()).unwrap_err();
        assert!(error.to_string().contains("lack one of the controllers"), "{error}");
    }

    #[test]
    fn settings_with_an_id_take_formed_from_its_record() {
        const ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";
        let unformed = ClusterIdentity::of_new_cluster(ID.parse().unwrap(), BTreeMap::new());
        for (more, record, want) in [
            ("", ClusterIdentity::of_formed_cluster(ID.parse().unwrap()), true),
            ("", ClusterIdentity::of_formed_cluster(new_identity().cluster_id), false),
            ("", unformed.clone(), false),
            ("formed: true", unformed, true),
        ] {
            let own = cluster(1, &format!("clusterId: {ID}\n{more}")).with_identity(record.clone()).unwrap();
            assert_eq!((own.required_id().unwrap().as_str(), own.is_formed()), (ID, Ok(want)), "{more} {record:?}");
        }
    }

    #[test]
    fn format_1_is_read_and_others_are_refused() {
        let text = r#"{"clusterId": "Xk3vXo2uTwq9ZQbn0eM1Jw", "formatVersion": 1, "formed": false,
                       "initialControllers": {"0": "JEXY6aqzQY-32P5TStzaFg"}}"#;
        let identity = ClusterIdentity::decode(text.as_bytes()).unwrap();
        assert_eq!(identity.initial_controllers.values().next().unwrap().to_string(), "JEXY6aqzQY-32P5TStzaFg");
        assert_eq!(ClusterIdentity::decode(identity.encode().as_bytes()).unwrap(), identity);
        for damaged in [text.replace(": 1", ": 2"), text.replace("\"formed\": false,", ""), String::new()] {
            assert!(ClusterIdentity::decode(damaged.as_bytes()).is_err(), "{damaged}");
        }
    }
}
