//! Runs the built binary with the settings of a cluster in a temporary folder.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tempfile::TempDir;

/// The settings of a local cluster and all its files, in a temporary folder.
pub(crate) struct LocalCluster {
    folder: TempDir,
}

impl LocalCluster {
    pub(crate) fn new(extra: &[&str]) -> Self {
        let cluster = Self { folder: tempfile::tempdir().unwrap() };
        let folder = cluster.path("").display().to_string();
        let printed = cluster.run(&[&["new-cluster", "--name", "demo", "--local", &folder], extra].concat(), &[]);
        assert_eq!(printed.status.code(), Some(0), "{}", text(&printed.stderr));
        fs::write(cluster.path("cluster.yaml"), &printed.stdout).unwrap();
        cluster
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn edit(&self, from: &str, to: &str) {
        let settings = fs::read_to_string(self.path("cluster.yaml")).unwrap();
        assert!(settings.contains(from), "{settings}");
        fs::write(self.path("cluster.yaml"), settings.replace(from, to)).unwrap();
    }

    /// Adds the pod to `formatEmptyDiskOf`, with the current time.
    pub(crate) fn accept_loss(&self, pod: &str) {
        self.edit("storage:\n", &format!("storage:\n  formatEmptyDiskOf: [{pod}@{}]\n", jiff::Timestamp::now()));
    }

    /// Replaces the random loopback address in `host`.
    pub(crate) fn set_host(&self, host: &str) {
        let settings = fs::read_to_string(self.path("cluster.yaml")).unwrap();
        let line = settings.lines().find(|line| line.starts_with("host: ")).unwrap();
        self.edit(&format!("\n{line}\n"), &format!("\nhost: \"{host}\"\n"));
    }

    pub(crate) fn run(&self, arguments: &[&str], environment: &[(&str, &str)]) -> Output {
        self.command(arguments, environment).output().unwrap()
    }

    pub(crate) fn command(&self, arguments: &[&str], environment: &[(&str, &str)]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftlet"));
        command.args(arguments).env_clear().envs(environment.iter().copied()).current_dir(self.folder.path());
        command.env("KRAFTLET_SETTINGS", self.path("cluster.yaml"));
        command
    }

    pub(crate) fn init(&self, environment: &[(&str, &str)]) -> Output {
        self.run(&["init"], environment)
    }

    /// All files below a folder with their contents.
    pub(crate) fn files(&self, below: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut found = BTreeMap::new();
        let mut folders = vec![self.path(below)];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(&folder).into_iter().flatten() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                } else {
                    found.insert(path.clone(), fs::read(&path).unwrap());
                }
            }
        }
        found
    }
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn assert_exit(output: &Output, code: i32, wanted: &[&str]) {
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{stderr}{}", text(&output.stdout));
    for want in wanted {
        assert!(stderr.contains(want), "want {want:?} in\n{stderr}");
    }
}

pub(crate) const POD_VARIABLE: (&str, &str) = ("POD_NAME", "demo-0");

pub(crate) fn mode(path: &Path) -> u32 {
    use std::os::unix::fs::PermissionsExt;
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}
