//! Access to the API server through `kubectl proxy`, with the person's own kubeconfig.
//!
//! So contexts, credential plugins and client certificates work as in kubectl, without code in kraftlet.
//! The proxy listens on a Unix socket in a folder that other users cannot access.
//!
//! kube can read a kubeconfig too, but in its release 5.0 these logins would break:
//!
//! - The auth provider `oidc`: kube does not write a new refresh token to the kubeconfig. If the issuer accepts each
//!   token only once, kubectl itself is then logged out. kube also ignores `idp-certificate-authority`, and requires a
//!   `client-secret`.
//! - Credential plugins: kube runs them three times for one client, so a plugin without a cache prompts three times.
//!   It does not renew their client certificates, which may expire during a restart or a drain.
//! - A `proxy-url` with https: kube verifies the proxy with the CA of the cluster.
//!
//! This file does I/O.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;
use std::{fs, io};

use clap::Args;
use nix::unistd::mkdtemp;
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep};

use crate::base::reporting::{BoundedText, ShellQuoted};
use crate::base::{Reason, Severity};
use crate::kubernetes::{ApiClient, KubectlForwards, KubectlProcess};
use crate::program::{CommandError, Exit, print_note};
use crate::session::network_proxy::uses_proxy_variable;

/// The flags that are passed to kubectl, with the same names.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct KubeconfigArgs {
    /// The namespace, instead of the one in the context
    #[arg(short, long, global = true, help_heading = "Global options", value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// The context in the kubeconfig file
    #[arg(long, global = true, help_heading = "Global options", value_name = "NAME")]
    pub context: Option<String>,
    /// The kubeconfig file
    #[arg(long, global = true, help_heading = "Global options", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// The user to impersonate
    #[arg(long = "as", global = true, help_heading = "Global options", value_name = "USER")]
    pub impersonated_user: Option<String>,
    #[arg(skip)]
    selected: OnceLock<SelectedContext>,
}

/// What the kubeconfig has for these flags. It is read at the first use.
#[derive(Debug, Clone)]
struct SelectedContext {
    namespace: String,
    has_proxy: bool,
}

pub(crate) struct KubectlProxy {
    kubectl: KubectlProcess,
    folder: SocketFolder,
}

/// The folder of the socket, with mode 0700. It is removed when the value is dropped.
struct SocketFolder(PathBuf);

/// Without the time for a login, because kubectl opens the socket before it connects to the API server.
const START_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

const CONTEXT_FIELDS: &str =
    "{.clusters[0].cluster.server} {.clusters[0].cluster.proxy-url} {.contexts[0].context.namespace}";

/// The name of the socket, the only file in the folder.
const SOCKET: &str = "api";

impl KubectlProxy {
    /// Starts `kubectl` from the `PATH`.
    pub(crate) fn start(args: &KubeconfigArgs) -> Result<Self, CommandError> {
        let folder = mkdtemp(&std::env::temp_dir().join("kraftlet-XXXXXX"))
            .map(SocketFolder)
            .map_err(|error| failure(format!("cannot create a folder for its socket: {error}")))?;
        let mut arguments = args.for_kubectl();
        arguments.extend([
            "proxy".into(),
            "--append-server-path".into(),
            flag("--unix-socket=", folder.0.join(SOCKET)),
        ]);
        let kubectl = KubectlProcess::start(&arguments, Stdio::null()).map_err(|error| start_failure(&error))?;
        Ok(Self { kubectl, folder })
    }

    /// Waits until the proxy accepts connections, and returns a client for the API server.
    pub(crate) async fn api(&mut self, namespace: &str) -> Result<ApiClient, CommandError> {
        let (socket, deadline) = (self.folder.0.join(SOCKET), Instant::now() + START_TIMEOUT);
        loop {
            if UnixStream::connect(&socket).await.is_ok() {
                let api = ApiClient::through_kubectl_proxy(&socket, namespace);
                return Ok(api.with_warnings_to(|text| print_note(Severity::Warning.label(BoundedText::new(text)))));
            }
            if let Some(message) = self.kubectl.exit_message() {
                return Err(failure(message));
            }
            if Instant::now() >= deadline {
                return Err(failure(format!("its socket did not appear within {} s", START_TIMEOUT.as_secs())));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Why the proxy has ended; `None` if it still runs.
    pub(crate) fn exit_failure(&mut self) -> Option<CommandError> {
        self.kubectl.exit_message().map(failure)
    }
}

impl KubeconfigArgs {
    /// Returns the namespace that kubectl would use.
    pub(crate) fn chosen_namespace(&self) -> Result<String, CommandError> {
        match &self.namespace {
            Some(namespace) => Ok(namespace.clone()),
            None => Ok(self.selected_context()?.namespace.clone()),
        }
    }

    /// `None` if kubectl reaches the API server without a network proxy.
    pub(crate) fn forwards_for_proxy(&self) -> Result<Option<KubectlForwards>, CommandError> {
        Ok(self.selected_context()?.has_proxy.then(|| KubectlForwards::new(self.for_kubectl())))
    }

    fn selected_context(&self) -> Result<&SelectedContext, CommandError> {
        if let Some(selected) = self.selected.get() {
            return Ok(selected);
        }

        let text = self.read_context_fields()?;
        let mut fields = text.split(' ');
        let server = fields.next().unwrap_or_default();
        let proxy_url = fields.next().unwrap_or_default();
        // The default for a context without a namespace (client-go, `DirectClientConfig.Namespace`).
        let namespace = fields.next().unwrap_or("default").to_owned();

        let has_proxy = !proxy_url.is_empty() || uses_proxy_variable(server, |name| std::env::var(name).ok());
        Ok(self.selected.get_or_init(|| SelectedContext { namespace, has_proxy }))
    }

    /// Fields of the selected context and its cluster.
    fn read_context_fields(&self) -> Result<String, CommandError> {
        let mut command = Command::new("kubectl");
        command.args(self.for_kubectl()).args([
            "config",
            "view",
            "--minify",
            &format!("--output=jsonpath={CONTEXT_FIELDS}"),
        ]);
        let output = command.output().map_err(|error| start_failure(&error))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned());
        }
        let error = String::from_utf8_lossy(&output.stderr);
        let error = error.trim().lines().next().unwrap_or_default().trim_start_matches("error: ");
        let message = if error.starts_with("current-context must exist") {
            "kubectl has no kubeconfig, or no current context; set KUBECONFIG, or use --kubeconfig or --context"
                .to_owned()
        } else {
            format!("kubectl cannot use its kubeconfig: {error}")
        };
        Err(CommandError::new(Exit::ActionRequired, Reason::KubectlFailed, message))
    }

    /// The kubectl flags to run another command with the same context and namespace in a shell.
    pub(crate) fn flags(&self, namespace: &str) -> String {
        let mut flags = format!(" --namespace {namespace}");
        flags.extend(self.context.iter().map(|context| format!(" --context {}", ShellQuoted(context))));
        let file = self.kubeconfig.as_ref().map(|file| file.to_string_lossy());
        flags.extend(file.map(|file| format!(" --kubeconfig {}", ShellQuoted(&file))));
        flags.extend(self.impersonated_user.iter().map(|user| format!(" --as {}", ShellQuoted(user))));
        flags
    }

    pub(crate) fn for_kubectl(&self) -> Vec<OsString> {
        let context = self.context.iter().map(|context| flag("--context=", context));
        let user = self.impersonated_user.iter().map(|user| flag("--as=", user));
        context.chain(user).chain(self.kubeconfig.iter().map(|file| flag("--kubeconfig=", file))).collect()
    }
}

impl Drop for SocketFolder {
    fn drop(&mut self) {
        // kubectl does not remove its socket. If there are other files, the folder is kept.
        #[expect(clippy::disallowed_methods, reason = "this process created the folder and chose the name")]
        let _ = fs::remove_file(self.0.join(SOCKET));
        let _ = fs::remove_dir(&self.0);
    }
}

/// The name of a flag ends with `=`.
fn flag(name: &str, value: impl AsRef<OsStr>) -> OsString {
    OsString::from_iter([OsStr::new(name), value.as_ref()])
}

fn start_failure(error: &io::Error) -> CommandError {
    failure(format!("cannot run kubectl: {error}"))
}

fn failure(message: String) -> CommandError {
    CommandError::new(Exit::ActionRequired, Reason::KubectlFailed, format!("kubectl proxy is not running: {message}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_can_be_pasted_into_a_shell() {
        let check = |context: Option<&str>, kubeconfig: Option<&str>, want: &str| {
            let (context, kubeconfig) = (context.map(str::to_owned), kubeconfig.map(PathBuf::from));
            assert_eq!(KubeconfigArgs { context, kubeconfig, ..KubeconfigArgs::default() }.flags("prod"), want);
        };
        check(None, None, " --namespace prod");
        check(Some("admin@moon"), Some("/etc/kube"), " --namespace prod --context admin@moon --kubeconfig /etc/kube");
        check(Some("a b"), None, " --namespace prod --context 'a b'");
        check(None, Some("/it's here; rm"), r" --namespace prod --kubeconfig '/it'\''s here; rm'");
        let ann = KubeconfigArgs { impersonated_user: Some("Ann Lee".to_owned()), ..KubeconfigArgs::default() };
        assert_eq!(ann.flags("prod"), " --namespace prod --as 'Ann Lee'");
    }
}
