//! Local volumes of the workers. Each is a file system of its own, which only pods on its machine can use. The harness
//! stands in for a provisioner.

use std::fs;
use std::fs::File;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use serde_json::{Value, json};

use crate::kubernetes::KubernetesCluster;
use crate::process::output_of;

/// The size of each volume. Its file is sparse.
pub const DISK_SIZE: &str = "2Gi";
const DISK_BYTES: u64 = 2 << 30;

/// A controller, a broker, and one more for a node that comes from another machine.
const FREE_DISKS: usize = 3;

const STORAGE_CLASS: &str = "
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local
  annotations: {storageclass.kubernetes.io/is-default-class: 'true'}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
";

impl KubernetesCluster {
    /// Creates volumes until each worker that is switched on has [`FREE_DISKS`] without a claim.
    pub fn provide_disks(&self) -> Result<()> {
        let mut manifests = STORAGE_CLASS.to_owned();
        let listed: Value = serde_json::from_str(&self.kubectl(&["get", "persistentvolumes", "-o", "json"])?)?;
        for worker in self.workers.iter().filter(|worker| worker.is_on()) {
            let volumes = listed["items"].as_array().into_iter().flatten();
            let own: Vec<&Value> = volumes.filter(|one| one["metadata"]["labels"]["machine"] == worker.name).collect();
            let claimed = own.iter().filter(|one| one["spec"]["claimRef"].is_object()).count();
            for number in own.len()..claimed + FREE_DISKS {
                let volume = self.create_disk(&worker.name, &format!("{}-disk-{number}", worker.name))?;
                manifests += &format!("---\n{volume}\n");
            }
        }
        self.kubectl_with(&["apply", "-f", "-"], &manifests)?.require_success("kubectl apply").map(drop)
    }

    /// Where the file system of a PersistentVolume is mounted.
    pub fn disk_folder(&self, volume: &str) -> PathBuf {
        self.node.folder.join("disks").join(volume)
    }

    /// Mounts a new file system, and returns its PersistentVolume.
    fn create_disk(&self, machine: &str, volume: &str) -> Result<Value> {
        let folder = self.disk_folder(volume);
        let image = folder.with_extension("img");
        fs::create_dir_all(&folder)?;
        File::create(&image)?.set_len(DISK_BYTES)?;
        output_of(Command::new("mkfs.ext4").args(["-q", "-m", "0", "-O", "^has_journal"]).arg(&image))?;
        output_of(Command::new("mount").args(["-o", "loop,noinit_itable"]).arg(&image).arg(&folder))?;
        let on_machine = json!([{"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]}]);
        Ok(json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": volume, "labels": {"machine": machine}},
            "spec": {
                "storageClassName": "local", "capacity": {"storage": DISK_SIZE}, "accessModes": ["ReadWriteOnce"],
                "local": {"path": folder},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": on_machine}]}},
            },
        }))
    }
}
