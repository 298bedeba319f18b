//! The data folder of a containerd with the images that every machine has. Importing and unpacking them takes seconds of
//! CPU, so only the first machine of a run does that.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::cache::{TestCache, hash_of};
use crate::kubernetes::machine::KubernetesMachine;
use crate::kubernetes::{KAFKA_VERSION, images};
use crate::process::output_of;
use crate::testbed::context::CaseContext;

const DATA: &str = "containerd";

/// One image on each line.
const NAMES: &str = "names";

#[derive(Debug)]
pub struct ImageStore(PathBuf);

impl ImageStore {
    /// Has pause, Kafka, and this archive of `kraftlet`. The `machine` must be installed and switched off.
    pub fn prepare(context: &CaseContext<'_>, kraftlet: &Path, machine: &KubernetesMachine) -> Result<Self> {
        let stores = TestCache::at(&context.testbed.run_folder.join("images"))?;
        let key = format!("store-{}", hash_of(&[kraftlet.as_os_str().as_encoded_bytes()]));

        let fill = |folder: &Path| {
            machine.start_runtime()?;
            for archive in [&images::pause(context)?, kraftlet, &images::kafka(context, KAFKA_VERSION)?] {
                output_of(machine.ctr(&["images", "import"]).arg(archive))?;
            }
            fs::write(folder.join(NAMES), machine.image_names()?)?;

            machine.stop_runtime()?;
            Ok(fs::rename(machine.runtime_data(), folder.join(DATA))?)
        };
        stores.entry(&key, fill).map(Self)
    }

    /// Of the files, containerd changes only its databases. All others are hard links.
    pub fn copy_to(&self, machine: &KubernetesMachine) -> Result<()> {
        let script = r#"cp -al . "$0" && cp --remove-destination --parents */*.db "$0""#;
        output_of(Command::new("sh").current_dir(self.0.join(DATA)).args(["-c", script]).arg(machine.runtime_data()))?;
        Ok(())
    }

    /// The names of the images that a case has added to the `machine`.
    pub fn added_to(&self, machine: &KubernetesMachine) -> Result<Vec<String>> {
        let own = fs::read_to_string(self.0.join(NAMES))?;
        let is_added = |name: &&str| !own.lines().any(|one| one == *name);
        Ok(machine.image_names()?.lines().filter(is_added).map(str::to_owned).collect())
    }
}
