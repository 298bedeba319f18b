//! Settings of small clusters, for cases that add their own lines.

use std::fs;
use std::ops::Range;

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::testbed::context::CaseContext;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SmallLayout {
    /// This number of combined nodes: demo-0, demo-1 …
    Combined(u32),
    /// This number of controllers, demo-0 …, with node ids from 0, and one broker, broker-0, with node id 10.
    Dedicated(u32),
}

/// Settings for the certificate `node`, issued by kraftlet's local CA. The caller can append lines to this entry.
pub const LOCAL_CA: &str = "certificates:\n  node:\n    source:\n      localCa: {folder: \"@/ca\"}\n";

/// Settings for the certificate `node`, read from a folder for each pod.
pub const MOUNTED_CERTIFICATE: &str =
    "certificates:\n  node:\n    source:\n      mounted: {folder: \"@/mounted/{pod}\"}\n";

impl SmallLayout {
    fn pods(self) -> Vec<String> {
        let (count, broker) = match self {
            Self::Combined(count) => (count, None),
            Self::Dedicated(count) => (count, Some("broker-0".to_owned())),
        };
        (0..count).map(|ordinal| format!("demo-{ordinal}")).chain(broker).collect()
    }

    fn pools(self) -> String {
        match self {
            Self::Combined(count) => {
                format!("- {{statefulSet: demo, roles: [broker, controller], replicas: {count}}}\n")
            }
            Self::Dedicated(count) => format!(
                "- {{statefulSet: demo, roles: [controller], replicas: {count}, nodeIds: {{last: 9}}}}\n\
                 - {{statefulSet: broker, roles: [broker], replicas: 1, nodeIds: {{first: 10}}}}\n"
            ),
        }
    }
}

/// Creates a small cluster in the folder of the case. `more` has additional lines for its settings, which must include
/// `certificates`. In these lines, `@` stands for the folder.
pub fn small_cluster(context: &CaseContext<'_>, release: &str, layout: SmallLayout, more: &str) -> Result<TestCluster> {
    let cluster = TestCluster::with_pods(context.testbed, &context.folder, release, layout.pods())?;
    let (id, prefix, pools) = (cluster.programs.random_id()?, &cluster.addresses.prefix, layout.pools());
    let settings = format!(
        "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: demo\nclusterId: {id}\nkafkaVersion: {release}\n\
         formed: false\npools:\n{pools}host: \"{prefix}.{{nodeId+1}}\"\nbindHost: \"{prefix}.{{nodeId+1}}\"\n\
         runFolder: \"@/pods/{{pod}}/run\"\npropertiesFolder: \"@/properties\"\n\
         storage:\n  logDirs: [\"@/pods/{{pod}}/data\"]\n{more}"
    );
    fs::write(cluster.settings_file(), settings.replace('@', &cluster.folder.display().to_string()))?;
    Ok(cluster)
}

/// Settings for a dynamic quorum whose initial controllers have these node ids.
pub fn dynamic_quorum_settings(context: &CaseContext<'_>, node_ids: Range<u32>) -> Result<String> {
    let mut text = "quorum:\n  type: dynamic\n  initialControllers:\n".to_owned();
    for node_id in node_ids {
        let directory_id = context.testbed.programs()?.random_id()?;
        text.push_str(&format!("  - {{nodeId: {node_id}, directoryId: {directory_id}}}\n"));
    }
    Ok(text)
}
