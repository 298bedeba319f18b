//! The releases of Kubernetes that the cases run on, and where their programs are.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::cache::TestCache;
use crate::machine::conda::CondaEnvironment;
use crate::process::{BUILD_DEADLINE, output_within};
use crate::repository;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KubernetesRelease {
    /// The oldest that `manifests/install` supports.
    V1_30,
    /// The newest on conda-forge. Cases use it unless they need another.
    V1_34,
    /// For pod certificates, mutating admission policies and the zone labels of pods.
    V1_37,
}

/// The programs of one release, with CoreDNS and Helm.
#[derive(Debug, Clone)]
pub struct KubernetesPrograms {
    /// In the order of the search.
    folders: Vec<PathBuf>,
}

impl KubernetesRelease {
    /// Whether the programs of Kubernetes are built from Go modules. CoreDNS and Helm never are.
    pub fn is_built(self) -> bool {
        self == Self::V1_37
    }

    pub fn environment(self) -> CondaEnvironment {
        match self {
            Self::V1_30 => CondaEnvironment {
                name: "kubernetes-1.30",
                packages: &["kubernetes-server=1.30", "kubernetes-client=1.30", "coredns", "kubernetes-helm=3.19"],
            },
            Self::V1_34 | Self::V1_37 => CondaEnvironment {
                name: "kubernetes-1.34",
                packages: &["kubernetes-server=1.34", "kubernetes-client=1.34", "coredns", "kubernetes-helm=3.19"],
            },
        }
    }

    /// Builds the programs first if the release needs that, and they are not in the cache.
    pub fn programs(self, cache: &TestCache) -> Result<KubernetesPrograms> {
        let mut folders = Vec::new();
        if self.is_built() {
            folders.push(build("kubernetes")?);
        }
        let environment = self.environment();
        let prefix = environment.find(cache).with_context(|| format!("{} is not installed", environment.name))?;
        folders.push(prefix.join("bin"));
        Ok(KubernetesPrograms { folders })
    }
}

impl KubernetesPrograms {
    /// The path of one of these programs. Any other name is left to the search in `PATH`.
    pub fn path(&self, name: &str) -> PathBuf {
        let mut paths = self.folders.iter().map(|folder| folder.join(name));
        paths.find(|path| path.exists()).unwrap_or_else(|| name.into())
    }

    /// A value for `PATH` in which these programs come first.
    pub fn search_path(&self) -> String {
        let folders: String = self.folders.iter().map(|folder| format!("{}:", folder.display())).collect();
        folders + &std::env::var("PATH").unwrap_or_default()
    }
}

/// Builds programs from their Go modules if they are not in the cache, and returns their folder.
pub fn build(name: &str) -> Result<PathBuf> {
    let mut script = Command::new(repository().join("e2e/kubernetes/build.sh"));
    Ok(output_within(script.arg(name), BUILD_DEADLINE)?.into())
}
