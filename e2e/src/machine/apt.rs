//! Programs that come from the packages of Debian and Ubuntu.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::process::output_of;
use crate::repository;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SystemProgram {
    /// Names in `PATH`, or absolute paths. Any of them will do; the first is preferred.
    pub names: &'static [&'static str],
    pub packages: &'static [&'static str],
}

pub const MAVEN: SystemProgram = program(&["mvn"], &["maven"]);
pub const OPENSSL: SystemProgram = program(&["openssl"], &["openssl"]);
pub const GIT: SystemProgram = program(&["git"], &["git"]);
pub const STRACE: SystemProgram = program(&["strace"], &["strace"]);
pub const SHELLCHECK: SystemProgram = program(&["shellcheck"], &["shellcheck"]);
pub const CURL: SystemProgram = program(&["curl"], &["curl"]);
pub const JQ: SystemProgram = program(&["jq"], &["jq"]);
pub const KCAT: SystemProgram = program(&["kcat"], &["kcat"]);
pub const TINYPROXY: SystemProgram = program(&["tinyproxy"], &["tinyproxy-bin"]);
pub const PIP: SystemProgram = program(&["pip3"], &["python3-pip"]);
pub const PYTHON: SystemProgram = program(&["python3"], &["python3"]);
pub const MKFS: SystemProgram = program(&["mkfs.ext4"], &["e2fsprogs"]);
pub const DEBOOTSTRAP: SystemProgram = program(&["debootstrap"], &["debootstrap"]);
pub const IP: SystemProgram = program(&["ip"], &["iproute2"]);
pub const NFT: SystemProgram = program(&["nft"], &["nftables"]);
pub const QEMU_ARM64: SystemProgram = program(&["qemu-aarch64"], &["qemu-user"]);
pub const GCC_ARM64: SystemProgram =
    program(&["aarch64-linux-gnu-gcc"], &["gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"]);

/// A library to preload, in its build for programs with threads.
pub const FAKETIME: SystemProgram = program(
    &[
        "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
        "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
    ],
    &["libfaketime"],
);

/// The first is Debian's build without a user interface. Ubuntu has no such package.
pub const BROWSER: SystemProgram =
    program(&["chromium-headless-shell", "chromium", "google-chrome"], &["chromium-headless-shell", "fonts-inter"]);

/// With apt, the case extracts promtool from its package, whose installation may start a server.
pub const PROMTOOL: SystemProgram = program(&["promtool", "apt-get"], &[]);

/// What a Kubernetes node and its images need beside the programs of Kubernetes.
pub const NODE_PROGRAMS: [SystemProgram; 11] = [
    program(&["etcd"], &["etcd-server"]),
    program(&["containerd"], &["containerd"]),
    program(&["runc"], &["runc"]),
    program(&["/usr/lib/cni/bridge"], &["containernetworking-plugins"]),
    program(&["iptables"], &["iptables"]),
    IP,
    program(&["sysctl"], &["procps"]),
    program(&["/bin/busybox"], &["busybox-static"]),
    CURL,
    program(&["strip"], &["binutils"]),
    PYTHON,
];

/// The exit code of `e2e/install-packages.sh` on a machine without apt, or without the permission to use it.
const CANNOT_INSTALL: i32 = 2;

impl SystemProgram {
    pub fn find(self) -> Option<PathBuf> {
        self.names.iter().find_map(|name| find_program(name))
    }

    pub fn advice(self) -> String {
        let names = self.names.join(" or ");
        match self.packages {
            [] => format!("install {names}"),
            packages => format!("install {names} (Debian: {})", packages.join(" ")),
        }
    }
}

/// `name` may be an absolute path.
pub fn find_program(name: &str) -> Option<PathBuf> {
    search_folders().into_iter().map(|folder| folder.join(name)).find(|path| path.is_file())
}

/// The folders of `PATH`, and those that Debian has only in the `PATH` of root.
pub fn search_folders() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from)).collect()
}

/// Whether the package is in the lists that apt has already.
pub fn offers(package: &str) -> bool {
    output_of(Command::new("apt-cache").args(["show", package])).is_ok_and(|text| !text.is_empty())
}

/// Installs those of the packages that the distribution has, if this user may.
pub fn install(packages: &[&str]) -> Result<()> {
    if packages.is_empty() {
        return Ok(());
    }
    // The script has the terminal, for its progress and for the password of sudo.
    let status = Command::new(repository().join("e2e/install-packages.sh")).args(packages).status()?;
    ensure!(status.success() || status.code() == Some(CANNOT_INSTALL), "e2e/install-packages.sh: {status}");
    Ok(())
}

const fn program(names: &'static [&'static str], packages: &'static [&'static str]) -> SystemProgram {
    SystemProgram { names, packages }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_of_a_program_will_do() {
        assert!(program(&["no-such-program", "sh"], &[]).find().unwrap().ends_with("sh"));
        assert_eq!(program(&["/bin/sh"], &[]).find(), Some("/bin/sh".into()));
        assert_eq!(program(&["no-such-program", "/bin"], &[]).find(), None);
    }

    #[test]
    fn advice_names_the_packages() {
        assert_eq!(PIP.advice(), "install pip3 (Debian: python3-pip)");
        assert_eq!(PROMTOOL.advice(), "install promtool or apt-get");
    }
}
