//! # Recovery of a quorum
//!
//! These reasons are reported by [`kubectl kraftlet recover-quorum`](../how-to/lost-quorum.md), by `doctor`, and by
//! `init` after a recovery.

macro_rules! recovery { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// Too few controller pods respond to form a new quorum. A dynamic quorum needs one pod, and a static quorum needs
    /// a majority.
    ///
    /// Start the pods with new, empty volumes.
    RecoveryControllersMissing,

    /// This node's metadata log predates a recovery. `init` has renamed the log's folder, and the node fetches the
    /// recovered log.
    ///
    /// Nothing. Delete the folder when you no longer need it.
    RecoveryCopyMovedAside,

    /// A node does not respond, or its metadata log cannot be read. That log may be the longest copy.
    ///
    /// Start the node, or [recover without it](../how-to/lost-quorum.md#if-a-node-does-not-come-back).
    RecoveryCopyUnreadable,

    /// A node cannot read or write the seed (the copy of the metadata log used for recovery), or cannot move its old
    /// metadata log aside. The message shows the cause.
    ///
    /// Repair or replace the disk, and run the command again.
    RecoveryDiskFailed,

    /// The quorum has a leader, so no recovery is performed.
    ///
    /// Run `kubectl kraftlet doctor`. For a lost disk, see [Replace a lost machine or
    /// disk](../how-to/replace-a-disk.md).
    RecoveryLeaderExists,

    /// A majority of the voters still have their metadata logs. The controllers are down, but no recovery is needed.
    ///
    /// [Start the controllers](../troubleshooting.md).
    RecoveryMajorityIntact,

    /// Most controllers have lost their metadata log, or a dynamic quorum was restored in another namespace.
    ///
    /// First check that the volumes are mounted, and restart the pods. If the disks are lost, [recover the
    /// quorum](../how-to/lost-quorum.md).
    RecoveryNeeded,

    /// The recovery record in `kraftlet-state`, next to the settings or on the disk cannot be read, or has a newer
    /// format. The node cannot determine whether its metadata log is outdated.
    ///
    /// Restore the key in the ConfigMap, or use the kraftlet release that wrote it.
    RecoveryRecordInvalid,

    /// The disk took part in a recovery whose record is not stored, or a change would remove the record.
    ///
    /// [Restore the record](../how-to/lost-quorum.md#4-keep-the-record). If the nodes print different texts, use the
    /// text with the highest epoch.
    RecoveryRecordMissing,

    /// The longest metadata log has a wrong checksum or a gap.
    ///
    /// Pass its pod to `--without` to use the next longest log.
    RecoverySeedDamaged,

    /// No node has an intact metadata log.
    ///
    /// Start the nodes that still have a disk.
    RecoverySeedMissing,

    /// The longest metadata log is older than the partitions on a broker.
    ///
    /// See [If only a backup is left](repairs.md#if-only-a-backup-of-the-metadata-is-left).
    RecoverySeedOutdated,

    /// A recovery step did not finish within `--timeout`. The message shows what the step was waiting for.
    ///
    /// Fix the cause, and run the command again.
    RecoveryTimedOut,

    /// A recovery has started but is not complete. The nodes wait for it in `init`.
    ///
    /// Run `kubectl kraftlet recover-quorum --confirm`, unless the message states that another recovery is running.
    RecoveryUnfinished,

    /// The quorum cannot be recovered for one of these reasons: the Kafka release is older than 3.9, `quorum.type` does
    /// not match the metadata log, the node is in attach mode, the epoch cannot be raised any further, or a copy of the
    /// cluster in another namespace could reach the original cluster.
    ///
    /// Correct `quorum.type`, or [isolate the copy](backups.md#rehearse-in-another-namespace). In the other cases,
    /// restore a snapshot of a lost disk.
    RecoveryUnsupported,
}}}
