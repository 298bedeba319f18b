//! A team's copy of this repository's manifests, which is served over HTTP on the loopback address of the control plane.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::kubernetes::kafka::KafkaPods;
use crate::process::{ChildProcess, output_of};
use crate::repository;
use crate::testbed::programs::write_script;

pub(super) struct GitServer {
    /// The working tree, whose branch is `main`.
    folder: PathBuf,
    _process: ChildProcess,
}

pub(super) const GIT_URL: &str = "http://127.0.0.1:8418/cgi-bin/git/kraftlet/.git";

impl GitServer {
    /// Flux needs git's smart protocol, which `git http-backend` provides as a CGI program.
    pub(super) fn start(kafka: &KafkaPods<'_>) -> Result<Self> {
        let root = kafka.context.folder.join("git");
        let folder = root.join("kraftlet");
        fs::create_dir_all(&folder)?;
        output_of(Command::new("cp").arg("--recursive").arg(repository().join("manifests")).arg(&folder))?;

        let backend = format!("GIT_PROJECT_ROOT={root:?} GIT_HTTP_EXPORT_ALL=1 exec git http-backend");
        write_script(&root.join("cgi-bin/git"), &backend)?;

        let mut httpd = kafka.cluster.node.in_network("/bin/busybox".as_ref());
        httpd.args(["httpd", "-f", "-p", "127.0.0.1:8418", "-h"]).arg(&root);
        let process = ChildProcess::start("the git server", &mut httpd, &root.join("httpd.log"))?;

        let server = Self { folder, _process: process };
        server.git(&["init", "--initial-branch=main"])?;
        Ok(server)
    }

    /// `path` is relative to the repository.
    pub(super) fn write(&self, path: &str, text: &str) -> Result<()> {
        Ok(fs::write(self.folder.join(path), text)?)
    }

    /// Commits the changed files, if there are any, and returns the id of the last commit.
    pub(super) fn commit(&self) -> Result<String> {
        if !self.git(&["status", "--porcelain"])?.is_empty() {
            self.git(&["add", "--all"])?;
            self.git(&["commit", "--message=A change"])?;
        }
        Ok(self.git(&["rev-parse", "HEAD"])?.trim().to_owned())
    }

    pub(super) fn tag(&self, name: &str) -> Result<()> {
        self.git(&["tag", name]).map(drop)
    }

    /// Without the configuration of the user, which may have hooks or ask for signatures.
    fn git(&self, arguments: &[&str]) -> Result<String> {
        let mut git = Command::new("git");
        git.current_dir(&self.folder).env("GIT_CONFIG_GLOBAL", "/dev/null");
        output_of(git.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]).args(arguments))
    }
}
