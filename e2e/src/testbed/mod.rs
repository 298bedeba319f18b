//! The environment of all cases: the programs under test, the releases of Kafka, and folders.

pub mod release;
pub mod programs;
pub mod earlier_release;
pub mod context;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use anyhow::{Result, anyhow};

use crate::cache::TestCache;
use crate::testbed::programs::{BuildProfile, Programs, copy_binary};
use crate::testbed::release::{ClassArchive, KafkaRelease};

/// The releases that have golden files. The demo offers the same.
pub const RELEASES: [&str; 5] = ["3.7.2", "3.9.2", "4.1.2", "4.3.1", "4.4.0"];

/// Created once for a run and used by all cases in parallel.
#[derive(Debug)]
pub struct Testbed {
    pub cache: TestCache,
    /// Each case has its own folder below it.
    pub run_folder: PathBuf,
    /// The binary of all cases that work with either.
    pub profile: BuildProfile,
    /// Whether random cases and benchmarks use all their seeds and rounds.
    pub is_full_size: bool,
    train: ArchiveTraining,
    dev_binary: OnceLock<Result<PathBuf, String>>,
    release_binary: OnceLock<Result<PathBuf, String>>,
    releases: Mutex<BTreeMap<String, Arc<ReleaseSlot>>>,
}

/// Writes the class archives of a release to a folder. That takes a cluster, which itself needs the testbed.
pub type ArchiveTraining = fn(&Testbed, &KafkaRelease, &Path) -> Result<()>;

/// The result of preparing a release, which is done once.
type ReleaseSlot = OnceLock<Result<KafkaRelease, String>>;

impl Testbed {
    /// Builds nothing yet. Programs and releases are prepared when a case first needs them.
    pub fn new(run_folder: PathBuf, train: ArchiveTraining) -> Result<Self> {
        Ok(Self {
            cache: TestCache::of_user()?,
            run_folder,
            profile: BuildProfile::Dev,
            is_full_size: false,
            train,
            dev_binary: OnceLock::new(),
            release_binary: OnceLock::new(),
            releases: Mutex::new(BTreeMap::new()),
        })
    }

    /// kraftlet of this checkout, in the profile of the run.
    pub fn programs(&self) -> Result<Programs> {
        Ok(Programs { kraftlet: self.binary(self.profile)? })
    }

    pub fn release_binary(&self) -> Result<PathBuf> {
        self.binary(BuildProfile::Release)
    }

    /// The first call builds and copies it. An error is returned by each call.
    pub fn binary(&self, profile: BuildProfile) -> Result<PathBuf> {
        let slot = match profile {
            BuildProfile::Dev => &self.dev_binary,
            BuildProfile::Release => &self.release_binary,
        };
        let path = slot.get_or_init(|| copy_binary(profile, &self.run_folder).map_err(|error| format!("{error:#}")));
        path.clone().map_err(|error| anyhow!("{error}"))
    }

    /// A number of seeds, rounds or minutes for this run.
    pub fn size<T>(&self, usual: T, full: T) -> T {
        if self.is_full_size { full } else { usual }
    }

    /// A release of Kafka, fetched and prepared by the first call. An error is returned by each call.
    pub fn release(&self, version: &str) -> Result<KafkaRelease> {
        let slot = {
            let mut releases = self.releases.lock().unwrap_or_else(PoisonError::into_inner);
            releases.entry(version.to_owned()).or_default().clone()
        };
        let release = slot.get_or_init(|| self.prepare(version).map_err(|error| format!("{error:#}")));
        release.clone().map_err(|error| anyhow!("{error}"))
    }

    fn prepare(&self, version: &str) -> Result<KafkaRelease> {
        let release = KafkaRelease::prepare(&self.cache, version, &self.run_folder)?;
        let key = format!("kafka-{version}-class-archive-{}", release.archive_key()?);
        let archive = self.cache.entry(&key, |folder| (self.train)(self, &release, folder))?;
        Ok(release.with_archive(ClassArchive::Used(archive)))
    }
}
