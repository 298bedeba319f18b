//! `kubectl kraftlet explain`: prints the `server.properties` that a pod would have with the current settings.
//!
//! The settings come from their ConfigMap, and the pod's environment from the API server. Files in the pod
//! (additional properties, passwords) are not read. The output names them.
//!
//! This file does I/O.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::{Value as Json, json};

use crate::base::reporting::BoundedText;
use crate::base::{Finding, Reason, Severity};
use crate::cluster::{Cluster, ClusterNode, ImageProfile, PropertyLine, StoreType};
use crate::kubernetes::IMAGE_PROFILE_VARIABLE;
use crate::node::PodInputs;
use crate::program::{BOLD, CommandError, Exit, OutputFormat};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, ObjectName, SettingsConfigMap, with_cluster};
use crate::{cluster, init, kubernetes, node};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet explain --namespace prod events-0
  kubectl kraftlet explain --namespace prod events-0 --output json | jq '.changes'

To see the plan for the log directories, run the command in the pod:
  kubectl exec events-0 --namespace prod --container kraftlet -- kraftlet explain

Required permissions: list pods; get configmaps; get and create pods/portforward.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong settings or usage.")]
pub(crate) struct KubectlExplainArgs {
    /// The pod, as NAME or pod/NAME
    #[arg(value_name = "POD", value_parser = ObjectName::parse_pod)]
    pod: String,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

struct PodPropertiesView {
    cluster: Cluster,
    node: ClusterNode,
    lines: Vec<PropertyLine>,
    warnings: Vec<String>,
    /// The properties that a restart would change; `None` if the agent has not compared them yet.
    changed: Result<Option<Vec<BoundedText>>, String>,
    unknown: Vec<String>,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlExplainArgs) -> Result<String, CommandError> {
    let view = with_cluster(cluster, CommandAccess::Change, async |session| read_view(&session, &args.pod).await)?;
    Ok(args.output.render(|| view.table(), || view.json()))
}

async fn read_view(session: &ClusterSession, pod: &str) -> Result<PodPropertiesView, CommandError> {
    let pod = session.pod_named(&ObjectName::Pod(pod.to_owned()))?;
    let cluster = SettingsConfigMap::read(session, pod).await?.cluster;
    let (environment, mut unknown) = pod.environment(session.api.namespace());
    let facts =
        kubernetes::parse_pod_metadata(&environment, "", &BTreeMap::new()).map_err(CommandError::invalid_input)?;
    let node = cluster.node(&facts).map_err(CommandError::invalid_input)?;
    let variable = IMAGE_PROFILE_VARIABLE;
    let image_profile = environment.get(variable).map_or(Ok(ImageProfile::Apache), |name| {
        let unknown = |want: String| format!("{variable} of the pod is {name:?}, expected {want}");
        name.parse::<ImageProfile>()
            .map_err(|want| CommandError::new(Exit::Usage, Reason::EnvironmentInvalid, unknown(want)))
    })?;
    let pod_inputs = PodInputs { environment, image_profile, facts };
    let server = node::server_properties(&cluster, &node, &pod_inputs, &BTreeMap::new(), None)?;
    unknown.push(format!("the files in {} of the pod", BoundedText::new(&cluster.properties_folder)));
    if cluster.certificates.values().any(|one| one.store_type == StoreType::Pkcs12) {
        unknown.push("the passwords of PKCS12 stores".to_owned());
    }
    let changed = session.fetch_status(pod).await.map(|snapshot| snapshot.changed_keys);
    let warnings = server.findings.iter().map(Finding::with_reason).collect();
    Ok(PodPropertiesView { cluster, node, lines: server.properties.lines, warnings, changed, unknown })
}

impl PodPropertiesView {
    fn table(&self) -> String {
        let (ClusterNode { pod, node_id, pool, .. }, version) = (&self.node, self.cluster.kafka_version);
        let mut text = format!("{BOLD}{pod}{BOLD:#}: node {node_id}, {}, Kafka {version}\n", pool.roles);
        text.push_str(&format!("\n{BOLD}server.properties{BOLD:#}\n{}", init::render_lines(&self.lines)));
        text.push_str(&init::render_ignored_lines(&self.lines, version));
        text.extend(self.warnings.iter().map(|warning| format!("\n{}\n", Severity::Warning.label(warning))));
        let pending = match &self.changed {
            Ok(Some(keys)) if keys.is_empty() => "Kafka was started with these properties.".to_owned(),
            Ok(Some(keys)) => {
                let keys: Vec<&str> = keys.iter().map(BoundedText::as_str).collect();
                format!("A restart is pending: Kafka was started with different values for {}.", keys.join(", "))
            }
            Ok(None) => "A restart may be pending: the agent has not compared the settings yet.".to_owned(),
            Err(error) => format!("A restart may be pending: {error}."),
        };
        let unknown = self.unknown.join("; ");
        text.push_str(&format!("\n{pending}\nNot included, because only the pod has them: {unknown}.\n"));
        text
    }

    fn json(&self) -> Json {
        json!({
            "pod": self.node.pod.to_string(),
            "nodeId": self.node.node_id.get(),
            "roles": self.node.pool.roles.to_string(),
            "lines": init::lines_to_json(&self.lines),
            "ignored": cluster::ignored_properties(&self.lines, self.cluster.kafka_version),
            "warnings": self.warnings,
            "changes": self.changed.as_ref().ok(),
            "notRead": self.unknown,
        })
    }
}
