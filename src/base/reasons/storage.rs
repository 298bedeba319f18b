//! # Storage
//!
//! If `kraftlet init` stops for one of these reasons, it has not written anything. Do not empty a log directory unless
//! the table tells you to, because the directory may hold the only copy of some records.
//!
//! If you have no backup of a corrupt file, [replace the disk](../how-to/replace-a-disk.md). That guide first checks
//! that other nodes have the disk's records.
//!
//! The `storage.formatEmptyDiskOf` setting formats an empty disk without any check. An entry consists of the pod name
//! and the current time, as in `events-0@2027-01-05T14:00:00Z`, and expires after a day. With this setting, committed
//! metadata can be lost, and all replicas of a partition can be erased. First start all nodes that still have their
//! disks. Use the setting only where a guide or the table recommends it, and for only one pod.

macro_rules! storage { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// A controller's disk is formatted and has never been used by Kafka, but it is missing the initial metadata that
    /// formatting writes, such as `bootstrap.checkpoint`.
    ///
    /// If the cluster has ever run, set `formed: true` in the settings and start the other controllers. Empty the
    /// directory only if the cluster is new.
    BootstrapRecordsMissing,

    /// A `.checkpoint` file with the cluster's initial metadata is corrupt.
    ///
    /// Restore the file named in the message from a backup. If you have no backup, [replace the
    /// disk](../how-to/replace-a-disk.md). Empty the directory only if the cluster is new and has no data.
    CheckpointCorrupt,

    /// A `.checkpoint` file with the cluster's initial metadata was written by a newer Kafka version, and kraftlet
    /// cannot read it.
    ///
    /// Use that Kafka version, or upgrade kraftlet.
    CheckpointFromNewerKafka,

    /// A `.checkpoint` file with the cluster's initial metadata is incomplete. The disk may have been full.
    ///
    /// Restore the file named in the message from a backup. If you have no backup, [replace the
    /// disk](../how-to/replace-a-disk.md). Empty the directory only if the cluster is new and has no data.
    CheckpointTruncated,

    /// The cluster is not marked as formed, either in the settings or by the webhook. After all nodes have stopped, a
    /// node with an empty disk would treat the cluster as new. To prevent this, `init` does not start a node that has
    /// records, and `stop` and `restart` refuse to run.
    ///
    /// While the cluster is running, set `formed: true` in the settings. No restart is needed. If a pod has already
    /// been refused, [follow the steps in its message](rules.md#a-cluster-that-is-not-marked-as-formed).
    ClusterNotMarkedFormed,

    /// This controller's disk was formatted as a non-voter, because the cluster already exists.
    ///
    /// Nothing. The controller becomes a voter when it has caught up.
    ControllerIsObserver,

    /// Two log directories have the same id. One is a copy of the other.
    ///
    /// Find out which directory is the copy, and remove it from `storage.logDirs`. Do not delete any files.
    DirectoryIdDuplicate,

    /// The id of this log directory is reserved by Kafka, so Kafka does not start.
    ///
    /// Restore the directory's previous `directory.id` from a backup. If you have no backup, [replace the
    /// disk](../how-to/replace-a-disk.md).
    DirectoryIdReserved,

    /// The operating system reported an error for a file.
    ///
    /// Read the error in the message, and check the volume.
    DiskFailed,

    /// The file system does not have enough free space or free inodes.
    ///
    /// [Expand the volume](../how-to/stop-enlarge-remove.md#enlarge-the-disks). Do not delete Kafka's files manually.
    DiskFull,

    /// The disk is missing metadata that this node had earlier, for example after a restore from a snapshot. If the
    /// node started now, other nodes could delete their newer records.
    ///
    /// Start the other nodes. The pod retries automatically. If it keeps waiting, or if you restored all disks on
    /// purpose, see [Start a node with an old disk](../how-to/old-disk.md).
    DiskOutdated,

    /// kraftlet does not have permission to write a file.
    ///
    /// Correct the owner of the folder, or the pod's `fsGroup`.
    DiskPermissionDenied,

    /// The file system is read-only, often after a disk error.
    ///
    /// See [If the disk is read-only](repairs.md#if-the-disk-is-read-only).
    DiskReadOnly,

    /// The disk is empty, and the settings list this node as a voter of a static quorum. The leader does not list it as
    /// a voter, because the leader still runs with the old settings.
    ///
    /// Continue with [the steps for a static quorum](own-manifests.md#add-or-remove-controllers-in-a-static-quorum),
    /// one controller at a time.
    EmptyDiskControllerNotVoter,

    /// The disk is empty, and the new leader has not committed a record yet.
    ///
    /// Wait. The pod retries automatically.
    EmptyDiskHighWatermarkUnknown,

    /// The disk is empty, and no leader responds to confirm that the other controllers have all records.
    ///
    /// Start the other controllers. The pod retries automatically. If most disks are lost, see [Recover a lost
    /// quorum](../how-to/lost-quorum.md). In a static quorum that has been recovered before,
    /// `storage.formatEmptyDiskOf` does not skip this check.
    EmptyDiskLeaderMissing,

    /// The disk is empty, and there is no leader yet. Enough other controllers are running to elect a leader.
    ///
    /// Wait for the election. The pod retries automatically.
    EmptyDiskLeaderPending,

    /// An empty disk was formatted without a check, because the pod is listed in `storage.formatEmptyDiskOf`.
    ///
    /// When the pod is ready, remove its entry. Otherwise this pod's disks are not checked until the entry expires
    /// after a day.
    EmptyDiskLossAccepted,

    /// The disk is empty, and the settings list no other controller.
    ///
    /// [Recover the quorum](repairs.md#if-the-only-controller-has-lost-its-disk) from a broker's disk.
    EmptyDiskOtherControllersMissing,

    /// A log directory of this broker is empty, and Kafka could elect the broker's empty replica as the leader of a
    /// partition. The other replicas would then delete their records.
    ///
    /// Start the other brokers. If a partition still has no leader, [elect another
    /// replica](repairs.md#if-the-last-replica-in-sync-is-lost).
    EmptyDiskPartitionsAtRisk,

    /// A log directory of this broker is empty, and the leaders of its partitions are unknown: either the quorum has no
    /// leader, or no other broker has returned the full list of partitions. The message shows the cause.
    ///
    /// Start the other nodes. If they are already running, check [the
    /// prerequisites](../how-to/replace-a-disk.md#prerequisites). There are separate steps for [a newly added log
    /// directory](repairs.md#add-a-log-directory), and for [the loss of all brokers'
    /// disks](repairs.md#if-all-brokers-have-lost-their-disks).
    EmptyDiskPartitionsUnknown,

    /// Another node is running with a disk that was formatted for a new cluster after this node had already written
    /// records. Kafka could elect that node's empty replicas as leaders, and this node would then delete its own
    /// records.
    ///
    /// Stop the other node [as described in the message](rules.md#a-cluster-that-is-not-marked-as-formed). This pod
    /// retries automatically.
    EmptyDiskTakenForNew,

    /// The node can safely start with an empty disk, because other nodes have its records. The message shows the
    /// evidence.
    ///
    /// Nothing.
    EmptyDiskVerified,

    /// The disk is empty, and too few other controllers have all records. A controller counts only if it fetches from
    /// the leader while `init` is running.
    ///
    /// Start the other controllers, and wait until they have caught up. The pod retries automatically.
    EmptyDiskVotersBehind,

    /// The disk was formatted with a different list of controllers from the list that is now in the settings.
    ///
    /// Restore the previous value of `quorum.initialControllers` in the settings.
    InitialVotersMismatch,

    /// The disk belongs to another cluster.
    ///
    /// Attach the right volume. After [a restore](backups.md#if-a-pod-waits-after-a-restore), follow the note that
    /// `init` prints.
    LogDirClusterIdMismatch,

    /// The log directory contains folders that are not partitions, so Kafka would not start.
    ///
    /// Move these folders elsewhere.
    LogDirContentUnexpected,

    /// Two log directories are the same folder.
    ///
    /// Remove one of the paths from the settings. Do not delete any files.
    LogDirDuplicate,

    /// A disk has I/O errors. If the node has other log directories, Kafka continues without this disk.
    ///
    /// [Replace the disk](../how-to/replace-a-disk.md).
    LogDirFailing,

    /// The disk was formatted by Kafka 4.4 or newer, but the settings specify an older version.
    ///
    /// Run an image of Kafka 4.4 or newer, and set `kafkaVersion` to match it. To roll back to an older release,
    /// [replace the disk](../how-to/replace-a-disk.md), one pod at a time.
    LogDirFromNewerKafka,

    /// The log directory is the root of a volume and contains `lost+found`, so Kafka would not start.
    ///
    /// For a new cluster, use a folder inside the volume as the log directory. For a cluster with data, keep the path,
    /// and add an init container that removes the empty folder with `rmdir`.
    LogDirIsVolumeRoot,

    /// The log directory is a link to a path that does not exist.
    ///
    /// Mount the missing volume, or correct the link.
    LogDirLinkBroken,

    /// Another Kafka process has locked the log directory, for example in a pod that was force-deleted. Starting a
    /// second process would corrupt the files.
    ///
    /// Stop the other Kafka process, or power off its machine. `init` retries automatically.
    LogDirLocked,

    /// One log directory is inside another log directory.
    ///
    /// Move the inner directory and its contents elsewhere, and correct `storage.logDirs`. If the outer directory
    /// belongs to another cluster, [roll back](../how-to/own-statefulset.md#if-the-cluster-had-data) and adopt that
    /// cluster. If that cluster will never run again, rename its `meta.properties` instead.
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
    /// On the first start, wait for `kraftlet init`. Otherwise attach the right volume, or [replace the
    /// disk](../how-to/replace-a-disk.md).
    LogDirNotFormatted,

    /// kraftlet does not have permission to write to a log directory.
    ///
    /// Correct the owner of the directory, or the pod's `fsGroup`.
    LogDirNotWritable,

    /// kraftlet is running as root, and Kafka would be unable to use files owned by root.
    ///
    /// Run kraftlet as the user named in the message.
    LogDirOwnerMismatch,

    /// A log directory cannot be read.
    ///
    /// Read the error in the message. For a permission error, correct the owner of the directory or the pod's
    /// `fsGroup`. For an I/O error, check the disk.
    LogDirUnreadable,

    /// `meta.properties` was written by a newer Kafka version.
    ///
    /// Use that Kafka version, or upgrade kraftlet.
    MetaPropertiesFromNewerKafka,

    /// The disk comes from a broker in ZooKeeper mode, and the node has no metadata log. A broker gets a metadata log
    /// when it is migrated to KRaft.
    ///
    /// Migrate the cluster to KRaft first, following Kafka's own guide. If it has already been migrated, correct
    /// `storage.metadataLogDir`.
    MetaPropertiesFromZooKeeper,

    /// `meta.properties` is corrupt or incomplete.
    ///
    /// Restore the file from a backup of the same directory. Do not copy it from another directory, because each
    /// directory has its own `directory.id`. If you have no backup, [replace the disk](../how-to/replace-a-disk.md).
    MetaPropertiesInvalid,

    /// The disk has data but no `meta.properties`.
    ///
    /// Restore the file from a backup of the same directory. Do not format the disk. If you have no backup, [replace
    /// the disk](../how-to/replace-a-disk.md).
    MetaPropertiesMissing,

    /// The latest snapshot of the metadata log, or the `quorum-state` file, is empty. Kafka would exit during startup.
    ///
    /// [Replace the disk](../how-to/replace-a-disk.md), unless the message states that deleting the file is enough.
    MetadataFileEmpty,

    /// The metadata log is not in the directory specified in the settings.
    ///
    /// Set `storage.metadataLogDir` to the directory that contains the metadata log. Do not move the log: in a dynamic
    /// quorum, the controller would lose its vote.
    MetadataLogMisplaced,

    /// The cluster has finalized features that need a newer Kafka release than the settings or the image specify. The
    /// cluster cannot be rolled back to the older release.
    ///
    /// Set `kafkaVersion` and the Kafka image back to the newer release. For example, `metadata.version 4.4-IV2` in the
    /// message requires Kafka 4.4. If Kafka has never run on the disk, follow the note that `init` prints.
    MetadataVersionTooNew,

    /// The disk is missing metadata that this node had earlier. The node is allowed to start, because it cannot harm
    /// the other nodes.
    ///
    /// Nothing. The node replicates the missing data.
    OutdatedDiskVerified,

    /// A controller's disk has no `quorum-state` file, so the controller could vote twice in one election.
    ///
    /// Kafka starts and recreates the file. Find out what deleted it. Do not restore an old backup of the disk, because
    /// the backup lacks newer metadata.
    QuorumStateFileMissing,

    /// One of Kafka's files is a symbolic link.
    ///
    /// Replace the link with the file that it points to.
    StorageFileIsLink,

    /// There is a file at a path where Kafka needs a folder.
    ///
    /// Move the file elsewhere.
    StorageFileNotADirectory,

    /// There is a folder or device at a path where Kafka needs a file.
    ///
    /// Move it elsewhere.
    StorageFileNotRegular,

    /// A Kafka file that is normally small, such as `meta.properties`, is far too large. It is probably corrupt.
    ///
    /// Restore the file from a backup. If you have no backup, [replace the disk](../how-to/replace-a-disk.md).
    StorageFileTooLarge,

    /// One of Kafka's files cannot be read.
    ///
    /// Read the error in the message. Check the file's owner and the disk.
    StorageFileUnreadable,

    /// Another process formatted a log directory while `kraftlet init` was running.
    ///
    /// The pod retries automatically. If this happens again, find out which other pod uses the volume.
    StorageRefused,

    /// Something already exists at the path of a temporary file.
    ///
    /// Remove the path named in the message.
    TemporaryFileBlocked,

    /// The `directory.id` on a controller's disk differs from the id listed for that controller in
    /// `quorum.initialControllers` in the settings.
    ///
    /// If the cluster has ever run, set `formed: true` in the settings. Otherwise attach the right volume.
    VoterDirectoryIdMismatch,
}}}
