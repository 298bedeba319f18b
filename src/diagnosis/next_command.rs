//! The next commands that findings suggest. They are safe to run and can be pasted into a shell.
//!
//! A person needs kubectl to run the doctor in a pod. On a machine with all nodes there is only kraftlet itself.

use crate::base::reporting::{BoundedText, ShellQuoted};
use crate::diagnosis::finding::NextCommand;

/// Where the doctor runs. The commands depend on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DoctorLocation {
    /// In this pod. The namespace may be unknown.
    Pod { pod: String, namespace: Option<String> },
    /// On the machine that runs all nodes, with the path of the settings file.
    Machine { settings: String },
    /// Outside the cluster, with the kubectl flags for context and namespace. Each flag has a leading space.
    Cluster { flags: String, cluster: String },
}

impl DoctorLocation {
    /// The command to run here. `pod` is the affected pod.
    pub fn command(&self, next: NextCommand, pod: &str) -> String {
        use NextCommand::{
            Check, Clients, ContainerLog, Date, Describe, Doctor, Events, Explain, Log, PlanRestart, Rebalance,
            RecoverQuorum, Renew, Replace, Restart, RestartPod, RestoreRevocations, RetryCreation, RollOut, RotateCa,
            Status, Unblock, Upgrade,
        };
        let quoted = ShellQuoted(pod);
        match self {
            Self::Pod { pod: own, namespace } => {
                let flag = namespace.as_ref().map(|name| format!(" --namespace {}", ShellQuoted(name)));
                let flag = flag.unwrap_or_default();
                match next {
                    Date => "date --utc".to_owned(),
                    Explain if own == pod => "kraftlet explain".to_owned(),
                    Renew if own == pod => "kraftlet renew".to_owned(),
                    Describe | Explain | Renew => format!("kubectl describe pod {quoted}{flag}"),
                    Doctor => format!("kubectl kraftlet doctor{flag}"),
                    Clients => format!("kubectl kraftlet clients{flag}"),
                    ContainerLog { container, is_previous } => log_command(pod, &container, is_previous, &flag),
                    Events if namespace.is_some() => format!("kubectl events{flag}"),
                    Upgrade => format!("kubectl kraftlet upgrade{flag}"),
                    RecoverQuorum => format!("kubectl kraftlet recover-quorum{flag}"),
                    Unblock => format!("kubectl kraftlet upgrade{flag} --unblock"),
                    Rebalance => format!("kubectl kraftlet rebalance{flag} {quoted}"),
                    RestoreRevocations => format!("kubectl kraftlet revoke{flag} --restore"),
                    PlanRestart => format!("kubectl kraftlet restart{flag} {quoted} --dry-run"),
                    RestartPod => format!("kubectl kraftlet restart{flag} {quoted}"),
                    Replace => format!("kubectl kraftlet replace{flag} {quoted}"),
                    RotateCa => format!("kubectl kraftlet rotate-ca{flag} --dry-run"),
                    Check => format!("kubectl kraftlet check{flag}"),
                    Status | Restart | Events | Log(_) | RetryCreation(_) | RollOut(_) => {
                        "kraftlet status --all".to_owned()
                    }
                }
            }
            Self::Machine { settings } => match next {
                Date => "date --utc".to_owned(),
                Describe | Explain | Doctor | ContainerLog { .. } => {
                    format!("kraftlet explain --pod-name {quoted} --settings {}", ShellQuoted(settings))
                }
                Renew => format!("kraftlet renew --pod-name {quoted} --settings {}", ShellQuoted(settings)),
                Status | Restart | Events | Log(_) | Clients | Upgrade | Unblock | Rebalance | RecoverQuorum
                | PlanRestart | Replace | RestoreRevocations | RetryCreation(_) | RotateCa | Check | RestartPod
                | RollOut(_) => {
                    format!("kraftlet status --all --settings {}", ShellQuoted(settings))
                }
            },
            Self::Cluster { flags, cluster } => match next {
                Date => "date --utc".to_owned(),
                Status => format!("kubectl kraftlet status{flags} --cluster {cluster}"),
                Restart => format!("kubectl kraftlet restart{flags} --cluster {cluster} --only-pending"),
                Upgrade => format!("kubectl kraftlet upgrade{flags} --cluster {cluster}"),
                Unblock => format!("kubectl kraftlet upgrade{flags} --cluster {cluster} --unblock"),
                Rebalance => format!("kubectl kraftlet rebalance{flags} --cluster {cluster} {quoted}"),
                RecoverQuorum => format!("kubectl kraftlet recover-quorum{flags} --cluster {cluster}"),
                RestoreRevocations => format!("kubectl kraftlet revoke{flags} --cluster {cluster} --restore"),
                PlanRestart => format!("kubectl kraftlet restart{flags} --cluster {cluster} {quoted} --dry-run"),
                RestartPod => format!("kubectl kraftlet restart{flags} --cluster {cluster} {quoted}"),
                RollOut(set) => format!("kubectl rollout restart statefulset {}{flags}", ShellQuoted(set.as_str())),
                Replace => format!("kubectl kraftlet replace{flags} --cluster {cluster} {quoted}"),
                RotateCa => format!("kubectl kraftlet rotate-ca{flags} --cluster {cluster} --dry-run"),
                Check => format!("kubectl kraftlet check{flags}"),
                Events => format!("kubectl events{flags}"),
                RetryCreation(owner) => {
                    format!("kubectl annotate {}{flags} --overwrite retry=$(date +%s)", ShellQuoted(owner.as_str()))
                }
                Log(deployment) => format!("kubectl logs deployment/{deployment} --all-pods{flags}"),
                Describe => format!("kubectl describe pod {quoted}{flags}"),
                Doctor => format!("kubectl kraftlet doctor{flags} --cluster {cluster}"),
                Clients => format!("kubectl kraftlet clients{flags} --cluster {cluster}"),
                ContainerLog { container, is_previous } => log_command(pod, &container, is_previous, flags),
                Explain => format!("kubectl kraftlet explain{flags} --cluster {cluster} {quoted}"),
                Renew => format!("kubectl kraftlet renew{flags} --cluster {cluster} {quoted} --wait"),
            },
        }
    }
}

fn log_command(pod: &str, container: &BoundedText, is_previous: bool, flags: &str) -> String {
    let previous = if is_previous { " --previous" } else { "" };
    format!("kubectl logs {} --container {}{previous}{flags}", ShellQuoted(pod), ShellQuoted(container.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_fit_where_the_doctor_runs() {
        let pod = DoctorLocation::Pod { pod: "demo-0".to_owned(), namespace: Some("prod".to_owned()) };
        let alone = DoctorLocation::Pod { pod: "demo-0".to_owned(), namespace: None };
        let machine = DoctorLocation::Machine { settings: "/it's here/cluster.yaml".to_owned() };
        let cluster = DoctorLocation::Cluster { flags: " --namespace prod".to_owned(), cluster: "events".to_owned() };
        for (location, next, affected, want) in [
            (&pod, NextCommand::Status, "demo-0", "kraftlet status --all"),
            (&pod, NextCommand::Events, "demo-0", "kubectl events --namespace prod"),
            (&pod, NextCommand::Explain, "demo-0", "kraftlet explain"),
            (&pod, NextCommand::Renew, "demo-1", "kubectl describe pod demo-1 --namespace prod"),
            (&pod, NextCommand::Renew, "demo-0", "kraftlet renew"),
            (&pod, NextCommand::Doctor, "demo-1", "kubectl kraftlet doctor --namespace prod"),
            (&alone, NextCommand::Events, "demo-0", "kraftlet status --all"),
            (&alone, NextCommand::Describe, "demo-0", "kubectl describe pod demo-0"),
            (&machine, NextCommand::Status, "demo-1", "kraftlet status --all --settings FILE"),
            (&machine, NextCommand::Describe, "demo-1", "kraftlet explain --pod-name demo-1 --settings FILE"),
            (&machine, NextCommand::Renew, "demo-1", "kraftlet renew --pod-name demo-1 --settings FILE"),
            (&cluster, NextCommand::Status, "events-1", "kubectl kraftlet status --namespace prod --cluster events"),
            (
                &cluster,
                NextCommand::Restart,
                "events-1",
                "kubectl kraftlet restart --namespace prod --cluster events --only-pending",
            ),
            (&cluster, NextCommand::Events, "events-1", "kubectl events --namespace prod"),
            (&cluster, NextCommand::Describe, "events-1", "kubectl describe pod events-1 --namespace prod"),
            (
                &cluster,
                NextCommand::Renew,
                "events-1",
                "kubectl kraftlet renew --namespace prod --cluster events events-1 --wait",
            ),
            (
                &cluster,
                NextCommand::Explain,
                "events-1",
                "kubectl kraftlet explain --namespace prod --cluster events events-1",
            ),
        ] {
            let want = want.replace("FILE", r"'/it'\''s here/cluster.yaml'");
            assert_eq!(location.command(next, affected), want);
        }
    }
}
