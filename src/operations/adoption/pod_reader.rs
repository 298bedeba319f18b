//! Reads objects, and the files in a pod, with calls of `kubectl`. `kubectl proxy` rejects `exec`.
//!
//! The scripts use only bash, which Kafka's own scripts need too.
//!
//! This file does I/O.

use std::io;
use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;
use zeroize::Zeroizing;

use crate::certificates::SmallFileError;
use crate::operations::adoption::running::KafkaProcess;
use crate::session::KubeconfigArgs;

pub(crate) struct PodReader<'a> {
    pub kubeconfig: &'a KubeconfigArgs,
    pub namespace: &'a str,
}

/// Prints the working folder and the arguments of the JVM that has `$1` as an argument.
const PROCESS_SCRIPT: &str = r#"for process in /proc/[0-9]*; do
    mapfile -d '' -t words 2>/dev/null <"$process/cmdline" || continue
    for word in "${words[@]}"; do
        [[ $word == "$1" && ${words[0]} == *java ]] && printf '%s\0' "$process/cwd" "${words[@]}" && exit
    done
done
exit 0"#;

/// Prints a plus sign and the file `$1`, or nothing if there is no such file. A variable cannot hold a NUL byte.
const FILE_SCRIPT: &str = r#"[[ -f $1 ]] || exit 0
LC_ALL=C
exec <"$1" || exit
printf +
while IFS= read -r -d '' part; do printf '%s\0' "$part"; done
printf %s "$part""#;

/// More than the API server stores in one object, and than any store or properties file has.
const MAX_OUTPUT_BYTES: u64 = 4 * 1024 * 1024;

/// A call may wait for a login, perhaps on another device.
const CALL_TIMEOUT: Duration = Duration::from_secs(5 * 60);

impl PodReader<'_> {
    /// `None` if the object does not exist.
    pub(crate) fn object(&self, kind: &str, name: &str) -> io::Result<Option<Value>> {
        let output = self.kubectl(&["get", &format!("{kind}/{name}"), "--ignore-not-found", "--output=json"])?;
        if output.is_empty() { Ok(None) } else { Ok(Some(serde_json::from_slice(&output)?)) }
    }

    /// `None` if no Kafka runs in the container.
    pub(crate) fn kafka_process(&self, pod: &str, container: &str) -> io::Result<Option<KafkaProcess>> {
        Ok(KafkaProcess::parse(&self.script(pod, container, PROCESS_SCRIPT, KafkaProcess::MAIN_CLASS)?))
    }

    pub(crate) fn file(&self, pod: &str, container: &str, path: &Path) -> Result<Zeroizing<Vec<u8>>, SmallFileError> {
        let output = self.script(pod, container, FILE_SCRIPT, &path.to_string_lossy()).map_err(SmallFileError::Io)?;
        output.strip_prefix(b"+").map(|content| Zeroizing::new(content.to_vec())).ok_or(SmallFileError::Missing)
    }

    fn script(&self, pod: &str, container: &str, script: &str, argument: &str) -> io::Result<Zeroizing<Vec<u8>>> {
        let pod = format!("pod/{pod}");
        self.kubectl(&[
            "exec",
            &pod,
            &format!("--container={container}"),
            "--",
            "/bin/bash",
            "-c",
            script,
            "-",
            argument,
        ])
    }

    /// The standard output of kubectl. Its errors, and the prompts of a credential plugin, go to the terminal.
    fn kubectl(&self, arguments: &[&str]) -> io::Result<Zeroizing<Vec<u8>>> {
        let mut command = Command::new("kubectl");
        command.args(self.kubeconfig.for_kubectl()).arg(format!("--namespace={}", self.namespace)).args(arguments);
        let mut kubectl = command.stdout(Stdio::piped()).spawn()?;
        let stdout = kubectl.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            let mut output = Zeroizing::new(Vec::new());
            sender.send(stdout.take(MAX_OUTPUT_BYTES + 1).read_to_end(&mut output).map(|_| output))
        });
        let output = match receiver.recv_timeout(CALL_TIMEOUT) {
            Ok(Ok(output)) if output.len() as u64 > MAX_OUTPUT_BYTES => {
                Err(io::Error::other(format!("kubectl printed more than {MAX_OUTPUT_BYTES} bytes")))
            }
            Ok(output) => output,
            Err(_) => Err(io::Error::other(format!("kubectl did not finish within {} s", CALL_TIMEOUT.as_secs()))),
        };
        if output.is_err() {
            kubectl.kill()?;
        }
        let status = kubectl.wait()?;
        let output = output?;
        if status.success() { Ok(output) } else { Err(io::Error::other(format!("kubectl failed with {status}"))) }
    }
}
