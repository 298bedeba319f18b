//! What the sidecar of this pod runs on, for commands that are started beside it with `kubectl exec`.
//!
//! Such a command has the sidecar's environment variables and files. It must not depend on the mounted settings: an
//! attached pod has none, and they may be invalid just when the command is needed.
//!
//! This file does I/O.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::{Args, Command, FromArgMatches};

use crate::agent_api::AgentListenAddresses;
use crate::base::Reason;
use crate::kafka::KafkaVersion;
use crate::kubernetes::RUN_FOLDER_VARIABLE;
use crate::node::attach_args::{AttachArgs, pod_name};
use crate::node::inputs::{InputArgs, NodeInputs};
use crate::node::start_inputs;
use crate::program::{CommandError, Exit};

/// The sidecar of a Kafka that kraftlet did not configure.
pub struct AttachedAgent {
    pub pod: String,
    pub server_properties: PathBuf,
    pub kafka_version: Option<KafkaVersion>,
    pub addresses: AgentListenAddresses,
}

impl AttachedAgent {
    /// `None` unless `KRAFTLET_ATTACH` is set.
    pub fn from_environment() -> Result<Option<Self>, CommandError> {
        let Some(server_properties) = std::env::var_os("KRAFTLET_ATTACH") else { return Ok(None) };
        let matches = AttachArgs::augment_args(Command::new("kraftlet")).try_get_matches_from(["kraftlet"]);
        let args = matches.and_then(|matches| AttachArgs::from_arg_matches(&matches)).map_err(|error| {
            let error = error.to_string();
            let cause = error.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
            let message = format!("the KRAFTLET_ variables of the attached sidecar are not valid: {cause}");
            CommandError::new(Exit::Usage, Reason::EnvironmentInvalid, message)
        })?;
        Ok(Some(Self {
            pod: pod_name(),
            server_properties: server_properties.into(),
            kafka_version: args.kafka_version,
            addresses: args.listen_addresses(),
        }))
    }

    /// Refuses to select another pod, which only settings name. `command` is the subcommand of the plugin that can.
    pub fn check_selection(&self, args: &InputArgs, command: &str) -> Result<(), CommandError> {
        if args.pod_name.as_ref().is_none_or(|pod| *pod == self.pod) {
            return Ok(());
        }
        let message =
            format!("the sidecar of {} runs in attach mode, so it has no settings that list the other nodes", self.pod);
        let error = CommandError::new(Exit::Usage, Reason::SettingsMissing, message);
        Err(error.with_advice(&format!("kubectl kraftlet {command}")))
    }

    /// The address at which programs in this pod read its status.
    pub fn read_address(&self) -> SocketAddr {
        let bound = self.addresses.read_ip.filter(|ip| !ip.is_unspecified());
        SocketAddr::new(bound.unwrap_or(Ipv4Addr::LOCALHOST.into()), self.addresses.read_port)
    }
}

/// The inputs that `init` has accepted for the selected pod; `None` if this machine has no usable record of them.
pub fn accepted_inputs(args: &InputArgs) -> Option<NodeInputs> {
    // Standard input can be read only once.
    if args.settings == Path::new("-") {
        return None;
    }
    let run_folder = std::env::var_os(RUN_FOLDER_VARIABLE).map(PathBuf::from);
    start_inputs::read_recorded(args, run_folder.as_deref()).ok().flatten()
}
