//! The subcommands of `kraftlet`, their output and their exit codes.
//!
//! This file does I/O.

use std::ffi::OsString;
use std::io;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::stat::{Mode, umask};

use crate::base::{HasReason, Reason, Severity};
use crate::cli::diff::DiffArgs;
use crate::cli::inject::{InjectArgs, UninjectArgs};
use crate::cli::new_cluster::NewClusterArgs;
use crate::cli::{diff, inject, new_cluster};
use crate::client_sidecar::ClientSidecarArgs;
use crate::cluster::BUILT_IN_JAR;
use crate::doctor::DoctorArgs;
use crate::init::{ExplainArgs, InitArgs};
use crate::on_call::{ForgetOldTrustArgs, RenewArgs, StatusArgs};
use crate::plugin::KubectlCommandLine;
use crate::program::{CommandError, CommandOutput, Exit, print_note};
use crate::sidecar::SidecarArgs;
use crate::signer::SignerArgs;
use crate::webhook::WebhookArgs;
use crate::{client_sidecar, cluster, doctor, init, kafka, on_call, plugin, program, sidecar, signer, webhook};

/// Configure Kafka (KRaft) nodes on Kubernetes, format their disks and renew their certificates
#[derive(Debug, Parser)]
#[command(
    name = "kraftlet",
    version,
    max_term_width = 110,
    after_help = "For commands that manage a whole cluster through kubectl, see \"kraftlet --kubernetes --help\".\n\n\
                  These commands run only in pods: init, sidecar, client-sidecar, webhook, signer."
)]
struct CommandLine {
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Show the certificate in use on every TLS channel, the last and next renewal, the quorum and any conditions
    Status(StatusArgs),
    /// Run all checks now, and print the cause and a suggested command for each finding
    Doctor(DoctorArgs),
    /// Fetch, install, reload and verify this pod's certificates now
    Renew(RenewArgs),
    /// Remove the old CA from this pod's truststore after a CA rotation
    ForgetOldTrust(ForgetOldTrustArgs),
    /// Print settings or manifests for a new cluster
    NewCluster(NewClusterArgs),
    /// Print what init would do, and the origin of each property, without writing anything
    Explain(ExplainArgs),
    /// Show how a change to the manifests would affect Kafka, without connecting to a cluster
    Diff(DiffArgs),
    /// Add kraftlet to the StatefulSets and Pods in manifests
    Inject(InjectArgs),
    /// Remove everything that inject has added from manifests
    Uninject(UninjectArgs),
    /// Print a new random cluster id
    ClusterId,
    /// Print the JSON schema of the settings file
    Schema,
    /// Print the built-in SSL engine jar, which Kafka uses to reload its certificates
    #[command(after_help = "Example: kraftlet engine-jar > ssl-engine.jar")]
    EngineJar,
    /// Print a completion script for a shell
    #[command(after_help = "Example: kraftlet completions bash > /etc/bash_completion.d/kraftlet")]
    Completions {
        /// The shell to generate the script for
        shell: Shell,
    },
    /// Write server.properties, format the disks and install this pod's certificate
    Init(InitArgs),
    /// Renew this pod's certificates while Kafka runs, and serve its status, probes and metrics
    Sidecar(SidecarArgs),
    /// Renew an application's certificate in its pod, and write its configuration
    ClientSidecar(ClientSidecarArgs),
    /// Run the admission webhook, which adds kraftlet to pods
    Webhook(WebhookArgs),
    /// Run the signer, which issues certificates to the pods of all clusters
    Signer(SignerArgs),
    /// `kubectl kraftlet`. Its command line has other flags and subcommands.
    #[command(skip)]
    Kubectl(KubectlCommandLine),
}

/// The commands that the plugin has too, because the archive of a release has the binary only under that name.
const OFFLINE_COMMANDS: [&str; 7] = ["new-cluster", "diff", "inject", "uninject", "schema", "cluster-id", "engine-jar"];

/// Kubernetes shows the content of this file in `kubectl describe pod` (terminationMessagePath).
const TERMINATION_LOG: &str = "/dev/termination-log";

/// The kubelet reads at most this much of the file.
const MAX_TERMINATION_BYTES: usize = 4096;

pub fn main() -> ExitCode {
    program::print_backtraces();
    if let Some(candidates) = plugin::complete(std::env::args_os()) {
        return print(&candidates).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    let command = match parse(std::env::args_os().collect()) {
        Ok(command) => command,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(Exit::Usage.code()) } else { ExitCode::SUCCESS };
        }
    };
    if let Err(error) = protect_process_memory() {
        print_note(Severity::Warning.label(format_args!("cannot disable core dumps, which may contain keys: {error}")));
    }
    let output = run(&command).unwrap_or_else(|error| CommandOutput { text: String::new(), exit_error: Some(error) });
    let printed = print(&output.text);
    let Some(failure) = output.exit_error.or(printed.err()) else { return ExitCode::SUCCESS };
    print_note(&failure);
    if matches!(command, CliCommand::Init(_)) {
        write_termination_log(&failure);
    }
    ExitCode::from(failure.exit().code())
}

/// Parses the command line of `kraftlet` or of `kubectl kraftlet`.
fn parse(arguments: Vec<OsString>) -> Result<CliCommand, clap::Error> {
    let Some(arguments) = plugin::kubectl_arguments(arguments.clone()) else {
        return CommandLine::try_parse_from(arguments).map(|line| line.command).map_err(with_plugin_tip);
    };
    if arguments.get(1).is_some_and(|name| OFFLINE_COMMANDS.iter().any(|offline| name == offline)) {
        let matches = CommandLine::command().bin_name("kubectl kraftlet").try_get_matches_from(arguments)?;
        return CommandLine::from_arg_matches(&matches).map(|line| line.command);
    }
    KubectlCommandLine::try_parse_from(arguments).map(CliCommand::Kubectl)
}

fn with_plugin_tip(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand)
        && KubectlCommandLine::command().find_subcommand(name).is_some()
    {
        let tip = format!("this is a command of the plugin: kubectl kraftlet {name}");
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn print(text: &str) -> Result<(), CommandError> {
    write_output(anstream::stdout(), text.as_bytes())
}

fn print_engine_jar() -> Result<(), CommandError> {
    // Not anstream's output, which removes the bytes that look like escape sequences.
    let stdout = io::stdout();
    if stdout.is_terminal() {
        let error = CommandError::new(Exit::Usage, Reason::OutputFailed, "the jar is not printed to a terminal");
        return Err(error.with_advice("kraftlet engine-jar > ssl-engine.jar"));
    }
    write_output(stdout, BUILT_IN_JAR)
}

fn write_output(mut stdout: impl Write, bytes: &[u8]) -> Result<(), CommandError> {
    match stdout.write_all(bytes).and_then(|()| stdout.flush()) {
        // A closed pipe (`kraftlet schema | head`) is not an error.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            let message = format!("cannot write to standard output: {error}");
            // Not 1, which would mean for `status` and `doctor` that a node is not healthy.
            Err(CommandError::new(Exit::ActionRequired, Reason::OutputFailed, message))
        }
        _ => Ok(()),
    }
}

/// Disables core dumps, and on Linux access to the memory by other processes of the same user, because it contains
/// keys. Sets the umask, so that new files have their planned mode from the start.
fn protect_process_memory() -> nix::Result<()> {
    umask(Mode::from_bits_truncate(0o022));
    setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_dumpable(false)?;
    Ok(())
}

/// The programs of pods need Linux: they read `/proc`, and only there can they protect the keys in their memory.
fn check_operating_system(command: &CliCommand, system: &str) -> Result<(), CommandError> {
    let runs_in_pod = matches!(
        command,
        CliCommand::Init(_)
            | CliCommand::Sidecar(_)
            | CliCommand::ClientSidecar(_)
            | CliCommand::Webhook(_)
            | CliCommand::Signer(_)
    );
    if runs_in_pod && system != "linux" {
        let message = format!("this command needs Linux, but the operating system is {system}: run it in a pod");
        return Err(CommandError::new(Exit::Usage, Reason::OperatingSystemUnsupported, message));
    }
    Ok(())
}

fn run(command: &CliCommand) -> Result<CommandOutput, CommandError> {
    check_operating_system(command, std::env::consts::OS)?;
    let text = match command {
        CliCommand::Init(args) => init::run(args)?.join("\n") + "\n",
        CliCommand::Sidecar(args) => sidecar::run(args).map(|()| String::new())?,
        CliCommand::ClientSidecar(args) => client_sidecar::run(args).map(|()| String::new())?,
        CliCommand::Webhook(args) => webhook::run(args).map(|()| String::new())?,
        CliCommand::Inject(args) => inject::run(args)?,
        CliCommand::Uninject(args) => inject::uninject(args)?,
        CliCommand::Signer(args) => signer::run(args).map(|()| String::new())?,
        CliCommand::Diff(args) => return diff::run(args),
        CliCommand::Explain(args) => return init::explain(args),
        CliCommand::Status(args) => return on_call::run(args),
        CliCommand::Doctor(args) => return doctor::run(args),
        CliCommand::Renew(args) => on_call::renew(args).map(|()| String::new())?,
        CliCommand::ForgetOldTrust(args) => on_call::forget_old_trust(args).map(|()| String::new())?,
        CliCommand::NewCluster(args) => new_cluster::run(args)?,
        CliCommand::ClusterId => {
            let id = kafka::random_cluster_id()
                .map_err(|error| CommandError::from_error(Exit::Retryable, error.reason(), &error))?;
            format!("{id}\n")
        }
        CliCommand::Schema => format!("{:#}\n", cluster::settings_schema()),
        CliCommand::EngineJar => print_engine_jar().map(|()| String::new())?,
        CliCommand::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut CommandLine::command(), "kraftlet", &mut script);
            String::from_utf8_lossy(&script).into_owned()
        }
        CliCommand::Kubectl(line) => return plugin::run(line),
    };
    Ok(text.into())
}

/// Writes the error to the termination log. That file exists only in a container, and is not created.
fn write_termination_log(failure: &CommandError) {
    let mut text = failure.to_string();
    if text.len() > MAX_TERMINATION_BYTES {
        // The end has the remedy.
        let half = (MAX_TERMINATION_BYTES - "…".len()) / 2;
        text.replace_range(text.floor_char_boundary(half)..text.ceil_char_boundary(text.len() - half), "…");
    }
    let file = std::fs::OpenOptions::new().write(true).truncate(true).open(TERMINATION_LOG);
    let _ = file.and_then(|mut file| file.write_all(text.as_bytes()));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_line(line: &str) -> Result<CliCommand, String> {
        parse(line.split(' ').map(OsString::from).collect()).map_err(|error| error.to_string())
    }

    #[test]
    fn plugin_has_the_commands_that_need_no_cluster() {
        for name in OFFLINE_COMMANDS {
            let help = parse_line(&format!("kubectl-kraftlet {name} --help")).unwrap_err();
            assert!(help.contains(&format!("Usage: kubectl kraftlet {name}")), "{help}");
        }
        assert!(matches!(parse_line("kubectl-kraftlet new-cluster -o all"), Ok(CliCommand::NewCluster(_))));
        assert!(matches!(parse_line("kubectl-kraftlet restart --all"), Ok(CliCommand::Kubectl(_))));
        assert!(parse_line("kubectl-kraftlet restart --all events-0").is_err());
        assert!(parse_line("kubectl-kraftlet init").is_err());
    }

    #[test]
    fn command_of_the_plugin_is_named_as_such() {
        let error = parse_line("kraftlet restart").unwrap_err();
        assert!(error.contains("tip: this is a command of the plugin: kubectl kraftlet restart"), "{error}");
    }

    #[test]
    fn only_the_programs_of_pods_need_linux() {
        let refused = Some(Reason::OperatingSystemUnsupported);
        for (line, want) in [
            ("init", refused),
            ("sidecar", refused),
            ("webhook --image kraftlet", refused),
            ("signer --identity signer-0", refused),
            ("explain", None),
            ("inject --image kraftlet -f -", None),
            ("new-cluster", None),
        ] {
            let command = CommandLine::try_parse_from(format!("kraftlet {line}").split(' ')).unwrap().command;
            assert_eq!(check_operating_system(&command, "macos").err().map(|error| error.reason()), want, "{line}");
            assert!(check_operating_system(&command, "linux").is_ok(), "{line}");
        }
    }
}
