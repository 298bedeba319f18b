//! How a container of a Kafka pod has ended, as the kubelet reports it.

use std::time::SystemTime;

/// The last end of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerExit {
    pub container: String,
    pub exit_code: i32,
    /// The word of the container runtime, such as `Error` or `OOMKilled`.
    pub runtime_reason: String,
    /// What the container wrote to its termination log.
    pub message: String,
    pub ended_at: Option<SystemTime>,
    pub restart_count: u32,
    pub sequel: ExitSequel,
}

/// What has become of the container since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitSequel {
    /// The ended container is still the current one.
    Terminated,
    /// The kubelet waits before it starts the next one.
    Waiting,
    Running,
}

/// 128 plus the number of the signal. The JVM ends with it after a clean shutdown.
const SIGTERM_EXIT_CODE: i32 = 143;

impl ContainerExit {
    pub fn is_oom_killed(&self) -> bool {
        self.runtime_reason == "OOMKilled"
    }

    /// Whether the container has failed, and was not stopped. After a restart of the machine, the runtime does not know
    /// how its containers have ended.
    pub fn is_failure(&self) -> bool {
        let is_unknown = matches!(self.runtime_reason.as_str(), "Unknown" | "ContainerStatusUnknown");
        self.is_oom_killed() || !is_unknown && ![0, SIGTERM_EXIT_CODE].contains(&self.exit_code)
    }

    /// Whether its log is that of `kubectl logs --previous`.
    pub fn is_previous(&self) -> bool {
        self.sequel != ExitSequel::Terminated
    }
}
