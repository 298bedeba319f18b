//! Stand-ins for the volumes, and for the Kafka that writes to them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use kraftlet::kafka::{METADATA_PARTITION, MetaProperties, encode_recovery_batches};
use serde_json::Value;

use crate::cases::kubernetes::random_commits::objects::text;
use crate::cluster::files::walk;
use crate::kubernetes::kafka::KafkaPods;

/// A folder with the uid of its claim, so a claim that is created again is empty.
#[derive(Debug, Clone)]
pub(super) struct ClaimDisk(pub PathBuf);

/// The files of a disk, by their paths in it.
pub(super) type DiskFiles = BTreeMap<PathBuf, Vec<u8>>;

impl ClaimDisk {
    pub(super) fn of(kafka: &KafkaPods<'_>, claim: &Value) -> Result<Self> {
        let folder = kafka.context.folder.join("disks").join(text(&claim["metadata"]["uid"]));
        fs::create_dir_all(&folder)?;
        Ok(Self(folder))
    }

    pub(super) fn read(&self) -> Result<DiskFiles> {
        let files = walk(std::slice::from_ref(&self.0))?.into_keys().filter(|path| path.is_file());
        files.map(|path| Ok((path.strip_prefix(&self.0)?.to_owned(), fs::read(path)?))).collect()
    }

    pub(super) fn replace_files(&self, files: &DiskFiles) -> Result<()> {
        fs::remove_dir_all(&self.0)?;
        files.iter().try_for_each(|(path, content)| write_file(&self.0.join(path), content))
    }

    pub(super) fn cluster_id(&self) -> Result<String> {
        Ok(MetaProperties::decode(&fs::read(self.meta_properties()?)?)?.cluster_id)
    }

    /// Writes a metadata log, as Kafka does when its quorum has a leader.
    pub(super) fn write_records(&self) -> Result<()> {
        let log = self.meta_properties()?.with_file_name(METADATA_PARTITION);
        write_file(&log.join(format!("{:020}.log", 0)), encode_recovery_batches(0, 1, None, 0))
    }

    fn meta_properties(&self) -> Result<PathBuf> {
        let found = self.read()?.into_keys().find(|path| path.ends_with("meta.properties"));
        Ok(self.0.join(found.context("the disk is not formatted")?))
    }
}

pub(super) fn write_file(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    fs::create_dir_all(path.parent().context("the file has no folder")?)?;
    Ok(fs::write(path, content)?)
}
