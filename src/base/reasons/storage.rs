//! # Storage
//!
//! If one of these stops `kraftlet init`, nothing has been written. Do not empty a log directory unless the table says
//! so: it may hold the only copy of some records.
//!
//! If a damaged file has no backup, [replace the disk](../how-to/replace-a-disk.md). That guide first checks that other
//! nodes have its records.
//!
//! The setting `storage.formatEmptyDiskOf` formats an empty disk without a check. An entry has the pod and the current
//! time, as in `events-0@2027-01-05T14:00:00Z`, and lapses after a day.
//! Committed metadata can then be lost, and all replicas of a partition can be erased. First start all nodes that still
//! have their disks. Use the setting only where a guide or the table has it, and for one pod only.

macro_rules! storage { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// The disk of a controller is formatted, and Kafka has never used it. It lacks the initial metadata that
    /// formatting writes, such as `bootstrap.checkpoint`.
    ///
    /// If the cluster has ever run, set `formed: true` in the settings and start the other controllers. Empty the
    /// directory only if the cluster is new.
    BootstrapRecordsMissing,

    /// A `.checkpoint` file with the initial metadata of the cluster is damaged.
    ///
    /// Restore the file that the message names from a backup. Without one, [replace the
    /// disk](../how-to/replace-a-disk.md). Empty the directory only if the cluster is new and has no data.
    CheckpointCorrupt,

    /// A newer Kafka wrote a `.checkpoint` file with the initial metadata of the cluster. kraftlet cannot read it.
    ///
    /// Use that Kafka version, or update kraftlet.
    CheckpointFromNewerKafka,

    /// A `.checkpoint` file with the initial metadata of the cluster is incomplete. The disk may have been full.
    ///
    /// Restore the file that the message names from a backup. Without one, [replace the
    /// disk](../how-to/replace-a-disk.md). Empty the directory only if the cluster is new and has no data.
    CheckpointTruncated,

    /// Neither the settings nor the webhook's record mark the cluster as formed. After a stop of all nodes, one with an
    /// empty disk would take the cluster for a new one. So `init` starts no node with records, and `stop` and `restart`
    /// refuse.
    ///
    /// While the cluster runs, set `formed: true` in the settings. This needs no restart. If a pod is refused already,
    /// [follow its message](rules.md#a-cluster-that-is-not-marked-as-formed).
    ClusterNotMarkedFormed,

    /// The disk of this controller was formatted without a vote, because the cluster exists already.
    ///
    /// Nothing: it gets its vote when it has caught up.
    ControllerIsObserver,

    /// Two log directories have the same id. One is a copy of the other.
    ///
    /// Find out which one is the copy, and take it out of `storage.logDirs`. Delete nothing.
    DirectoryIdDuplicate,

    /// Kafka reserves the id of this log directory, and does not start with it.
    ///
    /// Restore the directory's former `directory.id` from a backup. Without one, [replace the
    /// disk](../how-to/replace-a-disk.md).
    DirectoryIdReserved,

    /// The operating system reported an error for a file.
    ///
    /// Read the error in the message. Check the volume.
    DiskFailed,

    /// The file system has too little space, or too few free inodes.
    ///
    /// [Enlarge the volume](../how-to/stop-enlarge-remove.md#enlarge-the-disks). Do not delete files of Kafka by hand.
    DiskFull,

    /// The disk lacks metadata that this node has had, as after a restore from a snapshot. If the node started now,
    /// others could delete their newer records.
    ///
    /// Start the other nodes. The pod tries again automatically. If it still waits, or if all disks were restored on
    /// purpose, see [Start a node with an old disk](../how-to/old-disk.md).
    DiskOutdated,

    /// kraftlet may not write a file.
    ///
    /// Correct the owner of the folder, or `fsGroup` of the pod.
    DiskPermissionDenied,

    /// The file system is read-only, often after a disk error.
    ///
    /// See [If the disk is read-only](repairs.md#if-the-disk-is-read-only).
    DiskReadOnly,

    /// The disk is empty, and the settings list this node as a voter of a static quorum. The leader does not: it still
    /// runs with the old settings.
    ///
    /// Continue with [the steps for a static quorum](own-manifests.md#add-or-remove-controllers-in-a-static-quorum), for one
    /// controller at a time.
    EmptyDiskControllerNotVoter,

    /// The disk is empty, and the new leader has not committed a record yet.
    ///
    /// Wait. The pod tries again automatically.
    EmptyDiskHighWatermarkUnknown,

    /// The disk is empty, and no leader responds that could confirm that the other controllers have all records.
    ///
    /// Start the other controllers. The pod tries again automatically. If most disks are lost: [Recover a lost
    /// quorum](../how-to/lost-quorum.md). In a static quorum that was recovered before, `storage.formatEmptyDiskOf`
    /// does not waive this check.
    EmptyDiskLeaderMissing,

    /// The disk is empty. Enough other controllers run to elect a leader.
    ///
    /// Wait for the election. The pod tries again automatically.
    EmptyDiskLeaderPending,

    /// An empty disk was formatted without a check, because `storage.formatEmptyDiskOf` names the pod.
    ///
    /// When the pod is ready, remove its entry. Until the entry lapses after a day, no disk of this pod is checked.
    EmptyDiskLossAccepted,

    /// The disk is empty, and the settings have no other controller.
    ///
    /// [Recover the quorum](repairs.md#if-the-only-controller-has-lost-its-disk) from the disk of a
    /// broker.
    EmptyDiskOtherControllersMissing,

    /// A log directory of this broker is empty, and Kafka could elect its empty replica of a partition. The other
    /// replicas would then delete their records.
    ///
    /// Start the other brokers. If a partition still has no leader, [elect another
    /// replica](repairs.md#if-the-last-replica-in-sync-is-lost).
    EmptyDiskPartitionsAtRisk,

    /// A log directory of this broker is empty, and the leaders of its partitions are unknown: the quorum has no
    /// leader, or no other broker has returned all partitions. The message has the cause.
    ///
    /// Start the other nodes. If they run, check [the prerequisites](../how-to/replace-a-disk.md#prerequisites). There
    /// are also steps for [a log directory that was added](repairs.md#add-a-log-directory), and for
    /// [the loss of all brokers' disks](repairs.md#if-all-brokers-have-lost-their-disks).
    EmptyDiskPartitionsUnknown,

    /// Another node runs with a disk that was formatted as that of a new cluster, after this node had written its
    /// records. Kafka could elect its empty replicas, and this node would then delete its own.
    ///
    /// Stop that node, [as the message says](rules.md#a-cluster-that-is-not-marked-as-formed). This pod tries again
    /// automatically.
    EmptyDiskTakenForNew,

    /// The node may start with an empty disk, because other nodes have its records. The message has the evidence.
    ///
    /// Nothing.
    EmptyDiskVerified,

    /// The disk is empty, and too few other controllers have all records. A controller counts only if it fetches from
    /// the leader while `init` runs.
    ///
    /// Start the other controllers, and wait until they have caught up. The pod tries again automatically.
    EmptyDiskVotersBehind,

    /// The disk was formatted with other controllers than the settings list now.
    ///
    /// Restore the former list `quorum.initialControllers` in the settings.
    InitialVotersMismatch,

    /// The disk belongs to another cluster.
    ///
    /// Attach the right volume. After [a restore](backups.md#if-a-pod-waits-after-a-restore), follow the note of `init`.
    LogDirClusterIdMismatch,

    /// The log directory has folders that are not partitions. Kafka would not start.
    ///
    /// Move these folders elsewhere.
    LogDirContentUnexpected,

    /// Two log directories are the same folder.
    ///
    /// Remove one of the paths from the settings. Delete no files.
    LogDirDuplicate,

    /// A disk has input/output errors. Kafka continues without it if the node has other log directories.
    ///
    /// [Replace the disk](../how-to/replace-a-disk.md).
    LogDirFailing,

    /// Kafka 4.4 or newer formatted the disk, and the settings have an older version.
    ///
    /// Run a Kafka image of 4.4 or newer, and set `kafkaVersion` to its release. To return to an older release,
    /// [replace the disk](../how-to/replace-a-disk.md), one pod at a time.
    LogDirFromNewerKafka,

    /// The log directory is the root of a volume and contains `lost+found`. Kafka would not start.
    ///
    /// New cluster: use a folder inside the volume as log directory. Cluster with data: keep the path, and add an init
    /// container that removes the empty folder with `rmdir`.
    LogDirIsVolumeRoot,

    /// The log directory is a link to a path that does not exist.
    ///
    /// Mount the missing volume, or correct the link.
    LogDirLinkBroken,

    /// Another Kafka has locked the log directory, for example that of a pod that was deleted with force. A second
    /// Kafka would damage its files.
    ///
    /// End that Kafka, or switch off its machine. `init` runs again by itself.
    LogDirLocked,

    /// One log directory is inside another one.
    ///
    /// Move the inner directory elsewhere, with its content, and correct `storage.logDirs`. If the outer one belongs to
    /// another cluster, [roll back](../how-to/own-statefulset.md#if-the-cluster-had-data) and adopt that cluster. If
    /// that cluster will never run again, rename its `meta.properties` instead.
    LogDirNested,

    /// The disk belongs to another node.
    ///
    /// Attach the right volume to the pod. If the node ids in the settings were changed, restore them.
    LogDirNodeIdMismatch,

    /// The path of a log directory is a file.
    ///
    /// Correct the path, or move the file.
    LogDirNotADirectory,

    /// A log directory is not formatted.
    ///
    /// At the first start, wait for `kraftlet init`. Otherwise attach the right volume, or [replace the
    /// disk](../how-to/replace-a-disk.md).
    LogDirNotFormatted,

    /// kraftlet may not write to a log directory.
    ///
    /// Correct the owner of the directory, or `fsGroup` of the pod.
    LogDirNotWritable,

    /// kraftlet runs as root, and Kafka could not use files of root.
    ///
    /// Run kraftlet as the user that the message names.
    LogDirOwnerMismatch,

    /// A log directory cannot be read.
    ///
    /// Read the error in the message. No permission: correct the owner of the directory, or `fsGroup` of the pod.
    /// Input/output error: check the disk.
    LogDirUnreadable,

    /// A newer Kafka wrote `meta.properties`.
    ///
    /// Use that Kafka version, or update kraftlet.
    MetaPropertiesFromNewerKafka,

    /// The disk is from a broker with ZooKeeper, and the node has no metadata log. A broker gets one in its migration
    /// to KRaft.
    ///
    /// Migrate the cluster to KRaft first, with Kafka's own guide. If it is migrated, correct `storage.metadataLogDir`.
    MetaPropertiesFromZooKeeper,

    /// `meta.properties` is damaged or incomplete.
    ///
    /// Restore the file from a backup of the same directory. Do not copy it from another directory: each has its own
    /// `directory.id`. Without one, [replace the disk](../how-to/replace-a-disk.md).
    MetaPropertiesInvalid,

    /// The disk has data but no `meta.properties`.
    ///
    /// Restore the file from a backup of the same directory. Do not format the disk. Without one, [replace the
    /// disk](../how-to/replace-a-disk.md).
    MetaPropertiesMissing,

    /// The newest snapshot of the metadata log, or the file `quorum-state`, is empty. Kafka would end at its start.
    ///
    /// [Replace the disk](../how-to/replace-a-disk.md). If the message says so, deleting the file is enough.
    MetadataFileEmpty,

    /// The metadata log is not in the directory that the settings name.
    ///
    /// Set `storage.metadataLogDir` to the directory that has the metadata log. Do not move the log: in a dynamic
    /// quorum, the controller would lose its vote.
    MetadataLogMisplaced,

    /// The cluster has finalized features of a newer Kafka than that of the settings or of the image. It cannot return
    /// to the older release.
    ///
    /// Set `kafkaVersion` and the Kafka image back to the newer release. For example, `metadata.version 4.4-IV2` in the
    /// message needs Kafka 4.4. If Kafka has never run on the disk, follow the note of `init`.
    MetadataVersionTooNew,

    /// The disk lacks metadata that this node has had. The node may start, because it cannot harm the others.
    ///
    /// Nothing. The node copies what it lacks.
    OutdatedDiskVerified,

    /// A controller's disk has no file `quorum-state`. The controller could vote twice in one election.
    ///
    /// Kafka starts and creates the file again. Find out what deleted it. Do not restore an old backup of the disk: it
    /// lacks newer metadata.
    QuorumStateFileMissing,

    /// A file of Kafka is a symbolic link.
    ///
    /// Replace the link with the file that it points to.
    StorageFileIsLink,

    /// A file is where Kafka needs a folder.
    ///
    /// Move the file elsewhere.
    StorageFileNotADirectory,

    /// A folder or device is where Kafka needs a file.
    ///
    /// Move it elsewhere.
    StorageFileNotRegular,

    /// A small file of Kafka, such as `meta.properties`, is far too large. It is probably damaged.
    ///
    /// Restore the file from a backup. Without one, [replace the disk](../how-to/replace-a-disk.md).
    StorageFileTooLarge,

    /// A file of Kafka cannot be read.
    ///
    /// Read the error in the message. Check owner and disk.
    StorageFileUnreadable,

    /// Another process formatted a log directory while `kraftlet init` was running.
    ///
    /// The pod tries again automatically. If it repeats, find out which other pod uses the volume.
    StorageRefused,

    /// Something is at the path of a temporary file.
    ///
    /// Remove what the message names.
    TemporaryFileBlocked,

    /// The disk of a controller has another `directory.id` than `quorum.initialControllers` in the settings lists for
    /// it.
    ///
    /// If the cluster has ever run, set `formed: true` in the settings. Otherwise attach the right volume.
    VoterDirectoryIdMismatch,
}}}
